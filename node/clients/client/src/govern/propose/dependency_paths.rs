//! The default dependency paths of a check: the files that the programs of its setup read.
//!
//! A proposed check gets these paths if the user names none. They are guessed from the words of the setup command.

use std::collections::BTreeSet;

/// Pairs of programs and the files that these programs read. Blanks separate the names in each list. A file matches in
/// every folder of the repository.
const READ_BY: [(&str, &str); 11] = [
    (
        "pip uv poetry",
        "*requirements*.txt requirements *constraints*.txt pyproject.toml setup.py setup.cfg MANIFEST.in uv.lock uv.toml poetry.lock \
         poetry.toml .python-version",
    ),
    (
        "npm pnpm yarn",
        "package.json package-lock.json npm-shrinkwrap.json .npmrc pnpm-*.yaml .pnpmfile.* yarn.lock .yarnrc* .yarn *.patch .husky",
    ),
    ("tox", "tox.ini tox.toml"),
    ("nox", "noxfile.py"),
    ("bun", "package.json bun.lock* bunfig.toml .npmrc"),
    ("bundle", "Gemfile Gemfile.lock *.gemspec .ruby-version"),
    ("cmake meson", "CMakeLists.txt *.cmake meson.build *.wrap"),
    ("cargo", "Cargo.toml Cargo.lock .cargo rust-toolchain*"),
    ("go", "go.mod go.sum go.work*"),
    ("mvn mvnw", "pom.xml .mvn mvnw"),
    ("gradle gradlew", "*.gradle *.gradle.kts gradle.* gradle gradlew buildSrc build-logic"),
];
/// Further files that an editable installation (`pip install -e`) reads for the project's description, licence and
/// version.
const METADATA: &str = "README* LICEN* COPYING* NOTICE* AUTHORS* CHANGE* HISTORY* .gitignore */__init__.py src/*/__init__.py **/*version*.py **/__about__.py";

/// Returns patterns of the files that this setup usually reads.
///
/// A setup that names no program of `READ_BY`, such as a script or `make`, could start any of them. It gets the files
/// of all these programs.
pub(super) fn of_setup(setup: &str) -> Vec<String> {
    let words = setup.split(|character: char| character.is_whitespace() || ";&|()'\"".contains(character));
    let words = Vec::from_iter(words.filter(|it| !it.is_empty()));
    // `.venv/bin/pip3` counts as `pip`.
    let mentions = |name: &str| {
        words.iter().filter_map(|word| word.rsplit('/').next()).any(|file| file.trim_end_matches('3') == name)
    };
    let names_known_program = READ_BY.iter().any(|(programs, _)| programs.split(' ').any(mentions));
    let may_start_any = !words.is_empty() && !names_known_program;
    let used = READ_BY.iter().filter(|(programs, _)| may_start_any || programs.split(' ').any(mentions));
    let mut paths = BTreeSet::from_iter(used.flat_map(|(_, files)| files.split(' ')).map(|it| format!("**/{it}")));
    let installs_editable = (mentions("pip") && mentions("-e")) || mentions("uv") || mentions("poetry");
    if installs_editable {
        paths.extend(METADATA.split(' ').map(str::to_owned));
    }
    if mentions("make") {
        paths.insert("Makefile".to_owned());
    }
    let scripts = words.iter().filter(|word| word.ends_with(".sh") || (word.starts_with("./") && word.len() > 2));
    let scripts = scripts.map(|script| script.trim_start_matches("./").to_owned());
    paths.extend(scripts.filter(|script| redlatch_link::spelling::pattern_flaw(script).is_none()));
    Vec::from_iter(paths)
}

#[cfg(test)]
mod tests {
    use redlatch_types::limits::CHECK_LISTED_MAX;

    use super::*;

    #[test]
    fn lists_the_files_of_the_programs_in_a_setup() {
        assert_eq!(of_setup(""), [""; 0]);
        assert_eq!(of_setup("go mod download"), ["**/go.mod", "**/go.sum", "**/go.work*"]);
        let has_version = |setup| of_setup(setup).contains(&"*/__init__.py".to_owned());
        assert!(has_version(".venv/bin/pip3 install -e .") && !has_version("pip install ."));
        let of_script = of_setup("./ci/install");
        assert!(["ci/install", "**/yarn.lock"].iter().all(|it| of_script.contains(&(*it).to_owned())));
        assert!(of_setup("uv npm cargo go mvn gradle make a.sh").len() <= CHECK_LISTED_MAX);
    }
}
