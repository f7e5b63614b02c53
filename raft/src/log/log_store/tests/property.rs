//! Runs any sequence of calls with crashes at any time. Acknowledged data must survive. Of the
//! other data a prefix may survive.

use proptest::prelude::*;

use super::*;

/// One step in the life of the store.
#[derive(Clone, Debug)]
enum StoreEvent {
    /// Appends this many entries, this many terms later.
    Append { count: u64, terms: u64 },
    /// Truncates this many entries from the end.
    Truncate { back: u64 },
    /// Purges this many entries from the front.
    Purge { front: u64 },
    /// Votes, this many terms later.
    Vote { terms: u64 },
    /// Makes the same call, but the power fails before its fsync ends. This many batches survive.
    Cut { during: Box<StoreEvent>, keep: usize },
    /// SIGKILL between calls.
    Kill,
    /// Power loss between calls.
    PowerLoss { keep: usize },
}

fn call() -> impl Strategy<Value = StoreEvent> {
    prop_oneof![
        4 => (1_u64..4, 0_u64..2).prop_map(|(count, terms)| StoreEvent::Append { count, terms }),
        1 => (0_u64..4).prop_map(|back| StoreEvent::Truncate { back }),
        1 => (1_u64..4).prop_map(|front| StoreEvent::Purge { front }),
        1 => (0_u64..3).prop_map(|terms| StoreEvent::Vote { terms }),
    ]
}

fn step() -> impl Strategy<Value = StoreEvent> {
    prop_oneof![
        6 => call(),
        2 => (call(), 0_usize..3).prop_map(|(during, keep)| StoreEvent::Cut {
            during: Box::new(during),
            keep,
        }),
        1 => Just(StoreEvent::Kill),
        1 => (0_usize..3).prop_map(|keep| StoreEvent::PowerLoss { keep }),
    ]
}

/// The expected content of the store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Model {
    term: u64,
    vote: Option<Vote>,
    purged: Option<LogId>,
    log: Vec<LogId>,
}

impl Model {
    fn last(&self) -> Option<LogId> {
        self.log.last().copied().or(self.purged)
    }

    /// The model after `step`, and the call to make. `None` if the step is impossible now.
    fn next(&self, step: &StoreEvent) -> Option<(Model, Call)> {
        let mut next = self.clone();
        let call = match step {
            StoreEvent::Append { count, terms } => {
                next.term += terms;
                let first = self.last().map_or(1, |last| last.index + 1);
                let new: Vec<_> = (first..first + count).map(|at| entry(next.term, at)).collect();
                next.log.extend(new.iter().map(|entry| entry.log_id));
                Call::Append(new)
            }
            StoreEvent::Truncate { back } => {
                let keep = self.log.len().saturating_sub(usize::try_from(*back).ok()?);
                self.log.get(keep)?;
                next.log.truncate(keep);
                Call::Truncate(next.last())
            }
            StoreEvent::Purge { front } => {
                let at = usize::try_from(*front).ok()?.min(self.log.len()).checked_sub(1)?;
                next.purged = Some(self.log[at]);
                next.log.drain(..=at);
                Call::Purge(self.log[at])
            }
            StoreEvent::Vote { terms } => {
                next.term += terms;
                next.vote = Some(Vote::new(next.term, 1));
                Call::Vote(Vote::new(next.term, 1))
            }
            StoreEvent::Cut { .. } | StoreEvent::Kill | StoreEvent::PowerLoss { .. } => return None,
        };
        Some((next, call))
    }

    fn read(store: &mut Store, term: u64) -> Model {
        let state = block_on(store.get_log_state()).expect("readable");
        let vote = block_on(store.read_vote()).expect("readable");
        let model = Model { term, vote, purged: state.last_purged_log_id, log: log_ids(store) };
        assert_eq!(state.last_log_id, model.last());
        assert_eq!(store.durable(), DurableLog { vote, last: model.last() });
        model
    }
}

enum Call {
    Append(Vec<Entry>),
    Truncate(Option<LogId>),
    Purge(LogId),
    Vote(Vote),
}

impl Call {
    async fn make(self, store: &mut Store) -> Result<(), StorageError> {
        match self {
            Call::Append(entries) => Ok(append(store, entries).await?),
            Call::Truncate(last) => store.truncate_after(last).await,
            Call::Purge(upto) => store.purge(upto).await,
            Call::Vote(vote) => store.save_vote(&vote).await,
        }
    }
}

fn run_steps(steps: &[StoreEvent]) {
    let disk = SimDisk::new();
    let mut store = start(&disk);
    let mut model = Model { term: 1, ..Model::default() };
    for step in steps {
        match step {
            StoreEvent::Kill => disk.kill(),
            StoreEvent::PowerLoss { keep } => {
                disk.power_loss(*keep);
            }
            StoreEvent::Cut { during, keep } => {
                let Some((next, call)) = model.next(during) else {
                    continue;
                };
                disk.block_syncs();
                let cut = call.make(&mut store).now_or_never();
                assert!(cut.is_none(), "the call must wait for the fsync: {cut:?}");
                disk.power_loss(*keep);
                disk.release_syncs();
                // Either model is correct, but not a mixture.
                let found = Model::read(&mut start(&disk), next.term);
                assert!(found == next || found == Model { term: next.term, ..model.clone() });
                model = found;
                disk.kill();
            }
            call => {
                let Some((next, call)) = model.next(call) else {
                    continue;
                };
                block_on(call.make(&mut store)).expect("a working disk must accept the call");
                model = next;
                assert_eq!(Model::read(&mut store, model.term), model);
                continue;
            }
        }
        store = start(&disk);
        assert_eq!(Model::read(&mut store, model.term), model);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]
    #[test]
    fn keeps_acknowledged_data(steps in proptest::collection::vec(step(), 1..40)) {
        run_steps(&steps);
    }
}
