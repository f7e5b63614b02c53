//! Gives a clone the tags in the history of its commit, so that `git describe` works.
//!
//! A tag outside that history is left out, because it would bring another candidate into the clone. A tag that the git
//! gate does not protect is left out too. The author of a candidate could push such a tag, and so choose the version of
//! a build, or the "last release" that a test compares with.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::records::TAGS;

use super::source::upload_pack;
use super::{SourceAccess, source_access};
use crate::failure::Failure;
use crate::git::{Git, GitError, ObjectId};

/// Adds those protected tags of `source` that point into the history of `commit`. Returns a note for the user if
/// unprotected tags were left out.
///
/// # Errors
/// [`Failure`] if the repository does not provide its tags.
pub(crate) fn add(
    clone: &Git,
    source: &str,
    commit: &ObjectId,
    is_protected: impl Fn(&str) -> bool,
) -> Result<Option<String>, Failure> {
    add_listed(clone, source, &list(clone, source)?, commit, is_protected)
}

/// Asks `source` for its tags. Changes nothing in the clone.
pub(crate) fn list(clone: &Git, source: &str) -> Result<Vec<u8>, GitError> {
    let SourceAccess { git: remote, address: source } = source_access(&clone.folder().join(".git"), source);
    let mut arguments = vec!["ls-remote", "--tags"];
    arguments.extend(upload_pack(&source));
    arguments.extend(["--end-of-options", source.as_str()]);
    remote.run(&arguments)
}

/// Like [`add`], with the output of [`list`].
pub(crate) fn add_listed(
    clone: &Git,
    source: &str,
    listed: &[u8],
    commit: &ObjectId,
    is_protected: impl Fn(&str) -> bool,
) -> Result<Option<String>, Failure> {
    let SourceAccess { git: remote, address: source } = source_access(&clone.folder().join(".git"), source);
    let listed = String::from_utf8_lossy(listed);
    let listed: BTreeMap<&str, &str> =
        listed.lines().filter_map(|line| line.split_once('\t')).map(|(id, name)| (name, id)).collect();
    if listed.is_empty() {
        return Ok(None);
    }
    let history = clone.line(&["rev-list", &commit.to_string(), "--"])?;
    let history: BTreeSet<&str> = history.lines().collect();
    let mut ref_updates = Vec::new();
    let mut annotated_refspecs = Vec::new();
    let mut unprotected = 0_usize;
    for (name, id) in listed.iter().filter(|(name, _)| name.starts_with(TAGS) && !name.ends_with("^{}")) {
        // Git lists the target of an annotated tag under `NAME^{}`.
        let target = listed.get(format!("{name}^{{}}").as_str()).unwrap_or(id);
        if !history.contains(target) {
            continue;
        }
        if !is_protected(name) {
            unprotected += 1;
            continue;
        }
        ref_updates.push(format!("update {name} {target}\n"));
        if target != id {
            annotated_refspecs.push(format!("+{id}:{name}\n"));
        }
    }
    // First point each tag directly at its commit. The fetch of the annotated tags then transfers only the tag objects.
    clone.run_with_input(&["update-ref", "--stdin"], ref_updates.concat().as_bytes())?;
    if !annotated_refspecs.is_empty() {
        // Skip git's checks of the tag objects. A protected tag can never be replaced, so a malformed old tag would
        // fail every later check.
        let mut fetch = vec!["-c", "fetch.fsckObjects=false", "fetch", "--stdin"];
        fetch.extend(upload_pack(&source));
        fetch.extend(super::FETCH_OPTIONS);
        fetch.push(&source);
        remote.run_with_input(&fetch, annotated_refspecs.concat().as_bytes())?;
    }
    Ok((unprotected > 0).then(|| {
        format!(
            "the checkout lacks {unprotected} of the tags, because anyone can push them; \
             if the command needs them, protect their prefix too, as in redlatch propose protect refs/tags/"
        )
    }))
}
