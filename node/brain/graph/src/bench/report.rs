//! Summarizes the benchmark of quality as two tables.
//!
//! A *run* has the *samples* of one clone, and a sample is one question with its scores. In the first table, each row
//! has one statistic over the samples. The second table has the *gates*: targets that the result meets or misses. They
//! are unrelated to git gates and release gates.

use std::collections::BTreeMap;
use std::fmt;

use redlatch_brain_model::Verdict;
use serde::Serialize;

use super::quality::{Question, Run, Sample};
use super::statistics::{Estimate, mean, median, share};

/// A target, and whether a run has met it.
#[derive(Clone, Debug, Serialize)]
pub struct Gate {
    /// What is measured.
    pub measure: String,
    /// The result, for people.
    pub measured: String,
    /// The target, for people.
    pub target: String,
    /// `None` if the run has no sample for it.
    pub met: Option<bool>,
}

impl Gate {
    /// `result` is the measured value as text, and whether it meets the target. It is `None` if nothing was measured.
    pub(super) fn new(measure: &str, target: &str, result: Option<(String, bool)>) -> Gate {
        let (measured, met) = result.unzip();
        Gate { measure: measure.to_owned(), measured: measured.unwrap_or_default(), target: target.to_owned(), met }
    }
}

/// Prints the gates as a Markdown table.
pub(super) fn write_gates(f: &mut fmt::Formatter<'_>, gates: &[Gate]) -> fmt::Result {
    let row = |it: &Gate| {
        let state = it.met.map_or("not measured", |met| if met { "met" } else { "missed" });
        [&it.measure, &it.measured, &it.target, state].map(str::to_owned).to_vec()
    };
    write_table(f, &["gate", "measured", "target", "result"], gates.iter().map(row).collect())
}

pub(super) fn write_table(f: &mut fmt::Formatter<'_>, headings: &[&str], mut rows: Vec<Vec<String>>) -> fmt::Result {
    rows.insert(0, headings.iter().map(|it| (*it).to_owned()).collect());
    let width_of = |column: usize| rows.iter().map(|row| row[column].chars().count()).fold(3, usize::max);
    let widths: Vec<usize> = (0..headings.len()).map(width_of).collect();
    rows.insert(1, widths.iter().map(|it| "-".repeat(*it)).collect());
    for row in rows {
        for (cell, width) in row.iter().zip(&widths) {
            write!(f, "| {cell:width$} ")?;
        }
        writeln!(f, "|")?;
    }
    Ok(())
}

/// One measure, with an estimate for each clone. If there are several clones, a last estimate covers all of them.
#[derive(Debug, Serialize)]
pub struct Row {
    /// What is measured.
    pub measure: &'static str,
    /// `None` where there is no sample.
    pub estimates: Vec<Option<Estimate>>,
}

/// The result of the benchmark.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The gates, over all clones.
    pub gates: Vec<Gate>,
    /// The figures.
    pub rows: Vec<Row>,
    /// Every question with its result.
    pub runs: Vec<Run>,
}

type Samples<'a> = [&'a Sample];
/// The name of a row, and the function that computes its estimate.
type Measure = (&'static str, fn(&Samples<'_>) -> Option<Estimate>);

const MEASURES: [Measure; 20] = [
    ("seek: ripgrep", |all| share(asked(all, Question::Subject).filter_map(|it| Some(it.ripgrep? == 1.0)))),
    ("seek: BM25", |all| share(asked(all, Question::Subject).map(|it| it.baseline == Some(1.0)))),
    ("seek: brain", |all| share(asked(all, Question::Subject).map(is_hit))),
    ("seek: brain minus BM25", |all| lead(all, Question::Subject)),
    ("seek: brain, among files of all kinds", |all| share(asked(all, Question::Subject).map(|it| it.is_shown))),
    ("seek: brain abstains", |all| share(asked(all, Question::Subject).map(abstains))),
    ("findable: ripgrep", |all| {
        share(all.iter().filter(|it| it.is_findable).filter_map(|it| Some(it.ripgrep? == 1.0)))
    }),
    ("findable: BM25", |all| share(all.iter().filter(|it| it.is_findable).map(|it| it.baseline == Some(1.0)))),
    ("findable: brain", findable),
    ("impact: co-change", |all| mean(asked(all, Question::Impact).filter_map(|it| it.baseline))),
    ("impact: brain", |all| mean(asked(all, Question::Impact).map(|it| it.score))),
    ("impact: brain minus co-change", |all| lead(all, Question::Impact)),
    ("impact: source files reached, median", reached),
    ("abstains: deleted symbols", |all| share(asked(all, Question::Deleted).map(abstains))),
    ("abstains: unrelated subjects", |all| share(asked(all, Question::Unrelated).map(abstains))),
    ("act: of all questions", |all| share(seeks(all).map(|it| it.verdict == Verdict::Act))),
    ("wrong act: of all questions", wrong_acts),
    ("wrong act: of the act answers", wrong_among_acts),
    ("act: printed minus true hit rate", |all| bias(all, Verdict::Act)),
    ("verify: printed minus true hit rate", |all| bias(all, Verdict::Verify)),
];

fn asked<'a>(all: &'a Samples<'a>, question: Question) -> impl Iterator<Item = &'a Sample> {
    all.iter().copied().filter(move |it| it.question == question)
}

fn seeks<'a>(all: &'a Samples<'a>) -> impl Iterator<Item = &'a Sample> {
    all.iter().copied().filter(|it| it.question != Question::Impact)
}

fn is_hit(sample: &Sample) -> bool {
    sample.score == 1.0
}

fn abstains(sample: &Sample) -> bool {
    sample.verdict == Verdict::Abstain
}

/// Whether the brain gave the verdict `act` although it showed no right file.
fn is_wrong_act(sample: &Sample) -> bool {
    sample.verdict == Verdict::Act && !sample.is_shown
}

fn findable(all: &Samples<'_>) -> Option<Estimate> {
    share(all.iter().copied().filter(|it| it.is_findable).map(is_hit))
}

fn reached(all: &Samples<'_>) -> Option<Estimate> {
    median(all.iter().filter_map(|it| it.reached))
}

fn wrong_acts(all: &Samples<'_>) -> Option<Estimate> {
    share(seeks(all).map(is_wrong_act))
}

fn wrong_among_acts(all: &Samples<'_>) -> Option<Estimate> {
    share(seeks(all).filter(|it| it.verdict == Verdict::Act).map(is_wrong_act))
}

/// How far the hit rate printed with `verdict` exceeds the share of those answers that really showed a right file.
fn bias(all: &Samples<'_>, verdict: Verdict) -> Option<Estimate> {
    let with_verdict = asked(all, Question::Subject).filter(|it| it.verdict == verdict);
    mean(with_verdict.filter_map(|it| Some(f64::from(it.printed_rate?) / 100.0 - f64::from(it.is_shown))))
}

/// By how much the brain beats the baseline.
fn lead(all: &Samples<'_>, question: Question) -> Option<Estimate> {
    mean(asked(all, question).filter_map(|it| Some(it.score - it.baseline?)))
}

impl Report {
    /// Computes the rows and gates of `runs`. `earlier` has the runs of another build to compare with, and may be
    /// empty.
    pub fn new(runs: Vec<Run>, earlier: &[Run]) -> Report {
        let all: Vec<&Sample> = runs.iter().flat_map(|it| &it.samples).collect();
        let mut columns: Vec<Vec<&Sample>> = runs.iter().map(|it| it.samples.iter().collect()).collect();
        if runs.len() > 1 {
            columns.push(all.clone());
        }
        let row =
            |(measure, estimate): Measure| Row { measure, estimates: columns.iter().map(|it| estimate(it)).collect() };
        let rows = MEASURES.map(row).into();

        // Allow a tiny tolerance, because sums of floating-point fractions are not exact.
        let at_least =
            |estimate: Option<Estimate>, bound: f64| estimate.map(|it| (it.to_string(), it.value >= bound - 1e-9));
        let at_most = |estimate: Option<Estimate>, bound: f64| estimate.map(|it| (it.to_string(), it.value <= bound));
        let abstained = |question| share(asked(&all, question).map(abstains));
        let abstains_wrongly = abstained(Question::Subject).map(|it| (it.to_string(), it.value < 7.0));
        let hits = share(asked(&all, Question::Subject).map(is_hit));
        let tasks = asked(&all, Question::Subject).count();
        let unfindable = asked(&all, Question::Deleted).chain(asked(&all, Question::Unrelated));
        let mut gates = vec![
            Gate::new("tasks", "at least 200", Some((tasks.to_string(), tasks >= 200))),
            Gate::new("findable, top five", "at least 90", at_least(findable(&all), 90.0)),
            Gate::new("abstains when unfindable", "at least 95", at_least(share(unfindable.map(abstains)), 95.0)),
            Gate::new("act on wrong ground", "at most 1", at_most(wrong_acts(&all), 1.0)),
            Gate::new("seek minus BM25", "at least 5", at_least(lead(&all, Question::Subject), 5.0)),
            Gate::new("impact minus co-change", "at least 5", at_least(lead(&all, Question::Impact), 5.0)),
            Gate::new("median impact reaches", "at most 15", at_most(reached(&all), 15.0)),
            Gate::new("seek, top five", "at least 83", at_least(hits, 83.0)),
            Gate::new("abstains on unrelated subjects", "at least 90", at_least(abstained(Question::Unrelated), 90.0)),
            Gate::new("abstains wrongly", "below 7", abstains_wrongly),
            Gate::new("wrong among the act answers", "at most 3", at_most(wrong_among_acts(&all), 3.0)),
        ];
        gates.extend(regressions(&all, earlier));
        Report { gates, rows, runs }
    }
}

/// The gates that compare this build with an earlier one, on the questions that both were asked. Such a gate is missed
/// only for a significant loss, which means that the whole confidence interval of the gain is below zero.
fn regressions(all: &Samples<'_>, earlier: &[Run]) -> Vec<Gate> {
    let earlier: BTreeMap<_, _> =
        earlier.iter().flat_map(|it| &it.samples).map(|it| ((it.question, &it.commit, &it.input), it)).collect();
    let gate = |name: &str, questions: &[Question], score: fn(&Sample) -> f64| {
        let asked = all.iter().filter(|it| questions.contains(&it.question));
        let gain = mean(asked.filter_map(|sample| {
            let before = earlier.get(&(sample.question, &sample.commit, &sample.input))?;
            Some(score(sample) - score(before))
        }));
        let result = gain.map(|it| (format!("{it}, n={}", it.samples), it.high >= 0.0));
        Gate::new(&format!("{name} minus the earlier run"), "no significant loss", result)
    };
    let seeks = [Question::Subject, Question::Deleted, Question::Unrelated];
    vec![
        gate("seek", &[Question::Subject], |it| it.score),
        gate("impact", &[Question::Impact], |it| it.score),
        gate("abstention", &[Question::Deleted, Question::Unrelated], |it| it.score),
        gate("no wrong act", &seeks, |it| f64::from(!is_wrong_act(it))),
        gate("acts", &[Question::Subject], |it| f64::from(it.verdict == Verdict::Act)),
    ]
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut headings = vec!["percent (95 % interval)".to_owned()];
        headings.extend(self.runs.iter().map(|it| format!("{} {:.8}, {} files", it.name, it.commit, it.files)));
        if self.runs.len() > 1 {
            headings.push("pooled".to_owned());
        }
        let cell = |estimate: &Option<Estimate>| estimate.map_or(String::new(), |it| format!("{it}, n={}", it.samples));
        let row = |it: &Row| [it.measure.to_owned()].into_iter().chain(it.estimates.iter().map(cell)).collect();
        writeln!(f, "Every system ranks the source files of the task's parent, with their tests.\n")?;
        write_table(f, &Vec::from_iter(headings.iter().map(String::as_str)), self.rows.iter().map(row).collect())?;
        if self.runs.iter().flat_map(|it| &it.samples).all(|it| it.ripgrep.is_none()) {
            writeln!(f, "\nInstall `rg` for the rows of ripgrep.")?;
        }
        writeln!(f)?;
        write_gates(f, &self.gates)
    }
}
