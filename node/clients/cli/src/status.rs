//! `redlatch status`: prints the state of the organism, once or every second.
//!
//! The client library collects the facts, and this file lays them out. The text begins with three sections: `can land`,
//! `waiting` and `stops`. Details about nodes and other parties follow only with `--verbose`, or if something is wrong.
//! Warnings come last.

use std::io::{IsTerminal, stdout};
use std::time::Duration;

use clap::Args;
use redlatch_base::world;
use redlatch_client::answer::{
    AskedVerifier, CertificateExpiry, NodeStatusView, OrganismState, OrganismStatus, PinnedPartyReport, ProblemEffect,
};
use redlatch_client::status::Overview;
use redlatch_client::{Client, Failure, escape};
use redlatch_terminal::output::{self, Format, ReaderState};
use redlatch_terminal::{CommonOptions, ExitResult};
use redlatch_types::limits::HOUR_MS;

const EXIT_GREEN: u8 = 0;
const EXIT_ERROR: u8 = 1;
const EXIT_STOPPED: u8 = 2;

/// Pause between two answers of `--watch`.
const WATCH_PAUSE: Duration = Duration::from_secs(1);
/// Moves the cursor to the top, and clears the screen.
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";
/// The commands that the text may suggest. If the user has passed `--dir`, the suggestions repeat that option.
const SUGGESTED_COMMANDS: &[&str] = &["approve", "decline", "intent", "mission", "propose", "queue", "red"];

#[derive(Args)]
pub(crate) struct StatusArguments {
    /// Show it again every second, until Ctrl-C. With -o json, each answer is one line.
    #[arg(long)]
    watch: bool,
}

pub(crate) async fn run(arguments: &StatusArguments, common: &CommonOptions) -> ExitResult {
    let client = common.client("operator")?;
    if arguments.watch {
        return tokio::select! {
            biased;
            () = world::stop_signal() => Ok(0),
            done = watch(&client, common) => done,
        };
    }
    let StatusWithText { report, text } = fetch(&client, common).await?;
    common.print(&report, |_| text)?;
    Ok(match report.state {
        OrganismState::Green | OrganismState::Attention => EXIT_GREEN,
        OrganismState::Unavailable => EXIT_ERROR,
        OrganismState::Stopped => EXIT_STOPPED,
    })
}

/// Prints the status again and again, until the reader closes the output. On a terminal, each status replaces the
/// previous status.
async fn watch(client: &Client, common: &CommonOptions) -> ExitResult {
    loop {
        let StatusWithText { report, text } = fetch(client, common).await?;
        if common.output == Format::Table && stdout().is_terminal() {
            output::write_text(CLEAR_SCREEN)?;
        }
        let dated = format!("{}\n{text}\n", output::time(world::now_unix_ms()));
        if output::print(common.output, &report, |_| dated)? == ReaderState::Gone {
            return Ok(0);
        }
        world::sleep(WATCH_PAUSE).await;
    }
}

struct StatusWithText {
    report: OrganismStatus,
    /// Empty for JSON output, which saves the further calls to the nodes that the text needs.
    text: String,
}

async fn fetch(client: &Client, common: &CommonOptions) -> Result<StatusWithText, Failure> {
    if common.output == Format::Json {
        return Ok(StatusWithText { report: client.status().await?, text: String::new() });
    }
    let overview = client.overview().await?;
    let text = text(&overview, common);
    Ok(StatusWithText { report: overview.status, text })
}

/// The whole text: the three opening sections, then the details if they matter, then the warnings.
fn text(overview: &Overview, common: &CommonOptions) -> String {
    let report = &overview.status;
    let lists = labelled("waiting", &overview.waiting) + &labelled("stops", &overview.stops);
    let mut text = open_repositories_text(&report.open_lines())
        + &labelled("can land", &overview.landing)
        + &common.repeat_dir_in(&lists, SUGGESTED_COMMANDS);
    // After `redlatch dev` has ended, the details would add nothing to the opening sections.
    if overview.has_dev_ended && !common.verbose {
        return text;
    }
    if common.verbose || needs_details(report) {
        text += &format!("\n{}\n{}\n{}", summary(report), nodes_table(&report.nodes), pins_text(&report.parties));
    } else {
        text += &labelled("organism", &[format!("{}{}", escape::value(&report.organism_name), kind_suffix(report))]);
        let meaning =
            if report.state == OrganismState::Green { ": the services work, and nothing is stopped" } else { "" };
        text += &labelled("state", &[format!("{}{meaning}", report.state.word())]);
        text += &verifiers_text(&report.verifiers);
        text += &certificates_text(&report.certificates);
    }
    text + &warnings(report, common.verbose)
}

/// Describes the stops in force and how to end them. `red show` prints this text first.
pub(crate) async fn stops_text(client: &Client, common: &CommonOptions) -> String {
    let (open, mut lines) = match client.overview().await {
        Ok(overview) => (open_repositories_text(&overview.status.open_lines()), overview.stops),
        Err(failure) => (String::new(), vec![format!("unknown: {}", escape::value(&failure.text))]),
    };
    // Drop the line that recommends `red show`, because the user is running that command.
    lines.retain(|it| it != Overview::STOP_DETAILS);
    open + &common.repeat_dir_in(&labelled("stops", &lines), SUGGESTED_COMMANDS)
}

/// The lines about repositories in which others can push past the git gate. They come before everything else.
pub(crate) fn open_repositories_text(lines: &[String]) -> String {
    if lines.is_empty() { String::new() } else { labelled("OPEN", lines) }
}

/// Indents the lines, and puts `label` to the left of the first line.
fn labelled(label: &str, lines: &[String]) -> String {
    let labels = std::iter::once(label).chain(std::iter::repeat(""));
    String::from_iter(labels.zip(lines).map(|(label, line)| format!("{label:<12}{line}\n")))
}

/// Whether anything other than a stop is wrong. A stop needs no details, because the section `stops` explains it.
fn needs_details(report: &OrganismStatus) -> bool {
    report.problems.iter().any(|problem| problem.effect != ProblemEffect::Stopped)
        || report.nodes.iter().any(|node| node.unreachable.is_some() || !notes(node).is_empty())
        || report.parties.iter().any(|it| it.as_pinned == Some(false))
}

/// The suffix for the organism's name. Empty for a production organism on separate servers.
fn kind_suffix(report: &OrganismStatus) -> &'static str {
    if report.development {
        " (development)"
    } else if report.one_server {
        " (one server)"
    } else {
        ""
    }
}

/// The last lines of the text: unlisted builds, drift, repositories without a named check, and hints.
fn warnings(report: &OrganismStatus, is_verbose: bool) -> String {
    let mut text = String::new();
    for party in &report.unlisted_builds {
        let [role, name, build] = [&party.role, &party.name, &party.build_id].map(|it| escape::value(it));
        // The roster has three lists of builds: for nodes, for verifiers and for services.
        let list = if matches!(party.role.as_str(), "node" | "verifier") { party.role.as_str() } else { "service" };
        let remedy = format!("if you have installed it, run redlatch propose builds --{list} {build}");
        let finding = if party.is_certain {
            format!("UNLISTED BUILD on {role} {name}")
        } else {
            format!("cannot compare the build of {role} {name}, because the roster has only the digest of its list")
        };
        text.push_str(&format!("{finding}; {remedy}\n"));
    }
    for drift in &report.drifts {
        let name = &drift.repository;
        let what = escape::line(&drift.text);
        text.push_str(&match drift.kind.as_str() {
            "moved" => format!("DRIFT in {name}: {what}; adopt it in the inbox, or with redlatch propose adopt REF\n"),
            "weakened" => format!("DRIFT in {name}: {what}\n"),
            _ => format!("{name}: {what}\n"),
        });
    }
    for name in &report.unchecked_repositories {
        text.push_str(&format!(
            "{name} has no named check, so any command counts there: see redlatch propose check --help\n"
        ));
    }
    if is_verbose {
        text.extend(report.protections.iter().map(|it| format!("{}\n", escape::line(it))));
    }
    // Skip a hint that only repeats a problem, because the section `can land` already lists each outage.
    let is_outage =
        |line: &str| report.problems.iter().any(|problem| line == format!("{}. {}", problem.text, problem.next));
    for hint in report.hints.iter().filter(|it| !is_outage(it)) {
        let start = if hint.starts_with("WARNING") { "" } else { "hint: " };
        text.push_str(&format!("{start}{}\n", escape::line(hint)));
    }
    text
}

/// Everything that concerns the whole organism.
fn summary(report: &OrganismStatus) -> String {
    let history = match report.begun_by {
        None => report.history.to_string(),
        Some(act) => format!("{}, begun by act {act} of the root", report.history),
    };
    let mut pairs = vec![
        ("organism", format!("{} {}{}", report.organism_name, report.organism, kind_suffix(report))),
        ("state", report.state.word().to_owned()),
        ("history", history),
    ];
    pairs.extend(journal_lines(report));
    pairs.extend(
        report.shared_servers.iter().map(|(host, names)| ("server", format!("{host} runs {}", names.join(", ")))),
    );
    if let Some(age) = report.backup_age_ms {
        pairs.push(("backup", format!("{} h ago", age.0 / HOUR_MS)));
    }
    for (party, age) in &report.reported_backups {
        pairs.push(("backup", format!("{} h ago, says {}", age.0 / HOUR_MS, escape::value(party))));
    }
    let mut text = output::lines(&pairs);
    // Skip the outages, because the section `can land` already lists them.
    let problems = report.problems.iter();
    for problem in problems.filter(|problem| problem.effect != ProblemEffect::Unavailable) {
        let line = escape::line(&problem.text);
        text.push_str(&format!("{:<12}{line}\n", problem.effect.word()));
    }
    for stop in &report.stops {
        text.push_str(&format!("stop        {stop}\n"));
    }
    for rollback in &report.rollbacks {
        let line = format!("{}, for latch {}: {}", rollback.resource, rollback.latch, rollback.state);
        text.push_str(&format!("rollback    {line}\n"));
    }
    text + &verifiers_text(&report.verifiers) + &certificates_text(&report.certificates)
}

/// The labelled lines about the journal's state, such as the mode and the epochs. Only a node that has applied the
/// genesis knows this state. If no such node answers, a single line says why the mode is unknown.
fn journal_lines(report: &OrganismStatus) -> Vec<(&'static str, String)> {
    if report.mode.is_empty() {
        let why = if report.nodes.iter().all(|it| it.unreachable.is_some()) {
            "no node answers"
        } else {
            "no node that answers has applied the genesis"
        };
        return vec![("mode", format!("unknown: {why}"))];
    }
    let mode = format!("{} at epoch {}", report.mode, report.autonomy_epoch);
    let key = match (report.quorum_key_epoch.0, report.history.0) {
        // Key epoch 0 means that there is no key. A history above 0 means that the journal was recovered.
        (0, 0) => "none yet".to_owned(),
        (0, _) => "none yet: the verifiers make one".to_owned(),
        (epoch, _) => format!("epoch {epoch}"),
    };
    let rules = format!(
        "constitution {}, roster {}, feature level {}",
        report.constitution_epoch, report.roster_epoch, report.feature_level
    );
    let live = format!(
        "{} intents, {} transactions; finished ones count for 24 more hours",
        report.live_intents, report.live_transactions
    );
    vec![("mode", mode), ("quorum key", key), ("rules", rules), ("live", live), ("stop path", stop_path_text(report))]
}

/// Says when a test last showed that a stop would arrive, and whether that test is recent enough.
fn stop_path_text(report: &OrganismStatus) -> String {
    let age = report.stop_path_age_ms.map(|age| age.0 / 1_000);
    match (age, report.stop_path_proven) {
        (None, _) => "never tested successfully: no positive decisions until then".to_owned(),
        (Some(age), true) => format!("tested successfully {age} s ago"),
        (Some(age), false) => {
            format!("last successful test {age} s ago: no positive decisions until the next one")
        }
    }
}

fn nodes_table(nodes: &[NodeStatusView]) -> String {
    let headings = [
        "NODE",
        "ADDRESS",
        "ROLE",
        "TERM",
        "APPLIED",
        "LEAVES",
        "COSIGNED",
        "WITNESSED",
        "STATE",
        "STATE TIME",
        "CLOCK",
        "NOTE",
    ];
    let rows: Vec<Vec<String>> = nodes.iter().map(row).collect();
    output::table(&headings, &rows)
}

fn row(node: &NodeStatusView) -> Vec<String> {
    if let Some(why) = &node.unreachable {
        let (role, note) = if node.is_quarantined() {
            // The list of problems already gives the reason for the quarantine.
            (node.role.as_str(), format!("check its disk, then run redlatch node rejoin {}", node.name))
        } else {
            ("unreachable", why.clone())
        };
        let mut row = vec![node.name.clone(), node.address.clone(), role.to_owned()];
        // The eight columns from TERM to CLOCK are unknown.
        row.extend(std::iter::repeat_n("-".to_owned(), 8));
        row.push(note);
        return row;
    }
    vec![
        node.name.clone(),
        node.address.clone(),
        node.role.clone(),
        node.term.to_string(),
        node.applied.to_string(),
        node.tree_size.to_string(),
        node.cosigned_size.to_string(),
        node.witnessed_size.to_string(),
        state_digest_text(node),
        output::time(node.state_time_ms.0),
        if node.clock_fit { "fit" } else { "unfit" }.to_owned(),
        notes(node).join("; "),
    ]
}

/// What is unusual about a node that answers.
fn notes(node: &NodeStatusView) -> Vec<String> {
    let mut notes = Vec::new();
    if node.earlier_history {
        notes.push("missed a recovery: run redlatch restore on its host".to_owned());
    }
    if !node.clock_fit {
        notes.push("clock_unfit".to_owned());
    }
    if !matches!(node.standing.as_str(), "" | "voter") {
        notes.push(node.standing.clone());
    }
    if !node.membership.is_empty() {
        notes.push(node.membership.clone());
    }
    if node.held_reds.0 > 0 {
        notes.push(format!("{} REDs held", node.held_reds));
    }
    if node.witnesses_missing {
        notes.push("witnesses_missing: receipts for positive decisions wait".to_owned());
    }
    if !node.degraded.is_empty() {
        notes.push(format!("degraded: {}", node.degraded));
    }
    if !node.disk.is_empty() {
        notes.push(node.disk.clone());
    }
    notes
}

/// The first digits of a node's state digest, and the number of leaves that the digest covers. The digests of two nodes
/// can be compared only if they cover the same number of leaves.
fn state_digest_text(node: &NodeStatusView) -> String {
    match node.state_digest.get(..8) {
        Some(digest) => format!("{digest} at {}", node.state_digest_size),
        None => "-".to_owned(),
    }
}

/// A table that says whether the sentinel and the actuator run what the roster pins for them.
fn pins_text(parties: &[PinnedPartyReport]) -> String {
    let short = |digest: Option<&String>| {
        let digest = digest.and_then(|it| it.get(..12));
        digest.unwrap_or("-").to_owned()
    };
    let rows = parties.iter().map(|party| {
        let pins = match party.as_pinned {
            None => "unreachable",
            Some(true) => "as pinned",
            Some(false) => "NOT AS PINNED",
        };
        vec![
            party.name.clone(),
            pins.to_owned(),
            short(Some(&party.pins.key)),
            short(Some(&party.pins.builds)),
            short(party.build_id.as_ref()),
            short(party.policy.as_ref()),
            party.note.clone(),
        ]
    });
    let headings = ["PARTY", "PINS", "KEY", "BUILDS", "BUILD", "POLICY", "NOTE"];
    output::table(&headings, &rows.collect::<Vec<_>>())
}

/// One line for each verifier that does not answer.
fn verifiers_text(verifiers: &[AskedVerifier]) -> String {
    let silent = verifiers.iter().filter(|it| !it.note.is_empty());
    let lines = silent.map(|verifier| {
        let why = escape::value(&verifier.note);
        format!("verifier    {} does not answer: {why}\n", verifier.name)
    });
    lines.collect()
}

/// One line for each certificate that needs attention.
fn certificates_text(certificates: &[CertificateExpiry]) -> String {
    let noted = certificates.iter().filter(|it| !it.note.is_empty());
    let lines = noted.map(|certificate| {
        format!("certificate {}: {}\n", escape::line(&certificate.holder), escape::line(&certificate.note))
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_the_tables_only_for_a_problem_or_on_request() {
        let shown = |clock_fit: bool, verbose: bool| {
            let nodes = vec![NodeStatusView { clock_fit, ..NodeStatusView::default() }];
            let hints = vec!["make a backup".to_owned()];
            let overview = Overview {
                status: OrganismStatus { state: OrganismState::Green, nodes, hints, ..OrganismStatus::default() },
                landing: vec!["yes, in app".to_owned()],
                waiting: vec!["nothing".to_owned()],
                stops: vec!["none".to_owned()],
                has_dev_ended: false,
            };
            text(&overview, &CommonOptions { verbose, ..CommonOptions::of_folder(std::path::Path::new("organism")) })
        };
        for (text, has_tables) in [(shown(true, false), false), (shown(false, false), true), (shown(true, true), true)]
        {
            assert!(text.starts_with("can land    yes, in app\nwaiting     nothing\nstops       none\n"), "{text}");
            assert!(text.ends_with("hint: make a backup\n"), "{text}");
            assert_eq!(text.contains("NODE"), has_tables, "{text}");
            assert_eq!(text.contains("state       green: the services work"), !has_tables, "{text}");
        }
    }

    #[test]
    fn shows_only_the_verifier_that_does_not_answer() {
        let asked = |name: &str, note: &str| AskedVerifier { name: name.to_owned(), note: note.to_owned() };
        let shown = verifiers_text(&[asked("v1", ""), asked("v2", "connection refused")]);
        assert_eq!(shown, "verifier    v2 does not answer: connection refused\n");
    }

    #[test]
    fn shows_only_the_certificate_that_has_a_note() {
        let of = |holder: &str, note: &str| CertificateExpiry {
            holder: holder.to_owned(),
            expires_at_ms: 0.into(),
            note: note.to_owned(),
        };
        let shown = certificates_text(&[of("node/n1", "it expires soon"), of("node/n2", "")]);
        assert_eq!(shown, "certificate node/n1: it expires soon\n");
    }
}
