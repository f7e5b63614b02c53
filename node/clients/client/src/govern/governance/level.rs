//! `redlatch raise-level`: raises the feature level after an upgrade, so that new kinds of proposals are allowed.
//!
//! Each node signs the level that its build supports. The journal raises the level only with the signatures of all
//! nodes.

use redlatch_base::exit::ExitCode;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::records::FeatureSupport;
use redlatch_types::{Envelope, Refusal};

use super::{scopes, upgrade};
use crate::answer::RaisedLevel;
use crate::client::Client;
use crate::failure::{Failure, refused, unexpected_answer};

impl Client {
    /// Raises the feature level to the highest level that the builds of all nodes support.
    ///
    /// # Errors
    /// [`Failure`] if a node does not answer, or if the nodes run different builds.
    pub async fn raise_level(&self) -> Result<RaisedLevel, Failure> {
        let client = &self.for_call().await?;
        let in_force = client.in_force().await?;
        let mut supports = Vec::new();
        let mut levels = Vec::new();
        for node in &in_force.roster.nodes {
            let name = node.name.as_str();
            let envelope: Envelope = client.ask(async |left| client.nodes.feature(name, left).await).await?;
            let support = envelope.open::<FeatureSupport>().map_err(|error| {
                Failure::new(ExitCode::Error, format!("{name} did not sign its feature level: {error}"))
            })?;
            levels.push(support.record().feature_level);
            supports.push(envelope);
        }
        let lowest = levels.iter().copied().min().unwrap_or_default();
        if levels.iter().any(|level| *level != lowest) {
            let text = format!("the nodes run builds with different feature levels: {levels:?}");
            return Err(Failure::new(ExitCode::Refused, text).hint("first install the same build on every node"));
        }
        // The journal checks only the nodes. So check here that verifiers, sentinel and actuator support the level too.
        if in_force.feature_level < lowest {
            let parties = upgrade::builds(client).await;
            let others = upgrade::behind(&parties, lowest).filter(|it| !it.party.starts_with("node/"));
            let outdated: Vec<&str> = others.map(|it| it.party.as_str()).collect();
            if !outdated.is_empty() {
                let text =
                    format!("these parties could not follow the journal at level {lowest}: {}", outdated.join(", "));
                return Err(Failure::new(ExitCode::Refused, text).hint("redlatch upgrade check shows the next step"));
            }
        }
        let command = RawCommand::RaiseFeatureLevel(supports);
        let submitted = client.submit(&command).await?;
        // If the journal refuses because too few persons could approve at the new level, name the affected realms.
        let explained = |refusal: Refusal| {
            let obstacles = scopes::obstacles(&in_force);
            if obstacles.is_empty() || !matches!(refusal, Refusal::NoApprover | Refusal::KernelFloor) {
                return refused(refusal);
            }
            Failure::of_refusal(refusal, format!("refused: {}: {}", refusal.code(), obstacles.join("; ")))
                .hint("redlatch upgrade check proposes what the persons lack")
        };
        let level = match submitted.accepted().map_err(explained)? {
            Acceptance::FeatureLevelRaised { level } => level,
            other => return Err(unexpected_answer(&other)),
        };
        Ok(RaisedLevel { feature_level: level.into() })
    }
}
