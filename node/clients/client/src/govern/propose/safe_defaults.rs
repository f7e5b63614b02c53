//! Prepares the one amendment that replaces the unsafe defaults of earlier releases in a constitution.

use redlatch_types::Digest;
use redlatch_types::records::{CheckOptions, Constitution, TestProtection};

use super::{Check, Protection};
use crate::failure::Failure;
use crate::in_force::InForce;
use crate::progress::Reporter;

/// The next constitution, in which every check protects its scripts and tests, and every repository its tags.
pub(super) fn amended(in_force: &InForce, now: u64, reporter: &Reporter) -> Result<Constitution, Failure> {
    let successor = Constitution {
        old_runtime_approval_digest: Digest::ZERO,
        effective_at: now,
        ..in_force.constitution.successor()
    };
    let mut next = successor.clone();
    for check in next.checks.iter_mut().filter(|it| it.has_old_defaults()) {
        reporter.notice(format!("check {} in {} will protect its scripts and tests", check.name, check.repository));
        let options = CheckOptions::new(TestProtection::Report, None);
        let safer = Check { keeps_paths: true, ..Check::of(check) }.with_options(options);
        *check = safer.with_defaults().record().map_err(Failure::usage)?;
    }
    for protection in next.protections.iter_mut().filter(|it| !it.has_tags()) {
        let repository = &protection.repository;
        let on_forge =
            if in_force.relayed.contains(repository.as_str()) { ", after another redlatch gate connect" } else { "" };
        reporter.notice(format!("the tags of {repository} will be protected{on_forge}"));
        *protection = Protection::of(protection).with_tags().record().map_err(Failure::usage)?;
    }
    if next == successor {
        return Err(Failure::usage("the constitution has no unsafe default").hint("there is nothing to propose"));
    }
    Ok(next)
}
