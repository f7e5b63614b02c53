//! URLs, patterns, answers to a push, and the pace of calls.

use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_gate::relay::PushFailure;

use super::*;

#[test]
fn finds_the_api_and_the_project_of_a_url() {
    for (url, api, project) in [
        ("https://github.com/team/app", "https://api.github.com", "team/app"),
        ("git@github.example:team/app.git", "https://github.example/api/v3", "team/app"),
        ("ssh://git@gitlab.example:2222/group/team/app.git", "https://gitlab.example/api/v4", "group/team/app"),
        ("https://gitea.example:3000/team/app.git/", "https://gitea.example:3000/api/v1", "team/app"),
    ] {
        let config = ForgeConfig::of_url(url, None, None).expect("a forge");
        assert_eq!((config.api.as_str(), config.project.as_str()), (api, project));
    }
}

#[test]
fn refuses_a_url_with_a_login_or_without_tls() {
    for url in [
        "https://a:secret@github.com/team/app",
        "http://github.com/team/app",
        "https://git.example/team/app",
        "team/app",
    ] {
        let failure = ForgeConfig::of_url(url, None, None).expect_err("refused");
        assert!(!failure.text.contains("secret"), "{failure}");
    }
}

#[test]
fn completes_a_url_that_gitlab_would_redirect() {
    for ending in ["", "/", ".git", ".git/"] {
        let config = ForgeConfig::of_url(&format!("https://gitlab.example/team/app{ending}"), None, None);
        assert_eq!(config.expect("a forge").url, "https://gitlab.example/team/app.git");
    }
}

#[test]
fn only_two_stars_before_a_slash_cross_folders() {
    let fitting =
        |pattern: &str| ["qa/1", "qa/a/1", "qa"].map(|it| existing::matches_pattern(pattern.as_bytes(), it.as_bytes()));
    for pattern in ["qa/*", "qa/**", "q?/[0-9]"] {
        assert_eq!(fitting(pattern), [true, false, false], "{pattern}");
    }
    assert_eq!(fitting("qa/**/*"), [true, true, false]);
    assert_eq!(fitting("**/*"), [true; 3]);
}

#[test]
fn an_outage_is_no_refusal() {
    let outage = "!\ta:refs/heads/main\t[remote rejected] (failure)\n";
    assert!(matches!(store::push_failure(outage), PushFailure::Lost(_)));
    let refusal = format!("{outage}!\tb:refs/heads/b\t[remote rejected] (push declined due to rule violations)\n");
    assert!(matches!(store::push_failure(&refusal), PushFailure::Rejected(_)));
}

#[test]
fn fifty_repositories_stay_within_the_documented_rates() {
    let (pace, start) = (Pace::default(), Monotonic::now());
    pace.set_repositories(50);
    let [github, gitlab] = [ForgeKind::Github, ForgeKind::Gitlab].map(|it| pace.requests_interval(it));
    let intervals = [github, gitlab, pace.comparison_interval(), pace.rules_interval()];
    assert_eq!(intervals.map(|it| it.as_secs()), [25, 60, 50, 600]);
    let admitted =
        |minute: u64| (0..100).filter(|_| pace.admit_write(start.plus(Duration::from_secs(60 * minute)))).count();
    assert_eq!([0, 1, 2, 3, 4, 5, 6, 59, 60].map(admitted), [75, 75, 75, 75, 75, 75, 30, 0, 75]);
}

#[test]
fn invitations_leave_room_for_answers_and_past_requests_slow_the_listing() {
    let (pace, now) = (Pace::default(), Monotonic::now());
    assert_eq!((0..100).filter(|_| pace.has_room(now, 60) && pace.admit_write(now)).count(), 45);
    assert!(pace.admit_write(now));
    assert_eq!([100, 20_000].map(|it| Pace::listing_interval(it).as_secs()), [5, 1_000]);
}
