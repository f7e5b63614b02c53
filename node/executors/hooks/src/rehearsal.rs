//! `redlatch gate rehearse`: formats the result as text for the terminal.

use redlatch_client::answer::ForgeRehearsal;
use redlatch_client::escape;
use redlatch_terminal::output;

/// One row for each assumption. The reasons follow the table, because they can be long.
pub(crate) fn table(answer: &ForgeRehearsal) -> String {
    let trials = &answer.assumptions;
    let rows =
        Vec::from_iter(trials.iter().map(|trial| vec![trial.name.clone(), trial.result.clone(), trial.text.clone()]));
    let reasons =
        trials.iter().filter_map(|trial| Some(format!("{}: {}\n", trial.name, escape::line(trial.reason.as_ref()?))));
    format!(
        "{}\n{}cleaned up: {}\n",
        output::table(&["TRIAL", "RESULT", "ASSUMPTION"], &rows),
        String::from_iter(reasons),
        if answer.cleaned_up { "yes" } else { "NO" }
    )
}
