//! Landings that are requested on a forge, such as GitHub, by a comment or a label on a pull request. The constitution
//! maps each account there to the subject in whose name it asks.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::Text;
use super::governance::Constitution;
use super::intent::Intent;
use super::queue::{LandingMethod, RequestedLanding};
use crate::bytes::Digest;
use crate::ids::{Name, SubjectId};
use crate::limits::{FORGE_ACCOUNTS_MAX, FORGE_APPROVALS_MAX};

/// The rules for the pull requests of one repository. They are a part of the constitution.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PullRequestRules {
    /// The repository.
    #[n(0)]
    pub repository: Name,
    /// Ids of accounts on the forge, ascending, each with the subject in whose name the account asks for landings.
    #[n(1)]
    pub accounts: Vec<(u64, SubjectId)>,
    /// The subject that is used for all other accounts with write access. Persons decide these landings.
    #[n(2)]
    pub others: Option<SubjectId>,
    /// How many approvals a pull request needs on the forge, in addition to redlatch's own decision.
    #[n(3)]
    pub approvals: u32,
}

/// The subject in whose name a forge account asks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AccountSubject<'a> {
    /// The subject.
    pub subject: &'a SubjectId,
    /// Whether the rules list the account.
    pub is_mapped: bool,
}

impl PullRequestRules {
    /// Whether the rules are within their limits, and name each account once.
    pub fn is_valid(&self) -> bool {
        self.accounts.len() <= FORGE_ACCOUNTS_MAX
            && self.accounts.is_sorted_by(|(id, _), (next_id, _)| id < next_id)
            && self.approvals <= FORGE_APPROVALS_MAX
    }

    /// The subject of an account. `None` if the account is not listed and the rules have no subject for others.
    pub fn subject_of(&self, account_id: u64) -> Option<AccountSubject<'_>> {
        match self.accounts.iter().find(|(id, _)| *id == account_id) {
            Some((_, subject)) => Some(AccountSubject { subject, is_mapped: true }),
            None => self.others.as_ref().map(|subject| AccountSubject { subject, is_mapped: false }),
        }
    }
}

impl Constitution {
    /// The rules for the pull requests of a repository. Unless persons have decided otherwise, no account can ask.
    pub fn forge_rules_of(&self, repository: &Name) -> PullRequestRules {
        let decided = self.forges.iter().find(|it| it.repository == *repository);
        decided.cloned().unwrap_or(PullRequestRules {
            repository: repository.clone(),
            accounts: Vec::new(),
            others: None,
            approvals: 0,
        })
    }
}

/// The account that has asked for a landing by a comment or a label, as the relay has read it on the forge.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ForgeRequester {
    /// The id of the account. Unlike its name, it never passes to another owner.
    pub account_id: u64,
    /// Its name, for people.
    pub account: Text,
    /// Digest of the commit message that the account wants for its merge or squash.
    pub message: Option<Digest>,
    /// The subject in whose name the account asks.
    pub subject_id: SubjectId,
    /// Whether the rules name the account. Otherwise persons decide.
    pub is_mapped: bool,
    /// The forge's time of the comment or label.
    pub asked_at: u64,
    /// The forge's id of the comment or of the label's event.
    pub order_id: u64,
}

impl RequestedLanding {
    /// The digest of the message that the merge or squash must have. `None` if no message was requested, or if the
    /// method is neither merge nor squash.
    pub fn message_digest(&self) -> Option<Digest> {
        let digest = self.asker.as_ref()?.message?;
        matches!(self.method, LandingMethod::Merge | LandingMethod::Squash).then_some(digest)
    }
}

impl Intent {
    /// The forge account that has asked for this landing.
    pub fn asker(&self) -> Option<&ForgeRequester> {
        self.request.as_ref()?.asker.as_ref()
    }
}

/// Persons sign this text, so it must never change.
impl fmt::Display for ForgeRequester {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = if self.is_mapped { "mapped to" } else { "not mapped, in the name of" };
        write!(f, "forge account {} ({}), {how} {}", self.account_id, self.account, self.subject_id)
    }
}
