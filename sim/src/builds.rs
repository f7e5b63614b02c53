//! Simulated commits of the landing queue. The gate's service builds them, and each verifier builds them again.
//!
//! The first three bytes of an id stand for the tree: how its check ends, how often a shared file was edited, and
//! whether it has a file that two changes cannot both add. From feature level 11 on, the last two bytes say which copy of
//! its change a commit is, and how many commits of its stack lie below it.

use futures::future::BoxFuture;
use redlatch_types::records::{
    BuildResult, ChangeApprovalV1, ChangedLinesV1, ContentsV1, FileLinesV1, LandingMethod, RequestedV1, Text,
};
use redlatch_types::{Bytes, Digest, Name};
use redlatch_verifier::evaluate::{Case, Evaluator, Report};

use crate::organism::parse_name;
use crate::workload::Candidate;

/// What an agent has changed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Change {
    /// It touches only its own files.
    Separate,
    /// It fails the check, and so does every commit on top of it.
    Broken,
    /// It edits the shared file. After another such change it still applies, but has another digest.
    EditsFile,
    /// It conflicts with another such change.
    AddsFile,
}

impl Change {
    /// A commit with this change.
    pub(crate) fn commit(self, salt: Digest) -> Bytes {
        let tree = match self {
            Change::Separate => [0, 0, 0],
            Change::Broken => [Candidate::Broken as u8, 0, 0],
            Change::EditsFile => [0, 1, 0],
            Change::AddsFile => [0, 0, 1],
        };
        id(tree, salt)
    }
}

fn id(tree: [u8; 3], salt: Digest) -> Bytes {
    Bytes([&tree, &salt.0[..17]].concat())
}

/// A commit in a stack, above `depth` others. All copies of a stack change the same lines.
pub(crate) fn stacked(stack: u8, copy: u8, depth: u8) -> Bytes {
    Bytes([&[0; 3][..], &[stack; 15], &[copy, depth]].concat())
}

/// The commits and lines of a stack up to `head`, above the commit of a parent.
pub(crate) fn own_work(head: &Bytes, parent: Option<&Bytes>) -> ContentsV1 {
    let [.., stack, copy, top] = head.0[..] else { unreachable!("an id has 20 bytes") };
    let bottom = parent.map_or(0, |it| it.0[19] + 1);
    // Each commit stands for its own tree too.
    let ancestors = (bottom..top).rev().flat_map(|it| std::iter::repeat_n(stacked(stack, copy, it), 2)).collect();
    let file = |depth| {
        let path = u32::from_be_bytes([0, 0, stack, depth]);
        FileLinesV1 { path, added: vec![path], removed: Vec::new() }
    };
    let lines = ChangedLinesV1 { files: (bottom..=top).map(file).collect() };
    ContentsV1 { tree: head.clone(), ancestors_optional: Some(ancestors), rebased_from_optional: None }
        .with_lines(Some(&lines))
}

/// The report of a built commit.
pub(crate) fn built(request: &RequestedV1, commit: Bytes, change: Digest) -> BuildResult {
    let rebased_from_optional = Some(request.head.clone()).filter(|it| *it != commit);
    let ancestors_optional = Some(Vec::from_iter(rebased_from_optional.clone()));
    BuildResult::Commit(commit.clone(), ContentsV1 { tree: commit, ancestors_optional, rebased_from_optional }, change)
}

/// Applies a request on top of a commit.
pub(crate) fn build(request: &RequestedV1, onto: &Bytes) -> BuildResult {
    let (own, below, is_exact) = (&request.head.0[..], &onto.0[..], request.method == LandingMethod::Exact);
    if is_exact && *onto == request.base {
        return built(request, request.head.clone(), Digest::ZERO);
    }
    if is_exact || own[2] & below[2] != 0 {
        return BuildResult::Conflict(Text::lossy("simulated"));
    }
    let commit = id([own[0] | below[0], own[1] + below[1], own[2] | below[2]], Digest::of(&[own, below].concat()));
    built(request, commit, Digest::of(&[own, &[own[1] * below[1]]].concat()))
}

/// A verifier's evaluator for built commits.
pub(crate) struct Builder;

impl Evaluator for Builder {
    fn name(&self) -> Name {
        parse_name("request")
    }

    fn evaluate<'a>(&'a self, case: &'a Case) -> BoxFuture<'a, Result<Report, String>> {
        Box::pin(async move {
            let intent = case.intent();
            let request = intent.request_optional.as_ref().ok_or("the intent has no request")?;
            let signed = intent.change_optional.as_deref();
            let signed = signed.map(|(ChangeApprovalV1::Review(it, _) | ChangeApprovalV1::Approved(it, _))| *it);
            for land in intent.payload.land().into_iter().chain(intent.approved_review().map(|it| &it.land)) {
                match build(request, &land.old) {
                    BuildResult::Commit(id, _, change) if id == land.new && signed.is_none_or(|it| it == change) => {}
                    _ => return Ok(Report::against("the commit is not the requested change")),
                }
            }
            Ok(Report { seen: vec!["the commit is the requested change".to_owned()], ..Report::default() })
        })
    }
}
