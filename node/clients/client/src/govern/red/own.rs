//! Whether a stop covers the caller itself.

use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_types::reach::Reach;
use redlatch_types::records::RedScope;

use crate::client::Client;
use crate::failure::Failure;
use crate::node_status;

/// Pause before the nodes are asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Why the caller must not work now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnStop {
    /// This stop covers the caller until persons end it.
    Covers(String),
    /// The stop of a RED is not complete, and may come to cover the caller.
    Pending,
}

impl Client {
    /// Finds a stop that covers this subject, all landings, one of its repositories or one of its missions. The answer is
    /// not proven.
    ///
    /// # Errors
    /// [`Failure`] if no node with a majority behind it answers. A stop may then exist.
    pub async fn own_stop(&self) -> Result<Option<OwnStop>, Failure> {
        let client = &self.for_call().await?;
        // A pending RED becomes a ground. In this order of the questions, one of them sees it.
        let is_pending = has_pending_red(client).await?;
        let (signer, rules) = client.signer().await?;
        if rules.epoch.issuance_frozen {
            return Ok(Some(OwnStop::Covers("everything is stopped".to_owned())));
        }
        let scopes = || rules.grounds.iter().flat_map(|it| &it.scopes);
        let mut reach = Reach::of_subject(&signer.subject);
        if scopes().any(|it| matches!(it, RedScope::Mission(_))) {
            let missions = client.missions_of(&signer.subject.subject_id).await?;
            reach.missions.extend(missions.iter().map(|it| it.id()));
        }
        let covering = scopes().find(|it| reach.contains(it));
        let covering = covering.map(|it| OwnStop::Covers(format!("{it} is stopped")));
        Ok(covering.or(is_pending.then_some(OwnStop::Pending)))
    }
}

async fn has_pending_red(client: &Client) -> Result<bool, Failure> {
    // A node that is down must leave time for the later questions.
    let hurried = client.with_deadline(client.deadline() / 2);
    let until = Monotonic::now().plus(hurried.deadline());
    while Monotonic::now() < until {
        let status = node_status::of_nodes(&hurried).await?;
        if status.nodes.iter().any(|it| it.unreachable.is_none()) {
            let is_pending = |it: &String| it.starts_with("latch ") && !it.contains("(terminal)");
            return Ok(status.stops.iter().any(is_pending) || status.nodes.iter().any(|it| it.held_reds.0 > 0));
        }
        world::sleep(RETRY_PAUSE).await;
    }
    Err(Failure::new(ExitCode::Unavailable, "no node answers"))
}
