//! Builds the proposal of `redlatch propose forge`: who can ask for a landing by a comment on a pull request, and how
//! many approvals a pull request needs on the forge.
//!
//! The rules map the number of each forge account to the subject in whose name it asks.

use std::collections::BTreeMap;

use redlatch_types::limits::{FORGE_ACCOUNTS_MAX, FORGE_APPROVALS_MAX};
use redlatch_types::records::{ActorKind, Constitution, PullRequestRules};
use redlatch_types::{Digest, Name, SubjectId};
use serde::{Deserialize, Serialize};

use crate::client::request::RequestContent;
use crate::failure::Failure;
use crate::in_force::InForce;

/// Rules for the pull requests of a repository. A proposal changes only the accounts and values that are given here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ForgeRules {
    /// The repository. In a proposal it may be empty if the organism has only one.
    pub repository: String,
    /// The mapping of accounts to subjects, each as `ID=SUBJECT`. `ID=` removes the account's mapping.
    pub accounts: Vec<String>,
    /// The subject in whose name unmapped accounts ask for a landing. An empty string means that they cannot ask.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub others: Option<String>,
    /// How many approvals a pull request needs on the forge.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approvals: Option<u32>,
}

impl ForgeRules {
    pub(super) fn of(rules: &PullRequestRules) -> ForgeRules {
        ForgeRules {
            repository: rules.repository.to_string(),
            accounts: rules.accounts.iter().map(|(id, subject)| format!("{id}={subject}")).collect(),
            others: rules.others.as_ref().map(SubjectId::to_string),
            approvals: Some(rules.approvals),
        }
    }

    pub(super) fn content(&self) -> RequestContent {
        RequestContent::of("propose forge")
            .text("repository", &self.repository)
            .texts("accounts", &self.accounts)
            .texts("others", &self.others)
            .texts("approvals", self.approvals)
    }

    /// Changes the repository's rules in a constitution.
    pub(super) fn apply(&self, constitution: &mut Constitution) -> Result<(), String> {
        let repository: Name = self.repository.parse().map_err(|fault| format!("repository: {fault}"))?;
        let mut rules = constitution.forge_rules_of(&repository);
        let mut accounts = BTreeMap::from_iter(rules.accounts);
        for account in &self.accounts {
            let parts = account.split_once('=').and_then(|(id, name)| Some((id.parse().ok()?, name)));
            let (id, name) = parts.ok_or(format!("write {account:?} as ID=SUBJECT, with the number of the account"))?;
            match parse_subject(name)? {
                Some(subject_id) => accounts.insert(id, subject_id),
                None => accounts.remove(&id),
            };
        }
        rules.accounts = Vec::from_iter(accounts);
        if let Some(name) = &self.others {
            rules.others = parse_subject(name)?;
        }
        rules.approvals = self.approvals.unwrap_or(rules.approvals);
        if !rules.is_valid() {
            return Err(format!("the limits are {FORGE_ACCOUNTS_MAX} accounts and {FORGE_APPROVALS_MAX} approvals"));
        }
        constitution.forges.retain(|it| it.repository != repository);
        constitution.forges.push(rules);
        constitution.forges.sort_by(|a, b| a.repository.cmp(&b.repository));
        Ok(())
    }

    /// The next constitution, with these rules.
    pub(super) fn amended(&self, in_force: &InForce, now: u64) -> Result<Constitution, Failure> {
        let mut next = Constitution {
            old_runtime_approval_digest: Digest::ZERO,
            effective_at: now,
            ..in_force.constitution.successor()
        };
        let repository = in_force.named_repository(&self.repository)?;
        ForgeRules { repository, ..self.clone() }.apply(&mut next).map_err(Failure::usage)?;
        check_new_rules(in_force, &next).map(|()| next)
    }
}

/// Returns `None` for an empty name.
fn parse_subject(name: &str) -> Result<Option<SubjectId>, String> {
    if name.is_empty() {
        return Ok(None);
    }
    name.parse().map(Some).map_err(|fault| format!("subject {name:?}: {fault}"))
}

/// Fails if new or changed forge rules in `next` would have no effect: the feature level is too low, the repository has
/// no relay, or a newly mapped subject may not act on the repository.
pub(super) fn check_new_rules(in_force: &InForce, next: &Constitution) -> Result<(), Failure> {
    let subjects = |rules: PullRequestRules| {
        let of_accounts = rules.accounts.into_iter().map(|(_, subject_id)| subject_id);
        Vec::from_iter(of_accounts.chain(rules.others))
    };
    for rules in next.forges.iter().filter(|rules| !in_force.constitution.forges.contains(rules)) {
        let repository = &rules.repository;
        if !in_force.relayed.contains(repository.as_str()) {
            return Err(Failure::usage(format!("{repository} has no relay")).hint("run redlatch gate connect first"));
        }
        let may_act = in_force.subjects.iter().filter(|subject| {
            matches!(subject.actor_kind, ActorKind::Agent | ActorKind::Human | ActorKind::Operator)
                && subject.revoked_at.is_none()
                && subject.scopes.contains(repository)
        });
        // A subject that the rules in force already map may stay, even if it cannot act any more.
        let mut accepted_subjects = subjects(in_force.constitution.forge_rules_of(repository));
        accepted_subjects.extend(may_act.map(|it| it.subject_id.clone()));
        if let Some(unknown) = subjects(rules.clone()).iter().find(|it| !accepted_subjects.contains(it)) {
            return Err(Failure::usage(format!("{unknown} is no agent or person that may act on {repository}"))
                .hint("redlatch governance lists the subjects and their scopes, and redlatch admit adds one"));
        }
    }
    Ok(())
}
