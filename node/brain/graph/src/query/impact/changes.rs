//! Finds the symbols that differ between two commits, when `impact` is asked about `OLD..NEW`. `impact` then follows
//! their users.
//!
//! The text of each symbol is compared directly, because a repository's git attributes could hide a change from a diff.
//! A change outside all symbols marks the whole file as changed, unless it only affects empty lines or line comments.

use std::collections::BTreeSet;

use redlatch_brain_model::{
    Anchor, BrainAnswer, Confidence, Extraction, ExtractionOutcome, Hit, HitKind, Limit, LimitKind, Lines, SymbolKind,
};

use super::{CodeChange, FILES_MAX, ImpactTarget};
use crate::error::Error;
use crate::git::{Blob, CommitPair, ObjectId, PathDifference};
use crate::kinds::{FileRole, Language};
use crate::view::{CodeLocation, View, all_lines, digest_of, some_of, text_of};

/// The old or the new version of a changed file.
struct ComparedVersion {
    text: String,
    extraction: Extraction,
}

impl ComparedVersion {
    /// The name of each symbol, with the text of its lines.
    fn symbols(&self) -> BTreeSet<(&str, Vec<&str>)> {
        let lines: Vec<&str> = self.text.lines().collect();
        let part = |range: Lines| {
            lines
                .get(range.first.saturating_sub(1) as usize..lines.len().min(range.last as usize))
                .unwrap_or_default()
                .to_vec()
        };
        self.extraction.symbols.iter().map(|symbol| (symbol.name.as_str(), part(symbol.lines))).collect()
    }

    /// The lines outside all symbols, without empty lines and line comments.
    fn lines_outside_symbols(&self, comment_prefix: &str) -> Vec<&str> {
        let mut symbols = self.extraction.symbols.iter().peekable();
        let mut last_covered_line = 0;
        // A line such as `//go:build` is a directive to the compiler, and not a comment.
        let is_comment =
            |line: &str| line.is_empty() || (line.starts_with(comment_prefix) && !line.starts_with("//go:"));
        let mut outside = Vec::new();
        for (number, line) in (1_u32..).zip(self.text.lines()) {
            while let Some(symbol) = symbols.next_if(|it| it.lines.first <= number) {
                last_covered_line = last_covered_line.max(symbol.lines.last);
            }
            if number > last_covered_line && !is_comment(line.trim()) {
                outside.push(line);
            }
        }
        outside
    }
}

/// Computes the change of `old..new`, and adds a hit for each changed file to `answer`.
///
/// `new` must be empty or the snapshot's commit. If `old` is empty, every file counts as added. With three dots, the
/// change starts at the merge base of the two commits.
pub(super) fn between<'a>(
    view: &View<'a>,
    old: &str,
    new: &str,
    answer: &mut BrainAnswer,
) -> Result<CodeChange<'a>, Error> {
    let commit = view.snapshot.commit();
    // The third dot of `OLD...NEW` is at the start of `new`.
    let is_from_merge_base = new.starts_with('.');
    let new = new.trim_start_matches('.');
    if !new.is_empty() && view.repository.resolve(new)? != commit {
        return Err(Error::Invalid(format!(
            "the snapshot is that of commit {commit}, so the change must end there and not at {new}"
        )));
    }
    if old.is_empty() {
        let files = view.snapshot.files().iter();
        let added = files.map(|file| PathDifference { path: file.path.clone(), old: None, new: Some(file.blob) });
        return compare(view, commit, added.collect(), answer);
    }
    let mut old = view.repository.resolve(old)?;
    if is_from_merge_base {
        let base = view.repository.run(&["merge-base", &old.to_string(), &commit.to_string()], &[])?;
        old = ObjectId::parse(base.trim_ascii()).unwrap_or(old);
    }
    let mut differences: Vec<PathDifference> =
        view.repository.differences(&[CommitPair { old, new: commit }])?.into_iter().flatten().collect();
    // Leave out deleted files unless all paths are permitted: a snapshot cannot tell whether a path that it lacks may
    // be shown.
    let permits_all = view.snapshot.patterns().iter().any(|it| it == "**");
    differences.retain(|difference| view.snapshot.find(&difference.path).is_some() || permits_all);
    if !permits_all {
        let text = "only some paths are served, so deleted files are not followed".to_owned();
        answer.limits.push(Limit { kind: LimitKind::UnreadFiles, text });
    }
    compare(view, old, differences, answer)
}

/// Compares the old and the new version of each differing file. If there are too many files, the change stays empty,
/// and `answer` gets the reason.
fn compare<'a>(
    view: &View<'a>,
    old_commit: ObjectId,
    differences: Vec<PathDifference>,
    answer: &mut BrainAnswer,
) -> Result<CodeChange<'a>, Error> {
    let mut change = CodeChange::of(*view, &[])?;
    let mut removed = BTreeSet::new();
    if differences.len() > FILES_MAX as usize {
        answer.reason =
            format!("the change has {} files, and the brain follows at most {FILES_MAX}", differences.len());
        return Ok(change);
    }
    if differences.is_empty() {
        answer.verdict = Confidence::Verify;
        answer.reason = "no file differs between the two commits".to_owned();
    }
    for difference in &differences {
        let old = old_version(view, difference)?;
        let symbols = old.extraction.symbols.iter().filter(|it| it.kind != SymbolKind::Section);
        let mut removed_here: BTreeSet<String> = symbols.map(|it| it.name.clone()).collect();
        let Some(file) = view.snapshot.find(&difference.path) else {
            answer.hits.push(deleted_hit(old_commit, &difference.path, &old.text));
            change.unparsed.record_deleted(&difference.path, &old.text, &old.extraction);
            change.walk.start_removed(&difference.path, &old.text, &old.extraction, &removed_here)?;
            removed.append(&mut removed_here);
            continue;
        };
        let new = ComparedVersion { text: view.text(file)?, extraction: view.snapshot.extraction(file)? };
        for symbol in &new.extraction.symbols {
            removed_here.remove(&symbol.name);
        }
        change.unparsed.record(&difference.path, &new.text, &new.extraction);
        if difference.old.is_some() && new.extraction.outcome == ExtractionOutcome::Ingested {
            change.unparsed.record_old_version(&difference.path, &old.extraction);
        }
        change.walk.start_removed(&difference.path, &old.text, &old.extraction, &removed_here)?;
        removed.append(&mut removed_here);
        let names: BTreeSet<String> =
            old.symbols().symmetric_difference(&new.symbols()).map(|&(name, _)| name.to_owned()).collect();
        let comment_prefix = if Language::of(&difference.path) == Some(Language::Python) { "#" } else { "//" };
        let is_parsed = [&old, &new].iter().all(|version| version.extraction.outcome == ExtractionOutcome::Ingested)
            && view.snapshot.files()[file].role != FileRole::Document;
        let is_whole =
            !is_parsed || old.lines_outside_symbols(comment_prefix) != new.lines_outside_symbols(comment_prefix);
        let reason = match (difference.old, names.is_empty()) {
            (None, _) => "added".to_owned(),
            (_, true) => "changed".to_owned(),
            (_, false) => format!("changed in {}", some_of(names.iter().map(String::as_str))),
        };
        answer.hits.push(view.hit(HitKind::Target, &CodeLocation::whole(file), &new.text, reason));
        change.walk.start(file, is_whole, |it| names.contains(&it.name))?;
        change.targets.push(ImpactTarget::new(file, &new.extraction, names, is_whole));
    }
    change.targets.push(removed_symbols(view, removed)?);
    Ok(change)
}

fn deleted_hit(commit: ObjectId, path: &str, text: &str) -> Hit {
    let lines = all_lines(text);
    Hit {
        kind: HitKind::Target,
        anchor: Anchor { commit: commit.to_string(), path: path.to_owned(), lines, digest: digest_of(text, lines) },
        name: None,
        score: 0,
        reason: "deleted".to_owned(),
        hops: None,
        data: None,
    }
}

/// The target for the symbols that the change removes.
fn removed_symbols(view: &View<'_>, removed: BTreeSet<String>) -> Result<ImpactTarget, Error> {
    let mut names = BTreeSet::new();
    for name in removed {
        // If another file still defines the name, its users may mean that definition. Then keep the name only if it is
        // a compound, which is unlikely to be equal by coincidence.
        if crate::words::is_compound(&name) || view.snapshot.definitions(&name)?.is_empty() {
            names.insert(name);
        }
    }
    Ok(ImpactTarget { file: None, names, is_whole: false })
}

/// A file as it was before the change. The version is empty if the file is new, or if its old blob cannot be read.
fn old_version(view: &View<'_>, difference: &PathDifference) -> Result<ComparedVersion, Error> {
    let is_source = Language::of(&difference.path).is_some();
    let Some(Blob::Bytes(bytes)) = difference.old.map(|it| view.repository.read(it)).transpose()? else {
        return Ok(ComparedVersion {
            text: String::new(),
            extraction: Extraction::empty(ExtractionOutcome::Unsupported, "no content"),
        });
    };
    let mut extraction = if is_source {
        view.extractor.extract(&difference.path, &bytes).map_err(Error::io("run the parser"))?
    } else {
        Extraction::empty(ExtractionOutcome::Degraded, "")
    };
    Ok(ComparedVersion { text: extraction.text.take().unwrap_or_else(|| text_of(&bytes)), extraction })
}
