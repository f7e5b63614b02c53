//! Judges one *citation* for `View::documents`. A citation is a link, a path or a symbol in a Markdown document.
//!
//! The checker finds the cited target in the snapshot, and compares it with its state when the document last changed.
//! If the repository cannot show whether a citation is right, the result is `Unchecked` and not a finding, because
//! false alarms would hide the true ones.

use std::collections::BTreeMap;
use std::rc::Rc;

use redlatch_brain_model::report::FindingState::{self, Ambiguous, Changed, Missing};
use redlatch_brain_model::{Citation, CitationKind, Symbol, SymbolKind};

use super::past::{Past, Version};
use crate::error::Error;
use crate::git::ObjectId;
use crate::kinds::{self, Language, Role};
use crate::snapshot::FileId;
use crate::view::{Place, View, lines_of};
use crate::words;

pub(super) enum Judgement {
    /// The citation is still valid.
    Fresh,
    /// The repository cannot show whether the citation is valid.
    Unchecked,
    /// A problem to report, with its reason.
    Found(FindingState, String),
}

pub(super) struct Checker<'a> {
    view: View<'a>,
    past: Past<'a>,
    /// The results of `version` so far.
    versions: BTreeMap<(FileId, ObjectId), Option<Rc<Version>>>,
}

pub(super) fn is_markdown(path: &str) -> bool {
    matches!(kinds::extension(path).as_str(), "md" | "markdown" | "mdx")
}

/// The last two parts of a cited symbol: `Client` and `open` for `net::Client::open()`.
pub(super) fn name_of(cited: &str) -> (Option<&str>, &str) {
    let mut parts = Vec::from_iter(words::identifiers(cited));
    let name = parts.pop().unwrap_or_default();
    let outer = parts.pop().filter(|part| !part.is_empty());
    (outer, name)
}

/// The letters and digits of `text`, in lower case. A heading and a link's `#fragment` are compared in this form: sites
/// differ in how they turn a heading into a fragment, but all of them keep its letters and digits.
fn letters(text: &str) -> String {
    text.to_lowercase().replace(|it: char| !it.is_alphanumeric(), "")
}

/// Replaces each `%NN` by its byte.
fn decoded(link: &str) -> String {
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

impl<'a> Checker<'a> {
    pub(super) fn new(view: View<'a>, past: Past<'a>) -> Checker<'a> {
        Checker { view, past, versions: BTreeMap::new() }
    }

    pub(super) fn judge(&mut self, document: FileId, citation: &Citation) -> Result<Judgement, Error> {
        let document = self.path_of(document);
        match citation.kind {
            CitationKind::Link => self.link(document, &citation.text),
            CitationKind::Path => self.path(document, &citation.text),
            CitationKind::Symbol => self.symbol(document, &citation.text),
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

    fn link(&mut self, document: &str, link: &str) -> Result<Judgement, Error> {
        let (target, fragment) = link.split_once('#').unwrap_or((link, ""));
        let target = decoded(target.split('?').next().unwrap_or_default());
        let path = match target.chars().next() {
            None => Some(document.to_owned()),
            Some('/') => kinds::join("", &target),
            Some(_) => kinds::join(kinds::folder(document), &target),
        };
        let Some(path) = path else {
            return Ok(Judgement::Unchecked);
        };
        let snapshot = self.view.snapshot;
        if self.is_folder(&path) {
            return Ok(Judgement::Fresh);
        }
        // A link to a site's page `a` or `a.html` may mean the source file `a.md`.
        let page = format!("{}.md", path.trim_end_matches(".html"));
        if let Some(file) = snapshot.find(&path).or_else(|| snapshot.find(&page)) {
            let has_headings = is_markdown(self.path_of(file)) && snapshot.files()[file].outcome.is_read();
            return match (has_headings, fragment) {
                // A link to a whole page says nothing about the page's content, so a change there does not matter.
                (true, "") => Ok(Judgement::Fresh),
                (true, _) => self.heading(document, file, &decoded(fragment)),
                (false, _) => self.file(document, file),
            };
        }
        // The target is not in the snapshot. It may still exist if a site generator creates it, or if it is below a
        // symbolic link or a submodule.
        let may_be_generated = target.starts_with(['/', '@'])
            || target.contains('{')
            || matches!(kinds::extension(&path).as_str(), "" | "html");
        let is_below_file = path.match_indices('/').any(|(slash, _)| snapshot.find(&path[..slash]).is_some());
        let is_certainly_absent = self.past.is_whole() && !may_be_generated;
        let is_missing = !is_below_file && (is_certainly_absent || self.past.had(document, &path)?);
        Ok(if is_missing { self.missing(&path) } else { Judgement::Unchecked })
    }

    /// Reports `path` as missing. The reason points to the file if only its letter case differs, or if it has moved.
    fn missing(&self, path: &str) -> Judgement {
        let respelled = self.view.snapshot.files().iter().find(|it| it.path.eq_ignore_ascii_case(path));
        let reason = match (respelled, self.past.moved_to(path)) {
            (Some(file), _) => format!("the letter case differs from {}", file.path),
            (None, Some(new)) => format!("it has moved to {new}"),
            (None, None) => format!("the commit has no {path}"),
        };
        Judgement::Found(Missing, reason)
    }

    /// Judges a link to the heading `fragment` in the Markdown file `file`.
    fn heading(&mut self, document: &str, file: FileId, fragment: &str) -> Result<Judgement, Error> {
        let Some(current) = self.version(file, self.view.snapshot.files()[file].blob)? else {
            return Ok(Judgement::Unchecked);
        };
        // `#usage-1` is the second heading "Usage".
        let repeated =
            fragment.rsplit_once(['-', '_']).and_then(|(name, number)| Some((letters(name), number.parse().ok()?)));
        let find = |(wanted, number): (String, usize)| {
            current.symbols.iter().filter(|it| letters(&it.name) == wanted).nth(number)
        };
        if let Some(section) = find((letters(fragment), 0)).or_else(|| find(repeated?)) {
            return self.part(document, file, &section.name);
        }
        let explicit_anchors = [format!("=\"{fragment}\""), format!("='{fragment}'"), format!("{{#{fragment}}}")];
        let is_line = fragment.strip_prefix('L').is_some_and(|rest| rest.starts_with(|it: char| it.is_ascii_digit()));
        Ok(match fragment {
            _ if explicit_anchors.iter().any(|it| current.text.contains(it)) => Judgement::Fresh,
            _ if is_line || matches!(fragment, "top" | "readme") => Judgement::Unchecked,
            _ => Judgement::Found(Missing, format!("{} has no such heading", self.path_of(file))),
        })
    }

    /// Judges a cited path. It is tried relative to the document's folder and to each folder above, and then as the
    /// ending of any path. If nothing matches, the path is reported as missing only if it once existed.
    fn path(&mut self, document: &str, cited: &str) -> Result<Judgement, Error> {
        let folders =
            std::iter::successors(Some(kinds::folder(document)), |it| (!it.is_empty()).then(|| kinds::folder(it)));
        let paths: Vec<String> = folders.filter_map(|it| kinds::join(it, cited)).collect();
        for path in &paths {
            match self.view.snapshot.find(path) {
                Some(file) => return self.file(document, file),
                None if self.is_folder(path) => return Ok(Judgement::Fresh),
                None => {}
            }
        }
        let ending = format!("/{cited}");
        let files: Vec<FileId> =
            (0..self.view.snapshot.files().len()).filter(|it| self.path_of(*it).ends_with(&ending)).collect();
        match files[..] {
            [file] => return self.file(document, file),
            [_, _, ..] => return Ok(self.ambiguous(cited, &files)),
            [] => {}
        }
        for path in &paths {
            if self.past.had(document, path)? {
                return Ok(self.missing(path));
            }
        }
        Ok(Judgement::Unchecked)
    }

    fn ambiguous(&self, cited: &str, files: &[FileId]) -> Judgement {
        let places: Vec<Place> = files.iter().copied().map(Place::whole).collect();
        Judgement::Found(Ambiguous, self.view.ambiguity(cited, &places))
    }

    fn symbol(&mut self, document: &str, cited: &str) -> Result<Judgement, Error> {
        let snapshot = self.view.snapshot;
        let (outer, name) = name_of(cited);
        // A single word such as `Enter` is just as often a value, or the name of a key or a product.
        if cited == name && !words::is_compound(name) {
            return Ok(Judgement::Unchecked);
        }
        let files = self.definitions(outer, name)?;
        match files[..] {
            [file] => return self.part(document, file, name),
            // Several functions of one name, cited without `()`, are mostly the accessors of a field.
            [_, _, ..] if cited == name && name.starts_with(char::is_lowercase) => {
                return Ok(Judgement::Unchecked);
            }
            [_, _, ..] => return Ok(self.ambiguous(cited, &files)),
            [] => {}
        }
        // No file defines the name. If a source file still mentions it, it may be a field, a key or a library's name.
        let is_source = |file: &FileId| Language::of(&snapshot.files()[*file].path).is_some();
        for file in snapshot.mentions(name)?.into_iter().filter(is_source) {
            if words::identifiers(&self.view.text(file)?).any(|it| it == name) {
                return Ok(Judgement::Unchecked);
            }
        }
        let definer = self.past.definer(document, name)?;
        Ok(definer.map_or(Judgement::Unchecked, |it| {
            Judgement::Found(Missing, format!("{it} has defined {name}, and no source file has it now"))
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
                let is_code = snapshot.files()[file].role == Role::Code;
                ranked.push(((is_code, is_type), file));
            }
        }
        let best = ranked.iter().map(|&(rank, _)| rank).max();
        Ok(ranked.into_iter().filter(|&(rank, _)| Some(rank) == best).map(|(_, file)| file).collect())
    }

    /// Judges the citation of a whole file by whether the file has changed since the document last did.
    fn file(&mut self, document: &str, file: FileId) -> Result<Judgement, Error> {
        let path = self.path_of(file);
        // A file that was added after the document's last change has no earlier version to differ from, so it is fresh.
        Ok(match self.past.since(document)?.get(path) {
            Some(Some(old)) if *old != self.view.snapshot.files()[file].blob => {
                Judgement::Found(Changed, format!("{path} has changed"))
            }
            _ => Judgement::Fresh,
        })
    }

    /// Judges the citation of a symbol or section by whether its text has changed since the document last did. Blank
    /// lines and moves within the file are not changes.
    fn part(&mut self, document: &str, file: FileId, name: &str) -> Result<Judgement, Error> {
        let path = self.path_of(file);
        let Some(Some(old)) = self.past.since(document)?.get(path).copied() else {
            return Ok(Judgement::Fresh);
        };
        let old = self.version(file, old)?;
        let new = self.version(file, self.view.snapshot.files()[file].blob)?;
        let (Some(old), Some(new)) = (old, new) else {
            return Ok(Judgement::Unchecked);
        };
        let content = |version: &Version| -> Vec<String> {
            let named = version.symbols.iter().filter(|it| it.name == name);
            let lines = named.flat_map(|it: &Symbol| lines_of(&version.text, it.lines));
            lines.filter(|it| !it.trim().is_empty()).map(str::to_owned).collect()
        };
        Ok(if content(&old) == content(&new) {
            Judgement::Fresh
        } else {
            Judgement::Found(Changed, format!("{name} in {path} has changed"))
        })
    }

    /// The text and symbols of `file` with the content `blob`. Returns `None` if that blob is missing or too large.
    fn version(&mut self, file: FileId, blob: ObjectId) -> Result<Option<Rc<Version>>, Error> {
        if !self.versions.contains_key(&(file, blob)) {
            let version = if self.view.snapshot.files()[file].blob == blob {
                Some(Version { text: self.view.text(file)?, symbols: self.view.snapshot.extraction(file)?.symbols })
            } else {
                self.past.version(self.path_of(file), blob)?
            };
            self.versions.insert((file, blob), version.map(Rc::new));
        }
        Ok(self.versions[&(file, blob)].clone())
    }
}
