//! Checks that the commit in an agent's claim belongs to the repository that the mission's contract names. A runner
//! does this before it runs the contract's command.
//!
//! The commit must share history with a protected branch of that repository. It is not enough that the repository
//! contains the commit, because an agent can push any commit as a candidate.

use std::collections::BTreeSet;
use std::path::Path;

use redlatch_types::records::{GitRef, RefProtection, Text};
use redlatch_types::{Name, Refusal};

use crate::checkout::{self, source};
use crate::client::Client;
use crate::failure::Failure;
use crate::git::{Git, GitError};
use crate::in_force::InForce;
use crate::progress::Reporter;
use crate::work::mission::hints;

/// How many branches of a clone are compared with the journal, the newest first.
const BRANCHES_MAX: usize = 64;

/// Checks that a commit belongs to the named repository. The commit is read from `repo`, which can be
/// any clone.
///
/// # Errors
/// [`Failure`] if the commit does not belong to that repository, or if the runner cannot tell.
pub(super) async fn check(client: &Client, repository: &Name, repo: &str, commit: &str) -> Result<(), Failure> {
    let rules = client.in_force().await?;
    let protection = rules.constitution.protection_of(repository);
    if let Some(git) = source::folder(repo).as_deref().map(Git::in_folder) {
        if git.format().is_err() {
            return Err(Failure::usage(format!("{repo} is no git repository")).hint("name a clone with --repo"));
        }
        if meets_journal_tip(client, &git, commit, &protection).await? {
            return Ok(());
        }
    }
    let address = known_address(client, &rules, repository).ok_or_else(|| {
        Failure::usage(format!("cannot tell whether commit {commit} is of the repository {repository}")).hint(format!(
            "fetch the last landing into this clone, or set `missions.repositories.{repository}` in the runner's \
             configuration to the path or URL of {repository}"
        ))
    })?;
    let work = tempfile::tempdir().map_err(GitError::Start)?;
    let (id, format) = source::commit(commit, repo, &Reporter::default())?;
    checkout::clone_commit(work.path(), repo, &id, format, None, &Reporter::default())?;
    objection(work.path(), commit, &address, &protection)?.map_or(Ok(()), Err)
}

/// Returns the reason why a commit does not belong to the repository at `address`, or `None` if there is no objection.
/// `work` is the folder in which [`checkout::clone_commit`] has made a clone.
///
/// A repository without a protected branch has no history yet, so any commit is accepted: it may be the first one.
pub(super) fn objection(
    work: &Path,
    commit: &str,
    address: &str,
    protection: &RefProtection,
) -> Result<Option<Failure>, Failure> {
    let git = Git::in_folder(&work.join("tree"));
    if git.run(&["cat-file", "-e", commit]).is_err() {
        // The fetch of the commit has failed. No command can run then, and that failure is reported as the reason.
        return Ok(None);
    }
    let listed = source::refs(address, &["HEAD".to_owned(), "refs/heads/*".to_owned()])?;
    let default = listed.iter().find(|(name, _)| name == "HEAD").map(|(_, id)| id);
    let protected = listed.iter().filter(|(name, _)| name.starts_with("refs/heads/") && protection.covers(name));
    let mut tips = Vec::from_iter(protected.map(|(_, id)| id));
    // The default branch comes first.
    tips.sort_by_key(|id| Some(*id) != default);
    for tip in &tips {
        // The answer is also `false` if the clone merely lacks the tip. So fetch the tip, and ask again.
        if !shares_history(&git, commit, tip)? {
            checkout::fetch(git.folder(), address, tip, &Reporter::default())?;
        }
        if shares_history(&git, commit, tip)? {
            return Ok(None);
        }
    }
    Ok((!tips.is_empty()).then(|| {
        let repository = &protection.repository;
        let cause = format!("commit {commit} shares no history with a protected branch of {repository}");
        hints::because(Refusal::CandidateMismatch, &cause)
            .hint(format!("the agent claims a commit from a clone of {repository}"))
    }))
}

/// Whether two commits have a common ancestor. `false` if the clone lacks one of them.
fn shares_history(git: &Git, one: &str, other: &str) -> Result<bool, GitError> {
    Ok(git.output(&["merge-base", "--end-of-options", one, other])?.status.success())
}

/// Whether the commit shares history with the tip that the journal has recorded for a protected branch. Tries the
/// branches that the clone has, and also `main` and `master`.
async fn meets_journal_tip(
    client: &Client,
    git: &Git,
    commit: &str,
    protection: &RefProtection,
) -> Result<bool, Failure> {
    let listed =
        git.line(&["for-each-ref", "--sort=-committerdate", "--format=%(refname)", "refs/heads/", "refs/remotes/"])?;
    // Each line is `refs/heads/NAME` or `refs/remotes/REMOTE/NAME`.
    let names =
        listed.lines().filter_map(|line| line.strip_prefix("refs/heads/").or_else(|| line.splitn(4, '/').nth(3)));
    let names = BTreeSet::from_iter(names.take(BRANCHES_MAX).chain(["main", "master"]));
    let references = names.iter().map(|it| format!("refs/heads/{it}"));
    for reference in references.filter(|it| protection.covers(it)) {
        let branch = GitRef { repository: protection.repository.clone(), reference: Text::lossy(&reference) };
        let state = client.ask(async |left| client.nodes.resource(branch.id(), left).await).await?;
        if let Some(tip) = state.head.filter(|it| !it.is_empty())
            && shares_history(git, commit, &hex::encode(tip))?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The path or URL of the repository itself. Tries the configuration, then the folder beside the genesis of a
/// development organism, and then the URL with which persons have added the repository.
fn known_address(client: &Client, rules: &InForce, repository: &Name) -> Option<String> {
    let config = client.config();
    let beside_genesis = config.genesis.with_file_name(format!("repositories/{repository}.git"));
    let in_development_organism = || beside_genesis.is_dir().then(|| beside_genesis.display().to_string());
    let added = || Some(rules.repositories.iter().find(|it| it.name == *repository)?.url.to_string());
    config.address_of(repository.as_str()).map(str::to_owned).or_else(in_development_organism).or_else(added)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::git::ObjectFormat;

    #[test]
    fn only_a_commit_with_the_history_of_a_protected_branch_is_of_the_repository() {
        let folder = tempfile::tempdir().expect("a folder");
        let git = Git::init(folder.path(), ObjectFormat::Sha1).expect("git runs");
        let commit = |reference: &str, parent: Option<&str>| {
            let tree = git.line(&["mktree"]).expect("git runs");
            let mut arguments =
                vec!["-c", "user.name=a", "-c", "user.email=a@example.org", "commit-tree", "-m", reference, &tree];
            arguments.extend(parent.into_iter().flat_map(|it| ["-p", it]));
            let id = git.line(&arguments).expect("git runs");
            git.run(&["update-ref", reference, &id]).expect("git runs");
            id
        };
        let protection = RefProtection {
            repository: "demo".parse().expect("a name"),
            ref_prefixes: vec![Text::lossy("refs/heads/main")],
            allows_submodules: false,
        };
        let address = folder.path().display().to_string();
        let refusal = |commit: &str| {
            let (work, reporter) = (tempfile::tempdir().expect("a folder"), Reporter::default());
            let (id, format) = source::commit(commit, &address, &reporter).expect("an id");
            checkout::clone_commit(work.path(), &address, &id, format, None, &reporter).expect("fetched");
            objection(work.path(), commit, &address, &protection).expect("git runs").and_then(|it| it.refusal)
        };
        let foreign = commit("refs/heads/free", None);
        assert_eq!(refusal(&foreign), None, "the repository has no history yet");
        let first = commit("refs/heads/main", None);
        let candidate = commit("refs/redlatch/candidate/c", Some(&first));
        commit("refs/heads/main", Some(&first));
        assert_eq!(refusal(&candidate), None);
        assert_eq!(refusal(&foreign), Some(Refusal::CandidateMismatch));
    }
}
