//! Finds out whether a stop covers the caller itself. The tools and hooks for agents ask this, to halt a stopped agent.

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
    /// A stop covers the caller until persons end it. The text says what is stopped.
    Covers(String),
    /// A RED is pending. Its stop is not complete yet, and may still cover the caller.
    Pending,
}

impl Client {
    /// Finds a stop that covers this subject, all landings, one of its repositories or one of its missions. The answer
    /// is what the nodes report, and is not verified.
    ///
    /// # Errors
    /// [`Failure`] if no node answers that is in contact with a majority of the nodes. A stop may then exist.
    pub async fn own_stop(&self) -> Result<Option<OwnStop>, Failure> {
        let client = &self.for_call().await?;
        // Ask for pending REDs first, and for the stops in force second. A pending RED becomes such a stop, so in this
        // order at least one of the two questions sees it.
        let is_pending = has_pending_red(client).await?;
        let (signer, rules) = client.signer().await?;
        if rules.epoch.issuance_frozen {
            return Ok(Some(OwnStop::Covers("everything is stopped".to_owned())));
        }
        let scopes = || rules.stops.iter().flat_map(|it| &it.scopes);
        let mut reach = Reach::of_subject(&signer.subject);
        if scopes().any(|it| matches!(it, RedScope::Mission(_))) {
            let missions = client.missions_of(&signer.subject.subject_id).await?;
            reach.missions.extend(missions.iter().map(|it| it.id()));
        }
        let covering = scopes().find(|it| reach.contains(it));
        let covering = covering.map(|scope| OwnStop::Covers(format!("{scope} is stopped")));
        Ok(covering.or(is_pending.then_some(OwnStop::Pending)))
    }
}

/// Whether a node has a RED that is not latched yet, or the stop of a latch is not finished.
async fn has_pending_red(client: &Client) -> Result<bool, Failure> {
    // Use only half of the deadline, so that waiting for a node that is down leaves time for the caller's later
    // questions.
    let hurried = client.with_deadline(client.deadline() / 2);
    let until = Monotonic::now().plus(hurried.deadline());
    while Monotonic::now() < until {
        let status = node_status::of_nodes(&hurried).await?;
        if status.nodes.iter().any(|it| it.unreachable.is_none()) {
            // `status.stops` has a line for each latch, which says "(terminal)" once the stop is finished.
            let is_pending = |line: &String| line.starts_with("latch ") && !line.contains("(terminal)");
            return Ok(status.stops.iter().any(is_pending) || status.nodes.iter().any(|it| it.held_reds.0 > 0));
        }
        world::sleep(RETRY_PAUSE).await;
    }
    Err(Failure::new(ExitCode::Unavailable, "no node answers"))
}
