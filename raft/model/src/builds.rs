//! Compares the running builds of a node and of the verifiers with the roster's lists of approved builds.
//!
//! The kernel's boot policy says whether an executable with an unlisted digest is refused, or only raises an alarm.

use std::collections::BTreeMap;

use redlatch_journal::Authority;
use redlatch_proto::v1;
use redlatch_types::builds::{BootPolicy, BuildListing};
use redlatch_types::limits::EVIDENCE_LEVEL;
use redlatch_types::records::{EffectState, NodeStatement};
use redlatch_types::{Digest, NodeId, VerifierId};

/// Returns those of this node and the verifiers whose builds are not in the roster's lists. `verifiers` has the build
/// that each verifier has reported. A build id that cannot be parsed counts as not listed.
pub fn unlisted(
    authority: &Authority,
    node: NodeId,
    node_build: &str,
    verifiers: &BTreeMap<VerifierId, String>,
) -> Vec<v1::UnlistedBuild> {
    let Some(governance) = authority.governance.as_ref() else { return Vec::new() };
    let policy = BootPolicy::of(&governance.kernel);
    if governance.feature_level < EVIDENCE_LEVEL && policy != BootPolicy::Refuse {
        return Vec::new();
    }
    let roster = &governance.roster;
    let this_node = roster
        .node(node)
        .and_then(|seat| compare(policy, "node", seat.name.as_str(), node_build, |build| roster.builds.of_node(build)));
    let of_verifiers = roster.verifiers.iter().filter_map(|seat| {
        let id = &seat.verifier_id;
        compare(policy, "verifier", id.as_str(), verifiers.get(id)?, |build| roster.builds.of_verifier(seat, build))
    });
    this_node.into_iter().chain(of_verifiers).collect()
}

/// Whether the boot policy refuses this build of a node.
pub fn refuses_node(authority: &Authority, build: &str) -> bool {
    let build = build.parse().unwrap_or(Digest::ZERO);
    authority
        .governance
        .as_ref()
        .is_some_and(|governance| BootPolicy::of(&governance.kernel).refuses(governance.roster.builds.of_node(&build)))
}

/// Returns the status that this build of a node may sign.
///
/// A refused build must not confirm a claim, because an executor would take that as a permission. So `Claimed` becomes
/// `NotAsked`. The node must still answer, because a gate needs statuses to end a claim before a rollback.
pub fn signable(authority: &Authority, build: &str, status: NodeStatement) -> NodeStatement {
    if status.effect == EffectState::Claimed && refuses_node(authority, build) {
        NodeStatement { effect: EffectState::NotAsked, ..status }
    } else {
        status
    }
}

/// Returns the finding about one party's reported build, or `None` if the build is in order. The finding is not certain
/// if the roster has only the digest of the list, unless the policy refuses the build anyway.
fn compare(
    policy: BootPolicy,
    role: &str,
    name: &str,
    reported: &str,
    listing: impl Fn(&Digest) -> BuildListing,
) -> Option<v1::UnlistedBuild> {
    let build = reported.parse::<Digest>().ok();
    let is_certain = match listing(&build.unwrap_or(Digest::ZERO)) {
        listing if policy.refuses(listing) => true,
        BuildListing::NoList | BuildListing::Listed => return None,
        BuildListing::Unlisted => true,
        BuildListing::Unknown => false,
    };
    Some(v1::UnlistedBuild {
        role: role.to_owned(),
        name: name.to_owned(),
        build_id: build.map_or_else(|| "unknown".to_owned(), |it| it.to_string()),
        is_certain,
    })
}
