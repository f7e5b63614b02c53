//! Frozen intents for the evaluators' tests, made by a real journal.

use redlatch_ballot::{FreezeProof, FrozenIntent};
use redlatch_journal::development::genesis;
use redlatch_journal::{EntryId, State};
use redlatch_kit::{START, id, numbered_parties};
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::records::*;
use redlatch_types::*;

use super::EvaluatorInput;

pub(crate) use redlatch_kit::key;

/// The organism of the intents.
pub(crate) fn organism() -> Genesis {
    genesis(numbered_parties())
}

/// The scope of the organism.
pub(crate) fn scope() -> SignatureScope {
    organism().scope()
}

/// The grants in the genesis. The intents rely on the first one.
pub(crate) fn genesis_grants() -> Vec<AutonomyGrant> {
    organism().grants
}

/// The candidate digest in gate receipts for `new`.
pub(crate) fn candidate(new: &[u8]) -> Digest {
    land(&[], new).candidate_digest()
}

/// An unsigned receipt that a candidate has passed the gate `unit`.
pub(crate) fn passed_receipt(candidate: Digest) -> GateReceipt {
    GateReceipt {
        gate_id: "unit".parse().expect("a name"),
        spec_version: Text::lossy("1"),
        harness_fixture_digest: Digest::ZERO,
        environment_digest: Digest::ZERO,
        command: Text::lossy("make test"),
        verdict_and_findings: GateFindings {
            verdict: GateVerdict::Passed,
            exit_code: Some(0),
            started_at_clock: 1,
            ended_at_clock: 2,
            log_digest: Digest::ZERO,
            log_bytes: 3,
            findings: vec![],
            metric: None,
        },
        provider_key_version: 1,
        receipt_id: Digest::ZERO,
        release_candidate_digest: candidate,
        artifact_digests: vec![],
        generated_at_clock: 3,
        evidence_refs: vec![],
        check: None,
    }
}

fn land(old: &[u8], new: &[u8]) -> LandPayload {
    LandPayload {
        resource: GitRef { repository: id("repo"), reference: Text::lossy("refs/heads/main") },
        old: Bytes(old.to_vec()),
        new: Bytes(new.to_vec()),
    }
}

/// An input whose intent moves `main` from `old` to `new`. It has only the intent: no grant, checks or earlier ballots.
pub(crate) fn land_case(old: &[u8], new: &[u8], evidence: Vec<Digest>) -> EvaluatorInput {
    changed_case(old, new, evidence, |_, _| {})
}

/// Like [`land_case`], but `change` can first edit the intent and the time of its freeze.
pub(crate) fn changed_case(
    old: &[u8],
    new: &[u8],
    evidence: Vec<Digest>,
    change: impl FnOnce(&mut Intent, &mut u64),
) -> EvaluatorInput {
    let Event::Frozen { frozen_at: mut at, mut intent, origination: origin, .. } = land_frozen(old, new, evidence)
    else {
        panic!("no freeze");
    };
    change(&mut intent, &mut at);
    let bytes = intent.to_canonical();
    let leaf = Event::Frozen { digest: intent.digest(), frozen_at: at, intent, origination: origin }.to_canonical();
    let proof = FreezeProof::of_verified_leaf(&leaf).expect("a freeze");
    EvaluatorInput::new(FrozenIntent::check(&proof, &bytes).expect("the same bytes"))
}

/// Freezes an intent that moves `main` from `old` to `new`, and returns the event.
fn land_frozen(old: &[u8], new: &[u8], mut evidence: Vec<Digest>) -> Event {
    evidence.sort();
    let genesis_record = organism();
    let scope = genesis_record.scope();
    let grant = genesis_record.grants[0].id();
    let payload = ActionPayload::Land(land(old, new));
    let proposal = ActionProposal {
        applicable_grant_id: Some(grant),
        executor_subject_id: Some(id("gate")),
        evidence,
        ..ActionProposal::new(id("repo"), payload, RollbackPlan::MoveRefBack, START + 3_600_000, 600_000)
    };
    let payload = proposal.to_canonical();
    let event_id = EventId(Digest::of(b"event"));
    let envelope = CommandHeader::new(event_id, id("agent"), ActorKind::Agent, &payload, START, START + 600_000);
    let commands = [
        RawCommand::Bootstrap(Envelope::sign(scope, &key(1), &genesis_record)),
        RawCommand::FreezeIntent { envelope: Envelope::sign(scope, &key(10), &envelope), payload: Bytes(payload) },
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
    let frozen = events.rfind(|event| matches!(event, Event::Frozen { .. }));
    frozen.expect("frozen")
}

/// The input for a guarded call: `publish` with the argument `tag` and the input `package`.
pub(crate) fn call_case() -> EvaluatorInput {
    let call = GuardedCall::new(
        "publish".parse().expect("a name"),
        Digest::ZERO,
        vec![CallArgument { name: Text::lossy("tag"), value: Text::lossy("next") }],
        vec![CallInput { name: Text::lossy("package"), digest: Digest::ZERO, bytes: 1 }],
    );
    let resource = ExternalResource { realm: "ops".parse().expect("a name"), path: Text::lossy("calls/npm") };
    let payload = ActionPayload::Call(Box::new(CallPayload::new(resource, Bytes::default(), call)));
    changed_case(&[1; 20], &[2; 20], vec![], |intent, _| {
        (intent.action, intent.payload) = (payload.class(), payload.clone())
    })
}
