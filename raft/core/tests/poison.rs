//! Searches for a command that panics a replica or breaks a rule that holds for every command.
//!
//! ```text
//!   input ─▶ a command: raw bytes · a real one with changed bytes · a real one changed and signed again
//!              └─▶ admit · decide · evolve, in a state of the histories ─▶ what must hold
//! ```
//!
//! A seeded generator makes the inputs here. libFuzzer makes them in `raft/core/fuzz`.

use redlatch_journal::{EntryId, State};
use redlatch_types::Canonical;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;

use super::resealed::*;
use super::world::*;

/// Runs inputs against the states of the histories.
pub(crate) struct CommandFuzzer {
    recorded_commands: Vec<RecordedCommand>,
    keys: Keyring,
}

/// The random bytes that choose what to do. After the end they are zeros.
struct Input<'a>(&'a [u8]);

impl Input<'_> {
    fn byte(&mut self) -> u8 {
        let Some((first, rest)) = self.0.split_first() else {
            return 0;
        };
        self.0 = rest;
        *first
    }

    /// A number below `n`.
    fn below(&mut self, n: usize) -> usize {
        (usize::from(self.byte()) << 8 | usize::from(self.byte())) % n.max(1)
    }

    fn number(&mut self) -> u64 {
        match self.byte() % 4 {
            0 => u64::from(self.byte()),
            1 => u64::MAX - u64::from(self.byte()),
            2 => START + u64::from(self.byte()) * MINUTE / 4,
            _ => (0..8).fold(0, |sum, _| sum << 8 | u64::from(self.byte())),
        }
    }

    fn bytes(&mut self) -> Vec<u8> {
        let length = usize::from(self.byte()) % 80;
        (0..length).map(|_| self.byte()).collect()
    }
}

impl CommandFuzzer {
    /// Prepares every command of the histories with the state before it.
    pub(crate) fn new() -> CommandFuzzer {
        CommandFuzzer { recorded_commands: recorded_commands(), keys: Keyring::new() }
    }

    /// Seed inputs for the fuzzer: each real command as bytes, and as a record to be changed, in
    /// its state.
    pub(crate) fn seeds(&self) -> Vec<Vec<u8>> {
        let recorded_commands = self.recorded_commands.iter().enumerate();
        recorded_commands
            .flat_map(|(position, recorded)| {
                let [high, low] = u16::try_from(position).expect("fewer than 65536 commands").to_be_bytes();
                // The index has its own bytes, because the selector below must not be a multiple of
                // four.
                let bytes = [&[0, high, low, 1][..], &recorded.command.to_canonical()].concat();
                let changed = [&[2, high, low, 1][..], &[1; 40]].concat();
                [bytes, changed]
            })
            .collect()
    }

    /// Builds a command from `input`, applies it, and panics if a rule is broken.
    pub(crate) fn run_input(&self, input: &[u8]) {
        let mut input = Input(input);
        let kind = input.byte();
        let recorded = &self.recorded_commands[input.below(self.recorded_commands.len())];
        let state = match input.byte() % 4 {
            0 => &self.recorded_commands[input.below(self.recorded_commands.len())].state,
            _ => &recorded.state,
        };
        let command = match kind % 8 {
            0 => input.0.to_vec(),
            1 => mutate_bytes(recorded.command.to_canonical(), &mut input),
            _ => self.changed(&recorded.command, &mut input),
        };
        check_command(state, &command);
    }

    /// The command with up to three changes in one of its parts.
    fn changed(&self, command: &RawCommand, input: &mut Input<'_>) -> Vec<u8> {
        let parts = parts(command);
        // Part 0 is not signed. Changes in signed parts find more, so choose those more often.
        let signed = usize::from(parts.len() > 1 && !input.byte().is_multiple_of(8));
        let (part, _, bytes) = &parts[signed + input.below(parts.len() - signed)];
        let changed = match Item::read(bytes) {
            Some(mut item) => {
                for _ in 0..=input.byte() % 3 {
                    let item_count = count(&item);
                    let mut position = input.below(item_count);
                    if let Some(chosen) = nth_item(&mut item, &mut position) {
                        change_item(chosen, input);
                    }
                }
                item.write()
            }
            None => mutate_bytes(bytes.clone(), input),
        };
        self.keys.with_part(command, *part, changed)
    }
}

/// Changes a few bytes, or removes or inserts some.
fn mutate_bytes(mut bytes: Vec<u8>, input: &mut Input<'_>) -> Vec<u8> {
    for _ in 0..=input.byte() % 4 {
        let position = input.below(bytes.len());
        match input.byte() % 4 {
            0 => bytes.truncate(position),
            1 => bytes.splice(position..position, input.bytes()).for_each(drop),
            2 => bytes.drain(position..).take(4).for_each(drop),
            _ => {
                let flip = input.byte();
                if let Some(byte) = bytes.get_mut(position) {
                    *byte ^= flip;
                }
            }
        }
    }
    bytes
}

/// Number of items in a tree, including itself.
fn count(item: &Item) -> usize {
    1 + match item {
        Item::List(items) => items.iter().map(count).sum(),
        Item::Map(pairs) => pairs.iter().map(|(_, value)| count(value)).sum(),
        _ => 0,
    }
}

/// The `at`-th item of a tree.
fn nth_item<'a>(item: &'a mut Item, position: &mut usize) -> Option<&'a mut Item> {
    if *position == 0 {
        return Some(item);
    }
    *position -= 1;
    match item {
        Item::List(items) => items.iter_mut().find_map(|item| nth_item(item, position)),
        Item::Map(pairs) => pairs.iter_mut().find_map(|(_, value)| nth_item(value, position)),
        _ => None,
    }
}

fn change_item(item: &mut Item, input: &mut Input<'_>) {
    match item {
        Item::Number(_, n) => *n = input.number(),
        Item::Bytes(bytes) => {
            if input.byte().is_multiple_of(2) {
                *bytes = mutate_bytes(std::mem::take(bytes), input);
            } else if let Some(byte) = bytes.last_mut() {
                *byte ^= 1;
            }
        }
        Item::Text(text) => *text = mutate_bytes(std::mem::take(text), input),
        Item::Simple(argument) => *argument ^= 1,
        Item::List(items) if items.is_empty() => items.push(Item::Number(0, input.number())),
        Item::List(items) => {
            let (one, other) = (input.below(items.len()), input.below(items.len()));
            match input.byte() % 3 {
                0 => items.push(items[one].clone()),
                1 => items.swap(one, other),
                _ => drop(items.remove(one)),
            }
        }
        Item::Map(pairs) => {
            let position = input.below(pairs.len());
            if position < pairs.len() {
                pairs.remove(position);
            }
        }
    }
}

/// Checks the rules that hold for every command in every state.
fn check_command(state: &State, command: &[u8]) {
    if let Ok(read) = RawCommand::from_canonical(command) {
        assert_eq!(read.to_canonical(), command, "a command must have one encoding");
    }
    let entry_id = EntryId { term: 2, leader: 1, index: 1_000 };
    let mut after = state.clone();
    let applied = after.apply(entry_id, &[command.to_vec()]);
    let outcome = &applied.outcomes[0];
    let withheld = matches!(outcome.events[..], [Event::EffectWithheld { .. }]);
    after.authority.stepped.clear();
    let mut before = state.clone();
    before.authority.stepped.clear();
    if outcome.reply.is_err() && !withheld {
        let mut refused = after.authority.clone();
        refused.audits = before.authority.audits.clone();
        assert_eq!(refused, before.authority, "a refusal must not change the state");
    }
    let events: Vec<Event> = applied.events().cloned().collect();
    assert_nothing_positive_in_a_stopped_scope(&before.authority, &events);
    for leaf in &applied.leaves {
        before.replay(leaf).expect("a new leaf must decode");
    }
    assert_eq!(before.authority, after.authority, "the leaves must lead to the same state");
    assert_eq!(before.tree_head(), after.tree_head());
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha8Rng;
    use rand_core::{RngCore, SeedableRng};
    use redlatch_types::limits::{LATEST_LEVEL, WORK_LEVEL};

    use super::*;

    #[test]
    fn no_generated_command_panics_a_replica() {
        let fuzzer = CommandFuzzer::new();
        let mut random = ChaCha8Rng::seed_from_u64(18);
        for _ in 0..4_000 {
            let mut input = [0; 64];
            random.fill_bytes(&mut input);
            fuzzer.run_input(&input);
        }
    }

    /// The records of checks, the queue and evidence have marked entries at level 11, and typed notes at level 12.
    #[test]
    fn no_changed_command_of_daily_work_panics_a_replica() {
        let histories = [check_history, super::super::queue::queue_history, evidence_history, mission_history];
        let worlds = [WORK_LEVEL, LATEST_LEVEL].into_iter().flat_map(|level| histories.map(|it| it(level)));
        let mut recorded_commands = commands_of(worlds);
        recorded_commands.retain(|it| {
            use RawCommand::{Evidence, Mission, Queue, ReportCheck, RequestCheck};
            matches!(it.command, RequestCheck { .. } | ReportCheck(_) | Queue { .. } | Evidence { .. } | Mission { .. })
        });
        let fuzzer = CommandFuzzer { recorded_commands, keys: Keyring::new() };
        let mut random = ChaCha8Rng::seed_from_u64(20);
        for _ in 0..3_000 {
            let mut input = [0; 64];
            random.fill_bytes(&mut input);
            fuzzer.run_input(&input);
        }
    }

    /// Runs the seeds of libFuzzer.
    #[test]
    fn no_recorded_command_panics_a_replica() {
        let fuzzer = CommandFuzzer::new();
        let seeds = fuzzer.seeds();
        assert_eq!(seeds.len(), 2 * fuzzer.recorded_commands.len());
        for (seed, recorded) in seeds.iter().step_by(2).zip(&fuzzer.recorded_commands) {
            assert!(seed.ends_with(&recorded.command.to_canonical()));
        }
        for seed in &seeds {
            fuzzer.run_input(seed);
        }
    }

    /// The generator is useful only if many inputs pass the signature checks.
    #[test]
    fn generated_commands_cover_every_kind_and_often_pass_the_signature_checks() {
        let fuzzer = CommandFuzzer::new();
        let kinds: std::collections::BTreeSet<_> = fuzzer
            .recorded_commands
            .iter()
            .map(|recorded| std::mem::discriminant(&recorded.command))
            .map(|kind| format!("{kind:?}"))
            .collect();
        assert_eq!(kinds.len(), 29);
        let mut random = ChaCha8Rng::seed_from_u64(19);
        let admitted = (0..1_000).filter(|n| {
            let mut bytes = [0; 64];
            random.fill_bytes(&mut bytes);
            let recorded = &fuzzer.recorded_commands[n % fuzzer.recorded_commands.len()];
            let command = fuzzer.changed(&recorded.command, &mut Input(&bytes));
            redlatch_journal::admit(&command).is_ok()
        });
        let admitted = admitted.count();
        assert!(admitted > 200, "{admitted} of 1000");
    }
}
