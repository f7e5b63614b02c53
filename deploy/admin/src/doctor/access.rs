//! Probes the rights of a service's Unix account, for `redlatch doctor`. The account must be able to read a gate's
//! files, and to fetch from the service's repositories. A runner or a gate must also be able to push.
//!
//! The probe's push deletes a ref that does not exist, so no ref moves. A dry run would not be enough, because Gitea
//! checks the right to write only when a push arrives.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

use futures::future::join_all;
use redlatch_client::answer::{DoctorFinding, Severity};
use redlatch_client::client::random;
use redlatch_client::git;
use redlatch_gate::GateRefusal;
use serde_json::Value;

use super::account::{self, LOCAL_TIMEOUT, ProbeAccount};
use super::configuration::Configuration;
use crate::services::{EFFECTOR_FILE, FORGE_FILE, stdout_of};

/// Timeout for the fetch and the push of one repository.
const GIT_TIMEOUT: Duration = Duration::from_secs(30);
/// The exit code of `access.sh` if only the push has failed.
const PUSH_FAILED: i32 = 3;

/// A shell script that prints what the account cannot do. Its first argument is a folder that must be writable, and the
/// other arguments are files that must be readable.
const PROBE_FILES: &str = r#"
folder=$1; while [ ! -e "$folder" ]; do folder=$(dirname "$folder"); done
[ -w "$folder" ] || echo "write to $1"
shift; for file; do [ -r "$file" ] || echo "read $file"; done
"#;

/// A repository, as one service reaches it.
struct ProbedRemote {
    name: String,
    url: String,
    /// The section of the configuration that has the login. `Null` if git finds the login in the account's home folder.
    login: Value,
}

/// Runs all probes of one configuration, and returns a finding for each probe that fails or cannot run.
pub(super) async fn troubles(configuration: &Configuration, account: &ProbeAccount) -> Vec<DoctorFinding> {
    let has_hosts = !configuration.content["evaluate"]["git"]["hosts"][0].is_null();
    // Only the journal has the URLs of the repositories that persons have added after the founding.
    let uses_added = has_hosts || matches!(configuration.kind.file, "runner.toml" | "brain.toml");
    let added = if uses_added { configuration.added_repositories().await } else { Some(BTreeMap::new()) };
    let unlisted = added.is_none().then(|| DoctorFinding {
        severity: Severity::Unknown,
        place: configuration.kind.file.to_owned(),
        what: "could not try the added repositories, because no node has listed them".to_owned(),
        next: "repeat this command when the journal has begun and the nodes answer".to_owned(),
    });
    let remotes = remotes(configuration, added.unwrap_or_default());
    let probes = join_all(remotes.iter().map(|remote| probe_remote(configuration, account, remote)));
    let (files_result, remote_results) = futures::join!(probe_gate_files(configuration, account), probes);
    let trouble = |severity, what, next: &str| DoctorFinding {
        severity,
        place: configuration.kind.file.to_owned(),
        what: without_logins(&format!("{} {what}", account.shown())),
        next: next.to_owned(),
    };
    // For each probe, in the order of the results: what it has tried, and the advice if it fails.
    let files = ("its files", "give these files and their folders to the account with chown");
    let next =
        "correct the URL, or give the account a login with this right: `redlatch install --help` has the options";
    let targets = [files].into_iter().chain(remotes.iter().map(|it| (it.url.as_str(), next)));
    let results = [files_result].into_iter().chain(remote_results).zip(targets);
    let judged = results.filter_map(|(result, (target, next))| match result {
        Ok(None) => None,
        Ok(Some(failed)) => Some(trouble(Severity::Broken, format!("cannot {failed}"), next)),
        Err(error) => {
            let what = format!("could not try {target}: {error}");
            Some(trouble(Severity::Unknown, what, "check this host and its network, then repeat this command"))
        }
    });
    judged.chain(unlisted).collect()
}

/// Describes what the account cannot do with the files of a gate. `None` if nothing is denied, or if the probe does not
/// apply. It applies only to a gate with its own account, because `config check` does this for the other services.
async fn probe_gate_files(configuration: &Configuration, account: &ProbeAccount) -> io::Result<Option<String>> {
    let (ProbeAccount::Service(_), None, Some(state)) =
        (account, configuration.kind.service, configuration.file("state"))
    else {
        return Ok(None);
    };
    let tls = &configuration.tls;
    let mut files =
        [&configuration.path, &tls.certificate, &tls.key, &tls.authority, &tls.roster].map(PathBuf::clone).to_vec();
    files.extend(["genesis", "policy", "signing_key"].iter().filter_map(|it| configuration.file(it)));
    files.extend([FORGE_FILE, EFFECTOR_FILE].map(|name| configuration.path.with_file_name(name)));
    let effector = configuration.sibling(EFFECTOR_FILE);
    for folder in ["actions", "credentials"].iter().filter_map(|key| configuration.path_in(&effector[*key])) {
        files.extend(fs::read_dir(&folder).into_iter().flatten().flatten().map(|it| it.path()));
        files.push(folder);
    }
    let mut command = account.command("sh", &[]);
    command.args(["-c", PROBE_FILES, "sh"]).arg(state).args(files.iter().filter(|it| it.exists()));
    let denied = stdout_of(&account::run(&mut command, LOCAL_TIMEOUT).await?)?;
    Ok((!denied.is_empty()).then(|| Vec::from_iter(denied.lines()).join(", or ")))
}

/// The repositories that the service uses. A configured address replaces the one in the journal.
fn remotes(configuration: &Configuration, mut added: BTreeMap<String, String>) -> Vec<ProbedRemote> {
    let content = &configuration.content;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let table = |value: &Value| value.as_object().cloned().unwrap_or_default().into_iter();
    let git = &content["evaluate"]["git"];
    let host_of = |url: &str| {
        let mut hosts = git["hosts"].as_array().into_iter().flatten();
        hosts.find(|host| is_below(url, &configuration.address_in(&host["prefix"]))).cloned()
    };
    // `urls` begins with the added repositories that the service can use. `configured` lists those in its own file.
    let (mut urls, configured): (BTreeMap<String, String>, Vec<(String, Value)>) = match configuration.kind.file {
        // A gate has at most one remote: the repository on its forge.
        "gate.toml" => {
            let login = configuration.sibling(FORGE_FILE);
            let remote = ProbedRemote { name: text(&content["repository"]), url: text(&login["url"]), login };
            return Vec::from_iter((!remote.url.is_empty()).then_some(remote));
        }
        "verifier.toml" => {
            added.retain(|_, url| host_of(url).is_some());
            let more =
                table(&content["evaluate"]["repositories"]).map(|(name, section)| (name, section["source"].clone()));
            (added, [(text(&git["repository"]), git["source"].clone())].into_iter().chain(more).collect())
        }
        "runner.toml" | "brain.toml" => (added, table(&content["repositories"]).collect()),
        _ => return Vec::new(),
    };
    let configured = configured.into_iter().map(|(name, source)| (name, configuration.address_in(&source)));
    urls.extend(configured.filter(|(_, url)| !url.is_empty()));
    urls.into_iter().map(|(name, url)| ProbedRemote { name, login: host_of(&url).unwrap_or_default(), url }).collect()
}

/// Whether `url` gets the login that is configured for `prefix`. The verifier applies the same rule. The prefix must
/// end with a separator, so that it cannot match the beginning of another host's name.
fn is_below(url: &str, prefix: &str) -> bool {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "/._-".contains(character);
    let rest = url.strip_prefix(prefix).filter(|_| prefix.ends_with(['/', ':']) && !prefix.ends_with("//"));
    rest.is_some_and(|rest| rest.chars().all(is_plain) && !rest.contains("..") && !rest.starts_with(['/', '-']))
}

/// Fetches from a repository as the account, and for a runner or gate also pushes. Describes the step that has failed,
/// or returns `None` if all steps work.
async fn probe_remote(
    configuration: &Configuration,
    account: &ProbeAccount,
    remote: &ProbedRemote,
) -> io::Result<Option<String>> {
    let ProbedRemote { name, url, login } = remote;
    let kind = configuration.kind.file;
    let forge = configuration.path.with_file_name(FORGE_FILE);
    // Refuse files that another account owns. Their owner chooses the account, the token's file, and the server that
    // gets the token, and so could use this probe to steal a token.
    let mut settings = configuration.path.ancestors().take(2).chain([forge.as_path()]);
    if let Some(path) = settings.find(|it| account.is_foreign(it)) {
        return Err(io::Error::other(format!("{} belongs to another account", path.display())));
    }
    let token_command = login["token_command"].as_str().unwrap_or_default();
    if !token_command.is_empty() && !account.may_run_commands_of(&forge) {
        return Err(io::Error::other(format!("only the owner of {FORGE_FILE} runs its token_command")));
    }
    let folder = account.temporary_folder()?;
    let mut command = account.command("sh", &[]);
    // Pass the values as environment variables, because other accounts can read a process's arguments.
    command.args(["-c", include_str!("access.sh")]).env("FOLDER", folder.path()).env("URL", url);
    for key in ["token_file", "ssh_key", "authority"] {
        command.env(key.to_uppercase(), configuration.path_in(&login[key]).unwrap_or_default());
    }
    let pushes = matches!(kind, "runner.toml" | "gate.toml");
    let protocols = configuration.content["evaluate"]["git"]["protocols"].as_str();
    command.env("TOKEN_COMMAND", token_command).env("KIND", kind);
    command.env("GIT_ALLOW_PROTOCOL", protocols.unwrap_or("file:ssh:https"));
    command.env("ABSENT_REF", if pushes { format!("refs/redlatch/trial/doctor-{}", random()) } else { String::new() });
    let output = account::run(&mut command, GIT_TIMEOUT).await?;
    let messages = String::from_utf8_lossy(&output.stderr);
    let verb = match output.status.code() {
        Some(0) => return Ok(None),
        // The push has reached the hook of a gate, which refuses every deletion.
        Some(PUSH_FAILED) if messages.contains(GateRefusal::Delete.code()) => return Ok(None),
        Some(PUSH_FAILED) => "push to",
        _ => "fetch",
    };
    // Drop the lines that the server has written, because they may repeat the login.
    let git_lines = messages.lines().filter(|line| !line.starts_with("remote:") && !line.contains("remote error:"));
    let reason = git::reason(&without_logins(&Vec::from_iter(git_lines).join("\n")));
    Ok(Some(format!("{verb} {name} at {url}: {reason}")))
}

/// Removes user and password from every URL in a text.
fn without_logins(text: &str) -> String {
    let cleaned = |word: &str| {
        let (scheme, rest) = word.split_once("://")?;
        Some(format!("{scheme}://{}", rest.rsplit_once('@')?.1))
    };
    text.split_inclusive(char::is_whitespace).map(|word| cleaned(word).unwrap_or_else(|| word.to_owned())).collect()
}
