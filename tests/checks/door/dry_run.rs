//! The dry run of the tool `land`.

use super::*;

/// Begins a dry run, and waits for its end.
fn ended(mcp: &mut Mcp, arguments: &Value) -> Value {
    let first = mcp.call("land", arguments);
    if first["state"] != "waiting" {
        return first;
    }
    eventually("the dry run ends", STEP_TIMEOUT, || {
        Some(mcp.call("wait", &first["next"]["arguments"])).filter(|it| it["state"] != "waiting")
    })
}

/// No runner runs, and only the organism knows the check's command.
#[test]
fn a_dry_run_predicts_the_landing_and_changes_nothing() {
    let (organism, clone) = checked_organism("dry-run", &[]);
    let head = clone.landed("main");
    let traces = || (git(&organism.bare(), &["for-each-ref"]), clone.json("operator", "queue")["entries"].clone());
    let before = traces();
    let mut mcp = Mcp::of(clone.command("agent", "mcp --wait 0").env("XDG_CACHE_HOME", organism.path("cache")));
    let dry_run = json!({ "dry_run": true });

    clone.git("reset -q --hard HEAD~1");
    let commit = clone.commit("NOTES.md", "Notes\n");
    let stale = ended(&mut mcp, &dry_run);
    assert_eq!(stale["next"]["arguments"], json!({ "commit": commit, "rebase": true, "dry_run": true }), "{stale:#}");
    let alone = ended(&mut mcp, &stale["next"]["arguments"]);
    assert_eq!(alone["untrusted_data"]["dry_run"]["verdict"], "alone", "{alone:#}");
    assert_eq!(alone["untrusted_data"]["dry_run"]["base"], head);
    assert_eq!(alone["next"]["arguments"], json!({ "commit": commit, "ref": "refs/heads/main", "rebase": true }));

    clone.git(&format!("reset -q --hard {head}"));
    clone.commit("check.sh", &format!("{SCRIPT}true\n"));
    let asks = ended(&mut mcp, &dry_run);
    assert_eq!(asks["untrusted_data"]["dry_run"]["verdict"], "ask", "{asks:#}");
    assert!(asks["untrusted_data"]["dry_run"]["reasons"].to_string().contains("check.sh"), "{asks:#}");

    let keys = organism.path("organism/clients/agent");
    clone.commit("own.test", &format!("[ -e {keys} ] || echo no keys here; false\n"));
    let fails = ended(&mut mcp, &dry_run);
    assert_eq!(fails["untrusted_data"]["dry_run"]["verdict"], "fails", "{fails:#}");
    assert!(fails["untrusted_data"]["dry_run"]["log"].to_string().contains("no keys here"), "{fails:#}");
    assert!(!fails["next"].to_string().contains("own.test"), "{fails:#}");

    // This number tells the check's process from all others.
    let seconds = format!("600.{}", std::process::id());
    clone.commit("own.test", &format!("sleep {seconds}\n"));
    assert_eq!(mcp.call("land", &dry_run)["state"], "waiting");
    let second = mcp.call("land", &json!({ "dry_run": true, "commit": commit }));
    assert!(second["state"] == "unavailable" && second.to_string().contains("another dry run"), "{second:#}");
    assert_eq!(mcp.call("land", &json!({ "dry_run": true, "pull_request": 1 }))["code"], "usage");

    let is_running = || {
        let mut processes = std::fs::read_dir("/proc").expect("readable").flatten();
        processes.any(|it| std::fs::read_to_string(it.path().join("cmdline")).is_ok_and(|line| line.contains(&seconds)))
    };
    eventually("the check runs", STEP_TIMEOUT, || is_running().then_some(()));
    drop(mcp);
    eventually("the check ends with the server", STEP_TIMEOUT, || (!is_running()).then_some(()));
    assert_eq!(traces(), before);
}
