//! Calls that only tools make.

apis! {
    alter_partition_reassignments("AlterPartitionReassignments", key 45, versions 0..=1, flexible 0) {
        Request {
            timeout_ms: i32 = 60000,
            allow_replication_factor_change: bool [1..] = true,
            topics: Vec<ReassignableTopic>,
        }
        ReassignableTopic {
            name: String,
            partitions: Vec<ReassignablePartition>,
        }
        ReassignablePartition {
            partition_index: i32,
            replicas: Option<Vec<i32>>,
        }
        Response {
            throttle_time_ms: i32,
            allow_replication_factor_change: bool [1..] = true,
            error_code: ErrorCode,
            error_message: Option<String>,
            responses: Vec<ReassignableTopicResponse>,
        }
        ReassignableTopicResponse {
            name: String,
            partitions: Vec<ReassignablePartitionResponse>,
        }
        ReassignablePartitionResponse {
            partition_index: i32,
            error_code: ErrorCode,
            error_message: Option<String>,
        }
    }

    list_config_resources("ListConfigResources", key 74, versions 0..=1, flexible 0) {
        Request {
            resource_types: Vec<i8> [1..],
        }
        Response {
            throttle_time_ms: i32,
            error_code: ErrorCode,
            config_resources: Vec<ConfigResource>,
        }
        ConfigResource {
            resource_name: String,
            resource_type: i8 [1..] = 16,
        }
    }

    describe_client_quotas("DescribeClientQuotas", key 48, versions 0..=1, flexible 1) {
        Request {
            components: Vec<ComponentData>,
            strict: bool,
        }
        ComponentData {
            entity_type: String,
            match_type: i8,
            name: Option<String>,
        }
        Response {
            throttle_time_ms: i32,
            error_code: ErrorCode,
            error_message: Option<String>,
            entries: Option<Vec<EntryData>>,
        }
        EntryData {
            entity: Vec<EntityData>,
            values: Vec<ValueData>,
        }
        EntityData {
            entity_type: String,
            entity_name: Option<String>,
        }
        ValueData {
            key: String,
            value: f64,
        }
    }

    alter_client_quotas("AlterClientQuotas", key 49, versions 0..=1, flexible 1) {
        Request {
            entries: Vec<EntryData>,
            validate_only: bool,
        }
        EntryData {
            entity: Vec<EntityData>,
            ops: Vec<OpData>,
        }
        EntityData {
            entity_type: String,
            entity_name: Option<String>,
        }
        OpData {
            key: String,
            value: f64,
            remove: bool,
        }
        Response {
            throttle_time_ms: i32,
            entries: Vec<EntryDataResult>,
        }
        EntryDataResult {
            error_code: ErrorCode,
            error_message: Option<String>,
            entity: Vec<EntityDataResult>,
        }
        EntityDataResult {
            entity_type: String,
            entity_name: Option<String>,
        }
    }
}
