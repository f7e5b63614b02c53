//! The cases of the sweep, and how they follow from the calls and files that an undisturbed run has shown.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SweepJob {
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
pub(super) enum SweepParty {
    Gate,
    Runner,
    /// A trouble hits all four, as on one server. Otherwise the other three would hide it.
    Verifiers,
    /// The tool of an agent or a person.
    Tool,
}

impl SweepParty {
    pub(super) const ALL: [SweepParty; 4] =
        [SweepParty::Gate, SweepParty::Runner, SweepParty::Verifiers, SweepParty::Tool];

    pub(super) fn word(self) -> &'static str {
        match self {
            SweepParty::Gate => "gate",
            SweepParty::Runner => "runner",
            SweepParty::Verifiers => "verifiers",
            SweepParty::Tool => "tool",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CallFailureMode {
    /// The call dies before it does anything.
    Killed,
    /// The call does its work, and then dies.
    KilledLate,
    /// The call hangs until its caller gives up. Later calls do the same.
    TimedOut,
    /// The call finds no space. Later calls of git do the same.
    NoSpace,
}

impl CallFailureMode {
    pub(super) fn word(self) -> &'static str {
        match self {
            CallFailureMode::Killed => "killed",
            CallFailureMode::KilledLate => "killed-late",
            CallFailureMode::TimedOut => "timed-out",
            CallFailureMode::NoSpace => "no-space",
        }
    }

    fn is_lasting(self) -> bool {
        matches!(self, CallFailureMode::TimedOut | CallFailureMode::NoSpace)
    }
}

/// The nth call of a git command or of the kernel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FailingCall {
    pub(super) party: SweepParty,
    pub(super) name: String,
    pub(super) nth: usize,
    pub(super) mode: CallFailureMode,
}

/// The files of a party whose paths differ only in ids.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KindOfFile {
    pub(super) party: SweepParty,
    /// The path, with `*` for each id.
    pub(super) pattern: String,
}

impl KindOfFile {
    /// Whether git locks such a file before it changes it.
    fn has_lock(&self) -> bool {
        let inside = self.pattern.split_once(".git/").map(|(_, it)| it).or(self.pattern.strip_prefix("forge/"));
        inside.is_some_and(|path| path.starts_with("refs/") || !path.contains('/'))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MachineTrouble {
    GitCall(FailingCall),
    SystemCall(FailingCall),
    FullDisk(SweepParty),
    Lock(KindOfFile),
    Emptied(KindOfFile),
}

impl MachineTrouble {
    /// Whether it stays until an operator removes it.
    pub(super) fn is_lasting(&self) -> bool {
        match self {
            MachineTrouble::GitCall(call) => call.mode.is_lasting(),
            MachineTrouble::FullDisk(_) | MachineTrouble::Lock(_) => true,
            MachineTrouble::SystemCall(_) | MachineTrouble::Emptied(_) => false,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SweepCase {
    pub(super) job: SweepJob,
    pub(super) trouble: MachineTrouble,
}

impl fmt::Display for SweepCase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let job = match self.job {
            SweepJob::Landing => "landing",
            SweepJob::Approval => "approval",
            SweepJob::Rollback => "rollback",
            SweepJob::Alarm => "alarm",
            SweepJob::Backup => "backup",
            SweepJob::Restore => "restore",
        };
        let (trouble, party, what) = match &self.trouble {
            MachineTrouble::GitCall(call) => (call.mode.word(), call.party, format!("git {} {}", call.name, call.nth)),
            MachineTrouble::SystemCall(call) => (call.mode.word(), call.party, format!("{} {}", call.name, call.nth)),
            MachineTrouble::FullDisk(party) => ("full", *party, "disk".to_owned()),
            MachineTrouble::Lock(kind) => ("locked", kind.party, kind.pattern.clone()),
            MachineTrouble::Emptied(kind) => ("emptied", kind.party, kind.pattern.clone()),
        };
        write!(f, "{job} {trouble} {} {what}", party.word())
    }
}

/// Adds a case for each call. A lasting trouble gets one case for each command, in the first job that uses it. A tool's
/// own machine gets none, because no `status` can know of it.
pub(super) fn add_git_calls(cases: &mut Vec<SweepCase>, job: SweepJob, counts: &BTreeMap<(SweepParty, String), usize>) {
    for ((party, name), count) in counts {
        let trouble = |nth, mode| MachineTrouble::GitCall(FailingCall { party: *party, name: name.clone(), nth, mode });
        let passing = (1..=*count)
            .flat_map(|nth| [CallFailureMode::Killed, CallFailureMode::KilledLate].map(|mode| trouble(nth, mode)));
        let lasting = [CallFailureMode::TimedOut, CallFailureMode::NoSpace].map(|mode| trouble(1, mode));
        let is_new =
            |trouble: &MachineTrouble| *party != SweepParty::Tool && cases.iter().all(|case| case.trouble != *trouble);
        let troubles = Vec::from_iter(passing.chain(lasting.into_iter().filter(is_new)));
        cases.extend(troubles.into_iter().map(|trouble| SweepCase { job, trouble }));
    }
}

/// Adds a case for the first, the middle and the last call of each kind.
pub(super) fn add_system_calls(cases: &mut Vec<SweepCase>, job: SweepJob, counts: &BTreeMap<String, usize>) {
    for (name, count) in counts {
        for nth in BTreeSet::from([1, count.div_ceil(2), *count]) {
            let call = |mode| FailingCall { party: SweepParty::Tool, name: name.clone(), nth, mode };
            cases.extend(
                [CallFailureMode::Killed, CallFailureMode::NoSpace]
                    .map(|mode| SweepCase { job, trouble: MachineTrouble::SystemCall(call(mode)) }),
            );
        }
    }
}

/// Adds the cases of disks and files. With hooks, the gate's files are the project itself, which nothing can make again.
pub(super) fn add_files(cases: &mut Vec<SweepCase>, kinds: &BTreeSet<KindOfFile>, has_forge: bool) {
    let jobs_of = |party| match party {
        SweepParty::Gate if has_forge => &[SweepJob::Approval, SweepJob::Rollback][..],
        SweepParty::Gate => &[SweepJob::Approval, SweepJob::Rollback, SweepJob::Alarm],
        _ => &[SweepJob::Landing],
    };
    for party in [SweepParty::Gate, SweepParty::Runner, SweepParty::Verifiers] {
        cases
            .extend(jobs_of(party).iter().map(|job| SweepCase { job: *job, trouble: MachineTrouble::FullDisk(party) }));
    }
    for kind in kinds {
        if kind.has_lock() {
            cases.extend(
                jobs_of(kind.party)
                    .iter()
                    .map(|job| SweepCase { job: *job, trouble: MachineTrouble::Lock(kind.clone()) }),
            );
        }
        if has_forge || kind.party != SweepParty::Gate {
            cases.push(SweepCase { job: SweepJob::Landing, trouble: MachineTrouble::Emptied(kind.clone()) });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(cases: &[SweepCase]) -> Vec<String> {
        cases.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn each_call_is_killed_in_each_job_and_each_command_fails_for_long_in_one() {
        let mut cases = Vec::new();
        let counts = BTreeMap::from([((SweepParty::Gate, "fetch".to_owned()), 1)]);
        add_git_calls(&mut cases, SweepJob::Approval, &counts);
        add_git_calls(&mut cases, SweepJob::Landing, &counts);
        let expected = ["killed", "killed-late", "timed-out", "no-space"].map(|it| format!("approval {it}"));
        let expected = [&expected[..], &["landing killed".to_owned(), "landing killed-late".to_owned()]].concat();
        assert_eq!(names(&cases), Vec::from_iter(expected.iter().map(|it| format!("{it} gate git fetch 1"))));
    }

    #[test]
    fn the_project_itself_is_never_emptied() {
        let kinds =
            BTreeSet::from([KindOfFile { party: SweepParty::Gate, pattern: "demo.git/refs/heads/main".into() }]);
        for has_forge in [false, true] {
            let mut cases = Vec::new();
            add_files(&mut cases, &kinds, has_forge);
            assert_eq!(names(&cases).iter().any(|it| it.contains("emptied")), has_forge);
            assert!(names(&cases).contains(&"rollback locked gate demo.git/refs/heads/main".to_owned()));
        }
    }
}
