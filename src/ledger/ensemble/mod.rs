//! Ensembles: striping, coverage of write sets, choice of bookies, and the state of their
//! positions.

mod member;
mod placement;
mod striping;

pub(super) use member::{Listed, Member, vacancies};
pub use placement::{Placement, Spread, choose_ensemble, choose_replacements};
pub use striping::{Striping, every_write_set_covered};
