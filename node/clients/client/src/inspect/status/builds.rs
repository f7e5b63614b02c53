//! The part of `redlatch status` about the builds of services: git gates, effectors, runners, brains, workers,
//! reviewers.
//!
//! The roster can list the builds that services should run. A service that reports another build gets an alarm. A
//! production organism without such a list gets a hint.

use redlatch_base::Role;
use redlatch_types::Digest;

use crate::answer::UnlistedBuild;
use crate::in_force::InForce;
use crate::inspect::health::ServiceObservations;

/// The services that report a build that is not in the roster's list for services.
pub(super) fn alarms(rules: &InForce, observed: &ServiceObservations) -> Vec<UnlistedBuild> {
    let alarms = observed.reports.iter().filter_map(|(party, report)| {
        let (role, name) = party.split_once('/')?;
        let role = match role.parse::<Role>().ok()? {
            Role::Gate | Role::Runner | Role::Brain => role,
            // A worker or reviewer.
            Role::Client => "agent",
            _ => return None,
        };
        // Accept the reported build only if it is a digest, because it becomes part of a suggested command.
        let build = report.binary.as_ref()?.build_id.parse::<Digest>();
        let build_id = build.map_or_else(|_| "unknown".to_owned(), |it| it.to_string());
        let is_unlisted = rules.roster.builds.lacks_service(|| build_id.as_str());
        is_unlisted.then(|| UnlistedBuild { role: role.to_owned(), name: name.to_owned(), build_id, is_certain: true })
    });
    alarms.collect()
}

/// Returns a hint with the command to list the builds of services, if the roster has no such list.
pub(super) fn hint(rules: &InForce) -> Option<String> {
    let text = "git gates, effectors, runners and brains may run any build. List the executables redlatch, redlatch-runner \
                and redlatch-brain: redlatch propose builds --service FILE --service FILE --service FILE";
    rules.roster.builds.services.is_empty().then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use redlatch_proto::v1;

    use super::*;

    #[test]
    fn only_a_service_that_reports_a_build_outside_its_list_has_an_alarm() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let mut observed = ServiceObservations::default();
        for (party, build_id) in [
            ("client/worker", Some("0; rm -r ~".to_owned())),
            ("client/watcher", None),
            ("gate/listed", Some(Digest::ZERO.to_string())),
            ("runner/other", Some("ab".repeat(32))),
            ("verifier/v1", Some("ab".repeat(32))),
        ] {
            let binary = build_id.map(|build_id| v1::Binary { build_id, ..Default::default() });
            observed.reports.insert(party.to_owned(), v1::PartyReport { binary, ..Default::default() });
        }
        assert!(alarms(&rules, &observed).is_empty(), "there is no list");
        rules.roster.builds.services.push(Digest::ZERO);
        let named =
            alarms(&rules, &observed).into_iter().map(|it| format!("{} {} {:.7}", it.role, it.name, it.build_id));
        assert_eq!(Vec::from_iter(named), ["agent worker unknown", "runner other abababa"]);
    }

    #[test]
    fn names_a_missing_list_of_services() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        assert!(hint(&rules).is_some());
        rules.roster.builds.services.push(Digest::ZERO);
        assert_eq!(hint(&rules), None);
    }
}
