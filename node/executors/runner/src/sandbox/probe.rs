//! Finds out whether the sandbox works on this host, and tells the operator the remedy if it does not.

use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::{fs, io};

use redlatch_base::exit::{ExitCode, Failure};

use super::launch::{self, Launch};
use super::{PROBE_TIME_LIMIT, SandboxProgram, watch};
use crate::config::SandboxConfig;

/// This file contains 1 if a program needs an AppArmor profile to use a user namespace.
const APPARMOR_SETTING: &str = "/proc/sys/kernel/apparmor_restrict_unprivileged_userns";

/// Checks that a command starts in a sandbox with these settings, and cannot read any of the `hidden` paths.
///
/// # Errors
/// [`Failure`] with the remedy, also if a toolchain is missing.
pub(crate) fn probe(config: &SandboxConfig, hidden: &[&Path]) -> Result<(), Failure> {
    let has_network = true;
    for visible in launch::visible(config, has_network) {
        let is_toolchain = config.toolchains.contains(&visible);
        let real = match visible.canonicalize() {
            Ok(real) => real,
            Err(error) if is_toolchain => return Err(invalid(&visible, &error.to_string())),
            // The sandbox mounts only the system paths that exist.
            Err(_) => continue,
        };
        let is_inside = |path: &&&Path| path.canonicalize().unwrap_or(path.to_path_buf()).starts_with(&real);
        if let Some(secret) = hidden.iter().find(is_inside) {
            return Err(invalid(&visible, &format!("a check could read {}", secret.display())));
        }
    }
    run_empty_command(config).map_err(|error| {
        Failure::new(ExitCode::Usage, format!("the sandbox does not start, and no check runs without it: {error}"))
            .hint(remedy_for(&fs::read_to_string(APPARMOR_SETTING).unwrap_or_default()))
    })
}

fn run_empty_command(config: &SandboxConfig) -> io::Result<()> {
    let folder = tempfile::tempdir()?;
    let tree = folder.path().join("tree");
    fs::create_dir(&tree)?;
    let program = SandboxProgram::new(&tree, "true", PROBE_TIME_LIMIT);
    let launch = Launch::new(config, &program, None, None)?;
    let end = watch::run(launch, config, None, &program, &AtomicBool::new(false))?.end;
    let log = String::from_utf8_lossy(&end.log).trim().replace('\n', "; ");
    match end.status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) if log.is_empty() => Err(io::Error::other(format!("bwrap has ended with {status}"))),
        _ => Err(io::Error::other(log)),
    }
}

/// Chooses the remedy from the content of [`APPARMOR_SETTING`].
fn remedy_for(apparmor_setting: &str) -> &'static str {
    match apparmor_setting.trim() {
        "1" => {
            "AppArmor denies bubblewrap its namespaces, as on Ubuntu 24.04. To allow them, run: \
                sudo apt-get install bubblewrap apparmor-profiles && \
                sudo install -m 644 /usr/share/apparmor/extra-profiles/bwrap-userns-restrict /etc/apparmor.d/ && \
                sudo apparmor_parser -r /etc/apparmor.d/bwrap-userns-restrict"
        }
        _ => {
            "install bubblewrap 0.8 or later (sudo apt-get install bubblewrap), and allow user namespaces; \
                for a container, see docs/operate/containers.md#what-bubblewrap-needs"
        }
    }
}

fn invalid(path: &Path, what: &str) -> Failure {
    Failure::new(ExitCode::Usage, format!("the sandbox shows {}: {what}", path.display()))
        .hint("correct `sandbox.toolchains`, or move the runner's files")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_a_toolchain_that_contains_a_key() {
        let data = tempfile::tempdir().expect("a folder");
        let config = SandboxConfig { toolchains: vec![data.path().to_owned()], ..SandboxConfig::default() };
        let failure = probe(&config, &[&data.path().join("key")]).expect_err("refused");
        assert!(failure.text.contains("a check could read"), "{}", failure.text);
    }

    #[test]
    fn names_apparmor_and_its_steps_only_where_it_restricts_namespaces() {
        assert!(["AppArmor", "apparmor_parser"].iter().all(|it| remedy_for("1\n").contains(it)));
        assert!(["0\n", ""].iter().all(|it| remedy_for(it).starts_with("install bubblewrap")));
    }
}
