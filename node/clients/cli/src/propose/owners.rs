//! The options of `redlatch propose owners`, which says which persons must approve the actions in a repository, on a
//! path or on a resource. The command imports a CODEOWNERS file, or sets or removes one rule.

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use redlatch_client::Failure;
use redlatch_client::propose::{OwnersEdit, OwnersProposal, ProposedChange, find_codeowners};
use redlatch_types::records::{OwnedTarget, Text};
use redlatch_types::{Name, SubjectId};

#[derive(Args)]
#[command(group(ArgGroup::new("rule").args(["persons", "remove"])))]
pub(super) struct OwnersChange {
    /// A CODEOWNERS file, which replaces all rules for paths. Default: the one of this clone that GitHub would use.
    #[arg(conflicts_with_all = ["persons", "remove", "path", "resource"])]
    file: Option<PathBuf>,
    /// The persons behind an account, a team or an address in the file; may be repeated. @NAME= leaves it out. Default:
    /// @anna is the person anna.
    #[arg(long = "map", value_name = "@NAME=PERSONS", conflicts_with_all = ["persons", "remove", "path", "resource"])]
    mappings: Vec<String>,
    /// Read no file, and set one rule with this owner; may be repeated. Without --path or --resource, the rule covers
    /// every action in the repository or realm.
    #[arg(long = "person", value_name = "NAME")]
    persons: Vec<SubjectId>,
    /// The rule covers the files that match this pattern, written as in CODEOWNERS.
    #[arg(long, value_name = "PATTERN", value_parser = text, requires = "rule", conflicts_with = "resource")]
    path: Option<Text>,
    /// The rule covers the resources with this prefix, such as calls/refunds or refs/tags/.
    #[arg(long, value_name = "PREFIX", value_parser = text, requires = "rule")]
    resource: Option<Text>,
    /// How many owners of a rule must approve.
    #[arg(long, value_name = "NUMBER", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    approvals: u64,
    /// Remove the rule.
    #[arg(long, conflicts_with = "approvals")]
    remove: bool,
    /// The repository, or the realm of an effector. Default: the only repository.
    #[arg(long, visible_alias = "realm", value_name = "NAME")]
    repository: Option<Name>,
}

impl OwnersChange {
    pub(super) fn change(self) -> Result<ProposedChange, Failure> {
        let owned = self
            .path
            .map(OwnedTarget::Paths)
            .or(self.resource.map(OwnedTarget::Resources))
            .unwrap_or(OwnedTarget::Realm);
        let edit = if self.remove {
            OwnersEdit::Remove(owned)
        } else if self.persons.is_empty() {
            OwnersEdit::Import {
                path: self.file.map_or_else(|| find_codeowners(Path::new(".")), Ok)?,
                mappings: self.mappings,
            }
        } else {
            OwnersEdit::Set { owned, persons: self.persons }
        };
        let mut ownership = OwnersProposal::new(edit);
        ownership.realm = self.repository;
        ownership.approvals = self.approvals;
        Ok(ProposedChange::Owners(ownership))
    }
}

fn text(typed: &str) -> Result<Text, String> {
    Text::new(typed).map_err(|it| it.to_string())
}
