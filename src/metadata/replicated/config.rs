//! Configuration of a metadata member.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::Observer;
use crate::domain::MEBIBYTE;
use crate::metadata::consensus::{MemberId, Membership, Settings, TimerSettings};
use crate::metadata::store::Capacity;
use crate::rpc::ChannelConfig;

/// Limits of a member's log and snapshot transfers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberLimits {
    /// After this many bytes of log a snapshot is written and a new log begins.
    pub log_bytes: u64,
    /// The maximum number of entries kept behind a snapshot for members that are slightly behind,
    /// and a quarter of `log_bytes` at most. A member that needs older ones is sent the snapshot.
    pub log_kept: u64,
    /// Bytes of one part of a snapshot transfer.
    pub snapshot_part: usize,
}

impl Default for MemberLimits {
    fn default() -> Self {
        Self { log_bytes: 16 * MEBIBYTE, log_kept: 1000, snapshot_part: MEBIBYTE as usize }
    }
}

impl MemberLimits {
    /// Returns the bytes of entries kept behind a snapshot.
    pub(super) fn log_kept_bytes(&self) -> u64 {
        self.log_bytes / 4
    }
}

/// Configuration of a metadata member.
#[derive(Clone, Debug)]
pub struct ReplicatedConfig {
    /// The folder of log and snapshot; created if missing.
    pub directory: PathBuf,
    pub id: MemberId,
    /// The node keeps metadata alone and accepts no other members, because it is not configured as a
    /// member of a group.
    pub is_alone: bool,
    /// The folder in which standalone nodes kept metadata before they were a group of one member.
    pub former: PathBuf,
    /// The founding members, identical on each of them. Empty on a member that joins a running
    /// group.
    pub founders: Membership,
    /// Node-to-node addresses of the group, for a member that is not a founder.
    pub contacts: Vec<String>,
    pub settings: Settings,
    /// Heartbeat interval and election timeout.
    pub timers: TimerSettings,
    pub limits: MemberLimits,
    pub capacity: Capacity,
    /// The longest step of logical time.
    pub tick: Duration,
    /// The maximum number of messages and requests queued for the driver; senders wait beyond it.
    pub queue_length: usize,
    /// The maximum size of changes queued for the driver, in bytes; callers wait beyond it.
    pub queue_bytes: usize,
    /// The maximum number of messages queued for one member; more are dropped, as if lost by the
    /// network.
    pub peer_queue: usize,
    /// The longest snapshot accepted from another member, in bytes.
    pub snapshot_bytes_max: usize,
    /// Watches end after this long without a leader, so that watchers look for a member that has
    /// one.
    pub watch_patience: Duration,
    /// Settings of the connections to other members.
    pub channel: ChannelConfig,
    /// Receives every state transition of the member.
    pub observer: Observer,
}

impl ReplicatedConfig {
    /// Creates the configuration of a node that keeps metadata alone.
    pub fn alone(data: &Path) -> Self {
        let id = MemberId(1);
        let founders = Membership::of_voters([(id, String::new())]);
        Self { is_alone: true, ..Self::below(data, id, founders) }
    }

    /// Creates a configuration with defaults and a folder below `data`.
    pub fn below(data: &Path, id: MemberId, founders: Membership) -> Self {
        Self {
            directory: data.join("metadata-group"),
            id,
            is_alone: false,
            former: data.join("metadata"),
            founders,
            contacts: Vec::new(),
            settings: Settings::default(),
            timers: TimerSettings::default(),
            limits: MemberLimits::default(),
            capacity: Capacity::default(),
            tick: Duration::from_millis(500),
            queue_length: 4096,
            queue_bytes: 16 * MEBIBYTE as usize,
            peer_queue: 256,
            snapshot_bytes_max: 1024 * MEBIBYTE as usize,
            watch_patience: Duration::from_secs(3),
            channel: ChannelConfig {
                connect_timeout: Duration::from_secs(1),
                back_off_max: Duration::from_millis(500),
                keep_alive_interval: Duration::from_millis(500),
                keep_alive_timeout: Duration::from_secs(1),
                ..ChannelConfig::default()
            },
            observer: Observer::default(),
        }
    }
}
