//! Results of checkers.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

use crate::simulator::history::MessageNumber;

/// A broken promise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// Number of the promise in `docs/ARCHITECTURE.md`, or `liveness` or `panic`.
    pub promise: String,
    pub checker: String,
    /// Description of the evidence.
    pub detail: String,
}

impl Display for Violation {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        let Self { promise, checker, detail } = self;
        write!(formatter, "{promise} broken ({checker}): {detail}")
    }
}

/// Result of one checker.
#[derive(Clone, Debug)]
pub struct Finding {
    pub checker: &'static str,
    promise: &'static str,
    /// Number of facts compared.
    pub compared: u64,
    /// The first violations, at most [`VIOLATIONS_MAX`].
    pub violations: Vec<Violation>,
}

/// Formats a message number for a violation.
pub(super) fn describe(number: Option<MessageNumber>) -> String {
    number.map_or("an unknown message".to_owned(), |number| format!("message {}", number.0))
}

/// Violations kept per checker: the first ones explain the rest.
const VIOLATIONS_MAX: usize = 3;

impl Finding {
    /// Returns an empty finding. `promise` is the one that the checker's violations break.
    pub const fn new(checker: &'static str, promise: &'static str) -> Self {
        Self { checker, promise, compared: 0, violations: Vec::new() }
    }

    /// Adds a violation of the checker's promise.
    pub fn broken(&mut self, detail: String) {
        self.broken_promise(self.promise, detail);
    }

    /// Adds a violation of another promise.
    pub fn broken_promise(&mut self, promise: &str, detail: String) {
        if self.violations.len() < VIOLATIONS_MAX {
            let (promise, checker) = (promise.to_owned(), self.checker.to_owned());
            self.violations.push(Violation { promise, checker, detail });
        }
    }

    /// Adds the number of facts compared, or a violation.
    pub(super) fn with(mut self, result: Result<u64, impl ToString>) -> Self {
        match result {
            Ok(compared) => self.compared += compared,
            Err(detail) => self.broken(detail.to_string()),
        }
        self
    }
}
