//! Shows a change as HTML: its commits, the list of its files, and each file in a *fold* (a collapsible section).
//!
//! The page of a landing shows only the first part of a large change, with buttons that load the rest. An element that
//! stands in for content that is not shown has the attribute `data-unread`. While the page has such an element, the
//! person can approve only after ticking a box to confirm that they have read the content elsewhere.

use std::collections::BTreeSet;

use maud::{Html, html};
use redlatch_client::{Failure, escape};
use redlatch_types::records::{Text, path_matcher};

use super::compare::{COMMITS_MAX, Commit, Comparison, FILE_BYTES_MAX, Range, Window};
use super::diff::{FileChange, Kind, Patch, Rest};
use super::lines::{self, name};
use super::syntax::Syntax;
use crate::ConsoleContext;
use crate::html::{Tone, badge, counted, free_text, loader, problem, quoted, short_id};
use crate::request::Query;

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
pub(crate) struct Change {
    /// `None` if the change cannot be read.
    pub(crate) comparison: Option<Comparison>,
    /// The latest commit.
    pub(crate) head: Option<Commit>,
    /// The numbers of commits, files, and added and removed lines.
    pub(crate) size: Html,
    /// What deserves a closer look, each in one line.
    pub(crate) concerns: Vec<Html>,
    pub(crate) body: Html,
}

impl Change {
    /// Reads and renders the change. If that fails, the result says how to read the change in a terminal.
    ///
    /// `judged` are the test paths in which a runner has compared the old and the new tests. The page shows the
    /// runner's findings about those tests, so a change to them raises no concern here.
    pub(crate) async fn of(context: &ConsoleContext, range: &Range, judged: &[Text]) -> Change {
        Change::read(context, range, judged).await.unwrap_or_else(|failure| Change {
            concerns: vec![html! { "This page cannot show the change." }],
            body: html! {
                div data-unread {
                    (problem(&failure))
                    p { "Or read it in a terminal: " code { (escape::line(&range.reading_command(context))) } }
                }
            },
            ..Change::default()
        })
    }

    async fn read(context: &ConsoleContext, range: &Range, judged: &[Text]) -> Result<Change, Failure> {
        let comparison = range.open(context).await?;
        // `lost` and `gained` count the commits that the branch would lose and gain.
        let ((lost, gained), listed, changed) =
            futures::try_join!(comparison.counts(), comparison.commits(0), comparison.files())?;
        let mut concerns = concerns(&comparison, &changed, judged);
        if comparison.repository.is_shallow() {
            concerns.push(html! { "The console could not fetch the whole history, so commits may be missing here." });
        } else {
            if lost > 0 {
                concerns
                    .push(html! { "It lacks " (counted(lost, "commit")) " of the head with which it is compared." });
            }
            let transient = comparison.transient_paths(&changed).await?;
            if let Some(first) = transient.first() {
                concerns.push(html! { "Its commits add " (counted(transient.len(), "file")) " that the diff does not show, such as " code { (name(first)) } });
            }
        }
        let says_more_than_subject = listed.iter().any(|it| gained > 1 || it.message != it.subject());
        let unfolds_commits = gained > COMMITS_MAX || (gained <= 5 && says_more_than_subject);
        Ok(Change {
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
            head: listed.into_iter().next(),
            comparison: Some(comparison),
        })
    }
}

/// A line for each kind of file that deserves a closer look. Each line links to the first file of its kind, or to the
/// button for more files if that file is not shown yet.
fn concerns(comparison: &Comparison, files: &[FileChange], judged: &[Text]) -> Vec<Html> {
    let is_judged = path_matcher(judged);
    let is_unjudged_test = |it: &FileChange| is_test(it) && !is_judged(&String::from_utf8_lossy(&it.old_path));
    let concern = |what: &str, applies: &dyn Fn(&FileChange) -> bool| {
        let found = Vec::from_iter(files.iter().enumerate().filter(|(_, it)| applies(it)));
        let (number, first) = found.first()?;
        Some(html! {
            (what) ": " a href={ "#" (anchor(comparison, *number.min(&FILES_MAX))) } { code { (name(&first.path)) } }
            @if found.len() > 1 { " and " (found.len() - 1) " more" }
        })
    };
    let concerns = [
        concern("It changes what defines a check", &|it| defines_check(comparison, it)),
        concern("It changes or removes existing tests", &|it| is_unjudged_test(it) && it.old_kind != Kind::Absent),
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
        .any(|it| TEST_WORDS.contains(&&*it.to_lowercase()) || it.trim_end_matches('s').ends_with("Test"))
}

/// The HTML id of the file with this number, for links within the page.
fn anchor(comparison: &Comparison, number: usize) -> String {
    format!("file-{:.8}-{:.8}-{number}", hex::encode(&comparison.range.old.0), hex::encode(&comparison.range.new.0))
}

fn size(files: &[FileChange]) -> Html {
    let counts = || files.iter().filter_map(|it| it.counts);
    let added: u64 = counts().map(|(added, _)| added).sum();
    let removed: u64 = counts().map(|(_, removed)| removed).sum();
    html! { span.size { span.good { "+" (added) } " " span.bad { "−" (removed) } } }
}

/// The commits that follow the first `skip`.
pub(super) fn commits(range: &Range, commits: &[Commit], skip: usize) -> Html {
    html! {
        @for it in commits.iter().take(COMMITS_MAX) {
            details.commit {
                summary { (short_id(&it.id)) " " (quoted(it.subject())) " " span.link { @if it.message == it.subject() { "details" } @else { "message" } } }
                (free_text("the commit's author", &[("author", &it.author), ("committer", &it.committer), ("message", &it.message)]))
                @if commits.len() > 1 || skip > 0 {
                    (loader(&range.query().with("old", &it.parent).with("new", &it.id).at("/git/files"), "Show the diff of this commit", false))
                }
            }
        }
        @if commits.len() > COMMITS_MAX {
            (loader(&range.query().with("skip", skip.saturating_add(COMMITS_MAX)).at("/git/commits"), "Show more commits", true))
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
            div id=(anchor(comparison, next)) { (loader(&url, &format!("Show more files ({} left)", all.len() - next), true)) }
        }
    })
}

/// Shows what is new since an earlier review. A *build* is the commit that results from putting a change on top of the
/// branch, so two builds of one change also differ by the work that others have landed in between. This shows only the
/// differences in files that either build touches, and in files that define a check.
///
/// # Errors
/// [`Failure`] if the repository does not deliver the earlier build.
pub(crate) async fn since(context: &ConsoleContext, earlier: &Range, now: &Comparison) -> Result<Html, Failure> {
    let before = earlier.open(context).await?;
    let between = Range { old: earlier.new.clone(), ..now.range.clone() }.open(context).await?;
    let (old_files, new_files, all, old_commits, new_commits) =
        futures::try_join!(before.files(), now.files(), between.files(), before.commits(0), now.commits(0))?;
    let touched = BTreeSet::from_iter(old_files.iter().chain(&new_files).flat_map(|it| [&it.old_path, &it.path]));
    let matters =
        |it: &FileChange| touched.contains(&it.old_path) || touched.contains(&it.path) || defines_check(now, it);
    let differing = Vec::from_iter(all.iter().enumerate().filter(|(_, it)| matters(it)));
    let listed = numbered_files(&between, &differing[..differing.len().min(FILES_MAX)]).await?;
    Ok(html! {
        @if old_commits.iter().map(|it| &it.message).ne(new_commits.iter().map(|it| &it.message)) { p { "The commit messages differ." } }
        @if differing.is_empty() { p { "The touched files, and the files that define checks, are the same in both commits." } }
        (listed)
        @if differing.len() > FILES_MAX { (loader(&between.range.query().at("/git/files"), "More files differ: show all, with the work of others", true)) }
    })
}

/// Shows a list of the files, and then a fold for each file. `shown` pairs each file with its index among all files of
/// the comparison. Only small patches are included at once.
async fn numbered_files(comparison: &Comparison, shown: &[(usize, &FileChange)]) -> Result<Html, Failure> {
    let mut folds = Vec::new();
    let mut rows = 0;
    let mut syntax = Syntax::default();
    for &(number, file) in shown {
        let is_small = file.counts.is_some_and(|(added, removed)| added + removed <= SMALL_LINES_MAX);
        let mut patch = None;
        if is_small && rows < ROWS_MAX {
            let window = Window { skip: 0, is_whole: false, bytes_max: SMALL_BYTES_MAX };
            patch = Some(comparison.patch(file, window).await?).filter(|it| it.rest == Rest::Nothing);
        }
        rows += patch.as_ref().map_or(0, Patch::rows);
        folds.push(fold(comparison, number, file, patch.as_ref(), &mut syntax));
    }
    Ok(html! {
        div.files {
            @if shown.len() > 1 {
                ul.file-list aria-label="Changed files" {
                    @for &(number, file) in shown {
                        li { a href={ "#" (anchor(comparison, number)) } { code { (name(&file.path)) } } (labels(comparison, file)) }
                    }
                }
            }
            div.folds { @for fold in folds { (fold) } }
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
fn fold(comparison: &Comparison, number: usize, file: &FileChange, patch: Option<&Patch>, syntax: &mut Syntax) -> Html {
    let query = comparison.range.query().with("file", number);
    let [old, new] = file.blobs();
    html! {
        details.file id=(anchor(comparison, number)) open {
            summary {
                code.path { (name(&file.path)) }
                @if file.old_path != file.path { " renamed from " code { (name(&file.old_path)) } }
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
                None if file.counts.is_none() => (loader(&query.at("/git/lines"), "Show this binary file as text", true)),
                None => (loader(&query.at("/git/lines"), "Show the lines of this file", true)),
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

fn rows(file: &FileChange, patch: &Patch, syntax: &mut Syntax) -> Html {
    syntax.begin_file(&file.path);
    let is_lfs_pointer =
        patch.hunks.iter().flatten().any(|it| it.new == Some(1) && it.text.starts_with(b"version https://git-lfs."));
    html! {
        @if is_lfs_pointer { p.warning data-unread { "The content of this file is in Git LFS. It is not shown." } }
        (lines::table(&patch.hunks, syntax))
    }
}

/// The rows that follow the first `skip`, and a button that loads the next rows if any remain.
pub(super) fn window(query: &Query, file: &FileChange, patch: &Patch, skip: usize) -> Html {
    html! {
        (rows(file, patch, &mut Syntax::default()))
        @match patch.rest {
            Rest::Nothing => {}
            Rest::MoreRows => (loader(&query.clone().with("skip", skip + patch.rows()).at("/git/lines"), "Show more lines", true)),
            Rest::Cut => p.warning data-unread { "The patch has more than " (FILE_BYTES_MAX >> 20) " MiB. Read the rest in a clone." },
        }
    }
}

/// What the change does to the file as a whole. `None` if it only changes the lines of an ordinary file.
fn kind_label(file: &FileChange) -> Option<String> {
    let word = |kind: Kind| match kind {
        Kind::Absent => "nothing",
        Kind::File => "file",
        Kind::Executable => "executable file",
        Kind::Link => "symbolic link",
        Kind::Submodule => "submodule",
    };
    Some(match (file.old_kind, file.new_kind) {
        (Kind::Absent, new) => format!("new {}", word(new)),
        (old, Kind::Absent) => format!("deleted {}", word(old)),
        (Kind::File, Kind::Executable) => "becomes executable".to_owned(),
        (Kind::Executable, Kind::File) => "is no longer executable".to_owned(),
        (old, new) if old != new => format!("{} becomes {}", word(old), word(new)),
        (Kind::File, _) => return None,
        (kind, _) => word(kind).to_owned(),
    })
}
