//! Finds the logins among the variables of `[sandbox.environment]`. Pure.
//!
//! A *login* is a variable that is named like a secret, or that has a URL with a password or a token. Only a setup gets
//! such a variable, and every log masks its secrets.
//!
//! Any part of a web URL's path can be a token too. So every log masks such a path, and a command gets the variable
//! only if it can reach the URL's host.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;

/// A name is that of a secret if one of its words ends so, as in `PGPASSWORD` and `_authToken`.
const SECRET_ENDINGS: [&str; 6] = ["APIKEY", "PASSPHRASE", "PASSWD", "PASSWORD", "SECRET", "TOKEN"];
/// These words count only as whole words, because they also end `BYPASS` and `MONKEY`.
const SECRET_WORDS: [&str; 5] = ["AUTH", "CREDENTIALS", "KEY", "PASS", "PAT"];
/// These values only turn a setting on or off, whatever its name is.
const SWITCHES: [&str; 5] = ["", "0", "1", "false", "true"];

/// Whether this variable is a login.
pub(super) fn is_login(name: &str, value: &str) -> bool {
    !secrets_of(name, value).is_empty()
}

/// Whether a command that is no setup gets this variable. `can_reach` says whether it can reach the host of a URL.
pub(super) fn is_for_command(name: &str, value: &str, can_reach: impl Fn(&str) -> bool) -> bool {
    // Cargo and uv find their downloads by a hash of the registry's whole URL, also offline. Their lock files have that
    // URL too.
    let is_needed_offline = (name.starts_with("CARGO_REGISTRIES_") && name.ends_with("_INDEX"))
        || ["UV_DEFAULT_INDEX", "UV_INDEX", "UV_INDEX_URL", "UV_EXTRA_INDEX_URL"].contains(&name);
    !is_login(name, value) && (is_needed_offline || urls_with_path(value).all(|it| can_reach(it.whole)))
}

/// An HTTP or HTTPS URL that has more than a slash after its host.
struct WebUrl<'a> {
    whole: &'a str,
    /// The host, with its port.
    host: &'a str,
    /// All that follows the host, without a final slash.
    path: &'a str,
}

impl WebUrl<'_> {
    /// The texts to mask: the path, and the host with each beginning of the path, because a registry serves its files
    /// below other paths with the same token. A single part is not masked, because it can be a word like `packages`.
    fn secrets(&self) -> Vec<String> {
        let ends = self.path.match_indices(['/', '?', '&']).map(|(at, _)| at).filter(|at| *at > 0);
        let with_host = ends.chain([self.path.len()]).map(|end| [self.host, &self.path[..end]].concat());
        with_host.chain([self.path.to_owned()]).collect()
    }
}

fn urls_with_path(value: &str) -> impl Iterator<Item = WebUrl<'_>> {
    value.split(|character: char| character.is_whitespace() || ",|\"'".contains(character)).filter_map(|whole| {
        let (scheme, rest) = whole.split_once("://")?;
        let scheme = scheme.to_ascii_lowercase();
        let (authority, path) = rest.split_at(rest.find(['/', '?'])?);
        let url = WebUrl { whole, host: authority.rsplit('@').next()?, path: path.trim_end_matches('/') };
        ((scheme.ends_with("http") || scheme.ends_with("https")) && !url.path.is_empty()).then_some(url)
    })
}

/// The secrets of all logins among these variables, and the paths of their URLs.
pub(super) fn secrets(variables: &BTreeMap<String, String>) -> Vec<String> {
    let written = variables.iter().flat_map(|(name, value)| secrets_of(name, value));
    let paths = variables.values().map(String::as_str).flat_map(urls_with_path).flat_map(|it| it.secrets());
    let with_decoded = |secret: String| {
        let decoded = percent_decode_str(&secret).decode_utf8_lossy().into_owned();
        [secret, decoded]
    };
    written.map(str::to_owned).chain(paths).flat_map(with_decoded).collect()
}

/// The secret parts of a value. A value can have several URLs, as `GOPROXY` does.
fn secrets_of<'a>(name: &str, value: &'a str) -> Vec<&'a str> {
    let mut secrets = Vec::from_iter(is_secret(name, value).then_some(value));
    for (at, separator) in value.match_indices("://") {
        let rest = value[at + separator.len()..].split_whitespace().next().unwrap_or_default();
        let is_web = value[..at].ends_with("http") || value[..at].ends_with("https");
        let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
        if let Some((login, _)) = authority.rsplit_once('@') {
            match login.split_once(':') {
                Some((token, "")) => secrets.push(token),
                Some((_, password)) => secrets.extend([login, password]),
                // A web server takes a token in place of the user. Elsewhere, as in `ssh://git@host`, it is a name.
                None if is_web => secrets.push(login),
                None => {}
            }
        }
        let parameters = rest.split(['?', '&']).skip(1).filter_map(|it| it.split_once('='));
        secrets.extend(parameters.filter(|(name, value)| is_secret(name, value)).map(|(_, value)| value));
    }
    secrets
}

/// Whether the name of a variable, or of a URL's parameter, says that its value is a secret.
fn is_secret(name: &str, value: &str) -> bool {
    let name = name.to_ascii_uppercase();
    let mut words = name.split(|it: char| !it.is_ascii_alphabetic());
    !SWITCHES.iter().any(|it| value.eq_ignore_ascii_case(it))
        && words.any(|word| SECRET_WORDS.contains(&word) || SECRET_ENDINGS.iter().any(|it| word.ends_with(it)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_is_a_login_if_it_is_named_like_a_secret() {
        for name in ["NPM_TOKEN", "PGPASSWORD", "npm_config_//a.example/:_authToken", "COMPOSER_AUTH", "MY_API_KEY"] {
            assert_eq!(secrets_of(name, "abc"), ["abc"], "{name}");
        }
        for name in ["PATH", "GIT_AUTHOR_NAME", "TOKENIZERS_PARALLELISM", "MAX_OUTPUT_TOKENS", "CACHE_BYPASS"] {
            assert!(!is_login(name, "abc"), "{name}");
        }
        assert!(!is_login("SKIP_AUTH", "1"));
    }

    #[test]
    fn a_variable_is_a_login_if_a_url_in_it_has_a_password_or_a_token() {
        for (value, expected) in [
            ("https://me:a@b@a.example/simple", &["me:a@b", "a@b"][..]),
            ("git+https://abc@a.example", &["abc"]),
            ("https://a.example,https://abc:@b.example,direct", &["abc"]),
            ("https://a.example/?page=2&private_token=abc", &["abc"]),
            ("postgres://me:abc@localhost/shop", &["me:abc", "abc"]),
            ("postgres://me@localhost/shop", &[]),
            ("https://a.example:8443/@scope/name me:abc@b", &[]),
        ] {
            assert_eq!(secrets_of("INDEX", value), expected, "{value}");
        }
    }

    #[test]
    fn a_command_gets_a_url_with_a_path_only_if_it_can_reach_the_host() {
        for (name, value, expected) in [
            ("PIP_INDEX_URL", "https://far.example/abc/simple", false),
            ("PIP_INDEX_URL", "https://near.example/abc/simple", true),
            ("PIP_INDEX_URL", "https://me:abc@near.example/simple", false),
            ("npm_config_registry", "https://far.example?sig=abc", false),
            ("npm_config_registry", "https://far.example/", true),
            ("GOPROXY", "https://near.example/go|https://far.example/abc,direct", false),
            ("GOPROXY", "https://far.example,https://near.example/go", true),
            ("CARGO_REGISTRIES_OWN_INDEX", "sparse+https://far.example/abc/", true),
            ("CARGO_REGISTRIES_OWN_INDEX", "sparse+https://me:abc@far.example/", false),
            ("UV_DEFAULT_INDEX", "https://far.example/abc/simple", true),
            ("UV_DEFAULT_INDEX", "https://me:abc@far.example/simple", false),
            ("DATABASE", "postgres://localhost/shop", true),
        ] {
            assert_eq!(is_for_command(name, value, |url| url.contains("near")), expected, "{value}");
        }
    }

    #[test]
    fn a_password_in_a_url_is_also_secret_when_it_is_decoded() {
        let variables = BTreeMap::from([("INDEX".to_owned(), "https://me:a%2Fb%@a.example".to_owned())]);
        assert_eq!(secrets(&variables), ["me:a%2Fb%", "me:a/b%", "a%2Fb%", "a/b%"]);
    }
}
