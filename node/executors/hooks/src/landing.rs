//! The checks of a landing. The hook `pre-receive` and the gate's service both make them.

use redlatch_base::world::{self, Monotonic};
use redlatch_executor::config::LoadedGate;
use redlatch_gate::hold_line::PossibleHolds;
use redlatch_gate::state::{GateState, PusherId};
use redlatch_gate::{GateError, check_head, let_through};
use redlatch_service::store::RedbStore;
use redlatch_types::IntentDigest;

use super::repository::{Repository, check_submodules};
use super::update::Landing;

/// Checks a landing, claims it, and asks whether a stop covers it. The process `mover` may then move the ref until the
/// returned time. No other process judges the claim while the caller holds the returned state.
///
/// # Errors
/// [`GateError`]: the ref must not move.
pub(super) async fn check_and_claim(
    configured: &mut LoadedGate,
    repository: &Repository,
    landing: &Landing,
    intent: IntentDigest,
    possible_holds: &PossibleHolds,
    mover: PusherId,
) -> Result<(GateState<RedbStore>, Monotonic), GateError> {
    let gate = &configured.gate;
    let requested_move = landing.as_move();
    let objects = async {
        let own = repository.clone();
        let landing = landing.clone();
        let inspect =
            move || (own.inspect_commit(landing.old.as_ref(), &landing.new), own.check_fast_forward(&landing));
        let (changes_gitlinks, fast_forward) = world::blocking(inspect).await;
        check_submodules(changes_gitlinks?, gate).await?;
        check_head(repository, &requested_move).and(fast_forward)
    };
    // Git works while the witnesses sign the receipt. A refusal of the commit comes first.
    let ((), permit) = tokio::try_join!(objects, async { Ok(gate.permit(&requested_move, intent).await) })?;
    let permit = permit.map_err(|error| possible_holds.explain(error))?;
    if let Some(listed) = &permit.listed {
        repository.check_contents(&landing.new, listed)?;
    }
    let state = configured.state(gate.bounds().deadline).await?;
    let until = let_through(&mut configured.gate, repository, &state, &permit, mover).await?;
    Ok((state, until))
}

/// Reports the outcomes of the open claims.
///
/// # Errors
/// [`GateError`] if a ref cannot be read or a report fails.
pub(super) async fn settle(
    configured: &LoadedGate,
    repository: &Repository,
    state: &GateState<RedbStore>,
) -> Result<(), GateError> {
    if redlatch_gate::settle(&configured.gate, repository, state).await? == 0 {
        configured.note_settled(state);
    }
    Ok(())
}
