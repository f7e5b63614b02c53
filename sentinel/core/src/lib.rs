//! `redlatch-watch`, the sentinel's pure core: rules, verdicts, the RED outbox and beats.
//!
//! ```text
//!   freeze proof ─▶ rules ─▶ Judge ──▶ GREEN · WITHHELD · no verdict   (signed by the caller)
//!                              │
//!                             RED      safety officer
//!                              ▼            ▼
//!                            Outbox: merge ▸ chain ▸ Persist ▸ Deliver(actuator)
//!                              ▲                             ▸ Deliver(every node)
//!                              └── proven events of the journal, and time for retries
//! ```
//!
//! The crate `redlatch-sentinel` runs this core as a service.
//!
//! This crate keeps two promises. A signed RED is never lost: it is stored before it is
//! sent, and sent until the journal has recorded it and the end of its stop. The sentinel gives no GREEN
//! while another party remembers a longer or different outbox ([`outbox::OutboxHealth`]).
//!
//! The caller passes each input to a method, which returns the resulting I/O as a list of effects. The caller
//! must carry out the effects in order. If an [`outbox::OutboxEffect::Persist`] fails, the process must end before the
//! next effect.
//!
//! This crate does not send, store, sign verdicts, read a clock or generate random values. It does not
//! decide about intents, because the journal does that, and it permits nothing alone.

#![forbid(unsafe_code)]
// A catch-all arm would silently accept a new kind of event or command.
#![cfg_attr(not(test), deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants))]

pub mod alarms;
pub mod beats;
pub mod causes;
pub mod demotion;
pub mod officers;
pub mod outbox;
pub mod planted;
pub mod pulse;
pub mod rules;
pub mod signals;
pub mod verdict;

pub use alarms::ForkAlarms;
pub use beats::BeatCounter;
pub use causes::RedsByCause;
pub use officers::Officers;
pub use outbox::{Outbox, OutboxHealth};
pub use pulse::Pulses;
pub use rules::{Assessment, JudgeRules, RedDemand};
pub use signals::Signals;
pub use verdict::{FreezeFacts, IntentJudge};
