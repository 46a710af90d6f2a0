//! Topics and their configuration.

apis! {
    create_topics("CreateTopics", key 19, versions 2..=7, flexible 5) {
        Request {
            topics: Vec<CreatableTopic>,
            timeout_ms: i32 = 60000,
            validate_only: bool,
        }
        CreatableTopic {
            name: String,
            num_partitions: i32,
            replication_factor: i16,
            assignments: Vec<CreatableReplicaAssignment>,
            configs: Vec<CreatableTopicConfig>,
        }
        CreatableReplicaAssignment {
            partition_index: i32,
            broker_ids: Vec<i32>,
        }
        CreatableTopicConfig {
            name: String,
            value: Option<String>,
        }
        Response {
            throttle_time_ms: i32,
            topics: Vec<CreatableTopicResult>,
        }
        CreatableTopicResult {
            name: String,
            topic_id: Uuid [7..],
            error_code: ErrorCode,
            error_message: Option<String>,
            topic_config_error_code: ErrorCode [5.., tag 0],
            num_partitions: i32 [5..] = -1,
            replication_factor: i16 [5..] = -1,
            configs: Option<Vec<CreatableTopicConfigs>> [5..],
        }
        CreatableTopicConfigs {
            name: String,
            value: Option<String>,
            read_only: bool,
            config_source: i8 = -1,
            is_sensitive: bool,
        }
    }

    delete_topics("DeleteTopics", key 20, versions 1..=6, flexible 4) {
        Request {
            topics: Vec<DeleteTopicState> [6..],
            topic_names: Vec<String> [1..=5],
            timeout_ms: i32,
        }
        DeleteTopicState {
            name: Option<String>,
            topic_id: Uuid,
        }
        Response {
            throttle_time_ms: i32,
            responses: Vec<DeletableTopicResult>,
        }
        DeletableTopicResult {
            name: Option<String> = Some(String::new()),
            topic_id: Uuid [6..],
            error_code: ErrorCode,
            error_message: Option<String> [5..],
        }
    }

    create_partitions("CreatePartitions", key 37, versions 0..=3, flexible 2) {
        Request {
            topics: Vec<CreatePartitionsTopic>,
            timeout_ms: i32,
            validate_only: bool,
        }
        CreatePartitionsTopic {
            name: String,
            count: i32,
            assignments: Option<Vec<CreatePartitionsAssignment>>,
        }
        CreatePartitionsAssignment {
            broker_ids: Vec<i32>,
        }
        Response {
            throttle_time_ms: i32,
            results: Vec<CreatePartitionsTopicResult>,
        }
        CreatePartitionsTopicResult {
            name: String,
            error_code: ErrorCode,
            error_message: Option<String>,
        }
    }

    describe_configs("DescribeConfigs", key 32, versions 1..=4, flexible 4) {
        Request {
            resources: Vec<DescribeConfigsResource>,
            include_synonyms: bool,
            include_documentation: bool [3..],
        }
        DescribeConfigsResource {
            resource_type: i8,
            resource_name: String,
            configuration_keys: Option<Vec<String>>,
        }
        Response {
            throttle_time_ms: i32,
            results: Vec<DescribeConfigsResult>,
        }
        DescribeConfigsResult {
            error_code: ErrorCode,
            error_message: Option<String>,
            resource_type: i8,
            resource_name: String,
            configs: Vec<DescribeConfigsResourceResult>,
        }
        DescribeConfigsResourceResult {
            name: String,
            value: Option<String>,
            read_only: bool,
            config_source: i8 = -1,
            is_sensitive: bool,
            synonyms: Vec<DescribeConfigsSynonym>,
            config_type: i8 [3..],
            documentation: Option<String> [3..],
        }
        DescribeConfigsSynonym {
            name: String,
            value: Option<String>,
            source: i8,
        }
    }

    alter_configs("AlterConfigs", key 33, versions 0..=2, flexible 2) {
        Request {
            resources: Vec<AlterConfigsResource>,
            validate_only: bool,
        }
        AlterConfigsResource {
            resource_type: i8,
            resource_name: String,
            configs: Vec<AlterableConfig>,
        }
        AlterableConfig {
            name: String,
            value: Option<String>,
        }
        Response {
            throttle_time_ms: i32,
            responses: Vec<AlterConfigsResourceResponse>,
        }
        AlterConfigsResourceResponse {
            error_code: ErrorCode,
            error_message: Option<String>,
            resource_type: i8,
            resource_name: String,
        }
    }

    incremental_alter_configs("IncrementalAlterConfigs", key 44, versions 0..=1, flexible 1) {
        Request {
            resources: Vec<AlterConfigsResource>,
            validate_only: bool,
        }
        AlterConfigsResource {
            resource_type: i8,
            resource_name: String,
            configs: Vec<AlterableConfig>,
        }
        AlterableConfig {
            name: String,
            config_operation: i8,
            value: Option<String>,
        }
        Response {
            throttle_time_ms: i32,
            responses: Vec<AlterConfigsResourceResponse>,
        }
        AlterConfigsResourceResponse {
            error_code: ErrorCode,
            error_message: Option<String>,
            resource_type: i8,
            resource_name: String,
        }
    }
}
