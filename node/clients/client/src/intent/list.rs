//! `redlatch intent list`: the intents that have not ended yet, and which of them wait for persons.
//!
//! The list comes from one node, and is not verified. `redlatch approve` verifies an intent before a person decides.

use redlatch_proto::v1;
use redlatch_types::records::{AuthorityVariant, OrganismKind};
use redlatch_types::time::rfc3339;

use crate::answer::{LiveIntent, LiveIntents};
use crate::client::Client;
use crate::failure::Failure;
use crate::follow_up::{FollowUp, WithFollowUp};

impl Client {
    /// The intents that are not over, the latest first.
    pub async fn intents(&self) -> Result<WithFollowUp<LiveIntents>, Failure> {
        let client = &self.for_call().await?;
        let listed = client.ask(async |left| client.nodes.all_intents(left).await);
        let intents: Vec<_> = listed.await?.into_iter().map(live_intent).collect();
        let next = next_step(&intents, client.genesis.kind);
        Ok(WithFollowUp { answer: LiveIntents { intents, is_cut: false }, next })
    }
}

fn live_intent(live: v1::LiveIntent) -> LiveIntent {
    LiveIntent {
        intent: hex::encode(&live.intent_digest),
        stage: live.stage,
        decided_by: live.variant,
        action: live.action,
        change: live.change,
        resource: live.resource,
        proposer: live.proposer,
        risk: live.risk,
        approvers: live.approvers,
        required: live.required,
        decliners: live.decliners,
        awaited: live.awaited.unwrap_or_default().persons,
        expires_at: rfc3339(live.expires_at_ms),
    }
}

impl LiveIntent {
    /// Whether persons must still decide the intent.
    pub fn waits_for_persons(&self) -> bool {
        self.stage == "frozen" && self.decided_by == AuthorityVariant::Human.word()
    }
}

/// Suggests approving the first intent that waits for persons, and counts the other waiting intents.
fn next_step(intents: &[LiveIntent], kind: OrganismKind) -> Option<FollowUp> {
    let mut waiting = intents.iter().filter(|it| it.waits_for_persons());
    Some(FollowUp::Approve { intent: waiting.next()?.intent.parse().ok()?, others: waiting.count(), kind })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn intent(digit: u8, stage: &str, variant: &str) -> LiveIntent {
        live_intent(v1::LiveIntent {
            intent_digest: vec![digit; 32],
            stage: stage.to_owned(),
            variant: variant.to_owned(),
            action: "land".to_owned(),
            change: "from 0b to 1c".to_owned(),
            resource: "demo refs/heads/m\u{430}in".to_owned(),
            proposer: "agent".to_owned(),
            approvers: vec!["approver".to_owned()],
            required: 2,
            ..v1::LiveIntent::default()
        })
    }

    #[test]
    fn names_the_next_command_only_for_intents_that_wait_for_persons() {
        let decided = intent(1, "committed", "HUMAN");
        let of_quorum = intent(2, "frozen", "AGENT_QUORUM");
        let void = intent(5, "void", "HUMAN");

        let development = OrganismKind::Development;
        assert_eq!(next_step(&[decided, of_quorum, void], development), None);
        let waiting = [intent(3, "frozen", "HUMAN"), intent(4, "frozen", "HUMAN")];
        let text = |waiting, kind| next_step(waiting, kind).expect("a step").to_string();
        let next = format!("redlatch approve {}", "03".repeat(32));
        assert_eq!(text(&waiting[..1], development), next);
        assert_eq!(text(&waiting, development), format!("{next}\n1 more wait for persons"));
        assert_eq!(text(&waiting[..1], OrganismKind::Production), "redlatch console");
    }
}
