//! The records of a release: its terms, its tests, and the manifest that lists a candidate's files with their digests.
//! Test results, reviews and promotions refer to the candidate by the digest of the manifest.
//!
//! A release runs as a mission, whose two steps promote the candidate to the two channels.
//!
//! ```text
//!   manifest ─▶ mission ─▶ tests and rehearsal ─▶ review ─▶ canary ─▶ stable
//! ```

use std::collections::BTreeSet;
use std::fmt;

use minicbor::{Decode, Encode};

use super::action::{ExternalResource, GitRef};
use super::base::{LongText, Text, words};
use super::evidence::MILLION;
use super::mission::{Contract, MissionBrief, ProofMethod, StepPhase};
use super::run::{ReviewAnswer, ReviewVerdict};
use super::step_terms::{StepTerms, ensure, is_set};
use crate::bytes::{Bytes, Digest};
use crate::codec::Canonical;
use crate::ids::{Name, SubjectId};
use crate::limits::{
    CASES_MAX, CHECK_SECONDS_MAX, RELEASE_BYTES_MAX, RELEASE_LISTED_MAX, RELEASE_TERMS_BYTES_MAX, RUN_PARTIES_MAX,
    TEAM_LEVEL, THREATS_MAX,
};
use crate::pattern::Pattern;

/// The prefix of each channel's resource path, which is `releases/PRODUCT/CHANNEL`.
pub const RELEASES: &str = "releases/";
/// Most bytes of a version, or of a file's name.
const SAFE_NAME_BYTES_MAX: usize = 128;
/// An [`ErrorRateSpec`] is stored as one sentence with three values: the error percentage, the number of cases and the
/// corpus. These are the words that follow each value. Signatures cover the sentence, so the words never change.
const SPEC_PHRASES: [&str; 3] = ["% errors in at least ", " cases of corpus ", ", with 95% confidence"];
/// One part per million as a percentage, in the units of [`parse_decimal`]: 0.0001 times 10^20.
const PPM_UNITS: i128 = 10_i128.pow(16);

words! {
    /// Where a release is promoted to, in this order.
    ReleaseChannel {
        /// A few users get it.
        1 Canary "canary",
        /// All users get it.
        2 Stable "stable",
    }
}

/// A named test of a release's files. The manual and the fields call it a gate.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ReleaseTest {
    /// Its name.
    #[n(0)]
    pub name: Name,
    /// What it tests, or why it cannot run.
    #[n(1)]
    pub about: Text,
    /// The command, for `/bin/sh`. A test without a command need not pass, and is always shown as not run.
    #[n(2)]
    pub command: Option<Text>,
    /// The number that the command must print.
    #[n(3)]
    pub metric: Option<TestMetric>,
}

/// A number that a test measures, with at least one threshold. Numbers are decimal texts.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct TestMetric {
    /// The command prints a line `NAME=NUMBER`.
    #[n(0)]
    pub name: Name,
    /// The lowest value that passes.
    #[n(1)]
    pub min: Option<Text>,
    /// The highest value that passes. From feature level 11 on, it can instead be the text of a specification: an error
    /// rate, a minimum number of cases, and a corpus. Earlier builds cannot parse that text as a number, so they refuse
    /// the terms.
    #[n(2)]
    pub max: Option<Text>,
}

/// The specification of a metric that counts the errors in a corpus of cases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ErrorRateSpec {
    /// SHA-256 of the corpus.
    pub corpus: Digest,
    /// The minimum number of cases that the test must measure.
    pub cases_min: u64,
    /// The one-sided 95% upper bound of the error rate must be below this, in parts per million.
    pub error_ppm_max: u64,
}

/// How runners build a candidate. Paths are relative to the checkout, and their last part is a pattern.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct BuildRecipe {
    /// The command, for `/bin/sh`.
    #[n(0)]
    pub command: Text,
    /// Paths of the artifacts.
    #[n(1)]
    pub artifacts: Vec<Text>,
    /// Path of the SBOM.
    #[n(2)]
    pub sbom: Text,
    /// Path of the rollback plan.
    #[n(3)]
    pub rollback_plan: Text,
    /// How many runners of different persons must get the same artifacts.
    #[n(4)]
    pub builders: u64,
}

/// What an agent asks the runners to build: a manifest without its files.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct BuildOrder {
    /// The terms of the release, as the evidence rule states them.
    #[n(0)]
    pub terms: ReleaseTerms,
    /// The version.
    #[n(1)]
    pub version: Text,
    /// Full object id of the commit.
    #[n(2)]
    pub commit: Bytes,
    /// Digest of the effector's definition that promotes the candidate.
    #[n(3)]
    pub definition_digest: Digest,
    /// When the order was written. This time gives a repeated order a different digest.
    #[n(4)]
    pub created_at: u64,
}

/// What the review of a release states besides its verdict.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ReleaseReview {
    /// The provider that has made the review. Empty if the reviewer's operator has not named the provider.
    #[n(0)]
    pub provider: Text,
    /// The model. Empty if the reviewer does not know it.
    #[n(1)]
    pub model: Text,
    /// One answer for each threat of the terms, in their order.
    #[n(2)]
    pub answers: Vec<Text>,
}

/// What every candidate of one product must pass, and which runners and reviewers judge the candidate.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ReleaseTerms {
    /// Name of the product.
    #[n(0)]
    pub name: Name,
    /// The branch that must contain a candidate's commit.
    #[n(1)]
    pub branch: GitRef,
    /// The realm of the effector that keeps and promotes the files.
    #[n(2)]
    pub realm: Name,
    /// The tests, in the order in which they run.
    #[n(3)]
    pub gates: Vec<ReleaseTest>,
    /// The test that rehearses the upgrade and the rollback.
    #[n(4)]
    pub rehearsal: Name,
    /// Name of the final claim that every test has passed and the release is published. No entry of `gates` may have
    /// this name.
    #[n(5)]
    pub final_gate: Name,
    /// How long each test and the review may run.
    #[n(6)]
    pub time_limit_seconds: u64,
    /// The runners whose receipts count.
    #[n(7)]
    pub runners: Vec<SubjectId>,
    /// The reviewers. One must approve, and none may object.
    #[n(8)]
    pub reviewers: Vec<SubjectId>,
    /// The hosts of the providers that may see the code.
    #[n(9)]
    pub hosts: Vec<Name>,
    /// How the runners build a candidate. `None` if the agent builds the candidate itself.
    #[n(10)]
    pub build: Option<Box<BuildRecipe>>,
    /// The threats that an approving review must answer. Not encoded if empty.
    #[n(11)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub threats: Vec<Text>,
}

/// One file of a candidate.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ManifestFile {
    /// Its name, without a folder.
    #[n(0)]
    pub name: Text,
    /// SHA-256 of its content.
    #[n(1)]
    pub digest: Digest,
    /// Its size.
    #[n(2)]
    pub bytes: u64,
}

/// A release candidate.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CandidateManifest {
    /// What it must pass.
    #[n(0)]
    pub terms: ReleaseTerms,
    /// Its version, for people.
    #[n(1)]
    pub version: Text,
    /// Full object id of its commit.
    #[n(2)]
    pub commit: Bytes,
    /// What users get.
    #[n(3)]
    pub artifacts: Vec<ManifestFile>,
    /// The software bill of materials.
    #[n(4)]
    pub sbom: ManifestFile,
    /// The in-toto statement about the artifacts.
    #[n(5)]
    pub provenance: ManifestFile,
    /// The file that describes how to undo the release.
    #[n(6)]
    pub rollback_plan: ManifestFile,
    /// Digest of the effector's definition that promotes it.
    #[n(7)]
    pub definition_digest: Digest,
    /// When the manifest was written. This time makes a second attempt with the same files a different candidate.
    #[n(8)]
    pub created_at: u64,
}

/// Why terms or a manifest are invalid. The comment of each variant names the part that is at fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadRelease {
    /// `gates` or `final_gate`.
    #[error("a release can have {RELEASE_LISTED_MAX} gates, each with a name of its own and no empty command")]
    Gates,
    /// `rehearsal`.
    #[error("the rehearsal must be a gate with a command")]
    Rehearsal,
    /// `time_limit_seconds`.
    #[error("the time limit must be 1 to {CHECK_SECONDS_MAX} seconds")]
    TimeLimit,
    /// `runners` or `reviewers`.
    #[error("a release needs 1 to {RUN_PARTIES_MAX} different runners, and 1 to {RUN_PARTIES_MAX} different reviewers")]
    Parties,
    /// The size of the terms.
    #[error(
        "the gates and parties of a release can have {RELEASE_TERMS_BYTES_MAX} bytes: move long commands into scripts"
    )]
    Size,
    /// `branch` or `commit`.
    #[error("a release needs a full ref and the full id of a commit")]
    Commit,
    /// `version`, or the name of a file.
    #[error(
        "a version or file name has 1 to {SAFE_NAME_BYTES_MAX} letters, digits and ._+~@-, and begins with a letter or digit"
    )]
    UnsafeName,
    /// The files.
    #[error(
        "a release needs an artifact, and can have {RELEASE_LISTED_MAX} files with different names, none empty, of {RELEASE_BYTES_MAX} bytes in all"
    )]
    Files,
    /// The steps of the mission.
    #[error("a mission promotes one manifest, first to canary and then to stable, in steps without workers")]
    Steps,
    /// `build`.
    #[error("runners need a build command, and relative paths without `.` or `..` parts")]
    Build,
    /// `builders`.
    #[error("a release needs at least 1 builder, and as many runners as builders")]
    Builders,
    /// The metric of a test.
    #[error("a metric needs a name, a gate with a command, and a threshold that a number can meet")]
    Metric,
    /// `threats`.
    #[error("a release can list {THREATS_MAX} threats, none empty")]
    Threats,
}

fn is_filled(text: &Text) -> bool {
    !text.as_str().trim().is_empty()
}

/// Parses a decimal number, and returns it multiplied by 10^20, so that comparisons are exact. There is room for 18
/// digits before the point and 20 after it. Returns `None` if the text is not a number or does not fit.
fn parse_decimal(text: &Text) -> Option<i128> {
    let (whole, fraction) = text.as_str().split_once('.').unwrap_or((text.as_str(), ""));
    let is_well_formed = fraction.len() <= 20
        && text.as_str().ends_with(|it: char| it.is_ascii_digit())
        && fraction.bytes().all(|it| it.is_ascii_digit());
    format!("{whole}{fraction:0<20}").parse::<i128>().ok().filter(|_| is_well_formed)
}

impl TestMetric {
    /// Builds a metric with a specification. Returns `None` unless `cases_min` is 1 to [`CASES_MAX`], and
    /// `error_percent` is above 0 and below 100, with at most four decimals.
    pub fn with_spec(name: Name, corpus: &Digest, cases_min: u64, error_percent: &str) -> Option<TestMetric> {
        let [after_percent, after_cases, end] = SPEC_PHRASES;
        let text = Text::new(&format!("{error_percent}{after_percent}{cases_min}{after_cases}{corpus}{end}")).ok()?;
        Some(TestMetric { name, min: None, max: Some(text) }).filter(|it| it.spec().is_some())
    }

    /// The specification, if the metric has a valid one instead of thresholds.
    pub fn spec(&self) -> Option<ErrorRateSpec> {
        let [after_percent, after_cases, end] = SPEC_PHRASES;
        let text = self.max.as_ref().filter(|_| self.min.is_none())?;
        let (percent, rest) = text.as_str().split_once(after_percent)?;
        let (cases_min, corpus) = rest.strip_suffix(end)?.split_once(after_cases)?;
        // The percentage must be a whole number of parts per million.
        let units = parse_decimal(&Text::lossy(percent)).filter(|it| it % PPM_UNITS == 0)?;
        Some(ErrorRateSpec {
            corpus: corpus.parse().ok()?,
            cases_min: cases_min.parse().ok().filter(|it| (1..=CASES_MAX).contains(it))?,
            error_ppm_max: u64::try_from(units / PPM_UNITS).ok().filter(|it| (1..MILLION).contains(it))?,
        })
    }

    /// Whether a value is a number within the thresholds. Always false for a metric with a specification.
    pub fn is_met_by(&self, value: &Text) -> bool {
        let is_ordered = |low: &Text, high: &Text| match (parse_decimal(low), parse_decimal(high)) {
            (Some(low), Some(high)) => low <= high,
            _ => false,
        };
        self.min.iter().all(|it| is_ordered(it, value)) && self.max.iter().all(|it| is_ordered(value, it))
    }

    /// Whether the metric has a specification, or thresholds that some number can meet. If some number meets them, then
    /// the value of a threshold meets them too, so only those values are tried.
    fn is_valid(&self) -> bool {
        self.spec().is_some() || self.min.iter().chain(&self.max).any(|it| self.is_met_by(it))
    }
}

impl fmt::Display for TestMetric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let min = self.min.iter().map(|it| format!("at least {it}"));
        let limits = Vec::from_iter(min.chain(self.max.iter().map(|it| format!("at most {it}"))));
        write!(f, "{} must be {}", self.name, limits.join(" and "))
    }
}

impl BuildRecipe {
    /// The paths of all files.
    pub fn paths(&self) -> impl Iterator<Item = &Text> {
        self.artifacts.iter().chain([&self.sbom, &self.rollback_plan])
    }
}

impl BuildOrder {
    /// The digest by which build jobs and their failures refer to this order.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }

    /// Checks the fields.
    pub fn validate(&self) -> Result<(), BadRelease> {
        self.terms.validate()?;
        ensure(matches!(self.commit.0.len(), 20 | 32), BadRelease::Commit)?;
        ensure(is_safe_name(&self.version), BadRelease::UnsafeName)
    }
}

impl ReleaseTerms {
    /// The resource that a promotion to `channel` changes. Its head is the digest of the manifest that was promoted.
    pub fn resource(&self, channel: ReleaseChannel) -> ExternalResource {
        ExternalResource { realm: self.realm.clone(), path: Text::lossy(&format!("{RELEASES}{}/{channel}", self.name)) }
    }

    /// The channel whose resource is `resource`. `None` if `resource` is not a channel of this product.
    pub fn channel_of(&self, resource: &ExternalResource) -> Option<ReleaseChannel> {
        ReleaseChannel::ALL.iter().copied().find(|it| self.resource(*it) == *resource)
    }

    /// Name and command of each test that must pass.
    pub fn required(&self) -> impl Iterator<Item = (&Name, &Text)> {
        self.gates.iter().filter_map(|test| Some((&test.name, test.command.as_ref()?)))
    }

    /// How many runners must build a candidate. 0 if the agent builds the candidate itself.
    pub fn builders(&self) -> u64 {
        self.build.as_ref().map_or(0, |it| it.builders)
    }

    /// The metric of a test.
    pub fn metric_of(&self, test: &Name) -> Option<&TestMetric> {
        self.gates.iter().find(|it| it.name == *test)?.metric.as_ref()
    }

    /// Whether a review says enough for these terms. An approving review must answer each threat, and name its provider
    /// and model. Terms that use no field of `RELEASE_BUILD_LEVEL` accept every review, as the levels below it do.
    pub fn is_answered_by(&self, review: &ReviewAnswer) -> bool {
        let is_complete = |details: &ReleaseReview| {
            details.answers.len() == self.threats.len()
                && details.answers.iter().chain([&details.provider, &details.model]).all(is_filled)
        };
        !self.uses_build_level()
            || review.verdict != ReviewVerdict::Approve
            || review.release.as_deref().is_some_and(is_complete)
    }

    /// Whether the terms use a field that needs [`crate::limits::RELEASE_BUILD_LEVEL`]: a build, threats or a metric.
    pub fn uses_build_level(&self) -> bool {
        self.build.is_some() || !self.threats.is_empty() || self.gates.iter().any(|it| it.metric.is_some())
    }

    /// Returns false if a metric has a specification and `feature_level` is below `TEAM_LEVEL`. Builds of those levels
    /// treat a specification as invalid.
    pub fn has_specs_known_at(&self, feature_level: u64) -> bool {
        feature_level >= TEAM_LEVEL || self.gates.iter().flat_map(|it| &it.metric).all(|it| it.spec().is_none())
    }

    /// Checks the fields.
    pub fn validate(&self) -> Result<(), BadRelease> {
        let names = Vec::from_iter(self.gates.iter().map(|it| &it.name).chain([&self.final_gate]));
        let has_commands = self.required().all(|(_, command)| !command.as_str().trim().is_empty());
        ensure(is_set(&names, RELEASE_LISTED_MAX) && has_commands, BadRelease::Gates)?;
        ensure(self.required().any(|(name, _)| *name == self.rehearsal), BadRelease::Rehearsal)?;
        ensure((1..=CHECK_SECONDS_MAX).contains(&self.time_limit_seconds), BadRelease::TimeLimit)?;
        ensure(
            is_set(&self.runners, RUN_PARTIES_MAX) && is_set(&self.reviewers, RUN_PARTIES_MAX),
            BadRelease::Parties,
        )?;
        ensure(self.branch.reference.as_str().starts_with("refs/"), BadRelease::Commit)?;
        if let Some(build) = &self.build {
            let has_valid_paths =
                !build.artifacts.is_empty() && build.paths().all(|it| Pattern::new(it.as_str()).is_ok());
            ensure(is_filled(&build.command) && has_valid_paths, BadRelease::Build)?;
            ensure((1..=self.runners.len() as u64).contains(&build.builders), BadRelease::Builders)?;
        }
        for test in &self.gates {
            ensure(test.metric.iter().all(|metric| metric.is_valid() && test.command.is_some()), BadRelease::Metric)?;
        }
        ensure(self.threats.len() <= THREATS_MAX && self.threats.iter().all(is_filled), BadRelease::Threats)?;
        ensure(self.to_canonical().len() <= RELEASE_TERMS_BYTES_MAX, BadRelease::Size)
    }
}

/// Whether a text is safe as a file's name and as a program's argument.
fn is_safe_name(text: &Text) -> bool {
    let text = text.as_str();
    text.len() <= SAFE_NAME_BYTES_MAX
        && text.starts_with(|it: char| it.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._+~@-".contains(&byte))
}

impl CandidateManifest {
    /// Whether a text can be a version, or the name of a file.
    pub fn accepts_name(text: &Text) -> bool {
        is_safe_name(text)
    }

    /// The digest by which receipts, reviews and promotions refer to this candidate.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }

    /// The build order that corresponds to this candidate: the manifest without its files.
    pub fn order(&self) -> BuildOrder {
        let CandidateManifest { terms, version, commit, definition_digest, created_at, .. } = self.clone();
        BuildOrder { terms, version, commit, definition_digest, created_at }
    }

    /// The head that a channel has once this candidate is promoted to it.
    pub fn head(&self) -> Bytes {
        Bytes(self.digest().0.to_vec())
    }

    /// The artifacts, and the three files about them.
    pub fn files(&self) -> impl Iterator<Item = &ManifestFile> {
        self.artifacts.iter().chain([&self.sbom, &self.provenance, &self.rollback_plan])
    }

    /// The digests of all files, ascending and without repeats. The receipt of a passed test lists exactly these.
    pub fn file_digests(&self) -> Vec<Digest> {
        Vec::from_iter(BTreeSet::from_iter(self.files().map(|it| it.digest)))
    }

    /// Checks the fields.
    pub fn validate(&self) -> Result<(), BadRelease> {
        self.order().validate()?;
        ensure(self.files().all(|it| is_safe_name(&it.name)), BadRelease::UnsafeName)?;
        // The names must differ in more than letter case, because some file systems ignore case.
        let names = Vec::from_iter(self.files().map(|it| it.name.as_str().to_lowercase()));
        let bytes = self.files().map(|it| it.bytes).fold(0, u64::saturating_add);
        let has_valid_files = !self.artifacts.is_empty()
            && is_set(&names, RELEASE_LISTED_MAX)
            && self.files().all(|it| it.bytes > 0)
            && bytes <= RELEASE_BYTES_MAX;
        ensure(has_valid_files, BadRelease::Files)
    }

    /// The hosts, the realm and the repository that the release uses. Its brief must list them all.
    fn places(&self) -> impl Iterator<Item = &Name> {
        self.terms.hosts.iter().chain([&self.terms.realm, &self.terms.branch.repository])
    }

    /// Builds the brief of the mission that promotes this candidate, first to canary and then to stable. If a step
    /// takes longer than `deadline_seconds`, the journal calls a founder.
    pub fn brief(&self, agent: SubjectId, deadline_seconds: Option<u64>) -> MissionBrief {
        let title = format!("{} {}", self.terms.name, self.version);
        let step = |phase, channel: ReleaseChannel| Contract {
            phase,
            claim: Text::lossy(&format!("{title} is in {channel}")),
            method: ProofMethod::Landing,
            place: self.terms.realm.clone(),
            target: self.terms.resource(channel).path,
            expected: Text::lossy("done"),
            verifiers: Vec::new(),
            task: None,
            terms: StepTerms { release: Some(Box::new(self.clone())), deadline_seconds, ..StepTerms::default() },
        };
        MissionBrief {
            goal: LongText::lossy(&format!("Release {title}")),
            steps: vec![
                step(StepPhase::Work, ReleaseChannel::Canary),
                step(StepPhase::Acceptance, ReleaseChannel::Stable),
            ],
            agent,
            contacts: Vec::new(),
            budget: 0,
            places: Vec::from_iter(BTreeSet::from_iter(self.places().cloned())),
            supersedes: None,
        }
    }
}

impl MissionBrief {
    /// The candidate, if the mission is a release.
    pub fn manifest(&self) -> Option<&CandidateManifest> {
        self.steps.iter().find_map(|it| it.terms.release.as_deref())
    }

    /// If the mission is a release, checks its manifest, its places, and that its steps promote this one manifest first
    /// to canary and then to stable. Every other mission passes.
    pub(super) fn check_release(&self) -> Result<(), BadRelease> {
        let Some(manifest) = self.manifest() else {
            return Ok(());
        };
        manifest.validate()?;
        // One item for each step with a manifest: its channel, or `None` if it does not promote this manifest.
        let channels = self.steps.iter().filter_map(|step| {
            let is_same = step.terms.release.as_deref()? == manifest;
            Some(step.channel().filter(|_| is_same).and_then(|it| manifest.terms.channel_of(&it)))
        });
        let promotes_in_order = channels.eq(ReleaseChannel::ALL.iter().copied().map(Some));
        ensure(promotes_in_order && manifest.places().all(|it| self.places.contains(it)), BadRelease::Steps)
    }
}

impl Contract {
    /// The resource of the channel to which this step promotes the candidate. `None` if the step is not a promotion.
    pub fn channel(&self) -> Option<ExternalResource> {
        let is_promotion = self.method == ProofMethod::Landing && self.terms.release.is_some();
        is_promotion.then(|| ExternalResource { realm: self.place.clone(), path: self.target.clone() })
    }
}
