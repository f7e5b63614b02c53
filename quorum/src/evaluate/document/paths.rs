//! Converts the constitution's served paths and protected refs to JSON, for the document that external evaluators read.

use redlatch_types::records::{ProtectionV1, ServedPathsV1};
use serde_json::Value;

use super::{list, name, number_or_flag, text};

pub(super) fn served(it: &ServedPathsV1) -> Value {
    fields!(ServedPathsV1 { repository: text, paths: list(text) })(it)
}

pub(super) fn protection(it: &ProtectionV1) -> Value {
    fields!(ProtectionV1 { repository: text, ref_prefixes: list(text), allows_submodules: number_or_flag })(it)
}
