//! Decides when the journal of a production organism may begin: only after every party of the genesis has consented.
//!
//! A *word* is a party's signed consent to the founding. A *seat* is a node, a verifier, the sentinel or the actuator.
//! Before the journal begins, a node collects the words of all seats and all persons.
//!
//! ```text
//!   genesis ─▶ parties: nodes, verifiers, sentinel, actuator, persons
//!   FoundingConsent of each ─▶ FoundingWords ─▶ missing: who has not agreed, and why a word does not count
//! ```
//!
//! A word names the founding bundle that contains the party's keys. So the word does not count for a founding that
//! another root has prepared. The word of a seat also says that the seat's disk is empty. So nodes with wiped disks
//! cannot begin a second journal while any seat still remembers the first one.

use std::collections::BTreeMap;
use std::fmt;

use crate::limits::{HOUR_MS, MINUTE_MS};
use crate::records::{ActorKind, FoundingConsent, Genesis};
use crate::{Digest, Envelope, PublicKey, Scope, Signed};

/// How long a word stays valid after it was signed.
pub const WORD_AGE_MS_MAX: u64 = 24 * HOUR_MS;
/// How far a word's signing time may be ahead of the clock of the node that checks the word.
pub const WORD_AHEAD_MS_MAX: u64 = 5 * MINUTE_MS;

/// A party that must consent before the journal begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundingParty {
    /// Role and name, for example `node/n1`. Persons are named `person/anna`.
    pub name: String,
    /// The key that signs its word.
    pub key: PublicKey,
    /// Whether the party is a seat and not a person. The disk of a seat must be empty.
    pub is_seat: bool,
}

/// The parties whose words a genesis needs: every node, verifier, sentinel and actuator, and every
/// enrolled person.
pub fn parties(genesis: &Genesis) -> Vec<FoundingParty> {
    let seat =
        |role: &str, name: &str, key: PublicKey| FoundingParty { name: format!("{role}/{name}"), key, is_seat: true };
    let roster = &genesis.roster;
    let nodes = roster.nodes.iter();
    let nodes = nodes.map(|it| seat("node", it.name.as_str(), it.record_key));
    let verifiers = roster.verifiers.iter();
    let verifiers = verifiers.map(|it| seat("verifier", it.verifier_id.as_str(), it.vote_key));
    let sentinel = &roster.sentinel;
    let actuator = &roster.actuator;
    let pinned = [
        seat("sentinel", sentinel.name.as_str(), sentinel.key),
        seat("actuator", actuator.name.as_str(), actuator.key),
    ];
    let persons = genesis.subjects.iter();
    let persons = persons.filter(|it| it.actor_kind == ActorKind::Human);
    let persons = persons.map(|it| FoundingParty {
        name: format!("person/{}", it.subject_id),
        key: it.public_key,
        is_seat: false,
    });
    nodes.chain(verifiers).chain(pinned).chain(persons).collect()
}

/// Why an envelope is not accepted as a word at all. Such an envelope does not prove that the party that it names has
/// said anything.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotAWord {
    /// The envelope is not a signed founding word of this organism.
    #[error("this is no signed founding word of this organism")]
    Unreadable,
    /// The genesis does not have the party.
    #[error("the genesis has no party {0}")]
    UnknownParty(String),
    /// The word is signed with a key that is not the party's.
    #[error("the word of {0} is signed with another key than the one in the genesis")]
    WrongKey(String),
}

/// Why a party has not agreed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Objection {
    /// No word of the party has arrived.
    Silent,
    /// Its word names a different founding bundle.
    OtherBundle,
    /// Its disk has data of this organism, or it remembers a head.
    NotEmpty,
    /// Its word is too old.
    Expired,
    /// Its word is ahead of this node's clock.
    AheadOfClock,
}

impl fmt::Display for Objection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Objection::Silent => "has not agreed yet",
            Objection::OtherBundle => "has another bundle",
            Objection::NotEmpty => "already has data of this organism",
            Objection::Expired => "agreed more than 24 hours ago",
            Objection::AheadOfClock => "has a clock ahead of this node's",
        })
    }
}

/// A party that has not agreed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingWord {
    /// Role and name.
    pub party: String,
    /// The reason.
    pub why: Objection,
}

/// The words that one node has received. They are never stored on disk.
#[derive(Clone, Debug)]
pub struct FoundingWords {
    scope: Scope,
    bundle_digest: Digest,
    parties: Vec<FoundingParty>,
    words: BTreeMap<String, Signed<FoundingConsent>>,
}

impl FoundingWords {
    /// Creates an empty collection for `genesis`. `bundle_digest` identifies the founding bundle that contains the
    /// genesis.
    pub fn new(genesis: &Genesis, bundle_digest: Digest) -> FoundingWords {
        FoundingWords { scope: genesis.scope(), bundle_digest, parties: parties(genesis), words: BTreeMap::new() }
    }

    /// Receives a word. Returns `None` if it is a valid consent, and otherwise the reason why it is not.
    ///
    /// Only the latest word of each party is kept, even if that word takes back an earlier consent.
    ///
    /// # Errors
    /// [`NotAWord`] if the party that it names has not signed it.
    pub fn receive(&mut self, envelope: &Envelope, now_ms: u64) -> Result<Option<Objection>, NotAWord> {
        let signed: Signed<FoundingConsent> = envelope.open().map_err(|_| NotAWord::Unreadable)?;
        if *signed.scope() != self.scope {
            return Err(NotAWord::Unreadable);
        }
        let word = signed.record();
        let name = word.party.to_string();
        let party = self.parties.iter().find(|it| it.name == name);
        let party = party.ok_or_else(|| NotAWord::UnknownParty(name.clone()))?;
        if party.key != *signed.key() {
            return Err(NotAWord::WrongKey(name));
        }
        let objection = self.objection(party, word, now_ms);
        // Any word replaces a stored word that is dated too far in the future. Otherwise the stored word would look
        // newer than all the party's correctly dated words, and would block them.
        let latest_valid_time = now_ms.saturating_add(WORD_AHEAD_MS_MAX);
        let replaces_stored = self.words.get(&name).is_none_or(|stored| {
            let stored_signed_at = stored.record().signed_at;
            stored_signed_at <= word.signed_at || stored_signed_at > latest_valid_time
        });
        if replaces_stored {
            self.words.insert(name, signed);
        }
        Ok(objection)
    }

    /// The parties that have not agreed, in the order of the genesis. The journal may begin only if
    /// there are none.
    pub fn missing(&self, now_ms: u64) -> Vec<MissingWord> {
        let missing = self.parties.iter().filter_map(|party| {
            let why = match self.words.get(&party.name) {
                None => Objection::Silent,
                Some(word) => self.objection(party, word.record(), now_ms)?,
            };
            Some(MissingWord { party: party.name.clone(), why })
        });
        missing.collect()
    }

    /// The signed words. Anyone may forward them to another node.
    pub fn envelopes(&self) -> impl Iterator<Item = &Envelope> {
        self.words.values().map(Signed::envelope)
    }

    /// Why this word does not count now. `None` if it counts.
    fn objection(&self, party: &FoundingParty, word: &FoundingConsent, now_ms: u64) -> Option<Objection> {
        if word.bundle_digest != self.bundle_digest {
            Some(Objection::OtherBundle)
        } else if party.is_seat && !word.is_empty {
            Some(Objection::NotEmpty)
        } else if word.signed_at > now_ms.saturating_add(WORD_AHEAD_MS_MAX) {
            Some(Objection::AheadOfClock)
        } else if now_ms > word.signed_at.saturating_add(WORD_AGE_MS_MAX) {
            Some(Objection::Expired)
        } else {
            None
        }
    }
}
