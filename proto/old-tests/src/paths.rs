//! What the path of a test file says: its language, and whether the usual test tools *collect* it, that is, find
//! and run it.

use crate::syntax::Language::{self, Go, Java, JavaScript, Python, Rust};
use crate::syntax::is_among;

/// Folders of test data. White space and comments in their files can be what a test is about.
const DATA: &str = "testdata test_data test-data data fixtures __fixtures__ resources";
/// Folders in which the usual tools look for no tests.
const IGNORED: &str = "node_modules vendor build dist venv target helpers";
/// The usual names of a *root*: the top folder of a project's tests.
const ROOTS: &str = "test tests __tests__ spec";
/// Suffixes with which Go compiles a file only on some platforms, as in `a_linux_test.go`.
const PLATFORMS: &str = "aix android darwin dragonfly freebsd hurd illumos ios js linux nacl netbsd openbsd plan9 solaris wasip1 \
    windows zos 386 amd64 arm arm64 loong64 mips mipsle mips64 mips64le ppc64 ppc64le riscv64 s390x sparc64 wasm";

/// Splits a path into the folder with its final slash, and the file name.
pub(crate) fn split(path: &str) -> (&str, &str) {
    path.split_at(path.rfind('/').map_or(0, |it| it + 1))
}

/// Splits the file name of a path at its last dot, into stem and extension.
pub(crate) fn stem(path: &str) -> (&str, &str) {
    let (_, name) = split(path);
    name.rsplit_once('.').unwrap_or((name, ""))
}

/// Returns the language in which a file is parsed. `None` for test data, and for languages without a parser here.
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
    // A folder such as `data` can also be a package of code. So a file in it that is named like a test is not data,
    // except in `testdata`.
    let (name, _) = stem(path);
    let is_named_test = name.starts_with("test_") || ["_test", ".test", ".spec"].iter().any(|it| name.ends_with(it));
    let is_data = path.split('/').any(|it| it == "testdata" || (!is_named_test && is_among(it, DATA)));
    (!is_data).then_some(language)
}

/// Whether a folder has only the data of tests.
pub(crate) fn is_data(folder: &str) -> bool {
    folder.split('/').any(|it| it.contains("fixtures") || it == "testdata")
}

/// Returns the path up to its first folder that is named like a root, with the final slash. If there is no such folder,
/// returns the path's first folder, or an empty text for a file at the top.
pub(crate) fn root(path: &str) -> &str {
    let mut folders = path.match_indices('/').map(|(at, _)| &path[..=at]);
    let is_root = |it: &&str| is_among(split(it.trim_end_matches('/')).1, ROOTS);
    folders.clone().find(is_root).or(folders.next()).unwrap_or("")
}

/// Whether test tools treat the path `new` like the path `old`. The new path must keep the extension, the language, and
/// each *mark* by which tools collect a file, such as the prefix `test_`. It must add nothing that makes tools ignore
/// it.
pub(crate) fn keeps_marks(old: &str, new: &str) -> bool {
    // For each naming convention of tests, whether the path follows it.
    let collecting_marks = |path| {
        let (name, _) = stem(path);
        let starts = ["test", "test_", "test-", "Test"].map(|it| name.starts_with(it));
        let ends = ["_test", "-test", ".test", ".spec", ".test-d", "Test", "Tests", "IT"].map(|it| name.ends_with(it));
        let exact = ["conftest", "__init__", "mod", "main", "tests"].map(|it| name == it);
        [&starts[..], &ends, &exact].concat()
    };
    // The parts of the path that can make a tool ignore the file.
    let hiding_parts = |path: &str| {
        let (name, end) = stem(path);
        let is_hidden = |it: &str| (it.starts_with(['.', '_']) && !it.ends_with("__")) || is_among(it, IGNORED);
        let is_platform = |it: &str| end == "go" && is_among(it, PLATFORMS);
        let parts = path.split('/').filter(|it| is_hidden(it));
        let parts = parts.chain(name.split('_').skip(1).filter(|it| is_platform(it)));
        // With one of these characters, the name of a Python file is no valid module name.
        let marks = parts.chain(name.matches(['-', '.', ' ']).filter(|_| end == "py"));
        Vec::from_iter(marks.map(str::to_owned))
    };
    (stem(old).1, language(old)) == (stem(new).1, language(new))
        && collecting_marks(old).iter().zip(collecting_marks(new)).all(|(had_mark, has_mark)| !had_mark || has_mark)
        && hiding_parts(new).iter().all(|it| hiding_parts(old).contains(it))
}

/// Whether a file of this name tells a tool which tests in its folder to run.
pub(crate) fn is_settings(path: &str) -> bool {
    let (_, name) = split(path);
    name.starts_with(".mocharc")
        || is_among(name, "pytest.ini .pytest.ini tox.ini mocha.opts junit-platform.properties go.mod")
        || name.starts_with("org.junit.")
}
