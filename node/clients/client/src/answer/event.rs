//! A leaf of the journal in JSON: printed by `journal tail`, and part of `intent show` and `receipt verify`.
//!
//! Digests and ids are hexadecimal. `old`, `new` and `head` are heads of a resource, for example commits of a branch.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// A leaf and its position.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Leaf {
    pub position: Decimal,
    #[serde(flatten)]
    pub event_view: EventView,
}

/// Name and fields of an event. Times are RFC 3339 in UTC.
#[expect(clippy::large_enum_variant, reason = "only one exists at a time; a box would only hide the fields")]
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", content = "fields", rename_all = "snake_case")]
pub enum EventView {
    Bootstrapped {
        organism: String,
        organism_name: String,
        kind: String,
        nodes: u32,
        verifiers: u32,
    },
    Ticked {
        tick: Decimal,
        state_time: String,
        readings: u32,
    },
    QuorumKeyActivated {
        key_epoch: Decimal,
        group_key: String,
        public_key_package: String,
    },
    Frozen {
        intent: String,
        frozen_at: String,
        caller: String,
        executor: Option<String>,
        action: String,
        /// Who decides: `HUMAN`, `POLICY` or `AGENT_QUORUM`.
        variant: String,
        resource: String,
        repository: Option<String>,
        r#ref: Option<String>,
        old: Option<String>,
        new: Option<String>,
        /// A guarded call: its action, arguments, inputs and definition.
        call: Option<String>,
        event_id: String,
        expires_at: String,
        /// The landing request that the agent has signed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        request: Option<String>,
        /// The forge account that has asked, and the subject as which it asks.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        asker: Option<String>,
        /// The review in which persons have approved this change.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        review: Option<String>,
    },
    Authorized {
        intent: String,
        /// Id of the single-use permission.
        capability: String,
        label: String,
        votes: u32,
        /// The persons who have decided.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        approvers: Option<String>,
        /// How many verifiers have signed that the commit is the approved change.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        confirmations: Option<u32>,
    },
    Prepared {
        transaction: String,
        intent: String,
    },
    Committed {
        marker: Decimal,
        transaction: String,
        intent: String,
        committed_at: String,
        effect_deadline: String,
    },
    Aborted {
        transaction: String,
        intent: String,
        reason: String,
    },
    Withdrawn {
        intent: String,
        caller: String,
        event_id: String,
    },
    EffectClaimed {
        transaction: String,
        marker: Decimal,
        effect_key: String,
    },
    EffectReported {
        transaction: String,
        outcome: String,
        head: String,
        /// The executor's reason.
        #[serde(default)]
        detail: String,
        /// Only for a guarded call whose program the effector has seen end.
        exit_code: Option<u32>,
        output_digest: Option<String>,
    },
    EffectWithheld {
        transaction: String,
        marker: Decimal,
    },
    RedLatched {
        latch: Decimal,
        /// Number of the RED in the sentinel's outbox.
        outbox_epoch: Decimal,
        /// Whether all earlier REDs are in the journal: `Next`, or else `Early`, `Broken` or `Unreadable`.
        chain: String,
        latched_at: String,
        /// Number, cause and scopes of the freeze.
        ground: String,
    },
    RedChained {
        outbox_epoch: Decimal,
        root: String,
    },
    GrantRevoked {
        grant: String,
    },
    GrantDemoted {
        grant: String,
        /// Id of the grant with the lower tier that replaces it.
        becomes: String,
    },
    SafetyIntentStored {},
    SafetyPrepared {
        transaction: String,
    },
    LatchCommitting {
        latch: Decimal,
        transaction: String,
    },
    SafetyCommitted {
        marker: Decimal,
        transaction: String,
    },
    EpochPublished {
        autonomy_epoch: Decimal,
        mode: String,
    },
    SafetyTerminal {
        latch: Decimal,
        transaction: String,
    },
    OutboxAcknowledged {
        latch: Decimal,
    },
    Refused {
        subject: String,
        code: String,
        command: String,
    },
    StateRoot {
        authority: String,
        term: Decimal,
        index: Decimal,
        size: Decimal,
    },
    ChallengeIssued {
        challenge: String,
        intent: String,
        approver: String,
    },
    Activated {
        transaction: String,
        marker: Decimal,
        autonomy_epoch: Decimal,
    },
    ConstitutionAmended {
        constitution_epoch: Decimal,
        constitution: String,
    },
    GrantGiven {
        grant: String,
        replaces: Option<String>,
    },
    SubjectChanged {
        subject: String,
        revoked: bool,
    },
    HumanKeyChanged {
        key: String,
        subject: String,
        revoked: bool,
    },
    RosterChanged {
        roster_epoch: Decimal,
    },
    NodeRejoined {
        roster_epoch: Decimal,
    },
    QuorumKeyVoided {
        key_epoch: Decimal,
    },
    GroundsReset {
        grounds: String,
    },
    RootActed {
        act: Decimal,
        ground: String,
    },
    FeatureLevelRaised {
        feature_level: Decimal,
    },
    EffectResolved {
        transaction: String,
        outcome: String,
        head: String,
    },
    StopPathProven {
        as_of: String,
    },
    RollbackOrdered {
        transaction: String,
        latch: Decimal,
        /// The transaction whose effect is rolled back.
        undoes: String,
        plan: String,
        resource: String,
    },
    BootCounted {
        verifier: String,
        boot: Decimal,
    },
    ApprovalRecorded {
        intent: String,
        approver: String,
        challenge: String,
    },
    DeclineRecorded {
        intent: String,
        person: String,
        challenge: String,
        reason: String,
    },
    Declined {
        intent: String,
        /// The person who declined last, and their reason.
        person: String,
        reason: String,
    },
    Mission {
        mission: String,
        /// Number of the event in its mission.
        head: Decimal,
        change: String,
    },
    MissionsRecorded {
        /// Of how many ended missions people can read the record.
        records: Decimal,
        by: String,
    },
    Voided {
        intent: String,
        /// The change to the organism that has ended the intent.
        transaction: String,
    },
    RepositoryAdded {
        repository: String,
        url: String,
    },
    CheckRequested {
        /// All tries of one check on one commit and base have the same id.
        job: String,
        repository: String,
        check: String,
        commit: String,
    },
    CheckReported {
        job: String,
        runner: String,
        verdict: String,
    },
    GateReported {
        repository: String,
        is_relay: bool,
        moved: Vec<String>,
        weakness: String,
        unknown: String,
    },
    Queue {
        request: String,
        /// `requested`, `repeated`, `built`, `dropped`, or why the request has ended.
        change: String,
    },
    HeadAdopted {
        resource: String,
        head: String,
    },
    Evidence {
        /// `request`, `measure`, `mark_wrong`, `seal`, `reveal`, `gate`, `review`, `order_build`, `build` or `fail_build`.
        act: String,
        by: String,
        /// The measured subject, the intent, or the mission.
        about: String,
        detail: String,
    },
    /// This build cannot read the leaf. It has no fields.
    #[serde(rename = "unknown to this build")]
    Unknown,
}
