//! A hostile leader with two journals. One continues with a stop, the other with a COMMIT. Each has
//! a majority of nodes, but neither gets three witnesses.
//!
//! The leader writes the receipt of each last leaf into a file, with all cosignatures that it got.

use std::path::Path;

use redlatch_base::keys::load_key;
use redlatch_proto::v1;
use redlatch_proto::v1::witness_response::Result as Wire;
use redlatch_tests::caller::Caller;
use redlatch_tests::home::Home;
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::event::Event;
use redlatch_types::note::Note;
use redlatch_types::policy::Policy;
use redlatch_types::receipt::{Receipt, TlogProof};
use redlatch_types::{Canonical, Digest, LatchNumber, TransactionId};

use super::Folder;
use redlatch_kit::history::{History, Signer};

/// Creates both journals from the leaves of `source`, the only node that still runs.
pub(super) fn run(organism: &Folder, source: &str, receipts: &Path) {
    let node = Caller::of(organism, "nodes/n1");
    let leaves = Caller::of(organism, "clients/agent").leaves(source);
    let is_commit = |leaf: &&Vec<u8>| {
        let event = Event::from_canonical(leaf);
        event.is_ok_and(|event| matches!(event, Event::Committed { .. }))
    };
    let commit = leaves.iter().find(is_commit).expect("something landed");
    let stop =
        Event::SafetyTerminal { latch: LatchNumber(9), transaction_id: TransactionId(Digest::ZERO) }.to_canonical();
    let policy =
        std::fs::read(organism.organism_folder().join("trust-policy.txt")).expect("`redlatch init` creates it");
    let policy = Policy::parse(&policy).expect("a policy");
    let (index, size) = (leaves.len() as u64, leaves.len() as u64 + 1);
    let continued_with = |leaf: &Vec<u8>, other: &str| {
        let leaves = leaves.iter().chain([leaf]).cloned();
        History::of(*policy.origin(), leaves, [signer(organism, "n1"), signer(organism, other)])
    };
    let (stopped, committed) = (continued_with(&stop, "n2"), continued_with(commit, "n3"));
    for (what, leaf, history, witnesses) in
        [("stop", &stop, &stopped, ["v1", "v2"]), ("commit", commit, &committed, ["v3", "v4"])]
    {
        let mut head = history.head(size);
        for witness in witnesses {
            match ask_for_cosignature(&node, witness, history, size) {
                Wire::Cosignature(line) => head.add(line.parse().expect("a line")).expect("room"),
                other => panic!("{witness}: {other:?}"),
            }
        }
        let hashes = history.inclusion(index, size);
        let proof = TlogProof { index, hashes, tree_head: head };
        let leaf = leaf.clone();
        let text = Receipt { leaf, proof }.to_string();
        std::fs::write(receipts.join(what), text).expect("the folder of the test is writable");
    }
    // This witness has already signed the other head, so it now has proof of the fork.
    match ask_for_cosignature(&node, "v1", &committed, size) {
        Wire::Refused(why) => println!("{:?}", v1::Unwitnessed::try_from(why)),
        other => println!("{other:?}"),
    }
}

fn signer(organism: &Folder, name: &str) -> Signer {
    let place = organism.organism_folder().join("nodes").join(name);
    let keys = ["log.key", "cosigner.key"].map(|it| load_key(&place.join(it)).expect("`redlatch init` creates it"));
    Signer { name: name.to_owned(), keys }
}

/// Shows a head to a witness, starting from the last head that the witness has signed.
fn ask_for_cosignature(node: &Caller, witness: &str, history: &History, size: u64) -> Wire {
    let ask = |from| {
        let shown = history.presented(from, size);
        let request = v1::WitnessRequest::new(from, &shown.old_root, &shown.proof, &shown.tree_head);
        let answer = node.run(node.verifier(witness).witness(request));
        answer.expect("the process must answer").into_inner().result.expect("one of them")
    };
    // The honest leader still runs, so the witness may sign a later head between two questions.
    let mut from = 0;
    loop {
        let said = ask(from);
        let Wire::Last(last) = &said else {
            return said;
        };
        let last = Note::parse(last).expect("a head");
        match Checkpoint::parse(last.text()).expect("a head").size {
            later if later > from => from = later,
            _ => return said,
        }
    }
}
