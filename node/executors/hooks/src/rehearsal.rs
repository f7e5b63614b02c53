//! `redlatch gate rehearse`: formats the result as text for the terminal.
//!
//! A rehearsal tests the relay's assumptions about a forge on a scratch repository, with one *trial* for each
//! assumption.

use redlatch_client::answer::ForgeRehearsal;
use redlatch_client::escape;
use redlatch_terminal::output;

/// One row for each assumption. The reasons follow the table, because they can be long.
pub(crate) fn table(answer: &ForgeRehearsal) -> String {
    let trials = &answer.assumptions;
    let rows = Vec::from_iter(trials.iter().map(|it| vec![it.name.clone(), it.result.clone(), it.text.clone()]));
    let reasons = trials.iter().filter_map(|it| Some(format!("{}: {}\n", it.name, escape::line(it.reason.as_ref()?))));
    format!(
        "{}\n{}cleaned up: {}\n",
        output::table(&["TRIAL", "RESULT", "ASSUMPTION"], &rows),
        String::from_iter(reasons),
        if answer.cleaned_up { "yes" } else { "NO" }
    )
}
