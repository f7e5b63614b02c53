//! The gate's refusals with their stable codes, and its errors.

use std::fmt;

use redlatch_base::exit::{ExitCode, Failure};
use redlatch_link::nodes::CallError;
use redlatch_types::Refusal;

/// Defines `GateRefusal` from a table. Each entry has the variant, its stable code, what is wrong, and what to do next.
macro_rules! refused {
    ($($(#[$doc:meta])* $variant:ident $(($($field:ty),*))? $code:literal $what:literal $hint:literal;)*) => {
        /// Why the gate refuses a push. The ref did not move.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum GateRefusal {
            $(#[doc = $what] $variant $(($($field),*))?,)*
            /// The journal refused.
            Journal(Refusal),
        }

        impl GateRefusal {
            /// The stable code.
            pub fn code(&self) -> &'static str {
                match self {
                    $(GateRefusal::$variant { .. } => $code,)*
                    GateRefusal::Journal(refusal) => refusal.code(),
                }
            }

            /// What is wrong, in one sentence.
            fn what(&self) -> &'static str {
                match self {
                    $(GateRefusal::$variant { .. } => $what,)*
                    GateRefusal::Journal(refusal) => refusal.what(),
                }
            }

            /// What the pusher can do next.
            pub fn hint(&self) -> &'static str {
                match self {
                    $(GateRefusal::$variant { .. } => $hint,)*
                    GateRefusal::Journal(refusal) => refusal.hint(),
                }
            }

            /// Codes and hints of the gate's own refusals.
            #[cfg(test)]
            pub const TABLE: &'static [(&'static str, &'static str)] = &[$(($code, $hint),)*];
        }
    };
}

refused! {
    MalformedPush "malformed_push"
        "The hook's input is not a list of ref updates."
        "Push with git itself.";
    MalformedOption "malformed_option"
        "A redlatch push option is malformed or given twice."
        "Use `redlatch land`, or give -o redlatch-intent=<digest> once.";
    MixedPush "mixed_push"
        "The push mixes candidates with other refs."
        "Push the candidate first, then the branch.";
    TooManyRefs(usize) "too_many_refs"
        "A push may update only one ref."
        "Push one ref at a time.";
    Delete "delete_refused"
        "Protected refs are not deleted through this git gate."
        "Land a commit in their place.";
    Tag "tag_refused"
        "Only a decision creates a protected tag, and it never moves."
        "Create it with `redlatch land --ref refs/tags/NAME --ask`.";
    RefNotAllowed "ref_refused"
        "Only branches below refs/heads/, candidates and evidence pass this git gate."
        "Land on a branch below refs/heads/.";
    RefLooksLikeObjectId "ref_named_like_id"
        "The name of the ref looks like an object id."
        "Choose another name.";
    NoIntent "intent_missing"
        "A branch moves only with a committed intent, and the push names no intent."
        "Use `redlatch land`, or push with -o redlatch-intent=<digest> after COMMIT.";
    NotFastForward "force_refused"
        "The new commit is not a descendant of the old one."
        "Rebase on the current head, and ask again.";
    Gitlink "gitlink_refused"
        "The commit contains submodules, whose content the verifiers have not checked."
        "Commit the files themselves, or have persons allow submodules: redlatch propose protect --submodules.";
    OtherContents "contents_mismatch"
        "The landing brings a commit or tree that its intent does not list, so it could hide declined work."
        "Fetch the whole history of the branch, then run `redlatch land` again.";
    CandidateName "candidate_name"
        "The name of a candidate ref must be the full id of its commit."
        "Push <id>:refs/redlatch/candidate/<id>.";
    EvidenceName "evidence_name"
        "The name of an evidence ref must be the SHA-256 of its blob, and the blob at most 64 KiB."
        "Push <blob>:refs/redlatch/evidence/<sha256>, as `redlatch land` does.";
    CandidateMoved "candidate_exists"
        "The candidate or evidence ref exists already and never changes."
        "Nothing to do: use the existing ref.";
    NoClient "client_missing"
        "Only an enrolled client may push a candidate, and the push names no client."
        "Use `redlatch land` with the configuration of an enrolled subject.";
    ClientNotEnrolled "client_refused"
        "The signer of the candidate is not enrolled for this repository, or signed another commit."
        "Use the key of an enrolled subject whose scope covers the repository.";
    AliasRef "symbolic_ref"
        "The ref is a symbolic ref."
        "Land on the ref that it points to.";
    UnsafeRepository(&'static str) "unsafe_repository"
        "Git may replace or hide objects of this repository (replace refs, grafts, shallow, alternates)."
        "Remove what the message names, then try again.";
    NotFromReceivePack "no_receive_pack"
        "The hook was not called by git receive-pack."
        "Push to the repository instead of calling the hook.";
    NotCommitted "not_committed"
        "The journal has no COMMIT of this intent."
        "Wait for COMMIT: redlatch intent show <digest>.";
    NotProven "not_proven"
        "No journal receipt of the COMMIT meets this executor's trust policy."
        "Wait until enough nodes and witnesses have cosigned, then push again.";
    OrderNotProven "order_not_proven"
        "No journal receipt of the rollback order meets this executor's trust policy."
        "Wait until enough nodes have cosigned; the executor tries again by itself.";
    IntentMismatch "candidate_mismatch"
        "The intent is for another update, repository or executor."
        "Push exactly what the frozen intent names: ref, old and new commit.";
    InvalidToken "no_token"
        "The journal receipt has a marker number that no journal issues."
        "Do not trust the source of this receipt.";
    StaleToken "stale_token"
        "The executor has already accepted a later marker for this ref."
        "Ask for the action again, on the current head.";
    EndedHistory "ended_history"
        "A recovery has begun a new history of the journal, and voided this permission."
        "Ask for the action again.";
    NotOutstanding "not_outstanding"
        "The effect is already reported, lapsed or withheld, so the ref must not move."
        "Ask for the action again.";
    Held "held"
        "The actuator holds this scope because of a RED."
        "Nothing lands in this scope until a reset: see redlatch red show.";
    UnlistedBuild "build_unlisted"
        "The boot policy refuses the build of this git gate or effector."
        "Have its operator install a listed build, or list this one: redlatch propose builds --service.";
    StaleRoster "stale_roster"
        "The nodes use a newer roster, and none of them has proven it to this gate yet."
        "Push again; the git gate follows the change as soon as enough nodes have signed it.";
}

impl fmt::Display for GateRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code(), self.what())?;
        match self {
            GateRefusal::TooManyRefs(count) => write!(f, " This one has {count}."),
            GateRefusal::UnsafeRepository(what) => write!(f, " Found: {what}."),
            _ => Ok(()),
        }
    }
}

impl std::error::Error for GateRefusal {}

/// Why a push does not pass, or why a report failed.
#[derive(Debug, thiserror::Error)]
pub enum GateError {
    /// Permanent: this push does not move the ref.
    #[error("refused {0}")]
    Refused(GateRefusal),
    /// The nodes could not answer. Nothing happened, and the same push may pass later.
    #[error("unavailable {0}")]
    Unavailable(String),
    /// It is unknown whether the journal has the claim. Repeating the same push finds that out.
    #[error("indeterminate {0}")]
    Indeterminate(String),
    /// An error in the configuration, in git or on the disk.
    #[error("{}", .0.text)]
    Failed(Failure),
}

impl From<GateRefusal> for GateError {
    fn from(refused: GateRefusal) -> GateError {
        GateError::Refused(refused)
    }
}

impl From<Refusal> for GateError {
    fn from(refusal: Refusal) -> GateError {
        GateError::Refused(GateRefusal::Journal(refusal))
    }
}

impl From<Failure> for GateError {
    fn from(failure: Failure) -> GateError {
        GateError::Failed(failure)
    }
}

impl From<redlatch_base::key_value::StoreError> for GateError {
    fn from(error: redlatch_base::key_value::StoreError) -> GateError {
        GateError::Failed(error.into())
    }
}

impl From<CallError> for GateError {
    fn from(error: CallError) -> GateError {
        match error {
            CallError::Indeterminate(text) => GateError::Indeterminate(text),
            CallError::Unavailable(_) | CallError::Limit(_) | CallError::NotYet(_) => {
                GateError::Unavailable(error.to_string())
            }
            other => GateError::Failed(other.into()),
        }
    }
}

impl From<GateError> for Failure {
    fn from(error: GateError) -> Failure {
        let text = error.to_string();
        match error {
            GateError::Refused(refused) => Failure::new(ExitCode::Refused, text).hint(refused.hint()),
            GateError::Unavailable(_) => Failure::new(ExitCode::Unavailable, text).hint("nothing happened; push again"),
            GateError::Indeterminate(_) => Failure::new(ExitCode::Indeterminate, text)
                .hint("push again with the same intent: the git gate then finds out whether the journal has its claim"),
            GateError::Failed(failure) => failure,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn refusal_codes_are_unique_and_have_hints() {
        let codes: BTreeSet<_> = GateRefusal::TABLE.iter().map(|row| row.0).collect();
        assert_eq!(codes.len(), GateRefusal::TABLE.len());
        for (code, hint) in GateRefusal::TABLE {
            assert!(code.bytes().all(|b| b.is_ascii_lowercase() || b == b'_'), "{code}");
            assert!(hint.ends_with('.'), "{code}");
        }
    }

    #[test]
    fn a_refusal_becomes_a_failure_with_its_exit_code() {
        let failure = Failure::from(GateError::from(Refusal::RedLatched));
        assert_eq!(failure.code, ExitCode::Refused);
        assert!(failure.text.starts_with("refused red_latched: "), "{}", failure.text);
        let failure = Failure::from(GateError::from(GateRefusal::TooManyRefs(30)));
        assert!(failure.text.contains("too_many_refs"), "{}", failure.text);
        assert!(failure.text.ends_with("This one has 30."), "{}", failure.text);
        let failure = Failure::from(GateError::Indeterminate("cut off".into()));
        assert_eq!(failure.code, ExitCode::Indeterminate);
    }
}
