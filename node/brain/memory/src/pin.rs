//! Finds the code that a record is about again, after the repository has changed. A record stores each [`Anchor`] as a
//! `PinnedAnchor`, with the extra data needed to follow content that has moved.

use std::collections::BTreeMap;

use redlatch_brain_graph::{CodeLocation, FileId, View, kinds, lines_of};
use redlatch_brain_model::{Anchor, Lines};
use serde::{Deserialize, Serialize};

use crate::error::Error;

/// The most other files in which a moved symbol is searched, and the most digests that are computed in one file.
const CANDIDATES_MAX: usize = 16;

/// An anchor, with what is needed to find its content again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PinnedAnchor {
    pub(crate) anchor: Anchor,
    /// The id of the file's git blob, by which the file is found after a rename.
    blob: String,
    extent: AnchorExtent,
}

/// Which part of its file a pin covers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum AnchorExtent {
    File,
    Symbol(String),
    /// A range of lines, with the sum of their hashes. With that sum, one pass over the file finds the lines if they
    /// move.
    Lines(u32),
}

/// The result of searching a snapshot for a pin's content.
pub(crate) enum AnchorState {
    /// The content is unchanged, and is at this anchor.
    Fresh(Anchor),
    /// The file exists, but the content was not found.
    Changed,
    /// The file does not exist, and the content was not found elsewhere.
    Gone,
}

/// Normalises a path relative to the top of the repository. Fails if the path is absolute or empty, leaves the
/// repository, or has a control character.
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
    // `sums[n]` is the sum of the hashes of the first n lines, so the sum of a range is a difference of two entries.
    let mut sums = vec![0_u32];
    for line in text.lines() {
        sums.push(sums[sums.len() - 1].wrapping_add(hash(line)));
    }
    let ends = sums.iter().skip(length as usize);
    let ranges = (1_u32..).zip(sums.iter().zip(ends)).filter(|(_, (start, end))| end.wrapping_sub(**start) == sum);
    ranges.map(|(first, _)| Lines { first, last: first + length - 1 }).collect()
}

impl PinnedAnchor {
    /// Pins the one location that `spec` names.
    pub(crate) fn new(view: &View<'_>, spec: &str) -> Result<PinnedAnchor, Error> {
        let anchor = view.anchor(spec)?;
        let location = view.locations(spec)?.swap_remove(0);
        let extent = match (location.name, location.lines) {
            (Some(name), _) => AnchorExtent::Symbol(name),
            (None, Some(lines)) => {
                AnchorExtent::Lines(lines_of(&view.text(location.file)?, lines).map(hash).fold(0, u32::wrapping_add))
            }
            (None, None) => AnchorExtent::File,
        };
        Ok(PinnedAnchor { anchor, blob: view.snapshot.files()[location.file].blob.to_string(), extent })
    }

    /// The pin as a user would type it.
    pub(crate) fn spec(&self) -> String {
        match &self.extent {
            AnchorExtent::File => self.anchor.path.clone(),
            AnchorExtent::Symbol(name) => format!("{}:{name}", self.anchor.path),
            AnchorExtent::Lines(_) => self.anchor.to_string(),
        }
    }

    /// The paths at which the pin's content may be, found without reading any file: the original path, the new path of
    /// a renamed file, and the only file that defines the pinned symbol. `blobs` maps blob ids to paths for the files
    /// that the caller is interested in. A rename is detected only among those files.
    pub(crate) fn files<'a>(&'a self, view: &'a View<'_>, blobs: &BTreeMap<String, &'a str>) -> Vec<&'a str> {
        let original_file = view.snapshot.find(&self.anchor.path);
        let mut files = vec![self.anchor.path.as_str()];
        files.extend(blobs.get(&self.blob).filter(|_| original_file.is_none()));
        let is_unchanged = original_file.is_some_and(|file| view.snapshot.files()[file].blob.to_string() == self.blob);
        if let AnchorExtent::Symbol(name) = &self.extent
            && !is_unchanged
            && let Ok([only]) = view.snapshot.definitions(name).as_deref()
        {
            files.push(view.path(*only));
        }
        files
    }

    /// Pins the same file, symbol or lines again in the snapshot of `view`. A file or symbol may have changed, but a
    /// range of lines must be unchanged.
    pub(crate) fn renewed(&self, view: &View<'_>) -> Result<PinnedAnchor, Error> {
        match (self.find(view)?, &self.extent) {
            (AnchorState::Fresh(anchor), _) => {
                let file = view.snapshot.find(&anchor.path);
                let blob = file.map(|file| view.snapshot.files()[file].blob.to_string()).unwrap_or_default();
                Ok(PinnedAnchor { anchor, blob, extent: self.extent.clone() })
            }
            (AnchorState::Changed, AnchorExtent::File | AnchorExtent::Symbol(_)) => {
                PinnedAnchor::new(view, &self.spec())
            }
            _ => Err(Error::Invalid(format!("the content of {} is gone: name the anchors again", self.spec()))),
        }
    }

    /// Searches the snapshot of `view` for the pinned content. Looks in the original file, and also follows a renamed
    /// file and a symbol that has moved to another file.
    pub(crate) fn find(&self, view: &View<'_>) -> Result<AnchorState, Error> {
        let files = view.snapshot.files();
        let has_blob = |file: &FileId| files[*file].blob.to_string() == self.blob;
        let original_file = view.snapshot.find(&self.anchor.path);
        // If the whole file is unchanged, under its original name or a new one, no search is needed.
        if let Some(file) = original_file.or_else(|| (0..files.len()).find(has_blob)).filter(has_blob) {
            let commit = view.commit();
            let path = files[file].path.clone();
            return Ok(AnchorState::Fresh(Anchor { commit, path, ..self.anchor.clone() }));
        }
        let mut searched = Vec::from_iter(original_file);
        if let AnchorExtent::Symbol(name) = &self.extent {
            // Search other files only if the original file lacks the symbol. Otherwise an old copy elsewhere would keep
            // the pin fresh although the symbol has changed.
            let defining = view.snapshot.definitions(name)?;
            if !original_file.is_some_and(|it| defining.contains(&it)) {
                searched.extend(defining.into_iter().take(CANDIDATES_MAX));
            }
        }
        for file in searched {
            if let Some(anchor) = self.find_in(view, file)? {
                return Ok(AnchorState::Fresh(anchor));
            }
        }
        Ok(if original_file.is_some() { AnchorState::Changed } else { AnchorState::Gone })
    }

    /// Searches one file for the pinned content, beginning with the locations nearest to the original lines.
    fn find_in(&self, view: &View<'_>, file: FileId) -> Result<Option<Anchor>, Error> {
        let text = view.text(file)?;
        let original_lines = self.anchor.lines;
        let mut candidates: Vec<Option<Lines>> = match &self.extent {
            AnchorExtent::File => vec![None],
            AnchorExtent::Symbol(name) => {
                let symbols = view.snapshot.extraction(file)?.symbols.into_iter();
                symbols.filter(|it| it.name == *name).map(|it| Some(it.lines)).collect()
            }
            AnchorExtent::Lines(sum) => {
                let length = original_lines.last.saturating_sub(original_lines.first).saturating_add(1);
                ranges_with_sum(&text, length, *sum).into_iter().map(Some).collect()
            }
        };
        candidates.sort_by_key(|lines| lines.map(|range| range.first.abs_diff(original_lines.first)));
        let anchor_of = |lines| view.anchor_in(&CodeLocation { file, lines, name: None }, &text);
        Ok(candidates.into_iter().take(CANDIDATES_MAX).map(anchor_of).find(|it| it.digest == self.anchor.digest))
    }
}
