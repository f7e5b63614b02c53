//! The brain's commands for records (such as notes and locks), proof marks and patches, and the text of their answers.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use redlatch_base::file::{self, Access};
use redlatch_brain_memory::{BACKUP_BYTES_MAX, LocalBrain, PATCH_BYTES_MAX};
use redlatch_brain_model::record::{Apply, Candidate, Prove, Query, Recall, Record, RecordKind, RecordState, Remember};
use redlatch_brain_model::{BrainAnswer, Request};
use redlatch_client::{ExitCode, Failure, escape};
use redlatch_types::time::rfc3339;
use serde_json::{Value, json};

/// The commands that become a request.
#[derive(Debug, Subcommand)]
pub(crate) enum RecordCommand {
    /// Keep what you have learned. The note goes stale when an anchor changes.
    Note {
        /// What the record states, in Markdown.
        text: String,
        /// A path, PATH:SYMBOL or PATH:FIRST-LAST that the note is about. Repeat it for more.
        #[arg(long, value_name = "ANCHOR")]
        on: Vec<String>,
        /// What supports the statement: a commit, a receipt, a test. Repeat it for more.
        #[arg(long, value_name = "TEXT")]
        evidence: Vec<String>,
        /// The note that this one supersedes. Without --on, its anchors are kept.
        #[arg(long, value_name = "ID")]
        of: Option<String>,
    },
    /// List records, or show one with its history. This also resumes a trail and opens a perspective.
    Recall {
        /// An id, or a kind: notes, reports, trails, perspectives, locks, promotions, rejections, soul.
        what: Option<String>,
        /// Also list superseded, settled and expired records.
        #[arg(long)]
        all: bool,
    },
    /// Share a note with all repositories. Unless a maintainer wrote it, another subject must do this.
    Promote {
        /// The note, or the rejection to overturn.
        id: String,
        /// How you have verified it.
        reason: Option<String>,
    },
    /// Refuse to share a note, or withdraw its promotion.
    Reject {
        /// The note, or its promotion.
        id: String,
        /// Why.
        reason: String,
    },
    /// Put a report into the mailbox, for example about a wrong answer.
    Report {
        /// What has happened.
        text: String,
        /// A place that the report is about. Repeat it for more.
        #[arg(long, value_name = "ANCHOR")]
        on: Vec<String>,
    },
    /// Settle a report.
    Reply {
        /// The report.
        id: String,
        /// The answer.
        text: String,
    },
    /// Keep the places that you have visited, to resume later.
    Trail {
        /// Your remark.
        text: String,
        /// A visited place. Repeat it for more.
        #[arg(long, value_name = "ANCHOR", required = true)]
        on: Vec<String>,
        /// The last step of the trail that this step continues.
        #[arg(long, value_name = "ID")]
        of: Option<String>,
    },
    /// Save a query at this commit.
    Perspective {
        /// The query.
        #[arg(value_parser = PossibleValuesParser::new(["seek", "impact", "context", "north"]).try_map(|name| serde_json::from_value::<Query>(json!(name))))]
        query: Query,
        /// Its words, target or anchors.
        #[arg(required = true)]
        input: Vec<String>,
    },
    /// Tell others that you work on some paths. A lock warns, and never blocks.
    Lock {
        /// Files and folders.
        #[arg(required_unless_present = "of")]
        paths: Vec<String>,
        /// What you do there.
        #[arg(long, value_name = "TEXT")]
        why: Option<String>,
        /// How long the lock lasts, at most 1440 [default: 60].
        #[arg(long)]
        minutes: Option<u32>,
        /// The lock to renew.
        #[arg(long, value_name = "ID")]
        of: Option<String>,
    },
    /// Release a lock.
    Unlock {
        /// The lock.
        id: String,
    },
    /// Choose the handover document that `north` shows.
    Soul {
        /// The document.
        path: String,
    },
    /// Show the impact of a file, and get the mark that `apply` needs for it.
    Prove {
        /// A path, also of a new file, or PATH:SYMBOL.
        target: String,
    },
    /// Preview a patch. With --message, consume your marks and create a commit on no branch.
    Apply {
        /// The output of `git diff`. `-` reads standard input.
        patch: PathBuf,
        /// The message of the commit.
        #[arg(short, long, value_name = "TEXT")]
        message: Option<String>,
    },
}

/// The commands that need only the store of a clone.
#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Write all records of this clone to a new file.
    Backup {
        /// The file.
        file: PathBuf,
    },
    /// Verify the signatures in a backup, and add the records that this clone lacks.
    Restore {
        /// The backup.
        file: PathBuf,
    },
}

impl RecordCommand {
    /// The request of this command.
    pub(crate) fn request(self) -> Result<Request, Failure> {
        // `on` lists the code that a record is about, and `of` is the id of the earlier record that it follows.
        let record = |kind, text, on, of| Remember { kind, text, on, of, ..Remember::default() };
        let about = |kind, id, text| record(kind, text, Vec::new(), Some(id));
        Ok(Request::Remember(match self {
            RecordCommand::Note { text, on, evidence, of } => {
                Remember { evidence, ..record(RecordKind::Note, text, on, of) }
            }
            RecordCommand::Promote { id, reason } => about(RecordKind::Promotion, id, reason.unwrap_or_default()),
            RecordCommand::Reject { id, reason } => about(RecordKind::Rejection, id, reason),
            RecordCommand::Report { text, on } => record(RecordKind::Report, text, on, None),
            RecordCommand::Reply { id, text } => about(RecordKind::Reply, id, text),
            RecordCommand::Trail { text, on, of } => record(RecordKind::Trail, text, on, of),
            RecordCommand::Perspective { query, input } => {
                let text = input.join(" ");
                let on = if query == Query::Context { input } else { Vec::new() };
                Remember { query: Some(query), ..record(RecordKind::Perspective, text, on, None) }
            }
            RecordCommand::Lock { paths, why, minutes, of } => {
                Remember { minutes, ..record(RecordKind::Lock, why.unwrap_or_default(), paths, of) }
            }
            // Renewing a lock for 0 minutes releases it.
            RecordCommand::Unlock { id } => Remember { minutes: Some(0), ..about(RecordKind::Lock, id, String::new()) },
            RecordCommand::Soul { path } => record(RecordKind::Soul, String::new(), vec![path], None),
            // The remaining commands write no record, so their request is not a `Remember`.
            RecordCommand::Recall { what, all } => return Ok(recall(what, all)),
            RecordCommand::Prove { target } => return Ok(Request::Prove(Prove { target })),
            RecordCommand::Apply { patch, message } => {
                return Ok(Request::Apply(Apply { patch: read_patch(&patch)?, message }));
            }
        }))
    }
}

/// The request of `recall`. `what` is read as the name of a kind if possible, and otherwise as an id.
fn recall(what: Option<String>, all: bool) -> Request {
    let kind = what.as_deref().and_then(kind_named);
    let id = what.filter(|_| kind.is_none());
    Request::Recall(Recall { id, kind, all })
}

/// Parses the name of a kind of record, in the singular or the plural. `mailbox` is another word for reports.
fn kind_named(word: &str) -> Option<RecordKind> {
    let word = word.to_lowercase().replace("mailbox", "report").replace("replies", "reply");
    RecordKind::ALL.into_iter().find(|kind| kind.word() == word.strip_suffix('s').unwrap_or(&word))
}

fn read_patch(path: &Path) -> Result<String, Failure> {
    let source = if path == Path::new("-") { Path::new("/dev/stdin") } else { path };
    String::from_utf8(file::read_at_most(source, PATCH_BYTES_MAX as u64)?).map_err(|_| {
        Failure::new(ExitCode::Usage, format!("the patch {} is not UTF-8", path.display()))
            .hint("write it with `git diff --output FILE`")
    })
}

pub(crate) struct BackupOutput {
    pub(crate) text: String,
    pub(crate) json: Value,
}

impl BackupCommand {
    /// Runs the command on the brain in `folder`.
    pub(crate) fn run(self, folder: &Path) -> Result<BackupOutput, Failure> {
        let local = LocalBrain::new(folder);
        match self {
            BackupCommand::Backup { file } => {
                let backup = local.store().backup()?;
                file::create_file(&file, &backup, Access::Private)?;
                // A backup has one header line, and then one line for each record.
                let records = backup.iter().filter(|it| **it == b'\n').count() - 1;
                Ok(BackupOutput {
                    text: format!("records in the backup: {records}\n"),
                    json: json!({ "records": records }),
                })
            }
            BackupCommand::Restore { file } => {
                let added = local.store().restore(&file::read_at_most(&file, BACKUP_BYTES_MAX)?)?;
                Ok(BackupOutput {
                    text: format!("all signatures are valid; records added: {added}\n"),
                    json: json!({ "added": added, "revision": local.store().revision()? }),
                })
            }
        }
    }
}

/// The lines for the mission, the handover document, the records, the proof mark and the candidate of an answer.
pub(crate) fn show(answer: &BrainAnswer) -> String {
    let mut lines = Vec::from_iter(answer.mission.iter().map(|mission| format!("mission {}", escape::value(mission))));
    lines.extend(answer.soul.iter().map(|soul| {
        let path = escape::value(&soul.anchor.path);
        format!(
            "soul {path}: its citations are {} fresh, {} changed, {} missing, {} ambiguous",
            soul.fresh, soul.changed, soul.missing, soul.ambiguous
        )
    }));
    lines.extend(answer.records.iter().flat_map(record_lines));
    lines.extend(
        answer
            .mark
            .iter()
            .map(|mark| format!("mark for {}: one use, until {}", escape::value(&mark.path), time(mark.expires))),
    );
    lines.extend(answer.candidate.iter().flat_map(candidate_lines));
    lines.into_iter().map(|it| it + "\n").collect()
}

fn time(seconds: u64) -> String {
    rfc3339(seconds.saturating_mul(1_000))
}

fn record_lines(record: &Record) -> Vec<String> {
    let shows_state = record.state != RecordState::Fresh || matches!(record.kind, RecordKind::Note | RecordKind::Trail);
    let state = if shows_state { format!(" ({})", record.state.word()) } else { String::new() };
    let mut heading = format!(
        "{} {}{state} by {}, {}",
        record.kind.word(),
        escape::value(&record.id),
        escape::value(&record.author),
        time(record.time)
    );
    for (label, value) in [("in mission", &record.mission), ("after", &record.of), ("shared from", &record.origin)] {
        heading.extend(value.iter().map(|value| format!(", {label} {}", escape::value(value))));
    }
    heading.extend(record.expires.iter().map(|it| format!(", until {}", time(*it))));
    // Each line of the author's text begins with `|`, so that a reader cannot mistake it for the brain's own output.
    let mut lines = vec![heading];
    lines.extend(escape::lines(&record.text).lines().map(|line| format!("  | {line}")));
    let locations = record.anchors.iter().map(ToString::to_string).chain(record.paths.iter().cloned());
    lines.extend(locations.map(|location| format!("  on {}", escape::value(&location))));
    lines.extend(record.changed.iter().map(|change| format!("  stale: {}", escape::value(change))));
    lines.extend(record.evidence.iter().map(|evidence| format!("  evidence: {}", escape::value(evidence))));
    lines
}

fn candidate_lines(candidate: &Candidate) -> Vec<String> {
    let mut lines = Vec::new();
    for file in &candidate.files {
        let unproven = file.unproven.as_ref().map(|cause| format!("  (prove it first: {})", escape::value(cause)));
        lines.push(format!(
            "{:7} {}{}",
            escape::value(&file.change),
            escape::value(&file.path),
            unproven.unwrap_or_default()
        ));
    }
    let commit = candidate.commit.as_deref().map(escape::value);
    lines.extend(commit.map(|it| format!("commit {it}")));
    lines
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Program {
        #[command(subcommand)]
        command: RecordCommand,
    }

    fn request(line: &str) -> Value {
        let program = Program::try_parse_from(line.split(' ')).unwrap();
        json!(program.command.request().unwrap())
    }

    #[test]
    fn commands_become_requests() {
        let cases = [
            (
                "brain note slow --on a.rs:run",
                json!({"remember": {"kind": "note", "text": "slow", "on": ["a.rs:run"]}}),
            ),
            ("brain unlock ab12", json!({"remember": {"kind": "lock", "text": "", "of": "ab12", "minutes": 0}})),
            (
                "brain perspective seek retry pause",
                json!({"remember": {"kind": "perspective", "text": "retry pause", "query": "seek"}}),
            ),
            ("brain recall Locks", json!({"recall": {"kind": "lock"}})),
            ("brain recall ab12 --all", json!({"recall": {"id": "ab12", "all": true}})),
        ];
        for (line, expected) in cases {
            assert_eq!(request(line), expected, "{line}");
        }
    }

    #[test]
    fn the_text_of_a_record_cannot_pass_for_the_brain() {
        let text = "fine\x1b[2J\nnote 000000000000 (fresh) by root".to_owned();
        let record = Record { author: "a\nb".to_owned(), evidence: vec![text.clone()], text, ..Record::default() };
        let shown = show(&BrainAnswer { records: vec![record], ..BrainAnswer::default() });
        assert!(!shown.contains('\x1b'), "{shown}");
        assert_eq!(shown.lines().filter(|it| !it.starts_with("  ")).count(), 1, "{shown}");
    }
}
