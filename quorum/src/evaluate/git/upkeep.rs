//! Keeps a clone fast. Each landing adds a pack and some refs, and every later fetch reads all of them. So
//! when a clone has too many packs, a background task merges the packs and deletes old refs.
//!
//! No object is deleted, so a running evaluation is not affected. A deleted ref is fetched again if it is needed.

use std::collections::VecDeque;
use std::sync::{Arc, PoisonError};

use redlatch_base::world;
use tokio::sync::Mutex;

use super::command::{Git, GitFault};

/// Number of packs that triggers a repack.
const PACKS_MAX: usize = 32;

/// Number of recent refs that are not deleted. In a fetch, they tell the source which commits the clone already has.
const REFS_KEPT: usize = 32;

/// Arguments of a repack that merges the small packs. It rewrites a large pack only when the small packs together have
/// grown to a similar size.
const REPACK: [&str; 7] = ["repack", "-d", "-q", "-n", "--geometric=2", "--window=0", "--threads=1"];

/// Repacks the clones of one repository in the background.
#[derive(Default)]
pub(super) struct Upkeep {
    /// The refs that were fetched last.
    recent: std::sync::Mutex<VecDeque<String>>,
    /// Held during a repack.
    running: Arc<Mutex<()>>,
}

impl Upkeep {
    /// Records fetched refs. If the clone has too many packs, starts to repack it and to delete its old refs below
    /// `prefixes`. The caller holds the fetch lock.
    pub(super) async fn after_fetch(&self, git: &Git, fetched: &[String], prefixes: [&str; 2]) {
        let kept = self.remember(fetched);
        let Ok(running) = Arc::clone(&self.running).try_lock_owned() else {
            return;
        };
        if packs(git) < PACKS_MAX {
            return;
        }
        let listed = git.run("for-each-ref", &[&["for-each-ref", "--format=%(refname)"], &prefixes[..]].concat()).await;
        let git = git.clone();
        world::spawn(async move {
            let deleted = async {
                let listed = listed?.stdout;
                let names = String::from_utf8_lossy(&listed);
                delete(&git, names.lines().filter(|name| kept.iter().all(|it| it != name))).await
            };
            // The repack runs even if the deletion has failed.
            if let Err(fault) = deleted.await.and(git.run("repack", &REPACK).await) {
                let clone = git.folder.display();
                tracing::warn!(%fault, %clone, "cannot repack a clone; if this repeats, delete the clone");
            }
            drop(running);
        });
    }

    /// Adds `fetched` to the recent refs, and returns all recent refs. They must not be deleted.
    fn remember(&self, fetched: &[String]) -> VecDeque<String> {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        fetched.iter().for_each(|it| recent.push_front(it.clone()));
        recent.truncate(REFS_KEPT);
        recent.clone()
    }
}

/// Counts the packs of a clone.
fn packs(git: &Git) -> usize {
    let files = std::fs::read_dir(git.folder.join("objects/pack")).into_iter().flatten().flatten();
    files.filter(|entry| entry.path().extension().is_some_and(|extension| extension == "pack")).count()
}

async fn delete(git: &Git, references: impl Iterator<Item = &str>) -> Result<(), GitFault> {
    let commands: String = references.map(|it| format!("delete {it}\n")).collect();
    git.run_with_input("update-ref", &["update-ref", "--stdin"], commands.as_bytes()).await
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::super::tests::{World, evaluator, expect_approval};
    use super::super::{ObjectFormat, Symlinks};
    use super::*;

    #[tokio::test]
    async fn packs_and_refs_do_not_grow_with_the_landings() {
        let world = World::new();
        let quarantine = world.quarantine();
        let evaluator = evaluator(Arc::clone(&quarantine), Symlinks::Reject);
        let mut commits = vec![world.commit(&[("a", b"")], &[])];
        for number in 0..2 * PACKS_MAX {
            let new = world.commit(&[("a", &number.to_be_bytes())], &[&commits[number]]);
            world.offer(&new);
            expect_approval(&evaluator, &commits[number], &new).await;
            commits.push(new);
            drop(quarantine.upkeep.running.lock().await);
        }
        let git = quarantine.git(ObjectFormat::Sha1).await.expect("a clone");
        assert!(packs(&git) < PACKS_MAX);
        let refs = git.run("for-each-ref", &["for-each-ref"]).await.expect("a list").stdout;
        assert!(String::from_utf8_lossy(&refs).lines().count() < REFS_KEPT + PACKS_MAX / 2);
        // The ref of the first landing is gone.
        expect_approval(&evaluator, &commits[0], &commits[1]).await;
    }
}
