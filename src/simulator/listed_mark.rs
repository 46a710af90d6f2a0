//! An entry in the lists of coverage marks; see `mark_list.rs`.

#[derive(Clone, Debug)]
pub struct ListedMark {
    /// Name in the code.
    pub name: &'static str,
    pub reach: Reach,
}

/// The kind of test that must reach a mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// A swarm campaign with this many seeds. Derived from the share of a few hundred seeds that
    /// reached the mark, so that less than one campaign in a million misses it.
    Seeds(u64),
    /// A unit test of the library, by a part of its name.
    Unit(&'static str),
    /// A scripted scenario in the test binary `sim-tests`, by a part of its name.
    Scenario(&'static str),
    /// A property test in the test binary `proptests`, by a part of its name. Its cases are always
    /// the same.
    Property(&'static str),
    /// No test yet, because the branch is hard to reach. The text describes what it takes.
    Hard(&'static str),
}

impl Reach {
    /// Returns the number of seeds after which a campaign fails if it has not reached the mark.
    pub const fn seeds(self) -> Option<u64> {
        match self {
            Self::Seeds(seeds) => Some(seeds),
            Self::Unit(_) | Self::Scenario(_) | Self::Property(_) | Self::Hard(_) => None,
        }
    }
}

pub(super) const fn seeds(seeds: u64, name: &'static str) -> ListedMark {
    ListedMark { name, reach: Reach::Seeds(seeds) }
}

pub(super) const fn unit(tests: &'static str, name: &'static str) -> ListedMark {
    ListedMark { name, reach: Reach::Unit(tests) }
}

pub(super) const fn scenario(tests: &'static str, name: &'static str) -> ListedMark {
    ListedMark { name, reach: Reach::Scenario(tests) }
}

pub(super) const fn property(tests: &'static str, name: &'static str) -> ListedMark {
    ListedMark { name, reach: Reach::Property(tests) }
}

pub(super) const fn hard(why: &'static str, name: &'static str) -> ListedMark {
    ListedMark { name, reach: Reach::Hard(why) }
}
