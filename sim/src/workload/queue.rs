//! The parties of the landing queue: agents, the gate's service, and a person who approves reviews.
//!
//! The nodes list each open request with its next step. The service takes those steps, with the simulated commits of
//! [`crate::builds`]. [`crate::gate`] pushes the committed landings.
//!
//! The parties also send commands that the journal must refuse. They ignore the answers, because an invariant reports
//! any such command that was accepted.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::Role;
use redlatch_base::world::{Monotonic, sleep};
use redlatch_journal::Authority;
use redlatch_journal::queue::{QueueStep, QueuedRequest};
use redlatch_link::nodes::Nodes;
use redlatch_proto::v1::QueueRequest;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::limits::HOUR_MS;
use redlatch_types::records::{
    ActionPayload, ActorKind, BuildResult, CandidateBuild, GitRef, LandPayload, LandingMethod, LandingRequest,
    QueueAct, RequestEnd, SubjectPayload, Text,
};
use redlatch_types::{Bytes, Canonical, Digest, IntentDigest, Refusal};

use super::Workload;
use super::checks::CHECKED;
use super::people::{RETRY_PAUSE, STEP_DEADLINE};
use crate::builds::{Change, build, built, own_work};
use crate::goals::{NextStep, members};
use crate::organism::{GATE, PERSON, REPOSITORY, agent_name, parse_name};
use crate::seed::Rng;

/// Pause between two rounds of the service.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long the service waits for a decision before it asks for a new intent.
const DECISION_WAIT: Duration = Duration::from_secs(15);

/// Returns the open requests, each with its next step. Empty if no leader answers. The gate's service sets
/// `is_carrying`.
async fn list(nodes: &Nodes, is_carrying: bool) -> Vec<(QueuedRequest, QueueStep)> {
    let answer = nodes
        .queue(
            QueueRequest { repository: REPOSITORY.to_owned(), is_carrying, ..QueueRequest::default() },
            STEP_DEADLINE,
        )
        .await;
    let entries = answer.iter().flat_map(|it| &it.entries);
    entries.map(|entry| Canonical::from_canonical(entry).expect("a node lists canonical entries")).collect()
}

impl Workload {
    /// An agent asks for the landing of a change. Without a change, it asks for the exact first commit of the branch.
    pub(crate) async fn request_landing(&self, agent: u64, change: Option<Change>) -> Result<Digest, Refusal> {
        let rng = &mut self.rng(&format!("request at {}", self.context.now_us()));
        let head = change.map(|it| it.commit(rng.digest()));
        self.request_commit(agent, head, rng).await
    }

    /// An agent asks to rebase and land the commit `head`. With `None`, it asks for the exact first commit of the
    /// branch. Returns the request's id.
    pub(crate) async fn request_commit(
        &self,
        agent: u64,
        head: Option<Bytes>,
        rng: &mut Rng,
    ) -> Result<Digest, Refusal> {
        let root = Change::Separate.commit(Digest::of(b"root"));
        let (old, new, method) = match head {
            Some(head) => (root, head, LandingMethod::Rebase),
            None => (Bytes::default(), root, LandingMethod::Exact),
        };
        let resource = GitRef { repository: parse_name(REPOSITORY), reference: Text::lossy(&format!("{CHECKED}main")) };
        let expires_at = self.context.organism.genesis.created_at + HOUR_MS;
        let request = LandingRequest::new(LandPayload { resource, old, new }, method, parse_name(GATE), expires_at);
        let act = QueueAct::Request(Box::new(LandingRequest { asks_persons: true, ..request }));
        match self.act_on_queue(&agent_name(agent), act, rng).await? {
            Acceptance::Queued { request_id: id } => Ok(id),
            other => unreachable!("a request was answered with {other:?}"),
        }
    }

    /// The person takes a request out of the queue.
    pub(crate) async fn remove_request(&self, id: Digest, rng: &mut Rng) -> Result<Acceptance, Refusal> {
        self.act_on_queue(
            PERSON,
            QueueAct::End {
                request_id: id,
                cause: RequestEnd::Removed,
                refusal: None,
                remarks: vec![Text::lossy("no")],
            },
            rng,
        )
        .await
    }

    /// The person enrols another agent. This changes the organism, but does not void the approval of a review.
    pub(crate) async fn enrol_another_agent(self) {
        let mut rng = self.rng("another agent");
        let agent = members::client(&self.context.organism, 0, 1);
        let next_step = |state: &Authority| match &state.governance {
            Some(governance) if governance.subjects.contains_key(&agent.subject_id) => NextStep::Done,
            Some(_) => NextStep::Change(ActionPayload::SubjectChange(Box::new(SubjectPayload::Enrol(agent.clone())))),
            None => NextStep::Wait,
        };
        self.change_until_done(next_step, &mut rng).await;
    }

    /// Runs a service of the gate until its host is killed.
    pub(crate) async fn drive_requests(self, name: &str) {
        let rng = &mut self.rng(&format!("{name} since {}", self.context.now_us()));
        let (nodes, mut first_seen) = (self.nodes(Role::Gate, GATE, None), BTreeMap::new());
        while self.is_running() {
            sleep(POLL_INTERVAL).await;
            for (entry, step) in list(&nodes, true).await {
                let mut waited = |intent| first_seen.entry(intent).or_insert_with(Monotonic::now).elapsed();
                let is_exact = entry.request.method == LandingMethod::Exact;
                let act = match step {
                    QueueStep::List(above) => {
                        let contents_above_parent = own_work(&entry.request.land.new, above.as_ref());
                        QueueAct::List { request_id: entry.id, parent_commit: above, contents: contents_above_parent }
                    }
                    QueueStep::Build { onto, .. } => {
                        self.build_entry(&entry, onto.unwrap_or_default(), None, rng).await
                    }
                    QueueStep::BuildChild { onto, parent, .. } => {
                        self.build_entry(&entry, onto.unwrap_or_default(), Some(&parent.commit), rng).await
                    }
                    QueueStep::RequestCheck(_) | QueueStep::Freeze(_) | QueueStep::Drop(_) | QueueStep::End(_) => {
                        QueueAct::Advance { request_id: entry.id }
                    }
                    QueueStep::Decision(intent) if waited(intent) > DECISION_WAIT => {
                        QueueAct::Retry { request_id: entry.id, intent }
                    }
                    // The journal must refuse this retry, because the intent is committed.
                    QueueStep::Move(intent) if is_exact => QueueAct::Retry { request_id: entry.id, intent },
                    _ => continue,
                };
                if let Ok(Acceptance::Frozen(intent)) = self.act_on_queue(GATE, act, rng).await
                    && entry.review.is_some()
                {
                    self.decide_unconfirmed(intent, rng).await;
                }
            }
        }
    }

    /// Builds the request on top of `onto`, and returns the act that reports this build.
    ///
    /// For an exact request, it first sends two reports that the journal must refuse. The gate reports a different
    /// commit, and the agent reports the build in the gate's place.
    async fn build_entry(&self, entry: &QueuedRequest, onto: Bytes, parent: Option<&Bytes>, rng: &mut Rng) -> QueueAct {
        let report =
            |result| QueueAct::Build { request_id: entry.id, build: CandidateBuild { onto: onto.clone(), result } };
        let request = entry.requested();
        let mut result = build(&request, &onto);
        if let BuildResult::Commit { contents, .. } = &mut result {
            *contents = contents.clone().with_lines(own_work(&request.head, parent).lines());
        }
        let act = report(result);
        if request.method == LandingMethod::Exact {
            let swapped = built(&request, Change::Separate.commit(rng.digest()), Digest::ZERO);
            self.act_on_queue(GATE, report(swapped), rng).await.ignore("the invariants judge the result");
            self.act_on_queue(entry.agent.as_str(), act.clone(), rng).await.ignore("the invariants judge the result");
        }
        act
    }

    /// The person approves every review.
    pub(crate) async fn approve_reviews(self) {
        let (nodes, rng) = (self.nodes(Role::Client, PERSON, None), &mut self.rng("reviews"));
        while self.is_running() {
            sleep(RETRY_PAUSE).await;
            for (_, step) in list(&nodes, false).await {
                if let QueueStep::Persons { intent: review, .. } = step
                    && let Some(basis) = self.basis(review, rng).await
                    && self.record_approval(&basis).await.is_some()
                {
                    self.count("reviews approved");
                    self.decide_unconfirmed(review, rng).await;
                }
            }
        }
    }

    /// Acts as a hostile leader: proposes the persons' decision without the verifiers' confirmations.
    async fn decide_unconfirmed(&self, intent: IntentDigest, rng: &mut Rng) {
        if let Some(decision) = self.read_state(|state| self.context.organism.decide_by_persons(state, intent, rng)) {
            self.propose_until_answered(decision).await;
        }
    }

    async fn act_on_queue(&self, name: &str, act: QueueAct, rng: &mut Rng) -> Result<Acceptance, Refusal> {
        let (role, kind) = match name {
            GATE => (Role::Gate, ActorKind::Gate),
            PERSON => (Role::Client, ActorKind::Human),
            _ => (Role::Client, ActorKind::Agent),
        };
        let (organism, payload) = (&self.context.organism, act.to_canonical());
        let sign = |now, key| organism.originate_as(name, kind, now, key, &payload);
        self.submit_by(
            role,
            name,
            |now, key| RawCommand::Queue { envelope: sign(now, key), payload: Bytes(payload.clone()) },
            rng,
        )
        .await
    }
}
