//! Planted bugs: a test can switch off these checks, to prove that another test detects the fault.

redlatch_types::planted_bugs! {
    /// Bugs that a test can plant in the sentinel.
    pub enum Bug {
        /// The REDs in force are not signed again in a new history of the journal.
        StandingForgotten,
        /// The outbox continues in a new history although it lacks REDs that others remember.
        LostRedsIgnored,
        /// Latches and resets of an earlier history count for the REDs of the new one.
        EarlierLeavesCount,
        /// A new sentinel does not raise the REDs of its predecessor that the journal lacks.
        FormerRedsForgotten,
    }
}
