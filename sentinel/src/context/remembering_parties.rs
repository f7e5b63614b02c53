//! Compares the outbox with the last RED that verifiers and the counter file remember. A verifier keeps a signed beat
//! of the sentinel, which names that RED.
//!
//! ```text
//!   verifier ─▶ its last beat of this sentinel ─▶ compare ─▶ current beat, for the verifier to keep
//!                                                      └─ another outbox: damaged, no new beat
//! ```
//!
//! A verifier shows a beat that this sentinel has signed. So a verifier cannot make the outbox
//! count as damaged by a false claim.

use std::sync::Arc;

use redlatch_base::key_value::Store;
use redlatch_service::alarm::MustExit;
use redlatch_types::records::SentinelBeat;
use redlatch_types::sign::CannotSign;
use redlatch_types::{Canonical, Envelope, Refusal};
use redlatch_watch::OutboxHealth;
use redlatch_watch::outbox::{Outbox, OutboxPosition, RememberingParty};

use super::{CachedBeat, RequestError, SentinelContext};

impl<S: Store> SentinelContext<S> {
    /// Compares the outbox with the beat that a verifier remembers. Returns the beat that the
    /// verifier must remember next. `None` if the outbox is damaged.
    pub(crate) async fn compare_beat(
        self: &Arc<Self>,
        verifier: &str,
        beat: &[u8],
    ) -> Result<Option<Envelope>, RequestError> {
        let remembered = self.last_red_in_beat(beat)?;
        if !self.repeat_red_of_beat(beat).await? {
            return Err(RequestError::NotCompared);
        }
        let update = self.update(|state, now, out| {
            let mut verifiers = state.trust.in_force().roster.verifiers.iter();
            let member = verifiers.find(|member| member.verifier_id.as_str() == verifier)?;
            let party = RememberingParty::Verifier(member.verifier_id.clone());
            state.outbox.handle_remembered(party, remembered, now, out);
            Some(state.outbox.health())
        });
        match update.await? {
            None => {
                let why = format!("{verifier} is not a verifier of the roster in force");
                Err(RequestError::refused(Refusal::Unauthorized, why))
            }
            Some(OutboxHealth::Damaged) => Ok(None),
            Some(_) => self.beat_for_verifiers().await.map(Some),
        }
    }

    /// Returns a signed beat that names the last RED. Verifiers compare only that, so the same beat is reused until the
    /// next RED or organism epoch.
    async fn beat_for_verifiers(&self) -> Result<Envelope, RequestError> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let scope = state.trust.scope();
        let last_red = state.outbox.last_red();
        if let Some(cached) = &state.verifiers_beat
            && cached.last_red == last_red
            && cached.beat.scope == scope
        {
            return Ok(cached.beat.clone());
        }
        let beat = state.beats.next(&state.outbox);
        drop(guard);
        let beat = Envelope::try_sign(scope, &self.key, &beat)?;
        self.state.lock().await?.verifiers_beat = Some(CachedBeat { last_red, beat: beat.clone() });
        Ok(beat)
    }

    /// Returns the next signed beat. The lock is released before signing, so that a slow hardware token does not
    /// delay a RED.
    pub(crate) async fn next_beat(&self) -> Result<Result<Envelope, CannotSign>, MustExit> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let scope = state.trust.scope();
        let beat = state.beats.next(&state.outbox);
        drop(guard);
        Ok(Envelope::try_sign(scope, &self.key, &beat))
    }

    /// Returns the RED that a beat of this sentinel names. Returns position 0 if the verifier has no beat, or if
    /// another key has signed the beat: the beat of an earlier sentinel says nothing about this outbox.
    fn last_red_in_beat(&self, beat: &[u8]) -> Result<OutboxPosition, RequestError> {
        if beat.is_empty() {
            return Ok(OutboxPosition::ZERO);
        }
        let envelope =
            Envelope::from_canonical(beat).map_err(|error| RequestError::refused(Refusal::NotCanonical, error))?;
        if envelope.key != self.key.public_key() {
            return Ok(OutboxPosition::ZERO);
        }
        let beat =
            envelope.open::<SentinelBeat>().map_err(|error| RequestError::refused(Refusal::BadSignature, error))?;
        let beat = beat.record();
        Ok(OutboxPosition { number: beat.outbox_epoch, hash: beat.outbox_root_digest })
    }

    /// The position to write to the counter, if the counter is behind.
    pub(crate) async fn position_for_counter(&self) -> Result<Option<OutboxPosition>, MustExit> {
        let guard = self.state.lock().await?;
        Ok(guard.outbox.position_for_counter())
    }

    /// Tells the outbox that the counter cannot be read, so that the outbox stops everything.
    pub(crate) async fn handle_counter_unreadable(self: &Arc<Self>) -> Result<(), MustExit> {
        let update = self.update(|state, now, out| state.outbox.handle_counter_unreadable(now, out));
        update.await
    }
}

/// Why the outbox allows no GREEN, for people. `None` if the outbox allows a GREEN.
pub(super) fn unhealthy_reason(outbox: &Outbox) -> Option<String> {
    match outbox.health() {
        OutboxHealth::Healthy => None,
        OutboxHealth::Unconfirmed => {
            let missing_answers = outbox.missing_answers();
            let missing_answers: Vec<String> = missing_answers.iter().map(ToString::to_string).collect();
            let missing_answers = missing_answers.join(", ");
            Some(format!("not yet compared with what these remember: {missing_answers}"))
        }
        health => Some(health.to_string()),
    }
}
