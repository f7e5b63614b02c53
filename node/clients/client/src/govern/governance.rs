//! Builds the answers of `redlatch governance` and `redlatch key status` from the current rules and parties. These
//! answers are what one node reports, without a proof. Only receipts prove the changes of the rules.
//!
//! A grant lets a subject act without a person, within a budget. A ground is the numbered reason why a scope is
//! stopped.
//! A decider is a person who can approve changes to the organism.

mod level;
mod scopes;
mod upgrade;

use redlatch_ballot::missing::Tolerance;
use redlatch_ballot::tally::Floors;
use redlatch_types::records::{AutonomyGrant, Owned, OwnerRule};
use redlatch_types::time::rfc3339;

use crate::answer::{
    Governed, GovernedDecider, GovernedGrant, GovernedGround, GovernedKey, GovernedNode, GovernedOwners,
    GovernedRepository, GovernedSubject, KeyStatus, SeatedVerifier,
};
use crate::client::Client;
use crate::failure::Failure;
use crate::govern::deciders;
use crate::govern::propose::parse;
use crate::in_force::InForce;

impl Client {
    /// The current mode, subjects, grants, keys of persons, and everything that is frozen.
    pub async fn governance(&self) -> Result<Governed, Failure> {
        let client = &self.for_call().await?;
        Ok(Governed::from(&client.in_force().await?))
    }

    /// The quorum's key, and which of its verifiers may be down.
    pub async fn key_status(&self) -> Result<(KeyStatus, Tolerance), Failure> {
        let client = &self.for_call().await?;
        let in_force = client.in_force().await?;
        let tolerance = tolerance(&in_force);
        Ok((status_answer(&in_force, &tolerance), tolerance))
    }
}

impl From<&InForce> for Governed {
    fn from(in_force: &InForce) -> Governed {
        answer(in_force)
    }
}

fn answer(in_force: &InForce) -> Governed {
    let subject = |it: &redlatch_types::records::ClientIdentity| GovernedSubject {
        subject: it.subject_id.to_string(),
        kind: it.actor_kind.to_string(),
        scopes: texts(&it.scopes),
        person: it.person.as_ref().map(ToString::to_string),
        admitted_until: it.admission.as_ref().map(|it| rfc3339(it.expires_at)),
        revoked: it.revoked_at.is_some(),
    };
    let nodes = in_force.roster.nodes.iter().map(|it| GovernedNode {
        node: it.name.to_string(),
        number: it.node_id.0.into(),
        seat: it.seat.to_string(),
    });
    let repositories = in_force
        .repositories
        .iter()
        .map(|it| GovernedRepository { repository: it.name.to_string(), url: it.url.to_string() });
    let keys = in_force.human_keys.iter().map(|it| GovernedKey {
        key: it.id().to_string(),
        person: it.subject_id.to_string(),
        device: it.platform.to_string(),
        class: it.attestation_class.to_string(),
        location: it.location().to_owned(),
        revoked: it.revoked_at.is_some(),
    });
    let grounds =
        in_force.grounds.iter().map(|it| GovernedGround { ground: it.number.0.into(), cause: it.cause.to_string() });
    let deciders = deciders::of(in_force).into_iter().map(|it| GovernedDecider {
        person: it.person.to_string(),
        can_approve: it.can_approve,
        may_be_absent: it.may_be_absent,
        keys: (it.keys as u64).into(),
        needs_second_key: it.needs_second_key,
    });
    Governed {
        mode: in_force.epoch.active_mode.to_string(),
        autonomy_epoch: in_force.epoch.autonomy_epoch.0.into(),
        constitution_epoch: in_force.constitution.constitution_epoch.0.into(),
        roster_epoch: in_force.roster.roster_epoch.0.into(),
        persons_required: in_force.constitution.human_approvals_required.into(),
        nodes: nodes.collect(),
        subjects: in_force.subjects.iter().map(subject).collect(),
        grants: in_force.grants.iter().map(grant_answer).collect(),
        repositories: repositories.collect(),
        human_keys: keys.collect(),
        grounds: grounds.collect(),
        deciders: deciders.collect(),
        owners: in_force.constitution.owner_rules().iter().map(owners_answer).collect(),
    }
}

fn owners_answer(rule: &OwnerRule) -> GovernedOwners {
    let (path, resource) = match &rule.owned {
        Owned::Realm => (None, None),
        Owned::Paths(pattern) => (Some(pattern.to_string()), None),
        Owned::Resources(prefix) => (None, Some(prefix.to_string())),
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
fn grant_answer((it, committed): &(AutonomyGrant, u64)) -> GovernedGrant {
    GovernedGrant {
        grant: it.id().to_string(),
        subject: it.subject_id.to_string(),
        tier: it.max_tier.to_string(),
        mode: it.mode.to_string(),
        actions: texts(&it.action_classes),
        budget: it.budget.into(),
        committed: (*committed).into(),
        expires_at: rfc3339(it.expires_at),
        resources: it.resource_environment_scope.iter().map(parse::written).collect(),
        daily_budget: it.daily_budget.map(Into::into),
        restorable_tier: it.restorable_tier.map(|tier| tier.to_string()),
    }
}

fn texts<T: ToString>(values: &[T]) -> Vec<String> {
    values.iter().map(ToString::to_string).collect()
}

/// Which verifiers may be down without blocking decisions.
fn tolerance(in_force: &InForce) -> Tolerance {
    let spec = &in_force.constitution.independence_spec;
    let floors = Floors::of(&in_force.kernel, spec);
    Tolerance::of(&in_force.roster.verifiers, floors)
}

/// The answer of `key status`. A group key comes into force only after all four verifiers have confirmed their shares.
/// So `confirmed` is true whenever there is a key.
fn status_answer(in_force: &InForce, tolerance: &Tolerance) -> KeyStatus {
    let verifiers = in_force.roster.verifiers.iter().map(|it| SeatedVerifier {
        verifier: it.verifier_id.to_string(),
        seat: u64::from(it.identifier).into(),
        domain: it.failure_domain.to_string(),
        vote_key: it.vote_key.to_string(),
        may_be_down: tolerance.spare.contains(&it.verifier_id),
    });
    let epoch = in_force.epoch.quorum_key_epoch.0;
    KeyStatus {
        quorum_key_epoch: epoch.into(),
        confirmed: epoch != 0,
        roster_epoch: in_force.roster.roster_epoch.0.into(),
        verifiers: verifiers.collect(),
    }
}
