//! The type `Gate`: an executor's identity, and its connections to the nodes and the actuator.
//!
//! The hooks, the relay and the effector each create a `Gate`, and other files of this crate add its methods.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::build_id::build_id;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::transport::Dialer;
use redlatch_link::nodes::Nodes;
use redlatch_types::policy::Policy;
use redlatch_types::records::Roster;
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::{NodeId, SigningKey};

use crate::hold_line::HoldLine;
use crate::refusal::GateRefusal;
use crate::rules::binding::GateIdentity;

/// How long to follow roster changes before the gate continues with the roster that it knows.
const ROSTER_TIMEOUT: Duration = Duration::from_secs(2);

/// What the gate needs from its host, apart from the repository.
pub trait ExecutorHost: Send + Sync {
    /// Stores the rosters durably.
    ///
    /// # Errors
    /// [`Failure`] if they are not stored. The gate then does not use them.
    fn store_rosters(&self, rosters: &RosterChain) -> Result<(), Failure>;

    /// Shows a message to people: to the pusher, or in a service's log.
    fn notify(&self, what: &str);
}

/// Limits on the age of answers and on waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GateTimeLimits {
    /// Maximum age of the nodes' statuses when the ref moves.
    pub freshness: Duration,
    /// Maximum age of the actuator's answer when the ref moves.
    pub hold_line_freshness: Duration,
    /// Timeout of all other calls.
    pub deadline: Duration,
}

impl Default for GateTimeLimits {
    fn default() -> GateTimeLimits {
        GateTimeLimits {
            freshness: Duration::from_secs(2),
            hold_line_freshness: Duration::from_secs(1),
            deadline: Duration::from_secs(10),
        }
    }
}

/// What a gate needs to start.
pub struct GateParts {
    /// Organism, repository and subject of the gate.
    pub identity: GateIdentity,
    /// Signs claims and reports.
    pub key: SigningKey,
    /// Opens connections with the gate's certificate.
    pub dialer: Dialer,
    /// The configured trust policy.
    pub policy: Policy,
    /// All rosters from the genesis to the latest one that the host has stored.
    pub rosters: RosterChain,
    /// Address (`host:port`) of every node, by name.
    pub nodes: BTreeMap<String, String>,
    /// Address (`host:port`) of the actuator, if the gate asks it too.
    pub actuator: Option<String>,
    /// Limits on age and waiting.
    pub time_limits: GateTimeLimits,
    /// The machine or process that the gate runs in.
    pub host: Box<dyn ExecutorHost>,
}

/// A gate with connections for the current roster.
pub struct Gate {
    pub(crate) parts: GateParts,
    pub(crate) roster_view: RosterView,
}

/// Connections and trust policy that follow from one roster.
pub(crate) struct RosterView {
    /// The trust policy that receipts must meet.
    pub(crate) policy: Policy,
    pub(crate) nodes: Nodes,
    /// Present if the gate asks the actuator too.
    pub(crate) hold_line: Option<HoldLine>,
    /// The voting nodes, by name.
    pub(crate) voters: BTreeMap<String, NodeId>,
}

impl Gate {
    /// Creates a gate with the roster that its host has stored.
    ///
    /// # Errors
    /// [`Failure`] with the first inconsistency in `parts`.
    pub fn new(parts: GateParts) -> Result<Gate, Failure> {
        let roster_view = roster_view(&parts, &parts.rosters)?;
        Ok(Gate { parts, roster_view })
    }

    /// Follows the roster as [`Gate::follow_roster`] does, but continues with the known roster if no node
    /// answers. The nodes' statuses show later whether that roster is current.
    ///
    /// # Errors
    /// [`Failure`] if the nodes prove two different histories, or if a voter has no address.
    pub async fn catch_up(&mut self) -> Result<(), Failure> {
        match self.follow_roster().await {
            Err(failure) if is_permanent(failure.code) => Err(failure),
            Ok(_) => Ok(()),
            Err(_) => self.check_addresses(),
        }
    }

    /// Fetches and checks all roster changes that any node can prove. Stores new rosters before it
    /// uses them. Returns whether there was a change.
    ///
    /// # Errors
    /// [`Failure`] if no node answers, if the nodes prove two different histories, or if a voter
    /// has no address.
    pub async fn follow_roster(&mut self) -> Result<bool, Failure> {
        let GateParts { dialer, nodes, host, .. } = &self.parts;
        let mut rosters = self.parts.rosters.clone();
        let update = self.roster_view.nodes.follow_rosters(dialer, nodes, &mut rosters, ROSTER_TIMEOUT).await?;
        for (node, why) in &update.refused {
            host.notify(&format!("ignored an unproven roster change from {node}: {why}"));
        }
        if update.taken > 0 {
            host.store_rosters(&rosters)?;
            self.roster_view = roster_view(&self.parts, &rosters)?;
            self.parts.rosters = rosters;
        }
        // After a roster change, or if a node has not answered, prefer the node that answered first. Otherwise keep
        // the preferred node, so that a long-running service stays with the leader.
        if let Some(first) = &update.first
            && (update.taken > 0 || update.answered != self.roster_view.nodes.members().count())
        {
            self.roster_view.nodes.prefer_node(first);
        }
        self.check_addresses()?;
        Ok(update.taken > 0)
    }

    /// Checks that the configuration has an address for every voter. The gate must be able to ask them all, because any
    /// voter could be the only node that knows of a RED. The stored roster may still list nodes that have left, so a
    /// failure is final only after the gate has followed the roster.
    ///
    /// # Errors
    /// [`Failure`] that names the first voter without an address.
    pub fn check_addresses(&self) -> Result<(), Failure> {
        let view = &self.roster_view;
        let has_address = |name: &String| view.nodes.members().any(|it| it.name == *name);
        match view.voters.keys().find(|name| !has_address(name)) {
            None => Ok(()),
            Some(missing) => Err(gate_config_error(&format!(
                "`nodes.{missing}` is not set; the executor asks every voter of roster {}",
                self.roster().roster_epoch
            ))),
        }
    }

    /// Organism, repository and subject of the gate.
    pub fn identity(&self) -> &GateIdentity {
        &self.parts.identity
    }

    /// Limits on age and waiting.
    pub fn time_limits(&self) -> GateTimeLimits {
        self.parts.time_limits
    }

    /// Whether the gate asks the actuator too.
    pub fn has_hold_line(&self) -> bool {
        self.roster_view.hold_line.is_some()
    }

    /// The latest roster that the gate knows.
    pub fn roster(&self) -> &Roster {
        self.parts.rosters.roster()
    }

    /// Fails if the boot policy refuses the build of this executable. Call this only before a new effect: even a
    /// refused build must still report outcomes and roll back.
    pub(crate) fn check_build(&self) -> Result<(), GateRefusal> {
        if self.parts.rosters.refuses_service(build_id) { Err(GateRefusal::UnlistedBuild) } else { Ok(()) }
    }

    pub(crate) fn notify(&self, what: &str) {
        self.parts.host.notify(what);
    }
}

/// Whether a retry cannot help, so that the gate must not continue with the roster that it knows.
fn is_permanent(code: ExitCode) -> bool {
    matches!(code, ExitCode::Error | ExitCode::Usage)
}

/// Builds connections and trust policy for the latest roster.
fn roster_view(parts: &GateParts, rosters: &RosterChain) -> Result<RosterView, Failure> {
    let roster = rosters.roster();
    let policy = rosters.policy(&parts.policy).map_err(|error| {
        gate_config_error(&error.to_string())
            .hint("use a trust policy of this organism; redlatch trust-policy update brings it up to date")
    })?;
    let actuator = parts.actuator.as_deref();
    let hold_line = actuator.map(|address| HoldLine::new(&parts.dialer, roster, address));
    let hold_line = hold_line.transpose().map_err(|what| gate_config_error(&what))?;
    Ok(RosterView {
        policy,
        nodes: Nodes::of_roster(&parts.dialer, roster, &parts.nodes)?,
        hold_line,
        voters: roster.voters().map(|node| (node.name.to_string(), node.node_id)).collect(),
    })
}

/// An error in the gate's configuration.
pub fn gate_config_error(what: &str) -> Failure {
    Failure::new(ExitCode::Usage, format!("executor configuration: {what}"))
}
