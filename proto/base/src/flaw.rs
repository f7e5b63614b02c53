//! Finds settings with which a process can run, but which cannot work as written, such as one address for two peers.
//!
//! Such a flaw never prevents a start: an upgrade must not take down a process that ran before. The process logs it
//! and counts it in a metric. `config check` refuses it, unless the operator may have a reason to keep it.

use std::collections::BTreeMap;
use std::path::Path;

use crate::setup;

/// A setting that cannot work as written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flaw {
    /// Names the setting, what is wrong, and what to write.
    pub text: String,
    /// Whether `config check` only warns.
    pub is_tolerated: bool,
}

/// The addresses of other processes in a configuration.
#[derive(Clone, Debug, Default)]
pub struct Addresses<'a>(Vec<ConfiguredAddress<'a>>);

#[derive(Clone, Debug)]
struct ConfiguredAddress<'a> {
    key: String,
    /// The name of a node or verifier. `None` for the sentinel and the actuator.
    name: Option<&'a str>,
    target: String,
}

impl<'a> Addresses<'a> {
    /// Adds a table of addresses by name.
    #[must_use]
    pub fn table(mut self, key: &str, table: &'a BTreeMap<String, String>) -> Addresses<'a> {
        for (name, address) in table {
            self.push(format!("{key}.{name}"), Some(name), address);
        }
        self
    }

    /// Adds one address. An empty address means that the key is not set, and is ignored.
    #[must_use]
    pub fn single(mut self, key: &str, address: &str) -> Addresses<'a> {
        self.push(key.to_owned(), None, address);
        self
    }

    fn push(&mut self, key: String, name: Option<&'a str>, address: &str) {
        let address = address.to_ascii_lowercase();
        let target = match address.strip_prefix("localhost:") {
            Some(port) => format!("127.0.0.1:{port}"),
            None => address,
        };
        if !target.is_empty() {
            self.0.push(ConfiguredAddress { key, name, target });
        }
    }

    /// Returns the flaws for processes that share an address. Such a flaw is tolerated unless both processes are
    /// founding members, because a later member may have taken over the address of a removed member.
    pub fn flaws(&self, genesis: &Path) -> Vec<Flaw> {
        let genesis = setup::read_genesis(genesis).ok();
        let roster = genesis.as_ref().map(|it| &it.record().roster);
        self.duplicates(|name| {
            roster.is_some_and(|roster| {
                let nodes = roster.nodes.iter().map(|it| it.name.as_str());
                let verifiers = roster.verifiers.iter().map(|it| it.verifier_id.as_str());
                nodes.chain(verifiers).any(|it| it == name)
            })
        })
    }

    /// One flaw for each setting that repeats the address of an earlier setting.
    fn duplicates(&self, is_founding: impl Fn(&str) -> bool) -> Vec<Flaw> {
        let mut first_users: BTreeMap<&str, &ConfiguredAddress<'_>> = BTreeMap::new();
        let mut flaws = Vec::new();
        for address in &self.0 {
            let first = *first_users.entry(&address.target).or_insert(address);
            if first.key != address.key {
                let mut names = first.name.into_iter().chain(address.name);
                flaws.push(Flaw {
                    text: format!(
                        "`{}` and `{}` are both {}, but only one process can answer there: correct one address",
                        first.key, address.key, address.target
                    ),
                    is_tolerated: !names.all(&is_founding),
                });
            }
        }
        flaws
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tolerates_a_shared_address_only_for_a_later_member() {
        let flaws = |second: &str, address: &str| {
            let peers = [("n2", "127.0.0.1:1"), (second, address)];
            let peers = BTreeMap::from(peers.map(|(name, at)| (name.to_owned(), at.to_owned())));
            let addresses = Addresses::default().table("peers", &peers);
            addresses.single("sentinel", "").duplicates(|it| it != "n4")
        };
        assert_eq!(flaws("n3", "127.0.0.1:2"), []);
        let [flaw] = &flaws("n3", "LocalHost:1")[..] else {
            panic!("one flaw");
        };
        assert!(flaw.text.starts_with("`peers.n2` and `peers.n3` are both"));
        assert!(!flaw.is_tolerated);
        assert!(flaws("n4", "127.0.0.1:1")[0].is_tolerated);
    }
}
