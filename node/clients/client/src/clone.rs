//! Finds the gated repository and its branch from the clone in which a command runs.

use redlatch_types::Name;

use crate::client::{Client, Signer};
use crate::failure::Failure;
use crate::git::{Git, listed_refs};
use crate::in_force::{InForce, repository_at};

/// A gated repository.
pub(crate) struct Remote {
    /// Its name in grants.
    pub(crate) name: Name,
    /// Its path or URL, or the name of a remote of the clone.
    pub(crate) address: String,
}

impl Remote {
    /// Completes what the caller has named. The address is the configured one, or else the remote of the current branch,
    /// or else `origin`, or else the one that persons have added.
    ///
    /// # Errors
    /// [`Failure`] if there is no such repository, or more than one.
    pub(crate) fn find(
        client: &Client,
        (signer, in_force): (&Signer, &InForce),
        git: &Git,
        name: Option<&Name>,
        address: &str,
    ) -> Result<Remote, Failure> {
        let name = Remote::name(signer, in_force, git, name, address)?;
        let given = Some(address.to_owned()).filter(|it| !it.is_empty());
        let configured = || Some(client.config().address_of(name.as_str())?.to_owned());
        let added = || Some(in_force.repositories.iter().find(|it| it.name == name)?.url.to_string());
        let address = given.or_else(configured).or_else(|| remote_of(git)).or_else(added).ok_or_else(|| {
            Failure::usage(format!("cannot tell where the repository {name} is"))
                .hint("run this command in a clone of it, or name it with --repo")
        })?;
        Ok(Remote { name, address })
    }

    /// Like [`Remote::find`], for the name alone.
    pub(crate) fn name(
        signer: &Signer,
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
                let found = address.and_then(|it| repository_at(&url(git, &it), &in_force.repositories, scopes));
                found.cloned().ok_or_else(|| {
                    Failure::usage("this subject may use several repositories: choose one with --repository")
                })
            }
        }
    }
}

/// The remote of the current branch, or else `origin`. `None` if the clone has neither.
pub(crate) fn remote_of(git: &Git) -> Option<String> {
    let remote = upstream(git, "remotename").filter(|it| it != ".").unwrap_or("origin".to_owned());
    (url(git, &remote) != remote).then_some(remote)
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

/// The protected branch that the current one follows, or else the default branch of the repository. Returns its name,
/// and its head if it has one.
///
/// # Errors
/// [`Failure`] if the repository cannot be read, or has no default branch.
pub(crate) fn branch(
    git: &Git,
    address: &str,
    is_target: impl Fn(&str) -> bool,
) -> Result<(String, Option<Vec<u8>>), Failure> {
    let arguments = ["ls-remote", "--symref", "--end-of-options", address, "HEAD"];
    let followed = upstream(git, "remoteref").filter(|it| is_target(it));
    let listed = git.for_remote().line(&[&arguments[..], &Vec::from_iter(followed.as_deref())].concat())?;
    // The clone may follow a branch that only another remote has.
    let mut heads = listed_refs(listed.as_bytes());
    let default = default_in(&listed);
    let followed = followed.and_then(|it| heads.remove_entry(&it)).map(|(name, head)| (name, Some(head)));
    let found = followed.or(default.map(|it| (it.to_owned(), heads.remove("HEAD"))));
    found.ok_or_else(|| {
        Failure::usage("the repository has no default branch yet")
            .hint("name the branch with --ref, such as --ref main")
    })
}

/// The name and the head of the repository's default branch. `None` before its first commit.
pub(crate) fn default_branch(git: &Git, address: &str) -> Result<Option<(String, Vec<u8>)>, Failure> {
    let listed = git.for_remote().line(&["ls-remote", "--symref", "--end-of-options", address, "HEAD"])?;
    let Some(name) = default_in(&listed) else { return Ok(None) };
    let head = listed_refs(listed.as_bytes()).remove("HEAD");
    Ok(head.map(|head| (name.to_owned(), head)))
}

/// The ref that HEAD names, in the output of `ls-remote --symref`.
fn default_in(listed: &str) -> Option<&str> {
    listed.lines().find_map(|it| it.strip_prefix("ref: ")?.strip_suffix("\tHEAD"))
}

/// A field of the upstream of the current branch.
fn upstream(git: &Git, field: &str) -> Option<String> {
    let format = format!("--format=%(if)%(HEAD)%(then)%(upstream:{field})%(end)");
    let listed = git.line(&["for-each-ref", &format, "refs/heads/"]).ok()?;
    listed.lines().find(|it| !it.is_empty()).map(str::to_owned)
}
