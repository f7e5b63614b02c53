//! Two lookups in a git repository. A runner reads the ref that a mission's `read` step names. A client reads the name
//! of the default branch, for a proposal that names no branch.
//!
//! A step can expect that a ref is absent. A clone or an unrelated repository may lack the ref although the real
//! repository has it. So absence is accepted only from a repository that is known to be the step's repository:
//! either the runner's configuration says so, or the configuration of the repository's git gate does.

use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::{config, file};
use redlatch_gate::config::GateConfig;
use redlatch_types::records::Contract;

use super::target::{ABSENT, ReadSources, TargetContent};
use crate::checkout::source;
use crate::client::Client;
use crate::clone::{self, without_login};
use crate::failure::Failure;
use crate::git::Git;
use crate::in_force::InForce;

/// The first branch of a repository that has no default branch yet.
const FIRST_BRANCH: &str = "main";
/// How long a proposal waits for the name of the default branch.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

impl Client {
    /// The default branch of `repository`, or of the organism's only repository. Without a known address, this asks the
    /// remote of the current clone.
    ///
    /// # Errors
    /// [`Failure`] if git cannot read the repository.
    pub fn default_branch(&self, rules: &InForce, repository: Option<&str>) -> Result<String, Failure> {
        let name = rules.named_repository(repository.unwrap_or_default())?;
        let git = Git::in_folder(Path::new(".")).within(LOOKUP_TIMEOUT);
        let address = clone::address_to_read(self, rules, &name);
        let found = address.ok_or_else(|| Failure::usage("this folder is no clone of it"));
        found.and_then(|it| default_branch_at(&git, &it)).map_err(|failure| {
            Failure::new(failure.code, format!("cannot read the default branch of {name}: {}", failure.text))
        })
    }
}

fn default_branch_at(git: &Git, address: &str) -> Result<String, Failure> {
    Ok(clone::default_branch(git, address)?.map_or(FIRST_BRANCH.to_owned(), |(name, _)| name))
}

/// Reads the object id to which the contract's ref points, as text.
///
/// # Errors
/// [`Failure`] if git cannot read the repository, or if it may not be the repository that the contract names.
pub(super) fn read(contract: &Contract, sources: &ReadSources<'_>) -> Result<TargetContent, Failure> {
    let reference = contract.target.as_str();
    let address = address(contract, sources)?;
    let peeled = format!("{reference}^{{}}");
    let below = format!("{reference}/");
    let patterns = [reference.to_owned(), peeled.clone(), format!("{below}*")];
    let listed = source::refs(&address, &patterns)?;
    if let Some((inner, _)) = listed.iter().find(|(name, _)| name.starts_with(&below)) {
        let text = format!("{reference} is a folder of refs, and contains {inner}");
        return Err(Failure::new(ExitCode::Refused, text).hint("a step can read only one ref"));
    }
    // An annotated tag has an id of its own, and the id of its commit. The contract may expect either.
    let id_of = |name: &str| listed.iter().find(|(it, _)| it == name).map(|(_, id)| id);
    let direct_id = id_of(reference);
    let expected = direct_id.filter(|id| *id == contract.expected.as_str());
    let id = expected.or(id_of(&peeled)).or(direct_id);
    Ok(TargetContent {
        content: id.map(|it| it.as_bytes().to_vec()),
        source: format!("{reference} in {}", without_login(&address)),
    })
}

/// Path or URL of the contract's repository. The runner's configuration has priority over `--repo` and the current
/// folder. Fails if the address may be that of a different repository, as the header explains.
fn address(contract: &Contract, sources: &ReadSources<'_>) -> Result<String, Failure> {
    let place = contract.place.as_str();
    let key = format!("`missions.repositories.{place}`");
    let refuse = |address: &str, cause: &str, hint: String| {
        let text = format!("{} {cause}", without_login(address));
        Err(Failure::new(ExitCode::Refused, text).hint(hint))
    };
    let given = expand_address(sources.repo.unwrap_or("."))?;
    if let Some(configured) = sources.allowed.repositories.get(place) {
        let configured = expand_address(&configured.0)?;
        if sources.repo.is_some() && given != configured {
            let cause = format!("is not the repository in {key}");
            return refuse(&given, &cause, "leave out --repo".to_owned());
        }
        return Ok(configured);
    }
    let hint = format!(
        "set {key} in the runner's configuration to the URL of {place}, or name the folder that its git gate protects \
         with --repo"
    );
    match gate_config_in(Path::new(&given)) {
        Some(gate) if gate.repository == place && gate.tls.organism == sources.organism => Ok(given),
        Some(_) => refuse(&given, &format!("has the git gate of another repository than {place}"), hint),
        None if contract.expected.as_str() == ABSENT => {
            let cause = format!("is not known to be {place} itself, so a missing ref there proves nothing");
            refuse(&given, &cause, hint)
        }
        None => Ok(given),
    }
}

/// The URL or the absolute path that git uses for a path, a URL or the name of a remote.
fn expand_address(repo: &str) -> Result<String, Failure> {
    let git = Git::in_folder(Path::new(".")).for_remote();
    let url = git.line(&["ls-remote", "--get-url", "--end-of-options", repo])?;
    let folder = source::folder(&url).map(|it| it.display().to_string());
    Ok(folder.unwrap_or(url))
}

/// The configuration that the gate's hook in this repository names. `None` if the runner can read no such file.
fn gate_config_in(repository: &Path) -> Option<GateConfig> {
    let hook = file::read_file(&repository.join("hooks/pre-receive")).ok()?;
    let hook = String::from_utf8(hook).ok()?;
    let (_, rest) = hook.split_once(" gate pre-receive --config '")?;
    let path = rest.lines().next()?.strip_suffix('\'')?;
    config::load(&config::Sources::none().file(path.replace(r"'\''", "'"))).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_default_branch_from_the_repository() {
        let folder = tempfile::tempdir().expect("a folder");
        let address = folder.path().display().to_string();
        let git = Git::in_folder(folder.path());
        assert!(default_branch_at(&git, &address).is_err());
        for command in
            ["init -b trunk", "-c user.name=a -c user.email=a@example.org commit --no-gpg-sign --allow-empty -m first"]
        {
            git.run(&Vec::from_iter(command.split(' '))).expect(command);
        }
        assert_eq!(default_branch_at(&git, &address).expect("readable"), "refs/heads/trunk");
    }

    #[test]
    fn the_record_has_no_password() {
        let shown = without_login("https://me:a@b@example.org/@team/demo.git");
        assert_eq!(shown, "https://example.org/@team/demo.git");
    }
}
