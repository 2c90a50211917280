//! The difference of two JSON values, by path.

use std::collections::HashMap;
use std::fmt::Write;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::time::Instant;

use super::{Budget, Detail, PathChange, excerpt};
use crate::json::{Content, Json, Member, Pointer};

/// Number of changes that a summary names.
const SUMMARY_CHANGES: usize = 2;
/// Number of items among which a changed item of an array is searched.
const CANDIDATES_MAX: usize = 8;

/// Returns the changed parts, and a summary.
pub(super) fn compare([old, new]: [Option<Json<'_>>; 2], budget: &mut Budget) -> (Detail, String) {
    let (path, changes, summaries) = Default::default();
    let mut walk = Walk { budget, path, changes, summaries, count: 0 };
    walk.visit(old, new);
    let mut summary = walk.summaries.join(", ");
    match walk.count {
        0 => summary.push_str("only the formatting or the order of names changed"),
        1..=SUMMARY_CHANGES => {}
        count => write!(summary, ", and {} more", count - SUMMARY_CHANGES).expect("in memory"),
    }
    (Detail::Json(walk.changes), summary)
}

/// Visits two values side by side. The depth of a [`Json`] limits the recursion.
struct Walk<'b> {
    budget: &'b mut Budget,
    path: String,
    changes: Vec<PathChange>,
    summaries: Vec<String>,
    /// Number of changes, including those that did not fit.
    count: usize,
}

impl Walk<'_> {
    fn visit(&mut self, old: Option<Json<'_>>, new: Option<Json<'_>>) {
        if old == new {
            return;
        }
        let (Some(before), Some(after)) = (old, new) else { return self.report(old, new) };
        if before.as_str().is_some_and(|text| Some(text) == after.as_str()) {
            return;
        }
        // Each level reads its whole text again, so a late comparison reports the level as a whole.
        if Instant::now() > self.budget.deadline {
            if before.compact() != after.compact() {
                self.report(old, new);
            }
            return;
        }
        match (before.open(), after.open()) {
            (Content::Object(old), Content::Object(new)) => self.visit_objects(&old, &new),
            (Content::Array(old), Content::Array(new)) => self.visit_arrays(&old, &new),
            _ => self.report(old, new),
        }
    }

    fn visit_child(&mut self, token: &str, old: Option<Json<'_>>, new: Option<Json<'_>>) {
        let length = self.path.len();
        self.path.extend(["/", token]);
        self.visit(old, new);
        self.path.truncate(length);
    }

    fn visit_objects(&mut self, old: &[Member<'_>], new: &[Member<'_>]) {
        let mut unmatched: HashMap<&str, Json<'_>> =
            old.iter().map(|member| (&*member.name, member.value)).collect();
        for Member { name, value, .. } in new {
            let before = unmatched.remove(&**name);
            if before != Some(*value) {
                self.visit_child(&Pointer::escape(name), before, Some(*value));
            }
        }
        for member in old.iter().filter(|member| unmatched.contains_key(&*member.name)) {
            self.visit_child(&Pointer::escape(&member.name), Some(member.value), None);
        }
    }

    /// An inserted item is one change, although it moves all later items.
    fn visit_arrays(&mut self, old: &[Json<'_>], new: &[Json<'_>]) {
        let hashes = |items: &[Json<'_>]| items.iter().copied().map(hash).collect::<Vec<_>>();
        for operation in self.budget.align(&hashes(old), &hashes(new)) {
            // Items with equal hashes are visited too, so that a collision cannot hide a change.
            self.visit_items((old, operation.old_range()), (new, operation.new_range()));
        }
    }

    /// Pairs the items of two ranges. Of the longer range, those that resemble no other item count as added or removed.
    fn visit_items(
        &mut self,
        (old, mut olds): (&[Json<'_>], Range<usize>),
        (new, mut news): (&[Json<'_>], Range<usize>),
    ) {
        while !olds.is_empty() || !news.is_empty() {
            let (before, after) = (&old[olds.clone()], &new[news.clone()]);
            let (index, before, after) = if is_surplus(before, after) {
                (olds.start, Some(before[0]), None)
            } else if is_surplus(after, before) {
                (news.start, None, Some(after[0]))
            } else {
                (news.start, Some(before[0]), Some(after[0]))
            };
            olds.start += usize::from(before.is_some());
            news.start += usize::from(after.is_some());
            if before != after {
                self.visit_child(&index.to_string(), before, after);
            }
        }
    }

    fn report(&mut self, old: Option<Json<'_>>, new: Option<Json<'_>>) {
        self.count += 1;
        let is_admitted = self.budget.admit();
        if !is_admitted && self.count > SUMMARY_CHANGES {
            return;
        }
        let (old, new) = (old.map(Json::compact), new.map(Json::compact));
        if self.count <= SUMMARY_CHANGES {
            self.summaries.push(summarize_path(&self.path, old.as_deref(), new.as_deref()));
        }
        if is_admitted {
            let [old, new] = [old, new].map(|part| part.map(|part| self.budget.take(&part)));
            self.changes.push(PathChange { path: self.budget.take(&self.path), old, new });
        }
    }
}

/// Returns a hash that ignores white space.
fn hash(item: Json<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    item.compact().hash(&mut hasher);
    hasher.finish()
}

/// Returns whether the first of `items` has no partner: they outnumber the `others`, and a later one fits better.
fn is_surplus(items: &[Json<'_>], others: &[Json<'_>]) -> bool {
    let surplus = items.len().saturating_sub(others.len());
    let Some(other) = others.first() else { return surplus > 0 };
    let score = |item: &Json<'_>| resemblance(item.text(), other.text());
    surplus > 0 && {
        let first = score(&items[0]);
        items[1..=surplus.min(CANDIDATES_MAX)].iter().any(|later| score(later) > first)
    }
}

/// Returns the number of equal bytes at the start and at the end of two texts.
fn resemblance(one: &str, other: &str) -> usize {
    /// Keeps the cost for each item constant.
    const BYTES_MAX: usize = 1024;
    let is_equal = |(one, other): &(u8, u8)| one == other;
    let starts = one.bytes().zip(other.bytes()).take(BYTES_MAX);
    let ends = one.bytes().rev().zip(other.bytes().rev()).take(BYTES_MAX);
    starts.take_while(is_equal).count() + ends.take_while(is_equal).count()
}

/// Describes the change of one part in a few words.
pub fn summarize_path(path: &str, old: Option<&str>, new: Option<&str>) -> String {
    let (verb, values) = match (old, new) {
        (Some(old), Some(new)) => ("", excerpt::change(old, new)),
        (Some(old), None) => (" removed", excerpt::start(old, excerpt::CHARS_MAX)),
        (None, new) => (" added", excerpt::start(new.unwrap_or_default(), excerpt::CHARS_MAX)),
    };
    match path {
        "" => values,
        _ => format!("{}{verb}: {values}", excerpt::start(path, 2 * excerpt::CHARS_MAX)),
    }
}
