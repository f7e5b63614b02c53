//! The gate's git hooks, in the order in which git calls them during a push. This file also has `gate reconcile`, which
//! finishes the claims and rollbacks that interrupted pushes have left open.
//!
//! Each hook is a separate process, so pre-receive leaves its decision for the later hooks in a file: see [`pass`].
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
use redlatch_gate::{Gate, GateError, GateRefusal, PendingWork, ask_again, reconcile, settle_unstored};
use redlatch_terminal::output::note;
use redlatch_types::records::{ClientIdentity, TAGS};
use redlatch_types::{IntentDigest, Refusal};

use super::landing::{check_and_claim, report_outcomes};
use super::pass::Expiry;
use super::proc_receive::RefDecision;
use super::repository::{BareRepository, HookEnvironment};
use super::update::{self, LandingUpdate, PushRequest, RefUpdate, STDIN_BYTES_MAX};
use super::{installed, pass, probe, proc_receive, pusher, senders};

/// How often post-receive tries to report.
const REPORT_ATTEMPTS_MAX: usize = 3;
/// How long git may take to move unprotected refs after the gate has accepted their push.
const UNPROTECTED_PASS_TIME: Duration = Duration::from_secs(60);

/// Judges a push. Git moves the ref only after `Ok`.
///
/// # Errors
/// [`GateError`]: git does not move the ref.
pub(crate) async fn pre_receive(config: &Path) -> Result<(), GateError> {
    let stdin = read_stdin()?;
    let repository = BareRepository::of_hook(&HookEnvironment::of_process())?;
    let updates = update::parse(&stdin, repository.format)?;
    if probe::is_probe(&updates) {
        return Err(probe::answer(config, &repository).await);
    }
    let options = push_options()?;
    let is_plain_push = !options.iter().any(|it| it.starts_with("redlatch-"));
    if is_plain_push && is_unprotected(config, &updates).await {
        let push = pusher::this_push()?.ok_or(GateRefusal::NotFromReceivePack)?;
        return pass::issue(
            &repository.folder,
            &pass::for_unprotected_refs(&push),
            Monotonic::now().plus(UNPROTECTED_PASS_TIME),
        );
    }
    let requests = update::requests(updates, &options)?;
    let is_landing = matches!(requests[..], [PushRequest::Landing { .. }]);
    // Fast path for candidates, evidence and logs: if the running service confirms their senders, ask no node.
    if !is_landing
        && senders::are_confirmed(config, &stdin, &options).await
        && has_plain_objects(&repository, &requests).await
    {
        return Ok(());
    }
    let mut loaded = LoadedGate::load(config).await?;
    let gate = &mut loaded.gate;
    // Ask the actuator before waiting for any node: it knows of a RED even if no node does.
    let possible_holds = match &requests[..] {
        [PushRequest::Landing { intent, .. }] => gate.check_holds_early(*intent).await?,
        _ => PossibleHolds::default(),
    };
    gate.catch_up().await?;
    let mut subjects = None;
    for request in requests {
        judge(&mut loaded, &repository, request, &possible_holds, &mut subjects).await?;
    }
    Ok(())
}

/// Whether all objects of a push are valid and change no submodules, so that the gate can accept them without asking
/// the nodes. If not, [`judge`] decides, and gives the reason for a refusal.
async fn has_plain_objects(repository: &BareRepository, requests: &[PushRequest]) -> bool {
    for request in requests {
        let is_plain = match request {
            PushRequest::Candidate { commit, .. } => matches!(repository.inspect_candidate(commit), Ok(false)),
            PushRequest::Evidence { blob, digest, .. } => {
                repository.check_blob(blob, digest, EVIDENCE_BYTES_MAX).await.is_ok()
            }
            PushRequest::Log { blob, digest, .. } => repository.check_blob(blob, digest, LOG_BYTES_MAX).await.is_ok(),
            PushRequest::Landing { .. } => false,
        };
        if !is_plain {
            return false;
        }
    }
    true
}

/// Accepts or refuses one ref of a push. `subjects` caches the enrolled subjects for the other refs of the push.
async fn judge(
    loaded: &mut LoadedGate,
    repository: &BareRepository,
    request: PushRequest,
    possible_holds: &PossibleHolds,
    subjects: &mut Option<Vec<ClientIdentity>>,
) -> Result<(), GateError> {
    if !matches!(request, PushRequest::Landing { .. }) {
        senders::check(loaded, &request, subjects).await?;
    }
    match request {
        PushRequest::Candidate { commit, .. } => {
            repository.check_candidate(&commit, &loaded.gate).await?;
            settle_earlier_pushes(loaded, repository).await;
            Ok(())
        }
        PushRequest::Evidence { blob, digest, .. } => repository.check_blob(&blob, &digest, EVIDENCE_BYTES_MAX).await,
        PushRequest::Log { blob, digest, .. } => repository.check_blob(&blob, &digest, LOG_BYTES_MAX).await,
        PushRequest::Landing { landing, intent } => land(loaded, repository, &landing, intent, possible_holds).await,
    }
}

/// Whether the nodes prove that no ref of a push is protected.
async fn is_unprotected(config: &Path, updates: &[RefUpdate]) -> bool {
    let Ok(mut loaded) = LoadedGate::load(config).await else {
        return false;
    };
    let protections = async {
        loaded.gate.catch_up().await?;
        loaded.gate.protections().await
    };
    match protections.await {
        Ok(protections) => update::is_unprotected(updates, &protections),
        Err(_) => {
            note("redlatch: the nodes do not answer, so every ref counts as protected");
            false
        }
    }
}

/// Settles earlier pushes and rollbacks. Their failure does not affect this push, because a candidate moves no branch.
/// The next push or `gate watch` tries again.
async fn settle_earlier_pushes(loaded: &LoadedGate, repository: &BareRepository) {
    if senders::has_nothing_to_settle(loaded).await {
        return;
    }
    let Ok(state) = loaded.state(Duration::ZERO).await else {
        return;
    };
    // Use the repository without the objects of this push, because git has not accepted them yet.
    let settled = reconcile(&loaded.gate, &repository.without_push(), &state).await;
    if let Err(error) = settled {
        note(&format!("redlatch: an earlier landing or rollback is not settled yet: {error}"));
    }
}

/// Checks and claims a landing, and then writes the pass with which git may move the ref.
async fn land(
    loaded: &mut LoadedGate,
    repository: &BareRepository,
    landing: &LandingUpdate,
    intent: IntentDigest,
    possible_holds: &PossibleHolds,
) -> Result<(), GateError> {
    installed::check_transaction_hook(&repository.folder)?;
    let pusher = pusher::this_push()?.ok_or(GateRefusal::NotFromReceivePack)?;
    let claimed = check_and_claim(loaded, repository, landing, intent, possible_holds, pusher.clone(), None).await?;
    pass::issue(&repository.folder, &pusher, claimed.until)
}

/// Refuses branches that pre-receive did not accept. Needed because git silently skips a missing pre-receive hook.
///
/// # Errors
/// [`GateError`] if a branch is refused, or if git does not follow its documented protocol.
pub(crate) fn proc_receive() -> Result<(), GateError> {
    let push = pusher::this_push()?;
    let folder = HookEnvironment::of_process().directory;
    let folder = folder.unwrap_or_else(|| ".".into());
    let is_unprotected = push
        .as_ref()
        .is_some_and(|pusher| pass::check(Path::new(&folder), &pass::for_unprotected_refs(pusher)).is_ok());
    // Here the pass only has to exist. The hook reference-transaction checks later whether it has expired.
    let has_pass = push.is_some_and(|pusher| pass::exists(Path::new(&folder), &pusher));
    let judge = |command: &str| match command.rsplit(' ').next() {
        // The hook moves an unprotected ref itself: with the gate's settings, git would not rewrite or delete a branch.
        _ if is_unprotected => move_unprotected_ref(Path::new(&folder), command),
        Some(reference) if has_pass || !is_branch_or_tag(reference.as_bytes()) => RefDecision::Allowed,
        _ => RefDecision::Refused(proc_receive::NOT_ASKED),
    };
    let mut input = std::io::stdin().lock();
    let mut output = std::io::stdout().lock();
    match proc_receive::run_protocol(&mut input, &mut output, judge) {
        Ok(is_accepted) if is_accepted || is_unprotected => Ok(()),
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
    [BRANCHES, TAGS].iter().any(|prefix| reference.starts_with(prefix.as_bytes()))
}

/// Whether a hook's input updates a branch or a tag. Each line of the input ends with the name of a ref.
fn has_branch_or_tag(stdin: &[u8]) -> bool {
    let lines = stdin.split(|byte| *byte == b'\n');
    lines.filter_map(|line| line.rsplit(|byte| *byte == b' ').next()).any(is_branch_or_tag)
}

fn move_unprotected_ref(folder: &Path, command: &str) -> RefDecision {
    let moved = BareRepository::open(folder).and_then(|repository| {
        let update = update::parse(command.as_bytes(), repository.format)?.pop().ok_or(GateRefusal::MalformedPush)?;
        let [old, new] = [&update.old, &update.new].map(|id| id.as_ref().map_or(&[][..], ObjectId::bytes));
        repository.update(update.reference.as_str(), old, new, "push")
    });
    moved
        .inspect_err(|it| note(&format!("redlatch: {it}")))
        .map_or(RefDecision::Refused("cannot move the ref"), |()| RefDecision::Moved)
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
            let mut loaded = LoadedGate::open(config).await?;
            let state = loaded.state(loaded.gate.time_limits().deadline).await?;
            Expiry::of(ask_again(&mut loaded.gate, state, &push).await?)?.check()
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
    let repository = BareRepository::of_hook(&HookEnvironment::of_process())?;
    let loaded = LoadedGate::open(config).await?;
    let gate = &loaded.gate;
    let state = loaded.state(gate.time_limits().deadline).await?;
    let mut attempts = 1;
    loop {
        match report_outcomes(&loaded, &repository, &state).await {
            Err(GateError::Unavailable(_) | GateError::Indeterminate(_)) if attempts < REPORT_ATTEMPTS_MAX => {
                attempts += 1;
            }
            other => return other,
        }
    }
}

/// Settles all open claims and rollbacks on the user's request.
pub(crate) async fn reconcile_now(config: &Path, repository: &Path) -> Result<PendingWork, GateError> {
    let loaded = LoadedGate::open(config).await?;
    let gate = &loaded.gate;
    let repository = BareRepository::open(repository)?;
    let state = loaded.state(gate.time_limits().deadline).await?;
    let mut pending = reconcile(gate, &repository, &state).await?;
    pending.claims += settle_unstored(gate, &repository, &state).await?;
    match report_drift(gate, &repository).await {
        // A held organism may have a feature level without reports of refs.
        Ok(()) | Err(GateError::Refused(GateRefusal::Journal(Refusal::FeatureLevel))) => {}
        // The claims are settled, so the command has done its work.
        Err(error) => note(&format!("redlatch: cannot report which refs have moved: {error}")),
    }
    Ok(pending)
}

/// Compares the refs with the journal, and tells the user and the journal which refs have moved without the gate.
async fn report_drift(gate: &Gate, repository: &BareRepository) -> Result<(), GateError> {
    let comparison = gate.compare_refs(|| repository.refs()).await?;
    if let Some(drift) = drift_text(&comparison.moved) {
        note(&format!("redlatch: {drift}"));
    }
    gate.report_comparison(&comparison, |_| {}).await
}

fn read_stdin() -> Result<Vec<u8>, GateError> {
    let _waiting = waiting_for("the push on standard input: this command is a hook that git calls");
    let mut bytes = Vec::new();
    let read = std::io::stdin().lock().take(STDIN_BYTES_MAX + 1).read_to_end(&mut bytes);
    match read {
        Ok(count) if count as u64 <= STDIN_BYTES_MAX => Ok(bytes),
        _ => Err(GateRefusal::MalformedPush.into()),
    }
}

/// The push options that git passes to the hook.
fn push_options() -> Result<Vec<String>, GateError> {
    let Some(count) = environment::text("GIT_PUSH_OPTION_COUNT") else {
        return Ok(Vec::new());
    };
    let count: usize = count.parse().ok().filter(|count| *count <= 64).ok_or(GateRefusal::MalformedOption)?;
    (0..count)
        .map(|n| environment::text(&format!("GIT_PUSH_OPTION_{n}")).ok_or(GateRefusal::MalformedOption.into()))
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
