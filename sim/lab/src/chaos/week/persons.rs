//! What the persons of a week do, and how the judge learns what has become of each request.

use redlatch_base::world::{self, Monotonic};
use serde_json::Value;

use super::judge::{Failed, Landing};
use super::office::{JUSTIFICATION, PATIENCE, POLL_INTERVAL, text};
use super::{Halt, Week};

/// Whether a request can go on only after a person's answer: its own, or that about a request before it.
fn waits_for_persons(entry: &Value, queue: &[Value]) -> bool {
    let before =
        |entry: &Value| queue.iter().find(|it| entry["state"] == "behind" && it["request"] == entry["waits_for"][0]);
    std::iter::successors(Some(entry), |it| before(it)).take(queue.len()).any(|it| it["state"] == "persons")
}

impl Week {
    /// Approves one request. Returns whether any has waited for persons.
    pub(super) async fn approve(&mut self) -> Result<bool, Halt> {
        let Some(entry) = self.next_review().await? else { return Ok(false) };
        let id = text(&entry["request"]);
        self.note(&format!("a person approves request {id}"));
        self.office.answer(&format!("approve --yes {}", text(&entry["intent"]))).await?;
        self.judge.approved(&id, text(&entry["intent"])).map_err(Halt::Fault)?;
        Ok(true)
    }

    pub(super) async fn decline(&mut self) -> Result<(), Halt> {
        let Some(entry) = self.next_review().await? else { return Ok(()) };
        let id = text(&entry["request"]);
        self.note(&format!("a person declines request {id}"));
        self.office.answer(&format!("queue send-back {id} --comment no")).await?;
        self.judge.refused(&id);
        Ok(())
    }

    /// Takes a request out of the queue, while the others go on: the first that the gate has begun with, or the newest.
    pub(super) async fn remove(&mut self) -> Result<(), Halt> {
        let queue = self.queue().await?;
        let Some(entry) = queue.iter().find(|it| it["state"] != "gate").or(queue.last()) else { return Ok(()) };
        let id = text(&entry["request"]);
        if let Some(removed) = self.office.ask(&format!("--as approver queue remove {id} --reason no")).await? {
            self.note(&format!("a person removes request {id}"));
            if text(&removed["summary"]).contains("WARNING") {
                self.judge.removed_unread(&id);
            } else {
                self.judge.refused(&id);
            }
        }
        Ok(())
    }

    /// Undoes the last landing, after an agent has pulled it. Then persons reset the stop.
    pub(super) async fn roll_back(&mut self) -> Result<(), Halt> {
        self.settle().await?;
        let Some(intent) = self.judge.last_intent() else { return Ok(()) };
        let agent = super::AGENTS[self.below(super::AGENTS.len())];
        self.start_anew(agent).await?;
        self.note(&format!("a person rolls back intent {intent}"));
        self.office.answer(&format!("red raise --scope intent:{intent} --verb rollback --reason no")).await?;
        let landed = self.judge.head().to_owned();
        self.judge.undone();
        let begun = Monotonic::now();
        let mut head = self.office.head().await?;
        // The reset is refused until the stop is complete.
        while head == landed || self.office.decide("reset --cause undone").await.is_err() {
            if begun.elapsed() > PATIENCE {
                return Err(Halt::Fault(format!("the rollback of intent {intent} does not end")));
            }
            world::sleep(POLL_INTERVAL).await;
            head = self.office.head().await?;
        }
        if self.office.has_forge() {
            let added = self.office.commits(&landed, &head).await?;
            let files = self.office.files(&head).await?;
            self.judge.reverted(&head, &added, &files).map_err(Halt::Fault)?;
        }
        self.judge.check_head(&head).map_err(Halt::Fault)?;
        // An agent without a grant has none to restore.
        if let Some(proposed) = self.office.ask(&format!("propose grant restore {JUSTIFICATION}")).await.ok().flatten()
        {
            self.office.answer(&format!("approve --yes {}", text(&proposed["intent"]))).await?;
        }
        Ok(())
    }

    async fn next_review(&mut self) -> Result<Option<Value>, Halt> {
        let mut queue = self.settle().await?;
        queue.retain(|it| it["state"] == "persons");
        Ok(self.one_of(&queue))
    }

    async fn queue(&self) -> Result<Vec<Value>, Halt> {
        Ok(self.office.answer("queue").await?["entries"].as_array().cloned().unwrap_or_default())
    }

    /// Waits until every open request needs persons, and lets the judge see the others. Returns the open ones.
    async fn settle(&mut self) -> Result<Vec<Value>, Halt> {
        let begun = Monotonic::now();
        let mut queue = self.queue().await?;
        while let Some(entry) = queue.iter().find(|it| !waits_for_persons(it, &queue)) {
            if begun.elapsed() > PATIENCE {
                return Err(Halt::Fault(format!(
                    "request {} does not end: it {}",
                    text(&entry["request"]),
                    text(&entry["summary"])
                )));
            }
            self.office.wait_for_queue(|all| all.iter().all(|it| waits_for_persons(it, all))).await;
            queue = self.queue().await?;
        }
        let mut ended = Vec::new();
        for id in self.judge.open_requests().into_iter().filter(|id| queue.iter().all(|it| it["request"] != *id)) {
            ended.push(self.office.answer(&format!("queue show {id}")).await?);
        }
        let (landed, failed): (Vec<_>, Vec<_>) = ended.into_iter().partition(|it| it["state"] == "landed");
        self.judge_landings(&landed).await?;
        self.judge_failures(&failed).await?;
        Ok(queue)
    }

    /// Shows the judge each landing in the order of the branch.
    async fn judge_landings(&mut self, landed: &[Value]) -> Result<(), Halt> {
        let head = self.office.head().await?;
        let history = self.office.commits(self.judge.head(), &head).await?;
        let mut landed = Vec::from_iter(landed);
        landed.sort_by_key(|entry| history.iter().position(|it| entry["commit"] == it.id));
        for entry in landed {
            let commit = text(&entry["commit"]);
            let requested = text(&entry["head"]);
            let landing = Landing {
                commits: self.office.commits(self.judge.head(), &requested).await?,
                requested_files: self.office.files(&requested).await?,
                files: self.office.files(&commit).await?,
                intent: text(&entry["intent"]),
                commit,
            };
            self.judge.landed(&text(&entry["request"]), landing).map_err(Halt::Fault)?;
        }
        self.judge.check_head(&head).map_err(Halt::Fault)
    }

    async fn judge_failures(&mut self, entries: &[Value]) -> Result<(), Halt> {
        let mut failures = Vec::new();
        for entry in entries {
            let head = text(&entry["head"]);
            failures.push(Failed {
                id: text(&entry["request"]),
                summary: text(&entry["summary"]),
                commits: self.office.commits(self.judge.head(), &head).await?,
                is_fast_forward: self.office.contains(&head, self.judge.head()).await?,
                is_conflict: entry["state"] == "conflict" || entry["state"] == "empty",
            });
        }
        self.judge.failed(&failures);
        Ok(())
    }
}
