//! Replaces git by a script for all parties, counts their calls, and lets one call fail.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use redlatch_base::file::{self, Access, FileError};
use redlatch_client::escape::shell_word;
use redlatch_client::{Failure, environment};

use super::cases::{FailingCall, SweepParty};
use super::disks::VERIFIERS;
use crate::chaos::system::failed;
use crate::chaos::workspace::TeamWorkspace;

const SCRIPT: &str = include_str!("git.sh");

pub(super) struct GitCalls {
    folder: PathBuf,
}

impl GitCalls {
    pub(super) fn of(workspace: &TeamWorkspace) -> GitCalls {
        GitCalls { folder: workspace.path("git-calls") }
    }

    /// Takes effect at the next start of the services.
    pub(super) fn install(&self, workspace: &mut TeamWorkspace) -> Result<(), Failure> {
        let usual = environment::variable("PATH").unwrap_or_default();
        let real = std::env::split_paths(&usual).map(|it| it.join("git")).find(|it| it.is_file());
        let real = shell_word(&real.ok_or_else(|| failed("git is not installed"))?.to_string_lossy());
        self.forget()?;
        let folder = self.folder.to_string_lossy();
        self.write("git", &format!("#!/bin/sh\nreal={real} folder={}\n{SCRIPT}", shell_word(&folder)))?;
        let script = self.folder.join("git");
        std::fs::set_permissions(&script, PermissionsExt::from_mode(0o755)).map_err(FileError::io("write", &script))?;

        let search_path = format!("{folder}:{}", usual.to_string_lossy());
        for verifier in VERIFIERS {
            // A verifier ignores its own `PATH`.
            let settings = workspace.path(&format!("organism/verifiers/{verifier}/verifier.toml"));
            let section = format!("[evaluate.git]\nsearch_path = {search_path:?}\n");
            let text = String::from_utf8_lossy(&file::read_file(&settings)?).replace("[evaluate.git]\n", &section);
            file::replace_file(&settings, text.as_bytes(), Access::Public)?;
        }
        workspace.search_in(search_path.into());
        Ok(())
    }

    fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        Ok(file::replace_file(&self.folder.join(name), text.as_bytes(), Access::Public)?)
    }

    /// Starts to count from zero.
    pub(super) fn forget(&self) -> Result<(), Failure> {
        let failed_calls = self.folder.join("failed");
        if failed_calls.exists() {
            std::fs::remove_dir_all(&failed_calls).map_err(FileError::io("remove", &failed_calls))?;
        }
        std::fs::create_dir_all(&failed_calls).map_err(FileError::io("create", &failed_calls))?;
        self.write("calls", "")
    }

    /// How often each party has called each command. Of the verifiers, the one with the most calls counts.
    pub(super) fn counts(&self) -> Result<BTreeMap<(SweepParty, String), usize>, Failure> {
        let log = file::read_file(&self.folder.join("calls"))?;
        let log = String::from_utf8_lossy(&log);
        let mut counts = BTreeMap::new();
        for line in log.lines() {
            let [party, _host, name] = Vec::from_iter(line.split_whitespace())[..] else { continue };
            let Some(party) = SweepParty::ALL.into_iter().find(|it| it.word() == party) else { continue };
            let count: &mut usize = counts.entry((party, name.to_owned())).or_default();
            *count = log.lines().filter(|it| *it == line).count().max(*count);
        }
        Ok(counts)
    }

    pub(super) fn arm(&self, FailingCall { party, name, nth, mode }: &FailingCall) -> Result<(), Failure> {
        self.forget()?;
        self.write("armed", &format!("{} {name} {nth} {}\n", party.word(), mode.word()))
    }

    pub(super) fn disarm(&self) -> Result<(), Failure> {
        self.write("armed", "")
    }

    /// Whether the armed call has come.
    pub(super) fn has_failed(&self) -> Result<bool, Failure> {
        let failed_calls = self.folder.join("failed");
        Ok(std::fs::read_dir(&failed_calls).map_err(FileError::io("read", &failed_calls))?.next().is_some())
    }
}
