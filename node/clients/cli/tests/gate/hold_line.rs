//! Tests the gate with an actuator whose answers the test chooses. The hold line is the connection on which the
//! actuator says which scopes it holds (blocks).

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use redlatch_base::Role;
use redlatch_base::transport::{Credentials, Limits, Listener, Routes, caller, serve};
use redlatch_proto::v1;
use redlatch_proto::v1::hold_line_server::{HoldLine, HoldLineServer};
use redlatch_types::limits::MINUTE_MS;
use redlatch_types::records::{ActionClass, PermitBeat, RedScope, ScopeState, SentinelHealth};
use redlatch_types::{Canonical, Digest, Envelope, IntentDigest, OutboxEpoch, SignatureScope};
use tonic::{Request, Response, Status};

use crate::bench::Bench;
use crate::cluster::NodeBehaviour;
use crate::world::{ACTUATOR, Outbox, key};

const MAIN: &str = "refs/heads/main";

/// The state of the fake actuator.
#[derive(Default)]
pub struct ActuatorState {
    address: Option<SocketAddr>,
    scope: Option<SignatureScope>,
    /// The held scopes, and the number of the first question for which they count.
    held: (usize, Vec<RedScope>),
    /// How many questions it has answered.
    asked: usize,
    /// The number of the first question that it does not answer.
    down_from: Option<usize>,
}

#[derive(Clone, Default)]
pub struct FakeActuator(Arc<Mutex<ActuatorState>>);

impl FakeActuator {
    pub async fn serve(&self, credentials: &Credentials, scope: SignatureScope) {
        self.lock().scope = Some(scope);
        let anywhere = SocketAddr::from(([127, 0, 0, 1], 0));
        let listener = Listener::bind(anywhere, credentials, &[Role::Gate], Limits::default());
        let listener = listener.await.expect("bound");
        self.lock().address = Some(listener.address());
        let routes = Routes::new().service(HoldLineServer::new(self.clone()));
        tokio::spawn(serve(listener, routes, std::future::pending()));
    }

    fn lock(&self) -> MutexGuard<'_, ActuatorState> {
        self.0.lock().expect("no thread may panic while it has the lock")
    }

    /// Makes the actuator hold these scopes after its next `after` answers.
    fn holds(&self, after: usize, scopes: &[RedScope]) {
        let mut state = self.lock();
        state.held = (state.asked + after, scopes.to_vec());
    }

    /// Begins an outage after its next `after` answers. `None` ends the outage.
    fn fails(&self, after: Option<usize>) {
        let mut state = self.lock();
        state.down_from = after.map(|it| state.asked + it);
    }
}

#[tonic::async_trait]
impl HoldLine for FakeActuator {
    async fn permit(&self, request: Request<v1::PermitRequest>) -> Result<Response<v1::PermitResponse>, Status> {
        caller(&request)?;
        let mut state = self.lock();
        if state.down_from.is_some_and(|it| it <= state.asked) {
            return Err(Status::unavailable("the actuator is down"));
        }
        let (from, held) = state.held.clone();
        let held = if state.asked < from { Vec::new() } else { held };
        state.asked += 1;
        let beat = PermitBeat {
            nonce: Digest(request.into_inner().nonce.try_into().expect("32 bytes")),
            held,
            sentinel: SentinelHealth::Beating,
            seen_outbox_epoch: OutboxEpoch(0),
        };
        let scope = state.scope.expect("the actuator must be running");
        let permit_beat = Envelope::sign(scope, &key(ACTUATOR), &beat).to_canonical();
        Ok(Response::new(v1::PermitResponse { permit_beat }))
    }
}

/// Configures the gate to ask the actuator too. `settings` are additional lines of its configuration.
fn use_hold_line(bench: &Bench, settings: &str) {
    let address = bench.actuator.lock().address.expect("the actuator must be running");
    let settings = format!("hold_line = \"{address}\"\n{settings}\n[nodes]");
    bench.configure(|text| text.replace("[nodes]", &settings));
}

fn subject(name: &str) -> RedScope {
    RedScope::Subject(name.parse().expect("a name"))
}

#[tokio::test(flavor = "multi_thread")]
async fn denies_a_held_push_while_all_nodes_are_down() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    use_hold_line(&bench, "");
    // Nothing listens at this address.
    bench.configure(|text| {
        let down = |text: String, address: &String| text.replace(address, "127.0.0.1:1");
        bench.addresses.values().fold(text, down)
    });
    for scope in [RedScope::Everything, RedScope::Intent(intent), subject("gate")] {
        bench.actuator.holds(0, &[scope]);
        let text = bench.land(intent, b, MAIN).refused("refused held: ");
        assert!(text.contains("The actuator holds this scope"), "{text}");
    }
    // No node can tell whose intent it is. The gate still reports that the actuator holds a
    // subject.
    bench.actuator.holds(0, &[subject("agent")]);
    let expected = "unavailable held: the actuator holds subject:agent";
    bench.land(intent, b, MAIN).refused(expected);
    bench.actuator.holds(0, &[]);
    let text = bench.land(intent, b, MAIN).refused("unavailable ");
    assert!(!text.contains("held"), "{text}");
    assert_eq!(bench.head(MAIN), *a);
}

#[tokio::test(flavor = "multi_thread")]
async fn denies_a_push_if_a_red_arrives_after_the_claim() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    use_hold_line(&bench, "");
    bench.actuator.holds(1, &[subject("agent")]);
    bench.land(intent, b, MAIN).refused("refused held: ");
    assert_eq!(bench.head(MAIN), *a);
    assert_eq!(bench.effect(intent), "Failed", "the claim must end as failed");
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_a_stopped_approver_and_a_free_base_that_level_9_accepts() {
    use redlatch_kit::journal::NO_COMMIT;
    use redlatch_types::Bytes;
    use redlatch_types::limits::SCOPE_LEVEL;
    use redlatch_types::records::{ActionPayload, BaseBranch, RefProtection, Text, Tier};

    // A held organism's gate still carries out what an old level has decided.
    let bench = Bench::found("sha1", SCOPE_LEVEL - 1).await;
    let [_, b, _] = bench.first_commits();
    use_patient_hold_line(&bench);
    let scratch = "refs/heads/scratch";
    bench.cluster.world(|world| {
        world.land(scratch, NO_COMMIT, 1);
        let protection = RefProtection {
            ref_prefixes: vec![Text::lossy("refs/heads/release/")],
            ..world.governance().constitution.protection_of(&redlatch_kit::id("repo"))
        };
        world.make_change(world.amendment(|it| it.protections = vec![protection]));
        world.make_change(world.demotion("agent", Tier::A1));
    });
    let land = |reference: &str, base: Option<&str>| {
        let intent = bench.cluster.world(|world| {
            let mut proposal = world.proposal("agent", reference, NO_COMMIT, 1);
            (proposal.applicable_grant_id, proposal.asks_persons) = (None, Some(true));
            proposal.base = base.map(|it| BaseBranch { reference: Text::lossy(it), head: Bytes(vec![1; 20]) });
            if let ActionPayload::Land(land) = &mut proposal.payload {
                land.new = Bytes(hex::decode(b).expect("hex"));
            }
            let intent = world.freeze_as("agent", &proposal).expect("accepted");
            world.commit_approved(intent);
            intent
        });
        bench.land(intent, b, reference)
    };
    land("refs/heads/release/1", Some(scratch)).refused("refused stale_head: ");
    bench.actuator.holds(0, &[subject("alice")]);
    land("refs/heads/release/2", None).refused("refused held: ");
    bench.actuator.holds(0, &[subject("bob")]);
    land("refs/heads/release/3", None).ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_the_age_of_the_actuators_answer() {
    let bench = Bench::new().await;
    let [a, b, _] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    // The gate waits 250 ms for a silent node, which is longer than the limit of 200 ms.
    bench.cluster.set_behaviour(3, NodeBehaviour::Nothing);
    use_hold_line(&bench, "hold_line_freshness_ms = 200");
    bench.land(intent, b, MAIN).refused("unavailable hold_line_");
    assert_eq!(bench.head(MAIN), *a);
    bench.configure(|text| text.replace("hold_line_freshness_ms = 200", ""));
    bench.land(intent, b, MAIN).ok();
}

/// Configures a hold line whose answers do not expire on a slow machine.
fn use_patient_hold_line(bench: &Bench) {
    bench.keep_answers_fresh();
    use_hold_line(bench, "hold_line_freshness_ms = 60000");
}

/// Pushes the second commit while the actuator fails between the claim and the last check.
fn claim_before_outage(bench: &Bench, intent: IntentDigest) {
    let [_, b, _] = bench.first_commits();
    bench.actuator.fails(Some(1));
    let push = bench.land(intent, b, MAIN);
    push.refused("unavailable hold_line_missing");
    assert_eq!(bench.effect(intent), "Claimed");
    bench.actuator.fails(None);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_of_the_actuator_only_delays_a_landing() {
    let bench = Bench::new().await;
    let [a, b, c] = bench.first_commits();
    let intent = bench.committed(MAIN, a, b);
    use_patient_hold_line(&bench);
    bench.actuator.fails(Some(0));
    let push = bench.land(intent, b, MAIN);
    push.refused("unavailable hold_line_missing");
    assert_eq!(bench.effect(intent), "Unclaimed");

    claim_before_outage(&bench, intent);
    // Each of these settles the open claims.
    bench.push_candidate(c).ok();
    let other = bench.committed("refs/heads/other", "", c);
    bench.land(other, c, "refs/heads/other").ok();
    assert!(bench.reconcile().ok().contains("\"open\":1"));
    assert_eq!(bench.head(MAIN), *a);
    bench.land(intent, b, MAIN).ok();
    assert_eq!(bench.effect(intent), "Done");

    bench.bare(&["update-ref", MAIN, a]).ok();
    bench.land(intent, b, MAIN).refused("already_spent");
    assert_eq!(bench.head(MAIN), *a);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_claim_waits_for_a_retry_only_until_its_deadline_a_stop_or_the_next_epoch() {
    type End = fn(&Bench);
    let lapse: End = |bench| {
        let mut shared = bench.cluster.lock();
        let later = shared.world.now() + 11 * MINUTE_MS;
        shared.world.tick(later);
    };
    let stop: End = |bench| {
        let frozen = NodeBehaviour::Scope(ScopeState::Frozen);
        bench.cluster.set_behaviour(3, frozen);
    };
    let next_epoch: End = |bench| {
        let mut shared = bench.cluster.lock();
        let other_scope = RedScope::ActionClass(ActionClass::ReleasePromote);
        let red = Outbox::new().red(&shared.world, &other_scope);
        let latch = shared.world.latch(red);
        shared.world.stop(latch);
    };
    // Without a refusal code, `reconcile` ends the claim instead of a retry.
    for (end, code) in [(lapse, Some("effect_lapsed")), (lapse, None), (stop, None), (next_epoch, Some("epoch_fenced"))]
    {
        let bench = Bench::new().await;
        let [a, b, _] = bench.first_commits();
        let intent = bench.committed(MAIN, a, b);
        use_patient_hold_line(&bench);
        claim_before_outage(&bench, intent);
        // With one silent node, the gate must wait for the node that reports the stop.
        bench.cluster.set_behaviour(2, NodeBehaviour::Nothing);
        end(&bench);
        match code {
            Some(code) => bench.land(intent, b, MAIN).refused(code),
            None => bench.reconcile().ok(),
        };
        assert_eq!(bench.effect(intent), "Failed", "{code:?}");
        assert_eq!(bench.head(MAIN), *a);
    }
}
