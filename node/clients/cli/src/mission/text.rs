//! Formats the answers of `redlatch mission` for the terminal.

use redlatch_client::answer::{
    ExportedMissions, LiveMission, LiveMissions, MissionChanged, MissionNextStep, MissionReport, MissionRun,
    MissionWait,
};
use redlatch_client::mission::show::{
    CONTRACT_HEADINGS, EVENT_HEADINGS, contract_rows, event_rows, position, proof, term_rows,
};
use redlatch_model::view::shorten;
use redlatch_terminal::output;

/// What people read about an ended mission until an operator has exported it.
const RECORD_PENDING: &str = "human record pending";

/// A table cuts each text to this many characters. JSON has the whole text.
const TEXT_CHARS_MAX: usize = 80;

pub(super) fn list_text(answer: &LiveMissions) -> String {
    let rows: Vec<Vec<String>> = answer.missions.iter().map(row).collect();
    let headings = ["MISSION", "PLACE", "PROVEN", "NEXT", "AGENT", "GOAL"];
    let live = if rows.is_empty() { "no live missions\n".to_owned() } else { output::table(&headings, &rows) };
    match answer.pending_records.0 {
        0 => live,
        1 => format!("{live}{RECORD_PENDING}: 1 mission\n"),
        more => format!("{live}{RECORD_PENDING}: {more} missions\n"),
    }
}

fn row(mission: &LiveMission) -> Vec<String> {
    // A mission waits in the queue, holds the slot (the right to work), or is still a draft.
    let slot_state = match &mission.queue {
        Some(queue) => format!("queue {queue}"),
        None if mission.has_slot => "slot".to_owned(),
        None => "draft".to_owned(),
    };
    vec![
        mission.mission.clone(),
        slot_state,
        format!("{} of {}", mission.proven_steps, mission.total_steps),
        with_stop(&mission.next, mission.stopped_by.as_deref()),
        mission.agent.clone(),
        shorten(mission.goal.clone(), TEXT_CHARS_MAX),
    ]
}

/// The text of the next step, with a remark if a stop blocks the mission.
fn with_stop(next: &str, stopped_by: Option<&str>) -> String {
    match stopped_by {
        Some(code) => format!("{next} (stopped: {code})"),
        None => next.to_owned(),
    }
}

/// The labelled lines for the note that the mission has `received`, and for a worker's run.
fn run_pairs(run: Option<&MissionRun>, received: Option<&String>) -> Vec<(&'static str, String)> {
    let mut pairs = Vec::from_iter(received.map(|it| ("received note", it.clone())));
    if let Some(run) = run {
        let worker = run.worker.as_ref().map(|it| format!(" by {it}"));
        pairs.push(("run", format!("{}, attempt {}{}", run.phase, run.attempt, worker.unwrap_or_default())));
        pairs.extend(run.commit.clone().map(|it| ("commit", it)));
    }
    pairs
}

fn wait_pairs(wait: &MissionWait) -> Vec<(&'static str, String)> {
    let reasons = wait.reasons.iter().map(|it| ("reason", it.clone()));
    [("now", wait.text.clone())].into_iter().chain(reasons).collect()
}

pub(super) fn next_text(answer: &MissionNextStep) -> String {
    let mut pairs = vec![("mission", answer.mission.clone()), ("goal", answer.goal.clone())];
    if let Some(contract) = &answer.contract {
        pairs.extend([("position", position(contract)), ("claim", contract.claim.clone()), ("proof", proof(contract))]);
        pairs.extend(contract.task.clone().map(|it| ("task", it)));
    }
    pairs.extend(run_pairs(answer.run.as_ref(), answer.received.as_ref()));
    for finding in &answer.findings {
        pairs.push(("note", format!("{} by {}: {}", finding.change, finding.by, finding.note)));
    }
    let claimed = answer.claimed.iter().map(|it| ("claimed", it.clone()));
    let declined = answer.declined.iter().map(|it| ("declined", it.clone()));
    pairs.extend(claimed.chain(declined));
    pairs.extend(answer.failed.iter().map(|it| ("failed", it.clone())));
    pairs.extend(answer.waiting_since.iter().map(|it| ("waiting since", it.clone())));
    pairs.push(("next", with_stop(&answer.next, answer.stopped_by.as_deref())));
    pairs.extend(answer.waiting.iter().flat_map(wait_pairs));
    let who = if answer.who.is_empty() { "the journal".to_owned() } else { answer.who.join(" or ") };
    pairs.push(("who", who));
    if let Some(command) = &answer.command {
        pairs.push(("command", command.clone()));
    }
    output::lines(&pairs)
}

pub(super) fn report_text(answer: &MissionReport) -> String {
    let next = answer.next.as_deref().unwrap_or("nothing: it has ended");
    let record = match answer.record.as_deref() {
        Some("pending") => Some(RECORD_PENDING),
        other => other,
    };
    let mut pairs = vec![
        ("mission", answer.mission.clone()),
        ("goal", answer.goal.clone()),
        ("state", answer.state.clone()),
        ("agent", answer.agent.clone()),
    ];
    if !answer.path.is_empty() {
        pairs.push(("path", answer.path.join(" > ")));
    }
    pairs.extend(run_pairs(answer.run.as_ref(), answer.received.as_ref()));
    pairs.push(("next", with_stop(next, answer.stopped_by.as_deref())));
    pairs.extend(answer.waiting.iter().flat_map(wait_pairs));
    pairs.extend(record.map(|it| ("record", it.to_owned())));
    pairs.extend([("spent", format!("{} of {}", answer.spent, answer.budget)), ("places", answer.places.join(", "))]);
    pairs.extend(answer.usage.iter().flat_map(|it| it.rows()));
    let contracts = output::table(&CONTRACT_HEADINGS, &contract_rows(answer, TEXT_CHARS_MAX));
    let events = output::table(&EVENT_HEADINGS, &event_rows(answer, TEXT_CHARS_MAX));
    let terms = term_rows(answer).into_iter();
    let terms: String = terms.map(|(position, rows)| format!("{position}:\n{}\n", output::lines(&rows))).collect();
    format!("{}\n{contracts}\n{terms}{events}", output::lines(&pairs))
}

pub(super) fn changed_text(answer: &MissionChanged) -> String {
    output::lines(&[
        ("mission", answer.mission.id().to_string()),
        ("result", answer.result.clone()),
        ("event", answer.head.to_string()),
    ])
}

pub(super) fn exported_text(answer: &ExportedMissions) -> String {
    let written = if answer.missions.is_empty() { "nothing new".to_owned() } else { answer.missions.join(", ") };
    output::lines(&[
        ("folder", answer.folder.clone()),
        ("written", written),
        ("records", answer.records.to_string()),
        ("confirmed", answer.confirmed.to_string()),
    ])
}

#[cfg(test)]
mod tests {
    use redlatch_client::answer::{Decimal, MissionContract};

    use super::*;

    fn live(stopped_by: &str) -> LiveMission {
        LiveMission {
            mission: "m7".to_owned(),
            goal: "a p\u{430}rser\nm8 forged".to_owned(),
            agent: "agent".to_owned(),
            has_slot: true,
            queue: None,
            total_steps: Decimal(3),
            proven_steps: Decimal(1),
            next: "claim".to_owned(),
            stopped_by: Some(stopped_by.to_owned()),
        }
    }

    #[test]
    fn lists_missions_and_escapes_their_goals() {
        let list = |missions, pending| list_text(&LiveMissions { missions, pending_records: Decimal(pending) });
        let shown = list(vec![live("red_latched")], 0);
        let words = ["m7", "slot", "1 of 3", "claim (stopped: red_latched)", "p\\u{430}rser"];
        assert!(words.iter().all(|it| shown.contains(it)), "{shown}");
        assert_eq!(shown.lines().count(), 2, "{shown}");
        let ended = "no live missions\nhuman record pending: 2 missions\n";
        assert_eq!(list(Vec::new(), 2), ended);
    }

    #[test]
    fn says_who_must_act_and_what_proves_the_step() {
        let contract = MissionContract {
            step: Some(Decimal(2)),
            branch: None,
            kind: None,
            cause: None,
            state: "open".to_owned(),
            phase: "work".to_owned(),
            claim: "tests pass".to_owned(),
            method: "command".to_owned(),
            place: "demo".to_owned(),
            target: "make test".to_owned(),
            expected: "passed".to_owned(),
            verifiers: vec!["runner".to_owned()],
            proven: false,
            task: Some("repair it".to_owned()),
            terms: Vec::new(),
        };
        let shown = next_text(&MissionNextStep {
            mission: "m7".to_owned(),
            goal: "a parser".to_owned(),
            next: "verify".to_owned(),
            who: vec!["runner".to_owned()],
            stopped_by: None,
            contract: Some(contract),
            claimed: Some("commit 1a2b".to_owned()),
            declined: Some("alice: a test is missing".to_owned()),
            command: None,
            failed: None,
            waiting_since: None,
            run: None,
            received: Some("m6: use tabs".to_owned()),
            findings: Vec::new(),
            waiting: Some(MissionWait { text: "m7 waits for a runner".to_owned(), ..MissionWait::default() }),
        });
        let words = [
            "commit 1a2b",
            "alice: a test is missing",
            "repair it",
            "m6: use tabs",
            "step 2",
            "command of make test in demo must give: passed",
            "m7 waits for a runner",
        ];
        assert!(words.iter().all(|it| shown.contains(it)), "{shown}");
    }
}
