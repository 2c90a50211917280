//! Completes the `--join` list of `remex serve`: URLs for clients become peer addresses.

use std::net::IpAddr;
use std::time::Duration;

use futures_util::future::join_all;
use remex::{Config, Node, offline};
use remex_client::{ClientTls, Endpoint};
use remex_input::hint::Hint::JoinList;
use remex_input::hint::NodeOption::{PeerAdvertise, PeerListen};
use tokio::time::sleep;

use crate::peers::peer_address;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::commands::join";

/// Time limit of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause before the nodes are contacted again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Adds the peer addresses of the nodes at `urls` to `config.join`.
///
/// A new node retries until one of the nodes responds. Without a peer address in `config.join`, it would create its
/// own cluster. A node that is already a member tries only once, because the other members may wait for it.
pub(crate) async fn resolve(config: &mut Config, urls: &[Endpoint], tls: Option<ClientTls>) {
    let is_member = offline::is_member(&config.data_dir);
    while !urls.is_empty() {
        let ask = async |url: &Endpoint| {
            // A new node needs a complete list. A member gets slow names from `resolve_later`.
            if !is_member {
                // If the lookup fails, the request below reports that.
                drop(remex_tls::dns::resolve(&url.authority()).await);
            }
            peer_address(&url.clone().with_optional_tls(tls.clone()), REQUEST_TIMEOUT).await
        };
        for (url, response) in urls.iter().zip(join_all(urls.iter().map(ask)).await) {
            match response {
                Ok(peer) => config.join.push(peer),
                Err(failure) => {
                    tracing::info!(
                        target: LOG_TARGET,
                        node = %url, error = failure.message, "node in the {JoinList} does not respond"
                    )
                }
            }
        }
        if is_member || !config.join.is_empty() {
            break;
        }
        tracing::info!(target: LOG_TARGET, "no node in the {JoinList} responds, still retrying");
        sleep(RETRY_PAUSE).await;
    }
    if let Some((address, peer)) = unreachable_for(config) {
        tracing::warn!(
            target: LOG_TARGET,
            %address, %peer,
            "nodes on other machines cannot connect to the address of this node; add {PeerListen} \
             or {PeerAdvertise} with a reachable address"
        );
    }
}

/// Asks the nodes at `urls` again while this node runs. Members that start at the same time cannot respond to each
/// other before their start, but need the addresses if all of them have moved. A node that starts later asks this one.
pub(crate) fn resolve_later(node: &mut Node, urls: &[Endpoint], tls: Option<&ClientTls>) {
    const ATTEMPTS: usize = 10;
    for url in urls {
        let url = url.clone().with_optional_tls(tls.cloned());
        node.search_members_at(async move {
            for _ in 0..ATTEMPTS {
                sleep(RETRY_PAUSE).await;
                if let Ok(peer) = peer_address(&url, REQUEST_TIMEOUT).await {
                    return Some(peer);
                }
            }
            None
        });
    }
}

/// Detects that a node on another machine cannot connect to this node, because this node has a loopback address as
/// its peer address. Returns this address and the other node.
fn unreachable_for(config: &Config) -> Option<(String, &str)> {
    let listen = || config.peer_listen.to_string();
    let address = config.peer_advertise.clone().unwrap_or_else(listen);
    let other = config.join.iter().find(|peer| !is_loopback(peer))?;
    is_loopback(&address).then_some((address, other))
}

fn is_loopback(peer: &str) -> bool {
    let host = peer.rsplit_once(':').map_or(peer, |(host, _port)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreachable_for_returns_loopback_address_given_to_other_machines() {
        let mut config = Config::new("unused");
        config.peer_listen = "127.0.0.1:7491".parse().unwrap();
        for join in ["127.0.0.1:7491", "localhost:7491", "[::1]:7491"] {
            config.join = vec![join.to_owned()];
            assert_eq!(unreachable_for(&config), None, "{join}");
        }
        config.join.push("10.0.0.1:7481".to_owned());
        assert_eq!(unreachable_for(&config), Some(("127.0.0.1:7491".to_owned(), "10.0.0.1:7481")));
        config.peer_advertise = Some("n4.internal:7481".to_owned());
        assert_eq!(unreachable_for(&config), None);
        config.peer_advertise = None;
        config.peer_listen = "10.0.0.4:7481".parse().unwrap();
        assert_eq!(unreachable_for(&config), None);
    }
}
