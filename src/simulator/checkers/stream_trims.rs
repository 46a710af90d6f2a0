//! P1, P8 for streams: a stream begins no later than a client has asked for, and no earlier than a trim was
//! confirmed.

use super::finding::Finding;
use crate::simulator::history::History;

/// Compares the first number of the stream after the run with all trims.
pub(super) fn trims_are_exact(history: &History, finding: &mut Finding) {
    let stream = &history.streams;
    let in_time = stream.trims.iter().filter(|(at, _)| *at < stream.read_at);
    let confirmed = in_time.map(|(_, first)| *first).max().unwrap_or(0);
    let (first, asked) = (stream.first_number, stream.trim_asked_max);
    finding.compared += 1;
    if first > asked {
        finding.broken(format!("the stream begins at {first}, but no trim went beyond {asked}"));
    } else if first < confirmed {
        let detail = format!("the stream begins at {first} after a trim to {confirmed}");
        finding.broken_promise("P8", detail);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_trim_and_lost_records_are_detected() {
        for (first_number, violations) in [(4, 1), (5, 0), (7, 0), (8, 1)] {
            let mut history = History::default();
            let stream = &mut history.streams;
            (stream.trims, stream.trim_asked_max) = (vec![(1, 5), (3, 7)], 7);
            (stream.read_at, stream.first_number) = (2, first_number);
            let mut finding = Finding::new("trims_are_exact", "P1");
            trims_are_exact(&history, &mut finding);
            assert_eq!(finding.violations.len(), violations, "{first_number}");
        }
    }
}
