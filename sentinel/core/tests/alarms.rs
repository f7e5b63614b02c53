//! Tests alarms: which two tree heads stop everything, who may report them, and how often.

use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::note::Note;
use redlatch_types::records::*;
use redlatch_types::*;
use redlatch_watch::ForkAlarms;
use redlatch_watch::alarms::{ALARMS_KEPT_MAX, AlarmRefused, StoredAlarms, WatchedJournal, cause};
use redlatch_watch::causes::{RedTrigger, RedsByCause};

use crate::world::*;

const VERIFIER: u8 = 20;
const WITNESS: u8 = 30;
const NODE_RECORD: u8 = 121;

struct Bench {
    scope: SignatureScope,
    roster: Roster,
    sentinel: Sentinel,
    alarms: ForkAlarms,
    causes: RedsByCause,
}

impl Bench {
    fn new() -> Bench {
        let world = World::new();
        Bench {
            scope: world.scope(),
            roster: world.governance().roster.clone(),
            sentinel: Sentinel::confirmed(world.scope()),
            alarms: ForkAlarms::default(),
            causes: RedsByCause::default(),
        }
    }
    fn head(&self, size: u64, root: &str) -> Note {
        head(self.scope, size, digest(root), &[1])
    }
    fn judge(&self, signer: u8, record: &ForkReport) -> Result<Option<RedTrigger>, AlarmRefused> {
        let alarm = Envelope::sign(self.scope, &key(signer), record);
        let watched = WatchedJournal { origin: &origin(self.scope), roster: &self.roster };
        self.alarms.judge(&alarm.open().unwrap(), watched)
    }
    /// Shows two tree heads and raises the RED that follows, if any. Returns the number of the alarm's
    /// RED, and whether it is new.
    fn show(&mut self, signer: u8, one: &Note, other: &Note) -> (OutboxEpoch, bool) {
        let record = ForkReport::of(one, other);
        let trigger = self.judge(signer, &record).unwrap();
        let cause = cause(&record).unwrap();
        let outbox_status = self.sentinel.outbox.outbox_status();
        let stands = |trigger: &RedTrigger| self.causes.covering_red(trigger, outbox_status).is_some();
        let is_new = trigger.as_ref().is_some_and(|trigger| !stands(trigger));
        if let Some(trigger) = trigger.filter(|_| is_new) {
            assert_eq!(trigger.demand.scope, RedScope::Everything);
            let request = trigger.demand.into_request(Digest::of(&record.to_canonical()), START);
            let (red, _) = self.sentinel.red(request);
            self.causes.record_red(trigger.cause, trigger.reporter, red);
        }
        if let Some(kept) = self.alarms.record_answered(&record).cloned() {
            // As after a restart.
            self.alarms = ForkAlarms::resume(StoredAlarms::from_canonical(&kept.to_canonical()).unwrap());
        }
        (self.causes.last_red(&cause), is_new)
    }
    /// Completes the stop of the first RED.
    fn stop(&mut self) {
        let mut world = World::new();
        let (number, entry) = self.sentinel.outbox.entries().next().unwrap();
        let latch = world.latch(RawCommand::LatchRed(vec![entry.envelope.clone()]));
        world.stop(latch);
        world.ok(world.ack(latch, number.0));
        let ends = ["red_latched", "safety_terminal", "outbox_acknowledged"];
        for event in world.events.iter().filter(|it| ends.contains(&it.word())) {
            self.sentinel.event(event);
        }
    }
}

#[test]
fn two_roots_of_one_size_are_proof_but_two_sizes_are_a_claim() {
    let bench = Bench::new();
    let reason = |signer, one, other| match bench.judge(signer, &ForkReport::of(one, other)) {
        Ok(Some(trigger)) => trigger.demand.reason.to_string(),
        other => panic!("{other:?}"),
    };
    let (a, b, c) = (bench.head(7, "a"), bench.head(7, "b"), bench.head(9, "c"));
    assert_eq!(
        reason(VERIFIER, &a, &b),
        "verifier va shows two signed heads of size 7 with different roots; n1 signed both"
    );
    assert_eq!(
        reason(NODE_RECORD, &c, &a),
        "node n1 says that the head of size 9 does not continue that of size 7; n1 signed both"
    );
    let by_another = head(bench.scope, 7, digest("b"), &[2]);
    assert_eq!(reason(VERIFIER, &a, &by_another), "verifier va shows two signed heads of size 7 with different roots");
}

#[test]
fn refuses_heads_that_do_not_contradict_each_other() {
    let mut bench = Bench::new();
    let (a, b) = (bench.head(7, "a"), bench.head(7, "b"));
    let alarm = ForkReport::of(&a, &b);
    for nobody in [AGENT, SENTINEL, WITNESS, 111] {
        assert_eq!(bench.judge(nobody, &alarm), Err(AlarmRefused::NotEnrolled));
    }
    let of = |one: &Note, other: &Note| bench.judge(VERIFIER, &ForkReport::of(one, other));
    let cosigned_by_another = head(bench.scope, 7, digest("a"), &[2]);
    assert_eq!(of(&a, &cosigned_by_another), Err(AlarmRefused::NoContradiction));
    assert_eq!(of(&a, &bench.head(0, "")), Err(AlarmRefused::NoContradiction));
    // The roster does not name this node.
    let stranger = head(bench.scope, 7, digest("b"), &[9]);
    assert_eq!(of(&a, &stranger), Err(AlarmRefused::NotSigned));
    let other_organism = SignatureScope { organism_id: OrganismId(digest("another")), ..bench.scope };
    let foreign = |root| head(other_organism, 7, digest(root), &[1]);
    assert_eq!(of(&foreign("a"), &foreign("b")), Err(AlarmRefused::OtherJournal));
    assert_eq!(of(&a, &foreign("b")), Err(AlarmRefused::OtherJournal));
    let mut cut = alarm.clone();
    cut.first.0.pop();
    assert_eq!(bench.judge(VERIFIER, &cut), Err(AlarmRefused::NotTreeHeads));
    cut.first = Bytes(vec![b' '; 40_000]);
    assert_eq!(bench.judge(VERIFIER, &cut), Err(AlarmRefused::NotTreeHeads));
    // A verifier with a replaced key may not raise alarms.
    bench.roster.verifiers[0].vote_key = key(99).public_key();
    assert_eq!(bench.judge(VERIFIER, &alarm), Err(AlarmRefused::NotEnrolled));
}

#[test]
fn an_accuser_stops_everything_once_until_the_reset() {
    let mut bench = Bench::new();
    let heads: Vec<Note> = (1..=4).map(|size| bench.head(size, "root")).collect();
    let (red, is_new) = bench.show(VERIFIER, &heads[0], &heads[1]);
    assert!(is_new);
    // While the RED is in force, no other accusation raises a second one, whoever reports it.
    for (signer, other) in [(VERIFIER, 1), (VERIFIER, 2), (21, 1), (NODE_RECORD, 2)] {
        let again = bench.show(signer, &heads[0], &heads[other]);
        assert_eq!(again, (red, false));
    }
    bench.stop();
    let ground = bench.sentinel.outbox.outbox_status().reds_in_force[0].stop_number.unwrap();
    let reset = Event::StopsReset { stops: vec![ground] };
    bench.sentinel.event(&reset);
    assert_eq!(bench.sentinel.scopes_in_force(), []);
    // Answered alarms raise no new RED. New ones do.
    assert_eq!(bench.show(21, &heads[1], &heads[0]), (red, false));
    assert_eq!(bench.show(VERIFIER, &heads[0], &heads[2]), (red, false));
    assert!(bench.show(VERIFIER, &heads[0], &heads[3]).1);
}

#[test]
fn a_proven_fork_gets_a_red_besides_that_of_a_claim() {
    let mut bench = Bench::new();
    let (a, b, later) = (bench.head(7, "a"), bench.head(7, "b"), bench.head(9, "c"));
    let (word, _) = bench.show(VERIFIER, &a, &later);
    bench.stop();
    let (proof, is_new) = bench.show(21, &a, &b);
    assert!(is_new && proof > word);
    assert_eq!(bench.show(NODE_RECORD, &b, &a), (proof, false));
}

#[test]
fn remembers_a_limited_number_of_alarms() {
    let mut bench = Bench::new();
    let first = bench.head(1, "root");
    for size in 2..200 {
        let other = bench.head(size, "root");
        bench.show(VERIFIER, &first, &other);
    }
    let kept = bench.alarms.record_answered(&ForkReport::of(&first, &bench.head(300, "")));
    assert_eq!(kept.unwrap().answered.len(), ALARMS_KEPT_MAX);
    assert_eq!(bench.sentinel.outbox.last_red().number, OutboxEpoch(1));
}

#[test]
fn an_alarm_waits_for_the_end_of_another_stop_of_everything() {
    let mut bench = Bench::new();
    let (one, other) = (bench.head(7, "a"), bench.head(7, "b"));
    let record = ForkReport::of(&one, &other);
    let trigger = bench.judge(VERIFIER, &record).unwrap().unwrap();
    let waits = |bench: &Bench| {
        let outbox_status = bench.sentinel.outbox.outbox_status();
        bench.causes.has_to_wait(&trigger, outbox_status)
    };
    assert!(!waits(&bench), "no other stop is running");
    bench.sentinel.red(request(1, RedScope::Everything));
    assert!(waits(&bench), "the reset of the order would end the alarm's stop too");
    bench.stop();
    assert!(!waits(&bench));
    // The alarm now has a RED of its own. Repeated alarms get the same answer.
    assert!(bench.show(VERIFIER, &one, &other).1);
    assert!(!waits(&bench));
}
