//! `NAME.enrol`, the public file of one party: its role, name and public keys. `redlatch enrol` writes it on the host
//! that has the private keys. `redlatch found plan` and `redlatch admit` read it.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use redlatch_base::exit::ExitCode;
use redlatch_base::{Role, file, text};
use redlatch_client::Failure;
use redlatch_types::builds::BootPolicy;
use redlatch_types::records::{self, ActorKind, AllowedBuilds, SafetyKernel};
use redlatch_types::sign::check_key;
use redlatch_types::{Digest, Name, PublicKey};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The version of the file that this build writes and reads.
pub(crate) const VERSION: u32 = 1;

/// Names that the journal uses for itself.
const RESERVED_NAMES: [&str; 3] = ["journal", "owner", "root"];
/// The beginning of every uncompressed P-256 key in DER (RFC 5480). The 64 bytes of the point follow.
const P256_KEY_START: &str = "3059301306072a8648ce3d020106082a8648ce3d03010703420004";
const P256_KEY_BYTES: usize = 91;
/// The maximum lengths of a host name, and of one of its labels (RFC 1035 §2.3.4).
const DOMAIN_LEN_MAX: usize = 253;
const LABEL_LEN_MAX: usize = 63;
/// The offsets that a party may add to its usual ports. With any of them, the ports of different roles stay different.
const PORT_OFFSETS: [u16; 5] = [0, 10, 20, 30, 40];

/// What a party does in the organism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "the command line would show each as help")]
pub enum PartyRole {
    Node,
    Verifier,
    Sentinel,
    Actuator,
    Agent,
    // An effector is the gate of its realm.
    #[value(alias = "effector")]
    Gate,
    Runner,
    Operator,
    Person,
    Brain,
}

impl PartyRole {
    /// True for nodes, verifiers, sentinel and actuator. All other parties are subjects.
    pub(crate) fn is_roster_member(self) -> bool {
        self.actor_kind().is_none()
    }

    /// The kind of the subject. `None` for a roster member.
    pub(crate) fn actor_kind(self) -> Option<ActorKind> {
        match self {
            PartyRole::Node | PartyRole::Verifier | PartyRole::Sentinel | PartyRole::Actuator => None,
            PartyRole::Agent => Some(ActorKind::Agent),
            PartyRole::Gate => Some(ActorKind::Gate),
            PartyRole::Runner => Some(ActorKind::Runner),
            PartyRole::Operator => Some(ActorKind::Operator),
            PartyRole::Person => Some(ActorKind::Human),
            PartyRole::Brain => Some(ActorKind::Brain),
        }
    }

    /// The role in the party's certificate.
    pub(crate) fn tls_role(self) -> Role {
        match self {
            PartyRole::Node => Role::Node,
            PartyRole::Verifier => Role::Verifier,
            PartyRole::Sentinel => Role::Sentinel,
            PartyRole::Actuator => Role::Actuator,
            PartyRole::Agent | PartyRole::Person => Role::Client,
            PartyRole::Gate => Role::Gate,
            PartyRole::Runner => Role::Runner,
            PartyRole::Operator => Role::Operator,
            PartyRole::Brain => Role::Brain,
        }
    }

    /// The signing keys of the party, by purpose. Each private key is in the file `PURPOSE.key`.
    pub(crate) fn key_names(self) -> &'static [&'static str] {
        match self {
            PartyRole::Node => &["log", "cosigner", "record"],
            PartyRole::Verifier => &["vote", "witness"],
            _ => &["signing"],
        }
    }
}

impl fmt::Display for PartyRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            PartyRole::Node => "node",
            PartyRole::Verifier => "verifier",
            PartyRole::Sentinel => "sentinel",
            PartyRole::Actuator => "actuator",
            PartyRole::Agent => "agent",
            PartyRole::Gate => "gate",
            PartyRole::Runner => "runner",
            PartyRole::Operator => "operator",
            PartyRole::Person => "person",
            PartyRole::Brain => "brain",
        })
    }
}

/// The content of the file, as TOML.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Enrolment {
    /// Version of the file's format.
    pub version: u32,
    /// Role of the party.
    pub role: PartyRole,
    /// Name of the party.
    pub name: String,
    /// Host name or IP address at which the other parties reach a seat. Empty for subjects.
    #[serde(default)]
    pub address: String,
    /// What a seat shares with others that may fail together, for example a data centre. Empty for subjects.
    #[serde(default)]
    pub(crate) domain: String,
    /// What a seat or a runner adds to its usual ports. The key is left out if it is 0, so that an enrolment from an
    /// earlier release keeps its fingerprint.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) port_offset: u16,
    /// SHA-256 of the program that a seat runs, hexadecimal. Empty for subjects.
    #[serde(default)]
    pub build: String,
    /// Public keys by purpose, hexadecimal. The role decides which keys a party has.
    pub keys: BTreeMap<String, String>,
    /// The public TLS key (SubjectPublicKeyInfo), base64.
    pub(crate) tls_key: String,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Enrolment {
    /// A party that has no keys and no host yet.
    pub(super) fn new(role: PartyRole, name: &str) -> Enrolment {
        Enrolment {
            version: VERSION,
            role,
            name: name.to_owned(),
            address: String::new(),
            domain: String::new(),
            port_offset: 0,
            build: String::new(),
            keys: BTreeMap::new(),
            tls_key: String::new(),
        }
    }

    /// Role and name, for example `node/n1`.
    pub(crate) fn party(&self) -> String {
        format!("{}/{}", self.role, self.name)
    }

    /// A warning if this is a node or verifier whose build the boot policy refuses.
    pub(crate) fn refused_build_warning(&self, kernel: &SafetyKernel, listed: &AllowedBuilds) -> Option<String> {
        let Enrolment { role, build, .. } = self;
        let list = match role {
            PartyRole::Node => &listed.nodes,
            PartyRole::Verifier => &listed.verifiers,
            _ => return None,
        };
        let is_listed = build.parse::<Digest>().is_ok_and(|it| list.contains(&it));
        (BootPolicy::of(kernel) == BootPolicy::Refuse && !is_listed).then(|| {
            format!(
                "warning: the boot policy refuses the build of {}. Install a listed build there, or run redlatch \
                 propose builds --{role} {build}",
                self.party()
            )
        })
    }

    /// The usual port plus this party's offset.
    pub(crate) fn port(&self, usual: u16) -> u16 {
        usual.saturating_add(self.port_offset)
    }

    pub(super) fn check_port_offset(&self) -> Result<(), String> {
        if self.port_offset != 0 && !self.role.is_roster_member() && self.role != PartyRole::Runner {
            return Err(format!("the role {} has no port offset: leave it out", self.role));
        }
        if !PORT_OFFSETS.contains(&self.port_offset) {
            return Err(format!("the port offset is {}: choose one of {PORT_OFFSETS:?}", self.port_offset));
        }
        Ok(())
    }

    /// A short digest of the whole content, which two people compare by voice: 24 hexadecimal digits in groups of four.
    pub(crate) fn fingerprint(&self) -> String {
        records::fingerprint(&Digest::of(&self.to_json()))
    }

    /// The content that the fingerprint covers, and that an admission contains.
    pub(crate) fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("texts and numbers are JSON")
    }

    /// Removes differences that have no meaning: capitals and blanks in the keys and the build, and capitals in the
    /// address.
    pub(super) fn normalize(&mut self) {
        for digits in self.keys.values_mut().chain([&mut self.build]) {
            if let Some(plain) = text::pasted_id(digits) {
                *digits = plain;
            }
        }
        self.address.make_ascii_lowercase();
    }

    /// Checks every value. A file that others have edited or cut off is refused here.
    pub(crate) fn check(&self) -> Result<(), InvalidField> {
        check_name(&self.name).map_err(InvalidField::of("name"))?;
        if self.role.is_roster_member() {
            check_address(&self.address).map_err(InvalidField::of("address"))?;
            Name::new(&self.domain)
                .map_err(|error| InvalidField::of("domain")(format!("the failure domain {error}")))?;
            self.build.parse::<Digest>().map_err(|error| InvalidField::of("build")(error.to_string()))?;
        } else {
            let host_fields = [("address", &self.address), ("domain", &self.domain), ("build", &self.build)];
            if let Some((field, _)) = host_fields.iter().find(|(_, value)| !value.is_empty()) {
                let text = format!("the role {} has none: delete this line", self.role);
                return Err(InvalidField::of(field)(text));
            }
        }
        self.check_port_offset().map_err(InvalidField::of("port_offset"))?;
        self.check_keys()
    }

    fn check_keys(&self) -> Result<(), InvalidField> {
        let role = self.role;
        let expected = self.role.key_names();
        if let Some(name) = expected.iter().find(|it| !self.keys.contains_key(**it)) {
            let text = format!("the role {role} needs the key {name}, which is missing");
            return Err(InvalidField::of("keys")(text));
        }
        for (name, key) in &self.keys {
            if !expected.contains(&name.as_str()) {
                return Err(InvalidField::of(name)(format!("the role {role} has no key of this name")));
            }
            let key = key.parse::<PublicKey>().map_err(|error| InvalidField::of(name)(error.to_string()))?;
            check_key(&key).map_err(|error| InvalidField::of(name)(error.to_string()))?;
        }
        let is_tls_key = BASE64_STANDARD
            .decode(&self.tls_key)
            .is_ok_and(|der| der.len() == P256_KEY_BYTES && hex::encode(&der).starts_with(P256_KEY_START));
        if is_tls_key {
            Ok(())
        } else {
            Err(InvalidField::of("tls_key")("this is no public P-256 key in base64".to_owned()))
        }
    }
}

/// A wrong value in an enrolment.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InvalidField {
    field: String,
    text: String,
}

impl InvalidField {
    /// Returns a function that turns an error text into a `InvalidField` in this field, for use with `map_err`.
    fn of(field: &str) -> impl FnOnce(String) -> InvalidField {
        let field = field.to_owned();
        move |text| InvalidField { field, text }
    }
}

impl fmt::Display for InvalidField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.field, self.text)
    }
}

/// Checks the name of a party. It becomes part of file names and certificates.
pub(crate) fn check_name(name: &str) -> Result<(), String> {
    Name::new(name).map_err(|error| error.to_string())?;
    if name.contains('/') {
        return Err(format!("the name {name} has a /: use a-z 0-9 . _ - only"));
    }
    if RESERVED_NAMES.contains(&name) {
        Err(format!("the journal itself uses the name {name}: choose another"))
    } else {
        Ok(())
    }
}

/// Checks the address of a roster member: a host name, or an IP address.
pub(crate) fn check_address(address: &str) -> Result<(), String> {
    let why = if address.is_empty() {
        "is missing"
    } else if address.contains("://") {
        "has a scheme"
    } else if is_in_brackets(address) {
        return Ok(());
    } else if address.parse::<Ipv6Addr>().is_ok() {
        "must have brackets around it, like [2001:db8::1]"
    } else if address.contains(':') {
        "has a port"
    } else if address.parse::<Ipv4Addr>().is_ok_and(|it| it.is_unspecified()) {
        "is the address of no host"
    } else if address.parse::<Ipv4Addr>().is_ok() || is_host_name(address) {
        return Ok(());
    } else {
        "is no host name and no IP address"
    };
    Err(format!("the address {address:?} {why}: write only the name or the IP address at which others reach the host"))
}

/// Whether an address is an IPv6 address in brackets, so that a port can follow it.
fn is_in_brackets(address: &str) -> bool {
    let inside = address.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    let parsed = inside.and_then(|it| it.parse::<Ipv6Addr>().ok());
    parsed.is_some_and(|it| !it.is_unspecified())
}

/// Whether `name` is a domain in lower case. Its last label must not be a number, because such a name is a mistyped IP
/// address.
fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=LABEL_LEN_MAX).contains(&label.len())
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
    };
    let last = name.rsplit('.').next().unwrap_or_default();
    name.len() <= DOMAIN_LEN_MAX && name.split('.').all(is_label) && !last.bytes().all(|b| b.is_ascii_digit())
}

/// Reads an enrolment.
///
/// # Errors
/// [`Failure`] that names the file, the line if there is one, and what is wrong there.
pub(crate) fn read(path: &Path) -> Result<Enrolment, Failure> {
    parse(&file::read_file(path)?).map_err(|why| {
        let text = format!("{} is not a valid enrolment: {why}", path.display());
        Failure::new(ExitCode::Usage, text).hint(
            "copy the file from its host again; if it is wrong there, delete it there and repeat redlatch enrol, \
             which keeps the keys",
        )
    })
}

/// Parses the bytes of an enrolment.
///
/// # Errors
/// What is wrong, with the line if there is one.
pub(super) fn parse(bytes: &[u8]) -> Result<Enrolment, String> {
    text::parse(bytes, "#", parse_text)
}

fn parse_text(text: &str) -> Result<Enrolment, String> {
    let mut enrolment: Enrolment = from_toml(text, VERSION)?;
    enrolment.normalize();
    match enrolment.check() {
        Ok(()) => Ok(enrolment),
        Err(mistake) => Err(match line_of(text, &mistake.field) {
            Some(line) => format!("line {line}: {mistake}"),
            None => mistake.to_string(),
        }),
    }
}

/// The line that sets `field`, counted from 1.
fn line_of(text: &str, field: &str) -> Option<usize> {
    let sets = |line: &str| {
        let rest = line.trim_start().strip_prefix(field);
        rest.is_some_and(|it| it.trim_start().starts_with('='))
    };
    text.lines().position(sets).map(|index| index + 1)
}

/// The part of a file that every version has.
#[derive(Deserialize)]
struct Versioned {
    version: u32,
}

/// Parses a TOML file that must have this `version`. The version is checked first, because a file of another version
/// may have unknown keys, and an error about those would hide the real cause.
pub(super) fn from_toml<T: DeserializeOwned>(text: &str, version: u32) -> Result<T, String> {
    if let Ok(found) = toml::from_str::<Versioned>(text)
        && found.version != version
    {
        return Err(format!(
            "it has version {}, but this build reads version {version}: use the same release of redlatch everywhere",
            found.version
        ));
    }
    toml::from_str(text).map_err(|error| {
        let before = error.span().and_then(|it| text.get(..it.start));
        let line = 1 + before.map_or(0, |it| it.matches('\n').count());
        format!("line {line}: {}", error.message())
    })
}

/// Formats an enrolment as TOML, with a comment for people.
///
/// # Errors
/// [`Failure`] if the content cannot be written as TOML.
pub(crate) fn print(enrolment: &Enrolment) -> Result<String, Failure> {
    let content = toml::to_string(enrolment).map_err(|error| {
        let text = format!("cannot write the enrolment of {}: {error}", enrolment.party());
        Failure::new(ExitCode::Error, text)
    })?;
    Ok(format!(
        "# The public keys of {}, for `redlatch found plan` or `redlatch admit`. This file contains no secret.\n{content}",
        enrolment.party()
    ))
}

#[cfg(test)]
pub(crate) mod tests {
    use redlatch_types::SigningKey;

    use super::*;

    /// A valid enrolment. Every `number` has other keys.
    pub(crate) fn party(role: PartyRole, name: &str, number: u8) -> Enrolment {
        let key = |seed: u8| SigningKey::from_seed([seed; 32]).public_key().to_string();
        let keys = (4 * number..).zip(role.key_names());
        let point = hex::encode([number; 64]);
        let tls_key = hex::decode(format!("{P256_KEY_START}{point}")).expect("digits");
        let of_seat = |text: String| if role.is_roster_member() { text } else { String::new() };
        Enrolment {
            version: VERSION,
            role,
            name: name.to_owned(),
            address: of_seat(format!("{name}.example.com")),
            domain: of_seat(format!("domain-{number}")),
            port_offset: 0,
            build: of_seat("ab".repeat(32)),
            keys: keys.map(|(seed, name)| ((*name).to_owned(), key(seed))).collect(),
            tls_key: BASE64_STANDARD.encode(tls_key),
        }
    }

    #[test]
    fn only_an_enrolment_with_a_port_offset_names_one() {
        let usual = party(PartyRole::Verifier, "v4", 1);
        assert!(!String::from_utf8_lossy(&usual.to_json()).contains("port_offset"));
        let shifted = Enrolment { port_offset: 10, ..usual };
        let text = print(&shifted).expect("printed");
        assert_eq!(parse(text.as_bytes()), Ok(shifted));
        assert!(refused(&text.replace("port_offset = 10", "port_offset = 1")).contains("choose one of"));
    }

    fn refused(text: &str) -> String {
        parse(text.as_bytes()).expect_err("it must be refused")
    }

    #[test]
    fn reads_back_an_enrolment_as_editors_save_it() {
        for role in [PartyRole::Node, PartyRole::Verifier, PartyRole::Person] {
            let enrolment = party(role, "n1", 1);
            let text = print(&enrolment).expect("printed");
            assert_eq!(parse(text.as_bytes()), Ok(enrolment.clone()));
            let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            assert_eq!(parse(windows.as_bytes()), Ok(enrolment.clone()));
            let capitals = text.replace(&"ab".repeat(32), &"AB".repeat(32));
            let read = parse(capitals.as_bytes()).expect("the same digits");
            assert_eq!(read.fingerprint(), enrolment.fingerprint());
        }
    }

    #[test]
    fn names_the_line_and_the_mistake() {
        let good = print(&party(PartyRole::Node, "n1", 1)).expect("printed");
        let key = party(PartyRole::Node, "n1", 1).keys["log"].clone();
        let zeros = "00".repeat(32);
        let cases = [
            ("version = 1", "version = 2", "it has version 2"),
            ("version = 1", "version = 1\nport = 1", "line 3: unknown field `port`"),
            ("\"n1\"", "\"n/1\"", "line 4: name: the name n/1 has a /"),
            ("\"n1\"", "\"owner\"", "the journal itself uses the name owner"),
            ("n1.example.com", "n1.example.com:7400", "line 5: address: "),
            ("n1.example.com", "https://n1.example.com", "has a scheme"),
            ("n1.example.com", "", "is missing"),
            ("domain-1", "", "domain: the failure domain"),
            ("abab", "", "line 7: build: "),
            (key.as_str(), "0a", "log: "),
            (key.as_str(), zeros.as_str(), "log: not an acceptable Ed25519 public key"),
            ("log = ", "vote = ", "keys: the role node needs the key log"),
            ("log = ", "vote = \"\"\nlog = ", "vote: the role node has no key of this name"),
            ("tls_key = \"", "tls_key = \"A", "line 8: tls_key: "),
        ];
        for (old, new, expected) in cases {
            assert!(good.contains(old), "{old} is not in {good}");
            let why = refused(&good.replacen(old, new, 1));
            assert!(why.contains(expected), "{new}: {why}");
        }
    }

    #[test]
    fn subjects_have_no_address() {
        let good = print(&party(PartyRole::Agent, "agent", 1)).expect("printed");
        let why = refused(&good.replace("address = \"\"", "address = \"a\""));
        assert!(why.contains("the role agent has none"), "{why}");
    }

    #[test]
    fn accepts_only_addresses_to_which_a_port_can_be_added() {
        for good in ["n1", "n1.example.com", "10.0.0.1", "[2001:db8::1]", "localhost"] {
            assert_eq!(check_address(good), Ok(()));
        }
        for bad in [
            "",
            "n1:7400",
            "https://n1",
            "n1/",
            "2001:db8::1",
            "[::1]:7400",
            "0.0.0.0",
            "[::]",
            "1.2.3",
            "N1",
            "a b",
            "-a",
        ] {
            assert!(check_address(bad).is_err(), "{bad}");
        }
    }
}
