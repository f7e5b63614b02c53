//! Turns a job into a setup and a check.
//!
//! ```text
//!   steps ─▶ statements ─▶ what each does ─┬─▶ setup: tools, installations, downloads for the tests
//!                                          ├─▶ check: services, builds, tests
//!                                          └─▶ omissions
//! ```

use std::collections::{BTreeMap, BTreeSet};

use crate::command::{CommandPurpose, ShellCommand, is_assignment, join_path};
use crate::downloads::{self, PYTHON_MANAGERS, ToxEnvironment};
use crate::ecosystem::{ProjectFiles, ProjectFolder};
use crate::expression::is_unknown;
use crate::job::{CiJob, CiStep, EnvVariables, with_installed_python};
use crate::outcome::{Omission, OmissionReason};
use crate::script::{ShellStatement, Words, has_part, has_word, ignores_failures, is_variable_name, quote, statements};
use crate::services;

/// Variables of a forge that have a counterpart in the sandbox.
const FORGE_VARIABLES: [(&str, &str); 7] = [
    ("GITHUB_WORKSPACE", "\"$PWD\""),
    ("CI_PROJECT_DIR", "\"$PWD\""),
    ("RUNNER_TEMP", "\"$HOME\""),
    ("RUNNER_OS", "Linux"),
    ("GITHUB_OUTPUT", "/dev/null"),
    ("GITHUB_STEP_SUMMARY", "/dev/null"),
    ("GITHUB_ACTIONS", "true"),
];
/// Programs that build. Only they, and the programs of the project, are still taken after the last test.
const BUILD_PROGRAMS: &str = "cargo go make cmake ninja meson cc c++ gcc g++ clang clang++ $CC $CXX";
/// Programs that stay in the check, even if an installation follows them. The check must read the sources itself, and
/// only the check has the services.
const CHECK_PROGRAMS: &str = "cargo go make cmake ninja meson gcc g++ cc psql createdb createuser pg_isready redis-cli";
/// The most statements of a job that are read. No command could hold more.
const LINES_MAX: usize = 200;
const SHELL_COMMANDS: &str = ". [ [[ test exit eval command type trap wait read local declare return exec time";

/// The commands for a job.
#[derive(Default)]
pub(crate) struct JobPlan {
    pub(crate) setup: String,
    /// Empty if no test of the job can run here.
    pub(crate) check: String,
    /// How many statements of the check run tests that can fail.
    pub(crate) test_count: usize,
    /// The omissions that are tests, or that no test can run without.
    pub(crate) blocking_omissions: Vec<Omission>,
    pub(crate) omissions: Vec<Omission>,
}

/// A statement of a job.
#[derive(Clone)]
struct PlannedLine {
    /// The number of its step. `None` if the statement exports a variable for all later steps.
    step: Option<usize>,
    /// The folder in which it runs, as far as that is known.
    folder: String,
    text: String,
    purpose: CommandPurpose,
    /// Whether the statement needs neither `set -e` nor bash.
    is_plain: bool,
    /// Its commands, and then those in the scripts that they start.
    commands: Vec<Words>,
    /// The commands that the setup runs for it.
    downloads: Vec<String>,
}

struct PhaseLines {
    setup: Vec<PlannedLine>,
    check: Vec<PlannedLine>,
}

struct JobPlanner<'a> {
    files: ProjectFiles<'a>,
    job: &'a CiJob,
    lines: Vec<PlannedLine>,
    /// For each step, the commands that enter its folder and set its variables.
    step_preambles: Vec<Vec<String>>,
    /// The variables whose values only a run on the forge has.
    unknown_variables: BTreeMap<String, OmissionReason>,
    /// All scripts and names of variables of the job.
    job_text: String,
    plan: JobPlan,
}

pub(crate) fn plan(files: ProjectFiles<'_>, job: &CiJob) -> JobPlan {
    let variables = job.steps.iter().flat_map(|it| &it.variables).chain(&job.variables);
    let job_text = job.steps.iter().map(|it| &it.script).chain(variables.map(|it| &it.0));
    let mut planner = JobPlanner {
        files,
        job,
        lines: Vec::new(),
        step_preambles: Vec::new(),
        unknown_variables: BTreeMap::new(),
        job_text: String::from_iter(job_text.flat_map(|it| [it, "\n"])),
        plan: JobPlan { omissions: job.omissions.clone(), ..JobPlan::default() },
    };
    let exports = planner.export(&job.variables);
    job.steps.iter().for_each(|it| planner.read(it));
    planner.trim();
    planner.finish(exports)
}

fn unknown_reason(text: &str) -> Option<OmissionReason> {
    let is_secret = text.contains("secrets.") || text.contains("github.token");
    is_unknown(text).then_some(if is_secret { OmissionReason::Secret } else { OmissionReason::UnknownValue })
}

impl JobPlanner<'_> {
    fn omit(&mut self, what: &str, reason: OmissionReason) {
        self.plan.omissions.push(Omission::new(what, reason));
    }

    fn quote(&self, value: &str) -> String {
        quote(value, |name| {
            self.job.expands_variables
                || value.contains(&format!("${{{name}}}")) && has_word("GITHUB_WORKSPACE HOME", name)
        })
    }

    /// The commands that export these variables.
    fn export(&mut self, variables: &EnvVariables) -> Vec<String> {
        let mut texts = Vec::new();
        let mut derived = Vec::new();
        let mut last_positions = BTreeMap::new();
        last_positions.extend(variables.iter().enumerate().map(|(at, (name, _))| (name, at)));
        for (at, (name, value)) in variables.iter().enumerate() {
            // Colours disturb the readers of reports, and the sandbox has its own folders for caches and programs.
            let is_path = has_part("dir folder home path", name) || (value.contains('/') && !value.contains("://"));
            let is_unwanted = has_part("color colors gopath gocache", name)
                || (has_part("cache", name) && is_path)
                || name.starts_with("DOCKER_")
                || has_word("CARGO_HOME GRADLE_USER_HOME UV_SYSTEM_PYTHON CI", name);
            let value = services::on_localhost(name, value.trim_end(), &self.job.services).replace(['\n', '\t'], " ");
            // GitLab fills such a variable from the project's settings.
            let is_passed_on =
                self.job.expands_variables && value.trim_matches(['$', '{', '}']) == name && value != *name;
            if is_unwanted || !is_variable_name(name) || last_positions.get(name) != Some(&at) {
                continue;
            } else if let Some(reason) = unknown_reason(&value).or(is_passed_on.then_some(OmissionReason::Secret)) {
                self.unknown_variables.insert(name.clone(), reason);
                self.omit(&format!("${name}"), reason);
                continue;
            }
            let value = if name == "TOXENV" { with_installed_python(&value, self.files) } else { value };
            let assignment = downloads::installed_version(&format!("{name}={}", self.quote(&value)), self.files);
            // One `export` expands all its values before it sets the first variable.
            if value.contains('$') { derived.push(format!("export {assignment}")) } else { texts.push(assignment) }
        }
        (!texts.is_empty()).then(|| format!("export {}", texts.join(" "))).into_iter().chain(derived).collect()
    }

    fn read(&mut self, step: &CiStep) {
        let mut folder = join_path("", &step.folder);
        let parsed = statements(&step.script).filter(|_| !is_unknown(&folder));
        let Some(parsed) = parsed else {
            let reason = unknown_reason(&folder).unwrap_or(OmissionReason::NotOneLine);
            return self.leave_out(&step.script, reason, step.script.contains("test"));
        };
        let path = if step.folder.starts_with(['/', '$']) { step.folder.clone() } else { folder.clone() };
        let dot = if path.starts_with('-') { "./" } else { "" };
        let mut preamble = Vec::from_iter((!path.is_empty()).then(|| format!("cd {dot}{}", self.quote(&path))));
        if !parsed.is_empty() {
            preamble.extend(self.export(&step.variables));
        }
        self.step_preambles.push(preamble);
        let count = parsed.len();
        let mut lines = Vec::<PlannedLine>::new();
        let reads_code = step.script.contains("$?");
        for (at, statement) in parsed.into_iter().enumerate() {
            if self.lines.len() + lines.len() >= LINES_MAX {
                self.omit(&statement.text(), OmissionReason::TooLong);
                break;
            }
            let Some(mut line) = self.line(statement, &mut folder) else { continue };
            // A false condition fails a step only at its end. This statement may become the last one of its phase.
            let is_list = !line.text.ends_with(['}', ')']) && !line.is_plain && line.text.contains(" && ");
            if at + 1 < count && is_list && !reads_code {
                line.text += "; :";
            }
            // At the end of a step, `. script` prepares nothing for later commands.
            let names_tests = has_part("test tests", &line.text) && !has_part("env setup activate", &line.text);
            if at + 1 == count && line.command().program() == "." && names_tests {
                line.purpose = CommandPurpose::Test;
            }
            let assigned = lines.iter().filter(|it| it.step.is_some()).flat_map(|it| &it.commands).flatten();
            let mut assigned = assigned.filter(|it| is_assignment(it)).filter_map(|it| it.split('=').next());
            if line.step.is_none() && assigned.any(|name| mentions(&line.text, name)) {
                self.omit(&line.text, OmissionReason::UnknownValue);
            } else if line.step.is_none() && !step.folder.starts_with(['/', '$']) {
                lines.push(PlannedLine { text: with_folder(&line.text, &line.folder), ..line });
            } else {
                lines.push(line);
            }
        }
        // A variable for later steps takes effect after its own step.
        let (own, exports): (Vec<PlannedLine>, Vec<PlannedLine>) = lines.into_iter().partition(|it| it.step.is_some());
        self.lines.extend(own.into_iter().chain(exports));
    }

    fn leave_out(&mut self, text: &str, reason: OmissionReason, is_blocking: bool) {
        self.omit(text, reason);
        self.plan.blocking_omissions.extend(is_blocking.then(|| Omission::new(text, reason)));
    }

    /// Classifies and adapts a statement. Follows a `cd` in `folder`.
    fn line(&mut self, mut statement: ShellStatement, folder: &mut String) -> Option<PlannedLine> {
        let files = self.files;
        let written = statement.text();
        let chooses_environment = self.job_text.contains("TOXENV") || self.job_text.contains("tox-gh");
        let tox = if chooses_environment { ToxEnvironment::Chosen } else { ToxEnvironment::NotChosen };
        let mut step = Some(self.step_preambles.len() - 1);
        let mut purpose = CommandPurpose::Silent;
        let mut commands = Vec::new();
        let mut nested_commands = Vec::new();
        let mut needed = Vec::new();
        let is_simple = statement.is_simple();
        for words in statement.commands() {
            if let Some(export) = as_export(words).filter(|_| is_simple) {
                (*words, step) = (vec!["export".to_owned(), export], None);
            }
            downloads::use_installed_programs(words, files);
            let command = ShellCommand::new(words);
            let inner = command.nested_commands(files, folder);
            // After `set +e`, a later `set -e` is needed.
            let is_switch = command.program() == "set" && ignores_failures(&self.job_text);
            let own = if is_switch { CommandPurpose::ShellState } else { command.purpose(&inner) };
            match (own, command.program()) {
                (CommandPurpose::Install, _) => downloads::adapt_install(words, files, folder),
                (CommandPurpose::Other | CommandPurpose::Test, _) => {
                    needed.extend(downloads::make_offline(words, files, folder, tox));
                    needed.extend(inner.iter().filter_map(|it| nested_download(it, files, folder)));
                }
                (_, "cd" | "pushd") => *folder = join_path(folder, command.operands().first().unwrap_or(&"")),
                (_, "mkdir") if !command.has("-p") => words.insert(command.program_at + 1, "-p".to_owned()),
                _ => {}
            }
            if words.is_empty() {
                words.push("true".to_owned());
            } else {
                purpose = purpose.max(own);
            }
            commands.push(words.clone());
            nested_commands.extend(inner);
        }
        let text = statement.text();
        let mentions = |name: &str| mentions(&text, name);
        let omitted_because = unknown_reason(&text)
            .or(self.unknown_variables.iter().find(|(name, _)| mentions(name)).map(|(_, reason)| *reason))
            .or((mentions("GITHUB_ENV") || mentions("GITHUB_PATH")).then_some(OmissionReason::UnknownValue))
            .or(text.contains(char::is_control).then_some(OmissionReason::NotOneLine))
            .or((purpose == CommandPurpose::Download && commands.len() > 1 && !text.contains("tar "))
                .then_some(OmissionReason::OwnToolchain));
        match (purpose, omitted_because) {
            (CommandPurpose::Silent, _) => return None,
            (CommandPurpose::Condition, None) => purpose = CommandPurpose::Other,
            (CommandPurpose::Omitted(OmissionReason::OtherFiles), _) => {}
            (CommandPurpose::Omitted(reason), _) | (_, Some(reason)) => {
                let is_test = purpose == CommandPurpose::Test
                    || (reason == OmissionReason::OtherToolchain && has_part("test", &text));
                // Later commands cannot use a variable that this statement sets.
                let assigned = written
                    .trim_start_matches("export ")
                    .split_once('=')
                    .filter(|_| purpose == CommandPurpose::ShellState);
                self.unknown_variables.extend(assigned.map(|(name, _)| (name.to_owned(), reason)));
                self.leave_out(&written, reason, is_test);
                return None;
            }
            _ => {}
        }
        let is_plain = is_simple && !commands.iter().any(needs_bash);
        commands.extend(nested_commands);
        Some(PlannedLine { step, folder: folder.clone(), text, purpose, is_plain, commands, downloads: needed })
    }

    /// Removes the lines that cannot run, or that the tests do not need.
    fn trim(&mut self) {
        let mut kept = Vec::<PlannedLine>::new();
        // Whether the job has fetched files that the check cannot have. Later steps may need these files.
        let mut lacks_files = false;
        for mut line in std::mem::take(&mut self.lines) {
            let has = |purpose: CommandPurpose| kept.iter().any(|it| it.purpose == purpose);
            let is_test = line.purpose == CommandPurpose::Test;
            lacks_files |= matches!(line.purpose, CommandPurpose::Omitted(_))
                || (line.purpose == CommandPurpose::Download && has(CommandPurpose::Test));
            let missing = self.missing_program(&line, &kept);
            if lacks_files {
                self.leave_out(&line.text, OmissionReason::OtherFiles, is_test);
            } else if line.purpose == CommandPurpose::Install
                && has(CommandPurpose::Other)
                && has_word("make cmake ninja meson", line.command().program())
            {
                // After a build, this installs the project itself. Without a prefix, it would write to `/usr`.
                line.purpose = CommandPurpose::Other;
                if has_part("prefix destdir", &self.job_text) {
                    kept.push(line)
                } else {
                    self.omit(&line.text, OmissionReason::Root)
                }
            } else if let Some(program) = missing {
                self.omit(&program, OmissionReason::MissingProgram);
                // Without its first test the check would be empty. The trial then shows the failure.
                if has(CommandPurpose::Test) {
                    self.leave_out(&line.text, OmissionReason::OtherToolchain, is_test)
                } else {
                    kept.push(line)
                }
            } else {
                kept.push(line);
            }
        }
        let Some(last) = kept.iter().rposition(|it| it.purpose == CommandPurpose::Test) else { return };
        let after = kept.split_off(last + 1);
        for line in after {
            let command = line.command();
            let builds = has_word(BUILD_PROGRAMS, command.program()) || command.path().contains('/');
            let is_wanted = (builds || has_word("diff cmp", command.program()) || line.step == kept[last].step)
                && !has_word("mvn mvnw gradlew", command.program())
                && !has_part("coverage cover cov", &line.text)
                && self.missing_program(&line, &kept).is_none();
            if line.purpose < CommandPurpose::Other || (line.purpose == CommandPurpose::Other && is_wanted) {
                kept.push(line);
            } else {
                self.omit(&line.text, OmissionReason::AfterTests);
            }
        }
        // Building a tool takes minutes, so drop the tools that only omitted commands have used.
        let used = String::from_iter(
            kept.iter().filter(|line| line.purpose != CommandPurpose::Install).flat_map(|it| it.commands.concat()),
        );
        kept.retain(|line| {
            let command = line.command();
            let is_used = |operand: &&str| {
                operand.split(['/', '@', '-']).any(|part| part.len() > 3 && part != "cargo" && used.contains(part))
            };
            let is_tool = has_word("cargo go", command.program()) && command.has("install");
            !is_tool
                || command.operands().iter().skip(1).any(|operand| operand.starts_with(['.', '$']) || is_used(operand))
        });
        self.lines = kept;
    }

    /// The program of a line, if neither this machine nor the setup has it.
    fn missing_program(&self, line: &PlannedLine, earlier: &[PlannedLine]) -> Option<String> {
        let command = line.command();
        let subcommand = command.operands().first().map(|it| format!("cargo-{it}"));
        let is_plugin = |_: &String| {
            let own = "test build check run fetch install update generate-lockfile clean tree metadata package rustc";
            command.program() == "cargo" && !has_word(own, command.operands()[0])
        };
        let name = subcommand.filter(is_plugin).unwrap_or(command.first_program().to_owned());
        let installs_programs = |other: &PlannedLine| {
            other.purpose == CommandPurpose::Install && !has_word("cargo go npm", other.command().program())
        };
        let is_provided = name.is_empty()
            || name.contains(['/', '$'])
            || has_word(SHELL_COMMANDS, &name)
            || has_word(&format!("{PYTHON_MANAGERS} uvx pip pip3 pytest tox nox pnpm yarn bun bunx"), &name)
            || earlier.iter().any(|other| {
                other.text.contains(&name) && (other.purpose == CommandPurpose::Install || !other.is_plain)
            })
            || (earlier.iter().any(installs_programs) && !has_word("bundle ruby rake mvn gradle go cargo", &name));
        (line.purpose >= CommandPurpose::Other && line.is_plain && !is_provided && !(self.files.has_program)(&name))
            .then_some(name)
    }

    /// The commands that install what the job takes from its runner or from an action: package managers, an environment
    /// of Python, and the project's dependencies.
    fn tools(&self) -> Vec<String> {
        let all =
            || self.lines.iter().flat_map(|line| line.commands.iter().map(move |it| (line, ShellCommand::new(it))));
        let starting = |list: &str| {
            all().find(|(_, command)| has_word(list, command.first_program()) || has_word(list, command.program()))
        };
        let installs = |list: &str| {
            let is_local = |command: &ShellCommand| {
                command.purpose(&[]) == CommandPurpose::Install && !command.has("-g --global config")
            };
            all().any(|(_, command)| has_word(list, command.program()) && is_local(&command))
        };
        let is_installed = |name: &str| {
            self.lines
                .iter()
                .any(|line| line.purpose == CommandPurpose::Install && line.text.contains(&format!(" {name}")))
        };
        let mut tools = Vec::new();
        let has_pip = starting("pip").is_some();
        let wanted = PYTHON_MANAGERS.split(' ').filter(|manager| starting(&manager.replace("uv", "uv uvx")).is_some());
        let runners = ["tox", "nox"]
            .into_iter()
            .filter(|name| !has_pip && all().any(|(_, command)| command.first_program() == *name));
        let wanted = Vec::from_iter(wanted.chain(runners).filter(|it| !(self.files.has_program)(it)));
        if !wanted.is_empty() {
            tools.push(format!("python3 -m venv ~/.local && ~/.local/bin/pip install -q {}", wanted.join(" ")));
        }
        if has_pip || all().any(|(_, command)| command.program() == "uv" && command.has("pip")) {
            let has_groups = all().any(|(_, command)| command.program() == "pip" && command.has("--group"));
            tools.push(format!("python3 -m venv .venv{}", if has_groups { " && pip install -q -U pip" } else { "" }));
        }
        let mut add = |line: &PlannedLine, command: &dyn Fn(&ProjectFolder<'_>) -> Option<String>| {
            let command = ProjectFolder::at(self.files, &line.folder, command).filter(|it| !it.is_empty());
            let folder = quote(&format!("./{}", line.folder), |_| false);
            tools.extend(
                command.map(|text| if line.folder.is_empty() { text } else { format!("(cd {folder} && {text})") }),
            );
        };
        let needs_packages = !installs("npm pnpm yarn bun");
        for name in ["pnpm", "yarn", "bun"].into_iter().filter(|name| !needs_packages && !is_installed(name)) {
            starting(name).inspect(|(line, _)| add(line, &|it| it.install_manager(name)));
        }
        if let Some((line, _)) = starting("npm npx pnpm yarn bun").filter(|_| needs_packages) {
            add(line, &|folder| folder.has("package.json").then(|| folder.node_manager().setup));
        }
        if let Some((line, _)) = starting("bundle rake rspec").filter(|_| !installs("bundle")) {
            add(line, &|folder| {
                (folder.has("Gemfile") || self.job_text.contains("BUNDLE_GEMFILE")).then(|| "bundle install".to_owned())
            });
        }
        if let Some((line, _)) =
            starting("pytest").filter(|_| !has_pip && starting(&format!("{PYTHON_MANAGERS} uvx")).is_none())
        {
            let usual = "python3 -m venv .venv && pip install -q pytest";
            add(line, &|folder| Some(folder.python().map_or(usual.to_owned(), |commands| commands.setup)));
        }
        tools
    }

    /// Divides the lines between the setup and the check.
    fn phases(&self) -> PhaseLines {
        let first_test = self.lines.iter().position(|it| it.purpose == CommandPurpose::Test).unwrap_or_default();
        let is_fetch = |line: &PlannedLine| matches!(line.purpose, CommandPurpose::Install | CommandPurpose::Download);
        // An installation may need what comes before it, so that goes into the setup too.
        let setup_end = self.lines[..first_test].iter().rposition(is_fetch).unwrap_or_default();
        let mut setup = Vec::new();
        let mut check = Vec::new();
        let mut seen = BTreeSet::new();
        for (at, line) in self.lines.iter().enumerate() {
            let stays = line.text.ends_with("& }") || has_word(CHECK_PROGRAMS, line.command().program());
            let is_early = line.purpose == CommandPurpose::Other && at < setup_end && !stays;
            let downloads = line.downloads.iter().filter(|it| seen.insert((&line.folder, *it)));
            setup.extend(downloads.map(|download| PlannedLine {
                text: download.clone(),
                purpose: CommandPurpose::Install,
                is_plain: true,
                ..line.clone()
            }));
            if is_fetch(line) || is_early || line.purpose < CommandPurpose::Other {
                setup.push(line.clone());
            }
            if !is_fetch(line) && !is_early {
                check.push(line.clone());
            }
        }
        // A run with an empty log does not pass, and a project's own script or a redirected test may print nothing.
        // The word is not `ok`, which would count as a passed test after a plan of TAP.
        let is_own = |line: &PlannedLine| {
            line.is_plain && self.files.paths.contains(&join_path(&line.folder, line.command().path()))
        };
        let mut tests = self.lines.iter().filter(|it| it.purpose == CommandPurpose::Test);
        if tests.all(|test| is_own(test) || test.text.contains(" >") || is_assignment(test.command().path())) {
            let text = "echo finished".to_owned();
            check.push(PlannedLine {
                step: None,
                text,
                purpose: CommandPurpose::Other,
                ..self.lines[first_test].clone()
            });
        }
        PhaseLines { setup, check }
    }

    /// Writes the commands `first`, and then the lines, as one line for `/bin/sh`.
    fn render(&self, first: &[String], lines: &[PlannedLine]) -> String {
        let is_needed = |(at, line): &(usize, &PlannedLine)| {
            let is_local = line.purpose == CommandPurpose::ShellState && line.step.is_some();
            let later = lines[*at..].iter().take_while(|it| !is_local || it.step == line.step);
            later.into_iter().any(|other| {
                other.purpose >= if is_local { CommandPurpose::Preparation } else { CommandPurpose::Other }
            })
        };
        let end = lines.iter().rposition(|line| line.purpose >= CommandPurpose::Other).map_or(0, |at| at + 1);
        let lines = Vec::from_iter(lines[..end].iter().enumerate().filter(is_needed).map(|it| it.1));
        let is_plain = lines.iter().all(|it| it.is_plain);
        // Inside `a && b`, the shell ignores `set -e`. So a loop or a condition needs semicolons around it.
        let separator = if is_plain { " && " } else { "; " };
        let with_exit =
            |text: &String| if !is_plain && text.contains(" && ") { format!("{text} || exit") } else { text.clone() };
        let mut parts = Vec::from_iter(first.iter().map(with_exit));
        let steps = Vec::from_iter(lines.chunk_by(|a, b| a.step == b.step));
        for (at, step) in steps.iter().enumerate() {
            let preamble = step[0].step.map_or(&[][..], |it| &self.step_preambles[it]);
            let texts = step.iter().map(|line| if line.is_plain { with_exit(&line.text) } else { line.text.clone() });
            let texts = preamble.iter().cloned().chain(texts);
            let text = Vec::from_iter(texts).join(separator);
            let has_state = !preamble.is_empty() || step.iter().any(|it| it.changes_shell());
            let needs_shell = has_state && step[0].step.is_some() && at + 1 < steps.len();
            parts.push(if needs_shell { format!("( {text} )") } else { text });
        }
        let text = parts.join(separator);
        let mut read = String::from_iter(lines.iter().flat_map(|it| it.commands.concat())) + &text;
        if self.job_text.contains("tox-gh") {
            // This plugin chooses the environments of tox, but only on GitHub.
            read += "GITHUB_ACTIONS";
        }
        let forge = FORGE_VARIABLES.iter().filter(|it| read.contains(it.0));
        let text = String::from_iter(forge.map(|(name, value)| format!("export {name}={value}{separator}"))) + &text;
        if is_plain { text } else { format!("bash -o pipefail -c {}", quote(&format!("set -e; {text}"), |_| false)) }
    }

    fn finish(mut self, mut exports: Vec<String>) -> JobPlan {
        let starts = |lines: &[PlannedLine], list: &str| {
            lines
                .iter()
                .flat_map(|it| &it.commands)
                .any(|words| has_word(list, ShellCommand::new(words).first_program()))
        };
        if starts(&self.lines, "bundle gem rake rspec") {
            exports.push("export GEM_HOME=\"$HOME/gems\" PATH=\"$HOME/gems/bin:$PATH\"".to_owned());
        }
        let mut before_check = exports.clone();
        before_check.extend(starts(&self.lines, "uv uvx").then(|| "export UV_OFFLINE=1".to_owned()));
        for service in self.job.services.iter().filter(|it| !it.image.is_empty()) {
            match services::start(service, self.files) {
                Some(start) => before_check.push(start),
                None => self.omit(&service.image, OmissionReason::MissingService),
            }
        }
        while let Some(first_test) = self.lines.iter().position(|it| it.purpose == CommandPurpose::Test) {
            let PhaseLines { setup, check } = self.phases();
            let tools = self.tools();
            let has_setup = !tools.is_empty() || setup.iter().any(|line| line.purpose >= CommandPurpose::Other);
            let setup = if has_setup { self.render(&[&exports[..], &tools].concat(), &setup) } else { String::new() };
            let can_fail = |line: &PlannedLine| !line.text.ends_with("|| true") && !line.text.ends_with("|| :");
            let tests = check.iter().filter(|line| line.purpose == CommandPurpose::Test && can_fail(line)).count();
            let check = self.render(&before_check, &check);
            if self.files.fits(&setup) && self.files.fits(&check) {
                let plain = self
                    .lines
                    .iter()
                    .filter(|it| it.is_plain)
                    .map(|it| &it.text)
                    .chain(&exports)
                    .chain(self.step_preambles.iter().flatten());
                let words =
                    plain.flat_map(|it| it.split(' ')).filter(|word| is_assignment(word) || word.starts_with("-D"));
                let compilers = words.filter_map(|it| it.rsplit('=').next()).filter(|it| has_word("clang clang++", it));
                let lacking = compilers.filter(|it| !(self.files.has_program)(it));
                self.plan
                    .omissions
                    .extend(lacking.map(|compiler| Omission::new(compiler, OmissionReason::MissingProgram)));
                return JobPlan { setup, check, test_count: tests, ..self.plan };
            }
            let Some(last) = self.lines.pop() else { break };
            self.leave_out(
                &last.text,
                OmissionReason::TooLong,
                last.purpose == CommandPurpose::Test || self.lines.len() == first_test,
            );
        }
        self.plan
    }
}

impl PlannedLine {
    fn command(&self) -> ShellCommand {
        ShellCommand::new(self.commands.first().unwrap_or(&Vec::new()))
    }

    /// Whether the statement may change or end its shell. Later steps must not share that shell.
    fn changes_shell(&self) -> bool {
        let command = self.command();
        let is_builtin =
            command.first_program().is_empty() || has_word(". exec exit trap eval", command.first_program());
        self.purpose == CommandPurpose::ShellState || !self.is_plain || is_builtin
    }
}

/// Adapts a statement of a step in `folder` that names its working directory, so that it can run at the root.
fn with_folder(text: &str, folder: &str) -> String {
    let is_plain = folder.chars().all(|letter| letter.is_alphanumeric() || "/._-".contains(letter));
    if folder.is_empty() || !is_plain {
        return text.to_owned();
    }
    let same = text.replace("$(pwd)", "${PWD}");
    let same = if mentions(&same, "PWD") { same.replace("$PWD", "${PWD}") } else { same };
    same.replace("${PWD}", &format!("${{PWD}}/{folder}"))
}

/// Whether a text uses this variable.
fn mentions(text: &str, name: &str) -> bool {
    let mut rests = text.split('$').skip(1).filter_map(|rest| rest.trim_start_matches('{').strip_prefix(name));
    rests.any(|rest| !rest.starts_with(|letter: char| letter.is_ascii_alphanumeric() || letter == '_'))
}

/// Whether a command may mean something else to a POSIX shell than to bash. A pipe inside a word counts too, because a
/// runner accepts it only with `pipefail`.
fn needs_bash(words: &Words) -> bool {
    let is_special = |word: &String| {
        let word = word.replace("${GITHUB_WORKSPACE}", "").replace("${HOME}", "");
        ["{", "|", "`", "<(", ">(", "<<<", "&>", "=(", "((", "+=", "=$'"].iter().any(|it| word.contains(it))
            || word.starts_with("$'")
    };
    has_word("[ [[ test pushd popd shopt set declare", &words[0]) || words.iter().any(is_special)
}

/// The argument for `export` that does what `echo NAME=VALUE >> $GITHUB_ENV` does, or the same with `$GITHUB_PATH`.
fn as_export(words: &Words) -> Option<String> {
    let [echo, value, target @ ..] = &words[..] else { return None };
    match target.concat().replace(['"', '{', '}'], "").as_str() {
        ">>$GITHUB_ENV" if echo == "echo" && is_assignment(value.trim_start_matches(['"', '\''])) => {
            Some(value.clone())
        }
        ">>$GITHUB_PATH" if echo == "echo" => Some(format!("PATH={value}:\"$PATH\"")),
        _ => None,
    }
}

/// What the setup can download for a command in a script of the repository. That command stays as it is.
fn nested_download(words: &Words, files: ProjectFiles<'_>, folder: &str) -> Option<String> {
    let command = ShellCommand::new(words);
    let mut words = words.clone();
    let download = if command.program() == "pip" && command.has("install") {
        downloads::adapt_install(&mut words, files, folder);
        Some(words.join(" ")).filter(|it| !it.is_empty())
    } else {
        downloads::make_offline(&mut words, files, folder, ToxEnvironment::NotChosen)
    };
    // The script's own variables are not known here.
    download.filter(|it| !it.contains('$'))
}
