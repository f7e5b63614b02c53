//! Schedules the attempts of one call: which node is asked next, and when.
//!
//! ```text
//!   preferred node ─┬─ an answer                                          ─▶ the call ends
//!                   ├─ it is not the leader ── at once ─▶ the leader that it names
//!                   ├─ no connection ───────── at once ─▶ the next node
//!                   ├─ any other failure ── a pause ────▶ the next node
//!                   └─ silence for 300 ms ▶ the next node as well; the first answer ends the call
//! ```
//!
//! So a node that hangs delays a call by no more than [`HEDGE_DELAY`]. A node is not asked a second time while its
//! first attempt is pending.
//!
//! During an election, the nodes still name the previous leader. So if an attempt on a node has just failed, that node
//! is asked again only after a pause, even if another node names it as the leader.

use std::future::Future;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redlatch_base::transport::NotTrusted;
use redlatch_base::world::{self, Monotonic};

use super::call::{AttemptOutcome, EndedAttempt};
use super::rejections::CertificateRejections;

/// How long a node may be silent before the next one is asked as well.
const HEDGE_DELAY: Duration = Duration::from_millis(300);
/// First pause after a failure. It doubles up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_millis(400);
/// Longest pause while this process looks for the leader. It limits how late the process finds a new leader.
const SEARCH_PAUSE_MAX: Duration = Duration::from_millis(200);

/// Why an attempt failed, as far as it decides which node is asked next, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RetryCause {
    /// No connection to the node, or its build lacks the call.
    Unreachable,
    /// The node is not the leader.
    NotLeader,
    Other,
}

impl RetryCause {
    fn of<T>(outcome: &AttemptOutcome<T>) -> RetryCause {
        match outcome {
            AttemptOutcome::NeverSent(_) | AttemptOutcome::UnknownCall(_) => RetryCause::Unreachable,
            AttemptOutcome::NotLeader { .. } => RetryCause::NotLeader,
            _ => RetryCause::Other,
        }
    }
}

/// Which node is asked next, and when.
#[derive(Debug)]
struct AttemptSchedule {
    /// For each node, whether an attempt is pending.
    asked: Vec<bool>,
    /// For each node, whether an attempt has failed since the last pause.
    failed: Vec<bool>,
    /// The next node in round-robin order.
    next: usize,
    /// The node that another node has named as the leader. It is asked before `next`.
    leader: Option<usize>,
    /// When to ask the next node.
    due: Monotonic,
    /// Pause after the next failure.
    pause: Duration,
    /// Whether only one attempt may be pending at a time.
    one_at_a_time: bool,
    /// Extra time for the first node's answer, on top of `HEDGE_DELAY`, before the next node is asked as well.
    first_wait: Duration,
}

impl AttemptSchedule {
    fn new(nodes: usize, first: usize, now: Monotonic) -> AttemptSchedule {
        AttemptSchedule {
            asked: vec![false; nodes],
            failed: vec![false; nodes],
            next: first,
            leader: None,
            due: now,
            pause: PAUSE_MIN,
            one_at_a_time: false,
            first_wait: Duration::ZERO,
        }
    }

    /// Returns how long to wait before the next attempt. `None` if a pending attempt must end first.
    fn wait(&self, now: Monotonic) -> Option<Duration> {
        let is_asked = |asked: &bool| *asked;
        let is_full =
            if self.one_at_a_time { self.asked.iter().any(is_asked) } else { self.asked.iter().all(is_asked) };
        (!is_full).then(|| self.due.since(now))
    }

    /// Chooses the node to ask now, and marks its attempt as pending. `None` if every node has a pending attempt.
    fn start(&mut self, now: Monotonic) -> Option<usize> {
        let leader = self.leader.take().filter(|leader| !self.asked[*leader]);
        let node = match leader {
            Some(leader) => leader,
            None => {
                let nodes = self.asked.len();
                let mut order = (0..nodes).map(|step| (self.next + step) % nodes);
                let node = order.find(|node| !self.asked[*node])?;
                self.next = (node + 1) % nodes;
                node
            }
        };
        self.asked[node] = true;
        self.due = now.plus(HEDGE_DELAY + std::mem::take(&mut self.first_wait));
        Some(node)
    }

    /// Records that an attempt has ended without an answer, and sets the time of the next attempt. `leader` is the node
    /// that the failed node has named as the leader, if any.
    fn failed(&mut self, node: usize, failure: RetryCause, leader: Option<usize>, now: Monotonic) {
        self.asked[node] = false;
        self.failed[node] = true;
        let is_untried = |other: &usize| !self.asked[*other] && !self.failed[*other];
        // If this failure names no untried leader, keep a leader that was named earlier and is still untried.
        self.leader = leader.filter(is_untried).or(self.leader.filter(is_untried));
        // Skip an unreachable node without a pause, but only if it was asked in round-robin order. If it was asked as
        // the named leader, the next node would only name the same leader again.
        let was_round_robin = self.next == (node + 1) % self.asked.len();
        let skips_node = failure == RetryCause::Unreachable && was_round_robin && is_untried(&self.next);
        if self.leader.is_some() || skips_node {
            self.due = now;
            return;
        }
        self.failed.fill(false);
        let pause_max = match failure {
            RetryCause::Unreachable | RetryCause::NotLeader => SEARCH_PAUSE_MAX,
            RetryCause::Other => PAUSE_MAX,
        };
        self.due = now.plus(self.pause.min(pause_max));
        self.pause = (self.pause * 2).min(PAUSE_MAX);
    }
}

/// The attempts of one call, and its deadline.
pub(super) struct CallAttempts<F> {
    schedule: AttemptSchedule,
    certificates: CertificateRejections,
    pending_attempts: FuturesUnordered<F>,
    /// Why the last attempt failed. It has no meaning if that attempt got an answer.
    failure: RetryCause,
    until: Monotonic,
}

impl<T, F: Future<Output = EndedAttempt<T>>> CallAttempts<F> {
    /// Schedules attempts on this many nodes, beginning with `first`, until `deadline` has passed.
    pub(super) fn new(nodes: usize, first: usize, deadline: Duration) -> CallAttempts<F> {
        let now = Monotonic::now();
        CallAttempts {
            schedule: AttemptSchedule::new(nodes, first, now),
            certificates: CertificateRejections::new(nodes),
            pending_attempts: FuturesUnordered::new(),
            failure: RetryCause::Other,
            until: now.plus(deadline),
        }
    }

    /// Allows only one pending attempt, for a command that must not be sent twice.
    pub(super) fn one_at_a_time(mut self) -> CallAttempts<F> {
        self.schedule.one_at_a_time = true;
        self
    }

    /// Lets the first node delay its answer, for a call that waits for work.
    pub(super) fn with_first_wait(mut self, wait: Duration) -> CallAttempts<F> {
        self.schedule.first_wait = wait;
        self
    }

    /// Waits until an attempt ends. `None` at the deadline. Meanwhile, calls `start` with the index of a node whenever
    /// another attempt is due.
    pub(super) async fn next(&mut self, start: impl Fn(usize) -> F) -> Option<EndedAttempt<T>> {
        loop {
            let time_left = self.time_left();
            let due_in = self.schedule.wait(Monotonic::now());
            let due_in = due_in.filter(|due_in| *due_in < time_left);
            let wait = due_in.unwrap_or(time_left);
            let ended = if self.pending_attempts.is_empty() {
                if !wait.is_zero() {
                    world::sleep(wait).await;
                }
                None
            } else {
                world::timeout(wait, self.pending_attempts.next()).await.ok().flatten()
            };
            if let Some(ended) = ended {
                self.certificates.record(&ended.outcome);
                self.failure = RetryCause::of(&ended.outcome);
                return Some(ended);
            }
            // If no attempt was due, the wait has lasted until the deadline, so return `None`.
            let node = due_in.and_then(|_| self.schedule.start(Monotonic::now()))?;
            self.pending_attempts.push(start(node));
        }
    }

    /// Records that the attempt that [`CallAttempts::next`] has returned last has failed, and schedules the next
    /// attempt. `leader` is the node that the failed node has named as the leader, if any.
    pub(super) fn failed(&mut self, node: usize, leader: Option<usize>) {
        let now = Monotonic::now();
        self.schedule.failed(node, self.failure, leader, now);
    }

    /// Whether an attempt is still pending.
    pub(super) fn has_pending(&self) -> bool {
        !self.pending_attempts.is_empty()
    }

    /// Shortens the deadline. Slower nodes have only [`HEDGE_DELAY`] left to give a better answer.
    pub(super) fn shorten_deadline(&mut self) {
        let soon = Monotonic::now().plus(HEDGE_DELAY);
        self.until = self.until.min(soon);
    }

    /// The time until the deadline.
    pub(super) fn time_left(&self) -> Duration {
        self.until.since(Monotonic::now())
    }

    /// Returns a reason if certificates make further attempts pointless. Returns `None` while an attempt is pending,
    /// because that attempt's node has accepted this process, or may still do so.
    pub(super) fn not_trusted(&self) -> Option<NotTrusted> {
        let reason = self.certificates.reason_to_give_up(self.time_left().is_zero());
        reason.filter(|_| !self.has_pending())
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::cell::RefCell;
    use std::future::pending;

    use futures::FutureExt;
    use futures::future::{LocalBoxFuture, ready};

    use super::*;

    /// What each node does when it is asked.
    #[derive(Clone, Copy)]
    enum Node {
        Hangs,
        Answers,
        Names(usize),
    }

    type Ended = EndedAttempt<usize>;

    fn attempt(node_index: usize, node: Node) -> LocalBoxFuture<'static, Ended> {
        let named = |leader: usize| AttemptOutcome::NotLeader { leader: Some(leader.to_string()), text: String::new() };
        match node {
            Node::Hangs => pending().boxed_local(),
            Node::Answers => {
                ready(EndedAttempt { node_index, outcome: AttemptOutcome::Answer(node_index) }).boxed_local()
            }
            Node::Names(leader) => ready(EndedAttempt { node_index, outcome: named(leader) }).boxed_local(),
        }
    }

    /// Calls the nodes, beginning with the first. Returns which node answers, and which were asked.
    async fn ask(nodes: &[Node], deadline: Duration) -> (Option<usize>, Vec<usize>) {
        let asked: RefCell<Vec<usize>> = RefCell::default();
        let start = |node_index: usize| {
            asked.borrow_mut().push(node_index);
            attempt(node_index, nodes[node_index])
        };
        let mut attempts = CallAttempts::new(nodes.len(), 0, deadline);
        let mut answered = None;
        while let Some(EndedAttempt { node_index, outcome }) = attempts.next(start).await {
            if let AttemptOutcome::Answer(node) = outcome {
                answered = Some(node);
                break;
            }
            let leader = outcome.leader().and_then(|it| it.parse().ok());
            attempts.failed(node_index, leader);
        }
        (answered, asked.into_inner())
    }

    const HOUR: Duration = Duration::from_secs(3600);

    #[tokio::test]
    async fn asks_the_next_node_if_one_hangs() {
        use Node::{Answers, Hangs, Names};
        let answered = ask(&[Hangs, Answers, Answers], HOUR).await;
        assert_eq!(answered, (Some(1), vec![0, 1]));
        let answered = ask(&[Hangs, Hangs, Answers], HOUR).await;
        assert_eq!(answered, (Some(2), vec![0, 1, 2]));
        // Followers name a leader that hangs until they have elected another one.
        let (answered, asked) = ask(&[Hangs, Names(0)], Duration::from_secs(1)).await;
        assert_eq!((answered, asked[0]), (None, 0));
        assert!(asked.len() > 2 && asked[1..].iter().all(|it| *it == 1));
    }

    #[tokio::test]
    async fn asks_the_named_leader_next() {
        use Node::{Answers, Names};
        let answered = ask(&[Names(2), Answers, Answers], HOUR).await;
        assert_eq!(answered, (Some(2), vec![0, 2]));
    }

    #[tokio::test]
    async fn a_call_ends_at_its_deadline() {
        let answered = ask(&[Node::Answers], Duration::ZERO).await;
        assert_eq!(answered, (None, vec![]), "no time to ask anybody");
        let answered = ask(&[Node::Hangs], Duration::from_millis(1)).await;
        assert_eq!(answered, (None, vec![0]));
    }

    #[tokio::test]
    async fn a_rejected_certificate_does_not_end_a_call_with_pending_attempts() {
        let stranger =
            || NotTrusted::TheirCertificate { peer: "node/n2 at h:1".to_owned(), reason: "it has expired".to_owned() };
        let start = |node_index: usize| match node_index {
            0 => pending::<Ended>().boxed_local(),
            _ => ready(EndedAttempt { node_index, outcome: AttemptOutcome::NotTrusted(stranger()) }).boxed_local(),
        };
        let mut attempts = CallAttempts::new(3, 0, HOUR);
        for _ in 0..4 {
            let EndedAttempt { node_index, .. } = attempts.next(start).await.expect("in time");
            assert_eq!(attempts.not_trusted(), None);
            attempts.failed(node_index, None);
        }
    }

    #[test]
    fn asks_one_node_at_a_time_if_a_retry_is_unsafe() {
        let now = Monotonic::now();
        let mut schedule = AttemptSchedule::new(3, 1, now);
        assert_eq!(schedule.start(now), Some(1));
        assert_eq!(schedule.wait(now), Some(HEDGE_DELAY));
        schedule.one_at_a_time = true;
        assert_eq!(schedule.wait(now), None);
        schedule.failed(1, RetryCause::Other, None, now);
        assert_eq!(schedule.wait(now), Some(PAUSE_MIN));
        assert_eq!(schedule.start(now), Some(2));
    }

    #[test]
    fn only_the_first_node_may_delay_its_answer() {
        let now = Monotonic::now();
        let mut schedule = AttemptSchedule { first_wait: HOUR, ..AttemptSchedule::new(3, 0, now) };
        assert_eq!(schedule.start(now), Some(0));
        assert_eq!(schedule.wait(now), Some(HOUR + HEDGE_DELAY));
        assert_eq!(schedule.start(now), Some(1));
        assert_eq!(schedule.wait(now), Some(HEDGE_DELAY));
    }

    #[test]
    fn finds_a_new_leader_after_one_pause() {
        use RetryCause::{NotLeader, Unreachable};
        let now = Monotonic::now();
        let mut schedule = AttemptSchedule::new(3, 0, now);
        // The leader is gone, and the others still name it.
        for _ in 0..20 {
            let node = schedule.start(now).expect("a node");
            match node {
                0 => schedule.failed(0, Unreachable, None, now),
                _ => schedule.failed(node, NotLeader, Some(0), now),
            }
            assert!(schedule.wait(now) <= Some(SEARCH_PAUSE_MAX));
        }
        // Now node 2 leads.
        let mut pauses = 0;
        loop {
            pauses += usize::from(schedule.wait(now) > Some(Duration::ZERO));
            match schedule.start(now).expect("a node") {
                0 => schedule.failed(0, Unreachable, None, now),
                1 => schedule.failed(1, NotLeader, Some(2), now),
                _ => break,
            }
        }
        assert!(pauses <= 1, "{pauses} pauses");
    }

    #[test]
    fn asks_a_named_leader_although_another_attempt_fails_meanwhile() {
        let now = Monotonic::now();
        let mut schedule = AttemptSchedule::new(5, 0, now);
        assert_eq!(schedule.start(now), Some(0));
        assert_eq!(schedule.start(now), Some(1));
        schedule.failed(1, RetryCause::NotLeader, Some(4), now);
        schedule.failed(0, RetryCause::Unreachable, None, now);
        assert_eq!(schedule.wait(now), Some(Duration::ZERO));
        assert_eq!(schedule.start(now), Some(4));
    }

    #[test]
    fn pauses_after_each_node_was_unreachable() {
        let now = Monotonic::now();
        let mut schedule = AttemptSchedule::new(3, 0, now);
        for node in 0..3 {
            assert_eq!(schedule.wait(now), Some(Duration::ZERO));
            assert_eq!(schedule.start(now), Some(node));
            schedule.failed(node, RetryCause::Unreachable, None, now);
        }
        assert_eq!(schedule.wait(now), Some(PAUSE_MIN));
    }
}
