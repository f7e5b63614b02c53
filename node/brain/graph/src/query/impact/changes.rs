//! Finds the symbols that differ between two commits.
//!
//! It compares the text of each symbol, so no attribute of the repository can hide a change as it can in a diff. A change
//! outside all symbols counts for the whole file, unless it is a line comment.

use std::collections::BTreeSet;

use redlatch_brain_model::{
    Anchor, Answer, Extraction, Hit, HitKind, Limit, LimitKind, Lines, Outcome, SymbolKind, Verdict,
};

use super::{Change, FILES_MAX, Target};
use crate::error::Error;
use crate::git::{Blob, Difference, ObjectId};
use crate::kinds::{Language, Role};
use crate::view::{Place, View, all_lines, digest_of, some_of, text_of};

/// One version of a file.
struct Version {
    text: String,
    extraction: Extraction,
}

impl Version {
    /// The name and the lines of each symbol.
    fn symbols(&self) -> BTreeSet<(&str, Vec<&str>)> {
        let lines: Vec<&str> = self.text.lines().collect();
        let part = |it: Lines| {
            lines
                .get(it.first.saturating_sub(1) as usize..lines.len().min(it.last as usize))
                .unwrap_or_default()
                .to_vec()
        };
        self.extraction.symbols.iter().map(|it| (it.name.as_str(), part(it.lines))).collect()
    }

    /// The lines outside all symbols, without empty lines and line comments.
    fn rest(&self, comment: &str) -> Vec<&str> {
        let mut symbols = self.extraction.symbols.iter().peekable();
        let mut covered = 0;
        let is_outside = |(number, _): &(u32, &str)| {
            while let Some(symbol) = symbols.next_if(|it| it.lines.first <= *number) {
                covered = covered.max(symbol.lines.last);
            }
            *number > covered
        };
        // `//go:build` and its like are orders to the compiler.
        let is_comment = |line: &str| line.is_empty() || (line.starts_with(comment) && !line.starts_with("//go:"));
        (1..)
            .zip(self.text.lines())
            .filter(is_outside)
            .map(|(_, line)| line)
            .filter(|it| !is_comment(it.trim()))
            .collect()
    }
}

/// The change of `old..new`. Adds a hit for each changed file to `answer`.
pub(super) fn between<'a>(view: &View<'a>, old: &str, new: &str, answer: &mut Answer) -> Result<Change<'a>, Error> {
    let commit = view.snapshot.commit();
    // The third dot of `OLD...NEW` is at the start of `new`.
    let is_from_fork = new.starts_with('.');
    let new = new.trim_start_matches('.');
    if !new.is_empty() && view.repository.resolve(new)? != commit {
        return Err(Error::Invalid(format!(
            "the snapshot is that of commit {commit}, so the change must end there and not at {new}"
        )));
    }
    if old.is_empty() {
        let files = view.snapshot.files().iter();
        let added = files.map(|it| Difference { path: it.path.clone(), old: None, new: Some(it.blob) });
        return compare(view, commit, added.collect(), answer);
    }
    let mut old = view.repository.resolve(old)?;
    if is_from_fork {
        let base = view.repository.run(&["merge-base", &old.to_string(), &commit.to_string()], &[])?;
        old = ObjectId::parse(base.trim_ascii()).unwrap_or(old);
    }
    let mut differences: Vec<Difference> =
        view.repository.differences(&[(old, commit)])?.into_iter().flatten().collect();
    // A snapshot cannot say whether a deleted path was permitted, unless all are.
    let permits_all = view.snapshot.patterns().iter().any(|it| it == "**");
    differences.retain(|it| view.snapshot.find(&it.path).is_some() || permits_all);
    if !permits_all {
        let text = "only some paths are served, so deleted files are not followed".to_owned();
        answer.limits.push(Limit { kind: LimitKind::UnreadFiles, text });
    }
    compare(view, old, differences, answer)
}

fn compare<'a>(
    view: &View<'a>,
    old_commit: ObjectId,
    differences: Vec<Difference>,
    answer: &mut Answer,
) -> Result<Change<'a>, Error> {
    let mut change = Change::of(*view, &[])?;
    let mut removed = BTreeSet::new();
    if differences.len() > FILES_MAX as usize {
        answer.reason =
            format!("the change has {} files, and the brain follows at most {FILES_MAX}", differences.len());
        return Ok(change);
    }
    if differences.is_empty() {
        answer.verdict = Verdict::Verify;
        answer.reason = "no file differs between the two commits".to_owned();
    }
    for difference in &differences {
        let old = old_version(view, difference)?;
        let symbols = old.extraction.symbols.iter().filter(|it| it.kind != SymbolKind::Section);
        let mut gone: BTreeSet<String> = symbols.map(|it| it.name.clone()).collect();
        let Some(file) = view.snapshot.find(&difference.path) else {
            answer.hits.push(deleted(old_commit, &difference.path, &old.text));
            change.gaps.note_deleted(&difference.path, &old.text, &old.extraction);
            change.walk.start_removed(&difference.path, &old.text, &old.extraction, &gone)?;
            removed.append(&mut gone);
            continue;
        };
        let new = Version { text: view.text(file)?, extraction: view.snapshot.extraction(file)? };
        for symbol in &new.extraction.symbols {
            gone.remove(&symbol.name);
        }
        change.gaps.note(&difference.path, &new.text, &new.extraction);
        if difference.old.is_some() && new.extraction.outcome == Outcome::Ingested {
            change.gaps.note_old_version(&difference.path, &old.extraction);
        }
        change.walk.start_removed(&difference.path, &old.text, &old.extraction, &gone)?;
        removed.append(&mut gone);
        let names: BTreeSet<String> =
            old.symbols().symmetric_difference(&new.symbols()).map(|&(name, _)| name.to_owned()).collect();
        let comment = if Language::of(&difference.path) == Some(Language::Python) { "#" } else { "//" };
        let is_parsed = [&old, &new].iter().all(|it| it.extraction.outcome == Outcome::Ingested)
            && view.snapshot.files()[file].role != Role::Document;
        let is_whole = !is_parsed || old.rest(comment) != new.rest(comment);
        let reason = match (difference.old, names.is_empty()) {
            (None, _) => "added".to_owned(),
            (_, true) => "changed".to_owned(),
            (_, false) => format!("changed in {}", some_of(names.iter().map(String::as_str))),
        };
        answer.hits.push(view.hit(HitKind::Target, &Place::whole(file), &new.text, reason));
        change.walk.start(file, is_whole, |it| names.contains(&it.name))?;
        change.targets.push(Target::new(file, &new.extraction, names, is_whole));
    }
    change.targets.push(removed_symbols(view, removed)?);
    Ok(change)
}

fn deleted(commit: ObjectId, path: &str, text: &str) -> Hit {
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

fn removed_symbols(view: &View<'_>, removed: BTreeSet<String>) -> Result<Target, Error> {
    let mut names = BTreeSet::new();
    for name in removed {
        // Where another file defines the name, only a distinctive one says that its users meant the removed symbol.
        if crate::words::is_compound(&name) || view.snapshot.definitions(&name)?.is_empty() {
            names.insert(name);
        }
    }
    Ok(Target { file: None, names, is_whole: false })
}

fn old_version(view: &View<'_>, difference: &Difference) -> Result<Version, Error> {
    let is_source = Language::of(&difference.path).is_some();
    let Some(Blob::Bytes(bytes)) = difference.old.map(|it| view.repository.read(it)).transpose()? else {
        return Ok(Version { text: String::new(), extraction: Extraction::empty(Outcome::Unsupported, "no content") });
    };
    let mut extraction = if is_source {
        view.extractor.extract(&difference.path, &bytes).map_err(Error::io("run the parser"))?
    } else {
        Extraction::empty(Outcome::Degraded, "")
    };
    Ok(Version { text: extraction.text.take().unwrap_or_else(|| text_of(&bytes)), extraction })
}
