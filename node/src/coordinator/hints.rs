//! Computes the prefetch hints, which tell the verifiers to fetch the commit and evidence of a landing before its
//! ballot. Pure.
//!
//! The coordinator sends a hint when a landing is requested, when one of its checks begins, and when all its checks
//! have passed. A hint only saves time, so a lost hint is not repeated.
//!
//! A git gate can send the data itself: one pack with the commit of a request, and another with its receipts.
//! The leader forwards each pack as a hint. For such a repository, the leader omits its own hints about requests and
//! receipts, because they would start a needless fetch.

use std::collections::BTreeSet;

use redlatch_journal::Authority;
use redlatch_link::candidate_pack::SignedPack;
use redlatch_proto::v1;
use redlatch_types::records::LandPayload;
use redlatch_types::{Digest, Name};

/// Most hints at once. The limit matters for a new leader, to which all open work looks new.
const HINTS_MAX: usize = 8;

/// The open work at the previous call of `take_due`.
#[derive(Default)]
pub(super) struct PrefetchHints {
    /// Ids of the landing requests.
    requests: BTreeSet<Digest>,
    /// Ids of the check jobs without a result.
    jobs: BTreeSet<Digest>,
}

impl PrefetchHints {
    /// Returns the hints for what has changed since the last call.
    pub(super) fn take_due(
        &mut self,
        authority: &Authority,
        repositories_with_packs: &BTreeSet<Name>,
    ) -> Vec<v1::PrefetchRequest> {
        let gate_sends_packs = |land: &LandPayload| repositories_with_packs.contains(&land.resource.repository);
        let is_queued = |land: &LandPayload| authority.queue.iter().any(|entry| entry.landing().as_ref() == Some(land));
        let unanswered = authority.checks.iter().filter(|(_, it)| it.result.is_none());
        let jobs: BTreeSet<Digest> = unanswered.map(|(id, _)| *id).collect();
        let requested = authority
            .queue
            .iter()
            .filter(|entry| !self.requests.contains(&entry.id) && !gate_sends_packs(&entry.request.land));
        let requested = requested.map(|entry| hint(&entry.request.land, &entry.request.evidence));
        // The jobs that have begun or ended since the last call.
        let checked = jobs.symmetric_difference(&self.jobs).filter_map(|id| {
            let job = authority.checks.get(id)?;
            let land = &job.request.land;
            match job.result {
                None => authority.open_check(job).map(|_| hint(land, &[])),
                // The git gate sends the receipts in a pack.
                Some(_) if gate_sends_packs(land) && is_queued(land) => None,
                Some(_) => passed_receipts(authority, land).map(|it| hint(land, &it)),
            }
        });
        let mut due = Vec::from_iter(requested.chain(checked).take(HINTS_MAX));
        due.dedup();
        *self = PrefetchHints { requests: authority.queue.iter().map(|it| it.id).collect(), jobs };
        due
    }
}

/// Returns the digests of a landing's receipts. `None` until all its checks have passed, so that one fetch gets all
/// receipts.
fn passed_receipts(authority: &Authority, land: &LandPayload) -> Option<Vec<Digest>> {
    let jobs = authority.checks.values().filter(|it| it.request.land == *land);
    jobs.map(|job| job.result.as_ref().filter(|it| it.has_passed).map(|it| it.receipt.evidence_digest())).collect()
}

fn hint(land: &LandPayload, evidence: &[Digest]) -> v1::PrefetchRequest {
    v1::PrefetchRequest {
        repository: land.resource.repository.to_string(),
        candidate: land.new.0.clone(),
        evidence: evidence.iter().map(|it| it.0.to_vec()).collect(),
        pack: None,
    }
}

/// Returns a hint for the commit and evidence in a pack. `None` unless a git gate of that repository has signed the
/// pack.
pub(crate) fn hint_about_pack(authority: &Authority, signed: &SignedPack) -> Option<v1::PrefetchRequest> {
    let governance = authority.governance.as_ref()?;
    if !signed.is_from_gate(governance.subject_by_key(signed.key())?, governance.scope().organism_id) {
        return None;
    }
    let statement = signed.statement();
    Some(v1::PrefetchRequest {
        repository: statement.repository.to_string(),
        candidate: statement.candidates.first()?.0.clone(),
        evidence: statement.evidence.iter().map(|it| it.0.to_vec()).collect(),
        pack: None,
    })
}
