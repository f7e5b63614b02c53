//! The Linux parts of the parser's sandbox: Landlock restricts access to files, and seccomp restricts system calls.
//!
//! The seccomp filter lists the allowed calls. Every other call fails with `EPERM`. A child that will execute
//! `pdftotext` gets the additional files and calls that this program needs.

use std::collections::BTreeMap;
use std::path::Path;

use landlock::{
    ABI, Access, AccessFs, Ruleset, RulesetAttr, RulesetCreatedAttr, RulesetError, RulesetStatus, path_beneath_rules,
};
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};

/// What `pdftotext` reads: libraries, and the tables of encodings.
const PROGRAM_FILES: [&str; 8] = [
    "/lib",
    "/lib64",
    "/usr/lib",
    "/usr/lib64",
    "/usr/local/lib",
    "/etc/ld.so.cache",
    "/usr/share/poppler",
    "/usr/local/share/poppler",
];

/// What a parser needs: its pipes, memory, and a way to end.
const PARSER_CALLS: &[i64] = &[
    libc::SYS_read,
    libc::SYS_readv,
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_close,
    libc::SYS_brk,
    libc::SYS_mmap,
    libc::SYS_mremap,
    libc::SYS_munmap,
    libc::SYS_mprotect,
    libc::SYS_madvise,
    libc::SYS_futex,
    libc::SYS_sched_yield,
    libc::SYS_getrandom,
    libc::SYS_clock_gettime,
    libc::SYS_getpid,
    libc::SYS_gettid,
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sigaltstack,
    libc::SYS_restart_syscall,
    libc::SYS_exit,
    libc::SYS_exit_group,
];

/// What a program also needs to start, and to read its data.
const PROGRAM_CALLS: &[i64] = &[
    libc::SYS_execve,
    libc::SYS_dup3,
    libc::SYS_fstat,
    libc::SYS_newfstatat,
    libc::SYS_statx,
    libc::SYS_faccessat,
    libc::SYS_getdents64,
    libc::SYS_lseek,
    libc::SYS_pread64,
    libc::SYS_set_tid_address,
    libc::SYS_set_robust_list,
    libc::SYS_rseq,
    libc::SYS_uname,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_arch_prctl,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_access,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_dup2,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_stat,
];

/// The calls that open a file, each with the index of the argument that holds its flags.
const OPEN_CALLS: &[(i64, u8)] = &[
    (libc::SYS_openat, 2),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_open, 1),
];

/// Denies access to all files, except that `program` and its libraries and data stay readable. Returns whether the
/// kernel enforces the rules. Partial enforcement is enough, because the seccomp filter denies what Landlock ABI 1
/// cannot.
pub(super) fn restrict_files(program: Option<&Path>) -> Result<bool, RulesetError> {
    let readable =
        program.into_iter().flat_map(|executable| PROGRAM_FILES.into_iter().map(Path::new).chain([executable]));
    let status = Ruleset::default()
        .handle_access(AccessFs::from_all(ABI::V3))?
        .create()?
        .add_rules(path_beneath_rules(readable, AccessFs::from_read(ABI::V3)))?
        .restrict_self()?;
    Ok(status.ruleset != RulesetStatus::NotEnforced)
}

pub(super) fn restrict_calls(runs_program: bool) -> Result<(), seccompiler::Error> {
    seccompiler::apply_filter(&filter(runs_program)?)
}

fn filter(runs_program: bool) -> Result<BpfProgram, BackendError> {
    let only_if = |argument, comparison, value: i32| {
        let condition =
            SeccompCondition::new(argument, SeccompCmpArgLen::Dword, comparison, value.unsigned_abs().into())?;
        SeccompRule::new(vec![condition]).map(|it| vec![it])
    };
    // An empty list of rules allows the call with any arguments.
    let mut allowed: BTreeMap<_, _> = PARSER_CALLS.iter().map(|it| (*it, Vec::new())).collect();
    // Allow `fcntl` only if its command (argument 1) is at most F_GETFL. Some higher commands, such as F_SETOWN, can
    // direct signals at other processes.
    allowed.insert(libc::SYS_fcntl, only_if(1, SeccompCmpOp::Le, libc::F_GETFL)?);
    if runs_program {
        allowed.extend(PROGRAM_CALLS.iter().map(|it| (*it, Vec::new())));
        let writing = (libc::O_WRONLY | libc::O_RDWR | libc::O_CREAT | libc::O_TRUNC).unsigned_abs();
        // A file may be opened only if none of the writing flags is set.
        for (call, flags_argument) in OPEN_CALLS {
            allowed.insert(*call, only_if(*flags_argument, SeccompCmpOp::MaskedEq(writing.into()), 0)?);
        }
    }
    let refused = SeccompAction::Errno(libc::EPERM.unsigned_abs());
    SeccompFilter::new(allowed, refused, SeccompAction::Allow, std::env::consts::ARCH.try_into()?)?.try_into()
}
