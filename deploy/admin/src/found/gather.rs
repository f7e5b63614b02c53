//! `redlatch found plan`: gathers the public files of all parties into one plan.
//!
//! ```text
//!   NAME.enrol, PASSKEY.key ─▶ told apart by content ─▶ safe defaults ─▶ founding.toml ─▶ people edit it
//!                                                                          └─▶ problems, and what may be missing
//! ```
//!
//! The root then signs the plan with `redlatch found sign`. The answer lists the plan's problems, and says which hosts
//! or persons the organism could lose and still decide.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::text;
use redlatch_client::Failure;
use redlatch_client::answer::{EnrolledParty, FoundingPlan};
use redlatch_journal::development::{BROWSER_ORIGIN, WEBAUTHN_RP_ID, approvals_required};
use redlatch_types::limits::RUN_PARTIES_MAX;
use redlatch_types::records::{AttestationClass, EnrolledKey, Text};
use redlatch_types::{Canonical, Name};

use super::check::{problems, tolerances, warnings};
use super::configs::stops::{all_refs, own_resources};
use super::enrolment::{self, Enrolment, PartyRole};
use super::plan::{self, BootChoice, EvidenceRule, Passkey, Plan, SentinelRules};
use super::{layout, terms};
use crate::Advised;

/// Validity of new certificates.
const CERTIFICATE_DAYS: u32 = 365;

/// Options of `redlatch found plan`.
#[derive(Args)]
pub struct Gather {
    /// The public files of all parties: NAME.enrol from `redlatch enrol`, and the passkeys from `redlatch console
    /// enrol`.
    #[arg(required = true, value_name = "FILES")]
    pub files: Vec<PathBuf>,
    /// File for the plan.
    #[arg(long, value_name = "FILE", default_value = "founding.toml")]
    pub out: PathBuf,
    /// Name of the organism, for people.
    #[arg(long, default_value = "production")]
    pub name: Name,
    /// Repository whose branches a git gate protects; may be repeated.
    #[arg(long = "repository", value_name = "NAME")]
    pub repositories: Vec<Name>,
    /// Let any file justify a promotion, so that persons alone judge an agent's record.
    #[arg(long)]
    pub no_evidence_rule: bool,
    /// A runner service that measures; may be repeated. Default: the first 8 runners.
    #[arg(long = "runner", value_name = "NAME", conflicts_with = "no_evidence_rule")]
    pub runners: Vec<Name>,
    /// Replace a plan that was edited by hand.
    #[arg(long)]
    pub force: bool,
    /// What a party does if its build is not listed.
    #[arg(long, value_name = "POLICY", default_value = "refuse")]
    pub boot_policy: BootChoice,
}

/// Writes the plan, even if it has problems. The answer lists these problems.
///
/// # Errors
/// [`Failure`] if a file is neither an enrolment nor a passkey, or if an edited plan would be lost.
pub fn gather(request: &Gather) -> Result<Advised<FoundingPlan>, Failure> {
    let plan = Plan { boot_policy: Some(request.boot_policy), ..read_all(request)? };
    write(&request.out, &plan, request.force)?;
    let answer = answer(&request.out, &plan);
    let next = if answer.problems.is_empty() {
        format!(
            "next: compare each fingerprint with its owner by voice, read {0}, and sign it: redlatch found sign {0}",
            answer.file
        )
    } else {
        "next: solve the problems, and run the command again with all files, or edit the plan".to_owned()
    };
    let summary = layout::summary(&plan).into_iter().filter(|_| answer.problems.is_empty());
    let advice = summary.map(|(label, text)| format!("{label}: {text}")).collect();
    Ok(Advised { answer, advice }
        .and(format!("evidence rule: {}", terms::evidence_rule(&plan)))
        .and(format!("boot policy: {}", terms::boot_policy(&plan)))
        .and(next))
}

/// Reads all files, and fills in the defaults.
fn read_all(arguments: &Gather) -> Result<Plan, Failure> {
    let mut parties = Vec::new();
    let mut keys = Vec::new();
    for path in &arguments.files {
        match read(path)? {
            PartyFile::Enrolment(enrolment) => parties.push(*enrolment),
            PartyFile::Passkey(key) => keys.push(*key),
        }
    }
    let repositories = arguments.repositories.iter().map(Name::to_string);
    let plan = draft(arguments.name.as_str(), repositories.collect(), parties, &keys);
    let runners = if arguments.runners.is_empty() {
        first_runners(&plan)
    } else {
        arguments.runners.iter().map(Name::to_string).collect()
    };
    Ok(Plan { evidence_rule: (!arguments.no_evidence_rule).then_some(EvidenceRule { runners }), ..plan })
}

/// The runners that an evidence rule gets by default.
fn first_runners(plan: &Plan) -> Vec<String> {
    plan.of_role(PartyRole::Runner).take(RUN_PARTIES_MAX).map(|it| it.name.clone()).collect()
}

/// A file that a party sends to the operator.
#[derive(Debug)]
pub(crate) enum PartyFile {
    Enrolment(Box<Enrolment>),
    Passkey(Box<EnrolledKey>),
}

/// Reads a public file. Its kind is recognised by its content, because passkeys and private keys both end in `.key`.
pub(crate) fn read(path: &Path) -> Result<PartyFile, Failure> {
    let bytes = file::read_file(path)?;
    if let Ok(key) = EnrolledKey::from_canonical(&bytes) {
        return Ok(PartyFile::Passkey(Box::new(key)));
    }
    let refused = |why: &str| {
        let text = format!("{} {why}", path.display());
        Failure::new(ExitCode::Usage, text)
    };
    let Ok(text) = text::decode(&bytes) else {
        return Err(refused("is neither an enrolment nor a passkey").hint("leave it out, or copy it again"));
    };
    if text.contains("PRIVATE KEY-----") {
        return Err(refused("is a private key")
            .hint("a private key never leaves its host: delete this copy, and enrol that party again with new keys"));
    }
    Ok(PartyFile::Enrolment(Box::new(enrolment::read(path)?)))
}

/// A plan with safe defaults: persons decide everything, no subject has a grant, and only listed builds may run.
pub(super) fn draft(
    organism: &str,
    mut repositories: Vec<String>,
    mut parties: Vec<Enrolment>,
    keys: &[EnrolledKey],
) -> Plan {
    repositories.sort();
    repositories.dedup();
    parties.sort_by(|a, b| (a.role, &a.name).cmp(&(b.role, &b.name)));
    parties.dedup();
    let mut passkeys: Vec<Passkey> = keys.iter().map(Passkey::of).collect();
    passkeys.sort_by(|a, b| (&a.person, &a.device, &a.record).cmp(&(&b.person, &b.device, &b.record)));
    passkeys.dedup();
    let classes: BTreeSet<AttestationClass> = keys.iter().map(|it| it.attestation_class).collect();
    let classes = classes.iter().filter(|it| **it != AttestationClass::Software);
    let mut allowed = all_refs(repositories.iter().map(String::as_str));
    allowed.extend(own_resources());
    Plan {
        version: plan::VERSION,
        organism: organism.to_owned(),
        approvals: approvals_required(keys),
        passkey_classes: classes.map(ToString::to_string).collect(),
        certificate_days: CERTIFICATE_DAYS,
        boot_policy: Some(BootChoice::default()),
        relying_parties: relying_parties(keys),
        builds: builds(&parties),
        sentinel: SentinelRules { allowed, forbidden: Vec::new(), demotes: true },
        evidence_rule: None,
        repositories,
        parties,
        passkeys,
    }
}

/// The relying parties of the passkeys, each with the origin of its console.
fn relying_parties(keys: &[EnrolledKey]) -> BTreeMap<String, Vec<String>> {
    let sites = keys.iter().filter_map(|it| it.relying_party.as_ref());
    let with_origin = |site: &str| match site {
        WEBAUTHN_RP_ID => BROWSER_ORIGIN.to_owned(),
        site => format!("https://{site}"),
    };
    sites.map(Text::as_str).map(|site| (site.to_owned(), vec![with_origin(site)])).collect()
}

/// The builds that the enrolments of nodes, verifiers, sentinel and actuator name, by role.
fn builds(parties: &[Enrolment]) -> BTreeMap<String, Vec<String>> {
    let mut builds: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for party in parties.iter().filter(|it| it.role.is_roster_member()) {
        let role_builds = builds.entry(party.role.to_string()).or_default();
        if !role_builds.contains(&party.build) {
            role_builds.push(party.build.clone());
        }
    }
    builds.values_mut().for_each(|it| it.sort());
    builds
}

/// Writes the plan. An existing plan that was edited is replaced only with `force`.
fn write(path: &Path, plan: &Plan, force: bool) -> Result<(), Failure> {
    let text = plan::print(plan)?;
    let exists = path.try_exists().unwrap_or(true);
    if exists && !force && !is_unedited(path, plan)? {
        let path = path.display();
        let text =
            format!("{path} is not as redlatch found plan wrote it, or has another evidence rule or boot policy");
        return Err(Failure::new(ExitCode::Usage, text)
            .hint("write the new plan to another file with --out, or replace the edited one with --force"));
    }
    Ok(file::replace_file(path, text.as_bytes(), Access::Public)?)
}

/// Whether the plan at `path` can be replaced by `next` without losing a person's choice. Two things must hold.
/// Drafting a plan again from the old plan's parties and passkeys must give the same bytes, which shows that it was not
/// edited. And `next` must keep the old plan's evidence rule, apart from default runners, and its boot policy if that
/// is `alarm`.
fn is_unedited(path: &Path, next: &Plan) -> Result<bool, Failure> {
    let found = file::read_file(path)?;
    let Ok(old) = plan::read(path) else {
        return Ok(false);
    };
    let keys: Option<Vec<EnrolledKey>> = old.passkeys.iter().map(Passkey::key).collect();
    let Some(keys) = keys else {
        return Ok(false);
    };
    // The next plan may replace the default runners, but must not drop the rule or change chosen runners.
    if let Some(rule) = &old.evidence_rule
        && !next
            .evidence_rule
            .as_ref()
            .is_some_and(|next_rule| next_rule == rule || rule.runners == first_runners(&old))
    {
        return Ok(false);
    }
    if old.boot_policy == Some(BootChoice::Alarm) && next.boot_policy != old.boot_policy {
        return Ok(false);
    }
    let defaults = draft(&old.organism, old.repositories, old.parties, &keys);
    let again = Plan { evidence_rule: old.evidence_rule, boot_policy: old.boot_policy, ..defaults };
    Ok(plan::print(&again)?.as_bytes() == found)
}

fn answer(file: &Path, plan: &Plan) -> FoundingPlan {
    let tolerances = tolerances(plan);
    let parties =
        plan.parties.iter().map(|party| EnrolledParty { party: party.party(), fingerprint: party.fingerprint() });
    let problems = problems(plan);
    let mut warnings = warnings(plan);
    if problems.is_empty() {
        warnings.extend(layout::warnings(plan));
    }
    FoundingPlan {
        file: file.display().to_string(),
        parties: parties.collect(),
        problems,
        warnings,
        hosts: tolerances.hosts,
        domains: tolerances.domains,
        persons: tolerances.persons,
    }
}

#[cfg(test)]
mod tests {
    use redlatch_client::answer::AbsenceTolerance;
    use redlatch_types::SigningKey;
    use redlatch_types::builds::BootPolicy;

    use super::*;
    use crate::found::check::tests::{complete, passkey};
    use crate::found::enrolment::tests::party;
    use crate::found::{genesis, samples};

    /// Writes the files of a complete organism, and returns the arguments for them.
    fn arguments(folder: &Path) -> Gather {
        let plan = complete();
        let mut files = Vec::new();
        for (index, party) in plan.parties.iter().enumerate() {
            let path = folder.join(format!("{index}.enrol"));
            let text = enrolment::print(party).expect("printed");
            std::fs::write(&path, text).expect("written");
            files.push(path);
        }
        for (index, passkey) in plan.passkeys.iter().enumerate() {
            let path = folder.join(format!("{index}.key"));
            let key = passkey.key().expect("a record");
            std::fs::write(&path, key.to_canonical()).expect("written");
            files.push(path);
        }
        Gather {
            files,
            out: folder.join("founding.toml"),
            name: "test".parse().expect("a name"),
            repositories: vec!["demo".parse().expect("a name")],
            no_evidence_rule: true,
            runners: Vec::new(),
            force: false,
            boot_policy: BootChoice::Refuse,
        }
    }

    fn problems_of(request: &Gather) -> Result<usize, Failure> {
        Ok(gather(request)?.answer.problems.len())
    }

    #[test]
    fn gathers_all_files_into_a_plan_without_problems() {
        let folder = tempfile::tempdir().expect("a folder");
        let arguments = arguments(folder.path());
        assert_eq!(problems_of(&arguments), Ok(0));
        let plan = plan::read(&arguments.out).expect("a plan");
        assert_eq!(plan, complete());
        assert_eq!(plan.approvals, 1);
        assert_eq!(plan.passkey_classes, ["hardware"]);
        assert_eq!(plan.relying_parties["localhost"], ["http://localhost:7480"]);
        assert_eq!(plan.builds["node"].len(), 1);
        assert!(plan.sentinel.allowed.contains(&"demo:refs/heads/".to_owned()));
        assert!(plan.sentinel.allowed.contains(&"organism:grounds".to_owned()));
    }

    #[test]
    fn plans_an_evidence_rule_with_runners_of_the_plan_and_a_sentinel_that_demotes() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut request = Gather { no_evidence_rule: false, ..arguments(folder.path()) };
        assert_eq!(problems_of(&request), Ok(0));
        let mut plan = plan::read(&request.out).expect("a plan");
        assert!(terms::of(&plan, 0).expect("the terms").contains("until persons list a second runner"));
        plan.sentinel.demotes = false;
        assert_eq!(problems(&plan).len(), 1);
        assert!(problems_of(&arguments(folder.path())).is_err(), "the rule must not get lost");
        request.runners = vec!["stranger".parse().expect("a name")];
        assert_eq!(problems_of(&request), Ok(1));
    }

    /// The boot policy of the genesis that the root would sign for this file.
    fn signed_boot_policy(path: &Path) -> BootPolicy {
        let root = SigningKey::from_seed([200; 32]);
        let plan = plan::read(path).expect("a plan");
        let made = genesis::of(&plan, root.public_key(), samples::CREATED_AT, redlatch_types::Digest::ZERO);
        let made = made.expect("a genesis");
        genesis::sign(&made, &root).expect("the nodes accept it");
        BootPolicy::of(&made.kernel)
    }

    #[test]
    fn a_new_plan_refuses_unlisted_builds_unless_the_operator_chooses_the_alarm() {
        let folder = tempfile::tempdir().expect("a folder");
        let request = arguments(folder.path());
        assert_eq!(problems_of(&request), Ok(0));
        assert_eq!(signed_boot_policy(&request.out), BootPolicy::Refuse);
        let request = Gather { boot_policy: BootChoice::Alarm, ..request };
        gather(&request).expect("a plan");
        assert_eq!(signed_boot_policy(&request.out), BootPolicy::Alarm);
        let request = Gather { boot_policy: BootChoice::Refuse, ..request };
        assert!(problems_of(&request).is_err(), "the choice must not get lost");
    }

    #[test]
    fn a_plan_without_a_boot_policy_keeps_the_alarm_and_counts_as_unedited() {
        let folder = tempfile::tempdir().expect("a folder");
        let request = arguments(folder.path());
        let earlier = plan::print(&Plan { boot_policy: None, ..complete() }).expect("printed");
        assert!(!earlier.contains("boot_policy"), "{earlier}");
        std::fs::write(&request.out, earlier).expect("written");
        assert_eq!(signed_boot_policy(&request.out), BootPolicy::Alarm);
        assert_eq!(problems_of(&request), Ok(0));
    }

    #[test]
    fn says_what_the_layout_needs_and_gives_up() {
        let folder = tempfile::tempdir().expect("a folder");
        let advice = gather(&arguments(folder.path())).expect("a plan").advice;
        assert!(advice[0].starts_with("servers: at least 10"), "{advice:?}");
        let small = layout::tests::placed("abcabcaef");
        assert_eq!(answer(folder.path(), &small).warnings.len(), 3);
        let terms = crate::found::terms::of(&small, 0).expect("the terms");
        assert!(terms.contains("at least 6") && terms.contains("2 of the 3 votes"), "{terms}");
    }

    #[test]
    fn replaces_its_own_plan_but_no_edited_one() {
        let folder = tempfile::tempdir().expect("a folder");
        let all = arguments(folder.path());
        let few = Gather { files: all.files[..2].to_vec(), ..arguments(folder.path()) };
        assert_ne!(problems_of(&few).expect("an incomplete plan"), 0);
        assert_eq!(problems_of(&all), Ok(0));
        let text = std::fs::read_to_string(&all.out).expect("a plan");
        let edited = text.replace("certificate_days = 365", "certificate_days = 90");
        std::fs::write(&all.out, &edited).expect("written");
        let refused = problems_of(&all).expect_err("it was edited");
        assert_eq!(refused.code, ExitCode::Usage);
        assert_eq!(std::fs::read_to_string(&all.out).expect("a plan"), edited);
        let forced = Gather { force: true, ..all };
        assert_eq!(problems_of(&forced), Ok(0));
        assert_eq!(std::fs::read_to_string(&forced.out).expect("a plan"), text);
    }

    #[test]
    fn refuses_files_of_another_kind() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("file.key");
        let cases: [(&[u8], &str); 3] = [
            (b"-----BEGIN PRIVATE KEY-----\n", "is a private key"),
            (b"\xff\x00\x80", "neither an enrolment nor a passkey"),
            (b"version = 1\n", "is not a valid enrolment: line 1: missing field"),
        ];
        for (bytes, expected) in cases {
            std::fs::write(&path, bytes).expect("written");
            let failure = read(&path).expect_err("it must be refused");
            assert!(failure.text.contains(expected), "{failure}");
        }
    }

    #[test]
    fn names_relying_parties_and_classes_that_the_persons_brought() {
        let mut key = passkey("anna", 1);
        key.relying_party = Some(Text::lossy("login.example.com"));
        key.attestation_class = AttestationClass::Platform;
        let plan = draft("test", Vec::new(), vec![party(PartyRole::Node, "n1", 1)], &[key]);
        assert_eq!(plan.passkey_classes, ["platform"]);
        assert_eq!(plan.relying_parties["login.example.com"], ["https://login.example.com"]);
    }

    #[test]
    fn says_what_may_be_missing() {
        let missing = |spare: &[&str], needed: &[&str]| {
            let names = |it: &[&str]| -> Vec<String> { it.iter().map(ToString::to_string).collect() };
            let missing = AbsenceTolerance { may_be_missing: names(spare), needed: names(needed) };
            missing.sentence("host")
        };
        assert_eq!(missing(&["a"], &[]), "any single host may be missing");
        assert_eq!(missing(&[], &["a"]), "no host may be missing");
        assert_eq!(missing(&["a", "b"], &["c"]), "one of a, b may be missing; nothing is decided without c");
    }
}
