//! Connects git to remote repositories, with the caller's credentials, certificate authorities, proxies and ssh
//! command.
//!
//! The caller cannot change the rules about objects (replace refs, hooks, other object folders). [`super::Git`] sets
//! them for every call.
//!
//! If a connection fails, this module also finds the cause, such as missing credentials, in git's messages.

use std::ffi::OsString;
use std::fmt;

use redlatch_base::exit::ExitCode;

use super::open_calls::as_caller;
use super::reason::{NO_REMOTE_ANSWER, lines};
use crate::environment;

/// The `GIT_` variables that are passed on because they say how to connect, listed without that prefix. Git's other
/// variables are removed, because they select repositories and objects, or change how git uses them.
const PASSED_VARIABLES: [&str; 12] = [
    "ALLOW_PROTOCOL",
    "ASKPASS",
    "CONFIG_COUNT",
    "CONFIG_GLOBAL",
    "CONFIG_NOSYSTEM",
    "CONFIG_PARAMETERS",
    "CONFIG_SYSTEM",
    "EXEC_PATH",
    "PROXY_COMMAND",
    "SSH",
    "SSH_COMMAND",
    "SSH_VARIANT",
];
/// Prefixes of more such variables.
const PASSED_PREFIXES: [&str; 5] = ["CONFIG_KEY_", "CONFIG_VALUE_", "HTTP_", "PROXY_SSL_", "SSL_"];

/// Protocols that are never used. `http` and `git` do not protect the data against tampering, and `ext` runs a command.
const UNSAFE_PROTOCOLS: [&str; 3] = ["http", "git", "ext"];

/// Settings that override the caller's configuration.
pub(super) const SETTINGS: [&str; 8] = [
    "protocol.http.allow=never",
    "protocol.git.allow=never",
    "protocol.ext.allow=never",
    // The gate's answer is parsed from git's output, which must not contain colour codes.
    "color.ui=false",
    "color.advice=false",
    "color.push=false",
    "color.remote=false",
    "color.transport=false",
];

/// Selects the variables of the caller that a remote call gets.
pub(super) fn variables(all: impl Iterator<Item = (OsString, OsString)>) -> impl Iterator<Item = (OsString, OsString)> {
    all.filter(|(name, _)| is_passed_on(&name.to_string_lossy())).map(|(name, value)| {
        if name == "GIT_ALLOW_PROTOCOL" {
            (name, safe_protocols(&value.to_string_lossy()).into())
        } else {
            (name, value)
        }
    })
}

/// Whether a variable is passed on. Credential helpers and ssh commands may need any variable that is not git's own.
fn is_passed_on(name: &str) -> bool {
    match name.strip_prefix("GIT_") {
        Some(rest) => PASSED_VARIABLES.contains(&rest) || PASSED_PREFIXES.iter().any(|it| rest.starts_with(it)),
        // Remove redlatch's variables. A push to a local repository starts its git gate, which has its own
        // configuration.
        None => !name.starts_with("REDLATCH_"),
    }
}

/// Removes the unsafe protocols from the value of `GIT_ALLOW_PROTOCOL`. That variable would otherwise override
/// [`SETTINGS`].
fn safe_protocols(listed: &str) -> String {
    let safe = listed.split(':').filter(|it| !UNSAFE_PROTOCOLS.contains(it));
    safe.collect::<Vec<_>>().join(":")
}

/// Prefixes of git settings that say how to connect.
const CONNECTION_KEYS: [&str; 7] =
    ["core.askpass", "core.gitproxy", "core.sshcommand", "credential.", "http.", "ssh.variant", "url."];

/// The connection settings of the repository in the current folder, as variables for another git call.
///
/// A call in another repository needs the variables, because git would not read these settings there. This function
/// runs git with the caller's unchanged environment, so that git's check of the repository's owner applies.
pub fn settings_around_caller() -> Vec<(String, String)> {
    let listed = as_caller(&["config", "--list", "-z", "--show-scope"]);
    let listed = listed.map_or(Vec::new(), |output| output.stdout);
    let caller_count = environment::text("GIT_CONFIG_COUNT").and_then(|count| count.parse().ok());
    as_variables(&String::from_utf8_lossy(&listed), caller_count.unwrap_or(0))
}

/// Converts the repository's connection settings in the output of `git config --list -z --show-scope` to numbered
/// `GIT_CONFIG_` variables. The numbers start at `caller_count`, after the variables that the caller has set.
fn as_variables(listed: &str, caller_count: usize) -> Vec<(String, String)> {
    let mut words = listed.split('\0');
    let entries = std::iter::from_fn(|| Some((words.next()?, words.next()?)));
    let settings = entries
        .filter(|(scope, _)| ["local", "worktree"].contains(scope))
        // A key without a value means true.
        .map(|(_, setting)| setting.split_once('\n').unwrap_or((setting, "true")))
        .filter(|(key, _)| CONNECTION_KEYS.iter().any(|it| key.starts_with(it)));
    let mut variables = Vec::new();
    let mut count = caller_count;
    for (key, value) in settings {
        variables.push((format!("GIT_CONFIG_KEY_{count}"), key.to_owned()));
        variables.push((format!("GIT_CONFIG_VALUE_{count}"), value.to_owned()));
        count += 1;
    }
    variables.push(("GIT_CONFIG_COUNT".to_owned(), count.to_string()));
    variables
}

/// What prevents git from reaching a remote repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionObstacle {
    /// A setting or a program on this machine.
    Settings,
    /// The remote host does not accept the caller.
    Credentials,
    /// One side does not accept the certificate or key of the other.
    Certificate,
    /// The host answers, but has no repository at this path.
    NoRepository,
    /// The repository does not answer.
    Silence,
}

/// Parts of git's messages, and what they mean. The first part that matches decides. The messages are compared after
/// `without_address` has removed the text in quotes.
const OBSTACLE_SIGNS: [(&str, ConnectionObstacle); 26] = [
    // A configuration file that cannot be read.
    ("unable to access '/'", ConnectionObstacle::Settings),
    ("cannot exec ", ConnectionObstacle::Settings),
    ("cannot run ", ConnectionObstacle::Settings),
    ("unable to fork", ConnectionObstacle::Settings),
    (": not found", ConnectionObstacle::Settings),
    ("command not found", ConnectionObstacle::Settings),
    ("transport '' not allowed", ConnectionObstacle::Settings),
    ("nable to find remote helper", ConnectionObstacle::Settings),
    ("dubious ownership", ConnectionObstacle::Settings),
    ("bad config ", ConnectionObstacle::Settings),
    ("Authentication failed", ConnectionObstacle::Credentials),
    ("authentication failures", ConnectionObstacle::Credentials),
    ("could not read Username", ConnectionObstacle::Credentials),
    ("could not read Password", ConnectionObstacle::Credentials),
    ("Permission denied", ConnectionObstacle::Credentials),
    ("returned error: 401", ConnectionObstacle::Credentials),
    ("returned error: 403", ConnectionObstacle::Credentials),
    // Hosts also answer this to users who may not see the repository.
    ("' not found", ConnectionObstacle::Credentials),
    ("Repository not found", ConnectionObstacle::Credentials),
    ("have permission to", ConnectionObstacle::Credentials),
    ("Host key verification failed", ConnectionObstacle::Certificate),
    ("certificate", ConnectionObstacle::Certificate),
    ("SSL CA cert", ConnectionObstacle::Certificate),
    ("does not appear to be a git repository", ConnectionObstacle::NoRepository),
    (NO_REMOTE_ANSWER, ConnectionObstacle::Silence),
    ("unable to access '", ConnectionObstacle::Silence),
];

/// What prevented the connection, or `None` if the failure has another cause.
pub fn obstacle(messages: &str) -> Option<ConnectionObstacle> {
    let has_sign = |sign: &str| lines(messages).any(|line| without_address(line).contains(sign));
    let found = OBSTACLE_SIGNS.iter().find(|(sign, _)| has_sign(sign));
    found.map(|(_, obstacle)| *obstacle)
}

/// Removes the quoted address from a line, because an address could contain any word and so match a sign. Of an
/// absolute path, the leading `/` stays.
fn without_address(line: &str) -> String {
    let mut parts = line.splitn(3, '\'');
    match (parts.next(), parts.next(), parts.next()) {
        (Some(before), Some(address), Some(after)) => {
            let rest = if address.starts_with('/') { "/" } else { "" };
            format!("{before}'{rest}'{after}")
        }
        _ => line.to_owned(),
    }
}

impl ConnectionObstacle {
    /// The exit code. Missing rights count as a refusal, because nothing has happened.
    pub(super) fn code(self) -> ExitCode {
        match self {
            ConnectionObstacle::Settings => ExitCode::Error,
            ConnectionObstacle::Credentials | ConnectionObstacle::Certificate => ExitCode::Refused,
            ConnectionObstacle::NoRepository => ExitCode::Usage,
            ConnectionObstacle::Silence => ExitCode::Unavailable,
        }
    }

    /// What the caller can do.
    pub(super) fn hint(self) -> &'static str {
        match self {
            ConnectionObstacle::Settings => {
                "check the URL (http:, git: and ext: are not allowed) and the programs in your git configuration"
            }
            ConnectionObstacle::Credentials => {
                "set up git's login as for git push: an ssh key, a credential helper or GIT_ASKPASS (there is no \
                     prompt in the terminal); then check --repo"
            }
            ConnectionObstacle::Certificate => {
                "set the certificate authority in http.sslCAInfo or GIT_SSL_CAINFO; for ssh, add the host's key to \
                     known_hosts"
            }
            ConnectionObstacle::NoRepository => "check --repo, and that this user may access the repository",
            ConnectionObstacle::Silence => "check --repo and that its host runs, then try again",
        }
    }
}

impl fmt::Display for ConnectionObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ConnectionObstacle::Settings => "git on this machine cannot connect to the repository",
            ConnectionObstacle::Credentials => "the repository's host does not accept this user",
            ConnectionObstacle::Certificate => {
                "git and the repository's host do not accept each other's certificate or key"
            }
            ConnectionObstacle::NoRepository => "there is no repository at this address",
            ConnectionObstacle::Silence => "unavailable: the repository does not answer",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passes_connection_variables_but_none_that_select_objects() {
        let passed = [
            "PATH",
            "HOME",
            "XDG_CONFIG_HOME",
            "SSH_AUTH_SOCK",
            "SSH_ASKPASS",
            "https_proxy",
            "CI_TOKEN",
            "GIT_SSH_COMMAND",
            "GIT_SSL_CAINFO",
            "GIT_SSL_NO_VERIFY",
            "GIT_ASKPASS",
            "GIT_CONFIG_KEY_0",
        ];
        let kept_back = [
            "GIT_DIR",
            "GIT_WORK_TREE",
            "GIT_INDEX_FILE",
            "GIT_OBJECT_DIRECTORY",
            "GIT_ALTERNATE_OBJECT_DIRECTORIES",
            "GIT_GRAFT_FILE",
            "GIT_SHALLOW_FILE",
            "GIT_REPLACE_REF_BASE",
            "GIT_NAMESPACE",
            "GIT_CONFIG",
            "REDLATCH_CONFIG",
        ];
        assert_eq!(passed.iter().find(|it| !is_passed_on(it)), None);
        assert_eq!(kept_back.iter().find(|it| is_passed_on(it)), None);
        let variable = [("GIT_ALLOW_PROTOCOL".into(), "ext:ssh:http:https".into())];
        let allowed: Vec<_> = variables(variable.into_iter()).collect();
        assert_eq!(allowed, [("GIT_ALLOW_PROTOCOL".into(), "ssh:https".into())]);
    }

    #[test]
    fn passes_on_only_connection_settings_of_the_repository() {
        let listed = "global\0http.proxy\nglobal is read anyway\0local\0core.hookspath\n/evil\0\
            local\0http.https://host/.extraheader\nAUTHORIZATION: basic x\0local\0http.sslverify\0";
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        assert_eq!(
            as_variables(listed, 1),
            [
                pair("GIT_CONFIG_KEY_1", "http.https://host/.extraheader"),
                pair("GIT_CONFIG_VALUE_1", "AUTHORIZATION: basic x"),
                pair("GIT_CONFIG_KEY_2", "http.sslverify"),
                pair("GIT_CONFIG_VALUE_2", "true"),
                pair("GIT_CONFIG_COUNT", "3"),
            ]
        );
    }

    /// As printed by git 2.47 and OpenSSH.
    #[test]
    fn only_a_missing_answer_counts_as_temporary() {
        let cases = [
            (
                "git@host: Permission denied (publickey).\r\n\
                 fatal: Could not read from remote repository.\n",
                Some(ConnectionObstacle::Credentials),
            ),
            (
                "fatal: could not read Username for 'https://host': terminal prompts disabled\n",
                Some(ConnectionObstacle::Credentials),
            ),
            ("fatal: Authentication failed for 'https://host/certificate/'\n", Some(ConnectionObstacle::Credentials)),
            (
                "fatal: unable to access 'https://host/x/': The requested URL returned error: 403\n",
                Some(ConnectionObstacle::Credentials),
            ),
            ("fatal: repository 'https://host/x/' not found\n", Some(ConnectionObstacle::Credentials)),
            (
                "fatal: unable to access 'https://host/x/': server certificate verification failed. \
                 CAfile: none CRLfile: none\n",
                Some(ConnectionObstacle::Certificate),
            ),
            (
                "fatal: unable to access 'https://host/x/': SSL: certificate subject name (a) does not \
                 match target host name 'host'\n",
                Some(ConnectionObstacle::Certificate),
            ),
            (
                "Host key verification failed.\r\nfatal: Could not read from remote repository.\n",
                Some(ConnectionObstacle::Certificate),
            ),
            (
                "fatal: cannot exec '/opt/ssh': Permission denied\nfatal: unable to fork\n",
                Some(ConnectionObstacle::Settings),
            ),
            (
                "fatal: unable to access '/srv/agent/.gitconfig': Permission denied\n",
                Some(ConnectionObstacle::Settings),
            ),
            ("fatal: transport 'http' not allowed\n", Some(ConnectionObstacle::Settings)),
            (
                "fatal: unable to access 'https://certificate.example/': Couldn't connect to server\n",
                Some(ConnectionObstacle::Silence),
            ),
            (
                "fatal: unable to access 'https://host/x/': The requested URL returned error: 503\n",
                Some(ConnectionObstacle::Silence),
            ),
            (
                "fatal: '/srv/certificate' does not appear to be a git repository\n\
                 fatal: Could not read from remote repository.\n",
                Some(ConnectionObstacle::NoRepository),
            ),
            ("fatal: bad tree object 1\n", None),
        ];
        for (messages, expected) in cases {
            assert_eq!(obstacle(messages), expected, "{messages}");
        }
    }
}
