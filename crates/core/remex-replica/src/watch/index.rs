//! An interval tree that finds the watchers of a key, like the one in etcd.
//!
//! Each node of the tree has one watched range and its subscriptions. The nodes are ordered by the start of
//! their ranges, and each node stores the largest end in its subtree. A search skips every subtree that ends
//! before the key. The tree is a treap: random priorities keep it balanced, whichever ranges clients choose.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use bytes::Bytes;
use remex_model::KeyRange;

#[derive(Debug)]
pub(super) struct RangeIndex<T> {
    root: Link<T>,
    /// Determines the random priorities of the tree nodes, which keep the tree balanced.
    seed: u64,
}

/// The subscriptions that watch one range, by id.
pub(super) type Group<T> = BTreeMap<u64, T>;

type Link<T> = Option<Box<Node<T>>>;

#[derive(Debug)]
struct Node<T> {
    range: KeyRange,
    /// The largest end of the ranges in this subtree. `None` means that one of them has no end.
    end_max: Option<Bytes>,
    /// Random number. All nodes in the subtree have lower priorities.
    priority: u64,
    subscriptions: Group<T>,
    left: Link<T>,
    right: Link<T>,
}

impl<T> RangeIndex<T> {
    pub(super) fn new(seed: u64) -> Self {
        Self { root: None, seed }
    }

    /// Adds a subscription to a range.
    pub(super) fn insert(&mut self, range: &KeyRange, id: u64, subscription: T) {
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        let priority = hasher.hash_one((self.seed, &range.start, &range.end));
        insert(&mut self.root, range, priority, id, subscription);
    }

    /// Removes a subscription from a range.
    pub(super) fn remove(&mut self, range: &KeyRange, id: u64) {
        remove(&mut self.root, range, id);
    }

    /// Calls `found` for each range that contains this key, with the subscriptions of the range. Returns the
    /// number of compared ranges.
    pub(super) fn find<'a>(&'a self, key: &[u8], found: &mut impl FnMut(&'a Group<T>)) -> u64 {
        find(&self.root, key, found)
    }
}

impl<T> Node<T> {
    /// Updates the largest end after a change of the subtrees.
    fn update(&mut self) {
        let ends = [&self.left, &self.right].into_iter().flatten().map(|node| &node.end_max);
        let end_max = ends.chain([&self.range.end]).max_by(|a, b| compare_ends(a, b));
        self.end_max = end_max.cloned().flatten();
    }
}

/// Orders the ends of two ranges. A range without an end is the longest.
fn compare_ends(a: &Option<Bytes>, b: &Option<Bytes>) -> Ordering {
    match (a, b) {
        (Some(a), Some(b)) => a.cmp(b),
        (a, b) => a.is_none().cmp(&b.is_none()),
    }
}

fn compare(a: &KeyRange, b: &KeyRange) -> Ordering {
    a.start.cmp(&b.start).then_with(|| compare_ends(&a.end, &b.end))
}

fn insert<T>(link: &mut Link<T>, range: &KeyRange, priority: u64, id: u64, subscription: T) {
    let Some(node) = link else {
        let (range, end_max) = (range.clone(), range.end.clone());
        let subscriptions = BTreeMap::from([(id, subscription)]);
        let (left, right) = (None, None);
        *link = Some(Box::new(Node { range, end_max, priority, subscriptions, left, right }));
        return;
    };
    match compare(range, &node.range) {
        Ordering::Equal => {
            node.subscriptions.insert(id, subscription);
        }
        Ordering::Less => {
            insert(&mut node.left, range, priority, id, subscription);
            if let Some(mut other) = node.left.take_if(|left| left.priority > node.priority) {
                node.left = other.right.take();
                node.update();
                std::mem::swap(node, &mut other);
                node.right = Some(other);
            }
        }
        Ordering::Greater => {
            insert(&mut node.right, range, priority, id, subscription);
            if let Some(mut other) = node.right.take_if(|right| right.priority > node.priority) {
                node.right = other.left.take();
                node.update();
                std::mem::swap(node, &mut other);
                node.left = Some(other);
            }
        }
    }
    node.update();
}

fn remove<T>(link: &mut Link<T>, range: &KeyRange, id: u64) {
    let Some(node) = link else { return };
    match compare(range, &node.range) {
        Ordering::Less => remove(&mut node.left, range, id),
        Ordering::Greater => remove(&mut node.right, range, id),
        Ordering::Equal => {
            node.subscriptions.remove(&id);
            if node.subscriptions.is_empty() {
                *link = merge(node.left.take(), node.right.take());
                return;
            }
        }
    }
    node.update();
}

/// Joins two subtrees. All ranges in the left one come before those in the right one.
fn merge<T>(left: Link<T>, right: Link<T>) -> Link<T> {
    match (left, right) {
        (None, node) | (node, None) => node,
        (Some(mut left), Some(mut right)) => {
            if left.priority > right.priority {
                left.right = merge(left.right.take(), Some(right));
                left.update();
                Some(left)
            } else {
                right.left = merge(Some(left), right.left.take());
                right.update();
                Some(right)
            }
        }
    }
}

fn find<'a, T>(link: &'a Link<T>, key: &[u8], found: &mut impl FnMut(&'a Group<T>)) -> u64 {
    let Some(node) = link else { return 0 };
    if node.end_max.as_ref().is_some_and(|end| &end[..] <= key) {
        return 1;
    }
    let mut compared = 1 + find(&node.left, key, found);
    if &node.range.start[..] <= key {
        if node.range.contains(key) {
            found(&node.subscriptions);
        }
        compared += find(&node.right, key, found);
    }
    compared
}
