//! The names and systemd units of a node, verifier, sentinel, actuator or runner that shares its server with other
//! parties. Each such party runs as an instance of its role's unit, with a folder and a Unix account of its own:
//!
//! ```text
//!   /etc/redlatch/ROLE@NAME ─▶ unit redlatch-ROLE@NAME ─▶ account redlatch-ROLE-NAME ─▶ /var/lib/redlatch-ROLE-NAME
//! ```
//!
//! `redlatch install` writes the instance's units. They are copies of the shipped units in which only these names and
//! some paths differ, so they have the same restrictions.

use std::path::{Path, PathBuf};

/// The shipped unit of each role that can be an instance.
const UNITS: [(&str, &str); 5] = [
    ("node", include_str!("../../systemd/redlatch-node.service")),
    ("verifier", include_str!("../../systemd/redlatch-verifier.service")),
    ("sentinel", include_str!("../../systemd/redlatch-sentinel.service")),
    ("actuator", include_str!("../../systemd/redlatch-actuator.service")),
    ("runner", include_str!("../../systemd/redlatch-runner.service")),
];
const FIREWALL_UNITS: [(&str, &str); 3] = [
    ("redlatch-firewall.service", include_str!("../../systemd/redlatch-firewall.service")),
    ("redlatch-firewall.timer", include_str!("../../systemd/redlatch-firewall.timer")),
    ("redlatch-firewall-boot.service", include_str!("../../systemd/redlatch-firewall-boot.service")),
];
/// The longest name of an account that systemd creates.
const ACCOUNT_LEN_MAX: usize = 31;

/// The names of one instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Instance {
    pub(crate) role: String,
    name: String,
}

impl Instance {
    pub(crate) fn new(role: &str, name: &str) -> Instance {
        Instance { role: role.to_owned(), name: name.to_owned() }
    }

    /// The instance whose folder this is. `None` unless the path ends with `etc/redlatch/ROLE@NAME`.
    pub(crate) fn of(folder: &Path) -> Option<Instance> {
        let folder = std::path::absolute(folder).ok()?;
        let (role, name) = folder.file_name()?.to_str()?.split_once('@')?;
        let is_instance = folder.parent()?.ends_with("etc/redlatch") && UNITS.iter().any(|(it, _)| *it == role);
        is_instance.then(|| Instance::new(role, name))
    }

    /// Checks that systemd accepts the names.
    pub(crate) fn check(&self) -> Result<(), String> {
        let is_plain =
            self.name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte));
        let account = self.account();
        if is_plain && !self.name.is_empty() && account.len() <= ACCOUNT_LEN_MAX {
            return Ok(());
        }
        Err(format!("the account {account} must have at most {ACCOUNT_LEN_MAX} of the characters a-z 0-9 _ -"))
    }

    /// The folder of its keys and its configuration.
    pub(crate) fn folder(&self) -> PathBuf {
        format!("/etc/redlatch/{}@{}", self.role, self.name).into()
    }

    pub(crate) fn unit(&self) -> String {
        format!("redlatch-{}@{}", self.role, self.name)
    }

    pub(crate) fn account(&self) -> String {
        format!("redlatch-{}-{}", self.role, self.name)
    }

    /// The home of its account.
    pub(crate) fn home(&self) -> PathBuf {
        Path::new("/var/lib").join(self.account())
    }

    /// The file name of the instance's copy of a shipped unit: `x.timer` becomes `x@NAME.timer`.
    pub(crate) fn copy_of(&self, unit_file: &str) -> String {
        unit_file.replace('.', &format!("@{}.", self.name))
    }

    /// The line with which `systemd-sysusers` creates its account.
    pub(crate) fn sysusers(&self) -> String {
        format!("u {} - \"redlatch {}\" {} /usr/sbin/nologin\n", self.account(), self.role, self.home().display())
    }

    /// The file name and the text of each unit. `programs` is the folder of redlatch's executables.
    pub(crate) fn units(&self, programs: &Path) -> Vec<(String, String)> {
        let service = UNITS.iter().filter(|(role, _)| *role == self.role);
        let service = service.map(|(_, text)| (format!("{}.service", self.unit()), *text));
        let firewall = FIREWALL_UNITS.iter().filter(|_| matches!(self.role.as_str(), "sentinel" | "actuator"));
        let all = service.chain(firewall.map(|(name, text)| (self.copy_of(name), *text)));
        all.map(|(name, text)| (name, self.adapt(text, programs))).collect()
    }

    /// Rewrites the text of a shipped unit for this instance.
    fn adapt(&self, shipped: &str, programs: &Path) -> String {
        let folder = self.folder().display().to_string();
        let account = self.account();
        let text = shipped
            .replace("/etc/redlatch/", &format!("{folder}/"))
            .replace("/var/lib/redlatch", &self.home().to_string_lossy())
            .replace(&format!("User=redlatch-{}\n", self.role), &format!("User={account}\n"))
            .replace("StateDirectory=redlatch\n", &format!("StateDirectory={account}\n"))
            .replace("redlatch-firewall.service", &self.copy_of("redlatch-firewall.service"))
            .replace("/redlatch firewall\n", &format!("/redlatch firewall --folder {folder}\n"))
            .replace("/usr/bin/redlatch", &programs.join("redlatch").to_string_lossy())
            // By default, systemd puts a unit with @ into a slice of its own. There, the unit's weights would have no
            // effect against other services.
            .replace("[Service]\n", "[Service]\nSlice=system.slice\n");
        format!("# `redlatch install` replaces this file. Make your changes with `systemctl edit`.\n{text}")
    }
}

/// Returns `command` with the instance's unit name in place of `redlatch-ROLE`. If the party in `folder` is not an
/// instance, the command stays as it is.
pub(crate) fn with_unit_of(folder: &Path, command: &str) -> String {
    match Instance::of(folder) {
        Some(instance) => command.replace(&format!("redlatch-{}", instance.role), &instance.unit()),
        None => command.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_unit_of_an_instance_uses_the_account_or_a_folder_of_another_party() {
        for (role, _) in UNITS {
            let instance = Instance::new(role, "x");
            assert_eq!(Instance::of(&instance.folder()).as_ref(), Some(&instance));
            let units = instance.units(Path::new("/usr/local/bin"));
            for line in [
                format!("User=redlatch-{role}-x"),
                format!("StateDirectory=redlatch-{role}-x"),
                format!("ExecStart=/usr/local/bin/redlatch-{role} --config /etc/redlatch/{role}@x/{role}.toml"),
            ] {
                assert!(units[0].1.lines().any(|it| it == line), "{line}");
            }
            for (name, text) in units {
                let rest = text.replace(&format!("redlatch/{role}@x"), "").replace(&instance.account(), "");
                assert!(!rest.contains("/etc/redlatch") && !rest.contains("/var/lib/redlatch"), "{name}");
                assert_eq!(text.contains("firewall --folder /etc/"), name == "redlatch-firewall@x.service");
            }
        }
    }

    #[test]
    fn other_folders_keep_the_shipped_units() {
        for folder in ["/etc/redlatch", "/etc/redlatch/verifier", "/etc/redlatch/gate@demo", "/srv/node@n1"] {
            assert_eq!(Instance::of(Path::new(folder)), None);
        }
        assert_eq!(with_unit_of(Path::new("/etc/redlatch/node@n1"), "start redlatch-node"), "start redlatch-node@n1");
    }

    #[test]
    fn refuses_a_name_that_no_account_can_have() {
        assert_eq!(Instance::new("sentinel", "sentinel").check(), Ok(()));
        for name in ["", "a.b", "a b", "fourteen-bytes"] {
            assert!(Instance::new("verifier", name).check().is_err(), "{name}");
        }
    }
}
