//! The refs of a repository on a forge. Git reads and moves them, through a bare repository in the gate's state.
//!
//! `redlatch-gate` lands and reverts through the trait `Forge`, which [`ForgeStore`] implements. Each protected ref has
//! a fence: a helper branch that every landing moves in the same atomic push. Once the fence has moved, a delayed
//! earlier push fails. The message of the fence's commit records the marker of a landing, and a [`FenceState`].

mod logs;
mod rehearsal;
mod trial;

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use redlatch_base::exit::Failure;
use redlatch_base::{file, world};
use redlatch_client::client::random;
use redlatch_client::git::{self, Git, GitError, ObjectId};
use redlatch_client::queue_driver::{ForgeRemote, GatedRepository};
use redlatch_gate::comparison::Refs;
use redlatch_gate::push::CANDIDATES;
use redlatch_gate::relay::{Fence, Forge, PushFailure};
use redlatch_gate::rules::binding::{ListedContents, RequestedMove};
use redlatch_gate::{GateError, GateRefusal};
use redlatch_link::fetch_checks::checked_fetch;
use redlatch_types::records::{FENCES, Intent, LandPayload, PullRequestRules, RollbackOrder, Text};
use redlatch_types::{Bytes, Digest, OrganismId};

use super::ForgeApi;
use super::objections::{LandingFacts, RequiredApprovals};
use super::queue::QueuedPulls;

/// How long the forge may take to list refs, or to answer a push.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// Most refs that one push deletes. A forge starts a program for each ref, and a push that is too slow deletes none.
const DELETIONS_MAX: usize = 10;
/// How long a fetch may take. The first one brings the whole history.
const FETCH_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// How long the landing loop waits for a fetch.
const FETCH_WAIT: Duration = Duration::from_secs(3);

/// What GitHub and GitLab say when they reject a push because of their own fault.
const OUTAGES: [&str; 3] = ["(failure)", "Internal Server Error", "Internal API unreachable"];

/// The subject of each commit of a fence. Most CI services and hosts of web sites skip a commit marked `[skip ci]`.
const FENCE_SUBJECT: &str = "[skip ci] Move a fence of redlatch";
/// The file `vercel.json` in each commit of a fence. Vercel ignores `[skip ci]`, but obeys this file.
const VERCEL_SETTINGS: &str = "{ \"git\": { \"deploymentEnabled\": false } }\n";

/// One update in a push.
#[derive(Clone, Copy)]
struct PushedRef<'a> {
    name: &'a str,
    /// The id that the ref must have before. Empty if the ref must not exist.
    old: &'a [u8],
    /// An empty id deletes the ref.
    new: &'a [u8],
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum FenceState {
    Open,
    /// The relay has given the landing up.
    Closed,
}

struct FetchedCommit {
    id: ObjectId,
    content: Vec<u8>,
}

/// A repository on a forge.
#[derive(Clone)]
pub(crate) struct ForgeStore {
    git: Git,
    api: Arc<ForgeApi>,
    organism: OrganismId,
    /// Whether candidates may contain submodule entries. `None` until the nodes have supplied this setting.
    pub(crate) allows_submodules: Option<bool>,
    /// The rules for pull requests. `None` until the nodes have supplied them.
    pub(crate) rules: Option<PullRequestRules>,
    /// Locked while a candidate is fetched.
    pub(crate) fetching: Arc<Mutex<()>>,
}

impl ForgeStore {
    /// The name of the bare repository in the gate's state.
    pub(crate) const FOLDER: &str = "forge";

    /// Creates the bare repository below `state`, unless it exists.
    pub(crate) fn open(api: Arc<ForgeApi>, state: &Path, organism: OrganismId) -> Result<ForgeStore, GateError> {
        let folder = std::path::absolute(state.join(ForgeStore::FOLDER)).unwrap_or_default();
        file::create_private_folder(&folder).map_err(Failure::from)?;
        let store = ForgeStore {
            git: Git::in_folder(&folder).with("GIT_DIR", &folder),
            api,
            organism,
            allows_submodules: None,
            rules: None,
            fetching: Arc::default(),
        };
        if !folder.join("HEAD").exists() {
            let is_sha256 = store.branches_and_tags()?.values().any(|it| it.len() == 32);
            store.git.run(&[
                "init",
                "-q",
                "--bare",
                "--template=",
                if is_sha256 { "--object-format=sha256" } else { "--object-format=sha1" },
            ])?;
        }
        Ok(store)
    }

    /// The same repository for another token.
    pub(crate) fn for_api(&self, api: Arc<ForgeApi>) -> ForgeStore {
        ForgeStore { api, ..self.clone() }
    }

    /// A git command that logs in to the forge, and may run for at most `limit`. The login is passed in environment
    /// variables, because other users of the machine can read a process's arguments.
    fn remote(&self, limit: Duration) -> Result<Git, GateError> {
        let config = &self.api.config;
        let login = BASE64_STANDARD.encode(format!("x-access-token:{}", self.api.token()?));
        let settings = [
            ("http.extraHeader", format!("Authorization: Basic {login}")),
            // A redirect could take the token to another host.
            ("http.followRedirects", "false".to_owned()),
            ("credential.helper", String::new()),
        ];
        let mut git = self
            .git
            .for_remote()
            .within(limit)
            .with("GIT_CONFIG_COUNT", settings.len().to_string())
            .with("GIT_ASKPASS", "");
        for (at, (key, value)) in settings.into_iter().enumerate() {
            git = git.with(format!("GIT_CONFIG_KEY_{at}"), key).with(format!("GIT_CONFIG_VALUE_{at}"), value);
        }
        if !config.authority.as_os_str().is_empty() {
            git = git.with("GIT_SSL_CAINFO", &config.authority);
        }
        if !config.ssh_key.as_os_str().is_empty() {
            git = git
                .with("SSH_KEY", &config.ssh_key)
                .with("GIT_SSH_COMMAND", "ssh -o BatchMode=yes -o IdentitiesOnly=yes -i \"$SSH_KEY\"");
        }
        Ok(git)
    }

    /// The same repository for the landing queue.
    pub(crate) fn for_queue(&self) -> Result<GatedRepository, GateError> {
        let forge = Some(ForgeRemote { remote: self.remote(FETCH_TIMEOUT)?, url: self.api.config.url.clone() });
        let gated = GatedRepository { git: self.git.clone(), forge, pull_requests: None, mover: None };
        let pulls = QueuedPulls { api: Arc::clone(&self.api), gated: gated.clone() };
        Ok(GatedRepository { pull_requests: Some(Arc::new(pulls)), ..gated })
    }

    /// Tests that the forge still accepts the relay's pushes, without moving a ref. The error says why it does not.
    pub(crate) fn probe(&self) -> Result<(), String> {
        let remote = self.remote(ANSWER_TIMEOUT).map_err(|_| "cannot read its token")?;
        redlatch_client::access::probe_push(remote, &self.api.config.url)
    }

    pub(crate) fn all_refs(&self) -> Result<Refs, GateError> {
        self.list_refs(&["--refs"])
    }

    pub(crate) fn branches_and_tags(&self) -> Result<Refs, GateError> {
        self.list_refs(&["--refs", "--heads", "--tags"])
    }

    fn list_refs(&self, kinds: &[&str]) -> Result<Refs, GateError> {
        let arguments = [&["ls-remote"], kinds, &["--end-of-options", &self.api.config.url]].concat();
        Ok(git::listed_refs(&self.remote(ANSWER_TIMEOUT)?.run(&arguments)?))
    }

    /// Fetches a commit unless the local repository has it. Checks the content against the id.
    fn fetch_commit(&self, id: &[u8]) -> Result<FetchedCommit, GateError> {
        let (id, format) = ObjectId::of_bytes(id).ok_or(GateRefusal::IntentMismatch)?;
        if self.git.resolve(&id.to_string(), format).is_err() {
            // Store the commit under a ref, so that the next fetch need not transfer its history again. The ref is
            // named after the id's first digit, so there are at most 16 such refs.
            let spec = format!("+{id}:refs/kept/{}", &id.to_string()[..1]);
            self.remote(FETCH_TIMEOUT)?.run(&checked_fetch(&[
                "-q",
                "--no-tags",
                "--no-write-fetch-head",
                "--end-of-options",
                &self.api.config.url,
                &spec,
            ]))?;
        }
        let content = self.git.commit(&id, format)?;
        Ok(FetchedCommit { id, content })
    }

    /// Fetches a candidate. `None` if the forge does not have it. If the fetch takes longer than `FETCH_WAIT`, this
    /// returns `Unavailable`, and the fetch goes on in the background. So a long fetch delays no stop.
    async fn fetch_candidate(&self, id: &Bytes) -> Result<Option<ObjectId>, GateError> {
        let busy = || GateError::Unavailable("a candidate is still being fetched".to_owned());
        let store = self.clone();
        let id = id.0.clone();
        let fetch = world::blocking(move || {
            let _fetching = store.fetching.try_lock().map_err(|_| busy())?;
            match store.fetch_commit(&id) {
                Err(_) if !store.all_refs()?.contains_key(&format!("{CANDIDATES}{}", hex::encode(&id))) => Ok(None),
                fetched => fetched.map(|it| Some(it.id)),
            }
        });
        world::timeout(FETCH_WAIT, fetch).await.map_err(|_| busy())?
    }

    /// Whether a landing adds only the commits, trees and lines that its intent lists. If the list names no base, the
    /// forge's default branch is the base.
    fn adds_only(&self, new: &ObjectId, listed: &ListedContents) -> Result<bool, GateError> {
        let mut base = Some(listed.base.0.clone()).filter(|it| !it.is_empty());
        if base.is_none() {
            let arguments = ["ls-remote", "--end-of-options", &self.api.config.url, "HEAD"];
            base = git::listed_refs(&self.remote(ANSWER_TIMEOUT)?.run(&arguments)?).remove("HEAD");
        }
        let base = base.map(|it| self.fetch_commit(&it)).transpose()?.map(|it| it.id);
        Ok(self.git.adds_only(new, base.as_ref(), &listed.contents)?)
    }

    fn tree(&self, commit: &[u8]) -> Result<String, GateError> {
        Ok(self.git.line(&["rev-parse", &format!("{}^{{tree}}", self.fetch_commit(commit)?.id)])?)
    }

    fn new_commit(&self, tree: &str, parent: &[u8], message: &str) -> Result<Vec<u8>, GateError> {
        let parent = hex::encode(parent);
        let mut arguments =
            vec!["-c", "user.name=redlatch", "-c", "user.email=redlatch@localhost", "commit-tree", "-m", message, tree];
        if !parent.is_empty() {
            arguments.extend(["-p", parent.as_str()]);
        }
        Ok(hex::decode(self.git.line(&arguments)?).map_err(|_| GitError::Unreadable("commit-tree"))?)
    }

    /// The next commit of a fence. It starts no CI run and no deployment.
    fn fence_commit(&self, from: &Fence, marker: u64, state: FenceState) -> Result<Vec<u8>, GateError> {
        let state = if state == FenceState::Closed { "closed" } else { "open" };
        let message = format!("{FENCE_SUBJECT}\n\nFence of {}: {marker} {state}\n\n{}", self.organism, random());
        self.new_commit(&self.fence_tree("")?, &from.head.0, &message)
    }

    /// Writes the tree of a fence's commit, and returns its id. `entries` has further lines for `git mktree`.
    fn fence_tree(&self, entries: &str) -> Result<String, GateError> {
        let settings = self.write(&["hash-object", "-w", "--stdin"], VERCEL_SETTINGS)?;
        self.write(&["mktree"], &format!("{entries}100644 blob {settings}\tvercel.json\n"))
    }

    /// Moves all of these refs, or none.
    fn push_all(&self, updates: &[PushedRef<'_>], option: Option<&str>) -> Result<(), PushFailure> {
        let mut arguments = Vec::from(
            ["push", "--porcelain", "--atomic", "--no-verify", "--no-signed", "--no-follow-tags"].map(str::to_owned),
        );
        arguments.extend(option.map(|it| format!("--push-option={it}")));
        arguments.extend(
            updates.iter().map(|PushedRef { name, old, .. }| format!("--force-with-lease={name}:{}", hex::encode(old))),
        );
        arguments.extend(["--end-of-options".to_owned(), self.api.config.url.clone()]);
        arguments.extend(updates.iter().map(|PushedRef { name, new, .. }| format!("{}:{name}", hex::encode(new))));
        let output = self.remote(ANSWER_TIMEOUT).and_then(|git| Ok(git.output(&arguments)?));
        match output.map_err(|it| PushFailure::Lost(it.to_string()))? {
            output if output.status.success() => Ok(()),
            output if output.status.code().is_none() => {
                Err(PushFailure::Lost("the forge did not answer in time".to_owned()))
            }
            output => Err(push_failure(&String::from_utf8_lossy(&[output.stderr, output.stdout].concat()))),
        }
    }

    fn push_one(&self, update: PushedRef<'_>) -> Result<(), GateError> {
        self.push_all(&[update], None)
            .map_err(|failure| GateError::Unavailable(format!("cannot move {}: {failure}", update.name)))
    }

    /// Deletes the refs `names` on the forge, provided that they still have the ids listed in `refs`. Also lets git
    /// pack the local repository if necessary.
    pub(crate) fn remove(&self, names: &[String], refs: &Refs) -> Result<(), GateError> {
        for names in names.chunks(DELETIONS_MAX) {
            let updates: Vec<PushedRef<'_>> =
                names.iter().filter_map(|name| Some(PushedRef { name, old: refs.get(name)?, new: &[] })).collect();
            self.push_all(&updates, None)
                .map_err(|failure| GateError::Unavailable(format!("cannot remove unused refs: {failure}")))?;
            self.git.run(&["-c", "gc.auto=6700", "gc", "--auto", "--quiet"])?;
        }
        Ok(())
    }

    /// Runs git with an input, and returns its one line.
    fn write(&self, arguments: &[&str], input: &str) -> Result<String, GateError> {
        Ok(String::from_utf8_lossy(self.git.run_with_input(arguments, input.as_bytes())?.trim_ascii()).into_owned())
    }

    /// Returns why the state of the pull request on the forge forbids this landing, or `None` if nothing does.
    async fn pull_request_objection(
        &self,
        intent: &Intent,
        land: &LandPayload,
        new: &ObjectId,
    ) -> Result<Option<String>, GateError> {
        let unknown = || GateError::Unavailable("the nodes have not said how many approvals are needed".to_owned());
        let pull_request = intent.pull_request.as_ref();
        let requested = intent.request.as_deref();
        let author = intent.mission_id.as_ref().map(|_| &intent.caller_subject_id);
        let required = &RequiredApprovals::of(self.rules.as_ref().ok_or_else(unknown)?, author);
        if let Some(objection) = self.api.objection(&LandingFacts { land, pull_request, requested, required }).await? {
            return Ok(Some(objection.to_string()));
        }
        // Reviewers have seen the pull request's head. The landing adds nothing else if it moves the branch to exactly
        // that head, or if the queue has built the commit from that head. Any other commit must contain the head, and
        // passes only if no approvals are needed, because it could add what no reviewer has seen.
        let head = requested.map_or(&land.new, |it| &it.head);
        let Some(pull) = pull_request.filter(|it| it.head != *head) else {
            return Ok(None);
        };
        let pull_head = self.fetch_commit(&pull.head.0)?.id;
        Ok(if self.git.is_ancestor(&pull_head, new)? {
            (required.approvals > 0).then(|| "the approvals do not cover this merge: use --merge".to_owned())
        } else {
            Some(format!("pull request {} is not a part of the commit", pull.number))
        })
    }
}

fn id_bytes(id: &str) -> Result<Vec<u8>, GateError> {
    Ok(hex::decode(id).map_err(|_| GitError::Unreadable("hash-object"))?)
}

/// The name of a ref's fence. It uses a digest of the ref's name, which has no slash, so that one fence's name is never
/// a folder of another's.
fn fence_of(reference: &Text) -> String {
    format!("{FENCES}{}", &Digest::of(reference.as_str().as_bytes()).to_string()[..16])
}

/// Classifies a failed push by git's output. The push has certainly failed only if the forge has answered about a ref,
/// or if git has refused before it sent anything. Every other failure is `Lost`: the push may still take effect.
pub(super) fn push_failure(messages: &str) -> PushFailure {
    let has = |part: &str| messages.contains(part);
    let forge_message = messages
        .lines()
        .filter_map(|it| it.strip_prefix("remote:"))
        .map(str::trim)
        .rfind(|it| it.len() > "error:".len());
    let reason = forge_message.map_or_else(|| git::reason(messages), redlatch_client::escape::line);
    let is_outage =
        OUTAGES.into_iter().any(has) && !["declined due to", "(refusing to", "error: GH0"].into_iter().any(has);
    if has("(stale info)") || has("cannot lock ref") {
        PushFailure::Stale
    } else if has("does not support --atomic") {
        PushFailure::Rejected("the forge cannot push atomically".to_owned())
    } else if is_outage {
        PushFailure::Lost(reason)
    } else if has("[remote rejected]") || has("[rejected]") {
        PushFailure::Rejected(format!("the forge has refused the push: {reason}"))
    } else {
        PushFailure::Lost(reason)
    }
}

impl Forge for ForgeStore {
    fn tip(&self, reference: &Text) -> Result<Vec<u8>, GateError> {
        Ok(self.branches_and_tags()?.remove(reference.as_str()).unwrap_or_default())
    }

    fn fence(&self, reference: &Text) -> Result<Fence, GateError> {
        let Some(head) = self.branches_and_tags()?.remove(&fence_of(reference)) else {
            return Ok(Fence::default());
        };
        let content = self.fetch_commit(&head)?.content;
        let begin = format!("Fence of {}: ", self.organism);
        let text = String::from_utf8_lossy(&content);
        let fields = text.lines().find_map(|line| line.strip_prefix(&begin)?.split_once(' '));
        let (marker, state) = fields.unwrap_or_default();
        Ok(Fence { head: Bytes(head), marker: marker.parse().unwrap_or(0), is_closed: state == "closed" })
    }

    fn move_fence(&self, reference: &Text, from: &Fence, marker: u64, is_closed: bool) -> Result<(), GateError> {
        let state = if is_closed { FenceState::Closed } else { FenceState::Open };
        let next = self.fence_commit(from, marker, state)?;
        self.push_one(PushedRef { name: &fence_of(reference), old: &from.head.0, new: &next })
    }

    fn has_same_files(&self, one: &[u8], other: &[u8]) -> Result<bool, GateError> {
        Ok(self.tree(one)? == self.tree(other)?)
    }

    fn revert(&self, order: &RollbackOrder) -> Result<(), GateError> {
        let reference = &order.resource.git_ref().ok_or(GateRefusal::IntentMismatch)?.reference;
        let tip = self.tip(reference)?;
        // Revert only if the branch still has the files of the landing.
        if tip.is_empty() || !self.has_same_files(&tip, &order.new.0)? {
            return Ok(());
        }
        let message = order.revert_message();
        let revert = self.new_commit(&self.tree(&order.old.0)?, &tip, &message)?;
        self.push_one(PushedRef { name: reference.as_str(), old: &tip, new: &revert })
    }

    async fn objection(&self, intent: &Intent) -> Result<Option<String>, GateError> {
        let land = intent.payload.land().ok_or(GateRefusal::IntentMismatch)?;
        let Some(new) = self.fetch_candidate(&land.new).await? else {
            return Ok(Some("the forge does not have the candidate".to_owned()));
        };
        let old = if land.old.0.is_empty() { None } else { Some(self.fetch_commit(&land.old.0)?.id) };
        if let Some(old) = &old
            && !self.git.is_ancestor(old, &new)?
        {
            return Ok(Some(GateRefusal::NotFastForward.to_string()));
        }
        if let Some(listed) = ListedContents::of(intent)
            && !self.adds_only(&new, &listed)?
        {
            return Ok(Some(GateRefusal::OtherContents.to_string()));
        }
        match self.allows_submodules {
            Some(true) => {}
            _ if !self.git.changes_gitlinks(old.as_ref(), &new)? => {}
            Some(false) => return Ok(Some(GateRefusal::Gitlink.to_string())),
            None => {
                return Err(GateError::Unavailable(
                    "the nodes have not said whether submodules are allowed".to_owned(),
                ));
            }
        }
        self.pull_request_objection(intent, land, &new).await
    }

    async fn push(&self, wanted: &RequestedMove, from: &Fence, marker: u64) -> Result<(), PushFailure> {
        let next_fence =
            self.fence_commit(from, marker, FenceState::Open).map_err(|it| PushFailure::Lost(it.to_string()))?;
        let store = self.clone();
        let wanted = wanted.clone();
        let from = from.head.clone();
        world::blocking(move || {
            let RequestedMove { reference, old, new } = &wanted;
            let fence_name = fence_of(reference);
            let branch = PushedRef { name: reference.as_str(), old: &old.0, new: &new.0 };
            let fence = PushedRef { name: &fence_name, old: &from.0, new: &next_fence };
            store.push_all(&[branch, fence], None)
        })
        .await
    }
}
