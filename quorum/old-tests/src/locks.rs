//! Compares two versions of a package manager's lock file. Another version of a known package is harmless. But persons
//! must see a new package, a package from another source, and a changed test tool.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::manifests::{is_test_tool, parse_document};
use crate::syntax::is_among;

/// One locked package.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct LockedPackage {
    name: String,
    /// Where the package comes from, without its version. The text is only compared, and has no fixed format.
    source: String,
    version: String,
}

/// Returns the name of the manifest that belongs to a lock file of this name. `None` if it is no known lock file.
pub(crate) fn manifest_of(name: &str) -> Option<&'static str> {
    match name {
        "Cargo.lock" => Some("Cargo.toml"),
        "go.sum" => Some("go.mod"),
        "uv.lock" | "poetry.lock" | "pdm.lock" => Some("pyproject.toml"),
        "package-lock.json" | "npm-shrinkwrap.json" | "yarn.lock" | "pnpm-lock.yaml" | "bun.lock" | "bun.lockb" => {
            Some("package.json")
        }
        _ => None,
    }
}

/// Lists the reasons why persons must see the change. Each reason is the end of a sentence that begins with the path.
pub(crate) fn objections(name: &str, old: &str, new: &str) -> Vec<String> {
    let (Some(old), Some(new)) = (packages(name, old), packages(name, new)) else {
        return vec!["has changed, and its format is not understood".to_owned()];
    };
    let names = BTreeSet::from_iter(old.iter().map(|it| &it.name));
    let sources = BTreeSet::from_iter(old.iter().map(|package| (&package.name, &package.source)));
    let found = new.difference(&old).filter_map(|LockedPackage { name, source, .. }| {
        if !names.contains(name) {
            Some(format!("adds the package {name}"))
        } else if !sources.contains(&(name, source)) {
            Some(format!("gives {name} another source or an install script"))
        } else {
            is_test_tool(name).then(|| format!("changes the test tool {name}"))
        }
    });
    Vec::from_iter(BTreeSet::from_iter(found))
}

/// Reads the packages of the lock file with this name. `None` if its format is not understood.
fn packages(name: &str, text: &str) -> Option<BTreeSet<LockedPackage>> {
    match name {
        "go.sum" | "go.work.sum" => Some(text.lines().filter_map(go_package).collect()),
        _ if name == "Gemfile.lock" || name.ends_with(".gemfile.lock") => Some(bundler_packages(text)),
        "Pipfile.lock" => pipenv_packages(&parse_document(".json", text)?),
        "composer.lock" => composer_packages(&parse_document(".json", text)?),
        "yarn.lock" => Some(yarn_packages(text)),
        "pnpm-lock.yaml" => Some(pnpm_packages(text).into_iter().chain(local_pnpm_packages(text)).collect()),
        "bun.lock" | "bun.lockb" => None,
        _ if name.ends_with(".json") => Some(
            parse_document(name, text)?["packages"]
                .as_object()?
                .iter()
                .map(|(folder, entry)| npm_package(folder, entry))
                .collect(),
        ),
        _ => Some(parse_document(name, text)?["package"].as_array()?.iter().map(toml_package).collect()),
    }
}

fn go_package(line: &str) -> Option<LockedPackage> {
    let mut words = line.split_whitespace().map(str::to_owned);
    Some(LockedPackage { name: words.next()?, version: words.next()?, source: String::new() })
}

/// Reads a `Gemfile.lock`. A section such as `GEM` or `GIT` names its source in lines with two spaces, and its gems in
/// lines with four.
fn bundler_packages(text: &str) -> BTreeSet<LockedPackage> {
    let mut all = BTreeSet::new();
    let mut source = String::new();
    for line in text.lines() {
        match line.len() - line.trim_start().len() {
            0 => line.clone_into(&mut source),
            2 if line.contains(':') => {
                source.push_str(line);
                // A source counts even without a gem, and also after its gems.
                all.insert(LockedPackage { name: "source".to_owned(), source: source.clone(), version: String::new() });
            }
            4 => {
                let (name, version) = line.trim().split_once(' ').unwrap_or((line.trim(), ""));
                all.insert(LockedPackage {
                    name: name.to_owned(),
                    source: source.clone(),
                    version: version.to_owned(),
                });
            }
            _ => {}
        }
    }
    all
}

/// Reads a `Pipfile.lock`. Each table except `_meta` lists packages.
fn pipenv_packages(lock: &Value) -> Option<BTreeSet<LockedPackage>> {
    let tables = lock.as_object()?.iter().filter(|(key, _)| *key != "_meta").filter_map(|(_, table)| table.as_object());
    let package = |(name, entry): (&String, &Value)| {
        let origin = ["index", "git", "hg", "svn", "bzr", "ref", "file", "path"].map(|it| entry[it].to_string());
        let source = format!("{origin:?} {}", lock["_meta"]["sources"]);
        LockedPackage { name: name.clone(), source, version: text(&entry["version"]) }
    };
    Some(tables.flatten().map(package).collect())
}

/// Reads a `composer.lock`. The address of an archive ends with its commit, which changes with the version.
fn composer_packages(lock: &Value) -> Option<BTreeSet<LockedPackage>> {
    let entries = lock["packages"].as_array()?.iter().chain(lock["packages-dev"].as_array().into_iter().flatten());
    let package = |entry: &Value| {
        let address = text(&entry["dist"]["url"]);
        let archive = address.trim_end_matches(|it: char| it.is_ascii_hexdigit());
        let source = format!("{} {archive} {}", entry["source"]["url"], entry["type"]);
        LockedPackage { name: text(&entry["name"]), source, version: text(&entry["version"]) }
    };
    Some(entries.map(package).collect())
}

fn toml_package(entry: &Value) -> LockedPackage {
    let files =
        ["wheels", "files"].into_iter().filter_map(|it| entry[it].as_array()).flatten().chain([&entry["sdist"]]);
    let hosts = BTreeSet::from_iter(files.filter_map(|file| file["url"].as_str()?.split('/').nth(2)));
    // PDM has no table `source`, and uses the other four keys instead.
    let origin = ["source", "git", "revision", "url", "path"].map(|it| entry[it].to_string());
    LockedPackage {
        name: text(&entry["name"]),
        source: format!("{origin:?} {hosts:?}"),
        version: text(&entry["version"]),
    }
}

fn npm_package(folder: &str, entry: &Value) -> LockedPackage {
    let address = without_file(entry["resolved"].as_str().unwrap_or_default());
    LockedPackage {
        name: folder.rsplit("node_modules/").next().unwrap_or(folder).to_owned(),
        // For an alias, `name` is the real package, which differs from the name of the folder.
        source: format!("{address} {} {}", entry["name"], entry["hasInstallScript"]),
        version: text(&entry["version"]),
    }
}

/// Reads a `yarn.lock`. An entry begins with a line of version ranges, such as `"a@^1", "a@^1.2":`. Its other lines are
/// indented.
fn yarn_packages(text: &str) -> BTreeSet<LockedPackage> {
    let mut all: Vec<LockedPackage> = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (key, value) = line.trim().split_once(' ').unwrap_or_default();
        let value = value.trim_matches('"');
        match all.last_mut() {
            _ if !line.starts_with(' ') => {
                let name = split_name(line.trim_start_matches('"')).name;
                all.push(LockedPackage { name: name.to_owned(), ..LockedPackage::default() });
            }
            // A deeper line is in a nested table, such as `dependencies`.
            Some(_) if line.starts_with("   ") => {}
            Some(last) if key.trim_end_matches(':') == "version" => last.version = value.to_owned(),
            Some(last) if key == "resolved" => last.source = without_file(value).to_owned(),
            Some(last) if key == "resolution:" => last.source = value.replace(&last.version, ""),
            _ => {}
        }
    }
    BTreeSet::from_iter(all)
}

/// Reads the section `packages:` of a `pnpm-lock.yaml`. An entry begins with the package's name and version. Only a
/// package from outside the registry has an address.
fn pnpm_packages(text: &str) -> BTreeSet<LockedPackage> {
    let section = text.lines().skip_while(|it| *it != "packages:").skip(1);
    let mut all: Vec<LockedPackage> = Vec::new();
    for line in section.take_while(|line| line.is_empty() || line.starts_with(' ')).filter(|it| !it.is_empty()) {
        if !line.starts_with("   ") {
            let NameAndVersion { name, version } =
                split_name(line.trim().trim_start_matches(['\'', '/']).trim_end_matches([':', '\'']));
            let source = if version.starts_with(|it: char| it.is_ascii_digit()) { "" } else { version };
            // Before pnpm 9, the versions of a package's peers follow in brackets. Ignore the brackets, unless they
            // name a patch.
            let without_peers = version.split('(').next().filter(|_| !version.contains("patch_hash"));
            let version = without_peers.unwrap_or(version);
            all.push(LockedPackage { name: name.to_owned(), source: source.to_owned(), version: version.to_owned() });
        } else if let (Some(last), Some(at)) = (all.last_mut(), line.find("tarball:").or(line.find("repo:"))) {
            last.source.push_str(without_file(&line[at..]));
        }
    }
    BTreeSet::from_iter(all)
}

/// Reads the dependencies on local files in a `pnpm-lock.yaml`, such as `a: link:../a`. They can be in any section.
fn local_pnpm_packages(text: &str) -> Vec<LockedPackage> {
    let is_local = |word: &str| word.starts_with("link:") || word.starts_with("file:");
    let mut all = Vec::new();
    let mut parent = "";
    for line in text.lines().map(str::trim) {
        let Some((key, value)) = line.split_once(": ") else {
            parent = line.trim_end_matches(':');
            continue;
        };
        if value.split([' ', '\'', '"', '@']).any(is_local) {
            let name = if is_among(key, "specifier version") { parent } else { key }.trim_matches('\'');
            all.push(LockedPackage { name: name.to_owned(), source: value.to_owned(), version: String::new() });
        }
    }
    all
}

struct NameAndVersion<'a> {
    name: &'a str,
    version: &'a str,
}

/// Splits `name@version`. A leading `@` is not the separator, because it begins a scoped name such as `@types/node`.
fn split_name(text: &str) -> NameAndVersion<'_> {
    let at = text.match_indices('@').map(|(at, _)| at).find(|it| *it > 0);
    let (name, version) = at.map_or((text, ""), |at| (&text[..at], &text[at + 1..]));
    NameAndVersion { name, version }
}

/// Cuts the file name, which contains the version, off an npm registry's address `…/name/-/name-1.0.0.tgz`. Any other
/// address stays whole. So does an address whose file name has `..` or `%`, because it could lead to another package.
fn without_file(address: &str) -> &str {
    address
        .split_once("/-/")
        .filter(|(_, file)| !file.contains("..") && !file.contains('%'))
        .map_or(address, |(package, _)| package)
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
