//! A safety kernel stores its class and its allowances in its name.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::ids::Name;
use crate::records::RootAllowance;

const PLAIN: &str = "redlatch-kernel-1";
const ONE_SERVER: &str = "one-server";
const GROWN_AT: &str = "grown-at-";

/// The name of a safety kernel. Parts after dots say more: `one-server` is the class. `grown-at-N` says that the organism
/// has moved from one server to separate servers, with N as the position of its first leaf there. `agents-alone` and
/// `served-passkeys` are allowances. For example: `redlatch-kernel-1.one-server.served-passkeys`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct KernelName(#[n(0)] Name);

impl KernelName {
    pub(crate) fn of_one_server(allowances: &[RootAllowance]) -> KernelName {
        KernelName::with(Some(ONE_SERVER.to_owned()), allowances)
    }

    pub(crate) fn of_separate_servers(grown_at: Option<u64>, allowances: &[RootAllowance]) -> KernelName {
        KernelName::with(grown_at.map(|it| format!("{GROWN_AT}{it}")), allowances)
    }

    fn with(class: Option<String>, allowances: &[RootAllowance]) -> KernelName {
        let allowances = allowances.iter().map(ToString::to_string);
        let parts = Vec::from_iter([PLAIN.to_owned()].into_iter().chain(class).chain(allowances));
        KernelName(Name::new(&parts.join(".")).expect("the longest parts fit into a name"))
    }

    pub(crate) fn says_one_server(&self) -> bool {
        self.parts().any(|it| it == ONE_SERVER)
    }

    pub(crate) fn grown_at(&self) -> Option<u64> {
        self.parts().find_map(|part| part.strip_prefix(GROWN_AT)?.parse().ok())
    }

    pub(crate) fn allows(&self, allowance: RootAllowance) -> bool {
        self.parts().any(|it| it == allowance.word())
    }

    fn parts(&self) -> impl Iterator<Item = &str> {
        self.0.as_str().split('.').skip(1)
    }
}

impl Default for KernelName {
    fn default() -> KernelName {
        KernelName::of_separate_servers(None, &[])
    }
}

impl From<Name> for KernelName {
    fn from(name: Name) -> KernelName {
        KernelName(name)
    }
}

impl fmt::Display for KernelName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
