//! Tracks the requests for ingests of one repository. `redlatch brain jobs` shows each [`IngestTicket`] as a job. This
//! module does no I/O.
//!
//! ```text
//!   waiting ─ an ingest starts ─▶ running ─ the ingest ends ─▶ done, stale, late or failed
//!      └────────────────────────────┴─ its caller cancels it ─▶ cancelled
//! ```
//!
//! One ingest serves all tickets that wait at its start. The service has tickets too, and no subject can cancel those.

use super::schedule::JobVerdict;

/// How many tickets of one caller are kept. At most two of them are open.
const KEPT_PER_CALLER: usize = 16;

/// One request for an ingest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IngestTicket {
    /// Unique in this process.
    pub id: u64,
    /// The subject that has asked. `None` if the service itself has asked.
    pub caller: Option<String>,
    /// How it has ended. `None` while it is waiting or running.
    pub verdict: Option<JobVerdict>,
    opened_ms: u64,
    started_ms: Option<u64>,
    ended_ms: Option<u64>,
}

impl IngestTicket {
    /// Whether it has not ended.
    pub fn is_open(&self) -> bool {
        self.verdict.is_none()
    }

    /// Whether it waits for the next ingest.
    pub fn is_waiting(&self) -> bool {
        self.is_open() && self.started_ms.is_none()
    }

    /// Whether the running ingest serves it.
    pub fn is_running(&self) -> bool {
        self.is_open() && self.started_ms.is_some()
    }

    /// How long it has waited.
    pub fn waited_ms(&self, now_ms: u64) -> u64 {
        self.started_ms.or(self.ended_ms).unwrap_or(now_ms).saturating_sub(self.opened_ms)
    }

    /// How long it has run.
    pub fn ran_ms(&self, now_ms: u64) -> u64 {
        self.started_ms.map_or(0, |started_ms| self.ended_ms.unwrap_or(now_ms).saturating_sub(started_ms))
    }
}

/// Why a ticket was not cancelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CancelError {
    /// The repository has no such ticket.
    Unknown,
    /// It belongs to the service or to another subject.
    NotOwn,
}

/// The open tickets and the latest ended ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IngestTickets(Vec<IngestTicket>);

impl IngestTickets {
    /// The tickets, oldest first.
    pub fn iter(&self) -> std::slice::Iter<'_, IngestTicket> {
        self.0.iter()
    }

    /// Returns the id of the caller's waiting ticket, and opens a new ticket if none is waiting. A running ticket is
    /// not reused, because its ingest may have fetched the branch before the change that the caller wants to see.
    pub(super) fn open(&mut self, caller: Option<&str>, counter: &mut u64, now_ms: u64) -> u64 {
        let is_own = |it: &IngestTicket| it.caller.as_deref() == caller;
        if let Some(waiting) = self.iter().find(|ticket| is_own(ticket) && ticket.is_waiting()) {
            return waiting.id;
        }
        let is_full = self.iter().filter(|it| is_own(it)).count() >= KEPT_PER_CALLER;
        let oldest = self.iter().position(|ticket| is_own(ticket) && !ticket.is_open());
        if let Some(oldest) = oldest
            && is_full
        {
            self.0.remove(oldest);
        }
        *counter += 1;
        let id = *counter;
        let caller = caller.map(str::to_owned);
        self.0.push(IngestTicket { id, caller, verdict: None, opened_ms: now_ms, started_ms: None, ended_ms: None });
        id
    }

    /// Marks all waiting tickets as running, because an ingest starts. Returns the id of the oldest running ticket.
    pub(super) fn start(&mut self, now_ms: u64) -> Option<u64> {
        self.0.iter_mut().filter(|it| it.is_waiting()).for_each(|it| it.started_ms = Some(now_ms));
        self.iter().find(|it| it.is_running()).map(|it| it.id)
    }

    /// Ends the chosen tickets with `verdict`. A ticket that has already ended keeps its earlier verdict.
    pub(super) fn end(&mut self, is_chosen: impl Fn(&IngestTicket) -> bool, verdict: JobVerdict, now_ms: u64) {
        for ticket in self.0.iter_mut().filter(|ticket| ticket.is_open() && is_chosen(ticket)) {
            ticket.verdict = Some(verdict);
            ticket.ended_ms = Some(now_ms);
        }
    }

    pub(super) fn cancel(&mut self, id: u64, subject: &str, now_ms: u64) -> Result<(), CancelError> {
        let ticket = self.iter().find(|it| it.id == id).ok_or(CancelError::Unknown)?;
        if ticket.caller.as_deref() != Some(subject) {
            return Err(CancelError::NotOwn);
        }
        self.end(|it| it.id == id, JobVerdict::Cancelled, now_ms);
        Ok(())
    }
}
