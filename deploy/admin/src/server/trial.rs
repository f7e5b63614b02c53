//! Tries the first check of a server as its runners will run it: under a runner's account, and with their sandbox.

use std::path::Path;

use redlatch_client::trial::Trial;
use redlatch_client::{Failure, Reporter};
use toml::Table;

use super::parties::RUNNERS;
use super::settings::{ServerSettings, invalid_settings};
use super::{host, units};
use crate::check::trial::TrialEnvironment;
use crate::found::configs::runner::SandboxSection;
use crate::found::one_server::RepositoryRules;
use crate::instance::Instance;

/// Tries the check of `rules` on the repository in the subfolder `clone` of `fetched`. The runner's account owns that
/// folder afterwards, so root must not run git there again.
pub(super) async fn run(
    settings: &ServerSettings,
    rules: &RepositoryRules,
    sandbox: &SandboxSection,
    fetched: &Path,
    reporter: &Reporter,
) -> Result<Trial, Failure> {
    if !settings.has_runners() {
        return Err(Failure::usage("with --runners elsewhere, this server runs no code of the repository"));
    }
    units::create_accounts()?;
    let account = host::account(&Instance::new("runner", RUNNERS[0]).account(), &fetched.to_string_lossy())?;
    let clone = fetched.join("clone").display().to_string();
    let environment = TrialEnvironment {
        repo: &clone,
        protection: rules.protection.clone(),
        sandbox: Table::try_from(sandbox).map_err(invalid_settings)?,
        folder: fetched,
        account: Some(&account),
    };
    environment.run(&rules.check, reporter).await
}
