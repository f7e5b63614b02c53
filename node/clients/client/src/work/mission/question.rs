//! What a person reads before an answer about a mission, and the answer that they sign. The terminal and the console
//! both use this module.
//!
//! ```text
//!   MissionFacts ─┬─▶ QuestionText ─▶ terminal, or page of the console
//!                 └─▶ unsigned answer ─▶ authenticator in a file, or passkey ─▶ journal
//! ```
//!
//! A mission asks a person to confirm its brief, to judge a claim, or to decide whether stalled work goes on.

use redlatch_journal::summary::manifest_lines;
use redlatch_types::command::RawCommand;
use redlatch_types::records::{
    Contract, LongText, MissionAnswer, MissionBasis, MissionDecision, MissionScope, ProofMethod, StallCause, StepPhase,
    Text,
};
use redlatch_types::time::rfc3339;
use redlatch_types::{Digest, Refusal};

use super::facts::MissionFacts;
use super::hints::{self, join};
use super::{closing, runs, show, submit_once};
use crate::client::Client;
use crate::failure::{Failure, refused};

// Names of the rows that can change while the question stays the same.
const LAST_EVENT: &str = "last event";
const SPENT: &str = "spent";
const UNCLEANED_HOSTS: &str = "check the hosts of";
const EARLIER_FINDINGS: &str = "earlier findings";
const OPEN_CLEANUP: &str = "pending cleanup";

/// What a person reads about a mission.
pub struct QuestionText {
    /// Names and values from the journal.
    pub facts: Vec<(&'static str, String)>,
    /// Names and texts that the agent wrote.
    pub texts: Vec<(String, String)>,
    /// Who may have written `texts`: the agent of the brief, or also the current agent if the work has been handed
    /// over.
    pub authors: String,
}

impl QuestionText {
    /// Begins with the mission, its last event and its goal.
    pub fn new(mission: &MissionFacts) -> QuestionText {
        let first = &mission.brief.agent;
        let present = &mission.state.agent;
        QuestionText {
            authors: if first == present { first.to_string() } else { format!("{first} or {present}") },
            facts: vec![
                ("mission", mission.number.id().to_string()),
                (LAST_EVENT, mission.state.event_number.to_string()),
            ],
            texts: vec![("goal".to_owned(), mission.brief.goal.to_string())],
        }
    }

    /// Adds the scope and the readiness record.
    ///
    /// # Errors
    /// [`Failure`] if a text does not have the digest in the state.
    pub fn push_scope(&mut self, mission: &MissionFacts) -> Result<(), Failure> {
        let brief = &mission.brief;
        self.facts.extend([
            ("agent", mission.state.agent.to_string()),
            ("budget", mission.state.budget.to_string()),
            ("places", join(&brief.places)),
        ]);
        if mission.state.no_reset.is_some() {
            self.facts.push(("reset", MissionScope::NO_RESET.to_owned()));
        }
        if !mission.state.awaited_workers().is_empty() {
            self.facts.push(("not proven ready", join(&mission.state.awaited_workers())));
        }
        if !brief.contacts.is_empty() {
            self.facts.push(("contacts", join(&brief.contacts)));
        }
        if let Some(replaced) = brief.supersedes {
            self.facts.push(("replaces", replaced.id().to_string()));
        }
        for (index, step) in brief.steps.iter().enumerate() {
            let name = format!("step {}", index + 1);
            self.push_contract(&name, step);
            // The person's signature covers the proofs of the readiness steps, so show them. Other steps are proven
            // later.
            if step.phase == StepPhase::Readiness
                && let Some(found) = mission.describe_proof(index)?
            {
                self.push_text(&format!("{name}, found"), found);
            }
        }
        for (name, value) in brief.manifest().into_iter().flat_map(manifest_lines) {
            self.push_text(name.trim(), value);
        }
        let Some(readiness) = mission.readiness()? else {
            return Ok(());
        };
        self.push_text("must open before", rfc3339(readiness.expires_at));
        self.push_text("expected cost", readiness.cost.to_string());
        for (name, values) in [
            ("tools", &readiness.tools),
            ("access", &readiness.access),
            ("fallbacks", &readiness.fallbacks),
            ("you consent to", &readiness.consents),
        ] {
            if !values.is_empty() {
                self.push_text(name, join(values));
            }
        }
        Ok(())
    }

    /// Adds the contract of the current position, and what the agent says about it.
    ///
    /// # Errors
    /// [`Failure`] if the text does not have the digest in the state.
    pub fn push_current(&mut self, mission: &MissionFacts) -> Result<(), Failure> {
        let branch = current_branch(mission).and_then(|it| mission.state.branches.get(&it));
        if let Some(branch) = branch {
            let text = format!("{} ({}, {})", branch.number, branch.kind, branch.cause);
            self.facts.push(("branch", text));
            if branch.amount > 0 {
                let amount = branch.amount.to_string();
                self.facts.push(("adds to the budget", amount));
            }
        }
        match (mission.contract()?, runs::stall(&mission.state)) {
            (Some(contract), _) => self.push_contract("question", &contract),
            (None, Some(stall)) => self.push_stall(mission, stall),
            (None, None) => {
                let text = "a stop has undone a landing of this mission; may the work go on?";
                self.push_text("question", text.to_owned());
            }
        }
        self.push_findings(mission);
        // Show the claim's note only if the person's signature covers it, that is, if the claim's value is its digest.
        let is_signed = |note: &LongText, value: Digest| Digest::of(note.as_str().as_bytes()) == value;
        let claim = mission.claim();
        if let Some(claim) = claim.filter(|claim| is_signed(&claim.note, claim.value)) {
            self.push_text("agent's note", claim.note.to_string());
        }
        Ok(())
    }

    /// Adds why the last attempts or tries have failed.
    pub(super) fn push_findings(&mut self, mission: &MissionFacts) {
        if runs::has_earlier_findings(&mission.state) {
            let text = format!("not shown here: see redlatch mission show {}", mission.number.id());
            self.push_text(EARLIER_FINDINGS, text);
        }
        for event in mission.findings() {
            let author = match &event.basis {
                MissionBasis::Command(origin) => origin.subject_id.as_str(),
                MissionBasis::Answer(_) => "a founder",
                MissionBasis::Evidence(_) => "a runner",
                MissionBasis::Journal => "the journal",
            };
            self.push_text(&format!("{} by {author}, note", event.change.word()), show::event_note(event));
        }
    }

    /// Adds the pending cleanup.
    pub fn push_cleanup(&mut self, mission: &MissionFacts) {
        self.facts
            .extend(mission.state.open_cleanup().map(|cleanup| (OPEN_CLEANUP, closing::describe_cleanup(&cleanup))));
    }

    /// The text by which the console checks that the question has not changed between showing the page and signing. It
    /// leaves out the rows that a note or a program's report can change, because those events keep the question the
    /// same.
    pub fn binding_text(&self, mission: &MissionFacts) -> String {
        let mut facts = self.facts.clone();
        let mut texts = self.texts.clone();
        facts.retain(|(name, _)| ![LAST_EVENT, SPENT, UNCLEANED_HOSTS, OPEN_CLEANUP].contains(name));
        facts.push(("asked at", mission.state.question_event_number().to_string()));
        // Unless the mission waits for a judgement, leave out the findings too. Running programs keep adding findings,
        // and meanwhile a person can only end the mission or unblock a branch.
        if mission.summary.next != "judge" {
            // `push_findings` makes these names.
            let is_finding = |name: &str| name.contains(" by ") && name.ends_with(", note");
            texts.retain(|(name, _)| name != EARLIER_FINDINGS && !is_finding(name));
        }
        QuestionText { facts, texts, authors: String::new() }.to_text()
    }

    /// Adds why the journal has called a founder, and what each possible answer does.
    fn push_stall(&mut self, mission: &MissionFacts, stall: StallCause) {
        let runs::StallTexts { cause, after_yes } = runs::stall_texts(stall);
        let state = &mission.state;
        self.facts.push(("you are called because", cause.to_owned()));
        self.facts.push((SPENT, format!("{} of {}", state.spent, state.budget)));
        if let Some(amount) = runs::asked_amount(state) {
            let total = state.budget.saturating_add(amount);
            self.facts.push(("budget after a yes", format!("it grows by {amount}, to {total}")));
        }
        if stall == StallCause::Cleanup {
            self.facts.push((UNCLEANED_HOSTS, join(state.work.uncleaned.values())));
        }
        let waiver = if state.closing.is_some() { " --waive-cleanup" } else { "" };
        let close = format!("redlatch mission close {} --outcome failed{waiver} --reason TEXT", mission.number.id());
        self.facts.extend([
            ("if yes", after_yes.to_owned()),
            ("if no", runs::after_no(stall).to_owned()),
            ("if you close it", format!("{}: {close}", runs::AFTER_CLOSE)),
        ]);
        if let Some(step) = state.current_step().and_then(|it| mission.brief.steps.get(it)) {
            let task = step.task.as_ref().map_or(step.claim.as_str(), LongText::as_str);
            self.push_text("stalled work", task.to_owned());
        }
    }

    fn push_text(&mut self, name: &str, text: String) {
        self.texts.push((name.to_owned(), text));
    }

    fn push_contract(&mut self, name: &str, contract: &Contract) {
        let Contract { phase, claim, method, place, target, expected, verifiers, task, terms } = contract;
        self.push_text(&format!("{name}, {phase}"), claim.to_string());
        let method = if contract.channel().is_some() { "promotion" } else { method.word() };
        let proof = format!("{method} of {target} in {place} must give: {expected}");
        self.push_text(&format!("{name}, proof"), proof);
        if !verifiers.is_empty() {
            self.push_text(&format!("{name}, verified by"), join(verifiers));
        }
        if let Some(task) = task {
            let label = match (&terms.work, &terms.panel) {
                (Some(_), _) => "task for the work",
                (None, Some(_)) => "panel's question",
                (None, None) => "note",
            };
            self.push_text(&format!("{name}, {label}"), task.to_string());
        }
        // `runs::terms` has no access rows if `access` is empty. But then no service is limited, and the person must
        // read that too.
        let unlimited = super::access::rows(terms).filter(|_| terms.access.is_empty());
        for (term, value) in runs::terms(terms).into_iter().chain(unlimited) {
            self.push_text(&format!("{name}, {term}"), value);
        }
    }

    /// The texts that the agent wrote, as pairs of name and text. Callers show them in a frame, apart from the facts.
    pub fn free_texts(&self) -> Vec<(&str, &str)> {
        let texts = self.texts.iter();
        texts.map(|(name, text)| (name.as_str(), text.as_str())).collect()
    }

    /// Everything in one text, one line each. No value has a line break.
    pub fn to_text(&self) -> String {
        let facts = self.facts.iter().map(|(name, value)| (*name, value.as_str()));
        let all = facts.chain(self.free_texts());
        all.map(|(name, value)| format!("{name}: {value}\n")).collect()
    }
}

/// The branch in which the mission works now. `None` if it works on a step.
pub fn current_branch(mission: &MissionFacts) -> Option<u64> {
    mission.state.path.last()?.branch
}

/// How the terminal names a decision.
pub struct DecisionWords {
    /// In the prompt, such as `confirm`.
    pub verb: &'static str,
    /// In the report afterwards, such as `confirmed`.
    pub result: &'static str,
}

/// The words for a decision.
pub fn decision_words(decision: &MissionDecision) -> DecisionWords {
    let (verb, result) = match decision {
        MissionDecision::Confirm => ("confirm", "confirmed"),
        MissionDecision::Approve => ("approve", "approved"),
        MissionDecision::Decline => ("decline", "declined"),
        MissionDecision::Unblock { .. } => ("unblock", "unblocked"),
        MissionDecision::WaiveReadiness => ("waive", "waived"),
        MissionDecision::Close(outcome) => ("close", outcome.word()),
        MissionDecision::WaiveCleanup(outcome) => ("waive", outcome.word()),
    };
    DecisionWords { verb, result }
}

/// Whether the journal refuses the decision without a reason.
fn needs_reason(decision: &MissionDecision) -> bool {
    match decision {
        MissionDecision::Confirm | MissionDecision::Approve => false,
        MissionDecision::WaiveReadiness
        | MissionDecision::Decline
        | MissionDecision::Unblock { .. }
        | MissionDecision::Close(_)
        | MissionDecision::WaiveCleanup(_) => true,
    }
}

/// The answer to the mission's present question, still unsigned.
///
/// # Errors
/// [`Failure`] if there is no such question, or if the reason is missing.
pub fn unsigned_answer(
    mission: &MissionFacts,
    decision: MissionDecision,
    reason: Text,
) -> Result<MissionAnswer, Failure> {
    if needs_reason(&decision) && reason.as_str().trim().is_empty() {
        return Err(Failure::usage("the reason is missing: say why you decide so"));
    }
    let summary = &mission.summary;
    let state = &mission.state;
    let has_expired = summary.next == "ready" && summary.queue == 0 && state.readiness.is_some();
    // The refusal to report if it turns out below that the mission does not ask this question.
    let refusal = match decision {
        MissionDecision::Confirm if state.lacks_readiness() => Refusal::NotProven,
        MissionDecision::Confirm if has_expired => Refusal::Expired,
        _ => Refusal::WrongState,
    };
    let not_asked = || {
        let hint = hints::hint_for_state(refusal, summary, state);
        refused(refusal).hint(hint.unwrap_or_default())
    };
    if !is_asked(mission, &decision) {
        return Err(not_asked());
    }
    let question = mission.state.question(&decision);
    Ok(MissionAnswer::unsigned(
        mission.number,
        state.question_event_number(),
        question.ok_or_else(not_asked)?,
        decision,
        reason,
    ))
}

/// Whether the mission waits for such an answer. This is checked first, so that the person does not sign an answer that
/// the journal would refuse.
fn is_asked(mission: &MissionFacts, decision: &MissionDecision) -> bool {
    let state = &mission.state;
    let is_open = !state.path.is_empty();
    let contract = state.current_contract().filter(|_| state.awaited_panel().is_none());
    let is_judged = contract.is_some_and(|contract| contract.method == ProofMethod::Judgement);
    match decision {
        MissionDecision::Confirm => {
            !is_open && !matches!(mission.summary.next.as_str(), "ready" | "wait" | "prepare" | "unready")
        }
        MissionDecision::WaiveReadiness => !state.awaited_workers().is_empty(),
        MissionDecision::Approve => is_judged,
        MissionDecision::Decline => is_judged || !is_open,
        // Only the current branch can be unblocked, because the question's text describes only that branch.
        MissionDecision::Unblock { branch } => current_branch(mission) == Some(*branch),
        MissionDecision::Close(_) | MissionDecision::WaiveCleanup(_) => true,
    }
}

/// The word for what an answer has done. `mission` is from before the answer's event, `event_number`.
///
/// # Errors
/// [`Failure`] if no node has that event in time.
pub async fn result(
    client: &Client,
    mission: &MissionFacts,
    decision: &MissionDecision,
    event_number: u64,
) -> Result<&'static str, Failure> {
    // These answers may end the mission only after its cleanup, so only their event tells the result.
    let may_wait = match decision {
        MissionDecision::Close(_) => mission.state.open_cleanup().is_some(),
        MissionDecision::Approve => runs::stall(&mission.state) == Some(StallCause::GiveUp),
        _ => false,
    };
    if may_wait {
        return closing::result(client, mission.number, event_number).await;
    }
    Ok(decision_words(decision).result)
}

/// Submits a signed answer. Returns the number of its event.
///
/// # Errors
/// [`Failure`] if the journal refuses the answer, or if there is no reply in time.
pub async fn submit(client: &Client, answer: MissionAnswer) -> Result<u64, Failure> {
    let mission = answer.mission;
    let event_number = answer.event_number;
    let command = RawCommand::AnswerMission(Box::new(answer));
    submit_once(client, &command, mission, event_number).await
}

#[cfg(test)]
pub(super) mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use redlatch_base::exit::ExitCode;
    use redlatch_journal::mission::{Mission, MissionPosition, StoredReadiness};
    use redlatch_proto::v1;
    use redlatch_types::MissionNumber;
    use redlatch_types::records::{BranchKind, MissionBrief, MissionChange, MissionEventRecord, OpenBranch};

    use super::*;

    fn brief() -> MissionBrief {
        MissionBrief {
            goal: LongText::lossy("a parser"),
            steps: vec![Contract {
                phase: StepPhase::Acceptance,
                claim: Text::lossy("the goal is reached"),
                method: ProofMethod::Judgement,
                place: "demo".parse().expect("a name"),
                target: Text::lossy("the goal"),
                expected: Text::lossy("yes"),
                verifiers: Vec::new(),
                task: None,
                terms: Default::default(),
            }],
            agent: "agent".parse().expect("a name"),
            contacts: Vec::new(),
            budget: 0,
            places: vec!["demo".parse().expect("a name")],
            supersedes: None,
        }
    }

    /// A mission whose only step is a judgement. It waits for its confirmation, or for this judgement.
    pub(in crate::work::mission) fn mission(is_open: bool) -> MissionFacts {
        let brief = brief();
        let position = MissionPosition {
            branch: None,
            attempt: 1,
            tips: None,
            claim: None,
            landing: None,
            proof: None,
            failure: None,
        };
        let state = Mission {
            event_number: 2,
            scope: MissionScope {
                scope_digest: brief.digest(),
                steps: brief.steps.iter().map(Contract::summary).collect(),
                first_agent: brief.agent.clone(),
                contacts: Vec::new(),
                budget: 0,
                places: brief.places.clone(),
                supersedes: None,
            },
            agent: brief.agent.clone(),
            readiness: Some(StoredReadiness { digest: Digest::ZERO, expires_at: 1_000 }),
            confirmed_by: BTreeSet::new(),
            proofs: vec![None],
            path: is_open.then_some(position).into_iter().collect(),
            branches: BTreeMap::new(),
            last_branch: 0,
            provers: BTreeSet::new(),
            closing: None,
            asked_at: None,
            no_reset: None,
            ended_branches: Digest::ZERO,
            budget: 0,
            spent: 0,
            used: BTreeSet::new(),
            proposer: brief.agent.clone(),
            delivery: Default::default(),
            work: Default::default(),
        };
        MissionFacts {
            number: MissionNumber(7),
            summary: v1::LiveMission { mission: 7, ..v1::LiveMission::default() },
            state,
            brief,
            events: Vec::new(),
            received: None,
        }
    }

    #[test]
    fn a_no_needs_a_reason_and_a_yes_needs_none() {
        let answer = |decision, reason| {
            let answer = unsigned_answer(&mission(true), decision, Text::lossy(reason));
            answer.map(|it| it.decision).map_err(|it| it.code)
        };
        let yes = MissionDecision::Approve;
        let no = MissionDecision::Decline;
        assert_eq!(answer(yes.clone(), ""), Ok(yes));
        assert_eq!(answer(no.clone(), " "), Err(ExitCode::Usage));
        assert_eq!(answer(no.clone(), "a test is missing"), Ok(no));
    }

    #[test]
    fn a_note_changes_neither_the_answer_nor_its_binding_text() {
        let signed = |event_number, asked_at| {
            let mut mission = mission(true);
            (mission.state.event_number, mission.state.asked_at) = (event_number, asked_at);
            let answer = unsigned_answer(&mission, MissionDecision::Approve, Text::default()).expect("a question");
            (answer, QuestionText::new(&mission).binding_text(&mission))
        };
        assert_eq!(signed(2, None), signed(3, Some(2)));
        assert_ne!(signed(2, None).1, signed(3, None).1);
    }

    #[test]
    fn a_person_reads_that_nothing_will_be_reset_exactly_if_the_answer_signs_it() {
        let signed = |is_stated: bool| {
            let mut mission = mission(false);
            mission.state.no_reset = mission.state.scope.no_reset_statement().filter(|_| is_stated);
            let answer = unsigned_answer(&mission, MissionDecision::Confirm, Text::default()).expect("a question");
            mission.state.readiness = None;
            let mut question_text = QuestionText::new(&mission);
            question_text.push_scope(&mission).expect("a scope");
            (answer.question, question_text.binding_text(&mission))
        };
        let (question, text) = signed(true);
        assert!(text.contains("\nreset: nothing will be reset, because the brief has no reset step\n"), "{text}");
        let (earlier_question, earlier_text) = signed(false);
        assert!(!earlier_text.contains("reset"), "{earlier_text}");
        assert_ne!(question, earlier_question);
    }

    #[test]
    fn only_a_judgement_has_an_answer() {
        let mut mission = mission(true);
        mission.state.scope.steps[0].method = ProofMethod::Command;
        for decision in [MissionDecision::Confirm, MissionDecision::Approve, MissionDecision::Decline] {
            let answer = unsigned_answer(&mission, decision, Text::lossy("because"));
            let failure = answer.expect_err("no question");
            assert_eq!(failure.code, ExitCode::Refused);
            let hint = failure.hint.unwrap_or_default();
            assert!(hint.contains("m7 is at step 1"), "{hint}");
        }
    }

    #[test]
    fn a_person_is_not_asked_to_confirm_in_vain() {
        for (next, cause) in [("ready", "--renew m7"), ("wait", "waits for the slot")] {
            let mut mission = mission(false);
            mission.summary.next = next.to_owned();
            let answer = unsigned_answer(&mission, MissionDecision::Confirm, Text::default());
            let failure = answer.expect_err(next);
            assert!(failure.to_string().contains(cause), "{failure}");
        }
    }

    #[test]
    fn a_no_answers_the_same_question_as_a_yes() {
        let question = |is_open, decision| {
            let answer = unsigned_answer(&mission(is_open), decision, Text::lossy("because"));
            answer.map(|it| it.question).map_err(|it| it.code)
        };
        for (is_open, yes) in [(false, MissionDecision::Confirm), (true, MissionDecision::Approve)] {
            let no = question(is_open, MissionDecision::Decline);
            assert!(no.is_ok(), "{no:?}");
            assert_eq!(no, question(is_open, yes));
        }
    }

    #[test]
    fn a_person_reads_what_proves_the_readiness() {
        let mut mission = mission(false);
        mission.brief.steps[0].phase = StepPhase::Readiness;
        let scope = |mission: &MissionFacts| -> Result<String, ExitCode> {
            let mut question_text = QuestionText::new(mission);
            question_text.push_scope(mission).map_err(|it| it.code)?;
            Ok(question_text.to_text())
        };
        let mut answer =
            MissionAnswer::unsigned(mission.number, 2, Digest::ZERO, MissionDecision::Approve, Text::default());
        answer.assertion.counter = 7;
        mission.state.readiness = None;
        mission.state.proofs = vec![Some(answer.assertion.digest())];
        assert_eq!(scope(&mission), Err(ExitCode::Error), "no event has it");
        mission.events = vec![MissionEventRecord {
            mission: mission.number,
            event_number: 3,
            change: MissionChange::Proven { evidence: answer.assertion.digest() },
            basis: MissionBasis::Answer(Box::new(answer)),
        }];
        let text = scope(&mission).expect("it is proven");
        assert!(text.contains("step 1, found: yes, as a person signed"), "{text}");
    }

    /// Otherwise the person would read that a stop has undone a landing, and sign the answer to another question.
    #[test]
    fn a_branch_without_its_text_is_no_question() {
        let mut mission = mission(true);
        let mut contract_in = |kind| {
            let branch = OpenBranch {
                number: 1,
                kind,
                is_blocking: true,
                cause: "offer".parse().expect("a name"),
                contract: brief().steps[0].summary(),
                amount: 0,
            };
            mission.state.branches.insert(1, branch);
            mission.state.path[0].branch = Some(1);
            mission.contract().map_err(|it| it.code)
        };
        assert_eq!(contract_in(BranchKind::Consent), Err(ExitCode::Error));
        assert_eq!(contract_in(BranchKind::Undone), Ok(None));
    }
}
