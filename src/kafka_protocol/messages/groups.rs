//! Membership in groups.

apis! {
    join_group("JoinGroup", key 11, versions 0..=9, flexible 6) {
        Request {
            group_id: String,
            session_timeout_ms: i32,
            rebalance_timeout_ms: i32 [1..] = -1,
            member_id: String,
            group_instance_id: Option<String> [5..],
            protocol_type: String,
            protocols: Vec<JoinGroupRequestProtocol>,
            reason: Option<String> [8..],
        }
        JoinGroupRequestProtocol {
            name: String,
            metadata: Bytes,
        }
        Response {
            throttle_time_ms: i32 [2..],
            error_code: ErrorCode,
            generation_id: i32 = -1,
            protocol_type: Option<String> [7..],
            protocol_name: Option<String> = Some(String::new()),
            leader: String,
            skip_assignment: bool [9..],
            member_id: String,
            members: Vec<JoinGroupResponseMember>,
        }
        JoinGroupResponseMember {
            member_id: String,
            group_instance_id: Option<String> [5..],
            metadata: Bytes,
        }
    }

    sync_group("SyncGroup", key 14, versions 0..=5, flexible 4) {
        Request {
            group_id: String,
            generation_id: i32,
            member_id: String,
            group_instance_id: Option<String> [3..],
            protocol_type: Option<String> [5..],
            protocol_name: Option<String> [5..],
            assignments: Vec<SyncGroupRequestAssignment>,
        }
        SyncGroupRequestAssignment {
            member_id: String,
            assignment: Bytes,
        }
        Response {
            throttle_time_ms: i32 [1..],
            error_code: ErrorCode,
            protocol_type: Option<String> [5..],
            protocol_name: Option<String> [5..],
            assignment: Bytes,
        }
    }

    heartbeat("Heartbeat", key 12, versions 0..=4, flexible 4) {
        Request {
            group_id: String,
            generation_id: i32,
            member_id: String,
            group_instance_id: Option<String> [3..],
        }
        Response {
            throttle_time_ms: i32 [1..],
            error_code: ErrorCode,
        }
    }

    leave_group("LeaveGroup", key 13, versions 0..=5, flexible 4) {
        Request {
            group_id: String,
            member_id: String [0..=2],
            members: Vec<MemberIdentity> [3..],
        }
        MemberIdentity {
            member_id: String,
            group_instance_id: Option<String>,
            reason: Option<String> [5..],
        }
        Response {
            throttle_time_ms: i32 [1..],
            error_code: ErrorCode,
            members: Vec<MemberResponse> [3..],
        }
        MemberResponse {
            member_id: String,
            group_instance_id: Option<String>,
            error_code: ErrorCode,
        }
    }

    describe_groups("DescribeGroups", key 15, versions 0..=6, flexible 5) {
        Request {
            groups: Vec<String>,
            include_authorized_operations: bool [3..],
        }
        Response {
            throttle_time_ms: i32 [1..],
            groups: Vec<DescribedGroup>,
        }
        DescribedGroup {
            error_code: ErrorCode,
            error_message: Option<String> [6..],
            group_id: String,
            group_state: String,
            protocol_type: String,
            protocol_data: String,
            members: Vec<DescribedGroupMember>,
            authorized_operations: i32 [3..] = i32::MIN,
        }
        DescribedGroupMember {
            member_id: String,
            group_instance_id: Option<String> [4..],
            client_id: String,
            client_host: String,
            member_metadata: Bytes,
            member_assignment: Bytes,
        }
    }

    list_groups("ListGroups", key 16, versions 0..=5, flexible 3) {
        Request {
            states_filter: Vec<String> [4..],
            types_filter: Vec<String> [5..],
        }
        Response {
            throttle_time_ms: i32 [1..],
            error_code: ErrorCode,
            groups: Vec<ListedGroup>,
        }
        ListedGroup {
            group_id: String,
            protocol_type: String,
            group_state: String [4..],
            group_type: String [5..],
        }
    }

    delete_groups("DeleteGroups", key 42, versions 0..=3, flexible 2) {
        Request {
            groups_names: Vec<String>,
        }
        Response {
            throttle_time_ms: i32,
            results: Vec<DeletableGroupResult>,
        }
        DeletableGroupResult {
            group_id: String,
            error_code: ErrorCode,
            error_message: Option<String> [3..],
        }
    }

    consumer_group_heartbeat("ConsumerGroupHeartbeat", key 68, versions 0..=1, flexible 0) {
        Request {
            group_id: String,
            member_id: String,
            member_epoch: i32,
            instance_id: Option<String>,
            rack_id: Option<String>,
            rebalance_timeout_ms: i32 = -1,
            subscribed_topic_names: Option<Vec<String>>,
            subscribed_topic_regex: Option<String> [1..],
            server_assignor: Option<String>,
            topic_partitions: Option<Vec<TopicPartitions>>,
        }
        TopicPartitions {
            topic_id: Uuid,
            partitions: Vec<i32>,
        }
        Response {
            throttle_time_ms: i32,
            error_code: ErrorCode,
            error_message: Option<String>,
            member_id: Option<String>,
            member_epoch: i32,
            heartbeat_interval_ms: i32,
            assignment: Option<Assignment>,
        }
        Assignment {
            topic_partitions: Vec<TopicPartitionsResult>,
        }
        TopicPartitionsResult {
            topic_id: Uuid,
            partitions: Vec<i32>,
        }
    }

    consumer_group_describe("ConsumerGroupDescribe", key 69, versions 0..=1, flexible 0) {
        Request {
            group_ids: Vec<String>,
            include_authorized_operations: bool,
        }
        Response {
            throttle_time_ms: i32,
            groups: Vec<DescribedGroup>,
        }
        DescribedGroup {
            error_code: ErrorCode,
            error_message: Option<String>,
            group_id: String,
            group_state: String,
            group_epoch: i32,
            assignment_epoch: i32,
            assignor_name: String,
            members: Vec<Member>,
            authorized_operations: i32 = i32::MIN,
        }
        Member {
            member_id: String,
            instance_id: Option<String>,
            rack_id: Option<String>,
            member_epoch: i32,
            client_id: String,
            client_host: String,
            subscribed_topic_names: Vec<String>,
            subscribed_topic_regex: Option<String>,
            assignment: Assignment,
            target_assignment: Assignment,
            member_type: i8 [1..] = -1,
        }
        Assignment {
            topic_partitions: Vec<TopicPartitions>,
        }
        TopicPartitions {
            topic_id: Uuid,
            topic_name: String,
            partitions: Vec<i32>,
        }
    }
}
