//! Simulated commits of the landing queue. The gate's service builds them, and each verifier builds them again.
//!
//! The simulation has no git, so a commit is only its id of 20 bytes. The first three bytes describe its tree:
//!
//! - byte 0: how the commit's check ends;
//! - byte 1: how often a shared file was edited;
//! - byte 2: whether the tree has a file that two changes cannot both add.
//!
//! For stacked commits, the last two bytes are the arguments `copy` and `depth` of `stacked`.

use futures::future::BoxFuture;
use redlatch_types::records::{
    ActionPayload, BuildResult, ChangeApproval, ChangedLines, FileLines, LandingContents, LandingMethod,
    RequestedLanding, Text,
};
use redlatch_types::{Bytes, Digest, Name};
use redlatch_verifier::evaluate::{Evaluator, EvaluatorError, EvaluatorInput, EvaluatorReport};

use crate::organism::parse_name;
use crate::workload::Candidate;

/// What an agent has changed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Change {
    /// It touches only its own files.
    Separate,
    /// It fails the check, and so does every commit on top of it.
    Broken,
    /// It edits the shared file. It still applies on top of another such change, but the change's digest then differs.
    EditsFile,
    /// It adds a certain file, so it conflicts with another such change.
    AddsFile,
}

impl Change {
    /// The id of a commit with this change. `salt` fills the bytes that do not describe the tree.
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

/// The id of a commit that builds on no other commit of a stack.
fn id(tree: [u8; 3], salt: Digest) -> Bytes {
    Bytes([&tree, &salt.0[..15], &[0, 0]].concat())
}

/// The id of a commit in a stack, above `depth` other commits. Another `copy` changes the same lines under another id.
pub(crate) fn stacked(stack: u8, copy: u8, depth: u8) -> Bytes {
    Bytes([&[0; 3][..], &[stack; 15], &[copy, depth]].concat())
}

/// Lists the commits and changed lines that belong to a request: the stack up to `head`. If the request builds on
/// another request, `parent` is that request's commit, and the list begins above it.
pub(crate) fn own_work(head: &Bytes, parent: Option<&Bytes>) -> LandingContents {
    let [.., stack, copy, top] = head.0[..] else { unreachable!("an id has 20 bytes") };
    let bottom = parent.map_or(0, |it| it.0[19] + 1);
    // The list needs two ids for each ancestor: its commit and its tree. Here the commit's id serves as both.
    let ancestors = (bottom..top).rev().flat_map(|depth| std::iter::repeat_n(stacked(stack, copy, depth), 2)).collect();
    let file = |depth| {
        let path = u32::from_be_bytes([0, 0, stack, depth]);
        FileLines { path, added: vec![path], removed: Vec::new() }
    };
    let lines = ChangedLines { files: (bottom..=top).map(file).collect() };
    LandingContents::new(head.clone(), Some(ancestors)).with_lines(Some(&lines))
}

/// The contents that a proposer lists for a landing outside the queue: one commit, which adds one line to a file of its
/// own. Without that list, persons decide every landing after the first rollback. `None` for any other action.
pub(crate) fn listed_contents(payload: &ActionPayload) -> Option<Box<LandingContents>> {
    let commit = &payload.land()?.new;
    let path = u32::from_be_bytes(*Digest::of(&commit.0).0.first_chunk()?);
    let lines = ChangedLines { files: vec![FileLines { path, added: vec![path], removed: Vec::new() }] };
    Some(Box::new(LandingContents::new(commit.clone(), Some(Vec::new())).with_lines(Some(&lines))))
}

/// The result of a successful build of `commit` for the request. `change` is the digest of the change.
pub(crate) fn built(request: &RequestedLanding, commit: Bytes, change: Digest) -> BuildResult {
    let rebased_from = Some(request.head.clone()).filter(|it| *it != commit);
    let ancestors = Some(Vec::from_iter(rebased_from.clone()));
    BuildResult::Commit {
        commit: commit.clone(),
        contents: LandingContents { rebased_from, ..LandingContents::new(commit, ancestors) },
        change_digest: change,
    }
}

/// Applies a request on top of the commit `onto`. An exact request applies only on its own base, and keeps its commit.
/// For any other request, the two trees are merged byte by byte.
pub(crate) fn build(request: &RequestedLanding, onto: &Bytes) -> BuildResult {
    let requested = &request.head.0[..];
    let below = &onto.0[..];
    let is_exact = request.method == LandingMethod::Exact;
    if is_exact && *onto == request.base {
        return built(request, request.head.clone(), Digest::ZERO);
    }
    // The second condition: both commits add the file that only one of them can add.
    if is_exact || requested[2] & below[2] != 0 {
        return BuildResult::Conflict(Text::lossy("simulated"));
    }
    let commit = id(
        [requested[0] | below[0], requested[1] + below[1], requested[2] | below[2]],
        Digest::of(&[requested, below].concat()),
    );
    // The digest of the change depends on `onto` only if both commits edit the shared file.
    built(request, commit, Digest::of(&[requested, &[requested[1] * below[1]]].concat()))
}

/// A verifier's evaluator. It builds the request again, and objects if the intent has another commit or another digest
/// of the change. If the intent uses an approved review, the reviewed commit is checked in the same way.
pub(crate) struct Builder;

impl Evaluator for Builder {
    fn name(&self) -> Name {
        parse_name("request")
    }

    fn evaluate<'a>(&'a self, case: &'a EvaluatorInput) -> BoxFuture<'a, Result<EvaluatorReport, EvaluatorError>> {
        Box::pin(async move {
            let intent = case.intent();
            let request = intent.request.as_ref().ok_or("the intent has no request")?;
            let approval = intent.change.as_deref();
            let signed_change = approval.map(
                |(ChangeApproval::Review { change_digest, .. } | ChangeApproval::Approved { change_digest, .. })| {
                    *change_digest
                },
            );
            for land in intent.payload.land().into_iter().chain(intent.approved_review().map(|it| &it.land)) {
                match build(request, &land.old) {
                    BuildResult::Commit { commit: id, change_digest: change, .. }
                        if id == land.new && signed_change.is_none_or(|it| it == change) => {}
                    _ => return Ok(EvaluatorReport::rejecting("the commit is not the requested change")),
                }
            }
            Ok(EvaluatorReport {
                observations: vec!["the commit is the requested change".to_owned()],
                ..EvaluatorReport::default()
            })
        })
    }
}
