//! Asks the actuator directly whether a stop covers a push. So a RED stops a push even if no node answers.
//!
//! The actuator's signed `PermitBeat` lists the scopes that it holds, and says whether it still hears the sentinel.
//!
//! ```text
//!   nonce ─▶ actuator ─▶ permit beat ─▶ right key and nonce? ─▶ sentinel is heard, and no hold covers the intent?
//! ```
//!
//! The gate asks twice:
//!
//! 1. at first, when it knows only the intent's digest. Some holds cover every landing, and the
//!    gate can refuse without any node. The gate claims nothing until it has an answer;
//! 2. after the claim, about the whole intent.
//!
//! If a hold covers a push, that push is refused for good. If the actuator does not answer, the same
//! push may pass later.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use redlatch_base::transport::{self, Dialer, Link, TransportFailure};
use redlatch_base::world::{self, Monotonic};
use redlatch_base::{PeerIdentity, Role};
use redlatch_journal::IndexKey;
use redlatch_proto::v1;
use redlatch_proto::v1::hold_line_client::HoldLineClient;
use redlatch_types::event::{DecisionBasis, Event};
use redlatch_types::mandate::covers;
use redlatch_types::reach::Reach;
use redlatch_types::records::{BaseBranch, Intent, PermitBeat, RedScope, Roster, SentinelHealth};
use redlatch_types::{Canonical, Digest, Envelope, IntentDigest, OrganismId, PublicKey, Refusal, SubjectId};

use crate::ask::nonce;
use crate::gate::Gate;
use crate::planted::Bug;
use crate::refusal::{GateError, GateRefusal};
use crate::rules::binding::EffectPermit;

/// A connection to the actuator, and the key that must sign its answers.
pub struct HoldLine {
    link: Link,
    key: PublicKey,
    organism: OrganismId,
    /// Whether the actuator has answered the first question about the current push.
    has_answered: AtomicBool,
}

impl HoldLine {
    /// Prepares a connection to the roster's actuator. Does not connect yet.
    ///
    /// # Errors
    /// A sentence about the invalid address.
    pub fn new(dialer: &Dialer, roster: &Roster, address: &str) -> Result<HoldLine, String> {
        let actuator = &roster.actuator;
        let organism = dialer.identity().organism;
        let peer =
            PeerIdentity::new(organism, Role::Actuator, actuator.name.as_str()).map_err(|error| error.to_string())?;
        let link = dialer.channel(address, &peer).map_err(|error| error.to_string())?;
        let key = actuator.key;
        Ok(HoldLine { link, key, organism, has_answered: AtomicBool::new(false) })
    }

    /// Checks that the actuator hears the sentinel, and that no hold covers `intent`.
    ///
    /// # Errors
    /// [`GateError::Refused`] if a hold covers the intent. [`GateError::Unavailable`] if the
    /// actuator sends no permitting answer `within` that time.
    pub async fn permits(&self, intent: &Intent, within: Duration) -> Result<(), GateError> {
        let beat = self.fetch_beat(within).await?;
        judge(&beat, |scope| covers(scope, intent))
    }

    /// Asks the actuator for a permit beat with a fresh nonce.
    async fn fetch_beat(&self, within: Duration) -> Result<PermitBeat, GateError> {
        let nonce = nonce();
        let request = v1::PermitRequest { nonce: nonce.0.to_vec() };
        let channel = self.link.channel();
        let interceptor = self.link.interceptor();
        let mut client = HoldLineClient::with_interceptor(channel, interceptor);
        let answer = match world::timeout(within, client.permit(request)).await {
            Ok(Ok(answer)) => answer.into_inner(),
            Ok(Err(status)) => return Err(call_error(&status)),
            Err(late) => return Err(missing_answer(&late.to_string())),
        };
        let beat = verified_beat(&self.key, &self.organism, &answer.permit_beat, nonce);
        beat.ok_or_else(|| missing_answer("the answer is not signed by the actuator for this request"))
    }
}

/// Decodes a permit beat. Returns `None` unless the actuator of this organism signed it for this
/// nonce.
fn verified_beat(key: &PublicKey, organism: &OrganismId, bytes: &[u8], nonce: Digest) -> Option<PermitBeat> {
    let envelope = Envelope::from_canonical(bytes).ok()?;
    if envelope.key != *key || envelope.scope.organism_id != *organism {
        return None;
    }
    let signed = envelope.open::<PermitBeat>().ok()?;
    (signed.record().nonce == nonce).then(|| signed.record().clone())
}

/// Holds that may cover a push. Only the intent's content can tell.
#[derive(Debug, Default)]
pub struct PossibleHolds(Vec<RedScope>);

impl PossibleHolds {
    /// Adds these holds to the text of an outage. Without the nodes, the gate cannot fetch the intent, and so cannot
    /// tell whether the holds cover the push.
    pub fn explain(&self, error: GateError) -> GateError {
        match error {
            GateError::Unavailable(why) if !self.0.is_empty() => {
                let held: Vec<String> = self.0.iter().map(ToString::to_string).collect();
                let held = held.join(" ");
                GateError::Unavailable(format!(
                    "held: the actuator holds {held}, and no node can tell whether that covers this push: {why}"
                ))
            }
            other => other,
        }
    }
}

impl Gate {
    /// The actuator, if the gate is configured to ask it.
    fn hold_line(&self) -> Option<&HoldLine> {
        let line = self.roster_view.hold_line.as_ref();
        line.filter(|_| !Bug::ActuatorUnasked.planted())
    }

    /// Asks the hold line while the gate knows only the intent's digest. Does nothing without a
    /// hold line. Returns the holds that may cover the push.
    ///
    /// # Errors
    /// [`GateError::Refused`] if a hold covers the push, whatever the intent's content is.
    /// [`GateError::Unavailable`] if the actuator does not hear the sentinel.
    pub async fn check_holds_early(&self, intent: IntentDigest) -> Result<PossibleHolds, GateError> {
        let Some(line) = self.hold_line() else {
            return Ok(PossibleHolds::default());
        };
        let beat = line.fetch_beat(self.parts.time_limits.hold_line_freshness).await;
        line.has_answered.store(beat.is_ok(), Ordering::Relaxed);
        // A missing answer is no error yet, because a later roster may have another actuator. Before the claim,
        // `check_hold_line_answers` asks the actuator of the current roster.
        let Ok(beat) = beat else {
            return Ok(PossibleHolds::default());
        };
        judge(&beat, |scope| covers_any_landing(scope, intent, &self.parts.identity.subject))?;
        let needs_intent =
            |scope: &RedScope| matches!(scope, RedScope::Subject(_) | RedScope::Mission(_) | RedScope::Repository(_));
        Ok(PossibleHolds(beat.held.into_iter().filter(needs_intent).collect()))
    }

    /// Checks before the claim that the actuator of the current roster answers. Asks it, unless it
    /// has answered [`Gate::check_holds_early`].
    pub(crate) async fn check_hold_line_answers(&self, permit: &EffectPermit) -> Result<(), GateError> {
        if let Some(line) = self.hold_line()
            && line.has_answered.swap(false, Ordering::Relaxed)
        {
            return Ok(());
        }
        self.check_holds(permit).await.map(drop)
    }

    /// Asks the hold line about the whole intent. Does nothing without a hold line. Returns the
    /// time just before the question, which bounds the age of the answer.
    ///
    /// # Errors
    /// [`GateError::Refused`] if a hold covers the intent. [`GateError::Unavailable`] if there is
    /// no permitting answer.
    pub(crate) async fn check_holds(&self, permit: &EffectPermit) -> Result<Option<Monotonic>, GateError> {
        let Some(line) = self.hold_line() else {
            return Ok(None);
        };
        let frozen = self.fetch_leaf(IndexKey::Frozen(permit.intent)).await?;
        let intent = match frozen {
            Some(Event::Frozen { intent, .. }) if intent.digest() == permit.intent => intent,
            _ => return Err(Refusal::UnknownIntent.into()),
        };
        if let Some(base) = &intent.base {
            self.check_base(base).await?;
        }
        let asked = Monotonic::now();
        let beat = line.fetch_beat(self.parts.time_limits.hold_line_freshness).await?;
        let mut reach = Reach::of_intent(&intent);
        // `reach` is everything whose stop would cover this intent. A stop of a person who has approved the intent
        // covers it too. Fetch the approvers only if a subject is held, and no other hold applies.
        if !reach.meets(&beat.held) && beat.held.iter().any(|it| matches!(it, RedScope::Subject(_))) {
            reach.parties.extend(self.approvers(permit.intent).await?);
        }
        judge(&beat, |scope| reach.contains(scope))?;
        Ok(Some(asked))
    }

    /// Returns the persons who have approved an intent. The gate checks them against the holds, because below feature
    /// level 10 the journal still counts the approval of a stopped person.
    async fn approvers(&self, intent: IntentDigest) -> Result<Vec<SubjectId>, GateError> {
        let Some(Event::Authorized { authorization: decided }) = self.fetch_leaf(IndexKey::Authorized(intent)).await?
        else {
            return Err(GateError::Unavailable("no node shows who has decided the intent".into()));
        };
        Ok(match decided.basis {
            DecisionBasis::Human { decision, .. } => decision.approvers,
            DecisionBasis::Quorum(_) | DecisionBasis::Policy { .. } => Vec::new(),
        })
    }

    /// Refuses a landing that creates a branch if its `base`, the branch with which it was compared, is not protected.
    /// The gate checks this, because below feature level 10 the journal accepts such a base.
    async fn check_base(&self, base: &BaseBranch) -> Result<(), GateError> {
        let protections = self.protections().await?;
        if protections.iter().all(|it| it.covers(base.reference.as_str())) {
            Ok(())
        } else {
            Err(Refusal::StaleHead.into())
        }
    }
}

/// A rejected certificate is a permanent error. Anything else may work later.
fn call_error(status: &tonic::Status) -> GateError {
    match transport::classify_failure(status) {
        TransportFailure::NotTrusted(reason) => GateError::Failed(reason.into()),
        TransportFailure::NeverConnected | TransportFailure::CutOff => missing_answer(&transport::status_text(status)),
    }
}

fn missing_answer(why: &str) -> GateError {
    GateError::Unavailable(format!("hold_line_missing: {why}"))
}

/// Whether a hold covers every possible landing of this intent by this gate. The gate accepts only
/// intents of the class `land` that name it as executor, so it needs no other field.
fn covers_any_landing(scope: &RedScope, intent: IntentDigest, gate: &SubjectId) -> bool {
    *scope == RedScope::Intent(intent) || Reach::of_landing_work(&[], gate).contains(scope)
}

/// Refuses a push if the actuator holds a scope that covers it, or does not hear the sentinel.
fn judge(beat: &PermitBeat, covers_push: impl Fn(&RedScope) -> bool) -> Result<(), GateError> {
    if beat.held.iter().any(covers_push) {
        return Err(GateRefusal::Held.into());
    }
    if beat.sentinel != SentinelHealth::Beating {
        let text = format!("sentinel_silent: the actuator reports the sentinel as {}", beat.sentinel);
        return Err(GateError::Unavailable(text));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::ActionClass;

    use redlatch_types::{OutboxEpoch, SignatureScope, SigningKey};

    use super::*;
    use crate::rules::binding::tests::intent;

    fn beat(held: Vec<RedScope>, sentinel: SentinelHealth) -> PermitBeat {
        PermitBeat { nonce: Digest::of(b"nonce"), held, sentinel, seen_outbox_epoch: OutboxEpoch(0) }
    }

    #[test]
    fn permits_only_if_the_sentinel_beats_and_nothing_in_scope_is_held() {
        let other = RedScope::ActionClass(ActionClass::ReleasePromote);
        let about_intent = |beat: &PermitBeat| judge(beat, |scope| covers(scope, &intent()));
        let permits = beat(vec![other], SentinelHealth::Beating);
        assert!(about_intent(&permits).is_ok());
        for scope in
            [RedScope::Everything, RedScope::Intent(intent().digest()), RedScope::Subject(intent().proposer_subject_id)]
        {
            let held = about_intent(&beat(vec![scope], SentinelHealth::Beating));
            assert!(matches!(held, Err(GateError::Refused(GateRefusal::Held))));
        }
        for line in SentinelHealth::ALL {
            let judged = about_intent(&beat(vec![], *line));
            assert_eq!(judged.is_ok(), *line == SentinelHealth::Beating, "{line}");
        }
    }

    #[test]
    fn scopes_judged_without_the_intent_agree_with_the_intent() {
        let (digest, gate) = (intent().digest(), "gate".parse().expect("a name"));
        let covers_landing = |scope: &RedScope| covers_any_landing(scope, digest, &gate);
        let subject = |name: &str| RedScope::Subject(name.parse().expect("a name"));
        for scope in
            [RedScope::Everything, RedScope::ActionClass(ActionClass::Land), RedScope::Intent(digest), subject("gate")]
        {
            assert!(covers_landing(&scope) && covers(&scope, &intent()), "{scope}");
        }
        for scope in [
            RedScope::ActionClass(ActionClass::ReleasePromote),
            RedScope::Intent(IntentDigest(Digest::ZERO)),
            RedScope::Mission("m".parse().expect("a name")),
            subject("agent"),
        ] {
            assert!(!covers_landing(&scope), "{scope}");
        }
    }

    #[test]
    fn rejects_a_permit_beat_with_another_key_nonce_or_organism() {
        let (key, stranger) = (SigningKey::from_seed([3; 32]), SigningKey::from_seed([4; 32]));
        let organism = OrganismId(Digest::of(b"organism"));
        let scope = |organism_id| SignatureScope { organism_id, organism_epoch: 1 };
        let record = beat(vec![], SentinelHealth::Beating);
        let nonce = record.nonce;
        let is_accepted = |envelope: &Envelope, nonce| {
            verified_beat(&key.public_key(), &organism, &envelope.to_canonical(), nonce).is_some()
        };
        let good = Envelope::sign(scope(organism), &key, &record);
        assert!(is_accepted(&good, nonce));
        assert!(!is_accepted(&good, Digest::ZERO));
        let by_stranger = Envelope::sign(scope(organism), &stranger, &record);
        assert!(!is_accepted(&by_stranger, nonce));
        let for_other_organism = Envelope::sign(scope(OrganismId(Digest::ZERO)), &key, &record);
        assert!(!is_accepted(&for_other_organism, nonce));
        let mut altered = good;
        altered.body.0[10] ^= 1;
        assert!(!is_accepted(&altered, nonce));
    }
}
