//! Tests of the generator on small sources and help texts.

use super::*;
use crate::sources::SourceFile;

fn sources(files: &[(&str, &str)]) -> ProductSources {
    ProductSources(files.iter().map(|(path, text)| SourceFile::new((*path).to_owned(), (*text).to_owned())).collect())
}

const CONFIG: &str = "#[derive(Deserialize)] #[serde(default)]\nstruct C {\n/// Size.\nsize: u64 }\n\
    const UNIT: u64 = 1 << 20;\nimpl Default for C { fn default() -> C { C { size: 3 * UNIT } } }";

fn keys(text: &str) -> Result<String> {
    configuration::ConfigWriter::new(&sources(&[("a/c.rs", text)])).file("C", "C", "a")
}

#[test]
fn a_key_has_its_type_default_and_comment() {
    assert!(keys(CONFIG).unwrap().ends_with("| `size` | integer | `3145728` (3 MiB) | Size. |\n"));
}

#[test]
fn a_missing_comment_and_an_unknown_shape_are_errors() {
    for (from, to, expected) in [
        ("/// Size.", "", "size has no description"),
        ("size: u64", "size: Duration", "does not know Duration"),
        ("size: u64", "#[serde(flatten)] size: u64", "serde(flatten)"),
        ("3 * UNIT", "cores()", "default with cores"),
    ] {
        let message = keys(&CONFIG.replace(from, to)).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn the_nearest_type_wins_and_a_tie_is_an_error() {
    let sources = sources(&[("a/c.rs", CONFIG), ("b/c.rs", CONFIG)]);
    assert_eq!(sources.serde_type("C", "b/d.rs").unwrap().path, "b/c.rs");
    assert!(sources.serde_type("C", "e/d.rs").is_err());
}

#[test]
fn a_metric_outside_a_constant_or_a_section_is_an_error() {
    let metric = "/// Calls. Labels: `end`.\nconst A: CounterName = CounterName::new(\"redlatch_a_b_total\");";
    let page = |path, text| metrics::page(&sources(&[(path, text)]));
    let local = format!("fn f() {{\n{metric} }}");
    assert!(page("node/src/a.rs", metric).unwrap().contains("| `redlatch_a_b_total` | `end` | Calls. |"));
    assert!(page("node/src/a.rs", &local).is_err());
    assert!(page("new/a.rs", metric).is_err());
}

#[test]
fn lists_the_refusals_of_the_journal_of_executors_and_of_passkeys() {
    let page = refusals::page(&sources(&[
        ("proto/types/src/refusal.rs", r#"refusals! { 7 Late "late" "Too late." "Hurry."; }"#),
        ("node/executors/gate/src/refusal.rs", r#"refused! { Many(usize) "many" "Too many." "Push one."; }"#),
        ("raft/core/src/webauthn.rs", r#"refused! { Long "long" "Too long."; }"#),
    ]));
    let page = page.unwrap();
    assert!(page.contains("| `late` | Too late. | Hurry. | 7 |\n"), "{page}");
    assert!(page.contains("| `many` | Too many. | Push one. |\n"), "{page}");
    assert!(page.contains("| `long` | Too long. |\n"), "{page}");
}

/// The pages of records for an id, and for a reply in the file `path`.
fn record_pages(path: &str) -> Result<std::collections::BTreeMap<String, String>> {
    let reply = "//! Replies.\n/// See docs/a.md.\n#[derive(Encode)] struct Reply {\n\
        /// Who.\n#[n(0)] id: Id,\n/// Why.\n#[n(1)] why: Refusal }";
    records::pages(&sources(&[
        (path, reply),
        ("proto/types/src/ids.rs", "//! Ids.\nnumber_id! {\n/// An id.\nId; }"),
        ("proto/types/src/limits.rs", "/// Most.\npub const MAX: u32 = 7;"),
        ("proto/types/src/records/mod.rs", r#"record! { Reply = "reply"; }"#),
    ]))
}

#[test]
fn a_record_is_on_the_page_of_its_module_and_links_to_other_pages() {
    let pages = record_pages("proto/types/src/event/reply.rs").unwrap();
    for (page, expected) in [
        (".md", "[`event/reply.rs`](records/journal.md#eventreplyrs)"),
        ("/basics.md", "\n### Id\n"),
        ("/journal.md", "| 0 | `id` | [Id](basics.md#id) | Who. |"),
        ("/journal.md", "[refusal number](../refusals.md)"),
        ("/journal.md", "See [a](../../a.md)."),
        ("/limits.md", "| `MAX` | 7 | Most. |"),
    ] {
        let text = &pages[&format!("{}{page}", records::PAGES)];
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn rejects_a_file_of_records_without_a_topic() {
    let message = record_pages("proto/types/src/records/new.rs").unwrap_err().to_string();
    assert!(message.contains("records/new.rs has no topic: add `new` to TOPICS"), "{message}");
}

#[test]
fn comments_lose_their_rustdoc_syntax() {
    let text = markdown::prose("A [`crate::a::B`] of <T>\n or `<U>`. See docs/a.md#b.");
    assert_eq!(text, "A `B` of &lt;T> or `<U>`. See [a](../a.md#b).");
}

#[test]
fn help_is_followed_into_subcommands_and_global_options_appear_once() {
    let help = |command: &str| {
        let own = match command {
            "x" => "Commands:\n  go    Go\n  help  Print help",
            _ => "Options:\n      --to <A|B>\n          Where\n\n          [default: A]",
        };
        Ok(format!("About\n\nUsage: {command}\n\n{own}\n\nGlobal options:\n  -v  Say more\n"))
    };
    let page = commands::section("x", &[], &help).unwrap();
    assert!(page.contains("| [`go`](#x-go) | Go. |"), "{page}");
    assert!(page.contains("| `--to <A\\|B>` | Where. Default: `A`. |"), "{page}");
    assert_eq!(page.matches("`-v`").count(), 1);
}

#[test]
fn a_check_refuses_a_missing_page_and_names_the_remedy() {
    let message = update(Path::new("missing/page.md"), "new", PageAction::Check).unwrap_err().to_string();
    assert!(message.contains("make docs"), "{message}");
}

#[test]
fn replaces_only_the_paragraph_after_the_mark_of_an_insert() {
    let page = "a\n\n<!-- generated by make docs: x -->\n\nold\nrow\n\nb\n";
    assert_eq!(inserts::replace(page, "x", "\nnew\n").unwrap(), page.replace("old\nrow", "new"));
    assert!(inserts::replace(page, "y", "new").is_err());
}

const RECORD: &str = r#"{"result": {"runs": [{"errors": {}}], "rows": [{"measure": "m", "measured": 5,
    "unit": " ms", "ratio": 2, "ratios": [1, 2, 3], "target": "≤ 2", "met": true}]}}"#;

#[test]
fn only_the_median_of_three_runs_meets_a_target() {
    assert!(measured::all(RECORD).unwrap().ends_with("| m | 5.00 ms |  | 2.00 (1.00 to 3.00) | ≤ 2 | yes |\n"));
    assert!(measured::all(&RECORD.replace("[1, 2, 3]", "null")).unwrap().ends_with("| 2.00 | ≤ 2 | in one run |\n"));
}

#[test]
fn the_readme_shows_baselines_and_no_target() {
    let table = measured::headlines(include_str!("../../../docs/measured/beside-etcd.json")).unwrap();
    assert!(table.contains("(git push)") && !table.contains(['≤', '≥']), "{table}");
}

#[test]
fn rejects_a_record_with_errors_or_without_a_measure_of_the_readme() {
    assert!(measured::all(&RECORD.replace("{}", r#"{"limit": "3"}"#)).is_err());
    assert!(measured::all("null").is_err());
    assert!(measured::all(&RECORD.replace(": 5,", ": null,")).is_err(), "a row without a figure");
    assert!(measured::headlines(RECORD).is_err());
}

const OUTCOME: &str = r#"enum IntentOutcome { InForce, Undoing(bool) }
impl IntentOutcome {
    fn word(&self) -> &str {
        match self { IntentOutcome::Undoing(_) => "undone", other => other.into() }
    }
}"#;

#[test]
fn lists_each_state_of_an_intent_and_rejects_one_without_a_description() {
    let table = intents::states(OUTCOME).unwrap();
    assert!(table.contains("| `in_force` |") && table.contains("| `undone` |"), "{table}");
    assert!(intents::states(&OUTCOME.replace("InForce", "Paused")).is_err());
    assert!(intents::states(&OUTCOME.replace("undone", "reverted")).is_err());
}
