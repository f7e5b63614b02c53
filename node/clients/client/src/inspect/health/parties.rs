//! Determines the condition of each *party* (a process of the organism), for the verdict on health and for the
//! manifest.
//!
//! Persons and agents may ask only the nodes, and not the other services. So a service counts as running if it has
//! called a node recently.

use redlatch_types::records::{ActorKind, ClientIdentity, SentinelLine};

use super::Observed;
use crate::answer::{NodeStatusView, OrganismStatus, SourceReply};
use crate::in_force::InForce;

/// After this long, a service counts as silent. A running service calls a node, and answers the leader, more often.
pub(super) const SILENCE_MS_MAX: u64 = 20_000;

/// A process of the organism.
#[derive(Clone, Debug)]
pub struct Party {
    /// Such as `node` or `gate`.
    pub role: &'static str,
    /// Its name in the roster, or as a subject.
    pub name: String,
    /// Whether it does its work.
    pub condition: Condition,
    /// The condition in a few words.
    pub state: String,
    /// The reason for a fault, or else a detail.
    pub note: String,
}

/// Whether a party does its work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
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

impl Condition {
    /// Whether the party needs attention.
    pub fn is_faulty(self) -> bool {
        matches!(self, Condition::Impaired | Condition::Down)
    }
}

impl Party {
    /// `role/name`.
    pub(crate) fn id(&self) -> String {
        format!("{}/{}", self.role, self.name)
    }

    pub(super) fn is_down(&self) -> bool {
        self.condition == Condition::Down
    }

    /// Records a fault, unless the party already is down.
    fn fault(&mut self, condition: Condition, state: &str, note: &str) {
        if !self.is_down() {
            self.condition = condition;
            self.state = state.into();
            self.note = note.into();
        }
    }
}

pub(super) fn is_down(parties: &[Party], role: &str, name: &str) -> bool {
    let mut down = parties.iter().filter(|it| it.is_down());
    down.any(|it| it.role == role && it.name == name)
}

/// Lists the nodes, verifiers, sentinel, actuator, gates and runners, each with its condition. If `rules` is `None`,
/// lists only the nodes.
pub fn parties(status: &OrganismStatus, rules: Option<&InForce>, observed: &Observed) -> Vec<Party> {
    let mut parties = Vec::from_iter(status.nodes.iter().map(node));
    if let Some(rules) = rules {
        parties.extend(rules.roster.verifiers.iter().map(|it| {
            let note = format!("failure domain {}", it.failure_domain);
            let must_call = true;
            service(observed, "verifier", it.verifier_id.as_str(), must_call, note)
        }));
        parties.extend(stop_path(status, rules, observed));
        let enrolled = rules.subjects.iter();
        let enrolled = enrolled.filter(|it| it.revoked_at.is_none());
        parties.extend(enrolled.filter_map(|it| subject(it, rules, observed)));
    }
    for party in &mut parties {
        let report = observed.reports.get(&party.id());
        if let Some(report) = report.filter(|it| !it.unready.is_empty()) {
            // A verifier that is not ready cannot vote, but still witnesses the journal. So it is only impaired.
            match party.role {
                "verifier" => party.fault(Condition::Impaired, "not ready", &report.unready),
                _ => {
                    let state = format!("not ready ({})", report.unready);
                    party.fault(Condition::Down, &state, "");
                }
            }
        }
        let mut builds = status.unlisted_builds.iter().filter(|it| it.is_certain);
        if let Some(it) = builds.find(|it| it.role == party.role && it.name == party.name) {
            let note = format!("the roster does not list its build {}", it.build_id);
            party.fault(Condition::Impaired, "unlisted build", &note);
        }
    }
    parties
}

/// The sentinel and the actuator.
fn stop_path(status: &OrganismStatus, rules: &InForce, observed: &Observed) -> [Party; 2] {
    let age = status.stop_path_age_ms;
    let tested = age.map(|it| format!("stop path tested {} ago", span(it.0)));
    let pinned = |role, name: &str, error: Option<&str>| {
        let note = tested.clone().unwrap_or_default();
        let must_call = true;
        let mut party = service(observed, role, name, must_call, note);
        if let Some(error) = error {
            party.fault(Condition::Down, "down", error);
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
    let broken_states = [SentinelLine::Silent.word(), SentinelLine::Behind.word()];
    if let Some(line) = line.filter(|it| broken_states.contains(it)) {
        sentinel.fault(Condition::Down, &format!("{line} for the actuator"), "");
    }
    let error = hold.as_ref().and_then(SourceReply::error);
    [sentinel, pinned("actuator", roster.actuator.name.as_str(), error)]
}

/// Returns the party for a subject that is a gate or a runner, and `None` for any other subject.
///
/// Relays, effectors and the runners that the constitution names must call the nodes regularly. Git hooks and other
/// runners call only when they are used.
fn subject(subject: &ClientIdentity, rules: &InForce, observed: &Observed) -> Option<Party> {
    let id = &subject.subject_id;
    let scopes = &subject.scopes;
    let must_call = match subject.actor_kind {
        ActorKind::Gate => {
            scopes.iter().any(|it| rules.relayed.contains(it.as_str()) || rules.effector_address(it).is_some())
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
    Some(service(observed, role, id.as_str(), must_call, note))
}

/// Derives the condition of a service from its last call to a node, and from whether the caller and the leader reach
/// it.
///
/// A service without a recent call is down if `must_call` is true, and otherwise only idle.
fn service(observed: &Observed, role: &'static str, name: &str, must_call: bool, note: String) -> Party {
    let id = format!("{role}/{name}");
    let (if_silent, word) = if must_call { (Condition::Down, "silent") } else { (Condition::Idle, "idle") };
    let unreached_ms = observed.reports.get(&id).map_or(0, |it| it.unreached_ms);
    let (condition, state) = match observed.last_calls.get(&id) {
        _ if observed.down.contains(&id) => (Condition::Down, "down".to_owned()),
        _ if unreached_ms > SILENCE_MS_MAX => (Condition::Down, "silent for the leader".to_owned()),
        Some(age) if *age <= SILENCE_MS_MAX => (Condition::Running, "running".to_owned()),
        _ if !observed.knows_all_calls => (Condition::Unknown, "unknown".to_owned()),
        Some(age) => (if_silent, format!("{word} for {}", span(*age))),
        None => (if_silent, word.to_owned()),
    };
    Party { role, name: name.to_owned(), condition, state, note }
}

fn node(node: &NodeStatusView) -> Party {
    use Condition::{Down, Impaired, Running};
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
    Party { role: "node", name: node.name.clone(), condition, state: state.to_owned(), note: note.clone() }
}

/// A span of time, rounded for people.
pub fn span(ms: u64) -> String {
    match ms / 60_000 {
        0 => "under 1 min".to_owned(),
        minutes @ 1..120 => format!("{minutes} min"),
        minutes @ 120..2_880 => format!("{} h", minutes / 60),
        minutes => format!("{} days", minutes / 1_440),
    }
}
