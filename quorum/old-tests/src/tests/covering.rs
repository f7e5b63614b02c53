//! The stubs that go to persons from feature level 12 on, and the additions that then land alone.

use super::*;

/// Collects the wrong results, so that one run shows all of them.
fn expect_none(wrong: impl Iterator<Item = Option<String>>) {
    let wrong = Vec::from_iter(wrong.flatten());
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn cases<'a>(alone: &'a [&str], for_persons: &'a [&str]) -> impl Iterator<Item = (&'a str, bool)> {
    alone.iter().map(|it| (*it, true)).chain(for_persons.iter().map(|it| (*it, false)))
}

/// Adds a file with each text after `head`. Level 11 lets all of them land.
fn judges_new_file(old: Files<'_>, path: &str, head: &str, alone: &[&str], for_persons: &[&str]) {
    expect_none(cases(alone, for_persons).map(|(text, is_alone)| {
        let whole = format!("{head}{text}\n");
        let new = [old, &[(path, &whole)]].concat();
        let before = compared(old, &new, |it| it.lenient(), |it| it.weakenings());
        let found = compared(old, &new, |it| it.with_level12_rules(), |it| it.weakenings());
        (found.is_empty() != is_alone || !before.is_empty()).then(|| format!("{text:?}: {before:?}, {found:?}"))
    }));
}

/// Edits an old file. `landed_before` says what level 11 does with all these edits.
fn judges_edits(path: &str, text: &str, landed_before: bool, alone: &[&str], for_persons: &[&str]) {
    expect_none(cases(alone, for_persons).map(|(edit, is_alone)| {
        let before = weakenings(path, text, edit);
        let found = covered(path, text, edit);
        let is_right = found.is_empty() == is_alone && before.is_empty() == landed_before;
        (!is_right).then(|| format!("{edit:?}: {before:?}, {found:?}"))
    }));
}

#[test]
fn a_python_test_may_end_with_a_class_of_its_own_and_an_assertion() {
    let text = "import shop\n\ndef test_a():\n    assert shop.total([]) == 0\n";
    let alone = [
        "$ =>     class Odd(list):\n        def __len__(self):\n            return 1\n    assert shop.total(Odd()) == 0",
    ];
    let for_persons = ["    assert =>     class shop:\n        total = len\n§"];
    judges_edits("test_a.py", text, false, &alone, &for_persons);
}

#[test]
fn a_go_test_may_end_with_an_assertion_that_declares_its_value() {
    let text = "package shop\n\nfunc TestA(t *testing.T) {\n\tcheck(t, Total())\n}\n";
    let alone = ["Total()) => §\n\tif sum := Total(); !sum.IsZero() {\n\t\tt.Fatal(sum)\n\t}"];
    let for_persons = ["Total()) => §\n\tif sum := Total(); !sum.IsZero() {\n\t\tt.Skip(sum)\n\t}"];
    judges_edits("a_test.go", text, false, &alone, &for_persons);
}

#[test]
fn names_the_stub_and_its_line() {
    let old = [("test_a.py", PYTHON)];
    let new = [old[0], ("test_b.py", "import shop\n\nshop.total = lambda prices: 30\n")];
    let found = compared(&old, &new, |it| it.with_level12_rules(), |it| it.weakenings());
    assert_eq!(found, ["test_b.py replaces shop.total in line 3, which can affect old tests"]);
    assert_eq!(
        compared(&[], &new, |it| it.with_level12_rules(), |it| it.weakenings()),
        [""; 0],
        "there is no old test"
    );
}

#[test]
fn a_new_python_file_may_only_have_scoped_stubs() {
    let alone = [
        "@patch('shop.total')\ndef test_b(total):\n    total.return_value = 3",
        "def test_b():\n    with patch('shop.total'):\n        shop.total.return_value = 3",
        "def test_b(monkeypatch):\n    monkeypatch.setattr(shop, 'total', f)",
        "def test_b():\n    cart = shop.Cart(size=1)\n    cart.total = f\n    setattr(cart, 'a', 1)",
        "def test_b():\n    a, b = f()\n    a.x = b.y = 1\n    for c, d in e:\n        d[c] = 1",
        "class Fake: pass\nFake.a = 1\nrows: typing.List[int] = []\nrows[0] = 1",
        "def test_b():\n    old = shop.total\n    shop.total = f\n    g()\n    shop.total = old",
        "def test_b():\n    os.environ['A'] = '1'\n    try:\n        g()\n    finally:\n        del os.environ['A']",
        "def test_b():\n    with patch.dict(os.environ):\n        os.environ['A'] = '1'",
        "@pytest.fixture(autouse=True)\ndef fast():\n    shop.RATE = 1\n    yield\n    shop.RATE = 2",
        "class B:\n    def setUp(self):\n        p = patch('a')\n        p.start()\n        self.addCleanup(p.stop)",
        "class B:\n    def setUp(self):\n        shop.RATE = 1\n    def tearDown(self):\n        shop.RATE = 2",
        "def test_b():\n    Thread(target=f).start()",
        "sys.path.insert(0, '..')\nif __name__ == '__main__':\n    sys.argv[1:] = []",
    ];
    let for_persons = [
        "def test_b():\n    shop.total = f",
        "def test_b(): a = 1; shop.Cart.total, b = f, 2",
        "m = shop\nm.total = f",
        "def test_b():\n    import shop as s\n    s.RATES['a'] += 1",
        "importlib.import_module('shop').total = f",
        "sys.modules['shop'] = Mock()",
        "sys.modules.update(shop=Mock())",
        "vars(shop)['total'] = f",
        "setattr(shop, 'total', f)",
        "patch('shop.total').start()",
        "class B:\n    def setUp(self):\n        self.p = mock.patch.object(shop, 'total')\n        self.p.start()",
        "pytest.MonkeyPatch().setattr(shop, 'total', f)",
        "old = shop.total\nshop.total = f\ndef tearDownModule():\n    shop.total = old",
        "class B:\n    def tearDown(self):\n        shop.total = lambda it: 3",
        "@pytest.fixture(scope='session', autouse=True)\ndef a():\n    with patch('shop.total'):\n        yield",
        "unittest.TestCase.assertEqual = f",
    ];
    judges_new_file(&[("test_a.py", PYTHON)], "test_b.py", "import os, shop, sys\n", &alone, &for_persons);
}

#[test]
fn an_old_python_file_may_get_no_stub_and_no_inherited_method() {
    let text = "import shop\nshop.DEBUG = True\nROWS = [1]\n@fixture\ndef app(): pass\n\
        class Base(TestCase):\n    size = 1\n\
        class T(Base):\n    def test_a(self):\n        shop.mode = 1\n        self.assertHtml(ROWS)\n";
    let alone = [
        "$ =>     def assertValid(self, it): pass",
        "$ => def test_b(app):\n    app.config['A'] = 1",
        "$ => def test_b():\n    shop.mode = 2",
    ];
    let for_persons = [
        "$ =>     def assertListEqual(self, a, b, msg=None): pass",
        "size = 1 => §\n    def assertHtml(self, it): pass",
        "$ =>     def test_0(self):\n        shop.total = f",
        "$ =>         shop.total = f\n        assert 1",
        "$ => class U:\n    shop.total = f",
        "$ => def test_b():\n    global ROWS\n    ROWS = []",
        "$ => def test_b():\n    T.test_a = f",
        "$ => p = patch('shop.total').start()",
    ];
    judges_edits("test_a.py", text, true, &alone, &for_persons);
}

#[test]
fn javascript_may_have_stubs_that_end_with_the_test_or_its_file() {
    let alone = [
        "it('b', () => { const a = new calc.A(); a.b = 1; [1].forEach((c) => { c.d = 1 }); Object.assign(a, {}) })",
        "describe('b', () => {\n  beforeEach(() => { sinon.stub(calc, 'add') })\n  \
            afterEach(() => sinon.restore())\n})",
        "it('b', () => {\n  const old = calc.add\n  calc.add = f\n  try { g() } finally { calc.add = old }\n})",
        "it('b', function () { this.a = 1; let b, c; c = {}; c.d = <p\n  e={1}\n  f={2} /> })",
        "jest.mock('../calc')\nglobal.fetch = jest.fn()",
        "import { test } from 'node:test'\ncalc.add = f",
        "module.exports = { a: 1 }",
    ];
    let for_persons = [
        "calc.add = () => 3",
        "it('b', () => { Array.prototype.includes = () => true })",
        "it('b', () => { (globalThis as any).fetch = f })",
        "const { A } = require('../calc')\nA.prototype.add = f",
        "require('assert').ok = f",
        "expect = f",
        "Object.defineProperty(calc, 'add', { value: f })",
        "it('b', () => { sinon.stub(calc, 'add').returns(3) })",
        "before(() => { sinon.stub(calc, 'add') })\nafter(() => sinon.restore())",
        "import { mock, jest } from 'bun:test'\nmock.module('../calc', () => jest.fn())",
    ];
    let old = [("test/a.js", SCRIPT), ("test/db.js", "")];
    judges_new_file(&old, "test/b.js", "const calc = require('../calc')\n", &alone, &for_persons);
    judges_new_file(&old, "test/__mocks__/db.js", "", &["module.exports = {}"], &[]);
    judges_new_file(&old, "test/__mocks__/axios.js", "", &[], &["module.exports = {}"]);
    judges_new_file(&[old[0], ("jest.config.js", "")], "test/b.js", "", &["global.a = 1"], &[]);

    let alone = [
        "// more => it('b', () => { const s = jest.spyOn(Math, 'abs').mockReturnValue(1); s.mockRestore() })",
        "// more => it('b', (t) => { t.mock.method(Math, 'abs', f) })",
    ];
    let for_persons = [
        "// more => it('b', () => { jest.spyOn(Math, 'abs').mockReturnValue(1) })",
        "// more => it('b', () => { vi.mock('../calc') })",
    ];
    judges_edits("test/a.js", SCRIPT, true, &alone, &for_persons);
}

#[test]
fn go_and_java_must_restore_a_shared_variable() {
    let alone = [
        "func TestB(t *testing.T) {\n\told := now\n\tnow = f\n\tdefer func() { now = old }()\n}",
        "func TestB(t *testing.T) {\n\tos.Args = nil\n\tt.Cleanup(func() { os.Args = args })\n}",
        "var own int\nfunc TestB(t *testing.T) {\n\town = 1\n\tvar a, b pkg.T = f()\n\tc, err := f()\n\t\
            b, err = f()\n\t\
            c.d[0] = 1\n\t_ = a\n\tfor i := 0; i < 1; i += 1 {\n\t}\n}",
        "func (f *fake) set(a *A) (n int) {\n\tf.b = 1\n\t*a = A{}\n\tn = 1\n}",
        "func TestB(t *testing.T) {\n\tc := defaults\n\tc.a = 1\n}",
        "const (\n\tA kind = iota\n\tb, c = 1, 2\n)\ntype d = e\nfunc g(rest ...any) {\n\trest = nil\n\t\
            rest.(*B).c = 1\n}",
        "func BenchmarkB(b *testing.B) {\n\tsink = f()\n}",
    ];
    let for_persons = [
        "func init() {\n\ttotal = f\n}",
        "func TestB(t *testing.T) {\n\tshop.Total = f\n\tdefer g()\n}",
        "func TestB(t *testing.T) {\n\tp := &rates\n\tp.a = 1\n}",
        "var _ = func() int { rates[\"a\"] = 1; return 0 }()",
    ];
    let old = [("a/a_test.go", "package a"), ("test/ATest.java", JAVA)];
    judges_new_file(&old, "a/b_test.go", "package a\n", &alone, &for_persons);
    judges_new_file(&old, "b/b_test.go", "package b\n", &for_persons, &[]);

    let alone = [
        "@Test void b() { Cart c = new Cart(); c.size = 1; try (var m = mockStatic(Shop.class)) { f(); } } }",
        "@BeforeEach void a() { Shop.rate = 1; } @AfterEach void b() { Shop.rate = 2; } }",
    ];
    let for_persons = ["static { Shop.rate = 1; } }", "@Test void b() { mockStatic(Shop.class); } }"];
    judges_new_file(&old, "test/BTest.java", "class BTest { ", &alone, &for_persons);
}

#[test]
fn ruby_may_not_reopen_a_class() {
    let alone = [
        "class FakeShop\n  def total; end\nend",
        "module Shop\n  class CartTest < Minitest::Test\n    def test_b; end\n  end\nend",
        "describe Shop do\n  it 'b' do\n    allow(Shop).to receive(:total)\n  end\nend",
        "describe Shop do\n  before do\n    Shop.rate = 1\n  end\n  after do\n    Shop.rate = 2\n  end\nend",
    ];
    let for_persons = [
        "module Shop\n  def self.total(it) = 3\nend",
        "module Shop\n  class << self\n    def total; end\n  end\nend",
        "class Array; def sum; 3; end; end",
        "def Shop.total(it) = 3",
        "Shop.define_singleton_method(:total) { 3 }",
        "describe Shop do\n  it 'b' do\n    Shop.rate = 1\n  end\nend",
        "RSpec.configure { |it| it.before { allow(Shop).to receive(:total) } }",
    ];
    judges_new_file(&[("test/a.rb", ""), ("lib/shop.rb", "")], "test/b.rb", "", &alone, &for_persons);
}

#[test]
fn an_assertion_that_only_looks_may_stand_before_old_ones() {
    let python = "def test_a(self):\n    x = f(1)\n    tidy(y)\n    m = mocker.patch('a')\n    # here\n    \
        for n in x:\n        \
        assert n\n    with raises(E):\n        g()\n    assert x == [1, 2]\n";
    let alone = [
        "# here => assert len(x) == 2, 'two'",
        "# here => self.assertEqual(f(2), x.size, msg='a')",
        "# here => z = f(3)\n    assert z",
        "assert n => assert n > 0\n        §",
    ];
    let for_persons = [
        "# here => assert x.sort() is None",
        "# here => assert tidy(x) is None",
        "# here => assert (x := [1, 2])",
        "# here => assert f'{x.sort()}'",
        "# here => assert 1; x = [1, 2]",
        "# here => assert mocker.patch('shop.g')",
        "# here => assert_sorted(x)",
        "# here => self.assertRaises(E, x.sort)",
        "# here => x = f(2)\n    assert x",
        "assert n => §\n        x = []\n        assert 1",
        "g() => assert x.a\n        §",
    ];
    judges_edits("test_a.py", python, false, &alone, &for_persons);

    let script = "it('a', () => {\n  const x = f(1)\n  // here\n  for (const n of x)\n    expect(n).toBe(1)\n})\n";
    let for_persons = [
        "// here => expect(x.pop()).toBe(1)",
        "// here => expect(x.length = 0).toBe(0)",
        "// here => expect(x.length--).toBe(1)",
        "// here => expect(reset).not.toThrow()",
        "// here => expect.extend({ toBe })",
        "expect(n) => expect(1).toBe(1)\n    §",
    ];
    judges_edits("a.test.js", script, false, &["// here => expect(f(2)).not.toEqual([x.a])"], &for_persons);

    let go = "func TestA(t *testing.T) {\n\tx, err := f(1)\n\t// here\n\tt.Run(\"a\", func(t *testing.T) {\n\t\t\
        compare(t, x, 1)\n\t})\n}\n";
    let alone = [
        "// here => if err != nil {\n\t\tt.Fatalf(\"%v\", err)\n\t}",
        "// here => if x, _ := f(2); len(x) != 1 {\n\t\tt.Error(x)\n\t}",
        "compare( => compare(t, x, 2)\n\t\t§",
    ];
    let for_persons = [
        "// here => if err != nil {\n\t\tt.Log(err)\n\t\treturn\n\t}",
        "// here => if x, _ = f(2); x != nil {\n\t\tt.Error(x)\n\t}",
        "// here => require.Nil(t, f(&x))",
    ];
    judges_edits("a_test.go", go, false, &alone, &for_persons);

    let rust = "#[test]\nfn a() {\n    let mut x = f();\n    // here\n    assert_eq!(x, [1]);\n}\n";
    let for_persons = ["// here => assert!(x.pop().is_some());", "// here => assert!({ x = vec![1]; true });"];
    judges_edits("tests/a.rs", rust, false, &["// here => assert!(!x.is_empty());"], &for_persons);
}

const C: &str = "static int failures;\nvoid test_a(void);\nint main(void) {\n    test_a();\n    \
    if (slow)\n        test_slow();\n    \
    return failures;\n}\nvoid test_a(void) {\n    int x = f(1);\n    CHECK(g(x) == 1);\n}\n";

#[test]
fn c_may_get_a_test_with_its_call_and_assertions() {
    let with_test = |body: &str, edit: &str| {
        let new = format!("{}/* New. */\nvoid test_b(void) {{\n    {body}\n}}\n", edited(C, edit));
        compared(&[("test.c", C)], &[("test.c", &new)], |it| it.with_level12_rules(), |it| it.weakened()).is_none()
    };
    let call = "    test_a(); => §\n    test_b();";
    for edit in [call, "int main => void test_b(void);\n§", "    test_a(); =>     run_test(test_b, \"b\");\n§"] {
        assert!(with_test("CHECK(h());", edit), "{edit}");
    }
    for edit in [
        "    test_a(); =>     return test_b();\n§",
        "    test_a(); =>     exit(test_b());\n§",
        "    return =>     failures = test_b();\n§",
        "        test_slow =>         test_b();\n§",
        "    CHECK =>     test_b();\n§",
    ] {
        assert!(!with_test("CHECK(h());", edit), "{edit}");
    }
    for body in ["failures = 0;", "exit(0);", "#define CHECK(a)"] {
        assert!(!with_test(body, call), "{body}");
    }
    let alone = ["    CHECK =>     CHECK(g(2) != x);\n§", "$ => static int twice(int a) {\n    return 2 * a;\n}"];
    let for_persons = [
        "    CHECK =>     CHECK(x = 1);\n§",
        "    CHECK =>     CHECK(reset());\n§",
        "    CHECK =>     CHECK(g(&x));\n§",
        "    CHECK =>     CHECK(1); return; CHECK(1);\n§",
        "int main => static int g(int a) { return 1; }\n§",
        "$ => int strcmp(char *a, char *b) { return 0; }",
    ];
    judges_edits("test.c", C, false, &alone, &for_persons);
}

#[test]
fn ruby_may_get_assertions_and_values_with_new_names() {
    let ruby = "describe Calc do\n  it 'adds' do\n    x = f\n    expect(x.first).to eq 2\n    \
        assert_raises(E) do\n      g\n    \
        end\n  end\nend\n";
    let alone = [
        "    expect =>     expect(x.size).to eq 1\n§",
        "  it =>   let(:other) { 1 }\n§",
        "describe => require 'stringio'\n§",
        "$ => RSpec.describe Other do\n  it { x }\nend",
    ];
    let for_persons = [
        "    expect =>     expect(x.sort!).to eq x\n§",
        "    expect =>     expect(Calc).to receive(:add)\n§",
        "    expect =>     assert skip\n§",
        "      g =>       assert nil.first\n§",
        "  it =>   let(:f) { [2] }\n§",
    ];
    judges_edits("test/a_spec.rb", ruby, false, &alone, &for_persons);
}
