//! A runner checks the agent's claim, and signs what it found.
//!
//! ```text
//!   command        ─▶ run on the claimed commit, as by redlatch gate attest ─▶ gate receipt ─┐
//!   URL, ref, file ─▶ read ─▶ readback ──────────────────────────────────────────────────────┴─▶ journal compares
//! ```

use std::path::PathBuf;

use redlatch_link::world;
use redlatch_types::command::RawCommand;
use redlatch_types::records::{
    ContractV1, MissionReadingV1, ProofMethod, ReadbackV1, RunnerEvidence, Text,
};
use redlatch_types::{Digest, Envelope, MissionNumber, Name, Refusal};

use super::facts::{MissionFacts, claimed_commit, fetch_head};
use super::question::current_branch;
use super::target::{self, Seen, Sources};
use super::{candidate, changed, hints, submit_once};
use crate::answer::MissionChanged;
use crate::attest::{self, Attest, DedicatedProcess, source};
use crate::client::{Client, Signer};
use crate::escape;
use crate::failure::{Failure, refused, usage};
use crate::progress::{Progress, Reporter};

/// Which claim to verify, and what the runner may use for it.
#[derive(Clone, Debug)]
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
    /// Environment variables to pass to the command. All others are removed.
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
    /// PEM file with the only authorities that may have certified the host of a URL. Default: those of the system.
    pub authority: Option<PathBuf>,
}

impl Client {
    /// Verifies the current claim of a mission as a runner. A contract with a command runs a check.
    ///
    /// # Errors
    /// [`Failure`] if the claim does not hold, or if the runner cannot check it.
    pub async fn verify_mission(
        &self,
        request: &Verify,
        _: DedicatedProcess,
    ) -> Result<MissionChanged, Failure> {
        let client = &self.for_call().await?;
        verify(client, request).await
    }
}

async fn verify(client: &Client, arguments: &Verify) -> Result<MissionChanged, Failure> {
    let mission = arguments.mission;
    let signer = client.signer_by_genesis().await?;
    let facts = MissionFacts::fetch(client, mission).await?;
    let contract = facts.proven_contract(client).await?;
    let (contract, claimed) = to_verify(&facts, contract, &signer)?;
    let evidence = if contract.method == ProofMethod::Command {
        let receipt = check_command(arguments, &facts, &contract, claimed, client, &signer);
        RunnerEvidence::Receipt(receipt.await?)
    } else {
        let seen = target::read(&contract, &sources(arguments, client)).await?;
        let record = readback(&facts, &contract, claimed, &seen)?;
        client.report(Progress::Read(seen.source, record.result.to_string()));
        RunnerEvidence::Readback(signer.seal(client.rosters().scope(), &record))
    };
    // A command may have run for long.
    client.restart_deadline();
    let head = match &evidence {
        // A receipt is about a commit. So it still counts if the agent has recorded something else meanwhile.
        RunnerEvidence::Receipt(_) => fetch_head(client, mission).await?,
        RunnerEvidence::Readback(_) => facts.state.head,
    };
    let command = RawCommand::VerifyMission(Box::new(MissionReadingV1 {
        mission,
        head,
        contract,
        evidence,
    }));
    let head = submit_once(client, &command, mission, head).await?;
    Ok(changed(mission, head, "proven", None))
}

/// The current contract and the claimed value. Refuses now what the journal would refuse after the runner's work.
fn to_verify(
    facts: &MissionFacts,
    contract: Option<ContractV1>,
    signer: &Signer,
) -> Result<(ContractV1, Digest), Failure> {
    let hint = hints::position(&facts.summary, &facts.state);
    let position = facts.state.path.last().filter(|it| it.proof.is_none());
    let Some((contract, position)) = contract.zip(position) else {
        return Err(refused(Refusal::WrongState).hint(hint));
    };
    let method = contract.method;
    let Some(claim) = position.claim.as_ref().filter(|_| method.needs_runner()) else {
        let cause = match method.needs_runner() {
            true => "the agent has to claim first".to_owned(),
            false => format!("no runner verifies a {method}"),
        };
        return Err(match position.claim {
            Some(_) => usage(&cause).hint(hint),
            None => hints::because(Refusal::NotProven, &cause).hint(hint),
        });
    };
    let runner = &signer.subject.subject_id;
    if !contract.verifiers.contains(runner) {
        let cause = format!("{runner} is no verifier of this contract");
        let hint = format!(
            "the contract can be verified by: {}",
            hints::join(&contract.verifiers)
        );
        return Err(hints::because(Refusal::Unauthorized, &cause).hint(hint));
    }
    Ok((contract, claim.value))
}

/// The full id of the claimed commit. Refuses another commit before its command runs.
fn commit(
    arguments: &Verify,
    facts: &MissionFacts,
    contract: &ContractV1,
    claimed: Digest,
    repo: &str,
    reporter: &Reporter,
) -> Result<String, Failure> {
    let claim = facts.claim();
    let noted = claim.as_ref().and_then(|it| claimed_commit(it, contract));
    let named = arguments.commit.as_deref().or(noted);
    let named = named.ok_or_else(|| usage("name the claimed commit with --commit"))?;
    let commit = source::commit(named, repo, reporter)?.0.to_string();
    if candidate(contract, &commit)? == claimed {
        return Ok(commit);
    }
    let cause = format!(
        "the agent has claimed {}, and not {commit}",
        noted.unwrap_or("another commit")
    );
    Err(
        hints::because(Refusal::CandidateMismatch, &cause).hint(format!(
            "leave out --commit, or the agent runs redlatch mission claim {} --commit {commit}",
            arguments.mission.id()
        )),
    )
}

/// Runs the contract's command on the claimed commit. Returns the signed gate receipt.
async fn check_command(
    arguments: &Verify,
    facts: &MissionFacts,
    contract: &ContractV1,
    claimed: Digest,
    client: &Client,
    signer: &Signer,
) -> Result<Envelope, Failure> {
    let configured = client
        .mission_sources()
        .repositories
        .get(contract.place.as_str());
    let repo = arguments.repo.as_ref().or(configured.map(|it| &it.0));
    let repo = repo.map_or(".", String::as_str);
    let commit = commit(arguments, facts, contract, claimed, repo, client.reporter())?;
    let log = match &arguments.log {
        Some(log) => log.clone(),
        None => PathBuf::from(format!("mission-{}.log", arguments.mission.id())),
    };
    let (pass_env, time_limit) = (&arguments.pass_env, arguments.time_limit);
    if !facts.summary.has_slot || current_branch(facts).is_some() {
        let command = escape::value(contract.target.as_str());
        client.reporter().notice(format!(
            "no person has confirmed the command of {}: {command}",
            contract.place
        ));
    }
    let reference = facts.state.receipt_reference(facts.number);
    let attest = Attest::of_contract(
        contract,
        reference.ok_or_else(|| refused(Refusal::WrongState))?,
        gate_id(arguments.mission)?,
        repo,
        &commit,
        pass_env,
        time_limit,
    );
    let destination = attest::destination(&log, client.reporter())?;
    let command = contract.target.clone();
    let checked = attest::check(&attest, command, signer, &destination, client.reporter()).await?;
    checked.passed(&log).map_err(|failure| Failure {
        text: failure.text + ". Nothing was sent",
        ..failure
    })?;
    Ok(signer.seal(client.rosters().scope(), &checked.receipt))
}

/// The name of the check in a mission's receipts. Policies accept a receipt by this name alone, and an agent chose the
/// command. So the name must not be that of a check which a policy requires, or of a repository.
fn gate_id(mission: MissionNumber) -> Result<Name, Failure> {
    let name = format!("mission/{}", mission.id()).parse::<Name>();
    name.map_err(|error| usage(&error.to_string()))
}

/// What the runner's configuration and its options allow.
fn sources<'a>(arguments: &'a Verify, client: &Client) -> Sources<'a> {
    let mut allowed = client.mission_sources().clone();
    allowed.hosts.extend_from_slice(&arguments.hosts);
    allowed.public.extend_from_slice(&arguments.public);
    allowed.folder = arguments.folder.clone().unwrap_or(allowed.folder);
    Sources {
        allowed,
        repo: arguments.repo.as_deref(),
        authority: arguments.authority.as_deref(),
        organism: client.genesis.organism_id().to_string(),
    }
}

/// The runner's statement. Refuses with the journal's code if the statement would prove nothing.
fn readback(
    facts: &MissionFacts,
    contract: &ContractV1,
    claimed: Digest,
    seen: &Seen,
) -> Result<ReadbackV1, Failure> {
    let (content, expected) = (seen.content.as_deref(), &contract.expected);
    let result = target::result(content, expected);
    let is_expected = result == *expected;
    // A claim about the expected line says nothing about the other lines.
    let content_digest = match is_expected && claimed == target::expected_value(contract) {
        true => claimed,
        false => Digest::of(content.unwrap_or_default()),
    };
    let refusal = match content_digest == claimed {
        true => Refusal::NotProven,
        false => Refusal::CandidateMismatch,
    };
    let source = escape::value(&seen.source);
    if !is_expected {
        let result = escape::value(result.as_str());
        let cause = format!(
            "the contract expects `{expected}`, but the runner read `{result}` from {source}"
        );
        return Err(
            hints::because(refusal, &cause).hint("verify again once the target is as expected")
        );
    }
    if content_digest != claimed {
        let cause = format!(
            "the runner read `{expected}` from {source}, but the agent has claimed other content"
        );
        return Err(hints::because(refusal, &cause).hint(format!(
            "to claim only the expected line, the agent runs redlatch mission claim {}",
            facts.number.id()
        )));
    }
    Ok(ReadbackV1 {
        mission: facts.number,
        head: facts.state.head,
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
