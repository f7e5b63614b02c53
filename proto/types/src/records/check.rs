//! Named checks: what persons require of a landing, how its proposer asks for a run, and what a runner adds to its
//! receipt.
//!
//! ```text
//!   constitution ──CheckRule──▶ agent ──CheckRequest──▶ journal ──CheckAssignment──▶ runner ──GateReceipt──▶ journal
//! ```

use minicbor::{Decode, Encode};

use super::action::{GitRef, LandPayload};
use super::base::Text;
use super::block::{BlockScope, RepositoryBlock};
use super::check_options::{CheckOptions, TestProtection};
use super::forge_ci::ForgeCi;
use super::gate::GateReceipt;
use super::notes::CheckNotes;
use super::old_tests::OldTests;
use super::queue::RequestedLanding;
use super::refs::PullRequestLink;
use super::usage::HostTraffic;
use crate::bytes::{Bytes, Digest};
use crate::codec::Canonical;
use crate::ids::{EventId, Name, SubjectId};
use crate::limits::{CHECK_HOSTS_MAX, CHECK_LISTED_MAX, CHECK_SECONDS_MAX, CHECK_TEST_PATHS_MAX, CHECK_TRIES_MAX};
use crate::pattern::Pattern;
use crate::stored::hosts;

/// A check that every landing on some refs must pass. It is a part of the constitution.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct CheckRule {
    /// The repository.
    pub repository: Name,
    /// Name of the check, unique in the repository.
    pub name: Name,
    /// Prefixes of the full names of the refs on which a landing needs the check.
    pub ref_prefixes: Vec<Text>,
    /// The command, for `/bin/sh`.
    pub command: Text,
    /// How long the command may run.
    pub time_limit_seconds: u64,
    /// The runners whose receipts count.
    pub runners: Vec<SubjectId>,
    /// Patterns of the files and folders that define what the command checks. Persons decide a landing that changes
    /// such a file.
    pub defining_paths: Vec<Text>,
    /// Its protection, its tries and its kind of checkout.
    pub options: CheckOptions,
    /// Its setup and its tests.
    pub terms: CheckTerms,
}

/// What a check needs besides the files of the commit, and which of these files are its tests.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CheckTerms {
    /// The command that installs the dependencies. It runs before the check.
    #[n(0)]
    pub setup: Option<Text>,
    /// Patterns of the files that the setup reads. Runners cache the setup's result under the digests of these files.
    #[n(1)]
    pub dependency_paths: Vec<Text>,
    /// Patterns of the files and folders of the tests. Persons decide a landing that weakens them.
    #[n(2)]
    pub test_paths: Vec<Text>,
    /// Whether a landing may change or remove old tests without persons, if it still passes them.
    #[n(3)]
    pub old_tests_may_change: bool,
    /// Whether the checkout has the content of Git LFS files in place of their pointers.
    #[n(4)]
    pub needs_lfs: bool,
    /// The result of the forge's CI that counts in place of a command.
    #[n(5)]
    pub ci: Option<Box<ForgeCi>>,
    /// The hosts that the command may reach through the runner's proxy. Not encoded if empty. From feature level 11 on, a
    /// host that is longer than a name takes several entries `TAG/NUMBER/PART`.
    #[n(6)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub hosts: Vec<Name>,
    /// The hosts that the setup may reach, in the same form. The setup has no other network access.
    #[n(7)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub setup_hosts: Vec<Name>,
    /// Patterns of the files that may change although no check reads them. Not encoded if empty. Needs feature level 12.
    #[n(8)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub exempt_paths: Vec<Text>,
    /// Whether the check has passed its trial with broken sources. Then it counts as having tested no file. Not encoded
    /// if false. Needs feature level 12.
    #[n(9)]
    #[cbor(skip_if = "super::base::is_false")]
    pub cannot_fail: bool,
}

impl CheckTerms {
    /// Whether there are no terms.
    pub fn is_empty(&self) -> bool {
        *self == CheckTerms::default()
    }

    /// Whether the command or the setup lists a host.
    pub fn has_hosts(&self) -> bool {
        !self.hosts.is_empty() || !self.setup_hosts.is_empty()
    }

    /// Whether a listed host is too long for one `Name`, and so takes several entries. That needs feature level 11.
    pub fn has_long_hosts(&self) -> bool {
        hosts::has_long(&self.hosts) || hosts::has_long(&self.setup_hosts)
    }

    /// Whether a runner's result may report this network traffic. The terms must list hosts, the report must not be
    /// empty, and every contacted host must be listed. The number of refused hosts is limited.
    pub fn permits(&self, traffic: &HostTraffic) -> bool {
        self.has_hosts()
            && !traffic.is_empty()
            && traffic.refused.len() <= CHECK_HOSTS_MAX
            && traffic.contacted.iter().all(|host| self.hosts.contains(host) || self.setup_hosts.contains(host))
    }
}

/// Why a check cannot be in a constitution. The comment of each variant names the field that is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadCheck {
    /// `ref_prefixes`.
    #[error("it needs 1 to {CHECK_LISTED_MAX} refs that begin with refs/heads/")]
    Refs,
    /// `command`.
    #[error("its command is empty")]
    Command,
    /// `setup`.
    #[error("its setup is empty")]
    Setup,
    /// `time_limit_seconds`.
    #[error("its time limit must be 1 to {CHECK_SECONDS_MAX} seconds")]
    TimeLimit,
    /// `runners`.
    #[error("it needs 1 to {CHECK_LISTED_MAX} runners")]
    Runners,
    /// `defining_paths`, or a list of paths in `terms`.
    #[error(
        "it can have {CHECK_LISTED_MAX} paths and {CHECK_TEST_PATHS_MAX} test paths, each relative and without empty, \
         `.` or `..` parts"
    )]
    Paths,
    /// The name or the id in `ci`.
    #[error("its CI needs a name of up to 200 bytes and an id above 0, or a workflow's file name such as test.yml")]
    CiName,
    /// The id in `ci`.
    #[error("every workflow can write results with this id, so name the workflow instead")]
    SharedCi,
    /// A command, a setup, hosts or LFS content, together with `ci`. These need a runner's sandbox.
    #[error("the forge's CI runs it, so it cannot have its own command, setup, hosts or LFS content")]
    CiCommand,
    /// `defining_paths`, together with `ci`.
    #[error("its paths must name each workflow folder of the forge")]
    CiPaths,
    /// `hosts` or `setup_hosts`.
    #[error("its command and its setup can each list {CHECK_HOSTS_MAX} hosts, such as example.org or example.org:8443")]
    Hosts,
    /// `setup_hosts`, without `setup`.
    #[error("it lists hosts for a setup, but has no setup")]
    SetupHosts,
    /// `options`.
    #[error(
        "it can have 1 to {CHECK_TRIES_MAX} tries; if the forge's CI runs it, it can have no protection and no overlay"
    )]
    Options,
}

impl CheckRule {
    /// Digest of the definition. A runner's receipt states it.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }

    /// Whether a landing on this ref needs the check.
    pub fn covers(&self, branch: &GitRef) -> bool {
        let mut prefixes = self.ref_prefixes.iter();
        self.repository == branch.repository
            && prefixes.any(|prefix| branch.reference.as_str().starts_with(prefix.as_str()))
    }

    /// The first of `paths` that is a defining path, or lies in a folder that is one. Letter case is ignored, because
    /// some programs and file systems ignore it.
    pub fn first_defining<'a>(&self, paths: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
        let is_defining = path_matcher(&self.defining_paths);
        paths.into_iter().find(|it| is_defining(it))
    }

    /// Checks the fields.
    pub fn validate(&self) -> Result<(), BadCheck> {
        let is_bounded = |len: usize| (1..=CHECK_LISTED_MAX).contains(&len);
        let is_branch = |prefix: &Text| prefix.as_str().starts_with("refs/heads/");
        let is_pattern = |it: &Text| Pattern::new(it.as_str()).is_ok();
        let are_paths = |paths: &[Text], max| paths.len() <= max && paths.iter().all(is_pattern);
        let is_blank = |it: &Text| it.as_str().trim().is_empty();
        let terms = &self.terms;
        if !is_bounded(self.ref_prefixes.len()) || !self.ref_prefixes.iter().all(is_branch) {
            Err(BadCheck::Refs)
        } else if is_blank(&self.command) {
            Err(BadCheck::Command)
        } else if terms.setup.as_ref().is_some_and(is_blank) {
            Err(BadCheck::Setup)
        } else if !(1..=CHECK_SECONDS_MAX).contains(&self.time_limit_seconds) {
            Err(BadCheck::TimeLimit)
        } else if !is_bounded(self.runners.len()) {
            Err(BadCheck::Runners)
        } else if !are_paths(&self.defining_paths, CHECK_LISTED_MAX)
            || !are_paths(&terms.dependency_paths, CHECK_LISTED_MAX)
            || !are_paths(&terms.exempt_paths, CHECK_LISTED_MAX)
            || !are_paths(&terms.test_paths, CHECK_TEST_PATHS_MAX)
        {
            Err(BadCheck::Paths)
        } else if !self.has_valid_options() {
            Err(BadCheck::Options)
        } else if !are_hosts(&terms.hosts) || !are_hosts(&terms.setup_hosts) {
            Err(BadCheck::Hosts)
        } else if terms.setup.is_none() && !terms.setup_hosts.is_empty() {
            Err(BadCheck::SetupHosts)
        } else {
            terms.ci.as_ref().map_or(Ok(()), |it| it.validate(self))
        }
    }

    /// Whether the tries are within their limit. A check that the forge's CI runs may have no option that needs a
    /// sandbox.
    fn has_valid_options(&self) -> bool {
        let CheckOptions { protection, tries, allows_overlay } = self.options;
        let needs_sandbox = protection != TestProtection::Paths || allows_overlay;
        tries.is_none_or(|count| (1..=CHECK_TRIES_MAX).contains(&count)) && (!needs_sandbox || self.terms.ci.is_none())
    }
}

/// Whether the entries form at most `CHECK_HOSTS_MAX` valid hosts, and no entry is left over.
fn are_hosts(entries: &[Name]) -> bool {
    // Refuse an overlong list before reading it, to limit the work.
    if entries.len() > CHECK_HOSTS_MAX * hosts::ENTRIES_MAX {
        return false;
    }
    let hosts = hosts::read_all(entries);
    hosts.len() <= CHECK_HOSTS_MAX
        && hosts.iter().all(Result::is_ok)
        && hosts.iter().flatten().map(|it| it.entries().len()).sum::<usize>() == entries.len()
}

/// Returns a function that tells whether a path matches one of the patterns, or lies in a folder that does. Letter case
/// is ignored. An invalid pattern matches every path.
pub fn path_matcher(patterns: &[Text]) -> impl Fn(&str) -> bool + use<> {
    let texts = patterns.iter().map(|it| it.as_str().to_lowercase());
    let texts = texts.flat_map(|text| [format!("{text}/**"), text]);
    let patterns: Vec<_> = texts.map(|it| Pattern::new(&it)).collect();
    move |path| {
        let path = path.to_lowercase();
        patterns.iter().any(|parsed| match parsed {
            Ok(pattern) => pattern.matches(&path),
            Err(_) => true,
        })
    }
}

/// The protected branch from which a new branch starts, and the tip of that protected branch.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct BaseBranch {
    /// Full name of the branch.
    #[n(0)]
    pub reference: Text,
    /// Full object id of its tip in the journal.
    #[n(1)]
    pub head: Bytes,
}

impl LandPayload {
    /// The commit with which the candidate is compared: the tip of `base` if a new branch starts there, and otherwise
    /// the ref's old tip. Empty for a new ref without a base.
    pub fn base_commit<'a>(&'a self, base: Option<&'a BaseBranch>) -> &'a Bytes {
        base.map_or(&self.old, |it| &it.head)
    }
}

/// A proposer asks the runners for one check of a landing.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CheckRequest {
    /// The landing.
    #[n(0)]
    pub land: LandPayload,
    /// If the landing creates a branch: the protected branch from which it starts.
    #[n(1)]
    pub base: Option<BaseBranch>,
    /// Digest of the check's definition.
    #[n(2)]
    pub definition_digest: Digest,
    /// The pull request that a landing is for.
    #[n(3)]
    pub pull_request: Option<PullRequestLink>,
}

impl CheckRequest {
    /// The commit with which the candidate is compared.
    pub fn base_commit(&self) -> &Bytes {
        self.land.base_commit(self.base.as_ref())
    }

    /// Id of the job. All requests for one check of one commit on one base have the same id.
    pub fn job_id(&self) -> Digest {
        job_id(&self.land.candidate_digest(), self.base_commit(), &self.definition_digest)
    }
}

fn job_id(candidate: &Digest, base: &Bytes, definition: &Digest) -> Digest {
    Digest::of_parts(&[b"redlatch/v1/check-job\0", &candidate.0, &definition.0, &base.0])
}

/// A request that the journal has accepted, with all that a runner needs.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CheckAssignment {
    /// The request.
    #[n(0)]
    pub request: CheckRequest,
    /// The definition that it names.
    #[n(1)]
    pub check: CheckRule,
    /// Path or URL of the repository, if persons have added it.
    #[n(2)]
    pub url: Option<Text>,
    /// The ratified blocks of the repository. Not encoded if empty.
    #[n(3)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub blocks: Vec<RepositoryBlock>,
    /// The landing request for which a gate has built the commit.
    #[n(4)]
    pub requested: Option<RequestedLanding>,
}

/// The part of a receipt that is about a named check.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CheckReport {
    /// Digest of the check's definition.
    #[n(0)]
    pub definition_digest: Digest,
    /// Full object id of the commit with which the runner compared the candidate. Empty for the empty tree.
    #[n(1)]
    pub base_commit: Bytes,
    /// Whether the candidate changes a defining path, or something else that defines the check.
    #[n(2)]
    pub is_redefined: bool,
    /// Event id of the request, so that the result of one try cannot be used for another try.
    #[n(3)]
    pub request_id: EventId,
    /// The scope of each block of the job, in the job's order. Not encoded if empty.
    #[n(4)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub blocks: Vec<BlockScope>,
    /// What the runner has found about the base's tests. Present if the check has passed, and the candidate changes a
    /// file that can contain tests.
    #[n(5)]
    pub old_tests: Option<Box<OldTests>>,
    /// The contacted and the refused hosts. Present if a command or a setup of the job has asked the runner's proxy for
    /// a host.
    #[n(6)]
    pub traffic: Option<Box<HostTraffic>>,
    /// The runner's notes. Required from feature level 12 on, and refused below it. There the receipt's findings have
    /// them: a weakening begins with `weakened: `, and a redefinition ends with `, so persons decide after a pass`.
    #[n(7)]
    pub notes: Option<CheckNotes>,
}

impl GateReceipt {
    /// Id of the job that the receipt answers. `None` unless it is about a named check.
    pub fn job_id(&self) -> Option<Digest> {
        let report = self.check.as_ref()?;
        Some(job_id(&self.release_candidate_digest, &report.base_commit, &report.definition_digest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(paths: &[&str]) -> CheckRule {
        CheckRule {
            repository: "demo".parse().expect("a name"),
            name: "test".parse().expect("a name"),
            ref_prefixes: vec![Text::lossy("refs/heads/main")],
            command: Text::lossy("make test"),
            time_limit_seconds: 60,
            runners: vec!["runner".parse().expect("a name")],
            defining_paths: paths.iter().map(|it| Text::lossy(it)).collect(),
            options: CheckOptions::NONE,
            terms: CheckTerms::default(),
        }
    }

    #[test]
    fn a_defining_path_covers_its_folder_and_every_letter_case() {
        let check = check(&["Makefile", ".cargo", "**/conftest.py"]);
        for path in ["makefile", ".cargo/config.toml", "conftest.py", "a/b/conftest.py"] {
            assert_eq!(check.first_defining(["src/lib.rs", path]), Some(path));
        }
        assert_eq!(check.first_defining(["a/Makefile", "Makefile.am", ".cargo2/x"]), None);
    }

    #[test]
    fn refuses_a_check_by_ci_that_the_forge_cannot_prove() {
        let fault = |ci, path, command| {
            let mut check = CheckRule { command: Text::lossy(command), ..check(&[path]) };
            check.terms.ci = Some(Box::new(ci));
            check.validate().err()
        };
        let (name, folder) = (|| Text::lossy("test.yml"), ".github/workflows");
        for (ci, path, expected) in [
            (ForgeCi::GithubWorkflow(name()), folder, None),
            (ForgeCi::GithubWorkflow(name()), ".github/workflows/test.yml", Some(BadCheck::CiPaths)),
            (ForgeCi::GiteaStatus { name: name(), account_id: 7 }, folder, Some(BadCheck::CiPaths)),
            (ForgeCi::GithubWorkflow(Text::lossy("../a.yml")), folder, Some(BadCheck::CiName)),
            (ForgeCi::GithubStatus { name: name(), account_id: 0 }, folder, Some(BadCheck::CiName)),
            (ForgeCi::GithubStatus { name: name(), account_id: 41_898_282 }, folder, Some(BadCheck::SharedCi)),
            (ForgeCi::GithubCheckRun { name: name(), app_id: 15_368 }, folder, Some(BadCheck::SharedCi)),
        ] {
            assert_eq!(fault(ci, path, ForgeCi::COMMAND), expected);
        }
        assert_eq!(fault(ForgeCi::GithubWorkflow(name()), folder, "true"), Some(BadCheck::CiCommand));
    }

    #[test]
    fn refuses_hosts_that_no_proxy_could_use() {
        let hosts = |name, count| vec![Name::new(name).expect("a name"); count];
        let ci = Some(Box::new(ForgeCi::GithubWorkflow(Text::lossy("test.yml"))));
        let long = |count| {
            let typed = (1..=count).map(|port| format!("{}:{port}", "a".repeat(253)));
            crate::endpoint::parse_all(&Vec::from_iter(typed)).expect("hosts")
        };
        for (hosts, setup_hosts, ci, expected) in [
            (long(CHECK_HOSTS_MAX), vec![], None, None),
            (long(CHECK_HOSTS_MAX + 1), vec![], None, Some(BadCheck::Hosts)),
            (long(1)[1..].to_vec(), vec![], None, Some(BadCheck::Hosts)),
            (hosts("a/80", CHECK_HOSTS_MAX), vec![], None, None),
            (hosts("a", CHECK_HOSTS_MAX + 1), vec![], None, Some(BadCheck::Hosts)),
            (vec![], hosts("a/443", 1), None, Some(BadCheck::Hosts)),
            (vec![], hosts("a", 1), None, Some(BadCheck::SetupHosts)),
            (hosts("a", 1), vec![], ci, Some(BadCheck::CiCommand)),
        ] {
            let terms = CheckTerms { hosts, setup_hosts, ci, ..CheckTerms::default() };
            let check = CheckRule { terms, command: Text::lossy(ForgeCi::COMMAND), ..check(&[]) };
            assert_eq!(check.validate().err(), expected);
        }
    }

    #[test]
    fn refuses_each_invalid_field() {
        let fault = |change: fn(&mut CheckRule)| {
            let mut check = check(&[]);
            change(&mut check);
            check.validate().err()
        };
        assert_eq!(fault(|_| {}), None);
        assert_eq!(fault(|it| it.ref_prefixes = vec![Text::lossy("main")]), Some(BadCheck::Refs));
        assert_eq!(fault(|it| it.command = Text::lossy(" ")), Some(BadCheck::Command));
        assert_eq!(fault(|it| it.time_limit_seconds = 0), Some(BadCheck::TimeLimit));
        assert_eq!(fault(|it| it.runners.clear()), Some(BadCheck::Runners));
        assert_eq!(fault(|it| it.terms.setup = Some(Text::lossy(""))), Some(BadCheck::Setup));
        assert_eq!(fault(|it| it.terms.test_paths = vec![Text::lossy("/tests")]), Some(BadCheck::Paths));
        assert_eq!(fault(|it| it.defining_paths = vec![Text::lossy("./a")]), Some(BadCheck::Paths));
        assert_eq!(fault(|it| it.options.tries = Some(CHECK_TRIES_MAX + 1)), Some(BadCheck::Options));
        let overlay_in_ci = |it: &mut CheckRule| {
            it.options.allows_overlay = true;
            it.terms.ci = Some(Box::new(ForgeCi::GithubWorkflow(Text::lossy("test.yml"))));
        };
        assert_eq!(fault(overlay_in_ci), Some(BadCheck::Options));
    }
}
