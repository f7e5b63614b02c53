//! Starts an etcd cluster of three members on this machine, and clients that put values into it, for
//! `redlatch bench --beside etcd`. The setup matches that of redlatch, so that the comparison is fair:
//!
//! ```text
//!   redlatch   client ══ TLS, one connection each ══▶ leader ══ TLS ══▶ two followers, fsync
//!   etcd       client ══ TLS, one connection each ══▶ leader ══ TLS ══▶ two followers, fsync
//! ```
//!
//! The members sync each entry to disk before they answer, as etcd does by default. Their certificates come from
//! the organism's certificate authority, and their data folders are next to the organism's folder.
//!
//! The protobuf messages in this file declare only those parts of etcd's public API that the benchmark needs.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use http::uri::PathAndQuery;
use prost::Message;
use redlatch_admin::dev::{self, Child};
use redlatch_admin::found::init::certificates::CertificateAuthority;
use redlatch_admin::found::init::configs;
use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::transport::{Credentials, Dialer, LinkChannel, Tls};
use redlatch_base::waiting::waiting_for;
use redlatch_base::world::{self, Monotonic};
use redlatch_base::{PeerIdentity, Role, setup};
use redlatch_client::Failure;
use redlatch_client::client::random;
use redlatch_types::OrganismId;
use tokio::process::Command;
use tonic::Request;
use tonic::client::Grpc;
use tonic_prost::ProstCodec;

use super::load::LoadOperation;
use super::organism::{BenchOrganism, STARTS_MAX, lost_port};
use super::usage;

const PROGRAM: &str = "etcd";
const MEMBERS: usize = 3;
/// Largest database of a member, in bytes. With the default of 2 GiB, a fast machine would fill it during the benchmark,
/// and etcd would refuse the next puts.
const DATABASE_MAX: &str = "8589934592";
/// Timeout for the members to elect a leader.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause between two checks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

const PUT: &str = "/etcdserverpb.KV/Put";
const STATUS: &str = "/etcdserverpb.Maintenance/Status";

#[derive(Clone, PartialEq, Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// A request without fields, or a response whose fields the benchmark ignores.
#[derive(Clone, PartialEq, Message)]
struct EmptyMessage {}

#[derive(Clone, PartialEq, Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

#[derive(Clone, PartialEq, Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    /// Id of the leader, or 0 if this member knows no leader.
    #[prost(uint64, tag = "4")]
    leader: u64,
}

/// Three members that this command has started. Dropping this value stops them. The organism's temporary folder
/// contains their data.
pub(super) struct Etcd {
    members: Vec<EtcdMember>,
    dialer: Dialer,
}

struct EtcdMember {
    identity: PeerIdentity,
    /// Where it listens for clients.
    address: SocketAddr,
    child: Child,
}

/// Where one member keeps its files and listens.
struct MemberLayout {
    identity: PeerIdentity,
    folder: PathBuf,
    clients: SocketAddr,
    peers: SocketAddr,
}

/// The version of the installed etcd.
///
/// # Errors
/// [`Failure`] if etcd is not installed.
pub(super) async fn version() -> Result<String, Failure> {
    version_of(PROGRAM).await
}

async fn version_of(program: &str) -> Result<String, Failure> {
    let output = Command::new(program).arg("--version").output().await;
    let output = output.map_err(|error| match error.kind() {
        ErrorKind::NotFound => Failure::new(ExitCode::Usage, "etcd is not installed")
            .hint("install it so that it is on your PATH, on Debian: apt-get install etcd-server"),
        _ => Failure::new(ExitCode::Error, format!("cannot run etcd: {error}")),
    })?;
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text.lines().find_map(|it| it.strip_prefix("etcd Version: "));
    Ok(version.unwrap_or("unknown").to_owned())
}

impl Etcd {
    /// Starts three members beside an organism, and waits until they have a leader.
    ///
    /// # Errors
    /// [`Failure`] if a member does not start, or if they elect no leader in time.
    pub(super) async fn start(organism: &BenchOrganism) -> Result<Etcd, Failure> {
        // Try again if another program has taken one of the chosen ports.
        let mut starts = 1;
        loop {
            let folder = organism.folder().with_file_name(format!("{PROGRAM}{starts}"));
            match Etcd::try_start(organism.folder(), &folder).await {
                Err(failure) if lost_port(&failure) && starts < STARTS_MAX => starts += 1,
                started => return started,
            }
        }
    }

    async fn try_start(organism: &Path, folder: &Path) -> Result<Etcd, Failure> {
        let genesis = setup::read_genesis(&organism.join("genesis.cbor"))?;
        let id = genesis.record().organism_id();
        let layouts = layouts(id, folder)?;
        let authority = CertificateAuthority::open(&organism.join("authority"))?;
        let mut tls = Tls {
            organism: id.to_string(),
            certificate: organism.join("clients/agent/tls.pem"),
            key: organism.join("clients/agent/tls.key"),
            authority: organism.join("authority/ca.pem"),
            ..Tls::default()
        };
        for layout in &layouts {
            let spki = authority.issue_for_loopback(&layout.identity, &layout.folder)?;
            tls.pins.insert(layout.identity.short(), vec![spki.to_string()]);
        }
        let start = |layout: &MemberLayout| -> Result<EtcdMember, Failure> {
            let command = command(layout, &layouts, &tls.authority);
            Ok(EtcdMember {
                identity: layout.identity.clone(),
                address: layout.clients,
                child: Child::start(&layout.identity.name, command, folder)?,
            })
        };
        let mut etcd = Etcd {
            members: layouts.iter().map(start).collect::<Result<_, _>>()?,
            dialer: Dialer::new(Credentials::load(&tls)?),
        };
        etcd.until_leader().await?;
        Ok(etcd)
    }

    async fn until_leader(&mut self) -> Result<(), Failure> {
        let _waiting = waiting_for("etcd to elect a leader");
        let begun = Monotonic::now();
        while self.leader().await?.is_none() {
            for member in &mut self.members {
                if let Some(failure) = member.child.failure(&member.identity.name) {
                    // Remove the hint, because it points to a log that is deleted with the temporary folder.
                    return Err(Failure { hint: None, ..failure });
                }
            }
            if begun.elapsed() > READY_TIMEOUT {
                return Err(no_leader());
            }
            world::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns the member that reports itself as the leader, if any member does.
    async fn leader(&self) -> Result<Option<&EtcdMember>, Failure> {
        for member in &self.members {
            let mut grpc = self.connection(member)?;
            let status = call::<_, StatusResponse>(&mut grpc, STATUS, EmptyMessage {}).await;
            let leads = |status: StatusResponse| {
                let own_id = status.header.map(|header| header.member_id);
                status.leader != 0 && own_id == Some(status.leader)
            };
            // A member that does not answer yet does not lead.
            if status.is_ok_and(leads) {
                return Ok(Some(member));
            }
        }
        Ok(None)
    }

    fn connection(&self, member: &EtcdMember) -> Result<Grpc<LinkChannel>, Failure> {
        let address = member.address.to_string();
        let link = self.dialer.channel(&address, &member.identity)?;
        Ok(Grpc::new(link.channel()))
    }

    /// Clients that put values of this size. Each has its own connection to the leader.
    ///
    /// # Errors
    /// [`Failure`] if there is no leader.
    pub(super) async fn clients(&self, count: u16, value_bytes: usize) -> Result<Vec<PutClient>, Failure> {
        let leader = self.leader().await?.ok_or_else(no_leader)?;
        let client = |_| -> Result<PutClient, Failure> {
            Ok(PutClient {
                grpc: self.connection(leader)?,
                name: random().to_string(),
                puts: 0,
                value: vec![b'x'; value_bytes],
            })
        };
        let mut clients: Vec<PutClient> = (0..count).map(client).collect::<Result<_, _>>()?;
        for client in &mut clients {
            // Connect before the measurement. If this fails, the first put connects.
            call::<_, EmptyMessage>(&mut client.grpc, STATUS, EmptyMessage {})
                .await
                .ignore("the first put connects instead");
        }
        Ok(clients)
    }

    /// Processor time that the members have used since their start.
    pub(super) fn cpu_seconds(&self) -> f64 {
        usage::cpu_seconds(&Vec::from_iter(self.members.iter().map(|it| it.child.pid())))
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        dev::stop_now(self.members.iter_mut().map(|it| &mut it.child).collect());
    }
}

fn no_leader() -> Failure {
    Failure::new(ExitCode::Unavailable, "etcd has not elected a leader in time")
        .hint("run the command again while the machine is less busy")
}

/// A folder and free ports for each member.
fn layouts(organism: OrganismId, folder: &Path) -> Result<Vec<MemberLayout>, Failure> {
    let addresses = configs::free_addresses(2 * MEMBERS)?;
    let layout = |(number, ports): (usize, &[SocketAddr; 2])| -> Result<MemberLayout, Failure> {
        let name = format!("{PROGRAM}-{}", number + 1);
        let identity = PeerIdentity::new(organism, Role::Node, name.as_str());
        Ok(MemberLayout {
            identity: identity.map_err(|error| Failure::new(ExitCode::Error, error.to_string()))?,
            folder: folder.join(name),
            clients: ports[0],
            peers: ports[1],
        })
    };
    addresses.as_chunks::<2>().0.iter().enumerate().map(layout).collect()
}

/// The command that starts one member. Members and clients must show certificates, as in redlatch.
fn command(layout: &MemberLayout, all: &[MemberLayout], authority: &Path) -> Command {
    let cluster: Vec<String> =
        all.iter().map(|member| format!("{}=https://{}", member.identity.name, member.peers)).collect();
    let clients = format!("https://{}", layout.clients);
    let peers = format!("https://{}", layout.peers);
    let certificate = layout.folder.join("tls.pem");
    let key = layout.folder.join("tls.key");
    let mut command = Command::new(PROGRAM);
    command
        .args(["--name", &layout.identity.name])
        .args(["--initial-cluster", &cluster.join(",")])
        .args(["--listen-client-urls", &clients])
        .args(["--advertise-client-urls", &clients])
        .args(["--listen-peer-urls", &peers])
        .args(["--initial-advertise-peer-urls", &peers])
        .args(["--client-cert-auth", "--peer-client-cert-auth"])
        .args(["--quota-backend-bytes", DATABASE_MAX]);
    for (option, path) in [
        ("--data-dir", &*layout.folder.join("data")),
        ("--cert-file", &certificate),
        ("--key-file", &key),
        ("--trusted-ca-file", authority),
        ("--peer-cert-file", &certificate),
        ("--peer-key-file", &key),
        ("--peer-trusted-ca-file", authority),
    ] {
        command.arg(option).arg(path);
    }
    command
}

/// Puts values under new keys.
pub(super) struct PutClient {
    grpc: Grpc<LinkChannel>,
    /// The random prefix of all keys that this client puts.
    name: String,
    puts: u64,
    value: Vec<u8>,
}

impl LoadOperation for PutClient {
    async fn perform(&mut self) -> Result<(), String> {
        self.puts += 1;
        let put = PutRequest { key: format!("{}/{}", self.name, self.puts).into_bytes(), value: self.value.clone() };
        call::<_, EmptyMessage>(&mut self.grpc, PUT, put).await?;
        Ok(())
    }
}

/// Calls one method. The error is the name of the gRPC code.
async fn call<Q, A>(grpc: &mut Grpc<LinkChannel>, method: &'static str, question: Q) -> Result<A, String>
where
    Q: Message + 'static,
    A: Message + Default + 'static,
{
    grpc.ready().await.map_err(|_| "unavailable".to_owned())?;
    let codec = ProstCodec::<Q, A>::default();
    let method = PathAndQuery::from_static(method);
    let answer = grpc.unary(Request::new(question), method, codec).await;
    match answer {
        Ok(answer) => Ok(answer.into_inner()),
        Err(status) => Err(format!("{:?}", status.code()).to_lowercase()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn says_how_to_install_a_missing_etcd() {
        let failure = version_of("no-such-etcd").await.expect_err("missing");
        assert_eq!(failure.code, ExitCode::Usage);
        assert!(failure.hint.is_some_and(|it| it.contains("etcd-server")));
    }

    #[test]
    fn reads_the_leader_from_a_status_of_etcd() {
        // As etcd 3.4.23 sent it: header, version, size of the database, leader, index, term.
        let bytes = hex::decode(concat!(
            "0a1a08fb8b8ad4dab6e2af880110b0b0f3988ae5bcb3c5011801",
            "20021206332e342e32331880a00120b0b0f3988ae5bcb3c501",
            "2808300238084880",
            "8001",
        ));
        let status = StatusResponse::decode(&*bytes.expect("hexadecimal")).expect("a status");
        assert_ne!(status.leader, 0);
        assert_eq!(status.header.expect("a header").member_id, status.leader);
    }
}
