//! Connects the pull requests on a forge with the landing queue, in both directions. The relay calls `Requests::update`
//! every few seconds, and each call is one *round*.
//!
//! ```text
//!   open pull requests ─▶ `watch`: comments, labels, objections ─▶ landing queue
//!   journal ─▶ `attempts` ─▶ `story` ─▶ `page`: one comment, one status, and replies to orders
//! ```
//!
//! An *order* is a comment or label that asks for a landing, or cancels one. A *page* is what the relay shows on one
//! pull request. An *invitation* is the commit status that says how to land a pull request, before anyone has asked.
//!
//! The journal and the forge hold all the state, so this code stores nothing on disk.

mod attempts;
mod page;
mod story;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::QueueEntry;
use redlatch_client::carrier::GatedRepository;
use redlatch_client::queue::QueuedRequest;
use redlatch_client::tail::{Next, Tail};
use redlatch_client::{Client, Failure};
use redlatch_types::event::Event;
use redlatch_types::records::{Constitution, GitRef, PullRequestRules, Text};
use redlatch_types::{Canonical, Name};

use crate::forge::{Api, OpenPulls, PullRequest};
use attempts::Attempts;
use page::{Invitation, Page};
use watch::Watch;

/// After a start, the relay reads this many of the latest leaves, to finish the work that it had begun before.
const LEAVES_BACK: u64 = 5_000;
/// How long the relay waits for another leaf.
const LEAF_WAIT: Duration = Duration::from_millis(50);
/// First pause after a failure with one pull request. It doubles up to [`PAUSE_MAX`].
const RETRY_PAUSE: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(30 * 60);
/// How many pull requests one round reads for the first time. This spreads the calls after a start.
const FIRST_LOOKS_MAX: usize = 3;
/// How many invitations one round reads or writes.
const INVITATIONS_MAX: usize = 3;
/// The relay makes writes that no landing needs only while less than this share of the limit on writing calls is used.
const OPTIONAL_WRITES_PERCENT: usize = 60;
/// The lower share that applies to such writes on an idle pull request.
const IDLE_WRITES_PERCENT: usize = 25;
/// The relay ignores orders that are older than this, in milliseconds.
const ORDER_AGE_MS_MAX: u64 = 60 * 60 * 1_000;

/// What one round knows.
struct Round<'a> {
    client: &'a Client,
    api: &'a Api,
    gated: &'a GatedRepository,
    repository: &'a Name,
    rules: Constitution,
    /// When the present epoch began. Each stop and each reset begins one.
    epoch_since: u64,
    entries: Vec<(QueuedRequest, QueueEntry)>,
}

impl Round<'_> {
    fn branch(&self, pull: &PullRequest) -> GitRef {
        GitRef { repository: self.repository.clone(), reference: Text::lossy(&pull.base) }
    }

    fn forge_rules(&self) -> PullRequestRules {
        self.rules.forge_rules_of(self.repository)
    }

    /// The open requests for a pull request.
    fn entries_of(&self, number: u64) -> impl Iterator<Item = &QueuedRequest> {
        let all = self.entries.iter().map(|(entry, _)| entry);
        all.filter(move |it| it.pull_request().is_some_and(|pull| pull.number == number))
    }

    /// Whether a pull request needs no attention: it has no open request, and cannot have a recent order. A pull
    /// request with the label is never idle, because adding a label need not change `updated_at`.
    fn is_idle(&self, pull: &PullRequest) -> bool {
        let is_old = pull.updated_at < world::now_unix_ms().saturating_sub(ORDER_AGE_MS_MAX);
        is_old && !pull.has_label && self.entries_of(pull.number).next().is_none()
    }

    /// Whether the rate limit has room for an invitation on this pull request.
    fn may_invite(&self, pull: &PullRequest) -> bool {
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
struct Tracked {
    watch: Watch,
    page: Page,
    reading: Backoff,
    writing: Backoff,
    inviting: Backoff,
}

/// The pull requests of one repository.
#[derive(Default)]
pub(super) struct Requests {
    journal: Option<(Client, Tail)>,
    /// The position of the next leaf. Reading resumes there after the connection to the nodes has failed.
    position: Option<u64>,
    attempts: Attempts,
    open: OpenPulls,
    tracked: BTreeMap<u64, Tracked>,
}

impl Requests {
    /// Reads forge and journal, and passes on what has changed. After a failure, a later call tries again.
    pub(super) async fn update(
        &mut self,
        config: &Path,
        api: &Api,
        gated: &GatedRepository,
        repository: &Name,
    ) -> Result<(), Failure> {
        let client = &self.read_leaves(config, repository).await?;
        let in_force = client.in_force().await?;
        in_force.check_not_held()?;
        let entries = client.queue_entries(repository.as_str()).await?;
        entries.iter().for_each(|(it, _)| self.attempts.adopt(it));
        let rules = in_force.constitution;
        let epoch_since = in_force.epoch.effective_at;
        let round = &Round { client, api, gated, repository, rules, epoch_since, entries };
        let open = self.open.refresh(api).await?;
        let numbers = BTreeSet::from_iter(open.iter().map(|it| it.number));
        self.tracked.retain(|number, _| numbers.contains(number) || self.attempts.followed(*number).is_some());

        let mut result = Ok(());
        let mut first_looks = 0;
        // Also visit the closed pull requests whose page is not final yet.
        let closed = self.attempts.unfinished().into_iter().filter(|it| !numbers.contains(it)).map(|it| (it, None));
        for (number, pull) in open.iter().map(|it| (it.number, Some(it))).chain(closed) {
            let is_first_look = !self.tracked.contains_key(&number) && !pull.is_some_and(|it| round.is_idle(it));
            first_looks += usize::from(is_first_look);
            if !is_first_look || first_looks <= FIRST_LOOKS_MAX {
                let Tracked { watch, page, reading, writing, .. } = self.tracked.entry(number).or_default();
                result = result.and(reading.run(watch.update(round, number, pull, page)).await);
                result = result.and(writing.run(page.update(round, number, self.attempts.followed(number))).await);
            }
        }
        result.and(self.invite(round, &open).await)
    }

    /// Sets the invitation on pull requests for protected branches, on at most `INVITATIONS_MAX` in one round.
    async fn invite(&mut self, round: &Round<'_>, open: &[PullRequest]) -> Result<(), Failure> {
        let rules = round.forge_rules();
        let mut result = Ok(());
        let mut invitations = 0;
        for pull in open.iter().filter(|it| round.rules.protects(&round.branch(it))) {
            let is_landing = self.attempts.followed(pull.number).is_some_and(|it| !it.is_over);
            let invitation = Invitation { head: &pull.head, text: story::invitation(pull, &rules), is_landing };
            if invitations < INVITATIONS_MAX
                && let Some(Tracked { page, inviting, .. }) = self.tracked.get_mut(&pull.number)
                && !inviting.is_paused()
                && page.may_need(&invitation)
                && round.may_invite(pull)
            {
                invitations += 1;
                result = result.and(inviting.run(page.invite(round.api, &invitation)).await);
            }
        }
        result
    }

    /// Applies all new leaves of the journal to `attempts`. Returns a client with the gate's identity.
    async fn read_leaves(&mut self, config: &Path, repository: &Name) -> Result<Client, Failure> {
        let (client, mut tail) = match self.journal.take() {
            Some(journal) => journal,
            None => open(config, self.position).await?,
        };
        loop {
            self.position = Some(tail.position());
            match tail.poll(Monotonic::now().plus(LEAF_WAIT)).await? {
                Next::Leaf(next) => {
                    if let Ok(event) = Event::from_canonical(&next.leaf) {
                        self.attempts.take(event, repository);
                    }
                }
                Next::Nothing => {
                    let (client, _) = self.journal.insert((client, tail));
                    return client.for_call().await;
                }
                Next::Silence(error) => return Err(error.into()),
            }
        }
    }
}

/// Returns a client with the gate's identity, and a reader of the journal. The reader starts at `position`, or else
/// `LEAVES_BACK` leaves before the end.
async fn open(config: &Path, position: Option<u64>) -> Result<(Client, Tail), Failure> {
    let client = redlatch_executor::config::client(config)?.for_call().await?;
    let size = client.signed_status().await?.record().tree_size;
    let tail = Tail::new(&client.nodes, position.unwrap_or(size.saturating_sub(LEAVES_BACK)).min(size));
    Ok((client, tail))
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
