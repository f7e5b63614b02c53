//! The signed head of a journal, as its nodes and witnesses would sign it.

use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::event::Event;
use redlatch_types::note::{Note, SignatureLine};
use redlatch_types::roster_chain::RosterChain;

use crate::{VERIFIERS, World, key};

/// The rosters of a journal whose roster has never changed.
pub fn rosters(world: &World) -> RosterChain {
    let Some(Event::Bootstrapped { genesis, .. }) = world.events.first() else {
        panic!("a journal must begin with its genesis")
    };
    RosterChain::of_genesis(genesis).expect("a valid roster")
}

/// The head of this journal, signed by all nodes and by some of the verifiers.
pub fn head(world: &World, witnesses: usize) -> Note {
    let (origin, kept) = (*rosters(world).origin(), world.state.size_and_root());
    let checkpoint = Checkpoint { origin, size: kept.size, root: kept.root };
    let text = checkpoint.to_string();
    let line = SignatureLine::by_log(origin.log_name(), &key(101), &text);
    let mut head = Note::new(text.clone(), line).expect("a note");
    let nodes = (1..=3).map(|n| (format!("n{n}"), 110 + n));
    let witnesses = VERIFIERS.iter().take(witnesses);
    let witnesses = witnesses.map(|(name, n, _)| ((*name).to_owned(), n + 10));
    for (name, n) in nodes.chain(witnesses) {
        let name = origin.cosigner_name(&name).expect("a name");
        let line = SignatureLine::by_cosigner(name, &key(n), &text, 1_800_000_000);
        head.add(line.expect("a cosignature")).expect("added");
    }
    head
}
