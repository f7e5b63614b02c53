//! `install --allow`: creates the firewall of a sentinel or an actuator.
//!
//! Besides the addresses of `--allow`, the firewall accepts the roster members that call this process: verifiers call
//! the sentinel, and the sentinel calls the actuator. Their addresses come from the bundle or act that is being
//! installed, and are stored in the party's folder as `AllowedCallers`.

use std::collections::BTreeMap;
use std::path::Path;

use redlatch_client::{ExitCode, Failure};

use super::public_file::PublicFile;
use crate::Advised;
use crate::firewall::{self, AllowedCallers, WantedRules};
use crate::found::enrolment::PartyRole;
use crate::found::system::is_empty;

const NAME_CALLERS: &str = "repeat this command with --allow ADDRESS for each machine of people, git gates, runners \
    and effectors, or with --no-firewall if your network keeps agents away";
const NO_UNITS: &str = "no unit serves this firewall: run redlatch firewall at each boot, and then every few seconds";

/// The firewall that one run of `install` asks for.
pub(super) struct FirewallRequest<'a> {
    pub(super) role: PartyRole,
    pub(super) public: &'a PublicFile,
    /// The party's folder.
    pub(super) folder: &'a Path,
    /// The folder of the process's data.
    pub(super) data: &'a Path,
    /// The values of `--allow`.
    pub(super) allow: &'a [String],
    /// Whether the party must have a firewall.
    pub(super) is_needed: bool,
}

impl FirewallRequest<'_> {
    /// Loads the firewall's rules, and starts the systemd units that keep them up to date. Returns the files and units
    /// that have changed. Without `--allow`, an existing firewall keeps its addresses, and follows a new bundle or act.
    pub(super) fn install(&self) -> Result<Advised<Vec<String>>, Failure> {
        if !self.allow.is_empty() {
            return self.load();
        }
        match AllowedCallers::read(self.folder)? {
            None if self.is_needed => {
                Err(Failure::new(ExitCode::Usage, format!("the {} has no firewall", self.role)).hint(NAME_CALLERS))
            }
            Some(stored) if stored.bundle != self.public.fingerprint() => {
                FirewallRequest { allow: &Vec::from_iter(stored.allow), ..*self }.load()
            }
            _ => Ok(Advised::new(Vec::new())),
        }
    }

    fn load(&self) -> Result<Advised<Vec<String>>, Failure> {
        let _lock = firewall::lock(self.folder)?;
        let stored = AllowedCallers::read(self.folder)?;
        let is_first_firewall = stored.is_none();
        let has_new_seats = stored.as_ref().is_none_or(|stored| stored.bundle != self.public.fingerprint());
        let wanted = block_on(WantedRules::find(self.folder, self.callers(stored.unwrap_or_default())))?;
        let refuse = |why: &str, hint: &str| {
            Err(Failure::new(ExitCode::Refused, format!("the firewall is unchanged, because {why}")).hint(hint))
        };
        // A host name without an address is an error only if this run names it, in `--allow` or through a new bundle.
        if let Some(name) = wanted.unresolved().find(|name| has_new_seats || self.allow.contains(name)) {
            return refuse(&format!("{name:?} has no address"), "correct the name, or add it to DNS or /etc/hosts");
        }
        // A process with data has run before, and may call nodes that have joined after the genesis. So its first
        // firewall needs the current roster. `new_rosters` is `None` if no node has provided the roster.
        if is_first_firewall && wanted.new_rosters.is_none() && !is_empty(self.data)? {
            let hint = "repeat the command while the nodes run; [nodes] of the configuration needs a current node";
            return refuse("no node shows the roster", hint);
        }
        let mut written = wanted.apply()?;
        let units = firewall::enable_units(self.folder)?;
        written.extend(units.iter().flatten().cloned());
        Ok(Advised::new(written).and_if(units.is_none(), NO_UNITS))
    }

    /// Returns the stored callers, updated with this request. The seats are replaced only if the bundle or act differs
    /// from the stored one, because the administrator may have corrected their addresses.
    fn callers(&self, mut stored: AllowedCallers) -> AllowedCallers {
        let role = self.role;
        let bundle = self.public.fingerprint();
        if let PublicFile::Bundle(file) = self.public
            && stored.bundle != bundle
        {
            let caller = if role == PartyRole::Sentinel { PartyRole::Verifier } else { PartyRole::Sentinel };
            let seats = file.plan.parties.iter().filter(|it| it.role == caller);
            stored.seats = seats.map(|seat| (seat.name.clone(), vec![seat.address.clone()])).collect();
        }
        if let PublicFile::Act(file) = self.public
            && stored.bundle != bundle
        {
            let addresses = &file.record.setup.addresses;
            let sentinel = BTreeMap::from([(file.act.roster.sentinel.name.to_string(), addresses.sentinel.clone())]);
            let seats = if role == PartyRole::Sentinel { &addresses.verifiers } else { &sentinel };
            let host = |address: &str| Vec::from_iter(firewall::host_and_port(address).map(|(host, _)| host));
            stored.seats = seats.iter().map(|(name, address)| (name.clone(), host(address))).collect();
        }
        // Port 22 is the default, so only other ssh ports are stored.
        stored.ssh_ports.extend(firewall::ssh_ports_in_use().into_iter().filter(|it| *it != 22));
        AllowedCallers { role: role.to_string(), bundle, allow: self.allow.iter().cloned().collect(), ..stored }
    }
}

/// Runs `work` to its end on a new thread, because the caller's thread may already have an async runtime.
fn block_on(work: impl Future<Output = Result<WantedRules, Failure>> + Send) -> Result<WantedRules, Failure> {
    let run = || match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(work),
        Err(error) => Err(Failure::new(ExitCode::Error, format!("cannot start the async runtime: {error}"))),
    };
    std::thread::scope(|scope| scope.spawn(run).join()).unwrap_or_else(|it| std::panic::resume_unwind(it))
}
