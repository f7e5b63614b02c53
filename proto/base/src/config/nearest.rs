//! Finds the most similar word, for suggestions in error messages.

use strsim::osa_distance;

/// Returns the candidate most similar to `word`. Returns `None` if no candidate is close enough: the edit distance may
/// be a third of the longer word's length, and two edits are always allowed.
pub fn nearest<'a>(word: &str, candidates: &[&'a str]) -> Option<&'a str> {
    candidates
        .iter()
        .map(|candidate| (osa_distance(word, candidate), *candidate))
        .filter(|(edits, candidate)| *edits <= (word.len().max(candidate.len()) / 3).max(2))
        .min()
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_only_similar_keys() {
        let keys = ["address", "certificate", "diagnostics"];
        assert_eq!(nearest("adress", &keys), Some("address"));
        assert_eq!(nearest("certifcate", &keys), Some("certificate"));
        assert_eq!(nearest("colour", &keys), None);
    }
}
