//! The state hash.

use bytes::Bytes;
use remex_model::{Encoder, Membership, Revision, SettingId};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::layers::record::StoredRecord;

/// A rolling hash over all changes and refusals. All nodes have the same hash after the same entry.
/// If a node has applied anything else, its hash differs almost certainly.
///
/// The hash includes results such as revisions and versions, so it also detects a node that has
/// read a wrong record. It is no protection against forgery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Digest(pub(crate) u64);

impl Digest {
    pub(crate) fn put(&mut self, key: &Bytes, record: &StoredRecord) {
        self.numbers([
            1,
            key.len() as u64,
            record.create_revision.get(),
            record.mod_revision.get(),
            record.version,
            record.lease,
            record.time_ms,
            u64::from(record.value.json),
        ]);
        self.bytes(key);
        self.bytes(&record.value.bytes);
    }

    pub(crate) fn delete(&mut self, key: &Bytes, revision: Revision, version: u64) {
        self.numbers([2, key.len() as u64, revision.get(), version, 0, 0, 0, 0]);
        self.bytes(key);
    }

    pub(crate) fn refusal(
        &mut self,
        revision: Revision,
        position: usize,
        current: Option<Revision>,
    ) {
        let current = current.map_or(0, Revision::get);
        self.numbers([3, revision.get(), position as u64, current, 0, 0, 0, 0]);
    }

    pub(crate) fn repeat(&mut self, sequence: u64) {
        self.numbers([4, sequence, 0, 0, 0, 0, 0, 0]);
    }

    /// Adds the start of a lease. An ended lease has the end 0.
    pub(crate) fn lease(&mut self, lease: u64, end_ms: u64) {
        self.numbers([7, lease, end_ms, 0, 0, 0, 0, 0]);
    }

    /// Adds a new value of a setting.
    pub(crate) fn setting(&mut self, setting: SettingId, prefix: &[u8], value: Option<u64>) {
        let (number, has_value) = (setting.number().into(), value.is_some().into());
        self.numbers([
            9,
            number,
            has_value,
            value.unwrap_or_default(),
            prefix.len() as u64,
            0,
            0,
            0,
        ]);
        self.bytes(prefix);
    }

    /// Adds an encoded change of the rules.
    pub(crate) fn rules(&mut self, revision: u64, change: &[u8]) {
        self.numbers([10, revision, 0, 0, 0, 0, 0, 0]);
        self.bytes(change);
    }

    /// Adds the number of an audit record. The content follows from the command.
    pub(crate) fn audit(&mut self, number: u64) {
        self.numbers([11, number, 0, 0, 0, 0, 0, 0]);
    }

    /// Adds the row with all quotas and their usage, after a change of a quota.
    pub(crate) fn quotas(&mut self, row: &[u8]) {
        self.numbers([12, 0, 0, 0, 0, 0, 0, 0]);
        self.bytes(row);
    }

    /// Adds the row with the compaction mark and the alarms, after a change.
    pub(crate) fn maintenance(&mut self, row: &[u8]) {
        self.numbers([13, 0, 0, 0, 0, 0, 0, 0]);
        self.bytes(row);
    }

    /// Adds a key whose earlier values were erased.
    pub(crate) fn forget(&mut self, key: &[u8]) {
        self.numbers([14, key.len() as u64, 0, 0, 0, 0, 0, 0]);
        self.bytes(key);
    }

    /// Adds the row with the schedule and the jobs of backups, after a change.
    pub(crate) fn backups(&mut self, row: &[u8]) {
        self.numbers([15, 0, 0, 0, 0, 0, 0, 0]);
        self.bytes(row);
    }

    /// Adds the row with the queue of large deletes, after a change.
    pub(crate) fn deletes(&mut self, row: &[u8]) {
        self.numbers([16, 0, 0, 0, 0, 0, 0, 0]);
        self.bytes(row);
    }

    /// Adds the changed record of a mirror.
    pub(crate) fn mirror(&mut self, row: &[u8]) {
        self.numbers([17, 0, 0, 0, 0, 0, 0, 0]);
        self.bytes(row);
    }

    /// Adds a command that was impossible.
    pub(crate) fn failure(&mut self, revision: Revision) {
        self.numbers([8, revision.get(), 0, 0, 0, 0, 0, 0]);
    }

    /// Adds the membership to the state hash, after a change or at the creation of the cluster.
    pub(crate) fn membership(&mut self, membership: &Membership) {
        let mut encoded = Vec::new();
        membership.encode(&mut Encoder::new(&mut encoded));
        self.numbers([5, encoded.len() as u64, 0, 0, 0, 0, 0, 0]);
        self.bytes(&encoded);
    }

    /// Adds an invalid membership change to the state hash, because all nodes must refuse the same
    /// changes.
    pub(crate) fn invalid_change(&mut self, sequence: u64) {
        self.numbers([6, sequence, 0, 0, 0, 0, 0, 0]);
    }

    fn numbers(&mut self, numbers: [u64; 8]) {
        let mut bytes = [0; 64];
        for (slot, number) in bytes.chunks_exact_mut(8).zip(numbers) {
            slot.copy_from_slice(&number.to_le_bytes());
        }
        self.bytes(&bytes);
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.0 = xxh3_64_with_seed(bytes, self.0);
    }
}
