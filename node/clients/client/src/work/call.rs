//! Guarded calls: asks an effector for one of its actions, and gets the output.
//!
//! ```text
//!   effector: arguments checked, inputs kept ─▶ freeze the call ─▶ decision ─▶ the effector runs it ─▶ outcome, output
//! ```
//!
//! The client keeps nothing. An interrupted wait withdraws nothing, and the intent's digest is enough to continue it.

mod effector;
pub mod preview;
mod repeats;
pub(crate) mod transfer;

use std::path::PathBuf;
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::exit::ExitCode;
use redlatch_base::file;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::IndexKey;
use redlatch_proto::v1;
use redlatch_types::event::{Accepted, Event};
use redlatch_types::limits::CALL_INPUT_BYTES_MAX;
use redlatch_types::records::{
    ActionPayload, AuthorityVariant, CallPayload, CallV1, ExternalResource, ResourceRef, Text,
};
use redlatch_types::{Bytes, Canonical, Digest, EventId, IntentDigest, Name, Refusal};

use crate::answer::{Actions, Called, DefinedAction, EventView, IntentReport};
use crate::client::request::Content;
use crate::client::{Client, Signer, TIME_LIMIT_MAX};
use crate::failure::{Failure, Unsuccessful, refused, unexpected_answer};
use crate::follow_up::FollowUp;
use crate::govern::propose::{Terms, waiting_intent};
use crate::in_force::InForce;
use crate::intent;
use crate::intent::frozen::fetch_intent;
use effector::Effector;

pub use redlatch_gate::rules::binding::call_of;

/// The pause between two looks at a call grows from the first to the second.
const POLL_INTERVALS: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(1)];
/// How long the search for an earlier call may take.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);
/// The states of an intent in which a call goes on.
const OPEN_STATES: [&str; 5] = ["undecided", "authorized", "prepared", "committed", "claimed"];

/// A request for one action of an effector.
#[derive(Clone, Debug, Default)]
pub struct Call {
    /// The action's name.
    pub action: String,
    /// The effector's realm. Default: the only one that has the action.
    pub realm: Option<Name>,
    /// Names and values. The journal keeps them for ever, so they must contain no secret.
    pub arguments: Vec<(String, String)>,
    /// Names and paths of the input files.
    pub inputs: Vec<(String, PathBuf)>,
    /// Event id of an earlier attempt: get its intent instead of proposing again.
    pub event_id: Option<EventId>,
    /// Whether the caller has generated `event_id` only for this attempt. Such a request continues the same call if that is
    /// still open, like one without an event id. Otherwise it is refused then, because the id would name no call.
    pub is_event_id_generated: bool,
}

/// Which run of a call the caller asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Run {
    /// The first one. The journal refuses a repeat, if the action's definition says so.
    First,
    /// Another one, although the same call may be done. Persons decide.
    Again,
}

impl Called {
    /// Whether the call goes on.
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

    /// Gives the effector the inputs, and freezes the call. Returns its intent, and the event id that finds it again.
    ///
    /// # Errors
    /// [`Failure`] if the effector or the journal refuses the call.
    pub async fn propose_call(&self, call: &Call) -> Result<(IntentDigest, EventId), Failure> {
        Ok(self.propose_run(call, Run::First).await?)
    }

    /// Like [`Client::propose_call`], for the first run or another one.
    ///
    /// # Errors
    /// [`Unsuccessful`] if the effector or the journal refuses the call. After [`Refusal::RepeatedCall`], its answer is
    /// about the earlier call, and has the output if this subject may read it.
    pub async fn propose_run(&self, call: &Call, run: Run) -> Result<(IntentDigest, EventId), Unsuccessful<Called>> {
        let client = &self.for_call().await?;
        let proposed = propose(client, call, run).await;
        proposed.map_err(|it| Unsuccessful { failure: client.with_event_id(it.failure), answer: it.answer })
    }

    /// The proposer's last earlier call with the same resource, action, arguments and inputs. This is only advice: it
    /// searches the recent leaves of one node, and is `None` if that fails.
    pub async fn repeated_call(&self, intent: IntentDigest) -> Option<IntentDigest> {
        let content = |event: &Event| {
            let Event::Frozen(digest, _, frozen, _) = event else { return None };
            let CallPayload { swap, call } = frozen.payload.call()?.clone();
            let call = call.without_marks();
            Some((
                *digest,
                (frozen.proposer_subject_id.clone(), swap.resource, call.action, call.arguments, call.inputs),
            ))
        };
        let search = async {
            let client = self.for_call().await.ok()?.with_reporter(Default::default());
            let (position, leaf) = client.leaf(&IndexKey::Frozen(intent)).await.ok()?;
            let (_, own) = content(&Event::from_canonical(&leaf).ok()?)?;
            client.search_back(position, |it| content(it).and_then(|(id, other)| (other == own).then_some(id))).await
        };
        world::timeout(SEARCH_TIMEOUT, search).await.ok()?
    }

    /// Proposes a call, and waits for its end.
    pub async fn call(&self, call: &Call, wait: Duration) -> Result<Called, Unsuccessful<Called>> {
        self.call_run(call, Run::First, wait).await
    }

    /// Like [`Client::call`], for the first run or another one. [`Client::propose_run`] describes a refused repeat.
    pub async fn call_run(&self, call: &Call, run: Run, wait: Duration) -> Result<Called, Unsuccessful<Called>> {
        let (intent, event_id) = self.propose_run(call, run).await?;
        self.reporter().notice(format!("intent {intent}"));
        let repeats = self.repeated_call(intent).await.map(|it| it.to_string());
        if let Some(earlier) = &repeats {
            self.reporter()
                .notice(format!("this is a second call: the same call has ended before, as intent {earlier}"));
        }
        let marked = |called| Called { repeats: repeats.clone(), ..called };
        self.await_call(intent, wait).await.map(marked).map_err(|mut it| {
            it.answer = it.answer.map(|called| Box::new(marked(*called)));
            // A repeat without this id may be a second call.
            it.failure.event_id = Some(event_id);
            it.failure.is_repeat = call.event_id == Some(event_id);
            it
        })
    }

    /// Waits for the end of a call, and fetches its output. After `wait`, the answer says how far the call is.
    ///
    /// # Errors
    /// [`Unsuccessful`] unless the call is done.
    pub async fn await_call(&self, intent: IntentDigest, wait: Duration) -> Result<Called, Unsuccessful<Called>> {
        let until = Monotonic::now().plus(wait.min(TIME_LIMIT_MAX));
        let mut pause = POLL_INTERVALS[0];
        let mut shown = String::new();
        let again = format!("redlatch effect wait {intent}");
        loop {
            let report = match current_report(self, intent).await {
                Err(failure) if failure.code == ExitCode::Unavailable && Monotonic::now() < until => {
                    world::sleep(POLL_INTERVALS[1]).await;
                    continue;
                }
                Err(failure) if failure.code == ExitCode::Unavailable => {
                    return Err(failure.hint(again).into());
                }
                report => report?,
            };
            let called = called(&report);
            if !called.is_open() {
                return finish(self, intent, &report, called).await;
            }
            if Monotonic::now() >= until {
                let failure =
                    Failure::new(ExitCode::Unavailable, format!("the call has not ended yet: {}", called.detail));
                return Unsuccessful::unless(Some(failure.hint(format!("it goes on: {again}"))), called);
            }
            if shown != called.state {
                shown.clone_from(&called.state);
                let approve = FollowUp::Approve { intent, others: 0, kind: self.genesis.kind };
                self.reporter().notice(if called.waits_for_persons() {
                    format!("waiting for persons: {approve}")
                } else {
                    format!("{}: {}", called.state, called.detail)
                });
            }
            world::sleep(pause).await;
            pause = (pause * 3 / 2).min(POLL_INTERVALS[1]);
        }
    }
}

fn realms(signer: &Signer, rules: &InForce) -> Vec<Name> {
    let scopes = signer.subject.scopes.iter();
    scopes.filter(|it| rules.effector_address(it).is_some()).cloned().collect()
}

async fn actions(client: &Client, rules: &InForce, realms: &[Name]) -> Actions {
    let questions = realms.iter().map(|realm| async move {
        let effector = Effector::of(client, rules, realm).await?;
        effector.ask(|mut it| async move { it.actions(v1::ActionsRequest {}).await }).await
    });
    let by_name = |texts: Vec<v1::NamedText>| texts.into_iter().map(|it| (it.name, it.text)).collect();
    let mut all = Actions { actions: Vec::new(), unanswered: Default::default() };
    for (realm, answer) in realms.iter().zip(join_all(questions).await) {
        match answer {
            Ok(answer) => all.actions.extend(answer.actions.into_iter().map(|it| DefinedAction {
                action: it.name,
                realm: realm.to_string(),
                about: it.about,
                resource: format!("{realm}:{}", it.path),
                arguments: by_name(it.arguments),
                inputs: by_name(it.inputs),
            })),
            Err(failure) => {
                all.unanswered.insert(realm.to_string(), failure.text);
            }
        }
    }
    all
}

/// The realm that the caller means. An effector that does not answer may have the action too.
async fn realm_of(client: &Client, (signer, rules): (&Signer, &InForce), call: &Call) -> Result<Name, Failure> {
    let mut realms = realms(signer, rules);
    if let Some(named) = &call.realm {
        realms.retain(|it| it == named);
    }
    if realms.len() > 1 {
        let listed = actions(client, rules, &realms).await;
        let has_it = |realm: &str| {
            listed.unanswered.contains_key(realm)
                || listed.actions.iter().any(|it| it.realm == realm && it.action == call.action)
        };
        realms.retain(|it| has_it(it.as_str()));
    }
    match &realms[..] {
        [only] => Ok(only.clone()),
        [] => Err(Failure::usage(format!("no effector has this action for {}", signer.subject.subject_id))
            .hint("redlatch effect actions lists the actions; docs/guides/calls.md says how to add an effector")),
        _ => Err(Failure::usage("several effectors may have this action").hint("name the realm with --realm")),
    }
}

fn read_inputs(call: &Call) -> Result<v1::StageRequest, Failure> {
    let mut inputs = Vec::new();
    let mut left = CALL_INPUT_BYTES_MAX;
    for (name, path) in &call.inputs {
        let content = file::read_at_most(path, left).map_err(|it| Failure { code: ExitCode::Usage, ..it.into() })?;
        left = left.saturating_sub(content.len() as u64);
        inputs.push(v1::NamedFile { name: name.clone(), content });
    }
    let arguments = call.arguments.iter().cloned().map(|(name, text)| v1::NamedText { name, text });
    Ok(v1::StageRequest { action: call.action.clone(), arguments: arguments.collect(), inputs })
}

fn content(call: &Call, run: Run, staged: &v1::StageRequest) -> Content {
    let mut arguments = Vec::from_iter(call.arguments.iter().map(|(name, value)| format!("{name}={value}")));
    let mut inputs = Vec::from_iter(staged.inputs.iter().map(|it| format!("{}={}", it.name, Digest::of(&it.content))));
    arguments.sort();
    inputs.sort();
    Content::of("effect call")
        .text("action", &call.action)
        .texts("realm", &call.realm)
        .texts("arguments", arguments)
        .texts("inputs", inputs)
        .unless("again", run == Run::Again, "false")
}

async fn propose(client: &Client, call: &Call, run: Run) -> Result<(IntentDigest, EventId), Unsuccessful<Called>> {
    let (signer, rules) = client.signer().await?;
    let staged = read_inputs(call)?;
    let (request, first) = client.request(&signer, call.event_id, content(call, run, &staged).digest()?).await?;
    let reply = match first {
        Some(first) => first.accepted(),
        None => {
            let realm = realm_of(client, (&signer, &rules), call).await?;
            let (resource, staged) = stage(&Effector::of(client, &rules, &realm).await?, &staged).await?;
            let asked = on_current_head(client, resource, repeats::marked(&staged, run, rules.feature_level)?).await?;
            let payload = ActionPayload::Call(Box::new(asked.clone()));
            if let Some(open) = waiting_intent(client, (&signer, &rules), &payload).await? {
                return Ok(continued(client, call, open)?);
            }
            let now = client.signed_status().await.map_err(Failure::from)?.record().state_time;
            let proposal = intent::proposal(&signer, &rules, payload, None, now)?;
            let reply = intent::submit(client, &signer, proposal, &request, Terms::default().ttl).await?.accepted();
            if reply == Err(Refusal::RepeatedCall) {
                let open = repeats::own_open_call(client, &signer.subject.subject_id, &asked).await?;
                return Ok(continued(client, call, open)?);
            }
            reply
        }
    };
    match reply.map_err(refused)? {
        Accepted::Frozen(digest) => Ok((digest, request.event)),
        other => Err(unexpected_answer(&other).into()),
    }
}

/// Lets a request wait for the caller's own open call, unless the caller has chosen an event id for a new one.
fn continued(client: &Client, call: &Call, open: (IntentDigest, EventId)) -> Result<(IntentDigest, EventId), Failure> {
    let (intent, _) = open;
    if call.event_id.is_some() && !call.is_event_id_generated {
        let text = format!("the same call is still open, as intent {intent}");
        return Err(Failure::of_refusal(Refusal::ResourceReserved, text)
            .hint(format!("wait for that call: redlatch effect wait {intent}")));
    }
    client.reporter().notice("the same call is still open, so it is not proposed again");
    Ok(open)
}

async fn stage(effector: &Effector, request: &v1::StageRequest) -> Result<(ExternalResource, CallV1), Failure> {
    let staged = effector.ask(|mut it| {
        let request = request.clone();
        async move { it.stage(request).await }
    });
    let staged = staged.await?;
    let (Ok(call), Ok(path)) = (CallV1::from_canonical(&staged.call), Text::new(&staged.path)) else {
        return Err(Failure::new(ExitCode::Error, "cannot read the effector's answer")
            .hint("install the same version of redlatch as on the effector"));
    };
    Ok((ExternalResource { realm: effector.realm.clone(), path }, call))
}

async fn on_current_head(client: &Client, resource: ExternalResource, call: CallV1) -> Result<CallPayload, Failure> {
    let id = ResourceRef::External(resource.clone()).id();
    let head = client.ask(async |left| client.nodes.resource(id, left).await).await?.head;
    Ok(CallPayload::new(resource, Bytes(head.unwrap_or_default()), call))
}

/// What has happened to a call, by a node that is not behind.
pub(crate) async fn current_report(client: &Client, intent: IntentDigest) -> Result<IntentReport, Failure> {
    let look = async || {
        let client = client.for_call().await?;
        // The node that answers has caught up, and gets the next questions.
        client.signed_status().await?;
        client.intent(intent).await
    };
    // A report has parts of several moments. The call's own outcome can then look like a moved head.
    match look().await? {
        report if report.state == "refused" => look().await,
        report => Ok(report),
    }
}

/// How far a call is. An outcome counts only with its proof.
pub(crate) fn called(report: &IntentReport) -> Called {
    let mut called = Called {
        intent: report.intent.clone(),
        state: report.state.clone(),
        decided_by: report.decision.decided_by.clone(),
        detail: report.summary.clone(),
        exit_code: None,
        output_digest: None,
        output: None,
        repeats: None,
    };
    let reported = report
        .leaves
        .iter()
        .find(|it| matches!(it.leaf.event_view, EventView::EffectReported { .. } | EventView::EffectResolved { .. }));
    match reported.map(|it| (it.proven, &it.leaf.event_view)) {
        Some((true, EventView::EffectReported { outcome, detail, exit_code, output_digest, .. })) => {
            called.exit_code = *exit_code;
            called.output_digest = output_digest.clone();
            // After a stop with a rollback, the state is about that.
            if *outcome == called.state {
                called.detail.clone_from(detail);
            }
        }
        Some((true, _)) | None => {}
        Some((false, _)) => {
            called.state = "claimed".to_owned();
            called.detail = "a node shows an outcome without its proof".to_owned();
        }
    }
    called
}

/// Adds the output to a call that has ended.
async fn finish(
    client: &Client,
    intent: IntentDigest,
    report: &IntentReport,
    mut called: Called,
) -> Result<Called, Unsuccessful<Called>> {
    let client = &client.for_call().await?;
    let frozen = fetch_intent(client, intent).await?;
    let realm = &call_of(&frozen)
        .ok_or_else(|| Failure::usage("this intent is no call").hint("redlatch intent show describes it"))?
        .swap
        .resource
        .realm;
    if let Some(digest) = &called.output_digest {
        let output =
            async { Effector::of(client, &client.in_force().await?, realm).await?.output(intent, digest).await };
        match output.await {
            Ok(output) => called.output = Some(output),
            // The outcome stays what it is. A failure here could lead to a second call.
            Err(failure) => called.detail += &format!("; no output: {}", failure.text),
        }
    }
    let text = format!("{}: {}", called.state, called.detail);
    let failure = match called.state.as_str() {
        "done" => return Ok(called),
        "outcome_unknown" | "being_undone" | "not_undone" => Failure::new(ExitCode::Indeterminate, text),
        "withheld" => Failure::of_refusal(Refusal::RedLatched, text),
        _ => Failure {
            refusal: report.decision.refusal.as_ref().and_then(|it| it.parse().ok()),
            ..Failure::new(ExitCode::Refused, text)
        },
    };
    if called.state == "refused" {
        // Otherwise a repeat of the call would find this intent until it expires. Only its proposer succeeds.
        let _ = client.with_reporter(Default::default()).withdraw(intent, &called.detail, None).await;
    }
    Unsuccessful::unless(Some(Failure { hint: report.next.clone(), ..failure }), called)
}
