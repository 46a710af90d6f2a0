//! Brokers, leaders and coordinators.

apis! {
    metadata("Metadata", key 3, versions 0..=13, flexible 9) {
        Request {
            topics: Option<Vec<MetadataRequestTopic>> = Some(Vec::new()),
            allow_auto_topic_creation: bool [4..] = true,
            include_cluster_authorized_operations: bool [8..=10],
            include_topic_authorized_operations: bool [8..],
        }
        MetadataRequestTopic {
            topic_id: Uuid [10..],
            name: Option<String> = Some(String::new()),
        }
        Response {
            throttle_time_ms: i32 [3..],
            brokers: Vec<MetadataResponseBroker>,
            cluster_id: Option<String> [2..],
            controller_id: i32 [1..] = -1,
            topics: Vec<MetadataResponseTopic>,
            cluster_authorized_operations: i32 [8..=10] = i32::MIN,
            error_code: ErrorCode [13..],
        }
        MetadataResponseBroker {
            node_id: i32,
            host: String,
            port: i32,
            rack: Option<String> [1..],
        }
        MetadataResponseTopic {
            error_code: ErrorCode,
            name: Option<String> = Some(String::new()),
            topic_id: Uuid [10..],
            is_internal: bool [1..],
            partitions: Vec<MetadataResponsePartition>,
            topic_authorized_operations: i32 [8..] = i32::MIN,
        }
        MetadataResponsePartition {
            error_code: ErrorCode,
            partition_index: i32,
            leader_id: i32,
            leader_epoch: i32 [7..] = -1,
            replica_nodes: Vec<i32>,
            isr_nodes: Vec<i32>,
            offline_replicas: Vec<i32> [5..],
        }
    }

    describe_cluster("DescribeCluster", key 60, versions 0..=2, flexible 0) {
        Request {
            include_cluster_authorized_operations: bool,
            endpoint_type: i8 [1..] = 1,
            include_fenced_brokers: bool [2..],
        }
        Response {
            throttle_time_ms: i32,
            error_code: ErrorCode,
            error_message: Option<String>,
            endpoint_type: i8 [1..] = 1,
            cluster_id: String,
            controller_id: i32 = -1,
            brokers: Vec<DescribeClusterBroker>,
            cluster_authorized_operations: i32 = i32::MIN,
        }
        DescribeClusterBroker {
            broker_id: i32,
            host: String,
            port: i32,
            rack: Option<String>,
            is_fenced: bool [2..],
        }
    }

    find_coordinator("FindCoordinator", key 10, versions 0..=6, flexible 3) {
        Request {
            key: String [0..=3],
            key_type: i8 [1..],
            coordinator_keys: Vec<String> [4..],
        }
        Response {
            throttle_time_ms: i32 [1..],
            error_code: ErrorCode [0..=3],
            error_message: Option<String> [1..=3],
            node_id: i32 [0..=3],
            host: String [0..=3],
            port: i32 [0..=3],
            coordinators: Vec<Coordinator> [4..],
        }
        Coordinator {
            key: String,
            node_id: i32,
            host: String,
            port: i32,
            error_code: ErrorCode,
            error_message: Option<String>,
        }
    }

    elect_leaders("ElectLeaders", key 43, versions 0..=2, flexible 2) {
        Request {
            election_type: i8 [1..],
            topic_partitions: Option<Vec<TopicPartitions>>,
            timeout_ms: i32 = 60000,
        }
        TopicPartitions {
            topic: String,
            partitions: Vec<i32>,
        }
        Response {
            throttle_time_ms: i32,
            error_code: ErrorCode [1..],
            replica_election_results: Vec<ReplicaElectionResult>,
        }
        ReplicaElectionResult {
            topic: String,
            partition_result: Vec<PartitionResult>,
        }
        PartitionResult {
            partition_id: i32,
            error_code: ErrorCode,
            error_message: Option<String>,
        }
    }

    list_partition_reassignments("ListPartitionReassignments", key 46, versions 0..=0, flexible 0) {
        Request {
            timeout_ms: i32 = 60000,
            topics: Option<Vec<ListPartitionReassignmentsTopics>>,
        }
        ListPartitionReassignmentsTopics {
            name: String,
            partition_indexes: Vec<i32>,
        }
        Response {
            throttle_time_ms: i32,
            error_code: ErrorCode,
            error_message: Option<String>,
            topics: Vec<OngoingTopicReassignment>,
        }
        OngoingTopicReassignment {
            name: String,
            partitions: Vec<OngoingPartitionReassignment>,
        }
        OngoingPartitionReassignment {
            partition_index: i32,
            replicas: Vec<i32>,
            adding_replicas: Vec<i32>,
            removing_replicas: Vec<i32>,
        }
    }

    describe_log_dirs("DescribeLogDirs", key 35, versions 1..=5, flexible 2) {
        Request {
            topics: Option<Vec<DescribableLogDirTopic>>,
        }
        DescribableLogDirTopic {
            topic: String,
            partitions: Vec<i32>,
        }
        Response {
            throttle_time_ms: i32,
            error_code: ErrorCode [3..],
            results: Vec<DescribeLogDirsResult>,
        }
        DescribeLogDirsResult {
            error_code: ErrorCode,
            log_dir: String,
            topics: Vec<DescribeLogDirsTopic>,
            total_bytes: i64 [4..] = -1,
            usable_bytes: i64 [4..] = -1,
            is_cordoned: bool [5..],
        }
        DescribeLogDirsTopic {
            name: String,
            partitions: Vec<DescribeLogDirsPartition>,
        }
        DescribeLogDirsPartition {
            partition_index: i32,
            partition_size: i64,
            offset_lag: i64,
            is_future_key: bool,
        }
    }
}
