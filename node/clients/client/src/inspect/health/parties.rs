//! Determines the condition of each of the organism's processes, for the verdict on health and for the manifest.
//!
//! Persons and agents may ask only the nodes, and not the other services. So a service counts as running if it has
//! called a node recently.

use redlatch_types::records::{ActorKind, ClientIdentity, SentinelHealth};

use super::ServiceObservations;
use crate::answer::{NodeStatusView, OrganismStatus, SourceReply};
use crate::in_force::InForce;

/// After this long, a service counts as silent. A running service calls a node, and answers the leader, more often.
pub(super) const SILENCE_MS_MAX: u64 = 20_000;

/// The health of one process of the organism.
#[derive(Clone, Debug)]
pub struct PartyHealth {
    /// Such as `node` or `gate`.
    pub role: &'static str,
    /// Its name in the roster, or as a subject.
    pub name: String,
    /// Whether it does its work.
    pub condition: PartyCondition,
    /// The condition in a few words.
    pub state: String,
    /// The reason for a fault, or else a detail.
    pub note: String,
}

/// Whether a party does its work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartyCondition {
    /// No fault is known.
    Running,
    /// The party has not called a node recently. That is no fault, because it calls only when it is used.
    Idle,
    /// No recent call of the party is known, but some node has not listed its callers.
    Unknown,
    /// It runs, and needs attention.
    Impaired,
    /// It does not do its work.
    Down,
}

impl PartyCondition {
    /// Whether the party needs attention.
    pub fn is_faulty(self) -> bool {
        matches!(self, PartyCondition::Impaired | PartyCondition::Down)
    }
}

impl PartyHealth {
    /// `role/name`.
    pub(crate) fn id(&self) -> String {
        format!("{}/{}", self.role, self.name)
    }

    pub(super) fn is_down(&self) -> bool {
        self.condition == PartyCondition::Down
    }

    /// Records a fault, unless the party already is down.
    fn record_fault(&mut self, condition: PartyCondition, state: &str, note: &str) {
        if !self.is_down() {
            self.condition = condition;
            self.state = state.into();
            self.note = note.into();
        }
    }
}

pub(super) fn is_down(parties: &[PartyHealth], role: &str, name: &str) -> bool {
    let mut down = parties.iter().filter(|it| it.is_down());
    down.any(|party| party.role == role && party.name == name)
}

/// Lists the nodes, verifiers, sentinel, actuator, gates and runners, each with its condition. If `rules` is `None`,
/// lists only the nodes.
pub fn parties(status: &OrganismStatus, rules: Option<&InForce>, observed: &ServiceObservations) -> Vec<PartyHealth> {
    let mut parties = Vec::from_iter(status.nodes.iter().map(of_node));
    if let Some(rules) = rules {
        parties.extend(rules.roster.verifiers.iter().map(|verifier| {
            let note = format!("failure domain {}", verifier.failure_domain);
            let must_call = true;
            of_service(observed, "verifier", verifier.verifier_id.as_str(), must_call, note)
        }));
        parties.extend(stop_path(status, rules, observed));
        let enrolled = rules.subjects.iter();
        let enrolled = enrolled.filter(|it| it.revoked_at.is_none());
        parties.extend(enrolled.filter_map(|it| of_subject(it, rules, observed)));
    }
    for party in &mut parties {
        let report = observed.reports.get(&party.id());
        if let Some(report) = report.filter(|it| !it.unready.is_empty()) {
            // A verifier that is not ready cannot vote, but still witnesses the journal. So it is only impaired.
            match party.role {
                "verifier" => party.record_fault(PartyCondition::Impaired, "not ready", &report.unready),
                _ => {
                    let state = format!("not ready ({})", report.unready);
                    party.record_fault(PartyCondition::Down, &state, "");
                }
            }
        }
        let mut builds = status.unlisted_builds.iter().filter(|it| it.is_certain);
        if let Some(build) = builds.find(|build| build.role == party.role && build.name == party.name) {
            let note = format!("the roster does not list its build {}", build.build_id);
            party.record_fault(PartyCondition::Impaired, "unlisted build", &note);
        }
    }
    parties
}

/// The sentinel and the actuator.
fn stop_path(status: &OrganismStatus, rules: &InForce, observed: &ServiceObservations) -> [PartyHealth; 2] {
    let age = status.stop_path_age_ms;
    let tested = age.map(|age_ms| format!("stop path tested {} ago", rounded_duration(age_ms.0)));
    let pinned = |role, name: &str, error: Option<&str>| {
        let note = tested.clone().unwrap_or_default();
        let must_call = true;
        let mut party = of_service(observed, role, name, must_call, note);
        if let Some(error) = error {
            party.record_fault(PartyCondition::Down, "down", error);
        }
        party
    };
    let roster = &rules.roster;
    let outbox = &observed.outbox;
    let hold = &observed.hold;
    let error = outbox.as_ref().and_then(SourceReply::error);
    let mut sentinel = pinned("sentinel", roster.sentinel.name.as_str(), error);
    // The actuator reports the state of its line from the sentinel. If that line is broken, the sentinel counts as
    // down.
    let line = hold.as_ref().and_then(SourceReply::seen).map(|it| &*it.sentinel);
    let broken_states = [SentinelHealth::Silent.word(), SentinelHealth::Behind.word()];
    if let Some(line) = line.filter(|it| broken_states.contains(it)) {
        sentinel.record_fault(PartyCondition::Down, &format!("{line} for the actuator"), "");
    }
    let error = hold.as_ref().and_then(SourceReply::error);
    [sentinel, pinned("actuator", roster.actuator.name.as_str(), error)]
}

/// Returns the party for a subject that is a gate or a runner, and `None` for any other subject.
///
/// Relays, effectors and the runners that the constitution names must call the nodes regularly. Git hooks and other
/// runners call only when they are used.
fn of_subject(subject: &ClientIdentity, rules: &InForce, observed: &ServiceObservations) -> Option<PartyHealth> {
    let id = &subject.subject_id;
    let scopes = &subject.scopes;
    let must_call = match subject.actor_kind {
        ActorKind::Gate => {
            scopes.iter().any(|realm| rules.relayed.contains(realm.as_str()) || rules.effector_address(realm).is_some())
        }
        ActorKind::Runner => {
            let of_checks = rules.constitution.checks.iter().map(|it| &it.runners);
            let mut lists = of_checks.chain(rules.evidence_rule().map(|it| &it.runners));
            lists.any(|it| it.contains(id))
        }
        _ => return None,
    };
    let scopes = Vec::from_iter(scopes.iter().map(|it| it.as_str())).join(", ");
    let role = subject.actor_kind.word();
    let note = format!("for {scopes}");
    Some(of_service(observed, role, id.as_str(), must_call, note))
}

/// Derives the condition of a service from its last call to a node, and from whether the caller and the leader reach
/// it.
///
/// A service without a recent call is down if `must_call` is true, and otherwise only idle.
fn of_service(
    observed: &ServiceObservations,
    role: &'static str,
    name: &str,
    must_call: bool,
    note: String,
) -> PartyHealth {
    let id = format!("{role}/{name}");
    let (if_silent, word) = if must_call { (PartyCondition::Down, "silent") } else { (PartyCondition::Idle, "idle") };
    let unreached_ms = observed.reports.get(&id).map_or(0, |it| it.unreached_ms);
    let (condition, state) = match observed.last_calls.get(&id) {
        _ if observed.down.contains(&id) => (PartyCondition::Down, "down".to_owned()),
        _ if unreached_ms > SILENCE_MS_MAX => (PartyCondition::Down, "silent for the leader".to_owned()),
        Some(age) if *age <= SILENCE_MS_MAX => (PartyCondition::Running, "running".to_owned()),
        _ if !observed.knows_all_calls => (PartyCondition::Unknown, "unknown".to_owned()),
        Some(age) => (if_silent, format!("{word} for {}", rounded_duration(*age))),
        None => (if_silent, word.to_owned()),
    };
    PartyHealth { role, name: name.to_owned(), condition, state, note }
}

fn of_node(node: &NodeStatusView) -> PartyHealth {
    use PartyCondition::{Down, Impaired, Running};
    let leaves = format!("{} leaves", node.tree_size);
    let (condition, state, note) = match &node.unreachable {
        Some(why) if node.is_quarantined() => (Down, "quarantined", why),
        Some(why) => (Down, "no answer", why),
        None if node.earlier_history => (Down, "missed a recovery", &leaves),
        None if !node.degraded.is_empty() => (Down, "signs nothing", &node.degraded),
        None if !node.disk.is_empty() => (Impaired, "disk fault", &node.disk),
        None if !node.clock_fit => (Impaired, "wrong clock", &leaves),
        None if node.witnesses_missing => (Impaired, "too few witnesses", &leaves),
        None => (Running, node.role.as_str(), &leaves),
    };
    PartyHealth { role: "node", name: node.name.clone(), condition, state: state.to_owned(), note: note.clone() }
}

/// A duration, rounded for people.
pub fn rounded_duration(ms: u64) -> String {
    match ms / 60_000 {
        0 => "under 1 min".to_owned(),
        minutes @ 1..120 => format!("{minutes} min"),
        minutes @ 120..2_880 => format!("{} h", minutes / 60),
        minutes => format!("{} days", minutes / 1_440),
    }
}
