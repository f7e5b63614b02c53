//! The checks that the git gate makes before it lets a landing move a ref.
//!
//! The hook `pre-receive` calls them for a pushed landing. The gate's service calls them when it moves the ref of a
//! queued landing itself. If they pass, the gate claims the effect in the journal. Afterwards the gate reports
//! whether the ref has moved.

use redlatch_base::world::{self, Monotonic};
use redlatch_executor::config::LoadedGate;
use redlatch_gate::hold_line::PossibleHolds;
use redlatch_gate::state::{GateState, PusherId};
use redlatch_gate::{GateError, check_tip, let_through};
use redlatch_service::store::RedbStore;
use redlatch_types::IntentDigest;

use super::repository::{BareRepository, check_submodules};
use super::update::LandingUpdate;

/// Records that a landing has passed the checks that depend only on its old and new commit id. The service makes these
/// checks early, while the verifiers vote.
pub(super) struct Inspection {
    landing: LandingUpdate,
    changes_submodules: bool,
}

impl Inspection {
    /// Checks that the new commit matches its id, and that the landing is a fast-forward. Returns `None` if a check
    /// fails. `check_and_claim` then repeats the checks, and reports the error.
    pub(super) fn of(repository: &BareRepository, landing: LandingUpdate) -> Option<Inspection> {
        let LandingChecks { changes_submodules, fast_forward } = inspect(repository, &landing);
        Some(Inspection { landing, changes_submodules: fast_forward.and(changes_submodules).ok()? })
    }
}

struct LandingChecks {
    /// An error if the commit is missing or does not match its id.
    changes_submodules: Result<bool, GateError>,
    fast_forward: Result<(), GateError>,
}

fn inspect(repository: &BareRepository, landing: &LandingUpdate) -> LandingChecks {
    LandingChecks {
        changes_submodules: repository.inspect_commit(landing.old.as_ref(), &landing.new),
        fast_forward: repository.check_fast_forward(landing),
    }
}

/// Returns the results of the `earlier` inspection if it was made for the same landing. Otherwise asks git.
async fn reuse_or_inspect(
    repository: &BareRepository,
    landing: &LandingUpdate,
    earlier: Option<Inspection>,
) -> LandingChecks {
    if let Some(earlier) = earlier.filter(|it| it.landing == *landing) {
        return LandingChecks { changes_submodules: Ok(earlier.changes_submodules), fast_forward: Ok(()) };
    }
    let repository = repository.clone();
    let landing = landing.clone();
    world::blocking(move || inspect(&repository, &landing)).await
}

pub(super) struct ClaimedLanding {
    /// The gate's state is locked, so no other process can settle the claim while the caller holds it.
    pub(super) state: GateState<RedbStore>,
    /// The ref may move until this time.
    pub(super) until: Monotonic,
}

/// Checks a landing, claims it for the process `mover`, and asks whether a stop covers it.
///
/// # Errors
/// [`GateError`]: the ref must not move.
pub(super) async fn check_and_claim(
    loaded: &mut LoadedGate,
    repository: &BareRepository,
    landing: &LandingUpdate,
    intent: IntentDigest,
    possible_holds: &PossibleHolds,
    mover: PusherId,
    earlier: Option<Inspection>,
) -> Result<ClaimedLanding, GateError> {
    let gate = &loaded.gate;
    let requested_move = landing.as_move();
    let check_commit = async {
        let LandingChecks { changes_submodules, fast_forward } = reuse_or_inspect(repository, landing, earlier).await;
        check_submodules(changes_submodules?, gate).await?;
        check_tip(repository, &requested_move).and(fast_forward)
    };
    // Git checks the commit while `permit` waits for the witnesses to sign the receipt. The permit's error is wrapped
    // in `Ok`, so that a refusal of the commit is the reported error if both fail.
    let ((), permit) = tokio::try_join!(check_commit, async { Ok(gate.permit(&requested_move, intent).await) })?;
    let permit = permit.map_err(|error| possible_holds.explain(error))?;
    if let Some(listed) = &permit.listed {
        repository.check_contents(&landing.new, listed)?;
    }
    let state = loaded.state(gate.time_limits().deadline).await?;
    let until = let_through(&mut loaded.gate, repository, &state, &permit, mover).await?;
    Ok(ClaimedLanding { state, until })
}

/// Reports the outcomes of the open claims.
///
/// # Errors
/// [`GateError`] if a ref cannot be read or a report fails.
pub(super) async fn report_outcomes(
    loaded: &LoadedGate,
    repository: &BareRepository,
    state: &GateState<RedbStore>,
) -> Result<(), GateError> {
    let open_claims = redlatch_gate::settle(&loaded.gate, repository, state).await?;
    if open_claims == 0 {
        loaded.note_settled(state);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_client::git::{Git, ObjectId};
    use redlatch_types::records::Text;

    use super::*;

    #[tokio::test]
    async fn an_earlier_inspection_counts_only_for_its_own_landing() {
        let folder = tempfile::tempdir().expect("a folder");
        let git = Git::of_directory(folder.path());
        git.run(&["init", "-q", "--bare", "--template="]).expect("git runs");
        let tree = git.line(&["mktree"]).expect("git runs");
        let commit = |parents: &[&str]| {
            let command = ["-c", "user.name=a", "-c", "user.email=a@b", "commit-tree", "-m", "a", &tree];
            git.named_commit(&git.line(&[&command[..], parents].concat()).expect("git runs")).expect("a commit").0
        };
        let first = commit(&[]);
        let second = commit(&["-p", &first.to_string()]);
        let landing = |old: &ObjectId, new: &ObjectId| LandingUpdate {
            reference: Text::lossy("refs/heads/main"),
            old: Some(old.clone()),
            new: new.clone(),
        };
        let forward = landing(&first, &second);
        let backward = landing(&second, &first);
        let repository = BareRepository::open(folder.path()).expect("a safe repository");
        assert!(Inspection::of(&repository, backward.clone()).is_none());
        let earlier = Inspection::of(&repository, forward.clone());
        assert!(matches!(
            reuse_or_inspect(&repository, &backward, earlier).await,
            LandingChecks { changes_submodules: Ok(false), fast_forward: Err(_) }
        ));

        let earlier = Inspection::of(&repository, forward.clone());
        // Every call of git fails from here on.
        std::fs::remove_file(folder.path().join("HEAD")).expect("removed");
        assert!(matches!(
            reuse_or_inspect(&repository, &forward, None).await,
            LandingChecks { changes_submodules: Err(_), fast_forward: Err(_) }
        ));
        assert!(matches!(
            reuse_or_inspect(&repository, &forward, earlier).await,
            LandingChecks { changes_submodules: Ok(false), fast_forward: Ok(()) }
        ));
    }
}
