//! Tests an actuator that loses a RED and shows this only in its answer to the next RED.

use std::sync::Mutex;

use redlatch_base::Role;
use redlatch_base::transport::{Limits, Listener, Routes, serve};
use redlatch_proto::v1;
use redlatch_proto::v1::red_line_server::{RedLine, RedLineServer};
use redlatch_types::records::{RedRecord, RedScope};
use redlatch_types::{Canonical, Digest, Envelope};
use tonic::{Request, Response, Status};

use crate::parties::Parties;
use crate::wait_until;

/// An actuator that stores only the first RED. Contains its number and root.
struct ForgetfulActuator(Mutex<(u64, Digest)>);

#[tonic::async_trait]
impl RedLine for ForgetfulActuator {
    async fn red(&self, request: Request<v1::RedRequest>) -> Result<Response<v1::RedResponse>, Status> {
        let segment = request.into_inner().segment;
        let last = Envelope::from_canonical(segment.last().unwrap()).unwrap();
        let last = last.open::<RedRecord>().unwrap();
        let number = last.record().outbox_epoch.0;
        let mut first = self.0.lock().unwrap();
        let (first_number, _) = *first;
        if first_number == 0 {
            *first = (number, last.record().signed_outbox_root_digest);
        }
        // The answer to a later RED shows that the first one is lost.
        let (acknowledged_outbox_epoch, root) = match *first {
            (first_number, root) if first_number == number => (number, root),
            _ => (0, Digest::ZERO),
        };
        Ok(Response::new(v1::RedResponse { acknowledged_outbox_epoch, outbox_root: root.0.to_vec() }))
    }

    async fn beat(&self, _: Request<v1::BeatRequest>) -> Result<Response<v1::BeatResponse>, Status> {
        let (number, root) = *self.0.lock().unwrap();
        Ok(Response::new(v1::BeatResponse {
            acknowledged_outbox_epoch: number,
            outbox_root: root.0.to_vec(),
            former_reds: Vec::new(),
        }))
    }

    async fn prove(&self, _: Request<v1::ProveRequest>) -> Result<Response<v1::ProveResponse>, Status> {
        Ok(Response::new(v1::ProveResponse {}))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_an_actuator_that_lost_a_red_after_its_next_answer() {
    let mut parties = Parties::new().await;
    let credentials = parties.identities.credentials(Role::Actuator, "actuator");
    let listener = Listener::bind(parties.red_line, &credentials, &[Role::Sentinel], Limits::default());
    let service = RedLineServer::new(ForgetfulActuator(Mutex::new((0, Digest::ZERO))));
    let routes = Routes::new().service(service);
    tokio::spawn(serve(listener.await.unwrap(), routes, std::future::pending()));
    let (_sentinel, readiness) = parties.sentinel("repo:refs/heads/").await;
    let agent = RedScope::Subject("agent".parse().unwrap());
    parties.raise(1, agent).await.unwrap();
    parties.raise(2, RedScope::Everything).await.unwrap();
    wait_until("reported", || async {
        let mut unmet = readiness.states().into_iter().filter_map(|it| it.unmet);
        unmet.any(|why| why.contains("went back in time"))
    })
    .await;
}
