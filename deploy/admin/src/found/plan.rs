//! The founding plan, `founding.toml`: the first rules, processes and people of a new organism. `redlatch found plan`
//! writes the file, and people read and edit it. The root then signs an organism with exactly these terms.

use std::collections::BTreeMap;
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use redlatch_base::exit::ExitCode;
use redlatch_base::{file, text};
use redlatch_client::Failure;
use redlatch_types::Canonical;
use redlatch_types::builds::BootPolicy;
use redlatch_types::records::{EnrolledKey, ONE_SERVER_DOMAIN};
use serde::{Deserialize, Serialize};

use super::enrolment::{Enrolment, PartyRole, from_toml};

/// The version of the file that this build writes and reads.
pub(crate) const VERSION: u32 = 1;

/// The comments in a printed plan. Each pair has the beginning of a line, and the comment that goes above the first
/// such line.
const COMMENTS: [(&str, &str); 13] = [
    (
        "version = ",
        "The plan of a new organism. Read it, correct it, and sign it with `redlatch found sign`.\n\
         All keys in it are public.",
    ),
    ("organism = ", "Name of the organism, for people."),
    ("approvals = ", "How many persons must approve a change. The proposer does not count."),
    ("repositories = ", "Repositories whose branches git gates protect."),
    ("passkey_classes = ", "Passkeys that may approve: \"hardware\" stays on one device, \"platform\" may be synced."),
    ("certificate_days = ", "Days for which the certificates are valid."),
    (
        "boot_policy = ",
        "What a party does if its build is not listed: \"refuse\" permits no effect, \"alarm\" only reports it.\n\
         \"refuse\" needs the builds of nodes and verifiers.",
    ),
    ("[relying_parties]", "Sites for which the passkeys were made, each with the exact origins of its console."),
    ("[builds]", "SHA-256 of the programs that each role may run. A role that is not listed may run any."),
    (
        "[sentinel]",
        "What the sentinel lets intents change, as REPOSITORY:PREFIX. Resets and changes of the organism\n\
         need the lines that begin with \"organism:\". The repository * means all that persons add later.\n\
         With `demotes`, the sentinel stops and demotes an agent that has too many errors under an evidence rule.",
    ),
    (
        "[evidence_rule]",
        "Agents must earn their autonomy, as measured by two of these runner services. Only the root can lift this rule.",
    ),
    ("[[parties]]", "The parties, each as in its enrolment. Compare the fingerprints by voice before you sign."),
    ("[[passkeys]]", "The persons' passkeys. Only persons with a passkey can approve."),
];

/// The content of the file, as TOML.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Plan {
    /// Version of the file's format.
    pub version: u32,
    /// Name of the organism, for people.
    pub organism: String,
    /// How many persons must approve a change.
    pub(crate) approvals: u64,
    /// Repositories whose branches gates protect.
    pub(crate) repositories: Vec<String>,
    /// Classes of passkeys that may approve: `hardware` (device-bound), `platform` (synced).
    pub(crate) passkey_classes: Vec<String>,
    /// Days for which certificates are valid.
    pub(crate) certificate_days: u32,
    /// What a party does if its build is not listed. A plan without this key means `alarm`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) boot_policy: Option<BootChoice>,
    /// Sites for which persons make their passkeys, by domain, each with its exact origins.
    pub(crate) relying_parties: BTreeMap<String, Vec<String>>,
    /// Allowed builds of each role, as SHA-256 in hexadecimal. A role without a list may run every build.
    pub(crate) builds: BTreeMap<String, Vec<String>>,
    /// The sentinel's first rules.
    pub sentinel: SentinelRules,
    /// The first evidence rule. If there is none, the key is left out, so a plan of an earlier release keeps its bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) evidence_rule: Option<EvidenceRule>,
    /// The parties, in the order of their roles and names.
    pub(crate) parties: Vec<Enrolment>,
    /// The persons' passkeys.
    pub(crate) passkeys: Vec<Passkey>,
}

impl Plan {
    /// The parties of one role.
    pub(crate) fn of_role(&self, role: PartyRole) -> impl Iterator<Item = &Enrolment> {
        self.parties.iter().filter(move |it| it.role == role)
    }

    /// Groups the seats (nodes, verifiers, sentinel and actuator) by the address of their server.
    pub(crate) fn servers(&self) -> BTreeMap<&str, Vec<&Enrolment>> {
        let mut servers: BTreeMap<&str, Vec<&Enrolment>> = BTreeMap::new();
        for seat in self.parties.iter().filter(|it| it.role.is_roster_member()) {
            servers.entry(&seat.address).or_default().push(seat);
        }
        servers
    }

    /// Whether the plan founds an organism of the class "one server".
    pub(crate) fn is_one_server(&self) -> bool {
        let servers = self.servers();
        servers.len() == 1 && servers.values().flatten().all(|it| it.domain == ONE_SERVER_DOMAIN)
    }

    /// The boot policy of the genesis.
    pub(crate) fn boot_policy(&self) -> BootPolicy {
        match self.boot_policy {
            Some(BootChoice::Refuse) => BootPolicy::Refuse,
            Some(BootChoice::Alarm) | None => BootPolicy::Alarm,
        }
    }
}

/// The boot policy that a founding chooses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum BootChoice {
    /// A party with an unlisted build goes on working.
    Alarm,
    /// A party with an unlisted build permits no effect.
    #[default]
    Refuse,
}

/// The evidence rule of a founding. The plan names only the runners, and the rule's thresholds are the defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct EvidenceRule {
    /// The runners that measure the agents.
    pub(crate) runners: Vec<String>,
}

/// The sentinel's rules: the sections `[rules]` and `[[signals]]` of its configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SentinelRules {
    /// What an intent may change, as `realm:path-prefix`.
    pub(crate) allowed: Vec<String>,
    /// What no intent may change.
    #[serde(default)]
    pub(crate) forbidden: Vec<String>,
    /// Whether the sentinel stops and demotes an agent with too many errors. If not, the key is left out, so a plan of
    /// an earlier release keeps its bytes and the pin of its sentinel's rules.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) demotes: bool,
}

/// A passkey of a person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Passkey {
    /// The person who owns the passkey.
    pub(crate) person: String,
    /// The device, as its owner named it.
    pub(crate) device: String,
    /// The canonical record of the key, base64.
    pub record: String,
}

impl Passkey {
    /// The passkey with this record.
    pub(crate) fn of(key: &EnrolledKey) -> Passkey {
        Passkey {
            person: key.subject_id.to_string(),
            device: key.platform.as_str().to_owned(),
            record: BASE64_STANDARD.encode(key.to_canonical()),
        }
    }

    /// Decodes `record`. `None` if it is not the base64 of a valid key record.
    pub(crate) fn key(&self) -> Option<EnrolledKey> {
        let bytes = BASE64_STANDARD.decode(&self.record).ok()?;
        EnrolledKey::from_canonical(&bytes).ok()
    }
}

/// Reads a plan. It may still have [problems](super::check::problems).
///
/// # Errors
/// [`Failure`] that names the file, the line and what is wrong there.
pub(crate) fn read(path: &Path) -> Result<Plan, Failure> {
    parse(&file::read_file(path)?).map_err(|why| {
        let text = format!("{} is not a valid founding plan: {why}", path.display());
        Failure::new(ExitCode::Usage, text).hint("correct the line, or write a new plan with redlatch found plan")
    })
}

/// Refuses a plan that leaves out a key whose absence means the unsafe choice, as plans of earlier releases do.
pub(crate) fn check_states_its_choices(path: &Path) -> Result<(), Failure> {
    let keys = text::parse(&file::read_file(path)?, "#", |content| {
        content.parse::<toml::Table>().map_err(|error| error.to_string())
    });
    let keys = keys.map_err(Failure::usage)?;
    let lacking = match (keys.get("boot_policy"), keys.get("sentinel").and_then(|it| it.get("demotes"))) {
        (None, _) => r#"boot_policy = "refuse" at its top"#,
        (_, None) => "demotes = true under [sentinel]",
        (Some(_), Some(_)) => return Ok(()),
    };
    Err(Failure::usage(format!("{} leaves a choice open", path.display())).hint(format!("add {lacking}")))
}

/// Parses the bytes of a plan.
pub(crate) fn parse(bytes: &[u8]) -> Result<Plan, String> {
    text::parse(bytes, "#", parse_text)
}

fn parse_text(text: &str) -> Result<Plan, String> {
    let mut plan: Plan = from_toml(text, VERSION)?;
    plan.parties.iter_mut().for_each(Enrolment::normalize);
    Ok(plan)
}

/// Formats a plan as TOML, with comments for people.
///
/// # Errors
/// [`Failure`] if the content cannot be written as TOML.
pub(crate) fn print(plan: &Plan) -> Result<String, Failure> {
    let content = toml::to_string_pretty(plan).map_err(|error| {
        let text = format!("cannot write the founding plan: {error}");
        Failure::new(ExitCode::Error, text)
    })?;
    let mut comments = COMMENTS.to_vec();
    let mut text = String::new();
    for line in content.lines() {
        if let Some(at) = comments.iter().position(|(start, _)| line.starts_with(*start)) {
            let (start, comment) = comments.remove(at);
            if !text.is_empty() && !start.starts_with('[') {
                text.push('\n');
            }
            for comment_line in comment.lines() {
                text.push_str(&format!("# {comment_line}\n"));
            }
        }
        text.push_str(line);
        text.push('\n');
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::found::check::tests::complete;

    #[test]
    fn reads_back_a_printed_plan() {
        let plan = Plan { evidence_rule: Some(EvidenceRule::default()), ..complete() };
        let text = print(&plan).expect("printed");
        assert_eq!(parse(text.as_bytes()), Ok(plan.clone()));
        for (start, comment) in COMMENTS {
            let first = comment.lines().next().expect("a line");
            assert!(text.contains(&format!("# {first}\n")), "{start}: {text}");
        }
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        assert_eq!(parse(windows.as_bytes()), Ok(plan));
    }

    #[test]
    fn names_the_line_of_a_mistake() {
        let text = print(&complete()).expect("printed");
        let line = 1 + text.lines().position(|it| it.starts_with("approvals")).expect("a line");
        let wrong = parse(text.replace("approvals = ", "aprovals = ").as_bytes());
        let wrong = wrong.expect_err("an unknown key");
        assert!(wrong.contains(&format!("line {line}: unknown field")), "{wrong}");
        let newer = parse(text.replace("version = 1", "version = 2").as_bytes());
        assert!(newer.expect_err("another version").contains("version 2"));
    }

    #[test]
    fn keeps_the_record_of_a_passkey() {
        let plan = complete();
        for passkey in &plan.passkeys {
            let key = passkey.key().expect("a record");
            assert_eq!(&Passkey::of(&key), passkey);
        }
    }
}
