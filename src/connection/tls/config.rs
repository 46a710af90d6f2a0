//! Settings of TLS for clients.

use std::path::PathBuf;

use crate::settings;

settings! {
    /// Encrypted ports for clients. They are open if a certificate is set.
    pub struct TlsConfig {
        /// File with the certificate and those that lead to its authority, in PEM format. Changes are
        /// noticed within 30 seconds and concern new connections.
        pub certificate: PathBuf = PathBuf::new(),
        /// File with the private key of the certificate, in PEM format.
        pub key: PathBuf = PathBuf::new(),
        /// Files with certificates for other server names, each in PEM format and with its private key.
        /// Clients that ask for a name that one of them has get that one.
        pub more_certificates: Vec<PathBuf> = Vec::new(),
        /// Refuse clients that ask for a server name which no certificate has. Otherwise that is left to
        /// the clients, most of which do not compare names by default.
        pub refuse_other_names: bool = false,
        /// File with authorities in PEM format. Clients with a certificate of one of them can log in
        /// with it; its common name is their role.
        pub client_authorities: PathBuf = PathBuf::new(),
        /// Refuse clients without such a certificate. Needs `only`.
        pub client_certificate_required: bool = false,
        /// Accept connections without TLS from this machine only. A cluster cannot use it: brokers reach
        /// each other's plain ports.
        pub only: bool = false,
        /// Port for Pulsar clients (pulsar+ssl://); 0: none.
        pub pulsar_port: u16 = 6651,
        /// Port for administration (https://); 0: none.
        pub http_port: u16 = 8443,
        /// Port for gRPC clients; 0: none.
        pub grpc_port: u16 = 9091,
        /// Port for Kafka clients; 0: none.
        pub kafka_port: u16 = 9093,
    }
}

impl TlsConfig {
    pub fn is_enabled(&self) -> bool {
        !self.certificate.as_os_str().is_empty()
    }
}
