//! Tells what a command of a job does: whether it installs, builds, tests, or cannot run in a sandbox.
//!
//! The names in a command give the first answer. If the command starts a script of the repository, a target of its
//! Makefile, a script of its `package.json` or a task of Poe, the commands in there correct that answer.

use crate::ecosystem::ProjectFiles;
use crate::outcome::OmissionReason;
use crate::script::{Words, has_part, has_word, is_variable_name, statements};

/// Programs that run tests, whatever their arguments are.
const TEST_PROGRAMS: &str = "pytest py.test unittest nosetests nose2 trial stestr jest vitest mocha _mocha ava tap \
    tape jasmine karma borp uvu rspec ctest gotestsum ginkgo phpunit pest bats prove busted";
/// Programs whose operands name a task or a script.
const TASK_PROGRAMS: &str = "make gmake just task rake ninja meson npm pnpm yarn bun deno node python ruby perl php go \
    cargo mvn mvnw gradle gradlew hatch pdm poe invoke inv composer mix dotnet swift zig bazel sbt stack cabal dune \
    dart flutter turbo nx rails django-admin tox nox";
/// Parts of the names of programs and tasks that run no tests.
pub(crate) const NON_TEST_NAMES: &str = "lint linter linters linting fmt gofmt format formatting style clippy ruff \
    flake8 mypy pyright black isort pylint pycodestyle pep8 eslint prettier biome xo standard rubocop staticcheck \
    govulncheck shellcheck commit precommit codespell typing typecheck types doc docs mkdocs sphinx javadoc site \
    audit bench benchmark benchmarks fuzz codecov coveralls goveralls lcov gcov gcovr grcov genhtml sonar upload \
    publish deploy twine gh";
const INSTALL_NAMES: &str = "install deps dependencies requirements bootstrap setup download fetch";
/// Options of launchers, such as `uv run`, that take a value.
const VALUE_OPTIONS: &str = "--with --with-requirements --python -p --group --only-group --no-group --extra --package \
    --directory --project --resolution --from --env-file --source --rcfile --include --omit --reporter -o";
/// The most nested commands that are read for one command.
const NESTED_COMMANDS_MAX: usize = 200;

/// What a command does. For a statement, the greatest value of its commands counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CommandPurpose {
    /// Only prints something.
    Silent,
    /// Decides whether other commands run.
    Condition,
    /// Changes the shell of its step, as `cd` does.
    ShellState,
    /// Changes files in a way that both the setup and the check may need, as `chmod` does.
    Preparation,
    /// Builds, or is not known.
    Other,
    /// Fetches files that are no packages.
    Download,
    Install,
    Omitted(OmissionReason),
    Test,
}

/// A simple command, without its quotes.
pub(crate) struct ShellCommand {
    words: Vec<String>,
    /// The position of the program, after variables and launchers such as `uv run` or `python -m`.
    pub(crate) program_at: usize,
}

/// The name of a program, without its folder and the version of Python: `pip` for `.venv/bin/pip3`.
fn program_name(word: &str) -> &str {
    let name = word.rsplit(['/', '}']).next().unwrap_or(word);
    let plain = name.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
    if has_word("python pip", plain) { plain } else { name }
}

pub(crate) fn is_assignment(word: &str) -> bool {
    word.split_once('=').is_some_and(|(name, _)| is_variable_name(name.trim_end_matches('+')))
}

fn is_test_name(name: &str) -> bool {
    let name = name.rsplit('/').next().unwrap_or(name).to_lowercase().replace("latest", "");
    (name.contains("test") || has_part("spec specs", &name))
        && !has_part(NON_TEST_NAMES, &name)
        && !has_part("build", &name)
}

/// Joins a relative path to a folder of the repository.
pub(crate) fn join_path(folder: &str, path: &str) -> String {
    let from_top = ["$GITHUB_WORKSPACE", "${GITHUB_WORKSPACE}", "$CI_PROJECT_DIR"].map(|it| path.strip_prefix(it));
    let whole = from_top.into_iter().flatten().next().map_or(format!("{folder}/{path}"), str::to_owned);
    let mut parts = Vec::new();
    for part in whole.split('/').filter(|part| !part.is_empty() && *part != ".") {
        if part == ".." { parts.truncate(parts.len().saturating_sub(1)) } else { parts.push(part) }
    }
    parts.join("/")
}

impl ShellCommand {
    pub(crate) fn new(words: &Words) -> ShellCommand {
        let words = Vec::from_iter(words.iter().map(|it| it.replace(['"', '\''], "")));
        let names = Vec::from_iter(words.iter().map(|word| if is_assignment(word) { "=" } else { program_name(word) }));
        let mut at = 0;
        loop {
            let module = names[at..].iter().take(5).position(|it| has_word("-m -Im -um", it));
            let skipped = match names[at..] {
                ["=" | "env" | "time" | "exec" | "xvfb-run" | "npx" | "uvx" | "bunx" | "c8" | "nyc", ..] => 1,
                ["sh" | "bash" | "cross-env", ..] => 1,
                ["timeout", ..] | ["bundle" | "pnpm" | "npm", "exec", ..] => 2,
                ["uv" | "poetry" | "pdm" | "pipenv" | "pipx" | "coverage", "run", ..] => 2,
                ["python", ..] => module.map_or(0, |it| it + 1),
                [_, ..] if at > 0 && words[at].starts_with('-') => 1 + usize::from(has_word(VALUE_OPTIONS, &words[at])),
                _ => 0,
            };
            if skipped == 0 || at + skipped >= words.len() {
                return ShellCommand { words, program_at: at };
            }
            at += skipped;
        }
    }

    /// The program as it is written.
    pub(crate) fn path(&self) -> &str {
        self.words.get(self.program_at).map_or("", String::as_str)
    }

    pub(crate) fn program(&self) -> &str {
        program_name(self.path())
    }

    /// The program that the shell starts: the first launcher, if there is one.
    pub(crate) fn first_program(&self) -> &str {
        self.words.iter().find(|word| !is_assignment(word) && *word != "env").map_or("", String::as_str)
    }

    pub(crate) fn arguments(&self) -> impl Iterator<Item = &str> {
        self.words.iter().skip(self.program_at + 1).map(String::as_str)
    }

    pub(crate) fn has(&self, options: &str) -> bool {
        self.arguments().any(|argument| has_word(options, argument.split('=').next().unwrap_or(argument)))
    }

    pub(crate) fn value_of(&self, options: &str) -> Option<&str> {
        let joined =
            self.arguments().find_map(|argument| argument.split_once('=').filter(|(name, _)| has_word(options, name)));
        joined.map(|(_, value)| value).or(self.arguments().skip_while(|it| !has_word(options, it)).nth(1))
    }

    /// The arguments before `--` or a redirection that are neither options nor assignments.
    pub(crate) fn operands(&self) -> Vec<&str> {
        let own = self.arguments().take_while(|argument| *argument != "--" && !argument.contains('>'));
        own.filter(|argument| !argument.starts_with(['-', '+']) && !argument.contains('=')).collect()
    }

    /// The purpose of a command that is the same in every ecosystem.
    fn common_purpose(&self) -> Option<CommandPurpose> {
        let is_discarded = |argument: &str| {
            ["/dev/null", "GITHUB_OUTPUT", "GITHUB_STEP_SUMMARY"].iter().any(|end| argument.contains(end))
        };
        let writes = self.arguments().any(|argument| argument.contains('>') && !argument.contains('&'))
            && !self.arguments().any(is_discarded);
        Some(match self.program() {
            _ if self.words.iter().all(|it| is_assignment(it)) => CommandPurpose::ShellState,
            // A script of the project may have any name, such as `scripts/test`.
            _ if self.path().contains('/') && !self.path().starts_with('/') => return None,
            "cd" | "pushd" | "popd" | "export" | "unset" | "source" | "." | "shopt" | "ulimit" => {
                CommandPurpose::ShellState
            }
            "set" if self.arguments().any(|argument| argument.starts_with('+') || argument == "-a") => {
                CommandPurpose::ShellState
            }
            "echo" | "printf" | "cat" | "ls" | "pwd" | "env" | "printenv" | "which" | "uname" | "sort" if !writes => {
                CommandPurpose::Silent
            }
            "[" | "[[" | "test" | "command" | "exit" => CommandPurpose::Condition,
            "set" | "true" | ":" | "for" | "case" | "corepack" | "nproc" => CommandPurpose::Silent,
            _ if self.arguments().count() == 1 && self.has("--version -version -V -vV version env") => {
                CommandPurpose::Silent
            }
            "sudo" | "apt" | "apt-get" | "apk" | "dnf" | "yum" | "brew" | "docker" | "docker-compose" | "podman" => {
                CommandPurpose::Omitted(OmissionReason::Root)
            }
            "rustup" | "nvm" | "pyenv" => CommandPurpose::Omitted(OmissionReason::OwnToolchain),

            "download-artifact" => CommandPurpose::Omitted(OmissionReason::OtherFiles),

            "cross" | "wasm-pack" => CommandPurpose::Omitted(OmissionReason::OtherToolchain),
            "mkdir" | "chmod" => CommandPurpose::Preparation,
            "sed" if self.has("-i") => CommandPurpose::Preparation,
            "curl" | "wget"
                if !self
                    .arguments()
                    .any(|argument| argument.contains("localhost") || argument.contains("127.0.0.1")) =>
            {
                CommandPurpose::Download
            }
            "git" if self.has("clone submodule fetch") => CommandPurpose::Download,
            _ => return None,
        })
    }

    fn purpose_by_names(&self) -> CommandPurpose {
        if let Some(purpose) = self.common_purpose() {
            return purpose;
        }
        let program = self.program();
        let operands = self.operands();
        let task = operands.iter().find(|it| **it != "run").copied().unwrap_or_default();
        let names_task = |list: &str| operands.iter().any(|it| has_word(list, it));
        let is_foreign =
            |argument: &str| argument.starts_with("+nightly") || argument.starts_with("-Z") || argument == "miri";
        let target = self.value_of("--target").filter(|it| *it != "x86_64-unknown-linux-gnu");
        let skips_tests =
            self.arguments().any(|argument| argument.contains("skipTests") || argument.contains("test.skip"));
        match program {
            "uv" if task == "python" => CommandPurpose::Omitted(OmissionReason::OwnToolchain),
            "cargo" if self.arguments().any(is_foreign) || target.is_some() => {
                CommandPurpose::Omitted(OmissionReason::OtherToolchain)
            }
            "pip" | "uv" | "pipx" | "poetry" | "pipenv" | "gem" | "bundle" if has_word("list freeze show", task) => {
                CommandPurpose::Silent
            }
            "pip" | "uv" | "pipx" | "poetry" | "pipenv" | "gem" | "bundle" | "venv" | "virtualenv"
                if task != "build" =>
            {
                CommandPurpose::Install
            }
            "npm" | "pnpm" | "yarn" | "bun" if has_word(" ci i install add", task) && !self.has("run") => {
                CommandPurpose::Install
            }
            "go" | "cargo" | "pdm" if has_word("get mod update generate-lockfile sync install fetch", task) => {
                CommandPurpose::Install
            }
            "build" | "coverage" | "uv" | "poetry" if !self.path().contains('/') => {
                CommandPurpose::Omitted(OmissionReason::NoTest)
            }
            "tox" | "nox" if self.has("--notest --install-only") => CommandPurpose::Silent,
            "tox" | "nox" => match self.value_of("-e -f -m -s --session --sessions") {
                Some(names) if names.split(',').all(|it| has_part(NON_TEST_NAMES, it)) => {
                    CommandPurpose::Omitted(OmissionReason::NoTest)
                }
                _ => CommandPurpose::Test,
            },
            _ if has_word(TEST_PROGRAMS, program) => CommandPurpose::Test,
            "cargo" if self.has("--no-run") || has_word("build check", task) => CommandPurpose::Other,
            "cargo" if has_word("test nextest llvm-cov tarpaulin", task) && !names_task("report clean") => {
                CommandPurpose::Test
            }
            "mvn" | "mvnw" if names_task("test verify package install") && !skips_tests => CommandPurpose::Test,
            "gradle" | "gradlew" if self.value_of("-x") == Some("test") => CommandPurpose::Other,
            "gradle" | "gradlew" if names_task("check build") => CommandPurpose::Test,
            "cmake" if self.value_of("--target -t").is_some_and(|it| has_word("test check", it)) => {
                CommandPurpose::Test
            }
            "cmake" if self.has("--install") || names_task("install") => CommandPurpose::Install,
            "hatch" if names_task("pip ensurepip create") => CommandPurpose::Install,
            "rake" if operands.is_empty() => CommandPurpose::Test,
            "node" if self.has("--test") => CommandPurpose::Test,
            "meson" | "go" if has_word("setup compile build vet", task) => CommandPurpose::Other,
            "python" if task == "setup.py" && !names_task("test") => CommandPurpose::Install,
            _ if has_part(NON_TEST_NAMES, program) => CommandPurpose::Omitted(OmissionReason::NoTest),
            _ if has_word(TASK_PROGRAMS, program) => purpose_of_tasks(&operands),
            _ if self.path().contains(['/', '.']) || self.program_at > 0 => match purpose_of_tasks(&[program]) {
                CommandPurpose::Other if names_task("test tests") => CommandPurpose::Test,
                purpose => purpose,
            },
            _ => CommandPurpose::Other,
        }
    }

    /// Takes the result of [`ShellCommand::nested_commands`].
    pub(crate) fn purpose(&self, nested_commands: &[Words]) -> CommandPurpose {
        let own = self.purpose_by_names();
        let inner = Vec::from_iter(nested_commands.iter().map(|words| ShellCommand::new(words).purpose_by_names()));
        let omitted = inner.iter().copied().filter(|other| matches!(other, CommandPurpose::Omitted(_))).min();
        let count = |accepts: fn(&CommandPurpose) -> bool| inner.iter().filter(|it| accepts(it)).count();
        let is_named = |list: &str| self.operands().into_iter().chain([self.program()]).any(|it| has_part(list, it));
        let runs_tests = inner.contains(&CommandPurpose::Test);
        let is_make = has_word("make gmake", self.program());
        let has_targets = is_make && self.operands().len() > 1;
        match own {
            CommandPurpose::ShellState if runs_tests => CommandPurpose::Test,
            CommandPurpose::Install if runs_tests && (has_targets || is_named("test tests")) => CommandPurpose::Test,
            CommandPurpose::Omitted(OmissionReason::NoTest) if runs_tests && has_targets => CommandPurpose::Test,
            CommandPurpose::Other if inner.contains(&CommandPurpose::Test) && !is_named("build all") => {
                CommandPurpose::Test
            }
            CommandPurpose::Other
                if is_named("build")
                    && count(|it| *it == CommandPurpose::Other)
                        >= count(|other| matches!(other, CommandPurpose::Omitted(_))) =>
            {
                own
            }
            CommandPurpose::Other if omitted.is_some() && !inner.contains(&CommandPurpose::Test) => {
                omitted.unwrap_or(own)
            }
            CommandPurpose::Other if has_word("make gmake ninja", self.program()) && self.has("check distcheck") => {
                CommandPurpose::Test
            }
            CommandPurpose::Install if omitted == Some(CommandPurpose::Omitted(OmissionReason::Root)) => {
                CommandPurpose::Omitted(OmissionReason::Root)
            }
            _ => own,
        }
    }

    /// The commands that this command starts through files of the repository, directly or not.
    pub(crate) fn nested_commands(&self, files: ProjectFiles<'_>, folder: &str) -> Vec<Words> {
        let mut found = vec![self.words.clone()];
        let mut next = 0;
        while let Some(words) = found.get(next) {
            let scripts = ShellCommand::new(words).scripts(files, folder);
            for mut statement in scripts.iter().filter_map(|it| statements(it)).flatten() {
                for words in statement.commands() {
                    if found.len() < NESTED_COMMANDS_MAX && !found.contains(words) {
                        found.push(words.clone());
                    }
                }
            }
            next += 1;
        }
        found.split_off(1)
    }

    fn scripts(&self, files: ProjectFiles<'_>, folder: &str) -> Vec<String> {
        let read = |path: &str| files.text(&join_path(folder, path));
        let tasks = self.operands();
        match self.program() {
            // `output=$(make test)` has the exit code of its command.
            _ if self.words.iter().all(|it| is_assignment(it)) => {
                let inner = self.words.iter().filter_map(|word| word.split_once("=$(")?.1.strip_suffix(')'));
                Vec::from_iter(inner.map(str::to_owned))
            }
            "npm" | "pnpm" | "yarn" | "bun" | "run-s" | "run-p" | "npm-run-all" => {
                let package: serde_json::Value = read("package.json").parse().unwrap_or_default();
                let scripts =
                    Vec::from_iter(tasks.iter().filter_map(|task| Some(package["scripts"][task].as_str()?.to_owned())));
                // pnpm and Yarn also start the programs of dependencies.
                let is_program = scripts.is_empty() && tasks.first().is_some_and(|it| has_word(TEST_PROGRAMS, it));
                if is_program { vec![tasks.join(" ")] } else { scripts }
            }
            "poe" => {
                let project: toml::Table = read("pyproject.toml").parse().unwrap_or_default();
                let task = |name: &&str| project.get("tool")?.get("poe")?.get("tasks")?.get(name);
                tasks.first().and_then(task).map(poe_scripts).unwrap_or_default()
            }
            "make" | "gmake" => {
                let mut scripts = Vec::new();
                let mut is_wanted = false;
                for line in read("Makefile").replace("\\\n", " ").lines().filter(|it| !it.starts_with('#')) {
                    if let Some(recipe) = line.strip_prefix('\t') {
                        scripts.extend(is_wanted.then(|| recipe.trim_start_matches(['@', '-']).to_owned()));
                    } else if let Some((targets, needed)) = line.split_once(':') {
                        is_wanted = !needed.contains('=') && tasks.iter().any(|it| has_word(targets, it));
                        let needed = needed.split('#').next().unwrap_or_default().split_whitespace();
                        let needed = needed.filter(|target| is_wanted && !target.contains(['$', '.', '/']));
                        scripts.extend(needed.map(|it| format!("make {it}")));
                    }
                }
                scripts
            }
            _ => {
                let is_shell = |script: &String| {
                    self.path().ends_with(".sh") || script.lines().take(1).any(|line| has_part("sh bash", line))
                };
                Vec::from_iter(Some(read(self.path())).filter(is_shell))
            }
        }
    }
}

/// The commands of a task of Poe. In a sequence, a text names another task.
fn poe_scripts(task: &toml::Value) -> Vec<String> {
    let text = |key| task.get(key).and_then(toml::Value::as_str);
    let step =
        |entry: &toml::Value| entry.as_str().map_or_else(|| poe_scripts(entry), |name| vec![format!("poe {name}")]);
    match task.get("sequence").unwrap_or(task).as_array() {
        Some(steps) => steps.iter().flat_map(step).collect(),
        None => {
            let command = task.as_str().or(text("cmd")).or(text("shell")).map(str::to_owned);
            Vec::from_iter(command.or_else(|| Some(format!("poe {}", text("ref")?))))
        }
    }
}

/// What the names of tasks or scripts say.
fn purpose_of_tasks(names: &[&str]) -> CommandPurpose {
    let has = |list: &str| names.iter().any(|name| has_part(list, name.rsplit('/').next().unwrap_or(name)));
    if names.iter().any(|name| is_test_name(name) && !has_part(INSTALL_NAMES, name)) {
        CommandPurpose::Test
    } else if has(NON_TEST_NAMES) || has("package") {
        CommandPurpose::Omitted(OmissionReason::NoTest)
    } else if has(INSTALL_NAMES) {
        CommandPurpose::Install
    } else {
        CommandPurpose::Other
    }
}
