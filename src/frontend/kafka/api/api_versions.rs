//! ApiVersions: the first request of a connection.

use crate::frontend::kafka::connection::Call;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::api_versions::*;

/// Features with their levels, by which clients choose between versions of a protocol.
const FEATURES: &[(&str, i16)] =
    &[("group.version", 1), ("share.version", 1), ("transaction.version", 2)];
/// Characters of a client's name and version that are kept for statistics.
const SHOWN_MAX: usize = 100;

fn is_well_formed(text: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric();
    text.starts_with(is_plain)
        && text.ends_with(is_plain)
        && text.chars().all(|letter| is_plain(letter) || "-.".contains(letter))
}

pub(super) fn handle(call: &Call, request: &Request, mut api_keys: Vec<ApiVersion>) -> Response {
    if call.version() >= 3 {
        let (name, version) = (&request.client_software_name, &request.client_software_version);
        if !is_well_formed(name) || !is_well_formed(version) {
            return Response { error_code: ErrorCode::INVALID_REQUEST, ..Response::default() };
        }
        call.facts.lock().client_version = format!("{name:.SHOWN_MAX$} {version:.SHOWN_MAX$}");
    }
    api_keys.sort_by_key(|api| api.api_key);
    let mut response = Response { api_keys, finalized_features_epoch: 0, ..Response::default() };
    for &(name, level) in FEATURES {
        response.finalized_features.push(FinalizedFeatureKey {
            name: name.to_owned(),
            min_version_level: level,
            max_version_level: level,
        });
        // Clients before version 4 fail on a lowest level of 0.
        let min_version = i16::from(call.version() < 4);
        let supported =
            SupportedFeatureKey { name: name.to_owned(), min_version, max_version: level };
        response.supported_features.push(supported);
    }
    response
}

pub(super) fn unsupported(own: ApiVersion) -> Response {
    Response {
        error_code: ErrorCode::UNSUPPORTED_VERSION,
        api_keys: vec![own],
        ..Response::default()
    }
}
