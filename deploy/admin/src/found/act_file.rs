//! The file with which the root replaces lost nodes, verifiers, sentinel or actuator: the signed act, and a
//! [`HostSetup`].
//!
//! ```text
//!   root draft --replace ─▶ act, setup ─▶ root sign: shows both ─▶ one file ─▶ install, root bring, restore
//! ```
//!
//! The root's signature on the act covers the genesis, the new keys, the allowed builds and the sentinel's policy. It
//! does not cover the certificate authority, nor the other parties' pins and addresses. So the administrator of a new
//! host compares the fingerprint of the whole file with the holder of the root key.

use minicbor::{Decode, Encode};
use redlatch_client::Failure;
use redlatch_terminal::output;
use redlatch_types::pins::any_build;
use redlatch_types::records::{Genesis, PinnedParty, RootAct, Roster, TlsAdmission};
use redlatch_types::{Bytes, Digest, Envelope};
use toml::{Table, Value};

use super::configs::{MemberAddresses, MemberPins, NodePorts, OrganismSettings};
use super::enrolment::{Enrolment, PartyRole};
use super::plan::SentinelRules;

/// What a new host needs beside the act to write its configuration.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub(crate) struct HostSetup {
    #[n(0)]
    pub(crate) genesis: Envelope,
    /// Certificate of the authority, as PEM.
    #[n(1)]
    pub(crate) authority: Bytes,
    /// Addresses of all roster members after the act.
    #[n(2)]
    pub(crate) addresses: MemberAddresses,
    /// Pins of the same parties.
    #[n(3)]
    pub(crate) pins: MemberPins,
    /// See [`OrganismSettings::repositories`].
    #[n(4)]
    pub(crate) repositories: Vec<String>,
    /// The lists of builds and the policies whose digests the roster pins.
    #[n(5)]
    pub(crate) pinned: Vec<Bytes>,
}

impl HostSetup {
    /// Lists the values that the act does not cover, so that the root's holder can read them before signing. All values
    /// are escaped.
    pub(crate) fn terms(&self) -> String {
        let MemberAddresses { peers, nodes, verifiers, sentinel, red_line, hold_line } = &self.addresses;
        let mut lines = vec![("new hosts trust", format!("ca.pem with SHA-256 {}", Digest::of(&self.authority.0)))];
        lines.extend(self.pins.iter().map(|(party, pins)| ("new hosts pin", format!("{party} {}", pins.join(" ")))));
        let named = [peers, nodes, verifiers].into_iter().flatten().map(|(name, address)| (name.as_str(), address));
        let called = named.chain([("sentinel", sentinel), ("actuator", red_line), ("actuator", hold_line)]);
        lines.extend(called.map(|(name, address)| ("new hosts call", format!("{name} at {address}"))));
        output::lines(&lines)
    }
}

/// The content of the file.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub(crate) struct EncodedActFile {
    #[n(0)]
    pub(crate) act: Envelope,
    #[n(1)]
    pub(crate) setup: HostSetup,
}

/// A file whose act and genesis belong together.
#[derive(Clone, Debug)]
pub(crate) struct ActFile {
    pub(crate) record: EncodedActFile,
    pub(crate) genesis: Genesis,
    pub(crate) act: RootAct,
}

impl ActFile {
    pub(crate) fn of(record: EncodedActFile) -> Result<ActFile, Failure> {
        let wrong = |fault: &dyn std::fmt::Display| {
            Failure::usage(format!("the file of the act is wrong: {fault}"))
                .hint("copy the file again from the machine of the root")
        };
        let genesis = record.setup.genesis.open::<Genesis>().map_err(|it| wrong(&it))?.record().clone();
        let act = record.act.open::<RootAct>().map_err(|it| wrong(&it))?.record().clone();
        if record.act.scope.organism_id != genesis.organism_id() {
            return Err(wrong(&"it has the genesis of another organism"));
        }
        Ok(ActFile { record, genesis, act })
    }

    /// Whether this act admits exactly this enrolment.
    pub(crate) fn admits(&self, party: &Enrolment) -> bool {
        let mut replaced = self.act.replacement().into_iter().flat_map(|it| it.parties);
        replaced.any(|it| it.name.as_str() == party.name) && is_in_roster(party, &self.act.roster)
    }

    /// What the administrator of a new host does after `install`.
    pub(crate) fn next_step(&self, role: PartyRole) -> String {
        let start = format!("systemctl enable --now --no-block redlatch-{role}");
        match (&self.act.recovery, role) {
            (Some(_), PartyRole::Node) => format!("redlatch restore BACKUP ACT; then {start}"),
            (Some(_), _) => start,
            (None, PartyRole::Node) => format!(
                "if the organism was ever recovered, redlatch restore BACKUP BACKUP/act; then {start}; an operator runs \
                 redlatch root bring"
            ),
            (None, _) => format!("{start}; an operator runs redlatch root bring"),
        }
    }

    /// What the new host of `party` must know about the organism to write its configuration.
    pub(crate) fn organism_settings(&self, party: &Enrolment) -> OrganismSettings<'_> {
        let setup = &self.record.setup;
        let node = self.act.roster.nodes.iter().find(|it| it.name.as_str() == party.name);
        OrganismSettings {
            genesis: &self.genesis,
            addresses: setup.addresses.clone(),
            pins: setup.pins.clone(),
            repositories: &setup.repositories,
            sentinel_rules: SentinelRules::default(),
            plan: None,
            number: node.map_or(0, |it| it.node_id.0),
            node_ports: NodePorts::USUAL,
            effector_port: None,
        }
    }
}

pub(crate) struct AdmittedMember {
    pub(crate) role: PartyRole,
    pub(crate) name: String,
    pub(crate) admission: TlsAdmission,
}

/// The roster members that have an admission.
pub(crate) fn admitted_members(roster: &Roster) -> Vec<AdmittedMember> {
    let nodes = roster.nodes.iter().map(|node| (PartyRole::Node, node.name.to_string(), &node.admission));
    let verifiers = roster.verifiers.iter();
    let verifiers =
        verifiers.map(|verifier| (PartyRole::Verifier, verifier.verifier_id.to_string(), &verifier.admission));
    let members = nodes.chain(verifiers).map(|(role, name, admission)| (role, name, admission.as_deref().cloned()));
    let stop_path = [
        (PartyRole::Sentinel, roster.sentinel.name.to_string(), roster.sentinel_admission()),
        (PartyRole::Actuator, roster.actuator.name.to_string(), roster.actuator_admission()),
    ];
    members
        .chain(stop_path)
        .filter_map(|(role, name, admission)| Some(AdmittedMember { role, name, admission: admission? }))
        .collect()
}

/// Whether the roster admits exactly this enrolment.
pub(crate) fn is_in_roster(party: &Enrolment, roster: &Roster) -> bool {
    admitted_members(roster).iter().any(|member| member.admission.enrolment.0 == party.to_json())
}

/// The list of builds and the policy that a new sentinel or actuator must use, as files and settings. The roster pins
/// them by their digests. Empty for other roles.
#[derive(Debug, Default)]
pub(crate) struct PinnedFiles {
    /// The pinned texts from which `files` and `settings` were made.
    pub(crate) texts: Vec<Bytes>,
    /// Name and content of the files to write into the party's folder.
    pub(crate) files: Vec<(&'static str, Vec<u8>)>,
    /// The keys to set in the party's configuration.
    pub(crate) settings: Table,
}

impl PinnedFiles {
    /// Finds the texts that the roster pins for this role among `known`. Each text is found by its digest, so `known`
    /// need not be trusted.
    ///
    /// # Errors
    /// [`Failure`] if a text is missing.
    pub(crate) fn find(role: PartyRole, roster: &Roster, known: &[Bytes]) -> Result<PinnedFiles, Failure> {
        let mut pinned = PinnedFiles::default();
        let party = match role {
            PartyRole::Sentinel => &roster.sentinel,
            PartyRole::Actuator => &roster.actuator,
            _ => return Ok(pinned),
        };
        if party.latest_builds() != any_build() {
            let list = pinned.take(known, party.latest_builds(), &format!("the {role}'s list of builds"))?;
            pinned.files.push(("builds.txt", list));
            pinned.settings.insert("builds".to_owned(), "./builds.txt".into());
        }
        if role == PartyRole::Sentinel {
            pinned.add_policy(party, known)?;
        }
        Ok(pinned)
    }

    /// Turns what `redlatch-sentinel config policy` prints back into settings.
    fn add_policy(&mut self, sentinel: &PinnedParty, known: &[Bytes]) -> Result<(), Failure> {
        let unreadable = || Failure::usage("the sentinel's pinned policy is no output of its command `config policy`");
        let text = self.take(known, sentinel.latest_policy(), "the sentinel's policy")?;
        let mut policy: Table = String::from_utf8_lossy(&text).parse().map_err(|_| unreadable())?;
        let Some(Value::Table(mut rules)) = policy.remove("rules") else {
            return Err(unreadable());
        };
        if let Some(digest) = policy.get("cedar").and_then(Value::as_str) {
            let digest = digest.parse().map_err(|_| unreadable())?;
            let cedar = self.take(known, digest, "the sentinel's file of Cedar policies")?;
            self.files.push(("policies.cedar", cedar));
            rules.insert("policies".to_owned(), "./policies.cedar".into());
        }
        let mut entry = |key: &str| Some((key.to_owned(), policy.remove(key)?));
        // Leave out an empty list, which in TOML would keep the administrator from adding entries with `[[…]]`.
        let has_entries = |(_, list): &(String, Value)| list.as_array().is_some_and(|it| !it.is_empty());
        rules.extend(entry("tripwires").filter(has_entries));
        self.settings.extend(entry("signals").filter(has_entries));
        self.settings.insert("rules".to_owned(), Value::Table(rules));
        Ok(())
    }

    /// Returns the text with this digest from `known`, and adds it to `texts`. `what` names the text in the error.
    fn take(&mut self, known: &[Bytes], digest: Digest, what: &str) -> Result<Vec<u8>, Failure> {
        let text = known.iter().find(|it| Digest::of(&it.0) == digest).ok_or_else(|| {
            Failure::usage(format!("the new host needs {what}, whose SHA-256 is {digest}")).hint(
                "draft the act with --pinned FILE, and name that text or the founding bundle; if the text is lost, \
                 also pin a new one with --sentinel-builds, --actuator-builds or --sentinel-policy",
            )
        })?;
        self.texts.push(text.clone());
        Ok(text.0.clone())
    }
}
