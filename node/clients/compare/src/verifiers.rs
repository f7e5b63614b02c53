//! Applies the rules of the evaluator `git`, with the settings of a new organism.

use redlatch_base::exit::ExitCode;
use redlatch_change::command::{Git, GitFault};
use redlatch_change::limits::ChangeLimits;
use redlatch_change::objects::{self, FolderId, Objects};
use redlatch_change::rules::{ChangeJudgement, ChangeRules, Symlinks};
use redlatch_client::answer::{PredictionReason, ReasonCause};
use redlatch_client::git::ObjectId;
use redlatch_client::{Failure, environment};

/// The memory limit of git, as in a verifier.
const MEMORY_BYTES_MAX: u64 = 1 << 30;

/// What verifiers would hold against `commit`. `repository` is the path of a git folder.
pub(crate) async fn objections(
    repository: &str,
    base: &ObjectId,
    commit: &ObjectId,
) -> Result<Vec<PredictionReason>, Failure> {
    let failed = |error: String| Failure::new(ExitCode::Error, format!("cannot read the change: {error}"));
    let rules = ChangeRules::new(&["**".to_owned()], &[], Symlinks::Inside, ChangeLimits::default());
    let rules = rules.map_err(|it| failed(it.to_string()))?;
    let ChangeJudgement { objections, is_only_too_large, .. } = match judge(&rules, repository, base, commit).await {
        Ok(judgement) => judgement,
        Err(fault) if fault.is_caused_by_commit() => {
            ChangeJudgement { objections: vec![fault.to_string()], ..ChangeJudgement::default() }
        }
        Err(fault) => return Err(failed(fault.to_string())),
    };
    let cause = if is_only_too_large { ReasonCause::TooLarge } else { ReasonCause::Rejected };
    Ok(objections.into_iter().map(|text| PredictionReason { cause, text, path: None }).collect())
}

async fn judge(
    rules: &ChangeRules,
    repository: &str,
    base: &ObjectId,
    commit: &ObjectId,
) -> Result<ChangeJudgement, GitFault> {
    let [base, commit] =
        [base, commit].map(|id| objects::ObjectId::new(id.bytes()).ok_or(GitFault::Unreadable("rev-parse")));
    let base = base?;
    let commit = commit?;
    let git = Git {
        folder: repository.into(),
        configuration: "/dev/null".into(),
        search_path: environment::text("PATH").unwrap_or_default(),
        protocols: String::new(),
        memory_bytes_max: MEMORY_BYTES_MAX,
        variables: vec![("GIT_DIR", repository.into())],
    };
    let mut objects = Objects::open(&git, commit.format(), FolderId::of(&git.folder)?)?;
    let change = rules.read(&mut objects, Some(&base), &commit).await?;
    Ok(rules.judge(Some(&base), &commit, &change))
}
