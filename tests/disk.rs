//! Tests services with little space: a full disk, a limit, and old leaves that move to files.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::leaf_at::At;
use redlatch_tests::caller::{Caller, Outbox, Signer, random};
use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT};
use redlatch_tests::eventually;
use redlatch_tests::journal::{agreed_journal, load};
use redlatch_tests::organism::Organism;
use redlatch_tests::process::{Answer, Process, command, page, preload};
use redlatch_tests::stores::assert_replays;
use redlatch_tiles::TileFolder;
use redlatch_types::event::{Acceptance, Reply};
use redlatch_types::policy::{Policy, RequiredSigners};
use redlatch_types::receipt::{Receipt, verify_for};
use redlatch_types::records::RedScope;
use redlatch_types::{Canonical, EventId};
use tonic::Status;

/// Clients that fill the journal, and their commands. Each command is a leaf.
const CLIENTS: usize = 20;
const COMMANDS_PER_CLIENT: usize = 300;
/// The journal takes its first snapshot after this number of leaves. Only older leaves are moved.
const SNAPSHOT_LEAVES: u64 = 4_096;

/// Submits a command to one node.
fn submit_to(caller: &Caller, node: &str, command: &[u8]) -> Result<Reply, Status> {
    let mut client = caller.authority(node);
    let request = v1::SubmitRequest { command: command.to_vec(), receipt_wait_ms: 0 };
    let answer = caller.run(client.submit(request))?.into_inner();
    Ok(Reply::from_canonical(&answer.reply).expect("canonical"))
}

fn disk_note(caller: &Caller, node: &str) -> Option<String> {
    caller.cluster_report(node).map(|report| report.disk)
}

#[test]
fn a_node_without_space_stops_cleanly_and_comes_back_with_everything() {
    let mut cluster = Cluster::start("no-space");
    let library = preload("full_disk", cluster.folder().path());
    let flag = cluster.folder().path().join("full");
    let data = cluster.disk("n3");
    let spawn = |cluster: &mut Cluster| {
        let mut command = cluster.command_of("n3");
        command.env("LD_PRELOAD", &library).env("FULL_DISK", &flag);
        cluster.spawn("n3", &mut command);
    };
    cluster.stop("n3");
    spawn(&mut cluster);
    cluster.wait_ready("n3");
    cluster.freeze("refs/heads/one");
    std::fs::write(&flag, "").expect("the folder of this test is writable");
    cluster.freeze("refs/heads/two");
    // The second start finds the disk as full as before.
    for start in ["first", "second"] {
        let (code, output) = cluster.wait_for_exit("n3");
        assert_eq!(code, Some(1), "{start}: {output}");
        assert!(output.contains("is full"), "{start}: {output}");
        assert!(!data.join("ballast").exists(), "{start}");
        if start == "first" {
            spawn(&mut cluster);
        }
    }
    std::fs::remove_file(&flag).expect("just written");
    cluster.start_again("n3");
    assert!(data.join("ballast").exists(), "reserved for the next time");
    let caller = Caller::of(&cluster, "clients/operator");
    let journal = agreed_journal(&cluster, &caller);
    assert_eq!(journal.state.authority.intents.len(), 2);
}

#[test]
fn near_its_limit_a_node_warns_and_at_its_limit_it_takes_only_stops() {
    let mut cluster = Cluster::start("disk-limit");
    cluster.freeze("refs/heads/before");
    for node in Cluster::names() {
        cluster.stop(node);
    }
    for node in Cluster::names() {
        // The ballast alone takes more.
        cluster.spawn_with(node, &["disk.max_mb=1"]);
    }
    let agent = Caller::of(&cluster, "clients/agent");
    let status = agent.run(agent.nodes().fetch_any_status(random(), STEP_TIMEOUT));
    let state_time = status.expect("a status").record().state_time;
    let freeze = Signer::agent(&cluster).freeze(state_time, EventId(random()));
    eventually("the leader refuses new work", STEP_TIMEOUT, || {
        let answers = Cluster::names().map(|node| submit_to(&agent, node, &freeze));
        let refused = answers.into_iter().find_map(|answer| {
            let status = answer.expect_err("no node has space");
            status.message().contains("disk full").then_some(status)
        })?;
        assert_eq!(NoAnswer::of(&refused), Some(NoAnswer::Unavailable));
        Some(())
    });
    for node in Cluster::names() {
        let note = disk_note(&agent, node).expect("the node runs");
        assert!(note.contains("disk full"), "{node}: {note}");
        let ready = page(cluster.address(node, "diagnostics"), "/readyz");
        let (code, body) = ready.expect("the node runs");
        assert!(code == 503 && body.contains("unmet disk"), "{node}: {body}");
    }
    let sentinel = Caller::of(&cluster, "sentinel");
    let red = Outbox::of(&cluster).red(&RedScope::Everything);
    eventually("the RED is latched", STEP_TIMEOUT, || {
        let answers = Cluster::names().map(|node| submit_to(&sentinel, node, &red));
        let mut replies = answers.into_iter().flatten();
        let is_latched = |it| matches!(it, Reply::Accepted(Acceptance::Latched(_)));
        replies.any(is_latched).then_some(())
    });
    for node in Cluster::names() {
        cluster.stop(node);
    }
    for node in Cluster::names() {
        // The ballast alone takes more than 1% of this limit.
        cluster.spawn_with(node, &["disk.max_mb=1000", "disk.alarm_percent=1"]);
    }
    cluster.start_all();
    cluster.freeze("refs/heads/after");
    for node in Cluster::names() {
        let note = disk_note(&agent, node).expect("the node runs");
        assert!(note.contains("disk nearly full"), "{node}: {note}");
    }
}

fn fill_journal(cluster: &Cluster, caller: &Caller) {
    let signer = Arc::new(Signer::agent(cluster));
    let client =
        |_| caller.spawn(load(caller.nodes(), Arc::clone(&signer), Arc::default(), STEP_TIMEOUT, COMMANDS_PER_CLIENT));
    let clients: Vec<_> = (0..CLIENTS).map(client).collect();
    for client in clients {
        caller.run(client).expect("a client ends by itself");
    }
}

/// Asks one node for the receipt of a leaf, and verifies it.
fn has_receipt(cluster: &Cluster, caller: &Caller, node: &str, position: u64) -> bool {
    let text = caller.run(caller.only_node(node).receipt_for(
        At::Position(position),
        RequiredSigners::Nodes,
        Duration::from_secs(2),
    ));
    let Ok(text) = text else { return false };
    let receipt = Receipt::parse(text.as_bytes()).expect("a receipt");
    let policy = cluster.organism_folder().join("trust-policy.txt");
    let policy = std::fs::read(policy).expect("`redlatch init` creates it");
    let policy = Policy::parse(&policy).expect("a policy");
    let verified = verify_for(&receipt, &policy, RequiredSigners::Nodes);
    verified.expect("it must be valid").index == position
}

#[test]
fn old_leaves_move_to_files_and_stay_provable() {
    let mut cluster = Cluster::create("archive");
    let archives = cluster.folder().path().join("archives");
    let spawn = |cluster: &mut Cluster, node: &str| {
        let folder = archives.join(node).display().to_string();
        cluster.spawn_with(node, &[&format!("archive.folder={folder}"), "archive.keep_leaves=0"]);
    };
    for node in Cluster::names() {
        spawn(&mut cluster, node);
    }
    cluster.start_all();
    let caller = Caller::of(&cluster, "clients/agent");
    fill_journal(&cluster, &caller);
    for node in Cluster::names() {
        let address = cluster.address(node, "diagnostics");
        eventually("old leaves are moved", STEP_TIMEOUT, || {
            let (_, metrics) = page(address, "/metrics")?;
            let name = "redlatch_journal_moved_leaves ";
            let mut moved = metrics.lines().filter_map(|line| line.strip_prefix(name));
            let moved: u64 = moved.next()?.parse().expect("a number");
            (moved >= SNAPSHOT_LEAVES).then_some(())
        });
        assert_eq!(disk_note(&caller, node).as_deref(), Some(""), "{node}");
    }
    let moved = usize::try_from(SNAPSHOT_LEAVES).expect("small");
    let [leaves, others] = ["n1", "n2"].map(|node| caller.leaves(node)[..moved].to_vec());
    assert!(leaves == others, "n2 has other leaves");
    let folder = TileFolder::new(&archives.join("n3"));
    let bundle = redlatch_journal::tiles::bundles(0, 256).next();
    let bundle = bundle.expect("one bundle");
    assert!(folder.leaves(bundle).expect("a file") == leaves[..256]);
    assert!(folder.checkpoint().expect("readable").is_some());
    assert!(has_receipt(&cluster, &caller, "n1", 300));

    // A node works without its folder, and finds it again by itself.
    let (mounted, away) = (archives.join("n1"), archives.join("away"));
    cluster.stop("n1");
    std::fs::rename(&mounted, &away).expect("both lie in the folder of this test");
    spawn(&mut cluster, "n1");
    cluster.wait_ready("n1");
    eventually("n1 misses its folder", STEP_TIMEOUT, || {
        let note = disk_note(&caller, "n1")?;
        note.contains("is its volume mounted?").then_some(())
    });
    assert!(!has_receipt(&cluster, &caller, "n1", 300));
    let (_, newest) = cluster.freeze("refs/heads/later");
    eventually("n1 proves new leaves", STEP_TIMEOUT, || has_receipt(&cluster, &caller, "n1", newest).then_some(()));
    std::fs::rename(&away, &mounted).expect("both lie in the folder of this test");
    eventually("n1 has its folder again", STEP_TIMEOUT, || {
        let is_fine = disk_note(&caller, "n1")?.is_empty();
        (is_fine && has_receipt(&cluster, &caller, "n1", 300)).then_some(())
    });
    assert_replays(&caller.leaves("n1"));
    let reason = "the old leaves are not in the stores, so the test has replayed what n1 serves";
    cluster.folder().skip_replay(reason);
}

/// Runs a shell script with a folder as `$0`, until the result is dropped. Returns when it has printed `running`.
fn run_beside(organism: &Organism, name: &str, wrapper: &[&str], script: &str, folder: &Path) -> Process {
    let mut shell = command(Path::new("env"));
    shell.args(wrapper).args(["sh", "-c", script]).arg(folder);
    let mut process = Process::start(&mut shell, Path::new(&organism.path(&format!("{name}.log"))));
    eventually(name, STEP_TIMEOUT, || {
        assert!(process.ended().is_none(), "{}", process.output());
        process.output().contains("running").then_some(())
    });
    process
}

/// Mounts a file system of 128 MiB in a namespace that ends with the returned process. Also returns its path.
fn small_volume(organism: &Organism) -> (Process, PathBuf) {
    let folder = organism.path("volume");
    let script = r#"mkdir "$0" && mount -t tmpfs -o size=128m none "$0" && echo running && exec sleep 3600"#;
    let holder = run_beside(organism, "mount", &["unshare", "--map-root-user", "--mount"], script, Path::new(&folder));
    let path = PathBuf::from(format!("/proc/{}/root{folder}", holder.id()));
    (holder, path)
}

#[test]
fn sentinel_and_actuator_warn_early_and_take_reds_on_a_full_disk() {
    const PARTIES: [&str; 2] = ["actuator", "sentinel"];
    let mut organism = Organism::start("stops-without-space");
    let (_holder, volume) = small_volume(&organism);
    for name in PARTIES {
        organism.stop(name);
        Answer::of(command(Path::new("mv")).arg(organism.disk(name)).arg(volume.join(name))).assert_exit(0, &[]);
        std::os::unix::fs::symlink(volume.join(name), organism.disk(name)).expect("writable");
    }
    organism.start_all();
    for metrics in ["n1", "v1", "sentinel", "actuator"].map(|name| organism.metrics(name)) {
        assert!(metrics.contains("redlatch_disk_free_bytes{folder="), "{metrics}");
    }
    let is_low = |name: &str| {
        organism.metrics(name).lines().any(|it| it.starts_with("redlatch_disk_low_count") && it.ends_with(" 1"))
    };
    assert!(!PARTIES.into_iter().any(is_low));

    let free = || rustix::fs::statvfs(&volume).map(|it| it.f_bavail * it.f_frsize).expect("mounted");
    let most = usize::try_from(free() - (16 << 20)).expect("a small volume");
    std::fs::write(volume.join("most"), vec![1; most]).expect("it fits");
    eventually("metrics and status warn of both disks", STEP_TIMEOUT, || {
        let status = organism.tool(&["status"]).out;
        let is_named = |name: &str| status.lines().any(|it| it.contains(name) && it.contains("disk nearly full"));
        PARTIES.into_iter().all(|name| is_low(name) && is_named(name)).then_some(())
    });

    // This program takes each block that becomes free.
    let script = r#"echo running; while [ -d "$0" ]; do cat /dev/zero >>"$0/rest" 2>/dev/null; sleep 0.02; done"#;
    let _filler = run_beside(&organism, "filler", &[], script, &volume);
    let raise = |organism: &Organism, scope: &str| {
        eventually("no byte is free", STEP_TIMEOUT, || (free() == 0).then_some(()));
        organism.tool(&["red", "raise", "--scope", scope, "--reason", "no space"]).assert_exit(0, &[]);
        organism.wait_until_stops_end(scope);
    };
    raise(&organism, "subject:agent");
    // redb shrinks its file at a clean stop, and repairs it after a kill.
    for (is_clean, scope) in [(true, "action:land"), (false, "repository:demo")] {
        for name in PARTIES {
            if is_clean { organism.stop(name) } else { organism.kill(name) }
        }
        eventually("no byte is free", STEP_TIMEOUT, || (free() == 0).then_some(()));
        organism.start_all();
        raise(&organism, scope);
    }
    let stops = organism.tool(&["-o", "json", "red", "show"]).json();
    assert_eq!(stops["latches"].as_array().map(Vec::len), Some(3), "{stops}");
    organism.propose_and_approve(&["reset", "--cause", "a drill"]);
    organism.wait_until_green();
}
