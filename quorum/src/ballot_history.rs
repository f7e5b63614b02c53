//! Stores what evaluators need to know about an intent besides its bytes: the grant, invalid keys, and earlier ballots.
//!
//! ```text
//!   grants   permissions of agents to act, by id                       from the journal, proven
//!   subjects agents and people in their latest version, by name        from the journal, proven
//!   ended    keys of revoked subjects, and replaced keys               derived from the subjects
//!   past     ballots of this verifier by proposer, resource and time   written with the vote
//! ```
//!
//! Two more tables hold the URLs of added repositories and the ids of revoked approval keys. From all this, the file
//! builds the input of the evaluators.
//!
//! Times are journal times, taken from the freeze of each intent. So the counts do not depend on the local clock.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redlatch_ballot::FrozenIntent;
use redlatch_base::key_value::{Pair, Reader, Store, StoreError, Table, Writer};
use redlatch_link::candidate_pack::SignedPack;
use redlatch_types::records::{ActorKind, AddedRepository, AutonomyGrant, ClientIdentity, Constitution, VoteVerdict};
use redlatch_types::{Canonical, Digest, HumanKeyId, IntentDigest, Name, OrganismId, PublicKey, SubjectId};

use crate::evaluate::{BallotCount, BallotHistory, EvaluatorInput};
use crate::store::{self, StorageError, row};

const GRANTS: Table = Table("grants");
const SUBJECTS: Table = Table("subjects");
const ENDED: Table = Table("ended");
const REVOKED_KEYS: Table = Table("revoked-keys");
const PAST: Table = Table("past");
const REPOSITORIES: Table = Table("repositories");
/// Most rows that are read from a whole table: of subjects, ended keys or revoked approval keys.
const TABLE_ROWS_MAX: usize = 65_536;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// The two indexes of the table `past`: each ballot has one row under its proposer, and one under its resource. The
/// value is the digest of the proposer or resource.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BallotKey {
    Proposer(Digest),
    Resource(Digest),
}

impl BallotKey {
    fn all(frozen: &FrozenIntent) -> [BallotKey; 2] {
        let intent = frozen.intent();
        [
            BallotKey::Proposer(Digest::of(intent.proposer_subject_id.as_str().as_bytes())),
            BallotKey::Resource(intent.payload.resource().id().0),
        ]
    }

    /// The prefix of the row keys for the time `at`. The rows of all ballots at or after that time sort after it. A
    /// whole row key also ends with the intent's digest.
    fn since(self, at: u64) -> Vec<u8> {
        let (kind, digest) = match self {
            BallotKey::Proposer(digest) => (b'p', digest),
            BallotKey::Resource(digest) => (b'r', digest),
        };
        [&[kind], &digest.0[..], &at.to_be_bytes()].concat()
    }
}

/// Which earlier ballots are counted for an evaluation.
enum CountedBallots {
    /// All stored ballots, and also the listed ballots, which are still being evaluated.
    All(Vec<Arc<FrozenIntent>>),
    /// Only the ballots in which this verifier has revealed its vote.
    Opened,
    /// No ballots, because no evaluator reads their counts.
    Unneeded,
}

/// Collects what evaluators need to vote on the intent. Also adds the intent to `active_evaluations`.
pub(crate) fn vote_input<S: Store>(
    store: &S,
    active_evaluations: &ActiveEvaluations,
    frozen: Arc<FrozenIntent>,
    nonce: Digest,
) -> Result<EvaluatorInput, StorageError> {
    let counted = CountedBallots::All(active_evaluations.begin(&frozen));
    read_input(store, &counted, frozen, nonce)
}

/// Like [`vote_input`], for evaluators that do not read earlier ballots. This saves reading up to 4,000 rows.
pub(crate) fn vote_input_without_history<S: Store>(
    store: &S,
    frozen: Arc<FrozenIntent>,
    nonce: Digest,
) -> Result<EvaluatorInput, StorageError> {
    read_input(store, &CountedBallots::Unneeded, frozen, nonce)
}

/// Collects what evaluators need to advise persons on the intent. Leaves out sealed votes: advice is shown at once, and
/// could reveal them.
pub(crate) fn advice_input<S: Store>(
    store: &S,
    frozen: Arc<FrozenIntent>,
    nonce: Digest,
) -> Result<EvaluatorInput, StorageError> {
    read_input(store, &CountedBallots::Opened, frozen, nonce)
}

/// Reads an input from the store. The fields that come from the constitution stay empty until `with_rules` fills them.
fn read_input<S: Store>(
    store: &S,
    counted: &CountedBallots,
    frozen: Arc<FrozenIntent>,
    nonce: Digest,
) -> Result<EvaluatorInput, StorageError> {
    store.read(|view| {
        let grant = frozen.intent().applicable_grant_id;
        let grant = grant.map(|id| row(view, GRANTS, &id.0.0, "grant")).transpose()?;
        let land = frozen.intent().payload.land();
        let repository = land.map(|it| &it.resource.repository);
        let url = repository.map(|name| row(view, REPOSITORIES, name.as_str().as_bytes(), "repository"));
        let runners = repository.map(|it| admitted_runners(view, it));
        Ok(EvaluatorInput {
            grant: grant.flatten(),
            repository_url: url.transpose()?.flatten(),
            admitted_runners: runners.transpose()?.unwrap_or_default(),
            invalid_keys: invalid_keys(view)?,
            checks: Vec::new(),
            blocks: Vec::new(),
            path_rules: Default::default(),
            allows_submodules: false,
            protection: None,
            past: count_history(view, &frozen, counted)?,
            frozen,
            nonce,
        })
    })
}

/// Adds to an input what the constitution says about its landing.
pub(crate) fn with_rules<S: Store>(
    store: &S,
    mut input: EvaluatorInput,
    constitution: Option<&Constitution>,
) -> Result<EvaluatorInput, StorageError> {
    let frozen = Arc::clone(&input.frozen);
    let (Some(land), Some(constitution)) = (frozen.intent().payload.land(), constitution) else {
        return Ok(input);
    };
    let protection = constitution.protection_of(&land.resource.repository);
    input.allows_submodules = protection.allows_submodules;
    // A repository that lists no prefixes has all its refs protected, which the input expresses as `None`.
    input.protection = Some(protection).filter(|it| !it.ref_prefixes.is_empty());
    input.path_rules = constitution.path_rules(&land.resource.repository);
    input.blocks = constitution.ratified_blocks(&land.resource.repository).cloned().collect();
    for check in constitution.possible_checks_of(&land.resource) {
        let mut keys = BTreeSet::new();
        for name in &check.runners {
            let subject =
                |view: &dyn Reader| row::<ClientIdentity>(view, SUBJECTS, name.as_str().as_bytes(), "subject");
            let runner = store.read(subject)?.filter(|it| it.actor_kind == ActorKind::Runner);
            keys.extend(runner.map(|it| it.public_key));
        }
        input.checks.push((check.clone(), keys));
    }
    Ok(input)
}

/// Keys of the runners that persons have admitted for this repository.
fn admitted_runners(view: &dyn Reader, repository: &Name) -> Result<BTreeSet<PublicKey>, StorageError> {
    let mut keys = BTreeSet::new();
    for (_, bytes) in view.range(SUBJECTS, &[], None, TABLE_ROWS_MAX)? {
        let subject = ClientIdentity::from_canonical(&bytes);
        let subject = subject.map_err(|_| StorageError::Unreadable("subject"))?;
        if subject.actor_kind == ActorKind::Runner && subject.admission.is_some() && subject.scopes.contains(repository)
        {
            keys.insert(subject.public_key);
        }
    }
    Ok(keys)
}

/// Whether a pack is about this repository, and a current git gate of that repository has signed it.
pub(crate) fn is_pack_of<S: Store>(store: &S, pack: &SignedPack, organism: OrganismId, repository: &Name) -> bool {
    let rows = store.range(SUBJECTS, &[], None, TABLE_ROWS_MAX).unwrap_or_default();
    let mut subjects = rows.iter().filter_map(|(_, bytes)| ClientIdentity::from_canonical(bytes).ok());
    pack.statement().repository == *repository && subjects.any(|it| pack.is_from_gate(&it, organism))
}

/// Keys that were enrolled and are no longer valid.
fn invalid_keys(view: &dyn Reader) -> Result<BTreeSet<PublicKey>, StoreError> {
    let rows = view.range(ENDED, &[], None, TABLE_ROWS_MAX)?;
    let keys = rows.into_iter().filter_map(|(key, _)| key.try_into().ok());
    Ok(keys.map(PublicKey).collect())
}

/// Counts the earlier ballots on the same proposer and on the same resource.
fn count_history(
    view: &dyn Reader,
    frozen: &FrozenIntent,
    counted: &CountedBallots,
) -> Result<BallotHistory, StorageError> {
    if matches!(counted, CountedBallots::Unneeded) {
        return Ok(BallotHistory::default());
    }
    let [proposer, resource] = BallotKey::all(frozen);
    let HourAndDay { hour: proposer_hour, day: proposer_day } = count_hour_and_day(view, proposer, frozen, counted)?;
    let HourAndDay { hour: resource_hour, day: resource_day } = count_hour_and_day(view, resource, frozen, counted)?;
    Ok(BallotHistory { proposer_hour, proposer_day, resource_hour, resource_day })
}

struct HourAndDay {
    hour: BallotCount,
    day: BallotCount,
}

/// Counts the ballots within an hour, and those within a day, of this intent's freeze. The rows of the hour are taken
/// from the rows of the day. They are read separately only if the read of the day was cut off at its limit.
fn count_hour_and_day(
    view: &dyn Reader,
    key: BallotKey,
    frozen: &FrozenIntent,
    counted: &CountedBallots,
) -> Result<HourAndDay, StorageError> {
    let read = |span_ms| {
        let Range { start: from, end: to } = row_range(key, frozen, span_ms);
        view.range(PAST, &from, Some(&to), BallotCount::MAX + 1)
    };
    let day = read(DAY_MS)?;
    let hour = if day.len() > BallotCount::MAX {
        let rows = read(HOUR_MS)?;
        count_ballots(view, key, frozen, counted, HOUR_MS, &rows)?
    } else {
        let Range { start: from, end: to } = row_range(key, frozen, HOUR_MS);
        let first = day.partition_point(|(row_key, _)| *row_key < from);
        let end = day.partition_point(|(row_key, _)| *row_key < to);
        count_ballots(view, key, frozen, counted, HOUR_MS, &day[first..end])?
    };
    let day = count_ballots(view, key, frozen, counted, DAY_MS, &day)?;
    Ok(HourAndDay { hour, day })
}

/// The range of row keys of the ballots whose intents were frozen at most `span_ms` before or
/// after this intent.
fn row_range(key: BallotKey, frozen: &FrozenIntent, span_ms: u64) -> Range<Vec<u8>> {
    let at = frozen.state_time();
    key.since(at.saturating_sub(span_ms))..key.since(at.saturating_add(span_ms).saturating_add(1))
}

/// Counts ballots on other intents that were frozen at most `span_ms` before or after this one. `pairs` are their rows.
/// Intents that were frozen later count too. The coordinator chooses the order of ballots, and could otherwise keep the
/// counts low by asking about the newest intent first.
fn count_ballots(
    view: &dyn Reader,
    key: BallotKey,
    frozen: &FrozenIntent,
    counted: &CountedBallots,
    span_ms: u64,
    pairs: &[Pair],
) -> Result<BallotCount, StorageError> {
    let is_about = |row_key: &[u8], ballot: &FrozenIntent| row_key.ends_with(&ballot.digest().0.0);
    let others = pairs.iter().filter(|(row_key, _)| !is_about(row_key, frozen));
    let mut count = BallotCount::default();
    for (row_key, verdict) in others.take(BallotCount::MAX) {
        if matches!(counted, CountedBallots::Opened) && !is_opened(view, row_key)? {
            continue;
        }
        count.ballots += 1;
        count.approved += u64::from(*verdict == APPROVED);
    }
    let CountedBallots::All(active) = counted else {
        return Ok(count);
    };
    let not_stored = active.iter().filter(|other| {
        let has_same_key = BallotKey::all(other).contains(&key);
        let is_near = other.state_time().abs_diff(frozen.state_time()) <= span_ms;
        has_same_key && is_near && !pairs.iter().any(|(row_key, _)| is_about(row_key, other))
    });
    count.ballots += not_stored.count() as u64;
    Ok(count)
}

/// Whether the vote of a row's ballot was opened. The key of the row ends with the intent's digest.
fn is_opened(view: &dyn Reader, row_key: &[u8]) -> Result<bool, StorageError> {
    match row_key.last_chunk() {
        Some(digest) => store::is_opened(view, &IntentDigest(Digest(*digest))),
        None => Ok(false),
    }
}

/// Ballots that are being evaluated, in order of arrival. Their rows are not written yet. So a new ballot takes
/// them from this list when it counts earlier ballots.
#[derive(Default)]
pub(crate) struct ActiveEvaluations(Mutex<Vec<Arc<FrozenIntent>>>);

impl ActiveEvaluations {
    fn all(&self) -> MutexGuard<'_, Vec<Arc<FrozenIntent>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a ballot at the end, and returns the ballots before it. A repeated ballot moves to the end.
    fn begin(&self, frozen: &Arc<FrozenIntent>) -> Vec<Arc<FrozenIntent>> {
        let mut all = self.all();
        all.retain(|it| it.digest() != frozen.digest());
        let before = all.clone();
        all.push(Arc::clone(frozen));
        before
    }

    /// Removes a ballot after its row was written, or after it ended without a vote.
    pub(crate) fn end(&self, frozen: &FrozenIntent) {
        self.all().retain(|it| it.digest() != frozen.digest());
    }
}

const APPROVED: [u8; 1] = [1];
const REJECTED: [u8; 1] = [0];

/// Stores a ballot in the transaction that writes its findings.
pub(crate) fn remember(view: &mut dyn Writer, frozen: &FrozenIntent, verdict: VoteVerdict) -> Result<(), StoreError> {
    let value = match verdict {
        VoteVerdict::Approve => APPROVED,
        VoteVerdict::Reject => REJECTED,
    };
    for ballot_key in BallotKey::all(frozen) {
        let mut key = ballot_key.since(frozen.state_time());
        key.extend_from_slice(&frozen.digest().0.0);
        view.put(PAST, &key, &value)?;
    }
    Ok(())
}

/// Stores grants that came into force. Skips the ones that are stored already.
pub(crate) fn save_grants<S: Store>(store: &S, grants: &[AutonomyGrant]) -> Result<(), StoreError> {
    let mut new_grants = Vec::new();
    for grant in grants {
        let id = grant.id();
        if store.get(GRANTS, &id.0.0)?.is_none() {
            new_grants.push((id, grant.to_canonical()));
        }
    }
    if new_grants.is_empty() {
        return Ok(());
    }
    store.write(|view| {
        let mut rows = new_grants.iter();
        rows.try_for_each(|(id, grant)| view.put(GRANTS, &id.0.0, grant))
    })
}

/// Stores the URLs of the repositories that persons have added.
pub(crate) fn save_repositories<S: Store>(store: &S, added: &[AddedRepository]) -> Result<(), StorageError> {
    for AddedRepository { name, url } in added {
        store.put(REPOSITORIES, name.as_str().as_bytes(), &url.to_canonical())?;
    }
    Ok(())
}

/// Stores subjects in journal order. Ignores a record that is older than the stored one.
pub(crate) fn save_subjects<S: Store>(store: &S, subjects: &[ClientIdentity]) -> Result<(), StorageError> {
    store.write(|view| {
        for subject in subjects {
            save_subject(view, subject)?;
        }
        Ok(())
    })
}

/// The revoked subjects, each with the time of its revocation.
pub(crate) fn revoked_subjects<S: Store>(store: &S) -> Result<Vec<(SubjectId, u64)>, StorageError> {
    let mut revoked = Vec::new();
    for (_, bytes) in store.range(SUBJECTS, &[], None, TABLE_ROWS_MAX)? {
        let subject = ClientIdentity::from_canonical(&bytes);
        let subject = subject.map_err(|_| StorageError::Unreadable("subject"))?;
        if let Some(at) = subject.revoked_at {
            revoked.push((subject.subject_id, at));
        }
    }
    Ok(revoked)
}

/// Stores the ids of revoked approval keys. A recovery asks for them if the journal is lost.
pub(crate) fn save_revoked_keys<S: Store>(store: &S, keys: &[HumanKeyId]) -> Result<(), StoreError> {
    keys.iter().try_for_each(|id| store.put(REVOKED_KEYS, &id.0.0, &[]))
}

/// The ids of revoked approval keys.
pub(crate) fn revoked_keys<S: Store>(store: &S) -> Result<Vec<Vec<u8>>, StoreError> {
    let rows = store.range(REVOKED_KEYS, &[], None, TABLE_ROWS_MAX)?;
    Ok(rows.into_iter().map(|(id, _)| id).collect())
}

/// Stores a changed subject, and updates the list of invalid keys.
fn save_subject(view: &mut dyn Writer, subject: &ClientIdentity) -> Result<(), StorageError> {
    let id = subject.subject_id.as_str().as_bytes();
    let before: Option<ClientIdentity> = row(view, SUBJECTS, id, "subject")?;
    if let Some(before) = before {
        // A stored revocation is final. An older record is ignored, unless it is a revocation: if the journal has lost
        // the subject's latest key in a recovery, the revocation contains an earlier record.
        let is_revoked = subject.revoked_at.is_some();
        let is_earlier = subject.created_at < before.created_at && !is_revoked;
        if before == *subject || before.revoked_at.is_some() || is_earlier {
            return Ok(());
        }
        view.put(ENDED, &before.public_key.0, &[])?;
    }
    match subject.revoked_at {
        Some(_) => view.put(ENDED, &subject.public_key.0, &[])?,
        None => view.delete(ENDED, &subject.public_key.0)?,
    }
    Ok(view.put(SUBJECTS, id, &subject.to_canonical())?)
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use redlatch_link::follow::FollowerTrust;
    use redlatch_service::store::SimDisk;
    use redlatch_types::checkpoint::{DeploymentStage, Origin};
    use redlatch_types::policy::Policy;
    use redlatch_types::records::{ActionPayload, Intent};

    use super::*;
    use crate::evaluate::testing::{changed_case, genesis_grants, key, organism};
    use crate::store::StoredFollowerState;

    fn frozen(number: u16, back_ms: u64, change: impl FnOnce(&mut Intent)) -> Arc<FrozenIntent> {
        let mut new = [7; 20];
        new[..2].copy_from_slice(&number.to_be_bytes());
        let case = changed_case(&[], &new, vec![], |intent, at| {
            *at -= back_ms;
            change(intent);
        });
        case.frozen
    }

    fn remembered<S: Store>(store: &S, frozen: &FrozenIntent, verdict: VoteVerdict) {
        let written = store.write(|view| remember(view, frozen, verdict));
        written.expect("written");
    }

    fn known<S: Store>(store: &S, frozen: &Arc<FrozenIntent>) -> EvaluatorInput {
        vote_input(store, &ActiveEvaluations::default(), Arc::clone(frozen), Digest::ZERO).expect("read")
    }

    const fn asked(ballots: u64, approved: u64) -> BallotCount {
        BallotCount { ballots, approved }
    }

    #[test]
    fn earlier_ballots_count_by_proposer_and_resource_in_their_window() {
        let store = SimDisk::new().open().unwrap();
        let now = frozen(0, 0, |_| {});
        let other = |intent: &mut Intent| {
            intent.proposer_subject_id = "someone".parse().unwrap();
        };
        let elsewhere = |intent: &mut Intent| {
            if let ActionPayload::Land(land) = &mut intent.payload {
                land.resource.repository = "elsewhere".parse().unwrap();
            }
        };
        use VoteVerdict::{Approve, Reject};
        for (frozen, verdict) in [
            (frozen(1, 1, |_| {}), Approve),
            (frozen(2, HOUR_MS, |_| {}), Reject),
            (frozen(3, HOUR_MS + 1, |_| {}), Approve),
            (frozen(4, DAY_MS + 1, |_| {}), Approve),
            (frozen(5, 1, other), Approve),
            (frozen(6, 1, elsewhere), Approve),
            // The process evaluated it and stopped before it voted.
            (Arc::clone(&now), Approve),
        ] {
            remembered(&store, &frozen, verdict);
            remembered(&store, &frozen, verdict);
        }
        let expected = BallotHistory {
            proposer_hour: asked(3, 2),
            proposer_day: asked(4, 3),
            resource_hour: asked(3, 2),
            resource_day: asked(4, 3),
        };
        assert_eq!(known(&store, &now).past, expected);
    }

    /// Persons see advice at once. It must not show how this verifier has voted in a ballot that is still open.
    #[test]
    fn advice_knows_no_sealed_vote() {
        let store = SimDisk::new().open().unwrap();
        let now = frozen(0, 0, |_| {});
        remembered(&store, &frozen(1, 1, |_| {}), VoteVerdict::Approve);
        assert_eq!(known(&store, &now).past.proposer_hour, asked(1, 1));
        let advised = advice_input(&store, Arc::clone(&now), Digest::ZERO).expect("read");
        assert_eq!(advised.past, BallotHistory::default());
    }

    #[test]
    fn ballot_counts_stop_at_the_maximum() {
        let store = SimDisk::new().open().unwrap();
        let now = frozen(0, 0, |_| {});
        let rows = u16::try_from(BallotCount::MAX).unwrap() + 5;
        let about = BallotKey::all(&now)[0];
        let write = |view: &mut dyn Writer| {
            (1..=rows).try_for_each(|n| {
                let intent = IntentDigest(Digest::of(&n.to_be_bytes()));
                let key = [about.since(now.state_time()), intent.0.0.to_vec()].concat();
                view.put(PAST, &key, &APPROVED)
            })
        };
        store.write(write).unwrap();
        let most = asked(BallotCount::MAX as u64, BallotCount::MAX as u64);
        assert_eq!(known(&store, &now).past.proposer_hour, most);
    }

    /// The first rows of such a day are all older than an hour.
    #[test]
    fn counts_the_hour_of_a_day_with_too_many_ballots() {
        let store = SimDisk::new().open().expect("opens");
        let now = frozen(0, 0, |_| {});
        let about = BallotKey::all(&now)[0];
        let rows = u16::try_from(BallotCount::MAX).expect("small") + 5;
        let write = |view: &mut dyn Writer| {
            (1..=rows).try_for_each(|n| {
                let intent = IntentDigest(Digest::of(&n.to_be_bytes()));
                let at = now.state_time() - 2 * HOUR_MS;
                let key = [about.since(at), intent.0.0.to_vec()].concat();
                view.put(PAST, &key, &APPROVED)
            })
        };
        store.write(write).expect("written");
        remembered(&store, &frozen(1, 1, |_| {}), VoteVerdict::Reject);
        let past = known(&store, &now).past;
        assert_eq!(past.proposer_hour, asked(1, 0));
        assert_eq!(past.proposer_day.ballots, BallotCount::MAX as u64);
    }

    #[test]
    fn finds_a_stored_grant_by_its_id() {
        let disk = SimDisk::new();
        let store = disk.open().unwrap();
        let now = frozen(0, 0, |_| {});
        assert_eq!(known(&store, &now).grant, None);
        let grants = genesis_grants();
        save_grants(&store, &grants).unwrap();
        drop(store);
        disk.crash();
        let grant = known(&disk.open().unwrap(), &now).grant;
        assert_eq!(grant.as_ref(), grants.first());
        assert_eq!(grant.map(|it| it.id()), now.intent().applicable_grant_id);
    }

    #[test]
    fn a_pack_counts_only_for_its_repository_and_while_its_gate_is_enrolled() {
        let store = SimDisk::new().open().unwrap();
        let scope = organism().scope();
        let [repo, other] = ["repo", "other"].map(|it| Name::new(it).unwrap());
        let statement = redlatch_link::candidate_pack::PackStatement {
            repository: repo.clone(),
            candidates: vec![redlatch_types::Bytes(vec![1; 20])],
            objects: Digest::of(&[]),
            evidence: Vec::new(),
            made_at: 0,
        };
        let statement = redlatch_types::Envelope::sign(scope, &key(61), &statement).to_canonical();
        let pack = SignedPack::open(redlatch_proto::v1::CandidatePack { statement, ..Default::default() }).unwrap();
        let counts = |repository: &Name| is_pack_of(&store, &pack, scope.organism_id, repository);
        assert!(!counts(&repo));
        let gate = ClientIdentity {
            actor_kind: ActorKind::Gate,
            public_key: key(61).public_key(),
            scopes: vec![repo.clone(), other.clone()],
            ..organism().subjects[0].clone()
        };
        save_subjects(&store, std::slice::from_ref(&gate)).unwrap();
        assert!(counts(&repo) && !counts(&other));
        save_subjects(&store, &[ClientIdentity { revoked_at: Some(9), ..gate }]).unwrap();
        assert!(!counts(&repo));
    }

    #[test]
    fn a_key_ends_when_its_subject_is_revoked_or_gets_another_key() {
        let store = SimDisk::new().open().unwrap();
        let now = frozen(0, 0, |_| {});
        let ended = || known(&store, &now).invalid_keys;
        let founding = organism().subjects;
        let agent = &founding[0];
        let changed = |n: u8, later: u64, revoked| ClientIdentity {
            public_key: key(n).public_key(),
            created_at: agent.created_at + later,
            revoked_at: revoked,
            ..agent.clone()
        };
        save_subjects(&store, &founding).unwrap();
        assert_eq!(ended(), BTreeSet::new());
        let (rotated, revoked) = (changed(60, 1, None), changed(60, 1, Some(9)));
        save_subjects(&store, std::slice::from_ref(&rotated)).unwrap();
        assert_eq!(ended(), BTreeSet::from([agent.public_key]));
        save_subjects(&store, &[revoked]).unwrap();
        let both = BTreeSet::from([agent.public_key, rotated.public_key]);
        assert_eq!(ended(), both);
        // The genesis is read at every start, and leaves can be read twice.
        save_subjects(&store, &founding).unwrap();
        save_subjects(&store, &[rotated]).unwrap();
        assert_eq!(ended(), both);
    }

    /// A recovery asks for them if the journal is lost.
    #[test]
    fn lists_the_revoked_subjects_with_their_times() {
        let store = SimDisk::new().open().expect("opens");
        let founding = organism().subjects;
        save_subjects(&store, &founding).expect("written");
        assert!(revoked_subjects(&store).expect("read").is_empty());
        let revoked = ClientIdentity { revoked_at: Some(9), ..founding[0].clone() };
        save_subjects(&store, std::slice::from_ref(&revoked)).expect("written");
        let expected = [(revoked.subject_id, 9)];
        assert_eq!(revoked_subjects(&store).expect("read"), expected);
    }

    /// After a recovery, the journal can lack the subject's last key.
    #[test]
    fn a_revocation_also_ends_a_key_that_the_journal_has_lost() {
        let store = SimDisk::new().open().expect("opens");
        let now = frozen(0, 0, |_| {});
        let agent = organism().subjects.swap_remove(0);
        let lost =
            ClientIdentity { public_key: key(60).public_key(), created_at: agent.created_at + 1, ..agent.clone() };
        let revoked = ClientIdentity { revoked_at: Some(agent.created_at + 2), ..agent.clone() };
        let both = BTreeSet::from([agent.public_key, lost.public_key]);
        save_subjects(&store, &[agent, lost, revoked]).expect("written");
        assert_eq!(known(&store, &now).invalid_keys, both);
    }

    /// An earlier build has skipped leaves with revoked subjects. They must be read again.
    #[test]
    fn reads_the_journal_again_if_an_earlier_build_skipped_subjects() {
        let store = SimDisk::new().open().unwrap();
        let genesis = organism();
        let origin = Origin { stage: DeploymentStage::Development, organism: genesis.organism_id(), history: 0 };
        let policy = Policy::of(&origin, &genesis.roster).unwrap();
        let trust = FollowerTrust::resume(policy, &genesis, None).unwrap();
        let followed = StoredFollowerState { next: 7, trust: trust.stored().clone() };
        let kept = || store::follower_state(&store).unwrap().expect("kept");
        let by_an_earlier_build = |next| {
            let followed = StoredFollowerState { next, ..followed.clone() };
            let row = followed.to_canonical();
            store.put(Table("journal"), b"followed", &row).unwrap();
        };
        by_an_earlier_build(7);
        assert_eq!((kept().next, kept().trust), (0, followed.trust.clone()));
        store::save_follower_state(&store, &followed).unwrap();
        assert_eq!(kept().next, 7);
        by_an_earlier_build(9);
        assert_eq!(kept().next, 7, "the leaves that the earlier build has read must be read again");
    }

    #[test]
    fn concurrent_ballots_count_the_ones_that_arrived_earlier() {
        let store = SimDisk::new().open().unwrap();
        let active_evaluations = ActiveEvaluations::default();
        let count = |frozen: &Arc<FrozenIntent>| {
            let case = vote_input(&store, &active_evaluations, Arc::clone(frozen), Digest::ZERO);
            case.expect("read").past.proposer_hour.ballots
        };
        // The newest first: a coordinator can choose this order.
        let all: Vec<_> = (1..=3).map(|n| frozen(n, u64::from(n), |_| {})).collect();
        assert_eq!([0, 1, 2].map(|n| count(&all[n])), [0, 1, 2]);
        assert_eq!(count(&all[0]), 2, "a repeated ballot must count as the newest one");
        remembered(&store, &all[1], VoteVerdict::Approve);
        assert_eq!(count(&all[2]), 2, "a stored ballot must be counted once");
        active_evaluations.end(&all[0]);
        assert_eq!(count(&all[2]), 1);
    }
}
