//! `redlatch effect`: the commands for actions outside git, such as a deployment.
//!
//! An agent uses `actions`, `call` and `wait` to have an effector run an approved command (a guarded call). `serve`
//! runs such an effector. A script that carries out approved effects itself uses `claim` before it acts, and `report`
//! after.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use redlatch_client::answer::{Actions, CallOutcomeView, EffectClaimView, EffectReportView};
use redlatch_client::call::{CallRequest, CallRun};
use redlatch_client::client::time_limit;
use redlatch_client::effect::OutcomeReport;
use redlatch_client::lookup::ShortId;
use redlatch_client::{Client, Failure, escape};
use redlatch_terminal::{CommonOptions, ExitResult, output};
use redlatch_types::records::OutcomeKind;
use redlatch_types::{Digest, EventId, Name};

#[derive(Subcommand)]
pub(crate) enum EffectCommand {
    /// List the actions that effectors offer you.
    Actions,
    /// Ask an effector for an action, wait for the decision, and print the output.
    Call {
        /// Name of the action.
        action: String,
        /// An argument; may be repeated. The journal keeps it for ever, so it must contain no secret.
        #[arg(long = "arg", value_name = "NAME=VALUE", value_parser = name_and_value::<String>)]
        arguments: Vec<(String, String)>,
        /// An input file; may be repeated.
        #[arg(long = "input", value_name = "NAME=FILE", value_parser = name_and_value::<PathBuf>)]
        inputs: Vec<(String, PathBuf)>,
        /// Realm of the effector. Default: the only one that has the action.
        #[arg(long, value_name = "NAME")]
        realm: Option<Name>,
        #[command(flatten)]
        patience: CallWaitOptions,
        /// Event id of an earlier attempt: continue with its call.
        #[arg(long, value_name = "HEX")]
        event_id: Option<EventId>,
        /// Ask for a second run of a call that was done. Persons decide, even with a grant.
        #[arg(long)]
        again: bool,
    },
    /// Wait for the end of a call, and print its output.
    Wait {
        /// Digest of the intent, or its first digits.
        intent: ShortId,
        #[command(flatten)]
        patience: CallWaitOptions,
    },
    /// Run an effector, as a service. `--config` names its gate.toml.
    #[cfg(feature = "host")]
    Serve {
        /// Only check the definitions, their credentials, and the tools of their MCP servers.
        #[arg(long)]
        check: bool,
    },
    /// Check an effector's configuration.
    #[cfg(feature = "host")]
    #[command(subcommand)]
    Config(EffectorConfigCommand),
    /// Claim a committed effect, at most once among all processes. Carry it out only after exit code 0, and then at once.
    Claim {
        /// Digest of the intent, or its first digits.
        intent: ShortId,
        /// The changed system refuses a fencing token that it has seen, so a repeated claim may succeed again.
        #[arg(long)]
        fenced: bool,
    },
    /// Report how a claimed effect or its rollback ended.
    Report {
        /// Digest of the intent, or its first digits.
        intent: ShortId,
        /// Outcome: `done`, `failed` or `outcome_unknown`.
        outcome: OutcomeKind,
        /// Current head of the resource, hexadecimal. Default: the intended head for `done`, the old one for `failed`.
        #[arg(long, value_name = "HEX")]
        head: Option<String>,
        /// Explanation for people.
        #[arg(long, default_value = "")]
        detail: String,
        /// Report the rollback that a stop ordered, instead of the effect. `done` means that the old head is restored.
        #[arg(long)]
        rollback: bool,
        /// The effect key that `claim` has printed. Not needed after `claim --fenced`.
        #[arg(long, value_name = "HEX", conflicts_with = "rollback")]
        effect_key: Option<Digest>,
    },
}

#[cfg(feature = "host")]
#[derive(Subcommand)]
pub(crate) enum EffectorConfigCommand {
    /// Check the definitions, their credentials, and the tools of their MCP servers. `--config` names the gate.toml.
    Check,
}

#[derive(Args)]
pub(crate) struct CallWaitOptions {
    /// How long to wait, in seconds. The call goes on after that.
    #[arg(long, value_name = "SECONDS", default_value_t = 3_600)]
    wait: u64,
}

/// Parses `NAME=VALUE`.
fn name_and_value<T: From<String>>(text: &str) -> Result<(String, T), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write a name, then =, then the value")?;
    Ok((name.to_owned(), value.to_owned().into()))
}

pub(crate) async fn run(command: EffectCommand, common: &CommonOptions) -> ExitResult {
    // Every executor has the role `gate`, also a script.
    let gate = || common.client("gate");
    match command {
        EffectCommand::Actions => common.print(&agent_client(common)?.actions().await?, actions_text),
        EffectCommand::Call { action, arguments, inputs, realm, patience, event_id, again } => {
            let run = if again { CallRun::Again } else { CallRun::First };
            let call = CallRequest { action, realm, arguments, inputs, event_id, is_event_id_generated: false, run };
            common.print_result(agent_client(common)?.call(&call, time_limit(patience.wait)).await, call_outcome_text)
        }
        EffectCommand::Wait { intent, patience } => {
            let client = agent_client(common)?;
            let intent = client.find_intent(&intent).await?;
            common.print_result(client.await_call(intent, time_limit(patience.wait)).await, call_outcome_text)
        }
        #[cfg(feature = "host")]
        EffectCommand::Serve { check: false } => serve(common).await,
        #[cfg(feature = "host")]
        EffectCommand::Serve { check: true } | EffectCommand::Config(EffectorConfigCommand::Check) => {
            check_config(common).await
        }
        EffectCommand::Claim { intent, fenced, .. } => {
            let client = gate()?;
            let intent = client.find_intent(&intent).await?;
            let claimed = if fenced {
                client.claim_fenced_effect(intent).await?
            } else {
                client.claim_effect_once(intent).await?
            };
            common.print(&claimed, claimed_text)
        }
        EffectCommand::Report { intent, outcome, head, detail, rollback, effect_key } => {
            let client = gate()?;
            let intent = client.find_intent(&intent).await?;
            let request = OutcomeReport { intent, outcome, head, detail, rollback, effect_key };
            common.print(&client.report_effect(&request).await?, reported_text)
        }
    }
}

/// An agent's client. Its progress lines may suggest `redlatch approve` to persons. They run that command in another
/// shell, so the suggestion includes this command's `--dir`.
fn agent_client(common: &CommonOptions) -> Result<Client, Failure> {
    let options = common.clone();
    let reporter = output::reporter_with(move |line| options.repeat_dir_in(line, &["approve"]));
    Ok(common.client("agent")?.with_reporter(reporter))
}

#[cfg(feature = "host")]
async fn serve(common: &CommonOptions) -> ExitResult {
    let config = redlatch_hooks::gate_config(common, "effector")?;
    redlatch_effector::serve(&config).await?;
    Ok(0)
}

#[cfg(feature = "host")]
async fn check_config(common: &CommonOptions) -> ExitResult {
    let config = redlatch_hooks::gate_config(common, "effector")?;
    let checked = redlatch_effector::check(&config).await?;
    common.print(&redlatch_client::answer::CheckedActions { checked }, |answer| {
        format!("ok: {} actions\n", answer.checked.len())
    })
}

fn actions_text(answer: &Actions) -> String {
    let mut blocks = Vec::new();
    for action in &answer.actions {
        let mut lines = vec![
            ("action", action.action.clone()),
            ("about", action.about.clone()),
            ("resource", action.resource.clone()),
        ];
        lines.extend(action.arguments.iter().map(|(name, text)| ("--arg", format!("{name}: {text}"))));
        lines.extend(action.inputs.iter().map(|(name, text)| ("--input", format!("{name}: {text}"))));
        blocks.push(output::lines(&lines));
    }
    blocks.extend(answer.unanswered.values().map(|reason| output::lines(&[("no answer", reason.clone())])));
    if blocks.is_empty() { "no effector offers you an action\n".to_owned() } else { blocks.join("\n") }
}

/// Puts `|` before each line of a program's output, and escapes the text so that it cannot control the terminal.
pub(crate) fn framed(text: &str) -> String {
    text.lines().map(|line| format!("  | {}\n", escape::line(line))).collect()
}

fn call_outcome_text(answer: &CallOutcomeView) -> String {
    framed(&redlatch_client::logs::without_colours(answer.output.as_deref().unwrap_or_default()))
        + &output::lines(&[
            ("intent", answer.intent.clone()),
            ("state", answer.state.clone()),
            ("detail", answer.detail.clone()),
        ])
}

fn claimed_text(answer: &EffectClaimView) -> String {
    output::lines(&[
        ("claimed", answer.intent.clone()),
        ("resource", answer.resource.clone()),
        ("old", answer.old.clone()),
        ("new", answer.new.clone()),
        ("token", format!("{}.{}", answer.history, answer.marker)),
        ("effect key", answer.effect_key.clone()),
    ])
}

fn reported_text(answer: &EffectReportView) -> String {
    output::lines(&[("reported", answer.outcome.clone()), ("transaction", answer.transaction.clone())])
}
