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

/// The result of the checks that depend only on the two commit ids of a landing. It exists only if they have passed.
pub(super) struct Inspection {
    landing: Landing,
    changes_gitlinks: bool,
}

impl Inspection {
    /// Hashes the commit, and checks its ancestry. `None` if a check fails: the move then repeats it, and reports why.
    pub(super) fn of(repository: &Repository, landing: Landing) -> Option<Inspection> {
        let (changes_gitlinks, fast_forward) = inspect(repository, &landing);
        Some(Inspection { landing, changes_gitlinks: fast_forward.and(changes_gitlinks).ok()? })
    }
}

/// Whether a sound commit changes submodules, and whether it is a fast-forward.
type Findings = (Result<bool, GateError>, Result<(), GateError>);

fn inspect(repository: &Repository, landing: &Landing) -> Findings {
    (repository.inspect_commit(landing.old.as_ref(), &landing.new), repository.check_fast_forward(landing))
}

/// Asks git only if `earlier` is not about this landing.
async fn findings(repository: &Repository, landing: &Landing, earlier: Option<Inspection>) -> Findings {
    if let Some(earlier) = earlier.filter(|it| it.landing == *landing) {
        return (Ok(earlier.changes_gitlinks), Ok(()));
    }
    let repository = repository.clone();
    let landing = landing.clone();
    world::blocking(move || inspect(&repository, &landing)).await
}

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
    earlier: Option<Inspection>,
) -> Result<(GateState<RedbStore>, Monotonic), GateError> {
    let gate = &configured.gate;
    let requested_move = landing.as_move();
    let objects = async {
        let (changes_gitlinks, fast_forward) = findings(repository, landing, earlier).await;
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
        let landing = |old: &ObjectId, new: &ObjectId| Landing {
            reference: Text::lossy("refs/heads/main"),
            old: Some(old.clone()),
            new: new.clone(),
        };
        let forward = landing(&first, &second);
        let backward = landing(&second, &first);
        let repository = Repository::open(folder.path()).expect("a safe repository");
        assert!(Inspection::of(&repository, backward.clone()).is_none());
        let earlier = Inspection::of(&repository, forward.clone());
        assert!(matches!(findings(&repository, &backward, earlier).await, (Ok(false), Err(_))));

        let earlier = Inspection::of(&repository, forward.clone());
        // Every call of git fails from here on.
        std::fs::remove_file(folder.path().join("HEAD")).expect("removed");
        assert!(matches!(findings(&repository, &forward, None).await, (Err(_), Err(_))));
        assert!(matches!(findings(&repository, &forward, earlier).await, (Ok(false), Ok(()))));
    }
}
