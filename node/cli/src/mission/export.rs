//! `redlatch mission export`: writes a record for people about each mission that has ended.
//!
//! ```text
//!   journal: ends 1, 2, … ─▶ proven events ─▶ m7.md, missions.jsonl ─▶ operator confirms the number of records
//! ```
//!
//! Missions count in the order of their ends. So the folder needs only a number to continue, and the journal needs only
//! a number to know which missions have a record.

mod folder;
mod markdown;

use std::path::PathBuf;

use clap::Args;
use redlatch_link::exit::Failure;
use redlatch_types::event::Accepted;
use redlatch_types::records::{ActorKind, MissionActV1};
use redlatch_types::{MissionNumber, Refusal};

use super::Attempt;
use super::facts::{brief_in, fetch_ended, fetch_live};
use super::show::report;
use crate::answer::{ExportedMissions, MissionReport};
use crate::client::{Client, Signer, refused, unexpected_answer};
use crate::output::note;
use crate::request::Request;
use crate::{Common, Done, output};
use folder::RecordFolder;

#[derive(Args)]
pub(crate) struct Export {
    /// Folder for the records: a Markdown file for each mission, and missions.jsonl with a line for each. A repeated
    /// run adds what is new.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
}

pub(super) async fn run(arguments: &Export, common: &Common) -> Done {
    let client = Client::current(common, "operator").await?;
    let (signer, _) = client.signer().await?;
    let ended = fetch_live(&client, None).await?.ended;
    let mut folder = RecordFolder::open(&arguments.out, &client.journal(), ended)?;
    let mut missions = Vec::new();
    for end_number in folder.records() + 1..=ended {
        client.restart_deadline();
        let record = fetch_record(&client, end_number).await?;
        folder.add(
            &record.mission,
            &markdown::text(&record),
            &output::json(&record),
        )?;
        missions.push(record.mission);
    }
    client.restart_deadline();
    let records = folder.records();
    let answer = ExportedMissions {
        folder: arguments.out.display().to_string(),
        missions,
        records: records.into(),
        confirmed: confirm(&client, signer, records).await?.into(),
    };
    output::print(common.output, &answer, |answer| {
        let written = match answer.missions.is_empty() {
            true => "nothing new".to_owned(),
            false => answer.missions.join(", "),
        };
        output::lines(&[
            ("folder", answer.folder.clone()),
            ("written", written),
            ("records", answer.records.to_string()),
            ("confirmed", answer.confirmed.to_string()),
        ])
    })?;
    Ok(0)
}

/// The record of the mission that ended as this number.
async fn fetch_record(client: &Client, end_number: u64) -> Result<MissionReport, Failure> {
    let events = fetch_ended(client, end_number).await?;
    let first = events
        .first()
        .ok_or_else(|| refused(Refusal::UnknownMission))?;
    let brief = brief_in(first)?;
    let rules = client.in_force().await?;
    Ok(report(
        first.mission,
        &brief,
        &events,
        None,
        end_number,
        &rules,
    ))
}

/// Tells the journal that this many missions have a record, unless it knows that. Returns the number that it knows.
async fn confirm(client: &Client, signer: Signer, records: u64) -> Result<u64, Failure> {
    let is_operator = signer.subject.actor_kind == ActorKind::Operator;
    let attempt = Attempt {
        client,
        signer,
        request: Request::unrepeatable(),
        first: None,
    };
    loop {
        let recorded = fetch_live(client, None).await?.recorded;
        if recorded >= records {
            return Ok(recorded);
        }
        if !is_operator {
            note("an operator must run this command too: until then the records count as pending");
            return Ok(recorded);
        }
        let act = |_| MissionActV1::Record(records);
        let submitted = attempt.send(&attempt.request, MissionNumber(0), recorded, act);
        match submitted.await?.accepted() {
            Ok(Accepted::MissionsRecorded(count)) => return Ok(count),
            Ok(other) => return Err(unexpected_answer(&other)),
            // Another export has confirmed more records meanwhile.
            Err(Refusal::StaleHead) => {}
            Err(refusal) => return Err(refused(refusal)),
        }
    }
}
