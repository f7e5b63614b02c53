//! An honest coordinator that runs ballots with four verifiers, and records the signature shares that it gets.
//!
//! Its clock advances only when no answer is pending, so a ballot never waits for real time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redlatch_ballot::coordinator::{Abstention, BallotRequestId, Deadlines};
use redlatch_ballot::messages::{
    EncodedNonceCommitment, GroupKeyPackage, SealedAnswer, SignatureShare, SigningCommitments, SigningRequest,
};
use redlatch_ballot::{BallotRules, Coordinator, CoordinatorStep, FreezeProof, FrozenIntent};
use redlatch_proto::v1;
use redlatch_proto::v1::voter_answer::Result as Wire;
use redlatch_types::command::Authorization;
use redlatch_types::receipt::Receipt;
use redlatch_types::records::*;
use redlatch_types::{Bytes, Canonical, Digest, Envelope, Refusal, VerifierId};

use crate::quorum::{Client, key, packet};

const DEADLINES: Deadlines =
    Deadlines { seal_by: 1_000, decide_by: 100_000, share_ms: 1_000, last_answer_wait_ms: 100 };

/// A signature share that the coordinator received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Released {
    pub(crate) verifier: VerifierId,
    /// The commitment whose nonce the share used.
    pub(crate) commitment: EncodedNonceCommitment,
    /// The signing package that it answers.
    pub(crate) package: Digest,
    pub(crate) share: Bytes,
}

/// Connections and rules of a coordinator. Clones share their records.
#[derive(Clone)]
pub(crate) struct TestCoordinator {
    clients: BTreeMap<VerifierId, Client>,
    keys: GroupKeyPackage,
    rules: BallotRules,
    genesis: Genesis,
    released: Arc<Mutex<Vec<Released>>>,
}

type Answer = (VerifierId, BallotRequestId, Result<v1::VoterAnswer, tonic::Status>);

impl TestCoordinator {
    pub(crate) fn new(
        clients: BTreeMap<VerifierId, Client>,
        keys: GroupKeyPackage,
        rules: BallotRules,
        genesis: Genesis,
    ) -> TestCoordinator {
        TestCoordinator { clients, keys, rules, genesis, released: Arc::default() }
    }

    /// All shares that this coordinator and its clones received.
    pub(crate) fn released(&self) -> Vec<Released> {
        self.released.lock().unwrap().clone()
    }

    /// Runs one ballot to its end. A verifier that is offline counts as refusing.
    pub(crate) async fn ballot(&self, intent: &Intent, receipt: &str, term: u64) -> Result<Authorization, Abstention> {
        let leaf = Receipt::parse(receipt.as_bytes()).unwrap().leaf;
        let proof = FreezeProof::of_verified_leaf(&leaf).unwrap();
        let frozen = FrozenIntent::check(&proof, &intent.to_canonical()).unwrap();
        let green = green(&self.genesis, intent, frozen.state_time());
        let begun = Coordinator::begin(self.rules.clone(), frozen, &self.keys, term, DEADLINES);
        let (mut coordinator, mut steps) = begun.unwrap();
        let mut asked = FuturesUnordered::new();
        let mut packages: BTreeMap<Digest, SigningRequest> = BTreeMap::new();
        let mut now = 0;
        loop {
            while let Some(step) = steps.pop() {
                match step {
                    CoordinatorStep::Authorize(authorization) => return Ok(*authorization),
                    CoordinatorStep::Abstain(why) => return Err(why),
                    CoordinatorStep::Blame(blame) => panic!("{} was blamed, but is honest", blame.verifier_id),
                    CoordinatorStep::Sentinel => steps.extend(coordinator.handle_verdict(&green, now).unwrap()),
                    step => {
                        if let CoordinatorStep::Sign { package, .. } = &step {
                            packages.insert(package.digest(), (**package).clone());
                        }
                        asked.push(self.ask(step, packet(intent, receipt, term)));
                    }
                }
            }
            steps = match asked.next().await {
                Some((from, request, answer)) => {
                    if let (BallotRequestId::Sign(package), Ok(answer)) = (request, &answer) {
                        self.record_share(&from, &packages[&package], answer);
                    }
                    deliver(&mut coordinator, (from, request, answer), now)
                }
                None => {
                    now = coordinator.next_timeout().expect("a running ballot must have a timeout");
                    coordinator.handle_timeout(now)
                }
            };
        }
    }

    async fn ask(&self, step: CoordinatorStep, mut packet: v1::BallotRequest) -> Answer {
        let (to, request) = step.request().unwrap();
        let (to, mut client) = (to.clone(), self.clients[to].clone());
        let answer = match step {
            CoordinatorStep::Ask { term, .. } => {
                let mut changed = redlatch_ballot::messages::SealedVoteRequest::from_canonical(&packet.packet).unwrap();
                changed.term = term;
                packet.packet = changed.to_canonical();
                client.ballot(packet).await
            }
            CoordinatorStep::Open { seal_list, .. } => {
                let sheet = seal_list.to_canonical();
                client.open(v1::OpenRequest { sheet }).await
            }
            CoordinatorStep::Sign { package, .. } => {
                let package = package.to_canonical();
                client.sign(v1::SignRequest { package }).await
            }
            other => panic!("{other:?} is not a request"),
        };
        (to, request, answer.map(tonic::Response::into_inner))
    }

    /// Records a signature share, with the nonce commitment that it used.
    fn record_share(&self, from: &VerifierId, package: &SigningRequest, answer: &v1::VoterAnswer) {
        let Some(Wire::Answer(bytes)) = &answer.result else {
            return;
        };
        let share = Envelope::from_canonical(bytes).unwrap();
        let share = SignatureShare::from_canonical(&share.body.0).unwrap();
        let issued = package.commitments.iter();
        let mut issued = issued.map(|it| SigningCommitments::from_canonical(&it.body.0).unwrap());
        let own = issued.find(|it| it.verifier_id == *from).unwrap();
        self.released.lock().unwrap().push(Released {
            verifier: from.clone(),
            commitment: own.for_subset(package.subset).unwrap().clone(),
            package: share.package_digest,
            share: share.share,
        });
    }
}

/// Passes a verifier's answer to the coordinator's rules.
fn deliver(coordinator: &mut Coordinator, answer: Answer, now: u64) -> Vec<CoordinatorStep> {
    let (from, request, answer) = answer;
    let (result, opened) = match answer {
        Ok(answer) => (answer.result.unwrap(), answer.opened_sheet),
        Err(_) => (Wire::Refusal(Refusal::InsufficientQuorum.code().to_owned()), None),
    };
    match (result, request) {
        (Wire::Refusal(_), BallotRequestId::Open(_)) if opened.is_some() => {
            let sheet = SealList::from_canonical(&opened.unwrap()).unwrap();
            coordinator.handle_other_seal_list(&from, sheet, now)
        }
        (Wire::Refusal(code), _) => coordinator.handle_refusal(&from, request, code.parse().unwrap(), now),
        (Wire::Answer(bytes), BallotRequestId::Vote(_)) => {
            let answer = SealedAnswer::from_canonical(&bytes).unwrap();
            coordinator.handle_sealed(&from, answer, now).unwrap()
        }
        (Wire::Answer(bytes), BallotRequestId::Open(sheet)) => {
            let vote = Envelope::from_canonical(&bytes).unwrap();
            coordinator.handle_opened(&from, sheet, &vote, now).unwrap()
        }
        (Wire::Answer(bytes), BallotRequestId::Sign(_)) => {
            let share = Envelope::from_canonical(&bytes).unwrap();
            // A late share, if three others were faster, is an error.
            coordinator.handle_share(&from, &share, now).unwrap_or_default()
        }
    }
}

/// The sentinel's GREEN for an intent that was frozen at `state_time`.
fn green(genesis: &Genesis, intent: &Intent, state_time: u64) -> Envelope {
    let digest = intent.digest();
    let verdict = SentinelVerdict {
        verdict_id: Digest::of(b"verdict"),
        sentinel_identity_key_binary_policy_digest: genesis.roster.sentinel.pin_digest(),
        metric_evidence_rollback_digest: intent.metric_evidence_rollout_rollback_digest,
        verdict: VerdictKind::Green,
        intent_digest: digest,
        intent_core_ref: digest,
        intent_canonicalization_version: 1,
        constitution_epoch: intent.constitution_epoch,
        autonomy_epoch: intent.autonomy_epoch,
        risk_scope_digest: intent.risk_scope_digest,
        candidate_digest: intent.candidate_digest,
        nonce: Digest::of(b"nonce"),
        issued_at: state_time,
        expires_at: state_time + 300_000,
        reason: None,
    };
    Envelope::sign(genesis.scope(), &key(2), &verdict)
}
