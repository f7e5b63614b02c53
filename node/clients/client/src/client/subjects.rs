//! Connects to a service that is an enrolled subject, such as the brain.
//!
//! The roster does not pin the key of such a service. So the client asks the nodes for the enrolled subjects, and
//! trusts what a majority of the nodes lists.

use redlatch_base::Role;
use redlatch_base::exit::ExitCode;
use redlatch_base::transport::Link;
use redlatch_gate::subjects::fetch_subjects;
use redlatch_types::in_force::AdmittedSubject;
use redlatch_types::records::{ActorKind, ClientIdentity};

use super::Client;
use crate::failure::Failure;

impl Client {
    /// Fetches the subjects that a majority of the nodes lists. Afterwards the client accepts the TLS keys with which
    /// these subjects were admitted.
    ///
    /// # Errors
    /// [`Failure`] if no majority agrees. Its text uses `wanted` to say what the caller was looking for.
    pub async fn agreed_subjects(&self, wanted: &str) -> Result<Vec<ClientIdentity>, Failure> {
        let voters = self.voters()?;
        let names = voters.iter().map(|(_, name)| *name);
        let majority = self.rosters().roster().majority();
        let agreed = self.ask(async |left| fetch_subjects(&self.nodes, names, majority, left).await).await;
        let agreed = agreed.map_err(|_| {
            let text = format!("no majority of the nodes lists {wanted}");
            Failure::new(ExitCode::Unavailable, text).hint("redlatch status names the nodes that are down")
        })?;
        let subjects = Vec::from_iter(agreed.subjects.into_values());
        let directory = self.credentials().directory();
        directory.learn_subjects(AdmittedSubject::of_all(&subjects));
        Ok(subjects)
    }

    /// A connection to the brain's service. If several brains are enrolled, `repository` says which one must answer.
    ///
    /// # Errors
    /// [`Failure`] if no majority answers, if no single brain fits, or if the configuration has no address.
    pub async fn brain_link(&self, repository: &str) -> Result<Link, Failure> {
        let mut brains = self.agreed_subjects("the brain's key").await?;
        brains.retain(|subject| subject.actor_kind == ActorKind::Brain && subject.revoked_at.is_none());
        if brains.is_empty() {
            return Err(Failure::usage("the organism has no brain").hint("admit one, or ask your clone with --local"));
        }
        if brains.len() > 1 {
            brains.retain(|brain| brain.scopes.iter().any(|scope| scope.as_str() == repository));
        }
        let [brain] = &brains[..] else {
            return Err(Failure::usage("several brains are enrolled")
                .hint("name a repository that only one of them serves with --repository"));
        };
        let name = brain.subject_id.as_str();
        self.link("brain", Role::Brain, name, &self.config().brain)
    }
}
