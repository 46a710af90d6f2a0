//! The audit log: changes made by administrators, and refusals.

use std::time::Duration;

use crate::domain::Instant;
use crate::runtime::Mutex;

/// The maximum number of refusals in one window. Further ones are counted and reported with the first
/// one of a later window.
const LINES_MAX: u32 = 100;
const WINDOW: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
struct Window {
    start: Instant,
    lines: u32,
    omitted: u64,
}

/// Writes to the log under the target `audit`. The rate of refusals is limited, because anyone who can
/// connect can cause them; changes are always written.
#[derive(Debug, Default)]
pub struct Audit(Mutex<Window>);

impl Audit {
    /// Returns the number of omitted lines to report with a line at `now`, or `None` if it must be
    /// omitted too.
    fn admit(&self, now: Instant) -> Option<u64> {
        let mut window = self.0.lock();
        if now >= window.start + WINDOW {
            (window.start, window.lines) = (now, 0);
        }
        if window.lines >= LINES_MAX {
            window.omitted += 1;
            return None;
        }
        window.lines += 1;
        Some(std::mem::take(&mut window.omitted))
    }

    /// Writes a line about a role and the address of its client. An error is the reason for a refusal.
    pub fn write(
        &self,
        now: Instant,
        (role, peer): (&str, &str),
        operation: &str,
        resource: &str,
        outcome: Result<(), &str>,
    ) {
        let Err(reason) = outcome else {
            tracing::info!(target: "audit", role, peer, operation, resource, "allowed");
            return;
        };
        if let Some(omitted) = self.admit(now) {
            tracing::warn!(
                target: "audit", role, peer, operation, resource, reason, omitted, "refused"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_over_the_limit_are_counted() {
        let audit = Audit::default();
        let now = Instant(5_000);
        let written = (0..LINES_MAX + 7).filter(|_| audit.admit(now).is_some()).count();
        assert_eq!(written, LINES_MAX as usize);
        assert_eq!(audit.admit(now + WINDOW), Some(7));
        assert_eq!(audit.admit(now + WINDOW), Some(0));
    }
}
