//! How each party is. Persons may ask only the nodes, so a service counts as running while it calls them.

use redlatch_client::answer::{Node, View};
use redlatch_types::records::ActorKind;

use super::LiveView;
use crate::html::{Tone, duration};

/// A service that runs calls a node more often than this.
const SILENCE_MS_MAX: u64 = 20_000;

/// A process of the organism.
pub(crate) struct Party {
    pub(crate) role: &'static str,
    pub(crate) name: String,
    /// [`Tone::Bad`] degrades the organism.
    pub(crate) tone: Tone,
    pub(crate) state: String,
    pub(crate) note: String,
}

impl LiveView {
    /// Nodes, verifiers, sentinel, actuator, gates and runners.
    pub(crate) fn parties(&self) -> Vec<Party> {
        let mut parties = self.processes();
        for party in parties.iter_mut().filter(|it| it.tone != Tone::Bad) {
            let mut builds = self.status.unlisted_builds.iter();
            if let Some(it) =
                builds.find(|it| it.is_certain && it.role == party.role && it.name == party.name)
            {
                (party.tone, party.state) = (Tone::Bad, "unlisted build".to_owned());
                party.note = format!("the roster does not list its build {}", it.build_id);
            }
        }
        parties
    }

    fn processes(&self) -> Vec<Party> {
        let mut parties: Vec<Party> = self.status.nodes.iter().map(node).collect();
        let Some(rules) = &self.rules else {
            return parties;
        };
        let (roster, rule) = (&rules.roster, rules.constitution.evidence_optional.as_ref());
        for it in &roster.verifiers {
            let note = format!("failure domain {}", it.failure_domain);
            parties.push(self.service("verifier", it.verifier_id.as_str(), Tone::Bad, note));
        }
        for (role, pinned, silence) in [
            ("sentinel", &roster.sentinel, silence(&self.outbox)),
            ("actuator", &roster.actuator, silence(&self.held)),
        ] {
            let tested = self
                .status
                .stop_path_age_ms
                .map(|it| format!("stop path tested {} ago", duration(it.0)));
            let party = self.service(
                role,
                pinned.name.as_str(),
                Tone::Bad,
                tested.unwrap_or_default(),
            );
            parties.push(match silence {
                Some(note) => Party {
                    tone: Tone::Bad,
                    state: "no answer".to_owned(),
                    note,
                    ..party
                },
                None => party,
            });
        }
        for it in rules
            .subjects
            .iter()
            .filter(|it| it.revoked_at_optional.is_none())
        {
            // Hooks, and runners that the constitution does not name, call only when they are used.
            let is_service = match it.actor_kind {
                ActorKind::Gate => it.scopes.iter().any(|it| {
                    rules.relayed.contains(it.as_str()) || rules.effector_address(it).is_some()
                }),
                ActorKind::Runner => {
                    rules
                        .constitution
                        .checks
                        .iter()
                        .any(|check| check.runners.contains(&it.subject_id))
                        || rule.is_some_and(|rule| rule.runners.contains(&it.subject_id))
                }
                _ => continue,
            };
            let if_silent = if is_service { Tone::Bad } else { Tone::Plain };
            let note = format!("for {}", crate::html::list(&it.scopes));
            parties.push(self.service(
                it.actor_kind.word(),
                it.subject_id.as_str(),
                if_silent,
                note,
            ));
        }
        parties
    }

    fn service(&self, role: &'static str, name: &str, if_silent: Tone, note: String) -> Party {
        let word = if if_silent == Tone::Bad {
            "silent"
        } else {
            "idle"
        };
        let (tone, state) = match self.last_calls.get(&format!("{role}/{name}")) {
            Some(age) if *age <= SILENCE_MS_MAX => (Tone::Good, "running".to_owned()),
            _ if !self.knows_all_calls => (Tone::Doubt, "unknown".to_owned()),
            Some(age) => (if_silent, format!("{word} for {}", duration(*age))),
            None => (if_silent, word.to_owned()),
        };
        Party {
            role,
            name: name.to_owned(),
            tone,
            state,
            note,
        }
    }

    /// What degrades the organism, each in a few words.
    pub(crate) fn faults(&self) -> Vec<String> {
        let parties = self.parties().into_iter().filter(|it| it.tone == Tone::Bad);
        let parties = parties.map(|it| format!("{} {}: {}", it.role, it.name, it.state));
        let stop_path =
            (!self.status.stop_path_proven).then(|| "the stop path has no recent test".to_owned());
        let drifts = self
            .status
            .drifts
            .iter()
            .map(|it| format!("drift in {}", it.repository));
        parties.chain(stop_path).chain(drifts).collect()
    }
}

/// Why a party has not answered. `None` if it has, or was not asked.
pub(super) fn silence<T>(view: &Option<View<T>>) -> Option<String> {
    match view {
        Some(View::Silent { error }) => Some(error.clone()),
        _ => None,
    }
}

fn node(node: &Node) -> Party {
    let leaves = format!("{} leaves", node.tree_size);
    let (tone, state, note) = match &node.unreachable {
        Some(why) => (Tone::Bad, "no answer", why),
        None if node.earlier_history => (Tone::Bad, "missed a recovery", &leaves),
        None if !node.degraded.is_empty() => (Tone::Bad, "signs nothing", &node.degraded),
        None if !node.disk.is_empty() => (Tone::Bad, "disk fault", &node.disk),
        None if !node.clock_fit => (Tone::Bad, "wrong clock", &leaves),
        None if node.witnesses_missing => (Tone::Bad, "too few witnesses", &leaves),
        None => (Tone::Good, node.role.as_str(), &leaves),
    };
    Party {
        role: "node",
        name: node.name.clone(),
        tone,
        state: state.to_owned(),
        note: note.clone(),
    }
}
