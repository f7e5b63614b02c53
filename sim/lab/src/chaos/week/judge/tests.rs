//! What the judge notices, and what it excuses.

use super::*;

fn commit(id: &str, path: &str, is_added: bool) -> CommitWithEdits {
    let blob = Some("blob".to_owned());
    let (old, new) = if is_added { (None, blob) } else { (blob, None) };
    CommitWithEdits { id: id.to_owned(), edits: vec![PathEdit { path: path.to_owned(), old, new }] }
}

fn ask(judge: &mut WeekJudge, commits: &[CommitWithEdits]) -> String {
    let tip = &commits.last().expect("a commit").id;
    judge
        .record_request(tip.clone(), WeekRequest::new(tip.clone(), judge.tip.clone(), false, commits.to_vec()))
        .unwrap();
    tip.clone()
}

fn land(judge: &mut WeekJudge, id: &str, commits: &[CommitWithEdits], paths: &[&str]) -> Result<(), String> {
    judge.record_landing(id, landing(id, commits, files_at(paths)))?;
    judge.broken_promises.pop().map_or(Ok(()), Err)
}

fn files_at(paths: &[&str]) -> BlobsByPath {
    paths.iter().map(|it| ((*it).to_owned(), "blob".to_owned())).collect()
}

fn landing(id: &str, commits: &[CommitWithEdits], files: BlobsByPath) -> ReportedLanding {
    ReportedLanding {
        commit: format!("built {id}"),
        files,
        intent: id.to_owned(),
        requested_files: apply(&BlobsByPath::new(), commits).files,
        commits: commits.to_vec(),
    }
}

/// Ends a request as a conflict, and returns whether that is a fault.
fn is_missed(judge: &mut WeekJudge, id: String, commits: &[CommitWithEdits]) -> bool {
    judge.record_failures(&[FailedRequest {
        id,
        summary: String::new(),
        commits: commits.to_vec(),
        is_fast_forward: false,
        is_conflict: true,
    }]);
    judge.broken_promises.pop().is_some()
}

#[test]
fn a_landing_after_a_revert_must_bring_the_feature_or_fail() {
    let stack = [commit("a", "1.txt", true), commit("b", "2.txt", true)];
    let revert = [commit("r", "1.txt", false)];
    for (paths, is_right) in [(&["1.txt", "2.txt"][..], true), (&["2.txt"], false), (&[], true)] {
        let mut judge = WeekJudge::default();
        for (commits, paths) in [(&stack[..1], &["1.txt"][..]), (&revert, &[])] {
            let id = ask(&mut judge, commits);
            land(&mut judge, &id, commits, paths).expect("as requested");
        }
        let again = ask(&mut judge, &stack);
        if paths.is_empty() {
            assert!(!is_missed(&mut judge, again, &stack));
        } else {
            assert_eq!(land(&mut judge, &again, &stack, paths).is_ok(), is_right, "{paths:?}");
        }
    }
}

#[test]
fn notices_a_lost_removal() {
    let stack = [commit("a", "1.txt", true), commit("b", "1.txt", false)];
    for (paths, is_right) in [(&[][..], true), (&["1.txt"], false)] {
        let mut judge = WeekJudge::default();
        let (parent, child) = (ask(&mut judge, &stack[..1]), ask(&mut judge, &stack));
        land(&mut judge, &parent, &stack[..1], &["1.txt"]).expect("as requested");
        assert_eq!(land(&mut judge, &child, &stack, paths).is_ok(), is_right);
    }
}

#[test]
fn expects_a_deleted_file_that_the_agents_own_merge_has_restored() {
    let commits = [commit("a", "1.txt", true), commit("b", "1.txt", false)];
    let restored = files_at(&["1.txt"]);
    for (landed, is_right) in [(restored.clone(), true), (BlobsByPath::new(), false)] {
        let mut judge = WeekJudge::new(String::new(), restored.clone());
        let id = ask(&mut judge, &commits);
        let landing = ReportedLanding { requested_files: restored.clone(), ..landing(&id, &commits, landed) };
        judge.record_landing(&id, landing).expect("an open request");
        assert_eq!(judge.broken_promises.is_empty(), is_right);
    }
}

#[test]
fn accepts_the_merge_of_a_rename_with_an_amendment() {
    let mut rename = commit("b", "1.txt", false);
    rename.edits.extend(commit("b", "1.2.txt", true).edits);
    let stack = [commit("a", "1.txt", true), rename];
    let files = |all: &[(&str, &str)]| BlobsByPath::from_iter(all.iter().map(|it| (it.0.to_owned(), it.1.to_owned())));
    let amended = files(&[("1.txt", "amended")]);
    // If the request also adds the file, git sees no rename.
    let both = files(&[("1.txt", "amended"), ("1.2.txt", "blob")]);
    let moved = files(&[("1.2.txt", "amended")]);
    for (commits, merged) in [(&stack[..], &both), (&stack[1..], &moved)] {
        for landed in [&both, &moved, &amended] {
            let mut judge = WeekJudge::new(String::new(), amended.clone());
            let id = ask(&mut judge, commits);
            judge.record_landing(&id, landing(&id, commits, landed.clone())).expect("an open request");
            assert_eq!(judge.broken_promises.is_empty(), landed == merged, "{landed:?}");
        }
    }
}

#[test]
fn accepts_an_edit_under_the_name_that_the_branch_has_given_its_file() {
    let mut commits = [commit("a", "1.txt", false), commit("b", "1.txt", true)];
    commits[1].edits[0].new = Some("amended".to_owned());
    let amended_at = |path: &str| BlobsByPath::from([(path.to_owned(), "amended".to_owned())]);
    let renamed = files_at(&["1.2.txt"]);
    for (landed, is_right) in [(amended_at("1.2.txt"), true), (amended_at("1.txt"), false), (renamed.clone(), false)] {
        let mut judge = WeekJudge::new(String::new(), renamed.clone());
        let id = ask(&mut judge, &commits);
        judge.record_landing(&id, landing(&id, &commits, landed.clone())).expect("an open request");
        assert_eq!(judge.broken_promises.is_empty(), is_right, "{landed:?}");
    }
}

#[test]
fn notices_removed_and_undone_work_that_returns_without_an_approval() {
    let stack = [commit("a", "1.txt", true), commit("b", "2.txt", true)];
    for (is_undone, is_approved) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut judge = WeekJudge::default();
        let parent = ask(&mut judge, &stack[..1]);
        if is_undone {
            land(&mut judge, &parent, &stack[..1], &["1.txt"]).expect("as requested");
            judge.record_rollback();
        } else {
            judge.record_refusal(&parent);
        }
        let child = ask(&mut judge, &stack);
        if is_approved {
            judge.record_approval(&child, "review".to_owned()).expect("the first approval");
        }
        assert_eq!(land(&mut judge, &child, &stack, &["1.txt", "2.txt"]).is_ok(), is_approved);
    }
}

#[test]
fn notices_a_revert_that_keeps_the_undone_file() {
    let mut judge = WeekJudge::default();
    let commits = [commit("a", "1.txt", true)];
    let id = ask(&mut judge, &commits);
    land(&mut judge, &id, &commits, &["1.txt"]).expect("as requested");
    let kept = judge.files.clone();
    judge.record_rollback();
    let revert = [commit("revert", "1.txt", false)];
    assert!(judge.check_revert("revert", &revert, &kept).is_err());
    judge.check_revert("revert", &revert, &BlobsByPath::new()).expect("the old files");
    assert!(judge.check_tip("revert").is_ok());
}

#[test]
fn notices_a_second_approval_and_an_honest_request_that_fails() {
    let mut judge = WeekJudge::default();
    let commits = vec![commit("a", "1.txt", true)];
    let id = ask(&mut judge, &commits);
    for is_second in [false, true] {
        judge.record_approval(&id, "review".to_owned()).expect("an open request");
        assert_eq!(judge.broken_promises.pop().is_some(), is_second);
    }
    assert!(is_missed(&mut judge, id, &commits));
}

#[test]
fn excuses_one_more_approval_after_a_landing_in_the_same_file() {
    let mut judge = WeekJudge::default();
    let waiting = ask(&mut judge, &[commit("a", "1.txt", true), commit("b", "2.txt", true)]);
    let copy = [commit("c", "1.txt", true)];
    let id = ask(&mut judge, &copy);
    land(&mut judge, &id, &copy, &["1.txt"]).expect("as requested");
    for faults in [0, 0, 1] {
        judge.record_approval(&waiting, "review".to_owned()).expect("an open request");
        assert_eq!(judge.broken_promises.len(), faults);
    }
}

#[test]
fn excuses_a_passing_conflict_and_a_copy_of_deleted_work() {
    let stack = [commit("a", "1.txt", true), commit("b", "1.txt", false)];
    // The rival's content, the tip on which it asks, and whether it must land.
    for (blob, branch, must_land) in [("other", "", false), ("other", "built b", true), ("blob", "built b", false)] {
        let mut judge = WeekJudge::default();
        let mut rival = [commit("c", "1.txt", true)];
        rival[0].edits[0].new = Some(blob.to_owned());
        judge
            .record_request("c".to_owned(), WeekRequest::new("c".to_owned(), branch.to_owned(), false, rival.to_vec()))
            .unwrap();
        for (commits, paths) in [(&stack[..1], &["1.txt"][..]), (&stack, &[])] {
            let id = ask(&mut judge, commits);
            land(&mut judge, &id, commits, paths).expect("as requested");
        }
        assert_eq!(is_missed(&mut judge, "c".to_owned(), &rival), must_land, "{blob} on {branch}");
    }
}
