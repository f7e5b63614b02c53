//! `redlatch red drill`: practises a stop. It lands a commit on a scratch branch, lets a RED roll that landing back,
//! and proposes the reset.

use std::path::PathBuf;

use clap::Args;
use redlatch_client::answer::DrillReport;
use redlatch_client::{Progress, Reporter, drill};
use redlatch_terminal::{CommonOptions, ExitResult, output};
use redlatch_types::{Name, SubjectId};

#[derive(Args)]
pub(crate) struct DrillArguments {
    /// Path or URL of the gated repository. Default: the one in the configuration, or else the clone's remote.
    #[arg(long, value_name = "URL_OR_PATH", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    repo: Option<String>,
    /// The repository's name in grants. Not needed if --repo tells it, or if the operator may use only one.
    #[arg(long, value_name = "NAME")]
    repository: Option<Name>,
    /// A clone of the repository. Its files and branches stay as they are.
    #[arg(long, value_name = "PATH", default_value = ".")]
    source: PathBuf,
    /// Subject name of the git gate. Not needed if the repository has only one gate.
    #[arg(long, value_name = "NAME")]
    executor: Option<SubjectId>,
    /// Land the drill's commit without this named check; may be repeated.
    #[arg(long, value_name = "CHECK")]
    waive: Vec<Name>,
}

pub(super) async fn run(arguments: DrillArguments, common: &CommonOptions) -> ExitResult {
    let request = drill::Drill {
        repo: arguments.repo.unwrap_or_default(),
        repository: arguments.repository,
        source: arguments.source,
        executor: arguments.executor,
        waive: arguments.waive,
    };
    // Show all progress except event ids, because this command has no option that could continue with one.
    let full_reporter = output::reporter();
    let reporter = Reporter::new(move |progress| match progress {
        Progress::EventId(_) => {}
        _ => full_reporter.report(progress),
    });
    let answer = common.client("operator")?.with_reporter(reporter).drill(&request).await?;
    common.print_with_follow_up(&answer, text)
}

fn text(report: &DrillReport) -> String {
    output::lines(&[
        ("undone", format!("{} on {} of {}", report.intent, report.r#ref, report.repository)),
        ("RED", format!("{}, which stops this operator until the reset", report.outbox_epoch)),
        ("reset", format!("{}; the drill counts once persons approve it", report.reset)),
    ])
}
