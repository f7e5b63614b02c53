//! Builds the proposals that renew a grant or give back the tiers that a reset has taken, and finds the grant that a
//! user has named.
//!
//! Each proposal of more autonomy has two digests as its justification: one of a dataset, and one of a rollback plan.

use std::collections::BTreeMap;
use std::path::PathBuf;

use redlatch_base::file;
use redlatch_base::short_id::{LookupError, ShortId};
use redlatch_types::records::{AutonomyGrant, RenewalPayload, RestorationPayload, RestoredGrant, Tier};
use redlatch_types::{Digest, GrantId};

use crate::client::request::RequestContent;
use crate::failure::Failure;
use crate::in_force::InForce;

/// The default budget of a grant. It lasts for the default lifetime at 500 landings a day.
pub const BUDGET: u64 = 15_000;
/// The default lifetime of a grant, in seconds.
pub const LIFE_S: u64 = 30 * 86_400;
/// The text that is hashed in place of the dataset, if a change needs no file.
pub(super) const DEFAULT_DATASET: &str = "No file: the journal has the evidence that this change needs.";
/// The text that is hashed in place of the rollback plan, if a change needs no file.
pub(super) const DEFAULT_ROLLBACK_PLAN: &str = "Demote the grant, or propose the previous mode.";

/// The files that justify more autonomy. Under an evidence rule they are optional, and prove nothing.
#[derive(Clone, Debug, Default)]
pub struct Justification {
    /// File with the data that justifies the change.
    pub dataset: Option<PathBuf>,
    /// File that describes how to take the change back.
    pub rollback_plan: Option<PathBuf>,
}

/// The digests that stand for a [`Justification`] in a proposal.
pub(super) struct JustificationDigests {
    pub(super) dataset: Digest,
    pub(super) rollback_plan: Digest,
}

/// A new budget and a new expiry time for a grant.
#[derive(Clone, Debug)]
pub struct GrantRenewal {
    /// The grant: its id, the first digits of its id, or a subject that has only this grant.
    pub grant: String,
    /// How many actions may be committed under the grant from now on.
    pub budget: u64,
    /// How many of these actions may be committed on one day. `None` keeps the current limit, and 0 removes it.
    pub daily_budget: Option<u64>,
    /// How long the grant is valid from now on, in seconds of state time.
    pub life: u64,
    /// The files that justify the renewal.
    pub justification: Justification,
}

/// Grants that get back the tier that a reset has taken.
#[derive(Clone, Debug)]
pub struct GrantRestoration {
    /// Ids of grants, their first digits, or subjects. Empty means all lowered grants.
    pub grants: Vec<String>,
    /// No grant gets more than this tier.
    pub tier: Option<Tier>,
    /// The files that justify the restoration. In place of a missing file, the restoration refers to the evidence on
    /// which the grants were given.
    pub justification: Justification,
}

impl Justification {
    pub(super) fn add_to(&self, content: RequestContent) -> RequestContent {
        content.files("dataset", &self.dataset).files("rollback_plan", &self.rollback_plan)
    }

    /// Without an evidence rule, both files are required.
    pub(super) fn digests(&self, in_force: &InForce) -> Result<JustificationDigests, Failure> {
        let rule = in_force.evidence_rule();
        Ok(JustificationDigests {
            dataset: digest_of_file_or_text("--dataset", self.dataset.as_ref(), rule.map(|_| DEFAULT_DATASET))?,
            rollback_plan: digest_of_file_or_text(
                "--rollback-plan",
                self.rollback_plan.as_ref(),
                rule.map(|_| DEFAULT_ROLLBACK_PLAN),
            )?,
        })
    }
}

/// Returns the digest of the file at `path`, or else of the text `default`. If both are `None`, fails with a message
/// that asks for the command line option `option`.
pub(super) fn digest_of_file_or_text(
    option: &str,
    path: Option<&PathBuf>,
    default: Option<&str>,
) -> Result<Digest, Failure> {
    match (path, default) {
        (Some(path), _) => Ok(file::digest_file(path)?),
        (None, Some(text)) => Ok(Digest::of(text.as_bytes())),
        (None, None) => {
            Err(Failure::usage(format!("{option} FILE is required, because the constitution has no evidence rule"))
                .hint("under a rule the journal's cases take the place of files: redlatch propose evidence"))
        }
    }
}

impl GrantRenewal {
    pub(super) fn content(&self) -> RequestContent {
        let content = RequestContent::of("propose grant renew")
            .text("grant", &self.grant)
            .text("budget", self.budget)
            .texts("daily_budget", self.daily_budget)
            .text("life", self.life);
        self.justification.add_to(content)
    }

    pub(super) fn payload(&self, in_force: &InForce, now: u64) -> Result<RenewalPayload, Failure> {
        let grant = find_one(in_force, &self.grant)?;
        let digests = self.justification.digests(in_force)?;
        Ok(RenewalPayload {
            grant_id: grant.id(),
            subject_id: grant.subject_id.clone(),
            budget: self.budget,
            daily_budget: self.daily_budget.or(grant.daily_budget).filter(|it| *it > 0),
            expires_at: now.saturating_add(self.life.saturating_mul(1_000)),
            dataset_digest: digests.dataset,
            rollback_digest: digests.rollback_plan,
        })
    }
}

impl GrantRestoration {
    pub(super) fn content(&self) -> RequestContent {
        let content =
            RequestContent::of("propose grant restore").texts("grants", &self.grants).texts("tier", self.tier);
        self.justification.add_to(content)
    }

    pub(super) fn payload(&self, in_force: &InForce) -> Result<RestorationPayload, Failure> {
        let mut grants = Vec::new();
        if self.grants.is_empty() {
            grants = self.restored(in_force.grants.iter().map(|(it, _)| it), "the organism")?;
        }
        for name in &self.grants {
            grants.extend(self.restored(find_all(in_force, name)?.into_iter(), name)?);
        }
        grants.sort_by_key(|it| it.grant_id);
        grants.dedup();
        let earlier = earlier_evidence(in_force, &grants);
        let digest = |path: &Option<PathBuf>| path.as_deref().map_or(Ok(earlier), file::digest_file);
        Ok(RestorationPayload {
            grants,
            dataset_digest: digest(&self.justification.dataset)?,
            rollback_digest: digest(&self.justification.rollback_plan)?,
        })
    }

    /// Returns the grants among `grants` that get a lost tier back, each with its new tier. Fails if there is no such
    /// grant. `name` is only for that error message.
    fn restored<'a>(
        &self,
        grants: impl Iterator<Item = &'a AutonomyGrant>,
        name: &str,
    ) -> Result<Vec<RestoredGrant>, Failure> {
        let restored = |grant: &AutonomyGrant| {
            let highest = grant.restorable_tier?;
            let tier = self.tier.map_or(highest, |limit| limit.min(highest));
            (tier > grant.max_tier).then(|| RestoredGrant {
                grant_id: grant.id(),
                subject_id: grant.subject_id.clone(),
                tier,
            })
        };
        let restored: Vec<RestoredGrant> = grants.filter_map(restored).collect();
        if restored.is_empty() {
            return Err(Failure::usage(format!("{name} has nothing to restore")).hint("only a tier that a reset has taken can be restored; raise other grants with redlatch propose grant promote"));
        }
        Ok(restored)
    }
}

/// Returns one digest over the ids of these grants' promotion receipts, in the order of the grants.
///
/// A promotion receipt binds the dataset and the rollback plan on which persons gave the grant. For a grant that was
/// given at the founding, the id is [`Digest::ZERO`].
fn earlier_evidence(in_force: &InForce, restored: &[RestoredGrant]) -> Digest {
    let receipt = |restored: &RestoredGrant| {
        let mut grants = in_force.grants.iter();
        let (grant, _) = grants.find(|(it, _)| it.id() == restored.grant_id)?;
        Some(grant.promotion_receipt_id.0)
    };
    Digest::of(&Vec::from_iter(restored.iter().filter_map(receipt).flatten()))
}

/// The id of the grant that `name` identifies. A whole id needs no lookup: the journal refuses an unknown one.
pub(super) fn id_of(in_force: &InForce, name: &str) -> Result<GrantId, Failure> {
    name.parse().or_else(|_| find_one(in_force, name).map(AutonomyGrant::id))
}

/// Returns the one grant that `name` identifies: `name` is the start of the grant's id, or a subject with only this
/// grant.
pub(super) fn find_one<'a>(in_force: &'a InForce, name: &str) -> Result<&'a AutonomyGrant, Failure> {
    match find_all(in_force, name)?[..] {
        [grant] => Ok(grant),
        ref several => {
            Err(Failure::from(LookupError::ambiguous("grant", name, several.iter().copied().map(id_and_description)))
                .hint("name one of them by its id"))
        }
    }
}

/// Returns the grant whose id starts with `name`, or all grants of the subject `name`. Fails if no grant matches.
///
/// A name such as `cafe` can be both a subject and the start of an id. Then both meanings must give the same grants.
fn find_all<'a>(in_force: &'a InForce, name: &str) -> Result<Vec<&'a AutonomyGrant>, Failure> {
    let grants = || in_force.grants.iter().map(|(it, _)| it);
    let of_subject = Vec::from_iter(grants().filter(|it| it.subject_id.as_str() == name));
    let short_id = name.parse::<ShortId>().ok();
    let of_id_prefix = Vec::from_iter(
        grants().filter(|grant| short_id.as_ref().is_some_and(|short_id| short_id.matches(&grant.id()))),
    );
    if of_subject.is_empty() && of_id_prefix.is_empty() {
        let text = format!("no grant has the id or the subject {name}");
        return Err(Failure::usage(text).hint("redlatch governance lists the grants"));
    }
    // If `name` is not the start of any grant's id, it can only mean the subject.
    let Some(short_id) = short_id.filter(|_| !of_id_prefix.is_empty()) else {
        return Ok(of_subject);
    };
    let is_subject = !of_subject.is_empty() || in_force.subjects.iter().any(|it| it.subject_id.as_str() == name);
    // A complete id always means the grant, even if a subject has that name.
    if is_subject && of_subject != of_id_prefix && short_id.whole::<GrantId>().is_none() {
        let both = BTreeMap::from_iter(of_subject.into_iter().chain(of_id_prefix).map(id_and_description));
        let lines = String::from_iter(both.iter().map(|(id, about)| format!("\n  {id}  {about}")));
        return Err(Failure::usage(format!("{name} is a subject, and also the start of a grant's id:{lines}"))
            .hint("name the grant by its whole id"));
    }
    // Fails if the digits match several grants.
    short_id.select("grant", of_id_prefix.iter().copied().map(id_and_description))?;
    Ok(of_id_prefix)
}

/// The id of a grant, and a few words that tell it from other grants.
fn id_and_description(grant: &AutonomyGrant) -> (GrantId, String) {
    let resources = Vec::from_iter(grant.resource_environment_scope.iter().map(|it| it.repository.as_str()));
    (grant.id(), format!("of {}, {} in {}", grant.subject_id, grant.max_tier, resources.join(", ")))
}

#[cfg(test)]
mod tests {
    use redlatch_types::event::{StopCause, StopInForce};
    use redlatch_types::records::{RedScope, Text};
    use redlatch_types::{LatchNumber, StopNumber};

    use super::*;

    /// The rules of a new organism. The agent has the only grant.
    fn rules() -> InForce {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        rules.grants.retain(|(it, _)| it.subject_id.as_str() == "agent");
        rules
    }

    fn lower(rules: &mut InForce) {
        let grant = &mut rules.grants[0].0;
        (grant.max_tier, grant.restorable_tier) = (Tier::A0, Some(Tier::A3));
    }

    #[test]
    fn a_restoration_names_the_receipt_of_its_grant_unless_a_file_is_given() {
        let (mut rules, receipt) = (rules(), Digest::of(b"the promotion"));
        lower(&mut rules);
        rules.grants[0].0.promotion_receipt_id = receipt;
        let file = PathBuf::from("Cargo.toml");
        let (earlier, given) = (Digest::of(&receipt.0), file::digest_file(&file).expect("readable"));
        for (dataset, expected) in [(None, earlier), (Some(file), given)] {
            let restoration = GrantRestoration {
                grants: Vec::new(),
                tier: None,
                justification: Justification { dataset, rollback_plan: None },
            };
            let payload = restoration.payload(&rules).expect("no file is needed");
            assert_eq!((payload.dataset_digest, payload.rollback_digest), (expected, earlier));
        }
    }

    /// Adds a grant for this subject, and returns its id.
    fn add_grant(rules: &mut InForce, subject: &str) -> String {
        let mut grant = rules.grants[0].0.clone();
        grant.subject_id = subject.parse().expect("a name");
        grant.promotion_receipt_id = Digest::of(&rules.grants.len().to_be_bytes());
        rules.grants.push((grant.clone(), 0));
        grant.id().to_string()
    }

    fn find(rules: &InForce, name: &str) -> Result<String, String> {
        find_one(rules, name).map(|it| it.id().to_string()).map_err(|it| it.text)
    }

    #[test]
    fn finds_a_grant_by_its_id_its_first_digits_or_its_only_subject() {
        let mut rules = rules();
        let id = add_grant(&mut rules, "sam");
        for name in [&id, &id[..8], &format!("{}…", &id[..12]), "sam"] {
            assert_eq!(find(&rules, name), Ok(id.clone()), "{name}");
        }
        assert_eq!(find(&rules, "kim"), Err("no grant has the id or the subject kim".to_owned()));
    }

    #[test]
    fn lists_the_grants_of_a_subject_that_has_several() {
        let mut rules = rules();
        let ids = [add_grant(&mut rules, "sam"), add_grant(&mut rules, "sam")];
        let text = find(&rules, "sam").expect_err("two grants");
        assert!(text.contains("more than one grant") && ids.iter().all(|it| text.contains(it)), "{text}");
    }

    #[test]
    fn rejects_a_subject_whose_name_starts_the_id_of_another_grant() {
        let mut rules = rules();
        let id = rules.grants[0].0.id().to_string();
        let name = &id[..8];
        rules.subjects[0].subject_id = name.parse().expect("a name");
        let text = find(&rules, name).expect_err("a subject without a grant");
        assert!(text.contains("is a subject") && text.contains(&id), "{text}");

        let own = add_grant(&mut rules, name);
        let text = find_all(&rules, name).expect_err("two meanings").text;
        assert!(text.contains(&id) && text.contains(&own), "{text}");
        assert_eq!(find(&rules, &format!("{name}…")), Ok(id.clone()));

        add_grant(&mut rules, &id);
        assert_eq!(find(&rules, &id), Ok(id.clone()));
    }

    #[test]
    fn a_reset_names_the_restoration_only_if_a_grant_needs_one() {
        let mut rules = rules();
        let reset =
            redlatch_types::records::ResetPayload { grounds: vec![StopNumber(1)], cause: Text::lossy("a drill") };
        let latest = rules.feature_level;
        for (subject, level, is_named) in [("agent", 8, false), ("agent", latest, true), ("runner", latest, false)] {
            rules.feature_level = level;
            rules.stops = vec![StopInForce {
                number: StopNumber(1),
                scopes: vec![RedScope::Subject(subject.parse().expect("a name"))],
                cause: StopCause::Latch(LatchNumber(1)),
            }];
            assert_eq!(rules.restoration_notice(&reset).is_some(), is_named, "{subject} at {level}");
        }
        rules.stops.clear();
        lower(&mut rules);
        assert!(rules.restoration_notice(&reset).is_some_and(|it| it.contains("each landing of agent (land --ask)")));
    }
}
