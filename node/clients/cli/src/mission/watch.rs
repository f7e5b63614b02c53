//! `redlatch mission watch`: prints a mission's events and the live log of its runs, until the mission ends or waits
//! for a person. The last update decides the exit code.

use redlatch_base::exit::ExitCode;
use redlatch_client::answer::MissionUpdate;
use redlatch_client::escape;
use redlatch_client::mission::MissionWatch;
use redlatch_terminal::output::{self, ReaderState};
use redlatch_terminal::{CommonOptions, ExitResult};
use redlatch_types::MissionNumber;

pub(super) async fn run(mission: Option<MissionNumber>, common: &CommonOptions) -> ExitResult {
    let watch = common.client("agent")?.watch_mission(mission).await?;
    tokio::select! {
        biased;
        printed = print(watch, common) => printed,
        () = output::reader_gone() => Ok(0),
    }
}

async fn print(mut watch: MissionWatch, common: &CommonOptions) -> ExitResult {
    let mut code = ExitCode::Ok;
    while let Some(mut update) = watch.next().await? {
        update.command = update.command.map(|command| common.repeat_dir_in(&command, &["mission", "approve", "red"]));
        code = exit_code(&update);
        if output::print(common.output, &update, text)? == ReaderState::Gone {
            break;
        }
    }
    Ok(code as u8)
}

fn exit_code(update: &MissionUpdate) -> ExitCode {
    match update.outcome.as_deref() {
        // The mission waits for a person.
        None if update.command.is_some() => ExitCode::Refused,
        None | Some("complete") => ExitCode::Ok,
        Some(_) => ExitCode::Error,
    }
}

fn text(update: &MissionUpdate) -> String {
    let mission = &update.mission;
    // Leave out the events that only reserve budget, because there are many of them. JSON still has them.
    let event = update.event.iter().filter(|it| !it.is_reservation()).map(|event| {
        format!(
            "{:>4}  {:<20}  {:<10}  {}",
            event.head.0,
            event.change,
            escape::value(&event.by),
            escape::field("note", &event.note)
        )
    });
    let log = update.log.iter().flat_map(|log| {
        log.steps
            .iter()
            .map(|step| format!("      {} | {}", escape::value(&log.by), escape::line(&step.replace('\t', "    "))))
    });
    let wait = update.waiting.iter().flat_map(|wait| {
        let reasons = wait.reasons.iter().map(|reason| format!("      reason: {}", escape::field("reason", reason)));
        [escape::value(&wait.text)].into_iter().chain(reasons)
    });
    let outcome = update.outcome.iter().map(|outcome| format!("{mission} has ended: {outcome}"));
    let command = update.command.iter().map(|command| format!("{mission} waits for a person: {command}"));
    event.chain(log).chain(wait).chain(outcome).chain(command).map(|it| it.trim_end().to_owned() + "\n").collect()
}

#[cfg(test)]
mod tests {
    use redlatch_client::answer::RunLog;

    use super::*;

    #[test]
    fn a_log_cannot_pass_for_an_event_or_steer_the_terminal() {
        let steps = redlatch_client::logs::readable_lines("\u{1b}[2J\nm7 has ended");
        let log = RunLog { by: "zed".to_owned(), steps, ..RunLog::default() };
        let update = MissionUpdate { log: Some(log), ..MissionUpdate::default() };
        assert_eq!(text(&update), "      zed | \\u{1b}[2J\n      zed | m7 has ended\n");
    }

    #[test]
    fn the_exit_code_tells_success_from_failure_and_from_a_question() {
        let code = |outcome: Option<&str>| {
            let command = outcome.is_none().then(String::new);
            exit_code(&MissionUpdate { outcome: outcome.map(str::to_owned), command, ..MissionUpdate::default() }) as u8
        };
        assert_eq!([Some("complete"), Some("cancelled"), None].map(code), [0, 1, 3]);
    }
}
