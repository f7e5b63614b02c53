//! Runs a check, and observes which files it reads, what it prints, and which test reports it writes.
//!
//! The shell functions of `observe.sh` run in the sandbox before and after the check. They write their findings
//! into the command's output file, which `read_findings` parses.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use futures::future::BoxFuture;
use redlatch_client::attest::{CheckObserver, HostAccess, ObservedRun, RawObservations, SandboxTask, Setup};
use redlatch_client::{ExitCode, Failure};
use tempfile::NamedTempFile;

use super::launch::quoted;
use super::{Bubblewrap, SandboxProgram};

const FUNCTIONS: &str = concat!(include_str!("index.sh"), include_str!("observe.sh"));
/// The files that `observe.sh` writes into the sandbox, each with the shell variable that holds its text.
const OBSERVERS: [(&str, &str); 4] = [
    ("redlatch_wrapper", include_str!("wrapper.sh")),
    ("redlatch_node", include_str!("reports.cjs")),
    ("redlatch_python", include_str!("reports.py")),
    ("redlatch_ruby", include_str!("reports.rb")),
];

impl CheckObserver for Bubblewrap {
    fn run_observed<'a>(
        &'a self,
        task: SandboxTask<'a>,
        hosts: &'a HostAccess,
        setup: Option<&'a Setup>,
        wants_report: bool,
        watched: Option<&'a [Vec<u8>]>,
    ) -> BoxFuture<'a, Result<ObservedRun, Failure>> {
        Box::pin(async move {
            let failed = |error: io::Error| Failure::new(ExitCode::Error, format!("cannot observe a check: {error}"));
            let findings = NamedTempFile::new_in(self.shared.folder.path()).map_err(failed)?;
            let watched =
                watched.map(|paths| write_list(self.shared.folder.path(), paths)).transpose().map_err(failed)?;
            let printed = Arc::new(Mutex::default());
            let argument = if wants_report { "report" } else { "reads" };
            let observers = OBSERVERS.map(|(name, text)| format!("{name}={}\n", quoted(text))).concat();
            let check = SandboxProgram {
                before: format!("{observers}{FUNCTIONS}\nredlatch_before {argument}\n"),
                finally: Some(format!("redlatch_after {argument}")),
                output: Some(findings.path().to_owned()),
                watched: watched.as_ref().map(|it| it.path().to_owned()),
                whole_log: wants_report.then(|| Arc::clone(&printed)),
                ..SandboxProgram::of_task(task)
            };
            let (setup_end, end, setup_reads) = match setup {
                Some(setup) => {
                    let after_setup = self.run_after_setup(check, hosts, setup).await?;
                    (Some(after_setup.setup_end), after_setup.end, after_setup.setup_reads)
                }
                None => (None, self.run_behind_proxy(check, hosts).await?, BTreeSet::new()),
            };
            let mut observed = read_findings(findings.path()).map_err(failed)?;
            observed.output = std::mem::take(&mut printed.lock().unwrap_or_else(PoisonError::into_inner));
            observed.setup_reads = setup_reads;
            observed.has_succeeded = end.status.as_ref().is_ok_and(|it| it.success());
            Ok(ObservedRun { setup_end, end, observed })
        })
    }
}

/// Writes the paths into a new file that the command's account can read, with NUL after each path.
fn write_list(folder: &Path, paths: &[Vec<u8>]) -> io::Result<NamedTempFile> {
    let mut list = NamedTempFile::new_in(folder)?;
    list.as_file().set_permissions(Permissions::from_mode(0o644))?;
    list.write_all(&Vec::from_iter(paths.iter().flat_map(|it| [b"./", &it[..], b"\0"].concat())))?;
    Ok(list)
}

/// Parses the findings of `observe.sh`. Each record begins with a letter for its kind, and ends with NUL.
///
/// The command can write this file too, so nothing in it is trusted. Only twice the size limit for reports is read. If
/// that truncates the file, its last report is too large anyway.
fn read_findings(path: &Path) -> io::Result<RawObservations> {
    let mut bytes = Vec::new();
    File::open(path)?.take(2 * RawObservations::BYTES_MAX as u64).read_to_end(&mut bytes)?;
    let mut observed = RawObservations::default();
    for record in bytes.split(|it| *it == 0) {
        match (record, &mut observed.reads) {
            // The probe has shown that the file system records reads.
            ([b'p'], reads) => *reads = Some(BTreeMap::new()),
            // A file that was read, as `TIME ./PATH`.
            ([b'r', read @ ..], Some(reads)) => {
                let read = String::from_utf8_lossy(read);
                reads.extend(read.split_once(" ./").and_then(|(at, path)| Some((path.to_owned(), at.parse().ok()?))));
            }
            // The content of a report file.
            ([b'f', content @ ..], _) => observed.files.push(content.to_vec()),
            _ => {}
        }
    }
    Ok(observed)
}
