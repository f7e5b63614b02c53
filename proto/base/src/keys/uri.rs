//! Reads the PKCS #11 URI of a token (RFC 7512), and the file that refers to a key in that token.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use percent_encoding::percent_decode_str;
use redlatch_types::{Digest, PublicKey, sign};

pub(super) const SCHEME: &str = "pkcs11:";

/// Names a token, the library that drives it, and the file with its PIN.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenUri {
    text: String,
    pub(super) selector: Box<Selector>,
    /// The beginning of the labels of new keys.
    pub(super) object: Option<String>,
    pub(super) module: PathBuf,
    pub(super) pin_file: Option<PathBuf>,
}

/// What a token must say about itself. `None` matches every value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Selector {
    pub(super) label: Option<String>,
    pub(super) serial: Option<String>,
    pub(super) manufacturer: Option<String>,
    pub(super) model: Option<String>,
}

/// Why a text names no token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadUri {
    /// The syntax is wrong.
    #[error("expected pkcs11:token=LABEL?module-path=LIBRARY&pin-source=FILE")]
    Syntax,
    /// An attribute is unsupported, repeated or misplaced. It is refused, because ignoring it could select another
    /// token.
    #[error("the attribute `{0}` is unsupported, repeated, or on the wrong side of the `?`")]
    Attribute(String),
    /// The URI contains the PIN.
    #[error("other users can read a command line: put the PIN into a private file, and name it with pin-source")]
    PinValue,
    /// A path is relative. It must be absolute, because a service runs in another folder than this command.
    #[error("`{0}` must be an absolute path")]
    Path(&'static str),
}

impl FromStr for TokenUri {
    type Err = BadUri;

    fn from_str(text: &str) -> Result<TokenUri, BadUri> {
        let rest = text.strip_prefix(SCHEME).filter(|it| !it.contains(char::is_control));
        let (path, query) = rest.and_then(|it| it.split_once('?')).ok_or(BadUri::Syntax)?;
        let mut selector = Selector::default();
        let mut object = None;
        let mut module = None;
        let mut pin_file = None;
        let path_attributes = path.split(';').map(|it| (false, it));
        let query_attributes = query.split('&').map(|it| (true, it));
        for (is_query, attribute) in path_attributes.chain(query_attributes) {
            let (name, value) = attribute.split_once('=').ok_or(BadUri::Syntax)?;
            let field = match (is_query, name) {
                (false, "token") => &mut selector.label,
                (false, "serial") => &mut selector.serial,
                (false, "manufacturer") => &mut selector.manufacturer,
                (false, "model") => &mut selector.model,
                (false, "object") => &mut object,
                (true, "module-path") => &mut module,
                (true, "pin-source") => &mut pin_file,
                (_, "pin-value") => return Err(BadUri::PinValue),
                _ => return Err(BadUri::Attribute(name.to_owned())),
            };
            let value = percent_decode_str(value).decode_utf8().map_err(|_| BadUri::Syntax)?;
            if field.is_some() {
                return Err(BadUri::Attribute(name.to_owned()));
            }
            *field = Some(value.into_owned());
        }
        let module = absolute("module-path", &module.unwrap_or_default())?;
        let pin_file = pin_file.map(|source| absolute("pin-source", source.trim_start_matches("file:"))).transpose()?;
        Ok(TokenUri { text: text.to_owned(), selector: Box::new(selector), object, module, pin_file })
    }
}

fn absolute(attribute: &'static str, path: &str) -> Result<PathBuf, BadUri> {
    Some(PathBuf::from(path)).filter(|it| it.is_absolute()).ok_or(BadUri::Path(attribute))
}

/// Shows only the part that names the token.
impl fmt::Display for TokenUri {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text.split('?').next().unwrap_or_default())
    }
}

/// The content of a key file whose key is in a token. It includes the public key, so that a service can start while its
/// token is absent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct KeyReference {
    pub(super) token: TokenUri,
    /// The key's `CKA_ID`.
    pub(super) id: Digest,
    pub(super) public_key: PublicKey,
}

impl KeyReference {
    pub(super) fn parse(text: &str) -> Option<KeyReference> {
        let mut lines = text.trim().lines();
        let reference = KeyReference {
            token: lines.next()?.parse().ok()?,
            id: lines.next()?.strip_prefix("id ")?.parse().ok()?,
            public_key: lines.next()?.strip_prefix("public-key ")?.parse().ok()?,
        };
        (lines.next().is_none() && sign::check_key(&reference.public_key).is_ok()).then_some(reference)
    }
}

impl fmt::Display for KeyReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\nid {}\npublic-key {}", self.token.text, self.id, self.public_key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_a_uri_with_escapes() {
        let uri: TokenUri = "pkcs11:token=a%20b;serial=7?module-path=/m.so&pin-source=file:///pin".parse().unwrap();
        assert_eq!(uri.selector.label.as_deref(), Some("a b"));
        assert_eq!(uri.pin_file, Some("/pin".into()));
        assert_eq!(uri.to_string(), "pkcs11:token=a%20b;serial=7");
    }

    #[test]
    fn refuses_a_uri_that_is_ambiguous_or_contains_the_pin() {
        for (text, expected) in [
            ("pkcs11:token=a", BadUri::Syntax),
            ("pkcs11:token=a\n?module-path=/m.so", BadUri::Syntax),
            ("pkcs11:token=a;token=b?module-path=/m.so", BadUri::Attribute("token".into())),
            ("pkcs11:slot-id=1?module-path=/m.so", BadUri::Attribute("slot-id".into())),
            ("pkcs11:token=a?module-path=/m.so&pin-value=1", BadUri::PinValue),
            ("pkcs11:token=a?module-path=m.so", BadUri::Path("module-path")),
            ("pkcs11:token=a?module-path=/m.so&pin-source=pin", BadUri::Path("pin-source")),
        ] {
            assert_eq!(text.parse::<TokenUri>(), Err(expected), "{text}");
        }
    }
}
