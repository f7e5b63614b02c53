//! `redlatch red`: the commands for stops. They order the sentinel to raise a RED, practise a stop, report measurements
//! (*readings*) that can cause a RED, and show what is stopped.

mod drill;
mod show;

use clap::{Args, Subcommand};
use redlatch_client::answer::{Raised, Readings};
use redlatch_client::red::{self, Reading};
use redlatch_terminal::output::{self, Format};
use redlatch_terminal::{Common, Done};
use redlatch_types::Digest;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::RedScope;

#[derive(Subcommand)]
pub(crate) enum RedCommand {
    /// Order the sentinel to raise RED, as an operator or a person. Works even while all nodes are down.
    Raise(Raise),
    /// Prove that a rollback works, as an operator: land on the branch redlatch-drill, and let a RED undo that.
    ///
    /// Persons approve the landing, and then the reset. No agent is stopped, and the rollback counts as no error.
    Drill(drill::Drill),
    /// Report readings of signals to the sentinel. It raises RED at once if a reading is out of bounds.
    Report(Report),
    /// Show the sentinel's outbox, the latches in the journal, and what the actuator holds.
    Show,
}

#[derive(Args)]
pub(crate) struct Raise {
    /// What to stop: intent:DIGEST, mission:NAME, subject:NAME, action:CLASS, repository:NAME or everything. The
    /// digest must be whole, because a stop waits for no lookup.
    #[arg(long)]
    scope: RedScope,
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
pub(crate) struct Report {
    /// A reading: NAME=VALUE, or NAME=LOWEST..HIGHEST for all values since the last report. Whole numbers only.
    #[arg(required = true, value_name = "NAME=VALUE")]
    readings: Vec<Reading>,
}

fn verb(text: &str) -> Result<NegativeVerb, String> {
    NegativeVerb::from_word(text).ok_or_else(|| format!("{text} is not one of revoke, abort_prepare, demote, rollback"))
}

pub(crate) async fn run(command: RedCommand, common: &Common) -> Done {
    // Say so if the command uses the development organism that this clone has recorded. Otherwise an operator who has
    // forgotten `--config` could believe that production has stopped.
    common.name_recorded_organism();
    match command {
        RedCommand::Raise(arguments) => raise(arguments, common).await,
        RedCommand::Drill(arguments) => drill::run(arguments, common).await,
        RedCommand::Report(Report { readings }) => {
            let client = common.client("runner")?;
            common.print(&client.report_readings(&readings).await?, readings_text)
        }
        RedCommand::Show => Box::pin(show_stops(common)).await,
    }
}

async fn show_stops(common: &Common) -> Done {
    let client = common.client("operator")?;
    if common.output == Format::Json {
        return common.print(&client.stops().await?, show::text);
    }
    let (stops, in_force) = tokio::join!(client.stops(), Box::pin(crate::status::stops_text(&client, common)));
    common.print(&stops?, |it| format!("{in_force}\n{}", show::text(it)))
}

async fn raise(arguments: Raise, common: &Common) -> Done {
    let request = red::Raise {
        scope: arguments.scope,
        reason: arguments.reason,
        verbs: arguments.verbs,
        order_id: arguments.order_id,
    };
    let client = common.client("operator")?;
    let mut answer = client.raise_red(&request).await?;
    // Print the RED before asking the nodes about its scope, so that the person sees it at once.
    if common.output == Format::Table {
        output::write_text(&text(&answer, common.verbose))?;
    }
    // Use the scope in the answer, which can differ from the requested scope. For example, an order to roll back a
    // review gets the scope of that review's landing.
    answer.note = client.scope_warning(&answer.scope.parse().unwrap_or(request.scope)).await;
    match (common.output, &answer.note) {
        (Format::Json, _) => drop(output::print(Format::Json, &answer, |_| String::new())?),
        (Format::Table, Some(note)) => output::note(note),
        (Format::Table, None) => {}
    }
    Ok(0)
}

/// The text for a raised RED. It says only that the sentinel has stored the order. It does not claim that the stop is
/// in force, because the nodes may be down.
fn text(raised: &Raised, is_verbose: bool) -> String {
    let number = raised.outbox_epoch;
    let mut pairs = vec![
        ("RED", format!("{number}, stored: this order to stop stays until persons end it")),
        ("scope", raised.scope.clone()),
    ];
    pairs.extend(is_verbose.then(|| ("order", raised.order_id.clone())));
    pairs.push(("next", "redlatch status shows when the stop is in force".to_owned()));
    output::lines(&pairs)
}

fn readings_text(answer: &Readings) -> String {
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
