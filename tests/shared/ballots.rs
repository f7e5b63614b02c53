//! Ballots from the view of an agent: freezes intents that no gate lands, and waits for the
//! decisions.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_link::nodes::Nodes;
use redlatch_proto::v1::ProgressResponse;
use redlatch_types::event::{Acceptance, Event, Reply};
use redlatch_types::records::QuorumDecision;
use redlatch_types::{Canonical, EventId, IntentDigest};

use crate::caller::{Caller, Signer, random};
use crate::cluster::{Cluster, STEP_TIMEOUT};
use crate::eventually;
use crate::home::Home;
use crate::journal::submit;

/// Longer than any ballot takes, even without some verifiers. The coordinator gives up after 30 s.
const BALLOT_TIMEOUT: Duration = Duration::from_secs(40);

/// The organism's agent, with a connection to the nodes.
pub struct Ballots {
    agent: Caller,
    nodes: Nodes,
    signer: Signer,
    begun: u32,
}

impl Ballots {
    /// Connects to the nodes of an organism.
    pub fn of(home: &impl Home) -> Ballots {
        let agent = Caller::of(home, "clients/agent");
        Ballots { nodes: agent.nodes(), agent, signer: Signer::agent(home), begun: 0 }
    }

    /// Freezes an intent on a new branch. If the leader knows verifiers, it starts a ballot.
    pub fn begin(&mut self) -> IntentDigest {
        self.begun += 1;
        let branch = format!("refs/heads/b{}-{}", std::process::id(), self.begun);
        let (nodes, signer) = (&self.nodes, &self.signer);
        let submitted = self.agent.run(async {
            let status = nodes.fetch_any_status(random(), STEP_TIMEOUT).await.expect("a majority");
            let event = EventId(random());
            let freeze = signer.freeze_on(&branch, status.record().state_time, event);
            submit(nodes, signer, event, &freeze, STEP_TIMEOUT).await
        });
        match submitted.expect("a majority").reply {
            Reply::Accepted(Acceptance::Frozen(intent)) => intent,
            other => panic!("{other:?}"),
        }
    }

    /// Returns the progress of a decision, or `None` while the nodes have no leader.
    pub fn progress(&self, intent: IntentDigest) -> Option<ProgressResponse> {
        self.agent.run(self.nodes.progress(intent, STEP_TIMEOUT)).ok()
    }

    /// Returns the notes of the leader's coordinator about a ballot. Other nodes know only what is
    /// in the journal.
    pub fn notes(&self, intent: IntentDigest) -> String {
        let shown = Cluster::names().into_iter().filter_map(|node| {
            let nodes = self.agent.only_node(node);
            self.agent.run(nodes.progress(intent, STEP_TIMEOUT)).ok()
        });
        shown.flat_map(|it| it.notes).collect::<Vec<_>>().join("\n")
    }

    /// Whether the journal has a decision about the intent.
    pub fn is_decided(&self, intent: IntentDigest) -> bool {
        self.progress(intent).is_some_and(|it| it.stage != "frozen")
    }

    /// Waits for the end of a ballot. Returns `None` if it decided, and the refusal if not.
    pub fn wait_for_end(&self, intent: IntentDigest) -> Option<String> {
        eventually("the ballot ends", BALLOT_TIMEOUT, || {
            let progress = self.progress(intent)?;
            if progress.stage != "frozen" {
                return Some(None);
            }
            progress.over.then_some(Some(progress.refusal))
        })
    }

    /// Returns the quorum's decisions in the journal, by intent.
    pub fn decisions(&self) -> BTreeMap<IntentDigest, QuorumDecision> {
        let decision = |leaf: Vec<u8>| match Event::from_canonical(&leaf) {
            Ok(Event::Authorized { authorization: it }) => {
                let body = &it.quorum()?.decision.body.0;
                let decision = QuorumDecision::from_canonical(body).expect("canonical");
                Some((decision.binding.intent_digest, decision))
            }
            _ => None,
        };
        let leaves = self.agent.leaves("n1").into_iter();
        leaves.filter_map(decision).collect()
    }
}
