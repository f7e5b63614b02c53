//! `redlatch init`, `enrol`, `found` and `admit`: the commands that create an organism and add nodes, services and
//! persons to it.
//!
//! `enrol` creates a party's keys on its own host. `found` makes a production organism from these enrolments, and
//! `admit` adds a party later. `init` creates a development organism in one step.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use redlatch_admin::admit::{self, Admit};
use redlatch_admin::found::init::{self, InitOptions};
use redlatch_admin::found::{self, AgreeToFounding, Enrol, Gather, SignFounding, StartFounding};
use redlatch_client::answer::{CreatedOrganism, EnrolledParty, FoundingAnswer, FoundingPlan, SignedFounding};
use redlatch_client::{ExitCode, Failure, Refusal, escape};
use redlatch_terminal::{CommonOptions, ExitResult, output};

use super::{Confirmation, print};

#[derive(Args)]
pub(crate) struct InitArguments {
    /// Folder for the new development organism. It must be empty or not exist.
    #[arg(long, value_name = "DIR")]
    dev: Option<PathBuf>,
    #[command(flatten)]
    shape: InitOptions,
}

#[derive(Subcommand)]
pub(crate) enum FoundCommand {
    /// Gather the enrolments and the persons' passkeys into one plan that people can read and edit.
    Plan(Gather),
    /// Show every term of a founding plan, and sign the organism with the root's key. Needs no network.
    Sign {
        #[command(flatten)]
        request: Box<SignFounding>,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Agree to the beginning of the journal, as a person of the new organism.
    Agree(AgreeToFounding),
    /// Begin the journal of a new organism, once every process and every person has agreed.
    Start(StartFounding),
}

pub(crate) fn init(arguments: &InitArguments, common: &CommonOptions) -> ExitResult {
    let Some(folder) = &arguments.dev else {
        let text = format!(
            "refused: {}: each key of a production organism must be created where it is used",
            Refusal::NotSupported.code()
        );
        return Err(Failure::new(ExitCode::Refused, text)
            .hint("begin with redlatch enrol on each host; to try redlatch on this machine, run redlatch dev DIR"));
    };
    let made = init::make(folder, &arguments.shape)?;
    let answer = CreatedOrganism {
        folder: folder.display().to_string(),
        organism: made.organism_id().to_string(),
        origin: init::origin(&made).to_string(),
        development: true,
    };
    common.print(&answer, |created| {
        output::lines(&[
            ("organism", format!("{} {}", made.organism_name, created.organism)),
            ("origin", created.origin.clone()),
            ("folder", created.folder.clone()),
            ("policy", folder.join("trust-policy.txt").display().to_string()),
            ("next", format!("redlatch dev {}", created.folder)),
        ])
    })?;
    output::note(init::WARNING);
    Ok(0)
}

pub(crate) fn enrol(request: &Enrol, common: &CommonOptions) -> ExitResult {
    print(common, &found::enrol(request)?, |enrolled| {
        output::lines(&[
            ("party", enrolled.party.clone()),
            ("file", enrolled.file.clone()),
            ("fingerprint", enrolled.fingerprint.clone()),
        ])
    })
}

pub(crate) async fn run(command: &FoundCommand, common: &CommonOptions) -> ExitResult {
    match command {
        FoundCommand::Plan(request) => {
            let plan = found::gather(request)?;
            print(common, &plan, plan_text)?;
            Ok(if plan.answer.problems.is_empty() { 0 } else { ExitCode::Usage as u8 })
        }
        FoundCommand::Sign { request, confirmation } => {
            print(common, &found::sign(request, |terms| confirmation.ask(terms))?, signed_text)
        }
        FoundCommand::Agree(request) => {
            common.print(&found::agree(&common.client("approver")?, request).await?, founding_text)
        }
        FoundCommand::Start(request) => {
            common.print(&found::start(&common.client("operator")?, request).await?, founding_text)
        }
    }
}

pub(crate) async fn admit(request: &Admit, common: &CommonOptions) -> ExitResult {
    let client = common.client("operator")?;
    let admitted = admit::admit(&client, request, common.dir.as_deref()).await?;
    print(common, &admitted, |newcomer| {
        output::lines(&[
            ("admitted", newcomer.party.clone()),
            ("until", newcomer.until.clone()),
            ("file", newcomer.file.clone()),
            ("fingerprint", newcomer.fingerprint.clone()),
        ])
    })
}

fn plan_text(answer: &FoundingPlan) -> String {
    let row = |party: &EnrolledParty| vec![party.party.clone(), party.fingerprint.clone()];
    let rows: Vec<Vec<String>> = answer.parties.iter().map(row).collect();
    let mut text = output::table(&["PARTY", "FINGERPRINT"], &rows);
    text.push('\n');
    text.push_str(&output::lines(&[
        ("plan", answer.file.clone()),
        ("hosts", answer.hosts.sentence("host")),
        ("domains", answer.domains.sentence("failure domain")),
        ("persons", answer.persons.sentence("person")),
    ]));
    let problems = answer.problems.iter().map(|it| ("problem", it));
    let warnings = answer.warnings.iter().map(|it| ("warning", it));
    for (kind, message) in problems.chain(warnings) {
        text.push_str(&format!("{kind}: {}\n", escape::value(message)));
    }
    text
}

fn signed_text(answer: &SignedFounding) -> String {
    let fingerprint = answer.fingerprint.as_deref().unwrap_or("none yet");
    output::lines(&[
        ("organism", answer.organism.clone()),
        ("root", answer.root.clone()),
        ("file", answer.file.clone()),
        ("fingerprint", fingerprint.to_owned()),
    ])
}

/// The text that says who has agreed to begin the new organism's journal, and who has not agreed yet.
pub(super) fn founding_text(answer: &FoundingAnswer) -> String {
    let state = match (answer.begun, answer.missing.is_empty()) {
        (true, _) => "the journal has begun".to_owned(),
        (false, true) => "every party has agreed: the operator runs `redlatch found start`".to_owned(),
        (false, false) => format!("not agreed yet: {}", answer.missing.join(", ")),
    };
    let party = answer.party.clone();
    output::lines(&[
        ("organism", answer.organism.clone()),
        ("bundle", answer.bundle.clone()),
        ("agreed", party),
        ("state", state),
    ])
}
