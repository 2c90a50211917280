//! Differences: by path for JSON, by line for text, and by size and hash for other bytes.
//!
//! - [`between`] compares two values.
//! - [`compare`] finds the keys of a range that differ between two revisions, and [`describe`] compares their values.
//!   [`page`] does both.
//! - A [`Pair`] finds the keys that differ between two prefixes.
//!
//! Invariants:
//! - A value counts as JSON if its bytes are JSON, even if it is not stored as JSON, because etcd clients store only bytes.
//! - Time, memory and result are bounded for any two values. A difference that omits something is marked as truncated.

mod excerpt;
mod invisible;
mod json;
mod keys;
pub(crate) mod pair;
mod range;
#[cfg(test)]
mod tests;
mod text;

use std::hash::Hash;
use std::time::{Duration, Instant};

use remex_model::{Limits, Value};
use sha2::{Digest as _, Sha256};
use similar::{Algorithm, DiffOp};

pub use self::json::summarize_path;
pub use self::keys::{
    ChangeType, ChangedKey, KeyDifference, describe, describe_with, shorten_history,
};
pub use self::pair::Pair;
pub use self::range::{Comparison, ComparisonPage, DifferencePage, compare, page};
pub(crate) use self::range::{compare_with_old_writes, resolve_up_to};
use crate::compute::announce_memory;
use crate::json::Json;

/// Time after which the comparison of two values stops to search for the smallest difference.
const SEARCH_MAX: Duration = Duration::from_millis(500);
/// Maximum number of lines or array items, from the first to the last changed one, in which equal ones are searched.
const SEARCH_ITEMS_MAX: usize = 200_000;
/// Maximum number of lines, items and members of a value that is compared by its parts, because each one needs memory. Only a
/// huge value can have more.
const PARTS_MAX: usize = Limits::VALUE_BYTES_CEILING;
/// Estimated memory of a part, with its share of the search for equal ones.
const PART_BYTES: usize = 128;
/// Maximum number of paths or lines in a difference.
const ENTRIES_MAX: usize = 10_000;
/// A difference ends after it has reached this size.
const BYTES_MAX: usize = 256 * 1024;
/// Maximum length of a line, a path or a part of JSON in a difference.
const ENTRY_CHARS_MAX: usize = 16 * 1024;

/// How two values differ.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Difference {
    /// The difference in a few words, such as `/replicas: 3 → 30`. It may have control characters of the values.
    pub summary: String,
    /// The changed parts.
    pub detail: Detail,
    /// Whether the detail omits changes or shortens them, because they are too large.
    pub is_truncated: bool,
    /// The changes that are not visible in the detail, such as another lease or a final line break. The summary has them too.
    pub notes: Vec<String>,
    /// The part of the summary that describes an added value.
    added: Option<String>,
}

impl Difference {
    fn add_notes(&mut self, notes: impl IntoIterator<Item = String>) {
        for note in notes {
            self.summary.extend(["; ", &note]);
            self.notes.push(note);
        }
    }
}

/// The changed parts of a value.
// Exhaustive: a value is JSON, other text, or neither.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Detail {
    /// Both values are JSON. The list is empty if only white space, escapes or the order of names differ.
    Json(Vec<PathChange>),
    /// Both values are text.
    Text(Vec<Hunk>),
    /// At least one value is not UTF-8, has a zero byte, or has millions of lines or items.
    Bytes {
        /// The old value. `None` if it is absent.
        old: Option<Digest>,
        /// The new value. `None` if it is absent.
        new: Option<Digest>,
    },
}

/// A changed part of a JSON value.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PathChange {
    /// A JSON Pointer into the new value. The last index of a removed array item is its old index.
    pub path: String,
    /// The old part as compact JSON. `None` if the part is added.
    pub old: Option<String>,
    /// The new part as compact JSON. `None` if the part is removed.
    pub new: Option<String>,
}

/// Changed lines with up to three equal lines around them, as in a unified diff.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Hunk {
    /// Number of the first line in the old text, from 1.
    pub old_start: usize,
    /// Number of the first line in the new text, from 1.
    pub new_start: usize,
    /// Each line begins with a space, `-` or `+`. If only one text ends with a line break, a remark that begins with `\`
    /// follows the last line of the other text.
    pub lines: Vec<String>,
}

/// Size and hash of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Digest {
    /// The size.
    pub bytes: usize,
    /// SHA-256 in hexadecimal.
    pub sha256: String,
}

/// Compares two values. `None` stands for a key that does not exist. Large values can take a second, so a server
/// calls [`describe`] instead.
pub fn between(old: Option<&Value>, new: Option<&Value>) -> Difference {
    let bytes = [old, new].map(|value| value.map(|value| &value.bytes[..]));
    let mut budget = Budget::new();
    let (detail, summary) = if !bytes.into_iter().flatten().all(|it| admit_parts(it, b"\n,")) {
        compare_bytes(bytes)
    } else if let Some(values) = both(bytes, |it| Json::parse(it).ok()) {
        json::compare(values, &mut budget)
    } else if let Some(texts) = both(bytes, as_text) {
        let (hunks, summary) = text::compare(texts, &mut budget);
        (Detail::Text(hunks), summary)
    } else {
        compare_bytes(bytes)
    };
    let added = (old.is_none() && new.is_some()).then(|| summary.clone());
    let summary = match (old, new) {
        (None, Some(_)) => format!("added: {summary}"),
        (Some(_), None) => format!("removed: {summary}"),
        _ if old == new => "same value".to_owned(),
        (_, Some(new)) if bytes[0] == bytes[1] => format!("same bytes, {}", describe_storage(new)),
        _ => summary,
    };
    let (is_json, is_truncated) = (matches!(detail, Detail::Json(_)), budget.is_truncated);
    let mut difference = Difference { summary, detail, is_truncated, notes: Vec::new(), added };
    if bytes[0] != bytes[1]
        && let Some([before, Some(after)]) = both(bytes, as_text)
    {
        difference.add_notes(invisible::describe_text(before, after, is_json));
        let converted = new.filter(|new| is_json && old.is_some_and(|old| old.json != new.json));
        difference.add_notes(converted.map(describe_storage));
    }
    difference
}

/// Compares two texts by line, even if they are JSON. Also returns whether the result is truncated.
pub fn between_lines(old: Option<&str>, new: Option<&str>) -> (Vec<Hunk>, bool) {
    if ![old, new].into_iter().flatten().all(|text| admit_parts(text.as_bytes(), b"\n")) {
        return (Vec::new(), true);
    }
    let mut budget = Budget::new();
    let (hunks, _) = text::compare([old, new], &mut budget);
    (hunks, budget.is_truncated)
}

/// Announces the memory for the parts of a value. Returns false if they are too many to compare.
fn admit_parts(value: &[u8], separators: &[u8]) -> bool {
    let parts = value.iter().filter(|byte| separators.contains(byte)).count();
    if parts > PARTS_MAX {
        return false;
    }
    announce_memory(parts * PART_BYTES);
    true
}

fn describe_storage(new: &Value) -> String {
    format!("{} stored as JSON", if new.json { "now" } else { "no longer" })
}

/// Converts the values that are present. Returns `None` if a conversion fails.
fn both<'a, T>(
    values: [Option<&'a [u8]>; 2],
    convert: impl Fn(&'a [u8]) -> Option<T>,
) -> Option<[Option<T>; 2]> {
    let [old, new] = values.map(|value| value.map_or(Some(None), |it| convert(it).map(Some)));
    Some([old?, new?])
}

pub(crate) fn as_text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'))
}

fn compare_bytes(values: [Option<&[u8]>; 2]) -> (Detail, String) {
    let digest =
        |it: &[u8]| Digest { bytes: it.len(), sha256: format!("{:x}", Sha256::digest(it)) };
    let [old, new] = values.map(|value| value.map(digest));
    let short = |it: &Digest| format!("{} (sha256 {:.8})", counted(it.bytes, "byte"), it.sha256);
    let summary = old.iter().chain(&new).map(short).collect::<Vec<_>>().join(" → ");
    (Detail::Bytes { old, new }, summary)
}

fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// The remaining time and space of one comparison.
#[derive(Debug)]
struct Budget {
    deadline: Instant,
    entries: usize,
    bytes: usize,
    is_truncated: bool,
}

impl Budget {
    fn new() -> Self {
        Self { deadline: Instant::now() + SEARCH_MAX, entries: 0, bytes: 0, is_truncated: false }
    }

    /// Counts a path or a line. Returns false if the difference is full.
    fn admit(&mut self) -> bool {
        self.entries += 1;
        let is_full = self.entries > ENTRIES_MAX || self.bytes >= BYTES_MAX;
        self.is_truncated |= is_full;
        !is_full
    }

    /// Returns a text for the difference, shortened if necessary.
    fn take(&mut self, text: &str) -> String {
        let taken = excerpt::start(text, ENTRY_CHARS_MAX);
        self.is_truncated |= taken != text;
        self.bytes += taken.len();
        taken
    }

    /// Finds the equal items of two lists. The ranges of the result follow each other without gaps.
    fn align<T: Eq + Hash>(&self, old: &[T], new: &[T]) -> Vec<DiffOp> {
        let start = old.iter().zip(new).take_while(|(old, new)| old == new).count();
        let ends = old[start..].iter().rev().zip(new[start..].iter().rev());
        let end = ends.take_while(|(old, new)| old == new).count();
        let (old_len, new_len) = (old.len() - start - end, new.len() - start - end);
        if old_len + new_len <= SEARCH_ITEMS_MAX {
            let deadline = Some(self.deadline);
            return similar::capture_diff_slices_deadline(Algorithm::Myers, old, new, deadline);
        }
        vec![
            DiffOp::Equal { old_index: 0, new_index: 0, len: start },
            DiffOp::Replace { old_index: start, old_len, new_index: start, new_len },
            DiffOp::Equal { old_index: start + old_len, new_index: start + new_len, len: end },
        ]
    }
}
