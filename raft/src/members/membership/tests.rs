//! Tests of the rules for memberships: which entries a node accepts, and which step a leader makes
//! next.

use proptest::prelude::*;

use super::*;
use crate::log::config::LogId;

fn set(nodes: &[u64]) -> BTreeSet<u64> {
    nodes.iter().copied().collect()
}

fn seats(voters: &[u64], learners: &[u64]) -> Seats {
    Seats { voters: set(voters), learners: set(learners) }
}

fn membership(configurations: &[&[u64]], learners: &[u64]) -> Membership {
    let sets = configurations.iter().map(|it| set(it)).collect();
    Membership::new_with_defaults(sets, set(learners))
}

#[test]
fn a_promoted_node_replaces_no_voter_before_the_joint_step_ends() {
    let joint = membership(&[&[1, 3], &[1, 2, 3]], &[]);
    assert!(!is_in_every_majority(&membership(&[&[1, 3]], &[2]), 2));
    assert!(!is_in_every_majority(&joint, 2));
    assert!(is_in_every_majority(&joint, 1));
    assert!(is_in_every_majority(&membership(&[&[1, 2, 3]], &[]), 2));
}

#[test]
fn accepts_only_membership_steps_towards_the_roster() {
    let roster = seats(&[1, 2, 3], &[4]);
    type Row<'a> = (&'a [&'a [u64]], &'a [&'a [u64]], &'a [u64], bool);
    let rows: [Row<'_>; 20] = [
        // The first entry of a log equals the roster.
        (&[], &[&[1, 2, 3]], &[], true),
        (&[], &[&[1, 2, 9]], &[], false),
        (&[], &[&[1, 2], &[1, 2, 3]], &[], false),
        // The same voters, with learners of the roster.
        (&[&[1, 2, 3]], &[&[1, 2, 3]], &[], true),
        (&[&[1, 2, 3]], &[&[1, 2, 3]], &[4], true),
        (&[&[1, 2]], &[&[1, 2]], &[3], true),
        (&[&[1, 2, 3]], &[&[1, 2, 3]], &[9], false),
        // Other voters without a joint step.
        (&[&[1, 2, 3]], &[&[1, 2, 9]], &[], false),
        (&[&[1, 2]], &[&[1, 2, 3]], &[], false),
        // Joint steps: from the current voters, one node towards the roster.
        (&[&[1, 2]], &[&[1, 2], &[1, 2, 3]], &[], true),
        (&[&[1, 2, 3, 5]], &[&[1, 2, 3, 5], &[1, 2, 3]], &[], true),
        (&[&[1, 5, 6]], &[&[1, 5, 6], &[1, 2, 5, 6]], &[], true),
        (&[&[1, 2, 3]], &[&[1, 2, 3], &[1, 2]], &[], false),
        (&[&[1, 2, 3]], &[&[1, 2, 3], &[1, 2, 3, 4]], &[], false),
        (&[&[1, 2, 3]], &[&[1, 2, 3, 5], &[1, 2, 3]], &[], false),
        (&[&[1, 2, 4]], &[&[1, 2, 4], &[1, 2, 3]], &[], false),
        (&[&[7, 8, 9]], &[&[7, 8, 9], &[1, 2, 3]], &[], false),
        // A joint step ends with its own voters, and no other step begins before.
        (&[&[1, 2], &[1, 2, 3]], &[&[1, 2, 3]], &[], true),
        (&[&[1, 2], &[1, 2, 3]], &[&[1, 2]], &[], false),
        (&[&[1, 2], &[1, 2, 3]], &[&[1, 2, 3], &[1, 2, 3, 4]], &[], false),
    ];
    for (now, next, learners, passes) in rows {
        let (before, after) = (membership(now, &[]), membership(next, learners));
        assert_eq!(roster.permits(&before, &after), passes, "{now:?} {next:?} {learners:?}");
    }
    assert!(!roster.equals(&membership(&[&[1, 2], &[1, 2, 3]], &[])));
    assert!(!roster.equals(&membership(&[&[1, 2]], &[])));
    assert!(!roster.equals(&membership(&[&[1, 2, 3]], &[9])));
    assert!(roster.equals(&membership(&[&[1, 2, 3]], &[4])));
}

fn entry(index: u64, payload: EntryPayload<crate::log::batch::Batch, Membership>) -> Entry {
    Entry { log_id: LogId::new_term_index(3, index), payload }
}

#[test]
fn cuts_an_append_before_the_first_forbidden_membership() {
    let joint: &[&[u64]] = &[&[1, 2, 3], &[1, 2, 3, 4]];
    let entries = [
        entry(7, EntryPayload::Blank),
        entry(8, EntryPayload::Membership(membership(&[&[1, 2, 3]], &[]))),
        entry(9, EntryPayload::Membership(membership(joint, &[]))),
        entry(10, EntryPayload::Blank),
        entry(11, EntryPayload::Membership(membership(&[&[1, 2, 3, 4]], &[]))),
    ];
    let now = membership(&[&[1, 2, 3]], &[]);
    assert_eq!(seats(&[1, 2, 3], &[4]).accepted_count(&now, Some(6), &entries), 2);
    // Once the roster event is applied, the next step passes, and then its end.
    let promoted = seats(&[1, 2, 3, 4], &[]);
    assert_eq!(promoted.accepted_count(&now, Some(8), &entries[2..]), 3);
    // The end of a step also passes under a later roster, because the step must end.
    let later = seats(&[1, 2, 3], &[]);
    let during = membership(joint, &[]);
    assert_eq!(later.accepted_count(&during, Some(10), &entries[4..]), 1);
    assert_eq!(seats(&[7], &[]).accepted_count(&now, Some(6), &entries), 2);
}

/// A new leader sends entries from the middle of the log again. Applied entries were judged by the
/// roster of their time.
#[test]
fn does_not_check_applied_entries_again() {
    let entries = [entry(0, EntryPayload::Membership(membership(&[&[1, 2, 3]], &[])))];
    let (roster, now) = (seats(&[2, 3, 4], &[]), membership(&[&[2, 3, 4]], &[]));
    assert_eq!(roster.accepted_count(&now, Some(0), &entries), 1);
    assert_eq!(roster.accepted_count(&now, None, &entries), 0);
}

#[test]
fn finds_the_next_step() {
    use MembershipStep as S;
    let id = NodeId;
    type Row<'a> = (&'a [&'a [u64]], &'a [u64], (&'a [u64], &'a [u64]), &'a [u64], &'a [u64], MembershipStep);
    // Columns: membership and its learners; roster with voters and learners; nodes that caught up;
    // nodes with a new disk.
    let rows: [Row<'_>; 21] = [
        (&[], &[], (&[1, 2, 3], &[]), &[], &[], S::MatchesRoster),
        (&[&[1, 2, 3]], &[], (&[1, 2, 3], &[]), &[], &[], S::MatchesRoster),
        // Join, then Promote once the node has caught up.
        (&[&[1, 2, 3]], &[], (&[1, 2, 3], &[4]), &[], &[], S::AddLearner(id(4))),
        (&[&[1, 2, 3]], &[4], (&[1, 2, 3], &[4]), &[4], &[], S::MatchesRoster),
        (&[&[1, 2, 3]], &[4], (&[1, 2, 3, 4], &[]), &[], &[], S::AwaitCatchUp(id(4))),
        (&[&[1, 2, 3]], &[4], (&[1, 2, 3, 4], &[]), &[4], &[], S::Promote(id(4))),
        // A node was promoted before it received anything.
        (&[&[1, 2, 3]], &[], (&[1, 2, 3, 4], &[]), &[4], &[], S::AddLearner(id(4))),
        // Any leader that finds a joint step ends it, under any roster.
        (&[&[1, 2, 3], &[1, 2, 3, 4]], &[], (&[1, 2, 3], &[]), &[], &[], S::EndJointStep),
        // Removal: a voter leaves by a joint step, a learner at once.
        (&[&[1, 2, 3, 4]], &[], (&[2, 3, 4], &[]), &[], &[], S::Retire(id(1))),
        (&[&[1, 2, 3]], &[4], (&[1, 2, 3], &[]), &[4], &[], S::DropLearner(id(4))),
        // A node that rejoined stops voting, leaves the membership, and starts anew.
        (&[&[1, 2, 3]], &[], (&[1, 3], &[2]), &[2], &[2], S::Retire(id(2))),
        (&[&[1, 3]], &[], (&[1, 3], &[2]), &[], &[], S::AddLearner(id(2))),
        // A learner with a new disk also starts anew.
        (&[&[1, 2, 3]], &[4], (&[1, 2, 3], &[4]), &[4], &[4], S::DropLearner(id(4))),
        // The membership is several rosters behind. A replaced node stays until its replacement is
        // ready.
        (&[&[1, 2, 3]], &[4], (&[2, 3, 4], &[]), &[], &[], S::AwaitCatchUp(id(4))),
        (&[&[1, 2, 3]], &[4], (&[2, 3, 4], &[]), &[4], &[], S::Promote(id(4))),
        (&[&[1, 2, 3, 4]], &[5], (&[2, 3, 5], &[]), &[], &[], S::Retire(id(1))),
        // The leader, node 2, is replaced. Its replacement would accept nothing from it.
        (&[&[1, 2, 3]], &[4], (&[1, 3, 4], &[]), &[3], &[], S::HandOver),
        (&[&[1, 2, 3]], &[4], (&[1, 3, 4], &[]), &[], &[], S::AwaitCatchUp(id(4))),
        // The leader is removed. A voter that restarts would accept nothing from it either.
        (&[&[1, 2, 3, 4]], &[], (&[1, 3, 4], &[]), &[3], &[], S::HandOver),
        (&[&[1, 2, 3, 4], &[1, 3, 4]], &[], (&[1, 3, 4], &[]), &[3], &[], S::HandOver),
        // Removed nodes go first, because they may prevent a purge of the log.
        (&[&[1, 2, 3]], &[4, 9], (&[1, 2, 3, 4], &[]), &[4], &[], S::DropLearner(id(9))),
    ];
    for (number, (configurations, learners, (voters, waiting), caught_up, rejoined_nodes, step)) in
        rows.into_iter().enumerate()
    {
        let view = MembershipView {
            own_id: 2,
            seats: &seats(voters, waiting),
            membership: &membership(configurations, learners),
            caught_up: &set(caught_up),
            fully_caught_up: &set(caught_up),
            rejoined_nodes: &set(rejoined_nodes),
        };
        assert_eq!(view.next(), step, "row {number}");
    }
}

proptest! {
    /// From any membership to any roster: every step passes on a node with the same roster and
    /// changes at most one voter. The steps end at the roster.
    #[test]
    fn steps_lead_to_the_roster_and_each_of_them_passes(
        first in prop::collection::btree_set(1u64..8, 1..6),
        present in prop::collection::btree_set(1u64..8, 0..7),
        voters in prop::collection::btree_set(1u64..8, 1..6),
        learners in prop::collection::btree_set(1u64..8, 0..4),
        leader in 1u64..8,
    ) {
        prop_assume!(!voters.is_disjoint(&first));
        let roster = Seats { learners: learners.difference(&voters).copied().collect(), voters };
        let all_nodes: BTreeSet<u64> = (1..8).collect();
        let mut own_id = leader;
        let mut now = Membership::new_with_defaults(vec![first.clone()], present);
        for _ in 0..40 {
            // A node that joins accepts only leaders of its roster.
            let caught_up = if roster.all().contains(&own_id) { &all_nodes } else { &first };
            let view = MembershipView {
                own_id,
                seats: &roster,
                membership: &now,
                caught_up,
                fully_caught_up: &all_nodes,
                rejoined_nodes: &BTreeSet::new(),
            };
            let step = view.next();
            if step == MembershipStep::MatchesRoster {
                break;
            }
            if step == MembershipStep::HandOver {
                let mut fully_caught_up = roster.voters.intersection(&first);
                own_id = *fully_caught_up.next().expect("one of them stays");
            }
            let next = step.membership_after(&now);
            prop_assert!(roster.permits(&now, &next), "{step}: {now} {next}");
            now = next;
        }
        prop_assert!(roster.equals(&now), "{now}");
        prop_assert_eq!(nodes(&now), roster.all());
    }
}
