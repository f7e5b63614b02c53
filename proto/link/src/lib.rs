//! `redlatch-link`, the client of the cluster for all other processes.
//!
//! ```text
//!   process ─▶ nodes, follow ─▶ transport (redlatch-base) ═ mutual TLS ═▶ the cluster
//! ```
//!
//! - [`nodes`] calls the nodes.
//! - [`follow`] reads the journal.
//! - [`accuse`] reports that the journal was shown in two conflicting versions.
//! - [`founding`] lets a party agree to the beginning of a journal.
//! - [`attestation`] reads what build systems sign, for agents and verifiers.
//! - [`rebuild`] builds the commit of a landing request, and [`changed_lines`] lists what a commit changes.
//! - [`fetch_checks`] says how git checks a fetch, and [`candidate_pack`] says what can replace a fetch.
//! - `model` asks a language model, for verifiers and reviewers. It needs the feature `outside-http`.
//! - [`prefix`] checks the resource prefixes that people type, and [`spelling`] checks their patterns and refs.
//!
//! The crate re-exports the modules of `redlatch-base`, because they were released under these paths. With the default
//! feature `service`, it also re-exports those of `redlatch-service`. The crates of this workspace import all these
//! modules from the crates that define them.
//!
//! This crate must not decide what a caller may do. Laptops build it, so its own code must not use `redlatch-service`.

#![forbid(unsafe_code)]

pub mod accuse;
pub mod attestation;
pub mod candidate_pack;
pub mod changed_lines;
pub mod fetch_checks;
pub mod follow;
pub mod founding;
pub mod json;
#[cfg(all(feature = "outside-http", not(madsim)))]
pub mod model;
pub mod nodes;
pub mod prefix;
pub mod rebuild;
pub mod spelling;

#[cfg(not(madsim))]
pub use redlatch_base::private_memory;
pub use redlatch_base::{
    PeerIdentity, Role, build_id, certificate, client_type, config, exit, failpoint, file, flaw, identity, key_value,
    keys, log_config, metric_name, party, platform, server_type, setup, short_id, text, transport, validity, version,
    waiting, world,
};
#[cfg(all(feature = "service", not(madsim)))]
pub use redlatch_service::shell;
#[cfg(feature = "service")]
pub use redlatch_service::{alarm, diagnostics, logs, passphrase, pins, running, store, stored_state, supervisor};

/// Compiles only while every released module, and each item that moved by itself, has its released path.
#[cfg(all(test, feature = "service", not(madsim)))]
#[expect(unused_imports, reason = "resolving the paths is the test")]
mod released_paths {
    use crate::supervisor::credentials;
    use crate::{
        PeerIdentity, Role, accuse, alarm, attestation, build_id, certificate, client_type, config, diagnostics, exit,
        failpoint, file, flaw, follow, founding, identity, json, keys, logs, nodes, passphrase, pins, prefix,
        private_memory, running, server_type, setup, shell, store, stored_state, supervisor, text, transport, validity,
        waiting, world,
    };
}
