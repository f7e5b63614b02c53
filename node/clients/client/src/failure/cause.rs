//! The causes of a `Failure` that a program can act on, with the standard description and the hint for each cause.

/// Why a call has failed, for the cases in which its exit code and its refusal do not say enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FailureCause {
    /// A RED or another stop covers the intent.
    Stopped,
    /// A change or a stop of the organism has ended the intent's epoch.
    EpochEnded,
    /// Another landing came first. A rebase may help.
    BranchMoved,
    /// Another landing has moved the branch, and the journal does not show the new head yet.
    LandingUnreported,
    /// The branch differs from the journal, and no landing explains the difference.
    Drift,
    /// The branch already has the commit.
    AlreadyLanded,
    /// The name of a new branch looks like a mistake for the name of the default branch.
    BranchNameSlip,
    /// An earlier intent on the same resource is not carried out yet.
    Reserved,
    /// No grant covers the landing. Persons can decide it.
    NoGrant,
    /// The proposer's grant has expired or is used up.
    GrantEnded,
    /// The proposer's grant is still in its canary, and allows no further trial action now.
    CanarySpent,
    /// A named check has run and failed.
    CheckFailed,
    /// A policy decides, and the evidence lacks a gate receipt.
    ReceiptsMissing,
    /// Persons have declined the intent.
    Declined,
    /// The claim of a mission does not hold, and the journal has recorded that.
    ClaimDisproven,
    /// The sentinel's rules do not allow the resource.
    ResourceForbidden,
    /// The sentinel needs more evidence.
    EvidenceMissing,
    /// The sentinel limits the rate of intents.
    RateLimited,
    /// The sentinel withholds GREEN for another reason.
    GreenWithheld,
    /// The sentinel does not answer, or cannot judge yet.
    SentinelSilent,
    /// The stop path has no recent successful test.
    StopPathUntested,
    /// Too many verifiers are offline, or have run out of time.
    VerifiersOffline,
    /// The nodes or the verifiers have changed during the ballot.
    RosterChanged,
    /// The gate finds no COMMIT of the intent, possibly because its node lags.
    CommitNotSeen,
}

impl FailureCause {
    /// The standard description of the cause, or an empty text if there is none. The descriptions must not change: the
    /// journal stores them in withdrawals, and the client recognizes the cause by them.
    pub(crate) fn words(self) -> &'static str {
        match self {
            Self::Stopped => "a RED or another stop covers this intent",
            Self::EpochEnded => "a change or a stop of the organism has ended the epoch of this intent",
            Self::BranchMoved => "the branch has moved on",
            Self::AlreadyLanded => "the commit is already the head of the branch",
            Self::Reserved => "an earlier intent on the same resource is not carried out yet",
            Self::GrantEnded => "the proposer's grant has expired or is used up",
            Self::CanarySpent => "the canary of the proposer's grant allows nothing more now",
            Self::ReceiptsMissing => "a policy decides, and the evidence lacks a gate receipt that its clause requires",
            Self::GreenWithheld => "the sentinel withholds GREEN",
            Self::SentinelSilent => "the sentinel does not answer, or cannot judge yet",
            Self::StopPathUntested => "the stop path has no recent successful test",
            Self::VerifiersOffline => "too many verifiers are offline",
            Self::RosterChanged => "the nodes or the verifiers have changed during the ballot",
            // For these causes, each failure builds its own text, with the names involved.
            Self::LandingUnreported
            | Self::Drift
            | Self::BranchNameSlip
            | Self::NoGrant
            | Self::CheckFailed
            | Self::Declined
            | Self::ClaimDisproven
            | Self::ResourceForbidden
            | Self::EvidenceMissing
            | Self::RateLimited
            | Self::CommitNotSeen => "",
        }
    }

    /// What the reader can do, if that is the same for every failure with this cause.
    pub(crate) fn hint(self) -> Option<&'static str> {
        Some(match self {
            Self::Stopped => "redlatch status shows who ordered the stop, why, and how persons end it",
            Self::EpochEnded => "propose the action again, for a landing with redlatch land",
            Self::BranchMoved => "run redlatch land --rebase",
            Self::AlreadyLanded => "there is nothing to land",
            Self::Reserved => {
                "redlatch intent list shows that intent as committed, and redlatch intent show says how to finish it"
            }
            Self::GrantEnded => {
                "persons can decide a landing (redlatch land --ask) until the daily budget returns at midnight UTC, or an operator runs redlatch propose grant renew SUBJECT"
            }
            Self::CanarySpent => "redlatch autonomy says until when; run redlatch land again, and persons decide",
            Self::ReceiptsMissing => {
                "redlatch constitution lists the required gate receipts: run redlatch gate attest --gate-id NAME for each, and pass the receipts with --evidence"
            }
            Self::ResourceForbidden => {
                "the sentinel's rules do not allow this resource: choose another one, or ask the sentinel's administrator to allow it"
            }
            Self::EvidenceMissing => {
                "the sentinel needs more evidence: run redlatch gate attest, and pass each gate receipt with --evidence"
            }
            Self::RateLimited => {
                "the sentinel limits the rate of intents: wait for that time, then propose the action again"
            }
            Self::GreenWithheld => "this is final for the intent: remove that cause, then propose the action again",
            Self::SentinelSilent => {
                "check that the sentinel runs and reaches the nodes; a landing that gave up must then run again"
            }
            Self::StopPathUntested => {
                "check with redlatch status that the sentinel and the actuator run; a landing that gave up must then run again"
            }
            Self::VerifiersOffline => {
                "start these verifiers, or read in their logs why they are slow; then propose the action again"
            }
            _ => return None,
        })
    }
}
