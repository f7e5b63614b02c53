//! A hostile coordinator that changes signing packages, and prints how each verifier answers.
//!
//! It prints one line per attempt: the change, the answer, and the answer to the unchanged package
//! after that. The intents are really frozen, and votes and GREEN come from honest parties.

use std::collections::BTreeMap;

use redlatch_ballot::SignerSubset;
use redlatch_ballot::messages::{SealedAnswer, SealedVoteRequest, SigningRequest};
use redlatch_base::keys::load_key;
use redlatch_journal::IndexKey;
use redlatch_proto::v1;
use redlatch_proto::v1::leaf_at::At;
use redlatch_proto::v1::voter_answer::Result as Wire;
use redlatch_tests::ballots::Ballots;
use redlatch_tests::caller::{Caller, VerifierCalls, random};
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::home::Home;
use redlatch_types::event::Event;
use redlatch_types::receipt::Receipt;
use redlatch_types::records::{SealLine, SealList};
use redlatch_types::{Canonical, Envelope, IntentDigest, SigningKey};

use super::Folder;
use redlatch_kit::tampers::{StolenKeys, no_subsets, tampers};

const VERIFIERS: [&str; 4] = ["v1", "v2", "v3", "v4"];

/// A verifier's answer, or the code of its refusal.
type VerifierAnswer = Result<Vec<u8>, String>;

struct Coordinator {
    ballots: Ballots,
    agent: Caller,
    node: Caller,
    verifiers: BTreeMap<&'static str, VerifierCalls>,
}

pub(super) fn run(organism: &Folder) {
    let node = Caller::of(organism, "nodes/n1");
    let mut coordinator = Coordinator {
        ballots: Ballots::of(organism),
        agent: Caller::of(organism, "clients/agent"),
        verifiers: VERIFIERS.map(|it| (it, node.verifier(it))).into(),
        node,
    };
    let stolen_keys = coordinator.stolen_keys(organism);
    for (what, tamper, _) in tampers() {
        let package = coordinator.package();
        let mut changed = package.clone();
        tamper(&stolen_keys, &mut changed);
        assert_ne!(changed, package, "{what}");
        let answer = coordinator.sign("v1", &changed);
        let after = coordinator.sign("v1", &package);
        print_answers(what, &answer, &after);
    }
    coordinator.tell_verifiers_different_things();
}

fn print_answers(what: &str, answer: &VerifierAnswer, after: &VerifierAnswer) {
    let code = |answer: &VerifierAnswer| answer.as_ref().map_or_else(Clone::clone, |_| "answer".to_owned());
    println!("{what}: {}, then {}", code(answer), code(after));
}

impl Coordinator {
    fn stolen_keys(&mut self, organism: &Folder) -> StolenKeys {
        let key = |place: String| -> SigningKey {
            load_key(&organism.organism_folder().join(place)).expect("`redlatch init` creates it")
        };
        let (_, receipt) = self.freeze();
        StolenKeys {
            verifiers: VERIFIERS.map(|it| key(format!("verifiers/{it}/vote.key"))),
            sentinel: key("sentinel/signing.key".to_owned()),
            stranger: key("clients/agent/signing.key".to_owned()),
            other_green: self.green(&receipt),
        }
    }

    /// Freezes an intent that no node coordinates. Returns its receipt.
    fn freeze(&mut self) -> (IntentDigest, String) {
        let intent = self.ballots.begin();
        (intent, self.receipt_of(intent))
    }

    fn receipt_of(&self, intent: IntentDigest) -> String {
        let nodes = self.agent.nodes();
        let at = At::IndexKey(IndexKey::Frozen(intent).to_bytes());
        self.agent.run(nodes.receipt(at, STEP_TIMEOUT)).expect("a receipt")
    }

    fn green(&self, receipt: &str) -> Envelope {
        let mut sentinel = self.node.sentinel();
        let request = v1::EvaluateRequest { freeze_receipt: receipt.to_owned() };
        let verdict = self.node.run(sentinel.evaluate(request)).expect("a verdict");
        Envelope::from_canonical(&verdict.into_inner().verdict_envelope).expect("canonical")
    }

    fn ask(&self, verifier: &str, question: Question) -> VerifierAnswer {
        let mut client = self.verifiers[verifier].clone();
        let answer = self.node.run(async {
            match question {
                Question::Ballot(request) => client.ballot(request).await,
                Question::Open(sheet) => {
                    let sheet = sheet.to_canonical();
                    client.open(v1::OpenRequest { sheet }).await
                }
                Question::Sign(package) => {
                    let package = package.to_canonical();
                    client.sign(v1::SignRequest { package }).await
                }
            }
        });
        match answer.expect("the process must answer").into_inner().result {
            Some(Wire::Answer(bytes)) => Ok(bytes),
            Some(Wire::Refusal(code)) => Err(code),
            None => panic!("an empty answer"),
        }
    }

    fn sign(&self, verifier: &str, package: &SigningRequest) -> VerifierAnswer {
        self.ask(verifier, Question::Sign(Box::new(package.clone())))
    }

    /// Freezes an intent and collects the sealed answers of all four verifiers.
    fn seals(&mut self) -> (IntentDigest, String, Vec<SealedAnswer>) {
        let (intent, receipt) = self.freeze();
        let leaf = Receipt::parse(receipt.as_bytes()).expect("a receipt").leaf;
        let Ok(Event::Frozen { intent: frozen, .. }) = Event::from_canonical(&leaf) else {
            panic!("no freeze");
        };
        let packet = SealedVoteRequest { intent: frozen.to_canonical().into(), term: 1, fresh: random() };
        let request = v1::BallotRequest { packet: packet.to_canonical(), freeze_receipt: receipt.clone() };
        let seal = |verifier| {
            let answer = self.ask(verifier, Question::Ballot(request.clone()));
            SealedAnswer::from_canonical(&answer.expect("a seal")).expect("canonical")
        };
        let answers = VERIFIERS.into_iter().map(seal).collect();
        (intent, receipt, answers)
    }

    /// Returns a valid signing package for the first three verifiers.
    fn package(&mut self) -> SigningRequest {
        let (intent, receipt, answers) = self.seals();
        let sheet = sheet(intent, &answers);
        let open = |verifier| {
            let answer = self.ask(verifier, Question::Open(sheet.clone()));
            Envelope::from_canonical(&answer.expect("a vote")).expect("canonical")
        };
        let votes = VERIFIERS.into_iter().map(open).collect();
        self.package_of(&receipt, &answers, sheet, votes)
    }

    /// Builds the signing package for the first three verifiers, with the commitments from their
    /// sealed answers.
    fn package_of(
        &self,
        receipt: &str,
        answers: &[SealedAnswer],
        sheet: SealList,
        votes: Vec<Envelope>,
    ) -> SigningRequest {
        let issued = answers.iter().take(3).map(|it| it.commitments.clone().expect("issued"));
        SigningRequest {
            intent_digest: sheet.intent_digest,
            subset: SignerSubset::without(4).expect("a member"),
            seal_list: sheet,
            votes,
            green: self.green(receipt),
            commitments: issued.collect(),
        }
    }

    /// Tells different things to different verifiers, and to one verifier at different times.
    fn tell_verifiers_different_things(&mut self) {
        // Two sheets: each verifier opens only the first one that it sees, so neither gets three
        // signatures.
        let (intent, receipt, answers) = self.seals();
        let full_sheet = sheet(intent, &answers);
        let partial_sheet = sheet(intent, &answers[..3]);
        let mut votes = Vec::new();
        for (verifier, first, second) in [
            ("v1", &full_sheet, &partial_sheet),
            ("v2", &partial_sheet, &full_sheet),
            ("v3", &partial_sheet, &full_sheet),
        ] {
            let vote = self.ask(verifier, Question::Open(first.clone())).expect("a vote");
            votes.push(Envelope::from_canonical(&vote).expect("canonical"));
            let again = self.ask(verifier, Question::Open(second.clone()));
            print_answers(&format!("another sheet to {verifier}"), &Ok(vote), &again);
        }
        let package = self.package_of(&receipt, &answers, partial_sheet, votes);
        print_answers("a sheet that it did not open", &self.sign("v1", &package), &self.sign("v2", &package));

        // Invalid encodings of a subset. They name no nonce, so the verifier burns none.
        let package = self.package();
        for subset in no_subsets() {
            let mut other = package.clone();
            other.subset = subset;
            assert_eq!(self.sign("v1", &other), Err("already_spent".to_owned()));
        }
        let share = self.sign("v1", &package);
        assert!(share.is_ok(), "{share:?}");
        print_answers("no subset", &Err("already_spent".to_owned()), &share);

        // The same nonces with another GREEN: only the first package gets a share.
        let mut other = package.clone();
        other.green = self.green(&self.receipt_of(package.intent_digest));
        assert_ne!(other, package, "each GREEN is a new verdict");
        print_answers("another message for the same nonces", &self.sign("v1", &other), &self.sign("v1", &package));
        assert_eq!(self.sign("v1", &package), share, "byte for byte");
    }
}

enum Question {
    Ballot(v1::BallotRequest),
    Open(SealList),
    Sign(Box<SigningRequest>),
}

fn sheet(intent: IntentDigest, answers: &[SealedAnswer]) -> SealList {
    let line = |it: &SealedAnswer| SealLine { verifier_id: it.sealed.verifier_id.clone(), seal: it.sealed.seal };
    SealList { intent_digest: intent, seals: answers.iter().map(line).collect() }
}
