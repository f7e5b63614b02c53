//! The checks on the page of a landing, each with its log, and the concerns that they raise.
//!
//! The page trusts the result of a check only if an enrolled runner has signed it for this commit.

use std::collections::BTreeMap;

use futures::future::join_all;
use maud::{Html, html};
use redlatch_client::Client;
use redlatch_client::describe::quote_item;
use redlatch_client::in_force::InForce;
use redlatch_gate::push::EVIDENCE;
use redlatch_types::records::{ActorKind, GateReceipt, Intent, LandPayload, NoteKind, TestFinding, Text};
use redlatch_types::{Canonical, Digest, Envelope, Name, SubjectId};

use super::IntentContent;
use crate::change::{self, compare::Comparison};
use crate::html::{Tone, badge, counted, plain, quoted, short_id};
use crate::pages::actions::state_badge;

/// One execution of a check, with its result.
struct RunnerReceipt {
    /// The digest of the signed receipt. An intent lists this digest as evidence.
    digest: Digest,
    receipt: GateReceipt,
    /// The runner that has signed the receipt. `None` if the key belongs to no current runner of the repository.
    runner: Option<SubjectId>,
}

impl RunnerReceipt {
    /// Decodes a signed receipt. `None` if the bytes are not a valid receipt, or if the receipt is for another commit.
    fn read(bytes: &[u8], land: &LandPayload, rules: &InForce) -> Option<RunnerReceipt> {
        let signed = Envelope::from_canonical(bytes).ok()?.open::<GateReceipt>().ok()?;
        let mut runners = rules.subjects.iter().filter(|subject| {
            subject.actor_kind == ActorKind::Runner
                && subject.revoked_at.is_none()
                && subject.scopes.contains(&land.resource.repository)
        });
        (signed.record().release_candidate_digest == land.candidate_digest()).then(|| RunnerReceipt {
            digest: Digest::of(bytes),
            receipt: signed.record().clone(),
            runner: runners.find(|it| it.public_key == *signed.key()).map(|it| it.subject_id.clone()),
        })
    }

    fn has_passed(&self) -> bool {
        self.receipt.check(&self.receipt.release_candidate_digest).is_ok()
    }

    /// The line for the check's second run, which uses the base's test files. `None` if there was no such run or it has
    /// no log, or if no current runner has signed the receipt.
    fn old_tests_line(&self, land: &LandPayload) -> Option<Html> {
        let checked = self.receipt.check.as_ref().filter(|_| self.runner.is_some())?;
        let tests = checked.old_tests.as_ref()?;
        let word = if tests.failure.is_some() { "failed" } else { "passed" };
        let summary =
            html! { (state_badge(word)) " " strong { (plain(&self.receipt.gate_id)) } " with the base's test files" };
        Some(change::log(&land.resource.repository, &hex::encode(&land.new.0), &tests.log_digest?, summary))
    }

    /// The line for this run: its verdict, command, duration and runner. If the constitution defines the check, the
    /// line unfolds to the log.
    fn line(&self, land: &LandPayload) -> Html {
        let receipt = &self.receipt;
        let found = &self.receipt.verdict_and_findings;
        let summary = html! {
            @if self.runner.is_some() { (state_badge(found.verdict.word())) } @else { (badge(Tone::Doubt, "signed by no current runner")) }
            " " strong { (plain(&receipt.gate_id)) } " " code { (plain(&receipt.command)) } " "
            span.quiet {
                (found.ended_at_clock.saturating_sub(found.started_at_clock).div_ceil(1_000)) " s"
                @if let Some(runner) = &self.runner { " on " (plain(runner)) }
            }
            @if !self.has_passed() { @for it in &found.findings { " " (quoted(it.as_str())) } }
        };
        match receipt.check {
            Some(_) => change::log(&land.resource.repository, &hex::encode(&land.new.0), &found.log_digest, summary),
            None => {
                html! { div { (summary) span.quiet { " · no named check; the runner has the log" } } }
            }
        }
    }
}

/// The checks of a landing with their concerns. Asks the nodes for the results of the constitution's checks, which
/// are in the journal. Fetches the intent's other evidence from the repository.
pub(super) async fn content(
    client: &Client,
    intent: &Intent,
    rules: &InForce,
    comparison: Option<&Comparison>,
) -> IntentContent {
    let Some(land) = intent.payload.land() else {
        return IntentContent::default();
    };
    let listed = client.nodes.checks(land.candidate_digest(), client.deadline()).await;
    // Without an answer, runs can be missing only if the constitution defines checks.
    let is_complete = match &listed {
        Ok(listed) => !listed.is_cut,
        Err(_) => rules.constitution.checks.is_empty(),
    };
    let mut files = Vec::from_iter(listed.unwrap_or_default().results.into_iter().map(|it| it.receipt));
    let unlisted = intent.evidence.iter().filter(|digest| files.iter().all(|it| Digest::of(it) != **digest));
    let fetched =
        join_all(unlisted.filter_map(|digest| Some(comparison?.repository.stored_file(EVIDENCE, digest)))).await;
    files.extend(fetched.into_iter().flatten());
    let mut content = of_receipts(intent, land, rules, &files);
    if !is_complete {
        content.concerns.push(html! { "No node has listed all tries of the checks." });
    }
    content
}

/// The test paths in which a runner has compared the old and the new tests of a landing. Leaves out waived checks, and
/// checks that let old tests change. Empty if the intent was made under another constitution.
pub(super) fn compared_tests(intent: &Intent, rules: &InForce) -> Vec<Text> {
    let land = intent.payload.land().filter(|_| intent.constitution_digest == rules.constitution.digest());
    let checks = land.into_iter().flat_map(|land| rules.constitution.checks_of(&land.resource));
    let compared =
        checks.filter(|check| !intent.waived_checks.contains(&check.name) && !check.terms.old_tests_may_change);
    compared.flat_map(|it| it.terms.test_paths.clone()).collect()
}

/// One concern for each check and kind of note, for the kinds that `is_shown` accepts. A warning also quotes the texts
/// of its notes.
fn note_concerns(intent: &Intent, is_shown: fn(NoteKind) -> bool) -> Vec<Html> {
    let mut grouped = BTreeMap::from_iter(
        intent.redefined_checks.iter().map(|check| ((NoteKind::Redefined, check.clone()), Vec::new())),
    );
    for (name, note) in intent.notes() {
        grouped.entry((note.kind, name)).or_default().push(note.text);
    }
    let concern = |((kind, name), texts): ((NoteKind, Name), Vec<TestFinding>)| {
        let name = html! { strong { (plain(&name)) } };
        html! {
            @match kind {
                NoteKind::Weakened => { "This change weakens the tests of the check " (name) "." }
                NoteKind::Redefined => { "The check " (name) " ran as this change defines it." }
                NoteKind::FailedTry => { "The check " (name) " has failed " (counted(texts.len(), "time")) " on the same files." }
                NoteKind::Retried => { "The check " (name) " was retried." }
                NoteKind::NotRun => { "The runner could not run a check, so nothing has tested this change." }
                NoteKind::Untested => { "This change has files that no check has tested." }
                NoteKind::Guarded => { "This change alters packages, a CI definition or the settings of agents." }
                NoteKind::TooLarge => { "This change is larger than the verifiers accept alone." }
                NoteKind::Repeat => { "This call may run the action " (name) " a second time." }
                NoteKind::Owners => { "This change needs owners in " (name) "." }
            }
            @if kind.is_warning() { @for it in &texts { div { (quoted(&quote_item(it.as_str()))) } } }
        }
    };
    grouped.into_iter().filter(|((kind, _), _)| is_shown(*kind)).map(concern).collect()
}

/// The concern that a call is a repeat.
pub(super) fn repeat_concerns(intent: &Intent) -> Vec<Html> {
    note_concerns(intent, |it| it == NoteKind::Repeat)
}

/// Like `content`, once the signed receipts have been fetched as `files`.
fn of_receipts(intent: &Intent, land: &LandPayload, rules: &InForce, files: &[Vec<u8>]) -> IntentContent {
    let runs = files.iter().filter_map(|file| RunnerReceipt::read(file, land, rules));
    // The page lists the runs that the intent does not cite as evidence only if they have failed.
    let (cited, others): (Vec<_>, Vec<_>) = runs.partition(|run| intent.evidence.contains(&run.digest));
    let failed = cited.iter().chain(&others).filter(|it| !it.has_passed()).count();
    let waived =
        intent.waived_checks.iter().map(|check| html! { "The check " strong { (plain(check)) } " is waived." });
    let mut concerns = Vec::from_iter(waived.chain(note_concerns(intent, |_| true)));
    if let Some(earlier) = &intent.declined {
        let label = if earlier.closed_rollback().is_some() { "Open rollback: " } else { "Declined before: " };
        concerns.push(html! { (label) (plain(earlier)) "." });
    }
    if failed > 0 {
        concerns.push(html! { "Checks have failed " (counted(failed, "time")) " on this commit." });
    }
    if !cited.iter().any(|run| run.has_passed() && run.runner.is_some()) {
        concerns.push(html! { "The console cannot confirm that a check of this commit has passed." });
    }
    let checks = html! {
        div #checks {
            @for it in cited.iter().chain(others.iter().filter(|it| !it.has_passed())) { (it.line(land)) @if let Some(line) = it.old_tests_line(land) { (line) } }
            @for it in &intent.waived_checks { div { (badge(Tone::Bad, "waived")) " " strong { (plain(it)) } } }
            @for digest in intent.evidence.iter().filter(|digest| cited.iter().all(|it| it.digest != **digest)) {
                div.quiet { "Evidence " (short_id(digest)) " is no runner's receipt for this commit, or the repository no longer has it." }
            }
            @if intent.evidence.is_empty() && intent.waived_checks.is_empty() { span.quiet { "The intent names no evidence." } }
        }
    };
    IntentContent { concerns, checks: Some(checks), ..IntentContent::default() }
}

#[cfg(test)]
mod tests {
    use redlatch_kit::{AGENT, MAIN, RUNNER, World, gate_receipt};
    use redlatch_types::records::{CheckReport, OldTests};

    use super::*;

    #[test]
    fn only_a_runners_receipt_for_this_commit_shows_as_passed() {
        let mut world = World::with_runner();
        let rules = InForce::read(&redlatch_model::view::in_force(&world.state.authority).unwrap()).unwrap();
        let digest = world.freeze_landing(MAIN, 0, 1);
        for (commit, signer, counts) in [(1, RUNNER, true), (2, RUNNER, false), (1, AGENT, false)] {
            let file = gate_receipt(&world, commit, |_| {}, signer).to_canonical();
            let intent = Intent { evidence: vec![Digest::of(&file)], ..world.intent(digest) };
            let shown = of_receipts(&intent, intent.payload.land().unwrap(), &rules, &[file]);
            assert_eq!(
                (shown.checks.unwrap().into_string().contains(">passed<"), shown.concerns.is_empty()),
                (counts, counts)
            );
        }
    }

    #[test]
    fn names_the_weakened_test_and_offers_the_log_of_the_old_tests() {
        let mut world = World::with_runner();
        let rules = InForce::read(&redlatch_model::view::in_force(&world.state.authority).unwrap()).unwrap();
        let (digest, log) = (world.freeze_landing(MAIN, 0, 1), Digest::of(b"log"));
        let tests = OldTests {
            paths_digest: Digest::ZERO,
            log_digest: Some(log),
            failure: Some(TestFinding::lossy("test_adds")),
            change: Some(TestFinding::lossy("a.py changes equal of line 13")),
        };
        let checked = CheckReport {
            definition_digest: Digest::ZERO,
            notes: None,
            base_commit: redlatch_types::Bytes::default(),
            is_redefined: false,
            request_id: redlatch_types::EventId(Digest::ZERO),
            blocks: Vec::new(),
            traffic: None,
            old_tests: Some(Box::new(tests.clone())),
        };
        let file = gate_receipt(&world, 1, |it| it.check = Some(checked), RUNNER).to_canonical();
        let mut intent = Intent { evidence: vec![Digest::of(&file)], ..world.intent(digest) };
        let note = redlatch_types::records::IntentNote::OldTests { check: "unit".parse().unwrap(), statement: tests };
        intent.set_notes(vec![note], rules.feature_level);
        let shown = of_receipts(&intent, intent.payload.land().unwrap(), &rules, &[file]);
        assert!(
            ["test_adds", "changes `equal` in line 13"]
                .iter()
                .all(|it| crate::html::to_text(&shown.concerns[0]).contains(it))
        );
        assert!(shown.checks.unwrap().into_string().contains(&log.to_string()));
    }
}
