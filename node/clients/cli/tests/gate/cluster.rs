//! The fake nodes of these tests. They answer about intents with the real node's code.

use redlatch_fakes::cluster::View;
pub use redlatch_fakes::cluster::{Cluster, NodeBehaviour};
use redlatch_journal::development::{self, DevSubject};
use redlatch_kit::{id, key, parties};
use redlatch_model::view;
use redlatch_types::records::{ActorKind, Genesis};

/// Key of the enrolled runner.
pub const RUNNER: u8 = 13;

/// The genesis of the shared test world, with a runner in addition.
fn genesis(feature_level: u64) -> Genesis {
    let mut parties = parties();
    parties.subjects.push(DevSubject {
        subject_id: id("runner"),
        actor_kind: ActorKind::Runner,
        public_key: key(RUNNER).public_key(),
    });
    development::genesis_at(parties, feature_level)
}

/// Three nodes and three verifiers cosign the receipts of this cluster.
pub fn start(feature_level: u64) -> Cluster {
    let cluster = Cluster::with_quorum_key(genesis(feature_level));
    let mut shared = cluster.lock();
    (shared.cosigners, shared.witnesses) = (vec![1, 2, 3], 3);
    shared.view = Some(View {
        status: |authority, free| {
            let (nonce, intent) = (free.nonce, free.intent_digest);
            let query = view::StatusQuery { nonce, intent };
            view::status(authority, free.tree_size, free.node_id, query, &[]).expect("started")
        },
        in_force: view::in_force,
        rollbacks: view::rollbacks_of,
    });
    drop(shared);
    cluster
}
