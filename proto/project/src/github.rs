//! Reads the jobs in the workflows of GitHub, Gitea and Forgejo.

use serde_json::{Map, Value, json};

use crate::ecosystem::ProjectFiles;
use crate::expression::{interpolate, is_unknown, may_hold};
use crate::job::{self, CiJob, CiService, CiStep, EnvVariables, MatrixRow, PARTS_MAX, items, members, read_yaml, text};
use crate::outcome::{JobOrigin, Omission, OmissionReason};
use crate::script::{has_part, has_word, quote};

const FOLDERS: [&str; 3] = [".forgejo/workflows/", ".gitea/workflows/", ".github/workflows/"];
/// How many rows of a matrix become jobs. The most ordinary rows come first.
const ROWS_TRIED: usize = 8;
/// How deeply workflows and actions may call each other.
const DEPTH_MAX: usize = 3;
/// The most jobs that are read, with each row and each call counted.
const JOBS_MAX: usize = 1_000;

/// Collects the jobs that pushes or pull requests start on Linux.
pub(crate) struct WorkflowReader<'a> {
    pub(crate) files: ProjectFiles<'a>,
    pub(crate) jobs: &'a mut Vec<CiJob>,
    /// Gets the files and workflows that cannot be read.
    pub(crate) omissions: &'a mut Vec<Omission>,
}

impl WorkflowReader<'_> {
    pub(crate) fn read_all(&mut self) {
        let is_workflow = |path: &&String| {
            let name = FOLDERS.iter().find_map(|it| path.strip_prefix(it));
            name.is_some_and(|name| !name.contains('/') && (name.ends_with(".yml") || name.ends_with(".yaml")))
        };
        for path in self.files.paths.iter().filter(is_workflow).take(PARTS_MAX) {
            let Some(workflow) = self.read(path) else { continue };
            let on = &workflow["on"];
            let only_tags =
                !on["push"]["tags"].is_null() && members(&on["push"]).all(|(key, _)| !key.starts_with("branches"));
            let events = [("pull_request", "refs/pull/1/merge"), ("push", "refs/heads/main")].into_iter();
            let events = events.filter(|(name, _)| on.get(name).is_some() || items(on).contains(&json!(name)));
            let contexts = Vec::from_iter(events.filter(|(name, _)| *name != "push" || !only_tags).map(|(name, reference)| {
                json!({
                    "github": { "event_name": name, "ref": reference, "workspace": "${GITHUB_WORKSPACE}" },
                    "runner": { "os": "Linux", "arch": "X64", "temp": "${HOME}", "workspace": "${HOME}", "debug": "" },
                })
            }));
            self.read_workflow(path, &workflow, &contexts, 0);
        }
    }

    fn read(&mut self, path: &str) -> Option<Value> {
        read_yaml(self.files, path).map_err(|it| self.omissions.push(it)).ok()
    }

    /// `events` has the contexts for each event that starts the workflow.
    fn read_workflow(&mut self, path: &str, workflow: &Value, events: &[Value], depth: usize) {
        for (name, definition) in members(&workflow["jobs"]).take(PARTS_MAX) {
            let Some(contexts) = events.iter().find(|it| may_hold(&definition["if"], it)) else { continue };
            let rows = rows(&definition["strategy"]["matrix"], contexts).into_iter();
            let mut rows = Vec::from_iter(rows.filter_map(|row| {
                let job::AdaptedRow { penalty, row } = job::adapt(row, self.files);
                let mut contexts = contexts.clone();
                contexts["matrix"] = row.clone().into();
                let labels = items(&definition["runs-on"]).iter().map(|it| interpolate(it, &contexts));
                let labels = Value::from_iter(labels.chain(values(&definition["with"], &contexts).into_values()));
                (!job::is_other_system(&labels.to_string())).then_some((penalty, row, contexts))
            }));
            rows.sort_by_cached_key(|(penalty, row, _)| (*penalty, job::toolchain_age(row)));
            for (penalty, row, mut contexts) in rows.into_iter().take(ROWS_TRIED) {
                let called = text(&definition["uses"]);
                let first = self.jobs.len();
                if first + self.omissions.len() >= JOBS_MAX {
                    return;
                } else if called.is_empty() {
                    let origin = JobOrigin { file: path.to_owned(), job: name.clone(), row: Vec::new() };
                    self.jobs.push(CiJob { origin, ..self.read_job(workflow, definition, contexts) });
                } else if let Some(path) = called.strip_prefix("./").filter(|_| depth < DEPTH_MAX) {
                    let Some(inner) = self.read(path) else { continue };
                    contexts["inputs"] =
                        inputs(&inner["on"]["workflow_call"]["inputs"], &definition["with"], &contexts);
                    self.read_workflow(path, &inner, &[contexts], depth + 1);
                    // A call that gives no job counts too. Otherwise nested calls could take very long.
                    self.jobs.push(CiJob::default());
                } else {
                    self.omissions
                        .push(Omission::new(called.split('@').next().unwrap_or_default(), OmissionReason::Remote));
                }
                for job in &mut self.jobs[first..] {
                    job.origin.row.extend(job::describe(&row));
                    job.penalty += penalty + job::penalty(name) + job::penalty(path);
                }
            }
        }
    }

    fn read_job(&self, workflow: &Value, definition: &Value, mut contexts: Value) -> CiJob {
        let mut job = CiJob::default();
        for (host, service) in members(&definition["services"]) {
            let ports = text(&interpolate(&service["ports"][0], &contexts));
            let mut ports = ports.trim_end_matches("/tcp").rsplit(':');
            let inner = ports.next().unwrap_or_default();
            let outer = ports.next().unwrap_or(inner);
            contexts["job"]["services"][host]["ports"][inner] = outer.into();
            let image = text(&interpolate(service.get("image").unwrap_or(service), &contexts));
            let variables = variables(&service["env"], &mut contexts.clone());
            job.services.push(CiService { host: host.clone(), image, port: outer.parse().ok(), variables });
        }
        for owner in [workflow, &definition["container"], definition] {
            job.variables.extend(variables(&owner["env"], &mut contexts));
        }
        let mut defaults = Map::new();
        [workflow, definition].iter().for_each(|owner| defaults.extend(values(&owner["defaults"]["run"], &contexts)));
        job.penalty += 2 * usize::from(interpolate(&definition["continue-on-error"], &contexts) == true);
        job.penalty += usize::from(!definition["container"].is_null());
        let mut steps =
            StepTranslator { files: self.files, job, checkout: String::new(), exported: Vec::new(), count: 0 };
        steps.read(&definition["steps"], &contexts, &defaults.into(), &[], 0);
        steps.job
    }
}

/// Translates the steps of a job.
struct StepTranslator<'a> {
    files: ProjectFiles<'a>,
    job: CiJob,
    /// The folder into which the job checks out the repository, if that is not the root.
    checkout: String,
    /// The variables that earlier steps write to `$GITHUB_ENV`. Expressions cannot know their values.
    exported: Vec<String>,
    count: usize,
}

impl StepTranslator<'_> {
    fn read(&mut self, steps: &Value, contexts: &Value, defaults: &Value, outer: &[(String, String)], depth: usize) {
        for step in items(steps) {
            self.count += 1;
            let mut contexts = contexts.clone();
            for name in self.exported.iter().take(PARTS_MAX) {
                contexts["env"][name] = "${{ env }}".into();
            }
            let variables = [outer, &variables(&step["env"], &mut contexts)].concat();
            if self.count > PARTS_MAX {
                continue;
            }
            let setting = |key: &str| text(&interpolate(step.get(key).unwrap_or(&defaults[key]), &contexts));
            let action = setting("uses");
            let mut script = setting("run");
            let shell = setting("shell");
            let label = action.split('@').next().filter(|it| !it.is_empty()).unwrap_or(&script).to_owned();
            if !may_hold(&step["if"], &contexts) {
                if holds_on_default_branch(&step["if"], &contexts) {
                    self.omit(&label, OmissionReason::OnlyDefaultBranch);
                }
                continue;
            }
            let mut folder = setting("working-directory");
            // A job may go on after a failure only to upload a report, and fail later.
            let outcome = format!("steps.{}.outcome", text(&step["id"]));
            let fails_later = |other: &Value| {
                let script = text(&other["run"]);
                let condition = text(&other["if"]);
                script.contains("exit") && (script.contains(&outcome) || condition.contains(&outcome))
            };
            if setting("continue-on-error") == "true" && !items(steps).iter().take(PARTS_MAX).any(fails_later) {
                self.omit(&label, OmissionReason::MayFail);
            } else if let Some(local) = action.strip_prefix("./") {
                let paths =
                    ["yml", "yaml"].map(|extension| format!("{}/action.{extension}", local.trim_end_matches('/')));
                let path = paths.iter().map(|it| it.trim_start_matches('/')).find(|it| self.files.paths.contains(*it));
                let inner = path.and_then(|it| read_yaml(self.files, it).ok()).unwrap_or_default();
                if inner["runs"]["steps"].is_null() || depth >= DEPTH_MAX {
                    self.omit(&label, OmissionReason::UnknownAction);
                    continue;
                }
                contexts["inputs"] = inputs(&inner["inputs"], &step["with"], &contexts);
                contexts["github"]["action_path"] = action.as_str().into();
                self.read(&inner["runs"]["steps"], &contexts, &Value::Null, &variables, depth + 1);
            } else if action.is_empty() && !shell.is_empty() && !has_part("bash sh", &shell) {
                self.omit(&label, OmissionReason::NotOneLine);
            } else {
                if !action.is_empty() {
                    let with = Value::from(values(&step["with"], &contexts));
                    (script, folder) = (self.translate(&action, &with), text(&with["working-directory"]));
                }
                let folder = folder.trim_start_matches("${GITHUB_WORKSPACE}/").trim_start_matches("./");
                let folder = folder.strip_prefix(&self.checkout).unwrap_or(folder);
                let folder = folder.trim_start_matches("${GITHUB_WORKSPACE}");
                let folder = if self.checkout.is_empty() { folder } else { folder.trim_start_matches('/') };
                let exports = script.lines().filter(|it| it.contains("GITHUB_ENV"));
                let names = exports.filter_map(|line| line.split_once('=')?.0.rsplit([' ', '"', '\'']).next());
                self.exported.extend(names.map(str::to_owned));
                self.job.steps.push(CiStep { script, folder: folder.to_owned(), variables });
            }
        }
    }

    fn omit(&mut self, what: &str, reason: OmissionReason) {
        self.job.omissions.push(Omission::new(what, reason));
    }

    /// The script that replaces an action. Most actions need none, because the setup installs each package manager that
    /// a command starts, and the project's dependencies if no command does.
    fn translate(&mut self, action: &str, with: &Value) -> String {
        let (name, version) = action.split_once('@').unwrap_or((action, ""));
        let input = |key: &str| text(&with[key]);
        match name.to_lowercase().as_str() {
            "actions-rs/cargo" if input("use-cross") == "true" => self.omit(name, OmissionReason::OtherToolchain),
            "actions-rs/cargo" => return format!("cargo {} {}", input("command"), input("args").replace('\n', " ")),
            "pnpm/action-setup" if !input("version").is_empty() && !is_unknown(&input("version")) => {
                return format!("npm install -g {}", quote(&format!("pnpm@{}", input("version")), |_| false));
            }
            "taiki-e/install-action" => {
                let tools = if with["tool"].is_null() { version.to_owned() } else { input("tool") };
                let tools = tools.split([',', ' ', '\n']).filter(|it| !it.is_empty());
                let crates = tools.map(|tool| if tool.starts_with("nextest") { "cargo-nextest" } else { tool });
                return String::from_iter(
                    crates.map(|name| format!("cargo install --locked {}\n", quote(name, |_| false))),
                );
            }
            id if has_part("gradle", id) && !input("arguments").is_empty() => {
                return format!("./gradlew {}", input("arguments").replace('\n', " "));
            }
            id if has_part("retry xvfb", id) => return input("command") + &input("run"),
            id if id.ends_with("/checkout") && !input("repository").is_empty() && !is_unknown(&input("repository")) => {
                self.omit(&format!("the checkout of {}", input("repository")), OmissionReason::OtherFiles);
            }
            id if id.ends_with("/checkout") || id.ends_with("/checkout-action") => {
                let path = input("path");
                self.checkout = path.trim_start_matches("${GITHUB_WORKSPACE}/").trim_start_matches("./").to_owned();
                if has_word("true recursive", &input("submodules")) && self.files.paths.contains(".gitmodules") {
                    self.omit("the checkout of submodules", OmissionReason::OtherFiles);
                }
            }
            // The plan leaves out everything that follows this command.
            id if id.contains("download-artifact") => return "download-artifact".to_owned(),
            id if has_part("apt", id) => self.omit(&format!("{name} {}", input("packages")), OmissionReason::Root),
            id if has_part("cache ccache sccache harden matcher matchers", id) => {}
            id if has_part("redis valkey postgres postgresql mysql mariadb mongodb memcached", id) => {
                self.job.services.push(CiService { image: id.to_owned(), ..CiService::default() });
            }
            id if has_part("setup toolchain install", id) => {
                self.job.penalty +=
                    job::penalty(&format!("{version} {} {}", input("toolchain"), input("rust-version")));
                self.omit(name, OmissionReason::OwnToolchain);
            }
            id if has_part("upload codecov coverallsapp coveralls coverage lint golangci commit report", id) => {
                self.omit(name, OmissionReason::NoTest);
            }
            _ => self.omit(name, OmissionReason::UnknownAction),
        }
        String::new()
    }
}

/// Whether a condition may hold after a push to a default branch with a usual name.
fn holds_on_default_branch(condition: &Value, contexts: &Value) -> bool {
    ["refs/heads/main", "refs/heads/master"].into_iter().any(|branch| {
        let mut contexts = contexts.clone();
        contexts["github"]["event_name"] = "push".into();
        contexts["github"]["ref"] = branch.into();
        may_hold(condition, &contexts)
    })
}

/// The members of a mapping, with their expressions evaluated.
fn values(mapping: &Value, contexts: &Value) -> Map<String, Value> {
    members(mapping).take(PARTS_MAX).map(|(key, value)| (key.clone(), interpolate(value, contexts))).collect()
}

/// Evaluates an `env`, and adds its variables to the contexts.
fn variables(mapping: &Value, contexts: &mut Value) -> EnvVariables {
    let variables = Vec::from_iter(values(mapping, contexts).into_iter().map(|(name, value)| (name, text(&value))));
    variables.iter().for_each(|(name, value)| contexts["env"][name] = value.as_str().into());
    variables
}

/// The inputs of a called workflow or action: its defaults, and the values that the caller gives.
fn inputs(declared: &Value, given: &Value, contexts: &Value) -> Value {
    let defaults = members(declared).map(|(name, input)| (name.clone(), interpolate(&input["default"], contexts)));
    Value::Object(defaults.take(PARTS_MAX).chain(values(given, contexts)).collect())
}

/// The rows of a matrix, after its `exclude` and `include`. A job without a matrix has one empty row.
fn rows(matrix: &Value, contexts: &Value) -> Vec<MatrixRow> {
    let matrix = Value::from(values(&interpolate(matrix, contexts), contexts));
    let is_axis = |key: &str| matrix.get(key).is_some() && !has_word("include exclude", key);
    let mut rows = job::combinations(members(&matrix).filter(|(key, _)| is_axis(key)));
    let matches = |row: &MatrixRow, entry: &Value| {
        members(entry).all(|(key, value)| !is_axis(key) || row.get(key) == Some(value))
    };
    rows.retain(|row| {
        !row.is_empty() && !items(&matrix["exclude"]).iter().any(|entry| entry.is_object() && matches(row, entry))
    });
    let combined = rows.len();
    for entry in items(&matrix["include"]).iter().take(job::ROWS_MAX) {
        let mut is_used = false;
        for row in rows[..combined].iter_mut().filter(|it| matches(it, entry)) {
            row.extend(values(entry, contexts));
            is_used = true;
        }
        rows.extend((!is_used).then(|| values(entry, contexts)));
    }
    if rows.is_empty() { vec![MatrixRow::new()] } else { rows }
}
