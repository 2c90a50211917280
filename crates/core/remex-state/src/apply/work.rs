//! Measures the work of a command before it is proposed.
//!
//! Applying a command reads each record that it compares, replaces or deletes, and keeps the replaced records in the
//! write buffer. So a short command can stop all other requests for seconds. The unit of work is one replaced byte.
//!
//! The functions lock the state only for short times, like [`list`](crate::list()), so they delay no writes. They stop soon after
//! [`ATOMIC_BYTES_MAX`].

use std::collections::BTreeSet;
use std::ops::{Bound, Deref};

use bytes::Bytes;
use remex_command::{Action, Footprint, Keys, Op};
use remex_engine::Engine;
use remex_model::{Comparison, Field, Guard, Key, Order, Transaction, Write};

use super::comparison::{Comparer, embedded_bytes_max, json_bytes, needs_value};
use crate::error::ReadError;
use crate::layers::lazy_record::PartialRecord;
use crate::layers::merge::{Merge, existing_records};
use crate::layers::record::StoredRecord;
use crate::state::State;

/// Maximum work of one revision. A batch that replaces 1,024 values of 16 KiB fits. For leases, it is part of the log format.
pub const ATOMIC_BYTES_MAX: usize = Guard::WORK_BYTES_MAX;

/// Work of one step of a larger delete. For leases and queued deletes, it is part of the log format.
pub const STEP_BYTES: usize = 4 << 20;

/// Work for a key of a lease in addition to its name and value. Unlike a batch or a range, a lease has no limit for the
/// number of its keys. It is part of the log format.
pub(crate) const LEASED_KEY_BYTES: usize = 1024;

/// Work for a key that a transaction lists, in addition to its name and value.
const LISTED_KEY_BYTES: usize = 512;

/// Maximum number of keys that are read with one access to the state.
const PAGE_KEYS_MAX: usize = 1024;

/// Which branches of transactions count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Branches {
    /// Both, because the comparisons may have another result when the command is applied.
    Both,
    /// The branch that the comparisons select now.
    Selected,
}

/// The work of a command.
#[derive(Clone, Copy, Debug, Default)]
pub struct Work {
    /// The work in replaced bytes.
    pub bytes: usize,
    /// Number of keys in the ranges that the command deletes or compares. See [`Write::range_keys_max`].
    pub range_keys: u64,
    /// Size of the data that the command compares as JSON.
    pub json_bytes: usize,
}

impl Work {
    /// Returns whether the work is too much for one revision.
    pub fn is_too_much(self) -> bool {
        self.bytes > ATOMIC_BYTES_MAX || self.range_keys > Write::LARGE_RANGE_KEYS_MAX
    }
}

/// Returns the work of an operation without a revoke.
///
/// # Errors
/// Returns an error if the engine fails.
pub fn of_op<E: Engine, S: Deref<Target = State<E>>>(
    state: impl Fn() -> S,
    op: &Op,
    branches: Branches,
) -> Result<Work, ReadError> {
    let (work, comparer, compared) = Default::default();
    let mut meter = Meter { state, branches, work, comparer, compared };
    meter.measure(op.footprint())?;
    Ok(meter.work)
}

/// Returns the size of the value of a key, or 0. Reads no value from a value file.
///
/// # Errors
/// Returns an error if the engine fails.
pub fn value_bytes(state: &State<impl Engine>, key: &Bytes) -> Result<usize, ReadError> {
    let Some(record) = state.layers.get_lazy(key, None)? else { return Ok(0) };
    Ok(record.head()?.value_bytes)
}

/// Returns the work of deleting all keys of a lease.
///
/// # Errors
/// Returns an error if the engine fails.
pub fn of_lease<E: Engine, S: Deref<Target = State<E>>>(
    state: impl Fn() -> S,
    lease: u64,
) -> Result<usize, ReadError> {
    let (mut bytes, mut start) = (0, Bound::Unbounded);
    loop {
        let keys = {
            let state = state();
            state.tables.leases.keys(&state.layers, lease, start.as_ref(), PAGE_KEYS_MAX)?
        };
        let is_last_page = keys.len() < PAGE_KEYS_MAX;
        for key in keys {
            let record = state().layers.get(&key, None)?;
            bytes += leased_bytes(&key, record.as_ref());
            if bytes > ATOMIC_BYTES_MAX {
                return Ok(bytes);
            }
            start = Bound::Excluded(key);
        }
        if is_last_page {
            return Ok(bytes);
        }
    }
}

/// Returns the work of deleting one key of a lease.
pub(crate) fn leased_bytes(key: &[u8], record: Option<&StoredRecord>) -> usize {
    LEASED_KEY_BYTES + key.len() + record.map_or(0, |record| record.value.bytes.len())
}

/// What a command does with a record.
#[derive(Clone, Copy, Debug)]
enum Access {
    /// All nodes read the record, and write it to the history.
    Replace,
    /// All nodes read the record.
    Compare { needs_value: bool },
    /// The responding node reads at most `keys_max` records.
    List { order: Order, keys_max: u64, keys_only: bool },
}

impl Access {
    fn bytes(self, key: &[u8], found: &PartialRecord) -> usize {
        let value_bytes = match self {
            // Such a list reads only the values that the meter had to read too.
            Self::List { keys_only: true, .. } => found.record.value.bytes.len(),
            Self::List { .. } | Self::Replace | Self::Compare { .. } => found.value_bytes,
        };
        let bytes = key.len() + value_bytes;
        match self {
            Self::Replace => bytes,
            Self::Compare { .. } => bytes / 2,
            Self::List { .. } => (LISTED_KEY_BYTES + bytes) / 4,
        }
    }
}

/// Adds up the work of one command.
struct Meter<G> {
    state: G,
    branches: Branches,
    work: Work,
    comparer: Comparer,
    /// The keys that a comparison has read. A transaction reads each of them only once.
    compared: BTreeSet<Key>,
}

impl<E: Engine, S: Deref<Target = State<E>>, G: Fn() -> S> Meter<G> {
    fn measure(&mut self, mut footprint: Footprint<'_>) -> Result<(), ReadError> {
        let (counts_both, mut succeeded) = (self.branches == Branches::Both, true);
        while let Some(touch) = footprint.next() {
            match touch.action {
                Action::Compare(it) if succeeded || counts_both => succeeded &= self.compare(it)?,
                Action::Branch if !counts_both => {
                    footprint.select(std::mem::replace(&mut succeeded, true))
                }
                Action::Check(_) => {
                    self.visit(touch.keys, Access::Compare { needs_value: false }, |_| true)?
                }
                Action::Guard(guard) => {
                    self.visit(touch.keys, Access::Compare { needs_value: false }, |record| {
                        succeeded = record.mod_revision <= guard.revision;
                        succeeded
                    })?;
                    if !succeeded && !counts_both {
                        break;
                    }
                }
                Action::Read(read) => {
                    // The values of a result have their own limit. Beyond it, a read still visits two keys.
                    let listed = if read.keys_only { read.limit as u64 } else { 1 };
                    let keys_max = listed.max(read.count_max).saturating_add(1);
                    let access =
                        Access::List { order: read.order, keys_max, keys_only: read.keys_only };
                    self.visit(touch.keys, access, |_| true)?;
                }
                _ if touch.changes_keys() => self.visit(touch.keys, Access::Replace, |_| true)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn compare(&mut self, comparison: &Comparison) -> Result<bool, ReadError> {
        let counts_both = self.branches == Branches::Both;
        // With both branches, a result only decides where the visit of a range ends.
        let is_irrelevant = counts_both && comparison.range.as_key().is_some();
        let mut comparer = std::mem::take(&mut self.comparer);
        // A branch that will not run may have used up the limit for JSON.
        let mut holds = |record: Option<&StoredRecord>| {
            is_irrelevant || comparer.holds(comparison, record).unwrap_or(counts_both)
        };
        let (mut result, mut bytes) = (None, self.work.json_bytes);
        let mut embedded_bytes = 0;
        let access = Access::Compare { needs_value: needs_value(comparison) };
        let bytes_before = self.work.bytes;
        self.visit(Keys::Range(&comparison.range), access, |record| {
            if let Field::Json { .. } = comparison.field {
                embedded_bytes += embedded_bytes_max(&record.value.bytes);
            }
            bytes = Transaction::JSON_BYTES_MAX.min(bytes + json_bytes(comparison, record));
            *result.insert(embedded_bytes <= ATOMIC_BYTES_MAX && holds(Some(record)))
        })?;
        // The values of repeated comparisons still count, because the meter reads them again.
        let single_key = comparison.range.as_key().filter(|_| !needs_value(comparison));
        if single_key.is_some_and(|key| !self.compared.insert(key)) {
            self.work.bytes = bytes_before;
        }
        self.work.bytes += embedded_bytes;
        let result = result.unwrap_or_else(|| holds(None));
        (self.comparer, self.work.json_bytes) = (comparer, bytes);
        Ok(result)
    }

    /// Adds the work for some keys, until `should_continue` returns false.
    fn visit(
        &mut self,
        keys: Keys<'_>,
        access: Access,
        mut should_continue: impl FnMut(&StoredRecord) -> bool,
    ) -> Result<(), ReadError> {
        let Self { state, work, .. } = self;
        let Some(first) = keys.start().filter(|_| !work.is_too_much()) else { return Ok(()) };
        let needs_value = matches!(access, Access::Compare { needs_value: true });
        let range = match keys {
            Keys::Range(range) if range.as_key().is_none() => range,
            _ => {
                let found = state().layers.get_lazy(first, None)?;
                if let Some(record) = found {
                    let found = record.read(needs_value)?;
                    work.bytes += access.bytes(first, &found);
                    should_continue(&found.record);
                }
                return Ok(());
            }
        };
        let (order, keys_max) = match access {
            Access::List { order, keys_max, .. } => (order, keys_max),
            Access::Replace | Access::Compare { .. } => (Order::Ascending, u64::MAX),
        };
        let merge = |bounds, keys| Merge::new(&state().layers, bounds, order, None, keys);
        for (_, found) in (0..keys_max).zip(existing_records(range, order, merge)) {
            let (key, record) = found?;
            let found = record.read(needs_value)?;
            work.bytes += access.bytes(&key, &found);
            work.range_keys += u64::from(!matches!(access, Access::List { .. }));
            if !should_continue(&found.record) || work.is_too_much() {
                break;
            }
        }
        Ok(())
    }
}
