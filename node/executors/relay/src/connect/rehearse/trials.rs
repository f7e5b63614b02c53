//! The list of the relay's assumptions about a forge, which `gate rehearse` tests with one *trial* each.
//!
//! This file runs the trials in order, and implements those for access, rules and pushes. The trials on a pull request
//! are in `forge/rehearsal.rs`. They all use two branches: the protected branch `BASE`, and the pull request's branch
//! `TOPIC`. A *fence* is a helper branch that each landing moves too, so that a delayed push fails.

use std::pin::pin;

use futures::FutureExt;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::world;
use redlatch_client::answer::TriedAssumption;
use redlatch_gate::GateError;
use redlatch_gate::relay::{Fence, Forge, PushFailure};
use redlatch_gate::rules::binding::Move;
use redlatch_terminal::output::note;
use redlatch_types::Bytes;
use redlatch_types::records::Text;
use serde_json::Value;

use super::super::undo::UndoStep;
use super::super::{access, protect};
use super::{Rehearsal, check_unused};
use crate::forge::rehearsal::{BASE, Finding, PullTrials, TOPIC, eventually};
use crate::forge::{ExistingRules, Kind, Store, rules};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trial {
    Access,
    Storage,
    Fetch,
    Rules,
    Push,
    Rewrite,
    Deletion,
    Administrator,
    Watch,
    Settings,
    Unchanged,
    Issue,
    Landing,
    LatePush,
    PullRequest,
    NewHead,
    Comment,
    Status,
    Order,
    Edit,
    Label,
    Cancel,
    Changes,
    Approval,
    MergeButton,
    Merged,
    Names,
    Weakening,
}

/// The trials in the order in which they run. Each entry has the trial, the earlier trial that must have passed, the
/// trial's name, and the assumption that it tests.
const TRIALS: [(Trial, Option<Trial>, &str, &str); 28] = [
    (Trial::Access, None, "access", "the relay gets access"),
    (Trial::Storage, Some(Trial::Access), "storage", "refs/redlatch/ keeps commits and blobs"),
    (Trial::Fetch, Some(Trial::Storage), "fetch", "git fetches them by their ids"),
    (Trial::Rules, Some(Trial::Access), "rules", "rules can admit only the relay"),
    (Trial::Push, Some(Trial::Rules), "push", "the relay creates a protected branch"),
    (Trial::Rewrite, Some(Trial::Push), "rewrite", "pushes are atomic, and rewrite no branch"),
    (Trial::Deletion, Some(Trial::Rewrite), "deletion", "the relay cannot delete a protected branch"),
    (Trial::Administrator, Some(Trial::Rewrite), "administrator", "an administrator cannot push"),
    (Trial::Watch, Some(Trial::Push), "watch", "the relay can read its rules"),
    (Trial::Settings, Some(Trial::Push), "settings", "the relay can read how to merge"),
    (Trial::Unchanged, Some(Trial::Access), "unchanged", "an unchanged list is not sent again"),
    (Trial::Issue, Some(Trial::Access), "issue", "the relay closes an issue"),
    (Trial::Landing, Some(Trial::Push), "landing", "one push moves branch and fence"),
    (Trial::LatePush, Some(Trial::Landing), "late_push", "a moved fence stops a late push"),
    (Trial::PullRequest, Some(Trial::Push), "pull_request", "the relay opens, lists and fetches a pull request"),
    (Trial::NewHead, Some(Trial::PullRequest), "new_head", "the relay sees a new head"),
    (Trial::Comment, Some(Trial::PullRequest), "comment", "the relay finds and edits its comment"),
    (Trial::Status, Some(Trial::NewHead), "status", "the relay sets a status"),
    (Trial::Order, Some(Trial::PullRequest), "order", "a writer's /land reaches the relay"),
    (Trial::Edit, Some(Trial::Order), "edit", "an edited comment asks for no landing"),
    (Trial::Label, Some(Trial::PullRequest), "label", "a writer's label reaches the relay"),
    (Trial::Cancel, Some(Trial::NewHead), "cancel", "a cancel in a review reaches the relay"),
    (Trial::Changes, Some(Trial::NewHead), "changes", "requested changes hold a pull request"),
    (Trial::Approval, Some(Trial::NewHead), "approval", "an approval counts"),
    (Trial::MergeButton, Some(Trial::NewHead), "merge_button", "an administrator cannot merge"),
    (Trial::Merged, Some(Trial::MergeButton), "merged", "a landed pull request shows as merged"),
    (Trial::Names, Some(Trial::Push), "names", "no ref can take a protected branch's name"),
    (Trial::Weakening, Some(Trial::Watch), "weakening", "the relay notices removed rules"),
];

/// The rows of the answer, for the findings of all trials.
pub(super) fn answers(findings: &[Finding]) -> Vec<TriedAssumption> {
    let rows = TRIALS.iter().zip(findings).map(|((.., name, text), finding)| {
        let (result, reason) = match finding {
            Finding::Holds => ("holds", None),
            Finding::Limited(reason) => ("limited", Some(reason.clone())),
            Finding::Fails(reason) => ("fails", Some(reason.clone())),
            Finding::Unknown(reason) => ("unknown", Some(reason.clone())),
            Finding::Skipped(reason) => ("skipped", Some(reason.clone())),
        };
        TriedAssumption { name: (*name).to_owned(), text: (*text).to_owned(), result: result.to_owned(), reason }
    });
    rows.collect()
}

/// Returns the finding `Skipped` if the trial `needed` has not passed. `None` means that the dependent trial can run.
fn obstacle(needed: Option<Trial>, findings: &[Finding]) -> Option<Finding> {
    let ((.., name, _), finding) = TRIALS.iter().zip(findings).find(|((trial, ..), _)| Some(*trial) == needed)?;
    let has_passed = matches!(finding, Finding::Holds | Finding::Limited(_));
    (!has_passed).then(|| Finding::Skipped(format!("it needs the trial {name}")))
}

/// Converts a trial's error to a finding. An outage gives `Unknown`, because it says nothing about the assumption.
fn finding_of(failure: Failure) -> Finding {
    if failure.code == ExitCode::Unavailable { Finding::Unknown(failure.text) } else { Finding::Fails(failure.text) }
}

impl Rehearsal {
    /// Runs the trials, and returns one finding for each. After SIGINT or SIGTERM it finishes the running trial and
    /// returns, so that the caller can clean up.
    pub(super) async fn try_all(&mut self) -> Vec<Finding> {
        let mut stop = pin!(world::stop_signal());
        let mut findings = Vec::new();
        for (trial, needed, name, _) in TRIALS {
            if stop.as_mut().now_or_never().is_some() {
                break;
            }
            findings.push(match obstacle(needed, &findings) {
                Some(skipped) => skipped,
                None => {
                    note(&format!("trying: {name}"));
                    self.try_one(trial).await.unwrap_or_else(finding_of)
                }
            });
        }
        findings.resize(TRIALS.len(), Finding::Unknown("the rehearsal was interrupted".to_owned()));
        findings
    }

    async fn try_one(&mut self, trial: Trial) -> Result<Finding, Failure> {
        Ok(match trial {
            Trial::Access => self.give_access().await?,
            Trial::Storage => Finding::unless(self.relay_store()?.broken_storage()?),
            Trial::Fetch => {
                self.relay_store()?.hand_over(&self.store("reader", &self.relay)?).map(|()| Finding::Holds)?
            }
            Trial::Rules => self.set_rules().await?,
            Trial::Push => Finding::unless(self.relay_store()?.try_move(BASE, &self.next_commit(BASE)?)?),
            Trial::Rewrite => Finding::unless(self.relay_store()?.broken_protection()?),
            Trial::Deletion => {
                // A move to the empty id deletes the branch.
                let is_refused = self.relay_store()?.try_move(&Store::trial_fence(), &[])?.is_some();
                Finding::holds_if(is_refused, "the forge has deleted the branch")
            }
            Trial::Administrator => self.refuses_administrator(&[Store::trial_fence()])?,
            Trial::Watch => match self.observe().await? {
                (weakness, _) if !weakness.is_empty() => Finding::Fails(weakness),
                (_, unknown) if !unknown.is_empty() => Finding::Limited(unknown),
                _ => Finding::Holds,
            },
            Trial::Settings => self.relay.try_settings(&self.admin).await?,
            Trial::Unchanged => self.relay.try_unchanged_answer().await?,
            Trial::Issue => self.relay.try_issue(&self.admin).await?,
            Trial::Landing => self.land(self.next_commit(BASE)?).await?,
            Trial::LatePush => self.push_late().await?,
            Trial::PullRequest => self.open_pull_request().await?,
            Trial::NewHead => {
                let old_head = self.pull_head.clone();
                self.push_topic(&old_head)?;
                self.pull_trials().new_head(&old_head).await?
            }
            Trial::Comment => self.pull_trials().comment().await?,
            Trial::Status => self.pull_trials().status().await?,
            Trial::Order => self.pull_trials().order_by_comment().await?,
            Trial::Edit => self.pull_trials().edited_comment().await?,
            Trial::Label => {
                let id = self.label().await?;
                self.pull_trials().order_by_label(id).await?
            }
            Trial::Cancel => self.pull_trials().cancel_in_review().await?,
            Trial::Changes => self.pull_trials().changes_requested().await?,
            Trial::Approval => self.pull_trials().approval().await?,
            Trial::MergeButton => self.pull_trials().merge_button().await?,
            Trial::Merged => match self.land(self.pull_head.clone()).await? {
                Finding::Holds => self.pull_trials().merged().await?,
                other => other,
            },
            Trial::Names => self.refuses_administrator(&Store::ambiguous_names())?,
            Trial::Weakening => {
                // Delete all rules: restoring a rule to null removes it.
                for title in self.config.rules.keys() {
                    rules::restore(&self.admin, title, &Value::Null).await?;
                }
                let is_noticed =
                    eventually(async || self.observe().await.map(|(weakness, _)| !weakness.is_empty())).await?;
                Finding::holds_if(is_noticed, "the relay takes the branch for protected")
            }
        })
    }

    /// The relay's bare repository.
    fn relay_store(&self) -> Result<Store, GateError> {
        self.store("relay", &self.relay)
    }

    /// A new commit on top of a ref. If the ref does not exist, the commit has no parent.
    fn next_commit(&self, name: &str) -> Result<Vec<u8>, GateError> {
        let store = self.relay_store()?;
        store.rehearsal_commit(&store.head(&Text::lossy(name))?)
    }

    fn pull_trials(&self) -> PullTrials<'_> {
        PullTrials {
            relay: &self.relay,
            admin: &self.admin,
            repository: &self.protection.repository,
            number: self.pull_number,
            head: &self.pull_head,
        }
    }

    async fn give_access(&mut self) -> Result<Finding, Failure> {
        if let Some(key) = access::missing_key(&mut self.config, &self.admin).await? {
            self.config.deploy_key_id = access::add_key(&self.config, &self.admin, &key, &mut self.log).await?;
        }
        if self.config.kind == Kind::Gitea {
            access::add_collaborator(&self.config, &self.admin, &mut self.log).await?;
        }
        self.relay = self.config.open()?;
        self.relay.get("").await?;
        // With an ssh key, `look` may have been unable to read the refs, so check them here.
        check_unused(&self.relay_store()?.refs(false)?)?;
        self.may_have_refs = true;
        Ok(Finding::Holds)
    }

    async fn set_rules(&mut self) -> Result<Finding, Failure> {
        let refs = self.relay_store()?.refs(false)?;
        let existing = ExistingRules::read(&self.admin, &self.config, &self.protection, &refs).await?;
        if let Some(refusal) = existing.refusal() {
            return Ok(Finding::Fails(refusal));
        }
        let is_connected = false;
        protect(&mut self.config, &self.admin, &self.protection, &mut self.log, is_connected).await?;
        self.relay = self.config.open()?;
        Ok(Finding::Holds)
    }

    /// Reads the rules as the relay does. Returns their weakness, and what the relay cannot see. Each text may be
    /// empty.
    async fn observe(&self) -> Result<(String, String), Failure> {
        Ok(rules::observe(&self.relay, &self.protection, &self.relay_store()?.refs(false)?).await?)
    }

    /// Pushes a new commit to each of these refs as the administrator. The assumption holds if every push is refused.
    fn refuses_administrator(&self, names: &[String]) -> Result<Finding, GateError> {
        let is_token_used = ["https:", "file:"].iter().any(|it| self.config.url.starts_with(it));
        if !is_token_used || self.config.has_deploy_key() {
            return Ok(Finding::Skipped("over ssh, git has only the relay's login".to_owned()));
        }
        let store = self.store("relay", &self.admin)?;
        if let Err(reason) = store.probe() {
            return Ok(Finding::Skipped(format!("the administrator's token {reason}")));
        }
        for name in names {
            if store.try_move(name, &self.next_commit(name)?)?.is_none() {
                return Ok(Finding::Fails(format!("the administrator has pushed {name}")));
            }
        }
        Ok(Finding::Holds)
    }

    /// Moves `BASE` to `new` as a landing does: one atomic push also moves the fence, and expects it at `fence`.
    /// Returns whether the branch has moved, and the push's failure if it had one.
    async fn push_with(&self, new: Vec<u8>, fence: &Fence) -> Result<(bool, Option<PushFailure>), GateError> {
        let store = self.relay_store()?;
        let reference = Text::lossy(BASE);
        let wanted = Move { old: Bytes(store.head(&reference)?), new: Bytes(new), reference };
        match store.push(&wanted, fence, fence.marker + 1).await {
            Err(PushFailure::Lost(reason)) => Err(GateError::Unavailable(reason)),
            pushed => Ok((store.head(&wanted.reference)? == wanted.new.0, pushed.err())),
        }
    }

    async fn land(&self, new: Vec<u8>) -> Result<Finding, GateError> {
        let fence = || self.relay_store()?.fence(&Text::lossy(BASE));
        let before = fence()?;
        Ok(match self.push_with(new, &before).await? {
            (_, Some(failure)) => Finding::Fails(failure.to_string()),
            (has_moved, None) => {
                Finding::holds_if(has_moved && fence()?.marker > before.marker, "the forge shows the old refs")
            }
        })
    }

    /// Imitates a delayed push: moves the fence, and then pushes from the fence's old state. That push must fail.
    async fn push_late(&self) -> Result<Finding, GateError> {
        let store = self.relay_store()?;
        let reference = Text::lossy(BASE);
        let before = store.fence(&reference)?;
        let is_closed = true;
        store.move_fence(&reference, &before, before.marker + 1, is_closed)?;
        let (has_moved, failure) = self.push_with(self.next_commit(BASE)?, &before).await?;
        let is_stopped = !has_moved && failure == Some(PushFailure::Stale);
        Ok(Finding::holds_if(is_stopped, "the push has not ended as a stale one"))
    }

    fn push_topic(&mut self, parent: &[u8]) -> Result<(), Failure> {
        let store = self.relay_store()?;
        let head = store.rehearsal_commit(parent)?;
        if let Some(reason) = store.try_move(TOPIC, &head)? {
            return Err(Failure::new(ExitCode::Refused, reason));
        }
        self.pull_head = head;
        Ok(())
    }

    async fn open_pull_request(&mut self) -> Result<Finding, Failure> {
        let store = self.relay_store()?;
        self.push_topic(&store.head(&Text::lossy(BASE))?)?;
        self.pull_number = self.relay.open_rehearsal().await?;
        let head = hex::encode(&self.pull_head);
        let is_listed =
            async || self.relay.listed_rehearsal().await.map(|listed| listed.is_some_and(|it| it.head == head));
        if !eventually(is_listed).await? {
            return Ok(Finding::Fails("the list of open pull requests lacks it".to_owned()));
        }
        let folder = if self.config.kind == Kind::Gitlab { "merge-requests" } else { "pull" };
        let name = format!("refs/{folder}/{}/head", self.pull_number);
        let has_ref = eventually(async || store.refs(true).map(|it| it.get(&name) == Some(&self.pull_head))).await?;
        Ok(Finding::holds_if(has_ref, &format!("{name} does not have its head")))
    }

    /// The id of the label that asks for a landing. Creates the label if necessary.
    async fn label(&mut self) -> Result<u64, Failure> {
        if let Some(id) = self.admin.landing_label().await? {
            return Ok(id);
        }
        let (id, path) = self.admin.create_landing_label().await?;
        // The undo log has no step for labels. A `Member` step with `before: Null` deletes whatever is at its path.
        self.log.record(UndoStep::Member { path, before: Value::Null })?;
        Ok(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_trial_needs_only_an_earlier_one() {
        for (at, (trial, needed, ..)) in TRIALS.iter().enumerate() {
            assert!(needed.is_none_or(|needed| TRIALS[..at].iter().any(|it| it.0 == needed)), "{trial:?}");
        }
    }

    #[test]
    fn a_trial_runs_only_after_a_pass_of_the_one_that_it_needs() {
        let runs_after = |finding| obstacle(Some(Trial::Access), &[finding]).is_none();
        assert!(runs_after(Finding::Holds) && runs_after(Finding::Limited(String::new())));
        for finding in [Finding::Fails, Finding::Unknown, Finding::Skipped] {
            assert!(!runs_after(finding(String::new())));
        }
    }
}
