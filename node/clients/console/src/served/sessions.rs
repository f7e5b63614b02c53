//! Checks logins, and keeps the sessions in memory. Times are seconds since the console has started.
//!
//! Each caller who wants to log in gets a `LoginTicket`. The passkey signs the HMAC of the ticket under a secret of
//! this process. The console can compute that challenge again from the returned ticket, so it stores nothing for an
//! unknown caller. And no caller can choose the challenge, so a login never signs the challenge of an approval.

use std::collections::BTreeMap;

use axum::Router;
use hmac::{Hmac, KeyInit, Mac};
use redlatch_client::client::random;
use redlatch_client::in_force::InForce;
use redlatch_client::{ExitCode, Failure};
use redlatch_journal::webauthn::{self, Assertion, Credential, CredentialKey};
use redlatch_types::records::EnrolledKey;
use redlatch_types::{Digest, HumanKeyId, SubjectId};
use serde::{Deserialize, Serialize};
use sha2::Sha256;

use crate::guard::is_same_secret;
use crate::passkey::relying_party;

/// How long a person may take for a login.
pub(super) const TICKET_SECONDS: u64 = 5 * 60;
/// How long a session lasts. Use does not extend it.
pub(super) const SESSION_SECONDS: u64 = 12 * 60 * 60;
/// How many sessions one person may have. One more ends that person's oldest session.
pub(super) const SESSIONS_PER_PERSON_MAX: usize = 8;

/// Names one attempt to log in. The page sends it back with the signature.
#[derive(Deserialize, Serialize)]
pub(super) struct LoginTicket {
    pub(super) issued_at: u64,
    nonce: String,
}

impl LoginTicket {
    pub(super) fn new(now: u64) -> LoginTicket {
        LoginTicket { issued_at: now, nonce: random().to_string() }
    }
}

/// One browser of one person.
#[derive(Clone)]
pub(super) struct LoginSession {
    pub(super) cookie: String,
    /// The secret that a page's scripts send back with each POST, so that other sites cannot forge the request.
    pub(super) token: String,
    pub(super) pages: Router,
    person: SubjectId,
    passkey: HumanKeyId,
    opened_at: u64,
}

/// All sessions of one origin.
pub(super) struct SessionStore {
    origin: String,
    secret: Digest,
    /// The challenges of recent successful logins, each with its time of issue. They cannot be used again.
    spent: BTreeMap<Digest, u64>,
    /// The open sessions, the oldest first.
    open: Vec<LoginSession>,
}

impl SessionStore {
    pub(super) fn new(origin: String) -> SessionStore {
        SessionStore { origin, secret: random(), spent: BTreeMap::new(), open: Vec::new() }
    }

    /// What the passkey signs for this ticket.
    pub(super) fn challenge(&self, ticket: &LoginTicket) -> Digest {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.secret.0).expect("HMAC accepts keys of any length");
        mac.update(&ticket.issued_at.to_be_bytes());
        mac.update(ticket.nonce.as_bytes());
        Digest(mac.finalize().into_bytes().into())
    }

    /// Checks a login, and spends its ticket. Returns the passkey that has signed.
    ///
    /// # Errors
    /// [`Failure`] if the ticket is old or spent, or if no enrolled passkey has signed it at this origin.
    pub(super) fn check_login<'a>(
        &mut self,
        rules: &'a InForce,
        ticket: &LoginTicket,
        assertion: &Assertion<'_>,
        now: u64,
    ) -> Result<&'a EnrolledKey, Failure> {
        let is_fresh = |issued_at: u64| now.saturating_sub(issued_at) < TICKET_SECONDS;
        let challenge = self.challenge(ticket);
        if !is_fresh(ticket.issued_at) || self.spent.contains_key(&challenge) {
            return Err(Failure::new(ExitCode::Refused, "this login has expired").hint("press the button again"));
        }
        let key = self.signer(rules, &challenge, assertion).ok_or_else(|| {
            Failure::new(ExitCode::Refused, "this passkey cannot log in here")
                .hint("choose the passkey from your invitation; a new one works once persons have approved it")
        })?;
        self.spent.retain(|_, issued_at| is_fresh(*issued_at));
        self.spent.insert(challenge, ticket.issued_at);
        Ok(key)
    }

    /// The passkey that has signed the challenge. `None` if the signature is invalid, or if the passkey may not log in.
    fn signer<'a>(&self, rules: &'a InForce, challenge: &Digest, assertion: &Assertion<'_>) -> Option<&'a EnrolledKey> {
        let key = rules.human_keys.iter().find(|key| key.credential_id.0 == assertion.credential_id)?;
        let public_key = CredentialKey::from_cose(&key.public_key.0).ok()?;
        let credential = Credential {
            id: &key.credential_id.0,
            key: &public_key,
            rp_id: self.relying_party_for_login(rules, key)?,
            origins: &[self.origin.as_str()],
            counter: key.counter,
            backup_eligible: key.backup_eligible,
        };
        webauthn::verify(&credential, challenge, assertion).is_ok().then_some(key)
    }

    /// The passkey's relying party. `None` if the passkey may not log in now: its person is not enrolled, or
    /// the key is not usable, or it does not work at this origin.
    fn relying_party_for_login<'a>(&self, rules: &'a InForce, key: &EnrolledKey) -> Option<&'a str> {
        let is_enrolled =
            rules.subjects.iter().any(|subject| subject.subject_id == key.subject_id && subject.revoked_at.is_none());
        relying_party(key, &rules.constitution, &self.origin).filter(|_| is_enrolled && rules.is_usable(key))
    }

    /// Opens a session. Returns the value of its cookie.
    pub(super) fn open(&mut self, key: &EnrolledKey, token: String, pages: Router, now: u64) -> String {
        let is_same_person = |it: &LoginSession| it.person == key.subject_id;
        if self.open.iter().filter(|it| is_same_person(it)).count() >= SESSIONS_PER_PERSON_MAX
            && let Some(oldest) = self.open.iter().position(is_same_person)
        {
            self.open.remove(oldest);
        }
        let cookie = random().to_string();
        let person = key.subject_id.clone();
        self.open.push(LoginSession {
            cookie: cookie.clone(),
            token,
            pages,
            person,
            passkey: key.id(),
            opened_at: now,
        });
        cookie
    }

    /// The session with this cookie, if its passkey could still log in.
    pub(super) fn find(&mut self, rules: &InForce, cookie: &str, now: u64) -> Option<LoginSession> {
        self.open.retain(|session| now.saturating_sub(session.opened_at) < SESSION_SECONDS);
        let session = self.open.iter().find(|it| is_same_secret(cookie, &it.cookie))?;
        let key = rules.human_keys.iter().find(|it| it.id() == session.passkey)?;
        self.relying_party_for_login(rules, key).map(|_| session.clone())
    }

    pub(super) fn close(&mut self, session: &LoginSession) {
        self.open.retain(|it| it.cookie != session.cookie);
    }
}
