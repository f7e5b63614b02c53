//! Bugs that a simulated run can plant in the service, to prove that an invariant detects them.

redlatch_types::planted_bugs! {
    /// Checks that the service can skip.
    pub enum Bug {
        /// The service evicts a brain whose snapshot is in no checkpoint.
        EvictsUnsaved,
    }
}
