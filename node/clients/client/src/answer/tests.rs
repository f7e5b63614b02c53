//! Tests of every answer with many values: it can be read back, and every 64-bit integer is a string.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use rand_chacha::ChaCha8Rng;
use rand_core::{RngCore, SeedableRng};
use redlatch_types::{Digest, EventId, IntentDigest, MissionNumber};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::*;

/// How many random answers of each type are tested.
const SEEDS: u64 = 300;
/// Values at which floating-point readers begin to round, and the largest ones.
const EDGES: [u64; 6] = [0, (1 << 53) - 1, 1 << 53, (1 << 53) + 1, u64::MAX - 1, u64::MAX];
/// Fields that are JSON numbers: list lengths, exit codes, process ids, and options of the benchmark.
const COUNTS: [&str; 13] = [
    "clients",
    "confirmations",
    "exit_code",
    "nodes",
    "not_undone",
    "open",
    "pid",
    "readings",
    "required",
    "seconds",
    "verifiers",
    "votes",
    "warmup_seconds",
];
/// Texts that are hard to write as JSON, or look like another JSON type.
const TEXTS: [&str; 8] = [
    "",
    "refs/heads/main",
    "9007199254740993",
    "null",
    "\"quoted\" \\ and\u{7}\n",
    "é\u{1f512}\u{2028}",
    "-0",
    "unknown to this build",
];

/// Called once with each type of answer.
pub(super) trait Visitor {
    fn visit<T: JsonAnswer + Sample + DeserializeOwned + PartialEq + Debug>(&mut self, name: &str);
}

/// The source of sample values.
pub(super) struct Samples {
    random: ChaCha8Rng,
    /// The value of every 64-bit integer; random if `None`.
    number: Option<u64>,
    /// The integers that were generated, as text.
    written_integers: Vec<String>,
}

impl Samples {
    fn of_seed(seed: u64) -> Samples {
        Samples { random: ChaCha8Rng::seed_from_u64(seed), number: None, written_integers: Vec::new() }
    }

    /// A random number from 0 to `limit - 1`.
    fn random_below(&mut self, limit: usize) -> usize {
        usize::try_from(self.random.next_u32()).expect("usize must have at least 32 bits") % limit
    }

    fn number(&mut self) -> u64 {
        let number = self.number.unwrap_or_else(|| match self.random_below(3) {
            0 => EDGES[self.random_below(EDGES.len())],
            1 => self.random.next_u32().into(),
            _ => self.random.next_u64(),
        });
        self.written_integers.push(number.to_string());
        number
    }
}

/// A type for which samples can be generated.
pub(super) trait Sample: Sized {
    fn sample(samples: &mut Samples) -> Self;
}

impl Sample for Decimal {
    fn sample(samples: &mut Samples) -> Self {
        Decimal(samples.number())
    }
}

impl Sample for Decimal<i64> {
    fn sample(samples: &mut Samples) -> Self {
        let number = samples.number().cast_signed();
        samples.written_integers.pop();
        samples.written_integers.push(number.to_string());
        Decimal(number)
    }
}

impl Sample for bool {
    fn sample(samples: &mut Samples) -> Self {
        samples.random_below(2) == 1
    }
}

impl Sample for u16 {
    fn sample(samples: &mut Samples) -> Self {
        u16::try_from(samples.random_below(1 << 16)).expect("the value must be below 65536")
    }
}

impl Sample for u32 {
    fn sample(samples: &mut Samples) -> Self {
        match samples.random_below(8) {
            0 => u32::MAX,
            _ => samples.random.next_u32(),
        }
    }
}

impl Sample for f64 {
    fn sample(samples: &mut Samples) -> Self {
        f64::from(samples.random.next_u32()) / 8.0
    }
}

impl Sample for String {
    fn sample(samples: &mut Samples) -> Self {
        TEXTS[samples.random_below(TEXTS.len())].to_owned()
    }
}

impl Sample for ProblemEffect {
    fn sample(samples: &mut Samples) -> Self {
        [ProblemEffect::Stopped, ProblemEffect::Unavailable, ProblemEffect::Attention, ProblemEffect::Degraded]
            [samples.random_below(4)]
    }
}

impl Sample for PredictedOutcome {
    fn sample(samples: &mut Samples) -> Self {
        [PredictedOutcome::Alone, PredictedOutcome::Ask, PredictedOutcome::Fails][samples.random_below(3)]
    }
}

impl Sample for ReasonCause {
    fn sample(samples: &mut Samples) -> Self {
        [ReasonCause::CheckFailed, ReasonCause::OldTestsFail][samples.random_below(2)]
    }
}

impl Sample for IntentDigest {
    fn sample(samples: &mut Samples) -> Self {
        IntentDigest(Digest::of(&samples.random.next_u64().to_be_bytes()))
    }
}

impl Sample for EventId {
    fn sample(samples: &mut Samples) -> Self {
        EventId(IntentDigest::sample(samples).0)
    }
}

impl Sample for MissionNumber {
    fn sample(samples: &mut Samples) -> Self {
        MissionNumber(samples.random.next_u64())
    }
}

impl<T: Sample> Sample for Option<T> {
    fn sample(samples: &mut Samples) -> Self {
        (samples.random_below(3) > 0).then(|| T::sample(samples))
    }
}

impl<T: Sample> Sample for Vec<T> {
    fn sample(samples: &mut Samples) -> Self {
        (0..samples.random_below(4)).map(|_| T::sample(samples)).collect()
    }
}

impl Sample for BTreeSet<String> {
    fn sample(samples: &mut Samples) -> Self {
        Vec::sample(samples).into_iter().collect()
    }
}

impl<T: Sample> Sample for BTreeMap<String, T> {
    fn sample(samples: &mut Samples) -> Self {
        let keys = ["api", "diagnostics", "limit"];
        let keys = keys.iter().take(samples.random_below(4));
        keys.map(|key| ((*key).to_owned(), T::sample(samples))).collect()
    }
}

impl<T: Sample> Sample for SourceReply<T> {
    fn sample(samples: &mut Samples) -> Self {
        match samples.random_below(3) {
            0 => SourceReply::Silent { error: Sample::sample(samples) },
            _ => SourceReply::Seen(T::sample(samples)),
        }
    }
}

/// Implements [`Sample`] for structs. A missing field is a compile error.
macro_rules! structures {
    ($($name:ident { $($field:ident),* })*) => {
        $(impl Sample for $name {
            fn sample(samples: &mut Samples) -> Self {
                $name { $($field: Sample::sample(samples)),* }
            }
        })*
    };
}

/// Implements [`Sample`] for enums. A missing variant is a compile error.
macro_rules! variants {
    ($name:ident: $($variant:ident { $($field:ident),* })*) => {
        impl $name {
            fn makers() -> Vec<fn(&mut Samples) -> $name> {
                fn _exhaustive(it: &$name) {
                    match it { $($name::$variant { .. } => {})* }
                }
                vec![$(|_from| $name::$variant { $($field: Sample::sample(_from)),* }),*]
            }
        }

        impl Sample for $name {
            fn sample(samples: &mut Samples) -> Self {
                let makers = Self::makers();
                makers[samples.random_below(makers.len())](samples)
            }
        }
    };
}

structures! {
    AdmittedParty { party, until, file, fingerprint }
    GovernedRepository { repository, url }
    PartyBuild { party, build_id, supported_level, note }
    UpgradeReport { feature_level, supported_level, parties, obstacles, raise_obstacles, next, node_builds, verifier_builds, service_builds, release, suggestions }
    ReleasedBuilds { origin, version, manifest, built_by, gates_not_run, builds, packages, differing_packages }
    VerifierAdvice { verifier, failure_domain, verdict, findings }
    RedCauseView { name, outbox_epoch }
    AttestedCommand { verdict, findings, exit_code, digest, receipt, log, log_digest }
    BenchRun {
        operation, clients, rate, seconds, warmup_seconds, operations, operations_per_second, appends,
        appends_per_second, p50_ms, p90_ms, p99_ms, p999_ms, max_ms, errors
    }
    ChaosReport {
        verdict, promises, organism, date, build, seed, nodes, duration_ms, gaps, faults, not_injected, reds, leaders,
        landings, approvals, missions, backups, calls, promotions
    }
    ChaosSweep { verdict, seed, known, cases, missed, faults, folder }
    ChaosWeek { verdict, seed, steps, landings, approvals, refusals, faults, folder }
    ChaosPromise { name, statement, state, checked, findings }
    ChaosGap { before, red_won, landing_won, hits }
    ChaosFault {
        kind, description, expected, begun_at_ms, ended_at_ms, hold_ms, latch_ms, next_landing_ms, elections
    }
    ChaosRed { at_ms, scope, against, aimed_before, latched_before, hold_ms, latch_ms }
    ChaosLeader { at_ms, node, term }
    ChaosLanding { at_ms, took_ms, branch, failure }
    ComparedRows { rows }
    BenchComparison { date, build, profile, beside, machine, rows, runs }
    ComparedRow { measure, unit, measured, reference, reference_name, ratio, ratios, target, met, command }
    ComparedRun {
        system, all_awake, clients, seconds, operations, operations_per_second, operations_per_cpu_second, p50_ms,
        p99_ms, errors
    }
    BenchMachine { processor, memory, system, disk, load_before }
    DecisionView { decided_by, proven, sentinel, votes, signers, approvers, clauses, refusal, notes }
    FindingsView { evaluator, verdict, sentences }
    HoldView { held, sentinel, seen_outbox_epoch }
    InstalledGate { installed }
    InvitedParty { party, link, expires_at }
    InstalledParty { party, organism, fingerprint, folder, written, kept, checked }
    InvalidProof { valid, reason }
    AuditedBranch {
        proven, origin, repository, reference, since, head, seen_at, moves, unproven, problems, limits, replaced,
        one_server
    }
    AuditedMove {
        kind, old, new, marker, intent, closed_by, committed_at, proposer, asker, pull_request, decided_by, deciders,
        dissenters, owners, review, confirmations, checks, other_evidence, commits, one_server
    }
    AuditedCheck { name, state, runner, command, redefined, weakened, failed_tries }
    AuditedCommit { commit, summary }
    PublishedReceipts { receipts }
    Queue { entries, carriers }
    QueueEntry {
        request, agent, repository, r#ref, method, head, commit, intent, expires_at, state, waits_for, summary, next
    }
    LandedCommit {
        intent, transaction, marker, position, repository, r#ref, old, new, outcome, outcome_position,
        creates_protected_ref, location
    }
    Location { address, is_origin, push_command, pull_command }
    LatchView {
        latch, outbox_epoch, scopes, reason, ordered_by, ordered_at, latched_at, terminal_at, acknowledged_at, rollbacks
    }
    LeafView { position, event_view }
    ListedJournals { journals }
    ListedJournal { name, leaves, history, signed_at, problem }
    ReplayedJournal { leaves, digest }
    SavedJournal { folder, origin, leaves, new_leaves, signed_at, signers }
    VerifiedJournal { origin, leaves, digest, signed_at, signers, measurements, false_measurements }
    FalseMeasurement { position, runner }
    AutonomyReport { mode, leaves, rule, standings, hints }
    EvidenceRuleView {
        runners, reviewers, hides_verdicts, agent, reviewer, canary_actions, canary_seconds, mode_delay_seconds,
        mode_release, releases
    }
    MetricSpec { cases, approvals, high_risk, error_bound_ppm, reversal_seconds, valid_seconds, summary }
    AutonomyRow {
        subject, role, grant, tier, mode, action, resources, cases, approvals, errors, high_risk, pending, recent,
        recent_errors, upper_bound_ppm, upper_bound, proven, acts_alone, summary, missing, next_tier, next_tier_lacks,
        next
    }
    WrongLanding { intent, subject, change, is_repeat }
    ReleaseReport {
        mission, state, manifest, built_by, is_built_by_runners, gates, review, channels, final_gate,
        is_final_gate_claimed, next
    }
    ReleaseManifest { digest, name, version, repository, commit, files }
    ReleaseFile { kind, name, bytes, sha256 }
    ReleaseResult { name, state, is_required, about, by, findings, log_digest, value, provider, model }
    VerifiedRelease { valid, origin, has_rule, release }
    CreatedOrganism { folder, organism, origin, development }
    NodeStatusView {
        name, address, unreachable, earlier_history, role, standing, membership, leader, term, last_log, applied,
        tree_size, cosigned_size, witnessed_size, witnesses_missing, state_time_ms, clock_skew_ms, clock_fit, held_reds,
        degraded, disk, build_id, version, state_digest, state_digest_size
    }
    FoundingAnswer { organism, bundle, party, begun, missing }
    NewNode { node, number, config }
    OpenClaims { open, not_undone }
    OutboxReport { head, health, open, raised_for }
    OutboxEntry { outbox_epoch, scope, reason, ordered_by, ordered_at, progress, latch }
    PolicyUpdated { policy, history, roster_epoch, changed, nodes, witnesses, added, removed }
    PinnedPartyReport { name, pins, build_id, policy, as_pinned, note }
    RosterPins { key, builds, policy }
    GateClaim { lost, r#ref, old, new, head, intent, marker }
    GateClaims { claims }
    GateIdentity { subject, repository }
    ForgeRehearsal { url, forge, assumptions, cleaned_up }
    TriedAssumption { name, text, result, reason }
    GrowthPoint {
        actions, p99_ms, memory_bytes, restart_ms, snapshot_bytes, snapshot_ms, proof_ms, disk_bytes_per_action,
        verified_leaves, verified_per_second, verify_memory_bytes
    }
    GrowthReport { clients, points }
    StartedProcess { name, role, pid, log, listen }
    Manifest { schema, organism_id, generated_at, facts, present, problems, manifest_sha256 }
    Fact { name, freshness, value, source, revision, digest, age_ms }
    ConnectedAgent { subject, instance, ingress, activity, age_ms, time_to_live_ms }
    AttachedProject { host, changed }
    FetchedReceipt { receipt }
    RedConfirmation { outbox_epoch, order_id, organism, scope, stopped, note, open }
    DrillReport { repository, r#ref, intent, outbox_epoch, reset }
    SignalReds { reds }
    DecisionTimes {
        clients, rate, seconds, warmup_seconds, decisions, decisions_per_second, p50_ms, p90_ms, p99_ms, max_ms, errors,
        cryptography_ms, verifier_sync_ms, journal_entry_ms, round_trip_ms, parts_ms, ratio
    }
    RecoveryTimes { times_ms, p50_ms, max_ms, lease_ms, election_max_ms, ratio }
    RejoinedNode { node, number, seat, roster_epoch }
    RollbackView { transaction, intent, resource, state, detail, ordered_at, answered_at, revert_command }
    RunningOrganism { ready, folder, nodes, parties }
    SentinelVerdictView { verdict, reason }
    ListeningServer { url }
    IntentReport {
        intent, state, summary, action, resource, change, proposer, executor, decision, advice, missing, next,
        leaves, earlier, checks
    }
    IntentLeaf { proven, leaf }
    OrganismStatus {
        organism, organism_name, development, one_server, state, mode, autonomy_epoch, quorum_key_epoch, roster_epoch,
        constitution_epoch, feature_level, live_intents, live_transactions, stop_path_age_ms, stop_path_proven, stops,
        rollbacks, nodes, parties, verifiers, certificates, history, begun_by, backup_age_ms, reported_backups, hints, unchecked_repositories,
        drifts, unsettled, unresolved, unlisted_builds, problems, protections, shared_servers
    }
    Problem { effect, party, repository, text, next }
    UnlistedBuild { role, name, build_id, is_certain }
    ListedBlocks { blocks }
    ListedBlock { repository, name, branch, paths, boundary_version, contract_version, resolution_hash, checks, summary, risk }
    BlockCheck { name, command, receipt }
    CommitChecks { repository, commit, tries, is_cut }
    CheckTry { check, number, state, runner, findings, log_digest, running_ms }
    CheckLog { log_digest, log }
    Prediction { base, commit, subject, verdict, setup, check, findings, reasons, log }
    Predictions { commits, alone, ask, fails, causes }
    PredictionReason { cause, text, path }
    ReasonCount { cause, commits }
    CertificateExpiry { holder, expires_at_ms, note }
    UnresolvedAction { transaction, intent, action, moves_ref }
    StopReport { outbox, latches, hold, unsettled, open }
    RepositoryDrift { repository, kind, text, moved }
    MovedRef { r#ref, from, to }
    PendingRollback { latch, intent, resource, state }
    SubmittedIntent { result, intent, event_id, position, term, index }
    ProposedIntent { intent, decided_by, event_id }
    FailureAnswer { error }
    FailureView { code, exit_code, cause, hint, event_id, retry_is_safe, check_failed }
    ApprovedIntent { intent, approver, challenge, stage, position }
    DeclinedIntent { intent, person, reason, ended }
    CreatedAuthenticator { person, key, authenticator, record }
    EnrolledPasskeys { person, records }
    NewEnrolment { party, file, fingerprint }
    EnrolledParty { party, fingerprint }
    FoundingPlan { file, parties, problems, warnings, hosts, domains, persons }
    AbsenceTolerance { may_be_missing, needed }
    EffectClaimView { intent, history, marker, effect_key, resource, old, new }
    EffectReportView { transaction, outcome }
    RaisedLevel { feature_level }
    LiveIntents { intents, is_cut }
    LiveIntent {
        intent, stage, decided_by, action, change, resource, proposer, risk, approvers, required, decliners, expires_at,
        awaited
    }
    LiveMissions { missions, pending_records }
    LiveMission {
        mission, goal, agent, has_slot, queue, total_steps, proven_steps, next, stopped_by
    }
    MissionChanged { mission, result, head, event_id }
    MissionContract {
        step, branch, kind, cause, state, phase, claim, method, place, target, expected, verifiers, proven, task, terms
    }
    MissionEvent { head, change, by, note }
    MissionReport {
        mission, goal, state, ended_at, record, agent, path, next, stopped_by, budget, spent, places, used, steps,
        branches, events, run, received, waiting, usage
    }
    ExportedMissions { folder, missions, records, confirmed }
    MissionNextStep {
        mission, goal, next, who, stopped_by, contract, claimed, declined, command, failed, waiting_since, run,
        received, findings, waiting
    }
    MissionRun { phase, attempt, worker, execution_id, commit }
    MissionTerm { name, value }
    MissionUpdate { mission, event, log, outcome, command, waiting }
    MissionUsage { input_tokens, output_tokens, cost, reserved, contacted, refused, is_cut }
    MissionWait { text, reasons, deciders, command }
    RunLog { by, execution_id, text, steps }
    NewKey { public_key, file }
    KeyStatus { quorum_key_epoch, confirmed, roster_epoch, verifiers }
    SeatedVerifier { verifier, seat, domain, vote_key, may_be_down }
    GovernanceReport {
        mode, autonomy_epoch, constitution_epoch, roster_epoch, persons_required, nodes, subjects, grants, human_keys,
        grounds, deciders, repositories, owners
    }
    GovernedOwners { realm, path, resource, approvals, persons }
    GovernedNode { node, number, seat }
    GovernedSubject { subject, kind, scopes, person, revoked, admitted_until }
    GovernedGrant { grant, subject, tier, mode, actions, budget, committed, expires_at, resources, daily_budget, restorable_tier }
    GovernedKey { key, person, device, class, location, revoked }
    GovernedStop { ground, cause }
    GovernedDecider { person, can_approve, may_be_absent, keys, needs_second_key }
    AppliedAct { act, kernel }
    DraftedAct { act, file, replaced, must_replace }
    ResetKeys { keys, data }
    SignedAct { act, by, file, fingerprint }
    RecoveryInventory { backup, kept, lost, last_red, open_reds, answered, silent }
    RestoredStores { history, leaves, digest, old_stores }
    SignedFounding { organism, root, file, fingerprint }
    ValidReceipt { valid, proves, origin, one_server, position, tree_size, root, seen_at, group, event_view }
    VoteView { verifier, failure_domain, state, verdict, refusal, findings }
    Diagnosis { folder, healthy, troubles, warnings, peers }
    DoctorFinding { severity, place, what, next }
    AskedPeer { name, address, answered, build_id, clock_skew_ms }
    Actions { actions, unanswered }
    DefinedAction { action, realm, about, resource, arguments, inputs }
    CallOutcomeView { intent, state, decided_by, detail, exit_code, output_digest, output, repeats }
    CheckedActions { checked }
    AskedVerifier { name, note }
    IssuedCertificates { certificates }
    IssuedCertificate { party, fingerprint, file }
    InstalledCertificate { holder, files, expires_at_ms, reload }
}

variants! { OrganismState: Green {} Attention {} Stopped {} Unavailable {} }

variants! { Severity: Broken {} Unknown {} Soon {} }

variants! {
    EventView:
    Bootstrapped { organism, organism_name, kind, nodes, verifiers }
    Ticked { tick, state_time, readings }
    QuorumKeyActivated { key_epoch, group_key, public_key_package }
    Frozen {
        intent, frozen_at, caller, executor, action, variant, resource, repository, r#ref, old, new, call, event_id,
        expires_at, request, asker, review
    }
    Authorized { intent, capability, label, votes, approvers, confirmations }
    Prepared { transaction, intent }
    Committed { marker, transaction, intent, committed_at, effect_deadline }
    Aborted { transaction, intent, reason }
    Withdrawn { intent, caller, event_id }
    EffectClaimed { transaction, marker, effect_key }
    EffectReported { transaction, outcome, head, detail, exit_code, output_digest }
    EffectWithheld { transaction, marker }
    RedLatched { latch, outbox_epoch, chain, latched_at, ground }
    RedChained { outbox_epoch, root }
    GrantRevoked { grant }
    GrantDemoted { grant, becomes }
    SafetyIntentStored {}
    SafetyPrepared { transaction }
    LatchCommitting { latch, transaction }
    SafetyCommitted { marker, transaction }
    EpochPublished { autonomy_epoch, mode }
    SafetyTerminal { latch, transaction }
    OutboxAcknowledged { latch }
    Refused { subject, code, command }
    StateRoot { authority, term, index, size }
    ChallengeIssued { challenge, intent, approver }
    Activated { transaction, marker, autonomy_epoch }
    ConstitutionAmended { constitution_epoch, constitution }
    GrantGiven { grant, replaces }
    SubjectChanged { subject, revoked }
    HumanKeyChanged { key, subject, revoked }
    RosterChanged { roster_epoch }
    NodeRejoined { roster_epoch }
    QuorumKeyVoided { key_epoch }
    GroundsReset { grounds }
    RootActed { act, ground }
    FeatureLevelRaised { feature_level }
    EffectResolved { transaction, outcome, head }
    StopPathProven { as_of }
    RollbackOrdered { transaction, latch, undoes, plan, resource }
    BootCounted { verifier, boot }
    ApprovalRecorded { intent, approver, challenge }
    DeclineRecorded { intent, person, challenge, reason }
    Declined { intent, person, reason }
    Mission { mission, head, change }
    MissionsRecorded { records, by }
    Voided { intent, transaction }
    RepositoryAdded { repository, url }
    CheckRequested { job, repository, check, commit }
    CheckReported { job, runner, verdict }
    Queue { request, change }
    GateReported { repository, is_relay, moved, weakness, unknown }
    Evidence { act, by, about, detail }
    HeadAdopted { resource, head }
    Unknown {}
}

/// Creates many answers of each type, with random and with extreme numbers. Checks that each can be read back from
/// JSON, and passes the JSON to the closure.
struct EveryAnswer<F>(F);

impl<F: FnMut(&str, &Value, &Samples)> Visitor for EveryAnswer<F> {
    fn visit<T: JsonAnswer + Sample + DeserializeOwned + PartialEq + Debug>(&mut self, name: &str) {
        let random = (0..SEEDS).map(|seed| (seed, None));
        let edges = EDGES.iter().flat_map(|edge| (0..30).map(|seed| (seed, Some(*edge))));
        for (seed, number) in random.chain(edges) {
            let mut samples = Samples { number, ..Samples::of_seed(seed) };
            let answer = T::sample(&mut samples);
            let text = json(&answer);
            let read: T =
                serde_json::from_str(&text).unwrap_or_else(|error| panic!("{name}, seed {seed}: {error} in {text}"));
            assert_eq!(read, answer, "{name}, seed {seed}: {text}");
            let value = serde_json::from_str(&text).expect("JSON");
            self.0(name, &value, &samples);
        }
    }
}

/// Collects every integer in a value, with the name of its field.
fn integers<'a>(under: &'a str, value: &'a Value, collected: &mut Vec<(&'a str, u64)>) {
    match value {
        Value::Number(number) => {
            assert!(!number.is_i64() || number.is_u64(), "{under} is {number}");
            collected.extend(number.as_u64().map(|it| (under, it)));
        }
        Value::Array(items) => items.iter().for_each(|it| integers(under, it, collected)),
        Value::Object(fields) => {
            fields.iter().for_each(|(name, it)| integers(name, it, collected));
        }
        _ => {}
    }
}

/// Collects the texts in a value, without field names.
fn texts(value: &Value, collected: &mut Vec<String>) {
    match value {
        Value::String(text) => collected.push(text.clone()),
        Value::Array(items) => items.iter().for_each(|it| texts(it, collected)),
        Value::Object(fields) => fields.values().for_each(|it| texts(it, collected)),
        _ => {}
    }
}

#[test]
fn reads_back_every_answer() {
    let mut visited = BTreeSet::new();
    visit_all(&mut EveryAnswer(|name: &str, _: &Value, _: &Samples| {
        visited.insert(name.to_owned());
    }));
    assert_eq!(visited.len(), 91, "{visited:?}");
}

#[test]
fn reads_an_audited_move_of_release_1_0() {
    let mut released = serde_json::to_value(AuditedMove::default()).unwrap();
    released.as_object_mut().unwrap().retain(|member, _| !["owners", "one_server"].contains(&member.as_str()));
    assert_eq!(serde_json::from_value::<AuditedMove>(released).unwrap(), AuditedMove::default());
}

#[test]
fn writes_64_bit_integers_as_text() {
    let mut counted = BTreeSet::new();
    visit_all(&mut EveryAnswer(|name: &str, value: &Value, samples: &Samples| {
        let mut numbers = Vec::new();
        integers("", value, &mut numbers);
        for (under, number) in numbers {
            assert!(COUNTS.contains(&under), "{name} has an integer {under}: {value}");
            assert!(u32::try_from(number).is_ok(), "{name} has {under}: {number}");
            counted.insert(under.to_owned());
        }
        let mut written = Vec::new();
        texts(value, &mut written);
        for integer in &samples.written_integers {
            let at = written.iter().position(|it| it == integer);
            let at = at.unwrap_or_else(|| panic!("{name} has {integer} not as text: {value}"));
            written.swap_remove(at);
        }
    }));
    let counts = COUNTS.iter().map(|it| (*it).to_owned());
    assert_eq!(counted, counts.collect(), "COUNTS must list exactly the fields that are JSON numbers");
}

#[test]
fn accepts_only_decimal_text_as_an_integer() {
    let read = |text: &str| serde_json::from_str::<Decimal>(text).ok();
    assert_eq!(read("\"18446744073709551615\""), Some(Decimal(u64::MAX)));
    assert_eq!(read("\"0\""), Some(Decimal(0)));
    let bad = [
        "7",
        "7.0",
        "null",
        "\"\"",
        "\"07\"",
        "\"+7\"",
        "\"-0\"",
        "\"7.0\"",
        "\" 7\"",
        "\"70e-1\"",
        "\"18446744073709551616\"",
    ];
    for text in bad {
        assert_eq!(read(text), None, "{text}");
    }
    let signed = |text: &str| serde_json::from_str::<Decimal<i64>>(text).ok();
    assert_eq!(signed("\"-9223372036854775808\""), Some(Decimal(i64::MIN)));
    assert_eq!(signed("-1"), None);
}

/// The frozen test data contains every kind of event.
#[test]
fn event_names_match_the_journal() {
    let frozen = include_str!("../../../../../raft/core/tests/frozen/leaves.txt");
    let journal_names = frozen.lines().filter_map(|line| line.split(' ').next());
    let journal_names = journal_names.chain(["unknown to this build"]);
    let event_names = EventView::makers().into_iter().map(|make| {
        let event = make(&mut Samples::of_seed(1));
        let value = serde_json::to_value(event).expect("JSON");
        value["event"].as_str().expect("the event must have a name").to_owned()
    });
    assert_eq!(event_names.collect::<BTreeSet<String>>(), journal_names.map(str::to_owned).collect());
}
