//! The option `--replace` of `root draft` and `recover draft`: the part of an act that replaces lost parties.
//!
//! A successor takes over the seat of a node, a verifier, the sentinel or the actuator, under the old name and with new
//! keys. The roster has only the digests of the build lists and policies of sentinel and actuator, so their successors
//! also need those texts in full.

mod growth;

use std::path::PathBuf;

use clap::Args;
use redlatch_base::{file, setup};
use redlatch_client::answer::EnrolledParty;
use redlatch_client::in_force::InForce;
use redlatch_client::{Client, ExitCode, Failure};
use redlatch_link::founding::BUNDLE_FILE;
use redlatch_types::event::Event;
use redlatch_types::limits::REPLACEMENT_LEVEL;
use redlatch_types::records::{JournalTreeHead, OrganismKind, RootAct, Roster, RosterNode, Text, TlsAdmission};
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::{Bytes, Canonical, Envelope, FailureDomain};

use crate::admit::repositories;
use crate::found::act_file::{HostSetup, PinnedFiles, is_in_roster};
use crate::found::bundle::Bundle;
use crate::found::configs::port;
use crate::found::enrolment::{self, Enrolment, PartyRole};
use crate::found::{certificates, contacts, genesis};

/// 9999-12-31, the end of a successor's admission. Renewing the admission would take another act, which stops
/// everything, so the admission never ends. The successor's certificate does need renewals.
const NO_END: u64 = 253_402_300_799_000;

/// The parties that an act replaces.
#[derive(Args, Default)]
pub struct Replacements {
    /// New enrolment of a node, verifier, sentinel or actuator that has lost its keys, under its old name; may be
    /// repeated. Needs an operator's configuration. The new host installs the signed act.
    #[arg(long = "replace", value_name = "ENROLMENT")]
    pub enrolments: Vec<PathBuf>,
    /// The founding bundle, or a list of builds or a policy for a new sentinel or actuator; may be repeated. Needed
    /// only if the command asks for it.
    #[arg(long, value_name = "FILE", requires = "enrolments")]
    pub pinned: Vec<PathBuf>,
    /// Move from one server to separate servers. The verifiers that stay on the first server get this failure domain.
    /// Most nodes move, so this needs `recover draft`.
    #[arg(long, value_name = "DOMAIN", requires = "enrolments")]
    pub grow: Option<FailureDomain>,
}

/// The enrolments of the new parties, and what their act needs from earlier rosters.
#[derive(Default)]
pub(crate) struct Successors {
    pub(crate) parties: Vec<Enrolment>,
    /// All known lists of builds and policies. The pinned texts are searched among them.
    texts: Vec<Bytes>,
    /// The highest number that a node has ever had.
    highest_node_id: u64,
    /// The failure domain of the first server, if the organism moves to separate servers (`--grow`).
    pub(crate) growth: Option<FailureDomain>,
}

impl Successors {
    /// Reads the named files, and the operator's bundle.
    pub(crate) fn read(request: &Replacements, client: &Client) -> Result<Successors, Failure> {
        if client.genesis.kind == OrganismKind::Development {
            return Err(Failure::usage("--replace is for the hosts of a production organism")
                .hint("in a development organism, use redlatch key replace, --sentinel-key or --actuator-key"));
        }
        let parties = request.enrolments.iter().map(|it| enrolment::read(it));
        let mut successors = Successors::of(parties.collect::<Result<_, _>>()?)?;
        successors.growth.clone_from(&request.grow);
        let own_bundle = Some(client.config().genesis.with_file_name(BUNDLE_FILE)).filter(|it| it.exists());
        for path in request.pinned.iter().chain(&own_bundle) {
            successors.learn_file(file::read_file(path)?)?;
        }
        successors.learn_rosters(client.rosters());
        Ok(successors)
    }

    pub(crate) fn of(mut parties: Vec<Enrolment>) -> Result<Successors, Failure> {
        parties.sort_by_key(Enrolment::party);
        parties.dedup();
        if let Some(pair) = parties.windows(2).find(|pair| pair[0].party() == pair[1].party()) {
            return Err(Failure::usage(format!("two different enrolments are for {}", pair[0].party())));
        }
        Ok(Successors { parties, ..Successors::default() })
    }

    /// Adds the texts in one file. A founding bundle supplies the lists of builds and the sentinel's policy. Any other
    /// file is itself such a text.
    fn learn_file(&mut self, bytes: Vec<u8>) -> Result<(), Failure> {
        let Ok(envelope) = Envelope::from_canonical(&bytes) else {
            self.texts.push(Bytes(bytes));
            return Ok(());
        };
        let plan = Bundle::of(envelope)?.plan;
        let lists = [PartyRole::Sentinel, PartyRole::Actuator].map(|role| genesis::builds(&plan, role));
        let texts = lists.into_iter().flatten().chain([genesis::sentinel_policy(&plan.sentinel)?]);
        self.texts.extend(texts.map(|it| Bytes(it.into_bytes())));
        Ok(())
    }

    /// Notes the highest node number in all rosters, and the texts in the acts that have changed the roster.
    pub(crate) fn learn_rosters(&mut self, rosters: &RosterChain) {
        self.highest_node_id = rosters.all_nodes().map(|it| it.node_id.0).fold(self.highest_node_id, u64::max);
        for link in rosters.links() {
            if let Ok(Event::RootActed { envelope: act, .. }) = Event::from_canonical(&link.leaf) {
                self.learn_act(&act);
            }
        }
    }

    /// Adds the texts in this act, and in the earlier acts that a recovery contains. An act that adds builds or
    /// repositories contains the whole new text.
    pub(crate) fn learn_act(&mut self, envelope: &Envelope) {
        let Ok(signed) = envelope.open::<RootAct>() else {
            return;
        };
        let act = signed.record();
        self.texts.extend(act.added_builds.iter().chain(&act.added_policies).map(|it| it.later.clone()));
        for earlier in act.recovery.iter().flat_map(|it| &it.earlier_acts) {
            self.learn_act(earlier);
        }
    }

    /// Puts each successor into the act's roster. Then adds the act's statement of all replacements since `before`,
    /// which is the roster at the tree head `kept`. The act's roster must not change afterwards.
    ///
    /// # Errors
    /// [`Failure`] if the feature level is too low, or if an enrolment fits no seat.
    pub(crate) fn put_into_roster(
        &self,
        act: &mut RootAct,
        before: &Roster,
        kept: JournalTreeHead,
        feature_level: u64,
    ) -> Result<(), Failure> {
        if feature_level < REPLACEMENT_LEVEL {
            let text =
                format!("--replace needs feature level {REPLACEMENT_LEVEL}, and the journal has {feature_level}");
            let hint = "upgrade every party, and run redlatch raise-level; a recovery needs the leaf of that command";
            return if self.parties.is_empty() {
                Ok(())
            } else {
                Err(Failure::new(ExitCode::Refused, text).hint(hint))
            };
        }
        self.set_failure_domains(act)?;
        let roster = &mut act.roster;
        let mut sentinel_admission = None;
        let mut actuator_admission = None;
        let parties = Vec::from_iter(self.parties.iter().filter(|it| !is_in_roster(it, roster)));
        for party in parties {
            check_keys_are_new(party, roster)?;
            match party.role {
                PartyRole::Node => {
                    let numbers = before.nodes.iter().chain(&roster.nodes).map(|it| it.node_id.0);
                    let number = numbers.fold(self.highest_node_id, u64::max).saturating_add(1);
                    seat_node(roster, party, number)?;
                }
                PartyRole::Verifier => seat_verifier(roster, party)?,
                PartyRole::Sentinel if roster.sentinel.name.as_str() == party.name => {
                    roster.sentinel.key = genesis::key(party, "signing")?;
                    sentinel_admission = Some(admission(party, port::SENTINEL, None)?);
                }
                PartyRole::Actuator if roster.actuator.name.as_str() == party.name => {
                    roster.actuator.key = genesis::key(party, "signing")?;
                    actuator_admission = Some(admission(party, port::HOLD_LINE, Some(port::RED_LINE))?);
                }
                _ => return Err(no_seat(party)),
            }
        }
        act.kernel.sentinel_identity_binary_policy_digest = roster.sentinel.pin_digest();
        act.kernel.safety_actuator_identity_binary_policy_digest = roster.actuator.pin_digest();
        act.record_replacement(before, kept, sentinel_admission, actuator_admission);
        Ok(())
    }

    /// With `--grow`, sets each verifier's failure domain: a successor gets the domain of its enrolment, and a verifier
    /// that stays gets that of the first server. No other replacement changes a domain.
    fn set_failure_domains(&self, act: &mut RootAct) -> Result<(), Failure> {
        let Some(first_domain) = &self.growth else {
            return Ok(());
        };
        if !act.kernel.is_one_server() {
            return Err(Failure::usage("the organism already runs on separate servers").hint("leave out --grow"));
        }
        for seat in &mut act.roster.verifiers {
            let successor = self.parties.iter().find(|party| party.name == seat.verifier_id.as_str());
            seat.failure_domain =
                successor.and_then(|it| it.domain.parse().ok()).unwrap_or_else(|| first_domain.clone());
        }
        Ok(())
    }

    /// Collects what the new hosts need for their installation, besides the act. `roster` is the act's roster.
    pub(crate) fn setup(&self, client: &Client, rules: &InForce, roster: &Roster) -> Result<HostSetup, Failure> {
        let config = client.config();
        let has_left = |name: &str| {
            !roster.has_seat(name) && [&roster.sentinel, &roster.actuator].iter().all(|it| it.name.as_str() != name)
        };
        let addresses = contacts::all_addresses(config, roster)?;
        if self.growth.is_some() {
            growth::check_separate(roster, &addresses)?;
        }
        Ok(HostSetup {
            genesis: setup::read_genesis(&config.genesis)?.envelope().clone(),
            authority: Bytes(file::read_file(&config.tls.authority)?),
            addresses,
            pins: contacts::pins(config, roster, has_left),
            repositories: rules.repositories_among(&repositories(rules)).iter().map(ToString::to_string).collect(),
            pinned: self.pinned_texts(roster)?,
        })
    }

    /// Returns the pinned texts that the successors need. Refuses a new sentinel or actuator whose build is not pinned:
    /// it could not start, and a second act would be needed.
    fn pinned_texts(&self, roster: &Roster) -> Result<Vec<Bytes>, Failure> {
        let mut texts = Vec::new();
        for party in &self.parties {
            let pinned = PinnedFiles::find(party.role, roster, &self.texts)?;
            let list = pinned.files.iter().find(|(name, _)| *name == "builds.txt");
            if list.is_some_and(|(_, list)| !String::from_utf8_lossy(list).lines().any(|it| it == party.build)) {
                let text =
                    format!("{} has enrolled with the build {}, which is not pinned", party.party(), party.build);
                return Err(Failure::usage(text).hint(format!(
                    "install the pinned release there and enrol again, or add --{}-builds SHA256 --pinned NEW-LIST",
                    party.role
                )));
            }
            texts.extend(pinned.texts);
        }
        Ok(texts)
    }

    /// The surviving parties that would never learn of the act. They learn of it only from a node whose key they know.
    /// So the list is empty unless the act replaces every node.
    pub(crate) fn parties_cut_off(&self, roster: &Roster) -> Vec<String> {
        let survives = |party: &String| self.parties.iter().all(|it| it.party() != *party);
        if roster.nodes.iter().any(|node| survives(&format!("node/{}", node.name))) {
            return Vec::new();
        }
        let verifiers = roster.verifiers.iter().map(|verifier| format!("verifier/{}", verifier.verifier_id));
        let stop_path = [format!("sentinel/{}", roster.sentinel.name), format!("actuator/{}", roster.actuator.name)];
        verifiers.chain(stop_path).filter(survives).collect()
    }

    /// Returns a warning for each new node and verifier whose build the boot policy will refuse. The warning says to
    /// list the build only after the act, because a change of the roster before the act would void the draft.
    pub(crate) fn refused_build_warnings(&self, act: &RootAct) -> Vec<String> {
        let warnings =
            self.parties.iter().filter_map(|party| party.refused_build_warning(&act.kernel, &act.roster.builds));
        warnings.map(|warning| format!("{warning} after this act is in force and persons have reset")).collect()
    }

    pub(crate) fn answer(&self) -> Vec<EnrolledParty> {
        self.parties
            .iter()
            .map(|party| EnrolledParty { party: party.party(), fingerprint: party.fingerprint() })
            .collect()
    }
}

/// Refuses an enrolment with a key that is in the roster. The successor starts with an empty disk, so it would not
/// remember what that key has signed, and could sign twice.
fn check_keys_are_new(party: &Enrolment, roster: &Roster) -> Result<(), Failure> {
    let nodes = roster.nodes.iter().flat_map(|node| [node.log_key, node.cosigner_key, node.record_key]);
    let verifiers = roster.verifiers.iter().flat_map(|verifier| [verifier.vote_key, verifier.witness_key]);
    let mut used = nodes.chain(verifiers).chain([roster.sentinel.key, roster.actuator.key]).map(|it| it.to_string());
    if used.any(|key| party.keys.values().any(|it| *it == key)) {
        return Err(Failure::usage(format!("the enrolment of {} has a key that is in use", party.party()))
            .hint("run redlatch enrol on the new host, and name the file that it writes"));
    }
    Ok(())
}

fn seat_node(roster: &mut Roster, party: &Enrolment, number: u64) -> Result<(), Failure> {
    let position = roster.nodes.iter().position(|it| it.name.as_str() == party.name).ok_or_else(|| no_seat(party))?;
    let old = roster.nodes.remove(position);
    let admission = admission(party, port::NODE_CLIENTS, Some(port::NODE_PEERS))?;
    roster.nodes.push(RosterNode { admission: Some(Box::new(admission)), ..genesis::node(party, number)? });
    // A joining node may have been meant to replace the old node. Clear that note, because the old node is gone.
    for joining in roster.nodes.iter_mut().filter_map(|it| it.joining.as_mut()) {
        joining.replaces.take_if(|it| *it == old.node_id);
    }
    Ok(())
}

fn seat_verifier(roster: &mut Roster, party: &Enrolment) -> Result<(), Failure> {
    let mut seats = roster.verifiers.iter_mut();
    let seat = seats.find(|seat| seat.verifier_id.as_str() == party.name).ok_or_else(|| no_seat(party))?;
    let domain = seat.failure_domain.as_str();
    if domain != party.domain {
        return Err(Failure::usage(format!("{} must stay in the failure domain {domain}", party.party()))
            .hint(format!("delete its enrolment on the new host, and repeat redlatch enrol with --domain {domain}")));
    }
    seat.vote_key = genesis::key(party, "vote")?;
    seat.witness_key = genesis::key(party, "witness")?;
    seat.admission = Some(Box::new(admission(party, port::VERIFIER, None)?));
    Ok(())
}

/// The roster's record of a successor's TLS key and addresses. `peer_port` is the second port of a node or the
/// actuator.
fn admission(party: &Enrolment, port: u16, peer_port: Option<u16>) -> Result<TlsAdmission, Failure> {
    let at = |port: u16| Text::lossy(&format!("{}:{}", party.address, party.port(port)));
    Ok(TlsAdmission {
        tls_key: Bytes(certificates::public_key(party)?),
        expires_at: NO_END,
        enrolment: Bytes(party.to_json()),
        address: at(port),
        peer_address: peer_port.map(at).unwrap_or_default(),
    })
}

fn no_seat(party: &Enrolment) -> Failure {
    let name = &party.name;
    Failure::usage(format!("the roster has no seat for {}", party.party())).hint(if party.role.is_roster_member() {
        "enrol the new host under the name of the lost party".to_owned()
    } else {
        format!("persons replace this party: redlatch admit {name}.enrol --replaces {name}")
    })
}

#[cfg(test)]
mod tests;
