//! Runs the evaluators that are configured for a class of actions, all at the same time.
//!
//! The verifier approves an intent only if every evaluator does. If one evaluator runs out of time and no other
//! rejects, the verifier does not vote.
//!
//! Besides votes, the evaluators produce advice for persons, and confirm that a commit is the change that persons have
//! approved. They also prefetch a landing that a node announces.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::world::{self, Monotonic};
use redlatch_link::candidate_pack::SignedPack;
use redlatch_service::logs::INTENT_ID;
use redlatch_types::checkpoint::DeploymentStage;
use redlatch_types::records::{ActionClass, EvaluatorFinding, EvaluatorFindings, LandingMethod, Text, VoteVerdict};
use redlatch_types::{Name, VerifierId};
use tokio::sync::Semaphore;

use super::{AnnouncedLanding, Evaluator, EvaluatorError, EvaluatorInput, EvaluatorReport, SourceProbe};
use crate::metrics::VerifierMetrics;

/// Maximum number of intents that are evaluated at the same time. Changes of the organism and other actions are counted
/// separately. Each evaluator's memory is limited, so this number limits the total memory.
const CONCURRENT_INTENTS_MAX: usize = 16;
/// Maximum number of prefetches that run or wait. Further announcements are ignored.
const PREFETCHES_MAX: usize = 8;
/// How long a failed prefetch keeps its slot. This limits the useless fetches that a dishonest node can cause.
const PREFETCH_FAILURE_PAUSE: Duration = Duration::from_secs(60);

/// How long a trouble is reported if no landing follows it.
const TROUBLE_AGE_MAX: Duration = Duration::from_secs(5 * 60);

/// What the evaluators say about an intent.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct CombinedJudgement {
    pub(crate) findings: EvaluatorFindings,
    /// Whether an evaluator has rejected the change itself, and has not just failed.
    pub(crate) rejects_on_merits: bool,
}

/// Why an evaluator does not approve, the weakest reason first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ObjectionKind {
    /// The verifier does not vote.
    Timeout,
    /// The verifier rejects this intent.
    Fault,
    /// The verifier does not vote. Its own trouble may have caused the faults of other evaluators too.
    Trouble,
    /// The verifier rejects this intent, and each retry of it.
    Verdict,
}

impl ObjectionKind {
    fn prevents_vote(self) -> bool {
        matches!(self, ObjectionKind::Timeout | ObjectionKind::Trouble)
    }
}

struct EvaluatorOutcome {
    report: EvaluatorReport,
    /// Applies only if the report is a rejection.
    objection: ObjectionKind,
}

struct CombinedOutcome {
    findings: EvaluatorFindings,
    /// The strongest objection among the findings that reject.
    strongest: Option<ObjectionKind>,
}

struct RecentTrouble {
    text: String,
    at: Monotonic,
}

/// All evaluators of a verifier.
#[derive(Clone)]
pub struct EvaluatorSet {
    /// The evaluators for every action class that has no entry in `classes`.
    evaluators: Vec<Arc<dyn Evaluator>>,
    classes: BTreeMap<ActionClass, Vec<Arc<dyn Evaluator>>>,
    /// The evaluator that builds the commit of a landing request again, and checks the owners of changed paths. Without
    /// it, the evaluator set rejects every landing that needs one of these checks.
    request_evaluator: Option<Arc<dyn Evaluator>>,
    deadline: Duration,
    slots: Arc<Semaphore>,
    /// Separate slots for changes of the organism, so that a reset never waits behind slow evaluations of landings.
    governance_slots: Arc<Semaphore>,
    prefetch_slots: Arc<Semaphore>,
    /// The trouble that has prevented the last vote on a landing.
    trouble: Arc<std::sync::Mutex<Option<RecentTrouble>>>,
}

impl EvaluatorSet {
    /// Each evaluator gets `deadline`. An empty set rejects everything.
    pub fn new(evaluators: Vec<Arc<dyn Evaluator>>, deadline: Duration) -> EvaluatorSet {
        EvaluatorSet {
            evaluators,
            classes: BTreeMap::new(),
            request_evaluator: None,
            trouble: Arc::default(),
            deadline,
            slots: Arc::new(Semaphore::new(CONCURRENT_INTENTS_MAX)),
            governance_slots: Arc::new(Semaphore::new(CONCURRENT_INTENTS_MAX)),
            prefetch_slots: Arc::new(Semaphore::new(PREFETCHES_MAX)),
        }
    }

    /// Sets the evaluators for one class of actions.
    #[must_use]
    pub fn with_class(mut self, class: ActionClass, evaluators: Vec<Arc<dyn Evaluator>>) -> EvaluatorSet {
        self.classes.insert(class, evaluators);
        self
    }

    /// Sets the evaluator that checks the commits which a gate has built.
    #[must_use]
    pub fn with_request_evaluator(self, request_evaluator: Arc<dyn Evaluator>) -> EvaluatorSet {
        EvaluatorSet { request_evaluator: Some(request_evaluator), ..self }
    }

    /// The longest deadline of an evaluator.
    pub(crate) fn deadline(&self) -> Duration {
        let all = self.classes.values().flatten().chain(&self.evaluators);
        all.filter_map(|it| it.deadline()).fold(self.deadline, Duration::max)
    }

    /// Warnings about the evaluators' settings, without duplicates.
    pub fn remarks(&self) -> BTreeSet<String> {
        let all = self.classes.values().flatten().chain(&self.evaluators);
        all.flat_map(|it| it.remarks()).collect()
    }

    /// The evaluators' names, without duplicates.
    pub(crate) fn names(&self) -> impl Iterator<Item = Name> {
        let all = self.classes.values().flatten().chain(&self.evaluators);
        let names: BTreeSet<Name> = all.map(|it| it.name()).collect();
        names.into_iter()
    }

    /// Whether any evaluator reads the counts of earlier ballots.
    pub(crate) fn reads_history(&self) -> bool {
        self.classes
            .values()
            .flatten()
            .chain(&self.evaluators)
            .chain(&self.request_evaluator)
            .any(|it| it.reads_history())
    }

    /// Starts to fetch a landing in the background, or to take it from its gate's pack. Returns `false`, and does
    /// nothing, if all slots for prefetches are in use.
    pub(crate) fn prefetch(&self, landing: AnnouncedLanding, pack: Option<SignedPack>) -> bool {
        let Ok(slot) = Arc::clone(&self.prefetch_slots).try_acquire_owned() else {
            return false;
        };
        let evaluators = self.evaluators_of(ActionClass::Land).to_vec();
        let deadline = self.deadline;
        world::spawn(async move {
            let _slot = slot;
            // All evaluators that fetch candidates share their clones, so one fetch is enough.
            let fetch = evaluators.iter().find_map(|evaluator| match &pack {
                Some(pack) => evaluator.receive_pack(&landing, pack),
                None => evaluator.prefetch(&landing),
            });
            let Some(fetch) = fetch else {
                return;
            };
            if let Err(fault) = world::timeout(deadline, fetch).await.unwrap_or_else(|late| Err(late.to_string())) {
                tracing::debug!(fault, "cannot fetch a landing early; its ballot will fetch it");
                world::sleep(PREFETCH_FAILURE_PAUSE).await;
            }
        });
        true
    }

    /// The evaluators for a class of actions.
    fn evaluators_of(&self, class: ActionClass) -> &[Arc<dyn Evaluator>] {
        self.classes.get(&class).unwrap_or(&self.evaluators)
    }

    /// Runs the evaluators of the intent's class. Returns `None` if only a timeout or a trouble prevents the approval.
    pub(crate) async fn evaluate(
        &self,
        input: &Arc<EvaluatorInput>,
        verifier_id: &VerifierId,
        metrics: &VerifierMetrics,
    ) -> Option<CombinedJudgement> {
        let class = input.intent().action;
        let evaluators = self.evaluators_of(class);
        let CombinedOutcome { mut findings, strongest } = self.run(evaluators, input, verifier_id, metrics).await;
        if evaluators.is_empty() {
            findings.findings.push(no_evaluator(class, input));
        }
        if strongest.is_some_and(ObjectionKind::prevents_vote) {
            tracing::warn!(
                { INTENT_ID } = %findings.intent_digest,
                "not voting, because an evaluator has run out of time, or this verifier has a trouble"
            );
            return None;
        }
        Some(CombinedJudgement { findings, rejects_on_merits: strongest == Some(ObjectionKind::Verdict) })
    }

    /// Fails if a trouble or a timeout has lately prevented a vote, and no landing was judged since.
    pub(crate) fn health(&self) -> Result<(), String> {
        let trouble = self.trouble.lock().unwrap_or_else(PoisonError::into_inner);
        trouble.as_ref().filter(|it| it.at.elapsed() < TROUBLE_AGE_MAX).map_or(Ok(()), |it| Err(it.text.clone()))
    }

    /// The only repositories whose landings these evaluators can approve. `None` if they can approve landings in every
    /// repository.
    pub(crate) fn repositories(&self, added: &BTreeMap<Name, Text>) -> Option<Vec<String>> {
        match self.evaluators_of(ActionClass::Land) {
            [] => Some(Vec::new()),
            // All evaluators that fetch candidates have the same sources.
            evaluators => evaluators.iter().find_map(|it| it.repositories(added)),
        }
    }

    /// A probe for each source of landings.
    pub(crate) fn probes(&self, added: &BTreeMap<Name, Text>, stage: DeploymentStage) -> Vec<SourceProbe> {
        let mut probes = self.evaluators_of(ActionClass::Land).iter().map(|it| it.probes(added, stage));
        probes.find(|it| !it.is_empty()).unwrap_or_default()
    }

    /// Whether an evaluator can judge this class of actions, so that persons can get advice on it.
    pub(crate) fn can_advise(&self, class: ActionClass) -> bool {
        self.evaluators_of(class).iter().any(|it| it.judges(class))
    }

    /// Like [`EvaluatorSet::evaluate`], but produces advice for persons, and leaves out the evaluators that cannot
    /// judge the action's class. Persons also decide classes that never reach a ballot. Those evaluators would reject
    /// every such action, which would teach persons to ignore advice.
    pub(crate) async fn advise(
        &self,
        input: &Arc<EvaluatorInput>,
        verifier_id: &VerifierId,
        metrics: &VerifierMetrics,
    ) -> EvaluatorFindings {
        let class = input.intent().action;
        let judging = self.evaluators_of(class).iter();
        let judging: Vec<_> = judging.filter(|it| it.judges(class)).cloned().collect();
        self.run(&judging, input, verifier_id, metrics).await.findings
    }

    /// Runs only the evaluator `request`, to find out whether an intent lands the change that persons have approved. A
    /// fault or a timeout is returned as an error, and not as a rejection, so that an outage cannot void the approval.
    pub(crate) async fn confirm(
        &self,
        input: &EvaluatorInput,
        verifier_id: &VerifierId,
    ) -> Result<EvaluatorFindings, String> {
        let request_evaluator = self.request_evaluator.as_ref().ok_or("this verifier cannot build commits")?;
        let _slot = self.slots.acquire().await;
        let report = world::timeout(self.deadline, request_evaluator.evaluate(input)).await;
        let report = report.unwrap_or_else(|_| Err(EvaluatorError::Trouble("no result in time".to_owned())));
        self.note_trouble(
            report.as_ref().err().filter(|error| matches!(error, EvaluatorError::Trouble(_))).map(ToString::to_string),
        );
        let report = report.map_err(|it| it.to_string())?;
        let findings = vec![report.finding(request_evaluator.name(), input)];
        Ok(EvaluatorFindings { intent_digest: input.frozen.digest(), verifier_id: verifier_id.clone(), findings })
    }

    fn note_trouble(&self, trouble: Option<String>) {
        *self.trouble.lock().unwrap_or_else(PoisonError::into_inner) =
            trouble.map(|text| RecentTrouble { text, at: Monotonic::now() });
    }

    /// Waits until fewer than [`CONCURRENT_INTENTS_MAX`] intents are being evaluated. Then runs these evaluators, and
    /// the evaluator `request` if the intent needs it.
    async fn run(
        &self,
        evaluators: &[Arc<dyn Evaluator>],
        input: &Arc<EvaluatorInput>,
        verifier_id: &VerifierId,
        metrics: &VerifierMetrics,
    ) -> CombinedOutcome {
        // This wait has no deadline of its own. It ends, because each evaluation ahead of it has one. The semaphore is
        // never closed.
        let slots = if input.intent().action.is_operational() { &self.slots } else { &self.governance_slots };
        let _slot = slots.acquire().await;
        let is_built = input.intent().request.as_ref().is_some_and(|it| it.method != LandingMethod::Exact);
        let needs_request_evaluator = is_built || input.path_rules.has_owners();
        let request_evaluator = if needs_request_evaluator { self.request_evaluator.as_ref() } else { None };
        let running = evaluators.iter().chain(request_evaluator).map(|evaluator| {
            let deadline = evaluator.deadline().unwrap_or(self.deadline);
            let evaluation = run_evaluator(Arc::clone(evaluator), Arc::clone(input), deadline);
            async move {
                let started = Monotonic::now();
                let EvaluatorOutcome { report, objection } = evaluation.await;
                metrics.record_evaluation(&evaluator.name(), started.elapsed());
                let trouble = report.objections.first().filter(|_| objection.prevents_vote()).cloned();
                if let Some(trouble) = &trouble {
                    tracing::warn!(evaluator = %evaluator.name(), trouble, "an evaluator has given no verdict");
                }
                let finding = report.finding(evaluator.name(), input);
                let objection = (finding.verdict != VoteVerdict::Approve).then_some(objection);
                (finding, objection, trouble)
            }
        });
        let mut findings = Vec::new();
        let mut strongest: Option<ObjectionKind> = None;
        let mut trouble: Option<String> = None;
        for (finding, objection, own_trouble) in join_all(running).await {
            findings.push(finding);
            strongest = strongest.max(objection);
            trouble = trouble.or(own_trouble);
        }
        // Only a landing uses the clone, so no other success shows that a trouble is over.
        if trouble.is_some() || input.intent().payload.land().is_some() {
            self.note_trouble(trouble);
        }
        if needs_request_evaluator && self.request_evaluator.is_none() {
            findings.push(no_evaluator(if is_built { "a commit that a gate has built" } else { "owned paths" }, input));
            strongest = strongest.max(Some(ObjectionKind::Fault));
        }
        let findings =
            EvaluatorFindings { intent_digest: input.frozen.digest(), verifier_id: verifier_id.clone(), findings };
        CombinedOutcome { findings, strongest }
    }
}

/// The finding for something that no evaluator judges.
fn no_evaluator(what: impl std::fmt::Display, input: &EvaluatorInput) -> EvaluatorFinding {
    let name = Name::new("panel").expect("a name");
    EvaluatorReport::rejecting(format!("no evaluator is configured for {what}")).finding(name, input)
}

/// Runs an evaluator in its own task, so that a panic becomes a report.
async fn run_evaluator(
    evaluator: Arc<dyn Evaluator>,
    input: Arc<EvaluatorInput>,
    deadline: Duration,
) -> EvaluatorOutcome {
    let started = Monotonic::now();
    let own_limit = evaluator.gives_up_after();
    let mut task = world::spawn(async move { evaluator.evaluate(&input).await });
    let (report, objection) = match world::timeout(deadline, &mut task).await {
        Ok(Ok(Ok(report))) => (report, ObjectionKind::Verdict),
        Ok(Ok(Err(EvaluatorError::Unusable(reason)))) => (EvaluatorReport::rejecting(reason), ObjectionKind::Fault),
        Ok(Ok(Err(EvaluatorError::Trouble(reason)))) => (EvaluatorReport::rejecting(reason), ObjectionKind::Trouble),
        Ok(Err(_)) => (EvaluatorReport::rejecting("an evaluator has panicked"), ObjectionKind::Trouble),
        Err(world::DeadlinePassed) => {
            task.abort();
            (
                EvaluatorReport::rejecting(format!("no result within {} ms", deadline.as_millis())),
                ObjectionKind::Timeout,
            )
        }
    };
    let has_given_up = own_limit.is_some_and(|it| started.elapsed() >= it);
    EvaluatorOutcome { report, objection: if has_given_up { ObjectionKind::Timeout } else { objection } }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use futures::future::BoxFuture;
    use redlatch_service::diagnostics::Registry;
    use redlatch_types::IntentDigest;

    use super::*;
    use crate::evaluate::testing::{changed_case, land_case};

    struct Scripted(&'static str);

    impl Evaluator for Scripted {
        fn name(&self) -> Name {
            self.0.parse().expect("a name")
        }
        fn judges(&self, _: ActionClass) -> bool {
            self.0 != "elsewhere"
        }
        fn gives_up_after(&self) -> Option<Duration> {
            (self.0 == "gives-up").then_some(Duration::ZERO)
        }
        fn evaluate<'a>(&'a self, _: &'a EvaluatorInput) -> BoxFuture<'a, Result<EvaluatorReport, EvaluatorError>> {
            Box::pin(async move {
                match self.0 {
                    "approves" => {
                        Ok(EvaluatorReport { observations: vec!["looked".into()], ..EvaluatorReport::default() })
                    }
                    "rejects" | "elsewhere" => Ok(EvaluatorReport::rejecting("too large")),
                    "blind" => Ok(EvaluatorReport::default()),
                    "fails" | "gives-up" => Err("no disk".into()),
                    "hangs" => std::future::pending().await,
                    _ => panic!("as planned"),
                }
            })
        }
    }

    #[tokio::test]
    async fn ignores_hints_beyond_the_limit() {
        let evaluator_set = EvaluatorSet::new(Vec::new(), Duration::from_secs(1));
        let repository = "repo".parse().expect("a name");
        let landing =
            AnnouncedLanding { repository, repository_url: None, candidate: vec![1; 20], evidence: Vec::new() };
        // The runtime has one thread, so no fetch ends meanwhile.
        assert_eq!((0..100).filter(|_| evaluator_set.prefetch(landing.clone(), None)).count(), PREFETCHES_MAX);
    }

    #[tokio::test]
    async fn only_a_report_of_the_builder_confirms_or_denies_a_change() {
        let case = land_case(&[1; 20], &[2; 20], Vec::new());
        for (name, verdict) in
            [("approves", Some(VoteVerdict::Approve)), ("rejects", Some(VoteVerdict::Reject)), ("fails", None)]
        {
            let evaluator_set = EvaluatorSet::new(Vec::new(), Duration::from_secs(600))
                .with_request_evaluator(Arc::new(Scripted(name)));
            let confirmed = evaluator_set.confirm(&case, &"v1".parse().expect("a name")).await;
            assert_eq!(confirmed.ok().map(|it| it.verdict()), verdict);
        }
    }

    fn scripted(names: &[&'static str]) -> Vec<Arc<dyn Evaluator>> {
        let evaluators = names.iter().map(|name| Arc::new(Scripted(name)));
        evaluators.map(|it| it as Arc<dyn Evaluator>).collect()
    }

    async fn vote(evaluator_set: &EvaluatorSet, case: EvaluatorInput) -> Option<CombinedJudgement> {
        let metrics = VerifierMetrics::new(&Registry::new(), evaluator_set.names());
        evaluator_set.evaluate(&Arc::new(case), &"va".parse().expect("a name"), &metrics).await
    }

    async fn judged_by(evaluator_set: EvaluatorSet) -> EvaluatorFindings {
        vote(&evaluator_set, land_case(&[], &[1; 20], vec![])).await.expect("a vote").findings
    }

    async fn findings(names: &[&'static str]) -> EvaluatorFindings {
        judged_by(EvaluatorSet::new(scripted(names), Duration::from_millis(50))).await
    }

    #[tokio::test]
    async fn a_timeout_is_no_vote_unless_another_evaluator_rejects() {
        let evaluator_set = EvaluatorSet::new(scripted(&["approves", "hangs", "gives-up"]), Duration::from_millis(50));
        assert_eq!(vote(&evaluator_set, land_case(&[], &[1; 20], vec![])).await, None);
        assert_eq!(findings(&["rejects", "hangs"]).await.verdict(), VoteVerdict::Reject);
    }

    #[tokio::test]
    async fn a_timeout_shows_as_a_trouble() {
        let evaluator_set = || {
            EvaluatorSet::new(scripted(&["hangs"]), Duration::ZERO).with_request_evaluator(Arc::new(Scripted("hangs")))
        };
        let case = || land_case(&[], &[1; 20], vec![]);
        let voting = evaluator_set();
        assert_eq!(vote(&voting, case()).await, None);
        assert_eq!(voting.health(), Err("no result within 0 ms".to_owned()));
        let confirming = evaluator_set();
        let fault = confirming.confirm(&case(), &"v1".parse().expect("a name")).await.expect_err("no result");
        assert_eq!(confirming.health(), Err(fault));
    }

    #[tokio::test]
    async fn a_panic_is_no_vote_and_shows_as_a_trouble() {
        let evaluator_set = EvaluatorSet::new(scripted(&["approves", "panics"]), Duration::from_secs(600));
        assert_eq!(vote(&evaluator_set, land_case(&[], &[1; 20], vec![])).await, None);
        assert_eq!(evaluator_set.health(), Err("an evaluator has panicked".to_owned()));
    }

    #[tokio::test]
    async fn a_failed_evaluator_does_not_reject_on_the_merits() {
        for (name, expected) in [("rejects", true), ("fails", false), ("approves", false)] {
            let evaluator_set = EvaluatorSet::new(scripted(&[name]), Duration::from_secs(600));
            let judgement = vote(&evaluator_set, land_case(&[], &[1; 20], vec![])).await.expect("a vote");
            assert_eq!(judgement.rejects_on_merits, expected, "{name}");
        }
    }

    #[tokio::test]
    async fn rejects_unless_every_evaluator_approves() {
        for (name, says) in [("rejects", "too large"), ("fails", "no disk")] {
            let found = findings(&["approves", name]).await;
            assert_eq!(found.verdict(), VoteVerdict::Reject, "{name}");
            assert_eq!(found.findings[0].verdict, VoteVerdict::Approve, "{name}");
            let sentence = found.findings[1].sentences[0].to_string();
            assert_eq!(sentence, says, "{name}");
        }
        assert_eq!(findings(&["blind"]).await.verdict(), VoteVerdict::Reject);
        let good = findings(&["approves", "approves"]).await;
        assert_eq!(good.verdict(), VoteVerdict::Approve);
        assert_ne!(good.intent_digest, IntentDigest(redlatch_types::Digest::ZERO));
    }

    #[tokio::test]
    async fn runs_only_the_evaluators_of_the_class() {
        let evaluator_set = |own: &[&'static str], class| {
            EvaluatorSet::new(scripted(&["approves"]), Duration::from_millis(50)).with_class(class, scripted(own))
        };
        let others = judged_by(evaluator_set(&["rejects"], ActionClass::ReleasePromote)).await;
        assert_eq!(others.verdict(), VoteVerdict::Approve);
        let own = judged_by(evaluator_set(&["rejects"], ActionClass::Land)).await;
        assert_eq!(own.findings.len(), 1);
        assert_eq!(own.verdict(), VoteVerdict::Reject);
    }

    #[tokio::test]
    async fn advice_leaves_out_evaluators_that_cannot_judge_the_class() {
        let evaluator_set = |names: &[&'static str]| EvaluatorSet::new(scripted(names), Duration::from_secs(600));
        assert!(!evaluator_set(&["elsewhere"]).can_advise(ActionClass::Land));
        let both = evaluator_set(&["approves", "elsewhere"]);
        assert!(both.can_advise(ActionClass::Land));
        let case = Arc::new(land_case(&[], &[1; 20], vec![]));
        let metrics = VerifierMetrics::new(&Registry::new(), both.names());
        let verifier = "va".parse().expect("a name");
        let advice = both.advise(&case, &verifier, &metrics).await;
        assert_eq!(advice.verdict(), VoteVerdict::Approve);
        assert_eq!(judged_by(both).await.verdict(), VoteVerdict::Reject);
    }

    #[tokio::test]
    async fn rejects_if_no_evaluator_is_configured_for_the_class() {
        let approving = EvaluatorSet::new(scripted(&["approves"]), Duration::from_millis(50));
        let none = EvaluatorSet::new(vec![], Duration::from_millis(50));
        assert_eq!(approving.repositories(&BTreeMap::new()), None);
        for evaluator_set in [approving.with_class(ActionClass::Land, vec![]), none] {
            assert_eq!(evaluator_set.repositories(&BTreeMap::new()), Some(vec![]));
            let found = judged_by(evaluator_set).await;
            assert_eq!(found.verdict(), VoteVerdict::Reject);
            let sentence = found.findings[0].sentences[0].to_string();
            assert_eq!(sentence, "no evaluator is configured for land");
        }
    }

    #[tokio::test]
    async fn a_change_of_the_organism_does_not_wait_for_the_evaluations_of_landings() {
        let evaluator_set = EvaluatorSet::new(scripted(&["approves"]), Duration::from_secs(3_600));
        let _landings =
            evaluator_set.slots.acquire_many(evaluator_set.slots.available_permits().try_into().expect("few")).await;
        let reset = changed_case(&[], &[1; 20], vec![], |it, _| it.action = ActionClass::ResetFrozen);
        assert_eq!(vote(&evaluator_set, reset).await.map(|it| it.findings.verdict()), Some(VoteVerdict::Approve));
    }
}
