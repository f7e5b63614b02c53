//! `redlatch mission confirm`, `answer` and `close`: the decisions about a mission that a person reads in the terminal
//! and signs. The mission's agent also uses the options of `close`, to complete its mission or to cancel a draft.

use std::io;

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_client::Failure;
use redlatch_client::mission::{self, AnswerPrompt, RequestedAct, parse_number, question};
use redlatch_terminal::output::{self, note};
use redlatch_terminal::{CommonOptions, ExitResult, screen};
use redlatch_types::MissionNumber;
use redlatch_types::records::{MissionDecision, MissionDisposition};

use super::AgentActOptions;
use super::text::changed_text;
use crate::approve::client_of_person;

#[derive(Args)]
pub(crate) struct ConfirmArguments {
    /// The mission, such as m7.
    #[arg(value_parser = parse_number)]
    mission: MissionNumber,
    /// Do not ask for confirmation. Use this only if the mission was already read.
    #[arg(long)]
    yes: bool,
}

#[derive(Args)]
pub(crate) struct AnswerArguments {
    /// The mission, such as m7.
    #[arg(value_parser = parse_number)]
    mission: MissionNumber,
    /// Do not judge the claim: let the work go on although this branch is open.
    #[arg(long, value_name = "BRANCH", requires = "reason")]
    unblock: Option<u64>,
    /// Say no. Before the mission opens, this is a no to its scope. Afterwards it is a no to the agent's claim.
    #[arg(long, requires = "reason", conflicts_with = "unblock")]
    no: bool,
    /// Let the mission open although a worker has not proven that it is ready.
    #[arg(long, requires = "reason", conflicts_with_all = ["unblock", "no"])]
    waive_readiness: bool,
    /// Why you decide so.
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// Do not ask for confirmation. Use this only if the question was already read.
    #[arg(long)]
    yes: bool,
}

#[derive(Args)]
pub(crate) struct CloseArguments {
    #[command(flatten)]
    pub(super) act: AgentActOptions,
    /// How the mission ends: complete, failed, cancelled or superseded. Only its agent can complete it, and only a
    /// person can end it otherwise.
    #[arg(long, value_name = "OUTCOME", default_value = "complete")]
    outcome: MissionDisposition,
    /// Cancel a mission that persons have not confirmed yet, as its agent.
    #[arg(long, conflicts_with_all = ["outcome", "reason", "notes", "yes"])]
    draft: bool,
    /// Why a person ends the mission without success.
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// As a founder, do not wait for reset steps and for the cleanup of workers. The record names what you waive.
    #[arg(long, requires = "reason", conflicts_with_all = ["draft", "notes"])]
    waive_cleanup: bool,
    /// What later missions should know; may be repeated. Only for a complete mission.
    #[arg(long = "note", value_name = "TEXT")]
    notes: Vec<String>,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

impl AnswerArguments {
    fn decision(&self) -> MissionDecision {
        match self.unblock {
            Some(branch) => MissionDecision::Unblock { branch },
            None if self.waive_readiness => MissionDecision::WaiveReadiness,
            None if self.no => MissionDecision::Decline,
            None => MissionDecision::Approve,
        }
    }
}

impl CloseArguments {
    /// The agent's act, if these options complete the mission or cancel a draft. `None` if they are a person's decision
    /// to end the mission without success.
    pub(super) fn agent_act(&self) -> Option<RequestedAct> {
        match (self.outcome, self.draft) {
            _ if self.waive_cleanup => None,
            (MissionDisposition::Complete, true) => Some(RequestedAct::CancelDraft),
            (MissionDisposition::Complete, false) => Some(RequestedAct::Complete(self.notes.clone())),
            _ => None,
        }
    }
}

pub(super) async fn confirm(arguments: &ConfirmArguments, common: &CommonOptions) -> ExitResult {
    let mission = arguments.mission;
    let yes = arguments.yes;
    decide(mission, MissionDecision::Confirm, "", yes, common).await?;
    note(&common.repeat_dir(&format!("to follow it: redlatch mission watch {}", mission.id())));
    Ok(0)
}

pub(super) async fn answer(arguments: &AnswerArguments, common: &CommonOptions) -> ExitResult {
    let decision = arguments.decision();
    let mission = arguments.mission;
    let yes = arguments.yes;
    decide(mission, decision, &arguments.reason, yes, common).await
}

/// Ends a mission without success.
pub(super) async fn close(arguments: &CloseArguments, common: &CommonOptions) -> ExitResult {
    if arguments.reason.trim().is_empty() {
        let text = "--reason is missing: say why the mission ends without success";
        return Err(Failure::new(ExitCode::Usage, text));
    }
    let decision = match arguments.outcome {
        // Only `--waive-cleanup` leads here with this outcome: see `CloseArguments::agent_act`.
        MissionDisposition::Complete => {
            return Err(Failure::new(
                ExitCode::Usage,
                "--waive-cleanup needs --outcome failed, cancelled or superseded",
            ));
        }
        outcome if arguments.waive_cleanup => MissionDecision::WaiveCleanup(outcome),
        outcome => MissionDecision::Close(outcome),
    };
    let mission = arguments.act.mission;
    let yes = arguments.yes;
    decide(mission, decision, &arguments.reason, yes, common).await
}

/// Shows the question, and lets the person sign the answer.
async fn decide(
    mission: MissionNumber,
    decision: MissionDecision,
    reason: &str,
    yes: bool,
    common: &CommonOptions,
) -> ExitResult {
    let word = question::decision_words(&decision).verb;
    let confirm = |prompt: &AnswerPrompt<'_>| {
        let shown = &prompt.question;
        let columns = screen::columns(io::stderr());
        let framed = screen::frame(&shown.authors, &shown.free_texts(), columns);
        note((output::lines(&shown.facts) + &framed).trim_end());
        let question = format!("type `{word}` to {word} as {}", prompt.person);
        Ok(yes || screen::is_confirmed(&question, word)?)
    };
    let request = mission::PersonAnswer { mission, decision, reason: reason.to_owned() };
    let client = client_of_person(yes, common)?;
    common.print(&client.answer_mission(&request, confirm).await?, changed_text)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    enum Command {
        Answer(AnswerArguments),
        Close(CloseArguments),
    }

    fn decision(options: &[&str]) -> Option<MissionDecision> {
        let words = [&["mission", "answer", "m7"][..], options].concat();
        match Command::try_parse_from(words) {
            Ok(Command::Answer(it)) => Some(it.decision()),
            _ => None,
        }
    }

    #[test]
    fn an_answer_is_a_yes_unless_the_person_says_otherwise() {
        assert_eq!(decision(&[]), Some(MissionDecision::Approve));
        let no = ["--no", "--reason", "a test is missing"];
        assert_eq!(decision(&no), Some(MissionDecision::Decline));
        assert_eq!(decision(&["--no"]), None, "a no needs a reason");
        let both = ["--no", "--unblock", "1", "--reason", "not now"];
        assert_eq!(decision(&both), None, "only one answer");
    }

    /// What the agent does. `None` if a person ends the mission, or if the options contradict each other.
    fn agent_act(options: &[&str]) -> Option<RequestedAct> {
        let words = [&["mission", "close", "m7"][..], options].concat();
        match Command::try_parse_from(words) {
            Ok(Command::Close(it)) => it.agent_act(),
            _ => None,
        }
    }

    #[test]
    fn an_agent_completes_a_mission_or_cancels_its_draft() {
        assert_eq!(agent_act(&[]), Some(RequestedAct::Complete(Vec::new())));
        assert_eq!(agent_act(&["--draft"]), Some(RequestedAct::CancelDraft));
        assert_eq!(agent_act(&["--outcome", "cancelled"]), None);
        assert_eq!(agent_act(&["--draft", "--outcome", "failed"]), None);
        assert_eq!(agent_act(&["--draft", "--note", "none"]), None);
    }
}
