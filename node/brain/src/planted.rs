//! Bugs that a simulated run can plant in the service, to prove that an invariant detects them.

redlatch_types::planted_bugs! {
    /// Checks that the service can skip.
    pub enum Bug {
        /// The service drops a repository's snapshot from memory before a checkpoint has saved it.
        EvictsUnsaved,
    }
}
