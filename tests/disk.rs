//! Tests nodes with little space: a full disk, a limit, and old leaves that move to files.

use std::sync::Arc;
use std::time::Duration;

use redlatch_node::tile_folder::TileFolder;
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::leaf_at::At;
use redlatch_tests::caller::{Caller, Outbox, Signer, random};
use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT};
use redlatch_tests::eventually;
use redlatch_tests::journal::{agreed_journal, load};
use redlatch_tests::process::{page, preload};
use redlatch_tests::stores::assert_replays;
use redlatch_types::event::{Accepted, Reply};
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
        let is_latched = |it| matches!(it, Reply::Accepted(Accepted::Latched(_)));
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
