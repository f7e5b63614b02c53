//! What follows from the URL of a repository.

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
