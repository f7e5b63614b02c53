//! Turns the arguments of `land` into a plan, in three stages.
//!
//! The `LandingTarget` is resolved once. Each attempt then makes a `LandingCandidate` by any local rebase or merge.
//! Last, the attempt makes a `LandingPlan`, which adds the current state of the journal and of the branch.

use std::collections::BTreeSet;

use redlatch_types::records::{GitRef, LandPayload, LandingMethod, PullRequestLink};
use redlatch_types::{Bytes, Canonical, Digest, SubjectId};

use super::plan::{LandingCaller, LandingOrigin, LandingPlan};
use super::relayed::PullRequestCandidate;
use super::retries::AttemptOptions;
use super::route::{self, AllowedRoutes};
use super::{Land, branch, evidence, rebase, relayed, resume};
use crate::client::TIME_LIMIT_MAX;
use crate::clone::{self, GatedRemote};
use crate::environment::together;
use crate::failure::Failure;
use crate::git::{Git, GitError, ObjectFormat, ObjectId};
use crate::lost_changes;
use crate::push;
use crate::work::mission;

/// The repository, branch and commit that the arguments mean. They are the same for all attempts.
pub(super) struct LandingTarget<'a> {
    arguments: &'a Land,
    /// The caller's clone.
    git: Git,
    format: ObjectFormat,
    was_shallow: bool,
    remote: GatedRemote,
    branch: GitRef,
    /// The tip of the branch, if the caller named no branch and `git ls-remote` listed the tip during the search.
    listed_tip: Option<Vec<u8>>,
    /// The commit that the caller has named.
    commit: ObjectId,
}

/// The commit that one attempt sends to the gate.
pub(super) struct LandingCandidate {
    commit: ObjectId,
    /// The commit that the caller has named, if `commit` is a rebase of it.
    rebased_from: Option<ObjectId>,
    pull_request: Option<PullRequestLink>,
    /// The gate whose service can take the landing.
    queue_gate: Option<SubjectId>,
    /// Whether the gate's service builds the commit that lands, so that this process does not rebase or merge.
    is_built_by_gate: bool,
    /// Whether this is the first attempt. After it, the target's listed tip is stale.
    is_first: bool,
}

impl<'a> LandingTarget<'a> {
    /// Resolves the arguments, and takes the missing ones from the caller's clone. A name such as HEAD is turned
    /// into a commit id, because the name may mean another commit later.
    pub(super) fn resolve(caller: &LandingCaller, arguments: &'a Land) -> Result<LandingTarget<'a>, Failure> {
        let LandingCaller { client, signer, rules } = caller;
        let git = Git::in_folder(&arguments.source).with_lazy_fetch();
        let find_branch = || -> Result<_, Failure> {
            let (remote, mut own) = together(
                || GatedRemote::find(client, signer, rules, &git, arguments.repository.as_ref(), &arguments.repo),
                || if arguments.reference.is_empty() { clone::own_refs(&git) } else { Vec::new() },
            );
            let remote = remote?;
            if !arguments.reference.is_empty() {
                return Ok((remote, arguments.reference.clone(), None));
            }
            let protection = rules.constitution.protection_of(&remote.name);
            // Use a ref of the current branch only if it is protected, and never for a pull request.
            own.retain(|reference| arguments.pull_request.is_none() && protection.covers(reference));
            let clone::RemoteBranch { name: reference, tip: listed_tip } =
                clone::branch_or_default(&git, &remote.address, own)?;
            Ok((remote, reference, listed_tip))
        };
        let lands_head = arguments.commit == "HEAD" && arguments.pull_request.is_none() && arguments.intent.is_none();
        let inspect_clone = || {
            let finished = if lands_head { lost_changes::check_finished(&git) } else { Ok(()) };
            (git.named_commit(&arguments.commit), git.is_shallow(), finished)
        };
        let (found_branch, (named_commit, was_shallow, finished)) = together(find_branch, inspect_clone);
        let (commit, format) = named_commit.map_err(no_source)?;
        finished?;
        let (remote, reference, listed_tip) = found_branch?;
        let needs_exact_commit =
            !arguments.evidence.is_empty() || arguments.intent.is_some() || arguments.event_id.is_some();
        if arguments.rebase && needs_exact_commit {
            return Err(Failure::usage(
                "--rebase makes another commit, so it takes no --evidence, --intent or --event-id",
            ));
        }
        let branch = GitRef { repository: remote.name.clone(), reference: branch::name(&git, &reference)? };
        Ok(LandingTarget { arguments, git, format, was_shallow, remote, branch, listed_tip, commit })
    }

    /// Merges or rebases the commit, unless a gate's service does that. A retry begins with the previous candidate.
    pub(super) async fn candidate(
        &self,
        caller: &LandingCaller,
        allowed: AllowedRoutes,
        previous: Option<&LandingCandidate>,
    ) -> Result<LandingCandidate, Failure> {
        let LandingTarget { arguments, git, remote, branch, .. } = self;
        let original = previous.map_or(&self.commit, |it| &it.commit);
        let queue_gate = route::queue_gate(caller, arguments, allowed, branch, original).await?;
        let is_built_by_gate = queue_gate.is_some() && arguments.queued_method() != LandingMethod::Exact;

        let reporter = caller.client.reporter();
        let mut commit = original.clone();
        let mut pull_request = None;
        if let Some(number) = arguments.pull_request {
            let PullRequestCandidate { link, commit: merged } =
                relayed::candidate(git, remote, &caller.rules, number, &branch.reference, reporter)?;
            commit = match ObjectId::of_bytes(&link.head.0) {
                Some((head, _)) if is_built_by_gate => head,
                _ => merged,
            };
            pull_request = Some(link);
        }
        if arguments.rebase && !is_built_by_gate {
            commit =
                rebase::on_branch(git, &remote.address, branch.reference.as_str(), &commit, self.format, reporter)?;
        }
        let mut rebased_from = previous.and_then(|it| it.rebased_from.clone());
        if commit != *original {
            // Fails unless the clone has the new commit.
            git.commit(&commit, self.format)?;
            rebased_from = arguments.rebase.then(|| self.commit.clone());
        }
        Ok(LandingCandidate {
            commit,
            rebased_from,
            pull_request,
            queue_gate,
            is_built_by_gate,
            is_first: previous.is_none(),
        })
    }

    /// Checks the candidate against the journal and the branch, and reads its evidence.
    pub(super) async fn plan(
        &self,
        caller: &LandingCaller,
        candidate: &LandingCandidate,
        options: AttemptOptions,
    ) -> Result<LandingPlan<'_>, Failure> {
        let LandingCaller { client, signer, rules } = caller;
        let LandingTarget { arguments, git, remote, branch, .. } = self;
        let commit = &candidate.commit;
        let request_digest = self.request_digest(commit);
        let (command, first_outcome) = client.request(signer, options.event_id, request_digest).await?;
        let mut is_reserved = false;
        let (origin, land) = match resume::earlier(client, first_outcome, options.intent, branch, commit).await? {
            // An earlier push may have moved the branch already, so its current tip does not matter.
            Some(earlier) => (earlier.origin, earlier.land),
            None => {
                if let Some(mission) = arguments.mission {
                    mission::check_landing(client, mission, arguments.step, branch.id()).await?;
                }
                let listed_tip = if candidate.is_first { self.listed_tip.clone() } else { None };
                let read_tip = || push::remote_tip(git, &remote.address, branch.reference.as_str(), self.format);
                let branch::BranchPosition { tip: old, in_journal: state } =
                    branch::state(client, branch, listed_tip, candidate.is_built_by_gate, read_tip).await?;
                is_reserved = state.reserved_by.is_some();
                let land =
                    LandPayload { resource: branch.clone(), old: Bytes(old), new: Bytes(commit.bytes().to_vec()) };
                (LandingOrigin::New { command, store_version: state.store_version }, land)
            }
        };
        let evidence = evidence::read(&arguments.evidence, &land, client.genesis.organism_id(), &rules.subjects)?;
        Ok(LandingPlan {
            arguments: self.arguments,
            git: git.clone(),
            format: self.format,
            was_shallow: self.was_shallow,
            remote: &remote.address,
            is_relayed: rules.relayed.contains(land.resource.repository.as_str()),
            creates_protected_ref: land.old.0.is_empty() && rules.constitution.protects(&land.resource),
            land,
            is_reserved,
            commit: commit.clone(),
            rebased_from: candidate.rebased_from.clone(),
            evidence,
            origin,
            request_digest,
            wait: options.wait.map(|it| it.min(TIME_LIMIT_MAX)),
            is_durable: options.is_durable,
            waived: Vec::from_iter(BTreeSet::from_iter(arguments.waive.clone())),
            pull_request: candidate.pull_request.clone(),
            queue_gate: candidate.queue_gate.clone(),
        })
    }

    /// The digest by which a repeated command is recognised as the same request. It covers the resolved branch, commit
    /// and mission, so it does not depend on how the user has spelled them.
    fn request_digest(&self, commit: &ObjectId) -> Digest {
        let mut content = [self.branch.to_canonical(), commit.bytes().to_vec()].concat();
        content.extend(self.arguments.mission.iter().flat_map(|it| it.0.to_be_bytes()));
        Digest::of(&content)
    }
}

/// Converts an error of the first git call in the caller's clone. If the error has no hint, this adds the hint that
/// the folder must be a git repository.
pub(super) fn no_source(error: GitError) -> Failure {
    let failure = Failure::from(error);
    match failure.hint {
        Some(_) => failure,
        None => failure.hint("run this command in a git repository, or name one with --source"),
    }
}
