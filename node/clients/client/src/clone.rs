//! Finds the repository behind a git gate, and its branch, from the clone in which a command runs, so that the user
//! need not name them.

use redlatch_types::Name;

use crate::client::{Client, SubjectSigner};
use crate::failure::Failure;
use crate::git::{Git, listed_refs};
use crate::in_force::{InForce, repository_at};

/// A gated repository.
pub(crate) struct GatedRemote {
    /// Its name in grants.
    pub(crate) name: Name,
    /// Its path or URL, or the name of a remote of the clone.
    pub(crate) address: String,
}

impl GatedRemote {
    /// Determines the repository's name and address, as far as the caller has not given them.
    ///
    /// If `address` is empty, these are tried in order: the configured address, the remote of the current branch,
    /// `origin`, and the URL with which persons have added the repository to the organism.
    ///
    /// # Errors
    /// [`Failure`] if there is no such repository, or more than one.
    pub(crate) fn find(
        client: &Client,
        signer: &SubjectSigner,
        in_force: &InForce,
        git: &Git,
        name: Option<&Name>,
        address: &str,
    ) -> Result<GatedRemote, Failure> {
        let name = GatedRemote::name(signer, in_force, git, name, address)?;
        let given = Some(address.to_owned()).filter(|it| !it.is_empty());
        let configured = || Some(client.config().address_of(name.as_str())?.to_owned());
        let added = || Some(in_force.repositories.iter().find(|it| it.name == name)?.url.to_string());
        let address = given.or_else(configured).or_else(|| remote_of(git)).or_else(added).ok_or_else(|| {
            Failure::usage(format!("cannot tell where the repository {name} is"))
                .hint("run this command in a clone of it, or name it with --repo")
        })?;
        Ok(GatedRemote { name, address })
    }

    /// Like [`GatedRemote::find`], for the name alone. Without a given name, takes the subject's only repository. If
    /// the subject may use several, takes the repository that matches the address or the clone's remote.
    pub(crate) fn name(
        signer: &SubjectSigner,
        in_force: &InForce,
        git: &Git,
        name: Option<&Name>,
        address: &str,
    ) -> Result<Name, Failure> {
        let scopes = in_force.repositories_among(&signer.subject.scopes);
        match (name, &scopes[..]) {
            (Some(name), _) | (None, [name]) => Ok(name.clone()),
            (None, []) => Err(signer.no_repository()),
            (None, scopes) => {
                let address = Some(address.to_owned()).filter(|it| !it.is_empty()).or_else(|| remote_of(git));
                let found =
                    address.and_then(|address| repository_at(&url(git, &address), &in_force.repositories, scopes));
                found.cloned().ok_or_else(|| {
                    Failure::usage("this subject may use several repositories: choose one with --repository")
                })
            }
        }
    }
}

/// The remote of the current branch, or else `origin`. `None` if the clone has neither.
pub(crate) fn remote_of(git: &Git) -> Option<String> {
    // Git shows an upstream only if its remote is configured. The remote "." is the clone itself.
    let of_upstream = upstream(git, "remotename").filter(|it| it != ".");
    // Git returns the name of an unknown remote unchanged.
    of_upstream.or_else(|| (url(git, "origin") != "origin").then(|| "origin".to_owned()))
}

/// Where to look something up in a repository: the configured address, the one that persons have approved, or else the
/// remote of the clone that contains the current folder.
pub(crate) fn address_to_read(client: &Client, in_force: &InForce, repository: &str) -> Option<String> {
    let added = in_force.repositories.iter().find(|it| it.name.as_str() == repository).map(|it| it.url.as_str());
    let git = Git::in_folder(std::path::Path::new("."));
    let of_clone = || remote_of(&git).filter(|_| is_clone_of(&git, repository, in_force)).map(|it| url(&git, &it));
    client.config().address_of(repository).or(added).map(str::to_owned).or_else(of_clone)
}

/// Whether a clone is taken for one of this repository: its remote says so, or the organism has no other repository.
pub(crate) fn is_clone_of(git: &Git, repository: &str, in_force: &InForce) -> bool {
    let names = Vec::from_iter(in_force.gated_repositories().into_iter().cloned());
    let of_remote = || repository_at(&url(git, &remote_of(git)?), &in_force.repositories, &names);
    names.len() == 1 || of_remote().is_some_and(|it| it.as_str() == repository)
}

/// The path or URL that git uses for an address.
pub(crate) fn url(git: &Git, address: &str) -> String {
    let expanded = git.for_remote().line(&["ls-remote", "--get-url", "--end-of-options", address]);
    expanded.unwrap_or_else(|_| address.to_owned())
}

/// The address without user and password, for the journal and for output.
pub(crate) fn without_login(address: &str) -> String {
    let Some((scheme, rest)) = address.split_once("://") else {
        return address.to_owned();
    };
    let authority = rest.split('/').next().unwrap_or(rest);
    let host_at = authority.rfind('@').map_or(0, |it| it + 1);
    format!("{scheme}://{}", &rest[host_at..])
}

/// A branch of the gated repository.
pub(crate) struct RemoteBranch {
    pub(crate) name: String,
    /// `None` if the branch has no commit yet.
    pub(crate) tip: Option<Vec<u8>>,
}

/// Finds the protected branch for the current branch's work, or else the default branch of the repository.
/// `is_target` says which branches are protected.
///
/// # Errors
/// [`Failure`] if the repository cannot be read, or has no default branch.
pub(crate) fn branch(git: &Git, address: &str, is_target: impl Fn(&str) -> bool) -> Result<RemoteBranch, Failure> {
    branch_or_default(git, address, Vec::from_iter(own_refs(git).into_iter().filter(|it| is_target(it))))
}

/// The refs for which the current branch's work may be meant, the likeliest first: the ref with the branch's own name,
/// and the branch's upstream.
pub(crate) fn own_refs(git: &Git) -> Vec<String> {
    let refs = of_current_branch(git, "%(refname) %(upstream:remoteref)").unwrap_or_default();
    refs.split_whitespace().map(str::to_owned).collect()
}

/// Like [`branch`], if the caller knows which of [`own_refs`] are protected.
pub(crate) fn branch_or_default(git: &Git, address: &str, own: Vec<String>) -> Result<RemoteBranch, Failure> {
    let mut arguments = vec!["ls-remote", "--symref", "--end-of-options", address, "HEAD"];
    arguments.extend(own.iter().map(String::as_str));
    let listed = git.for_remote().line(&arguments)?;
    let mut tips = listed_refs(listed.as_bytes());
    let default = default_in(&listed);
    // Use such a ref only if this repository has it. The upstream may belong to another remote.
    let own =
        own.into_iter().find_map(|it| tips.remove_entry(&it)).map(|(name, tip)| RemoteBranch { name, tip: Some(tip) });
    let found = own.or(default.map(|name| RemoteBranch { name: name.to_owned(), tip: tips.remove("HEAD") }));
    found.ok_or_else(|| {
        Failure::usage("the repository has no default branch yet")
            .hint("name the branch with --ref, such as --ref main")
    })
}

/// The name and the tip of the repository's default branch. `None` before its first commit.
pub(crate) fn default_branch(git: &Git, address: &str) -> Result<Option<(String, Vec<u8>)>, Failure> {
    let listed = git.for_remote().line(&["ls-remote", "--symref", "--end-of-options", address, "HEAD"])?;
    let Some(name) = default_in(&listed) else { return Ok(None) };
    let tip = listed_refs(listed.as_bytes()).remove("HEAD");
    Ok(tip.map(|tip| (name.to_owned(), tip)))
}

/// The ref that HEAD names, in the output of `ls-remote --symref`.
fn default_in(listed: &str) -> Option<&str> {
    listed.lines().find_map(|line| line.strip_prefix("ref: ")?.strip_suffix("\tHEAD"))
}

/// A field of the upstream of the current branch.
fn upstream(git: &Git, field: &str) -> Option<String> {
    of_current_branch(git, &format!("%(upstream:{field})"))
}

/// The current branch in a format of `git for-each-ref`.
fn of_current_branch(git: &Git, format: &str) -> Option<String> {
    let format = format!("--format=%(if)%(HEAD)%(then){format}%(end)");
    let listed = git.line(&["for-each-ref", &format, "refs/heads/"]).ok()?;
    listed.lines().find(|it| !it.is_empty()).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::git::ObjectFormat;

    #[test]
    fn finds_the_remote_of_an_upstream_in_one_call_and_ignores_an_unconfigured_one() {
        let folder = tempfile::tempdir().expect("a folder");
        let git = Git::init(folder.path(), ObjectFormat::Sha1).expect("a repository");
        let run = |line: &str| git.run(&Vec::from_iter(line.split(' '))).expect("git runs");
        run("checkout -b work");
        run("-c user.name=a -c user.email=a@b commit --allow-empty -m a");
        run("config branch.work.remote gated");
        run("config branch.work.merge refs/heads/main");
        assert_eq!(remote_of(&git), None);
        run("remote add origin /srv/other.git");
        assert_eq!(remote_of(&git).as_deref(), Some("origin"));

        run("remote add gated /srv/gated.git");
        let trace = folder.path().join("trace");
        assert_eq!(remote_of(&git.clone().with("GIT_TRACE", &trace)).as_deref(), Some("gated"));
        assert_eq!(std::fs::read_to_string(trace).expect("a trace").matches("built-in: git").count(), 1);
    }
}
