//! The options of `root draft` that only add something: a build that the sentinel or the actuator may run, or a
//! repository in the sentinel's policy. An act that does nothing else stops nothing.
//!
//! The roster holds only the digest of each list of builds and each policy. So the act contains the whole text before
//! and after the addition. The journal can then check that the act drops no build and changes no other rule.

use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::build_id::build_id_of;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_client::Failure;
use redlatch_terminal::pasted;
use redlatch_types::pins::{any_build, any_policy};
use redlatch_types::records::{AddedPin, PinnedParty, Roster};
use redlatch_types::sentinel_rules::POLICY_BYTES_MAX;
use redlatch_types::{Bytes, Digest, builds};

/// The builds and repositories to add.
#[derive(Args, Default)]
pub struct Additions {
    /// Another build that the sentinel may run: the executable, or its SHA-256; may be repeated. An act that only adds
    /// builds stops nothing.
    #[arg(long = "add-sentinel-build", value_name = "FILE|DIGEST", value_parser = build)]
    #[arg(requires = "sentinel_builds_file")]
    pub add_sentinel_builds: Vec<AddedBuild>,
    /// The list of builds that the sentinel may run now. The new list is written beside it, as FILE.new.
    #[arg(long, value_name = "FILE", requires = "add_sentinel_builds")]
    pub sentinel_builds_file: Option<PathBuf>,
    /// Another build that the actuator may run: the executable, or its SHA-256; may be repeated.
    #[arg(long = "add-actuator-build", value_name = "FILE|DIGEST", value_parser = build)]
    #[arg(requires = "actuator_builds_file")]
    pub add_actuator_builds: Vec<AddedBuild>,
    /// The list of builds that the actuator may run now. The new list is written beside it, as FILE.new.
    #[arg(long, value_name = "FILE", requires = "add_actuator_builds")]
    pub actuator_builds_file: Option<PathBuf>,
    /// The sentinel's new policy, if its `[rules]` only allow more repositories: what `redlatch-sentinel config policy`
    /// prints with the new configuration. An act that only adds repositories stops nothing.
    #[arg(long, value_name = "FILE", requires = "sentinel_policy_file")]
    pub add_sentinel_policy: Option<PathBuf>,
    /// The sentinel's policy now: what `redlatch-sentinel config policy` prints with the current configuration.
    #[arg(long, value_name = "FILE", requires = "add_sentinel_policy")]
    pub sentinel_policy_file: Option<PathBuf>,
}

/// A build to add.
#[derive(Clone, Debug)]
pub enum AddedBuild {
    /// Its SHA-256.
    Digest(Digest),
    /// Its executable.
    Executable(PathBuf),
}

fn build(text: &str) -> Result<AddedBuild, String> {
    match pasted::id(text) {
        Ok(digest) => Ok(AddedBuild::Digest(digest)),
        Err(_) if text.is_empty() => Err("expected a file or a SHA-256".to_owned()),
        Err(_) => Ok(AddedBuild::Executable(text.into())),
    }
}

impl AddedBuild {
    fn digest(&self) -> Result<Digest, Failure> {
        let path = match self {
            AddedBuild::Digest(digest) => return Ok(*digest),
            AddedBuild::Executable(path) => path,
        };
        let cannot_read = |why: String| {
            let text = format!("cannot read the build {}: {why}", path.display());
            Failure::usage(text).hint("name an executable, or its SHA-256 as 64 digits")
        };
        let digest = build_id_of(path).map_err(|error| cannot_read(error.to_string()))?;
        digest.parse().map_err(|_| cannot_read("it has no SHA-256".to_owned()))
    }
}

/// The kind of pinned text that an addition extends.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum AdditionKind {
    /// A longer list of builds.
    Builds,
    /// A policy that allows more repositories.
    Policy,
}

/// A longer list of builds or a policy that allows more repositories, and its file.
pub(super) struct Addition {
    pub(super) kind: AdditionKind,
    pub(super) added: AddedPin,
    pub(super) file: PathBuf,
}

impl Addition {
    /// Writes a new list of builds beside the one in force. Writes nothing for a policy, because the user has supplied
    /// that file.
    pub(super) fn store(&self) -> Result<(), Failure> {
        if self.kind == AdditionKind::Builds {
            file::replace_file(&self.file, &self.added.later.0, Access::Public)?;
        }
        Ok(())
    }
}

impl Additions {
    /// Whether nothing is added.
    pub(super) fn is_empty(&self) -> bool {
        self.add_sentinel_builds.is_empty() && self.add_actuator_builds.is_empty() && self.add_sentinel_policy.is_none()
    }

    /// The longer lists and the new policy. Empty if nothing is added.
    ///
    /// # Errors
    /// [`Failure`] if a file cannot be read, is not the one in force, or if the new text does more than add to the text
    /// in force.
    pub(super) fn read(&self, roster: &Roster) -> Result<Vec<Addition>, Failure> {
        let sentinel = (&self.sentinel_builds_file, &self.add_sentinel_builds);
        let actuator = (&self.actuator_builds_file, &self.add_actuator_builds);
        // A file without builds, or builds without a file.
        let is_incomplete = |(file, builds): (&Option<PathBuf>, &Vec<AddedBuild>)| file.is_some() == builds.is_empty();
        if is_incomplete(sentinel)
            || is_incomplete(actuator)
            || self.sentinel_policy_file.is_some() != self.add_sentinel_policy.is_some()
        {
            return Err(Failure::usage("each addition needs both the file in force and what is added"));
        }
        let mut additions = Vec::new();
        for (party, (file, builds)) in [(&roster.sentinel, sentinel), (&roster.actuator, actuator)] {
            if let Some(file) = file {
                additions.push(add_builds(party, file, builds)?);
            }
        }
        if let (Some(earlier), Some(later)) = (&self.sentinel_policy_file, &self.add_sentinel_policy) {
            additions.push(add_repositories(&roster.sentinel, earlier, later)?);
        }
        Ok(additions)
    }
}

/// Reads a file that must be the one that the roster pins.
fn read_pinned(path: &Path, pinned: Digest, what: &str) -> Result<Bytes, Failure> {
    let text = file::read_file(path)?;
    if Digest::of(&text) != pinned {
        let shown = path.display();
        let hint = format!("name the file whose SHA-256 is {pinned}");
        let text = format!("{shown} is not the latest {what}");
        return Err(Failure::new(ExitCode::Refused, text).hint(hint));
    }
    Ok(Bytes(text))
}

/// The addition that leads from the pinned policy in the file `earlier` to the policy in the file `later`.
fn add_repositories(party: &PinnedParty, earlier: &Path, later: &Path) -> Result<Addition, Failure> {
    let pinned = party.latest_policy();
    if pinned == any_policy() {
        let text = format!("{} may apply any policy, so there is none to add to", party.name);
        return Err(Failure::usage(text).hint("pin a first policy with --sentinel-policy"));
    }
    let added = AddedPin {
        party: party.name.clone(),
        earlier: read_pinned(earlier, pinned, &format!("policy of {}", party.name))?,
        later: Bytes(file::read_file(later)?),
    };
    if !added.only_adds_repositories() {
        let text = format!(
            "{} does not only add entries to `allowed` in [rules], or has more than {POLICY_BYTES_MAX} bytes",
            later.display()
        );
        let hint = "print both with redlatch-sentinel config policy; for any other change pin the new policy with \
                    --sentinel-policy, which freezes everything";
        return Err(Failure::usage(text).hint(hint));
    }
    Ok(Addition { kind: AdditionKind::Policy, added, file: later.to_owned() })
}

/// The addition that extends the pinned list of builds in the file `path` with the builds in `new`.
fn add_builds(party: &PinnedParty, path: &Path, new: &[AddedBuild]) -> Result<Addition, Failure> {
    let name = &party.name;
    let shown = path.display();
    let pinned = party.latest_builds();
    if pinned == any_build() {
        let text = format!("{name} may run any build, so there is no list to add to");
        return Err(Failure::usage(text).hint("pin a first list with --sentinel-builds or --actuator-builds"));
    }
    let earlier = read_pinned(path, pinned, &format!("list of builds for {name}"))?;
    let mut all = builds::parse(&earlier.0).map_err(|line| {
        Failure::usage(format!("{shown} line {line}: one SHA-256 per line, lower case, ascending, each once"))
    })?;
    for build in new {
        all.push(build.digest()?);
    }
    let added = AddedPin { party: name.clone(), earlier, later: Bytes(builds::print(all).into_bytes()) };
    if !added.only_adds_builds() {
        let most = builds::BUILDS_MAX;
        let text = format!("{shown} already has these builds, or would have more than {most}");
        return Err(Failure::usage(text));
    }
    Ok(Addition { kind: AdditionKind::Builds, added, file: file::beside(path, ".new") })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::root::draft::ActChanges;
    use crate::root::effect_of_additions;
    use redlatch_client::in_force::InForce;

    #[derive(Parser)]
    struct Arguments {
        #[command(flatten)]
        changes: ActChanges,
    }

    /// An organism whose roster pins this list for the sentinel.
    fn with_list(list: &str) -> InForce {
        let mut rules =
            redlatch_client::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let sentinel = &mut rules.roster.sentinel;
        sentinel.builds_digest = Digest::of(list.as_bytes());
        rules.kernel.sentinel_identity_binary_policy_digest = sentinel.pin_digest();
        rules
    }

    #[test]
    fn refuses_an_addition_without_the_file_in_force() {
        let additions =
            Additions { add_actuator_builds: vec![build(&"22".repeat(32)).expect("a digest")], ..Additions::default() };
        let failure = additions.read(&with_list("").roster).err();
        assert!(failure.is_some_and(|it| it.text.contains("the file in force")));
    }

    #[test]
    fn drafts_an_act_that_only_adds_a_build() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("builds.txt");
        let (old, new) = ("11".repeat(32), "22".repeat(32));
        let list = format!("{old}\n");
        file::replace_file(&path, list.as_bytes(), Access::Public).expect("written");
        let shown = path.display().to_string();
        let parse = |more: &[&str]| {
            let words = ["draft", "--reason", "a new build"];
            let list = ["--sentinel-builds-file", &shown];
            let arguments = [&words[..], &list, more].concat();
            Arguments::try_parse_from(arguments).map(|it| it.changes)
        };
        assert!(parse(&[]).is_err(), "no build to add");

        let mut rules = with_list(&list);
        let changes = parse(&["--add-sentinel-build", &new]).expect("valid");
        let lists = changes.additions.read(&rules.roster).expect("one list");
        lists[0].store().expect("written");
        let stored = file::read_file(&folder.path().join("builds.txt.new")).expect("stored");
        assert_eq!(stored, format!("{old}\n{new}\n").as_bytes());
        let act = changes.act(&rules, &lists, 5).expect("an act");
        assert!(act.only_adds_pins());
        assert_eq!(act.kernel, rules.kernel);
        assert_eq!(act.roster.sentinel.latest_builds(), Digest::of(&stored));

        rules.feature_level = 6;
        let act = changes.act(&rules, &lists, 5).expect("an act");
        assert!(!act.only_adds_pins(), "it freezes everything");
        assert_eq!(act.roster.sentinel.builds_digest, Digest::of(&stored));
        let effect = effect_of_additions(&act);
        let upgrade = effect.find("in every process").expect("the first step");
        let raise = effect.find("raise-level").expect("the second step");
        assert!(upgrade < raise, "{effect}");

        let more = ["--add-sentinel-build", &new, "--root-key", &old];
        let refused = parse(&more).expect("valid").act(&rules, &lists, 5);
        let refused = refused.expect_err("another change").to_string();
        assert!(refused.contains("cannot change anything else"), "{refused}");
        let known = parse(&["--add-sentinel-build", &old]).expect("valid");
        assert!(known.additions.read(&rules.roster).is_err(), "known");
        let other = with_list("another list");
        assert!(changes.additions.read(&other.roster).is_err(), "not pinned");
        let any = redlatch_client::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        assert!(changes.additions.read(&any.roster).is_err(), "any build");
    }

    #[test]
    fn drafts_an_act_that_only_adds_a_repository() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = |name: &str| folder.path().join(name);
        let one = "[rules]\nallowed = [\"demo:refs/\"]\n";
        let two = "[rules]\nallowed = [\n    \"demo:refs/\",\n    \"shop:refs/\",\n]\n";
        for (name, text) in [("now", one), ("new", two)] {
            file::replace_file(&path(name), text.as_bytes(), Access::Public).expect("written");
        }
        let changes = |now: &str, new: &str| {
            let (now, new) = (path(now).display().to_string(), path(new).display().to_string());
            let words = ["draft", "--reason", "a shop", "--sentinel-policy-file", &now];
            let arguments = [&words[..], &["--add-sentinel-policy", new.as_str()]].concat();
            let arguments = Arguments::try_parse_from(arguments);
            arguments.map(|it| it.changes).expect("valid")
        };
        let mut rules =
            redlatch_client::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let add_two = changes("now", "new");
        let refused = add_two.additions.read(&rules.roster);
        assert!(refused.is_err(), "any policy");
        let sentinel = &mut rules.roster.sentinel;
        sentinel.policy_digest = Digest::of(one.as_bytes());
        rules.kernel.sentinel_identity_binary_policy_digest = sentinel.pin_digest();

        let added = add_two.additions.read(&rules.roster).expect("a policy");
        let act = add_two.act(&rules, &added, 5).expect("an act");
        assert!(act.only_adds_pins());
        assert_eq!(act.kernel, rules.kernel);
        let pinned = act.roster.sentinel.latest_policy();
        assert_eq!(pinned, Digest::of(two.as_bytes()));

        rules.feature_level = 6;
        let act = add_two.act(&rules, &added, 5).expect("an act");
        assert!(!act.only_adds_pins(), "it freezes everything");
        assert_eq!(act.roster.sentinel.policy_digest, pinned);

        let not_pinned = changes("new", "new").additions.read(&rules.roster);
        assert!(not_pinned.is_err(), "not the policy in force");
        let same = changes("now", "now").additions.read(&rules.roster);
        assert!(same.is_err(), "nothing is added");
    }
}
