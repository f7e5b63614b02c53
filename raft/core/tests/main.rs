//! Tests of the journal through its public interface: commands in, replies and leaves out.
//!
//! They are a module of the library, because only there can a test plant a bug, which switches off
//! one check, and show that it notices. `world` has the parties and their commands.

mod added_pins;
mod admissions;
mod altered_fields;
mod approval_text;
mod approvals;
mod authorize;
mod bindings;
mod blocks;
mod boot;
mod bounds;
mod brain;
mod calls;
mod chain;
mod changes;
mod checks;
mod class;
mod codec;
mod deciders;
mod declined_work;
mod declines;
mod empty;
mod evidence;
mod expiry;
mod explore;
mod faults;
mod floors;
mod founding;
mod gates;
mod genesis;
mod governance;
mod growth;
mod heads;
mod human;
mod invariants;
mod laws;
mod missions;
mod old_tests;
mod passkeys;
mod planted;
mod poison;
mod policy;
mod positive;
mod proof;
mod queue;
mod recorded_approvals;
mod recovery;
mod red;
mod relying_parties;
mod replacement;
mod replay;
mod resealed;
mod revocations;
mod rollback;
mod root;
mod rules_digests;
mod scope;
mod sequences;
mod steps;
mod webauthn;
#[path = "../../../tests/kit/src/journal/mod.rs"]
mod world;
