//! Puts the terms of a founding plan into plain words. `redlatch found sign` shows them to the holder of the root key,
//! who must confirm them before anything is signed.

use redlatch_client::Failure;
use redlatch_terminal::output;
use redlatch_types::builds::BootPolicy;

use super::check::tolerances;
use super::enrolment::{Enrolment, PartyRole};
use super::plan::Plan;
use super::{genesis, layout};

/// Returns the text with every term of the plan. All values are escaped for the terminal.
///
/// # Errors
/// [`Failure`] if the record of a passkey cannot be read.
pub(super) fn of(plan: &Plan, created_at: u64) -> Result<String, Failure> {
    let sites = plan.relying_parties.values().flatten();
    let keys = Vec::from_iter(plan.passkeys.iter().filter_map(|it| it.key()));
    let mut sites = list(sites);
    if redlatch_journal::founding::needs_served_passkeys(&keys, plan.approvals) {
        sites += "; passkeys of a served console MAY CHANGE AND RESET the organism";
    }
    let tolerances = tolerances(plan);
    let created_at = output::time(created_at);
    let facts = output::lines(&[
        ("organism", plan.organism.clone()),
        ("created at", format!("{created_at}, by the clock of this machine")),
        ("who decides", decisions(plan)),
        ("evidence rule", evidence_rule(plan)),
        ("boot policy", boot_policy(plan).to_owned()),
        ("hosts", tolerances.hosts.sentence("host")),
        ("domains", tolerances.domains.sentence("failure domain")),
        ("persons", tolerances.persons.sentence("person")),
        ("repositories", list(&plan.repositories)),
        ("sentinel allows", list(&plan.sentinel.allowed)),
        ("sentinel forbids", list(&plan.sentinel.forbidden)),
        ("sentinel demotes", if plan.sentinel.demotes { "agents with too many errors" } else { "no agent" }.to_owned()),
        ("passkeys", list(&plan.passkey_classes)),
        ("persons approve at", sites),
        ("certificates", format!("valid for {} days", plan.certificate_days)),
    ]);
    let mut layout = layout::summary(plan);
    layout.extend(layout::warnings(plan).into_iter().map(|it| ("gives up", it)));
    let layout = output::lines(&layout);
    let parties = parties(plan);
    let passkeys = passkeys(plan)?;
    Ok(format!("{facts}\n{layout}\n{parties}\n{passkeys}\n{}", builds(plan)))
}

fn list<'a>(texts: impl IntoIterator<Item = &'a String>) -> String {
    let texts: Vec<&str> = texts.into_iter().map(String::as_str).collect();
    if texts.is_empty() { "nothing".to_owned() } else { texts.join(", ") }
}

fn decisions(plan: &Plan) -> String {
    format!(
        "persons decide everything: {} of {} must approve, and no person approves their own proposals",
        plan.approvals,
        plan.of_role(PartyRole::Person).count()
    )
}

/// Describes what an agent must prove before it acts alone.
pub(super) fn evidence_rule(plan: &Plan) -> String {
    let Some(rule) = &plan.evidence_rule else {
        return "NONE, so any file will justify a promotion; found plan without --no-evidence-rule has the rule"
            .to_owned();
    };
    let measured = match &rule.runners[..] {
        [] => "no agent rises above A1 until persons list two runners".to_owned(),
        [only] => format!("no agent rises above A1 until persons list a second runner beside {only}"),
        runners => format!("two of {} measure them", list(runners)),
    };
    format!("agents must earn their autonomy, and only the root can lift this rule; {measured}")
}

/// What a party with an unlisted build does.
pub(super) fn boot_policy(plan: &Plan) -> &'static str {
    match plan.boot_policy() {
        BootPolicy::Alarm => "a party with an unlisted build only raises an ALARM, and goes on working",
        BootPolicy::Refuse => "a party with an unlisted build permits no effect, so list new builds before an upgrade",
    }
}

fn parties(plan: &Plan) -> String {
    let row = |party: &Enrolment| {
        let address = party.address.clone();
        let domain = party.domain.clone();
        vec![party.party(), party.fingerprint(), address, domain]
    };
    let rows: Vec<Vec<String>> = plan.parties.iter().map(row).collect();
    output::table(&["PARTY", "FINGERPRINT", "ADDRESS", "FAILURE DOMAIN"], &rows)
}

fn passkeys(plan: &Plan) -> Result<String, Failure> {
    let mut rows = Vec::new();
    for passkey in &plan.passkeys {
        let class = genesis::human_key(passkey)?.attestation_class;
        let person = passkey.person.clone();
        let device = passkey.device.clone();
        rows.push(vec![person, device, class.location().to_owned()]);
    }
    Ok(output::table(&["PERSON", "DEVICE", "KEY"], &rows))
}

fn builds(plan: &Plan) -> String {
    let seats = [PartyRole::Node, PartyRole::Verifier, PartyRole::Sentinel, PartyRole::Actuator];
    let row = |role: PartyRole| {
        let builds = genesis::builds(plan, role);
        let builds = builds.map_or_else(|| "any".to_owned(), |list| list.trim_end().replace('\n', ", "));
        vec![role.to_string(), builds]
    };
    output::table(&["ROLE", "ALLOWED BUILDS"], &seats.map(row))
}

#[cfg(test)]
mod tests {
    use super::super::samples;
    use super::*;

    #[test]
    fn shows_every_party_and_escapes_their_texts() {
        let mut plan = samples::plan();
        plan.passkeys[0].device = "key\nperson  mallory".to_owned();
        let shown = of(&plan, samples::CREATED_AT).expect("a text");
        for party in &plan.parties {
            let line = format!("{}  ", party.party());
            assert!(shown.contains(&line), "{shown}");
            assert!(shown.contains(&party.fingerprint()), "{shown}");
        }
        for text in [
            "2026-12-24",
            "1 of 3 must approve",
            "any file will justify a promotion",
            "only raises an ALARM",
            "nothing is decided without sentinel/sentinel, actuator/actuator",
            "shop:refs/heads/",
            "https://ops.example",
            "key\\u{a}person  mallory",
            "device-bound",
        ] {
            assert!(shown.contains(text), "{text} is not in\n{shown}");
        }
    }
}
