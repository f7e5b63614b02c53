//! Compares the outbox with the heads that verifiers and the counter remember. A *head* is the number
//! and hash of the last RED. A *beat* is the sentinel's signed sign of life, and names the head. The *counter* is
//! a file with a copy of the head, on other storage.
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
use redlatch_service::alarm::Stopping;
use redlatch_types::records::SentinelBeat;
use redlatch_types::sign::CannotSign;
use redlatch_types::{Canonical, Envelope, Refusal};
use redlatch_watch::Health;
use redlatch_watch::outbox::{Head, Memory, Outbox};

use super::{RequestError, SentinelContext};

impl<S: Store> SentinelContext<S> {
    /// Compares the outbox with the beat that a verifier remembers. Returns the beat that the
    /// verifier must remember next. `None` if the outbox is damaged.
    pub(crate) async fn compare_beat(
        self: &Arc<Self>,
        verifier: &str,
        beat: &[u8],
    ) -> Result<Option<Envelope>, RequestError> {
        let known = self.head_in_beat(beat)?;
        if !self.inherit_beat(beat).await? {
            return Err(RequestError::NotCompared);
        }
        let update = self.update(|state, now, out| {
            let mut verifiers = state.trust.in_force().roster.verifiers.iter();
            let member = verifiers.find(|it| it.verifier_id.as_str() == verifier)?;
            let memory = Memory::Verifier(member.verifier_id.clone());
            state.outbox.handle_remembered(memory, known, now, out);
            Some(state.outbox.health())
        });
        match update.await? {
            None => {
                let why = format!("{verifier} is not a verifier of the roster in force");
                Err(RequestError::refused(Refusal::Unauthorized, why))
            }
            Some(Health::Damaged) => Ok(None),
            Some(_) => self.beat_for_verifiers().await.map(Some),
        }
    }

    /// Returns a signed beat that names the current head. Verifiers compare only the head, so the same beat is
    /// reused until the head or the organism epoch changes.
    async fn beat_for_verifiers(&self) -> Result<Envelope, RequestError> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let scope = state.trust.scope();
        let head = state.outbox.head();
        if let Some((cached_head, beat)) = &state.verifiers_beat
            && *cached_head == head
            && beat.scope == scope
        {
            return Ok(beat.clone());
        }
        let beat = state.beats.next(&state.outbox);
        drop(guard);
        let beat = Envelope::try_seal(scope, &self.key, &beat)?;
        self.state.lock().await?.verifiers_beat = Some((head, beat.clone()));
        Ok(beat)
    }

    /// Returns the next signed beat. The lock is released before signing, so that a slow hardware token does not
    /// delay a RED.
    pub(crate) async fn beat(&self) -> Result<Result<Envelope, CannotSign>, Stopping> {
        let mut guard = self.state.lock().await?;
        let state = &mut *guard;
        let scope = state.trust.scope();
        let beat = state.beats.next(&state.outbox);
        drop(guard);
        Ok(Envelope::try_seal(scope, &self.key, &beat))
    }

    /// Returns the head in a beat of this sentinel. Returns the empty head if the verifier has no beat, or if
    /// another key has signed the beat: the beat of an earlier sentinel says nothing about this outbox.
    fn head_in_beat(&self, beat: &[u8]) -> Result<Head, RequestError> {
        if beat.is_empty() {
            return Ok(Head::ZERO);
        }
        let envelope =
            Envelope::from_canonical(beat).map_err(|error| RequestError::refused(Refusal::NotCanonical, error))?;
        if envelope.key != self.key.public_key() {
            return Ok(Head::ZERO);
        }
        let beat =
            envelope.open::<SentinelBeat>().map_err(|error| RequestError::refused(Refusal::BadSignature, error))?;
        let beat = beat.record();
        Ok(Head { number: beat.outbox_epoch, root: beat.outbox_root_digest })
    }

    /// The head to write to the counter, if the counter is behind.
    pub(crate) async fn head_to_count(&self) -> Result<Option<Head>, Stopping> {
        let guard = self.state.lock().await?;
        Ok(guard.outbox.head_to_count())
    }

    /// Tells the outbox that the counter cannot be read, so that the outbox stops everything.
    pub(crate) async fn handle_counter_unreadable(self: &Arc<Self>) -> Result<(), Stopping> {
        let update = self.update(|state, now, out| state.outbox.handle_counter_unreadable(now, out));
        update.await
    }
}

/// Why the outbox allows no GREEN, for people. `None` if the outbox allows a GREEN.
pub(super) fn unsound_reason(outbox: &Outbox) -> Option<String> {
    match outbox.health() {
        Health::Sound => None,
        Health::Unconfirmed => {
            let missing_answers = outbox.missing_answers();
            let missing_answers: Vec<String> = missing_answers.iter().map(ToString::to_string).collect();
            let missing_answers = missing_answers.join(", ");
            Some(format!("not yet compared with what these remember: {missing_answers}"))
        }
        health => Some(health.to_string()),
    }
}
