//! The hosts from which a verifier fetches added repositories, and how it logs in there.
//!
//! Persons can add a repository to the organism, and name its URL. This verifier fetches from that URL only if its own
//! operator has configured a host whose prefix matches.

use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use redlatch_base::file::{self, FileError};
use redlatch_base::setup::SetupFailure;
use redlatch_base::{config, text};
use redlatch_link::fetch_checks::KEEP_SSH_CONNECTION;
use serde::{Deserialize, Deserializer, Serialize};

/// One entry of `[[evaluate.git.hosts]]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct HostConfig {
    /// The beginning of the paths or URLs, up to a `/` or `:`, such as `https://git.example.com/team/`.
    #[serde(deserialize_with = "prefix")]
    pub prefix: String,
    /// File with a token for HTTPS. It is read for each fetch.
    pub token_file: PathBuf,
    /// File with a private key for ssh.
    pub ssh_key: PathBuf,
    /// PEM file with the authority that issued the certificate of an HTTPS host. Empty: the authorities of the system.
    pub authority: PathBuf,
}

/// Reads a prefix. A folder may be given relative to the configuration file. In an absolute path, the `..` parts are
/// resolved, and a final `/` is added.
fn prefix<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text = config::path_or_url(deserializer)?;
    if !text.starts_with('/') {
        return Ok(text);
    }
    let mut folder = PathBuf::new();
    for part in Path::new(&text).components() {
        match part {
            Component::ParentDir => {
                folder.pop();
            }
            part => folder.push(part),
        }
    }
    // Joining an empty part adds the final `/`.
    Ok(folder.join("").display().to_string())
}

impl HostConfig {
    /// Refuses a prefix that other hosts could match, and a secret that cannot be read.
    pub(super) fn check(&self) -> Result<(), SetupFailure> {
        let refuse = |what: String| SetupFailure::setting("evaluate.git.hosts", what);
        let prefix = &self.prefix;
        // The prefix must include the whole host name. A bare scheme, such as `https:`, would match every host.
        let has_host = match prefix.split_once("://") {
            Some((_, rest)) => rest.contains('/'),
            None => !["https:", "http:", "ssh:", "https:/", "http:/", "ssh:/"].contains(&prefix.as_str()),
        };
        // Git would read a leading `-` as an option, and `::` as the end of the name of a remote helper.
        if !has_host || !prefix.ends_with(['/', ':']) || prefix.starts_with('-') || prefix.contains("::") {
            return Err(refuse(format!("{prefix:?} must name a host or folder, and end with /")));
        }
        let read = |path| file::read_private(path).map_err(|error| refuse(error.to_string()));
        self.secrets().try_for_each(|path| read(path).map(drop))
    }

    /// Whether the URL is below the prefix. The rest of the URL must be a plain path, so that it cannot lead out of the
    /// prefix, as `..` would.
    pub(in crate::evaluate) fn allows(&self, url: &str) -> bool {
        let is_plain = |character: char| character.is_ascii_alphanumeric() || "/._-".contains(character);
        let rest = url.strip_prefix(&self.prefix);
        rest.is_some_and(|path| path.chars().all(is_plain) && !path.contains("..") && !path.starts_with(['/', '-']))
    }

    /// The configured files with secrets.
    pub fn secrets(&self) -> impl Iterator<Item = &Path> {
        let files = [&self.token_file, &self.ssh_key].into_iter();
        files.map(PathBuf::as_path).filter(|it| !it.as_os_str().is_empty())
    }

    /// Returns the environment variables with which git logs in. The secrets are not passed as arguments, because other
    /// users of the machine can read a process's arguments.
    ///
    /// Calls with the same `connection` name share one ssh connection, whose control socket is in the clone. The
    /// socket's path is relative, because an absolute path could exceed the length limit for sockets.
    pub(super) fn variables(&self, connection: Option<&str>) -> Result<Vec<(&'static str, OsString)>, FileError> {
        let mut variables = Vec::new();
        if !self.token_file.as_os_str().is_empty() {
            let token = file::read_private(&self.token_file)?;
            let token = text::without_byte_order_mark(&token).trim_ascii();
            let login = BASE64_STANDARD.encode([b"x-access-token:", token].concat());
            variables.extend([
                ("GIT_CONFIG_COUNT", "2".into()),
                ("GIT_CONFIG_KEY_0", "http.extraHeader".into()),
                ("GIT_CONFIG_VALUE_0", format!("Authorization: Basic {login}").into()),
                // A redirect would take the token to another host.
                ("GIT_CONFIG_KEY_1", "http.followRedirects".into()),
                ("GIT_CONFIG_VALUE_1", "false".into()),
            ]);
        }
        if !self.authority.as_os_str().is_empty() {
            variables.push(("GIT_SSL_CAINFO", self.authority.clone().into()));
        }
        if !self.ssh_key.as_os_str().is_empty() {
            let sharing_options =
                connection.map(|name| format!(" {KEEP_SSH_CONNECTION} -o ControlPath={name}-%C")).unwrap_or_default();
            let ssh = format!("ssh -o BatchMode=yes -o IdentitiesOnly=yes -i \"$SSH_KEY\"{sharing_options}");
            variables.extend([("SSH_KEY", self.ssh_key.clone().into()), ("GIT_SSH_COMMAND", ssh.into())]);
        }
        Ok(variables)
    }
}

#[cfg(test)]
mod tests {
    use redlatch_base::file::Access;

    use super::*;

    fn host(prefix: &str) -> HostConfig {
        HostConfig { prefix: prefix.to_owned(), ..HostConfig::default() }
    }

    #[test]
    fn allows_only_plain_paths_below_the_prefix() {
        let team = host("https://git.example/team/");
        assert!(team.check().is_ok() && team.allows("https://git.example/team/web.git"));
        for other in ["../other/web", "%2e%2e/web", "web?x", "/web", "-web"] {
            assert!(!team.allows(&format!("https://git.example/team/{other}")), "{other}");
        }
        assert!(!team.allows("https://git.example/team-b/web"));
        for wide in ["", "https://", "https:", "https://git.example", "https://git.example:", "ext::sh/"] {
            assert!(host(wide).check().is_err(), "{wide}");
        }
    }

    #[test]
    fn sends_a_token_as_editors_save_it() {
        let folder = tempfile::tempdir().unwrap();
        let token_file = folder.path().join("token");
        file::create_file(&token_file, "\u{feff}secret\r\n".as_bytes(), Access::Private).unwrap();
        let variables = HostConfig { token_file, ..host("https://git.example/") }.variables(None).unwrap();
        let header = format!("Authorization: Basic {}", BASE64_STANDARD.encode("x-access-token:secret"));
        assert!(variables.contains(&("GIT_CONFIG_VALUE_0", header.into())));
    }

    #[test]
    fn only_a_named_ssh_connection_is_kept() {
        let host = HostConfig { ssh_key: "key".into(), ..host("git@git.example:") };
        let ssh = |connection| host.variables(connection).unwrap().pop().unwrap().1.into_string().unwrap();
        assert!(ssh(Some("one")).contains("ControlPath=one-%C") && !ssh(None).contains("Control"));
    }

    #[test]
    fn a_folder_counts_from_the_configuration_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("host.toml");
        std::fs::write(&path, "prefix = './v1/../repositories/'").unwrap();
        let host: HostConfig = config::load(&config::Sources::none().file(&path)).unwrap();
        let at = |it| folder.path().join(it).display().to_string();
        assert!(host.check().is_ok() && host.allows(&at("repositories/web.git")));
        assert!(!host.allows(&at("repositories-b/web.git")));
    }
}
