//! Derives the outcome of a claimed move from the commit that the ref has now.
//!
//! A gate claims a move in the journal before git moves the ref, and must later report the outcome.

use redlatch_types::records::OutcomeKind;

use crate::planted::Bug;

/// Whether the push that was let through can still move the ref.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PushLiveness {
    /// The process runs, or its state is unknown.
    MayStillMove,
    /// The process has exited.
    Gone,
}

/// Returns the outcome of a move from `old` to `new` if the ref has the commit `tip`. Empty bytes
/// mean that the ref does not exist. Returns `None` while the push can still move the ref.
pub fn outcome_of(old: &[u8], new: &[u8], tip: &[u8], pusher: PushLiveness) -> Option<OutcomeKind> {
    if tip == new {
        return Some(OutcomeKind::Done);
    }
    if pusher == PushLiveness::MayStillMove && !Bug::PushThoughtGone.planted() {
        return None;
    }
    Some(if tip == old {
        OutcomeKind::Failed
    } else {
        // Another process moved the ref without the gate, perhaps after this push had moved it.
        OutcomeKind::OutcomeUnknown
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_only_outcomes_that_the_ref_shows() {
        let (old, new, other) = (&[1; 20], &[2; 20], &[3; 20]);
        let table: [(&[u8], PushLiveness, Option<OutcomeKind>); 7] = [
            (new, PushLiveness::Gone, Some(OutcomeKind::Done)),
            (new, PushLiveness::MayStillMove, Some(OutcomeKind::Done)),
            (old, PushLiveness::Gone, Some(OutcomeKind::Failed)),
            (old, PushLiveness::MayStillMove, None),
            (other, PushLiveness::Gone, Some(OutcomeKind::OutcomeUnknown)),
            (other, PushLiveness::MayStillMove, None),
            (&[], PushLiveness::Gone, Some(OutcomeKind::OutcomeUnknown)),
        ];
        for (tip, pusher, expected) in table {
            assert_eq!(outcome_of(old, new, tip, pusher), expected, "{tip:?} {pusher:?}");
        }
        assert_eq!(outcome_of(&[], new, &[], PushLiveness::Gone), Some(OutcomeKind::Failed));
    }
}
