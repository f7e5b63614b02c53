//! Compares the builds that a node knows of with the lists in the roster.

use std::collections::BTreeMap;

use redlatch_journal::Authority;
use redlatch_proto::v1;
use redlatch_types::builds::Listing;
use redlatch_types::limits::EVIDENCE_LEVEL;
use redlatch_types::{Digest, NodeId, VerifierId};

/// The parties of the roster whose builds are not in their lists. An unreadable build is in no list.
pub fn unlisted(
    authority: &Authority,
    (node, node_build): (NodeId, &str),
    verifiers: &BTreeMap<VerifierId, String>,
) -> Vec<v1::UnlistedBuild> {
    let governance = authority.governance.as_ref().filter(|it| it.feature_level >= EVIDENCE_LEVEL);
    let Some(roster) = governance.map(|it| &it.roster) else {
        return Vec::new();
    };
    let own =
        roster.node(node).and_then(|it| compare("node", it.name.as_str(), node_build, |it| roster.builds.of_node(it)));
    let others = roster.verifiers.iter().filter_map(|seat| {
        let id = &seat.verifier_id;
        compare("verifier", id.as_str(), verifiers.get(id)?, |it| roster.builds.of_verifier(seat, it))
    });
    own.into_iter().chain(others).collect()
}

fn compare(role: &str, name: &str, reported: &str, listing: impl Fn(&Digest) -> Listing) -> Option<v1::UnlistedBuild> {
    let build = reported.parse::<Digest>().ok();
    let is_certain = match listing(&build.unwrap_or(Digest::ZERO)) {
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
