//! Reports added test code that lastingly replaces what old tests use, so that a stub today cannot hide a bug tomorrow.
//!
//! These rules begin at feature level 12. `rebindings.rs` finds the stubs in the languages that have a parser, and
//! `line_stubs.rs` those in Ruby, C and C++.

use std::collections::{BTreeMap, BTreeSet};

use crate::line_stubs::StubLine;
use crate::rebindings::lasting_rebindings;
use crate::source::TestWeakening;
use crate::syntax::TestLanguage::{self, Go, JavaScript};
use crate::syntax::{is_among, parse, tokens};
use crate::{TestFiles, line_stubs, paths, quotes};

/// The modules of the JavaScript tools that load each test file on its own.
const ISOLATING_MODULES: &str = "vitest @jest/globals node:test ava tap @playwright/test";

impl TestFiles<'_> {
    /// Lists the stubs that the text `new` adds to `old`, which is empty for a new file.
    pub(crate) fn added_stubs(&self, path: &str, old: &str, new: &str) -> Vec<TestWeakening> {
        let found = match paths::language(path) {
            _ if !self.has_level12_rules => Vec::new(),
            Some(language) => added_rebindings(old, new, language),
            None => line_stubs::added(path, old, new, &|| self.ruby_modules()),
        };
        let describe =
            |StubLine { target, line }| format!("replaces {target} in line {line}, which can affect old tests");
        found.into_iter().map(describe).map(TestWeakening::change).collect()
    }

    /// Lists the stubs in a new file that reach the old tests of other files.
    pub(crate) fn stubs_of_new_file(&self, path: &str) -> Vec<TestWeakening> {
        let language = paths::language(path);
        let folder = paths::folder_of(path);
        let shares_process = |test: &String| match language {
            Some(Go) => paths::folder_of(test) == folder && paths::language(test) == language,
            Some(_) => paths::language(test) == language,
            None => line_stubs::is_ruby(path) && line_stubs::is_ruby(test),
        };
        if !self.has_level12_rules || !self.old_tests_in("").any(shares_process) {
            return Vec::new();
        }
        if language == Some(JavaScript) && self.is_automatic_mock(path) {
            return vec![TestWeakening::change("is new, and replaces a package in the old tests")];
        }
        match self.text(&self.new, path) {
            Ok(text) if language == Some(JavaScript) && self.is_isolated(path, text) => Vec::new(),
            Ok(text) => self.added_stubs(path, "", text),
            // `switches_off` reports this for the languages that have a parser.
            Err(why) => Vec::from_iter(language.is_none().then(|| TestWeakening::change(why))),
        }
    }

    /// Whether Jest uses a file in `__mocks__` without being asked. It waits for `jest.mock` only if the file stands in
    /// for a module beside that folder.
    fn is_automatic_mock(&self, path: &str) -> bool {
        let Some((parent, mock)) = path.split_once("__mocks__/") else { return false };
        let module = format!("{parent}{}", mock.rsplit_once('.').map_or(mock, |it| it.0));
        !self.new.contains_key(&format!("{module}/index.js")) && !has_prefix(&self.new, &format!("{module}."))
    }

    /// Whether the tool that runs a file of JavaScript gives it its own modules and globals. Mocha and Bun do not.
    fn is_isolated(&self, path: &str, text: &str) -> bool {
        let nodes = tokens(text, JavaScript).unwrap_or_default();
        let strings = || nodes.iter().filter(|it| it.is_string()).map(|it| it.text.trim_matches(['"', '\'']));
        let mut folders = path.match_indices('/').map(|(at, _)| &path[..=at]).chain([""]);
        let has_settings =
            |folder| ["jest", "vitest"].iter().any(|tool| has_prefix(&self.old, &format!("{folder}{tool}.config.")));
        !strings().any(|it| it == "bun:test")
            && (strings().any(|it| is_among(it, ISOLATING_MODULES))
                || nodes.windows(2).any(|pair| is_among(pair[0].text, "jest vi") && pair[1].text == ".")
                || folders.any(has_settings))
    }

    /// The names of the base's Ruby files, in lower case and without `_`. They stand for its classes and modules.
    fn ruby_modules(&self) -> BTreeSet<String> {
        let files = self.old.keys().filter(|it| line_stubs::is_ruby(it));
        files.map(|path| paths::file_stem(path).replace(['_', '-'], "").to_lowercase()).collect()
    }
}

fn has_prefix<T>(tree: &BTreeMap<String, T>, prefix: &str) -> bool {
    tree.range(prefix.to_owned()..).next().is_some_and(|(path, _)| path.starts_with(prefix))
}

/// Returns each lasting rebinding that `new` has, and `old` has not.
fn added_rebindings(old: &str, new: &str, language: TestLanguage) -> Vec<StubLine> {
    let old = quotes::with_double_quotes(old, language);
    let new = quotes::with_double_quotes(new, language);
    // The comparison of statements reports an old file that cannot be parsed.
    let Some(old) = parse(&old, language) else { return Vec::new() };
    let Some(new) = parse(&new, language) else {
        return Vec::from_iter(
            old.is_empty().then(|| StubLine { target: "something in unknown syntax".to_owned(), line: 1 }),
        );
    };
    let known = lasting_rebindings(&old, &old, language);
    let mut counts = BTreeMap::<_, usize>::new();
    for rebinding in &known {
        *counts.entry(&rebinding.tokens).or_default() += 1;
    }
    // If old tests set a variable and leave it so, they do not rely on its earlier value.
    let variables = BTreeSet::from_iter(known.iter().filter(|it| it.is_variable).map(|it| &it.target));
    let mut added = Vec::new();
    for rebinding in lasting_rebindings(&new, &old, language) {
        match counts.get_mut(&rebinding.tokens) {
            Some(count @ 1..) => *count -= 1,
            _ if rebinding.is_variable && variables.contains(&rebinding.target) => {}
            _ => added.push(StubLine { target: rebinding.target, line: rebinding.line }),
        }
    }
    added
}
