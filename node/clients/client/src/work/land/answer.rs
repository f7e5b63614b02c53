//! Builds the answer of a landing that has reached COMMIT.
//!
//! The answer says where the commit has landed. The gated repository need not be the clone's `origin`. So the answer
//! can also give the git commands that push the commit to `origin`, and that pull it into the caller's branch.

use redlatch_base::exit::ExitCode;
use redlatch_types::records::{GitRef, OutcomeKind};
use redlatch_types::{Bytes, IntentDigest};

use super::plan::LandingPlan;
use crate::answer::{Decimal, LandedCommit, Location};
use crate::audit::RECEIPTS;
use crate::clone::{self, without_login};
use crate::escape::shell_word;
use crate::failure::Failure;
use crate::git::{Git, ObjectId};
use crate::intent::watch::CommitLeaf;

/// The addresses of the gated repository, and of the clone's `origin`.
pub(super) struct RemoteAddresses {
    gated: String,
    origin: Option<String>,
}

/// Resolves `remote` and `origin` so that they can be compared: a path becomes absolute, and a URL loses its login.
pub(super) fn addresses(git: &Git, remote: &str) -> RemoteAddresses {
    let resolved = |url: String| {
        let local_path = git.folder().join(url.strip_prefix("file://").unwrap_or(&url));
        local_path.canonicalize().map_or_else(|_| without_login(&url), |it| it.display().to_string())
    };
    let gated = clone::url(git, remote);
    let origin = if remote == "origin" { gated.clone() } else { clone::url(git, "origin") };
    // Without such a remote, `clone::url` returns the name itself.
    RemoteAddresses { gated: resolved(gated), origin: Some(origin).filter(|it| it != "origin").map(resolved) }
}

/// The location of a commit that has landed on `reference`. `is_relayed` says that the repository is on a forge.
/// `proven_leaf` is the position of the landing's COMMIT, if a gate's service is going to publish its receipt.
pub(super) fn location(
    git: &Git,
    addresses: &RemoteAddresses,
    reference: &str,
    commit: &ObjectId,
    is_relayed: bool,
    proven_leaf: Option<u64>,
) -> Location {
    let address = addresses.gated.clone();
    let origin = &addresses.origin;
    let is_same_project = |url: &str| is_relayed && project(url) == project(&address);
    let is_origin = origin.as_ref().is_some_and(|url| *url == address || is_same_project(url));
    let quoted_reference = shell_word(reference);
    let lacks_commit = git.run(&["rev-list", "-1", &commit.to_string(), "^HEAD", "--"]).is_ok_and(|it| !it.is_empty());
    let source = if is_origin { "origin" } else { &address };
    let push = format!("git push origin {commit}:{quoted_reference}");
    // Also push the published receipts. That push is not forced, so it cannot replace the receipts of another organism.
    let push = match proven_leaf {
        Some(position) => {
            format!("redlatch receipt fetch {} --position {position} && {push} {RECEIPTS}", shell_word(&address))
        }
        None => push,
    };
    Location {
        push_command: (origin.is_some() && !is_origin).then_some(push),
        pull_command: lacks_commit.then(|| format!("git pull --rebase {} {quoted_reference}", shell_word(source))),
        is_origin,
        address,
    }
}

/// The host and the path in a URL of a forge. They are the same for https and ssh.
fn project(url: &str) -> String {
    let rest = url.split_once("://").map_or(url, |(_scheme, rest)| rest);
    let rest = rest.split_once('@').map_or(rest, |(_login, rest)| rest);
    rest.trim_end_matches('/').trim_end_matches(".git").replacen(':', "/", 1)
}

/// The end of an attempt that has not failed.
pub(super) enum AttemptEnd {
    Committed {
        answer: Box<LandedCommit>,
        /// What the gate reports after the push.
        failure: Option<Failure>,
    },
    /// The gate's service has stopped before the first intent, and the request is withdrawn.
    ServiceStopped,
}

/// The move of a ref that the journal has committed. Its commits differ from those in the plan if the gate has built
/// the commit.
pub(super) struct RefMove<'a> {
    pub(super) intent: IntentDigest,
    pub(super) commit_leaf: &'a CommitLeaf,
    pub(super) old: &'a Bytes,
    pub(super) new: &'a ObjectId,
    /// The position and the kind of the gate's report, if the journal has it.
    pub(super) outcome: Option<(u64, OutcomeKind)>,
}

/// The ending of an attempt that has reached COMMIT.
pub(super) fn committed(plan: &LandingPlan<'_>, moved: RefMove<'_>, addresses: &RemoteAddresses) -> AttemptEnd {
    let RefMove { intent, commit_leaf, old, new, outcome } = moved;
    let outcome_word = outcome.map_or("not_reported_yet", |(_, kind)| kind.word());
    let failure = outcome.and_then(|(_, kind)| outcome_failure(&plan.land.resource, intent, kind));
    let reference = plan.land.resource.reference.as_str();
    let proven_leaf = plan.queue_gate.as_ref().map(|_| commit_leaf.position);

    let answer = LandedCommit {
        intent,
        transaction: commit_leaf.transaction.to_string(),
        marker: commit_leaf.marker.0.into(),
        position: commit_leaf.position.into(),
        repository: plan.land.resource.repository.to_string(),
        r#ref: plan.land.resource.reference.to_string(),
        old: hex::encode(&old.0),
        new: new.to_string(),
        outcome: outcome_word.to_owned(),
        outcome_position: outcome.map(|(position, _)| Decimal(position)),
        creates_protected_ref: plan.creates_protected_ref,
        location: location(&plan.git, addresses, reference, new, plan.is_relayed, proven_leaf),
    };
    AttemptEnd::Committed { answer: Box::new(answer), failure }
}

/// The failure for an outcome other than `done`. Git accepted the push, but something else has moved the branch since.
pub(super) fn outcome_failure(branch: &GitRef, intent: IntentDigest, outcome: OutcomeKind) -> Option<Failure> {
    let GitRef { repository, reference } = branch;
    let text = match outcome {
        OutcomeKind::Done => return None,
        OutcomeKind::Failed => {
            format!("the git gate reports that {reference} of {repository} is not at the commit")
        }
        OutcomeKind::OutcomeUnknown => {
            format!("the git gate cannot tell whether the commit landed on {reference} of {repository}")
        }
    };
    let hint = format!("look at the branch, then run redlatch intent show {intent}");
    Some(Failure::new(ExitCode::Error, text).hint(hint))
}
