//! Probes a gate with a test push that can never move a ref. Shows whether git asks the gate, and whether the
//! gate can answer.
//!
//! ```text
//!   install, check, watch, reconcile ─▶ git receive-pack ◀── a new ref that no git accepts: `..` is in its name
//!        with a gate       pre-receive ─▶ reads what a landing needs ─▶ "refused gate_probe"
//!        without a gate    git refuses every push (or only this name, if an earlier release installed the gate)
//! ```
//!
//! Git checks the name only after the hook. So the probe also works in an empty repository, and the ref can never be
//! created.

use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::key_value::StoreError;
use redlatch_base::world::Monotonic;
use redlatch_client::git::{self, ObjectFormat};
use redlatch_executor::config::LoadedGate;
use redlatch_gate::{GateError, GateRefusal};
use sha1_checked::{Digest as _, Sha1};
use sha2::{Digest as _, Sha256};

use super::account::ReceivingAccount;
use super::installed::{self, PRE_RECEIVE};
use super::repository::BareRepository;
use super::update::RefUpdate;
use super::{pass, proc_receive, pusher};

/// A ref name that every git refuses to create.
const REFERENCE: &str = "refs/heads/redlatch..probe";
/// Git's message for this name.
const GIT_NAME_REFUSAL: &str = "funny refname";
/// The gate's answer to a probe.
const PROBE_ANSWER: &str = "refused gate_probe";

/// The pushed file: `redlatch probe` and a line feed.
const BLOB: &[u8; 15] = b"redlatch probe\n";
/// The same file as a pack entry: kind and length, then the content in zlib format.
const PACK_ENTRY: &[u8] = b"\x3f\x78\x01\x01\x0f\x00\xf0\xffredlatch probe\n\x2f\x45\x05\x8a";

/// Why a repository is not protected, or accepts no push.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ProbeFault {
    /// Whether pushes move refs without the gate. Otherwise every push is refused.
    pub(super) is_bypassed: bool,
    /// The cause, and what to do.
    pub(super) failure: Failure,
}

impl ProbeFault {
    /// The fault that pushes move refs without the gate.
    fn bypassed(repository: &Path, why: Failure) -> ProbeFault {
        let what = "there is no git gate in front of";
        ProbeFault { is_bypassed: true, failure: describe_fault(what, repository, why) }
    }

    /// The fault that every push is refused.
    pub(super) fn blocked(repository: &Path, why: Failure) -> ProbeFault {
        let what = "no push passes the git gate of";
        ProbeFault { is_bypassed: false, failure: describe_fault(what, repository, why) }
    }
}

fn describe_fault(what: &str, repository: &Path, why: Failure) -> Failure {
    let text = format!("{what} {}: {}", repository.display(), why.text);
    let hint = why.hint.unwrap_or_else(|| "fix the cause, then run redlatch gate install again".to_owned());
    Failure::new(ExitCode::Error, text).hint(hint)
}

#[derive(Debug, PartialEq, Eq)]
enum ProbeResult {
    /// Git asked the gate, and the gate can answer.
    Guarded,
    /// Git did not ask the gate, and would have moved the ref.
    NotAsked,
    /// Git did not ask the gate, and therefore refuses every push.
    Blocked,
    /// Git or the gate failed with this reason.
    NoAnswer(Failure),
}

/// Sends the test push, as the account that receives pushes.
///
/// # Errors
/// [`ProbeFault`] if git does not ask the gate, or if the gate could not accept a landing.
pub(super) async fn probe(repository: &BareRepository) -> Result<(), ProbeFault> {
    let folder = &repository.folder;
    let fail = |why| ProbeFault::blocked(folder, why);
    let account = ReceivingAccount::of(folder).map_err(fail)?;
    account.check_version().await.map_err(fail)?;
    // Offer the name even if the repository's configuration hides branches.
    let show_name = format!("receive.hideRefs=!{REFERENCE}");
    let path = folder.to_string_lossy();
    let arguments = ["-c", &show_name, "receive-pack", &path];
    let output = account.run(&arguments, &request(repository.format)).await;
    let output = output.map_err(fail)?;
    let report = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    match judge(&report, &stderr) {
        ProbeResult::Guarded => Ok(()),
        ProbeResult::NotAsked => Err(ProbeFault::bypassed(folder, why_skipped(folder, &account))),
        ProbeResult::Blocked => Err(fail(why_skipped(folder, &account))),
        ProbeResult::NoAnswer(why) => Err(fail(why)),
    }
}

/// Why git skipped the gate, as far as this process can tell.
fn why_skipped(folder: &Path, account: &ReceivingAccount) -> Failure {
    match installed::find(folder, PRE_RECEIVE) {
        Err(why) => why.into(),
        Ok(_) => {
            let text = format!("{} may not execute hook {PRE_RECEIVE}", account.name());
            Failure::new(ExitCode::Error, text)
                .hint("let that account read the repository's folder and execute its hooks")
        }
    }
}

/// The request that a git client would send: one command, and a pack with one file.
fn request(format: ObjectFormat) -> Vec<u8> {
    let zero = "0".repeat(format.digits());
    let id = format.id_of("blob", BLOB).map(hex::encode);
    let name = match format {
        ObjectFormat::Sha1 => "sha1",
        ObjectFormat::Sha256 => "sha256",
    };
    let command = format!("{zero} {} {REFERENCE}\0 report-status object-format={name}\n", id.unwrap_or_default());
    let mut request = format!("{:04x}{command}0000", command.len() + 4).into_bytes();
    let pack = [b"PACK\0\0\0\x02\0\0\0\x01", PACK_ENTRY].concat();
    request.extend(&pack);
    match format {
        ObjectFormat::Sha1 => request.extend(Sha1::digest(&pack)),
        ObjectFormat::Sha256 => request.extend(Sha256::digest(&pack)),
    }
    request
}

/// Interprets the output of git's server and of the hook.
fn judge(report: &str, stderr: &str) -> ProbeResult {
    let lines = || stderr.lines().map(str::trim);
    let is_from_gate = |gate_error: &&str| {
        let prefixes = ["refused ", "unavailable ", "indeterminate ", "failed "];
        prefixes.iter().any(|it| gate_error.starts_with(it))
    };
    let mut errors = lines().filter_map(|line| line.strip_prefix("error: "));
    let gate_error = errors.find(is_from_gate);
    let failure = |text: &str| Failure::new(ExitCode::Error, text);
    match gate_error {
        _ if proc_receive::is_refusal(report) => ProbeResult::Blocked,
        Some(gate_error) if gate_error.starts_with(PROBE_ANSWER) => ProbeResult::Guarded,
        Some(gate_error) => {
            let hint = lines().find_map(|line| line.strip_prefix("hint: "));
            ProbeResult::NoAnswer(Failure {
                hint: hint.map(str::to_owned),
                ..failure(gate_error.strip_prefix("failed ").unwrap_or(gate_error))
            })
        }
        None if report.contains(GIT_NAME_REFUSAL) => ProbeResult::NotAsked,
        None => ProbeResult::NoAnswer(failure(&git::reason(stderr))),
    }
}

/// Whether a push is a probe.
pub(super) fn is_probe(updates: &[RefUpdate]) -> bool {
    updates.iter().any(|it| it.reference.as_str() == REFERENCE)
}

/// The gate's answer to a probe. It is always a refusal.
pub(super) async fn answer(config: &Path, repository: &BareRepository) -> GateError {
    match check_landing(config, repository).await {
        Ok(()) => {
            let text = format!("{PROBE_ANSWER}: the gate works; this test push moves nothing");
            Failure::new(ExitCode::Refused, text).into()
        }
        Err(error) => error,
    }
}

/// Checks that everything a landing needs on this machine works: the last hook, the configuration, the gate's state
/// and the folder of passes. Asks no other machine.
async fn check_landing(config: &Path, repository: &BareRepository) -> Result<(), GateError> {
    installed::check_transaction_hook(&repository.folder)?;
    let pusher = pusher::this_push()?.ok_or(GateRefusal::NotFromReceivePack)?;
    let loaded = LoadedGate::load(config).await?;
    match loaded.state(Duration::ZERO).await {
        // Opening the state deletes the note that says "no claim is open". Write the note again if it is true: claims
        // that the journal has lost are not open. Otherwise the next push of a candidate would have to open the state.
        Ok(state) if state.stored_claims().is_ok_and(|all| all.iter().all(|it| it.lost_at.is_some())) => {
            loaded.note_settled(&state);
        }
        // Locked means that another hook is using the state.
        Ok(_) | Err(StoreError::Locked { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    // Write a pass that has already expired, to check that the folder is writable.
    pass::issue(&repository.folder, &pusher, Monotonic::now())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinguishes_a_working_gate_from_a_missing_and_a_broken_one() {
        let refused = "error: refused gate_probe: the gate answers\n";
        let declined = "unpack ok\nng refs/heads/redlatch..probe pre-receive hook declined\n";
        assert_eq!(judge(declined, refused), ProbeResult::Guarded);
        let funny = "unpack ok\nng refs/heads/redlatch..probe funny refname\n";
        let refusing = "error: refusing to update funny ref remotely\n";
        assert_eq!(judge(funny, refusing), ProbeResult::NotAsked);
        let closed = "unpack ok\nng refs/heads/redlatch..probe fail to run proc-receive hook\n";
        let missing = "error: cannot find hook 'proc-receive'\n";
        assert_eq!(judge(closed, missing), ProbeResult::Blocked);
        for (stderr, why, hint) in [
            (
                "error: failed /etc/gate.toml does not exist\n hint: make it\n",
                "/etc/gate.toml does not exist",
                Some("make it"),
            ),
            (
                "fatal: detected dubious ownership in repository at '/r'\nTo add\n",
                "fatal: detected dubious ownership in repository at '/r'; To add",
                None,
            ),
            ("", "git gave no reason", None),
        ] {
            let expected = Failure { hint: hint.map(str::to_owned), ..Failure::new(ExitCode::Error, why) };
            assert_eq!(judge(declined, stderr), ProbeResult::NoAnswer(expected), "{stderr}");
        }
    }
}
