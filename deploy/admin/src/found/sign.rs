//! `redlatch found sign`: the root signs a new organism, on a machine without a network.
//!
//! ```text
//!   founding.toml ─▶ check ─▶ every term on the screen ─▶ `sign` ─▶ keys on two media ─▶ genesis ─▶ certificates ─▶ bundle
//! ```
//!
//! Nothing is written before the person has confirmed the plan's terms. An interrupted command can be repeated: it uses
//! the keys that are on the storage media.

use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, Destination, FileError};
use redlatch_base::keys::TokenUri;
use redlatch_base::world;
use redlatch_client::answer::SignedFounding;
use redlatch_client::{Failure, client, escape};
use redlatch_journal::founding::on_one_server;
use redlatch_types::records::{Genesis, RootAllowance};
use redlatch_types::time::rfc3339;
use redlatch_types::{Canonical, Envelope, Signed, SigningKey};

use super::authority::CertificateAuthority;
use super::bundle::Bundle;
use super::certificates::{self, DAY_MS};
use super::media::{RequiredCopies, RootKeyMedia};
use super::plan::{self, Plan};
use super::{check, genesis, requests, terms};
use crate::advised::{Advised, check_confirmed};

/// 2026-01-01. A clock before this date is wrong.
const CLOCK_MIN_MS: u64 = 1_767_225_600_000;

/// Options of `redlatch found sign`.
#[derive(Args, Default)]
#[group(id = "founding")]
pub struct SignFounding {
    /// The founding plan, from `redlatch found plan`.
    pub plan: PathBuf,
    /// Folder for the keys of the root and of the certificate authority. Name two, each on a medium of its own.
    #[arg(long = "root", value_name = "DIR", required = true)]
    pub media: Vec<PathBuf>,
    /// Accept a single copy of these keys.
    #[arg(long)]
    pub one_copy: bool,
    /// File for the bundle.
    #[arg(long, value_name = "FILE", required_unless_present = "requests")]
    pub out: Option<PathBuf>,
    /// Use the company's own certificate authority: write what it needs to this folder, and no bundle yet.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["out", "authority", "certificates"])]
    pub requests: Option<PathBuf>,
    /// Certificate of the company's own authority.
    #[arg(long, value_name = "FILE", requires = "certificates")]
    pub authority: Option<PathBuf>,
    /// Folder of --requests, to which the authority has added the certificates.
    #[arg(long, value_name = "DIR", requires = "authority")]
    pub certificates: Option<PathBuf>,
    /// Generate the root's key in this PKCS #11 token: pkcs11:token=LABEL?module-path=LIBRARY&pin-source=FILE. The key
    /// cannot be copied, so this needs --one-copy.
    #[arg(long, value_name = "URI")]
    pub token: Option<TokenUri>,
}

/// What the root's machine writes.
enum SigningOutput<'a> {
    /// The bundle, to this file.
    Bundle(&'a Path),
    /// Requests for a company's own certificate authority, to this folder. A second run then writes the bundle.
    Requests(&'a Path),
}

impl SignFounding {
    fn target(&self) -> Result<SigningOutput<'_>, Failure> {
        match (&self.out, &self.requests, &self.authority, &self.certificates) {
            (Some(out), None, None, None) | (Some(out), None, Some(_), Some(_)) => Ok(SigningOutput::Bundle(out)),
            (None, Some(folder), None, None) => Ok(SigningOutput::Requests(folder)),
            _ => Err(Failure::new(ExitCode::Usage, "these options do not fit together")
                .hint("name only --out, only --requests, or --out with --authority and --certificates")),
        }
    }
}

/// Signs the organism of a plan, if `confirm` accepts its terms.
///
/// # Errors
/// [`Failure`] if the plan has problems, the clock is wrong, or a medium or the token cannot be used.
pub fn sign(
    arguments: &SignFounding,
    confirm: impl FnOnce(&str) -> Result<bool, Failure>,
) -> Result<Advised<SignedFounding>, Failure> {
    if arguments.token.is_some() && !arguments.one_copy {
        return Err(Failure::new(ExitCode::Usage, "a key in a token has no second copy")
            .hint("pass --one-copy to accept that: without this key you cannot replace a lost sentinel or actuator"));
    }
    let target = arguments.target()?;
    let plan = read_valid_plan(&arguments.plan)?;
    super::plan::check_states_its_choices(&arguments.plan)?;
    let now = world::now_unix_ms();
    check_clock(now, &arguments.plan)?;
    if let Some(path) = &arguments.out {
        check_new(path)?;
    }
    let required_copies = if arguments.one_copy { RequiredCopies::One } else { RequiredCopies::Two };
    let media = RootKeyMedia::open(&arguments.media, required_copies)?;
    // With `--certificates`, an earlier run with `--requests` has already signed the genesis.
    let earlier_genesis = match &arguments.certificates {
        Some(folder) => Some(requests::read_genesis(folder, &plan)?),
        None => None,
    };
    let created_at = earlier_genesis.as_ref().map_or(now, |it| it.record().created_at);
    check_confirmed(confirm(&terms::of(&plan, created_at)?)?, "signed")?;
    let root = media.root_key(arguments.token.as_ref())?;
    let genesis = match earlier_genesis {
        Some(genesis) => genesis,
        None => signed_genesis(&plan, &root, now)?,
    };
    match target {
        SigningOutput::Requests(folder) => {
            requests::write(folder, genesis.envelope(), &plan)?;
            Ok(Advised::new(answer(genesis.envelope(), folder, None)).and(requests::NEXT))
        }
        SigningOutput::Bundle(out) => {
            let bundle = sign_bundle(arguments, &media, &root, &genesis, &plan, now)?;
            file::create_file(out, &bundle.envelope.to_canonical(), Access::Public)?;
            let answer = answer(&bundle.envelope, out, Some(bundle.fingerprint()));
            Ok(Advised::new(answer).and(
                "next, on every host: redlatch install BUNDLE; each host shows the same fingerprint\n\
                 store the media apart from each other, and never connect them to a machine with a network",
            ))
        }
    }
}

/// Refuses a path at which no new file can be written.
fn check_new(path: &Path) -> Result<(), FileError> {
    let out = Destination::of(path)?;
    let path = path.to_owned();
    match out.file() {
        None => Err(FileError::NotRegular { path }),
        Some(file) if file.exists() => Err(FileError::Exists { path }),
        Some(_) => Ok(()),
    }
}

fn answer(signed: &Envelope, file: &Path, fingerprint: Option<String>) -> SignedFounding {
    SignedFounding {
        organism: signed.scope.organism_id.to_string(),
        root: signed.key.to_string(),
        file: file.display().to_string(),
        fingerprint,
    }
}

/// Reads a plan that can be signed.
fn read_valid_plan(path: &Path) -> Result<Plan, Failure> {
    let plan = plan::read(path)?;
    let problems = check::problems(&plan);
    if problems.is_empty() {
        return Ok(plan);
    }
    let problems = problems.iter().map(|problem| format!("\n- {}", escape::value(problem)));
    let problems: String = problems.collect();
    let text = format!("{} cannot be signed:{problems}", path.display());
    Err(Failure::new(ExitCode::Usage, text).hint("correct the plan, or create it again with redlatch found plan"))
}

/// Refuses a clock that is more than a day behind the plan file's modification time, or before `CLOCK_MIN_MS`. The
/// clock matters because all hosts take the organism's creation time from this machine.
fn check_clock(now: u64, plan: &Path) -> Result<(), Failure> {
    let modified = std::fs::metadata(plan).and_then(|it| it.modified()).ok();
    let modified = modified.and_then(|it| it.duration_since(UNIX_EPOCH).ok());
    let modified = modified.map_or(0, |since_epoch| u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX));
    let earliest = modified.saturating_sub(DAY_MS).max(CLOCK_MIN_MS);
    if now >= earliest {
        return Ok(());
    }
    let now = rfc3339(now);
    let earliest = rfc3339(earliest);
    let text = format!("the clock of this machine is wrong: it says {now}, which is before {earliest}");
    Err(Failure::new(ExitCode::Usage, text).hint("set it: date --utc --set \"YYYY-MM-DD hh:mm\""))
}

/// Makes and signs the genesis. The organism's id is fixed from here on.
fn signed_genesis(plan: &Plan, root: &SigningKey, now: u64) -> Result<Signed<Genesis>, Failure> {
    let mut unsigned = genesis::of(plan, root.public_key(), now, client::random())?;
    if plan.is_one_server() {
        // `on_one_server` replaces all allowances, so pass on the one for served passkeys if the kernel has it.
        let served = Some(RootAllowance::ServedPasskeys).filter(|it| unsigned.kernel.allows(*it));
        unsigned = on_one_server(unsigned, served.as_slice());
    }
    let signed = genesis::sign(&unsigned, root)?.open();
    signed.map_err(|error| Failure::new(ExitCode::Error, error.to_string()))
}

/// Signs the bundle. Reads the certificates from the files of a company's own authority if the options name one.
/// Otherwise the authority on the media issues them.
fn sign_bundle(
    arguments: &SignFounding,
    media: &RootKeyMedia,
    root: &SigningKey,
    genesis: &Signed<Genesis>,
    plan: &Plan,
    now: u64,
) -> Result<Bundle, Failure> {
    if let (Some(authority), Some(folder)) = (&arguments.authority, &arguments.certificates) {
        let authority = file::read_file(authority)?;
        let issued = requests::issued(folder, &authority, genesis.envelope(), plan, now)?;
        return Bundle::sign(root, genesis.envelope().clone(), plan, authority, issued);
    }
    let files = media.authority()?;
    let authority = CertificateAuthority::of_pem(&files.certificate, &files.key)?;
    let issued = certificates::issue(&authority, genesis.record(), plan)?;
    Bundle::sign(root, genesis.envelope().clone(), plan, files.certificate.into_bytes(), issued)
}

#[cfg(test)]
mod tests {
    use super::super::samples;
    use super::*;

    fn plan_with_choices() -> plan::Plan {
        plan::Plan { boot_policy: Some(plan::BootChoice::Alarm), ..samples::plan() }
    }

    #[test]
    fn refuses_a_plan_that_leaves_the_boot_policy_open() {
        let folder = tempfile::tempdir().expect("a folder");
        let request = arguments(folder.path(), "out");
        std::fs::write(&request.plan, plan::print(&samples::plan()).expect("a plan")).expect("written");
        assert!(sign(&request, |_| Ok(true)).is_err_and(|it| it.text.contains("leaves a choice open")));
    }

    fn arguments(folder: &Path, out: &str) -> SignFounding {
        let media = ["a", "b"].map(|name| folder.join(name));
        for medium in &media {
            std::fs::create_dir_all(medium).expect("created");
        }
        SignFounding {
            plan: folder.join("founding.toml"),
            media: media.into(),
            out: Some(folder.join(out)),
            ..SignFounding::default()
        }
    }

    #[test]
    fn signs_two_organisms_with_the_same_root() {
        let folder = tempfile::tempdir().expect("a folder");
        let folder = folder.path();
        let text = plan::print(&plan_with_choices()).expect("a plan");
        std::fs::write(folder.join("founding.toml"), text).expect("written");
        let signed = ["one.bundle", "two.bundle"].map(|out| {
            let arguments = arguments(folder, out);
            sign(&arguments, |_| Ok(true)).expect("signed");
            let again = sign(&arguments, |_| Ok(true)).expect_err("exists");
            assert!(again.text.contains("already exists"), "{again}");
            Bundle::read(&folder.join(out)).expect("a bundle")
        });
        assert_eq!(signed[0].envelope.key, signed[1].envelope.key);
        assert_eq!(signed[0].record.authority, signed[1].record.authority);
        assert_ne!(signed[0].envelope.scope, signed[1].envelope.scope);
    }

    #[test]
    fn a_plan_with_problems_writes_nothing() {
        let folder = tempfile::tempdir().expect("a folder");
        let folder = folder.path();
        let mut plan = samples::plan();
        plan.parties.retain(|it| it.name != "sentinel");
        let text = plan::print(&plan).expect("a plan");
        std::fs::write(folder.join("founding.toml"), text).expect("written");
        let arguments = arguments(folder, "one.bundle");
        assert!(sign(&arguments, |_| Ok(true)).is_err());
        for medium in &arguments.media {
            let mut files = std::fs::read_dir(medium).expect("a folder");
            assert!(files.next().is_none(), "{}", medium.display());
        }
    }

    #[test]
    fn writes_nothing_without_a_yes_or_with_half_of_an_own_authority() {
        let folder = tempfile::tempdir().expect("a folder");
        let folder = folder.path();
        let text = plan::print(&plan_with_choices()).expect("a plan");
        std::fs::write(folder.join("founding.toml"), text).expect("written");
        let mut request = arguments(folder, "one.bundle");
        let declined = sign(&request, |terms| {
            assert!(terms.contains("persons decide everything"), "{terms}");
            Ok(false)
        });
        assert_eq!(declined.expect_err("no yes").code, ExitCode::Refused);
        request.authority = Some(folder.join("company.pem"));
        let half = sign(&request, |_| Ok(true)).expect_err("no certificates");
        assert_eq!(half.code, ExitCode::Usage);
        for medium in &request.media {
            assert_eq!(std::fs::read_dir(medium).expect("a folder").count(), 0);
        }
    }

    #[test]
    fn refuses_a_clock_that_is_behind() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("founding.toml");
        assert!(check_clock(CLOCK_MIN_MS - 1, &file).is_err());
        assert!(check_clock(CLOCK_MIN_MS, &file).is_ok());
        std::fs::write(&file, "").expect("written");
        let now = world::now_unix_ms();
        assert!(check_clock(now, &file).is_ok());
        assert!(check_clock(now - 2 * DAY_MS, &file).is_err());
    }
}
