//! The calls that the library guide of commit 7d751239 and its examples add to those of 18f018a7.

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_admin::found::{Gather, gather};
use redlatch_client::land::Land;
use redlatch_client::red::Raise;
use redlatch_client::{Client, ClientConfig, ExitCode, Failure, FailureCause, Refusal};
use redlatch_types::Name;
use redlatch_types::records::RedScope;

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let client = Client::open(ClientConfig::read(Path::new("client.toml"))?)?;
    let status = client.status().await?;
    println!("{}", status.state.word());
    for problem in &status.problems {
        println!("{}. {}.", problem.text, problem.next);
    }
    land_head(&client).await
}

async fn land_head(client: &Client) -> Result<(), Failure> {
    let mut request = Land { wait: Some(Duration::from_secs(600)), ..Land::new("/srv/git/demo.git", "main", "HEAD") };
    loop {
        let Err(failure) = client.land(&request).await.map_err(Failure::from) else {
            return Ok(());
        };
        match (failure.code, failure.refusal, failure.cause) {
            (_, _, Some(FailureCause::AlreadyLanded)) => return Ok(()),
            (_, _, Some(FailureCause::BranchMoved)) if !request.rebase => request.rebase = true,
            (_, _, Some(FailureCause::NoGrant)) if !request.ask => request.ask = true,
            (ExitCode::Refused, _, Some(FailureCause::CheckFailed)) => return Err(failure.hint("repair the commit")),
            (_, Some(Refusal::IdempotencyConflict), _) => request.event_id = None,
            _ => return Err(failure),
        }
    }
}

async fn stop_everything(client: &Client, reason: String) -> Result<(), Failure> {
    let order = Raise { scope: RedScope::Everything, reason, verbs: Vec::new(), order_id: None };
    client.raise_red(&order).await?;
    Ok(())
}

fn plan_a_founding(files: Vec<PathBuf>, name: Name, runners: Vec<Name>) -> Result<(), Failure> {
    let out = "plan".into();
    gather(&Gather { files, out, name, repositories: Vec::new(), runners, evidence_rule: true, force: false })?;
    Ok(())
}
