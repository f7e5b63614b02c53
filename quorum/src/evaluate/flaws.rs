//! Finds path patterns in the evaluators' settings that probably do not match the files that the operator meant.
//! `config check` warns about them.

use redlatch_base::flaw::Flaw;
use redlatch_link::spelling::pattern_flaw;

use super::config::EvaluateConfig;

impl EvaluateConfig {
    /// Returns the flaws of all patterns, and the keys about runners that are missing. A pattern's flaw is only a
    /// warning: the roster may pin the digest of these settings, and then the operator cannot simply correct it.
    pub fn flaws(&self) -> Vec<Flaw> {
        let mut lists = vec![
            ("git.allowed_paths".to_owned(), &self.git.allowed_paths),
            ("git.forbidden_paths".to_owned(), &self.git.forbidden_paths),
            ("impact.guarded_paths".to_owned(), &self.impact.guarded_paths),
        ];
        for (name, repository) in &self.repositories {
            let keys = [
                ("allowed_paths", &repository.allowed_paths),
                ("forbidden_paths", &repository.forbidden_paths),
                ("guarded_paths", &repository.guarded_paths),
            ];
            lists.extend(
                keys.into_iter().filter_map(|(key, list)| Some((format!("repositories.{name}.{key}"), list.as_ref()?))),
            );
        }
        let flaws = lists.iter().flat_map(|(key, list)| {
            let allows = key.ends_with("allowed_paths");
            let flaw =
                move |pattern: &String| pattern_flaw(pattern).or_else(|| folder_flaw(pattern, list).filter(|_| allows));
            let texts = list.iter().filter_map(flaw);
            texts.map(move |text| Flaw { text: format!("`evaluate.{key}`: {text}"), is_tolerated: true })
        });
        let keys = [
            ("admitted_runners", self.evidence.admitted_runners),
            ("constitution_runners", self.evidence.constitution_runners),
        ];
        let unwritten = keys.into_iter().filter(|(_, value)| value.is_none()).map(|(key, _)| Flaw {
            text: format!(
                "`evaluate.evidence.{key}` is not set, so receipts of those runners do not count: write true, or false to keep that"
            ),
            is_tolerated: false,
        });
        flaws.chain(unwritten).collect()
    }
}

/// Returns a warning if `pattern` seems to name a folder, and `list` lacks the pattern for the files in that folder.
///
/// Unlike a pattern that forbids, a pattern that allows does not match the files below the folder that it names. The
/// last part of a pattern looks like a folder if it is `.github`, or has no capital letter, dot or wildcard.
fn folder_flaw(pattern: &str, list: &[String]) -> Option<String> {
    let name = pattern.rsplit('/').next().unwrap_or(pattern);
    let is_like_a_folder =
        name == ".github" || !name.contains(|character: char| character.is_uppercase() || ".*?".contains(character));
    let below = format!("{pattern}/**");
    (is_like_a_folder && !list.contains(&below))
        .then(|| format!("{pattern:?} matches only a file, and nothing in a folder of this name: add {below:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_of_patterns_that_match_nothing_or_no_folder() {
        let mut config = EvaluateConfig::default();
        assert_eq!(Vec::from_iter(config.flaws().iter().map(|it| it.is_tolerated)), [false, false]);
        config.evidence.admitted_runners = Some(false);
        config.evidence.constitution_runners = Some(true);
        config.git.allowed_paths = ["Makefile", ".env", "bin", "bin/**"].map(str::to_owned).to_vec();
        config.git.forbidden_paths = vec!["deploy".into()];
        assert_eq!(config.flaws(), []);
        config.impact.guarded_paths.push("src/{pay,bill}/**".into());
        config.repositories.entry("web".into()).or_default().allowed_paths = Some(vec!["deploy".into()]);
        let [braces, folder] = &config.flaws()[..] else {
            panic!("two flaws are expected");
        };
        assert!(braces.is_tolerated && braces.text.ends_with(r#""src/pay/**" and "src/bill/**""#));
        assert!(folder.text.starts_with("`evaluate.repositories.web.allowed_paths`"));
    }
}
