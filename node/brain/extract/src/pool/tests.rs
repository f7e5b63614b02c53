//! Real child processes. The test program is its own child, with a parser that misbehaves on certain paths.

use std::fs::File;
use std::io::{self, Write};
use std::process::Command;
use std::time::Duration;

use redlatch_brain_model::{Extraction, ExtractionOutcome, Extractor, Import};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use super::ParserPool;
use crate::InProcessExtractor;
use crate::bounds::section;
use crate::child::serve_on;
use crate::samples::{self, read};

/// The test harness prints to standard output, so the replies use this descriptor.
const REPLIES: &str = "/dev/fd/3";
/// The test that serves as a child if it gets the argument `as-child`.
const CHILD: &str = "pool::tests::a_child_gives_the_same_extractions_as_this_process";

struct Faulty(File);

impl Extractor for Faulty {
    fn provider(&self, path: &str) -> &'static str {
        InProcessExtractor.provider(path)
    }

    fn extract(&self, path: &str, bytes: &[u8]) -> io::Result<Extraction> {
        let report = |reason: String| Ok(Extraction::empty(ExtractionOutcome::Degraded, reason));
        match path {
            "crash" => std::process::abort(),
            "hang" => loop {
                std::thread::park();
            },
            "raw" => (&self.0).write_all(bytes).and_then(|()| report("sent".to_owned())),
            "id" => report(std::process::id().to_string()),
            "lie" => Ok(Extraction {
                symbols: vec![section("kept", 1, 99), section("outside", 99, 99)],
                imports: vec![Import { target: "two\nlines".to_owned(), line: 1 }],
                ..Extraction::empty(ExtractionOutcome::Ingested, "a\u{1b}\n".repeat(999))
            }),
            #[cfg(target_os = "linux")]
            "probe" => report(linux::allowed(str::from_utf8(bytes).unwrap())),
            _ => InProcessExtractor.extract(path, bytes),
        }
    }
}

/// `setup` is a shell command that runs before the child.
fn parsers_after(setup: &'static str) -> ParserPool {
    ParserPool::new(move || {
        let mut command = Command::new("/bin/sh");
        let script = format!("{setup} \"$0\" --exact {CHILD} as-child 3>&1 >/dev/null");
        command.env("SECRET", "1").args(["-c", &script]).arg(std::env::current_exe().unwrap());
        command
    })
}

fn parsers() -> ParserPool {
    parsers_after("exec")
}

fn child_id(parsers: &ParserPool) -> Pid {
    Pid::from_raw(parsers.extract("id", b"a").unwrap().reason.parse().unwrap()).unwrap()
}

/// Returns when the child has ended, and leaves its exit status to the pool.
fn await_end(child: Pid) {
    waitid(WaitId::Pid(child), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT).unwrap();
}

fn assert_reads_every_format(parsers: &ParserPool) {
    let mut files: Vec<_> = samples::CODE.iter().map(|(path, text)| (*path, Vec::from(*text))).collect();
    files.extend([
        ("a.md", samples::MARKDOWN.repeat(500).into_bytes()),
        ("a.json", samples::JSON.into()),
        ("a.xml", samples::XML.into()),
        ("a.docx", samples::docx()),
        ("a.pdf", samples::pdf(&[&samples::page("Tea")], "")),
        ("b.pdf", samples::encrypted_pdf()),
        ("c.pdf", vec![b'a'; 200_000]),
    ]);
    for (path, bytes) in files {
        assert_eq!(parsers.extract(path, &bytes).unwrap(), read(path, &bytes), "{path}");
    }
}

#[test]
fn a_child_gives_the_same_extractions_as_this_process() {
    if std::env::args().any(|it| it == "as-child") {
        let output = File::options().write(true).open(REPLIES).unwrap();
        return serve_on(output.try_clone().unwrap(), &Faulty(output)).unwrap();
    }
    assert_reads_every_format(&parsers());
}

#[test]
fn a_child_outlives_the_thread_that_needed_it_but_not_the_pool() {
    let parsers = parsers();
    let first = std::thread::scope(|scope| scope.spawn(|| child_id(&parsers)).join().unwrap());
    assert_eq!(child_id(&parsers), first);
    drop(parsers);
    assert!(rustix::process::test_kill_process(first).is_err());
}

#[test]
fn a_crash_or_an_invalid_reply_fails_only_its_file() {
    let parsers = parsers();
    for (path, bytes, reason) in [
        ("crash", &b"a"[..], "the parser crashed"),
        ("raw", b"\xff\xff\xff\xff", "the parser gave an invalid reply"),
        ("raw", b"\0\0\0\x01\xff", "the parser gave an invalid reply"),
    ] {
        let before = child_id(&parsers);
        assert_eq!(parsers.extract(path, bytes).unwrap(), Extraction::empty(ExtractionOutcome::Failed, reason));
        assert_ne!(child_id(&parsers), before);
    }
}

#[test]
fn a_child_that_hangs_or_stops_reading_times_out() {
    let mut parsers = parsers();
    for is_stopped in [false, true] {
        let before = child_id(&parsers);
        if is_stopped {
            kill_process(before, Signal::STOP).unwrap();
        }
        parsers = parsers.with_timeout(Duration::from_millis(100));
        assert_eq!(
            parsers.extract("hang", &vec![b'a'; 1 << 20]).unwrap(),
            Extraction::empty(ExtractionOutcome::Failed, "the parser timed out")
        );
        parsers = parsers.with_timeout(super::TIMEOUT);
        assert_ne!(child_id(&parsers), before);
    }
}

#[test]
fn a_child_that_dies_while_idle_fails_no_file() {
    let parsers = parsers();
    let before = child_id(&parsers);
    kill_process(before, Signal::KILL).unwrap();
    await_end(before);
    assert_ne!(child_id(&parsers), before);
}

#[test]
fn the_parent_bounds_a_reply() {
    let read = parsers().extract("lie", b"one\ntwo\n").unwrap();
    assert_eq!(
        (read.outcome, samples::outline(&read).as_str(), read.imports.len()),
        (ExtractionOutcome::Degraded, "Section kept 1-2", 0)
    );
}

#[test]
fn a_child_that_cannot_start_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("missing");
    let missing = ParserPool::new(move || Command::new(&program));
    assert_eq!(missing.extract("a.rs", b"a").unwrap_err().kind(), io::ErrorKind::NotFound);
    assert!(missing.extract("a.rs", b"").is_ok());
    let error = parsers_after("echo no such command >&2; exit 2;").extract("a.rs", b"a").unwrap_err().to_string();
    assert!(error.starts_with("cannot start the parser") && error.ends_with("no such command"), "{error}");
}

#[cfg(target_os = "linux")]
mod linux {
    use std::fs;
    use std::os::unix::net::UnixDatagram;

    use super::*;
    use crate::Protection;
    use crate::child::ParseRequest;
    use crate::process::send;

    /// What this process can do, with a folder that holds the file `old`.
    pub(super) fn allowed(folder: &str) -> String {
        let attempts = [
            ("compute", true),
            ("read", fs::read(format!("{folder}/old")).is_ok()),
            ("write", File::create(format!("{folder}/new")).is_ok()),
            ("socket", UnixDatagram::unbound().is_ok()),
            ("start", Command::new("/bin/true").status().is_ok()),
            ("allocate", std::hint::black_box(&mut Vec::<u8>::new()).try_reserve(2 << 30).is_ok()),
            ("secret", std::env::vars().any(|it| it.0 == "SECRET")),
        ];
        attempts.iter().filter(|it| it.1).map(|it| it.0).collect::<Vec<_>>().join(" ")
    }

    fn folder() -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("old"), "a").unwrap();
        folder
    }

    #[test]
    fn a_child_can_only_compute() {
        let (parsers, folder) = (parsers(), folder());
        let path = folder.path().to_str().unwrap();
        assert!(allowed(path).starts_with("compute read write socket start"));
        assert_eq!(parsers.extract("probe", path.as_bytes()).unwrap().reason, "compute");
        // An old kernel has no Landlock.
        assert!(parsers.missing_protections().unwrap().iter().all(|it| *it == Protection::Files));
    }

    #[test]
    fn the_sandbox_of_pdftotext_opens_only_its_libraries() {
        let folder = folder();
        let path = folder.path().to_str().unwrap();
        // Both restrictions cover only the calling thread.
        let confined = || {
            let missing = crate::sandbox::restrict(crate::pdf::program());
            (missing, fs::read_dir("/usr/lib").is_ok(), allowed(path))
        };
        let (missing, has_libraries, allowed) = std::thread::scope(|scope| scope.spawn(confined).join().unwrap());
        assert!(has_libraries);
        assert_eq!(allowed.contains("read"), missing.contains(&Protection::Files), "{allowed}");
        assert!(!["write", "socket", "start"].iter().any(|it| allowed.contains(it)), "{allowed}");
    }

    #[test]
    fn a_busy_child_dies_with_the_thread_that_started_it() {
        let parsers = parsers();
        let child = child_id(&parsers);
        let mut process = super::super::lock(&parsers.idle).pop().unwrap();
        send(&mut process, &ParseRequest { path: "hang", bytes: b"a" }).unwrap();
        drop(parsers);
        await_end(child);
        assert!(!process.is_running());
    }

    #[test]
    fn a_child_works_under_lower_limits_and_in_bubblewrap() {
        assert_reads_every_format(&parsers_after("ulimit -v 1000000; exec"));
        assert_reads_every_format(&parsers_after(
            "exec bwrap --unshare-all --die-with-parent --ro-bind / / --proc /proc --dev /dev",
        ));
    }
}
