//! Lands a commit of the repository in the current folder.
//!
//! `cargo run -p redlatch-client --example land -- CLIENT_TOML GATED_REPOSITORY BRANCH COMMIT [RECEIPT]...`

use std::path::{Path, PathBuf};

use redlatch_client::land::Land;
use redlatch_client::{Client, ClientConfig, ExitCode, Failure, Reporter};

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
