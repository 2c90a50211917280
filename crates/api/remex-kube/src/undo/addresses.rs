//! The cluster IPs and node ports of Services.
//!
//! The API server records a used node port as a bit of a `RangeAllocation`. It records a cluster IP as an `IPAddress` object, and
//! before Kubernetes 1.34 also as such a bit. Without the record, it could give the address to another Service.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use remex_model::{Error, Key};
use serde_json::Value;

use super::facts::items;
use super::read::Reader;
use super::{Change, LeftOut, Obstacle};
use crate::object::{Draft, Tree};
use crate::{ObjectId, Registry, Resource};

/// The keys of the `RangeAllocation` objects, below the prefix of the API server.
const PORT_BITMAPS: &[&str] = &["ranges/servicenodeports"];
const IP_BITMAPS: &[&str] = &["ranges/serviceips", "ranges/secondaryserviceips"];
/// Kubernetes allows no larger bitmap.
const BITS_MAX: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Address {
    ClusterIp(IpAddr),
    NodePort(u64),
}

impl Address {
    /// Returns the `IPAddress` that reserves a cluster IP.
    pub(super) fn object(&self) -> Option<ObjectId> {
        let Self::ClusterIp(ip) = self else { return None };
        let resource = Resource::new("networking.k8s.io", "ipaddresses");
        Some(ObjectId { resource, namespace: None, name: ip.to_string() })
    }

    /// Returns the position in a range such as `30000-32767` or `10.96.0.0/12`. `None` outside of the range.
    fn bit(self, range: &str) -> Option<usize> {
        let position = match self {
            Self::NodePort(port) => position_of_port(port, range)?,
            Self::ClusterIp(ip) => position_of_ip(ip, range)?,
        };
        usize::try_from(position).ok().filter(|bit| *bit < BITS_MAX)
    }
}

fn position_of_port(port: u64, range: &str) -> Option<u128> {
    let (first, last) = range.split_once('-')?;
    if port > last.parse().ok()? {
        return None;
    }
    port.checked_sub(first.parse().ok()?).map(u128::from)
}

fn position_of_ip(ip: IpAddr, range: &str) -> Option<u128> {
    let (network, prefix_length) = range.split_once('/')?;
    let (offset, address_bits): (u128, u32) = match (ip, network.parse().ok()?) {
        (IpAddr::V4(ip), IpAddr::V4(network)) => ((ip.to_bits() ^ network.to_bits()).into(), 32),
        (IpAddr::V6(ip), IpAddr::V6(network)) => (ip.to_bits() ^ network.to_bits(), 128),
        _ => return None,
    };
    // An address is in the network if it differs from it only in the bits of the host.
    let host_bits = address_bits.checked_sub(prefix_length.parse().ok()?)?;
    if offset.checked_shr(host_bits)? != 0 {
        return None;
    }
    // The address of the network itself has no position.
    offset.checked_sub(1)
}

impl fmt::Display for Address {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClusterIp(ip) => write!(formatter, "the address {ip}"),
            Self::NodePort(port) => write!(formatter, "the node port {port}"),
        }
    }
}

/// Returns the addresses in the `spec` of a Service.
pub(super) fn of_service(spec: &Value) -> BTreeSet<Address> {
    let mut addresses = BTreeSet::new();
    // A headless Service has the word `None` in place of an address.
    for ip in items(&spec["clusterIPs"]).chain([&spec["clusterIP"]]).filter_map(Value::as_str) {
        addresses.extend(ip.parse().ok().map(Address::ClusterIp));
    }
    let ports = items(&spec["ports"]).map(|port| &port["nodePort"]);
    for port in ports.chain([&spec["healthCheckNodePort"]]).filter_map(Value::as_u64) {
        if port > 0 {
            addresses.insert(Address::NodePort(port));
        }
    }
    addresses
}

/// An address that a change takes or releases.
struct Move {
    address: Address,
    is_taken: bool,
}

/// Compares the addresses that a Service has now with those that it will have. Other kinds have no addresses.
fn moves(change: &Change) -> Vec<Move> {
    // The API server releases the addresses when it removes the Service.
    if change.requests_deletion() {
        return Vec::new();
    }
    let none = BTreeSet::new();
    let old = change.current.as_ref().map_or(&none, |service| &service.addresses);
    // An undo writes the earlier version, so that is the new one.
    let new = change.earlier.as_ref().map_or(&none, |service| &service.addresses);
    let differing = old.symmetric_difference(new);
    differing.map(|address| Move { address: *address, is_taken: new.contains(address) }).collect()
}

/// Returns the Services that cannot be written, because another Service has one of their addresses.
///
/// Only the current state counts, even if `changes` also deletes that other Service.
pub(super) async fn conflicts(
    current: &mut Reader<'_>,
    changes: &[Change],
) -> Result<Vec<LeftOut>, Error> {
    // The caller needs the permission to read the other Services only if a change takes an address.
    if !changes.iter().flat_map(moves).any(|moved| moved.is_taken) {
        return Ok(Vec::new());
    }
    let mut holders = BTreeMap::new();
    for service in current.all(Resource::new("", "services"), None).await? {
        holders.extend(service.addresses.iter().map(|address| (*address, service.id.describe())));
    }
    let mut conflicts = Vec::new();
    for change in changes {
        let service = change.id.describe();
        let mut reasons = Vec::new();
        for Move { address, .. } in moves(change).into_iter().filter(|moved| moved.is_taken) {
            let mut holder = holders.get(&address).cloned();
            // The API server reserves an address before it stores its Service. The `binding` of an `IPAddress` names that Service.
            if holder.is_none()
                && let Some(id) = address.object()
            {
                holder =
                    current.get(&id).await?.and_then(|reservation| reservation.binding.clone());
            }
            if let Some(holder) = holder.filter(|holder| *holder != service) {
                reasons.push(format!("{address} of {service} has been taken by {holder}"));
            }
        }
        if !reasons.is_empty() {
            conflicts.push(LeftOut::new(&change.id, reasons.join("; "), Obstacle::Conflict));
        }
    }
    Ok(conflicts)
}

/// Returns the keys of the bitmaps that the changes may alter.
pub(super) fn bitmap_keys(registry: &Registry, changes: &[Change]) -> BTreeSet<Key> {
    let names = changes.iter().flat_map(moves).flat_map(|moved| match moved.address {
        Address::ClusterIp(_) => IP_BITMAPS,
        Address::NodePort(_) => PORT_BITMAPS,
    });
    names.map(|name| Key::from(format!("{}{name}", registry.prefix()))).collect()
}

/// Returns a stored `RangeAllocation` with the addresses of a change. `None` if it stays the same or is unreadable.
pub(super) fn update_bitmap(stored: &[u8], change: &Change) -> Option<Vec<u8>> {
    let mut draft = Draft::open(stored)?;
    let Tree::Bytes(range) = draft.get(&["range"])? else { return None };
    let range = str::from_utf8(range).ok()?;
    let old = if let Some(Tree::Bytes(bits)) = draft.get(&["data"]) { &bits[..] } else { &[] };
    // The bitmap is a big-endian number without leading zeros. Reversed, it has the bit N in the byte N / 8.
    let mut bytes = Vec::from_iter(old.iter().rev().copied());
    for Move { address, is_taken } in moves(change) {
        let Some(bit) = address.bit(range) else { continue };
        bytes.resize(bytes.len().max(bit / 8 + 1), 0);
        let mask = 1 << (bit % 8);
        if is_taken {
            bytes[bit / 8] |= mask;
        } else {
            bytes[bit / 8] &= !mask;
        }
    }
    let new = Vec::from_iter(bytes.into_iter().rev().skip_while(|byte| *byte == 0));
    if new == old {
        return None;
    }
    draft.set(&["data"], Some(Tree::Bytes(new)));
    Some(draft.to_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_has_a_bit_only_inside_its_range() {
        let ip = |text: &str| Address::ClusterIp(text.parse().unwrap());
        for (address, range, bit) in [
            (Address::NodePort(30_009), "30000-32767", Some(9)),
            (Address::NodePort(32_768), "30000-32767", None),
            (Address::NodePort(80), "30000-32767", None),
            (ip("10.96.1.1"), "10.96.0.0/12", Some(256)),
            (ip("10.96.1.1"), "10.96.0.0/24", None),
            (ip("10.96.0.1"), "10.96.0.0/99", None),
            (ip("10.96.0.1"), "fd00::/108", None),
            (ip("fd00::a"), "fd00::/108", Some(9)),
            (ip("fd00::1:0:0"), "fd00::/64", None),
        ] {
            assert_eq!(address.bit(range), bit, "{address} in {range}");
        }
    }
}
