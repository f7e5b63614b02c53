//! Planted bugs: checks of this crate that a test or a simulated run may switch off, to prove that
//! some test notices.
//!
//! Each comment below describes the wrong behaviour that appears while that bug is planted. The rule itself is where
//! the code asks for the bug, so search for `Bug::` and its name. In released builds, `planted()` is always false.

redlatch_types::planted_bugs! {
    /// Bugs that a test can plant in the journal.
    pub enum Bug {
        /// A RED about a subject stops nothing.
        SubjectUnfenced,
        /// A RED on a repository does not stop the promotion of its release.
        SourceUnfenced,
        /// A stopped person approves, confirms and judges.
        StoppedPersonDecides,
        /// A stopped runner proves a mission's step.
        StoppedRunnerProves,
        /// A RED on a repository does not stop the missions that work in it.
        MissionIgnoresRepository,
        /// A check's result from before a stop counts after the reset.
        ResultOutlivesStop,
        /// A commit is released after a stop has undone its landing.
        UndoneIsReleased,
        /// The tip of an unprotected branch counts as a base.
        FreeHeadIsBase,
        /// Declined work lands without persons.
        DeclinedWorkLands,
        /// The next attempt at a step lands without persons, although a person has declined the previous attempt.
        DeclinedStepLands,
        /// A landing goes on without persons if its intent was frozen before a person declined its commit.
        DeclineComesTooLate,
        /// A repeat of the last RED is latched again.
        RedLatchedAgain,
        /// A node's clock reading counts although it was made for an earlier tick.
        AnyReadingCounts,
        /// A repeated command is refused, although its first run succeeded.
        RepeatRefused,
        /// An activation ignores stops.
        ActivationUnfenced,
        /// A change is activated before its time.
        ActivatedBeforeItsTime,
        /// A change is activated after its deadline.
        ActivatedAfterItsTime,
        /// An effect is claimed after its deadline.
        ClaimedAfterItsTime,
        /// A reset does not lower the grants in its scope.
        ResetKeepsTiers,
        /// A reset is accepted although it leaves out stops.
        ResetForgetsGrounds,
        /// A latch does not stop positive commands.
        LatchUnseen,
        /// A stop in force does not refuse positive commands.
        FreezeUnseen,
        /// Records of an earlier epoch stay valid.
        EpochUnfenced,
        /// Two steps of an intent are accepted in one entry.
        StepsShareAnEntry,
        /// Persons, the quorum or a policy may decide an intent that requires another of these three.
        VariantUnchecked,
        /// The sentinel's verdict is not checked.
        GreenUnchecked,
        /// A decided intent is decided again.
        DecidedTwice,
        /// Votes that are not in the ballot's seal list count.
        VotesOutsideTheSheet,
        /// Fewer approvals than the threshold suffice.
        ThresholdUnchecked,
        /// Fewer failure domains than the floor suffice.
        DomainsUnchecked,
        /// The quorum's decision record is not compared with the record that the journal rebuilds.
        DecisionBelieved,
        /// The proposer may approve.
        ProposerApproves,
        /// An approval counts for another intent.
        ApprovalServesAnyIntent,
        /// A person's challenge can be answered with another person's key.
        KeyOfAnybody,
        /// The claims in an assertion are not checked.
        ClaimsUnchecked,
        /// An approval is recorded although the authenticator's counter has not grown.
        CounterIgnored,
        /// The signature of an approval counts as a decline.
        ApprovalDeclines,
        /// An intent stays open although too few persons could still approve it.
        DeclinedIntentGoesOn,
        /// An agent can hold an approval key.
        AgentHoldsKeys,
        /// The class of a new key may contradict its backup flag.
        ClassUnchecked,
        /// A person who declines counts as a person who approves.
        DeclineApproves,
        /// Two approvals of one person count as two persons.
        PersonCountsTwice,
        /// An amendment may lower the kernel's floors.
        FloorsLowered,
        /// An amendment may follow a constitution that is not in force.
        AmendmentOfAnother,
        /// A subject may promote itself.
        PromotesItself,
        /// A promotion replaces a grant that is for another subject, action or resource.
        PromotionOfAnotherTuple,
        /// A promotion needs no data.
        PromotionWithoutData,
        /// One key may belong to two parties.
        KeyInTwoPlaces,
        /// An action is accepted although its resource has changed.
        StaleHeadAccepted,
        /// A caller may act in a realm for which it is not enrolled.
        RealmUnchecked,
        /// Two transactions hold one resource.
        ReservationIgnored,
        /// A grant's budget is not checked.
        BudgetIgnored,
        /// A transaction is aborted for a false reason.
        AbortForNoReason,
        /// The actuator's attempt is not compared with the mandate.
        MandateUnchecked,
        /// Any key may prepare a stop.
        AnybodyActuates,
        /// A RED that this build cannot read is not latched.
        UnreadableRedIgnored,
        /// Any capability prepares any decided intent.
        AnyCapabilityPrepares,
        /// COMMIT does not check again what PREPARE stored.
        PreparedIsEnough,
        /// Recovery and migration may propose sovereign actions.
        AnyIngressServes,
        /// An empty list in a grant covers everything.
        EmptyListAllows,
        /// A mode is activated without the receipts of its gates.
        ModeWithoutGates,
        /// A verdict from before the intent was frozen counts.
        VerdictBeforeTheFreeze,
        /// The caller is taken from the command's body, and not from its signature.
        CallerFromTheBody,
        /// Changes of the governance since the intent was frozen are ignored.
        GovernanceUnchecked,
        /// An expired constitution stays in force.
        EndedConstitutionServes,
        /// The marker of a stop does not forbid a positive decision.
        StopRestsOnADecision,
        /// A RED after a gap in the sequence of REDs stops only its own scope, and not everything.
        GapStopsItsScopeOnly,
        /// An attempt at a stop never expires.
        AttemptNeverDies,
        /// A latch whose stop is already claimed accepts another attempt at that stop.
        LatchHasTwoStops,
        /// An attempt at a stop is prepared twice.
        AttemptSpentTwice,
        /// A stop does not publish a new epoch.
        EpochNotPublished,
        /// Dissents are missing from the decision's leaf.
        DissentHidden,
        /// An amendment also changes the mode.
        ConstitutionOwnsTheMode,
        /// An outcome for another marker is accepted.
        OutcomeOfAnyMarker,
        /// An amendment sets the number of approvals for its own decision.
        AmendmentApprovesItself,
        /// A decision of the quorum is labelled as human.
        QuorumCalledHuman,
        /// A change may leave no persons who can decide.
        NobodyLeft,
        /// An amendment may have expired before it takes effect.
        EndedOnArrival,
        /// Any subject may request a challenge for another person.
        AnybodyAsks,
        /// A planned change of the quorum's key ends open ballots at once.
        RotationEndsBallots,
        /// A verifier's boot is counted after a later one.
        OlderBootCounted,
        /// Positive commands are accepted while the stop path is not proven.
        StopPathUntested,
        /// A resource is changed although an earlier effect on it still waits to be undone.
        BuiltOnWhatIsUndone,
        /// A rollback counts as done at any head that the executor reports.
        UndoneByWord,
        /// The executor may claim an effect twice under one marker.
        EffectClaimedAgain,
        /// The sentinel may close a latch before its stop has ended.
        ClosedBeforeItsEnd,
        /// An act of the root that only adds builds may drop a build.
        AddedBuildsUnchecked,
        /// An act of the root that only adds repositories may change other rules.
        AddedPoliciesUnchecked,
        /// A running journal accepts an act that begins a new history.
        RecoveredWhileRunning,
        /// The root's statement about replaced parties is not compared with the roster.
        ReplacementUnchecked,
        /// Persons decide actions before replaced verifiers have made a new key.
        DecidedBeforeNewKey,
        /// The quorum's key outlasts an act of the root that changes the verifiers.
        OldQuorumKeyKept,
        /// A recovery may keep other leaves than those of the backup.
        OtherLeavesKept,
        /// A recovery may repeat the number of a history.
        HistoryRepeated,
        /// A recovery may repeat numbers that lost leaves have issued.
        NumbersRepeated,
        /// A recovery forgets which subjects and keys were revoked in lost leaves.
        RevocationsForgotten,
        /// A mission opens although another one has the slot.
        SlotTakenTwice,
        /// After a branch the old attempt continues although a ref has moved.
        MovedHeadUnseen,
        /// A mission takes steps under a RED.
        MissionIgnoresRed,
        /// A command about a mission may name any event number.
        MissionHeadIgnored,
        /// Any client acts on a mission.
        MissionOfAnybody,
        /// A mission uses repositories or hosts that its scope does not list.
        PlacesUnchecked,
        /// A mission spends more than its budget.
        SpendsTooMuch,
        /// An effect on money is accepted.
        MoneyMoves,
        /// The party that claims also verifies.
        ClaimantVerifies,
        /// Any client verifies a contract.
        AnybodyVerifies,
        /// Evidence for another contract counts.
        AnyContractProven,
        /// One piece of evidence proves two steps.
        EvidenceCountsTwice,
        /// A readback counts although it contradicts the claim.
        ClaimContradicted,
        /// A readback counts whatever it found.
        AnyResultProves,
        /// One cause has two open branches.
        CauseBranchesTwice,
        /// An answer to another question counts.
        AnyQuestionAnswered,
        /// A contact decides what only a founder may decide.
        ContactDecides,
        /// A mission succeeds over an open branch.
        ClosesOverBranches,
        /// A mission succeeds without the proof of all steps.
        ClosesUnproven,
        /// A mission ends while the outcome of an effect is open.
        ClosesOverEffects,
        /// A mission leaves its step without proof.
        StepUnproven,
        /// The work starts again after each branch.
        ClaimForgotten,
        /// Persons can confirm a mission before its readiness is proven.
        ConfirmedUnready,
        /// Proofs of readiness stay valid after a new readiness record.
        OldReadinessCounts,
        /// A gate receipt proves a contract that it does not refer to.
        AnyReceiptProves,
        /// Any client confirms the records of ended missions.
        AnybodyRecords,
        /// Records are confirmed before their missions have ended.
        RecordedEarly,
        /// A leader changes the roster in a way that persons have not decided.
        UndecidedRosterStep,
        /// An admission has other keys than the public file whose fingerprint persons read.
        FingerprintUnchecked,
        /// A grant is restored above the tier that it had before the reset.
        RestoredTooHigh,
        /// An agent can send its landing to persons although a grant covers that landing.
        AgentPicksItsJudge,
        /// A landing is frozen without a passed receipt of a required check.
        LandsUnchecked,
        /// Verifiers decide a landing that changes what its check does.
        RedefinedCheckCounts,
        /// Verifiers decide a landing that weakens the tests of its check.
        WeakenedTestsCount,
        /// A new branch is compared with a commit that the proposer has chosen.
        AnyBaseCounts,
        /// A mission succeeds with checks that passed on another commit than it has landed.
        DeliversUnchecked,
        /// A landing moves a tag.
        TagsMove,
        /// Persons adopt a tip, although the journal's recorded tip differs from the one that they have seen.
        AnyHeadAdopted,
        /// A run is dispatched, and goes on, under a RED.
        RunIgnoresRed,
        /// One execution id is acknowledged twice.
        RunStartsTwice,
        /// A run accepts a second result.
        RunDeliversTwice,
        /// A report about an earlier run counts for the current one.
        OldRunReports,
        /// Any subject reviews, also the worker.
        AnybodyReviews,
        /// A commit that no reviewer has approved lands for a step that workers do.
        LandsUnreviewed,
        /// A run ends while its committed landing can still move the ref.
        RunEndsInFlight,
        /// A run is dispatched although the budget does not cover it.
        RunOverBudget,
        /// A call to a provider is reserved although the budget does not cover it.
        CallOverBudget,
        /// A mission opens although a required worker is not ready.
        OpensUnprepared,
        /// A mission completes although a checkout or process of a run may remain.
        ClosesUncleaned,
        /// A mission without success ends before its cleanup.
        FailsUncleaned,
        /// An agent gives up without a founder's yes although a branch blocks the work.
        GivesUpOverBlocker,
        /// A closing mission spends, branches and proposes.
        ClosingMissionWorks,
        /// A closing mission ends by itself under a RED.
        ClosingIgnoresRed,
        /// An answer counts after any later event.
        AnswerOutlivesQuestion,
        /// A member of a panel reveals its answer while other members can still seal theirs.
        PanelRevealsEarly,
        /// A delegation has more paths, workers or attempts than the work that it is a part of.
        DelegationWidens,
        /// A landing touches a block without the checks of that block.
        BlockUnchecked,
        /// A landing that expects earlier versions of the blocks is accepted.
        StaleBlockLands,
        /// A receipt of a block stays fresh after its versions or files have changed.
        StaleReceiptIsFresh,
        /// An amendment, which the quorum may decide, changes the blocks.
        AmendmentChangesBlocks,
        /// A grant rises under an evidence rule without a measurement.
        PromotedUnmeasured,
        /// A grant that acts alone is renewed or restored without a measurement.
        RestoredUnmeasured,
        /// The cases of a grant's holder count for its delegates.
        DelegatesUnmeasured,
        /// A mode rises under an evidence rule without a measurement.
        ModeUnmeasured,
        /// A higher mode does not wait for its delay.
        ModeUndelayed,
        /// The lowering of a mode or tier has to wait for another committed change.
        LoweringWaits,
        /// An amendment, which the quorum may decide, changes the evidence rule.
        AmendmentChangesEvidence,
        /// The measurement of another subject or resource counts.
        AnyCohortCounts,
        /// A measurement counts although it does not meet the spec.
        AnyCountsPass,
        /// A measurement counts although it does not answer the latest request.
        AnyRangeMeasured,
        /// An unlisted runner measures, or one person measures twice.
        AnybodyMeasures,
        /// A measurement counts without a second one that agrees.
        OneRunnerSuffices,
        /// A measurement counts after its expiry.
        MeasurementNeverEnds,
        /// An agent's error neither voids earlier measurements nor closes the agent's canary.
        LateErrorHidden,
        /// The evidence is checked only when the intent is frozen, and not at its later steps.
        EvidenceCheckedOnce,
        /// Cases count for a spec although they happened before that spec was set.
        SpecFollowsCases,
        /// Cases from before a demotion count.
        DemotionKeepsCases,
        /// Several landings of the same commit count as several cases.
        CommitCountsTwice,
        /// A landing is a case before its reversal window has ended.
        WindowIgnored,
        /// An agent reports a landing as wrong.
        AnybodyMarks,
        /// A grant that has risen has its whole budget at once.
        CanarySkipped,
        /// A worker below A2 gets another attempt without a person.
        RetriesBelowA2,
        /// A verdict is sealed after a person has answered.
        VerdictSealedLate,
        /// A verdict that persons could read is a case.
        VerdictShownEarly,
        /// A reviewer reveals a verdict that differs from its sealed verdict.
        AnyVerdictOpens,
        /// A reviewer hides an error by never revealing its verdict.
        UnopenedSealFlatters,
        /// FULL_AUTONOMY and its releases need no calibrated reviewer.
        ReviewerUncalibrated,
        /// Evidence counts after a stop or revocation of its signer.
        StoppedSignerCounts,
        /// An effect changes a channel without the mission of a release.
        ReleaseWithoutManifest,
        /// A release has other terms than the evidence rule.
        ReleasePicksItsGates,
        /// A receipt or review of another candidate counts.
        OtherCandidateCounts,
        /// A release test passes on other files than those of the manifest.
        OtherBytesTested,
        /// A promotion names another digest than that of the tested manifest.
        OtherBytesPromoted,
        /// An unlisted party or an author checks or reviews a release.
        AnybodyAttests,
        /// A release is promoted although a required test has not passed.
        ReleaseUngated,
        /// A release is promoted without a review.
        SilenceApproves,
        /// A release reaches stable without canary.
        StableBeforeCanary,
        /// The final gate is claimed although other tests have not run, or before the ratification.
        FinalGateClaimedEarly,
        /// A landing request goes on after a stop in its scope.
        RequestOutlivesStop,
        /// Any subject builds and advances a landing request.
        AnySubjectCarries,
        /// For an exact request, a git gate lands a commit other than the requested one.
        GateSwapsTheCommit,
        /// A request gets a second intent while its first one is committed.
        CommittedRequestRetries,
        /// A request's intent is frozen before the commit on which it was built has landed.
        UnlandedBaseCounts,
        /// A request ends for a failure, although it was built on a commit that has not landed.
        BlamedForEarlierEntry,
        /// The approval of a change counts for another change.
        ApprovalCoversAnyChange,
        /// The approval of a change counts in a later epoch.
        ApprovalOutlivesEpoch,
        /// The approval of a change counts without the confirmations of verifiers.
        ChangeUnconfirmed,
        /// A review is decided as if it were an ordinary intent.
        ReviewIsDecided,
        /// Work that a person has taken out of the queue lands without persons.
        RemovedWorkLands,
        /// Work that a stop has undone lands without persons.
        UndoneWorkLands,
        /// After a failed rollback, the branch takes landings without persons.
        FailedRollbackIsForgotten,
        /// Each try of a check counts as the first one on its tree.
        TriesAreForgotten,
        /// Refused work lands without persons under other ids.
        RefusedLinesLand,
        /// A request goes on although its parent has ended without landing.
        ChildOutlivesParent,
        /// An approval survives every change of the organism.
        AnyChangeIsHarmless,
        /// A decline ends a request whose landing is committed.
        CommittedReviewIsAnswered,
        /// A call's intent is frozen although the same call is open, has an unknown outcome, or is done.
        CallRepeats,
        /// A done call counts only as long as its intent is in the state.
        DoneCallIsForgotten,
        /// A call is frozen although the memory has no room for it.
        CallMemoryOverflows,
        /// The verifiers decide a call that asks for a second run.
        GrantDecidesSecondRun,
        /// The verifiers decide a call that may already have run in leaves that a recovery has lost.
        LostCallsRepeat,
        /// A waiting revocation ends with its intent.
        RevocationIsLost,
        /// The clients of a revoked person stay enrolled.
        RevokedPersonKeepsClients,
        /// A stopped subject proposes.
        StoppedSubjectProposes,
    }
}
