//! The scenarios about the landing queue: `queue`, `queue_faults`, `queue_stacks` and `queue_approvals`.
//!
//! Agents submit landing requests, and two services of the git gate compete to take each request through its steps.
//! The person approves every review.

use std::time::Duration;

use redlatch_base::world::JoinHandle;
use redlatch_types::records::RedScope;
use redlatch_types::records::RequestEnd::{self, CheckFailed, Conflict, Landed, NotMoved, Refused, Removed, Stopped};
use redlatch_types::{Bytes, Digest};

use super::checks::{STEP_TIMEOUT, start_runner, start_with_check};
use super::organism::{FREE_AGENT, raise, run_outside, subject, wait_for_complete_stops};
use super::{expect, first_leader};
use crate::builds::Change::{self, AddsFile, Broken, EditsFile, Separate};
use crate::builds::stacked;
use crate::faults::Fault;
use crate::goals::Goal;
use crate::organism::{GATE, REPOSITORY, SENTINEL, parse_name};
use crate::parties::Parties;
use crate::party_faults::PartyFault;
use crate::workload::{RUN_TIME, Workload};
use crate::world::{Failure, World};

/// The agent that a RED stops.
const STOPPED_AGENT: u64 = 5;
/// The agent without a grant. The person reviews its changes.
const REVIEWED_AGENT: u64 = 6;
/// Number of the runner's processes.
const RUNNERS: usize = 3;
/// Two requests, one of them with a review, need at least this many steps to land. A step is a leaf that advances a
/// request.
const STEPS: u64 = 19;
/// How long a fault lasts.
const OUTAGE_TIME: Duration = Duration::from_secs(4);

#[derive(Clone, Copy, PartialEq)]
enum Outage {
    KillGate,
    KillRunners,
    KillLeader,
    IsolateGate,
    IsolateLeader,
}

/// A world with a running landing queue. Its methods are the steps that the scenarios share.
struct Queue<'a> {
    world: &'a mut World,
    parties: Parties,
    load: Workload,
    runners: Vec<JoinHandle<()>>,
}

/// Checks that each kind of change ends as expected: it fails its check, conflicts, lands, or is stopped. Also checks
/// when a change needs a second approval.
pub(super) async fn in_order(world: &mut World) -> Result<Workload, Failure> {
    let mut queue = Queue::start(world).await?;
    let ids = queue.request([(1, Broken), (2, AddsFile), (3, AddsFile), (4, Separate)]).await?;
    queue.expect_ends(&ids[..1], &[CheckFailed]).await?;
    // Pause the sentinel, so that the second entry waits for its GREEN. Meanwhile the last entry passes its check on a
    // base that has not landed yet.
    queue.parties.apply_fault(PartyFault::Pause(SENTINEL));
    queue.world.run(RUN_TIME * 3 / 2).await?;
    queue.parties.apply_fault(PartyFault::ResumeAll);
    for (id, end) in ids.into_iter().skip(1).zip([Landed, Conflict, Landed]) {
        queue.expect_ends(&[id], &[end]).await?;
    }

    // The first two changes edit the same file. So the first landing alters the digest of the second change, which
    // needs another review. The third change keeps its approval, which makes four approvals in total.
    let ids = queue.request([EditsFile, EditsFile, Separate].map(|it| (REVIEWED_AGENT, it))).await?;
    queue.expect_ends(&ids, &[Landed]).await?;
    queue.expect_approvals(4).await?;

    // The stop of another agent voids an approval. The request stays open, and lands after another review.
    let [reviewed] = queue.request([(REVIEWED_AGENT, Separate)]).await?;
    queue.kill_gate_at_review(reviewed).await?;
    queue.expect_approvals(5).await?;
    let stopped = queue.request([(STOPPED_AGENT, Separate)]).await?;
    raise(queue.world, RedScope::Subject(subject(STOPPED_AGENT)), "red").await?;
    queue.expect_ends(&stopped, &[Stopped]).await?;
    wait_for_complete_stops(queue.world, 1).await?;
    queue.start_gate();
    queue.expect_ends(&[reviewed], &[Landed]).await?;
    queue.expect_approvals(6).await?;
    Ok(queue.load)
}

/// Interrupts a pair of requests with each kind of outage, and a last pair with a RED. The seed chooses the step at
/// which each interruption comes.
pub(super) async fn under_faults(world: &mut World) -> Result<Workload, Failure> {
    use Outage::{IsolateGate, IsolateLeader, KillGate, KillLeader, KillRunners};
    let mut rng = world.seed.rng("scenario");
    let mut queue = Queue::start(world).await?;
    for outage in [KillGate, KillRunners, KillLeader, IsolateGate, IsolateLeader] {
        let ids = queue.request_until_step(rng.below(STEPS)).await?;
        queue.interrupt(outage).await?;
        queue.expect_ends(&ids, &[Landed]).await?;
    }
    let scopes =
        [RedScope::Everything, RedScope::Repository(parse_name(REPOSITORY)), RedScope::Subject(parse_name(GATE))];
    let ids = queue.request_until_step(rng.below(STEPS)).await?;
    raise(queue.world, rng.one_of(&scopes).expect("there are scopes"), "red").await?;
    queue.expect_ends(&ids, &[Stopped, Landed, NotMoved]).await?;
    wait_for_complete_stops(queue.world, 1).await?;
    Ok(queue.load)
}

/// The person removes the parent of a stack, which also ends the child. Another agent then requests a copy of the
/// removed change, and that needs the person's approval. At the end a second stack lands despite an outage.
pub(super) async fn in_stacks(world: &mut World) -> Result<Workload, Failure> {
    let mut rng = world.seed.rng("scenario");
    let mut queue = Queue::start(world).await?;
    // Without runners no check passes, so the stack cannot land before its removal.
    queue.runners.drain(..).for_each(|it| it.abort());
    let [parent, child] = queue.request_stack(1).await?;
    let (load, mut removal_rng) = (queue.load.clone(), queue.world.seed.rng("removal"));
    let removed = run_outside(queue.world, async move { load.remove_request(parent, &mut removal_rng).await.is_ok() });
    queue.world.until("the removal is answered", STEP_TIMEOUT, |_| removed()).await?;
    queue.replace_runners().await?;
    queue.expect_ends(&[parent], &[Removed]).await?;
    queue.expect_ends(&[child], &[Refused]).await?;
    // Copy 1 of the parent of stack 1: the same changed lines under another commit id.
    let copy = queue.request_commit(3, stacked(1, 1, 0)).await?;
    queue.expect_ends(&[copy], &[Landed]).await?;

    let ids = queue.request_stack(2).await?;
    let outages = [Outage::KillGate, Outage::KillLeader, Outage::IsolateGate];
    queue.interrupt(rng.one_of(&outages).expect("there are outages")).await?;
    queue.expect_ends(&ids, &[Landed]).await?;
    queue.expect_approvals(1).await?;
    Ok(queue.load)
}

/// An approval survives a dead gate and the enrolment of an agent, but not the revocation of a grant.
pub(super) async fn across_epochs(world: &mut World) -> Result<Workload, Failure> {
    let mut queue = Queue::start(world).await?;
    let kept = queue.request_commit(REVIEWED_AGENT, stacked(1, 0, 0)).await?;
    queue.kill_gate_at_review(kept).await?;
    queue.expect_approvals(1).await?;
    let enrolled = run_outside(queue.world, queue.load.clone().enrol_another_agent());
    queue.world.until("another agent is enrolled", STEP_TIMEOUT, |_| enrolled()).await?;
    queue.start_gate();
    queue.expect_ends(&[kept], &[Landed]).await?;
    queue.expect_approvals(1).await?;

    let voided = queue.request_commit(REVIEWED_AGENT, stacked(2, 0, 0)).await?;
    queue.kill_gate_at_review(voided).await?;
    queue.expect_approvals(2).await?;
    let load = queue.load.clone();
    load.goal(queue.world, Goal::Revoke(STOPPED_AGENT));
    queue.world.until("a grant is revoked", STEP_TIMEOUT, |_| (load.open_goals() == 0).then_some(())).await?;
    queue.start_gate();
    queue.expect_ends(&[voided], &[Landed]).await?;
    queue.expect_approvals(3).await?;
    Ok(queue.load)
}

impl<'a> Queue<'a> {
    /// Starts all parties, and lands the first commit of the branch.
    async fn start(world: &'a mut World) -> Result<Queue<'a>, Failure> {
        let (parties, load) = start_with_check(world).await?;
        load.goal(world, Goal::Revoke(REVIEWED_AGENT));
        world.until("an agent has no grant", STEP_TIMEOUT, |_| (load.open_goals() == 0).then_some(())).await?;
        world.spawn(load.clone().approve_reviews());
        let mut queue = Queue { world, parties, load, runners: Vec::new() };
        queue.start_gate();
        queue.replace_runners().await?;
        let first = queue.submit(FREE_AGENT, None).await?;
        queue.expect_ends(&[first], &[Landed]).await?;
        Ok(queue)
    }

    fn start_gate(&self) {
        self.parties.start(GATE);
        for name in ["service", "second service"] {
            self.parties.spawn(GATE, self.load.clone().drive_requests(name));
        }
    }

    async fn replace_runners(&mut self) -> Result<(), Failure> {
        self.runners.drain(..).for_each(|it| it.abort());
        for number in 0..RUNNERS {
            let name = format!("runner {number} since {}", self.world.context.now_us());
            self.runners.push(start_runner(self.world, &self.load, &name).await?);
        }
        Ok(())
    }

    /// Causes the outage, waits for `OUTAGE_TIME`, and repairs it.
    async fn interrupt(&mut self, outage: Outage) -> Result<(), Failure> {
        let leader = first_leader(self.world).await?;
        match outage {
            Outage::KillGate => self.parties.kill(GATE),
            Outage::KillRunners => self.replace_runners().await?,
            Outage::KillLeader => self.world.apply_fault(Fault::Kill(leader)),
            Outage::IsolateGate => self.parties.apply_fault(PartyFault::CutFromAllNodes(GATE)),
            Outage::IsolateLeader => self.world.apply_fault(Fault::Isolate(leader)),
        }
        self.world.run(OUTAGE_TIME).await?;
        self.world.repair();
        self.parties.apply_fault(PartyFault::Heal);
        if outage == Outage::KillGate {
            self.start_gate();
        }
        Ok(())
    }

    /// Has an agent request a change, and returns the request's id. `None` requests the first commit of the branch.
    async fn submit(&mut self, agent: u64, change: Option<Change>) -> Result<Digest, Failure> {
        let load = self.load.clone();
        let answer = run_outside(self.world, async move { load.request_landing(agent, change).await });
        let answer = self.world.until("a request is answered", STEP_TIMEOUT, |_| answer()).await?;
        answer.map_err(|refusal| Failure::Unexpected(format!("a request is refused: {refusal}")))
    }

    async fn request_commit(&mut self, agent: u64, head: Bytes) -> Result<Digest, Failure> {
        let (load, mut rng) = (self.load.clone(), self.world.seed.rng(&format!("request for {:?}", head.0)));
        let answer = run_outside(self.world, async move { load.request_commit(agent, Some(head), &mut rng).await });
        let answer = self.world.until("a request is answered", STEP_TIMEOUT, |_| answer()).await?;
        answer.map_err(|refusal| Failure::Unexpected(format!("a request is refused: {refusal}")))
    }

    /// One agent requests a commit, and another agent requests its child. Returns the ids of parent and child, once the
    /// gate has listed the changed lines of both.
    async fn request_stack(&mut self, stack: u8) -> Result<[Digest; 2], Failure> {
        let parent = self.request_commit(1, stacked(stack, 0, 0)).await?;
        let child = self.request_commit(2, stacked(stack, 0, 1)).await?;
        let are_listed = |world: &World| {
            let requests = &world.context.observed().journal.requests.by_id;
            let is_listed = |id| requests.get(id).is_some_and(|it| it.lines.is_some());
            (is_listed(&parent) && is_listed(&child)).then_some([parent, child])
        };
        self.world.until("a stack is listed", STEP_TIMEOUT, are_listed).await
    }

    /// Submits a request for each pair of agent and change, in order. Returns their ids.
    async fn request<const N: usize>(&mut self, changes: [(u64, Change); N]) -> Result<[Digest; N], Failure> {
        let mut ids = [Digest::ZERO; N];
        for (id, (agent, change)) in ids.iter_mut().zip(changes) {
            *id = self.submit(agent, Some(change)).await?;
        }
        Ok(ids)
    }

    /// Kills the gate as soon as a request has its review, so the gate cannot use the approval.
    async fn kill_gate_at_review(&mut self, id: Digest) -> Result<(), Failure> {
        let has_review =
            |world: &World| world.context.observed().journal.requests.by_id[&id].intents.keys().next().copied();
        self.world.until("the change has a review", STEP_TIMEOUT, has_review).await?;
        self.parties.kill(GATE);
        Ok(())
    }

    /// Submits two requests, and returns when they have made more than this number of steps.
    async fn request_until_step(&mut self, step: u64) -> Result<[Digest; 2], Failure> {
        let steps = |world: &World| world.context.observed().journal.requests.steps;
        let last = steps(self.world) + step;
        let ids = self.request([(FREE_AGENT, Separate), (REVIEWED_AGENT, Separate)]).await?;
        self.world.until("the requests advance", STEP_TIMEOUT, |it| (steps(it) > last).then_some(ids)).await
    }

    /// Waits until each of these requests has ended, and checks that its cause is among the `allowed` causes.
    async fn expect_ends(&mut self, ids: &[Digest], allowed: &[RequestEnd]) -> Result<(), Failure> {
        for id in ids {
            let end = |world: &World| world.context.observed().journal.requests.by_id.get(id)?.end.clone();
            let (at, end) = self.world.until(&format!("request {id} ends"), STEP_TIMEOUT, end).await?;
            expect(allowed.contains(&end.cause), || format!("expected one of {allowed:?} at {at}, found {end:?}"))?;
        }
        Ok(())
    }

    /// Waits until the person has approved exactly this many reviews since the run began.
    async fn expect_approvals(&mut self, number: u64) -> Result<(), Failure> {
        let are_given = |_: &World| (self.load.counts().of("reviews approved") == number).then_some(());
        self.world.until(&format!("exactly {number} reviews are approved"), STEP_TIMEOUT, are_given).await
    }
}
