//! The gRPC service of a verifier: checks the caller's role, and converts requests and answers.
//!
//! A call runs to its end even if the caller disconnects. Otherwise a vote could be stored and never answered.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use redlatch_ballot::verifier::BallotAnswer;
use redlatch_ballot::witness::{CosignRefusal, CosignRequest};
use redlatch_base::build_id::build_id;
use redlatch_base::key_value::Store;
use redlatch_base::routine::Routines;
use redlatch_base::transport::{CallPermit, Credentials, Limits, call_permit};
use redlatch_base::world::Monotonic;
use redlatch_base::{PeerIdentity, Role, server_type, transport, world};
use redlatch_link::candidate_pack::SignedPack;
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::verifier_server::{Verifier, VerifierServer};
use redlatch_service::diagnostics;
use redlatch_types::limits::{HEAD_BYTES_MAX, LATEST_LEVEL};
use redlatch_types::merkle::PROOF_HASHES_MAX;
use redlatch_types::note::Note;
use redlatch_types::{Canonical, Digest, Refusal};
use tonic::{Request, Response, Status};

use crate::ballot_history;
use crate::ceremony::CeremonyRunner;
use crate::evaluate::AnnouncedLanding;
use crate::metrics::{BallotPhase, VerifierMetrics};
use crate::peers::BootClaims;
use crate::signer::advice::Advice;
use crate::signer::{Signer, VoteError};
use crate::witness::{StoredWitness, WitnessReply};

/// The methods of the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VerifierCall {
    /// Asks for the public key package, and whether this verifier can sign.
    Key,
    /// Asks for a sealed vote: the digest of the signed vote.
    Ballot,
    /// Asks for the vote behind the seal.
    Open,
    /// Asks for a share of the signature under a decision.
    Sign,
    /// Asks for the evaluators' reasons for an opened vote.
    Findings,
    /// Advises persons on an intent that they decide.
    Advise,
    /// Announces a landing that may soon be frozen, so that the verifier can fetch it early.
    Prefetch,
    /// Cosigns a tree head.
    Witness,
    /// Delivers a peer's signed claim of its boot.
    Boot,
    /// Delivers a message of the key ceremony.
    Ceremony,
    /// Asks what this verifier remembers, for the recovery of a lost journal.
    Last,
}

/// The role that may make a call. All other roles are denied.
pub(crate) const fn allowed_role(call: VerifierCall) -> Role {
    match call {
        VerifierCall::Key
        | VerifierCall::Ballot
        | VerifierCall::Open
        | VerifierCall::Sign
        | VerifierCall::Findings
        | VerifierCall::Advise
        | VerifierCall::Prefetch
        | VerifierCall::Witness => Role::Node,
        VerifierCall::Boot | VerifierCall::Ceremony => Role::Verifier,
        VerifierCall::Last => Role::Operator,
    }
}

/// Roles that may connect.
pub(crate) const CONNECTING_ROLES: [Role; 3] = [Role::Node, Role::Verifier, Role::Operator];

/// Concurrent calls of one node or peer. A leader works on 32 intents at once, with a few calls for each.
const CALLS_PER_CALLER_MAX: usize = 128;
/// Largest request, in bytes. A ballot contains the intent twice: directly, and in its freeze receipt.
const CALL_BYTES_MAX: usize = 1 << 20;
/// Maximum number of evidence files that are taken from one announcement.
const ANNOUNCED_FILES_MAX: usize = 16;
/// Time that calls get to finish after the evaluators' deadline, when the process stops.
const DRAIN_MARGIN: Duration = Duration::from_secs(5);

/// Limits of the listener. They bound the memory and work that one node can demand, because nodes are not trusted. A
/// stopping process first finishes its open ballots.
pub(crate) fn limits(evaluation: Duration) -> Limits {
    Limits {
        calls_per_caller_max: CALLS_PER_CALLER_MAX,
        drain: evaluation.saturating_add(DRAIN_MARGIN),
        ..Limits::default()
    }
}

/// State that all handlers share.
pub(crate) struct ServiceContext<S> {
    pub(crate) store: S,
    pub(crate) name: String,
    pub(crate) signer: Arc<Signer<S>>,
    pub(crate) ceremony_runner: Arc<CeremonyRunner<S>>,
    pub(crate) boots: Arc<BootClaims<S>>,
    pub(crate) witness: Arc<StoredWitness<S>>,
    pub(crate) metrics: VerifierMetrics,
    pub(crate) credentials: Credentials,
    pub(crate) routines: Routines,
}

impl<S: Store> ServiceContext<S> {
    /// Answers one phase of a ballot and measures its duration.
    async fn answer_phase(
        &self,
        phase: BallotPhase,
        call_permit: CallPermit,
        reply: impl Future<Output = Result<BallotAnswer, VoteError>> + Send + 'static,
    ) -> Result<Response<v1::VoterAnswer>, Status> {
        let metrics = self.metrics.clone();
        let timed = async move {
            let started = Monotonic::now();
            let reply = reply.await;
            metrics.record_answer(phase, started.elapsed());
            reply
        };
        voter_answer(run_to_completion(call_permit, timed).await?).map(Response::new)
    }
}

/// The gRPC service.
pub(crate) struct VerifierService<S>(Arc<ServiceContext<S>>);

impl<S: Store> VerifierService<S> {
    pub(crate) fn server(context: Arc<ServiceContext<S>>) -> server_type!(VerifierServer<VerifierService<S>>) {
        VerifierServer::new(VerifierService(context)).max_decoding_message_size(CALL_BYTES_MAX)
    }
}

/// Returns the caller if its role may make this call.
fn check_role<T>(request: &Request<T>, call: VerifierCall) -> Result<PeerIdentity, Status> {
    let caller = transport::caller(request)?;
    if caller.role == allowed_role(call) {
        return Ok(caller);
    }
    let text = format!("the role {} may not make the call {call:?}", caller.role);
    Err(NoAnswer::Denied.status(text))
}

/// Runs a call to its end, even if the caller disconnects. Until then it counts against the caller's limit.
async fn run_to_completion<T: Send + 'static>(
    call_permit: CallPermit,
    call: impl Future<Output = T> + Send + 'static,
) -> Result<T, Status> {
    let call = async move {
        let _permit = call_permit;
        call.await
    };
    world::spawn(call).await.map_err(|_| NoAnswer::Unavailable.status("the call failed"))
}

/// Reads a node's announcement, with a bounded number of evidence files.
fn parse_announcement(announcement: v1::PrefetchRequest) -> Option<AnnouncedLanding> {
    let evidence = announcement.evidence.into_iter().take(ANNOUNCED_FILES_MAX).map(|it| it.try_into().ok().map(Digest));
    Some(AnnouncedLanding {
        repository: announcement.repository.parse().ok()?,
        repository_url: None,
        candidate: announcement.candidate,
        evidence: evidence.collect::<Option<_>>()?,
    })
}

/// Converts an answer for the wire.
fn voter_answer(reply: Result<BallotAnswer, VoteError>) -> Result<v1::VoterAnswer, Status> {
    use v1::voter_answer::Result as Wire;
    let (result, opened) = match reply {
        Ok(BallotAnswer::Sealed(sealed)) => (Wire::Answer(sealed.to_canonical()), None),
        Ok(BallotAnswer::Opened(envelope) | BallotAnswer::Share(envelope)) => {
            (Wire::Answer(envelope.to_canonical()), None)
        }
        Err(VoteError::Refused { refusal, opened_seal_list }) => {
            (Wire::Refusal(refusal.code().to_owned()), opened_seal_list)
        }
        Err(VoteError::Unavailable(why)) => return Err(NoAnswer::Unavailable.status(why)),
    };
    Ok(v1::VoterAnswer { result: Some(result), opened_sheet: opened.map(|sheet| sheet.to_canonical()) })
}

/// Converts advice for the wire.
fn advice_response(reply: Result<Advice, VoteError>) -> Result<v1::AdviseResponse, Status> {
    use v1::advise_response::Result as Wire;
    let result = match reply {
        Ok(Advice::Findings(it)) => Wire::Findings(it.to_canonical()),
        Ok(Advice::Confirmation(it)) => Wire::Confirmation(it.to_canonical()),
        Err(VoteError::Refused { refusal, .. }) => Wire::Refusal(refusal.code().to_owned()),
        Err(VoteError::Unavailable(why)) => return Err(NoAnswer::Unavailable.status(why)),
    };
    Ok(v1::AdviseResponse { result: Some(result) })
}

/// Parses a head and its consistency proof.
fn parse_cosign_request(request: v1::WitnessRequest) -> Result<CosignRequest, Status> {
    let invalid = |what: &str| NoAnswer::Invalid.status(what);
    if request.proof.len() > PROOF_HASHES_MAX {
        return Err(invalid("the proof has too many hashes"));
    }
    if request.head.len() > HEAD_BYTES_MAX {
        return Err(invalid("the head is too long"));
    }
    let hash = |bytes: Vec<u8>| {
        let bytes = bytes.try_into().map(Digest);
        bytes.map_err(|_| invalid("a hash must have 32 bytes"))
    };
    Ok(CosignRequest {
        old_size: request.old_size,
        old_root: hash(request.old_root)?,
        proof: request.proof.into_iter().map(hash).collect::<Result<_, _>>()?,
        tree_head: Note::parse(&request.head).map_err(|error| invalid(&error.to_string()))?,
    })
}

/// Converts the witness's answer for the wire.
fn witness_response(reply: WitnessReply) -> v1::WitnessResponse {
    use v1::witness_response::Result as Wire;
    let result = match reply {
        WitnessReply::Cosigned(line) => Wire::Cosignature(line.to_string()),
        WitnessReply::ProveFromLast(last) => Wire::Last(last.to_string()),
        // On the wire, an empty last head asks for a proof from size 0. `Wire::Begin` is only used after a recovery,
        // or by a new witness after the root has replaced lost parties.
        WitnessReply::ProveFromSize(0) => Wire::Last(String::new()),
        WitnessReply::ProveFromSize(size) => Wire::Begin(size),
        WitnessReply::Refused(why) => {
            tracing::warn!(%why, "refused to cosign a head");
            let code = match why {
                CosignRefusal::Head(_) => v1::Unwitnessed::Head,
                CosignRefusal::Proof(_) => v1::Unwitnessed::Proof,
                CosignRefusal::OtherBeginning(_) => v1::Unwitnessed::Beginning,
                CosignRefusal::Forked => v1::Unwitnessed::Forked,
            };
            Wire::Refused(code.into())
        }
    };
    v1::WitnessResponse { result: Some(result) }
}

#[tonic::async_trait]
impl<S: Store> Verifier for VerifierService<S> {
    async fn key(&self, request: Request<v1::KeyRequest>) -> Result<Response<v1::KeyResponse>, Status> {
        check_role(&request, VerifierCall::Key)?;
        let package = self.0.signer.public_key_package().await;
        let judged = self.0.signer.judged_repositories().await;
        let certificate = Some(self.0.credentials.validity().into());
        let report = v1::PartyReport { certificate, ..diagnostics::report(&self.0.routines) };
        Ok(Response::new(v1::KeyResponse {
            report: Some(report),
            judged: judged.map(|repositories| v1::Judged { repositories }),
            verifier: self.0.name.clone(),
            public_key_package: package.map(|it| it.to_canonical()),
            can_sign: self.0.signer.can_sign().await,
            evaluation_ms: self.0.signer.evaluation_ms(),
            build_id: build_id().to_owned(),
        }))
    }

    async fn ballot(&self, request: Request<v1::BallotRequest>) -> Result<Response<v1::VoterAnswer>, Status> {
        check_role(&request, VerifierCall::Ballot)?;
        let call_permit = call_permit(&request);
        let signer = Arc::clone(&self.0.signer);
        let message = request.into_inner();
        let vote = async move { signer.ballot(&message.packet, &message.freeze_receipt).await };
        self.0.answer_phase(BallotPhase::Ballot, call_permit, vote).await
    }

    async fn open(&self, request: Request<v1::OpenRequest>) -> Result<Response<v1::VoterAnswer>, Status> {
        check_role(&request, VerifierCall::Open)?;
        let call_permit = call_permit(&request);
        let signer = Arc::clone(&self.0.signer);
        let message = request.into_inner();
        let open = async move { signer.open(&message.sheet).await };
        self.0.answer_phase(BallotPhase::Open, call_permit, open).await
    }

    async fn sign(&self, request: Request<v1::SignRequest>) -> Result<Response<v1::VoterAnswer>, Status> {
        check_role(&request, VerifierCall::Sign)?;
        let call_permit = call_permit(&request);
        let signer = Arc::clone(&self.0.signer);
        let message = request.into_inner();
        let sign = async move { signer.sign(&message.package).await };
        self.0.answer_phase(BallotPhase::Sign, call_permit, sign).await
    }

    async fn findings(&self, request: Request<v1::FindingsRequest>) -> Result<Response<v1::FindingsResponse>, Status> {
        check_role(&request, VerifierCall::Findings)?;
        let bytes = request.into_inner().digest;
        let digest = bytes.try_into().map(Digest);
        let digest = digest.map_err(|_| NoAnswer::Invalid.status("a digest must have 32 bytes"))?;
        let found = self.0.signer.findings(digest).await;
        let found = found.map_err(|_| NoAnswer::Unavailable.status("the store has failed"))?;
        Ok(Response::new(v1::FindingsResponse { findings: found.map(|it| it.to_canonical()) }))
    }

    async fn advise(&self, request: Request<v1::AdviseRequest>) -> Result<Response<v1::AdviseResponse>, Status> {
        check_role(&request, VerifierCall::Advise)?;
        let call_permit = call_permit(&request);
        let signer = Arc::clone(&self.0.signer);
        let message = request.into_inner();
        let advise =
            async move { signer.advise(&message.intent, &message.freeze_receipt, message.wants_confirmation).await };
        advice_response(run_to_completion(call_permit, advise).await?).map(Response::new)
    }

    async fn prefetch(&self, request: Request<v1::PrefetchRequest>) -> Result<Response<v1::PrefetchResponse>, Status> {
        check_role(&request, VerifierCall::Prefetch)?;
        let mut announcement = request.into_inner();
        let pack = announcement.pack.take().and_then(SignedPack::open).filter(|it| it.is_fresh(world::now_unix_ms()));
        let landing = parse_announcement(announcement);
        let landing = landing.ok_or_else(|| NoAnswer::Invalid.status("the repository or a digest is malformed"))?;
        self.0.signer.prefetch(landing, pack).await;
        Ok(Response::new(v1::PrefetchResponse {}))
    }

    async fn witness(&self, request: Request<v1::WitnessRequest>) -> Result<Response<v1::WitnessResponse>, Status> {
        check_role(&request, VerifierCall::Witness)?;
        let call_permit = call_permit(&request);
        // A rolled back disk has forgotten the last cosigned head, and could cosign a second history.
        if let Err(VoteError::Unavailable(why)) = self.0.signer.check_boot_confirmed() {
            return Err(NoAnswer::Unavailable.status(why));
        }
        let cosign_request = parse_cosign_request(request.into_inner())?;
        let witness = Arc::clone(&self.0.witness);
        let reply =
            run_to_completion(call_permit, async move { witness.check_tree_head(cosign_request).await }).await?;
        let reply = reply.ok_or_else(|| NoAnswer::Unavailable.status("this verifier is stopping, or cannot sign"))?;
        Ok(Response::new(witness_response(reply)))
    }

    async fn boot(&self, request: Request<v1::BootRequest>) -> Result<Response<v1::BootResponse>, Status> {
        check_role(&request, VerifierCall::Boot)?;
        let call_permit = call_permit(&request);
        let boots = Arc::clone(&self.0.boots);
        let claim = request.into_inner().claim;
        let receive = async move { boots.receive(&claim).await };
        match run_to_completion(call_permit, receive).await? {
            Ok(remembered) => Ok(Response::new(remembered)),
            Err(refusal) => Err(NoAnswer::Invalid.status(refusal.to_string())),
        }
    }

    async fn ceremony(&self, request: Request<v1::CeremonyRequest>) -> Result<Response<v1::CeremonyResponse>, Status> {
        check_role(&request, VerifierCall::Ceremony)?;
        let call_permit = call_permit(&request);
        let ceremony_runner = Arc::clone(&self.0.ceremony_runner);
        let message = request.into_inner().message;
        let Some(message) = message else {
            return Err(NoAnswer::Invalid.status("the request contains no message"));
        };
        let handled = async move { ceremony_runner.receive(message).await };
        let refusal = run_to_completion(call_permit, handled).await?.err();
        Ok(Response::new(v1::CeremonyResponse { refusal: refusal.map(|it: Refusal| it.code().to_owned()) }))
    }

    async fn last(&self, request: Request<v1::LastRequest>) -> Result<Response<v1::LastResponse>, Status> {
        check_role(&request, VerifierCall::Last)?;
        let head = self.0.witness.last().await;
        let head = head.map_err(|_| NoAnswer::Unavailable.status("this verifier is stopping"))?;
        let store = self.0.store.clone();
        let revoked = world::blocking(move || {
            let keys = ballot_history::revoked_keys(&store)?;
            ballot_history::revoked_subjects(&store).map(|subjects| (subjects, keys))
        });
        let (revoked, revoked_keys) = revoked.await.map_err(|error| NoAnswer::Unavailable.status(error.to_string()))?;
        let revoked =
            revoked.into_iter().map(|(name, at)| v1::RevokedSubject { name: name.to_string(), revoked_at: at });
        Ok(Response::new(v1::LastResponse {
            head: head.map(|note| note.to_string()).unwrap_or_default(),
            claim: self.0.boots.own().envelope().to_canonical(),
            revoked: revoked.collect(),
            revoked_keys,
            supported_level: LATEST_LEVEL,
            build_id: build_id().to_owned(),
        }))
    }
}
