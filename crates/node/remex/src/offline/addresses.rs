//! Internal to Remex: predicts the result of the check of addresses between members, without contacting them.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use remex_model::NodeId;
use remex_tls::{Location, NodeTls, dns};

use super::last_membership;
use crate::disk::exemptions;
use crate::peers::protocol::address::REMEDY;
use crate::{Config, OpenError};

/// Describes why the members at the peer addresses `others` would refuse this node at the peer address `own`.
/// Blocks the thread.
pub fn find_own_mismatch(
    config: &Config,
    own: &str,
    others: &[String],
) -> io::Result<Option<String>> {
    let tls = config.security.tls.as_ref().filter(|tls| tls.exemptions().is_some());
    let Some(tls) = tls else { return Ok(None) };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
    let checked = runtime.block_on(check_own(tls, own, others));
    Ok(checked.err().map(|reason| describe(&config.node_name(), &reason.to_string())))
}

async fn check_own(tls: &NodeTls, own: &str, others: &[String]) -> Result<(), remex_tls::Error> {
    dns::prefetch(others);
    // The name of a member may exist only while it runs.
    let advertised = dns::resolve(own).await.unwrap_or_default();
    let advertised: Vec<IpAddr> = advertised.iter().map(SocketAddr::ip).collect();
    check_any(tls, &advertised, Some(own)).await?;
    for other in others {
        let targets = dns::resolve(other).await.unwrap_or_default();
        let mut sources: Vec<IpAddr> = targets.into_iter().flat_map(find_source).collect();
        // An advertised address that this machine lacks suggests NAT, so the others may see that one.
        sources.extend(advertised.iter().filter(|ip| UdpSocket::bind((**ip, 0)).is_err()));
        check_any(tls, &sources, None).await?;
    }
    Ok(())
}

/// Fails if there are addresses, and the certificate is valid for none of them.
async fn check_any(
    tls: &NodeTls,
    ips: &[IpAddr],
    dialed: Option<&str>,
) -> Result<(), remex_tls::Error> {
    let mut result = Ok(());
    for &ip in ips {
        result = tls.check_own_address(Location { ip, dialed }).await;
        if result.is_ok() {
            break;
        }
    }
    result
}

/// Returns the address from which this machine would connect. Connecting a UDP socket only selects a route, and sends nothing.
fn find_source(target: SocketAddr) -> io::Result<IpAddr> {
    let any: IpAddr =
        if target.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(target)?;
    Ok(socket.local_addr()?.ip())
}

/// Describes the other members that this node has admitted with a certificate for another address.
pub fn list_known_mismatches(config: &Config) -> Result<BTreeSet<String>, OpenError> {
    let mut lines = BTreeSet::new();
    if config.security.exemptions().is_some()
        && let Some((_, membership)) = last_membership(&config.data_dir)
        && let Some(stored) = exemptions::read(&config.data_dir)?
    {
        for (link, reason) in stored.in_use() {
            if let Some((member, _)) = membership.get(NodeId(link.id)) {
                lines.insert(describe(&member.name, reason));
            }
        }
    }
    Ok(lines)
}

fn describe(member: &str, reason: &str) -> String {
    format!("the peer certificate of {member} is for another address: {reason}; {REMEDY}")
}
