//! The gate's service moves the ref of a queued landing itself, without a push.
//!
//! ```text
//!   checks and claim, as in pre-receive ─▶ git locks the ref ─▶ answers still fresh? ─▶ git moves the ref ─▶ report
//! ```
//!
//! Nodes and actuator answer that nothing stops the landing, and their answers expire after a short time.
//!
//! A stored claim records which process may move the ref. Here that is a `git update-ref` process, in place of a push.
//! It moves the ref only when the service orders it to. The service gives that order only while git holds the ref's
//! lock, and the service holds the lock of the gate's state. So the process needs no pass (see `pass.rs`). The next
//! process that locks the state treats it like a push whose pass has expired.

use std::path::PathBuf;
use std::sync::{Mutex, Once, PoisonError};
use std::time::Duration;

use redlatch_base::world;
use redlatch_client::checks::LOG_ARCHIVES;
use redlatch_client::environment::together;
use redlatch_client::git::{self, Git, GitError, ObjectId};
use redlatch_client::queue_driver::RefMover;
use redlatch_executor::config::{LoadedGate, file_digests};
use redlatch_gate::push::INTENT_OPTION;
use redlatch_gate::{GateError, GateRefusal, RefStore as _};
use redlatch_terminal::output::note;
use redlatch_types::records::LandPayload;
use redlatch_types::{Bytes, IntentDigest};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Child;
use tokio::runtime::Handle;

use super::installed::{HOOKS, read_own_hook};
use super::landing::{ClaimedLanding, Inspection, check_and_claim, report_outcomes};
use super::pass::Expiry;
use super::repository::{BareRepository, is_plain_ref};
use super::senders::CachedGate;
use super::update::{self, LandingUpdate, PushRequest, RefUpdate};
use super::{pusher, script};

/// The other hooks that git runs for a push to a bare repository.
const OTHER_HOOKS: [&str; 2] = ["update", "post-update"];
/// Matches the git settings that could make a push do more than move the ref, or make git refuse the push.
const PUSH_SETTINGS: &str = r"^(core\.hookspath|hook\..*|receive\.updateserverinfo|(receive|transfer)\.hiderefs)$";
/// Git's answer when it holds the lock.
const LOCKED: &[u8] = b"start: ok\nprepare: ok\n";

/// Moves the refs of one repository.
pub(super) struct DirectRefMover {
    config: PathBuf,
    folder: PathBuf,
    /// The loaded gate, kept for the next move if the last move succeeded.
    cached: Mutex<Option<CachedGate>>,
    /// The early checks of the landing whose ballot began most recently.
    inspection: Mutex<Option<Inspection>>,
    /// Ensures that the notice about falling back to a push is printed only once.
    push_notice: Once,
}

impl DirectRefMover {
    pub(super) fn new(config: PathBuf, folder: PathBuf) -> DirectRefMover {
        DirectRefMover {
            config,
            folder,
            cached: Mutex::default(),
            inspection: Mutex::default(),
            push_notice: Once::new(),
        }
    }

    /// Whether a direct move can replace a push. It can if the repository has only the hooks and settings that
    /// `gate install` writes, because a push then runs only the gate's own checks.
    fn replaces_push(&self, git: &Git) -> bool {
        let hooks = self.folder.join("hooks");
        let is_own_hook =
            |hook| read_own_hook(hooks.join(hook)).is_ok_and(|text| script::is_unchanged(hook, &text, &self.config));
        let installed_settings =
            ["local\tcore.hookspath hooks".to_owned(), format!("local\treceive.hiderefs {LOG_ARCHIVES}")];
        // Each line begins with the setting's scope. The scope `command` has the settings that this process passes to
        // git.
        let is_own_setting =
            |line: &str| line.starts_with("command\t") || installed_settings.iter().any(|it| it == line);
        // Like a push, this call reads the settings of the account and of the system too.
        let settings = git.for_remote().line(&["config", "--show-scope", "--get-regexp", PUSH_SETTINGS]);
        HOOKS.into_iter().all(is_own_hook)
            && !OTHER_HOOKS.iter().any(|it| hooks.join(it).exists())
            && settings.is_ok_and(|it| it.lines().all(is_own_setting))
    }
}

impl RefMover for DirectRefMover {
    fn prepare(&self, land: &LandPayload, intent: IntentDigest) {
        let inspection = BareRepository::open(&self.folder)
            .ok()
            .and_then(|repository| Inspection::of(&repository, landing_of(&repository, land, intent).ok()?));
        *self.inspection.lock().unwrap_or_else(PoisonError::into_inner) = inspection;
    }

    fn land(&self, git: &Git, land: &LandPayload, intent: IntentDigest) -> Result<bool, GateError> {
        if !is_plain_ref(land.resource.reference.as_str()) {
            return Ok(false);
        }
        let (repository, replaces_push) = together(|| BareRepository::open(&self.folder), || self.replaces_push(git));
        if !replaces_push {
            let text = "redlatch: hooks or settings differ from those of redlatch gate install, so the service pushes";
            self.push_notice.call_once(|| note(text));
            return Ok(false);
        }
        let repository = repository?;
        let digests = file_digests(&self.config)?;
        let landing = landing_of(&repository, land, intent)?;
        let inspection = self.inspection.lock().unwrap_or_else(PoisonError::into_inner).take();
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        // Reuse the loaded gate only if its files have not changed.
        let reusable = cached.take().filter(|it| it.digests == digests);
        let moved = async {
            let mut loaded = match reusable {
                Some(earlier) => earlier.loaded,
                None => LoadedGate::load(&self.config).await?,
            };
            move_ref(&mut loaded, &repository, git, &landing, intent, inspection).await.map(|()| loaded)
        };
        let loaded = tokio::task::block_in_place(|| Handle::current().block_on(moved))?;
        *cached = Some(CachedGate { loaded, digests });
        Ok(true)
    }
}

/// Passes the intent's payload through the parser for pushes, so that the same rules apply to the ref.
fn landing_of(
    repository: &BareRepository,
    land: &LandPayload,
    intent: IntentDigest,
) -> Result<LandingUpdate, GateRefusal> {
    let id = |bytes: &Bytes| ObjectId::parse(&hex::encode(&bytes.0), repository.format);
    let update = RefUpdate { old: id(&land.old), new: id(&land.new), reference: land.resource.reference.clone() };
    match update::requests(vec![update], &[format!("{INTENT_OPTION}{intent}")])?.pop() {
        Some(PushRequest::Landing { landing, .. }) => Ok(landing),
        _ => Err(GateRefusal::RefNotAllowed),
    }
}

/// Checks and claims the landing, moves its ref, and reports the outcome.
async fn move_ref(
    loaded: &mut LoadedGate,
    repository: &BareRepository,
    git: &Git,
    landing: &LandingUpdate,
    intent: IntentDigest,
    inspection: Option<Inspection>,
) -> Result<(), GateError> {
    let bounds = loaded.gate.time_limits();
    // If an earlier attempt has already moved the ref, only the report of the outcome is missing.
    if repository.tip(&landing.reference)? == landing.new.bytes() {
        loaded.gate.catch_up().await?;
        return report_outcomes(loaded, repository, &loaded.state(bounds.deadline).await?).await;
    }
    let owned_repository = repository.clone();
    let owned_landing = landing.clone();
    let ask_actuator_and_nodes = async {
        let possible_holds = loaded.gate.check_holds_early(intent).await?;
        loaded.gate.catch_up().await?;
        Ok(possible_holds)
    };
    let ((), possible_holds) = tokio::try_join!(
        world::blocking(move || owned_repository.check_complete(&owned_landing)),
        ask_actuator_and_nodes
    )?;
    let process = start_update_ref(git)?;
    let id = process.id().and_then(|it| pusher::identify(it.into())).ok_or(GitError::Unreadable("update-ref"))?;
    let ClaimedLanding { state, until } =
        check_and_claim(loaded, repository, landing, intent, &possible_holds, id, inspection).await?;
    // If the swap fails, the claim stays open for a retry, as it does after a failed push.
    swap(process, landing, Expiry::of(until)?, bounds.freshness).await?;
    report_outcomes(loaded, repository, &state).await
}

fn start_update_ref(git: &Git) -> Result<Child, GitError> {
    git.start_dialogue(&["update-ref", "--no-deref", "-m", "redlatch: landed", "--stdin"])
}

/// Tells git to lock the ref, and then to move it by compare-and-swap if the answers are still fresh. Otherwise git's
/// input ends without the order `commit`, and git releases the lock.
///
/// Waits at most `within`, so that a stalled git cannot keep the gate's state locked. Rollbacks need that state.
async fn swap(mut process: Child, landing: &LandingUpdate, expiry: Expiry, within: Duration) -> Result<(), GateError> {
    let LandingUpdate { reference, old, new } = landing;
    let change = old
        .as_ref()
        .map_or_else(|| format!("create {reference} {new}"), |old| format!("update {reference} {new} {old}"));
    let (Some(mut input), Some(mut output)) = (process.stdin.take(), process.stdout.take()) else {
        return Err(GitError::Unreadable("update-ref").into());
    };
    let dialogue = async {
        let mut answer = [0; LOCKED.len()];
        let is_locked = input.write_all(format!("start\n{change}\nprepare\n").as_bytes()).await.is_ok()
            && output.read_exact(&mut answer).await.is_ok()
            && answer == LOCKED;
        let fresh = expiry.check();
        let is_ordered = is_locked && fresh.is_ok() && input.write_all(b"commit\n").await.is_ok();
        drop(input);
        let ended = process.wait_with_output().await.map_err(GitError::Start)?;
        if is_ordered && ended.status.success() {
            return Ok(());
        }
        let stderr = git::reason(&String::from_utf8_lossy(&ended.stderr));
        // If the answers have expired, that error comes before git's.
        fresh.and(Err(GitError::Failed { command: "update-ref".to_owned(), stderr }.into()))
    };
    let late = |_| GateError::Indeterminate("git has not moved the ref in time".into());
    world::timeout(within, dialogue).await.map_err(late)?
}

#[cfg(test)]
mod tests {
    use redlatch_base::world::Monotonic;
    use redlatch_types::records::Text;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    #[tokio::test]
    async fn moves_a_ref_only_from_its_old_commit_and_with_fresh_answers() {
        let folder = tempfile::tempdir().expect("a folder");
        let git = Git::in_folder(folder.path());
        git.run(&["init", "-q", "--template=", "."]).expect("git runs");
        let [a, b] = ["a", "b"].map(|it| {
            git.run(&["-c", "user.name=a", "-c", "user.email=a@b", "commit", "--allow-empty", "-m", it])
                .expect("git runs");
            git.named_commit("HEAD").expect("a commit").0
        });
        let tries = [
            (None, &a, HOUR, &a),
            (None, &b, HOUR, &a),
            (Some(&b), &b, HOUR, &a),
            (Some(&a), &b, Duration::ZERO, &a),
            (Some(&a), &b, HOUR, &b),
        ];
        for (old, new, fresh_for, head) in tries {
            let landing =
                LandingUpdate { reference: Text::lossy("refs/heads/gated"), old: old.cloned(), new: new.clone() };
            let expiry = Expiry::of(Monotonic::now().plus(fresh_for)).expect("a clock");
            let moved = swap(start_update_ref(&git).expect("git runs"), &landing, expiry, HOUR).await;
            assert_eq!(moved.is_ok(), head == new, "{moved:?}");
            assert_eq!(git.named_commit("gated").expect("a commit").0, *head);
        }
    }

    #[tokio::test]
    async fn stops_waiting_for_a_stalled_git() {
        let git = Git::in_folder(&std::env::temp_dir());
        // This command answers nothing before its input ends.
        let stalled = git.start_dialogue(&["stripspace"]).expect("git runs");
        let (new, _) = ObjectId::of_bytes(&[1; 20]).expect("an id");
        let landing = LandingUpdate { reference: Text::lossy("refs/heads/gated"), old: None, new };
        let expiry = Expiry::of(Monotonic::now().plus(HOUR)).expect("a clock");
        let moved = swap(stalled, &landing, expiry, Duration::from_millis(10)).await;
        assert!(matches!(moved, Err(GateError::Indeterminate(_))), "{moved:?}");
    }

    #[test]
    fn leaves_the_move_to_a_push_if_an_operator_has_changed_hooks_or_settings() {
        let changes = [
            "true",
            "touch hooks/update",
            "touch hooks/post-update",
            "sed -i '2a notify' hooks/post-receive",
            "chmod -x hooks/pre-receive",
            "cp config other; sed -i 's|/HEAD|/other|' hooks/pre-receive",
            "git config core.hooksPath elsewhere",
            "git config receive.hideRefs refs/heads/main",
            "git config receive.updateServerInfo true",
        ];
        for change in changes {
            let folder = tempfile::tempdir().expect("a folder");
            let (folder, program) = (folder.path(), std::env::current_exe().expect("a path"));
            let git = Git::of_directory(folder).with("GIT_CONFIG_GLOBAL", "/dev/null").with("GIT_CONFIG_NOSYSTEM", "1");
            git.run(&["init", "-q", "--bare", "--template="]).expect("git runs");
            let mover = DirectRefMover::new(folder.join("HEAD"), folder.to_owned());
            std::fs::create_dir(folder.join("hooks")).expect("created");
            for hook in HOOKS {
                let text = script::script(hook, &program, &mover.config).expect("a script");
                std::fs::write(folder.join("hooks").join(hook), text).expect("written");
            }
            git.run(&["-c", &format!("alias.change=!chmod +x hooks/*; {change}"), "change"]).expect("sh runs");
            assert_eq!(mover.replaces_push(&git), change == "true", "{change}");
        }
    }
}
