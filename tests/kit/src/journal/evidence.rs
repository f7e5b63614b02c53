//! An organism with an evidence rule: cases, measurements and sealed verdicts.

use redlatch_journal::authority::Grant;
use redlatch_journal::evidence::CaseLedger;

use super::runs::key_of;
use super::*;

/// The runners that measure.
pub const MEASURERS: [&str; 2] = ["runner", "runner2"];

/// Three cases without an error meet this spec, or five with one.
pub const SMALL_SPEC: RequiredMetrics = RequiredMetrics {
    cases_min: 3,
    approvals_min: 3,
    high_risk_min: 0,
    error_ppm_max: 700_000,
    reversal_seconds: 0,
    valid_seconds: 1_800,
};

/// A rule with [`SMALL_SPEC`], short times, a measured reviewer and one release.
pub fn small_rule() -> EvidenceRequirements {
    EvidenceRequirements {
        agent_spec: SMALL_SPEC,
        reviewer_spec: SMALL_SPEC,
        reviewers: vec![id("reviewer")],
        hides_verdicts: true,
        canary_actions: 2,
        canary_seconds: 60,
        mode_delay_seconds: 60,
        releases: vec![release_manifest().terms],
        ..EvidenceRequirements::new(MEASURERS.map(id).to_vec())
    }
}

/// The change to [`small_rule`], after `change` has altered the rule.
pub fn rule_change(change: impl FnOnce(&mut EvidenceRequirements)) -> ActionPayload {
    let mut rule = small_rule();
    change(&mut rule);
    ActionPayload::EvidenceChange(Some(Box::new(rule)))
}

impl World {
    /// An organism with [`MEASURERS`] and a reviewer, whose two agents are at A1. It has no evidence rule yet.
    pub fn with_measurers() -> World {
        World::with_measurers_at(LATEST_LEVEL)
    }

    pub fn with_measurers_at(feature_level: u64) -> World {
        let mut world = World::with_runner_at(feature_level);
        world.enrol_as("runner2", ActorKind::Runner);
        world.enrol_as("reviewer", ActorKind::Agent);
        for agent in ["agent", "other"] {
            world.make_change(world.demotion(agent, Tier::A1));
        }
        world
    }

    /// The same organism after [`rule_change`].
    pub fn with_rule(change: impl FnOnce(&mut EvidenceRequirements)) -> World {
        World::with_rule_at(LATEST_LEVEL, change)
    }

    pub fn with_rule_at(feature_level: u64, change: impl FnOnce(&mut EvidenceRequirements)) -> World {
        let mut world = World::with_measurers_at(feature_level);
        world.make_change(rule_change(change));
        world
    }

    pub fn enrol_as(&mut self, subject: &str, actor_kind: ActorKind) {
        self.make_change(enrol(ClientIdentity { actor_kind, ..new_subject(subject, key_of(subject)) }));
    }

    pub fn held_grant(&self, subject: &str) -> Grant {
        self.governance().grants[&self.grant(subject)].clone()
    }

    pub fn cohort(&self, subject: &str) -> Cohort {
        match subject {
            "reviewer" => Cohort::of_landings(&id(subject), CaseRole::Reviewer, &id("repo")),
            _ => Cohort::of_grant(&self.held_grant(subject).grant),
        }
    }

    pub fn demotion(&self, subject: &str, tier: Tier) -> ActionPayload {
        ActionPayload::GrantChange(Box::new(GrantPayload::Demote { grant_id: self.grant(subject), tier }))
    }

    /// The promotion of the agent's grant to this tier.
    pub fn promotion_to(&self, tier: Tier) -> ActionPayload {
        self.promotion(|it| it.grant.max_tier = tier)
    }

    pub fn evidence_command(&mut self, subject: &str, act: &EvidenceAct) -> RawCommand {
        let payload = act.to_canonical();
        let record = self.envelope_record(subject, &payload);
        RawCommand::Evidence {
            envelope: Envelope::sign(self.scope(), &key(key_of(subject)), &record),
            payload: Bytes(payload),
        }
    }

    /// A subject sends an act about evidence.
    pub fn attest(&mut self, subject: &str, act: &EvidenceAct) -> Result<(), Refusal> {
        let command = self.evidence_command(subject, act);
        self.apply(command).reply.map(drop)
    }

    /// What a runner knows after it has read all leaves.
    pub fn ledger(&self) -> CaseLedger {
        let mut ledger = CaseLedger::default();
        for leaf in &self.leaves {
            ledger.take(leaf).unwrap();
        }
        ledger
    }

    /// Requests a measurement. Returns the true answer, which no runner has sent yet.
    pub fn request_measurement(&mut self, cohort: &Cohort) -> CohortMeasurement {
        self.attest("governor", &EvidenceAct::Request(cohort.clone())).unwrap();
        let request = self.state.authority.evidence.measurement_requests[&cohort.digest()].request_id;
        self.ledger().cases.answer(&cohort.digest(), request).unwrap().clone()
    }

    pub fn report_measurement(&mut self, runner: &str, it: &CohortMeasurement) -> Result<(), Refusal> {
        self.attest(runner, &EvidenceAct::Measure(Box::new(it.clone())))
    }

    /// Both runners measure a subject.
    pub fn measure(&mut self, subject: &str) -> CohortMeasurement {
        let answer = self.request_measurement(&self.cohort(subject));
        for runner in MEASURERS {
            self.report_measurement(runner, &answer).unwrap();
        }
        answer
    }

    /// A proposal that asks persons to land a commit on a branch of its own.
    pub fn case_proposal(&self, commit: u8) -> ActionProposal {
        let branch = format!("refs/heads/case-{}", self.serial);
        ActionProposal {
            applicable_grant_id: None,
            asks_persons: Some(true),
            ..self.proposal("other", &branch, NO_COMMIT, commit)
        }
    }

    pub fn freeze_case(&mut self, commit: u8) -> IntentDigest {
        self.freeze_as("agent", &self.case_proposal(commit)).unwrap()
    }

    /// Alice approves an intent, and it commits.
    pub fn commit_approved(&mut self, intent: IntentDigest) -> (TransactionId, MarkerNumber) {
        let capability = self.decide(intent);
        let id = PositiveTransaction::id_of(&capability);
        self.ok(RawCommand::Prepare { intent_digest: intent, capability_id: capability });
        match self.ok(RawCommand::Commit(id)) {
            Acceptance::Committed(marker) => (id, marker),
            other => panic!("{other:?}"),
        }
    }

    /// Alice approves an intent, and the gate makes its effect.
    pub fn finish_approved(&mut self, intent: IntentDigest) -> IntentDigest {
        let (transaction_id, marker) = self.commit_approved(intent);
        let claim = Envelope::sign(self.scope(), &key(GATE), &self.claim_record(transaction_id, marker));
        let outcome = EffectOutcome {
            transaction_id,
            marker,
            claim_digest: claim.digest(),
            outcome: OutcomeKind::Done,
            observed_head: self.intent(intent).payload.old_and_new_head().unwrap().1.clone(),
            detail: Text::default(),
            result: None,
        };
        self.ok(RawCommand::ClaimEffect(claim));
        self.ok(RawCommand::ReportOutcome(Envelope::sign(self.scope(), &key(GATE), &outcome)));
        intent
    }

    /// The agent lands each commit with Alice's approval.
    pub fn land_cases(&mut self, commits: impl IntoIterator<Item = u8>) -> Vec<IntentDigest> {
        let land = |commit| {
            let intent = self.freeze_case(commit);
            self.finish_approved(intent)
        };
        commits.into_iter().map(land).collect()
    }

    /// Alice declines an intent. It stays open, because Bob could approve it.
    pub fn alice_declines(&mut self, intent: IntentDigest) {
        let mut alice = self.take_alice();
        let challenge = self.challenge(intent, &alice);
        let decline = self.decline(challenge, &mut alice, "not this");
        self.alice = Some(alice.authenticator);
        self.ok(RawCommand::RecordDecline(Box::new(decline)));
    }

    /// Alice says that an action of the agent was wrong.
    pub fn mark_wrong(&mut self, intent: IntentDigest) {
        self.attest("alice", &EvidenceAct::MarkWrong { intent, agent: id("agent"), reason: Text::lossy("reverted") })
            .unwrap();
    }

    pub fn seal_verdict(&mut self, intent: IntentDigest, verdict: ReviewVerdict) -> Result<(), Refusal> {
        let seal = review_answer(verdict).seal(&intent.0, &id("reviewer"), &digest("salt"));
        self.attest("reviewer", &EvidenceAct::Seal { intent, seal })
    }

    pub fn reveal_verdict(&mut self, intent: IntentDigest, verdict: ReviewVerdict) -> Result<(), Refusal> {
        self.attest("reviewer", &EvidenceAct::Reveal { intent, review: review_answer(verdict), salt: digest("salt") })
    }

    /// A landing that is a case of the agent and of the reviewer.
    pub fn land_judged(&mut self, proposal: &ActionProposal, verdict: ReviewVerdict) -> IntentDigest {
        let intent = self.freeze_as("agent", proposal).unwrap();
        self.seal_verdict(intent, verdict).unwrap();
        self.finish_approved(intent);
        self.reveal_verdict(intent, verdict).unwrap();
        intent
    }
}

/// Contains every act about evidence, a measured promotion and a release.
pub fn evidence_history(feature_level: u64) -> World {
    let mut world = World::with_rule_at(feature_level, |_| {});
    let first = world.land_judged(&world.case_proposal(1), ReviewVerdict::Approve);
    world.land_cases(2..=3);
    world.measure("agent");
    world.make_change(world.promotion_to(Tier::A2));
    world.mark_wrong(first);
    world.open_release(&release_manifest());
    world.pass_release();
    for channel in ReleaseChannel::ALL {
        world.promote_release(*channel);
    }
    world
}
