//! Finds the SHA-256 of each program in a verified release of redlatch itself, and compares packages with that release.
//!
//! A running node, verifier, sentinel or actuator reports the hash of its program. The manifest of a release has only
//! the hashes of whole Debian packages. So this module extracts each program from its package, and hashes it.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};
use std::{fs, io};

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, FileError};
use redlatch_types::Digest;
use redlatch_types::records::ReleaseChannel;

use super::folder::{FILES, entries, verify};
use crate::answer::{ReleaseFile, ReleaseManifest, ReleasedBuilds};
use crate::failure::Failure;
use crate::receipt::Rejection;

/// The product name that the release must have. The release of another product has passed other release tests, so its
/// files are not accepted, even if they are named like redlatch's packages.
const PRODUCT: &str = "redlatch";
/// The roles whose parties report the hashes of their programs.
const ROLES: [&str; 4] = ["node", "verifier", "sentinel", "actuator"];

/// Verifies the folder of a stable release of redlatch, and returns its builds. If `packages` is given, also compares
/// each package of redlatch in that folder with the release. Asks no node, and runs nothing of the release.
///
/// # Errors
/// [`Failure`] if the policy rejects the release, if it lacks an evidence rule or a program, or if `packages` has no
/// package.
pub fn released_builds(folder: &Path, policy: &Path, packages: Option<&Path>) -> Result<ReleasedBuilds, Failure> {
    let verified = verify(folder, policy, ReleaseChannel::Stable)?.map_err(|rejection| {
        let hint = "get the folder again, or name the releasing organism's current trust policy with --policy";
        match rejection {
            Rejection::Invalid(reason) => Failure::new(ExitCode::Error, reason).hint(hint),
            Rejection::PolicyNotMet(reason) => Failure::new(ExitCode::Refused, reason).hint(hint),
        }
    })?;
    if !verified.has_rule {
        return Err(Failure::new(ExitCode::Refused, "no evidence rule has fixed the gates of this release")
            .hint("let persons ratify its brief with redlatch propose evidence --release FILE, and release again"));
    }
    let built_by = verified.release.builders();
    let manifest = verified.release.manifest;
    let not_run = verified.release.gates.into_iter().filter(|it| it.state == "not_run");
    let released =
        BTreeMap::from_iter(packages_of(&manifest).map(|package| (package.name.clone(), package.sha256.clone())));
    Ok(ReleasedBuilds {
        builds: program_hashes(&folder.join(FILES), &manifest)?,
        differing_packages: packages.map(|it| differing(it, &released)).transpose()?,
        packages: released,
        origin: verified.origin,
        version: manifest.version,
        manifest: manifest.digest,
        built_by,
        gates_not_run: not_run.map(|it| it.name).collect(),
    })
}

fn is_package(name: &str) -> bool {
    name.starts_with(PRODUCT) && name.ends_with(".deb")
}

fn packages_of(manifest: &ReleaseManifest) -> impl Iterator<Item = &ReleaseFile> {
    manifest.files.iter().filter(|file| file.kind == "artifact" && is_package(&file.name))
}

/// For each role, the SHA-256 of its program in each of its packages. Every role in `ROLES` must have a package.
fn program_hashes(files: &Path, manifest: &ReleaseManifest) -> Result<BTreeMap<String, Vec<String>>, Failure> {
    if manifest.name != PRODUCT {
        return Err(Failure::usage(format!("this is a release of {}, and not of {PRODUCT}", manifest.name)));
    }
    let mut hashes = BTreeMap::<String, Vec<String>>::new();
    for role in ROLES.into_iter().chain(ReleasedBuilds::SERVICES) {
        let program = if role == "tool" { PRODUCT.to_owned() } else { format!("{PRODUCT}-{role}") };
        let found = hashes.entry(role.to_owned()).or_default();
        for package in packages_of(manifest).filter(|package| package.name.starts_with(&format!("{program}_"))) {
            found.push(program_hash(files, package, &program)?.to_string());
        }
        if found.is_empty() && ROLES.contains(&role) {
            return Err(Failure::usage(format!("the release has no package {program}"))
                .hint("release all files of make package"));
        }
    }
    Ok(hashes)
}

/// The SHA-256 of a program in a package. This works on a private copy of the package, and checks the copy's hash
/// again, because the folder can change after its verification.
fn program_hash(files: &Path, package: &ReleaseFile, program: &str) -> Result<Digest, Failure> {
    let temporary = || tempfile::NamedTempFile::new().map_err(FileError::io("create a file in", &std::env::temp_dir()));
    let source = files.join(&package.name);
    let mut copy = temporary()?;
    let extracted = temporary()?;
    fs::File::open(&source)
        .and_then(|mut original| io::copy(&mut original, &mut copy))
        .map_err(FileError::io("copy", &source))?;
    if file::digest_file(copy.path())?.to_string() != package.sha256 {
        return Err(Failure::new(ExitCode::Error, format!("{} differs from the manifest", source.display())));
    }
    extract(copy.path(), program, extracted.as_file()).map_err(|error| {
        Failure::new(ExitCode::Error, format!("cannot read {program} in {}: {error}", source.display()))
            .hint("this needs dpkg-deb, tar, and room in the temporary folder")
    })?;
    Ok(file::digest_file(extracted.path())?)
}

/// Extracts `/usr/bin/PROGRAM` from a Debian package into `out`. No file is created at a path that the package names.
fn extract(package: &Path, program: &str, out: &fs::File) -> io::Result<()> {
    let run = |command: &mut Command, out: &fs::File| -> io::Result<()> {
        let status = command.stdin(Stdio::null()).stdout(out.try_clone()?).stderr(Stdio::null()).status()?;
        // Also require some output, because tar succeeds and writes nothing if the path is a link.
        if status.success() && out.metadata()?.len() > 0 {
            Ok(())
        } else {
            Err(io::Error::other(format!("{} has not found it ({status})", command.get_program().display())))
        }
    };
    let archive = tempfile::NamedTempFile::new()?;
    run(Command::new("dpkg-deb").arg("--fsys-tarfile").arg(package), archive.as_file())?;
    run(Command::new("tar").arg("-xOf").arg(archive.path()).arg(format!("./usr/bin/{program}")), out)
}

/// The names of the packages in a folder that are not in the release, or have different bytes there. `released` has the
/// SHA-256 of each released package, by name.
fn differing(folder: &Path, released: &BTreeMap<String, String>) -> Result<Vec<String>, Failure> {
    let names = entries(folder).into_iter().filter_map(|path| Some(path.file_name()?.to_string_lossy().into_owned()));
    let names = Vec::from_iter(names.filter(|it| is_package(it)));
    if names.is_empty() {
        return Err(Failure::usage(format!("{} is no folder with packages of {PRODUCT}", folder.display())));
    }
    let mut differing = Vec::new();
    for name in names {
        if released.get(&name) != Some(&file::digest_file(&folder.join(&name))?.to_string()) {
            differing.push(name);
        }
    }
    Ok(differing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_needs_the_released_name_and_bytes() {
        let folder = tempfile::tempdir().unwrap();
        let released =
            ["redlatch_1.deb", "redlatch-node_1.deb"].map(|it| (it.to_owned(), Digest::of(b"a").to_string()));
        let compare = || differing(folder.path(), &BTreeMap::from(released.clone()));
        assert!(compare().is_err());
        for (name, bytes) in
            [("redlatch_1.deb", "a"), ("redlatch-node_1.deb", "b"), ("redlatch_2.deb", "a"), ("sbom", "b")]
        {
            fs::write(folder.path().join(name), bytes).unwrap();
        }
        assert_eq!(compare().unwrap(), ["redlatch-node_1.deb", "redlatch_2.deb"]);
    }

    #[test]
    fn rejects_another_product_and_a_missing_changed_or_unreadable_package() {
        let (folder, name) = (tempfile::tempdir().unwrap(), "redlatch-node_1.deb");
        fs::write(folder.path().join(name), "a").unwrap();
        for (product, kind, bytes, cause) in [
            ("app", "artifact", b"a", "a release of app"),
            (PRODUCT, "sbom", b"a", "no package redlatch-node"),
            (PRODUCT, "artifact", b"b", "differs from the manifest"),
            (PRODUCT, "artifact", b"a", "cannot read redlatch-node"),
        ] {
            let file =
                serde_json::json!({"kind": kind, "name": name, "bytes": "1", "sha256": Digest::of(bytes).to_string()});
            let manifest = serde_json::json!({
                "digest": "", "name": product, "version": "", "repository": "", "commit": "", "files": [file]
            });
            let failure = program_hashes(folder.path(), &serde_json::from_value(manifest).unwrap()).unwrap_err();
            assert!(failure.text.contains(cause), "{failure}");
        }
    }
}
