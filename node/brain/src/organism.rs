//! Reads from the nodes what the brain needs to know about its organism. The service does so before each answer, and
//! the command line does so for an answer from a clone. The sources of these `JournalFacts` are:
//!
//! ```text
//!   a majority of the nodes ─▶ served paths, blocks, subjects ─┐
//!   receipts ─▶ ended missions with the notes they left ───────┼▶ JournalFacts
//!   one node ─▶ live missions, the journal's position ─────────┘
//! ```
//!
//! So no single node can make the service show more files, or show them to more callers.

use std::collections::BTreeMap;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redlatch_base::{PeerIdentity, Role};
use redlatch_brain_graph::PermittedPaths;
use redlatch_brain_memory::{BrainMission, OrganismFacts};
use redlatch_brain_model::Block;
use redlatch_client::in_force::InForce;
use redlatch_client::mission::outline::{LiveOutlines, MissionOutline};
use redlatch_client::{Client, ClientConfig, ExitCode, Failure};
use redlatch_types::Name;
use redlatch_types::records::{ActorKind, ClientIdentity, Constitution, GitRef, ServedFiles, Text};

/// How many of the latest ended missions the service knows.
const ENDED_KEPT_MAX: u64 = 1_024;
/// The most ended missions that one read fetches, so that a long list of missions does not delay the other facts.
const ENDED_PER_READ_MAX: usize = 4;

/// The organism at one moment. The default permits nothing.
#[derive(Clone, Default)]
pub struct JournalFacts {
    /// Number of leaves in the journal.
    pub position: u64,
    /// The repositories in the brain's scope that have served paths, by name.
    pub repositories: BTreeMap<String, ServedRepository>,
    /// All subjects, also revoked ones.
    pub subjects: Vec<ClientIdentity>,
    missions: Vec<MissionOutline>,
}

/// A repository that the service serves.
#[derive(Clone)]
pub struct ServedRepository {
    /// The served paths.
    pub paths: PermittedPaths,
    /// Its path or URL: from the configuration, or else from the journal.
    pub url: Option<String>,
    /// Its ratified blocks.
    pub blocks: Vec<Block>,
}

impl JournalFacts {
    /// The facts that come from the rules: all subjects, and the repositories that the brain `brain_name` may serve.
    fn of_rules(rules: InForce, brain_name: &str, config: &ClientConfig) -> JournalFacts {
        let brain = enrolled(&rules.subjects, Role::Brain, brain_name);
        let in_scope = |served: &&ServedFiles| brain.is_some_and(|brain| brain.scopes.contains(&served.repository));
        let served = rules.constitution.served_paths.iter().filter(in_scope);
        let repositories = served.map(|served| {
            let name = served.repository.as_str();
            let mut added = rules.repositories.iter();
            let added = added.find(|it| it.name == served.repository);
            let url = config.address_of(name).or(added.map(|it| it.url.as_str()));
            let served = ServedRepository {
                paths: PermittedPaths::new(texts(&served.paths), served.matcher()),
                url: url.map(str::to_owned),
                blocks: blocks(&rules.constitution, name),
            };
            (name.to_owned(), served)
        });
        JournalFacts { repositories: repositories.collect(), subjects: rules.subjects, ..JournalFacts::default() }
    }

    /// Whether the repository is served, and the caller is an enrolled subject that has it in its scope.
    pub fn may_ask(&self, caller: &PeerIdentity, repository: &str) -> bool {
        self.repositories.contains_key(repository)
            && enrolled(&self.subjects, caller.role, &caller.name)
                .is_some_and(|subject| subject.scopes.iter().any(|scope| scope.as_str() == repository))
    }

    /// The facts for the brain of one repository. Maintainers are the enrolled persons.
    pub fn for_brain(&self, repository: &str) -> OrganismFacts {
        let active = self.subjects.iter().filter(|it| it.revoked_at.is_none());
        let persons = active.clone().filter(|it| it.actor_kind == ActorKind::Human);
        let is_this_repository = |place: &Name| place.as_str() == repository;
        let missions = self.missions.iter().filter(|mission| mission.places.iter().any(is_this_repository));
        let missions = missions.map(|mission| {
            let notes_left = mission.carry_forward.iter().filter(|notes| is_this_repository(&notes.place));
            BrainMission {
                id: mission.number.id().to_string(),
                agents: texts(&mission.agents),
                position: mission.position.clone(),
                ended_at: mission.ended_at,
                carry_forward: notes_left.map(|notes| notes.text.clone()).collect(),
            }
        });
        let this_repository = self.repositories.get(repository);
        let served = self.repositories.iter();
        OrganismFacts {
            is_founded: true,
            blocks: this_repository.map(|it| it.blocks.clone()).unwrap_or_default(),
            missions: missions.collect(),
            maintainers: persons.map(|it| it.subject_id.to_string()).collect(),
            keys: active.map(|subject| (subject.subject_id.to_string(), vec![subject.public_key])).collect(),
            served: served.map(|(name, it)| (name.clone(), it.paths.clone())).collect(),
        }
    }
}

/// Finds the subject with a certificate's name. `None` if it is unknown or revoked, or if its role is not `role`.
fn enrolled<'a>(subjects: &'a [ClientIdentity], role: Role, name: &str) -> Option<&'a ClientIdentity> {
    let subject = subjects.iter().find(|it| it.subject_id.as_str() == name)?;
    (subject.revoked_at.is_none() && Role::of_subject(subject.actor_kind) == role).then_some(subject)
}

fn texts<T: ToString>(values: &[T]) -> Vec<String> {
    values.iter().map(ToString::to_string).collect()
}

/// The ratified blocks of a repository.
pub fn blocks(constitution: &Constitution, repository: &str) -> Vec<Block> {
    let all = constitution.blocks.iter().filter(|it| !it.is_archived());
    all.filter(|block| block.branch.repository.as_str() == repository)
        .map(|block| Block { name: block.name.to_string(), paths: texts(&block.paths) })
        .collect()
}

/// Reads the facts from the nodes. It caches ended missions between reads, because they never change.
#[derive(Default)]
pub struct FactsReader {
    /// The journal's history to which the ended missions belong.
    history: u64,
    /// The ended missions. The key numbers them from 1, in the order in which they have ended.
    ended: BTreeMap<u64, MissionOutline>,
}

impl FactsReader {
    /// Reads the current facts. Afterwards the client accepts the TLS keys of admitted subjects.
    ///
    /// # Errors
    /// [`Failure`] if no majority of the nodes shows the same rules in time.
    pub async fn read(&mut self, client: &Client) -> Result<JournalFacts, Failure> {
        let client = &client.for_call().await?;
        let position = client.signed_status().await?.record().tree_size;
        let rules =
            InForce { subjects: client.agreed_subjects("the same subjects").await?, ..agreed_rules(client).await? };
        let LiveOutlines { mut missions, ended_count } = client.live_outlines().await?;
        self.add_ended(client, ended_count).await;
        missions.extend(self.ended.values().rev().cloned());
        let own_name = &client.credentials().identity().name;
        Ok(JournalFacts { position, missions, ..JournalFacts::of_rules(rules, own_name, client.config()) })
    }

    /// Fetches a few of the ended missions that the cache lacks, the latest first. `count` is how many missions have
    /// ended. If a fetch fails, the next read tries again.
    async fn add_ended(&mut self, client: &Client, count: u64) {
        // A recovery starts a new history, for which the cached missions may be wrong.
        if std::mem::replace(&mut self.history, client.history()) != client.history() {
            self.ended.clear();
        }
        let first = count.saturating_sub(ENDED_KEPT_MAX) + 1;
        self.ended.retain(|number, _| *number >= first);
        let missing = (first..=count).rev().filter(|it| !self.ended.contains_key(it));
        for number in Vec::from_iter(missing.take(ENDED_PER_READ_MAX)) {
            match client.ended_outline(number).await {
                Ok(outline) => drop(self.ended.insert(number, outline)),
                Err(failure) => tracing::warn!(number, %failure, "cannot read an ended mission"),
            }
        }
    }
}

/// The facts for answering from a subject's own clone. The subject may read every path there, so the repository needs
/// no served paths. `repository` may be `None` if the subject has only one repository in its scope.
///
/// # Errors
/// [`Failure`] if the nodes do not answer, or if the subject has several repositories.
pub async fn for_clone(client: &Client, repository: Option<&str>) -> Result<OrganismFacts, Failure> {
    let facts = FactsReader::default().read(client).await?;
    let rules = agreed_rules(&client.for_call().await?).await?;
    let identity = client.credentials().identity().clone();
    let scopes = enrolled(&facts.subjects, identity.role, &identity.name)
        .map(|subject| rules.repositories_among(&subject.scopes));
    let repository = match (repository, scopes.as_deref()) {
        (Some(name), _) => name,
        (None, Some([only])) => only.as_str(),
        _ => {
            return Err(Failure::new(ExitCode::Usage, "name the repository with --repository"));
        }
    };
    Ok(OrganismFacts { blocks: blocks(&rules.constitution, repository), ..facts.for_brain(repository) })
}

/// Asks all voting nodes for the rules. Returns as soon as a majority agrees on the constitution and the repositories.
async fn agreed_rules(client: &Client) -> Result<InForce, Failure> {
    let voters = client.voters()?;
    let time_left = client.left();
    let mut questions = FuturesUnordered::new();
    for (_, name) in voters {
        questions.push(client.nodes.governance_of(name, time_left));
    }
    let mut answers = Vec::new();
    while let Some(answer) = questions.next().await {
        answers.extend(answer.ok().and_then(|it| InForce::read(&it).ok()));
        if let Some(rules) = of_majority(&answers, client.rosters().roster().majority()) {
            return Ok(rules.clone());
        }
    }
    let text = "no majority of the nodes shows the same constitution";
    Err(Failure::new(ExitCode::Unavailable, text).hint("redlatch status names the nodes that are down"))
}

fn of_majority(answers: &[InForce], majority: usize) -> Option<&InForce> {
    answers.iter().find(|one| {
        let agrees =
            |other: &&InForce| other.constitution == one.constitution && other.repositories == one.repositories;
        answers.iter().filter(agrees).count() >= majority
    })
}

/// The commit at which the last landing or rollback has left a ref, according to a single node. `None` if nothing has
/// landed there.
///
/// # Errors
/// [`Failure`] if a name is invalid, or if no node answers.
pub async fn landed_tip(client: &Client, repository: &str, reference: &str) -> Result<Option<String>, Failure> {
    let invalid = |fault: String| Failure::new(ExitCode::Usage, fault);
    let branch = GitRef {
        repository: Name::new(repository).map_err(|it| invalid(it.to_string()))?,
        reference: Text::new(reference).map_err(|it| invalid(it.to_string()))?,
    };
    let client = client.for_call().await?;
    let head = client.nodes.resource(branch.id(), client.left()).await?.head;
    Ok(head.filter(|it| !it.is_empty()).map(hex::encode))
}

#[cfg(test)]
mod tests {
    use redlatch_client::mission::outline::{CarryForwardNotes, approved_carry_forward};
    use redlatch_kit::journal::{World, blocker, contract, digest};
    use redlatch_types::MissionNumber;
    use redlatch_types::event::Event;
    use redlatch_types::records::{
        BranchKind, LongText, MissionAct, MissionBranch, MissionDecision, ProofMethod, StepPhase,
    };

    use super::*;

    fn name(text: &str) -> Name {
        Name::new(text).expect("a name")
    }

    /// An organism with a brain, in whose repository `src` is served. Returns the repository's name too.
    fn rules() -> (InForce, String) {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let agent = enrolled(&rules.subjects, Role::Client, "agent").expect("an agent").clone();
        let repository = agent.scopes[0].clone();
        rules.subjects.push(ClientIdentity {
            subject_id: "brain".parse().expect("a name"),
            actor_kind: ActorKind::Brain,
            ..agent
        });
        rules.constitution.served_paths = Vec::from(
            [repository.clone(), name("other")]
                .map(|repository| ServedFiles { repository, paths: vec![Text::lossy("src")] }),
        );
        (rules, repository.to_string())
    }

    fn facts(rules: InForce) -> JournalFacts {
        JournalFacts::of_rules(rules, "brain", &ClientConfig::default())
    }

    #[test]
    fn serves_only_listed_paths_of_repositories_in_the_scope_of_an_enrolled_brain() {
        let (mut rules, repository) = rules();
        let served = facts(rules.clone()).repositories;
        assert_eq!(Vec::from_iter(served.keys()), [&repository]);
        let permits = |path| served[&repository].paths.permits(path);
        assert_eq!(["src/a/b.rs", "SRC/a.rs", "src2/a.rs", ".env"].map(permits), [true, false, false, false]);
        rules.subjects.last_mut().expect("the brain").revoked_at = Some(1);
        assert!(facts(rules).repositories.is_empty());
    }

    #[test]
    fn a_caller_needs_its_own_role_the_scope_and_no_revocation() {
        let (rules, repository) = rules();
        let may_ask = |role, change: fn(&mut ClientIdentity)| {
            let mut rules = rules.clone();
            rules.subjects.iter_mut().filter(|it| it.subject_id.as_str() == "agent").for_each(change);
            let organism = redlatch_kit::genesis_of_init().organism_id();
            facts(rules).may_ask(&PeerIdentity::new(organism, role, "agent").expect("a name"), &repository)
        };
        assert!(may_ask(Role::Client, |_| ()));
        assert!(!may_ask(Role::Operator, |_| ()));
        assert!(!may_ask(Role::Client, |it| it.scopes.clear()));
        assert!(!may_ask(Role::Client, |it| it.revoked_at = Some(1)));
    }

    #[test]
    fn one_node_cannot_widen_the_served_paths() {
        let (honest, _) = rules();
        let mut wider = honest.clone();
        wider.constitution.served_paths[0].paths = vec![Text::lossy("**")];
        let answers = [wider, honest.clone(), honest.clone()];
        assert!(of_majority(&answers[..2], 2).is_none());
        assert_eq!(of_majority(&answers, 2).expect("agreed").constitution, honest.constitution);
    }

    #[test]
    fn a_brain_gets_no_mission_or_carry_forward_of_another_repository() {
        let (rules, repository) = rules();
        let mut facts = facts(rules);
        let ended = |places: &[&str], carried_in: &str| MissionOutline {
            number: MissionNumber(1),
            agents: Vec::new(),
            places: places.iter().map(|it| name(it)).collect(),
            position: String::new(),
            ended_at: Some(1),
            carry_forward: Some(CarryForwardNotes { place: name(carried_in), text: "notes".to_owned() }),
        };
        facts.missions = vec![
            ended(&["other"], "other"),
            ended(&["other", &repository], "other"),
            ended(&[&repository], &repository),
        ];
        let organism = facts.for_brain(&repository);
        assert_eq!(Vec::from_iter(organism.missions.iter().map(|it| it.carry_forward.len())), [0, 1]);
        assert!(!organism.maintainers.is_empty() && !organism.maintainers.contains("agent"));
    }

    #[test]
    fn only_an_approved_carry_forward_counts() {
        for (answer, is_carried) in [
            (MissionDecision::Approve, true),
            (MissionDecision::Decline, false),
            (MissionDecision::Unblock { branch: 1 }, false),
        ] {
            let mut world = World::with_work(blocker("any").contract);
            let mission = MissionNumber(1);
            let mut contract = contract(StepPhase::Work, ProofMethod::Judgement, "notes", "yes");
            contract.task = Some(LongText::lossy("mind the gap"));
            let expected = is_carried
                .then(|| CarryForwardNotes { place: contract.place.clone(), text: "mind the gap".to_owned() });
            let solved = |world: &mut World| {
                world.claim_value(mission, digest("solved"));
                let reading = world.readback(mission, &blocker("any").contract, digest("solved"));
                world.ok(reading);
            };
            solved(&mut world);
            let branch = MissionBranch { kind: BranchKind::CarryForward, contract, ..blocker("notes") };
            world.act(mission, MissionAct::Branch(Box::new(branch)));
            // The last approval is that of the mission's acceptance.
            for decision in [answer, MissionDecision::Approve] {
                let command = world.alice_answers(mission, decision);
                world.ok(command);
            }
            let events = world.events.iter().filter_map(|it| match it {
                Event::Mission { record: event } => Some(*event.clone()),
                _ => None,
            });
            assert_eq!(approved_carry_forward(&Vec::from_iter(events)), expected);
        }
    }
}
