//! Gathers the facts that `redlatch doctor` judges about one configuration on this host. Changes nothing.
//!
//! `inspect` checks the files, the data folder and the listen addresses. `add_slow_facts` needs the running process or
//! another program.

use std::error::Error;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::transport::Credentials;
use redlatch_base::{file, keys, platform, setup};
use redlatch_client::Failure;
use redlatch_types::OrganismId;

use super::access;
use super::account::{self, LOCAL_TIMEOUT, ProbeAccount};
use super::configuration::Configuration;
use super::judge::{DataFacts, FailedCheck, HostFacts, ListenAddress, ListenAddressState, ReadyzAnswer, StartCheck};
use crate::instance::Instance;
use crate::services::{self, AccountIds, ids_of};

pub(super) struct HostInspection {
    pub(super) facts: HostFacts,
    /// `None` if the credentials cannot be used.
    pub(super) credentials: Option<Credentials>,
}

/// Checks the files of a configuration, and its addresses.
pub(super) fn inspect(configuration: &Configuration) -> HostInspection {
    let mut failed = check_secrets(configuration);
    let credentials = match Credentials::load(&configuration.tls) {
        Ok(credentials) => Some(credentials),
        Err(error) => {
            failed.push(failed_check(error));
            None
        }
    };
    if let Some(credentials) = &credentials {
        failed.extend(wrong_role(configuration, credentials));
    }
    failed.extend(check_same_organism(configuration));
    let data = configuration.file(configuration.kind.data);
    let instance = configuration.path.parent().and_then(Instance::of);
    // The name of the unit or the account. A party that shares its server has names of its own, from its `Instance`.
    let named = |name: fn(&Instance) -> String| {
        configuration.kind.service.map(|shipped| instance.as_ref().map_or_else(|| shipped.to_owned(), name))
    };
    let facts = HostFacts {
        config_file: configuration.kind.file.to_owned(),
        service: named(Instance::unit),
        failed,
        certificate: credentials.as_ref().map(Credentials::validity),
        data: data.map(|path| data_facts(&path, named(Instance::account).as_deref())),
        listeners: listeners(configuration),
        readiness: None,
        start: None,
        access: Vec::new(),
    };
    HostInspection { facts, credentials }
}

fn failed_check<E: ProcessError + 'static>(error: E) -> FailedCheck {
    FailedCheck { denied: is_denied(&error), failure: error.into() }
}

/// Whether the reason is that this account has no right to read a file.
fn is_denied(error: &(dyn Error + 'static)) -> bool {
    let mut next = Some(error);
    while let Some(error) = next {
        let system = error.downcast_ref::<io::Error>();
        if system.is_some_and(|io_error| io_error.kind() == io::ErrorKind::PermissionDenied) {
            return true;
        }
        next = error.source();
    }
    false
}

/// Checks that the signing keys and the passphrase exist, and that only their owner can read them.
fn check_secrets(configuration: &Configuration) -> Vec<FailedCheck> {
    let check = |key: String, path: PathBuf| match key.as_str() {
        "share_passphrase" => file::read_private(&path).err().map(failed_check),
        "signing_key" => keys::load_key(&path).err().map(failed_check),
        // Only open the key, and never sign with it. For a key in a PKCS #11 token, signing would load a library that
        // the owner of the key file chooses. The running service reports the state of its token.
        _ => keys::open_key(&path, keys::COMMAND_TIMEOUT).err().map(failed_check),
    };
    let secrets = configuration.secrets().into_iter();
    // If a secret exists both encrypted and plain, the two forms must be equal.
    secrets
        .filter_map(|(key, path)| {
            file::tpm_encrypted::compare(&path).err().map(failed_check).or_else(|| check(key, path))
        })
        .collect()
}

fn wrong_role(configuration: &Configuration, credentials: &Credentials) -> Option<FailedCheck> {
    let identity = credentials.identity();
    if configuration.kind.roles.contains(&identity.role) {
        return None;
    }
    let text = format!("the certificate belongs to {}, which cannot use {}", identity.short(), configuration.kind.file);
    Some(FailedCheck {
        failure: Failure::new(ExitCode::Usage, text).hint("install the certificate that was issued for this process"),
        denied: false,
    })
}

/// Checks that genesis, trust policy and `tls.organism` belong to the same organism.
fn check_same_organism(configuration: &Configuration) -> Vec<FailedCheck> {
    let mut failed = Vec::new();
    let mut organisms = Vec::new();
    if let Some(path) = configuration.file("genesis") {
        match setup::read_genesis(&path) {
            Ok(genesis) => organisms.push(("genesis", genesis.record().organism_id())),
            Err(error) => failed.push(failed_check(error)),
        }
    }
    if let Some(path) = configuration.file("policy") {
        match setup::read_policy(&path) {
            Ok(policy) => organisms.push(("trust policy", policy.origin().organism)),
            Err(error) => failed.push(failed_check(error)),
        }
    }
    if let Ok(organism) = configuration.tls.organism.parse::<OrganismId>() {
        organisms.push(("tls.organism", organism));
    }
    for pair in organisms.windows(2) {
        let [(name, organism), (other_name, other)] = pair else {
            continue;
        };
        if organism != other {
            let text = format!("{name} is of organism {organism}, but {other_name} of {other}");
            failed.push(FailedCheck {
                failure: Failure::new(ExitCode::Usage, text)
                    .hint("run `redlatch install` with the bundle of the right organism"),
                denied: false,
            });
        }
    }
    failed
}

/// Examines the folder in which a process keeps its state. `service` is the service's Unix account, or `None` for a
/// configuration of the `redlatch` tool.
fn data_facts(path: &Path, service: Option<&str>) -> DataFacts {
    let mut facts = DataFacts { path: path.to_owned(), ..DataFacts::default() };
    let found = fs::metadata(path).ok();
    facts.is_not_a_folder = found.as_ref().is_some_and(|it| !it.is_dir());
    // The tool's folder needs no further checks: it holds little data, and belongs to the person who uses the tool.
    let Some(account) = service else {
        return facts;
    };
    let accounts = fs::read_to_string("/etc/passwd").unwrap_or_default();
    if let (Some(found), Some(ids)) = (&found, ids_of(&accounts, account)) {
        let is_writable = may_write(found.uid(), found.gid(), found.mode(), ids);
        facts.refused_account = (!is_writable).then(|| account.to_owned());
    }
    let existing = path.ancestors().find(|it| it.exists());
    if let Some(existing) = existing.and_then(|it| it.canonicalize().ok()) {
        let space = rustix::fs::statvfs(&existing).ok();
        facts.free_bytes = space.map(|space| space.f_bavail.saturating_mul(space.f_frsize));
        facts.file_system = file_system(&platform::mounts(), &existing);
    }
    facts
}

/// Whether an account, given as user id and group id, may create files in a folder with this owner and mode.
fn may_write(owner: u32, owner_group: u32, mode: u32, account: AccountIds) -> bool {
    let shift = match (account.uid, account.gid) {
        (0, _) => return true,
        (user, _) if user == owner => 6,
        (_, group) if group == owner_group => 3,
        _ => 0,
    };
    // Creating a file needs the write bit and the search bit.
    (mode >> shift) & 0o3 == 0o3
}

/// The type of the file system that contains `path`, from the list of mounts.
fn file_system(mounts: &str, path: &Path) -> Option<String> {
    let mounts = mounts.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(1);
        let mount_point = fields.next()?.replace("\\040", " ");
        let name = fields.next()?.to_owned();
        path.starts_with(&mount_point).then_some((mount_point.len(), name))
    });
    // The longest mount point wins. Among equal ones `max_by_key` returns the last, which hides the earlier mounts.
    mounts.max_by_key(|(length, _)| *length).map(|(_, name)| name)
}

/// Tries to bind each listen address, to see whether it is free, taken or unusable.
fn listeners(configuration: &Configuration) -> Vec<ListenAddress> {
    let state = |address: &str| match address.parse::<SocketAddr>() {
        Err(error) => ListenAddressState::Unusable(error.to_string()),
        Ok(address) => match TcpListener::bind(address) {
            Ok(_) => ListenAddressState::Free,
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => ListenAddressState::Taken,
            Err(error) => ListenAddressState::Unusable(error.to_string()),
        },
    };
    let listeners = configuration.listen_addresses().into_iter();
    listeners.map(|(name, address)| ListenAddress { state: state(&address), name, address }).collect()
}

/// Adds whether the process is ready, whether it could start, and what its account cannot reach.
pub(super) async fn add_slow_facts(configuration: &Configuration, facts: &mut HostFacts) {
    let account = ProbeAccount::of(configuration).await;
    // Skip the probes of access if the caller cannot read the keys. Such a caller is not the service, so its own rights
    // say nothing about the service's rights.
    let is_denied = facts.failed.iter().any(|it| it.denied);
    let access = async { if is_denied { Vec::new() } else { access::troubles(configuration, &account).await } };
    (facts.readiness, facts.start, facts.access) =
        futures::join!(readiness(configuration), start_check(configuration, &account), access);
}

/// Asks the process of a configuration whether it is ready. `None` if no address is configured.
async fn readiness(configuration: &Configuration) -> Option<ReadyzAnswer> {
    let listeners = configuration.listen_addresses();
    let (_, address) = listeners.iter().find(|(name, _)| name == "diagnostics")?;
    let address = address.parse::<SocketAddr>().ok()?;
    if !address.ip().is_loopback() {
        return Some(ReadyzAnswer::Silent(format!("{address} is no loopback address")));
    }
    Some(match services::page(address, "/readyz").await {
        Ok(page) => ReadyzAnswer::Page(page.body),
        Err(error) => ReadyzAnswer::Silent(error.to_string()),
    })
}

/// Runs `config check` of the service, which reports the error that would stop the start.
async fn start_check(configuration: &Configuration, account: &ProbeAccount) -> Option<StartCheck> {
    let service = configuration.kind.service?;
    let not_run = |text: String| {
        let failure = Failure::new(ExitCode::Error, text);
        StartCheck::NotRun(
            failure.hint(format!("run `{service} --config {} config check`", configuration.path.display())),
        )
    };
    let binary = match services::binary(service) {
        Ok(binary) => binary,
        Err(failure) => return Some(StartCheck::NotRun(failure)),
    };
    let mut command = account.command(binary, &configuration.key_variables());
    command.args((service == "redlatch-brain").then_some("serve"));
    command.arg("--config").arg(&configuration.path).args(["config", "check"]);
    Some(match account::run(&mut command, LOCAL_TIMEOUT).await {
        Ok(output) if output.status.success() => parse_warnings(&String::from_utf8_lossy(&output.stdout)),
        Ok(output) => {
            let mut failure = parse_failure(&String::from_utf8_lossy(&output.stderr));
            failure.text = format!("{} cannot start {service}: {}", account.shown(), failure.text);
            StartCheck::Refused(failure)
        }
        Err(error) => not_run(format!("cannot run {service} config check: {error}")),
    })
}

/// Reads what a successful `config check` has printed.
fn parse_warnings(text: &str) -> StartCheck {
    let warnings: Vec<&str> = text.lines().filter_map(|it| it.strip_prefix("warning: ")).collect();
    if warnings.is_empty() {
        StartCheck::Passed
    } else {
        StartCheck::Warned(
            Failure::new(ExitCode::Error, warnings.join("; "))
                .hint("correct the setting; the root must pin changed rules of the sentinel"),
        )
    }
}

/// Parses the text and the hint of a [`Failure`] that another process has printed.
fn parse_failure(text: &str) -> Failure {
    let text = text.trim();
    let text = text.split_once("error: ").map_or(text, |(_, rest)| rest);
    match text.split_once("\n hint: ") {
        Some((what, hint)) => Failure::new(ExitCode::Error, what).hint(hint),
        None => Failure::new(ExitCode::Error, text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_a_printed_failure() {
        let failure = Failure::new(ExitCode::Error, "port 7400 is taken").hint("stop the other one");
        assert_eq!(parse_failure(&format!("{failure}\n")), failure);
        assert_eq!(parse_failure("killed\n").text, "killed");
    }

    #[test]
    fn finds_the_account_and_its_rights() {
        let accounts = "root:x:0:0::/:/bin/sh\nredlatch-node:x:990:991::/:/sbin/nologin\n";
        assert_eq!(ids_of(accounts, "redlatch-node"), Some(AccountIds { uid: 990, gid: 991 }));
        assert_eq!(ids_of(accounts, "redlatch"), None);
        assert!(may_write(990, 0, 0o700, AccountIds { uid: 990, gid: 991 }));
        assert!(may_write(0, 991, 0o770, AccountIds { uid: 990, gid: 991 }));
        assert!(!may_write(0, 991, 0o707, AccountIds { uid: 990, gid: 991 }));
        assert!(!may_write(0, 0, 0o755, AccountIds { uid: 990, gid: 991 }));
        assert!(may_write(990, 0, 0o000, AccountIds { uid: 0, gid: 0 }));
    }

    #[test]
    fn finds_the_file_system_of_the_longest_mount_point() {
        let mounts = "/dev/a / ext4 rw 0 0\ntmpfs /run tmpfs rw 0 0\nhost:/x /var/lib nfs4 rw 0 0\n";
        let of = |path: &str| file_system(mounts, Path::new(path));
        assert_eq!(of("/var/lib/redlatch").as_deref(), Some("nfs4"));
        assert_eq!(of("/var/library").as_deref(), Some("ext4"));
        assert_eq!(of("/run").as_deref(), Some("tmpfs"));
    }

    #[test]
    fn recognizes_a_missing_right_behind_other_errors() {
        let denied = |kind| {
            let source = io::Error::from(kind);
            let (verb, path) = ("read", "log.key".into());
            let error = file::FileError::Io { verb, path, source };
            is_denied(&keys::KeyError::File(error))
        };
        assert!(denied(io::ErrorKind::PermissionDenied));
        assert!(!denied(io::ErrorKind::StorageFull));
    }

    #[test]
    fn reports_the_warnings_of_a_check_that_passes() {
        assert!(matches!(parse_warnings("ok: n1\n"), StartCheck::Passed));
        let warned = parse_warnings("ok: n1\nwarning: no effect\n");
        assert!(matches!(warned, StartCheck::Warned(it) if it.text == "no effect"));
    }
}
