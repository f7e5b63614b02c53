//! What the path of a test file says: its language, and whether the usual test tools find and run it.

use crate::syntax::TestLanguage::{self, Go, Java, JavaScript, Python, Rust};
use crate::syntax::is_among;

/// Folders of test data. White space and comments in their files can be what a test is about.
const DATA_FOLDERS: &str = "testdata test_data test-data data fixtures __fixtures__ resources";
/// Folders in which the usual tools look for no tests.
const IGNORED_FOLDERS: &str = "node_modules vendor build dist venv target helpers";
/// The usual names of the top folder of a project's tests.
const TEST_ROOTS: &str = "test tests __tests__ spec";
/// Suffixes with which Go compiles a file only on some platforms, as in `a_linux_test.go`.
const PLATFORMS: &str = "aix android darwin dragonfly freebsd hurd illumos ios js linux nacl netbsd openbsd plan9 solaris wasip1 \
    windows zos 386 amd64 arm arm64 loong64 mips mipsle mips64 mips64le ppc64 ppc64le riscv64 s390x sparc64 wasm";

/// The folder of a path, with its final slash.
pub(crate) fn folder_of(path: &str) -> &str {
    &path[..path.rfind('/').map_or(0, |at| at + 1)]
}

pub(crate) fn file_name(path: &str) -> &str {
    &path[folder_of(path).len()..]
}

/// The file name up to its last dot.
pub(crate) fn file_stem(path: &str) -> &str {
    let name = file_name(path);
    name.rsplit_once('.').map_or(name, |(stem, _)| stem)
}

/// The file name after its last dot. Empty without a dot.
pub(crate) fn extension_of(path: &str) -> &str {
    file_name(path).rsplit_once('.').map_or("", |(_, extension)| extension)
}

/// Returns the language in which a file is parsed. `None` for test data, and for languages without a parser here.
pub(crate) fn language(path: &str) -> Option<TestLanguage> {
    let is_script = |extension: &str| is_among(extension, "js jsx mjs cjs ts tsx mts cts");
    let language = match (file_stem(path), extension_of(path)) {
        (_, "py") => Python,
        (_, "rs") => Rust,
        (_, "go") => Go,
        (_, "java") => return if path.contains("/resources/") { None } else { Some(Java) },
        (name, "snap") if is_script(extension_of(name)) => JavaScript,
        (_, extension) if is_script(extension) => JavaScript,
        _ => return None,
    };
    // A folder such as `data` can also be a package of code. So a file in it that is named like a test is not data,
    // except in `testdata`.
    let name = file_stem(path);
    let is_named_test = name.starts_with("test_") || ["_test", ".test", ".spec"].iter().any(|it| name.ends_with(it));
    let is_data =
        path.split('/').any(|folder| folder == "testdata" || (!is_named_test && is_among(folder, DATA_FOLDERS)));
    (!is_data).then_some(language)
}

/// Whether a folder has only the data of tests.
pub(crate) fn is_data(folder: &str) -> bool {
    folder.split('/').any(|name| name.contains("fixtures") || name == "testdata")
}

/// Returns the path up to its first folder in [`TEST_ROOTS`], with the final slash. If there is no such folder,
/// returns the path's first folder, or an empty text for a file at the top.
pub(crate) fn test_root(path: &str) -> &str {
    let mut folders = path.match_indices('/').map(|(at, _)| &path[..=at]);
    let is_root = |folder: &&str| is_among(file_name(folder.trim_end_matches('/')), TEST_ROOTS);
    folders.clone().find(is_root).or(folders.next()).unwrap_or("")
}

/// Whether test tools treat the path `new` like the path `old`. The new path must keep the extension, the language, and
/// each naming convention of tests, such as the prefix `test_`. It must add nothing that makes tools ignore it.
pub(crate) fn keeps_test_naming(old: &str, new: &str) -> bool {
    // For each naming convention of tests, whether the path follows it.
    let conventions = |path| {
        let name = file_stem(path);
        let starts = ["test", "test_", "test-", "Test"].map(|it| name.starts_with(it));
        let ends = ["_test", "-test", ".test", ".spec", ".test-d", "Test", "Tests", "IT"].map(|it| name.ends_with(it));
        let exact = ["conftest", "__init__", "mod", "main", "tests"].map(|it| name == it);
        [&starts[..], &ends, &exact].concat()
    };
    // The parts of the path that can make a tool ignore the file.
    let hiding_parts = |path: &str| {
        let name = file_stem(path);
        let extension = extension_of(path);
        let is_hidden =
            |part: &str| (part.starts_with(['.', '_']) && !part.ends_with("__")) || is_among(part, IGNORED_FOLDERS);
        let is_platform = |suffix: &str| extension == "go" && is_among(suffix, PLATFORMS);
        let parts = path.split('/').filter(|it| is_hidden(it));
        let parts = parts.chain(name.split('_').skip(1).filter(|it| is_platform(it)));
        // With one of these characters, the name of a Python file is no valid module name.
        let parts = parts.chain(name.matches(['-', '.', ' ']).filter(|_| extension == "py"));
        Vec::from_iter(parts.map(str::to_owned))
    };
    (extension_of(old), language(old)) == (extension_of(new), language(new))
        && conventions(old).iter().zip(conventions(new)).all(|(old_follows, new_follows)| !old_follows || new_follows)
        && hiding_parts(new).iter().all(|it| hiding_parts(old).contains(it))
}

/// Whether a file of this name tells a tool which tests in its folder to run.
pub(crate) fn is_settings(path: &str) -> bool {
    let name = file_name(path);
    name.starts_with(".mocharc")
        || is_among(name, "pytest.ini .pytest.ini tox.ini mocha.opts junit-platform.properties go.mod")
        || name.starts_with("org.junit.")
}
