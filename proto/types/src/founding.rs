//! Decides when the journal of a production organism may begin: only after every party of the genesis has consented.
//!
//! ```text
//!   genesis ─▶ parties: nodes, verifiers, sentinel, actuator, persons
//!   FoundingConsent of each ─▶ FoundingConsents ─▶ missing: who has not agreed, and why a consent does not count
//! ```
//!
//! A consent names the founding bundle that contains the party's keys. So it does not count for a founding that another
//! root has prepared. The consent of a service also says that its disk is empty. So nodes with wiped disks cannot begin
//! a second journal while any service still remembers the first one.

use std::collections::BTreeMap;
use std::fmt;

use crate::limits::{HOUR_MS, MINUTE_MS};
use crate::records::{ActorKind, FoundingConsent, Genesis};
use crate::{Digest, Envelope, PublicKey, SignatureScope, Signed};

/// How long a consent stays valid after it was signed.
pub const CONSENT_AGE_MS_MAX: u64 = 24 * HOUR_MS;
/// How far a consent's signing time may be ahead of the clock of the node that checks the consent.
pub const CONSENT_AHEAD_MS_MAX: u64 = 5 * MINUTE_MS;

/// A party that must consent before the journal begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundingParty {
    /// Role and name, for example `node/n1`. Persons are named `person/anna`.
    pub name: String,
    /// The key that signs its consent.
    pub key: PublicKey,
    /// Whether the party is a node, verifier, sentinel or actuator, and not a person. Its disk must then be empty.
    pub is_service: bool,
}

/// The parties whose consents a genesis needs: every node, verifier, sentinel and actuator, and every
/// enrolled person.
pub fn parties(genesis: &Genesis) -> Vec<FoundingParty> {
    let service = |role: &str, name: &str, key: PublicKey| FoundingParty {
        name: format!("{role}/{name}"),
        key,
        is_service: true,
    };
    let roster = &genesis.roster;
    let nodes = roster.nodes.iter();
    let nodes = nodes.map(|node| service("node", node.name.as_str(), node.record_key));
    let verifiers = roster.verifiers.iter();
    let verifiers = verifiers.map(|verifier| service("verifier", verifier.verifier_id.as_str(), verifier.vote_key));
    let sentinel = &roster.sentinel;
    let actuator = &roster.actuator;
    let pinned = [
        service("sentinel", sentinel.name.as_str(), sentinel.key),
        service("actuator", actuator.name.as_str(), actuator.key),
    ];
    let persons = genesis.subjects.iter();
    let persons = persons.filter(|it| it.actor_kind == ActorKind::Human);
    let persons = persons.map(|person| FoundingParty {
        name: format!("person/{}", person.subject_id),
        key: person.public_key,
        is_service: false,
    });
    nodes.chain(verifiers).chain(pinned).chain(persons).collect()
}

/// Why an envelope is not accepted as a consent at all. Such an envelope does not prove that the party that it names
/// has said anything.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotAConsent {
    /// The envelope is not a signed founding consent of this organism.
    #[error("this is no signed founding word of this organism")]
    Unreadable,
    /// The genesis does not have the party.
    #[error("the genesis has no party {0}")]
    UnknownParty(String),
    /// The consent is signed with a key that is not the party's.
    #[error("the word of {0} is signed with another key than the one in the genesis")]
    WrongKey(String),
}

/// Why a party has not agreed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsentProblem {
    /// No consent of the party has arrived.
    Silent,
    /// Its consent names a different founding bundle.
    OtherBundle,
    /// Its disk has data of this organism, or it remembers a tree head.
    NotEmpty,
    /// Its consent is too old.
    Expired,
    /// Its consent is ahead of this node's clock.
    AheadOfClock,
}

impl fmt::Display for ConsentProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ConsentProblem::Silent => "has not agreed yet",
            ConsentProblem::OtherBundle => "has another bundle",
            ConsentProblem::NotEmpty => "already has data of this organism",
            ConsentProblem::Expired => "agreed more than 24 hours ago",
            ConsentProblem::AheadOfClock => "has a clock ahead of this node's",
        })
    }
}

/// A party that has not agreed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingConsent {
    /// Role and name.
    pub party: String,
    /// The reason.
    pub why: ConsentProblem,
}

/// The consents that one node has received. They are never stored on disk.
#[derive(Clone, Debug)]
pub struct FoundingConsents {
    scope: SignatureScope,
    bundle_digest: Digest,
    parties: Vec<FoundingParty>,
    consents: BTreeMap<String, Signed<FoundingConsent>>,
}

impl FoundingConsents {
    /// Creates an empty collection for `genesis`. `bundle_digest` identifies the founding bundle that contains the
    /// genesis.
    pub fn new(genesis: &Genesis, bundle_digest: Digest) -> FoundingConsents {
        FoundingConsents { scope: genesis.scope(), bundle_digest, parties: parties(genesis), consents: BTreeMap::new() }
    }

    /// Receives a consent. Returns `None` if it counts, and otherwise the reason why it does not.
    ///
    /// Only each party's latest statement is kept, even if it takes back an earlier consent.
    ///
    /// # Errors
    /// [`NotAConsent`] if the party that it names has not signed it.
    pub fn receive(&mut self, envelope: &Envelope, now_ms: u64) -> Result<Option<ConsentProblem>, NotAConsent> {
        let signed: Signed<FoundingConsent> = envelope.open().map_err(|_| NotAConsent::Unreadable)?;
        if *signed.scope() != self.scope {
            return Err(NotAConsent::Unreadable);
        }
        let consent = signed.record();
        let name = consent.party.to_string();
        let party = self.parties.iter().find(|it| it.name == name);
        let party = party.ok_or_else(|| NotAConsent::UnknownParty(name.clone()))?;
        if party.key != *signed.key() {
            return Err(NotAConsent::WrongKey(name));
        }
        let problem = self.problem(party, consent, now_ms);
        // Any consent replaces a stored consent that is dated too far in the future. Otherwise the stored consent would
        // look newer than all the party's correctly dated consents, and would block them.
        let latest_valid_time = now_ms.saturating_add(CONSENT_AHEAD_MS_MAX);
        let replaces_stored = self.consents.get(&name).is_none_or(|stored| {
            let stored_signed_at = stored.record().signed_at;
            stored_signed_at <= consent.signed_at || stored_signed_at > latest_valid_time
        });
        if replaces_stored {
            self.consents.insert(name, signed);
        }
        Ok(problem)
    }

    /// The parties that have not agreed, in the order of the genesis. The journal may begin only if
    /// there are none.
    pub fn missing(&self, now_ms: u64) -> Vec<MissingConsent> {
        let missing = self.parties.iter().filter_map(|party| {
            let why = match self.consents.get(&party.name) {
                None => ConsentProblem::Silent,
                Some(consent) => self.problem(party, consent.record(), now_ms)?,
            };
            Some(MissingConsent { party: party.name.clone(), why })
        });
        missing.collect()
    }

    /// The signed consents. Anyone may forward them to another node.
    pub fn envelopes(&self) -> impl Iterator<Item = &Envelope> {
        self.consents.values().map(Signed::envelope)
    }

    /// Why this consent does not count now. `None` if it counts.
    fn problem(&self, party: &FoundingParty, consent: &FoundingConsent, now_ms: u64) -> Option<ConsentProblem> {
        if consent.bundle_digest != self.bundle_digest {
            Some(ConsentProblem::OtherBundle)
        } else if party.is_service && !consent.is_empty {
            Some(ConsentProblem::NotEmpty)
        } else if consent.signed_at > now_ms.saturating_add(CONSENT_AHEAD_MS_MAX) {
            Some(ConsentProblem::AheadOfClock)
        } else if now_ms > consent.signed_at.saturating_add(CONSENT_AGE_MS_MAX) {
            Some(ConsentProblem::Expired)
        } else {
            None
        }
    }
}
