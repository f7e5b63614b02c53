//! The cases of the sweep, and how they follow from the calls and files that an undisturbed run has shown.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Job {
    /// A large change on an old base lands without persons.
    Landing,
    /// A person approves a change that another one has overtaken.
    Approval,
    /// A stop undoes a landing.
    Rollback,
    /// The branch moves past the git gate, and `status` must show that.
    Alarm,
    Backup,
    Restore,
}

/// Whose call or file it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Party {
    Gate,
    Runner,
    /// A trouble hits all four, as on one server. Otherwise the other three would hide it.
    Verifiers,
    /// The tool of an agent or a person.
    Tool,
}

impl Party {
    pub(super) const ALL: [Party; 4] = [Party::Gate, Party::Runner, Party::Verifiers, Party::Tool];

    pub(super) fn word(self) -> &'static str {
        match self {
            Party::Gate => "gate",
            Party::Runner => "runner",
            Party::Verifiers => "verifiers",
            Party::Tool => "tool",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    /// The call dies before it does anything.
    Killed,
    /// The call does its work, and then dies.
    KilledLate,
    /// The call hangs until its caller gives up. Later calls do the same.
    TimedOut,
    /// The call finds no space. Later calls of git do the same.
    NoSpace,
}

impl Way {
    pub(super) fn word(self) -> &'static str {
        match self {
            Way::Killed => "killed",
            Way::KilledLate => "killed-late",
            Way::TimedOut => "timed-out",
            Way::NoSpace => "no-space",
        }
    }

    fn is_lasting(self) -> bool {
        matches!(self, Way::TimedOut | Way::NoSpace)
    }
}

/// The nth call of a git command or of the kernel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Call {
    pub(super) party: Party,
    pub(super) name: String,
    pub(super) nth: usize,
    pub(super) way: Way,
}

/// The files of a party whose paths differ only in ids.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KindOfFile {
    pub(super) party: Party,
    /// The path, with `*` for each id.
    pub(super) pattern: String,
}

impl KindOfFile {
    /// Whether git locks such a file before it changes it.
    fn has_lock(&self) -> bool {
        let inside = self.pattern.split_once(".git/").map(|(_, it)| it).or(self.pattern.strip_prefix("forge/"));
        inside.is_some_and(|it| it.starts_with("refs/") || !it.contains('/'))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Trouble {
    GitCall(Call),
    SystemCall(Call),
    FullDisk(Party),
    Lock(KindOfFile),
    Emptied(KindOfFile),
}

impl Trouble {
    /// Whether it stays until an operator removes it.
    pub(super) fn is_lasting(&self) -> bool {
        match self {
            Trouble::GitCall(call) => call.way.is_lasting(),
            Trouble::FullDisk(_) | Trouble::Lock(_) => true,
            Trouble::SystemCall(_) | Trouble::Emptied(_) => false,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Case {
    pub(super) job: Job,
    pub(super) trouble: Trouble,
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let job = match self.job {
            Job::Landing => "landing",
            Job::Approval => "approval",
            Job::Rollback => "rollback",
            Job::Alarm => "alarm",
            Job::Backup => "backup",
            Job::Restore => "restore",
        };
        let (way, party, what) = match &self.trouble {
            Trouble::GitCall(it) => (it.way.word(), it.party, format!("git {} {}", it.name, it.nth)),
            Trouble::SystemCall(it) => (it.way.word(), it.party, format!("{} {}", it.name, it.nth)),
            Trouble::FullDisk(party) => ("full", *party, "disk".to_owned()),
            Trouble::Lock(it) => ("locked", it.party, it.pattern.clone()),
            Trouble::Emptied(it) => ("emptied", it.party, it.pattern.clone()),
        };
        write!(f, "{job} {way} {} {what}", party.word())
    }
}

/// Adds a case for each call. A lasting trouble gets one case for each command, in the first job that uses it. A tool's
/// own machine gets none, because no `status` can know of it.
pub(super) fn add_git_calls(cases: &mut Vec<Case>, job: Job, counts: &BTreeMap<(Party, String), usize>) {
    for ((party, name), count) in counts {
        let trouble = |nth, way| Trouble::GitCall(Call { party: *party, name: name.clone(), nth, way });
        let passing = (1..=*count).flat_map(|nth| [Way::Killed, Way::KilledLate].map(|way| trouble(nth, way)));
        let lasting = [Way::TimedOut, Way::NoSpace].map(|way| trouble(1, way));
        let is_new = |it: &Trouble| *party != Party::Tool && cases.iter().all(|case| case.trouble != *it);
        let troubles = Vec::from_iter(passing.chain(lasting.into_iter().filter(is_new)));
        cases.extend(troubles.into_iter().map(|trouble| Case { job, trouble }));
    }
}

/// Adds a case for the first, the middle and the last call of each kind.
pub(super) fn add_system_calls(cases: &mut Vec<Case>, job: Job, counts: &BTreeMap<String, usize>) {
    for (name, count) in counts {
        for nth in BTreeSet::from([1, count.div_ceil(2), *count]) {
            let call = |way| Call { party: Party::Tool, name: name.clone(), nth, way };
            cases.extend([Way::Killed, Way::NoSpace].map(|way| Case { job, trouble: Trouble::SystemCall(call(way)) }));
        }
    }
}

/// Adds the cases of disks and files. With hooks, the gate's files are the project itself, which nothing can make again.
pub(super) fn add_files(cases: &mut Vec<Case>, kinds: &BTreeSet<KindOfFile>, has_forge: bool) {
    let jobs_of = |party| match party {
        Party::Gate if has_forge => &[Job::Approval, Job::Rollback][..],
        Party::Gate => &[Job::Approval, Job::Rollback, Job::Alarm],
        _ => &[Job::Landing],
    };
    for party in [Party::Gate, Party::Runner, Party::Verifiers] {
        cases.extend(jobs_of(party).iter().map(|job| Case { job: *job, trouble: Trouble::FullDisk(party) }));
    }
    for kind in kinds {
        if kind.has_lock() {
            cases
                .extend(jobs_of(kind.party).iter().map(|job| Case { job: *job, trouble: Trouble::Lock(kind.clone()) }));
        }
        if has_forge || kind.party != Party::Gate {
            cases.push(Case { job: Job::Landing, trouble: Trouble::Emptied(kind.clone()) });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(cases: &[Case]) -> Vec<String> {
        cases.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn each_call_is_killed_in_each_job_and_each_command_fails_for_long_in_one() {
        let mut cases = Vec::new();
        let counts = BTreeMap::from([((Party::Gate, "fetch".to_owned()), 1)]);
        add_git_calls(&mut cases, Job::Approval, &counts);
        add_git_calls(&mut cases, Job::Landing, &counts);
        let expected = ["killed", "killed-late", "timed-out", "no-space"].map(|it| format!("approval {it}"));
        let expected = [&expected[..], &["landing killed".to_owned(), "landing killed-late".to_owned()]].concat();
        assert_eq!(names(&cases), Vec::from_iter(expected.iter().map(|it| format!("{it} gate git fetch 1"))));
    }

    #[test]
    fn the_project_itself_is_never_emptied() {
        let kinds = BTreeSet::from([KindOfFile { party: Party::Gate, pattern: "demo.git/refs/heads/main".into() }]);
        for has_forge in [false, true] {
            let mut cases = Vec::new();
            add_files(&mut cases, &kinds, has_forge);
            assert_eq!(names(&cases).iter().any(|it| it.contains("emptied")), has_forge);
            assert!(names(&cases).contains(&"rollback locked gate demo.git/refs/heads/main".to_owned()));
        }
    }
}
