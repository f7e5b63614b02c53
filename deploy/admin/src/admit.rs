//! `redlatch admit`: lets a party join a running organism.
//!
//! ```text
//!   enrol, on the new host ─▶ NAME.enrol ─▶ admit ─▶ one intent ─▶ persons see the fingerprint, and decide
//!   install, on the new host ◀── NAME.admission ◀── in force ◀──────┘
//! ```
//!
//! An operator runs the command with the newcomer's enrolment, `NAME.enrol`. Once persons have admitted the newcomer,
//! it installs its host from the file `NAME.admission`.
//!
//! The command can be repeated at any point. If the intent already waits for persons, the command continues with that
//! intent. If the party is already admitted, the command only writes `NAME.admission` again.

mod change;
mod development;
mod first_rules;
mod public_file;
mod subjects;

use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use clap::Args;
use futures::future::select;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::AdmittedParty;
use redlatch_client::client::time_limit;
use redlatch_client::in_force::InForce;
use redlatch_client::intent::cause::ProposalBaseline;
use redlatch_client::propose::{await_change, propose_once};
use redlatch_client::{Client, Failure, FollowUp, Reporter};
use redlatch_types::records::{ActionPayload, EnrolledKey, OrganismKind, TlsAdmission};
use redlatch_types::time::rfc3339;
use redlatch_types::{Name, SubjectId};

use crate::Advised;
use crate::found::admission::AdmissionFile;
use crate::found::enrolment::{Enrolment, PartyRole};
use crate::found::gather::{self, PartyFile};
use crate::found::install::public_file::PublicFile;
pub(crate) use change::repositories;
pub use change::{AdmitOptions, NamedRealm};
use change::{Newcomer, PreparedAdmission};
use development::LocalEnrolment;
pub use first_rules::FirstRules;

/// How often to ask whether the witnesses have signed the new roster.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// How often to ask whether a stop blocks the admission.
const STOP_INTERVAL: Duration = Duration::from_secs(2);
/// How long the witnesses may take to sign the new roster.
const WITNESS_TIMEOUT: Duration = Duration::from_secs(60);

/// Options of `redlatch admit`.
#[derive(Args)]
pub struct Admit {
    /// NAME.enrol from `redlatch enrol`; for a person also the passkeys from `redlatch console enrol`. With --new, a name.
    /// An enrolled person calls another computer PERSON-laptop.
    #[arg(required = true, value_name = "FILES")]
    pub files: Vec<PathBuf>,
    /// What the operator says about the newcomer.
    #[command(flatten)]
    pub options: AdmitOptions,
    /// File for the newcomer. Default: NAME.admission.
    #[arg(long, value_name = "FILE", conflicts_with = "new")]
    pub out: Option<PathBuf>,
    /// How long to wait for the persons, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 3_600)]
    pub wait: u64,
    /// In a development organism: enrol, admit and install a party with this role, all at once.
    #[arg(long, value_name = "ROLE")]
    pub new: Option<PartyRole>,
    /// IP address of such a node.
    #[arg(long, value_name = "IP", requires = "new", default_value_t = Ipv4Addr::LOCALHOST.into())]
    pub address: IpAddr,
    /// The passkeys of a person whom `new` creates. Without any, that person gets a software authenticator in a file.
    #[arg(skip)]
    pub passkeys: Vec<EnrolledKey>,
}

/// Proposes the admission, waits for the persons, and writes the file for the newcomer. `folder` is the
/// organism's folder. It is ignored unless this is a development organism.
///
/// # Errors
/// [`Failure`] if the request does not fit the party, if persons decline, or if the time is over.
pub async fn admit(
    client: &Client,
    arguments: &Admit,
    folder: Option<&Path>,
) -> Result<Advised<AdmittedParty>, Failure> {
    let client = client.for_call().await?;
    let folder = folder.filter(|_| client.genesis.kind == OrganismKind::Development);
    // `local` is set only with `--new`, which also installs the newcomer on this machine.
    let (newcomer, local) = match arguments.new {
        Some(role) => {
            let LocalEnrolment { newcomer, local } = development::enrol(
                folder,
                &client,
                role,
                &arguments.files,
                arguments.address,
                arguments.passkeys.clone(),
            )?;
            (newcomer, Some(local))
        }
        None => (read_newcomer(&arguments.files)?, None),
    };
    let party = &newcomer.enrolment;
    client.reporter().notice(format!(
        "admitting {}, whose enrolment has the fingerprint {}",
        party.party(),
        party.fingerprint()
    ));
    let approvers = Vec::from_iter(local.iter().flat_map(|it| &it.approvers));
    let decided = propose_and_await(client.for_call().await?, folder, &newcomer, arguments, &approvers);
    let admitted = await_and_report_stops(&client, decided).await?;
    let until = admitted.record.admission.expires_at;
    let bytes = admitted.to_bytes();
    let public = PublicFile::Admission(Box::new(admitted));
    let NewcomerFile { path, next_step } = match &local {
        Some(local) => local.install(party, &public)?,
        None => {
            let path = arguments.out.clone().unwrap_or_else(|| format!("{}.admission", party.name).into());
            file::replace_file(&path, &bytes, Access::Public)?;
            let next_step = format!(
                "send {} to the host of {}, and read the fingerprint aloud; there: redlatch install {}.admission, with the --folder of its enrolment",
                path.display(),
                party.name,
                party.name
            );
            NewcomerFile { path, next_step }
        }
    };
    let answer = AdmittedParty {
        party: party.party(),
        until: rfc3339(until),
        file: path.display().to_string(),
        fingerprint: public.fingerprint(),
    };
    Ok(Advised::new(answer).and(format!("next: {next_step}")))
}

/// The file that `admit` has written for the newcomer, and what the user does next.
struct NewcomerFile {
    path: PathBuf,
    next_step: String,
}

/// What an invited newcomer needs next.
pub(crate) enum AdmissionStep {
    /// This change must be proposed to the persons.
    Propose(Box<ActionPayload>),
    /// The newcomer is admitted, and a host installs this file.
    Install(Vec<u8>),
}

/// Returns the next step of [`admit`] for an invited subject. If the subject is already admitted with the same keys,
/// the change is a renewal. Times are computed from `invited_at`, so a repeated call builds the same change.
pub(crate) fn next_step(
    client: &Client,
    party: Enrolment,
    realms: impl IntoIterator<Item = Name>,
    rules: &InForce,
    invited_at: u64,
) -> Result<AdmissionStep, Failure> {
    rules.check_admission_level("an invitation")?;
    // If the configuration lacks an address that the newcomer needs, fail before persons decide.
    public_file::contacts(client, None, party.role)?;
    let renew = change::admission_of(&party, rules).is_some_and(|it| it.enrolment.0 == party.to_json());
    // A renewal cannot change the realms, so it lists no realm.
    let repositories = realms.into_iter().filter(|_| !renew).map(|name| NamedRealm { name, url: None }).collect();
    let options = AdmitOptions { repositories, renew, ..AdmitOptions::default() };
    let newcomer = Newcomer::new(party, Vec::new());
    let PreparedAdmission { admission, payload } =
        change::prepare(&newcomer, &options, rules, client.rosters(), invited_at)?;
    Ok(match payload {
        Some(payload) => AdmissionStep::Propose(Box::new(payload)),
        None => {
            AdmissionStep::Install(public_file::of(client, None, &newcomer.enrolment, rules, admission)?.to_bytes())
        }
    })
}

/// Awaits `decided`. Any stop blocks an admission, so this function tells the user about the stops in force: once
/// during the wait, and again in the text of a failure.
async fn await_and_report_stops(
    client: &Client,
    decided: impl Future<Output = Result<AdmissionFile, Failure>>,
) -> Result<AdmissionFile, Failure> {
    let notify = async {
        loop {
            world::sleep(STOP_INTERVAL).await;
            if let Some(stops) = client.describe_stops().await {
                client.reporter().notice(stops);
                return std::future::pending().await;
            }
        }
    };
    // `notify` never ends, so the result is that of `decided`.
    let mut result = select(pin!(decided), pin!(notify)).await.factor_first().0;
    if let Err(failure) = &mut result
        && (failure.refusal.is_some() || failure.code == ExitCode::Unavailable)
        && let Some(stops) = client.describe_stops().await
    {
        failure.text += &format!(" ({stops})");
        failure.hint = Some(
            "every stop holds an admission: persons end it with redlatch propose reset; then run this command again"
                .to_owned(),
        );
    }
    result
}

/// Reads one enrolment, and the passkeys that belong to it.
fn read_newcomer(files: &[PathBuf]) -> Result<Newcomer, Failure> {
    let mut parties = Vec::new();
    let mut passkeys = Vec::new();
    for path in files {
        match gather::read(path)? {
            PartyFile::Enrolment(enrolment) => parties.push(*enrolment),
            PartyFile::Passkey(key) => passkeys.push(*key),
        }
    }
    match <[_; 1]>::try_from(parties) {
        Ok([enrolment]) => Ok(Newcomer::new(enrolment, passkeys)),
        Err(parties) => Err(Failure::new(ExitCode::Usage, format!("the files have {} enrolments", parties.len()))
            .hint("name exactly one NAME.enrol: persons decide on each party by itself")),
    }
}

/// Proposes the admission and waits for the decision, unless the admission is already in force. Returns the file for
/// the newcomer. In a development organism, this function also approves the intent in the name of `approvers`.
async fn propose_and_await(
    mut client: Client,
    folder: Option<&Path>,
    newcomer: &Newcomer,
    arguments: &Admit,
    approvers: &[&SubjectId],
) -> Result<AdmissionFile, Failure> {
    // If the configuration lacks an address that the newcomer needs, fail before persons decide.
    public_file::contacts(&client, folder, newcomer.enrolment.role)?;
    let options = Box::pin(with_tried_check(&client, folder, newcomer, &arguments.options)).await?;
    let until = Monotonic::now().plus(time_limit(arguments.wait));
    loop {
        let rules = client.in_force().await?;
        rules.check_admission_level("an admission")?;
        let baseline = ProposalBaseline::of(&client, &rules).await?;
        let now = client.signed_status().await?.record().state_time;
        let PreparedAdmission { admission, payload } =
            change::prepare(newcomer, &options, &rules, client.rosters(), now)?;
        let Some(payload) = payload else {
            client.reporter().notice(format!(
                "{} is admitted already; --renew asks persons for a later end",
                newcomer.enrolment.name
            ));
            return await_admission_file(client, folder, newcomer, admission).await;
        };
        if let Some(warning) = newcomer.enrolment.refused_build_warning(&rules.kernel, &rules.roster.builds) {
            client.reporter().notice(warning);
        }
        let new_key = change::new_key(&payload);
        if let Some(key) = &new_key {
            client.reporter().notice(format!(
                "persons decide twice: first on the new {key}, then on the admission with the fingerprint"
            ));
        }
        let intent = propose_once(&client, payload).await?;
        if approvers.is_empty() {
            let kind = client.genesis.kind;
            client.reporter().notice(format!("waiting for persons: {}", FollowUp::Approve { intent, others: 0, kind }));
        }
        let approved = crate::approvers::approve(folder, &client, approvers, intent, &rules);
        let Err(failure) = futures::try_join!(await_change(&client, intent, until), approved) else {
            // The change is in force. If it only added a key, the next iteration proposes the admission itself.
            if new_key.is_some() {
                client.restart_deadline();
                continue;
            }
            return await_admission_file(client, folder, newcomer, admission).await;
        };
        if !baseline.allow_another_proposal(&client, &failure).await {
            return Err(match failure.code {
                ExitCode::Unavailable => failure.hint("run this command again: it continues with the same intent"),
                _ => failure,
            });
        }
        client.reporter().notice("proposing the admission again: a change to the organism came between");
        client.update_rosters().await?;
    }
}

/// If the admission adds a repository, returns the options with its first check as it will bind. Otherwise returns
/// them unchanged.
async fn with_tried_check(
    client: &Client,
    folder: Option<&Path>,
    newcomer: &Newcomer,
    options: &AdmitOptions,
) -> Result<AdmitOptions, Failure> {
    let [NamedRealm { name, url: Some(url) }] = &options.repositories[..] else {
        return Ok(options.clone());
    };
    let rules = client.in_force().await?;
    if newcomer.enrolment.role != PartyRole::Gate || repositories(&rules).contains(name) {
        return Ok(options.clone());
    }
    let trial =
        options.first_rules.after_trial(name, url.as_str(), &options.subjects, &rules, folder, client.reporter());
    Ok(AdmitOptions { first_rules: trial.await?, ..options.clone() })
}

/// Waits until a node reports the admission, and returns the file for the newcomer. If the newcomer is a node or
/// verifier, the witnesses must also have signed the new roster.
async fn await_admission_file(
    client: Client,
    folder: Option<&Path>,
    newcomer: &Newcomer,
    admission: TlsAdmission,
) -> Result<AdmissionFile, Failure> {
    // Report nothing: it is expected here that nodes show the change before the witnesses have signed it.
    let mut client = client.with_reporter(Reporter::default());
    let started = Monotonic::now();
    loop {
        client.restart_deadline();
        client.update_rosters().await?;
        // Use the roster that the witnesses have signed, not the roster that the node reports.
        let rules = InForce { roster: client.rosters().roster().clone(), ..client.in_force().await? };
        if change::admission_of(&newcomer.enrolment, &rules) == Some(&admission) {
            return public_file::of(&client, folder, &newcomer.enrolment, &rules, admission);
        }
        if started.elapsed() > WITNESS_TIMEOUT {
            return Err(Failure::new(
                ExitCode::Unavailable,
                "the admission is decided, but too few verifiers have signed it",
            )
            .hint("bring three verifiers back, then run this command again"));
        }
        client.nodes.prefer_next_node();
        world::sleep(POLL_INTERVAL).await;
    }
}
