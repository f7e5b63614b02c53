//! An anchor as a record stores it, and where its content is in a later snapshot.

use std::collections::BTreeMap;

use redlatch_brain_graph::{FileId, Place, View, kinds, lines_of};
use redlatch_brain_model::{Anchor, Lines};
use serde::{Deserialize, Serialize};

use crate::error::Error;

/// The most places whose digest one search computes.
const CANDIDATES_MAX: usize = 16;

/// An anchor, with what is needed to find its content again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Pin {
    pub(crate) anchor: Anchor,
    /// The blob of the file. It finds a renamed file.
    blob: String,
    extent: Extent,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Extent {
    File,
    Symbol(String),
    /// The sum of the hashes of the lines. It finds moved lines in one pass.
    Lines(u32),
}

/// Where the content of a pin is.
pub(crate) enum Found {
    Fresh(Anchor),
    /// The file is there, with other content.
    Changed,
    Gone,
}

/// A path relative to the top of the repository, in its plain spelling.
pub(crate) fn plain_path(path: &str) -> Result<String, Error> {
    let is_relative = !path.trim().starts_with('/') && !path.contains(char::is_control);
    let plain = kinds::join("", path.trim()).filter(|it| is_relative && !it.is_empty());
    plain.ok_or_else(|| {
        Error::Invalid(format!("{path:?} is no path inside the repository: name it from the top folder"))
    })
}

/// FNV-1a.
fn hash(line: &str) -> u32 {
    line.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

/// The ranges of `length` lines whose hashes have this sum.
fn ranges_with_sum(text: &str, length: u32, sum: u32) -> Vec<Lines> {
    let mut sums = vec![0_u32];
    for line in text.lines() {
        sums.push(sums[sums.len() - 1].wrapping_add(hash(line)));
    }
    let ends = sums.iter().skip(length as usize);
    let ranges = (1_u32..).zip(sums.iter().zip(ends)).filter(|(_, (start, end))| end.wrapping_sub(**start) == sum);
    ranges.map(|(first, _)| Lines { first, last: first + length - 1 }).collect()
}

impl Pin {
    /// Pins the one place that `spec` names.
    pub(crate) fn new(view: &View<'_>, spec: &str) -> Result<Pin, Error> {
        let anchor = view.anchor(spec)?;
        let place = view.places(spec)?.swap_remove(0);
        let extent = match (place.name, place.lines) {
            (Some(name), _) => Extent::Symbol(name),
            (None, Some(lines)) => {
                Extent::Lines(lines_of(&view.text(place.file)?, lines).map(hash).fold(0, u32::wrapping_add))
            }
            (None, None) => Extent::File,
        };
        Ok(Pin { anchor, blob: view.snapshot.files()[place.file].blob.to_string(), extent })
    }

    /// The pin as a user would type it.
    pub(crate) fn spec(&self) -> String {
        match &self.extent {
            Extent::File => self.anchor.path.clone(),
            Extent::Symbol(name) => format!("{}:{name}", self.anchor.path),
            Extent::Lines(_) => self.anchor.to_string(),
        }
    }

    /// The files that the pin is about, without reading one. `blobs` has the paths of the files that matter.
    pub(crate) fn files<'a>(&'a self, view: &'a View<'_>, blobs: &BTreeMap<String, &'a str>) -> Vec<&'a str> {
        let own = view.snapshot.find(&self.anchor.path);
        let mut files = vec![self.anchor.path.as_str()];
        files.extend(blobs.get(&self.blob).filter(|_| own.is_none()));
        let is_unchanged = own.is_some_and(|it| view.snapshot.files()[it].blob.to_string() == self.blob);
        if let Extent::Symbol(name) = &self.extent
            && !is_unchanged
            && let Ok([only]) = view.snapshot.definitions(name).as_deref()
        {
            files.push(view.path(*only));
        }
        files
    }

    /// The same file, symbol or lines in this snapshot.
    pub(crate) fn renewed(&self, view: &View<'_>) -> Result<Pin, Error> {
        match (self.find(view)?, &self.extent) {
            (Found::Fresh(anchor), _) => {
                let file = view.snapshot.find(&anchor.path);
                let blob = file.map(|it| view.snapshot.files()[it].blob.to_string()).unwrap_or_default();
                Ok(Pin { anchor, blob, extent: self.extent.clone() })
            }
            (Found::Changed, Extent::File | Extent::Symbol(_)) => Pin::new(view, &self.spec()),
            _ => Err(Error::Invalid(format!("the content of {} is gone: name the anchors again", self.spec()))),
        }
    }

    /// Searches the content in its file. A symbol may also have moved to another file, and a file may have a new name.
    pub(crate) fn find(&self, view: &View<'_>) -> Result<Found, Error> {
        let files = view.snapshot.files();
        let has_blob = |file: &FileId| files[*file].blob.to_string() == self.blob;
        let own = view.snapshot.find(&self.anchor.path);
        if let Some(file) = own.or_else(|| (0..files.len()).find(has_blob)).filter(has_blob) {
            let commit = view.commit();
            let path = files[file].path.clone();
            return Ok(Found::Fresh(Anchor { commit, path, ..self.anchor.clone() }));
        }
        let mut searched = Vec::from_iter(own);
        if let Extent::Symbol(name) = &self.extent {
            // While its own file defines the symbol, an old copy elsewhere must not keep the pin fresh.
            let defining = view.snapshot.definitions(name)?;
            if !own.is_some_and(|it| defining.contains(&it)) {
                searched.extend(defining.into_iter().take(CANDIDATES_MAX));
            }
        }
        for file in searched {
            if let Some(anchor) = self.find_in(view, file)? {
                return Ok(Found::Fresh(anchor));
            }
        }
        Ok(if own.is_some() { Found::Changed } else { Found::Gone })
    }

    fn find_in(&self, view: &View<'_>, file: FileId) -> Result<Option<Anchor>, Error> {
        let text = view.text(file)?;
        let old = self.anchor.lines;
        let mut candidates: Vec<Option<Lines>> = match &self.extent {
            Extent::File => vec![None],
            Extent::Symbol(name) => {
                let symbols = view.snapshot.extraction(file)?.symbols.into_iter();
                symbols.filter(|it| it.name == *name).map(|it| Some(it.lines)).collect()
            }
            Extent::Lines(sum) => {
                let length = old.last.saturating_sub(old.first).saturating_add(1);
                ranges_with_sum(&text, length, *sum).into_iter().map(Some).collect()
            }
        };
        candidates.sort_by_key(|lines| lines.map(|it| it.first.abs_diff(old.first)));
        let anchor_of = |lines| view.anchor_in(&Place { file, lines, name: None }, &text);
        Ok(candidates.into_iter().take(CANDIDATES_MAX).map(anchor_of).find(|it| it.digest == self.anchor.digest))
    }
}
