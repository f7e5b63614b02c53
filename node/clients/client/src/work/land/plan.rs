//! What every step of a landing reads: who lands, and what lands. Each attempt to land builds both values anew.

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_journal::registry::classify;
use redlatch_types::records::{ActionProposal, AuthorityVariant, LandPayload, PullRequestLink};
use redlatch_types::{Digest, IntentDigest, Name, SubjectId};

use super::Land;
use super::evidence::EvidenceFile;
use crate::client::request::RequestIdentity;
use crate::client::{Client, SubjectSigner};
use crate::failure::Failure;
use crate::git::{Git, ObjectFormat, ObjectId};
use crate::in_force::InForce;

/// The subject that lands, with its client and the rules in force.
pub(super) struct LandingCaller {
    pub(super) client: Client,
    pub(super) signer: SubjectSigner,
    pub(super) rules: InForce,
}

impl LandingCaller {
    /// Fetches the current rules, and finds the client's subject in them. Fails if the organism is held.
    pub(super) async fn new(client: Client) -> Result<LandingCaller, Failure> {
        let (signer, rules) = client.signer().await?;
        rules.check_not_held()?;
        Ok(LandingCaller { client, signer, rules })
    }

    /// Predicts who decides the proposal, such as a policy, the verifiers or persons. `None` if the journal would
    /// refuse the proposal.
    pub(super) fn predict_authority(&self, proposal: &ActionProposal) -> Option<AuthorityVariant> {
        let mode = self.rules.epoch.active_mode;
        let payload = &proposal.payload;
        let clauses = &self.rules.constitution.policy;
        let action = classify(proposal.ingress, payload, mode, clauses).ok()?;
        // Where paths have owners, persons decide in place of a policy.
        if action.variant == AuthorityVariant::Policy && self.rules.constitution.has_owned_paths(payload) {
            return Some(AuthorityVariant::Human);
        }
        Some(match proposal.applicable_grant_id {
            None if proposal.asks_persons.is_some() => AuthorityVariant::Human,
            Some(_) => action.variant,
            None => action.without_grant(payload.class()).variant,
        })
    }
}

/// What one attempt lands. Before anything is sent, the plan is checked against the caller's clone, the journal and
/// the branch.
pub(super) struct LandingPlan<'a> {
    /// The caller's arguments, unchanged. The other fields have the resolved values.
    pub(super) arguments: &'a Land,
    /// The caller's clone, which contains the commit.
    pub(super) git: Git,
    pub(super) format: ObjectFormat,
    /// Whether that clone was shallow when the command began.
    pub(super) was_shallow: bool,
    /// Path or URL of the repository behind the git gate.
    pub(super) remote: &'a str,
    /// Whether the repository is on a forge, where a relay moves the branch.
    pub(super) is_relayed: bool,
    pub(super) land: LandPayload,
    pub(super) creates_protected_ref: bool,
    /// Whether a prepared or committed intent has reserved the branch.
    pub(super) is_reserved: bool,
    pub(super) commit: ObjectId,
    /// The commit that the caller has named, if `commit` is a rebase of it.
    pub(super) rebased_from: Option<ObjectId>,
    pub(super) evidence: Vec<EvidenceFile>,
    pub(super) origin: LandingOrigin,
    /// The digest of what the command asks for. A repeat with the same event id must have the same digest.
    pub(super) request_digest: Digest,
    /// What is left of the caller's time limit.
    pub(super) wait: Option<Duration>,
    /// Whether the landing request lives for seven days if `wait` is `None`.
    pub(super) is_durable: bool,
    /// The waived checks, ascending.
    pub(super) waived: Vec<Name>,
    pub(super) pull_request: Option<PullRequestLink>,
    /// The git gate whose service can do the landing through the queue. `None` if this process must do the landing.
    pub(super) queue_gate: Option<SubjectId>,
}

impl LandingPlan<'_> {
    /// The digests of the evidence, ascending.
    pub(super) fn evidence_digests(&self) -> Vec<Digest> {
        Vec::from_iter(BTreeSet::from_iter(self.evidence.iter().map(|it| it.digest)))
    }

    /// Whether the landing is new, and not the repeat of an earlier command.
    pub(super) fn is_new(&self) -> bool {
        matches!(self.origin, LandingOrigin::New { .. })
    }

    pub(super) fn creates_ref(&self) -> bool {
        self.land.old.0.is_empty()
    }
}

/// Whether a landing is new, or repeats an earlier command through `--intent` or `--event-id`.
#[derive(Clone, Copy)]
pub(super) enum LandingOrigin {
    /// The journal does not have the command yet. `store_version` is the journal's version of the branch.
    New { command: RequestIdentity, store_version: u64 },
    /// The earlier command has frozen this intent.
    Intent(IntentDigest),
    /// The earlier command has queued this landing request.
    Request(Digest),
}
