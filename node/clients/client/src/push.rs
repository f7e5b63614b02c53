//! Pushes to a repository behind a git gate, and reads the gate's answer from git's output.
//!
//! There are two kinds of push. Agents and services call `store` to put a candidate, a log or evidence under a ref that
//! never moves. `landing` moves a protected branch, after the journal has committed an intent for that move.

use redlatch_base::exit::ExitCode;
use redlatch_gate::push::{CANDIDATES, INTENT_OPTION, candidate_option};
use redlatch_gate::{GateError, GateRefusal};
use redlatch_types::records::CandidatePush;
use redlatch_types::{Bytes, Digest, IntentDigest, SignatureScope};

use crate::client::SubjectSigner;
use crate::clone::{self, GatedRemote};
use crate::escape;
use crate::failure::{Failure, FailureCause};
use crate::git::{self, ConnectionObstacle, Git, GitError, ObjectFormat, ObjectId};

/// The subject that signs for a pushed object, and the scope of its signature.
#[derive(Clone, Copy)]
pub(crate) struct ScopedSigner<'a> {
    subject: &'a SubjectSigner,
    scope: SignatureScope,
}

impl SubjectSigner {
    pub(crate) fn in_scope(&self, scope: SignatureScope) -> ScopedSigner<'_> {
        ScopedSigner { subject: self, scope }
    }
}

struct PushedRef {
    /// The push option for the git gate.
    option: String,
    object: ObjectId,
    reference: String,
}

/// The object that a ref of the remote repository points to. `None` if the repository has no such ref.
pub(crate) fn remote_tip(
    git: &Git,
    remote: &str,
    reference: &str,
    format: ObjectFormat,
) -> Result<Option<ObjectId>, Failure> {
    // For a branch, ask only for the branches. Git applies a pattern only after it has received all refs, and a forge
    // has a ref for each past pull request.
    let only_heads = reference.starts_with("refs/heads/").then_some("--heads");
    let arguments =
        Vec::from_iter(["ls-remote"].into_iter().chain(only_heads).chain(["--end-of-options", remote, reference]));
    let listed = git.for_remote().run(&arguments).map_err(ls_remote_failure)?;
    let text = String::from_utf8_lossy(&listed);
    let exact = text.lines().filter_map(|line| line.split_once('\t')).find(|(_, name)| *name == reference);
    Ok(exact.and_then(|(id, _)| ObjectId::parse(id, format)))
}

/// Converts an error of `git ls-remote` into a failure. That command changes nothing, so an error without a better
/// explanation is treated as temporary.
fn ls_remote_failure(error: GitError) -> Failure {
    match error {
        GitError::Failed { stderr, .. } => {
            GitError::Unreached { obstacle: ConnectionObstacle::Silence, reason: stderr }.into()
        }
        GitError::Unreached { obstacle: ConnectionObstacle::NoRepository, .. } => {
            Failure::from(error).hint("check --repo; a relative path starts at --source")
        }
        other => other.into(),
    }
}

/// A ref that never moves, and its object.
pub(crate) struct ImmutableRef {
    pub(crate) reference: String,
    object: ObjectId,
}

impl ImmutableRef {
    /// The ref of a candidate.
    pub(crate) fn candidate(commit: &ObjectId) -> ImmutableRef {
        ImmutableRef { reference: format!("{CANDIDATES}{commit}"), object: commit.clone() }
    }

    /// Writes `bytes` as a blob into the local repository. The name of its ref is `folder`, followed by the digest of
    /// the bytes.
    pub(crate) fn blob(git: &Git, folder: &str, bytes: &[u8]) -> Result<ImmutableRef, GitError> {
        let id = git.run_with_input(&["hash-object", "-w", "--no-filters", "--stdin"], bytes)?;
        let id = hex::decode(id.trim_ascii()).ok().and_then(|it| ObjectId::of_bytes(&it));
        let (object, _) = id.ok_or(GitError::Unreadable("hash-object"))?;
        Ok(ImmutableRef { reference: format!("{folder}{}", Digest::of(bytes)), object })
    }

    /// Whether the remote repository already has this ref, with this object.
    fn exists(&self, git: &Git, remote: &GatedRemote) -> Result<bool, Failure> {
        let (_, format) = ObjectId::of_bytes(self.object.bytes()).ok_or(GitError::Unreadable("an id"))?;
        Ok(remote_tip(git, &remote.address, &self.reference, format)?.as_ref() == Some(&self.object))
    }
}

/// Creates refs in the remote repository. A ref that already has its object is no error. For each ref, the push has
/// a statement that `signer` has signed.
pub(crate) fn store(
    git: &Git,
    remote: &GatedRemote,
    refs: &[ImmutableRef],
    signer: ScopedSigner<'_>,
) -> Result<(), Failure> {
    let update = |stored: &ImmutableRef| {
        let statement =
            CandidatePush { repository: remote.name.clone(), object: Bytes(stored.object.bytes().to_vec()) };
        let option = candidate_option(&signer.subject.sign(signer.scope, &statement));
        PushedRef { option, object: stored.object.clone(), reference: stored.reference.clone() }
    };
    let Err(failure) = push(git, &remote.address, &refs.iter().map(update).collect::<Vec<_>>()) else {
        return Ok(());
    };
    match refs {
        // Another client may have created the ref in the meantime.
        [only] => {
            if only.exists(git, remote)? {
                Ok(())
            } else {
                Err(failure)
            }
        }
        _ if failure.code == ExitCode::Unavailable => Err(failure),
        // Push each ref by itself, which reveals the ref that is refused.
        _ => refs.chunks(1).try_for_each(|single| store(git, remote, single, signer)),
    }
}

/// Moves the branch, naming the committed intent that allows it.
pub(crate) fn landing(
    git: &Git,
    remote: &str,
    commit: &ObjectId,
    reference: &str,
    intent: IntentDigest,
) -> Result<(), Failure> {
    let option = format!("{INTENT_OPTION}{intent}");
    push(git, remote, &[PushedRef { option, object: commit.clone(), reference: reference.to_owned() }])
}

/// Whether a later push can succeed after this failure. That includes a COMMIT that the gate has not seen: a leader can
/// report a COMMIT and die before its followers apply it. The gate then finds no COMMIT until the next election.
pub(crate) fn is_temporary(failure: &Failure) -> bool {
    matches!(failure.code, ExitCode::Unavailable | ExitCode::Indeterminate)
        || failure.cause == Some(FailureCause::CommitNotSeen)
}

/// Sends all updates in one push. The text of a failure names only the first ref.
fn push(git: &Git, remote: &str, updates: &[PushedRef]) -> Result<(), Failure> {
    let Some(PushedRef { reference, .. }) = updates.first() else {
        return Ok(());
    };
    let fixed =
        ["-c", "push.followTags=false", "push", "--porcelain", "--no-verify", "--no-signed", "--recurse-submodules=no"];
    let mut arguments = Vec::from(fixed.map(str::to_owned));
    // With `--atomic`, git runs each hook only once for all refs.
    arguments.extend((updates.len() > 1).then(|| "--atomic".to_owned()));
    arguments.extend(updates.iter().flat_map(|PushedRef { option, .. }| ["-o".to_owned(), option.clone()]));
    arguments.extend(["--end-of-options", remote].map(str::to_owned));
    arguments.extend(updates.iter().map(|PushedRef { object, reference, .. }| format!("{object}:{reference}")));
    let pushed = git.for_remote().output(&arguments)?;
    if pushed.status.success() {
        return Ok(());
    }
    let refs = String::from_utf8_lossy(&pushed.stdout);
    let refused = refs.lines().filter(|line| line.starts_with('!'));
    let messages = String::from_utf8_lossy(&pushed.stderr);
    let messages: Vec<&str> = messages.lines().chain(refused).collect();
    let messages = messages.join("\n");
    let mut failure = push_failure(&messages, reference);
    if failure.code == ExitCode::Error {
        failure.text += &format!("; the push went to {}", clone::without_login(&clone::url(git, remote)));
    }
    if lacks_history(&messages)
        && let Some(command) = git.completing_command()
    {
        failure = failure.hint(format!("the source repository lacks a part of its history: run {command} in it"));
    }
    Err(failure)
}

/// Whether the push failed because a shallow or partial clone lacks objects.
fn lacks_history(messages: &str) -> bool {
    ["shallow update not allowed", "from promisor remote", "eof before pack header"]
        .iter()
        .any(|it| messages.contains(it))
}

/// Whether the connection ended without an answer about the ref, and without a reason.
fn is_cut_off(messages: &str) -> bool {
    let has = |part: &str| messages.contains(part);
    let has_reason = has("[remote rejected]") || has("remote: fatal") || lacks_history(messages);
    !has_reason && (has("hung up unexpectedly") || has("unexpected disconnect"))
}

/// Converts a gate's error into the failure that a push would have returned. The gate's service needs this when it
/// moves a ref itself, without a push.
pub(crate) fn gate_failure(error: GateError, reference: &str) -> Failure {
    let code = if let GateError::Refused(refused) = &error { Some(refused.code()) } else { None };
    attribute_to_gate(redlatch_base::exit::Failure::from(error).into(), code, reference)
}

/// Says in the failure's text that it comes from the git gate, and sets its refusal and cause from the gate's code.
fn attribute_to_gate(failure: Failure, refusal_code: Option<&str>, reference: &str) -> Failure {
    Failure {
        refusal: refusal_code.and_then(|it| it.parse().ok()),
        cause: (refusal_code == Some(GateRefusal::NotCommitted.code())).then_some(FailureCause::CommitNotSeen),
        text: format!("the git gate of {reference}: {}", failure.text),
        ..failure
    }
}

/// Converts the output of a failed push into a failure. Uses the gate's error line if there is one, and otherwise git's
/// own messages.
pub(crate) fn push_failure(messages: &str, reference: &str) -> Failure {
    // Some of git's own lines also begin with `error: ` (`error: failed to push some refs`), so read only `remote:`
    // lines.
    let hook_lines = messages.lines().filter_map(|line| line.strip_prefix("remote:"));
    let hook_lines: Vec<String> = hook_lines.map(|line| escape::line(line.trim())).collect();
    let lines_after = |prefix: &'static str| {
        let lines = hook_lines.iter();
        lines.filter_map(move |line| line.strip_prefix(prefix))
    };
    let kinds = [
        ("refused ", ExitCode::Refused),
        ("unavailable ", ExitCode::Unavailable),
        ("indeterminate ", ExitCode::Indeterminate),
        ("failed ", ExitCode::Error),
    ];
    for line in lines_after("error: ") {
        for (kind, code) in kinds {
            if let Some(rest) = line.strip_prefix(kind) {
                let refusal_code = rest.split([':', ' ']).next().filter(|_| code == ExitCode::Refused);
                let failure = attribute_to_gate(Failure::new(code, line), refusal_code, reference);
                return match lines_after("hint: ").next() {
                    Some(hint) => failure.hint(hint),
                    None => failure,
                };
            }
        }
    }
    let has_line = |part| git::lines(messages).any(|line| line.contains(part));
    if has_line("does not support push options") {
        let text = "the repository accepts no push options: there is no git gate in front of it";
        return Failure::new(ExitCode::Error, text)
            .hint("check --repo, or on the repository's host, run redlatch gate install --repo PATH --config FILE");
    }
    if has_line("[rejected]") || has_line("non-fast-forward") {
        let text = format!("refused: stale_head: {reference} moved, or the commit is not based on its head");
        return Failure::new(ExitCode::Refused, text).hint("rebase on the current head, then run redlatch land again");
    }
    let reason = git::reason(messages);
    // An answer about the ref shows that git did reach the repository.
    let obstacle = git::obstacle(messages).filter(|_| !has_line("[remote rejected]"));
    match obstacle {
        Some(obstacle) => GitError::Unreached { obstacle, reason }.into(),
        None if is_cut_off(messages) => {
            let text = format!("indeterminate: the push of {reference} was cut off: {reason}");
            Failure::new(ExitCode::Indeterminate, text).hint("run this command again")
        }
        None => {
            let text = format!("git push of {reference} failed: {reason}");
            Failure::new(ExitCode::Error, text)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_exit_code_of_the_gate() {
        let messages = "remote: error: refused red_latched: A RED is latched.        \n\
                    remote:  hint: See status.        \nTo /srv/repo.git\n ! [remote rejected] main\n";
        let failure = push_failure(messages, "refs/heads/main");
        assert_eq!(failure.code, ExitCode::Refused);
        assert!(failure.text.contains("refused red_latched: A RED"), "{}", failure.text);
        assert_eq!(failure.hint.as_deref(), Some("See status."));
        let cases = [
            ("remote: error: unavailable no node\n", ExitCode::Unavailable),
            ("remote: error: indeterminate cut off\n", ExitCode::Indeterminate),
            ("remote: error: failed git is missing\n", ExitCode::Error),
            ("!\tx:refs/heads/main\t[rejected] (fetch first)\n", ExitCode::Refused),
            ("fatal: bad tree object\n", ExitCode::Error),
            (GONE, ExitCode::Usage),
            ("fatal: the remote end hung up unexpectedly\n", ExitCode::Indeterminate),
            (DENIED, ExitCode::Refused),
            ("remote: fatal: cannot exec 'a': Permission denied\n!\tx:y\t[remote rejected] (hook)\n", ExitCode::Error),
            ("fatal: the receiving end does not support push options\n", ExitCode::Error),
        ];
        for (messages, code) in cases {
            assert_eq!(push_failure(messages, "refs/heads/main").code, code, "{messages}");
        }
    }

    /// As git 2.47 prints it.
    const GONE: &str = "fatal: '/srv/repo.git' does not appear to be a git repository\n\
        fatal: Could not read from remote repository.\n\n\
        Please make sure you have the correct access rights\nand the repository exists.\n";

    /// As OpenSSH and git 2.47 print it.
    const DENIED: &str = "git@host: Permission denied (publickey).\r\n\
        fatal: Could not read from remote repository.\n";

    #[test]
    fn shows_every_reason_without_control_characters() {
        let shallow = "error: failed to push some refs to '/srv/repo.git'\n\
            !\t1:refs/heads/main\t[remote rejected] (shallow update not allowed)\n";
        let failure = push_failure(shallow, "refs/heads/main");
        assert_eq!(failure.text, "git push of refs/heads/main failed: [remote rejected] (shallow update not allowed)");
        assert!(lacks_history(shallow) && !lacks_history(GONE));
        let failure = push_failure(GONE, "refs/heads/main");
        assert!(failure.text.ends_with("does not appear to be a git repository"), "{}", failure.text);
        let colours = push_failure("remote: error: refused held: \u{1b}[2K\nremote: hint: \u{1b}c\n", "a");
        assert_eq!(colours.to_string(), "error: the git gate of a: refused held: \\u{1b}[2K\n hint: \\u{1b}c");
    }
}
