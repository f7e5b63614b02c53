//! Guesses the setup and the check of a project from its build files.
//!
//! `ProjectFolder` has one method for each ecosystem, such as `python` or `cargo`, which returns `None` if it finds
//! no such project.

use std::collections::BTreeSet;

use toml::{Table, Value};

/// Names that projects give to the dependencies of their tests.
const TEST_NAMES: [&str; 3] = ["test", "tests", "testing"];
/// Files with the dependencies of tests. Only the first file that exists is installed.
const TEST_REQUIREMENTS: [&str; 12] = [
    "requirements-test.txt",
    "requirements_test.txt",
    "test-requirements.txt",
    "requirements/test.txt",
    "requirements/tests.txt",
    "requirements/testing.txt",
    "tests/requirements.txt",
    "requirements-dev.txt",
    "requirements_dev.txt",
    "dev-requirements.txt",
    "requirements/dev.txt",
    "requirements/development.txt",
];
/// Folders and Python modules that an installation of a project does not contain. Such folders are not searched for
/// projects either.
const NOT_INSTALLED: [&str; 8] = ["test", "tests", "docs", "examples", "scripts", "setup", "conftest", "noxfile"];
/// Makes Gradle download all dependencies and its Java toolchain, without compiling.
const GRADLE_FETCH: &str = "allprojects { task fetchAll { doLast { configurations.findAll { it.canBeResolved }.each { \
    it.incoming.artifactView { lenient true }.files.files }; tasks.withType(JavaCompile).each { \
    if (it.hasProperty(\"javaCompiler\")) it.javaCompiler.orNull } } } }";
/// Maven downloads a part of its test plugin only when tests start. So the setup starts the tests, with these options,
/// which match no test method.
pub(crate) const MAVEN_NO_TEST: &str = "-Dtest='*#none' -DfailIfNoTests=false -Dsurefire.failIfNoSpecifiedTests=false";
/// Files that build a project or lock its dependencies. Each comes with a word that appears in any command that uses
/// the file.
const BUILD_FILES: [(&str, &str); 22] = [
    ("CMakeLists.txt", "cmake"),
    ("meson.build", "meson"),
    ("configure.ac", "configure"),
    ("MODULE.bazel", "bazel"),
    ("pom.xml", "mvn"),
    ("build.gradle", "gradle"),
    ("build.gradle.kts", "gradle"),
    ("build.sbt", "sbt"),
    ("tox.ini", "tox"),
    ("noxfile.py", "nox"),
    ("uv.lock", "uv sync"),
    ("poetry.lock", "poetry"),
    ("pdm.lock", "pdm"),
    ("Pipfile.lock", "pipenv"),
    ("package-lock.json", "npm ci"),
    ("yarn.lock", "yarn"),
    ("pnpm-lock.yaml", "pnpm"),
    ("bun.lock", "bun install"),
    ("deno.json", "deno"),
    ("Gemfile", "bundle"),
    ("composer.json", "composer"),
    ("mix.exs", "mix"),
];
/// Installs a package manager such as pnpm. Corepack is not used, because it refuses a mirror that has no signatures.
const INSTALL_PROGRAM: &str = "npm install -g --prefix ~/.local";
/// How many levels of folders are searched for projects.
const DEPTH_MAX: usize = 2;

/// The files of a commit, and the programs of the user.
#[derive(Clone, Copy)]
pub struct ProjectFiles<'a> {
    /// The paths of all files.
    pub paths: &'a BTreeSet<String>,
    /// Returns the text of a file.
    pub read: &'a dyn Fn(&str) -> String,
    /// Returns whether the user's `PATH` has a program with this name.
    pub has_program: &'a dyn Fn(&str) -> bool,
    /// Returns the version of the user's Python, such as `3.13`. Empty without Python.
    pub python_version: &'a dyn Fn() -> String,
    /// The most bytes of a command.
    pub command_len_max: usize,
}

/// The commands for a project. Each may be empty.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ProjectCommands {
    /// Installs the dependencies, and may download them.
    pub setup: String,
    /// Runs the tests, without the network.
    pub check: String,
    /// The folders with a project that lies inside another project and needs a different check. The check does not test
    /// them.
    pub left_out: Vec<String>,
    /// The build files and lock files at the root that neither command uses.
    pub passed_over: Vec<&'static str>,
}

/// The names under which the project would be installed. The sandbox uses them to hide installed copies of the project.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct InstalledNames {
    /// Top-level packages and modules of Python.
    pub modules: BTreeSet<String>,
    /// Whether some of them lie below `src`.
    pub has_src: bool,
    /// Packages and programs.
    pub packages: BTreeSet<String>,
}

/// One folder of the repository, which may hold a project.
pub(crate) struct ProjectFolder<'a> {
    files: ProjectFiles<'a>,
    /// The folder's path with a slash at its end. Empty for the root.
    prefix: &'a str,
}

/// The package manager of a Node.js project.
pub(crate) struct NodeManager {
    name: &'static str,
    /// The command that installs the dependencies with it.
    pub(crate) setup: String,
}

impl ProjectFiles<'_> {
    /// The text of a file. Empty if the commit has no such file.
    pub(crate) fn text(self, path: &str) -> String {
        let text = if self.paths.contains(path) { (self.read)(path) } else { String::new() };
        text.trim_start_matches('\u{feff}').to_owned()
    }

    /// Whether a line can be the command of a check.
    pub(crate) fn fits(self, line: &str) -> bool {
        line.len() <= self.command_len_max && !line.contains(char::is_control)
    }

    /// Returns the commands for the project at the root. If the root has no project, joins the commands of the projects
    /// in its folders.
    pub(crate) fn commands(self) -> ProjectCommands {
        // A folder's name becomes part of a shell command, so folders with special characters are skipped.
        let is_plain = |letter: char| letter.is_alphanumeric() || "/._-".contains(letter);
        let folders = self.paths.iter().map(|path| path.rfind('/').map_or("", |at| &path[..=at]));
        let folders = folders.filter(|folder| {
            folder.matches('/').count() <= DEPTH_MAX && folder.chars().all(is_plain) && !folder.starts_with(['.', '-'])
        });
        let has_test_target = (self.read)("Makefile").lines().any(|it| it.starts_with("test:"));
        // The outermost projects, each with the prefix of its folder.
        let mut found = Vec::<(&str, ProjectCommands)>::new();
        let mut left_out = BTreeSet::new();
        for prefix in BTreeSet::from_iter(folders) {
            if prefix.split('/').any(|it| NOT_INSTALLED.contains(&it)) {
                continue;
            }
            let is_inner = found.iter().any(|(above, _)| prefix.starts_with(above));
            let folder = ProjectFolder { files: self, prefix };
            let root = ProjectFolder { files: self, prefix: "" };
            if is_inner && root.workspace_manifests().any(|it| folder.has(it)) {
                continue;
            }
            for commands in folder.commands() {
                if !is_inner {
                    found.push((prefix, commands));
                } else if !commands.check.is_empty() && found.iter().all(|(_, outer)| outer.check != commands.check) {
                    left_out.insert(prefix.to_owned());
                }
            }
        }
        let joined = |command: fn(&ProjectCommands) -> &String| {
            let given = found.iter().filter(|(_, commands)| !command(commands).is_empty());
            let lines = given.map(|(prefix, commands)| match prefix.strip_suffix('/') {
                Some(folder) => format!("(cd {folder} && {})", command(commands)),
                None => command(commands).clone(),
            });
            // A line that is too long for a record cannot be a command, so it is dropped.
            let line = Vec::from_iter(lines).join(" && ");
            if self.fits(&line) { line } else { String::new() }
        };
        let is_root_tested = found.iter().any(|(prefix, commands)| prefix.is_empty() && !commands.check.is_empty());
        let setup = joined(|it| &it.setup);
        let check = if has_test_target && !is_root_tested { "make test".to_owned() } else { joined(|it| &it.check) };
        let files = BUILD_FILES.into_iter().filter(|(file, _)| self.paths.contains(*file));
        let files = files.chain(has_test_target.then_some(("Makefile", "make test")));
        let passed_over =
            files.filter(|(_, word)| !setup.contains(word) && !check.contains(word)).map(|(file, _)| file);
        ProjectCommands { passed_over: passed_over.collect(), left_out: Vec::from_iter(left_out), setup, check }
    }

    /// The commands for Python tests in a repository without a build file. `None` if the repository has a build file or
    /// a Makefile, or has no such tests.
    pub fn loose_python(self) -> Option<ProjectCommands> {
        let has_build_file = BUILD_FILES.iter().any(|(file, _)| self.paths.contains(*file));
        let is_test = |path: &&String| {
            let name = path.rsplit('/').next().unwrap_or(path);
            name.strip_suffix(".py").is_some_and(|stem| stem.starts_with("test_") || stem.ends_with("_test"))
        };
        let tests = Vec::from_iter(self.paths.iter().filter(is_test));
        if tests.is_empty() || has_build_file || self.paths.contains("Makefile") {
            return None;
        }
        // Prefer unittest, which needs no download. But it silently skips tests that are plain functions, and test
        // files that are in a folder or are not named `test_*.py`.
        let suits_unittest = |path: &&String| {
            let text = (self.read)(path);
            let has_function = text.lines().any(|line| line.trim_start_matches("async ").starts_with("def test"));
            let is_discovered = path.starts_with("test_") && !path.contains(['/', '-']);
            is_discovered && text.contains("TestCase") && !has_function && !text.contains("pytest")
        };
        if tests.iter().all(suits_unittest) {
            return commands("", "python3 -m unittest -v");
        }
        let search_path = if self.names().has_src { "PYTHONPATH=src " } else { "" };
        let setup = "python3 -m venv .venv && .venv/bin/pip install -q pytest";
        commands(setup, format!("{search_path}.venv/bin/python -m pytest"))
    }

    /// Collects the project's names from its Python modules, its Go programs, and the manifests at the root.
    pub fn names(self) -> InstalledNames {
        let mut names = InstalledNames::default();
        let root = ProjectFolder { files: self, prefix: "" };
        for path in self.paths {
            let inner = path.strip_prefix("src/").unwrap_or(path);
            let module = inner.strip_suffix("/__init__.py").or(inner.strip_suffix(".py"));
            if let Some(module) = module.filter(|name| !name.contains('/') && !NOT_INSTALLED.contains(name)) {
                names.modules.insert(module.to_owned());
                names.has_src |= inner != path;
            }
            let program = path.strip_prefix("cmd/").and_then(|it| it.strip_suffix("/main.go"));
            names.packages.extend(program.map(str::to_owned));
        }
        let cargo = root.toml("Cargo.toml");
        let python = root.toml("pyproject.toml");
        let node = root.package_json();
        let programs =
            value_at(&cargo, "bin").and_then(Value::as_array).into_iter().flatten().map(|it| value_at(it, "name"));
        let named = programs.chain([
            value_at(&cargo, "package.name"),
            value_at(&python, "project.name"),
            value_at(&python, "tool.poetry.name"),
        ]);
        let go = root.text("go.mod");
        let module = go.lines().find_map(|line| line.strip_prefix("module ")?.trim().rsplit('/').next());
        let all = named.map(|it| it?.as_str()).chain([node["name"].as_str(), module]);
        names.packages.extend(all.flatten().map(str::to_owned));
        // Each name is later joined to a path, so drop the names that could lead out of a folder.
        names.packages.retain(|name| name.split('/').all(|part| !part.is_empty() && !part.starts_with('.')));
        names
    }
}

/// The value under a dotted key, such as `package.name`.
fn value_at<'a>(value: &'a Value, key: &str) -> Option<&'a Value> {
    key.split('.').try_fold(value, Value::get)
}

/// The key under which the table lists the dependencies of the tests, such as `test` or `dev`.
fn test_name(table: Option<&Value>) -> Option<&'static str> {
    TEST_NAMES.into_iter().chain(["dev"]).find(|name| table.is_some_and(|table| table.get(name).is_some()))
}

fn commands(setup: impl Into<String>, check: impl Into<String>) -> Option<ProjectCommands> {
    Some(ProjectCommands { setup: setup.into(), check: check.into(), ..ProjectCommands::default() })
}

/// The command with which this Gradle downloads all dependencies.
pub(crate) fn gradle_fetch(program: &str) -> String {
    // The configuration cache, which new projects switch on, forbids a task to read its project.
    let options = "-q -Dorg.gradle.configuration-cache=false -I /tmp/fetch";
    format!("echo '{GRADLE_FETCH}' >/tmp/fetch && {program} {options} fetchAll")
}

impl ProjectFolder<'_> {
    /// Calls `call` with the folder at this path, which has no slash at its end.
    pub(crate) fn at<T>(files: ProjectFiles<'_>, path: &str, call: impl FnOnce(&ProjectFolder<'_>) -> T) -> T {
        call(&ProjectFolder { files, prefix: format!("{path}/").trim_start_matches('/') })
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.files.paths.contains(&format!("{}{name}", self.prefix))
    }

    pub(crate) fn text(&self, name: &str) -> String {
        self.files.text(&format!("{}{name}", self.prefix))
    }

    fn toml(&self, name: &str) -> Value {
        self.text(name).parse::<Table>().unwrap_or_default().into()
    }

    fn package_json(&self) -> serde_json::Value {
        serde_json::from_str(&self.text("package.json")).unwrap_or_default()
    }

    /// The commands for each ecosystem that has a project in this folder.
    fn commands(&self) -> impl Iterator<Item = ProjectCommands> + use<> {
        let java = self.maven().or_else(|| self.gradle());
        let mut all = Vec::from_iter([self.python(), self.node(), self.cargo(), self.go(), java].into_iter().flatten());
        // Try Bundler, CMake and Meson only if no check is found yet. Beside another project, their files mostly build
        // an extension or a web site.
        if all.iter().all(|it| it.check.is_empty()) {
            all.extend(self.bundler().or_else(|| self.cmake()).or_else(|| self.meson()));
        }
        all.into_iter()
    }

    /// The names of the manifests whose projects a workspace in this folder tests together.
    fn workspace_manifests(&self) -> impl Iterator<Item = &'static str> + use<> {
        let all = [
            ("package.json", self.has("pnpm-workspace.yaml") || !self.package_json()["workspaces"].is_null()),
            ("pyproject.toml", value_at(&self.toml("pyproject.toml"), "tool.uv.workspace").is_some()),
            ("go.mod", self.has("go.work")),
        ];
        all.into_iter().filter(|(_, is_workspace)| *is_workspace).map(|(manifest, _)| manifest)
    }

    pub(crate) fn python(&self) -> Option<ProjectCommands> {
        let project = self.toml("pyproject.toml");
        let extra = test_name(value_at(&project, "project.optional-dependencies"));
        let group = test_name(value_at(&project, "dependency-groups"));
        let is_poetry = value_at(&project, "tool.poetry").is_some() || self.has("poetry.lock");
        let is_package = value_at(&project, "project").is_some()
            || self.has("setup.py")
            || self.text("setup.cfg").contains("[metadata]");
        let mut requirement_files = Vec::from_iter(self.has("requirements.txt").then_some("requirements.txt"));
        requirement_files.extend(TEST_REQUIREMENTS.into_iter().find(|it| self.has(it)));
        let declares_test_dependencies = extra.or(group).is_some() || TEST_REQUIREMENTS.iter().any(|it| self.has(it));
        // The command that runs a tool. If the user lacks the tool, the command installs it first.
        let tool = |name: &str| {
            if (self.files.has_program)(name) {
                name.to_owned()
            } else {
                format!("python3 -m venv ~/tool && ~/tool/bin/pip install -q {name} && ~/tool/bin/{name}")
            }
        };
        let option = |name: &str, value: Option<&str>| value.map(|it| format!(" --{name} {it}")).unwrap_or_default();
        let setup = if self.has("uv.lock") {
            format!(
                "{} sync --frozen{}{}{} && {} pip install -q pytest",
                tool("uv"),
                if value_at(&project, "tool.uv.workspace").is_some() { " --all-packages" } else { "" },
                option("extra", extra),
                option("group", group),
                tool("uv").rsplit(' ').next()?
            )
        } else if is_poetry {
            let with = option("with", test_name(value_at(&project, "tool.poetry.group")));
            format!(
                "export POETRY_VIRTUALENVS_IN_PROJECT=true && {} install --no-interaction --all-extras{with}",
                tool("poetry")
            )
        } else if let Some(found) = self.tox().or_else(|| self.nox()).filter(|_| !declares_test_dependencies) {
            return Some(found);
        } else if is_package || (!requirement_files.is_empty() && self.has_python_tests()) {
            // If the extra for tests is unknown, ask for all usual names. pip only warns about a missing extra.
            let extras = extra.map_or_else(|| TEST_NAMES.join(","), str::to_owned);
            let install_self = if is_package { format!(" -e '.[{extras}]'") } else { String::new() };
            let files = String::from_iter(requirement_files.iter().map(|it| format!(" -r {it}")));
            let upgrade = if group.is_some() { " && .venv/bin/pip install -q -U pip" } else { "" };
            format!(
                "python3 -m venv .venv{upgrade} && .venv/bin/pip install -q pytest{install_self}{files}{}",
                option("group", group)
            )
        } else {
            return None;
        };
        if self.has("manage.py") && !self.has("pytest.ini") && value_at(&project, "tool.pytest").is_none() {
            commands(setup, ".venv/bin/python manage.py test -v 2")
        } else if self.has_python_tests() {
            commands(setup, ".venv/bin/python -m pytest")
        } else {
            commands(setup, "")
        }
    }

    /// The commands for tox. They are used only if the project declares the dependencies of its tests nowhere else.
    fn tox(&self) -> Option<ProjectCommands> {
        let run = ".venv/bin/tox -e py --develop";
        let setup = format!("python3 -m venv .venv && .venv/bin/pip install -q tox && {run} --notest");
        let is_used = self.text("tox.ini").contains("[testenv]") || self.has("tox.toml");
        // The check has no network, so it must keep the environment of the setup.
        let keep = if self.text("tox.ini").contains("recreate") { " -x testenv.recreate=false" } else { "" };
        if is_used { commands(setup, format!("{run} --skip-pkg-install{keep}")) } else { None }
    }

    /// The commands for nox, which are used under the same condition as those for tox.
    fn nox(&self) -> Option<ProjectCommands> {
        let text = self.text("noxfile.py");
        let session = TEST_NAMES.into_iter().find(|name| text.contains(&format!("def {name}(")))?;
        let run = format!(".venv/bin/nox -s {session} --no-error-on-missing-interpreters");
        commands(
            format!("python3 -m venv .venv && .venv/bin/pip install -q nox && {run} --install-only"),
            format!("{run} -R"),
        )
    }

    fn has_python_tests(&self) -> bool {
        let mut inner = self.files.paths.iter().filter_map(|it| it.strip_prefix(self.prefix));
        self.has("manage.py") || inner.any(|path| path.ends_with(".py") && path.contains("test"))
    }

    fn node(&self) -> Option<ProjectCommands> {
        let package_json = self.package_json();
        let script = package_json["scripts"]["test"].as_str().filter(|it| !it.contains("no test specified"));
        let is_workspace = self.workspace_manifests().any(|it| it == "package.json");
        let NodeManager { name, setup } = self.node_manager();
        let run = match name {
            // `bun test` starts Bun's own test runner. Only `bun run test` starts the project's script.
            "bun" if script.is_some() => "run test",
            _ if script.is_some() => "test",
            "bun" => "test",
            _ if !is_workspace => return None,
            "npm" => "test --workspaces --if-present",
            "pnpm" => "--recursive test",
            _ if self.has(".yarnrc.yml") => "workspaces foreach --all run test",
            _ => "workspaces run test",
        };
        commands(setup, format!("{name} {run}"))
    }

    pub(crate) fn node_manager(&self) -> NodeManager {
        let package_json = self.package_json();
        let pinned = package_json["packageManager"].as_str().unwrap_or_default();
        // The `packageManager` of `package.json` decides. Without it, the lock file shows the package manager.
        let uses = |name, lock| pinned.starts_with(name) || (pinned.is_empty() && self.has(lock));
        let (name, install) = if uses("bun", "bun.lock") || uses("bun", "bun.lockb") {
            ("bun", "install")
        } else if uses("pnpm", "pnpm-lock.yaml") || uses("pnpm", "pnpm-workspace.yaml") {
            ("pnpm", "install")
        } else if uses("yarn", "yarn.lock") {
            ("yarn", if self.has(".yarnrc.yml") { "install" } else { "install --frozen-lockfile" })
        } else if self.has("package-lock.json") || self.has("npm-shrinkwrap.json") {
            return NodeManager { name: "npm", setup: "npm ci".to_owned() };
        } else {
            return NodeManager { name: "npm", setup: "npm install".to_owned() };
        };
        let manager = self.install_manager(name).map(|it| format!("{it} && ")).unwrap_or_default();
        NodeManager { name, setup: format!("{manager}{name} {install}") }
    }

    /// The command that installs pnpm, Yarn or Bun. `None` if the user has it, and the project pins no version.
    pub(crate) fn install_manager(&self, name: &str) -> Option<String> {
        let package_json = self.package_json();
        // The value has the form `NAME@VERSION+HASH`.
        let version = package_json["packageManager"]
            .as_str()
            .and_then(|pinned| pinned.strip_prefix(name)?.split(['@', '+']).nth(1))
            .filter(|version| version.chars().all(|c| c.is_ascii_alphanumeric() || ".-".contains(c)));
        match version {
            Some(version) if name == "yarn" && !version.starts_with("1.") => {
                Some(format!("{INSTALL_PROGRAM} @yarnpkg/cli-dist@{version}"))
            }
            Some(version) => Some(format!("{INSTALL_PROGRAM} {name}@{version}")),
            None if (self.files.has_program)(name) => None,
            None => Some(format!("{INSTALL_PROGRAM} {name}")),
        }
    }

    fn cargo(&self) -> Option<ProjectCommands> {
        if self.has("Cargo.toml") { commands("cargo fetch", "cargo test --workspace --offline") } else { None }
    }

    fn go(&self) -> Option<ProjectCommands> {
        // `./...` stops at the border of a module, so a workspace needs a pattern for each module.
        let workspace = self.text("go.work");
        let modules = workspace.lines().filter(|it| !it.contains("=>")).filter_map(|line| {
            let path = line.trim().trim_start_matches("use").split_whitespace().next()?.trim_end_matches('/');
            let is_plain = path.chars().all(|letter| letter.is_alphanumeric() || "/._-".contains(letter));
            (is_plain && (path == "." || path.starts_with("./"))).then(|| format!(" {path}/..."))
        });
        match String::from_iter(modules) {
            patterns if !patterns.is_empty() => commands("go mod download", format!("go test{patterns}")),
            _ if self.has("go.mod") => commands("go mod download", "go test ./..."),
            _ => None,
        }
    }

    fn maven(&self) -> Option<ProjectCommands> {
        let program = if self.has("mvnw") { "./mvnw" } else { "mvn" };
        if self.has("pom.xml") {
            commands(format!("{program} -B -q test {MAVEN_NO_TEST}"), format!("{program} -B -o test"))
        } else {
            None
        }
    }

    fn gradle(&self) -> Option<ProjectCommands> {
        let is_used = ["build.gradle", "build.gradle.kts", "settings.gradle", "settings.gradle.kts"]
            .iter()
            .any(|it| self.has(it));
        let program = if self.has("gradlew") { "./gradlew --no-daemon" } else { "gradle --no-daemon" };
        if is_used { commands(gradle_fetch(program), format!("{program} --offline test")) } else { None }
    }

    /// Whether the folder has a file below one of these folders.
    pub(crate) fn has_folder(&self, names: &[&str]) -> bool {
        let mut inner = self.files.paths.iter().filter_map(|path| path.strip_prefix(self.prefix)?.split_once('/'));
        inner.any(|(folder, _)| names.contains(&folder))
    }

    fn bundler(&self) -> Option<ProjectCommands> {
        let check = match (self.has_folder(&["spec"]), self.has("Rakefile")) {
            (true, _) => "bundle exec rspec",
            (false, true) => "bundle exec rake test",
            (false, false) => return None,
        };
        if self.has("Gemfile") {
            commands("bundle config set --global path ~/gems && bundle install", check)
        } else {
            None
        }
    }

    fn cmake(&self) -> Option<ProjectCommands> {
        let text = self.text("CMakeLists.txt").to_lowercase();
        let check =
            "cmake -B build && cmake --build build -j 4 && ctest --test-dir build --output-on-failure --no-tests=error";
        let setup = if text.contains("fetchcontent") { "cmake -B build" } else { "" };
        if text.contains("enable_testing") || text.contains("ctest") { commands(setup, check) } else { None }
    }

    fn meson(&self) -> Option<ProjectCommands> {
        let setup = if self.has_folder(&["subprojects"]) { "meson subprojects download" } else { "" };
        let is_used = self.text("meson.build").contains("project(");
        if is_used { commands(setup, "meson setup build && meson test -C build --print-errorlogs") } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes `PATH` or `PATH=TEXT` for each file. The user has only uv and yarn.
    fn with_files<T>(files: &[&str], call: fn(ProjectFiles<'_>) -> T) -> T {
        let files = Vec::from_iter(files.iter().map(|it| it.split_once('=').unwrap_or((it, ""))));
        let text = |path: &str| files.iter().find(|it| it.0 == path).map_or("", |it| it.1).to_owned();
        call(ProjectFiles {
            paths: &files.iter().map(|it| it.0.to_owned()).collect(),
            read: &text,
            has_program: &|name| ["uv", "yarn"].contains(&name),
            python_version: &String::new,
            command_len_max: 1_024,
        })
    }

    #[test]
    fn proposes_the_commands_of_each_ecosystem() {
        let tested = r#"package.json={"scripts": {"test": "jest"}}"#;
        let table: [(&[&str], &str, &str); 25] = [
            (
                &["test_a.py", "pyproject.toml=\u{feff}[project.optional-dependencies]\r\ntests = []"],
                "pytest -e '.[tests]'",
                "-m pytest",
            ),
            (
                &["test_a.py", "requirements.txt", "requirements-dev.txt"],
                "pytest -r requirements.txt -r requirements-dev.txt",
                "-m pytest",
            ),
            (
                &["test_a.py", "uv.lock", "pyproject.toml=[dependency-groups]\ntest = []"],
                "uv sync --frozen --group test",
                "-m pytest",
            ),
            (&["test_a.py", "pyproject.toml=[tool.poetry]"], "~/tool/bin/poetry install", "-m pytest"),
            (&[tested, "package-lock.json"], "npm ci", "npm test"),
            (&[tested, "pnpm-lock.yaml"], "~/.local pnpm && pnpm install", "pnpm test"),
            (&[tested, "yarn.lock"], "yarn install --frozen-lockfile", "yarn test"),
            (&["Cargo.toml", "inner/Cargo.toml", "package.json={}"], "cargo fetch", "cargo test --workspace --offline"),
            (&["pom.xml", "mvnw"], "./mvnw -B", "./mvnw -B -o test"),
            (&["build.gradle.kts"], "fetchAll", "gradle --no-daemon --offline test"),
            (
                &["api/go.mod", "core/Cargo.toml", "examples/a/go.mod"],
                "(cd api && go mod download)",
                "go test ./...) && (cd core && cargo test --workspace --offline)",
            ),
            (&["Makefile=test:\n\ttrue"], "", "make test"),
            (&["Makefile=test:", "CMakeLists.txt=enable_testing()"], "", "--no-tests=error"),
            (&["meson.build=project('a')", "subprojects/a.wrap"], "subprojects download", "--print-errorlogs"),
            (&["Gemfile", "spec/a_spec.rb"], "bundle install", "bundle exec rspec"),
            (&["Gemfile", "Rakefile"], "bundle install", "bundle exec rake test"),
            (&["package.json={}", "bun.lock"], "bun install", "bun test"),
            (&[tested, "bun.lockb"], "bun install", "bun run test"),
            (&["test_a.py", "setup.py", "tox.ini=[testenv]"], "--notest", "--skip-pkg-install"),
            (&["test_a.py", "tox.ini=[testenv]\nrecreate = true"], "--notest", "-x testenv.recreate=false"),
            (&["test_a.py", "noxfile.py=def tests(s):"], "-s tests", " -R"),
            (&["test_a.py", "tox.ini=[testenv]", "requirements-dev.txt"], "-r requirements-dev.txt", "-m pytest"),
            (&["Makefile=test:", "site/go.mod"], "(cd site && go mod download)", "make test"),
            (&["go.mod", "requirements.txt", "scripts/release.py"], "go mod", "go test ./..."),
            (
                &[r#"package.json={"scripts": {"test": "a"}, "packageManager": "yarn@4.1.0+sha1.0"}"#],
                "cli-dist@4.1.0 && yarn",
                "yarn test",
            ),
        ];
        for (files, setup, check) in table {
            let found = with_files(files, |it| it.commands());
            assert!(found.setup.contains(setup) && found.check.ends_with(check), "{found:?}");
        }
        assert_eq!(with_files(&["README", "requirements.txt"], |it| it.commands()), ProjectCommands::default());
    }

    #[test]
    fn tests_all_members_of_a_workspace() {
        let member = r#"a/package.json={"scripts": {"test": "jest"}}"#;
        let table: [(&[&str], &str, &str); 5] = [
            (&["uv.lock", "pyproject.toml=[tool.uv.workspace]", "a/test_a.py"], "--all-packages", "-m pytest"),
            (&[r#"package.json={"workspaces": ["a"]}"#, member], "npm install", "npm test --workspaces --if-present"),
            (&[r#"package.json={"workspaces": ["a"]}"#, "yarn.lock", member], "yarn", "yarn workspaces run test"),
            (&["package.json={}", "pnpm-workspace.yaml", member], "pnpm install", "pnpm --recursive test"),
            (&["go.work=use (\n\t./a // x\n)\nuse ./b/c", "a/go.mod"], "go mod download", "go test ./a/... ./b/c/..."),
        ];
        for (files, setup, check) in table {
            let found = with_files(files, |it| it.commands());
            assert!(
                found.setup.contains(setup) && found.check.ends_with(check) && found.left_out.is_empty(),
                "{found:?}"
            );
        }
    }

    #[test]
    fn guesses_a_command_that_runs_all_loose_python_tests() {
        let class = "test_a.py=class A(unittest.TestCase):";
        let pytest = Some(".venv/bin/python -m pytest");
        let table: [(&[&str], Option<&str>); 8] = [
            (&["a.py", class], Some("python3 -m unittest -v")),
            (&["test_a.py=class A(unittest.TestCase):\ndef test_b():"], pytest),
            (&[class, "b_test.py=class B(unittest.TestCase):"], pytest),
            (&[class, "tests/test_b.py=class B(unittest.TestCase):"], pytest),
            (&["src/a.py", "tests/test_a.py"], Some("PYTHONPATH=src .venv/bin/python -m pytest")),
            (&[class, "Makefile=check:"], None),
            (&[class, "mix.exs"], None),
            (&["a.py"], None),
        ];
        for (files, check) in table {
            assert_eq!(with_files(files, |it| it.loose_python()).map(|it| it.check).as_deref(), check, "{files:?}");
        }
    }

    #[test]
    fn names_the_projects_that_the_check_leaves_out_and_proposes_no_line_that_is_too_long() {
        let found = with_files(&["Cargo.toml", "a/Cargo.toml", "b/go.mod"], |it| it.commands());
        assert_eq!(found.left_out, ["b/"]);
        let many = Vec::from_iter((0..40).map(|it| format!("service{it}/go.mod")));
        let found = with_files(&Vec::from_iter(many.iter().map(String::as_str)), |it| it.commands());
        assert_eq!(found, ProjectCommands::default());
    }

    #[test]
    fn names_the_build_and_lock_files_that_it_passes_over() {
        let passed_over = |files: &[&str]| with_files(files, |it| it.commands()).passed_over;
        assert_eq!(
            passed_over(&["Makefile=test:", "CMakeLists.txt=include(CTest)", "meson.build"]),
            ["meson.build", "Makefile"]
        );
        assert_eq!(passed_over(&["Makefile=test:", "CMakeLists.txt"]), ["CMakeLists.txt"]);
        let tested = r#"package.json={"scripts": {"test": "jest"}}"#;
        assert_eq!(passed_over(&[tested, "yarn.lock", "package-lock.json"]), ["package-lock.json"]);
    }

    #[test]
    fn names_what_an_installation_would_contain() {
        let files = [
            "src/calc/__init__.py",
            "src/calc/a.py",
            "tests/__init__.py",
            "setup.py",
            "cmd/tool/main.go",
            r#"package.json={"name": "../x"}"#,
        ];
        let names = with_files(&files, |it| it.names());
        assert_eq!(Vec::from_iter(names.modules), ["calc"]);
        assert_eq!((names.has_src, Vec::from_iter(names.packages)), (true, vec!["tool".to_owned()]));
    }
}
