//! Summarizes the benchmark of quality as two tables: statistics over the samples, and met and missed goals.

use std::collections::BTreeMap;
use std::fmt;

use redlatch_brain_model::Confidence;
use serde::Serialize;

use super::quality::{QualityRun, QualitySample, QuestionKind};
use super::statistics::{Estimate, mean, median, share};

/// A target, and whether a run has met it.
#[derive(Clone, Debug, Serialize)]
pub struct BenchGoal {
    /// What is measured.
    pub measure: String,
    /// The result, for people.
    pub measured: String,
    /// The target, for people.
    pub target: String,
    /// `None` if the run has no sample for it.
    pub met: Option<bool>,
}

/// A measured value, and whether it meets its goal.
pub(super) struct GoalResult {
    pub(super) text: String,
    pub(super) is_met: bool,
}

impl BenchGoal {
    /// `result` is `None` if nothing was measured.
    pub(super) fn new(measure: &str, target: &str, result: Option<GoalResult>) -> BenchGoal {
        let met = result.as_ref().map(|it| it.is_met);
        let measured = result.map(|it| it.text);
        BenchGoal {
            measure: measure.to_owned(),
            measured: measured.unwrap_or_default(),
            target: target.to_owned(),
            met,
        }
    }
}

/// Prints the goals as a Markdown table.
pub(super) fn write_goals(f: &mut fmt::Formatter<'_>, goals: &[BenchGoal]) -> fmt::Result {
    let row = |goal: &BenchGoal| {
        let state = goal.met.map_or("not measured", |met| if met { "met" } else { "missed" });
        [&goal.measure, &goal.measured, &goal.target, state].map(str::to_owned).to_vec()
    };
    write_table(f, &["gate", "measured", "target", "result"], goals.iter().map(row).collect())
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
pub struct MeasureRow {
    /// What is measured.
    pub measure: &'static str,
    /// `None` where there is no sample.
    pub estimates: Vec<Option<Estimate>>,
}

/// The result of the benchmark.
#[derive(Debug, Serialize)]
pub struct QualityReport {
    /// The goals, over all clones.
    pub gates: Vec<BenchGoal>,
    /// The figures.
    pub rows: Vec<MeasureRow>,
    /// Every question with its result.
    pub runs: Vec<QualityRun>,
}

type Samples<'a> = [&'a QualitySample];
/// The name of a row, and the function that computes its estimate.
type Measure = (&'static str, fn(&Samples<'_>) -> Option<Estimate>);

const MEASURES: [Measure; 20] = [
    ("seek: ripgrep", |all| share(asked(all, QuestionKind::Subject).filter_map(|it| Some(it.ripgrep? == 1.0)))),
    ("seek: BM25", |all| share(asked(all, QuestionKind::Subject).map(|it| it.baseline == Some(1.0)))),
    ("seek: brain", |all| share(asked(all, QuestionKind::Subject).map(is_hit))),
    ("seek: brain minus BM25", |all| lead_over_baseline(all, QuestionKind::Subject)),
    ("seek: brain, among files of all kinds", |all| share(asked(all, QuestionKind::Subject).map(|it| it.is_shown))),
    ("seek: brain abstains", |all| share(asked(all, QuestionKind::Subject).map(abstains))),
    ("findable: ripgrep", |all| {
        share(all.iter().filter(|it| it.is_findable).filter_map(|it| Some(it.ripgrep? == 1.0)))
    }),
    ("findable: BM25", |all| share(all.iter().filter(|it| it.is_findable).map(|it| it.baseline == Some(1.0)))),
    ("findable: brain", findable_hits),
    ("impact: co-change", |all| mean(asked(all, QuestionKind::Impact).filter_map(|it| it.baseline))),
    ("impact: brain", |all| mean(asked(all, QuestionKind::Impact).map(|it| it.score))),
    ("impact: brain minus co-change", |all| lead_over_baseline(all, QuestionKind::Impact)),
    ("impact: source files reached, median", median_reached),
    ("abstains: deleted symbols", |all| share(asked(all, QuestionKind::Deleted).map(abstains))),
    ("abstains: unrelated subjects", |all| share(asked(all, QuestionKind::Unrelated).map(abstains))),
    ("act: of all questions", |all| share(seeks(all).map(|it| it.verdict == Confidence::Act))),
    ("wrong act: of all questions", wrong_acts),
    ("wrong act: of the act answers", wrong_among_acts),
    ("act: printed minus true hit rate", |all| hit_rate_bias(all, Confidence::Act)),
    ("verify: printed minus true hit rate", |all| hit_rate_bias(all, Confidence::Verify)),
];

fn asked<'a>(all: &'a Samples<'a>, question: QuestionKind) -> impl Iterator<Item = &'a QualitySample> {
    all.iter().copied().filter(move |it| it.question == question)
}

fn seeks<'a>(all: &'a Samples<'a>) -> impl Iterator<Item = &'a QualitySample> {
    all.iter().copied().filter(|sample| sample.question != QuestionKind::Impact)
}

fn is_hit(sample: &QualitySample) -> bool {
    sample.score == 1.0
}

fn abstains(sample: &QualitySample) -> bool {
    sample.verdict == Confidence::Abstain
}

/// Whether the brain gave the verdict `act` although it showed no right file.
fn is_wrong_act(sample: &QualitySample) -> bool {
    sample.verdict == Confidence::Act && !sample.is_shown
}

fn findable_hits(all: &Samples<'_>) -> Option<Estimate> {
    share(all.iter().copied().filter(|it| it.is_findable).map(is_hit))
}

fn median_reached(all: &Samples<'_>) -> Option<Estimate> {
    median(all.iter().filter_map(|it| it.reached))
}

fn wrong_acts(all: &Samples<'_>) -> Option<Estimate> {
    share(seeks(all).map(is_wrong_act))
}

fn wrong_among_acts(all: &Samples<'_>) -> Option<Estimate> {
    share(seeks(all).filter(|it| it.verdict == Confidence::Act).map(is_wrong_act))
}

/// How far the hit rate printed with `verdict` exceeds the share of those answers that really showed a right file.
fn hit_rate_bias(all: &Samples<'_>, verdict: Confidence) -> Option<Estimate> {
    let with_verdict = asked(all, QuestionKind::Subject).filter(|it| it.verdict == verdict);
    mean(with_verdict.filter_map(|sample| Some(f64::from(sample.printed_rate?) / 100.0 - f64::from(sample.is_shown))))
}

fn lead_over_baseline(all: &Samples<'_>, question: QuestionKind) -> Option<Estimate> {
    mean(asked(all, question).filter_map(|sample| Some(sample.score - sample.baseline?)))
}

impl QualityReport {
    /// Computes the rows and goals of `runs`. `earlier` has the runs of another build to compare with, and may be
    /// empty.
    pub fn new(runs: Vec<QualityRun>, earlier: &[QualityRun]) -> QualityReport {
        let all: Vec<&QualitySample> = runs.iter().flat_map(|it| &it.samples).collect();
        let mut columns: Vec<Vec<&QualitySample>> = runs.iter().map(|it| it.samples.iter().collect()).collect();
        if runs.len() > 1 {
            columns.push(all.clone());
        }
        let row = |(measure, estimate): Measure| MeasureRow {
            measure,
            estimates: columns.iter().map(|it| estimate(it)).collect(),
        };
        let rows = MEASURES.map(row).into();

        // Allow a tiny tolerance, because sums of floating-point fractions are not exact.
        let at_least = |estimate: Option<Estimate>, bound: f64| {
            estimate.map(|estimate| GoalResult { text: estimate.to_string(), is_met: estimate.value >= bound - 1e-9 })
        };
        let at_most = |estimate: Option<Estimate>, bound: f64| {
            estimate.map(|estimate| GoalResult { text: estimate.to_string(), is_met: estimate.value <= bound })
        };
        let abstained = |question| share(asked(&all, question).map(abstains));
        let abstains_wrongly = abstained(QuestionKind::Subject)
            .map(|estimate| GoalResult { text: estimate.to_string(), is_met: estimate.value < 7.0 });
        let hits = share(asked(&all, QuestionKind::Subject).map(is_hit));
        let tasks = asked(&all, QuestionKind::Subject).count();
        let unfindable = asked(&all, QuestionKind::Deleted).chain(asked(&all, QuestionKind::Unrelated));
        let mut goals = vec![
            BenchGoal::new("tasks", "at least 200", Some(GoalResult { text: tasks.to_string(), is_met: tasks >= 200 })),
            BenchGoal::new("findable, top five", "at least 90", at_least(findable_hits(&all), 90.0)),
            BenchGoal::new("abstains when unfindable", "at least 95", at_least(share(unfindable.map(abstains)), 95.0)),
            BenchGoal::new("act on wrong ground", "at most 1", at_most(wrong_acts(&all), 1.0)),
            BenchGoal::new(
                "seek minus BM25",
                "at least 5",
                at_least(lead_over_baseline(&all, QuestionKind::Subject), 5.0),
            ),
            BenchGoal::new(
                "impact minus co-change",
                "at least 5",
                at_least(lead_over_baseline(&all, QuestionKind::Impact), 5.0),
            ),
            BenchGoal::new("median impact reaches", "at most 15", at_most(median_reached(&all), 15.0)),
            BenchGoal::new("seek, top five", "at least 83", at_least(hits, 83.0)),
            BenchGoal::new(
                "abstains on unrelated subjects",
                "at least 90",
                at_least(abstained(QuestionKind::Unrelated), 90.0),
            ),
            BenchGoal::new("abstains wrongly", "below 7", abstains_wrongly),
            BenchGoal::new("wrong among the act answers", "at most 3", at_most(wrong_among_acts(&all), 3.0)),
        ];
        goals.extend(regressions(&all, earlier));
        QualityReport { gates: goals, rows, runs }
    }
}

/// The goals that compare this build with an earlier one, on the questions that both were asked. Such a goal is missed
/// only if the whole confidence interval of the gain is below zero.
fn regressions(all: &Samples<'_>, earlier: &[QualityRun]) -> Vec<BenchGoal> {
    let earlier: BTreeMap<_, _> = earlier
        .iter()
        .flat_map(|it| &it.samples)
        .map(|sample| ((sample.question, &sample.commit, &sample.input), sample))
        .collect();
    let goal = |name: &str, questions: &[QuestionKind], score: fn(&QualitySample) -> f64| {
        let asked = all.iter().filter(|it| questions.contains(&it.question));
        let gain = mean(asked.filter_map(|sample| {
            let before = earlier.get(&(sample.question, &sample.commit, &sample.input))?;
            Some(score(sample) - score(before))
        }));
        let result =
            gain.map(|gain| GoalResult { text: format!("{gain}, n={}", gain.samples), is_met: gain.high >= 0.0 });
        BenchGoal::new(&format!("{name} minus the earlier run"), "no significant loss", result)
    };
    let seeks = [QuestionKind::Subject, QuestionKind::Deleted, QuestionKind::Unrelated];
    vec![
        goal("seek", &[QuestionKind::Subject], |it| it.score),
        goal("impact", &[QuestionKind::Impact], |it| it.score),
        goal("abstention", &[QuestionKind::Deleted, QuestionKind::Unrelated], |it| it.score),
        goal("no wrong act", &seeks, |it| f64::from(!is_wrong_act(it))),
        goal("acts", &[QuestionKind::Subject], |sample| f64::from(sample.verdict == Confidence::Act)),
    ]
}

impl fmt::Display for QualityReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut headings = vec!["percent (95 % interval)".to_owned()];
        headings.extend(self.runs.iter().map(|run| format!("{} {:.8}, {} files", run.name, run.commit, run.files)));
        if self.runs.len() > 1 {
            headings.push("pooled".to_owned());
        }
        let cell = |estimate: &Option<Estimate>| {
            estimate.map_or(String::new(), |estimate| format!("{estimate}, n={}", estimate.samples))
        };
        let row =
            |row: &MeasureRow| [row.measure.to_owned()].into_iter().chain(row.estimates.iter().map(cell)).collect();
        writeln!(f, "Every system ranks the source files of the task's parent, with their tests.\n")?;
        write_table(f, &Vec::from_iter(headings.iter().map(String::as_str)), self.rows.iter().map(row).collect())?;
        if self.runs.iter().flat_map(|it| &it.samples).all(|it| it.ripgrep.is_none()) {
            writeln!(f, "\nInstall `rg` for the rows of ripgrep.")?;
        }
        writeln!(f)?;
        write_goals(f, &self.gates)
    }
}
