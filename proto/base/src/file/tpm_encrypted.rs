//! Encrypts private files with `systemd-creds`, for `redlatch key seal`. Only this host's TPM can decrypt them, and
//! only while its boot measurements are unchanged.
//!
//! `FILE.sealed` replaces `FILE`. For a service, the service manager decrypts it. For commands that the user root runs,
//! such as `doctor` and `config check`, [`super::read_private`] does.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use zeroize::Zeroizing;

use super::FileError;

/// The verb in the error about a file that cannot be decrypted.
pub(super) const DECRYPT_VERB: &str = "unseal";
/// The arguments with which `systemd-creds` decrypts a file. The empty name accepts a credential of any name.
const DECRYPT_ARGUMENTS: [&str; 2] = ["decrypt", "--name="];

/// The name of the encrypted form of a file.
pub fn path_of(plain: &Path) -> PathBuf {
    super::beside(plain, ".sealed")
}

/// Whether only the encrypted form of a file exists.
pub fn replaces(plain: &Path) -> bool {
    !plain.exists() && path_of(plain).exists()
}

/// Returns the secret in an encrypted file. The error is never [`FileError::Missing`], because a caller would then
/// generate a new key.
pub(super) fn decrypt(encrypted: &Path) -> Result<Zeroizing<Vec<u8>>, FileError> {
    let decrypted = std::fs::read(encrypted).and_then(|bytes| run_systemd_creds(&DECRYPT_ARGUMENTS, &bytes));
    decrypted.map(|it| Zeroizing::new(it.stdout)).map_err(FileError::io(DECRYPT_VERB, encrypted))
}

/// Whether the encrypted form of a file can be decrypted now.
pub fn can_decrypt(plain: &Path) -> bool {
    decrypt(&path_of(plain)).is_ok()
}

/// Checks that the encrypted and the plain form of a file hold the same secret, if both exist. They must agree, because
/// a service then gets the encrypted form, while a command reads the plain form.
///
/// # Errors
/// [`FileError`] if the encrypted form cannot be decrypted, or holds another secret.
pub fn compare(plain: &Path) -> Result<(), FileError> {
    let encrypted = path_of(plain);
    if plain.exists() && encrypted.exists() && decrypt(&encrypted)? != super::read_private(plain)? {
        let why = io::Error::other(
            "the service gets another secret from the sealed file: remove this file, or use it with `redlatch key seal`",
        );
        return Err(FileError::io("use", plain)(why));
    }
    Ok(())
}

/// Encrypts a private file as the credential `name`. It can be decrypted only while these registers of the TPM have
/// their present values.
///
/// # Errors
/// [`FileError`] if that fails. A mere notice from systemd counts as a failure too. systemd prints one, for example,
/// about registers that hold no measurement.
pub fn encrypt(plain: &Path, name: &str, registers: &[u8]) -> Result<Vec<u8>, FileError> {
    let secret = super::read_private(plain)?;
    let registers = Vec::from_iter(registers.iter().map(u8::to_string)).join("+");
    let arguments = ["encrypt", "--with-key=tpm2", &format!("--tpm2-pcrs={registers}"), &format!("--name={name}")];
    let checked = run_systemd_creds(&arguments, &secret).and_then(|encrypted| {
        if !encrypted.stderr.is_empty() {
            return Err(error_from_stderr(&encrypted));
        }
        let decrypted = Zeroizing::new(run_systemd_creds(&DECRYPT_ARGUMENTS, &encrypted.stdout)?.stdout);
        (decrypted == secret).then_some(encrypted.stdout).ok_or_else(|| io::Error::other("it opens as another secret"))
    });
    checked.map_err(FileError::io("seal", plain))
}

/// Passes bytes through `systemd-creds`. That program reads all input before it writes, so writing the whole input
/// first cannot deadlock.
fn run_systemd_creds(arguments: &[&str], input: &[u8]) -> io::Result<Output> {
    let mut command = Command::new("systemd-creds");
    command.args(arguments).args(["-", "-"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.envs([("SYSTEMD_LOG_LEVEL", "notice"), ("SYSTEMD_LOG_TARGET", "console"), ("TSS2_LOG", "all+none")]);
    let mut child = command.spawn().map_err(|error| io::Error::other(format!("cannot run systemd-creds: {error}")))?;
    let written = child.stdin.take().map_or(Ok(()), |mut it| it.write_all(input));
    let output = child.wait_with_output()?;
    if output.status.success() { written.map(|()| output) } else { Err(error_from_stderr(&output)) }
}

fn error_from_stderr(output: &Output) -> io::Error {
    io::Error::other(format!("systemd-creds says: {}", String::from_utf8_lossy(&output.stderr).trim()))
}
