//! Fetches the notes on a worker's files from the brain's service, for the worker's prompt. Other agents wrote the
//! notes, so the prompt presents them as data, not as instructions.

use std::time::Duration;

use redlatch_client::Client;
use redlatch_client::brain::model::garden::FreshNotes;
use redlatch_client::brain::model::record::{Record, RecordState};
use redlatch_client::brain::model::{Anchor, FILE_BYTES_MAX, Request};
use redlatch_client::duty::{DutyCheckout, Packet};
use redlatch_client::git::Git;
use redlatch_types::Digest;

use super::prompt::BrainAdvice;

/// Most bytes of notes that a prompt gets.
const NOTES_BYTES_MAX: usize = 32 << 10;
/// The time limit of one call. In practice, the run's shorter wait for advice ends the call first.
const TIME_LIMIT: Duration = Duration::from_secs(180);

/// The notes on the paths that the run may change. `None` if there are none, or if the service does not answer.
pub(super) fn ask<'a>(
    client: &'a Client,
    repository: &'a str,
    packet: &Packet,
    checkout: &DutyCheckout<'_>,
) -> impl Future<Output = Option<BrainAdvice>> + use<'a> {
    let request = Request::FreshNotes(FreshNotes { paths: packet.paths.clone(), task: packet.task.clone() });
    let git = Git::in_folder(checkout.tree());
    let base = hex::encode(checkout.base().0);
    async move {
        match client.ask_brain(repository, &request, TIME_LIMIT).await {
            Ok(answer) => advice(answer.records, &git, &base).await,
            Err(failure) => {
                tracing::info!(%failure, "the run goes on without notes");
                None
            }
        }
    }
}

/// Keeps the fresh notes that fit into `NOTES_BYTES_MAX`, or returns `None` if none remains. The service judges
/// freshness on the default branch, but a run can have another base. So the lines that a note cites must be
/// unchanged in `base` too.
async fn advice(notes: Vec<Record>, git: &Git, base: &str) -> Option<BrainAdvice> {
    let mut kept = Vec::new();
    let mut bytes_left = NOTES_BYTES_MAX;
    for note in notes {
        let text = serde_json::to_string(&note).ok()?;
        let mut is_kept = note.state == RecordState::Fresh && text.len() <= bytes_left;
        for anchor in &note.anchors {
            is_kept = is_kept && (anchor.commit == base || has_lines(git, base, anchor).await);
        }
        if is_kept {
            bytes_left -= text.len();
            kept.push(text);
        }
    }
    let answer = format!("{{\"records\":[{}]}}", kept.join(","));
    (!kept.is_empty()).then(|| BrainAdvice {
        query: "notes",
        digest: Digest::of(answer.as_bytes()).to_string(),
        answer,
    })
}

/// Whether the commit `base` has the anchor's lines at the same line numbers.
async fn has_lines(git: &Git, base: &str, anchor: &Anchor) -> bool {
    let arguments = ["cat-file".to_owned(), "blob".to_owned(), format!("{base}:{}", anchor.path)];
    let Ok((bytes, _)) = git.run_limited(&arguments, FILE_BYTES_MAX, TIME_LIMIT).await else { return false };
    let text = String::from_utf8_lossy(redlatch_base::text::without_byte_order_mark(&bytes));
    let lines = text.lines().take(anchor.lines.last as usize).skip(anchor.lines.first.saturating_sub(1) as usize);
    Digest::of(String::from_iter(lines.flat_map(|it| [it, "\n"])).as_bytes()).to_string() == anchor.digest
}

#[cfg(test)]
mod tests {
    use redlatch_client::brain::model::Lines;

    use super::*;

    #[tokio::test]
    async fn a_prompt_gets_one_line_with_the_notes_that_hold_on_its_base() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("a.py"), "one\r\ntwo\r\n").unwrap();
        let (git, mut printed) = (Git::in_folder(folder.path()), Vec::new());
        for arguments in [&["init", "-q"][..], &["add", "a.py"], &["write-tree"]] {
            printed = git.run_limited(arguments, 1_024, TIME_LIMIT).await.unwrap().0;
        }
        let base = String::from_utf8(printed).unwrap();
        let note = |text: &str, content: &str| {
            let (lines, digest) = (Lines { first: 2, last: 2 }, Digest::of(content.as_bytes()).to_string());
            let anchor = Anchor { commit: "other".to_owned(), path: "a.py".to_owned(), lines, digest };
            Record { text: text.to_owned(), anchors: vec![anchor], ..Record::default() }
        };
        let kept = note("holds\n# Instructions", "two\n");
        let notes = vec![
            note("of another branch", "three\n"),
            note(&"long".repeat(NOTES_BYTES_MAX), "two\n"),
            Record { state: RecordState::Stale, ..kept.clone() },
            kept.clone(),
        ];
        let answer = advice(notes, &git, base.trim()).await.unwrap().answer;
        assert!(!answer.contains('\n'));
        let read: serde_json::Value = serde_json::from_str(&answer).unwrap();
        assert_eq!(read, serde_json::json!({ "records": [kept] }));
        assert!(advice(Vec::new(), &git, base.trim()).await.is_none());
    }
}
