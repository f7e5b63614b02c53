//! What to do after the journal refused a command about a mission. The hint of a refusal code fits every command, so
//! it cannot say this.

use redlatch_journal::mission::Mission;
use redlatch_link::exit::Failure;
use redlatch_proto::v1;
use redlatch_types::command::RawCommand;
use redlatch_types::records::{
    BranchKind, BranchV1, MissionActV1, MissionDecision, MissionDisposition, ProofMethod,
};
use redlatch_types::{MissionNumber, Refusal, SubjectId};

use super::facts::fetch_state;
use crate::client::{Client, refused};

/// The failure of an agent's act that the journal refused.
pub(super) async fn refused_act(
    client: &Client,
    caller: &SubjectId,
    number: MissionNumber,
    act: &MissionActV1,
    refusal: Refusal,
) -> Failure {
    let hint = match act {
        MissionActV1::New(_) => of_proposal(refusal).map(str::to_owned),
        // Without an answer, the general hint remains.
        _ => match fetch_state(client, number).await {
            Ok(Some((summary, state))) => of_act(act, refusal, caller, &summary, &state),
            _ => None,
        },
    };
    with_hint(refusal, hint)
}

/// The failure of a refused command. Without a hint of its own, it has that of the refusal.
pub(super) fn with_hint(refusal: Refusal, hint: Option<String>) -> Failure {
    let failure = refused(refusal);
    match hint {
        Some(hint) => failure.hint(hint),
        None => failure,
    }
}

/// Where a live mission is, and what it waits for.
pub(super) fn position(summary: &v1::LiveMission, state: &Mission) -> String {
    let id = MissionNumber(summary.mission).id();
    let place = match (state.path.last(), state.current_step()) {
        (None, _) => "is not open yet".to_owned(),
        (Some(position), step) => match (position.branch, step) {
            (Some(branch), _) => format!("is in branch {branch}"),
            (None, Some(step)) => format!("is at step {}", step + 1),
            (None, None) => "has proven all steps".to_owned(),
        },
    };
    let next = &summary.next;
    format!("{id} {place} and waits for `{next}`; redlatch mission next {id} has the command")
}

fn of_proposal(refusal: Refusal) -> Option<&'static str> {
    match refusal {
        Refusal::LimitExceeded => Some(
            "too many missions wait for persons: redlatch mission list shows them, and \
             redlatch mission close M --draft cancels one",
        ),
        Refusal::ApproverExcluded => Some("a contact is not enrolled: correct `contacts`"),
        Refusal::UnknownMission => Some("`supersedes` must name a mission that has not ended"),
        Refusal::Unauthorized => Some("`agent` must name an enrolled subject"),
        Refusal::SelfAuthorization => Some("`agent` cannot be a gate or a runner"),
        _ => None,
    }
}

fn of_act(
    act: &MissionActV1,
    refusal: Refusal,
    caller: &SubjectId,
    summary: &v1::LiveMission,
    state: &Mission,
) -> Option<String> {
    let id = MissionNumber(summary.mission).id();
    Some(match (refusal, act) {
        (Refusal::Unauthorized, MissionActV1::Assign(agent)) if state.agent == *caller => {
            format!("{agent} is not enrolled")
        }
        (Refusal::Unauthorized, MissionActV1::Assign(agent)) => format!(
            "{agent} must be enrolled, and only {}, a founder or an operator can assign {id}",
            state.agent
        ),
        (Refusal::Unauthorized, MissionActV1::Claim(claim)) if state.agent == *caller => {
            let places = &state.scope.places;
            let foreign = claim.used.iter().filter(|it| !places.contains(it));
            let (foreign, places) = (join(foreign), join(places));
            format!("the scope of {id} has the places {places}, and not {foreign}")
        }
        (Refusal::Unauthorized, _) => format!("{} is the agent of {id}", state.agent),
        (Refusal::BudgetExceeded, MissionActV1::Spend(..)) => format!(
            "{} is left. Ask a person for more: redlatch mission branch {id} --cause budget --kind spending \
             --amount N --judge TARGET --claim TEXT",
            state.budget.saturating_sub(state.spent)
        ),
        (Refusal::WrongState, MissionActV1::Spend(0, _)) => {
            "the amount must be greater than 0".to_owned()
        }
        (Refusal::Incomplete, MissionActV1::Branch(branch)) => of_branch(branch)?.to_owned(),
        (Refusal::LimitExceeded, MissionActV1::Branch(_)) => {
            format!("end or park an open branch first: redlatch mission show {id} lists them")
        }
        (Refusal::MissionBlocked, _) if state.path.iter().any(|it| it.branch.is_some()) => {
            position(summary, state)
        }
        (Refusal::MissionBlocked, _) => {
            let branch = state.branches.keys().next()?;
            format!(
                "branch {branch} is still open: redlatch mission resolve {id} {branch} works on it, and with --park \
                 it is left to a later mission"
            )
        }
        (Refusal::WrongState | Refusal::NotProven, _) => position(summary, state),
        (Refusal::StaleHead, _) => {
            format!("something else has happened to {id} meanwhile: run the command again")
        }
        _ => return None,
    })
}

/// What is missing in a branch, or contradicts its kind.
fn of_branch(branch: &BranchV1) -> Option<&'static str> {
    let is_judged = branch.contract.method == ProofMethod::Judgement;
    match branch.kind {
        BranchKind::Spending if branch.amount == 0 => {
            Some("say with --amount how much to add to the budget")
        }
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

/// What a runner or a person can do after the journal refused their record.
pub(super) fn of_record(command: &RawCommand, refusal: Refusal) -> Option<String> {
    match command {
        RawCommand::AnswerMission(answer) => {
            let id = answer.mission.id();
            let superseded = MissionDecision::Close(MissionDisposition::Superseded);
            match refusal {
                Refusal::WrongState if answer.decision == superseded => Some(format!(
                    "a newer mission must replace {id}: its brief needs supersedes = \"{id}\""
                )),
                Refusal::WrongState if matches!(answer.decision, MissionDecision::Close(_)) => {
                    Some(format!(
                        "the gate has not reported yet how an effect of {id} ended, or its rollback: see redlatch red \
                         show, and run the command again afterwards"
                    ))
                }
                Refusal::SelfAuthorization => {
                    Some("the person behind the agent cannot judge its work".to_owned())
                }
                _ => None,
            }
        }
        RawCommand::VerifyMission(reading) => match refusal {
            Refusal::Unauthorized => {
                let verifiers = join(&reading.contract.verifiers);
                Some(format!("the contract can be verified by: {verifiers}"))
            }
            Refusal::CandidateMismatch => {
                Some("the agent has claimed something else: it must claim what is there".to_owned())
            }
            Refusal::StaleScope => Some(format!(
                "the work has gone on or started again meanwhile: see redlatch mission next {}",
                reading.mission.id()
            )),
            _ => None,
        },
        _ => None,
    }
}

fn join<'a, T: ToString + 'a>(names: impl IntoIterator<Item = &'a T>) -> String {
    let names: Vec<String> = names.into_iter().map(ToString::to_string).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::{ClaimV1, LongText, MissionAnswerV1, Text};
    use redlatch_types::{Digest, Name};

    use super::super::question::tests::mission;
    use super::*;

    /// The hint for the agent of a mission that waits for a judgement at its first step.
    fn hint(act: &MissionActV1, refusal: Refusal) -> String {
        let facts = mission(true);
        let summary = v1::LiveMission {
            mission: 7,
            next: "judge".to_owned(),
            ..v1::LiveMission::default()
        };
        let hint = of_act(act, refusal, &facts.state.agent, &summary, &facts.state);
        hint.unwrap_or_default()
    }

    #[test]
    fn a_person_learns_what_keeps_a_mission_open() {
        let hint = |disposition| {
            let decision = MissionDecision::Close(disposition);
            let reason = Text::lossy("too late");
            let number = MissionNumber(7);
            let answer = MissionAnswerV1::unsigned(number, 1, Digest::ZERO, decision, reason);
            let command = RawCommand::AnswerMission(Box::new(answer));
            of_record(&command, Refusal::WrongState).unwrap_or_default()
        };
        let failed = hint(MissionDisposition::Failed);
        assert!(failed.contains("an effect of m7"), "{failed}");
        let superseded = hint(MissionDisposition::Superseded);
        assert!(superseded.contains("supersedes = \"m7\""), "{superseded}");
    }

    #[test]
    fn a_hint_fits_the_refused_act() {
        let used: Vec<Name> = vec!["example.org".parse().expect("a name")];
        let claim = ClaimV1 {
            value: Digest::ZERO,
            note: LongText::default(),
            used,
        };
        let spend = |amount| MissionActV1::Spend(amount, Text::default());
        for (act, refusal, expected) in [
            (
                spend(9),
                Refusal::BudgetExceeded,
                "--kind spending --amount N",
            ),
            (spend(0), Refusal::WrongState, "greater than 0"),
            (
                spend(9),
                Refusal::WrongState,
                "m7 is at step 1 and waits for `judge`",
            ),
            (
                MissionActV1::Claim(claim),
                Refusal::Unauthorized,
                "not example.org",
            ),
        ] {
            let hint = hint(&act, refusal);
            assert!(hint.contains(expected), "{hint}");
        }
        assert_eq!(
            hint(&spend(1), Refusal::Frozen),
            "",
            "the general hint fits"
        );
    }
}
