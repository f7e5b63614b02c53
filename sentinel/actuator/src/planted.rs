//! Planted bugs: a simulated run can switch off these checks, to prove that an invariant detects
//! the fault.

redlatch_types::planted_bugs! {
    /// Bugs that a test can plant in the actuator.
    pub enum Bug {
        /// The actuator keeps sending an attempt whose epoch has ended.
        DeadAttemptKept,
        /// HOLD stays as it is when the journal begins a new history.
        HoldKept,
        /// A pass over the journal never gets more time than the first one.
        RereadsEarly,
    }
}
