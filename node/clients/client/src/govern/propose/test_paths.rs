//! The default test paths of a check.

/// Where projects in Python, JavaScript, TypeScript, Rust, Go, Java, Ruby, C, C++, C# and PHP keep their tests.
///
/// `*Test.java` is left out on purpose: patterns ignore letter case, so it would match `Contest.java`. A folder `spec`
/// can also hold a written specification, so only the source files in that folder are listed.
const USUAL_TEST_PATHS: [&str; 63] = [
    "**/test",
    "**/tests",
    "**/*_test/**",
    "**/*_tests/**",
    "**/testdata",
    "**/test_data",
    "**/test-data",
    "**/fixtures",
    "**/test_fixtures",
    "**/test-fixtures",
    "**/*.snap",
    "**/test.py",
    "**/tests.py",
    "**/test.*js",
    "**/test.ts",
    "**/test.rs",
    "**/tests.rs",
    "**/*_test.py",
    "**/*_test.go",
    "**/*_test.*js",
    "**/*_test.ts",
    "**/*_test.rs",
    "**/*_tests.rs",
    "**/test_*.py",
    "**/conftest.py",
    "**/*.test.*",
    "**/*.spec.*",
    "**/*.test-d.ts",
    "**/*-test.*js",
    "**/test-*.*js",
    "**/spec/**/*.*js",
    "**/spec/**/*.ts",
    "**/spec/**/*.py",
    "**/spec/**/*.rb",
    "**/spec/**/*.php",
    "**/*_spec.rb",
    "**/*_test.rb",
    "**/test_*.rb",
    "**/test.c",
    "**/tests.c",
    "**/test_*.c",
    "**/*_test.c",
    "**/test_*.cc",
    "**/*_test.cc",
    "**/*_unittest.cc",
    "**/test.cpp",
    "**/tests.cpp",
    "**/test_*.cpp",
    "**/*_test.cpp",
    "**/*.Test/**",
    "**/*.Tests",
    "**/*.UnitTests",
    "**/*.phpt",
    "**/__tests__",
    "**/__snapshots__",
    "**/__fixtures__",
    "**/__mocks__",
    "**/src/it",
    "**/src/testFixtures",
    "**/src/*Test/java",
    "**/src/*Test/kotlin",
    "**/src/*Test/groovy",
    "**/src/*Test/resources",
];

/// Patterns of the usual tests, snapshots and test data, in any folder of a repository.
pub fn usual_test_paths() -> Vec<String> {
    USUAL_TEST_PATHS.map(str::to_owned).to_vec()
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::{Text, path_matcher};

    use super::*;

    #[test]
    fn the_usual_test_paths_cover_tests_and_no_sources() {
        let is_test = path_matcher(&USUAL_TEST_PATHS.map(Text::lossy));
        let tests = "api_test/main.c tests/data/a.json app/tests.py a/b/test_x.py test.js web/src/a.test.tsx a/b.spec.ts \
            src/__snapshots__/a.js.snap crates/a/tests/it.rs src/a/tests.rs x/a_test.go x/testdata/in.txt \
            fixtures/a.env spec/fixtures/a.yml core/src/test/java/ATest.java lib/src/integrationTest/kotlin/A.kt";
        for path in tests.split(' ') {
            assert!(is_test(path), "{path}");
        }
        let sources = "src/latest.py src/_pytest/main.py src/main/java/Contest.java spec/api.md attest.go .github/workflows/test.yml";
        for path in sources.split(' ') {
            assert!(!is_test(path), "{path}");
        }
    }
}
