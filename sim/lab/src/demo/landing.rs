//! The landings of the demo. Each commit is checked, frozen, decided and committed, and then its branch moves.
//!
//! This file has two scenes: the first landing, and a landing during which the leader dies. The other scenes use
//! `DemoLanding` too. It starts `redlatch land`, and prints each step as its leaf appears in the journal.

use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::git::ObjectId;
use redlatch_proto::v1::ProgressVote;
use redlatch_terminal::output;
use redlatch_types::event::{AuthorizationRecord, Event};
use redlatch_types::records::{
    GateVerdict, Intent, OutcomeKind, PositiveTransaction, QueueChange, QuorumDecision, SentinelVerdict, VerdictKind,
    VerifierVote, VoteVerdict,
};
use redlatch_types::{Envelope, IntentDigest, MarkerNumber, TransactionId};

use super::cluster::{DemoCluster, LeaderInTerm, STRICT_BYTES};
use super::evidence;
use super::journal::{DemoJournal, EventAt, read_all_leaves};
use super::repository::{BRANCH, DemoRepository, text};
use super::timeline::{expect, print_command, print_detail, print_leaf, print_passed, print_scene, short};
use super::tool::{CommandOutput, RunningCommand};

/// Timeout for a whole landing.
const LANDING_TIMEOUT: Duration = Duration::from_secs(120);
/// How long to wait for a leaf before checking whether the `land` process has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Timeout for the coordinator to show a verifier's findings.
const FINDINGS_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of verifiers.
const VOTERS: usize = 4;
/// Number of approvals that a decision needs.
const APPROVALS: usize = 3;

/// A running landing, with everything read about it so far.
pub(super) struct DemoLanding {
    commit: ObjectId,
    journal: DemoJournal,
    /// The `redlatch land` process, or `None` after [`DemoLanding::kill`].
    running: Option<RunningCommand>,
    /// Whether a runner has reported a passed check.
    is_checked: bool,
    /// The content of the intent, once its freeze was read.
    frozen: Option<Intent>,
    /// The digest of that intent.
    intent: Option<IntentDigest>,
    transaction: Option<TransactionId>,
    marker: Option<MarkerAt>,
    outcome: Option<OutcomeAt>,
}

#[derive(Clone, Copy)]
struct MarkerAt {
    at: u64,
    number: MarkerNumber,
}

#[derive(Clone, Copy)]
struct OutcomeAt {
    at: u64,
    kind: OutcomeKind,
}

pub(super) struct DemoLandingResult {
    intent: IntentDigest,
    marker: MarkerAt,
}

/// A point up to which a landing is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LandingMilestone {
    /// The intent is frozen.
    Frozen,
    /// The transaction is prepared.
    Prepared,
    /// The commit marker is written.
    Committed,
    /// The gate has reported the effect.
    Reported,
}

/// Shows that a plain push is refused, that the same commit lands after a decision, and that its receipt is valid.
/// `dissents` is the number of verifiers that must reject the commit because of their stricter size limit.
pub(super) async fn land_first_commit(
    cluster: &DemoCluster,
    repository: &DemoRepository,
    dissents: u8,
) -> Result<(), Failure> {
    print_scene("a plain git push is refused, because no committed intent allows it")?;
    let tip = repository.tip()?;
    let content = "A change that is larger than one verifier likes.\n".repeat(5);
    let commit = repository.commit("CHANGES", &content)?;
    let push = repository.push(&commit, None)?;
    print_detail("gate", &push.gate_answer)?;
    push.expect_refused()?;
    repository.expect_tip(tip.as_ref())?;
    print_passed("the branch did not move")?;

    print_scene("the same commit lands after a runner's check, GREEN from the sentinel and 3 of 4 approvals")?;
    let mut landing = DemoLanding::start(cluster, repository, &commit, cluster.size().await?).await?;
    landing.read_until(cluster, LandingMilestone::Reported).await?;
    let DemoLandingResult { intent, marker: MarkerAt { at, number: marker } } = landing.expect_complete().await?;
    expect_dissents(cluster, intent, dissents.into()).await?;
    repository.expect_tip(Some(&commit))?;
    print_passed(&format!("push accepted: {BRANCH} is at {}", short(&commit)))?;

    print_scene("the receipt of the commit is verified offline, with two files")?;
    evidence::verify(cluster, "commit", at, "committed").await?;
    print_passed(&format!("the receipt proves commit marker {marker}; the altered receipt is refused"))
}

/// Kills the leader during a landing, after PREPARE. Every journal must still have exactly one marker.
pub(super) async fn land_while_leader_dies(
    cluster: &mut DemoCluster,
    repository: &DemoRepository,
) -> Result<(), Failure> {
    print_scene("the leader is killed during a landing, right after PREPARE")?;
    let commit = repository.commit("SECOND.md", "small\n")?;
    let LeaderInTerm { name: leader, term } = cluster.leader().await?;
    let from = cluster.size().await?;
    let mut landing = DemoLanding::start(cluster, repository, &commit, from).await?;
    landing.journal = DemoJournal::new(cluster.node(&leader)?, from);
    landing.read_until(cluster, LandingMilestone::Prepared).await?;
    cluster.kill_leader(&leader, term).await?;
    // The journal was read from the killed leader. Continue at the same position with the other nodes.
    let next_position = landing.journal.position();
    landing.journal = DemoJournal::new(cluster.client()?.another_connection()?, next_position);
    landing.read_until(cluster, LandingMilestone::Reported).await?;
    let reported_at = landing.outcome.map_or(0, |outcome| outcome.at);
    let intent = landing.expect_complete().await?.intent;
    cluster.expect_leader_after(term).await?;
    repository.expect_tip(Some(&commit))?;
    cluster.restart(&leader).await?;
    cluster.wait_for_leaves(reported_at.saturating_add(1)).await?;
    expect_one_marker(cluster, intent).await
}

/// Reads the whole journal of each node, and expects exactly one marker for the intent, at the same position.
pub(super) async fn expect_one_marker(cluster: &DemoCluster, intent: IntentDigest) -> Result<(), Failure> {
    let mut journals = Vec::new();
    for name in cluster.nodes()? {
        let leaves = read_all_leaves(&cluster.node(&name)?).await?;
        let is_marker_of_intent =
            |event: &Event| matches!(event, Event::Committed { marker } if marker.intent_digest == intent);
        let markers: Vec<usize> = (0..leaves.len()).filter(|at| is_marker_of_intent(&leaves[*at].event)).collect();
        let actual = format!("{} leaves; commit marker of this intent at {markers:?}", leaves.len());
        print_detail(&name, &actual)?;
        expect(markers.len() == 1, format!("one marker on {name}"), &actual)?;
        journals.push((name, leaves));
    }
    let shortest = journals.iter().map(|(_, leaves)| leaves.len()).min();
    let common = shortest.unwrap_or(0);
    let equal =
        journals.windows(2).all(|pair| matches!(pair, [(_, one), (_, other)] if one[..common] == other[..common]));
    expect(equal, format!("the same first {common} leaves on every node"), "different ones")?;
    print_passed(&format!("exactly one marker, in every node's journal; their first {common} leaves are identical"))
}

/// Prints and starts `redlatch land` for a commit of the work tree.
pub(super) fn type_land(
    cluster: &DemoCluster,
    repository: &DemoRepository,
    commit: &ObjectId,
    options: &[&str],
) -> Result<RunningCommand, Failure> {
    let id = commit.to_string();
    let land = ["land", "--source", text(repository.work())?, "--commit", &id];
    cluster.type_command(&[&land[..], options].concat())
}

/// Prints what precedes an intent: a new request in the landing queue, or the result of a check. Ignores other events.
pub(super) fn print_request_or_check(at: u64, event: &Event) -> Result<(), Failure> {
    match event {
        Event::Queue { record: queued, .. } if matches!(queued.change, QueueChange::Requested(_)) => {
            print_leaf(at, "QUEUE", &format!("request {} joins the landing queue", short(queued.request_id)))
        }
        Event::CheckReported { runner, receipt, .. } => {
            let verdict = &receipt.verdict_and_findings.verdict;
            print_leaf(at, "CHECK", &format!("{} {verdict} on {runner}", receipt.command))
        }
        _ => Ok(()),
    }
}

impl DemoLanding {
    /// Starts `redlatch land`, and reads the journal from position `from` on.
    pub(super) async fn start(
        cluster: &DemoCluster,
        repository: &DemoRepository,
        commit: &ObjectId,
        from: u64,
    ) -> Result<DemoLanding, Failure> {
        DemoLanding::start_with(cluster, repository, commit, from, &[]).await
    }

    /// Like [`DemoLanding::start`], with more options for `redlatch land`.
    pub(super) async fn start_with(
        cluster: &DemoCluster,
        repository: &DemoRepository,
        commit: &ObjectId,
        from: u64,
        options: &[&str],
    ) -> Result<DemoLanding, Failure> {
        Ok(DemoLanding {
            commit: commit.clone(),
            journal: DemoJournal::new(cluster.client()?.another_connection()?, from),
            running: Some(type_land(cluster, repository, commit, options)?),
            is_checked: false,
            frozen: None,
            intent: None,
            transaction: None,
            marker: None,
            outcome: None,
        })
    }

    /// The intent of this landing.
    ///
    /// # Errors
    /// [`Failure`] if its freeze was not read yet.
    pub(super) fn intent(&self) -> Result<IntentDigest, Failure> {
        self.intent.ok_or_else(|| missing_in_journal("the freeze of the intent"))
    }

    /// The content of this landing's intent. Fails if its freeze was not read yet.
    pub(super) fn frozen(&self) -> Result<&Intent, Failure> {
        self.frozen.as_ref().ok_or_else(|| missing_in_journal("the freeze of the intent"))
    }

    /// Kills the `redlatch land` process. The nodes continue with the landing.
    ///
    /// # Errors
    /// [`Failure`] if the process has already ended.
    pub(super) async fn kill(&mut self) -> Result<(), Failure> {
        print_command("kill -9 redlatch land")?;
        let running = self.running.take().ok_or_else(was_killed)?;
        let finished = running.kill().await?;
        expect(finished.code.is_none(), "the client to end by a signal", finished.error())
    }

    /// Waits for the end of the `redlatch land` process.
    ///
    /// # Errors
    /// [`Failure`] if the process was killed.
    pub(super) async fn end(self) -> Result<CommandOutput, Failure> {
        self.running.ok_or_else(was_killed)?.end().await
    }

    /// Reads and prints the leaves of this landing up to a milestone.
    ///
    /// # Errors
    /// [`Failure`] if the landing ends before this milestone or takes too long.
    pub(super) async fn read_until(
        &mut self,
        cluster: &DemoCluster,
        milestone: LandingMilestone,
    ) -> Result<(), Failure> {
        let until = Monotonic::now().plus(LANDING_TIMEOUT);
        loop {
            let has_ended = self.running.as_ref().is_some_and(RunningCommand::has_ended);
            if let Some(EventAt { at, event }) = self.journal.next(POLL_INTERVAL).await? {
                if self.read_event(cluster, at, &event).await? == Some(milestone) {
                    return Ok(());
                }
            } else if has_ended
                && self.journal.position() >= cluster.size().await?
                && let Some(running) = self.running.take()
            {
                // `land` has ended and all leaves are read, so `land` gave up before this milestone.
                running.end().await?.expect_exit_code(0)?;
                return Err(missing_in_journal("the next step of the landing"));
            } else if Monotonic::now() >= until {
                return Err(missing_in_journal("the next step of the landing"));
            }
        }
    }

    /// Prints and records an event of this landing. Returns the milestone that the event reaches, if there is one.
    async fn read_event(
        &mut self,
        cluster: &DemoCluster,
        at: u64,
        event: &Event,
    ) -> Result<Option<LandingMilestone>, Failure> {
        print_request_or_check(at, event)?;
        match event {
            Event::CheckReported { receipt, .. } => {
                self.is_checked = receipt.verdict_and_findings.verdict == GateVerdict::Passed;
            }
            Event::Frozen { digest, intent, .. } => {
                let landing = intent.payload.land();
                if let Some(land) = landing.filter(|it| it.new.0 == self.commit.bytes()) {
                    expect(self.is_checked, "a passed check before the freeze", "none")?;
                    self.frozen = Some(Intent::clone(intent));
                    self.intent = Some(*digest);
                    let new = short(&self.commit);
                    let reference = &land.resource.reference;
                    let line = format!("intent {}: move {reference} to {new}", short(digest));
                    print_leaf(at, "FROZEN", &line)?;
                    return Ok(Some(LandingMilestone::Frozen));
                }
            }
            Event::Authorized { authorization: body } if self.is_about(&body.decision.binding.intent_digest) => {
                let id = PositiveTransaction::id_of(&body.capability_id);
                self.transaction = Some(id);
                verify_and_print_decision(cluster, at, body).await?;
            }
            Event::Prepared { transaction_id: id, .. } if Some(*id) == self.transaction => {
                print_leaf(at, "PREPARE", &format!("transaction {}; the branch has not moved yet", short(id)))?;
                return Ok(Some(LandingMilestone::Prepared));
            }
            Event::Committed { marker } if self.is_about(&marker.intent_digest) => {
                self.marker = Some(MarkerAt { at, number: marker.marker });
                let time = output::time(marker.committed_at);
                print_leaf(at, "COMMIT", &format!("marker {}, at {time}", marker.marker))?;
                return Ok(Some(LandingMilestone::Committed));
            }
            Event::EffectClaimed { transaction_id: id, .. } if Some(*id) == self.transaction => {
                print_leaf(at, "CLAIM", "the git gate is about to move the branch")?;
            }
            Event::EffectReported { transaction_id: id, outcome, .. } if Some(*id) == self.transaction => {
                self.outcome = Some(OutcomeAt { at, kind: *outcome });
                print_leaf(at, "EFFECT", &format!("{outcome}: the branch moved"))?;
                return Ok(Some(LandingMilestone::Reported));
            }
            _ => {}
        }
        Ok(None)
    }

    fn is_about(&self, intent: &IntentDigest) -> bool {
        self.intent.as_ref() == Some(intent)
    }

    /// Expects a complete landing: exit code 0, a marker, and an effect that is done.
    ///
    /// # Errors
    /// [`Failure`] if anything is missing.
    pub(super) async fn expect_complete(self) -> Result<DemoLandingResult, Failure> {
        let intent = self.intent()?;
        let marker = self.marker.ok_or_else(|| missing_in_journal("the marker"))?;
        let is_done = matches!(self.outcome, Some(OutcomeAt { kind: OutcomeKind::Done, .. }));
        let actual = self.outcome.map_or("none".to_owned(), |it| it.kind.to_string());
        expect(is_done, "the effect to be done", actual)?;
        self.end().await?.expect_exit_code(0)?;
        Ok(DemoLandingResult { intent, marker })
    }
}

fn was_killed() -> Failure {
    Failure::new(ExitCode::Error, "the redlatch land process was killed")
}

/// The failure for an expected event that is not in the journal.
pub(super) fn missing_in_journal(what: &str) -> Failure {
    let text = format!("expected {what} in the journal; saw none");
    Failure::new(ExitCode::Error, text)
}

/// Prints a decision: the GREEN, the votes with their findings, and the group signature. Verifies each signature.
async fn verify_and_print_decision(cluster: &DemoCluster, at: u64, body: &AuthorizationRecord) -> Result<(), Failure> {
    let intent = body.decision.binding.intent_digest;
    let roster = &cluster.client()?.genesis.roster;
    print_leaf(at, "AUTHORIZED", "one decision and one single-use permission, based on:")?;
    let green = body.green.open::<SentinelVerdict>().map_err(invalid_signature)?;
    let by_sentinel = *green.key() == roster.sentinel.key;
    let verdict = green.record();
    let is_green = by_sentinel && verdict.verdict == VerdictKind::Green && verdict.intent_digest == intent;
    expect(is_green, "a GREEN for this intent, signed by the sentinel", verdict.verdict)?;
    print_detail("GREEN", &format!("signed by the sentinel, valid until {}", output::time(verdict.expires_at)))?;
    for vote in body.votes() {
        print_vote(cluster, vote).await?;
    }
    let basis = body
        .quorum()
        .ok_or_else(|| Failure::new(ExitCode::Error, "expected a decision by the four verifiers; saw another kind"))?;
    let group = basis.decision.open::<QuorumDecision>();
    let group = group.map_err(invalid_signature)?;
    let key = cluster.group_key()?;
    expect(*group.key() == key, "a signature with the quorum's key", short(group.key()))?;
    let votes = &group.record().signed_votes_dissents;
    let approvals = votes.iter().filter(|it| it.verdict == VoteVerdict::Approve);
    let approvals = approvals.count();
    let total = votes.len();
    expect(approvals >= APPROVALS, "three approvals or more", approvals)?;
    expect(total == VOTERS, "four votes", total)?;
    // Three verifiers sign, even if all four approve.
    let signers = group.record().signers.len();
    let line = format!("{signers} of {total}, verified with group key {}", short(key));
    print_detail("GROUP SIGNATURE", &line)
}

fn invalid_signature(error: impl std::fmt::Display) -> Failure {
    let text = format!("expected a valid signature; saw {error}");
    Failure::new(ExitCode::Error, text)
}

/// Prints one vote. For a rejection, also prints the findings, after checking them against the digest in the vote.
async fn print_vote(cluster: &DemoCluster, envelope: &Envelope) -> Result<(), Failure> {
    let signed = envelope.open::<VerifierVote>().map_err(invalid_signature)?;
    let vote = signed.record();
    let seats = &cluster.client()?.genesis.roster.verifiers;
    let seat = seats.iter().find(|it| it.verifier_id == vote.verifier_id);
    let domain = seat.filter(|it| it.vote_key == *signed.key()).map(|it| it.failure_domain.to_string());
    let id = vote.verifier_id.as_str();
    expect(domain.is_some(), format!("a vote signed with the key of {id}"), short(signed.key()))?;
    let domain = domain.unwrap_or_default();
    print_detail("vote", &format!("{id} {:<8} {domain}", vote.verdict.to_string()))?;
    if vote.verdict != VoteVerdict::Approve {
        let found = findings(cluster, vote.intent_digest, id).await?;
        let same = found.findings_digest == vote.findings_digest.0;
        expect(same, "the findings that the vote signs", "different ones")?;
        print_findings(&found)?;
    }
    Ok(())
}

/// Prints the findings that support a verifier's verdict.
pub(super) fn print_findings(vote: &ProgressVote) -> Result<(), Failure> {
    let supporting = vote.findings.iter().filter(|it| it.verdict == vote.verdict);
    for finding in supporting {
        for sentence in &finding.sentences {
            print_detail("finding", &format!("{} {}: {sentence}", vote.verifier, finding.evaluator))?;
        }
    }
    Ok(())
}

/// Polls the coordinator until it shows the vote of `verifier` with its findings, and returns that vote.
pub(super) async fn findings(
    cluster: &DemoCluster,
    intent: IntentDigest,
    verifier: &str,
) -> Result<ProgressVote, Failure> {
    let until = Monotonic::now().plus(FINDINGS_TIMEOUT);
    loop {
        let client = cluster.client()?;
        let progress = client.nodes.progress(intent, client.left()).await?;
        let mut votes = progress.votes.into_iter();
        let vote = votes.find(|vote| vote.verifier == verifier && !vote.findings.is_empty());
        if let Some(vote) = vote {
            return Ok(vote);
        }
        let late = Monotonic::now() >= until;
        expect(!late, format!("the findings of {verifier}"), "none")?;
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Expects the given number of rejections, each because of the stricter size limit. The verifiers with the highest
/// numbers have that limit.
async fn expect_dissents(cluster: &DemoCluster, intent: IntentDigest, rejections: usize) -> Result<(), Failure> {
    for verifier in (1..=VOTERS).rev().take(rejections) {
        let vote = findings(cluster, intent, &format!("v{verifier}")).await?;
        expect_too_large(&vote)?;
    }
    if rejections > 0 {
        print_passed("the rejecting vote and its finding are on record; three approvals were enough")?;
    }
    Ok(())
}

/// Expects that a vote rejects because of the stricter size limit.
pub(super) fn expect_too_large(vote: &ProgressVote) -> Result<(), Failure> {
    let rule = format!("at most {STRICT_BYTES} are allowed");
    let mut sentences = vote.findings.iter().flat_map(|it| &it.sentences);
    let by_rule = vote.verdict == VoteVerdict::Reject.to_string() && sentences.any(|sentence| sentence.contains(&rule));
    let found: Vec<&str> = vote.findings.iter().flat_map(|it| &it.sentences).map(String::as_str).collect();
    let actual = format!("{}: {}", vote.verdict, found.join("; "));
    expect(by_rule, format!("{} to reject: {rule}", vote.verifier), actual)
}
