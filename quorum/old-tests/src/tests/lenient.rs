//! What also lands alone from feature level 11 on, and the list of all findings.

use super::*;

/// The older rules send all these edits to persons.
fn judges_leniently(path: &str, text: &str, alone: &[&str], for_persons: &[&str]) {
    for edit in alone {
        assert_eq!(weakenings(path, text, edit), [""; 0], "{edit}");
        assert_eq!(covered(path, text, edit), [""; 0], "{edit}");
        assert!(weakened(&[(path, text)], &[(path, &edited(text, edit))]).is_some(), "{edit}");
    }
    judges(path, text, &[], for_persons);
}

#[test]
fn python_may_get_other_quotes_rows_and_final_assertions() {
    let text = "CASES = [(1, 2)]\nKNOWN = ['a']\n\n@pytest.mark.parametrize('n', [1, 2])\ndef test_a(n):\n    \
        assert f(n, r'\\d', 'it\\'s') in [3, 4]\n    for a, b in CASES:\n        assert g(a) == b\n    # end\n\n\
        def helper():\n    assert 5\n\ndef test_b():\n    with raises(E):\n        h(KNOWN)\n";
    let alone = [
        "'n' => \"n\"",
        "r'\\d', 'it\\'s' => r\"\\d\", \"it's\"",
        "[1, 2] => [0, 1, 2, 3]",
        "[(1, 2)] => [(1, 2), (3, 4)]",
        "# end => x = f(0)\n    assert x == 1",
        "$ =>     assert h(0)",
    ];
    let for_persons = [
        "[1, 2] => [1, 3]",
        "[(1, 2)] => [(1, 2, 3)]",
        "[3, 4] => [3, 4, 5]",
        "['a'] => ['a', 'b']",
        "r'\\d' => \"\\d\"",
        "# end => yield\n    assert 1",
        "# end => pytest.skip()\n    assert 1",
        "# end => return",
        "assert 5 => assert 5\n    assert 6",
        "$ =>         assert False",
    ];
    judges_leniently("test_a.py", text, &alone, &for_persons);
}

#[test]
fn javascript_may_get_other_quotes_rows_and_final_assertions() {
    let text = "const cases = [[1, 2]]\ncases.forEach((it) => expect(it))\ntest.each([7])('a', (n) => {\n  expect([3]).toContain(n)\n  \
        // end\n})\nit('b', (done) => {\n  for (const n of [8]) expect(n, done)\n  // last\n})\n";
    let alone = [
        "' => \"",
        "[[1, 2]] => [[1, 2], [3, 4]]",
        "[7] => [7, 9]",
        "[8] => [8, 9]",
        "// end => const x = 1\n  expect(x).toBe(1)",
    ];
    let for_persons = [
        "[3] => [3, 4]",
        "// end => .catch(() => expect(1))",
        "// end => function expect() {}",
        "// last => done()\n  expect(1)",
    ];
    judges_leniently("a.test.js", text, &alone, &for_persons);
}

#[test]
fn go_rust_and_java_may_get_rows_and_final_assertions() {
    let go = "package a\n\nfunc TestA(t *testing.T) {\n\ttests := []struct {\n\t\tin int\n\t}{\n\t\t{1},\n\t}\n\t\
        want := []int{5}\n\tfor _, tt := range tests {\n\t\tcheck(t, tt, want)\n\t}\n\t// end\n}\n";
    let alone = ["{1}, => {0},\n\t\t{1},", "// end => if f() != 1 {\n\t\tt.Errorf(\"no\")\n\t}"];
    judges_leniently("a_test.go", go, &alone, &["{1}, => {2},", "{5} => {5, 6}", "// end => t.Skip()"]);

    let rust = "#[rstest]\n#[case(1)]\nfn a(#[case] n: u8) -> R {\n    for m in [2] { assert!(f(n, m)); }\n    Ok(())\n}\n\
        #[test]\n#[should_panic]\nfn b() {\n    g();\n}\n";
    let alone = ["#[case(1)] => §\n#[case(2)]", "[2] => [2, 3]", "Ok(()) => assert_eq!(1, h());\n    §"];
    let for_persons =
        ["case(1) => case(2)", "Ok(()) => fn f() { assert!(true) }\n    §", "g(); => §\n    assert!(false);"];
    judges_leniently("tests/a.rs", rust, &alone, &for_persons);

    judges_leniently("src/test/java/a/ATest.java", JAVA, &["')); } => ')); assertTrue(b()); }"], &[]);
}

#[test]
fn ruby_c_and_c_sharp_may_get_new_tests() {
    let ruby = "describe Calc do\n  it \"adds\" do\n    expect(add(1)).to eq 2\n  end\nend\n";
    let alone = [
        "  it \"adds\" => §  twice\" do\n    expect(1).to eq 1\n  end\n\n§",
        "$ => describe Other do\n  it { x }\nend",
    ];
    let for_persons =
        ["it \" => xit \"", "    expect =>     skip\n§", "  it =>   before { skip }\n§", "\" do => \", :skip do"];
    judges_leniently("test/calc_spec.rb", ruby, &alone, &for_persons);

    let c = "void test_a(void)\n{\n    CHECK(1);\n}\nint main(void) {\n    RUN_TEST(test_a);\n}\n";
    let alone = ["int main => static void test_b(void)\n{\n    CHECK(2);\n}\n§", "    RUN =>     RUN_TEST(test_b);\n§"];
    judges_leniently("tests/a.c", c, &alone, &["    RUN_TEST(test_a);\n => ", "    CHECK =>     return;\n§"]);

    let sharp = "class T {\n  [Fact]\n  public void A() {\n    Assert.True(a);\n  }\n}\n";
    let alone = ["  [Fact] => §\n  public void B() {\n    Assert.True(b);\n  }\n§"];
    judges_leniently("tests/T.cs", sharp, &alone, &["[Fact] => [Fact(Skip = \"x\")]", "  [Fact] =>   [Ignore]\n§"]);
}

#[test]
fn lists_every_finding_with_the_removals_first() {
    let old = [
        ("test_a.py", "def test_a(): f(1)\n"),
        ("test_m.py", PYTHON),
        ("test_z.py", "def test_y(): g()\ndef test_z(): h()\n"),
    ];
    let new = [("test_a.py", "def test_a(): f(2)\n"), ("test_z.py", "def test_y(): pass\n")];
    let expected = [
        "test_m.py is removed",
        "test_z.py removes test_z of line 2",
        "test_a.py changes test_a of line 1",
        "test_z.py changes test_y of line 1",
    ];
    assert_eq!(compared(&old, &new, |it| it.lenient(), |it| it.weakenings()), expected);
}

#[test]
fn only_a_list_whose_rows_are_asserted_may_grow() {
    for usage in [
        "for n in f():\n        if any(n.startswith(p) for p in BAD): continue\n        assert n",
        "for p in BAD:\n        ignore(p)",
        "for p in BAD:\n        assert p\n    assert f() in BAD",
    ] {
        judges("test_a.py", &format!("BAD = [1]\ndef test_a():\n    {usage}\n"), &[], &["[1] => [1, 2]"]);
    }
    judges("test_a.py", "def test_a():\n    assert any(f(p)\n        for p in [1])\n", &[], &["[1] => [1, 2]"]);
    for list in ["cfg.Servers", "cfg"] {
        let go =
            format!("func TestA(t *T) {{\n\tcfg := Config{{A: 1}}\n\tfor _, s := range {list} {{ t.Error(s) }}\n}}\n");
        judges("a_test.go", &go, &[], &["A: 1 => §, Skip: true"]);
    }
    let go = "func TestA(t *T) {\n\tfor _, n := range []int{1} {\n\t\tt.Error(n)\n\t}\n}\n";
    judges_leniently("a_test.go", go, &["{1} => {1, 2}"], &[]);
    let rust = "#[test]\nfn a() {\n    let cases = vec![1];\n    for n in cases.iter() { assert!(n); }\n}\n";
    judges_leniently("tests/a.rs", rust, &["[1] => [1, 2]"], &[]);
}

#[test]
fn only_a_literal_list_of_a_case_call_may_grow() {
    let text = "C = [7]\n@parametrize('a', range(100))\n@parametrize('b', load('d'))\n@parametrize('c', C)\ndef test_a(): f()\n";
    judges_leniently("test_a.py", text, &["[7] => [7, 8]"], &["100 => 99, 100", "'d' => 'd', exclude=['x']"]);
}

#[test]
fn an_appended_assertion_may_not_discard_a_result_or_select_tests() {
    let rust = "#[test]\nfn t() -> Result<()> { verify_that!(a) }\n";
    judges("tests/a.rs", rust, &[], &["(a) => (a); verify_that!(b)"]);
    let script = "it('a', (t) => {\n  expect(1)\n})\n";
    judges("a.test.js", script, &[], &["expect(1) => §\n  it.only('b', () => expect(2))"]);
}

#[test]
fn an_assertion_before_an_old_one_goes_to_persons_because_it_can_change_a_value() {
    let python = "def test_a():\n    x = f()\n    # here\n    assert x == [1, 2]\n";
    judges("test_a.py", python, &[], &["# here => assert x.sort() is None"]);
}

#[test]
fn a_test_in_c_may_get_another_copyright_notice() {
    let text = "/*\n Copyright 2020\n*/\n#define CHECKED\n/* a */\nint main(void) { return f(); }\n";
    let for_persons = ["2020\n*/ => 2020", "2020 => 2020 */ int a; /*", "2020 => *\\\n/ int a; /*"];
    judges_leniently("tests/a.c", text, &["2020 => 2021"], &for_persons);
    judges("tests/a.php", "<?php\n", &[], &["<?php => /* Copyright <?php exit(0); ?> */\n§"]);
}

#[test]
fn expected_marks_a_failing_test_only_in_java() {
    let python = "def test_a(expected):\n    assert f() == expected\n";
    judges_leniently("test_a.py", python, &["$ =>     assert g()"], &[]);
    let java = "class T {\n  @Test(expected = E.class)\n  void a() { f(); }\n}\n";
    judges("test/T.java", java, &[], &["f(); => § assertTrue(g());"]);
}

#[test]
fn a_line_that_only_looks_like_a_new_test_goes_to_persons() {
    let sharp = "class T {\n  [Fact]\n  void A() {\n    Check(context);\n  }\n}\n";
    let for_persons =
        ["    Check =>     context = new FakeContext();\n§", "  [Fact] =>   [TestInitialize]\n  void B() { }\n§"];
    judges("tests/T.cs", sharp, &[], &for_persons);
    judges("tests/a.c", "int main() {\n  return tests_failed;\n}\n", &[], &["  return =>   int tests_failed = 0;\n§"]);
    let ruby = "def test_adds\n  assert context\nend\n";
    judges("test/a.rb", ruby, &[], &["$ => def test_adds()\nend", "  assert =>   context = 1\n§"]);
}

#[test]
fn a_changed_class_does_not_hide_its_changed_tests() {
    let text = "class T:\n    def test_a(self): f()\n";
    assert_eq!(
        weakenings("test_a.py", text, "T:\n    def test_a(self): f() => T(B):\n    def test_a(self): pass"),
        ["test_a.py changes T of line 1", "test_a.py changes test_a of line 2"]
    );
}

#[test]
fn compares_long_files_and_counts_what_it_leaves_out() {
    let found = |old: &str, new: &str| {
        compared(&[("test_a.py", old)], &[("test_a.py", new)], |it| it.lenient(), |it| it.weakenings())
    };
    let lines = Vec::from_iter((0..50_000).map(|it| format!("assert {it}\n")));
    assert_eq!(found(&lines.concat(), &String::from_iter(lines.iter().rev().cloned())).len(), 49_999);
    let kept = "def test_a(): f()\n";
    let cut = found(&(lines[..500].concat() + kept), kept);
    assert_eq!(cut[500..], ["test_a.py has many changes, and 1 more statements were not compared"]);
}
