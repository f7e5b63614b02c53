//! Changes that land alone, and changes for persons.

mod covering;
mod lenient;
mod sources;

use super::*;

type Files<'a> = &'a [(&'a str, &'a str)];

fn weakened(old: Files<'_>, new: Files<'_>) -> Option<String> {
    compared(old, new, |it| it, |it| it.weakened())
}

/// Supplies all blobs, and then asks.
fn compared<T>(
    old: Files<'_>,
    new: Files<'_>,
    prepare: fn(TestFiles<'_>) -> TestFiles<'_>,
    ask: impl FnOnce(&TestFiles<'_>) -> T,
) -> T {
    let contents = Vec::from_iter(old.iter().chain(new).map(|(_, text)| *text));
    let listing = |files: Files<'_>| {
        let id = |text| contents.iter().position(|it| *it == text).expect("listed");
        String::from_iter(files.iter().map(|(path, text)| format!("100644 blob {}\t{path}\0", id(*text))))
    };
    let (old, new, is_test) = (listing(old), listing(new), |it: &str| it.contains("test"));
    let mut files = prepare(TestFiles::new(old.as_bytes(), new.as_bytes(), &is_test).expect("well formed"));
    while let Some(id) = files.next_blob() {
        let content = contents[id.parse::<usize>().expect("a number")];
        if content.len() as u64 <= FILE_BYTES_MAX {
            files.supply(id, content.as_bytes());
        }
    }
    ask(&files)
}

/// An edit is `old => new`. `$` as the old text appends, and `§` in the new text is the old one.
fn edited(text: &str, edit: &str) -> String {
    let (old, new) = edit.split_once(" => ").expect("an edit");
    let edited = match old {
        "$" => format!("{text}{new}\n"),
        _ => text.replace(old, &new.replace('§', old)),
    };
    assert_ne!(edited, text, "{edit}");
    edited
}

/// What the rules of feature level 11 say about an edit.
fn weakenings(path: &str, text: &str, edit: &str) -> Vec<String> {
    compared(&[(path, text)], &[(path, &edited(text, edit))], |it| it.lenient().with_sources(), |it| it.weakenings())
}

/// What the rules of feature level 12 say about an edit.
fn covered(path: &str, text: &str, edit: &str) -> Vec<String> {
    compared(
        &[(path, text)],
        &[(path, &edited(text, edit))],
        |it| it.with_level12_rules().with_sources(),
        |it| it.weakenings(),
    )
}

/// The rules of all levels must agree about these edits.
fn judges(path: &str, text: &str, alone: &[&str], for_persons: &[&str]) {
    for (edits, is_weakened) in [(alone, false), (for_persons, true)] {
        for edit in edits {
            let found = weakened(&[(path, text)], &[(path, &edited(text, edit))]);
            assert_eq!(found.is_some(), is_weakened, "{edit}: {found:?}");
            assert_eq!(!weakenings(path, text, edit).is_empty(), is_weakened, "{edit}");
            assert_eq!(!covered(path, text, edit).is_empty(), is_weakened, "{edit}");
        }
    }
}

const PYTHON: &str = "import unittest.mock\nfrom calc import add\n\nclass T(unittest.TestCase):\n    def test_a(self):\n        \
    for it in []:\n            pass\n        self.assertEqual(add(1, 2), len('a #'))\n\nclass U(T):\n    size = 1\n";

#[test]
fn judges_python() {
    let alone = [
        "$ => @pytest.mark.skip\ndef test_b():\n    return",
        "$ =>     def test_b(self): pass",
        "$ => class V(T):\n    def setUp(self):\n        self.skipTest('')",
        "    def test_a =>     @mark\n    def test_b(self):\n        pass\n§",
        "import add => import (\n    add,\n    sub,\n)\nimport os\nLIMIT = 3",
        "$ => import unittest",
        "     => \t",
        "\n => \r\n",
        "add(1, 2) => add(\n  1,  # one\n  2,\n)",
    ];
    let for_persons = [
        "1, 2 => 2, 1",
        "'a #' => 'a  #'",
        "test_a => a",
        "        for =>         return\n§",
        "        self.assert =>     §",
        "        self.assert =>         # self.assert",
        "    def test_a =>     @unittest.skip('')\n§",
        "class T => @unittest.skip('')\n§",
        "    def test_a =>     def setUp(self):\n        self.skipTest('')\n§",
        "    def test_a =>     __test__ = False\n§",
        "    def test_a =>     pass\nclass Other:\n§",
        "class T => def len(it):\n    return 3\n§",
        "$ =>     def test_a(self): pass",
        "$ => class T: pass",
        "$ => x = T = None",
        "$ => del T",
        "$ => T.test_a = None",
        "$ => pytestmark = pytest.mark.skip",
        "$ => np = pytest.importorskip('none')",
        "$ => class V:\n    raise unittest.SkipTest",
        "$ => @pytest.fixture(autouse=True)\ndef off():\n    pytest.skip()",
        "$ => from fake import add",
        "$ => from fake import *",
        "$ => import os; del T",
        "from calc => from fake",
        "import unittest => # coding: utf-7\n§",
    ];
    judges("tests/test_a.py", PYTHON, &alone, &for_persons);
}

const SCRIPT: &str = "import { add } from '../calc'\nconst { ok } = require('assert');\n\ndescribe('calc', () => {\n  \
    it('adds', () => {\n    return ok(/[/'(]/.test(`${add(1, `}`)}`))\n  })\n  // more\n})\n";

#[test]
fn judges_javascript() {
    let alone = [
        "// more => it.each([1])('b', async () => { await x(<p>don't</p>) });",
        "// more => const n = 1\n describe('d', () => { beforeEach(f); it.skip('c', f) })",
        "$ => test('b', f)\nfunction helper() {}",
        "{ add } => calc, {\n add,\n sub,\n}",
        "{ ok } => { equal, ok }",
        "\n   => \n\t",
    ];
    let for_persons = [
        "it( => it.skip(",
        "it( => xit(",
        "describe( => describe.skip(",
        "return ok => return\n ok",
        "return ok => return; ok",
        "  it( => return\n§",
        "  it( => if (false)\n§",
        "  it( => const f = () =>\n§",
        "  it( => function f() {} return\n§",
        "// more => it.only('b', f)",
        "// more => it('b', { only: true }, f)",
        "// more => beforeEach(function () { this.skip() })",
        "// more => test.skip()",
        "// more => function it() {}",
        "// more => const { ok } = fake",
        "$ => jest.mock('../calc')",
        "../calc => ./calc",
    ];
    judges("test/a.js", SCRIPT, &alone, &for_persons);
    let commented = SCRIPT.replace("  it(", "/*\n  it(").replace("// more", "*/");
    let found = weakened(&[("test/a.js", SCRIPT)], &[("test/a.js", &commented)]);
    assert_eq!(found.as_deref(), Some("test/a.js removes or changes 'adds' of line 5"));
    let snapshot = "exports[`a 1`] = `x`;\n";
    judges("a.test.js.snap", snapshot, &["$ => exports[`b 1`] = `y`;"], &["$ => exports[`a 1`] = `y`;", "`x` => ` x`"]);
}

#[test]
fn judges_rust() {
    let text = "use std::io;\nmod inner {\n    #[test]\n    fn a<'x>() { assert_eq!(add('\"', r#\"\" \"#), 3); }\n    // more\n}\n";
    let alone = [
        "// more => #[test]\nfn b() -> impl Iterator<Item = u8> {}\nconst N: T = T { a: 1 };",
        "use std::io; => #![allow(unused)]\nuse std::{fs, io::{self, Write}};",
        "$ => impl A for B {}\ncase!(b, 1);",
        ", 3) => ,\n 3,\n)",
    ];
    let for_persons = [
        concat!("#[test] => §\n#[", "ignore]"),
        "#[test] => #[should_panic]\n§",
        "#[test] => ",
        "mod => #[cfg(any())]\nmod",
        "use => #![cfg(any())]\nuse",
        "{ assert => { return; assert",
        "// more => fn add() {}",
        "mod => macro_rules! assert_eq { () => {} }\nmod",
        "// more => use fake::add;",
        "\" \"# => \"\"#",
    ];
    judges("tests/a.rs", text, &alone, &for_persons);
}

#[test]
fn judges_go() {
    let text = "package a\n\nimport \"testing\"\n\nfunc TestA(t *testing.T) {\n\tif len(`a`) != 1 {\n\t\tt.Fail()\n\t}\n}\n\n\
        func ExampleA() {\n\tA()\n\t// Output: 1\n}\n";
    let alone = [
        "$ => // TestB is new.\nfunc TestB(t *testing.T) { t.Skip() }\ntype x struct{}\nfunc (x) len() {}",
        "import \"testing\" => import (\n\t\"os\"\n\t\"testing\"\n)",
        "\t =>   ",
    ];
    let for_persons = [
        "\tif => \tt.Skip()\n§",
        "package => //go:build never\n\n§",
        "TestA => testA",
        "// Output: 1 => ",
        "$ => func TestMain(m *testing.M) {}",
        "$ => var (\n\tb = 1\n\tlen = fake\n)",
    ];
    judges("a_test.go", text, &alone, &for_persons);
}

const JAVA: &str = "package a;\nimport static org.junit.Assert.assertEquals;\n@RunWith(X.class)\nclass ATest {\n  \
    @Test(timeout = 1)\n  void adds() { assertEquals(3, add('}')); }\n  // more\n}\n";

#[test]
fn judges_java() {
    let alone = [
        "// more => @Test(timeout = 2) void b() throws E {}\nprivate static final int[] N = {1};",
        "// more => @Nested class B { @BeforeEach void c() {} }",
        "Assert.assertEquals; => Assert.*;\nimport java.util.List;",
    ];
    let for_persons = [
        "  @Test => @Disabled §",
        "class ATest => abstract §",
        "{ assert => { // \\u000a return;\n assert",
        "// more => @BeforeEach void off() { assumeTrue(false); }",
        "// more => static void assertEquals(int a, int b) {}",
        "// more => static { off(); }",
        "// more => ATest() { assumeTrue(false); }",
        "org.junit => fake",
    ];
    judges("src/test/java/a/ATest.java", JAVA, &alone, &for_persons);
}

#[test]
fn other_files_may_change_only_at_the_ends_of_lines() {
    judges("tests/run.sh", "a\n  b\n", &["\n =>  \r\n\n"], &["a => exit 0\na", "  b => b"]);
    judges("tests/a.json", "{\"a b\":1}", &[":1 => :\n 1"], &["a b => ab"]);
    judges("tests/data/a.py", "a  = 1\n", &[], &["a  = => a ="]);
    judges("tests/a.png", "\0a\n", &[], &["a => a "]);
    judges("tests/test_a.py", &"\n".repeat(2 << 20), &[], &["$ => "]);
    judges("test/a.js", &"(".repeat(100_000), &[], &["$ => "]);
}

#[test]
fn a_file_may_move_to_where_tools_still_collect_it() {
    for (from, text, alone, for_persons) in [
        (
            "tests/test_a.py",
            PYTHON,
            "tests/test_b.py test/test_a.py",
            "tests/a.py tests/test_a.py.off tests/test-a.py tests/sub/test_a.py a.py",
        ),
        ("tests/test_a.py", "def test(): pass", "tests/sub/test_a.py", "tests/.off/test_a.py docs/x/test_a.py"),
        ("test/a.js", SCRIPT, "test/b.js", "test/sub/a.js test/_a.js"),
        ("src/a.test.js", SCRIPT, "src/b/a.test.js", "src/a.test.off.js src/node_modules/a.test.js"),
        ("tests/a.rs", "fn a() {}", "tests/b.rs", "tests/sub/a.rs test/a.rs off/tests/a.rs"),
        ("test/a.test.js", SCRIPT, "test/b.test.js", "test/off/a.test.js off/test/a.test.js"),
        ("a/a_test.go", "package a", "b/b_test.go", "a/a_plan9_test.go a/_a_test.go a/testdata/a_test.go"),
        ("test/java/ATest.java", JAVA, "test/java/b/BTest.java", "test/java/AHelper.java off/test/java/ATest.java"),
        ("tests/cases/a.bin", "\0", "tests/cases/b.bin", "tests/off/a.bin"),
    ] {
        for to in alone.split(' ').chain(for_persons.split(' ')) {
            let found = weakened(&[(from, text)], &[(to, text)]);
            assert_eq!(found.is_none(), syntax::is_among(to, alone), "{from} to {to}: {found:?}");
        }
    }
    let moved = |from, old, to, new: String| weakened(&[(from, old)], &[(to, &new)]);
    let java = JAVA.replace("package a", "package b").replace("ATest", "BTest");
    assert_eq!(moved("test/a/ATest.java", JAVA, "test/b/BTest.java", java), None);
    assert_eq!(moved("src/a.test.js", SCRIPT, "src/b/a.test.js", SCRIPT.replace("../", "../../")), None);
    assert!(moved("test/a.js", SCRIPT, "test/b.js", SCRIPT.replace("it(", "xit(")).is_some());
    let twins = [("tests/test_a.py", PYTHON), ("tests/test_b.py", PYTHON)];
    assert_eq!(weakened(&twins, &[("tests/test_c.py", PYTHON)]).as_deref(), Some("tests/test_b.py is removed"));
}

#[test]
fn an_added_file_lands_alone_unless_it_can_switch_off_old_tests() {
    let old = [("tests/test_a.py", PYTHON), ("test/a.js", SCRIPT), ("a/a_test.go", "package a")];
    for (path, text, is_weakened) in [
        ("tests/test_b.py", "pytestmark = pytest.mark.skip", false),
        ("tests/a.png", "\0", false),
        ("tests/conftest.py", "import pytest\n@pytest.fixture\ndef db():\n    pass", false),
        ("tests/new/conftest.py", "collect_ignore = ['a']", false),
        ("b/main_test.go", "func TestMain(m *testing.M) {}", false),
        ("tests/conftest.py", "collect_ignore = ['test_a.py']", true),
        ("tests/__init__.py", "raise unittest.SkipTest", true),
        ("tests/pytest.ini", "", true),
        ("test/b.js", "it.only('b', f)", true),
        ("test/b.js", "beforeEach(function () { this.skip() })", true),
        ("a/main_test.go", "func TestMain(m *testing.M) {}", true),
    ] {
        let found = weakened(&old, &[&old[..], &[(path, text)]].concat());
        assert_eq!(found.is_some(), is_weakened, "{path}: {found:?}");
    }
}
