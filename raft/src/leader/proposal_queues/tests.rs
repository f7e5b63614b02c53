//! Tests of the queues: order of classes, limits, and callers that give up.

use futures::FutureExt;
use redlatch_types::Refusal;

use super::*;

fn queues() -> ProposalQueues {
    ProposalQueues::new(ProposerLimits { client_commands_max: 3, client_bytes_max: 1_000 })
}

fn enqueue(queues: &ProposalQueues, class: CommandClass, tag: u8) -> ProposalTicket {
    queues.enqueue(class, vec![tag]).expect("the queue must have room")
}

fn commands(queues: &ProposalQueues, clients: ClientCommands, tick: Option<Vec<u8>>) -> Vec<Vec<u8>> {
    let tick_bytes = tick.as_ref().map_or(0, Vec::len);
    let commands = queues.next(clients, tick_bytes).ordered(tick).commands;
    commands.into_iter().map(|it| it.bytes).collect()
}

#[test]
fn puts_commands_of_a_stop_before_the_tick_and_client_commands() {
    let queues = queues();
    let _tickets = [
        enqueue(&queues, CommandClass::Client, 4),
        enqueue(&queues, CommandClass::Safety, 2),
        enqueue(&queues, CommandClass::Client, 5),
    ];
    let batch = commands(&queues, ClientCommands::Include, Some(vec![3]));
    assert_eq!(batch, vec![vec![2], vec![3], vec![4], vec![5]]);
}

#[test]
fn the_entry_of_a_red_contains_neither_tick_nor_client_commands() {
    let queues = queues();
    let _tickets = [
        enqueue(&queues, CommandClass::Client, 4),
        enqueue(&queues, CommandClass::Safety, 2),
        enqueue(&queues, CommandClass::Red, 1),
    ];
    let next = || commands(&queues, ClientCommands::Include, Some(vec![3]));
    assert_eq!(next(), vec![vec![1], vec![2]]);
    assert_eq!(next(), vec![vec![3], vec![4]]);
}

#[test]
fn reds_may_use_one_entry_more_than_other_commands() {
    let queues = queues();
    let _others = [enqueue(&queues, CommandClass::Client, 4), enqueue(&queues, CommandClass::Safety, 2)];
    assert_eq!(queues.free_entry(0), Some(FreeEntry::ForAll));
    assert_eq!(queues.free_entry(1), None);
    let _red = enqueue(&queues, CommandClass::Red, 1);
    assert_eq!(queues.free_entry(1), Some(FreeEntry::ForRed));
    assert_eq!(queues.free_entry(2), None);
}

#[test]
fn only_client_commands_wait_for_a_tick() {
    let queues = queues();
    let _tickets = [
        enqueue(&queues, CommandClass::Client, 4),
        enqueue(&queues, CommandClass::Safety, 2),
        enqueue(&queues, CommandClass::Red, 1),
    ];
    assert_eq!(commands(&queues, ClientCommands::Wait, None), vec![vec![1], vec![2]]);
    assert_eq!(commands(&queues, ClientCommands::Wait, None), Vec::<Vec<u8>>::new());
    assert_eq!(queues.lengths().client, 1);
}

#[test]
fn limits_client_commands_but_not_reds() {
    let queues = queues();
    let _tickets: Vec<_> = (0..3).map(|tag| enqueue(&queues, CommandClass::Client, tag)).collect();
    let refused = queues.enqueue(CommandClass::Client, vec![9]).map(drop);
    assert_eq!(refused, Err(ProposeError::LimitExceeded));
    let _reds: Vec<_> = (0..100).map(|tag| enqueue(&queues, CommandClass::Red, tag)).collect();
    assert_eq!(commands(&queues, ClientCommands::Include, None).len(), 100);
    assert_eq!(commands(&queues, ClientCommands::Include, None).len(), 3);
}

#[test]
fn refuses_client_commands_above_the_byte_limit() {
    let queues = queues();
    let enqueue = |bytes| queues.enqueue(CommandClass::Client, vec![0; bytes]).map(drop);
    assert_eq!(enqueue(600), Ok(()));
    assert_eq!(enqueue(401), Err(ProposeError::LimitExceeded));
    assert_eq!(enqueue(400), Ok(()));
    // Commands that leave the queue make room again.
    assert_eq!(commands(&queues, ClientCommands::Include, None).len(), 2);
    assert_eq!(enqueue(1_000), Ok(()));
}

#[test]
fn refuses_a_command_that_is_too_long() {
    let too_long = vec![0; COMMAND_BYTES_MAX + 1];
    let refused = queues().enqueue(CommandClass::Safety, too_long).map(drop);
    assert_eq!(refused, Err(ProposeError::LimitExceeded));
}

#[test]
fn other_commands_wait_if_reds_fill_a_batch() {
    let queues = queues();
    let _client = enqueue(&queues, CommandClass::Client, 7);
    let _reds: Vec<_> = (0..BATCH_COMMANDS_MAX).map(|_| enqueue(&queues, CommandClass::Red, 1)).collect();
    let parts = queues.next(ClientCommands::Include, 1);
    assert!(!parts.tick, "a batch full of REDs must have no room for the tick");
    let batch = parts.ordered(None).commands;
    assert_eq!(batch.len(), BATCH_COMMANDS_MAX);
    assert_eq!(commands(&queues, ClientCommands::Include, Some(vec![3])), vec![vec![3], vec![7]]);
}

#[test]
fn a_timeout_is_certain_only_while_the_command_waits() {
    let queues = queues();
    let waiting = enqueue(&queues, CommandClass::Client, 1);
    assert_eq!(waiting.give_up(), ProposeError::Unavailable);
    assert_eq!(
        commands(&queues, ClientCommands::Include, None),
        Vec::<Vec<u8>>::new(),
        "an abandoned command must not be proposed"
    );

    let taken = enqueue(&queues, CommandClass::Client, 2);
    assert_eq!(commands(&queues, ClientCommands::Include, None), vec![vec![2]]);
    assert_eq!(taken.give_up(), ProposeError::Indeterminate);
}

#[test]
fn each_caller_gets_its_own_outcome() {
    let queues = queues();
    drop(enqueue(&queues, CommandClass::Safety, 1));
    let mut second = enqueue(&queues, CommandClass::Client, 2);
    let parts = queues.next(ClientCommands::Include, 1);
    let waiting = parts.ordered(Some(vec![3])).callers;
    let outcome = |refusal| CommandOutcome { events: vec![], reply: Err(refusal) };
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
    let mut red = enqueue(&queues, CommandClass::Red, 1);
    let mut client = enqueue(&queues, CommandClass::Client, 2);
    let leader = Some(NodeId(3));
    queues.refuse(&[CommandClass::Red, CommandClass::Client], ProposeError::NotLeader { leader });
    for ticket in [&mut red, &mut client] {
        let answer = ticket.outcome().now_or_never().expect("the caller must have an answer");
        assert_eq!(answer, Err(ProposeError::NotLeader { leader }));
    }
}

#[test]
fn an_entry_holds_a_limited_number_of_client_commands() {
    let queues = ProposalQueues::new(ProposerLimits::default());
    let _tickets: Vec<_> = (0..=CLIENT_COMMANDS_MAX).map(|_| enqueue(&queues, CommandClass::Client, 1)).collect();
    let next = || commands(&queues, ClientCommands::Include, None).len();
    assert_eq!([next(), next()], [CLIENT_COMMANDS_MAX, 1]);
}

#[test]
fn abandoned_commands_take_no_room_in_a_batch() {
    let queues = ProposalQueues::new(ProposerLimits::default());
    for _ in 0..CLIENT_COMMANDS_MAX {
        let abandoned = enqueue(&queues, CommandClass::Client, 1);
        assert_eq!(abandoned.give_up(), ProposeError::Unavailable);
    }
    let _live = enqueue(&queues, CommandClass::Client, 2);
    assert_eq!(commands(&queues, ClientCommands::Include, None), vec![vec![2]]);
}

/// Queues after an entry with the commands of this many clients.
fn after_entry_of(clients: usize) -> ProposalQueues {
    let queues = ProposalQueues::new(ProposerLimits::default());
    assert_eq!(next_entry_after(&queues, clients), clients);
    queues
}

/// Adds client commands. Returns the number of commands in the next entry.
fn next_entry_after(queues: &ProposalQueues, more: usize) -> usize {
    for _ in 0..more {
        enqueue(queues, CommandClass::Client, 4);
    }
    commands(queues, ClientCommands::Include, None).len()
}

#[test]
fn an_entry_waits_for_half_of_the_busy_clients() {
    let queues = after_entry_of(20);
    assert!(queues.start_filling_batch());
    assert_eq!(next_entry_after(&queues, 9), 0);
    assert_eq!(next_entry_after(&queues, 1), 10);
}

#[test]
fn three_clients_never_wait_for_a_group() {
    let queues = after_entry_of(3);
    assert!(!queues.start_filling_batch());
    assert_eq!(next_entry_after(&queues, 1), 1);
}

#[test]
fn a_stop_never_waits_for_a_group_and_never_prolongs_the_wait() {
    let queues = after_entry_of(20);
    assert!(queues.start_filling_batch());
    for class in [CommandClass::Red, CommandClass::Safety] {
        enqueue(&queues, class, 1);
        assert_eq!(next_entry_after(&queues, 1), 1, "{class:?}");
        assert!(!queues.start_filling_batch(), "{class:?}");
    }
}

#[test]
fn the_last_client_soon_stops_waiting_for_the_others() {
    let queues = after_entry_of(CLIENT_COMMANDS_MAX);
    let mut timeouts = 0;
    while queues.start_filling_batch() {
        assert_eq!(next_entry_after(&queues, 1), 0);
        queues.stop_filling_batch();
        assert_eq!(next_entry_after(&queues, 0), 1);
        timeouts += 1;
    }
    assert_eq!(timeouts, CLIENT_COMMANDS_MAX.ilog2() - 2);
}

#[test]
fn wakes_the_proposer_at_both_ends_of_a_group_and_for_each_red() {
    let queues = after_entry_of(8);
    assert!(queues.start_filling_batch());
    let is_woken = || queues.filled.notified().now_or_never().is_some();
    assert!(is_woken(), "by the first entry");
    let wakes = |class| {
        enqueue(&queues, class, 1);
        is_woken()
    };
    assert_eq!([CommandClass::Client; 2].map(wakes), [true, false]);
    assert!(wakes(CommandClass::Red));
    assert_eq!([CommandClass::Client; 2].map(wakes), [false, true]);
}
