//! The part of the verdict on health that looks at each repository.
//!
//! It finds out whether the repository has what a landing needs: a git gate, a runner for each check, and enough
//! verifiers that can judge its commits.

use std::collections::BTreeSet;

use redlatch_gate::push::BRANCHES;
use redlatch_types::Name;
use redlatch_types::records::{ActorKind, ClientIdentity, Mode};

use super::parties::{Party, is_down};
use super::{Observed, START, faults};
use crate::answer::{RepositoryDrift, ProblemEffect, Problem, OrganismStatus};
use crate::in_force::InForce;

/// What a relay reports while it cannot reach its forge. The text never varies, because each new text would add a leaf
/// to the journal.
pub const RELAY_UNREACHED: &str =
    "the relay cannot read the repository: check the forge, the URL and the relay's token; its log says more";

/// The problems of every repository that has a gate or a check. A repository that has neither counts as retired.
pub(super) fn problems(status: &OrganismStatus, rules: &InForce, observed: &Observed, parties: &[Party]) -> Vec<Problem> {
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
                    && subject.admission.iter().all(|it| status.state_time() < it.expires_at)
            })
        };
        let gates = Vec::from_iter(serving(ActorKind::Gate));
        // What this repository lacks. The end of the loop puts the consequence before each text.
        let mut lacks = Vec::from_iter(missing("gate", "", &gates, parties, observed, repository));
        if lacks.is_empty() {
            let names = Vec::from_iter(gates.iter().map(|it| it.subject_id.as_str()));
            problems.extend(faults::of_silence(observed, &names, repository.as_str()));
        }
        let mut drifts = status.drifts.iter();
        if drifts.any(|it| it.repository == repository.as_str() && it.text == RELAY_UNREACHED) {
            let next = "Check the forge, the URL and the relay's token";
            lacks.push(Problem::unavailable("the relay cannot read it", next));
        }
        // Only a moved branch blocks landings. A moved tag does not.
        let is_moved = |it: &&RepositoryDrift| it.kind == "moved" && it.text.starts_with(BRANCHES);
        let moved = status.drifts.iter().filter(is_moved).find(|it| it.repository == repository.as_str());
        problems.extend(moved.map(|it| {
            let next = "Adopt it in the console's inbox, or run redlatch propose adopt in a clone";
            Problem::unavailable(format!("in {repository}, {}", it.text), next).at(repository.as_str())
        }));
        for check in checks.iter().filter(|it| it.repository == *repository) {
            let listed = |it: &&ClientIdentity| check.runners.contains(&it.subject_id);
            let runners = Vec::from_iter(serving(ActorKind::Runner).filter(listed));
            let task = format!(" for the check {}", check.name);
            lacks.extend(missing("runner", &task, &runners, parties, observed, repository));
        }
        lacks.extend(unjudged(status, rules, observed, parties, repository));
        let mut reported = faults::problems(observed, parties, repository.as_str());
        // Do not name a party twice.
        reported.retain(|it| it.party.is_empty() || lacks.iter().all(|named| named.party != it.party));
        for mut problem in lacks {
            problem.text = match problem.effect {
                ProblemEffect::Degraded => format!("only persons can decide in {repository}: {}", problem.text),
                _ => format!("nothing lands in {repository}: {}", problem.text),
            };
            problems.push(problem.at(repository.as_str()));
        }
        problems.extend(reported);
    }
    problems
}

/// Returns a problem if none of `subjects` can work in the repository, because each is down or has a blocking fault.
///
/// `task` is only for the text of the problem, such as " for the check test".
fn missing(
    role: &str,
    task: &str,
    subjects: &[&ClientIdentity],
    parties: &[Party],
    observed: &Observed,
    repository: &Name,
) -> Option<Problem> {
    let names = Vec::from_iter(subjects.iter().map(|it| it.subject_id.as_str()));
    let Some(first) = names.first() else {
        let text = format!("no {role} is enrolled{task}, or its admission has ended");
        return Some(Problem::unavailable(text, "See redlatch admit --help"));
    };
    let text = format!("the {role} {}{task} is silent", names.join(" and "));
    let mut problem = Problem::unavailable(text, START).of(format!("{role}/{first}"));
    for name in names.iter().filter(|it| !is_down(parties, role, it)) {
        let party = format!("{role}/{name}");
        // One running subject without a blocking fault is enough: the `?` then returns `None`.
        let fault = faults::blocker(observed, &party, repository.as_str())?;
        problem = Problem::unavailable(format!("the {role} {name}{task} {}", fault.text), &fault.next).of(party);
    }
    Some(problem)
}

/// Returns a problem if enough verifiers run, but they cannot decide a landing in this repository.
///
/// In the mode HUMAN_GATED this only degrades the organism, because persons decide all landings anyway.
fn unjudged(
    status: &OrganismStatus,
    rules: &InForce,
    observed: &Observed,
    parties: &[Party],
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
        cannot_vote(name) || judged.is_some_and(|it| it.repositories.iter().all(|listed| listed != repository.as_str()))
    };
    let cannot_fetch = |name: &str| {
        cannot_judge(name) || faults::blocker(observed, &format!("verifier/{name}"), repository.as_str()).is_some()
    };
    let (text, next) = if status.quorum_key_epoch.0 == 0 {
        let text = "the verifiers have no quorum key".to_owned();
        (text, "See redlatch key status")
    } else if let Some(names) = lacking_verifiers(rules, cannot_vote) {
        let text = format!("too few verifiers can vote without {names}");
        (text, super::EXAMINE)
    } else if let Some(names) = lacking_verifiers(rules, cannot_judge) {
        let text = format!("too few verifiers judge it without {names}");
        (text, "Give them evaluators and a source for it, under [evaluate] in verifier.toml")
    } else {
        let names = lacking_verifiers(rules, cannot_fetch)?;
        (format!("too few verifiers can fetch it without {names}"), super::EXAMINE)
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
