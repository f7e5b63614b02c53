//! Founds a production organism on hosts of its own. [`init`] founds a development organism on one machine.
//!
//! ```text
//!   enrol, on each host ─▶ NAME.enrol ─┐
//!   console enrol ─▶ PASSKEY.key ──────┴▶ found plan ─▶ founding.toml ─▶ found sign (no network) ─▶ bundle
//!   bundle ─▶ install, on each host ─▶ processes wait ─▶ found start: every party agrees ─▶ the journal begins
//! ```
//!
//! `enrol` generates the keys of a process or person, and writes their public halves to `NAME.enrol`. `founding.toml`
//! lists all these parties and the first rules. The root signs that plan, and every host is installed from the result.
//!
//! Every private key is generated on the host that uses it. Only public files travel.

pub(crate) mod act_file;
pub(crate) mod admission;
mod authority;
pub(crate) mod bundle;
pub(crate) mod certificates;
pub(crate) mod check;
pub(crate) mod configs;
pub(crate) mod contacts;
pub(crate) mod enrol;
pub(crate) mod enrolment;
pub(crate) mod gather;
pub(crate) mod genesis;
pub mod init;
pub(crate) mod install;
mod layout;
mod media;
pub(crate) mod one_server;
mod pages;
pub(crate) mod plan;
pub(crate) mod provider;
pub mod renew;
mod requests;
pub mod reset;
#[cfg(test)]
pub(crate) mod samples;
pub mod seal;
mod sign;
pub(crate) mod start;
pub(crate) mod system;
mod terms;

pub use configs::RepositorySource;
pub use enrol::{Enrol, enrol};
pub use enrolment::PartyRole;
pub use gather::{Gather, gather};
pub use install::{Install, InstallOutcome, install};
pub use pages::PagesConfig;
pub use plan::BootChoice;
pub use sign::{SignFounding, sign};
pub use start::{AgreeToFounding, StartFounding, agree, start};
