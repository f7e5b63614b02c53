//! A block, as people write it for `redlatch block ratify`.

use redlatch_link::spelling::ref_name_flaw;
use redlatch_types::Name;
use redlatch_types::records::{ActionPayload, BlockPayload, BlockV1, GitRef, RiskClass};

use super::check::{Check, check_usable, completed};
use super::{parse, text};
use crate::client::request::Content;
use crate::failure::Failure;
use crate::git::full_ref;
use crate::in_force::InForce;
use crate::progress::Reporter;

/// A named part of a repository, with the checks that a landing needs if it touches that part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Block {
    /// The repository. Not needed if the organism has only one.
    pub repository: Option<Name>,
    /// Name of the block.
    pub name: Name,
    /// The branch whose receipts are listed.
    pub branch: String,
    /// Patterns of its files and folders.
    pub paths: Vec<String>,
    /// Its checks. Each gets the block's repository, and the name `BLOCK/NAME`.
    pub checks: Vec<Check>,
    /// Sorts the cases that touch the block. `None` keeps its risk.
    pub risk: Option<RiskClass>,
}

impl Block {
    pub(super) fn content(&self) -> Content {
        Content::of("block ratify")
            .texts("repository", self.repository.as_slice())
            .text("name", &self.name)
            .text("branch", &self.branch)
            .texts("paths", &self.paths)
            .texts("risk", self.risk)
            .texts("checks", self.checks.iter().map(|it| serde_json::json!(it)))
    }

    pub(super) fn ratification(&self, in_force: &InForce, reporter: &Reporter) -> Result<ActionPayload, Failure> {
        if let Some(flaw) = ref_name_flaw(&self.branch) {
            return Err(Failure::usage(format!("--branch {flaw}")));
        }
        let paths = parse::patterns(&self.paths).map_err(|flaw| Failure::usage(format!("--path {flaw}")))?;
        let branch = GitRef {
            repository: named(self.repository.as_ref(), in_force)?,
            reference: text("--branch", &full_ref(&self.branch))?,
        };
        if in_force.constitution.checks_of(&branch).next().is_none() {
            reporter.notice("warning: the branch has no check of its own, so every landing needs the checks of all blocks: see redlatch propose check");
        }

        let checks = self.checks.iter().map(|it| {
            let check = Check {
                repository: branch.repository.to_string(),
                name: format!("{}/{}", self.name, it.name),
                ..it.clone()
            };
            completed(check, in_force)
        });
        let old = in_force.constitution.block(&branch.repository, &self.name);
        let block = in_force.constitution.with_next_versions(BlockV1 {
            name: self.name.clone(),
            paths,
            checks: checks.collect::<Result<_, _>>()?,
            branch,
            boundary_version: 0,
            contract_version: 0,
            risk_optional: self.risk.or(old.and_then(|it| it.risk_optional)),
        });
        checked(BlockPayload::Ratify(block), &self.name, in_force)
    }
}

pub(super) fn archival(repository: Option<&Name>, name: &Name, in_force: &InForce) -> Result<ActionPayload, Failure> {
    // A block can outlive the gate of its repository.
    let repository = repository.cloned().map_or_else(|| named(None, in_force), Ok)?;
    checked(BlockPayload::Archive(repository, name.clone()), name, in_force)
}

fn named(repository: Option<&Name>, in_force: &InForce) -> Result<Name, Failure> {
    let name = in_force.named_repository(repository.map_or("", Name::as_str))?;
    Name::new(&name).map_err(|fault| Failure::usage(fault.to_string()))
}

/// Refuses a change that the journal would refuse without naming the reason.
fn checked(change: BlockPayload, name: &Name, in_force: &InForce) -> Result<ActionPayload, Failure> {
    let next = in_force.constitution.after_block_change(&change).map_err(|fault| fault.to_string());
    next.and_then(|it| check_usable(&it, in_force)).map_err(|fault| {
        Failure::usage(format!("block {name}: {fault}")).hint("redlatch block list shows the blocks")
    })?;
    Ok(ActionPayload::BlockChange(Box::new(change)))
}
