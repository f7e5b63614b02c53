//! Tests what a program cannot access: the verifier's files, other machines, other processes.

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::fd::AsRawFd;

use rustix::io::{FdFlags, fcntl_setfd};
use rustix::thread::CapabilitySet;

use crate::fixture::{APPROVE, with_fixture, with_fixture_and_capabilities};

const DENIED: &str = "Permission denied";
const NOT_PERMITTED: &str = "Operation not permitted";

/// A script that approves, with the program's folder and this text as the reason.
fn says(text: &str) -> String {
    let form = r#"{"verdict":"approve","reasons":["%s: %s"]}"#;
    format!("printf '{form}' \"$PWD\" \"{text}\"")
}

#[test]
fn a_program_cannot_access_the_verifiers_files() {
    with_fixture(async |fixture| {
        let (key, hidden) = (fixture.key.display(), fixture.hidden.display());
        for (script, says) in [
            (format!("cat {key}"), DENIED),
            (format!("ls {hidden}"), DENIED),
            (format!("ln {key} mine && cat mine"), "link"),
            (format!("echo more >> {key}"), DENIED),
            (format!("chmod 644 {key}"), NOT_PERMITTED),
            (format!("mkdir {hidden}/new"), DENIED),
            (format!("mv {key} {hidden}/moved"), "cannot move"),
            (format!("rm -r {hidden}"), "cannot remove"),
        ] {
            fixture.refuses(&script, says).await;
        }
    });
}

#[test]
fn a_program_reads_configured_files_and_writes_to_a_temporary_folder() {
    with_fixture(async |mut fixture| {
        let notes = fixture.folder.path().join("notes");
        fs::write(&notes, "as agreed").unwrap();
        fixture.config.read = vec![notes.clone()];
        let copy = format!("cat {} > own && mkdir -m 0 closed", notes.display());
        let report = fixture.run(&format!("{copy} && {}", says("$(cat own)"))).await;
        assert_eq!(report.objections, [""; 0], "{report:?}");
        let (folder, copied) = report.observations[0].split_once(": ").unwrap();
        assert_eq!(copied, "as agreed");
        assert!(!fs::exists(folder).unwrap());
        fixture.refuses(&format!("echo more >> {}", notes.display()), DENIED).await;
    });
}

#[test]
fn a_program_inherits_no_open_file_and_no_variable() {
    with_fixture(async |fixture| {
        let key = File::open(&fixture.key).unwrap();
        fcntl_setfd(&key, FdFlags::empty()).unwrap();
        let read = format!("cat <&{}", key.as_raw_fd());
        fixture.refuses(&read, "Bad file descriptor").await;
        let names = says("$(env | cut -d= -f1 | sort | tr '\\n' ' ')");
        let report = fixture.run(&names).await;
        let usual = ": GIT_CONFIG_NOSYSTEM HOME LC_ALL PATH PWD SHLVL TMPDIR _ ";
        assert!(report.observations[0].ends_with(usual), "{report:?}");
    });
}

#[test]
fn connects_to_other_machines_only_if_allowed_and_never_to_local_sockets() {
    with_fixture(async |mut fixture| {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let connect = format!("exec 3<>/dev/tcp/127.0.0.1/{port}");
        let local = "perl -MSocket -e 'socket(S, AF_UNIX, SOCK_STREAM, 0) or die \"$!\\n\"'";
        fixture.refuses(&connect, NOT_PERMITTED).await;
        fixture.refuses(local, NOT_PERMITTED).await;
        // A socket of a datagram pair can send to any local service that has a name.
        let pair = "perl -MSocket -e 'socketpair(A, B, AF_UNIX, SOCK_DGRAM, 0) or die \"$!\\n\"'";
        fixture.refuses(pair, NOT_PERMITTED).await;
        let stream = pair.replace("DGRAM", "STREAM");
        let report = fixture.run(&format!("{stream} && {APPROVE}")).await;
        assert_eq!(report.observations, ["looked"], "{report:?}");
        fixture.config.network = true;
        let report = fixture.run(&format!("{connect} && {APPROVE}")).await;
        assert_eq!(report.observations, ["looked"], "{report:?}");
        fixture.refuses(local, NOT_PERMITTED).await;
    });
}

#[test]
fn a_program_has_no_privileges() {
    with_fixture_and_capabilities(CapabilitySet::NET_BIND_SERVICE, async |mut fixture| {
        fixture.config.read = vec!["/proc".into()];
        let facts = "grep -E 'CapPrm|NoNewPrivs' /proc/self/status; cat /proc/self/oom_score_adj; ulimit -Hc";
        let report = fixture.run(&says(&format!("$(({facts}) | tr -s '\\t\\n' ' ')"))).await;
        let none = ": CapPrm: 0000000000000000 NoNewPrivs: 1 1000 0 ";
        assert!(report.observations[0].ends_with(none), "{report:?}");
    });
}

#[test]
fn a_program_can_signal_only_its_own_processes() {
    with_fixture(async |fixture| {
        // The parent is the keeper. Without it, there would be no answer.
        let script = format!("sleep 60 & kill $! && ! kill -9 $PPID && {APPROVE}");
        let report = fixture.run(&script).await;
        assert_eq!(report.objections, [""; 0], "{report:?}");
    });
}

#[test]
fn system_calls_that_bypass_the_sandbox_fail() {
    let always = [
        libc::SYS_setpgid,
        libc::SYS_shmget,
        libc::SYS_semget,
        libc::SYS_msgget,
        libc::SYS_mq_open,
        libc::SYS_io_uring_setup,
        libc::SYS_ptrace,
        libc::SYS_process_vm_readv,
        libc::SYS_process_vm_writev,
        libc::SYS_pidfd_getfd,
        libc::SYS_setpriority,
        libc::SYS_ioprio_set,
        libc::SYS_add_key,
        libc::SYS_request_key,
        libc::SYS_keyctl,
        libc::SYS_fchmodat,
        libc::SYS_fchownat,
        libc::SYS_setxattr,
        libc::SYS_lsetxattr,
    ];
    let of_others = [
        libc::SYS_prlimit64,
        libc::SYS_sched_setaffinity,
        libc::SYS_sched_setattr,
        libc::SYS_sched_setparam,
        libc::SYS_sched_setscheduler,
    ];
    let calls = always.map(|it| format!("{it}:0"));
    let others = of_others.map(|it| format!("{it}:$PPID"));
    // The same calls under the numbers of the x32 ABI.
    let twins = always.map(|it| format!("{}:0", it | 0x4000_0000));
    let mut all = [calls.join(" "), others.join(" ")].join(" ");
    if cfg!(target_arch = "x86_64") {
        all = format!("{all} {}", twins.join(" "));
    }
    let each = "for (@ARGV) { my ($call, $whom) = split /:/; \
        syscall($call, $whom + 0, 0, 0, 0, 0) == -1 && $!{EPERM} or die \"call $_: $!\\n\" }";
    with_fixture(async move |fixture| {
        let report = fixture.run(&format!("perl -MErrno -e '{each}' {all} && {APPROVE}")).await;
        assert_eq!(report.objections, [""; 0], "{report:?}");
    });
}
