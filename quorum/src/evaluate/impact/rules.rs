//! The operator's rules for the evaluator `impact`. They reject a change that reaches a guarded path, or has too many
//! dependants.

use redlatch_brain_model::{BrainAnswer, Confidence, Hit, HitKind, LimitKind};
use redlatch_types::pattern::Pattern;

use crate::evaluate::EvaluatorReport;

/// The rules. They come only from the verifier's configuration.
#[derive(Debug)]
pub(in crate::evaluate) struct ImpactRules {
    pub(super) guarded: Vec<Pattern>,
    /// How many references may lie between the change and a file that counts as reached.
    pub(super) hops: u32,
    pub(super) dependants_max: usize,
}

impl ImpactRules {
    /// Checks the impact of the candidate `commit`, and reports all violations.
    pub(super) fn judge(&self, commit: &str, answer: &BrainAnswer) -> EvaluatorReport {
        if let Some(gap) = gap(commit, answer) {
            return EvaluatorReport::rejecting(format!("the impact is unknown: {gap}"));
        }
        let reached = Vec::from_iter(answer.hits.iter().filter(|it| self.is_reached(it)));
        let mut objections = Vec::new();
        for hit in &reached {
            let path = &hit.anchor.path;
            if let Some(pattern) = self.guarded.iter().find(|it| it.matches(path)) {
                objections.push(format!(
                    "the change reaches {path}, which {} guards, and does not change it: it {}",
                    pattern.text(),
                    hit.reason
                ));
            }
        }
        let dependants = Vec::from_iter(reached.iter().filter(|it| it.kind == HitKind::Dependant));
        if dependants.len() > self.dependants_max {
            objections.push(format!(
                "the change has {} dependants; at most {} are allowed. The first is {}: it {}",
                dependants.len(),
                self.dependants_max,
                dependants[0].anchor.path,
                dependants[0].reason
            ));
        }
        let counts = format!(
            "commit {commit}: dependants {}, tests and documents {}, hops {}",
            dependants.len(),
            reached.len() - dependants.len(),
            self.hops
        );
        let limits = answer.limits.iter().map(|it| it.text.clone());
        EvaluatorReport {
            observations: std::iter::once(counts).chain(limits).collect(),
            objections,
            ..EvaluatorReport::default()
        }
    }

    /// Whether the change reaches this file. A file that the change itself edits (`Target`) does not count.
    /// Neither does a file that was only changed together with it in earlier commits (`CoChange`), because the proposer
    /// writes a part of that history.
    fn is_reached(&self, hit: &Hit) -> bool {
        !matches!(hit.kind, HitKind::Target | HitKind::CoChange) && hit.hops.is_none_or(|hops| hops <= self.hops)
    }
}

/// Returns why the answer does not describe the whole impact of `commit`, or `None` if it does.
fn gap(commit: &str, answer: &BrainAnswer) -> Option<String> {
    if answer.commit != commit {
        return Some(format!("the answer is about commit {}", answer.commit));
    }
    if answer.verdict == Confidence::Abstain {
        return Some(answer.reason.clone());
    }
    let is_truncated = answer.limits.iter().any(|it| it.kind == LimitKind::Truncated);
    is_truncated.then(|| "the list of files is truncated; land smaller changes".to_owned())
}

#[cfg(test)]
mod tests {
    use redlatch_brain_model::{Anchor, Limit, Lines};

    use super::*;

    fn answer(hits: &[(HitKind, &str, Option<u32>)]) -> BrainAnswer {
        let hit = |&(kind, path, hops): &(HitKind, &str, Option<u32>)| Hit {
            kind,
            anchor: Anchor {
                commit: "c1".into(),
                path: path.into(),
                lines: Lines { first: 1, last: 1 },
                digest: String::new(),
            },
            name: None,
            score: 0,
            reason: "uses round of money.py".into(),
            hops,
            data: None,
        };
        BrainAnswer {
            verdict: Confidence::Verify,
            commit: "c1".into(),
            hits: hits.iter().map(hit).collect(),
            ..BrainAnswer::default()
        }
    }

    fn objections(answer: &BrainAnswer) -> Vec<String> {
        let rules =
            ImpactRules { guarded: vec![Pattern::new("pay/**").expect("a pattern")], hops: 2, dependants_max: 2 };
        rules.judge("c1", answer).objections
    }

    #[test]
    fn rejects_a_guarded_file_only_if_references_reach_it_within_the_hops() {
        for (kind, hops, is_rejected) in [
            (HitKind::Dependant, Some(2), true),
            (HitKind::Dependant, None, true),
            (HitKind::Test, Some(1), true),
            (HitKind::Document, Some(1), true),
            (HitKind::Dependant, Some(3), false),
            (HitKind::Target, None, false),
            (HitKind::CoChange, None, false),
        ] {
            let objections = objections(&answer(&[(kind, "pay/a.py", hops)]));
            assert_eq!(objections.len(), usize::from(is_rejected), "{kind:?} {hops:?}");
        }
    }

    #[test]
    fn counts_only_dependants_for_their_limit() {
        let mut hits = vec![(HitKind::Dependant, "a.py", Some(1)); 2];
        hits.push((HitKind::Test, "a_test.py", Some(1)));
        assert!(objections(&answer(&hits)).is_empty());
        hits.push(hits[0]);
        let objections = objections(&answer(&hits));
        assert!(objections[0].contains("3 dependants; at most 2"), "{objections:?}");
    }

    #[test]
    fn rejects_an_incomplete_answer() {
        type Change = fn(&mut BrainAnswer);
        let changes: [Change; 3] = [
            |it| it.commit = "c2".into(),
            |it| it.verdict = Confidence::Abstain,
            |it| {
                let (kind, text) = (LimitKind::Truncated, String::new());
                it.limits.push(Limit { kind, text });
            },
        ];
        for (at, change) in changes.into_iter().enumerate() {
            let mut answer = answer(&[]);
            change(&mut answer);
            assert!(objections(&answer).concat().contains("unknown"), "{at}");
        }
    }
}
