//! Negotiation and login.

apis! {
    api_versions("ApiVersions", key 18, versions 0..=5, flexible 3) {
        Request {
            client_software_name: String [3..],
            client_software_version: String [3..],
            cluster_id: Option<String> [5..],
            node_id: i32 [5..] = -1,
        }
        Response {
            error_code: ErrorCode,
            api_keys: Vec<ApiVersion>,
            throttle_time_ms: i32 [1..],
            supported_features: Vec<SupportedFeatureKey> [3.., tag 0],
            finalized_features_epoch: i64 [3.., tag 1] = -1,
            finalized_features: Vec<FinalizedFeatureKey> [3.., tag 2],
            zk_migration_ready: bool [3.., tag 3],
        }
        ApiVersion {
            api_key: i16,
            min_version: i16,
            max_version: i16,
        }
        SupportedFeatureKey {
            name: String,
            min_version: i16,
            max_version: i16,
        }
        FinalizedFeatureKey {
            name: String,
            max_version_level: i16,
            min_version_level: i16,
        }
    }

    sasl_handshake("SaslHandshake", key 17, versions 0..=1, flexible NEVER) {
        Request {
            mechanism: String,
        }
        Response {
            error_code: ErrorCode,
            mechanisms: Vec<String>,
        }
    }

    sasl_authenticate("SaslAuthenticate", key 36, versions 0..=2, flexible 2) {
        Request {
            auth_bytes: Bytes,
        }
        Response {
            error_code: ErrorCode,
            error_message: Option<String>,
            auth_bytes: Bytes,
            session_lifetime_ms: i64 [1..],
        }
    }
}
