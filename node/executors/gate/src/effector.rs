//! The effector's gate, which starts the program of each committed call at most once.
//!
//! The effector's service finds its work with `open_calls`, and passes each call to `execute_call`. The first line
//! below shows the steps of a call. The second line shows which outcome is reported after a crash during those steps.
//!
//! ```text
//!   prove the marker ▸ store ▸ claim ▸ prepare ▸ ask actuator and nodes ▸ store `started` ▸ run ▸ store the end ▸
//! report   after a crash:     └─────────────────── failed: nothing has started ─┴─ checked, or unknown ─┴─ the stored
//! end ```
//!
//! Each claim contains a random key, and only the task that has generated the key starts the program. Once a call is
//! claimed, the journal refuses a claim with any other key. So neither a restart, nor a second effector, nor a restored
//! disk leads to a second start.

use std::time::Duration;

use minicbor::{Decode, Encode};
use redlatch_base::Ignore;
use redlatch_base::failpoint;
use redlatch_base::key_value::Store;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::evidence::{ReleaseBuild, ReleaseCandidate};
use redlatch_proto::v1;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::records::{
    CallExit, CallPayload, CandidateManifest, EffectClaim, EffectOutcome, Intent, OutcomeKind, Text,
};
use redlatch_types::{Bytes, Canonical, Digest, Envelope, IntentDigest, Refusal, SubjectId};

use crate::ask::{ProvenMarker, nonce};
use crate::gate::Gate;
use crate::landing::{
    confirm_no_stop, fresh_until, is_about_the_gate, never_reached_journal, unavailable_if_temporary,
};
use crate::planted::Bug;
use crate::refusal::{GateError, GateRefusal};
use crate::rules::binding::{EffectPermit, PermittedCall, permit_call};
use crate::state::GateState;

/// How long a claimed call waits for the end of an outage. After that, the call fails, and its program never starts.
const OUTAGE_TIME_MAX: Duration = Duration::from_secs(60);
/// Pause between two checks of whether a stop covers a call.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// If the actuator gives no permitting answer for this long, a running call is treated as if a stop covered it.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A committed call.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct CommittedCall {
    /// Digest of its intent.
    #[n(0)]
    pub intent: IntentDigest,
    /// The subject that has proposed it.
    #[n(1)]
    pub proposer: SubjectId,
    /// Its resource and its content.
    #[n(2)]
    pub payload: CallPayload,
}

/// How a call has ended.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct CallEnding {
    /// `failed` only if the call has changed nothing, and cannot do so any more.
    #[n(0)]
    pub outcome: OutcomeKind,
    /// The reason, for people. The journal keeps it for ever.
    #[n(1)]
    pub detail: Text,
    /// The program's exit code, and the digest of its output. `None` if the effector has not seen the program end.
    #[n(2)]
    pub result: Option<CallExit>,
}

impl CallEnding {
    /// An end without a result.
    pub fn new(outcome: OutcomeKind, detail: &str) -> CallEnding {
        CallEnding { outcome, detail: Text::lossy(detail), result: None }
    }

    /// The end of a call whose program has not started.
    pub fn not_started(reason: &str) -> CallEnding {
        CallEnding::new(OutcomeKind::Failed, &format!("not started: {reason}"))
    }
}

/// The programs behind an effector.
pub trait CallPrograms {
    /// A call with everything that its start needs.
    type Prepared;

    /// Compares the call with its definition, copies its inputs, and starts the server of a tool. Does not begin the
    /// call.
    ///
    /// # Errors
    /// Why the call cannot start.
    fn prepare(&self, job: &CommittedCall) -> impl Future<Output = Result<Self::Prepared, String>>;

    /// Starts the call at once, and waits for its end. `stop` resolves when a stop covers the call.
    fn run(&self, prepared: Self::Prepared, stop: impl Future<Output = ()>) -> impl Future<Output = CallEnding>;

    /// Finds out the outcome of a call that an earlier effector process may have started. Never starts the call.
    fn recover(&self, job: &CommittedCall) -> impl Future<Output = CallEnding>;
}

/// How far a call has come.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
enum StoredCallStage {
    /// The journal may have the claim. The program has not started.
    #[n(1)]
    Claiming,
    /// The journal has the claim. The program may have started.
    #[n(2)]
    Started,
    /// The journal has the claim, and may have this outcome.
    #[n(3)]
    Ended(#[n(0)] CallEnding),
}

/// A call whose outcome is not reported yet.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub(crate) struct StoredCall {
    #[n(0)]
    pub(crate) job: CommittedCall,
    #[n(1)]
    claim: EffectClaim,
    #[n(2)]
    stage: StoredCallStage,
}

/// The calls that an effector knows of.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PendingCalls {
    /// The calls that this effector must pass to [`execute_call`].
    pub due: Vec<IntentDigest>,
    /// Calls that another effector has claimed, or that this effector claimed before it lost its disk.
    pub foreign: Vec<IntentDigest>,
}

/// Lists the calls without an outcome: those in the gate's state, and those that the journal has committed.
///
/// Also answers each new rollback order for an earlier call with `failed`, because an effector cannot undo a call.
pub async fn open_calls(gate: &Gate, state: &GateState<impl Store>) -> Result<PendingCalls, GateError> {
    let due = state.calls()?.iter().map(|it| it.job.intent).collect();
    let mut open = PendingCalls { due, foreign: Vec::new() };
    let work = gate.open_work().await?;
    for call in work.calls.into_iter().chain(work.promotions) {
        let digest = call.intent_digest[..].try_into().map_err(|_| Refusal::UnknownIntent)?;
        match IntentDigest(Digest(digest)) {
            stored if open.due.contains(&stored) => {}
            intent if call.is_claimed => open.foreign.push(intent),
            intent => open.due.push(intent),
        }
    }
    for rollback in gate.orders().await? {
        let order = &rollback.order;
        // Skip the order while its call is open, because the journal refuses an answer while the call is claimed.
        let is_open = open.due.iter().chain(&open.foreign).any(|it| *it == order.intent_digest);
        let is_unanswered = rollback.answer.is_empty();
        if !is_open && is_unanswered && order.resource.realm() == gate.identity().repository.as_str() {
            let detail = "an effector cannot undo a call; the resource is frozen";
            gate.report_rollback(order, OutcomeKind::Failed, order.new.0.clone(), detail)
                .await?
                .ignore("the actuator repeats an unanswered order");
        }
    }
    Ok(open)
}

/// Returns the manifest of each release's latest candidate. One node's answer is enough, because no promotion
/// depends on this list.
pub async fn candidates(gate: &Gate) -> Result<Vec<CandidateManifest>, GateError> {
    let request = v1::EvidenceRequest { with_candidates: true, ..Default::default() };
    let answer = gate.roster_view.nodes.evidence(request, gate.time_limits().deadline).await?;
    let read = answer
        .candidates
        .iter()
        .map(|bytes| ReleaseCandidate::from_canonical(bytes).map(|candidate| candidate.manifest));
    Ok(read.collect::<Result<_, _>>().map_err(|_| Refusal::NotCanonical)?)
}

/// Returns the release builds whose missions have not opened yet. One node's answer is enough, because no promotion
/// depends on this list.
pub async fn release_builds(gate: &Gate) -> Result<Vec<ReleaseBuild>, GateError> {
    let request = v1::EvidenceRequest { with_candidates: true, ..Default::default() };
    let answer = gate.roster_view.nodes.evidence(request, gate.time_limits().deadline).await?;
    let read = answer.builds.iter().map(|it| ReleaseBuild::from_canonical(it));
    Ok(read.collect::<Result<_, _>>().map_err(|_| Refusal::NotCanonical)?)
}

/// Executes a new call, or finishes an interrupted one, and reports its outcome. The caller must not run this twice
/// at the same time for the same call.
///
/// # Errors
/// [`GateError`] if the call has no outcome yet. The next attempt continues the call. If an earlier attempt has left a
/// claim, the next attempt only reports an outcome, and starts no program.
pub async fn execute_call(
    gate: &mut Gate,
    programs: &impl CallPrograms,
    state: &GateState<impl Store>,
    intent: IntentDigest,
) -> Result<(), GateError> {
    let Some(open) = state.calls()?.into_iter().find(|it| it.job.intent == intent) else {
        return begin(gate, programs, state, intent).await;
    };
    let ending = match &open.stage {
        StoredCallStage::Claiming => {
            // The stored claim may have reached the journal, or may still reach it. An outcome can be reported only for
            // that same claim, so submit it again. If the journal refuses the claim itself, there is nothing to report.
            match claim(gate, &open).await {
                Err(GateError::Refused(refused)) if !is_about_the_gate(&refused) => {
                    return Ok(state.forget_call(&open)?);
                }
                other => other?,
            }
            CallEnding::not_started("the effector was interrupted")
        }
        StoredCallStage::Started => programs.recover(&open.job).await,
        StoredCallStage::Ended(ending) => ending.clone(),
    };
    report(gate, state, open, ending).await
}

/// Takes a call that is not stored yet through all its steps, from the proof to the report.
async fn begin(
    gate: &mut Gate,
    programs: &impl CallPrograms,
    state: &GateState<impl Store>,
    digest: IntentDigest,
) -> Result<(), GateError> {
    gate.check_build()?;
    let intent = gate.fetch_intent(digest).await?;
    let ProvenMarker { origin, marker } = gate.fetch_marker_of(digest).await?;
    let key = if Bug::CallKeyShared.planted() { digest.0 } else { nonce() };
    let PermittedCall { permit, payload } = permit_call(gate.identity(), digest, &intent, &origin, &marker, key)?;
    // If the actuator does not answer, return without a claim, because a claim would reserve the resource. If the
    // actuator holds the call, claim it anyway, so that it can be reported as failed.
    let hold_reason = match ask_actuator(gate, &intent).await {
        Ok(()) => None,
        Err(GateError::Refused(held)) => Some(held.to_string()),
        Err(other) => return Err(other),
    };
    let job = CommittedCall { intent: digest, proposer: intent.proposer_subject_id.clone(), payload };

    let open = StoredCall { job, claim: permit.claim.clone(), stage: StoredCallStage::Claiming };
    failpoint::reach("effector.store");
    state.put_call(&open)?;
    failpoint::reach("effector.claim");
    if let Err(error) = claim(gate, &open).await {
        let is_first_attempt = true;
        if never_reached_journal(&error, is_first_attempt) {
            state.forget_call(&open)?;
        }
        return Err(error);
    }
    let prepared = match hold_reason {
        Some(reason) => Err(reason),
        None => programs.prepare(&open.job).await,
    };
    failpoint::reach("effector.ask");
    let ending = match prepared {
        Err(reason) => CallEnding::not_started(&reason),
        Ok(prepared) => match permit_start(gate, state, &permit, &open).await {
            Ok(()) => programs.run(prepared, wait_for_stop(gate, &intent)).await,
            Err(error) => CallEnding::not_started(&error.to_string()),
        },
    };
    failpoint::reach("effector.end");
    report(gate, state, open, ending).await
}

async fn claim(gate: &Gate, open: &StoredCall) -> Result<(), GateError> {
    let envelope = Envelope::sign(gate.fetch_scope().await?, &gate.parts.key, &open.claim);
    match gate.submit(RawCommand::ClaimEffect(envelope)).await? {
        Ok(Acceptance::EffectClaimed(marker)) if marker == open.claim.marker => Ok(()),
        Ok(_) => Err(GateRefusal::NotOutstanding.into()),
        Err(refusal) => Err(unavailable_if_temporary(refusal.into())),
    }
}

/// The last check before a program starts. Asks the actuator and the nodes for stops, stores the stage `Started`, and
/// checks that their answers are still fresh. During an outage, retries for up to `OUTAGE_TIME_MAX`.
async fn permit_start(
    gate: &mut Gate,
    state: &GateState<impl Store>,
    permit: &EffectPermit,
    open: &StoredCall,
) -> Result<(), GateError> {
    let claimed = Monotonic::now();
    let started = StoredCall { stage: StoredCallStage::Started, ..open.clone() };
    loop {
        let attempt = async {
            let scope = gate.fetch_scope().await?;
            let asked = confirm_no_stop(gate, permit, &scope).await?;
            state.put_call(&started)?;
            failpoint::reach("effector.start");
            fresh_until(gate, asked).map(drop)
        };
        match attempt.await {
            Err(GateError::Unavailable(_)) if claimed.elapsed() < OUTAGE_TIME_MAX => {
                // The attempt may have stored `Started`, but no program has started. Store `Claiming` again.
                state.put_call(open)?;
                world::sleep(STOP_POLL_INTERVAL).await;
            }
            other => return other,
        }
    }
}

/// Asks whether the actuator holds the call. Needs no node.
async fn ask_actuator(gate: &Gate, intent: &Intent) -> Result<(), GateError> {
    let line = gate.roster_view.hold_line.as_ref();
    let line = line.ok_or_else(|| GateError::Unavailable("hold_line_missing: no actuator is configured".into()))?;
    line.permits(intent, gate.time_limits().hold_line_freshness).await
}

/// Waits until a stop covers the call, or until the actuator has given no permitting answer for `SILENCE_MAX`.
async fn wait_for_stop(gate: &Gate, intent: &Intent) {
    let mut permitted = Monotonic::now();
    while permitted.elapsed() < SILENCE_MAX {
        world::sleep(STOP_POLL_INTERVAL).await;
        match ask_actuator(gate, intent).await {
            Ok(()) => permitted = Monotonic::now(),
            Err(GateError::Refused(_)) => return,
            Err(_) => {}
        }
    }
}

/// Stores the end of a claimed call, reports it, and deletes the call.
async fn report(
    gate: &Gate,
    state: &GateState<impl Store>,
    open: StoredCall,
    ending: CallEnding,
) -> Result<(), GateError> {
    let open = StoredCall { stage: StoredCallStage::Ended(ending.clone()), ..open };
    state.put_call(&open)?;
    failpoint::reach("effector.report");
    let CallEnding { outcome, detail, result } = ending;
    let CommittedCall { intent, payload, .. } = &open.job;
    let observed_head = match outcome {
        OutcomeKind::Done => payload.swap.new.clone(),
        OutcomeKind::Failed => payload.swap.old.clone(),
        OutcomeKind::OutcomeUnknown => Bytes::default(),
    };
    let what = format!("{} of intent {intent}: {outcome}: {detail}", payload.call.action);
    let record = EffectOutcome {
        transaction_id: open.claim.transaction_id,
        marker: open.claim.marker,
        claim_digest: Digest::of(&open.claim.to_canonical()),
        outcome,
        observed_head,
        detail,
        result,
    };
    match gate.submit_outcome(&record).await? {
        Ok(_) => gate.notify(&what),
        // Persons have already decided the outcome, or a recovery has lost the claim. A retry would not help.
        Err(refusal @ (Refusal::WrongState | Refusal::UnknownTransaction | Refusal::UnknownIntent)) => {
            gate.notify(&format!("{what}; the journal did not accept this outcome: {refusal}"));
        }
        Err(refusal) => return Err(refusal.into()),
    }
    failpoint::reach("effector.forget");
    Ok(state.forget_call(&open)?)
}
