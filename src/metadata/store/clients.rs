//! Changes that are applied once however often they are requested (Ongaro's dissertation, 6.3). A
//! client whose answer was lost repeats its request under the same number and gets the original
//! answer; the store keeps all answers that a client may still request.
//!
//! The store assigns the client number with a change that is harmless if repeated. A number the
//! store does not know was therefore discarded, and a request under it is refused, because it may
//! have been applied before.

use std::collections::BTreeMap;

use super::limits::{CLIENT_CHANGES_MAX, CLIENTS_MAX};
use super::{Command, Done, RequestId};
use crate::metadata::{Expect, MetadataError, Revision, SessionId};
use crate::reached;
use crate::rpc::generated::metadata_files as wire;

type Answer = Result<Done, MetadataError>;

/// A result, without the parts that the request itself contains.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Kept {
    Done(Done),
    Mismatch(Option<Revision>),
    SessionExpired,
    Refused(String),
    Full,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Client {
    /// The number of the command that last used this client.
    used: u64,
    answered_below: u64,
    answers: BTreeMap<u64, Kept>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Clients {
    last: u64,
    clients: BTreeMap<u64, Client>,
}

impl Clients {
    /// Creates an empty list whose next client gets a number above `last`.
    pub(super) fn behind(last: u64) -> Self {
        Self { last, clients: BTreeMap::new() }
    }

    /// Registers a client at the command of this number. At the limit the least recently used
    /// client is discarded.
    pub(super) fn open(&mut self, applied: u64) -> u64 {
        if self.clients.len() >= CLIENTS_MAX {
            let idle = self.clients.iter().min_by_key(|(_, client)| client.used);
            if let Some(idle) = idle.map(|(id, _)| *id) {
                reached!("metadata: a client was forgotten");
                self.clients.remove(&idle);
            }
        }
        self.last += 1;
        self.clients.insert(self.last, Client { used: applied, ..Client::default() });
        self.last
    }

    /// Returns the answer to a change that was already made, or `None` if it is to be made now.
    pub(super) fn answered(
        &mut self,
        id: RequestId,
        command: &Command,
        applied: u64,
    ) -> Result<Option<Answer>, MetadataError> {
        let client = self.clients.get_mut(&id.client).ok_or(MetadataError::ClientForgotten)?;
        client.used = applied;
        client.answered_below = client.answered_below.max(id.answered_below);
        client.answers = client.answers.split_off(&client.answered_below);
        if let Some(kept) = client.answers.get(&id.sequence) {
            reached!("metadata: a change was asked for again");
            return Ok(Some(kept.answer(command)));
        }
        if id.sequence < client.answered_below {
            let reason = "the client no longer awaits this answer".to_owned();
            return Err(MetadataError::OutcomeUnknown(reason));
        }
        if id.sequence - client.answered_below >= CLIENT_CHANGES_MAX {
            let reason = format!("{CLIENT_CHANGES_MAX} changes of this client wait for answers");
            return Err(MetadataError::Refused(reason));
        }
        Ok(None)
    }

    /// Stores the answer to a change.
    pub(super) fn keep(&mut self, id: RequestId, answer: &Answer) {
        let kept = match answer {
            Ok(done) => Kept::Done(*done),
            Err(MetadataError::VersionMismatch { found, .. }) => Kept::Mismatch(*found),
            Err(MetadataError::SessionExpired) => Kept::SessionExpired,
            Err(MetadataError::Refused(reason)) => Kept::Refused(reason.clone()),
            Err(MetadataError::Full) => Kept::Full,
            Err(error) => Kept::Refused(error.to_string()),
        };
        if let Some(client) = self.clients.get_mut(&id.client) {
            client.answers.insert(id.sequence, kept);
        }
    }

    pub(super) fn last(&self) -> u64 {
        self.last
    }

    pub(super) fn to_wire(&self) -> Vec<wire::SnapshotClient> {
        let clients = self.clients.iter();
        clients
            .map(|(id, client)| wire::SnapshotClient {
                client: *id,
                used: client.used,
                answered_below: client.answered_below,
                answers: client.answers.iter().map(Kept::to_wire).collect(),
            })
            .collect()
    }

    pub(super) fn from_wire(last: u64, clients: Vec<wire::SnapshotClient>) -> Result<Self, String> {
        let mut all = Self { last, clients: BTreeMap::new() };
        for client in clients {
            if client.client == 0 || client.client > last {
                return Err(format!("client {} never opened", client.client));
            }
            let answers = client.answers.into_iter().map(Kept::from_wire);
            let client_state = Client {
                used: client.used,
                answered_below: client.answered_below,
                answers: answers.collect::<Result<_, String>>()?,
            };
            all.clients.insert(client.client, client_state);
        }
        Ok(all)
    }
}

impl Kept {
    fn answer(&self, command: &Command) -> Answer {
        match self {
            Self::Done(done) => Ok(*done),
            Self::Mismatch(found) => {
                let (key, expected) = match command {
                    Command::Put { key, expect, .. } | Command::Delete { key, expect } => {
                        (key.clone(), *expect)
                    }
                    _ => (String::new(), Expect::Any),
                };
                Err(MetadataError::VersionMismatch { key, expected, found: *found })
            }
            Self::SessionExpired => Err(MetadataError::SessionExpired),
            Self::Refused(reason) => Err(MetadataError::Refused(reason.clone())),
            Self::Full => Err(MetadataError::Full),
        }
    }

    fn to_wire((sequence, kept): (&u64, &Self)) -> wire::SnapshotAnswer {
        use wire::snapshot_answer::Answer as Kind;
        let answer = match kept {
            Self::Done(Done::Written(version)) => Kind::Written(version.0),
            Self::Done(Done::Number(number)) => Kind::Number(*number),
            Self::Done(Done::Opened(session)) => Kind::Opened(session.0),
            Self::Done(Done::Nothing) => Kind::Nothing(true),
            Self::Mismatch(found) => Kind::Mismatch(found.map_or(0, |version| version.0)),
            Self::SessionExpired => Kind::SessionExpired(true),
            Self::Refused(reason) => Kind::Refused(reason.clone()),
            Self::Full => Kind::Full(true),
        };
        wire::SnapshotAnswer { sequence: *sequence, answer: Some(answer) }
    }

    fn from_wire(answer: wire::SnapshotAnswer) -> Result<(u64, Self), String> {
        use wire::snapshot_answer::Answer as Kind;
        let kept = match answer.answer.ok_or("an answer of an unknown kind")? {
            Kind::Written(version) => Self::Done(Done::Written(Revision(version))),
            Kind::Number(number) => Self::Done(Done::Number(number)),
            Kind::Opened(session) => Self::Done(Done::Opened(SessionId(session))),
            Kind::Nothing(_) => Self::Done(Done::Nothing),
            Kind::Mismatch(found) => Self::Mismatch((found != 0).then_some(Revision(found))),
            Kind::SessionExpired(_) => Self::SessionExpired,
            Kind::Refused(reason) => Self::Refused(reason),
            Kind::Full(_) => Self::Full,
        };
        Ok((answer.sequence, kept))
    }
}
