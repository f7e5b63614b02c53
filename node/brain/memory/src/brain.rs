//! The entry point for requests to the brain: `Brain::answer` passes each request to its handler.
//!
//! An answer can draw on the snapshot of the code, on the stored records (such as notes and locks), and on what the
//! journal says about blocks and missions. A request changes the store or the repository only if [`is_write`] says so.

mod advice;
mod apply;
mod garden;
mod recall;
mod remember;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::collections::BTreeMap;

use redlatch_brain_graph::{PermittedPaths, View};
use redlatch_brain_model::garden::Garden;
use redlatch_brain_model::job::Jobs;
use redlatch_brain_model::{Block, BrainAnswer, Request};
use redlatch_types::records::{Text, path_matcher};

use crate::error::Error;
use crate::marks::ProofMarks;
use crate::organism::{BrainCaller, BrainMission, OrganismFacts};
use crate::store::RecordStore;

/// One repository at one snapshot, with its records.
#[derive(Clone, Copy)]
pub struct Brain<'a> {
    /// The snapshot.
    pub view: View<'a>,
    /// The name of the repository.
    pub name: &'a str,
    /// The served paths.
    pub paths: &'a PermittedPaths,
    /// The records of this repository.
    pub store: &'a RecordStore,
    /// The store that all repositories share. It has the promotions, which share a note beyond its repository, and the
    /// rejections. It may be the same store as `store`.
    pub shared: &'a RecordStore,
    /// The unused proof marks.
    pub marks: &'a ProofMarks,
    /// What the journal says.
    pub organism: &'a OrganismFacts,
}

/// Answers one request of one caller.
#[derive(Clone, Copy)]
struct RequestHandler<'a> {
    brain: Brain<'a>,
    caller: &'a BrainCaller,
    /// The mission in which the caller works, if any.
    mission: Option<&'a BrainMission>,
    now_ms: u64,
}

/// Whether a request stores a record or creates a commit.
pub fn is_write(request: &Request) -> bool {
    matches!(request, Request::Signed(_)) || matches!(request, Request::Apply(it) if it.message.is_some())
}

/// Returns a function that tells whether a path belongs to `block`. It matches paths in the same way as the journal.
fn block_matcher(block: &Block) -> impl Fn(&str) -> bool + use<> {
    let paths: Vec<Text> = block.paths.iter().filter_map(|it| Text::new(it).ok()).collect();
    path_matcher(&paths)
}

impl Brain<'_> {
    /// Answers a request. `Remember` stores nothing: it returns a draft, which the caller signs with [`crate::sign`].
    ///
    /// # Errors
    /// If the request is not valid or not allowed, or if git, the snapshot or the store fails.
    pub fn answer(&self, request: &Request, caller: &BrainCaller, now_ms: u64) -> Result<BrainAnswer, Error> {
        let handler = RequestHandler { brain: *self, caller, mission: self.organism.mission_of(caller)?, now_ms };
        match request {
            Request::Seek(it) => handler.seek(it),
            Request::Impact(it) => handler.impact(it),
            Request::Context(it) => handler.context(it),
            Request::North(it) => handler.north(it),
            Request::Remember(it) => handler.draft(it),
            Request::Signed(it) => handler.store(it),
            Request::Recall(it) => handler.recall(it),
            Request::Garden(_) => self.garden(Garden::default(), now_ms),
            Request::FreshNotes(it) => handler.fresh_notes(it),
            Request::Prove(it) => handler.prove(it),
            Request::Apply(it) => handler.apply(it),
            Request::Jobs(_) => Err(Error::Invalid(Jobs::NEEDS_SERVICE.to_owned())),
            Request::Documents(it) => Ok(self.view.documents(it)?),
            Request::Blocks(options) => {
                // `covers` is called for every file, so build the matcher for each list of paths only once.
                let matchers = RefCell::new(BTreeMap::new());
                let covers = |block: &Block, path: &str| {
                    let mut matchers = matchers.borrow_mut();
                    let is_member = matchers.entry(block.paths.clone()).or_insert_with(|| block_matcher(block));
                    is_member(path)
                };
                Ok(self.view.block_report(options, &self.organism.blocks, &covers)?)
            }
        }
    }

    /// Whether `path` is one of the served paths, or is a folder that contains a served file.
    fn serves(&self, path: &str) -> bool {
        self.paths.permits(path) || self.view.snapshot.files().iter().any(|it| is_within(&it.path, path))
    }
}

impl RequestHandler<'_> {
    fn mission_id(&self) -> Option<&String> {
        self.mission.map(|it| &it.id)
    }

    fn is_maintainer(&self) -> bool {
        self.brain.organism.is_maintainer(&self.caller.subject)
    }
}

/// Whether `path` is `outer` or lies in that folder, in any letter case.
fn is_within(path: &str, outer: &str) -> bool {
    let parts = path.split_at_checked(outer.len());
    parts.is_some_and(|(start, rest)| start.eq_ignore_ascii_case(outer) && (rest.is_empty() || rest.starts_with('/')))
}
