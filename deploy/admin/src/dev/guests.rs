//! For `redlatch dev --relay`: lets every account with write access to the repository on the forge ask for a landing,
//! with the comment `/land`. All these accounts act as the one subject `guest`.

use std::path::Path;

use redlatch_client::Failure;
use redlatch_client::propose::{ForgeRules, ProposedChange};
use redlatch_terminal::{CommonOptions, output};

use super::process::run_tool;
use super::reconfigure;

/// The subject in whose name these accounts ask.
const GUEST: &str = "guest";

/// Admits the guest, and maps all accounts of the forge to it. Does nothing without a relay, during a stop, in a held
/// organism, or if the guest or any forge rules already exist.
pub(super) async fn allow(folder: &Path, operator: &CommonOptions) -> Result<(), Failure> {
    let client = operator.current_client("operator").await?;
    let rules = client.in_force().await?;
    let repository = reconfigure::repository(&client);
    let is_unconfigured =
        rules.constitution.forges.is_empty() && rules.subjects.iter().all(|it| it.subject_id.as_str() != GUEST);
    if is_unconfigured && rules.relayed.contains(repository) && rules.stops.is_empty() && !rules.is_held() {
        run_tool(folder, &["admit", GUEST, "--new", "agent", "--repository", repository]).await?;
        let others =
            ForgeRules { repository: repository.to_owned(), others: Some(GUEST.to_owned()), ..ForgeRules::default() };
        reconfigure::propose_and_approve(folder, operator, &ProposedChange::Forge(others)).await?;
        output::note(
            "comment /land on a pull request to land it after a person has approved; see redlatch propose forge --help",
        );
    }
    Ok(())
}
