//! The effector's gRPC service, which answers agents and persons. Nothing here starts a program.
//!
//! An agent lists the actions, asks `Stage` to prepare a call that it then proposes to the journal, and later fetches
//! the output. Persons and operators can also read a call's definition and inputs, so that they can decide on it.

mod releases;

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use redlatch_base::Role;
use redlatch_base::transport::{Credentials, Routes, caller};
use redlatch_base::world::{self, Monotonic};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::artifacts_server::ArtifactsServer;
use redlatch_proto::v1::effector_server::{Effector, EffectorServer};
use redlatch_types::in_force::AdmittedSubject;
use redlatch_types::limits::{CALL_INPUT_BYTES_MAX, COMMAND_BYTES_MAX};
use redlatch_types::records::{
    ActorKind, CallArgument, CallInput, CandidateManifest, ClientIdentity, GuardedCall, Text,
};
use redlatch_types::{Canonical, Digest, IntentDigest, Name, SubjectId};
use tonic::{Request, Response, Status};

use crate::actions::LoadedAction;
use crate::definition::Definition;
use crate::folder::StoredOutput;
use crate::programs::CallExecutor;

/// If the list of enrolled subjects is older than this, the effector refuses every caller.
const SUBJECTS_AGE_MAX: Duration = Duration::from_secs(30);

struct EnrolledSubjects {
    subjects: Vec<ClientIdentity>,
    /// When a majority of the nodes has listed them.
    listed_at: Monotonic,
}

#[derive(Clone)]
pub(crate) struct EffectorService {
    executor: CallExecutor,
    realm: Name,
    subjects: Arc<RwLock<Option<EnrolledSubjects>>>,
    /// The manifest of the latest candidate of each release in this realm.
    candidates: Arc<RwLock<Vec<CandidateManifest>>>,
    /// The runners that may send files, because a build waits for them.
    builders: Arc<RwLock<Vec<SubjectId>>>,
}

type GrpcResult<T> = Result<Response<T>, Status>;

fn invalid(text: impl Into<String>) -> Status {
    NoAnswer::Invalid.status(text)
}

fn is_person_or_operator(subject: &ClientIdentity) -> bool {
    matches!(subject.actor_kind, ActorKind::Human | ActorKind::Operator)
}

impl EffectorService {
    pub(crate) fn new(executor: CallExecutor, realm: Name) -> EffectorService {
        EffectorService {
            executor,
            realm,
            subjects: Arc::default(),
            candidates: Arc::default(),
            builders: Arc::default(),
        }
    }

    pub(crate) fn routes(&self) -> Routes {
        let bytes_max = usize::try_from(CALL_INPUT_BYTES_MAX).unwrap_or(0) + COMMAND_BYTES_MAX;
        Routes::new()
            .service(EffectorServer::new(self.clone()).max_decoding_message_size(bytes_max))
            .service(ArtifactsServer::new(self.clone()))
    }

    /// Replaces the list of enrolled subjects. Both the TLS handshake and the check of each request use that list.
    pub(crate) fn set_subjects(&self, subjects: Vec<ClientIdentity>, credentials: &Credentials) {
        credentials.directory().learn_subjects(AdmittedSubject::of_all(&subjects));
        *self.subjects.write().unwrap_or_else(PoisonError::into_inner) =
            Some(EnrolledSubjects { subjects, listed_at: Monotonic::now() });
    }

    /// Returns the subject that has sent the request. Refuses a runner, and a subject without this realm as a scope.
    fn caller<T>(&self, request: &Request<T>) -> Result<ClientIdentity, Status> {
        self.caller_or_guest(request, |_| false)
    }

    /// Like [`EffectorService::caller`], but also accepts each enrolled subject for which `is_guest` is true.
    fn caller_or_guest<T>(
        &self,
        request: &Request<T>,
        is_guest: impl Fn(&SubjectId) -> bool,
    ) -> Result<ClientIdentity, Status> {
        let peer = caller(request)?;
        let listed = self.subjects.read().unwrap_or_else(PoisonError::into_inner);
        let Some(EnrolledSubjects { subjects, .. }) =
            listed.as_ref().filter(|enrolled| enrolled.listed_at.elapsed() < SUBJECTS_AGE_MAX)
        else {
            return Err(NoAnswer::Unavailable.status("no majority of the nodes has listed the enrolled subjects"));
        };
        let found = subjects.iter().find(|subject| {
            let acts_in_realm = || subject.scopes.contains(&self.realm) && peer.role != Role::Runner;
            subject.subject_id.as_str() == peer.name.as_str()
                && Role::of_subject(subject.actor_kind) == peer.role
                && (acts_in_realm() || is_guest(&subject.subject_id))
        });
        found
            .cloned()
            .ok_or_else(|| NoAnswer::Denied.status(format!("{} may not act in the realm {}", peer.name, self.realm)))
    }
}

impl CallExecutor {
    fn all_actions(&self) -> Result<BTreeMap<Name, LoadedAction>, Status> {
        // Hide the error from the caller, because it may quote the operator's files. The effector's log and readiness
        // show it.
        self.config
            .actions()
            .map_err(|_| NoAnswer::Unavailable.status("its definitions have a mistake, which its log names"))
    }

    fn action(&self, name: &str) -> Result<(Name, LoadedAction), Status> {
        let found = self.all_actions()?.into_iter().find(|(it, _)| it.as_str() == name);
        found.ok_or_else(|| invalid(format!("there is no action {:?}", Text::lossy(name).as_str())))
    }

    /// Returns the name, digest and size of each input of a call. Stores the files that the caller has sent. For an
    /// input with `kept_by`, looks up the file that the earlier call has left.
    fn stage_inputs(
        &self,
        caller: &ClientIdentity,
        definition: &Definition,
        values: &BTreeMap<String, Text>,
        mut files: Vec<v1::NamedFile>,
    ) -> Result<Vec<CallInput>, Status> {
        let expected = Vec::from_iter(
            definition.inputs.iter().filter(|(_, it)| it.kept_by.is_none()).map(|(name, _)| name.as_str()),
        );
        files.sort_by(|a, b| a.name.cmp(&b.name));
        if !files.iter().map(|it| it.name.as_str()).eq(expected.iter().copied()) {
            return Err(invalid(format!("the action needs exactly these input files: [{}]", expected.join(", "))));
        }
        let mut inputs = Vec::new();
        let mut files = files.into_iter();
        for (name, input) in &definition.inputs {
            let content = match &input.kept_by {
                Some(earlier) => {
                    values.get(name).and_then(|intent| self.folder.read_kept_file(intent.as_str(), earlier))
                }
                None => files.next().map(|it| it.content),
            };
            let content = content
                .ok_or_else(|| invalid(format!("{name} names no call of the last 7 days that has left its file")))?;
            if content.len() as u64 > input.bytes_max {
                return Err(invalid(format!("{name} has more than {} bytes", input.bytes_max)));
            }
            let digest = match input.kept_by {
                Some(_) => Digest::of(&content),
                None => self.folder.put_input(&caller.subject_id, &content).map_err(|it| NoAnswer::Limit.status(it))?,
            };
            inputs.push(CallInput { name: Text::lossy(name), digest, bytes: content.len() as u64 });
        }
        Ok(inputs)
    }

    /// Checks a call's arguments and stores its inputs. Returns the call as the agent must propose it.
    fn stage(&self, caller: &ClientIdentity, request: v1::StageRequest) -> Result<v1::StageResponse, Status> {
        let (name, action) = self.action(&request.action)?;
        let definition = &action.definition;
        let given = &request.arguments;
        if definition.release_name().is_some() {
            return Err(invalid(format!("only redlatch release new uses the action {name}")));
        }
        let values = definition
            .values(given.iter().map(|argument| (argument.name.as_str(), argument.text.as_str())))
            .map_err(invalid)?;
        let inputs = self.stage_inputs(caller, definition, &values, request.inputs)?;
        let arguments = values.into_iter().map(|(name, value)| CallArgument { name: Text::lossy(&name), value });
        let call = GuardedCall::new(name, action.digest(), arguments.collect(), inputs);
        let call = GuardedCall { repeat_rule: definition.repeat_rule(), ..call };
        Ok(v1::StageResponse { call: call.to_canonical(), path: definition.resource.clone() })
    }
}

/// Describes an action for the list that agents see.
fn action_summary(name: &Name, definition: Definition) -> v1::EffectorAction {
    let named = |(name, text): (&str, String)| v1::NamedText { name: name.to_owned(), text };
    let sent = definition.inputs.iter().filter(|(_, it)| it.kept_by.is_none());
    v1::EffectorAction {
        name: name.to_string(),
        arguments: definition.accepted_arguments().into_iter().map(named).collect(),
        inputs: sent
            .map(|(name, input)| named((name, format!("{}, at most {} bytes", input.file, input.bytes_max))))
            .collect(),
        about: definition.about,
        path: definition.resource,
    }
}

#[tonic::async_trait]
impl Effector for EffectorService {
    async fn actions(&self, request: Request<v1::ActionsRequest>) -> GrpcResult<v1::ActionsResponse> {
        self.caller(&request)?;
        let all = self.executor.all_actions()?.into_iter();
        let actions = all
            .filter(|(_, action)| action.definition.release_name().is_none())
            .map(|(name, action)| action_summary(&name, action.definition))
            .collect();
        Ok(Response::new(v1::ActionsResponse { actions }))
    }

    async fn stage(&self, request: Request<v1::StageRequest>) -> GrpcResult<v1::StageResponse> {
        let caller = self.caller(&request)?;
        let executor = self.executor.clone();
        world::blocking(move || executor.stage(&caller, request.into_inner())).await.map(Response::new)
    }

    async fn definition(&self, request: Request<v1::DefinitionRequest>) -> GrpcResult<v1::DefinitionResponse> {
        if !is_person_or_operator(&self.caller(&request)?) {
            return Err(NoAnswer::Denied.status("only persons and operators read definitions"));
        }
        let (_, action) = self.executor.action(&request.get_ref().action)?;
        Ok(Response::new(v1::DefinitionResponse { definition: action.text }))
    }

    async fn input(&self, request: Request<v1::InputRequest>) -> GrpcResult<v1::InputResponse> {
        if !is_person_or_operator(&self.caller(&request)?) {
            return Err(NoAnswer::Denied.status("only persons and operators read inputs"));
        }
        let v1::InputRequest { caller, digest } = request.into_inner();
        let executor = self.executor.clone();
        let stored =
            world::blocking(move || executor.folder.read_input(&caller.parse().ok()?, Digest(digest.try_into().ok()?)));
        let content = stored
            .await
            .ok_or_else(|| NoAnswer::Absent.status("it does not have this input; it keeps each for 7 days"))?;
        Ok(Response::new(v1::InputResponse { content }))
    }

    async fn output(&self, request: Request<v1::OutputRequest>) -> GrpcResult<v1::OutputResponse> {
        let caller = self.caller(&request)?;
        let digest = request.get_ref().intent_digest[..].try_into();
        let intent = IntentDigest(Digest(digest.map_err(|_| invalid("`intent_digest` must have 32 bytes"))?));
        match self.executor.folder.read_output(intent) {
            None => Err(NoAnswer::Absent.status("it has no output of this call; it keeps each for 7 days")),
            Some(StoredOutput { proposer, output })
                if proposer == caller.subject_id.as_str() || is_person_or_operator(&caller) =>
            {
                Ok(Response::new(v1::OutputResponse { output }))
            }
            Some(_) => {
                Err(NoAnswer::Denied.status("only its proposer, persons and operators read the output of a call"))
            }
        }
    }
}
