//! Refusals: why the journal did not carry out a command. The codes are stable.
//!
//! A refusal has a code and no free text, because the journal may store it and it must be equal on
//! every replica. For people, the table below adds an explanation and a hint to each code.
//! `make docs` generates `docs/reference/refusals.md` from this table.
//!
//! `not_leader`, `unavailable` and `indeterminate` are not refusals. They are answers of one
//! process, and they do not mean that the command will never take effect.

use std::fmt;
use std::str::FromStr;

use minicbor::{Decode, Encode};

// Defines `Refusal` from a table. Each row has the encoded number, the variant, the code, the explanation and the hint.
macro_rules! refusals {
    ($($n:literal $variant:ident $code:literal $what:literal $hint:literal;)*) => {
        /// Why the journal refused a command. Nothing happened, except that an audit event may have
        /// been written.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
        #[cbor(index_only)]
        pub enum Refusal {
            $(#[doc = $what] #[n($n)] $variant,)*
        }

        impl Refusal {
            /// All refusals, in the order of their numbers.
            pub const ALL: &'static [Refusal] = &[$(Refusal::$variant,)*];

            /// The stable snake_case code.
            pub fn code(self) -> &'static str {
                match self { $(Refusal::$variant => $code,)* }
            }

            /// One sentence that explains the refusal.
            pub fn what(self) -> &'static str {
                match self { $(Refusal::$variant => $what,)* }
            }

            /// What the caller can do.
            pub fn hint(self) -> &'static str {
                match self { $(Refusal::$variant => $hint,)* }
            }
        }
    };
}

refusals! {
    1 NotCanonical "not_canonical"
        "The command is not the canonical encoding of a known record."
        "Encode it with the product's own library; check that client and nodes have the same version.";
    2 BadSignature "bad_signature"
        "A signature is not valid for the key and the record that it names."
        "Sign again with the enrolled key; check the organism id and epoch.";
    3 WrongOrganism "wrong_organism"
        "A record was signed for another organism or an earlier organism epoch."
        "Ask `redlatch status` for the organism id and epoch, then sign again.";
    4 NoGenesis "no_genesis"
        "The journal has no genesis yet."
        "Wait until the first leader has written it.";
    5 AlreadyBootstrapped "already_bootstrapped"
        "The journal has a genesis; a second one is never accepted."
        "Start another organism in other data directories.";
    6 BadGenesis "bad_genesis"
        "The genesis contradicts itself or the kernel's minimum requirements."
        "Found the organism again; nothing has been started.";
    7 Unauthorized "unauthorized"
        "The signer is not enrolled for this act, or its scope does not cover it."
        "Use an enrolled key whose grant covers the action and the resource.";
    8 SelfAuthorization "self_authorization"
        "One subject would hold two roles that exclude each other."
        "Let another subject propose, execute or vote.";
    9 UnknownAction "unknown_action"
        "The action policy registry has no complete set of effects for this combination."
        "Ask for an action class that this release supports.";
    10 WrongVariant "wrong_variant"
        "The active mode does not allow this decision variant for the action."
        "Ask for the variant that the mode requires, or have the mode changed.";
    11 UnknownIntent "unknown_intent"
        "No live intent has this digest; it was never frozen, or it is spent, void or expired."
        "Ask for the action again.";
    12 UnknownTransaction "unknown_transaction"
        "No live transaction has this id."
        "Ask by idempotency key for its outcome.";
    13 WrongState "wrong_state"
        "The record is in a state that does not allow this step."
        "Read its state first; do not repeat a step that is already done.";
    14 TooEarly "too_early"
        "The intent already made a step in this journal entry; each step needs an entry of its own."
        "Read the previous step as applied, then propose the next.";
    15 Expired "expired"
        "State time is past the record's expiry."
        "Create a new one; ask by event id how the old one ended.";
    16 TimeStale "time_stale"
        "The times in the record are too far from state time."
        "Use the state time of a signed status.";
    17 IdempotencyConflict "idempotency_conflict"
        "The same event id was used for another payload."
        "Use a new event id for a new command.";
    18 LimitExceeded "limit_exceeded"
        "A limit is reached."
        "Finish or abort open work first.";
    19 AlreadySpent "already_spent"
        "The verdict, capability or nonce was used before."
        "Ask for a new decision on a new intent.";
    20 RedLatched "red_latched"
        "A RED has stopped this action."
        "`redlatch status` shows the RED, and the reset that ends it.";
    21 Frozen "frozen"
        "A stop covers this action."
        "`redlatch status` shows the stop, and the reset that ends it.";
    22 EpochFenced "epoch_fenced"
        "A stop or a change of the rules has ended all earlier permissions."
        "Ask for the action again.";
    23 SentinelRequired "sentinel_required"
        "A valid GREEN of the pinned sentinel is missing."
        "Check that the sentinel runs and reaches the nodes.";
    24 InsufficientQuorum "insufficient_quorum"
        "Fewer than three of the four verifiers approve."
        "Repair what the verifiers have found, and ask again.";
    25 InsufficientIndependence "insufficient_independence"
        "The approving verifiers are in fewer than three failure domains."
        "Bring the verifiers of the missing domains back.";
    26 StaleRoster "stale_roster"
        "Votes or signature name a roster or key epoch that is not current."
        "Start a new ballot for a new intent.";
    27 StaleScope "stale_scope"
        "The boundary or contract version changed since the proposal."
        "Run the check again on the current scope.";
    28 UnlandableCandidate "unlandable_candidate"
        "The candidate is missing or cannot be landed."
        "Push the candidate and name its full id.";
    29 StaleHead "stale_head"
        "The resource is not at the expected head."
        "Rebase on the current head, and ask again.";
    30 CandidateMismatch "candidate_mismatch"
        "The candidate's digest differs from the one that was frozen."
        "Propose exactly the candidate that should land.";
    31 ResourceReserved "resource_reserved"
        "Another transaction holds the resource."
        "Wait for its outcome, then prepare again.";
    32 EffectLapsed "effect_lapsed"
        "The effect was not claimed before its deadline."
        "Ask for the action again.";
    33 StaleLatchClaim "stale_latch_claim"
        "The latch is already committing or terminal; this attempt lost."
        "Nothing to do: the winning attempt finishes the stop.";
    34 MandateMismatch "mandate_mismatch"
        "The safety attempt differs from the mandate that the latch fixed."
        "Derive it again from the latch with the current build.";
    35 BudgetExceeded "budget_exceeded"
        "The budget of the grant or of the mission is used up."
        "Have the grant renewed by its authority, or ask a founder for a larger budget.";
    36 NotSupported "not_supported"
        "This release does not carry out the act; it is refused, not ignored."
        "See docs/limitations.md for what this release lacks.";
    37 WitnessesMissing "witnesses_missing"
        "Too few witnesses cosigned for a positive receipt."
        "Bring the witnesses back; journal and stop path go on meanwhile.";
    38 ClockUnfit "clock_unfit"
        "The node's clock differs from state time by more than the bound."
        "Repair the clock of the node that `redlatch status` names.";
    39 RolledBack "rolled_back"
        "The disk of this node or verifier is older than what others remember of it."
        "Do not reuse the disk: rejoin the node as a learner, or replace the verifier.";
    40 UnknownChallenge "unknown_challenge"
        "No open challenge has this id; it was never issued, or it is spent or expired."
        "Ask for a new challenge and approve that.";
    41 BadAssertion "bad_assertion"
        "The approval is not a valid signature over this challenge by the enrolled key."
        "Approve again with the enrolled authenticator, in the organism's own page or tool.";
    42 KernelFloor "kernel_floor"
        "The change would lower a minimum requirement of the kernel or contradict what is in force."
        "Correct the proposal; only the offline root changes the kernel.";
    43 NotDue "not_due"
        "The change is committed, but its activation time has not come."
        "Activate it once state time has reached it.";
    44 FeatureLevel "feature_level"
        "The organism's feature level is too low for this."
        "`redlatch upgrade check` names each step that raises the level.";
    45 ApproverExcluded "approver_excluded"
        "The person may not decide this: they proposed it, it concerns them, or their key does not cover it."
        "Have another person approve.";
    46 CounterNotGreater "counter_not_greater"
        "The authenticator's signature counter has not grown since its last approval."
        "Approve again. If that fails too, the key may have been copied: have persons replace it.";
    47 UnknownMission "unknown_mission"
        "No live mission has this number; it was never proposed, is closing, or has ended."
        "Ask for the list of live missions.";
    48 Incomplete "incomplete"
        "A field that the mission needs is missing or contradicts another one."
        "Complete the record; the tool names the field.";
    49 NotProven "not_proven"
        "The evidence does not prove the contract, or a step is not proven yet."
        "Compare the evidence with the contract, and verify again.";
    50 MissionBlocked "mission_blocked"
        "An open branch blocks the mission."
        "Resolve the branch with proof, or have a person unblock it.";
    51 CheckMissing "check_missing"
        "A check that the constitution requires has not passed on this commit and base."
        "Run redlatch land, which requests the checks; `redlatch check show` lists their results.";
    52 NotMeasured "not_measured"
        "The evidence that the constitution's rule requires is missing, too weak or no longer valid."
        "`redlatch autonomy` shows what is missing; a release needs `redlatch release new`.";
    53 OutsideScope "outside_scope"
        "The person's scopes do not include the realm of this action."
        "Have a person with that scope answer, or add it with `redlatch propose subject scopes`.";
    54 NoApprover "no_approver"
        "Too few persons or owners could approve: they lack the scope or a key, or they are the proposer."
        "Give persons the scopes that `redlatch upgrade check` lists, name more owners, or let another subject propose.";
    55 RepeatedCall "repeated_call"
        "The same call is open, has an unknown outcome, or was done within the time that its definition states."
        "Use the result of that call. If a second run is really needed, ask with `--again`, and persons decide.";
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code(), self.what())
    }
}

impl std::error::Error for Refusal {}

/// The text is not a refusal code.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a refusal code")]
pub struct UnknownCode(pub String);

impl FromStr for Refusal {
    type Err = UnknownCode;
    fn from_str(text: &str) -> Result<Self, UnknownCode> {
        Refusal::ALL
            .iter()
            .copied()
            .find(|r| r.code() == text)
            .ok_or_else(|| UnknownCode(text.chars().take(80).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::Canonical;
    use std::collections::BTreeSet;

    #[test]
    fn codes_are_unique_snake_case_and_parse_back() {
        let codes: BTreeSet<_> = Refusal::ALL.iter().map(|r| r.code()).collect();
        assert_eq!(codes.len(), Refusal::ALL.len());
        for refusal in Refusal::ALL {
            let code = refusal.code();
            assert!(code.bytes().all(|b| b.is_ascii_lowercase() || b == b'_'));
            assert_eq!(code.parse(), Ok(*refusal));
        }
    }

    #[test]
    fn zero_and_unknown_numbers_are_no_refusal() {
        assert!(Refusal::from_canonical(&[0x00]).is_err());
        assert!(Refusal::from_canonical(&[0x18, 0xc8]).is_err());
        for refusal in Refusal::ALL {
            assert_eq!(Refusal::from_canonical(&refusal.to_canonical()), Ok(*refusal));
        }
    }
}
