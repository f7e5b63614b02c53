//! The checks that the git gate makes before it lets a landing move a ref.
//!
//! The hook `pre-receive` calls them for a pushed landing. The gate's service calls them when it moves the ref of a
//! queued landing itself. If they pass, the gate claims the effect in the journal. Afterwards the gate *settles* the
//! claim: it reports whether the ref has moved.

use redlatch_base::world::{self, Monotonic};
use redlatch_executor::config::LoadedGate;
use redlatch_gate::hold_line::PossibleHolds;
use redlatch_gate::state::{GateState, PusherId};
use redlatch_gate::{GateError, check_head, let_through};
use redlatch_service::store::RedbStore;
use redlatch_types::IntentDigest;

use super::repository::{Repository, check_submodules};
use super::update::Landing;

/// Records that a landing has passed the checks that depend only on its old and new commit id. The service makes these
/// checks early, while the verifiers vote.
pub(super) struct Inspection {
    landing: Landing,
    /// Whether the landing changes a submodule. Git calls the tree entry of a submodule a *gitlink*.
    changes_gitlinks: bool,
}

impl Inspection {
    /// Checks that the new commit matches its id, and that the landing is a fast-forward. Returns `None` if a check
    /// fails. `check_and_claim` then repeats the checks, and reports the error.
    pub(super) fn of(repository: &Repository, landing: Landing) -> Option<Inspection> {
        let (changes_gitlinks, fast_forward) = inspect(repository, &landing);
        Some(Inspection { landing, changes_gitlinks: fast_forward.and(changes_gitlinks).ok()? })
    }
}

/// The results of two checks. The first says whether the commit changes submodules, and is an error if the commit is
/// missing or does not match its id. The second is an error if the landing is not a fast-forward.
type Findings = (Result<bool, GateError>, Result<(), GateError>);

fn inspect(repository: &Repository, landing: &Landing) -> Findings {
    (repository.inspect_commit(landing.old.as_ref(), &landing.new), repository.check_fast_forward(landing))
}

/// Returns the findings of the `earlier` inspection if it was made for the same landing. Otherwise asks git.
async fn findings(repository: &Repository, landing: &Landing, earlier: Option<Inspection>) -> Findings {
    if let Some(earlier) = earlier.filter(|it| it.landing == *landing) {
        return (Ok(earlier.changes_gitlinks), Ok(()));
    }
    let repository = repository.clone();
    let landing = landing.clone();
    world::blocking(move || inspect(&repository, &landing)).await
}

/// Checks a landing, claims it, and asks whether a stop covers it. The process `mover` may then move the ref until the
/// returned time. The returned state is locked, so no other process can settle the claim while the caller holds it.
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
    let check_commit = async {
        let (changes_gitlinks, fast_forward) = findings(repository, landing, earlier).await;
        check_submodules(changes_gitlinks?, gate).await?;
        check_head(repository, &requested_move).and(fast_forward)
    };
    // Git checks the commit while `permit` waits for the witnesses to sign the receipt. The permit's error is wrapped
    // in `Ok`, so that a refusal of the commit is the reported error if both fail.
    let ((), permit) = tokio::try_join!(check_commit, async { Ok(gate.permit(&requested_move, intent).await) })?;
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
    let open_claims = redlatch_gate::settle(&configured.gate, repository, state).await?;
    if open_claims == 0 {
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
