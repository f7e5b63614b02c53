//! The query `context`, which returns source code within a budget of bytes.
//!
//! The request lists *anchors*, such as `PATH`, `PATH:SYMBOL` or a bare name. Each resolves to one or more *places*: a
//! file, or some lines of it. The answer has the source of these places first. The remaining budget goes to the
//! signatures of their *neighbours*: the definitions that a place uses, and the code and tests that use the place.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use redlatch_brain_model::{Answer, Context, Hit, HitKind, Limit, LimitKind, Lines, Verdict};

use crate::error::Error;
use crate::view::{Place, View, bounded, counted, lines_of, not_listed, some_of};

const ANCHORS_MAX: usize = 32;
/// The most places that are shown for one anchor.
const PLACES_MAX: usize = 4;
/// The most neighbours of each kind for one place.
const NEIGHBOURS_MAX: usize = 6;

/// An answer that is being filled.
struct Packing {
    answer: Answer,
    /// The bytes that are still free.
    budget: usize,
    /// The path and lines of each hit so far, to avoid duplicates.
    listed: BTreeSet<(String, Lines)>,
}

impl Packing {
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
    pub fn context(&self, request: &Context) -> Result<Answer, Error> {
        if !(1..=ANCHORS_MAX).contains(&request.anchors.len()) {
            return Err(Error::Invalid(format!("name 1 to {ANCHORS_MAX} anchors")));
        }
        let budget = bounded("budget", request.budget, 16_000, 1_000_000)?;
        let mut packing =
            Packing { answer: self.answer(Verdict::Act, "this is the source"), budget, listed: BTreeSet::new() };
        let mut places = Vec::new();
        let mut unknown = Vec::new();
        let mut left_out = 0;
        for spec in &request.anchors {
            let mut found = self.places(spec)?;
            found.retain(|it| self.snapshot.files()[it.file].outcome.is_read());
            if found.is_empty() {
                unknown.push(spec.as_str());
            }
            if found.iter().any(|it| it.file != found[0].file) {
                let text = self.ambiguity(spec, &found);
                packing.answer.limits.push(Limit { kind: LimitKind::AmbiguousName, text });
                packing.answer.verdict = Verdict::Verify;
                packing.answer.reason = format!("{spec} is ambiguous: name it as PATH:SYMBOL");
            }
            left_out += found.len().saturating_sub(PLACES_MAX);
            places.extend(found.into_iter().take(PLACES_MAX));
        }
        for (at, place) in places.iter().enumerate() {
            // Reserve an equal share of half the budget for each later place, so that a long one cannot take it all.
            let reserved = (places.len() - at - 1) * (budget / 2 / places.len());
            let allowed = packing.budget.saturating_sub(reserved);
            self.add_source(place, allowed, &mut packing)?;
        }
        for place in &places {
            let (hits, neighbours_left_out) = self.neighbours(place)?;
            for hit in hits {
                packing.add(hit);
            }
            left_out += neighbours_left_out;
        }
        let mut answer = packing.answer;
        answer.limits.extend(not_listed(left_out, "related place", "impact lists the users"));
        if !answer.omitted.is_empty() {
            answer.limits.push(Limit {
                kind: LimitKind::Truncated,
                text: format!("{} did not fit into {budget} bytes", counted(answer.omitted.len(), "place")),
            });
        }
        if !unknown.is_empty() {
            answer.verdict = if places.is_empty() { Verdict::Abstain } else { Verdict::Verify };
            answer.reason = format!("{} that the code index could read", self.unknown(&some_of(unknown)));
        }
        Ok(answer)
    }

    /// Adds as many lines of a place as fit into `allowed` bytes, and lists the rest as omitted.
    fn add_source(&self, place: &Place, mut allowed: usize, packing: &mut Packing) -> Result<(), Error> {
        let text = self.text(place.file)?;
        let lines = self.anchor_in(place, &text).lines;
        let mut data = String::new();
        let mut next = lines.first;
        let mut source = lines_of(&text, lines).peekable();
        while let Some(line) = source.next_if(|it| it.len() < allowed) {
            data.extend([line, "\n"]);
            allowed -= line.len() + 1;
            next += 1;
        }
        let part = |first, last| Place { lines: Some(Lines { first, last }), ..place.clone() };
        if source.peek().is_some() {
            packing.answer.omitted.push(self.anchor_in(&part(next, lines.last), &text));
        }
        if !data.is_empty() || text.is_empty() {
            let shown = part(lines.first, (next - 1).max(lines.first));
            packing.add(Hit { data: Some(data), ..self.hit(HitKind::Target, &shown, &text, "asked about".to_owned()) });
        }
        Ok(())
    }

    /// Returns hits with signatures for the definitions that a place uses, for its users and for its tests. The number
    /// says how many further neighbours were left out.
    fn neighbours(&self, place: &Place) -> Result<(Vec<Hit>, usize), Error> {
        let references = self.snapshot.extraction(place.file)?.references;
        let used = references.iter().filter(|reference| match place.lines {
            Some(lines) => reference.lines.iter().any(|line| lines.contains(*line)),
            None => true,
        });
        let used: BTreeSet<&str> = used.map(|it| it.name.as_str()).collect();
        let mut links = self.snapshot.dependencies(place.file)?;
        links.sort_by_key(|it| (!it.is_certain, Reverse(it.weight)));
        let mut definitions = Vec::new();
        // A part of a file can also use definitions in the rest of that file.
        let own_file = place.lines.map(|_| place.file);
        let linked_files = links.iter().map(|link| link.file).take(ANCHORS_MAX);
        for file in own_file.into_iter().chain(linked_files) {
            let is_shown = |line| file == place.file && place.lines.is_some_and(|it| it.contains(line));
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
                &Place::of(file, &symbol),
                &self.text(file)?,
                format!("used by {}", self.path(place.file)),
            );
            hits.push(Hit { data: Some(symbol.signature), ..hit });
        }
        let mut users = self.direct_users(place)?;
        users.sort_by_key(|it| Reverse(it.weight));
        let is_test = |file: usize| self.snapshot.files()[file].role == crate::kinds::Role::Test;
        let (tests, others): (Vec<_>, Vec<_>) = users.iter().partition(|it| is_test(it.place.file));
        for user in others.into_iter().take(NEIGHBOURS_MAX).chain(tests.into_iter().take(NEIGHBOURS_MAX)) {
            let symbols = self.snapshot.extraction(user.place.file)?.symbols;
            let data = symbols.into_iter().find(|it| Some(it.lines) == user.place.lines).map(|it| it.signature);
            hits.push(Hit { data, ..self.reached_hit(user)? });
        }
        let left_out = definition_count + users.len() - hits.len();
        Ok((hits, left_out))
    }
}
