//! Records a service's regular tests of whether it can reach a repository or a forge. Each probe is a routine that is
//! overdue once it has failed twice in a row, so a single lost connection is not reported. A probe uses no input from
//! an agent, so a bad request cannot cause a fault.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::routine::{Routine, RoutinePlan, Routines};

/// Pause between two probes that pass.
const PROBE_INTERVAL: Duration = Duration::from_secs(40);
/// The least pause for each repository of a service. It limits the load on a forge.
const PAUSE_PER_REPOSITORY: Duration = Duration::from_secs(5);
/// The name of every probe's routine.
pub(super) const NAME: &str = "probe";
/// A verifier's first probe fetches the whole history, and a service probes its repositories in turn.
const SILENCE_MAX: Duration = Duration::from_secs(2 * 3_600);
const PLAN: RoutinePlan = RoutinePlan {
    patience: Duration::from_nanos(1),
    silence_max: Some(SILENCE_MAX),
    is_blocking: true,
    ..RoutinePlan::new(NAME, "")
};

/// What a probe tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Probe {
    /// Git reaches the repository with the service's rights.
    Git,
    /// The forge's API accepts the service's login.
    Api,
}

type ByRepository = BTreeMap<(String, Probe), Routine>;

/// The probes of a service. Clones share them.
#[derive(Clone)]
pub struct Probes {
    routines: Routines,
    probes: Arc<Mutex<ByRepository>>,
}

impl Probes {
    /// Pause before a first failure is checked again. No pause between two probes is shorter.
    pub const RETRY_PAUSE: Duration = PAUSE_PER_REPOSITORY;

    /// Probes that show among these routines.
    pub fn new(routines: &Routines) -> Probes {
        Probes { routines: routines.clone(), probes: Arc::default() }
    }

    fn lock(&self) -> MutexGuard<'_, ByRepository> {
        self.probes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the result of a probe. The text of an error is shown after the service's name, so it reads like "cannot
    /// fetch". It must not quote a server's answer, because that answer could contain a token.
    pub fn note(&self, repository: &str, probe: Probe, result: Result<(), String>) {
        let key = (repository.to_owned(), probe);
        if result.is_ok() {
            // Some probes run only until they pass, so a passed probe must not become overdue by its silence.
            self.lock().remove(&key);
        } else {
            self.lock().entry(key).or_insert_with(|| self.routines.add(PLAN, repository)).note(result);
        }
    }

    /// Forgets the repositories that the service no longer uses.
    pub fn retain(&self, is_used: impl Fn(&str) -> bool) {
        self.lock().retain(|(repository, _), _| is_used(repository));
    }

    /// The pause before the next probes, in a process with this many repositories.
    pub fn pause(&self, repositories: usize) -> Duration {
        let pause = self.lock().values().map(|it| it.pause(PROBE_INTERVAL)).min().unwrap_or(PROBE_INTERVAL);
        pause.max(PAUSE_PER_REPOSITORY * u32::try_from(repositories.max(1)).unwrap_or(u32::MAX))
    }

    /// The routine of the loop that runs the probes. It is overdue if that loop hangs.
    pub fn routine(&self, repository: &str) -> Routine {
        let plan = RoutinePlan {
            silence_max: Some(SILENCE_MAX),
            ..RoutinePlan::new("probing", "list the repositories to probe")
        };
        self.routines.add(plan, repository)
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn a_fault_counts_from_its_second_failure_until_the_next_success() {
        let routines = Routines::default();
        let probes = Probes::new(&routines);
        for (has_passed, counted) in [(false, 0), (true, 0), (false, 0), (false, 1), (false, 1), (true, 0)] {
            probes.note("demo", Probe::Git, if has_passed { Ok(()) } else { Err("cannot fetch".to_owned()) });
            probes.note("demo", Probe::Api, Ok(()));
            probes.note("web", Probe::Git, Ok(()));
            assert_eq!(routines.faults().len(), counted);
            assert_eq!(probes.pause(1) == PROBE_INTERVAL, has_passed);
            assert_eq!(probes.pause(50), Duration::from_secs(250));
        }
    }
}
