//! `redlatch gate attest`: runs one command on one commit, and signs the result with a runner's key.

use std::path::PathBuf;

use clap::Args;
use redlatch_client::attest::{self, DedicatedProcess, OpenSandbox};
use redlatch_terminal::{CommonOptions, ExitResult, output};
use redlatch_types::Name;

/// What to run, on which commit, and where to write the results. `--config` names the runner's configuration.
#[derive(Args, Clone)]
pub struct AttestOptions {
    /// Path or URL of a repository that contains the commit.
    #[arg(long, value_name = "URL_OR_PATH")]
    repo: String,
    /// The repository's name in grants. Not needed if the runner may use only one repository.
    #[arg(long, value_name = "NAME")]
    repository: Option<Name>,
    /// The commit: its full id, or a name in that repository such as HEAD or main.
    #[arg(long, value_name = "COMMIT")]
    commit: String,
    /// The command, run by /bin/sh. It does not pass if a command inside a pipe fails.
    #[arg(long, value_name = "TEXT")]
    command: String,
    /// Name of this check, which policies can require.
    #[arg(long, value_name = "NAME", default_value = "gate")]
    gate_id: Name,
    /// Version of the check.
    #[arg(long, value_name = "TEXT", default_value = "1")]
    spec_version: String,
    /// Version of the runner's key.
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    key_version: u64,
    /// Text that the log must contain. Otherwise the result is that nothing was checked.
    #[arg(long, value_name = "TEXT")]
    expect: Option<String>,
    /// Variable of yours that the command gets in its sandbox, unless it is a login; may be repeated.
    #[arg(long, value_name = "NAME")]
    pass_env: Vec<String>,
    /// How long the command may run, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 1_800)]
    time_limit: u64,
    /// File for the signed gate receipt; `-` is standard output.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// File for the full log; `-` is standard output. Default: beside the receipt, with the ending .log.
    #[arg(long, value_name = "FILE")]
    log: Option<PathBuf>,
}

pub(crate) async fn run(arguments: AttestOptions, common: &CommonOptions, open_sandbox: OpenSandbox) -> ExitResult {
    arguments.log.iter().chain([&arguments.out]).for_each(|it| output::reserve_if_stdout(it));
    let request = attest::Attest {
        repo: arguments.repo,
        repository: arguments.repository,
        commit: arguments.commit,
        command: arguments.command,
        gate_id: arguments.gate_id,
        spec_version: arguments.spec_version,
        key_version: arguments.key_version,
        expect: arguments.expect,
        pass_env: arguments.pass_env,
        time_limit: arguments.time_limit,
        out: arguments.out,
        log: arguments.log,
        evidence_refs: Vec::new(),
    };
    let attested = common.client("runner")?.attest(&request, open_sandbox, DedicatedProcess).await;
    common.print_result(attested, |answer| {
        output::lines(&[
            ("verdict", answer.verdict.clone()),
            ("because", answer.findings.join("; ")),
            ("receipt", answer.receipt.clone()),
            ("digest", answer.digest.clone()),
            ("log", answer.log.clone()),
        ])
    })
}
