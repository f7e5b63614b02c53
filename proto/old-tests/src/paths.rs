//! What the path of a test file says: its language, and whether the usual tools collect it.

use crate::syntax::Language::{self, Go, Java, JavaScript, Python, Rust};
use crate::syntax::is_among;

/// Folders of test data. White space and comments in their files can be what a test is about.
const DATA: &str = "testdata test_data test-data data fixtures __fixtures__ resources";
/// Folders in which the usual tools look for no tests.
const IGNORED: &str = "node_modules vendor build dist venv target helpers";
/// Folders in which tests begin.
const ROOTS: &str = "test tests __tests__ spec";
/// Ends of a file's name that restrict it to some platforms in Go.
const PLATFORMS: &str = "aix android darwin dragonfly freebsd hurd illumos ios js linux nacl netbsd openbsd plan9 solaris wasip1 \
    windows zos 386 amd64 arm arm64 loong64 mips mipsle mips64 mips64le ppc64 ppc64le riscv64 s390x sparc64 wasm";

/// The folder with its final slash, and the name.
pub(crate) fn split(path: &str) -> (&str, &str) {
    path.split_at(path.rfind('/').map_or(0, |it| it + 1))
}

/// The name before its last dot, and after it.
pub(crate) fn stem(path: &str) -> (&str, &str) {
    let (_, name) = split(path);
    name.rsplit_once('.').unwrap_or((name, ""))
}

/// `None` for test data, and for other languages.
pub(crate) fn language(path: &str) -> Option<Language> {
    let is_script = |it: &str| is_among(it, "js jsx mjs cjs ts tsx mts cts");
    let language = match stem(path) {
        (_, "py") => Python,
        (_, "rs") => Rust,
        (_, "go") => Go,
        (_, "java") => return if path.contains("/resources/") { None } else { Some(Java) },
        (name, "snap") if is_script(stem(name).1) => JavaScript,
        (_, end) if is_script(end) => JavaScript,
        _ => return None,
    };
    // A package can have the name `data` too.
    let (name, _) = stem(path);
    let is_named_test = name.starts_with("test_") || ["_test", ".test", ".spec"].iter().any(|it| name.ends_with(it));
    let is_data = path.split('/').any(|it| it == "testdata" || (!is_named_test && is_among(it, DATA)));
    (!is_data).then_some(language)
}

/// Whether a folder has only the data of tests.
pub(crate) fn is_data(folder: &str) -> bool {
    folder.split('/').any(|it| it.contains("fixtures") || it == "testdata")
}

/// The folder in which the tests around this file begin, or else its first folder.
pub(crate) fn root(path: &str) -> &str {
    let mut folders = path.match_indices('/').map(|(at, _)| &path[..=at]);
    let is_root = |it: &&str| is_among(split(it.trim_end_matches('/')).1, ROOTS);
    folders.clone().find(is_root).or(folders.next()).unwrap_or("")
}

/// Whether the new name has all that made tools collect the old one, and nothing that makes them ignore it.
pub(crate) fn keeps_marks(old: &str, new: &str) -> bool {
    // For each naming convention of tests, whether the path follows it.
    let collecting = |path| {
        let (name, _) = stem(path);
        let starts = ["test", "test_", "test-", "Test"].map(|it| name.starts_with(it));
        let ends = ["_test", "-test", ".test", ".spec", ".test-d", "Test", "Tests", "IT"].map(|it| name.ends_with(it));
        let exact = ["conftest", "__init__", "mod", "main", "tests"].map(|it| name == it);
        [&starts[..], &ends, &exact].concat()
    };
    // The parts of the path that can make a tool ignore the file.
    let hiding = |path: &str| {
        let (name, end) = stem(path);
        let is_hidden = |it: &str| (it.starts_with(['.', '_']) && !it.ends_with("__")) || is_among(it, IGNORED);
        let is_platform = |it: &str| end == "go" && is_among(it, PLATFORMS);
        let parts = path.split('/').filter(|it| is_hidden(it));
        let parts = parts.chain(name.split('_').skip(1).filter(|it| is_platform(it)));
        let marks = parts.chain(name.matches(['-', '.', ' ']).filter(|_| end == "py"));
        Vec::from_iter(marks.map(str::to_owned))
    };
    (stem(old).1, language(old)) == (stem(new).1, language(new))
        && collecting(old).iter().zip(collecting(new)).all(|(had_mark, has_mark)| !had_mark || has_mark)
        && hiding(new).iter().all(|it| hiding(old).contains(it))
}

/// Whether a file of this name tells a tool which tests in its folder to run.
pub(crate) fn is_settings(path: &str) -> bool {
    let (_, name) = split(path);
    name.starts_with(".mocharc")
        || is_among(name, "pytest.ini .pytest.ini tox.ini mocha.opts junit-platform.properties go.mod")
        || name.starts_with("org.junit.")
}
