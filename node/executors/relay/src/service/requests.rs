//! Connects the pull requests on a forge with the landing queue, in both directions. The relay calls
//! [`PullRequestSync::update`] every few seconds.
//!
//! ```text
//!   open pull requests ─▶ OrderWatcher: comments, labels, objections ─▶ landing queue
//!   journal ─▶ AttemptTracker ─▶ AttemptView ─▶ PullFeedback: one comment, one status, and replies to orders
//! ```
//!
//! The journal and the forge hold all the state, so this code stores nothing on disk.

mod attempts;
mod feedback;
mod texts;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::QueueEntry;
use redlatch_client::queue::QueuedRequest;
use redlatch_client::queue_driver::GatedRepository;
use redlatch_client::tail::{Tail, TailPoll};
use redlatch_client::{Client, Failure};
use redlatch_types::event::Event;
use redlatch_types::records::{Constitution, GitRef, PullRequestRules, Text};
use redlatch_types::{Canonical, Name};

use crate::forge::{ForgeApi, OpenPulls, PullRequest};
use attempts::AttemptTracker;
use feedback::{LandingHint, PullFeedback};
use watch::OrderWatcher;

/// After a start, the relay reads this many of the latest leaves, to finish the work that it had begun before.
const LEAVES_BACK: u64 = 5_000;
/// How long the relay waits for another leaf.
const LEAF_WAIT: Duration = Duration::from_millis(50);
/// First pause after a failure with one pull request. It doubles up to [`PAUSE_MAX`].
const RETRY_PAUSE: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(30 * 60);
/// How many pull requests one update reads for the first time. This spreads the calls after a start.
const FIRST_READS_MAX: usize = 3;
/// How many landing hints one update reads or writes.
const HINTS_MAX: usize = 3;
/// The relay makes writes that no landing needs only while less than this share of the limit on writing calls is used.
const OPTIONAL_WRITES_PERCENT: usize = 60;
/// The lower share that applies to such writes on an idle pull request.
const IDLE_WRITES_PERCENT: usize = 25;
/// The relay ignores orders that are older than this, in milliseconds.
const ORDER_AGE_MS_MAX: u64 = 60 * 60 * 1_000;

/// What one update knows.
struct SyncContext<'a> {
    client: &'a Client,
    api: &'a ForgeApi,
    gated: &'a GatedRepository,
    repository: &'a Name,
    rules: Constitution,
    /// When the present epoch began. Each stop and each reset begins one.
    epoch_since: u64,
    entries: Vec<(QueuedRequest, QueueEntry)>,
}

impl SyncContext<'_> {
    fn branch(&self, pull: &PullRequest) -> GitRef {
        GitRef { repository: self.repository.clone(), reference: Text::lossy(&pull.base) }
    }

    fn forge_rules(&self) -> PullRequestRules {
        self.rules.forge_rules_of(self.repository)
    }

    /// The open requests for a pull request.
    fn entries_of(&self, number: u64) -> impl Iterator<Item = &QueuedRequest> {
        let all = self.entries.iter().map(|(entry, _)| entry);
        all.filter(move |entry| entry.pull_request().is_some_and(|pull| pull.number == number))
    }

    /// Whether a pull request needs no attention: it has no open request, and cannot have a recent order. A pull
    /// request with the label is never idle, because adding a label need not change `updated_at`.
    fn is_idle(&self, pull: &PullRequest) -> bool {
        let is_old = pull.updated_at < world::now_unix_ms().saturating_sub(ORDER_AGE_MS_MAX);
        is_old && !pull.has_label && self.entries_of(pull.number).next().is_none()
    }

    /// Whether the rate limit has room for a landing hint on this pull request.
    fn has_room_for_hint(&self, pull: &PullRequest) -> bool {
        self.api.has_room(if self.is_idle(pull) { IDLE_WRITES_PERCENT } else { OPTIONAL_WRITES_PERCENT })
    }
}

/// Delays retries after a failure. Holds the time of the last failure and the pause, or `None` after a success.
#[derive(Default)]
struct Backoff(Option<(Monotonic, Duration)>);

impl Backoff {
    fn is_paused(&self) -> bool {
        self.0.is_some_and(|(failed_at, pause)| failed_at.elapsed() < pause)
    }

    /// Does the work, unless it has failed recently.
    async fn run(&mut self, work: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
        if self.is_paused() {
            return Ok(());
        }
        let result = work.await;
        let pause = self.0.map_or(RETRY_PAUSE, |(_, it)| PAUSE_MAX.min(it * 2));
        self.0 = result.is_err().then(|| (Monotonic::now(), pause));
        result
    }
}

/// What the relay remembers of one pull request. Each kind of work has its own backoff, so that a refused comment
/// does not keep the relay from reading orders.
#[derive(Default)]
struct TrackedPull {
    watcher: OrderWatcher,
    feedback: PullFeedback,
    reading: Backoff,
    writing: Backoff,
    hinting: Backoff,
}

struct JournalConnection {
    /// Has the gate's identity.
    client: Client,
    tail: Tail,
}

/// The pull requests of one repository.
#[derive(Default)]
pub(super) struct PullRequestSync {
    journal: Option<JournalConnection>,
    /// The position of the next leaf. Reading resumes there after the connection to the nodes has failed.
    position: Option<u64>,
    attempts: AttemptTracker,
    open: OpenPulls,
    tracked: BTreeMap<u64, TrackedPull>,
}

impl PullRequestSync {
    /// Reads forge and journal, and passes on what has changed. After a failure, a later call tries again.
    pub(super) async fn update(
        &mut self,
        config: &Path,
        api: &ForgeApi,
        gated: &GatedRepository,
        repository: &Name,
    ) -> Result<(), Failure> {
        let client = &self.read_leaves(config, repository).await?;
        let in_force = client.in_force().await?;
        in_force.check_not_held()?;
        let entries = client.queue_entries(repository.as_str()).await?;
        entries.iter().for_each(|(entry, _)| self.attempts.adopt(entry));
        let rules = in_force.constitution;
        let epoch_since = in_force.epoch.effective_at;
        let context = &SyncContext { client, api, gated, repository, rules, epoch_since, entries };
        let open = self.open.refresh(api).await?;
        let numbers = BTreeSet::from_iter(open.iter().map(|it| it.number));
        self.tracked.retain(|number, _| numbers.contains(number) || self.attempts.followed(*number).is_some());

        let mut result = Ok(());
        let mut first_reads = 0;
        // Also visit the closed pull requests whose feedback is not final yet.
        let closed = self.attempts.unfinished().into_iter().filter(|it| !numbers.contains(it)).map(|it| (it, None));
        for (number, pull) in open.iter().map(|pull| (pull.number, Some(pull))).chain(closed) {
            let is_first_read = !self.tracked.contains_key(&number) && !pull.is_some_and(|it| context.is_idle(it));
            first_reads += usize::from(is_first_read);
            if !is_first_read || first_reads <= FIRST_READS_MAX {
                let TrackedPull { watcher, feedback, reading, writing, .. } = self.tracked.entry(number).or_default();
                result = result.and(reading.run(watcher.update(context, number, pull, feedback)).await);
                result =
                    result.and(writing.run(feedback.update(context, number, self.attempts.followed(number))).await);
            }
        }
        result.and(self.show_hints(context, &open).await)
    }

    /// Shows the landing hint on pull requests for protected branches, on at most `HINTS_MAX` in one update.
    async fn show_hints(&mut self, context: &SyncContext<'_>, open: &[PullRequest]) -> Result<(), Failure> {
        let rules = context.forge_rules();
        let mut result = Ok(());
        let mut hints = 0;
        for pull in open.iter().filter(|pull| context.rules.protects(&context.branch(pull))) {
            let is_landing = self.attempts.followed(pull.number).is_some_and(|it| !it.is_final);
            let hint = LandingHint { head: &pull.head, text: texts::hint_text(pull, &rules), is_landing };
            if hints < HINTS_MAX
                && let Some(TrackedPull { feedback, hinting, .. }) = self.tracked.get_mut(&pull.number)
                && !hinting.is_paused()
                && feedback.may_need(&hint)
                && context.has_room_for_hint(pull)
            {
                hints += 1;
                result = result.and(hinting.run(feedback.show_hint(context.api, &hint)).await);
            }
        }
        result
    }

    /// Applies all new leaves of the journal to `attempts`. Returns a client with the gate's identity.
    async fn read_leaves(&mut self, config: &Path, repository: &Name) -> Result<Client, Failure> {
        let mut journal = match self.journal.take() {
            Some(journal) => journal,
            None => open_journal(config, self.position).await?,
        };
        loop {
            self.position = Some(journal.tail.position());
            match journal.tail.poll(Monotonic::now().plus(LEAF_WAIT)).await? {
                TailPoll::Leaf(next) => {
                    if let Ok(event) = Event::from_canonical(&next.leaf) {
                        self.attempts.apply(event, repository);
                    }
                }
                TailPoll::NoNewLeaf => return self.journal.insert(journal).client.for_call().await,
                TailPoll::Unreachable(error) => return Err(error.into()),
            }
        }
    }
}

/// Reading starts at `position`, or else `LEAVES_BACK` leaves before the end.
async fn open_journal(config: &Path, position: Option<u64>) -> Result<JournalConnection, Failure> {
    let client = redlatch_executor::config::client(config)?.for_call().await?;
    let size = client.signed_status().await?.record().tree_size;
    let tail = Tail::new(&client.nodes, position.unwrap_or(size.saturating_sub(LEAVES_BACK)).min(size));
    Ok(JournalConnection { client, tail })
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use redlatch_client::{Refusal, refused};

    use super::*;

    #[test]
    fn refused_work_is_not_repeated_within_its_pause() {
        let fails =
            |it: &mut Backoff| it.run(async { Err(refused(Refusal::Unauthorized)) }).now_or_never().unwrap().is_err();
        let mut backoff = Backoff::default();
        assert!(fails(&mut backoff));
        assert_eq!(backoff.0.map(|it| it.1), Some(RETRY_PAUSE));
        assert!(!fails(&mut Backoff(Some((Monotonic::now(), PAUSE_MAX)))));
    }
}
