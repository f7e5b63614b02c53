//! Adapts commands to the sandbox. Only the setup has the network, so a tool that downloads while it tests must do
//! that earlier. And nothing can write to `/usr`, so programs go to `.venv` or `~/.local`.

use crate::command::Command;
use crate::ecosystem::{Files, Folder, MAVEN_NO_TEST, gradle_fetch};
use crate::job::with_own_python;
use crate::script::{Words, has_word};

/// Programs that the setup takes from Python's registry if a command starts them. They stay outside `.venv`, because
/// they would remove themselves from there.
pub(crate) const PYTHON_MANAGERS: &str = "uv poetry pdm hatch pipenv";

/// Inserts options before the arguments that a program passes on, and before redirections.
fn add(words: &mut Words, options: &str) {
    let at = words.iter().position(|it| it == "--" || (it.contains('>') && !it.contains(['"', '\''])));
    words.insert(at.unwrap_or(words.len()), options.to_owned());
}

/// Rewrites a command that installs. Empties the command if it is not needed.
pub(crate) fn adapt_install(words: &mut Words, files: Files<'_>, folder: &str) {
    use_own_programs(words, files);
    let command = Command::new(words);
    let operands = command.operands();
    let packages = operands.get(1..).unwrap_or_default();
    let package_name = |it: &str| it.split(['=', '<', '>', '@', '~']).next().unwrap_or_default().to_owned();
    let are_all = |list: &str| !packages.is_empty() && packages.iter().all(|it| has_word(list, &package_name(it)));
    match (command.program(), operands.first().copied().unwrap_or_default()) {
        ("pip" | "pipx", "install") if are_all(PYTHON_MANAGERS) => words.clear(),
        ("pip" | "uv", _) if operands.contains(&"install") => {
            words.retain(|it| !has_word("--user --system --break-system-packages", it));
            // The check must read the commit's files, and not a copy that the setup has made.
            let is_project = |it: &String| it.trim_matches(['"', '\'']).split('[').next() == Some(".");
            let is_built = |it: &&mut String| it.contains("dist/") && it.contains('*');
            words.iter_mut().filter(is_built).for_each(|it| *it = ".".to_owned());
            if let Some(at) = words.iter().position(is_project).filter(|_| !command.has("-e --editable")) {
                words.insert(at, "-e".to_owned());
            }
        }
        ("pipx", "install") => drop(words.splice(..=command.at, ["uv tool".to_owned()])),
        ("uv", "venv") => add(words, "--allow-existing"),
        ("npm", _) if are_all("corepack npm") => words.clear(),
        ("npm", _) if command.has("-g --global") => add(words, "--force --prefix ~/.local"),
        ("go", "install") => words.insert(0, "GOBIN=~/.local/bin".to_owned()),
        ("cargo", "install") if packages.iter().any(|it| (files.has_program)(&package_name(it))) => words.clear(),
        ("cargo", "install") => add(words, "--root ~/.local"),
        // These commands would change files of the commit. The commands that build get their own downloads.
        ("go", "get" | "mod") => words.clear(),
        ("cargo", "update" | "generate-lockfile") if Folder::at(files, folder, |it| it.has("Cargo.lock")) => {
            words.clear()
        }
        _ => {}
    }
}

/// Replaces a version of a program that this machine lacks, such as `gcc-14`, by the version that it has.
pub(crate) fn own_version(word: &str, files: Files<'_>) -> String {
    let start = word.find('=').map_or(0, |at| at + 1);
    let name = word[start..].trim_matches(['"', '\'']);
    let plain = name.trim_end_matches(|it: char| it.is_ascii_digit() || ".-".contains(it));
    match plain {
        "gcc" | "g++" | "clang" | "clang++" if !(files.has_program)(name) => format!("{}{plain}", &word[..start]),
        "python" if start == 0 && (name.contains('.') || !(files.has_program)(name)) => "python3".to_owned(),
        _ => word.to_owned(),
    }
}

pub(crate) fn use_own_programs(words: &mut Words, files: Files<'_>) {
    for (at, word) in words.iter_mut().enumerate() {
        if at == 0 && word == "source" {
            *word = ".".to_owned();
        } else if at == 0 || word.contains('=') {
            *word = own_version(word, files);
        }
    }
    if words.starts_with(&["pipx".to_owned(), "run".to_owned()]) {
        words.splice(..2, ["uvx".to_owned()]);
        words.iter_mut().filter(|it| *it == "--spec").for_each(|it| *it = "--from".to_owned());
    }
}

/// Rewrites a command of the check to work offline. Returns the command that downloads what it needs.
/// `chooses_environment` says that a variable or a plugin tells tox which environment to run.
pub(crate) fn split(words: &mut Words, files: Files<'_>, folder: &str, chooses_environment: bool) -> Option<String> {
    let command = Command::new(words);
    let read = |name: &str| Folder::at(files, folder, |it| it.text(name));
    // The command with further options, and without redirections and the arguments for the tests.
    let with = |words: &Words, options: &str| {
        let mut words = words.clone();
        add(&mut words, options);
        words.split_inclusive(|it| it == options).next().map(|it| it.join(" "))
    };
    match command.program() {
        "tox" => {
            words.iter_mut().skip(command.at).for_each(|it| *it = with_own_python(it, files));
            let is_chosen =
                chooses_environment || command.arguments().any(|it| it.starts_with("-e") || has_word("-f -m", it));
            if !is_chosen {
                add(words, "-e py");
            }
            // The check should read the commit's files, unless its tests name the folder of the installed copy.
            if !read("tox.ini").replace('_', "").contains("sitepackagesdir") {
                add(words, "--develop");
            }
            let download = with(words, "--notest");
            add(words, "--skip-pkg-install");
            if read("tox.ini").contains("recreate") {
                add(words, "-x testenv.recreate=false");
            }
            download
        }
        "nox" => {
            add(words, "--no-error-on-missing-interpreters");
            let download = with(words, "--install-only");
            add(words, "-R");
            download
        }
        "mvn" | "mvnw" => {
            let download = with(words, &format!("-q {MAVEN_NO_TEST}"));
            add(words, "-o");
            download
        }
        "gradle" | "gradlew" => {
            add(words, "--offline");
            Some(gradle_fetch(&format!("{} --no-daemon", words[command.at])))
        }
        "cargo" => {
            words.retain(|it| !it.starts_with('+'));
            let manifest = command.value_of("--manifest-path").filter(|it| !it.contains([' ', '$']));
            let is_in_project = files
                .paths
                .iter()
                .any(|it| it.strip_suffix("Cargo.toml").is_some_and(|it| format!("{folder}/").starts_with(it)));
            manifest
                .map(|it| format!("cargo fetch --manifest-path {it}"))
                .or(is_in_project.then(|| "cargo fetch".to_owned()))
        }
        "go" | "gotestsum" if !read("go.mod").is_empty() || !read("go.work").is_empty() => {
            Some("go mod download".to_owned())
        }
        "cmake" if !command.has("--build -E") && read("CMakeLists.txt").contains("FetchContent") => {
            Some(words.join(" "))
        }
        "meson" if command.has("setup") && Folder::at(files, folder, |it| it.has_folder(&["subprojects"])) => {
            Some("meson subprojects download".to_owned())
        }
        "hatch" if command.has("test") => Some("hatch test --collect-only -q".to_owned()),
        "hatch" => {
            let environment = words.get(command.at + 2).and_then(|it| it.split_once(':')).map_or("default", |it| it.0);
            Some(format!("hatch run {environment}:true"))
        }
        _ => download_of_launcher(words, &read("package.json")),
    }
}

/// The command with which `npx`, `uvx` or `uv run` gets the program that it starts. `package` is the text of the
/// project's `package.json`.
fn download_of_launcher(words: &Words, package: &str) -> Option<String> {
    let command = Command::new(words);
    match command.first() {
        // The program `tsc` comes from a package with another name.
        "npx" if !package.contains(command.program()) && command.program() != "tsc" => {
            Some(format!("npm install --no-save {}", words[command.at]))
        }
        "uvx" => Some(format!("{} --help >/dev/null", words[..=command.at].join(" "))),
        "uv" if command.at > 0 => {
            // Keep only the options of uv. A second launcher, such as `python -m`, may follow them.
            let own = words[..command.at].iter().take_while(|it| !has_word("coverage bash sh -m", it));
            let own = Vec::from_iter(own.cloned()).join(" ");
            Some(format!("{} true", own.trim_end_matches(" python3").trim_end_matches(" python")))
        }
        _ => None,
    }
}
