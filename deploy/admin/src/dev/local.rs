//! The sandbox settings for one command that the user starts by hand, such as `gate attest`.

use std::path::PathBuf;

use redlatch_client::Failure;
use redlatch_client::attest::SandboxRequest;
use redlatch_client::environment;
use toml::Table;

use crate::check::survey::ProjectSurvey;

/// The section `[sandbox]` with this machine's toolchains. It takes no survey of the project, so that it is quick.
///
/// # Errors
/// [`Failure`] if the path of a toolchain is not UTF-8.
pub fn local_settings(request: &SandboxRequest<'_>) -> Result<Table, Failure> {
    let may_download = false;
    let key = request.private.first().map_or(request.folder, PathBuf::as_path);
    let mut sandbox = ProjectSurvey::default().machine(key).sandbox(request.command, request.setup, may_download);
    // Leave out a whole folder that contains a key, because the configuration and other keys lie beside that key.
    let is_public = |real: PathBuf| !request.private.iter().any(|it| it.starts_with(&real));
    sandbox.toolchains.retain(|toolchain| toolchain.canonicalize().is_ok_and(is_public));
    // A caller without a `PATH` gets the sandbox's own.
    sandbox.environment.retain(|name, value| name != "PATH" || !value.is_empty());
    sandbox
        .environment
        .extend(request.pass_env.iter().filter_map(|name| Some((name.clone(), environment::text(name)?))));
    Table::try_from(sandbox).map_err(|error| Failure::usage(format!("a path in PATH is unusable: {error}")))
}
