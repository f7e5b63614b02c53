//! Builds the signed commands that a subject sends to the journal.
//!
//! Each command is a payload with a signed envelope. The envelope names the subject, the payload and the event id, and
//! has the issue and expiry times from a `Stamp`. The methods return the encoded command, ready for
//! `Client::submit_stamped`.

use redlatch_types::command::RawCommand;
use redlatch_types::records::{
    ActionProposal, ChallengeRequest, CheckRequest, ClientIdentity, CommandHeader, EvidenceAct, Ingress,
    MissionCommand, QueueAct, Withdrawal,
};
use redlatch_types::{Bytes, Canonical, Envelope, Record, SignatureScope, SigningKey};

use super::{Client, Stamp};
use crate::client::request::RequestIdentity;
use crate::failure::Failure;

/// An enrolled subject with its signing key.
pub struct SubjectSigner {
    /// The subject's enrolment record.
    pub subject: ClientIdentity,
    pub(super) key: SigningKey,
    /// The interface, such as the command line, that the subject's proposals record as their source.
    pub(crate) ingress: Ingress,
}

impl Client {
    /// A client with the same connections, whose proposals record `ingress` as the interface that they came through.
    /// Policies can read that value.
    #[must_use]
    pub fn with_ingress(&self, ingress: Ingress) -> Client {
        Client { ingress, ..self.clone() }
    }

    /// A client with the same connections, which signs with the key in this file. The journal and the sentinel identify
    /// a caller by that key.
    #[must_use]
    pub fn with_signing_key(&self, file: std::path::PathBuf) -> Client {
        let mut client = self.clone();
        std::sync::Arc::make_mut(&mut client.config).signing_key = file;
        client
    }

    /// A client with the same connections, which fetches the changes of the roster but does not store them on disk.
    #[must_use]
    pub fn without_storing(&self) -> Client {
        let mut client = self.clone();
        std::sync::Arc::make_mut(&mut client.config).state.clear();
        client
    }
}

impl SubjectSigner {
    /// Builds a signed FreezeIntent command.
    pub fn freeze(&self, stamp: &Stamp, request: &RequestIdentity, proposal: &ActionProposal) -> Vec<u8> {
        let payload = Bytes(proposal.to_canonical());
        let record = CommandHeader { block_id: proposal.block_id(), ..self.header(stamp, request, &payload) };
        RawCommand::FreezeIntent { envelope: self.sign(stamp.scope, &record), payload }.to_canonical()
    }

    /// Builds a signed Withdraw command.
    pub fn withdraw(&self, stamp: &Stamp, request: &RequestIdentity, withdrawal: &Withdrawal) -> Vec<u8> {
        let payload = Bytes(withdrawal.to_canonical());
        let envelope = self.envelope(stamp, request, &payload);
        RawCommand::Withdraw { envelope, payload }.to_canonical()
    }

    /// Builds a signed OpenChallenge command.
    pub(crate) fn challenge(&self, stamp: &Stamp, request: &RequestIdentity, question: &ChallengeRequest) -> Vec<u8> {
        let payload = Bytes(question.to_canonical());
        let envelope = self.envelope(stamp, request, &payload);
        RawCommand::OpenChallenge { envelope, payload }.to_canonical()
    }

    /// Builds a signed RequestCheck command.
    pub(crate) fn request_check(&self, stamp: &Stamp, request: &RequestIdentity, check: &CheckRequest) -> Vec<u8> {
        let payload = Bytes(check.to_canonical());
        let envelope = self.envelope(stamp, request, &payload);
        RawCommand::RequestCheck { envelope, payload }.to_canonical()
    }

    /// Builds a signed command about evidence.
    pub(crate) fn evidence(&self, stamp: &Stamp, request: &RequestIdentity, act: &EvidenceAct) -> Vec<u8> {
        let payload = Bytes(act.to_canonical());
        let envelope = self.envelope(stamp, request, &payload);
        RawCommand::Evidence { envelope, payload }.to_canonical()
    }

    /// Builds a signed command about the landing queue.
    pub fn queue(&self, stamp: &Stamp, request: &RequestIdentity, act: &QueueAct) -> Vec<u8> {
        let payload = Bytes(act.to_canonical());
        RawCommand::Queue { envelope: self.envelope(stamp, request, &payload), payload }.to_canonical()
    }

    /// Builds a signed command about a mission.
    pub(crate) fn mission(&self, stamp: &Stamp, request: &RequestIdentity, command: &MissionCommand) -> Vec<u8> {
        let payload = Bytes(command.to_canonical());
        let envelope = self.envelope(stamp, request, &payload);
        RawCommand::Mission { envelope, payload }.to_canonical()
    }

    /// The failure of a command that needs a repository, if the subject may use no repository.
    pub fn no_repository(&self) -> Failure {
        let subject = &self.subject.subject_id;
        let text = format!("{subject} is enrolled for no repository");
        Failure::usage(text).hint("configure the key of a subject that is enrolled for the repository")
    }

    /// Signs a record as this subject.
    pub fn sign<T: Record>(&self, scope: SignatureScope, record: &T) -> Envelope {
        Envelope::sign(scope, &self.key, record)
    }

    fn envelope(&self, stamp: &Stamp, request: &RequestIdentity, payload: &Bytes) -> Envelope {
        self.sign(stamp.scope, &self.header(stamp, request, payload))
    }

    /// The record that an envelope signs.
    fn header(&self, stamp: &Stamp, request: &RequestIdentity, payload: &Bytes) -> CommandHeader {
        let subject = &self.subject;
        CommandHeader {
            correlation_id: request.correlation(),
            ..CommandHeader::new(
                request.event,
                subject.subject_id.clone(),
                subject.actor_kind,
                &payload.0,
                stamp.state_time,
                stamp.expires_at,
            )
        }
    }
}
