//! Builds the admitted command of each step.
//!
//! Signatures are real, and every signed command went through `admit`. The same step with the same
//! inputs always gives the same command. So each command is signed and admitted once and then
//! reused.

use std::collections::HashMap;
use std::sync::{Arc, RwLock};

use redlatch_journal::authority::{Authority, EffectStage, TransactionStage};
use redlatch_journal::development::authenticator::SoftAuthenticator;
use redlatch_journal::{Command, admit};
use redlatch_types::command::RawCommand;
use redlatch_types::mandate::Mandate;
use redlatch_types::records::*;
use redlatch_types::*;

use super::super::world::*;
use super::past::Past;
use super::scenario::{Goal, GroundSelection, LANDINGS, RedTarget, Scenario};
use super::step::{Claimer, Distortion, Flaw, Moment, Move, Signer};

/// Lifetime of an intent, and deadline of its effect.
const INTENT_MS: u64 = 10 * MINUTE;
const EFFECT_MS: u64 = 2 * MINUTE;

/// Position of a signed command in the list of all signed commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct SignedCommandId(u32);

#[derive(Default)]
struct SignedCommands {
    ids: HashMap<(Move, Digest), Option<SignedCommandId>>,
    signed: Vec<(Move, Arc<Command>)>,
}

/// Builds commands, and remembers the signed ones.
pub(super) struct Composer {
    scenario: Scenario,
    signed_commands: RwLock<SignedCommands>,
}

/// A command to decide. A signed one also has its [`SignedCommandId`], so that it can be repeated.
pub(super) type Composed = (Arc<Command>, Option<SignedCommandId>);

fn digest_of(value: &impl Canonical) -> Digest {
    Digest::of(&value.to_canonical())
}

impl Composer {
    pub(super) fn new(scenario: Scenario) -> Composer {
        Composer { scenario, signed_commands: RwLock::default() }
    }

    /// The step that repeats a signed command, and the command.
    pub(super) fn again(&self, signed: SignedCommandId) -> (Move, Arc<Command>) {
        let signed_commands = self.signed_commands.read().expect("no other thread may have panicked");
        let (step, command) = &signed_commands.signed[signed.0 as usize];
        (Move::Again(Box::new(step.clone())), Arc::clone(command))
    }

    /// The command of a step. `None` if no party could send it on this path, because something that
    /// the command must name does not exist yet.
    pub(super) fn compose(&self, step: &Move, state: &Authority, past: &Past) -> Option<Composed> {
        let goal = |w: &usize| &past.goals[*w];
        let unsigned = |command: Command| Some((Arc::new(command), None));
        match step {
            Move::Prepare(w, c) => {
                unsigned(Command::Prepare { intent: goal(w).intent?, capability: goal(c).capability? })
            }
            Move::Commit(w) => unsigned(Command::Commit(goal(w).transaction?)),
            Move::Abort(w, reason) => {
                unsigned(Command::Abort { transaction: goal(w).transaction?, reason: reason.clone() })
            }
            Move::Activate(w) => unsigned(Command::Activate(goal(w).transaction?)),
            Move::ClaimSafety(r, a) => unsigned(Command::ClaimSafety(past.reds[*r].transaction(*a)?)),
            Move::FinishSafety(r, a) => unsigned(Command::FinishSafety(past.reds[*r].transaction(*a)?)),
            Move::Again(_) => None,
            _ => {
                let inputs_digest = self.inputs_digest(step, state, past)?;
                self.remember_command(step, inputs_digest, || self.sign_command(step, state, past))
            }
        }
    }

    fn remember_command(
        &self,
        step: &Move,
        inputs_digest: Digest,
        sign_command: impl FnOnce() -> Option<RawCommand>,
    ) -> Option<Composed> {
        let key = (step.clone(), inputs_digest);
        let found = |signed_commands: &SignedCommands| {
            let id = *signed_commands.ids.get(&key)?;
            Some(id.map(|signed| (Arc::clone(&signed_commands.signed[signed.0 as usize].1), Some(signed))))
        };
        if let Some(known) = found(&self.signed_commands.read().expect("no other thread may have panicked")) {
            return known;
        }
        let command = sign_command().map(|raw| {
            let admitted = admit(&raw.to_canonical());
            Arc::new(admitted.expect("every command must have valid signatures"))
        });
        let mut signed_commands = self.signed_commands.write().expect("no other thread may have panicked");
        if let Some(known) = found(&signed_commands) {
            return known;
        }
        let signed = command.map(|command| {
            signed_commands.signed.push((step.clone(), command));
            SignedCommandId(u32::try_from(signed_commands.signed.len() - 1).expect("fewer commands than u32::MAX"))
        });
        signed_commands.ids.insert(key.clone(), signed);
        found(&signed_commands)?
    }

    /// Digest of everything besides the step that determines the command's bytes.
    fn inputs_digest(&self, step: &Move, state: &Authority, past: &Past) -> Option<Digest> {
        let epoch = state.governance.as_ref()?.epoch.autonomy_epoch;
        let now = state.clock.state_time;
        Some(match step {
            Move::Freeze(w) => {
                let resource = state.resources.get(&self.resource(*w).id());
                let head_and_version = resource.map(|r| (r.head.clone(), r.store_version));
                let grants: Vec<GrantId> = state.governance.as_ref()?.grants.keys().copied().collect();
                let grounds: Vec<StopNumber> = state.stops.keys().copied().collect();
                digest_of(&(now, epoch, head_and_version, grants, grounds))
            }
            Move::Challenge(w) | Move::Withdraw(w) => digest_of(&(past.goals[*w].intent?, now)),
            Move::Approve(w) => digest_of(&self.open_challenge(state, &past.goals[*w].intent?)?),
            Move::Authorize(w, _) => {
                let intent = past.goals[*w].intent?;
                state.intents.get(&intent)?;
                digest_of(&intent)
            }
            Move::AuthorizeAgain(w) | Move::AuthorizeBadly(w, _) => {
                let intent = past.goals[*w].intent?;
                state.intents.get(&intent)?;
                digest_of(&(intent, now, epoch))
            }
            Move::Claim(w, _) | Move::Report(w, _) => {
                let goal = &past.goals[*w];
                let open_claim = open_claim(state, &goal.transaction?);
                digest_of(&(goal.transaction?, goal.marker?, open_claim))
            }
            Move::Red(_, last) => {
                let aims = self.scenario.reds[..=*last].iter();
                let scopes: Option<Vec<RedScope>> = aims.map(|r| scope(r.target, past)).collect();
                digest_of(&scopes?)
            }
            Move::Store(r) | Move::StoreBadly(r, _) => {
                let latch = state.latches.get(&past.reds[*r].latch?)?;
                let previous = latch.attempt.as_ref().map(|a| a.intent.digest());
                digest_of(&(latch.receipt.digest(), previous, epoch))
            }
            Move::PrepareSafety(r, a, _) => {
                let stored = past.reds[*r].attempts.iter();
                digest_of(&stored.clone().find(|s| s.attempt_sequence == *a)?.digest())
            }
            Move::Acknowledge(r) => digest_of(&past.reds[*r].latch?),
            Move::Pulse => digest_of(&now),
            Move::Tick => {
                let next = self.scenario.point(now) + 1;
                (next < self.scenario.times.len()).then(|| digest_of(&now))?
            }
            _ => return None,
        })
    }

    /// The open challenge about an intent, and the counter of the authenticator that answers it.
    fn open_challenge(&self, state: &Authority, intent: &IntentDigest) -> Option<(ChallengeId, u64)> {
        let challenges = state.challenges.iter();
        let (id, _) = challenges.clone().find(|(_, c)| c.binding.intent_digest == *intent)?;
        let keys = &state.governance.as_ref()?.human_keys;
        let alices_key = keys.get(&human_key("alice", OWNER).id())?;
        Some((*id, u64::from(alices_key.counter)))
    }

    pub(super) fn resource(&self, goal: usize) -> ResourceRef {
        match self.scenario.goals[goal] {
            Goal::Land(_, reference) => {
                ResourceRef::GitRef(GitRef { repository: id("repo"), reference: Text::lossy(reference) })
            }
            Goal::Demote | Goal::Reset(_) => ResourceRef::Organism(Text::default()),
        }
    }

    /// Builds and signs a command.
    fn sign_command(&self, step: &Move, state: &Authority, past: &Past) -> Option<RawCommand> {
        match step {
            Move::Freeze(w) => self.freeze_goal(*w, state),
            Move::Challenge(w) => {
                let mut world = World::at(state.clone(), 1_000 * (*w as u64 + 1) + 100);
                Some(world.challenge_command(past.goals[*w].intent?, &alice()))
            }
            Move::Approve(w) => self.approve(past.goals[*w].intent?, state),
            Move::Withdraw(w) => self.withdraw(*w, state, past),
            Move::Authorize(w, moment) => self.authorize(past.goals[*w].intent?, *w, state, *moment, None, 200),
            Move::AuthorizeAgain(w) => {
                let now = self.moment(state)?;
                self.authorize(past.goals[*w].intent?, *w, state, now, None, 300)
            }
            Move::AuthorizeBadly(w, flaw) => {
                let now = self.moment(state)?;
                self.authorize(past.goals[*w].intent?, *w, state, now, Some(*flaw), 400)
            }
            Move::Claim(w, who) => Some(RawCommand::ClaimEffect(self.claim(*w, *who, state, past)?)),
            Move::Report(w, outcome) => self.report(*w, *outcome, state, past),
            Move::Red(first, last) => self.red(*first, *last, state, past),
            Move::Store(r) => {
                let attempt = attempt(*r, state, past, None)?;
                let is_within_limit = attempt.attempt_sequence <= self.scenario.attempts;
                is_within_limit.then(|| RawCommand::StoreSafetyIntent(Box::new(attempt)))
            }
            Move::StoreBadly(r, how) => {
                let attempt = attempt(*r, state, past, Some(*how))?;
                Some(RawCommand::StoreSafetyIntent(Box::new(attempt)))
            }
            Move::PrepareSafety(r, a, signer) => {
                let mut stored = past.reds[*r].attempts.iter();
                let stored = stored.find(|s| s.attempt_sequence == *a)?;
                let n = match signer {
                    Signer::Actuator => ACTUATOR,
                    Signer::Gate => GATE,
                };
                Some(World::at(state.clone(), 0).capability_command(stored, n))
            }
            Move::Acknowledge(r) => {
                let world = World::at(state.clone(), 0);
                Some(world.ack(past.reds[*r].latch?, *r as u64 + 1))
            }
            Move::Pulse => Some(World::at(state.clone(), 0).pulse(state.clock.state_time)),
            Move::Tick => {
                let world = World::at(state.clone(), 0);
                let next = self.scenario.point(world.now()) + 1;
                let time = self.scenario.time(next);
                let readings = world.readings(&[(1, time), (2, time)]);
                Some(RawCommand::Tick { tick: state.clock.tick.next(), readings })
            }
            _ => None,
        }
    }

    pub(super) fn moment(&self, state: &Authority) -> Option<Moment> {
        Some(Moment {
            point: self.scenario.point(state.clock.state_time),
            epoch: state.governance.as_ref()?.epoch.autonomy_epoch.0,
        })
    }

    fn freeze_goal(&self, goal: usize, state: &Authority) -> Option<RawCommand> {
        let mut world = World::at(state.clone(), 1_000 * (goal as u64 + 1));
        let (subject, n, mut proposal) = match self.scenario.goals[goal] {
            Goal::Land(agent, reference) => {
                let resource = state.resources.get(&self.resource(goal).id());
                let head = resource.and_then(|r| r.head.as_ref());
                let old = head.and_then(|head| head.0.first()).copied();
                let new = u8::try_from(goal + 1).ok()?;
                let proposal = world.proposal(agent.name(), reference, old.unwrap_or(0), new);
                (agent.name(), agent.key(), proposal)
            }
            Goal::Demote => {
                let demotion = GrantPayload::Demote { grant_id: world.grant("agent"), tier: Tier::A1 };
                let payload = ActionPayload::GrantChange(Box::new(demotion));
                ("governor", GOVERNOR, world.change(payload))
            }
            Goal::Reset(names) => {
                let live = state.stops.keys().copied();
                let grounds: Vec<StopNumber> = match names {
                    GroundSelection::All => live.collect(),
                    GroundSelection::First => live.take(1).collect(),
                };
                if grounds.is_empty() {
                    return None;
                }
                let cause = Text::lossy("repaired");
                let payload = ActionPayload::ResetFrozen(ResetPayload { grounds, cause });
                ("governor", GOVERNOR, world.change(payload))
            }
        };
        proposal.expires_at = world.now() + INTENT_MS;
        proposal.effect_deadline_ms = EFFECT_MS;
        Some(world.freeze_command(n, subject, &proposal))
    }

    fn withdraw(&self, goal: usize, state: &Authority, past: &Past) -> Option<RawCommand> {
        let mut world = World::at(state.clone(), 1_000 * (goal as u64 + 1) + 500);
        let payload = Withdrawal { intent_digest: past.goals[goal].intent?, reason: Text::default() };
        let payload = payload.to_canonical();
        let (subject, n) = match self.scenario.goals[goal] {
            Goal::Land(agent, _) => (agent.name(), agent.key()),
            Goal::Demote | Goal::Reset(_) => ("governor", GOVERNOR),
        };
        let record = world.envelope_record(subject, &payload);
        let envelope = Envelope::sign(world.scope(), &key(n), &record);
        Some(RawCommand::Withdraw { envelope, payload: Bytes(payload) })
    }

    fn authorize(
        &self,
        intent: IntentDigest,
        goal: usize,
        state: &Authority,
        moment: Moment,
        flaw: Option<Flaw>,
        serial: u64,
    ) -> Option<RawCommand> {
        let mut then = state.clone();
        then.clock.state_time = self.scenario.time(moment.point);
        then.governance.as_mut()?.epoch.autonomy_epoch = AutonomyEpoch(moment.epoch);
        let mut world = World::at(then, 1_000 * (goal as u64 + 1) + serial);
        let mut green = world.green_record(intent);
        if flaw == Some(Flaw::Withheld) {
            green.verdict = VerdictKind::Withheld;
            green.reason = Some(Text::lossy("not convinced"));
        }
        if flaw == Some(Flaw::BeforeTheFreeze) {
            green.issued_at = state.intents.get(&intent)?.frozen_at - 1;
        }
        let sealed = Envelope::sign(world.scope(), &key(SENTINEL), &green);
        let by_quorum = matches!(self.scenario.goals[goal], Goal::Land(..));
        if by_quorum && flaw == Some(Flaw::WrongVariant) {
            return Some(RawCommand::AuthorizePolicy(Box::new(command::PolicyAuthorization {
                intent_digest: intent,
                green: sealed,
                receipts: Vec::new(),
            })));
        }
        if by_quorum {
            let voters = if flaw == Some(Flaw::TwoVotes) { 2 } else { 3 };
            let votes = (0..voters).map(|v| world.vote(intent, v, VoteVerdict::Approve));
            let votes = votes.collect();
            let authorization = world.authorization_with_votes(intent, green, votes);
            return Some(RawCommand::Authorize(Box::new(authorization)));
        }
        Some(RawCommand::AuthorizeHuman(Box::new(command::HumanAuthorization {
            intent_digest: intent,
            green: sealed,
            approvals: Vec::new(),
            confirmations: Vec::new(),
        })))
    }

    fn approve(&self, intent: IntentDigest, state: &Authority) -> Option<RawCommand> {
        let (challenge, counter) = self.open_challenge(state, &intent)?;
        let mut alice = alice();
        let counter = u32::try_from(counter).ok()?;
        alice.authenticator = SoftAuthenticator::es256(&[OWNER + 100; 32], vec![OWNER; 16], counter).ok()?;
        Some(record(&World::at(state.clone(), 0).approve(challenge, &mut alice)))
    }

    fn claim(&self, w: usize, who: Claimer, state: &Authority, past: &Past) -> Option<Envelope> {
        let Goal::Land(agent, _) = self.scenario.goals[w] else {
            return None;
        };
        let record = EffectClaim {
            transaction_id: past.goals[w].transaction?,
            marker: past.goals[w].marker?,
            resource_id: self.resource(w).id(),
            effect_key: match who {
                Claimer::GateAgain => digest("another effect"),
                Claimer::Gate | Claimer::Agent => digest("effect"),
            },
        };
        let n = match who {
            Claimer::Agent => agent.key(),
            Claimer::Gate | Claimer::GateAgain => GATE,
        };
        Some(Envelope::sign(state.scope()?, &key(n), &record))
    }

    fn report(&self, w: usize, outcome: OutcomeKind, state: &Authority, past: &Past) -> Option<RawCommand> {
        let claim = self.claim(w, Claimer::Gate, state, past)?;
        let open_claim = open_claim(state, &past.goals[w].transaction?);
        let intent = state.intents.get(&past.goals[w].intent?)?;
        let (old, new) = intent.intent.payload.old_and_new_head()?;
        let record = EffectOutcome {
            transaction_id: past.goals[w].transaction?,
            marker: past.goals[w].marker?,
            claim_digest: open_claim.unwrap_or_else(|| claim.digest()),
            outcome,
            observed_head: if outcome == OutcomeKind::Done { new } else { old }.clone(),
            detail: Text::default(),
            result: None,
        };
        let sealed = Envelope::sign(state.scope()?, &key(GATE), &record);
        Some(RawCommand::ReportOutcome(sealed))
    }

    fn red(&self, first: usize, last: usize, state: &Authority, past: &Past) -> Option<RawCommand> {
        let mut outbox = Outbox::new();
        for red in &self.scenario.reds[..=last] {
            let scope = scope(red.target, past)?;
            let source = match &scope {
                RedScope::Intent(digest) => Some(*digest),
                _ => None,
            };
            let verbs: Vec<u64> = red.verbs.iter().map(|v| v.number()).collect();
            let verdict = Outbox::verdict(&scope, &verbs, None).to_canonical();
            outbox.push(state.scope()?, source, verdict);
        }
        Some(RawCommand::LatchRed(outbox.entries.split_off(first)))
    }
}

/// The claim of an effect whose outcome is not reported yet.
fn open_claim(state: &Authority, id: &TransactionId) -> Option<Digest> {
    match &state.transactions.get(id)?.stage {
        TransactionStage::Committed { effect: EffectStage::Claimed { claim_digest: claim, .. }, .. } => Some(*claim),
        _ => None,
    }
}

/// The scope of a RED. `None` if the intent that it names does not exist yet.
pub(super) fn scope(target: RedTarget, past: &Past) -> Option<RedScope> {
    Some(match target {
        RedTarget::Everything => RedScope::Everything,
        RedTarget::Subject(agent) => RedScope::Subject(id(agent.name())),
        RedTarget::Intent(goal) => RedScope::Intent(past.goals[goal].intent?),
        RedTarget::Landings => RedScope::ActionClass(LANDINGS),
    })
}

/// The next attempt at the stop of a RED, with an optional distortion.
fn attempt(red: usize, state: &Authority, past: &Past, distortion: Option<Distortion>) -> Option<SafetyActionIntent> {
    let latch = past.reds[red].latch?;
    let previous = state.latches.get(&latch)?.attempt.as_ref();
    let previous = previous.map(|a| a.intent.clone());
    let number = previous.as_ref().map_or(1, |p| p.attempt_sequence + 1);
    let mut world = World::at(state.clone(), 100_000 + 100 * red as u64 + 10 * number);
    let mut attempt = world.attempt(latch);
    match distortion {
        None => {}
        Some(Distortion::ReusedNonce) => attempt.nonce = previous?.nonce,
        Some(Distortion::Wider) => {
            attempt.affected_grants_scope_digest = digest("more than the mandate");
            attempt.immutable_negative_mandate_digest = Mandate::everything().digest();
        }
        Some(Distortion::OldEpoch) => {
            let epoch = attempt.expected_autonomy_epoch.0.checked_sub(1)?;
            attempt.expected_autonomy_epoch = AutonomyEpoch(epoch);
        }
        Some(Distortion::Skipped) => attempt.attempt_sequence += 1,
    }
    Some(attempt)
}
