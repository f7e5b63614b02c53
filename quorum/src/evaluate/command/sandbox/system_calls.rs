//! The system calls that a program in the sandbox may not make. The kernel (seccomp) refuses them with `EPERM`.
//!
//! Landlock restricts access to files by path. This filter covers what Landlock cannot express.

use std::collections::BTreeMap;
use std::io;

use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter, SeccompRule,
};

use super::SandboxFault;

/// Always refused.
const ALWAYS_REFUSED: &[i64] = &[
    // A program stays in its process group, so one signal ends all of its processes.
    libc::SYS_setsid,
    libc::SYS_setpgid,
    // It cannot leave data in shared memory or queues.
    libc::SYS_shmget,
    libc::SYS_semget,
    libc::SYS_msgget,
    libc::SYS_mq_open,
    // io_uring would bypass this filter.
    libc::SYS_io_uring_setup,
    // It cannot access other processes of its user.
    libc::SYS_ptrace,
    libc::SYS_process_vm_readv,
    libc::SYS_process_vm_writev,
    libc::SYS_pidfd_getfd,
    libc::SYS_setpriority,
    libc::SYS_ioprio_set,
    // It cannot access the kernel's key rings.
    libc::SYS_add_key,
    libc::SYS_request_key,
    libc::SYS_keyctl,
    // It cannot change permissions by path, which Landlock does not prevent.
    libc::SYS_fchmodat,
    FCHMODAT2,
    libc::SYS_fchownat,
    libc::SYS_setxattr,
    libc::SYS_lsetxattr,
    SETXATTRAT,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_chmod,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_chown,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_lchown,
];

/// Refused unless the first argument is 0, which means the calling process.
const REFUSED_FOR_OTHER_PROCESSES: &[i64] = &[
    libc::SYS_prlimit64,
    libc::SYS_sched_setaffinity,
    libc::SYS_sched_setattr,
    libc::SYS_sched_setparam,
    libc::SYS_sched_setscheduler,
];

/// The numbers of two system calls that the crate `libc` does not list. They are the same on all architectures.
const FCHMODAT2: i64 = 452;
const SETXATTRAT: i64 = 463;

/// Kernels with the x32 ABI accept each call under a second number, with this bit set.
#[cfg(target_arch = "x86_64")]
const X32_BIT: Option<i64> = Some(0x4000_0000);
#[cfg(not(target_arch = "x86_64"))]
const X32_BIT: Option<i64> = None;

/// Installs the filter for this process. If `network` is set, Internet sockets are allowed.
pub(super) fn refuse(network: bool) -> Result<(), SandboxFault> {
    let failed = |error: seccompiler::Error| SandboxFault::Step {
        what: "restrict system calls",
        source: io::Error::other(error),
    };
    let filter = filter(network).map_err(|error| failed(error.into()))?;
    seccompiler::apply_filter(&filter).map_err(failed)
}

fn filter(network: bool) -> Result<BpfProgram, seccompiler::BackendError> {
    let mut rules: BTreeMap<i64, Vec<SeccompRule>> = BTreeMap::new();
    // A call is refused if one of its rules matches. A call with an empty list of rules is always refused.
    rules.extend(ALWAYS_REFUSED.iter().map(|call| (*call, vec![])));
    for call in REFUSED_FOR_OTHER_PROCESSES {
        rules.insert(*call, vec![unless_first_argument_in(&[0])?]);
    }
    let socket_rules = if network {
        // Local sockets stay refused, because they lead to services of this machine.
        vec![unless_first_argument_in(&[libc::AF_INET, libc::AF_INET6])?]
    } else {
        vec![]
    };
    rules.insert(libc::SYS_socket, socket_rules);
    // Refuse pairs of datagram sockets, because such a socket can also send to any local socket that has a name.
    let pairs = [libc::SOCK_DGRAM, libc::SOCK_RAW].map(of_type);
    rules.insert(libc::SYS_socketpair, pairs.into_iter().collect::<Result<_, _>>()?);
    if let Some(bit) = X32_BIT {
        let x32_rules: Vec<_> = rules.iter().map(|(call, rule)| (call | bit, rule.clone())).collect();
        rules.extend(x32_rules);
    }
    let refused = SeccompAction::Errno(libc::EPERM as u32);
    SeccompFilter::new(rules, SeccompAction::Allow, refused, std::env::consts::ARCH.try_into()?)?.try_into()
}

/// Matches sockets of this type, with any flags in the second argument.
fn of_type(socket: i32) -> Result<SeccompRule, seccompiler::BackendError> {
    const TYPE_MASK: u64 = 0xf;
    let kind = u64::from(socket.unsigned_abs());
    let masked = SeccompCmpOp::MaskedEq(TYPE_MASK);
    SeccompRule::new(vec![SeccompCondition::new(1, SeccompCmpArgLen::Dword, masked, kind)?])
}

/// Matches unless the first argument is one of `allowed`.
fn unless_first_argument_in(allowed: &[i32]) -> Result<SeccompRule, seccompiler::BackendError> {
    let conditions = allowed.iter().map(|value| {
        let value = u64::from(value.unsigned_abs());
        SeccompCondition::new(0, SeccompCmpArgLen::Dword, SeccompCmpOp::Ne, value)
    });
    SeccompRule::new(conditions.collect::<Result<_, _>>()?)
}
