//! Resource scopes as people write them.

use redlatch_link::prefix::Realms;
use redlatch_types::Name;
use redlatch_types::records::{ActionClass, ResourceScope, Text};

/// Parses a resource scope, written as `realm:path-prefix`.
pub fn scope(text: &str) -> Result<ResourceScope, String> {
    let parts = text.split_once(':').filter(|(_, path)| !path.is_empty());
    let (realm, path) = parts.ok_or("write it as realm:path-prefix, e.g. demo:refs/heads/")?;
    Ok(ResourceScope {
        repository: Name::new(realm).map_err(|error| error.to_string())?,
        ref_prefix: Text::new(path).map_err(|error| error.to_string())?,
    })
}

/// A scope as people write it.
pub(crate) fn written(scope: &ResourceScope) -> String {
    format!("{}:{}", scope.repository, scope.ref_prefix)
}

/// Says which scopes for these actions match nothing. The `known` scopes tell which realms are repositories.
pub(super) fn flaws<'a>(
    scopes: &'a [ResourceScope],
    actions: &[ActionClass],
    known: impl Iterator<Item = &'a ResourceScope>,
) -> Vec<String> {
    let rules: Vec<String> = scopes.iter().chain(known).map(written).collect();
    let landed_on = scopes.iter().filter(|_| actions == [ActionClass::Land]);
    let realms = Realms::of_rules(rules.iter().map(String::as_str))
        .with_repositories(landed_on.map(|it| it.repository.as_str()));
    let own = rules.iter().take(scopes.len());
    own.filter_map(|it| realms.flaw(it)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_a_scope_without_a_path() {
        assert!(scope("demo").is_err() && scope("demo:").is_err() && scope("No:x").is_err());
        let scope = scope("demo:refs/heads/").expect("a scope");
        assert_eq!(scope.repository.as_str(), "demo");
        assert_eq!(scope.ref_prefix.as_str(), "refs/heads/");
    }

    #[test]
    fn takes_a_realm_for_a_repository_by_the_actions_or_by_other_scopes() {
        let typed = [scope("demo:main").expect("a scope")];
        let known = [scope("demo:refs/heads/").expect("a scope")];
        let (land, both) = (
            [ActionClass::Land],
            [ActionClass::Land, ActionClass::ReleasePromote],
        );
        assert!(flaws(&typed, &land, [].iter())[0].ends_with("\"demo:refs/heads/main\""));
        assert_eq!(flaws(&typed, &both, known.iter()).len(), 1);
        assert_eq!(flaws(&typed, &both, [].iter()).len(), 0);
    }
}
