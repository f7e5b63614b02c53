//! Compares two versions of one of pip's requirements or constraints files.

use std::collections::{BTreeMap, BTreeSet};

use crate::syntax::is_among;
use crate::versions::{has_plain_lines, is_raised, is_version};
use crate::{manifests, paths};

/// One line that names a package.
#[derive(PartialEq, Eq)]
struct PipRequirement {
    /// With its extras, because they bring further packages.
    name: String,
    version: String,
    marker: String,
    hashes: Vec<String>,
}

/// Whether a file is named like `requirements-dev.txt`, `constraints.txt` or `requirements/test.in`.
pub(crate) fn is_known(path: &str) -> bool {
    let path = path.to_lowercase();
    let stem = paths::file_stem(&path);
    let extension = paths::extension_of(&path);
    let is_named = stem.contains("requirements") || stem.contains("constraints");
    is_among(extension, "txt in pip") && (is_named || path.split('/').any(|it| it == "requirements"))
}

/// Lists the reasons why persons must see the change. Each reason is the end of a sentence that begins with the path.
pub(crate) fn objections(old: &str, new: &str) -> Vec<String> {
    let (Some(old), Some(new)) = (read(old), read(new)) else {
        return vec!["has changed, and its format is not understood".to_owned()];
    };
    let mut found = Vec::new();
    // The removal of an option counts too: without `--index-url`, pip asks the public index.
    if old.options != new.options {
        found.push("changes an option or a source".to_owned());
    }
    let mut known: BTreeMap<&str, Vec<&PipRequirement>> = BTreeMap::new();
    for requirement in &old.requirements {
        known.entry(&requirement.name).or_default().push(requirement);
    }
    let objection = |requirement: &PipRequirement| match known.get(requirement.name.as_str()) {
        None => Some(format!("adds the package {}", requirement.name)),
        Some(old) if old.iter().any(|old| old.allows(requirement)) => None,
        Some(_) => Some(format!("changes {} other than to a higher version", requirement.name)),
    };
    found.extend(BTreeSet::from_iter(new.requirements.iter().filter_map(objection)));
    found
}

impl PipRequirement {
    fn allows(&self, new: &PipRequirement) -> bool {
        // A first lower bound selects no other version.
        let is_first_bound = self.version.is_empty() && is_raised(">=0", &new.version);
        let is_higher = self.version != new.version && (is_first_bound || is_raised(&self.version, &new.version));
        self == new || (is_higher && self.marker == new.marker && self.hashes.is_empty() == new.hashes.is_empty())
    }
}

struct RequirementsFile {
    /// The lines that are more than a name with versions, such as options and addresses.
    options: Vec<String>,
    requirements: Vec<PipRequirement>,
}

fn read(text: &str) -> Option<RequirementsFile> {
    // pip decodes the file as such a comment says.
    if !has_plain_lines(text) || text.lines().take(2).any(|line| line.contains("coding:") || line.contains("coding=")) {
        return None;
    }
    let mut options = Vec::new();
    let mut requirements = Vec::new();
    // A backslash does not continue a line that is only a comment, and such a line ends a continued one.
    let lines = text.lines().map(|line| if line.trim_start().starts_with('#') { "" } else { line });
    for line in Vec::from_iter(lines).join("\n").replace("\\\n", "").lines() {
        let words = line.split_whitespace().take_while(|it| !it.starts_with('#'));
        let (hashes, words): (Vec<&str>, Vec<&str>) = words.partition(|it| it.starts_with("--hash="));
        let line = words.join(" ");
        let manifests::RequirementParts { name, version, marker } = manifests::requirement(&line);
        let is_plain = name.starts_with(|it: char| it.is_ascii_alphanumeric())
            && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-[],".contains(letter))
            && (version.is_empty() || is_version(version))
            && !marker.contains(" -");
        if is_plain {
            requirements.push(PipRequirement {
                name: name.to_lowercase().replace(['_', '.'], "-"),
                version: version.replace(' ', ""),
                marker: marker.trim().to_owned(),
                hashes: hashes.into_iter().map(str::to_owned).collect(),
            });
        } else if !line.is_empty() || !hashes.is_empty() {
            options.push([words, hashes].concat().join(" "));
        }
    }
    Some(RequirementsFile { options, requirements })
}
