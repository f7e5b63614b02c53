//! `redlatch manifest`: prints facts about the organism, each with its source and age, and the agents that are present.

use redlatch_client::answer::{Decimal, Fact, Manifest, ConnectedAgent};
use redlatch_client::describe::short;
use redlatch_client::escape;
use redlatch_terminal::{Common, Done, output};

/// Printed below the facts. No signature covers a manifest, so a reader must not mistake the fact `proven_modes` for a
/// proof.
const CAVEAT: &str = "These facts are reports, and this command checks no signature. The journal has checked the evidence \
    behind proven_modes and the blocks' receipts. Each binary is only its party's own word.\n";

pub(crate) async fn run(common: &Common) -> Done {
    common.print(&common.client("operator")?.manifest().await?, text)
}

fn text(manifest: &Manifest) -> String {
    let seconds = |ms: Decimal| format!("{} s", ms.0 / 1_000);
    let fact = |it: &Fact| {
        vec![
            it.name.clone(),
            it.freshness.clone(),
            it.age_ms.map(seconds).unwrap_or_default(),
            it.source.clone(),
            it.revision.map(|it| it.to_string()).unwrap_or_default(),
            it.digest.as_deref().map(short).unwrap_or_default(),
            it.value.as_deref().unwrap_or("not known").to_owned(),
        ]
    };
    let agent = |it: &ConnectedAgent| {
        vec![it.subject.clone(), it.ingress.clone(), it.instance.clone(), seconds(it.age_ms), it.activity.clone()]
    };
    let headings = ["FACT", "FRESHNESS", "AGE", "SOURCE", "REVISION", "DIGEST", "DETAIL"];
    let mut facts = output::table(&headings, &Vec::from_iter(manifest.facts.iter().map(fact)));
    facts.push_str(CAVEAT);
    for it in &manifest.problems {
        let line = escape::line(&it.text);
        facts.push_str(&format!("{}: {line}\n", it.effect.word()));
    }
    if manifest.present.is_empty() {
        return facts;
    }
    let agents = Vec::from_iter(manifest.present.iter().map(agent));
    format!("{facts}\n{}", output::table(&["AGENT", "VIA", "INSTANCE", "AGE", "ACTIVITY"], &agents))
}
