//! The manifest's facts about evidence: the modes that the journal has evidence for, and the gate receipts of blocks.

use redlatch_proto::v1;
use redlatch_types::records::Mode;

use crate::answer::{BlockCheck, Fact, ListedBlock};
use crate::client::Client;
use crate::escape;
use crate::inspect::block;

/// Asks a node which modes have enough evidence, and returns the facts of `of_modes`. The node judges each mode as it
/// would judge a proposal to rise to that mode.
pub(super) async fn modes(client: Client) -> [Fact; 3] {
    let request = v1::EvidenceRequest { with_modes: true, ..Default::default() };
    let answer = client.nodes.evidence(request, client.left()).await;
    of_modes(&answer.map(|it| it.modes).unwrap_or_default())
}

/// Returns three facts: the modes that this program supports, those with enough evidence, and those that lack evidence.
///
/// `modes` is empty if no node has answered. The last two facts are then unknown.
pub(super) fn of_modes(modes: &[v1::ModeEvidence]) -> [Fact; 3] {
    let supported = Vec::from_iter(Mode::ALL.iter().map(ToString::to_string)).join(", ");
    let fact = |name, entries: Vec<String>| match Fact::unknown(name, "journal") {
        unknown if modes.is_empty() => unknown,
        fact if entries.is_empty() => fact.without_revision("none".to_owned()),
        fact => fact.without_revision(escape::line(&entries.join(", "))),
    };
    let (proven, unproven): (Vec<_>, Vec<_>) = modes.iter().partition(|it| it.missing.is_empty());
    [
        Fact::unknown("supported_modes", "this program").without_revision(supported),
        fact("proven_modes", proven.iter().map(|it| it.mode.clone()).collect()),
        fact(
            "unproven_modes",
            unproven.iter().map(|evidence| format!("{} ({})", evidence.mode, evidence.missing)).collect(),
        ),
    ]
}

/// One fact for each ratified block, from the answer of `block list`.
pub(super) async fn blocks(client: Client) -> Vec<Fact> {
    let Ok(rules) = client.in_force().await else { return Vec::new() };
    let listed = block::list(&client, &rules.constitution).await.map(|it| it.blocks).unwrap_or_default();
    let ratified = rules.constitution.blocks.iter().filter(|it| !it.is_archived());
    let facts = ratified.map(|block| {
        let repository = block.branch.repository.as_str();
        let unknown = Fact::unknown(&format!("block:{repository}/{}", block.name), "journal");
        match listed.iter().find(|listed| listed.repository == repository && listed.name == block.name.as_str()) {
            Some(listed) => unknown.with_value(receipts(listed), rules.epoch.constitution_epoch.0, None),
            None => unknown,
        }
    });
    facts.collect()
}

/// The value of a block's fact: its summary, then each check with the first 12 digits of its fresh receipt.
fn receipts(block: &ListedBlock) -> String {
    let check = |check: &BlockCheck| format!("; {}: {:.12}", check.name, check.receipt.as_deref().unwrap_or("none"));
    block.summary.clone() + &String::from_iter(block.checks.iter().map(check))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mode_is_proven_only_if_a_node_lists_it_without_a_lack() {
        let values = |modes: &[v1::ModeEvidence]| of_modes(modes).map(|it| it.value);
        let [supported, proven, unproven] = values(&[]);
        assert_eq!(supported.as_deref(), Some("HUMAN_GATED, POLICY_AUTONOMOUS, FULL_AUTONOMY"));
        assert_eq!([proven, unproven], [None, None]);
        let mode = |mode: &str, missing: &str| v1::ModeEvidence { mode: mode.to_owned(), missing: missing.to_owned() };
        let [_, proven, unproven] = values(&[mode("POLICY_AUTONOMOUS", ""), mode("FULL_AUTONOMY", "a drill")]);
        assert_eq!(proven.as_deref(), Some("POLICY_AUTONOMOUS"));
        assert_eq!(unproven.as_deref(), Some("FULL_AUTONOMY (a drill)"));
    }
}
