//! The default defining paths of a check: the scripts that its commands name, and the settings of their programs.
//!
//! A proposed check gets these paths if the user names none. They are guessed from the words of the check's command and
//! setup. No file is read.
//!
//! A package manifest, such as `Cargo.toml`, is a default path if it can switch tests off, run a program or name a
//! source of packages. Lock files and requirements files are not default paths. From feature level 11 on,
//! `redlatch-old-tests` reads what has changed in a manifest or a lock file. From level 12 on, it judges these and
//! requirements files for every check, whatever its defining paths.

use std::collections::BTreeSet;

use redlatch_link::spelling::{pattern_flaw, plain_pattern};
use redlatch_types::limits::CHECK_LISTED_MAX;
use redlatch_types::records::{Text, path_matcher};

use super::test_paths::usual_test_paths;

/// Pairs of programs and the settings files that define what these programs do. Blanks separate the names in each list.
/// A file matches in every folder of the repository.
const SETTINGS: [(&str, &str); 17] = [
    ("make gmake", "Makefile GNUmakefile *.mk"),
    // Installers such as pip get the settings of all these test tools, because a script may start any of them later.
    (
        "pytest py.test tox nox pip uv uvx poetry",
        "conftest.py *pytest.ini *pytest.toml pyproject.toml setup.cfg tox.ini tox.toml noxfile.py",
    ),
    // Python imports sitecustomize.py at its start, and pytest loads the plugins that entry_points.txt names.
    ("pytest py.test unittest tox nox pip uv uvx poetry", "sitecustomize.py entry_points.txt"),
    ("tox nox pip uv uvx poetry", "setup.py uv.toml poetry.toml .python-version"),
    ("npm npx pnpm yarn corepack", ".npmrc .yarnrc* .yarn/releases .yarn/plugins .pnpmfile.* pnpm-workspace.yaml"),
    (
        "npm npx pnpm yarn jest vitest mocha",
        "package.json jest.config.* jest.setup.* vitest.*.* vite.config.* .mocharc* mocha.opts",
    ),
    // With `test = false` or `default-members`, a Cargo.toml switches tests off.
    ("cargo", "Cargo.toml .cargo nextest.toml rust-toolchain*"),
    // A new go.mod takes its folder out of `./...`.
    ("go gotestsum", "go.mod go.work"),
    ("mvn mvnw", "pom.xml .mvn mvnw"),
    ("gradle gradlew", "*.gradle *.gradle.kts gradle.properties gradlew gradle/wrapper buildSrc build-logic"),
    ("mvn mvnw gradle gradlew", "junit-platform.properties"),
    ("tox", ".tox"),
    ("nox", ".nox"),
    ("cmake ctest", "CMakeLists.txt *.cmake CMakePresets.json"),
    ("meson", "meson.* meson_options.txt"),
    ("bundle rake rspec", "Gemfile *.gemspec .bundle .rspec Rakefile"),
    ("bun", "package.json bunfig.toml .npmrc"),
];
/// The folders into which a setup installs. They are defining paths, because a commit could put its own programs there.
const INSTALL_FOLDERS: [&str; 2] = ["**/.venv", "**/node_modules"];
const SHELLS: &str = "sh bash dash zsh";
/// Words that are usually followed by the path of a script.
const INTERPRETERS: &str = "sh bash dash zsh . source python node run exec";
/// Words of the shell after which a command begins.
const KEYWORDS: &str = "if then elif else while until do ! { time";
/// Variables that stand for the folder of the checkout.
const CHECKOUT_VARIABLES: &str = "$PWD ${PWD} $GITHUB_WORKSPACE ${GITHUB_WORKSPACE} $CI_PROJECT_DIR ${CI_PROJECT_DIR}";
/// Python modules that a commit could replace: `python -m NAME` prefers a file or folder of that name in the checkout.
const MODULES: &str = "pip venv pytest unittest tox nox";
/// Options that are usually followed by the path of a settings file.
const FILE_OPTIONS: &str = "-c -f -s --config --config-file --file --settings";
const SETTINGS_EXTENSIONS: &str = "ini toml cfg json xml yml yaml mk mak js cjs mjs ts mts";

/// The usual files that define what a command checks: the scripts that it names, and the settings of its programs.
pub fn usual_paths(command: &str) -> Vec<String> {
    of_commands(command, "")
}

/// Like [`usual_paths`], for a check with this setup, which may be empty.
pub(super) fn of_commands(command: &str, setup: &str) -> Vec<String> {
    let mut settings = BTreeSet::new();
    if !setup.is_empty() {
        settings.extend(INSTALL_FOLDERS.map(str::to_owned));
    }
    for word in words(command).chain(words(setup)) {
        let rows_of_program = SETTINGS.iter().filter(|(programs, _)| has_word(programs, program(word)));
        settings.extend(rows_of_program.flat_map(|(_, files)| files.split(' ')).map(|it| format!("**/{it}")));
    }
    let is_listed = matcher(&settings);
    let named = [command, setup].into_iter().flat_map(named_files);
    let mut named = BTreeSet::from_iter(named.filter(|it| !is_listed(it)));
    if settings.len() + named.len() > CHECK_LISTED_MAX {
        // There are too many patterns, so widen them: one for all shell scripts, and a file's folder in place of the
        // file. If there are still too many, the check is refused later.
        let widen = |path: &String| match path.rsplit_once('/') {
            _ if extension(path) == "sh" => "**/*.sh".to_owned(),
            Some((folder, _)) if folder != "**" => folder.to_owned(),
            _ => path.clone(),
        };
        named = named.iter().map(widen).collect();
    }
    settings.extend(named);
    Vec::from_iter(settings)
}

/// Returns a function that says whether a path matches any of these patterns.
fn matcher<'a>(patterns: impl IntoIterator<Item = &'a String>) -> Box<dyn Fn(&str) -> bool> {
    let texts = patterns.into_iter().map(|it| Text::lossy(plain_pattern(it)));
    Box::new(path_matcher(&Vec::from_iter(texts)))
}

/// Returns patterns for the scripts and the settings files that a command names. Other operands, such as `./tests`, are
/// left out, because they do not define the check.
fn named_files(command: &str) -> Vec<String> {
    let is_test = matcher(&usual_test_paths());
    let mut files = Vec::new();
    // Without its quote, the value in `PYTHONPATH="$PWD/src"` stays a part of the assignment.
    let unquoted = command.replace("=\"$", "=$");
    for simple_command in unquoted.split([';', '&', '|', '(', ')']) {
        let mut previous = "";
        // The first program of `SETTINGS` among the words so far.
        let mut tool = None;
        for word in words(simple_command) {
            // Skip a shell's options, so that the script in `bash -e ci/run` is seen to follow the shell.
            if word.starts_with('-') && has_word(SHELLS, program(previous)) {
                continue;
            }

            let name = word.rsplit('/').next().unwrap_or(word);
            let is_path = word.contains(['/', '.']) && !word.starts_with('-');
            let is_interpreted = has_word(INTERPRETERS, program(previous)) && !is_test(name);
            // After a known tool, `cd`, `python` or `node`, a word such as `./tests` can be a mere operand.
            let is_local_program =
                word.starts_with("./") && tool.is_none() && !has_word("cd python node", program(previous));
            let is_started_by_path = (previous.is_empty() || has_word(KEYWORDS, previous)) && word.contains('/');
            let is_executed = is_path && (is_started_by_path || is_interpreted);
            let is_script = extension(word) == "sh" || is_local_program || is_executed;
            let is_makefile = tool == Some("make") && previous == "-f";
            let is_settings =
                has_word(FILE_OPTIONS, previous) && (has_word(SETTINGS_EXTENSIONS, extension(word)) || is_makefile);
            if previous == "-m" && has_word(MODULES, word) {
                files.extend([word.to_owned(), format!("{word}.py")]);
            } else if is_script || is_settings {
                // For a program in a virtual environment, such as `.venv/bin/pytest`, list the whole environment.
                let path = match word.split_once("/bin/") {
                    Some((folder, _)) if folder.contains("env") => folder,
                    _ => word,
                };
                let from_top = path.split_once('/').filter(|(first, _)| has_word(CHECKOUT_VARIABLES, first));
                files.push(from_top.map_or(path, |(_, rest)| rest).to_owned());
            }
            let is_tool = SETTINGS.iter().any(|(programs, _)| has_word(programs, program(word)));
            previous = word;
            if is_tool && tool.is_none() {
                tool = Some(program(word));
            }
        }
    }
    // If the command changes its folder, a relative path may start anywhere, so let it match in every folder.
    let changes_folder = words(command).any(|it| has_word("cd pushd -C", it));
    let patterns = files.iter().map(|file| match plain_pattern(file) {
        path if changes_folder && !path.starts_with('/') => {
            format!("**/{}", path.trim_start_matches("../"))
        }
        path => path.to_owned(),
    });
    patterns.filter(|pattern| pattern_flaw(pattern).is_none() && !pattern.contains(['$', ':', '<', '>'])).collect()
}

fn words(command: &str) -> impl Iterator<Item = &str> {
    let words = command.split(|character: char| character.is_whitespace() || ";&|()'\"`".contains(character));
    // Drop an assignment such as `PYTHONPATH=./src`, whose value is no script. Split `--option=value` into two words.
    let words = words.filter(|word| word.starts_with('-') || !word.contains('='));
    words.flat_map(|it| it.split('=')).filter(|it| !it.is_empty())
}

/// The name of a program, without its folder and its version: `pip` for `.venv/bin/pip3.12`.
fn program(word: &str) -> &str {
    let name = word.rsplit('/').next().unwrap_or(word);
    match name.trim_end_matches(|character: char| character.is_ascii_digit() || character == '.') {
        "" => name,
        plain => plain,
    }
}

fn extension(path: &str) -> &str {
    path.rsplit_once('.').map_or("", |(_, extension)| extension)
}

/// Whether `list`, whose words are separated by blanks, has this word.
fn has_word(list: &str, word: &str) -> bool {
    list.split(' ').any(|it| it == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_scripts_of_a_command_and_not_its_operands() {
        assert_eq!(usual_paths("./ci/run && sh test.sh"), ["ci/run", "test.sh"]);
        assert_eq!(usual_paths("cd web && ../ci/run"), ["**/ci/run"]);
        assert_eq!(usual_paths("A=./src ci/a &>/dev/null; bash -e ci/b"), ["ci/a", "ci/b"]);
        assert_eq!(usual_paths("python3 ci/all.py; node ./a.test.js"), ["ci/all.py"]);
        assert_eq!(usual_paths("${GITHUB_WORKSPACE}/ci/a.sh; for n in 1 2; do ci/b $n; done"), ["ci/a.sh", "ci/b"]);
        assert_eq!(usual_paths("PYTHONPATH=\"$PWD/src\" ci/a"), ["ci/a"]);
        assert_eq!(usual_paths("go test ./... ./pkg"), ["**/go.mod", "**/go.work"]);
        assert_eq!(usual_paths("ls; /bin/true; curl http://a/b.sh"), [""; 0]);
    }

    #[test]
    fn covers_what_defines_a_check_in_every_folder() {
        // The command, the setup, what needs persons, and what does not.
        for (command, setup, defining, free) in [
            ("make -f ci/Rules test", "", "makefile a/b/Makefile a/x.mk ci/Rules", "a.c .venv/x"),
            (
                "venv/bin/pytest -c ci/a.ini ./tests",
                "",
                "a/conftest.py a/pyproject.toml .pytest.ini ci/a.ini venv/lib/x",
                "tests/test_a.py help/pytest.md",
            ),
            ("python3 -m unittest discover -s tests", "", "unittest.py unittest/__main__.py", "tests/test_a.py"),
            (
                "ls",
                "python3 -m pip install -r ./requirements.txt",
                "pip.py a/setup.py .venv/bin/python a/node_modules/b/c",
                "requirements.txt",
            ),
            (
                "tox",
                "uv sync && poetry install && ./ci/deps",
                "a/tox.ini uv.toml poetry.toml ci/deps",
                "uv.lock poetry.lock",
            ),
            (
                "sh -c 'yarn test'",
                "pnpm install",
                "a/package.json a/.npmrc .yarnrc.yml a/jest.config.ts a/vitest.config.mts a/.mocharc.yml",
                "yarn.lock pnpm-lock.yaml package-lock.json .yarn/cache/a.zip",
            ),
            ("npx jest --config=ci/jest.js", "", "ci/jest.js", "src/a.js"),
            ("cargo test", "", "a/Cargo.toml a/.cargo/config.toml .config/nextest.toml", "Cargo.lock"),
            ("go test ./...", "", "a/go.mod go.work", "go.sum a/a.go"),
            ("./mvnw verify", "", "mvnw a/pom.xml .mvn/maven.config", "a/A.java"),
            ("./gradlew check", "", "gradlew a/build.gradle.kts gradle/wrapper/a.jar", "gradle.lockfile"),
        ] {
            let is_defining = matcher(&of_commands(command, setup));
            for path in defining.split(' ') {
                assert!(is_defining(path), "{command}: {path}");
            }
            for path in free.split(' ') {
                assert!(!is_defining(path), "{command}: {path}");
            }
        }
    }

    #[test]
    fn all_programs_and_many_scripts_fit_into_a_check() {
        let programs = SETTINGS.map(|it| it.0).join(" ");
        let scripts = Vec::from_iter((0..40).map(|it| format!("sh {it}.sh; ci/{it}")));
        let paths = of_commands(&scripts.join(";"), &programs);
        assert!(paths.len() <= CHECK_LISTED_MAX, "{paths:?}");
        assert!(["39.sh", "ci/39"].into_iter().all(matcher(&paths)));
    }
}
