//! The section `[rules]` of the configuration, and its conversion to [`redlatch_watch::JudgeRules`].
//!
//! The sentinel judges each frozen intent by these rules. It withholds its GREEN from an intent that exceeds a limit,
//! such as the highest risk. It raises a RED if an intent meets all conditions of a tripwire.
//!
//! Values are spelled as in records (`land`, `high`, `A3`, `fence_epoch`). A resource is written
//! `repository:ref-prefix`. The sentinel reads the rules when it starts, and refuses to start if a rule is invalid.

use std::collections::BTreeSet;
use std::path::PathBuf;

use redlatch_base::setup::SetupFailure;
use redlatch_link::prefix::Realms;
use redlatch_types::limits::VERDICT_TTL_MS_MAX;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::{ActionClass, ResourceScope, RiskClass, Text, Tier};
use redlatch_types::sentinel_rules::EVERY_ADDED;
use redlatch_types::{Name, SubjectId};
use redlatch_watch::JudgeRules;
use redlatch_watch::rules::{AllowedOrAdded, IntentLimit, Quota, TripCondition, TripScope, Tripwire};
use serde::{Deserialize, Serialize};

/// The section `[rules]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct RulesConfig {
    /// The sentinel gives no verdict if the proof that the intent is frozen is older than this, in milliseconds of
    /// state time.
    pub proof_age_ms_max: u64,
    /// Lifetime of a verdict in milliseconds of state time. At most ten minutes.
    pub verdict_ttl_ms: u64,
    /// Resources that an intent may act on, as `repository:ref-prefix`. An empty list allows
    /// nothing. The repository `*` means every repository that persons have added.
    pub allowed: Vec<String>,
    /// Resources that no intent may act on.
    pub forbidden: Vec<String>,
    /// The highest risk that can get a GREEN: `low`, `medium` or `high`.
    pub risk_max: String,
    /// An intent must name at least this many digests of evidence. Verifiers and policy clauses check
    /// the evidence itself.
    pub evidence_min: usize,
    /// A file of Cedar policies that must also permit an intent. If the path is empty, no Cedar policy applies.
    pub policies: PathBuf,
    /// How many intents a subject may freeze in a period.
    pub rate: QuotaConfig,
    /// How many intents of a subject may get a GREEN in a period.
    pub budget: QuotaConfig,
    /// Combinations of conditions. An intent that meets all conditions of one entry raises a RED.
    pub tripwires: Vec<TripwireConfig>,
}

impl Default for RulesConfig {
    fn default() -> RulesConfig {
        RulesConfig {
            proof_age_ms_max: 60_000,
            verdict_ttl_ms: VERDICT_TTL_MS_MAX,
            allowed: Vec::new(),
            forbidden: Vec::new(),
            risk_max: RiskClass::High.word().to_owned(),
            evidence_min: 0,
            policies: PathBuf::new(),
            rate: QuotaConfig::default(),
            budget: QuotaConfig::default(),
            tripwires: Vec::new(),
        }
    }
}

impl RulesConfig {
    /// Returns a message for each rule that can never take effect. The message says how to correct the rule.
    pub fn flaws(&self) -> Vec<String> {
        let allowed = || self.allowed.iter().map(String::as_str);
        let repositories = allowed().filter_map(|rule| rule.split_once(':')).map(|(repository, _)| repository);
        let realms = if allowed().any(|it| it.starts_with(EVERY_ADDED)) {
            // Persons can add a repository of any name, so a rule about an unlisted repository may take effect later.
            Realms::of_rules(allowed())
        } else {
            // A rule about a repository that `allowed` does not list is reported as a flaw.
            Realms::of_rules(allowed()).only(repositories)
        };
        let tripwires = self.tripwires.iter();
        let prefix_flaws = (self.allowed.iter().map(|it| ("allowed", it)))
            .chain(self.forbidden.iter().map(|it| ("forbidden", it)))
            .chain(tripwires.clone().map(|it| ("tripwires", &it.resource)))
            .filter_map(|(key, rule)| Some(format!("`rules.{key}`: {}", realms.flaw(rule)?)));
        let quota_flaws = [("rate", self.rate), ("budget", self.budget)]
            .into_iter()
            .chain(tripwires.map(|tripwire| ("tripwires.more_than", tripwire.more_than)))
            .filter(|(_, quota)| quota.intents_max > 0 && quota.window_ms == 0)
            .map(|(key, _)| format!("`rules.{key}`: intents_max counts nothing without a period: set window_ms"));
        prefix_flaws.chain(quota_flaws).collect()
    }
}

/// A number of intents within a period. A period of 0 switches the rule off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct QuotaConfig {
    /// The number of intents.
    pub intents_max: usize,
    /// The period in milliseconds of state time.
    pub window_ms: u64,
}

/// One entry of `[[rules.tripwires]]`. A condition that is empty, false or 0 is not used. The tripwire raises a RED
/// if an intent meets all other conditions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct TripwireConfig {
    /// The name by which the sentinel's findings refer to this tripwire.
    pub name: String,
    /// What the RED stops: `intent`, `mission`, `proposer`, `action_class` or `everything`.
    pub scope: String,
    /// What the RED orders in addition to freeze and fence, for example `rollback`.
    pub verbs: Vec<String>,
    /// The intent acts on this resource, or on one below it.
    pub resource: String,
    /// The intent's class of action.
    pub action: String,
    /// The intent's risk is at least this.
    pub risk_at_least: String,
    /// The intent's tier is at least this.
    pub tier_at_least: String,
    /// This subject has a role in the intent.
    pub involves: String,
    /// The intent names no evidence.
    pub without_evidence: bool,
    /// The proposer froze more than this number of intents within this period.
    pub more_than: QuotaConfig,
}

/// Converts the configured rules.
pub fn rules(config: &RulesConfig) -> Result<JudgeRules, SetupFailure> {
    let mut limits = vec![
        allowed_limit(&config.allowed)?,
        IntentLimit::Forbidden(resources("rules.forbidden", &config.forbidden)?),
        IntentLimit::Risk(risk("rules.risk_max", &config.risk_max)?),
    ];
    limits.extend((config.evidence_min > 0).then_some(IntentLimit::NamedEvidence(config.evidence_min)));
    limits.extend(config.rate.quota().map(IntentLimit::Rate));
    limits.extend(config.budget.quota().map(IntentLimit::Budget));
    if config.proof_age_ms_max == 0 || config.verdict_ttl_ms == 0 {
        let key = "rules.proof_age_ms_max, rules.verdict_ttl_ms";
        return Err(SetupFailure::setting(key, "must be above 0"));
    }
    let tripwires = config.tripwires.iter().map(tripwire);
    Ok(JudgeRules {
        limits,
        tripwires: tripwires.collect::<Result<_, _>>()?,
        proof_age_ms_max: config.proof_age_ms_max,
    })
}

/// Converts the entries of `rules.allowed` to one limit. An entry that begins with `*:` allows its ref prefix in every
/// repository that persons have added. Those repositories are not known yet, so their set starts empty.
fn allowed_limit(entries: &[String]) -> Result<IntentLimit, SetupFailure> {
    let key = "rules.allowed";
    let (wildcard_entries, named_entries): (Vec<String>, Vec<String>) =
        entries.iter().cloned().partition(|it| it.starts_with(EVERY_ADDED));
    let scopes = resources(key, &named_entries)?;
    if wildcard_entries.is_empty() {
        return Ok(IntentLimit::Allowed(scopes));
    }
    let prefixes = wildcard_entries.iter().map(|entry| Text::new(&entry[EVERY_ADDED.len()..]));
    let ref_prefixes = prefixes.collect::<Result<_, _>>();
    Ok(IntentLimit::AllowedOrAdded(AllowedOrAdded {
        scopes,
        ref_prefixes: ref_prefixes.map_err(|error| SetupFailure::setting(key, error.to_string()))?,
        repositories: BTreeSet::new(),
    }))
}

impl QuotaConfig {
    /// Returns `None` if the rule is switched off.
    fn quota(self) -> Option<Quota> {
        (self.window_ms > 0).then_some(Quota { intents_max: self.intents_max, window_ms: self.window_ms })
    }
}

fn tripwire(config: &TripwireConfig) -> Result<Tripwire, SetupFailure> {
    let key = "rules.tripwires";
    let bad = |error: &dyn std::fmt::Display| SetupFailure::setting(key, error.to_string());
    let name = Name::new(&config.name).map_err(|error| bad(&error))?;
    let scope = match config.scope.as_str() {
        "intent" => TripScope::Intent,
        "mission" => TripScope::Mission,
        "proposer" => TripScope::Proposer,
        "action_class" => TripScope::ActionClass,
        "everything" => TripScope::Everything,
        other => return Err(bad(&format!("{name}: {other:?} is not a scope"))),
    };
    let when = conditions(config)?;
    if when.is_empty() {
        return Err(bad(&format!("{name} has no condition, so it would never trip")));
    }
    let verbs = config.verbs.iter().map(|text| {
        NegativeVerb::from_word(text).ok_or_else(|| bad(&format!("{name}: {text:?} is not a negative verb")))
    });
    Ok(Tripwire { verbs: verbs.collect::<Result<_, _>>()?, name, when, scope })
}

fn conditions(config: &TripwireConfig) -> Result<Vec<TripCondition>, SetupFailure> {
    let key = "rules.tripwires";
    let mut when = Vec::new();
    if !config.resource.is_empty() {
        when.push(TripCondition::Resource(resource(key, &config.resource)?));
    }
    if !config.action.is_empty() {
        let found = ActionClass::ALL.iter().find(|it| it.word() == config.action);
        when.push(TripCondition::Action(*require_known(key, &config.action, found)?));
    }
    if !config.risk_at_least.is_empty() {
        when.push(TripCondition::RiskAtLeast(risk(key, &config.risk_at_least)?));
    }
    if !config.tier_at_least.is_empty() {
        let found = Tier::ALL.iter().find(|it| it.word() == config.tier_at_least);
        when.push(TripCondition::TierAtLeast(*require_known(key, &config.tier_at_least, found)?));
    }
    if !config.involves.is_empty() {
        let subject = config.involves.parse::<SubjectId>().ok();
        when.push(TripCondition::Involves(require_known(key, &config.involves, subject)?));
    }
    if config.without_evidence {
        when.push(TripCondition::WithoutEvidence);
    }
    when.extend(config.more_than.quota().map(TripCondition::MoreThan));
    Ok(when)
}

/// Returns the value that a lookup of `text` has found, or an error about the setting `key` if the lookup has failed.
fn require_known<T>(key: &'static str, text: &str, found: Option<T>) -> Result<T, SetupFailure> {
    found.ok_or_else(|| SetupFailure::setting(key, format!("unknown value {text:?}")))
}

fn risk(key: &'static str, text: &str) -> Result<RiskClass, SetupFailure> {
    let found = RiskClass::ALL.iter().find(|it| it.word() == text);
    require_known(key, text, found).copied()
}

fn resources(key: &'static str, texts: &[String]) -> Result<Vec<ResourceScope>, SetupFailure> {
    texts.iter().map(|text| resource(key, text)).collect()
}

fn resource(key: &'static str, text: &str) -> Result<ResourceScope, SetupFailure> {
    let parts = text.split_once(':').and_then(|(repository, prefix)| {
        let ref_prefix = Text::new(prefix).ok().filter(|_| !prefix.is_empty())?;
        Some(ResourceScope { repository: Name::new(repository).ok()?, ref_prefix })
    });
    parts.ok_or_else(|| {
        let what = format!("{text:?} is not repository:ref-prefix, e.g. demo:refs/heads/");
        SetupFailure::setting(key, what)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tripwire_config() -> TripwireConfig {
        TripwireConfig {
            name: "bare-main".into(),
            scope: "proposer".into(),
            verbs: vec!["revoke".into()],
            resource: "demo:refs/heads/main".into(),
            without_evidence: true,
            ..TripwireConfig::default()
        }
    }

    #[test]
    fn allows_nothing_by_default_and_reads_tripwires() {
        let defaults = rules(&RulesConfig::default()).unwrap();
        assert_eq!(defaults.limits[0], IntentLimit::Allowed(Vec::new()));
        let config = RulesConfig { tripwires: vec![tripwire_config()], ..RulesConfig::default() };
        let tripwire = &rules(&config).unwrap().tripwires[0];
        assert_eq!(tripwire.scope, TripScope::Proposer);
        assert_eq!(tripwire.verbs, [NegativeVerb::Revoke]);
        assert_eq!(tripwire.when.len(), 2);
    }

    #[test]
    fn names_the_rule_setting_that_is_invalid() {
        type Change = fn(&mut RulesConfig);
        let changes: [(Change, &str); 7] = [
            (|it| it.allowed.push("demo".into()), "rules.allowed"),
            (|it| it.allowed.push("demo:".into()), "rules.allowed"),
            (|it| it.forbidden.push("No:refs/".into()), "rules.forbidden"),
            (|it| it.risk_max = "huge".into(), "rules.risk_max"),
            (|it| it.verdict_ttl_ms = 0, "rules.proof_age_ms_max"),
            (|it| it.tripwires[0].verbs = vec!["land".into()], "rules.tripwires"),
            (
                |it| {
                    it.tripwires[0].resource.clear();
                    it.tripwires[0].without_evidence = false;
                },
                "rules.tripwires",
            ),
        ];
        for (at, (change, key)) in changes.into_iter().enumerate() {
            let mut config = RulesConfig { tripwires: vec![tripwire_config()], ..RulesConfig::default() };
            change(&mut config);
            let failure = rules(&config).expect_err("the setting must be refused").to_string();
            assert!(failure.starts_with(&format!("`{key}")), "{at}: {failure}");
        }
    }

    #[test]
    fn names_each_rule_that_can_never_take_effect() {
        let mut config = RulesConfig {
            allowed: vec!["demo:refs/heads/".into(), "stage:channels/".into()],
            forbidden: vec!["demo:refs/heads/release/".into(), "stage:main".into()],
            tripwires: vec![tripwire_config(), TripwireConfig::default()],
            ..RulesConfig::default()
        };
        assert_eq!(config.flaws(), [""; 0]);
        config.allowed.push("shop:refs/heads/*".into());
        config.forbidden.push("demo:main".into());
        config.tripwires[0].resource = "dmeo:refs/heads/main".into();
        config.budget.intents_max = 5;
        let flaws = config.flaws();
        let keys: Vec<_> = flaws.iter().filter_map(|it| it.split('`').nth(1)).collect();
        assert_eq!(keys, ["rules.allowed", "rules.forbidden", "rules.tripwires", "rules.budget"]);
    }
}
