//! A leaf of the journal in JSON: printed by `journal tail`, and part of `intent show` and `receipt verify`.
//!
//! Each variant of `EventView` shows one kind of event. A typical action writes these events in order: `Frozen` (the
//! intent is stored), `Authorized`, `Prepared`, `Committed`, `EffectClaimed` and `EffectReported`. From `Prepared` on,
//! they name the action by a transaction id. The `Safety…` events are the steps by which the actuator completes a stop.
//!
//! Digests and ids are hexadecimal. `old`, `new` and `head` are heads of a resource, for example commits of a branch.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `journal tail`: one line for each leaf.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct LeafView {
    /// Position of the leaf in the journal.
    pub position: Decimal,
    /// The event.
    #[serde(flatten)]
    pub event_view: EventView,
}

/// Name and fields of an event. Times are RFC 3339 in UTC.
#[expect(clippy::large_enum_variant, reason = "only one exists at a time; a box would only hide the fields")]
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", content = "fields", rename_all = "snake_case")]
pub enum EventView {
    /// The journal has begun.
    Bootstrapped {
        /// Id of the organism.
        organism: String,
        /// Name of the organism.
        organism_name: String,
        /// The kind of organism.
        kind: String,
        /// Number of nodes.
        nodes: u32,
        /// Number of verifiers.
        verifiers: u32,
    },
    /// State time has advanced.
    Ticked {
        /// Number of the tick.
        tick: Decimal,
        /// The new state time.
        state_time: String,
        /// Number of clock readings.
        readings: u32,
    },
    /// The verifiers have a new group key.
    QuorumKeyActivated {
        /// Epoch of the verifiers' group key.
        key_epoch: Decimal,
        /// The public key of the group.
        group_key: String,
        /// Identifies the public keys of the shares.
        public_key_package: String,
    },
    /// A subject has frozen an intent.
    Frozen {
        /// Digest of the intent.
        intent: String,
        /// When it was frozen.
        frozen_at: String,
        /// The subject that has sent the command.
        caller: String,
        /// The subject that carries out the effect.
        executor: Option<String>,
        /// The class of the action, such as `land`.
        action: String,
        /// Who decides: `HUMAN`, `POLICY` or `AGENT_QUORUM`.
        variant: String,
        /// Realm and path of the resource, with a blank between them.
        resource: String,
        /// Name of the repository.
        repository: Option<String>,
        /// Full name of the ref.
        r#ref: Option<String>,
        /// The head before the change.
        old: Option<String>,
        /// The head after the change.
        new: Option<String>,
        /// Only for a guarded call: its action, arguments, inputs and definition.
        call: Option<String>,
        /// The id under which the journal knows the request.
        event_id: String,
        /// When it expires.
        expires_at: String,
        /// The landing request that the agent has signed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        request: Option<String>,
        /// The forge account that has asked for the landing, and the subject to which the account is mapped.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        asker: Option<String>,
        /// The review in which persons have approved this change.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        review: Option<String>,
    },
    /// An intent is decided.
    Authorized {
        /// Digest of the intent.
        intent: String,
        /// Id of the single-use permission.
        capability: String,
        /// How it was decided.
        label: String,
        /// Number of votes.
        votes: u32,
        /// The persons who have decided.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        approvers: Option<String>,
        /// How many verifiers have signed that the commit makes the change that persons approved in a review.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        confirmations: Option<u32>,
    },
    /// A decided intent is prepared.
    Prepared {
        /// Id of the transaction.
        transaction: String,
        /// Digest of the intent.
        intent: String,
    },
    /// An intent is committed.
    Committed {
        /// The commit marker: a number that grows with each COMMIT.
        marker: Decimal,
        /// Id of the transaction.
        transaction: String,
        /// Digest of the intent.
        intent: String,
        /// Time of the COMMIT.
        committed_at: String,
        /// Until when the executor can claim the effect.
        effect_deadline: String,
    },
    /// A transaction has ended before its COMMIT.
    Aborted {
        /// Id of the transaction.
        transaction: String,
        /// Digest of the intent.
        intent: String,
        /// Why it was aborted.
        reason: String,
    },
    /// An intent was withdrawn.
    Withdrawn {
        /// Digest of the intent.
        intent: String,
        /// The subject that has sent the command.
        caller: String,
        /// The id under which the journal knows the request.
        event_id: String,
    },
    /// An executor has claimed an effect.
    EffectClaimed {
        /// Id of the transaction.
        transaction: String,
        /// The commit marker: a number that grows with each COMMIT.
        marker: Decimal,
        /// The key by which a repetition of this claim is recognized.
        effect_key: String,
    },
    /// An executor has reported an outcome.
    EffectReported {
        /// Id of the transaction.
        transaction: String,
        /// How the effect has ended.
        outcome: String,
        /// The head of the resource afterwards.
        head: String,
        /// The executor's reason.
        #[serde(default)]
        detail: String,
        /// The program's exit code. Only for a guarded call, and only if the effector has seen the program end.
        exit_code: Option<u32>,
        /// SHA-256 of the program's whole output.
        output_digest: Option<String>,
    },
    /// A stop has prevented a committed effect.
    EffectWithheld {
        /// Id of the transaction.
        transaction: String,
        /// The commit marker: a number that grows with each COMMIT.
        marker: Decimal,
    },
    /// The journal has latched a RED.
    RedLatched {
        /// Number of the latch.
        latch: Decimal,
        /// Number of the RED in the sentinel's outbox.
        outbox_epoch: Decimal,
        /// How the RED fits into the chain of REDs. `Next` means that all earlier REDs are in the journal. The other
        /// values are `Early`, `Broken` and `Unreadable`.
        chain: String,
        /// When it was latched.
        latched_at: String,
        /// Number, cause and scopes of the stop.
        ground: String,
    },
    /// A RED has joined the chain of earlier REDs.
    RedChained {
        /// Number of the RED in the sentinel's outbox.
        outbox_epoch: Decimal,
        /// Digest of the chain.
        root: String,
    },
    /// A grant was revoked.
    GrantRevoked {
        /// Id of the grant.
        grant: String,
    },
    /// A grant was replaced by one with a lower tier.
    GrantDemoted {
        /// Id of the grant.
        grant: String,
        /// Id of the grant with the lower tier that replaces it.
        becomes: String,
    },
    /// The journal has stored the actuator's intent for a stop.
    SafetyIntentStored {},
    /// The transaction of a stop is prepared.
    SafetyPrepared {
        /// Id of the transaction.
        transaction: String,
    },
    /// A latch has chosen the transaction that completes its stop.
    LatchCommitting {
        /// Number of the latch.
        latch: Decimal,
        /// Id of the transaction.
        transaction: String,
    },
    /// The transaction of a stop is committed.
    SafetyCommitted {
        /// The commit marker: a number that grows with each COMMIT.
        marker: Decimal,
        /// Id of the transaction.
        transaction: String,
    },
    /// A new autonomy epoch is in force.
    EpochPublished {
        /// The autonomy epoch.
        autonomy_epoch: Decimal,
        /// The autonomy mode.
        mode: String,
    },
    /// A stop is complete.
    SafetyTerminal {
        /// Number of the latch.
        latch: Decimal,
        /// Id of the transaction.
        transaction: String,
    },
    /// The sentinel has acknowledged a complete stop.
    OutboxAcknowledged {
        /// Number of the latch.
        latch: Decimal,
    },
    /// The journal has refused a command, and records that for audits.
    Refused {
        /// Name of the subject.
        subject: String,
        /// The refusal code.
        code: String,
        /// Digest of the refused command.
        command: String,
    },
    /// The journal has recorded a digest of its state.
    StateRoot {
        /// Digest of the state.
        authority: String,
        /// The Raft term.
        term: Decimal,
        /// Index of the Raft entry.
        index: Decimal,
        /// Number of leaves.
        size: Decimal,
    },
    /// A person has got a challenge to sign.
    ChallengeIssued {
        /// Id of the challenge that the person signs.
        challenge: String,
        /// Digest of the intent.
        intent: String,
        /// The person who approves.
        approver: String,
    },
    /// A change to the organism is in force.
    Activated {
        /// Id of the transaction.
        transaction: String,
        /// The commit marker: a number that grows with each COMMIT.
        marker: Decimal,
        /// The autonomy epoch.
        autonomy_epoch: Decimal,
    },
    /// The constitution has changed.
    ConstitutionAmended {
        /// Version of the constitution.
        constitution_epoch: Decimal,
        /// Digest of the new constitution.
        constitution: String,
    },
    /// A subject has got a grant.
    GrantGiven {
        /// Id of the grant.
        grant: String,
        /// Id of the grant that it replaces.
        replaces: Option<String>,
    },
    /// A subject was enrolled, changed or revoked.
    SubjectChanged {
        /// Name of the subject.
        subject: String,
        /// Whether it is revoked.
        revoked: bool,
    },
    /// A person's key was enrolled or revoked.
    HumanKeyChanged {
        /// Id of the key.
        key: String,
        /// Name of the subject.
        subject: String,
        /// Whether it is revoked.
        revoked: bool,
    },
    /// The roster has changed.
    RosterChanged {
        /// Version of the roster.
        roster_epoch: Decimal,
    },
    /// A node has returned with a new disk.
    NodeRejoined {
        /// Version of the roster.
        roster_epoch: Decimal,
    },
    /// The verifiers' group key has become invalid.
    QuorumKeyVoided {
        /// Epoch of the verifiers' group key.
        key_epoch: Decimal,
    },
    /// Persons have reset a stop.
    GroundsReset {
        /// The numbers of the stops that were reset.
        grounds: String,
    },
    /// The journal has applied an act of the root.
    RootActed {
        /// Number of the act of the root.
        act: Decimal,
        /// The stop that the act has caused, or `none`.
        ground: String,
    },
    /// The feature level has risen.
    FeatureLevelRaised {
        /// The feature level in force.
        feature_level: Decimal,
    },
    /// Persons have settled an unknown outcome.
    EffectResolved {
        /// Id of the transaction.
        transaction: String,
        /// How the effect has ended.
        outcome: String,
        /// The head of the resource afterwards.
        head: String,
    },
    /// A test pulse has passed the stop path.
    StopPathProven {
        /// The time as of which the stop path is known to work.
        as_of: String,
    },
    /// A stop has ordered a rollback.
    RollbackOrdered {
        /// Id of the transaction.
        transaction: String,
        /// Number of the latch.
        latch: Decimal,
        /// The transaction whose effect is rolled back.
        undoes: String,
        /// The plan of the rollback.
        plan: String,
        /// Realm and path of the resource, with a blank between them.
        resource: String,
    },
    /// The journal has counted a start of a verifier.
    BootCounted {
        /// Name of the verifier.
        verifier: String,
        /// Number of the start.
        boot: Decimal,
    },
    /// A person has approved an intent.
    ApprovalRecorded {
        /// Digest of the intent.
        intent: String,
        /// The person who approves.
        approver: String,
        /// Id of the challenge that the person signs.
        challenge: String,
    },
    /// A person has declined an intent.
    DeclineRecorded {
        /// Digest of the intent.
        intent: String,
        /// Name of the person.
        person: String,
        /// Id of the challenge that the person signs.
        challenge: String,
        /// The person's reason.
        reason: String,
    },
    /// An intent has ended because persons declined it.
    Declined {
        /// Digest of the intent.
        intent: String,
        /// The person who declined last.
        person: String,
        /// The person's reason.
        reason: String,
    },
    /// A mission has changed.
    Mission {
        /// The mission, such as `m7`.
        mission: String,
        /// Number of the event in its mission.
        head: Decimal,
        /// What has happened.
        change: String,
    },
    /// The records of ended missions are written.
    MissionsRecorded {
        /// Number of ended missions that have a record for people.
        records: Decimal,
        /// Who has written the records.
        by: String,
    },
    /// A change to the organism has ended an intent.
    Voided {
        /// Digest of the intent.
        intent: String,
        /// Id of the transaction that has changed the organism.
        transaction: String,
    },
    /// Persons have added a repository.
    RepositoryAdded {
        /// Name of the repository.
        repository: String,
        /// Where the repository is.
        url: String,
    },
    /// A named check was requested.
    CheckRequested {
        /// Id of the job. All tries of one check on one commit and base have the same id.
        job: String,
        /// Name of the repository.
        repository: String,
        /// Name of the check.
        check: String,
        /// Id of the commit.
        commit: String,
    },
    /// A runner has reported a named check.
    CheckReported {
        /// Id of the job.
        job: String,
        /// Name of the runner.
        runner: String,
        /// The runner's verdict.
        verdict: String,
    },
    /// A git gate has reported on its repository.
    GateReported {
        /// Name of the repository.
        repository: String,
        /// Whether the git gate is a relay to a forge.
        is_relay: bool,
        /// The refs that have moved without the git gate.
        moved: Vec<String>,
        /// How the protection is weakened, or empty.
        weakness: String,
        /// Why the git gate cannot tell the state of the repository, or empty.
        unknown: String,
    },
    /// A landing request has changed.
    Queue {
        /// Id of the landing request.
        request: String,
        /// `requested`, `repeated`, `built`, `dropped`, or why the request has ended.
        change: String,
    },
    /// Persons have accepted a head that did not land through redlatch.
    HeadAdopted {
        /// Realm and path of the resource, with a blank between them.
        resource: String,
        /// The adopted head.
        head: String,
    },
    /// The journal has recorded evidence for autonomy or for a release.
    Evidence {
        /// The kind of entry: `request`, `measure`, `mark_wrong`, `seal`, `reveal`, `gate`, `review`, `order_build`,
        /// `build` or `fail_build`.
        act: String,
        /// Who has acted.
        by: String,
        /// The measured subject, the intent, or the mission.
        about: String,
        /// The evidence in words.
        detail: String,
    },
    /// This build cannot read the leaf. It has no fields.
    #[serde(rename = "unknown to this build")]
    Unknown,
}
