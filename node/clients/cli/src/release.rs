//! `redlatch release`: builds a release, shows its state, and verifies a saved release offline.
//!
//! A release runs as a mission. Its files must pass the release tests (`gates` in the output) and a review. They are
//! then promoted to the channel canary, and later to stable.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use redlatch_client::answer::{ReleaseReport, ReleaseResult, VerifiedRelease};
use redlatch_client::client::time_limit;
use redlatch_client::mission::parse_number;
use redlatch_client::release::{self, NewRelease};
use redlatch_client::{Client, ExitCode, Failure, FailureWithAnswer};
use redlatch_terminal::{CommonOptions, ExitResult, output};
use redlatch_types::MissionNumber;
use redlatch_types::records::ReleaseChannel;

use crate::receipt;

/// The commands that the output may suggest. The user runs them in another shell, so the suggestions include `--dir`.
const SUGGESTED: [&str; 4] = ["approve", "mission", "release", "check"];

#[derive(Subcommand)]
pub(crate) enum ReleaseCommand {
    /// Build a candidate once, and take it through its release gates and review to canary and stable. Repeat it to
    /// continue.
    New(NewReleaseArguments),
    /// Show which release gates have passed, failed or not run.
    Show {
        /// The release's mission, such as m7. Default: the latest release.
        #[arg(value_parser = parse_number)]
        mission: Option<MissionNumber>,
        #[command(flatten)]
        folder: ReleaseFolderOption,
    },
    /// Verify the folder of a release offline. Exit code: 0 valid, 1 invalid, 2 usage error, 3 policy not met.
    Verify {
        /// The folder that --out has written.
        folder: PathBuf,
        /// The trust policy, which says whose signatures count.
        #[arg(long, value_name = "FILE")]
        policy: PathBuf,
        /// The channel that the release must have reached: canary or stable.
        #[arg(long, default_value = "stable")]
        channel: ReleaseChannel,
    },
}

#[derive(Args)]
pub(crate) struct NewReleaseArguments {
    /// The version, such as 1.2.0.
    #[arg(id = "release_version", value_name = "VERSION")]
    version: String,
    /// The brief: what to build, and which release gates it must pass.
    #[arg(long, value_name = "FILE", default_value = "release.toml")]
    brief: PathBuf,
    /// A landed commit of the current clone.
    #[arg(long, default_value = "HEAD")]
    commit: String,
    /// The last channel to promote to: canary or stable.
    #[arg(long, value_name = "CHANNEL", default_value = "stable")]
    to: ReleaseChannel,
    /// How long to wait for the runners' build, and again after any build, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 86_400)]
    wait: u64,
    #[command(flatten)]
    folder: ReleaseFolderOption,
}

#[derive(Args)]
pub(crate) struct ReleaseFolderOption {
    /// Write the release's manifest, files and journal receipts into this folder, for `release verify`.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

impl ReleaseFolderOption {
    /// Writes the release into the folder of `--out`, if that option is given. A failure still has the report.
    async fn save(
        &self,
        client: &Client,
        report: ReleaseReport,
    ) -> Result<ReleaseReport, FailureWithAnswer<ReleaseReport>> {
        let Some(folder) = &self.out else {
            return Ok(report);
        };
        let mission = parse_number(&report.mission).map_err(|it| Failure::new(ExitCode::Error, it))?;
        FailureWithAnswer::unless(client.save_release(mission, folder).await.err(), report)
    }
}

pub(crate) async fn run(command: ReleaseCommand, common: &CommonOptions) -> ExitResult {
    let options = common.clone();
    let reporter = output::reporter_with(move |line| options.repeat_dir_in(line, &SUGGESTED));
    let result = match command {
        ReleaseCommand::New(new) => {
            let client = common.client("agent")?.with_reporter(reporter);
            let request = NewRelease {
                version: new.version,
                brief: new.brief,
                source: PathBuf::from("."),
                commit: new.commit,
                to: new.to,
                wait: time_limit(new.wait),
                saved: new.folder.out.clone(),
                open_sandbox: redlatch_compare::local_sandbox,
            };
            match Box::pin(client.new_release(&request)).await {
                Ok(report) => new.folder.save(&client, report).await,
                unsuccessful => unsuccessful,
            }
        }
        ReleaseCommand::Show { mission, folder } => {
            let client = common.client("agent")?;
            folder.save(&client, client.release(mission).await?).await
        }
        ReleaseCommand::Verify { folder, policy, channel } => {
            return match release::verify(&folder, &policy, channel)? {
                Ok(verified) => common.print(&verified, verified_text),
                Err(rejection) => receipt::reject(rejection, common.output),
            };
        }
    };
    common.print_result(result, |report| text(report) + &common.repeat_dir_in(&follow_up(report), &SUGGESTED))
}

fn result_row(result: &ReleaseResult) -> Vec<String> {
    let optional = (!result.is_required).then_some("not required");
    let findings = result.findings.iter().map(String::as_str);
    let notes = optional.into_iter().chain([result.about.as_str()]).chain(findings).filter(|it| !it.is_empty());
    vec![result.name.clone(), result.state.replace('_', " "), result.signer(), Vec::from_iter(notes).join("; ")]
}

fn text(report: &ReleaseReport) -> String {
    let manifest = &report.manifest;
    let channels = Some(report.channels.join(", ")).filter(|it| !it.is_empty());
    let opening = output::lines(&[
        ("release", format!("{} {}", manifest.name, manifest.version)),
        ("mission", format!("{}, {}", report.mission, report.state)),
        ("manifest", manifest.digest.clone()),
        ("commit", format!("{} of {}", manifest.commit, manifest.repository)),
        ("built by", report.builders()),
        ("promoted to", channels.unwrap_or("no channel".to_owned())),
    ]);
    let files = manifest
        .files
        .iter()
        .map(|file| vec![file.name.clone(), file.kind.replace('_', " "), file.bytes.to_string(), file.sha256.clone()]);
    let mut results = Vec::from_iter(report.gates.iter().chain([&report.review]).map(result_row));
    let (claim, note) = if report.is_final_gate_claimed {
        ("claimed", "")
    } else {
        ("not claimed", "needs every row above, and stable")
    };
    results.push([&report.final_gate, claim, "", note].map(str::to_owned).into());
    [
        opening,
        output::table(&["FILE", "KIND", "BYTES", "SHA-256"], &Vec::from_iter(files)),
        output::table(&["GATE", "STATE", "BY", "NOTE"], &results),
    ]
    .join("\n")
}

/// The commands that show the logs of the failed release tests, and the next step.
fn follow_up(report: &ReleaseReport) -> String {
    let logs = report.gates.iter().filter(|it| it.state == "failed").filter_map(|it| it.log_digest.as_ref());
    let logs = logs.map(|digest| ("log", format!("redlatch check log {digest}")));
    let lines = Vec::from_iter(logs.chain(report.next.clone().map(|it| ("next", it))));
    if lines.is_empty() { String::new() } else { format!("\n{}", output::lines(&lines)) }
}

fn verified_text(answer: &VerifiedRelease) -> String {
    let gates =
        if answer.has_rule { "fixed by the evidence rule" } else { "chosen by the brief, without an evidence rule" };
    let verdict = [("valid", "yes".to_owned()), ("origin", answer.origin.clone()), ("gates", gates.to_owned())];
    format!("{}\n{}{}", text(&answer.release), output::lines(&verdict), receipt::HISTORY_ONLY)
}
