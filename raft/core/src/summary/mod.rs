//! The text that a person reads before they decide. Every node renders the same bytes.
//!
//! The challenge that the authenticator signs covers these bytes. So an approval does not count if
//! a page or tool has shown a different text. The text first names the action and its proposer. It then
//! lists everything that the action would put into force, so that a person approves what they have
//! read and not a digest.

mod class;
pub(crate) mod records;

use std::fmt::Write;

use redlatch_types::records::{
    ActionPayload, BlockPayload, GrantPayload, Intent, KeyPayload, RootAct, RosterPayload, SubjectPayload, TlsAdmission,
};
use redlatch_types::time::rfc3339;
use redlatch_types::{Bytes, IntentDigest};

pub use crate::checks::trial::TrialVerdict;
pub use crate::evidence::summary::{evidence_lines, manifest_lines};

use crate::{checks, queue};

/// The text about `intent`: one fact on each line, and a line feed at the end.
pub fn summary(intent: &Intent, digest: &IntentDigest) -> String {
    let mut text = String::new();
    let mut line = |name: &str, value: &dyn std::fmt::Display| {
        #[expect(clippy::let_underscore_must_use, reason = "writing into a string cannot fail")]
        let _ = writeln!(text, "{name}: {value}");
    };
    line("action", &intent.action);
    line("what", &what(&intent.payload));
    line("resource", &intent.payload.resource());
    line("proposed by", &intent.proposer_subject_id);
    if let Some(executor) = &intent.executor_subject_id {
        line("executed by", executor);
    }
    if let Some(target) = &intent.promotion_target_subject_id {
        line("concerns", target);
    }
    if let Some(base) = &intent.base {
        line("new branch from", &format!("{} at {}", base.reference, head_text(&base.head)));
    }
    if let Some(request) = &intent.pull_request {
        line("pull request", &format!("{} at {}", request.number, head_text(&request.head)));
    }
    for block in &intent.blocks {
        line("block", &checks::summary::block_receipt(block));
    }
    for name in &intent.waived_checks {
        line("WAIVED check", name);
    }
    for (label, value) in checks::summary::notes(intent) {
        line(label, &value);
    }
    if let Some(earlier) = &intent.declined {
        line(if earlier.closed_rollback().is_some() { "OPEN rollback" } else { "DECLINED before" }, earlier);
    }
    let measured = intent.measured.iter().flat_map(|it| evidence_lines(it));
    for (name, value) in queue::summary::lines(intent).into_iter().chain(measured) {
        line(name, &value);
    }
    for verdict in checks::trial::lines(intent) {
        line("tried by the proposer", &verdict);
    }
    if checks::summary::has_warning(intent) {
        line("risk", &"not rated, because of the warnings in this text");
    } else {
        line("risk", &intent.risk);
    }
    line("tier", &intent.tier);
    line("mode", &intent.active_mode);
    line("autonomy epoch", &intent.autonomy_epoch);
    line("constitution", &intent.constitution_epoch);
    line("void after", &rfc3339(intent.expires_at));
    line("intent", digest);
    for (name, value) in action_lines(&intent.payload, intent.feature_level) {
        line(name, &value);
    }
    text
}

/// The last lines of a summary: what the action would put into force, each as a name and a value.
/// `feature_level` is the level that the intent names.
pub fn action_lines(payload: &ActionPayload, feature_level: Option<u64>) -> Vec<(&'static str, String)> {
    checks::summary::at_level(records::of(payload), feature_level)
}

/// The text about an act of the root, for the owner of the root key. It lists every field of the
/// record, each on its own line.
pub fn root_act(act: &RootAct) -> String {
    let lines = records::of_root_act(act);
    lines.iter().fold(String::new(), |mut text, (name, value)| {
        #[expect(clippy::let_underscore_must_use, reason = "writing into a string cannot fail")]
        let _ = writeln!(text, "{name}: {value}");
        text
    })
}

/// The change that an action makes, in a few words.
pub fn what(payload: &ActionPayload) -> String {
    match payload {
        ActionPayload::ConstitutionAmend(amend) => format!(
            "constitution {} {}, digest {}",
            amend.constitution.constitution_epoch,
            start_text(amend.constitution.effective_at),
            amend.constitution.digest()
        ),
        ActionPayload::ModeActivate(mode) => {
            format!("{} {}", mode.mode, start_text(mode.activates_at))
        }
        ActionPayload::GrantChange(change) => grant(change),
        ActionPayload::SubjectChange(change) => subject_change(change),
        ActionPayload::KeyChange(change) => match &**change {
            KeyPayload::Enrol(key) => {
                format!("enrol a {} key of {}", key.attestation_class, key.subject_id)
            }
            KeyPayload::Rotate { old_id: old, key } => format!("replace key {old} of {}", key.subject_id),
            KeyPayload::Revoke(old) => format!("revoke key {old}"),
        },
        ActionPayload::BlockChange(change) => block_change(change),
        ActionPayload::EvidenceChange(Some(_)) => "set the evidence rule".to_owned(),
        ActionPayload::EvidenceChange(None) => "REMOVE the evidence rule".to_owned(),
        ActionPayload::RosterChange(change) => roster_change(change),
        ActionPayload::VerifierSetChange(verifiers) => {
            let names: Vec<String> = verifiers.iter().map(|it| it.verifier_id.to_string()).collect();
            format!("the verifiers become {}", names.join(", "))
        }
        ActionPayload::ResetFrozen(reset) => {
            let numbers: Vec<String> = reset.grounds.iter().map(ToString::to_string).collect();
            format!("clear ground {}; cause: {}", numbers.join(", "), reset.cause)
        }
        ActionPayload::AdoptHead(moved) => format!(
            "adopt UNDECIDED commits on {} of {}: from {} to {}",
            moved.resource.reference,
            moved.resource.repository,
            head_text(&moved.old),
            head_text(&moved.new)
        ),
        ActionPayload::Call(it) => format!("run the action {}", it.call.action),
        ActionPayload::ResolveEffect(resolve) => format!(
            "the effect of {} is {}, head {}",
            resolve.transaction_id,
            resolve.outcome,
            head_text(&resolve.observed_head)
        ),
        ActionPayload::Land(_)
        | ActionPayload::ReleasePromote(_)
        | ActionPayload::BlockRatify(_)
        | ActionPayload::BlockArchive(_)
        | ActionPayload::ExternalEffect(_) => payload
            .old_and_new_head()
            .map_or_else(String::new, |(old, new)| format!("from {} to {}", head_text(old), head_text(new))),
    }
}

fn block_change(change: &BlockPayload) -> String {
    match change {
        BlockPayload::Ratify(it) => format!("ratify block {} of {}", it.name, it.branch.repository),
        BlockPayload::Archive { repository, name } => {
            format!("archive block {name} of {repository}, and REMOVE its checks")
        }
    }
}

fn roster_change(change: &RosterPayload) -> String {
    match change {
        RosterPayload::Join(node) => {
            let replaced = node.joining.and_then(|it| it.replaces);
            let step = replaced.map_or("joins".to_owned(), |old| format!("replaces node {old}"));
            format!("node {} ({}) {step}{}", node.node_id, node.name, fingerprint_clause(node.admission.as_deref()))
        }
        RosterPayload::Readmit { node_id: id, admission: it } => {
            format!("admit node {id} again, with the fingerprint {}", it.fingerprint())
        }
        RosterPayload::Builds(builds) => {
            let services = match builds.services.len() {
                0 => String::new(),
                count => format!(", {count} for services"),
            };
            format!(
                "replace the lists of builds: {} for nodes, {} for verifiers{services}",
                builds.nodes.len(),
                builds.verifiers.len()
            )
        }
        RosterPayload::Promote(id) => format!("node {id} becomes a voter"),
        RosterPayload::Remove(id) => format!("node {id} leaves"),
    }
}

/// A resource's head as text.
pub fn head_text(bytes: &Bytes) -> String {
    if bytes.0.is_empty() { "nothing".to_owned() } else { records::hex(bytes) }
}

/// When a change takes effect. 0 means at once.
fn start_text(time: u64) -> String {
    match time {
        0 => "at once".to_owned(),
        time => format!("from {}", rfc3339(time)),
    }
}

fn grant(change: &GrantPayload) -> String {
    match change {
        GrantPayload::Promote(promotion) => format!(
            "{} may act at {} in {}, {} times",
            promotion.grant.subject_id, promotion.grant.max_tier, promotion.grant.mode, promotion.grant.budget
        ),
        GrantPayload::Demote { grant_id: id, tier } => format!("lower grant {id} to {tier}"),
        GrantPayload::Revoke(id) => format!("revoke grant {id}"),
        GrantPayload::Renew(it) => format!("{} may act {} more times", it.subject_id, it.budget),
        GrantPayload::Restore(restoration) => {
            let tiers =
                restoration.grants.iter().map(|restored| format!("{} to {}", restored.subject_id, restored.tier));
            format!("restore {}", tiers.collect::<Vec<_>>().join(", "))
        }
    }
}

fn subject_change(change: &SubjectPayload) -> String {
    match change {
        SubjectPayload::Enrol(subject) => format!("enrol {} with key {}", subject.subject_id, subject.public_key),
        SubjectPayload::Readmit { subject_id: id, admission: it } => {
            format!("admit {id} again, with the fingerprint {}", it.fingerprint())
        }
        SubjectPayload::Rescope { subject_id: id, scopes } => {
            format!("the scopes of {id} become {}", records::list(scopes))
        }
        SubjectPayload::Rotate(subject) => {
            format!("give {} the key {}", subject.subject_id, subject.public_key)
        }
        SubjectPayload::Revoke(subject) => format!("revoke {subject}"),
        SubjectPayload::Admit(admit) => {
            let subject = &admit.subject;
            let mut text = format!(
                "admit {} as {}{}",
                subject.subject_id,
                subject.actor_kind,
                fingerprint_clause(subject.admission.as_deref())
            );
            for key in &admit.human_keys {
                text += &format!(", and the passkey {}", key.fingerprint());
            }
            if let Some(promotion) = &admit.grant {
                text += &format!(", and a first grant at {}", promotion.grant.max_tier);
            }
            text
        }
        SubjectPayload::AddRepository(added) if added.repository.effector_address().is_some() => format!(
            "add realm {} with effector {}{}",
            added.repository.name,
            added.gate.subject_id,
            fingerprint_clause(added.gate.admission.as_deref())
        ),
        SubjectPayload::AddRepository(added) => format!(
            "add repository {}{} with gate {}{}",
            added.repository.name,
            if added.constitution.is_some() { " and its rules" } else { "" },
            added.gate.subject_id,
            fingerprint_clause(added.gate.admission.as_deref())
        ),
    }
}

/// A clause for the end of a sentence, with the fingerprint that persons compare with the newcomer's own. Empty without
/// an admission.
fn fingerprint_clause(admission: Option<&TlsAdmission>) -> String {
    admission.map_or_else(String::new, |admission| format!(", with the fingerprint {}", admission.fingerprint()))
}
