//! Reports what a mission's programs have used: tokens, cost and hosts.
//!
//! A worker or reviewer runs its program behind a proxy, which measures the calls to the provider. The service first
//! reserves a part of the budget for the program, and later reports the measured cost.

use std::collections::BTreeMap;

use redlatch_types::endpoint::as_typed;
use redlatch_types::records::{MissionChange, MissionEventRecord, ModelUsage, ProgramUsage, RunChange};

use crate::answer::{Decimal, MissionEvent, MissionUsage};

/// The usage of a whole mission. `None` if no service has reported any. The cost and the unsettled reservations are
/// summed from the events, which also have the reservations of programs that have crashed.
pub(super) fn of_mission(usage: &ModelUsage, events: &[MissionEventRecord]) -> Option<MissionUsage> {
    let mut cost = None::<u64>;
    let mut unsettled = BTreeMap::new();
    for event in events {
        if let MissionChange::Run { change: RunChange::Reserved { service, usage: meter }, .. } = &event.change {
            unsettled.insert((service, meter.program), meter.cost);
        } else if let MissionChange::Run { change: RunChange::Settled { service, usage: meter }, .. } = &event.change {
            unsettled.remove(&(service, meter.program));
            cost = Some(cost.unwrap_or(0).saturating_add(meter.cost));
        }
    }
    let is_reported = cost.is_some() || !unsettled.is_empty() || !usage.is_empty();
    is_reported.then(|| usage_answer(usage, cost.unwrap_or(0), unsettled.into_values().fold(0, u64::saturating_add)))
}

/// The totals of one program, in one line.
pub(super) fn of_program(meter: &ProgramUsage) -> String {
    let rows = usage_answer(&meter.usage, meter.cost, 0).rows();
    Vec::from_iter(rows.iter().map(|(name, value)| format!("{name}: {value}"))).join("; ")
}

fn usage_answer(usage: &ModelUsage, cost: u64, reserved: u64) -> MissionUsage {
    MissionUsage {
        input_tokens: Decimal(usage.input_tokens),
        output_tokens: Decimal(usage.output_tokens),
        cost: Decimal(cost),
        reserved: Decimal(reserved),
        contacted: as_typed(&usage.traffic.contacted),
        refused: as_typed(&usage.traffic.refused),
        is_cut: usage.traffic.is_cut,
    }
}

impl MissionUsage {
    /// The usage as rows of label and value, for people. Empty rows are left out. So is a cost of 0, because it may
    /// only mean that the calls have no price, and not that they are free.
    pub fn rows(&self) -> Vec<(&'static str, String)> {
        let input = self.input_tokens.0;
        let output = self.output_tokens.0;
        let rows = [
            (input.max(output) > 0, "tokens", format!("{input} in, {output} out")),
            (self.cost.0 > 0, "cost of calls", self.cost.to_string()),
            (self.reserved.0 > 0, "reserved for calls", self.reserved.to_string()),
            (!self.contacted.is_empty(), "contacted hosts", self.contacted.join(", ")),
            (!self.refused.is_empty(), "refused hosts", self.refused.join(", ")),
            (self.is_cut, "more hosts", "not listed: a list was full, or a name was invalid".to_owned()),
        ];
        rows.into_iter().filter_map(|(is_shown, name, value)| is_shown.then_some((name, value))).collect()
    }
}

impl MissionEvent {
    /// Whether the event only reserves budget. A program reserves many times, so only the JSON output lists these
    /// events.
    pub fn is_reservation(&self) -> bool {
        self.change == "usage_reserved"
    }
}

#[cfg(test)]
mod tests {
    use redlatch_kit::id;
    use redlatch_types::Digest;

    use super::super::runs::tests::event;
    use super::super::show;
    use super::super::terms::tests::{brief, organism};
    use super::*;

    #[test]
    fn a_settlement_replaces_only_the_reservations_of_its_program() {
        let mut usage = ModelUsage { input_tokens: 20, output_tokens: 1, ..ModelUsage::default() };
        usage.traffic.refused.insert(id("a.example/8443"));
        let meter = |program, cost| ProgramUsage { program: Digest([program; 32]), cost, usage: usage.clone() };
        let reserved = |program, cost| RunChange::Reserved { service: id("zed"), usage: meter(program, cost) };
        let changes = [
            reserved(1, 5),
            reserved(1, 8),
            reserved(2, 9),
            RunChange::Settled { service: id("zed"), usage: meter(2, 3) },
        ];
        let events = changes.map(|it| event(1, MissionChange::Run { id: Digest::ZERO, change: it }));
        assert_eq!(of_mission(&usage, &events), Some(usage_answer(&usage, 3, 8)));
        assert_eq!(of_mission(&ModelUsage::default(), &[]), None);

        let report = show::report(events[0].mission, &brief(""), &events, None, 0, None, &organism().0);
        let note = "tokens: 20 in, 1 out; cost of calls: 3; refused hosts: a.example:8443";
        assert_eq!(show::event_rows(&report, 9), [["1", "usage_settled", "journal", note]]);
    }
}
