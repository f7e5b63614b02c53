//! `redlatch manifest`: prints facts about the organism, each with its source and age, and the agents that are present.

use redlatch_client::answer::{ConnectedAgent, Decimal, Fact, Manifest};
use redlatch_client::describe::short;
use redlatch_client::escape;
use redlatch_terminal::{CommonOptions, ExitResult, output};

/// Printed below the facts. No signature covers a manifest, so a reader must not mistake the fact `proven_modes` for a
/// proof.
const CAVEAT: &str = "These facts are reports, and this command checks no signature. The journal has checked the evidence \
    behind proven_modes and the blocks' receipts. Each binary is only its party's own word.\n";

pub(crate) async fn run(common: &CommonOptions) -> ExitResult {
    common.print(&common.client("operator")?.manifest().await?, text)
}

fn text(manifest: &Manifest) -> String {
    let seconds = |ms: Decimal| format!("{} s", ms.0 / 1_000);
    let fact_row = |fact: &Fact| {
        vec![
            fact.name.clone(),
            fact.freshness.clone(),
            fact.age_ms.map(seconds).unwrap_or_default(),
            fact.source.clone(),
            fact.revision.map(|revision| revision.to_string()).unwrap_or_default(),
            fact.digest.as_deref().map(short).unwrap_or_default(),
            fact.value.as_deref().unwrap_or("not known").to_owned(),
        ]
    };
    let agent_row = |agent: &ConnectedAgent| {
        vec![
            agent.subject.clone(),
            agent.ingress.clone(),
            agent.instance.clone(),
            seconds(agent.age_ms),
            agent.activity.clone(),
        ]
    };
    let headings = ["FACT", "FRESHNESS", "AGE", "SOURCE", "REVISION", "DIGEST", "DETAIL"];
    let mut facts = output::table(&headings, &Vec::from_iter(manifest.facts.iter().map(fact_row)));
    facts.push_str(CAVEAT);
    for problem in &manifest.problems {
        let line = escape::line(&problem.text);
        facts.push_str(&format!("{}: {line}\n", problem.effect.word()));
    }
    if manifest.present.is_empty() {
        return facts;
    }
    let agents = Vec::from_iter(manifest.present.iter().map(agent_row));
    format!("{facts}\n{}", output::table(&["AGENT", "VIA", "INSTANCE", "AGE", "ACTIVITY"], &agents))
}
