//! Shows a change as HTML: its commits, the list of its files, and each file in a collapsible section.
//!
//! The page of a landing shows only the first part of a large change, with buttons that load the rest. An element that
//! stands in for content that is not shown has the attribute `data-unread`. While the page has such an element, the
//! person can approve only after ticking a box to confirm that they have read the content elsewhere.

use std::collections::BTreeSet;

use maud::{Html, html};
use redlatch_client::{Failure, escape};
use redlatch_types::records::{Text, path_matcher};

use super::compare::{
    COMMITS_MAX, CommitCounts, CommitDescription, CommitRange, Comparison, FILE_BYTES_MAX, PatchWindow,
};
use super::diff::{FileChange, FilePatch, PatchRemainder, PathKind};
use super::lines::{self, escaped_path};
use super::syntax::SyntaxHighlighter;
use crate::ConsoleContext;
use crate::html::{Tone, badge, counted, free_text, optional_loader, problem, quoted, required_loader, short_id};
use crate::request::UrlQuery;

/// How many files are shown at a time.
const FILES_MAX: usize = 100;
/// A file with more changed lines, or with a larger patch, loads on demand.
const SMALL_LINES_MAX: u64 = 500;
const SMALL_BYTES_MAX: u64 = 64 << 10;
/// After this many rows of patches, all further files load on demand.
const ROWS_MAX: usize = 4_000;
/// A path with one of these words is a test.
const TEST_WORDS: [&str; 8] = ["test", "tests", "testing", "testdata", "conftest", "spec", "specs", "e2e"];

/// A rendered change, in separate parts that the page of a landing arranges.
#[derive(Default)]
pub(crate) struct RenderedChange {
    /// `None` if the change cannot be read.
    pub(crate) comparison: Option<Comparison>,
    /// The latest commit.
    pub(crate) tip: Option<CommitDescription>,
    /// The numbers of commits, files, and added and removed lines.
    pub(crate) size: Html,
    /// What speaks against approving, each in one line.
    pub(crate) concerns: Vec<Html>,
    pub(crate) body: Html,
}

impl RenderedChange {
    /// Reads and renders the change. If that fails, the result says how to read the change in a terminal.
    ///
    /// A runner has compared the old and the new tests in `compared_tests`. The page shows the
    /// runner's findings about those tests, so a change to them raises no concern here.
    pub(crate) async fn of(context: &ConsoleContext, range: &CommitRange, compared_tests: &[Text]) -> RenderedChange {
        RenderedChange::read(context, range, compared_tests).await.unwrap_or_else(|failure| RenderedChange {
            concerns: vec![html! { "This page cannot show the change." }],
            body: html! {
                div data-unread {
                    (problem(&failure))
                    p { "Or read it in a terminal: " code { (escape::line(&range.terminal_command(context))) } }
                }
            },
            ..RenderedChange::default()
        })
    }

    async fn read(
        context: &ConsoleContext,
        range: &CommitRange,
        compared_tests: &[Text],
    ) -> Result<RenderedChange, Failure> {
        let comparison = range.open(context).await?;
        let (CommitCounts { lost, gained }, listed, changed) =
            futures::try_join!(comparison.commit_counts(), comparison.commits(0), comparison.files())?;
        let mut concerns = concerns(&comparison, &changed, compared_tests);
        if comparison.repository.is_shallow() {
            concerns.push(html! { "The console could not fetch the whole history, so commits may be missing here." });
        } else {
            if lost > 0 {
                concerns
                    .push(html! { "It lacks " (counted(lost, "commit")) " of the head with which it is compared." });
            }
            let transient = comparison.transient_paths(&changed).await?;
            if let Some(first) = transient.first() {
                concerns.push(html! { "Its commits add " (counted(transient.len(), "file")) " that the diff does not show, such as " code { (escaped_path(first)) } });
            }
        }
        let says_more_than_title = listed.iter().any(|commit| gained > 1 || commit.message != commit.title());
        let unfolds_commits = gained > COMMITS_MAX || (gained <= 5 && says_more_than_title);
        Ok(RenderedChange {
            size: html! { (counted(gained, "commit")) ", " (counted(changed.len(), "file")) ", " (size(&changed)) },
            concerns,
            body: html! {
                details.commits open[unfolds_commits] {
                    summary { (counted(gained, "commit")) }
                    (commits(range, &listed, 0))
                }
                @if changed.is_empty() { p.empty { "No file changes." } }
                (files(&comparison, &changed, 0).await?)
            },
            tip: listed.into_iter().next(),
            comparison: Some(comparison),
        })
    }
}

/// A line for each kind of file that deserves a closer look. Each line links to the first file of its kind, or to the
/// button for more files if that file is not shown yet.
fn concerns(comparison: &Comparison, files: &[FileChange], compared_tests: &[Text]) -> Vec<Html> {
    let is_compared = path_matcher(compared_tests);
    let is_uncompared_test =
        |file: &FileChange| is_test(file) && !is_compared(&String::from_utf8_lossy(&file.old_path));
    let concern = |what: &str, applies: &dyn Fn(&FileChange) -> bool| {
        let found = Vec::from_iter(files.iter().enumerate().filter(|(_, it)| applies(it)));
        let (number, first) = found.first()?;
        Some(html! {
            (what) ": " a href={ "#" (anchor(comparison, *number.min(&FILES_MAX))) } { code { (escaped_path(&first.path)) } }
            @if found.len() > 1 { " and " (found.len() - 1) " more" }
        })
    };
    let concerns = [
        concern("It changes what defines a check", &|it| defines_check(comparison, it)),
        concern("It changes or removes existing tests", &|file| {
            is_uncompared_test(file) && file.old_kind != PathKind::Absent
        }),
        concern("It changes a binary file", &|it| it.counts.is_none()),
        concern("It changes a submodule", &FileChange::is_submodule),
    ];
    concerns.into_iter().flatten().collect()
}

fn defines_check(comparison: &Comparison, file: &FileChange) -> bool {
    let paths = [&file.old_path, &file.path].map(|it| String::from_utf8_lossy(it));
    comparison.checks.iter().any(|check| check.first_defining(paths.iter().map(|path| &**path)).is_some())
}

/// Judges only by the path: `tests/a.rs`, `a_test.go`, `a.spec.ts` and `ParserTest.java` are tests.
fn is_test(file: &FileChange) -> bool {
    let words =
        [&file.old_path, &file.path].into_iter().flat_map(|path| path.split(|byte| !byte.is_ascii_alphanumeric()));
    words
        .map(String::from_utf8_lossy)
        .any(|word| TEST_WORDS.contains(&&*word.to_lowercase()) || word.trim_end_matches('s').ends_with("Test"))
}

/// The HTML id of the file with this number, for links within the page.
fn anchor(comparison: &Comparison, number: usize) -> String {
    format!("file-{:.8}-{:.8}-{number}", hex::encode(&comparison.range.old.0), hex::encode(&comparison.range.new.0))
}

fn size(files: &[FileChange]) -> Html {
    let counts = || files.iter().filter_map(|it| it.counts);
    let added: u64 = counts().map(|it| it.added).sum();
    let removed: u64 = counts().map(|it| it.removed).sum();
    html! { span.size { span.good { "+" (added) } " " span.bad { "−" (removed) } } }
}

/// The commits that follow the first `skip`.
pub(super) fn commits(range: &CommitRange, commits: &[CommitDescription], skip: usize) -> Html {
    html! {
        @for listed in commits.iter().take(COMMITS_MAX) {
            details.commit {
                summary { (short_id(&listed.id)) " " (quoted(listed.title())) " " span.link { @if listed.message == listed.title() { "details" } @else { "message" } } }
                (free_text("the commit's author", &[("author", &listed.author), ("committer", &listed.committer), ("message", &listed.message)]))
                @if commits.len() > 1 || skip > 0 {
                    (optional_loader(&range.query().with("old", &listed.parent).with("new", &listed.id).at("/git/files"), "Show the diff of this commit"))
                }
            }
        }
        @if commits.len() > COMMITS_MAX {
            (required_loader(&range.query().with("skip", skip.saturating_add(COMMITS_MAX)).at("/git/commits"), "Show more commits"))
        }
    }
}

/// Shows up to `FILES_MAX` files after the first `skip`, and a button that loads more files if any remain.
pub(super) async fn files(comparison: &Comparison, all: &[FileChange], skip: usize) -> Result<Html, Failure> {
    let shown = Vec::from_iter(all.iter().enumerate().skip(skip).take(FILES_MAX));
    let next = skip + shown.len();
    let listed = numbered_files(comparison, &shown).await?;
    Ok(html! {
        (listed)
        @if next < all.len() {
            @let url = comparison.range.query().with("skip", next).at("/git/files");
            div id=(anchor(comparison, next)) { (required_loader(&url, &format!("Show more files ({} left)", all.len() - next))) }
        }
    })
}

/// Shows what is new since an earlier review. Each review puts the change on top of the branch, so their commits also
/// differ by the work that others have landed in between. This shows only the differences in files that either review
/// touches, and in files that define a check.
///
/// # Errors
/// [`Failure`] if the repository does not deliver the earlier review's commit.
pub(crate) async fn since(context: &ConsoleContext, earlier: &CommitRange, now: &Comparison) -> Result<Html, Failure> {
    let before = earlier.open(context).await?;
    let between = CommitRange { old: earlier.new.clone(), ..now.range.clone() }.open(context).await?;
    let (old_files, new_files, all, old_commits, new_commits) =
        futures::try_join!(before.files(), now.files(), between.files(), before.commits(0), now.commits(0))?;
    let touched = BTreeSet::from_iter(old_files.iter().chain(&new_files).flat_map(|file| [&file.old_path, &file.path]));
    let matters = |file: &FileChange| {
        touched.contains(&file.old_path) || touched.contains(&file.path) || defines_check(now, file)
    };
    let differing = Vec::from_iter(all.iter().enumerate().filter(|(_, it)| matters(it)));
    let listed = numbered_files(&between, &differing[..differing.len().min(FILES_MAX)]).await?;
    Ok(html! {
        @if old_commits.iter().map(|it| &it.message).ne(new_commits.iter().map(|it| &it.message)) { p { "The commit messages differ." } }
        @if differing.is_empty() { p { "The touched files, and the files that define checks, are the same in both commits." } }
        (listed)
        @if differing.len() > FILES_MAX { (required_loader(&between.range.query().at("/git/files"), "More files differ: show all, with the work of others")) }
    })
}

/// Shows a list of the files, and then a section for each file. `shown` pairs each file with its index among all files
/// of the comparison. Only small patches are included at once.
async fn numbered_files(comparison: &Comparison, shown: &[(usize, &FileChange)]) -> Result<Html, Failure> {
    let mut sections = Vec::new();
    let mut rows = 0;
    let mut syntax = SyntaxHighlighter::default();
    for &(number, file) in shown {
        let is_small = file.counts.is_some_and(|lines| lines.added + lines.removed <= SMALL_LINES_MAX);
        let mut patch = None;
        if is_small && rows < ROWS_MAX {
            let window = PatchWindow { skip: 0, is_whole: false, bytes_max: SMALL_BYTES_MAX };
            patch = Some(comparison.patch(file, window).await?).filter(|it| it.rest == PatchRemainder::Nothing);
        }
        rows += patch.as_ref().map_or(0, FilePatch::rows);
        sections.push(file_section(comparison, number, file, patch.as_ref(), &mut syntax));
    }
    Ok(html! {
        div.files {
            @if shown.len() > 1 {
                ul.file-list aria-label="Changed files" {
                    @for &(number, file) in shown {
                        li { a href={ "#" (anchor(comparison, number)) } { code { (escaped_path(&file.path)) } } (labels(comparison, file)) }
                    }
                }
            }
            div.folds { @for section in sections { (section) } }
        }
    })
}

/// The badges and the line counts that follow the name of a file.
fn labels(comparison: &Comparison, file: &FileChange) -> Html {
    html! {
        @if defines_check(comparison, file) { " " (badge(Tone::Bad, "defines a check")) }
        @if is_test(file) { " " (badge(Tone::Doubt, "test")) }
        " " @if file.counts.is_some() { (size(std::slice::from_ref(file))) } @else { (badge(Tone::Doubt, "binary")) }
    }
}

/// One file. Without a patch, its lines load on demand.
fn file_section(
    comparison: &Comparison,
    number: usize,
    file: &FileChange,
    patch: Option<&FilePatch>,
    syntax: &mut SyntaxHighlighter,
) -> Html {
    let query = comparison.range.query().with("file", number);
    let [old, new] = file.blobs();
    html! {
        details.file id=(anchor(comparison, number)) open {
            summary {
                code.path { (escaped_path(&file.path)) }
                @if file.old_path != file.path { " renamed from " code { (escaped_path(&file.old_path)) } }
                @if let Some(label) = kind_label(file) { " " (badge(Tone::Plain, &label)) }
                (labels(comparison, file))
            }
            @if file.is_submodule() {
                p.warning data-unread { "The files of a submodule are in another repository. From " (short_id(&file.old_id)) " to " code { (file.new_id) } }
            }
            @match patch {
                Some(patch) => div.loader {
                    (rows(file, patch, syntax))
                    @if old.is_some() && new.is_some() && old != new {
                        button type="button" data-load=(query.clone().with("whole", true).at("/git/lines")) { "Show the whole file" }
                    }
                },
                None if file.counts.is_none() => (required_loader(&query.at("/git/lines"), "Show this binary file as text")),
                None => (required_loader(&query.at("/git/lines"), "Show the lines of this file")),
            }
            @if patch.is_none() {
                p.downloads {
                    @if old.is_some() { a href=(query.at("/git/old")) { "Download the old file" } }
                    @if new.is_some() { a href=(query.at("/git/new")) { "Download the new file" } }
                }
            }
        }
    }
}

fn rows(file: &FileChange, patch: &FilePatch, syntax: &mut SyntaxHighlighter) -> Html {
    syntax.begin_file(&file.path);
    let is_lfs_pointer =
        patch.hunks.iter().flatten().any(|row| row.new == Some(1) && row.text.starts_with(b"version https://git-lfs."));
    html! {
        @if is_lfs_pointer { p.warning data-unread { "The content of this file is in Git LFS. It is not shown." } }
        (lines::table(&patch.hunks, syntax))
    }
}

/// The rows that follow the first `skip`, and a button that loads the next rows if any remain.
pub(super) fn more_rows(query: &UrlQuery, file: &FileChange, patch: &FilePatch, skip: usize) -> Html {
    html! {
        (rows(file, patch, &mut SyntaxHighlighter::default()))
        @match patch.rest {
            PatchRemainder::Nothing => {}
            PatchRemainder::MoreRows => (required_loader(&query.clone().with("skip", skip + patch.rows()).at("/git/lines"), "Show more lines")),
            PatchRemainder::Cut => p.warning data-unread { "The patch has more than " (FILE_BYTES_MAX >> 20) " MiB. Read the rest in a clone." },
        }
    }
}

/// What the change does to the file as a whole. `None` if it only changes the lines of an ordinary file.
fn kind_label(file: &FileChange) -> Option<String> {
    let word = |kind: PathKind| match kind {
        PathKind::Absent => "nothing",
        PathKind::File => "file",
        PathKind::Executable => "executable file",
        PathKind::Link => "symbolic link",
        PathKind::Submodule => "submodule",
    };
    Some(match (file.old_kind, file.new_kind) {
        (PathKind::Absent, new) => format!("new {}", word(new)),
        (old, PathKind::Absent) => format!("deleted {}", word(old)),
        (PathKind::File, PathKind::Executable) => "becomes executable".to_owned(),
        (PathKind::Executable, PathKind::File) => "is no longer executable".to_owned(),
        (old, new) if old != new => format!("{} becomes {}", word(old), word(new)),
        (PathKind::File, _) => return None,
        (kind, _) => word(kind).to_owned(),
    })
}
