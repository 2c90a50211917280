//! Finds a member by its default name in TailFeather: `HOST:PORT` of the URL in its invitation.
//!
//! A node is often removed because it is down, so the search compares addresses and contacts no node.

use std::net::{IpAddr, SocketAddr, UdpSocket};

use remex_client::dns;
use remex_model::MemberView;

use super::convert::with_port;
use crate::command_line::address::Address;

/// Returns the member at the address `name`, unless that is ambiguous.
pub(super) async fn find<'a>(members: &'a [MemberView], name: &str) -> Option<&'a MemberView> {
    let wanted = address_of(&format!("http://{name}"))?;
    let mut on_port = Vec::new();
    for member in members {
        // A member whose node has not started yet has no URL.
        let url = if member.pending { &member.peer_address } else { &member.client_url };
        if let Some(address) = address_of(url)
            && address.port == wanted.port
        {
            on_port.push((member, address));
        }
    }
    let mut found = Vec::new();
    for (member, address) in &on_port {
        // If several machines use the port, `localhost` would select whichever node is the leader.
        let is_only = on_port.len() == 1;
        if is_same_host(&wanted, address).await
            || (is_only && is_local_alias(&wanted, address).await)
        {
            found.push(*member);
        }
    }
    match found[..] {
        [member] => Some(member),
        _ => None,
    }
}

fn address_of(url: &str) -> Option<Address> {
    let url = with_port(url);
    url.rsplit("://").next()?.trim_end_matches('/').parse().ok()
}

async fn is_same_host(wanted: &Address, advertised: &Address) -> bool {
    if wanted.host.eq_ignore_ascii_case(&advertised.host) {
        return true;
    }
    let known = resolve(advertised).await;
    resolve(wanted).await.iter().any(|address| known.contains(address))
}

/// A node that advertises the name of this machine listens on all its addresses, so `localhost` also means this node.
async fn is_local_alias(wanted: &Address, advertised: &Address) -> bool {
    let is_name = advertised.host.trim_matches(['[', ']']).parse::<IpAddr>().is_err();
    is_name && is_local(wanted).await && is_local(advertised).await
}

/// An address belongs to this machine if a socket can be bound to it.
async fn is_local(address: &Address) -> bool {
    resolve(address).await.iter().any(|it| UdpSocket::bind((it.ip(), 0)).is_ok())
}

/// A host that cannot be found has no addresses, and so selects no member.
async fn resolve(address: &Address) -> Vec<SocketAddr> {
    let found = dns::resolve(&format!("{}:{}", address.host, address.port)).await;
    found.unwrap_or_default()
}
