//! The journal of the fake nodes, and the changes that the tests of verifiers make in it.

use redlatch_fakes::cluster::Cluster;
use redlatch_journal::authority::Governance;
use redlatch_journal::{development, evolve};
use redlatch_kit::history::{self, History, Signer};
use redlatch_kit::sentinel::policy;
use redlatch_kit::{START, World, id, key, numbered_parties};
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event, Reply};
use redlatch_types::in_force::{ActiveKey, GovernanceInForce};
use redlatch_types::policy::Policy;
use redlatch_types::receipt::Receipt;
use redlatch_types::records::*;
use redlatch_types::*;

/// A number that the first history never reaches.
pub(crate) const LAST_NUMBER: u64 = 10_000;

/// The journal, shared by the nodes and the test.
#[derive(Clone)]
pub(crate) struct Journal {
    pub(crate) cluster: Cluster,
}

impl Journal {
    pub(crate) fn new() -> Journal {
        Journal::of(development::genesis(numbered_parties()))
    }

    /// A journal whose boot policy refuses every build, because the roster lists no build.
    pub(crate) fn refusing_builds() -> Journal {
        let mut genesis = development::genesis(numbered_parties());
        genesis.kernel.verified_boot_policy_digest = builds::BootPolicy::Refuse.digest();
        genesis.constitution.safety_kernel_digest = genesis.kernel.digest();
        genesis.grants.clear();
        genesis.activations.truncate(1);
        genesis.activations[0].safety_kernel_digest = genesis.kernel.digest();
        genesis.activations[0].target_constitution_digest = genesis.constitution.digest();
        Journal::of(genesis)
    }

    fn of(genesis: Genesis) -> Journal {
        let cluster = Cluster::new(genesis);
        cluster.lock().before_command = |shared, _, _, _| tick(&mut shared.world);
        Journal { cluster }
    }

    pub(crate) fn genesis(&self) -> Genesis {
        self.cluster.genesis()
    }

    pub(crate) fn apply(&self, command: &RawCommand) -> Result<Acceptance, Refusal> {
        self.cluster.world(|world| world.apply(command.clone()).reply)
    }

    pub(crate) fn policy(&self) -> Policy {
        policy(self.genesis().scope())
    }

    /// Begins history 1 after the leaves so far, as restored nodes do. Everything is frozen then.
    pub(crate) fn recover(&self) {
        let recover = |world: &mut World| redlatch_kit::recover(world, |it| it.last_number = LAST_NUMBER);
        self.cluster.world(recover).expect("the act must follow");
    }

    /// Resets every freeze, by writing the event of such a decision.
    pub(crate) fn reset_freezes(&self) {
        let grounds = self.cluster.world(|it| it.state.authority.stops.keys().copied().collect());
        self.write(&[Event::StopsReset { stops: grounds }]);
    }

    /// All leaves as a history whose heads nodes 1 and 2 sign.
    pub(crate) fn history(&self) -> History {
        let signer = |n: u8| Signer { name: format!("n{n}"), keys: history::keys(n) };
        let shared = self.cluster.lock();
        History::of(shared.origin(), shared.world.leaves.clone(), [1, 2].map(signer))
    }

    /// Number of leaves.
    pub(crate) fn size(&self) -> u64 {
        self.cluster.lock().size()
    }

    /// The receipt of a leaf under the current head, cosigned by two of three nodes.
    pub(crate) fn receipt(&self, index: u64) -> Receipt {
        self.cluster.lock().receipt(index)
    }

    /// Freezes a landing. Returns the intent and the receipt of its freeze.
    pub(crate) fn freeze(&self, new: u8) -> (Intent, String) {
        let new = u32::from_be_bytes([new; 4]);
        self.freeze_under(self.genesis().grants[0].id(), new)
    }

    /// Like [`Journal::freeze`], for more than 255 intents.
    pub(crate) fn freeze_nth(&self, new: u32) -> (Intent, String) {
        self.freeze_under(self.genesis().grants[0].id(), new)
    }

    /// Like [`Journal::freeze_nth`], under another grant of the agent.
    pub(crate) fn freeze_under(&self, grant: GrantId, new: u32) -> (Intent, String) {
        let new = new.to_be_bytes();
        let genesis = self.genesis();
        let payload = ActionPayload::Land(LandPayload {
            resource: GitRef { repository: id("repo"), reference: Text::lossy("refs/heads/main") },
            old: Bytes(vec![]),
            new: Bytes(new.repeat(5)),
        });
        let proposal = ActionProposal {
            applicable_grant_id: Some(grant),
            executor_subject_id: Some(id("gate")),
            ..ActionProposal::new(id("repo"), payload, RollbackPlan::MoveRefBack, START + 3_600_000, 600_000)
        };
        let payload = proposal.to_canonical();
        let event_id = EventId(Digest::of(&new));
        let envelope = CommandHeader::new(event_id, id("agent"), ActorKind::Agent, &payload, START, START + 600_000);
        let sealed = Envelope::sign(genesis.scope(), &key(10), &envelope);
        let command = RawCommand::FreezeIntent { envelope: sealed, payload: Bytes(payload) };
        let digest = self.cluster.world(|world| world.freeze(command));
        let receipt = self.cluster.freeze_receipt(digest);
        let leaf = Receipt::parse(receipt.as_bytes()).unwrap().leaf;
        let Ok(Event::Frozen { intent, .. }) = Event::from_canonical(&leaf) else {
            panic!("the receipt must prove a freeze");
        };
        (*intent, receipt)
    }

    /// Freezes a landing that persons decide, by writing the event of such a freeze.
    pub(crate) fn freeze_for_persons(&self, new: u8) -> (Intent, String) {
        self.freeze_copy(&self.freeze(new).1, |it| it.required_authority_variant = AuthorityVariant::Human)
    }

    /// Freezes a changed copy of the intent in a receipt, by writing the event of such a freeze.
    pub(crate) fn freeze_copy(&self, receipt: &str, change: impl FnOnce(&mut Intent)) -> (Intent, String) {
        let leaf = Receipt::parse(receipt.as_bytes()).unwrap().leaf;
        let Ok(Event::Frozen { frozen_at: at, mut intent, origination: origin, .. }) = Event::from_canonical(&leaf)
        else {
            panic!("the receipt must prove a freeze");
        };
        change(&mut intent);
        let position = self.size();
        self.write(&[Event::Frozen {
            digest: intent.digest(),
            frozen_at: at,
            intent: intent.clone(),
            origination: origin,
        }]);
        (*intent, self.receipt(position).to_string())
    }

    /// Replaces the verifiers by writing the events of such a change. The journal's own tests check when it is allowed.
    pub(crate) fn change_verifiers(&self, verifiers: Vec<RosterVerifier>) {
        let governance = self.governance();
        let mut roster = governance.roster.clone();
        roster.roster_epoch = roster.roster_epoch.next();
        roster.verifiers = verifiers;
        let mut constitution = governance.constitution.successor();
        let spec = &mut constitution.independence_spec;
        spec.four_voting_verifier_principals = roster.verifier_seats();
        let epoch = EpochRecord {
            autonomy_epoch: governance.epoch.autonomy_epoch.next(),
            constitution_epoch: constitution.constitution_epoch,
            constitution_digest: constitution.digest(),
            quorum_key_epoch: KeyEpoch(0),
            ..governance.epoch.clone()
        };
        let events = [
            Event::RosterChanged { roster: Box::new(roster) },
            Event::ConstitutionAmended { constitution: Box::new(constitution) },
            Event::QuorumKeyVoided { epoch: governance.last_key_epoch },
            Event::EpochPublished { record: Box::new(epoch) },
        ];
        self.write(&events);
    }

    /// Gives the agent another grant that differs from the one in the genesis by its budget.
    pub(crate) fn give_grant(&self, budget: u64) -> AutonomyGrant {
        let mut grant = self.genesis().grants[0].clone();
        grant.budget = budget;
        self.write(&[Event::GrantGiven { replaces: None, grant: Box::new(grant.clone()) }]);
        grant
    }

    fn write(&self, events: &[Event]) {
        let world = &mut self.cluster.lock().world;
        for event in events {
            let leaf = event.to_canonical();
            let frontier = &mut world.state.log.frontier;
            frontier.append(merkle::leaf_hash(&leaf), &mut Vec::new());
            evolve(&mut world.state.authority, event);
            world.leaves.push(leaf);
            world.events.push(event.clone());
        }
    }

    pub(crate) fn governance(&self) -> Governance {
        self.cluster.world(|world| world.governance())
    }

    pub(crate) fn in_force(&self) -> GovernanceInForce {
        let governance = self.governance();
        GovernanceInForce {
            scope: governance.scope(),
            roster: governance.roster.clone(),
            constitution: governance.constitution.clone(),
            autonomy_epoch: governance.epoch.autonomy_epoch,
            quorum_key: governance.quorum_key.map(|key| ActiveKey {
                epoch: key.epoch,
                group_key: key.group_key,
                public_key_package_digest: key.public_key_package_digest,
            }),
            last_key_epoch: governance.last_key_epoch,
            ..GovernanceInForce::of_genesis(&self.genesis())
        }
    }

    /// The quorum key in force, if there is one.
    pub(crate) fn quorum_key(&self) -> Option<redlatch_journal::authority::QuorumKey> {
        self.governance().quorum_key
    }

    /// From now on, all nodes answer commands with this reply, and do not apply them.
    pub(crate) fn answer_commands_with(&self, reply: Option<Result<Acceptance, Refusal>>) {
        self.cluster.lock().fixed_reply = reply.map(Reply::from);
    }
}

/// Advances the journal's time by a second, with the readings of two nodes.
fn tick(world: &mut World) {
    let time = world.now() + 1_000;
    let readings = world.readings(&[(1, time), (2, time)]);
    world.apply(RawCommand::Tick { tick: world.state.authority.clock.tick.next(), readings });
}
