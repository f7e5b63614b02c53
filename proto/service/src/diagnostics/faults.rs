//! The results of a service's probes. The service reports them to the nodes, for `redlatch status`.
//!
//! A *probe* is a regular test of whether the service can reach a repository or a forge. A *fault* is a probe that has
//! failed twice in a row, so a single lost connection is not reported. A probe uses no input from an agent, so a bad
//! request cannot cause a fault.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::build_id::build_id;
use redlatch_base::version;
use redlatch_proto::v1;

use super::disk;

/// Pause between two rounds of probes that pass.
const PROBE_INTERVAL: Duration = Duration::from_secs(40);
/// Pause between two rounds while a fault lasts. It must not be too short, because forges ban an address after many
/// refused logins.
const FAULT_INTERVAL: Duration = Duration::from_secs(15);
/// The least pause for each repository of a service. It limits the load on a forge.
const PAUSE_PER_REPOSITORY: Duration = Duration::from_secs(5);

/// What a probe tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Probe {
    /// Git reaches the repository with the service's rights.
    Git,
    /// The forge's API accepts the service's login.
    Api,
}

struct Failed {
    cause: String,
    /// Whether the previous try has failed too. Only then is the failure reported as a fault.
    is_repeated: bool,
}

type FailedProbes = BTreeMap<(String, Probe), Failed>;

/// The probes whose last try has failed, by repository. Clones share them.
#[derive(Clone, Default)]
pub struct Faults(Arc<Mutex<FailedProbes>>);

impl Faults {
    /// Pause between two reports to the nodes.
    pub const REPORT_INTERVAL: Duration = Duration::from_secs(5);
    /// Pause before a first failure is checked again. No pause between two probes is shorter.
    pub const RETRY_PAUSE: Duration = Duration::from_secs(5);

    fn lock(&self) -> MutexGuard<'_, FailedProbes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the result of a probe. The text of an error is shown after the service's name, so it reads like "cannot
    /// fetch". It must not quote a server's answer, because that answer could contain a token.
    pub fn note(&self, repository: &str, probe: Probe, result: Result<(), String>) {
        let mut failed = self.lock();
        let key = (repository.to_owned(), probe);
        let is_repeated = failed.remove(&key).is_some();
        failed.extend(result.err().map(|cause| (key, Failed { cause, is_repeated })));
    }

    /// Forgets the repositories that the service no longer uses.
    pub fn retain(&self, is_used: impl Fn(&str) -> bool) {
        self.lock().retain(|(repository, _), _| is_used(repository));
    }

    /// The pause before the next round of probes, in a process with this many repositories.
    pub fn pause(&self, repositories: usize) -> Duration {
        let after = |it: &Failed| if it.is_repeated { FAULT_INTERVAL } else { Faults::RETRY_PAUSE };
        let pause = self.lock().values().map(after).min().unwrap_or(PROBE_INTERVAL);
        pause.max(PAUSE_PER_REPOSITORY * u32::try_from(repositories).unwrap_or(u32::MAX))
    }

    /// Returns the report for the nodes: the faults, the warning about this process's disk, and its version and build.
    pub fn report(&self) -> v1::PartyReport {
        let failed = self.lock();
        let faults = failed.iter().filter(|(_, it)| it.is_repeated).map(|((repository, _), it)| v1::Fault {
            repository: repository.clone(),
            text: it.cause.clone(),
            next: "Run redlatch doctor on its host".to_owned(),
            is_blocking: true,
        });
        with_disk_and_binary(v1::PartyReport { faults: faults.collect(), ..Default::default() })
    }
}

/// Adds what every service reports about its process.
pub(crate) fn with_disk_and_binary(report: v1::PartyReport) -> v1::PartyReport {
    let binary = v1::Binary { version: version::text().to_owned(), build_id: build_id().to_owned() };
    v1::PartyReport { disk: disk::warning().unwrap_or_default(), binary: Some(binary), ..report }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_counts_from_its_second_failure_until_the_next_success() {
        let faults = Faults::default();
        for (has_passed, counted, pause) in [
            (false, 0, Faults::RETRY_PAUSE),
            (true, 0, PROBE_INTERVAL),
            (false, 0, Faults::RETRY_PAUSE),
            (false, 1, FAULT_INTERVAL),
            (false, 1, FAULT_INTERVAL),
            (true, 0, PROBE_INTERVAL),
        ] {
            faults.note("demo", Probe::Git, if has_passed { Ok(()) } else { Err("cannot fetch".to_owned()) });
            faults.note("demo", Probe::Api, Ok(()));
            faults.note("web", Probe::Git, Ok(()));
            assert_eq!((faults.report().faults.len(), faults.pause(1)), (counted, pause));
            assert_eq!(faults.pause(50), Duration::from_secs(250));
        }
    }
}
