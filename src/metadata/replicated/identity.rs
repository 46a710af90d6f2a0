//! The identity of a member's disk. A member id stands for promises on that disk: votes, and
//! entries acknowledged as durable. A node that returns under the id with an empty disk would break
//! them, and its own files cannot show it.
//!
//! Each folder therefore gets a random number, its *incarnation*, when it is created. Before it
//! takes part for the first time, the member sends the number to a majority of the others, which
//! record it before they answer. A member known under another number must not take part; any two
//! majorities of the others overlap. The new member records their numbers in turn, because they
//! never greet again.
//!
//! Until then the folder stands for no vote and no entry, so its member id and its founders follow
//! the settings: a refused start leaves nothing behind that an operator would have to delete.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use tokio::sync::Mutex;
use tonic::Code;

use super::ReplicatedConfig;
use super::storage::undo_founding;
use crate::metadata::MetadataStartError;
use crate::metadata::consensus::MemberId;
use crate::metadata::durable::{find_logs, prepare_folder, read_restored};
use crate::reached;
use crate::rpc::generated::consensus as wire;
use crate::rpc::generated::consensus::consensus_client::ConsensusClient;
use crate::rpc::{Channel, MESSAGE_BYTES_MAX};
use crate::runtime::{Disk, DiskResult, Runtime};

const FILE_NAME: &str = "identity";
/// The maximum number of members remembered; they are never forgotten, and further ones are
/// refused.
const KNOWN_MAX: usize = 4096;
/// The timeout of one greeting.
const GREETING_LIMIT: Duration = Duration::from_secs(1);
/// The pause between two rounds of greetings.
const PAUSE: Duration = Duration::from_millis(200);
/// The round of greetings after which the members that have not answered are logged.
const ROUND_REPORTED: u64 = 10;
const CHECK_MOUNT: &str = "Check that its disk is mounted. If the disk is lost";
/// The advice for a node that cannot take part under its id. It changes nothing on other nodes' disks.
const REPLACE_MEMBER: &str = "follow the guide \"Losing all disks of a node\": remove this member \
    from the group, and add the node under an id that was never used, without `metadata.founders`. \
    Leave the data of the other nodes as it is";

/// The identity of this member, and those of the members that greeted it.
#[derive(Clone)]
pub(super) struct MemberIdentity(Arc<Inner>);

struct Inner {
    disk: Disk,
    path: PathBuf,
    incarnation: u64,
    /// A number made from the state that the folder was begun with; 0 for an empty one.
    origin: u64,
    /// Locked while the file is replaced.
    identity: Mutex<Identity>,
}

#[derive(Clone, Debug, Default)]
struct Identity {
    /// 0 in files of older versions.
    member: MemberId,
    incarnation: u64,
    introduced: bool,
    known: BTreeMap<MemberId, u64>,
    origin: u64,
}

impl Identity {
    fn from_bytes(bytes: Bytes) -> Result<Self, String> {
        let file = wire::IdentityFile::decode(bytes).map_err(|error| error.to_string())?;
        if file.incarnation == 0 {
            return Err("it has no incarnation".to_owned());
        }
        let known = file.known.into_iter();
        Ok(Self {
            member: MemberId(file.member),
            incarnation: file.incarnation,
            introduced: file.introduced,
            origin: file.origin,
            known: known.map(|known| (MemberId(known.member), known.incarnation)).collect(),
        })
    }

    fn to_bytes(&self) -> Bytes {
        let known = self.known.iter();
        let file = wire::IdentityFile {
            member: self.member.0,
            incarnation: self.incarnation,
            introduced: self.introduced,
            origin: self.origin,
            known: known
                .map(|(member, incarnation)| wire::identity_file::Known {
                    member: member.0,
                    incarnation: *incarnation,
                })
                .collect(),
        };
        Bytes::from(file.encode_to_vec())
    }
}

/// Another member that has not answered yet.
struct Other {
    id: u64,
    channel: Channel,
}

impl MemberIdentity {
    /// Reads the identity of a folder, or creates one.
    pub(super) async fn open(
        runtime: &Runtime,
        config: &ReplicatedConfig,
    ) -> Result<Self, MetadataStartError> {
        let disk = runtime.disk.clone();
        prepare_folder(&disk, &config.directory).await?;
        let path = config.directory.join(FILE_NAME);
        let mut is_unused = false;
        let mut identity = match disk.read_file(&path).await? {
            Some(bytes) => {
                let corrupt = |detail| MetadataStartError::corrupt(FILE_NAME, detail);
                let found = Identity::from_bytes(bytes).map_err(corrupt)?;
                if !found.introduced {
                    // A first start that failed may have left the name unsynced. It must be durable
                    // before that of the log.
                    disk.sync_directory(&config.directory).await?;
                    is_unused = undo_founding(&disk, config, found.origin != 0).await?;
                }
                found
            }
            None if !find_logs(&disk, &config.directory).await?.is_empty() => {
                return Err(MetadataStartError::corrupt(FILE_NAME, "it is missing"));
            }
            None => {
                let restored = read_restored(&disk, &config.directory).await?;
                if restored.is_some() {
                    // The same holds for a restore that failed, and the identity that names its state.
                    disk.sync_directory(&config.directory).await?;
                }
                let draws = runtime.random.fork_numbered("metadata incarnation", config.id.0);
                let identity = Identity {
                    member: config.id,
                    incarnation: draws.next().max(1),
                    origin: origin_of(restored),
                    ..Default::default()
                };
                disk.replace_file(&path, identity.to_bytes()).await?;
                identity
            }
        };
        if identity.member != config.id && identity.member.0 != 0 {
            let (found, configured) = (identity.member.0, config.id.0);
            if !is_unused {
                return Err(MetadataStartError::OtherMember { found, configured });
            }
            tracing::info!("this node never took part as member {found}, and is {configured} now");
            identity.member = config.id;
            disk.replace_file(&path, identity.to_bytes()).await?;
        }
        identity.member = config.id;
        let Identity { incarnation, origin, .. } = identity;
        let identity = Mutex::new(identity);
        Ok(Self(Arc::new(Inner { disk, path, incarnation, origin, identity })))
    }

    pub(super) fn incarnation(&self) -> u64 {
        self.0.incarnation
    }

    pub(super) fn origin(&self) -> u64 {
        self.0.origin
    }

    /// Returns whether this member has passed its introduction, and so may have taken part.
    pub(super) async fn is_introduced(&self) -> bool {
        self.0.identity.lock().await.introduced
    }

    /// Returns whether a member is known under another incarnation: its old disk has come back.
    pub(super) async fn is_replaced(&self, member: MemberId, incarnation: u64) -> bool {
        let identity = self.0.identity.lock().await;
        identity.known.get(&member).is_some_and(|known| *known != incarnation)
    }

    /// Records the incarnation of another member durably. Returns the incarnation already recorded
    /// if it differs, otherwise 0.
    pub(super) async fn get_to_know(
        &self,
        member: MemberId,
        incarnation: u64,
    ) -> Result<u64, String> {
        let mut identity = self.0.identity.lock().await;
        match identity.known.get(&member) {
            Some(known) if *known == incarnation => return Ok(0),
            Some(known) => {
                reached!("metadata: a member came back with another disk");
                return Ok(*known);
            }
            None if identity.known.len() >= KNOWN_MAX => {
                return Err(format!("{KNOWN_MAX} members are remembered already"));
            }
            None => {}
        }
        let mut next = identity.clone();
        next.known.insert(member, incarnation);
        let written = self.0.disk.replace_file(&self.0.path, next.to_bytes()).await;
        written.map_err(|error| error.to_string())?;
        *identity = next;
        Ok(0)
    }

    /// Greets a majority of the other members, retrying without limit, unless that was done in an
    /// earlier run.
    pub(super) async fn introduce(
        &self,
        runtime: Runtime,
        config: ReplicatedConfig,
    ) -> Result<(), String> {
        let incarnation = {
            let identity = self.0.identity.lock().await;
            if identity.introduced {
                return Ok(());
            }
            identity.incarnation
        };
        let founds = !config.founders.voters.is_empty();
        let mut others = others(&runtime, &config);
        let (mut all, mut greeted) = (others.len(), 0);
        let (mut met, mut round) = (BTreeMap::new(), 0);
        while all > 0 && greeted < all / 2 + 1 {
            let mut left = Vec::new();
            for other in others {
                let (from, to, origin) = (config.id.0, other.id, self.0.origin);
                let greeting = wire::Greeting { from, to, incarnation, founds, origin };
                match greet(&other, greeting).await {
                    Ok(wire::Greeted { other: 0, member, incarnation }) => {
                        greeted += 1;
                        met.extend((incarnation != 0).then_some((MemberId(member), incarnation)));
                    }
                    Ok(_) => return Err(another_disk(config.id, other.channel.address())),
                    Err(Code::AlreadyExists) => all -= 1,
                    Err(Code::PermissionDenied) => {
                        return Err(another_group(config.id, other.channel.address()));
                    }
                    Err(Code::Aborted) => {
                        return Err(another_origin(other.channel.address()));
                    }
                    Err(Code::DataLoss) => {
                        return Err(running_group(config.id, other.channel.address(), origin));
                    }
                    Err(_) => left.push(other),
                }
            }
            others = left;
            round += 1;
            for other in others.iter().filter(|_| round == ROUND_REPORTED) {
                let address = other.channel.address();
                tracing::warn!(address, "the first start waits for this metadata member");
            }
            if !others.is_empty() {
                runtime.clock.sleep(PAUSE).await;
            }
        }
        let mut identity = self.0.identity.lock().await;
        let mut next = Identity { introduced: true, ..identity.clone() };
        for (member, incarnation) in met {
            next.known.entry(member).or_insert(incarnation);
        }
        let written = self.0.disk.replace_file(&self.0.path, next.to_bytes()).await;
        written.map_err(|error| error.to_string())?;
        *identity = next;
        Ok(())
    }
}

fn others(runtime: &Runtime, config: &ReplicatedConfig) -> Vec<Other> {
    let founders = config.founders.addresses.iter();
    let mut others: Vec<(u64, &String)> = founders
        .filter(|(member, _)| **member != config.id)
        .map(|(member, address)| (member.0, address))
        .collect();
    if config.founders.addresses.is_empty() {
        others.extend(config.contacts.iter().map(|address| (0, address)));
    }
    let channel = |address: &str| Channel::new(runtime.clone(), address, config.channel.clone());
    others.into_iter().map(|(id, address)| Other { id, channel: channel(address) }).collect()
}

async fn greet(other: &Other, greeting: wire::Greeting) -> Result<wire::Greeted, Code> {
    let channel = &other.channel;
    channel.ready().await.map_err(|_| Code::Unavailable)?;
    let mut client =
        ConsensusClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let answer = channel
        .bounded(GREETING_LIMIT, async move { Ok(client.greet(greeting).await?.into_inner()) });
    answer.await.map_err(|status| status.code())
}

fn another_group(id: MemberId, address: &str) -> String {
    format!(
        "the node at {address} belongs to a metadata group without member {id}: remove \
         `metadata.founders` from the settings of this node and add it to that group. If member \
         {id} was removed from it, set `metadata.member` to an id that was never used"
    )
}

/// Returns the refusal by a founder that has not taken part yet, either.
fn another_origin(address: &str) -> String {
    format!(
        "the node at {address} did not begin with the same metadata as this one, and neither has \
         joined a group yet. If you are restoring metadata, restore the same backup on both. If \
         other members still have a quorum, {REPLACE_MEMBER}"
    )
}

/// Returns the refusal of a founder by a member of a group that began with another state.
fn running_group(id: MemberId, address: &str, origin: u64) -> String {
    if origin == 0 {
        return format!(
            "the node at {address} belongs to a metadata group that has been running, and this node \
             has none of the data of member {id}. {CHECK_MOUNT}, {REPLACE_MEMBER}"
        );
    }
    format!(
        "a backup was restored on this node, but the node at {address} did not begin with the same \
         metadata and may have newer data. If its group can reach a quorum, do not restore: put \
         this node's former directory `metadata-group` back, or {REPLACE_MEMBER}. Only if a majority \
         is lost for good, follow the guide \"Restoring metadata from a backup\""
    )
}

/// Returns a number that differs between restored states, and is 0 without one.
fn origin_of(restored: Option<Bytes>) -> u64 {
    let number = |state: Bytes| (u64::from(crc32c::crc32c(&state)) << 32) | state.len() as u64;
    restored.map_or(0, number)
}

fn another_disk(id: MemberId, address: &str) -> String {
    format!(
        "the node at {address} knows member {id} with another disk, which holds its votes and \
         acknowledged entries. {CHECK_MOUNT}, {REPLACE_MEMBER}"
    )
}

/// The content of a member's folder, compared with a state that is to be restored into it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::metadata) enum FolderContent {
    Nothing,
    /// That state, with which the member has not taken part yet.
    Same,
    /// Another state, with which the member has not taken part.
    Unused,
    /// Votes and entries of a group, or damaged files that may be.
    Used,
}

impl FolderContent {
    pub(in crate::metadata) async fn read(
        disk: &Disk,
        directory: &Path,
        state: &Bytes,
    ) -> DiskResult<Self> {
        if !disk.exists(directory).await? || disk.list(directory).await?.is_empty() {
            return Ok(Self::Nothing);
        }
        let origin = match disk.read_file(&directory.join(FILE_NAME)).await? {
            Some(bytes) => {
                let identity = Identity::from_bytes(bytes).ok();
                identity.filter(|identity| !identity.introduced).map(|identity| identity.origin)
            }
            None if !find_logs(disk, directory).await?.is_empty() => None,
            None => read_restored(disk, directory).await.ok().map(origin_of),
        };
        Ok(match origin {
            Some(origin) if origin == origin_of(Some(state.clone())) => Self::Same,
            Some(_) => Self::Unused,
            None => Self::Used,
        })
    }
}
