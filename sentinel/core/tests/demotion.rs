//! Tests the signal whose reports name an agent.

use redlatch_types::AutonomyEpoch;
use redlatch_types::in_force::GovernanceInForce;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::*;
use redlatch_watch::Officers;
use redlatch_watch::causes::RedTrigger;
use redlatch_watch::demotion::{AgentReading, DemotionRefused};
use redlatch_watch::signals::{Signal, SignalReading, Signals, WhenSilent};

use crate::world::*;

const EPOCH: u64 = 5;

/// A sentinel whose rule lists `first` and `second`.
struct Sentinel {
    signals: Signals,
    in_force: GovernanceInForce,
    subjects: Vec<ClientIdentity>,
}

fn signals(reporter: Option<&str>) -> Signals {
    let signal = Signal {
        name: id(DEMOTION_SIGNAL),
        reporter: reporter.map(id),
        at_least: None,
        at_most: None,
        silent_ms: 0,
        when_silent: WhenSilent::Ignore,
        scope: RedScope::Everything,
        verbs: Vec::new(),
    };
    Signals::new([signal], 0)
}

impl Sentinel {
    fn new() -> Sentinel {
        let genesis = journal::development_genesis();
        let mut in_force = GovernanceInForce::of_genesis(&genesis);
        in_force.autonomy_epoch = AutonomyEpoch(EPOCH);
        in_force.constitution.evidence = Some(Box::new(EvidenceRequirements::new(vec![id("first"), id("second")])));
        Sentinel { signals: signals(None), in_force, subjects: genesis.subjects }
    }

    fn report(
        &self,
        reporter: &str,
        agent: &str,
        errors: i64,
        epoch: u64,
    ) -> Result<Option<RedTrigger>, DemotionRefused> {
        let reading = AgentReading {
            reading: SignalReading { name: id(DEMOTION_SIGNAL), lowest: errors, highest: errors },
            agent: id(agent),
            epoch: AutonomyEpoch(epoch),
        };
        reading.trigger(&id(reporter), &self.signals, &self.in_force, &Officers::resume(&self.subjects, Vec::new()))
    }

    fn trigger(&self, reporter: &str, agent: &str) -> RedTrigger {
        self.report(reporter, agent, 2, EPOCH).unwrap().unwrap()
    }
}

#[test]
fn each_agent_has_one_cause_for_all_runners() {
    let mut sentinel = Sentinel::new();
    let trigger = sentinel.trigger("first", "agent");
    assert_eq!((trigger.demand.scope, trigger.demand.verbs), (subject("agent"), vec![NegativeVerb::Demote]));
    assert_eq!(trigger.cause.as_str(), "autonomy/errors/agent");
    assert_eq!(trigger.cause, sentinel.trigger("second", "agent").cause);

    let agent = sentinel.subjects.iter().find(|it| it.actor_kind == ActorKind::Agent).unwrap().clone();
    let [one, other] = ["b", "c"].map(|end| {
        let longest = "a".repeat(63) + end;
        sentinel.subjects.push(ClientIdentity { subject_id: id(&longest), ..agent.clone() });
        sentinel.trigger("first", &longest).cause
    });
    assert_ne!(one, other);
}

#[test]
fn a_reading_without_errors_or_of_an_earlier_epoch_stops_nothing() {
    let sentinel = Sentinel::new();
    assert_eq!(sentinel.report("first", "first", 0, EPOCH), Ok(None));
    assert_eq!(sentinel.report("first", "agent", 1, EPOCH - 1), Ok(None));
    assert!(sentinel.report("first", "agent", 1, EPOCH + 1).unwrap().is_some());
}

#[test]
fn only_a_listed_runner_stops_only_an_agent_and_only_with_the_signal() {
    let mut sentinel = Sentinel::new();
    assert_eq!(sentinel.report("gate", "agent", 1, EPOCH), Err(DemotionRefused::NotListed(id("gate"))));
    for name in ["alice", "governor", "unknown"] {
        assert_eq!(sentinel.report("first", name, 1, EPOCH), Err(DemotionRefused::NoAgent(id(name))));
    }
    sentinel.in_force.constitution.evidence = None;
    assert_eq!(sentinel.report("first", "agent", 1, EPOCH), Err(DemotionRefused::NotListed(id("first"))));
    for signals in [Signals::default(), signals(Some("first"))] {
        let sentinel = Sentinel { signals, ..Sentinel::new() };
        assert_eq!(sentinel.report("first", "first", 0, EPOCH), Err(DemotionRefused::NoSignal(id(DEMOTION_SIGNAL))));
    }
}
