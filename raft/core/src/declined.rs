//! A "no" stays: from [`SCOPE_LEVEL`] on, work that a person has declined never lands without persons.
//!
//! One decline is enough, however its intent ends. The state keeps the commit and the tree of each declined landing, and
//! a mission marks its step. The state forgets no decline: older ones move into a Bloom filter of a fixed size. That
//! filter can err in only one way, which is to ask persons about other work too.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};
use redlatch_types::limits::SCOPE_LEVEL;
use redlatch_types::records::{
    AuthorityVariant, ContentsV1, DeclineRelation, DeclinerV1, EarlierDeclineV1, LandPayload, ProposalV1,
    SovereignActionIntentV1, candidate_digest,
};
use redlatch_types::{Bytes, Digest, IntentDigest, MissionId, Name, Refusal, SubjectId};

use crate::authority::Authority;
use crate::decide::{ensure, require};
use crate::planted::Bug;

/// How many declined landings the state keeps with their person and intent.
pub const RECENT_MAX: usize = 256;
/// Size of the filter. With 5,000 landings in it, about one in 100,000 other ids matches.
const FILTER_BYTES: usize = 32 * 1_024;

/// The landings that persons have declined.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Declined {
    /// The latest ones, the oldest first.
    #[n(0)]
    recent: Vec<DeclinedLanding>,
    /// A Bloom filter with the commits and trees of all others. Empty until it gets the first one.
    #[n(1)]
    filter: Bytes,
    /// The repositories of all declined landings.
    #[n(2)]
    repositories: BTreeSet<Name>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
struct DeclinedLanding {
    #[n(0)]
    repository: Name,
    /// The commit, its tree if the proposal has listed it, and the commit from which it was made.
    #[n(1)]
    objects: Vec<Bytes>,
    #[n(2)]
    decliner: DeclinerV1,
}

/// The bits of the filter that represent a commit or tree: the index of a byte, and a mask.
fn bits(repository: &Name, object: &Bytes) -> [(usize, u8); 10] {
    let Digest(hash) = candidate_digest(repository, object);
    std::array::from_fn(|n| {
        let index = u16::from_be_bytes([hash[3 * n], hash[3 * n + 1]]);
        (usize::from(index) % FILTER_BYTES, 1 << (hash[3 * n + 2] % 8))
    })
}

impl Declined {
    pub(crate) fn is_empty(&self) -> bool {
        self.repositories.is_empty()
    }

    fn insert(&mut self, landing: DeclinedLanding) {
        self.repositories.insert(landing.repository.clone());
        self.recent.retain(|it| it.repository != landing.repository || it.objects != landing.objects);
        self.recent.push(landing);
        if self.recent.len() > RECENT_MAX {
            let oldest = self.recent.remove(0);
            self.filter.0.resize(FILTER_BYTES, 0);
            for (index, mask) in oldest.objects.iter().flat_map(|it| bits(&oldest.repository, it)) {
                self.filter.0[index] |= mask;
            }
        }
    }

    /// The latest decline of one of these objects.
    fn find(&self, repository: &Name, objects: &[Bytes], relation: DeclineRelation) -> Option<EarlierDeclineV1> {
        let recent = self
            .recent
            .iter()
            .rfind(|it| it.repository == *repository && it.objects.iter().any(|it| objects.contains(it)));
        let is_set = |(index, mask): (usize, u8)| self.filter.0.get(index).is_some_and(|it| it & mask != 0);
        let is_in_filter = |object| bits(repository, object).into_iter().all(is_set);
        (recent.is_some() || objects.iter().any(is_in_filter))
            .then(|| EarlierDeclineV1 { relation, decliner_optional: recent.map(|it| it.decliner.clone()) })
    }

    /// The decline of a commit or tree that a landing brings, or may bring.
    fn of_landing(&self, land: &LandPayload, contents: Option<&ContentsV1>) -> Option<EarlierDeclineV1> {
        let repository = self.repositories.get(&land.resource.repository)?;
        let find = |object, relation| self.find(repository, std::slice::from_ref(object), relation);
        let of_ancestors = || match contents.and_then(|it| it.ancestors_optional.as_ref()) {
            Some(ancestors) => self.find(repository, ancestors, DeclineRelation::Ancestor),
            None => {
                let latest = self.recent.iter().rfind(|it| it.repository == *repository);
                Some(EarlierDeclineV1 {
                    relation: DeclineRelation::Unknown,
                    decliner_optional: latest.map(|it| it.decliner.clone()),
                })
            }
        };
        find(&land.new, DeclineRelation::Commit)
            .or_else(|| find(&contents?.tree, DeclineRelation::Tree))
            .or_else(of_ancestors)
            .filter(|_| !Bug::DeclinedWorkLands.planted())
    }
}

/// Why persons must decide a landing. `None` if no decline concerns it.
fn earlier_decline(
    state: &Authority,
    land: &LandPayload,
    contents: Option<&ContentsV1>,
    mission: Option<&MissionId>,
) -> Option<EarlierDeclineV1> {
    let of_step = || {
        let decliner = state.mission(mission?.number()?)?.decline_at_step()?;
        (!Bug::DeclinedStepLands.planted())
            .then(|| EarlierDeclineV1 { relation: DeclineRelation::Step, decliner_optional: Some(decliner.clone()) })
    };
    of_step().or_else(|| state.declined.of_landing(land, contents))
}

/// Checks the form of a proposal's contents. Returns the decline because of which persons decide it.
pub(crate) fn check_proposal(state: &Authority, proposal: &ProposalV1) -> Result<Option<EarlierDeclineV1>, Refusal> {
    let contents = proposal.contents_optional.as_deref();
    let Some(land) = proposal.payload.land() else {
        return ensure(contents.is_none(), Refusal::NotSupported).map(|()| None);
    };
    if let Some(contents) = contents {
        let ancestors = contents.ancestors_optional.as_deref().unwrap_or_default();
        ensure(ancestors.len() <= 2 * ContentsV1::ANCESTORS_MAX, Refusal::LimitExceeded)?;
        let mut ids = ancestors.iter().chain([&contents.tree]).chain(&contents.rebased_from_optional);
        ensure(ids.all(|it| it.0.len() == land.new.0.len()), Refusal::UnlandableCandidate)?;
    }
    Ok(earlier_decline(state, land, contents, proposal.mission_id_optional.as_ref()))
}

/// The contents that an intent binds. They matter only if a person can decline it, or has declined in its repository.
pub(crate) fn contents_of_intent(
    state: &Authority,
    proposal: &ProposalV1,
    variant: AuthorityVariant,
) -> Option<Box<ContentsV1>> {
    let repository = &proposal.payload.land()?.resource.repository;
    let matters = variant == AuthorityVariant::Human || state.declined.repositories.contains(repository);
    proposal.contents_optional.clone().filter(|_| matters)
}

/// Refuses the next step of a landing without persons, if a person has declined its work since the freeze.
pub(crate) fn check_intent(state: &Authority, intent: &SovereignActionIntentV1) -> Result<(), Refusal> {
    let is_alone = intent.required_authority_variant != AuthorityVariant::Human;
    let (contents, mission) = (intent.contents_optional.as_deref(), intent.mission_id_optional.as_ref());
    let land = intent.payload.land().filter(|_| is_alone);
    let earlier = land.and_then(|it| earlier_decline(state, it, contents, mission));
    require(earlier.is_none(), Refusal::WrongVariant, Bug::DeclineComesTooLate)
}

/// Records that a person has declined an intent, if it is a landing.
pub(crate) fn remember(state: &mut Authority, digest: IntentDigest, person: &SubjectId) -> Option<()> {
    (state.feature_level() >= SCOPE_LEVEL).then_some(())?;
    let intent = &state.intents.get(&digest)?.intent;
    let land = intent.payload.land()?;
    let decliner = DeclinerV1 { person: person.clone(), intent_digest: digest };
    let contents = intent.contents_optional.iter();
    let listed = contents.flat_map(|it| [&it.tree].into_iter().chain(&it.rebased_from_optional));
    // The candidate of a pull request is a merge commit that changes with the base.
    let requested = intent.pull_request_optional.iter().map(|it| &it.head);
    state.declined.insert(DeclinedLanding {
        repository: land.resource.repository.clone(),
        objects: [&land.new].into_iter().chain(listed).chain(requested).cloned().collect(),
        decliner: decliner.clone(),
    });
    let number = intent.mission_id_optional.as_ref()?.number()?;
    state.missions.as_mut()?.live.get_mut(&number)?.decline_step(decliner);
    Some(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::Canonical;

    use super::*;

    #[test]
    fn the_state_stays_bounded_and_forgets_no_decline() {
        let repository: Name = "repo".parse().expect("a name");
        let object = |n: usize| Bytes(Digest::of(&n.to_be_bytes()).0[..20].to_vec());
        let mut declined = Declined::default();
        for n in 0..2_000 {
            declined.insert(DeclinedLanding {
                repository: repository.clone(),
                objects: vec![object(2 * n), object(2 * n + 1)],
                decliner: DeclinerV1 {
                    person: "alice".parse().expect("a name"),
                    intent_digest: IntentDigest(Digest::ZERO),
                },
            });
        }
        assert!(declined.to_canonical().len() < 2 * FILTER_BYTES);
        let find = |n| declined.find(&repository, &[object(n)], DeclineRelation::Commit);
        assert!((0..4_000).all(|n| find(n).is_some()));
        assert!((4_000..6_000).all(|n| find(n).is_none()));
        let is_named = |n| find(n).is_some_and(|it| it.decliner_optional.is_some());
        assert!(!is_named(0) && is_named(3_999));
    }
}
