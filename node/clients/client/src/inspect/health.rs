//! Judges the organism's health, so that `redlatch status`, the manifest and the console all give the same verdict.
//!
//! The organism is green if every repository can land, its git gate is the only way in, a RED would get through, and
//! every node has the whole journal. Problems that only degrade it leave it green. (This is not the sentinel's GREEN.)
//!
//! ```text
//!   nodes' status ────────┐
//!   rules in force ───────┼─▶ parties ─▶ problems, the worst first ─▶ stopped, unavailable or green
//!   observed services ────┘
//! ```
//!
//! This module does no I/O: [`crate::observe`] gathers the facts. The facts are not verified, and no decision depends
//! on the verdict.

mod faults;
mod landings;
mod parties;

use std::collections::{BTreeMap, BTreeSet};

use redlatch_base::metric_name::{GaugeName, gauge_text};
use redlatch_proto::v1;
use redlatch_types::builds::BootPolicy;
use redlatch_types::limits::GROUP_SIGNERS;
use redlatch_types::records::{OutcomeKind, SentinelHealth};

use crate::answer::{
    HoldView, NodeStatusView, OrganismState, OrganismStatus, OutboxReport, Problem, ProblemEffect, RepositoryDrift,
    SourceReply, UnresolvedAction,
};
use crate::escape;
use crate::in_force::InForce;
use crate::reported;
pub use landings::RELAY_UNREACHED;
pub use parties::{PartyCondition, PartyHealth, parties, rounded_duration};

/// Problems that `redlatch status` names: stopped, unavailable or degraded. A console that cannot read the organism
/// counts one as unavailable. See docs/operate/monitoring.md#the-state-of-the-organism. Labels: `effect`.
const PROBLEMS: GaugeName = GaugeName::new("redlatch_health_problems_count");
/// 1 if a node, verifier, sentinel, actuator, git gate or runner does not do its work. Labels: `role`, `name`.
const IS_DOWN: GaugeName = GaugeName::new("redlatch_health_party_is_down");
/// When the certificate of a service, person or agent expires, as the leader knows it. Labels: `holder`.
const EXPIRY: GaugeName = GaugeName::new("redlatch_health_certificate_expiry_milliseconds");
/// Age of the backup in the watcher's folder `backup`. Absent without a usable backup.
const BACKUP_AGE: GaugeName = GaugeName::new("redlatch_health_backup_age_milliseconds");
pub(super) const NODES_HAVE_STOP: &str = "the nodes have a stop";
const START_ADVICE: &str = "Start it, or run redlatch doctor on its host";
const DOCTOR_ADVICE: &str = "Run redlatch doctor on their hosts";

/// What the caller has learned about the services. Parties are named `role/name`.
#[derive(Clone, Debug, Default)]
pub struct ServiceObservations {
    /// The parties that would answer this caller if they were running, and have not answered.
    pub down: BTreeSet<String>,
    /// How many milliseconds ago each service last called a node.
    pub last_calls: BTreeMap<String, u64>,
    /// Whether every node that answers has listed its callers.
    pub knows_all_calls: bool,
    /// What each party has reported about itself, to the caller or to the leader. The leader's own report lists the
    /// faults that it sees in the landing queue.
    pub reports: BTreeMap<String, v1::PartyReport>,
    /// The sentinel's outbox. `None` if the caller may not ask.
    pub outbox: Option<SourceReply<OutboxReport>>,
    /// What the actuator blocks. `None` if the caller may not ask.
    pub hold: Option<SourceReply<HoldView>>,
    /// The agents' connections, from each node that has answered.
    pub present: Vec<Vec<v1::Present>>,
}

impl OrganismStatus {
    /// Sets `problems` and `state`. If `rules` is `None`, the state is never green.
    pub fn judge(&mut self, rules: Option<&InForce>, observed: &ServiceObservations) {
        let mut problems = of_nodes(self);
        problems.extend(of_stop_path(rules, observed));
        let parties = parties(self, rules, observed);
        let has_majority = self.has_majority();
        match rules {
            Some(rules) if has_majority => {
                problems.extend(of_boot_policy(self, rules, &parties));
                problems.extend(of_organism(self, rules, &parties));
                problems.extend(of_owners(rules));
                problems.extend(of_old_defaults(rules));
                problems.extend(landings::problems(self, rules, observed, &parties));
            }
            None if has_majority => {
                let text = "no node shows the rules in force";
                problems.push(Problem::unavailable(text, "Ask again"));
            }
            _ => {}
        }
        problems.extend(self.nodes.iter().filter(|it| it.is_quarantined()).map(|node| {
            let next = if has_majority {
                format!("Check its disk, then run redlatch node rejoin {}", node.name)
            } else {
                "Keep its store, and see docs/runbook/lost-majority.md".to_owned()
            };
            Problem::new(ProblemEffect::Degraded, node.degraded.clone(), next).of_party(format!("node/{}", node.name))
        }));
        // Every faulty party that no problem names yet degrades the organism.
        let faulty = parties.iter().filter(|it| it.condition.is_faulty());
        let not_yet_named = faulty.filter(|party| problems.iter().all(|it| it.party != party.id()));
        let degraded = Vec::from_iter(not_yet_named.map(|party| {
            let text = format!("{} {}: {}", party.role, party.name, party.state);
            Problem::new(ProblemEffect::Degraded, text, "Run redlatch doctor on its host").of_party(party.id())
        }));
        problems.extend(degraded);
        problems.extend(faults::of_routines(observed, &parties, &problems));
        problems.extend(faults::of_backups(observed));
        problems.extend(faults::of_disks(observed, &parties));
        problems.extend(self.drifts.iter().filter(|drift| drift.is_known() && !drift.is_open()).map(|drift| {
            let text = format!("drift in {}", drift.repository);
            Problem::new(ProblemEffect::Degraded, text, "Examine the drift that redlatch status lists")
                .in_repository(&drift.repository)
        }));
        self.set_problems(problems);
    }

    /// Like [`OrganismStatus::judge`], but looks only at the journal and its nodes.
    pub(crate) fn judge_nodes(&mut self) {
        self.set_problems(of_nodes(self));
    }

    /// Stores the problems, the worst first, and sets the state from the worst problem.
    fn set_problems(&mut self, mut problems: Vec<Problem>) {
        problems.sort_by_key(|it| it.effect);
        self.state = match problems.first().map(|it| it.effect) {
            Some(ProblemEffect::Stopped) => OrganismState::Stopped,
            Some(ProblemEffect::Unavailable) => OrganismState::Unavailable,
            Some(ProblemEffect::Attention) => OrganismState::Attention,
            Some(ProblemEffect::Degraded) | None => OrganismState::Green,
        };
        self.problems = problems;
    }

    /// One problem for each repository in which others can push past the git gate.
    pub fn open_repositories(&self) -> Vec<Problem> {
        let next = if self.one_server {
            "Run redlatch server repair, or redlatch gate repair if the repository was added after the founding"
        } else {
            "Run redlatch gate repair on its host"
        };
        let open = self.drifts.iter().filter(|it| it.is_open()).map(|drift| {
            let text = format!("{} is open, and no stop holds a push back: {}", drift.repository, drift.text);
            Problem::unavailable(text, next).in_repository(&drift.repository)
        });
        open.collect()
    }

    /// [`OrganismStatus::open_repositories`] as lines for people.
    pub fn open_lines(&self) -> Vec<String> {
        self.open_repositories()
            .iter()
            .map(|problem| escape::line(&format!("{}. {}", problem.text, problem.next)))
            .collect()
    }

    /// The nodes that answer, without those that have missed a recovery.
    pub fn answering(&self) -> impl Iterator<Item = &NodeStatusView> + Clone {
        let nodes = self.nodes.iter();
        nodes.filter(|node| node.unreachable.is_none() && !node.earlier_history)
    }

    /// Whether a majority of the nodes answers, and one of them is the leader.
    pub fn has_majority(&self) -> bool {
        self.answering().count() > self.nodes.len() / 2 && self.answering().any(|it| it.role == "leader")
    }
}

impl RepositoryDrift {
    /// Whether the git gate has actually seen a drift. The kind `unknown` only means that the gate cannot tell: a relay
    /// on Gitea, for example, never sees the whole protection of a branch.
    pub fn is_known(&self) -> bool {
        self.kind != "unknown"
    }

    fn is_open(&self) -> bool {
        self.kind == "weakened"
    }
}

impl UnresolvedAction {
    /// The command that records the outcome.
    pub fn command(&self) -> String {
        let head = if self.moves_ref { " --head COMMIT" } else { "" };
        format!("redlatch propose resolve {} done{head} (or failed)", self.transaction)
    }
}

impl Problem {
    fn new(effect: ProblemEffect, text: impl Into<String>, next: impl Into<String>) -> Problem {
        Problem { effect, party: String::new(), repository: String::new(), text: text.into(), next: next.into() }
    }

    /// A reason why nothing can land in any repository.
    pub fn unavailable(text: impl Into<String>, next: impl Into<String>) -> Problem {
        Problem::new(ProblemEffect::Unavailable, text, next)
    }

    /// Attributes the problem to the party `role/name`.
    fn of_party(self, party: String) -> Problem {
        Problem { party, ..self }
    }

    /// Limits the problem to one repository.
    fn in_repository(self, repository: &str) -> Problem {
        let repository = repository.to_owned();
        Problem { repository, ..self }
    }

    /// Whether this problem is a RED whose stop is not complete. Such a RED may not have reached any node yet.
    pub fn is_open_red(&self) -> bool {
        self.effect == ProblemEffect::Stopped && self.party.starts_with("sentinel/")
    }
}

/// The number of problems with each effect, in the text format of Prometheus.
pub fn metrics(problems: &[Problem]) -> String {
    let series =
        [ProblemEffect::Attention, ProblemEffect::Degraded, ProblemEffect::Stopped, ProblemEffect::Unavailable].map(
            |effect| {
                let count = problems.iter().filter(|it| it.effect == effect).count();
                format!("{{effect=\"{}\"}} {count}", effect.word())
            },
        );
    gauge_text(PROBLEMS, "Problems that `redlatch status` names.", series)
}

/// The parties that are down, the certificates and the caller's backup, in the text format of Prometheus.
pub fn party_metrics(parties: &[PartyHealth], observed: &ServiceObservations, backup_age_ms: Option<u64>) -> String {
    let down = parties
        .iter()
        .map(|party| format!("{{name={:?},role={:?}}} {}", party.name, party.role, u8::from(party.is_down())));
    let reports = observed.reports.iter();
    let expiries = reports.filter_map(|(holder, report)| {
        Some(format!("{{holder={holder:?}}} {}", report.certificate.as_ref()?.expires_at_ms))
    });
    [
        gauge_text(IS_DOWN, "Whether a party does not do its work.", down),
        gauge_text(EXPIRY, "When a certificate expires.", expiries),
        gauge_text(BACKUP_AGE, "Age of the backup on this machine.", backup_age_ms.map(|it| format!(" {it}"))),
    ]
    .concat()
}

/// The unsafe defaults of an earlier release about which persons or the root have not answered yet.
fn of_old_defaults(rules: &InForce) -> Vec<Problem> {
    let of_persons = (
        rules.persons_review_is_due,
        "the constitution has unsafe defaults of an earlier release: unprotected tags, or checks that protect no scripts",
        "Run redlatch propose safe-defaults, and let persons approve or decline it",
    );
    let of_root = (
        rules.root_review_is_due,
        "the kernel has unsafe defaults of an earlier release: unlisted builds run, or no evidence rule is required",
        "Let the root sign redlatch root draft --boot-policy refuse --require-evidence-rule true, or an act that keeps them",
    );
    let due = [of_persons, of_root].into_iter().filter(|(is_due, ..)| *is_due);
    due.map(|(_, text, next)| Problem::new(ProblemEffect::Attention, text, next)).collect()
}

/// The owner rules that no person can use or change any more.
fn of_owners(rules: &InForce) -> Vec<Problem> {
    let closed = rules.closed_owner_rules(None).into_iter().map(|rule| {
        let text = format!("{} is closed, because too few of its owners have a passkey: {}", rule.owned, rule.owners);
        let next = "Let the root sign an act from redlatch root draft --person-key NAME=FILE";
        Problem::new(ProblemEffect::Attention, text, next).in_repository(rule.realm.as_str())
    });
    closed.collect()
}

fn stop_problem(text: impl Into<String>) -> Problem {
    Problem::new(ProblemEffect::Stopped, text, "See redlatch red show")
}

/// The problems that the nodes' own status shows: stops, open rollbacks and repositories, the lack of a majority, and
/// unknown outcomes.
fn of_nodes(status: &OrganismStatus) -> Vec<Problem> {
    let is_stopped = !status.stops.is_empty() || status.answering().any(|it| it.held_reds.0 > 0);
    let stopped = is_stopped.then(|| stop_problem(NODES_HAVE_STOP));
    // A rollback that is not done keeps its resource closed, even if nothing else is frozen any more.
    let open = status.rollbacks.iter().filter(|rollback| rollback.state != OutcomeKind::Done.word());
    let rollbacks = open.map(|rollback| {
        let state = if rollback.state == OutcomeKind::Failed.word() {
            "has failed: persons must repair it"
        } else {
            "is not done: it needs its git gate or effector, or redlatch gate reconcile"
        };
        stop_problem(format!("the rollback of {} {state}", rollback.resource))
    });
    let text = "no majority of the nodes with a leader answers, so nothing lands";
    let outage = (!status.has_majority()).then(|| Problem::unavailable(text, DOCTOR_ADVICE));
    let unresolved = status.unresolved.iter().map(|action| {
        let text = format!("the outcome of {} is unknown, so its resource is blocked", action.action);
        Problem::new(
            ProblemEffect::Attention,
            text,
            format!("Look whether it has happened, and run {}", action.command()),
        )
    });
    stopped.into_iter().chain(rollbacks).chain(status.open_repositories()).chain(outage).chain(unresolved).collect()
}

/// The stops that the sentinel and the actuator report. A RED counts as a stop as soon as the sentinel has signed it,
/// even if it has reached no node.
fn of_stop_path(rules: Option<&InForce>, observed: &ServiceObservations) -> Vec<Problem> {
    let roster = rules.map(|it| &it.roster);
    let sentinel = roster.map_or("sentinel", |it| it.sentinel.name.as_str());
    let actuator = roster.map_or("actuator", |it| it.actuator.name.as_str());
    let hold = observed.hold.as_ref().and_then(SourceReply::seen);
    let has_open_red = match observed.outbox.as_ref().and_then(SourceReply::seen) {
        Some(outbox) => outbox.open.iter().any(|it| it.progress != "closed"),
        // The caller has not seen the outbox, so rely on the parties' reports and on the actuator.
        None => {
            observed.reports.values().any(|it| it.open_reds > 0)
                || hold.is_some_and(|hold| hold.sentinel == SentinelHealth::RedOutstanding.word())
        }
    };
    let text = "the sentinel has signed a RED whose stop is not complete";
    let open = has_open_red.then(|| stop_problem(text).of_party(format!("sentinel/{sentinel}")));
    let held = hold.filter(|it| !it.held.is_empty()).map(|hold| {
        let text = format!("the actuator blocks {}", hold.held.join(", "));
        stop_problem(text).of_party(format!("actuator/{actuator}"))
    });
    open.into_iter().chain(held).collect()
}

/// One problem for each party whose build the boot policy refuses. It makes the organism unavailable if too few nodes
/// or verifiers remain, and otherwise only degrades it.
fn of_boot_policy(status: &OrganismStatus, rules: &InForce, parties: &[PartyHealth]) -> Vec<Problem> {
    let refuses_unlisted = BootPolicy::of(&rules.kernel) == BootPolicy::Refuse;
    let refused = status.unlisted_builds.iter().filter(|_| refuses_unlisted);
    let is_out = |role: &str, name: &str| {
        parties::is_down(parties, role, name) || refused.clone().any(|build| build.role == role && build.name == name)
    };
    let voters = rules.roster.voters().filter(|it| !is_out("node", it.name.as_str()));
    let lacks_nodes = voters.count() < rules.roster.majority();
    let lacks_verifiers = landings::lacking_verifiers(rules, |it| is_out("verifier", it)).is_some();
    Vec::from_iter(refused.map(|build| {
        let role = &build.role;
        let name = &build.name;
        let is_needed = if role == "node" { lacks_nodes } else { lacks_verifiers };
        let effect = if is_needed { ProblemEffect::Unavailable } else { ProblemEffect::Degraded };
        let text = format!("the boot policy refuses the build of {role} {name}");
        let next = "Install a listed build, or list this one with redlatch propose builds";
        Problem::new(effect, text, next).of_party(format!("{role}/{name}"))
    }))
}

/// The problems that prevent landings in every repository.
fn of_organism(status: &OrganismStatus, rules: &InForce, parties: &[PartyHealth]) -> Vec<Problem> {
    let is_needed = |party: &&PartyHealth| matches!(party.role, "sentinel" | "actuator");
    let down = parties.iter().filter(is_needed).filter(|it| it.is_down());
    let mut problems = Vec::from_iter(down.map(|party| {
        let text = format!("{} is {}, so nothing lands", party.id(), party.state);
        Problem::unavailable(text, START_ADVICE).of_party(party.id())
    }));
    let is_down = |name: &str| parties::is_down(parties, "verifier", name);
    if let Some(names) = landings::lacking_verifiers(rules, is_down) {
        let apart = if rules.kernel.is_one_server() { "" } else { " in different failure domains" };
        let text = format!("too few verifiers run: {GROUP_SIGNERS}{apart} are needed");
        let next = format!("Start {names}, or run redlatch doctor on their hosts");
        problems.push(Problem::unavailable(text, next));
    }
    // A party that is down would also cause the symptoms that the nodes notice. Report a symptom only if no cause is
    // known.
    if problems.is_empty() {
        problems.extend(outage_seen_by_nodes(status).map(|outage| Problem::unavailable(outage, DOCTOR_ADVICE)));
    }
    let is_full = |node: &&NodeStatusView| node.role == "leader" && reported::is_disk_full(&node.disk);
    problems.extend(status.answering().filter(is_full).map(|leader| {
        let text = format!("the disk of the leader {} is full, so nothing lands", leader.name);
        Problem::unavailable(text, "Give it space").of_party(format!("node/{}", leader.name))
    }));
    let end = rules.constitution.expires_at;
    if end.is_some_and(|end| status.state_time() >= end) {
        let text = "the constitution has expired, so nothing lands";
        problems.push(Problem::unavailable(text, "Let persons amend it"));
    }
    if rules.is_held() {
        let text = format!("the organism is held at feature level {}, so nothing lands", rules.feature_level);
        // Ansible's role recognizes this problem by its next step.
        problems.push(Problem::unavailable(text, "Run redlatch upgrade check"));
    }
    problems
}

/// Describes an outage that the nodes notice only by its symptoms, if there is such an outage.
fn outage_seen_by_nodes(status: &OrganismStatus) -> Option<&'static str> {
    let signing = status.answering().filter(|it| it.degraded.is_empty());
    if signing.count() <= status.nodes.len() / 2 {
        return Some("too few nodes sign the journal, so nothing lands");
    }
    if status.answering().all(|it| it.witnesses_missing) {
        return Some("too few verifiers witness the journal, so nothing lands");
    }
    // A node measures the age of the last test of the stop path with its own clock. If a clock is wrong, ignore that
    // age.
    let is_age_reliable = status.stop_path_age_ms.is_none() || status.answering().all(|it| it.clock_fit);
    (is_age_reliable && !status.stop_path_proven)
        .then_some("sentinel and actuator have not tested the stop path lately, so nothing lands")
}

#[cfg(test)]
mod tests;
