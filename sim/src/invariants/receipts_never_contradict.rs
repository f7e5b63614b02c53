//! `receipts_never_contradict`: every receipt verifies, and receipts agree with each other and with the
//! journal.
//!
//! Two tree heads of one size have the same root. Two receipts of one position have the same leaf, which is the leaf
//! that the nodes have written there.

use std::collections::BTreeMap;

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "receipts_never_contradict",
    statement: "every receipt verifies offline; receipts agree with each other and with the journal",
    reason: "a receipt must prove what is in the journal",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let mut roots = BTreeMap::new();
    let mut leaves = BTreeMap::new();
    for receipt in &observed.receipts {
        let position = receipt.position;
        if let Err(why) = &receipt.verified {
            return Err(format!("the receipt of {position} does not verify: {why}"));
        }
        if *roots.entry(receipt.size).or_insert(receipt.root) != receipt.root {
            return Err(format!("two receipts of size {} have different roots", receipt.size));
        }
        if *leaves.entry(position).or_insert(receipt.leaf) != receipt.leaf {
            return Err(format!("two receipts for position {position} have different leaves"));
        }
        let written = observed.leaves.get(&position);
        if !written.is_some_and(|leaves| leaves.contains_key(&receipt.leaf)) {
            return Err(format!("no node wrote the leaf that the receipt for {position} contains"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;
    use crate::observations::ReceiptSeen;

    fn observed() -> RunObservations {
        let mut observed = RunObservations::default();
        for position in 0..4_u64 {
            let leaf = Digest::of(&position.to_be_bytes());
            RunObservations::observe(&mut observed.leaves, position, leaf, 1);
            let (size, root, verified) = (4, Digest::of(b"root"), Ok(()));
            observed.receipts.push(ReceiptSeen { position, leaf, size, root, verified });
        }
        observed
    }

    #[test]
    fn accepts_receipts_of_one_tree() {
        assert_eq!(check(&observed()), Ok(()));
    }

    #[test]
    fn rejects_each_kind_of_contradiction() {
        let changes: [fn(&mut ReceiptSeen); 4] = [
            |it| it.verified = Err("bad".into()),
            |it| it.root = Digest::of(b"fork"),
            |it| it.position = 2,
            |it| it.leaf = Digest::of(b"never written"),
        ];
        for change in changes {
            let mut observed = observed();
            change(&mut observed.receipts[3]);
            assert!(check(&observed).is_err());
        }
    }
}
