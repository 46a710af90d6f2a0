//! Access control lists and passwords.

apis! {
    describe_acls("DescribeAcls", key 29, versions 1..=3, flexible 2) {
        Request {
            resource_type_filter: i8,
            resource_name_filter: Option<String>,
            pattern_type_filter: i8 = 3,
            principal_filter: Option<String>,
            host_filter: Option<String>,
            operation: i8,
            permission_type: i8,
        }
        Response {
            throttle_time_ms: i32,
            error_code: ErrorCode,
            error_message: Option<String>,
            resources: Vec<DescribeAclsResource>,
        }
        DescribeAclsResource {
            resource_type: i8,
            resource_name: String,
            pattern_type: i8 = 3,
            acls: Vec<AclDescription>,
        }
        AclDescription {
            principal: String,
            host: String,
            operation: i8,
            permission_type: i8,
        }
    }

    create_acls("CreateAcls", key 30, versions 1..=3, flexible 2) {
        Request {
            creations: Vec<AclCreation>,
        }
        AclCreation {
            resource_type: i8,
            resource_name: String,
            resource_pattern_type: i8 = 3,
            principal: String,
            host: String,
            operation: i8,
            permission_type: i8,
        }
        Response {
            throttle_time_ms: i32,
            results: Vec<AclCreationResult>,
        }
        AclCreationResult {
            error_code: ErrorCode,
            error_message: Option<String>,
        }
    }

    delete_acls("DeleteAcls", key 31, versions 1..=3, flexible 2) {
        Request {
            filters: Vec<DeleteAclsFilter>,
        }
        DeleteAclsFilter {
            resource_type_filter: i8,
            resource_name_filter: Option<String>,
            pattern_type_filter: i8 = 3,
            principal_filter: Option<String>,
            host_filter: Option<String>,
            operation: i8,
            permission_type: i8,
        }
        Response {
            throttle_time_ms: i32,
            filter_results: Vec<DeleteAclsFilterResult>,
        }
        DeleteAclsFilterResult {
            error_code: ErrorCode,
            error_message: Option<String>,
            matching_acls: Vec<DeleteAclsMatchingAcl>,
        }
        DeleteAclsMatchingAcl {
            error_code: ErrorCode,
            error_message: Option<String>,
            resource_type: i8,
            resource_name: String,
            pattern_type: i8 = 3,
            principal: String,
            host: String,
            operation: i8,
            permission_type: i8,
        }
    }

    describe_user_scram_credentials("DescribeUserScramCredentials", key 50, versions 0..=0, flexible 0) {
        Request {
            users: Option<Vec<UserName>>,
        }
        UserName {
            name: String,
        }
        Response {
            throttle_time_ms: i32,
            error_code: ErrorCode,
            error_message: Option<String>,
            results: Vec<DescribeUserScramCredentialsResult>,
        }
        DescribeUserScramCredentialsResult {
            user: String,
            error_code: ErrorCode,
            error_message: Option<String>,
            credential_infos: Vec<CredentialInfo>,
        }
        CredentialInfo {
            mechanism: i8,
            iterations: i32,
        }
    }

    alter_user_scram_credentials("AlterUserScramCredentials", key 51, versions 0..=0, flexible 0) {
        Request {
            deletions: Vec<ScramCredentialDeletion>,
            upsertions: Vec<ScramCredentialUpsertion>,
        }
        ScramCredentialDeletion {
            name: String,
            mechanism: i8,
        }
        ScramCredentialUpsertion {
            name: String,
            mechanism: i8,
            iterations: i32,
            salt: Bytes,
            salted_password: Bytes,
        }
        Response {
            throttle_time_ms: i32,
            results: Vec<AlterUserScramCredentialsResult>,
        }
        AlterUserScramCredentialsResult {
            user: String,
            error_code: ErrorCode,
            error_message: Option<String>,
        }
    }
}
