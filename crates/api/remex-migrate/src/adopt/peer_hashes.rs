//! Compares the running members of etcd before a swap, by the hashes that etcd computes for its own corruption check.
//!
//! Each member serves its hash on its peer port, for which the options of a member have the credentials. The hash covers
//! the keys and their history, but no leases or accounts. It is comparable only between members with the same compaction.

use std::io;
use std::time::Duration;

use remex::offline::adoption::Origin;
use remex_model::{ClusterId, Member, MemberRole};
use remex_tls::{NodeTls, Stream, connect_tcp};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::progress::Progress;

/// Time limit for one hash, for which etcd reads its whole database.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Time for the other members to apply the revision that this one has.
const APPLY_TIME: Duration = Duration::from_millis(300);

const RESPONSE_BYTES_MAX: u64 = 64 * 1024;

/// Asks for the hash at the current revision.
const CURRENT: i64 = 0;

/// The result of the comparison.
#[derive(Debug, Default)]
pub(super) struct PeerReport {
    /// What was compared with each member, or why nothing was.
    pub(super) lines: Vec<String>,
    /// Whether a voter has other data than this member, and no majority has the same.
    pub(super) is_suspect: bool,
    /// The voters to which the swap could not connect either, each with the cause.
    pub(super) unreachable: Vec<String>,
}

impl PeerReport {
    /// A port that only closes the connection may belong to a member that already runs Remex.
    fn note_failure(&mut self, member: &Member, role: MemberRole, error: &io::Error) {
        let is_refused_by_tls = error.kind() == io::ErrorKind::InvalidData;
        if role == MemberRole::Voter
            && (is_refused_by_tls || error.kind() == io::ErrorKind::NotConnected)
        {
            self.unreachable
                .push(format!("cannot connect to the voter at {}: {error}", member.peer_address));
        }
    }
}

struct EtcdHash {
    revision: i64,
    compacted: i64,
    value: u64,
}

/// Sends requests to the peer ports of etcd.
struct Peers<'a> {
    cluster: ClusterId,
    tls: Option<&'a NodeTls>,
}

/// Compares this member with all others. Blocks the thread.
pub(super) fn compare(
    origin: &Origin,
    tls: Option<&NodeTls>,
    progress: &Progress,
) -> io::Result<PeerReport> {
    progress.say("asking the members of etcd for the hashes of their keys");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(Peers { cluster: origin.cluster, tls }.compare(origin, progress))
}

impl Peers<'_> {
    async fn compare(&self, origin: &Origin, progress: &Progress) -> io::Result<PeerReport> {
        let mut report = PeerReport::default();
        let listed = origin.members.iter().find(|(member, _)| member.id == origin.id);
        let (own_member, own_role) = listed.expect("the members include this one");
        let own = match self.fetch(own_member, CURRENT).await {
            Ok(own) => own,
            Err(error) => {
                report.note_failure(own_member, *own_role, &error);
                report.lines.push(format!(
                    "no other member was compared, because this one has sent no hash: {error}"
                ));
                return Ok(report);
            }
        };
        tokio::time::sleep(APPLY_TIME).await;
        let subject = format!(
            "etcd's hash of the keys and their history up to the revision {}",
            own.revision
        );
        let mut equal_voters = usize::from(*own_role == MemberRole::Voter);
        let mut has_differing_voter = false;
        // One after the other, so that only one member is busy with this at a time.
        for (member, role) in origin.members.iter().filter(|(member, _)| member.id != origin.id) {
            progress.check_canceled()?;
            let is_voter = *role == MemberRole::Voter;
            let name = if member.name.is_empty() { &member.peer_address } else { &member.name };
            let line = match self.has_same_hash(member, &own).await {
                Ok(true) => {
                    equal_voters += usize::from(is_voter);
                    format!("{name} agrees with this member in {subject}")
                }
                Ok(false) => {
                    has_differing_voter |= is_voter;
                    format!("{name} differs from this member in {subject}")
                }
                Err(error) => {
                    report.note_failure(member, *role, &error);
                    format!(
                        "{name} was not compared: {error}; only the swap compares a member that already runs Remex"
                    )
                }
            };
            report.lines.push(line);
        }
        let voters = origin.members.iter().filter(|(_, role)| *role == MemberRole::Voter).count();
        report.is_suspect = has_differing_voter && equal_voters <= voters / 2;
        Ok(report)
    }

    async fn has_same_hash(&self, member: &Member, own: &EtcdHash) -> io::Result<bool> {
        // etcd refuses the number of the revision at which it has compacted, even if that is its current one.
        let wanted = if own.revision > own.compacted { own.revision } else { CURRENT };
        let other = self.fetch(member, wanted).await?;
        if other.revision != own.revision || other.compacted != own.compacted {
            return Err(io::Error::other("its history begins or ends at another revision"));
        }
        Ok(other.value == own.value)
    }

    async fn fetch(&self, member: &Member, revision: i64) -> io::Result<EtcdHash> {
        let body = format!(r#"{{"revision":{revision}}}"#);
        let Some(response) = self.get(member, "/members/hashkv", &body).await? else {
            // A large database can take longer, but then the member still responds to other requests.
            return Err(match self.get(member, "/version", "").await? {
                Some(_) => io::ErrorKind::TimedOut.into(),
                None => io::Error::new(io::ErrorKind::NotConnected, "it does not respond"),
            });
        };
        if let Some(hash) = self.parse(&response, revision) {
            return Ok(hash);
        }
        // An error about the revision has no header with the cluster.
        let members = self.get(member, "/members", "").await?.unwrap_or_default();
        let cluster = Response::parse(&members).and_then(|response| response.cluster);
        if cluster.is_some_and(|cluster| cluster != self.cluster.get()) {
            return Err(io::Error::new(
                io::ErrorKind::NotConnected,
                "it runs an etcd of another cluster",
            ));
        }
        Err(io::Error::other("it lacks the revision, or does not run etcd"))
    }

    /// Returns `None` if the response takes too long.
    async fn get(&self, member: &Member, path: &str, body: &str) -> io::Result<Option<Vec<u8>>> {
        let socket = connect(&member.peer_address).await;
        let socket = socket.map_err(|error| io::Error::new(io::ErrorKind::NotConnected, error))?;
        tokio::time::timeout(TIMEOUT, self.send(socket, path, body)).await.ok().transpose()
    }

    async fn send(&self, socket: TcpStream, path: &str, body: &str) -> io::Result<Vec<u8>> {
        let mut stream: Stream = match self.tls {
            Some(tls) => tls.connect_peer(socket).await?.0,
            None => socket.into(),
        };
        // In HTTP/1.0, the response has no chunks.
        let request =
            format!("GET {path} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        let mut response = Vec::new();
        let mut stream = stream.take(RESPONSE_BYTES_MAX);
        // etcd can keep the connection open for seconds after its response.
        while !is_complete(&response) && stream.read_buf(&mut response).await? > 0 {}
        Ok(response)
    }

    fn parse(&self, response: &[u8], wanted: i64) -> Option<EtcdHash> {
        let response =
            Response::parse(response).filter(|it| it.cluster == Some(self.cluster.get()))?;
        let body: Value = serde_json::from_slice(response.body).ok()?;
        let current = body["header"]["revision"].as_i64()?;
        Some(EtcdHash {
            revision: if wanted == CURRENT { current } else { wanted },
            // etcd omits a field with the value 0.
            compacted: body["compact_revision"].as_i64().unwrap_or(0),
            value: body["hash"].as_u64()?,
        })
    }
}

async fn connect(address: &str) -> io::Result<TcpStream> {
    let addresses = remex_tls::dns::resolve(address).await?;
    tokio::time::timeout(TIMEOUT, connect_tcp(&*addresses)).await?
}

/// Returns whether a response has as long a body as it announces.
fn is_complete(response: &[u8]) -> bool {
    Response::parse(response).is_some_and(|it| it.announced_bytes == Some(it.body.len() as u64))
}

struct Response<'a> {
    cluster: Option<u64>,
    announced_bytes: Option<u64>,
    body: &'a [u8],
}

impl<'a> Response<'a> {
    fn parse(bytes: &'a [u8]) -> Option<Self> {
        let mut headers = [httparse::EMPTY_HEADER; 32];
        let mut head = httparse::Response::new(&mut headers);
        let Ok(httparse::Status::Complete(head_bytes)) = head.parse(bytes) else { return None };
        let number = |name, radix| {
            let header =
                head.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
            u64::from_str_radix(str::from_utf8(header.value).ok()?, radix).ok()
        };
        Some(Self {
            cluster: number("x-etcd-cluster-id", 16),
            announced_bytes: number("content-length", 10),
            body: bytes.get(head_bytes..)?,
        })
    }
}
