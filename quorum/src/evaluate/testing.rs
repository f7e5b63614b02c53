//! Frozen intents for the evaluators' tests, made by a real journal.

use redlatch_ballot::{FreezeProof, FrozenIntent};
use redlatch_journal::development::authenticator::SoftAuthenticator;
use redlatch_journal::development::{Parties, Subject, genesis};
use redlatch_journal::{EntryId, State};
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::records::*;
use redlatch_types::*;

use super::Case;

const START: u64 = 1_800_000_000_000;

pub(crate) fn key(n: u8) -> SigningKey {
    SigningKey::from_seed([n; 32])
}

fn id<T: std::str::FromStr>(text: &str) -> T {
    text.parse().ok().expect("an identifier")
}

fn parties() -> Parties {
    let node = |n: u8| RosterNode {
        node_id: NodeId(u64::from(n)),
        name: id(&format!("n{n}")),
        seat: Seat::Voter,
        log_key: key(100 + n).public_key(),
        cosigner_key: key(110 + n).public_key(),
        record_key: key(120 + n).public_key(),
        admission_optional: None,
        joining_optional: None,
    };
    let verifier = |n: u8| RosterVerifier {
        verifier_id: id(&format!("v{n}")),
        identifier: u16::from(n),
        failure_domain: id(&format!("domain-{n}")),
        vote_key: key(20 + n).public_key(),
        witness_key: key(30 + n).public_key(),
        builds_digest: Digest::ZERO,
        policy_digest: Digest::ZERO,
        admission_optional: None,
    };
    let pinned = |name: &str, n: u8| PinnedParty {
        name: id(name),
        key: key(n).public_key(),
        builds_digest: Digest::ZERO,
        policy_digest: Digest::ZERO,
        added_builds: Vec::new(),
        added_policies: Vec::new(),
    };
    let subject =
        |name: &str, actor_kind, n| Subject { subject_id: id(name), actor_kind, public_key: key(n).public_key() };
    let authenticator = SoftAuthenticator::ed_dsa([15; 32], vec![15; 16], 0);
    Parties {
        organism_name: id("test"),
        created_at: START,
        nonce: Digest::ZERO,
        root: key(1).public_key(),
        nodes: (1..=3).map(node).collect(),
        verifiers: (1..=4).map(verifier).collect(),
        sentinel: pinned("sentinel", 2),
        actuator: pinned("actuator", 3),
        subjects: vec![
            subject("agent", ActorKind::Agent, 10),
            subject("gate", ActorKind::Gate, 12),
            subject("operator", ActorKind::Operator, 13),
            subject("person", ActorKind::Human, 14),
        ],
        repository: id("repo"),
        human_keys: vec![authenticator.enrolled(id("person"), START).expect("a key")],
    }
}

/// The organism of the intents.
pub(crate) fn organism() -> GenesisV1 {
    genesis(parties())
}

/// The scope of the organism.
pub(crate) fn scope() -> Scope {
    genesis(parties()).scope()
}

/// The grants in the genesis. The intents rely on the first one.
pub(crate) fn genesis_grants() -> Vec<AutonomyGrantV1> {
    genesis(parties()).grants
}

/// The candidate digest in gate receipts for `new`.
pub(crate) fn candidate(new: &[u8]) -> Digest {
    land(&[], new).candidate_digest()
}

fn land(old: &[u8], new: &[u8]) -> LandPayload {
    LandPayload {
        resource: GitRef { repository: id("repo"), reference: Text::lossy("refs/heads/main") },
        old: Bytes(old.to_vec()),
        new: Bytes(new.to_vec()),
    }
}

/// A case that moves `main` from `old` to `new`, without further knowledge.
pub(crate) fn land_case(old: &[u8], new: &[u8], evidence: Vec<Digest>) -> Case {
    changed_case(old, new, evidence, |_, _| {})
}

/// Like [`land_case`], after a change of the intent or of its freeze time.
pub(crate) fn changed_case(
    old: &[u8],
    new: &[u8],
    evidence: Vec<Digest>,
    change: impl FnOnce(&mut SovereignActionIntentV1, &mut u64),
) -> Case {
    let Event::Frozen(_, mut at, mut intent, origin) = land_frozen(old, new, evidence) else {
        panic!("no freeze");
    };
    change(&mut intent, &mut at);
    let bytes = intent.to_canonical();
    let leaf = Event::Frozen(intent.digest(), at, intent, origin).to_canonical();
    let proof = FreezeProof::of_verified_leaf(&leaf).expect("a freeze");
    Case::new(FrozenIntent::check(&proof, &bytes).expect("the same bytes"))
}

/// Freezes an intent that moves `main` from `old` to `new`, and returns the event.
fn land_frozen(old: &[u8], new: &[u8], mut evidence: Vec<Digest>) -> Event {
    evidence.sort();
    let made = genesis(parties());
    let scope = made.scope();
    let grant = made.grants[0].id();
    let payload = ActionPayload::Land(land(old, new));
    let proposal = ProposalV1 {
        applicable_grant_id: Some(grant),
        executor_subject_id_optional: Some(id("gate")),
        evidence,
        ..ProposalV1::new(id("repo"), payload, RollbackPlan::MoveRefBack, START + 3_600_000, 600_000)
    };
    let payload = proposal.to_canonical();
    let event_id = EventId(Digest::of(b"event"));
    let envelope = CausalEnvelopeV1::new(event_id, id("agent"), ActorKind::Agent, &payload, START, START + 600_000);
    let commands = [
        RawCommand::Bootstrap(Envelope::seal(scope, &key(1), &made)),
        RawCommand::FreezeIntent(Envelope::seal(scope, &key(10), &envelope), Bytes(payload)),
    ];
    let mut state = State::new();
    let mut leaves = Vec::new();
    for (index, command) in (1u64..).zip(commands) {
        let at = EntryId { term: 1, leader: 1, index };
        let applied = state.apply(at, &[command.to_canonical()]);
        for outcome in &applied.outcomes {
            assert!(outcome.reply.is_ok(), "{:?}", outcome.reply);
        }
        leaves.extend(applied.leaves);
    }
    let mut events = leaves.iter().map(|leaf| Event::from_canonical(leaf).expect("an event"));
    let frozen = events.rfind(|event| matches!(event, Event::Frozen(..)));
    frozen.expect("frozen")
}

/// The case of a guarded call: `publish` with the argument `tag` and the input `package`.
pub(crate) fn call_case() -> Case {
    let call = CallV1 {
        action: "publish".parse().expect("a name"),
        definition_digest: Digest::ZERO,
        arguments: vec![CallArgumentV1 { name: Text::lossy("tag"), value: Text::lossy("next") }],
        inputs: vec![CallInputV1 { name: Text::lossy("package"), digest: Digest::ZERO, bytes: 1 }],
    };
    let resource = ExternalResource { realm: "ops".parse().expect("a name"), path: Text::lossy("calls/npm") };
    let payload = ActionPayload::Call(Box::new(CallPayload::new(resource, Bytes::default(), call)));
    changed_case(&[1; 20], &[2; 20], vec![], |it, _| (it.action, it.payload) = (payload.class(), payload.clone()))
}
