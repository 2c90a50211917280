//! Compares the running members of etcd before a swap, by the hashes that etcd computes for its own corruption check.
//!
//! Each member serves its hash on its peer port, for which the options of a member have the credentials. The hash covers
//! the keys and their history, but no leases or accounts. It is comparable only between members with the same compaction.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use remex::Config;
use remex::offline::adoption::Origin;
use remex_model::{ClusterId, Member, MemberRole};
use remex_tls::NodeTls;
use serde_json::Value;

use super::listeners;
use super::peer_http::{self, Response};
use super::progress::Progress;

/// Time for the other members to apply the revision that this one has.
const APPLY_TIME: Duration = Duration::from_millis(300);

/// Asks for the hash at the current revision.
const CURRENT: i64 = 0;

const CHECK_MEMBER: &str =
    "unless it already runs Remex, check that it runs and accepts the certificate of this member";

/// The result of the comparison.
#[derive(Debug, Default)]
pub(super) struct PeerReport {
    /// What was compared with each member, or why nothing was.
    pub(super) lines: Vec<String>,
    /// Whether a voter has other data than this member, and no majority has the same.
    pub(super) is_suspect: bool,
    /// The voters to which the swap could not connect either, each with the cause.
    pub(super) unreachable: Vec<String>,
    /// The address of this member, if etcd listens there and the node would not.
    pub(super) abandoned_address: Option<String>,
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
    /// The peer ports of this member.
    listeners: &'a [SocketAddr],
}

/// Compares this member with all others. Blocks the thread.
pub(super) fn compare(
    origin: &Origin,
    node: &Config,
    listeners: &[SocketAddr],
    progress: &Progress,
) -> io::Result<PeerReport> {
    progress.say("asking the members of etcd for the hashes of their keys");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let tls = node.security.tls.as_deref();
    let peers = Peers { cluster: origin.cluster, tls, listeners };
    runtime.block_on(peers.compare(origin, progress))
}

impl Peers<'_> {
    async fn compare(&self, origin: &Origin, progress: &Progress) -> io::Result<PeerReport> {
        let mut report = PeerReport::default();
        let listed = origin.members.iter().find(|(member, _)| member.id == origin.id);
        let (own_member, own_role) = listed.expect("the members include this one");
        if listeners::differ_from_etcd(self.listeners, &own_member.peer_address).await {
            report.abandoned_address = Some(own_member.peer_address.clone());
            return Ok(report);
        }
        let own = match self.fetch_own(own_member).await {
            Ok(own) => own,
            Err(error) => {
                // The rules for certificates may allow only the other members, so only a closed port counts here.
                if error.kind() == io::ErrorKind::NotConnected {
                    report.note_failure(own_member, *own_role, &error);
                }
                report.lines.push(format!(
                    "warning: no other member was compared, because this one has sent no hash: {error}"
                ));
                self.check_reachable(origin, progress, &mut report).await?;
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
                    format!("warning: {name} was not compared: {error}; {CHECK_MEMBER}")
                }
            };
            report.lines.push(line);
        }
        let voters = origin.members.iter().filter(|(_, role)| *role == MemberRole::Voter).count();
        report.is_suspect = has_differing_voter && equal_voters <= voters / 2;
        Ok(report)
    }

    /// Connects to each other member, without comparing it.
    async fn check_reachable(
        &self,
        origin: &Origin,
        progress: &Progress,
        report: &mut PeerReport,
    ) -> io::Result<()> {
        for (member, role) in origin.members.iter().filter(|(member, _)| member.id != origin.id) {
            progress.check_canceled()?;
            let reached = async {
                self.check_elsewhere(member).await?;
                self.fetch(member, CURRENT).await
            };
            if let Err(error) = reached.await {
                report.note_failure(member, *role, &error);
                let address = &member.peer_address;
                report
                    .lines
                    .push(format!("warning: {address} has sent no hash: {error}; {CHECK_MEMBER}"));
            }
        }
        Ok(())
    }

    /// The advertised address may work only on other machines: Debian resolves the own host name to 127.0.1.1.
    async fn fetch_own(&self, own: &Member) -> io::Result<EtcdHash> {
        let failure = match self.fetch(own, CURRENT).await {
            Err(error) if error.kind() == io::ErrorKind::NotConnected => error,
            result => return result,
        };
        for listener in self.listeners {
            let direct = Member { peer_address: listener.to_string(), ..own.clone() };
            match self.fetch(&direct, CURRENT).await {
                Err(error) if error.kind() == io::ErrorKind::NotConnected => {}
                result => return result,
            }
        }
        Err(failure)
    }

    async fn has_same_hash(&self, member: &Member, own: &EtcdHash) -> io::Result<bool> {
        self.check_elsewhere(member).await?;
        // etcd refuses the number of the revision at which it has compacted, even if that is its current one.
        let wanted = if own.revision > own.compacted { own.revision } else { CURRENT };
        let other = self.fetch(member, wanted).await?;
        if other.revision != own.revision || other.compacted != own.compacted {
            return Err(io::Error::other("its history begins or ends at another revision"));
        }
        Ok(other.value == own.value)
    }

    /// Fails if the address of another member leads to this one. A hash does not name its member, so the two would seem to agree.
    async fn check_elsewhere(&self, member: &Member) -> io::Result<()> {
        // The request reports a name without an address.
        let targets = remex_tls::dns::resolve(&member.peer_address).await.unwrap_or_default();
        let is_own = |target: &SocketAddr| self.listeners.iter().any(|own| leads_to(*target, *own));
        if !targets.iter().any(is_own) {
            return Ok(());
        }
        let text = format!(
            "that address leads to this member (to correct it: etcdctl member update {} --peer-urls URL)",
            member.id
        );
        Err(io::Error::new(io::ErrorKind::NotConnected, text))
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
        if members.cluster.is_some_and(|cluster| cluster != self.cluster) {
            return Err(io::Error::new(
                io::ErrorKind::NotConnected,
                "it runs an etcd of another cluster",
            ));
        }
        Err(io::Error::other(
            "it lacks the revision, refuses this connection, or does not run etcd",
        ))
    }

    async fn get(&self, member: &Member, path: &str, body: &str) -> io::Result<Option<Response>> {
        peer_http::get(&member.peer_address, self.tls, path, body).await
    }

    fn parse(&self, response: &Response, wanted: i64) -> Option<EtcdHash> {
        if response.cluster != Some(self.cluster) {
            return None;
        }
        let body: Value = serde_json::from_slice(&response.body).ok()?;
        let current = body["header"]["revision"].as_i64()?;
        Some(EtcdHash {
            revision: if wanted == CURRENT { current } else { wanted },
            // etcd omits a field with the value 0.
            compacted: body["compact_revision"].as_i64().unwrap_or(0),
            value: body["hash"].as_u64()?,
        })
    }
}

fn leads_to(target: SocketAddr, listen: SocketAddr) -> bool {
    let takes_port = listen.ip().is_unspecified() && target.port() == listen.port();
    target == listen || (takes_port && is_local(target))
}

/// Every machine of a cluster can have the same address, such as that of Docker's bridge.
fn is_local(target: SocketAddr) -> bool {
    if target.ip().is_loopback() || target.ip().is_unspecified() {
        return true;
    }
    let any = if target.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
    // This sends nothing. It only lets the system choose the source, which equals a target on this machine.
    let Ok(socket) = UdpSocket::bind(any) else { return false };
    socket.connect(target).is_ok() && socket.local_addr().is_ok_and(|own| own.ip() == target.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_leads_to_a_listener_on_all_addresses() {
        for (target, listen, expected) in [
            ("127.0.0.1:2380", "0.0.0.0:2380", true),
            ("127.0.0.1:2381", "0.0.0.0:2380", false),
            ("127.0.0.1:2380", "127.0.0.2:2380", false),
            ("203.0.113.1:2380", "0.0.0.0:2380", false),
        ] {
            assert_eq!(leads_to(target.parse().unwrap(), listen.parse().unwrap()), expected);
        }
    }
}
