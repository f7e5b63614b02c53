//! The actions of the persons in `redlatch chaos --week`: they approve, decline, remove and roll back landing requests.
//!
//! Most actions first wait until every request has ended or waits for persons, and tell the judge the outcomes.

use redlatch_base::world::{self, Monotonic};
use serde_json::Value;

use super::judge::{FailedRequest, ReportedLanding};
use super::{EarlyEnd, Week};
use crate::chaos::workspace::{POLL_INTERVAL, WAIT_TIMEOUT, text};

/// Whether a request can continue only after a person has answered, either about this request or about a request that
/// it waits behind.
fn waits_for_persons(entry: &Value, queue: &[Value]) -> bool {
    let blocker_of = |entry: &Value| {
        queue.iter().find(|other| entry["state"] == "behind" && other["request"] == entry["waits_for"][0])
    };
    // Follow the chain of blocking requests. `take` ends the search if the chain is a cycle.
    std::iter::successors(Some(entry), |it| blocker_of(it)).take(queue.len()).any(|it| it["state"] == "persons")
}

impl Week {
    /// Approves one request. Returns `false` if no request waits for persons.
    pub(super) async fn approve(&mut self) -> Result<bool, EarlyEnd> {
        let Some(entry) = self.next_review().await? else { return Ok(false) };
        let id = text(&entry["request"]);
        self.note(&format!("a person approves request {id}"));
        self.workspace.answer(&format!("approve --yes {}", text(&entry["intent"]))).await?;
        self.judge.record_approval(&id, text(&entry["intent"])).map_err(EarlyEnd::BrokenPromise)?;
        Ok(true)
    }

    pub(super) async fn decline(&mut self) -> Result<(), EarlyEnd> {
        let Some(entry) = self.next_review().await? else { return Ok(()) };
        let id = text(&entry["request"]);
        self.note(&format!("a person declines request {id}"));
        self.workspace.answer(&format!("queue send-back {id} --comment no")).await?;
        self.judge.record_refusal(&id);
        Ok(())
    }

    /// Removes a request from the queue, without waiting for the queue to settle. Chooses the first request on which
    /// the git gate has begun to work, or else the newest request.
    pub(super) async fn remove(&mut self) -> Result<(), EarlyEnd> {
        let queue = self.queue().await?;
        let Some(entry) = queue.iter().find(|it| it["state"] != "gate").or(queue.last()) else { return Ok(()) };
        let id = text(&entry["request"]);
        if let Some(removed) = self.workspace.ask(&format!("--as approver queue remove {id} --reason no")).await? {
            self.note(&format!("a person removes request {id}"));
            // The tool warns if the git gate had not read the change yet, so that a copy of it can still land.
            if text(&removed["summary"]).contains("WARNING") {
                self.judge.record_unread_removal(&id);
            } else {
                self.judge.record_refusal(&id);
            }
        }
        Ok(())
    }

    /// Undoes the last landing, after an agent has pulled it. Then persons reset the stop.
    pub(super) async fn roll_back(&mut self) -> Result<(), EarlyEnd> {
        self.settle().await?;
        let Some(intent) = self.judge.last_intent() else { return Ok(()) };
        let agent = super::AGENTS[self.random_below(super::AGENTS.len())];
        self.start_anew(agent).await?;
        self.note(&format!("a person rolls back intent {intent}"));
        self.workspace
            .answer(&format!("--deadline 600 red raise --scope intent:{intent} --verb rollback --reason no"))
            .await?;
        let undone_tip = self.judge.tip().to_owned();
        self.judge.record_rollback();
        let begun = Monotonic::now();
        let mut tip = self.workspace.tip().await?;
        // Wait until the rollback has moved the branch. Then retry the reset, which is refused until the stop is
        // complete.
        while tip == undone_tip || self.workspace.reset().await.is_err() {
            if begun.elapsed() > WAIT_TIMEOUT {
                return Err(EarlyEnd::BrokenPromise(format!("the rollback of intent {intent} does not end")));
            }
            world::sleep(POLL_INTERVAL).await;
            tip = self.workspace.tip().await?;
        }
        if self.workspace.has_forge() {
            let added = self.workspace.commits(&undone_tip, &tip).await?;
            let files = self.workspace.files(&tip).await?;
            self.judge.check_revert(&tip, &added, &files).map_err(EarlyEnd::BrokenPromise)?;
        }
        self.judge.check_tip(&tip).map_err(EarlyEnd::BrokenPromise)?;
        Ok(self.workspace.restore_grants().await?)
    }

    /// Lets the queue settle, and picks at random a request that persons can decide. `None` if there is no such
    /// request.
    async fn next_review(&mut self) -> Result<Option<Value>, EarlyEnd> {
        let mut queue = self.settle().await?;
        queue.retain(|it| it["state"] == "persons");
        Ok(self.one_of(&queue))
    }

    async fn queue(&self) -> Result<Vec<Value>, EarlyEnd> {
        Ok(self.workspace.answer("queue").await?["entries"].as_array().cloned().unwrap_or_default())
    }

    /// Waits until every request in the queue waits for persons. Then reports the requests that have ended to the
    /// judge. Returns the entries that are still in the queue.
    pub(super) async fn settle(&mut self) -> Result<Vec<Value>, EarlyEnd> {
        let begun = Monotonic::now();
        let mut queue = self.queue().await?;
        while let Some(entry) = queue.iter().find(|it| !waits_for_persons(it, &queue)) {
            if begun.elapsed() > WAIT_TIMEOUT {
                return Err(EarlyEnd::BrokenPromise(format!(
                    "request {} does not end: it {}",
                    text(&entry["request"]),
                    text(&entry["summary"])
                )));
            }
            self.workspace.wait_for_queue(|all| all.iter().all(|it| waits_for_persons(it, all))).await;
            queue = self.queue().await?;
        }
        let mut ended = Vec::new();
        for id in self.judge.open_requests().into_iter().filter(|id| queue.iter().all(|it| it["request"] != *id)) {
            ended.push(self.workspace.answer(&format!("queue show {id}")).await?);
        }
        let (landed, failed): (Vec<_>, Vec<_>) = ended.into_iter().partition(|it| it["state"] == "landed");
        self.judge_landings(&landed).await?;
        self.judge_failures(&failed).await?;
        Ok(queue)
    }

    /// Reports these landings to the judge, in the order of their commits on the branch.
    async fn judge_landings(&mut self, landed: &[Value]) -> Result<(), EarlyEnd> {
        let tip = self.workspace.tip().await?;
        let history = self.workspace.commits(self.judge.tip(), &tip).await?;
        let mut landed = Vec::from_iter(landed);
        landed.sort_by_key(|entry| history.iter().position(|it| entry["commit"] == it.id));
        for entry in landed {
            let commit = text(&entry["commit"]);
            let requested = text(&entry["head"]);
            let landing = ReportedLanding {
                commits: self.workspace.commits(self.judge.tip(), &requested).await?,
                requested_files: self.workspace.files(&requested).await?,
                files: self.workspace.files(&commit).await?,
                intent: text(&entry["intent"]),
                commit,
            };
            self.judge.record_landing(&text(&entry["request"]), landing).map_err(EarlyEnd::BrokenPromise)?;
        }
        self.judge.check_tip(&tip).map_err(EarlyEnd::BrokenPromise)
    }

    async fn judge_failures(&mut self, entries: &[Value]) -> Result<(), EarlyEnd> {
        let mut failures = Vec::new();
        for entry in entries {
            let tip = text(&entry["head"]);
            failures.push(FailedRequest {
                id: text(&entry["request"]),
                summary: text(&entry["summary"]),
                commits: self.workspace.commits(self.judge.tip(), &tip).await?,
                is_fast_forward: self.workspace.contains(&tip, self.judge.tip()).await?,
                is_conflict: entry["state"] == "conflict" || entry["state"] == "empty",
            });
        }
        self.judge.record_failures(&failures);
        Ok(())
    }
}
