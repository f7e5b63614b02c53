//! Tests inside Rust's source files, manifests and lock files.

use super::*;

const SOURCE: &str = "pub fn add() -> u8 { 3 }\n\n/// Tests.\n#[cfg(test)]\nmod checks {\n    use super::*;\n\n    #[test]\n    \
    fn adds() { assert_eq!(add(), 3); }\n    // more\n}\n";

fn with_sources<T>(old: Files<'_>, new: Files<'_>, ask: impl FnOnce(&TestFiles<'_>) -> T) -> T {
    compared(old, new, |it| it.lenient().with_sources(), ask)
}

#[test]
fn compares_only_the_tests_of_a_source_file() {
    for edit in
        ["{ 3 } => { 1 + 2 }", "pub fn => use a::b;\n§", "// more => #[test]\n    fn more() {}", "$ => fn add2() {}"]
    {
        assert_eq!(weakenings("src/lib.rs", SOURCE, edit), [""; 0], "{edit}");
    }
    assert_eq!(weakenings("src/lib.rs", SOURCE, ", 3) => , add())"), ["src/lib.rs changes adds of line 8"]);
    assert_eq!(weakenings("src/lib.rs", SOURCE, "cfg(test) => cfg(any())"), ["src/lib.rs removes checks of line 4"]);
    let declared = "#[cfg(test)]\nmod checks;\nfn a() {}\n";
    assert_eq!(
        weakenings("src/lib.rs", declared, "#[cfg(test)]\nmod checks; => "),
        ["src/lib.rs removes checks of line 1"]
    );
    assert_eq!(weakened(&[("src/lib.rs", SOURCE)], &[]), None, "an older check reads no source file");
    assert_eq!(with_sources(&[("a.rs", SOURCE)], &[], |it| it.weakenings()), ["a.rs removes checks of line 4"]);
    assert_eq!(with_sources(&[("a.rs", SOURCE)], &[("b/mod.rs", SOURCE)], |it| it.weakenings()), [""; 0]);
}

#[test]
fn the_second_run_gets_the_new_code_with_only_the_old_tests() {
    let changed = SOURCE.replace('3', "4");
    let new = [("a.rs", &changed[..]), ("b.rs", "#[cfg(test)]\nmod checks;\n")];
    let restored = with_sources(&[("a.rs", SOURCE)], &new, |files| {
        assert!(files.needs_second_run());
        Vec::from_iter(files.restored_sources().into_iter().map(|it| it.text))
    });
    let disabled = |text: &str| text.replace("#[cfg(test)]", "#[cfg(any())] #[cfg(test)]");
    let old_tests = &SOURCE[SOURCE.find("#[cfg").expect("an attribute")..];
    assert_eq!(restored, [format!("{}\n{old_tests}", disabled(&changed)), disabled(new[1].1) + "\n\n"]);
    let same_tests = SOURCE.replace("{ 3 }", "{ 4 }");
    assert!(!with_sources(&[("a.rs", SOURCE)], &[("a.rs", &same_tests), new[1]], |it| it.needs_second_run()));
}

fn judges_update(path: &str, text: &str, alone: &[&str], for_persons: &[&str]) {
    let is_defining = |it: &str| syntax::is_among(it, manifests::NAMES) || descriptions::is_known(it);
    for (edits, is_redefined) in [(alone, false), (for_persons, true)] {
        for edit in edits {
            let found =
                with_sources(&[(path, text)], &[(path, &edited(text, edit))], |it| it.redefinition(&is_defining));
            assert_eq!(found.is_some(), is_redefined, "{edit}: {found:?}");
        }
    }
}

#[test]
fn only_a_higher_plain_version_in_a_manifest_lands_alone() {
    let cargo =
        "[package]\nversion = \"0.1.0\"\n[dependencies]\na = \"1.9\"\nb = { version = \"^2\" }\nrstest = \"0.5\"\n";
    let alone = ["1.9 => 1.10.1", "^2 => ^3", "0.1.0 => 0.2.0", "[dep => description = \"x\"\n§", "\n => \r\n"];
    let for_persons = [
        "1.9 => 1.8",
        "1.9 => 2.0.0-rc.1",
        "1.9 => *",
        "0.5 => 0.6",
        "\"^2\" => \"^2\", git = \"https://example.org/b\"",
        "\"^2\" => \"^2\", package = \"c\"",
        "$ => c = \"1\"",
        "$ => [patch.crates-io]\na = { path = \"a\" }",
        "[dep => autotests = false\n§",
    ];
    judges_update("Cargo.toml", cargo, &alone, &for_persons);

    let npm =
        r#"{"scripts": {"test": "jest 1"}, "dependencies": {"a": "^1.0.0"}, "devDependencies": {"jest": "~29.1.0"}}"#;
    let for_persons =
        ["jest 1 => jest 2", "29.1 => 29.2", "^1.0.0 => npm:b@^2.0.0", "^1.0.0 => file:a", "^1.0.0 => >=1.0.0"];
    judges_update("package.json", npm, &["^1.0.0 => ^1.2.0", "{\"scripts => \u{feff}§"], &for_persons);

    let python = "[project]\ndependencies = [\"six>=1.1,<2; os_name == 'a'\", \"pytest-cov==4\"]\n";
    let for_persons = ["six => seven", "==4 => ==5", "'a' => 'b'", ">=1.1,<2 =>  @ https://example.org/six.whl"];
    judges_update("pyproject.toml", python, &["1.1,<2 => 1.2,<3"], &for_persons);

    let go = "module m\n\ngo 1.19\n\nrequire (\n\ta.org/a v1.2.0 // indirect\n)\n\nexclude (\n\ta.org/b v3.0.0\n)\n";
    let for_persons = ["1.19 => 1.20", "v3.0.0 => v3.1.0", "a.org/a => b.org/a", "$ => replace a.org/a => ./a"];
    judges_update("go.mod", go, &["v1.2.0 // indirect => v1.3.0"], &for_persons);
}

#[test]
fn a_manifest_may_change_its_description_and_published_files() {
    let cargo = "[workspace]\n[package]\nreadme = \"a\"\n";
    let alone = ["readme = \"a\" => rust-version = \"1.60\"", "$ => exclude = [\"a\"]"];
    judges_update("Cargo.toml", cargo, &alone, &["[package] => exclude = [\"a\"]\n§", "$ => build = \"a.rs\""]);

    let npm =
        r#"{"files": ["a"], "ava": {"files": ["b"]}, "engines": {"node": ">=1"}, "packageManager": "pnpm@8.1.0"}"#;
    let alone = ["\"a\" => \"c\"", ">=1 => >= 18", "8.1.0 => 8.10.2"];
    let for_persons = ["\"b\" => \"c\"", "pnpm => yarn", "@8 => @9", "8.1.0 => https://example.org/a.tgz"];
    judges_update("package.json", npm, &alone, &for_persons);

    let python = "[build-system]\nrequires = [\"flit\"]\n";
    judges_update("pyproject.toml", python, &["flit => flit>=3.2"], &["flit => flit<2", "flit => flot>=3"]);
    judges_update("pyproject.toml", &python.replace("flit", "flit==1"), &[], &["==1 => ==2"]);
}

#[test]
fn a_script_that_builds_a_package_may_change_only_its_descriptions() {
    let python = "setup(\n    python_requires='>=3.7',\n    classifiers=[\n        'Topic :: A',\n    ],\n    \
        install_requires=[\n        'six',\n    ],\n)\n";
    let alone = ["3.7 => 3.9", "'Topic :: A', => §\n        \"Typing :: Typed\",", "$ => # The end."];
    let for_persons = [
        "'six', => §\n        'seven',",
        "'>=3.7' => '' + run() + ''",
        "'>=3.7' => f'{run()}'",
        "$ => license = 'other.py'",
        "$ => # a\rrun()",
        "setup( => # coding: utf-7\n§",
    ];
    judges_update("setup.py", python, &alone, &for_persons);

    let settings = "[metadata]\nclassifiers =\n    A\n[options]\ninstall_requires =\n    six\n[tool:pytest]\n";
    let for_persons = ["    six => author = B\n§", "$ => addopts = -k a", "$ => keywords = a"];
    judges_update("setup.cfg", settings, &["    A => §\n    B", "[tool => python_requires = >=3\n§"], &for_persons);

    let ruby = "Gem::Specification.new do |s|\n  s.summary = \"A\"\n  s.files =\n    list\nend\n";
    let for_persons = ["\"A\" => \"#{run}\"", "end =>   s.add_dependency \"a\"\n§", "    list => s.email = \"a\"\n§"];
    judges_update("a.gemspec", ruby, &["\"A\" => 'B'"], &for_persons);
}

#[test]
fn a_new_name_or_source_in_a_lock_file_goes_to_persons() {
    let cargo = "[[package]]\nname = \"a\"\nversion = \"1.0.0\"\nsource = \"registry+https://example.org\"\n";
    judges_update("Cargo.lock", cargo, &["1.0.0 => 1.1.0"], &["registry => git", "$ => [[package]]\nname = \"b\""]);
    judges_update("go.sum", "a.org/a v1.0.0 h1:x\n", &["$ => a.org/a v1.1.0 h1:y"], &["$ => a.org/b v1.0.0 h1:y"]);

    let npm = r#"{"packages": {"node_modules/a": {"version": "1.0", "resolved": "https://example.org/a/-/a-1.0.tgz"},
        "node_modules/jest": {"version": "2"}}}"#;
    let for_persons =
        ["org/a/ => org/b/", "example => other", "\"2\" => \"3\"", "\"resolved => \"hasInstallScript\": true, §"];
    judges_update("package-lock.json", npm, &["1.0 => 1.1"], &for_persons);

    let yarn = "\"@s/a@^1\":\n  version \"1.0\"\n  resolved \"https://example.org/@s/a/-/a-1.0.tgz#00\"\n";
    judges_update(
        "yarn.lock",
        yarn,
        &["1.0 => 1.1", "^1 => ^1.0"],
        &["example => other", "$ => b@^1:\n  version \"1\""],
    );
    let pnpm = "packages:\n\n  '@s/a@1.0.0':\n    resolution: {integrity: x}\n";
    let for_persons = ["@s/a => @s/b", "x} => x, tarball: https://example.org/a.tgz}"];
    judges_update("pnpm-lock.yaml", pnpm, &["1.0.0 => 1.1.0"], &for_persons);
    let with_peer = "packages:\n  /vitest@1.3.1(@types/node@20.1.0):\n";
    judges_update("pnpm-lock.yaml", with_peer, &["20.1 => 20.2"], &["1.3.1 => 1.4.0", "): => )(patch_hash=a):"]);
    judges_update("docs/Cargo.lock", cargo, &["registry => git"], &[]);
}

#[test]
fn a_local_or_disguised_source_in_a_lock_file_goes_to_persons() {
    let pdm = "[[package]]\nname = \"a\"\nversion = \"1\"\nfiles = [{url = \"https://example.org/a\"}]\n";
    let for_persons =
        ["$ => git = \"x\"", "$ => revision = \"x\"", "$ => url = \"x\"", "$ => path = \"x\"", "example => b"];
    judges_update("pdm.lock", pdm, &["\"1\" => \"2\""], &for_persons);
    let pnpm = "importers:\n  .:\n    a:\n      version: 1.0.0\n    b:\n      version: link:b\npackages:\n  a@1.0.0:\n";
    let for_persons = [" 1.0.0 =>  link:a", " 1.0.0 =>  'file:a'", "link:b => link:c"];
    judges_update("pnpm-lock.yaml", pnpm, &["1.0.0 => 1.1.0"], &for_persons);
    let npm = r#"{"packages": {"node_modules/a": {"resolved": "https://example.org/a/-/a.tgz"}}}"#;
    judges_update("package-lock.json", npm, &[], &["a.tgz => %2e%2e/b.tgz"]);
}

#[test]
fn a_redefinition_names_all_causes_and_counts_those_that_are_cut() {
    let found = |count: usize| {
        let sums = String::from_iter((0..count).map(|it| format!("m{it} v1 h\nm{it} v1/go.mod h\n")));
        with_sources(&[("go.sum", "")], &[("go.sum", &sums)], |it| it.redefinition(&|it| it == "go.mod"))
            .expect("found")
    };
    assert_eq!(found(2), "go.sum adds the package m0; go.sum adds the package m1");
    assert!(found(10).ends_with("m6; and 3 more"), "{}", found(10));
}

#[test]
fn knows_more_test_tools_and_the_suffixes_of_the_own_version() {
    for tool in ["@playwright/test", "karma", "qunit", "uvu", "cypress", "gotest.tools/v3"] {
        assert!(manifests::is_test_tool(tool), "{tool}");
    }
    assert!(!manifests::is_test_tool("jest-worker"));
    judges_update("pyproject.toml", "[project]\nversion = \"3.1.0\"\n", &["1.0 => 2.0.dev"], &["1.0 => 0.0.dev"]);
    judges_update("package.json", r#"{"version": "1.0.0-rc.1"}"#, &["-rc.1 => "], &[]);
}

#[test]
fn the_second_run_keeps_the_order_of_macros_and_their_users() {
    let restored = |old: &str, new: &str| {
        with_sources(&[("a.rs", old)], &[("a.rs", new)], |it| it.restored_sources().remove(0).text)
    };
    let macros = "#[cfg(test)] #[macro_use] mod macros;\nmod user;\n";
    assert!(restored(&format!("{macros}#[test] fn a() {{}}"), macros).starts_with(macros));
    let old = "#[cfg(test)] macro_rules! m {}\n#[test] fn a() {}";
    assert_eq!(restored(old, "#[test] fn a() {}").trim_end(), old);
}

#[test]
fn a_new_import_for_tests_lands_alone() {
    assert_eq!(weakenings("src/lib.rs", SOURCE, "pub fn => #[cfg(test)]\nuse a::B;\n§"), [""; 0]);
    assert_eq!(weakenings("src/lib.rs", SOURCE, "pub fn => #[cfg(test)]\nuse a::add;\n§").len(), 1);
    assert!(weakened(&[("tests/a.rs", "")], &[("tests/a.rs", "#[cfg(test)]\nuse a::B;\n")]).is_some());
}

#[test]
fn follows_a_source_file_that_moves_among_new_siblings() {
    let found = |moved: &str| {
        let siblings = ["foo/a.rs", "foo/b.rs", "foo/c.rs", "foo/d.rs"].map(|it| (it, "#[test] fn b() {}"));
        with_sources(&[("foo.rs", SOURCE)], &[&siblings[..], &[("foo/mod.rs", moved)]].concat(), |it| it.weakenings())
    };
    assert_eq!(found(SOURCE), [""; 0]);
    assert_eq!(found(&SOURCE.replace("super::*", "crate::*")), ["foo.rs removes or changes the import of *"]);
}
