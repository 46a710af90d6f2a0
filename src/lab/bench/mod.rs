//! Benchmarks of Seawall against the floor, in the same run on the same machine. The floor is the
//! least that a durable log server must do; ratios to it carry over between machines where absolute
//! figures do not.

mod catch_up;
mod closed_loop;
mod floor_server;
mod floor_wire;
mod goals;
mod load;
mod measurement;
mod open_loop;
mod pulsar_wire;
mod scenarios;
mod server;
mod usage;
mod wire;

use std::path::PathBuf;
use std::time::Duration;

pub use floor_server::serve as serve_floor;
pub use goals::{Verdict, verdicts};
pub use measurement::{Figures, Measurement, Percentiles, Side};
pub use scenarios::{Scenario, choose, names};

/// Parameters of a benchmark.
pub struct BenchConfig {
    pub scenarios: Vec<&'static Scenario>,
    pub sides: Vec<Side>,
    /// In each round all sides run once per scenario; medians over the rounds are compared.
    pub rounds: usize,
    /// Measured time of each run, after a warm-up.
    pub time: Duration,
    /// Directory for data, on the disk to measure. Everything created in it is removed again.
    pub data: PathBuf,
    /// Messages of the catch-up read (R1).
    pub catch_up_messages: u64,
    /// Bytes published before the crash of A4.
    pub restart_bytes: u64,
    /// Messages per second of the open loop (W9).
    pub rate: u64,
}

impl BenchConfig {
    /// Returns the number of runs.
    pub fn runs(&self) -> usize {
        self.rounds * self.scenarios.len() * self.sides.len()
    }
}

/// A failed measurement.
#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    #[error("{what}: {source}")]
    Io {
        /// The attempted operation.
        what: String,
        source: std::io::Error,
    },
    /// The server returned an error or an unexpected response.
    #[error("{0}")]
    Server(String),
    #[error("timed out after {0:?}: {1}")]
    Stuck(Duration, String),
}

impl BenchError {
    /// Wraps an operating system error with a description of the attempted operation.
    pub fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        move |source| Self::Io { what, source }
    }
}

/// Performs all runs, the sides taking turns. Calls `begin` before each one with scenario, side and
/// round.
pub fn measure(
    config: &BenchConfig,
    mut begin: impl FnMut(&Scenario, Side, usize),
) -> Result<Vec<Measurement>, BenchError> {
    let mut measurements = Vec::new();
    for round in 1..=config.rounds {
        // A run inherits the state of memory and disk from the one before, so the order alternates.
        let mut in_order: Vec<_> = config.scenarios.iter().collect();
        if round.is_multiple_of(2) {
            in_order.reverse();
        }
        for scenario in in_order {
            for side in &config.sides {
                begin(scenario, *side, round);
                if let Some(result) = scenarios::run(scenario, *side, config)? {
                    let (scenario, side) = (scenario.name, *side);
                    measurements.push(Measurement { scenario, side, round, result });
                }
            }
        }
    }
    // Fails if the directory contains other files, which must stay.
    let _ = std::fs::remove_dir(&config.data);
    Ok(measurements)
}
