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

impl Draw for ContentsListing {
    fn draw(g: &mut Gen) -> ContentsListing {
        let lines: Option<ChangedLines> = g.draw();
        ContentsListing { ancestors: g.draw(), touched_rules: g.draw(), lines: lines.map(Ok) }
    }
}

impl Draw for PolicyEntry {
    fn draw(g: &mut Gen) -> PolicyEntry {
        if g.draw() { PolicyEntry::Owners(g.draw()) } else { PolicyEntry::Clause(g.draw()) }
    }
}

impl Draw for ReplacementStatement {
    fn draw(g: &mut Gen) -> ReplacementStatement {
        g.draw::<Option<Replacement>>().as_ref().map(ReplacementStatement::new).unwrap_or_default()
    }
}

impl Draw for KernelName {
    fn draw(g: &mut Gen) -> KernelName {
        g.draw::<Name>().into()
    }
}

impl Draw for LegacyNotes {
    fn draw(g: &mut Gen) -> LegacyNotes {
        LegacyNotes::from_canonical(&g.draw::<Vec<(Name, OldTests)>>().to_canonical()).unwrap()
    }
}

impl Draw for IntentNotes {
    fn draw(g: &mut Gen) -> IntentNotes {
        IntentNotes::from_canonical(&g.draw::<Vec<IntentNote>>().to_canonical()).unwrap()
    }
}
