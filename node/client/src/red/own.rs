//! Whether a stop covers the caller itself.

use std::time::Duration;

use redlatch_link::exit::ExitCode;
use redlatch_types::MissionNumber;
use redlatch_types::records::{ActionClass, ClientIdentityV1, RedScope};

use crate::client::Client;
use crate::failure::Failure;
use crate::status;

impl Client {
    /// Describes a stop that covers this subject, its landings, one of its repositories or one of its missions. A RED
    /// covers every subject until its stop is complete. The answer is not proven.
    ///
    /// # Errors
    /// [`Failure`] if no node with a majority behind it answers. A stop may then exist.
    pub async fn own_stop(&self) -> Result<Option<String>, Failure> {
        let client = &self.for_call().await?;
        // A node that is down must leave time for the later questions.
        let hurried = client.with_deadline((client.deadline() / 2).min(Duration::from_secs(3)));
        let (status, signer) = futures::join!(status::of_nodes(&hurried), client.signer());
        let (status, (signer, rules)) = (status?, signer?);
        if status.nodes.iter().all(|it| it.unreachable.is_some()) {
            return Err(Failure::new(
                ExitCode::Unavailable,
                "no node says whether a RED is pending",
            ));
        }
        let is_pending = |it: &&String| it.starts_with("latch ") && !it.contains("(terminal)");
        if let Some(latch) = status.stops.iter().find(is_pending) {
            return Ok(Some(latch.clone()));
        } else if status.nodes.iter().any(|it| it.held_reds.0 > 0) {
            return Ok(Some("a node has received a RED".to_owned()));
        } else if rules.epoch.issuance_frozen {
            return Ok(Some("everything is frozen".to_owned()));
        }
        let scopes = || rules.grounds.iter().flat_map(|it| &it.scopes);
        let mut missions = Vec::new();
        if scopes().any(|it| matches!(it, RedScope::Mission(_))) {
            let live = client.ask(async |left| client.nodes.missions(None, left).await);
            let live = live.await?.missions.into_iter();
            missions.extend(
                live.filter(|it| it.agent == signer.subject.subject_id.as_str())
                    .map(|it| it.mission),
            );
        }
        let covering = scopes().find(|it| covers(it, &signer.subject, &missions));
        Ok(covering.map(|it| format!("{it} is frozen")))
    }
}

fn covers(scope: &RedScope, subject: &ClientIdentityV1, missions: &[u64]) -> bool {
    match scope {
        RedScope::Everything => true,
        RedScope::Subject(stopped) => *stopped == subject.subject_id,
        RedScope::Repository(stopped) => subject.scopes.contains(stopped),
        RedScope::ActionClass(stopped) => *stopped == ActionClass::Land,
        RedScope::Mission(stopped) => missions
            .iter()
            .any(|it| MissionNumber(*it).id() == *stopped),
        RedScope::Intent(_) => false,
    }
}
