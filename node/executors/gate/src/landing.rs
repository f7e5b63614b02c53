//! Lets one push through, and reports the outcomes of earlier pushes.
//!
//! Before git moves a ref, the gate claims the move in the journal. The claim stays open until the gate *settles* it:
//! finds out its outcome, and reports it.
//!
//! ```text
//!   let_through   settle earlier claims ▸ check token ▸ hold line answers ▸ store claim ▸ submit claim
//!                   ▸ ask hold line and nodes ▸ store token ▸ git may move the ref from old to new
//!   ask_again     git holds the ref's lock, and the answers have aged ▸ ask hold line and nodes
//!   settle        for each open claim: ref at new ▸ done; push gone and ref at old ▸ failed; ref elsewhere ▸ unknown
//!   reconcile     settle, then undo the effects that a stop orders to be undone: see `undo`
//! ```
//!
//! An outage can end a push after its claim, but before the gate has let the push through. Such a
//! claim stays open as long as a retry of the push may pass. The first push has certainly not moved
//! the ref, so the retry cannot be a second move.

use redlatch_base::exit::ExitCode;
use redlatch_base::key_value::Store;
use redlatch_base::world::Monotonic;
use redlatch_types::records::OutcomeKind;
use redlatch_types::{Bytes, Refusal, SignatureScope};

use crate::gate::Gate;
use crate::refusal::{GateError, GateRefusal};
use crate::repository::RefStore;
use crate::rules::binding::{EffectPermit, RequestedMove};
use crate::rules::settle::{PushLiveness, outcome_of};
use crate::rules::token::check_token;
use crate::state::{ClaimStage, GateState, OpenClaim, PusherId};
use crate::undo::undo_all;

/// The reason in the report of an outcome that the gate has derived by comparing the ref with the claim.
const COMPARED_DETAIL: &str = "compared by the gate";

/// Claims a permitted move and checks that nothing stops it now. On success, `pusher` may move the
/// ref until the returned time.
///
/// # Errors
/// [`GateError`]: the ref must not move.
pub async fn let_through(
    gate: &mut Gate,
    repository: &impl RefStore,
    state: &GateState<impl Store>,
    permit: &EffectPermit,
    pusher: PusherId,
) -> Result<Monotonic, GateError> {
    settle_except(gate, repository, state, Some(permit)).await?;
    if gate.check_build().is_err() {
        // A relay's roster can be a minute old, and a later roster may list this build.
        gate.catch_up().await?;
        gate.check_build()?;
    }
    let resource = permit.claim.resource_id;
    let last = state.accepted_move(&resource)?;
    check_token(last.as_ref(), &permit.accepted_move, &permit.wanted.old.0)?;
    gate.check_hold_line_answers(permit).await?;
    let scope = gate.fetch_scope().await?;
    let open = OpenClaim::of(permit, &scope, pusher);
    // If this push is a retry, the state still has the claim of the earlier attempt.
    let earlier = state.claims()?.into_iter().find(|it| it.id() == open.id());
    if let Some(earlier) = &earlier {
        repository.remove_stale_locks(&earlier.pusher, &earlier.reference, &earlier.new.0);
    }
    let open = submit_claim(gate, repository, state, open, earlier.as_ref()).await?;
    let checks = async {
        // The journal accepts a repeated claim without judging it again. So for a retry, the gate
        // itself checks that the permission has not ended.
        if earlier.is_some()
            && let Some(refused) = gate.retry_refusal(&open).await?
        {
            return Err(refused.into());
        }
        confirm_no_stop(gate, permit, &scope).await
    };
    let checked: Result<AskedAt, GateError> = checks.await;
    let asked = match checked {
        Ok(asked) => asked,
        Err(error) => return Err(abandon_claim(gate, repository, state, &open, error).await),
    };
    accept_move(repository, state, permit, &open)?;
    // If the disk was slow, the answers may have expired during that write. Then ask once more.
    // Nothing is left to store, so the new answers stay fresh.
    let until = match fresh_until(gate, asked) {
        Ok(until) => Ok(until),
        Err(_) => confirm_no_stop(gate, permit, &scope).await.and_then(|it| fresh_until(gate, it)),
    };
    match until {
        Ok(until) => Ok(until),
        Err(error) => {
            // `accept_move` has stored the stage `LetThrough`. Go back to `Waiting`.
            state.put(&open)?;
            Err(abandon_claim(gate, repository, state, &open, error).await)
        }
    }
}

/// Renews the answers for a push that [`let_through`] has accepted. On success, the push may move the ref until the
/// returned time.
///
/// Git must hold the ref's lock. The gate must never have concluded that this push has ended, because it may then have
/// reported the claim as failed.
///
/// # Errors
/// [`GateError`]: the ref must not move.
pub async fn ask_again(
    gate: &mut Gate,
    state: GateState<impl Store>,
    pusher: &PusherId,
) -> Result<Monotonic, GateError> {
    let is_own = |claim: &OpenClaim| claim.pusher == *pusher && claim.stage == ClaimStage::LetThrough;
    let open = state.claims()?.into_iter().find(is_own).ok_or(GateRefusal::NotOutstanding)?;
    // Close the state before asking. Closing syncs the disk, and the answers could expire meanwhile.
    drop(state);
    let wanted = RequestedMove { reference: open.reference.clone(), old: open.old.clone(), new: open.new.clone() };
    let permit = gate.permit(&wanted, open.intent).await?;
    if let Some(refused) = gate.retry_refusal(&open).await? {
        return Err(refused.into());
    }
    let scope = gate.fetch_scope().await?;
    let asked = confirm_no_stop(gate, &permit, &scope).await?;
    fresh_until(gate, asked)
}

/// When the gate asked the actuator and the nodes. The age of their answers counts from these times.
#[derive(Clone, Copy)]
pub(crate) struct AskedAt {
    /// `None` if the gate does not ask the actuator.
    hold_line: Option<Monotonic>,
    nodes: Monotonic,
}

/// Asks the actuator and the nodes whether a stop covers the push. If the roster has changed
/// meanwhile, follows it and asks again. If no node proves the new roster yet, the same push may
/// pass later.
pub(crate) async fn confirm_no_stop(
    gate: &mut Gate,
    permit: &EffectPermit,
    scope: &SignatureScope,
) -> Result<AskedAt, GateError> {
    loop {
        let hold_line = gate.check_holds(permit).await?;
        match gate.fresh_status(permit, scope).await {
            Ok(nodes) => return Ok(AskedAt { hold_line, nodes }),
            Err(GateError::Refused(stale @ GateRefusal::StaleRoster)) => {
                if !gate.follow_roster().await? {
                    return Err(GateError::Unavailable(stale.to_string()));
                }
                gate.check_build()?;
            }
            Err(other) => return Err(other),
        }
    }
}

/// Checks that the ref is at the commit that the push expects. Git compares again when it moves the
/// ref.
///
/// # Errors
/// [`GateError`] if the ref is elsewhere or cannot be read.
pub fn check_tip(repository: &impl RefStore, wanted: &RequestedMove) -> Result<(), GateError> {
    if repository.tip(&wanted.reference)? == wanted.old.0 { Ok(()) } else { Err(Refusal::StaleHead.into()) }
}

/// Stores a claim, submits it, and stores that the journal has applied it. Deletes a refused claim,
/// because no effect can follow from it. Keeps a claim if it is unknown whether the journal has it.
async fn submit_claim(
    gate: &Gate,
    repository: &impl RefStore,
    state: &GateState<impl Store>,
    open: OpenClaim,
    earlier: Option<&OpenClaim>,
) -> Result<OpenClaim, GateError> {
    let is_other_push_running = earlier.is_some_and(|earlier| {
        earlier.pusher != open.pusher && repository.pusher(&earlier.pusher, &earlier.reference) != PushLiveness::Gone
    });
    if is_other_push_running {
        return Err(GateError::Unavailable("ref_busy: another push of this intent is in progress".into()));
    }
    // Only a first attempt is deleted after a refusal. For a retry, the journal may already have the
    // claim, and its refusal may be about this gate's rights instead of the claim.
    let is_first = earlier.is_none();
    let stage = match earlier.map(|it| it.stage) {
        None | Some(ClaimStage::Sent) => ClaimStage::Sent,
        Some(ClaimStage::Waiting | ClaimStage::LetThrough) => ClaimStage::Waiting,
    };
    let open = OpenClaim { stage, ..open };
    state.put(&open)?;
    match gate.claim(&open).await {
        Ok(()) => {
            let applied = OpenClaim { stage: ClaimStage::Waiting, ..open };
            state.put(&applied)?;
            Ok(applied)
        }
        Err(error) => {
            if never_reached_journal(&error, is_first) {
                state.forget(&open)?;
            }
            Err(unavailable_if_temporary(error))
        }
    }
}

/// Turns the one temporary refusal of a claim into `GateError::Unavailable`. After a long outage of sentinel or
/// actuator, the journal refuses claims until the next test of the stop path. The same push may pass then.
pub(crate) fn unavailable_if_temporary(error: GateError) -> GateError {
    match error {
        GateError::Refused(GateRefusal::Journal(Refusal::SentinelRequired)) => {
            GateError::Unavailable("sentinel_required: the stop path has no recent successful test".into())
        }
        other => other,
    }
}

/// Whether the journal certainly does not have this claim. A refused repeat proves nothing: the
/// first attempt may be recorded.
pub(crate) fn never_reached_journal(error: &GateError, is_first: bool) -> bool {
    is_first && matches!(error, GateError::Refused(_) | GateError::Unavailable(_))
}

/// Handles a claim whose push was not let through, and returns `error`. After a refusal, this push
/// cannot move the ref. So the gate at once reports the outcome that the ref shows, normally `failed`.
/// After any other error, the claim stays open for a retry.
async fn abandon_claim(
    gate: &Gate,
    repository: &impl RefStore,
    state: &GateState<impl Store>,
    open: &OpenClaim,
    error: GateError,
) -> GateError {
    if matches!(error, GateError::Refused(_))
        && repository.end_pushes(&open.pusher, &open.reference).is_ok()
        && let Ok(tip) = repository.tip(&open.reference)
        && let Some(outcome) = outcome_of(&open.old.0, &open.new.0, &tip, PushLiveness::Gone)
        && let Err(report_error) = report_outcome(gate, state, open, outcome, tip, COMPARED_DETAIL).await
    {
        gate.notify(&format!("the outcome is not reported yet, the executor will retry: {report_error}"));
    }
    error
}

/// Checks the ref and the token once more. Then stores the token, and the claim with the stage `LetThrough`.
fn accept_move(
    repository: &impl RefStore,
    state: &GateState<impl Store>,
    permit: &EffectPermit,
    open: &OpenClaim,
) -> Result<(), GateError> {
    let resource = permit.claim.resource_id;
    check_tip(repository, &permit.wanted)?;
    let last = state.accepted_move(&resource)?;
    check_token(last.as_ref(), &permit.accepted_move, &permit.wanted.old.0)?;
    let accepted = OpenClaim { stage: ClaimStage::LetThrough, ..open.clone() };
    Ok(state.accept_claimed_move(&accepted, &permit.accepted_move)?)
}

/// Returns the time at which the first of the answers expires. Fails if it has expired.
pub(crate) fn fresh_until(gate: &Gate, asked: AskedAt) -> Result<Monotonic, GateError> {
    let time_limits = gate.time_limits();
    let now = Monotonic::now();
    let nodes_until = asked.nodes.plus(time_limits.freshness);
    if now > nodes_until {
        let text = "status_stale: the nodes' statuses expired before the ref could move";
        return Err(GateError::Unavailable(text.into()));
    }
    let Some(hold_line) = asked.hold_line else {
        return Ok(nodes_until);
    };
    let hold_line_until = hold_line.plus(time_limits.hold_line_freshness);
    if now > hold_line_until {
        let text = "hold_line_stale: the actuator's answer expired before the ref could move";
        return Err(GateError::Unavailable(text.into()));
    }
    Ok(nodes_until.min(hold_line_until))
}

/// Work that is still open after [`reconcile`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PendingWork {
    /// Claims without an outcome.
    pub claims: usize,
    /// Stopped effects that are not undone.
    pub rollbacks: usize,
}

/// Settles every open claim, then undoes the effects that a stop has ordered to be undone.
///
/// # Errors
/// [`GateError`] if a question, a move or a report failed.
pub async fn reconcile(
    gate: &Gate,
    repository: &impl RefStore,
    state: &GateState<impl Store>,
) -> Result<PendingWork, GateError> {
    let claims = settle(gate, repository, state).await;
    // Return an error of `settle` only at the end: stopped effects must be undone anyway.
    let open = gate.rollbacks().await?;
    let rollbacks = undo_all(gate, repository, state, &open).await?;
    let claims = claims?;
    Ok(PendingWork { claims, rollbacks })
}

/// Reports the outcome of every open claim that can be known. Returns how many claims stay open.
///
/// # Errors
/// [`GateError`] if a ref cannot be read or a report fails.
pub async fn settle(
    gate: &Gate,
    repository: &impl RefStore,
    state: &GateState<impl Store>,
) -> Result<usize, GateError> {
    settle_except(gate, repository, state, None).await
}

/// Settles the claims that the journal has and the gate's state has lost, as after a restore of its disk. Returns how
/// many stay open.
///
/// Without the stored claim, the gate cannot tell whether the push is over. So it reports only the outcome `done`, and
/// leaves every other claim to a person.
///
/// # Errors
/// [`GateError`] if no node lists the open landings, a ref cannot be read, or a report fails.
pub async fn settle_unstored(
    gate: &Gate,
    repository: &impl RefStore,
    state: &GateState<impl Store>,
) -> Result<usize, GateError> {
    let work = match gate.open_work().await {
        // The nodes list no landings to a revoked gate, and it must still finish its rollbacks.
        Err(GateError::Failed(failure)) if failure.code == ExitCode::Refused => return Ok(0),
        listed => listed?,
    };
    let stored = state.claims()?;
    let unstored = work.landings.iter().filter(|landing| {
        let is_its_claim = |claim: &OpenClaim| claim.intent.0.0[..] == landing.intent_digest;
        landing.is_claimed && !stored.iter().any(is_its_claim)
    });
    let mut still_open = 0;
    for landing in unstored {
        let permit = match gate.own_landing(landing).await {
            Ok(Some(own)) => own.permit,
            Ok(None) | Err(GateError::Refused(GateRefusal::EndedHistory)) => continue,
            Err(error) => return Err(error),
        };
        let open = OpenClaim {
            stage: ClaimStage::LetThrough,
            ..OpenClaim::of(&permit, &gate.fetch_scope().await?, PusherId::default())
        };
        let tip = repository.tip(&open.reference)?;
        if let Some(outcome) = outcome_of(&open.old.0, &open.new.0, &tip, PushLiveness::MayStillMove) {
            report_outcome(gate, state, &open, outcome, tip, COMPARED_DETAIL).await?;
            continue;
        }
        still_open += 1;
        let reference = &open.reference;
        let transaction = open.id();
        let tip = hex::encode(tip);
        gate.notify(&format!(
            "the git gate has lost its claim of {reference}, and the commit is not there. If no push is running, a \
             person frees the ref: redlatch propose resolve {transaction} failed --head={tip}"
        ));
    }
    Ok(still_open)
}

/// Settles every claim except that of `current`, the push that the gate is about to let through.
/// Returns how many claims stay open. Fails if another push of the same ref is still in progress.
async fn settle_except(
    gate: &Gate,
    repository: &impl RefStore,
    state: &GateState<impl Store>,
    current: Option<&EffectPermit>,
) -> Result<usize, GateError> {
    let mut still_open = 0;
    for open in state.claims()? {
        if current.is_some_and(|permit| permit.claim.transaction_id == open.id()) {
            continue;
        }
        let ObservedRef { outcome, tip } = observe_outcome(repository, &open)?;
        // A claim whose push was never let through does not fail while a retry may still pass.
        let waits_for_retry = outcome == Some(OutcomeKind::Failed)
            && open.stage != ClaimStage::LetThrough
            && gate.retry_refusal(&open).await?.is_none();
        let Some(outcome) = outcome.filter(|_| !waits_for_retry) else {
            still_open += 1;
            if current.is_some_and(|permit| permit.claim.resource_id == open.claim.resource_id) {
                let text = "ref_busy: another push of this ref is in progress, or waits for a retry";
                return Err(GateError::Unavailable(text.into()));
            }
            continue;
        };
        report_outcome(gate, state, &open, outcome, tip, COMPARED_DETAIL).await?;
    }
    Ok(still_open)
}

/// What a ref shows about a claimed move.
struct ObservedRef {
    /// `None` while the push can still move the ref.
    outcome: Option<OutcomeKind>,
    tip: Vec<u8>,
}

fn observe_outcome(repository: &impl RefStore, open: &OpenClaim) -> Result<ObservedRef, GateError> {
    repository.remove_stale_locks(&open.pusher, &open.reference, &open.new.0);
    // Check the process before the ref: once the process has exited, the ref is final.
    let pusher = repository.pusher(&open.pusher, &open.reference);
    let tip = repository.tip(&open.reference)?;
    let outcome = outcome_of(&open.old.0, &open.new.0, &tip, pusher);
    Ok(ObservedRef { outcome, tip })
}

/// Reports one outcome. Deletes the stored claim once the journal has an outcome for it.
pub(crate) async fn report_outcome(
    gate: &Gate,
    state: &GateState<impl Store>,
    open: &OpenClaim,
    outcome: OutcomeKind,
    tip: Vec<u8>,
    detail: &str,
) -> Result<(), GateError> {
    // An act of the offline root key may have raised the organism epoch since the claim. The claim
    // stays valid, but needs a signature for the new epoch.
    let open = &OpenClaim { organism_epoch: gate.fetch_scope().await?.organism_epoch, ..open.clone() };
    // If it is unknown whether the journal has the claim, submit it again. If the journal refuses
    // it, there is nothing to report.
    if open.stage == ClaimStage::Sent
        && let Err(error) = gate.claim(open).await
    {
        return match error {
            GateError::Refused(refused) if !is_about_the_gate(&refused) => {
                let intent = open.intent;
                let code = refused.code();
                gate.notify(&format!("the journal refused the claim of {intent}: {code}"));
                Ok(state.forget(open)?)
            }
            other => Err(other),
        };
    }
    let reference = &open.reference;
    match gate.report(open, outcome, tip.clone(), detail).await? {
        Ok(_) => {
            gate.notify(&format!("reported {outcome} for {reference}"));
            Ok(state.forget(open)?)
        }
        // Either the journal already has another outcome for this effect, for example from a person,
        // or the journal has lost the claim. A retry would not help in either case.
        Err(refusal @ (Refusal::WrongState | Refusal::UnknownTransaction | Refusal::UnknownIntent)) => {
            let what = format!("the journal did not accept the outcome {outcome} for {reference}: {refusal}");
            gate.notify(&what);
            let first_number = gate.parts.rosters.first_number();
            Ok(state.close(open, Bytes(tip), first_number)?)
        }
        Err(refusal) => Err(refusal.into()),
    }
}

/// Whether the refusal is about this gate's rights, and not about the claim.
pub(crate) fn is_about_the_gate(refused: &GateRefusal) -> bool {
    matches!(refused, GateRefusal::Journal(Refusal::Unauthorized | Refusal::WrongOrganism))
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use redlatch_types::records::{RollbackOrder, Text};

    use super::*;
    use crate::state::tests::open_claim;

    /// A repository in which git moves the ref while the gate asks whether the push still runs.
    struct LastMoment(RefCell<Vec<u8>>);

    impl RefStore for LastMoment {
        fn tip(&self, _: &Text) -> Result<Vec<u8>, GateError> {
            Ok(self.0.borrow().clone())
        }

        fn swap(&self, _: &RollbackOrder) -> Result<(), GateError> {
            Ok(())
        }

        fn pusher(&self, _: &PusherId, _: &Text) -> PushLiveness {
            self.0.replace(vec![2; 20]);
            PushLiveness::Gone
        }
    }

    #[test]
    fn reports_done_if_the_push_moves_the_ref_at_the_last_moment() {
        let open = open_claim(1);
        let repository = LastMoment(RefCell::new(vec![1; 20]));
        let ObservedRef { outcome, tip } = observe_outcome(&repository, &open).expect("the ref must be readable");
        assert_eq!((outcome, tip), (Some(OutcomeKind::Done), vec![2; 20]));
    }

    #[test]
    fn an_untested_stop_path_only_delays_a_push() {
        let mapped = |refusal: Refusal| unavailable_if_temporary(refusal.into());
        let untested = mapped(Refusal::SentinelRequired);
        assert!(matches!(untested, GateError::Unavailable(_)));
        assert!(matches!(mapped(Refusal::Frozen), GateError::Refused(_)));
    }

    #[test]
    fn keeps_a_claim_if_only_its_repeat_is_refused() {
        let refused = |refusal: Refusal| GateError::from(refusal);
        assert!(never_reached_journal(&refused(Refusal::RedLatched), true));
        assert!(!never_reached_journal(&refused(Refusal::RedLatched), false));
        assert!(!never_reached_journal(&GateError::Indeterminate("cut off".into()), true));
        let about = |refusal| is_about_the_gate(&GateRefusal::Journal(refusal));
        assert!(about(Refusal::Unauthorized) && about(Refusal::WrongOrganism));
        assert!(!about(Refusal::RedLatched) && !about(Refusal::AlreadySpent));
    }
}
