//! The section `[evaluate]` of the configuration. It selects the evaluators for each class of actions.
//!
//! If an evaluator in use has an invalid setting, the verifier does not start and `config check` fails. So the mistake
//! does not first show up in a vote. Settings of unused evaluators are not checked.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use redlatch_base::setup::SetupFailure;
use redlatch_link::model::ModelConfig;
use redlatch_types::OrganismId;
use redlatch_types::records::ActionClass;
use serde::{Deserialize, Serialize};

use super::cedar::CedarConfig;
use super::command::{CommandConfig, SandboxHost, sandbox};
use super::evidence::EvidenceConfig;
use super::git::{GitConfig, RequestEvaluator};
use super::http::HttpConfig;
use super::impact::ImpactConfig;
use super::model::ModelEvaluator;
use super::repositories::{ClonedRepositories, CreateEvaluator, Exceptions, PerRepository};
use super::{Evaluator, EvaluatorSet};

/// The valid names of evaluators.
const EVALUATOR_NAMES: &str = "git, evidence, impact, model, cedar, http, command/NAME";

/// The section `[evaluate]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct EvaluateConfig {
    /// Evaluators for all classes that `classes` does not name. If the list is empty, all intents of those classes are
    /// rejected.
    pub evaluators: Vec<String>,
    /// Time that each evaluator gets, in milliseconds. If one is late and none rejects, the verifier does not vote.
    pub deadline_ms: u64,
    /// Evaluators by class of actions (`land`, `release_promote`, …). If a list is empty, all intents of that
    /// class are rejected.
    pub classes: BTreeMap<String, Vec<String>>,
    /// Settings of `git`: rules about the change.
    pub git: GitConfig,
    /// Settings that override those of `git` for one repository, by its name.
    pub repositories: BTreeMap<String, Exceptions>,
    /// Settings of `evidence`: which signed files must exist.
    pub evidence: EvidenceConfig,
    /// Settings of `impact`: rules about what the change reaches.
    pub impact: ImpactConfig,
    /// Settings of `model`: a language model that reads the change.
    pub model: ModelConfig,
    /// Settings of `cedar`: the operator's policies.
    pub cedar: CedarConfig,
    /// Settings of `http`: an external judge.
    pub http: HttpConfig,
    /// Settings of each `command/NAME`: the operator's programs.
    pub command: BTreeMap<String, CommandConfig>,
}

impl Default for EvaluateConfig {
    fn default() -> EvaluateConfig {
        EvaluateConfig {
            evaluators: vec!["git".into(), "evidence".into()],
            deadline_ms: 20_000,
            classes: BTreeMap::new(),
            git: GitConfig::default(),
            repositories: BTreeMap::new(),
            evidence: EvidenceConfig::default(),
            impact: ImpactConfig::default(),
            model: ModelConfig::default(),
            cedar: CedarConfig::default(),
            http: HttpConfig::default(),
            command: BTreeMap::new(),
        }
    }
}

impl EvaluateConfig {
    /// Creates the evaluator set. Clones are stored below `data`. The programs that evaluators run cannot read the
    /// paths in `hidden`.
    pub(crate) fn evaluator_set(
        &self,
        data: &Path,
        hidden: &[PathBuf],
        organism: OrganismId,
    ) -> Result<EvaluatorSet, SetupFailure> {
        if self.deadline_ms == 0 {
            let what = "must be above 0";
            return Err(SetupFailure::setting("evaluate.deadline_ms", what));
        }
        let mut factory = EvaluatorFactory {
            config: self,
            organism,
            hidden,
            repositories: Arc::new(ClonedRepositories::new(&self.git, &self.repositories, data.to_owned())),
            created: BTreeMap::new(),
        };
        let evaluators = factory.evaluators("evaluate.evaluators", &self.evaluators)?;
        let deadline = Duration::from_millis(self.deadline_ms);
        // This evaluator is not configurable. It rebuilds the commit of a landing request, so that the git gate cannot
        // swap it.
        let request_evaluator = factory.per_repository(Box::new(|repository| {
            Ok(Arc::new(RequestEvaluator(Arc::clone(&repository.quarantine))))
        }))?;
        let mut evaluator_set = EvaluatorSet::new(evaluators, deadline).with_request_evaluator(request_evaluator);
        let key = "evaluate.classes";
        for (class_name, names) in &self.classes {
            let class: ActionClass =
                class_name.parse().map_err(|error| SetupFailure::setting(key, format!("{class_name}: {error}")))?;
            evaluator_set = evaluator_set.with_class(class, factory.evaluators(key, names)?);
        }
        if factory.created.is_empty() {
            tracing::warn!("no evaluator is configured: every intent will be rejected");
        }
        Ok(evaluator_set)
    }
}

/// Creates each evaluator once, even if several classes use it.
struct EvaluatorFactory<'a> {
    config: &'a EvaluateConfig,
    organism: OrganismId,
    hidden: &'a [PathBuf],
    repositories: Arc<ClonedRepositories>,
    created: BTreeMap<&'a str, Arc<dyn Evaluator>>,
}

impl<'a> EvaluatorFactory<'a> {
    /// Returns the evaluators with these names. `key` is the setting that lists them.
    fn evaluators(&mut self, key: &'static str, names: &'a [String]) -> Result<Vec<Arc<dyn Evaluator>>, SetupFailure> {
        let has = |name: &str| names.iter().any(|it| it == name);
        if has("model") && !(has("git") && has("evidence")) {
            let what = "model needs git and evidence beside it, because a change can mislead a model";
            return Err(SetupFailure::setting(key, what));
        }
        if has("impact") && !has("git") {
            let what = "impact needs git beside it, because an empty impact does not mean safe";
            return Err(SetupFailure::setting(key, what));
        }
        let mut evaluators = Vec::new();
        for (at, name) in names.iter().enumerate() {
            if names[..at].contains(name) {
                return Err(SetupFailure::setting(key, format!("{name} is listed twice")));
            }
            let evaluator = match self.created.get(name.as_str()) {
                Some(existing) => Arc::clone(existing),
                None => self.create(key, name)?,
            };
            self.created.insert(name, Arc::clone(&evaluator));
            evaluators.push(evaluator);
        }
        Ok(evaluators)
    }

    fn create(&self, key: &'static str, name: &str) -> Result<Arc<dyn Evaluator>, SetupFailure> {
        let config = self.config;
        Ok(match name {
            "git" => {
                for (name, exceptions) in &config.repositories {
                    // Create each repository's evaluator once, only to validate its settings. If its source will be a
                    // URL that persons add later, the empty name skips the check of the source.
                    let name =
                        if config.git.has_only_hosts() && exceptions.source.is_empty() { "" } else { name.as_str() };
                    let git = exceptions.applied(&config.git, name, &config.git.source);
                    git.evaluator(&self.repositories.primary.quarantine)?;
                }
                self.per_repository(Box::new(|repository| {
                    Ok(Arc::new(repository.git.evaluator(&repository.quarantine)?))
                }))?
            }
            "evidence" => {
                let evidence = config.evidence.clone();
                let organism = self.organism;
                self.per_repository(Box::new(move |repository| {
                    // Evidence is fetched from the same repository as the candidates.
                    repository.git.check_source()?;
                    Ok(Arc::new(evidence.evaluator(&repository.quarantine, organism)?))
                }))?
            }
            "impact" => self.impact()?,
            "model" => {
                let model = config.model.clone();
                self.per_repository(Box::new(move |repository| {
                    Ok(Arc::new(ModelEvaluator::new(&model, &repository.quarantine)?))
                }))?
            }
            "cedar" => Arc::new(config.cedar.evaluator()?),
            "http" => Arc::new(config.http.evaluator(self.organism)?),
            _ => {
                let command_name = name.strip_prefix("command/");
                let Some((name, command)) = command_name.and_then(|it| config.command.get_key_value(it)) else {
                    let what = format!("{name} is not an evaluator; the evaluators are {EVALUATOR_NAMES}");
                    return Err(SetupFailure::setting(key, what));
                };
                self.command(name, command)?
            }
        })
    }

    /// Returns an evaluator that passes each intent to a separate evaluator for its repository, which `create` builds.
    fn per_repository(&self, create: CreateEvaluator) -> Result<Arc<dyn Evaluator>, SetupFailure> {
        Ok(Arc::new(PerRepository::new(&self.repositories, create)?))
    }

    fn impact(&self) -> Result<Arc<dyn Evaluator>, SetupFailure> {
        let defaults = self.config.impact.clone();
        let hidden = self.hidden.to_vec();
        let mut exceptions = BTreeMap::new();
        for (name, overrides) in &self.config.repositories {
            let mut impact = defaults.clone();
            impact.guarded_paths = overrides.guarded_paths.clone().unwrap_or(impact.guarded_paths);
            // Only validates the settings.
            impact.rules()?;
            exceptions.insert(name.clone(), impact);
        }
        self.per_repository(Box::new(move |repository| {
            let impact = exceptions.get(&repository.git.repository).unwrap_or(&defaults);
            Ok(Arc::new(impact.evaluator(&SandboxHost {
                binary: Path::new(sandbox::OWN_BINARY),
                hidden: &hidden,
                quarantine: &repository.quarantine,
                deadline: Duration::from_millis(impact.deadline_ms),
            })?))
        }))
    }

    fn command(&self, name: &str, command: &CommandConfig) -> Result<Arc<dyn Evaluator>, SetupFailure> {
        let name = name.to_owned();
        let command = command.clone();
        let hidden = self.hidden.to_vec();
        let needs_clone = command.clone;
        let deadline = Duration::from_millis(self.config.deadline_ms);
        let create: CreateEvaluator = Box::new(move |repository| {
            if needs_clone {
                repository.git.check_source()?;
            }
            let host = SandboxHost {
                binary: Path::new(sandbox::OWN_BINARY),
                hidden: &hidden,
                quarantine: &repository.quarantine,
                deadline,
            };
            Ok(Arc::new(command.evaluator(&name, &host)?))
        });
        // A program that reads no clone does not depend on the repository, so one evaluator serves all repositories.
        if needs_clone { self.per_repository(create) } else { create(&self.repositories.primary) }
    }
}

#[cfg(test)]
mod tests {
    use redlatch_base::config::{Sources, load};
    use redlatch_types::SigningKey;
    use redlatch_types::records::Text;

    use super::*;
    use crate::VerifierConfig;
    use crate::evaluate::evidence::AttestationConfig;
    use crate::evaluate::git::HostConfig;
    use crate::evaluate::testing;

    fn config() -> EvaluateConfig {
        let mut config = EvaluateConfig::default();
        config.git.repository = "repo".into();
        config.git.source = "/srv/repo.git".into();
        let runner = SigningKey::from_seed([7; 32]).public_key();
        config.evidence.runner_keys = vec![runner.to_string()];
        config
    }

    fn evaluator_set(config: &EvaluateConfig) -> Result<EvaluatorSet, SetupFailure> {
        config.evaluator_set(Path::new("data"), &[], testing::scope().organism_id)
    }

    fn class(word: &str, names: &[&str]) -> BTreeMap<String, Vec<String>> {
        let names = names.iter().map(|name| (*name).to_owned()).collect();
        BTreeMap::from([(word.to_owned(), names)])
    }

    #[test]
    fn names_each_invalid_setting() {
        assert!(evaluator_set(&config()).is_ok());
        type Change = fn(&mut EvaluateConfig);
        let cases: [(Change, &str); 13] = [
            (|it| it.deadline_ms = 0, "evaluate.deadline_ms"),
            (|it| it.evaluators.push("oracle".into()), "evaluate.evaluators"),
            (|it| it.evaluators.push("git".into()), "evaluate.evaluators"),
            (|it| it.classes = class("landing", &["git"]), "evaluate.classes"),
            (|it| it.classes = class("land", &["oracle"]), "evaluate.classes"),
            (|it| it.classes = class("land", &["git", "git"]), "evaluate.classes"),
            (|it| it.git.source.clear(), "evaluate.git.source"),
            (|it| it.git.source = "--upload-pack=x".into(), "evaluate.git.source"),
            (|it| it.git.source = "ext::sh -c x".into(), "evaluate.git.source"),
            (|it| it.git.repository = "No Name".into(), "evaluate.git.repository"),
            (|it| it.git.allowed_paths.push("../x".into()), "evaluate.git"),
            (|it| it.evidence.runner_keys.clear(), "evaluate.evidence.runner_keys"),
            (|it| it.evidence.runner_keys.push("00".into()), "evaluate.evidence.runner_keys"),
        ];
        for (at, (change, key)) in cases.into_iter().enumerate() {
            let mut changed = config();
            change(&mut changed);
            let failure = evaluator_set(&changed).err().expect("refused").to_string();
            assert!(failure.starts_with(&format!("`{key}`")), "{at}: {failure}");
        }
    }

    #[test]
    fn judges_only_added_repositories_if_the_settings_name_only_hosts() {
        let mut config = EvaluateConfig { git: GitConfig::default(), ..config() };
        assert!(evaluator_set(&config).is_err());
        config.git.hosts.push(HostConfig { prefix: "/srv/git/".into(), ..HostConfig::default() });
        config.repositories.insert("shop".into(), Exceptions::default());
        let added = [("web", "/etc/web.git"), ("shop", "/srv/git/shop.git")];
        let added = added.map(|(name, url)| (name.parse().expect("a name"), Text::lossy(url)));
        assert_eq!(evaluator_set(&config).expect("a panel").repositories(&added.into()).expect("a list"), ["shop"]);
        config.git.allowed_paths.push("../x".into());
        assert!(evaluator_set(&config).is_err());
    }

    #[test]
    fn refuses_impact_without_git_and_with_invalid_settings() {
        type Change = fn(&mut EvaluateConfig);
        let cases: [(Change, &str); 7] = [
            (|it| drop(it.evaluators.remove(0)), "needs git beside it"),
            (|it| it.impact.hops = 4, "impact.hops"),
            (|it| it.impact.dependants_max = 1_001, "dependants_max"),
            (|it| it.impact.deadline_ms = 300_000, "impact.deadline_ms"),
            (|it| it.impact.guarded_paths.push("/a".into()), "\"/a\""),
            (
                |it| {
                    let web = it.repositories.entry("web".into()).or_default();
                    web.guarded_paths = Some(vec!["/b".into()]);
                },
                "\"/b\"",
            ),
            (|it| it.impact.program = "/nowhere".into(), "impact`: program"),
        ];
        for (change, says) in cases {
            let mut changed = config();
            changed.evaluators.push("impact".into());
            change(&mut changed);
            let failure = evaluator_set(&changed).err().expect("refused").to_string();
            assert!(failure.contains(says), "{failure}");
        }
    }

    #[test]
    fn the_sample_configuration_creates_its_evaluators() {
        let samples = Path::new("../deploy/config");
        let sources = Sources::none().file(samples.join("verifier.toml"));
        let mut config = load::<VerifierConfig>(&sources).expect("valid").evaluate;
        config.cedar.policies = samples.join("verifier.cedar");
        // The evaluator `http` needs a certificate, which the samples do not include.
        let for_releases = config.classes.remove("release_promote").expect("a sample");
        assert_eq!(for_releases, ["cedar", "http"]);
        assert_eq!(evaluator_set(&config).expect("a panel").names().count(), 3);
    }

    #[test]
    fn ignores_the_settings_of_unused_evaluators() {
        let mut bare = EvaluateConfig { evaluators: vec![], ..EvaluateConfig::default() };
        assert_eq!(evaluator_set(&bare).expect("a panel").names().count(), 0);
        bare.classes = class("land", &["git"]);
        assert!(evaluator_set(&bare).is_err());
        let mut one = config();
        one.classes = class("land", &["git"]);
        assert_eq!(evaluator_set(&one).expect("a panel").names().count(), 2);
    }

    #[test]
    fn refuses_each_invalid_attestation_setting() {
        let kind = "https://slsa.dev/provenance/v1";
        let good = || AttestationConfig {
            predicate_type: kind.into(),
            keys: vec![SigningKey::from_seed([8; 32]).public_key().to_string()],
            ..AttestationConfig::default()
        };
        let with = |attestations: Vec<AttestationConfig>| {
            let mut config = config();
            (config.evidence.receipts_min, config.evidence.attestations) = (0, attestations);
            config.evidence.runner_keys.clear();
            evaluator_set(&config).map(drop)
        };
        with(vec![good()]).expect("valid without receipts");
        let failure = with(vec![]).expect_err("no evidence is required").to_string();
        assert!(failure.contains("receipts_min"), "{failure}");
        type Change = fn(&mut AttestationConfig);
        let changes: [Change; 6] = [
            |it| it.predicate_type = "provenance".into(),
            |it| it.keys.clear(),
            |it| it.keys.push(it.keys[0].clone()),
            |it| it.signatures_min = 0,
            |it| it.signatures_min = 2,
            |it| drop(it.says.insert("result".into(), "PASSED".into())),
        ];
        for (at, change) in changes.into_iter().enumerate() {
            let mut changed = good();
            change(&mut changed);
            let failure = with(vec![changed]).expect_err("refused").to_string();
            let key = "`evaluate.evidence.attestations`";
            assert!(failure.starts_with(key), "{at}: {failure}");
        }
        assert!(with(vec![good(), good()]).is_err());
    }

    #[test]
    fn refuses_weak_and_repeated_runner_keys() {
        let mut twice = config();
        let runner = twice.evidence.runner_keys[0].clone();
        twice.evidence.runner_keys.push(runner);
        assert!(evaluator_set(&twice).is_err());
        let mut weak = config();
        weak.evidence.runner_keys = vec![format!("01{}", "00".repeat(31))];
        assert!(evaluator_set(&weak).is_err());
    }
}
