//! Builds the proposal of `redlatch propose owners`: who must approve the actions in a realm, on a resource or on a
//! path.
//!
//! A proposal sets or removes one owner rule, or imports all rules for paths from a CODEOWNERS file.

mod codeowners;
mod dialect;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use redlatch_base::file;
use redlatch_types::records::{
    ActorKind, CALLS, Constitution, OwnedTarget, OwnerRule, Owners, PathRules, RELEASES, Text,
};
use redlatch_types::{Digest, Name, SubjectId};

use super::parse;
use crate::client::request::RequestContent;
use crate::clone::is_clone_of;
use crate::failure::Failure;
use crate::git::Git;
use crate::in_force::InForce;
use crate::progress::Reporter;

use codeowners::PersonsByHandle;
use dialect::ForgeDialect;

/// Where the forges look for the file. The folder of a forge comes first, because it says how to read the file.
const CODEOWNERS_PATHS: [&str; 5] =
    [".github/CODEOWNERS", ".gitlab/CODEOWNERS", ".gitea/CODEOWNERS", "CODEOWNERS", "docs/CODEOWNERS"];
/// GitHub ignores a larger file.
const CODEOWNERS_BYTES_MAX: u64 = 3_000_000;

/// A change of the owners in one realm.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct OwnersProposal {
    /// The repository, or the realm of an effector. `None` if the organism has only one repository.
    pub realm: Option<Name>,
    /// How many owners of each rule must approve.
    pub approvals: u64,
    /// What changes.
    pub edit: OwnersEdit,
}

/// Which rules about owners change.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum OwnersEdit {
    /// Replace all rules for paths with a CODEOWNERS file.
    Import {
        /// The file.
        path: PathBuf,
        /// Each maps an account or team in the file to persons, as in `@team=anna,ben`.
        mappings: Vec<String>,
    },
    /// Add a rule, or replace the owners of the existing rule.
    Set {
        /// What the rule covers.
        owned: OwnedTarget,
        /// Its owners.
        persons: Vec<SubjectId>,
    },
    /// Remove a rule.
    Remove(OwnedTarget),
}

/// The CODEOWNERS file that GitHub would use, in the clone that contains this folder.
///
/// # Errors
/// [`Failure`] if the clone has no such file.
pub fn find_codeowners(folder: &Path) -> Result<PathBuf, Failure> {
    let top = Git::in_folder(folder).line(&["rev-parse", "--show-toplevel"]);
    let top = top.map_or_else(|_| folder.to_owned(), PathBuf::from);
    CODEOWNERS_PATHS.iter().map(|it| top.join(it)).find(|it| it.is_file()).ok_or_else(|| {
        Failure::usage(format!("{} has none of the files {}", top.display(), CODEOWNERS_PATHS.join(", ")))
            .hint("run this in a clone, name the file, or name the owners with --person")
    })
}

impl OwnersProposal {
    /// A change in the only repository, where one owner approves.
    pub fn new(edit: OwnersEdit) -> OwnersProposal {
        OwnersProposal { realm: None, approvals: 1, edit }
    }

    pub(super) fn content(&self) -> RequestContent {
        let content =
            RequestContent::of("propose owners").texts("realm", &self.realm).text("approvals", self.approvals);
        match &self.edit {
            OwnersEdit::Import { path, mappings } => content.files("file", [path]).texts("map", mappings),
            OwnersEdit::Set { owned, persons } => content.text("owned", owned).texts("persons", persons),
            OwnersEdit::Remove(owned) => content.text("remove", owned),
        }
    }

    /// The next constitution, with these owners. Tells the user of each rule that is added or removed.
    pub(super) fn amended(&self, in_force: &InForce, now: u64, reporter: &Reporter) -> Result<Constitution, Failure> {
        let current = in_force.constitution.owner_rules();
        let rules = self.resulting_rules(in_force, reporter)?;
        if rules == current {
            return Err(Failure::usage("this changes no rule about owners").hint("redlatch governance lists them"));
        }
        for rule in current.iter().filter(|it| !rules.contains(it)) {
            reporter.notice(format!("removes {rule}"));
        }
        let added = Vec::from_iter(rules.iter().filter(|it| !current.contains(it)));
        for rule in &added {
            check_rule(rule, in_force)?;
            reporter.notice(format!("adds {rule}"));
        }
        let needing_every_owner = added.iter().filter(|rule| rule.owners.approvals == rule.owners.persons.len() as u64);
        for person in BTreeSet::from_iter(needing_every_owner.flat_map(|it| &it.owners.persons)) {
            reporter.notice(format!("warning: a rule needs {person}, who cannot approve their own requests"));
        }
        // A CODEOWNERS file often has lines for files that are gone, and the forge accepts those too.
        if let OwnersEdit::Import { path, .. } = &self.edit {
            let folder = path.parent().filter(|it| it.is_dir()).unwrap_or(Path::new("."));
            unmatched_in(folder, &added).iter().for_each(|sentence| reporter.notice(format!("note: {sentence}")));
        }
        let mut next = Constitution {
            old_runtime_approval_digest: Digest::ZERO,
            effective_at: now,
            ..in_force.constitution.successor()
        };
        next.set_owner_rules(&rules);
        next.check_owner_rules().map_err(|it| Failure::usage(it.to_string()))?;
        Ok(next)
    }

    /// Returns the rules of all realms after this change.
    ///
    /// A changed rule keeps its position in the list, because only the last matching rule applies to a file.
    fn resulting_rules(&self, in_force: &InForce, reporter: &Reporter) -> Result<Vec<OwnerRule>, Failure> {
        let realm = match (&self.realm, &in_force.gated_repositories()[..]) {
            (Some(named), _) => named.clone(),
            (None, &[only]) => only.clone(),
            (None, _) => return Err(Failure::usage("name the repository or the realm with --repository")),
        };
        let mut rules = in_force.constitution.owner_rules();
        match &self.edit {
            OwnersEdit::Import { path, mappings } => {
                let handles = PersonsByHandle::new(enrolled_persons(in_force), mappings).map_err(Failure::usage)?;
                let bytes = file::read_at_most(path, CODEOWNERS_BYTES_MAX)?;
                let dialect =
                    ForgeDialect::of(&path.canonicalize().unwrap_or(path.clone()), &addresses(path, &realm, in_force));
                let import =
                    codeowners::read(&String::from_utf8_lossy(&bytes), dialect, &handles, &realm, self.approvals);
                for warning in &import.warnings {
                    reporter.notice(format!("warning: {warning}"));
                }
                if !import.unconverted.is_empty() {
                    let text =
                        format!("cannot map these parts of {}: {}", path.display(), import.unconverted.join(", "));
                    return Err(Failure::usage(text)
                        .hint("name the persons with --map @NAME=anna,ben, or leave a name out with --map @NAME="));
                }
                let is_replaced = |rule: &OwnerRule| rule.realm == realm && matches!(rule.owned, OwnedTarget::Paths(_));
                let index = rules.iter().position(is_replaced).unwrap_or(rules.len());
                rules.retain(|it| !is_replaced(it));
                rules.splice(index..index, import.rules);
            }
            OwnersEdit::Set { owned, persons } => {
                let owners = Owners::new(self.approvals, persons.iter().cloned());
                match rules.iter().rposition(|rule| rule.realm == realm && rule.owned == *owned) {
                    Some(index) => rules[index].owners = owners,
                    None => {
                        if matches!(owned, OwnedTarget::Paths(_))
                            && in_force.constitution.path_rules(&realm).has_owners()
                        {
                            reporter.notice(format!("{owned} comes last, so it takes its files from earlier rules"));
                        }
                        rules.push(OwnerRule { realm, owned: owned.clone(), owners });
                    }
                }
            }
            OwnersEdit::Remove(owned) => rules.retain(|rule| rule.realm != realm || rule.owned != *owned),
        }
        Ok(rules)
    }

    /// Returns a sentence if the typed pattern matches no file in the clone that contains the current folder.
    pub(super) fn unmatched(&self, in_force: &InForce) -> Vec<String> {
        let OwnersEdit::Set { owned: owned @ OwnedTarget::Paths(_), .. } = &self.edit else { return Vec::new() };
        let rules = self.resulting_rules(in_force, &Reporter::default()).unwrap_or_default();
        let current = in_force.constitution.owner_rules();
        let is_new = |rule: &&OwnerRule| {
            current.iter().all(|existing| existing.realm != rule.realm || existing.owned != rule.owned)
        };
        let is_here = |rule: &&OwnerRule| is_clone_of(&Git::in_folder(Path::new(".")), rule.realm.as_str(), in_force);
        let typed = rules.iter().filter(|it| it.owned == *owned).filter(is_new).filter(is_here);
        unmatched_in(Path::new("."), &Vec::from_iter(typed))
    }
}

/// Returns a sentence for each rule that matches no file in the clone that contains `folder`. Empty outside a clone.
fn unmatched_in(folder: &Path, rules: &[&OwnerRule]) -> Vec<String> {
    let listed = Git::in_folder(folder).run(&["ls-tree", "-r", "-z", "--name-only", "--full-tree", "HEAD"]);
    let Ok(files) = listed else { return Vec::new() };
    let files = String::from_utf8_lossy(&files);
    let matches_nothing = |rule: &&&OwnerRule| {
        let only_this_rule = PathRules::new([OwnerRule::clone(rule)]);
        files.split_terminator('\0').all(|file| only_this_rule.rule_of(file).is_none())
    };
    rules
        .iter()
        .filter(matches_nothing)
        .map(|rule| format!("{} matches no file of this clone today", rule.owned))
        .collect()
}

/// The addresses of the repository: the one that persons have approved, and `origin` of the clone that has the file.
fn addresses(file: &Path, realm: &Name, in_force: &InForce) -> Vec<String> {
    let approved = in_force.repositories.iter().filter(|it| it.name == *realm).map(|it| it.url.to_string());
    let folder = file.parent().filter(|it| it.is_dir()).unwrap_or(Path::new("."));
    approved.chain(Git::in_folder(folder).line(&["config", "remote.origin.url"])).collect()
}

/// Leaves out a subject that is only an additional client of a person.
fn enrolled_persons(in_force: &InForce) -> Vec<SubjectId> {
    let enrolled = in_force.subjects.iter().filter(|it| it.revoked_at.is_none());
    let persons =
        enrolled.filter(|subject| subject.actor_kind == ActorKind::Human && *subject.person() == subject.subject_id);
    persons.map(|it| it.subject_id.clone()).collect()
}

/// Refuses a new rule that would cover nothing, or that names an owner who could not approve.
fn check_rule(rule: &OwnerRule, in_force: &InForce) -> Result<(), Failure> {
    let invalid = |why: String| Failure::usage(format!("{rule}: {why}"));
    let realm = &rule.realm;
    rule.validate().map_err(|it| invalid(it.to_string()))?;
    if !in_force.realms_with_executor().contains(realm) {
        return Err(invalid(format!("{realm} has no git gate and no effector")).hint("redlatch governance lists them"));
    }
    match &rule.owned {
        OwnedTarget::Paths(_) if in_force.effector_address(realm).is_some() => {
            return Err(invalid("an effector has no files".to_owned()).hint("name a call with --resource calls/NAME"));
        }
        OwnedTarget::Resources(prefix) => check_prefix(prefix, realm, in_force).map_err(invalid)?,
        OwnedTarget::Realm | OwnedTarget::Paths(_) => {}
    }
    let enrolled = enrolled_persons(in_force);
    for person in &rule.owners.persons {
        if !enrolled.contains(person) {
            return Err(invalid(format!("{person} is no enrolled person")).hint("redlatch governance lists them"));
        }
        if !in_force.may_answer_in(person.as_str(), realm.as_str()) {
            return Err(invalid(format!("{person} lacks the scope {realm}"))
                .hint("add it first, with redlatch propose subject scopes"));
        }
    }
    Ok(())
}

/// Fails if `prefix` cannot match any resource of `realm`.
///
/// The resources of an effector are calls and releases, and those of a repository are refs. A realm without the address
/// of an effector counts as a repository only if a grant or a rule shows that it is one. Otherwise the realm may belong
/// to a script, whose resources can have any name.
fn check_prefix(prefix: &Text, realm: &Name, in_force: &InForce) -> Result<(), String> {
    let prefix = prefix.as_str();
    let has_checks = in_force.constitution.all_checks().any(|it| it.repository == *realm);
    let mut granted = in_force.grants.iter().flat_map(|(it, _)| &it.resource_environment_scope);
    let is_repository = has_checks
        || in_force.constitution.change_approvals.contains(realm)
        || in_force.repositories.iter().any(|it| it.name == *realm)
        || granted.any(|scope| scope.repository == *realm && scope.ref_prefix.as_str().starts_with("refs/"));
    let beginnings: &[&str] = if in_force.effector_address(realm).is_some() {
        &[CALLS, RELEASES]
    } else if is_repository {
        &["refs/"]
    } else {
        &[""]
    };
    if prefix.contains('*') {
        return Err("a prefix has no wildcards".to_owned());
    }
    if !beginnings.iter().any(|it| prefix.starts_with(it)) {
        return Err(format!("the resources of {realm} begin with {}", beginnings.join(" or ")));
    }
    if prefix.starts_with("refs/") {
        parse::ref_prefixes(&[prefix.to_owned()])?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_kit::id;
    use redlatch_types::records::{AddedRepository, EFFECTOR_SCHEME};

    use super::*;

    fn organism() -> InForce {
        InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode")
    }

    fn paths(pattern: &str) -> OwnedTarget {
        OwnedTarget::Paths(Text::lossy(pattern))
    }

    fn set(owned: OwnedTarget, person: &str) -> OwnersProposal {
        OwnersProposal::new(OwnersEdit::Set { owned, persons: vec![id(person)] })
    }

    /// Puts a change into force, and returns all rules.
    fn apply(rules: &mut InForce, change: &OwnersProposal) -> Result<Vec<String>, String> {
        rules.constitution = change.amended(rules, 0, &Reporter::default()).map_err(|it| it.text)?;
        Ok(rules.constitution.owner_rules().iter().map(ToString::to_string).collect())
    }

    #[test]
    fn an_import_takes_the_file_that_github_takes_and_replaces_only_paths() {
        let folder = tempfile::tempdir().expect("a folder");
        Git::in_folder(folder.path()).run(&["init", "-q"]).expect("a clone");
        assert!(find_codeowners(folder.path()).is_err());
        for location in ["docs/CODEOWNERS", "CODEOWNERS", ".github/CODEOWNERS"] {
            let path = folder.path().join(location);
            std::fs::create_dir_all(path.parent().expect("a folder")).expect("writable");
            std::fs::write(&path, "/a @deputy\n/b @deputy").expect("writable");
            let found = find_codeowners(&folder.path().join("docs")).expect("a file");
            assert_eq!(found, path.canonicalize().expect("it exists"));
        }
        let import =
            OwnersProposal::new(OwnersEdit::Import { path: folder.path().join("CODEOWNERS"), mappings: Vec::new() });
        let mut rules = organism();
        for change in [&set(paths("/old"), "deputy"), &set(OwnedTarget::Realm, "deputy"), &import] {
            apply(&mut rules, change).expect("valid");
        }
        assert!(apply(&mut rules, &import).expect_err("the same").contains("changes no rule"));
        let all = apply(&mut rules, &set(paths("/a"), "approver")).expect("valid");
        assert_eq!(all, ["/a in demo: 1 of approver", "/b in demo: 1 of deputy", "all actions in demo: 1 of deputy"]);
        assert_eq!(
            apply(&mut rules, &OwnersProposal::new(OwnersEdit::Remove(OwnedTarget::Realm))).expect("valid"),
            all[..2]
        );
    }

    #[test]
    fn refuses_a_rule_that_covers_nothing_or_that_its_owner_cannot_approve() {
        let mut rules = organism();
        let url = Text::lossy(&format!("{EFFECTOR_SCHEME}ops.example:7810"));
        rules.repositories.push(AddedRepository { name: id("ops"), url });
        rules.subjects.iter_mut().find(|it| it.actor_kind == ActorKind::Gate).expect("a gate").scopes.push(id("ops"));
        let resources = |prefix: &str| OwnedTarget::Resources(Text::lossy(prefix));
        for (realm, owned, person, cause) in [
            ("demo", OwnedTarget::Realm, "agent", "no enrolled person"),
            ("demo", paths("!a"), "deputy", "not a pattern"),
            ("demo", resources("main"), "deputy", "begin with refs/"),
            ("dmeo", OwnedTarget::Realm, "deputy", "no git gate"),
            ("ops", paths("/a"), "deputy", "no files"),
            ("ops", resources("refunds"), "deputy", "begin with calls/"),
            ("ops", resources("calls/*"), "deputy", "no wildcards"),
            ("ops", resources("calls/refunds"), "deputy", "lacks the scope ops"),
        ] {
            let change = OwnersProposal { realm: Some(id(realm)), ..set(owned, person) };
            let text = apply(&mut rules, &change).expect_err(cause);
            assert!(text.contains(cause), "{text}");
        }
    }
}
