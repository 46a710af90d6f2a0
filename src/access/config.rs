//! Settings of access control.

use std::path::PathBuf;
use std::time::Duration;

use super::issuers::{AskedSafely, IssuerConfig};
use crate::runtime::FILES_INTERVAL;
use crate::settings;
use crate::settings::NotEmpty;

settings! {
    /// Access control: who may connect, and what each role may do (docs/operating/security.md).
    pub struct AccessConfig {
        /// Clients must log in and may only do what their role is permitted to do.
        pub enabled: bool = false,
        /// Allow this node to listen on addresses that other machines can reach although access
        /// control is off.
        pub open: bool = false,
        /// File with the key that tokens are signed with, or a folder with one file for each key. A
        /// secret is stored as it is, a public key in DER or PEM format. A token that names a key
        /// (`kid`) must be signed with the file of that name, without its extension. A file can also
        /// be a key set in JSON format (JWKS), as OpenID Connect providers publish it. Changes are
        /// noticed within 30 seconds.
        pub token_keys: PathBuf = PathBuf::new(),
        /// Claim of a token that contains the role.
        #[allowed(NotEmpty)]
        pub token_role_claim: String = "sub".to_owned(),
        /// Refuse tokens that do not name their key (`kid`). Those made by Pulsar's tools never do.
        pub token_key_id_required: bool = false,
        /// Audience that tokens must be made for. Empty: any.
        pub token_audience: String = String::new(),
        /// OpenID Connect issuers whose tokens are accepted, for example
        /// `[{ url = "https://login.example.com/", audience = "seawall" }]`. `url` must be what their tokens
        /// say in the claim `iss`. Their keys are fetched, so `token_keys` is not needed. Optional:
        /// `role_claim` (default "sub"), and `authorities`, a PEM file with the authorities of the issuer's
        /// certificate (default: those of the operating system).
        #[allowed(AskedSafely)]
        pub issuers: Vec<IssuerConfig> = Vec::new(),
        /// File with names and hashed passwords, as written by `htpasswd`.
        pub password_file: PathBuf = PathBuf::new(),
        /// File with revoked tokens, written by `seawall tokens revoke`. Changes are noticed within 30
        /// seconds.
        pub revoked_tokens: PathBuf = PathBuf::new(),
        /// The interval at which all these files are read again.
        #[internal]
        pub files_interval: Duration = FILES_INTERVAL,
        /// Role of clients that do not log in. Empty: they are refused.
        pub anonymous_role: String = String::new(),
        /// Roles that may do everything.
        pub superusers: Vec<String> = Vec::new(),
    }
}
