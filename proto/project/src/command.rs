//! Tells what a command of a job does: whether it installs, builds, tests, or cannot run in a sandbox.
//!
//! The names in a command give the first answer. If the command starts a script of the repository, a target of its
//! Makefile, a script of its `package.json` or a task of Poe, the commands *behind* it correct that answer.

use crate::ecosystem::Files;
use crate::outcome::Reason;
use crate::script::{Words, has_part, has_word, is_variable_name, statements};

/// Programs that run tests, whatever their arguments are.
const TEST_PROGRAMS: &str = "pytest py.test unittest nosetests nose2 trial stestr jest vitest mocha _mocha ava tap \
    tape jasmine karma borp uvu rspec ctest gotestsum ginkgo phpunit pest bats prove busted";
/// Programs whose operands name a task or a script.
const TASK_PROGRAMS: &str = "make gmake just task rake ninja meson npm pnpm yarn bun deno node python ruby perl php go \
    cargo mvn mvnw gradle gradlew hatch pdm poe invoke inv composer mix dotnet swift zig bazel sbt stack cabal dune \
    dart flutter turbo nx rails django-admin tox nox";
/// Parts of the names of programs and tasks that run no tests.
pub(crate) const NO_TESTS: &str = "lint linter linters linting fmt gofmt format formatting style clippy ruff \
    flake8 mypy pyright black isort pylint pycodestyle pep8 eslint prettier biome xo standard rubocop staticcheck \
    govulncheck shellcheck commit precommit codespell typing typecheck types doc docs mkdocs sphinx javadoc site \
    audit bench benchmark benchmarks fuzz codecov coveralls goveralls lcov gcov gcovr grcov genhtml sonar upload \
    publish deploy twine gh";
const INSTALLS: &str = "install deps dependencies requirements bootstrap setup download fetch";
/// Options of launchers, such as `uv run`, that take a value.
const VALUE_OPTIONS: &str = "--with --with-requirements --python -p --group --only-group --no-group --extra --package \
    --directory --project --resolution --from --env-file --source --rcfile --include --omit --reporter -o";
/// The most commands that are read behind one command.
const BEHIND_MAX: usize = 200;

/// What a command does. A statement has the greatest kind of its commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// Only prints something.
    Silent,
    /// Decides whether other commands run.
    Condition,
    /// Changes the shell of its step, as `cd` does.
    Context,
    /// Changes files in a way that both the setup and the check may need, as `chmod` does.
    Preparation,
    /// Builds, or is not known.
    Other,
    /// Fetches files that are no packages.
    Download,
    Install,
    Omitted(Reason),
    Test,
}

/// A simple command, without its quotes.
pub(crate) struct Command {
    words: Vec<String>,
    /// The position of the program, after variables and launchers such as `uv run` or `python -m`.
    pub(crate) at: usize,
}

/// The name of a program, without its folder and the version of Python: `pip` for `.venv/bin/pip3`.
fn program_name(word: &str) -> &str {
    let name = word.rsplit(['/', '}']).next().unwrap_or(word);
    let plain = name.trim_end_matches(|it: char| it.is_ascii_digit() || it == '.');
    if has_word("python pip", plain) { plain } else { name }
}

pub(crate) fn is_assignment(word: &str) -> bool {
    word.split_once('=').is_some_and(|it| is_variable_name(it.0.trim_end_matches('+')))
}

fn is_test_name(name: &str) -> bool {
    let name = name.rsplit('/').next().unwrap_or(name).to_lowercase().replace("latest", "");
    (name.contains("test") || has_part("spec specs", &name)) && !has_part(NO_TESTS, &name) && !has_part("build", &name)
}

/// Joins a relative path to a folder of the repository.
pub(crate) fn join(folder: &str, path: &str) -> String {
    let from_top = ["$GITHUB_WORKSPACE", "${GITHUB_WORKSPACE}", "$CI_PROJECT_DIR"].map(|it| path.strip_prefix(it));
    let whole = from_top.into_iter().flatten().next().map_or(format!("{folder}/{path}"), str::to_owned);
    let mut parts = Vec::new();
    for part in whole.split('/').filter(|it| !it.is_empty() && *it != ".") {
        if part == ".." { parts.truncate(parts.len().saturating_sub(1)) } else { parts.push(part) }
    }
    parts.join("/")
}

impl Command {
    pub(crate) fn new(words: &Words) -> Command {
        let words = Vec::from_iter(words.iter().map(|it| it.replace(['"', '\''], "")));
        let names = Vec::from_iter(words.iter().map(|it| if is_assignment(it) { "=" } else { program_name(it) }));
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
                return Command { words, at };
            }
            at += skipped;
        }
    }

    /// The program as it is written.
    pub(crate) fn path(&self) -> &str {
        self.words.get(self.at).map_or("", String::as_str)
    }

    pub(crate) fn program(&self) -> &str {
        program_name(self.path())
    }

    /// The program that the shell starts: the first launcher, if there is one.
    pub(crate) fn first(&self) -> &str {
        self.words.iter().find(|it| !is_assignment(it) && *it != "env").map_or("", String::as_str)
    }

    pub(crate) fn arguments(&self) -> impl Iterator<Item = &str> {
        self.words.iter().skip(self.at + 1).map(String::as_str)
    }

    pub(crate) fn has(&self, options: &str) -> bool {
        self.arguments().any(|it| has_word(options, it.split('=').next().unwrap_or(it)))
    }

    pub(crate) fn value_of(&self, options: &str) -> Option<&str> {
        let joined = self.arguments().find_map(|it| it.split_once('=').filter(|it| has_word(options, it.0)));
        joined.map(|it| it.1).or(self.arguments().skip_while(|it| !has_word(options, it)).nth(1))
    }

    /// The arguments before `--` or a redirection that are neither options nor assignments.
    pub(crate) fn operands(&self) -> Vec<&str> {
        let own = self.arguments().take_while(|it| *it != "--" && !it.contains('>'));
        own.filter(|it| !it.starts_with(['-', '+']) && !it.contains('=')).collect()
    }

    /// The kind of a command that is the same in every ecosystem.
    fn common_kind(&self) -> Option<Kind> {
        let is_discarded =
            |it: &str| ["/dev/null", "GITHUB_OUTPUT", "GITHUB_STEP_SUMMARY"].iter().any(|end| it.contains(end));
        let writes =
            self.arguments().any(|it| it.contains('>') && !it.contains('&')) && !self.arguments().any(is_discarded);
        Some(match self.program() {
            _ if self.words.iter().all(|it| is_assignment(it)) => Kind::Context,
            // A script of the project may have any name, such as `scripts/test`.
            _ if self.path().contains('/') && !self.path().starts_with('/') => return None,
            "cd" | "pushd" | "popd" | "export" | "unset" | "source" | "." | "shopt" | "ulimit" => Kind::Context,
            "set" if self.arguments().any(|it| it.starts_with('+') || it == "-a") => Kind::Context,
            "echo" | "printf" | "cat" | "ls" | "pwd" | "env" | "printenv" | "which" | "uname" | "sort" if !writes => {
                Kind::Silent
            }
            "[" | "[[" | "test" | "command" | "exit" => Kind::Condition,
            "set" | "true" | ":" | "for" | "case" | "corepack" | "nproc" => Kind::Silent,
            _ if self.arguments().count() == 1 && self.has("--version -version -V -vV version env") => Kind::Silent,
            "sudo" | "apt" | "apt-get" | "apk" | "dnf" | "yum" | "brew" | "docker" | "docker-compose" | "podman" => {
                Kind::Omitted(Reason::Root)
            }
            "rustup" | "nvm" | "pyenv" => Kind::Omitted(Reason::OwnToolchain),

            "download-artifact" => Kind::Omitted(Reason::OtherFiles),

            "cross" | "wasm-pack" => Kind::Omitted(Reason::OtherToolchain),
            "mkdir" | "chmod" => Kind::Preparation,
            "sed" if self.has("-i") => Kind::Preparation,
            "curl" | "wget" if !self.arguments().any(|it| it.contains("localhost") || it.contains("127.0.0.1")) => {
                Kind::Download
            }
            "git" if self.has("clone submodule fetch") => Kind::Download,
            _ => return None,
        })
    }

    fn kind_by_names(&self) -> Kind {
        if let Some(kind) = self.common_kind() {
            return kind;
        }
        let program = self.program();
        let operands = self.operands();
        let task = operands.iter().find(|it| **it != "run").copied().unwrap_or_default();
        let names_task = |list: &str| operands.iter().any(|it| has_word(list, it));
        let is_foreign = |it: &str| it.starts_with("+nightly") || it.starts_with("-Z") || it == "miri";
        let target = self.value_of("--target").filter(|it| *it != "x86_64-unknown-linux-gnu");
        let skips_tests = self.arguments().any(|it| it.contains("skipTests") || it.contains("test.skip"));
        match program {
            "uv" if task == "python" => Kind::Omitted(Reason::OwnToolchain),
            "cargo" if self.arguments().any(is_foreign) || target.is_some() => Kind::Omitted(Reason::OtherToolchain),
            "pip" | "uv" | "pipx" | "poetry" | "pipenv" | "gem" | "bundle" if has_word("list freeze show", task) => {
                Kind::Silent
            }
            "pip" | "uv" | "pipx" | "poetry" | "pipenv" | "gem" | "bundle" | "venv" | "virtualenv"
                if task != "build" =>
            {
                Kind::Install
            }
            "npm" | "pnpm" | "yarn" | "bun" if has_word(" ci i install add", task) && !self.has("run") => Kind::Install,
            "go" | "cargo" | "pdm" if has_word("get mod update generate-lockfile sync install fetch", task) => {
                Kind::Install
            }
            "build" | "coverage" | "uv" | "poetry" if !self.path().contains('/') => Kind::Omitted(Reason::NoTest),
            "tox" | "nox" if self.has("--notest --install-only") => Kind::Silent,
            "tox" | "nox" => match self.value_of("-e -f -m -s --session --sessions") {
                Some(names) if names.split(',').all(|it| has_part(NO_TESTS, it)) => Kind::Omitted(Reason::NoTest),
                _ => Kind::Test,
            },
            _ if has_word(TEST_PROGRAMS, program) => Kind::Test,
            "cargo" if self.has("--no-run") || has_word("build check", task) => Kind::Other,
            "cargo" if has_word("test nextest llvm-cov tarpaulin", task) && !names_task("report clean") => Kind::Test,
            "mvn" | "mvnw" if names_task("test verify package install") && !skips_tests => Kind::Test,
            "gradle" | "gradlew" if self.value_of("-x") == Some("test") => Kind::Other,
            "gradle" | "gradlew" if names_task("check build") => Kind::Test,
            "cmake" if self.value_of("--target -t").is_some_and(|it| has_word("test check", it)) => Kind::Test,
            "cmake" if self.has("--install") || names_task("install") => Kind::Install,
            "hatch" if names_task("pip ensurepip create") => Kind::Install,
            "rake" if operands.is_empty() => Kind::Test,
            "node" if self.has("--test") => Kind::Test,
            "meson" | "go" if has_word("setup compile build vet", task) => Kind::Other,
            "python" if task == "setup.py" && !names_task("test") => Kind::Install,
            _ if has_part(NO_TESTS, program) => Kind::Omitted(Reason::NoTest),
            _ if has_word(TASK_PROGRAMS, program) => kind_of_names(&operands),
            _ if self.path().contains(['/', '.']) || self.at > 0 => match kind_of_names(&[program]) {
                Kind::Other if names_task("test tests") => Kind::Test,
                kind => kind,
            },
            _ => Kind::Other,
        }
    }

    /// `behind` has the commands that [`Command::behind`] has found.
    pub(crate) fn kind(&self, behind: &[Words]) -> Kind {
        let own = self.kind_by_names();
        let inner = Vec::from_iter(behind.iter().map(|it| Command::new(it).kind_by_names()));
        let omitted = inner.iter().copied().filter(|it| matches!(it, Kind::Omitted(_))).min();
        let count = |accepts: fn(&Kind) -> bool| inner.iter().filter(|it| accepts(it)).count();
        let is_named = |list: &str| self.operands().into_iter().chain([self.program()]).any(|it| has_part(list, it));
        let runs_tests = inner.contains(&Kind::Test);
        let is_make = has_word("make gmake", self.program());
        let has_targets = is_make && self.operands().len() > 1;
        match own {
            Kind::Context if runs_tests => Kind::Test,
            Kind::Install if runs_tests && (has_targets || is_named("test tests")) => Kind::Test,
            Kind::Omitted(Reason::NoTest) if runs_tests && has_targets => Kind::Test,
            Kind::Other if inner.contains(&Kind::Test) && !is_named("build all") => Kind::Test,
            Kind::Other
                if is_named("build")
                    && count(|it| *it == Kind::Other) >= count(|it| matches!(it, Kind::Omitted(_))) =>
            {
                own
            }
            Kind::Other if omitted.is_some() && !inner.contains(&Kind::Test) => omitted.unwrap_or(own),
            Kind::Other if has_word("make gmake ninja", self.program()) && self.has("check distcheck") => Kind::Test,
            Kind::Install if omitted == Some(Kind::Omitted(Reason::Root)) => Kind::Omitted(Reason::Root),
            _ => own,
        }
    }

    /// The commands that this command starts through files of the repository, directly or not.
    pub(crate) fn behind(&self, files: Files<'_>, folder: &str) -> Vec<Words> {
        let mut found = vec![self.words.clone()];
        let mut next = 0;
        while let Some(words) = found.get(next) {
            let scripts = Command::new(words).scripts(files, folder);
            for mut statement in scripts.iter().filter_map(|it| statements(it)).flatten() {
                for words in statement.commands() {
                    if found.len() < BEHIND_MAX && !found.contains(words) {
                        found.push(words.clone());
                    }
                }
            }
            next += 1;
        }
        found.split_off(1)
    }

    fn scripts(&self, files: Files<'_>, folder: &str) -> Vec<String> {
        let read = |path: &str| files.text(&join(folder, path));
        let tasks = self.operands();
        match self.program() {
            // `output=$(make test)` has the exit code of its command.
            _ if self.words.iter().all(|it| is_assignment(it)) => {
                let inner = self.words.iter().filter_map(|it| it.split_once("=$(")?.1.strip_suffix(')'));
                Vec::from_iter(inner.map(str::to_owned))
            }
            "npm" | "pnpm" | "yarn" | "bun" | "run-s" | "run-p" | "npm-run-all" => {
                let package: serde_json::Value = read("package.json").parse().unwrap_or_default();
                let scripts =
                    Vec::from_iter(tasks.iter().filter_map(|it| Some(package["scripts"][it].as_str()?.to_owned())));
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
                        let needed = needed.filter(|it| is_wanted && !it.contains(['$', '.', '/']));
                        scripts.extend(needed.map(|it| format!("make {it}")));
                    }
                }
                scripts
            }
            _ => {
                let is_shell =
                    |it: &String| self.path().ends_with(".sh") || it.lines().take(1).any(|it| has_part("sh bash", it));
                Vec::from_iter(Some(read(self.path())).filter(is_shell))
            }
        }
    }
}

/// The commands of a task of Poe. In a sequence, a text names another task.
fn poe_scripts(task: &toml::Value) -> Vec<String> {
    let text = |key| task.get(key).and_then(toml::Value::as_str);
    let step = |it: &toml::Value| it.as_str().map_or_else(|| poe_scripts(it), |name| vec![format!("poe {name}")]);
    match task.get("sequence").unwrap_or(task).as_array() {
        Some(steps) => steps.iter().flat_map(step).collect(),
        None => {
            let command = task.as_str().or(text("cmd")).or(text("shell")).map(str::to_owned);
            Vec::from_iter(command.or_else(|| Some(format!("poe {}", text("ref")?))))
        }
    }
}

/// What the names of tasks or scripts say.
fn kind_of_names(names: &[&str]) -> Kind {
    let has = |list: &str| names.iter().any(|it| has_part(list, it.rsplit('/').next().unwrap_or(it)));
    if names.iter().any(|it| is_test_name(it) && !has_part(INSTALLS, it)) {
        Kind::Test
    } else if has(NO_TESTS) || has("package") {
        Kind::Omitted(Reason::NoTest)
    } else if has(INSTALLS) {
        Kind::Install
    } else {
        Kind::Other
    }
}
