//! Counts requests by the prefix of their key, in bounded memory.
//!
//! The prefix of a key is its first two segments, such as `/registry/pods/` or `app/users/`. Rare prefixes count for their
//! parent, so the keys `users/ID/name` show as `users/`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Longer prefixes count for their parent.
const PREFIX_BYTES_MAX: usize = 128;

/// With this number of prefixes, a new one counts for its parent. With twice the number, it counts for the empty prefix.
const COUNTED_MAX: usize = 128;

/// Maximum number of prefixes in a report, besides the empty one.
const REPORTED_MAX: usize = 64;

/// A prefix of two segments is rare with less than this fraction (1/50) of the requests for its first segment.
const RARE_PART: u64 = 50;

/// The reads and the writes of each prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PrefixCounts(pub(crate) BTreeMap<Vec<u8>, [u32; 2]>);

impl PrefixCounts {
    /// Adds `weight` to the reads (0) or writes (1) of the prefix of a key.
    pub(crate) fn count(&mut self, key: &[u8], position: usize, weight: u32) {
        let mut counts = [0; 2];
        counts[position] = weight;
        let fits = |prefix: &[u8], max| self.0.len() < max || self.0.contains_key(prefix);
        let prefix = match [segments(key, 2), segments(key, 1)] {
            [long, _] if fits(long, COUNTED_MAX) => long,
            [_, short] if fits(short, 2 * COUNTED_MAX) => short,
            _ => b"",
        };
        self.add(prefix, counts);
    }

    pub(crate) fn add(&mut self, prefix: &[u8], [reads, writes]: [u32; 2]) {
        match self.0.get_mut(prefix) {
            Some(sum) => *sum = [sum[0].saturating_add(reads), sum[1].saturating_add(writes)],
            None => drop(self.0.insert(prefix.to_vec(), [reads, writes])),
        }
    }

    /// Adds up counts, and keeps the prefixes that are not rare.
    pub(crate) fn busiest(parts: &[Self]) -> Self {
        let (mut all, mut parents) = (Self::default(), Self::default());
        for (prefix, counts) in parts.iter().flat_map(|part| &part.0) {
            all.add(prefix, *counts);
            parents.add(segments(prefix, 1), *counts);
        }
        let mut frequent = Self::default();
        for (prefix, counts) in &all.0 {
            let parent = segments(prefix, 1);
            let is_rare = total(*counts) * RARE_PART < total(parents.0[parent]);
            frequent.add(if is_rare { parent } else { prefix }, *counts);
        }
        let mut busiest = Self::default();
        for (rank, (prefix, counts)) in frequent.sorted().into_iter().enumerate() {
            busiest.add(if rank < REPORTED_MAX { &prefix } else { &[] }, counts);
        }
        busiest
    }

    /// Returns the prefixes, busiest first.
    pub(crate) fn sorted(self) -> Vec<(Vec<u8>, [u32; 2])> {
        let mut sorted: Vec<_> = self.0.into_iter().collect();
        sorted.sort_by_key(|(_, counts)| Reverse(total(*counts)));
        sorted
    }
}

fn total([reads, writes]: [u32; 2]) -> u64 {
    u64::from(reads) + u64::from(writes)
}

/// Returns the first segments of a key. They end with `/`, or with `:` in a key without `/`. A short key without
/// segments is its own prefix.
fn segments(key: &[u8], count: usize) -> &[u8] {
    let start = &key[..key.len().min(PREFIX_BYTES_MAX)];
    let separator = if start.contains(&b'/') { b'/' } else { b':' };
    let ends = start.iter().enumerate().skip(1).filter(|(_, byte)| **byte == separator);
    match ends.take(count).last() {
        Some((end, _)) => &key[..=end],
        // etcd's clients begin the range of all keys with a zero byte.
        None if key.len() > PREFIX_BYTES_MAX || key == [0] => &[],
        None => key,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_has_at_most_two_segments() {
        for (key, prefix) in [
            ("/registry/pods/default/web", "/registry/pods/"),
            ("/registry/pods/", "/registry/pods/"),
            ("app/config", "app/"),
            ("user:42", "user:"),
            ("hello", "hello"),
            ("\0", ""),
            (&"é".repeat(100), ""),
        ] {
            assert_eq!(segments(key.as_bytes(), 2), prefix.as_bytes(), "{key}");
        }
    }

    #[test]
    fn many_different_prefixes_count_for_their_parent() {
        let mut counts = PrefixCounts::default();
        counts.count(b"app/config", 0, 7);
        (0..5000).for_each(|id| counts.count(format!("users/{id}/name").as_bytes(), 1, 1));
        let busiest = PrefixCounts::busiest(std::slice::from_ref(&counts)).sorted();
        assert_eq!(busiest, [(b"users/".to_vec(), [0, 5000]), (b"app/".to_vec(), [7, 0])]);
        (0..5000).for_each(|id| counts.count(format!("key{id}").as_bytes(), 0, 1));
        assert_eq!(counts.0.len(), 2 * COUNTED_MAX + 1);
        assert!(PrefixCounts::busiest(&[counts]).0.len() <= REPORTED_MAX + 1);
    }
}
