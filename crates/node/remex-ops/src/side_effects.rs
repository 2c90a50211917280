//! What an operation on a prefix does that its user may not expect.
//!
//! - The key of a lock or an election stands for a running process, so it is not data to copy.
//! - A key with a lease disappears later, and so does every key that gets this lease.
//! - A prefix is text, so `app/dev` also selects the *sibling* `app/devices/1`.

use std::collections::BTreeMap;
use std::time::Instant;

use bytes::Bytes;
use remex_model::{Consistency, Error, ErrorCode, Item, Key, KeyRange, List, lock_key};

use crate::Call;
use crate::deadline::now;
use crate::import::entry::quoted;

/// Number of keys in one read.
const READ_KEYS: usize = 1000;

/// Before a delete, the check of one range stops after this many keys.
const CHECKED_KEYS_MAX: usize = 10_000;

/// Returns whether a key with this lease holds or waits for a lock or an election of any name.
pub fn is_lock(key: &Key, lease: u64) -> bool {
    lease != 0 && key.as_bytes().ends_with(lock_key("", lease).as_bytes())
}

/// Returns whether a key only marks a folder, as in Consul.
pub fn is_marker(key: &[u8], value: &[u8]) -> bool {
    key.ends_with(b"/") && value.is_empty()
}

/// Returns whether a prefix can have siblings. It cannot if it ends with a separator, as in `app/` or `user:`.
pub fn ends_within_name(prefix: &[u8]) -> bool {
    let Some(last) = prefix.last() else { return false };
    // Names such as `c++` and `dev (old)` end with a sign, and others with a combining accent.
    last.is_ascii_alphanumeric() || b"+)]}".contains(last) || !last.is_ascii()
}

/// Something that happens to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SideEffect {
    Sibling,
    SkipsLock,
    ReleasesLock,
    StartsToExpire,
    Expires,
    LosesLease,
    FileLacksLease,
    DeletesLeased,
}

impl SideEffect {
    /// Returns what a put with this lease does to the lifetime of a key. `replaced` is its lease so far, if it exists.
    pub(crate) fn of_put(replaced: Option<u64>, lease: u64) -> Option<Self> {
        match (replaced, lease) {
            (None | Some(0), 0) => None,
            (Some(_), 0) => Some(Self::LosesLease),
            (Some(0), _) => Some(Self::StartsToExpire),
            (Some(old), new) if old == new => None,
            _ => Some(Self::Expires),
        }
    }

    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::Sibling => {
                "also selected, because the prefix does not end with a slash; add one to select only the folder"
            }
            Self::SkipsLock => {
                "skipped, because a lock or an election belongs to the process that has requested it"
            }
            Self::ReleasesLock => {
                "belongs to a lock or an election; deleting the key takes that away from its process"
            }
            Self::StartsToExpire => {
                "permanent so far, but will expire with the lease of its source; to keep it, run `remex touch KEY --no-ttl` afterwards"
            }
            Self::Expires => {
                "expires with the lease of its source; to keep it, run `remex touch KEY --no-ttl` afterwards"
            }
            Self::LosesLease => "the key loses its lease, and no longer expires",
            Self::FileLacksLease => {
                "expires with a lease, which a file cannot store, so an import would create a permanent key"
            }
            Self::DeletesLeased => {
                "deleted although it has a lease, so a running program may miss it"
            }
        }
    }
}

/// The side effects of one operation, each with its first key and its number of keys.
#[derive(Debug, Default)]
pub struct SideEffects(BTreeMap<SideEffect, (Key, usize)>);

impl SideEffects {
    pub(crate) fn add(&mut self, effect: SideEffect, key: &Key) {
        let (_, count) = self.0.entry(effect).or_insert_with(|| (key.clone(), 0));
        *count += 1;
    }

    /// Records a key if it starts with the prefix, but is not in the folder of that name.
    pub fn check_sibling(&mut self, prefix: &[u8], key: &Key) {
        let Some([next, ..]) = key.as_bytes().strip_prefix(prefix) else { return };
        if *next != b'/' && ends_within_name(prefix) {
            self.add(SideEffect::Sibling, key);
        }
    }

    /// Returns the number of siblings.
    pub fn siblings(&self) -> usize {
        self.0.get(&SideEffect::Sibling).map_or(0, |(_, count)| *count)
    }

    /// Returns one sentence for each kind of side effect.
    pub fn warnings(&self) -> Vec<String> {
        self.0.iter().map(|(it, (first, count))| describe(first, *count, it.text())).collect()
    }
}

/// Returns a warning about `count` keys, of which `first` is an example.
pub(crate) fn describe(first: &Key, count: usize, effect: &str) -> String {
    match count - 1 {
        0 => format!("{}: {effect}", quoted(first)),
        others => format!("{} and {others} more: {effect}", quoted(first)),
    }
}

/// Returns the warnings for a delete of a prefix, from the keys of this node. A failed or incomplete check is a warning
/// too, because it must not prevent the delete.
pub async fn check_delete(call: &Call, prefix: &[u8]) -> Vec<String> {
    let mut check = DeleteCheck {
        call: call.clone().with_follow_up(true),
        prefix,
        end: now() + call.deadline().saturating_duration_since(now()) / 4,
        effects: SideEffects::default(),
    };
    let mut gap = None;
    for range in split_at_folder(prefix) {
        match check.read(range).await {
            Ok(true) => {}
            Ok(false) => gap = Some("there are too many".to_owned()),
            // A caller that may only write must not learn the names of keys.
            Err(error) if error.code == ErrorCode::Denied => {}
            Err(error) => gap = Some(error.detail),
        }
    }
    let mut warnings = check.effects.warnings();
    if let Some(reason) = gap {
        warnings.push(format!("not all keys were checked for locks and leases: {reason}"));
    }
    warnings
}

/// Divides the keys of a prefix into those before, in and after its folder, so that a large folder hides no sibling.
fn split_at_folder(prefix: &[u8]) -> Vec<KeyRange> {
    let all = KeyRange::prefix(Bytes::copy_from_slice(prefix));
    if !ends_within_name(prefix) {
        return vec![all];
    }
    let folder = KeyRange::prefix([prefix, b"/"].concat());
    let folder_end = folder.end.clone().expect("a prefix with a slash has an end");
    let before = KeyRange { start: all.start, end: Some(folder.start.clone()) };
    vec![before, folder, KeyRange { start: folder_end, end: all.end }]
}

struct DeleteCheck<'a> {
    call: Call,
    prefix: &'a [u8],
    /// The time after this instant belongs to the delete.
    end: Instant,
    effects: SideEffects,
}

impl DeleteCheck<'_> {
    /// Returns whether it has seen all keys of the range.
    async fn read(&mut self, range: KeyRange) -> Result<bool, Error> {
        let mut list = List { range, limit: READ_KEYS, keys_only: true, ..List::default() };
        let mut checked = 0;
        loop {
            let page = self.call.list(list.clone(), Consistency::Stale).await?;
            checked += page.items.len();
            for Item { key, record } in page.items {
                self.effects.check_sibling(self.prefix, &key);
                if is_lock(&key, record.lease) {
                    self.effects.add(SideEffect::ReleasesLock, &key);
                } else if record.lease != 0 {
                    self.effects.add(SideEffect::DeletesLeased, &key);
                }
                list.after = Some(key);
            }
            if !page.more || checked >= CHECKED_KEYS_MAX || now() > self.end {
                return Ok(!page.more);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use remex_model::{Revision, Value};

    use super::*;
    use crate::fake::{fake_call, record};

    #[test]
    fn sibling_continues_the_last_name_of_the_prefix() {
        for (prefix, key, siblings) in [
            ("app/dev", "app/devices/1", 1),
            ("app/dev", "app/dev-old", 1),
            ("café", "cafés/1", 1),
            ("cafe\u{301}", "cafe\u{301}s/1", 1),
            ("c++", "c++11/a", 1),
            ("app/dev", "app/dev", 0),
            ("app/dev", "app/dev/1", 0),
            ("app/", "app/dev", 0),
            ("user:", "user:1", 0),
            ("", "a", 0),
        ] {
            let mut effects = SideEffects::default();
            effects.check_sibling(prefix.as_bytes(), &key.into());
            assert_eq!(effects.siblings(), siblings, "{prefix} {key}");
        }
    }

    #[tokio::test]
    async fn large_folder_hides_no_sibling_and_is_reported_as_unchecked() {
        let (fake, call) = fake_call();
        let folder = (0..=CHECKED_KEYS_MAX).map(|number| format!("dev/{number}"));
        for key in folder.chain(["devices/1".to_owned()]) {
            fake.state().store.keys.insert(key.into(), record(Revision(1), Value::raw(""), 0));
        }
        let warnings = check_delete(&call, b"dev").await;
        assert!(warnings[0].starts_with("`devices/1`: also selected"), "{warnings:?}");
        assert!(warnings[1].starts_with("not all keys were checked"), "{warnings:?}");
    }
}
