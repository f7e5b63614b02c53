//! Decodes a command's bytes and checks every signature in it. This is the first of the journal's three pure functions,
//! before `decide` and `evolve`.
//!
//! `admit` reads no state, so any thread may run it and the caller may remember the result. `decide` checks later,
//! against the state at the command's position, whether a key may sign what it signed.

use redlatch_types::command::{self, RawCommand};
use redlatch_types::limits::{
    ASSERTION_PART_LEN_MAX, BATCH_COMMANDS_MAX, CHALLENGES_PER_INTENT_MAX, COMMAND_BYTES_MAX, POLICY_RECEIPTS_MAX,
    RED_SEGMENT_LEN_MAX,
};
use redlatch_types::records::{
    AbortReason, ActionProposal, BootClaim, ChallengeRequest, ChangeConfirmation, CheckRequest, ClockReading,
    CommandHeader, ContractEvidence, EffectClaim, EffectOutcome, EvidenceAct, FeatureSupport, GateReceipt, GateReport,
    Genesis, HumanApproval, HumanDecline, KeyConfirmation, MissionAnswer, MissionCommand, MissionDecision, OutboxAck,
    PulseConfirmation, QueueAct, QuorumDecision, Readback, RedRecord, Rejoin, RootAct, Roster, RunnerEvidence,
    SafetyActionIntent, SafetyCapability, SealList, SentinelVerdict, TestPulse, Text, VerifierVote, Withdrawal,
};
use redlatch_types::sign::{OpenError, SignedBytes};
use redlatch_types::{
    Bytes, Canonical, CapabilityId, Digest, Envelope, IntentDigest, PublicKey, Record, Refusal, SignatureScope, Signed,
    TickNumber, TransactionId,
};

use crate::webauthn;

/// A command whose bytes are canonical and whose signatures are valid.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Command {
    /// Starts the organism.
    Bootstrap(Box<Signed<Genesis>>),
    /// Advances state time, from signed clock readings.
    Tick {
        /// The number of this tick.
        number: TickNumber,
        /// The voters' clocks.
        readings: Vec<Signed<ClockReading>>,
    },
    /// Activates a key of the quorum.
    ActivateQuorumKey(Vec<Signed<KeyConfirmation>>),
    /// Freezes an intent.
    FreezeIntent(Box<ClientCommand<ActionProposal>>),
    /// Decides an intent by its quorum and issues the capability.
    Authorize(Box<QuorumAuthorization>),
    /// Spends the capability and prepares the transaction.
    Prepare {
        /// The decided intent.
        intent: IntentDigest,
        /// The capability that the decision has issued.
        capability: CapabilityId,
    },
    /// Writes the commit marker.
    Commit(TransactionId),
    /// Ends a prepared transaction.
    Abort {
        /// The transaction.
        transaction: TransactionId,
        /// Why it can no longer commit.
        reason: AbortReason,
    },
    /// Withdraws an intent.
    Withdraw(Box<ClientCommand<Withdrawal>>),
    /// An executor announces that it is about to carry out an effect.
    ClaimEffect(Signed<EffectClaim>),
    /// Reports how an effect ended.
    ReportOutcome(Signed<EffectOutcome>),
    /// Latches REDs: stop orders of the sentinel.
    LatchRed(Vec<RedEntry>),
    /// Stores an attempt to carry out the stop of a latched RED.
    StoreSafetyIntent(Box<SafetyActionIntent>),
    /// Prepares the transaction of a stop.
    PrepareSafety(Box<Signed<SafetyCapability>>),
    /// Claims the latch for a stop.
    ClaimSafety(TransactionId),
    /// Ends the latch.
    FinishSafety(TransactionId),
    /// Closes an outbox entry.
    AcknowledgeOutbox(Signed<OutboxAck>),
    /// Writes a `StateRoot` leaf.
    Checkpoint,
    /// Issues a challenge to a person.
    OpenChallenge(Box<ClientCommand<ChallengeRequest>>),
    /// Decides an intent by persons and issues the capability.
    AuthorizeHuman(Box<HumanAuthorization>),
    /// Decides an intent by policy and issues the capability.
    AuthorizePolicy(Box<PolicyAuthorization>),
    /// Puts a committed change of the organism into force.
    Activate(TransactionId),
    /// Replaces the kernel and the roster, signed with the offline root key.
    RootAct(Box<Signed<RootAct>>),
    /// Raises the feature level.
    RaiseFeatureLevel(Vec<Signed<FeatureSupport>>),
    /// Turns a node that has lost its disk into a learner.
    Rejoin(Signed<Rejoin>),
    /// Records that a test pulse passed the stop path.
    ProveStopPath {
        /// The sentinel's pulse.
        pulse: Signed<TestPulse>,
        /// The actuator's confirmation of that pulse.
        heard: Signed<PulseConfirmation>,
    },
    /// Records a verifier's boot, so that a repeated boot number can be detected.
    CountBoot(Signed<BootClaim>),
    /// Moves a joining node to its next step, with the roster that results.
    AdvanceRoster(Box<Roster>),
    /// Records a person's approval.
    RecordApproval(Box<SignedApproval>),
    /// Records that a person declines an intent.
    RecordDecline(Box<SignedDecline>),
    /// Acts on a mission.
    Mission(Box<ClientCommand<MissionCommand>>),
    /// Proves the current contract of a mission.
    VerifyMission(Box<SignedMissionEvidence>),
    /// Records a person's answer about a mission.
    AnswerMission(Box<SignedMissionAnswer>),
    /// Asks the runners for a named check.
    RequestCheck(Box<ClientCommand<CheckRequest>>),
    /// Records the result of a named check.
    ReportCheck(Box<Signed<GateReceipt>>),
    /// A gate says what it has seen of its repository.
    ReportGate(Box<Signed<GateReport>>),
    /// Records evidence, or asks for it.
    Evidence(Box<ClientCommand<EvidenceAct>>),
    /// Asks for a landing, or acts on such a request.
    Queue(Box<ClientCommand<QueueAct>>),
}

/// A client's command: its signed envelope and the payload that the envelope names.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ClientCommand<T> {
    /// The envelope.
    pub envelope: Signed<CommandHeader>,
    /// The payload.
    pub payload: T,
    /// The payload's canonical bytes.
    pub payload_bytes: Bytes,
}

/// The contents of an `Authorize` command. Every signature in it is checked.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct QuorumAuthorization {
    /// The intent.
    pub intent_digest: IntentDigest,
    /// The sentinel's GREEN.
    pub green: Signed<SentinelVerdict>,
    /// The revealed votes.
    pub votes: Vec<Signed<VerifierVote>>,
    /// The hashes that fixed the votes before they were revealed.
    pub seal_list: SealList,
    /// The decision, signed with the group key.
    pub decision: Signed<QuorumDecision>,
}

/// The contents of an `AuthorizeHuman` command. Every signature in it is checked.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct HumanAuthorization {
    /// The intent.
    pub intent_digest: IntentDigest,
    /// The sentinel's GREEN.
    pub green: Signed<SentinelVerdict>,
    /// The persons' approvals.
    pub approvals: Vec<SignedApproval>,
    /// The verifiers' confirmations, if persons have approved a change.
    pub confirmations: Vec<Signed<ChangeConfirmation>>,
}

/// The contents of an `AuthorizePolicy` command. Every signature in it is checked.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct PolicyAuthorization {
    /// The intent.
    pub intent_digest: IntentDigest,
    /// The sentinel's GREEN.
    pub green: Signed<SentinelVerdict>,
    /// The runners' signed results of the commands that they ran.
    pub receipts: Vec<Signed<GateReceipt>>,
}

/// A person's approval whose WebAuthn assertion is validly signed by the passkey that it names. `decide` checks later
/// what the approval claims, and whether this passkey may claim it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SignedApproval {
    record: HumanApproval,
}

impl SignedApproval {
    /// Checks the assertion's signature, and that flags and counter in the record equal the signed
    /// ones.
    ///
    /// # Errors
    /// [`Refusal::LimitExceeded`] if a part is too long, else [`Refusal::BadAssertion`].
    pub fn check(record: HumanApproval) -> Result<SignedApproval, Refusal> {
        let parts = [&record.authenticator_data, &record.client_data_json, &record.signature];
        if parts.iter().any(|p| p.0.len() > ASSERTION_PART_LEN_MAX) {
            return Err(Refusal::LimitExceeded);
        }
        let approval = SignedApproval { record };
        let key =
            webauthn::CredentialKey::from_cose(&approval.record.public_key.0).map_err(|_| Refusal::BadAssertion)?;
        // The signature does not cover the credential's id, so an empty id is enough here.
        let assertion = SignedApproval::assertion(&approval.record, &[]);
        let signed = webauthn::check_signature(&key, &assertion).map_err(|_| Refusal::BadAssertion)?;
        let is_as_signed =
            signed.flags == approval.record.user_presence_flags && signed.counter == approval.record.counter;
        is_as_signed.then_some(approval).ok_or(Refusal::BadAssertion)
    }

    /// The approval.
    pub fn record(&self) -> &HumanApproval {
        &self.record
    }

    /// The assertion in an approval, with `credential_id` as its credential.
    pub(crate) fn assertion<'a>(record: &'a HumanApproval, credential_id: &'a [u8]) -> webauthn::Assertion<'a> {
        webauthn::Assertion {
            credential_id,
            authenticator_data: &record.authenticator_data.0,
            client_data_json: &record.client_data_json.0,
            signature: &record.signature.0,
        }
    }
}

/// A decline whose assertion has a valid signature. `decide` checks later, against the state, whether the
/// assertion also signs the reason.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SignedDecline {
    /// The assertion.
    pub(crate) assertion: SignedApproval,
    /// Why the person declines.
    pub(crate) reason: Text,
}

impl SignedDecline {
    fn check(record: HumanDecline) -> Result<SignedDecline, Refusal> {
        Ok(SignedDecline { assertion: SignedApproval::check(record.assertion)?, reason: record.reason })
    }
}

/// A runner's evidence about a mission. Its signature is checked.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SignedMissionEvidence {
    /// The evidence as it was sent.
    pub record: ContractEvidence,
    /// The statement in it.
    pub statement: RunnerStatement,
}

/// What a runner signed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum RunnerStatement {
    /// The result of a command.
    Receipt(Box<Signed<GateReceipt>>),
    /// What the runner has read from a file, ref or URL.
    Readback(Box<Signed<Readback>>),
}

impl RunnerStatement {
    /// The organism for which the runner signed.
    pub fn scope(&self) -> &SignatureScope {
        match self {
            RunnerStatement::Receipt(signed) => signed.scope(),
            RunnerStatement::Readback(signed) => signed.scope(),
        }
    }

    /// The runner's key.
    pub fn key(&self) -> &PublicKey {
        match self {
            RunnerStatement::Receipt(signed) => signed.key(),
            RunnerStatement::Readback(signed) => signed.key(),
        }
    }

    /// Digest of the signed bytes.
    pub fn digest(&self) -> Digest {
        match self {
            RunnerStatement::Receipt(signed) => signed.digest(),
            RunnerStatement::Readback(signed) => signed.digest(),
        }
    }
}

/// A person's answer about a mission. The assertion has a valid signature. `decide` checks later, against the
/// state, whether the assertion signs this answer.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SignedMissionAnswer {
    /// The answer.
    pub(crate) record: MissionAnswer,
    /// Its assertion.
    pub(crate) assertion: SignedApproval,
}

impl SignedMissionAnswer {
    fn check(record: MissionAnswer) -> Result<SignedMissionAnswer, Refusal> {
        Ok(SignedMissionAnswer { assertion: SignedApproval::check(record.assertion.clone())?, record })
    }

    /// What the person answers.
    pub fn decision(&self) -> &MissionDecision {
        &self.record.decision
    }
}

/// A RED with a valid signature. A RED that this build cannot read is not refused: it is kept, and stops
/// everything.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct RedEntry {
    /// The signed bytes.
    pub signed: SignedBytes,
    /// The decoded outbox entry. `None` if this build cannot decode it, or if its root hash does not match its fields.
    pub entry: Option<RedRecord>,
}

impl Command {
    /// The persons' approvals that the command submits for its decision.
    pub fn approvals(&self) -> &[SignedApproval] {
        let Command::AuthorizeHuman(authorization) = self else {
            return &[];
        };
        &authorization.approvals
    }

    /// Whether the command permits something. `decide` passes every such command through `fence()`, which refuses it if
    /// a stop covers it.
    pub fn is_positive(&self) -> bool {
        match self {
            Command::ActivateQuorumKey(..)
            | Command::Authorize(..)
            | Command::AuthorizeHuman(..)
            | Command::AuthorizePolicy(..)
            | Command::Prepare { .. }
            | Command::Commit(..)
            | Command::ClaimEffect(..)
            | Command::Activate(..)
            | Command::RaiseFeatureLevel(..) => true,
            Command::Bootstrap(..)
            | Command::Tick { .. }
            | Command::FreezeIntent(..)
            | Command::Abort { .. }
            | Command::Withdraw(..)
            | Command::ReportOutcome(..)
            | Command::LatchRed(..)
            | Command::StoreSafetyIntent(..)
            | Command::PrepareSafety(..)
            | Command::ClaimSafety(..)
            | Command::FinishSafety(..)
            | Command::AcknowledgeOutbox(..)
            | Command::Checkpoint
            | Command::OpenChallenge(..)
            | Command::RootAct(..)
            | Command::Rejoin(..)
            | Command::ProveStopPath { .. }
            | Command::CountBoot(..)
            | Command::AdvanceRoster(..)
            | Command::RecordApproval(..)
            | Command::RecordDecline(..)
            | Command::Mission(..)
            | Command::VerifyMission(..)
            | Command::RequestCheck(..)
            | Command::Evidence(..)
            | Command::Queue(..)
            | Command::ReportCheck(..)
            | Command::ReportGate(..)
            | Command::AnswerMission(..) => false,
        }
    }

    /// The client's envelope, if a client signed the command. If the command is refused, the `Refused` event
    /// names this client.
    pub(crate) fn client(&self) -> Option<&Signed<CommandHeader>> {
        match self {
            Command::FreezeIntent(c) => Some(&c.envelope),
            Command::Withdraw(c) => Some(&c.envelope),
            Command::OpenChallenge(c) => Some(&c.envelope),
            Command::Mission(c) => Some(&c.envelope),
            Command::RequestCheck(c) => Some(&c.envelope),
            Command::Queue(c) => Some(&c.envelope),
            Command::Evidence(c) => Some(&c.envelope),
            Command::Bootstrap(..)
            | Command::Tick { .. }
            | Command::ActivateQuorumKey(..)
            | Command::Authorize(..)
            | Command::Prepare { .. }
            | Command::Commit(..)
            | Command::Abort { .. }
            | Command::ClaimEffect(..)
            | Command::ReportOutcome(..)
            | Command::LatchRed(..)
            | Command::StoreSafetyIntent(..)
            | Command::PrepareSafety(..)
            | Command::ClaimSafety(..)
            | Command::FinishSafety(..)
            | Command::AcknowledgeOutbox(..)
            | Command::Checkpoint
            | Command::AuthorizeHuman(..)
            | Command::AuthorizePolicy(..)
            | Command::Activate(..)
            | Command::RootAct(..)
            | Command::RaiseFeatureLevel(..)
            | Command::Rejoin(..)
            | Command::ProveStopPath { .. }
            | Command::CountBoot(..)
            | Command::AdvanceRoster(..)
            | Command::RecordApproval(..)
            | Command::RecordDecline(..)
            | Command::VerifyMission(..)
            | Command::ReportCheck(..)
            | Command::ReportGate(..)
            | Command::AnswerMission(..) => None,
        }
    }
}

/// Decodes `bytes` and checks every signature in it.
///
/// # Errors
/// - [`Refusal::LimitExceeded`] if the command or one of its lists is too long.
/// - [`Refusal::NotCanonical`] if `bytes` are not the canonical encoding of a command.
/// - [`Refusal::BadSignature`] if a signature is invalid.
/// - [`Refusal::BadAssertion`] if a person's approval is invalid.
/// - [`Refusal::CandidateMismatch`] if the envelope names another payload.
pub fn admit(bytes: &[u8]) -> Result<Command, Refusal> {
    if bytes.len() > COMMAND_BYTES_MAX {
        return Err(Refusal::LimitExceeded);
    }
    let raw = RawCommand::from_canonical(bytes).map_err(|_| Refusal::NotCanonical)?;
    open_command(raw)
}

/// Checks every signature in a decoded command.
///
/// # Errors
/// The same as [`admit`], except for the length of the whole command.
pub(crate) fn open_command(raw: RawCommand) -> Result<Command, Refusal> {
    Ok(match raw {
        RawCommand::Bootstrap(genesis) => Command::Bootstrap(Box::new(open(&genesis)?)),
        RawCommand::Tick { tick: number, readings } => Command::Tick { number, readings: open_all(&readings)? },
        RawCommand::ActivateQuorumKey(c) => Command::ActivateQuorumKey(open_all(&c)?),
        RawCommand::FreezeIntent { envelope, payload } => {
            Command::FreezeIntent(Box::new(open_client_command(&envelope, payload)?))
        }
        RawCommand::Authorize(raw) => Command::Authorize(Box::new(open_authorization(*raw)?)),
        RawCommand::Prepare { intent_digest: intent, capability_id: capability } => {
            Command::Prepare { intent, capability }
        }
        RawCommand::Commit(transaction) => Command::Commit(transaction),
        RawCommand::Abort { transaction_id: transaction, reason } => Command::Abort { transaction, reason },
        RawCommand::Withdraw { envelope, payload } => {
            Command::Withdraw(Box::new(open_client_command(&envelope, payload)?))
        }
        RawCommand::ClaimEffect(claim) => Command::ClaimEffect(open(&claim)?),
        RawCommand::ReportOutcome(outcome) => Command::ReportOutcome(open(&outcome)?),
        RawCommand::LatchRed(segment) => Command::LatchRed(open_red_segment(&segment)?),
        RawCommand::StoreSafetyIntent(attempt) => Command::StoreSafetyIntent(attempt),
        RawCommand::PrepareSafety(capability) => Command::PrepareSafety(Box::new(open(&capability)?)),
        RawCommand::ClaimSafety(transaction) => Command::ClaimSafety(transaction),
        RawCommand::FinishSafety(transaction) => Command::FinishSafety(transaction),
        RawCommand::AcknowledgeOutbox(ack) => Command::AcknowledgeOutbox(open(&ack)?),
        RawCommand::Checkpoint => Command::Checkpoint,
        RawCommand::OpenChallenge { envelope, payload } => {
            Command::OpenChallenge(Box::new(open_client_command(&envelope, payload)?))
        }
        RawCommand::AuthorizeHuman(raw) => Command::AuthorizeHuman(Box::new(open_human_authorization(*raw)?)),
        RawCommand::AuthorizePolicy(raw) => Command::AuthorizePolicy(Box::new(PolicyAuthorization {
            intent_digest: raw.intent_digest,
            green: open(&raw.green)?,
            receipts: open_receipts(&raw.receipts)?,
        })),
        RawCommand::Activate(transaction) => Command::Activate(transaction),
        RawCommand::RootAct(act) => Command::RootAct(Box::new(open(&act)?)),
        RawCommand::RaiseFeatureLevel(supports) => Command::RaiseFeatureLevel(open_all(&supports)?),
        RawCommand::Rejoin(rejoin) => Command::Rejoin(open(&rejoin)?),
        RawCommand::ProveStopPath { pulse, confirmation: heard } => {
            Command::ProveStopPath { pulse: open(&pulse)?, heard: open(&heard)? }
        }
        RawCommand::AdvanceRoster(roster) => Command::AdvanceRoster(roster),
        RawCommand::CountBoot(claim) => Command::CountBoot(open(&claim)?),
        RawCommand::RecordApproval(approval) => Command::RecordApproval(Box::new(SignedApproval::check(*approval)?)),
        RawCommand::RecordDecline(decline) => Command::RecordDecline(Box::new(SignedDecline::check(*decline)?)),
        RawCommand::Mission { envelope, payload: act } => Command::Mission(open_client_command(&envelope, act)?.into()),
        RawCommand::RequestCheck { envelope, payload } => {
            Command::RequestCheck(Box::new(open_client_command(&envelope, payload)?))
        }
        RawCommand::Evidence { envelope, payload: act } => {
            Command::Evidence(open_client_command(&envelope, act)?.into())
        }
        RawCommand::Queue { envelope, payload: act } => Command::Queue(open_client_command(&envelope, act)?.into()),
        RawCommand::ReportCheck(receipt) => Command::ReportCheck(Box::new(open(&receipt)?)),
        RawCommand::ReportGate(report) => Command::ReportGate(Box::new(open(&report)?)),
        RawCommand::VerifyMission(record) => Command::VerifyMission(Box::new(open_mission_evidence(*record)?)),
        RawCommand::AnswerMission(answer) => Command::AnswerMission(Box::new(SignedMissionAnswer::check(*answer)?)),
    })
}

fn open_authorization(raw: command::Authorization) -> Result<QuorumAuthorization, Refusal> {
    Ok(QuorumAuthorization {
        intent_digest: raw.intent_digest,
        green: open(&raw.green)?,
        votes: open_all(&raw.votes)?,
        seal_list: raw.sheet,
        decision: open(&raw.decision)?,
    })
}

fn open_human_authorization(raw: command::HumanAuthorization) -> Result<HumanAuthorization, Refusal> {
    Ok(HumanAuthorization {
        intent_digest: raw.intent_digest,
        green: open(&raw.green)?,
        approvals: check_approvals(raw.approvals)?,
        confirmations: open_all(&raw.confirmations)?,
    })
}

fn open_mission_evidence(record: ContractEvidence) -> Result<SignedMissionEvidence, Refusal> {
    let statement = match &record.evidence {
        RunnerEvidence::Receipt(it) | RunnerEvidence::Failure(it) => RunnerStatement::Receipt(Box::new(open(it)?)),
        RunnerEvidence::Readback(it) => RunnerStatement::Readback(Box::new(open(it)?)),
    };
    Ok(SignedMissionEvidence { record, statement })
}

fn check_approvals(approvals: Vec<HumanApproval>) -> Result<Vec<SignedApproval>, Refusal> {
    if approvals.len() > CHALLENGES_PER_INTENT_MAX {
        return Err(Refusal::LimitExceeded);
    }
    approvals.into_iter().map(SignedApproval::check).collect()
}

fn open_receipts(envelopes: &[Envelope]) -> Result<Vec<Signed<GateReceipt>>, Refusal> {
    if envelopes.len() > POLICY_RECEIPTS_MAX {
        return Err(Refusal::LimitExceeded);
    }
    open_all(envelopes)
}

/// Verifies the signature, and decodes the record.
fn open<T: Record>(envelope: &Envelope) -> Result<Signed<T>, Refusal> {
    envelope.open().map_err(|e| match e {
        OpenError::NotCanonical(_) => Refusal::NotCanonical,
        OpenError::BadSignature(_) => Refusal::BadSignature,
    })
}

fn open_all<T: Record>(envelopes: &[Envelope]) -> Result<Vec<Signed<T>>, Refusal> {
    if envelopes.len() > BATCH_COMMANDS_MAX {
        return Err(Refusal::LimitExceeded);
    }
    envelopes.iter().map(open).collect()
}

fn open_client_command<T: Canonical>(envelope: &Envelope, payload: Bytes) -> Result<ClientCommand<T>, Refusal> {
    let envelope: Signed<CommandHeader> = open(envelope)?;
    if envelope.record().payload_digest != Digest::of(&payload.0) {
        return Err(Refusal::CandidateMismatch);
    }
    Ok(ClientCommand {
        envelope,
        payload: T::from_canonical(&payload.0).map_err(|_| Refusal::NotCanonical)?,
        payload_bytes: payload,
    })
}

fn open_red_segment(segment: &[Envelope]) -> Result<Vec<RedEntry>, Refusal> {
    if segment.is_empty() || segment.len() > RED_SEGMENT_LEN_MAX {
        return Err(Refusal::LimitExceeded);
    }
    segment
        .iter()
        .map(|envelope| {
            let signed = envelope.open_leniently::<RedRecord>().map_err(|_| Refusal::BadSignature)?;
            let entry = RedRecord::from_canonical(&envelope.body.0).ok().filter(RedRecord::has_valid_root);
            Ok(RedEntry { signed, entry })
        })
        .collect()
}
