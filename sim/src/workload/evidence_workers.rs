//! The runners and the reviewer of the scenario `evidence`. The runners measure an agent's track record and run a
//! release's tests. They use the product's job loop and its `CaseLedger`. Only the programs are simulated.
//!
//! Before each correct receipt for a test, a runner sends two wrong receipts that the journal must refuse. The first
//! names another candidate, and the second names other files.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::{BoxFuture, join};
use redlatch_base::Role;
use redlatch_base::world::{JoinHandle, sleep, spawn, timeout};
use redlatch_journal::evidence::{CaseLedger, EvidenceJob};
use redlatch_link::nodes::Nodes;
use redlatch_proto::v1;
use redlatch_proto::v1::job::Kind;
use redlatch_runner::job_loop::{JobHandler, JobLoop};
use redlatch_service::diagnostics::Diagnostics;
use redlatch_types::command::RawCommand;
use redlatch_types::records::*;
use redlatch_types::{Bytes, Canonical, Digest, Refusal};

use super::Workload;
use super::evidence::manifest;
use super::people::STEP_DEADLINE;
use super::runs::review_with;
use crate::parties::sentinel_client;
use crate::policies::passed_receipt;
use crate::seed::Rng;
use crate::world::leader_of;

/// How long a job takes, and the pause between two reports to the sentinel.
const JOB_TIME: Duration = Duration::from_secs(1);

/// One process of a runner or reviewer.
pub(super) struct EvidenceWorker {
    load: Workload,
    name: String,
    kind: ActorKind,
    nodes: Nodes,
    ledger: Mutex<CaseLedger>,
}

impl JobHandler for EvidenceWorker {
    fn nodes(&self) -> BoxFuture<'_, Nodes> {
        Box::pin(async { self.nodes.clone() })
    }

    fn announcement(&self) -> Option<v1::Announcement> {
        (self.kind == ActorKind::Agent).then(v1::Announcement::default)
    }

    fn run(&self, job: Kind) -> BoxFuture<'_, Result<bool, String>> {
        Box::pin(async move {
            let Kind::Evidence(job) = job else {
                return Err("other simulated parties do this job".to_owned());
            };
            let job = EvidenceJob::from_canonical(&job).map_err(|it| it.to_string())?;
            let load = &self.load;
            load.count("evidence jobs");
            let mut rng = load.rng(&format!("job {}", load.counts().of("evidence jobs")));
            sleep(JOB_TIME).await;
            // The leader gives a job out again until the journal has its result.
            let mut is_done = false;
            for act in self.acts(job) {
                is_done = load.submit_evidence(&self.name, self.kind, &act, &mut rng).await.is_ok();
            }
            Ok(is_done)
        })
    }
}

impl EvidenceWorker {
    /// Starts the process of a runner, or of a reviewer if `kind` is `Agent`. Aborting the task kills the process.
    pub(super) fn start(load: &Workload, name: &str, kind: ActorKind, rng: &mut Rng) -> JoinHandle<()> {
        let worker = Arc::new(EvidenceWorker {
            load: load.clone(),
            name: name.to_owned(),
            kind,
            nodes: load.nodes(role(kind), name, None),
            ledger: Mutex::default(),
        });
        let pull = JobLoop::new(worker.clone(), 1, rng.digest(), &Diagnostics::default());
        spawn(async move {
            join(pull.run(), worker.report_errors()).await;
        })
    }

    /// Returns the acts to submit for a job, in order. The last act is the correct result.
    fn acts(&self, job: EvidenceJob) -> Vec<EvidenceAct> {
        let (digest, files) = (manifest().digest(), manifest().file_digests());
        match job {
            EvidenceJob::Measure { cohort, request } => {
                let answer = self.caught_up().cases.answer(&cohort, request).cloned();
                Vec::from_iter(answer.map(|it| EvidenceAct::Measure(Box::new(it))))
            }
            EvidenceJob::Test { mission, name: gate } => {
                let act = |candidate, files: &[Digest]| {
                    let receipt = GateReceipt {
                        gate_id: gate.clone(),
                        artifact_digests: files.to_vec(),
                        ..passed_receipt(candidate)
                    };
                    EvidenceAct::Gate { mission, receipt: Box::new(receipt) }
                };
                vec![act(Digest::ZERO, &files), act(digest, &files[1..]), act(digest, &files)]
            }
            EvidenceJob::Review(mission) => {
                vec![EvidenceAct::Review {
                    mission,
                    manifest_digest: digest,
                    review: review_with(ReviewVerdict::Approve),
                }]
            }
            EvidenceJob::Seal(_) | EvidenceJob::Reveal(_) | EvidenceJob::Build { .. } => Vec::new(),
        }
    }

    /// Adds the leader's new leaves to the ledger, and returns the ledger.
    fn caught_up(&self) -> MutexGuard<'_, CaseLedger> {
        let mut ledger = self.ledger.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, raft)) = leader_of(self.load.machines.iter()) {
            let (first, size) = (ledger.size(), raft.applied_position().size);
            for leaf in raft.leaves(first.min(size), size).unwrap_or_default() {
                ledger.take(&leaf).expect("a leaf is an event");
            }
        }
        ledger
    }

    /// Reports an agent's errors to the sentinel, if this process is a runner. The runner keeps repeating its last
    /// reading, like a message that the network has delayed. The repeats must not cause a second stop.
    async fn report_errors(&self) {
        let mut sentinel = sentinel_client(&self.load.context, role(self.kind), &self.name);
        let mut last = None;
        while self.kind == ActorKind::Runner && self.load.is_running() {
            sleep(JOB_TIME).await;
            last = self.reading().or(last);
            if let Some(reading) = last.clone() {
                let request = v1::ReportRequest { readings: vec![reading] };
                match timeout(STEP_DEADLINE, sentinel.report(request)).await {
                    Ok(Ok(_)) => self.load.count("errors reported"),
                    _ => self.load.count("errors unreported"),
                }
            }
        }
    }

    /// Returns the signal's reading for the first agent that must be demoted. `None` if no agent must be demoted.
    fn reading(&self) -> Option<v1::Reading> {
        let ledger = self.caught_up();
        let state = &ledger.state.authority;
        let (agent, errors) = ledger.cases.demotions(state).pop_first()?;
        Some(v1::Reading {
            name: DEMOTION_SIGNAL.to_owned(),
            lowest: errors.try_into().ok()?,
            highest: errors.try_into().ok()?,
            subject: agent.to_string(),
            autonomy_epoch: state.governance.as_ref()?.epoch.autonomy_epoch.0,
        })
    }
}

impl Workload {
    pub(super) async fn submit_evidence(
        &self,
        name: &str,
        kind: ActorKind,
        act: &EvidenceAct,
        rng: &mut Rng,
    ) -> Result<(), Refusal> {
        let payload = act.to_canonical();
        let command = |now, key| {
            let signed = self.context.organism.originate_as(name, kind, now, key, &payload);
            RawCommand::Evidence { envelope: signed, payload: Bytes(payload.clone()) }
        };
        self.submit_by(role(kind), name, command, rng).await.map(drop)
    }
}

fn role(kind: ActorKind) -> Role {
    match kind {
        ActorKind::Runner => Role::Runner,
        ActorKind::Operator => Role::Operator,
        _ => Role::Client,
    }
}
