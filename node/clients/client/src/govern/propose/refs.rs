//! Builds two proposals about the refs of a repository.
//!
//! `redlatch propose protect` chooses which refs are protected. `redlatch propose adopt` accepts a ref that has moved
//! without its git gate, so that the journal records the ref's present tip.

use std::path::PathBuf;

use redlatch_base::text::cut_list;
use redlatch_link::spelling::ref_name_flaw;
use redlatch_types::records::{Constitution, GitRef, LandPayload, RefProtection, TAGS, Text};
use redlatch_types::{Bytes, Digest, Name};
use serde::{Deserialize, Serialize};

use super::parse;
use crate::client::Client;
use crate::client::request::RequestContent;
use crate::clone::{self, GatedRemote};
use crate::failure::Failure;
use crate::git::{Git, ObjectId, full_ref};
use crate::in_force::InForce;
use crate::work::land::rebase::fetch;
use crate::{escape, push};

/// The user is shown at most this many commits that an adoption adds, and as many that it drops.
const COMMITS_MAX: usize = 100;

/// Which refs of a repository are protected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Protection {
    /// The repository. In a proposal it may be empty if the organism has only one.
    pub repository: String,
    /// Beginnings of the names of the protected branches and tags. If empty, all are protected.
    #[serde(default)]
    pub refs: Vec<String>,
    /// Whether landings may contain submodule entries.
    #[serde(default)]
    pub submodules: bool,
}

impl Protection {
    pub(super) fn of(record: &RefProtection) -> Protection {
        Protection {
            repository: record.repository.to_string(),
            refs: record.ref_prefixes.iter().map(Text::to_string).collect(),
            submodules: record.allows_submodules,
        }
    }

    /// The record for the constitution.
    pub fn record(&self) -> Result<RefProtection, String> {
        let record = RefProtection {
            repository: self.repository.parse().map_err(|fault| format!("repository: {fault}"))?,
            ref_prefixes: parse::ref_prefixes(&self.refs)?,
            allows_submodules: self.submodules,
        };
        record
            .is_valid()
            .then_some(record)
            .ok_or("name a few branches, or prefixes below refs/heads/ or refs/tags/".to_owned())
    }

    /// Adds all tags to a list that names only branches. A tag often starts a release, so a list of branches must not
    /// leave the tags to everyone.
    #[must_use]
    pub fn with_tags(mut self) -> Protection {
        if !self.refs.is_empty() && !self.refs.iter().any(|it| it.starts_with(TAGS)) {
            self.refs.push(TAGS.to_owned());
        }
        self
    }

    pub(super) fn content(&self, free: &[String]) -> RequestContent {
        RequestContent::of("propose protect")
            .text("repository", &self.repository)
            .texts("refs", &self.refs)
            .text("submodules", self.submodules)
            .unless("free", free.join(" "), "")
    }

    /// The prefixes of `current` without those in `free`, and then these. With nothing to add or free, and without
    /// submodules, the list is empty, which protects every ref.
    fn added_to(&self, current: &Protection, free: &[String]) -> Result<Vec<String>, String> {
        let free = Vec::from_iter(free.iter().map(|it| full_ref(it)));
        if self.refs.is_empty() && free.is_empty() && !self.submodules {
            return Ok(Vec::new());
        }
        if current.refs.is_empty() && self.refs.is_empty() && !free.is_empty() {
            return Err("all refs are protected, so name those that stay protected".to_owned());
        }
        if let Some(unlisted) = free.iter().find(|prefix| !current.refs.is_empty() && !current.refs.contains(prefix)) {
            return Err(format!("{unlisted} is not in the list, which has {}", current.refs.join(", ")));
        }
        let mut refs = Vec::from_iter(current.refs.iter().filter(|it| !free.contains(it)).cloned());
        for typed in &self.refs {
            if !refs.contains(&full_ref(typed)) {
                refs.push(typed.clone());
            }
        }
        let refs = Protection { refs, ..Protection::default() }.with_tags().refs;
        if (refs == current.refs || refs.is_empty()) && self.refs.is_empty() && !free.is_empty() {
            return Err("some tags must stay protected, so name their prefix, such as refs/tags/v".to_owned());
        }
        Ok(refs)
    }

    /// The next constitution, in which the repository protects these refs too, and not those of `free`.
    pub(super) fn amended(
        &self,
        free: &[String],
        in_force: &InForce,
        now: u64,
        client: &Client,
    ) -> Result<Constitution, Failure> {
        let repository = in_force.named_repository(&self.repository)?;
        if in_force.relayed.contains(&repository) {
            client
                .reporter()
                .notice("the forge enforces this only after the approval and another redlatch gate connect");
        }
        let current =
            in_force.constitution.protections.iter().find(|protection| protection.repository.as_str() == repository);
        let refs = self.added_to(&current.map(Protection::of).unwrap_or_default(), free).map_err(Failure::usage)?;
        let record = Protection { repository, refs, submodules: self.submodules }.record().map_err(Failure::usage)?;
        if in_force.constitution.protection_of(&record.repository).ref_prefixes.is_empty() {
            check_default_branch(client, in_force, &record, free)?;
        }
        let mut next = Constitution {
            old_runtime_approval_digest: Digest::ZERO,
            effective_at: now,
            ..in_force.constitution.successor()
        };
        next.protections.retain(|it| it.repository != record.repository);
        next.protections.push(record);
        next.protections.sort_by(|a, b| a.repository.cmp(&b.repository));
        Ok(next)
    }
}

/// Refuses the first list of a repository if it leaves out the default branch, and `free` does not name that branch.
fn check_default_branch(
    client: &Client,
    rules: &InForce,
    list: &RefProtection,
    free: &[String],
) -> Result<(), Failure> {
    if list.ref_prefixes.is_empty() {
        return Ok(());
    }
    match client.default_branch(rules, Some(list.repository.as_str())).map(|it| full_ref(&it)) {
        Ok(branch) if !list.covers(&branch) && free.iter().all(|it| full_ref(it) != branch) => {
            Err(Failure::usage(format!("this list would free the default branch, {branch}"))
                .hint("name that branch too, or free it with --free"))
        }
        Ok(_) => Ok(()),
        Err(unread) => {
            client.reporter().notice(format!("warning: every other branch becomes free; {}", unread.text));
            Ok(())
        }
    }
}

/// A ref that has moved without its gate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Adoption {
    /// The ref. If empty, the default branch.
    pub reference: String,
    /// The repository's name in grants. Not needed if it can be derived from the clone.
    pub repository: Option<Name>,
    /// Path or URL of the gated repository. If empty, it is taken from the configuration or from the clone.
    pub repo: String,
    /// The folder of a local clone of the repository.
    pub source: PathBuf,
}

impl Adoption {
    /// Returns the move from the head that the journal has recorded to the ref's present tip in the gated repository.
    /// Tells the user which commits this move adds and drops.
    pub(super) async fn payload(&self, client: &Client) -> Result<LandPayload, Failure> {
        let (signer, in_force) = client.signer().await?;
        let git = Git::in_folder(&self.source);
        let format =
            git.format().map_err(|error| Failure::from(error).hint("run this command in a clone of the repository"))?;
        let remote = GatedRemote::find(client, &signer, &in_force, &git, self.repository.as_ref(), &self.repo)?;
        let reference = match self.reference.as_str() {
            "" => clone::branch(&git, &remote.address, |_| false)?.name,
            typed => full_ref(typed),
        };
        let resource = GitRef {
            repository: remote.name,
            reference: Text::new(&reference).map_err(|it| Failure::usage(it.to_string()))?,
        };
        let recorded_head = client.ask(async |left| client.nodes.resource(resource.id(), left).await).await?.head;
        let tip = push::remote_tip(&git, &remote.address, &reference, format)?;
        // An empty head means that the ref does not exist.
        let new = tip.as_ref().map_or(Vec::new(), |it| it.bytes().to_vec());
        let Some(old) = recorded_head.filter(|it| *it != new) else {
            let flaw = ref_name_flaw(&self.reference).filter(|_| !self.reference.is_empty());
            return Err(Failure::usage(format!("the journal has no other head of {reference}"))
                .hint(flaw.unwrap_or("there is nothing to adopt".to_owned())));
        };
        if let Some(tip) = &tip {
            fetch(&git, &remote.address, &reference, tip, format)?;
        }
        let moved = LandPayload { resource, old: Bytes(old), new: Bytes(new) };
        git.describe_move(&moved).iter().for_each(|line| client.reporter().notice(format!("the adoption {line}")));
        Ok(moved)
    }
}

impl Git {
    /// One line for each commit that a move adds or drops.
    pub(crate) fn describe_move(&self, moved: &LandPayload) -> Vec<String> {
        let [old, new] = [&moved.old, &moved.new].map(|bytes| ObjectId::of_bytes(&bytes.0).map(|(id, _)| id));
        let mut lines = Vec::new();
        for (what, from, to) in [("adds", &old, &new), ("drops", &new, &old)] {
            let Some(to) = to else { continue };
            let range = from.as_ref().map_or(to.to_string(), |from| format!("{from}..{to}"));
            let listed = self.run(&["log", "--no-show-signature", "--format=%h %an: %s", &range]);
            let listed = listed.unwrap_or_else(|_| b"commits that this clone does not have".to_vec());
            let listed = cut_list(String::from_utf8_lossy(&listed).lines().map(escape::line), COMMITS_MAX);
            lines.extend(listed.iter().map(|it| format!("{what} {it}")));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_loses_its_protection_only_if_it_is_named() {
        let words = |text: &str| Vec::from_iter(text.split_whitespace().map(str::to_owned));
        let after = |current: &str, typed: &str, free: &str, submodules| {
            let current = Protection { refs: words(current), ..Protection::default() };
            let typed = Protection { refs: words(typed), submodules, ..Protection::default() };
            typed.added_to(&current, &words(free)).map(|it| it.join(" "))
        };
        let listed = "refs/heads/main refs/tags/";
        assert_eq!(after("", "main", "", false).unwrap(), "main refs/tags/");
        assert_eq!(after(listed, "release/ main", "", false).unwrap(), format!("{listed} release/"));
        assert_eq!(after(listed, "", "", true).unwrap(), listed);
        assert_eq!(after(listed, "", "", false).unwrap(), "");
        assert_eq!(after(listed, "trunk", "main", false).unwrap(), "refs/tags/ trunk");
        assert_eq!(after(listed, "refs/tags/v", "refs/tags/", false).unwrap(), "refs/heads/main refs/tags/v");
        for (current, free) in [(listed, "mian"), (listed, "refs/tags/"), ("", "main")] {
            assert!(after(current, "", free, false).is_err(), "{free}");
        }
    }
}
