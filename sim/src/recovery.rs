//! Builds the act of the root that recovers a lost journal, for the scenarios that lose the nodes. The act keeps the
//! leaves of a backup, and begins the journal's next history.
//!
//! ```text
//!   backup: leaves 0…kept ─▶ the state after them ─┐
//!   what survivors know of the lost leaves ────────┴▶ act, signed by the root ─▶ each node's new store
//! ```

use redlatch_journal::{Authority, State};
use redlatch_types::records::{JournalRecovery, JournalTreeHead, RootAct, Roster, Text};
use redlatch_types::{Digest, Envelope, NotCanonical, RosterEpoch, SignatureScope};

use crate::observations::RunObservations;
use crate::organism::Organism;
use crate::replacement::Server;

/// What survivors know of a lost journal.
#[derive(Clone, Debug)]
pub struct Findings {
    /// The last known state. The act takes the revoked subjects and the sentinel's last RED from it.
    pub state: Authority,
    /// The last signed head. `None` if no head was signed.
    pub last_head: Option<JournalTreeHead>,
    /// The servers that replace lost parties.
    pub new_servers: Vec<Server>,
}

impl Findings {
    /// The findings after a loss of the nodes. `state` is the last state of a lost node.
    pub fn new(observed: &RunObservations, state: Authority) -> Findings {
        let last_head = observed.heads.last_key_value().and_then(|(size, roots)| {
            let (root, _) = roots.first_key_value()?;
            let (size, root) = (*size, *root);
            Some(JournalTreeHead { size, root })
        });
        Findings { state, last_head, new_servers: Vec::new() }
    }
}

/// The values that people enter into the act. A scenario can make them wrong on purpose.
#[derive(Clone, Copy, Debug)]
pub struct Draft {
    /// The leaves that the next history keeps.
    pub kept: JournalTreeHead,
    /// A number that the lost journal has never reached. In the next history, all numbering continues above it.
    pub last_number: u64,
}

/// The state after these leaves.
///
/// # Errors
/// [`NotCanonical`] if a leaf is not an event.
pub fn state_after(leaves: &[Vec<u8>]) -> Result<State, NotCanonical> {
    let mut state = State::default();
    for leaf in leaves {
        state.replay(leaf)?;
    }
    Ok(state)
}

impl Organism {
    /// The act of the root by which the journal begins its next history. `state` is the state after the kept leaves.
    /// `None` if those leaves do not include the genesis.
    pub fn recovery_act(&self, state: &State, findings: &Findings, draft: Draft) -> Option<Envelope> {
        let Draft { kept, last_number } = draft;
        let governance = state.authority.governance.as_ref()?;
        let known_subjects = findings.state.governance.iter().flat_map(|it| &it.subjects);
        let revoked = known_subjects.filter(|(_, it)| it.revoked_at.is_some());
        let outbox = &findings.state.outbox;
        let last_head = findings.last_head.filter(|it| it.size > kept.size);
        let recovery = JournalRecovery {
            history: governance.history + 1,
            kept,
            last_seen: last_head.unwrap_or(kept),
            last_number,
            outbox_epoch: outbox.number,
            outbox_root: outbox.root.unwrap_or(Digest::ZERO),
            root_acts: governance.root_acts,
            earlier_acts: Vec::new(),
            subjects: revoked.map(|(_, it)| it.clone()).collect(),
            revoked_keys: Vec::new(),
        };
        let mut act = RootAct {
            number: last_number + 1,
            previous_kernel_digest: governance.kernel.digest(),
            kernel: governance.kernel.clone(),
            roster: Roster { roster_epoch: RosterEpoch(last_number).next(), ..governance.roster.clone() },
            old_outbox_root: None,
            reason: Text::lossy("the nodes are lost"),
            persons: None,
            added_builds: Vec::new(),
            added_policies: Vec::new(),
            recovery: Some(recovery),
        };
        self.seat_servers(&mut act, kept, &findings.new_servers);
        let scope = SignatureScope { organism_epoch: last_number, ..self.genesis.scope() };
        Some(Envelope::sign(scope, &self.party_key("root"), &act))
    }
}

#[cfg(test)]
mod tests {
    use redlatch_journal::EntryId;
    use redlatch_types::Canonical;
    use redlatch_types::command::RawCommand;
    use redlatch_types::limits::LATEST_LEVEL;

    use super::*;
    use crate::organism::PERSON;
    use crate::seed::Seed;

    #[test]
    fn the_act_begins_the_next_history() {
        let organism = Organism::new(Seed(1), 3, &[PERSON], LATEST_LEVEL, 1_000);
        let mut state = State::default();
        let genesis = RawCommand::Bootstrap(organism.sealed.clone());
        let entry = EntryId { term: 1, leader: 1, index: 1 };
        let applied = state.apply(entry, &[genesis.to_canonical()]);
        let mut kept = state_after(&applied.leaves).expect("every leaf is an event");
        let findings = Findings::new(&RunObservations::default(), kept.authority.clone());
        let draft = Draft { kept: kept.size_and_root(), last_number: 1_000 };
        let act = organism.recovery_act(&kept, &findings, draft);
        let act = act.expect("the genesis is there");
        let act = act.open().expect("the root must have signed");
        kept.begin_history(&act).expect("the act must follow");
        let scope = kept.authority.scope();
        assert_eq!(scope.map(|it| it.organism_epoch), Some(1_001));
    }
}
