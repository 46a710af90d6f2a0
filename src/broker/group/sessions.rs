//! The time-outs of members, and their requests that wait. Pure.

use std::time::Duration;

use super::record::{Kind, Phase};
use super::state::{Answer, Group, Session, Ticket, Wait, millis};
use crate::domain::Instant;
use crate::kafka_protocol::ErrorCode;

/// The least time that a member has to come back after its connection has closed. Classic members choose
/// the interval of their heartbeats themselves, usually three seconds.
const RETURN_TIME: Duration = Duration::from_secs(2);
const CLASSIC_RETURN_TIME: Duration = Duration::from_secs(5);
/// The longest time for which a classic heartbeat is held. librdkafka skips the next one if it is due before.
const HOLD_TIME_MAX: Duration = Duration::from_millis(2500);

impl Session {
    fn deadline(&self) -> Option<Instant> {
        // A member cannot send heartbeats behind these requests.
        let is_blocked = matches!(self.waiting, Some((Wait::Join | Wait::Sync, _)));
        self.due_at.into_iter().chain((!is_blocked).then_some(self.expires_at)).min()
    }
}

impl Group {
    /// Begins the session of a member anew.
    pub(super) fn renew(&mut self, id: &str) {
        let length = self.members().get(id).map_or(0, |member| member.session_millis);
        if let Some(session) = self.sessions.get_mut(id) {
            session.expires_at = self.at.now + millis(length);
        }
    }

    /// Notes a request of a member.
    pub(super) fn heard(&mut self, id: &str, connection: u64) {
        if let Some(session) = self.sessions.get_mut(id) {
            session.silence = session.silence.max(self.at.now.since(session.heard_at));
            (session.heard_at, session.connection) = (self.at.now, Some(connection));
        }
        self.renew(id);
    }

    /// Starts the rebalance time-out of a member unless it runs, or stops it.
    pub(super) fn set_due(&mut self, id: &str, is_due: bool) {
        let length = self.members().get(id).map_or(0, |member| member.rebalance_millis);
        if let Some(session) = self.sessions.get_mut(id) {
            let due_at = session.due_at.unwrap_or(self.at.now + millis(length));
            session.due_at = is_due.then_some(due_at);
        }
    }

    pub(super) fn waits_for(&self, id: &str) -> Option<Wait> {
        self.sessions.get(id)?.waiting.map(|(wait, _)| wait)
    }

    pub(super) fn waiting_for(&self, wait: Wait) -> Vec<String> {
        self.sessions.keys().filter(|id| self.waits_for(id) == Some(wait)).cloned().collect()
    }

    /// Lets a request wait in place of the member's earlier one.
    pub(super) fn wait(&mut self, id: &str, wait: Wait, ticket: Ticket) {
        self.answer(id, Err(ErrorCode::REBALANCE_IN_PROGRESS));
        if let Some(session) = self.sessions.get_mut(id) {
            session.waiting = Some((wait, ticket));
        }
    }

    /// Answers the request with which a member waits, if there is one.
    pub(super) fn answer(&mut self, id: &str, answer: Result<Answer, ErrorCode>) {
        let Some(session) = self.sessions.get_mut(id) else { return };
        let Some((wait, ticket)) = session.waiting.take() else { return };
        self.answers.push((ticket, answer));
        if wait != Wait::News {
            session.heard_at = self.at.now;
            self.renew(id);
        }
    }

    fn has_news(&self, id: &str) -> bool {
        match self.kind() {
            Kind::Classic => self.header.phase() != Phase::Stable,
            _ => self
                .members()
                .get(id)
                .is_none_or(|member| self.can_advance(member) && !self.awaits_more(id)),
        }
    }

    /// Returns the time for which a classic heartbeat can be held without the member doubting its session.
    pub fn hold_time(&self, id: &str) -> Duration {
        let length = millis(self.members().get(id).map_or(0, |member| member.session_millis));
        let silence = self.sessions.get(id).map_or(length, |session| session.silence);
        (length.saturating_sub(silence) / 3).min(HOLD_TIME_MAX)
    }

    /// Answers when a heartbeat would tell a member something.
    pub fn await_news(&mut self, id: &str, ticket: Ticket) {
        match self.has_news(id) || !self.sessions.contains_key(id) {
            true => self.answers.push((ticket, Ok(Answer::News))),
            false => self.wait(id, Wait::News, ticket),
        }
    }

    /// Ends a step.
    pub(super) fn spread_news(&mut self) {
        if self.has_changed() {
            for id in self.waiting_for(Wait::News) {
                if self.has_news(&id) {
                    self.answer(&id, Ok(Answer::News));
                }
            }
        }
    }

    /// Forgets a request whose answer nobody would get.
    pub(super) fn abandon(&mut self, ticket: Ticket) {
        let has_it = |session: &Session| session.waiting.is_some_and(|(_, own)| own == ticket);
        let Some((id, _)) = self.sessions.iter().find(|(_, one)| has_it(one)) else { return };
        let id = id.clone();
        self.answer(&id, Err(ErrorCode::REBALANCE_IN_PROGRESS));
        // A newcomer owns nothing, and may not even know its id.
        if self.members().get(&id).is_some_and(|member| member.epoch == 0) {
            self.expel(&[id]);
        }
    }

    /// Shortens the sessions of the members that were last heard on a connection which has closed. Static
    /// members are expected back.
    pub(super) fn disconnect(&mut self, connection: u64) {
        let mut sessions = std::mem::take(&mut self.sessions);
        for (member, session) in self.members().values().zip(sessions.values_mut()) {
            if session.connection == Some(connection) && member.instance.is_none() {
                let least = if member.is_classic() { CLASSIC_RETURN_TIME } else { RETURN_TIME };
                let end = self.at.now + least.max(session.silence * 2);
                session.expires_at = session.expires_at.min(end);
            }
        }
        self.sessions = sessions;
    }

    /// Removes members, and lets the others take over.
    pub(super) fn expel(&mut self, ids: &[String]) {
        ids.iter().for_each(|id| self.remove(id, ErrorCode::UNKNOWN_MEMBER_ID));
        if self.members().is_empty() {
            self.header.emptied_at = self.at.wall.0;
        }
        self.downgrade_if_classic();
        match self.kind() {
            Kind::Classic => self.rebalance(),
            _ => self.retarget(true),
        }
    }

    /// Starts all time-outs at their full length, so that a new coordinator costs no rebalance.
    pub(super) fn resume(&mut self) {
        let members = self.members().values();
        let all: Vec<_> = members.map(|one| (one.id.clone(), !one.revoking.is_empty())).collect();
        for (id, is_revoking) in all {
            self.renew(&id);
            self.set_due(&id, is_revoking);
        }
        self.enter(self.header.phase());
    }

    /// Returns the time at which [`Self::expire`] has something to do.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let sessions = self.sessions.values().filter_map(Session::deadline);
        let promises = self.promised.values().map(|(_, end)| *end);
        sessions.chain(promises).chain(self.phase_ends_at).chain(self.newcomers_due()).min()
    }

    pub(super) fn expire(&mut self) {
        let now = self.at.now;
        self.promised.retain(|_, (_, end)| *end > now);
        let is_late = |session: &Session| session.deadline().is_some_and(|end| end <= now);
        let late = self.sessions.iter().filter(|(_, session)| is_late(session));
        let late: Vec<_> = late.map(|(id, _)| id.clone()).collect();
        if !late.is_empty() {
            self.expel(&late);
        }
        if self.phase_ends_at.is_some_and(|end| end <= now) {
            self.end_phase();
        }
        self.complete_if_joined();
    }
}
