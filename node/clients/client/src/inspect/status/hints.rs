//! Hints for `redlatch status`: what operators should do next after a loss of nodes, and after a recovery.
//!
//! A recovery is an act of the root. It begins a new history of the journal, with the next number, and stops
//! everything until persons reset.

use redlatch_types::event::{StopCause, StopInForce};

/// What the hints depend on.
pub(super) struct RecoverySituation<'a> {
    /// Number of voters in the roster.
    pub(super) voters: usize,
    /// How many of them answer, without those that have missed a recovery.
    pub(super) answering: usize,
    /// The number of the journal's present history.
    pub(super) history: u64,
    /// The number of the root's act that began this history. `None` if there has been no recovery.
    pub(super) begun_by: Option<u64>,
    /// The stops in force. Also empty if no node has reported them.
    pub(super) stops: &'a [StopInForce],
    /// The folder with the backups, if it is known.
    pub(super) folder: Option<String>,
    /// The number of the history that the last backup contains, if a backup is known.
    pub(super) backed_up: Option<u64>,
}

impl RecoverySituation<'_> {
    /// One sentence with a command for each thing to do.
    pub(super) fn hints(&self) -> Vec<String> {
        let folder = self.folder.as_deref().unwrap_or("FOLDER");
        let mut hints = Vec::new();
        if self.answering <= self.voters / 2 {
            let silent = self.voters.saturating_sub(self.answering);
            hints.push(format!(
                "{silent} of {} voters do not answer. If their disks are lost for good: redlatch recover collect {folder}",
                self.voters
            ));
        }
        let Some(act) = self.begun_by else {
            return hints;
        };
        let mut causes = self.stops.iter().map(|it| &it.cause);
        let is_stopped_by_recovery = causes.any(|it| *it == StopCause::RootAct { number: act });
        if is_stopped_by_recovery {
            let is_red = |stop: &&StopInForce| !matches!(stop.cause, StopCause::RootAct { .. });
            let stopped = match self.stops.iter().filter(is_red).count() {
                0 => "everything is stopped since the recovery".to_owned(),
                1 => "1 RED is in force again".to_owned(),
                reds => format!("{reds} REDs are in force again"),
            };
            hints.push(format!(
                "{stopped}. End all stops before you raise the grants: redlatch propose reset --cause TEXT"
            ));
        }
        let has_backup = match self.backed_up {
            Some(history) => history >= self.history,
            // This machine knows no backup, but another machine may have one. So ask for a backup only until persons
            // have ended the recovery's stop.
            None => !is_stopped_by_recovery,
        };
        if !has_backup {
            hints.push(format!(
                "back up the new history, because no earlier backup has it: redlatch snapshot save {folder}"
            ));
        }
        hints
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::{LatchNumber, StopNumber};

    use super::*;

    const ACT: u64 = 1_001;

    fn stop(number: u64, cause: StopCause) -> StopInForce {
        StopInForce { number: StopNumber(number), scopes: Vec::new(), cause }
    }

    fn healthy(stops: &[StopInForce]) -> RecoverySituation<'_> {
        RecoverySituation {
            voters: 3,
            answering: 3,
            history: 0,
            begun_by: None,
            stops,
            folder: Some("/backup".to_owned()),
            backed_up: Some(0),
        }
    }

    /// The commands that the hints name, without their last argument.
    fn commands(situation: &RecoverySituation<'_>) -> Vec<String> {
        let hints = situation.hints();
        let command = |hint: &String| {
            let (_, command) = hint.split_once(": redlatch ").expect("a command");
            let (command, _) = command.rsplit_once(' ').expect("an argument");
            command.to_owned()
        };
        hints.iter().map(command).collect()
    }

    #[test]
    fn leads_to_a_recovery_only_without_a_majority() {
        let by_answering = |answering| commands(&RecoverySituation { answering, ..healthy(&[]) });
        assert!(by_answering(3).is_empty() && by_answering(2).is_empty());
        assert_eq!(by_answering(1), ["recover collect"]);
        assert_eq!(by_answering(0), ["recover collect"]);
    }

    #[test]
    fn leads_from_a_recovery_to_resets_and_a_new_backup() {
        let stops = [
            stop(ACT, StopCause::RootAct { number: ACT }),
            stop(ACT + 1, StopCause::Latch(LatchNumber(ACT))),
            stop(ACT + 2, StopCause::Latch(LatchNumber(ACT + 1))),
        ];
        let after =
            |stops, backed_up| RecoverySituation { history: 1, begun_by: Some(ACT), backed_up, ..healthy(stops) };
        let [reset, save] = ["propose reset --cause", "snapshot save"];
        assert_eq!(commands(&after(&stops, Some(0))), [reset, save]);
        assert_eq!(commands(&after(&stops, None)), [reset, save]);
        assert_eq!(commands(&after(&stops, Some(1))), [reset]);
        assert_eq!(commands(&after(&[], Some(0))), [save]);
        assert!(commands(&after(&[], None)).is_empty());
        let hints = after(&stops, Some(1)).hints();
        assert!(hints[0].starts_with("2 REDs are in force again"), "{hints:?}");
    }
}
