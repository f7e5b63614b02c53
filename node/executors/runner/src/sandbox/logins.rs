//! Finds the logins among the variables of `[sandbox.environment]`. Pure.
//!
//! A *login* is a variable that is named like a secret, or that has a URL with a password or a token. Only a setup gets
//! such a variable, and every log masks its secrets.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;

/// A name is that of a secret if one of its words ends so, as in `PGPASSWORD` and `_authToken`.
const ENDINGS: [&str; 6] = ["APIKEY", "PASSPHRASE", "PASSWD", "PASSWORD", "SECRET", "TOKEN"];
/// These words count only as whole words, because they also end `BYPASS` and `MONKEY`.
const WORDS: [&str; 5] = ["AUTH", "CREDENTIALS", "KEY", "PASS", "PAT"];
/// These values only turn a setting on or off, whatever its name is.
const SWITCHES: [&str; 5] = ["", "0", "1", "false", "true"];

/// Whether this variable is a login.
pub(super) fn is_login(name: &str, value: &str) -> bool {
    !secrets_of(name, value).is_empty()
}

/// The secrets of all logins among these variables.
pub(super) fn secrets(variables: &BTreeMap<String, String>) -> Vec<String> {
    let written = variables.iter().flat_map(|(name, value)| secrets_of(name, value));
    written.flat_map(|it| [it.to_owned(), percent_decode_str(it).decode_utf8_lossy().into_owned()]).collect()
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
        && words.any(|word| WORDS.contains(&word) || ENDINGS.iter().any(|it| word.ends_with(it)))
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
    fn a_password_in_a_url_is_also_secret_when_it_is_decoded() {
        let variables = BTreeMap::from([("INDEX".to_owned(), "https://me:a%2Fb%@a.example".to_owned())]);
        assert_eq!(secrets(&variables), ["me:a%2Fb%", "me:a/b%", "a%2Fb%", "a/b%"]);
    }
}
