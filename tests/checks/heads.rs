//! Only a head that a protected branch has reached is a base, or fills a cache.

use super::*;

/// Shows which commits have filled the cache, and adds its own.
const CACHE_TEST: &str = "echo \"cache: [$(cat ~/seen)]\"; tr -d '\\n' <name >>~/seen\n";

#[test]
fn only_a_landed_head_of_a_protected_branch_fills_a_cache_or_is_a_base() {
    let (organism, clone) = checked_organism("heads", &[]);
    organism.propose_and_approve(&["protect", "main", "release/", "--future"]);
    let runner = Runner::start_with(&organism, "runner", "runner", "[sandbox]\ncache = true\n");
    // Returns the landing's intent.
    let land = |name: &str, branch: &str, cached: &str| {
        let commit = clone.commit("name", name);
        let landed = clone.json("agent", &format!("land --ref {branch}"));
        let log = clone.run("check log");
        assert!(log.out.contains(&format!("cache: [{cached}]")), "{log:#?}");
        if branch == "main" {
            eventually("the landing fills the cache", STEP_TIMEOUT, || {
                let log = runner.process.output();
                log.lines().any(|it| it.contains("fill its cache") && it.contains(&commit)).then_some(())
            });
        }
        landed["intent"].as_str().expect("a digest").to_owned()
    };
    clone.commit("cache.test", CACHE_TEST);
    land("a", "main", "");
    let undone = land("b", "main", "a");

    let _order = organism.order_rollback(&undone);
    organism.wait_until_stops_end("after the rollback");
    organism.reconcile();
    organism.propose_and_approve(&["reset", "--cause", "undone"]);
    organism.propose_and_approve(&["grant", "restore"]);
    clone.git("reset -q --hard HEAD~1");
    land("c", "main", "");

    // Free branches are nearer than `main`, and come before it in the alphabet.
    clone.commit("near", "");
    let pushes = Vec::from_iter((0..3).map(|it| format!("HEAD:refs/heads/feature/{it}")));
    clone.git(&format!("push -q origin {}", pushes.join(" ")));
    land("d", "feature/0", "");
    land("e", "release/1", "");

    clone.commit("check.sh", "echo no test ran\n");
    clone.git("push -q origin HEAD:refs/heads/scratch");
    clone.commit("name", "f");
    clone.run("land --ref scratch").assert_exit(0, &[]);
    clone.commit("name", "g");
    clone.landing("--ref release/2", "waiting for 1 approval");
}
