//! Fuzz targets: one for each parser that a peer reaches before it has logged in, listed in
//! `docs/internals/verification.md`. Ordinary tests try them briefly, and `.ci/fuzz` for hours, led by coverage.

#[cfg(test)]
mod briefly;
mod calls;
mod codecs;
mod guests;
mod kafka;
mod logins;
mod pipes;
mod place;
mod strangers;

/// Tries one input. Panics if it is served wrongly.
pub type Check = Box<dyn FnMut(&[u8])>;

/// Lists the targets: functions that prepare what the inputs need.
macro_rules! targets {
    ($($module:ident::$name:ident,)*) => {
        #[cfg(not(test))]
        pub const TARGETS: &[(&str, fn() -> Check)] = &[$((stringify!($name), $module::$name),)*];

        #[cfg(test)]
        mod tests {
            $(#[test]
            fn $name() {
                let corpus = include_str!(concat!("corpus/", stringify!($name), ".txt"));
                super::briefly::run(super::$module::$name(), corpus);
            })*
        }
    };
}

targets! {
    codecs::pulsar_frames,
    codecs::pulsar_entries,
    codecs::names,
    codecs::node_messages,
    logins::tokens,
    logins::claims_of_tokens,
    logins::passwords,
    logins::key_files,
    strangers::pulsar_port,
    strangers::http_port,
    strangers::grpc_port,
    strangers::grpc_calls,
    strangers::tls_port,
    strangers::shared_port,
    guests::pulsar_commands,
    guests::grpc_commands,
    guests::http_requests,
    guests::websocket,
    kafka::kafka_batches,
    kafka::kafka_port,
    kafka::kafka_requests,
}
