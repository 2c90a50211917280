//! How far the history of each resource reaches back.
//!
//! A full history shortens its largest resources. So a range with several resources is often unreadable at a revision at
//! which most of its objects are still stored, and a read of the past must split it.

use std::collections::BTreeSet;

use bytes::Bytes;
use remex_model::expendable::{ExpendableFolder, ExpendableKeys};
use remex_model::{Consistency, Error, ErrorCode, Key, KeyRange, List, Revision};
use remex_ops::Call;

use crate::{ObjectId, Registry, Selection};

/// Tells a node where the resources of Kubernetes are, so that each gets a history of its own.
pub static EXPENDABLE_KEYS: ExpendableKeys = ExpendableKeys {
    default_root: "/registry/",
    // Every kubelet and every API server renews such a lease every ten seconds. Namespaces are among the first writes.
    markers: &["leases/kube-node-lease/", "leases/kube-system/", "namespaces/"],
    groups: &["services/"],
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
    /// All other objects. A resource among them can still have a short history.
    Lasting,
    /// Leases and events.
    Heartbeats,
    /// Nodes, whose status reports and real changes have the same keys.
    Nodes,
}

impl Registry {
    /// Returns the parts of a range without leases, events and Nodes.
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

/// Some ranges, divided by whether their history has a revision.
#[derive(Debug, Default)]
pub(crate) struct Coverage {
    /// The ranges that have the revision, or else the longest history of the selection.
    pub(crate) ranges: Vec<KeyRange>,
    /// One sentence for each other resource.
    pub(crate) notes: BTreeSet<String>,
}

/// A page with what it may lack.
#[derive(Debug)]
pub struct Noted<T> {
    /// The result of the read.
    pub page: T,
    /// The notes of the page itself, and one for each resource with a shorter history.
    pub notes: BTreeSet<String>,
}

/// A key whose history reaches back as far as that of any selected object.
#[derive(Debug)]
pub struct LongestHistory {
    /// The range on which to look up times.
    pub key: KeyRange,
    /// Its oldest readable revision.
    pub oldest: Revision,
}

impl Selection {
    /// Returns one of the selected ranges, and if possible one without heartbeats. Unlike [`Selection::range`], it needs no
    /// permission for other keys.
    pub fn lasting_range(&self) -> KeyRange {
        let ranges = self.ranges_of_parts();
        let lasting = ranges.iter().find(|range| !self.registry.lasting(range).is_empty());
        lasting.or(ranges.first()).cloned().unwrap_or_else(|| self.range())
    }

    /// Finds the longest history of the selected resources. The reads are stale.
    ///
    /// # Errors
    /// See [`Call::list`].
    pub async fn longest_history(&self, call: &Call) -> Result<LongestHistory, Error> {
        let mut ranges = self.ranges_of_parts();
        if ranges.is_empty() {
            // The keys outside of all resources hardly change, and neither do the namespaces.
            let namespaces = self.registry.range_of(&ObjectId::namespace("").resource, None);
            ranges = vec![self.registry.range(), namespaces];
        }
        let mut longest = LongestHistory { key: self.range(), oldest: Revision(u64::MAX) };
        for range in ranges {
            let key = KeyRange::single(&Key::new(range.start));
            let oldest = read_oldest(call, &key).await?;
            if oldest < longest.oldest {
                longest = LongestHistory { key, oldest };
            }
        }
        Ok(longest)
    }

    /// Leaves out the resources that lack one of some revisions because their history is shorter than that of others.
    pub(crate) async fn cover(
        &self,
        call: &Call,
        ranges: Vec<KeyRange>,
        at: &[Revision],
    ) -> Result<Coverage, Error> {
        if self.parts.len() == 1 {
            return Ok(Coverage { ranges, notes: BTreeSet::new() });
        }
        let mut needed = at.iter().copied().min().unwrap_or_default();
        let mut coverage = Coverage::default();
        let mut resources = Vec::new();
        for range in ranges {
            let oldest = read_oldest(call, &range).await?;
            if oldest > needed {
                // This is read last, because the history of the whole store can expire meanwhile.
                needed = needed.max(self.longest_history(call).await?.oldest);
            }
            if oldest <= needed {
                coverage.ranges.push(range);
                continue;
            }
            if resources.is_empty() {
                resources = self.ranges(call, at).await?;
            }
            let parts = resources.iter().map(|resource| resource.intersection(&range));
            let parts = parts.filter(|part| !part.is_empty()).collect();
            coverage.add_resources(call, &self.registry, parts, needed).await?;
        }
        Ok(coverage)
    }
}

impl Coverage {
    /// Adds the resources of a range that lacks a revision.
    async fn add_resources(
        &mut self,
        call: &Call,
        registry: &Registry,
        resources: Vec<KeyRange>,
        needed: Revision,
    ) -> Result<(), Error> {
        let mut names = Vec::new();
        for range in resources {
            if read_oldest(call, &range).await? <= needed {
                self.ranges.push(range);
            } else {
                names.extend(name_resource(registry, &range));
            }
        }
        if names.is_empty() {
            names.push(format!("some other keys in {}", registry.prefix()));
        }
        for name in names {
            self.notes.insert(format!("earlier changes of {name} are no longer stored"));
        }
        Ok(())
    }
}

/// Names the resource of a range that is one object or one folder.
fn name_resource(registry: &Registry, range: &KeyRange) -> Option<String> {
    let resource = registry.resource_of(range)?;
    // In lower case, these would be the nodes of Remex.
    Some(if resource.is("", "nodes") { "Nodes".to_owned() } else { resource.to_string() })
}

/// Returns the oldest revision at which the history has all keys of a range.
async fn read_oldest(call: &Call, range: &KeyRange) -> Result<Revision, Error> {
    let mut list = List { range: range.clone(), limit: 1, keys_only: true, ..List::default() };
    // No history has this revision, so the store reads no key, and its error has the answer.
    list.options.at = Some(Revision(0));
    match call.clone().with_follow_up(true).list(list, Consistency::Stale).await {
        Err(error) if error.code == ErrorCode::Compacted => error.revision.ok_or(error),
        Err(error) => Err(error),
        Ok(page) => Ok(page.revision),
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
