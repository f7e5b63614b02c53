//! The gRPC clients with which a node calls the verifiers and the sentinel.
//!
//! The coordinator uses them for decisions, and the module `witnesses` for cosignatures. Regular probes test whether
//! each party is reachable, and fetch its report about itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use redlatch_ballot::messages::GroupKeyPackage;
use redlatch_base::Ignore;
use redlatch_base::transport::{Dialer, Link, ListenerKind, TransportError};
use redlatch_base::world::Monotonic;
use redlatch_base::{PeerIdentity, Role, client_type, party, world};
use redlatch_model::settings::PartyAddresses;
use redlatch_proto::v1;
use redlatch_proto::v1::sentinel_client::SentinelClient;
use redlatch_proto::v1::verifier_client::VerifierClient;
use redlatch_types::limits::EVALUATION_MS_MAX;
use redlatch_types::note::{Note, SignatureLine};
use redlatch_types::records::{EvaluatorFindings, Roster, SealLine, SealList, VerifierVote};
use redlatch_types::{Canonical, Digest, Envelope, Name, Refusal, VerifierId};

/// Time limit for a call that only reads.
const READ_DEADLINE: Duration = Duration::from_secs(2);
/// Time limit for a verifier's answer, if its evaluators need no more than usual.
const VOTER_DEADLINE: Duration = Duration::from_secs(40);
/// How long `party_reports` waits for the verifiers that it asks again.
const RECHECK_DEADLINE: Duration = Duration::from_millis(500);
/// How long the result of a probe is kept. A follower probes only during an outage, and must not report those old
/// results if it becomes the leader later.
const PROBE_AGE_MAX: Duration = Duration::from_secs(15);
/// The time that a verifier usually gives its evaluators.
const EVALUATION_USUAL: Duration = Duration::from_secs(20);
/// Time limit for the sentinel's verdict.
const SENTINEL_DEADLINE: Duration = Duration::from_secs(10);
/// Time limit for a witness to cosign one tree head. The witness writes the head to its disk first.
const WITNESS_DEADLINE: Duration = Duration::from_secs(2);

type VerifierConnection = client_type!(VerifierClient);
type SentinelConnection = client_type!(SentinelClient);

/// The result of a call to a verifier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum VerifierResponse {
    /// Canonical bytes of its answer.
    Answer(Vec<u8>),
    /// A refusal. `opened_sheet` is set if the verifier has already opened its vote for another sheet of seals.
    Refused { refusal: Refusal, opened_sheet: Option<Vec<u8>> },
    /// The verifier was not reached, or is not ready.
    Silent,
}

/// A witness's answer to a tree head.
#[derive(Debug)]
pub(crate) enum WitnessAnswer {
    /// The witness has cosigned the tree head.
    Cosigned(SignatureLine),
    /// The consistency proof must begin at this tree head, which the witness cosigned last. `None` means
    /// the empty tree.
    Last(Option<Note>),
    /// The consistency proof must begin at this size, because the witness has not cosigned any tree head
    /// since the journal was recovered.
    Begin(u64),
}

/// Whether a verifier can vote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum VerifierStatus {
    /// It can vote, and its share belongs to this public key package.
    Ready(GroupKeyPackage),
    /// It runs, but cannot vote yet.
    NotReady,
    /// It was not reached.
    Silent,
}

/// A request to a verifier in a ballot.
#[derive(Clone, Debug)]
pub(super) enum VerifierRequest {
    /// Evaluate the intent, and return the seal of the vote.
    Ballot(v1::BallotRequest),
    /// Open the vote: return what the seal hides.
    Open(v1::OpenRequest),
    /// Return a share of the quorum's signature.
    Sign(v1::SignRequest),
}

/// Clients for the verifiers and the sentinel. They connect when they are first used.
pub(crate) struct PartyClients {
    dialer: Dialer,
    /// The configured addresses of verifiers.
    configured: BTreeMap<String, String>,
    verifiers: Mutex<BTreeMap<VerifierId, VerifierLinks>>,
    /// The last package of the quorum's public keys that enough verifiers reported.
    package: Mutex<Option<GroupKeyPackage>>,
    sentinel: Mutex<Option<SentinelLinks>>,
    /// When each party has last answered in a ballot.
    last_answers: Mutex<BTreeMap<DecisionParty, Monotonic>>,
    /// How much longer than usual each verifier has said that its evaluators may take.
    extra_times: Mutex<BTreeMap<VerifierId, Duration>>,
    /// The last probe of each party.
    reports: Mutex<BTreeMap<DecisionParty, ProbeHistory>>,
    /// The repositories whose git gates have sent this node a pack. See `hints`.
    repositories_with_packs: Mutex<BTreeSet<Name>>,
}

/// What the probes of a party have shown.
struct ProbeHistory {
    /// The party's last report about itself. It is kept while the party is silent, so an open RED stays visible.
    report: v1::PartyReport,
    /// Since when all probes have failed. `None` if the last probe has reached the party.
    unreached_since: Option<Monotonic>,
    /// When the last probe has ended.
    at: Monotonic,
}

impl ProbeHistory {
    fn answered(report: v1::PartyReport) -> ProbeHistory {
        ProbeHistory { report, unreached_since: None, at: Monotonic::now() }
    }
}

/// The connections to one verifier.
struct VerifierLinks {
    address: String,
    client: VerifierConnection,
    /// A separate connection for probes, so that a probe never waits behind ballots.
    probe: Link,
    /// The build that the verifier has reported last. `None` before its first answer.
    build_id: Option<String>,
}

impl VerifierLinks {
    fn new(dialer: &Dialer, name: &str, address: &str) -> Result<(VerifierId, VerifierLinks), TransportError> {
        let verifier = name.parse().map_err(|_| TransportError::NotAnAddress(format!("verifiers.{name}")))?;
        let connect = || link(dialer, Role::Verifier, name, address);
        let link = connect()?;
        let links = VerifierLinks {
            address: address.to_owned(),
            client: VerifierClient::with_interceptor(link.channel(), link.interceptor()),
            probe: connect()?,
            build_id: None,
        };
        Ok((verifier, links))
    }
}

/// The connections to the sentinel.
struct SentinelLinks {
    address: String,
    verdicts: Link,
    /// A separate connection for probes, so that a probe never waits behind verdicts.
    probe: Link,
}

impl SentinelLinks {
    fn new(dialer: &Dialer, roster: &Roster, address: &str) -> Result<SentinelLinks, TransportError> {
        let connect = || link(dialer, Role::Sentinel, roster.sentinel.name.as_str(), address);
        Ok(SentinelLinks { address: address.to_owned(), verdicts: connect()?, probe: connect()? })
    }
}

/// A party that a decision needs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DecisionParty {
    Verifier(VerifierId),
    Sentinel,
}

impl PartyClients {
    /// Clients for every verifier with an address, and for the roster's sentinel.
    ///
    /// # Errors
    /// [`TransportError::NotAnAddress`] for an unusable address or name.
    pub(crate) fn new(
        dialer: &Dialer,
        roster: &Roster,
        addresses: &PartyAddresses,
    ) -> Result<PartyClients, TransportError> {
        // Keep every configured verifier, because the current roster may not yet contain the name of a replacement.
        let verifiers = addresses.verifiers.iter();
        let verifiers = verifiers.map(|(name, address)| VerifierLinks::new(dialer, name, address));
        let sentinel =
            addresses.sentinel.as_ref().map(|address| SentinelLinks::new(dialer, roster, address)).transpose()?;
        Ok(PartyClients {
            dialer: dialer.clone(),
            configured: addresses.verifiers.clone(),
            verifiers: Mutex::new(verifiers.collect::<Result<_, _>>()?),
            package: Mutex::default(),
            sentinel: Mutex::new(sentinel),
            last_answers: Mutex::default(),
            extra_times: Mutex::default(),
            reports: Mutex::default(),
            repositories_with_packs: Mutex::default(),
        })
    }

    /// Updates the clients for a new roster: adds clients for new parties and changed addresses, and drops the clients
    /// of verifiers that have left.
    pub(crate) fn follow_roster(&self, roster: &Roster) {
        if let Some(links) = self.sentinel().as_mut()
            && links.probe.peer().name != roster.sentinel.name.as_str()
            && let Ok(renamed) = SentinelLinks::new(&self.dialer, roster, &links.address)
        {
            *links = renamed;
        }
        let mut addresses = self.dialer.directory().addresses(ListenerKind::Verifier, &self.configured);
        addresses.retain(|name, _| roster.has_seat(name));
        let mut verifiers = self.verifiers();
        verifiers.retain(|id, links| addresses.get(id.as_str()) == Some(&links.address));
        addresses.retain(|name, _| verifiers.keys().all(|id| id.as_str() != name));
        let new = addresses.iter().filter_map(|(name, address)| VerifierLinks::new(&self.dialer, name, address).ok());
        verifiers.extend(new);
    }

    /// The verifiers with an address.
    pub(crate) fn voters(&self) -> impl Iterator<Item = VerifierId> + use<> {
        let voters: Vec<VerifierId> = self.verifiers().keys().cloned().collect();
        voters.into_iter()
    }

    fn sentinel(&self) -> MutexGuard<'_, Option<SentinelLinks>> {
        self.sentinel.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn sentinel_probe(&self) -> Option<Link> {
        self.sentinel().as_ref().map(|it| it.probe.clone())
    }

    fn verifiers(&self) -> MutexGuard<'_, BTreeMap<VerifierId, VerifierLinks>> {
        self.verifiers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn client(&self, verifier: &VerifierId) -> Option<VerifierConnection> {
        self.verifiers().get(verifier).map(|it| it.client.clone())
    }

    /// The remembered public key package, if it has this digest.
    pub(super) fn remembered_package(&self, pinned: Option<Digest>) -> Option<GroupKeyPackage> {
        let remembered = self.package.lock().unwrap_or_else(PoisonError::into_inner);
        remembered.clone().filter(|it| Some(it.digest()) == pinned)
    }

    /// Remembers the public key package. `None` makes the next ballot ask the verifiers again.
    pub(super) fn remember_package(&self, package: Option<GroupKeyPackage>) {
        *self.package.lock().unwrap_or_else(PoisonError::into_inner) = package;
    }

    /// Whether a verifier can vote now, and with which key.
    pub(super) async fn fetch_status(&self, verifier: &VerifierId) -> VerifierStatus {
        let Some(mut client) = self.client(verifier) else {
            return VerifierStatus::Silent;
        };
        let call = world::timeout(READ_DEADLINE, client.key(v1::KeyRequest {})).await;
        let Ok(Ok(answer)) = call else {
            return VerifierStatus::Silent;
        };
        let answer = answer.into_inner();
        self.note_key_response(verifier, &answer);
        let bytes = answer.public_key_package.filter(|_| answer.can_sign);
        let package = bytes.and_then(|bytes| GroupKeyPackage::from_canonical(&bytes).ok());
        package.map_or(VerifierStatus::NotReady, VerifierStatus::Ready)
    }

    /// Probes a party, and records the result. Returns whether the party is reachable.
    ///
    /// A party that misses the probe still counts as reachable if it has just answered in a ballot. An overloaded party
    /// is slow for every leader, so it must not cause the leadership to pass from node to node.
    pub(crate) async fn reaches(&self, party: &DecisionParty) -> bool {
        let probe = match party {
            DecisionParty::Sentinel => self.sentinel_probe(),
            DecisionParty::Verifier(id) => self.verifiers().get(id).map(|it| it.probe.clone()),
        };
        let Some(link) = &probe else {
            return false;
        };
        let answers_probe = match party {
            DecisionParty::Sentinel => match party::meet(link, None, READ_DEADLINE).await {
                Ok(info) => {
                    let report = v1::PartyReport { certificate: info.certificate.map(Into::into), ..info.report };
                    self.reports().insert(DecisionParty::Sentinel, ProbeHistory::answered(report));
                    true
                }
                Err(_) => false,
            },
            DecisionParty::Verifier(id) => {
                let mut client = VerifierClient::with_interceptor(link.channel(), link.interceptor());
                let call = world::timeout(READ_DEADLINE, client.key(v1::KeyRequest {})).await;
                let answer = call.ok().and_then(Result::ok);
                if let Some(answer) = &answer {
                    self.note_key_response(id, answer.get_ref());
                }
                answer.is_some()
            }
        };
        let last_answers = self.last_answers.lock().unwrap_or_else(PoisonError::into_inner);
        let is_reached = answers_probe || last_answers.get(party).is_some_and(|at| at.elapsed() < READ_DEADLINE);
        if !is_reached {
            let mut reports = self.reports();
            let probe =
                reports.entry(party.clone()).or_insert_with(|| ProbeHistory::answered(v1::PartyReport::default()));
            probe.at = Monotonic::now();
            probe.unreached_since.get_or_insert(probe.at);
        }
        is_reached
    }

    /// Locks the probes, and drops those that are too old to count.
    fn reports(&self) -> MutexGuard<'_, BTreeMap<DecisionParty, ProbeHistory>> {
        let mut reports = self.reports.lock().unwrap_or_else(PoisonError::into_inner);
        reports.retain(|_, it| it.at.elapsed() < PROBE_AGE_MAX);
        reports
    }

    /// Returns each party's report from the leader's latest probes.
    ///
    /// First asks each verifier that has no recent report, or has answered that it is not ready. So the organism's
    /// status turns green as soon as the organism works.
    pub(crate) async fn party_reports(&self) -> Vec<v1::PartyReport> {
        let is_due = |id: &VerifierId| {
            let reports = self.reports();
            let known = reports.get(&DecisionParty::Verifier(id.clone()));
            known.is_none_or(|probe| probe.unreached_since.is_none() && !probe.report.unready.is_empty())
        };
        let due = Vec::from_iter(self.voters().filter(is_due));
        if !due.is_empty() {
            let asking = join_all(due.iter().map(|it| self.fetch_status(it)));
            world::timeout(RECHECK_DEADLINE, asking).await.ignore("a verifier that is late keeps its earlier report");
        }
        let sentinel = self.sentinel_probe().map(|it| it.peer().short());
        let reports = self.reports();
        let listed = reports.iter().map(|(party, probe)| {
            let mut report = probe.report.clone();
            let unreached = probe.unreached_since.map_or(Duration::ZERO, |it| it.elapsed());
            report.unreached_ms = u64::try_from(unreached.as_millis()).unwrap_or(u64::MAX);
            report.party = match party {
                DecisionParty::Sentinel => sentinel.clone().unwrap_or_default(),
                DecisionParty::Verifier(id) => format!("{}/{id}", Role::Verifier),
            };
            report
        });
        listed.collect()
    }

    /// Stores what a verifier's answer to `key` says: its build, its report, and how much extra time it needs.
    fn note_key_response(&self, verifier: &VerifierId, answer: &v1::KeyResponse) {
        if let Some(links) = self.verifiers().get_mut(verifier) {
            links.build_id = Some(answer.build_id.clone());
        }
        let unready = if answer.can_sign { "" } else { "it cannot vote" };
        let report = v1::PartyReport {
            unready: unready.to_owned(),
            judged: answer.judged.clone(),
            ..crate::reports::bounded(answer.report.clone().unwrap_or_default())
        };
        self.reports().insert(DecisionParty::Verifier(verifier.clone()), ProbeHistory::answered(report));
        let needed = Duration::from_millis(answer.evaluation_ms.min(EVALUATION_MS_MAX));
        let mut times = self.extra_times.lock().unwrap_or_else(PoisonError::into_inner);
        times.insert(verifier.clone(), needed.saturating_sub(EVALUATION_USUAL));
    }

    /// The build that each verifier has reported last. Only the leader asks regularly.
    pub(crate) fn builds(&self) -> BTreeMap<VerifierId, String> {
        self.verifiers().iter().filter_map(|(id, links)| Some((id.clone(), links.build_id.clone()?))).collect()
    }

    /// How much longer than usual the slowest verifier may evaluate.
    pub(crate) fn extra_time(&self) -> Duration {
        let voters = self.voters();
        let times = self.extra_times.lock().unwrap_or_else(PoisonError::into_inner);
        voters.filter_map(|it| times.get(&it).copied()).max().unwrap_or_default()
    }

    fn note_answer(&self, party: DecisionParty) {
        let mut last_answers = self.last_answers.lock().unwrap_or_else(PoisonError::into_inner);
        last_answers.insert(party, Monotonic::now());
    }

    /// Makes one call to a verifier.
    pub(super) async fn ask(&self, verifier: &VerifierId, question: VerifierRequest) -> VerifierResponse {
        let Some(mut client) = self.client(verifier) else {
            return VerifierResponse::Silent;
        };
        let call = async {
            match question {
                VerifierRequest::Ballot(request) => client.ballot(request).await,
                VerifierRequest::Open(request) => client.open(request).await,
                VerifierRequest::Sign(request) => client.sign(request).await,
            }
        };
        match world::timeout(VOTER_DEADLINE + self.extra_time(), call).await {
            Ok(Ok(answer)) => {
                self.note_answer(DecisionParty::Verifier(verifier.clone()));
                response(answer.into_inner())
            }
            Ok(Err(status)) => {
                tracing::debug!(%verifier, %status, "no answer from a verifier");
                VerifierResponse::Silent
            }
            Err(world::DeadlinePassed) => VerifierResponse::Silent,
        }
    }

    /// Asks a verifier for advice on an intent that persons decide. An answer contains the verifier's findings, or its
    /// signed confirmation if the request asks for one.
    pub(super) async fn advise(&self, verifier: &VerifierId, request: v1::AdviseRequest) -> VerifierResponse {
        use v1::advise_response::Result as Advice;
        use v1::voter_answer::Result as Wire;
        let Some(mut client) = self.client(verifier) else {
            return VerifierResponse::Silent;
        };
        let Ok(Ok(answer)) = world::timeout(VOTER_DEADLINE + self.extra_time(), client.advise(request)).await else {
            return VerifierResponse::Silent;
        };
        let result = answer.into_inner().result.map(|advice| match advice {
            Advice::Findings(bytes) | Advice::Confirmation(bytes) => Wire::Answer(bytes),
            Advice::Refusal(code) => Wire::Refusal(code),
        });
        response(v1::VoterAnswer { result, opened_sheet: None })
    }

    /// Tells all verifiers of a landing that may soon be frozen. Does not wait for them.
    pub(super) fn prefetch(&self, hint: &v1::PrefetchRequest) {
        for mut client in self.voters().filter_map(|it| self.client(&it)) {
            let hint = hint.clone();
            // Failures are ignored, because a verifier without the hint fetches during the ballot.
            world::spawn(async move { world::timeout(READ_DEADLINE, client.prefetch(hint)).await.is_ok() });
        }
    }

    /// Sends all verifiers a hint with a pack, and remembers that the git gate of this repository sends packs.
    pub(crate) fn forward_pack(&self, repository: &Name, hint: &v1::PrefetchRequest) {
        self.repositories_with_packs().insert(repository.clone());
        self.prefetch(hint);
    }

    /// The repositories whose gates send packs.
    pub(super) fn repositories_with_packs(&self) -> MutexGuard<'_, BTreeSet<Name>> {
        self.repositories_with_packs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Asks a witness to cosign a tree head. `None` if the witness was not reached or refuses.
    pub(crate) async fn witness(&self, witness: &VerifierId, request: v1::WitnessRequest) -> Option<WitnessAnswer> {
        use v1::witness_response::Result as Wire;
        let mut client = self.client(witness)?;
        let call = world::timeout(WITNESS_DEADLINE, client.witness(request)).await;
        match call.ok()?.ok()?.into_inner().result? {
            Wire::Cosignature(line) => line.parse().ok().map(WitnessAnswer::Cosigned),
            Wire::Last(text) if text.is_empty() => Some(WitnessAnswer::Last(None)),
            Wire::Last(text) => Note::parse(&text).ok().map(|note| WitnessAnswer::Last(Some(note))),
            Wire::Begin(size) => Some(WitnessAnswer::Begin(size)),
            Wire::Refused(why) => {
                let why = v1::Unwitnessed::try_from(why).unwrap_or_default();
                tracing::warn!(%witness, ?why, "a witness refused to cosign a head");
                None
            }
        }
    }

    /// The link to the sentinel, if its address is configured.
    pub(crate) fn sentinel_link(&self) -> Option<Link> {
        self.sentinel().as_ref().map(|it| it.verdicts.clone())
    }

    /// Asks a verifier to open its vote after the ballot was decided without that vote.
    async fn open_late(&self, verifier: &VerifierId, sheet: &SealList) -> Option<Envelope> {
        let mut client = self.client(verifier)?;
        let request = v1::OpenRequest { sheet: sheet.to_canonical() };
        let call = world::timeout(READ_DEADLINE, client.open(request)).await;
        match response(call.ok()?.ok()?.into_inner()) {
            VerifierResponse::Answer(bytes) => Envelope::from_canonical(&bytes).ok(),
            VerifierResponse::Refused { .. } | VerifierResponse::Silent => None,
        }
    }

    /// Fetches findings from a verifier. `None` unless the bytes match the digest.
    pub(super) async fn findings(&self, verifier: &VerifierId, digest: &Digest) -> Option<EvaluatorFindings> {
        let mut client = self.client(verifier)?;
        let request = v1::FindingsRequest { digest: digest.0.to_vec() };
        let call = world::timeout(READ_DEADLINE, client.findings(request)).await;
        let bytes = call.ok()?.ok()?.into_inner().findings?;
        if Digest::of(&bytes) != *digest {
            return None;
        }
        EvaluatorFindings::from_canonical(&bytes).ok()
    }

    /// Fetches the findings of several verifiers: the reasons for their votes.
    pub(crate) async fn fetch_all_findings(
        &self,
        votes: &[(VerifierId, Digest)],
    ) -> BTreeMap<VerifierId, EvaluatorFindings> {
        let asked = votes.iter().map(|(verifier, digest)| async move {
            let found = self.findings(verifier, digest).await?;
            (found.verifier_id == *verifier).then(|| (verifier.clone(), found))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Asks verifiers whose vote was still sealed at the decision to open it now. Returns the
    /// votes.
    pub(crate) async fn fetch_late_votes(
        &self,
        sheet: &SealList,
        unopened: &[SealLine],
    ) -> BTreeMap<VerifierId, VerifierVote> {
        let asked = unopened.iter().map(|line| async move {
            let vote = self.open_late(&line.verifier_id, sheet).await?;
            // Ignore a vote that differs from the sealed one.
            if vote.digest() != line.seal {
                return None;
            }
            let record = VerifierVote::from_canonical(&vote.body.0).ok()?;
            Some((line.verifier_id.clone(), record))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Asks the sentinel for its verdict on the intent of a freeze receipt. `None` if it does not
    /// answer.
    pub(super) async fn verdict(&self, freeze_receipt: &str) -> Option<Envelope> {
        let link = self.sentinel_link()?;
        let mut client: SentinelConnection = SentinelClient::with_interceptor(link.channel(), link.interceptor());
        let request = v1::EvaluateRequest { freeze_receipt: freeze_receipt.to_owned() };
        let call = world::timeout(SENTINEL_DEADLINE, client.evaluate(request)).await;
        match call.ok()? {
            Ok(answer) => {
                self.note_answer(DecisionParty::Sentinel);
                Envelope::from_canonical(&answer.into_inner().verdict_envelope).ok()
            }
            Err(status) => {
                tracing::debug!(%status, "no answer from the sentinel");
                None
            }
        }
    }
}

fn link(dialer: &Dialer, role: Role, name: &str, address: &str) -> Result<Link, TransportError> {
    let organism = dialer.identity().organism;
    let peer = PeerIdentity::new(organism, role, name).map_err(|_| TransportError::NotAnAddress(name.to_owned()))?;
    dialer.channel(address, &peer)
}

fn response(answer: v1::VoterAnswer) -> VerifierResponse {
    use v1::voter_answer::Result as Wire;
    match answer.result {
        Some(Wire::Answer(bytes)) => VerifierResponse::Answer(bytes),
        Some(Wire::Refusal(code)) => match code.parse() {
            Ok(refusal) => VerifierResponse::Refused { refusal, opened_sheet: answer.opened_sheet },
            // An unknown refusal code comes from another version. It counts as a refusal.
            Err(_) => VerifierResponse::Refused { refusal: Refusal::NotSupported, opened_sheet: answer.opened_sheet },
        },
        None => VerifierResponse::Silent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_code_is_a_refusal_and_an_empty_answer_is_silence() {
        use v1::voter_answer::Result as Wire;
        let parsed = |result| response(v1::VoterAnswer { result, opened_sheet: None });
        assert_eq!(parsed(None), VerifierResponse::Silent);
        let answer = parsed(Some(Wire::Answer(vec![1])));
        assert_eq!(answer, VerifierResponse::Answer(vec![1]));
        let known = parsed(Some(Wire::Refusal("expired".into())));
        assert_eq!(known, VerifierResponse::Refused { refusal: Refusal::Expired, opened_sheet: None });
        let unknown = parsed(Some(Wire::Refusal("from_the_future".into())));
        assert_eq!(unknown, VerifierResponse::Refused { refusal: Refusal::NotSupported, opened_sheet: None });
    }
}
