//! Fork alarms: a verifier or node shows two signed tree heads that cannot belong to one journal.
//!
//! ```text
//!   ForkReport ─▶ signed by a verifier or node? ─▶ two tree heads that nodes of this journal have signed?
//!                              one size, two roots ──▶ proven ───────────────┐
//!                              two sizes ──▶ only claimed by the accuser ────┴─▶ RED of scope everything
//! ```
//!
//! An accuser cannot prove that a larger tree does not extend a smaller one: an invalid consistency proof shows
//! nothing, because anyone can make one up. So for two different sizes, the accuser's claim is enough for a stop.
//!
//! Such stops have two limits. While the RED of an alarm is in force, further alarms with the same cause raise no RED.
//! After the reset, the same two tree heads raise no second RED, as long as the sentinel remembers that alarm. But an
//! accuser can stop everything again with two other tree heads.

use minicbor::{Decode, Encode};
use redlatch_types::checkpoint::{Checkpoint, Origin};
use redlatch_types::limits::HEAD_BYTES_MAX;
use redlatch_types::note::{Algorithm, KeyError, Note, VerifierKey};
use redlatch_types::records::{ForkReport, RedScope, Roster, Text};
use redlatch_types::{Bytes, Digest, Name, PublicKey, Signed};

use crate::causes::RedTrigger;
use crate::rules::RedDemand;

/// Most alarms that are remembered. A remembered alarm is not raised again after its reset.
pub const ALARMS_KEPT_MAX: usize = 64;

/// The journal that the tree heads must belong to, and its parties.
#[derive(Debug, Clone, Copy)]
pub struct WatchedJournal<'a> {
    /// The journal's origin.
    pub origin: &'a Origin,
    /// The roster in force.
    pub roster: &'a Roster,
}

/// Why an alarm is refused. It has no effect then.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AlarmRefused {
    /// The signer may not raise alarms.
    #[error("the signer is not a verifier or node of the roster in force")]
    NotEnrolled,
    /// One of the two notes is too long or is not a checkpoint.
    #[error("the alarm must contain two signed heads of at most {HEAD_BYTES_MAX} bytes each")]
    NotTreeHeads,
    /// A tree head belongs to another organism, or to another history of this one.
    #[error("at least one head belongs to another journal")]
    OtherJournal,
    /// At least one of the tree heads has no signature of a node.
    #[error("no node of the roster in force has signed both heads")]
    NotSigned,
    /// Both tree heads can belong to one journal.
    #[error("the heads do not contradict each other: they are equal, or one is of an empty journal")]
    NoContradiction,
}

/// The alarms in the store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct StoredAlarms {
    /// For each answered alarm, the digest of its two tree heads. The oldest alarm comes first.
    #[n(0)]
    pub answered: Vec<Digest>,
}

/// The alarms that the sentinel has answered with a RED.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ForkAlarms(StoredAlarms);

impl ForkAlarms {
    /// Resumes from the stored alarms.
    pub fn resume(stored: StoredAlarms) -> ForkAlarms {
        ForkAlarms(stored)
    }

    /// Checks an alarm, and returns the stop that it asks for. `None` if an alarm with the same tree heads was
    /// answered before.
    ///
    /// # Errors
    /// [`AlarmRefused`] if the signer may not raise alarms, or if the tree heads prove nothing about this
    /// journal.
    pub fn judge(
        &self,
        alarm: &Signed<ForkReport>,
        journal: WatchedJournal<'_>,
    ) -> Result<Option<RedTrigger>, AlarmRefused> {
        let accuser = accuser(alarm.key(), journal.roster).ok_or(AlarmRefused::NotEnrolled)?;
        let tree_heads = ConflictingTreeHeads::parse(alarm.record())?;
        let signed_both = tree_heads.check_signers(alarm.record(), journal)?;
        let is_new = !self.0.answered.contains(&tree_heads.digest());
        Ok(is_new.then(|| RedTrigger {
            cause: tree_heads.cause(),
            reporter: None,
            demand: RedDemand {
                scope: RedScope::Everything,
                verbs: Vec::new(),
                rollback_plan: None,
                source: None,
                proposer: None,
                reason: Text::lossy(&format!("{accuser} {}{}", tree_heads.accusation(), list_signers(&signed_both))),
            },
        }))
    }

    /// Records that a RED answers this alarm. Returns the record to store before the answer is
    /// sent, or `None` if it is stored already.
    pub fn record_answered(&mut self, alarm: &ForkReport) -> Option<&StoredAlarms> {
        let digest = ConflictingTreeHeads::parse(alarm).ok()?.digest();
        if self.0.answered.contains(&digest) {
            return None;
        }
        self.0.answered.push(digest);
        let excess = self.0.answered.len().saturating_sub(ALARMS_KEPT_MAX);
        self.0.answered.drain(..excess);
        Some(&self.0)
    }
}

/// The name of an alarm's cause. While its RED is in force, the cause raises no further RED.
pub fn cause(alarm: &ForkReport) -> Result<Name, AlarmRefused> {
    Ok(ConflictingTreeHeads::parse(alarm)?.cause())
}

/// The name of the verifier or node that signs with `key`. `None` if the roster has no such party.
fn accuser(key: &PublicKey, roster: &Roster) -> Option<String> {
    let verifier = roster.verifier_by_vote_key(key);
    let verifier = verifier.map(|verifier| format!("verifier {}", verifier.verifier_id));
    let node = roster.nodes.iter().find(|it| it.record_key == *key);
    verifier.or_else(|| node.map(|it| format!("node {}", it.name)))
}

struct ConflictingTreeHeads {
    smaller: Checkpoint,
    larger: Checkpoint,
}

impl ConflictingTreeHeads {
    /// Checks that both belong to the watched journal, and that a node has signed each. Returns the nodes that signed
    /// both.
    fn check_signers(&self, alarm: &ForkReport, journal: WatchedJournal<'_>) -> Result<Vec<Name>, AlarmRefused> {
        if self.smaller.origin != *journal.origin || self.larger.origin != *journal.origin {
            return Err(AlarmRefused::OtherJournal);
        }
        let first = parse_note(&alarm.first)?;
        let second = parse_note(&alarm.second)?;
        let first_signers = signers(&first, journal);
        let second_signers = signers(&second, journal);
        if first_signers.is_empty() || second_signers.is_empty() {
            return Err(AlarmRefused::NotSigned);
        }
        Ok(second_signers.into_iter().filter(|node| first_signers.contains(node)).collect())
    }

    /// Does not check the signatures.
    fn parse(alarm: &ForkReport) -> Result<ConflictingTreeHeads, AlarmRefused> {
        let tree_head = |note| {
            let note = parse_note(note)?;
            Checkpoint::parse(note.text()).map_err(|_| AlarmRefused::NotTreeHeads)
        };
        let mut tree_heads = [tree_head(&alarm.first)?, tree_head(&alarm.second)?];
        tree_heads.sort_by_key(|tree_head| (tree_head.size, tree_head.root));
        let [smaller, larger] = tree_heads;
        // Every journal began empty, so an empty tree contradicts no other one.
        if smaller == larger || smaller.size == 0 {
            return Err(AlarmRefused::NoContradiction);
        }
        Ok(ConflictingTreeHeads { smaller, larger })
    }

    /// The name of the cause. A proven fork has a cause of its own. So a proven fork still stops
    /// everything after people have reset an accusation without proof.
    fn cause(&self) -> Name {
        let name = if self.smaller.size == self.larger.size { "two-histories-proven" } else { "two-histories" };
        Name::new(name).expect("the name must be valid")
    }

    /// Does not depend on the signers.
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

fn parse_note(note: &Bytes) -> Result<Note, AlarmRefused> {
    let text = std::str::from_utf8(&note.0).ok();
    let text = text.filter(|text| text.len() <= HEAD_BYTES_MAX);
    let note = text.and_then(|text| Note::parse(text).ok());
    note.ok_or(AlarmRefused::NotTreeHeads)
}

/// The nodes that signed a tree head. Signatures of witnesses do not count here.
fn signers(tree_head: &Note, journal: WatchedJournal<'_>) -> Vec<Name> {
    let WatchedJournal { origin, roster } = journal;
    let has_signed = |key: Result<VerifierKey, KeyError>| {
        let lines = tree_head.signatures().iter();
        key.is_ok_and(|key| lines.into_iter().any(|line| key.verify(tree_head.text(), line).is_ok()))
    };
    let signed = roster.nodes.iter().filter(|node| {
        let log = VerifierKey::new(origin.log_name(), Algorithm::Ed25519, node.log_key);
        let name = origin.cosigner_name(node.name.as_str());
        let cosigner = name.and_then(|name| VerifierKey::new(name, Algorithm::Cosignature, node.cosigner_key));
        has_signed(log) || has_signed(cosigner)
    });
    signed.map(|node| node.name.clone()).collect()
}

/// Lists the nodes that signed both tree heads, for the reason of the RED. They are suspects, because an honest
/// node signs only one history.
fn list_signers(signed_both: &[Name]) -> String {
    let names: Vec<&str> = signed_both.iter().map(Name::as_str).collect();
    if names.is_empty() { String::new() } else { format!("; {} signed both", names.join(" and ")) }
}
