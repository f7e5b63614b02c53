//! Rules: the sentinel's checks of an intent before a GREEN.
//!
//! ```text
//!   intent, evidence held, times, ─┬▶ limits ────▶ satisfied · withholds · cannot judge
//!   earlier intents                └▶ tripwires ─▶ satisfied · trips (RED)
//! ```
//!
//! The judge in `verdict` calls these rules for each intent. A [`Limit`] can only withhold an intent, and a
//! [`Tripwire`] can only *trip*, which means that it calls for a RED. So a limit on evidence never stops an agent,
//! and an intent that trips a tripwire is never merely withheld. An empty list of allowed resources allows nothing,
//! and a tripwire without conditions never trips.
//!
//! A subject *freezes* an intent when it has the journal store the intent. A *case* here is one intent, with
//! everything that the rules need to judge it.
//!
//! Rules read no clock. Every time is *state time*, the journal's clock, and comes from a proof.
//! Rules remember nothing. The caller passes the earlier intents as [`EarlierIntents`].

use std::collections::BTreeSet;

use redlatch_types::limits::INTENT_TTL_MS_MAX;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::{ActionClass, Intent, RedScope, ResourceRef, ResourceScope, RiskClass, Text, Tier};
use redlatch_types::{AutonomyEpoch, ConstitutionEpoch, Digest, IntentDigest, Name, SubjectId};

use crate::outbox::RedRequest;

/// The rules of one sentinel, from its configuration file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rules {
    /// Rules that can only withhold.
    pub limits: Vec<Limit>,
    /// Rules that can only call RED.
    pub tripwires: Vec<Tripwire>,
    /// Highest allowed age of the proof that an intent was frozen, in milliseconds. The age is measured at the
    /// highest state time that the sentinel knows.
    pub proof_age_ms_max: u64,
}

/// A rule that withholds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Limit {
    /// The resource must be in one of these.
    Allowed(Vec<ResourceScope>),
    /// Like [`Limit::Allowed`], but also allows the repositories that persons have added.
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
    fn judge(&self, case: &Case<'_>) -> Finding {
        let finding_by_scopes = Limit::Allowed(self.scopes.clone()).judge(case);
        let payload = &case.intent.payload;
        let resource = payload.resource();
        if payload.land().is_none() && payload.call().is_none() && case.intent.promoted_manifest().is_none() {
            return finding_by_scopes;
        }
        let allows = |it: &Text| !it.as_str().is_empty() && resource.path().starts_with(it.as_str());
        let is_added = self.repositories.iter().any(|it| it.as_str() == resource.realm());
        let is_named = self.scopes.iter().any(|it| it.repository.as_str() == resource.realm());
        if !self.ref_prefixes.iter().any(allows) || is_named {
            return finding_by_scopes;
        }
        if is_added {
            finding("allowed-resources", Outcome::Satisfied, "persons have added it")
        } else {
            finding("allowed-resources", Outcome::CannotJudge, "the repository is not known to be added")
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

/// A forbidden combination of conditions. It calls RED.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tripwire {
    /// Its name in findings.
    pub name: Name,
    /// The conditions. All of them must hold.
    pub when: Vec<Condition>,
    /// The scope to stop.
    pub scope: TripScope,
    /// What the stop does besides freezing the scope and raising the autonomy epoch (*fencing*).
    /// [`NegativeVerb::Rollback`] uses the rollback plan that the intent contains.
    pub verbs: Vec<NegativeVerb>,
}

/// One condition of a tripwire.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Condition {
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
pub struct Case<'a> {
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
pub enum Outcome {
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
pub struct Finding {
    /// The rule's name.
    pub rule: Name,
    /// The result.
    pub outcome: Outcome,
    /// The reason, for people.
    pub text: Text,
}

/// A RED to be raised.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedCall {
    /// The scope to stop.
    pub scope: RedScope,
    /// Verbs in addition to freeze and fence, in ascending order.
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

impl RedCall {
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
    Red(Vec<RedCall>),
}

/// All findings and the conclusion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assessment {
    /// One finding per rule, in the order of the configuration.
    pub findings: Vec<Finding>,
    /// The conclusion.
    pub conclusion: Conclusion,
}

impl Rules {
    /// Checks `case` against every rule.
    pub fn assess(&self, case: &Case<'_>) -> Assessment {
        let mut findings = vec![self.proof_is_fresh(case), is_current(case)];
        findings.extend(self.limits.iter().map(|limit| limit.judge(case)));
        let mut calls = Vec::new();
        for wire in &self.tripwires {
            let tripped = wire.trips(case);
            findings.push(wire.finding(tripped));
            if tripped {
                calls.push(wire.call(case.intent));
            }
        }
        let conclusion = conclude(&findings, calls);
        Assessment { findings, conclusion }
    }

    /// Sets the repositories that persons are proven to have added.
    pub fn set_repositories(&mut self, repositories: &BTreeSet<Name>) {
        for limit in &mut self.limits {
            if let Limit::AllowedOrAdded(allowed) = limit {
                allowed.repositories.clone_from(repositories);
            }
        }
    }

    /// Checks the age of the freeze proof. For an old proof there is no verdict. A WITHHELD would
    /// be final, and the old proof is not a fault of the intent.
    fn proof_is_fresh(&self, case: &Case<'_>) -> Finding {
        let age = case.now.saturating_sub(case.proven_at);
        let bound = self.proof_age_ms_max;
        if age > bound {
            let text = format!("the freeze proof is {age} ms old, at most {bound} are allowed");
            return finding("freeze-proof", Outcome::CannotJudge, &text);
        }
        if case.frozen_at > case.proven_at {
            let text = "the proof is older than the freeze";
            return finding("freeze-proof", Outcome::CannotJudge, text);
        }
        finding("freeze-proof", Outcome::Satisfied, "fresh")
    }
}

/// Adds a finding that does not come from the configured rules. It can only make the conclusion
/// stricter.
pub(crate) fn add_finding(conclusion: Conclusion, extra_finding: &Finding) -> Conclusion {
    match (conclusion, extra_finding.outcome) {
        (Conclusion::Green | Conclusion::CannotJudge(_), Outcome::Withholds | Outcome::Trips) => {
            Conclusion::Withheld(extra_finding.text.clone())
        }
        (Conclusion::Green, Outcome::CannotJudge) => Conclusion::CannotJudge(extra_finding.text.clone()),
        (conclusion, _) => conclusion,
    }
}

/// Combines the findings. A RED outweighs a WITHHELD, and a WITHHELD outweighs a missing verdict.
fn conclude(findings: &[Finding], calls: Vec<RedCall>) -> Conclusion {
    let first = |outcome| findings.iter().find(|f| f.outcome == outcome);
    if !calls.is_empty() {
        Conclusion::Red(calls)
    } else if let Some(finding) = first(Outcome::Withholds) {
        Conclusion::Withheld(finding.text.clone())
    } else if let Some(finding) = first(Outcome::CannotJudge) {
        Conclusion::CannotJudge(finding.text.clone())
    } else {
        Conclusion::Green
    }
}

/// Whether the intent can never be carried out, because it has expired or its epoch has ended.
fn is_over(case: &Case<'_>) -> bool {
    let intent = case.intent;
    let epochs = case.epochs;
    case.now >= intent.expires_at
        || intent.constitution_epoch < epochs.constitution
        || intent.autonomy_epoch < epochs.autonomy
}

/// Whether the intent can still be carried out under the epochs in force.
fn is_current(case: &Case<'_>) -> Finding {
    let intent = case.intent;
    let in_force = case.epochs;
    let named = Epochs { constitution: intent.constitution_epoch, autonomy: intent.autonomy_epoch };
    let has_ended = named.constitution < in_force.constitution || named.autonomy < in_force.autonomy;
    let (outcome, text) = if case.now >= intent.expires_at {
        (Outcome::Withholds, "the intent has expired")
    } else if has_ended {
        (Outcome::Withholds, "frozen under an epoch that has ended")
    } else if named != in_force {
        (Outcome::CannotJudge, "frozen under an epoch that the sentinel does not know yet")
    } else {
        (Outcome::Satisfied, "current")
    };
    finding("epochs", outcome, text)
}

impl Limit {
    fn judge(&self, case: &Case<'_>) -> Finding {
        let intent = case.intent;
        let (rule, objection) = match self {
            Limit::Allowed(scopes) => {
                let is_allowed = |it: ResourceRef| scopes.iter().any(|s| it.covered_by(s));
                let inside = resources(intent).all(is_allowed);
                let text = || format!("{} is not in an allowed resource", describe(intent));
                ("allowed-resources", (!inside).then(text))
            }
            Limit::AllowedOrAdded(allowed) => return allowed.judge(case),
            Limit::Forbidden(scopes) => {
                let inside = scopes.iter().any(|s| is_in(s, intent));
                let text = || format!("{} is in a forbidden resource", describe(intent));
                ("forbidden-resources", inside.then(text))
            }
            Limit::Evidence(at_least) => ("evidence", evidence_missing(case, *at_least)),
            Limit::NamedEvidence(at_least) => ("evidence", evidence_unnamed(case, *at_least)),
            Limit::Rate(quota) => ("rate", quota.exceeded("frozen", &case.earlier_intents.judged, case)),
            Limit::Budget(quota) => {
                let text = quota.exceeded("given GREEN", &case.earlier_intents.green, case);
                ("budget", text)
            }
            Limit::Risk(highest) => {
                let text = || format!("risk {} is above {highest}", intent.risk);
                ("risk", (intent.risk > *highest).then(text))
            }
        };
        match objection {
            Some(text) => finding(rule, Outcome::Withholds, &text),
            None => finding(rule, Outcome::Satisfied, "within bounds"),
        }
    }
}

/// The objection if the intent names too little evidence, or names evidence that the sentinel does not hold.
fn evidence_missing(case: &Case<'_>, at_least: usize) -> Option<String> {
    evidence_unnamed(case, at_least).or_else(|| {
        let mut named = case.intent.evidence.iter();
        let missing = named.find(|d| !case.evidence_held.contains(d))?;
        Some(format!("evidence {missing} is not held"))
    })
}

/// The objection if the intent names fewer than `at_least` different pieces of evidence.
fn evidence_unnamed(case: &Case<'_>, at_least: usize) -> Option<String> {
    let named: BTreeSet<_> = case.intent.evidence.iter().collect();
    let found = named.len();
    (found < at_least).then(|| format!("{found} pieces of evidence, {at_least} are needed"))
}

impl Quota {
    /// Whether the judged intent exceeds the quota, together with the intents frozen at the times in `earlier`.
    fn is_exceeded(&self, earlier: &[u64], case: &Case<'_>) -> bool {
        let window = self.window_ms.min(INTENT_TTL_MS_MAX);
        let start = case.window_end.saturating_sub(window);
        let all = earlier.iter().chain([&case.frozen_at]);
        // An intent that was frozen at the end of the window counts even if the window has length 0.
        let within = all.filter(|at| **at > start || **at == case.window_end);
        within.count() > self.intents_max
    }

    /// The objection if the quota is exceeded.
    fn exceeded(&self, what: &str, earlier: &[u64], case: &Case<'_>) -> Option<String> {
        let subject = &case.intent.proposer_subject_id;
        let Quota { intents_max, window_ms } = self;
        self.is_exceeded(earlier, case)
            .then(|| format!("{subject} has more than {intents_max} intents {what} in {window_ms} ms"))
    }
}

impl Tripwire {
    fn trips(&self, case: &Case<'_>) -> bool {
        !self.when.is_empty() && self.when.iter().all(|condition| condition.holds(case))
    }

    /// Whether the tripwire still trips for the same intent now. A tripwire with a quota trips as long as
    /// that quota is exceeded in the present window. A tripwire without a quota stops tripping when the intent
    /// has expired, or its epoch has ended.
    pub(crate) fn still_trips(&self, case: &Case<'_>) -> bool {
        let has_quota = self.windows().next().is_some();
        (has_quota || !is_over(case)) && self.trips(case)
    }

    /// The windows of this tripwire's quotas.
    pub(crate) fn windows(&self) -> impl Iterator<Item = u64> {
        self.when.iter().filter_map(|c| match c {
            Condition::MoreThan(quota) => Some(quota.window_ms),
            Condition::Resource(..)
            | Condition::Action(..)
            | Condition::RiskAtLeast(..)
            | Condition::TierAtLeast(..)
            | Condition::Involves(..)
            | Condition::WithoutEvidence => None,
        })
    }

    fn finding(&self, tripped: bool) -> Finding {
        let (outcome, text) = if tripped {
            (Outcome::Trips, "the forbidden combination is present")
        } else {
            (Outcome::Satisfied, "not met")
        };
        Finding { rule: self.name.clone(), outcome, text: Text::lossy(text) }
    }

    /// The RED that this tripwire calls for an intent.
    pub(crate) fn call(&self, intent: &Intent) -> RedCall {
        let mut verbs = self.verbs.clone();
        verbs.sort();
        verbs.dedup();
        let rollback = verbs.contains(&NegativeVerb::Rollback);
        let names_intent = rollback || self.scope == TripScope::Intent;
        RedCall {
            scope: self.scope.of(intent),
            source: names_intent.then(|| intent.digest()),
            rollback_plan: rollback.then(|| intent.rollback.digest(&intent.payload)),
            verbs,
            proposer: Some(intent.proposer_subject_id.clone()),
            reason: Text::lossy(&format!("tripwire {}: {}", self.name, describe(intent))),
        }
    }
}

impl Condition {
    fn holds(&self, case: &Case<'_>) -> bool {
        let intent = case.intent;
        match self {
            Condition::Resource(scope) => is_in(scope, intent),
            Condition::Action(class) => intent.classes().any(|it| it == *class),
            Condition::RiskAtLeast(risk) => intent.risk >= *risk,
            Condition::TierAtLeast(tier) => intent.tier >= *tier,
            Condition::Involves(subject) => intent.involves(subject),
            Condition::WithoutEvidence => intent.evidence.is_empty(),
            Condition::MoreThan(quota) => quota.is_exceeded(&case.earlier_intents.judged, case),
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
fn is_in(scope: &ResourceScope, intent: &Intent) -> bool {
    resources(intent).any(|it| it.covered_by(scope))
}

/// The resources of the action and of its *parts*, the actions that it bundles. For example, an admission can
/// bundle a new key and a grant.
fn resources(intent: &Intent) -> impl Iterator<Item = ResourceRef> {
    let parts = intent.payload.parts().into_iter().map(|it| it.resource());
    std::iter::once(intent.payload.resource()).chain(parts)
}

/// The intent's action and resource, for people.
fn describe(intent: &Intent) -> String {
    let resource = intent.payload.resource();
    format!("{} on {} in {}", intent.action, resource.path(), resource.realm())
}

pub(crate) fn finding(rule: &str, outcome: Outcome, text: &str) -> Finding {
    Finding {
        rule: Name::new(rule).expect("the names of built-in rules must be valid"),
        outcome,
        text: Text::lossy(text),
    }
}
