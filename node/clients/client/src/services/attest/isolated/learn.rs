//! Learns the hosts of a setup: runs the setup on a landed commit, and lists the hosts that it contacts.
//!
//! That run also fills the cache of the setup, so learning costs no further run.

use std::fs;
use std::path::Path;

use redlatch_base::file::{self, Access};
use redlatch_types::endpoint::{as_typed, parse_all};
use redlatch_types::limits::CHECK_HOSTS_MAX;
use redlatch_types::{Bytes, Name};

use super::{CacheUse, RunnableSetup, SandboxTask, Workspace};
use crate::failure::Failure;
use crate::git::ObjectId;
use crate::services::attest::HostAccess;
use crate::services::attest::setup::{Setup, SetupEnd, TaskAfterSetup, key_with_hosts};

impl<'a> Workspace<'a> {
    /// The setup of `tip`, if its hosts must be learned: the terms have a setup, but no hosts for it.
    async fn learning_setup(&self, tip: &ObjectId) -> Result<Option<RunnableSetup<'a>>, Failure> {
        if self.terms.setup.is_none() || !self.terms.setup_hosts.is_empty() {
            return Ok(None);
        }
        if self.git.resolve(&tip.to_string(), self.format).is_err() {
            self.fetch_also(&tip.to_string())?;
        }
        let setup = self.setup_of(tip).await?.map(|setup| Setup { hosts: HostAccess::learning(), ..setup });
        let sandbox = self.sandbox;
        Ok(sandbox.setups().zip(setup).map(|(runner, setup)| RunnableSetup { runner, setup }))
    }

    /// If the terms list no hosts for their setup, gives them the hosts that the setup of `tip` contacts. `tip` must
    /// have landed.
    ///
    /// Returns the log of the setup if it fails. The terms then stay without hosts.
    ///
    /// # Errors
    /// [`Failure`] if the sandbox does not work, or if the setup needs more hosts than a check can list.
    pub(crate) async fn learn_hosts(&mut self, tip: &ObjectId) -> Result<Option<Vec<u8>>, Failure> {
        let Some(RunnableSetup { runner, setup }) = self.learning_setup(tip).await? else {
            return Ok(None);
        };
        self.check_out(tip, None).await?;
        let tip = Bytes(tip.bytes().to_vec());
        let task = SandboxTask { command: "true", ..self.task(CacheUse::None) };
        runner.fill(task, &setup, &tip).await;
        // A fill keeps no log. It can also fail where a plain setup passes, because it runs under strace.
        if runner.cached_commit(&setup.result_key()).as_ref() != Some(&tip) {
            let no_hosts = HostAccess::default();
            let TaskAfterSetup { setup_end, mut end } = runner.run_after(task, &no_hosts, &setup).await?;
            if setup_end == SetupEnd::Failed {
                let limit = end.status.err().map(|it| format!("redlatch: {it}\n")).unwrap_or_default();
                end.log.extend(format!("\n{limit}{}", setup.hosts.failure_log_lines()).bytes());
                return Ok(Some(end.log));
            }
        }
        let contacted = Vec::from_iter(setup.hosts.traffic().contacted);
        let names = as_typed(&contacted);
        if names.len() > CHECK_HOSTS_MAX {
            let text = format!(
                "the setup contacts {} hosts, but a check can list only {CHECK_HOSTS_MAX}: {}",
                names.len(),
                names.join(", ")
            );
            return Err(
                Failure::usage(text).hint("download through a mirror, or name the needed hosts with --setup-host")
            );
        }
        self.terms.setup_hosts = contacted;
        Ok(None)
    }

    /// Like [`Workspace::learn_hosts`], but keeps the hosts in `folder`, and uses them again while the cached result of
    /// their setup serves `tip`.
    pub(crate) async fn recall_or_learn_hosts(
        &mut self,
        tip: &ObjectId,
        folder: &Path,
    ) -> Result<Option<Vec<u8>>, Failure> {
        let Some(RunnableSetup { runner, setup }) = self.learning_setup(tip).await? else {
            return Ok(None);
        };
        self.has_learned_hosts = true;
        let file = folder.join(format!("hosts-{}", setup.key));
        let is_current = |hosts: &Vec<Name>| {
            let key = key_with_hosts(setup.key, hosts);
            self.may_reuse(runner.cached_commit(&key).as_ref(), &Bytes(tip.bytes().to_vec()))
                && !runner.is_outdated(&self.git, &key, tip, tip)
        };
        if let Some(hosts) = read_hosts(&file).filter(is_current) {
            self.terms.setup_hosts = hosts;
        } else if let Some(log) = self.learn_hosts(tip).await? {
            return Ok(Some(log));
        } else {
            file::replace_file(&file, as_typed(&self.terms.setup_hosts).join("\n").as_bytes(), Access::Private)?;
        }
        Ok(None)
    }
}

/// The hosts in a file, one on each line. `None` if the file is missing or damaged.
fn read_hosts(file: &Path) -> Option<Vec<Name>> {
    let text = fs::read_to_string(file).ok()?;
    parse_all(&Vec::from_iter(text.lines().map(str::to_owned))).ok()
}
