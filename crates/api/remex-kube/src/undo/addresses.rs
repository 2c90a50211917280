//! The cluster IPs and node ports of Services.
//!
//! The API server records a used node port as a bit of a `RangeAllocation`. It records a cluster IP as an `IPAddress` object, and
//! before Kubernetes 1.34 also as such a bit. Without the record, it could give the address to another Service.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use remex_model::{Error, Key};
use serde_json::Value;

use super::reader::Reader;
use super::version::{Version, items};
use super::{Change, describe, edit};
use crate::object::wire::Wire;
use crate::{ObjectId, Registry, Resource};

const PORT_BITMAPS: &[&str] = &["ranges/servicenodeports"];
const IP_BITMAPS: &[&str] = &["ranges/serviceips", "ranges/secondaryserviceips"];
/// The fields of a `RangeAllocation`. The bits are a big-endian number.
const RANGE: u64 = 2;
const BITS: u64 = 3;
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

    /// Returns the position in a range such as `30000-32767` or `10.96.0.0/12`. The address of the network has no position.
    fn bit(self, range: &str) -> Option<usize> {
        let bit = match self {
            Self::NodePort(port) => {
                let (first, last) = range.split_once('-')?;
                let is_inside = port <= last.parse().ok()?;
                u128::from(port.checked_sub(first.parse().ok()?).filter(|_| is_inside)?)
            }
            Self::ClusterIp(ip) => {
                let (network, length) = range.split_once('/')?;
                let (offset, width): (u128, u32) = match (ip, network.parse().ok()?) {
                    (IpAddr::V4(ip), IpAddr::V4(it)) => ((ip.to_bits() ^ it.to_bits()).into(), 32),
                    (IpAddr::V6(ip), IpAddr::V6(it)) => (ip.to_bits() ^ it.to_bits(), 128),
                    _ => return None,
                };
                let is_inside = offset.checked_shr(width.checked_sub(length.parse().ok()?)?)? == 0;
                offset.checked_sub(1).filter(|_| is_inside)?
            }
        };
        usize::try_from(bit).ok().filter(|bit| *bit < BITS_MAX)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClusterIp(ip) => write!(formatter, "the address {ip}"),
            Self::NodePort(port) => write!(formatter, "the node port {port}"),
        }
    }
}

pub(super) fn of_service(spec: &Value) -> BTreeSet<Address> {
    let ips = items(&spec["clusterIPs"]).chain([&spec["clusterIP"]]);
    let ips = ips.filter_map(|ip| ip.as_str()?.parse().ok()).map(Address::ClusterIp);
    let ports = items(&spec["ports"]).map(|port| &port["nodePort"]);
    let ports = ports.chain([&spec["healthCheckNodePort"]]).filter_map(Value::as_u64);
    ips.chain(ports.filter(|port| *port > 0).map(Address::NodePort)).collect()
}

/// Returns the addresses that a change takes (true) or releases (false).
fn moves(change: &Change) -> Vec<(Address, bool)> {
    let addresses =
        |side: Option<&Version>| side.map(|it| it.addresses.clone()).unwrap_or_default();
    let (old, new) = (addresses(change.current.as_deref()), addresses(change.earlier.as_deref()));
    old.symmetric_difference(&new).map(|address| (*address, new.contains(address))).collect()
}

/// Describes each address that a change needs and another Service has.
pub(super) async fn conflicts(
    current: &mut Reader<'_>,
    changes: &[Change],
) -> Result<Vec<String>, Error> {
    let mut needed = Vec::new();
    for change in changes {
        let taken = moves(change).into_iter().filter(|(_, is_taken)| *is_taken);
        needed.extend(taken.map(|(address, _)| (address, describe(&change.id))));
    }
    if needed.is_empty() {
        return Ok(Vec::new());
    }
    let (mut holders, mut conflicts) = (BTreeMap::new(), Vec::new());
    for service in current.all(Resource::new("", "services")).await? {
        holders.extend(service.addresses.iter().map(|address| (*address, describe(&service.id))));
    }
    for (address, service) in needed {
        let mut holder = holders.remove(&address);
        if let Some(id) = address.object().filter(|_| holder.is_none()) {
            holder = current.get(&id).await?.and_then(|it| it.binding.clone());
        }
        if let Some(holder) = holder.filter(|holder| *holder != service) {
            conflicts.push(format!("{address} of {service} has been taken by {holder}"));
        }
    }
    Ok(conflicts)
}

/// Returns the keys of the bitmaps that the changes may alter.
pub(super) fn bitmap_keys(registry: &Registry, changes: &[Change]) -> BTreeSet<Key> {
    let names = changes.iter().flat_map(moves).flat_map(|(address, _)| match address {
        Address::ClusterIp(_) => IP_BITMAPS,
        Address::NodePort(_) => PORT_BITMAPS,
    });
    names.map(|name| Key::from(format!("{}{name}", registry.prefix()))).collect()
}

/// Returns a stored `RangeAllocation` with the addresses of the changes. `None` if it stays the same or is unreadable.
pub(super) fn update_bitmap(stored: &[u8], changes: &[Change]) -> Option<Vec<u8>> {
    let object = edit::object(stored)?;
    let range = str::from_utf8(object.get_bytes(RANGE)).ok()?;
    let old = object.get_bytes(BITS);
    let mut bits: Vec<u8> = old.iter().rev().copied().collect();
    for (address, is_taken) in changes.iter().flat_map(moves) {
        let Some(bit) = address.bit(range) else { continue };
        bits.resize(bits.len().max(bit / 8 + 1), 0);
        let (byte, mask) = (&mut bits[bit / 8], 1 << (bit % 8));
        *byte = if is_taken { *byte | mask } else { *byte & !mask };
    }
    let new: Vec<u8> = bits.into_iter().rev().skip_while(|byte| *byte == 0).collect();
    edit::with_fields(stored, &[(BITS, Wire::Bytes(&new))]).filter(|_| new != old)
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
