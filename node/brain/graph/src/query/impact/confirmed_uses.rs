//! The main search of `impact`: walks from the changed symbols to the symbols that use them, then to their users, and
//! so on.
//!
//! The walk follows a use only if [`ParsedSource`] finds more evidence for it than an equal name.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use redlatch_brain_model::{Extraction, Lines, Symbol};

use super::name_matches::{HOPS_MAX, ReachedFile};
use super::source::ParsedSource;
use crate::error::Error;
use crate::kinds::{self, FileRole, Language};
use crate::snapshot::{FileId, FileLink};
use crate::view::{CodeLocation, View};
use crate::xray::crate_name;

/// The walk stops at a file that leads to more new files than this. Beyond such a hub, it would reach most of the
/// program.
pub(super) const USERS_MAX: usize = 5;

/// What has happened to the [`AffectedSymbols`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum ChangeExtent {
    Changed,
    Removed,
    /// Anything in the file may have changed, so an import of the file is a use.
    WholeFile,
}

/// Symbols of one file whose users are reached.
struct AffectedSymbols {
    source: Rc<ParsedSource>,
    /// Indices into the symbols of `source`.
    symbols: BTreeSet<usize>,
    extent: ChangeExtent,
}

/// The result of a walk.
pub(super) struct ConfirmedUsers {
    /// The source files within [`HOPS_MAX`] of the start.
    pub(super) reached: BTreeMap<FileId, ReachedFile>,
    /// The files at which the walk stopped, because they have more than [`USERS_MAX`] new users.
    pub(super) hubs: BTreeSet<FileId>,
}

/// A file that uses [`AffectedSymbols`].
struct UsingFile {
    reached: ReachedFile,
    /// The indices of its own symbols that contain a use.
    symbols: Vec<usize>,
}

/// A walk from the changed symbols to their users.
pub(super) struct ConfirmedUseWalk<'a> {
    view: View<'a>,
    sources: BTreeMap<FileId, Rc<ParsedSource>>,
    /// The name of each Rust crate, by its manifest.
    crates: BTreeMap<FileId, String>,
    /// The file and index of each symbol that the walk has already taken up.
    followed: BTreeSet<(FileId, usize)>,
    /// The symbols whose users the next hop looks for.
    next: Vec<AffectedSymbols>,
}

impl<'a> ConfirmedUseWalk<'a> {
    pub(super) fn new(view: View<'a>) -> ConfirmedUseWalk<'a> {
        ConfirmedUseWalk {
            view,
            sources: BTreeMap::new(),
            crates: BTreeMap::new(),
            followed: BTreeSet::new(),
            next: Vec::new(),
        }
    }

    /// Reads one version of a file. The nearest `Cargo.toml` gives the name of its crate.
    fn read(&mut self, path: &str, text: &str, extraction: Extraction) -> Result<Rc<ParsedSource>, Error> {
        let snapshot = self.view.snapshot;
        let mut folders = path.rmatch_indices('/').map(|(slash, _)| &path[..=slash]).chain([""]);
        let manifest = folders.find_map(|folder| snapshot.find(&format!("{folder}Cargo.toml")));
        if let Some(manifest) = manifest.filter(|it| !self.crates.contains_key(it)) {
            self.crates.insert(manifest, crate_name(&self.view.text(manifest)?).unwrap_or_default());
        }
        let package = manifest.map_or("", |it| &self.crates[&it]);
        Ok(Rc::new(ParsedSource::new(snapshot.find(path), path, text, extraction, package)))
    }

    fn source(&mut self, file: FileId) -> Result<Rc<ParsedSource>, Error> {
        if let Some(source) = self.sources.get(&file) {
            return Ok(source.clone());
        }
        let view = self.view;
        let source = self.read(view.path(file), &view.text(file)?, view.snapshot.extraction(file)?)?;
        Ok(self.sources.entry(file).or_insert(source).clone())
    }

    /// Starts at the symbols of a file that `is_changed` accepts, or at all its symbols if `is_whole`.
    pub(super) fn start(
        &mut self,
        file: FileId,
        is_whole: bool,
        is_changed: impl Fn(&Symbol) -> bool,
    ) -> Result<(), Error> {
        let source = self.source(file)?;
        let changed = source.symbols().iter().enumerate().filter(|(_, symbol)| is_whole || is_changed(symbol));
        let extent = if is_whole { ChangeExtent::WholeFile } else { ChangeExtent::Changed };
        self.follow(file, changed.map(|(at, _)| at).collect(), extent)
    }

    /// Starts at the symbols with these names in the old version of a file.
    pub(super) fn start_removed(
        &mut self,
        path: &str,
        text: &str,
        extraction: &Extraction,
        names: &BTreeSet<String>,
    ) -> Result<(), Error> {
        if names.is_empty() {
            return Ok(());
        }
        let source = self.read(path, text, extraction.clone())?;
        let removed = (0..source.symbols().len()).filter(|at| names.contains(&source.symbols()[*at].name));
        let symbols = removed.filter(|at| !source.is_namespace(*at) && source.called_as(*at) == *at).collect();
        self.next.push(AffectedSymbols { source, symbols, extent: ChangeExtent::Removed });
        Ok(())
    }

    /// Queues the symbols in `pending` for the next hop, together with their users in the same file. Those users are
    /// needed because a private function affects other files only through its callers.
    fn follow(&mut self, file: FileId, mut pending: Vec<usize>, extent: ChangeExtent) -> Result<(), Error> {
        let source = self.source(file)?;
        let mut symbols = BTreeSet::new();
        while let Some(at) = pending.pop().map(|it| source.called_as(it)) {
            if !source.is_namespace(at) && self.followed.insert((file, at)) {
                symbols.insert(at);
                if extent != ChangeExtent::WholeFile {
                    // A file counts as linked to itself.
                    let is_linked = true;
                    pending.extend(
                        source
                            .lines_using(&source, at, is_linked)
                            .into_iter()
                            .filter_map(|it| source.symbol_at_line(it)),
                    );
                }
            }
        }
        if extent == ChangeExtent::WholeFile || !symbols.is_empty() {
            self.next.push(AffectedSymbols { source, symbols, extent });
        }
        Ok(())
    }

    /// The source files that may use the affected symbols.
    fn candidates(&self, affected: &AffectedSymbols) -> Result<Vec<FileLink>, Error> {
        let snapshot = self.view.snapshot;
        let mut links = match affected.source.file {
            Some(file) => snapshot.dependants(file)?,
            None => Vec::new(),
        };
        if affected.extent == ChangeExtent::Removed {
            for at in &affected.symbols {
                let users = snapshot.users(&affected.source.symbols()[*at].name)?;
                links.extend(users.into_iter().map(|file| FileLink { file, weight: 0, is_certain: false }));
            }
        }
        links.sort_by_key(|it| it.file);
        links.dedup_by_key(|it| it.file);
        links.retain(|link| Language::of(self.view.path(link.file)).is_some());
        Ok(links)
    }

    pub(super) fn run(mut self) -> Result<ConfirmedUsers, Error> {
        let mut reached_files = BTreeMap::<FileId, ReachedFile>::new();
        let mut hubs = BTreeSet::new();
        let files = self.view.snapshot.files();
        for hops in 1..=HOPS_MAX {
            let mut users = BTreeMap::<FileId, Vec<usize>>::new();
            let continues_from = |file: FileId| hops < HOPS_MAX && files[file].role != FileRole::Test;
            'frontier: for affected in std::mem::take(&mut self.next) {
                let mut found = Vec::new();
                let mut new_files = 0;
                for link in self.candidates(&affected)? {
                    // A file is new if no earlier hop has reached it.
                    let is_new = reached_files.get(&link.file).is_none_or(|it| it.hops == hops);
                    if is_new || continues_from(link.file) {
                        let using_file = affected.find_uses(&*self.source(link.file)?, link, hops);
                        new_files += usize::from(is_new && using_file.is_some());
                        found.extend(using_file);
                    }
                    // Drop all users of a hub. The first hop has no such limit, so direct users are always reached.
                    if hops > 1 && new_files > USERS_MAX {
                        hubs.extend(affected.source.file);
                        continue 'frontier;
                    }
                }
                for UsingFile { reached, symbols } in found {
                    let file = reached.location.file;
                    // Keep the way with the fewest hops, and among those the one with the strongest link.
                    if reached_files
                        .get(&file)
                        .is_none_or(|earlier| earlier.hops == hops && earlier.weight < reached.weight)
                    {
                        reached_files.insert(file, reached);
                    }
                    users.entry(file).or_default().extend(symbols.into_iter().filter(|_| continues_from(file)));
                }
            }
            for (file, symbols) in users {
                self.follow(file, symbols, ChangeExtent::Changed)?;
            }
        }
        Ok(ConfirmedUsers { reached: reached_files, hubs })
    }
}

impl AffectedSymbols {
    /// Returns `None` unless the file `user` uses these symbols.
    fn find_uses(&self, user: &ParsedSource, link: FileLink, hops: u32) -> Option<UsingFile> {
        let source = &*self.source;
        let file = link.file;
        let mut uses = Vec::new();
        for at in &self.symbols {
            let lines = user.lines_using(source, *at, link.is_certain).into_iter();
            uses.extend(lines.map(|line| (&source.symbols()[*at].name, user.symbol_at_line(line), line)));
        }
        // In a language with packages, a link can be certain without any import. There, look for the import itself.
        let mut imports = user.extraction.imports.iter().map(|it| kinds::file_name(&it.target));
        let is_imported =
            link.is_certain && (!user.has_packages() || imports.any(|it| it == kinds::stem(&source.path)));
        if uses.is_empty() && !(self.extent == ChangeExtent::WholeFile && is_imported) {
            return None;
        }
        // Show a use inside a symbol rather than an import line, and among those the use of the longest name.
        let shown = uses.iter().rev().max_by_key(|(name, symbol, _)| (symbol.is_some(), name.len()));
        let location = shown.map_or(CodeLocation::whole(file), |&(_, symbol, line)| match symbol {
            Some(at) => CodeLocation::of(file, &user.symbols()[at]),
            None => CodeLocation { file, lines: Some(Lines { first: line, last: line }), name: None },
        });
        // A use of a removed name is the strongest link.
        let (through, weight) =
            if self.extent == ChangeExtent::Removed { (None, u32::from(u16::MAX)) } else { (source.file, link.weight) };
        let reached = ReachedFile { location, hops, through, name: shown.map(|&(name, _, _)| name.clone()), weight };
        Some(UsingFile { reached, symbols: uses.iter().filter_map(|&(_, symbol, _)| symbol).collect() })
    }
}
