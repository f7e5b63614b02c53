//! The looser search of `impact`: finds the users of a change by equal names alone, among the files that link to it.
//!
//! Unlike the module `confirmed_uses`, this search needs no proof that the name means the same symbol. So it also finds calls on
//! values of unknown type, but many of its matches are coincidences.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_brain_model::{CitationKind, Extraction, Lines, Symbol, SymbolKind};

use crate::error::Error;
use crate::kinds::FileRole;
use crate::snapshot::{FileId, Snapshot};
use crate::view::CodeLocation;
use crate::words;

/// References are followed through at most this many files. A direct user is one hop away.
pub(super) const HOPS_MAX: u32 = 3;

/// What has changed in one file.
pub(in crate::query) struct ImpactTarget {
    /// `None` for symbols that no longer exist.
    pub(super) file: Option<FileId>,
    pub(super) names: BTreeSet<String>,
    /// Whether every user of the file is reached, also one that uses none of the names.
    pub(super) is_whole: bool,
}

/// A file that a change reaches.
pub(in crate::query) struct ReachedFile {
    /// The use that the answer shows.
    pub(in crate::query) location: CodeLocation,
    pub(super) hops: u32,
    /// The file that the reached file uses. `None` if it uses a removed symbol.
    pub(super) through: Option<FileId>,
    /// The used name. `None` if the reached file only depends on `through` as a whole.
    pub(super) name: Option<String>,
    /// The weight of the link to `through`.
    pub(in crate::query) weight: u32,
}

impl ImpactTarget {
    pub(super) fn of(snapshot: &Snapshot, location: &CodeLocation) -> Result<ImpactTarget, Error> {
        let extraction = snapshot.extraction(location.file)?;
        let names: BTreeSet<String> =
            extraction.symbols.iter().filter(|it| is_inside(location, it)).map(|it| it.name.clone()).collect();
        let is_whole =
            location.lines.is_none() || names.is_empty() || snapshot.files()[location.file].role == FileRole::Document;
        Ok(ImpactTarget::new(location.file, &extraction, names, is_whole))
    }

    /// Builds the target for the changed `names`, and adds the symbols of the same file that use them, directly or not.
    /// Those are needed because a private function affects other files only through its callers.
    pub(super) fn new(
        file: FileId,
        extraction: &Extraction,
        mut names: BTreeSet<String>,
        is_whole: bool,
    ) -> ImpactTarget {
        if is_whole {
            names.extend(extraction.symbols.iter().map(|it| it.name.clone()));
        }
        let mut pending: Vec<String> = if is_whole { Vec::new() } else { names.iter().cloned().collect() };
        while let Some(name) = pending.pop() {
            let Ok(at) = extraction.references.binary_search_by(|it| it.name.cmp(&name)) else {
                continue;
            };
            let users = extraction.references[at].lines.iter().filter_map(|line| innermost(&extraction.symbols, *line));
            for user in users {
                if names.insert(user.name.clone()) {
                    pending.push(user.name.clone());
                }
            }
        }
        ImpactTarget { file: Some(file), names, is_whole }
    }
}

/// A range of lines includes every symbol that it overlaps. A location that is itself a symbol includes only the
/// symbols that lie entirely inside it.
pub(super) fn is_inside(location: &CodeLocation, symbol: &Symbol) -> bool {
    match (location.lines, &location.name) {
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

struct NameMention<'a> {
    name: &'a str,
    line: u32,
}

/// Where a file uses or cites one of the names.
fn mentions<'a>(extraction: &'a Extraction, names: &BTreeSet<String>) -> Vec<NameMention<'a>> {
    let mut found = Vec::new();
    for reference in extraction.references.iter().filter(|it| names.contains(&it.name)) {
        found.extend(reference.lines.iter().map(|line| NameMention { name: &reference.name, line: *line }));
    }
    for citation in extraction.citations.iter().filter(|it| it.kind == CitationKind::Symbol) {
        if let Some(name) = words::identifiers(&citation.text).last()
            && names.contains(name)
        {
            found.push(NameMention { name, line: citation.line });
        }
    }
    found
}

/// A link from a file to a target that it may use.
struct TargetLink<'a> {
    user: FileId,
    target: &'a ImpactTarget,
    weight: u32,
}

fn links_to<'a>(snapshot: &Snapshot, target: &'a ImpactTarget) -> Result<Vec<TargetLink<'a>>, Error> {
    match target.file {
        Some(file) => {
            let links = snapshot.dependants(file)?;
            Ok(links.iter().map(|link| TargetLink { user: link.file, target, weight: link.weight }).collect())
        }
        None => {
            let users: Vec<Vec<FileId>> = target.names.iter().map(|it| snapshot.users(it)).collect::<Result<_, _>>()?;
            // A use of a removed name is the strongest link.
            let weight = u32::from(u16::MAX);
            Ok(users.into_iter().flatten().map(|user| TargetLink { user, target, weight }).collect())
        }
    }
}

/// The files within `hops_max` references of the targets, without the targets' own files.
pub(super) fn dependants(
    snapshot: &Snapshot,
    targets: &[ImpactTarget],
    hops_max: u32,
) -> Result<BTreeMap<FileId, ReachedFile>, Error> {
    let mut reached = BTreeMap::new();
    // The names that are already followed, for each file. A file may be visited again, because a longer way can reach
    // other symbols in it.
    let mut followed = BTreeMap::<FileId, BTreeSet<String>>::new();
    for target in targets {
        followed.extend(target.file.map(|it| (it, target.names.clone())));
    }
    let mut next: Vec<ImpactTarget> = Vec::new();
    for hops in 1..=hops_max {
        let frontier = std::mem::take(&mut next);
        let mut users = BTreeMap::<FileId, Vec<TargetLink<'_>>>::new();
        for target in if hops == 1 { targets } else { &frontier } {
            for link in links_to(snapshot, target)? {
                users.entry(link.user).or_default().push(link);
            }
        }
        // The search does not continue from a test or a document, because a change to those breaks no other file.
        let continues_from = |file: FileId| {
            hops < hops_max && matches!(snapshot.files()[file].role, FileRole::Code | FileRole::Generated)
        };
        users.retain(|file, _| continues_from(*file) || !reached.contains_key(file));
        for (file, links) in users {
            let extraction = snapshot.extraction(file)?;
            let Some(NameMatch { shown, next_target: mut target }) = find_uses(file, &extraction, &links, hops) else {
                continue;
            };
            reached.entry(file).or_insert(shown);
            let followed_names = followed.entry(file).or_default();
            target.names.retain(|name| !followed_names.contains(name));
            followed_names.extend(target.names.iter().cloned());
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

/// How a file uses the names of targets.
struct NameMatch {
    shown: ReachedFile,
    /// The file's own affected symbols, for the next hop.
    next_target: ImpactTarget,
}

/// Returns `None` unless `file` uses one of the targets that it links to.
fn find_uses(file: FileId, extraction: &Extraction, links: &[TargetLink<'_>], hops: u32) -> Option<NameMatch> {
    let mut best = None::<ReachedFile>;
    let mut names = BTreeSet::new();
    for TargetLink { target, weight, .. } in links {
        let uses = mentions(extraction, &target.names);
        if uses.is_empty() && !target.is_whole {
            continue;
        }
        let users = uses.iter().filter_map(|used| innermost(&extraction.symbols, used.line));
        names.extend(users.filter(|user| user.kind != SymbolKind::Section).map(|user| user.name.clone()));
        if best.as_ref().is_some_and(|it| it.weight >= *weight) {
            continue;
        }
        // Show the use of the longest name, which is least likely a coincidence. Among those, prefer a use inside a
        // symbol to an import line.
        let shown =
            uses.iter().rev().max_by_key(|used| (used.name.len(), innermost(&extraction.symbols, used.line).is_some()));
        let location =
            shown.map_or(CodeLocation::whole(file), |used| match innermost(&extraction.symbols, used.line) {
                Some(symbol) => CodeLocation::of(file, symbol),
                None => CodeLocation { file, lines: Some(Lines { first: used.line, last: used.line }), name: None },
            });
        let name = shown.map(|it| it.name.to_owned());
        best = Some(ReachedFile { location, hops, through: target.file, name, weight: *weight });
    }
    let is_whole = false;
    Some(NameMatch { shown: best?, next_target: ImpactTarget::new(file, extraction, names, is_whole) })
}
