//! Earned autonomy: the track records of agents and reviewers, which `redlatch autonomy` shows, and persons' reports of
//! wrong actions.
//!
//! ```text
//!   nodes ══ leaves, signed tree head ══▶ CaseLedger ──▶ report: cases, errors, what is missing, the next command
//! ```
//!
//! The client trusts no number from a node or a runner. It replays the journal's leaves into a `CaseLedger` with the cases
//! and errors of each subject, and checks the ledger's hash against a tree head that the nodes have signed.

mod report;
mod stored;
#[cfg(test)]
mod tests;
mod wrong;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
pub use redlatch_journal::evidence::CaseLedger;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::SubjectId;
use redlatch_types::event::Event;
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::{Receipt, VerifiedReceipt, verify_for};

use crate::answer::AutonomyReport;
use crate::client::Client;
use crate::config::read_policy;
use crate::failure::Failure;
use crate::snapshot::LeafProgress;
use crate::tail::Tail;
use stored::StoredLedger;

pub use report::report;
pub use wrong::NamedLandings;

impl Client {
    /// The track record of one subject, or of all subjects. Reads only the leaves that `ledger` lacks. Without an
    /// evidence rule, reads no leaves.
    ///
    /// # Errors
    /// [`Failure`] if the subject is not measured, or as from [`Client::catch_up`].
    pub async fn autonomy(
        &self,
        ledger: &mut CaseLedger,
        subject: Option<&SubjectId>,
    ) -> Result<AutonomyReport, Failure> {
        let rules = self.for_call().await?.in_force().await?;
        if rules.evidence_rule().is_none() {
            return Ok(report::unmeasured(&rules));
        }
        self.catch_up(ledger).await?;
        let mut answer = report(ledger).unwrap_or_else(|| report::unmeasured(&rules));
        if let Some(subject) = subject {
            answer.standings.retain(|it| it.subject == subject.as_str());
            if answer.standings.is_empty() {
                return Err(Failure::usage(format!("{subject} is no measured agent or reviewer"))
                    .hint("redlatch autonomy lists them"));
            }
        }
        Ok(answer)
    }

    /// Adds the new leaves to `ledger`, and proves the whole ledger by a fresh signed tree head. If they do not match,
    /// as after a recovery, the replay begins again at leaf 0. A call that fails or is cancelled leaves its progress in
    /// `ledger`, and the next call proves those leaves too.
    ///
    /// An empty ledger is first replaced by the one that an earlier call has stored in the client's state folder.
    ///
    /// # Errors
    /// [`Failure`] if no node answers, or if the leaves do not match the tree head.
    pub async fn catch_up(&self, ledger: &mut CaseLedger) -> Result<(), Failure> {
        self.update_ledger(ledger).await.map(drop)
    }

    /// Like [`Client::catch_up`]. Returns how many leaves it has read.
    pub(crate) async fn update_ledger(&self, ledger: &mut CaseLedger) -> Result<u64, Failure> {
        let client = self.for_call().await?;
        let folder = client.config().state.clone();
        let journal = client.journal();
        let open = move || StoredLedger::open(&folder, &journal);
        // Read the file before fetching the tree head. In the other order, another process could meanwhile store a
        // ledger that goes beyond that tree head.
        if ledger.size() == 0 {
            let open = open.clone();
            *ledger = world::blocking(move || open()?.read()).await.unwrap_or_default();
        }
        let first = client.read_leaves(ledger, |_, _| {}).await?;
        if stored::is_due(first, ledger.size()) {
            let bytes = ledger.to_bytes();
            if let Some(error) = world::blocking(move || open()?.write(&bytes).err()).await {
                client.reporter().notice(format!("warning: the next count reads these leaves again: {error}"));
            }
        }
        Ok(ledger.size() - first)
    }

    /// Reads and proves the leaves that `ledger` lacks, and returns the position of the first new leaf. Calls `observe`
    /// for each new event, after the ledger has applied that event.
    async fn read_leaves(
        &self,
        ledger: &mut CaseLedger,
        mut observe: impl FnMut(&CaseLedger, &Event),
    ) -> Result<u64, Failure> {
        let client = self.for_call().await?;
        let tree_head = client.fresh_tree_head().await?;
        loop {
            let first = ledger.size();
            let mut tail = Tail::new(&client.nodes, first);
            let mut meter = LeafProgress::new("counted", first, tree_head.size, client.reporter());
            while ledger.size() < tree_head.size {
                let position = ledger.size();
                let until = Monotonic::now().plus(client.deadline());
                let leaf = tail.next(until).await?.ok_or_else(|| {
                    Failure::new(ExitCode::Unavailable, format!("no node has sent leaf {position} in time"))
                        .hint("check the nodes with redlatch status, then try again")
                })?;
                let event = ledger.take(&leaf.leaf).map_err(|fault| {
                    Failure::new(ExitCode::Error, format!("cannot read leaf {position}: {fault}"))
                        .hint("install the version that the nodes run")
                })?;
                observe(ledger, &event);
                meter.show(ledger.size());
            }
            if ledger.state.tree_head().root == tree_head.root {
                return Ok(first);
            }
            // The ledger does not match the tree head. Read again from leaf 0, unless this replay began there.
            *ledger = CaseLedger::default();
            if first == 0 {
                client.nodes.prefer_next_node();
                return Err(unproven("the signed head covers other leaves"));
            }
        }
    }

    /// Fetches and verifies a tree head that covers every leaf written so far. The nodes' signatures suffice, because
    /// a demotion must not wait for witnesses.
    pub async fn fresh_tree_head(&self) -> Result<VerifiedReceipt, Failure> {
        let size = self.signed_status().await?.record().tree_size;
        let last = At::Position(size.saturating_sub(1));
        let receipt = self.nodes.receipt_for(last, RequiredSigners::Nodes, self.left()).await?;
        let receipt = Receipt::parse(receipt.as_bytes()).map_err(unproven)?;
        let policy = self.rosters().policy(&read_policy(self.policy_file())?).map_err(unproven)?;
        let tree_head = verify_for(&receipt, &policy, RequiredSigners::Nodes).map_err(unproven)?;
        let is_fresh = tree_head.size >= size && tree_head.origin.history >= self.history();
        is_fresh.then_some(tree_head).ok_or_else(|| unproven("a node has sent an old head of the journal"))
    }
}

fn unproven(fault: impl std::fmt::Display) -> Failure {
    Failure::new(ExitCode::Error, format!("cannot prove the leaves of the journal: {fault}")).hint(
        "run redlatch trust-policy update and try again; if it stays, show this message to the operators of the nodes",
    )
}
