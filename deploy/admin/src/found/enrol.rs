//! `redlatch enrol`: generates the keys of one party on the host that uses them.
//!
//! ```text
//!   keys/party ─▶ keys/*.key ─▶ tls/tls.key ─▶ NAME.enrol (public) ─▶ redlatch found plan
//! ```
//!
//! An existing key is never replaced. So an interrupted command can be repeated, and continues with the same keys.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use clap::Args;
use rand_core::RngCore;
use rcgen::{KeyPair, PublicKeyData};
use redlatch_base::build_id::build_id_of;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::keys::{TokenUri, open_or_create_key};
use redlatch_base::world;
use redlatch_client::answer::NewEnrolment;
use redlatch_client::{Failure, environment};
use redlatch_terminal::pasted;
use redlatch_types::{FailureDomain, OrganismId};
use zeroize::Zeroizing;

use super::authority::request;
use super::certificates;
use super::enrolment::{self, Enrolment, PartyRole};
use super::system::{HostSystem, run, sibling_program};
use crate::Advised;
use crate::instance::Instance;

/// Options of `redlatch enrol`.
#[derive(Args)]
pub struct Enrol {
    /// What the party does in the organism. For an effector, write `effector`, which is another name for `gate`.
    pub role: PartyRole,
    /// Name of the party: a-z 0-9 . _ -
    pub name: String,
    /// Folder for the keys and the public file. If a node has the default folder, a verifier gets its subfolder `verifier`.
    /// In /etc/redlatch/ROLE@NAME, a party that shares its server gets an account and a unit of its own.
    #[arg(long, value_name = "DIR", default_value = "/etc/redlatch")]
    pub folder: PathBuf,
    /// Host name or IP address at which the other parties reach this host, without a port. Only for nodes, verifiers,
    /// sentinel and actuator.
    #[arg(long, value_name = "HOST")]
    pub address: Option<String>,
    /// What this host shares with others that may fail together, for example a data centre. Only for nodes, verifiers,
    /// sentinel and actuator.
    #[arg(long, value_name = "NAME")]
    pub domain: Option<FailureDomain>,
    /// Executable that the party runs. Default: redlatch-ROLE beside this tool, or in the PATH.
    #[arg(long, value_name = "PATH")]
    pub program: Option<PathBuf>,
    /// Also write NAME.csr, a request (PKCS #10) for your company's authority. It names the organism with this id.
    #[arg(long, value_name = "ORGANISM", value_parser = pasted::id::<OrganismId>)]
    pub request: Option<OrganismId>,
    /// Generate the signing keys in this PKCS #11 token: pkcs11:token=LABEL?module-path=LIBRARY&pin-source=FILE. Only for
    /// nodes, verifiers, sentinel and actuator.
    #[arg(long, value_name = "URI")]
    pub token: Option<TokenUri>,
    /// Add 10, 20, 30 or 40 to the party's ports, because its server has another party of the same role.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    pub port_offset: u16,
}

/// Generates the keys of a party, and writes its public file.
///
/// # Errors
/// [`Failure`] if the request does not fit the role, if the folder belongs to another party, or if the token fails.
pub fn enrol(request: &Enrol) -> Result<Advised<NewEnrolment>, Failure> {
    if request.token.is_some() && !request.role.is_roster_member() {
        let text = format!("the role {} cannot keep its key in a token", request.role);
        return Err(Failure::new(ExitCode::Usage, text).hint("repeat the command without --token"));
    }
    let EnrolmentFile { enrolment, file } = create(request)?;
    let name = &enrolment.name;
    let file = file.display();
    let answer =
        NewEnrolment { party: enrolment.party(), file: file.to_string(), fingerprint: enrolment.fingerprint() };
    Ok(Advised::new(answer)
        .and_if(
            enrolment.role == PartyRole::Person,
            format!("next: create the passkeys of {name}: redlatch console enrol --person {name} --out passkeys"),
        )
        .and_if(
            request.request.is_some(),
            format!("{name}.csr beside it is the request for your company's authority"),
        )
        .and(format!(
            "next: send {file} to the person who runs redlatch found plan or redlatch admit, and read the fingerprint aloud to them"
        )))
}

/// Enrols a party of a development organism. Each roster member gets a failure domain with its own name.
///
/// # Errors
/// As `redlatch enrol`.
pub(crate) fn enrol_locally(role: PartyRole, name: &str, folder: &Path, host: IpAddr) -> Result<Enrolment, Failure> {
    let arguments = Enrol {
        role,
        name: name.to_owned(),
        folder: folder.to_owned(),
        address: role.is_roster_member().then(|| host.to_string()),
        domain: name.parse().ok().filter(|_| role.is_roster_member()),
        program: None,
        request: None,
        token: None,
        port_offset: 0,
    };
    Ok(create(&arguments)?.enrolment)
}

#[derive(Debug)]
struct EnrolmentFile {
    enrolment: Enrolment,
    file: PathBuf,
}

/// Creates the party's folders, keys and public file, as far as they are missing.
fn create(arguments: &Enrol) -> Result<EnrolmentFile, Failure> {
    let role = arguments.role;
    let system = HostSystem::local();
    let folder = &system.folder_for(role, &arguments.folder);
    enrolment::check_name(&arguments.name)
        .map_err(|why| Failure::new(ExitCode::Usage, why).hint("choose a short name, for example n1 or anna"))?;
    let mut enrolment = Enrolment { port_offset: arguments.port_offset, ..Enrolment::new(role, &arguments.name) };
    enrolment.check_port_offset().map_err(Failure::usage)?;
    check_instance(folder, role)?;
    add_host_details(&mut enrolment, arguments)?;
    let file = folder.join(format!("{}.enrol", enrolment.name));
    if role == PartyRole::Gate
        && let Ok(folder) = std::path::absolute(folder)
        && let Some(owner) = system.unit_folders(role, &folder).and_then(|it| system.owner(&folder, &it.home))
    {
        // The folder belongs to the account of a gate's service, and root must create no key there. So that account
        // runs `redlatch enrol`, unless the enrolment exists and no certificate request is wanted.
        if arguments.request.is_some() || !enrolment::read(&file).is_ok_and(|it| it.party() == enrolment.party()) {
            let mut command = owner.command(sibling_program("redlatch"));
            command.arg("enrol").args(arguments.request.map(|it| format!("--request={it}")));
            command.arg("--folder").arg(folder).args(["--", "gate", &arguments.name]);
            run(&mut command, b"").map_err(|failure| Failure::new(ExitCode::Usage, failure.text))?;
        }
        return Ok(EnrolmentFile { enrolment: enrolment::read(&file)?, file });
    }
    let keys = folder.join("keys");
    let tls = folder.join("tls");
    // Only the keys are private. The processes read their configuration and certificates with other accounts.
    std::fs::create_dir_all(&tls).map_err(|error| {
        let text = format!("cannot create {}: {error}", tls.display());
        Failure::new(ExitCode::Error, text).hint("run the command as root, or choose a --folder")
    })?;
    file::create_private_folder(&keys)?;
    reserve_folder(folder, &keys.join("party"), &enrolment.party())?;
    let key = add_keys(&mut enrolment, &keys, &tls, arguments.token.as_ref())?;
    write(&file, &enrolment)?;
    if let Some(organism) = arguments.request {
        let text = request(&certificates::identity(organism, &enrolment)?, &key)?;
        file::replace_file(&folder.join(format!("{}.csr", enrolment.name)), text.as_bytes(), Access::Public)?;
    }
    Ok(EnrolmentFile { enrolment, file })
}

/// A folder `ROLE@NAME` has a systemd unit of its own. Refuses such a folder if its unit could not run this party.
fn check_instance(folder: &Path, role: PartyRole) -> Result<(), Failure> {
    let checked = match Instance::of(folder) {
        Some(instance) if instance.role != role.to_string() => {
            Err(format!("{} is for the role {}", folder.display(), instance.role))
        }
        Some(instance) => instance.check(),
        None => Ok(()),
    };
    checked.map_err(|why| Failure::usage(why).hint("choose another --folder, such as /etc/redlatch/verifier@v4"))
}

/// Adds address, failure domain and build. Roster members need them, and subjects have none.
fn add_host_details(enrolment: &mut Enrolment, arguments: &Enrol) -> Result<(), Failure> {
    let role = enrolment.role;
    let usage = |text: String| Failure::new(ExitCode::Usage, text);
    if !role.is_roster_member() {
        let given = [
            ("--address", arguments.address.is_some()),
            ("--domain", arguments.domain.is_some()),
            ("--program", arguments.program.is_some()),
        ];
        return match given.iter().find(|(_, is_given)| *is_given) {
            None => Ok(()),
            Some((option, _)) => {
                let why = match role {
                    PartyRole::Brain => "its callers name it in their configuration",
                    _ => "no other party calls it",
                };
                let text = format!("the role {role} has no {option}: {why}");
                Err(usage(text).hint("repeat the command without this option"))
            }
        };
    }
    let (Some(address), Some(domain)) = (&arguments.address, &arguments.domain) else {
        let text = format!("the role {role} needs --address and --domain");
        return Err(usage(text).hint(
            "for example --address n1.example.com --domain berlin; hosts that can fail together share a domain",
        ));
    };
    let address = address.trim().to_ascii_lowercase();
    enrolment.address = match address.parse::<std::net::Ipv6Addr>() {
        Ok(address) => format!("[{address}]"),
        Err(_) => address,
    };
    enrolment::check_address(&enrolment.address)
        .map_err(|why| usage(why).hint("for example --address n1.example.com"))?;
    enrolment.domain = domain.to_string();
    let program = match &arguments.program {
        Some(program) => program.clone(),
        None => find_program(role)?,
    };
    enrolment.build = build_id_of(&program).map_err(|error| {
        let text = format!("cannot read the program {}: {error}", program.display());
        usage(text).hint("name the executable that this host will run with --program")
    })?;
    Ok(())
}

/// Finds the executable of a role.
fn find_program(role: PartyRole) -> Result<PathBuf, Failure> {
    let name = format!("redlatch-{role}");
    let this_executable = std::env::current_exe().ok();
    let beside = this_executable.map(|it| it.with_file_name(&name));
    let path = environment::variable("PATH").unwrap_or_default();
    let in_path = std::env::split_paths(&path).map(|it| it.join(&name));
    let mut paths = beside.into_iter().chain(in_path);
    paths.find(|it| it.is_file()).ok_or_else(|| {
        let text = format!("{name} is neither beside this tool nor in the PATH");
        Failure::new(ExitCode::Usage, text).hint("install it first, or name the executable with --program")
    })
}

/// Reserves the folder for `party` by writing that name into `file`. Fails if another party has reserved the folder.
/// Key files have the same names for every party, so two parties in one folder would share their keys.
fn reserve_folder(folder: &Path, file: &Path, party: &str) -> Result<(), Failure> {
    match file::create_file(file, party.as_bytes(), Access::Private) {
        Err(FileError::Exists { .. }) => {}
        created => return Ok(created?),
    }
    let found = file::read_file(file)?;
    let owner = String::from_utf8_lossy(&found);
    if owner.trim() == party {
        return Ok(());
    }
    let text = format!("{} has the keys of {}, and no two parties may share a key", folder.display(), owner.trim());
    Err(Failure::new(ExitCode::Usage, text).hint(format!("enrol {party} in another folder: --folder DIR")))
}

/// Generates the missing secrets of a party in the folders `keys` and `tls`, and adds the public keys to its enrolment.
/// Returns the TLS key.
pub(super) fn add_keys(
    enrolment: &mut Enrolment,
    keys: &Path,
    tls: &Path,
    token: Option<&TokenUri>,
) -> Result<KeyPair, Failure> {
    add_signing_keys(enrolment, keys, token)?;
    if enrolment.role == PartyRole::Verifier {
        create_passphrase(&keys.join("share.passphrase"))?;
    }
    let key = tls_key(&tls.join("tls.key"))?;
    enrolment.tls_key = BASE64_STANDARD.encode(key.subject_public_key_info());
    Ok(key)
}

/// Reads the signing keys, or creates them.
fn add_signing_keys(enrolment: &mut Enrolment, folder: &Path, token: Option<&TokenUri>) -> Result<(), Failure> {
    let mut has_token = false;
    for name in enrolment.role.key_names() {
        let path = folder.join(format!("{name}.key"));
        if has_token && token.is_none() && matches!(file::read_private(&path), Err(FileError::Missing { .. })) {
            let text = format!("{} is missing, and the other keys are in a PKCS #11 token", path.display());
            return Err(Failure::new(ExitCode::Usage, text).hint("repeat the command with --token"));
        }
        let key = open_or_create_key(&path, token, &format!("{} {name}", enrolment.party()), &mut world::rng())?;
        has_token |= key.is_external();
        enrolment.keys.insert((*name).to_owned(), key.public_key().to_string());
    }
    Ok(())
}

/// Creates the passphrase of a verifier's key shares, unless it exists.
fn create_passphrase(path: &Path) -> Result<(), Failure> {
    match file::read_private(path) {
        Err(FileError::Missing { .. }) => {
            let mut random_bytes = Zeroizing::new([0; 32]);
            world::rng().fill_bytes(&mut random_bytes[..]);
            let text = Zeroizing::new(hex::encode(&random_bytes[..]));
            Ok(file::create_file(path, text.as_bytes(), Access::Private)?)
        }
        found => Ok(found.map(drop)?),
    }
}

/// Reads the private TLS key, or creates it.
pub(super) fn tls_key(path: &Path) -> Result<KeyPair, Failure> {
    Ok(match file::read_private(path) {
        Err(FileError::Missing { .. }) => {
            let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(|error| {
                let text = format!("cannot create a TLS key: {error}");
                Failure::new(ExitCode::Error, text)
            })?;
            let pem = Zeroizing::new(key.serialize_pem());
            file::create_file(path, pem.as_bytes(), Access::Private)?;
            key
        }
        found => {
            let pem = found?;
            KeyPair::from_pem(&String::from_utf8_lossy(&pem)).map_err(|error| {
                let text = format!("{} is not a TLS key: {error}", path.display());
                Failure::new(ExitCode::Usage, text)
                    .hint("move the file away, and repeat the command: it creates a new key")
            })?
        }
    })
}

/// Writes the public file. If the file exists, only checks that it holds the same enrolment.
fn write(path: &Path, enrolment: &Enrolment) -> Result<(), Failure> {
    let text = enrolment::print(enrolment)?;
    match file::create_file(path, text.as_bytes(), Access::Public) {
        Err(FileError::Exists { .. }) => {}
        created => return Ok(created?),
    }
    let found = enrolment::read(path)?;
    let differences = [
        ("address", found.address != enrolment.address),
        ("failure domain", found.domain != enrolment.domain),
        ("port offset", found.port_offset != enrolment.port_offset),
        ("build", found.build != enrolment.build),
        ("keys", found.keys != enrolment.keys || found.tls_key != enrolment.tls_key),
        ("name", found.party() != enrolment.party()),
    ];
    let differences = differences.iter().filter(|(_, differs)| *differs);
    let named: Vec<&str> = differences.map(|(what, _)| *what).collect();
    if named.is_empty() {
        return Ok(());
    }
    let text = format!("{} already exists with another {}", path.display(), named.join(", "));
    Err(Failure::new(ExitCode::Usage, text)
        .hint("to write it anew, delete this file and repeat the command: the keys stay the same"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    /// Arguments for a node with an empty program.
    fn node(folder: &Path) -> Enrol {
        Enrol {
            request: None,
            token: None,
            port_offset: 0,
            role: PartyRole::Node,
            name: "n1".to_owned(),
            folder: folder.join("redlatch"),
            address: Some("N1.example.com".to_owned()),
            domain: Some("berlin".parse().expect("a name")),
            program: Some("/dev/null".into()),
        }
    }

    fn person(folder: &Path) -> Enrol {
        Enrol {
            role: PartyRole::Person,
            name: "anna".to_owned(),
            address: None,
            domain: None,
            program: None,
            ..node(folder)
        }
    }

    fn refused(arguments: &Enrol) -> String {
        let failure = create(arguments).expect_err("it must be refused");
        assert_eq!(failure.code, ExitCode::Usage, "{failure}");
        failure.to_string()
    }

    #[test]
    fn draws_private_keys_and_leaves_one_public_file() {
        let folder = tempfile::tempdir().expect("a folder");
        let arguments = node(folder.path());
        let EnrolmentFile { enrolment, file } = create(&arguments).expect("enrolled");
        assert_eq!(enrolment.check(), Ok(()));
        assert_eq!(enrolment.address, "n1.example.com");
        assert_eq!(enrolment::read(&file).as_ref(), Ok(&enrolment));
        for name in ["keys/log.key", "keys/cosigner.key", "keys/record.key", "tls/tls.key"] {
            let found = std::fs::metadata(arguments.folder.join(name)).expect("the key must exist");
            assert_eq!(found.permissions().mode() & 0o777, 0o600, "{name}");
        }
    }

    #[test]
    fn a_repeated_enrolment_keeps_the_keys() {
        let folder = tempfile::tempdir().expect("a folder");
        let arguments = node(folder.path());
        let EnrolmentFile { enrolment: first, file } = create(&arguments).expect("enrolled");
        assert_eq!(create(&arguments).expect("the same").enrolment, first);
        // As if the command had been killed before it wrote the last files.
        std::fs::remove_file(&file).expect("removed");
        std::fs::remove_file(arguments.folder.join("keys/record.key")).expect("removed");
        let finished = create(&arguments).expect("finished").enrolment;
        assert_eq!(finished.keys["log"], first.keys["log"]);
        assert_ne!(finished.keys["record"], first.keys["record"]);
        assert_eq!(finished.tls_key, first.tls_key);
    }

    #[test]
    fn refuses_another_party_in_the_same_folder() {
        let folder = tempfile::tempdir().expect("a folder");
        create(&node(folder.path())).expect("enrolled");
        let text = refused(&person(folder.path()));
        assert!(text.contains("node/n1") && text.contains("person/anna"), "{text}");
        let renamed = Enrol { name: "n2".to_owned(), ..node(folder.path()) };
        assert!(refused(&renamed).contains("node/n1"));
    }

    #[test]
    fn refuses_to_change_a_finished_enrolment() {
        let folder = tempfile::tempdir().expect("a folder");
        create(&node(folder.path())).expect("enrolled");
        let moved = Enrol { address: Some("other.example.com".to_owned()), ..node(folder.path()) };
        assert!(refused(&moved).contains("another address"));
    }

    #[test]
    fn refuses_a_key_that_others_can_read() {
        let folder = tempfile::tempdir().expect("a folder");
        let arguments = node(folder.path());
        create(&arguments).expect("enrolled");
        for name in ["keys/log.key", "tls/tls.key"] {
            let path = arguments.folder.join(name);
            let set = |mode| std::fs::set_permissions(&path, PermissionsExt::from_mode(mode));
            set(0o644).expect("changed");
            assert!(refused(&arguments).contains("can be read by others"), "{name}");
            set(0o600).expect("changed");
        }
    }

    #[test]
    fn a_verifier_also_gets_a_passphrase() {
        let folder = tempfile::tempdir().expect("a folder");
        let arguments = Enrol { role: PartyRole::Verifier, name: "v1".to_owned(), ..node(folder.path()) };
        let path = arguments.folder.join("keys/share.passphrase");
        create(&arguments).expect("enrolled");
        let first = file::read_private(&path).expect("private");
        create(&arguments).expect("the same");
        assert_eq!(file::read_private(&path).expect("private"), first);
    }

    #[test]
    fn refuses_options_that_do_not_fit_the_role() {
        let folder = tempfile::tempdir().expect("a folder");
        let cases = [
            (Enrol { address: None, ..node(folder.path()) }, "needs --address and --domain"),
            (Enrol { domain: None, ..node(folder.path()) }, "needs --address and --domain"),
            (Enrol { address: Some("n1:7400".into()), ..node(folder.path()) }, "has a port"),
            (Enrol { program: Some("/none/there".into()), ..node(folder.path()) }, "cannot read the program"),
            (Enrol { address: Some("a".into()), ..person(folder.path()) }, "has no --address"),
            (Enrol { name: "a/b".into(), ..person(folder.path()) }, "has a /"),
            (Enrol { name: "Anna".into(), ..person(folder.path()) }, "is no name"),
        ];
        for (arguments, expected) in cases {
            let text = refused(&arguments);
            assert!(text.contains(expected), "{text}");
            assert!(!arguments.folder.exists(), "nothing may be written: {text}");
        }
    }
}
