//! Stamps: the time and the user of each revision. A delete leaves no record that could store them.
//!
//! One stamp covers the consecutive revisions of one user in one log entry, so a busy store needs few of them. Releases
//! that know no stamps must read the same engines and snapshots. So the rows use two places that these releases keep
//! but never return:
//!
//! - A stamp is a row of `history` for the empty key, which no client can write. Its record ends with the revision at
//!   which it begins, so it is valid at no revision. It expires with the rest of the history.
//! - The name of a removed user is a row of `leased` for the lease 0, which never exists.
//!
//! The revisions that such a release has applied have no stamps. Stamps are not part of the state hash.

use std::ops::Bound;

use bytes::Bytes;
use remex_engine::{Direction, Engine, EngineError, RowSink};
use remex_model::auth::Name;
use remex_model::{Record, Revision, Value};

use crate::buffer::ChangeKind;
use crate::error::Fatal;
use crate::rows;
use crate::state::State;

/// The lease whose keys are the removed users: `u64 id, name`.
const REMOVED_USERS: u64 = 0;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    first: Revision,
    pub(crate) last: Revision,
    pub(crate) time_ms: u64,
    /// 0 without a user.
    pub(crate) user_id: u64,
    /// The clock has not gone back between this revision and `last`.
    pub(crate) rises_since: Revision,
}

impl Stamp {
    /// Reads the newest stamp when the store is opened.
    pub(crate) fn read_last(engine: &impl Engine) -> Result<Option<Self>, Fatal> {
        Self::read(engine, Revision(0), Direction::Backward)
    }

    /// Reads the first or the last of the stamps that end with `from` or later.
    fn read(
        engine: &impl Engine,
        from: Revision,
        direction: Direction,
    ) -> Result<Option<Self>, Fatal> {
        let (start, end) = (row_key(from), row_key(Revision(u64::MAX)));
        let mut rows = engine.scan(Bound::Included(&start), Bound::Included(&end), direction);
        let Some(row) = rows.next() else { return Ok(None) };
        let record = rows::decode_record("history", row?.1)?;
        Ok(Some(Self {
            first: record.create_revision,
            last: record.mod_revision,
            time_ms: record.time_ms,
            user_id: record.owner,
            rises_since: Revision(record.version),
        }))
    }

    /// Writes the row. `row` is memory for its value.
    pub(crate) fn fill(
        &self,
        row: &mut Vec<u8>,
        sink: &mut dyn RowSink,
    ) -> Result<(), EngineError> {
        let record = Record {
            create_revision: self.first,
            mod_revision: self.last,
            version: self.rises_since.get(),
            lease: 0,
            owner: self.user_id,
            time_ms: self.time_ms,
            value: Value::default(),
        };
        rows::encode_record(&record, row);
        sink.put(&row_key(self.last), row)
    }
}

fn row_key(last: Revision) -> Vec<u8> {
    [&rows::STAMPS[..], &last.get().to_be_bytes()].concat()
}

impl<E: Engine> State<E> {
    /// Stores the time and the user of the revision that was just created.
    pub(crate) fn stamp(&mut self, user_id: u64) {
        let (revision, time_ms) = (self.meta.revision, self.meta.time_ms);
        let entry = self.meta.applied.next();
        if self.stamped_entry == entry
            && let Some(open) = self.active.stamps.last_mut()
            && (open.user_id, open.last.next()) == (user_id, revision)
        {
            open.last = revision;
            self.last_stamp = Some(*open);
            return;
        }
        // After a restart, an expired stamp may be missing.
        let rises_since = match self.last_stamp.filter(|it| it.last >= self.oldest_revision()) {
            Some(previous) if previous.time_ms <= time_ms => previous.rises_since,
            Some(_) => revision,
            None => Revision(0),
        };
        let stamp = Stamp { first: revision, last: revision, time_ms, user_id, rises_since };
        self.active.stamps.push(stamp);
        self.active.bytes += size_of::<Stamp>();
        (self.last_stamp, self.stamped_entry) = (Some(stamp), entry);
    }

    /// Returns the stamp of a revision.
    pub(crate) fn stamp_of(&self, revision: Revision) -> Result<Option<Stamp>, Fatal> {
        let mut stamps = self.buffers().map(|buffer| &buffer.stamps);
        let found = match stamps.find(|it| it.first().is_some_and(|it| it.first <= revision)) {
            Some(stamps) => stamps.get(stamps.partition_point(|it| it.last < revision)).copied(),
            None => Stamp::read(&*self.lower.engine, revision, Direction::Forward)?,
        };
        Ok(found.filter(|stamp| stamp.first <= revision))
    }

    /// Returns the time of a revision. Without a stamp, only the record of a put has it.
    pub(crate) fn time_of(&self, revision: Revision) -> Result<Option<u64>, Fatal> {
        if let Some(stamp) = self.stamp_of(revision)? {
            return Ok(Some(stamp.time_ms));
        }
        let row = self.lower.engine.get(&rows::numbered_key(rows::CHANGES, revision.get()))?;
        let keys = row.map(rows::decode_changes).transpose()?.unwrap_or_default();
        let Some((key, _)) = keys.iter().find(|(_, kind)| *kind == ChangeKind::Put) else {
            return Ok(None);
        };
        let record = self.record_at(key, Some(revision))?;
        Ok(record.filter(|it| it.mod_revision == revision).map(|it| it.time_ms))
    }

    /// Keeps the name of a user that is about to be removed, because records and stamps have only its id.
    pub(crate) fn keep_user_name(&mut self, name: &Name) {
        if let Some(user) = self.rules().users.get(name) {
            let key = [&user.id.to_be_bytes()[..], name.as_str().as_bytes()].concat();
            self.active.leased.insert((REMOVED_USERS, key.into()), true);
        }
    }

    /// Returns the name of a user, which may have been removed.
    pub(crate) fn user_name(&self, id: u64) -> Result<Option<String>, Fatal> {
        if id == 0 {
            return Ok(None);
        }
        if let Some((name, _)) = self.rules().users.iter().find(|(_, user)| user.id == id) {
            return Ok(Some(name.to_string()));
        }
        let id = Bytes::copy_from_slice(&id.to_be_bytes());
        let keys = self.lease_keys_from(REMOVED_USERS, Bound::Included(&id), 1)?;
        let name = keys.first().and_then(|key| key.strip_prefix(&id[..]));
        Ok(name.map(|name| String::from_utf8_lossy(name).into_owned()))
    }
}
