//! Records evidence in the journal, and asks the runners for the measurements that an action needs.
//!
//! Under an evidence rule, some actions need proof of a track record, for example the promotion of an agent.
//! Runners count a subject's cases and errors for certain actions and resources. Two runners must agree on the result.

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::evidence::MeasurementRequest;
use redlatch_proto::v1;
use redlatch_types::limits::DAY_MS;
use redlatch_types::records::{ActionPayload, Cohort, EvidenceAct, EvidenceRequirements, GrantPayload, Text};
use redlatch_types::{Canonical, Refusal};

use crate::client::request::RequestIdentity;
use crate::failure::refused;
use crate::in_force::{InForce, decode_all, unreadable};
use crate::{Client, Failure};

const COMMAND_TTL_MS: u64 = 10 * 60 * 1_000;
/// How long the runners may take to measure, as a multiple of the client's deadline.
const MEASURE_DEADLINES: u32 = 4;
const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Client {
    /// Signs an act as this client, and waits until the journal has recorded it.
    ///
    /// # Errors
    /// [`Failure`] with the journal's refusal, or if no node answers.
    pub async fn record_evidence(&self, act: &EvidenceAct) -> Result<(), Failure> {
        let (signer, _) = self.signer().await?;
        let request = RequestIdentity::unrepeatable();
        let command = |stamp: &_| signer.evidence(stamp, &request, act);
        let submitted = self.submit_stamped(&signer, &request, COMMAND_TTL_MS, command);
        submitted.await?.accepted().map(drop).map_err(refused)
    }

    /// Makes sure that the journal has the evidence for an action. Call it only under an evidence rule, or for a
    /// release. `by_persons` says whether persons would decide the action.
    ///
    /// Asks the runners to measure, unless the existing measurements are good enough and stay valid for one more day,
    /// so that persons have time to decide.
    ///
    /// # Errors
    /// [`Failure`] that says what is missing, or that the runners disagree or do not answer.
    pub async fn measure_for(&self, payload: &ActionPayload, by_persons: bool) -> Result<(), Failure> {
        let request = v1::EvidenceRequest { payload: Some(payload.to_canonical()), by_persons, ..Default::default() };
        let response = self.nodes.evidence(request.clone(), self.left()).await?;
        let is_about_cases = response.refusal.is_empty() || response.refusal == Refusal::NotMeasured.code();
        // Measuring cannot help if the action uses no measurement, or if it is refused for another reason.
        if response.cohorts.is_empty() || !is_about_cases {
            return check_complete(&response, &[], payload);
        }
        let now = self.signed_status().await?.record().state_time;
        let needed_until = now.max(payload.activates_at()).saturating_add(DAY_MS);
        let stay_valid = |measurings: &[MeasurementRequest]| {
            measurings.iter().flat_map(|it| &it.agreed).all(|it| it.expires_at > needed_until)
        };
        if response.missing.is_empty() && stay_valid(&decode_all(&response.measurings).map_err(unreadable)?) {
            return Ok(());
        }
        let rules = self.in_force().await?;
        if let Some(lack) = rules.evidence_rule().and_then(|it| lack_of_runners(&rules, it)) {
            return Err(refused(Refusal::NotMeasured).hint(lack));
        }
        for cohort in decode_all::<Cohort>(&response.cohorts).map_err(unreadable)? {
            self.reporter().notice(format!("two runners measure {}", cohort.subject_id));
            self.record_evidence(&EvidenceAct::Request(cohort)).await?;
            self.restart_deadline();
        }
        let until = Monotonic::now().plus(self.deadline() * MEASURE_DEADLINES);
        loop {
            world::sleep(POLL_INTERVAL).await;
            let response = self.nodes.evidence(request.clone(), self.deadline()).await?;
            let measurings: Vec<MeasurementRequest> = decode_all(&response.measurings).map_err(unreadable)?;
            match measurings.iter().find(|it| it.is_open()) {
                None => return check_complete(&response, &measurings, payload),
                // A request is still open, but the agreed measurements are already enough.
                Some(_) if response.missing.is_empty() && stay_valid(&measurings) => return Ok(()),
                Some(open) if Monotonic::now() >= until => return Err(unanswered(open, &rules)),
                Some(_) => {}
            }
        }
    }
}

/// Returns a hint if no measurement can succeed, because the rule's runners belong to fewer than two persons.
pub(crate) fn lack_of_runners(rules: &InForce, rule: &EvidenceRequirements) -> Option<String> {
    let listed =
        rules.subjects.iter().filter(|runner| rule.runners.contains(&runner.subject_id) && runner.revoked_at.is_none());
    let persons = BTreeSet::from_iter(listed.map(|it| it.person())).len();
    (persons < 2).then(|| format!("a measurement needs two runners of different persons, and the rule has {persons}: admit one, then run redlatch propose evidence again"))
}

/// Succeeds if the action lacks no evidence, and otherwise returns the refusal with a fitting hint. `closed` has the
/// finished measurements that the caller has waited for.
fn check_complete(
    response: &v1::EvidenceResponse,
    closed: &[MeasurementRequest],
    payload: &ActionPayload,
) -> Result<(), Failure> {
    if response.missing.is_empty() {
        return Ok(());
    }
    let refusal = response.refusal.parse().unwrap_or(Refusal::NotMeasured);
    let is_restoration = matches!(payload, ActionPayload::GrantChange(it) if matches!(**it, GrantPayload::Restore(_)));
    let hint = if closed.iter().any(|it| it.agreed.is_none()) {
        "the runners disagree: redlatch autonomy names the one whose numbers are false"
    } else if refusal == Refusal::NotProven && matches!(payload, ActionPayload::ModeActivate(_)) {
        "docs/guides/autonomy.md says what a mode needs"
    } else if is_restoration {
        "restore only the other grants, or add --tier A2, which needs no cases; redlatch autonomy shows the numbers"
    } else if payload.class().is_external() {
        refusal.hint()
    } else {
        "redlatch autonomy shows the numbers; a case is a landing that persons decide, as with redlatch land --ask"
    };
    Err(Failure::of_refusal(refusal, format!("refused: {}: {}", refusal.code(), Text::lossy(&response.missing)))
        .hint(hint))
}

/// The failure for a request that is still open after the time limit. Names the runners that have not answered.
fn unanswered(open: &MeasurementRequest, rules: &InForce) -> Failure {
    let listed = rules.evidence_rule().into_iter().flat_map(|it| &it.runners);
    let silent = listed.filter(|runner| open.reports.iter().all(|(it, _)| it != *runner));
    let silent = Vec::from_iter(silent.map(|it| it.as_str())).join(", ");
    Failure::new(ExitCode::Unavailable, format!("unavailable: no measurement of {} from {silent}", open.cohort.subject_id)).hint(
        "two listed runners must run outside any stop, belong to other persons than the subject, and reach a sentinel with \
         the signal autonomy/errors: see their /readyz. A higher --deadline waits longer",
    )
}
