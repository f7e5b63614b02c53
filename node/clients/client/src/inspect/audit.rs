//! `redlatch audit`: proves offline that each move of a branch was decided.
//!
//! A git gate publishes journal receipts as files in the ref `refs/redlatch/receipts`. The audit verifies these files
//! in a clone, joins their leaves into landings, adoptions and rollbacks, and compares these moves with the
//! commits of the branch. The arrows name the submodules:
//!
//! ```text
//!   journal ──publish──▶ refs/redlatch/receipts ──files, trust policy──▶ leaves ──moves──▶ compare ◀── commit graph
//! ```
//!
//! On a forge, every agent can write to that ref. So the gate and the auditor both accept a receipt only if it meets
//! the trust policy.

mod compare;
mod fetch;
mod files;
mod moves;
mod publish;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

use redlatch_base::exit::ExitCode;
use redlatch_types::checkpoint::DeploymentStage;
use redlatch_types::event::Event;
use redlatch_types::policy::Policy;
use redlatch_types::records::{GitRef, Text};
use redlatch_types::time::rfc3339;
use redlatch_types::{Name, PublicKey};

use crate::answer::AuditedBranch;
use crate::config::read_policy;
use crate::failure::{Failure, FailureWithAnswer};
use crate::git::{Git, GitError, full_ref};
use crate::receipt::Rejection;
use compare::{BranchMove, CommitGraph};
pub use fetch::fetch_receipts;
use files::ReceiptFile;
use moves::ProvenLeaves;
pub use publish::ReceiptPublisher;

/// The ref in which a gate publishes the receipts of its repository.
pub const RECEIPTS: &str = "refs/redlatch/receipts";

/// What an audit does not prove. Every answer lists these limits.
const LIMITS: [&str; 2] = [
    "a later stop, which may have ordered a rollback: redlatch status shows stops",
    "that this clone is up to date: an older branch with its older receipts passes too",
];

/// How many of the newest receipts an audit with `since` reads at first.
const RECENT_RECEIPTS_MIN: usize = 64;

const ONE_SERVER_LIMIT: &str = "that the administrator of the one server has forged no decision";

/// What to audit.
#[derive(Clone, Debug)]
pub struct BranchAudit {
    /// The clone.
    pub source: PathBuf,
    /// A branch of the clone, such as `main` or `origin/main`, or a full ref.
    pub branch: String,
    /// The trust policy.
    pub policy: PathBuf,
    /// The commit at which the audit begins. The auditor accepts it and its ancestors without proof. Default: the
    /// commit before the first decided move.
    pub since: Option<String>,
    /// The repository's name in the journal. Default: the only one that the receipts name.
    pub repository: Option<Name>,
}

struct AuditedRef {
    /// The full name of the ref in the gated repository.
    reference: String,
    /// The ref's commit in the clone.
    tip: String,
}

/// A completed answer, and the moves that its receipts prove.
struct AuditResult {
    answer: AuditedBranch,
    moves: Vec<BranchMove>,
}

impl BranchAudit {
    /// Compares the branch with the receipts in the clone. Asks no node and no remote.
    ///
    /// # Errors
    /// [`FailureWithAnswer`] if the branch is not proven; the error then has the answer. If the clone cannot be audited
    /// at all, the error has no answer.
    pub async fn run(&self) -> Result<AuditedBranch, FailureWithAnswer<AuditedBranch>> {
        let answer = self.answer().await?;
        let failure = (!answer.proven).then(|| {
            let commits = answer.unproven.len();
            let problems = answer.problems.len();
            let text =
                format!("{} is not proven (commits without proof: {commits}, problems: {problems})", answer.reference);
            Failure::new(ExitCode::Error, text).hint(next_step(&answer))
        });
        FailureWithAnswer::unless(failure, answer)
    }

    async fn answer(&self) -> Result<AuditedBranch, Failure> {
        let policy = read_policy(&self.policy)?;
        // Switch off git's grafts, because a graft would hide the real parents of a commit.
        let git = Git::in_folder(&self.source).with("GIT_GRAFT_FILE", "/dev/null");
        if git.is_shallow() {
            return Err(
                Failure::usage("a shallow clone hides commits, so it cannot be audited").hint("git fetch --unshallow")
            );
        }
        let AuditedRef { reference, tip } = self.find_branch(&git)?;
        let since = self.since.as_ref().map(|name| self.find_since(&git, name, &tip)).transpose()?;
        let receipts = commit_of(&git, RECEIPTS)?
            .ok_or_else(|| Failure::usage("this clone has no journal receipts").hint(fetch_hint()))?;
        let empty_answer = || AuditedBranch {
            origin: policy.origin().to_string(),
            reference: reference.clone(),
            since: since.clone(),
            head: tip.clone(),
            limits: LIMITS.map(str::to_owned).into(),
            ..AuditedBranch::default()
        };
        let listing_failure = |error: GitError| match git.promisor() {
            Some(_) => Failure::usage("this partial clone lacks the files of the receipts")
                .hint("clone again without --filter"),
            None => error.into(),
        };
        // The newest receipts suffice if they prove every move after a landing that the auditor accepts. Any doubt makes
        // the audit read more, and at last everything.
        let mut count = RECENT_RECEIPTS_MIN;
        while let Some(since) = &since
            && let Some(recent) = files::newest(&git, &receipts, count).await.map_err(listing_failure)?
        {
            let accepted =
                git.run(&[&CommitGraph::REV_LIST[..], &[&format!("--max-count={count}"), since, "--"]].concat())?;
            let later = git.run(&[&CommitGraph::REV_LIST[..], &[&tip, "--not", since, "--"]].concat())?;
            let graph = CommitGraph::parse(&String::from_utf8_lossy(&[accepted, later].concat()));
            let AuditResult { answer, moves } = self.judge(&git, &policy, &graph, &recent, empty_answer())?;
            if answer.proven && graph.accepts_a_landing(since, &moves) {
                return Ok(answer);
            }
            count *= 4;
        }
        let graph = CommitGraph::parse(&String::from_utf8_lossy(
            &git.run(&[&CommitGraph::REV_LIST[..], &[&tip, "--"]].concat())?,
        ));
        let all = files::list(&git, &receipts, &[]).await.map_err(listing_failure)?;
        Ok(self.judge(&git, &policy, &graph, &all, empty_answer())?.answer)
    }

    /// Resolves the commit at which the audit begins. It must be an ancestor of `tip`.
    fn find_since(&self, git: &Git, name: &str, tip: &str) -> Result<String, Failure> {
        if let Some(since) = commit_of(git, name)?
            && git
                .run(&[&CommitGraph::REV_LIST[..], &["--max-count=1", &since, "--not", tip, "--"]].concat())?
                .is_empty()
        {
            return Ok(since);
        }
        Err(Failure::usage(format!("{name} is not a commit of {}", self.branch))
            .hint("if the branch had this commit, it was moved back: audit it since an earlier commit"))
    }

    /// Compares the graph with the moves that these files prove.
    fn judge(
        &self,
        git: &Git,
        policy: &Policy,
        graph: &CommitGraph,
        listed: &[ReceiptFile],
        mut answer: AuditedBranch,
    ) -> Result<AuditResult, Failure> {
        let leaves = read_leaves(git, policy, listed, &mut answer)?;
        let mut repositories = leaves.repositories();
        if let Some(named) = &self.repository {
            if let Some(other) = repositories.first()
                && !repositories.contains(named)
            {
                return Err(Failure::new(
                    ExitCode::Error,
                    format!("the receipts are for {other}, and not for {named}"),
                )
                .hint("--repository takes the name in the organism, which can differ from the one on the forge"));
            }
            repositories = [named.clone()].into();
        }
        if repositories.len() > 1 {
            return Err(
                Failure::usage("the receipts name several repositories").hint("name this one with --repository")
            );
        }
        let branch =
            repositories.pop_first().map(|repository| GitRef { repository, reference: Text::lossy(&answer.reference) });
        answer.repository = branch.as_ref().map(|it| it.repository.to_string());
        let moves = branch.map(|it| leaves.moves(&it, policy.origin())).unwrap_or_default();
        compare::compare(graph, &moves, &mut answer);
        answer.one_server =
            policy.origin().stage == DeploymentStage::OneServer || answer.moves.iter().any(|it| it.one_server);
        if answer.one_server {
            answer.limits.push(ONE_SERVER_LIMIT.to_owned());
        }
        Ok(AuditResult { answer, moves })
    }

    /// Only full names of refs are looked up, so that a tag of the same name cannot take the place of the branch.
    fn find_branch(&self, git: &Git) -> Result<AuditedRef, Failure> {
        let typed = &self.branch;
        let names = [format!("refs/remotes/{typed}"), full_ref(typed), format!("refs/remotes/origin/{typed}")];
        // Fails if the folder is not a git repository.
        git.format()?;
        for name in names {
            if let Ok(id) = git.line(&["show-ref", "--verify", "--hash", &name]) {
                let tracked = name.strip_prefix("refs/remotes/").and_then(|it| it.split_once('/'));
                let reference = tracked.map_or(name.clone(), |(_, branch)| format!("refs/heads/{branch}"));
                return Ok(AuditedRef { reference, tip: git.named_commit(&id)?.0.to_string() });
            }
        }
        Err(Failure::usage(format!("this clone has no branch {typed}")).hint("git branch --all lists the branches"))
    }
}

/// What to do about receipts that do not meet the trust policy.
const POLICY_ADVICE: &str = "after a change of the nodes or a recovery, run redlatch trust-policy update";

/// Returns advice for a branch that is not proven.
fn next_step(answer: &AuditedBranch) -> String {
    let open = answer.moves.iter().filter(|step| step.kind == compare::OPEN_ROLLBACK && step.closed_by.is_none());
    let intents = Vec::from_iter(open.map(|it| &it.intent));
    match intents.first() {
        // Each open rollback adds one problem. So equal counts mean that open rollbacks are the only problems.
        Some(intent) if answer.unproven.is_empty() && intents.len() == answer.problems.len() => format!(
            "redlatch red show says why the rollback is open; if it has failed, run this after the reset: redlatch land \
             --revert {intent}"
        ),
        _ if answer.problems.iter().any(|it| it.contains(POLICY_ADVICE)) => POLICY_ADVICE.to_owned(),
        _ => format!("if the clone may be behind, update the branch and {}", fetch_hint()),
    }
}

fn fetch_hint() -> String {
    format!("fetch the receipts: git fetch origin +{RECEIPTS}:{RECEIPTS}")
}

/// Returns the id of the commit that `name` refers to, or `None` if the clone has no such commit.
fn commit_of(git: &Git, name: &str) -> Result<Option<String>, GitError> {
    match git.named_commit(name) {
        Err(GitError::NoCommit(_)) => Ok(None),
        found => Ok(Some(found?.0.to_string())),
    }
}

/// One line for each party that the root has replaced in this leaf.
fn replaced_parties(position: u64, event: &Event) -> Vec<String> {
    let Event::RootActed { act, .. } = event else {
        return Vec::new();
    };
    let list = |keys: &[PublicKey]| Vec::from_iter(keys.iter().map(ToString::to_string)).join(" ");
    let parties = act.replacement().into_iter().flat_map(|it| it.parties);
    parties
        .map(|party| {
            let keys = format!("old keys [{}], new keys [{}]", list(&party.old_keys), list(&party.new_keys));
            format!("{}/{} in leaf {position}: {keys}", party.role, party.name)
        })
        .collect()
}

/// Verifies the listed receipts, and returns the leaves that they prove. Adds to `answer` the rejected receipts,
/// the replaced parties, and the time of the latest receipt.
fn read_leaves(
    git: &Git,
    policy: &Policy,
    listed: &[ReceiptFile],
    answer: &mut AuditedBranch,
) -> Result<ProvenLeaves, Failure> {
    let mut leaves = ProvenLeaves::default();
    let mut time_s = None;
    let mut unmet = Vec::new();
    files::verify(git, listed, policy, |file, verdict| match verdict {
        Ok(leaf) => {
            time_s = time_s.max(Some(leaf.time_s));
            answer.replaced.extend(replaced_parties(leaf.position, &leaf.event));
            leaves.add(leaf.position, leaf.event);
        }
        Err(Rejection::Invalid(reason)) => answer.problems.push(format!("{}: {reason}", file.path)),
        Err(Rejection::PolicyNotMet(reason)) => unmet.push(format!("{}: {reason}", file.path)),
    })?;
    if let Some(first) = unmet.first() {
        let count = unmet.len();
        answer.problems.push(format!("{first} (receipts that do not meet the policy: {count}; {POLICY_ADVICE})"));
    }
    answer.seen_at = time_s.map(|it| rfc3339(it.saturating_mul(1_000)));
    Ok(leaves)
}
