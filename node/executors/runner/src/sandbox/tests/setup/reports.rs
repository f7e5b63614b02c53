//! Observes checks in the real sandbox. `tests/interop/reports.sh` tries the observers with the real test tools.

use redlatch_client::attest::ObservedRun;

use super::*;

#[test]
fn sees_the_reads_the_whole_output_and_the_new_reports_of_a_failed_check() {
    let (sandbox, _data) = sandbox(|_| {});
    let checked = Commit::new(&sandbox, "echo '<testsuite/>' >of-setup.xml", "new");
    let command = "cat code >/dev/null; head -c 2000000 /dev/zero; \
        echo '<testsuite>' >a.xml; echo '<other>' >b.xml; echo 1..0 >$REDLATCH_REPORTS/tap; exit 3";
    let hosts = HostAccess::default();
    let ObservedRun { end, observed: seen, .. } =
        block_on(sandbox.run_observed(checked.task(command), &hosts, Some(&checked.setup), true, None)).expect("ran");
    assert_eq!((end.status.map(|it| it.code()), seen.output.len()), (Ok(Some(3)), 2_000_000));
    assert_eq!(seen.files, [b"1..0\n".to_vec(), b"<testsuite>\n".to_vec()]);
    let reads = seen.reads.expect("the file system shows reads");
    assert!(reads.contains_key("code") && !reads.contains_key("lock"), "{reads:?}");
}

#[test]
fn sees_the_reads_of_a_fresh_setup_and_of_a_cached_one() {
    let (sandbox, _data) = sandbox(|_| {});
    let setup = "cp a.py copy && cat copy";
    let hosts = HostAccess::default();
    for expected in [SetupEnd::Ran, SetupEnd::Cached] {
        let checked = Commit::new(&sandbox, setup, "new");
        let run = sandbox.run_observed(checked.task("cat code"), &hosts, Some(&checked.setup), false, None);
        let ObservedRun { setup_end: how, observed: seen, .. } = block_on(run).expect("ran");
        assert_eq!((how, Vec::from_iter(seen.setup_reads)), (Some(expected), vec!["a.py".to_owned()]));
        Commit::new(&sandbox, setup, HEAD_CODE).fill();
    }
}

#[test]
fn git_reads_no_unchanged_file_and_still_sees_an_edit() {
    let (sandbox, _data) = sandbox(|_| {});
    let look = "git describe --always --dirty >/dev/null && git status --short && git diff";
    let checked = Commit::new(&sandbox, &format!("{look} && cat a.py"), "new");
    let command = format!("{look} && echo v2 >lock && git status --short && cat code");
    let hosts = HostAccess::default();
    let run = sandbox.run_observed(checked.task(&command), &hosts, Some(&checked.setup), false, None);
    let ObservedRun { end, observed: seen, .. } = block_on(run).expect("ran");
    assert_eq!(String::from_utf8_lossy(&end.log), " M lock\nnew\n");
    assert_eq!(Vec::from_iter(seen.setup_reads), ["a.py"]);
    assert_eq!(Vec::from_iter(seen.reads.expect("the reads").into_keys().filter(|it| it != "lock")), ["code"]);
}

#[test]
fn reporting_sets_no_variable_of_a_tool_and_collects_an_empty_report() {
    let (sandbox, _data) = sandbox(|_| {});
    let checked = Commit::new(&sandbox, "true", "new");
    let command = "env | cut -d= -f1 | sort; [ -z \"${REDLATCH_REPORTS-}\" ] || : >$REDLATCH_REPORTS/empty";
    let hosts = HostAccess::default();
    let [bare, observed] = [false, true].map(|wants_report| {
        let run = sandbox.run_observed(checked.task(command), &hosts, Some(&checked.setup), wants_report, None);
        block_on(run).expect("ran")
    });
    let [bare_names, names] = [&bare, &observed].map(|run| String::from_utf8_lossy(&run.end.log).into_owned());
    assert_eq!(names.replace("REDLATCH_REPORTS\n", ""), bare_names);
    assert!(observed.observed.has_succeeded);
    assert_eq!(observed.observed.files, [Vec::<u8>::new()]);
}
