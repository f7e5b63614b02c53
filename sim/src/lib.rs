//! `redlatch-sim` runs the real processes in one deterministic simulated world: nodes, verifiers, sentinel,
//! actuator and gate. Disks, clocks, network and faults follow from one seed. Each seed needs its own process of
//! the simulator. The *parties* are the processes other than the nodes.
//!
//! ```text
//!   seed ─▶ scenario ─▶ world: 3 nodes (redlatch-node over redlatch-raft), faults, workload
//!                          │   some scenarios also have: 4 verifiers, sentinel, actuator, gate
//!                          │ disks, states, answers
//!                          ▼
//!                       observations ─▶ invariants (one file each), twice a second
//!                          │  └─▶ oracle: what clients were promised; a lost answer is unknown
//!                          ▼
//!                       liveness: after the faults, 30 s to lead, serve, latch and agree
//!                       trace: equal byte for byte for equal seeds ─▶ timeline: shows it afterwards
//! ```
//!
//! With `--cfg madsim`, the sockets, clocks, tasks and randomness of every crate that it runs come from the seed.
//! The disk is the product's own simulated storage engine. Messages travel as values. Encoding, TLS and
//! RocksDB are therefore tested elsewhere.
//!
//! The simulator has no second implementation to compare with. It checks properties of what the real code
//! does. This crate is not shipped, and nothing depends on it.

#![forbid(unsafe_code)]

mod evidence;
pub mod facts;
pub mod faults;
pub mod forged_commands;
pub mod goals;
pub mod human_decisions;
pub mod invariants;
pub mod journal;
pub mod mission_acts;
pub mod narrow_links;
pub mod observations;
pub mod oracle;
pub mod organism;
pub mod party_faults;
pub mod persons;
pub mod policies;
pub mod recovery;
pub mod replacement;
pub mod requests;
mod revocations;
pub mod script;
pub mod seed;
pub mod states;
pub mod timeline;
pub mod trace;

#[cfg(madsim)]
mod builds;
#[cfg(madsim)]
pub mod disk;
#[cfg(madsim)]
mod effector;
#[cfg(madsim)]
mod forge;
#[cfg(madsim)]
pub mod forged_data;
#[cfg(madsim)]
mod gate;
#[cfg(madsim)]
pub mod half_open;
#[cfg(madsim)]
pub mod liveness;
#[cfg(madsim)]
pub mod parties;
#[cfg(madsim)]
pub mod planted;
#[cfg(madsim)]
pub mod process;
#[cfg(madsim)]
pub mod recorded_store;
#[cfg(madsim)]
pub mod refs;
#[cfg(madsim)]
pub mod replayed_messages;
#[cfg(madsim)]
pub mod run;
#[cfg(madsim)]
pub mod scenarios;
#[cfg(madsim)]
pub mod tool;
#[cfg(madsim)]
pub mod workload;
#[cfg(madsim)]
pub mod world;
