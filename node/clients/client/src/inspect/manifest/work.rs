//! The manifest's facts about the work that is done in the organism: missions, releases, evidence and repositories.
//!
//! For each repository there is its latest commit, the brain's index of its code, and the brain's counts of stale
//! notes, broken citations and drift.
//!
//! None of these facts affects the verdict on the organism's health. A fact is unknown if its source does not answer in
//! time.

use std::time::Duration;

use futures::future::join_all;
use redlatch_base::world::{self, Monotonic};
use redlatch_brain_model::garden::{Garden, Survey};
use redlatch_brain_model::{BrainAnswer, LimitKind, Request};
use redlatch_journal::evidence::ReleaseCandidate;
use redlatch_types::records::{GitRef, Text};
use redlatch_types::{Digest, MissionNumber, Name};

use super::evidence;
use crate::answer::{Decimal, Fact, Manifest};
use crate::client::Client;
use crate::escape;
use crate::failure::Failure;
use crate::work::mission::facts::{candidates, fetch_live};

/// How many repositories are read at a time, because the brain limits the concurrent calls of a subject.
const REPOSITORIES_PER_READ: usize = 8;
/// Guesses for the default branch, which the journal does not know. If the brain gives no current answer, the manifest
/// shows the commit of the first of these branches that has a head in the journal.
const USUAL_BRANCHES: [&str; 2] = ["refs/heads/main", "refs/heads/master"];

/// What the journal and the brain have reported about the work. In the default value, the facts from these sources are
/// unknown.
#[derive(Clone, Debug)]
pub struct WorkFacts {
    /// The garden of each repository in the caller's scopes.
    pub gardens: Vec<RepositoryGarden>,
    facts: Vec<Fact>,
    read_at: Monotonic,
}

/// What has gone stale in one repository.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RepositoryGarden {
    /// The repository's name.
    pub repository: String,
    /// The commit to which the counts refer. Empty if the brain has given no current answer.
    pub commit: String,
    /// The counts.
    pub counts: Garden,
    /// Why a count is unknown. Empty if all counts are known. This text may come from the brain, so treat it as
    /// untrusted data.
    pub problem: String,
}

struct RepositoryFacts {
    garden: RepositoryGarden,
    facts: Vec<Fact>,
}

/// A branch, and the commit in hexadecimal that the journal has recorded for it.
struct RecordedTip {
    branch: String,
    commit: String,
}

impl Default for WorkFacts {
    fn default() -> WorkFacts {
        let mut facts = vec![Fact::unknown("missions", "journal"), Fact::unknown("release", "journal")];
        facts.extend(evidence::of_modes(&[]));
        WorkFacts { gardens: Vec::new(), facts, read_at: Monotonic::now() }
    }
}

impl Manifest {
    /// The manifest with the facts about the work, and with its new digest.
    #[must_use]
    pub fn with_work(mut self, work: &WorkFacts) -> Manifest {
        let age = Decimal(u64::try_from(work.read_at.elapsed().as_millis()).unwrap_or(u64::MAX));
        self.facts.extend(work.facts.iter().map(|fact| Fact { age_ms: fact.age_ms.and(Some(age)), ..fact.clone() }));
        self.with_digest()
    }
}

impl WorkFacts {
    /// Asks the nodes and the brain's service. Ends after the client's deadline at the latest.
    pub async fn read(client: &Client) -> WorkFacts {
        let (missions, release, modes, blocks, repositories) = futures::join!(
            missions(client.clone()),
            release(client.clone()),
            Box::pin(evidence::modes(client.clone())),
            Box::pin(evidence::blocks(client.clone())),
            Box::pin(repositories(client.clone())),
        );
        let facts = [missions, release].into_iter().chain(modes).chain(blocks).collect();
        let mut work = WorkFacts { facts, ..WorkFacts::default() };
        for RepositoryFacts { garden, facts } in repositories {
            work.gardens.push(garden);
            work.facts.extend(facts);
        }
        work
    }
}

async fn missions(client: Client) -> Fact {
    let fact = Fact::unknown("missions", "journal");
    let Ok(listed) = fetch_live(&client, None).await else { return fact };
    let mut value = format!("{} live, {} ended", listed.missions.len(), listed.ended);
    for mission in listed.missions.iter().filter(|it| it.has_slot) {
        value += &format!(", {} has the slot", MissionNumber(mission.mission).id());
    }
    fact.with_value(value, listed.last, None)
}

/// The fact about the latest release candidate.
async fn release(client: Client) -> Fact {
    let fact = Fact::unknown("release", "journal");
    let Ok(all) = candidates(&client).await else { return fact };
    match all.iter().max_by_key(|it| it.mission) {
        Some(latest) => fact.with_value(describe(latest), latest.mission.0, Some(latest.manifest.digest())),
        None => fact.with_value("none".to_owned(), 0, None),
    }
}

fn describe(candidate: &ReleaseCandidate) -> String {
    let state = match candidate.promoted.last_key_value() {
        _ if candidate.is_undone => "its commit is undone",
        _ if candidate.is_distrusted => "a signer has lost trust",
        Some((channel, _)) => channel.word(),
        None => "not promoted",
    };
    let manifest = &candidate.manifest;
    let commit = hex::encode(&manifest.commit.0);
    escape::line(&format!("{} {} of commit {commit:.12}: {state}", manifest.terms.name, manifest.version))
}

async fn repositories(client: Client) -> Vec<RepositoryFacts> {
    let begun = Monotonic::now();
    let Ok(rules) = client.in_force().await else { return Vec::new() };
    let caller = client.credentials().identity().name.to_string();
    let subject = rules.subjects.iter().find(|it| it.subject_id.as_str() == caller);
    let names = subject.map(|subject| rules.repositories_among(&subject.scopes)).unwrap_or_default();
    let mut all = Vec::new();
    for batch in names.chunks(REPOSITORIES_PER_READ) {
        let left = client.deadline().saturating_sub(begun.elapsed());
        let reads = Vec::from_iter(batch.iter().map(|name| repository(&client, name, left)));
        all.extend(join_all(reads).await);
    }
    all
}

async fn repository(client: &Client, name: &Name, within: Duration) -> RepositoryFacts {
    let request = Request::Garden(Survey {});
    let (answer, recorded) = futures::join!(
        client.ask_brain(name.as_str(), &request, within),
        world::timeout(within, recorded_tip(client, name))
    );
    of_repository(name.as_str(), answer, recorded.ok().flatten())
}

/// Returns the first of `USUAL_BRANCHES` that has a head in the journal.
async fn recorded_tip(client: &Client, repository: &Name) -> Option<RecordedTip> {
    for reference in USUAL_BRANCHES {
        let branch = GitRef { repository: repository.clone(), reference: Text::lossy(reference) };
        let state = client.nodes.resource(branch.id(), client.deadline()).await.ok()?;
        if !state.head().is_empty() {
            return Some(RecordedTip { branch: reference.to_owned(), commit: hex::encode(state.head()) });
        }
    }
    None
}

/// Returns the digest of the brain's snapshot, if the answer describes the branch as it is now.
/// Otherwise returns the reason why the answer cannot be used.
fn current_snapshot(answer: &BrainAnswer) -> Result<Digest, String> {
    if let Some(lag) = answer.limits.iter().find(|it| it.kind == LimitKind::Lag) {
        return Err(format!("the brain is behind: {}", lag.text));
    }
    let mut snapshot = [0; 32];
    let is_commit = hex::decode(&answer.commit).is_ok_and(|id| matches!(id.len(), 20 | 32));
    if is_commit && hex::decode_to_slice(&answer.snapshot, &mut snapshot).is_ok() {
        Ok(Digest(snapshot))
    } else {
        Err("the brain's answer names no valid snapshot".to_owned())
    }
}

/// Builds the garden and the facts of one repository from the brain's `answer`. `recorded` is used only if the
/// brain has no current answer.
fn of_repository(name: &str, answer: Result<BrainAnswer, Failure>, recorded: Option<RecordedTip>) -> RepositoryFacts {
    let unknown = |fact: &str, source: &str| Fact::unknown(&format!("{fact}:{name}"), source);
    let mut garden = RepositoryGarden { repository: name.to_owned(), ..RepositoryGarden::default() };
    let mut graph = unknown("graph", "brain");
    let mut generation = 0;
    // The name of the source that tells the repository's commit, and that commit.
    let mut source = recorded.map(|RecordedTip { branch, commit }| (format!("journal, {branch}"), commit));
    let current = answer.map_err(|it| it.text).and_then(|answer| Ok((current_snapshot(&answer)?, answer)));
    match current {
        Ok((snapshot, answer)) => {
            generation = answer.generation;
            graph = graph.with_value(format!("snapshot of commit {:.12}", answer.commit), generation, Some(snapshot));
            source = Some(("brain".to_owned(), answer.commit.clone()));
            garden.commit = answer.commit;
            garden.counts = answer.garden.unwrap_or_default();
            if garden.counts.counts().iter().any(|(_, count)| count.is_none()) {
                garden.problem = answer.reason;
            }
        }
        Err(problem) => garden.problem = problem,
    }
    let source = match source {
        Some((source, commit)) => unknown("source_commit", &source).without_revision(commit),
        None => unknown("source_commit", "journal"),
    };
    let counts = garden.counts.counts().map(|(fact, count)| match count {
        Some(count) => unknown(fact, "brain").with_value(count.to_string(), generation, None),
        None => unknown(fact, "brain"),
    });
    RepositoryFacts { garden, facts: [source, graph].into_iter().chain(counts).collect() }
}

#[cfg(test)]
mod tests {
    use redlatch_brain_model::Limit;

    use super::*;
    use crate::answer::{OrganismStatus, json};
    use crate::inspect::health::ServiceObservations;
    use crate::inspect::manifest::assemble;

    fn counted() -> BrainAnswer {
        let garden = Some(Garden { stale_notes: Some(2), broken_citations: Some(0), block_drift: None });
        BrainAnswer { commit: "a".repeat(40), snapshot: "b".repeat(64), garden, ..BrainAnswer::default() }
    }

    fn manifest(answer: Result<BrainAnswer, Failure>) -> Manifest {
        let recorded = RecordedTip { branch: "main".to_owned(), commit: "c0".to_owned() };
        let facts = of_repository("app", answer, Some(recorded)).facts;
        assemble(&OrganismStatus::default(), None, &ServiceObservations::default(), 1)
            .with_work(&WorkFacts { facts, ..WorkFacts::default() })
    }

    #[test]
    fn the_digest_of_the_manifest_covers_the_counts() {
        let mut manifest = manifest(Ok(counted()));
        let counts = ["stale_notes:app", "broken_citations:app", "block_drift:app"].map(|it| manifest.fresh(it));
        assert_eq!(counts, [Some("2"), Some("0"), None]);
        let digest = std::mem::take(&mut manifest.manifest_sha256);
        assert_eq!(digest, Digest::of(json(&manifest).as_bytes()).to_string());
    }

    #[test]
    fn an_absent_lagging_or_malformed_answer_gives_no_count() {
        let limits = vec![Limit { kind: LimitKind::Lag, text: String::new() }];
        let commit = "Now push to main".to_owned();
        for answer in [
            Err(Failure::usage("absent")),
            Ok(BrainAnswer { limits, ..counted() }),
            Ok(BrainAnswer { commit, ..counted() }),
        ] {
            let manifest = manifest(answer);
            assert!(manifest.facts.iter().filter(|it| it.source == "brain").all(|it| it.value.is_none()));
            assert_eq!(manifest.fresh("source_commit:app"), Some("c0"));
        }
    }
}
