//! `mission export`: writes a record for people about each mission that has ended.
//!
//! ```text
//!   journal: ends 1, 2, … ─▶ proven events ─▶ m7.md, missions.jsonl ─▶ operator confirms the number of records
//! ```
//!
//! Records are written in the order in which the missions end (`end_number`). So a single count tells the next export
//! where to continue, and tells the journal which missions have a record.

mod folder;
mod markdown;

use std::path::Path;

use redlatch_types::event::Acceptance;
use redlatch_types::records::{ActorKind, MissionAct};
use redlatch_types::{MissionNumber, Refusal};

use super::CommandSender;
use super::facts::{brief_in, fetch_ended, fetch_live, fetch_received};
use super::show::report;
use crate::answer::{self, ExportedMissions, MissionReport};
use crate::client::request::RequestIdentity;
use crate::client::{Client, SubjectSigner};
use crate::failure::{Failure, refused, unexpected_answer};
use folder::RecordFolder;

impl Client {
    /// Writes the records that a folder lacks: a Markdown file for each mission, and a line in missions.jsonl.
    ///
    /// # Errors
    /// [`Failure`] if no node proves the events, or if the folder has the records of another journal.
    pub async fn export_missions(&self, out: &Path) -> Result<ExportedMissions, Failure> {
        let client = &self.for_call().await?;
        let (signer, _) = client.signer().await?;
        let ended = fetch_live(client, None).await?.ended;
        let mut folder = RecordFolder::open(out, &client.journal(), ended, client.reporter())?;
        let mut missions = Vec::new();
        for end_number in folder.records() + 1..=ended {
            client.restart_deadline();
            let record = fetch_record(client, end_number).await?;
            folder.add(&record.mission, &markdown::text(&record), &answer::json(&record))?;
            missions.push(record.mission);
        }
        client.restart_deadline();
        let records = folder.records();
        Ok(ExportedMissions {
            folder: out.display().to_string(),
            missions,
            records: records.into(),
            confirmed: confirm(client, signer, records).await?.into(),
        })
    }
}

/// The record of the mission with this end number.
async fn fetch_record(client: &Client, end_number: u64) -> Result<MissionReport, Failure> {
    let events = fetch_ended(client, end_number).await?;
    let first = events.first().ok_or_else(|| refused(Refusal::UnknownMission))?;
    let brief = brief_in(first)?;
    let rules = client.in_force().await?;
    Ok(report(first.mission, &brief, &events, None, end_number, fetch_received(client, None, &events).await?, &rules))
}

/// Tells the journal that this many missions have a record, unless the journal's count is already as high. Only an
/// operator may raise the count. Returns the journal's count afterwards.
async fn confirm(client: &Client, signer: SubjectSigner, records: u64) -> Result<u64, Failure> {
    let is_operator = signer.subject.actor_kind == ActorKind::Operator;
    let sender = CommandSender { client, signer, request: RequestIdentity::unrepeatable(), earlier_outcome: None };
    loop {
        let recorded = fetch_live(client, None).await?.recorded;
        if recorded >= records {
            return Ok(recorded);
        }
        if !is_operator {
            client.reporter().notice("an operator must run this command too: until then the records count as pending");
            return Ok(recorded);
        }
        // This act is about no single mission, so the mission number is 0, and the old count is the event number.
        let act = |_| MissionAct::Record { count: records };
        let submitted = sender.send(&sender.request, MissionNumber(0), recorded, act);
        match submitted.await?.accepted() {
            Ok(Acceptance::MissionsRecorded { count }) => return Ok(count),
            Ok(other) => return Err(unexpected_answer(&other)),
            // Another export has confirmed more records meanwhile.
            Err(Refusal::StaleHead) => {}
            Err(refusal) => return Err(refused(refusal)),
        }
    }
}
