//! Learns the hosts of a setup: runs the setup on a landed commit, and lists the hosts that it contacts.
//!
//! That run also fills the cache of the setup, so learning costs no further run.

use std::fs;
use std::path::Path;

use redlatch_base::file::{self, Access};
use redlatch_types::endpoint::{as_typed, parse_all};
use redlatch_types::limits::CHECK_HOSTS_MAX;
use redlatch_types::{Bytes, Name};

use super::{Cache, Task, Workspace};
use crate::failure::Failure;
use crate::git::ObjectId;
use crate::services::attest::Hosts;
use crate::services::attest::setup::{Setup, SetupEnd, Setups, key_with_hosts};

impl<'a> Workspace<'a> {
    /// The setup of `head`, if it has to learn: the terms have a setup, but no hosts for it.
    async fn learning_setup(&self, head: &ObjectId) -> Result<Option<(&'a dyn Setups, Setup)>, Failure> {
        if self.terms.setup.is_none() || !self.terms.setup_hosts.is_empty() {
            return Ok(None);
        }
        if self.git.resolve(&head.to_string(), self.commit.1).is_err() {
            self.fetch_also(&head.to_string())?;
        }
        let setup = self.setup_of(head).await?.map(|it| Setup { hosts: Hosts::learning(), ..it });
        let sandbox = self.sandbox;
        Ok(sandbox.setups().zip(setup))
    }

    /// If the terms list no hosts for their setup, gives them the hosts that the setup of `head` contacts. `head` must
    /// have landed.
    ///
    /// Returns the log of the setup if it fails. The terms then stay without hosts.
    ///
    /// # Errors
    /// [`Failure`] if the sandbox does not work, or if the setup needs more hosts than a check can list.
    pub(crate) async fn learn_hosts(&mut self, head: &ObjectId) -> Result<Option<Vec<u8>>, Failure> {
        let Some((setups, setup)) = self.learning_setup(head).await? else {
            return Ok(None);
        };
        self.check_out(head, None).await?;
        let head = Bytes(head.bytes().to_vec());
        let task = Task { command: "true", ..self.task(Cache::None) };
        setups.fill(task, &setup, &head).await;
        // A fill keeps no log. It can also fail where a plain setup passes, because it runs under strace.
        if setups.cached_commit(&setup.result_key()).as_ref() != Some(&head) {
            let no_hosts = Hosts::default();
            let (how, mut end) = setups.run_after(task, &no_hosts, &setup).await?;
            if how == SetupEnd::Failed {
                let limit = end.status.err().map(|it| format!("redlatch: {it}\n")).unwrap_or_default();
                end.log.extend(format!("\n{limit}{}", setup.hosts.log_lines(None, true)).bytes());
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
    /// their setup serves `head`.
    pub(crate) async fn recall_or_learn_hosts(
        &mut self,
        head: &ObjectId,
        folder: &Path,
    ) -> Result<Option<Vec<u8>>, Failure> {
        let Some((setups, setup)) = self.learning_setup(head).await? else {
            return Ok(None);
        };
        self.has_learned_hosts = true;
        let file = folder.join(format!("hosts-{}", setup.key));
        let is_current = |hosts: &Vec<Name>| {
            let key = key_with_hosts(setup.key, hosts);
            self.may_reuse(setups.cached_commit(&key).as_ref(), &Bytes(head.bytes().to_vec()))
                && !setups.is_outdated(&self.git, &key, head, head)
        };
        if let Some(hosts) = read_hosts(&file).filter(is_current) {
            self.terms.setup_hosts = hosts;
        } else if let Some(log) = self.learn_hosts(head).await? {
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
