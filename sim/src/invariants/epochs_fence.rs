//! `epochs_fence`: a stop ends the autonomy epoch. An intent of an ended epoch takes no further positive step: no
//! decision, PREPARE, COMMIT or a claim.

use super::Invariant;
use crate::journal::Stop;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "epochs_fence",
    statement: "no intent from an epoch that a stop has ended takes a positive step",
    reason: "a permission from before a stop must not outlive it",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let journal = &observed.journal;
    for (position, intent_step) in journal.intent_steps.iter().filter(|(_, intent_step)| intent_step.is_positive()) {
        let intent_epoch = intent_step.intent.and_then(|intent| journal.epochs.get(&intent));
        // The epoch in force is the last one that was published before this step.
        let earlier_stops = journal.stops.range(..*position).rev();
        let mut published_epochs = earlier_stops.filter_map(|(_, stop)| match stop {
            Stop::Published(epoch) => Some(epoch),
            _ => None,
        });
        if let Some((intent_epoch, epoch)) = intent_epoch.zip(published_epochs.next())
            && intent_epoch < epoch
        {
            return Err(format!(
                "{intent_step:?} at {position} is from epoch {intent_epoch}, but epoch {epoch} is in force"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::{AutonomyEpoch, Digest, IntentDigest};

    use super::*;
    use crate::journal::testing::{intent_step, observed};

    #[test]
    fn rejects_a_step_of_an_earlier_epoch() {
        let step = intent_step("prepared", "i", Some("capability"), "transaction");
        let frozen = intent_step("frozen", "i", None, "i");
        let mut observed = observed([frozen, frozen, step]);
        let intent = IntentDigest(Digest::of(b"i"));
        observed.journal.epochs.insert(intent, AutonomyEpoch(2));
        observed.journal.stops.insert(1, Stop::Published(AutonomyEpoch(2)));
        assert_eq!(check(&observed), Ok(()));
        observed.journal.stops.insert(1, Stop::Published(AutonomyEpoch(3)));
        assert!(check(&observed).is_err());
    }
}
