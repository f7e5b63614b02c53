//! Generates the members that are stored inside another member, or that hide their parts.

use super::*;

impl Draw for CheckOptions {
    fn draw(g: &mut Gen) -> CheckOptions {
        CheckOptions { protection: g.draw(), tries: g.draw(), allows_overlay: g.draw() }
    }
}

impl Draw for RepeatRule {
    fn draw(g: &mut Gen) -> RepeatRule {
        match g.below(3) {
            0 => RepeatRule::Unstated,
            1 => RepeatRule::Repeatable,
            _ => {
                let identified_by = g.draw::<Vec<Name>>().iter().map(ToString::to_string).collect();
                RepeatRule::Once { within_seconds: g.draw(), identified_by }
            }
        }
    }
}

impl Draw for Listing {
    fn draw(g: &mut Gen) -> Listing {
        let lines: Option<ChangedLinesV1> = g.draw();
        Listing { ancestors: g.draw(), touched_rules_optional: g.draw(), lines_optional: lines.map(Ok) }
    }
}

impl Draw for PolicyEntry {
    fn draw(g: &mut Gen) -> PolicyEntry {
        if g.draw() { PolicyEntry::Owners(g.draw()) } else { PolicyEntry::Clause(g.draw()) }
    }
}

impl Draw for ReplacementStatement {
    fn draw(g: &mut Gen) -> ReplacementStatement {
        g.draw::<Option<ReplacementV1>>().as_ref().map(ReplacementStatement::new).unwrap_or_default()
    }
}

impl Draw for KernelName {
    fn draw(g: &mut Gen) -> KernelName {
        g.draw::<Name>().into()
    }
}

impl Draw for MarkedNotes {
    fn draw(g: &mut Gen) -> MarkedNotes {
        MarkedNotes::from_canonical(&g.draw::<Vec<(Name, OldTestsV1)>>().to_canonical()).unwrap()
    }
}

impl Draw for IntentNotesV1 {
    fn draw(g: &mut Gen) -> IntentNotesV1 {
        IntentNotesV1::from_canonical(&g.draw::<Vec<NoteV1>>().to_canonical()).unwrap()
    }
}
