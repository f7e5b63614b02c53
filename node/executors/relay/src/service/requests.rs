//! Lets pull requests drive their landings.
//!
//! ```text
//!   open pull requests ─▶ `watch`: comments, labels, objections ─▶ landing queue
//!   journal ─▶ `attempts` ─▶ `story` ─▶ `page`: one comment, one status, and replies to orders
//! ```
//!
//! The journal and the forge have all that this needs, so the relay stores nothing.

mod attempts;
mod page;
mod story;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::QueueEntry;
use redlatch_client::queue::{Entry, GatedRepository};
use redlatch_client::tail::{Next, Tail};
use redlatch_client::{Client, Failure};
use redlatch_terminal::output::note;
use redlatch_types::event::Event;
use redlatch_types::limits::QUEUE_LEVEL;
use redlatch_types::records::{ConstitutionV1, ForgeRulesV1, GitRef, Text};
use redlatch_types::{Canonical, Name};

use crate::forge::{Api, OpenPulls, PullRequest};
use attempts::Attempts;
use page::{Invitation, Page};
use watch::Watch;

/// How many leaves before its start the relay reads, to finish what it has begun.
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
/// The share of the writing calls up to which the relay writes what no landing needs, and up to which it writes that on
/// an idle pull request.
const OPTIONAL_WRITES_PERCENT: usize = 60;
const IDLE_WRITES_PERCENT: usize = 25;
/// The oldest order that is carried out, in milliseconds.
const ORDER_AGE_MS_MAX: u64 = 60 * 60 * 1_000;

/// What one round knows.
struct Round<'a> {
    client: &'a Client,
    api: &'a Api,
    gated: &'a GatedRepository,
    repository: &'a Name,
    rules: ConstitutionV1,
    feature_level: u64,
    /// When the present epoch began. Each stop and each reset begins one.
    epoch_since: u64,
    entries: Vec<(Entry, QueueEntry)>,
}

impl Round<'_> {
    fn branch(&self, pull: &PullRequest) -> GitRef {
        GitRef { repository: self.repository.clone(), reference: Text::lossy(&pull.base) }
    }

    fn forge_rules(&self) -> ForgeRulesV1 {
        self.rules.forge_rules_of(self.repository)
    }

    /// The open requests for a pull request.
    fn entries_of(&self, number: u64) -> impl Iterator<Item = &Entry> {
        let all = self.entries.iter().map(|(entry, _)| entry);
        all.filter(move |it| it.pull_request().is_some_and(|pull| pull.number == number))
    }

    /// Whether a pull request can have no order that counts. A new label need not change its time.
    fn is_idle(&self, pull: &PullRequest) -> bool {
        let is_old = pull.updated_at < world::now_unix_ms().saturating_sub(ORDER_AGE_MS_MAX);
        is_old && !pull.has_label && self.entries_of(pull.number).next().is_none()
    }

    /// Whether the rate limit has room for an invitation on this pull request.
    fn may_invite(&self, pull: &PullRequest) -> bool {
        self.api.has_room(if self.is_idle(pull) { IDLE_WRITES_PERCENT } else { OPTIONAL_WRITES_PERCENT })
    }
}

/// The pause after a failure.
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

/// What the relay remembers of one pull request. A refused comment must not keep it from reading.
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
    /// The next leaf, after the nodes have failed.
    position: Option<u64>,
    attempts: Attempts,
    open: OpenPulls,
    tracked: BTreeMap<u64, Tracked>,
    fault: String,
}

impl Requests {
    /// Reads forge and journal, and passes on what has changed. Logs a failure once, and tries again at a later call.
    pub(super) async fn update(&mut self, config: &Path, api: &Api, gated: &GatedRepository, repository: &Name) {
        let fault = self.try_update(config, api, gated, repository).await.err().map(|it| it.text).unwrap_or_default();
        if !fault.is_empty() && fault != self.fault {
            note(&format!("redlatch: {repository}: cannot follow a pull request yet: {fault}"));
        }
        self.fault = fault;
    }

    async fn try_update(
        &mut self,
        config: &Path,
        api: &Api,
        gated: &GatedRepository,
        repository: &Name,
    ) -> Result<(), Failure> {
        let client = &self.read_leaves(config, repository).await?;
        let in_force = client.in_force().await?;
        let entries = if in_force.feature_level < QUEUE_LEVEL {
            Vec::new()
        } else {
            client.queue_entries(repository.as_str()).await?
        };
        entries.iter().for_each(|(it, _)| self.attempts.adopt(it));
        let rules = in_force.constitution;
        let epoch_since = in_force.epoch.effective_at;
        let feature_level = in_force.feature_level;
        let round = &Round { client, api, gated, repository, rules, feature_level, epoch_since, entries };
        let open = self.open.refresh(api).await?;
        let numbers = BTreeSet::from_iter(open.iter().map(|it| it.number));
        self.tracked.retain(|number, _| numbers.contains(number) || self.attempts.followed(*number).is_some());

        let mut result = Ok(());
        let mut first_looks = 0;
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

    /// Gives a status to some of the pull requests that the relay could land.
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

    /// Returns a client with the gate's identity.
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

/// A client with the gate's identity, and the journal from `position`, or else from shortly before its end.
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
