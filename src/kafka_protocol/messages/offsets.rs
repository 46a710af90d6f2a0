//! Committed offsets.

apis! {
    offset_commit("OffsetCommit", key 8, versions 2..=10, flexible 8) {
        Request {
            group_id: String,
            generation_id_or_member_epoch: i32 = -1,
            member_id: String,
            group_instance_id: Option<String> [7..],
            retention_time_ms: i64 [2..=4] = -1,
            topics: Vec<OffsetCommitRequestTopic>,
        }
        OffsetCommitRequestTopic {
            name: String [2..=9],
            topic_id: Uuid [10..],
            partitions: Vec<OffsetCommitRequestPartition>,
        }
        OffsetCommitRequestPartition {
            partition_index: i32,
            committed_offset: i64,
            committed_leader_epoch: i32 [6..] = -1,
            committed_metadata: Option<String>,
        }
        Response {
            throttle_time_ms: i32 [3..],
            topics: Vec<OffsetCommitResponseTopic>,
        }
        OffsetCommitResponseTopic {
            name: String [2..=9],
            topic_id: Uuid [10..],
            partitions: Vec<OffsetCommitResponsePartition>,
        }
        OffsetCommitResponsePartition {
            partition_index: i32,
            error_code: ErrorCode,
        }
    }

    offset_fetch("OffsetFetch", key 9, versions 1..=10, flexible 6) {
        Request {
            group_id: String [1..=7],
            topics: Option<Vec<OffsetFetchRequestTopic>> [1..=7] = Some(Vec::new()),
            groups: Vec<OffsetFetchRequestGroup> [8..],
            require_stable: bool [7..],
        }
        OffsetFetchRequestTopic {
            name: String,
            partition_indexes: Vec<i32>,
        }
        OffsetFetchRequestGroup {
            group_id: String,
            member_id: Option<String> [9..],
            member_epoch: i32 [9..] = -1,
            topics: Option<Vec<OffsetFetchRequestTopics>>,
        }
        OffsetFetchRequestTopics {
            name: String [8..=9],
            topic_id: Uuid [10..],
            partition_indexes: Vec<i32>,
        }
        Response {
            throttle_time_ms: i32 [3..],
            topics: Vec<OffsetFetchResponseTopic> [1..=7],
            error_code: ErrorCode [2..=7],
            groups: Vec<OffsetFetchResponseGroup> [8..],
        }
        OffsetFetchResponseTopic {
            name: String,
            partitions: Vec<OffsetFetchResponsePartition>,
        }
        OffsetFetchResponsePartition {
            partition_index: i32,
            committed_offset: i64,
            committed_leader_epoch: i32 [5..] = -1,
            metadata: Option<String>,
            error_code: ErrorCode,
        }
        OffsetFetchResponseGroup {
            group_id: String,
            topics: Vec<OffsetFetchResponseTopics>,
            error_code: ErrorCode,
        }
        OffsetFetchResponseTopics {
            name: String [8..=9],
            topic_id: Uuid [10..],
            partitions: Vec<OffsetFetchResponsePartitions>,
        }
        OffsetFetchResponsePartitions {
            partition_index: i32,
            committed_offset: i64,
            committed_leader_epoch: i32 = -1,
            metadata: Option<String>,
            error_code: ErrorCode,
        }
    }

    offset_delete("OffsetDelete", key 47, versions 0..=0, flexible NEVER) {
        Request {
            group_id: String,
            topics: Vec<OffsetDeleteRequestTopic>,
        }
        OffsetDeleteRequestTopic {
            name: String,
            partitions: Vec<OffsetDeleteRequestPartition>,
        }
        OffsetDeleteRequestPartition {
            partition_index: i32,
        }
        Response {
            error_code: ErrorCode,
            throttle_time_ms: i32,
            topics: Vec<OffsetDeleteResponseTopic>,
        }
        OffsetDeleteResponseTopic {
            name: String,
            partitions: Vec<OffsetDeleteResponsePartition>,
        }
        OffsetDeleteResponsePartition {
            partition_index: i32,
            error_code: ErrorCode,
        }
    }

    txn_offset_commit("TxnOffsetCommit", key 28, versions 0..=6, flexible 3) {
        Request {
            transactional_id: String,
            group_id: String,
            producer_id: i64,
            producer_epoch: i16,
            generation_id_or_member_epoch: i32 [3..] = -1,
            member_id: String [3..],
            group_instance_id: Option<String> [3..],
            topics: Vec<TxnOffsetCommitRequestTopic>,
        }
        TxnOffsetCommitRequestTopic {
            name: String [0..=5],
            topic_id: Uuid [6..],
            partitions: Vec<TxnOffsetCommitRequestPartition>,
        }
        TxnOffsetCommitRequestPartition {
            partition_index: i32,
            committed_offset: i64,
            committed_leader_epoch: i32 [2..] = -1,
            committed_metadata: Option<String>,
        }
        Response {
            throttle_time_ms: i32,
            topics: Vec<TxnOffsetCommitResponseTopic>,
        }
        TxnOffsetCommitResponseTopic {
            name: String [0..=5],
            topic_id: Uuid [6..],
            partitions: Vec<TxnOffsetCommitResponsePartition>,
        }
        TxnOffsetCommitResponsePartition {
            partition_index: i32,
            error_code: ErrorCode,
        }
    }
}
