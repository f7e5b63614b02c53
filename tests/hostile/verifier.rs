//! A hostile fourth verifier that tells one lie at a time.
//!
//! It listens at v4's address with v4's certificate and vote key. A file names the current lie.
//! Everything else it forwards to an honest v4, which has the key share.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use redlatch_ballot::messages::{SealedAnswer, SealedVoteRequest, SignatureShare};
use redlatch_base::Ignore;
use redlatch_base::keys::load_key;
use redlatch_base::transport::{self, Limits, Listener, Routes};
use redlatch_base::{Role, world};
use redlatch_proto::v1;
use redlatch_proto::v1::verifier_server::{Verifier, VerifierServer};
use redlatch_proto::v1::voter_answer::Result as Wire;
use redlatch_tests::caller::{Caller, VerifierCalls, credentials, random};
use redlatch_tests::home::{self, Home};
use redlatch_tests::identity::issued;
use redlatch_types::records::{SealList, SealedVote, VerifierVote, VoteVerdict};
use redlatch_types::sign::{Record, preimage};
use redlatch_types::{
    Bytes, Canonical, Digest, Envelope, IntentDigest, KeyEpoch, RosterEpoch, SignatureScope, SigningKey,
};
use tonic::{Request, Response, Status};

use super::Folder;

const NAME: &str = "v4";
/// Delay of a late answer.
const LATE_ANSWER_DELAY: Duration = Duration::from_secs(4);
/// Concurrent calls of a flood to each other verifier.
const FLOOD_CALLS_PER_PEER: usize = 64;
/// The lies that the file can name. While it is empty, every answer is honest.
const LIES: [&str; 13] = [
    "",
    "garbage",
    "replay",
    "forge",
    "equivocate",
    "copy",
    "late",
    "garbage-opened",
    "other-sheet",
    "garbage-share",
    "bad-share",
    "spent",
    "flood",
];

struct LyingVerifier {
    lie: PathBuf,
    /// The honest v4, called as a node and as a verifier.
    for_nodes: VerifierCalls,
    for_peers: VerifierCalls,
    /// The first verifier, called as a node.
    first: VerifierCalls,
    key: SigningKey,
    scope: SignatureScope,
    answers: Mutex<HonestAnswers>,
}

/// The last honest answer to a ballot on each intent, the newest at the end.
#[derive(Default)]
struct HonestAnswers(Vec<(IntentDigest, v1::VoterAnswer)>);

impl HonestAnswers {
    /// Stores an answer. Returns the newest answer about another intent.
    fn replace(&mut self, intent: IntentDigest, answer: v1::VoterAnswer) -> Option<v1::VoterAnswer> {
        // A node can send the same ballot twice. Its own answer would not be a lie.
        self.0.retain(|(other, _)| *other != intent);
        let newest = self.0.last().map(|(_, it)| it.clone());
        self.0.push((intent, answer));
        newest
    }
}

pub(super) fn run(organism: &Folder, lie: PathBuf, honest: &str) {
    let (node, peer) = (Caller::of(organism, "nodes/n1"), Caller::of(organism, "verifiers/v1"));
    let own = Caller::of(organism, "verifiers/v4");
    let genesis = home::genesis(&organism.organism_folder());
    let front = LyingVerifier {
        for_nodes: node.verifier_at(NAME, honest),
        for_peers: peer.verifier_at(NAME, honest),
        first: node.verifier("v1"),
        key: load_key(&organism.organism_folder().join("verifiers/v4/vote.key")).expect("`redlatch init` creates it"),
        scope: genesis.scope(),
        answers: Mutex::default(),
        lie: lie.clone(),
    };
    for victim in ["v1", "v2", "v3"] {
        for _ in 0..FLOOD_CALLS_PER_PEER {
            own.spawn(flood(own.verifier(victim), lie.clone()));
        }
    }
    let tls = issued(&organism.organism_folder(), genesis.organism_id(), "verifiers/v4");
    let credentials = credentials(&organism.organism_folder(), &tls);
    let address = home::verifier_address(&organism.organism_folder(), NAME);
    own.run(async {
        let roles = [Role::Node, Role::Verifier];
        let listener = Listener::bind(address, &credentials, &roles, Limits::default()).await;
        let routes = Routes::new().service(VerifierServer::new(front));
        println!("listening");
        transport::serve(listener.expect("a free address"), routes, std::future::pending()).await
    })
    .expect("it serves until it is killed");
}

/// Reads the current lie. Ends the process if there is no such lie: with honest answers instead, a
/// test would pass without testing anything.
fn current_lie(file: &Path) -> String {
    match std::fs::read_to_string(file) {
        Ok(lie) if LIES.contains(&lie.as_str()) => lie,
        other => {
            eprintln!("{} names no known lie: {other:?}", file.display());
            std::process::exit(1);
        }
    }
}

/// Calls another verifier again and again while the lie is `flood`.
async fn flood(mut victim: VerifierCalls, lie: PathBuf) {
    loop {
        if current_lie(&lie) == "flood" {
            let claim = random().0.repeat(1_000);
            victim.boot(v1::BootRequest { claim }).await.ignore("the test checks only that the verifier survives");
        } else {
            world::sleep(Duration::from_millis(50)).await;
        }
    }
}

impl LyingVerifier {
    /// Returns a new vote with a random salt.
    fn vote(&self, intent: IntentDigest) -> Envelope {
        let vote = VerifierVote {
            intent_digest: intent,
            verifier_id: NAME.parse().expect("a name"),
            verdict: VoteVerdict::Approve,
            findings_digest: random(),
            salt: random(),
            roster_epoch: RosterEpoch(1),
            quorum_key_epoch: KeyEpoch(1),
        };
        Envelope::sign(self.scope, &self.key, &vote)
    }

    fn sealed(&self, vote: &Envelope) -> Vec<u8> {
        let answer = SealedAnswer {
            sealed: SealedVote::of(vote, NAME.parse().expect("a name")),
            commitments: None,
            opened_seal_list: None,
        };
        answer.to_canonical()
    }
}

fn garbage() -> Vec<u8> {
    random().0.repeat(64)
}

fn answer_with(bytes: Vec<u8>) -> v1::VoterAnswer {
    v1::VoterAnswer { result: Some(Wire::Answer(bytes)), opened_sheet: None }
}

fn bytes_of(answer: &v1::VoterAnswer) -> &[u8] {
    match &answer.result {
        Some(Wire::Answer(bytes)) => bytes,
        other => panic!("the honest verifier refused: {other:?}"),
    }
}

#[tonic::async_trait]
impl Verifier for LyingVerifier {
    async fn ballot(&self, request: Request<v1::BallotRequest>) -> Result<Response<v1::VoterAnswer>, Status> {
        let request = request.into_inner();
        let packet = SealedVoteRequest::from_canonical(&request.packet).expect("a node sent it");
        let intent = IntentDigest(Digest::of(&packet.intent.0));
        let honest = self.for_nodes.clone().ballot(request.clone()).await?.into_inner();
        let previous = self.answers.lock().expect("no thread may panic with the lock").replace(intent, honest.clone());
        let answer = match current_lie(&self.lie).as_str() {
            "garbage" => answer_with(garbage()),
            "replay" => previous.expect("a ballot on another intent came first"),
            "forge" => {
                let mut vote = self.vote(intent);
                vote.signature.0[0] ^= 1;
                answer_with(self.sealed(&vote))
            }
            "equivocate" => answer_with(self.sealed(&self.vote(intent))),
            "copy" => {
                let first = self.first.clone().ballot(request).await?.into_inner();
                let first = SealedAnswer::from_canonical(bytes_of(&first)).expect("canonical");
                let mut answer = SealedAnswer::from_canonical(bytes_of(&honest)).expect("canonical");
                // A node can learn the first verifier's seal. The hostile verifier copies it with a
                // valid signature of its own.
                let copied = preimage(VerifierVote::TYPE, &self.scope, &first.sealed.seal);
                answer.sealed.seal = first.sealed.seal;
                answer.sealed.signature = self.key.sign(&copied);
                answer.commitments = None;
                answer_with(answer.to_canonical())
            }
            "late" => {
                world::sleep(LATE_ANSWER_DELAY).await;
                honest
            }
            _ => honest,
        };
        Ok(Response::new(answer))
    }

    async fn open(&self, request: Request<v1::OpenRequest>) -> Result<Response<v1::VoterAnswer>, Status> {
        let request = request.into_inner();
        let mut sheet = SealList::from_canonical(&request.sheet).expect("a node sent it");
        let answer = match current_lie(&self.lie).as_str() {
            "equivocate" => answer_with(self.vote(sheet.intent_digest).to_canonical()),
            "garbage-opened" => answer_with(garbage()),
            "other-sheet" => {
                sheet.seals.remove(0);
                v1::VoterAnswer {
                    result: Some(Wire::Refusal("already_spent".to_owned())),
                    opened_sheet: Some(sheet.to_canonical()),
                }
            }
            _ => self.for_nodes.clone().open(request).await?.into_inner(),
        };
        Ok(Response::new(answer))
    }

    async fn sign(&self, request: Request<v1::SignRequest>) -> Result<Response<v1::VoterAnswer>, Status> {
        let honest = self.for_nodes.clone().sign(request).await?.into_inner();
        let answer = match current_lie(&self.lie).as_str() {
            "garbage-share" => answer_with(garbage()),
            "bad-share" => {
                let share = Envelope::from_canonical(bytes_of(&honest)).expect("canonical");
                let mut share = SignatureShare::from_canonical(&share.body.0).expect("canonical");
                let mut scalar = share.share.0.clone();
                scalar[0] ^= 1;
                share.share = Bytes(scalar);
                answer_with(Envelope::sign(self.scope, &self.key, &share).to_canonical())
            }
            "spent" => v1::VoterAnswer { result: Some(Wire::Refusal("already_spent".to_owned())), opened_sheet: None },
            _ => honest,
        };
        Ok(Response::new(answer))
    }

    async fn key(&self, request: Request<v1::KeyRequest>) -> Result<Response<v1::KeyResponse>, Status> {
        self.for_nodes.clone().key(request.into_inner()).await
    }

    async fn findings(&self, request: Request<v1::FindingsRequest>) -> Result<Response<v1::FindingsResponse>, Status> {
        self.for_nodes.clone().findings(request.into_inner()).await
    }

    async fn advise(&self, request: Request<v1::AdviseRequest>) -> Result<Response<v1::AdviseResponse>, Status> {
        self.for_nodes.clone().advise(request.into_inner()).await
    }

    async fn prefetch(&self, request: Request<v1::PrefetchRequest>) -> Result<Response<v1::PrefetchResponse>, Status> {
        self.for_nodes.clone().prefetch(request.into_inner()).await
    }

    async fn witness(&self, request: Request<v1::WitnessRequest>) -> Result<Response<v1::WitnessResponse>, Status> {
        self.for_nodes.clone().witness(request.into_inner()).await
    }

    async fn boot(&self, request: Request<v1::BootRequest>) -> Result<Response<v1::BootResponse>, Status> {
        self.for_peers.clone().boot(request.into_inner()).await
    }

    async fn ceremony(&self, request: Request<v1::CeremonyRequest>) -> Result<Response<v1::CeremonyResponse>, Status> {
        self.for_peers.clone().ceremony(request.into_inner()).await
    }

    async fn last(&self, _: Request<v1::LastRequest>) -> Result<Response<v1::LastResponse>, Status> {
        Err(Status::unimplemented("no test makes this call"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replays_only_an_answer_about_another_intent() {
        let [first, second] = [1, 2].map(|n| IntentDigest(Digest([n; 32])));
        let answer = |n: u8| answer_with(vec![n]);
        let mut answers = HonestAnswers::default();
        assert_eq!(answers.replace(first, answer(1)), None);
        assert_eq!(answers.replace(first, answer(2)), None);
        assert_eq!(answers.replace(second, answer(3)), Some(answer(2)));
        assert_eq!(answers.replace(second, answer(4)), Some(answer(2)));
    }
}
