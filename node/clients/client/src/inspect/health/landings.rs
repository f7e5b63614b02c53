//! The part of the verdict on health that looks at each repository.
//!
//! It finds out whether the repository has what a landing needs: a git gate, a runner for each check, and enough
//! verifiers that can judge its commits.

use std::collections::BTreeSet;

use redlatch_gate::push::BRANCHES;
use redlatch_types::Name;
use redlatch_types::records::{ActorKind, ClientIdentity, Mode};

use super::parties::{PartyHealth, is_down};
use super::{START_ADVICE, ServiceObservations, faults};
use crate::answer::{OrganismStatus, Problem, ProblemEffect, RepositoryDrift};
use crate::in_force::InForce;

/// What a relay reports while it cannot reach its forge. The text never varies, because each new text would add a leaf
/// to the journal.
pub const RELAY_UNREACHED: &str =
    "the relay cannot read the repository: check the forge, the URL and the relay's token; its log says more";

/// The problems of every repository that has a gate or a check. A repository that has neither counts as retired.
pub(super) fn problems(
    status: &OrganismStatus,
    rules: &InForce,
    observed: &ServiceObservations,
    parties: &[PartyHealth],
) -> Vec<Problem> {
    let checks = &rules.constitution.checks;
    let mut repositories = BTreeSet::from_iter(rules.gated_repositories());
    repositories.extend(checks.iter().map(|it| &it.repository));
    let mut problems = Vec::new();
    for repository in repositories {
        let serving = |kind| {
            rules.subjects.iter().filter(move |subject| {
                subject.actor_kind == kind
                    && subject.revoked_at.is_none()
                    && subject.scopes.contains(repository)
                    && subject.admission.iter().all(|admission| status.state_time() < admission.expires_at)
            })
        };
        let gates = Vec::from_iter(serving(ActorKind::Gate));
        // What this repository lacks. The end of the loop puts the consequence before each text.
        let mut shortages = Vec::from_iter(no_working_subject("gate", "", &gates, parties, observed, repository));
        if shortages.is_empty() {
            let names = Vec::from_iter(gates.iter().map(|it| it.subject_id.as_str()));
            problems.extend(faults::of_silence(observed, &names, repository.as_str()));
        }
        let mut drifts = status.drifts.iter();
        if drifts.any(|drift| drift.repository == repository.as_str() && drift.text == RELAY_UNREACHED) {
            let next = "Check the forge, the URL and the relay's token";
            shortages.push(Problem::unavailable("the relay cannot read it", next));
        }
        // Only a moved branch blocks landings. A moved tag does not.
        let is_moved = |drift: &&RepositoryDrift| drift.kind == "moved" && drift.text.starts_with(BRANCHES);
        let moved = status.drifts.iter().filter(is_moved).find(|drift| drift.repository == repository.as_str());
        problems.extend(moved.map(|drift| {
            let next = "Adopt it in the console's inbox, or run redlatch propose adopt in a clone";
            Problem::unavailable(format!("in {repository}, {}", drift.text), next).in_repository(repository.as_str())
        }));
        for check in checks.iter().filter(|it| it.repository == *repository) {
            let listed = |runner: &&ClientIdentity| check.runners.contains(&runner.subject_id);
            let runners = Vec::from_iter(serving(ActorKind::Runner).filter(listed));
            let task = format!(" for the check {}", check.name);
            shortages.extend(no_working_subject("runner", &task, &runners, parties, observed, repository));
        }
        shortages.extend(verifiers_cannot_decide(status, rules, observed, parties, repository));
        let mut reported = faults::problems(observed, parties, repository.as_str());
        // Do not name a party twice.
        reported
            .retain(|problem| problem.party.is_empty() || shortages.iter().all(|named| named.party != problem.party));
        for mut problem in shortages {
            problem.text = match problem.effect {
                ProblemEffect::Degraded => format!("only persons can decide in {repository}: {}", problem.text),
                _ => format!("nothing lands in {repository}: {}", problem.text),
            };
            problems.push(problem.in_repository(repository.as_str()));
        }
        problems.extend(reported);
    }
    problems
}

/// Returns a problem if none of `subjects` can work in the repository, because each is down or has a blocking fault.
///
/// `task` is only for the text of the problem, such as " for the check test".
fn no_working_subject(
    role: &str,
    task: &str,
    subjects: &[&ClientIdentity],
    parties: &[PartyHealth],
    observed: &ServiceObservations,
    repository: &Name,
) -> Option<Problem> {
    let names = Vec::from_iter(subjects.iter().map(|it| it.subject_id.as_str()));
    let Some(first) = names.first() else {
        let text = format!("no {role} is enrolled{task}, or its admission has ended");
        return Some(Problem::unavailable(text, "See redlatch admit --help"));
    };
    let text = format!("the {role} {}{task} is silent", names.join(" and "));
    let mut problem = Problem::unavailable(text, START_ADVICE).of_party(format!("{role}/{first}"));
    for name in names.iter().filter(|it| !is_down(parties, role, it)) {
        let party = format!("{role}/{name}");
        // One running subject without a blocking fault is enough: the `?` then returns `None`.
        let fault = faults::blocking_fault(observed, &party, repository.as_str())?;
        problem = Problem::unavailable(format!("the {role} {name}{task} {}", fault.text), &fault.next).of_party(party);
    }
    Some(problem)
}

/// Returns a problem if enough verifiers run, but they cannot decide a landing in this repository.
///
/// In the mode HUMAN_GATED this only degrades the organism, because persons decide all landings anyway.
fn verifiers_cannot_decide(
    status: &OrganismStatus,
    rules: &InForce,
    observed: &ServiceObservations,
    parties: &[PartyHealth],
    repository: &Name,
) -> Option<Problem> {
    let is_missing = |name: &str| is_down(parties, "verifier", name);
    // If too few verifiers run at all, `of_organism` reports that once for all repositories.
    if lacking_verifiers(rules, is_missing).is_some() {
        return None;
    }
    let report = |name: &str| observed.reports.get(&format!("verifier/{name}"));
    // Each of the next three tests includes the previous test, and adds one more reason.
    let cannot_vote = |name: &str| is_missing(name) || report(name).is_some_and(|it| !it.unready.is_empty());
    let cannot_judge = |name: &str| {
        let judged = report(name).and_then(|it| it.judged.as_ref());
        cannot_vote(name)
            || judged.is_some_and(|judged| judged.repositories.iter().all(|listed| listed != repository.as_str()))
    };
    let cannot_fetch = |name: &str| {
        cannot_judge(name)
            || faults::blocking_fault(observed, &format!("verifier/{name}"), repository.as_str()).is_some()
    };
    let (text, next) = if status.quorum_key_epoch.0 == 0 {
        let text = "the verifiers have no quorum key".to_owned();
        (text, "See redlatch key status")
    } else if let Some(names) = lacking_verifiers(rules, cannot_vote) {
        let text = format!("too few verifiers can vote without {names}");
        (text, super::DOCTOR_ADVICE)
    } else if let Some(names) = lacking_verifiers(rules, cannot_judge) {
        let text = format!("too few verifiers judge it without {names}");
        (text, "Give them evaluators and a source for it, under [evaluate] in verifier.toml")
    } else {
        let names = lacking_verifiers(rules, cannot_fetch)?;
        (format!("too few verifiers can fetch it without {names}"), super::DOCTOR_ADVICE)
    };
    let effect = match rules.epoch.active_mode {
        Mode::HumanGated => ProblemEffect::Degraded,
        Mode::PolicyAutonomous | Mode::FullAutonomy => ProblemEffect::Unavailable,
    };
    Some(Problem::new(effect, text, next))
}

/// If too few verifiers remain to decide or to witness without those for which `is_out` is true, returns the names of
/// the verifiers that are out. Returns `None` if enough remain.
pub(super) fn lacking_verifiers(rules: &InForce, is_out: impl Fn(&str) -> bool) -> Option<String> {
    let verifiers = rules.roster.verifiers.iter();
    let (out, able): (Vec<_>, Vec<_>) = verifiers.partition(|it| is_out(it.verifier_id.as_str()));
    let names = Vec::from_iter(out.iter().map(|it| it.verifier_id.as_str()));
    (!rules.kernel.has_enough_signers(&able)).then(|| names.join(", "))
}
