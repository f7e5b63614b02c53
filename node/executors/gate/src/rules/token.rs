//! Fencing: for each ref, the gate accepts only a token that is greater than the last one.
//!
//! A token is the number of a commit marker, which the journal issues for each committed intent.
//! After a loss of the journal, a recovery begins a new history with a greater number. The markers
//! of the new history have higher numbers than all earlier markers, and the earlier markers permit
//! nothing any more.

use minicbor::{Decode, Encode};
use redlatch_types::{Bytes, IntentDigest, MarkerNumber};

use crate::planted::Bug;
use crate::refusal::GateRefusal;

/// A fencing token, ordered by history and then by marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(map)]
pub struct FencingToken {
    /// Number of the journal's history. A restore raises it.
    #[n(0)]
    pub history: u64,
    /// Number of the marker in that history.
    #[n(1)]
    pub marker: MarkerNumber,
}

/// An accepted token with the one move that it authorizes.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct AcceptedMove {
    /// The token. No later move of this ref may have a smaller one.
    #[n(0)]
    pub token: FencingToken,
    /// The intent that authorizes the move.
    #[n(1)]
    pub intent: IntentDigest,
    /// Object id before the move.
    #[n(2)]
    pub old: Bytes,
    /// Object id after the move.
    #[n(3)]
    pub new: Bytes,
}

/// Checks that the journal has issued this marker in its current history, whose numbers begin at
/// `first_number`. A receipt cannot show this: the current history still contains earlier markers, and
/// the nodes prove those markers with its signed tree heads too.
///
/// # Errors
/// [`GateRefusal::EndedHistory`] for a marker of an earlier history. A lost part of that history may
/// have used its permission already.
pub fn check_history(marker: MarkerNumber, first_number: u64) -> Result<(), GateRefusal> {
    if marker.0 >= first_number || Bug::EarlierHistoryPermits.planted() {
        Ok(())
    } else {
        Err(GateRefusal::EndedHistory)
    }
}

/// Checks whether `next` may follow `last` while the ref has the commit `tip`. Accepts an equal
/// token only for a retry of the same move, if the ref has not moved yet.
///
/// # Errors
/// [`GateRefusal::InvalidToken`] for a number that no journal issues. [`GateRefusal::StaleToken`] for any
/// other token that is not greater.
pub fn check_token(last: Option<&AcceptedMove>, next: &AcceptedMove, tip: &[u8]) -> Result<(), GateRefusal> {
    // Markers count from 1. No marker can be greater than `u64::MAX`, so accepting that number would
    // block the ref for ever.
    if next.token.marker.0 == 0 || next.token.marker.0 == u64::MAX {
        return Err(GateRefusal::InvalidToken);
    }
    match last {
        None => Ok(()),
        Some(last) if next.token > last.token => Ok(()),
        Some(last) if next == last && next.old.0 == tip => Ok(()),
        Some(_) => Err(GateRefusal::StaleToken),
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;

    fn accepted_move(history: u64, marker: u64) -> AcceptedMove {
        AcceptedMove {
            token: FencingToken { history, marker: MarkerNumber(marker) },
            intent: IntentDigest(Digest::of(&marker.to_be_bytes())),
            old: Bytes(vec![1; 20]),
            new: Bytes(vec![2; 20]),
        }
    }

    #[test]
    fn accepts_only_a_greater_token() {
        let last = accepted_move(1, 7);
        let table = [
            (0, 0, Err(GateRefusal::InvalidToken)),
            (1, 0, Err(GateRefusal::InvalidToken)),
            (1, 1, Err(GateRefusal::StaleToken)),
            (1, 6, Err(GateRefusal::StaleToken)),
            (1, 8, Ok(())),
            (1, u64::MAX - 1, Ok(())),
            (1, u64::MAX, Err(GateRefusal::InvalidToken)),
            (0, 8, Err(GateRefusal::StaleToken)),
            (0, u64::MAX - 1, Err(GateRefusal::StaleToken)),
            (2, 1, Ok(())),
            (2, 0, Err(GateRefusal::InvalidToken)),
        ];
        for (history, marker, expected) in table {
            let next = accepted_move(history, marker);
            assert_eq!(check_token(Some(&last), &next, &[1; 20]), expected, "{history} {marker}");
        }
        assert_eq!(check_token(None, &accepted_move(0, 1), &[]), Ok(()));
        assert_eq!(check_token(None, &accepted_move(0, 0), &[]), Err(GateRefusal::InvalidToken));
    }

    #[test]
    fn refuses_markers_of_an_earlier_history() {
        let check = |marker, first_number| check_history(MarkerNumber(marker), first_number);
        assert_eq!(check(1, 0), Ok(()));
        assert_eq!(check(1_001, 1_001), Ok(()));
        assert_eq!(check(1_000, 1_001), Err(GateRefusal::EndedHistory));
        let _planted = Bug::EarlierHistoryPermits.plant();
        assert_eq!(check(1_000, 1_001), Ok(()));
    }

    #[test]
    fn accepts_an_equal_token_only_for_the_same_move_of_an_unchanged_ref() {
        let last = accepted_move(1, 7);
        assert_eq!(check_token(Some(&last), &last, &[1; 20]), Ok(()));
        assert_eq!(check_token(Some(&last), &last, &[2; 20]), Err(GateRefusal::StaleToken));
        type Change = fn(&mut AcceptedMove);
        let changes: [Change; 3] = [
            |it| it.intent = IntentDigest(Digest::ZERO),
            |it| it.old = Bytes(vec![]),
            |it| it.new = Bytes(vec![3; 20]),
        ];
        for change in changes {
            let mut other = last.clone();
            change(&mut other);
            assert_eq!(check_token(Some(&last), &other, &other.old.0), Err(GateRefusal::StaleToken));
        }
    }
}
