//! Access of producers to a topic: shared by many, or held by one. Each exclusive producer gets an
//! epoch, which is stored with the topic before the producer is answered. A producer that lost its
//! access is recognised by its lower epoch, at this broker and at every later owner.

use std::collections::VecDeque;

use super::command::ProducerRequest;
use crate::broker::error::BrokerError;
use crate::broker::messages::{AccessMode, ProducerKey};
use crate::broker::sparse::blank;

/// The property of the topic's record that holds the epoch.
pub(super) const EPOCH_PROPERTY: &str = "producer-epoch";

/// The state of a topic that decides about a new producer.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Situation {
    /// The epoch of the last exclusive producer.
    pub(super) epoch: Option<u64>,
    /// Producers are connected.
    pub(super) is_used: bool,
    /// One of them has exclusive access.
    pub(super) is_held: bool,
    /// The new producer is the one with exclusive access, which connects again.
    pub(super) is_holder: bool,
    /// Another producer is getting exclusive access.
    pub(super) is_changing: bool,
    /// Others wait for exclusive access.
    pub(super) is_awaited: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Join,
    /// Join after this epoch is stored.
    Claim(u64),
    Wait,
    Refuse(BrokerError),
}

pub(super) fn decide(mode: AccessMode, given: Option<u64>, topic: Situation) -> Decision {
    let busy = |reason: &str| Decision::Refuse(BrokerError::ProducerBusy(reason.to_owned()));
    let fenced = |reason: &str| Decision::Refuse(BrokerError::ProducerFenced(reason.to_owned()));
    if mode == AccessMode::Shared {
        // An epoch is ignored: some clients send one with every producer.
        return match topic.is_held || topic.is_changing || topic.is_awaited {
            true => busy("another producer has exclusive access or waits for it"),
            false => Decision::Join,
        };
    }
    if given.is_some() && given < topic.epoch {
        return fenced("another producer has had exclusive access since");
    }
    if topic.is_holder {
        return Decision::Join;
    }
    match mode {
        AccessMode::WaitForExclusive if topic.is_used || topic.is_changing || topic.is_awaited => {
            Decision::Wait
        }
        _ if topic.is_changing => Decision::Refuse(BrokerError::NotReady(
            "another producer is getting exclusive access".to_owned(),
        )),
        AccessMode::Exclusive if topic.is_used => fenced("the topic has other producers"),
        _ if given.is_some() && given == topic.epoch => Decision::Join,
        // A higher epoch than the topic's is from a deleted topic of the same name, or invented.
        _ => Decision::Claim(topic.epoch.map_or(0, |epoch| epoch.saturating_add(1))),
    }
}

/// Exclusive access to a topic.
#[derive(Default)]
pub(super) struct Access {
    pub(super) epoch: Option<u64>,
    /// The last producer that got exclusive access. It may be gone.
    pub(super) holder: Option<ProducerKey>,
    /// The epoch of the next exclusive producer is being stored.
    pub(super) is_storing: bool,
    /// The next exclusive producer. It waits for the outcomes of all earlier entries, so that it can
    /// read everything that was written before it.
    pub(super) entering: Option<Box<ProducerRequest>>,
    pub(super) waiting: VecDeque<ProducerRequest>,
}

blank!(Access);

impl Access {
    pub(super) const fn is_changing(&self) -> bool {
        self.is_storing || self.entering.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use AccessMode::{Exclusive, ExclusiveWithFencing, Shared, WaitForExclusive};

    const UNUSED: Situation = Situation {
        epoch: Some(7),
        is_used: false,
        is_held: false,
        is_holder: false,
        is_changing: false,
        is_awaited: false,
    };

    fn is_busy(decision: &Decision) -> bool {
        matches!(decision, Decision::Refuse(BrokerError::ProducerBusy(_)))
    }

    fn is_fenced(decision: &Decision) -> bool {
        matches!(decision, Decision::Refuse(BrokerError::ProducerFenced(_)))
    }

    #[test]
    fn an_unused_topic_is_open_to_all_but_former_holders() {
        assert_eq!(decide(Shared, Some(0), UNUSED), Decision::Join);
        for mode in [Exclusive, ExclusiveWithFencing, WaitForExclusive] {
            assert_eq!(decide(mode, None, UNUSED), Decision::Claim(8));
            assert_eq!(decide(mode, None, Situation::default()), Decision::Claim(0));
            // The holder connects again, at this broker or at the next owner.
            assert_eq!(decide(mode, Some(7), UNUSED), Decision::Join);
            assert!(is_fenced(&decide(mode, Some(6), UNUSED)));
        }
    }

    #[test]
    fn a_held_topic_is_closed_to_all_but_its_holder_and_one_that_fences() {
        let held = Situation { is_used: true, is_held: true, ..UNUSED };
        assert!(is_busy(&decide(Shared, None, held)));
        assert!(is_fenced(&decide(Exclusive, None, held)));
        assert_eq!(decide(WaitForExclusive, None, held), Decision::Wait);
        assert_eq!(decide(ExclusiveWithFencing, None, held), Decision::Claim(8));
        // One that was fenced must not fence in turn.
        assert!(is_fenced(&decide(ExclusiveWithFencing, Some(6), held)));
        let again = Situation { is_holder: true, ..held };
        assert_eq!(decide(Exclusive, Some(7), again), Decision::Join);
    }

    #[test]
    fn a_change_of_the_holder_is_not_overtaken() {
        let changing = Situation { is_changing: true, ..UNUSED };
        assert!(is_busy(&decide(Shared, None, changing)));
        assert_eq!(decide(WaitForExclusive, None, changing), Decision::Wait);
        for mode in [Exclusive, ExclusiveWithFencing] {
            let refused = decide(mode, None, changing);
            assert!(matches!(refused, Decision::Refuse(BrokerError::NotReady(_))));
        }
        assert!(is_busy(&decide(Shared, None, Situation { is_awaited: true, ..UNUSED })));
    }
}
