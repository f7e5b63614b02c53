//! Checks the name and the tip of a landing's branch, before an intent is frozen.
//!
//! These checks let a hopeless landing fail early. The git gate would refuse the same landings, but only after the
//! decision. One check also catches a new branch whose name is probably a typo for the default branch.

use redlatch_gate::push::{BRANCHES, is_like_an_id};
use redlatch_proto::v1;
use redlatch_types::Refusal;
use redlatch_types::records::{GitRef, TAGS, Text};

use super::plan::LandingPlan;
use super::rebase;
use crate::client::Client;
use crate::failure::{Failure, FailureCause};
use crate::git::{self, Git, ObjectId, USUAL_DEFAULTS};
use crate::intent::cause::RefusalCause;
use crate::intent::request_end::already_contained;
use crate::progress::Reporter;
use crate::{clone, escape};

/// The full name of the branch or tag in `--ref`.
///
/// # Errors
/// [`Failure`] if it is no valid name of a branch.
pub(super) fn name(git: &Git, typed: &str) -> Result<Text, Failure> {
    let invalid =
        |what: String| Failure::usage(format!("--ref: {what}")).hint("name a branch, such as main or refs/heads/main");
    let name = Text::new(&git::full_ref(typed)).map_err(|error| invalid(error.to_string()))?;
    let short = [BRANCHES, TAGS].iter().find_map(|it| name.as_str().strip_prefix(it));
    let is_branch = short.is_some_and(|short| short != "HEAD" && !short.split('/').any(is_like_an_id))
        && (is_plain(name.as_str()) || git.run(&["check-ref-format", name.as_str()]).is_ok());
    if is_branch { Ok(name) } else { Err(invalid(format!("{typed:?} is not the name of a branch"))) }
}

/// Whether a name is so plain that it is certainly a valid ref. That saves a call of `git check-ref-format`.
fn is_plain(name: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    name.split('/').all(|part| !part.is_empty() && part.chars().all(is_plain))
}

pub(super) struct BranchPosition {
    /// The current tip. Empty if the branch does not exist.
    pub(super) tip: Vec<u8>,
    pub(super) in_journal: v1::ResourceResponse,
}

/// Returns where the branch is.
///
/// `read_tip` reads the tip from the repository. It is not called if `listed_tip`, which was read earlier, equals
/// the journal's tip.
///
/// Fails if the journal and the repository disagree, with one exception. `is_built` says that the git gate builds the
/// commit. If another landing is just moving the branch, the difference is then harmless, and the journal's tip is
/// used.
pub(super) async fn state(
    client: &Client,
    branch: &GitRef,
    listed_tip: Option<Vec<u8>>,
    is_built: bool,
    read_tip: impl FnOnce() -> Result<Option<ObjectId>, Failure>,
) -> Result<BranchPosition, Failure> {
    let state = client.ask(async |left| client.nodes.resource(branch.id(), left).await);
    let state = state.await?;
    let tip = match listed_tip.filter(|it| state.head.as_ref() == Some(it)) {
        Some(tip) => tip,
        None => match (agreed_tip(&state, read_tip()?.as_ref(), &branch.reference), &state.head) {
            (Err(_), Some(earlier)) if is_built && is_landing(client, branch, &state).await? => earlier.clone(),
            (tip, _) => tip?,
        },
    };
    Ok(BranchPosition { tip, in_journal: state })
}

/// Whether a landing has reserved the branch, or has moved it since the answer `before`.
async fn is_landing(client: &Client, branch: &GitRef, before: &v1::ResourceResponse) -> Result<bool, Failure> {
    let now = client.ask(async |left| client.nodes.resource(branch.id(), left).await).await?;
    Ok(now.reserved_by.is_some() || now.store_version != before.store_version)
}

/// The current tip of the branch. The journal and the repository must agree, if the journal has a tip for it.
fn agreed_tip(
    resource_state: &v1::ResourceResponse,
    current_tip: Option<&ObjectId>,
    reference: &Text,
) -> Result<Vec<u8>, Failure> {
    let current_tip = current_tip.map_or(Vec::new(), |id| id.bytes().to_vec());
    match &resource_state.head {
        Some(tip) if *tip != current_tip => {
            let text = format!(
                "refused: {}: the branch head is {} in the journal, but {} in the repository",
                Refusal::StaleHead.code(),
                hex_or_nothing(tip),
                hex_or_nothing(&current_tip)
            );
            let failure = Failure::of_refusal(Refusal::StaleHead, text);
            Err(match resource_state.reserved_by {
                Some(_) => failure.caused_by(FailureCause::LandingUnreported).hint(
                    "another landing has just moved the branch: rebase on it, and land again; if this repeats, run \
                    redlatch gate reconcile on the repository's host",
                ),
                None => failure.caused_by(FailureCause::Drift).hint(format!(
                    "check --repo; if the branch moved without its git gate, persons can accept that: an operator runs \
                    redlatch propose adopt {reference} in a clone"
                )),
            })
        }
        _ => Ok(current_tip),
    }
}

fn hex_or_nothing(id: &[u8]) -> String {
    if id.is_empty() { "nothing".to_owned() } else { hex::encode(id) }
}

/// Checks that there is something to land.
///
/// # Errors
/// [`Failure`] if the commit is the tip of the branch.
pub(super) fn check_moves(plan: &LandingPlan<'_>) -> Result<(), Failure> {
    if plan.land.old != plan.land.new {
        return Ok(());
    }
    if plan.rebased_from.is_some() {
        return Err(already_contained());
    }
    Err(RefusalCause::new(Refusal::UnlandableCandidate, FailureCause::AlreadyLanded).failure())
}

/// Refuses to create a branch whose name looks like a typo for the default branch, or is that of a tag in the clone.
///
/// # Errors
/// [`Failure`] that names the default branch, and the option that creates the branch anyway.
pub(super) fn check_new_name(git: &Git, remote: &str, reference: &str) -> Result<(), Failure> {
    let Some(name) = reference.strip_prefix(BRANCHES) else {
        return Ok(());
    };
    if git.run(&["show-ref", "--verify", "--quiet", &format!("{TAGS}{name}")]).is_ok() {
        let name = escape::value(name);
        return Err(RefusalCause::over(
            Refusal::UnlandableCandidate,
            format!("{name} is a tag of this clone, and no branch"),
        )
        .failure()
        .caused_by(FailureCause::BranchNameSlip)
        .hint(format!("land the tag with --ref {TAGS}{name} --ask, or add --new-branch to create a branch {name}")));
    }
    let Some((default, _)) = clone::default_branch(git, remote)? else {
        return Ok(());
    };
    let default = default.strip_prefix(BRANCHES).unwrap_or(&default);
    if !is_typo(name, default, git.line(&["remote"])?.lines()) {
        return Ok(());
    }
    let name = escape::value(name);
    let default = escape::value(default);
    let what =
        format!("the repository has no branch {name}, and that name looks like a slip of its default branch {default}");
    Err(RefusalCause::over(Refusal::UnlandableCandidate, what)
        .failure()
        .caused_by(FailureCause::BranchNameSlip)
        .hint(format!("land with --ref {default}, or add --new-branch to create {name}")))
}

/// Whether `name` probably means the default branch: it has a remote's name in front, another letter case or one wrong
/// letter, or both names are usual for a default branch.
pub(super) fn is_typo<'a>(name: &str, default: &str, remotes: impl Iterator<Item = &'a str>) -> bool {
    let tracking = name.strip_prefix("remotes/").unwrap_or(name);
    let mut remotes = remotes.chain(["origin", "upstream"]);
    let local = remotes.find_map(|remote| tracking.strip_prefix(remote)?.strip_prefix('/'));
    let name = local.unwrap_or(name).to_lowercase();
    let default = default.to_lowercase();
    if name == "head" || [&name, &default].iter().all(|branch| USUAL_DEFAULTS.contains(&branch.as_str())) {
        return true;
    }
    // Strip the common start and the common end. One edit leaves at most one letter of each name, or two swapped ones.
    let mut typed = name.as_bytes();
    let mut meant = default.as_bytes();
    while let ([a, typed_rest @ ..], [b, meant_rest @ ..]) = (typed, meant)
        && a == b
    {
        typed = typed_rest;
        meant = meant_rest;
    }
    while let ([typed_rest @ .., a], [meant_rest @ .., b]) = (typed, meant)
        && a == b
    {
        typed = typed_rest;
        meant = meant_rest;
    }
    let is_one_edit = match (typed, meant) {
        ([] | [_], [] | [_]) => true,
        ([a, b], [c, d]) => (a, b) == (d, c),
        _ => false,
    };
    // A difference in a digit is no typo: such names mean different versions.
    is_one_edit && !typed.iter().chain(meant).any(u8::is_ascii_digit)
}

/// Gives a shallow clone the tip that the commit is compared with, and the history between the two.
///
/// # Errors
/// [`Failure`] if the gated repository cannot be read.
pub(super) fn complete_history(plan: &LandingPlan<'_>, reporter: &Reporter) -> Result<(), Failure> {
    if !plan.was_shallow || !plan.git.is_shallow() {
        return Ok(());
    }
    let base = if plan.creates_ref() {
        clone::default_branch(&plan.git, plan.remote)?
    } else {
        Some((plan.land.resource.reference.to_string(), plan.land.old.0.clone()))
    };
    if let Some((reference, tip)) = base
        && let Some((tip, format)) = ObjectId::of_bytes(&tip)
    {
        rebase::fetch(&plan.git, plan.remote, &reference, &tip, format)?;
        // The gate may have the missing history under another ref. If it does not, the push fails.
        if let Err(failure) = rebase::deepen(&plan.git, &tip, &plan.commit, reporter) {
            reporter.notice(format!("warning: {}", failure.text));
        }
    }
    Ok(())
}

/// Checks that the landing moves the branch forward.
///
/// # Errors
/// [`Failure`] if the branch contains the commit already, or if the commit is not based on its tip.
pub(super) fn check_moves_forward(plan: &LandingPlan<'_>) -> Result<(), Failure> {
    let git = &plan.git;
    let commit = &plan.commit;
    let Some(tip) = ObjectId::parse(&hex::encode(&plan.land.old.0), plan.format) else {
        return Ok(());
    };
    if plan.land.resource.is_tag() {
        return Err(RefusalCause::over(Refusal::UnlandableCandidate, "the tag exists, and a tag never moves")
            .failure()
            .hint("choose another name"));
    }
    let is_based = git.is_ancestor(&tip, commit);
    // `is_ancestor` fails if the clone lacks the tip. That case is handled below. Any other failure is an error.
    let has_tip = is_based.is_ok() || git.resolve(&tip.to_string(), plan.format).is_ok();
    if has_tip && is_based? {
        return Ok(());
    }
    if has_tip && git.is_ancestor(commit, &tip)? {
        let what = format!("the branch already contains the commit, and its head is {tip}");
        let failure = RefusalCause::over(Refusal::StaleHead, what).failure();
        return Err(failure.caused_by(FailureCause::AlreadyLanded).hint("there is nothing to land"));
    }
    // A shallow clone may lack the history that would answer this. Leave the test to the verifiers and the gate.
    if git.is_shallow() && (!has_tip || git.is_cut_between(&tip, commit)?) {
        return Ok(());
    }
    let details = format!(" to {tip}, and the commit is not based on that");
    Err(RefusalCause::new(Refusal::StaleHead, FailureCause::BranchMoved).and(&details).failure())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::work::land::Land;
    use crate::work::land::retries::{FailedAttempt, Retries, RetryDecision};

    #[test]
    fn a_drift_counts_as_a_race_only_once() {
        let differing = |reserved_by| {
            let state = v1::ResourceResponse { head: Some(vec![1; 20]), reserved_by, ..Default::default() };
            agreed_tip(&state, None, &Text::lossy("refs/heads/main")).expect_err("the heads differ")
        };
        let (drift, unreported) = (differing(None), differing(Some(vec![2; 32])));
        let moved = RefusalCause::new(Refusal::StaleHead, FailureCause::BranchMoved).failure();
        let landed = RefusalCause::new(Refusal::StaleHead, FailureCause::AlreadyLanded).failure();
        let mut retries = Retries::new(&Land { rebase: true, ..Land::new("", "main", "HEAD") });
        let attempts = [&drift, &drift, &unreported, &unreported, &moved, &drift, &landed];
        let races = attempts.map(|it| retries.after(&FailedAttempt::from(it.clone())) == RetryDecision::AfterPause);
        assert_eq!(races, [true, false, true, true, true, true, false]);
    }
}
