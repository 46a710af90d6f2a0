//! Joining as a producer. Access is decided here; a new epoch is stored before its producer is
//! answered.

use std::sync::Arc;

use super::access::{Decision, EPOCH_PROPERTY, Situation, decide};
use super::command::ProducerRequest;
use super::handle::{Producer, ProducerShared};
use super::job::Finished;
use super::message_rules::MessageRules;
use super::producers::ConnectedProducer;
use super::subscribe::check_name;
use super::task::TopicTask;
use crate::broker::error::BrokerError;
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::broker::messages::{AccessMode, CloseReason, ProducerOptions};
use crate::reached;

/// Producers waiting for exclusive access; more get `NotReady`.
const WAITING_MAX: usize = 1000;

impl TopicTask {
    /// Adds a producer, lets it wait, or refuses it.
    pub(super) fn add_producer(&mut self, mut request: ProducerRequest) {
        if let Err(error) = self.check_producer(&mut request.options) {
            let _ = request.reply.send(Err(error));
            return;
        }
        // The clients of some may have gone.
        if let Some(access) = self.access.used() {
            access.waiting.retain(|waiting| !waiting.reply.is_closed());
        }
        let is_awaited = !self.access.waiting.is_empty();
        self.admit_or_wait(request, is_awaited);
    }

    /// Fails if no producer with these options may join at present. Generates a missing name.
    fn check_producer(&mut self, options: &mut ProducerOptions) -> Result<(), BrokerError> {
        if self.closing.is_some() {
            return Err(BrokerError::NotReady("the topic is closing".to_owned()));
        }
        MessageRules::of(&self.policies, &self.shared.name).check_producer(options)?;
        let name = options.name.get_or_insert_with(|| self.names.next());
        check_name("producer", name, self.config.name_bytes_max)?;
        self.producers.report_full(name, self.now)?;
        if options.access != AccessMode::Shared && options.topic_epoch.is_none() {
            // Its new epoch is stored in the topic's record, which may use the reserve for deletions.
            self.appender.check_reserve()?;
        }
        self.check_producer_limit(name)?;
        self.check_deduplication(name)
    }

    fn admit_or_wait(&mut self, request: ProducerRequest, is_awaited: bool) {
        let ProducerOptions { access, topic_epoch, .. } = request.options;
        let situation = Situation {
            epoch: self.access.epoch,
            is_used: self.producers.open_count() > 0,
            is_held: self.holder().is_some(),
            is_holder: self.is_holder(&request.options),
            is_changing: self.access.is_changing(),
            is_awaited,
        };
        match decide(access, topic_epoch, situation) {
            Decision::Join if access == AccessMode::Shared => self.join_producer(request),
            Decision::Join => self.enter(request),
            Decision::Claim(epoch) => {
                self.access.is_storing = true;
                let ledger = self.ledger.clone();
                self.jobs.push(Box::pin(async move {
                    let result = ledger.set_property(EPOCH_PROPERTY, &epoch.to_string()).await;
                    Finished::Claimed { request, epoch, result }
                }));
            }
            Decision::Wait => {
                if self.access.waiting.len() >= WAITING_MAX {
                    let reason = "too many producers wait for exclusive access".to_owned();
                    let _ = request.reply.send(Err(BrokerError::NotReady(reason)));
                    return;
                }
                request.sink.waiting(request.options.name.as_deref().unwrap_or_default());
                self.access.waiting.push_back(request);
            }
            Decision::Refuse(error) => {
                let _ = request.reply.send(Err(error));
            }
        }
    }

    /// Returns the connected producer with exclusive access.
    fn holder(&self) -> Option<&ConnectedProducer> {
        let holder = self.access.holder.and_then(|key| self.producers.get(key));
        holder.filter(|producer| !producer.closing)
    }

    /// Returns whether these are the options of the producer with exclusive access, on a new
    /// connection. It alone was given its epoch.
    fn is_holder(&self, options: &ProducerOptions) -> bool {
        let Some(holder) = self.holder() else { return false };
        let is_same_name = options.name.as_ref() == Some(&holder.name);
        is_same_name && options.topic_epoch.is_some() && options.topic_epoch == self.access.epoch
    }

    pub(super) fn claimed(
        &mut self,
        request: ProducerRequest,
        epoch: u64,
        result: Result<(), ManagedLedgerError>,
    ) {
        self.access.is_storing = false;
        match result {
            // Even if its client has gone meanwhile: the epochs of the others are too low from now on.
            Ok(()) => {
                self.access.epoch = Some(epoch);
                self.enter(request);
            }
            Err(error) => drop(request.reply.send(Err(error.into()))),
        }
    }

    /// Gives exclusive access to a producer. It joins once every earlier entry has its outcome.
    fn enter(&mut self, request: ProducerRequest) {
        // Present only if this one fences them, or was connected before itself.
        for producer in self.producers.take_open() {
            reached!("topic: producer fenced by an exclusive one");
            producer.sink.closed(CloseReason::Replaced);
        }
        if request.options.access == AccessMode::ExclusiveWithFencing {
            for waiting in self.access.waiting.drain(..) {
                let reason = "another producer has taken exclusive access".to_owned();
                let _ = waiting.reply.send(Err(BrokerError::ProducerFenced(reason)));
            }
        }
        self.access.entering = Some(Box::new(request));
    }

    /// Passes exclusive access on at the end of a turn.
    pub(super) fn advance_access(&mut self) {
        if self.access.is_unused() || self.closing.is_some() || self.access.is_storing {
            return;
        }
        if self.access.entering.is_some() {
            if !self.is_quiet() || !self.is_deduplication_settled() {
                return;
            }
            if let Some(request) = self.access.entering.take() {
                self.join_producer(*request);
            }
        }
        while !self.access.is_changing()
            && self.producers.open_count() == 0
            && let Some(mut next) = self.access.waiting.pop_front()
        {
            if next.reply.is_closed() {
                continue;
            }
            match self.check_producer(&mut next.options) {
                Ok(()) => {
                    reached!("topic: exclusive access passed on");
                    self.admit_or_wait(next, false);
                }
                Err(BrokerError::NotReady(_)) => {
                    self.access.waiting.push_front(next);
                    return;
                }
                Err(error) => drop(next.reply.send(Err(error))),
            }
        }
    }

    fn join_producer(&mut self, request: ProducerRequest) {
        let ProducerRequest { options, sink, place, reply } = request;
        let access = options.access;
        let last_stored = self.remember_producer(options.name.as_deref().unwrap_or_default());
        let added = last_stored.and_then(|last_stored| {
            let added = self.producers.add(options, (sink, place), self.now)?;
            Ok((added, last_stored))
        });
        let answer = added.map(|((key, name, replaced), last_stored)| {
            if let Some(replaced) = replaced {
                reached!("topic: producer replaced by a higher epoch");
                replaced.sink.closed(CloseReason::Replaced);
            }
            if access != AccessMode::Shared {
                self.access.holder = Some(key);
            }
            let (topic, topic_epoch) = (Arc::clone(&self.shared), self.access.epoch);
            Producer {
                inner: Arc::new(ProducerShared { key, name, topic_epoch, last_stored, topic }),
            }
        });
        // If the caller is gone, dropping the handle closes the producer again.
        let _ = reply.send(answer);
    }
}
