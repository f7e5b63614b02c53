//! Whole runs of the simulator, each in its own process: every scenario on fixed seeds, equal traces for
//! equal seeds, and planted faults that must be found. The tests of a founding and of
//! `redlatch-trace` are in this program too.

#![cfg(madsim)]

mod determinism;
mod documented;
mod founding;
mod planted;
mod scenarios;
mod shown;
mod support;
mod tool;
mod transport;
