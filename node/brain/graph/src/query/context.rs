//! The query `context`, which returns source code within a budget of bytes.
//!
//! The answer first has the source of each requested `PATH`, `PATH:SYMBOL` or bare name. The remaining budget goes to
//! signatures: of the definitions that this source uses, and of the code and tests that use it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use redlatch_brain_model::{BrainAnswer, Confidence, Context, Hit, HitKind, Limit, LimitKind, Lines};

use crate::error::Error;
use crate::view::{CodeLocation, View, bounded, counted, lines_of, not_listed, some_of};

const ANCHORS_MAX: usize = 32;
/// The most locations that are shown for one anchor.
const LOCATIONS_MAX: usize = 4;
/// The most neighbours of each kind for one location.
const NEIGHBOURS_MAX: usize = 6;

/// The definitions that a location uses, and its users.
struct Neighbours {
    hits: Vec<Hit>,
    /// How many more there are.
    left_out: usize,
}

/// An answer that is being filled.
struct BudgetedAnswer {
    answer: BrainAnswer,
    /// The bytes that are still free.
    budget: usize,
    /// The path and lines of each hit so far, to avoid duplicates.
    listed: BTreeSet<(String, Lines)>,
}

impl BudgetedAnswer {
    /// Adds a hit if its data fits into the budget, and otherwise lists it as omitted. A duplicate is ignored.
    fn add(&mut self, hit: Hit) {
        if !self.listed.insert((hit.anchor.path.clone(), hit.anchor.lines)) {
            return;
        }
        match self.budget.checked_sub(hit.data.as_ref().map_or(0, String::len)) {
            Some(rest) => {
                self.budget = rest;
                self.answer.hits.push(hit);
            }
            None => self.answer.omitted.push(hit.anchor),
        }
    }
}

impl View<'_> {
    /// Reads the source of the anchors, and the signatures of their neighbours and tests.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a request over a limit, and if the snapshot or git cannot be read.
    pub fn context(&self, request: &Context) -> Result<BrainAnswer, Error> {
        if !(1..=ANCHORS_MAX).contains(&request.anchors.len()) {
            return Err(Error::Invalid(format!("name 1 to {ANCHORS_MAX} anchors")));
        }
        let budget = bounded("budget", request.budget, 16_000, 1_000_000)?;
        let mut budgeted = BudgetedAnswer {
            answer: self.answer(Confidence::Act, "this is the source"),
            budget,
            listed: BTreeSet::new(),
        };
        let mut locations = Vec::new();
        let mut unknown = Vec::new();
        let mut left_out = 0;
        for spec in &request.anchors {
            let mut found = self.locations(spec)?;
            found.retain(|location| self.snapshot.files()[location.file].outcome.is_read());
            if found.is_empty() {
                unknown.push(spec.as_str());
            }
            if found.iter().any(|it| it.file != found[0].file) {
                let text = self.ambiguity(spec, &found);
                budgeted.answer.limits.push(Limit { kind: LimitKind::AmbiguousName, text });
                budgeted.answer.verdict = Confidence::Verify;
                budgeted.answer.reason = format!("{spec} is ambiguous: name it as PATH:SYMBOL");
            }
            left_out += found.len().saturating_sub(LOCATIONS_MAX);
            locations.extend(found.into_iter().take(LOCATIONS_MAX));
        }
        for (at, location) in locations.iter().enumerate() {
            // Reserve an equal share of half the budget for each later location, so that a long one cannot take it all.
            let reserved = (locations.len() - at - 1) * (budget / 2 / locations.len());
            let allowed = budgeted.budget.saturating_sub(reserved);
            self.add_source(location, allowed, &mut budgeted)?;
        }
        for location in &locations {
            let neighbours = self.neighbours(location)?;
            for hit in neighbours.hits {
                budgeted.add(hit);
            }
            left_out += neighbours.left_out;
        }
        let mut answer = budgeted.answer;
        answer.limits.extend(not_listed(left_out, "related place", "impact lists the users"));
        if !answer.omitted.is_empty() {
            answer.limits.push(Limit {
                kind: LimitKind::Truncated,
                text: format!("{} did not fit into {budget} bytes", counted(answer.omitted.len(), "place")),
            });
        }
        if !unknown.is_empty() {
            answer.verdict = if locations.is_empty() { Confidence::Abstain } else { Confidence::Verify };
            answer.reason = format!("{} that the code index could read", self.unknown(&some_of(unknown)));
        }
        Ok(answer)
    }

    /// Adds as many lines of a location as fit into `allowed` bytes, and lists the rest as omitted.
    fn add_source(
        &self,
        location: &CodeLocation,
        mut allowed: usize,
        budgeted: &mut BudgetedAnswer,
    ) -> Result<(), Error> {
        let text = self.text(location.file)?;
        let lines = self.anchor_in(location, &text).lines;
        let mut data = String::new();
        let mut next = lines.first;
        let mut source = lines_of(&text, lines).peekable();
        while let Some(line) = source.next_if(|it| it.len() < allowed) {
            data.extend([line, "\n"]);
            allowed -= line.len() + 1;
            next += 1;
        }
        let part = |first, last| CodeLocation { lines: Some(Lines { first, last }), ..location.clone() };
        if source.peek().is_some() {
            budgeted.answer.omitted.push(self.anchor_in(&part(next, lines.last), &text));
        }
        if !data.is_empty() || text.is_empty() {
            let shown = part(lines.first, (next - 1).max(lines.first));
            budgeted
                .add(Hit { data: Some(data), ..self.hit(HitKind::Target, &shown, &text, "asked about".to_owned()) });
        }
        Ok(())
    }

    /// Returns hits with signatures for the definitions that a location uses, for its users and for its tests.
    fn neighbours(&self, location: &CodeLocation) -> Result<Neighbours, Error> {
        let references = self.snapshot.extraction(location.file)?.references;
        let used = references.iter().filter(|reference| match location.lines {
            Some(lines) => reference.lines.iter().any(|line| lines.contains(*line)),
            None => true,
        });
        let used: BTreeSet<&str> = used.map(|it| it.name.as_str()).collect();
        let mut links = self.snapshot.dependencies(location.file)?;
        links.sort_by_key(|link| (!link.is_certain, Reverse(link.weight)));
        let mut definitions = Vec::new();
        // A part of a file can also use definitions in the rest of that file.
        let own_file = location.lines.map(|_| location.file);
        let linked_files = links.iter().map(|link| link.file).take(ANCHORS_MAX);
        for file in own_file.into_iter().chain(linked_files) {
            let is_shown = |line| file == location.file && location.lines.is_some_and(|it| it.contains(line));
            let symbols = self.snapshot.extraction(file)?.symbols.into_iter();
            let wanted = symbols.filter(|symbol| used.contains(symbol.name.as_str()) && !is_shown(symbol.lines.first));
            definitions.extend(wanted.map(|symbol| (file, symbol)));
        }
        // Prefer long names, because they match less often by coincidence.
        definitions.sort_by_key(|(_, symbol)| Reverse(symbol.name.len()));
        definitions.dedup_by(|(_, a), (_, b)| a.name == b.name);
        let mut hits = Vec::new();
        let definition_count = definitions.len();
        for (file, symbol) in definitions.into_iter().take(NEIGHBOURS_MAX) {
            let hit = self.hit(
                HitKind::Dependency,
                &CodeLocation::of(file, &symbol),
                &self.text(file)?,
                format!("used by {}", self.path(location.file)),
            );
            hits.push(Hit { data: Some(symbol.signature), ..hit });
        }
        let mut users = self.direct_users(location)?;
        users.sort_by_key(|it| Reverse(it.weight));
        let is_test = |file: usize| self.snapshot.files()[file].role == crate::kinds::FileRole::Test;
        let (tests, others): (Vec<_>, Vec<_>) = users.iter().partition(|it| is_test(it.location.file));
        for user in others.into_iter().take(NEIGHBOURS_MAX).chain(tests.into_iter().take(NEIGHBOURS_MAX)) {
            let symbols = self.snapshot.extraction(user.location.file)?.symbols;
            let data =
                symbols.into_iter().find(|symbol| Some(symbol.lines) == user.location.lines).map(|it| it.signature);
            hits.push(Hit { data, ..self.reached_hit(user)? });
        }
        let left_out = definition_count + users.len() - hits.len();
        Ok(Neighbours { hits, left_out })
    }
}
