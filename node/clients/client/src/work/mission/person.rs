//! Lets a person answer about a mission from the terminal: confirm it, judge a claim, unblock a branch, or end it.
//!
//! The person signs digests of the texts in an [`AnswerPrompt`], with the same authenticator as for an approval.

use redlatch_base::exit::ExitCode;
use redlatch_types::records::MissionDecision;
use redlatch_types::{MissionNumber, SubjectId};

use super::brief::text;
use super::changed;
use super::facts::MissionFacts;
use super::question::{self, QuestionText};
use crate::answer::MissionChanged;
use crate::client::Client;
use crate::failure::Failure;
use crate::govern::approve::SoftwareApprover;

/// A person's answer about a mission.
#[derive(Clone, Debug)]
pub struct PersonAnswer {
    /// The mission.
    pub mission: MissionNumber,
    /// What the person decides.
    pub decision: MissionDecision,
    /// Why. Only a confirmation and a yes need no reason.
    pub reason: String,
}

/// What a person reads before they sign an answer.
pub struct AnswerPrompt<'a> {
    /// Facts from the journal, and texts by the agent.
    pub question: QuestionText,
    /// The mission's present agent.
    pub agent: &'a SubjectId,
    /// The person who signs.
    pub person: &'a SubjectId,
}

impl Client {
    /// Signs and submits a person's answer. First `confirm` must show the prompt to the person. If it returns false,
    /// nothing is signed.
    ///
    /// # Errors
    /// [`Failure`] if the mission has no such question, or if the journal refuses the answer.
    pub async fn answer_mission(
        &self,
        request: &PersonAnswer,
        confirm: impl FnOnce(&AnswerPrompt<'_>) -> Result<bool, Failure>,
    ) -> Result<MissionChanged, Failure> {
        let client = &self.for_call().await?;
        let reason = text("--reason", &request.reason)?;
        let decider = SoftwareApprover::new(client).await?;
        let facts = MissionFacts::fetch(client, request.mission).await?;
        let mut answer = question::unsigned_answer(&facts, request.decision.clone(), reason)?;
        let prompt = AnswerPrompt {
            question: question_text(&facts, &answer.decision)?,
            agent: &facts.state.agent,
            person: decider.name(),
        };
        if !confirm(&prompt)? {
            let text = "not answered: nothing was signed";
            return Err(Failure::new(ExitCode::Refused, text));
        }
        let scope = *client.signed_status().await?.scope();
        answer.assertion = decider.sign_value(&answer.to_sign(&scope))?;
        let event_number = question::submit(client, answer).await?;
        let result = question::result(client, &facts, &request.decision, event_number).await?;
        Ok(changed(request.mission, event_number, result, None))
    }
}

/// What the person reads before they answer.
fn question_text(mission: &MissionFacts, decision: &MissionDecision) -> Result<QuestionText, Failure> {
    let mut shown = QuestionText::new(mission);
    match decision {
        MissionDecision::Confirm => shown.push_scope(mission)?,
        MissionDecision::WaiveReadiness => {
            shown.push_scope(mission)?;
            shown.push_findings(mission);
        }
        // Before the mission opens, the question is whether to confirm it.
        MissionDecision::Decline if mission.state.path.is_empty() => shown.push_scope(mission)?,
        MissionDecision::Approve | MissionDecision::Decline | MissionDecision::Unblock { .. } => {
            shown.push_current(mission)?;
        }
        MissionDecision::Close(outcome) | MissionDecision::WaiveCleanup(outcome) => {
            shown.facts.push(("ends as", outcome.to_string()));
            shown.push_cleanup(mission);
        }
    }
    Ok(shown)
}
