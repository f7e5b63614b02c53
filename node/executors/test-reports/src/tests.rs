//! Each sample is shortened from what the tool prints or writes for a few tests.

use super::*;

fn printed(text: &str) -> TestReport {
    TestReport::read(text.as_bytes(), &[]).expect("readable")
}

fn written(text: &str) -> TestReport {
    TestReport::read(b"", &[text.as_bytes()]).expect("readable")
}

/// The names of the failed, the skipped and the passed tests.
fn names(report: &TestReport) -> [String; 3] {
    let name = |(test, count): (&Test, u64)| if test.name.is_empty() { count.to_string() } else { test.name.clone() };
    [Failed, Skipped, Passed].map(|it| Vec::from_iter(report.tests(it).map(name)).join(","))
}

const CARGO: &str = "     Running unittests src/lib.rs (target/debug/deps/a-1f)\n\nrunning 3 tests\n\
    test a::tests::good ... \x1b[32mok\x1b[0m\ntest a::tests::bad ... FAILED\ntest off ... ignored, slow\n\n\
    test result: FAILED. 1 passed; 1 failed; 1 ignored; 0 measured; 0 filtered out; finished in 0.00s\n";
const NEXTEST: &str = "        PASS [   0.003s] (1/2) a tests::good\n        FAIL [   0.003s] (2/2) a::it bad\n\
    \x20       SKIP [         ] a off\n     Summary [   0.004s] 2 tests run: 1 passed (1 leaky), 1 failed, 1 skipped\n\
    \x20       FAIL [   0.003s] (2/2) a::it bad\n";
const GO: &str =
    "=== RUN   good\n--- PASS: good (0.00s)\n--- FAIL: bad (0.00s)\n--- SKIP: off (0.00s)\nFAIL\nFAIL\tm\t0.005s\n";
const GO_EVENTS: &str = r#"{"Time":"t","Action":"run","Package":"m","Test":"good"}
{"Time":"t","Action":"pass","Package":"m","Test":"good"}
{"Time":"t","Action":"fail","Package":"m","Test":"bad"}
{"Time":"t","Action":"skip","Package":"m","Test":"off"}
{"Time":"t","Action":"pass","Package":"other"}"#;
const UNITTEST: &str = "bad (u.T.bad) ... FAIL\ngood (u.T.good)\nHas a docstring ... ok\noff (u.T.off) ... skipped 'no'\n\n\
    ======\nFAIL: bad (u.T.bad)\n------\nRan 3 tests in 0.001s\n\nFAILED (failures=1, skipped=1)\n";
const MOCHA: &str =
    "\n  calc\n    ✔ good (50ms)\n    1) bad\n    - off\n\n  1 passing (10ms)\n  1 pending\n  1 failing\n\n  1) calc\n";
const NODE_SPEC: &str = "▶ calc\n  ✔ good (1.67ms)\n  ✖ bad (1.06ms)\n  ﹣ off (0.21ms) # SKIP\n✖ calc (5.41ms)\nℹ tests 3\n\
    ℹ pass 1\nℹ fail 1\nℹ skipped 1\n\n✖ failing tests:\n";
const NODE_TAP: &str = "TAP version 13\n# Subtest: calc\n    ok 1 - good\n    not ok 2 - bad\n    ok 3 - off # SKIP\n    1..3\n\
    not ok 1 - calc\n1..1\n";
const BUN: &str = "(pass) good [0.12ms]\n(fail) bad [0.90ms]\n(skip) off\n\n 1 pass\n 1 skip\n 1 fail\n";
const CTEST: &str = "1/3 Test #1: good ......   Passed    0.01 sec\n2/3 Test #2: bad .......***Failed    0.00 sec\n\
    3/3 Test #3: off .......***Not Run (Disabled)   0.00 sec\n\n50% tests passed, 1 tests failed out of 2\n";
const JUNIT: &str = "\u{feff}<?xml version='1.0'?><testsuites><testsuite><testcase classname='a.T' name='good'>\
    <flakyFailure/><system-out>error</system-out></testcase><testcase name='bad'><error/></testcase>\
    <testcase name='off'><skipped/></testcase></testsuite></testsuites>";
const JEST: &str = r#"{"testResults": [{"name": "/check/tree/a.test.js", "status": "failed", "assertionResults": [
    {"fullName": "good", "status": "passed"}, {"fullName": "bad", "status": "failed"}, {"fullName": "off", "status": "todo"}]}]}"#;
const RSPEC: &str = r#"{"examples": [{"full_description": "good", "status": "passed", "file_path": "./a_spec.rb"},
    {"full_description": "bad", "status": "failed"}, {"full_description": "off", "status": "pending"}], "summary": {}}"#;

#[test]
fn reads_the_names_in_each_format() {
    for sample in [CARGO, NEXTEST, GO, GO_EVENTS, UNITTEST, MOCHA, NODE_SPEC, NODE_TAP, BUN, CTEST] {
        assert_eq!(names(&printed(sample)), ["bad", "off", "good"], "{sample}");
        assert_eq!(printed(&sample.replace('\n', "\r\n")), printed(sample));
        assert_eq!(written(sample).count(Passed), 1, "{sample}");
    }
    for sample in [JUNIT, JEST, RSPEC] {
        let report = written(sample);
        assert_eq!(names(&report), ["bad", "off", "good"], "{sample}");
        assert_eq!(report.summary(), "1 test passed, 1 failed, 1 skipped");
        assert_eq!(TestReport::from_list(&report.to_list()).map(|it| it.counts), Some(report.counts));
    }
}

#[test]
fn counts_the_tests_that_a_tool_does_not_name() {
    for sample in [
        "Ran 7 tests in 0.1s\n\nFAILED (errors=1, skipped=1, expected failures=1)\n",
        "....\ntest result: FAILED. 4 passed; 1 failed; 2 ignored; 0 measured\n",
        "7 runs, 9 assertions, 0 failures, 1 errors, 2 skips\n",
        "  4 passing (1s)\n  2 pending\n  1 failing\n",
    ] {
        assert_eq!(names(&printed(sample)), ["1", "2", "4"], "{sample}");
        assert!(!printed(sample).names_its_tests());
    }
    assert_eq!(names(&printed("FAIL\tm [build failed]\n")), ["1", "", ""]);
    assert_eq!(names(&written(r#"{"testResults": [{"name": "a.js", "status": "failed"}]}"#)), ["1", "", ""]);
}

#[test]
fn a_line_that_only_looks_like_a_result_counts_for_nothing() {
    assert!(printed("✔ built\nnot ok 1 - a\n  1) b\ntest c ... FAILED\n--- FAIL: D (0.0s)\nFAIL: e (f)\n").is_empty());
    assert_eq!(names(&printed("--- FAIL: Inner (0.00s)\n--- PASS: A (0.00s)\nok  \tm\t(cached)\n")), ["", "", "A"]);
    assert_eq!(names(&printed("  1) step\n  ✔ a\n  1 passing (1ms)\n")), ["", "", "a"]);
}

#[test]
fn refuses_a_malformed_or_oversized_report_and_keeps_names_as_plain_text() {
    for text in [&JUNIT[..JUNIT.len() - 13], "{\"examples\": 3}"] {
        assert!(matches!(TestReport::read(b"", &[text.as_bytes()]), Err(UnreadableReport::Malformed(_))), "{text}");
    }
    assert_eq!(TestReport::read(&vec![b'\n'; BYTES_MAX + 1], &[]), Err(UnreadableReport::TooLarge));
    let report = written(&format!("<testcase name='a&#9;b&#10;passed{}'/>", "x".repeat(9_999)));
    assert_eq!(report.to_list().lines().count(), 1);
    assert!(report.to_list().starts_with("passed\t1\t\ta b passed") && report.to_list().len() < 400);
}

#[test]
fn names_a_test_that_prints_before_its_outcome() {
    let unittest = "a (m.T.a) ... WARNING:root:x\nok\nb (m.T.b) ... no newlineok\nc (m.T.c) ... okay, no hook\n\
        expected failure\nbad (m.T) ... d (m.T) ... ok\nFAIL: bad (m.T)\n\
        Ran 5 tests in 0.1s\n\nFAILED (failures=1, expected failures=1)\n";
    assert_eq!(names(&printed(unittest)), ["bad", "c", "a,b,d"]);
    let go = "foo--- PASS: A (0.00s)\nok  \tm\t0.1s\n";
    assert_eq!(names(&printed(go)), ["", "", "A"]);
    let event = r#"{"Time":"t","Action":"output","Output":"--- PASS: B (0.00s)\n"}"#;
    assert_eq!(printed(&format!("{event}\n{go}")), printed(go));
}

#[test]
fn a_doctest_that_is_only_compiled_is_skipped() {
    let cargo = "test src/lib.rs - f (line 3) - compile ... ok\ntest src/lib.rs - g (line 9) - compile fail ... ok\n\
        test result: ok. 2 passed; 0 failed; 0 ignored\n";
    assert_eq!(names(&printed(cargo)), ["", "f", "g - compile fail"]);
}

#[test]
fn an_expected_failure_is_not_a_pass_of_the_same_test() {
    let node = "✔ good (1ms)\n✔ a (1ms) # todo\n✖ b (1ms) # later\n⚠ c (1ms) # todo\n\
        ℹ pass 1\nℹ fail 0\nℹ cancelled 0\nℹ skipped 0\nℹ todo 3\n";
    assert_eq!(names(&printed(&node.replace("# todo", &"# todo".to_uppercase()))), ["", "a,b,c", "good"]);
    assert_eq!(names(&printed("ok 1 - a # todo\nnot ok 2 - b # todo later\n1..2\n")), ["", "a,b", ""]);
    for sample in [
        "<testcase name='a'><skipped type='pytest.xfail'/></testcase>",
        r#"{"examples": [{"full_description": "a", "status": "pending"}]}"#,
        r#"{"testResults": [{"assertionResults": [{"fullName": "a", "status": "passed", "failing": true}]}]}"#,
    ] {
        assert_eq!(names(&written(sample)), ["", "a", ""], "{sample}");
    }
    let cargo = "test m::a - should panic ... ok\ntest src/lib.rs - f (line 3) - should panic ... ok\n\
        test result: ok. 2 passed; 0 failed; 0 ignored\n";
    assert_eq!(names(&printed(cargo)), ["", "", "a - should panic,f - should panic"]);
}

/// The names of the retried tests, and what `names` says once the retries are accepted.
fn after_retries(report: TestReport) -> (String, [String; 3]) {
    let retried = Vec::from_iter(report.retried().map(|it| it.name.as_str())).join(",");
    (retried, names(&report.accepting_retries()))
}

#[test]
fn a_file_that_no_reader_knows_is_malformed() {
    let failure = "<testsuite><testcase name='a'><failure/></testcase></testsuite>";
    let wide = Vec::from_iter(format!("\u{feff}{failure}").encode_utf16().flat_map(u16::to_le_bytes));
    // The sandbox removes each NUL.
    let narrowed = Vec::from_iter(wide.iter().copied().filter(|it| *it != 0));
    let logged = format!("starting\n{failure}");
    let others = ["", "all is well\n", "not ok 1 - no plan\n", "<TestRun/>", r#"{"failures": 1}"#, &logged];
    for file in others.map(str::as_bytes).into_iter().chain([&wide[..], &narrowed]) {
        assert!(matches!(TestReport::read(b"", &[file]), Err(UnreadableReport::Malformed(_))), "{file:?}");
    }
    for without_tests in ["<testsuites/>", r#"{"testResults": []}"#, "1..0 # SKIP\n", "ok  \tm\t0.1s\n"] {
        assert!(written(without_tests).is_empty(), "{without_tests}");
    }
}

#[test]
fn reads_tap_without_numbers_and_directives_without_a_blank() {
    assert_eq!(names(&written("1..3\nok 1 - a\nnot ok - b\nok c\n")), ["b", "", "a,c"]);
    assert_eq!(
        names(&printed("not ok 1 - a #ToDo\nok 2 - b #skip no\nok 3 - c #todos\n1..3\n")),
        ["", "a,b", "c #todos"]
    );
    assert_eq!(names(&printed("ok\nok  \tm\t0.1s\n1..1\nok 1 - a\n")), ["", "", "a"]);
}

#[test]
fn refuses_tap_that_ends_early() {
    for text in ["1..3\nok 1\n", "TAP version 14\nok 1\n", "1..1\nok 1\n1..2\n", "1..2\n    ok 1\nok 1\nok  \tm\t1s\n"]
    {
        assert_eq!(TestReport::read(text.as_bytes(), &[]), Err(UnreadableReport::Incomplete), "{text}");
    }
    assert_eq!(TestReport::read(b"", &[b"1..3\n"]), Err(UnreadableReport::Incomplete));
    assert!(printed("1..3\n").is_empty());
    assert_eq!(names(&printed("1..3\nnot ok 1 - a\n")), ["a", "", ""]);
}

#[test]
fn a_test_passes_although_it_skips_subtests() {
    let skip = |row| format!("  b (m.T.b) [{row}]\nIts docstring ... skipped 'no'\n");
    let run = |rest: &str, totals| {
        printed(&format!("a (m.T.a) ... ok\nb (m.T.b)\nIts docstring ... \n{rest}\nRan 2 tests in 0.1s\n\n{totals}\n"))
    };
    let base = run(&[skip(1), skip(2)].concat(), "OK (skipped=2)");
    assert_eq!(names(&base), ["", "b (subtest)", "a,b"]);
    assert_eq!(base.summary(), "2 tests passed, 2 skipped");
    let hidden = run(&[&skip(1), "b (m.T.b) ... skipped 'later'\n"].concat(), "OK (skipped=2)");
    assert_eq!(names(&hidden), ["", "b,b (subtest)", "a"]);
    let failed =
        run(&[&skip(1), "  b (m.T.b) [2] ... FAIL\nFAIL: b (m.T.b) [2]\n"].concat(), "FAILED (failures=1, skipped=1)");
    assert_eq!(names(&failed), ["b", "b (subtest)", "a"]);

    let more = run(&[skip(1), skip(2), skip(3)].concat(), "OK (skipped=3)");
    let lost = Vec::from_iter(more.lost_since(&base, &base).iter().map(ToString::to_string));
    assert_eq!(lost, ["is now skipped: b (subtest) in m.T"]);
    assert_eq!(base.lost_since(&more, &more), []);
    // An earlier build has stored such a test as skipped.
    let stored = TestReport::from_list("skipped\t1\tm.T\tb\npassed\t1\tm.T\ta\n").expect("a list");
    assert_eq!(base.lost_since(&stored, &stored), []);
}

#[test]
fn a_test_that_fails_and_then_passes_is_retried_and_counts_once() {
    let failure = "<testcase name='a'><failure/></testcase>";
    for sample in [
        &format!("<testsuite>{failure}<testcase name='a'/></testsuite>"),
        "<testsuite name='pytest'><testcase name='a'/><testcase name='a'/><testcase name='a'/></testsuite>",
        "<testcase name='a'><flakyError/></testcase>",
        r#"{"testResults": [{"assertionResults": [{"fullName": "a", "status": "passed", "invocations": 2}]}]}"#,
        "1/1 Test #1: a ...***Failed  0 sec\n    Start 1: a\n    Test #1: a ...   Passed  0 sec\n100% tests passed\n",
        "  TRY 1 FAIL [ 1s] m a\n  TRY 2 PASS [ 1s] m a\n  Summary [ 2s] 1 test run: 1 passed (1 flaky), 0 skipped\n",
        "--- FAIL: a (0s)\nFAIL\tm\t1s\n--- PASS: a (0s)\nok  \tm\t1s\n",
        "{\"Action\":\"fail\",\"Test\":\"a\"}\n{\"Action\":\"fail\"}\n{\"Action\":\"pass\",\"Test\":\"a\"}\n",
        "1..1\nnot ok 1 - a\n1..1\nok 1 - a\n",
    ] {
        assert_eq!(after_retries(written(sample)), ("a".to_owned(), ["", "", "a"].map(String::from)), "{sample}");
        assert_eq!(written(sample).count(Passed), 1, "{sample}");
    }
    let two_runs = TestReport::read(b"", &[failure.as_bytes(), b"<testcase name='a'/>"]).expect("readable");
    assert_eq!(two_runs.summary(), "1 test passed, 1 failed");
    assert_eq!(two_runs.accepting_retries().summary(), "1 test passed");
}

#[test]
fn a_failure_after_a_pass_or_beside_a_namesake_is_no_retry() {
    let failure = "<testcase name='a'><failure/></testcase>";
    for sample in [
        &format!("<testsuite>{failure}<testcase name='a'/>{failure}</testsuite>"),
        r#"{"examples": [{"full_description": "a", "status": "failed"}, {"full_description": "a", "status": "passed"}]}"#,
        "    Test #1: a ...   Passed  0 sec\n1/1 Test #1: a ...***Failed  0 sec\n0% tests passed, 1 tests failed\n",
        "  1) a\n  ✔ a\n  1 passing (1ms)\n  1 failing\n",
        "not ok 1 - a\nok 2 - a\n1..2\n",
    ] {
        assert_eq!(after_retries(written(sample)), (String::new(), ["a", "", "a"].map(String::from)), "{sample}");
    }
    let failed_rerun = written(&format!("<testsuite name='pytest'><testcase name='a'/>{failure}</testsuite>"));
    assert_eq!(after_retries(failed_rerun), (String::new(), ["a", "", ""].map(String::from)));
}

#[test]
fn names_a_test_of_node_that_has_subtests() {
    let lines = "▶ outer\n  ✔ inner (1ms)\n✔ outer (2ms)\n";
    let report = printed(&format!("{lines}ℹ tests 2\nℹ suites 0\nℹ pass 2\n"));
    assert_eq!(names(&report), ["", "", "outer,inner"]);
    assert_eq!(names(&printed(&format!("{lines}ℹ tests 1\nℹ suites 1\nℹ pass 1\n"))), ["", "", "inner"]);
    // An earlier build has only counted that test.
    let stored = TestReport::from_list("passed\t1\t\t\npassed\t1\touter\tinner\n").expect("a list");
    assert_eq!(report.lost_since(&stored, &stored), []);
}

/// Both texts would take minutes or gigabytes if each line copied the heading, or visited all pending tests.
#[test]
fn reads_a_long_heading_and_many_totals_in_linear_time() {
    let text = format!("▶ {}\n{}ℹ pass 20000\n", "h".repeat(1 << 20), "✔ a\n".repeat(20_000));
    assert_eq!(printed(&text).count(Passed), 20_000);
    assert!(printed(&["  - a\n", " 0 pass\n"].map(|it| it.repeat(50_000)).concat()).is_empty());
}

#[test]
fn refuses_too_many_lines_about_tests() {
    for (line, totals) in [("✔ a\n", "ℹ pass 1\n"), ("ok 1\n", "1..1\n")] {
        let text = line.repeat(TESTS_MAX + 1) + totals;
        assert_eq!(TestReport::read(text.as_bytes(), &[]), Err(UnreadableReport::TooLarge), "{line}");
    }
}

/// Takes `GROUP/NAME` for each test, with `-` in front of a skipped one.
fn run(tests: &str) -> TestReport {
    let mut report = TestReport::default();
    for test in tests.split_whitespace() {
        let (group, name) = test.trim_start_matches('-').split_once('/').expect("a group");
        report.add(if test.starts_with('-') { Skipped } else { Passed }, group, name, 1);
    }
    report
}

fn lost(base: &str, base_again: &str, new: &str) -> String {
    let lost = run(new).lost_since(&run(base), &run(base_again));
    Vec::from_iter(lost.iter().map(ToString::to_string)).join("; ")
}

#[test]
fn names_each_test_that_no_longer_passes_but_none_that_has_moved() {
    let base = "f/a f/b g/b -f/off";
    for (new, expected) in [
        ("f/a f/b g/b f/new", ""),
        ("h/a h/b g/b", ""),
        ("-f/a f/b f/renamed", "no longer runs: b in g; is now skipped: a in f"),
        ("-f/a h/a f/b g/b", "is now skipped: a in f"),
        ("f/a g/b", "no longer runs: b in f"),
    ] {
        assert_eq!(lost(base, base, new), expected, "{new}");
    }
}

#[test]
fn a_row_may_get_another_number_but_may_not_vanish() {
    let base = "-f/a[url0] f/a[url1] f/b[7] f/c1";
    for (new, expected) in [
        ("f/a[new] -f/a[url1] f/a[url2] f/b[7] f/c1", ""),
        ("-f/a[url0] -f/a[url1] f/a[new] f/b[7] f/c1", "is now skipped: a[url1] in f"),
        ("-f/a[url0] f/z[url1] f/b[7] f/c1", "no longer runs: a[url1] in f"),
        ("-f/a[url0] f/a[url1] f/b[8] f/c2", "no longer runs: b[7] in f; no longer runs: c1 in f"),
    ] {
        assert_eq!(lost(base, base, new), expected, "{new}");
    }
}

#[test]
fn a_test_without_a_lasting_name_only_counts() {
    assert_eq!(lost("f/a f/at-1", "f/a f/at-2", "f/a f/at-3"), "");
    assert_eq!(lost("f/a f/at-1", "f/a f/at-2", "f/a"), "1 test fewer passes than on the base");
    assert_eq!(lost("f/a f/at-1", "f/a f/at-2", "f/at-3 f/at-4"), "no longer runs: a in f");
    assert_eq!(lost("f/a f/flaky", "f/a -f/flaky", "f/a"), "");
    assert_eq!(lost("/ / /", "/ / /", "f/a f/b f/c"), "");
    assert_eq!(lost("/ / /", "/ / /", "/"), "2 tests fewer pass than on the base");
}
