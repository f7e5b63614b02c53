//! Judges one link, path or symbol that a Markdown document cites, for `View::documents`.
//!
//! The checker finds the cited target in the snapshot, and compares it with its state when the document last changed.
//! If the repository cannot show whether a citation is right, the result is `Unchecked` and not a finding, because
//! false alarms would hide the true ones.

use std::collections::BTreeMap;
use std::rc::Rc;

use redlatch_brain_model::report::CitationFault::{self, Ambiguous, Changed, Missing};
use redlatch_brain_model::{Citation, CitationKind, Symbol, SymbolKind};

use super::history::{DocumentHistory, ParsedVersion};
use crate::error::Error;
use crate::git::ObjectId;
use crate::kinds::{self, FileRole, Language};
use crate::snapshot::FileId;
use crate::view::{CodeLocation, View, lines_of};
use crate::words;

pub(super) enum CitationValidity {
    /// The citation is still valid.
    Fresh,
    /// The repository cannot show whether the citation is valid.
    Unchecked,
    /// A problem to report.
    Invalid { state: CitationFault, reason: String },
}

pub(super) struct CitationChecker<'a> {
    view: View<'a>,
    history: DocumentHistory<'a>,
    /// The results of `version` so far.
    versions: BTreeMap<(FileId, ObjectId), Option<Rc<ParsedVersion>>>,
}

pub(super) fn is_markdown(path: &str) -> bool {
    matches!(kinds::extension(path).as_str(), "md" | "markdown" | "mdx")
}

/// The last two parts of a cited symbol: `Client` and `open` for `net::Client::open()`.
pub(super) struct CitedSymbol<'a> {
    outer: Option<&'a str>,
    pub(super) name: &'a str,
}

impl<'a> CitedSymbol<'a> {
    pub(super) fn parse(cited: &'a str) -> CitedSymbol<'a> {
        let mut parts = Vec::from_iter(words::identifiers(cited));
        let name = parts.pop().unwrap_or_default();
        let outer = parts.pop().filter(|part| !part.is_empty());
        CitedSymbol { outer, name }
    }
}

/// The letters and digits of `text`, in lower case. A heading and a link's `#fragment` are compared in this form: sites
/// differ in how they turn a heading into a fragment, but all of them keep its letters and digits.
fn fragment_key(text: &str) -> String {
    text.to_lowercase().replace(|it: char| !it.is_alphanumeric(), "")
}

fn percent_decoded(link: &str) -> String {
    let mut parts = link.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        match part.split_at_checked(2).and_then(|(code, rest)| Some((hex::decode(code).ok()?, rest))) {
            Some((byte, rest)) => bytes.extend(byte.into_iter().chain(rest.bytes())),
            None => bytes.extend("%".bytes().chain(part.bytes())),
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

impl<'a> CitationChecker<'a> {
    pub(super) fn new(view: View<'a>, history: DocumentHistory<'a>) -> CitationChecker<'a> {
        CitationChecker { view, history, versions: BTreeMap::new() }
    }

    pub(super) fn judge(&mut self, document: FileId, citation: &Citation) -> Result<CitationValidity, Error> {
        let document = self.path_of(document);
        match citation.kind {
            CitationKind::Link => self.judge_link(document, &citation.text),
            CitationKind::Path => self.judge_path(document, &citation.text),
            CitationKind::Symbol => self.judge_symbol(document, &citation.text),
        }
    }

    fn path_of(&self, file: FileId) -> &'a str {
        &self.view.snapshot.files()[file].path
    }

    fn is_folder(&self, path: &str) -> bool {
        let files = self.view.snapshot.files();
        let folder = format!("{path}/");
        path.is_empty()
            || files.get(files.partition_point(|it| it.path < folder)).is_some_and(|it| it.path.starts_with(&folder))
    }

    fn judge_link(&mut self, document: &str, link: &str) -> Result<CitationValidity, Error> {
        let (target, fragment) = link.split_once('#').unwrap_or((link, ""));
        let target = percent_decoded(target.split('?').next().unwrap_or_default());
        let path = match target.chars().next() {
            None => Some(document.to_owned()),
            Some('/') => kinds::join("", &target),
            Some(_) => kinds::join(kinds::folder(document), &target),
        };
        let Some(path) = path else {
            return Ok(CitationValidity::Unchecked);
        };
        let snapshot = self.view.snapshot;
        if self.is_folder(&path) {
            return Ok(CitationValidity::Fresh);
        }
        // A link to a site's page `a` or `a.html` may mean the source file `a.md`.
        let page = format!("{}.md", path.trim_end_matches(".html"));
        if let Some(file) = snapshot.find(&path).or_else(|| snapshot.find(&page)) {
            let has_headings = is_markdown(self.path_of(file)) && snapshot.files()[file].outcome.is_read();
            return match (has_headings, fragment) {
                // A link to a whole page says nothing about the page's content, so a change there does not matter.
                (true, "") => Ok(CitationValidity::Fresh),
                (true, _) => self.judge_heading(document, file, &percent_decoded(fragment)),
                (false, _) => self.judge_file(document, file),
            };
        }
        // The target is not in the snapshot. It may still exist if a site generator creates it, or if it is below a
        // symbolic link or a submodule.
        let may_be_generated = target.starts_with(['/', '@'])
            || target.contains('{')
            || matches!(kinds::extension(&path).as_str(), "" | "html");
        let is_below_file = path.match_indices('/').any(|(slash, _)| snapshot.find(&path[..slash]).is_some());
        let is_certainly_absent = self.history.has_all_paths() && !may_be_generated;
        let is_missing = !is_below_file && (is_certainly_absent || self.history.once_existed(document, &path)?);
        Ok(if is_missing { self.missing(&path) } else { CitationValidity::Unchecked })
    }

    /// Reports `path` as missing. The reason points to the file if only its letter case differs, or if it has moved.
    fn missing(&self, path: &str) -> CitationValidity {
        let respelled = self.view.snapshot.files().iter().find(|it| it.path.eq_ignore_ascii_case(path));
        let reason = match (respelled, self.history.moved_to(path)) {
            (Some(file), _) => format!("the letter case differs from {}", file.path),
            (None, Some(new)) => format!("it has moved to {new}"),
            (None, None) => format!("the commit has no {path}"),
        };
        CitationValidity::Invalid { state: Missing, reason }
    }

    /// Judges a link to the heading `fragment` in the Markdown file `file`.
    fn judge_heading(&mut self, document: &str, file: FileId, fragment: &str) -> Result<CitationValidity, Error> {
        let Some(current) = self.version(file, self.view.snapshot.files()[file].blob)? else {
            return Ok(CitationValidity::Unchecked);
        };
        // `#usage-1` is the second heading "Usage".
        let repeated = fragment
            .rsplit_once(['-', '_'])
            .and_then(|(name, number)| Some((fragment_key(name), number.parse().ok()?)));
        let find = |(wanted, number): (String, usize)| {
            current.symbols.iter().filter(|it| fragment_key(&it.name) == wanted).nth(number)
        };
        if let Some(section) = find((fragment_key(fragment), 0)).or_else(|| find(repeated?)) {
            return self.judge_symbol_text(document, file, &section.name);
        }
        let explicit_anchors = [format!("=\"{fragment}\""), format!("='{fragment}'"), format!("{{#{fragment}}}")];
        let is_line = fragment.strip_prefix('L').is_some_and(|rest| rest.starts_with(|it: char| it.is_ascii_digit()));
        Ok(match fragment {
            _ if explicit_anchors.iter().any(|it| current.text.contains(it)) => CitationValidity::Fresh,
            _ if is_line || matches!(fragment, "top" | "readme") => CitationValidity::Unchecked,
            _ => CitationValidity::Invalid {
                state: Missing,
                reason: format!("{} has no such heading", self.path_of(file)),
            },
        })
    }

    /// Judges a cited path. It is tried relative to the document's folder and to each folder above, and then as the
    /// ending of any path. If nothing matches, the path is reported as missing only if it once existed.
    fn judge_path(&mut self, document: &str, cited: &str) -> Result<CitationValidity, Error> {
        let folders = std::iter::successors(Some(kinds::folder(document)), |folder| {
            (!folder.is_empty()).then(|| kinds::folder(folder))
        });
        let paths: Vec<String> = folders.filter_map(|it| kinds::join(it, cited)).collect();
        for path in &paths {
            match self.view.snapshot.find(path) {
                Some(file) => return self.judge_file(document, file),
                None if self.is_folder(path) => return Ok(CitationValidity::Fresh),
                None => {}
            }
        }
        let ending = format!("/{cited}");
        let files: Vec<FileId> =
            (0..self.view.snapshot.files().len()).filter(|file| self.path_of(*file).ends_with(&ending)).collect();
        match files[..] {
            [file] => return self.judge_file(document, file),
            [_, _, ..] => return Ok(self.ambiguous(cited, &files)),
            [] => {}
        }
        for path in &paths {
            if self.history.once_existed(document, path)? {
                return Ok(self.missing(path));
            }
        }
        Ok(CitationValidity::Unchecked)
    }

    fn ambiguous(&self, cited: &str, files: &[FileId]) -> CitationValidity {
        let locations: Vec<CodeLocation> = files.iter().copied().map(CodeLocation::whole).collect();
        CitationValidity::Invalid { state: Ambiguous, reason: self.view.ambiguity(cited, &locations) }
    }

    fn judge_symbol(&mut self, document: &str, cited: &str) -> Result<CitationValidity, Error> {
        let snapshot = self.view.snapshot;
        let CitedSymbol { outer, name } = CitedSymbol::parse(cited);
        // A single word such as `Enter` is just as often a value, or the name of a key or a product.
        if cited == name && !words::is_compound(name) {
            return Ok(CitationValidity::Unchecked);
        }
        let files = self.definitions(outer, name)?;
        match files[..] {
            [file] => return self.judge_symbol_text(document, file, name),
            // Several functions of one name, cited without `()`, are mostly the accessors of a field.
            [_, _, ..] if cited == name && name.starts_with(char::is_lowercase) => {
                return Ok(CitationValidity::Unchecked);
            }
            [_, _, ..] => return Ok(self.ambiguous(cited, &files)),
            [] => {}
        }
        // No file defines the name. If a source file still mentions it, it may be a field, a key or a library's name.
        let is_source = |file: &FileId| Language::of(&snapshot.files()[*file].path).is_some();
        for file in snapshot.mentions(name)?.into_iter().filter(is_source) {
            if words::identifiers(&self.view.text(file)?).any(|it| it == name) {
                return Ok(CitationValidity::Unchecked);
            }
        }
        let former_definer = self.history.former_definer(document, name)?;
        Ok(former_definer.map_or(CitationValidity::Unchecked, |path| CitationValidity::Invalid {
            state: Missing,
            reason: format!("{path} has defined {name}, and no source file has it now"),
        }))
    }

    /// The best of the files that define `name`: code is preferred to tests, and then a type to any other symbol.
    /// With `outer`, as in `outer::name`, a file must also define `outer` or have it in its path.
    fn definitions(&self, outer: Option<&str>, name: &str) -> Result<Vec<FileId>, Error> {
        let snapshot = self.view.snapshot;
        let mut ranked = Vec::new();
        for file in snapshot.definitions(name)? {
            let symbols = snapshot.extraction(file)?.symbols;
            let belongs_to = |outer: &str| {
                symbols.iter().any(|it| it.name == outer)
                    || words::identifiers(self.path_of(file)).any(|it| it == outer)
            };
            // `None` if no symbol has exactly this name. Otherwise, whether one of them is a type.
            let is_type = symbols.iter().filter(|it| it.name == name).map(|it| it.kind == SymbolKind::Type).max();
            if let Some(is_type) = is_type
                && outer.is_none_or(belongs_to)
            {
                let is_code = snapshot.files()[file].role == FileRole::Code;
                ranked.push(((is_code, is_type), file));
            }
        }
        let best = ranked.iter().map(|&(rank, _)| rank).max();
        Ok(ranked.into_iter().filter(|&(rank, _)| Some(rank) == best).map(|(_, file)| file).collect())
    }

    /// Judges the citation of a whole file by whether the file has changed since the document last did.
    fn judge_file(&mut self, document: &str, file: FileId) -> Result<CitationValidity, Error> {
        let path = self.path_of(file);
        // A file that was added after the document's last change has no earlier version to differ from, so it is fresh.
        Ok(match self.history.changes_since(document)?.get(path) {
            Some(Some(old)) if *old != self.view.snapshot.files()[file].blob => {
                CitationValidity::Invalid { state: Changed, reason: format!("{path} has changed") }
            }
            _ => CitationValidity::Fresh,
        })
    }

    /// Judges the citation of a symbol or section by whether its text has changed since the document last did. Blank
    /// lines and moves within the file are not changes.
    fn judge_symbol_text(&mut self, document: &str, file: FileId, name: &str) -> Result<CitationValidity, Error> {
        let path = self.path_of(file);
        let Some(Some(old)) = self.history.changes_since(document)?.get(path).copied() else {
            return Ok(CitationValidity::Fresh);
        };
        let old = self.version(file, old)?;
        let new = self.version(file, self.view.snapshot.files()[file].blob)?;
        let (Some(old), Some(new)) = (old, new) else {
            return Ok(CitationValidity::Unchecked);
        };
        let content = |version: &ParsedVersion| -> Vec<String> {
            let named = version.symbols.iter().filter(|it| it.name == name);
            let lines = named.flat_map(|it: &Symbol| lines_of(&version.text, it.lines));
            lines.filter(|it| !it.trim().is_empty()).map(str::to_owned).collect()
        };
        Ok(if content(&old) == content(&new) {
            CitationValidity::Fresh
        } else {
            CitationValidity::Invalid { state: Changed, reason: format!("{name} in {path} has changed") }
        })
    }

    /// The text and symbols of `file` with the content `blob`. Returns `None` if that blob is missing or too large.
    fn version(&mut self, file: FileId, blob: ObjectId) -> Result<Option<Rc<ParsedVersion>>, Error> {
        if !self.versions.contains_key(&(file, blob)) {
            let version = if self.view.snapshot.files()[file].blob == blob {
                Some(ParsedVersion {
                    text: self.view.text(file)?,
                    symbols: self.view.snapshot.extraction(file)?.symbols,
                })
            } else {
                self.history.version(self.path_of(file), blob)?
            };
            self.versions.insert((file, blob), version.map(Rc::new));
        }
        Ok(self.versions[&(file, blob)].clone())
    }
}
