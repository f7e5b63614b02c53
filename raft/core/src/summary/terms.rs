//! Renders the terms that a change would put into force, for the person who decides. Each term is one line of the
//! summary. Most functions are named after the record that they render.
//!
//! The functions destructure each record field by field. So a new field does not compile until it
//! has a text here.

use std::fmt::Display;

use redlatch_types::records::{
    ActionPayload, AddedPin, AddedRepository, AdmitPayload, AutonomyGrant, BlockPayload, ClientIdentity, Constitution,
    EnrolledKey, GrantPayload, GuardedCall, IndependenceRule, JournalRecovery, KeyPayload, ModePayload, NodeJoining,
    PasskeySite, PinnedParty, PolicyClause, PolicyEntry, PromotionPayload, RefProtection, RenewalPayload,
    ReplacedParty, ReplacedPersons, Replacement, RepositoryPayload, ResourceScope, RestorationPayload, RestoredGrant,
    RootAct, Roster, RosterNode, RosterPayload, RosterVerifier, SafetyKernel, ServedFiles, SubjectPayload,
    TlsAdmission, VerifierSeat,
};
use redlatch_types::time::rfc3339;
use redlatch_types::{Bytes, Digest, builds};

use super::checks::{block, check};
use super::evidence::{listed_builds, rule};

const PEER_ADDRESS: &str = "address for nodes";

/// A term: its name and its value.
pub(super) type Term = (&'static str, String);

/// The terms of `payload`, in the order of its record. Empty if the first lines of the summary
/// already say everything.
pub(super) fn of(payload: &ActionPayload) -> Vec<Term> {
    match payload {
        ActionPayload::ConstitutionAmend(amend) => constitution(&amend.constitution),
        ActionPayload::ModeActivate(mode) => activation(mode),
        ActionPayload::GrantChange(change) => match &**change {
            GrantPayload::Promote(it) => promotion(it),
            GrantPayload::Renew(it) => renewal(it),
            GrantPayload::Restore(it) => restoration(it),
            GrantPayload::Demote(..) | GrantPayload::Revoke(_) => Vec::new(),
        },
        ActionPayload::SubjectChange(change) => match &**change {
            SubjectPayload::Enrol(it) | SubjectPayload::Rotate(it) => subject(it),
            SubjectPayload::Admit(it) => admit(it),
            SubjectPayload::AddRepository(it) => repository(it),
            SubjectPayload::Readmit(_, it) => admission_terms(Some(it)),
            SubjectPayload::Revoke(_) | SubjectPayload::Rescope(..) => Vec::new(),
        },
        ActionPayload::KeyChange(change) => match &**change {
            KeyPayload::Enrol(it) | KeyPayload::Rotate(_, it) => human_key(it),
            KeyPayload::Revoke(_) => Vec::new(),
        },
        ActionPayload::RosterChange(change) => match &**change {
            RosterPayload::Join(it) => node(it),
            RosterPayload::Builds(it) => listed_builds(it),
            RosterPayload::Readmit(_, it) => admission_terms(Some(it)),
            RosterPayload::Promote(_) | RosterPayload::Remove(_) => Vec::new(),
        },
        ActionPayload::VerifierSetChange(set) => set.iter().flat_map(verifier).collect(),
        ActionPayload::BlockChange(change) => match &**change {
            BlockPayload::Ratify(it) => block(it),
            BlockPayload::Archive(..) => Vec::new(),
        },
        ActionPayload::EvidenceChange(it) => rule(it.as_deref()),
        ActionPayload::Call(it) => call(&it.call),
        ActionPayload::Land(_)
        | ActionPayload::ReleasePromote(_)
        | ActionPayload::BlockRatify(_)
        | ActionPayload::BlockArchive(_)
        | ActionPayload::ExternalEffect(_)
        | ActionPayload::ResetFrozen(_)
        | ActionPayload::AdoptHead(_)
        | ActionPayload::ResolveEffect(_) => Vec::new(),
    }
}

fn constitution(it: &Constitution) -> Vec<Term> {
    let Constitution {
        constitution_epoch,
        previous_constitution_digest,
        effective_at,
        expires_at,
        allowed_autonomy_modes,
        objectives_non_goals,
        budgets_risk_actions_digest,
        independence_spec,
        amendment_rules,
        old_runtime_approval_digest,
        safety_kernel_digest,
        quorum_signature_required,
        policy,
        human_approvals_required,
        webauthn_rp_id,
        webauthn_origins,
        relying_parties,
        mission_refs,
        checks,
        protections,
        reserved_resources,
        blocks,
        evidence,
        served_paths,
        change_approvals,
        forges,
    } = it;
    let mut terms = vec![
        term("version", constitution_epoch),
        term("follows", previous_constitution_digest),
        term("in force from", rfc3339(*effective_at)),
        term("ends", expires_at.map_or_else(|| "never".to_owned(), rfc3339)),
        term("modes allowed", list(allowed_autonomy_modes)),
    ];
    terms.extend(objectives_non_goals.iter().map(|it| term("objective", it)));
    terms.push(term("action registry", budgets_risk_actions_digest));
    terms.extend(independence(independence_spec));
    terms.extend(amendment_rules.iter().map(|it| term("amended by", it)));
    terms.extend([
        term("approved before", old_runtime_approval_digest),
        term("kernel", safety_kernel_digest),
        term("group signature", yes_or_no(*quorum_signature_required)),
    ]);
    terms.extend(policy.iter().flat_map(policy_entry));
    terms.push(term("persons who must approve", human_approvals_required));
    terms.extend([term("relying party", webauthn_rp_id), term("asked at", list(webauthn_origins))]);
    terms.extend(relying_parties.iter().flat_map(relying_party));
    terms.extend(restriction("only missions land on", mission_refs));
    terms.extend(restriction("only persons decide on", reserved_resources));
    terms.extend(checks.iter().flat_map(check));
    terms.extend(protections.iter().flat_map(protection));
    terms.extend(blocks.iter().flat_map(block));
    terms.extend(served_paths.iter().flat_map(served));
    terms.extend(change_approvals.iter().map(|it| term("an approval holds on a later head in", it)));
    terms.extend(forges.iter().flat_map(super::queue::forge_rules));
    terms.extend(rule(evidence.as_deref()));
    terms
}

/// The term of a restriction. `None` if it covers no resource.
fn restriction(name: &'static str, resources: &[ResourceScope]) -> Option<Term> {
    (!resources.is_empty()).then(|| term(name, scopes(resources)))
}

fn call(it: &GuardedCall) -> Vec<Term> {
    // The first lines of the summary name the action. The definition has the rule about repeats, and a note shows a
    // request for a second run.
    let GuardedCall { action: _, definition_digest, arguments, inputs, repeat_rule: _, is_again: _ } = it;
    let arguments = arguments.iter().map(|it| term("argument", format!("{} = {}", it.name, it.value)));
    let inputs =
        inputs.iter().map(|it| term("input", format!("{}, {} bytes, SHA-256 {}", it.name, it.bytes, it.digest)));
    arguments.chain(inputs).chain([term("definition", definition_digest)]).collect()
}

fn served(it: &ServedFiles) -> impl Iterator<Item = Term> {
    let ServedFiles { repository, paths } = it;
    let line = move |path| term("the brain serves", format!("{path} in {repository}"));
    paths.iter().map(line)
}

fn protection(it: &RefProtection) -> Vec<Term> {
    let RefProtection { repository, ref_prefixes, allows_submodules } = it;
    let refs = if ref_prefixes.is_empty() { "all".to_owned() } else { format!("ONLY {}", list(ref_prefixes)) };
    vec![
        term("protected refs", format!("{refs} in {repository}")),
        term("  submodules", if *allows_submodules { "allowed" } else { "refused" }),
    ]
}

fn relying_party(it: &PasskeySite) -> Vec<Term> {
    let PasskeySite { rp_id, origins } = it;
    vec![term("another relying party", rp_id), term("  asked at", list(origins))]
}

fn independence(it: &IndependenceRule) -> Vec<Term> {
    let IndependenceRule {
        four_voting_verifier_principals,
        quorum_threshold,
        minimum_failure_domains,
        blind_isolation_policy_digest,
        nonvoting_sentinel_id,
        proposer_executor_nonvoting,
    } = it;
    let seat = |it: &VerifierSeat| {
        let VerifierSeat { verifier_id, failure_domain } = it;
        term("votes", format!("{verifier_id} in {failure_domain}"))
    };
    let mut terms: Vec<Term> = four_voting_verifier_principals.iter().map(seat).collect();
    terms.extend([
        term("votes needed", quorum_threshold),
        term("failure domains needed", minimum_failure_domains),
        term("isolation policy", blind_isolation_policy_digest),
        term("sentinel", nonvoting_sentinel_id),
        term("proposer and executor kept from voting", yes_or_no(*proposer_executor_nonvoting)),
    ]);
    terms
}

fn policy_entry(it: &PolicyEntry) -> Vec<Term> {
    match it {
        PolicyEntry::Clause(it) => clause(it),
        PolicyEntry::Owners(rule) => vec![term("owners of", rule)],
    }
}

fn clause(it: &PolicyClause) -> Vec<Term> {
    let PolicyClause { clause_id, action_classes, risk_domains, resource_environment_scope, required_gates, runners } =
        it;
    vec![
        term("policy clause", clause_id),
        term("  decides", list(action_classes)),
        term("  at risk", list(risk_domains)),
        term("  about", scopes(resource_environment_scope)),
        term("  after gates", list(required_gates)),
        term("  run by", list(runners)),
    ]
}

fn activation(it: &ModePayload) -> Vec<Term> {
    let ModePayload { mode, activates_at, gate_receipts_digest, rollback_plan_digest } = it;
    vec![
        term("mode to be", mode),
        term("active from", rfc3339(*activates_at)),
        term("shown by gate receipts", gate_receipts_digest),
        term("taken back by", rollback_plan_digest),
    ]
}

fn promotion(it: &PromotionPayload) -> Vec<Term> {
    let PromotionPayload { grant: new_grant, replaces, dataset_digest, rollback_digest } = it;
    let mut terms = grant(new_grant);
    let replaces = replaces.map_or_else(|| "none".to_owned(), |id| id.to_string());
    terms.extend([
        term("replaces grant", replaces),
        term("on the data", dataset_digest),
        term("taken back by", rollback_digest),
    ]);
    terms
}

fn grant(it: &AutonomyGrant) -> Vec<Term> {
    let AutonomyGrant {
        subject_id,
        role_id,
        mode,
        max_tier,
        action_classes,
        risk_domains,
        resource_environment_scope,
        budget,
        promotion_receipt_id,
        issued_at,
        expires_at,
        constitution_epoch,
        autonomy_epoch,
        delegate_subject_ids,
        daily_budget,
        restorable_tier,
    } = it;
    let mut terms = vec![
        term("given to", subject_id),
        term("as", role_id),
        term("in mode", mode),
        term("up to tier", max_tier),
        term("for", list(action_classes)),
        term("at risk", list(risk_domains)),
        term("about", scopes(resource_environment_scope)),
        term("how often", budget),
        term("promoted by", promotion_receipt_id),
        term("from", rfc3339(*issued_at)),
        term("until", rfc3339(*expires_at)),
        term("under constitution", constitution_epoch),
        term("with autonomy epoch", autonomy_epoch),
        term("may be used for them by", list(delegate_subject_ids)),
    ];
    terms.extend(daily_budget.map(|it| term("how often on one day", it)));
    terms.extend(restorable_tier.map(|it| term("can be restored to", it)));
    terms
}

fn subject(it: &ClientIdentity) -> Vec<Term> {
    let ClientIdentity {
        subject_id,
        actor_kind,
        public_key,
        app_host_identity,
        enrollment_evidence,
        scopes,
        issuer,
        created_at,
        revoked_at,
        person,
        admission,
    } = it;
    let person = person.as_ref().unwrap_or(subject_id);
    let terms = vec![
        term("subject", subject_id),
        term("kind", actor_kind),
        term("key", public_key),
        term("host", app_host_identity),
        term("evidence", enrollment_evidence),
        term("acts in", list(scopes)),
        term("issued by", issuer),
        term("from", rfc3339(*created_at)),
        term("revoked", time_or_no(*revoked_at)),
        term("client of", person),
    ];
    [admission_terms(admission.as_deref()), terms].concat()
}

fn human_key(it: &EnrolledKey) -> Vec<Term> {
    let EnrolledKey {
        subject_id,
        credential_id,
        public_key,
        platform,
        attestation_class,
        app_host_identity,
        enrollment_evidence,
        scopes,
        created_at,
        rotated_at,
        revoked_at,
        counter,
        backup_eligible,
        relying_party,
    } = it;
    let mut terms = vec![
        term("key id", it.id()),
        term("key of", subject_id),
        term("credential", hex(credential_id)),
        term("public key", hex(public_key)),
        term("platform", platform),
        term("kept in", attestation_class),
        term("host", app_host_identity),
        term("evidence", enrollment_evidence),
        term("decides", list(scopes)),
        term("from", rfc3339(*created_at)),
        term("rotated", time_or_no(*rotated_at)),
        term("revoked", time_or_no(*revoked_at)),
        term("counter", counter),
        term("may be copied", yes_or_no(*backup_eligible)),
    ];
    // A key of the first relying party gets no such line, so that its text is the same as in earlier builds.
    let other_relying_party = relying_party.iter();
    terms.extend(other_relying_party.map(|rp_id| term("made for", rp_id)));
    terms
}

fn node(it: &RosterNode) -> Vec<Term> {
    let RosterNode { node_id, name, seat, log_key, cosigner_key, record_key, admission, joining } = it;
    let mut terms = vec![
        term("node", node_id),
        term("name", name),
        term("as", seat),
        term("log key", log_key),
        term("cosigner key", cosigner_key),
        term("record key", record_key),
    ];
    terms.extend(admission_terms(admission.as_deref()));
    if let Some(NodeJoining { replaces }) = joining {
        terms.push(term("becomes a voter", "when it has caught up"));
        terms.extend(replaces.map(|it| term("then leaves: node", it)));
    }
    terms
}

fn verifier(it: &RosterVerifier) -> Vec<Term> {
    let RosterVerifier {
        verifier_id,
        identifier,
        failure_domain,
        vote_key,
        witness_key,
        builds_digest,
        policy_digest,
        admission,
    } = it;
    let terms = vec![
        term("verifier", verifier_id),
        term("  share", identifier),
        term("  failure domain", failure_domain),
        term("  vote key", vote_key),
        term("  witness key", witness_key),
        term("  builds", builds_digest),
        term("  policy", policy_digest),
    ];
    [terms, admission_terms(admission.as_deref())].concat()
}

/// The terms of an admission. Empty for `None`, so that the text is the same as in earlier builds.
fn admission_terms(it: Option<&TlsAdmission>) -> Vec<Term> {
    let Some(it) = it else {
        return Vec::new();
    };
    let TlsAdmission { tls_key: _, expires_at, enrolment: _, address, peer_address } = it;
    let mut terms = vec![
        term("fingerprint", it.fingerprint()),
        term("TLS key", it.pin()),
        term("admitted until", rfc3339(*expires_at)),
    ];
    let addresses = [("address", address), (PEER_ADDRESS, peer_address)];
    let addresses = addresses.into_iter().filter(|(_, it)| !it.as_str().is_empty());
    terms.extend(addresses.map(|(name, it)| term(name, it)));
    terms
}

fn admit(it: &AdmitPayload) -> Vec<Term> {
    let AdmitPayload { subject: admitted, human_keys, grant } = it;
    let mut terms = subject(admitted);
    terms.extend(human_keys.iter().flat_map(human_key));
    terms.extend(grant.iter().flat_map(promotion));
    terms
}

fn repository(it: &RepositoryPayload) -> Vec<Term> {
    let RepositoryPayload { repository: AddedRepository { name, url }, gate, subjects, constitution } = it;
    let mut terms = vec![term("repository", name), term("found at", url), term("open to", list(subjects))];
    // Show only the new repository's rules. The journal refuses a bundled constitution that changes anything else.
    if let Some(next) = constitution {
        terms.extend(next.protections.iter().filter(|it| it.repository == *name).flat_map(protection));
        terms.extend(next.checks.iter().filter(|it| it.repository == *name).flat_map(check));
        terms.extend(next.change_approvals.contains(name).then(|| term("an approval holds on a later head in", name)));
    }
    [terms, subject(gate)].concat()
}

fn renewal(it: &RenewalPayload) -> Vec<Term> {
    let RenewalPayload { grant_id, subject_id, budget, daily_budget, expires_at, dataset_digest, rollback_digest } = it;
    vec![
        term("renews grant", grant_id),
        term("given to", subject_id),
        term("how often from now on", budget),
        term("how often on one day", daily_budget.unwrap_or(*budget)),
        term("until", rfc3339(*expires_at)),
        term("on the data", dataset_digest),
        term("taken back by", rollback_digest),
    ]
}

fn restoration(it: &RestorationPayload) -> Vec<Term> {
    let RestorationPayload { grants, dataset_digest, rollback_digest } = it;
    let restored = |it: &RestoredGrant| {
        let RestoredGrant { grant_id, subject_id, tier } = it;
        [term("restores grant", grant_id), term("  of", subject_id), term("  to tier", tier)]
    };
    let mut terms: Vec<Term> = grants.iter().flat_map(restored).collect();
    terms.extend([term("on the data", dataset_digest), term("taken back by", rollback_digest)]);
    terms
}

/// The terms of an act of the root.
pub(super) fn of_root_act(it: &RootAct) -> Vec<Term> {
    let RootAct {
        number,
        previous_kernel_digest,
        kernel: next,
        roster,
        old_outbox_root,
        reason,
        persons,
        added_builds,
        added_policies,
        recovery,
    } = it;
    let Roster { roster_epoch, nodes, verifiers, sentinel, actuator, builds } = roster;
    let mut terms =
        vec![term("act of the root", number), term("reason", reason), term("follows kernel", previous_kernel_digest)];
    terms.extend(recovery.iter().flat_map(recovery_terms));
    terms.extend(it.replacement().iter().flat_map(replacement));
    terms.extend(added_builds.iter().flat_map(builds_to_add));
    terms.extend(added_policies.iter().flat_map(repositories_to_add));
    terms.extend(kernel(next));
    terms.push(term("roster", roster_epoch));
    terms.extend(nodes.iter().flat_map(node));
    terms.extend(verifiers.iter().flat_map(verifier));
    terms.extend(party("sentinel", sentinel));
    terms.extend(admission_terms(roster.sentinel_admission().as_ref()));
    terms.extend(party("actuator", actuator));
    // The actuator's admission stores its address for REDs in the field for the peer address, so rename that line.
    let lines = admission_terms(roster.actuator_admission().as_ref()).into_iter();
    terms.extend(lines.map(|(name, value)| (if name == PEER_ADDRESS { "address for REDs" } else { name }, value)));
    terms.extend(listed_builds(builds));
    let old_outbox_root = old_outbox_root.map_or_else(|| "none".to_owned(), |it| it.to_string());
    terms.push(term("end of the old outbox", old_outbox_root));
    terms.extend(persons.iter().flat_map(replaced_persons));
    terms
}

/// The old and new keys of the replaced parties. The admissions of sentinel and actuator are left out here, because
/// `of_root_act` prints them with those parties.
fn replacement(it: &Replacement) -> Vec<Term> {
    let Replacement { roster_epoch: _, kept, parties, sentinel: _, actuator: _ } = it;
    let mut terms = vec![term("last kept head", format!("{} leaves, root {}", kept.size, kept.root))];
    for ReplacedParty { role, name, old_keys, new_keys } in parties {
        terms.push(term("replaces", format!("{role}/{name}")));
        terms.extend(old_keys.iter().map(|key| term("  old key", key)));
        terms.extend(new_keys.iter().map(|key| term("  new key", key)));
    }
    terms
}

/// The terms of a recovery: which leaves the new history keeps, and what it takes over from the lost leaves.
fn recovery_terms(it: &JournalRecovery) -> Vec<Term> {
    let JournalRecovery {
        history,
        kept,
        last_seen,
        last_number,
        outbox_epoch,
        outbox_root,
        root_acts,
        earlier_acts,
        subjects,
        revoked_keys,
    } = it;
    let lost = last_seen.size.saturating_sub(kept.size);
    let (revoked, changed): (Vec<_>, Vec<_>) = subjects.iter().partition(|subject| subject.revoked_at.is_some());
    let mut terms = vec![
        term("new history of the journal", history),
        term("  leaves that it keeps", kept.size),
        term("  root of these leaves", kept.root),
        term("  leaves that are lost", lost),
        term("  last known root", last_seen.root),
        term("  numbers go on after", last_number),
        term("  last stop of the sentinel", outbox_epoch),
        term("  root of its outbox", outbox_root),
        term("  acts of the root before", root_acts),
    ];
    let acts = earlier_acts.iter();
    terms.extend(acts.map(|act| term("  act that the backup lacks", act.digest())));
    terms.extend(revoked.iter().map(|it| term("  revoked", &it.subject_id)));
    terms.extend(revoked_keys.iter().map(|key| term("  revoked key", key)));
    terms.extend(changed.into_iter().flat_map(subject));
    terms
}

/// The terms for adding builds to a party's list. They show the builds that only the later list has.
fn builds_to_add(it: &AddedPin) -> Vec<Term> {
    let AddedPin { party, earlier, later } = it;
    let earlier_builds = builds::parse(&earlier.0).unwrap_or_default();
    let later_builds = builds::parse(&later.0).unwrap_or_default();
    let new = later_builds.iter().filter(|build| !earlier_builds.contains(build));
    let mut terms = vec![term("more builds for", party)];
    terms.extend(new.map(|build| term("  new build", build)));
    terms.push(term("  list before", Digest::of(&earlier.0)));
    terms.push(term("  list after", Digest::of(&later.0)));
    terms
}

/// The terms for adding repositories to a party's policy. They show the entries of the policy's list `allowed` that
/// only the later policy has.
fn repositories_to_add(it: &AddedPin) -> Vec<Term> {
    let AddedPin { party, earlier, later } = it;
    let new = it.added_repositories().unwrap_or_default();
    let mut terms = vec![term("more repositories for", party)];
    terms.extend(new.iter().map(|entry| term("  new repository", entry)));
    terms.push(term("  policy before", Digest::of(&earlier.0)));
    terms.push(term("  policy after", Digest::of(&later.0)));
    terms
}

fn replaced_persons(it: &ReplacedPersons) -> Vec<Term> {
    let ReplacedPersons { subjects, human_keys } = it;
    let mut terms = vec![term("earlier approval keys", "all are revoked")];
    terms.extend(subjects.iter().flat_map(subject));
    terms.extend(human_keys.iter().flat_map(human_key));
    terms
}

fn kernel(it: &SafetyKernel) -> Vec<Term> {
    let SafetyKernel {
        kernel_id: _,
        verifier_binary_digest,
        canonicalization_version,
        pinned_external_root_key,
        verified_boot_policy_digest,
        immutable_invariants_digest,
        minimum_verifier_seats,
        minimum_quorum_threshold,
        minimum_failure_domains,
        proposer_executor_nonvoting,
        sentinel_required_and_nonvoting,
        sentinel_red_absolute_veto,
        sentinel_outbox_antirollback_required,
        sentinel_identity_binary_policy_digest,
        safety_actuator_identity_binary_policy_digest,
        required_sentinel_unavailable_fail_closed,
        human_attestation_classes,
        evidence_rule_required,
    } = it;
    let classes = human_attestation_classes.iter();
    let classes = joined(classes.map(|it| format!("{it} ({})", it.location())));
    let boot = match builds::BootPolicy::of(it) {
        builds::BootPolicy::Alarm => "allows",
        builds::BootPolicy::Refuse => "refuses",
    };
    let floors = vec![
        term("root key", pinned_external_root_key),
        term("persons' keys kept in", classes),
        term("verified boot", format!("{verified_boot_policy_digest} ({boot} unlisted builds)")),
        term("invariants", immutable_invariants_digest),
        term("evidence rule required", yes_or_no(*evidence_rule_required)),
        term("canonicalization", canonicalization_version),
        term("verifier builds", verifier_binary_digest),
        term("sentinel pin", sentinel_identity_binary_policy_digest),
        term("actuator pin", safety_actuator_identity_binary_policy_digest),
        term("seats at least", minimum_verifier_seats),
        term("votes at least", minimum_quorum_threshold),
        term("failure domains at least", minimum_failure_domains),
        term("proposer and executor kept from voting", yes_or_no(*proposer_executor_nonvoting)),
        term("sentinel required and not voting", yes_or_no(*sentinel_required_and_nonvoting)),
        term("RED is an absolute veto", yes_or_no(*sentinel_red_absolute_veto)),
        term("outbox kept from rollback", yes_or_no(*sentinel_outbox_antirollback_required)),
        term("nothing without the sentinel", yes_or_no(*required_sentinel_unavailable_fail_closed)),
    ];
    [super::class::terms(it), floors].concat()
}

fn party(role: &'static str, it: &PinnedParty) -> Vec<Term> {
    let PinnedParty { name, key, builds_digest, policy_digest, added_builds, added_policies, replacement: _ } = it;
    let mut terms = vec![term(role, name), term("  key", key), term("  builds", builds_digest)];
    terms.extend(added_builds.iter().map(|it| term("  or builds", it)));
    terms.push(term("  policy", policy_digest));
    terms.extend(added_policies.iter().map(|it| term("  or policy", it)));
    terms
}

pub(super) fn term(name: &'static str, value: impl Display) -> Term {
    (name, value.to_string())
}

/// The items, separated by commas. An empty list allows nothing, so it is shown as the word `nothing`, and not as a
/// blank that a person could take for "no limit".
pub(super) fn list<T: Display>(items: &[T]) -> String {
    joined(items.iter().map(ToString::to_string))
}

fn scopes(items: &[ResourceScope]) -> String {
    joined(items.iter().map(|scope| {
        let ResourceScope { repository, ref_prefix } = scope;
        format!("{repository} {ref_prefix}*")
    }))
}

fn joined(items: impl Iterator<Item = String>) -> String {
    let items: Vec<String> = items.collect();
    if items.is_empty() { "nothing".to_owned() } else { items.join(", ") }
}

pub(super) fn yes_or_no(holds: bool) -> &'static str {
    if holds { "yes" } else { "no" }
}

fn time_or_no(time: Option<u64>) -> String {
    time.map_or_else(|| "no".to_owned(), rfc3339)
}

/// Lower-case hexadecimal.
pub(super) fn hex(bytes: &Bytes) -> String {
    use std::fmt::Write;
    bytes.0.iter().fold(String::new(), |mut text, byte| {
        #[expect(clippy::let_underscore_must_use, reason = "writing into a string cannot fail")]
        let _ = write!(text, "{byte:02x}");
        text
    })
}
