//! Measures `redlatch journal verify` on an export of an organism's journal. `redlatch bench growth` does this at each
//! size of the journal.
//!
//! ```text
//!   nodes ══▶ journal export ─▶ folder ─▶ journal verify, a process of its own ─▶ leaves per second, most memory
//! ```

use std::pin::pin;
use std::process::Stdio;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::answer::VerifiedJournal;

use super::decide::candidate::{failure, redlatch, run};
use super::organism::BenchOrganism;
use super::usage::resident_bytes;

/// Time between two readings of the memory.
const READ_INTERVAL: Duration = Duration::from_millis(50);
const VERIFY: &str = "redlatch journal verify";

/// How `journal verify` did on an export.
pub(super) struct VerifyCost {
    pub(super) leaves: u64,
    pub(super) leaves_per_second: u64,
    /// The highest resident memory of the process, among the readings taken while it ran.
    pub(super) memory_bytes: u64,
}

/// Exports the journal beside the organism's folder, and verifies the export. A repeated export adds the new leaves.
pub(super) async fn verify(organism: &BenchOrganism) -> Result<VerifyCost, Failure> {
    let folder = organism.folder().with_file_name("export");
    let folder = folder.display().to_string();
    let export = redlatch(organism.folder(), &["journal", "export", &folder])?;
    run("redlatch journal export", export).await?;
    let arguments = ["-o", "json", "journal", "verify", &folder];
    let mut command = redlatch(organism.folder(), &arguments)?;
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let cannot_run =
        |error: &dyn std::fmt::Display| Failure::new(ExitCode::Error, format!("cannot run {VERIFY}: {error}"));
    let begun = Monotonic::now();
    let process = command.spawn().map_err(|error| cannot_run(&error))?;
    let pid = process.id().unwrap_or(0);
    let mut ended = pin!(process.wait_with_output());
    let mut memory_bytes = 0;
    // Wait for the process to end, and read its memory after each timeout.
    let output = loop {
        match world::timeout(READ_INTERVAL, ended.as_mut()).await {
            Ok(output) => break output.map_err(|error| cannot_run(&error))?,
            Err(_) => memory_bytes = resident_bytes(pid).max(memory_bytes),
        }
    };
    let elapsed = begun.elapsed();
    if !output.status.success() {
        return Err(failure(VERIFY, &output));
    }
    let answer: VerifiedJournal = serde_json::from_slice(&output.stdout).map_err(|error| cannot_run(&error))?;
    let leaves = answer.leaves.0;
    Ok(VerifyCost { leaves, leaves_per_second: per_second(leaves, elapsed), memory_bytes })
}

fn per_second(leaves: u64, elapsed: Duration) -> u64 {
    let millis = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
    leaves.saturating_mul(1_000) / millis.max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_leaves_per_second() {
        assert_eq!(per_second(3_000, Duration::from_millis(1_500)), 2_000);
        assert_eq!(per_second(3, Duration::ZERO), 3_000);
    }
}
