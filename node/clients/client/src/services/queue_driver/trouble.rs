//! Keeps the troubles of the gate's own machine from counting against a request.
//!
//! A request ends after it has repeatedly failed by its own fault. Any other failure keeps it, and shows in `redlatch
//! status`. It gives way to those behind it only if such a failure lasts while the repository passes a self-test.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_journal::queue::QueueStep;
use redlatch_types::Bytes;
use redlatch_types::records::Text;

use super::{GatedRepository, StepRetries};
use crate::failure::{Culprit, Failure};
use crate::git::{GitError, ObjectId};
use crate::push;
use crate::work::queue::QueueListing;

/// How many failures by its own fault end a request.
const OWN_FAILURES_MAX: u32 = 5;
/// Replaces `OWN_FAILURES_MAX` on a forge. It is higher, because a forge's rate limits and errors look like refusals.
const FORGE_OWN_FAILURES_MAX: u32 = 25;
/// How long a request may hold up others with a failure of unknown cause, while the repository passes its self-test.
const UNEXPLAINED_MAX: Duration = Duration::from_secs(10 * 60);

impl GatedRepository {
    /// Whether the repository answers, and takes a new object.
    pub(super) fn passes_self_test(&self) -> bool {
        let content = format!("redlatch: a test of the repository at {}\n", world::now_unix_ms());
        self.git.has_room()
            && self.tip(&Text::lossy("HEAD")).is_ok()
            && self.git.run_with_input(&["hash-object", "-w", "--stdin"], content.as_bytes()).is_ok()
    }

    /// Locks a ref as a move does, and releases it.
    fn try_lock(&self, reference: &Text) -> Result<(), Failure> {
        let Bytes(tip) = self.tip(reference)?;
        let tip = ObjectId::of_bytes(&tip).map(|(it, _)| it.to_string());
        let change = tip.map_or(format!("verify {reference}"), |id| format!("update {reference} {id} {id}"));
        let dialogue = format!("start\n{change}\nprepare\nabort\n");
        self.git.run_with_input(&["update-ref", "--no-deref", "--stdin"], dialogue.as_bytes())?;
        Ok(())
    }

    /// Reads a commit. Fails with [`GitError::NoCommit`] only if the repository certainly lacks it.
    pub(super) fn read(&self, id: &ObjectId) -> Result<Vec<u8>, GitError> {
        // Git prints a newline before and after the content, and `ID missing` for an absent object.
        let read = self.git.run_with_input(&["cat-file", "--batch="], format!("{id}\n").as_bytes())?;
        let content = read.strip_prefix(b"\n").and_then(|it| it.strip_suffix(b"\n"));
        let is_commit = |content: &&[u8]| {
            ObjectId::of_bytes(id.bytes()).and_then(|(_, it)| it.id_of("commit", content)).as_deref()
                == Some(id.bytes())
        };
        content.filter(is_commit).map(<[u8]>::to_vec).ok_or_else(|| GitError::NoCommit(id.to_string()))
    }
}

impl StepRetries {
    /// Records a failed try. Returns whether the request must end. `holds_up_others` says that requests wait behind it.
    pub(super) fn record_failure(&mut self, failure: &Failure, gated: &GatedRepository, holds_up_others: bool) -> bool {
        let is_own_fault = failure.culprit() == Culprit::Change && !push::is_temporary(failure);
        self.is_trouble = !is_own_fault;
        // The journal ends a committed landing only by its outcome.
        if matches!(self.step, QueueStep::Move(_)) || push::is_temporary(failure) {
            return false;
        }
        if is_own_fault {
            self.own_failures += 1;
            return self.own_failures >= if gated.forge.is_some() { FORGE_OWN_FAILURES_MAX } else { OWN_FAILURES_MAX };
        }
        if !holds_up_others || !gated.passes_self_test() {
            self.unexplained_since = None;
            return false;
        }
        self.unexplained_since.get_or_insert_with(Monotonic::now).elapsed() >= UNEXPLAINED_MAX
    }
}

/// The branches whose last move has failed, each with the error.
#[derive(Default)]
pub(super) struct StuckBranches(BTreeMap<Text, String>);

impl StuckBranches {
    pub(super) fn note(&mut self, reference: &Text, moved: Result<(), &str>) {
        match moved {
            Ok(()) => self.0.remove(reference),
            Err(error) => self.0.insert(reference.clone(), error.to_owned()),
        };
    }

    /// Fails while git cannot lock a branch whose last move has failed. No new intent may be frozen then, because each
    /// failed move uses up one of the request's retries.
    pub(super) fn check(&self, gated: &GatedRepository, reference: &Text) -> Result<(), Failure> {
        if self.0.contains_key(reference) { gated.try_lock(reference) } else { Ok(()) }
    }

    /// Forgets each branch on which no request is on its way, once git can lock it again.
    pub(super) fn retain(&mut self, gated: &GatedRepository, listing: &QueueListing) {
        self.0.retain(|reference, _| {
            let mut active = listing.entries.iter().filter(|(_, step)| !matches!(step, QueueStep::Persons { .. }));
            active.any(|(entry, _)| entry.request.land.resource.reference == *reference)
                || gated.try_lock(reference).is_err()
        });
    }

    pub(super) fn error(&self) -> Option<&String> {
        self.0.values().next()
    }
}
