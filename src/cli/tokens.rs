//! `seawall tokens`: keys and tokens for clients. Needs no running node.
#![allow(clippy::disallowed_methods, reason = "reads and writes the files that options name")]

use std::fs::{self, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::files::{write, write_private};
use super::output::{print_error, print_line};
use super::{FAILED, GOOD};
use crate::access::{
    SigningKey, TokenClaims, create_key_pair, read_unverified, revoke_role, revoke_token,
};
use crate::runtime::real;

/// Create keys, and the tokens with which clients log in
///
/// Examples:
///   seawall tokens create-key --output main.key
///   seawall tokens create --key main.key --role billing --expires 90d --output billing.token
///   seawall tokens show billing.token
///   seawall tokens revoke --list revoked billing.token
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(super) struct TokensCommand {
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    /// Create a secret, or a private key and its public key
    CreateKey(CreateKey),
    /// Create a token for a role and print it
    Create(Create),
    /// Revoke a token, or all tokens that a role has until now
    ///
    /// Nodes whose setting access.revoked_tokens names the list notice it within 30 seconds, and end the
    /// connections that use these tokens.
    Revoke(Revoke),
    /// Print header and claims of a token, without checking it
    Show {
        /// File with the token; - for standard input
        file: PathBuf,
    },
}

#[derive(Debug, Args)]
struct CreateKey {
    /// File to write the secret or private key to; it must not exist
    #[arg(long)]
    output: PathBuf,
    /// Create a private key instead of a secret, and write its public key, which nodes need, to this
    /// file
    #[arg(long)]
    public: Option<PathBuf>,
}

#[derive(Debug, Args)]
struct Create {
    /// File with the secret or private key
    #[arg(long)]
    key: PathBuf,
    /// Role that the token proves
    #[arg(long)]
    role: String,
    /// Validity, for example 30d; without it, the token never expires
    #[arg(long, value_parser = humantime::parse_duration)]
    expires: Option<Duration>,
    /// Audience that the token is made for
    #[arg(long)]
    audience: Option<String>,
    /// File to write the token to, which only its owner can read; without it, the token is printed
    #[arg(long)]
    output: Option<PathBuf>,
    /// Name of the key, if nodes have several: the name of its file there, without the extension
    #[arg(long)]
    key_id: Option<String>,
}

#[derive(Debug, Args)]
struct Revoke {
    /// File of revoked tokens; it is created if it does not exist
    #[arg(long)]
    list: PathBuf,
    /// File with the token; - for standard input
    #[arg(required_unless_present = "role", conflicts_with = "role")]
    file: Option<PathBuf>,
    /// Revoke all tokens of this role that were created before now
    #[arg(long)]
    role: Option<String>,
}

pub(super) fn tokens(command: &TokensCommand) -> u8 {
    let done = match &command.what {
        What::CreateKey(options) => create_key(options).map(|()| None),
        What::Create(options) => create(options).and_then(|token| match &options.output {
            Some(path) => write_private(path, token.as_bytes()).map(|()| None),
            None => Ok(Some(token)),
        }),
        What::Revoke(options) => revoke(options).map(|()| None),
        What::Show { file } => show(file).map(Some),
    };
    match done {
        Ok(None) => GOOD,
        Ok(Some(text)) => {
            if print_line(&text) {
                GOOD
            } else {
                FAILED
            }
        }
        Err(error) => {
            print_error(&error);
            FAILED
        }
    }
}

/// Returns a new secret.
pub(super) fn new_secret() -> Vec<u8> {
    real::runtime().random.secret().to_vec()
}

fn create_key(options: &CreateKey) -> Result<(), String> {
    let Some(public) = &options.public else {
        return write_private(&options.output, &new_secret());
    };
    let (private_key, public_key) = create_key_pair()?;
    write_private(&options.output, &private_key)?;
    fs::write(public, public_key).map_err(|error| format!("{}: {error}", public.display()))
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    let path = if path == Path::new("-") { Path::new("/dev/stdin") } else { path };
    fs::read(path).map_err(|error| format!("{}: {error}", path.display()))
}

fn create(options: &Create) -> Result<String, String> {
    let key = SigningKey::parse(&read(&options.key)?)?;
    let validity = options.expires;
    sign(&key, options.key_id.as_deref(), &options.role, validity, options.audience.as_deref())
}

/// Returns a token for a role that is valid from now on.
pub(super) fn sign(
    key: &SigningKey,
    key_id: Option<&str>,
    role: &str,
    validity: Option<Duration>,
    audience: Option<&str>,
) -> Result<String, String> {
    let now = real::runtime().clock.wall().0 / 1000;
    let mut claims = TokenClaims::default();
    claims.0.insert("sub".to_owned(), json!(role));
    claims.0.insert("iat".to_owned(), json!(now));
    if let Some(validity) = validity {
        claims.0.insert("exp".to_owned(), json!(now.saturating_add(validity.as_secs())));
    }
    if let Some(audience) = audience {
        claims.0.insert("aud".to_owned(), json!(audience));
    }
    key.sign(key_id, &claims)
}

fn revoke(options: &Revoke) -> Result<(), String> {
    let line = match (&options.role, &options.file) {
        (Some(role), _) => revoke_role(role, real::runtime().clock.wall())?,
        (None, Some(file)) => {
            let token = String::from_utf8(read(file)?).map_err(|error| error.to_string())?;
            let (_, claims) = read_unverified(token.trim())?;
            let role = claims.0.get("sub").and_then(Value::as_str);
            revoke_token(token.trim(), role.unwrap_or_default())
        }
        (None, None) => return Err("neither a token nor a role".to_owned()),
    };
    // One write: nodes never read half a line.
    write(&options.list, OpenOptions::new().append(true).create(true).mode(0o600), line.as_bytes())
}

fn show(file: &Path) -> Result<String, String> {
    let text = String::from_utf8(read(file)?).map_err(|error| error.to_string())?;
    let (header, claims) = read_unverified(text.trim())?;
    let shown = json!({ "header": header, "claims": claims });
    serde_json::to_string_pretty(&shown).map_err(|error| error.to_string())
}
