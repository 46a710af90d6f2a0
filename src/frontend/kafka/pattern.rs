//! Regular expressions of clients, which are written for RE2.

use regex::{Regex, RegexBuilder};

use crate::kafka_protocol::ErrorCode;

/// The memory of a compiled pattern; a larger one is refused.
const PATTERN_BYTES_MAX: usize = 256 << 10;

/// Compiles a pattern that must match a whole name.
pub(super) fn compile(pattern: &str) -> Result<Regex, ErrorCode> {
    let (mut own, mut rest) = (String::new(), pattern);
    while let Some((before, escaped)) = rest.split_once('\\') {
        own.push_str(before);
        let mut letters = escaped.chars();
        let letter = letters.next().ok_or(ErrorCode::INVALID_REGULAR_EXPRESSION)?;
        rest = letters.as_str();
        match letter {
            // RE2's classes are ASCII. Those of Unicode are so large that a few would exceed the limit.
            'd' => own.push_str("[[:digit:]]"),
            'D' => own.push_str("[[:^digit:]]"),
            'w' => own.push_str("[[:word:]]"),
            'W' => own.push_str("[[:^word:]]"),
            // Java's `Pattern.quote` puts a literal between `\Q` and `\E`.
            'Q' => {
                let (literal, behind) = rest.split_once(r"\E").unwrap_or((rest, ""));
                own.push_str(&regex::escape(literal));
                rest = behind;
            }
            _ => own.extend(['\\', letter]),
        }
    }
    let compiled =
        RegexBuilder::new(&format!("^(?:{own}{rest})$")).size_limit(PATTERN_BYTES_MAX).build();
    compiled.map_err(|_| ErrorCode::INVALID_REGULAR_EXPRESSION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_mean_what_they_do_in_re2() {
        for (pattern, matching, other) in [
            (r"^orders-\w{8}$", "orders-eu_west1", "orders-eu-west1"),
            (r"[\w.-]{1,249}", "a.b-c", "é"),
            (r"\Qa.b\E\d+\W\D", "a.b12-x", "axb12-x"),
            (r"a\\w|.{200}", r"a\w", "aw"),
        ] {
            let compiled = compile(pattern).expect(pattern);
            assert!(compiled.is_match(matching) && !compiled.is_match(other), "{pattern}");
        }
        assert!(["(", "a\\", ".{1000}{1000}"].iter().all(|pattern| compile(pattern).is_err()));
    }
}
