//! `vote_monotone`: a Raft vote on disk never goes back, and a node votes for one candidate in a term (Raft
//! §3.3).
//!
//! In one term, only a vote for the elected candidate may replace another vote. A crash may keep or lose a write
//! that the disk has not acknowledged, so only acknowledged votes count.
//!
//! A disk that was replaced by an older or an empty one casts no vote until its node may return as a learner.
//! After that, these rules apply:
//!
//! - Each later vote must be above the last leader that the node followed before. A majority remembers that
//!   leader.
//! - An earlier vote for a mere candidate may be lost with the disk. A majority has the journal's entry about
//!   the node's return, and elects no candidate without it.
//! - Storing the current leader does not count as casting a vote, and neither does storing the term in which the new
//!   disk begins. That term may be low, because a node with a new disk asks the nodes of the first roster, which may
//!   have left.

use super::Invariant;
use crate::observations::{DiskEvent, RunObservations, VoteSeen};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "vote_monotone",
    statement: "a stored vote never goes back, not even in a power loss, and a replaced disk casts none",
    reason: "Raft 3.3",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    observed
        .disks
        .iter()
        .try_for_each(|(node, events)| check_disk(events).map_err(|what| format!("node {node}: {what}")))
}

fn check_disk(events: &[DiskEvent]) -> Result<(), String> {
    let (mut last_vote, mut last_leader): (Option<VoteSeen>, Option<VoteSeen>) = (None, None);
    let mut is_replaced = false;
    let mut may_vote = false;
    let mut has_voted_since_replacement = false;
    for event in events {
        match event {
            DiskEvent::Replaced => {
                is_replaced = true;
                last_vote = last_leader;
            }
            DiskEvent::MayRejoin => may_vote = true,
            DiskEvent::Voted(vote) if is_replaced && !may_vote => {
                return Err(format!("a replaced disk cast {vote:?}"));
            }
            // These cast no vote: a replaced disk stores the current leader, or the term in which it begins.
            DiskEvent::Voted(vote)
                if is_replaced && (vote.committed || vote.candidate.is_none() && !has_voted_since_replacement) => {}
            DiskEvent::Voted(vote) => {
                check_next_vote(last_vote, Some(*vote))?;
                has_voted_since_replacement = is_replaced;
                last_vote = Some(*vote);
                if vote.committed {
                    last_leader = last_vote;
                }
            }
            DiskEvent::Opened { vote, .. } if !is_replaced => {
                check_next_vote(last_vote, *vote)?;
                last_vote = *vote;
            }
            _ => {}
        }
    }
    Ok(())
}

/// Checks that `after` may follow `before` on one disk. It must have a higher term, or be committed in the same term
/// while `before` was not. Otherwise term and flag must be equal, and a chosen candidate must not change.
fn check_next_vote(before: Option<VoteSeen>, after: Option<VoteSeen>) -> Result<(), String> {
    let Some(before) = before else { return Ok(()) };
    let Some(after) = after else {
        return Err(format!("the disk no longer has {before:?}"));
    };
    let is_same_candidate = after.candidate == before.candidate || before.candidate.is_none();
    let (old, new) = ((before.term, before.committed), (after.term, after.committed));
    if new > old || (new == old && is_same_candidate) {
        Ok(())
    } else {
        Err(format!("vote {before:?} was followed by {after:?}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vote(term: u64, candidate: u64, committed: bool) -> VoteSeen {
        VoteSeen { term, candidate: Some(candidate), committed }
    }

    fn verdict(events: Vec<DiskEvent>) -> Result<(), String> {
        let mut observed = RunObservations::default();
        observed.disks.insert(1, events);
        check(&observed)
    }

    #[test]
    fn accepts_later_votes_and_the_winner_of_the_term() {
        let found = DiskEvent::Opened { vote: Some(vote(4, 2, true)), applied: None };
        let cast = [vote(3, 1, false), vote(3, 2, true), vote(4, 2, false), vote(4, 2, true)];
        let mut events: Vec<DiskEvent> = cast.into_iter().map(DiskEvent::Voted).collect();
        events.push(found);
        assert_eq!(verdict(events), Ok(()));
    }

    #[test]
    fn rejects_a_second_vote_in_one_term() {
        let events = [vote(3, 1, false), vote(3, 2, false)].map(DiskEvent::Voted);
        assert!(verdict(events.to_vec()).is_err());
        let events = [vote(3, 1, true), vote(3, 2, true)].map(DiskEvent::Voted);
        assert!(verdict(events.to_vec()).is_err());
    }

    #[test]
    fn rejects_a_vote_that_a_crash_removed() {
        for vote_found in [None, Some(vote(2, 1, true))] {
            let found = DiskEvent::Opened { vote: vote_found, applied: None };
            assert!(verdict(vec![DiskEvent::Voted(vote(3, 1, false)), found]).is_err());
        }
    }

    #[test]
    fn rejects_a_vote_of_a_replaced_disk() {
        let opened = DiskEvent::Opened { vote: None, applied: None };
        let mut events = vec![DiskEvent::Voted(vote(3, 1, false)), DiskEvent::Replaced, opened];
        assert_eq!(verdict(events.clone()), Ok(()));
        events.push(DiskEvent::Voted(vote(9, 1, false)));
        assert!(verdict(events).is_err());
    }

    #[test]
    fn rejects_a_returned_node_that_votes_below_its_last_leader() {
        let again = |next| {
            verdict(vec![
                DiskEvent::Voted(vote(3, 3, true)),
                DiskEvent::Voted(vote(7, 2, false)),
                DiskEvent::Replaced,
                DiskEvent::MayRejoin,
                DiskEvent::Voted(vote(2, 1, true)),
                DiskEvent::Voted(next),
            ])
        };
        let begins_in_term_1 = VoteSeen { candidate: None, ..vote(1, 0, false) };
        assert_eq!(again(begins_in_term_1), Ok(()));
        assert_eq!(again(vote(4, 2, false)), Ok(()));
        assert!(again(vote(3, 2, false)).is_err());
    }
}
