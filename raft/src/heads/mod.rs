//! Signed tree heads of all nodes: which are valid, which have a majority, and which contradict
//! each other.
//!
//! The journal is a Merkle tree. A head is the tree's size and root after an entry. Each node signs
//! it twice. With its *log key* it signs in the journal's name (the *origin*). With its *cosigner key* it signs in its
//! own name, together with the time. A *note* is the signed text with the signature lines of several nodes. A *step* is
//! a change of the roster.
//!
//! This file is pure: it holds no private key, and reads this node's own tree through [`OwnTree`]. The cosigner passes
//! it every head that this node signs or receives.
//!
//! | module | holds |
//! |---|---|
//! | [`cosign`] | this node's keys and signatures, the heads of its peers, and receipts |
//! | `chain` | the stored chain of rosters, which proves whose signatures count |

pub(crate) mod chain;
pub mod cosign;

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::checkpoint::{Checkpoint, Origin};
use redlatch_types::note::{Algorithm, KeyError, Note, SignatureLine, Statement, VerifierKey};
use redlatch_types::policy::WITNESS_THRESHOLD_MIN;
use redlatch_types::records::{Roster, RosterNode};
use redlatch_types::{Digest, RosterEpoch};

use crate::planted::Bug;

/// How many heads are kept for each signer, of those that are larger than this node's tree.
const AHEAD_PER_NODE_MAX: usize = 64;
/// For how many different tree sizes heads are kept. While the other nodes withhold their cosignatures, heads without a
/// majority pile up. Beyond this limit, the heads of the lowest size are dropped.
const SIZES_MAX: usize = 16_384;

/// A head with one node's two signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedHead {
    /// The node that signed it.
    pub node: u64,
    /// Number of leaves in the tree.
    pub size: u64,
    /// Root of the tree.
    pub root: Digest,
    /// The time in the cosignature, in milliseconds. The cosignature has only the seconds.
    pub time_ms: u64,
    /// Signature with the log key.
    pub log_signature: SignatureLine,
    /// Signature with the cosigner key.
    pub cosignature: SignatureLine,
}

/// A head that a majority of voters has cosigned and that is in this node's own tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CosignedHead {
    /// Number of leaves in the tree.
    pub size: u64,
    /// Root of the tree.
    pub root: Digest,
    /// The time in its first cosignature, in milliseconds.
    pub time_ms: u64,
    /// The checkpoint with its signatures.
    pub note: Note,
}

/// Two signed heads that cannot belong to one journal. A node that sees them cosigns nothing more,
/// and keeps them as evidence.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "two histories: node {} signed root {} at size {}, this is not {expected}",
    found.node, found.root, found.size
)]
pub struct Fork {
    /// The root of this node's tree, or of another signed head, at that size.
    pub expected: Digest,
    /// The head that contradicts it.
    pub found: Box<SignedHead>,
}

/// Why a head is ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadHead {
    /// The signer is not a node of the roster.
    #[error("the signer is not a node of the roster")]
    NotANode,
    /// A signature is missing, invalid, or made with another key.
    #[error("a signature is missing or invalid")]
    Signature,
}

/// The keys of all nodes in a roster, with which heads are verified. Only voters count.
#[derive(Clone, Debug)]
pub struct HeadKeys {
    /// The journal's origin.
    pub origin: Origin,
    /// Log key and cosigner key of each node. Learners are included, because a learner may apply its own promotion, and
    /// start to sign, before this node has applied that entry.
    nodes: BTreeMap<u64, (VerifierKey, VerifierKey)>,
    voters: BTreeSet<u64>,
    /// Cosigner keys of the verifiers, which are the witnesses.
    witnesses: Vec<VerifierKey>,
}

impl HeadKeys {
    /// The keys of a roster.
    ///
    /// # Errors
    /// [`KeyError`] if the roster holds a key that cannot sign.
    pub fn new(origin: Origin, roster: &Roster) -> Result<Self, KeyError> {
        let keys = |node: &RosterNode| {
            let name = origin.cosigner_name(node.name.as_str())?;
            let log = VerifierKey::new(origin.log_name(), Algorithm::Ed25519, node.log_key)?;
            let cosigner = VerifierKey::new(name, Algorithm::Cosignature, node.cosigner_key)?;
            Ok((node.node_id.0, (log, cosigner)))
        };
        let nodes = roster.nodes.iter().map(keys);
        let witnesses = roster.verifiers.iter().map(|it| {
            let name = origin.cosigner_name(it.verifier_id.as_str())?;
            VerifierKey::new(name, Algorithm::Cosignature, it.witness_key)
        });
        Ok(Self {
            origin,
            nodes: nodes.collect::<Result<_, KeyError>>()?,
            voters: roster.voters().map(|node| node.node_id.0).collect(),
            witnesses: witnesses.collect::<Result<_, KeyError>>()?,
        })
    }

    /// Number of voters in a majority.
    #[must_use]
    pub fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// The text that nodes sign.
    #[must_use]
    pub fn text(&self, size: u64, root: &Digest) -> String {
        Checkpoint { origin: self.origin, size, root: *root }.to_string()
    }

    /// Verifies both signatures of a head.
    ///
    /// # Errors
    /// [`BadHead`] if the signer is unknown or a signature is invalid.
    pub fn verify(&self, head: &SignedHead) -> Result<(), BadHead> {
        let (log, cosigner) = self.nodes.get(&head.node).ok_or(BadHead::NotANode)?;
        let text = self.text(head.size, &head.root);
        let signed = log.verify(&text, &head.log_signature);
        let observed = cosigner.verify(&text, &head.cosignature);
        let time_s = head.time_ms / 1_000;
        // A log signature states `Signed`, and a cosignature states `Observed` with its time.
        match (signed, observed) {
            (Ok(Statement::Signed), Ok(Statement::Observed { time_s: signed_s })) if signed_s == time_s => Ok(()),
            _ => Err(BadHead::Signature),
        }
    }

    /// Counts the voters that validly cosigned the checkpoint in `note`. A snapshot needs a
    /// majority.
    #[must_use]
    pub fn cosigners(&self, note: &Note) -> usize {
        self.voters
            .iter()
            .filter_map(|node| self.nodes.get(node))
            .filter(|(_, cosigner)| valid_line(note, cosigner).is_some())
            .count()
    }

    /// The head in `note`, if a majority of voters and enough witnesses have validly cosigned it.
    /// The result keeps only the valid lines, because one invalid line would make every receipt
    /// under the head invalid.
    ///
    /// # Errors
    /// [`BadHead`] if cosignatures are missing, or if the note is not a head of this journal.
    pub fn witnessed(&self, note: &Note) -> Result<CosignedHead, BadHead> {
        let head = self.checkpoint(note)?;
        let mut lines = Vec::new();
        let mut cosigning_voters = 0;
        // The time of the first node that has given both of its signatures.
        let mut signed_at = None;
        for (node, (log, cosigner)) in &self.nodes {
            let signed = valid_line(note, log);
            let observed = valid_line(note, cosigner);
            cosigning_voters += usize::from(observed.is_some() && self.voters.contains(node));
            if let (Some(_), Some((_, Statement::Observed { time_s }))) = (&signed, &observed) {
                signed_at.get_or_insert(*time_s);
            }
            lines.extend([signed, observed].into_iter().flatten().map(|(line, _)| line));
        }
        let witnesses = self.witnesses.iter().filter_map(|key| valid_line(note, key));
        let node_lines = lines.len();
        lines.extend(witnesses.map(|(line, _)| line));
        let witness_lines = lines.len() - node_lines;
        if cosigning_voters < self.majority() || witness_lines < WITNESS_THRESHOLD_MIN {
            return Err(BadHead::Signature);
        }
        let time_s = signed_at.ok_or(BadHead::NotANode)?;
        Ok(CosignedHead {
            size: head.size,
            root: head.root,
            time_ms: time_s.saturating_mul(1_000),
            note: note_with_lines(note.text(), lines).ok_or(BadHead::Signature)?,
        })
    }

    fn checkpoint(&self, note: &Note) -> Result<Checkpoint, BadHead> {
        let head = Checkpoint::parse(note.text()).map_err(|_| BadHead::Signature)?;
        let is_this_journal = head.origin == self.origin;
        is_this_journal.then_some(head).ok_or(BadHead::Signature)
    }

    /// Whether a witness validly cosigned the text with this line.
    #[must_use]
    pub fn is_by_witness(&self, text: &str, line: &SignatureLine) -> bool {
        let mut witnesses = self.witnesses.iter();
        witnesses.any(|key| key.verify(text, line).is_ok())
    }

    /// The head in `note`, with both signatures of one node.
    ///
    /// # Errors
    /// [`BadHead`] if the note is not a head of this journal, or if no node has given both
    /// signatures.
    pub fn head_in(&self, note: &Note) -> Result<SignedHead, BadHead> {
        let head = self.checkpoint(note)?;
        let signed = self.nodes.iter().find_map(|(node, (log, cosigner))| {
            let (log_signature, _) = valid_line(note, log)?;
            let (cosignature, statement) = valid_line(note, cosigner)?;
            let Statement::Observed { time_s } = statement else {
                return None;
            };
            Some(SignedHead {
                node: *node,
                size: head.size,
                root: head.root,
                time_ms: time_s.saturating_mul(1_000),
                log_signature: log_signature.clone(),
                cosignature: cosignature.clone(),
            })
        });
        signed.ok_or(BadHead::NotANode)
    }

    /// Combines the signatures of those `signers` that are voters into one cosigned head. Returns `None` if they are
    /// not a majority.
    ///
    /// The note gets the log signatures of all these voters. With only one, a witness that still has the previous
    /// roster might not know that signer's key, and could then never follow the change of the roster.
    fn assemble(&self, signers: &BTreeMap<u64, SignedHead>) -> Option<CosignedHead> {
        let voter_heads = || {
            let signed = signers.iter();
            signed.filter(|(node, _)| self.voters.contains(node)).map(|(_, head)| head)
        };
        if voter_heads().count() < self.majority() && !Bug::OneCosigner.planted() {
            return None;
        }
        let first = voter_heads().next()?;
        let text = self.text(first.size, &first.root);
        let logs = voter_heads().map(|head| &head.log_signature);
        let cosignatures = voter_heads().map(|head| &head.cosignature);
        let note = note_with_lines(&text, logs.chain(cosignatures).collect())?;
        Some(CosignedHead { size: first.size, root: first.root, time_ms: first.time_ms, note })
    }
}

/// Returns a note with these signature lines. `None` if there are no lines, or more than a note can hold.
fn note_with_lines(text: &str, lines: Vec<&SignatureLine>) -> Option<Note> {
    let mut lines = lines.into_iter().cloned();
    let mut note = Note::new(text.to_owned(), lines.next()?).ok()?;
    for line in lines {
        note.add(line).ok()?;
    }
    Some(note)
}

/// The valid line of a key in a note, and the statement that it makes.
fn valid_line<'a>(note: &'a Note, key: &VerifierKey) -> Option<(&'a SignatureLine, Statement)> {
    let mut lines = note.signatures().iter();
    lines.find_map(|line| Some((line, key.verify(note.text(), line).ok()?)))
}

/// A change of the roster that waits for its proof: a head that a majority of the previous roster has signed.
/// Readers that know only the previous roster need that proof.
#[derive(Clone, Debug)]
pub struct RosterStep {
    /// Epoch of the new roster.
    pub epoch: RosterEpoch,
    /// Position of the change's leaf.
    pub position: u64,
    /// Number of leaves after the entry. A removed node signs this head and no later one.
    pub size: u64,
    /// Keys of the previous roster.
    pub before: HeadKeys,
}

/// This node's own tree.
pub trait OwnTree {
    /// Number of applied leaves.
    fn size(&self) -> u64;
    /// Root of the first `size` leaves. `None` if it is unknown now.
    fn root_at(&self, size: u64) -> Option<Digest>;
}

/// The heads that this node knows.
#[derive(Debug)]
pub struct HeadCollector {
    keys: HeadKeys,
    /// The signed heads by tree size, then by root, then by the signer's node id.
    heads: BTreeMap<u64, BTreeMap<Digest, BTreeMap<u64, SignedHead>>>,
    /// Sizes that the next search for majorities must look at: those with a new head, or all sizes once the keys have
    /// changed.
    unsearched: BTreeSet<u64>,
    /// Roots of this node's tree at the sizes in `heads`. Written leaves never change, so each root
    /// is read once.
    own_roots: BTreeMap<u64, Digest>,
    /// The highest head with a majority.
    cosigned: Option<CosignedHead>,
    /// A size whose head is collected even if a higher head gets its majority first. A snapshot
    /// needs exactly this head.
    wanted_size: Option<u64>,
    /// Changes of the roster that the previous roster has not proven yet, in order.
    steps: Vec<RosterStep>,
}

impl HeadCollector {
    /// A collector without heads.
    #[must_use]
    pub fn new(keys: HeadKeys) -> Self {
        Self {
            keys,
            heads: BTreeMap::new(),
            unsearched: BTreeSet::new(),
            own_roots: BTreeMap::new(),
            cosigned: None,
            wanted_size: None,
            steps: Vec::new(),
        }
    }

    /// Counts majorities of another roster from now on. The highest head is dropped if it has no
    /// majority of the new roster. The next entry brings another head.
    pub fn follow(&mut self, keys: HeadKeys) {
        self.keys = keys;
        let enough = |head: &CosignedHead| self.keys.cosigners(&head.note) >= self.keys.majority();
        self.cosigned = self.cosigned.take().filter(enough);
        self.unsearched.extend(self.heads.keys());
    }

    /// Starts to collect the heads with which the previous roster proves this step.
    pub fn expect_step(&mut self, step: RosterStep) {
        self.steps.push(step);
    }

    /// Steps that are not proven yet.
    #[must_use]
    pub fn steps(&self) -> &[RosterStep] {
        &self.steps
    }

    /// Forgets the steps up to `epoch`, because something else has proven them.
    pub fn forget_steps(&mut self, epoch: RosterEpoch) {
        self.steps.retain(|step| step.epoch > epoch);
    }

    /// Removes and returns the steps that the previous roster has proven, each with a head that covers its leaf. Stops
    /// at the first step that is not proven yet.
    pub fn proven_steps(&mut self, tree: &impl OwnTree) -> Vec<(RosterStep, CosignedHead)> {
        let mut proven = Vec::new();
        while let Some(step) = self.steps.first() {
            if step.size > tree.size() {
                break;
            }
            let covering_sizes = step.size..=tree.size();
            let covering_heads = self.heads.range(covering_sizes).flat_map(|(_, roots)| roots);
            let in_own_tree = covering_heads.filter(|(root, signers)| {
                let size = signers.values().next().map_or(0, |head| head.size);
                tree.root_at(size) == Some(**root)
            });
            let proving_heads = in_own_tree.filter_map(|(_, signers)| {
                let head = step.before.assemble(signers)?;
                // A signer's node id may have other keys by now. So verify the signatures with the previous roster's
                // keys.
                let enough = step.before.cosigners(&head.note) >= step.before.majority();
                enough.then_some(head)
            });
            let Some(head) = proving_heads.last() else { break };
            proven.push((self.steps.remove(0), head));
        }
        proven
    }

    /// Whether a snapshot or a step needs the heads of exactly `size`, even if a higher head has a majority.
    fn is_needed(&self, size: u64) -> bool {
        self.wanted_size == Some(size) || self.steps.iter().any(|step| step.size == size)
    }

    /// The keys with which heads are verified.
    #[must_use]
    pub fn keys(&self) -> &HeadKeys {
        &self.keys
    }

    /// The highest head with a majority.
    #[must_use]
    pub fn cosigned(&self) -> Option<&CosignedHead> {
        self.cosigned.as_ref()
    }

    /// Keeps heads of `size` until another size is requested.
    pub fn keep_collecting(&mut self, size: u64) {
        self.wanted_size = Some(size);
    }

    /// The head of exactly `size`, if a majority has cosigned the tree's root at that size.
    #[must_use]
    pub fn cosigned_at(&self, size: u64, tree: &impl OwnTree) -> Option<CosignedHead> {
        if let Some(known) = self.cosigned.as_ref().filter(|known| known.size == size) {
            return Some(known.clone());
        }
        let signers = self.heads.get(&size)?.get(&tree.root_at(size)?)?;
        self.keys.assemble(signers)
    }

    /// Accepts the head of a verified snapshot as cosigned, unless a head of at least that size is cosigned already.
    pub fn start_from(&mut self, head: CosignedHead) {
        if self.cosigned.as_ref().is_none_or(|known| known.size < head.size) {
            self.cosigned = Some(head);
        }
    }

    /// Returns those `heads` of one peer whose signatures are worth verifying. A peer sends several heads at once.
    ///
    /// A head is superfluous if a higher head has a majority. If two nodes are a majority, a head is also superfluous
    /// if this node and the peer have both signed a higher head. A head that contradicts this node's tree is always
    /// kept, because it may prove a second history.
    #[must_use]
    pub fn useful_heads(&self, mut heads: Vec<SignedHead>, own_id: u64, tree: &impl OwnTree) -> Vec<SignedHead> {
        heads.retain(|head| !self.has_head(head));
        let is_signed_here = |head: &SignedHead| {
            let signers = self.heads.get(&head.size).and_then(|it| it.get(&head.root));
            signers.is_some_and(|it| it.contains_key(&own_id))
        };
        let signed_here = heads.iter().filter(|head| is_signed_here(head));
        let newest_signed_by_both = signed_here.map(|head| head.size).max();
        let new_majority_size = newest_signed_by_both.filter(|_| self.keys.majority() <= 2);
        let cosigned_size = self.cosigned.as_ref().map(|head| head.size);
        let lowest_useful = new_majority_size.max(cosigned_size).unwrap_or(0);
        heads.retain(|head| {
            head.size >= lowest_useful || self.is_needed(head.size) || self.own_root(head.size, tree) != Some(head.root)
        });
        heads
    }

    /// Whether this head is already known. Known heads are not verified again.
    #[must_use]
    pub fn has_head(&self, head: &SignedHead) -> bool {
        let signers = self.heads.get(&head.size).and_then(|it| it.get(&head.root));
        signers.and_then(|it| it.get(&head.node)) == Some(head)
    }

    /// Records a verified head.
    ///
    /// # Errors
    /// [`Fork`] if it contradicts this node's tree or another signed head.
    pub fn record(&mut self, head: SignedHead, tree: &impl OwnTree) -> Result<(), Box<Fork>> {
        let own_root = self.own_root(head.size, tree);
        check_root(own_root, &head)?;
        let is_below_cosigned = self.cosigned.as_ref().is_some_and(|known| head.size < known.size);
        if is_below_cosigned && !self.is_needed(head.size) {
            return Ok(());
        }
        let roots = self.heads.entry(head.size).or_default();
        if let Some((expected, _)) = roots.iter().find(|(root, _)| **root != head.root) {
            return Err(Box::new(Fork { expected: *expected, found: Box::new(head) }));
        }
        let node = head.node;
        let size = head.size;
        roots.entry(head.root).or_default().insert(node, head);
        self.unsearched.insert(size);
        self.own_roots.extend(own_root.map(|root| (size, root)));
        self.drop_excess(node, tree.size());
        self.drop_lowest();
        Ok(())
    }

    /// The root of this node's tree at `size`. `None` if it is unknown now.
    fn own_root(&self, size: u64, tree: &impl OwnTree) -> Option<Digest> {
        let known = self.own_roots.get(&size).copied();
        let is_reached = size <= tree.size();
        known.or_else(|| if is_reached { tree.root_at(size) } else { None })
    }

    /// If there are heads of too many sizes, drops those of the lowest size.
    fn drop_lowest(&mut self) {
        if self.heads.len() <= SIZES_MAX {
            return;
        }
        let mut sizes = self.heads.keys().copied();
        let lowest = sizes.find(|size| !self.is_needed(*size));
        if let Some(lowest) = lowest {
            self.forget(lowest);
        }
    }

    /// Forgets the heads of `size`.
    fn forget(&mut self, size: u64) {
        self.heads.remove(&size);
        self.unsearched.remove(&size);
        self.own_roots.remove(&size);
    }

    /// Compares the heads up to the tree's size with the tree, and finds the highest head with a majority.
    ///
    /// Returns whether that head is higher than before, or has more signatures. More signatures matter, because a
    /// reader that knows only an earlier roster may need them.
    ///
    /// # Errors
    /// [`Fork`] if a peer's head contradicts the tree.
    pub fn find_majorities(&mut self, tree: &impl OwnTree) -> Result<bool, Box<Fork>> {
        let cosigned_size = self.cosigned.as_ref().map_or(0, |head| head.size);
        let mut best = None;
        let reached: Vec<u64> = self.unsearched.range(..=tree.size()).copied().collect();
        for size in reached {
            let own_root = self.own_root(size, tree);
            self.own_roots.extend(own_root.map(|root| (size, root)));
            let roots = self.heads.get(&size).into_iter().flatten();
            for (_, signers) in roots {
                // All these signers have signed the same size and root, so comparing one head suffices.
                let Some(head) = signers.values().next() else {
                    continue;
                };
                check_root(own_root, head)?;
                if size >= cosigned_size && own_root == Some(head.root) {
                    best = self.keys.assemble(signers).or(best);
                }
            }
            // If the root is unknown, leaves are still being fetched. Compare these heads later.
            if own_root.is_some() {
                self.unsearched.remove(&size);
            }
        }
        let rank = |head: &CosignedHead| (head.size, head.note.signatures().len());
        let before = self.cosigned.as_ref().map(rank);
        let Some(head) = best.filter(|head| before.is_none_or(|before| rank(head) > before)) else {
            return Ok(false);
        };
        // Lower heads are not needed for receipts any more. Keep the heads of this size, because more nodes may still
        // sign it.
        let below = self.heads.range(..head.size).map(|(size, _)| *size);
        let unneeded: Vec<u64> = below.filter(|size| !self.is_needed(*size)).collect();
        for size in unneeded {
            self.forget(size);
        }
        self.cosigned = Some(head);
        Ok(true)
    }

    /// If a node has sent too many heads beyond this node's tree, drops the lowest of them.
    fn drop_excess(&mut self, node: u64, own_size: u64) {
        let signed_by = |roots: &BTreeMap<Digest, BTreeMap<u64, SignedHead>>| {
            roots.values().any(|signers| signers.contains_key(&node))
        };
        let ahead: BTreeSet<u64> = self
            .heads
            .range(own_size.saturating_add(1)..)
            .filter(|(_, roots)| signed_by(roots))
            .map(|(size, _)| *size)
            .collect();
        let excess = ahead.len().saturating_sub(AHEAD_PER_NODE_MAX);
        for size in ahead.into_iter().take(excess) {
            if let Some(roots) = self.heads.get_mut(&size) {
                for signers in roots.values_mut() {
                    signers.remove(&node);
                }
            }
        }
    }
}

/// Compares a head with this node's root at the same size, if that root is known.
fn check_root(own_root: Option<Digest>, head: &SignedHead) -> Result<(), Box<Fork>> {
    match own_root.filter(|own_root| *own_root != head.root) {
        None => Ok(()),
        Some(expected) => Err(Box::new(Fork { expected, found: Box::new(head.clone()) })),
    }
}

#[cfg(test)]
mod tests;
