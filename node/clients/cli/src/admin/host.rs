//! `redlatch install`, `firewall`, `certificate` and `doctor`: the commands that set up and check one host of an
//! organism.

use std::path::Path;

use clap::Subcommand;
use redlatch_admin::doctor::{self, Doctor};
use redlatch_admin::firewall::{self, Firewall};
use redlatch_admin::found::{self, AgreeToFounding, Install, InstallOutcome, renew};
use redlatch_client::answer::{Diagnosis, FoundingAnswer, InstalledCertificate, InstalledParty, IssuedCertificates};
use redlatch_client::{ExitCode, Failure, FailureWithAnswer};
use redlatch_terminal::{CommonOptions, ExitResult, output, screen};

use super::found::founding_text;
use super::print;

/// The exit code of `doctor` if something is wrong.
const EXIT_UNHEALTHY: u8 = 1;

#[derive(Subcommand)]
pub(crate) enum CertificateCommand {
    /// Issue new certificates for enrolled parties, on the machine that has the authority's key.
    Issue(renew::IssueCertificates),
    /// Replace the certificate of this host with a newer one.
    Install(renew::InstallCertificate),
}

pub(crate) async fn install(request: &Install, common: &CommonOptions) -> ExitResult {
    let InstallOutcome { party, mut problem } = found::install(request, &output::reporter(), is_same_fingerprint)?;
    let mut agreement_text = String::new();
    if request.agree && problem.is_none() {
        match agree(Path::new(&party.answer.folder), common).await {
            Ok(answer) => agreement_text = format!("\n{}", founding_text(&answer)),
            Err(failure) => problem = Some(failure),
        }
    }
    let done = common.print_result(FailureWithAnswer::unless(problem, party.answer), |installed| {
        installed_text(installed) + &agreement_text
    });
    party.advice.iter().for_each(|it| output::note(it));
    done
}

/// Agrees, as a person, to begin the new organism's journal. Uses the installed copy of the bundle, because the person
/// has compared the fingerprint of exactly these bytes.
async fn agree(folder: &Path, common: &CommonOptions) -> Result<FoundingAnswer, Failure> {
    let client = CommonOptions { config: Some(folder.join("client.toml")), ..common.clone() }.client("approver")?;
    found::agree(&client, &AgreeToFounding { bundle: folder.join("bundle") }).await
}

/// Updates the firewall's rules. Prints nothing if no file has changed, because a timer runs this command.
pub(crate) async fn firewall(request: &Firewall) -> ExitResult {
    firewall::refresh(request).await?.iter().for_each(|file| output::note(&format!("wrote {file}")));
    Ok(0)
}

/// Asks whether the fingerprint on the screen is the one that `sender`, who has sent the file to install, reads out.
/// Only the full word `same` counts as yes.
fn is_same_fingerprint(sender: &str) -> Result<bool, Failure> {
    screen::check_terminal().map_err(|_| {
        let text = "cannot ask for the fingerprint: standard input is not a terminal";
        Failure::new(ExitCode::Usage, text)
            .hint(format!("pass the fingerprint that {sender} reads out with --fingerprint"))
    })?;
    screen::is_confirmed(&format!("type `same` if {sender} reads out the same fingerprint"), "same")
}

pub(crate) fn certificate(command: &CertificateCommand, common: &CommonOptions) -> ExitResult {
    match command {
        CertificateCommand::Issue(request) => print(common, &renew::issue(request)?, issued_text),
        CertificateCommand::Install(request) => common.print(&renew::install(request)?, certificate_text),
    }
}

pub(crate) async fn doctor(request: &Doctor, common: &CommonOptions) -> ExitResult {
    let diagnosis = doctor::diagnose(request).await;
    common.print(&diagnosis, diagnosis_text)?;
    Ok(if diagnosis.healthy { 0 } else { EXIT_UNHEALTHY })
}

fn installed_text(answer: &InstalledParty) -> String {
    let written = if answer.written.is_empty() {
        "nothing: this file is already installed".to_owned()
    } else {
        answer.written.join(", ")
    };
    let checked = match answer.checked {
        Some(true) => "the process accepts its configuration",
        Some(false) => "the process rejects its configuration",
        None => "not checked: no service of this party is installed here",
    };
    output::lines(&[
        ("party", answer.party.clone()),
        ("organism", answer.organism.clone()),
        ("folder", answer.folder.clone()),
        ("written", written),
        ("check", checked.to_owned()),
    ])
}

fn issued_text(issued: &IssuedCertificates) -> String {
    let rows = issued
        .certificates
        .iter()
        .map(|certificate| vec![certificate.party.clone(), certificate.fingerprint.clone(), certificate.file.clone()]);
    let headings = ["PARTY", "FINGERPRINT", "FILE"];
    let table = output::table(&headings, &rows.collect::<Vec<_>>());
    format!(
        "{table}\ncompare each fingerprint with the one of the host before you send the certificate; there, run \
         `redlatch certificate install`\n"
    )
}

fn certificate_text(installed: &InstalledCertificate) -> String {
    let mut text =
        format!("{} has a certificate until {}\n", installed.holder, output::time(installed.expires_at_ms.0));
    for command in &installed.reload {
        text.push_str(&format!("now run: {command}\n"));
    }
    text
}

fn diagnosis_text(diagnosis: &Diagnosis) -> String {
    let mut text = if diagnosis.healthy {
        format!("nothing is wrong in {}\n", diagnosis.folder)
    } else {
        let rows = diagnosis.troubles.iter().flat_map(|finding| {
            let severity = finding.severity.word().to_owned();
            let next = format!("next: {}", finding.next);
            [vec![severity, finding.place.clone(), finding.what.clone()], vec![String::new(), String::new(), next]]
        });
        output::table(&["STATE", "WHERE", "WHAT"], &rows.collect::<Vec<_>>())
    };
    text.extend(diagnosis.warnings.iter().map(|it| format!("warning: {it}\n")));
    if diagnosis.peers.is_empty() {
        return text;
    }
    let rows = diagnosis.peers.iter().map(|peer| {
        let build = peer.build_id.as_ref().and_then(|id| id.get(..12));
        let skew = peer.clock_skew_ms.map(|skew| format!("{skew} ms"));
        let answers = if peer.answered { "yes" } else { "no" };
        vec![
            peer.name.clone(),
            peer.address.clone(),
            answers.to_owned(),
            build.unwrap_or("-").to_owned(),
            skew.unwrap_or_else(|| "-".to_owned()),
        ]
    });
    let headings = ["PEER", "ADDRESS", "ANSWERS", "BUILD", "CLOCK"];
    text.push('\n');
    text.push_str(&output::table(&headings, &rows.collect::<Vec<_>>()));
    text
}

#[cfg(test)]
mod tests {
    use redlatch_client::answer::{DoctorFinding, Severity};

    use super::*;

    #[test]
    fn shows_each_finding_with_its_next_step() {
        let trouble = |severity, what: &str| DoctorFinding {
            severity,
            place: "node.toml".to_owned(),
            what: what.to_owned(),
            next: "repair it".to_owned(),
        };
        let mut troubles = vec![trouble(Severity::Soon, "a"), trouble(Severity::Broken, "b")];
        troubles.sort();
        let shown = diagnosis_text(&Diagnosis {
            folder: "/etc/redlatch".to_owned(),
            healthy: false,
            troubles,
            warnings: Vec::new(),
            peers: Vec::new(),
        });
        let words: Vec<&str> = shown.split_whitespace().collect();
        let found = "broken node.toml b next: repair it soon node.toml a next: repair it";
        assert!(words.join(" ").ends_with(found), "{shown}");
    }
}
