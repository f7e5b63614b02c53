//! Formats the verifiers' advice for `approve`, `decline` and `intent show`. When persons decide an intent,
//! the *advice* tells them how each verifier would vote, and why. It comes from a node's report, and no signature
//! proves it.

use std::os::fd::AsFd;

use redlatch_client::answer::VerifierAdvice;
use redlatch_client::{describe, escape};
use redlatch_terminal::screen;
use redlatch_types::records::VoteVerdict;

const HEADING: &str = "automatic checks by the verifiers, as a node reports them:";

/// The advice as text: first the verifiers that would approve, then those that would reject, with their reasons.
/// `stream` is where the text will be printed, and gives its width.
pub(crate) fn text(advice: &[VerifierAdvice], stream: impl AsFd) -> String {
    if advice.is_empty() {
        return String::new();
    }
    let mut text = format!("{HEADING}\n");
    let approving = advice.iter().filter(|it| approves(&it.verdict));
    let approving: Vec<String> = approving.map(name).collect();
    if !approving.is_empty() {
        text += &format!("no objection from {}; they leave any warning to persons\n", approving.join(", "));
    }
    let columns = screen::columns(stream);
    for (names, reasons) in dissents(advice) {
        let names = names.join(", ");
        let reasons = reasons.iter().map(|(by, what)| (by.as_str(), what.as_str()));
        text += &format!("{names} would reject:\n");
        text += &screen::frame(&names, &reasons.collect::<Vec<_>>(), columns);
    }
    text
}

/// Whether a verdict is exactly the word for approval. Any other text is treated as a rejection.
fn approves(verdict: &str) -> bool {
    verdict == VoteVerdict::Approve.word()
}

fn name(advice: &VerifierAdvice) -> String {
    escape::value(&advice.verifier)
}

/// The name of an evaluator, and one sentence of its finding.
type Reason = (String, String);

/// Groups the verifiers that would reject by their reasons. Each pair has the verifiers' names and their common
/// reasons.
fn dissents(advice: &[VerifierAdvice]) -> Vec<(Vec<String>, Vec<Reason>)> {
    let mut dissents: Vec<(Vec<String>, Vec<Reason>)> = Vec::new();
    for dissent in advice.iter().filter(|it| !approves(&it.verdict)) {
        let reasons = reasons(dissent);
        let same_reasons = dissents.iter_mut().find(|(_, known)| *known == reasons);
        match same_reasons {
            Some((names, _)) => names.push(name(dissent)),
            None => dissents.push((vec![name(dissent)], reasons)),
        }
    }
    dissents
}

/// The findings of those evaluators of one verifier that reject the intent.
fn reasons(dissent: &VerifierAdvice) -> Vec<Reason> {
    let rejecting = dissent.findings.iter().filter(|it| !approves(&it.verdict));
    let reasons = rejecting.flat_map(|it| {
        let sentences = it.sentences.iter();
        sentences.map(|sentence| (escape::value(&it.evaluator), short(sentence)))
    });
    reasons.collect()
}

/// Shortens every digest in a sentence.
pub(crate) fn short(text: &str) -> String {
    let word = |word: &str| {
        let bare = word.trim_end_matches([',', ':', ';']);
        describe::short(bare) + &word[bare.len()..]
    };
    let words: Vec<String> = text.split(' ').map(word).collect();
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use redlatch_client::answer::FindingsView;

    use super::*;

    fn advice(verifier: &str, verdict: &str, sentence: &str) -> VerifierAdvice {
        let finding = FindingsView { evaluator: "git".into(), verdict: verdict.into(), sentences: vec![sentence.into()] };
        VerifierAdvice {
            verifier: verifier.into(),
            failure_domain: "east".into(),
            verdict: verdict.into(),
            findings: vec![finding],
        }
    }

    #[test]
    fn names_who_would_approve_and_frames_each_dissent() {
        assert_eq!(text(&[], std::io::stderr()), "");
        let all = [
            advice("va", "APPROVE", "1 files changed"),
            advice("vb", "REJECT", "too large\nrisk: low"),
            advice("vc", "APPROVE", "1 files changed"),
            advice("vd", "REJECT", "too large\nrisk: low"),
        ];
        let expected = [
            HEADING,
            "no objection from va, vc; they leave any warning to persons",
            "vb, vd would reject:",
            "written by vb, vd, not checked by redlatch:",
            "  | git: too large\\u{a}risk: low",
            "end of the text by vb, vd",
        ];
        let text = text(&all, std::io::stderr());
        assert_eq!(text.lines().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_verifier_name_cannot_begin_a_line() {
        let text = text(&[advice("vb would approve\nva", "unknown", "")], std::io::stderr());
        assert!(!text.contains("\nva"), "{text}");
        assert!(text.contains("would reject:"), "{text}");
    }
}
