//! `one_history_is_signed`: all nodes and witnesses sign tree heads of one and the same history.
//!
//! The check reads the disks of honest processes. So it does not see what a hostile leader signs in secret.

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "one_history_is_signed",
    statement: "all heads of one size that nodes and witnesses sign have the same root",
    reason: "a receipt must mean the same to every reader",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let mut heads = observed.heads.iter();
    match heads.find(|(_, roots)| roots.len() > 1) {
        None => Ok(()),
        Some((size, roots)) => Err(format!("heads of size {size} have different roots: {roots:?}")),
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;

    #[test]
    fn rejects_a_witness_of_another_history() {
        let (one, other) = (Digest::of(b"one"), Digest::of(b"other"));
        let mut observed = RunObservations::default();
        for (size, root, who) in [(4, one, "n1"), (4, one, "va"), (5, other, "n1")] {
            observed.sign(size, root, who);
        }
        assert_eq!(check(&observed), Ok(()));
        observed.sign(5, one, "vd");
        assert!(check(&observed).is_err());
    }
}
