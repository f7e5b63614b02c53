//! Aims a RED at one gap of the next action on a resource: a landing, a call or a promotion.
//!
//! The officer waits until the action is about to enter the [`Gap`], sleeps for a short random time, and then orders
//! the RED. So sometimes the RED wins the race, and sometimes the action does. The report later reads from the journal
//! in which gap the RED was really latched.

use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::client::random;
use redlatch_client::red::{Raise, show};
use redlatch_client::{Client, Failure};
use redlatch_types::event::Event;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::{ActionClass, Intent, RedScope};
use redlatch_types::{IntentDigest, OutboxEpoch, SubjectId};

use super::record::{Gap, RecordedRed, RedAim, RunRecord, RunRecorder};
use super::system::failed;

/// How long the sentinel, the actuator and the journal may each take for a RED. A fault may hold them up.
const RED_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RedScopeKind {
    /// For a landing, this RED also orders a rollback.
    Intent,
    Mission,
    Subject,
    Action,
    Everything,
    /// A fixed scope, written as a user would type it.
    Named(&'static str),
}

/// The plan for one RED against one action.
pub(super) struct RedRace<'a> {
    pub(super) officer: &'a Client,
    /// The path of the resource.
    pub(super) resource: &'a str,
    /// The subject that will propose the action.
    pub(super) subject: SubjectId,
    pub(super) scope: RedScopeKind,
    pub(super) gap: Gap,
    /// How long the officer waits for each step of the action. After a timeout, the officer raises the RED anyway.
    pub(super) step_timeout: Duration,
}

impl RedRace<'_> {
    /// Waits for the next intent on the resource to reach the gap. Then raises the RED, records it, and waits for its
    /// HOLD and its latch.
    pub(super) async fn run(&self, recorder: &RunRecorder) -> Result<(), Failure> {
        let from = recorder.read(RunRecord::size);
        let frozen = recorder.until(self.step_timeout, |record| record.find(from, |event| self.frozen(event)));
        let intent = frozen.await;
        if let Some(intent) = &intent {
            world::timeout(self.step_timeout, self.reach_gap(recorder, from, intent.digest()))
                .await
                .ignore("the caller goes on after the timeout");
        }
        let scope = self.scope_for(intent.as_ref())?;
        let against = intent.as_ref().map(|it| it.action);
        let rolls_back = matches!(scope, RedScope::Intent(_)) && against == Some(ActionClass::Land);
        let verbs = rolls_back.then_some(NegativeVerb::Rollback);
        let order = Raise {
            scope: scope.clone(),
            reason: "a drill of redlatch chaos".to_owned(),
            verbs: verbs.into_iter().collect(),
            order_id: None,
        };
        let ordered = recorder.now();
        let raised = self.officer.with_deadline(RED_TIMEOUT).raise_red(&order).await?;
        let number = OutboxEpoch(raised.outbox_epoch.0);
        let held = world::timeout(RED_TIMEOUT, self.await_hold(number)).await;
        let red = RecordedRed {
            ordered,
            number,
            scope,
            aim: intent.map(|intent| RedAim { intent: intent.digest(), gap: self.gap }),
            against,
            held: held.ok().map(|()| recorder.now()),
        };
        recorder.write(|record| record.reds.push(red));
        recorder.until(RED_TIMEOUT, |record| record.find(from, |event| latches(event, number).then_some(()))).await;
        Ok(())
    }

    /// The intent that this event freezes on the resource.
    pub(super) fn frozen(&self, event: &Event) -> Option<Intent> {
        let Event::Frozen { intent, .. } = event else {
            return None;
        };
        (intent.payload.resource().path() == self.resource).then(|| (**intent).clone())
    }

    /// Returns the RED's scope for this intent. If the scope needs an intent or a mission that is missing, falls back
    /// to the proposer.
    fn scope_for(&self, intent: Option<&Intent>) -> Result<RedScope, Failure> {
        let mission = intent.and_then(|it| it.mission_id.clone());
        Ok(match (self.scope, intent, mission) {
            (RedScopeKind::Everything, ..) => RedScope::Everything,
            (RedScopeKind::Named(text), ..) => text.parse().map_err(|_| failed(format!("{text} is no scope")))?,
            (RedScopeKind::Action, ..) => RedScope::ActionClass(intent.map_or(ActionClass::Land, |it| it.action)),
            (RedScopeKind::Intent, Some(intent), _) => RedScope::Intent(intent.digest()),
            (RedScopeKind::Mission, _, Some(mission)) => RedScope::Mission(mission),
            _ => RedScope::Subject(self.subject.clone()),
        })
    }

    /// Returns at the moment at which to order the RED, so that it is likely to be latched in the gap.
    ///
    /// A step takes one round trip from the leader to the followers, and a RED needs a part of that time to reach the
    /// leader. So the officer must act while the last step before the gap is still being replicated. For most gaps,
    /// this function therefore waits for the event before that step. It then sleeps for a random time of up to
    /// `spread_ms`.
    async fn reach_gap(&self, recorder: &RunRecorder, from: u64, intent: IntentDigest) {
        let await_step = async |is_step: &dyn Fn(&Event) -> bool| {
            recorder.until(self.step_timeout, |record| record.find(from, |event| is_step(event).then_some(()))).await
        };
        let prepared = |event: &Event| match event {
            Event::Prepared { transaction_id: id, transaction } if transaction.binding.intent_digest == intent => {
                Some(*id)
            }
            _ => None,
        };
        let spread_ms = match self.gap {
            Gap::Authorize => 200,
            Gap::Prepare => {
                self.await_votes(recorder, intent).await;
                120
            }
            Gap::Commit => {
                await_step(
                    &|event| matches!(event, Event::Authorized { authorization } if authorization.decision.binding.intent_digest == intent),
                )
                .await;
                120
            }
            Gap::Claim => {
                await_step(&|it| prepared(it).is_some()).await;
                500
            }
            Gap::Move => {
                let transaction = recorder.until(self.step_timeout, |it| it.find(from, prepared)).await;
                await_step(&|event| matches!(event, Event::EffectClaimed { transaction_id: id, .. } if Some(*id) == transaction)).await;
                20
            }
        };
        let random_byte = random().0[0];
        world::sleep(Duration::from_millis(u64::from(random_byte) * spread_ms / 256)).await;
    }

    /// Waits until three verifiers have revealed their votes to the leader. The leader's next actions are to collect
    /// their signature shares, and to propose AUTHORIZE.
    async fn await_votes(&self, recorder: &RunRecorder, intent: IntentDigest) {
        let leader = recorder.read(RunRecord::leader).and_then(|it| self.officer.node(&it).ok());
        let Some(leader) = leader else { return };
        while let Ok(progress) = leader.progress(intent, self.step_timeout).await {
            let opened = progress.votes.iter().filter(|it| it.state == "opened");
            if opened.count() >= 3 || progress.stage != "frozen" {
                return;
            }
            world::sleep(POLL_INTERVAL).await;
        }
    }

    /// Polls the actuator until it has seen the RED with this number. Each poll costs a TLS handshake, so the pauses
    /// grow as the wait gets longer.
    async fn await_hold(&self, number: OutboxEpoch) {
        let begun = Monotonic::now();
        let officer = self.officer.with_deadline(Duration::from_secs(1));
        while !show::hold(&officer).await.is_ok_and(|it| it.seen_outbox_epoch.0 >= number.0) {
            world::sleep((begun.elapsed() / 8).clamp(POLL_INTERVAL, POLL_INTERVAL_MAX)).await;
        }
    }
}

/// Whether the event is the latch of this RED.
pub(super) fn latches(event: &Event, red: OutboxEpoch) -> bool {
    matches!(event, Event::RedLatched { receipt, .. } if receipt.sentinel_outbox_epoch == red)
}
