//! Tests of changes in real repositories, as a page gets them.

use std::fs;
use std::sync::Arc;

use redlatch_client::git::Git;
use redlatch_gate::push::LOGS;
use redlatch_types::Bytes;
use redlatch_types::records::{GitRef, Text};
use tempfile::TempDir;

use super::clones::Clones;
use super::view::RenderedChange;
use super::*;

/// A repository with one commit, and a console that knows it.
struct Source {
    folder: TempDir,
    context: ConsoleContext,
    /// From the first commit to the latest one.
    range: CommitRange,
}

impl Source {
    fn new(format: &str) -> Source {
        let folder = tempfile::tempdir().unwrap();
        let mut context = Arc::into_inner(crate::tests::context(false, Default::default())).unwrap();
        context.clones = Arc::new(Clones::new(
            folder.path().join(".git/console"),
            vec![("demo".to_owned(), folder.path().display().to_string())],
        ));
        let branch = GitRef { repository: redlatch_kit::id("demo"), reference: Text::lossy("refs/heads/main") };
        let mut source =
            Source { folder, context, range: CommitRange { branch, old: Bytes(Vec::new()), new: Bytes(Vec::new()) } };
        source.git(&["init", "-q", "--template=", "--object-format", format, "."]);
        source.commit("one", &[("run.sh", "echo one two\n"), ("a_test.py", "assert a\n"), ("link", "file\n")]);
        source.range.old = source.range.new.clone();
        source
    }

    fn git(&self, arguments: &[&str]) -> String {
        let person = ["-c", "user.name=eve", "-c", "user.email=eve@localhost"];
        Git::in_folder(self.folder.path()).line(&[&person, arguments].concat()).unwrap()
    }

    fn commit(&mut self, message: &str, files: &[(&str, &str)]) {
        for (name, content) in files {
            fs::write(self.folder.path().join(name), content).unwrap();
            self.git(&["add", name]);
        }
        self.git(&["commit", "-q", "--cleanup=verbatim", "-m", message]);
        self.range.new = Bytes(hex::decode(self.git(&["rev-parse", "HEAD"])).unwrap());
    }

    async fn page(&self) -> String {
        let change = RenderedChange::of(&self.context, &self.range, &[]).await;
        html! { (change.size) @for it in change.concerns { (it) } (change.body) }.into_string()
    }

    /// The page, and everything that its buttons load.
    async fn parts(&self) -> Vec<String> {
        let (mut parts, mut unread) = (Vec::new(), vec![self.page().await]);
        while let Some(part) = unread.pop() {
            for rest in part.split("data-load=\"").skip(1).filter(|it| !it.contains("diff of this commit")) {
                let uri: Uri = rest.split('"').next().unwrap().replace("&amp;", "&").parse().unwrap();
                let answer = load(&self.context, &uri.path()["/git/".len()..], &UrlQuery::of(&uri)).await.unwrap();
                let bytes = axum::body::to_bytes(answer.into_body(), 1 << 20).await.expect("a part stays small");
                unread.push(String::from_utf8(bytes.into()).unwrap());
            }
            parts.push(part);
        }
        parts
    }
}

#[track_caller]
fn assert_shows(page: &str, parts: &[&str]) {
    for part in parts {
        assert!(page.contains(part), "no {part:?} in {page:.3000}");
    }
}

#[tokio::test]
async fn shows_all_commits_changed_words_modes_and_renames() {
    for format in ["sha1", "sha256"] {
        let mut source = Source::new(format);
        // Attributes of the change must not hide a part of it.
        source.commit("two\n\nWhy.", &[(".gitattributes", "* -diff\n"), ("run.sh", "echo one three\n")]);
        source.git(&["update-index", "--chmod=+x", "run.sh"]);
        source.git(&["update-index", "--cacheinfo", "120000", &source.git(&["rev-parse", ":link"]), "link"]);
        source.git(&["mv", "a_test.py", "latest.py"]);
        source.commit("three", &[]);
        let page = source.page().await;
        assert_shows(&page, &["2 commits, 4 files", "two\n\nWhy.", "eve &lt;eve@localhost&gt;", " one <b>three</b>"]);
        assert_shows(
            &page,
            &["becomes executable", "file becomes symbolic link", "renamed from <code>a_test.py", "existing tests"],
        );
        assert!(!page.contains("data-unread"), "{page}");
        let judged =
            RenderedChange::of(&source.context, &source.range, &[redlatch_types::records::Text::lossy("*_test.py")])
                .await;
        assert!(judged.concerns.iter().all(|it| !crate::html::to_text(it).contains("existing tests")));
        source.range.old.0.clear();
        let first = source.page().await;
        assert!(first.contains("3 commits, 4 files") && !first.contains(">test<"), "{first}");
    }
}

#[tokio::test]
async fn no_commit_file_or_line_is_out_of_reach() {
    let mut source = Source::new("sha1");
    for number in 0..101 {
        source.commit(&format!("step-{number}"), &[(&format!("file-{number}"), &format!("content-{number}\n"))]);
    }
    let (long, wide) = (String::from_iter((0..4_500).map(|it| format!("row-{it}\n"))), "~".repeat(1_200_000));
    source.commit("large", &[("big", &long), ("wide", &wide), ("binary", "\0reboot\n")]);
    let parts = source.parts().await;
    assert_shows(&parts[0], &["data-unread", "content-0", "It changes a binary file"]);
    assert!(!parts[0].contains("row-"));
    let all = parts.concat();
    let count = |part| all.matches(part).count();
    assert_eq!(
        [count("it.\">step-"), count(">content-"), count(">row-"), count("~"), count("</mark>reboot")],
        [101, 101, 4_500, wide.len(), 1]
    );
}

#[tokio::test]
async fn a_commit_cannot_add_markup_or_hide_text() {
    let mut source = Source::new("sha1");
    let hostile = "<script>\"x\n\u{202e}ylno";
    source.commit(hostile, &[(hostile, hostile)]);
    let page = source.page().await;
    assert!(!page.contains("<script") && !page.contains('\u{202e}'), "{page}");
    assert_shows(
        &page,
        &["1 file", "&lt;script&gt;&quot;x</q>", r"x<mark>\u{a}\u{202e}</mark>ylno", r"<mark>\u{202e}</mark>ylno"],
    );
}

#[tokio::test]
async fn runs_no_program_that_the_repository_names() {
    let mut source = Source::new("sha1");
    source.commit("two", &[("new", "text\n"), (".gitattributes", "* diff=x filter=x\n")]);
    let proof_file = source.folder.path().join("ran");
    for key in [
        "core.fsmonitor",
        "core.sshCommand",
        "diff.external",
        "diff.x.textconv",
        "filter.x.smudge",
        "uploadpack.packObjectsHook",
    ] {
        source.git(&["config", key, &format!("touch {} #", proof_file.display())]);
    }
    assert_shows(&source.page().await, &[">text<"]);
    assert!(!proof_file.exists());
}

#[tokio::test]
async fn what_cannot_be_shown_counts_as_unread() {
    let mut source = Source::new("sha1");
    source.git(&["update-index", "--add", "--cacheinfo", "160000", &"7".repeat(40), "sub"]);
    source.commit("two", &[]);
    assert_shows(&source.page().await, &["data-unread", "It changes a submodule"]);
    source.commit(&"x".repeat(70_000), &[("new", "text\n")]);
    assert_shows(&source.page().await, &["data-unread", "too long"]);
    source.range.new = Bytes(vec![7; 20]);
    assert_shows(&source.page().await, &["data-unread", "cannot show the change", "git -C "]);
}

#[test]
fn a_path_cannot_add_a_command() {
    let mut source = Source::new("sha1");
    source.context.clones =
        Arc::new(Clones::new(Default::default(), vec![("demo".to_owned(), "ssh://host/a'; reboot".to_owned())]));
    let command = source.range.terminal_command(&source.context);
    assert!(command.starts_with(r"git fetch -- 'ssh://host/a'\''; reboot' "), "{command}");
}

#[tokio::test]
async fn points_to_content_that_the_diff_does_not_have() {
    let mut source = Source::new("sha1");
    source.commit("two", &[("secret", "a key\n")]);
    let own_diff = html! { (source.range.query().at("/git/files")) }.into_string();
    source.git(&["rm", "secret"]);
    source.commit("three", &[("film", "version https://git-lfs.github.com/spec/v1\n")]);
    assert_shows(
        &source.page().await,
        &["1 file that the diff does not show, such as <code>secret", &own_diff, "data-unread>The content"],
    );
}

#[tokio::test]
async fn shows_a_change_although_an_old_commit_is_malformed() {
    let mut source = Source::new("sha1");
    let malformed = source.git(&["cat-file", "commit", "HEAD"]).replace("author eve ", "author ");
    fs::write(source.folder.path().join("commit"), malformed).unwrap();
    source.git(&["update-ref", "HEAD", &source.git(&["hash-object", "-w", "--literally", "-t", "commit", "commit"])]);
    source.commit("two", &[("a", "a\n")]);
    source.range.old = source.range.new.clone();
    source.commit("three", &[("b", "text\n")]);
    assert_shows(&source.page().await, &["1 file", ">text<", "commits may be missing"]);
}

#[tokio::test]
async fn shows_only_the_log_with_the_signed_digest() {
    let source = Source::new("sha256");
    for (signed, is_shown) in [("assert a\n", true), ("another log", false)] {
        let digest = Digest::of(signed.as_bytes());
        source.git(&["update-ref", &format!("{LOGS}{digest}"), ":a_test.py"]);
        let query = source.range.query().with("format", "sha256").with("digest", digest);
        assert_eq!(load(&source.context, "log", &query).await.is_ok(), is_shown);
    }
}

#[tokio::test]
async fn shows_several_logs_at_once_before_the_clone_exists() {
    let mut source = Source::new("sha256");
    let mut queries = Vec::new();
    for number in 0..16 {
        let log = format!("log {number}\n");
        let digest = Digest::of(log.as_bytes());
        source.commit("a log", &[("log", &log)]);
        source.git(&["update-ref", &format!("{LOGS}{digest}"), ":log"]);
        queries.push(source.range.query().with("format", "sha256").with("digest", digest));
    }
    let answers = futures::future::join_all(queries.iter().map(|it| load(&source.context, "log", it))).await;
    assert!(answers.iter().all(Result::is_ok));
}

#[tokio::test]
async fn shows_a_log_from_its_archive() {
    let mut source = Source::new("sha256");
    let digest = Digest::of(b"an old log\n");
    source.commit("logs", &[(&digest.to_string(), "an old log\n")]);
    let query = source.range.query().with("format", "sha256").with("digest", digest);
    assert!(load(&source.context, "log", &query).await.is_err());
    source.git(&["update-ref", &redlatch_client::checks::log_archive(&digest), "HEAD"]);
    assert!(load(&source.context, "log", &query).await.is_ok());
}

#[tokio::test]
async fn colours_keep_each_character_and_end_with_their_line() {
    let mut source = Source::new("sha1");
    source.commit("two", &[("a.rs", "/* open\n\té = \"<b>\u{202e}\"; return\n")]);
    let string = r#"é = <span class="string">&quot;&lt;b&gt;</span><mark>\u{202e}</mark>"#;
    assert_shows(&source.page().await, &[&format!(">\t{string}"), r#"; <span class="keyword">return</span>"#]);
}

#[tokio::test]
async fn a_second_review_shows_what_differs_in_the_touched_files_only() {
    let mut source = Source::new("sha1");
    source.commit("change", &[("link", "file\nown\n"), ("steady", "same\n")]);
    let earlier = source.range.clone();
    let since = async |it: &Source| {
        view::since(&it.context, &earlier, &it.range.open(&it.context).await.unwrap()).await.unwrap().into_string()
    };
    assert_shows(&since(&source).await, &["are the same"]);
    source.git(&["reset", "-q", "--hard", "HEAD~"]);
    source.commit("other work", &[("link", "theirs\nfile\n"), ("elsewhere", "text\n")]);
    source.range.old = source.range.new.clone();
    source.commit("change", &[("link", "theirs\nfile\nown\n"), ("steady", "same\n")]);
    let shown = since(&source).await;
    assert_shows(&shown, &[">theirs<", "file=1"]);
    assert!(["steady", "elsewhere", "are the same", "messages"].iter().all(|it| !shown.contains(it)), "{shown}");
}
