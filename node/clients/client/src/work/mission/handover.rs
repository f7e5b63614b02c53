//! Builds the mission branches for `mission delegate` and `mission carry-forward`. Both block the mission's work until
//! they end.

use redlatch_journal::mission::Mission;
use redlatch_proto::v1;
use redlatch_types::Refusal;
use redlatch_types::records::{
    BranchKind, Contract, MissionBranch, ProofMethod, StepPhase, StepTerms, Text, WorkTerms,
};

use super::act::Delegation;
use super::brief::{name, text};
use super::hints::{because, join};
use super::terms::patterns;
use crate::failure::{Failure, refused};

/// The capability that a worker announces if it takes delegated tasks.
pub const DELEGATION_CAPABILITY: &str = "delegation";

/// The branch in which another worker lands a part of the open run's work.
pub(super) fn delegation(state: &Mission, asked: &Delegation) -> Result<MissionBranch, Failure> {
    let whole = state.current_work().filter(|_| state.open_run().is_some());
    let whole = whole.ok_or_else(|| {
        because(Refusal::WrongState, "only the work of an open run can be delegated")
            .hint("redlatch mission next says what the mission waits for")
    })?;
    let mut fallbacks = whole.fallbacks_of(&state.agent);
    let worker = match &asked.to {
        Some(named) => fallbacks.find(|it| *it == named),
        None => fallbacks.next(),
    };
    let worker = worker.ok_or_else(|| {
        Failure::usage(format!("a delegation needs another confirmed worker than {}", state.agent))
            .hint(format!("the confirmed workers are: {}", join(&whole.workers)))
    })?;
    super::form::check_spelling(None, &asked.paths)?;
    let part = WorkTerms {
        workers: vec![worker.clone()],
        paths: patterns(&asked.paths)?,
        attempts: asked.attempts.unwrap_or((whole.attempts / 2).max(1)),
        ..whole.clone()
    };
    if !whole.includes(&part) {
        let hint = format!("name a part of {}, and fewer than {} attempts", join(&whole.paths), whole.attempts);
        return Err(Failure::usage("a delegation needs fewer paths and fewer attempts than the whole work").hint(hint));
    }
    let terms = state.current_contract().map(|it| it.terms.clone()).unwrap_or_default();
    let contract = Contract {
        phase: StepPhase::Work,
        claim: Text::lossy(&format!("{worker} has landed a part of the work")),
        method: ProofMethod::Landing,
        place: whole.branch.repository.clone(),
        target: whole.branch.reference.clone(),
        expected: Text::lossy("done"),
        verifiers: Vec::new(),
        task: Some(text("--work", &asked.work)?),
        terms: StepTerms {
            work: Some(Box::new(part)),
            seats: terms.work_seats(),
            access: terms.access,
            setup: terms.setup,
            ..StepTerms::default()
        },
    };
    blocking_branch(state, BranchKind::Delegation, contract)
}

/// Returns the branch unchanged, unless its worker is among the running services (`crew`) and takes no delegated tasks.
/// This is checked early, because submitting the delegation ends the open run and reserves budget.
pub(super) fn check_worker_accepts(branch: MissionBranch, crew: &[v1::CrewMember]) -> Result<MissionBranch, Failure> {
    let workers = branch.contract.terms.work.iter().flat_map(|it| &it.workers);
    let refuses = |member: &&v1::CrewMember| {
        let mut capabilities = member.announcement.iter().flat_map(|it| &it.capabilities);
        workers.clone().any(|it| it.as_str() == member.name) && capabilities.all(|it| it != DELEGATION_CAPABILITY)
    };
    match crew.iter().find(refuses) {
        None => Ok(branch),
        Some(member) => Err(Failure::usage(format!("{} takes no delegated tasks", member.name))
            .hint("its operator can set `worker.accepts_delegation = true`; or name another worker with --to")),
    }
}

/// The branch in which a founder decides whether the next mission receives these notes.
pub(super) fn carry_forward(state: &Mission, notes: &[String]) -> Result<MissionBranch, Failure> {
    let notes = Vec::from_iter(notes.iter().map(|it| it.trim()).filter(|it| !it.is_empty()));
    if notes.is_empty() {
        return Err(Failure::usage("a carry-forward needs a note").hint("say what the next mission should know"));
    }
    let repository = state.work.run.as_ref().map(|it| &it.terms.branch.repository);
    let place = repository.or(state.scope.places.first());
    let contract = Contract {
        phase: StepPhase::Work,
        claim: Text::lossy("the next mission may receive these notes"),
        method: ProofMethod::Judgement,
        place: place.ok_or_else(|| refused(Refusal::Incomplete))?.clone(),
        target: Text::lossy("the notes"),
        expected: Text::lossy("yes"),
        verifiers: Vec::new(),
        task: Some(text("--note", &notes.join("; "))?),
        terms: StepTerms::default(),
    };
    blocking_branch(state, BranchKind::CarryForward, contract)
}

/// Makes a branch with this contract that blocks the work.
fn blocking_branch(state: &Mission, kind: BranchKind, contract: Contract) -> Result<MissionBranch, Failure> {
    contract.check(&state.scope.places).map_err(|it| Failure::usage(it.to_string()))?;
    // Make the cause unique. Otherwise the journal would merge this branch into an open branch with the same cause.
    let cause = format!("{kind}-{}", state.last_branch + 1).replace('_', "-");
    Ok(MissionBranch { kind, is_blocking: true, cause: name("cause", &cause)?, contract, amount: 0 })
}

#[cfg(test)]
mod tests {
    use super::super::runs::tests::running;
    use super::*;

    #[test]
    fn a_delegation_gives_a_fallback_fewer_paths_and_attempts() {
        let state = running("paths = ['src']").state;
        let part = |path: &str, to: Option<&str>, attempts| {
            let asked = Delegation {
                work: "the lexer".to_owned(),
                paths: vec![path.to_owned()],
                to: to.map(redlatch_kit::id),
                attempts,
            };
            delegation(&state, &asked).ok()?.contract.terms.work
        };
        let plain = part("src/lexer/", None, None).expect("a part");
        assert_eq!((join(&plain.workers).as_str(), plain.attempts), ("ada", 2));
        for path in ["src", "docs", "src/../docs"] {
            assert_eq!(part(path, None, None), None, "{path}");
        }
        assert_eq!(part("src/lexer", Some("zed"), None), None);
        assert_eq!(part("src/lexer", None, Some(5)), None);
    }

    #[test]
    fn a_carry_forward_has_its_notes_in_the_contract() {
        let state = running("").state;
        let branch = carry_forward(&state, &["a", " ", "b"].map(str::to_owned)).expect("notes");
        assert_eq!(join(&branch.contract.task), "a; b");
        assert!(carry_forward(&state, &[" ".to_owned()]).is_err());
    }
}
