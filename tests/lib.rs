//! Helpers for the tests that run the whole product.
//!
//! ```text
//!   test executable ── next to it ──▶ redlatch, redlatch-node, … ── rejected if stale
//!        │                                   │
//!        └── StateFolder (one per process) ◀─┘
//! ```
//!
//! - [`binary`]: finds a product binary next to the test executable, and rejects it if it does not
//!   match the checkout.
//! - [`repository`]: the root of the checkout.
//! - [`StateFolder`]: a temporary folder, which is kept if the test fails.
//! - [`stores`]: replays the journals that a test leaves in its folder.
//! - [`eventually`]: waits for a condition, never for a fixed time.
//! - [`home`]: reads the folder that `init --dev` created.
//! - [`process`], [`launcher`]: start, await and stop one process, and those of an organism.
//! - [`cluster`]: only the three nodes.
//! - [`organism`], [`author`]: all nine processes with a gated repository, and authors who land on
//!   it.
//! - [`steps`]: failpoints, where a process of `redlatch-failpoints` stops.
//! - [`excerpt`]: compares a program's output with its excerpt in a document.
//! - [`browser`]: a headless Chromium with virtual authenticators.
//! - [`hosts`], [`tutorial`]: machines with a network and files of their own, and the commands that
//!   users type there.
//! - [`ballots`]: decisions from the view of an agent.
//! - [`identity`], [`caller`], [`journal`]: certificates, signed commands, and the nodes' journals.
//!
//! This crate does not build anything, and no other crate depends on it.

#![forbid(unsafe_code)]

#[path = "shared/author.rs"]
pub mod author;
#[path = "shared/ballots.rs"]
pub mod ballots;
#[path = "shared/browser.rs"]
pub mod browser;
#[path = "shared/build.rs"]
mod build;
#[path = "shared/caller.rs"]
pub mod caller;
#[path = "shared/cluster.rs"]
pub mod cluster;
#[path = "shared/excerpt.rs"]
pub mod excerpt;
#[path = "shared/forge.rs"]
pub mod forge;
#[path = "shared/home.rs"]
pub mod home;
#[path = "shared/hosts.rs"]
pub mod hosts;
#[path = "shared/identity.rs"]
pub mod identity;
#[path = "shared/journal.rs"]
pub mod journal;
#[path = "shared/launcher.rs"]
pub mod launcher;
#[path = "shared/organism.rs"]
pub mod organism;
#[path = "shared/process.rs"]
pub mod process;
#[path = "shared/state.rs"]
mod state;
#[path = "shared/steps.rs"]
pub mod steps;
#[path = "shared/stores.rs"]
pub mod stores;
#[path = "shared/tutorial.rs"]
pub mod tutorial;

pub use build::{Stale, binary, freshness, repository};
pub use state::{StateFolder, eventually};
