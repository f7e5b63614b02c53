//! Three simulated nodes of a production organism, from empty disks to the first entry. The test is the other parties:
//! it says their words over the network, and begins the journal as the operator.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use madsim::runtime::{Handle, NodeBuilder, Runtime};
use redlatch_base::Ignore;
use redlatch_base::transport::{Credentials, Dialer};
use redlatch_base::world::{now_unix_ms, sleep};
use redlatch_base::{PeerIdentity, Role};
use redlatch_journal::development::{DevParties, genesis_at};
use redlatch_kit::{ROOT, key, node_key, production};
use redlatch_link::founding::{ConsentingParty, FoundingNode};
use redlatch_model::settings::{DiskLimits, NodeSigningKeys, Timing};
use redlatch_node::{NodeParts, NodeProcess};
use redlatch_proto::answer::NoAnswer;
use redlatch_raft::proposal_queues::ProposerLimits;
use redlatch_raft::shared::WallClock;
use redlatch_service::diagnostics::Diagnostics;
use redlatch_store::SimDisk;
use redlatch_types::founding::{FoundingParty, parties};
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::records::Genesis;
use redlatch_types::{Digest, Envelope};

const BUNDLE: Digest = Digest([7; 32]);
const PEERS: u16 = 7400;
const CLIENTS: u16 = 7401;
/// Rounds of half a second before a test gives up.
const ROUNDS_MAX: usize = 120;

fn address(node: u8, port: u16) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, node], port))
}

fn credentials(genesis: &Genesis, role: Role, name: &str) -> Credentials {
    let identity = PeerIdentity::new(genesis.organism_id(), role, name);
    Credentials::simulated(identity.expect("a name"))
}

/// Runs a node on an empty disk.
async fn node(id: u8, genesis: Arc<Genesis>) {
    let diagnostics = Diagnostics::default();
    let others = (1..=3).filter(|other| *other != id);
    let process = NodeProcess::start(NodeParts {
        engine: SimDisk::new().open().expect("the disk opens"),
        genesis: Envelope::sign(genesis.scope(), &key(ROOT), &*genesis),
        keys: NodeSigningKeys {
            log: Arc::new(key(100 + id)),
            cosigner: Arc::new(key(110 + id)),
            record: Arc::new(key(node_key(id))),
        },
        bundle_digest: Some(BUNDLE),
        number: 0,
        rejoin: false,
        credentials: credentials(&genesis, Role::Node, &format!("n{id}")),
        peers_address: address(id, PEERS),
        clients_address: address(id, CLIENTS),
        peers: others.map(|other| (format!("n{other}"), address(other, PEERS).to_string())).collect(),
        clock: WallClock::system(),
        timing: Timing::default(),
        limits: ProposerLimits::default(),
        archive: None,
        disk: DiskLimits::default(),
        feature_level: LATEST_LEVEL,
        metrics: diagnostics.metrics,
        readiness: diagnostics.readiness,
    });
    let process = process.await.expect("the node starts");
    process.run(std::future::pending()).await.ignore("the test checks the other nodes");
}

/// Clients of all three nodes.
fn nodes(genesis: &Genesis, role: Role, name: &str) -> Vec<FoundingNode> {
    let dialer = Dialer::new(credentials(genesis, role, name));
    let client = |id: u8| {
        let address = address(id, CLIENTS).to_string();
        FoundingNode::new(&dialer, &format!("n{id}"), &address).expect("an address")
    };
    (1..=3).map(client).collect()
}

/// Says the party's word to all nodes.
async fn say(nodes: &[FoundingNode], genesis: &Genesis, party: &FoundingParty, is_empty: bool) {
    let number = (0..=255).find(|n| key(*n).public_key() == party.key);
    let speaker = ConsentingParty {
        scope: genesis.scope(),
        party: party.name.clone(),
        key: key(number.expect("a key of the test world")),
        bundle_digest: BUNDLE,
    };
    for node in nodes {
        node.send_consent(&speaker.sign_consent(is_empty)).await.expect("received");
        sleep(Duration::from_millis(10)).await;
    }
}

/// The parties that a node still waits for, once the nodes have agreed among themselves.
async fn missing_parties(node: &FoundingNode) -> Vec<String> {
    for _ in 0..ROUNDS_MAX {
        if let Ok(answer) = node.missing_consents().await {
            let missing: Vec<String> = answer.missing.into_iter().map(|it| it.party).collect();
            if !missing.iter().any(|party| party.starts_with("node/")) {
                return missing;
            }
        }
        sleep(Duration::from_millis(500)).await;
    }
    panic!("the nodes have not agreed among themselves");
}

async fn found(genesis: Arc<Genesis>) {
    let operator = nodes(&genesis, Role::Operator, "governor");
    let others = parties(&genesis).into_iter();
    let others: Vec<FoundingParty> = others.filter(|it| !it.name.starts_with("node/")).collect();
    let names: Vec<String> = others.iter().map(|it| it.name.clone()).collect();
    assert_eq!(missing_parties(&operator[0]).await, names);
    for party in &others {
        let refused = operator[0].begin(BUNDLE).await.expect_err("not all agree");
        assert_eq!(NoAnswer::of(&refused), Some(NoAnswer::NotYet), "{refused}");
        say(&operator, &genesis, party, party.is_service).await;
    }
    // A verifier that remembers a journal takes its word back. Nothing begins.
    let verifier = &others[0];
    say(&operator, &genesis, verifier, false).await;
    assert_eq!(missing_parties(&operator[0]).await, std::slice::from_ref(&verifier.name));
    assert!(operator[0].begin(BUNDLE).await.is_err());
    say(&operator, &genesis, verifier, true).await;
    let agent = nodes(&genesis, Role::Client, "agent");
    let denied = agent[0].begin(BUNDLE).await.expect_err("no operator");
    assert_eq!(NoAnswer::of(&denied), Some(NoAnswer::Denied), "{denied}");
    // The first node begins. The others get the journal from it.
    let mut rounds = 0;
    while let Err(status) = operator[0].begin(BUNDLE).await {
        rounds += 1;
        assert!(rounds < ROUNDS_MAX, "{status}");
        sleep(Duration::from_millis(500)).await;
    }
    for node in &operator {
        let mut rounds = 0;
        while !node.missing_consents().await.is_ok_and(|it| it.begun) {
            rounds += 1;
            assert!(rounds < ROUNDS_MAX, "{} has no journal", node.name);
            sleep(Duration::from_millis(500)).await;
        }
        node.begin(BUNDLE).await.expect("a repeat is safe");
    }
}

fn machine(here: &Handle, id: u8) -> NodeBuilder<'_> {
    here.create_node().name(format!("machine {id}")).ip(address(id, 0).ip())
}

async fn run() {
    let parties = DevParties { created_at: now_unix_ms() - 1_000, ..redlatch_kit::parties() };
    let genesis = Arc::new(production(genesis_at(parties, LATEST_LEVEL)));
    let here = Handle::current();
    for id in 1..=3 {
        let genesis = Arc::clone(&genesis);
        machine(&here, id).init(move || node(id, Arc::clone(&genesis))).build();
    }
    let outside = machine(&here, 9).build();
    outside.spawn(found(genesis)).await.expect("no panic");
}

#[test]
fn a_production_journal_begins_with_the_words_of_all_parties() {
    let world = std::thread::spawn(|| {
        let mut runtime = Runtime::with_seed_and_config(1, madsim::Config::default());
        runtime.set_time_limit(Duration::from_secs(600));
        runtime.block_on(run());
    });
    if let Err(panic) = world.join() {
        std::panic::resume_unwind(panic);
    }
}
