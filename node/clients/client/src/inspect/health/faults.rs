//! Turns reported faults into problems for the verdict on health.
//!
//! A service reports the *faults* of its own work, and the leader reports the faults that it sees in the landing queue.
//! A fault is *blocking* if the party cannot do its part of a landing. Otherwise it is a warning.

use redlatch_proto::v1;

use super::Observed;
use super::parties::Party;
use crate::answer::{Effect, Problem};

/// The faults of the party `role/name` in a repository. A fault that names no repository applies to all of them.
fn of_party<'a>(observed: &'a Observed, party: &str, repository: &str) -> Vec<&'a v1::Fault> {
    let all = observed.reports.get(party).into_iter().flat_map(|it| &it.faults);
    all.filter(|it| it.repository.is_empty() || it.repository == repository).collect()
}

/// The first blocking fault of the party `role/name` in a repository, if it has any.
pub(super) fn blocker<'a>(observed: &'a Observed, party: &str, repository: &str) -> Option<&'a v1::Fault> {
    of_party(observed, party, repository).into_iter().find(|it| it.is_blocking)
}

/// One problem for each fault in a repository.
///
/// A blocking fault that a node reports makes the repository unavailable. A service's fault only degrades it here,
/// because another service may do the same work. The module `landings` checks whether one does.
pub(super) fn problems(observed: &Observed, parties: &[Party], repository: &str) -> Vec<Problem> {
    let mut problems = Vec::new();
    for party in parties {
        for v1::Fault { text, next, is_blocking, .. } in of_party(observed, &party.id(), repository) {
            let problem = match party.role {
                "node" if *is_blocking => Problem::unavailable(format!("in {repository}, {text}"), next),
                "node" => Problem::new(Effect::Degraded, format!("in {repository}, {text}"), next),
                role => {
                    let text = format!("in {repository}, the {role} {} {text}", party.name);
                    Problem::new(Effect::Degraded, text, next).of(party.id())
                }
            };
            problems.push(problem.at(repository));
        }
    }
    problems
}

/// The services whose disks are nearly full.
pub(super) fn of_disks(observed: &Observed, parties: &[Party]) -> Vec<Problem> {
    let problems = parties.iter().filter_map(|party| {
        let report = observed.reports.get(&party.id()).filter(|it| !it.disk.is_empty())?;
        let text = format!("{} {}: {}", party.role, party.name, report.disk);
        Some(Problem::new(Effect::Degraded, text, "See docs/runbook/full-disk.md").of(party.id()))
    });
    problems.collect()
}
