//! The workload of the scenarios `persons_disagree` and `owners`: persons who do not agree. They approve, decline,
//! change their mind, give two answers at the same time, and answer after the decision.
//!
//! ```text
//!   propose a change ─▶ try to decide, again and again ─▶ approved or declined ─▶ the next change
//!                             ▲
//!   each person: ask ─▶ sign ─▶ think ─▶ answer, or give both answers at once
//! ```
//!
//! Most attempts to decide come too early. The journal must refuse them.

use std::time::Duration;

use futures::future::join;
use redlatch_base::world::sleep;
use redlatch_journal::Authority;
use redlatch_raft::proposal_queues::CommandClass;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::records::{
    ActionPayload, CALLS, ORGANISM_REALM, OwnedTarget, OwnerRule, Owners, SubjectPayload, Text,
};
use redlatch_types::{Canonical, IntentDigest};

use super::Workload;
use super::people::{RETRY_PAUSE, STEP_DEADLINE, is_undecided, new_call};
use crate::goals::terms::amend_constitution;
use crate::goals::{Goal, NextStep, require_approvals};
use crate::organism::{AGENTS, PERSONS, REPOSITORY, parse_name};
use crate::process::Raft;
use crate::seed::Rng;
use crate::world::World;

/// Number of persons who must approve a change.
const APPROVALS: u64 = 2;
/// The longest pause between two answers of a person, and between a signature and its delivery.
const ANSWER_PAUSE_MS: u64 = 800;
/// The longest pause between two attempts to decide.
const DECISION_PAUSE_MS: u64 = 1_500;
/// The person whose only scope is the organism, and who therefore may not answer about calls.
const OUTSIDER: &str = PERSONS[1];
/// The person who owns the resources that begin with [`OWNED`].
const OWNER: &str = PERSONS[2];
const OWNED: &str = "calls/refund-";

impl Workload {
    /// Starts persons who answer one change after another.
    pub fn start_persons(&self, world: &World) {
        world.spawn(propose_and_decide(self.clone()));
        self.start_answers(world);
    }

    /// Starts persons who answer one call after another. One person owns some of the calls, and one lacks their scope.
    pub fn start_owners(&self, world: &World) {
        world.spawn(call_and_decide(self.clone()));
        self.start_answers(world);
    }

    fn start_answers(&self, world: &World) {
        self.start_pulses(world);
        for person in PERSONS {
            world.spawn(answer_changes(self.clone(), person));
        }
    }

    /// Has a person ask for a challenge about a change, and answer it at random. `None` if the journal refuses the
    /// answer, or issues no challenge, for example because the change has ended.
    async fn answer(&self, person: &str, intent: IntentDigest, rng: &mut Rng) -> Option<()> {
        let organism = &self.context.organism;
        let question = self.read_state(|state| Some(organism.ask_challenge(state, person, intent, rng)))?;
        let Acceptance::ChallengeIssued(challenge) = self.propose_until_answered(question).await? else {
            return None;
        };
        let approval = self.read_state(|state| organism.approve(state, challenge))?;
        let decline = self.read_state(|state| organism.decline(state, challenge))?;
        let approval = RawCommand::RecordApproval(Box::new(approval));
        let decline = RawCommand::RecordDecline(Box::new(decline));
        // Others may decide meanwhile. Then the answer comes too late.
        sleep(Duration::from_millis(rng.below(ANSWER_PAUSE_MS))).await;
        if rng.percent(20) {
            self.answer_twice(approval, decline).await;
            return Some(());
        }
        let answer = if rng.percent(50) { approval } else { decline };
        self.propose_until_answered(answer).await.map(|_| ())
    }

    /// Sends two answers at the same time, to different nodes if two nodes claim to lead. At most one counts,
    /// because they answer the same challenge.
    async fn answer_twice(&self, one: RawCommand, other: RawCommand) {
        let running = self.machines.iter().filter_map(|machine| machine.raft());
        let leaders: Vec<Raft> = running.filter(|raft| raft.leads()).collect();
        let (Some(first), Some(last)) = (leaders.first(), leaders.last()) else {
            return;
        };
        if leaders.len() > 1 {
            self.count("answers to two leaders");
        }
        // The invariants read the result from the journal.
        let (_first, _last) = join(
            first.propose(CommandClass::Client, one.to_canonical(), STEP_DEADLINE),
            last.propose(CommandClass::Client, other.to_canonical(), STEP_DEADLINE),
        )
        .await;
    }

    /// Tries to decide a change until it has ended.
    async fn decide_when_possible(&self, intent: IntentDigest, rng: &mut Rng) {
        let organism = &self.context.organism;
        // While no node leads, `read_state` returns `None`. The change may still be open then, so keep trying.
        let is_open = |state: &Authority| Some(is_undecided(state, &intent).is_some());
        while self.is_running() && self.read_state(is_open) != Some(false) {
            sleep(Duration::from_millis(rng.below(DECISION_PAUSE_MS))).await;
            let decision = self.read_state(|state| organism.decide_by_persons(state, intent, rng));
            if let Some(decision) = decision {
                self.propose_until_answered(decision).await;
            }
        }
    }
}

/// Proposes one change after another and tries to decide it. A decided change is not carried out, so the same
/// change can be proposed again.
async fn propose_and_decide(load: Workload) {
    let mut rng = load.rng("changes");
    super::activate(load.clone()).await;
    load.change_until_done(|state| require_approvals(state, APPROVALS), &mut rng).await;
    while load.is_running() {
        let frozen = load.freeze_change(Goal::Revoke(AGENTS), &mut rng).await;
        match frozen {
            Some(intent) => load.decide_when_possible(intent, &mut rng).await,
            None => sleep(RETRY_PAUSE).await,
        }
    }
}

/// Like [`propose_and_decide`], but for calls. It alternates between calls with and without an owner.
async fn call_and_decide(load: Workload) {
    let mut rng = load.rng("calls");
    super::activate(load.clone()).await;
    load.change_until_done(divide_duties, &mut rng).await;
    while load.is_running() {
        for prefix in [OWNED, CALLS] {
            match load.propose_change(new_call(prefix, &mut rng), &mut rng).await {
                Some(intent) => load.decide_when_possible(intent, &mut rng).await,
                None => sleep(RETRY_PAUSE).await,
            }
        }
    }
}

/// Returns the next change that sets the scenario up. The first change takes the repository's scope from [`OUTSIDER`],
/// and the second adds the rule for [`OWNER`].
fn divide_duties(state: &Authority) -> NextStep {
    let Some(governance) = &state.governance else {
        return NextStep::Wait;
    };
    if governance.enrolled(&parse_name(OUTSIDER)).is_some_and(|it| it.has_scope(REPOSITORY)) {
        let change =
            SubjectPayload::Rescope { subject_id: parse_name(OUTSIDER), scopes: vec![parse_name(ORGANISM_REALM)] };
        return NextStep::Change(ActionPayload::SubjectChange(Box::new(change)));
    }
    if !governance.constitution.owner_rules().is_empty() {
        return NextStep::Done;
    }
    let rule = OwnerRule {
        realm: parse_name(REPOSITORY),
        owned: OwnedTarget::Resources(Text::lossy(OWNED)),
        owners: Owners::new(1, [parse_name(OWNER)]),
    };
    NextStep::Change(amend_constitution(governance, |it| it.set_owner_rules(&[rule])))
}

/// Runs one person, who keeps answering a random open change.
async fn answer_changes(load: Workload, person: &'static str) {
    let mut rng = load.rng(person);
    while load.is_running() {
        sleep(Duration::from_millis(rng.between(1, ANSWER_PAUSE_MS))).await;
        let open = load.read_state(|state| Some(open_changes(state)));
        if let Some(intent) = rng.one_of(&open.unwrap_or_default()) {
            load.answer(person, intent, &mut rng).await;
        }
    }
}

/// The calls and changes of grants that are not decided yet.
fn open_changes(state: &Authority) -> Vec<IntentDigest> {
    let changes = state.intents.iter().filter(|(intent, tracked)| {
        let is_disputed = matches!(tracked.intent.payload, ActionPayload::GrantChange(_) | ActionPayload::Call(_));
        is_disputed && is_undecided(state, intent).is_some()
    });
    changes.map(|(intent, _)| *intent).collect()
}
