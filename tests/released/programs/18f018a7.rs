//! The calls that the library guide of commit 18f018a7 names, and its example.

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_admin::recover::{self, Collect, DraftRecovery};
use redlatch_admin::root::{self, Changes, SignAct};
use redlatch_admin::{node, restore};
use redlatch_client::attest::{Attest, DedicatedProcess};
use redlatch_client::land::Land;
use redlatch_client::mission::Verify;
use redlatch_client::{Client, ClientConfig, ExitCode, Failure, Progress, Reporter, receipt, snapshot};

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [config, repo, branch, commit, receipts @ ..] = &arguments[..] else {
        return Err(Failure::new(ExitCode::Usage, "too few arguments"));
    };
    let reporter = Reporter::new(|progress| eprintln!("{progress}"));
    let client = Client::open(ClientConfig::read(Path::new(config))?)?.with_reporter(reporter);
    let request = Land { evidence: receipts.iter().map(PathBuf::from).collect(), ..Land::new(repo, branch, commit) };
    let landed = client.land(&request).await?;
    println!("landed {} as intent {}", landed.new, landed.intent);
    Ok(())
}

fn repeat_in_a_task(client: &Client, mut request: Land, stored: Progress) {
    if let Progress::EventId(id) = stored {
        request.event_id = Some(id);
    }
    let client = client.with_deadline(Duration::from_secs(30));
    tokio::spawn(async move { client.land(&request).await });
}

async fn run_checks(client: &Client, check: &Attest) -> Result<(), Failure> {
    client.attest(check, DedicatedProcess).await?;
    client.verify_mission(&Verify { time_limit: 60, ..Verify::default() }, DedicatedProcess).await?;
    Ok(())
}

fn verify_offline(proof: &Path, policy: &Path, backup: &Path, reporter: &Reporter) -> Result<bool, Failure> {
    let (_journal, _head) = snapshot::verify(backup, reporter)?;
    Ok(receipt::verify(proof, policy)?.is_ok())
}

async fn recover_a_node(operator: Client, backup: &Path, reporter: &Reporter) -> Result<(), Failure> {
    recover::collect(|| Ok(operator), &Collect { folder: backup.into(), ..Collect::default() }, reporter).await?;
    let changes = Changes::with_reason("the nodes are lost");
    let draft = DraftRecovery { folder: backup.into(), out: "draft".into(), changes, ..DraftRecovery::default() };
    recover::draft_act(&draft, reporter)?;
    let act = SignAct { file: draft.out, key: "root.key".into(), out: "act".into() };
    root::sign(&act, reporter, |_terms| Ok(true))?;
    restore::node(&node::configuration(Path::new("node.toml"))?, backup, &act.out, reporter, || Ok(true))?;
    Ok(())
}

// The two releases conflict here, so this function is not compiled: `Gather` has no constructor, and 7d751239 has added
// the members `runners` and `evidence_rule`.
#[cfg(any())]
fn plan_a_founding(files: Vec<PathBuf>, name: redlatch_types::Name) -> Result<(), Failure> {
    use redlatch_admin::found::{Gather, gather};
    gather(&Gather { files, out: "plan".into(), name, repositories: Vec::new(), force: false })?;
    Ok(())
}
