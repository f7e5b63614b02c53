//! `redlatch propose check`: completes the typed settings with the project's commands and the result of a trial, and
//! proposes the check.

use std::path::Path;

use redlatch_client::answer::ProposedIntent;
use redlatch_client::propose::{CheckEdit, ProposalOptions};
use redlatch_client::{Client, Failure, Reporter, WithFollowUp};
use redlatch_types::records::CheckRule;

use super::survey::{CheckCommands, ProjectSurvey};
use super::trial;

/// Whether a proposal tries its check first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrialChoice {
    /// Try a check whose commands or hosts are new, or whose setup has no hosts. Go on if no trial can run.
    IfNeeded,
    /// Try the check in any case, and find out whether it passes in an overlay. Fail if no trial can run.
    Always,
    /// Run no trial.
    Never,
}

/// Proposes a new or changed check. `organism` is the folder of a development organism.
///
/// # Errors
/// [`Failure`] if the check is not valid, if the journal refuses it, or if no node answers.
pub async fn propose(
    client: &Client,
    typed: &CheckEdit,
    choice: TrialChoice,
    organism: Option<&Path>,
    terms: ProposalOptions,
) -> Result<WithFollowUp<ProposedIntent>, Failure> {
    let reporter = client.reporter();
    let rules = client.for_call().await?.in_force().await?;
    let repository = rules.named_repository(&typed.repository)?;
    // The current folder can be the clone of any project, so it counts only on request.
    let repo = trial::address(client, &rules, &repository).or((choice == TrialChoice::Always).then_some("."));
    let repo = || repo.ok_or_else(|| Failure::usage(format!("this client has no address of {repository}")));
    let mut edit = typed.clone();
    if edit.command.is_none() && edit.ci.is_none() && edit.current(&rules)?.is_none() {
        let repo =
            repo().map_err(|failure| failure.hint("add --try in a clone, or name the command with --command"))?;
        edit = with_usual_commands(edit, repo, reporter)?;
    }
    let run = async |check: &CheckRule| -> Result<_, Failure> {
        let protection = rules.constitution.protection_of(&check.repository);
        trial::run_here(check, repo()?, protection, organism, reporter).await
    };
    let tried = match (choice, edit.check_to_try(&rules)) {
        (TrialChoice::Always, _) => {
            let chosen = client.choose_checkout(&edit, run).await?;
            trial::report(&chosen.trial, reporter);
            edit = chosen.edit;
            Some(chosen.trial)
        }
        (TrialChoice::IfNeeded, Some(check)) => trial::report_outcome(&check, run(&check).await, reporter),
        (TrialChoice::Never, Some(check)) => {
            trial::report_outcome(&check, Err(Failure::usage("--no-try is given")), reporter)
        }
        // A repeat with an event id gets its first outcome, although the check is in force by now.
        (_, None) if edit.names_nothing() && terms.event_id.is_none() => {
            return Err(Failure::usage(format!("no option says what the check {} is to do", edit.name))
                .hint("name the settings to change: see redlatch propose check --help"));
        }
        (_, None) => None,
    };
    if edit.ci.is_some() {
        reporter.notice("no trial runs here for a result of the forge's CI; see on the forge that the CI can fail");
    }
    client.propose_tried(typed, &edit, tried.as_ref(), terms).await
}

/// Adds the commands of the project at `repo` to the edit of a new check. A typed setup stays.
fn with_usual_commands(edit: CheckEdit, repo: &str, reporter: &Reporter) -> Result<CheckEdit, Failure> {
    let Some(CheckCommands { command, setup }) = ProjectSurvey::of(repo).take_commands(edit.setup.as_deref(), reporter)
    else {
        let text = format!("there is no check named {}, and the files of {repo} do not tell how tests run", edit.name);
        return Err(Failure::usage(text).hint("define it with --command"));
    };
    Ok(CheckEdit { command: Some(command), setup: Some(setup), ..edit })
}
