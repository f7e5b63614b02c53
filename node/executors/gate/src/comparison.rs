//! Compares a repository with the journal: which refs are protected, which have moved without the gate, and which
//! candidates and evidence nothing needs any more.
//!
//! `gate watch` and the relay compare regularly, and send the result to the journal in a `GateReport`.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_link::nodes::CallError;
use redlatch_proto::v1;
use redlatch_types::command::RawCommand;
use redlatch_types::limits::{MOVED_REFS_MAX, RESOURCES_MAX};
use redlatch_types::records::{Constitution, GateReport, GitRef, LandPayload, RefProtection, Text, candidate_digest};
use redlatch_types::{Bytes, Canonical, Digest, Envelope, Name, Refusal};

use crate::gate::Gate;
use crate::push::{CANDIDATES, EVIDENCE};
use crate::refusal::GateError;
use crate::voters::answers;

/// The most refs that one request to a node may list, and the most heads in one page of its answer.
const PAGE_LENGTH: usize = 4_096;

/// The object id of each ref of a repository.
pub type Refs = BTreeMap<String, Vec<u8>>;

/// The journal's head of each ref.
type HeadsByRef = BTreeMap<String, v1::RefHead>;

/// All pages of the journal's heads.
struct RecordedHeads {
    heads: HeadsByRef,
    last_page: v1::GateWorkResponse,
}

/// The result of comparing refs with the journal.
#[derive(Clone, Debug)]
pub struct RefComparison {
    /// All refs.
    pub refs: Refs,
    /// The protection, as one node shows it.
    pub protection: RefProtection,
    /// The protected refs that are not at their head in the journal, by name.
    pub moved: Vec<LandPayload>,
    /// The gate's previous report, if the journal has one.
    last: Option<GateReport>,
}

impl RefComparison {
    /// Adds the moved refs to a report. A report has room for only `MOVED_REFS_MAX` refs. The nodes tell people if a
    /// report is full.
    fn fill(&self, report: &mut GateReport) {
        report.moved = self.moved.iter().take(MOVED_REFS_MAX).cloned().collect();
    }
}

impl Gate {
    /// Asks one node for the gate's open work: the committed landings, calls and promotions without an outcome.
    pub(crate) async fn open_work(&self) -> Result<v1::GateWorkResponse, GateError> {
        self.request_work(None, Vec::new()).await
    }

    /// With `heads_after`, the answer has one page of heads. Empty bytes ask for the first page. `stored` lists
    /// digests of candidates and evidence in the repository, and the answer says which of them are not needed.
    async fn request_work(
        &self,
        heads_after: Option<Vec<u8>>,
        stored: Vec<Vec<u8>>,
    ) -> Result<v1::GateWorkResponse, GateError> {
        let request = v1::GateWorkRequest {
            repository: self.identity().repository.to_string(),
            with_heads: heads_after.is_some(),
            heads_after: heads_after.unwrap_or_default(),
            stored,
        };
        Ok(self.roster_view.nodes.gate_work(request, self.time_limits().deadline).await?)
    }

    async fn fetch_heads(&self) -> Result<RecordedHeads, GateError> {
        let mut heads = HeadsByRef::new();
        let mut page = v1::GateWorkResponse::default();
        for _ in 0..=RESOURCES_MAX / PAGE_LENGTH {
            page = self.request_work(Some(page.next_heads), Vec::new()).await?;
            heads.extend(page.heads.iter().map(|head| (head.reference.clone(), head.clone())));
            if page.next_heads.is_empty() {
                break;
            }
        }
        Ok(RecordedHeads { heads, last_page: page })
    }

    /// Asks the voting nodes for the repository's protection, and returns one answer for each node that has answered.
    /// The caller must allow only what all these answers allow.
    ///
    /// # Errors
    /// [`GateError::Unavailable`] if no majority answers.
    pub async fn protections(&self) -> Result<Vec<RefProtection>, GateError> {
        let view = &self.roster_view;
        let within = self.time_limits().freshness;
        let questions = view.voters.keys().map(async |name| {
            let shown = view.nodes.governance_of(name, within).await?.constitution;
            let constitution =
                Constitution::from_canonical(&shown).map_err(|error| CallError::Unavailable(error.to_string()))?;
            Ok(constitution.protection_of(&self.identity().repository))
        });
        let shown = answers(questions, self.roster().majority(), within).await;
        shown.map_err(|no_majority| no_majority.to_gate_error(view.voters.len(), "which refs are protected"))
    }

    /// Compares the refs that `list` reads with the journal.
    ///
    /// # Errors
    /// [`GateError`] if the nodes or the repository do not answer, and below feature level 9.
    pub async fn compare_refs(
        &self,
        list: impl FnOnce() -> Result<Refs, GateError>,
    ) -> Result<RefComparison, GateError> {
        // Read the heads before and after the refs, so that a landing in between does not look like a forbidden move.
        let before = self.fetch_heads().await?.heads;
        let refs = list()?;
        let RecordedHeads { heads: after, last_page: page } = self.fetch_heads().await?;
        let protection = RefProtection::from_canonical(&page.protection);
        let protection = protection.map_err(|_| Refusal::FeatureLevel)?;
        Ok(RefComparison {
            moved: moved(&protection, &before, &refs, &after),
            last: GateReport::from_canonical(&page.report).ok(),
            refs,
            protection,
        })
    }

    /// Reports a comparison to the journal, unless the journal already has the same report. `describe` adds what only a
    /// relay knows.
    ///
    /// # Errors
    /// [`GateError`] if the journal does not take the report.
    pub async fn report_comparison(
        &self,
        comparison: &RefComparison,
        describe: impl FnOnce(&mut GateReport),
    ) -> Result<(), GateError> {
        let mut report = GateReport::first(self.identity().repository.clone());
        describe(&mut report);
        comparison.fill(&mut report);
        self.replace_report(comparison.last.as_ref(), report).await
    }

    /// Submits `report` as the successor of `last`, unless both have the same content.
    async fn replace_report(&self, last: Option<&GateReport>, mut report: GateReport) -> Result<(), GateError> {
        let in_journal = last.cloned().unwrap_or(GateReport::first(report.repository.clone()));
        // Give both reports the same `previous_digest` first, so that only their content is compared.
        report.previous_digest = in_journal.previous_digest;
        if report != in_journal {
            report.previous_digest = last.map_or(Digest::ZERO, GateReport::digest);
            let envelope = Envelope::sign(self.fetch_scope().await?, &self.parts.key, &report);
            self.submit(RawCommand::ReportGate(envelope)).await??;
        }
        Ok(())
    }

    /// Tells the journal why the gate cannot make a new comparison. The rest of the last report, if any, stays as it
    /// is.
    pub async fn report_unknown(&self, reason: &str) -> Result<(), GateError> {
        let work = self.open_work().await?;
        // Below feature level 9 the journal has neither protections nor reports.
        if work.protection.is_empty() {
            return Ok(());
        }
        let last = GateReport::from_canonical(&work.report).ok();
        let first = || GateReport::first(self.identity().repository.clone());
        let report = GateReport { unknown: Text::lossy(reason), ..last.clone().unwrap_or_else(first) };
        self.replace_report(last.as_ref(), report).await
    }
}

/// Returns the protected refs that are not at their head. Skips a ref whose head has changed between `before` and
/// `after`, because the gate itself may have moved that ref while `refs` was read.
fn moved(protection: &RefProtection, before: &HeadsByRef, refs: &Refs, after: &HeadsByRef) -> Vec<LandPayload> {
    let differs =
        |recorded: &&v1::RefHead| refs.get(&recorded.reference).map_or(&[][..], Vec::as_slice) != recorded.head;
    let moved = after
        .values()
        .filter(differs)
        .filter(|recorded| protection.covers(&recorded.reference) && before.get(&recorded.reference) == Some(recorded));
    let moved = moved.map(|recorded| LandPayload {
        resource: GitRef { repository: protection.repository.clone(), reference: Text::lossy(&recorded.reference) },
        old: Bytes(recorded.head.clone()),
        new: Bytes(refs.get(&recorded.reference).cloned().unwrap_or_default()),
    });
    moved.collect()
}

/// Remembers, for each unneeded ref of a candidate or of evidence, since when it has been unneeded. Such a ref must not
/// be deleted at once, because a client pushes it before the journal learns that it is needed.
#[derive(Debug, Default)]
pub struct UnusedRefs(BTreeMap<String, Monotonic>);

impl UnusedRefs {
    /// Returns the refs that have been unneeded for at least `grace`, so that the caller can delete them.
    pub async fn due(&mut self, gate: &Gate, refs: &Refs, grace: Duration) -> Result<Vec<String>, GateError> {
        let repository = &gate.identity().repository;
        let stored = refs.keys().filter_map(|name| Some((digest_of(repository, name)?.0.to_vec(), name)));
        let stored: BTreeMap<Vec<u8>, &String> = stored.collect();
        let mut unneeded = Vec::new();
        for page in Vec::from_iter(stored.keys().cloned()).chunks(PAGE_LENGTH) {
            unneeded.extend(gate.request_work(None, page.to_vec()).await?.unneeded);
        }
        // A ref that was unneeded before keeps its time. A ref that is needed again is forgotten.
        let names = unneeded.iter().filter_map(|it| stored.get(it));
        self.0 =
            names.map(|name| ((*name).clone(), self.0.get(*name).copied().unwrap_or_else(Monotonic::now))).collect();
        // A due ref stays due until it is gone, so that a failed deletion is repeated at once.
        let due = self.0.iter().filter(|(_, since)| since.elapsed() >= grace);
        Ok(due.map(|(name, _)| name.clone()).collect())
    }
}

/// Returns the digest under which the journal knows a ref of a candidate or of evidence. `None` for any other ref.
fn digest_of(repository: &Name, reference: &str) -> Option<Digest> {
    match reference.strip_prefix(CANDIDATES) {
        Some(commit) => Some(candidate_digest(repository, &Bytes(hex::decode(commit).ok()?))),
        None => reference.strip_prefix(EVIDENCE)?.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ref_has_moved_only_if_it_is_protected_and_no_landing_came_between() {
        let protection = RefProtection {
            repository: "demo".parse().expect("a name"),
            ref_prefixes: vec![Text::lossy("refs/heads/p")],
            allows_submodules: false,
        };
        let head = |name: &str, store_version| v1::RefHead {
            reference: format!("refs/heads/{name}"),
            head: vec![1],
            store_version,
        };
        let names = ["p-same", "p-moved", "p-deleted", "free", "p-landed"];
        let (before, mut after) = (names.map(|it| head(it, 1)), names.map(|it| head(it, 1)).to_vec());
        after[4].store_version = 2;
        after.push(head("p-was-claimed", 1));
        let refs = [("p-same", 1), ("p-moved", 2), ("free", 2), ("p-landed", 2), ("p-was-claimed", 2)];
        let refs = refs.map(|(name, id)| (format!("refs/heads/{name}"), vec![id])).into();
        let by_name =
            |all: &[v1::RefHead]| HeadsByRef::from_iter(all.iter().map(|it| (it.reference.clone(), it.clone())));
        let found = moved(&protection, &by_name(&before), &refs, &by_name(&after));
        let mut report = GateReport::first(protection.repository.clone());
        let cut = RefComparison { refs, protection, moved: vec![found[0].clone(); MOVED_REFS_MAX + 1], last: None };
        cut.fill(&mut report);
        assert_eq!(report.moved.len(), MOVED_REFS_MAX);
        let found: Vec<_> = found.iter().map(|it| (it.resource.reference.as_str(), &it.new.0[..])).collect();
        assert_eq!(found, [("refs/heads/p-deleted", &[][..]), ("refs/heads/p-moved", &[2])]);
    }
}
