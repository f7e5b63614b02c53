//! Reads the jobs in `.gitlab-ci.yml` and in the files of the repository that it includes.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::ecosystem::ProjectFiles;
use crate::job::{self, CiJob, CiService, CiStep, EnvVariables, PARTS_MAX, items, members, read_yaml, text};
use crate::outcome::{JobOrigin, Omission, OmissionReason};
use crate::script::{has_part, has_word};

const FILE: &str = ".gitlab-ci.yml";
/// The most values that `!reference` and nested lists may give for one job.
const LINES_MAX: usize = 1_000;

/// The jobs that pushes or merge requests start on Linux. `omissions` gets the files that cannot be read.
pub(crate) fn jobs(files: ProjectFiles<'_>, omissions: &mut Vec<Omission>) -> Vec<CiJob> {
    let mut config = json!({});
    if files.paths.contains(FILE) {
        include(files, FILE, &mut config, &mut BTreeSet::new(), omissions);
    }
    let names = members(&config).map(|(name, _)| name).filter(|name| !name.starts_with('.') && *name != "variables");
    let definitions = names.take(2 * PARTS_MAX).map(|name| (name, resolve(&config, name)));
    let definitions = Vec::from_iter(definitions.filter(|(name, definition)| {
        !definition["script"].is_null() && is_started(definition) && !job::is_other_system(name)
    }));
    let usual_stages = json!([".pre", "build", "test", "deploy"]);
    let stage = |definition: &Value| {
        let name = definition["stage"].as_str().unwrap_or("test");
        items(config.get("stages").unwrap_or(&usual_stages)).iter().position(|it| it == name)
    };
    let mut jobs = Vec::new();
    for (name, definition) in &definitions {
        let setting = |key: &str| definition.get(key).or(config["default"].get(key)).unwrap_or(&config[key]);
        // A job gets the artifacts of the jobs that it names, or else of all earlier stages. So these run first.
        let named = definition.get("dependencies").or(definition.get("needs")).map(items);
        let builders = definitions.iter().filter(|(other, builder)| {
            let is_named =
                |list: &[Value]| list.iter().any(|entry| entry.get("job").unwrap_or(entry) == other.as_str());
            !builder["artifacts"]["paths"].is_null() && named.map_or(stage(builder) < stage(definition), is_named)
        });
        let mut steps = Vec::from_iter(
            builders.take(3).map(|(_, builder)| step(&config, builder, variables(&builder["variables"]))),
        );
        steps.push(step(&config, definition, Vec::new()));
        let rows = items(&definition["parallel"]["matrix"]).iter().flat_map(|it| job::combinations(members(it)));
        let rows = rows.take(job::ROWS_MAX).map(|it| job::adapt(it, files));
        let most_ordinary = rows.min_by_key(|adapted| (adapted.penalty, job::toolchain_age(&adapted.row)));
        let job::AdaptedRow { penalty, row } = most_ordinary.unwrap_or_default();
        let variables = [&config["variables"], &definition["variables"], &row.clone().into()].map(variables).concat();
        jobs.push(CiJob {
            origin: JobOrigin { file: FILE.to_owned(), job: (*name).clone(), row: job::describe(&row) },
            services: items(setting("services")).iter().map(|it| service(it, &variables)).collect(),
            penalty: penalty + job::penalty(name) + 2 * usize::from(definition["allow_failure"] == true),
            expands_variables: true,
            omissions: Vec::new(),
            variables,
            steps,
        });
    }
    jobs
}

/// Merges a file into `config`, after the files that it includes.
fn include(
    files: ProjectFiles<'_>,
    path: &str,
    config: &mut Value,
    seen: &mut BTreeSet<String>,
    omissions: &mut Vec<Omission>,
) {
    if seen.len() >= PARTS_MAX || !seen.insert(path.to_owned()) {
        return;
    }
    let Ok(document) = read_yaml(files, path).map_err(|it| omissions.push(it)) else { return };
    for entry in items(&document["include"]) {
        let pattern = text(entry.get("local").unwrap_or(entry));
        let pattern = pattern.trim_start_matches("./").trim_start_matches('/');
        if pattern.is_empty() || pattern.contains("://") {
            let name = members(entry).map(|(_, value)| text(value)).next().unwrap_or(text(entry));
            omissions.push(Omission::new(&name, OmissionReason::Remote));
        } else if let Some(((start, _), (_, end))) = pattern.split_once('*').zip(pattern.rsplit_once('*')) {
            for path in files.paths.iter().filter(|path| path.starts_with(start) && path.ends_with(end)) {
                include(files, path, config, seen, omissions);
            }
        } else {
            include(files, pattern, config, seen, omissions);
        }
    }
    merge(config, &document);
}

/// Merges mappings key by key. Any other value replaces the old one.
fn merge(old: &mut Value, new: &Value) {
    if old.is_object() && new.is_object() {
        members(new).for_each(|(key, value)| merge(&mut old[key], value));
    } else {
        *old = new.clone();
    }
}

/// The definition of a job, merged with the definitions that it extends.
fn resolve(config: &Value, name: &str) -> Value {
    // The definitions, the strongest one first.
    let mut chain = Vec::new();
    let mut open = vec![&config[name]];
    while let Some(definition) = open.pop().filter(|_| chain.len() < PARTS_MAX) {
        open.extend(items(&definition["extends"]).iter().map(|it| &config[text(it)]));
        chain.push(definition);
    }
    let mut merged = json!({});
    chain.iter().rev().filter(|it| it.is_object()).for_each(|it| merge(&mut merged, it));
    merged
}

/// Whether an ordinary push or merge request may start the job, on Linux.
fn is_started(definition: &Value) -> bool {
    let is_automatic = |rule: &Value| !has_word("manual never", &text(&rule["when"]));
    let is_rare = |value: &Value| {
        let condition = text(value).replace("CI_COMMIT_TAG", "tags");
        let is_plain = !["!", "||", "null"].iter().any(|negation| condition.contains(negation));
        is_plain && has_part("tags schedule schedules web triggers", &condition)
    };
    let rules = items(&definition["rules"]);
    let only = &definition["only"];
    let only = items(only.get("refs").unwrap_or(only));
    is_automatic(definition)
        && (rules.is_empty() || rules.iter().any(|rule| is_automatic(rule) && !is_rare(&rule["if"])))
        && (only.is_empty() || !only.iter().all(is_rare))
        && !job::is_other_system(&definition["tags"].to_string())
}

/// GitLab runs `before_script` and `script` in one shell.
fn step(config: &Value, definition: &Value, variables: EnvVariables) -> CiStep {
    let default = config["default"].get("before_script").unwrap_or(&config["before_script"]);
    let default = if definition["inherit"]["default"] == false { &Value::Null } else { default };
    let mut open = vec![definition["script"].clone(), definition.get("before_script").unwrap_or(default).clone()];
    let mut script = String::new();
    for _ in 0..LINES_MAX {
        match open.pop() {
            Some(Value::Array(lines)) => open.extend(lines.into_iter().take(LINES_MAX).rev()),
            Some(Value::Object(tagged)) => {
                if let Some([name, keys @ ..]) = tagged.get("reference").map(items) {
                    open.push(keys.iter().fold(&resolve(config, &text(name)), |value, key| &value[text(key)]).clone());
                }
            }
            Some(line) => script += &format!("{}\n", text(&line)),
            None => break,
        }
    }
    CiStep { script, folder: String::new(), variables }
}

fn variables(mapping: &Value) -> EnvVariables {
    members(mapping).map(|(name, variable)| (name.clone(), text(variable.get("value").unwrap_or(variable)))).collect()
}

fn service(definition: &Value, of_job: &EnvVariables) -> CiService {
    let image = text(definition.get("name").unwrap_or(definition));
    let usual_host = image.split(':').next().unwrap_or_default().replace('/', "-");
    let host = definition.get("alias").map_or(usual_host, text);
    CiService { host, image, port: None, variables: [of_job.clone(), variables(&definition["variables"])].concat() }
}
