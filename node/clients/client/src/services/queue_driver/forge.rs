//! The parts of the landing queue that only a relay needs.
//!
//! When an account on the forge orders a landing with a comment or a label, the relay submits the landing request on
//! behalf of that account. The relay also ends a request to which the forge objects. This file has those calls, and the
//! git operations that the relay needs for a pull request.

use futures::future::LocalBoxFuture;
use redlatch_gate::push::{EVIDENCE, LOG_BYTES_MAX, LOGS};
use redlatch_journal::queue::{QueueStep, QueuedRequest};
use redlatch_types::limits::REQUEST_TTL_MS_MAX;
use redlatch_types::records::{
    Constitution, ForgeRequester, GitRef, LandPayload, LandingMethod, LandingRequest, PullRequestLink, QueueAct,
};
use redlatch_types::{Bytes, Canonical, Digest, EventId, Refusal};

use super::GatedRepository;
use crate::answer::QueueEntry;
use crate::checks::{READ_TIMEOUT, log_archive, log_end};
use crate::client::Client;
use crate::failure::{Failure, refused};
use crate::git::{GitError, ObjectId};
use crate::work::queue::ACT_TTL_MS;

/// Most commits of a change that are listed, and most bytes of that list.
const LISTED_MAX: usize = 1_000;
const LISTED_BYTES_MAX: u64 = 16 << 20;

/// The pull requests of a repository.
pub trait PullRequests: Send + Sync {
    /// Looks at the forge before a step of a request. Returns an act to submit instead of the step, such as the end of
    /// the request. `None` means that the step can proceed.
    fn before<'a>(
        &'a self,
        entry: &'a QueuedRequest,
        step: &'a QueueStep,
        rules: &'a Constitution,
    ) -> LocalBoxFuture<'a, Result<Option<QueueAct>, Failure>>;
}

/// A landing that an account of a forge asks for.
pub struct ForgeLanding {
    /// The account.
    pub asker: ForgeRequester,
    /// The base branch.
    pub branch: GitRef,
    /// The pull request, with the head that is to land.
    pub pull_request: PullRequestLink,
    /// The method that the repository prefers.
    pub method: LandingMethod,
}

/// One commit of a pull request.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedCommit {
    /// Name and address of its author.
    pub author: String,
    /// Its message.
    pub message: String,
}

impl ListedCommit {
    /// A commit of this author with this message.
    pub fn new(author: &str, message: &str) -> ListedCommit {
        ListedCommit { author: author.to_owned(), message: message.to_owned() }
    }
}

impl Client {
    /// The open requests of a repository in their order, each with its description.
    ///
    /// # Errors
    /// [`Failure`] if no leader answers.
    pub async fn queue_entries(&self, repository: &str) -> Result<Vec<(QueuedRequest, QueueEntry)>, Failure> {
        let listing = self.for_call().await?.listing(repository).await?;
        Ok(listing.entries.iter().map(|(entry, step)| (entry.clone(), listing.describe(entry, step))).collect())
    }

    /// Submits the act by which a gate ends a request. Returns whether the request has ended, now or before.
    ///
    /// # Errors
    /// [`Failure`] if no leader answers.
    pub async fn end_as_gate(&self, act: &QueueAct) -> Result<bool, Failure> {
        let client = self.for_call().await?;
        Ok(matches!(client.act_on_queue(&client.signer().await?.0, act).await?, Ok(_) | Err(Refusal::UnknownIntent)))
    }

    /// Submits the request of a forge account, as the repository's relay. The event id is derived from the comment or
    /// label. So each order creates only one request, even after a restart or with a second relay.
    ///
    /// # Errors
    /// [`Failure`] if git or the nodes fail, or if the journal refuses the request.
    pub async fn ask_for_account(&self, gated: &GatedRepository, landing: ForgeLanding) -> Result<(), Failure> {
        let ForgeLanding { asker, branch, pull_request, method } = landing;
        let land = gated.change_of(branch, &pull_request.head)?;
        gated.publish(&gated.commit(&land.new)?.ok_or(GitError::Unreadable("an id"))?)?;
        let client = self.for_call().await?;
        let (signer, _) = client.signer().await?;
        let order = Digest::of(&(pull_request.number, asker.order_id, asker.asked_at).to_canonical());
        let event_id = EventId(Digest::of_parts(&[land.resource.repository.as_str().as_bytes(), &order.0]));
        // An earlier outcome means that this request was already submitted.
        let (command, None) = client.request(&signer, Some(event_id), order).await? else {
            return Ok(());
        };
        let mut request = LandingRequest {
            asks_persons: true,
            pull_request: Some(pull_request),
            asker: Some(asker),
            ..LandingRequest::new(land, method, signer.subject.subject_id.clone(), 0)
        };
        // The expiry of 0 above is a placeholder. The real one depends on the journal's time in the stamp.
        let submitted = client.submit_stamped(&signer, &command, ACT_TTL_MS, |stamp| {
            request.expires_at = stamp.state_time + REQUEST_TTL_MS_MAX;
            signer.queue(stamp, &command, &QueueAct::Request(Box::new(request.clone())))
        });
        match submitted.await?.accepted() {
            Ok(_) | Err(Refusal::IdempotencyConflict) => Ok(()),
            Err(refusal) => Err(refused(refusal)),
        }
    }
}

impl GatedRepository {
    /// One line for each commit that a move adds or drops.
    ///
    /// # Errors
    /// [`Failure`] if the new tip cannot be fetched.
    pub fn describe(&self, moved: &redlatch_types::records::LandPayload) -> Result<Vec<String>, Failure> {
        self.commit(&moved.new)?;
        Ok(self.git.describe_move(moved))
    }

    /// The change that the commit `head` proposes for a branch. Its old commit is the merge base of `head` and the
    /// branch.
    ///
    /// # Errors
    /// [`Failure`] if git fails, or if the two have no common history.
    pub fn change_of(&self, branch: GitRef, head: &Bytes) -> Result<LandPayload, Failure> {
        let unlandable = || refused(Refusal::UnlandableCandidate);
        let (base, new) = self.commit(&self.tip(&branch.reference)?)?.zip(self.commit(head)?).ok_or_else(unlandable)?;
        let fork_point = self.git.line(&["merge-base", &base.to_string(), &new.to_string()]).ok();
        let old = fork_point.and_then(|it| hex::decode(it).ok()).ok_or_else(unlandable)?;
        Ok(LandPayload { resource: branch, old: Bytes(old), new: head.clone() })
    }

    /// Whether the new commits of a landing include a merge commit.
    ///
    /// # Errors
    /// [`GitError`] if the repository lacks one of the two commits.
    pub fn brings_merge(&self, land: &LandPayload) -> Result<bool, GitError> {
        let range = self.range_of(land)?;
        Ok(!self.git.run(&["-c", "core.commitGraph=false", "rev-list", "--merges", "--right-only", &range])?.is_empty())
    }

    /// The commits of a change without its merges, the oldest first.
    ///
    /// # Errors
    /// [`GitError`] if the repository lacks one of the two commits.
    pub async fn commits_of(&self, land: &LandPayload) -> Result<Vec<ListedCommit>, GitError> {
        let range = self.range_of(land)?;
        let limit = format!("--max-count={LISTED_MAX}");
        let order = ["-c", "core.commitGraph=false", "log", "--topo-order", "--reverse", "--right-only", "--no-merges"];
        let form = ["-z", "--encoding=UTF-8", "--no-show-signature", "--format=%an <%ae>%n%B", &limit, &range, "--"];
        let (listed, _) = self.git.run_limited(&[order, form].concat(), LISTED_BYTES_MAX, READ_TIMEOUT).await?;
        let listed = String::from_utf8_lossy(&listed);
        let commits = listed.split('\0').filter_map(|it| it.split_once('\n'));
        Ok(commits.map(|(author, message)| ListedCommit::new(author, message)).collect())
    }

    /// Fetches both commits of a landing, and returns the range `old...new`. With two dots, git can list too many
    /// commits if the history has commits with old dates.
    fn range_of(&self, land: &LandPayload) -> Result<String, GitError> {
        let (old, new) = self.commit(&land.old)?.zip(self.commit(&land.new)?).ok_or(GitError::Unreadable("an id"))?;
        Ok(format!("{old}...{new}"))
    }

    /// Stores a commit message under the refs for evidence, and returns its digest. The message is kept as long as an
    /// open request names that digest.
    ///
    /// # Errors
    /// [`GitError`] if the repository refuses the push.
    pub fn store_message(&self, message: &str) -> Result<Digest, GitError> {
        let digest = Digest::of(message.as_bytes());
        let id = self.git.run_with_input(&["hash-object", "-w", "--stdin"], message.as_bytes())?;
        let id = ObjectId::parse(String::from_utf8_lossy(&id).trim(), self.git.format()?);
        self.set_ref(&format!("{EVIDENCE}{digest}"), &id.ok_or(GitError::Unreadable("hash-object"))?)?;
        Ok(digest)
    }

    /// Reads the commit message that is stored under this digest. The content is not verified here: the build of the
    /// commit checks the digest.
    pub(super) async fn stored_message(&self, digest: Digest) -> Result<Vec<u8>, GitError> {
        self.read_blob(&format!("{EVIDENCE}{digest}"), "").await
    }

    /// The last lines of the log of a check. `None` if the repository has no log with this digest.
    pub async fn log_end(&self, digest: &str) -> Option<String> {
        let digest: Digest = digest.parse().ok()?;
        let log = match self.read_blob(&format!("{LOGS}{digest}"), "").await {
            Ok(log) => log,
            Err(_) => self.read_blob(&log_archive(&digest), &format!(":{digest}")).await.ok()?,
        };
        (Digest::of(&log) == digest).then(|| log_end(&log))
    }

    /// Reads the blob that a ref points to, or the file `path` (written as `:NAME`) below that ref. A relay fetches the
    /// ref, and deletes it from its copy afterwards.
    async fn read_blob(&self, reference: &str, path: &str) -> Result<Vec<u8>, GitError> {
        self.fetch(reference)?;
        let name = format!("{reference}{path}");
        let read = self.git.run_limited(&["cat-file", "blob", &name], LOG_BYTES_MAX + 1, READ_TIMEOUT).await;
        if self.forge.is_some() {
            self.git.run(&["update-ref", "-d", reference])?;
        }
        Ok(read?.0)
    }
}
