//! Reads the brief of a release from its TOML file, and turns it into `ReleaseTerms`: the tests, the runners and
//! reviewers, and where the release is published.
//!
//! If the organism has an evidence rule, persons have ratified the terms in that rule. The file must agree with them,
//! and takes its defaults from them. Otherwise the defaults are the organism's current repository, effector, runners
//! and reviewers.

use std::path::Path;

use redlatch_base::config::{self, ConfigError, Sources};
use redlatch_journal::evidence::percent;
use redlatch_link::spelling::{file_pattern_flaw, ref_name_flaw};
use redlatch_types::endpoint;
use redlatch_types::limits::CASES_MAX;
use redlatch_types::records::{
    BadRelease, BuildRecipe, GitRef, ReleaseTerms, ReleaseTest, RequiredMetrics, TestMetric, Text,
};
use redlatch_types::{Digest, Name, Refusal, SubjectId};
use serde::Deserialize;

use crate::client::Client;
use crate::failure::Failure;
use crate::git::full_ref;
use crate::in_force::InForce;
use crate::services::attest::check_passable;
use crate::work::mission::brief::{name, names, one_line, runners, text};
use crate::work::mission::terms::{ChosenReviewers, TIME_LIMIT_SECONDS, choose_reviewers, person_of};

const GUIDE: &str = "docs/guides/releases.md explains the brief";

/// The file.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Brief {
    /// Name of the product, and of the effector's action. Required.
    name: String,
    /// The command that builds, in one line. It runs in the sandbox, in a fresh checkout with `$REDLATCH_VERSION`:
    /// without `builders`, on your machine. Without `build`, the files must be below the current folder already.
    pub(super) build: Option<String>,
    /// How many runners build the release. All of them must get the same bytes. Default: the agent builds.
    builders: Option<u64>,
    /// Paths of the released files. A file's name may have `*` and `?`. Required.
    pub(super) artifacts: Vec<String>,
    /// Path of a CycloneDX or SPDX document. Required.
    pub(super) sbom: String,
    /// Path of a text that says how to undo the release. Required.
    pub(super) rollback_plan: String,
    /// The release gates, in the order in which they run. Required.
    gates: Vec<Gate>,
    /// Up to 12 lines that the review must answer.
    threats: Vec<String>,
    /// The release gate that rehearses upgrade and rollback. Default: `rehearsal`.
    rehearsal: Option<String>,
    /// Name of the claim that every release gate has passed and that the candidate is in stable. Default: `final`.
    final_gate: Option<String>,
    /// The repository in which the commit must have landed. Default: the only one.
    repository: Option<String>,
    /// The branch on which the commit must have landed. Default: the repository's default branch.
    branch: Option<String>,
    /// The effector's realm. Default: the only one.
    realm: Option<String>,
    /// The runners whose gate receipts count. Default: all runners of the repository.
    runners: Vec<String>,
    /// One of these must approve, and none may object. Default: up to 8 that are ready.
    reviewers: Vec<String>,
    /// The hosts of the providers that see the code. With this key, named reviewers need not be running yet. Default:
    /// what the reviewers announce.
    hosts: Option<Vec<String>>,
    /// Seconds for the build, for each release gate and for the review. Default: 1800.
    time_limit: Option<u64>,
    /// Seconds for each channel before the journal calls a founder.
    pub(super) deadline: Option<u64>,
    /// What the calls of reviewers with prices may cost. Default: 0, so such a reviewer asks a founder first.
    pub(super) budget: u64,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Gate {
    /// Name of the release gate. Required.
    name: String,
    /// What it checks, for people.
    about: String,
    /// Its command, in one line. Without a command, the gate is `not_run`.
    command: Option<String>,
    /// Name of a value that the command prints.
    metric: Option<String>,
    /// The lowest value of the metric that passes.
    at_least: Option<f64>,
    /// The highest value of the metric that passes.
    at_most: Option<f64>,
    /// SHA-256 of a corpus of cases, instead of `at_least` and `at_most`. The metric then counts the errors in that corpus.
    corpus: Option<String>,
    /// The fewest cases of the corpus that the command must run. Default: 60.
    cases: Option<u64>,
    /// The one-sided 95% upper bound of the error rate must be below this percentage. Default: 5.
    error_bound: Option<f64>,
}

impl Client {
    /// The terms in the brief of a release, for an evidence rule.
    ///
    /// # Errors
    /// [`Failure`] that names the invalid key, or the missing party.
    pub async fn release_terms(&self, brief: &Path) -> Result<ReleaseTerms, Failure> {
        let brief = Brief::read(brief)?;
        let client = &self.for_call().await?;
        brief.terms(client, &client.in_force().await?).await
    }
}

/// The tests in the brief of a release. Asks no node.
pub fn tests_of(brief: &Path) -> Result<Vec<ReleaseTest>, Failure> {
    Brief::read(brief)?.gates.iter().map(Gate::record).collect()
}

impl Gate {
    /// The metric of a test that measures an error rate. `cases` and `error_bound` default to the values that an
    /// agent's track record must meet.
    fn error_rate_metric(&self) -> Result<TestMetric, Failure> {
        let invalid = |cause: &str| Failure::usage(format!("release gate {}: {cause}", self.name)).hint(GUIDE);
        let (Some(metric), Some(corpus), None) = (&self.metric, &self.corpus, self.at_least.or(self.at_most)) else {
            return Err(invalid("a specification needs metric and corpus, and takes neither at_least nor at_most"));
        };
        let corpus: Digest = corpus.parse().map_err(|_| invalid("corpus must be a SHA-256, as sha256sum prints it"))?;
        let cases = self.cases.unwrap_or(RequiredMetrics::AGENT.cases_min);
        let bound = self.error_bound.map_or_else(|| percent(RequiredMetrics::AGENT.error_ppm_max), |it| it.to_string());
        TestMetric::with_spec(name("metric", metric)?, &corpus, cases, bound.trim_end_matches('%')).ok_or_else(|| {
            invalid(&format!(
                "cases must be 1 to {CASES_MAX}, and error_bound above 0 and below 100, with at most four decimals"
            ))
        })
    }

    fn metric(&self) -> Result<Option<TestMetric>, Failure> {
        if self.corpus.is_some() || self.cases.is_some() || self.error_bound.is_some() {
            return self.error_rate_metric().map(Some);
        }
        let min = self.at_least.map(|it| Text::lossy(&it.to_string()));
        let max = self.at_most.map(|it| Text::lossy(&it.to_string()));
        match &self.metric {
            Some(metric) => Ok(Some(TestMetric { name: name("metric", metric)?, min, max })),
            None if self.at_least.or(self.at_most).is_some() => {
                Err(Failure::usage(format!("release gate {}: {}", self.name, BadRelease::Metric)))
            }
            None => Ok(None),
        }
    }

    fn record(&self) -> Result<ReleaseTest, Failure> {
        let command = self.command.as_deref().map(|line| check_passable(line).and_then(|()| one_line("command", line)));
        Ok(ReleaseTest {
            name: name("the name of a release gate", &self.name)?,
            about: text("about", &self.about)?,
            metric: self.metric()?,
            command: command.transpose().map_err(|failure| Failure {
                text: format!("release gate {}: {}", self.name, failure.text),
                ..failure
            })?,
        })
    }
}

/// Chooses among the `known` names: the `given` one if the file has the key, or else the only known name. Fails if the
/// given name is unknown, or if there is no single name to choose.
fn choose_name(key: &str, given: Option<&str>, mut known: Vec<&Name>) -> Result<Name, Failure> {
    let all = Vec::from_iter(known.iter().map(|it| it.as_str())).join(", ");
    if let Some(given) = given {
        known.retain(|it| it.as_str() == given.trim());
    }
    match known[..] {
        [only] => Ok(only.clone()),
        _ if all.is_empty() => Err(Failure::usage(format!("the organism has no {key} for a release"))
            .hint("a release needs a gated repository, and an effector: see docs/guides/calls.md")),
        _ => Err(Failure::usage(format!("the brief's {key} must be one of: {all}"))),
    }
}

/// Says why a path in a brief can never match a file. `None` if it can. Only the last part of a path may have
/// wildcards, and hidden files never match.
fn file_flaw(path: &str) -> Option<String> {
    let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
    let cause = if folder.contains(['*', '?']) {
        "only its last part can have wildcards: list each folder"
    } else if name.is_empty() {
        "it names a folder: add * for the files in it"
    } else if name.starts_with('.') {
        "a release has no hidden files: rename the file in the build"
    } else {
        return file_pattern_flaw(path);
    };
    file_pattern_flaw(path).or_else(|| Some(format!("{path:?} matches nothing, because {cause}")))
}

impl Brief {
    pub(super) fn read(path: &Path) -> Result<Brief, Failure> {
        let brief: Brief = config::load(&Sources::none().file(path)).map_err(|error| match error {
            ConfigError::Unreadable { path, source } => {
                Failure::usage(format!("cannot read the brief {}: {source}", path.display())).hint(GUIDE)
            }
            other => other.into(),
        })?;
        // Refuse a command of several lines, because the shell would go on after a line that fails.
        if let Some(build) = &brief.build {
            one_line("build", build)?;
        }
        let required = [
            ("name", brief.name.is_empty()),
            ("artifacts", brief.artifacts.is_empty()),
            ("sbom", brief.sbom.is_empty()),
            ("rollback_plan", brief.rollback_plan.is_empty()),
            ("[[gates]]", brief.gates.is_empty()),
        ];
        match required.iter().find(|(_, is_missing)| *is_missing) {
            Some((key, _)) => Err(Failure::usage(format!("{}: {key} is missing", path.display())).hint(GUIDE)),
            None if brief.deadline == Some(0) => Err(Failure::usage("deadline must be at least 1 second")),
            None => brief.check_files().map(|()| brief),
        }
    }

    /// Refuses a path that can never match a file, so that the mistake shows before the build.
    fn check_files(&self) -> Result<(), Failure> {
        let artifacts = self.artifacts.iter().map(|it| ("artifacts", it));
        let others = [("sbom", &self.sbom), ("rollback_plan", &self.rollback_plan)];
        let flaw = artifacts.chain(others).find_map(|(key, path)| Some(format!("{key}: {}", file_flaw(path)?)));
        flaw.map_or(Ok(()), |flaw| Err(Failure::usage(flaw).hint(GUIDE)))
    }

    pub(super) fn name(&self) -> Result<Name, Failure> {
        name("name", &self.name)
    }

    /// The part of a brief that a runner needs for its build.
    pub(super) fn of_build(build: &BuildRecipe) -> Brief {
        Brief {
            build: Some(build.command.to_string()),
            artifacts: build.artifacts.iter().map(Text::to_string).collect(),
            sbom: build.sbom.to_string(),
            rollback_plan: build.rollback_plan.to_string(),
            ..Brief::default()
        }
    }

    /// The build that the file describes, for this number of builders.
    pub(super) fn build_recipe(&self, builders: u64) -> Result<Box<BuildRecipe>, Failure> {
        let path = |key: &str, value: &str| one_line(key, value.trim_start_matches("./"));
        let command =
            self.build.as_deref().ok_or_else(|| Failure::usage("builders needs the command `build`").hint(GUIDE))?;
        Ok(Box::new(BuildRecipe {
            command: one_line("build", command)?,
            artifacts: self.artifacts.iter().map(|it| path("artifacts", it)).collect::<Result<_, _>>()?,
            sbom: path("sbom", &self.sbom)?,
            rollback_plan: path("rollback_plan", &self.rollback_plan)?,
            builders,
        }))
    }

    /// Overwrites the default `terms` with the values that the file sets, and validates the result.
    pub(super) fn applied_to(&self, mut terms: ReleaseTerms) -> Result<ReleaseTerms, Failure> {
        terms.gates = self.gates.iter().map(Gate::record).collect::<Result<_, _>>()?;
        terms.build = self.builders.map(|it| self.build_recipe(it)).transpose()?;
        terms.threats = self.threats.iter().map(|it| one_line("threats", it)).collect::<Result<_, _>>()?;
        for (key, given, term) in [
            ("rehearsal", &self.rehearsal, &mut terms.rehearsal),
            ("final_gate", &self.final_gate, &mut terms.final_gate),
            ("repository", &self.repository, &mut terms.branch.repository),
            ("realm", &self.realm, &mut terms.realm),
        ] {
            if let Some(given) = given {
                *term = name(key, given)?;
            }
        }
        for (key, given, term) in
            [("runners", &self.runners, &mut terms.runners), ("reviewers", &self.reviewers, &mut terms.reviewers)]
        {
            if !given.is_empty() {
                *term = names(key, given)?;
            }
        }
        if let Some(branch) = &self.branch {
            terms.branch.reference = one_line("branch", &full_ref(branch.trim()))?;
        }
        if let Some(hosts) = &self.hosts {
            // Fall back to plain names, because older briefs could have any name here, and not only a valid host.
            terms.hosts = endpoint::parse_all(hosts).or_else(|_| names("hosts", hosts))?;
        }
        terms.time_limit_seconds = self.time_limit.unwrap_or(terms.time_limit_seconds);
        terms.validate().map_err(|error| Failure::usage(error.to_string()).hint(GUIDE))?;
        Ok(terms)
    }

    /// The terms, with the organism's present parties as defaults.
    async fn terms(&self, client: &Client, rules: &InForce) -> Result<ReleaseTerms, Failure> {
        if let Some(flaw) = self.branch.as_deref().and_then(|it| ref_name_flaw(it.trim())) {
            return Err(Failure::usage(format!("branch: {flaw}")));
        }
        let repository = choose_name("repository", self.repository.as_deref(), rules.gated_repositories())?;
        let realms =
            Vec::from_iter(rules.repositories.iter().filter(|it| it.effector_address().is_some()).map(|it| &it.name));
        let realm = choose_name("realm", self.realm.as_deref(), realms)?;
        let named: Vec<SubjectId> = names("reviewers", &self.reviewers)?;
        let ChosenReviewers { reviewers, hosts } = if named.is_empty() || self.hosts.is_none() {
            let crew = client.ask(async |time_left| client.nodes.crew(time_left).await).await?;
            choose_reviewers(rules, &crew.members, &repository, &named)?
        } else {
            ChosenReviewers { reviewers: named, hosts: Vec::new() }
        };
        let branch = self.branch.clone().map_or_else(|| client.default_branch(rules, Some(repository.as_str())), Ok);
        let branch = branch.map_err(|failure| failure.hint("name it in the brief, such as branch = \"main\""))?;
        let enrolled = runners(&repository, &rules.subjects);
        let terms = self.applied_to(ReleaseTerms {
            name: self.name()?,
            runners: enrolled.clone(),
            branch: GitRef { repository, reference: one_line("branch", &full_ref(&branch))? },
            realm,
            gates: Vec::new(),
            rehearsal: name("rehearsal", "rehearsal")?,
            final_gate: name("final_gate", "final")?,
            time_limit_seconds: TIME_LIMIT_SECONDS,
            reviewers,
            hosts,
            build: None,
            threats: Vec::new(),
        })?;
        match terms.runners.iter().find(|it| !enrolled.contains(it)) {
            Some(other) => {
                Err(Failure::usage(format!("runners: {other} is no enrolled runner of {}", terms.branch.repository)))
            }
            None => Ok(terms),
        }
    }

    /// The terms for a candidate of this agent. Terms that the journal would refuse after the build are refused here,
    /// before it.
    pub(super) async fn terms_for(
        &self,
        client: &Client,
        rules: &InForce,
        agent: &SubjectId,
    ) -> Result<ReleaseTerms, Failure> {
        let terms = match &rules.constitution.evidence {
            Some(rule) => self.ratified(&rule.releases)?,
            // Runners build only what persons have ratified. Without an evidence rule nothing is ratified, so this call
            // always fails.
            None if self.builders.is_some() => self.ratified(&[])?,
            None => self.terms(client, rules).await?,
        };
        let is_able = |party: &SubjectId| {
            person_of(rules, party) != person_of(rules, agent)
                && rules.subjects.iter().any(|subject| {
                    subject.subject_id == *party
                        && subject.revoked_at.is_none()
                        && subject.scopes.contains(&terms.branch.repository)
                })
        };
        for (role, parties) in [("runner", &terms.runners), ("reviewer", &terms.reviewers)] {
            if !parties.iter().any(is_able) {
                return Err(Failure::usage(format!(
                    "the release has no enrolled {role} that is independent of {agent}"
                ))
                .hint("redlatch governance lists the subjects"));
            }
        }
        Ok(terms)
    }

    /// The ratified terms of this product, from the `releases` of the evidence rule. Fails if the rule does not list
    /// the product, or if the file contradicts those terms.
    pub(super) fn ratified(&self, releases: &[ReleaseTerms]) -> Result<ReleaseTerms, Failure> {
        let name = self.name()?;
        let cause = match releases.iter().find(|it| it.name == name) {
            Some(fixed) => match self.applied_to(fixed.clone())? {
                from_file if from_file == *fixed => return Ok(from_file),
                from_file if from_file.gates != fixed.gates => "has other gates for the",
                from_file if from_file.build != fixed.build => "has another build for the",
                _ => "has other parties or settings for the",
            },
            None => "does not list the",
        };
        let text = format!("refused: {}: the evidence rule {cause} release {name}", Refusal::NotMeasured.code());
        Err(Failure::of_refusal(Refusal::NotMeasured, text)
            .hint("persons ratify a brief: redlatch propose evidence --release FILE"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_a_pattern_that_no_file_can_match_before_the_build() {
        let folder = tempfile::tempdir().expect("a folder");
        let read = |artifact: &str| {
            let (file, rest) = (folder.path().join("a.toml"), "sbom = 's'\nrollback_plan = 'r'\n[[gates]]");
            std::fs::write(&file, format!("name = 'a'\nartifacts = ['{artifact}']\n{rest}")).expect("written");
            Brief::read(&file).map(drop).map_err(|it| it.text)
        };
        assert_eq!(read("../dist/*.whl"), Ok(()));
        for (artifact, cause) in
            [("dist/*.{whl,gz}", "braces"), ("**/*.whl", "last part"), ("dist/", "a folder"), (".a", "hidden")]
        {
            assert!(read(artifact).is_err_and(|it| it.contains(cause)), "{artifact}");
        }
    }
}
