//! Recognises known causes in the reasons and notes that nodes, the sentinel and the journal report only as text.
//!
//! The client uses the result to explain a failed intent or an unhealthy node. Released builds write these texts, so
//! the phrases here must keep matching them.

use redlatch_types::Refusal;

use crate::failure::FailureCause;

/// Finds the cause in the sentinel's reason for a verdict, or in the stored reason of a withdrawal. If the reason
/// contains several of the phrases, the first phrase in the list decides.
pub(crate) fn cause_in(reason: &str) -> Option<FailureCause> {
    let by_own_words = |cause: FailureCause| (cause.words(), cause);
    let phrases = [
        ("is in a forbidden resource", FailureCause::ResourceForbidden),
        ("is not in an allowed resource", FailureCause::ResourceForbidden),
        by_own_words(FailureCause::Stopped),
        ("RED covers the intent", FailureCause::Stopped),
        by_own_words(FailureCause::EpochEnded),
        ("an epoch that has ended", FailureCause::EpochEnded),
        by_own_words(FailureCause::BranchMoved),
        by_own_words(FailureCause::AlreadyLanded),
        by_own_words(FailureCause::CanarySpent),
        by_own_words(FailureCause::GrantEnded),
        by_own_words(FailureCause::Reserved),
        ("pieces of evidence", FailureCause::EvidenceMissing),
        (" has more than ", FailureCause::RateLimited),
        by_own_words(FailureCause::GreenWithheld),
        by_own_words(FailureCause::SentinelSilent),
        by_own_words(FailureCause::StopPathUntested),
        by_own_words(FailureCause::VerifiersOffline),
        by_own_words(FailureCause::ReceiptsMissing),
    ];
    phrases.into_iter().find(|(phrase, _)| reason.contains(phrase)).map(|(_, cause)| cause)
}

/// The refusal code in a reason, if it has one.
pub(crate) fn refusal_in(reason: &str) -> Option<Refusal> {
    let mut words = reason.split(' ').map(|it| it.trim_end_matches(':'));
    words.find_map(|it| it.parse().ok())
}

/// Whether a leader's notes about an intent name this refusal.
pub(crate) fn notes_name(notes: &[String], refusal: Refusal) -> bool {
    notes.iter().any(|note| note.contains(refusal.code()))
}

/// Whether a node's note about its disk says that the node accepts only stops.
pub(crate) fn is_disk_full(note: &str) -> bool {
    note.starts_with("disk full")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_cause_in_the_texts_of_released_builds() {
        for (reason, cause) in [
            ("frozen under an epoch that has ended", Some(FailureCause::EpochEnded)),
            ("refused: stale_head: Cause: the branch has moved on to 1a2b.", Some(FailureCause::BranchMoved)),
            ("Cause: the sentinel withholds GREEN: a has more than 3 intents", Some(FailureCause::RateLimited)),
            ("Cause: the sentinel withholds GREEN: too early.", Some(FailureCause::GreenWithheld)),
            ("no longer wanted", None),
        ] {
            assert_eq!(cause_in(reason), cause, "{reason}");
        }
    }
}
