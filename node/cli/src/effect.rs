//! `redlatch effect`.

use clap::Subcommand;
use redlatch_client::answer::{Claimed, Reported};
use redlatch_client::effect::Report;
use redlatch_terminal::{Common, Done, output};
use redlatch_types::records::OutcomeKind;
use redlatch_types::{Digest, IntentDigest};

#[derive(Subcommand)]
pub(crate) enum EffectCommand {
    /// Claim a committed effect. Carry it out only after exit code 0, and then at once.
    Claim {
        /// Digest of the intent.
        intent: IntentDigest,
        /// Succeed at most once, among all processes. Use it unless the changed system checks the token itself.
        #[arg(long)]
        once: bool,
    },
    /// Report how a claimed effect or its rollback ended.
    Report {
        /// Digest of the intent.
        intent: IntentDigest,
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
        /// The effect key that `claim --once` has printed.
        #[arg(long, value_name = "HEX", conflicts_with = "rollback")]
        effect_key: Option<Digest>,
    },
}

pub(crate) async fn run(command: EffectCommand, common: &Common) -> Done {
    let client = common.client("gate")?;
    match command {
        EffectCommand::Claim { intent, once: true } => {
            common.print(&client.claim_effect_once(intent).await?, claimed_text)
        }
        EffectCommand::Claim {
            intent,
            once: false,
        } => common.print(&client.claim_effect(intent).await?, claimed_text),
        EffectCommand::Report {
            intent,
            outcome,
            head,
            detail,
            rollback,
            effect_key,
        } => {
            let request = Report {
                intent,
                outcome,
                head,
                detail,
                rollback,
                effect_key,
            };
            common.print(&client.report_effect(&request).await?, reported_text)
        }
    }
}

fn claimed_text(answer: &Claimed) -> String {
    output::lines(&[
        ("claimed", answer.intent.clone()),
        ("resource", answer.resource.clone()),
        ("old", answer.old.clone()),
        ("new", answer.new.clone()),
        ("token", format!("{}.{}", answer.history, answer.marker)),
        ("effect key", answer.effect_key.clone()),
    ])
}

fn reported_text(answer: &Reported) -> String {
    output::lines(&[
        ("reported", answer.outcome.clone()),
        ("transaction", answer.transaction.clone()),
    ])
}
