//! Tells the user what to do after the journal has refused a command about a mission.
//!
//! Each refusal code has a general hint, which must fit every command. This module finds a more exact hint from the
//! refused command and the mission's current state. The functions named `hint_for_…` return `None` if they have no
//! better hint.

use redlatch_base::exit::ExitCode;
use redlatch_journal::mission::Mission;
use redlatch_proto::v1;
use redlatch_types::command::RawCommand;
use redlatch_types::limits::{
    MISSION_BRANCHES_MAX, MISSION_DRAFTS_PER_SUBJECT_MAX, MISSION_EVENTS_MAX, MISSION_NESTED_BRANCHES_MAX,
    MISSIONS_LIVE_MAX,
};
use redlatch_types::records::{
    BranchKind, MissionAct, MissionBranch, MissionDecision, MissionDisposition, ProofMethod,
};
use redlatch_types::{MissionNumber, Refusal, SubjectId};

use super::facts::{fetch_live, fetch_live_state};
use crate::client::Client;
use crate::failure::{Failure, refused};
use crate::govern::approve::reason::STOPPED_PERSON;

/// The failure for a refusal, with `cause` as its text instead of the general meaning of the refusal code.
pub(crate) fn because(refusal: Refusal, cause: &str) -> Failure {
    let text = format!("refused: {}: {cause}", refusal.code());
    Failure::of_refusal(refusal, text)
}

/// The failure for a mission that is not live. `last` is the newest mission of the journal.
pub(super) fn not_live(number: MissionNumber, last: MissionNumber) -> Failure {
    let id = number.id();
    if (1..=last.0).contains(&number.0) {
        return because(Refusal::UnknownMission, &format!("{id} has ended"))
            .hint(format!("redlatch mission show {id} says how"));
    }
    because(Refusal::UnknownMission, &format!("there is no mission {id}"))
        .hint("redlatch mission list shows the live missions")
}

/// The failure of an agent's act that the journal refused.
pub(super) async fn refused_act(
    client: &Client,
    caller: &SubjectId,
    number: MissionNumber,
    act: &MissionAct,
    refusal: Refusal,
) -> Failure {
    if !matches!(act, MissionAct::New(_)) {
        let hint = |summary: &_, state: &_| {
            hint_for_work(act, refusal, caller, number, state)
                .or_else(|| hint_for_act(act, refusal, caller, summary, state))
        };
        return failure_from_state(client, number, refusal, hint).await;
    }
    // A refused proposal has created no mission, so there is no state to explain it.
    let live = fetch_live(client, None).await;
    let hint = hint_for_proposal(refusal, live.map_or(0, |it| it.missions.len()));
    with_hint(refusal, hint)
}

/// The failure of a runner's evidence or a person's answer that the journal refused.
pub(super) async fn refused_evidence_or_answer(
    client: &Client,
    number: MissionNumber,
    command: &RawCommand,
    refusal: Refusal,
) -> Failure {
    let hint = |summary: &_, state: &_| {
        hint_for_evidence_or_answer(command, refusal).or_else(|| hint_for_state(refusal, summary, state))
    };
    failure_from_state(client, number, refusal, hint).await
}

/// The failure of a refused command, with a hint that follows from the mission's state.
async fn failure_from_state(
    client: &Client,
    number: MissionNumber,
    refusal: Refusal,
    hint: impl FnOnce(&v1::LiveMission, &Mission) -> Option<String>,
) -> Failure {
    match fetch_live_state(client, number).await {
        Ok(live) => with_hint(refusal, hint(&live.summary, &live.state)),
        Err(ended) if refusal == Refusal::UnknownMission && ended.code == ExitCode::Refused => ended,
        // The state cannot be fetched, so keep the general hint.
        Err(_) => refused(refusal),
    }
}

/// The failure of a refused command. If `hint` is `None`, the failure keeps the general hint of the refusal code.
fn with_hint(refusal: Refusal, hint: Option<String>) -> Failure {
    let failure = refused(refusal);
    match hint {
        Some(hint) => failure.hint(hint),
        None => failure,
    }
}

/// Where a live mission is, and what it waits for.
pub(crate) fn position(summary: &v1::LiveMission, state: &Mission) -> String {
    if let Some(text) = super::closing::position(MissionNumber(summary.mission), state) {
        return text;
    }
    let id = MissionNumber(summary.mission).id();
    let branch = state.path.last().map(|it| it.branch);
    let position_text = match (branch, state.current_step()) {
        (Some(Some(branch)), _) => format!("is in branch {branch}"),
        (Some(None), Some(step)) => format!("is at step {}", step + 1),
        (None, Some(_)) => "is not open yet".to_owned(),
        (_, None) => "has proven all steps".to_owned(),
    };
    let next = summary.next.as_str();
    let stop = summary.stopped_by.parse().ok().and_then(hint_for_stop);
    match (next, stop) {
        ("advance" | "wait" | "run" | "panel", Some(stop)) => format!("{id} {position_text}, and {stop}"),
        ("run" | "panel" | "clean" | "prepare", None) => {
            format!("{id} {position_text}, and goes on by itself: see redlatch mission watch {id}")
        }
        ("wait", None) => {
            format!("{id} is confirmed, and waits for the slot; redlatch mission list shows the queue")
        }
        _ => format!("{id} {position_text} and waits for `{next}`; redlatch mission next {id} has the command"),
    }
}

/// Explains a refusal that comes from a stop or from an unproven stop path, and says how to end that condition.
fn hint_for_stop(refusal: Refusal) -> Option<&'static str> {
    match refusal {
        Refusal::RedLatched | Refusal::Frozen => Some(
            "a stop covers the mission or its agent: redlatch red show names the cause, and persons end the stop \
             with redlatch propose reset --cause TEXT",
        ),
        Refusal::SentinelRequired => {
            Some("the stop path has no recent proof test: start the sentinel and the actuator, and see redlatch status")
        }
        _ => None,
    }
}

/// The hint for a refused proposal of a mission. `live` is the number of live missions.
fn hint_for_proposal(refusal: Refusal, live: usize) -> Option<String> {
    let hint = match refusal {
        Refusal::LimitExceeded => {
            let limit = if live >= MISSIONS_LIVE_MAX {
                format!("{live} missions are live, and the limit is {MISSIONS_LIVE_MAX}")
            } else {
                format!(
                    "{MISSION_DRAFTS_PER_SUBJECT_MAX} missions of this proposer wait for persons, which is the limit"
                )
            };
            return Some(format!(
                "{limit}: redlatch mission list shows them, and redlatch mission close M --draft cancels one"
            ));
        }
        Refusal::ApproverExcluded => "a contact is not enrolled: correct `contacts`",
        Refusal::UnknownMission => "`supersedes` must name a mission that has not ended",
        Refusal::Unauthorized => {
            "`agent` must name an enrolled subject, and workers and reviewers must be agents of the repository"
        }
        Refusal::SelfAuthorization => {
            "`agent` cannot be an executor or a runner, and no reviewer or chair may judge its own work"
        }
        Refusal::CheckMissing => "persons have changed the checks meanwhile: run the command again",
        Refusal::StaleHead => "another mission was proposed meanwhile: run the command again",
        _ => return None,
    };
    Some(hint.to_owned())
}

/// The hint for a refusal that means the same for every command about a live mission.
pub(super) fn hint_for_state(refusal: Refusal, summary: &v1::LiveMission, state: &Mission) -> Option<String> {
    let id = MissionNumber(summary.mission).id();
    Some(match refusal {
        Refusal::WrongState | Refusal::NotProven => position(summary, state),
        Refusal::StaleHead | Refusal::TooEarly | Refusal::CandidateMismatch => {
            format!("something else has happened to {id} meanwhile: run the command again")
        }
        Refusal::Expired if summary.next == "ready" => {
            format!("the readiness of {id} has expired: {} runs redlatch mission new FILE --renew {id}", state.agent)
        }
        _ => hint_for_stop(refusal)?.to_owned(),
    })
}

/// The hint for an act that is refused because of the rules for steps that workers do, or for a carry-forward.
fn hint_for_work(
    act: &MissionAct,
    refusal: Refusal,
    caller: &SubjectId,
    number: MissionNumber,
    state: &Mission,
) -> Option<String> {
    let id = number.id();
    let is_agent = state.agent == *caller;
    Some(match (refusal, act) {
        (Refusal::Unauthorized, _) if state.work.principal.as_ref() == Some(caller) => format!(
            "{} works on {id} for you: see redlatch mission watch {id}. You can still use note, delegate, \
             carry-forward and give-up",
            state.agent
        ),
        (Refusal::Unauthorized, MissionAct::Assign(_)) if is_agent && state.is_unattended() => {
            format!("a worker cannot assign {id}: ask a founder or an operator")
        }
        (Refusal::Unauthorized, MissionAct::Assign(agent)) => {
            let work = state.current_work().filter(|it| !it.workers.contains(agent))?;
            format!("only a confirmed worker can take this step: {}", join(&work.workers))
        }
        (Refusal::Unauthorized, MissionAct::Branch(branch))
            if is_agent && branch.contract.method == ProofMethod::Landing && !state.workers().is_empty() =>
        {
            format!(
                "a branch would land without the review that {id} needs: propose a mission with supersedes = \"{id}\""
            )
        }
        (Refusal::WrongState, MissionAct::Branch(branch))
            if branch.kind == BranchKind::CarryForward
                && state.branches.values().any(|open| open.kind == branch.kind) =>
        {
            format!("a carry-forward waits for a founder already: see redlatch mission next {id}")
        }
        _ => return None,
    })
}

/// The hint for any other refused act of an agent.
fn hint_for_act(
    act: &MissionAct,
    refusal: Refusal,
    caller: &SubjectId,
    summary: &v1::LiveMission,
    state: &Mission,
) -> Option<String> {
    let id = MissionNumber(summary.mission).id();
    let is_agent = state.agent == *caller;
    Some(match (refusal, act) {
        (Refusal::Unauthorized, MissionAct::Assign(agent)) if is_agent => {
            format!("{agent} is not enrolled: redlatch governance lists the subjects")
        }
        (Refusal::Unauthorized, MissionAct::Assign(agent)) => {
            format!("{agent} must be enrolled, and only {}, a founder or an operator can assign {id}", state.agent)
        }
        (Refusal::SelfAuthorization, MissionAct::Assign(agent)) => {
            format!("{agent} is an executor or a runner, and cannot do the work: name an agent")
        }
        (Refusal::Unauthorized, MissionAct::Claim(claim)) if is_agent => {
            let places = &state.scope.places;
            let foreign = claim.used.iter().filter(|it| !places.contains(it));
            let foreign = join(foreign);
            let places = join(places);
            format!("the scope of {id} has the places {places}, and not {foreign}")
        }
        (Refusal::Unauthorized, MissionAct::Branch(_)) if is_agent => {
            "only the journal opens a branch of the kind undone: choose another --kind".to_owned()
        }
        (Refusal::Unauthorized, _) => format!("{} is the agent of {id}", state.agent),
        (Refusal::BudgetExceeded, MissionAct::Spend { .. }) => format!(
            "{} is left. Ask a person for more: redlatch mission branch {id} --cause budget --kind spending \
             --amount N --judge TARGET --claim TEXT",
            state.budget.saturating_sub(state.spent)
        ),
        (Refusal::Incomplete, MissionAct::GiveUp(_)) => "say why with --reason".to_owned(),
        (Refusal::Incomplete, MissionAct::Branch(branch)) => hint_for_branch(branch)?.to_owned(),
        (Refusal::LimitExceeded, _) => hint_for_limit(act, summary, state),
        (Refusal::MissionBlocked, _) if state.path.iter().any(|it| it.branch.is_some()) => position(summary, state),
        (Refusal::MissionBlocked, _) => {
            let branch = state.branches.keys().next()?;
            format!(
                "branch {branch} is still open: redlatch mission resolve {id} {branch} works on it, and with --park \
                 it is left to a later mission"
            )
        }
        (Refusal::WrongState, _) => hint_for_wrong_state(act, summary, state),
        _ => hint_for_state(refusal, summary, state)?,
    })
}

/// Why an act does not fit the mission's state.
fn hint_for_wrong_state(act: &MissionAct, summary: &v1::LiveMission, state: &Mission) -> String {
    let id = MissionNumber(summary.mission).id();
    match act {
        MissionAct::Spend { amount: 0, .. } => "the amount must be greater than 0".to_owned(),
        MissionAct::Assign(agent) => format!("{agent} is the agent of {id} already"),
        _ if state.closing.is_some() => position(summary, state),
        MissionAct::Ready(_) => {
            format!("{id} is open, and needs no new readiness: see redlatch mission next {id}")
        }
        MissionAct::Cancel => format!(
            "{id} is confirmed, so only a person can end it: redlatch mission close {id} --outcome cancelled \
             --reason TEXT"
        ),
        MissionAct::Enter { branch } | MissionAct::Park { branch } => {
            if state.branches.contains_key(branch) {
                format!(
                    "branch {branch} interrupts the work already: prove it as redlatch mission next {id} says, or a \
                     person runs redlatch mission answer {id} --unblock {branch} --reason TEXT"
                )
            } else {
                format!("{id} has no open branch {branch}: redlatch mission show {id} lists the branches")
            }
        }
        MissionAct::Complete { .. } | MissionAct::GiveUp(_) if summary.has_slot => {
            hint_for_open_effect(MissionNumber(summary.mission))
        }
        _ => position(summary, state),
    }
}

/// Says which of a mission's limits an act has exceeded.
fn hint_for_limit(act: &MissionAct, summary: &v1::LiveMission, state: &Mission) -> String {
    let id = MissionNumber(summary.mission).id();
    let events = state.event_number;
    let open = state.branches.len();
    if events >= MISSION_EVENTS_MAX {
        return format!(
            "{id} has {events} events, and the limit is {MISSION_EVENTS_MAX}: propose a mission that supersedes it"
        );
    }
    if open >= MISSION_BRANCHES_MAX && matches!(act, MissionAct::Branch(_)) {
        return format!(
            "{id} has {open} open branches, and the limit is {MISSION_BRANCHES_MAX}: end one, or park one with \
             redlatch mission resolve {id} BRANCH --park"
        );
    }
    format!(
        "{} branches of {id} interrupt each other, and the limit is {MISSION_NESTED_BRANCHES_MAX}: prove the current \
         one first, or open the new one with --parallel",
        state.path.len().saturating_sub(1)
    )
}

/// The hint for a mission that cannot end yet, because the outcome of one of its effects or rollbacks is not reported.
fn hint_for_open_effect(mission: MissionNumber) -> String {
    format!(
        "the executor has not reported yet how an effect of {} ended, or its rollback: see redlatch red show, and run \
         the command again afterwards",
        mission.id()
    )
}

/// What is missing in a branch, or contradicts its kind.
fn hint_for_branch(branch: &MissionBranch) -> Option<&'static str> {
    let is_judged = branch.contract.method == ProofMethod::Judgement;
    match branch.kind {
        BranchKind::Spending if branch.amount == 0 => Some("say with --amount how much to add to the budget"),
        BranchKind::Spending | BranchKind::Consent | BranchKind::Judgement if !is_judged => {
            Some("only a person can end a branch of this kind: use --judge")
        }
        BranchKind::ToolGap if is_judged => {
            Some("a missing tool is no question to a person: use --command, --land or --read")
        }
        kind if kind != BranchKind::Spending && branch.amount > 0 => {
            Some("only a branch of the kind spending has an --amount")
        }
        _ => None,
    }
}

/// What a runner or a person can do after the journal refused their evidence or answer.
pub(super) fn hint_for_evidence_or_answer(command: &RawCommand, refusal: Refusal) -> Option<String> {
    match command {
        RawCommand::AnswerMission(answer) => {
            let id = answer.mission.id();
            let end = match answer.decision {
                MissionDecision::Close(outcome) | MissionDecision::WaiveCleanup(outcome) => Some(outcome),
                _ => None,
            };
            match refusal {
                Refusal::WrongState if end == Some(MissionDisposition::Superseded) => {
                    Some(format!("a newer mission must replace {id}: its brief needs supersedes = \"{id}\""))
                }
                Refusal::WrongState if end.is_some() => Some(hint_for_open_effect(answer.mission)),
                Refusal::WrongState if answer.decision == MissionDecision::Confirm => {
                    Some(format!("{id} has this confirmation already: redlatch mission next {id} says who must act"))
                }
                Refusal::Frozen | Refusal::RedLatched => Some(STOPPED_PERSON.to_owned()),
                Refusal::SelfAuthorization => Some(format!(
                    "the person behind an agent or worker cannot judge its work: redlatch mission next {id} says who can"
                )),
                Refusal::ApproverExcluded => Some(format!(
                    "this answer needs a person whose key may decide land; a contact of {id} only confirms the scope \
                     and judges the acceptance. redlatch governance lists persons and their keys"
                )),
                _ => None,
            }
        }
        RawCommand::VerifyMission(evidence) => match refusal {
            Refusal::Unauthorized => {
                let verifiers = join(&evidence.contract.verifiers);
                Some(format!("the contract can be verified by: {verifiers}"))
            }
            Refusal::SelfAuthorization => Some(format!(
                "this runner acts for the same person as the agent: use another one of {}",
                join(&evidence.contract.verifiers)
            )),
            Refusal::CandidateMismatch => Some(format!(
                "the agent has claimed something else meanwhile: see redlatch mission next {}",
                evidence.mission.id()
            )),
            Refusal::StaleScope => Some(format!(
                "the work has gone on or started again meanwhile: see redlatch mission next {}",
                evidence.mission.id()
            )),
            _ => None,
        },
        _ => None,
    }
}

pub(crate) fn join<'a, T: ToString + 'a>(names: impl IntoIterator<Item = &'a T>) -> String {
    let names: Vec<String> = names.into_iter().map(ToString::to_string).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::{LongText, MissionAnswer, StepClaim, Text};
    use redlatch_types::{Digest, Name};

    use super::super::question::tests::mission;
    use super::*;

    /// The hint for the agent of a mission that waits for a judgement at its first step.
    fn hint(act: &MissionAct, refusal: Refusal) -> String {
        let facts = mission(true);
        let summary = v1::LiveMission { mission: 7, next: "judge".to_owned(), ..v1::LiveMission::default() };
        let hint = hint_for_act(act, refusal, &facts.state.agent, &summary, &facts.state);
        hint.unwrap_or_default()
    }

    #[test]
    fn a_person_learns_what_keeps_a_mission_open() {
        let hint = |disposition| {
            let decision = MissionDecision::Close(disposition);
            let reason = Text::lossy("too late");
            let number = MissionNumber(7);
            let answer = MissionAnswer::unsigned(number, 1, Digest::ZERO, decision, reason);
            let command = RawCommand::AnswerMission(Box::new(answer));
            hint_for_evidence_or_answer(&command, Refusal::WrongState).unwrap_or_default()
        };
        let failed = hint(MissionDisposition::Failed);
        assert!(failed.contains("an effect of m7"), "{failed}");
        let superseded = hint(MissionDisposition::Superseded);
        assert!(superseded.contains("supersedes = \"m7\""), "{superseded}");
    }

    #[test]
    fn a_stopped_judge_is_sent_to_another_person() {
        let (number, yes) = (MissionNumber(7), MissionDecision::Approve);
        let answer = MissionAnswer::unsigned(number, 1, Digest::ZERO, yes, Text::default());
        let hint = hint_for_evidence_or_answer(&RawCommand::AnswerMission(Box::new(answer)), Refusal::Frozen);
        assert_eq!(hint.as_deref(), Some(STOPPED_PERSON));
    }

    #[test]
    fn a_refused_proposal_names_the_limit_that_it_met() {
        let hint = |live| hint_for_proposal(Refusal::LimitExceeded, live).unwrap_or_default();
        assert!(hint(20).starts_with("16 missions of this proposer"));
        assert!(hint(256).starts_with("256 missions are live, and the limit is 256"));
    }

    #[test]
    fn a_hint_fits_the_refused_act() {
        let used: Vec<Name> = vec!["example.org".parse().expect("a name")];
        let claim = StepClaim { value: Digest::ZERO, note: LongText::default(), used };
        let spend = |amount| MissionAct::Spend { amount, purpose: Text::default() };
        for (act, refusal, expected) in [
            (spend(9), Refusal::BudgetExceeded, "--kind spending --amount N"),
            (spend(0), Refusal::WrongState, "greater than 0"),
            (spend(9), Refusal::WrongState, "m7 is at step 1 and waits for `judge`"),
            (MissionAct::Claim(claim), Refusal::Unauthorized, "not example.org"),
            (MissionAct::Complete { carry_forward: Vec::new() }, Refusal::Frozen, "propose reset"),
            (MissionAct::Complete { carry_forward: Vec::new() }, Refusal::SentinelRequired, "proof test"),
            (MissionAct::Enter { branch: 1 }, Refusal::LimitExceeded, "interrupt each other, and the limit is 8"),
        ] {
            let hint = hint(&act, refusal);
            assert!(hint.contains(expected), "{hint}");
        }
        assert_eq!(hint(&spend(1), Refusal::TimeStale), "", "the general hint fits");
    }

    #[test]
    fn a_hint_names_the_workers_that_have_the_mission() {
        let state = super::super::runs::tests::running("").state;
        let assign = MissionAct::Assign(redlatch_kit::id("other"));
        for (caller, expected) in
            [("agent", "zed works on m7 for you"), ("zed", "a worker cannot"), ("operator", "zed, ada")]
        {
            let hint =
                hint_for_work(&assign, Refusal::Unauthorized, &redlatch_kit::id(caller), MissionNumber(7), &state);
            assert!(hint.is_some_and(|it| it.contains(expected)), "{caller}");
        }
    }
}
