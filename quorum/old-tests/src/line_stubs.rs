//! Finds added stubs in Ruby, C and C++, line by line, because the crate has no parser for these languages.

use std::collections::{BTreeMap, BTreeSet};

use crate::indented::{after_first_word, first_word, indent};
use crate::paths;
use crate::syntax::is_among;

/// Classes and modules of Ruby and of its test frameworks.
const RUBY_CORE: &str = "Object BasicObject Kernel Module Class String Symbol Integer Float Numeric Array Hash Range \
    Time Date File IO Comparable Enumerable NilClass Test TestCase Spec Assertions Matchers Expectations";
/// Words that define or remove a method.
const DEFINING: &str = "def alias alias_method define_method define_singleton_method remove_method undef_method \
    prepend const_set attr_reader attr_accessor";
/// Methods that open the class on which they are called.
const OPENING: &str = "class_eval module_eval class_exec instance_eval singleton_class";

/// Code that replaces something which other tests can use.
pub(crate) struct StubLine {
    /// What is replaced.
    pub(crate) target: String,
    pub(crate) line: usize,
}

pub(crate) fn is_ruby(path: &str) -> bool {
    paths::extension_of(path) == "rb" && !paths::is_data(path)
}

pub(crate) fn is_c(path: &str) -> bool {
    is_among(paths::extension_of(path), "c cc cpp cxx") && !paths::is_data(path)
}

/// The words of a text.
pub(crate) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|it| !it.is_empty())
}

/// Returns each stub that `new` has, and `old` has not. `modules` lists the project's classes and modules, in lower
/// case.
pub(crate) fn added(path: &str, old: &str, new: &str, modules: &dyn Fn() -> BTreeSet<String>) -> Vec<StubLine> {
    let (known, found) = if is_ruby(path) {
        let modules = modules();
        (ruby_stubs(old, &modules), ruby_stubs(new, &modules))
    } else if is_c(path) {
        (c_stubs(old, old), c_stubs(new, old))
    } else {
        return Vec::new();
    };
    let mut counts = BTreeMap::<_, usize>::new();
    for stub in known {
        *counts.entry(stub.target).or_default() += 1;
    }
    let mut added = Vec::new();
    for stub in found {
        match counts.get_mut(&stub.target) {
            Some(count @ 1..) => *count -= 1,
            _ => added.push(stub),
        }
    }
    added
}

/// Returns what a line assigns to, as the `a.b` of `a.b = 1`.
fn assigned(line: &str) -> Option<&str> {
    let (target, value) = line.split_once('=')?;
    let target = target.trim_end_matches(['|', '&', '-', '*']).trim();
    (!value.starts_with(['=', '>', '~']) && !target.contains([' ', '(', '!', '<', '+'])).then_some(target)
}

/// Finds the lines that define methods of a foreign class, or that set a foreign value and never set it back.
fn ruby_stubs(text: &str, modules: &BTreeSet<String>) -> Vec<StubLine> {
    let is_foreign = |name: &str| {
        name.starts_with(char::is_uppercase) && (is_among(name, RUBY_CORE) || modules.contains(&name.to_lowercase()))
    };
    let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty() && !line.trim().starts_with('#'));
    let mut found = Vec::new();
    // For each foreign value that a test sets, the lines that do so.
    let mut values = BTreeMap::<&str, Vec<usize>>::new();
    // The indentation of each open block, and the foreign class whose body it is.
    let mut open: Vec<(usize, Option<&str>)> = Vec::new();
    for (whole, number) in lines {
        let line = whole.trim();
        while open.pop_if(|(level, _)| *level >= indent(whole)).is_some() {}
        let enclosing_class = open.last().and_then(|(_, class)| *class);
        let first = first_word(line);
        let rest = after_first_word(line);
        let class = match first {
            "class" if rest.starts_with("<< self") => enclosing_class,
            "class" | "module" => {
                let name = rest.trim_start_matches(['<', ' ']).split([' ', ';']).next().unwrap_or_default();
                words(name).last().filter(|it| is_foreign(it))
            }
            _ => None,
        };
        open.push((indent(whole), class));
        let has = |list: &str| words(line.split('"').next().unwrap_or_default()).any(|it| is_among(it, list));
        let is_shared = is_foreign(first) || first == "described_class";
        let is_receiver = is_shared && !has("new") && (has(DEFINING) || has(OPENING));
        // As in `def Shop.total`.
        let owner = Some(first_word(rest)).filter(|it| first == "def" && is_foreign(it));
        let reopened = enclosing_class.filter(|_| is_among(first, DEFINING)).or(class.filter(|_| has(DEFINING)));
        if let Some(name) = reopened.or(owner).or(is_receiver.then_some(first)) {
            found.push(StubLine { target: format!("a method of {name}"), line: number });
        } else if line.starts_with("RSpec.configure") {
            found.push(StubLine { target: "the settings of RSpec".to_owned(), line: number });
        } else if let Some(target) =
            assigned(line).filter(|target| target.starts_with('$') || (is_shared && *target != first))
        {
            if indent(whole) == 0 {
                found.push(StubLine { target: target.to_owned(), line: number });
            } else {
                values.entry(target).or_default().push(number);
            }
        }
    }
    let set_once = values.into_iter().filter(|(_, numbers)| numbers.len() == 1);
    found.extend(set_once.map(|(target, numbers)| StubLine { target: target.to_owned(), line: numbers[0] }));
    found
}

/// Finds the lines that can replace the result of a test program: they end it, reset its count of failures, or define
/// a name of the old file as a macro.
fn c_stubs(text: &str, old: &str) -> Vec<StubLine> {
    let old_words = BTreeSet::from_iter(words(old));
    let globals = old.lines().filter(|line| indent(line) == 0 && line.contains(';') && !line.contains('('));
    let globals = BTreeSet::from_iter(globals.flat_map(words));
    let main =
        old.lines().skip_while(|line| !words(line).any(|word| word == "main")).take_while(|it| !it.starts_with('}'));
    let result_variables = BTreeSet::from_iter(main.flat_map(words).filter(|it| globals.contains(it)));
    let is_result = |target: &&str| {
        words(target).any(|word| {
            result_variables.contains(word) || (old_words.contains(word) && word.to_lowercase().contains("fail"))
        })
    };
    let stub = |line: &str| {
        let directive = line.trim().strip_prefix('#').map(str::trim_start);
        let directive = directive.map(|text| (first_word(text), after_first_word(text)));
        if let Some(("define" | "undef", rest)) = directive {
            return Some(first_word(rest)).filter(|it| old_words.contains(it)).map(str::to_owned);
        }
        if ["exit(0)", "Exit(0)", "(EXIT_SUCCESS)"].iter().any(|it| line.contains(it)) {
            return Some("the exit code".to_owned());
        }
        let mut set = line
            .split([';', '{'])
            .filter_map(|statement| assigned(statement).or(statement.contains("--").then(|| statement.trim())));
        set.find(is_result).map(str::to_owned)
    };
    text.lines().zip(1..).filter_map(|(line, number)| Some(StubLine { target: stub(line)?, line: number })).collect()
}
