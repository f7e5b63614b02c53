//! The checks that git applies to the objects of a fetch, for every process that fetches a candidate.
//!
//! A first fetch brings the whole history, and old histories have flaws that current versions of git do not write. So
//! the settings here ignore some flaws that cannot hide content: a malformed author or committer line, and a leading
//! zero in a file mode. The zero is harmless, because git and the verifiers read a mode as a number. A git gate with
//! hooks still refuses these flaws in objects that are pushed to it.

const SETTINGS: [&str; 9] = [
    "fetch.fsckObjects=true",
    "fetch.fsck.zeroPaddedFilemode=ignore",
    "fetch.fsck.zeroPaddedDate=ignore",
    "fetch.fsck.badTimezone=ignore",
    "fetch.fsck.badDate=ignore",
    "fetch.fsck.badEmail=ignore",
    "fetch.fsck.missingEmail=ignore",
    "fetch.fsck.missingSpaceBeforeDate=ignore",
    "fetch.fsck.missingSpaceBeforeEmail=ignore",
];

/// Options with which ssh keeps a connection for a minute after its last use, and soon notices a dead one. The caller adds
/// a `ControlPath`.
pub const KEEP_SSH_CONNECTION: &str = "-o ControlMaster=auto -o ControlPersist=60 -o ServerAliveInterval=3";

/// Git's arguments for a checked `git fetch` with these options.
pub fn checked_fetch<'a>(options: &[&'a str]) -> Vec<&'a str> {
    let mut arguments = SETTINGS.map(|setting| ["-c", setting]).concat();
    arguments.push("fetch");
    arguments.extend(options);
    arguments
}

/// Whether git's messages say that the source lacks what a fetch has asked for, or that its objects are malformed. Any
/// other failure of a fetch says nothing about the commit. Git has one exit code for all of them.
pub fn reports_missing_or_bad_objects(messages: &str) -> bool {
    let verdicts = ["not our ref", "couldn't find remote ref", "unadvertised object", "fsck error"];
    verdicts.iter().any(|it| messages.contains(it))
}
