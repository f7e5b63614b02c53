//! The client's side of missions: an agent's whole piece of work, which advances only on proof. These are the commands
//! in their usual order, and who runs each:
//!
//! ```text
//!   new ─▶ confirm ─▶ next ─▶ claim, or land ─▶ verify, or answer ─▶ next ─▶ … ─▶ close
//!   agent  person     agent   agent             runner     person                 agent
//! ```
//!
//! A mission works on one *position* at a time: a step of its brief, or an extra step for something unforeseen (a
//! branch). The position's *contract* says how it is proven, by which runner or person, and in which *place*, a
//! repository or host.
//!
//! Every command names the number of the mission's last event. If another event has happened since, the journal refuses
//! the command.
//!
//! This file builds and sends the agent's acts. The submodules have the other commands.

mod access;
mod act;
pub(crate) mod brief;
mod closing;
mod export;
pub mod facts;
mod form;
mod handover;
pub(crate) mod hints;
pub(crate) mod history;
mod limits;
mod measured;
pub mod outline;
mod person;
mod propose;
pub mod question;
mod repository;
pub mod runs;
mod seats;
pub mod show;
pub(crate) mod target;
pub(crate) mod terms;
pub mod timeline;
pub mod waiting;
mod watch;

use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_base::file;
use redlatch_journal::IndexKey;
use redlatch_journal::mission::Mission;
use redlatch_link::nodes::SubmitOutcome;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event, Reply};
use redlatch_types::records::{
    Contract, MissionAct, MissionBasis, MissionBranch, MissionCommand, ProofMethod, StepClaim, StepPhase,
    candidate_digest,
};
use redlatch_types::{Bytes, Canonical, Digest, EventId, MissionNumber, Name, Refusal, ResourceId};

use crate::answer::MissionChanged;
use crate::checkout::source;
use crate::client::request::{RequestContent, RequestIdentity};
use crate::client::{Client, Stamp, SubjectSigner};
use crate::clone::GatedRemote;
use crate::failure::{Failure, refused, unexpected_answer};
use crate::git::Git;
use crate::in_force::InForce;
use crate::progress::Reporter;
use crate::push;
use brief::{BriefContext, names, text};
use facts::{LiveMissionState, MissionFacts, fetch_event_number, fetch_live_state, fetch_state};

pub use act::{BranchOptions, ClaimOptions, Delegation, RequestedAct};
pub use brief::ContractOptions;
pub use handover::DELEGATION_CAPABILITY;
pub use person::{AnswerPrompt, PersonAnswer};
pub use propose::NewMission;
pub use watch::MissionWatch;

/// The prefix of the note of a claim about a commit. The note is `commit ID`, or `commit ID: the agent's text`.
const COMMIT_NOTE: &str = "commit ";
/// How long a command is valid, in state time.
const COMMAND_TTL_MS: u64 = 60 * 60 * 1_000;
/// How often a note or carry-forward is sent again if the journal refuses it because of a newer event. That happens
/// easily while a worker's run adds events.
const NOTE_RETRIES_MAX: u32 = 8;

/// Parses a mission's number, written `m7` or `7`.
pub fn parse_number(text: &str) -> Result<MissionNumber, String> {
    let digits = text.trim();
    let digits = digits.strip_prefix('m').unwrap_or(digits);
    let number = digits.parse().map(MissionNumber);
    number.map_err(|_| format!("{text:?} is no mission: write it as m7"))
}

/// Signs and sends an agent's command.
struct CommandSender<'a> {
    client: &'a Client,
    signer: SubjectSigner,
    request: RequestIdentity,
    /// The journal's reply to an earlier attempt with the same event id, if there was one.
    earlier_outcome: Option<SubmitOutcome>,
}

impl<'a> CommandSender<'a> {
    async fn new(
        client: &'a Client,
        event_id: Option<EventId>,
        content: RequestContent,
    ) -> Result<CommandSender<'a>, Failure> {
        let (signer, _) = client.signer().await?;
        let digest = content.digest()?;
        let (request, earlier_outcome) = client.request(&signer, event_id, digest).await?;
        Ok(CommandSender { client, signer, request, earlier_outcome })
    }

    /// Sends the act that `build` returns for a state time.
    async fn send(
        &self,
        request: &RequestIdentity,
        mission: MissionNumber,
        event_number: u64,
        build: impl Fn(u64) -> MissionAct,
    ) -> Result<SubmitOutcome, Failure> {
        let client = self.client;
        let signer = &self.signer;
        // The state time is not known yet, so check the limits with the largest value.
        let act = build(u64::MAX);
        limits::check_command(&MissionCommand { mission, event_number, act })?;
        let command = |stamp: &Stamp| {
            let act = build(stamp.state_time);
            signer.mission(stamp, request, &MissionCommand { mission, event_number, act })
        };
        let submitted = client.submit_stamped(signer, request, COMMAND_TTL_MS, command);
        submitted.await
    }

    /// Turns the journal's refusal of an act into a failure that names its cause.
    async fn unless_refused(
        &self,
        submitted: SubmitOutcome,
        mission: MissionNumber,
        act: &MissionAct,
    ) -> Result<SubmitOutcome, Failure> {
        let Reply::Refused(refusal) = submitted.reply else {
            return Ok(submitted);
        };
        let caller = &self.signer.subject.subject_id;
        Err(hints::refused_act(self.client, caller, mission, act, refusal).await)
    }
}

impl Client {
    /// Acts as the agent of a mission. With the event id of an earlier attempt, returns its outcome.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses it, or if no node answers.
    pub async fn act_on_mission(
        &self,
        mission: MissionNumber,
        act: &RequestedAct,
        event_id: Option<EventId>,
    ) -> Result<MissionChanged, Failure> {
        let client = &self.for_call().await?;
        let answer = send_act(client, mission, act, event_id).await;
        answer.map_err(|it| client.with_event_id(it))
    }
}

/// Builds and sends the act, unless an earlier attempt with this event id already has an outcome.
async fn send_act(
    client: &Client,
    mission: MissionNumber,
    act: &RequestedAct,
    event_id: Option<EventId>,
) -> Result<MissionChanged, Failure> {
    if let RequestedAct::Claim(ClaimOptions { file: Some(file), .. }) = act {
        limits::check_file(file, target::FILE_BYTES_MAX)?;
    }
    let mut sender = CommandSender::new(client, event_id, act.content(mission)).await?;
    let mut retries = match act {
        RequestedAct::Note(_) | RequestedAct::CarryForward(_) => NOTE_RETRIES_MAX,
        _ => 0,
    };
    let submitted = match sender.earlier_outcome.take() {
        Some(outcome) => outcome,
        None => loop {
            let PreparedAct { act, event_number } = build_act(client, mission, act, &sender.signer).await?;
            let build = |_| act.clone();
            let submitted = sender.send(&sender.request, mission, event_number, build).await?;
            if retries == 0 || submitted.reply != Reply::Refused(Refusal::StaleHead) {
                break sender.unless_refused(submitted, mission, &act).await?;
            }
            retries -= 1;
        },
    };
    let AcceptedEvent { mission, event_number } = accepted(submitted)?;
    let result = match act {
        RequestedAct::GiveUp(_) => closing::result(client, mission, event_number).await?,
        _ => act.result(),
    };
    Ok(changed(mission, event_number, result, Some(sender.request.event)))
}

struct PreparedAct {
    act: MissionAct,
    /// The mission's last event when the act was built.
    event_number: u64,
}

/// Converts the caller's act to the journal's record.
async fn build_act(
    client: &Client,
    mission: MissionNumber,
    act: &RequestedAct,
    signer: &SubjectSigner,
) -> Result<PreparedAct, Failure> {
    let act = match act {
        RequestedAct::Claim(options) => {
            let facts = MissionFacts::fetch(client, mission).await?;
            // A step that workers do takes no claim.
            let contract = facts.contract()?.filter(|it| it.terms.work.is_none());
            let contract = contract.ok_or_else(|| {
                let position = hints::position(&facts.summary, &facts.state);
                refused(Refusal::WrongState).hint(position)
            })?;
            let claim = claim(mission, options, &contract, client.reporter())?;
            if let Some(commit) = options.commit.as_deref().filter(|_| contract.method == ProofMethod::Command) {
                push_claimed_commit(client, signer, &contract.place, commit).await?;
            }
            return Ok(PreparedAct { act: MissionAct::Claim(claim), event_number: facts.state.event_number });
        }
        RequestedAct::Branch(options) => {
            let rules = client.in_force().await?;
            return branch_act(client, mission, |state| requested_branch(mission, state, options, signer, &rules))
                .await;
        }
        RequestedAct::Delegate(delegation) => {
            let crew = client.ask(async |left| client.nodes.crew(left).await).await?.members;
            let branch =
                |state: &Mission| handover::check_worker_accepts(handover::delegation(state, delegation)?, &crew);
            return branch_act(client, mission, branch).await;
        }
        RequestedAct::CarryForward(notes) => {
            return branch_act(client, mission, |state| handover::carry_forward(state, notes)).await;
        }
        RequestedAct::Note(note) if note.trim().is_empty() => return Err(Failure::usage("the note is empty")),
        RequestedAct::Note(note) => MissionAct::Note(text("the note", note)?),
        RequestedAct::Park(branch) => MissionAct::Park { branch: *branch },
        RequestedAct::Enter(branch) => MissionAct::Enter { branch: *branch },
        RequestedAct::Spend { amount, purpose } => {
            MissionAct::Spend { amount: *amount, purpose: text("--for", purpose)? }
        }
        RequestedAct::Assign(agent) => MissionAct::Assign(agent.clone()),
        RequestedAct::Complete(notes) => {
            let notes = notes.iter().map(|it| text("--note", it));
            MissionAct::Complete { carry_forward: notes.collect::<Result<_, _>>()? }
        }
        RequestedAct::CancelDraft => MissionAct::Cancel,
        RequestedAct::GiveUp(reason) => MissionAct::GiveUp(text("--reason", reason)?),
    };
    Ok(PreparedAct { act, event_number: fetch_event_number(client, mission).await? })
}

/// Fetches the mission's state, and lets `branch` build a branch from it. Returns the act that opens this branch.
async fn branch_act(
    client: &Client,
    mission: MissionNumber,
    branch: impl FnOnce(&Mission) -> Result<MissionBranch, Failure>,
) -> Result<PreparedAct, Failure> {
    let state = fetch_live_state(client, mission).await?.state;
    Ok(PreparedAct { act: MissionAct::Branch(Box::new(branch(&state)?)), event_number: state.event_number })
}

/// Builds and checks the branch that the agent asks for with `mission branch`.
fn requested_branch(
    mission: MissionNumber,
    state: &Mission,
    options: &BranchOptions,
    signer: &SubjectSigner,
    rules: &InForce,
) -> Result<MissionBranch, Failure> {
    if options.kind.is_about_runs() {
        return Err(Failure::usage(format!("this command opens no branch of the kind {}", options.kind))
            .hint("choose another --kind, or use redlatch mission delegate or carry-forward"));
    }
    let caller = BriefContext {
        subject: &signer.subject,
        subjects: &rules.subjects,
        places: rules.repositories_among(&signer.subject.scopes),
    };
    let contract = options.contract.contract(StepPhase::Work, &caller)?;
    form::check_spelling(options.contract.land.as_deref(), &[])?;
    let place = &contract.place;
    let places = &state.scope.places;
    if !places.contains(place) {
        let id = mission.id();
        let places = hints::join(places);
        let text = format!("the scope of {id} has the places {places}, and not {place}");
        return Err(Failure::usage(text).hint("use one of them, or propose a mission that supersedes this one"));
    }
    propose::check_provers(&contract, &state.agent, &[], rules)?;
    Ok(MissionBranch {
        kind: options.kind,
        is_blocking: !options.parallel,
        cause: options.cause.clone(),
        contract,
        amount: options.amount,
    })
}

/// Pushes a claimed commit of the current folder to the gate, from which a runner service fetches it. A failed push is
/// only reported, because a runner that a person starts by hand can get the commit from elsewhere.
async fn push_claimed_commit(
    client: &Client,
    signer: &SubjectSigner,
    repository: &Name,
    commit: &str,
) -> Result<(), Failure> {
    let git = Git::in_folder(Path::new("."));
    let in_force = client.in_force().await?;
    let local = git.format().and_then(|format| Ok((git.resolve(commit, format)?, format)));
    // Push only if the repository has checks or a configured address. Otherwise the clone's remote may have no gate.
    let has_checks = in_force.constitution.checks.iter().any(|it| it.repository == *repository);
    let is_gated = has_checks || client.config().address_of(repository.as_str()).is_some();
    let remote = GatedRemote::find(client, signer, &in_force, &git, Some(repository), "");
    if let (Ok((commit, _)), Ok(remote)) = (local, remote)
        && is_gated
    {
        let scope = *client.signed_status().await?.scope();
        if let Err(failure) =
            push::store(&git, &remote, &[push::ImmutableRef::candidate(&commit)], signer.in_scope(scope))
        {
            client.reporter().notice(format!("a runner service cannot fetch the commit: {}", failure.text));
        }
    }
    Ok(())
}

/// The claim about a contract. Its value is the digest of what the verifier will find.
fn claim(
    mission: MissionNumber,
    arguments: &ClaimOptions,
    contract: &Contract,
    reporter: &Reporter,
) -> Result<StepClaim, Failure> {
    let commit = arguments.commit.as_deref();
    let commit = commit.map(|it| source::commit(it, ".", reporter)).transpose()?;
    let commit = commit.map(|(id, _)| id.to_string());
    // The journal has only a digest of the commit. The note names it for people and for `mission next`.
    let note = match (&commit, arguments.note.trim()) {
        (Some(commit), "") => format!("{COMMIT_NOTE}{commit}"),
        (Some(commit), note) => format!("{COMMIT_NOTE}{commit}: {note}"),
        (None, note) => note.to_owned(),
    };
    let note = text("--note", &note)?;
    let value = match (contract.method, commit) {
        (ProofMethod::Landing, ..) => {
            return Err(Failure::usage("the journal itself sees landings: use redlatch land --mission"));
        }
        (ProofMethod::Judgement, ..) => Digest::of(note.as_str().as_bytes()),
        (ProofMethod::Command, Some(commit)) => candidate(contract, &commit)?,
        (ProofMethod::Command, None) => {
            return Err(Failure::usage("name the tested commit with --commit, such as --commit HEAD"));
        }
        (ProofMethod::Readback, commit) => readback_value(mission, arguments, commit, contract)?,
    };
    let mut used = arguments.used.clone();
    used.push(contract.place.to_string());
    Ok(StepClaim { value, note, used: names("--used", &used)? })
}

/// The digest of what the runner will read for a `read` step. Refuses a claim that contradicts the contract, because no
/// runner can prove it.
fn readback_value(
    mission: MissionNumber,
    arguments: &ClaimOptions,
    commit: Option<String>,
    contract: &Contract,
) -> Result<Digest, Failure> {
    let content = match (commit, &arguments.file) {
        (Some(commit), _) => Some(commit.into_bytes()),
        (None, Some(file)) => Some(file::read_at_most(file, target::FILE_BYTES_MAX)?),
        (None, None) if arguments.absent => None,
        (None, None) => return Ok(target::expected_value(contract)),
    };
    let expected = &contract.expected;
    let result = target::result(content.as_deref(), expected);
    if result != *expected {
        let cause = format!("the claim says `{result}`, but the contract expects `{expected}`");
        return Err(hints::because(Refusal::NotProven, &cause)
            .hint(format!("once the target is as expected, run redlatch mission claim {}", mission.id())));
    }
    Ok(Digest::of(content.as_deref().unwrap_or_default()))
}

/// The value of a claim about this commit: the digest that the contract's verifier will find.
fn commit_value(contract: &Contract, commit: &str) -> Result<Digest, Failure> {
    match contract.method {
        ProofMethod::Command => candidate(contract, commit),
        _ => Ok(Digest::of(commit.trim().as_bytes())),
    }
}

/// The digest that a gate receipt has for this commit.
pub(crate) fn candidate(contract: &Contract, commit: &str) -> Result<Digest, Failure> {
    let bytes = hex::decode(commit.trim().to_ascii_lowercase()).ok();
    let bytes = bytes.filter(|bytes| matches!(bytes.len(), 20 | 32));
    let bytes =
        bytes.ok_or_else(|| Failure::usage("--commit is not a full object id").hint("git rev-parse prints one"))?;
    Ok(candidate_digest(&contract.place, &Bytes(bytes)))
}

struct AcceptedEvent {
    mission: MissionNumber,
    event_number: u64,
}

/// Takes the mission and the number of the new event from the journal's reply. A refusal becomes a failure.
fn accepted(submitted: SubmitOutcome) -> Result<AcceptedEvent, Failure> {
    match submitted.accepted().map_err(refused)? {
        Acceptance::Mission { mission, event_number } => Ok(AcceptedEvent { mission, event_number }),
        other => Err(unexpected_answer(&other)),
    }
}

pub(crate) fn changed(
    mission: MissionNumber,
    event_number: u64,
    result: &str,
    event: Option<EventId>,
) -> MissionChanged {
    MissionChanged {
        mission,
        result: result.to_owned(),
        head: event_number.into(),
        event_id: event.map(|it| it.to_string()),
    }
}

/// Submits a runner's evidence or a person's answer, which refers to the event `event_number`. Returns the number of
/// the event that records it.
///
/// If the command was already accepted once, the journal refuses the repeat, because the mission has a newer event or
/// has ended. So after such a refusal, this function checks whether the next event records this very command. It skips
/// events that leave a person's question unchanged, such as notes, because those can come before the answer.
pub(crate) async fn submit_once(
    client: &Client,
    command: &RawCommand,
    mission: MissionNumber,
    event_number: u64,
) -> Result<u64, Failure> {
    let submitted = client.submit(command).await?;
    let refusal = match submitted.accepted() {
        Ok(Acceptance::Mission { event_number, .. }) => return Ok(event_number),
        Ok(other) => return Err(unexpected_answer(&other)),
        Err(refusal) => refusal,
    };
    if matches!(refusal, Refusal::StaleHead | Refusal::UnknownMission) {
        // An ended mission has no state, so the number of its last event is unknown.
        let last =
            fetch_state(client, mission).await?.map_or(u64::MAX, |live| live.state.event_number.max(event_number + 1));
        for next in event_number + 1..=last {
            let (_, leaf) = client.leaf(&IndexKey::Mission { mission, event_number: next }).await?;
            if is_recorded(&leaf, command) {
                return Ok(next);
            } else if !closing::change_in(&leaf).is_some_and(|it| it.keeps_question()) {
                break;
            }
        }
    }
    Err(hints::refused_evidence_or_answer(client, mission, command, refusal).await)
}

/// Whether the leaf records exactly this command.
fn is_recorded(leaf: &[u8], command: &RawCommand) -> bool {
    let Ok(Event::Mission { record: event }) = Event::from_canonical(leaf) else {
        return false;
    };
    match (&event.basis, command) {
        (MissionBasis::Evidence(recorded), RawCommand::VerifyMission(sent)) => recorded == sent,
        (MissionBasis::Answer(recorded), RawCommand::AnswerMission(sent)) => recorded == sent,
        _ => false,
    }
}

/// Checks that a mission waits for a landing on this ref, before the landing is proposed. If `step` is given, the
/// mission must be at that step. Otherwise it can be at any step, or in a branch.
///
/// # Errors
/// [`Failure`] if the mission is at another step, or waits for something else.
pub(crate) async fn check_landing(
    client: &Client,
    mission: MissionNumber,
    step: Option<u64>,
    resource: ResourceId,
) -> Result<(), Failure> {
    let LiveMissionState { summary, state } = fetch_live_state(client, mission).await?;
    if let Some(step) = step {
        check_step(mission, &state, step)?;
    }
    let position = || hints::position(&summary, &state);
    let contract = state.current_contract();
    let contract = contract.ok_or_else(|| refused(Refusal::WrongState).hint(position()))?;
    if let Some(work) = state.current_work()
        && !work.workers.contains(&client.signer().await?.0.subject.subject_id)
    {
        let cause = "only a confirmed worker lands this step, after its checks and its review";
        return Err(hints::because(Refusal::Unauthorized, cause).hint(position()));
    }
    if contract.landing == Some(resource) {
        return Ok(());
    }
    let hint = match contract.landing {
        Some(_) => format!(
            "the current contract of {id} is about another ref: redlatch mission next {id} names it",
            id = mission.id()
        ),
        None => position(),
    };
    Err(refused(Refusal::StaleScope).hint(hint))
}

/// Checks that a step is the current position of a mission.
fn check_step(mission: MissionNumber, state: &Mission, step: u64) -> Result<(), Failure> {
    let in_branch = state.path.last().is_some_and(|it| it.branch.is_some());
    let current = state.current_step().and_then(|it| u64::try_from(it).ok());
    if !in_branch && current.map(|it| it + 1) == Some(step) {
        return Ok(());
    }
    let text = format!("step {step} is not the current position of mission {}", mission.id());
    Err(Failure::new(ExitCode::Refused, text).hint(format!("run redlatch mission next {}", mission.id())))
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::Text;

    use super::*;

    #[test]
    fn a_mission_is_written_with_or_without_its_letter() {
        for text in ["m7", "7", " m7\n"] {
            assert_eq!(parse_number(text), Ok(MissionNumber(7)), "{text:?}");
        }
        for text in ["", "m", "M7", "m-1", "mission"] {
            assert!(parse_number(text).is_err(), "{text:?}");
        }
    }

    fn contract(method: ProofMethod) -> Contract {
        Contract {
            phase: StepPhase::Work,
            claim: Text::lossy("it is true"),
            method,
            place: "demo".parse().expect("a name"),
            target: Text::lossy("make test"),
            expected: Text::lossy(target::ABSENT),
            verifiers: Vec::new(),
            task: None,
            terms: Default::default(),
        }
    }

    fn claim_options(commit: Option<&str>, absent: bool) -> ClaimOptions {
        ClaimOptions {
            commit: commit.map(str::to_owned),
            file: None,
            absent,
            note: "see the log".to_owned(),
            used: Vec::new(),
        }
    }

    #[test]
    fn a_claim_has_the_digest_that_the_verifier_will_find() {
        let claim = |options: &ClaimOptions, contract: &Contract| {
            claim(MissionNumber(1), options, contract, &Reporter::default())
        };
        let commit = "1a".repeat(20);
        let command = contract(ProofMethod::Command);
        let claimed = claim(&claim_options(Some(&commit), false), &command).expect("complete");
        assert_eq!(claimed.value, candidate(&command, &commit).expect("a commit"));
        assert_eq!(claimed.used, std::slice::from_ref(&command.place));
        let named = facts::claimed_commit(&claimed, &command);
        assert_eq!(named, Some(commit.as_str()));
        let readback = contract(ProofMethod::Readback);
        let absent = claim(&claim_options(None, true), &readback).expect("complete");
        assert_eq!(absent.value, Digest::of(b""));
        for (options, contract) in [
            (claim_options(None, false), &command),
            (claim_options(Some("1a"), false), &command),
            (claim_options(None, false), &contract(ProofMethod::Landing)),
        ] {
            let failure = claim(&options, contract).expect_err("incomplete");
            assert_eq!(failure.code, ExitCode::Usage, "{failure}");
        }
    }
}
