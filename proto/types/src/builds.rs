//! The list of builds that a party may run: a text file with one SHA-256 per line, in lower-case
//! hexadecimal and ascending order. Each line is the hash of one executable.
//!
//! For the sentinel and the actuator, the roster pins the SHA-256 of that file, and acts of the root can add later
//! lists. For nodes, verifiers and other services, the roster can hold the lists themselves (`AllowedBuilds`).

use crate::bytes::Digest;
use crate::ids::Name;
use crate::pins::any_build;
use crate::records::{AddedPin, AllowedBuilds, PinnedParty, Roster, RosterVerifier, SafetyKernel};

/// Most builds on one list.
pub const BUILDS_MAX: usize = 1_024;
/// Most lists of builds, and most policies, that acts of the root can add for one party.
pub const ADDED_PINS_MAX: usize = 64;

/// Parses the builds of a list.
///
/// # Errors
/// The number of the first invalid line, from 1.
pub fn parse(text: &[u8]) -> Result<Vec<Digest>, usize> {
    let text = std::str::from_utf8(text).map_err(|_| 1_usize)?;
    let mut builds: Vec<Digest> = Vec::new();
    for (line, number) in text.split_inclusive('\n').zip(1..) {
        let build = line.strip_suffix('\n').and_then(|it| it.parse().ok());
        let build: Digest = build.ok_or(number)?;
        let in_order = builds.last().is_none_or(|last| *last < build);
        if !in_order || builds.len() >= BUILDS_MAX {
            return Err(number);
        }
        builds.push(build);
    }
    Ok(builds)
}

/// Formats a list of builds. Sorts them and removes repetitions.
pub fn print(mut builds: Vec<Digest>) -> String {
    builds.sort();
    builds.dedup();
    builds.iter().map(|it| format!("{it}\n")).collect()
}

/// How the build of a node or verifier compares with the roster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BuildListing {
    /// The roster has no list.
    NoList,
    /// The build is in its list.
    Listed,
    /// The build is not in its list.
    Unlisted,
    /// The roster has only the digest of a list, so it is unknown whether the list contains the build. The digest is
    /// not that of a list with only this build.
    Unknown,
}

impl BuildListing {
    fn of(list: &[Digest], build: &Digest) -> BuildListing {
        match list {
            [] => BuildListing::NoList,
            _ if list.contains(build) => BuildListing::Listed,
            _ => BuildListing::Unlisted,
        }
    }
}

/// What a party does if its own build is not listed. The kernel has the digest of this policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BootPolicy {
    /// It goes on working.
    Alarm,
    /// It permits no effect. It still does its part of a stop.
    Refuse,
}

impl BootPolicy {
    /// The policy of a kernel. Earlier builds accepted any digest, so an unknown digest means [`BootPolicy::Alarm`].
    pub fn of(kernel: &SafetyKernel) -> BootPolicy {
        if kernel.verified_boot_policy_digest == BootPolicy::Refuse.digest() {
            BootPolicy::Refuse
        } else {
            BootPolicy::Alarm
        }
    }

    /// The digest in the kernel.
    pub fn digest(self) -> Digest {
        match self {
            BootPolicy::Alarm => Digest::of(b"genesis signature, kernel and constitution"),
            BootPolicy::Refuse => Digest::of(b"genesis signature, kernel, constitution and listed builds"),
        }
    }

    /// Whether this policy refuses a build. `Refuse` also refuses if there is no list. So removing the list does not
    /// switch the policy off, and only the root can do that.
    pub fn refuses(self, listing: BuildListing) -> bool {
        self == BootPolicy::Refuse && listing != BuildListing::Listed
    }
}

impl AllowedBuilds {
    /// Whether there is no list, as in every roster below feature level 9.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty() && self.verifiers.is_empty() && self.services.is_empty()
    }

    /// Whether all lists are ascending and short enough.
    pub fn is_valid(&self) -> bool {
        [&self.nodes, &self.verifiers, &self.services]
            .iter()
            .all(|list| list.len() <= BUILDS_MAX && list.is_sorted_by(|a, b| a < b))
    }

    /// Looks up a build in the list for nodes.
    pub fn of_node(&self, build: &Digest) -> BuildListing {
        BuildListing::of(&self.nodes, build)
    }

    /// Whether there is a list for services, and the build is not in it. Calls `build` only if there is a list, because
    /// that call hashes the executable.
    pub fn lacks_service<'a>(&self, build: impl FnOnce() -> &'a str) -> bool {
        !self.services.is_empty() && !build().parse::<Digest>().is_ok_and(|it| self.services.contains(&it))
    }

    /// Looks up a build in the list for verifiers. If there is no such list, uses the digest of a list that the
    /// verifier's `seat` in the roster pins. That digest can confirm the build only if its list has no other build.
    pub fn of_verifier(&self, seat: &RosterVerifier, build: &Digest) -> BuildListing {
        if !self.verifiers.is_empty() || seat.builds_digest == any_build() {
            BuildListing::of(&self.verifiers, build)
        } else if seat.builds_digest == Digest::of(print(vec![*build]).as_bytes()) {
            BuildListing::Listed
        } else {
            BuildListing::Unknown
        }
    }
}

impl AddedPin {
    /// Whether both lists are valid, and the later one has every build of the earlier one and at
    /// least one more.
    pub fn only_adds_builds(&self) -> bool {
        match (parse(&self.earlier.0), parse(&self.later.0)) {
            (Ok(earlier), Ok(later)) => later.len() > earlier.len() && earlier.iter().all(|it| later.contains(it)),
            _ => false,
        }
    }
}

impl Roster {
    /// The next roster, in which sentinel and actuator may also run these builds and policies.
    /// Each addition has the `earlier` text of a list or policy, and the `later` text that is to be pinned too.
    /// `None` if the party is unknown, if the earlier text is not the latest that this roster pins, or if the party
    /// already has the most added pins.
    pub fn with_added_pins(&self, builds: &[AddedPin], policies: &[AddedPin]) -> Option<Roster> {
        let mut next = self.clone();
        next.roster_epoch = self.roster_epoch.next();
        for pin in builds {
            let party = next.pinned_party_mut(&pin.party)?;
            let latest = party.latest_builds();
            add_pin(&mut party.added_builds, latest, pin)?;
        }
        for pin in policies {
            let party = next.pinned_party_mut(&pin.party)?;
            let latest = party.latest_policy();
            add_pin(&mut party.added_policies, latest, pin)?;
        }
        Some(next)
    }

    /// The sentinel or the actuator, if it has this name.
    pub fn pinned_party_mut(&mut self, name: &Name) -> Option<&mut PinnedParty> {
        let mut parties = [&mut self.sentinel, &mut self.actuator].into_iter();
        parties.find(|it| it.name == *name)
    }
}

/// Pins the later text. Returns `None` if the earlier text is not `latest`, or if `pins` is full.
fn add_pin(pins: &mut Vec<Digest>, latest: Digest, added: &AddedPin) -> Option<()> {
    let follows = latest == Digest::of(&added.earlier.0);
    if !follows || pins.len() >= ADDED_PINS_MAX {
        return None;
    }
    pins.push(Digest::of(&added.later.0));
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bytes::Bytes;

    #[test]
    fn the_refusing_boot_policy_allows_only_a_listed_build() {
        let all = [BuildListing::Listed, BuildListing::Unlisted, BuildListing::Unknown, BuildListing::NoList];
        assert_eq!(all.map(|it| BootPolicy::Refuse.refuses(it)), [false, true, true, true]);
        assert_eq!(all.map(|it| BootPolicy::Alarm.refuses(it)), [false; 4]);
    }

    #[test]
    fn a_service_reads_its_build_only_if_it_has_a_list() {
        assert!(!AllowedBuilds::default().lacks_service(|| panic!("hashed without a list")));
        let listed = AllowedBuilds { services: vec![Digest([0xaa; 32])], ..AllowedBuilds::default() };
        for (build, is_lacking) in [("aa".repeat(32), false), ("bb".repeat(32), true), ("unknown".to_owned(), true)] {
            assert_eq!(listed.lacks_service(|| build.as_str()), is_lacking);
        }
    }

    #[test]
    fn a_list_only_adds_if_it_keeps_every_build() {
        let list = |names: &[&str]| {
            let builds = names.iter().map(|it| Digest::of(it.as_bytes()));
            Bytes(print(builds.collect()).into_bytes())
        };
        let only_adds = |earlier: Bytes, later: Bytes| {
            let party = "sentinel".parse().expect("a name");
            AddedPin { party, earlier, later }.only_adds_builds()
        };
        assert!(only_adds(list(&["a"]), list(&["b", "a", "b"])));
        assert!(!only_adds(list(&["a"]), list(&["a"])));
        assert!(!only_adds(list(&["a"]), list(&["b", "c"])));
        assert!(!only_adds(list(&["a"]), Bytes(b"a\nb\n".to_vec())));
        assert!(!only_adds(Bytes(b"any".to_vec()), list(&["a"])));
    }
}
