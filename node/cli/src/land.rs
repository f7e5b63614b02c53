//! `redlatch land`: gets a commit decided, and then moves its branch.
//!
//! ```text
//!   candidate, evidence ─▶ gate   FreezeIntent ─▶ journal ─▶ authorized ▸ prepared ▸ committed
//!                                                             │ each step read back
//!   branch, with the intent ─▶ gate ◀─────────────────────────┘        effect reported
//! ```
//!
//! A gate is the program in front of a git repository that moves a branch only for a committed intent. This command
//! only proposes and pushes: the nodes decide, and the gate moves the branch. If the command gives up before COMMIT, it
//! withdraws the intent.

mod evidence;
mod gate_claim;
mod push;
mod resume;

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use redlatch_link::exit::{ExitCode, Failure};
use redlatch_link::nodes::Submitted;
use redlatch_link::world::{self, Monotonic};
use redlatch_proto::v1;
use redlatch_proto::v1::support_request::Support;
use redlatch_types::event::Accepted;
use redlatch_types::limits::INTENT_TTL_MS_MAX;
use redlatch_types::records::{ActionPayload, GitRef, LandPayload, OutcomeKind, Text};
use redlatch_types::{
    Bytes, Canonical, Digest, EventId, IntentDigest, MissionNumber, Name, Refusal, SubjectId,
};

use crate::answer::{Decimal, Landed};
use crate::client::{Client, Signer, refused, time_limit, unexpected_answer};
use crate::git::{Git, ObjectFormat, ObjectId};
use crate::in_force::InForce;
use crate::output::note;
use crate::request::Request;
use crate::watch::{self, CommitLeaf, CommitWait, Watch};
use crate::{Common, Done, intent, mission, output};
use evidence::Evidence;

/// How long the FreezeIntent command is valid, in state time.
const COMMAND_TTL_MS: u64 = 10 * 60 * 1_000;
/// How long to wait for the gate's report after the push.
const REPORT_WAIT: Duration = Duration::from_secs(10);

/// How often the receipts are sent again while waiting for a decision.
const RECEIPTS_RESEND_INTERVAL: Duration = Duration::from_secs(2);
/// Pause before a failed push is retried.
const PUSH_RETRY_PAUSE: Duration = Duration::from_millis(500);

/// What to land, and where. `--config` names the configuration of the proposing subject.
#[derive(Args)]
pub(crate) struct Land {
    /// Path or URL of the gated repository.
    #[arg(long, value_name = "URL_OR_PATH")]
    repo: String,
    /// The repository's name in grants. Not needed if the subject may use only one repository.
    #[arg(long, value_name = "NAME")]
    repository: Option<Name>,
    /// Full name of the branch: refs/heads/…
    #[arg(long = "ref", value_name = "REF")]
    reference: String,
    /// The commit to land: an id, a branch, or any other name that git resolves in --source.
    #[arg(long, value_name = "COMMIT")]
    commit: String,
    /// Local repository that contains the commit.
    #[arg(long, value_name = "PATH", default_value = ".")]
    source: PathBuf,
    /// Evidence for exactly this commit: gate receipts, or in-toto attestations in DSSE envelopes.
    #[arg(long, value_name = "FILE", num_args = 1..)]
    evidence: Vec<PathBuf>,
    /// Subject name of the gate that moves the branch. Not needed if the repository has only one gate.
    #[arg(long, value_name = "NAME")]
    executor: Option<SubjectId>,
    /// Land for the current position of this mission, such as m7.
    #[arg(long, value_name = "MISSION", value_parser = mission::parse_number)]
    mission: Option<MissionNumber>,
    /// Number of the mission's current step. Leave it out in a branch of the mission.
    #[arg(long, value_name = "NUMBER", requires = "mission")]
    step: Option<u64>,
    /// Continue with this frozen intent instead of freezing a new one.
    #[arg(long, value_name = "DIGEST")]
    intent: Option<IntentDigest>,
    /// How long to wait for COMMIT, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 120)]
    wait: u64,
    /// Event id of an earlier attempt: continue with the intent that it froze.
    #[arg(long, value_name = "HEX", conflicts_with = "intent")]
    event_id: Option<EventId>,
}

/// The resolved arguments. They are checked against source repository, journal and branch before anything is sent.
struct Plan<'a> {
    /// The source repository.
    git: Git,
    format: ObjectFormat,
    /// Path or URL of the gated repository.
    remote: &'a str,
    land: LandPayload,
    commit: ObjectId,
    evidence: Vec<Evidence>,
    executor: Option<&'a SubjectId>,
    mission: Option<MissionNumber>,
    start: Start,
    /// How long to wait for COMMIT.
    wait: Duration,
}

/// Where a landing starts.
enum Start {
    /// With a new intent.
    Freeze {
        request: Request,
        /// Version of the branch in the journal. If it changes before the decision, the landing is refused.
        store_version: u64,
    },
    /// With the intent that an earlier attempt has frozen.
    Resume(IntentDigest),
}

pub(crate) async fn run(arguments: &Land, common: &Common) -> Done {
    let client = Client::current(common, "agent").await?;
    let (signer, in_force) = client.signer().await?;
    let plan = plan(arguments, &client, &signer, &in_force).await?;
    note(&format!(
        "landing commit {} on {} of {}",
        plan.commit, plan.land.resource.reference, plan.land.resource.repository
    ));
    push_candidate(&client, &signer, &plan).await?;
    let intent = match &plan.start {
        Start::Resume(intent) => *intent,
        Start::Freeze {
            request,
            store_version,
        } => freeze(&client, &signer, &in_force, &plan, request, *store_version).await?,
    };
    // Earlier slow answers must not end a command that has already frozen an intent.
    client.restart_deadline();
    let watch = Watch::new(&client, intent).await;
    let mut watch = watch.map_err(|failure| still_frozen(intent, &failure))?;
    let receipts = receipts(&plan.evidence, intent);
    if let Some(receipts) = &receipts
        && let Err(failure) = send_receipts(&client, receipts.clone()).await
    {
        return Err(withdraw_intent(&client, &signer, &watch, failure).await);
    }
    let until = Monotonic::now().plus(plan.wait);
    let commit_leaf = tokio::select! {
        biased;
        commit_leaf = wait_for_commit(&plan, &client, &signer, &mut watch, until) => commit_leaf?,
        never = resend_receipts(&client, receipts.as_ref()) => match never {},
    };
    let transaction = commit_leaf.transaction;
    let landed_at = match plan.start {
        Start::Resume(_) => gate_claim::landed_at(&client, transaction).await,
        Start::Freeze { .. } => None,
    };
    let outcome = if let Some(position) = landed_at {
        // Git refuses to push a commit again after a later landing.
        Some((position, OutcomeKind::Done))
    } else {
        push_branch(&client, &plan, intent).await?;
        gate_claim::check(&client, &plan.land.resource, transaction).await?;
        note("pushed: the gate accepted it");
        watch.outcome(REPORT_WAIT).await?
    };
    report(&plan, intent, &commit_leaf, outcome, common)
}

/// Checks the source repository, the journal and the branch.
async fn plan<'a>(
    arguments: &'a Land,
    client: &Client,
    signer: &Signer,
    in_force: &InForce,
) -> Result<Plan<'a>, Failure> {
    let git = Git::in_folder(&arguments.source);
    let format = git.format()?;
    let commit = git.resolve(&arguments.commit, format)?;
    git.commit(&commit, format)?;
    let resource = GitRef {
        repository: repository(arguments, signer)?,
        reference: Text::new(&arguments.reference)
            .map_err(|error| Failure::new(ExitCode::Usage, format!("--ref: {error}")))?,
    };
    // A repeat is the same request if commit and branch are the same, whatever names the user gave for them.
    let mut content = [resource.to_canonical(), commit.bytes().to_vec()].concat();
    content.extend(arguments.mission.iter().flat_map(|it| it.0.to_be_bytes()));
    let digest = Digest::of(&content).into();
    let (request, first) = client.request(signer, arguments.event_id, digest).await?;
    let frozen = match first {
        Some(first) => Some(accepted_intent(first)?),
        None => arguments.intent,
    };
    let (start, land) = if let Some(intent) = frozen {
        // An earlier push may have moved the branch already, so its current head does not matter.
        let land = resume::frozen_landing(client, intent, &resource, &commit).await?;
        (Start::Resume(intent), land)
    } else {
        if let Some(mission) = arguments.mission {
            mission::check_landing(client, mission, arguments.step, resource.id()).await?;
        }
        let (old, store_version) =
            branch_state(client, &git, &arguments.repo, &resource, format).await?;
        let land = LandPayload {
            resource,
            old: Bytes(old),
            new: Bytes(commit.bytes().to_vec()),
        };
        let start = Start::Freeze {
            request,
            store_version,
        };
        (start, land)
    };
    let organism = client.genesis.organism_id();
    let subjects = &in_force.subjects;
    let evidence = evidence::read(&arguments.evidence, &land, organism, subjects)?;
    Ok(Plan {
        git,
        format,
        remote: &arguments.repo,
        land,
        commit,
        evidence,
        executor: arguments.executor.as_ref(),
        mission: arguments.mission,
        start,
        wait: time_limit(arguments.wait),
    })
}

/// The current head of the branch, and its version in the journal.
async fn branch_state(
    client: &Client,
    git: &Git,
    remote: &str,
    branch: &GitRef,
    format: ObjectFormat,
) -> Result<(Vec<u8>, u64), Failure> {
    let state = client.ask(async |left| client.nodes.resource(branch.id(), left).await);
    let state = state.await?;
    let current_head = push::remote_head(git, remote, branch.reference.as_str(), format)?;
    let head = head(&state, current_head.as_ref())?;
    if state.reserved_by.is_some() {
        // Otherwise only PREPARE would show it.
        note("another landing has reserved the branch; this landing waits until it is finished");
    }
    Ok((head, state.store_version))
}

/// The current head of the branch. The journal and the repository must agree, if the journal has a head for it.
fn head(
    resource_state: &v1::ResourceResponse,
    current_head: Option<&ObjectId>,
) -> Result<Vec<u8>, Failure> {
    let current_head = current_head.map_or(Vec::new(), |id| id.bytes().to_vec());
    match &resource_state.head {
        Some(head) if *head != current_head => {
            let text = format!(
                "refused: {}: the branch head is {} in the journal, but {} in the repository",
                Refusal::StaleHead.code(),
                hex_or_nothing(head),
                hex_or_nothing(&current_head)
            );
            Err(Failure::new(ExitCode::Refused, text).hint(
                "the branch moved without its gate, or a landing is not reported yet: \
                           run redlatch gate reconcile",
            ))
        }
        _ => Ok(current_head),
    }
}

fn hex_or_nothing(id: &[u8]) -> String {
    if id.is_empty() {
        "nothing".to_owned()
    } else {
        hex::encode(id)
    }
}

fn repository(arguments: &Land, signer: &Signer) -> Result<Name, Failure> {
    match (&arguments.repository, &signer.subject.scopes[..]) {
        (Some(name), _) => Ok(name.clone()),
        (None, [only]) => Ok(only.clone()),
        (None, []) => Err(signer.no_repository()),
        (None, _) => Err(Failure::new(
            ExitCode::Usage,
            "this subject may use several repositories: choose one with --repository",
        )),
    }
}

/// Pushes the candidate and its evidence to the gate, signed by this subject.
async fn push_candidate(client: &Client, signer: &Signer, plan: &Plan<'_>) -> Result<(), Failure> {
    let scope = *client.status().await?.scope();
    let repository = &plan.land.resource.repository;
    for evidence in &plan.evidence {
        let blob = push::store(&plan.git, &evidence.file)?;
        let reference = evidence.reference();
        push::create_ref_once(
            &plan.git,
            plan.remote,
            &blob,
            &reference,
            |object| signer.seal(scope, &push::statement(repository, object)),
            plan.format,
        )?;
    }
    let reference = push::candidate_reference(&plan.commit);
    push::create_ref_once(
        &plan.git,
        plan.remote,
        &plan.commit,
        &reference,
        |object| signer.seal(scope, &push::statement(repository, object)),
        plan.format,
    )?;
    note(&format!("candidate pushed to {reference}"));
    Ok(())
}

const NO_GRANT_HINT: &str = "no grant reaches this landing, and a reset lowers grants to tier A0: see redlatch governance, \
     and let people raise it with redlatch propose grant promote";

async fn freeze(
    client: &Client,
    signer: &Signer,
    in_force: &InForce,
    plan: &Plan<'_>,
    request: &Request,
    store_version: u64,
) -> Result<IntentDigest, Failure> {
    let payload = ActionPayload::Land(plan.land.clone());
    let executor = plan.executor.cloned();
    let now = client.status().await?.record().state_time;
    let mut proposal = intent::proposal(signer, in_force, payload, executor, now)?;
    proposal.expected_store_version = store_version;
    proposal.mission_id_optional = plan.mission.map(MissionNumber::id);
    proposal.evidence = plan.evidence.iter().map(|it| it.digest).collect();
    proposal.evidence.sort();
    proposal.evidence.dedup();
    let lifetime_ms = plan.wait.as_millis();
    let lifetime_ms = u64::try_from(lifetime_ms)
        .unwrap_or(u64::MAX)
        .saturating_add(proposal.effect_deadline_ms)
        .min(INTENT_TTL_MS_MAX);
    let submitted = client
        .submit_stamped(signer, request, COMMAND_TTL_MS, |stamp| {
            proposal.expires_at = stamp.state_time.saturating_add(lifetime_ms);
            signer.freeze(stamp, request, &proposal)
        })
        .await?;
    let lacks_grant = proposal.applicable_grant_id.is_none();
    accepted_intent(submitted).map_err(|failure| {
        match lacks_grant && failure == refused(Refusal::Unauthorized) {
            true => failure.hint(NO_GRANT_HINT),
            false => failure,
        }
    })
}

fn accepted_intent(submitted: Submitted) -> Result<IntentDigest, Failure> {
    match submitted.accepted().map_err(refused)? {
        Accepted::Frozen(digest) => Ok(digest),
        other => Err(unexpected_answer(&other)),
    }
}

/// The gate receipts, which a policy may require. Verifiers fetch their evidence from the gate instead.
fn receipts(evidence: &[Evidence], intent: IntentDigest) -> Option<Support> {
    let receipts = evidence.iter().filter_map(|it| it.receipt.clone());
    let receipts: Vec<Vec<u8>> = receipts.collect();
    (!receipts.is_empty()).then(|| {
        Support::Receipts(v1::GateReceipts {
            intent_digest: intent.0.0.to_vec(),
            receipts,
        })
    })
}

/// Sends the receipts to the leader, in case a policy decides. A missing answer is no error, because they are sent
/// again later.
///
/// # Errors
/// [`Failure`] if the leader refuses the receipts.
async fn send_receipts(client: &Client, receipts: Support) -> Result<(), Failure> {
    let answer = client.ask(async |left| {
        client
            .nodes
            .support(receipts, left.min(RECEIPTS_RESEND_INTERVAL))
            .await
    });
    let Ok(answer) = answer.await else {
        return Ok(());
    };
    // A decided intent is also an unknown one here. So a decision before the receipts does not withdraw it.
    let expected = [
        Refusal::WrongVariant.code(),
        Refusal::UnknownIntent.code(),
        "",
    ];
    match expected.contains(&answer.refusal.as_str()) {
        true => Ok(()),
        false => Err(watch::failure_of_code(&answer.refusal)),
    }
}

/// Sends the receipts again until COMMIT. A leader keeps them only in memory, so a new leader does not have them.
async fn resend_receipts(client: &Client, receipts: Option<&Support>) -> Infallible {
    let Some(receipts) = receipts else {
        return std::future::pending().await;
    };
    loop {
        world::sleep(RECEIPTS_RESEND_INTERVAL).await;
        // The leader refuses them once a decision exists. The journal then shows the outcome.
        let _ = client
            .nodes
            .support(receipts.clone(), RECEIPTS_RESEND_INTERVAL)
            .await;
    }
}

/// Waits for the commit marker. Withdraws the intent if the wait fails, so that it cannot commit later.
async fn wait_for_commit(
    plan: &Plan<'_>,
    client: &Client,
    signer: &Signer,
    watch: &mut Watch<'_>,
    until: Monotonic,
) -> Result<CommitLeaf, Failure> {
    let failure = match watch.await_commit(until).await {
        Ok(CommitWait::Committed(commit_leaf)) => return Ok(commit_leaf),
        Ok(CommitWait::Ended(failure)) => return Err(failure),
        Ok(CommitWait::Rejected(code) | CommitWait::TimedOut(Some(code))) => {
            watch::failure_of_code(&code)
        }
        Ok(CommitWait::TimedOut(None)) => {
            let text = format!("unavailable: no COMMIT within {} s", plan.wait.as_secs());
            Failure::new(ExitCode::Unavailable, text).hint(
                "check with redlatch status that the sentinel and the verifiers run, \
                 then run this command again",
            )
        }
        Err(unreadable) => unreadable,
    };
    Err(withdraw_intent(client, signer, watch, failure).await)
}

/// Withdraws the intent, so that it cannot commit later. Returns the failure to end the command with.
async fn withdraw_intent(
    client: &Client,
    signer: &Signer,
    watch: &Watch<'_>,
    failure: Failure,
) -> Failure {
    match watch::withdraw(client, signer, watch, &failure.text).await {
        Ok(()) => {
            note(&format!("intent {} was withdrawn", watch.intent()));
            failure
        }
        Err(other) => other,
    }
}

/// The failure of a command that cannot follow its frozen intent.
fn still_frozen(intent: IntentDigest, failure: &Failure) -> Failure {
    let text = format!(
        "indeterminate: intent {intent} is frozen and may still commit: {}",
        failure.text
    );
    Failure::new(ExitCode::Indeterminate, text)
        .hint(format!("continue with redlatch land … --intent {intent}"))
}

/// Pushes the branch after COMMIT. A gate can fail while the nodes elect a leader. A repeated push leads to the same
/// claim, so the push is retried until the deadline.
async fn push_branch(
    client: &Client,
    plan: &Plan<'_>,
    intent: IntentDigest,
) -> Result<(), Failure> {
    let reference = plan.land.resource.reference.as_str();
    let until = Monotonic::now().plus(client.deadline());
    loop {
        let pushed = push::landing(&plan.git, plan.remote, &plan.commit, reference, intent);
        let Err(failure) = pushed else {
            return Ok(());
        };
        let is_temporary = matches!(
            failure.code,
            ExitCode::Unavailable | ExitCode::Indeterminate
        );
        if !is_temporary {
            return Err(failure);
        }
        if until.since(Monotonic::now()) <= PUSH_RETRY_PAUSE {
            return Err(failure.hint(format!("continue with redlatch land … --intent {intent}")));
        }
        note(&format!("retrying the push: {}", failure.text));
        world::sleep(PUSH_RETRY_PAUSE).await;
    }
}

fn report(
    plan: &Plan<'_>,
    intent: IntentDigest,
    commit_leaf: &CommitLeaf,
    outcome: Option<(u64, OutcomeKind)>,
    common: &Common,
) -> Done {
    let outcome_word = outcome.map_or("not_reported_yet", |(_, kind)| kind.word());
    let failure = outcome.and_then(|(_, kind)| outcome_failure(&plan.land.resource, intent, kind));
    let commit_label = if failure.is_none() {
        "landed"
    } else {
        "commit"
    };
    let answer = Landed {
        intent: intent.to_string(),
        transaction: commit_leaf.transaction.to_string(),
        marker: commit_leaf.marker.0.into(),
        position: commit_leaf.position.into(),
        repository: plan.land.resource.repository.to_string(),
        r#ref: plan.land.resource.reference.to_string(),
        old: hex::encode(&plan.land.old.0),
        new: plan.commit.to_string(),
        outcome: outcome_word.to_owned(),
        outcome_position: outcome.map(|(position, _)| Decimal(position)),
    };
    output::print(common.output, &answer, |answer| {
        output::lines(&[
            (commit_label, answer.new.clone()),
            ("ref", answer.r#ref.clone()),
            ("intent", answer.intent.clone()),
            ("marker", answer.marker.to_string()),
            ("position", answer.position.to_string()),
            ("outcome", answer.outcome.clone()),
        ])
    })?;
    failure.map_or(Ok(0), Err)
}

/// The failure for an outcome other than `done`. Git accepted the push, but something else has moved the branch since.
fn outcome_failure(branch: &GitRef, intent: IntentDigest, outcome: OutcomeKind) -> Option<Failure> {
    let GitRef {
        repository,
        reference,
    } = branch;
    let text = match outcome {
        OutcomeKind::Done => return None,
        OutcomeKind::Failed => {
            format!("the gate reports that {reference} of {repository} is not at the commit")
        }
        OutcomeKind::OutcomeUnknown => {
            format!("the gate cannot tell whether the commit landed on {reference} of {repository}")
        }
    };
    let hint = format!("look at the branch, then run redlatch intent show {intent}");
    Some(Failure::new(ExitCode::Error, text).hint(hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_done_effect_is_a_success() {
        let branch = GitRef {
            repository: "repo".parse().expect("a name"),
            reference: Text::lossy("refs/heads/main"),
        };
        let intent = IntentDigest(Digest::ZERO);
        let exit_code = |outcome| outcome_failure(&branch, intent, outcome).map(|it| it.code);
        assert_eq!(exit_code(OutcomeKind::Done), None);
        for outcome in [OutcomeKind::Failed, OutcomeKind::OutcomeUnknown] {
            assert_eq!(exit_code(outcome), Some(ExitCode::Error), "{outcome}");
        }
    }

    #[test]
    fn names_the_frozen_intent_in_every_failure_to_follow_it() {
        let intent = IntentDigest(Digest::ZERO);
        for code in [ExitCode::Unavailable, ExitCode::Refused, ExitCode::Error] {
            let failure = still_frozen(intent, &Failure::new(code, "no answer"));
            assert_eq!(failure.code, ExitCode::Indeterminate);
            assert!(failure.text.contains(&intent.to_string()), "{failure}");
        }
    }

    /// After the freeze, an unreadable file would leave the intent frozen.
    #[test]
    fn sends_the_receipts_without_reading_their_files_again() {
        let evidence = |receipt: Option<&[u8]>| Evidence {
            file: PathBuf::from("/dev/null/deleted"),
            digest: Digest::ZERO,
            receipt: receipt.map(<[u8]>::to_vec),
        };
        let intent = IntentDigest(Digest::ZERO);
        let sent = receipts(&[evidence(Some(b"receipt")), evidence(None)], intent);
        let expected = v1::GateReceipts {
            intent_digest: vec![0; 32],
            receipts: vec![b"receipt".to_vec()],
        };
        assert_eq!(sent, Some(Support::Receipts(expected)));
        assert_eq!(receipts(&[evidence(None)], intent), None);
    }
}
