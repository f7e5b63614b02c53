//! Turns reported faults into problems for the verdict on health.
//!
//! A service reports the faults of its own work, and the leader those of the landing queue. With a blocking fault, the
//! party cannot do its part of a landing.

use redlatch_proto::v1;

use super::ServiceObservations;
use super::parties::{PartyHealth, SILENCE_MS_MAX, rounded_duration};
use crate::answer::{Problem, ProblemEffect};

/// The faults of the party `role/name` in a repository. A fault that names no repository applies to all of them.
fn faults_in<'a>(observed: &'a ServiceObservations, party: &str, repository: &str) -> Vec<&'a v1::Fault> {
    let all = observed.reports.get(party).into_iter().flat_map(|it| &it.faults);
    all.filter(|fault| fault.repository.is_empty() || fault.repository == repository).collect()
}

/// The first blocking fault of the party `role/name` in a repository, if it has any.
pub(super) fn blocking_fault<'a>(
    observed: &'a ServiceObservations,
    party: &str,
    repository: &str,
) -> Option<&'a v1::Fault> {
    faults_in(observed, party, repository).into_iter().find(|it| it.is_blocking)
}

/// Whether [`of_routines`] shows this fault.
fn is_of_routine(fault: &v1::Fault) -> bool {
    !fault.routine.is_empty() && !fault.is_blocking
}

/// One problem for each other fault in a repository.
///
/// A blocking fault that a node reports makes the repository unavailable. A service's fault only degrades it here,
/// because another service may do the same work. The module `landings` checks whether one does.
pub(super) fn problems(observed: &ServiceObservations, parties: &[PartyHealth], repository: &str) -> Vec<Problem> {
    let mut problems = Vec::new();
    for party in parties {
        let faults = faults_in(observed, &party.id(), repository).into_iter().filter(|it| !is_of_routine(it));
        for v1::Fault { text, next, is_blocking, .. } in faults {
            let problem = match party.role {
                "node" if *is_blocking => Problem::unavailable(format!("in {repository}, {text}"), next),
                "node" => Problem::new(ProblemEffect::Degraded, format!("in {repository}, {text}"), next),
                role => {
                    let text = format!("in {repository}, the {role} {} {text}", party.name);
                    Problem::new(ProblemEffect::Degraded, text, next).of_party(party.id())
                }
            };
            problems.push(problem.in_repository(repository));
        }
    }
    problems
}

/// One problem for each overdue routine that blocks no landing. No other service does its work, so it needs attention.
///
/// An unmet condition is left out if one of the `known` problems names its party, or makes the organism unavailable.
pub(super) fn of_routines(observed: &ServiceObservations, parties: &[PartyHealth], known: &[Problem]) -> Vec<Problem> {
    let mut problems = Vec::new();
    let is_down = |id: &str| parties.iter().any(|party| party.id() == id && party.is_down());
    for (party, report) in observed.reports.iter().filter(|(it, _)| !is_down(it)) {
        let is_explained =
            known.iter().any(|problem| problem.party == *party || problem.effect == ProblemEffect::Unavailable);
        for fault in report.faults.iter().filter(|fault| is_of_routine(fault) && !(fault.is_condition && is_explained))
        {
            let in_repository =
                if fault.repository.is_empty() { String::new() } else { format!("in {}, ", fault.repository) };
            let service = party.replacen('/', " ", 1);
            let text = format!(
                "{in_repository}the {service} {} (no success for {})",
                fault.text,
                rounded_duration(fault.idle_ms)
            );
            let effect = if fault.is_condition { ProblemEffect::Degraded } else { ProblemEffect::Attention };
            problems
                .push(Problem::new(effect, text, &fault.next).of_party(party.clone()).in_repository(&fault.repository));
        }
    }
    problems
}

/// Returns a problem if no service of these git gates reports. Agents can still land by themselves behind hooks.
pub(super) fn of_silence(observed: &ServiceObservations, gates: &[&str], repository: &str) -> Option<Problem> {
    let silences =
        gates.iter().map(|gate| observed.reports.get(&format!("gate/{gate}")).map_or(0, |report| report.silent_ms));
    let silent_ms = silences.min().filter(|it| *it > SILENCE_MS_MAX)?;
    let text = format!(
        "in {repository}, the service of the git gate {} is silent for {}, so no drift is noticed, and a rollback waits \
         for the next push",
        gates.join(" and "),
        rounded_duration(silent_ms)
    );
    let problem = Problem::new(ProblemEffect::Attention, text, "Start redlatch gate watch on the repository's host");
    Some(problem.of_party(format!("gate/{}", gates.first()?)).in_repository(repository))
}

/// The backups that have failed. The nightly backup runs as the watcher, so the report of any subject counts.
pub(super) fn of_backups(observed: &ServiceObservations) -> Vec<Problem> {
    let failed = observed.reports.iter().filter(|(_, it)| !it.backup_error.is_empty());
    let problems = failed.map(|(party, report)| {
        let text = format!("the last backup of {party} has failed: {}", report.backup_error);
        Problem::new(ProblemEffect::Attention, text, "Remove the cause, and save the backup again")
            .of_party(party.clone())
    });
    problems.collect()
}

/// The services whose disks are nearly full.
pub(super) fn of_disks(observed: &ServiceObservations, parties: &[PartyHealth]) -> Vec<Problem> {
    let problems = parties.iter().filter_map(|party| {
        let report = observed.reports.get(&party.id()).filter(|it| !it.disk.is_empty())?;
        let text = format!("{} {}: {}", party.role, party.name, report.disk);
        Some(Problem::new(ProblemEffect::Degraded, text, "See docs/runbook/full-disk.md").of_party(party.id()))
    });
    problems.collect()
}
