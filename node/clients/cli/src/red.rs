//! `redlatch red`: the commands for stops. They order the sentinel to raise a RED, practise a stop, report readings of
//! signals that can cause a RED, and show what is stopped.

mod drill;
mod show;

use clap::{Args, Subcommand};
use redlatch_client::FailureWithAnswer;
use redlatch_client::answer::{RedConfirmation, SignalReds};
use redlatch_client::red::{self, SignalRange};
use redlatch_terminal::output::{self, Format};
use redlatch_terminal::{CommonOptions, ExitResult};
use redlatch_types::Digest;
use redlatch_types::mandate::NegativeVerb;

#[derive(Subcommand)]
pub(crate) enum RedCommand {
    /// Order the sentinel to raise RED, as an operator or a person. Works even while all nodes are down.
    Raise(RaiseArguments),
    /// Prove that a rollback works, as an operator: land on the branch redlatch-drill, and let a RED undo that.
    ///
    /// Persons approve the landing, and then the reset. No agent is stopped, and the rollback counts as no error.
    Drill(drill::DrillArguments),
    /// Report readings of signals to the sentinel. It raises RED at once if a reading is out of bounds.
    Report(SignalReportArguments),
    /// Show the sentinel's outbox, the latches in the journal, and what the actuator holds.
    Show,
}

#[derive(Args)]
pub(crate) struct RaiseArguments {
    /// What to stop: everything, subject:NAME, repository:NAME, mission:NAME, action:CLASS, a commit, or an id that
    /// redlatch has printed. A name that is unknown or ambiguous stops everything.
    #[arg(long)]
    scope: String,
    /// Reason for the stop, for people.
    #[arg(long)]
    reason: String,
    /// Additional measure: revoke, abort_prepare, demote or rollback; may be repeated. A stop always freezes its scope.
    #[arg(long = "verb", value_name = "VERB", value_parser = verb)]
    verbs: Vec<NegativeVerb>,
    /// Order id of an earlier attempt: repeat that order.
    #[arg(long, value_name = "HEX")]
    order_id: Option<Digest>,
}

#[derive(Args)]
pub(crate) struct SignalReportArguments {
    /// A reading: NAME=VALUE, or NAME=LOWEST..HIGHEST for all values since the last report. Whole numbers only.
    #[arg(required = true, value_name = "NAME=VALUE")]
    readings: Vec<SignalRange>,
}

fn verb(text: &str) -> Result<NegativeVerb, String> {
    NegativeVerb::from_word(text).ok_or_else(|| format!("{text} is not one of revoke, abort_prepare, demote, rollback"))
}

pub(crate) async fn run(command: RedCommand, common: &CommonOptions) -> ExitResult {
    if matches!(command, RedCommand::Raise(_)) {
        common.check_not_guessed()?;
    }
    // Say so if the command uses the development organism that this clone has recorded. Otherwise an operator who has
    // forgotten `--config` could believe that this is production.
    common.name_recorded_organism();
    match command {
        RedCommand::Raise(arguments) => raise(arguments, common).await,
        RedCommand::Drill(arguments) => drill::run(arguments, common).await,
        RedCommand::Report(SignalReportArguments { readings }) => {
            let client = common.client("runner")?;
            common.print(&client.report_readings(&readings).await?, readings_text)
        }
        RedCommand::Show => Box::pin(show_stops(common)).await,
    }
}

async fn show_stops(common: &CommonOptions) -> ExitResult {
    let client = common.client("operator")?;
    if common.output == Format::Json {
        return common.print(&client.stops().await?, show::text);
    }
    let (stops, in_force) = tokio::join!(client.stops(), Box::pin(crate::status::stops_text(&client, common)));
    common.print(&stops?, |report| format!("{in_force}\n{}", show::text(report)))
}

async fn raise(arguments: RaiseArguments, common: &CommonOptions) -> ExitResult {
    let RaiseArguments { scope: name, reason, verbs, order_id } = arguments;
    let client = common.client("operator")?;
    let stopped = client.stop(&red::StopOrder { name, reason, verbs, order_id }).await?;
    // Print the RED before the wait for a rollback, so that the person sees it at once.
    if common.output == Format::Table {
        output::write_text(&text(&stopped.answer, common))?;
    }
    let result = match stopped.await_verbs(&client).await {
        Ok(()) => Ok(stopped.answer),
        Err(failure) => Err(FailureWithAnswer { failure, answer: Some(Box::new(stopped.answer)) }),
    };
    common.print_result(result, |_| String::new())
}

/// The text for a raised RED. It says only that the sentinel has stored the order. It does not claim that the stop is
/// in force, because the nodes may be down.
fn text(raised: &RedConfirmation, common: &CommonOptions) -> String {
    let number = raised.outbox_epoch;
    let folder = common.dir.as_ref().filter(|_| common.config.is_none());
    let location = folder.map(|folder| format!(" (development) in {}", folder.display())).unwrap_or_default();
    let mut pairs = vec![
        ("RED", format!("{number}, stored: this order to stop stays until persons end it")),
        ("scope", raised.stopped.join(" and ")),
        ("organism", format!("{}{location}", raised.organism)),
    ];
    pairs.extend(common.verbose.then(|| ("order", raised.order_id.clone())));
    pairs.push(("next", "redlatch status shows when the stop is in force".to_owned()));
    let note = raised.note.as_ref().map(|it| format!("{it}\n")).unwrap_or_default();
    crate::status::open_repositories_text(&raised.open) + &note + &output::lines(&pairs)
}

fn readings_text(answer: &SignalReds) -> String {
    match &answer.reds[..] {
        [] => "all readings are in bounds\n".to_owned(),
        reds => {
            let numbers: Vec<String> = reds.iter().map(ToString::to_string).collect();
            format!("out of bounds: the sentinel has raised RED {}\n", numbers.join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_negative_verbs() {
        assert_eq!(verb("revoke"), Ok(NegativeVerb::Revoke));
        assert!(verb("land").is_err());
    }
}
