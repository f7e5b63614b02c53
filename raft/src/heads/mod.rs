//! Signed tree heads of all nodes: which are valid, which have a majority, and which contradict
//! each other.
//!
//! After an entry, each node signs the size and root of the journal's Merkle tree twice: with its log key in the
//! journal's name, and with its cosigner key in its own name, together with the time.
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
use redlatch_types::note::{Algorithm, KeyError, Note, SignatureLine, SignatureMeaning, VerifierKey};
use redlatch_types::policy::WITNESS_THRESHOLD_MIN;
use redlatch_types::records::{Roster, RosterNode};
use redlatch_types::{Digest, RosterEpoch};

use crate::planted::Bug;

/// How many tree heads are kept for each signer, of those that are larger than this node's tree.
const AHEAD_PER_NODE_MAX: usize = 64;
/// For how many different tree sizes tree heads are kept. While the other nodes withhold their cosignatures, heads
/// without a majority pile up. Beyond this limit, the heads of the lowest size are dropped.
const SIZES_MAX: usize = 16_384;

/// A tree head with one node's two signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedTreeHead {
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

/// A tree head that a majority of voters has cosigned and that is in this node's own tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MajorityTreeHead {
    /// Number of leaves in the tree.
    pub size: u64,
    /// Root of the tree.
    pub root: Digest,
    /// The time in its first cosignature, in milliseconds.
    pub time_ms: u64,
    /// The checkpoint with its signatures.
    pub note: Note,
}

/// Two signed tree heads that cannot belong to one journal. A node that sees them cosigns nothing more,
/// and keeps them as evidence.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "two histories: node {} signed root {} at size {}, this is not {expected}",
    found.node, found.root, found.size
)]
pub struct JournalFork {
    /// The root of this node's tree, or of another signed tree head, at that size.
    pub expected: Digest,
    /// The tree head that contradicts it.
    pub found: Box<SignedTreeHead>,
}

/// Why a tree head is ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadTreeHead {
    /// The signer is not a node of the roster.
    #[error("the signer is not a node of the roster")]
    NotANode,
    /// A signature is missing, invalid, or made with another key.
    #[error("a signature is missing or invalid")]
    Signature,
}

/// The two keys that verify one node's signatures.
#[derive(Clone, Debug)]
struct NodeVerifierKeys {
    log: VerifierKey,
    cosigner: VerifierKey,
}

/// The keys of all nodes in a roster, with which tree heads are verified. Only voters count.
#[derive(Clone, Debug)]
pub struct TreeHeadKeys {
    /// The journal's origin.
    pub origin: Origin,
    /// Learners are included, because a learner may apply its own promotion, and
    /// start to sign, before this node has applied that entry.
    nodes: BTreeMap<u64, NodeVerifierKeys>,
    voters: BTreeSet<u64>,
    /// Cosigner keys of the verifiers, which are the witnesses.
    witnesses: Vec<VerifierKey>,
}

impl TreeHeadKeys {
    /// The keys of a roster.
    ///
    /// # Errors
    /// [`KeyError`] if the roster holds a key that cannot sign.
    pub fn new(origin: Origin, roster: &Roster) -> Result<Self, KeyError> {
        let keys = |node: &RosterNode| {
            let name = origin.cosigner_name(node.name.as_str())?;
            let log = VerifierKey::new(origin.log_name(), Algorithm::Ed25519, node.log_key)?;
            let cosigner = VerifierKey::new(name, Algorithm::Cosignature, node.cosigner_key)?;
            Ok((node.node_id.0, NodeVerifierKeys { log, cosigner }))
        };
        let nodes = roster.nodes.iter().map(keys);
        let witnesses = roster.verifiers.iter().map(|verifier| {
            let name = origin.cosigner_name(verifier.verifier_id.as_str())?;
            VerifierKey::new(name, Algorithm::Cosignature, verifier.witness_key)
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

    /// Verifies both signatures of a tree head.
    ///
    /// # Errors
    /// [`BadTreeHead`] if the signer is unknown or a signature is invalid.
    pub fn verify(&self, tree_head: &SignedTreeHead) -> Result<(), BadTreeHead> {
        let NodeVerifierKeys { log, cosigner } = self.nodes.get(&tree_head.node).ok_or(BadTreeHead::NotANode)?;
        let text = self.text(tree_head.size, &tree_head.root);
        let signed = log.verify(&text, &tree_head.log_signature);
        let observed = cosigner.verify(&text, &tree_head.cosignature);
        let time_s = tree_head.time_ms / 1_000;
        // A log signature states `Signed`, and a cosignature states `Observed` with its time.
        match (signed, observed) {
            (Ok(SignatureMeaning::Signed), Ok(SignatureMeaning::Observed { time_s: signed_s }))
                if signed_s == time_s =>
            {
                Ok(())
            }
            _ => Err(BadTreeHead::Signature),
        }
    }

    /// Counts the voters that validly cosigned the checkpoint in `note`. A snapshot needs a
    /// majority.
    #[must_use]
    pub fn cosigners(&self, note: &Note) -> usize {
        self.voters
            .iter()
            .filter_map(|node| self.nodes.get(node))
            .filter(|keys| valid_line(note, &keys.cosigner).is_some())
            .count()
    }

    /// The tree head in `note`, if a majority of voters and enough witnesses have validly cosigned it.
    /// The result keeps only the valid lines, because one invalid line would make every receipt
    /// under the head invalid.
    ///
    /// # Errors
    /// [`BadTreeHead`] if cosignatures are missing, or if the note is not a head of this journal.
    pub fn witnessed(&self, note: &Note) -> Result<MajorityTreeHead, BadTreeHead> {
        let tree_head = self.checkpoint(note)?;
        let mut lines = Vec::new();
        let mut cosigning_voters = 0;
        // The time of the first node that has given both of its signatures.
        let mut signed_at = None;
        for (node, NodeVerifierKeys { log, cosigner }) in &self.nodes {
            let signed = valid_line(note, log);
            let observed = valid_line(note, cosigner);
            cosigning_voters += usize::from(observed.is_some() && self.voters.contains(node));
            if signed.is_some()
                && let Some(ValidLine { statement: SignatureMeaning::Observed { time_s }, .. }) = &observed
            {
                signed_at.get_or_insert(*time_s);
            }
            lines.extend([signed, observed].into_iter().flatten().map(|valid| valid.line));
        }
        let witnesses = self.witnesses.iter().filter_map(|key| valid_line(note, key));
        let node_lines = lines.len();
        lines.extend(witnesses.map(|valid| valid.line));
        let witness_lines = lines.len() - node_lines;
        if cosigning_voters < self.majority() || witness_lines < WITNESS_THRESHOLD_MIN {
            return Err(BadTreeHead::Signature);
        }
        let time_s = signed_at.ok_or(BadTreeHead::NotANode)?;
        Ok(MajorityTreeHead {
            size: tree_head.size,
            root: tree_head.root,
            time_ms: time_s.saturating_mul(1_000),
            note: note_with_lines(note.text(), lines).ok_or(BadTreeHead::Signature)?,
        })
    }

    fn checkpoint(&self, note: &Note) -> Result<Checkpoint, BadTreeHead> {
        let tree_head = Checkpoint::parse(note.text()).map_err(|_| BadTreeHead::Signature)?;
        let is_this_journal = tree_head.origin == self.origin;
        is_this_journal.then_some(tree_head).ok_or(BadTreeHead::Signature)
    }

    /// Whether a witness validly cosigned the text with this line.
    #[must_use]
    pub fn is_by_witness(&self, text: &str, line: &SignatureLine) -> bool {
        let mut witnesses = self.witnesses.iter();
        witnesses.any(|key| key.verify(text, line).is_ok())
    }

    /// The tree head in `note`, with both signatures of one node.
    ///
    /// # Errors
    /// [`BadTreeHead`] if the note is not a head of this journal, or if no node has given both
    /// signatures.
    pub fn tree_head_in(&self, note: &Note) -> Result<SignedTreeHead, BadTreeHead> {
        let tree_head = self.checkpoint(note)?;
        let signed = self.nodes.iter().find_map(|(node, NodeVerifierKeys { log, cosigner })| {
            let log_signature = valid_line(note, log)?.line;
            let ValidLine { line: cosignature, statement } = valid_line(note, cosigner)?;
            let SignatureMeaning::Observed { time_s } = statement else {
                return None;
            };
            Some(SignedTreeHead {
                node: *node,
                size: tree_head.size,
                root: tree_head.root,
                time_ms: time_s.saturating_mul(1_000),
                log_signature: log_signature.clone(),
                cosignature: cosignature.clone(),
            })
        });
        signed.ok_or(BadTreeHead::NotANode)
    }

    /// Combines the signatures of those `signers` that are voters into one cosigned tree head. Returns `None` if they
    /// are not a majority.
    ///
    /// The note gets the log signatures of all these voters. With only one, a witness that still has the previous
    /// roster might not know that signer's key, and could then never follow the change of the roster.
    fn assemble(&self, signers: &BTreeMap<u64, SignedTreeHead>) -> Option<MajorityTreeHead> {
        let voter_heads = || {
            let signed = signers.iter();
            signed.filter(|(node, _)| self.voters.contains(node)).map(|(_, tree_head)| tree_head)
        };
        if voter_heads().count() < self.majority() && !Bug::OneCosigner.planted() {
            return None;
        }
        let first = voter_heads().next()?;
        let text = self.text(first.size, &first.root);
        let logs = voter_heads().map(|tree_head| &tree_head.log_signature);
        let cosignatures = voter_heads().map(|tree_head| &tree_head.cosignature);
        let note = note_with_lines(&text, logs.chain(cosignatures).collect())?;
        Some(MajorityTreeHead { size: first.size, root: first.root, time_ms: first.time_ms, note })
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

struct ValidLine<'a> {
    line: &'a SignatureLine,
    statement: SignatureMeaning,
}

/// The valid signature of a key in a note.
fn valid_line<'a>(note: &'a Note, key: &VerifierKey) -> Option<ValidLine<'a>> {
    let mut lines = note.signatures().iter();
    lines.find_map(|line| Some(ValidLine { line, statement: key.verify(note.text(), line).ok()? }))
}

/// A change of the roster that waits for its proof: a tree head that a majority of the previous roster has signed.
/// Readers that know only the previous roster need that proof.
#[derive(Clone, Debug)]
pub struct PendingRosterChange {
    /// Epoch of the new roster.
    pub epoch: RosterEpoch,
    /// Position of the change's leaf.
    pub position: u64,
    /// Number of leaves after the entry. A removed node signs this tree head and no later one.
    pub size: u64,
    /// Keys of the previous roster.
    pub previous_keys: TreeHeadKeys,
}

/// A change of the roster with its proof.
#[derive(Debug)]
pub struct ProvenRosterChange {
    /// The change, which is no longer pending.
    pub change: PendingRosterChange,
    /// Covers the change's leaf. A majority of the previous roster has signed it.
    pub tree_head: MajorityTreeHead,
}

/// This node's own tree.
pub trait OwnTree {
    /// Number of applied leaves.
    fn size(&self) -> u64;
    /// Root of the first `size` leaves. `None` if it is unknown now.
    fn root_at(&self, size: u64) -> Option<Digest>;
}

/// The tree heads that this node knows.
#[derive(Debug)]
pub struct TreeHeadCollector {
    keys: TreeHeadKeys,
    /// The signed tree heads by tree size, then by root, then by the signer's node id.
    tree_heads: BTreeMap<u64, BTreeMap<Digest, BTreeMap<u64, SignedTreeHead>>>,
    /// Sizes that the next search for majorities must look at: those with a new tree head, or all sizes once the keys
    /// have changed.
    unsearched: BTreeSet<u64>,
    /// Roots of this node's tree at the sizes in `tree_heads`. Written leaves never change, so each root
    /// is read once.
    own_roots: BTreeMap<u64, Digest>,
    /// The highest tree head with a majority.
    cosigned: Option<MajorityTreeHead>,
    /// A size whose tree head is collected even if a higher head gets its majority first. A snapshot
    /// needs exactly this head.
    wanted_size: Option<u64>,
    /// Changes of the roster that the previous roster has not proven yet, in order.
    pending_changes: Vec<PendingRosterChange>,
}

impl TreeHeadCollector {
    /// A collector without tree heads.
    #[must_use]
    pub fn new(keys: TreeHeadKeys) -> Self {
        Self {
            keys,
            tree_heads: BTreeMap::new(),
            unsearched: BTreeSet::new(),
            own_roots: BTreeMap::new(),
            cosigned: None,
            wanted_size: None,
            pending_changes: Vec::new(),
        }
    }

    /// Counts majorities of another roster from now on. The highest tree head is dropped if it has no
    /// majority of the new roster. The next entry brings another head.
    pub fn follow(&mut self, keys: TreeHeadKeys) {
        self.keys = keys;
        let enough = |tree_head: &MajorityTreeHead| self.keys.cosigners(&tree_head.note) >= self.keys.majority();
        self.cosigned = self.cosigned.take().filter(enough);
        self.unsearched.extend(self.tree_heads.keys());
    }

    /// Starts to collect the tree heads with which the previous roster proves this change.
    pub fn expect_roster_change(&mut self, change: PendingRosterChange) {
        self.pending_changes.push(change);
    }

    /// Changes of the roster that are not proven yet.
    #[must_use]
    pub fn pending_changes(&self) -> &[PendingRosterChange] {
        &self.pending_changes
    }

    /// Forgets the changes up to `epoch`, because something else has proven them.
    pub fn forget_roster_changes(&mut self, epoch: RosterEpoch) {
        self.pending_changes.retain(|change| change.epoch > epoch);
    }

    /// Removes and returns the changes that the previous roster has proven. Stops at the first unproven change.
    pub fn take_proven_changes(&mut self, tree: &impl OwnTree) -> Vec<ProvenRosterChange> {
        let mut proven = Vec::new();
        while let Some(change) = self.pending_changes.first() {
            if change.size > tree.size() {
                break;
            }
            let covering_sizes = change.size..=tree.size();
            let covering_heads = self.tree_heads.range(covering_sizes).flat_map(|(_, roots)| roots);
            let in_own_tree = covering_heads.filter(|(root, signers)| {
                let size = signers.values().next().map_or(0, |tree_head| tree_head.size);
                tree.root_at(size) == Some(**root)
            });
            let proving_heads = in_own_tree.filter_map(|(_, signers)| {
                let tree_head = change.previous_keys.assemble(signers)?;
                // A signer's node id may have other keys by now. So verify the signatures with the previous roster's
                // keys.
                let enough = change.previous_keys.cosigners(&tree_head.note) >= change.previous_keys.majority();
                enough.then_some(tree_head)
            });
            let Some(tree_head) = proving_heads.last() else { break };
            proven.push(ProvenRosterChange { change: self.pending_changes.remove(0), tree_head });
        }
        proven
    }

    /// Whether a snapshot or a change of the roster needs the tree heads of exactly `size`, even if a higher head has a
    /// majority.
    fn is_needed(&self, size: u64) -> bool {
        self.wanted_size == Some(size) || self.pending_changes.iter().any(|change| change.size == size)
    }

    /// The keys with which tree heads are verified.
    #[must_use]
    pub fn keys(&self) -> &TreeHeadKeys {
        &self.keys
    }

    /// The highest tree head with a majority.
    #[must_use]
    pub fn cosigned(&self) -> Option<&MajorityTreeHead> {
        self.cosigned.as_ref()
    }

    /// Keeps tree heads of `size` until another size is requested.
    pub fn keep_collecting(&mut self, size: u64) {
        self.wanted_size = Some(size);
    }

    /// The tree head of exactly `size`, if a majority has cosigned the tree's root at that size.
    #[must_use]
    pub fn cosigned_at(&self, size: u64, tree: &impl OwnTree) -> Option<MajorityTreeHead> {
        if let Some(known) = self.cosigned.as_ref().filter(|known| known.size == size) {
            return Some(known.clone());
        }
        let signers = self.tree_heads.get(&size)?.get(&tree.root_at(size)?)?;
        self.keys.assemble(signers)
    }

    /// Accepts the tree head of a verified snapshot as cosigned, unless a head of at least that size is cosigned
    /// already.
    pub fn start_from(&mut self, tree_head: MajorityTreeHead) {
        if self.cosigned.as_ref().is_none_or(|known| known.size < tree_head.size) {
            self.cosigned = Some(tree_head);
        }
    }

    /// Returns those `tree_heads` of one peer whose signatures are worth verifying. A peer sends several tree heads at
    /// once.
    ///
    /// A head is superfluous if a higher head has a majority. If two nodes are a majority, a head is also superfluous
    /// if this node and the peer have both signed a higher head. A head that contradicts this node's tree is always
    /// kept, because it may prove a second history.
    #[must_use]
    pub fn useful_tree_heads(
        &self,
        mut tree_heads: Vec<SignedTreeHead>,
        own_id: u64,
        tree: &impl OwnTree,
    ) -> Vec<SignedTreeHead> {
        tree_heads.retain(|tree_head| !self.has_tree_head(tree_head));
        let is_signed_here = |tree_head: &SignedTreeHead| {
            let signers = self.tree_heads.get(&tree_head.size).and_then(|roots| roots.get(&tree_head.root));
            signers.is_some_and(|it| it.contains_key(&own_id))
        };
        let signed_here = tree_heads.iter().filter(|tree_head| is_signed_here(tree_head));
        let newest_signed_by_both = signed_here.map(|tree_head| tree_head.size).max();
        let new_majority_size = newest_signed_by_both.filter(|_| self.keys.majority() <= 2);
        let cosigned_size = self.cosigned.as_ref().map(|tree_head| tree_head.size);
        let lowest_useful = new_majority_size.max(cosigned_size).unwrap_or(0);
        tree_heads.retain(|tree_head| {
            tree_head.size >= lowest_useful
                || self.is_needed(tree_head.size)
                || self.own_root(tree_head.size, tree) != Some(tree_head.root)
        });
        tree_heads
    }

    /// Whether this tree head is already known. Known heads are not verified again.
    #[must_use]
    pub fn has_tree_head(&self, tree_head: &SignedTreeHead) -> bool {
        let signers = self.tree_heads.get(&tree_head.size).and_then(|roots| roots.get(&tree_head.root));
        signers.and_then(|it| it.get(&tree_head.node)) == Some(tree_head)
    }

    /// Records a verified tree head.
    ///
    /// # Errors
    /// [`JournalFork`] if it contradicts this node's tree or another signed head.
    pub fn record(&mut self, tree_head: SignedTreeHead, tree: &impl OwnTree) -> Result<(), Box<JournalFork>> {
        let own_root = self.own_root(tree_head.size, tree);
        check_root(own_root, &tree_head)?;
        let is_below_cosigned = self.cosigned.as_ref().is_some_and(|known| tree_head.size < known.size);
        if is_below_cosigned && !self.is_needed(tree_head.size) {
            return Ok(());
        }
        let roots = self.tree_heads.entry(tree_head.size).or_default();
        if let Some((expected, _)) = roots.iter().find(|(root, _)| **root != tree_head.root) {
            return Err(Box::new(JournalFork { expected: *expected, found: Box::new(tree_head) }));
        }
        let node = tree_head.node;
        let size = tree_head.size;
        roots.entry(tree_head.root).or_default().insert(node, tree_head);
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

    /// If there are tree heads of too many sizes, drops those of the lowest size.
    fn drop_lowest(&mut self) {
        if self.tree_heads.len() <= SIZES_MAX {
            return;
        }
        let mut sizes = self.tree_heads.keys().copied();
        let lowest = sizes.find(|size| !self.is_needed(*size));
        if let Some(lowest) = lowest {
            self.forget(lowest);
        }
    }

    /// Forgets the tree heads of `size`.
    fn forget(&mut self, size: u64) {
        self.tree_heads.remove(&size);
        self.unsearched.remove(&size);
        self.own_roots.remove(&size);
    }

    /// Compares the tree heads up to the tree's size with the tree, and finds the highest head with a majority.
    ///
    /// Returns whether that head is higher than before, or has more signatures. More signatures matter, because a
    /// reader that knows only an earlier roster may need them.
    ///
    /// # Errors
    /// [`JournalFork`] if a peer's head contradicts the tree.
    pub fn find_majorities(&mut self, tree: &impl OwnTree) -> Result<bool, Box<JournalFork>> {
        let cosigned_size = self.cosigned.as_ref().map_or(0, |tree_head| tree_head.size);
        let mut best = None;
        let reached: Vec<u64> = self.unsearched.range(..=tree.size()).copied().collect();
        for size in reached {
            let own_root = self.own_root(size, tree);
            self.own_roots.extend(own_root.map(|root| (size, root)));
            let roots = self.tree_heads.get(&size).into_iter().flatten();
            for (_, signers) in roots {
                // All these signers have signed the same size and root, so comparing one tree head suffices.
                let Some(tree_head) = signers.values().next() else {
                    continue;
                };
                check_root(own_root, tree_head)?;
                if size >= cosigned_size && own_root == Some(tree_head.root) {
                    best = self.keys.assemble(signers).or(best);
                }
            }
            // If the root is unknown, leaves are still being fetched. Compare these tree heads later.
            if own_root.is_some() {
                self.unsearched.remove(&size);
            }
        }
        let rank = |tree_head: &MajorityTreeHead| (tree_head.size, tree_head.note.signatures().len());
        let before = self.cosigned.as_ref().map(rank);
        let Some(tree_head) = best.filter(|tree_head| before.is_none_or(|before| rank(tree_head) > before)) else {
            return Ok(false);
        };
        // Lower tree heads are not needed for receipts any more. Keep the heads of this size, because more nodes may
        // still sign it.
        let below = self.tree_heads.range(..tree_head.size).map(|(size, _)| *size);
        let unneeded: Vec<u64> = below.filter(|size| !self.is_needed(*size)).collect();
        for size in unneeded {
            self.forget(size);
        }
        self.cosigned = Some(tree_head);
        Ok(true)
    }

    /// If a node has sent too many tree heads beyond this node's tree, drops the lowest of them.
    fn drop_excess(&mut self, node: u64, own_size: u64) {
        let signed_by = |roots: &BTreeMap<Digest, BTreeMap<u64, SignedTreeHead>>| {
            roots.values().any(|signers| signers.contains_key(&node))
        };
        let ahead: BTreeSet<u64> = self
            .tree_heads
            .range(own_size.saturating_add(1)..)
            .filter(|(_, roots)| signed_by(roots))
            .map(|(size, _)| *size)
            .collect();
        let excess = ahead.len().saturating_sub(AHEAD_PER_NODE_MAX);
        for size in ahead.into_iter().take(excess) {
            if let Some(roots) = self.tree_heads.get_mut(&size) {
                for signers in roots.values_mut() {
                    signers.remove(&node);
                }
            }
        }
    }
}

/// Compares a tree head with this node's root at the same size, if that root is known.
fn check_root(own_root: Option<Digest>, tree_head: &SignedTreeHead) -> Result<(), Box<JournalFork>> {
    match own_root.filter(|own_root| *own_root != tree_head.root) {
        None => Ok(()),
        Some(expected) => Err(Box::new(JournalFork { expected, found: Box::new(tree_head.clone()) })),
    }
}

#[cfg(test)]
mod tests;
