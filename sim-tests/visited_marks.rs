//! Checks that tests reach the rare branches (`reached!`) that `src/simulator/mark_list.rs` says they reach. Each of the
//! three test binaries includes this file and checks its own tests: it starts itself again for the listed tests, in one
//! thread, and `print` reports the marks that the process has visited. Tests run in the order of their names, so the
//! module that includes this file must sort last.
#![allow(clippy::disallowed_methods, reason = "a test that starts itself again")]

use std::collections::{BTreeMap, BTreeSet};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use seawall::invariant::marks;
use seawall::simulator::mark_list::{MARKS, Reach};

/// Begins the lines of `print`.
const PREFIX: &str = "visited mark: ";

/// Runs that may reach a mark together: a test on the real runtime does not control the order of events, and one run
/// proves that the branch can be reached.
const RUNS_MAX: usize = 5;

/// Reports the visited marks to the parent process. It has nothing to check.
#[test]
fn print() {
    for name in marks::visited().keys() {
        println!("{PREFIX}{name}");
    }
}

#[test]
fn listed_tests_reach_their_marks() {
    let mut expected: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for mark in MARKS.iter() {
        let tests = match (env!("CARGO_CRATE_NAME"), mark.reach) {
            ("seawall", Reach::Unit(tests))
            | ("sim_tests", Reach::Scenario(tests))
            | ("proptests", Reach::Property(tests)) => tests,
            _ => continue,
        };
        expected.entry(tests).or_default().push(mark.name);
    }
    assert!(!expected.is_empty());
    let expected: Vec<_> = expected.into_iter().collect();
    let (next, wrong) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some((tests, names)) = expected.get(next.fetch_add(1, Ordering::Relaxed))
                {
                    let found = missed(tests, names);
                    wrong.lock().extend(found);
                }
            });
        }
    });
    let wrong = wrong.into_inner();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// Returns an error for each mark that these tests do not reach, or one if they fail.
fn missed(tests: &str, names: &[&str]) -> Vec<String> {
    let mut missed = names.to_vec();
    for _ in 0..RUNS_MAX {
        let Some(reached) = run_once(tests) else { return vec![format!("{tests} fails")] };
        missed.retain(|name| !reached.contains(*name));
        if missed.is_empty() {
            return Vec::new();
        }
    }
    missed.iter().map(|name| format!("{tests} does not reach {name:?}")).collect()
}

/// Returns the marks that the tests reach, or `None` if one fails.
fn run_once(tests: &str) -> Option<BTreeSet<String>> {
    let module = module_path!().split_once("::")?.1;
    let output = Command::new(std::env::current_exe().ok()?)
        .args([tests, &format!("{module}::print"), "--test-threads", "1", "--nocapture"])
        // A property test draws the same cases every time: the marks it reaches do not depend on luck.
        .env("PROPTEST_RNG_SEED", "1")
        .stdin(Stdio::null())
        .output()
        .ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let marks = text.lines().filter_map(|line| Some(line.split_once(PREFIX)?.1.to_owned()));
    output.status.success().then(|| marks.collect())
}

#[test]
fn a_mark_that_is_not_reached_is_reported() {
    let found = missed("no_such_test", &["no such mark"]);
    assert_eq!(found, ["no_such_test does not reach \"no such mark\""]);
}
