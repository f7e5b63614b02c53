//! The parts `processor` and `idle` of `redlatch bench --beside`. They compare the processor time and the memory of the
//! services with those of an earlier build, which the user gives with `--earlier`.
//!
//! Each build runs its own `redlatch dev`, because an earlier build cannot serve an organism of a later feature level.
//! The figures cover the services and the programs that they start, but not `redlatch dev` and the clients.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_admin::dev::{self, Child};
use redlatch_base::exit::ExitCode;
use redlatch_base::file;
use redlatch_base::waiting::waiting_for;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::answer::ComparedRow;
use redlatch_terminal::CommonOptions;
use redlatch_terminal::output::note;
use tempfile::TempDir;
use tokio::process::Command;

use super::rows::{RatioTarget, row, row_without_ratio};
use super::{DECIDING_CLIENTS, POLL_INTERVAL, until_witnessed};
use crate::bench::decide::candidate::{create_two_commits, tool};
use crate::bench::load::{self, Load};
use crate::bench::organism::{READY_TIMEOUT, temporary_folder};
use crate::bench::{decide, usage};

/// The load under which decisions are measured. It has no warm-up, so all of its decisions count.
const DECIDING: Load = Load { clients: DECIDING_CLIENTS, rate: None, seconds: 15, warmup: 0 };
/// How long the services get to finish their start-up work before the idle measurement begins.
const SETTLE_TIME: Duration = Duration::from_secs(5);
/// How long the idle services are measured.
const IDLE_TIME: Duration = Duration::from_secs(30);

/// Returns the path of the program `redlatch` in `folder`, which holds the programs of an earlier build.
pub(super) fn earlier_tool(folder: &Path) -> Result<PathBuf, Failure> {
    folder.join("redlatch").canonicalize().map_err(|error| {
        Failure::new(ExitCode::Usage, format!("cannot find redlatch in {}: {error}", folder.display()))
            .hint("give --earlier the folder with all programs of the earlier build")
    })
}

/// The processor time of a decision, and the peak memory of the services while they decide.
pub(super) async fn decision_rows(earlier: Option<&Path>) -> Result<[ComparedRow; 2], Failure> {
    let current = decision_cost(&tool()?).await?;
    let earlier = match earlier {
        Some(earlier) => Some(decision_cost(earlier).await?),
        None => None,
    };
    let earlier_time = earlier.map(|it| it.cpu_ms);
    let earlier_memory = earlier.map(|it| it.peak_mebibytes);
    Ok([
        row_against_earlier("processor time of a decision", " ms", current.cpu_ms, earlier_time, 0.85),
        row_against_earlier(
            "peak memory of the services, decisions",
            " MiB",
            current.peak_mebibytes,
            earlier_memory,
            1.1,
        ),
    ])
}

/// The processor time of an organism without work, with a runner and a gate's service.
pub(super) async fn idle_row(earlier: Option<&Path>) -> Result<ComparedRow, Failure> {
    let current = start_idle(&tool()?).await?;
    let (percent, earlier_percent) = match earlier {
        // Idle services leave most of the processors free, so both builds are watched in the same seconds.
        Some(earlier) => {
            let earlier = start_idle(earlier).await?;
            tokio::join!(idle_percent(&current), async { Some(idle_percent(&earlier).await) })
        }
        None => (idle_percent(&current).await, None),
    };
    Ok(row_against_earlier("idle processor time of all services", " % of a core", percent, earlier_percent, 0.33))
}

/// Returns a row whose target is that `current` is at most `bound` times the value of the earlier build. Without an
/// earlier build, the row has no ratio.
fn row_against_earlier(measure: &str, unit: &str, current: f64, earlier: Option<f64>, bound: f64) -> ComparedRow {
    match earlier {
        Some(earlier) => row(measure, unit, current, earlier, "earlier build", RatioTarget::AtMost(bound)),
        None => row_without_ratio(measure, unit, current, RatioTarget::AtMost(bound)),
    }
}

#[derive(Clone, Copy)]
struct DecisionCost {
    /// For each decision.
    cpu_ms: f64,
    peak_mebibytes: f64,
}

async fn decision_cost(tool: &Path) -> Result<DecisionCost, Failure> {
    let services = DevServices::start(tool, temporary_folder()?, &[]).await?;
    let organism_options = CommonOptions::of_folder(&services.folder);
    let clients = decide::clients(&organism_options, DECIDING.clients).await?;
    until_witnessed(&organism_options).await?;
    let before = services.cpu_seconds();
    let measured = load::run(&DECIDING, clients, "decide").await?;
    until_witnessed(&organism_options).await?;
    let seconds = services.cpu_seconds() - before;
    if measured.latencies.is_empty() || !measured.errors.is_empty() {
        let text = format!("not all intents were decided. Errors: {}", load::error_text(&measured.errors));
        return Err(Failure::new(ExitCode::Unavailable, text).hint("run the benchmark again on a quiet machine"));
    }
    let count = measured.per_second() * measured.seconds;
    Ok(DecisionCost { cpu_ms: seconds * 1_000.0 / count, peak_mebibytes: usage::peak_mebibytes(&services.processes()) })
}

async fn start_idle(tool: &Path) -> Result<DevServices, Failure> {
    let temporary = temporary_folder()?;
    let source = temporary.path().join("source");
    file::create_private_folder(&source)?;
    create_two_commits(&source)?;
    let options = ["--repo".as_ref(), source.as_os_str(), "--check".as_ref(), "echo ok".as_ref()];
    DevServices::start(tool, temporary, &options).await
}

/// Measures the processor time that the idle services use, in percent of one core.
async fn idle_percent(services: &DevServices) -> f64 {
    world::sleep(SETTLE_TIME).await;
    let before = services.cpu_seconds();
    let begun = Monotonic::now();
    world::sleep(IDLE_TIME).await;
    (services.cpu_seconds() - before) * 100.0 / begun.elapsed().as_secs_f64()
}

/// A running `redlatch dev`. Dropping it stops and deletes its organism.
struct DevServices {
    dev: Child,
    folder: PathBuf,
    _temporary: TempDir,
}

impl DevServices {
    async fn start(tool: &Path, temporary: TempDir, options: &[&OsStr]) -> Result<DevServices, Failure> {
        let folder = temporary.path().join("organism");
        note(&format!("starting an organism of {} in {}", tool.display(), folder.display()));
        let mut command = Command::new(tool);
        command.arg("dev").arg(&folder).args(options).current_dir(temporary.path());
        command.env("XDG_STATE_HOME", temporary.path());
        let dev = Child::start("dev", command, temporary.path())?;
        let mut services = DevServices { dev, folder, _temporary: temporary };
        let _waiting = waiting_for("redlatch dev");
        let begun = Monotonic::now();
        while !services.is_ready() {
            if let Some(failure) = services.dev.failure("redlatch dev") {
                // Remove the hint, because it points to a log that is deleted with the temporary folder.
                return Err(Failure { hint: None, ..failure });
            }
            if begun.elapsed() > READY_TIMEOUT {
                return Err(Failure::new(ExitCode::Unavailable, "redlatch dev was not ready in time")
                    .hint("run the benchmark again on a quiet machine"));
            }
            world::sleep(POLL_INTERVAL).await;
        }
        Ok(services)
    }

    fn is_ready(&self) -> bool {
        std::fs::read_to_string(self.dev.log()).is_ok_and(|log| log.lines().any(|it| it.starts_with("ready")))
    }

    fn processes(&self) -> Vec<u32> {
        usage::children(self.dev.pid())
    }

    fn cpu_seconds(&self) -> f64 {
        usage::cpu_seconds(&self.processes())
    }
}

impl Drop for DevServices {
    fn drop(&mut self) {
        dev::stop_now(vec![&mut self.dev]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cost_has_a_ratio_only_with_an_earlier_build() {
        let compared = row_against_earlier("time", " ms", 2.0, Some(4.0), 0.85);
        assert_eq!((compared.ratio, compared.met), (Some(0.5), Some(true)));
        let alone = row_against_earlier("time", " ms", 2.0, None, 0.85);
        assert_eq!((alone.measured, alone.reference, alone.ratio, alone.met), (Some(2.0), None, None, None));
    }

    #[test]
    fn rejects_a_folder_without_the_earlier_programs() {
        let folder = tempfile::tempdir().expect("a folder");
        assert_eq!(earlier_tool(folder.path()).expect_err("an empty folder").code, ExitCode::Usage);
    }
}
