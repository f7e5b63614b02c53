//! Proposes the builds that nodes and verifiers should run.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::PathBuf;
use std::str::FromStr;

use redlatch_link::file;
use redlatch_link::text::pasted_id;
use redlatch_types::Digest;
use redlatch_types::builds::{BUILDS_MAX, BootPolicy};
use redlatch_types::records::{ActionPayload, BuildsV1, RosterPayload, SafetyKernelV1};

use crate::answer::ReleasedBuilds;
use crate::client::request::Content;
use crate::failure::{Failure, usage};

/// A change of the roster's lists of builds. A role without an entry keeps its list.
#[derive(Clone, Debug, Default)]
pub struct Builds {
    /// The builds to add for nodes.
    pub nodes: Vec<Build>,
    /// The builds to add for verifiers.
    pub verifiers: Vec<Build>,
    /// Whether they replace the earlier builds of their role.
    pub only: bool,
}

/// One entry of [`Builds`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Build {
    /// The SHA-256 of an executable.
    Known(Digest),
    /// An executable.
    Executable(PathBuf),
    /// Removes the list.
    Any,
}

impl FromStr for Build {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Build, Infallible> {
        Ok(match pasted_id(text).and_then(|it| it.parse().ok()) {
            Some(digest) => Build::Known(digest),
            None if text == "any" => Build::Any,
            None => Build::Executable(text.into()),
        })
    }
}

impl Build {
    fn digest(&self) -> Result<Digest, Failure> {
        match self {
            Build::Known(digest) => Ok(*digest),
            Build::Executable(path) => file::digest_file(path)
                .map_err(|it| Failure::from(it).hint("name an executable, or its SHA-256 as 64 digits")),
            Build::Any => Err(usage("`any` removes a list, so it cannot stand beside a build")),
        }
    }
}

impl Builds {
    /// The builds for nodes and verifiers in a release: see [`crate::release::released_builds`].
    pub fn of_release(release: &ReleasedBuilds, only: bool) -> Builds {
        let of = |role| Vec::from_iter(release.of_role(role).iter().filter_map(|it| it.parse().ok()).map(Build::Known));
        Builds { nodes: of("node"), verifiers: of("verifier"), only }
    }

    pub(super) fn content(&self) -> Content {
        // The proposal itself reports an unreadable file.
        let word = |it: &Build| it.digest().map_or_else(|_| format!("{it:?}"), |it| it.to_string());
        Content::of("propose builds")
            .texts("nodes", self.nodes.iter().map(word))
            .texts("verifiers", self.verifiers.iter().map(word))
            .text("only", self.only)
    }

    /// Refuses `any` where it would mean the opposite.
    pub(super) fn allowed_by(&self, kernel: &SafetyKernelV1) -> Result<&Builds, Failure> {
        let removes_list = self.nodes.contains(&Build::Any) || self.verifiers.contains(&Build::Any);
        if removes_list && BootPolicy::of(kernel) == BootPolicy::Refuse {
            return Err(usage("the boot policy allows only listed builds, so it needs both lists")
                .hint("list the build, or end that policy: redlatch root draft --boot-policy alarm"));
        }
        Ok(self)
    }

    pub(super) fn payload(&self, listed: &BuildsV1) -> Result<ActionPayload, Failure> {
        let next = BuildsV1 {
            nodes: self.next_list(&listed.nodes, &self.nodes)?,
            verifiers: self.next_list(&listed.verifiers, &self.verifiers)?,
        };
        if next == *listed {
            return Err(usage("the roster has these lists of builds already").hint("redlatch upgrade check shows them"));
        }
        if !next.is_valid() {
            return Err(
                usage(&format!("a list can have {BUILDS_MAX} builds")).hint("drop the earlier ones with --only")
            );
        }
        Ok(ActionPayload::RosterChange(Box::new(RosterPayload::Builds(next))))
    }

    fn next_list(&self, listed: &[Digest], named: &[Build]) -> Result<Vec<Digest>, Failure> {
        if named == [Build::Any] {
            return Ok(Vec::new());
        }
        let mut next = named.iter().map(Build::digest).collect::<Result<BTreeSet<_>, _>>()?;
        if !self.only || named.is_empty() {
            next.extend(listed);
        }
        Ok(Vec::from_iter(next))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adds_to_replaces_or_removes_only_the_list_of_the_named_role() {
        let (old, new) = (Digest([0xbb; 32]), Digest([0xaa; 32]));
        let lists = |nodes| BuildsV1 { nodes, verifiers: vec![old] };
        let propose = |words: &str, only| {
            let nodes = words.split(' ').map(|it| it.parse().unwrap()).collect();
            let builds = Builds { nodes, verifiers: Vec::new(), only };
            builds.payload(&lists(vec![old])).map_err(|it| it.to_string())
        };
        let twice = format!("{new} {}", "AA".repeat(32));
        for (words, only, nodes) in
            [(&*twice, false, vec![new, old]), (&*twice, true, vec![new]), ("any", false, Vec::new())]
        {
            let change = Box::new(RosterPayload::Builds(lists(nodes)));
            assert_eq!(propose(words, only), Ok(ActionPayload::RosterChange(change)));
        }
        let many = Vec::from_iter((0..BUILDS_MAX).map(|it| format!("{it:064}")));
        for (words, why) in [
            (old.to_string(), "already"),
            (format!("any {new}"), "beside a build"),
            ("aa".repeat(20), "64 digits"),
            (many.join(" "), "--only"),
        ] {
            assert!(propose(&words, false).is_err_and(|it| it.contains(why)), "{why}");
        }
    }
}
