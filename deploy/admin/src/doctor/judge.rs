//! The last step of `redlatch doctor`: turns the gathered facts about a host and its peers into [`DoctorFinding`]s, each with
//! one next step. This module does no I/O.

use std::path::PathBuf;

use redlatch_base::validity::{CertificateHealth, Validity};
use redlatch_client::Failure;
use redlatch_client::answer::{DoctorFinding, Severity};
use redlatch_types::limits::CLOCK_SKEW_MS_MAX;

/// Less free space than this needs attention.
const FREE_BYTES_MIN: u64 = 1 << 30;
/// File systems that are lost at a restart, and network file systems. Both kinds can lose data that a process has
/// already reported as stored.
const UNSAFE_FILE_SYSTEMS: [&str; 10] =
    ["tmpfs", "ramfs", "overlay", "nfs", "nfs4", "cifs", "smb3", "9p", "ceph", "fuse.sshfs"];

/// What is known about one configuration and its process.
#[derive(Debug, Default)]
pub(super) struct HostFacts {
    /// The name of the file, without its folder.
    pub(super) config_file: String,
    /// The service, for example `redlatch-node`. `None` for the configuration of a client or a gate.
    pub(super) service: Option<String>,
    /// Checks of files that failed.
    pub(super) failed: Vec<FailedCheck>,
    /// The validity of the process's certificate. `None` if the credentials cannot be loaded.
    pub(super) certificate: Option<Validity>,
    pub(super) data: Option<DataFacts>,
    pub(super) listeners: Vec<ListenAddress>,
    /// What `/readyz` says. `None` if the configuration has no such address.
    pub(super) readiness: Option<ReadyzAnswer>,
    /// What `config check` of the service says. `None` if this kind of configuration has no such command.
    pub(super) start: Option<StartCheck>,
    /// What the service's account cannot read, fetch or push.
    pub(super) access: Vec<DoctorFinding>,
}

/// A check that failed.
#[derive(Debug)]
pub(super) struct FailedCheck {
    pub(super) failure: Failure,
    /// Whether the check has failed only because the account that runs `doctor` may not read the file.
    pub(super) denied: bool,
}

/// The folder with the state of a process.
#[derive(Debug, Default)]
pub(super) struct DataFacts {
    pub(super) path: PathBuf,
    /// Set only if the path exists. A missing folder is no problem, because the process creates it.
    pub(super) is_not_a_folder: bool,
    /// The account of the process, if that account may not write to the folder.
    pub(super) refused_account: Option<String>,
    pub(super) free_bytes: Option<u64>,
    pub(super) file_system: Option<String>,
}

/// An address on which the process listens.
#[derive(Debug)]
pub(super) struct ListenAddress {
    pub(super) name: String,
    pub(super) address: String,
    pub(super) state: ListenAddressState,
}

/// Whether a process can listen on an address.
#[derive(Debug)]
pub(super) enum ListenAddressState {
    Free,
    /// A process listens there.
    Taken,
    /// No process can listen there.
    Unusable(String),
}

/// The answer of the diagnostics address.
#[derive(Debug)]
pub(super) enum ReadyzAnswer {
    /// The text of `/readyz`.
    Page(String),
    /// No answer, with the reason.
    Silent(String),
}

/// The answer of `config check`.
#[derive(Debug)]
pub(super) enum StartCheck {
    Passed,
    /// The service starts, but a setting has no effect.
    Warned(Failure),
    /// The service would not start.
    Refused(Failure),
    /// `config check` itself could not be run.
    NotRun(Failure),
}

/// What is known about a process that this host calls.
#[derive(Debug)]
pub(super) struct PeerFacts {
    /// `role/name`.
    pub(super) name: String,
    pub(super) address: String,
    pub(super) contact: PeerContact,
}

/// How far the contact with a peer got.
#[derive(Debug)]
pub(super) enum PeerContact {
    /// The host name could not be resolved.
    UnknownHost(String),
    /// No connection to its port.
    Unreachable(String),
    /// One end rejected the other's certificate.
    NotTrusted {
        text: String,
        next: Option<String>,
    },
    /// The peer accepted the connection, but did not answer.
    Silent(String),
    /// The port is open. Nothing more can be checked, because this host has no usable certificate.
    OnlyPort,
    Answered {
        build_id: Option<String>,
        clock_skew_ms: Option<i64>,
    },
}

/// The findings about one configuration.
pub(super) fn host(facts: &HostFacts, now_ms: u64) -> Vec<DoctorFinding> {
    let mut troubles = Vec::new();
    troubles.extend(facts.failed.iter().map(|it| failed(facts, it)));
    troubles.extend(certificate(facts, now_ms));
    troubles.extend(facts.listeners.iter().filter_map(|it| listener(facts, it)));
    // Leave out the result of `config check` if another finding already explains why the start would fail. Among the
    // findings about the data folder, an unsafe file system is no such explanation, because it does not prevent a
    // start.
    let is_explained = troubles.iter().any(|it| it.severity != Severity::Soon)
        || facts.data.as_ref().is_some_and(|data| data.is_not_a_folder || data.refused_account.is_some());
    troubles.extend(facts.data.iter().flat_map(|it| data(facts, it)));
    troubles.extend(start(facts).filter(|_| !is_explained));
    troubles.extend(readiness(facts));
    troubles.extend(facts.access.iter().cloned());
    troubles
}

fn trouble(facts: &HostFacts, severity: Severity, what: impl Into<String>, next: impl Into<String>) -> DoctorFinding {
    DoctorFinding { severity, place: facts.config_file.clone(), what: what.into(), next: next.into() }
}

/// Turns a failure into a finding. The failure's hint becomes the next step.
fn of_failure(facts: &HostFacts, severity: Severity, failure: &Failure) -> DoctorFinding {
    let next = failure
        .hint
        .clone()
        .unwrap_or_else(|| format!("correct {}, or run `redlatch install` again", facts.config_file));
    trouble(facts, severity, failure.text.clone(), next)
}

fn failed(facts: &HostFacts, check: &FailedCheck) -> DoctorFinding {
    if check.denied {
        let what = format!("not checked: {}", check.failure.text);
        return trouble(facts, Severity::Unknown, what, "run this command as root");
    }
    of_failure(facts, Severity::Broken, &check.failure)
}

fn certificate(facts: &HostFacts, now_ms: u64) -> Option<DoctorFinding> {
    const NEXT: &str = "have the holder of the authority run `redlatch certificate issue`, then run `redlatch \
                        certificate install` here";
    let (severity, text) = match facts.certificate.as_ref()?.health(now_ms) {
        CertificateHealth::Good => return None,
        CertificateHealth::Warning(text) => (Severity::Soon, text),
        CertificateHealth::Expired(text) => (Severity::Broken, text),
    };
    Some(trouble(facts, severity, format!("certificate: {text}"), NEXT))
}

fn data(facts: &HostFacts, data: &DataFacts) -> Vec<DoctorFinding> {
    let path = data.path.display();
    let mut troubles = Vec::new();
    if data.is_not_a_folder {
        let what = format!("{path} is not a folder");
        let next = format!("move {path} away");
        troubles.push(trouble(facts, Severity::Broken, what, next));
    }
    if let Some(account) = &data.refused_account {
        let what = format!("the account {account} may not write to {path}");
        let next = format!("chown -R {account} {path}");
        troubles.push(trouble(facts, Severity::Broken, what, next));
    }
    if let Some(free) = data.free_bytes.filter(|free| *free < FREE_BYTES_MIN) {
        let what = format!("only {} MiB are free for {path}", free >> 20);
        let next = "free space on this disk, or enlarge it";
        troubles.push(trouble(facts, Severity::Soon, what, next));
    }
    let file_system = data.file_system.as_deref();
    if let Some(name) = file_system.filter(|it| UNSAFE_FILE_SYSTEMS.contains(it)) {
        let what = format!("{path} is on {name}, which can lose what the process has promised");
        let next = "stop the process, and move the folder to a local disk";
        troubles.push(trouble(facts, Severity::Broken, what, next));
    }
    troubles
}

fn listener(facts: &HostFacts, listener: &ListenAddress) -> Option<DoctorFinding> {
    let ListenAddress { name, address, state } = listener;
    match state {
        ListenAddressState::Free => None,
        // The process answers, so assume that it holds the address itself.
        ListenAddressState::Taken if matches!(facts.readiness, Some(ReadyzAnswer::Page(_))) => None,
        ListenAddressState::Taken => {
            let what = format!("another process listens on {address} (listen.{name})");
            let next = "stop the process that `ss -ltnp` shows there, or configure another port";
            Some(trouble(facts, Severity::Broken, what, next))
        }
        ListenAddressState::Unusable(why) => {
            let what = format!("no process can listen on {address} (listen.{name}): {why}");
            let next = "configure an address of this host";
            Some(trouble(facts, Severity::Broken, what, next))
        }
    }
}

fn start(facts: &HostFacts) -> Option<DoctorFinding> {
    match facts.start.as_ref()? {
        StartCheck::Passed => None,
        StartCheck::Warned(failure) => Some(of_failure(facts, Severity::Soon, failure)),
        StartCheck::Refused(failure) => Some(of_failure(facts, Severity::Broken, failure)),
        StartCheck::NotRun(failure) => Some(of_failure(facts, Severity::Unknown, failure)),
    }
}

fn readiness(facts: &HostFacts) -> Vec<DoctorFinding> {
    match (&facts.readiness, &facts.service) {
        (None, _) => Vec::new(),
        (Some(ReadyzAnswer::Silent(why)), Some(service)) => {
            let what = format!("{service} does not run, or does not answer: {why}");
            let next = format!("systemctl start {service}; `journalctl -u {service}` says more");
            vec![trouble(facts, Severity::Broken, what, next)]
        }
        (Some(ReadyzAnswer::Silent(why)), None) => {
            let what = format!("`redlatch gate watch` or `gate relay` does not run, or does not answer: {why}");
            let next =
                "start the unit redlatch-gate@ of this repository, redlatch-relay for a forge, or redlatch-effector";
            vec![trouble(facts, Severity::Broken, what, next)]
        }
        (Some(ReadyzAnswer::Page(page)), _) => page.lines().filter_map(|line| condition(facts, line)).collect(),
    }
}

/// A finding for one line of `/readyz`: `unmet NAME: REASON` or `met   NAME: NOTE`. A met condition gives a finding
/// only if it has a note.
fn condition(facts: &HostFacts, line: &str) -> Option<DoctorFinding> {
    let (state, rest) = line.split_once(' ')?;
    let (name, reason) = rest.trim_start().split_once(": ")?;
    // A verifier lists `peers` a second time, as `fellows`. Certificate, free space and access have their own findings.
    if matches!(name, "fellows" | "certificate" | "space" | "probe") {
        return None;
    }
    let severity = match state {
        "unmet" => Severity::Broken,
        "met" => Severity::Soon,
        _ => return None,
    };
    let verb = match severity {
        Severity::Broken => "waits for",
        _ => "needs attention for",
    };
    let what = format!("the process {verb} {}: {reason}", plain_words(name));
    Some(trouble(facts, severity, what, next_for(name)))
}

/// Translates a condition of `/readyz`.
fn plain_words(condition: &str) -> &str {
    match condition {
        "start" => "its start",
        "stop" => "its stop",
        "quarantine" => "an operator",
        "token" => "its token",
        "peers" => "the other processes",
        "leader" => "a leader of the nodes",
        "genesis" => "the beginning of the journal",
        "roster" => "its place in the roster",
        "clock" => "a correct clock",
        "journal" => "a journal without contradictions",
        "boot" => "the journal, which must count its boot",
        "key" => "the quorum's key",
        "stop_path" => "a successful test of the stop path",
        "nodes" => "a majority of the nodes",
        other => other,
    }
}

/// The next step for a condition of `/readyz`.
fn next_for(condition: &str) -> &'static str {
    match condition {
        "start" => "do what the text says; the findings about peers show which processes are missing",
        "quarantine" => "check the disk, then let the node rejoin: docs/runbook/lost-node.md",
        "token" => "reconnect the PKCS #11 token, or do what the text says: docs/operate/tokens.md",
        "stop" => "wait until the process has stopped, then start it again",
        "peers" | "leader" | "nodes" | "actuator" | "stop_path" | "grounds" | "boot" => {
            "start the other processes, or repair the connections in the findings about peers"
        }
        "genesis" => "wait until a majority of the nodes runs and every party agrees to the beginning",
        "clock" => "synchronize the clock of this host (`timedatectl timesync-status`)",
        "key" => "`redlatch key status` shows the quorum's key, `redlatch key dkg` makes one",
        "pins" => "`redlatch status` shows which build or policy differs from the roster",
        "journal" | "witness" => "do not restart anything; show the text to the safety officers",
        _ => "see \"Ready or not\" in docs/operate/monitoring.md",
    }
}

/// The finding about one peer. `None` if nothing is known to be wrong.
pub(super) fn peer(facts: &PeerFacts) -> Option<DoctorFinding> {
    let PeerFacts { name, address, contact } = facts;
    let port = address.rsplit(':').next().unwrap_or_default();
    let (what, next) = match contact {
        PeerContact::OnlyPort => return None,
        PeerContact::Answered { clock_skew_ms, .. } => return clock(name, (*clock_skew_ms)?),
        PeerContact::UnknownHost(why) => (
            format!("the name in {address} has no IP address: {why}"),
            "add the name to the DNS or to /etc/hosts, or correct the configuration".to_owned(),
        ),
        PeerContact::Unreachable(why) => (
            format!("no connection to {address}: {why}"),
            format!("start {name}, and let the firewalls on the way pass TCP port {port}"),
        ),
        PeerContact::NotTrusted { text, next } => {
            let advice = "run `redlatch doctor` on the other host too";
            let next = next.clone().unwrap_or_else(|| advice.to_owned());
            (text.clone(), next)
        }
        PeerContact::Silent(why) => (
            format!("{address} accepts connections, but does not answer: {why}"),
            format!("run `redlatch doctor` on the host of {name}"),
        ),
    };
    Some(DoctorFinding { severity: Severity::Broken, place: name.clone(), what, next })
}

fn clock(name: &str, skew_ms: i64) -> Option<DoctorFinding> {
    if skew_ms.unsigned_abs() <= CLOCK_SKEW_MS_MAX {
        return None;
    }
    let side = if skew_ms > 0 { "ahead of" } else { "behind" };
    let seconds = skew_ms.unsigned_abs() / 1_000;
    Some(DoctorFinding {
        severity: Severity::Broken,
        place: name.to_owned(),
        what: format!("its clock is {seconds} s {side} the clock of this host"),
        next: "compare both with `timedatectl timesync-status`, and correct the wrong one".to_owned(),
    })
}

#[cfg(test)]
mod tests;
