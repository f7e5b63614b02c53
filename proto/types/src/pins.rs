//! Compares the build and the policy of a running sentinel or actuator with the roster, which pins
//! both. Their keys are checked with each signature.
//!
//! The process itself reports its build and policy, and nothing attests them (docs/limitations.md).
//! The check therefore prevents mistakes and makes them visible. It does not stop a process that
//! lies.

use crate::bytes::Digest;
use crate::records::{OrganismKind, PinnedParty};

/// What a process reports about itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReportedPins {
    /// SHA-256 of its executable.
    pub build: Digest,
    /// SHA-256 of the list of allowed builds that the process was given. Its own build is on that
    /// list.
    pub builds: Digest,
    /// SHA-256 of the policy that the process applies.
    pub policy: Digest,
}

/// Why a process may not run as the party that the roster names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotPinned {
    /// The lists of builds differ.
    #[error("the roster pins the list of builds {pinned}, but this process has {given}")]
    Builds {
        /// The roster's value.
        pinned: Digest,
        /// The process's value.
        given: Digest,
    },
    /// The policies differ.
    #[error("the roster pins the policy {pinned}, but this process has {given}")]
    Policy {
        /// The roster's value.
        pinned: Digest,
        /// The process's value.
        given: Digest,
    },
}

/// The special digest that the roster of a development organism pins in place of a list of builds, to allow any build.
pub fn any_build() -> Digest {
    Digest::of(b"development: any build")
}

/// The special digest that the roster of a development organism pins in place of a policy, to allow any policy.
pub fn any_policy() -> Digest {
    Digest::of(b"development: any policy")
}

impl ReportedPins {
    /// Compares the process with the roster's pins. Only a development organism may allow any build
    /// or policy.
    pub fn check(&self, party: &PinnedParty, kind: OrganismKind) -> Result<(), NotPinned> {
        let allows_any = |pinned, wildcard| kind == OrganismKind::Development && pinned == wildcard;
        let is_listed = party.builds_digest == self.builds || party.added_builds.contains(&self.builds);
        if !is_listed && !allows_any(party.builds_digest, any_build()) {
            return Err(NotPinned::Builds { pinned: party.latest_builds(), given: self.builds });
        }
        let is_pinned = party.policy_digest == self.policy || party.added_policies.contains(&self.policy);
        if !is_pinned && !allows_any(party.policy_digest, any_policy()) {
            return Err(NotPinned::Policy { pinned: party.latest_policy(), given: self.policy });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SigningKey;

    #[test]
    fn only_pinned_builds_and_policies_run_in_production() {
        use OrganismKind::{Development, Production};
        let process =
            ReportedPins { build: Digest::of(b"build"), builds: Digest::of(b"builds"), policy: Digest::of(b"policy") };
        let pins = |builds_digest, policy_digest| {
            PinnedParty::new(
                "sentinel".parse().expect("a name"),
                SigningKey::from_seed([1; 32]).public_key(),
                builds_digest,
                policy_digest,
            )
        };
        let (builds, policy) = (process.builds, process.policy);
        for kind in [Development, Production] {
            assert_eq!(process.check(&pins(builds, policy), kind), Ok(()));
            let other = process.check(&pins(Digest::ZERO, policy), kind);
            assert!(matches!(other, Err(NotPinned::Builds { .. })));
            let other = process.check(&pins(builds, Digest::ZERO), kind);
            assert!(matches!(other, Err(NotPinned::Policy { .. })));
        }
        let mut added = pins(Digest::ZERO, policy);
        added.added_builds = vec![builds, Digest::of(b"later builds")];
        assert_eq!(process.check(&added, Production), Ok(()));
        let mut added = pins(builds, Digest::ZERO);
        added.added_policies = vec![policy, Digest::of(b"later policy")];
        assert_eq!(process.check(&added, Production), Ok(()));
        let any = pins(any_build(), any_policy());
        assert_eq!(process.check(&any, Development), Ok(()));
        assert!(process.check(&any, Production).is_err());
        assert!(process.check(&pins(builds, any_policy()), Production).is_err());
    }
}
