//! Compares the builds that a node knows of with the lists in the roster.

use std::collections::BTreeMap;

use redlatch_journal::Authority;
use redlatch_proto::v1;
use redlatch_types::builds::{BootPolicy, Listing};
use redlatch_types::limits::EVIDENCE_LEVEL;
use redlatch_types::records::{EffectState, StatusV1};
use redlatch_types::{Digest, NodeId, VerifierId};

/// The parties of the roster whose builds are not in their lists. An unreadable build is in no list.
pub fn unlisted(
    authority: &Authority,
    (node, node_build): (NodeId, &str),
    verifiers: &BTreeMap<VerifierId, String>,
) -> Vec<v1::UnlistedBuild> {
    let Some(governance) = authority.governance.as_ref() else { return Vec::new() };
    let policy = BootPolicy::of(&governance.kernel);
    if governance.feature_level < EVIDENCE_LEVEL && policy != BootPolicy::Refuse {
        return Vec::new();
    }
    let roster = &governance.roster;
    let own = roster
        .node(node)
        .and_then(|seat| compare(policy, "node", seat.name.as_str(), node_build, |it| roster.builds.of_node(it)));
    let others = roster.verifiers.iter().filter_map(|seat| {
        let id = &seat.verifier_id;
        compare(policy, "verifier", id.as_str(), verifiers.get(id)?, |it| roster.builds.of_verifier(seat, it))
    });
    own.into_iter().chain(others).collect()
}

/// Whether the boot policy refuses this build of a node.
pub fn refuses_node(authority: &Authority, build: &str) -> bool {
    let build = build.parse().unwrap_or(Digest::ZERO);
    authority.governance.as_ref().is_some_and(|it| BootPolicy::of(&it.kernel).refuses(it.roster.builds.of_node(&build)))
}

/// The status that this build of a node may sign. A refused build confirms no claim, so no executor counts its status as
/// a permission. It must still answer, because a gate needs statuses to end a claim before a rollback.
pub fn signable(authority: &Authority, build: &str, status: StatusV1) -> StatusV1 {
    if status.effect == EffectState::Claimed && refuses_node(authority, build) {
        StatusV1 { effect: EffectState::NotAsked, ..status }
    } else {
        status
    }
}

fn compare(
    policy: BootPolicy,
    role: &str,
    name: &str,
    reported: &str,
    listing: impl Fn(&Digest) -> Listing,
) -> Option<v1::UnlistedBuild> {
    let build = reported.parse::<Digest>().ok();
    let is_certain = match listing(&build.unwrap_or(Digest::ZERO)) {
        it if policy.refuses(it) => true,
        Listing::NoList | Listing::Listed => return None,
        Listing::Unlisted => true,
        Listing::Unknown => false,
    };
    Some(v1::UnlistedBuild {
        role: role.to_owned(),
        name: name.to_owned(),
        build_id: build.map_or_else(|| "unknown".to_owned(), |it| it.to_string()),
        is_certain,
    })
}
