//! Builds the answers of `redlatch governance` and `redlatch key status` from the current rules and parties. These
//! answers are what one node reports, without a proof. Only receipts prove the changes of the rules.

mod level;
mod scopes;
mod upgrade;

use redlatch_ballot::missing::Tolerance;
use redlatch_ballot::tally::QuorumMinimums;
use redlatch_types::records::{AutonomyGrant, OwnedTarget, OwnerRule};
use redlatch_types::time::rfc3339;

use crate::answer::{
    GovernanceReport, GovernedDecider, GovernedGrant, GovernedKey, GovernedNode, GovernedOwners, GovernedRepository,
    GovernedStop, GovernedSubject, KeyStatus, SeatedVerifier,
};
use crate::client::Client;
use crate::failure::Failure;
use crate::govern::deciders;
use crate::govern::propose::parse;
use crate::in_force::InForce;

impl Client {
    /// The current mode, subjects, grants, keys of persons, and everything that is stopped.
    pub async fn governance(&self) -> Result<GovernanceReport, Failure> {
        let client = &self.for_call().await?;
        Ok(GovernanceReport::from(&client.in_force().await?))
    }

    /// The quorum's key, and which of its verifiers may be down.
    pub async fn key_status(&self) -> Result<(KeyStatus, Tolerance), Failure> {
        let client = &self.for_call().await?;
        let in_force = client.in_force().await?;
        let tolerance = tolerance(&in_force);
        Ok((status_answer(&in_force, &tolerance), tolerance))
    }
}

impl From<&InForce> for GovernanceReport {
    fn from(in_force: &InForce) -> GovernanceReport {
        answer(in_force)
    }
}

fn answer(in_force: &InForce) -> GovernanceReport {
    let subject = |subject: &redlatch_types::records::ClientIdentity| GovernedSubject {
        subject: subject.subject_id.to_string(),
        kind: subject.actor_kind.to_string(),
        scopes: texts(&subject.scopes),
        person: subject.person.as_ref().map(ToString::to_string),
        admitted_until: subject.admission.as_ref().map(|admission| rfc3339(admission.expires_at)),
        revoked: subject.revoked_at.is_some(),
    };
    let nodes = in_force.roster.nodes.iter().map(|node| GovernedNode {
        node: node.name.to_string(),
        number: node.node_id.0.into(),
        seat: node.seat.to_string(),
    });
    let repositories = in_force.repositories.iter().map(|repository| GovernedRepository {
        repository: repository.name.to_string(),
        url: repository.url.to_string(),
    });
    let keys = in_force.human_keys.iter().map(|key| GovernedKey {
        key: key.id().to_string(),
        person: key.subject_id.to_string(),
        device: key.platform.to_string(),
        class: key.attestation_class.to_string(),
        location: key.location().to_owned(),
        revoked: key.revoked_at.is_some(),
    });
    let stops =
        in_force.stops.iter().map(|stop| GovernedStop { ground: stop.number.0.into(), cause: stop.cause.to_string() });
    let deciders = deciders::of(in_force).into_iter().map(|decider| GovernedDecider {
        person: decider.person.to_string(),
        can_approve: decider.can_approve,
        may_be_absent: decider.may_be_absent,
        keys: (decider.keys as u64).into(),
        needs_second_key: decider.needs_second_key,
    });
    GovernanceReport {
        mode: in_force.epoch.active_mode.to_string(),
        autonomy_epoch: in_force.epoch.autonomy_epoch.0.into(),
        constitution_epoch: in_force.constitution.constitution_epoch.0.into(),
        roster_epoch: in_force.roster.roster_epoch.0.into(),
        persons_required: in_force.constitution.human_approvals_required.into(),
        nodes: nodes.collect(),
        subjects: in_force.subjects.iter().map(subject).collect(),
        grants: in_force.grants.iter().map(|(grant, committed)| grant_answer(grant, *committed)).collect(),
        repositories: repositories.collect(),
        human_keys: keys.collect(),
        grounds: stops.collect(),
        deciders: deciders.collect(),
        owners: in_force.constitution.owner_rules().iter().map(owners_answer).collect(),
    }
}

fn owners_answer(rule: &OwnerRule) -> GovernedOwners {
    let (path, resource) = match &rule.owned {
        OwnedTarget::Realm => (None, None),
        OwnedTarget::Paths(pattern) => (Some(pattern.to_string()), None),
        OwnedTarget::Resources(prefix) => (None, Some(prefix.to_string())),
    };
    GovernedOwners {
        realm: rule.realm.to_string(),
        path,
        resource,
        approvals: rule.owners.approvals.into(),
        persons: texts(&rule.owners.persons),
    }
}

/// Describes a grant. `committed` is the number of actions that have used its budget.
fn grant_answer(grant: &AutonomyGrant, committed: u64) -> GovernedGrant {
    GovernedGrant {
        grant: grant.id().to_string(),
        subject: grant.subject_id.to_string(),
        tier: grant.max_tier.to_string(),
        mode: grant.mode.to_string(),
        actions: texts(&grant.action_classes),
        budget: grant.budget.into(),
        committed: committed.into(),
        expires_at: rfc3339(grant.expires_at),
        resources: grant.resource_environment_scope.iter().map(parse::scope_text).collect(),
        daily_budget: grant.daily_budget.map(Into::into),
        restorable_tier: grant.restorable_tier.map(|tier| tier.to_string()),
    }
}

fn texts<T: ToString>(values: &[T]) -> Vec<String> {
    values.iter().map(ToString::to_string).collect()
}

/// Which verifiers may be down without blocking decisions.
fn tolerance(in_force: &InForce) -> Tolerance {
    let spec = &in_force.constitution.independence_spec;
    let floors = QuorumMinimums::of(&in_force.kernel, spec);
    Tolerance::of(&in_force.roster.verifiers, floors)
}

/// The answer of `key status`. A group key comes into force only after all four verifiers have confirmed their shares.
/// So `confirmed` is true whenever there is a key.
fn status_answer(in_force: &InForce, tolerance: &Tolerance) -> KeyStatus {
    let verifiers = in_force.roster.verifiers.iter().map(|verifier| SeatedVerifier {
        verifier: verifier.verifier_id.to_string(),
        seat: u64::from(verifier.identifier).into(),
        domain: verifier.failure_domain.to_string(),
        vote_key: verifier.vote_key.to_string(),
        may_be_down: tolerance.spare.contains(&verifier.verifier_id),
    });
    let epoch = in_force.epoch.quorum_key_epoch.0;
    KeyStatus {
        quorum_key_epoch: epoch.into(),
        confirmed: epoch != 0,
        roster_epoch: in_force.roster.roster_epoch.0.into(),
        verifiers: verifiers.collect(),
    }
}
