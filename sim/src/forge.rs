//! The forge behind the simulated relay. A push can arrive after its client has given up, or was killed.
//!
//! The forge keeps its refs in [`crate::refs`]. A push must move the ref together with its fence, so the relay makes a
//! delayed push fail by moving the fence first.
//!
//! Delayed pushes wait in a list. Whenever a ref or a fence is read, the pushes that are due are delivered first.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::world;
use redlatch_gate::relay::{Fence, Forge, PushFailure};
use redlatch_gate::rules::binding::RequestedMove;
use redlatch_gate::{GateError, GateRefusal, RefStore};
use redlatch_types::records::{Intent, RollbackOrder, Text};
use redlatch_types::{Bytes, Digest, IntentDigest};

use crate::observations::AllowedPush;
use crate::process::RunContext;
use crate::refs::Remote;

/// How long a relay waits for the answer to a push.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a push takes that no scenario delays.
const PUSH_TIME: Duration = Duration::from_millis(60);

/// What a forge has in addition to its refs.
#[derive(Default)]
pub(crate) struct ForgeState {
    fences: BTreeMap<Text, Fence>,
    /// By revert commit: the earlier commit whose files the revert has restored.
    reverts: BTreeMap<Vec<u8>, Vec<u8>>,
    /// How long the next pushes take. Each push takes its delay from the end of the list.
    pub(crate) delays: Vec<Duration>,
    /// The pushes on their way, by the time of their arrival in microseconds and their number.
    pub(crate) underway: BTreeMap<(u64, u64), Push>,
    /// The number of the latest push.
    pushes: u64,
}

/// One atomic push of a ref and its fence.
pub(crate) struct Push {
    wanted: RequestedMove,
    /// The fence that the push expects. The push fails if the fence has moved.
    from: Fence,
    /// The number of the landing's marker, which the new fence records.
    marker: u64,
    intent: IntentDigest,
}

/// The forge as one relay sees it.
pub(crate) struct SimForge {
    context: RunContext,
    /// Whether this relay also asks the actuator. It is recorded with each push, for the invariants.
    asks_actuator: bool,
}

impl SimForge {
    pub(crate) fn new(context: &RunContext, asks_actuator: bool) -> SimForge {
        SimForge { context: context.clone(), asks_actuator }
    }

    /// Delivers the pushes that are due, and returns the refs.
    pub(crate) fn deliver(&self) -> Remote {
        let (refs, now_us) = (Remote::new(&self.context), self.context.now_us());
        let due: Vec<_> = self.with(|forge| forge.underway.extract_if(..(now_us + 1, 0), |_, _| true).collect());
        for (_, push) in due {
            let reference = &push.wanted.reference;
            if self.stored_fence(reference) == push.from && refs.push(&push.wanted, push.intent) {
                self.set_fence(reference, &push.from, push.marker, false);
            }
        }
        refs
    }

    /// Reads or changes the state of the forge.
    pub(crate) fn with<T>(&self, change: impl FnOnce(&mut ForgeState) -> T) -> T {
        self.context.refs.with_forge(change)
    }

    fn stored_fence(&self, reference: &Text) -> Fence {
        self.with(|forge| forge.fences.get(reference).cloned().unwrap_or_default())
    }

    fn set_fence(&self, reference: &Text, from: &Fence, marker: u64, is_closed: bool) {
        let fence = Fence { head: child_of(&from.head.0), marker, is_closed };
        self.with(|forge| forge.fences.insert(reference.clone(), fence));
    }

    /// Identifies the files of a commit. That is the commit's own id, or for a revert the id of the restored commit.
    fn files_of(&self, commit: &[u8]) -> Vec<u8> {
        self.with(|it| it.reverts.get(commit).cloned()).unwrap_or(commit.to_vec())
    }
}

/// Makes up the id of a new commit on top of `commit`.
fn child_of(commit: &[u8]) -> Bytes {
    Bytes(Digest::of(commit).0[..20].to_vec())
}

impl Forge for SimForge {
    fn tip(&self, reference: &Text) -> Result<Vec<u8>, GateError> {
        self.deliver().tip(reference)
    }

    fn fence(&self, reference: &Text) -> Result<Fence, GateError> {
        self.deliver();
        Ok(self.stored_fence(reference))
    }

    fn move_fence(&self, reference: &Text, from: &Fence, marker: u64, is_closed: bool) -> Result<(), GateError> {
        if self.fence(reference)? != *from {
            return Err(GateError::Unavailable(PushFailure::Stale.to_string()));
        }
        self.set_fence(reference, from, marker, is_closed);
        Ok(())
    }

    fn has_same_files(&self, one: &[u8], other: &[u8]) -> Result<bool, GateError> {
        Ok(self.files_of(one) == self.files_of(other))
    }

    fn revert(&self, order: &RollbackOrder) -> Result<(), GateError> {
        let reference = order.resource.git_ref().ok_or(GateRefusal::IntentMismatch)?.reference.clone();
        let head = self.tip(&reference)?;
        if self.has_same_files(&head, &order.new.0)? {
            let (new, files) = (child_of(&head), self.files_of(&order.old.0));
            self.with(|forge| forge.reverts.insert(new.0.clone(), files));
            self.deliver().move_ref(&RequestedMove { reference, old: Bytes(head), new }, order.intent_digest, true);
        }
        Ok(())
    }

    async fn objection(&self, _: &Intent) -> Result<Option<String>, GateError> {
        Ok(None)
    }

    async fn push(&self, wanted: &RequestedMove, from: &Fence, marker: u64) -> Result<(), PushFailure> {
        let at_us = self.context.now_us();
        let intent = {
            let mut observed = self.context.observed();
            let landing = observed.journal.landings.iter().find(|(_, it)| it.wanted == *wanted);
            let intent = *landing.expect("a relay pushes only landings of the journal").0;
            observed.gate.let_through.push(AllowedPush { at_us, intent, asks_actuator: self.asks_actuator });
            intent
        };
        let delay = self.with(|forge| {
            let delay = forge.delays.pop().unwrap_or(PUSH_TIME);
            let arrival = at_us + u64::try_from(delay.as_micros()).expect("a short delay");
            forge.pushes += 1;
            forge
                .underway
                .insert((arrival, forge.pushes), Push { wanted: wanted.clone(), from: from.clone(), marker, intent });
            delay
        });
        world::sleep(delay.min(ANSWER_TIMEOUT)).await;
        let has_landed = self.deliver().tip(&wanted.reference).is_ok_and(|it| it == wanted.new.0);
        match has_landed {
            _ if delay > ANSWER_TIMEOUT => Err(PushFailure::Lost("no answer".to_owned())),
            true => Ok(()),
            false => Err(PushFailure::Stale),
        }
    }
}
