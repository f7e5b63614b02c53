//! `replaced_keys_are_void`: an act of the root names each key that it replaces, and no later leaf has a vote, GREEN,
//! RED or other record that such a key has signed.

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "replaced_keys_are_void",
    statement: "the root names each key that it replaces, and that key counts only for earlier leaves",
    reason: "a lost server may return, or a thief may have its keys",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let replacements = &observed.journal.replacements;
    for (acted_at, act) in &replacements.acts {
        if !act.old_keys.is_subset(&act.stated_keys) {
            return Err(format!("the act at {acted_at} replaces a key that it does not name"));
        }
        let mut signers = replacements.signers.iter();
        if let Some((position, key)) = signers.find(|(at, key)| at > acted_at && act.old_keys.contains(key)) {
            return Err(format!("the leaf at {position} counts {key}, which the act at {acted_at} has replaced"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::PublicKey;

    use super::*;
    use crate::replacement::Replaced;

    #[test]
    fn rejects_a_replaced_key_only_after_the_act() {
        let key = PublicKey([1; 32]);
        let mut observed = RunObservations::default();
        let act = Replaced { old_keys: [key].into(), stated_keys: [key].into(), ..Replaced::default() };
        observed.journal.replacements.acts.insert(5, act);
        observed.journal.replacements.signers.insert((4, key));
        assert_eq!(check(&observed), Ok(()));
        observed.journal.replacements.signers.insert((6, key));
        assert!(check(&observed).is_err());
    }
}
