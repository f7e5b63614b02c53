//! `redlatch trust-policy update`: rewrites a trust policy file that was made for an earlier roster, so that it fits
//! the current roster.
//!
//! ```text
//!   genesis ─▶ rosters, each proven by the previous one ◀─ roster changes, shown by any node
//!   policy file: which of these rosters? ──▶ policy of the newest one ─▶ replaces the file atomically
//! ```
//!
//! A trust policy lists the keys whose signatures make a receipt valid. These keys change with the roster, which lists
//! the nodes and verifiers. The nodes need not be trusted, because every roster change is verified here.
//!
//! An updated file begins with a comment line with the number of its roster. A file that is newer than the
//! proven rosters is not changed.

use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::text;
use redlatch_types::RosterEpoch;
use redlatch_types::policy::{CosignerGroup, Policy};
use redlatch_types::roster_chain::RosterChain;

use crate::answer::PolicyUpdated;
use crate::client::Client;
use crate::config::read_policy;
use crate::failure::Failure;

/// Prefix of the line that names the roster of a policy file.
const ROSTER_LINE_PREFIX: &str = "# roster ";

impl Client {
    /// Follows the changes of the roster, and writes the policy of the newest proven roster to `file`. If `file` is
    /// `None`, updates the configured policy file.
    ///
    /// # Errors
    /// [`Failure`] if no node answers, or if the file is for a later roster or history than the nodes can prove.
    pub async fn update_trust_policy(&self, file: Option<&Path>) -> Result<PolicyUpdated, Failure> {
        let mut client = self.clone();
        let path = file.unwrap_or(self.policy_file());
        let old = read_policy(path)?;
        let file_roster = read_roster_line(path)?;
        client.update_rosters().await?;
        let update = prepare(&old, file_roster, client.rosters())?;
        if update.policy != old || file_roster != Some(update.epoch) {
            let text = format!("{ROSTER_LINE_PREFIX}{}\n{}", update.epoch, update.policy);
            file::replace_file(path, text.as_bytes(), Access::Public)?;
        }
        Ok(answer(path, &old, &update))
    }
}

#[derive(Debug, PartialEq, Eq)]
struct UpdatedPolicy {
    epoch: RosterEpoch,
    policy: Policy,
}

/// Why a policy is not updated. The file stays as it is.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum PolicyUpdateError {
    /// The nodes prove fewer roster changes than the file already includes.
    #[error("the policy file is for roster {file}, but the nodes prove only rosters up to {proven}")]
    NodesBehind {
        /// Roster of the file.
        file: RosterEpoch,
        /// Newest proven roster.
        proven: RosterEpoch,
    },
    /// The policy is for a later history of the journal than the nodes prove.
    #[error("the policy file is for history {file}, but the nodes prove only history {proven}")]
    EarlierHistory {
        /// History of the file.
        file: u64,
        /// Newest proven history.
        proven: u64,
    },
    /// The policy's keys belong to no roster of this organism, or the policy is for another journal.
    #[error("{0}")]
    NoKnownRoster(redlatch_types::roster_chain::PolicyMismatch),
}

impl From<PolicyUpdateError> for Failure {
    fn from(error: PolicyUpdateError) -> Failure {
        let failure = Failure::new(ExitCode::Refused, format!("refused: {error}"));
        match error {
            PolicyUpdateError::NodesBehind { .. } | PolicyUpdateError::EarlierHistory { .. } => {
                failure.hint("the nodes that answered are behind, or hide changes: try again when other nodes answer")
            }
            PolicyUpdateError::NoKnownRoster(_) => {
                failure.hint("start from the trust policy that was published with this genesis")
            }
        }
    }
}

/// Returns the policy for the newest of the proven `rosters`, unless that would take the file back to an earlier roster
/// or history. `old` is the file's present policy.
fn prepare(
    old: &Policy,
    file_roster: Option<RosterEpoch>,
    rosters: &RosterChain,
) -> Result<UpdatedPolicy, PolicyUpdateError> {
    let proven = rosters.epoch();
    if let Some(file) = file_roster.filter(|file| *file > proven) {
        return Err(PolicyUpdateError::NodesBehind { file, proven });
    }
    let file_origin = old.origin();
    let proven_origin = rosters.origin();
    if file_origin.organism == proven_origin.organism && file_origin.history > proven_origin.history {
        return Err(PolicyUpdateError::EarlierHistory { file: file_origin.history, proven: proven_origin.history });
    }
    Ok(UpdatedPolicy { epoch: proven, policy: rosters.policy(old).map_err(PolicyUpdateError::NoKnownRoster)? })
}

/// Returns the number of the file's roster. Returns `None` if there is no such line, as in a file that was published
/// with a genesis or written by hand.
fn read_roster_line(path: &Path) -> Result<Option<RosterEpoch>, Failure> {
    let bytes = file::read_file(path)?;
    let text = text::decode(&bytes).map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?;
    let mut numbers = text.lines().filter_map(|line| line.strip_prefix(ROSTER_LINE_PREFIX));
    let Some(number) = numbers.next() else {
        return Ok(None);
    };
    let epoch = number.trim().parse().map(RosterEpoch);
    epoch.map(Some).map_err(|_| {
        let text = format!("{}: `{ROSTER_LINE_PREFIX}{number}` is not a roster number", path.display());
        Failure::usage(text)
    })
}

/// The number of required signatures, and the names of the members.
fn group(group: &CosignerGroup) -> String {
    let labels: Vec<&str> = group.members.iter().map(|it| it.label.as_str()).collect();
    format!("{} of {}", group.threshold, labels.join(" "))
}

fn answer(path: &Path, old: &Policy, update: &UpdatedPolicy) -> PolicyUpdated {
    let keys = |policy: &Policy| -> Vec<(String, String)> {
        let groups = [Some(policy.nodes()), policy.witnesses()];
        let members = groups.into_iter().flatten().flat_map(|it| &it.members);
        members.map(|member| (member.label.clone(), member.key.to_string())).collect()
    };
    let before = keys(old);
    let after = keys(&update.policy);
    let labels_missing_in = |other: &[(String, String)], keys: &[(String, String)]| {
        let missing = keys.iter().filter(|it| !other.contains(it));
        missing.map(|(label, _)| label.clone()).collect()
    };
    PolicyUpdated {
        policy: path.display().to_string(),
        history: update.policy.origin().history.into(),
        roster_epoch: update.epoch.0.into(),
        changed: update.policy != *old,
        nodes: group(update.policy.nodes()),
        witnesses: update.policy.witnesses().map(group).unwrap_or_default(),
        added: labels_missing_in(&before, &after),
        removed: labels_missing_in(&after, &before),
    }
}
