//! Build files, packages, CI definitions and the settings of agents, compared as runners and verifiers do.

use redlatch_old_tests::{Criteria, TestFiles, is_guarded};

const DEFINING: Criteria<'static> =
    Criteria { is_test: &|_| false, is_defining: &|_| true, reads_sources: true, has_level12_rules: true };
const OTHER: Criteria<'static> = Criteria { is_defining: &|_| false, ..DEFINING };

/// Compares two texts of a file. An empty text stands for a missing file.
fn compared<T>(criteria: Criteria<'_>, path: &str, texts: [&str; 2], ask: impl FnOnce(&TestFiles<'_>) -> T) -> T {
    let listing = |id: usize| if texts[id].is_empty() { String::new() } else { format!("100644 blob {id}\t{path}\0") };
    let [old, new] = [0, 1].map(listing);
    let mut files = criteria.files(old.as_bytes(), new.as_bytes()).expect("well formed");
    while let Some(id) = files.next_blob() {
        files.supply(id, texts[usize::from(id == "1")].as_bytes());
    }
    ask(&files)
}

/// An edit is `old => new`. `$` as the old text appends, and `§` in the new text is the old one.
fn edited(text: &str, edit: &str) -> String {
    let (old, new) = edit.split_once(" => ").expect("an edit");
    let edited = if old == "$" { format!("{text}{new}\n") } else { text.replace(old, &new.replace('§', old)) };
    assert_ne!(edited, text, "{edit}");
    edited
}

fn guards(path: &str, text: &str, alone: &[&str], for_persons: &[&str]) {
    assert!(is_guarded(path), "{path}");
    for (edits, is_for_persons) in [(alone, false), (for_persons, true)] {
        for edit in edits {
            let texts = [text, &edited(text, edit)];
            let found = compared(OTHER, path, texts, |it| it.guarded());
            assert_eq!(found.is_some(), is_for_persons, "{path}: {edit}: {found:?}");
            assert_eq!(compared(Criteria { has_level12_rules: false, ..OTHER }, path, texts, |it| it.guarded()), None);
        }
    }
}

/// Only the rule of feature level 12 lets the edits in `alone` pass.
fn builds(path: &str, text: &str, alone: &[&str], for_persons: &[&str]) {
    let ask = |it: &TestFiles<'_>| (it.redefinition(&|_| true).is_some(), it.build_files(), it.guarded());
    for (edits, expected) in [(alone, (false, vec![path.to_owned()], None)), (for_persons, (true, Vec::new(), None))] {
        for edit in edits {
            let texts = [text, &edited(text, edit)];
            assert_eq!(compared(DEFINING, path, texts, ask), expected, "{path}: {edit}");
            let before = compared(Criteria { has_level12_rules: false, ..DEFINING }, path, texts, ask);
            assert_eq!(before, (true, Vec::new(), None), "{path}: {edit}");
        }
    }
}

#[test]
fn every_change_of_the_settings_of_agents_goes_to_persons() {
    let paths = "AGENTS.md a/claude.MD GEMINI.md .mcp.json .claude/settings.local.json a/.cursor/rules/a.mdc .claude \
        .cursorrules .codex/config.toml .gemini/settings.json .github/copilot-instructions.md .github/prompts/a.md \
        skills/a/SKILL.md";
    for path in paths.split(' ') {
        guards(path, "# a\n", &[], &["a => b", "# a\n => "]);
    }
    for path in ["README.md", "src/agents.rs", ".github/CODEOWNERS", "manual/requirements.md", "Makefile", "action.py"]
    {
        assert!(!is_guarded(path), "{path}");
    }
}

#[test]
fn a_workflow_may_only_raise_its_languages_and_actions() {
    let workflow = "on: push # always\njobs:\n  test:\n    timeout-minutes: 10\n    strategy:\n      matrix:\n        \
        python-version: [\"3.9\", '3.10']\n        node:\n        - 18\n        - 20\n    steps:\n    \
        - uses: a1/b@v3\n    - uses: c/d@0123abc # v1.2.0\n      with:\n        go-version: 1.21.x\n    \
        - run: |\n        # one\n        \
        python: 3.1\n    - run: make\n        test\n    - name: \"a # b\"\n";
    let alone = [
        "always => ever",
        "jobs: => # The jobs.\n\n§",
        "@v3 => @v4.1.0",
        "0123abc # v1.2.0 => 4567def # v1.10.0",
        "1.21.x => 1.22.x",
        "'3.10' => §, pypy3.11",
        "\"3.9\", '3.10' => '3.10', '3.11'",
        "\"3.9\",  => ",
        "- 20 => §\n        - 22",
        "        - 18\n => ",
    ];
    let for_persons = [
        "@v3 => @v2",
        "@v3 => @main",
        "a1/b@v3 => a2/b@v4",
        "c/d@0123abc # v1.2.0 => e/d@4567def # v1.3.0",
        "0123abc => 4567def",
        "0123abc # v1.2.0 => 4567def",
        "minutes: 10 => minutes: 20",
        "1.21.x => 1.20.x",
        "'3.10' => §, '${{ secrets.A }}'",
        "\"3.9\", '3.10' => ",
        "- 20 => §\n        - 22\n        - 24",
        "# one => # ${{ github.head_ref }}",
        "python: 3.1 => python: 3.2",
        "make\n => make\n\n",
        "a # b => a # c",
        "always => a\renv: b",
        "$ =>     - run: curl",
    ];
    guards(".github/workflows/ci.yml", workflow, &alone, &for_persons);
    guards("a/action.yml", "a: \"b\n# c\n\"\n", &[], &["# c => # d"]);
    guards(".gitlab-ci.yml", "image: python:3.9-slim\n", &["3.9 => 3.12"], &["python => a/python", "slim => fat"]);
    let hooks = "repos:\n- repo: https://example.org/a\n  rev: v1.0\n";
    guards(".pre-commit-config.yaml", hooks, &["v1.0 => v1.1"], &["org/a => org/b", "v1.0 => main"]);
    for path in ["Jenkinsfile", "renovate.json", ".github/dependabot.yml", ".github/actions/a/run.sh"] {
        guards(path, "version: 1\n", &[], &["1 => 2", "version: 1\n => "]);
    }
}

#[test]
fn a_requirement_may_rise_or_go() {
    let text = "--index-url https://example.org\nsix==1.1 \\\n  --hash=sha256:aa\nA_b ; os_name == 'a' # why\nc2>=1\n";
    let alone = ["1.1 \\\n  --hash=sha256:aa => 1.2 --hash=sha256:bb", "c2>=1\n => ", "why => so", "A_b => a-b>=2"];
    let for_persons = [
        "$ => seven",
        "c2 => c3",
        "c2 => c2[all]",
        "1.1 => 1.0",
        ":aa => :bb",
        ">=1 =>  @ https://example.org/c.whl",
        "example => other",
        "--index-url https://example.org\n => ",
        "$ => -r other.list",
        "$ => # a \\\nseven",
    ];
    for path in ["requirements.txt", "requirements/dev.in", "ci/constraints-3.txt"] {
        guards(path, text, &alone, &for_persons);
    }
    let found = compared(OTHER, "requirements.txt", ["", "six\n"], |it| it.guarded());
    assert_eq!(found.as_deref(), Some("requirements.txt adds the package six"));
}

#[test]
fn manifests_and_lock_files_are_judged_although_they_define_no_check() {
    let npm = r#"{"scripts": {"a": "b"}, "dependencies": {"c": "^1.0"}}"#;
    guards("web/package.json", npm, &["1.0 => 1.1"], &["\"b\" => \"d\"", "\"c\" => \"d\"", &format!("{npm} => ")]);
    guards("go.sum", "a v1 h\n", &["v1 => v2"], &["$ => b v1 h"]);
    let gems = "GEM\n  remote: https://example.org/\n  specs:\n    a (1.0)\n      b (>= 1)\n";
    guards("Gemfile.lock", gems, &["1.0 => 1.1"], &["$ =>     c (1)", "example => other", "$ =>   remote: a"]);
    guards("Pipfile.lock", r#"{"default": {"b": {"version": "==1"}}}"#, &["1 => 2"], &["\"b => \"c", "version => git"]);
    let php = r#"{"packages": [{"name": "b", "version": "1", "dist": {"url": "https://example.org/0a"}}]}"#;
    guards("composer.lock", php, &["0a => 1b"], &["example => other", "\"b => \"c"]);
    guards("composer.json", r#"{"require": {"a/b": "^1.0"}}"#, &["1.0 => 2.0"], &["a/b => a/c"]);
    guards("mix.lock", "a 1\n", &[], &["1 => 2"]);
    guards("pubspec.yaml", "version: 1.0.0\n", &["1.0.0 => 1.1.0"], &["$ => dependencies:"]);
    let project = "<Project><PackageReference Include=\"A\" Version=\"1.0\" /></Project>";
    guards("a.csproj", project, &["1.0 => 1.1"], &["\"A => \"B"]);
}

#[test]
fn a_new_package_is_reported_once_and_in_a_short_sentence() {
    let criteria = Criteria { is_defining: &|it| it == "go.mod", ..DEFINING };
    let texts = ["a v1 h\n", "b v1 h\n"];
    assert_eq!(compared(criteria, "go.sum", texts, |it| it.guarded()), None);
    assert!(compared(Criteria { reads_sources: false, ..criteria }, "go.sum", texts, |it| it.guarded()).is_some());
    let names = String::from_iter((0..9).map(|it| format!("{}{it} v1 h\n", "ä".repeat(200))));
    let found = compared(OTHER, &format!("{}/go.sum", "ä".repeat(200)), ["a v1 h\n", &names], |it| it.guarded());
    assert!(found.is_some_and(|it| it.len() <= 240 && it.ends_with("; and 8 more")));
}

#[test]
fn reads_only_what_a_rule_needs() {
    let changed = ["README.md".to_owned(), "src/a.c".to_owned()];
    assert!(!OTHER.compares_definition(&changed) && !OTHER.compares_guarded(&changed));
    assert!(DEFINING.compares_definition(&changed));
    assert!(!Criteria { has_level12_rules: false, ..DEFINING }.compares_definition(&changed));
    let listing = b"100644 blob 1\tAGENTS.md\x00100644 blob 2\ta.c\0";
    assert_eq!(OTHER.files(b"", listing).expect("well formed").next_blob(), None);
}

#[test]
fn cmake_meson_and_make_may_change_versions_and_comments() {
    let cmake = "cmake_minimum_required(VERSION 3.5)\nproject(a VERSION 1.2.3 DESCRIPTION \"A\")\n\
        set(A_VERSION_PATCH 3)\nadd_definitions(-DB_VERSION=4 -O2)\n\
        if(B_VERSION VERSION_LESS 2.0)\nadd_test(t t)\nendif()\n";
    let alone =
        ["3.5 => 3.10", "1.2.3 => 1.3.0", "\"A\" => \"B c\"", "PATCH 3 => PATCH 0", "(t t) =>  (t\n  t) # It's t."];
    let for_persons = [
        "3.5 => 3.4",
        "=4 => =5",
        "O2 => O3",
        "2.0 => 3.0",
        "add_test => # §",
        "add_test(t t) => #[[\n§\n#]]",
        "\"A\" => \"${B}\"",
        "(t t) => (tt)",
    ];
    builds("CMakeLists.txt", cmake, &alone, &for_persons);
    let meson = "project('a', 'c', version : '1.0', meson_version: '>=0.50', default_options: ['warning_level=2'])\n";
    builds("meson.build", meson, &["1.0 => 1.1", "0.50 => 0.60", ", version => ,\n  version"], &["=2 => =3"]);
    let make = "VERSION := 1.2\nLIMIT = 5\ntest: a\n\t./a \\\n\t  --all\n";
    let for_persons =
        ["= 5 => = 6", "test: => # a \\\n§", "\t  --all => # a\n§", "$ => \t# $(shell a)", "1.2 => 1.3 $(shell a)"];
    builds("Makefile", make, &["1.2 => 1.10", "test: => \n# Runs it.\n§"], &for_persons);
    builds("ci/run", "VERSION=1.2\ntimeout 5 a\n", &["1.2 => 1.3"], &["5 => 6", "$ => # a"]);
}

#[test]
fn maven_and_gradle_may_raise_all_versions_but_those_of_test_tools() {
    let pom = "<?xml version=\"1.0\"?>\n<project><version>1.1-SNAPSHOT</version><name>A</name><dependencies>\n\
        <dependency><artifactId>b</artifactId><version>2.0</version></dependency>\n\
        <dependency><artifactId>junit</artifactId><version>4.0</version></dependency></dependencies></project>\n";
    let alone = ["-SNAPSHOT => ", "2.0 => 2.1", "<name>A</name> => <!-- a -->\n<url>b</url>"];
    let for_persons =
        ["4.0 => 4.1", ">b< => >c<", "2.0 => 2.1-SNAPSHOT", "</name> => §<build/>", "<name> => <name a='>'>"];
    builds("pom.xml", pom, &alone, &for_persons);
    let gradle = "version = '1.0'\ndependencies {\n  api 'a:b2:1.5'\n  testImplementation 'junit:junit:4.1'\n}\n";
    let for_persons = ["4.1 => 4.2", "b2 => b3", "api => // §", "$ => // \\u000a run()"];
    builds("build.gradle", gradle, &["'1.0' => \"1.1-rc1\"", "1.5 => 1.6", "$ => /* a\nb */ // c"], &for_persons);
}

#[test]
fn python_and_ruby_may_raise_versions_and_change_their_layout() {
    let setup = "if a:\n    b()\nsetup(\n    version='1.0',\n    install_requires=['six>=1.1', 'pytest>=3'],\n)\n";
    let alone = ["1.0 => 1.1.dev0", "1.1 => 1.2", "' => \"", "b() => b()  # It's b."];
    builds("setup.py", setup, &alone, &["=3 => =4", "six => seven", "setup( =>     §", "if a => # coding: utf-7\n§"]);
    builds("setup.cfg", "[metadata]\nversion = 1.0\n", &["1.0 => 1.1\nauthor = A"], &["1.0 => attr: a.b"]);
    let tox = "[tox]\nenvlist = py{38,39}, lint\n[testenv]\ndeps =\n  twine==4.0\n  pytest==7\ncommands = a --min=90\n";
    builds("tox.ini", tox, &["39 => 39,310", "38, => ", "4.0 => 5.0"], &[", lint => ", "==7 => ==8", "90 => 91"]);
    let gems = "gem 'a', '~> 1.0'\ngem 'rspec', '3.0'\ngem 'b' if RUBY_VERSION >= '2.1'\nc = <<A\n# d\nA\n";
    let alone = ["1.0 => 1.1", "gem 'a' => # frozen_string_literal: true\n\ngem \"a\""];
    builds("Gemfile", gems, &alone, &["3.0 => 3.1", "2.1 => 9.1", "'a' => 'e'", "# d => # e"]);
    builds("a.gemspec", "s.version   = '1.0'\n", &["   = '1.0' =>  = \"1.1\"\ns.email = 'a'"], &["'1.0' => `a`"]);
}

#[test]
fn documents_and_go_may_raise_the_version_of_their_language() {
    let python = "[project]\nversion = \"1\"\n[tool.ruff]\ntarget-version = \"py38\"\n[tool.a]\nfail_under = \"90\"\n";
    let both =
        "\"1\"\n[tool.ruff]\ntarget-version = \"py38 => \"2\"\nreadme = \"a\"\n[tool.ruff]\ntarget-version = \"py39";
    builds("pyproject.toml", python, &["py38 => py310", both], &["py38 => py37", "90 => 91"]);
    builds("Cargo.toml", "[package]\nedition = \"2018\"\n", &["2018 => 2021"], &["$ => autotests = false"]);
    builds("tsconfig.json", r#"{"files": ["a"]}"#, &[": => :\n"], &["\"a\" => "]);
    builds(
        "go.mod",
        "module m\n\ngo 1.19\n",
        &["1.19 => 1.21.0\ntoolchain go1.22.1"],
        &["1.19 => 1.18", "go 1.19 => "],
    );
    builds("go.mod", "module m\n", &["$ => go 1.16"], &["$ => require a v1.0.0"]);
    builds(".python-version", "3.9\n", &["3.9 => 3.12"], &["3.9 => ./python"]);
    let texts = ["[dependencies]\na = \"1\"\n", "[dependencies]\na = \"2\"\n"];
    assert_eq!(compared(DEFINING, "Cargo.toml", texts, |it| it.build_files()), [""; 0], "needs no further run");
}

#[test]
fn persons_read_the_name_of_a_new_package_from_level_12_on() {
    let texts = [r#"{"dependencies": {}}"#, r#"{"dependencies": {"left-pad": "1"}}"#];
    let names_it = |found: Option<String>| found.is_some_and(|it| it.ends_with("adds the package left-pad"));
    let redefinition = |criteria| compared(criteria, "package.json", texts, |it| it.redefinition(&|_| true));
    assert!(names_it(redefinition(DEFINING)));
    assert!(names_it(compared(OTHER, "package.json", texts, |it| it.guarded())));
    assert!(!names_it(redefinition(Criteria { has_level12_rules: false, ..DEFINING })));
}
