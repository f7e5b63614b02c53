//! Bugs that a simulated run can plant in this crate, to prove that an invariant detects them.
//!
//! The simulator switches one bug on, and expects its run to fail. The code asks for a bug with `Bug::X.planted()`.

redlatch_types::planted_bugs! {
    /// Checks that the gate can skip.
    pub enum Bug {
        /// The gate does not ask the nodes for their status.
        NodesUnasked,
        /// The gate does not ask the actuator.
        ActuatorUnasked,
        /// The gate treats a running push as gone.
        PushThoughtGone,
        /// The gate judges statuses of a history that a recovery has ended.
        EarlierHistoryAnswers,
        /// The gate accepts permissions of a history that a recovery has ended.
        EarlierHistoryPermits,
        /// The gate does not remember the claims that the journal has lost.
        LostClaimsForgotten,
        /// A relay does not move the fence before it gives up a push.
        FenceStays,
        /// An effector derives the key of its claim from the marker, so that another effector can repeat the claim.
        CallKeyShared,

    }
}
