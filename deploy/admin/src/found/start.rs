//! `redlatch found agree` and `redlatch found start`: the beginning of a production journal.
//!
//! ```text
//!   seats, by themselves ──┐
//!   found agree, persons ──┴▶ consents on the nodes ─▶ found start: all there? ─▶ the journal begins
//! ```
//!
//! Every party signs its consent that the journal begins with this bundle. Nodes, verifiers, sentinel and actuator do
//! so automatically, and each person with `found agree`.
//!
//! The nodes decide whether the journal may begin. These commands show which consents are missing, and forward each
//! consent to the nodes that lack it. Both commands are safe to repeat.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use futures::future::join_all;
use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::transport::status_text;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::{FoundingAnswer, OrganismState};
use redlatch_client::client::time_limit;
use redlatch_client::{Client, Failure, Reporter, status};
use redlatch_link::founding::{ConsentingParty, FoundingNode};
use redlatch_proto::v1::WordsResponse;
use redlatch_types::founding::{ConsentProblem, parties};
use redlatch_types::records::FoundingConsent;
use redlatch_types::{Canonical, Digest, Envelope};
use tonic::Status;

use super::bundle::Bundle;

/// Pause before the nodes are asked again.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Arguments of `found start`.
#[derive(Args)]
pub struct StartFounding {
    /// The bundle that `redlatch found sign` has written.
    pub bundle: PathBuf,
    /// Longest wait for the parties and for the first decisions, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 3600)]
    pub wait: u64,
}

/// Arguments of `found agree`.
#[derive(Args)]
pub struct AgreeToFounding {
    /// The bundle that `redlatch found sign` has written.
    pub bundle: PathBuf,
}

/// The consents that each node has and lacks, by the name of the node.
type ConsentsByNode = BTreeMap<String, Result<WordsResponse, Status>>;

/// Reads a bundle, which must belong to the client's organism.
fn read_bundle(path: &Path, client: &Client) -> Result<Bundle, Failure> {
    let bundle = Bundle::read(path)?;
    if *client.genesis == bundle.genesis {
        return Ok(bundle);
    }
    let text = "the configuration belongs to another organism than the bundle";
    Err(Failure::new(ExitCode::Refused, text)
        .hint("run `redlatch install BUNDLE` on this host, and pass its client.toml with --config"))
}

/// The answer for a journal that has begun.
fn begun_answer(bundle: &Bundle, party: String) -> FoundingAnswer {
    FoundingAnswer {
        organism: bundle.genesis.organism_id().to_string(),
        bundle: bundle.fingerprint(),
        party,
        begun: true,
        missing: Vec::new(),
    }
}

/// Agrees to the beginning as a person.
///
/// # Errors
/// [`Failure`] if the key belongs to no person of the bundle, or if no node receives the consent.
pub async fn agree(client: &Client, request: &AgreeToFounding) -> Result<FoundingAnswer, Failure> {
    let bundle = read_bundle(&request.bundle, client)?;
    let reporter = client.reporter();
    let key = client.key()?;
    let mut parties = parties(&bundle.genesis).into_iter();
    let person = parties.find(|party| !party.is_service && party.key == key.public_key());
    let Some(person) = person else {
        let text = "the configured signing key belongs to no person of this bundle";
        return Err(Failure::new(ExitCode::Refused, text)
            .hint("pass your own client.toml with --config; seats agree by themselves"));
    };
    reporter.notice(format!(
        "{} agrees to the beginning of {} with the bundle {}",
        person.name,
        bundle.genesis.organism_name,
        bundle.fingerprint()
    ));
    let consenting_party = ConsentingParty {
        scope: bundle.genesis.scope(),
        party: person.name.clone(),
        key,
        bundle_digest: bundle.digest(),
    };
    // Only a seat can declare that its store is empty.
    let is_empty = false;
    let consent = consenting_party.sign_consent(is_empty);
    let nodes = client.founding_nodes()?;
    let replies = join_all(nodes.iter().map(|node| node.send_consent(&consent))).await;
    let mut first_error = None;
    for (node, result) in nodes.iter().zip(&replies) {
        if let Err(status) = result {
            let text = format!("{} did not receive it: {}", node.name, status_text(status));
            reporter.notice(&text);
            first_error.get_or_insert(text);
        }
    }
    if let Some(text) = first_error
        && replies.iter().all(Result::is_err)
    {
        return Err(Failure::new(ExitCode::Unavailable, text)
            .hint("run the same command again when the nodes run: a repeat is safe"));
    }
    let begun = replies.iter().flatten().any(|begun| *begun);
    let missing =
        if begun { Vec::new() } else { missing_consents(&bundle, &ask_all_nodes(&nodes).await).into_keys().collect() };
    Ok(FoundingAnswer { begun, missing, ..begun_answer(&bundle, person.name) })
}

/// Waits for every party, begins the journal, and waits until the organism can decide.
///
/// # Errors
/// [`Failure`] that names what is missing when the time is over.
pub async fn start(client: &Client, request: &StartFounding) -> Result<FoundingAnswer, Failure> {
    let bundle = read_bundle(&request.bundle, client)?;
    let reporter = client.reporter();
    let until = Monotonic::now().plus(time_limit(request.wait));
    reporter.notice(format!("founding {} with the bundle {}", bundle.genesis.organism_name, bundle.fingerprint()));
    begin(&bundle, &client.founding_nodes()?, until, reporter).await?;
    reporter.notice("the journal has begun; waiting for a leader and the verifiers' key");
    wait_until_ready(&client.clone(), until).await?;
    let (party, _) = client.certificate();
    Ok(begun_answer(&bundle, party))
}

/// Begins the journal on the first node that has all consents.
async fn begin(bundle: &Bundle, nodes: &[FoundingNode], until: Monotonic, reporter: &Reporter) -> Result<(), Failure> {
    let digest = bundle.digest();
    let mut shown = String::new();
    loop {
        let answers = ask_all_nodes(nodes).await;
        if answers.values().flatten().any(|it| it.begun) {
            return Ok(());
        }
        forward_consents(nodes, &answers).await;
        let mut reasons = obstacles(bundle, &answers);
        if reasons.is_empty() {
            match begin_on_any(nodes, digest).await {
                Ok(()) => return Ok(()),
                Err(reason) => reasons.push(reason),
            }
        }
        let report = reasons.join("\n  ");
        if until.since(Monotonic::now()).is_zero() {
            let text = format!("the journal has not begun:\n  {report}");
            return Err(
                Failure::new(ExitCode::Unavailable, text).hint("nothing has changed; run the same command again")
            );
        }
        if report != shown {
            reporter.notice(format!("waiting for:\n  {report}"));
            shown = report;
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Asks every node who has not agreed.
async fn ask_all_nodes(nodes: &[FoundingNode]) -> ConsentsByNode {
    let answers = join_all(nodes.iter().map(FoundingNode::missing_consents)).await;
    let names = nodes.iter().map(|it| it.name.clone());
    names.zip(answers).collect()
}

/// Forwards each consent to the nodes that lack it. A restarted node has forgotten the consents of persons, who send
/// them only once.
async fn forward_consents(nodes: &[FoundingNode], answers: &ConsentsByNode) {
    let consents: BTreeSet<&Vec<u8>> = answers.values().flatten().flat_map(|it| &it.words).collect();
    for node in nodes {
        let Some(Ok(answer)) = answers.get(&node.name) else {
            continue;
        };
        let is_missing = |consent: &Envelope| {
            let consent = consent.open::<FoundingConsent>();
            let party = consent.map(|it| it.record().party.to_string());
            party.is_ok_and(|party| answer.missing.iter().any(|it| it.party == party))
        };
        let envelopes = consents.iter().map(|consent| Envelope::from_canonical(consent));
        for consent in envelopes.flatten().filter(is_missing) {
            node.send_consent(&consent).await.ignore("the next round shows that the node still lacks the word");
        }
    }
}

/// Asks one node after another to begin the journal, until one succeeds. The other nodes get the journal from that
/// node. The error is the last node's reason.
async fn begin_on_any(nodes: &[FoundingNode], digest: Digest) -> Result<(), String> {
    let mut reason = String::from("no node is configured");
    for node in nodes {
        match node.begin(digest).await {
            Ok(()) => return Ok(()),
            Err(status) => reason = format!("node/{}: {}", node.name, status_text(&status)),
        }
    }
    Err(reason)
}

/// The parties whose consent no answering node has, each with the first node's reason. Empty if no node answers.
fn missing_consents(bundle: &Bundle, answers: &ConsentsByNode) -> BTreeMap<String, String> {
    let answers = || answers.values().flatten();
    let parties = parties(&bundle.genesis).into_iter();
    let missing = parties.filter_map(|party| {
        let reasons = answers().map(|answer| answer.missing.iter().find(|it| it.party == party.name));
        // `None` if any node has the party's consent.
        let reasons: Option<Vec<_>> = reasons.collect();
        let reason = reasons?.first()?.reason.clone();
        Some((party.name, reason))
    });
    missing.collect()
}

/// One line for each thing that prevents the beginning, with what to do.
fn obstacles(bundle: &Bundle, answers: &ConsentsByNode) -> Vec<String> {
    let digest = bundle.digest();
    let mut lines = Vec::new();
    for (node, answer) in answers {
        match answer {
            Err(status) => lines.push(format!("node/{node} does not answer: {}", status_text(status))),
            Ok(reply) if !reply.obstacle.is_empty() => lines.push(format!("node/{node}: {}", reply.obstacle)),
            Ok(reply) if reply.bundle_digest != digest.0 => {
                lines.push(format!("node/{node} has another bundle: run `redlatch install` there"))
            }
            Ok(_) => {}
        }
    }
    let missing = missing_consents(bundle, answers).into_iter();
    lines.extend(missing.map(|(party, reason)| {
        let todo = advice(bundle, &party, &reason);
        format!("{party} {reason}: {todo}")
    }));
    lines
}

/// What people must do so that the nodes get and accept this party's consent. `reason` is the text of a
/// [`ConsentProblem`].
fn advice(bundle: &Bundle, party: &str, reason: &str) -> String {
    let seat = bundle.plan.parties.iter().find(|it| it.party() == party);
    let address = seat.map_or("", |it| it.address.as_str());
    let host = if address.is_empty() { "its host" } else { address };
    let is = |problem: ConsentProblem| reason == problem.to_string();
    if is(ConsentProblem::AheadOfClock) {
        return format!("compare the clocks of {host} and of the nodes");
    } else if is(ConsentProblem::OtherBundle) {
        return format!("run `redlatch install` with this bundle on {host}");
    } else if is(ConsentProblem::NotEmpty) {
        return format!(
            "if this organism has ever run, restore its nodes and begin no other journal; if not, stop the service on \
             {host} and empty its data folder"
        );
    }
    match party.strip_prefix("person/") {
        Some(person) => format!("{person} runs `redlatch found agree BUNDLE`"),
        None => format!("check its service on {host}"),
    }
}

/// Waits for a leader, the applied genesis and the key of the verifiers.
async fn wait_until_ready(client: &Client, until: Monotonic) -> Result<(), Failure> {
    loop {
        client.restart_deadline();
        let missing = match status::of_nodes(client).await {
            Err(failure) => failure.text,
            Ok(report) if report.state == OrganismState::Unavailable => {
                "no majority of the nodes with a leader answers".to_owned()
            }
            Ok(report) if report.mode.is_empty() => "the genesis is not applied yet".to_owned(),
            Ok(report) if report.quorum_key_epoch.0 == 0 => {
                "the four verifiers have not made their common key yet".to_owned()
            }
            Ok(_) => return Ok(()),
        };
        if until.since(Monotonic::now()).is_zero() {
            let text = format!("the journal has begun, but the organism is not ready: {missing}");
            return Err(
                Failure::new(ExitCode::Unavailable, text).hint("see `redlatch status`, or run the same command again")
            );
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use redlatch_proto::v1::MissingWord;
    use redlatch_types::SigningKey;

    use super::super::samples;
    use super::*;

    fn bundle() -> Bundle {
        samples::bundle(&samples::plan(), &SigningKey::from_seed([9; 32]))
    }

    /// The answer of a node that lacks the consent of one party.
    fn lacks(bundle: &Bundle, party: &str, reason: ConsentProblem) -> Result<WordsResponse, Status> {
        Ok(WordsResponse {
            bundle_digest: bundle.digest().0.to_vec(),
            missing: vec![MissingWord { party: party.to_owned(), reason: reason.to_string() }],
            ..WordsResponse::default()
        })
    }

    #[test]
    fn names_only_the_nodes_while_none_answers() {
        let answers = ConsentsByNode::from([("n1".to_owned(), Err(Status::unavailable("refused")))]);
        let lines = obstacles(&bundle(), &answers);
        assert_eq!(lines.len(), 1, "{lines:?}");
        assert!(lines[0].contains("node/n1 does not answer"), "{lines:?}");
    }

    #[test]
    fn says_what_to_do_about_each_objection() {
        let bundle = bundle();
        let cases = [
            ("person/anna", ConsentProblem::Silent, "anna runs `redlatch found agree"),
            ("person/anna", ConsentProblem::Expired, "anna runs `redlatch found agree"),
            ("person/anna", ConsentProblem::AheadOfClock, "compare the clocks"),
            ("verifier/v1", ConsentProblem::Silent, "check its service on v1.example"),
            ("verifier/v1", ConsentProblem::OtherBundle, "redlatch install"),
            ("verifier/v1", ConsentProblem::NotEmpty, "empty its data folder"),
        ];
        for (party, reason, expected) in cases {
            let answers = ConsentsByNode::from([("n1".to_owned(), lacks(&bundle, party, reason))]);
            let lines = obstacles(&bundle, &answers);
            assert_eq!(lines.len(), 1, "{lines:?}");
            assert!(lines[0].contains(expected), "{lines:?}");
        }
    }
}
