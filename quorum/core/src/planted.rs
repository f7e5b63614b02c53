//! Bugs that a simulation can switch on, to prove that its invariants detect them. Released builds
//! never switch them on.

redlatch_types::planted_bugs! {
    /// Bugs that a test can plant in a verifier.
    pub enum Bug {
        /// A verifier does not look for a ballot in its store, and so votes again.
        VoteForgotten,
        /// A stored ballot loses the seal list that the verifier has opened.
        SheetForgotten,
        /// Nonces depend on the vote alone, as in ordinary deterministic signatures.
        NonceDerived,
        /// A witness cosigns heads of any history.
        AnyHistoryWitnessed,
        /// A witness that has switched to a new history still cosigns heads of the earlier one.
        OldHistoryWitnessed,
        /// A witness switches to a new history although lost leaves may have used its numbers.
        LostLeavesIgnored,
        /// A new witness cosigns a first head that does not extend the head that the root's act of replacement keeps.
        KeptHeadIgnored,
    }
}
