//! The folders in which Kubernetes writes heartbeats and events.
//!
//! A node drops their history first. So a range that contains one of them is often unreadable at a revision at which all
//! other objects are still stored, and a read of the past must split it.

use bytes::Bytes;
use remex_model::KeyRange;
use remex_model::expendable::{ExpendableFolder, ExpendableKeys};

use crate::{Registry, Selection};

/// The keys of Kubernetes whose history a node drops first.
pub static EXPENDABLE_KEYS: ExpendableKeys = ExpendableKeys {
    default_root: "/registry/",
    // Every kubelet and every API server renews such a lease every ten seconds.
    markers: &["leases/kube-node-lease/", "leases/kube-system/"],
    // In the order of their keys.
    folders: &[
        ExpendableFolder { name: "events/", is_mixed: false },
        ExpendableFolder { name: "leases/", is_mixed: false },
        ExpendableFolder { name: "masterleases/", is_mixed: false },
        ExpendableFolder { name: "minions/", is_mixed: true },
    ],
};

/// What a part of the registry contains. The log reads the parts in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Content {
    /// Objects with the full history.
    Lasting,
    /// Leases and events.
    Heartbeats,
    /// Nodes, whose status reports and real changes have the same keys.
    Nodes,
}

impl Registry {
    /// Returns the parts of a range that have the full history.
    pub fn lasting(&self, range: &KeyRange) -> Vec<KeyRange> {
        let parts = self.split(range).into_iter();
        parts.filter(|(content, _)| *content == Content::Lasting).map(|(_, part)| part).collect()
    }

    /// Splits a range at the expendable folders. The parts are in the order of their keys.
    pub(crate) fn split(&self, range: &KeyRange) -> Vec<(Content, KeyRange)> {
        let (mut parts, mut start) = (Vec::new(), Bytes::new());
        for folder in EXPENDABLE_KEYS.folders {
            let keys = KeyRange::prefix(format!("{}{}", self.prefix(), folder.name));
            parts.push((Content::Lasting, KeyRange { start, end: Some(keys.start.clone()) }));
            start = keys.end.clone().expect("a prefix with a final slash has an end");
            parts.push((if folder.is_mixed { Content::Nodes } else { Content::Heartbeats }, keys));
        }
        parts.push((Content::Lasting, KeyRange { start, end: None }));
        let parts = parts.into_iter().map(|(content, part)| (content, part.intersection(range)));
        parts.filter(|(_, part)| !part.is_empty()).collect()
    }
}

impl Selection {
    /// Returns one of the selected ranges, and if possible one with the full history. Unlike [`Selection::range`], it needs no
    /// permission for other keys.
    pub fn lasting_range(&self) -> KeyRange {
        let ranges = self.ranges_of_parts();
        let lasting = ranges.iter().find(|range| !self.registry.lasting(range).is_empty());
        lasting.or(ranges.first()).cloned().unwrap_or_else(|| self.range())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_is_in_one_part() {
        let registry = Registry::new("/k");
        let parts = registry.split(&registry.range());
        for (key, expected) in [
            ("/k/configmaps/events/a", Content::Lasting),
            ("/k/events.example.com/things/a", Content::Lasting),
            ("/k/events/shop/a", Content::Heartbeats),
            ("/k/leases/kube-node-lease/a", Content::Heartbeats),
            ("/k/limitranges/shop/a", Content::Lasting),
            ("/k/minions/a", Content::Nodes),
            ("/k/pods/minions/a", Content::Lasting),
        ] {
            let found = parts.iter().filter(|(_, part)| part.contains(key.as_bytes()));
            assert_eq!(found.map(|it| it.0).collect::<Vec<_>>(), [expected], "{key}");
        }
    }
}
