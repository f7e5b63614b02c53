//! Renders what a change would put into force, for the person who decides. Most functions are named after the record
//! that they render.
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

use crate::checks::summary::{block, check};
use crate::evidence::summary::{listed_builds, rule};

const PEER_ADDRESS: &str = "address for nodes";

/// A name and its value.
pub(crate) type SummaryLine = (&'static str, String);

/// The lines of `payload`, in the order of its record. Empty if the first lines of the summary
/// already say everything.
pub(super) fn of(payload: &ActionPayload) -> Vec<SummaryLine> {
    match payload {
        ActionPayload::ConstitutionAmend(amend) => constitution(&amend.constitution),
        ActionPayload::ModeActivate(mode) => activation(mode),
        ActionPayload::GrantChange(change) => match &**change {
            GrantPayload::Promote(it) => promotion(it),
            GrantPayload::Renew(it) => renewal(it),
            GrantPayload::Restore(it) => restoration(it),
            GrantPayload::Demote { .. } | GrantPayload::Revoke(_) => Vec::new(),
        },
        ActionPayload::SubjectChange(change) => match &**change {
            SubjectPayload::Enrol(it) | SubjectPayload::Rotate(it) => subject(it),
            SubjectPayload::Admit(it) => admit(it),
            SubjectPayload::AddRepository(it) => repository(it),
            SubjectPayload::Readmit { admission: it, .. } => admission_lines(Some(it)),
            SubjectPayload::Revoke(_) | SubjectPayload::Rescope { .. } => Vec::new(),
        },
        ActionPayload::KeyChange(change) => match &**change {
            KeyPayload::Enrol(it) | KeyPayload::Rotate { key: it, .. } => human_key(it),
            KeyPayload::Revoke(_) => Vec::new(),
        },
        ActionPayload::RosterChange(change) => match &**change {
            RosterPayload::Join(it) => node(it),
            RosterPayload::Builds(it) => listed_builds(it),
            RosterPayload::Readmit { admission: it, .. } => admission_lines(Some(it)),
            RosterPayload::Promote(_) | RosterPayload::Remove(_) => Vec::new(),
        },
        ActionPayload::VerifierSetChange(set) => set.iter().flat_map(verifier).collect(),
        ActionPayload::BlockChange(change) => match &**change {
            BlockPayload::Ratify(it) => block(it),
            BlockPayload::Archive { .. } => Vec::new(),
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

fn constitution(constitution: &Constitution) -> Vec<SummaryLine> {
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
    } = constitution;
    let mut lines = vec![
        line("version", constitution_epoch),
        line("follows", previous_constitution_digest),
        line("in force from", rfc3339(*effective_at)),
        line("ends", expires_at.map_or_else(|| "never".to_owned(), rfc3339)),
        line("modes allowed", list(allowed_autonomy_modes)),
    ];
    lines.extend(objectives_non_goals.iter().map(|it| line("objective", it)));
    lines.push(line("action registry", budgets_risk_actions_digest));
    lines.extend(independence(independence_spec));
    lines.extend(amendment_rules.iter().map(|it| line("amended by", it)));
    lines.extend([
        line("approved before", old_runtime_approval_digest),
        line("kernel", safety_kernel_digest),
        line("group signature", yes_or_no(*quorum_signature_required)),
    ]);
    lines.extend(policy.iter().flat_map(policy_entry));
    lines.push(line("persons who must approve", human_approvals_required));
    lines.extend([line("relying party", webauthn_rp_id), line("asked at", list(webauthn_origins))]);
    lines.extend(relying_parties.iter().flat_map(relying_party));
    lines.extend(restriction("only missions land on", mission_refs));
    lines.extend(restriction("only persons decide on", reserved_resources));
    lines.extend(checks.iter().flat_map(check));
    lines.extend(protections.iter().flat_map(protection));
    lines.extend(blocks.iter().flat_map(block));
    lines.extend(served_paths.iter().flat_map(served));
    lines.extend(change_approvals.iter().map(|repository| line("an approval holds on a later head in", repository)));
    lines.extend(forges.iter().flat_map(crate::queue::summary::forge_rules));
    lines.extend(rule(evidence.as_deref()));
    lines
}

/// The line of a restriction. `None` if it covers no resource.
fn restriction(name: &'static str, resources: &[ResourceScope]) -> Option<SummaryLine> {
    (!resources.is_empty()).then(|| line(name, scopes(resources)))
}

fn call(call: &GuardedCall) -> Vec<SummaryLine> {
    // The first lines of the summary name the action. The definition has the rule about repeats, and a note shows a
    // request for a second run.
    let GuardedCall { action: _, definition_digest, arguments, inputs, repeat_rule: _, is_again: _ } = call;
    let arguments =
        arguments.iter().map(|argument| line("argument", format!("{} = {}", argument.name, argument.value)));
    let inputs = inputs
        .iter()
        .map(|input| line("input", format!("{}, {} bytes, SHA-256 {}", input.name, input.bytes, input.digest)));
    arguments.chain(inputs).chain([line("definition", definition_digest)]).collect()
}

fn served(files: &ServedFiles) -> impl Iterator<Item = SummaryLine> {
    let ServedFiles { repository, paths } = files;
    paths.iter().map(move |path| line("the brain serves", format!("{path} in {repository}")))
}

fn protection(protection: &RefProtection) -> Vec<SummaryLine> {
    let RefProtection { repository, ref_prefixes, allows_submodules } = protection;
    let refs = if ref_prefixes.is_empty() { "all".to_owned() } else { format!("ONLY {}", list(ref_prefixes)) };
    vec![
        line("protected refs", format!("{refs} in {repository}")),
        line("  submodules", if *allows_submodules { "allowed" } else { "refused" }),
    ]
}

fn relying_party(site: &PasskeySite) -> Vec<SummaryLine> {
    let PasskeySite { rp_id, origins } = site;
    vec![line("another relying party", rp_id), line("  asked at", list(origins))]
}

fn independence(rule: &IndependenceRule) -> Vec<SummaryLine> {
    let IndependenceRule {
        four_voting_verifier_principals,
        quorum_threshold,
        minimum_failure_domains,
        blind_isolation_policy_digest,
        nonvoting_sentinel_id,
        proposer_executor_nonvoting,
    } = rule;
    let seat = |seat: &VerifierSeat| {
        let VerifierSeat { verifier_id, failure_domain } = seat;
        line("votes", format!("{verifier_id} in {failure_domain}"))
    };
    let mut lines: Vec<SummaryLine> = four_voting_verifier_principals.iter().map(seat).collect();
    lines.extend([
        line("votes needed", quorum_threshold),
        line("failure domains needed", minimum_failure_domains),
        line("isolation policy", blind_isolation_policy_digest),
        line("sentinel", nonvoting_sentinel_id),
        line("proposer and executor kept from voting", yes_or_no(*proposer_executor_nonvoting)),
    ]);
    lines
}

fn policy_entry(entry: &PolicyEntry) -> Vec<SummaryLine> {
    match entry {
        PolicyEntry::Clause(it) => clause(it),
        PolicyEntry::Owners(rule) => vec![line("owners of", rule)],
    }
}

fn clause(clause: &PolicyClause) -> Vec<SummaryLine> {
    let PolicyClause { clause_id, action_classes, risk_domains, resource_environment_scope, required_gates, runners } =
        clause;
    vec![
        line("policy clause", clause_id),
        line("  decides", list(action_classes)),
        line("  at risk", list(risk_domains)),
        line("  about", scopes(resource_environment_scope)),
        line("  after gates", list(required_gates)),
        line("  run by", list(runners)),
    ]
}

fn activation(payload: &ModePayload) -> Vec<SummaryLine> {
    let ModePayload { mode, activates_at, gate_receipts_digest, rollback_plan_digest } = payload;
    vec![
        line("mode to be", mode),
        line("active from", rfc3339(*activates_at)),
        line("shown by gate receipts", gate_receipts_digest),
        line("taken back by", rollback_plan_digest),
    ]
}

fn promotion(payload: &PromotionPayload) -> Vec<SummaryLine> {
    let PromotionPayload { grant: new_grant, replaces, dataset_digest, rollback_digest } = payload;
    let mut lines = grant(new_grant);
    let replaces = replaces.map_or_else(|| "none".to_owned(), |id| id.to_string());
    lines.extend([
        line("replaces grant", replaces),
        line("on the data", dataset_digest),
        line("taken back by", rollback_digest),
    ]);
    lines
}

fn grant(grant: &AutonomyGrant) -> Vec<SummaryLine> {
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
    } = grant;
    let mut lines = vec![
        line("given to", subject_id),
        line("as", role_id),
        line("in mode", mode),
        line("up to tier", max_tier),
        line("for", list(action_classes)),
        line("at risk", list(risk_domains)),
        line("about", scopes(resource_environment_scope)),
        line("how often", budget),
        line("promoted by", promotion_receipt_id),
        line("from", rfc3339(*issued_at)),
        line("until", rfc3339(*expires_at)),
        line("under constitution", constitution_epoch),
        line("with autonomy epoch", autonomy_epoch),
        line("may be used for them by", list(delegate_subject_ids)),
    ];
    lines.extend(daily_budget.map(|it| line("how often on one day", it)));
    lines.extend(restorable_tier.map(|it| line("can be restored to", it)));
    lines
}

fn subject(identity: &ClientIdentity) -> Vec<SummaryLine> {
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
    } = identity;
    let person = person.as_ref().unwrap_or(subject_id);
    let lines = vec![
        line("subject", subject_id),
        line("kind", actor_kind),
        line("key", public_key),
        line("host", app_host_identity),
        line("evidence", enrollment_evidence),
        line("acts in", list(scopes)),
        line("issued by", issuer),
        line("from", rfc3339(*created_at)),
        line("revoked", time_or_no(*revoked_at)),
        line("client of", person),
    ];
    [admission_lines(admission.as_deref()), lines].concat()
}

fn human_key(key: &EnrolledKey) -> Vec<SummaryLine> {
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
    } = key;
    let mut lines = vec![
        line("key id", key.id()),
        line("key of", subject_id),
        line("credential", hex(credential_id)),
        line("public key", hex(public_key)),
        line("platform", platform),
        line("kept in", attestation_class),
        line("host", app_host_identity),
        line("evidence", enrollment_evidence),
        line("decides", list(scopes)),
        line("from", rfc3339(*created_at)),
        line("rotated", time_or_no(*rotated_at)),
        line("revoked", time_or_no(*revoked_at)),
        line("counter", counter),
        line("may be copied", yes_or_no(*backup_eligible)),
    ];
    // A key of the first relying party gets no such line, so that its text is the same as in earlier builds.
    let other_relying_party = relying_party.iter();
    lines.extend(other_relying_party.map(|rp_id| line("made for", rp_id)));
    lines
}

fn node(node: &RosterNode) -> Vec<SummaryLine> {
    let RosterNode { node_id, name, seat, log_key, cosigner_key, record_key, admission, joining } = node;
    let mut lines = vec![
        line("node", node_id),
        line("name", name),
        line("as", seat),
        line("log key", log_key),
        line("cosigner key", cosigner_key),
        line("record key", record_key),
    ];
    lines.extend(admission_lines(admission.as_deref()));
    if let Some(NodeJoining { replaces }) = joining {
        lines.push(line("becomes a voter", "when it has caught up"));
        lines.extend(replaces.map(|it| line("then leaves: node", it)));
    }
    lines
}

fn verifier(verifier: &RosterVerifier) -> Vec<SummaryLine> {
    let RosterVerifier {
        verifier_id,
        identifier,
        failure_domain,
        vote_key,
        witness_key,
        builds_digest,
        policy_digest,
        admission,
    } = verifier;
    let lines = vec![
        line("verifier", verifier_id),
        line("  share", identifier),
        line("  failure domain", failure_domain),
        line("  vote key", vote_key),
        line("  witness key", witness_key),
        line("  builds", builds_digest),
        line("  policy", policy_digest),
    ];
    [lines, admission_lines(admission.as_deref())].concat()
}

/// The lines of an admission. Empty for `None`, so that the text is the same as in earlier builds.
fn admission_lines(admission: Option<&TlsAdmission>) -> Vec<SummaryLine> {
    let Some(admission) = admission else {
        return Vec::new();
    };
    let TlsAdmission { tls_key: _, expires_at, enrolment: _, address, peer_address } = admission;
    let mut lines = vec![
        line("fingerprint", admission.fingerprint()),
        line("TLS key", admission.pin()),
        line("admitted until", rfc3339(*expires_at)),
    ];
    let addresses = [("address", address), (PEER_ADDRESS, peer_address)];
    let addresses = addresses.into_iter().filter(|(_, it)| !it.as_str().is_empty());
    lines.extend(addresses.map(|(name, it)| line(name, it)));
    lines
}

fn admit(payload: &AdmitPayload) -> Vec<SummaryLine> {
    let AdmitPayload { subject: admitted, human_keys, grant } = payload;
    let mut lines = subject(admitted);
    lines.extend(human_keys.iter().flat_map(human_key));
    lines.extend(grant.iter().flat_map(promotion));
    lines
}

fn repository(payload: &RepositoryPayload) -> Vec<SummaryLine> {
    let RepositoryPayload { repository: AddedRepository { name, url }, gate, subjects, constitution } = payload;
    let mut lines = vec![line("repository", name), line("found at", url), line("open to", list(subjects))];
    // Show only the new repository's rules. The journal refuses a bundled constitution that changes anything else.
    if let Some(next) = constitution {
        lines.extend(next.protections.iter().filter(|it| it.repository == *name).flat_map(protection));
        lines.extend(next.checks.iter().filter(|it| it.repository == *name).flat_map(check));
        lines.extend(next.change_approvals.contains(name).then(|| line("an approval holds on a later head in", name)));
    }
    [lines, subject(gate)].concat()
}

fn renewal(payload: &RenewalPayload) -> Vec<SummaryLine> {
    let RenewalPayload { grant_id, subject_id, budget, daily_budget, expires_at, dataset_digest, rollback_digest } =
        payload;
    vec![
        line("renews grant", grant_id),
        line("given to", subject_id),
        line("how often from now on", budget),
        line("how often on one day", daily_budget.unwrap_or(*budget)),
        line("until", rfc3339(*expires_at)),
        line("on the data", dataset_digest),
        line("taken back by", rollback_digest),
    ]
}

fn restoration(payload: &RestorationPayload) -> Vec<SummaryLine> {
    let RestorationPayload { grants, dataset_digest, rollback_digest } = payload;
    let restored = |grant: &RestoredGrant| {
        let RestoredGrant { grant_id, subject_id, tier } = grant;
        [line("restores grant", grant_id), line("  of", subject_id), line("  to tier", tier)]
    };
    let mut lines: Vec<SummaryLine> = grants.iter().flat_map(restored).collect();
    lines.extend([line("on the data", dataset_digest), line("taken back by", rollback_digest)]);
    lines
}

/// The lines of an act of the root.
pub(super) fn of_root_act(act: &RootAct) -> Vec<SummaryLine> {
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
    } = act;
    let Roster { roster_epoch, nodes, verifiers, sentinel, actuator, builds } = roster;
    let mut lines =
        vec![line("act of the root", number), line("reason", reason), line("follows kernel", previous_kernel_digest)];
    lines.extend(recovery.iter().flat_map(recovery_lines));
    lines.extend(act.replacement().iter().flat_map(replacement));
    lines.extend(added_builds.iter().flat_map(builds_to_add));
    lines.extend(added_policies.iter().flat_map(repositories_to_add));
    lines.extend(kernel(next));
    lines.push(line("roster", roster_epoch));
    lines.extend(nodes.iter().flat_map(node));
    lines.extend(verifiers.iter().flat_map(verifier));
    lines.extend(party("sentinel", sentinel));
    lines.extend(admission_lines(roster.sentinel_admission().as_ref()));
    lines.extend(party("actuator", actuator));
    // The actuator's admission stores its address for REDs in the field for the peer address, so rename that line.
    let admission = admission_lines(roster.actuator_admission().as_ref()).into_iter();
    lines.extend(admission.map(|(name, value)| (if name == PEER_ADDRESS { "address for REDs" } else { name }, value)));
    lines.extend(listed_builds(builds));
    let old_outbox_root = old_outbox_root.map_or_else(|| "none".to_owned(), |it| it.to_string());
    lines.push(line("end of the old outbox", old_outbox_root));
    lines.extend(persons.iter().flat_map(replaced_persons));
    lines
}

/// The old and new keys of the replaced parties. The admissions of sentinel and actuator are left out here, because
/// `of_root_act` prints them with those parties.
fn replacement(replacement: &Replacement) -> Vec<SummaryLine> {
    let Replacement { roster_epoch: _, kept, parties, sentinel: _, actuator: _ } = replacement;
    let mut lines = vec![line("last kept head", format!("{} leaves, root {}", kept.size, kept.root))];
    for ReplacedParty { role, name, old_keys, new_keys } in parties {
        lines.push(line("replaces", format!("{role}/{name}")));
        lines.extend(old_keys.iter().map(|key| line("  old key", key)));
        lines.extend(new_keys.iter().map(|key| line("  new key", key)));
    }
    lines
}

/// The lines of a recovery: which leaves the new history keeps, and what it takes over from the lost leaves.
fn recovery_lines(recovery: &JournalRecovery) -> Vec<SummaryLine> {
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
    } = recovery;
    let lost = last_seen.size.saturating_sub(kept.size);
    let (revoked, changed): (Vec<_>, Vec<_>) = subjects.iter().partition(|subject| subject.revoked_at.is_some());
    let mut lines = vec![
        line("new history of the journal", history),
        line("  leaves that it keeps", kept.size),
        line("  root of these leaves", kept.root),
        line("  leaves that are lost", lost),
        line("  last known root", last_seen.root),
        line("  numbers go on after", last_number),
        line("  last stop of the sentinel", outbox_epoch),
        line("  root of its outbox", outbox_root),
        line("  acts of the root before", root_acts),
    ];
    let acts = earlier_acts.iter();
    lines.extend(acts.map(|act| line("  act that the backup lacks", act.digest())));
    lines.extend(revoked.iter().map(|it| line("  revoked", &it.subject_id)));
    lines.extend(revoked_keys.iter().map(|key| line("  revoked key", key)));
    lines.extend(changed.into_iter().flat_map(subject));
    lines
}

/// The lines for adding builds to a party's list. They show the builds that only the later list has.
fn builds_to_add(pin: &AddedPin) -> Vec<SummaryLine> {
    let AddedPin { party, earlier, later } = pin;
    let earlier_builds = builds::parse(&earlier.0).unwrap_or_default();
    let later_builds = builds::parse(&later.0).unwrap_or_default();
    let new = later_builds.iter().filter(|build| !earlier_builds.contains(build));
    let mut lines = vec![line("more builds for", party)];
    lines.extend(new.map(|build| line("  new build", build)));
    lines.push(line("  list before", Digest::of(&earlier.0)));
    lines.push(line("  list after", Digest::of(&later.0)));
    lines
}

/// The lines for adding repositories to a party's policy. They show the entries of the policy's list `allowed` that
/// only the later policy has.
fn repositories_to_add(pin: &AddedPin) -> Vec<SummaryLine> {
    let AddedPin { party, earlier, later } = pin;
    let new = pin.added_repositories().unwrap_or_default();
    let mut lines = vec![line("more repositories for", party)];
    lines.extend(new.iter().map(|entry| line("  new repository", entry)));
    lines.push(line("  policy before", Digest::of(&earlier.0)));
    lines.push(line("  policy after", Digest::of(&later.0)));
    lines
}

fn replaced_persons(persons: &ReplacedPersons) -> Vec<SummaryLine> {
    let ReplacedPersons { subjects, human_keys } = persons;
    let mut lines = vec![line("earlier approval keys", "all are revoked")];
    lines.extend(subjects.iter().flat_map(subject));
    lines.extend(human_keys.iter().flat_map(human_key));
    lines
}

fn kernel(kernel: &SafetyKernel) -> Vec<SummaryLine> {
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
    } = kernel;
    let classes = human_attestation_classes.iter();
    let classes = joined(classes.map(|class| format!("{class} ({})", class.location())));
    let boot = match builds::BootPolicy::of(kernel) {
        builds::BootPolicy::Alarm => "allows",
        builds::BootPolicy::Refuse => "refuses",
    };
    let floors = vec![
        line("root key", pinned_external_root_key),
        line("persons' keys kept in", classes),
        line("verified boot", format!("{verified_boot_policy_digest} ({boot} unlisted builds)")),
        line("invariants", immutable_invariants_digest),
        line("evidence rule required", yes_or_no(*evidence_rule_required)),
        line("canonicalization", canonicalization_version),
        line("verifier builds", verifier_binary_digest),
        line("sentinel pin", sentinel_identity_binary_policy_digest),
        line("actuator pin", safety_actuator_identity_binary_policy_digest),
        line("seats at least", minimum_verifier_seats),
        line("votes at least", minimum_quorum_threshold),
        line("failure domains at least", minimum_failure_domains),
        line("proposer and executor kept from voting", yes_or_no(*proposer_executor_nonvoting)),
        line("sentinel required and not voting", yes_or_no(*sentinel_required_and_nonvoting)),
        line("RED is an absolute veto", yes_or_no(*sentinel_red_absolute_veto)),
        line("outbox kept from rollback", yes_or_no(*sentinel_outbox_antirollback_required)),
        line("nothing without the sentinel", yes_or_no(*required_sentinel_unavailable_fail_closed)),
    ];
    [super::class::lines(kernel), floors].concat()
}

fn party(role: &'static str, party: &PinnedParty) -> Vec<SummaryLine> {
    let PinnedParty { name, key, builds_digest, policy_digest, added_builds, added_policies, replacement: _ } = party;
    let mut lines = vec![line(role, name), line("  key", key), line("  builds", builds_digest)];
    lines.extend(added_builds.iter().map(|it| line("  or builds", it)));
    lines.push(line("  policy", policy_digest));
    lines.extend(added_policies.iter().map(|it| line("  or policy", it)));
    lines
}

pub(crate) fn line(name: &'static str, value: impl Display) -> SummaryLine {
    (name, value.to_string())
}

/// The items, separated by commas. An empty list allows nothing, so it is shown as the word `nothing`, and not as a
/// blank that a person could take for "no limit".
pub(crate) fn list<T: Display>(items: &[T]) -> String {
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

pub(crate) fn yes_or_no(holds: bool) -> &'static str {
    if holds { "yes" } else { "no" }
}

fn time_or_no(time: Option<u64>) -> String {
    time.map_or_else(|| "no".to_owned(), rfc3339)
}

/// Lower-case hexadecimal.
pub(crate) fn hex(bytes: &Bytes) -> String {
    use std::fmt::Write;
    bytes.0.iter().fold(String::new(), |mut text, byte| {
        #[expect(clippy::let_underscore_must_use, reason = "writing into a string cannot fail")]
        let _ = write!(text, "{byte:02x}");
        text
    })
}
