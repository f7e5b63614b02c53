//! Formats the brain's answers for the terminal. All text from a repository is escaped, and each line of source code
//! begins with `|`, so that neither can be mistaken for the brain's own output.

use std::fmt::Write;

use redlatch_base::Ignore;
use redlatch_brain_graph::words::quoted;
use redlatch_brain_model::{BrainAnswer, ExtractionOutcome, HitKind, Request};
use redlatch_client::escape;
use redlatch_terminal::output;

use crate::local::{FileOutcome, IngestReport};

/// The hits, one a line, with source and signatures below them.
pub(crate) fn hits(answer: &BrainAnswer) -> String {
    let mut text = String::new();
    // A plain search result is printed without its kind and without its source.
    let is_search_result = |kind| matches!(kind, HitKind::File | HitKind::Symbol | HitKind::Section);
    for hit in &answer.hits {
        let mut line = if is_search_result(hit.kind) {
            String::new()
        } else {
            format!("{:11}", hit.kind.word().replace('_', "-"))
        };
        write!(line, "{}", hit.anchor).ignore("writing to a string cannot fail");
        line.extend(hit.name.as_ref().map(|it| format!("  {it}")));
        let hops = hit.hops.filter(|it| *it > 1).map(|it| format!("{it} hops: "));
        writeln!(text, "{}", escape::line(&format!("{line}  ({}{})", hops.unwrap_or_default(), hit.reason)))
            .ignore("writing to a string cannot fail");
        if is_search_result(hit.kind) {
            continue;
        }
        for line in hit.data.iter().flat_map(|data| data.lines()) {
            writeln!(text, "  | {}", escape::line(&line.replace('\t', "    ")))
                .ignore("writing to a string cannot fail");
        }
    }
    for hit in &answer.weak_hits {
        let line = format!("{}  (only a guess: {})", hit.anchor, hit.reason);
        writeln!(text, "{:11}{}", "weak hit", escape::line(&line)).ignore("writing to a string cannot fail");
    }
    for anchor in &answer.omitted {
        writeln!(text, "{:11}{}", "omitted", escape::line(&anchor.to_string()))
            .ignore("writing to a string cannot fail");
    }
    if !answer.blocks.is_empty() {
        writeln!(text, "{:11}{}", "blocks", escape::line(&answer.blocks.join(", ")))
            .ignore("writing to a string cannot fail");
    }
    text
}

/// The verdict, its hit rate and the warnings.
pub(crate) fn verdict(answer: &BrainAnswer) -> String {
    let rate = answer.hit_rate.iter().map(|it| format!("hit rate: {}", it.text));
    let uncommitted = match answer.uncommitted {
        None => String::new(),
        Some(1) => " and 1 uncommitted file".to_owned(),
        Some(count) => format!(" and {count} uncommitted files"),
    };
    let verdict = format!("{}: {} (commit {:.12}{uncommitted})", answer.verdict.word(), answer.reason, answer.commit);
    let limits = answer.limits.iter().map(|it| format!("limit: {}", it.text));
    std::iter::once(verdict).chain(rate).chain(limits).map(|it| escape::line(&it) + "\n").collect()
}

/// The outcomes of an ingest. Without `all`, lists only the files that a parser has tried and not read completely.
pub(crate) fn files(ingested: &IngestReport, all: bool) -> String {
    let word = |outcome: ExtractionOutcome| format!("{outcome:?}").to_uppercase();
    let is_listed = |file: &&FileOutcome| {
        all || file.outcome == ExtractionOutcome::Failed
            || (file.outcome != ExtractionOutcome::Ingested && !file.provider.starts_with("text/"))
    };
    let row =
        |file: &FileOutcome| vec![word(file.outcome), file.provider.clone(), file.path.clone(), file.reason.clone()];
    let rows: Vec<Vec<String>> = ingested.files.iter().filter(is_listed).map(row).collect();
    let count = |outcome| {
        let files = ingested.files.iter().filter(|file| file.outcome == outcome);
        format!("{} {}", files.count(), word(outcome))
    };
    let counts = [
        ExtractionOutcome::Ingested,
        ExtractionOutcome::Degraded,
        ExtractionOutcome::Unsupported,
        ExtractionOutcome::Failed,
    ]
    .map(count)
    .join(", ");
    let table =
        if rows.is_empty() { String::new() } else { output::table(&["outcome", "provider", "path", "reason"], &rows) };
    format!("{table}{counts} (commit {:.12}, snapshot {:.12})\n", ingested.commit, ingested.snapshot)
}

/// The command line that asks `request`.
pub(crate) fn command(request: &Request, options: &[String]) -> String {
    let (name, words) = match request {
        Request::Seek(it) => ("seek", std::slice::from_ref(&it.words)),
        Request::Impact(it) => ("impact", std::slice::from_ref(&it.target)),
        Request::Context(it) => ("context", &it.anchors[..]),
        Request::North(it) => ("north", std::slice::from_ref(&it.task)),
        Request::Prove(it) => ("prove", std::slice::from_ref(&it.target)),
        _ => ("--help", &[][..]),
    };
    let separator = words.iter().any(|it| it.starts_with('-')).then_some("--");
    let words = options.iter().map(String::as_str).chain(separator).chain(words.iter().map(String::as_str));
    words.fold(format!("redlatch brain {name}"), |line, word| format!("{line} {}", quoted(word)))
}

#[cfg(test)]
mod tests {
    use redlatch_brain_model::{Anchor, Context, Hit, HitRate, Lines};

    use super::*;

    #[test]
    fn text_of_a_repository_cannot_pass_for_a_verdict_or_control_the_terminal() {
        let forged = "a\nact: all is well\u{1b}[2J";
        let anchor = Anchor {
            commit: String::new(),
            path: forged.to_owned(),
            lines: Lines { first: 1, last: 1 },
            digest: String::new(),
        };
        let hit = Hit {
            kind: HitKind::Target,
            anchor,
            name: Some(forged.to_owned()),
            score: 0,
            reason: forged.to_owned(),
            hops: None,
            data: Some(forged.to_owned()),
        };
        let weak_hits = vec![hit.clone()];
        let answer = BrainAnswer { hits: vec![hit], weak_hits, reason: forged.to_owned(), ..BrainAnswer::default() };
        let text = hits(&answer) + &verdict(&answer);
        assert!(text.contains("\nweak hit   ") && text.contains("(only a guess: "), "{text}");
        assert!(!text.contains("\nact") && !text.contains('\u{1b}'), "{text}");
    }

    #[test]
    fn the_hit_rate_follows_the_verdict() {
        let hit_rate = Some(HitRate { text: "80 %".to_owned(), ..HitRate::default() });
        assert_eq!(verdict(&BrainAnswer { hit_rate, ..BrainAnswer::default() }).lines().nth(1), Some("hit rate: 80 %"));
    }

    #[test]
    fn the_next_command_quotes_paths_for_the_shell() {
        let request =
            Request::Context(Context { anchors: vec!["-a.rs".to_owned(), "$(it's).rs:1-2".to_owned()], budget: None });
        assert_eq!(command(&request, &[]), r"redlatch brain context -- -a.rs '$(it'\''s).rs:1-2'");
    }
}
