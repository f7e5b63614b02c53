//! The gate's git hooks, in the order in which git calls them during a push. This file also has `gate reconcile`, which
//! finishes the claims and rollbacks that interrupted pushes have left open.
//!
//! Each hook is a separate process. When pre-receive accepts a push to a branch or tag, it writes a *pass* for the
//! later hooks: a file that says until when the push may move its ref. A *free* ref is a ref that is not protected.
//!
//! ```text
//!   pre-receive             ask actuator and nodes ▸ check receipt ▸ claim the effect ▸ exit 0
//!   proc-receive            did pre-receive accept this push? ▸ git continues
//!   reference-transaction   are the answers still fresh? Or else ask again ▸ exit 0 ▸ git moves the ref
//!   post-receive            the ref has moved ▸ report `done`
//! ```

use std::io::Read;
use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::waiting::waiting_for;
use redlatch_base::world::Monotonic;
use redlatch_client::environment;
use redlatch_client::git::ObjectId;
use redlatch_executor::config::LoadedGate;
use redlatch_executor::sentinel::drift_text;
use redlatch_gate::hold_line::PossibleHolds;
use redlatch_gate::push::{BRANCHES, EVIDENCE_BYTES_MAX, LOG_BYTES_MAX};
use redlatch_gate::{Gate, GateError, PendingWork, Refused, ask_again, reconcile, settle_unstored};
use redlatch_terminal::output::note;
use redlatch_types::records::{ClientIdentity, TAGS};
use redlatch_types::{IntentDigest, Refusal};

use super::closed::Verdict;
use super::landing::{check_and_claim, settle};
use super::pass::Expiry;
use super::repository::{HookEnvironment, Repository};
use super::update::{self, Landing, Push, STDIN_BYTES_MAX, Update};
use super::{closed, installed, pass, probe, pusher, senders};

/// How often post-receive tries to report.
const REPORT_ATTEMPTS_MAX: usize = 3;
/// How long git may take to move unprotected refs after the gate has accepted their push.
const FREE_PASS_TIME: Duration = Duration::from_secs(60);

/// Judges a push. Git moves the ref only after `Ok`.
///
/// # Errors
/// [`GateError`]: git does not move the ref.
pub(crate) async fn pre_receive(config: &Path) -> Result<(), GateError> {
    let stdin = read_stdin()?;
    let repository = Repository::of_hook(&HookEnvironment::of_process())?;
    let updates = update::parse(&stdin, repository.format)?;
    if probe::is_probe(&updates) {
        return Err(probe::answer(config, &repository).await);
    }
    let options = push_options()?;
    let is_plain_push = !options.iter().any(|it| it.starts_with("redlatch-"));
    if is_plain_push && is_free(config, &updates).await {
        let push = pusher::this_push()?.ok_or(Refused::NotFromReceivePack)?;
        return pass::issue(&repository.folder, &pass::for_free_refs(&push), Monotonic::now().plus(FREE_PASS_TIME));
    }
    let requests = update::requests(updates, &options)?;
    let is_landing = matches!(requests[..], [Push::Landing(..)]);
    // Fast path for candidates, evidence and logs: if the running service confirms their senders, ask no node.
    if !is_landing
        && senders::are_confirmed(config, &stdin, &options).await
        && has_plain_objects(&repository, &requests).await
    {
        return Ok(());
    }
    let mut configured = LoadedGate::load(config).await?;
    let gate = &mut configured.gate;
    // Ask the actuator before waiting for any node: it knows of a RED even if no node does.
    let possible_holds = match &requests[..] {
        [Push::Landing(_, intent)] => gate.check_holds_early(*intent).await?,
        _ => PossibleHolds::default(),
    };
    gate.catch_up().await?;
    let mut subjects = None;
    for request in requests {
        judge(&mut configured, &repository, request, &possible_holds, &mut subjects).await?;
    }
    Ok(())
}

/// Whether all objects of a push are valid and change no submodules, so that the gate can accept them without asking
/// the nodes. If not, [`judge`] decides, and gives the reason for a refusal.
async fn has_plain_objects(repository: &Repository, requests: &[Push]) -> bool {
    for request in requests {
        let is_plain = match request {
            Push::Candidate(commit, _) => matches!(repository.inspect_candidate(commit), Ok(false)),
            Push::Evidence(blob, digest, _) => repository.check_blob(blob, digest, EVIDENCE_BYTES_MAX).await.is_ok(),
            Push::Log(blob, digest, _) => repository.check_blob(blob, digest, LOG_BYTES_MAX).await.is_ok(),
            Push::Landing(..) => false,
        };
        if !is_plain {
            return false;
        }
    }
    true
}

/// Accepts or refuses one ref of a push. `subjects` caches the enrolled subjects for the other refs of the push.
async fn judge(
    configured: &mut LoadedGate,
    repository: &Repository,
    request: Push,
    possible_holds: &PossibleHolds,
    subjects: &mut Option<Vec<ClientIdentity>>,
) -> Result<(), GateError> {
    if !matches!(request, Push::Landing(..)) {
        senders::check(configured, &request, subjects).await?;
    }
    match request {
        Push::Candidate(commit, _) => {
            repository.check_candidate(&commit, &configured.gate).await?;
            settle_earlier_pushes(configured, repository).await;
            Ok(())
        }
        Push::Evidence(blob, digest, _) => repository.check_blob(&blob, &digest, EVIDENCE_BYTES_MAX).await,
        Push::Log(blob, digest, _) => repository.check_blob(&blob, &digest, LOG_BYTES_MAX).await,
        Push::Landing(landing, intent) => land(configured, repository, &landing, intent, possible_holds).await,
    }
}

/// Whether the nodes prove that no ref of a push is protected.
async fn is_free(config: &Path, updates: &[Update]) -> bool {
    let Ok(mut configured) = LoadedGate::load(config).await else {
        return false;
    };
    let protections = async {
        configured.gate.catch_up().await?;
        configured.gate.protections().await
    };
    match protections.await {
        Ok(protections) => update::is_free(updates, &protections),
        Err(_) => {
            note("redlatch: the nodes do not answer, so every ref counts as protected");
            false
        }
    }
}

/// Settles earlier pushes and rollbacks. Their failure does not affect this push, because a candidate moves no branch.
/// The next push or `gate watch` tries again.
async fn settle_earlier_pushes(configured: &LoadedGate, repository: &Repository) {
    if senders::has_nothing_to_settle(configured).await {
        return;
    }
    let Ok(state) = configured.state(Duration::ZERO).await else {
        return;
    };
    // Use the repository without the objects of this push, because git has not accepted them yet.
    let settled = reconcile(&configured.gate, &repository.without_push(), &state).await;
    if let Err(error) = settled {
        note(&format!("redlatch: an earlier landing or rollback is not settled yet: {error}"));
    }
}

/// Checks and claims a landing, and then writes the pass with which git may move the ref.
async fn land(
    configured: &mut LoadedGate,
    repository: &Repository,
    landing: &Landing,
    intent: IntentDigest,
    possible_holds: &PossibleHolds,
) -> Result<(), GateError> {
    installed::check_transaction_hook(&repository.folder)?;
    let pusher = pusher::this_push()?.ok_or(Refused::NotFromReceivePack)?;
    let (_state, until) =
        check_and_claim(configured, repository, landing, intent, possible_holds, pusher.clone(), None).await?;
    pass::issue(&repository.folder, &pusher, until)
}

/// Refuses branches that pre-receive did not accept. Needed because git silently skips a missing pre-receive hook.
///
/// # Errors
/// [`GateError`] if a branch is refused, or if git does not follow its documented protocol.
pub(crate) fn proc_receive() -> Result<(), GateError> {
    let push = pusher::this_push()?;
    let folder = HookEnvironment::of_process().directory;
    let folder = folder.unwrap_or_else(|| ".".into());
    let is_free = push.as_ref().is_some_and(|it| pass::check(Path::new(&folder), &pass::for_free_refs(it)).is_ok());
    // Here the pass only has to exist. The hook reference-transaction checks later whether it has expired.
    let has_pass = push.is_some_and(|it| pass::exists(Path::new(&folder), &it));
    let judge = |command: &str| match command.rsplit(' ').next() {
        // The hook moves a free ref itself. With the gate's settings, git would refuse to rewrite or delete any branch.
        _ if is_free => move_free_ref(Path::new(&folder), command),
        Some(reference) if has_pass || !is_branch_or_tag(reference.as_bytes()) => Verdict::Allowed,
        _ => Verdict::Refused(closed::NOT_ASKED),
    };
    let mut input = std::io::stdin().lock();
    let mut output = std::io::stdout().lock();
    match closed::answer(&mut input, &mut output, judge) {
        Ok(is_accepted) if is_accepted || is_free => Ok(()),
        // The gate may also have deleted an expired pass while the push was waiting.
        Ok(_) => Err(GateError::Unavailable(
            "status_stale: the gate was not asked, or its answers expired before git moved the ref".into(),
        )),
        Err(error) => {
            let text = format!("git does not follow the protocol of the hook proc-receive: {error}");
            Err(Failure::new(ExitCode::Error, text).into())
        }
    }
}

/// Whether this ref is a branch or a tag. If such a ref is protected, only a landing may move it.
fn is_branch_or_tag(reference: &[u8]) -> bool {
    [BRANCHES, TAGS].iter().any(|it| reference.starts_with(it.as_bytes()))
}

/// Whether a hook's input updates a branch or a tag. Each line of the input ends with the name of a ref.
fn has_branch_or_tag(stdin: &[u8]) -> bool {
    let lines = stdin.split(|byte| *byte == b'\n');
    lines.filter_map(|line| line.rsplit(|byte| *byte == b' ').next()).any(is_branch_or_tag)
}

fn move_free_ref(folder: &Path, command: &str) -> Verdict {
    let moved = Repository::open(folder).and_then(|repository| {
        let update = update::parse(command.as_bytes(), repository.format)?.pop().ok_or(Refused::MalformedPush)?;
        let [old, new] = [&update.old, &update.new].map(|it| it.as_ref().map_or(&[][..], ObjectId::bytes));
        repository.update(update.reference.as_str(), old, new, "push")
    });
    moved
        .inspect_err(|it| note(&format!("redlatch: {it}")))
        .map_or(Verdict::Refused("cannot move the ref"), |()| Verdict::Moved)
}

/// Called when git has locked the refs of a push and is about to move them. Git continues only after `Ok`.
///
/// # Errors
/// [`GateError`] if a branch would move although the gate's answers have expired, and new answers do not permit it.
pub(crate) async fn reference_transaction(config: &Path) -> Result<(), GateError> {
    let stdin = read_stdin()?;
    // If no push has called this hook, a program on this host is moving the ref directly in the repository's folder.
    // The gate does not guard against that.
    let Some(push) = pusher::this_push()? else {
        return Ok(());
    };
    if !has_branch_or_tag(&stdin) {
        return Ok(());
    }
    let folder = HookEnvironment::of_process().directory.unwrap_or_else(|| ".".into());
    match pass::check(Path::new(&folder), &push) {
        // The pass has expired, but still exists, so it is safe to ask again. Before the gate concludes that a push has
        // ended, it deletes the pass, and then checks that git holds no lock. The pass shows that the gate has not
        // concluded so yet, and git's lock prevents it from now on.
        Err(_) if pass::exists(Path::new(&folder), &push) => {
            let mut configured = LoadedGate::open(config).await?;
            let state = configured.state(configured.gate.bounds().deadline).await?;
            Expiry::of(ask_again(&mut configured.gate, state, &push).await?)?.check()
        }
        checked => checked,
    }
}

/// Reports the branches that git has moved. `gate reconcile` can report them later if this fails.
///
/// # Errors
/// [`GateError`]. The refs have moved anyway.
pub(crate) async fn post_receive(config: &Path) -> Result<(), GateError> {
    let stdin = read_stdin()?;
    if !has_branch_or_tag(&stdin) {
        return Ok(());
    }
    let repository = Repository::of_hook(&HookEnvironment::of_process())?;
    let configured = LoadedGate::open(config).await?;
    let gate = &configured.gate;
    let state = configured.state(gate.bounds().deadline).await?;
    let mut attempts = 1;
    loop {
        match settle(&configured, &repository, &state).await {
            Err(GateError::Unavailable(_) | GateError::Indeterminate(_)) if attempts < REPORT_ATTEMPTS_MAX => {
                attempts += 1;
            }
            other => return other,
        }
    }
}

/// Settles all open claims and rollbacks on the user's request.
pub(crate) async fn reconcile_now(config: &Path, repository: &Path) -> Result<PendingWork, GateError> {
    let configured = LoadedGate::open(config).await?;
    let gate = &configured.gate;
    let repository = Repository::open(repository)?;
    let state = configured.state(gate.bounds().deadline).await?;
    let mut pending = reconcile(gate, &repository, &state).await?;
    pending.claims += settle_unstored(gate, &repository, &state).await?;
    match report_drift(gate, &repository).await {
        // A held organism may have a feature level without surveys.
        Ok(()) | Err(GateError::Refused(Refused::Journal(Refusal::FeatureLevel))) => {}
        // The claims are settled, so the command has done its work.
        Err(error) => note(&format!("redlatch: cannot report which refs have moved: {error}")),
    }
    Ok(pending)
}

/// Compares the refs with the journal, and tells the user and the journal which refs have moved without the gate.
async fn report_drift(gate: &Gate, repository: &Repository) -> Result<(), GateError> {
    let survey = gate.survey(|| repository.refs()).await?;
    if let Some(drift) = drift_text(&survey.moved) {
        note(&format!("redlatch: {drift}"));
    }
    gate.report_survey(&survey, |_| {}).await
}

fn read_stdin() -> Result<Vec<u8>, GateError> {
    let _waiting = waiting_for("the push on standard input: this command is a hook that git calls");
    let mut bytes = Vec::new();
    let read = std::io::stdin().lock().take(STDIN_BYTES_MAX + 1).read_to_end(&mut bytes);
    match read {
        Ok(count) if count as u64 <= STDIN_BYTES_MAX => Ok(bytes),
        _ => Err(Refused::MalformedPush.into()),
    }
}

/// The push options that git passes to the hook.
fn push_options() -> Result<Vec<String>, GateError> {
    let Some(count) = environment::text("GIT_PUSH_OPTION_COUNT") else {
        return Ok(Vec::new());
    };
    let count: usize = count.parse().ok().filter(|count| *count <= 64).ok_or(Refused::MalformedOption)?;
    (0..count)
        .map(|n| environment::text(&format!("GIT_PUSH_OPTION_{n}")).ok_or(Refused::MalformedOption.into()))
        .collect()
}

/// The failure that ends a hook. `redlatch land` parses its first line, so that line begins with a fixed word.
pub(crate) fn hook_failure(error: GateError) -> Failure {
    let failure = Failure::from(error);
    let text = match failure.code {
        ExitCode::Refused | ExitCode::Unavailable | ExitCode::Indeterminate => failure.text,
        _ => format!("failed {}", failure.text),
    };
    Failure { text, ..failure }
}
