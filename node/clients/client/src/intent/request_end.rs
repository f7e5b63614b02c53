//! The texts and failures that tell an agent why its landing did not happen.
//!
//! They cover a landing whose intent the journal has refused to freeze, and a landing request that has ended in the
//! queue. The text for an ended request includes every reason and comment.

use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_types::Canonical;
use redlatch_types::Refusal;
use redlatch_types::records::{EndedRequest, GateReceipt, RequestEnd};

use super::cause::RefusalCause;
use crate::clone::without_login;
use crate::escape::{self, shell_word};
use crate::failure::{Failure, FailureCause, refused};

/// The reason to show for an intent that has ended while its landing request is still open.
pub(crate) const REPLACED: &str = "its landing request goes on with another intent; see redlatch queue";

const ALREADY_CONTAINED: &str = "the branch has the change already";

/// The failure for a refused freeze, with a hint that fits a landing.
///
/// `for_mission` says whether the landing belongs to a mission. `has_authority` says whether anyone could decide it:
/// the agent has a grant, or persons are asked.
pub(crate) fn freeze_failure(refusal: Refusal, for_mission: bool, has_authority: bool) -> Failure {
    let hint = match refusal {
        Refusal::StaleHead => return RefusalCause::new(refusal, FailureCause::BranchMoved).failure(),
        Refusal::CheckMissing => {
            return RefusalCause::over(Refusal::EpochFenced, "the checks or their runners have changed")
                .failure()
                .hint("run redlatch land again");
        }
        Refusal::RedLatched | Refusal::Frozen => {
            "a stop covers a mission of yours that lands on this branch, or you: redlatch red show names the cause"
        }
        Refusal::Unauthorized if !has_authority => {
            let failure = RefusalCause::over(refusal, "no grant lets you land this alone").failure();
            return failure.caused_by(FailureCause::NoGrant).hint(
                "add --ask, and a person decides. To land alone, you need redlatch propose grant restore (after a \
                 stop) or redlatch propose grant promote",
            );
        }
        Refusal::Unauthorized if for_mission => {
            "only the mission's agent lands for it (redlatch mission show), through a git gate of this repository"
        }
        Refusal::Unauthorized | Refusal::SelfAuthorization => {
            "--executor must name a git gate of this repository: see redlatch governance"
        }
        Refusal::UnknownMission if !for_mission => {
            "only missions land on this branch: add --mission, with a mission from redlatch mission list"
        }
        Refusal::ResourceReserved => {
            "an earlier landing of the mission is not finished: find it with redlatch intent list, or redlatch queue"
        }
        Refusal::WrongState | Refusal::StaleScope | Refusal::MissionBlocked if for_mission => {
            "redlatch mission next says what the mission waits for"
        }
        Refusal::LimitExceeded => {
            "too many intents are open: see redlatch intent list, and end yours with redlatch intent withdraw"
        }
        _ => refusal.hint(),
    };
    refused(refusal).hint(hint)
}

/// Says in words why a landing request has ended. Each reason or comment gets a line of its own.
pub fn describe_end(end: &EndedRequest) -> String {
    // Lists the remarks as "VERB by AUTHOR: REMARK". With an empty verb, lists the remarks alone.
    let lines = |verb: &str| {
        let remarks = end.remarks.iter().map(|(author, remark)| match verb {
            "" => format!("{remark}"),
            verb => format!("{verb} by {author}: {remark}"),
        });
        Vec::from_iter(remarks.map(|line| escape::line(&line))).join("\n  ")
    };
    let receipt = end.receipt.as_ref().and_then(|signed| GateReceipt::from_canonical(&signed.body.0).ok());
    match (end.cause, receipt) {
        (RequestEnd::Landed, _) => "the change has landed".to_owned(),
        (RequestEnd::Withdrawn, _) => lines("withdrawn"),
        (RequestEnd::Removed, _) => lines("taken out of the queue"),
        (RequestEnd::SentBack, _) => lines("declined"),
        (RequestEnd::Conflict | RequestEnd::Refused, _) if !end.remarks.is_empty() => lines(""),
        (RequestEnd::CheckFailed, Some(receipt)) => {
            format!(
                "check {} has failed: redlatch check log {}",
                receipt.gate_id, receipt.verdict_and_findings.log_digest
            )
        }
        (RequestEnd::Stopped, _) => "a stop has ended the request".to_owned(),
        (RequestEnd::Revoked, _) => {
            "the agent or its git gate is revoked, or its forge account has a new mapping".to_owned()
        }
        (RequestEnd::Expired, _) => "the request has expired".to_owned(),
        (RequestEnd::Empty, _) => ALREADY_CONTAINED.to_owned(),
        (RequestEnd::NotMoved, _) => {
            "the landing is committed, but the git gate has not reported it as done".to_owned()
        }
        _ => end.refusal.map_or(end.cause.to_string(), |it| it.to_string()),
    }
}

/// The failure of a command whose request has not landed.
pub(crate) fn end_failure(end: &EndedRequest) -> Failure {
    let text = describe_end(end);
    let refusal = end.refusal;
    let code = refusal.filter(|_| end.cause != RequestEnd::Refused).map(|it| format!("{}: ", it.code()));
    let failure = Failure::new(ExitCode::Refused, format!("refused: {}{text}", code.unwrap_or_default()));
    match (end.cause, refusal) {
        (RequestEnd::SentBack, _) => {
            let hint = "if the reason asks for changes, commit them, and run redlatch land again";
            failure.caused_by(FailureCause::Declined).hint(hint)
        }
        (RequestEnd::Conflict, _) => {
            failure.hint("fetch the branch, run git rebase on it, resolve the conflicts, run git rebase --continue, and run redlatch land again")
        }
        (RequestEnd::Empty, _) => already_contained(),
        (RequestEnd::Stopped, Some(stop)) => RefusalCause::of_refusal(stop).failure(),
        (RequestEnd::Removed, _) => {
            failure.hint("if the change is still wanted, run redlatch land again; persons may decide it")
        }
        (_, Some(refusal)) => Failure { refusal: Some(refusal), ..failure }.hint(refusal.hint()),
        (_, None) => failure.hint("run redlatch land again if the change is still wanted"),
    }
}

/// The failure for a change that has landed, but whose commit is not the tip of the branch.
pub(crate) fn already_contained() -> Failure {
    let cause = RefusalCause::new(Refusal::UnlandableCandidate, FailureCause::AlreadyLanded);
    RefusalCause { what: ALREADY_CONTAINED.to_owned(), ..cause }.failure()
}

/// Says how to resolve a conflict with a branch of the gated repository at `address`. If `address` is a relative path,
/// it is relative to `folder`.
pub(crate) fn conflict_hint(folder: &Path, address: &str, reference: &str) -> String {
    let path = folder.join(address).canonicalize().ok().filter(|_| address.contains('/'));
    let address = shell_word(&path.map_or_else(|| without_login(address), |it| it.display().to_string()));
    let reference = shell_word(reference);
    format!(
        "run git pull --rebase {address} {reference}, resolve the conflicts, run git rebase --continue, and run redlatch land again"
    )
}
