//! Proposes the builds that nodes, verifiers and other services should run, for `redlatch propose builds`.
//!
//! The roster lists the SHA-256 of the allowed executables for nodes, for verifiers and for services. An empty list
//! allows every build. Otherwise an unlisted build raises an alarm or is refused, depending on the boot policy.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::str::FromStr;

use redlatch_base::file;
use redlatch_base::text::pasted_id;
use redlatch_types::Digest;
use redlatch_types::builds::{BUILDS_MAX, BootPolicy};
use redlatch_types::limits::SERVICE_BUILDS_LEVEL;
use redlatch_types::records::{ActionPayload, AllowedBuilds, RosterPayload};

use crate::answer::{PartyBuild, ReleasedBuilds};
use crate::client::Client;
use crate::client::request::RequestContent;
use crate::failure::Failure;
use crate::in_force::InForce;

/// A change of the roster's lists of builds. A role without an entry keeps its list.
#[derive(Clone, Debug, Default)]
pub struct BuildListChange {
    /// The builds to add for nodes.
    pub nodes: Vec<BuildArgument>,
    /// The builds to add for verifiers.
    pub verifiers: Vec<BuildArgument>,
    /// The builds to add for gates, effectors, runners and brains.
    pub services: Vec<BuildArgument>,
    /// Whether these builds replace the listed builds of their role. Otherwise they are added to the list.
    pub only: bool,
    /// Whether these builds come from a release. If so, and `only` is off, the first list for nodes or verifiers also
    /// gets the builds that they are running.
    pub is_release: bool,
}

/// One entry of [`BuildListChange`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BuildArgument {
    /// The SHA-256 of an executable.
    Sha256(Digest),
    /// The path of an executable, whose SHA-256 is still to be computed.
    Executable(PathBuf),
    /// Removes the role's list, so that every build is allowed.
    Any,
}

impl FromStr for BuildArgument {
    type Err = !;

    fn from_str(text: &str) -> Result<BuildArgument, !> {
        Ok(match pasted_id(text).and_then(|it| it.parse().ok()) {
            Some(digest) => BuildArgument::Sha256(digest),
            None if text == "any" => BuildArgument::Any,
            None => BuildArgument::Executable(text.into()),
        })
    }
}

impl BuildArgument {
    fn digest(&self) -> Result<Digest, Failure> {
        match self {
            BuildArgument::Sha256(digest) => Ok(*digest),
            BuildArgument::Executable(path) => file::digest_file(path)
                .map_err(|error| Failure::from(error).hint("name an executable, or its SHA-256 as 64 digits")),
            BuildArgument::Any => Err(Failure::usage("`any` removes a list, so it cannot stand beside a build")),
        }
    }
}

impl BuildListChange {
    /// The builds in a release: see [`crate::release::released_builds`].
    pub fn of_release(release: &ReleasedBuilds, only: bool) -> BuildListChange {
        let of = |role| {
            Vec::from_iter(release.of_role(role).iter().filter_map(|it| it.parse().ok()).map(BuildArgument::Sha256))
        };
        let services = ReleasedBuilds::SERVICES.map(of).concat();
        BuildListChange { nodes: of("node"), verifiers: of("verifier"), services, only, is_release: true }
    }

    pub(super) fn content(&self) -> RequestContent {
        // The error for an unreadable file is ignored here, because `change` reports it later.
        let word = |build: &BuildArgument| match (build.digest(), build) {
            (Ok(digest), _) => digest.to_string(),
            (Err(_), BuildArgument::Executable(path)) => format!("Executable({path:?})"),
            (Err(_), _) => "Any".to_owned(),
        };
        RequestContent::of("propose builds")
            .texts("nodes", self.nodes.iter().map(word))
            .texts("verifiers", self.verifiers.iter().map(word))
            .texts("services", self.services.iter().map(word))
            .unless("release", self.is_release, "false")
            .text("only", self.only)
    }

    /// Builds the action that changes the roster's lists.
    pub(super) async fn change(&self, client: &Client, rules: &InForce) -> Result<ActionPayload, Failure> {
        let mut builds = self.clone();
        let listed = &rules.roster.builds;
        if self.is_release {
            let mut notices = Vec::new();
            if !self.only && (listed.nodes.is_empty() || listed.verifiers.is_empty()) {
                notices = builds.add_running(listed, &Box::pin(client.check_upgrade(None)).await?.parties);
            }
            notices.extend(builds.defer_services(rules).map(str::to_owned));
            for text in notices {
                client.reporter().notice(text);
            }
        }
        builds.allowed_by(rules)?.payload(listed)
    }

    /// Adds the builds that nodes and verifiers are running, if their role has no list yet. Returns notices for the
    /// user.
    ///
    /// Without a list these builds are allowed, and the first list should not take that away.
    fn add_running(&mut self, listed: &AllowedBuilds, parties: &[PartyBuild]) -> Vec<String> {
        let mut notices = Vec::new();
        for PartyBuild { party, build_id, .. } in parties {
            let builds_of_role = match party.split_once('/') {
                Some(("node", _)) if listed.nodes.is_empty() => &mut self.nodes,
                Some(("verifier", _)) if listed.verifiers.is_empty() => &mut self.verifiers,
                _ => continue,
            };
            match build_id.parse().map(BuildArgument::Sha256) {
                Ok(build) if builds_of_role.contains(&build) => {}
                Ok(build) => {
                    builds_of_role.push(build);
                    notices.push(format!("also listing {build_id}, which {party} runs; it is not in the release"));
                }
                Err(_) => notices.push(format!("{party} does not report its build, which may become unlisted")),
            }
        }
        notices
    }

    /// Drops the builds of services from this change if it is too early to list them.
    ///
    /// Returns a notice if it drops them, or if their first list will raise alarms.
    fn defer_services(&mut self, rules: &InForce) -> Option<&'static str> {
        if rules.feature_level < SERVICE_BUILDS_LEVEL {
            self.services.clear();
            Some("git gates, effectors, runners and brains get no list yet: repeat this after redlatch raise-level")
        } else if self.only || !rules.roster.builds.services.is_empty() {
            None
        } else if BootPolicy::of(&rules.kernel) == BootPolicy::Refuse {
            // Not every service reports its build, so a first list could refuse all running ones.
            self.services.clear();
            Some(
                "git gates, effectors, runners and brains get no list yet: upgrade every party, and repeat this with --only",
            )
        } else {
            Some("git gates, effectors, runners and brains will raise an alarm until they run this release")
        }
    }

    /// Returns `self` if the rules allow this change. Refuses builds of services below the feature level that they
    /// need. Also refuses `any` if the boot policy allows only listed builds.
    fn allowed_by(&self, rules: &InForce) -> Result<&BuildListChange, Failure> {
        if !self.services.is_empty() && rules.feature_level < SERVICE_BUILDS_LEVEL {
            return Err(Failure::usage(format!(
                "a list of builds for services needs feature level {SERVICE_BUILDS_LEVEL}"
            ))
            .hint("upgrade every party, and run redlatch raise-level"));
        }
        let removes_list =
            [&self.nodes, &self.verifiers, &self.services].iter().any(|it| it.contains(&BuildArgument::Any));
        if removes_list && BootPolicy::of(&rules.kernel) == BootPolicy::Refuse {
            return Err(Failure::usage("the boot policy allows only listed builds, so it needs its lists")
                .hint("list the build, or end that policy: redlatch root draft --boot-policy alarm"));
        }
        Ok(self)
    }

    fn payload(&self, listed: &AllowedBuilds) -> Result<ActionPayload, Failure> {
        let next = AllowedBuilds {
            nodes: self.next_list(&listed.nodes, &self.nodes)?,
            verifiers: self.next_list(&listed.verifiers, &self.verifiers)?,
            services: self.next_list(&listed.services, &self.services)?,
        };
        if next == *listed {
            return Err(Failure::usage("the roster has these lists of builds already")
                .hint("redlatch upgrade check shows them"));
        }
        if !next.is_valid() {
            return Err(Failure::usage(format!("a list can have {BUILDS_MAX} builds"))
                .hint("drop the earlier ones with --only"));
        }
        Ok(ActionPayload::RosterChange(Box::new(RosterPayload::Builds(next))))
    }

    /// Returns one role's list after this change. `listed` is its list in the roster, and `named` what the user has
    /// asked for.
    fn next_list(&self, listed: &[Digest], named: &[BuildArgument]) -> Result<Vec<Digest>, Failure> {
        if named == [BuildArgument::Any] {
            return Ok(Vec::new());
        }
        let mut next = named.iter().map(BuildArgument::digest).collect::<Result<BTreeSet<_>, _>>()?;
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
    fn only_a_first_list_gets_the_running_builds() {
        let running = |(party, byte): (&str, &str)| PartyBuild {
            party: party.to_owned(),
            build_id: byte.repeat(32),
            supported_level: None,
            note: String::new(),
        };
        let parties = [("node/n1", "aa"), ("node/n2", "aa"), ("node/n3", ""), ("verifier/v1", "bb")].map(running);
        let mut builds = BuildListChange::default();
        let notices =
            builds.add_running(&AllowedBuilds { verifiers: vec![Digest::ZERO], ..AllowedBuilds::default() }, &parties);
        assert_eq!(builds.nodes, [BuildArgument::Sha256(Digest([0xaa; 32]))]);
        assert!(builds.verifiers.is_empty() && notices.len() == 2, "{notices:?}");
    }

    #[test]
    fn a_first_list_of_services_needs_its_level_and_refuses_no_build_unasked() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        for (level, policy, only, kept) in [
            (9, BootPolicy::Alarm, true, 0),
            (10, BootPolicy::Alarm, false, 1),
            (10, BootPolicy::Refuse, false, 0),
            (10, BootPolicy::Refuse, true, 1),
        ] {
            (rules.feature_level, rules.kernel.verified_boot_policy_digest) = (level, policy.digest());
            let mut builds = BuildListChange {
                services: vec![BuildArgument::Sha256(Digest::ZERO)],
                only,
                ..BuildListChange::default()
            };
            builds.defer_services(&rules);
            assert_eq!(builds.services.len(), kept);
        }
    }

    #[test]
    fn adds_to_replaces_or_removes_only_the_list_of_the_named_role() {
        let (old, new) = (Digest([0xbb; 32]), Digest([0xaa; 32]));
        let lists = |nodes| AllowedBuilds { nodes, verifiers: vec![old], services: vec![old] };
        let propose = |words: &str, only| {
            let nodes = words.split(' ').map(|it| it.parse().unwrap()).collect();
            let builds = BuildListChange { nodes, only, ..BuildListChange::default() };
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
