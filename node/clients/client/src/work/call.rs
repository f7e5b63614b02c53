//! Guarded calls: asks an effector for one of its actions, and gets the output.
//!
//! ```text
//!   effector: arguments checked, inputs kept ─▶ freeze the call ─▶ decision ─▶ the effector runs it ─▶ outcome, output
//! ```
//!
//! The client first sends the arguments and input files to the effector, which checks them, stores the files, and
//! returns the record to propose.
//!
//! The client stores nothing. If a wait is interrupted, the call is not withdrawn, and the intent's digest is enough to
//! continue waiting.

mod effector;
pub mod preview;
mod repeats;
pub(crate) mod transfer;

use std::path::PathBuf;
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::file;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::IndexKey;
use redlatch_proto::v1;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::CALL_INPUT_BYTES_MAX;
use redlatch_types::records::{
    ActionPayload, AuthorityVariant, CallPayload, ExternalResource, GuardedCall, ResourceRef, Text,
};
use redlatch_types::{Bytes, Canonical, Digest, EventId, IntentDigest, Name, Refusal};

use crate::answer::{Actions, CallOutcomeView, DefinedAction, EventView, IntentReport};
use crate::client::request::RequestContent;
use crate::client::{Client, SubjectSigner, TIME_LIMIT_MAX};
use crate::failure::{Failure, FailureWithAnswer, refused, unexpected_answer};
use crate::follow_up::FollowUp;
use crate::govern::propose::{ProposalOptions, waiting_intent};
use crate::in_force::InForce;
use crate::intent;
use crate::intent::frozen::fetch_intent;
use effector::Effector;

pub use redlatch_gate::rules::binding::call_of;

/// The shortest and the longest pause between two polls of a call's state. The pause grows during the wait.
const POLL_INTERVALS: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(1)];
/// How long the search for an earlier call may take.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);
/// The states of an intent in which a call has not ended yet.
const OPEN_STATES: [&str; 5] = ["undecided", "authorized", "prepared", "committed", "claimed"];

/// A request for one action of an effector.
#[derive(Clone, Debug, Default)]
pub struct CallRequest {
    /// The action's name.
    pub action: String,
    /// The effector's realm. Default: the only realm that has the action.
    pub realm: Option<Name>,
    /// Names and values. The journal keeps them for ever, so they must contain no secret.
    pub arguments: Vec<(String, String)>,
    /// Names and paths of the input files.
    pub inputs: Vec<(String, PathBuf)>,
    /// Event id of an earlier attempt: get its intent instead of proposing again.
    pub event_id: Option<EventId>,
    /// Whether the caller has generated `event_id` only for this attempt. It matters if the same call is still open. If
    /// this is set, or if there is no event id, the request continues the open call. Otherwise the request is refused,
    /// because the caller's chosen id would then identify no call.
    pub is_event_id_generated: bool,
    /// The first run, or another one.
    pub run: CallRun,
}

/// Which run of a call the caller asks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CallRun {
    /// The first run. The journal refuses a repeat, if the action's definition says so.
    #[default]
    First,
    /// A further run, although the same call may already be done. Persons decide.
    Again,
}

/// A call whose intent is frozen.
#[derive(Clone, Copy, Debug)]
pub struct ProposedCall {
    /// Digest of its intent.
    pub intent: IntentDigest,
    /// The event id that finds the call again.
    pub event_id: EventId,
}

impl CallOutcomeView {
    /// Whether the call has not ended yet.
    pub fn is_open(&self) -> bool {
        OPEN_STATES.contains(&self.state.as_str())
    }

    /// Whether it waits for the decision of persons.
    pub fn waits_for_persons(&self) -> bool {
        self.state == "undecided" && self.decided_by == AuthorityVariant::Human.to_string()
    }
}

impl Client {
    /// Lists the actions of all effectors whose realms this subject may use.
    pub async fn actions(&self) -> Result<Actions, Failure> {
        let client = &self.for_call().await?;
        let (signer, rules) = client.signer().await?;
        Ok(actions(client, &rules, &realms(&signer, &rules)).await)
    }

    /// Gives the effector the inputs, and freezes the call.
    ///
    /// # Errors
    /// [`FailureWithAnswer`] if the effector or the journal refuses the call. After [`Refusal::RepeatedCall`],
    /// the error's answer describes the earlier call, with its output if this subject may read that.
    pub async fn propose_call(&self, call: &CallRequest) -> Result<ProposedCall, FailureWithAnswer<CallOutcomeView>> {
        let client = &self.for_call().await?;
        let proposed = propose(client, call).await;
        proposed.map_err(|failed| FailureWithAnswer {
            failure: client.with_event_id(failed.failure),
            answer: failed.answer,
        })
    }

    /// The proposer's last earlier call with the same resource, action, arguments and inputs. This is only advice: it
    /// searches the recent leaves of one node, and is `None` if that fails.
    pub async fn repeated_call(&self, intent: IntentDigest) -> Option<IntentDigest> {
        // For the freeze of a call: the intent's digest, and the parts that must be equal in a repeat.
        let content = |event: &Event| {
            let Event::Frozen { digest, intent: frozen, .. } = event else { return None };
            let CallPayload { swap, call } = frozen.payload.call()?.clone();
            Some((
                *digest,
                (frozen.proposer_subject_id.clone(), swap.resource, call.action, call.arguments, call.inputs),
            ))
        };
        let search = async {
            let client = self.for_call().await.ok()?.with_reporter(Default::default());
            let (position, leaf) = client.leaf(&IndexKey::Frozen(intent)).await.ok()?;
            let (_, this_call) = content(&Event::from_canonical(&leaf).ok()?)?;
            client
                .search_back(position, |event| {
                    content(event).and_then(|(id, other)| (other == this_call).then_some(id))
                })
                .await
        };
        world::timeout(SEARCH_TIMEOUT, search).await.ok()?
    }

    /// Proposes a call, and waits for its end. [`Client::propose_call`] describes a refused repeat.
    pub async fn call(
        &self,
        call: &CallRequest,
        wait: Duration,
    ) -> Result<CallOutcomeView, FailureWithAnswer<CallOutcomeView>> {
        let ProposedCall { intent, event_id } = self.propose_call(call).await?;
        self.reporter().notice(format!("intent {intent}"));
        let repeats = self.repeated_call(intent).await.map(|it| it.to_string());
        if let Some(earlier) = &repeats {
            self.reporter()
                .notice(format!("this is a second call: the same call has ended before, as intent {earlier}"));
        }
        let with_repeats = |view| CallOutcomeView { repeats: repeats.clone(), ..view };
        self.await_call(intent, wait).await.map(with_repeats).map_err(|mut failed| {
            failed.answer = failed.answer.map(|view| Box::new(with_repeats(*view)));
            // Give the caller the event id. Repeating the command without it could run the call a second time.
            failed.failure.event_id = Some(event_id);
            failed.failure.is_repeat = call.event_id == Some(event_id);
            failed
        })
    }

    /// Waits for the end of a call, and fetches its output. If the call has not ended after `wait`, the error's answer
    /// has its current state.
    ///
    /// # Errors
    /// [`FailureWithAnswer`] unless the call is done.
    pub async fn await_call(
        &self,
        intent: IntentDigest,
        wait: Duration,
    ) -> Result<CallOutcomeView, FailureWithAnswer<CallOutcomeView>> {
        let until = Monotonic::now().plus(wait.min(TIME_LIMIT_MAX));
        let mut pause = POLL_INTERVALS[0];
        let mut shown_state = String::new();
        let wait_command = format!("redlatch effect wait {intent}");
        loop {
            let report = match current_report(self, intent).await {
                Err(failure) if failure.code == ExitCode::Unavailable && Monotonic::now() < until => {
                    world::sleep(POLL_INTERVALS[1]).await;
                    continue;
                }
                Err(failure) if failure.code == ExitCode::Unavailable => {
                    return Err(failure.hint(wait_command).into());
                }
                report => report?,
            };
            let view = outcome_view(&report);
            if !view.is_open() {
                return finish(self, intent, &report, view).await;
            }
            if Monotonic::now() >= until {
                let failure =
                    Failure::new(ExitCode::Unavailable, format!("the call has not ended yet: {}", view.detail));
                return FailureWithAnswer::unless(Some(failure.hint(format!("it goes on: {wait_command}"))), view);
            }
            if shown_state != view.state {
                shown_state.clone_from(&view.state);
                let approve = FollowUp::Approve { intent, others: 0, kind: self.genesis.kind };
                self.reporter().notice(if view.waits_for_persons() {
                    format!("waiting for persons: {approve}")
                } else {
                    format!("{}: {}", view.state, view.detail)
                });
            }
            world::sleep(pause).await;
            pause = (pause * 3 / 2).min(POLL_INTERVALS[1]);
        }
    }
}

/// The realms in the subject's scopes that have an effector.
fn realms(signer: &SubjectSigner, rules: &InForce) -> Vec<Name> {
    let scopes = signer.subject.scopes.iter();
    scopes.filter(|realm| rules.effector_address(realm).is_some()).cloned().collect()
}

async fn actions(client: &Client, rules: &InForce, realms: &[Name]) -> Actions {
    let questions = realms.iter().map(|realm| async move {
        let effector = Effector::of(client, rules, realm).await?;
        effector.ask(|mut connection| async move { connection.actions(v1::ActionsRequest {}).await }).await
    });
    let by_name = |texts: Vec<v1::NamedText>| texts.into_iter().map(|named| (named.name, named.text)).collect();
    let mut all = Actions { actions: Vec::new(), unanswered: Default::default() };
    for (realm, answer) in realms.iter().zip(join_all(questions).await) {
        match answer {
            Ok(answer) => all.actions.extend(answer.actions.into_iter().map(|action| DefinedAction {
                action: action.name,
                realm: realm.to_string(),
                about: action.about,
                resource: format!("{realm}:{}", action.path),
                arguments: by_name(action.arguments),
                inputs: by_name(action.inputs),
            })),
            Err(failure) => {
                all.unanswered.insert(realm.to_string(), failure.text);
            }
        }
    }
    all
}

/// The realm for a call: the one that the caller has named, or else the only realm that can have the action. A realm
/// whose effector does not answer is not ruled out, because it may have the action too.
async fn realm_of(
    client: &Client,
    signer: &SubjectSigner,
    rules: &InForce,
    call: &CallRequest,
) -> Result<Name, Failure> {
    let mut realms = realms(signer, rules);
    if let Some(named) = &call.realm {
        realms.retain(|it| it == named);
    }
    if realms.len() > 1 {
        let listed = actions(client, rules, &realms).await;
        let may_have_action = |realm: &str| {
            listed.unanswered.contains_key(realm)
                || listed.actions.iter().any(|defined| defined.realm == realm && defined.action == call.action)
        };
        realms.retain(|it| may_have_action(it.as_str()));
    }
    match &realms[..] {
        [only] => Ok(only.clone()),
        [] => Err(Failure::usage(format!("no effector has this action for {}", signer.subject.subject_id))
            .hint("redlatch effect actions lists the actions; docs/guides/calls.md says how to add an effector")),
        _ => Err(Failure::usage("several effectors may have this action").hint("name the realm with --realm")),
    }
}

/// Reads the input files, and builds the request that stages the call.
fn read_inputs(call: &CallRequest) -> Result<v1::StageRequest, Failure> {
    let mut inputs = Vec::new();
    let mut bytes_left = CALL_INPUT_BYTES_MAX;
    for (name, path) in &call.inputs {
        let content =
            file::read_at_most(path, bytes_left).map_err(|error| Failure { code: ExitCode::Usage, ..error.into() })?;
        bytes_left = bytes_left.saturating_sub(content.len() as u64);
        inputs.push(v1::NamedFile { name: name.clone(), content });
    }
    let arguments = call.arguments.iter().cloned().map(|(name, text)| v1::NamedText { name, text });
    Ok(v1::StageRequest { action: call.action.clone(), arguments: arguments.collect(), inputs })
}

/// What the caller asks for, in a fixed order. Its digest shows whether a reused event id belongs to the same request.
fn content(call: &CallRequest, staged: &v1::StageRequest) -> RequestContent {
    let mut arguments = Vec::from_iter(call.arguments.iter().map(|(name, value)| format!("{name}={value}")));
    let mut inputs =
        Vec::from_iter(staged.inputs.iter().map(|input| format!("{}={}", input.name, Digest::of(&input.content))));
    arguments.sort();
    inputs.sort();
    RequestContent::of("effect call")
        .text("action", &call.action)
        .texts("realm", &call.realm)
        .texts("arguments", arguments)
        .texts("inputs", inputs)
        .unless("again", call.run == CallRun::Again, "false")
}

async fn propose(client: &Client, call: &CallRequest) -> Result<ProposedCall, FailureWithAnswer<CallOutcomeView>> {
    let (signer, rules) = client.signer().await?;
    let staged = read_inputs(call)?;
    let (request, earlier_outcome) = client.request(&signer, call.event_id, content(call, &staged).digest()?).await?;
    let reply = match earlier_outcome {
        Some(earlier_outcome) => earlier_outcome.accepted(),
        None => {
            rules.check_not_held()?;
            let realm = realm_of(client, &signer, &rules, call).await?;
            let StagedCall { resource, record } = stage(&Effector::of(client, &rules, &realm).await?, &staged).await?;
            let staged = GuardedCall { is_again: call.run == CallRun::Again, ..record };
            let asked = on_current_head(client, resource, staged).await?;
            let payload = ActionPayload::Call(Box::new(asked.clone()));
            if let Some((intent, event_id)) = waiting_intent(client, &signer, &rules, &payload).await? {
                return Ok(continue_open_call(client, call, ProposedCall { intent, event_id })?);
            }
            let now = client.signed_status().await.map_err(Failure::from)?.record().state_time;
            let proposal = intent::proposal(&signer, &rules, payload, None, now)?;
            let reply =
                intent::submit(client, &signer, proposal, &request, ProposalOptions::default().ttl).await?.accepted();
            if reply == Err(Refusal::RepeatedCall) {
                let open = repeats::own_open_call(client, &signer.subject.subject_id, &asked).await?;
                return Ok(continue_open_call(client, call, open)?);
            }
            reply
        }
    };
    match reply.map_err(refused)? {
        Acceptance::Frozen(digest) => Ok(ProposedCall { intent: digest, event_id: request.event }),
        other => Err(unexpected_answer(&other).into()),
    }
}

/// Returns the caller's own open call, so that the request waits for it instead of proposing again. Refuses the request
/// if the caller has chosen an event id, which asks for a new call.
fn continue_open_call(client: &Client, call: &CallRequest, open: ProposedCall) -> Result<ProposedCall, Failure> {
    let intent = open.intent;
    if call.event_id.is_some() && !call.is_event_id_generated {
        let text = format!("the same call is still open, as intent {intent}");
        return Err(Failure::of_refusal(Refusal::ResourceReserved, text)
            .hint(format!("wait for that call: redlatch effect wait {intent}")));
    }
    client.reporter().notice("the same call is still open, so it is not proposed again");
    Ok(open)
}

struct StagedCall {
    /// What the call changes.
    resource: ExternalResource,
    record: GuardedCall,
}

/// Sends the arguments and inputs to the effector.
async fn stage(effector: &Effector, request: &v1::StageRequest) -> Result<StagedCall, Failure> {
    let staged = effector.ask(|mut connection| {
        let request = request.clone();
        async move { connection.stage(request).await }
    });
    let staged = staged.await?;
    let (Ok(call), Ok(path)) = (GuardedCall::from_canonical(&staged.call), Text::new(&staged.path)) else {
        return Err(Failure::new(ExitCode::Error, "cannot read the effector's answer")
            .hint("install the same version of redlatch as on the effector"));
    };
    Ok(StagedCall { resource: ExternalResource { realm: effector.realm.clone(), path }, record: call })
}

async fn on_current_head(
    client: &Client,
    resource: ExternalResource,
    call: GuardedCall,
) -> Result<CallPayload, Failure> {
    let id = ResourceRef::External(resource.clone()).id();
    let head = client.ask(async |left| client.nodes.resource(id, left).await).await?.head;
    Ok(CallPayload::new(resource, Bytes(head.unwrap_or_default()), call))
}

/// Fetches the report on a call's intent from a node that has caught up.
pub(crate) async fn current_report(client: &Client, intent: IntentDigest) -> Result<IntentReport, Failure> {
    let fetch_report = async || {
        let client = client.for_call().await?;
        // A node that answers this has caught up. The following questions go to the same node.
        client.signed_status().await?;
        client.intent(intent).await
    };
    // Fetch a refusal twice. A report is assembled from several answers. If the call ends between them, its own outcome
    // looks as if another action had moved the resource's head.
    match fetch_report().await? {
        report if report.state == "refused" => fetch_report().await,
        report => Ok(report),
    }
}

/// Extracts the state of a call from the report on its intent. If a node shows an outcome without a proof, the call is
/// treated as still claimed.
pub(crate) fn outcome_view(report: &IntentReport) -> CallOutcomeView {
    let mut view = CallOutcomeView {
        intent: report.intent.clone(),
        state: report.state.clone(),
        decided_by: report.decision.decided_by.clone(),
        detail: report.summary.clone(),
        exit_code: None,
        output_digest: None,
        output: None,
        repeats: None,
    };
    let reported = report.leaves.iter().find(|shown| {
        matches!(shown.leaf.event_view, EventView::EffectReported { .. } | EventView::EffectResolved { .. })
    });
    match reported.map(|shown| (shown.proven, &shown.leaf.event_view)) {
        Some((true, EventView::EffectReported { outcome, detail, exit_code, output_digest, .. })) => {
            view.exit_code = *exit_code;
            view.output_digest = output_digest.clone();
            // After a stop with a rollback, the state describes the rollback. The outcome's detail would not fit it.
            if *outcome == view.state {
                view.detail.clone_from(detail);
            }
        }
        Some((true, _)) | None => {}
        Some((false, _)) => {
            view.state = "claimed".to_owned();
            view.detail = "a node shows an outcome without its proof".to_owned();
        }
    }
    view
}

/// Adds the output to a call that has ended. Returns an error unless the call is done.
async fn finish(
    client: &Client,
    intent: IntentDigest,
    report: &IntentReport,
    mut view: CallOutcomeView,
) -> Result<CallOutcomeView, FailureWithAnswer<CallOutcomeView>> {
    let client = &client.for_call().await?;
    let frozen = fetch_intent(client, intent).await?;
    let realm = &call_of(&frozen)
        .ok_or_else(|| Failure::usage("this intent is no call").hint("redlatch intent show describes it"))?
        .swap
        .resource
        .realm;
    if let Some(digest) = &view.output_digest {
        let output =
            async { Effector::of(client, &client.in_force().await?, realm).await?.output(intent, digest).await };
        match output.await {
            Ok(output) => view.output = Some(output),
            // Missing output does not change the outcome. An error here could make the caller run the call again.
            Err(failure) => view.detail += &format!("; no output: {}", failure.text),
        }
    }
    let text = format!("{}: {}", view.state, view.detail);
    let failure = match view.state.as_str() {
        "done" => return Ok(view),
        "outcome_unknown" | "being_undone" | "not_undone" => Failure::new(ExitCode::Indeterminate, text),
        "withheld" => Failure::of_refusal(Refusal::RedLatched, text),
        _ => Failure {
            refusal: report.decision.refusal.as_ref().and_then(|it| it.parse().ok()),
            ..Failure::new(ExitCode::Refused, text)
        },
    };
    if view.state == "refused" {
        // Withdraw the intent, or a repeat of the call would find it until it expires. A failure is ignored, because
        // only the proposer may withdraw it.
        client
            .with_reporter(Default::default())
            .withdraw(intent, &view.detail, None)
            .await
            .ignore("the journal refuses it if the intent has ended or is not ours");
    }
    FailureWithAnswer::unless(Some(Failure { hint: report.next.clone(), ..failure }), view)
}
