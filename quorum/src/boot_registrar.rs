//! Registers this boot in the journal. A verifier signs nothing before a majority of the nodes proves that its boot is
//! registered.
//!
//! ```text
//!   claim (signed boot number) ─▶ any node ─▶ leaf in the journal, proven by a majority ─▶ this boot may sign
//!                                              └─ leaf of a later boot with the same key ─▶ stop
//! ```
//!
//! A rolled back disk has forgotten votes and nonces. The journal detects it, because it remembers later boots. The
//! verifier does not trust the reply of the node that takes the claim: one lying node could confirm a boot that is not
//! registered, or stop a healthy verifier. Peers remember boots too, so an attacker would have to reset both memories.
//!
//! Cosigning tree heads is the exception: it needs only the peers' confirmation of this boot. Cosigning
//! protects against a forged journal, and a forged journal would not reveal a later boot anyway.

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::key_value::Store;
use redlatch_base::world;
use redlatch_link::follow::{EventInterest, FollowedEvent};
use redlatch_link::nodes::{Nodes, Retry};
use redlatch_service::diagnostics::Condition;
use redlatch_types::Canonical;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use tokio::sync::watch;

use crate::peers::BootClaims;
use crate::signer::Signer;

/// How long the cluster may take to answer a submission.
const SUBMIT_DEADLINE: Duration = Duration::from_secs(10);
/// Pause before the claim is submitted again.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// How error messages name the journal, beside the names of peers.
const JOURNAL: &str = "the journal";

/// Registers this boot, and detects later ones.
pub(crate) struct BootRegistrar<S> {
    boots: Arc<BootClaims<S>>,
    signer: Arc<Signer<S>>,
    /// The nodes of the roster in force.
    nodes: watch::Sender<Nodes>,
    /// Whether this boot is in the journal.
    is_in_journal: watch::Sender<bool>,
}

impl<S: Store> BootRegistrar<S> {
    pub(crate) fn new(boots: &Arc<BootClaims<S>>, signer: &Arc<Signer<S>>, nodes: &Nodes) -> BootRegistrar<S> {
        BootRegistrar {
            boots: Arc::clone(boots),
            signer: Arc::clone(signer),
            nodes: watch::Sender::new(nodes.clone()),
            is_in_journal: watch::Sender::new(false),
        }
    }

    /// Sets the nodes to which the claim is submitted, after the roster has changed.
    pub(crate) fn set_nodes(&self, nodes: &Nodes) {
        self.nodes.send_replace(nodes.clone());
    }

    /// Selects the events that matter here: boots with this verifier's key that are not older than this boot.
    pub(crate) fn wanted(&self, event: &Event) -> EventInterest {
        let own = self.boots.own();
        match event {
            Event::BootCounted { claim, envelope }
                if envelope.key == *own.key() && claim.generation >= own.record().generation =>
            {
                EventInterest::Proof
            }
            _ => EventInterest::No,
        }
    }

    pub(crate) async fn handle_event(&self, followed: &FollowedEvent) {
        let event: &Event = match followed {
            FollowedEvent::Unproven(event) => event,
            FollowedEvent::Proven(proven) => proven.event(),
        };
        match event {
            Event::BootCounted { envelope, .. } if envelope == self.boots.own().envelope() => {
                self.signer.set_boot_registered();
                self.is_in_journal.send_replace(true);
            }
            Event::BootCounted { claim, envelope } => {
                // Stops this verifier if the claim proves a rollback, so the result is not needed.
                self.boots.is_latest(JOURNAL, claim, envelope).await;
            }
            _ => {}
        }
    }

    /// Submits the claim of this boot until the journal contains it.
    pub(crate) async fn register(self: Arc<Self>, condition: Condition) {
        let command = RawCommand::CountBoot(self.boots.own().envelope().clone()).to_canonical();
        let mut is_in_journal = self.is_in_journal.subscribe();
        while !*is_in_journal.borrow_and_update() {
            self.submit(&command, &condition).await;
            // Check again after a change, or after the pause.
            world::timeout(RETRY_PAUSE, is_in_journal.changed()).await.ignore("the timeout only ends the wait");
        }
        condition.met();
    }

    /// Submits the claim once. While the verifier waits for this boot to be registered, `condition` tells operators
    /// why.
    async fn submit(&self, command: &[u8], condition: &Condition) {
        let nodes = self.nodes.borrow().clone();
        let retry = Retry::SameAnswer;
        let submitted = nodes.submit(command, &retry, SUBMIT_DEADLINE, Duration::ZERO);
        let why = match submitted.await.map(|it| it.accepted()) {
            Ok(Ok(_)) => "a majority of the nodes has not confirmed this boot yet".into(),
            Ok(Err(refusal)) => format!("the journal does not count this boot: {refusal}"),
            Err(error) => format!("the journal has not counted this boot yet: {error}"),
        };
        if !*self.is_in_journal.borrow() {
            condition.unmet(why);
        }
    }
}
