//! The list of the relay's assumptions about a forge, which `gate rehearse` tests with one trial each.
//!
//! This file runs the trials in order, and implements those for access, rules and pushes. The trials on a pull request
//! are in `forge/rehearsal.rs`. They all use the protected branch `BASE` and the pull request's branch `TOPIC`.

use std::pin::pin;

use futures::FutureExt;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::world;
use redlatch_client::answer::TriedAssumption;
use redlatch_gate::GateError;
use redlatch_gate::relay::{Fence, Forge, PushFailure};
use redlatch_gate::rules::binding::RequestedMove;
use redlatch_terminal::output::note;
use redlatch_types::Bytes;
use redlatch_types::records::Text;
use serde_json::Value;

use super::super::undo::UndoStep;
use super::super::{access, protect};
use super::{Rehearsal, check_unused};
use crate::forge::rehearsal::{BASE, CreatedLabel, PullTrials, TOPIC, TrialResult, eventually};
use crate::forge::rules::RulesReport;
use crate::forge::{ExistingRules, ForgeKind, ForgeStore, rules};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ForgeTrial {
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

struct TrialSpec {
    trial: ForgeTrial,
    /// The earlier trial that must have passed.
    needed: Option<ForgeTrial>,
    name: &'static str,
    assumption: &'static str,
}

const fn spec(
    trial: ForgeTrial,
    needed: Option<ForgeTrial>,
    name: &'static str,
    assumption: &'static str,
) -> TrialSpec {
    TrialSpec { trial, needed, name, assumption }
}

/// The trials in the order in which they run.
const TRIALS: [TrialSpec; 28] = [
    spec(ForgeTrial::Access, None, "access", "the relay gets access"),
    spec(ForgeTrial::Storage, Some(ForgeTrial::Access), "storage", "refs/redlatch/ keeps commits and blobs"),
    spec(ForgeTrial::Fetch, Some(ForgeTrial::Storage), "fetch", "git fetches them by their ids"),
    spec(ForgeTrial::Rules, Some(ForgeTrial::Access), "rules", "rules can admit only the relay"),
    spec(ForgeTrial::Push, Some(ForgeTrial::Rules), "push", "the relay creates a protected branch"),
    spec(ForgeTrial::Rewrite, Some(ForgeTrial::Push), "rewrite", "pushes are atomic, and rewrite no branch"),
    spec(ForgeTrial::Deletion, Some(ForgeTrial::Rewrite), "deletion", "the relay cannot delete a protected branch"),
    spec(ForgeTrial::Administrator, Some(ForgeTrial::Rewrite), "administrator", "an administrator cannot push"),
    spec(ForgeTrial::Watch, Some(ForgeTrial::Push), "watch", "the relay can read its rules"),
    spec(ForgeTrial::Settings, Some(ForgeTrial::Push), "settings", "the relay can read how to merge"),
    spec(ForgeTrial::Unchanged, Some(ForgeTrial::Access), "unchanged", "an unchanged list is not sent again"),
    spec(ForgeTrial::Issue, Some(ForgeTrial::Access), "issue", "the relay closes an issue"),
    spec(ForgeTrial::Landing, Some(ForgeTrial::Push), "landing", "one push moves branch and fence"),
    spec(ForgeTrial::LatePush, Some(ForgeTrial::Landing), "late_push", "a moved fence stops a late push"),
    spec(
        ForgeTrial::PullRequest,
        Some(ForgeTrial::Push),
        "pull_request",
        "the relay opens, lists and fetches a pull request",
    ),
    spec(ForgeTrial::NewHead, Some(ForgeTrial::PullRequest), "new_head", "the relay sees a new head"),
    spec(ForgeTrial::Comment, Some(ForgeTrial::PullRequest), "comment", "the relay finds and edits its comment"),
    spec(ForgeTrial::Status, Some(ForgeTrial::NewHead), "status", "the relay sets a status"),
    spec(ForgeTrial::Order, Some(ForgeTrial::PullRequest), "order", "a writer's /land reaches the relay"),
    spec(ForgeTrial::Edit, Some(ForgeTrial::Order), "edit", "an edited comment asks for no landing"),
    spec(ForgeTrial::Label, Some(ForgeTrial::PullRequest), "label", "a writer's label reaches the relay"),
    spec(ForgeTrial::Cancel, Some(ForgeTrial::NewHead), "cancel", "a cancel in a review reaches the relay"),
    spec(ForgeTrial::Changes, Some(ForgeTrial::NewHead), "changes", "requested changes hold a pull request"),
    spec(ForgeTrial::Approval, Some(ForgeTrial::NewHead), "approval", "an approval counts"),
    spec(ForgeTrial::MergeButton, Some(ForgeTrial::NewHead), "merge_button", "an administrator cannot merge"),
    spec(ForgeTrial::Merged, Some(ForgeTrial::MergeButton), "merged", "a landed pull request shows as merged"),
    spec(ForgeTrial::Names, Some(ForgeTrial::Push), "names", "no ref can take a protected branch's name"),
    spec(ForgeTrial::Weakening, Some(ForgeTrial::Watch), "weakening", "the relay notices removed rules"),
];

/// The rows of the answer, for the results of all trials.
pub(super) fn answers(results: &[TrialResult]) -> Vec<TriedAssumption> {
    let rows = TRIALS.iter().zip(results).map(|(spec, result)| {
        let (label, reason) = match result {
            TrialResult::Holds => ("holds", None),
            TrialResult::Limited(reason) => ("limited", Some(reason.clone())),
            TrialResult::Fails(reason) => ("fails", Some(reason.clone())),
            TrialResult::Unknown(reason) => ("unknown", Some(reason.clone())),
            TrialResult::Skipped(reason) => ("skipped", Some(reason.clone())),
        };
        TriedAssumption {
            name: spec.name.to_owned(),
            text: spec.assumption.to_owned(),
            result: label.to_owned(),
            reason,
        }
    });
    rows.collect()
}

/// Returns `Skipped` if the trial `needed` has not passed. `None` means that the dependent trial can run.
fn skip_unless_passed(needed: Option<ForgeTrial>, results: &[TrialResult]) -> Option<TrialResult> {
    let (TrialSpec { name, .. }, result) = TRIALS.iter().zip(results).find(|(spec, _)| Some(spec.trial) == needed)?;
    let has_passed = matches!(result, TrialResult::Holds | TrialResult::Limited(_));
    (!has_passed).then(|| TrialResult::Skipped(format!("it needs the trial {name}")))
}

/// Converts a trial's error to a result. An outage gives `Unknown`, because it says nothing about the assumption.
fn result_of(failure: Failure) -> TrialResult {
    if failure.code == ExitCode::Unavailable {
        TrialResult::Unknown(failure.text)
    } else {
        TrialResult::Fails(failure.text)
    }
}

struct PushOutcome {
    has_moved: bool,
    failure: Option<PushFailure>,
}

impl Rehearsal {
    /// Runs the trials, and returns one result for each. After SIGINT or SIGTERM it finishes the running trial and
    /// returns, so that the caller can clean up.
    pub(super) async fn try_all(&mut self) -> Vec<TrialResult> {
        let mut stop = pin!(world::stop_signal());
        let mut results = Vec::new();
        for TrialSpec { trial, needed, name, .. } in TRIALS {
            if stop.as_mut().now_or_never().is_some() {
                break;
            }
            results.push(match skip_unless_passed(needed, &results) {
                Some(skipped) => skipped,
                None => {
                    note(&format!("trying: {name}"));
                    self.try_one(trial).await.unwrap_or_else(result_of)
                }
            });
        }
        results.resize(TRIALS.len(), TrialResult::Unknown("the rehearsal was interrupted".to_owned()));
        results
    }

    async fn try_one(&mut self, trial: ForgeTrial) -> Result<TrialResult, Failure> {
        Ok(match trial {
            ForgeTrial::Access => self.give_access().await?,
            ForgeTrial::Storage => TrialResult::unless(self.relay_store()?.broken_storage()?),
            ForgeTrial::Fetch => {
                self.relay_store()?.try_fetch_by_id(&self.store("reader", &self.relay)?).map(|()| TrialResult::Holds)?
            }
            ForgeTrial::Rules => self.set_rules().await?,
            ForgeTrial::Push => TrialResult::unless(self.relay_store()?.try_move(BASE, &self.next_commit(BASE)?)?),
            ForgeTrial::Rewrite => TrialResult::unless(self.relay_store()?.broken_protection()?),
            ForgeTrial::Deletion => {
                // A move to the empty id deletes the branch.
                let is_refused = self.relay_store()?.try_move(&ForgeStore::trial_fence(), &[])?.is_some();
                TrialResult::holds_if(is_refused, "the forge has deleted the branch")
            }
            ForgeTrial::Administrator => self.refuses_administrator(&[ForgeStore::trial_fence()])?,
            ForgeTrial::Watch => match self.observe().await? {
                RulesReport { weakness, .. } if !weakness.is_empty() => TrialResult::Fails(weakness),
                RulesReport { unknown, .. } if !unknown.is_empty() => TrialResult::Limited(unknown),
                _ => TrialResult::Holds,
            },
            ForgeTrial::Settings => self.relay.try_settings(&self.admin).await?,
            ForgeTrial::Unchanged => self.relay.try_unchanged_answer().await?,
            ForgeTrial::Issue => self.relay.try_issue(&self.admin).await?,
            ForgeTrial::Landing => self.land(self.next_commit(BASE)?).await?,
            ForgeTrial::LatePush => self.push_late().await?,
            ForgeTrial::PullRequest => self.open_pull_request().await?,
            ForgeTrial::NewHead => {
                let old_head = self.pull_head.clone();
                self.push_topic(&old_head)?;
                self.pull_trials().new_head(&old_head).await?
            }
            ForgeTrial::Comment => self.pull_trials().comment().await?,
            ForgeTrial::Status => self.pull_trials().status().await?,
            ForgeTrial::Order => self.pull_trials().order_by_comment().await?,
            ForgeTrial::Edit => self.pull_trials().edited_comment().await?,
            ForgeTrial::Label => {
                let id = self.label().await?;
                self.pull_trials().order_by_label(id).await?
            }
            ForgeTrial::Cancel => self.pull_trials().cancel_in_review().await?,
            ForgeTrial::Changes => self.pull_trials().changes_requested().await?,
            ForgeTrial::Approval => self.pull_trials().approval().await?,
            ForgeTrial::MergeButton => self.pull_trials().merge_button().await?,
            ForgeTrial::Merged => match self.land(self.pull_head.clone()).await? {
                TrialResult::Holds => self.pull_trials().merged().await?,
                other => other,
            },
            ForgeTrial::Names => self.refuses_administrator(&ForgeStore::ambiguous_names())?,
            ForgeTrial::Weakening => {
                // Delete all rules: restoring a rule to null removes it.
                for title in self.config.rules.keys() {
                    rules::restore(&self.admin, title, &Value::Null).await?;
                }
                let is_noticed = eventually(async || self.observe().await.map(|it| !it.weakness.is_empty())).await?;
                TrialResult::holds_if(is_noticed, "the relay takes the branch for protected")
            }
        })
    }

    /// The relay's bare repository.
    fn relay_store(&self) -> Result<ForgeStore, GateError> {
        self.store("relay", &self.relay)
    }

    /// A new commit on top of a ref. If the ref does not exist, the commit has no parent.
    fn next_commit(&self, name: &str) -> Result<Vec<u8>, GateError> {
        let store = self.relay_store()?;
        store.rehearsal_commit(&store.tip(&Text::lossy(name))?)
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

    async fn give_access(&mut self) -> Result<TrialResult, Failure> {
        if let Some(key) = access::missing_key(&mut self.config, &self.admin).await? {
            self.config.deploy_key_id = access::add_key(&self.config, &self.admin, &key, &mut self.log).await?;
        }
        if self.config.kind == ForgeKind::Gitea {
            access::add_collaborator(&self.config, &self.admin, &mut self.log).await?;
        }
        self.relay = self.config.open()?;
        self.relay.get("").await?;
        // With an ssh key, `inspect` may have been unable to read the refs, so check them here.
        check_unused(&self.relay_store()?.branches_and_tags()?)?;
        self.may_have_refs = true;
        Ok(TrialResult::Holds)
    }

    async fn set_rules(&mut self) -> Result<TrialResult, Failure> {
        let refs = self.relay_store()?.branches_and_tags()?;
        let existing = ExistingRules::read(&self.admin, &self.config, &self.protection, &refs).await?;
        if let Some(refusal) = existing.refusal() {
            return Ok(TrialResult::Fails(refusal));
        }
        let is_connected = false;
        protect(&mut self.config, &self.admin, &self.protection, &mut self.log, is_connected).await?;
        self.relay = self.config.open()?;
        Ok(TrialResult::Holds)
    }

    /// Reads the rules as the relay does.
    async fn observe(&self) -> Result<RulesReport, Failure> {
        Ok(rules::observe(&self.relay, &self.protection, &self.relay_store()?.branches_and_tags()?).await?)
    }

    /// Pushes a new commit to each of these refs as the administrator. The assumption holds if every push is refused.
    fn refuses_administrator(&self, names: &[String]) -> Result<TrialResult, GateError> {
        let is_token_used = ["https:", "file:"].iter().any(|it| self.config.url.starts_with(it));
        if !is_token_used || self.config.has_deploy_key() {
            return Ok(TrialResult::Skipped("over ssh, git has only the relay's login".to_owned()));
        }
        let store = self.store("relay", &self.admin)?;
        if let Err(reason) = store.probe() {
            return Ok(TrialResult::Skipped(format!("the administrator's token {reason}")));
        }
        for name in names {
            if store.try_move(name, &self.next_commit(name)?)?.is_none() {
                return Ok(TrialResult::Fails(format!("the administrator has pushed {name}")));
            }
        }
        Ok(TrialResult::Holds)
    }

    /// Moves `BASE` to `new` as a landing does: one atomic push also moves the fence, and expects it at `fence`.
    async fn push_with_fence(&self, new: Vec<u8>, fence: &Fence) -> Result<PushOutcome, GateError> {
        let store = self.relay_store()?;
        let reference = Text::lossy(BASE);
        let wanted = RequestedMove { old: Bytes(store.tip(&reference)?), new: Bytes(new), reference };
        match store.push(&wanted, fence, fence.marker + 1).await {
            Err(PushFailure::Lost(reason)) => Err(GateError::Unavailable(reason)),
            pushed => {
                Ok(PushOutcome { has_moved: store.tip(&wanted.reference)? == wanted.new.0, failure: pushed.err() })
            }
        }
    }

    async fn land(&self, new: Vec<u8>) -> Result<TrialResult, GateError> {
        let fence = || self.relay_store()?.fence(&Text::lossy(BASE));
        let before = fence()?;
        Ok(match self.push_with_fence(new, &before).await? {
            PushOutcome { failure: Some(failure), .. } => TrialResult::Fails(failure.to_string()),
            PushOutcome { has_moved, failure: None } => {
                TrialResult::holds_if(has_moved && fence()?.marker > before.marker, "the forge shows the old refs")
            }
        })
    }

    /// Imitates a delayed push: moves the fence, and then pushes from the fence's old state. That push must fail.
    async fn push_late(&self) -> Result<TrialResult, GateError> {
        let store = self.relay_store()?;
        let reference = Text::lossy(BASE);
        let before = store.fence(&reference)?;
        let is_closed = true;
        store.move_fence(&reference, &before, before.marker + 1, is_closed)?;
        let PushOutcome { has_moved, failure } = self.push_with_fence(self.next_commit(BASE)?, &before).await?;
        let is_stopped = !has_moved && failure == Some(PushFailure::Stale);
        Ok(TrialResult::holds_if(is_stopped, "the push has not ended as a stale one"))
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

    async fn open_pull_request(&mut self) -> Result<TrialResult, Failure> {
        let store = self.relay_store()?;
        self.push_topic(&store.tip(&Text::lossy(BASE))?)?;
        self.pull_number = self.relay.open_rehearsal().await?;
        let head = hex::encode(&self.pull_head);
        let is_listed =
            async || self.relay.listed_rehearsal().await.map(|listed| listed.is_some_and(|it| it.head == head));
        if !eventually(is_listed).await? {
            return Ok(TrialResult::Fails("the list of open pull requests lacks it".to_owned()));
        }
        let folder = if self.config.kind == ForgeKind::Gitlab { "merge-requests" } else { "pull" };
        let name = format!("refs/{folder}/{}/head", self.pull_number);
        let has_ref =
            eventually(async || store.all_refs().map(|refs| refs.get(&name) == Some(&self.pull_head))).await?;
        Ok(TrialResult::holds_if(has_ref, &format!("{name} does not have its head")))
    }

    /// The id of the label that asks for a landing. Creates the label if necessary.
    async fn label(&mut self) -> Result<u64, Failure> {
        if let Some(id) = self.admin.landing_label().await? {
            return Ok(id);
        }
        let CreatedLabel { id, path } = self.admin.create_landing_label().await?;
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
        for (at, TrialSpec { trial, needed, .. }) in TRIALS.iter().enumerate() {
            assert!(needed.is_none_or(|needed| TRIALS[..at].iter().any(|it| it.trial == needed)), "{trial:?}");
        }
    }

    #[test]
    fn a_trial_runs_only_after_a_pass_of_the_one_that_it_needs() {
        let runs_after = |result| skip_unless_passed(Some(ForgeTrial::Access), &[result]).is_none();
        assert!(runs_after(TrialResult::Holds) && runs_after(TrialResult::Limited(String::new())));
        for result in [TrialResult::Fails, TrialResult::Unknown, TrialResult::Skipped] {
            assert!(!runs_after(result(String::new())));
        }
    }
}
