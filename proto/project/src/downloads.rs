//! Adapts commands to the sandbox. Only the setup has the network, so a tool that downloads while it tests must do
//! that earlier. And nothing can write to `/usr`, so programs go to `.venv` or `~/.local`.

use crate::command::ShellCommand;
use crate::ecosystem::{MAVEN_NO_TEST, ProjectFiles, ProjectFolder, gradle_fetch};
use crate::job::with_installed_python;
use crate::script::{Words, has_word};

/// Programs that the setup takes from Python's registry if a command starts them. They stay outside `.venv`, because
/// they would remove themselves from there.
pub(crate) const PYTHON_MANAGERS: &str = "uv poetry pdm hatch pipenv";

/// Inserts options before the arguments that a program passes on, and before redirections.
fn add_options(words: &mut Words, options: &str) {
    let at = words.iter().position(|word| word == "--" || (word.contains('>') && !word.contains(['"', '\''])));
    words.insert(at.unwrap_or(words.len()), options.to_owned());
}

/// Rewrites a command that installs. Empties the command if it is not needed.
pub(crate) fn adapt_install(words: &mut Words, files: ProjectFiles<'_>, folder: &str) {
    use_installed_programs(words, files);
    let command = ShellCommand::new(words);
    let operands = command.operands();
    let packages = operands.get(1..).unwrap_or_default();
    let package_name = |package: &str| package.split(['=', '<', '>', '@', '~']).next().unwrap_or_default().to_owned();
    let are_all = |list: &str| !packages.is_empty() && packages.iter().all(|it| has_word(list, &package_name(it)));
    match (command.program(), operands.first().copied().unwrap_or_default()) {
        ("pip" | "pipx", "install") if are_all(PYTHON_MANAGERS) => words.clear(),
        ("pip" | "uv", _) if operands.contains(&"install") => {
            words.retain(|word| !has_word("--user --system --break-system-packages", word));
            // The check must read the commit's files, and not a copy that the setup has made.
            let is_project = |word: &String| word.trim_matches(['"', '\'']).split('[').next() == Some(".");
            let is_built = |word: &&mut String| word.contains("dist/") && word.contains('*');
            words.iter_mut().filter(is_built).for_each(|it| *it = ".".to_owned());
            if let Some(at) = words.iter().position(is_project).filter(|_| !command.has("-e --editable")) {
                words.insert(at, "-e".to_owned());
            }
        }
        ("pipx", "install") => drop(words.splice(..=command.program_at, ["uv tool".to_owned()])),
        ("uv", "venv") => add_options(words, "--allow-existing"),
        ("npm", _) if are_all("corepack npm") => words.clear(),
        ("npm", _) if command.has("-g --global") => add_options(words, "--force --prefix ~/.local"),
        ("go", "install") => words.insert(0, "GOBIN=~/.local/bin".to_owned()),
        ("cargo", "install") if packages.iter().any(|package| (files.has_program)(&package_name(package))) => {
            words.clear()
        }
        ("cargo", "install") => add_options(words, "--root ~/.local"),
        // These commands would change files of the commit. The commands that build get their own downloads.
        ("go", "get" | "mod") => words.clear(),
        ("cargo", "update" | "generate-lockfile") if ProjectFolder::at(files, folder, |it| it.has("Cargo.lock")) => {
            words.clear()
        }
        _ => {}
    }
}

/// Replaces a version of a program that this machine lacks, such as `gcc-14`, by the version that it has.
pub(crate) fn installed_version(word: &str, files: ProjectFiles<'_>) -> String {
    let start = word.find('=').map_or(0, |at| at + 1);
    let name = word[start..].trim_matches(['"', '\'']);
    let plain = name.trim_end_matches(|letter: char| letter.is_ascii_digit() || ".-".contains(letter));
    match plain {
        "gcc" | "g++" | "clang" | "clang++" if !(files.has_program)(name) => format!("{}{plain}", &word[..start]),
        "python" if start == 0 && (name.contains('.') || !(files.has_program)(name)) => "python3".to_owned(),
        _ => word.to_owned(),
    }
}

pub(crate) fn use_installed_programs(words: &mut Words, files: ProjectFiles<'_>) {
    for (at, word) in words.iter_mut().enumerate() {
        if at == 0 && word == "source" {
            *word = ".".to_owned();
        } else if at == 0 || word.contains('=') {
            *word = installed_version(word, files);
        }
    }
    if words.starts_with(&["pipx".to_owned(), "run".to_owned()]) {
        words.splice(..2, ["uvx".to_owned()]);
        words.iter_mut().filter(|it| *it == "--spec").for_each(|it| *it = "--from".to_owned());
    }
}

/// Whether a variable or a plugin tells tox which environment to run.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum ToxEnvironment {
    Chosen,
    NotChosen,
}

/// Rewrites a command of the check to work offline. Returns the command that downloads what it needs.
pub(crate) fn make_offline(
    words: &mut Words,
    files: ProjectFiles<'_>,
    folder: &str,
    tox: ToxEnvironment,
) -> Option<String> {
    let command = ShellCommand::new(words);
    let read = |name: &str| ProjectFolder::at(files, folder, |it| it.text(name));
    // The command with further options, and without redirections and the arguments for the tests.
    let with_options = |words: &Words, options: &str| {
        let mut words = words.clone();
        add_options(&mut words, options);
        words.split_inclusive(|it| it == options).next().map(|it| it.join(" "))
    };
    match command.program() {
        "tox" => {
            words.iter_mut().skip(command.program_at).for_each(|word| *word = with_installed_python(word, files));
            let is_chosen = tox == ToxEnvironment::Chosen
                || command.arguments().any(|argument| argument.starts_with("-e") || has_word("-f -m", argument));
            if !is_chosen {
                add_options(words, "-e py");
            }
            // The check should read the commit's files, unless its tests name the folder of the installed copy.
            if !read("tox.ini").replace('_', "").contains("sitepackagesdir") {
                add_options(words, "--develop");
            }
            let download = with_options(words, "--notest");
            add_options(words, "--skip-pkg-install");
            if read("tox.ini").contains("recreate") {
                add_options(words, "-x testenv.recreate=false");
            }
            download
        }
        "nox" => {
            add_options(words, "--no-error-on-missing-interpreters");
            let download = with_options(words, "--install-only");
            add_options(words, "-R");
            download
        }
        "mvn" | "mvnw" => {
            let download = with_options(words, &format!("-q {MAVEN_NO_TEST}"));
            add_options(words, "-o");
            download
        }
        "gradle" | "gradlew" => {
            add_options(words, "--offline");
            Some(gradle_fetch(&format!("{} --no-daemon", words[command.program_at])))
        }
        "cargo" => {
            words.retain(|it| !it.starts_with('+'));
            let manifest = command.value_of("--manifest-path").filter(|it| !it.contains([' ', '$']));
            let is_in_project = files.paths.iter().any(|path| {
                path.strip_suffix("Cargo.toml").is_some_and(|project| format!("{folder}/").starts_with(project))
            });
            manifest
                .map(|path| format!("cargo fetch --manifest-path {path}"))
                .or(is_in_project.then(|| "cargo fetch".to_owned()))
        }
        "go" | "gotestsum" if !read("go.mod").is_empty() || !read("go.work").is_empty() => {
            Some("go mod download".to_owned())
        }
        "cmake" if !command.has("--build -E") && read("CMakeLists.txt").contains("FetchContent") => {
            Some(words.join(" "))
        }
        "meson" if command.has("setup") && ProjectFolder::at(files, folder, |it| it.has_folder(&["subprojects"])) => {
            Some("meson subprojects download".to_owned())
        }
        "hatch" if command.has("test") => Some("hatch test --collect-only -q".to_owned()),
        "hatch" => {
            let environment =
                words.get(command.program_at + 2).and_then(|it| it.split_once(':')).map_or("default", |it| it.0);
            Some(format!("hatch run {environment}:true"))
        }
        _ => download_of_launcher(words, &read("package.json")),
    }
}

/// The command with which `npx`, `uvx` or `uv run` gets the program that it starts. `package` is the text of the
/// project's `package.json`.
fn download_of_launcher(words: &Words, package: &str) -> Option<String> {
    let command = ShellCommand::new(words);
    match command.first_program() {
        // The program `tsc` comes from a package with another name.
        "npx" if !package.contains(command.program()) && command.program() != "tsc" => {
            Some(format!("npm install --no-save {}", words[command.program_at]))
        }
        "uvx" => Some(format!("{} --help >/dev/null", words[..=command.program_at].join(" "))),
        "uv" if command.program_at > 0 => {
            // Keep only the options of uv. A second launcher, such as `python -m`, may follow them.
            let uv_words = words[..command.program_at].iter().take_while(|word| !has_word("coverage bash sh -m", word));
            let uv_words = Vec::from_iter(uv_words.cloned()).join(" ");
            Some(format!("{} true", uv_words.trim_end_matches(" python3").trim_end_matches(" python")))
        }
        _ => None,
    }
}
