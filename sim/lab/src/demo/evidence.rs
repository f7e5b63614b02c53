//! The demo's scenes about evidence. They verify receipts and the branch as an auditor does: with the trust policy, and
//! without a connection to the cluster.

use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::audit::RECEIPTS;
use redlatch_client::git::Git;

use super::cluster::DemoCluster;
use super::repository::{BRANCH, DemoRepository, text};
use super::timeline::{expect, print_command, print_detail, print_passed, print_scene};

/// Exit code of `receipt verify` for an invalid receipt.
const EXIT_INVALID: i32 = 1;
/// Lines of the answer of `receipt verify` that the demo prints.
const PRINTED_KEYS: [&str; 4] = ["valid", "entry", "journal hash", "event"];
/// Timeout for the git gate to store the receipts of the last landing in the repository.
const RECEIPTS_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Audits the protected branch in a fresh clone.
///
/// # Errors
/// [`Failure`] if a move of the branch has no proof.
pub(super) async fn audit(cluster: &DemoCluster, repository: &DemoRepository) -> Result<(), Failure> {
    print_scene("an auditor proves the whole branch offline, with a fresh clone and the trust policy")?;
    let clone = cluster.folder().join("audit.git");
    file::create_private_folder(&clone)?;
    Git::in_folder(&clone).run(&["init", "-q", "--bare", "--template=", "."])?;
    let policy = cluster.organism().join("trust-policy.txt");
    let arguments = ["audit", "main", "--source", text(&clone)?, "--policy", text(&policy)?, "--repository", "demo"];
    let branch = format!("+{BRANCH}:{BRANCH}");
    // Fetch the receipts by a pattern, because their ref may not exist yet. Git fails on a missing name, but accepts a
    // pattern that matches nothing.
    let receipts = format!("+{RECEIPTS}*:{RECEIPTS}*");
    print_command(&format!("git -C audit.git fetch demo.git {branch} {receipts}"))?;
    print_command(&cluster.tool.command_line(&arguments))?;
    let until = Monotonic::now().plus(RECEIPTS_TIMEOUT);
    // The git gate stores the receipts of the last landing a little later, so repeat the audit until it passes.
    let report = loop {
        Git::of_directory(&clone).run(&["fetch", "-q", &repository.bare(), &branch, &receipts])?;
        let finished = cluster.tool.run(&arguments).await?;
        if finished.code == Some(0) || Monotonic::now() >= until {
            break finished.expect_exit_code(0)?.out;
        }
        world::sleep(POLL_INTERVAL).await;
    };
    for row in report.lines().take_while(|it| !it.is_empty()) {
        print_detail("audit", row)?;
    }
    print_passed("each move of the branch was decided")
}

/// Fetches the receipt of a leaf and verifies it with nothing but the trust policy. Then alters the receipt, and
/// expects that the altered one is invalid.
///
/// # Errors
/// [`Failure`] if either result is unexpected.
pub(super) async fn verify(cluster: &DemoCluster, name: &str, position: u64, event: &str) -> Result<(), Failure> {
    let auditor = cluster.folder().join("auditor");
    file::create_private_folder(&auditor)?;
    let at = position.to_string();
    let arguments = ["--dir", cluster.dir(), "receipt", "get", "--position", &at];
    let receipt = cluster.tool.run_to_success(&arguments).await?;
    let path = auditor.join(format!("{name}.tlog-proof"));
    let policy = auditor.join("trust-policy.txt");
    print_command(&format!("{} > auditor/{name}.tlog-proof", cluster.tool.command_line(&arguments)))?;
    file::replace_file(&path, receipt.as_bytes(), Access::Public)?;
    let trust = file::read_file(&cluster.organism().join("trust-policy.txt"))?;
    file::replace_file(&policy, &trust, Access::Public)?;

    let file = text(&path)?;
    let policy = text(&policy)?;
    let arguments = ["receipt", "verify", file, "--policy", policy];
    print_command(&cluster.tool.command_line(&arguments))?;
    let output = cluster.tool.run_to_success(&arguments).await?;
    for line in output.lines() {
        let (key, value) = line.split_once("  ").unwrap_or((line, ""));
        if PRINTED_KEYS.contains(&key) {
            print_detail(key, value.trim())?;
        }
    }
    let has_event = output.lines().any(|line| line.split_whitespace().eq(["event", event]));
    expect(has_event, format!("a receipt of {event}"), &output)?;

    let altered = auditor.join("altered.tlog-proof");
    let bytes = alter(&receipt)?;
    file::replace_file(&altered, bytes.as_bytes(), Access::Public)?;
    let arguments = ["receipt", "verify", text(&altered)?, "--policy", policy];
    cluster.tool.run(&arguments).await?.expect_exit_code(EXIT_INVALID)?;
    Ok(())
}

/// Forges a receipt by changing its position to 0.
fn alter(receipt: &str) -> Result<String, Failure> {
    let index = receipt.lines().find(|line| line.starts_with("index "));
    let index =
        index.ok_or_else(|| Failure::new(ExitCode::Error, "expected an `index` line in the receipt; saw none"))?;
    Ok(receipt.replacen(index, "index 0", 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_the_position_in_a_receipt() {
        let altered = alter("c2sp.org/tlog-proof@v1\nindex 17\nx\n").expect("altered");
        assert_eq!(altered, "c2sp.org/tlog-proof@v1\nindex 0\nx\n");
        assert!(alter("nothing").is_err());
    }
}
