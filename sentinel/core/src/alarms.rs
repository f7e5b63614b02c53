//! Alarms: a verifier or node shows two signed heads that cannot belong to one journal. A *head* is
//! the journal's size and root hash, signed by its nodes.
//!
//! ```text
//!   ForkReport ─▶ signed by a verifier or node? ─▶ two heads that nodes of this journal have signed?
//!                              one size, two roots ──▶ proven ───────────────┐
//!                              two sizes ──▶ only claimed by the accuser ────┴─▶ RED of scope everything
//! ```
//!
//! A *consistency proof* shows that a larger head extends a smaller one. An accuser cannot prove that
//! no such proof exists, and an invalid proof shows nothing, because anyone can make one up. So for two
//! heads of different sizes, the accuser's claim is enough for a stop.
//!
//! Such stops have two limits. While the RED of an alarm *stands* (is not reset), further alarms with the same cause
//! raise no RED. After the reset, the same two heads raise no second RED, as long as the sentinel remembers that alarm.
//! But an accuser can stop everything again with two other heads.

use minicbor::{Decode, Encode};
use redlatch_types::checkpoint::{Checkpoint, Origin};
use redlatch_types::limits::HEAD_BYTES_MAX;
use redlatch_types::note::{Algorithm, KeyError, Note, VerifierKey};
use redlatch_types::records::{ForkReport, RedScope, Roster, Text};
use redlatch_types::{Bytes, Digest, Name, PublicKey, Signed};

use crate::causes::Trip;
use crate::rules::RedCall;

/// Most alarms that are remembered. A remembered alarm is not raised again after its reset.
pub const ALARMS_KEPT_MAX: usize = 64;

/// The journal that the heads must belong to, and its parties.
#[derive(Debug, Clone, Copy)]
pub struct Watched<'a> {
    /// The journal's origin.
    pub origin: &'a Origin,
    /// The roster in force.
    pub roster: &'a Roster,
}

/// Why an alarm is refused. It has no effect then.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoAlarm {
    /// The signer may not raise alarms.
    #[error("the signer is not a verifier or node of the roster in force")]
    NotEnrolled,
    /// One of the two notes is too long or is not a checkpoint.
    #[error("the alarm must contain two signed heads of at most {HEAD_BYTES_MAX} bytes each")]
    NotHeads,
    /// A head belongs to another organism, or to another history of this one.
    #[error("at least one head belongs to another journal")]
    OtherJournal,
    /// At least one of the heads has no signature of a node.
    #[error("no node of the roster in force has signed both heads")]
    NotSigned,
    /// Both heads can belong to one journal.
    #[error("the heads do not contradict each other: they are equal, or one is of an empty journal")]
    NoContradiction,
}

/// The alarms in the store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct StoredAlarms {
    /// For each answered alarm, the digest of its two heads. The oldest alarm comes first.
    #[n(0)]
    pub heard: Vec<Digest>,
}

/// The alarms that the sentinel has answered with a RED.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Alarms(StoredAlarms);

impl Alarms {
    /// Resumes from the stored alarms.
    pub fn resume(kept: StoredAlarms) -> Alarms {
        Alarms(kept)
    }

    /// Checks an alarm, and returns the stop that it asks for. `None` if an alarm with the same two heads was
    /// answered before.
    ///
    /// # Errors
    /// [`NoAlarm`] if the signer may not raise alarms, or if the heads prove nothing about this
    /// journal.
    pub fn judge(&self, alarm: &Signed<ForkReport>, watched: Watched<'_>) -> Result<Option<Trip>, NoAlarm> {
        let accuser = accuser(alarm.key(), watched.roster).ok_or(NoAlarm::NotEnrolled)?;
        let (heads, signed_both) = Heads::read(alarm.record(), watched)?;
        let is_new = !self.0.heard.contains(&heads.digest());
        Ok(is_new.then(|| Trip {
            cause: heads.cause(),
            reporter: None,
            call: RedCall {
                scope: RedScope::Everything,
                verbs: Vec::new(),
                rollback_plan: None,
                source: None,
                proposer: None,
                reason: Text::lossy(&format!("{accuser} {}{}", heads.accusation(), list_signers(&signed_both))),
            },
        }))
    }

    /// Records that a RED answers this alarm. Returns the record to store before the answer is
    /// sent, or `None` if it is stored already.
    pub fn answered(&mut self, alarm: &ForkReport) -> Option<&StoredAlarms> {
        let digest = Heads::parse(alarm).ok()?.digest();
        if self.0.heard.contains(&digest) {
            return None;
        }
        self.0.heard.push(digest);
        let excess = self.0.heard.len().saturating_sub(ALARMS_KEPT_MAX);
        self.0.heard.drain(..excess);
        Some(&self.0)
    }
}

/// The name of an alarm's cause. While a RED stands for this cause, the cause raises no further RED.
pub fn cause(alarm: &ForkReport) -> Result<Name, NoAlarm> {
    Ok(Heads::parse(alarm)?.cause())
}

/// The name of the verifier or node that signs with `key`. `None` if the roster has no such party.
fn accuser(key: &PublicKey, roster: &Roster) -> Option<String> {
    let verifier = roster.verifier_by_vote_key(key);
    let verifier = verifier.map(|it| format!("verifier {}", it.verifier_id));
    let node = roster.nodes.iter().find(|it| it.record_key == *key);
    verifier.or_else(|| node.map(|it| format!("node {}", it.name)))
}

/// Two different heads of one journal.
struct Heads {
    smaller: Checkpoint,
    larger: Checkpoint,
}

impl Heads {
    /// Parses the two heads, and checks that each belongs to the watched journal and is signed by a node. Also
    /// returns the nodes that signed both.
    fn read(alarm: &ForkReport, watched: Watched<'_>) -> Result<(Heads, Vec<Name>), NoAlarm> {
        let heads = Heads::parse(alarm)?;
        if heads.smaller.origin != *watched.origin || heads.larger.origin != *watched.origin {
            return Err(NoAlarm::OtherJournal);
        }
        let first = parse_note(&alarm.first)?;
        let second = parse_note(&alarm.second)?;
        let first_signers = signers(&first, watched);
        let second_signers = signers(&second, watched);
        if first_signers.is_empty() || second_signers.is_empty() {
            return Err(NoAlarm::NotSigned);
        }
        let signed_both = second_signers.into_iter().filter(|node| first_signers.contains(node)).collect();
        Ok((heads, signed_both))
    }

    /// The two heads, without a check of their signatures.
    fn parse(alarm: &ForkReport) -> Result<Heads, NoAlarm> {
        let head = |note| {
            let note = parse_note(note)?;
            Checkpoint::parse(note.text()).map_err(|_| NoAlarm::NotHeads)
        };
        let mut heads = [head(&alarm.first)?, head(&alarm.second)?];
        heads.sort_by_key(|it| (it.size, it.root));
        let [smaller, larger] = heads;
        // Every journal began empty, so an empty head contradicts no other one.
        if smaller == larger || smaller.size == 0 {
            return Err(NoAlarm::NoContradiction);
        }
        Ok(Heads { smaller, larger })
    }

    /// The name of the cause. A proven fork has a cause of its own. So a proven fork still stops
    /// everything after people have reset an accusation without proof.
    fn cause(&self) -> Name {
        let word = if self.smaller.size == self.larger.size { "two-histories-proven" } else { "two-histories" };
        Name::new(word).expect("the name must be valid")
    }

    /// The digest of the two heads. It does not depend on their signers.
    fn digest(&self) -> Digest {
        let texts = [self.smaller, self.larger].map(|it| it.to_string());
        Digest::of(texts.concat().as_bytes())
    }

    /// Describes what the accuser shows or claims, for the reason of the RED.
    fn accusation(&self) -> String {
        let smaller = self.smaller.size;
        let larger = self.larger.size;
        if smaller == larger {
            format!("shows two signed heads of size {smaller} with different roots")
        } else {
            format!("says that the head of size {larger} does not continue that of size {smaller}")
        }
    }
}

fn parse_note(note: &Bytes) -> Result<Note, NoAlarm> {
    let text = std::str::from_utf8(&note.0).ok();
    let text = text.filter(|text| text.len() <= HEAD_BYTES_MAX);
    let note = text.and_then(|text| Note::parse(text).ok());
    note.ok_or(NoAlarm::NotHeads)
}

/// The nodes that signed a head. Signatures of witnesses do not count here.
fn signers(head: &Note, watched: Watched<'_>) -> Vec<Name> {
    let Watched { origin, roster } = watched;
    let has_signed = |key: Result<VerifierKey, KeyError>| {
        let lines = head.signatures().iter();
        key.is_ok_and(|key| lines.into_iter().any(|line| key.verify(head.text(), line).is_ok()))
    };
    let signed = roster.nodes.iter().filter(|node| {
        let log = VerifierKey::new(origin.log_name(), Algorithm::Ed25519, node.log_key);
        let name = origin.cosigner_name(node.name.as_str());
        let cosigner = name.and_then(|it| VerifierKey::new(it, Algorithm::Cosignature, node.cosigner_key));
        has_signed(log) || has_signed(cosigner)
    });
    signed.map(|node| node.name.clone()).collect()
}

/// Lists the nodes that signed both heads, for the reason of the RED. They are suspects, because an honest
/// node signs only one history.
fn list_signers(signed_both: &[Name]) -> String {
    let names: Vec<&str> = signed_both.iter().map(Name::as_str).collect();
    if names.is_empty() { String::new() } else { format!("; {} signed both", names.join(" and ")) }
}
