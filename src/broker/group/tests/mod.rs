//! Tests of the machines of groups.

mod classic;
mod model;
mod offsets;
mod reconcile;
mod rig;
