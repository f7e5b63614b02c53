//! `redlatch node`: changes the nodes of an organism, one node at a time, and checks node configurations.
//!
//! ```text
//!   new node's host:  describe ─▶ file ─▶ join ─▶ approve ─▶ it receives the journal ─▶ promote ─▶ approve
//!   node in quarantine: rejoin ─▶ promote ─▶ approve
//! ```
//!
//! This command only proposes that a node joins, is promoted or leaves. Persons decide. A node that has lost data needs
//! no decision to leave its quarantine, because it rejoins as a learner, without a vote.

mod development;
pub mod record;

use std::path::Path;
use std::time::Duration;

use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::{ProposedIntent, RejoinedNode};
use redlatch_client::in_force::InForce;
use redlatch_client::propose::{ProposalOptions, propose_action};
use redlatch_client::request::RequestContent;
use redlatch_client::{Client, Failure, WithFollowUp};
use redlatch_journal::majority;
use redlatch_model::config::NodeConfig;
use redlatch_node::NodeFiles;
use redlatch_proto::v1::{ClusterRequest, ClusterResponse};
use redlatch_terminal::RESERVED;
use redlatch_types::records::{ActionPayload, NodeSeat, RosterNode, RosterPayload};

use crate::Advised;
pub use development::{CreateNode, create};

/// Pause between two checks of the roster while waiting for a node to rejoin.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// How long a node may take to say that it is in quarantine.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// How many entries a node may lack and still be promoted. A Raft leader uses the same limit.
const LAG_ENTRIES_MAX: u64 = 64;

/// Proposes that a node joins as a learner. `file` has its [record].
///
/// # Errors
/// [`Failure`] if its name or number is used, or if the journal refuses the proposal.
pub async fn join(
    client: &Client,
    file: &Path,
    options: ProposalOptions,
) -> Result<WithFollowUp<ProposedIntent>, Failure> {
    let node = record::read(file)?;
    let join = async |in_force: &InForce| {
        check_can_join(in_force, &node)?;
        Ok(RosterPayload::Join(node))
    };
    let content = RequestContent::of("node join").files("file", [&file.to_owned()]);
    propose_change(&client.for_call().await?, content, join, options).await
}

/// Proposes that a learner becomes a voter. It must have caught up, unless `skip_checks` is set.
///
/// # Errors
/// [`Failure`] if the node is not a learner, if it has not caught up, or if the journal refuses the proposal.
pub async fn promote(
    client: &Client,
    name: &str,
    skip_checks: bool,
    options: ProposalOptions,
) -> Result<WithFollowUp<ProposedIntent>, Failure> {
    let client = client.for_call().await?;
    let promote = async |in_force: &InForce| {
        let node = find_node(in_force, name)?;
        check_can_promote(node)?;
        let change = RosterPayload::Promote(node.node_id);
        if !skip_checks {
            check_caught_up(&client, node).await?;
            check_majority(&client, in_force, &change).await?;
        }
        Ok(change)
    };
    let content = RequestContent::of("node promote").text("node", name);
    propose_change(&client, content, promote, options).await
}

/// Proposes that a node leaves the organism.
///
/// # Errors
/// [`Failure`] if the roster has no such node, if no running majority would remain, or if the journal refuses.
pub async fn remove(
    client: &Client,
    name: &str,
    options: ProposalOptions,
) -> Result<WithFollowUp<ProposedIntent>, Failure> {
    let client = client.for_call().await?;
    let remove = async |in_force: &InForce| {
        let change = RosterPayload::Remove(find_node(in_force, name)?.node_id);
        check_majority(&client, in_force, &change).await?;
        Ok(change)
    };
    let content = RequestContent::of("node remove").text("node", name);
    propose_change(&client, content, remove, options).await
}

/// Proposes the change of the roster that `change` derives from the rules in force.
async fn propose_change(
    client: &Client,
    content: RequestContent,
    change: impl AsyncFnOnce(&InForce) -> Result<RosterPayload, Failure>,
    options: ProposalOptions,
) -> Result<WithFollowUp<ProposedIntent>, Failure> {
    let change = async |in_force: &InForce| {
        let payload = ActionPayload::RosterChange(Box::new(change(in_force).await?));
        Ok((payload, None))
    };
    propose_action(client, content, change, options).await
}

/// Finds a node in the current roster.
fn find_node<'a>(in_force: &'a InForce, name: &str) -> Result<&'a RosterNode, Failure> {
    let nodes = &in_force.roster.nodes;
    let found = nodes.iter().find(|node| node.name.as_str() == name);
    found.ok_or_else(|| {
        let existing: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
        let text = format!("no node of the roster is named {name}");
        Failure::new(ExitCode::Usage, text).hint(format!("the roster has {}", existing.join(", ")))
    })
}

/// Checks that name and number are free. The journal would refuse the node without a clear reason.
fn check_can_join(in_force: &InForce, node: &RosterNode) -> Result<(), Failure> {
    let mut nodes = in_force.roster.nodes.iter();
    match nodes.find(|existing| existing.node_id == node.node_id || existing.name == node.name) {
        None => Ok(()),
        Some(existing) => {
            let text = format!("the roster already has a node {} with number {}", existing.name, existing.node_id);
            Err(Failure::new(ExitCode::Usage, text).hint("choose a name and a number that no node has"))
        }
    }
}

fn check_can_promote(node: &RosterNode) -> Result<(), Failure> {
    if node.seat == NodeSeat::Learner {
        return Ok(());
    }
    Err(Failure::new(ExitCode::Usage, format!("{} is already a voter", node.name))
        .hint(format!("if it is in quarantine, first run redlatch node rejoin {}", node.name)))
}

/// Refuses a change after which no majority would run with the whole journal. The leader checks that again when the
/// change is to take effect, also for the nodes whose addresses this client lacks.
async fn check_majority(client: &Client, in_force: &InForce, change: &RosterPayload) -> Result<(), Failure> {
    let roster = &in_force.roster;
    let Some(voters) = majority::voters_after(roster, change) else {
        return Ok(());
    };
    let has_whole_journal = async |node: &RosterNode| match client.node_of_roster(node) {
        Ok(asked) => asked.cluster(node.name.as_str(), NODE_TIMEOUT).await.is_ok_and(|it| it.leaves_missing == 0),
        Err(_) => true,
    };
    let answers = futures::future::join_all(roster.nodes.iter().map(has_whole_journal)).await;
    let up_to_date = roster
        .nodes
        .iter()
        .zip(answers)
        .filter(|(_, has_whole_journal)| *has_whole_journal)
        .map(|(node, _)| node.node_id);
    majority::check(&voters, &up_to_date.collect()).map_err(|lacking| {
        let names =
            Vec::from_iter(lacking.iter().filter_map(|node_id| Some(roster.node(*node_id)?.name.as_str()))).join(", ");
        let text = format!("no majority of the nodes would run with the whole journal, because of {names}");
        Failure::new(ExitCode::Refused, text).hint(format!("first start, replace or remove these nodes: {names}"))
    })
}

/// Refuses a node that lags too far behind the others. A promoted node counts when the size of a majority is computed.
/// So while that node is still catching up, the organism could not afford the failure of another node.
async fn check_caught_up(client: &Client, node: &RosterNode) -> Result<(), Failure> {
    let node_client = client.node_of_roster(node)?;
    let refuse = |text: String| {
        Err(Failure::new(ExitCode::Unavailable, text).hint("wait and try again, or skip this check with --unseen"))
    };
    let status: ClusterResponse =
        match client.ask(async |time_left| node_client.cluster(node.name.as_str(), time_left).await).await {
            Ok(status) => status,
            Err(error) => return refuse(format!("{} does not answer: {error}", node.name)),
        };
    if status.leaves_missing > 0 {
        return refuse(format!("{} still lacks {} old leaves of the journal", node.name, status.leaves_missing));
    }
    let highest = highest_applied(client).await;
    if status.applied.saturating_add(LAG_ENTRIES_MAX) < highest {
        return refuse(format!(
            "{} has not caught up: it has applied {} of {highest} entries",
            node.name, status.applied
        ));
    }
    Ok(())
}

/// The highest applied entry of all nodes that answer.
async fn highest_applied(client: &Client) -> u64 {
    let members: Vec<_> = client.nodes.members().cloned().collect();
    let questions = members.iter().map(|member| client.nodes.cluster(&member.name, client.left()));
    let answers = futures::future::join_all(questions).await;
    let applied = answers.into_iter().flatten().map(|status| status.applied);
    applied.max().unwrap_or_default()
}

/// Ends the quarantine of a node that has lost data, and waits until the journal records its return.
///
/// # Errors
/// [`Failure`] if the node is still a voter after `wait`.
pub async fn await_rejoin(client: &Client, name: &str, wait: Duration) -> Result<Advised<RejoinedNode>, Failure> {
    let client = client.for_call().await?;
    let until = Monotonic::now().plus(wait);
    let mut has_ended_quarantine = false;
    loop {
        // Here `--wait` is the time limit, not `--deadline`.
        client.restart_deadline();
        // This call fails if no majority of the nodes answers. The quarantine then does not end, so the node's store
        // stays as it is for a recovery.
        let in_force = client.in_force().await?;
        let node = find_node(&in_force, name)?;
        let (cluster_answer, is_quarantined) =
            client.nodes.cluster_or_quarantined(name, ClusterRequest::default(), NODE_TIMEOUT).await;
        if is_quarantined && !has_ended_quarantine {
            if in_force.roster.voters().filter(|it| it.node_id != node.node_id).count() < 2 {
                let text = format!("{name} can rejoin only beside two other voters");
                return Err(Failure::new(ExitCode::Refused, text).hint("promote another node first"));
            }
            client.nodes.end_quarantine(name, NODE_TIMEOUT).await?;
            has_ended_quarantine = true;
        }
        // A node has rejoined when the roster lists it as a learner. But it may have been a learner before its
        // quarantine. So if this call has ended a quarantine, the node must also answer requests again.
        if node.seat == NodeSeat::Learner && (cluster_answer.is_ok() || !has_ended_quarantine) {
            let answer = RejoinedNode {
                node: node.name.to_string(),
                number: node.node_id.0.into(),
                seat: node.seat.to_string(),
                roster_epoch: in_force.roster.roster_epoch.0.into(),
            };
            return Ok(Advised::new(answer).and(format!("next: redlatch node promote {name}")));
        }
        if until.since(Monotonic::now()).is_zero() {
            if has_ended_quarantine {
                let text = format!("{name} was told to leave its quarantine, and has not rejoined yet");
                return Err(Failure::new(ExitCode::Unavailable, text).hint(
                    "do what its log says, then run this command again; if the organism was ever recovered, \
                     an emptied node needs a restore: docs/operate/recovery.md",
                ));
            }
            let state = if cluster_answer.is_ok() { ", and it runs without a quarantine" } else { "" };
            let text = format!("{name} has not rejoined yet: the roster still lists it as a voter{state}");
            return Err(Failure::new(ExitCode::Unavailable, text).hint(
                "if it has lost data, start it once with `--set rejoin=true` (a service: docs/runbook/lost-node.md), \
                 then run this command again",
            ));
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Reads a node's configuration, and applies the settings in this process's environment variables.
pub fn configuration(file: &Path) -> Result<NodeConfig, Failure> {
    Ok(config::load(&Sources::of_process(Some(file), RESERVED)?)?)
}

/// Reads a node's configuration and every file that it names.
///
/// # Errors
/// [`Failure`] that names the invalid key or file.
pub fn files(file: &Path) -> Result<NodeFiles, Failure> {
    Ok(NodeFiles::read(&configuration(file)?)?)
}
