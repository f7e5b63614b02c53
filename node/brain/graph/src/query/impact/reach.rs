//! The looser search of `impact`: finds the users of a change by equal names alone, among the files that link to it.
//!
//! A *target* is what has changed in one file. A file that uses a name of a target is *reached* in one *hop*, and
//! becomes a target for the next hop. Unlike the module `hops`, this search needs no proof that the name means the same
//! symbol.
//! So it also finds calls on values of unknown type, but many of its matches are coincidences.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_brain_model::{CitationKind, Extraction, Lines, Symbol, SymbolKind};

use crate::error::Error;
use crate::kinds::Role;
use crate::snapshot::{FileId, Snapshot};
use crate::view::Place;
use crate::words;

/// The most hops for which references are followed.
pub(super) const HOPS: u32 = 3;

/// What has changed in one file.
pub(in crate::query) struct Target {
    /// `None` for symbols that no longer exist.
    pub(super) file: Option<FileId>,
    pub(super) names: BTreeSet<String>,
    /// Whether every user of the file is reached, also one that uses none of the names.
    pub(super) is_whole: bool,
}

/// A file that a change reaches.
pub(in crate::query) struct Reached {
    /// The use that the answer shows.
    pub(in crate::query) place: Place,
    pub(super) hops: u32,
    /// The file that the reached file uses. `None` if it uses a removed symbol.
    pub(super) through: Option<FileId>,
    /// The used name. `None` if the reached file only depends on `through` as a whole.
    pub(super) name: Option<String>,
    /// The weight of the link to `through`.
    pub(in crate::query) weight: u32,
}

impl Target {
    pub(super) fn of(snapshot: &Snapshot, place: &Place) -> Result<Target, Error> {
        let extraction = snapshot.extraction(place.file)?;
        let names: BTreeSet<String> =
            extraction.symbols.iter().filter(|it| is_inside(place, it)).map(|it| it.name.clone()).collect();
        let is_whole = place.lines.is_none() || names.is_empty() || snapshot.files()[place.file].role == Role::Document;
        Ok(Target::new(place.file, &extraction, names, is_whole))
    }

    /// Builds the target for the changed `names`, and adds the symbols of the same file that use them, directly or not.
    /// Those are needed because a private function affects other files only through its callers.
    pub(super) fn new(file: FileId, extraction: &Extraction, mut names: BTreeSet<String>, is_whole: bool) -> Target {
        if is_whole {
            names.extend(extraction.symbols.iter().map(|it| it.name.clone()));
        }
        let mut pending: Vec<String> = if is_whole { Vec::new() } else { names.iter().cloned().collect() };
        while let Some(name) = pending.pop() {
            let Ok(at) = extraction.references.binary_search_by(|it| it.name.cmp(&name)) else {
                continue;
            };
            let users = extraction.references[at].lines.iter().filter_map(|line| innermost(&extraction.symbols, *line));
            pending.extend(users.filter(|it| names.insert(it.name.clone())).map(|it| it.name.clone()));
        }
        Target { file: Some(file), names, is_whole }
    }
}

/// Whether a place includes a symbol of its file. A range of lines includes every symbol that it overlaps. A place that
/// is itself a symbol includes only the symbols that lie entirely inside it.
pub(super) fn is_inside(place: &Place, symbol: &Symbol) -> bool {
    match (place.lines, &place.name) {
        (None, _) => true,
        (Some(lines), None) => lines.overlaps(symbol.lines),
        (Some(lines), Some(_)) => lines.contains(symbol.lines.first) && lines.contains(symbol.lines.last),
    }
}

/// The smallest symbol around a line. Symbols are sorted by their first line.
fn innermost(symbols: &[Symbol], line: u32) -> Option<&Symbol> {
    let started = symbols.partition_point(|it| it.lines.first <= line);
    symbols[..started].iter().rev().find(|it| it.lines.contains(line))
}

/// The lines of a file that use or cite one of the names, each with the name.
fn uses<'a>(extraction: &'a Extraction, names: &BTreeSet<String>) -> Vec<(u32, &'a str)> {
    let mut found = Vec::new();
    for reference in extraction.references.iter().filter(|it| names.contains(&it.name)) {
        found.extend(reference.lines.iter().map(|line| (*line, reference.name.as_str())));
    }
    for citation in extraction.citations.iter().filter(|it| it.kind == CitationKind::Symbol) {
        if let Some(name) = words::identifiers(&citation.text).last()
            && names.contains(name)
        {
            found.push((citation.line, name));
        }
    }
    found
}

/// The files that may use a target, each with the weight of its link.
fn candidates(snapshot: &Snapshot, target: &Target) -> Result<Vec<(FileId, u32)>, Error> {
    match target.file {
        Some(file) => Ok(snapshot.dependants(file)?.iter().map(|it| (it.file, it.weight)).collect()),
        None => {
            let users: Vec<Vec<FileId>> = target.names.iter().map(|it| snapshot.users(it)).collect::<Result<_, _>>()?;
            // A use of a removed name is the strongest link.
            Ok(users.into_iter().flatten().map(|it| (it, u32::from(u16::MAX))).collect())
        }
    }
}

/// The files within `hops_max` references of the targets, without the targets' own files.
pub(super) fn dependants(
    snapshot: &Snapshot,
    targets: &[Target],
    hops_max: u32,
) -> Result<BTreeMap<FileId, Reached>, Error> {
    let mut reached = BTreeMap::new();
    // The names that are already followed, for each file. A file may be visited again, because a longer way can reach
    // other symbols in it.
    let mut followed = BTreeMap::<FileId, BTreeSet<String>>::new();
    for target in targets {
        followed.extend(target.file.map(|it| (it, target.names.clone())));
    }
    let mut next: Vec<Target> = Vec::new();
    for hops in 1..=hops_max {
        let frontier = std::mem::take(&mut next);
        let mut users = BTreeMap::<FileId, Vec<(&Target, u32)>>::new();
        for target in if hops == 1 { targets } else { &frontier } {
            for (file, weight) in candidates(snapshot, target)? {
                users.entry(file).or_default().push((target, weight));
            }
        }
        // The search does not continue from a test or a document, because a change to those breaks no other file.
        let continues_from =
            |file: FileId| hops < hops_max && matches!(snapshot.files()[file].role, Role::Code | Role::Generated);
        users.retain(|file, _| continues_from(*file) || !reached.contains_key(file));
        for (file, used) in users {
            let extraction = snapshot.extraction(file)?;
            let Some((first, mut target)) = visit(file, &extraction, &used, hops) else {
                continue;
            };
            reached.entry(file).or_insert(first);
            let followed_names = followed.entry(file).or_default();
            target.names.retain(|name| followed_names.insert(name.clone()));
            if continues_from(file) && !target.names.is_empty() {
                next.push(target);
            }
        }
    }
    for file in targets.iter().filter_map(|target| target.file) {
        reached.remove(&file);
    }
    Ok(reached)
}

/// Checks whether `file` uses any target in `used`, which lists each target with the weight of its link. Returns the
/// use to show in the answer, and the file's own affected symbols as a target for the next hop. Returns `None` if the
/// file is not reached.
fn visit(file: FileId, extraction: &Extraction, used: &[(&Target, u32)], hops: u32) -> Option<(Reached, Target)> {
    let mut best = None::<Reached>;
    let mut names = BTreeSet::new();
    for (target, weight) in used {
        let uses = uses(extraction, &target.names);
        if uses.is_empty() && !target.is_whole {
            continue;
        }
        let users = uses.iter().filter_map(|&(line, _)| innermost(&extraction.symbols, line));
        names.extend(users.filter(|user| user.kind != SymbolKind::Section).map(|user| user.name.clone()));
        if best.as_ref().is_some_and(|it| it.weight >= *weight) {
            continue;
        }
        // Show the use of the longest name, which is least likely a coincidence. Among those, prefer a use inside a
        // symbol to an import line.
        let shown =
            uses.iter().rev().max_by_key(|(line, name)| (name.len(), innermost(&extraction.symbols, *line).is_some()));
        let place = shown.map_or(Place::whole(file), |(line, _)| match innermost(&extraction.symbols, *line) {
            Some(symbol) => Place::of(file, symbol),
            None => Place { file, lines: Some(Lines { first: *line, last: *line }), name: None },
        });
        let name = shown.map(|&(_, name)| name.to_owned());
        best = Some(Reached { place, hops, through: target.file, name, weight: *weight });
    }
    let is_whole = false;
    Some((best?, Target::new(file, extraction, names, is_whole)))
}
