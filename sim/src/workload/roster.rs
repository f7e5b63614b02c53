//! How simulated clients follow the roster, and how people change it.
//!
//! A receipt may be signed by the nodes of a later roster. To verify it, a client needs the receipts of
//! all changes of the roster, each of which proves the next roster from the previous one.

use redlatch_base::Role;
use redlatch_journal::Authority;
use redlatch_link::nodes::Nodes;
use redlatch_types::chain::TrustedRoster;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::{self, Receipt, VerifiedReceipt, verify_for};
use redlatch_types::records::{
    ActionPayload, AdmitPayload, ClientIdentity, NodeSeat, Roster, RosterPayload, SubjectPayload,
};
use redlatch_types::{Canonical, Digest, NodeId, RosterEpoch};

use super::Workload;
use crate::goals::NextStep;
use crate::seed::Rng;
use crate::trace::Who;

/// A client of the cluster that follows the rosters, as every client of the product does. It has to,
/// because after enough changes the leader is not a node of the first roster.
pub(super) struct ClusterClient {
    load: Workload,
    role: Role,
    name: String,
    roster: Roster,
    nodes: Nodes,
}

impl ClusterClient {
    pub(super) fn new(load: &Workload, role: Role, name: &str) -> ClusterClient {
        ClusterClient {
            load: load.clone(),
            role,
            name: name.to_owned(),
            roster: load.newest_roster(),
            nodes: load.nodes(role, name, None),
        }
    }

    /// The nodes of the newest roster.
    pub(super) fn nodes(&mut self) -> &Nodes {
        let newest = self.load.newest_roster();
        if newest.roster_epoch > self.roster.roster_epoch {
            self.roster = newest;
            self.nodes = self.load.nodes(self.role, &self.name, None);
        }
        &self.nodes
    }

    /// Numbers of the nodes that the client knows.
    pub(super) fn known_nodes(&self) -> Vec<u64> {
        let nodes = self.roster.nodes.iter();
        nodes.map(|node| node.node_id.0).collect()
    }
}

impl Workload {
    /// The roster that the leader has applied.
    pub fn roster(&self) -> Option<Roster> {
        self.read_state(|authority| Some(authority.governance.as_ref()?.roster.clone()))
    }

    /// The newest roster that a running node has applied. If there is none, the first roster.
    pub(super) fn newest_roster(&self) -> Roster {
        let applied = self.machines.iter().filter_map(|machine| {
            let raft = machine.raft()?;
            raft.read(|state| Some(state.authority.governance.as_ref()?.roster.clone()))
        });
        let newest = applied.max_by_key(|roster| roster.roster_epoch);
        newest.unwrap_or_else(|| self.context.organism.genesis.roster.clone())
    }

    /// Changes the roster. It tries until the roster shows the change.
    pub async fn change_roster(&self, change: RosterPayload, rng: &mut Rng) {
        let next_step = |state: &Authority| match &state.governance {
            Some(governance) if contains_change(&governance.roster, &change) => NextStep::Done,
            Some(_) => NextStep::Change(ActionPayload::RosterChange(Box::new(change.clone()))),
            None => NextStep::Wait,
        };
        self.change_until_done(next_step, rng).await;
        let what = format_args!("the roster has changed: {}", describe_change(&change));
        self.context.note(Who::World, what);
        self.count("roster changes");
    }

    /// Proposes to admit a subject, and approves it, until it is enrolled. Returns whether the journal allows it.
    pub async fn admit(&self, subject: ClientIdentity, rng: &mut Rng) -> bool {
        let name = subject.subject_id.clone();
        let admit = AdmitPayload { subject, human_keys: Vec::new(), grant: None };
        let change = ActionPayload::SubjectChange(Box::new(SubjectPayload::Admit(Box::new(admit))));
        if self.propose_change(change.clone(), rng).await.is_none() {
            return false;
        }
        let next_step = |state: &Authority| match &state.governance {
            Some(governance) if governance.subjects.contains_key(&name) => NextStep::Done,
            _ => NextStep::Change(change.clone()),
        };
        self.change_until_done(next_step, rng).await;
        true
    }

    /// Acts as a hostile leader: removes a node from the roster without a decision, with the command that advances the
    /// joining of a new node. Returns whether the journal accepts it.
    pub async fn remove_undecided(&self, node: NodeId) -> bool {
        let mut next = self.newest_roster();
        next.nodes.retain(|it| it.node_id != node);
        next.roster_epoch = next.roster_epoch.next();
        self.propose_until_answered(RawCommand::AdvanceRoster(Box::new(next))).await.is_some()
    }

    /// Whether the receipts may not reach the newest roster yet. Also true while any voter is down, because that voter
    /// might have applied a roster that is newer still.
    pub(super) fn are_roster_receipts_behind(&self) -> bool {
        let newest = self.newest_roster();
        let runs = |node| {
            let mut machines = self.machines.iter();
            machines.any(|machine| machine.id == node && machine.raft().is_some())
        };
        let all_run = newest.voters().all(|node| runs(node.node_id.0));
        let chain = self.roster_receipts();
        let proven_epoch = chain.last().and_then(|link| roster_epoch(&link.leaf));
        let first_epoch = self.context.organism.genesis.roster.roster_epoch;
        !all_run || proven_epoch.unwrap_or(first_epoch) < newest.roster_epoch
    }

    /// Verifies a receipt under the first roster or a later one. Returns the digest of its leaf, and what it
    /// proves.
    pub(super) fn verify(&self, text: &str) -> Result<(Digest, VerifiedReceipt), String> {
        let receipt = Receipt::parse(text.as_bytes()).map_err(|error| error.to_string())?;
        let verified = self.verify_parsed(&receipt)?;
        Ok((Digest::of(&receipt.leaf), verified))
    }

    fn verify_parsed(&self, receipt: &Receipt) -> Result<VerifiedReceipt, String> {
        let organism = &self.context.organism;
        let under_first_roster = receipt::verify(receipt, &organism.nodes_policy());
        under_first_roster.or_else(|error| {
            let rosters = self.roster_receipts();
            let mut trust = TrustedRoster::of_genesis(&organism.genesis).map_err(|it| it.to_string())?;
            for link in rosters {
                trust = trust.follow(&link, RequiredSigners::Nodes).map_err(|it| it.to_string())?;
                if let Ok(verified) = verify_for(receipt, trust.policy(), RequiredSigners::Nodes) {
                    return Ok(verified);
                }
            }
            Err(error.to_string())
        })
    }

    /// The longest list of roster receipts that a running node shows.
    fn roster_receipts(&self) -> Vec<Receipt> {
        let running = self.machines.iter().filter_map(|machine| machine.raft());
        let chains = running.filter_map(|raft| raft.chain().ok());
        chains.max_by_key(Vec::len).unwrap_or_default()
    }
}

/// The roster epoch that a leaf puts into force.
fn roster_epoch(leaf: &[u8]) -> Option<RosterEpoch> {
    match Event::from_canonical(leaf).ok()? {
        Event::RosterChanged { roster } | Event::NodeRejoined { roster, .. } => Some(roster.roster_epoch),
        Event::RootActed { act, .. } => Some(act.roster.roster_epoch),
        _ => None,
    }
}

/// Whether the roster shows the change.
fn contains_change(roster: &Roster, change: &RosterPayload) -> bool {
    match change {
        RosterPayload::Join(node) => roster.node(node.node_id).is_some(),
        RosterPayload::Promote(node) => {
            let seat = roster.node(*node).map(|node| node.seat);
            seat.is_none_or(|seat| seat == NodeSeat::Voter)
        }
        RosterPayload::Builds(builds) => roster.builds == *builds,
        RosterPayload::Readmit { node_id: node, admission } => {
            roster.node(*node).is_some_and(|entry| entry.admission.as_ref() == Some(admission))
        }
        RosterPayload::Remove(node) => roster.node(*node).is_none(),
    }
}

fn describe_change(change: &RosterPayload) -> String {
    match change {
        RosterPayload::Join(node) => format!("n{} joins", node.node_id.0),
        RosterPayload::Promote(NodeId(node)) => format!("n{node} is promoted"),
        RosterPayload::Builds(_) => "the builds are listed".to_owned(),
        RosterPayload::Readmit { node_id: NodeId(node), .. } => format!("n{node} is admitted again"),
        RosterPayload::Remove(NodeId(node)) => format!("n{node} leaves"),
    }
}
