//! Proposes the builds that nodes, verifiers and other services should run.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::PathBuf;
use std::str::FromStr;

use redlatch_base::file;
use redlatch_base::text::pasted_id;
use redlatch_types::Digest;
use redlatch_types::builds::{BUILDS_MAX, BootPolicy};
use redlatch_types::limits::SERVICE_BUILDS_LEVEL;
use redlatch_types::records::{ActionPayload, BuildsV1, RosterPayload};

use crate::answer::{PartyBuild, ReleasedBuilds};
use crate::client::Client;
use crate::client::request::Content;
use crate::failure::Failure;
use crate::in_force::InForce;

/// A change of the roster's lists of builds. A role without an entry keeps its list.
#[derive(Clone, Debug, Default)]
pub struct Builds {
    /// The builds to add for nodes.
    pub nodes: Vec<Build>,
    /// The builds to add for verifiers.
    pub verifiers: Vec<Build>,
    /// The builds to add for gates, effectors, runners and brains.
    pub services: Vec<Build>,
    /// Whether they replace the earlier builds of their role.
    pub only: bool,
    /// Whether they come from a release. Without `only`, a first list then also gets the running builds.
    pub is_release: bool,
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
            Build::Any => Err(Failure::usage("`any` removes a list, so it cannot stand beside a build")),
        }
    }
}

impl Builds {
    /// The builds in a release: see [`crate::release::released_builds`].
    pub fn of_release(release: &ReleasedBuilds, only: bool) -> Builds {
        let of = |role| Vec::from_iter(release.of_role(role).iter().filter_map(|it| it.parse().ok()).map(Build::Known));
        let services = ReleasedBuilds::SERVICES.map(of).concat();
        Builds { nodes: of("node"), verifiers: of("verifier"), services, only, is_release: true }
    }

    pub(super) fn content(&self) -> Content {
        // The proposal itself reports an unreadable file.
        let word = |build: &Build| build.digest().map_or_else(|_| format!("{build:?}"), |digest| digest.to_string());
        Content::of("propose builds")
            .texts("nodes", self.nodes.iter().map(word))
            .texts("verifiers", self.verifiers.iter().map(word))
            .texts("services", self.services.iter().map(word))
            .unless("release", self.is_release, "false")
            .text("only", self.only)
    }

    /// The change of the roster.
    pub(super) async fn change(&self, client: &Client, rules: &InForce) -> Result<ActionPayload, Failure> {
        let mut builds = self.clone();
        let listed = &rules.roster.builds;
        if self.is_release {
            let mut notices = Vec::new();
            if !self.only && (listed.nodes.is_empty() || listed.verifiers.is_empty()) {
                notices = builds.add_running(listed, &Box::pin(client.check_upgrade()).await?.parties);
            }
            notices.extend(builds.defer_services(rules).map(str::to_owned));
            for text in notices {
                client.reporter().notice(text);
            }
        }
        builds.allowed_by(rules)?.payload(listed)
    }

    /// Adds the running builds of each role that has no list, because they were allowed so far. Returns notices.
    fn add_running(&mut self, listed: &BuildsV1, parties: &[PartyBuild]) -> Vec<String> {
        let mut notices = Vec::new();
        for PartyBuild { party, build_id, .. } in parties {
            let named = match party.split_once('/') {
                Some(("node", _)) if listed.nodes.is_empty() => &mut self.nodes,
                Some(("verifier", _)) if listed.verifiers.is_empty() => &mut self.verifiers,
                _ => continue,
            };
            match build_id.parse().map(Build::Known) {
                Ok(build) if named.contains(&build) => {}
                Ok(build) => {
                    named.push(build);
                    notices.push(format!("also listing {build_id}, which {party} runs; it is not in the release"));
                }
                Err(_) => notices.push(format!("{party} does not report its build, which may become unlisted")),
            }
        }
        notices
    }

    /// Leaves out the services if their list cannot begin yet. Returns a notice about a first list.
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

    /// Refuses a list that the feature level lacks, and `any` where the boot policy needs the list.
    fn allowed_by(&self, rules: &InForce) -> Result<&Builds, Failure> {
        if !self.services.is_empty() && rules.feature_level < SERVICE_BUILDS_LEVEL {
            return Err(Failure::usage(format!(
                "a list of builds for services needs feature level {SERVICE_BUILDS_LEVEL}"
            ))
            .hint("upgrade every party, and run redlatch raise-level"));
        }
        let removes_list = [&self.nodes, &self.verifiers, &self.services].iter().any(|it| it.contains(&Build::Any));
        if removes_list && BootPolicy::of(&rules.kernel) == BootPolicy::Refuse {
            return Err(Failure::usage("the boot policy allows only listed builds, so it needs its lists")
                .hint("list the build, or end that policy: redlatch root draft --boot-policy alarm"));
        }
        Ok(self)
    }

    fn payload(&self, listed: &BuildsV1) -> Result<ActionPayload, Failure> {
        let next = BuildsV1 {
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
    fn only_a_first_list_gets_the_running_builds() {
        let running = |(party, byte): (&str, &str)| PartyBuild {
            party: party.to_owned(),
            build_id: byte.repeat(32),
            supported_level: None,
            note: String::new(),
        };
        let parties = [("node/n1", "aa"), ("node/n2", "aa"), ("node/n3", ""), ("verifier/v1", "bb")].map(running);
        let mut builds = Builds::default();
        let notices = builds.add_running(&BuildsV1 { verifiers: vec![Digest::ZERO], ..BuildsV1::default() }, &parties);
        assert_eq!(builds.nodes, [Build::Known(Digest([0xaa; 32]))]);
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
            let mut builds = Builds { services: vec![Build::Known(Digest::ZERO)], only, ..Builds::default() };
            builds.defer_services(&rules);
            assert_eq!(builds.services.len(), kept);
        }
    }

    #[test]
    fn adds_to_replaces_or_removes_only_the_list_of_the_named_role() {
        let (old, new) = (Digest([0xbb; 32]), Digest([0xaa; 32]));
        let lists = |nodes| BuildsV1 { nodes, verifiers: vec![old], services: vec![old] };
        let propose = |words: &str, only| {
            let nodes = words.split(' ').map(|it| it.parse().unwrap()).collect();
            let builds = Builds { nodes, only, ..Builds::default() };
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
