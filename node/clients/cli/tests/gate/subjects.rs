//! Tests that gates follow the journal's subjects: they accept later ones and reject revoked ones,
//! and one lying node cannot change that.

use redlatch_base::keys::store_key;
use redlatch_types::records::{ActionPayload, ActorKind, ClientIdentity, SubjectPayload};
use redlatch_types::{Bytes, IntentDigest};

use crate::bench::{Bench, CommandResult, redlatch};
use crate::world::{AGENT, GATE, OTHER_AGENT, enrol, id, key, new_subject};

const MAIN: &str = "refs/heads/main";
/// Keys of subjects that are not in the genesis.
const LATE_AGENT_KEY: u8 = 60;
const LATE_GATE_KEY: u8 = 61;

fn change(change: SubjectPayload) -> ActionPayload {
    ActionPayload::SubjectChange(Box::new(change))
}

impl Bench {
    fn change_subjects(&self, payload: ActionPayload) {
        self.cluster.lock().world.make_change(payload);
    }

    fn push_candidate_by(&self, signer: u8, commit: &str) -> CommandResult {
        let option = self.candidate_option(signer, "repo", commit);
        let spec = format!("{commit}:refs/redlatch/candidate/{commit}");
        self.push(&[&option], &spec)
    }

    /// Returns the subjects in the journal.
    fn subjects(&self) -> Vec<ClientIdentity> {
        let governance = self.cluster.lock().world.governance();
        governance.subjects.values().cloned().collect()
    }

    fn nodes_show(&self, nodes: &[u64], subjects: Option<&[ClientIdentity]>) {
        let mut shared = self.cluster.lock();
        shared.subjects_of.clear();
        for node in nodes {
            let shown = subjects.map(<[_]>::to_vec);
            shared.subjects_of.insert(*node, shown);
        }
    }

    fn check(&self) -> CommandResult {
        redlatch(&["--config", &self.path("gate.toml"), "gate", "check"])
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn accepts_candidates_from_an_agent_enrolled_after_genesis() {
    let bench = Bench::new().await;
    let [_, b, c] = bench.first_commits();
    bench.push_candidate_by(LATE_AGENT_KEY, b).refused("client_refused");
    // One lying node cannot enrol an agent.
    let mut invented = bench.subjects();
    invented.push(new_subject("late", LATE_AGENT_KEY));
    for liar in 1..=3 {
        bench.nodes_show(&[liar], Some(&invented));
        bench.push_candidate_by(LATE_AGENT_KEY, b).refused("client_refused");
    }
    bench.nodes_show(&[], None);
    bench.change_subjects(enrol(new_subject("late", LATE_AGENT_KEY)));
    bench.push_candidate_by(LATE_AGENT_KEY, b).ok();
    // The gate needs a majority of answers.
    bench.nodes_show(&[2], None);
    bench.push_candidate_by(LATE_AGENT_KEY, c).ok();
    bench.nodes_show(&[2, 3], None);
    bench.push_candidate_by(LATE_AGENT_KEY, &bench.commits[0]).refused("status_missing");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_agent_stays_revoked_if_one_node_lies() {
    let bench = Bench::new().await;
    let [_, b, c] = bench.first_commits();
    let before = bench.subjects();
    bench.push_candidate_by(AGENT, b).ok();
    bench.change_subjects(change(SubjectPayload::Revoke(id("agent"))));
    for liar in 1..=3 {
        // Delete what the gate has stored, so that it depends on the nodes again.
        std::fs::remove_file(bench.at("state/subjects")).unwrap_or_default();
        bench.nodes_show(&[liar], Some(&before));
        bench.push_candidate_by(AGENT, c).refused("client_refused");
    }
    // Now the gate has stored the revocation. Neither missing answers nor an older majority can
    // remove it.
    bench.nodes_show(&[1, 2, 3], None);
    bench.push_candidate_by(AGENT, c).refused("client_refused");
    bench.nodes_show(&[1, 2, 3], Some(&before));
    bench.push_candidate_by(AGENT, c).refused("client_refused");
    bench.push_candidate_by(OTHER_AGENT, c).ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_an_agent_if_one_node_shows_its_revocation() {
    let bench = Bench::new().await;
    let b = &bench.commits[1];
    let mut revoked = bench.subjects();
    let agent = revoked.iter_mut().find(|it| it.public_key == key(AGENT).public_key());
    agent.expect("enrolled").revoked_at = Some(1);
    bench.nodes_show(&[3], Some(&revoked));
    let text = bench.push_candidate_by(AGENT, b).refused("client_refused");
    assert!(text.contains("agent is ignored"), "{text}");
    // The gate does not store a revocation that only one node shows, because that node may lie.
    bench.nodes_show(&[], None);
    bench.push_candidate_by(AGENT, b).ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gate_enrolled_after_genesis_works_until_it_is_revoked() {
    let bench = Bench::new().await;
    let [a, b, c] = bench.first_commits();
    store_key(&bench.at("late.key"), &key(LATE_GATE_KEY)).expect("stored");
    bench.configure(|text| text.replace("gate.key", "late.key"));
    let result = bench.check();
    assert_eq!(result.code, 2, "{}", result.text);
    result.refused("no executor enrolled for this repository");
    bench.nodes_show(&[1, 2], None);
    let result = bench.check();
    assert_eq!(result.code, 4, "{}", result.text);
    result.refused("the nodes did not show later executors");
    bench.nodes_show(&[], None);

    let gate = ClientIdentity { actor_kind: ActorKind::Gate, ..new_subject("late-gate", LATE_GATE_KEY) };
    bench.change_subjects(enrol(gate));
    assert!(bench.check().ok().contains("late-gate"));
    // The gate has stored its name, and does not need the nodes for it.
    bench.nodes_show(&[1, 2, 3], None);
    assert!(bench.check().ok().contains("late-gate"));
    bench.nodes_show(&[], None);
    let intent = bench.committed_for("late-gate", a, b);
    bench.land(intent, b, MAIN).ok();
    assert_eq!(bench.effect(intent), "Done");

    bench.change_subjects(change(SubjectPayload::Revoke(id("late-gate"))));
    bench.push_candidate_by(AGENT, c).refused("which is revoked");
    bench.check().refused("which is revoked");
    // The gate of the genesis is another subject, and still works.
    bench.configure(|text| text.replace("late.key", "gate.key"));
    assert_ne!(key(GATE).public_key(), key(LATE_GATE_KEY).public_key());
    bench.push_candidate_by(AGENT, c).ok();
}

impl Bench {
    /// Commits a landing on the main branch for another gate.
    fn committed_for(&self, gate: &str, old: &str, new: &str) -> IntentDigest {
        let mut shared = self.cluster.lock();
        let mut proposal = shared.world.proposal("agent", MAIN, 0, 1);
        proposal.executor_subject_id = Some(id(gate));
        let ActionPayload::Land(land) = &mut proposal.payload else { unreachable!("the bench lands") };
        land.old = Bytes(hex::decode(old).expect("hex"));
        land.new = Bytes(hex::decode(new).expect("hex"));
        let command = shared.world.freeze_command(AGENT, "agent", &proposal);
        let intent = shared.world.freeze(command);
        shared.world.commit(intent);
        intent
    }
}
