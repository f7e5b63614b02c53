//! Rules: the sentinel's checks of an intent before a GREEN.
//!
//! ```text
//!   intent, evidence held, times, ─┬▶ limits ────▶ satisfied · withholds · cannot judge
//!   earlier intents                └▶ tripwires ─▶ satisfied · trips (RED)
//! ```
//!
//! The judge in `verdict` calls these rules for each intent. An [`IntentLimit`] can only withhold an intent, and a
//! [`Tripwire`] can only demand a RED. So a limit on evidence never stops an agent, and an intent that trips a tripwire
//! is never merely withheld. An empty list of allowed resources allows nothing, and a tripwire without conditions never
//! trips.
//!
//! Rules read no clock. Every time comes from a proof, and is a time of the journal's clock (state time).
//! Rules remember nothing. The caller passes the earlier intents as [`EarlierIntents`].

use std::collections::BTreeSet;

use redlatch_types::limits::INTENT_TTL_MS_MAX;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::{ActionClass, Intent, RedScope, ResourceRef, ResourceScope, RiskClass, Text, Tier};
use redlatch_types::{AutonomyEpoch, ConstitutionEpoch, Digest, IntentDigest, Name, SubjectId};

use crate::outbox::RedRequest;

/// The rules of one sentinel, from its configuration file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JudgeRules {
    /// Rules that can only withhold.
    pub limits: Vec<IntentLimit>,
    /// Rules that can only demand a RED.
    pub tripwires: Vec<Tripwire>,
    /// Highest allowed age of the proof that an intent was frozen, in milliseconds. The age is measured at the
    /// highest state time that the sentinel knows.
    pub proof_age_ms_max: u64,
}

/// A rule that withholds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IntentLimit {
    /// The resource must be in one of these.
    Allowed(Vec<ResourceScope>),
    /// Like [`IntentLimit::Allowed`], but also allows the repositories that persons have added.
    AllowedOrAdded(AllowedOrAdded),
    /// The resource must be in none of these.
    Forbidden(Vec<ResourceScope>),
    /// The intent must name at least this many digests of evidence, and the sentinel must hold all
    /// of it.
    Evidence(usize),
    /// The intent must name at least this many digests of evidence. Other parties judge the
    /// evidence.
    NamedEvidence(usize),
    /// One subject may freeze at most this many intents within the window.
    Rate(Quota),
    /// One subject may get a GREEN for at most this many intents within the window.
    Budget(Quota),
    /// The risk may be at most this.
    Risk(RiskClass),
}

/// Resources that an intent may act on, and the refs and calls that are allowed in every added repository or realm.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllowedOrAdded {
    /// The resources that the rules name.
    pub scopes: Vec<ResourceScope>,
    /// The beginnings of the allowed refs and calls in an added repository or realm.
    pub ref_prefixes: Vec<Text>,
    /// The repositories whose addition is proven.
    pub repositories: BTreeSet<Name>,
}

impl AllowedOrAdded {
    /// Judges by `scopes`, like a plain list of allowed resources, with one exception. A landing, call or release
    /// in a realm that `scopes` does not name is allowed if its path has one of the `ref_prefixes`, and persons
    /// have added the realm.
    ///
    /// If that realm is not known to be added, there is no verdict. The proof of its addition may still wait for
    /// witnesses, and a WITHHELD would be final.
    fn judge(&self, input: &RuleInput<'_>) -> RuleFinding {
        let finding_by_scopes = IntentLimit::Allowed(self.scopes.clone()).judge(input);
        let payload = &input.intent.payload;
        let resource = payload.resource();
        if payload.land().is_none() && payload.call().is_none() && input.intent.promoted_manifest().is_none() {
            return finding_by_scopes;
        }
        let allows = |prefix: &Text| !prefix.as_str().is_empty() && resource.path().starts_with(prefix.as_str());
        let is_added = self.repositories.iter().any(|it| it.as_str() == resource.realm());
        let is_named = self.scopes.iter().any(|scope| scope.repository.as_str() == resource.realm());
        if !self.ref_prefixes.iter().any(allows) || is_named {
            return finding_by_scopes;
        }
        if is_added {
            finding("allowed-resources", RuleOutcome::Satisfied, "persons have added it")
        } else {
            finding("allowed-resources", RuleOutcome::CannotJudge, "the repository is not known to be added")
        }
    }
}

/// A number of intents within a window of state time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quota {
    /// Number of intents, the current one included.
    pub intents_max: usize,
    /// Milliseconds of state time, at most [`INTENT_TTL_MS_MAX`].
    pub window_ms: u64,
}

/// A forbidden combination of conditions. It demands a RED.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tripwire {
    /// Its name in findings.
    pub name: Name,
    /// The conditions. All of them must hold.
    pub when: Vec<TripCondition>,
    /// The scope to stop.
    pub scope: TripScope,
    /// What the stop does besides stopping the scope and raising the autonomy epoch.
    /// [`NegativeVerb::Rollback`] uses the rollback plan that the intent contains.
    pub verbs: Vec<NegativeVerb>,
}

/// One condition of a tripwire.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TripCondition {
    /// The intent's resource is in this scope.
    Resource(ResourceScope),
    /// The action has this class.
    Action(ActionClass),
    /// The risk is this or higher.
    RiskAtLeast(RiskClass),
    /// The tier is this or higher.
    TierAtLeast(Tier),
    /// The subject has a role in the intent.
    Involves(SubjectId),
    /// The intent names no evidence.
    WithoutEvidence,
    /// The subject froze more intents than this within the window.
    MoreThan(Quota),
}

/// What a tripwire stops, relative to the intent that trips it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TripScope {
    /// The intent. The mandate also covers its proposer.
    Intent,
    /// Its mission, or its proposer if it has no mission.
    Mission,
    /// Its proposer.
    Proposer,
    /// Its class of actions.
    ActionClass,
    /// Everything.
    Everything,
}

/// The epochs that the sentinel knows to be in force.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Epochs {
    /// Constitution version.
    pub constitution: ConstitutionEpoch,
    /// Autonomy epoch.
    pub autonomy: AutonomyEpoch,
}

/// The state times at which the earlier intents of one subject were frozen. Quotas count these.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EarlierIntents {
    /// The times of all judged intents.
    pub judged: Vec<u64>,
    /// The times of the intents that got a GREEN.
    pub green: Vec<u64>,
}

/// Everything that is known when an intent is judged.
#[derive(Debug, Clone, Copy)]
pub struct RuleInput<'a> {
    /// The frozen intent.
    pub intent: &'a Intent,
    /// State time of the freeze.
    pub frozen_at: u64,
    /// State time at which the windows of quotas end. This is the time of the freeze, or the
    /// current time if a rule is checked again.
    pub window_end: u64,
    /// When the nodes signed the proof of the freeze, by their clocks.
    pub proven_at: u64,
    /// The highest state time that the sentinel knows.
    pub now: u64,
    /// The epochs in force.
    pub epochs: Epochs,
    /// Digests of the evidence that the sentinel holds. It has computed them itself.
    pub evidence_held: &'a BTreeSet<Digest>,
    /// Earlier intents of the same proposer.
    pub earlier_intents: &'a EarlierIntents,
}

/// The result of one rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RuleOutcome {
    /// The rule has no objection.
    Satisfied,
    /// Information is missing or old. No verdict is possible.
    CannotJudge,
    /// The rule refuses permission.
    Withholds,
    /// The rule found harm.
    Trips,
}

/// The finding of one rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleFinding {
    /// The rule's name.
    pub rule: Name,
    /// The result.
    pub outcome: RuleOutcome,
    /// The reason, for people.
    pub text: Text,
}

/// A RED to be raised.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedDemand {
    /// The scope to stop.
    pub scope: RedScope,
    /// What the stop does besides stopping the scope and raising the autonomy epoch, in ascending order.
    pub verbs: Vec<NegativeVerb>,
    /// If a rollback is requested, the digest of the rollback plan that the intent contains.
    pub rollback_plan: Option<Digest>,
    /// The intent, if scope or plan refer to it.
    pub source: Option<IntentDigest>,
    /// The proposer of the intent that triggered it. `None` if no intent did.
    pub proposer: Option<SubjectId>,
    /// The reason, for people.
    pub reason: Text,
}

impl RedDemand {
    /// The request for the outbox. The caller generates the id and passes the state time.
    pub fn into_request(self, verdict_id: Digest, issued_at: u64) -> RedRequest {
        RedRequest {
            verdict_id,
            scope: self.scope,
            verbs: self.verbs,
            rollback_plan: self.rollback_plan,
            source: self.source,
            proposer: self.proposer,
            reason: self.reason,
            issued_at,
        }
    }
}

/// The result of all rules together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Conclusion {
    /// No rule objects.
    Green,
    /// No verdict is possible. The intent may be submitted again.
    CannotJudge(Text),
    /// At least one limit withholds, and no tripwire trips.
    Withheld(Text),
    /// At least one tripwire trips.
    Red(Vec<RedDemand>),
}

/// All findings and the conclusion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assessment {
    /// One finding per rule, in the order of the configuration.
    pub findings: Vec<RuleFinding>,
    /// The conclusion.
    pub conclusion: Conclusion,
}

impl JudgeRules {
    /// Checks an intent against every rule.
    pub fn assess(&self, input: &RuleInput<'_>) -> Assessment {
        let mut findings = vec![self.proof_age_finding(input), epochs_finding(input)];
        findings.extend(self.limits.iter().map(|limit| limit.judge(input)));
        let mut demands = Vec::new();
        for tripwire in &self.tripwires {
            let tripped = tripwire.trips(input);
            findings.push(tripwire.finding(tripped));
            if tripped {
                demands.push(tripwire.demand(input.intent));
            }
        }
        let conclusion = conclude(&findings, demands);
        Assessment { findings, conclusion }
    }

    /// Sets the repositories that persons are proven to have added.
    pub fn set_repositories(&mut self, repositories: &BTreeSet<Name>) {
        for limit in &mut self.limits {
            if let IntentLimit::AllowedOrAdded(allowed) = limit {
                allowed.repositories.clone_from(repositories);
            }
        }
    }

    /// Checks the age of the freeze proof. For an old proof there is no verdict. A WITHHELD would
    /// be final, and the old proof is not a fault of the intent.
    fn proof_age_finding(&self, input: &RuleInput<'_>) -> RuleFinding {
        let age = input.now.saturating_sub(input.proven_at);
        let bound = self.proof_age_ms_max;
        if age > bound {
            let text = format!("the freeze proof is {age} ms old, at most {bound} are allowed");
            return finding("freeze-proof", RuleOutcome::CannotJudge, &text);
        }
        if input.frozen_at > input.proven_at {
            let text = "the proof is older than the freeze";
            return finding("freeze-proof", RuleOutcome::CannotJudge, text);
        }
        finding("freeze-proof", RuleOutcome::Satisfied, "fresh")
    }
}

/// Adds a finding that does not come from the configured rules. It can only make the conclusion
/// stricter.
pub(crate) fn add_finding(conclusion: Conclusion, extra_finding: &RuleFinding) -> Conclusion {
    match (conclusion, extra_finding.outcome) {
        (Conclusion::Green | Conclusion::CannotJudge(_), RuleOutcome::Withholds | RuleOutcome::Trips) => {
            Conclusion::Withheld(extra_finding.text.clone())
        }
        (Conclusion::Green, RuleOutcome::CannotJudge) => Conclusion::CannotJudge(extra_finding.text.clone()),
        (conclusion, _) => conclusion,
    }
}

/// Combines the findings. A RED outweighs a WITHHELD, and a WITHHELD outweighs a missing verdict.
fn conclude(findings: &[RuleFinding], demands: Vec<RedDemand>) -> Conclusion {
    let first = |outcome| findings.iter().find(|it| it.outcome == outcome);
    if !demands.is_empty() {
        Conclusion::Red(demands)
    } else if let Some(finding) = first(RuleOutcome::Withholds) {
        Conclusion::Withheld(finding.text.clone())
    } else if let Some(finding) = first(RuleOutcome::CannotJudge) {
        Conclusion::CannotJudge(finding.text.clone())
    } else {
        Conclusion::Green
    }
}

/// Whether the intent can never be carried out, because it has expired or its epoch has ended.
fn has_intent_ended(input: &RuleInput<'_>) -> bool {
    let intent = input.intent;
    let epochs = input.epochs;
    input.now >= intent.expires_at
        || intent.constitution_epoch < epochs.constitution
        || intent.autonomy_epoch < epochs.autonomy
}

/// Whether the intent can still be carried out under the epochs in force.
fn epochs_finding(input: &RuleInput<'_>) -> RuleFinding {
    let intent = input.intent;
    let in_force = input.epochs;
    let named = Epochs { constitution: intent.constitution_epoch, autonomy: intent.autonomy_epoch };
    let has_ended = named.constitution < in_force.constitution || named.autonomy < in_force.autonomy;
    let (outcome, text) = if input.now >= intent.expires_at {
        (RuleOutcome::Withholds, "the intent has expired")
    } else if has_ended {
        (RuleOutcome::Withholds, "frozen under an epoch that has ended")
    } else if named != in_force {
        (RuleOutcome::CannotJudge, "frozen under an epoch that the sentinel does not know yet")
    } else {
        (RuleOutcome::Satisfied, "current")
    };
    finding("epochs", outcome, text)
}

impl IntentLimit {
    fn judge(&self, input: &RuleInput<'_>) -> RuleFinding {
        let intent = input.intent;
        let (rule, objection) = match self {
            IntentLimit::Allowed(scopes) => {
                let is_allowed = |resource: ResourceRef| scopes.iter().any(|scope| resource.covered_by(scope));
                let inside = resources(intent).all(is_allowed);
                let text = || format!("{} is not in an allowed resource", describe(intent));
                ("allowed-resources", (!inside).then(text))
            }
            IntentLimit::AllowedOrAdded(allowed) => return allowed.judge(input),
            IntentLimit::Forbidden(scopes) => {
                let inside = scopes.iter().any(|scope| touches(scope, intent));
                let text = || format!("{} is in a forbidden resource", describe(intent));
                ("forbidden-resources", inside.then(text))
            }
            IntentLimit::Evidence(at_least) => ("evidence", evidence_missing(input, *at_least)),
            IntentLimit::NamedEvidence(at_least) => ("evidence", evidence_unnamed(input, *at_least)),
            IntentLimit::Rate(quota) => {
                ("rate", quota.objection_if_exceeded("frozen", &input.earlier_intents.judged, input))
            }
            IntentLimit::Budget(quota) => {
                let text = quota.objection_if_exceeded("given GREEN", &input.earlier_intents.green, input);
                ("budget", text)
            }
            IntentLimit::Risk(highest) => {
                let text = || format!("risk {} is above {highest}", intent.risk);
                ("risk", (intent.risk > *highest).then(text))
            }
        };
        match objection {
            Some(text) => finding(rule, RuleOutcome::Withholds, &text),
            None => finding(rule, RuleOutcome::Satisfied, "within bounds"),
        }
    }
}

/// The objection if the intent names too little evidence, or names evidence that the sentinel does not hold.
fn evidence_missing(input: &RuleInput<'_>, at_least: usize) -> Option<String> {
    evidence_unnamed(input, at_least).or_else(|| {
        let mut named = input.intent.evidence.iter();
        let missing = named.find(|it| !input.evidence_held.contains(it))?;
        Some(format!("evidence {missing} is not held"))
    })
}

/// The objection if the intent names fewer than `at_least` different pieces of evidence.
fn evidence_unnamed(input: &RuleInput<'_>, at_least: usize) -> Option<String> {
    let named: BTreeSet<_> = input.intent.evidence.iter().collect();
    let found = named.len();
    (found < at_least).then(|| format!("{found} pieces of evidence, {at_least} are needed"))
}

impl Quota {
    /// Whether the judged intent exceeds the quota, together with the intents frozen at the times in `earlier`.
    fn is_exceeded(&self, earlier: &[u64], input: &RuleInput<'_>) -> bool {
        let window = self.window_ms.min(INTENT_TTL_MS_MAX);
        let start = input.window_end.saturating_sub(window);
        let all = earlier.iter().chain([&input.frozen_at]);
        // An intent that was frozen at the end of the window counts even if the window has length 0.
        let within = all.filter(|at| **at > start || **at == input.window_end);
        within.count() > self.intents_max
    }

    /// The objection if the quota is exceeded.
    fn objection_if_exceeded(&self, what: &str, earlier: &[u64], input: &RuleInput<'_>) -> Option<String> {
        let subject = &input.intent.proposer_subject_id;
        let Quota { intents_max, window_ms } = self;
        self.is_exceeded(earlier, input)
            .then(|| format!("{subject} has more than {intents_max} intents {what} in {window_ms} ms"))
    }
}

impl Tripwire {
    fn trips(&self, input: &RuleInput<'_>) -> bool {
        !self.when.is_empty() && self.when.iter().all(|condition| condition.holds(input))
    }

    /// Whether the tripwire still trips for the same intent now. A tripwire with a quota trips as long as
    /// that quota is exceeded in the present window. A tripwire without a quota stops tripping when the intent
    /// has expired, or its epoch has ended.
    pub(crate) fn still_trips(&self, input: &RuleInput<'_>) -> bool {
        let has_quota = self.windows().next().is_some();
        (has_quota || !has_intent_ended(input)) && self.trips(input)
    }

    /// The windows of this tripwire's quotas.
    pub(crate) fn windows(&self) -> impl Iterator<Item = u64> {
        self.when.iter().filter_map(|condition| match condition {
            TripCondition::MoreThan(quota) => Some(quota.window_ms),
            TripCondition::Resource(..)
            | TripCondition::Action(..)
            | TripCondition::RiskAtLeast(..)
            | TripCondition::TierAtLeast(..)
            | TripCondition::Involves(..)
            | TripCondition::WithoutEvidence => None,
        })
    }

    fn finding(&self, tripped: bool) -> RuleFinding {
        let (outcome, text) = if tripped {
            (RuleOutcome::Trips, "the forbidden combination is present")
        } else {
            (RuleOutcome::Satisfied, "not met")
        };
        RuleFinding { rule: self.name.clone(), outcome, text: Text::lossy(text) }
    }

    /// The RED that this tripwire demands for an intent.
    pub(crate) fn demand(&self, intent: &Intent) -> RedDemand {
        let mut verbs = self.verbs.clone();
        verbs.sort();
        verbs.dedup();
        let rollback = verbs.contains(&NegativeVerb::Rollback);
        let names_intent = rollback || self.scope == TripScope::Intent;
        RedDemand {
            scope: self.scope.of(intent),
            source: names_intent.then(|| intent.digest()),
            rollback_plan: rollback.then(|| intent.rollback.digest(&intent.payload)),
            verbs,
            proposer: Some(intent.proposer_subject_id.clone()),
            reason: Text::lossy(&format!("tripwire {}: {}", self.name, describe(intent))),
        }
    }
}

impl TripCondition {
    fn holds(&self, input: &RuleInput<'_>) -> bool {
        let intent = input.intent;
        match self {
            TripCondition::Resource(scope) => touches(scope, intent),
            TripCondition::Action(class) => intent.classes().any(|it| it == *class),
            TripCondition::RiskAtLeast(risk) => intent.risk >= *risk,
            TripCondition::TierAtLeast(tier) => intent.tier >= *tier,
            TripCondition::Involves(subject) => intent.involves(subject),
            TripCondition::WithoutEvidence => intent.evidence.is_empty(),
            TripCondition::MoreThan(quota) => quota.is_exceeded(&input.earlier_intents.judged, input),
        }
    }
}

impl TripScope {
    fn of(self, intent: &Intent) -> RedScope {
        let proposer = RedScope::Subject(intent.proposer_subject_id.clone());
        match self {
            TripScope::Intent => RedScope::Intent(intent.digest()),
            TripScope::Mission => intent.mission_id.clone().map_or(proposer, RedScope::Mission),
            TripScope::Proposer => proposer,
            TripScope::ActionClass => RedScope::ActionClass(intent.action),
            TripScope::Everything => RedScope::Everything,
        }
    }
}

/// Whether any of the intent's `resources` is in `scope`. A scope with an empty prefix matches nothing.
fn touches(scope: &ResourceScope, intent: &Intent) -> bool {
    resources(intent).any(|it| it.covered_by(scope))
}

/// The resources of the action and of the actions that it bundles, as an admission bundles a key and a grant.
fn resources(intent: &Intent) -> impl Iterator<Item = ResourceRef> {
    let parts = intent.payload.parts().into_iter().map(|it| it.resource());
    std::iter::once(intent.payload.resource()).chain(parts)
}

/// The intent's action and resource, for people.
fn describe(intent: &Intent) -> String {
    let resource = intent.payload.resource();
    format!("{} on {} in {}", intent.action, resource.path(), resource.realm())
}

pub(crate) fn finding(rule: &str, outcome: RuleOutcome, text: &str) -> RuleFinding {
    RuleFinding {
        rule: Name::new(rule).expect("the names of built-in rules must be valid"),
        outcome,
        text: Text::lossy(text),
    }
}
