//! The text of `redlatch red show`. It shows the stops as three parties see them: the sentinel's outbox of REDs, the
//! journal's latches, and what the actuator holds (blocks). If a party does not answer, the other parts are still
//! shown.

use redlatch_client::answer::{Decimal, HoldView, LatchView, OutboxReport, RedCauseView, SourceReply, StopReport};
use redlatch_client::escape;
use redlatch_terminal::output;

pub(super) fn text(stop: &StopReport) -> String {
    let parts = [
        view_text(&stop.outbox, "sentinel", outbox_text),
        view_text(&stop.latches, "journal", |it| latches_text(it)),
        view_text(&stop.hold, "actuator", hold_text),
    ];
    let unsettled =
        stop.unsettled.iter().map(|push| format!("unsettled push: {}\n", redlatch_client::escape::line(push)));
    parts.join("\n") + &unsettled.collect::<String>()
}

fn view_text<T>(view: &SourceReply<T>, who: &str, text: impl FnOnce(&T) -> String) -> String {
    match view {
        SourceReply::Seen(part) => text(part),
        SourceReply::Silent { error } => format!("the {who} did not answer: {error}\n"),
    }
}

fn outbox_text(outbox: &OutboxReport) -> String {
    let heading = format!(
        "outbox of the sentinel: REDs signed: {}, with {} open; {}\n",
        outbox.head,
        outbox.open.len(),
        outbox.health
    );
    let rows: Vec<Vec<String>> = outbox
        .open
        .iter()
        .map(|entry| {
            vec![
                or_dash(entry.outbox_epoch),
                entry.progress.clone(),
                entry.scope.clone(),
                ordered_text(entry.ordered_by.as_deref(), entry.ordered_at.as_deref()),
                entry.reason.clone(),
            ]
        })
        .collect();
    let open = if rows.is_empty() {
        String::new()
    } else {
        output::table(&["RED", "PROGRESS", "SCOPE", "ORDERED BY", "REASON"], &rows)
    };
    heading + &open + &causes_text(&outbox.raised_for)
}

/// One line for each cause of a RED. A RED can have several causes, and people must check all of them before a reset.
fn causes_text(causes: &[RedCauseView]) -> String {
    let lines = causes.iter().map(|cause| {
        let name = escape::value(&cause.name);
        format!("RED {} was raised for {name}\n", cause.outbox_epoch)
    });
    lines.collect()
}

/// Who has ordered a RED and when, or `-` for a RED of the sentinel's own rules.
fn ordered_text(by: Option<&str>, at: Option<&str>) -> String {
    by.zip(at).map_or_else(|| "-".to_owned(), |(by, at)| format!("{by} at {at}"))
}

/// A number, or `-` if there is none.
fn or_dash(number: Option<Decimal>) -> String {
    number.map_or_else(|| "-".to_owned(), |number| number.to_string())
}

fn latches_text(latches: &[LatchView]) -> String {
    if latches.is_empty() {
        return "journal: no latches\n".to_owned();
    }
    let rows: Vec<Vec<String>> = latches
        .iter()
        .map(|latch| {
            vec![
                latch.latch.to_string(),
                latch.outbox_epoch.to_string(),
                latch.latched_at.to_string(),
                or_dash(latch.terminal_at),
                or_dash(latch.acknowledged_at),
                latch.scopes.join(" "),
                ordered_text(latch.ordered_by.as_deref(), latch.ordered_at.as_deref()),
                latch.reason.clone(),
            ]
        })
        .collect();
    let headings = ["LATCH", "RED", "LATCHED AT", "COMPLETE AT", "CONFIRMED AT", "STOPPED", "ORDERED BY", "REASON"];
    let table = output::table(&headings, &rows);
    format!(
        "all stops so far, also those that have ended (AT is a position in the journal):\n{table}{}",
        rollbacks_text(latches)
    )
}

/// The table of ordered rollbacks and their outcomes.
fn rollbacks_text(latches: &[LatchView]) -> String {
    let rows: Vec<Vec<String>> = latches
        .iter()
        .flat_map(|latch| latch.rollbacks.iter().map(|it| (latch.latch, it)))
        .map(|(latch, rollback)| {
            vec![latch.to_string(), rollback.state.clone(), rollback.resource.clone(), rollback.detail.clone()]
        })
        .collect();
    if rows.is_empty() {
        return String::new();
    }
    let headings = ["LATCH", "ROLLBACK", "RESOURCE", "DETAIL"];
    let commands = latches.iter().flat_map(|it| &it.rollbacks).filter_map(|it| it.revert_command.as_ref());
    let reverts = String::from_iter(commands.map(|command| format!("after the reset, run in a clone: {command}\n")));
    format!("\n{}{reverts}", output::table(&headings, &rows))
}

fn hold_text(hold: &HoldView) -> String {
    let held = if hold.held.is_empty() { "nothing".to_owned() } else { hold.held.join(" ") };
    let last_red = hold.seen_outbox_epoch;
    let connection = &hold.sentinel;
    format!("the actuator holds {held}; sentinel: {connection}; last RED stored: {last_red}\n")
}
