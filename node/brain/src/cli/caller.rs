//! Adapts a question or its answer to the caller, for the brain's command line. It handles three cases: the caller is a
//! verifier, the target of `impact` is a git revision, or the caller's clone has work that has not landed and that the
//! service therefore cannot see.

use redlatch_brain_graph::{CallerFolder, IndexedRepository};
use redlatch_brain_model::{BrainAnswer, HitKind, Impact, Limit, LimitKind, Request};
use redlatch_client::{ExitCode, Failure};

use crate::local::{self, CloneWithCache};

const LACKS_SERVICE_COMMIT: &str = "the service sees only what has landed, and your clone lacks its commit: run `git fetch` and ask \
                      again, or add --local";

/// Moves the unconfirmed files, which a change may reach but need not, into the answer's hits. A verifier looks only at
/// hits, and prefers a false alarm to a missed file.
pub(super) fn for_verifier(answer: &mut BrainAnswer) {
    // If a file is in both lists, keep the unconfirmed entry, because its chain of dependencies is the shorter one.
    answer.hits.retain(|hit| answer.unconfirmed.iter().all(|it| it.anchor.path != hit.anchor.path));
    answer.hits.append(&mut answer.unconfirmed);
}

/// Passes `request` to `ask`. If the target of `impact` is a git revision, asks about that commit's change instead. A
/// symbol with exactly the same name takes precedence over the revision.
pub(super) fn with_revisions(
    folder: &CallerFolder<'_>,
    request: Request,
    ask: impl Fn(Request) -> Result<BrainAnswer, Failure>,
) -> Result<BrainAnswer, Failure> {
    let Request::Impact(Impact { target, limit }) = request.clone() else {
        return ask(request);
    };
    let name = target.trim();
    let Some(change) = folder.change_of(name) else {
        return ask(request);
    };
    let may_be_symbol = name != "HEAD" && name.chars().all(|letter| letter.is_alphanumeric() || letter == '_');
    if may_be_symbol {
        let mut answer = ask(request)?;
        if answer.hits.iter().any(|hit| hit.kind == HitKind::Target && hit.name.as_deref() == Some(name)) {
            let text = format!("{name} is also a commit: for its change, ask about {change}");
            answer.limits.push(Limit { kind: LimitKind::AmbiguousName, text });
            return Ok(answer);
        }
    }
    ask(Request::Impact(Impact { target: change, limit }))
}

/// Corrects the service's answer for work that has not landed, since the service knows only landed commits.
/// If the clone has further commits or uncommitted changes, returns the clone's own answer together with the service's
/// records (notes and locks). For `prove`, it adds the clone's hits to the service's answer instead.
pub(super) fn with_own_files(
    clone: &CloneWithCache,
    request: &Request,
    from_service: Result<BrainAnswer, Failure>,
    ask_clone: impl Fn(&Request) -> Result<BrainAnswer, Failure>,
) -> Result<BrainAnswer, Failure> {
    use Request::{Blocks, Context, Documents, North, Prove, Seek};
    let is_query =
        matches!(request, Seek(_) | North(_) | Context(_) | Request::Impact(_) | Prove(_) | Documents(_) | Blocks(_));
    if !is_query || clone.repository().work_tree().is_none() {
        return from_service;
    }
    let is_dirty = clone.work_tree().is_dirty();
    let mut from_service = match from_service {
        // The service refuses a question about lines or documents that exist only in the work tree, so ask the clone.
        Err(failure) if is_dirty && failure.code == ExitCode::Usage && matches!(request, Context(_) | Documents(_)) => {
            let mut answer = ask_clone(request)?;
            answer.limits.push(lag(format!("the notes of the service are missing: {}", failure.text)));
            return Ok(answer);
        }
        other => other?,
    };
    match (is_ahead(clone.repository(), &from_service.commit), is_dirty) {
        // The service has seen everything that the clone has.
        (Some(false), false) => {}
        // The clone lacks the service's commit, but has no unpushed work. Usually it is only behind. Add a warning
        // anyway, because a pushed commit need not have landed.
        (None, false) if is_pushed(clone.repository()) => {
            from_service.limits.push(lag(LACKS_SERVICE_COMMIT.to_owned()))
        }
        // The clone lacks the service's commit, and has work of its own. It may be a clone of another repository, so
        // keep the service's answer, but lower its verdict.
        (None, _) => {
            redlatch_brain_graph::warn_of_unseen_files(request, &mut from_service, LACKS_SERVICE_COMMIT.to_owned())
        }
        _ if matches!(request, Prove(_)) => return local::widen_proof(from_service, ask_clone),
        _ => {
            let mut from_clone = ask_clone(request)?;
            let text = format!(
                "your clone has answered; the service has chosen the notes and locks for commit {:.12}",
                from_service.commit
            );
            let is_about_records = |warning: &Limit| warning.kind == LimitKind::DegradedPersistence;
            from_clone.limits.extend(from_service.limits.into_iter().filter(is_about_records).chain([lag(text)]));
            return Ok(BrainAnswer {
                records: from_service.records,
                mission: from_service.mission,
                soul: from_service.soul,
                ..from_clone
            });
        }
    }
    Ok(from_service)
}

/// A warning that the answer has not seen the latest state.
fn lag(text: String) -> Limit {
    Limit { kind: LimitKind::Lag, text }
}

/// Whether `HEAD` has commits that `landed` lacks. `None` if the clone lacks that commit.
fn is_ahead(clone: &IndexedRepository, landed: &str) -> Option<bool> {
    let landed = clone.resolve(landed).ok()?.to_string();
    Some(clone.run(&["merge-base", "--is-ancestor", "HEAD", &landed], &[]).is_err())
}

/// Whether a remote-tracking branch contains `HEAD`.
fn is_pushed(clone: &IndexedRepository) -> bool {
    clone.run(&["rev-list", "-1", "HEAD", "--not", "--remotes", "--"], &[]).is_ok_and(|it| it.is_empty())
}

#[cfg(test)]
mod tests {
    use redlatch_brain_extract::InProcessExtractor;
    use redlatch_brain_memory::OrganismFacts;
    use redlatch_brain_model::Confidence;
    use serde_json::{Value, json};

    use super::*;

    /// A clone whose only caller of `main` is not committed.
    fn dirty_clone() -> (tempfile::TempDir, CloneWithCache) {
        let folder = tempfile::tempdir().unwrap();
        let script = "git init -q -b main && echo 'def main(): pass' >app.py && git add . && git commit -qm Start \
                      && echo 'from app import main; main()' >new.py";
        redlatch_fakes::git::script(folder.path(), script);
        let clone = CloneWithCache::open(folder.path(), None).unwrap();
        (folder, clone)
    }

    fn request(value: Value) -> Request {
        serde_json::from_value(value).unwrap()
    }

    fn ask(clone: &CloneWithCache, at: Option<&str>, request: &Request) -> Result<BrainAnswer, Failure> {
        let options = local::AnswerOptions {
            at,
            subject: Some("ann"),
            organism: OrganismFacts::default(),
            extractor: &InProcessExtractor,
        };
        clone.answer(request, &options)
    }

    fn sees_caller(answer: &BrainAnswer) -> bool {
        answer.hits.iter().any(|it| it.anchor.path == "new.py")
    }

    #[test]
    fn an_answer_of_the_service_does_not_reassure_a_dirty_clone() {
        let (_folder, clone) = dirty_clone();
        for question in [json!({"impact": {"target": "app.py"}}), json!({"prove": {"target": "app.py"}})].map(request) {
            let from_service = ask(&clone, Some("HEAD"), &question).unwrap();
            assert!(!sees_caller(&from_service) && from_service.verdict == Confidence::Verify);
            let fitted =
                |it: BrainAnswer| with_own_files(&clone, &question, Ok(it), |it| ask(&clone, None, it)).unwrap();
            assert!(sees_caller(&fitted(from_service.clone())) && sees_caller(&ask(&clone, None, &question).unwrap()));
            assert_eq!(fitted(BrainAnswer { commit: "1".repeat(40), ..from_service }).verdict, Confidence::Abstain);
        }
    }

    #[test]
    fn warns_a_clean_clone_that_lacks_the_commit_of_the_service() {
        let (folder, clone) = dirty_clone();
        let question = request(json!({"impact": {"target": "app.py"}}));
        for (script, verdict) in [
            ("git add . && git commit -qm Call", Confidence::Abstain),
            ("git update-ref refs/remotes/origin/topic HEAD", Confidence::Verify),
        ] {
            redlatch_fakes::git::script(folder.path(), script);
            let from_service =
                BrainAnswer { verdict: Confidence::Verify, commit: "1".repeat(40), ..BrainAnswer::default() };
            let answer = with_own_files(&clone, &question, Ok(from_service), |it| ask(&clone, None, it)).unwrap();
            assert_eq!((answer.verdict, answer.limits), (verdict, vec![lag(LACKS_SERVICE_COMMIT.to_owned())]));
        }
    }

    #[test]
    fn tells_a_commit_from_the_work_tree_and_from_a_symbol() {
        let (folder, clone) = dirty_clone();
        let folder = CallerFolder::new(clone.repository(), folder.path());
        for (target, says) in
            [("HEAD", "WORKTREE"), ("HEAD..WORKTREE", "added"), ("WORKTREE", "added"), ("main", "is also a commit")]
        {
            let question = request(json!({"impact": {"target": target}}));
            let answer = with_revisions(&folder, question, |it| ask(&clone, None, &it)).unwrap();
            assert!(format!("{answer:?}").contains(says) && sees_caller(&answer) == (target != "HEAD"), "{answer:?}");
        }
    }
}
