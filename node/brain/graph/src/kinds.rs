//! Classifies a file by its path: its language, and whether it is code, a test or a document. Ingests and queries also
//! use the helpers here to split and join paths. All paths start at the top of the repository.

use minicbor::{Decode, Encode};

/// A language that the brain parses. Languages whose files can use each other's names share one variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Language {
    /// Rust.
    Rust,
    /// Python.
    Python,
    /// Go.
    Go,
    /// JavaScript and TypeScript.
    Script,
    /// Java and Kotlin.
    Java,
    /// C and C++.
    C,
    /// C#.
    CSharp,
    /// Ruby.
    Ruby,
    /// PHP.
    Php,
}

impl Language {
    /// The language of a source file that the brain can parse.
    pub fn of(path: &str) -> Option<Language> {
        Some(match extension(path).as_str() {
            "rs" => Language::Rust,
            "py" | "pyi" => Language::Python,
            "go" => Language::Go,
            "js" | "jsx" | "mjs" | "cjs" | "ts" | "tsx" | "mts" | "cts" => Language::Script,
            "java" | "kt" => Language::Java,
            // Gradle's scripts are configuration: no reference shows what they affect.
            "kts" if !path.ends_with(".gradle.kts") => Language::Java,
            "c" | "h" | "cc" | "cpp" | "cxx" | "hh" | "hpp" | "hxx" | "inl" | "ipp" | "tpp" => Language::C,
            "cs" => Language::CSharp,
            "rb" | "rake" | "ru" => Language::Ruby,
            "" if file_name(path) == "Rakefile" => Language::Ruby,
            "php" | "phtml" => Language::Php,
            _ => return None,
        })
    }
}

/// The purpose of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum FileRole {
    /// Source code.
    #[n(0)]
    Code,
    /// Source code of tests.
    #[n(1)]
    Test,
    /// Text for people.
    #[n(2)]
    Document,
    /// Configuration, scripts and data.
    #[n(3)]
    Other,
    /// Generated, minified or copied from another project.
    #[n(4)]
    Generated,
}

/// The name of a source file's language, if the brain has no parser for it and so indexes only the file's words.
pub fn unparsed_language(path: &str) -> Option<&'static str> {
    Some(match extension(path).as_str() {
        "clj" | "cljs" | "cljc" => "Clojure",
        "cu" | "cuh" => "CUDA",
        "dart" => "Dart",
        "erl" | "hrl" => "Erlang",
        "ex" | "exs" => "Elixir",
        "fs" => "F#",
        "groovy" => "Groovy",
        "hs" => "Haskell",
        "jl" => "Julia",
        "lua" => "Lua",
        "m" | "mm" => "Objective-C",
        "ml" | "mli" => "OCaml",
        "pl" | "pm" => "Perl",
        "r" => "R",
        "scala" => "Scala",
        "sh" | "bash" | "zsh" => SHELL,
        "svelte" => "Svelte",
        "swift" => "Swift",
        "vb" => "Visual Basic",
        "vue" => "Vue",
        "zig" => "Zig",
        _ => return None,
    })
}

const SHELL: &str = "shell";
const DOCUMENTS: [&str; 12] =
    ["md", "markdown", "mdx", "rst", "adoc", "pdf", "docx", "xlsx", "pptx", "odt", "ods", "odp"];
const TEST_FOLDERS: [&str; 6] = ["test", "tests", "__tests__", "spec", "testdata", "e2e"];
const TEST_ENDINGS: [&str; 9] = ["_test", "-test", "_unittest", "_tests", ".test", ".spec", "Test", "Tests", "_spec"];

impl FileRole {
    /// The role of a file. `reason` is the reason in its extraction, which reveals a generated or minified file.
    pub(crate) fn of(path: &str, reason: &str) -> FileRole {
        let has_folder = |names: &[&str]| folder(path).split('/').any(|it| names.contains(&it));
        let extension = extension(path);
        let stem = stem(path);
        if reason.starts_with("generated")
            || reason.starts_with("minified")
            || has_folder(&["vendor", "node_modules", "third_party"])
        {
            FileRole::Generated
        } else if DOCUMENTS.contains(&extension.as_str()) {
            FileRole::Document
        } else if Language::of(path).is_none() && unparsed_language(path).is_none_or(|it| it == SHELL) {
            FileRole::Other
        } else if folder(path).split('/').any(is_test_folder)
            || matches!(stem, "test" | "tests")
            || tested_stem(path) != stem
        {
            FileRole::Test
        } else {
            FileRole::Code
        }
    }
}

/// C# has folders such as `Shop.Tests`, and Kotlin has `jvmTest`.
fn is_test_folder(name: &str) -> bool {
    TEST_FOLDERS.contains(&name) || name.ends_with("Tests") || name.ends_with("Test")
}

/// The folder of a path. It is empty at the top.
pub fn folder(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}

/// The last part of a path.
pub fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

/// The file's name without its extension.
pub(crate) fn stem(path: &str) -> &str {
    let name = file_name(path);
    name.rsplit_once('.').map_or(name, |(stem, _)| stem)
}

/// The stem without the prefix or suffix of a test: `app` for `test_app.py`, `app_test.go` and `app.c`.
pub(crate) fn tested_stem(path: &str) -> &str {
    let stem = stem(path);
    let without_ending = TEST_ENDINGS.iter().find_map(|it| stem.strip_suffix(it));
    without_ending.or(stem.strip_prefix("test_")).unwrap_or(stem)
}

/// The extension in lower case.
pub(crate) fn extension(path: &str) -> String {
    file_name(path).rsplit_once('.').map_or(String::new(), |(_, extension)| extension.to_ascii_lowercase())
}

/// Joins a relative path to a folder. `None` if the result is outside the repository.
pub fn join(folder: &str, relative: &str) -> Option<String> {
    let mut parts = Vec::new();
    for part in folder.split('/').chain(relative.split('/')) {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()?),
            _ => parts.push(part),
        }
    }
    Some(parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tells_tests_from_code_by_the_customs_of_each_language() {
        for path in ["tests/a.rs", "src/tests.rs", "a_test.go", "test_a.py", "a.spec.ts", "ATest.java"] {
            assert_eq!(FileRole::of(path, ""), FileRole::Test, "{path}");
        }
        for path in ["Shop.Tests/A.cs", "src/jvmTest/A.kt", "a_spec.rb", "a_unittest.cc", "a-test.cpp", "ATest.php"] {
            assert_eq!(FileRole::of(path, ""), FileRole::Test, "{path}");
        }
        assert_eq!(["Rakefile", "a.swift"].map(|it| FileRole::of(it, "")), [FileRole::Code; 2]);
        assert_eq!(["Gemfile", "build.gradle.kts", "a.sh"].map(|it| FileRole::of(it, "")), [FileRole::Other; 3]);
        assert_eq!(FileRole::of("src/LATEST.RS", ""), FileRole::Code);
        assert_eq!(FileRole::of("vendor/a.go", ""), FileRole::Generated);
        assert_eq!(FileRole::of("tests/README.md", ""), FileRole::Document);
    }

    #[test]
    fn a_joined_path_stays_in_the_repository() {
        assert_eq!(join("a/b", "../c/./d").as_deref(), Some("a/c/d"));
        assert_eq!(join("a", "../../d"), None);
    }
}
