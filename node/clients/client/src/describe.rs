//! Describes the events of the journal, for commands such as `journal tail`, `intent show` and `receipt verify`.
//!
//! `event_view` converts an event into named fields, which programs get as JSON. `line` turns these fields into one
//! line for people.

use redlatch_types::Canonical;
use redlatch_types::event::{AuthorizationRecord, DecisionBasis, Event, RedArrival, StopInForce};
use redlatch_types::records::{AbortReason, EffectOutcome, EvidenceAct, GuardedCall, RedScope};
use redlatch_types::time::rfc3339;
use serde_json::Value;

use crate::answer::{EventView, count};
use crate::escape;

/// Converts an event into its name and fields.
pub fn event_view(event: &Event) -> EventView {
    match event {
        Event::Bootstrapped { genesis, .. } => EventView::Bootstrapped {
            organism: genesis.organism_id().to_string(),
            organism_name: genesis.organism_name.to_string(),
            kind: genesis.kind.to_string(),
            nodes: count(genesis.roster.nodes.len()),
            verifiers: count(genesis.roster.verifiers.len()),
        },
        Event::Ticked { tick: number, state_time: time, readings } => {
            EventView::Ticked { tick: number.0.into(), state_time: rfc3339(*time), readings: count(readings.len()) }
        }
        Event::QuorumKeyActivated { epoch, group_key: key, package_digest: transcript, .. } => {
            EventView::QuorumKeyActivated {
                key_epoch: epoch.0.into(),
                group_key: key.to_string(),
                public_key_package: transcript.to_string(),
            }
        }
        Event::Frozen { digest, frozen_at: at, intent, .. } => {
            let land = intent.payload.land();
            let heads = intent.payload.old_and_new_head();
            let executor = intent.executor_subject_id.as_ref();
            EventView::Frozen {
                intent: digest.to_string(),
                frozen_at: rfc3339(*at),
                caller: intent.caller_subject_id.to_string(),
                executor: executor.map(ToString::to_string),
                action: intent.action.to_string(),
                variant: intent.required_authority_variant.to_string(),
                resource: intent.payload.resource().to_string(),
                repository: land.map(|land| land.resource.repository.to_string()),
                r#ref: land.map(|land| land.resource.reference.to_string()),
                old: heads.map(|(old, _)| hex::encode(&old.0)),
                new: heads.map(|(_, new)| hex::encode(&new.0)),
                call: intent.payload.call().map(|it| call_text(&it.call)),
                event_id: intent.idempotency_key.to_string(),
                expires_at: rfc3339(intent.expires_at),
                request: intent.request.as_ref().map(|it| it.request_id.to_string()),
                asker: intent.asker().map(ToString::to_string),
                review: intent.approved_review().map(|it| it.intent_digest.to_string()),
            }
        }
        Event::Authorized { authorization: body } => authorized_view(body),
        Event::Prepared { transaction_id: id, transaction } => {
            EventView::Prepared { transaction: id.to_string(), intent: transaction.binding.intent_digest.to_string() }
        }
        Event::Committed { marker } => EventView::Committed {
            marker: marker.marker.0.into(),
            transaction: marker.transaction_id.to_string(),
            intent: marker.intent_digest.to_string(),
            committed_at: rfc3339(marker.committed_at),
            effect_deadline: rfc3339(marker.effect_deadline),
        },
        Event::Aborted { transaction_id: id, intent_digest: intent, reason } => EventView::Aborted {
            transaction: id.to_string(),
            intent: intent.to_string(),
            reason: abort_reason_word(reason).to_owned(),
        },
        Event::Withdrawn { intent_digest: intent, origination: origin } => EventView::Withdrawn {
            intent: intent.to_string(),
            caller: origin.subject_id.to_string(),
            event_id: origin.event_id.to_string(),
        },
        Event::Declined { intent_digest: intent, person, reason } => {
            EventView::Declined { intent: intent.to_string(), person: person.to_string(), reason: reason.to_string() }
        }
        Event::Voided { intent_digest: intent, transaction_id: id } => {
            EventView::Voided { intent: intent.to_string(), transaction: id.to_string() }
        }
        // If the request has ended, `change` is the cause of its end.
        Event::Queue { record: event, .. } => EventView::Queue {
            request: event.request_id.to_string(),
            change: event.end().map_or((&event.change).into(), |end| end.cause.word()).to_owned(),
        },
        Event::RepositoryAdded { repository: added } => {
            EventView::RepositoryAdded { repository: added.name.to_string(), url: added.url.to_string() }
        }
        Event::CheckRequested { job, .. } => EventView::CheckRequested {
            job: job.request.job_id().to_string(),
            repository: job.check.repository.to_string(),
            check: job.check.name.to_string(),
            commit: hex::encode(&job.request.land.new.0),
        },
        Event::CheckReported { runner, receipt, .. } => EventView::CheckReported {
            job: receipt.job_id().map(|it| it.to_string()).unwrap_or_default(),
            runner: runner.to_string(),
            verdict: receipt.verdict_and_findings.verdict.to_string(),
        },
        Event::GateReported { report, .. } => EventView::GateReported {
            repository: report.repository.to_string(),
            is_relay: report.is_relay,
            moved: report.moved.iter().map(|moved| moved.resource.reference.to_string()).collect(),
            weakness: report.weakness.to_string(),
            unknown: report.unknown.to_string(),
        },
        Event::HeadAdopted { land: adoption } => EventView::HeadAdopted {
            resource: format!("{} {}", adoption.resource.repository, adoption.resource.reference),
            head: hex::encode(&adoption.new.0),
        },
        Event::EffectClaimed { transaction_id: id, marker, effect_key: key, .. } => EventView::EffectClaimed {
            transaction: id.to_string(),
            marker: marker.0.into(),
            effect_key: key.to_string(),
        },
        Event::EffectReported { transaction_id: id, outcome, observed_head: head, envelope: signed } => {
            let record = EffectOutcome::from_canonical(&signed.body.0).ok();
            let result = record.as_ref().and_then(|it| it.result.as_ref());
            EventView::EffectReported {
                transaction: id.to_string(),
                outcome: outcome.to_string(),
                head: hex::encode(&head.0),
                detail: record.as_ref().map(|it| it.detail.to_string()).unwrap_or_default(),
                exit_code: result.and_then(|it| it.exit_code?.try_into().ok()),
                output_digest: result.map(|it| it.output_digest.to_string()),
            }
        }
        Event::EffectWithheld { transaction_id: id, marker } => {
            EventView::EffectWithheld { transaction: id.to_string(), marker: marker.0.into() }
        }
        Event::ChallengeIssued { challenge_id: id, challenge, .. } => EventView::ChallengeIssued {
            challenge: id.to_string(),
            intent: challenge.binding.intent_digest.to_string(),
            approver: challenge.approver_subject_id.to_string(),
        },
        Event::ApprovalRecorded { intent_digest: intent, person, approval } => EventView::ApprovalRecorded {
            intent: intent.to_string(),
            approver: person.to_string(),
            challenge: approval.challenge_id.to_string(),
        },
        Event::DeclineRecorded { intent_digest: intent, person, decline } => EventView::DeclineRecorded {
            intent: intent.to_string(),
            person: person.to_string(),
            challenge: decline.assertion.challenge_id.to_string(),
            reason: decline.reason.to_string(),
        },
        Event::Mission { record: event } => EventView::Mission {
            mission: event.mission.id().to_string(),
            head: event.event_number.into(),
            change: event.change.word().to_owned(),
        },
        Event::MissionsRecorded { count, origination: origin } => {
            EventView::MissionsRecorded { records: (*count).into(), by: origin.subject_id.to_string() }
        }
        Event::Evidence { act, origination: origin } => evidence_view(act, origin.subject_id.to_string()),
        Event::Activated { transaction_id: id, marker, receipt } => EventView::Activated {
            transaction: id.to_string(),
            marker: marker.0.into(),
            autonomy_epoch: receipt.activated_autonomy_epoch.0.into(),
        },
        Event::ConstitutionAmended { constitution } => EventView::ConstitutionAmended {
            constitution_epoch: constitution.constitution_epoch.0.into(),
            constitution: constitution.digest().to_string(),
        },
        Event::GrantGiven { replaces: replaced, grant } => EventView::GrantGiven {
            grant: grant.id().to_string(),
            replaces: replaced.as_ref().map(ToString::to_string),
        },
        Event::SubjectChanged { subject } => {
            EventView::SubjectChanged { subject: subject.subject_id.to_string(), revoked: subject.revoked_at.is_some() }
        }
        Event::HumanKeyChanged { key } => EventView::HumanKeyChanged {
            key: key.id().to_string(),
            subject: key.subject_id.to_string(),
            revoked: key.revoked_at.is_some(),
        },
        Event::RosterChanged { roster } => EventView::RosterChanged { roster_epoch: roster.roster_epoch.0.into() },
        Event::NodeRejoined { roster, .. } => EventView::NodeRejoined { roster_epoch: roster.roster_epoch.0.into() },
        Event::BootCounted { claim, .. } => {
            EventView::BootCounted { verifier: claim.verifier_id.to_string(), boot: claim.generation.into() }
        }
        Event::QuorumKeyVoided { epoch } => EventView::QuorumKeyVoided { key_epoch: epoch.0.into() },
        Event::StopsReset { stops: numbers } => {
            EventView::GroundsReset { grounds: numbers.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ") }
        }
        Event::RootActed { act, stop, .. } => EventView::RootActed {
            act: act.number.into(),
            ground: stop.as_ref().map_or_else(|| "none".to_owned(), stop_text),
        },
        Event::FeatureLevelRaised { level, .. } => EventView::FeatureLevelRaised { feature_level: (*level).into() },
        Event::EffectResolved { transaction_id: id, outcome, observed_head: head } => EventView::EffectResolved {
            transaction: id.to_string(),
            outcome: outcome.to_string(),
            head: hex::encode(&head.0),
        },
        Event::RedLatched { receipt, arrival: position, stop, .. } => EventView::RedLatched {
            latch: receipt.latch_epoch.0.into(),
            outbox_epoch: receipt.sentinel_outbox_epoch.0.into(),
            chain: chain_position_word(*position).to_owned(),
            latched_at: rfc3339(receipt.latched_at),
            ground: stop_text(stop),
        },
        Event::RedChained { outbox_epoch: epoch, outbox_root: root } => {
            EventView::RedChained { outbox_epoch: epoch.0.into(), root: root.to_string() }
        }
        Event::GrantRevoked { grant_id: grant } => EventView::GrantRevoked { grant: grant.to_string() },
        Event::GrantDemoted { old_id: grant, grant: lowered } => {
            EventView::GrantDemoted { grant: grant.to_string(), becomes: lowered.id().to_string() }
        }
        Event::SafetyIntentStored { .. } => EventView::SafetyIntentStored {},
        Event::SafetyPrepared { transaction_id: id, .. } => EventView::SafetyPrepared { transaction: id.to_string() },
        Event::LatchCommitting { latch, transaction_id: id } => {
            EventView::LatchCommitting { latch: latch.0.into(), transaction: id.to_string() }
        }
        Event::SafetyTerminal { latch, transaction_id: id } => {
            EventView::SafetyTerminal { latch: latch.0.into(), transaction: id.to_string() }
        }
        Event::SafetyCommitted { marker } => EventView::SafetyCommitted {
            marker: marker.marker.0.into(),
            transaction: marker.transaction_id.to_string(),
        },
        Event::StopPathProven { pulse_time: as_of, .. } => EventView::StopPathProven { as_of: rfc3339(*as_of) },
        Event::RollbackOrdered { order } => EventView::RollbackOrdered {
            transaction: order.transaction_id.to_string(),
            latch: order.latch_epoch.0.into(),
            undoes: order.compensates.to_string(),
            plan: order.plan.word().to_owned(),
            resource: order.resource.to_string(),
        },
        Event::EpochPublished { record: epoch } => EventView::EpochPublished {
            autonomy_epoch: epoch.autonomy_epoch.0.into(),
            mode: epoch.active_mode.to_string(),
        },
        Event::OutboxAcknowledged { latch, .. } => EventView::OutboxAcknowledged { latch: latch.0.into() },
        Event::Refused { subject_id: subject, refusal, record_digest: command } => EventView::Refused {
            subject: subject.to_string(),
            code: refusal.code().to_owned(),
            command: command.to_string(),
        },
        Event::StateRoot { root } => EventView::StateRoot {
            authority: root.authority_digest.to_string(),
            term: root.term.into(),
            index: root.index.into(),
            size: root.size.into(),
        },
    }
}

fn authorized_view(body: &AuthorizationRecord) -> EventView {
    EventView::Authorized {
        intent: body.decision.binding.intent_digest.to_string(),
        capability: body.capability_id.to_string(),
        label: body.decision.label.to_string(),
        votes: count(body.votes().len()),
        approvers: match &body.basis {
            DecisionBasis::Human { decision: human, .. } => {
                Some(Vec::from_iter(human.approvers.iter().map(|it| it.as_str())).join(", "))
            }
            DecisionBasis::Quorum(_) | DecisionBasis::Policy { .. } => None,
        },
        confirmations: Some(count(body.confirmations.len())).filter(|it| *it > 0),
    }
}

/// A guarded call as `ACTION@DIGEST`, followed by `NAME="VALUE"` for each argument and `NAME@DIGEST` for each input.
fn call_text(call: &GuardedCall) -> String {
    let arguments = call.arguments.iter().map(|argument| format!(" {}={:?}", argument.name, argument.value.as_str()));
    let inputs = call.inputs.iter().map(|input| format!(" {}@{}", input.name, input.digest));
    format!("{}@{}{}", call.action, call.definition_digest, String::from_iter(arguments.chain(inputs)))
}

fn evidence_view(act: &EvidenceAct, by: String) -> EventView {
    // What the act concerns, and what it says.
    let (about, detail) = match act {
        EvidenceAct::Request(it) => (it.subject_id.to_string(), it.role.to_string()),
        EvidenceAct::Measure(measurement) => {
            let parts =
                measurement.counts.iter().map(|counted| format!("cases {}, errors {}", counted.cases, counted.errors));
            (measurement.cohort.subject_id.to_string(), Vec::from_iter(parts).join("; "))
        }
        EvidenceAct::MarkWrong { intent, reason, .. } => (intent.to_string(), reason.to_string()),
        EvidenceAct::Seal { intent, seal } => (intent.to_string(), seal.to_string()),
        EvidenceAct::Reveal { intent, review: it, .. } => (intent.to_string(), it.verdict.to_string()),
        EvidenceAct::Gate { mission, receipt } => {
            (mission.id().to_string(), format!("{} {}", receipt.gate_id, receipt.verdict_and_findings.verdict))
        }
        EvidenceAct::Review { mission, review: it, .. } => (mission.id().to_string(), it.verdict.to_string()),
        EvidenceAct::OrderBuild(it) => (it.digest().to_string(), format!("{} {}", it.terms.name, it.version)),
        EvidenceAct::Build(it) => (it.order().digest().to_string(), format!("manifest {}", it.digest())),
        EvidenceAct::FailBuild { order_digest: order, reason, .. } => (order.to_string(), reason.to_string()),
    };
    EventView::Evidence { act: act.word().to_owned(), by, about, detail }
}

/// Names and values of an event's fields. Leaves out the fields that are `null` in JSON.
pub fn fields(event_view: &EventView) -> Vec<(String, String)> {
    let value = serde_json::to_value(event_view).unwrap_or_default();
    let fields = value["fields"].as_object().into_iter().flatten();
    let texts = fields.filter_map(|(name, value)| {
        let text = match value {
            Value::Null => return None,
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        Some((name.clone(), text))
    });
    texts.collect()
}

/// The name of an event.
pub fn word(event_view: &EventView) -> String {
    let value = serde_json::to_value(event_view).unwrap_or_default();
    value["event"].as_str().unwrap_or_default().to_owned()
}

/// One line for people, with shortened digests. Escapes each value.
pub fn line(event_view: &EventView) -> String {
    let fields = fields(event_view);
    let words = fields.iter().map(|(name, text)| {
        let value = escape::field(name, text);
        if value.contains(' ') {
            // A quotation mark in the text must not end the value.
            format!("{name}=\"{}\"", value.replace('"', "\\\""))
        } else {
            format!("{name}={}", short(&value))
        }
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Shortens a digest. Returns any other text unchanged.
pub fn short(text: &str) -> String {
    let is_digest = text.len() >= 40 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_digest { format!("{}…", &text[..12]) } else { text.to_owned() }
}

/// Quotes the name in `FILE changes NAME of line 8`, so that a name such as `equal` does not read as part of the sentence.
/// This is done here and not in the finding itself, whose words must stay the same: an approval survives a repeated
/// check only if the findings are unchanged.
pub fn quote_item(finding: &str) -> String {
    let Some((change, line)) = finding.rsplit_once(" of line ") else {
        return finding.to_owned();
    };
    match change.rsplit_once(' ') {
        Some((start, name)) if name != "statement" && !name.ends_with(['\'', '"', '`']) => {
            format!("{start} `{name}` in line {line}")
        }
        _ => format!("{change} in line {line}"),
    }
}

/// Describes a stop: its number, its cause and its scopes.
fn stop_text(stop: &StopInForce) -> String {
    let scopes: Vec<String> = stop.scopes.iter().map(scope_text).collect();
    format!("{} by {}: {}", stop.number, stop.cause, scopes.join(", "))
}

/// A scope as the JSON of events has it. Programs read this text, so it differs from `Display` and never changes.
fn scope_text(scope: &RedScope) -> String {
    match scope {
        RedScope::Intent(digest) => format!("Intent(IntentDigest({}))", short(&digest.to_string())),
        RedScope::Mission(mission) => format!("Mission(MissionId({mission}))"),
        RedScope::Subject(subject) => format!("Subject(SubjectId({subject}))"),
        RedScope::ActionClass(class) => {
            let capitalized = class.word().split('_').map(|word| word[..1].to_uppercase() + &word[1..]);
            format!("ActionClass({})", String::from_iter(capitalized))
        }
        RedScope::Everything => "everything".to_owned(),
        RedScope::Repository(name) => format!("Repository(\"{name}\")"),
    }
}

fn abort_reason_word(reason: &AbortReason) -> &'static str {
    match reason {
        AbortReason::Withdrawn => "Withdrawn",
        AbortReason::Expired => "Expired",
        AbortReason::RedLatched => "RedLatched",
        AbortReason::Frozen => "Frozen",
        AbortReason::EpochFenced => "EpochFenced",
        AbortReason::StaleHead => "StaleHead",
        AbortReason::GrantEnded => "GrantEnded",
    }
}

fn chain_position_word(position: RedArrival) -> &'static str {
    match position {
        RedArrival::Next => "Next",
        RedArrival::Early => "Early",
        RedArrival::Broken => "Broken",
        RedArrival::Unreadable => "Unreadable",
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::{SubjectId, TickNumber};

    use super::*;

    #[test]
    fn a_line_has_field_names_and_short_digests() {
        let event = Event::Ticked { tick: TickNumber(7), state_time: 1_700_000_000_000, readings: vec![] };
        assert_eq!(line(&event_view(&event)), "tick=7 state_time=2023-11-14T22:13:20.000Z readings=0");
        let subject: SubjectId = "agent".parse().expect("a name");
        let digest = redlatch_types::Digest([0xab; 32]);
        let event =
            Event::Refused { subject_id: subject, refusal: redlatch_types::Refusal::Frozen, record_digest: digest };
        assert_eq!(line(&event_view(&event)), "subject=agent code=frozen command=abababababab…");
    }

    #[test]
    fn the_texts_of_scopes_are_stable() {
        let intent = format!("intent:{}", "ab".repeat(32));
        for (scope, text) in [
            (intent.as_str(), "Intent(IntentDigest(abababababab…))"),
            ("mission:m7", "Mission(MissionId(m7))"),
            ("subject:agent", "Subject(SubjectId(agent))"),
            ("action:verifier_set_change", "ActionClass(VerifierSetChange)"),
            ("everything", "everything"),
            ("repository:demo", "Repository(\"demo\")"),
        ] {
            assert_eq!(scope_text(&scope.parse().expect("a scope")), text);
        }
    }

    #[test]
    fn the_words_of_abort_reasons_and_chain_places_are_stable() {
        let reasons = (1..=7).map(|number| AbortReason::from_canonical(&[0x82, number, 0x80]).expect("a reason"));
        let words = Vec::from_iter(reasons.map(|reason| abort_reason_word(&reason)));
        assert_eq!(words, ["Withdrawn", "Expired", "RedLatched", "Frozen", "EpochFenced", "StaleHead", "GrantEnded"]);
        let places = [1, 2, 3, 4].map(|number| RedArrival::from_canonical(&[number]).expect("a place"));
        assert_eq!(places.map(chain_position_word), ["Next", "Early", "Broken", "Unreadable"]);
    }

    #[test]
    fn a_text_cannot_add_a_field_or_pass_for_another() {
        let ordered = |resource: &str| {
            let event = EventView::RollbackOrdered {
                transaction: String::new(),
                latch: 1_u64.into(),
                undoes: String::new(),
                plan: String::new(),
                resource: resource.to_owned(),
            };
            line(&event)
        };
        let forged = ordered("a\" latch=\"2");
        assert!(forged.ends_with("resource=\"a\\\" latch=\\\"2\""), "{forged}");
        let alike = ordered("refs/heads/m\u{430}in");
        assert!(alike.ends_with("resource=refs/heads/m\\u{430}in"), "{alike}");
    }
}
