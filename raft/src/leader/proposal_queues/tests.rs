//! Tests of the queues: order of classes, limits, and callers that give up.

use futures::FutureExt;
use redlatch_types::Refusal;

use super::*;

fn queues() -> Queues {
    Queues::new(ProposerLimits { client_commands_max: 3, client_bytes_max: 1_000 })
}

fn admit(queues: &Queues, class: Class, tag: u8) -> Ticket {
    queues.admit(class, vec![tag]).expect("the queue must have room")
}

fn commands(queues: &Queues, clients: ClientCommands, tick: Option<Vec<u8>>) -> Vec<Vec<u8>> {
    let tick_bytes = tick.as_ref().map_or(0, Vec::len);
    let (commands, _) = queues.next(clients, tick_bytes).ordered(tick);
    commands.into_iter().map(|it| it.bytes).collect()
}

#[test]
fn puts_commands_of_a_stop_before_the_tick_and_client_commands() {
    let queues = queues();
    let _tickets =
        [admit(&queues, Class::Client, 4), admit(&queues, Class::Safety, 2), admit(&queues, Class::Client, 5)];
    let batch = commands(&queues, ClientCommands::Include, Some(vec![3]));
    assert_eq!(batch, vec![vec![2], vec![3], vec![4], vec![5]]);
}

#[test]
fn the_entry_of_a_red_contains_neither_tick_nor_client_commands() {
    let queues = queues();
    let _tickets = [admit(&queues, Class::Client, 4), admit(&queues, Class::Safety, 2), admit(&queues, Class::Red, 1)];
    let next = || commands(&queues, ClientCommands::Include, Some(vec![3]));
    assert_eq!(next(), vec![vec![1], vec![2]]);
    assert_eq!(next(), vec![vec![3], vec![4]]);
}

#[test]
fn reds_may_use_one_entry_more_than_other_commands() {
    let queues = queues();
    let _others = [admit(&queues, Class::Client, 4), admit(&queues, Class::Safety, 2)];
    assert_eq!(queues.free_entry(0), Some(FreeEntry::ForAll));
    assert_eq!(queues.free_entry(1), None);
    let _red = admit(&queues, Class::Red, 1);
    assert_eq!(queues.free_entry(1), Some(FreeEntry::ForRed));
    assert_eq!(queues.free_entry(2), None);
}

#[test]
fn only_client_commands_wait_for_a_tick() {
    let queues = queues();
    let _tickets = [admit(&queues, Class::Client, 4), admit(&queues, Class::Safety, 2), admit(&queues, Class::Red, 1)];
    assert_eq!(commands(&queues, ClientCommands::Wait, None), vec![vec![1], vec![2]]);
    assert_eq!(commands(&queues, ClientCommands::Wait, None), Vec::<Vec<u8>>::new());
    assert_eq!(queues.lengths().client, 1);
}

#[test]
fn limits_client_commands_but_not_reds() {
    let queues = queues();
    let _tickets: Vec<_> = (0..3).map(|tag| admit(&queues, Class::Client, tag)).collect();
    let refused = queues.admit(Class::Client, vec![9]).map(drop);
    assert_eq!(refused, Err(ProposeError::LimitExceeded));
    let _reds: Vec<_> = (0..100).map(|tag| admit(&queues, Class::Red, tag)).collect();
    assert_eq!(commands(&queues, ClientCommands::Include, None).len(), 100);
    assert_eq!(commands(&queues, ClientCommands::Include, None).len(), 3);
}

#[test]
fn refuses_client_commands_above_the_byte_limit() {
    let queues = queues();
    let admit = |bytes| queues.admit(Class::Client, vec![0; bytes]).map(drop);
    assert_eq!(admit(600), Ok(()));
    assert_eq!(admit(401), Err(ProposeError::LimitExceeded));
    assert_eq!(admit(400), Ok(()));
    // Commands that leave the queue make room again.
    assert_eq!(commands(&queues, ClientCommands::Include, None).len(), 2);
    assert_eq!(admit(1_000), Ok(()));
}

#[test]
fn refuses_a_command_that_is_too_long() {
    let too_long = vec![0; COMMAND_BYTES_MAX + 1];
    let refused = queues().admit(Class::Safety, too_long).map(drop);
    assert_eq!(refused, Err(ProposeError::LimitExceeded));
}

#[test]
fn other_commands_wait_if_reds_fill_a_batch() {
    let queues = queues();
    let _client = admit(&queues, Class::Client, 7);
    let _reds: Vec<_> = (0..BATCH_COMMANDS_MAX).map(|_| admit(&queues, Class::Red, 1)).collect();
    let segments = queues.next(ClientCommands::Include, 1);
    assert!(!segments.tick, "a batch full of REDs must have no room for the tick");
    let (batch, _) = segments.ordered(None);
    assert_eq!(batch.len(), BATCH_COMMANDS_MAX);
    assert_eq!(commands(&queues, ClientCommands::Include, Some(vec![3])), vec![vec![3], vec![7]]);
}

#[test]
fn a_timeout_is_certain_only_while_the_command_waits() {
    let queues = queues();
    let waiting = admit(&queues, Class::Client, 1);
    assert_eq!(waiting.give_up(), ProposeError::Unavailable);
    assert_eq!(
        commands(&queues, ClientCommands::Include, None),
        Vec::<Vec<u8>>::new(),
        "an abandoned command must not be proposed"
    );

    let taken = admit(&queues, Class::Client, 2);
    assert_eq!(commands(&queues, ClientCommands::Include, None), vec![vec![2]]);
    assert_eq!(taken.give_up(), ProposeError::Indeterminate);
}

#[test]
fn each_caller_gets_its_own_outcome() {
    let queues = queues();
    drop(admit(&queues, Class::Safety, 1));
    let mut second = admit(&queues, Class::Client, 2);
    let segments = queues.next(ClientCommands::Include, 1);
    let (_, waiting) = segments.ordered(Some(vec![3]));
    let outcome = |refusal| Outcome { events: vec![], reply: Err(refusal) };
    let applied = AppliedEntry {
        entry: EntryId { term: 1, leader: 1, index: 9 },
        outcomes: vec![outcome(Refusal::RedLatched), outcome(Refusal::TimeStale), outcome(Refusal::Expired)],
        positions: vec![3..3, 3..3, 3..3],
        size: 3,
    };
    answer(waiting, applied);
    let second = second
        .outcome()
        .now_or_never()
        .expect("the caller must have an answer")
        .expect("the command must be committed");
    assert_eq!(second.outcome.reply, Err(Refusal::Expired));
    assert_eq!(second.entry.index, 9);
}

#[test]
fn refuses_waiting_commands_when_the_node_does_not_lead() {
    let queues = queues();
    let mut red = admit(&queues, Class::Red, 1);
    let mut client = admit(&queues, Class::Client, 2);
    let leader = Some(NodeId(3));
    queues.refuse(&[Class::Red, Class::Client], ProposeError::NotLeader { leader });
    for ticket in [&mut red, &mut client] {
        let answer = ticket.outcome().now_or_never().expect("the caller must have an answer");
        assert_eq!(answer, Err(ProposeError::NotLeader { leader }));
    }
}

#[test]
fn an_entry_holds_a_limited_number_of_client_commands() {
    let queues = Queues::new(ProposerLimits::default());
    let _tickets: Vec<_> = (0..=CLIENT_COMMANDS_MAX).map(|_| admit(&queues, Class::Client, 1)).collect();
    let next = || commands(&queues, ClientCommands::Include, None).len();
    assert_eq!([next(), next()], [CLIENT_COMMANDS_MAX, 1]);
}

#[test]
fn abandoned_commands_take_no_room_in_a_batch() {
    let queues = Queues::new(ProposerLimits::default());
    for _ in 0..CLIENT_COMMANDS_MAX {
        let abandoned = admit(&queues, Class::Client, 1);
        assert_eq!(abandoned.give_up(), ProposeError::Unavailable);
    }
    let _live = admit(&queues, Class::Client, 2);
    assert_eq!(commands(&queues, ClientCommands::Include, None), vec![vec![2]]);
}

/// Queues after an entry with the commands of this many clients.
fn after_entry_of(clients: usize) -> Queues {
    let queues = Queues::new(ProposerLimits::default());
    assert_eq!(next_entry_after(&queues, clients), clients);
    queues
}

/// Adds client commands. Returns the number of commands in the next entry.
fn next_entry_after(queues: &Queues, more: usize) -> usize {
    for _ in 0..more {
        admit(queues, Class::Client, 4);
    }
    commands(queues, ClientCommands::Include, None).len()
}

#[test]
fn an_entry_waits_for_half_of_the_busy_clients() {
    let queues = after_entry_of(20);
    assert!(queues.begin_group());
    assert_eq!(next_entry_after(&queues, 9), 0);
    assert_eq!(next_entry_after(&queues, 1), 10);
}

#[test]
fn three_clients_never_wait_for_a_group() {
    let queues = after_entry_of(3);
    assert!(!queues.begin_group());
    assert_eq!(next_entry_after(&queues, 1), 1);
}

#[test]
fn a_stop_never_waits_for_a_group_and_never_prolongs_the_wait() {
    let queues = after_entry_of(20);
    assert!(queues.begin_group());
    for class in [Class::Red, Class::Safety] {
        admit(&queues, class, 1);
        assert_eq!(next_entry_after(&queues, 1), 1, "{class:?}");
        assert!(!queues.begin_group(), "{class:?}");
    }
}

#[test]
fn the_last_client_soon_stops_waiting_for_the_others() {
    let queues = after_entry_of(CLIENT_COMMANDS_MAX);
    let mut timeouts = 0;
    while queues.begin_group() {
        assert_eq!(next_entry_after(&queues, 1), 0);
        queues.give_up_group();
        assert_eq!(next_entry_after(&queues, 0), 1);
        timeouts += 1;
    }
    assert_eq!(timeouts, CLIENT_COMMANDS_MAX.ilog2() - 2);
}

#[test]
fn wakes_the_proposer_at_both_ends_of_a_group_and_for_each_red() {
    let queues = after_entry_of(8);
    assert!(queues.begin_group());
    let is_woken = || queues.filled.notified().now_or_never().is_some();
    assert!(is_woken(), "by the first entry");
    let wakes = |class| {
        admit(&queues, class, 1);
        is_woken()
    };
    assert_eq!([Class::Client; 2].map(wakes), [true, false]);
    assert!(wakes(Class::Red));
    assert_eq!([Class::Client; 2].map(wakes), [false, true]);
}
