//! Lets a runner verify an agent's claim that a step of a mission is done, and sign what it has found.
//!
//! The step's `Contract` says whether the runner runs a command, or reads a target and signs a `Readback` of it.
//!
//! ```text
//!   command        ─▶ run on the claimed commit, as by redlatch gate attest ─▶ gate receipt ─┐
//!   URL, ref, file ─▶ read ─▶ readback ──────────────────────────────────────────────────────┴─▶ journal compares
//! ```

mod ancestry;

use std::path::PathBuf;

use redlatch_base::world;
use redlatch_types::command::RawCommand;
use redlatch_types::records::{Contract, ContractEvidence, GateReceipt, ProofMethod, Readback, RunnerEvidence, Text};
use redlatch_types::{Bytes, Digest, Envelope, MissionNumber, Name, Record, Refusal};

use crate::answer::MissionChanged;
use crate::checkout::source;
use crate::client::{Client, SubjectSigner};
use crate::escape;
use crate::failure::{Failure, FailureCause, refused};
use crate::progress::{Progress, Reporter};
use crate::services::attest::isolated::{CheckRun, Workspace};
use crate::services::attest::{self, Attest, CacheUse, DedicatedProcess, OpenSandbox, Sandbox};
use crate::work::mission::facts::{MissionFacts, fetch_event_number};
use crate::work::mission::question::current_branch;
use crate::work::mission::target::{self, ReadSources, TargetContent};
use crate::work::mission::{candidate, changed, hints, submit_once};

/// Which claim to verify, and what the runner may use for it.
#[derive(Clone, Debug, Default)]
pub struct Verify {
    /// The mission.
    pub mission: MissionNumber,
    /// Path or URL of the repository with the claimed commit or the ref. Default: the one in `missions.repositories` of
    /// the configuration, or else the current folder.
    pub repo: Option<String>,
    /// The commit on which a command must pass: its full id, or a name such as HEAD. Default: the claimed one.
    pub commit: Option<String>,
    /// File for the full output of the command. Default: mission-M.log in the current folder.
    pub log: Option<PathBuf>,
    /// The caller's variables that the command gets. The sandbox withholds a login even so.
    pub pass_env: Vec<String>,
    /// How long the command may run, in seconds.
    pub time_limit: u64,
    /// Hosts from which missions may read URLs, on any port. Adds to `missions.hosts` of the
    /// configuration.
    pub hosts: Vec<String>,
    /// Folder below which missions may read files. Default: `missions.folder` of the configuration.
    pub folder: Option<PathBuf>,
    /// URLs below which the server shows everything without a login, so that a 404 means absent. Adds
    /// to `missions.public` of the configuration.
    pub public: Vec<String>,
    /// PEM file with the only certificate authorities to trust when reading a URL. Default: those of the system.
    pub authority: Option<PathBuf>,
}

impl Client {
    /// Verifies the current claim of a mission as a runner. If the contract has a command, the command runs as a check,
    /// in the sandbox of `open`.
    ///
    /// # Errors
    /// [`Failure`] if the claim does not hold, or if the runner cannot check it.
    pub async fn verify_mission(
        &self,
        request: &Verify,
        open: OpenSandbox,
        _: DedicatedProcess,
    ) -> Result<MissionChanged, Failure> {
        let client = &self.for_call().await?;
        let signer = client.signer_by_genesis().await?;
        let facts = MissionFacts::fetch(client, request.mission).await?;
        let contract = facts.proven_contract(client).await?;
        let PendingClaim { contract, claimed } = pending_claim(&facts, contract, &signer)?;
        let claim = ClaimVerification { client, arguments: request, signer, facts, contract, claimed };
        let found = match claim.contract.method {
            ProofMethod::Command => claim.check_command(open).await?,
            _ => claim.read().await?,
        };
        claim.record(found).await
    }

    /// Verifies the current claim of a mission as a runner service. A command runs in the sandbox for at most `time_limit`
    /// seconds, and only if persons have confirmed it or `allowed` lists it. Returns whether the claim holds.
    ///
    /// # Errors
    /// [`Failure`] if no result was recorded in the journal, for example because this runner may not verify the claim.
    pub async fn serve_mission(
        &self,
        mission: MissionNumber,
        sandbox: &dyn Sandbox,
        allowed: &[String],
        time_limit: u64,
    ) -> Result<bool, Failure> {
        let client = &self.for_call().await?;
        let (signer, _) = client.signer().await?;
        let facts = MissionFacts::fetch(client, mission).await?;
        let PendingClaim { contract, claimed } = pending_claim(&facts, facts.proven_contract(client).await?, &signer)?;
        let arguments = &Verify { mission, time_limit, ..Verify::default() };
        let claim = ClaimVerification { client, arguments, signer, facts, contract, claimed };
        let found = match claim.contract.method {
            ProofMethod::Command => claim.check_isolated(sandbox, allowed).await?,
            _ => claim.read().await?,
        };
        match claim.record(found).await {
            Err(failure) if failure.cause == Some(FailureCause::ClaimDisproven) => Ok(false),
            recorded => recorded.map(|_| true),
        }
    }
}

/// One claim that a runner verifies.
struct ClaimVerification<'a> {
    client: &'a Client,
    arguments: &'a Verify,
    signer: SubjectSigner,
    facts: MissionFacts,
    contract: Contract,
    /// The digest that the agent has claimed: that of a commit, or of the content of a target.
    claimed: Digest,
}

/// What a runner has found.
enum ClaimResult {
    Proof(RunnerEvidence),
    /// The claim does not hold. The receipt gives the reason to the journal, and the failure gives it to the caller.
    Failure {
        receipt: Box<GateReceipt>,
        failure: Failure,
    },
}

impl ClaimVerification<'_> {
    /// Records what was found. A failure is recorded too, if the journal's feature level allows that.
    async fn record(&self, found: ClaimResult) -> Result<MissionChanged, Failure> {
        let client = self.client;
        let mission = self.arguments.mission;
        // Restart the deadline, because a command may have run for a long time.
        client.restart_deadline();
        let (evidence, failure) = match found {
            ClaimResult::Proof(evidence) => (evidence, None),
            ClaimResult::Failure { receipt, failure } => (RunnerEvidence::Failure(self.sign(&*receipt)), Some(failure)),
        };
        let submitted = async {
            let event_number = match &evidence {
                RunnerEvidence::Readback(_) => self.facts.state.event_number,
                // A receipt is about a commit, so it stays valid if the mission has had further events meanwhile.
                // Submit it with the number of the mission's newest event.
                _ => fetch_event_number(client, mission).await?,
            };
            let reading = ContractEvidence { mission, event_number, contract: self.contract.clone(), evidence };
            submit_once(client, &RawCommand::VerifyMission(Box::new(reading)), mission, event_number).await
        };
        match (submitted.await, failure) {
            (event_number, None) => Ok(changed(mission, event_number?, "proven", None)),
            (Ok(_), Some(failure)) => {
                let text = failure.text + ". The journal has recorded the failure";
                Err(Failure { text, cause: Some(FailureCause::ClaimDisproven), ..failure })
            }
            (Err(_), Some(failure)) => {
                Err(Failure { text: failure.text + ". The journal has not confirmed the failure", ..failure })
            }
        }
    }

    fn sign(&self, record: &impl Record) -> Envelope {
        self.signer.sign(self.client.rosters().scope(), record)
    }

    /// Describes the run of the contract's command. `gate_id` explains the name under which it runs.
    fn attest(&self, repo: &str, commit: &str) -> Result<Attest, Failure> {
        let arguments = self.arguments;
        let contract = &self.contract;
        let reference = self.facts.state.receipt_reference(self.facts.number);
        Ok(Attest {
            pass_env: arguments.pass_env.clone(),
            evidence_refs: vec![reference.ok_or_else(|| refused(Refusal::WrongState))?],
            ..Attest::of(
                gate_id(arguments.mission)?,
                &contract.place,
                repo,
                commit,
                &contract.target,
                arguments.time_limit,
            )
        })
    }

    /// The result for a claim that is false although no command has run.
    fn refuted(&self, failure: Failure) -> Result<ClaimResult, Failure> {
        // Drop the prefix `refused: CODE: ` from the text.
        let reason = failure.text.splitn(3, ": ").last().unwrap_or_default();
        let receipt = self.attest("", "")?.refutation(self.claimed, reason);
        Ok(ClaimResult::Failure { receipt: Box::new(receipt), failure })
    }

    /// The commit that the mission has landed last in the contract's repository.
    fn landed(&self) -> Option<&Bytes> {
        self.facts.state.delivery.landed.get(&self.contract.place)
    }

    /// Reads the contract's URL, ref or file, and compares the content with the claim.
    async fn read(&self) -> Result<ClaimResult, Failure> {
        let seen = target::read(&self.contract, &sources(self.arguments, self.client)).await?;
        let record = match readback(&self.facts, &self.contract, self.claimed, &seen) {
            Ok(record) => record,
            Err(failure) => return self.refuted(failure),
        };
        self.client.report(Progress::Read { source: seen.source, result: record.result.to_string() });
        Ok(ClaimResult::Proof(RunnerEvidence::Readback(self.sign(&record))))
    }

    /// Runs the contract's command on the claimed commit, as `gate attest` does.
    async fn check_command(&self, open: OpenSandbox) -> Result<ClaimResult, Failure> {
        let client = self.client;
        let arguments = self.arguments;
        let facts = &self.facts;
        let contract = &self.contract;
        let configured = client.config().address_of(contract.place.as_str());
        let repo = arguments.repo.as_deref().or(configured).unwrap_or(".");
        let commit = commit(arguments, facts, contract, self.claimed, repo, client.reporter())?;
        // Make sure that the commit belongs to the contract's repository. After a landing of the mission that is not
        // needed here, because `attest::check` then requires the commit to contain that landing.
        if self.landed().is_none() {
            ancestry::check(client, &contract.place, repo, &commit).await?;
        }
        let default_log = || PathBuf::from(format!("mission-{}.log", arguments.mission.id()));
        let log = arguments.log.clone().unwrap_or_else(default_log);
        if !facts.summary.has_slot || current_branch(facts).is_some() {
            let command = escape::value(contract.target.as_str());
            client.reporter().notice(format!("no person has confirmed the command of {}: {command}", contract.place));
        }
        let attest = self.attest(repo, &commit)?;
        let destination = client.reporter().destination(&log)?;
        let command = contract.target.clone();
        let result = attest::check(client, &attest, command, self.landed(), &self.signer, &destination, open).await?;
        Ok(match result.passed(&log) {
            Ok(()) => ClaimResult::Proof(RunnerEvidence::Receipt(self.sign(&result.receipt))),
            Err(failure) => ClaimResult::Failure { receipt: Box::new(result.receipt), failure },
        })
    }

    /// Runs the contract's command in a sandbox, on the claimed commit of the configured repository.
    async fn check_isolated(&self, sandbox: &dyn Sandbox, allowed: &[String]) -> Result<ClaimResult, Failure> {
        let client = self.client;
        let contract = &self.contract;
        let repository = &self.contract.place;
        if !allowed.iter().any(|it| it == contract.target.as_str()) && !self.facts.is_confirmed(client).await? {
            let command = escape::value(contract.target.as_str());
            return Err(Failure::usage(format!("no person has confirmed the command {command}"))
                .hint("to run it, add it to `allowed_commands`"));
        }
        let in_force = client.for_call().await?.in_force().await?;
        let repo = &client.address_for_service(&in_force, repository).map_err(|_| {
            Failure::usage(format!("this runner does not know where the repository {repository} is"))
                .hint(format!("set `repositories.{repository}` to its path or URL"))
        })?;
        let Some(commit) = self.facts.claimed_commit(contract) else {
            return self.refuted(Failure::usage("the claim does not name its commit"));
        };
        let attest = self.attest(repo, &commit)?;
        let mut workspace = Workspace::fetch(sandbox, &attest)?;
        workspace.terms = client.repository_terms(repository, &self.signer.subject.subject_id).await?;
        let rules = in_force.constitution;
        workspace.protection = Some(rules.protection_of(repository));
        workspace.terms.needs_lfs =
            rules.checks.iter().any(|rule| rule.repository == *repository && rule.terms.needs_lfs);
        let obstacle = match self.landed() {
            Some(_) => None,
            None => ancestry::objection(workspace.folder.path(), &commit, repo, &rules.protection_of(repository))?,
        };
        let CheckRun { mut receipt, log, .. } = workspace.run(self.landed(), obstacle, CacheUse::None).await?;
        workspace.push(&log, None, self.signer.in_scope(client.rosters().scope()))?;
        let found = &mut receipt.verdict_and_findings;
        found.findings.push(Text::lossy(&format!("redlatch check log {}", found.log_digest)));
        Ok(match receipt.check(&self.claimed) {
            Ok(()) => ClaimResult::Proof(RunnerEvidence::Receipt(self.sign(&receipt))),
            Err(reason) => {
                ClaimResult::Failure { receipt: Box::new(receipt), failure: Failure::usage(reason.to_string()) }
            }
        })
    }
}

struct PendingClaim {
    contract: Contract,
    claimed: Digest,
}

/// Fails early if there is no claim that this runner may verify, because the journal would refuse the result after all
/// the work.
fn pending_claim(
    facts: &MissionFacts,
    contract: Option<Contract>,
    signer: &SubjectSigner,
) -> Result<PendingClaim, Failure> {
    let hint = hints::position(&facts.summary, &facts.state);
    let position = facts.state.path.last().filter(|it| it.proof.is_none());
    let Some((contract, position)) = contract.zip(position) else {
        return Err(refused(Refusal::WrongState).hint(hint));
    };
    let method = contract.method;
    let Some(claim) = position.claim.as_ref().filter(|_| method.needs_runner()) else {
        let cause = if method.needs_runner() {
            "the agent has to claim first".to_owned()
        } else {
            format!("no runner verifies a {method}")
        };
        return Err(match position.claim {
            Some(_) => Failure::usage(cause).hint(hint),
            None => hints::because(Refusal::NotProven, &cause).hint(hint),
        });
    };
    let runner = &signer.subject.subject_id;
    if !contract.verifiers.contains(runner) {
        let cause = format!("{runner} is no verifier of this contract");
        let hint = format!("the contract can be verified by: {}", hints::join(&contract.verifiers));
        return Err(hints::because(Refusal::Unauthorized, &cause).hint(hint));
    }
    Ok(PendingClaim { contract, claimed: claim.value })
}

/// The full id of the claimed commit. Fails if the caller has named a different commit, so that the command does not
/// run in vain.
fn commit(
    arguments: &Verify,
    facts: &MissionFacts,
    contract: &Contract,
    claimed: Digest,
    repo: &str,
    reporter: &Reporter,
) -> Result<String, Failure> {
    let noted = facts.claimed_commit(contract);
    let noted = noted.as_deref();
    let named = arguments.commit.as_deref().or(noted);
    let named = named.ok_or_else(|| Failure::usage("name the claimed commit with --commit"))?;
    let commit = source::commit(named, repo, reporter)?.0.to_string();
    if candidate(contract, &commit)? == claimed {
        return Ok(commit);
    }
    let cause = format!("the agent has claimed {}, and not {commit}", noted.unwrap_or("another commit"));
    Err(hints::because(Refusal::CandidateMismatch, &cause).hint(format!(
        "leave out --commit, or the agent runs redlatch mission claim {} --commit {commit}",
        arguments.mission.id()
    )))
}

/// The name of the check in a mission's receipts. A policy accepts a receipt by the name of its check alone, and here
/// an agent has chosen the command. So this name must differ from the name of every check that a policy requires, and
/// from the name of every repository.
fn gate_id(mission: MissionNumber) -> Result<Name, Failure> {
    let name = format!("mission/{}", mission.id()).parse::<Name>();
    name.map_err(|error| Failure::usage(error.to_string()))
}

/// The repositories, hosts and folder from which the runner may read, according to its configuration and its options.
fn sources<'a>(arguments: &'a Verify, client: &Client) -> ReadSources<'a> {
    let mut allowed = client.mission_sources().clone();
    for (name, address) in &client.config().repositories {
        allowed.repositories.entry(name.clone()).or_insert(address.clone());
    }
    allowed.hosts.extend_from_slice(&arguments.hosts);
    allowed.public.extend_from_slice(&arguments.public);
    allowed.folder = arguments.folder.clone().unwrap_or(allowed.folder);
    ReadSources {
        allowed,
        repo: arguments.repo.as_deref(),
        authority: arguments.authority.as_deref(),
        organism: client.genesis.organism_id().to_string(),
    }
}

/// Builds the runner's statement of what it has read. If the statement would not prove the claim, fails with the
/// refusal code that the journal would return.
fn readback(
    facts: &MissionFacts,
    contract: &Contract,
    claimed: Digest,
    seen: &TargetContent,
) -> Result<Readback, Failure> {
    let content = seen.content.as_deref();
    let expected = &contract.expected;
    let result = target::result(content, expected);
    let is_expected = result == *expected;
    // An agent may claim only the expected line instead of the whole content. The other lines then do not matter.
    let content_digest = if is_expected && claimed == target::expected_value(contract) {
        claimed
    } else {
        Digest::of(content.unwrap_or_default())
    };
    let refusal = if content_digest == claimed { Refusal::NotProven } else { Refusal::CandidateMismatch };
    let source = escape::value(&seen.source);
    if !is_expected {
        let result = escape::value(result.as_str());
        let cause = format!("the contract expects `{expected}`, but the runner read `{result}` from {source}");
        return Err(hints::because(refusal, &cause).hint("verify again once the target is as expected"));
    }
    if content_digest != claimed {
        let cause = format!("the runner read `{expected}` from {source}, but the agent has claimed other content");
        return Err(hints::because(refusal, &cause).hint(format!(
            "to claim only the expected line, the agent runs redlatch mission claim {}",
            facts.number.id()
        )));
    }
    Ok(Readback {
        mission: facts.number,
        event_number: facts.state.event_number,
        scope_digest: facts.state.scope.scope_digest,
        contract_digest: contract.digest(),
        resolved_place: contract.place.clone(),
        resolved_target: Text::lossy(&seen.source),
        result,
        content_digest,
        read_at_clock: world::now_unix_ms(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise an agent could have `true` attested as the check that a policy requires for a landing.
    #[test]
    fn a_receipt_for_a_mission_has_a_name_that_the_agent_cannot_choose() {
        let gate = gate_id(MissionNumber(7)).expect("a name");
        assert_eq!(gate.as_str(), "mission/m7");
    }
}
