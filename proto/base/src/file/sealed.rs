//! Seals private files with `systemd-creds`. A *sealed* file is encrypted so that only this host's TPM can *open*
//! (decrypt) it, and only while the TPM's boot measurements are unchanged.
//!
//! `FILE.sealed` takes the place of the *plain* `FILE`. For a service, the service manager opens the sealed file. For
//! commands that the user root runs, such as `doctor` and `config check`, [`super::read_private`] opens it.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use zeroize::Zeroizing;

use super::FileError;

/// The verb in the error about a sealed file that does not open.
pub(super) const UNSEAL: &str = "unseal";
/// The arguments with which `systemd-creds` opens a sealed file. The empty name accepts a credential of any name.
const DECRYPT: [&str; 2] = ["decrypt", "--name="];

/// The name of the sealed form of a file.
pub fn path_of(plain: &Path) -> PathBuf {
    super::beside(plain, ".sealed")
}

/// Whether only the sealed form of a file exists.
pub fn replaces(plain: &Path) -> bool {
    !plain.exists() && path_of(plain).exists()
}

/// Returns the secret in a sealed file. The error is never [`FileError::Missing`], because a caller would then generate
/// a new key.
pub(super) fn open(sealed: &Path) -> Result<Zeroizing<Vec<u8>>, FileError> {
    let opened = std::fs::read(sealed).and_then(|it| run_systemd_creds(&DECRYPT, &it));
    opened.map(|it| Zeroizing::new(it.stdout)).map_err(FileError::io(UNSEAL, sealed))
}

/// Whether the sealed form of a file opens now.
pub fn opens(plain: &Path) -> bool {
    open(&path_of(plain)).is_ok()
}

/// Checks that the sealed and the plain form of a file hold the same secret, if both exist. They must agree, because a
/// service then gets the sealed form, while a command reads the plain form.
///
/// # Errors
/// [`FileError`] if the sealed form does not open, or holds another secret.
pub fn compare(plain: &Path) -> Result<(), FileError> {
    let sealed = path_of(plain);
    if plain.exists() && sealed.exists() && open(&sealed)? != super::read_private(plain)? {
        let why = io::Error::other(
            "the service gets another secret from the sealed file: remove this file, or use it with `redlatch key seal`",
        );
        return Err(FileError::io("use", plain)(why));
    }
    Ok(())
}

/// Returns the sealed form of a private file, as the credential `name`. It opens only while these registers of the TPM
/// have their present values.
///
/// # Errors
/// [`FileError`] if sealing fails. A mere notice from systemd counts as a failure too. systemd prints one, for example,
/// about registers that hold no measurement.
pub fn seal(plain: &Path, name: &str, registers: &[u8]) -> Result<Vec<u8>, FileError> {
    let secret = super::read_private(plain)?;
    let registers = Vec::from_iter(registers.iter().map(u8::to_string)).join("+");
    let encrypt = ["encrypt", "--with-key=tpm2", &format!("--tpm2-pcrs={registers}"), &format!("--name={name}")];
    let checked = run_systemd_creds(&encrypt, &secret).and_then(|sealed| {
        if !sealed.stderr.is_empty() {
            return Err(error_from_stderr(&sealed));
        }
        let opened = Zeroizing::new(run_systemd_creds(&DECRYPT, &sealed.stdout)?.stdout);
        (opened == secret).then_some(sealed.stdout).ok_or_else(|| io::Error::other("it opens as another secret"))
    });
    checked.map_err(FileError::io("seal", plain))
}

/// Passes bytes through `systemd-creds`. That program reads all input before it writes, so writing the whole input
/// first cannot deadlock.
fn run_systemd_creds(arguments: &[&str], input: &[u8]) -> io::Result<Output> {
    let mut command = Command::new("systemd-creds");
    command.args(arguments).args(["-", "-"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.envs([("SYSTEMD_LOG_LEVEL", "notice"), ("SYSTEMD_LOG_TARGET", "console"), ("TSS2_LOG", "all+none")]);
    let mut child = command.spawn().map_err(|it| io::Error::other(format!("cannot run systemd-creds: {it}")))?;
    let written = child.stdin.take().map_or(Ok(()), |mut it| it.write_all(input));
    let output = child.wait_with_output()?;
    if output.status.success() { written.map(|()| output) } else { Err(error_from_stderr(&output)) }
}

fn error_from_stderr(output: &Output) -> io::Error {
    io::Error::other(format!("systemd-creds says: {}", String::from_utf8_lossy(&output.stderr).trim()))
}
