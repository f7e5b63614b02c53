//! Generates two tables for the manual: the states of an intent, and the resource that each action changes. The rows
//! come from `match` expressions in the product, which this module reads as source text.

use syn::Item;

use crate::markdown::table;
use crate::model::RustDefinition;
use crate::sources::read;
use crate::{Result, macros};

const ACTION_CLASS_FILE: &str = "proto/types/src/records/base.rs";
const OUTCOME_KIND_FILE: &str = "proto/types/src/records/effect.rs";

/// Describes a state. The doc comments of `IntentOutcome` cannot be used for this: they describe fields, and one
/// variant can print several states.
fn meaning(state: &str) -> Result<&'static str> {
    Ok(match state {
        "undecided" => "frozen, but not decided yet",
        "refused" => {
            "it can never commit, and `summary` has [the cause](../guides/intents.md#causes); \
             to try again, propose a new intent"
        }
        "withdrawn" => "withdrawn by its proposer, or ended with its landing request; `summary` has the reason",
        "declined" => "persons declined it; `summary` has the last of them and the reason",
        "voided" => "a change to the organism, or a stop of another scope, ended its epoch before the effect",
        "expired" => "the intent, or the decision on it, has expired",
        "spent" => "a review whose approvals have decided another intent",
        "authorized" => "decided; PREPARE is next",
        "prepared" => "decided and prepared; COMMIT is next",
        "aborted" => "aborted after the decision and before COMMIT; `summary` has the reason",
        "committed" => "committed; its executor can carry out the effect",
        "lapsed" => "committed, but the effect was not claimed in time",
        "claimed" => "the executor is carrying out the effect",
        "withheld" => "a stop came before the effect, so it was not carried out",
        "done" => "the effect was carried out",
        "failed" => "the effect was not carried out, and will not be",
        "outcome_unknown" => "the executor does not know how the effect ended; a person must find out",
        "being_undone" => "a stop came after the effect and ordered its [rollback](../guides/stopping.md#rollback)",
        "undone" => "the rollback has succeeded",
        "not_undone" => "the rollback has failed, or its outcome is unknown",
        "in_force" => "a change to the organism is in force",
        _ => return Err(format!("the state {state} has no description: add one to {}", file!()).into()),
    })
}

/// One row for each state that `IntentOutcome::word` can return.
pub(crate) fn states(source: &str) -> Result<String> {
    let mut outcome = definition(source, "IntentOutcome")?;
    // By default, strum prints a variant's name in snake case, and spells it as serde does.
    outcome.set("serde.rename_all", "snake_case");
    // The variants that have an arm in `word` are the exceptions to that default.
    let exceptions = arms(source, "word", "IntentOutcome::")?;
    let mut states = Vec::new();
    for variant in &outcome.variants {
        let arms_of_variant = Vec::from_iter(exceptions.iter().filter(|it| it.variant == variant.name));
        if arms_of_variant.is_empty() {
            states.push(outcome.spelling(variant)?);
        }
        for arm in arms_of_variant {
            if arm.value.starts_with("outcome.word()") {
                // This arm prints an `OutcomeKind`, so each kind is a state.
                let kinds = definition(&read(OUTCOME_KIND_FILE)?, "OutcomeKind")?;
                states.extend(kinds.variants.iter().filter_map(|it| it.get("word")).map(str::to_owned));
            } else {
                states.push(arm.literal()?.to_owned());
            }
        }
    }
    let mut rows = Vec::new();
    for state in states {
        rows.push([format!("`{state}`"), meaning(&state)?.to_owned()]);
    }
    Ok(table(["`state`", "meaning"], &rows))
}

/// One row for each resource of `ActionPayload::resource`, with the classes of its actions.
pub(crate) fn resources(source: &str) -> Result<String> {
    let classes = definition(&read(ACTION_CLASS_FILE)?, "ActionClass")?;
    let class_arms = arms(source, "class", "ActionPayload::")?;
    let mut rows: Vec<[String; 2]> = Vec::new();
    for arm in arms(source, "resource", "ActionPayload::")? {
        let class_arm = class_arms.iter().find(|it| it.variant == arm.variant);
        let name = class_arm.and_then(|found| found.value.strip_prefix("ActionClass::")).map(identifier);
        let class = classes.variants.iter().find(|it| Some(it.name.as_str()) == name);
        let class_name = class.and_then(|it| it.get("word")).ok_or_else(|| arm.not_understood())?;
        let action = format!("`{class_name}`");
        let resource = match arm.value.split('(').next() {
            Some("ResourceRef::GitRef") => "`<repository>:refs/…`".to_owned(),
            Some("ResourceRef::External") => "`<environment or system>:<path>`".to_owned(),
            Some("organism") => format!("`organism:{}`", arm.literal()?),
            _ => return Err(arm.not_understood().into()),
        };
        match rows.iter_mut().find(|it| it[1] == resource) {
            Some([actions, _]) if actions.contains(&action) => {}
            Some([actions, _]) => *actions += &format!(", {action}"),
            None => rows.push([action, resource]),
        }
    }
    Ok(table(["action", "resource"], &rows))
}

/// Finds the type `name` in `source`, even if a macro call defines it.
fn definition(source: &str, name: &str) -> Result<RustDefinition> {
    let mut found: Vec<RustDefinition> = Vec::new();
    for item in &syn::parse_file(source)?.items {
        match item {
            Item::Macro(it) => found.extend(macros::definitions(&it.mac)?),
            _ => found.extend(RustDefinition::of_item(item)?),
        }
    }
    found.into_iter().find(|it| it.name == name).ok_or_else(|| format!("the generator cannot find {name}").into())
}

/// One variant in the pattern of a `match` arm.
struct MatchArm<'a> {
    variant: &'a str,
    /// The source text from the arm's value to the next pattern.
    value: &'a str,
}

impl MatchArm<'_> {
    /// The first string in the value.
    fn literal(&self) -> Result<&str> {
        self.value.split('"').nth(1).ok_or_else(|| self.not_understood().into())
    }

    fn not_understood(&self) -> String {
        format!("the generator does not understand the match arm of {}", self.variant)
    }
}

/// Finds the `match` arms in `method` whose patterns begin with `prefix`. An arm with several patterns, as in
/// `A | B => value`, gives one `MatchArm` for each pattern.
fn arms<'a>(source: &'a str, method: &str, prefix: &str) -> Result<Vec<MatchArm<'a>>> {
    let signature = format!("fn {method}(&self)");
    let parts = source.split_once(&signature).and_then(|(_, rest)| rest.split_once("\n    }\n"));
    let (body, _) = parts.ok_or_else(|| format!("the generator cannot find {signature}"))?;
    let mut found = Vec::new();
    let mut variants = Vec::new();
    for part in body.split(prefix).skip(1) {
        variants.push(identifier(part));
        if let Some((_, value)) = part.split_once("=>") {
            let value = value.trim_start_matches([' ', '{', '\n']);
            found.extend(variants.drain(..).map(|variant| MatchArm { variant, value }));
        }
    }
    Ok(found)
}

/// The name with which a text begins.
fn identifier(text: &str) -> &str {
    text.split(|it: char| !it.is_alphanumeric()).next().unwrap_or_default()
}
