//! Makes the gated copy of the user's repository.

use std::path::Path;
use std::process::Command;

use redlatch_client::Failure;
use redlatch_client::git::Git;
use redlatch_link::exit::ExitCode;
use redlatch_link::file::FileError;

use crate::services::binary;

/// Copies the branches and tags of a repository, and installs the gate in the copy.
pub(super) fn copy(repo: &str, gated: &Path, organism: &Path) -> Result<(), Failure> {
    let (git, gated) = (Git::in_folder(Path::new(".")), gated.display().to_string());
    git.for_remote().run(&[
        "clone",
        "-q",
        "--bare",
        "--no-local",
        "--template=",
        "--end-of-options",
        repo,
        &gated,
    ])?;
    if Git::of_directory(Path::new(&gated)).line(&["rev-parse", "--is-shallow-repository"])?
        == "true"
    {
        return Err(
            Failure::new(ExitCode::Usage, format!("{repo} is a shallow clone"))
                .hint("run git fetch --unshallow in it"),
        );
    }
    // The hooks keep this path. With `..` in it, they would need the current folder for ever.
    let organism = organism
        .canonicalize()
        .map_err(FileError::io("find", organism))?;
    let mut install = Command::new(binary("redlatch")?);
    install
        .env_remove("REDLATCH_CONFIG")
        .arg("--dir")
        .arg(organism)
        .args(["gate", "install", "--repo", &gated]);
    let failed =
        |what: String| Failure::new(ExitCode::Error, format!("cannot install the gate: {what}"));
    let output = install
        .output()
        .map_err(|error| failed(error.to_string()))?;
    output
        .status
        .success()
        .then_some(())
        .ok_or_else(|| failed(String::from_utf8_lossy(&output.stderr).into_owned()))
}
