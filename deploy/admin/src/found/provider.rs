//! Turns the option `--worker` or `--reviewer` into a section of `runner.toml`. The runner itself checks the settings
//! in that section.
//!
//! Well-known providers have a built-in section from `deploy/providers`. The user's environment can direct it to an API
//! gateway.

use std::path::Path;

use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::transport::HttpService;
use redlatch_client::Failure;
use redlatch_link::spelling::price_name_flaw;
use toml::{Table, Value};
use tonic::transport::Uri;

/// The role of a worker, and the name of its section.
pub(crate) const WORKER: &str = "worker";
/// The role of a reviewer, and the name of its section.
pub(crate) const REVIEWER: &str = "reviewer";
/// The hint that says what `--worker` and `--reviewer` accept.
pub(crate) const CHOICES: &str = "name claude, codex, gemini, a file NAME.toml, or a command";

/// The built-in provider files, by the name of their program.
const BUILT_IN_PROVIDERS: [(&str, &str); 3] = [
    ("claude", include_str!("../../../providers/claude.toml")),
    ("codex", include_str!("../../../providers/codex.toml")),
    ("gemini", include_str!("../../../providers/gemini.toml")),
];

/// The environment variables of each kind of API.
const APIS: [(&str, ApiVariables); 3] = [
    ("anthropic", ApiVariables { gateway_url: "ANTHROPIC_BASE_URL", key: "ANTHROPIC_API_KEY" }),
    ("openai", ApiVariables { gateway_url: "OPENAI_BASE_URL", key: "OPENAI_API_KEY" }),
    ("gemini", ApiVariables { gateway_url: "GOOGLE_GEMINI_BASE_URL", key: "GEMINI_API_KEY" }),
];
/// The variable with a bearer token for Anthropic's API. It takes the place of the key.
const TOKEN_VARIABLE: &str = "ANTHROPIC_AUTH_TOKEN";
/// The default `tokens_max` of a new reviewer, and of a new worker without prices. The built-in files say the same.
const TOKENS_MAX: i64 = 20_000_000;

/// The names of the environment variables for one API.
struct ApiVariables {
    gateway_url: &'static str,
    key: &'static str,
}

/// Looks up one of the user's environment variables.
type VariableLookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The section of `runner.toml` that names the program or model behind a worker or reviewer.
#[derive(Clone)]
pub(crate) struct ProviderSection {
    /// [`WORKER`] or [`REVIEWER`].
    pub(crate) role: &'static str,
    pub(crate) section: Table,
}

impl ProviderSection {
    /// Returns the section for `choice`: the name of a built-in provider, the path of a provider file, or a command.
    /// Only a built-in provider uses the gateway that the user's environment names.
    ///
    /// # Errors
    /// [`Failure`] if the choice is empty, if its file has no section for this role, or if the gateway or the name of a
    /// price is invalid.
    pub(crate) fn read(
        role: &'static str,
        choice: &str,
        variables: VariableLookup<'_>,
    ) -> Result<ProviderSection, Failure> {
        let invalid = |what: &str| Failure::new(ExitCode::Usage, format!("--{role} {choice:?} {what}")).hint(CHOICES);
        // A command can also end with `.toml`, so a choice with a space is a file only if that file exists.
        let is_file = choice.ends_with(".toml") && (!choice.contains(' ') || Path::new(choice).is_file());
        let built_in = BUILT_IN_PROVIDERS.iter().find(|(name, _)| *name == choice);
        let mut file: Table = match built_in {
            Some((_, text)) => text.parse().map_err(|_| invalid("is not TOML"))?,
            None if is_file && !Path::new(choice).exists() => {
                return Err(invalid("does not exist"));
            }
            None if is_file => config::load(&Sources::none().file(choice))?,
            None if choice.trim().is_empty() => return Err(invalid("is empty")),
            None => {
                let settings = [("provider", "command"), ("command", choice)];
                let section = Table::from_iter(settings.map(|(key, it)| (key.to_owned(), it.into())));
                return Ok(ProviderSection { role, section });
            }
        };
        let Some(Value::Table(mut section)) = file.remove(role) else {
            return Err(invalid(&format!("has no section [{role}]")));
        };
        if let (Some(_), Some(Value::Table(api))) = (built_in, section.get_mut("api")) {
            set_gateway(api, choice, variables)?;
        }
        let prices = section.get("prices").and_then(Value::as_table).filter(|it| !it.is_empty());
        if let Some(flaw) = prices.into_iter().flat_map(Table::keys).find_map(|it| price_name_flaw(it)) {
            return Err(Failure::new(ExitCode::Usage, format!("--{role} {choice:?}: {flaw}")));
        }
        // Where no budget in money limits the spending, a limit in tokens must. A budget needs prices. A reviewer also
        // judges landings outside missions (its sealed verdicts), which no budget covers.
        let lacks_budget = prices.is_none() || role == REVIEWER;
        if lacks_budget && (section.contains_key("api") || section.contains_key("model")) {
            section.entry("tokens_max").or_insert(TOKENS_MAX.into());
        }
        Ok(ProviderSection { role, section })
    }

    /// The file with the provider's API key. `None` unless the section names exactly one key file.
    pub(super) fn only_key_file(&self) -> Option<&Path> {
        let of_model = self.section.get("model").and_then(|it| it.get("key_file")?.as_str()).map(Path::new);
        let mut files = self.key_files().map(|(_, file)| file).chain(of_model);
        files.next().filter(|_| files.next().is_none())
    }

    /// The environment variable and the file of each API key: the keys that the program gets, and the key in the
    /// section `api`, which the runner's proxy holds. A relative path starts at the folder of `runner.toml`.
    pub(crate) fn key_files(&self) -> impl Iterator<Item = (&str, &Path)> {
        let files = self.section.get("key_files").and_then(Value::as_table);
        let of_program = files.into_iter().flatten().map(|(variable, file)| (variable.as_str(), file));
        let api = self.section.get("api").and_then(Value::as_table);
        let of_proxy = api.and_then(|api| Some((variable_names(api)?.key, api.get("key_file")?)));
        of_program.chain(of_proxy).filter_map(|(variable, file)| {
            let file = file.as_str().filter(|it| !it.is_empty())?;
            Some((variable, Path::new(file.trim_start_matches("./"))))
        })
    }
}

fn is_anthropic(api: &Table) -> bool {
    api.get("kind").and_then(Value::as_str) == Some("anthropic")
}

/// The environment variables for a section `api`. `None` for an unknown kind of API.
fn variable_names(api: &Table) -> Option<ApiVariables> {
    let kind = api.get("kind")?.as_str()?;
    let (_, names) = APIS.into_iter().find(|(it, _)| *it == kind)?;
    let has_token = is_anthropic(api) && api.get("bearer") == Some(&Value::Boolean(true));
    Some(if has_token { ApiVariables { key: TOKEN_VARIABLE, ..names } } else { names })
}

/// Updates the section `api` with the gateway and the kind of login that the user's environment names.
///
/// The name of the key file includes the gateway's host. So if the command is repeated with another gateway, the stored
/// key of the first gateway is not sent there.
fn set_gateway(api: &mut Table, provider_name: &str, variables: VariableLookup<'_>) -> Result<(), Failure> {
    let value = |name: &str| variables(name).map(|it| it.trim().to_owned()).filter(|it| !it.is_empty());
    let mut file = provider_name.to_owned();
    if let Some(ApiVariables { gateway_url: name, .. }) = variable_names(api)
        && let Some(url) = value(name)
    {
        // The message leaves out the value, which can have a password.
        let is_valid = HttpService::parse_url(&url).is_ok() || HttpService::local(&url).is_ok();
        let parsed = url.parse::<Uri>().ok().filter(|it| is_valid && it.query().is_none()).ok_or_else(|| {
            Failure::new(ExitCode::Usage, format!("{name} is not the URL of a gateway"))
                .hint("write https://HOST/PATH, without a login or a query; http:// works only on this machine")
        })?;
        file = format!("{file}-{}", parsed.host().unwrap_or_default());
        api.insert("url".to_owned(), url.trim_end_matches('/').into());
    }
    if is_anthropic(api) && value(TOKEN_VARIABLE).is_some() {
        file += "-token";
        api.insert("bearer".to_owned(), true.into());
    }
    api.insert("key_file".to_owned(), format!("./{file}.key").into());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_sample_takes_a_gateway_and_keeps_its_key_in_another_file() {
        let keys = |choice: &str, url: &str| -> Result<String, Failure> {
            let provider = ProviderSection::read(WORKER, choice, &|_| Some(url.to_owned()))?;
            Ok(provider.key_files().map(|(variable, file)| format!("{variable} {}", file.display())).collect())
        };
        let copy = "../providers/codex.toml";
        let released = "../../tests/released/18f018a7/runner.toml";
        for (choice, url, expected) in [
            ("claude", "", "ANTHROPIC_API_KEY claude.key"),
            ("claude", "https://a.example/", "ANTHROPIC_AUTH_TOKEN claude-a.example-token.key"),
            ("gemini", "http://localhost:4000", "GEMINI_API_KEY gemini-localhost.key"),
            (copy, "https://a.example", "OPENAI_API_KEY codex.key"),
            (released, "https://a.example", "MY_API_KEY own.key"),
        ] {
            assert_eq!(keys(choice, url).expect(choice), expected);
        }
        for url in ["a.example", "http://a.example", "https://me:secret@a.example", "https://a.example?key=secret"] {
            assert_eq!(keys("codex", url).expect_err(url).text, "OPENAI_BASE_URL is not the URL of a gateway");
        }
    }

    #[test]
    fn a_new_provider_has_prices_that_can_match_or_a_limit_in_tokens() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("own.toml");
        let limit = |choice: &str| {
            ProviderSection::read(REVIEWER, choice, &|_| None)
                .map(|it| it.section.get("tokens_max").and_then(Value::as_integer))
        };
        let of_file = |keys: &str| {
            std::fs::write(&file, format!("[reviewer]\n{keys}")).expect("written");
            limit(file.to_str().expect("a path"))
        };
        for choice in BUILT_IN_PROVIDERS.map(|(name, _)| name).into_iter().chain(["../providers/model.toml"]) {
            assert_eq!(limit(choice).expect(choice), Some(TOKENS_MAX));
        }
        for (keys, expected) in [
            ("api = {}", Some(TOKENS_MAX)),
            ("api = {}\ntokens_max = 0", Some(0)),
            ("api = {}\nprices.big = {}", Some(TOKENS_MAX)),
            ("command = 'true'", None),
        ] {
            assert_eq!(of_file(keys).expect(keys), expected, "{keys}");
        }
        assert!(of_file("prices.'big-*' = {}").expect_err("a pattern").text.contains("\"big-*\" can match no model"));
    }

    #[test]
    fn reads_samples_files_and_commands() {
        let model = "../providers/model.toml";
        let samples = BUILT_IN_PROVIDERS.map(|(name, _)| (name, name));
        for (choice, name) in samples.into_iter().chain([(model, "model"), ("claude --settings a.toml", "command")]) {
            let provider = ProviderSection::read(REVIEWER, choice, &|_| None).expect(choice);
            assert_eq!(provider.section["provider"].as_str(), Some(name));
        }
        for (choice, reason) in [(model, "no section [worker]"), (" ", "is empty"), ("lost.toml", "does not exist")] {
            let failure = ProviderSection::read(WORKER, choice, &|_| None).err().expect(choice);
            assert!(failure.text.contains(reason), "{failure}");
        }
    }
}
