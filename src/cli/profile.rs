//! Named profiles: the addresses of a cluster and the credentials for it.
#![allow(clippy::disallowed_methods, reason = "reads the user's file")]

use std::collections::BTreeMap;
use std::env::var_os;
use std::path::{Path, PathBuf};

use serde::Deserialize;

/// The profile that counts if none is named.
const DEFAULT: &str = "default";

/// A table of the file. Its keys are the names of the options.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Profile {
    pub(super) url: Option<String>,
    pub(super) admin_url: Option<String>,
    pub(super) grpc: Option<String>,
    pub(super) ca: Option<PathBuf>,
    pub(super) token_file: Option<PathBuf>,
    /// A program with its arguments that prints a token, for example of an OpenID Connect provider.
    pub(super) token_command: Option<Vec<String>>,
    pub(super) password_file: Option<PathBuf>,
    pub(super) client_certificate: Option<PathBuf>,
    pub(super) client_key: Option<PathBuf>,
}

impl Profile {
    /// Reads a profile of the user. Without a name, the file and the default profile may be missing.
    pub(super) fn read(name: Option<&str>) -> Result<Self, String> {
        let home = || Some(Path::new(&var_os("HOME")?).join(".config"));
        let base = var_os("XDG_CONFIG_HOME").map(PathBuf::from).or_else(home);
        // A relative path would let the working directory choose a `token_command`.
        let base = base.filter(|base| base.is_absolute()).unwrap_or_else(|| "/etc".into());
        let folder = base.join("seawall");
        let file = folder.join("profiles.toml");
        if name.is_none() && !file.exists() {
            return Ok(Self::default());
        }
        let text = std::fs::read_to_string(&file).map_err(|error| error.to_string());
        let profile = text.and_then(|text| Self::parse(&text, name, &folder));
        profile.map_err(|reason| format!("{}: {reason}", file.display()))
    }

    /// Parses the file. Relative paths begin in its folder.
    fn parse(text: &str, name: Option<&str>, folder: &Path) -> Result<Self, String> {
        let mut all: BTreeMap<String, Self> =
            toml::from_str(text).map_err(|error| error.to_string())?;
        let mut profile = match name {
            None => all.remove(DEFAULT).unwrap_or_default(),
            Some(name) => all
                .remove(name)
                .ok_or_else(|| format!("there is no profile {name:?}, only {:?}", all.keys()))?,
        };
        let Self { ca, token_file, password_file, client_certificate, client_key, .. } =
            &mut profile;
        for path in
            [ca, token_file, password_file, client_certificate, client_key].into_iter().flatten()
        {
            *path = folder.join(&*path);
        }
        Ok(profile)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_is_chosen_by_name_and_mistakes_are_named() {
        let parse = |text, name| Profile::parse(text, name, Path::new("/home"));
        let text = "default.ca = '/a.pem'\nlive.ca = 'b.pem'";
        assert_eq!(parse(text, None).unwrap().ca, Some("/a.pem".into()));
        assert_eq!(parse(text, Some("live")).unwrap().ca, Some("/home/b.pem".into()));
        assert!(parse(text, Some("life")).unwrap_err().contains(r#"["default", "live"]"#));
        assert!(parse("live.token = 'x'", None).unwrap_err().contains("token_file"));
    }
}
