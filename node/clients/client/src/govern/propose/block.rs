//! Builds the proposals of `redlatch block ratify` and `redlatch block archive` from what the user has typed.
//!
//! Ratifying a block adds it to the constitution, or replaces the block of the same name. Archiving a block removes its
//! paths and checks.

use redlatch_link::spelling::ref_name_flaw;
use redlatch_types::Name;
use redlatch_types::records::{ActionPayload, BlockPayload, GitRef, RepositoryBlock, RiskClass};

use super::check::{Check, check_usable, completed};
use super::{parse, text};
use crate::client::request::RequestContent;
use crate::failure::Failure;
use crate::git::full_ref;
use crate::in_force::InForce;
use crate::progress::Reporter;

/// A named part of a repository, with the checks that a landing needs if it touches that part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockDefinition {
    /// The repository. Not needed if the organism has only one.
    pub repository: Option<Name>,
    /// Name of the block.
    pub name: Name,
    /// The branch for which the journal keeps the last receipts of the block's checks.
    pub branch: String,
    /// Patterns of its files and folders.
    pub paths: Vec<String>,
    /// Its checks. Each gets the block's repository, and the name `BLOCK/NAME`.
    pub checks: Vec<Check>,
    /// The risk class under which a landing that touches the block counts in a track record. `None` keeps the block's
    /// current risk class.
    pub risk: Option<RiskClass>,
}

impl BlockDefinition {
    pub(super) fn content(&self) -> RequestContent {
        RequestContent::of("block ratify")
            .texts("repository", self.repository.as_slice())
            .text("name", &self.name)
            .text("branch", &self.branch)
            .texts("paths", &self.paths)
            .texts("risk", self.risk)
            .texts("checks", self.checks.iter().map(|it| serde_json::json!(it)))
    }

    /// Builds the action that adds this block, or replaces the block of the same name.
    pub(super) fn ratification(&self, in_force: &InForce, reporter: &Reporter) -> Result<ActionPayload, Failure> {
        if let Some(flaw) = ref_name_flaw(&self.branch) {
            return Err(Failure::usage(format!("--branch {flaw}")));
        }
        let paths = parse::patterns(&self.paths).map_err(|flaw| Failure::usage(format!("--path {flaw}")))?;
        let branch = GitRef {
            repository: gated_repository(self.repository.as_ref(), in_force)?,
            reference: text("--branch", &full_ref(&self.branch))?,
        };
        if in_force.constitution.checks_of(&branch).next().is_none() {
            reporter.notice("warning: the branch has no check of its own, so every landing needs the checks of all blocks: see redlatch propose check");
        }

        let checks = self.checks.iter().map(|typed| {
            let check = Check {
                repository: branch.repository.to_string(),
                name: format!("{}/{}", self.name, typed.name),
                ..typed.clone()
            };
            completed(check, in_force)
        });
        let current_block = in_force.constitution.block(&branch.repository, &self.name);
        // `with_next_versions` replaces the two versions of 0.
        let block = in_force.constitution.with_next_versions(RepositoryBlock {
            name: self.name.clone(),
            paths,
            checks: checks.collect::<Result<_, _>>()?,
            branch,
            boundary_version: 0,
            contract_version: 0,
            risk: self.risk.or(current_block.and_then(|it| it.risk)),
        });
        validated_action(BlockPayload::Ratify(block), &self.name, in_force)
    }
}

/// Builds the action that archives a block.
pub(super) fn archival(repository: Option<&Name>, name: &Name, in_force: &InForce) -> Result<ActionPayload, Failure> {
    // A named repository is accepted even if it has no git gate, because a block can outlive that gate.
    let repository = repository.cloned().map_or_else(|| gated_repository(None, in_force), Ok)?;
    validated_action(BlockPayload::Archive { repository, name: name.clone() }, name, in_force)
}

/// Returns the named repository if it has a git gate. Without a name, returns the only repository that has one.
fn gated_repository(repository: Option<&Name>, in_force: &InForce) -> Result<Name, Failure> {
    let name = in_force.named_repository(repository.map_or("", Name::as_str))?;
    Name::new(&name).map_err(|fault| Failure::usage(fault.to_string()))
}

/// Returns the change as an action, or says why the change is invalid. The journal would also refuse an invalid change,
/// but would not name the reason.
fn validated_action(change: BlockPayload, name: &Name, in_force: &InForce) -> Result<ActionPayload, Failure> {
    let next = in_force.constitution.after_block_change(&change).map_err(|fault| fault.to_string());
    next.and_then(|it| check_usable(&it, in_force)).map_err(|fault| {
        Failure::usage(format!("block {name}: {fault}")).hint("redlatch block list shows the blocks")
    })?;
    Ok(ActionPayload::BlockChange(Box::new(change)))
}
