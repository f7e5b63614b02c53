//! The programs that the simulated effectors start for guarded calls. They only wait, and then succeed. The start of a
//! program is recorded like the move of a ref, so the invariants for git gates check guarded calls too.

use std::time::Duration;

use redlatch_base::world;
use redlatch_gate::effector::{CallEnding, CallPrograms, CommittedCall};
use redlatch_types::IntentDigest;
use redlatch_types::records::OutcomeKind;

use crate::observations::{AllowedPush, RefMove};
use crate::process::RunContext;
use crate::trace::Who;

/// How long the preparation of a call takes. Its program takes the same time again.
const STEP_TIME: Duration = Duration::from_secs(1);

pub(crate) struct SimPrograms(pub(crate) RunContext);

impl CallPrograms for SimPrograms {
    type Prepared = IntentDigest;

    async fn prepare(&self, job: &CommittedCall) -> Result<IntentDigest, String> {
        self.0.observed().gate.calls.insert(job.intent);
        world::sleep(STEP_TIME).await;
        Ok(job.intent)
    }

    async fn run(&self, intent: IntentDigest, _: impl Future<Output = ()>) -> CallEnding {
        let at_us = self.0.now_us();
        self.0.note(Who::World, format_args!("the program of {intent} starts"));
        self.0.observed().gate.let_through.push(AllowedPush { at_us, intent, asks_actuator: true });
        self.0.observed().gate.moved.push(RefMove { at_us, intent, is_rollback: false });
        world::sleep(STEP_TIME).await;
        CallEnding::new(OutcomeKind::Done, "simulated")
    }

    async fn recover(&self, _: &CommittedCall) -> CallEnding {
        CallEnding::new(OutcomeKind::OutcomeUnknown, "simulated")
    }
}
