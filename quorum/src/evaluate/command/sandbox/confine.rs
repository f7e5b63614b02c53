//! The inner process of the sandbox: restricts itself, and then replaces itself with the operator's program.
//!
//! The program cannot undo any restriction: limits cannot be raised again, and Landlock and seccomp only become
//! stricter. Executing a setuid file gives it no new privileges.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use landlock::{
    ABI, Access, AccessFs, CompatLevel, Compatible, Ruleset, RulesetAttr, RulesetCreatedAttr, RulesetError, Scope,
    path_beneath_rules,
};
use rustix::process::{Resource, Rlimit, geteuid, getuid, setrlimit};
use rustix::thread::clear_ambient_capability_set;

use super::account::VerifierThreads;
use super::{ProgramLimits, Protection, SYSTEM_PATHS, SandboxFault, SandboxPlan, system_calls};

/// The devices that the program may read and write. They reveal nothing about the machine.
const DEVICES: [&str; 5] = ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom"];
/// `PATH` of the program.
const SEARCH_PATH: &str = "/usr/local/bin:/usr/bin:/bin";

/// Restricts this process and executes the program. Returns only on failure.
pub(super) fn become_program(plan: &SandboxPlan, verifier_threads: VerifierThreads) -> SandboxFault {
    if let Err(fault) = confine(plan, verifier_threads) {
        return fault;
    }
    let source = Command::new(&plan.program)
        .args(&plan.arguments)
        .env_clear()
        .env("PATH", SEARCH_PATH)
        .env("LC_ALL", "C.UTF-8")
        .env("HOME", &plan.scratch)
        .env("TMPDIR", &plan.scratch)
        // Git fails if it cannot read the system's configuration, which the sandbox hides.
        .env("GIT_CONFIG_NOSYSTEM", "1")
        .current_dir(&plan.scratch)
        .exec();
    SandboxFault::Step { what: "run the program", source }
}

/// Restricts this process, and all that it executes or starts, to the plan.
///
/// # Errors
/// [`SandboxFault`] if a restriction cannot be applied.
pub(super) fn confine(plan: &SandboxPlan, verifier_threads: VerifierThreads) -> Result<(), SandboxFault> {
    // The kernel does not limit root's processes, and root could undo most restrictions.
    if getuid().is_root() || geteuid().is_root() {
        return Err(SandboxFault::Root);
    }
    clear_ambient_capability_set().map_err(SandboxFault::step("drop capabilities"))?;
    prefer_for_oom_kill().map_err(SandboxFault::step("set the out-of-memory score"))?;
    limit(&plan.limits, verifier_threads)?;
    restrict(plan)?;
    system_calls::refuse(plan.network)?;
    // Limit the memory last, because this process needs more memory than many programs are allowed.
    let memory = plan.limits.memory_bytes;
    lower_limit(Resource::As, memory, memory)
}

/// Sets the highest out-of-memory score. If the machine runs out of memory, the kernel then kills the program before
/// the verifier.
fn prefer_for_oom_kill() -> io::Result<()> {
    let mut score = OpenOptions::new().write(true).open("/proc/self/oom_score_adj")?;
    score.write_all(b"1000")
}

/// Limits processor time, file size and the number of processes, and disables core dumps.
fn limit(limits: &ProgramLimits, verifier_threads: VerifierThreads) -> Result<(), SandboxFault> {
    let running = verifier_threads.running(getuid()).map_err(SandboxFault::step("count this user's processes"))?;
    let processes = running.saturating_add(limits.processes);
    // At the soft limit the kernel sends SIGXCPU, which tells the keeper why the program has ended. The hard limit, one
    // second later, kills a program that ignores this signal.
    lower_limit(Resource::Cpu, limits.cpu_seconds, limits.cpu_seconds + 1)?;
    lower_limit(Resource::Fsize, limits.file_bytes, limits.file_bytes)?;
    lower_limit(Resource::Nproc, processes, processes)?;
    lower_limit(Resource::Core, 0, 0)
}

fn lower_limit(resource: Resource, soft: u64, hard: u64) -> Result<(), SandboxFault> {
    let limit = Rlimit { current: Some(soft), maximum: Some(hard) };
    setrlimit(resource, limit).map_err(SandboxFault::step("set a limit"))
}

/// Restricts files and signals with Landlock.
fn restrict(plan: &SandboxPlan) -> Result<(), SandboxFault> {
    let level = |protection| {
        if plan.may_lack.contains(&protection) { CompatLevel::BestEffort } else { CompatLevel::HardRequirement }
    };
    let lacks = |protection| move |_: RulesetError| SandboxFault::Lacks(protection);
    let failed = |error: RulesetError| SandboxFault::Step {
        what: "restrict files and signals",
        source: io::Error::other(error),
    };
    let read = AccessFs::from_read(ABI::V3);
    let readable_paths = SYSTEM_PATHS.iter().map(Path::new);
    let readable_paths = readable_paths.chain(plan.read.iter().map(AsRef::as_ref));
    let readable_paths = readable_paths.chain([plan.program.as_path()]);
    let devices = AccessFs::ReadFile | AccessFs::WriteFile;
    Ruleset::default()
        .set_compatibility(level(Protection::Files))
        .handle_access(AccessFs::from_all(ABI::V3))
        .map_err(lacks(Protection::Files))?
        .set_compatibility(level(Protection::Signals))
        .scope(Scope::Signal)
        .map_err(lacks(Protection::Signals))?
        .create()
        .map_err(failed)?
        .add_rules(path_beneath_rules(readable_paths, read))
        .map_err(failed)?
        .add_rules(path_beneath_rules(DEVICES, devices))
        .map_err(failed)?
        .add_rules(path_beneath_rules(plan.write.iter().chain([&plan.scratch]), AccessFs::from_all(ABI::V3)))
        .map_err(failed)?
        .restrict_self()
        .map_err(failed)?;
    Ok(())
}
