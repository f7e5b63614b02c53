//! Formats the verifiers' advice for `approve`, `decline` and `intent show`. It tells the persons who decide an intent
//! how each verifier would vote, and why. It comes from a node's report, and no signature proves it.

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
    let approving: Vec<String> = approving.map(verifier_name).collect();
    if !approving.is_empty() {
        text += &format!("no objection from {}; they leave any warning to persons\n", approving.join(", "));
    }
    let columns = screen::columns(stream);
    for Dissent { verifiers, reasons } in dissents(advice) {
        let names = verifiers.join(", ");
        let reasons = reasons.iter().map(|reason| (reason.evaluator.as_str(), reason.sentence.as_str()));
        text += &format!("{names} would reject:\n");
        text += &screen::frame(&names, &reasons.collect::<Vec<_>>(), columns);
    }
    text
}

/// Whether a verdict is exactly the word for approval. Any other text is treated as a rejection.
fn approves(verdict: &str) -> bool {
    verdict == VoteVerdict::Approve.word()
}

fn verifier_name(advice: &VerifierAdvice) -> String {
    escape::value(&advice.verifier)
}

/// One sentence of an evaluator's finding.
#[derive(PartialEq)]
struct RejectionReason {
    evaluator: String,
    sentence: String,
}

/// Verifiers that would reject for the same reasons.
struct Dissent {
    verifiers: Vec<String>,
    reasons: Vec<RejectionReason>,
}

fn dissents(advice: &[VerifierAdvice]) -> Vec<Dissent> {
    let mut dissents: Vec<Dissent> = Vec::new();
    for rejection in advice.iter().filter(|it| !approves(&it.verdict)) {
        let reasons = reasons(rejection);
        match dissents.iter_mut().find(|it| it.reasons == reasons) {
            Some(dissent) => dissent.verifiers.push(verifier_name(rejection)),
            None => dissents.push(Dissent { verifiers: vec![verifier_name(rejection)], reasons }),
        }
    }
    dissents
}

/// The findings of those evaluators of one verifier that reject the intent.
fn reasons(dissent: &VerifierAdvice) -> Vec<RejectionReason> {
    let rejecting = dissent.findings.iter().filter(|it| !approves(&it.verdict));
    let reasons = rejecting.flat_map(|finding| {
        let sentences = finding.sentences.iter();
        sentences.map(|sentence| RejectionReason {
            evaluator: escape::value(&finding.evaluator),
            sentence: shorten_digests(sentence),
        })
    });
    reasons.collect()
}

/// Shortens every digest in a sentence.
pub(crate) fn shorten_digests(text: &str) -> String {
    let shorten = |word: &str| {
        let bare = word.trim_end_matches([',', ':', ';']);
        describe::short(bare) + &word[bare.len()..]
    };
    let words: Vec<String> = text.split(' ').map(shorten).collect();
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use redlatch_client::answer::FindingsView;

    use super::*;

    fn advice(verifier: &str, verdict: &str, sentence: &str) -> VerifierAdvice {
        let finding =
            FindingsView { evaluator: "git".into(), verdict: verdict.into(), sentences: vec![sentence.into()] };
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
