//! Generates the reference page of metrics.
//!
//! The product declares each metric as a top-level constant of one of the types in `KINDS`. The doc comment of that
//! constant becomes the metric's description, and may end with `Labels: …`.

use syn::{Expr, ExprLit, Item, Lit};

use crate::Result;
use crate::markdown::{opening, required_prose, table};
use crate::model::{RustDefinition, TypeRef};
use crate::sources::{ProductSources, SourceFile};

const KINDS: [&str; 3] = ["CounterName", "GaugeName", "HistogramName"];
const INTRODUCTION: &str = "\
Every process answers `/metrics` on its diagnostics address, which is a loopback address, in the Prometheus text format
0.0.4. Names that end in `_total` are counters, those in `_seconds` are histograms, and all others are gauges.
[Monitoring](../operate/monitoring.md) says what to watch.

Every metric exists from the start of its process, with the value 0. Label values that only an event can name, such as
the code of a refusal, appear with the first such event. No process decides anything by its metrics.";

/// The heading, path prefix and introduction of each section. A metric goes into the section with the longest prefix
/// that matches the path of its source file.
const SECTIONS: [(&str, &str, &str); 14] = [
    (
        "Every process",
        "proto/service/",
        "All services have these metrics. `redlatch gate watch` has only those of its certificate, its disks and its routines.",
    ),
    ("Background routines", "proto/base/src/routine", "All services have these metrics too."),
    ("Node", "node/src/", ""),
    (
        "Quarantined node",
        "node/src/quarantine",
        "A node in [quarantine](../operate/nodes.md) has this metric instead of those above.",
    ),
    (
        "Verifier",
        "quorum/",
        "A verdict is counted only when its vote is opened, because it must stay secret until then.",
    ),
    ("Sentinel", "sentinel/", ""),
    ("Actuator", "sentinel/actuator/", ""),
    (
        "Gate",
        "node/executors/hooks/",
        "`redlatch gate watch` has these metrics if its configuration names `diagnostics`.\n\
         The hooks of a git gate count nothing, because they end with the push.",
    ),
    (
        "Relay",
        "node/executors/relay/",
        "`redlatch gate relay` has these metrics, at the `diagnostics` address of each of its gates.",
    ),
    (
        "Effector",
        "node/executors/effector/",
        "`redlatch effect serve` has this metric, and those of its certificate and its disk,\n\
         at the `diagnostics` address of its `gate.toml`.",
    ),
    ("Runner", "node/executors/runner/", ""),
    ("Brain", "node/brain/", ""),
    (
        "Builds of services",
        "proto/service/src/build_alarm",
        "`redlatch gate watch`, relays, effectors, runners and brains also have this metric.",
    ),
    (
        "Console",
        "node/clients/",
        "`redlatch console watch` serves `/metrics` at the address of its page, with the same login and `Host`.",
    ),
];

pub(crate) fn page(sources: &ProductSources) -> Result<String> {
    let mut sections = SECTIONS.map(|section| (section, Vec::new()));
    for file in sources.0.iter().filter(|it| it.text.contains("\"redlatch_")) {
        for row in rows(file)? {
            let fitting = sections.iter_mut().filter(|((_, path, _), _)| file.path.starts_with(path));
            let section = fitting.max_by_key(|((_, path, _), _)| path.len());
            let (_, section_rows) = section.ok_or_else(|| format!("no section has the metrics of {}", file.path))?;
            section_rows.push(row);
        }
    }
    let mut page = opening("Metrics", "the doc comments of the metrics", INTRODUCTION);
    for ((heading, _, introduction), mut rows) in sections {
        rows.sort();
        page += format!("\n## {heading}\n\n{introduction}").trim_end();
        page += &format!("\n{}", table(["name", "labels", "value"], &rows));
    }
    Ok(page)
}

/// The name, labels and description of each metric that `file` declares.
fn rows(file: &SourceFile) -> Result<Vec<[String; 3]>> {
    let mut rows = Vec::new();
    for item in &file.syntax()?.items {
        if let Item::Const(constant) = item
            && KINDS.contains(&TypeRef::read(&constant.ty).name.as_str())
            && let Expr::Call(call) = &*constant.expr
            && let Some(Expr::Lit(ExprLit { lit: Lit::Str(name), .. })) = call.args.first()
        {
            let doc = required_prose(&name.value(), &RustDefinition::new(None, &constant.attrs)?.doc)?;
            let (value, labels) = doc.split_once(" Labels: ").unwrap_or((&doc, ""));
            rows.push([format!("`{}`", name.value()), labels.trim_end_matches('.').to_owned(), value.to_owned()]);
        }
    }
    // A metric that is created outside a top-level constant would be missing from the page, so count all creations.
    let before_tests = file.text.lines().take_while(|line| *line != "mod tests {");
    let code = String::from_iter(before_tests.filter(|line| !line.trim_start().starts_with("//")));
    let created_count = KINDS.iter().map(|kind| code.matches(&format!("{kind}::new(")).count()).sum::<usize>();
    if rows.len() != created_count {
        return Err(format!("{}: name each metric in a constant at the top level", file.path).into());
    }
    Ok(rows)
}
