//! The role that began a transaction, as a part of its number. With it, every broker can refuse messages
//! and acknowledgements in another role's transaction without asking the coordinator.
//!
//! A tagged number has bit 62 set, then a counter, and in its low 22 bits a hash of the role, or 0 if
//! anybody may use it. A number with a forged tag is that of no transaction.

const TAGGED: u64 = 1 << 62;
const TAGS: u64 = 1 << 22;

fn tag(role: &str) -> u64 {
    1 + u64::from(crc32c::crc32c(role.as_bytes())) % (TAGS - 1)
}

/// Returns the number of a new transaction, at least `lowest`. Since numbers only rise, all after the
/// first tagged one are tagged.
pub(super) fn next_number(lowest: u64, role: Option<&str>) -> u64 {
    if role.is_none() && lowest < TAGGED {
        return lowest;
    }
    lowest.max(TAGGED).next_multiple_of(TAGS) + role.map_or(0, tag)
}

/// Returns false if another role began the transaction.
pub(super) fn admits(number: u64, role: &str) -> bool {
    number < TAGGED || [0, tag(role)].contains(&(number % TAGS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_rise_and_admit_their_owner_only() {
        let mut lowest = 7;
        for role in [None, Some("a"), Some("b"), None, None, Some("a"), Some("a")] {
            let number = next_number(lowest, role);
            assert!(number >= lowest && i64::try_from(number).is_ok());
            for user in ["a", "b"] {
                assert_eq!(admits(number, user), role.is_none_or(|role| role == user));
            }
            lowest = number + 1;
        }
    }
}
