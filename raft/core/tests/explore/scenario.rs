//! The scenarios: who wants what, which REDs arrive, and the bounds of the exploration.

use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::ActionClass;

use super::super::world::*;
use super::milestones::Milestone;

/// The purpose of an intent. Each goal is frozen at most once on a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Goal {
    /// This agent lands on this ref. The quorum decides.
    Land(Agent, &'static str),
    /// Lowers the agent's grant. A person decides, and the change is activated.
    Demote,
    /// Resets grounds. A person decides.
    Reset(GroundSelection),
}

/// An agent of the world.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Agent {
    /// `agent`
    First,
    /// `other`
    Second,
}

impl Agent {
    pub(super) fn name(self) -> &'static str {
        match self {
            Agent::First => "agent",
            Agent::Second => "other",
        }
    }
    pub(super) fn key(self) -> u8 {
        match self {
            Agent::First => AGENT,
            Agent::Second => OTHER_AGENT,
        }
    }
}

/// The grounds that a reset names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum GroundSelection {
    /// All live grounds, as required.
    All,
    /// Only the first one.
    First,
}

/// The scope of a RED.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum RedTarget {
    /// Everything.
    Everything,
    /// One agent.
    Subject(Agent),
    /// The intent of this goal.
    Intent(usize),
    /// Every landing.
    Landings,
}

/// A RED in the sentinel's outbox, with its verbs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Red {
    pub(super) target: RedTarget,
    pub(super) verbs: &'static [NegativeVerb],
}

/// One exploration.
#[derive(Debug, Clone, Copy)]
pub(super) struct Scenario {
    pub(super) name: &'static str,
    pub(super) goals: &'static [Goal],
    pub(super) reds: &'static [Red],
    /// State time at each point of time, in seconds after the start.
    pub(super) times: &'static [u64],
    /// Attempts at the stop of one latch.
    pub(super) attempts: u64,
    /// Autonomy epochs, including the first one.
    pub(super) epochs: u64,
    /// Events that the exploration must reach. Otherwise its rules could hold without being tested.
    pub(super) milestones: &'static [Milestone],
}

impl Scenario {
    /// State time at a point of time.
    pub(super) fn time(&self, point: usize) -> u64 {
        START + 1_000 + self.times[point] * 1_000
    }

    /// The point of time at which state time is `now`.
    pub(super) fn point(&self, now: u64) -> usize {
        let found = (0..self.times.len()).find(|point| self.time(*point) == now);
        found.expect("state time must be a point of the scenario")
    }
}

/// The class that [`RedTarget::Landings`] names.
pub(super) const LANDINGS: ActionClass = ActionClass::Land;

const A: &str = "refs/heads/a";
const B: &str = "refs/heads/b";
const NO_VERBS: &[NegativeVerb] = &[];
const END_AND_LOWER: &[NegativeVerb] = &[NegativeVerb::AbortPrepare, NegativeVerb::Demote];

/// PREPARE and an attempt at a stop last 2 minutes, so they survive one step of time and not two. A
/// verdict lasts 5 minutes and survives two steps. At the last point everything has expired.
const FOUR_POINTS: &[u64] = &[0, 90, 180, 900];
const THREE_POINTS: &[u64] = &[0, 180, 900];
const ONE_POINT: &[u64] = &[0];

const RED_EVERYTHING: Red = Red { target: RedTarget::Everything, verbs: END_AND_LOWER };
const RED_AGENT: Red = Red { target: RedTarget::Subject(Agent::First), verbs: NO_VERBS };
const RED_INTENT: Red = Red { target: RedTarget::Intent(0), verbs: END_AND_LOWER };
const RED_LANDINGS: Red = Red { target: RedTarget::Landings, verbs: NO_VERBS };

/// The scenarios of `make explore`. Each has at least two intents, two latches, three attempts,
/// three epochs and four points of time.
pub(super) const FULL: &[Scenario] = &[
    Scenario {
        name: "two landings on one ref, RED on one of them, RED on everything",
        goals: &[Goal::Land(Agent::First, A), Goal::Land(Agent::Second, A)],
        reds: &[RED_INTENT, RED_EVERYTHING],
        times: FOUR_POINTS,
        attempts: 3,
        epochs: 3,
        milestones: &[
            Milestone::Landed,
            Milestone::BothCommitted,
            Milestone::Aborted,
            Milestone::Withheld,
            Milestone::TwoPending,
            Milestone::BothTerminal,
            Milestone::ThirdAttempt,
            Milestone::ThirdEpoch,
            Milestone::ChainGap,
            Milestone::Lapsed,
        ],
    },
    Scenario {
        name: "two landings on two refs, RED on one agent, RED on every landing",
        goals: &[Goal::Land(Agent::First, A), Goal::Land(Agent::Second, B)],
        reds: &[RED_AGENT, RED_LANDINGS],
        times: FOUR_POINTS,
        attempts: 3,
        epochs: 3,
        milestones: &[
            Milestone::Landed,
            Milestone::BothCommitted,
            Milestone::Withheld,
            Milestone::LandedBesideALatch,
            Milestone::ThirdEpoch,
        ],
    },
    Scenario {
        name: "a landing and a change of the organism, RED on one agent, RED on everything",
        goals: &[Goal::Land(Agent::First, A), Goal::Demote],
        reds: &[RED_AGENT, RED_EVERYTHING],
        times: FOUR_POINTS,
        attempts: 3,
        epochs: 3,
        milestones: &[
            Milestone::Landed,
            Milestone::Activated,
            Milestone::Lapsed,
            Milestone::ThirdEpoch,
            Milestone::ThirdAttempt,
        ],
    },
    Scenario {
        name: "a landing and a reset, RED on one agent, RED on everything",
        goals: &[Goal::Land(Agent::First, A), Goal::Reset(GroundSelection::All)],
        reds: &[RED_AGENT, RED_EVERYTHING],
        times: FOUR_POINTS,
        attempts: 3,
        epochs: 4,
        milestones: &[Milestone::Landed, Milestone::Freed, Milestone::BothTerminal],
    },
];

/// Three intents. The duration is not known in advance.
pub(super) const WIDE: &[Scenario] = &[Scenario {
    name: "two landings on one ref and a reset, RED on one agent, RED on everything",
    goals: &[Goal::Land(Agent::First, A), Goal::Land(Agent::Second, A), Goal::Reset(GroundSelection::All)],
    reds: &[RED_AGENT, RED_EVERYTHING],
    times: THREE_POINTS,
    attempts: 3,
    epochs: 4,
    milestones: &[
        Milestone::Landed,
        Milestone::BothCommitted,
        Milestone::Freed,
        Milestone::BothTerminal,
        Milestone::LandedBesideALatch,
    ],
}];

/// Small: two landings compete for one ref.
pub(super) const LANDINGS_ON_ONE_REF: Scenario = Scenario {
    name: "two landings on one ref, RED on everything",
    goals: &[Goal::Land(Agent::First, A), Goal::Land(Agent::Second, A)],
    reds: &[RED_EVERYTHING],
    times: THREE_POINTS,
    attempts: 2,
    epochs: 2,
    milestones: &[Milestone::Landed, Milestone::Aborted, Milestone::Withheld, Milestone::Lapsed],
};

/// Small: an activation beside a landing.
pub(super) const CHANGE: Scenario = Scenario {
    name: "a landing, a change of the organism and a RED on the agent",
    goals: &[Goal::Land(Agent::First, A), Goal::Demote],
    reds: &[RED_AGENT],
    times: THREE_POINTS,
    attempts: 1,
    epochs: 3,
    milestones: &[Milestone::Landed, Milestone::Activated, Milestone::ThirdEpoch],
};

/// Small: a reset must name both grounds. One of them is not enough.
pub(super) const RESETS: Scenario = Scenario {
    name: "a reset that names one ground, two REDs",
    goals: &[Goal::Reset(GroundSelection::First)],
    reds: &[RED_EVERYTHING, RED_AGENT],
    times: ONE_POINT,
    attempts: 1,
    epochs: 4,
    milestones: &[
        Milestone::Freed,
        Milestone::TwoPending,
        Milestone::BothTerminal,
        Milestone::ChainGap,
        Milestone::ThirdEpoch,
    ],
};

/// The scenarios of the ordinary tests. They take seconds.
pub(super) const SMALL: &[Scenario] = &[LANDINGS_ON_ONE_REF, CHANGE, RESETS];
