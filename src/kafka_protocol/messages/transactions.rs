//! Producer ids and transactions.

apis! {
    init_producer_id("InitProducerId", key 22, versions 0..=5, flexible 2) {
        Request {
            transactional_id: Option<String>,
            transaction_timeout_ms: i32,
            producer_id: i64 [3..] = -1,
            producer_epoch: i16 [3..] = -1,
        }
        Response {
            throttle_time_ms: i32,
            error_code: ErrorCode,
            producer_id: i64 = -1,
            producer_epoch: i16,
        }
    }

    add_partitions_to_txn("AddPartitionsToTxn", key 24, versions 0..=3, flexible 3) {
        Request {
            transactional_id: String,
            producer_id: i64,
            producer_epoch: i16,
            topics: Vec<AddPartitionsToTxnTopic>,
        }
        AddPartitionsToTxnTopic {
            name: String,
            partitions: Vec<i32>,
        }
        Response {
            throttle_time_ms: i32,
            results_by_topic: Vec<AddPartitionsToTxnTopicResult>,
        }
        AddPartitionsToTxnTopicResult {
            name: String,
            results_by_partition: Vec<AddPartitionsToTxnPartitionResult>,
        }
        AddPartitionsToTxnPartitionResult {
            partition_index: i32,
            partition_error_code: ErrorCode,
        }
    }

    add_offsets_to_txn("AddOffsetsToTxn", key 25, versions 0..=4, flexible 3) {
        Request {
            transactional_id: String,
            producer_id: i64,
            producer_epoch: i16,
            group_id: String,
        }
        Response {
            throttle_time_ms: i32,
            error_code: ErrorCode,
        }
    }

    end_txn("EndTxn", key 26, versions 0..=5, flexible 3) {
        Request {
            transactional_id: String,
            producer_id: i64,
            producer_epoch: i16,
            committed: bool,
        }
        Response {
            throttle_time_ms: i32,
            error_code: ErrorCode,
            producer_id: i64 [5..] = -1,
            producer_epoch: i16 [5..] = -1,
        }
    }

    describe_transactions("DescribeTransactions", key 65, versions 0..=0, flexible 0) {
        Request {
            transactional_ids: Vec<String>,
        }
        Response {
            throttle_time_ms: i32,
            transaction_states: Vec<TransactionState>,
        }
        TransactionState {
            error_code: ErrorCode,
            transactional_id: String,
            transaction_state: String,
            transaction_timeout_ms: i32,
            transaction_start_time_ms: i64,
            producer_id: i64,
            producer_epoch: i16,
            topics: Vec<TopicData>,
        }
        TopicData {
            topic: String,
            partitions: Vec<i32>,
        }
    }

    list_transactions("ListTransactions", key 66, versions 0..=2, flexible 0) {
        Request {
            state_filters: Vec<String>,
            producer_id_filters: Vec<i64>,
            duration_filter: i64 [1..] = -1,
            transactional_id_pattern: Option<String> [2..],
        }
        Response {
            throttle_time_ms: i32,
            error_code: ErrorCode,
            unknown_state_filters: Vec<String>,
            transaction_states: Vec<TransactionState>,
        }
        TransactionState {
            transactional_id: String,
            producer_id: i64,
            transaction_state: String,
        }
    }
}
