//! The table `changes`: the keys that each revision has changed.
//!
//! A row is `u8 version = 1, u32 number of keys, each: u8 kind (0 put, 1 deleted, 2 expired), bytes key`. From cluster version 9
//! on, `bytes message` can follow.

use std::ops::Bound;

use bytes::Bytes;
use remex_engine::{Direction, Engine, EngineError, RowSink, Rows};
use remex_model::{DecodeError, Encoder, Message, Revision};

use crate::error::Fatal;
use crate::layers::buffer::{Buffer, ChangeKind, ChangeLine};
use crate::layers::{Layers, rows};

/// Reads the change log in the write buffers and in the engine.
pub(crate) struct ChangeLog<'a, E>(pub(crate) &'a Layers<E>);

impl<E: Engine> ChangeLog<'_, E> {
    /// Returns the keys that were changed after a revision. Stops after the revision that reaches
    /// `changes_max`.
    pub(crate) fn lines(
        &self,

        after: Revision,
        changes_max: usize,
    ) -> Result<Vec<ChangeLine>, Fatal> {
        let mut lines = self.stored_lines(after, changes_max)?;
        for buffer in self.0.buffers().rev() {
            let start = buffer.log.partition_point(|line| line.revision <= after);
            for revision in buffer.log[start..].chunk_by(|a, b| a.revision == b.revision) {
                if lines.len() >= changes_max {
                    break;
                }
                lines.extend_from_slice(revision);
            }
        }
        Ok(lines)
    }

    /// Returns lines of the change log from the engine. Leaves out the lines that a buffer in memory
    /// still contains.
    fn stored_lines(&self, after: Revision, changes_max: usize) -> Result<Vec<ChangeLine>, Fatal> {
        let mut lines = Vec::new();
        let first = |buffer: &Buffer| buffer.log.first().map(|line| line.revision);
        let buffered = self.0.buffers().rev().find_map(first);
        // The buffers contain all requested changes, so the disk is not read.
        if buffered.is_some_and(|revision| revision <= after.next()) {
            return Ok(lines);
        }
        let start = rows::numbered_key(rows::CHANGES, after.get());
        let end = rows::numbered_key(rows::CHANGES, buffered.map_or(u64::MAX, Revision::get));
        let (start, end) = (Bound::Excluded(&start[..]), Bound::Excluded(&end[..]));
        for row in self.0.engine().scan(start, end, Direction::Forward) {
            if lines.len() >= changes_max {
                break;
            }
            let (row_key, value) = row?;
            let revision = Revision(rows::number(&row_key).unwrap_or_default());
            let keys = decode(value)?.into_iter();
            lines.extend(keys.map(|(key, kind)| ChangeLine { revision, key, kind }));
        }
        Ok(lines)
    }

    /// Returns the changes of one revision. The result is empty if it has none, or if they are not stored.
    pub(crate) fn lines_at(&self, revision: Revision) -> Result<Vec<ChangeLine>, Fatal> {
        for buffer in self.0.buffers() {
            let start = buffer.log.partition_point(|line| line.revision < revision);
            let end = buffer.log.partition_point(|line| line.revision <= revision);
            if start < end {
                return Ok(buffer.log[start..end].to_vec());
            }
        }
        let keys = self.stored_keys(revision)?.into_iter();
        Ok(keys.map(|(key, kind)| ChangeLine { revision, key, kind }).collect())
    }

    /// Returns whether a revision has deleted the keys of an expired lease.
    pub(crate) fn is_expiry(&self, revision: Revision) -> Result<bool, Fatal> {
        for buffer in self.0.buffers() {
            if let Ok(line) = buffer.log.binary_search_by_key(&revision, |line| line.revision) {
                return Ok(buffer.log[line].kind == ChangeKind::Expired);
            }
        }
        let keys = self.stored_keys(revision)?;
        Ok(keys.first().is_some_and(|(_, kind)| *kind == ChangeKind::Expired))
    }

    /// Returns the message of a revision.
    pub(crate) fn message_of(&self, revision: Revision) -> Result<Option<Message>, Fatal> {
        for buffer in self.0.buffers() {
            if buffer.log.first().is_some_and(|line| line.revision <= revision) {
                return Ok(buffer.messages.get(&revision).cloned());
            }
        }
        let row = self.0.engine().get(&rows::numbered_key(rows::CHANGES, revision.get()))?;
        Ok(row.map(decode_row).transpose()?.and_then(|row| row.message))
    }

    /// Returns the keys of a revision, if it is in the engine.
    fn stored_keys(&self, revision: Revision) -> Result<Vec<(Bytes, ChangeKind)>, Fatal> {
        let row = self.0.engine().get(&rows::numbered_key(rows::CHANGES, revision.get()))?;
        Ok(row.map(decode).transpose()?.unwrap_or_default())
    }

    /// Returns the rows in the engine for the revisions after `after`, up to and including `through`.
    pub(crate) fn stored_rows(
        &self,
        after: Revision,
        through: Revision,
        direction: Direction,
    ) -> Rows {
        let [start, end] = [after, through].map(|it| rows::numbered_key(rows::CHANGES, it.get()));
        self.0.engine().scan(Bound::Excluded(&start), Bound::Included(&end), direction)
    }
}

/// Writes the revisions from `oldest` on that a buffer contains.
pub(super) fn fill(
    buffer: &Buffer,
    oldest: Revision,
    sink: &mut dyn RowSink,
) -> Result<(), EngineError> {
    let kept = &buffer.log[buffer.log.partition_point(|line| line.revision < oldest)..];
    let revisions = kept.chunk_by(|a, b| a.revision == b.revision);
    let key = |lines: &[ChangeLine]| rows::numbered_key(rows::CHANGES, lines[0].revision.get());
    rows::fill(
        revisions.map(|lines| (key(lines), Some(lines))),
        |lines, encoder| encode(lines, buffer, encoder),
        sink,
    )
}

fn encode(lines: &[ChangeLine], buffer: &Buffer, encoder: &mut Encoder<'_>) {
    encoder.count(lines.len());
    for line in lines {
        encoder.u8(match line.kind {
            ChangeKind::Put => 0,
            ChangeKind::Deleted => 1,
            ChangeKind::Expired => 2,
        });
        encoder.bytes(&line.key);
    }
    if let Some(message) = buffer.messages.get(&lines[0].revision) {
        message.encode(encoder);
    }
}

struct Row {
    keys: Vec<(Bytes, ChangeKind)>,
    message: Option<Message>,
}

pub(crate) fn decode(row: Bytes) -> Result<Vec<(Bytes, ChangeKind)>, Fatal> {
    Ok(decode_row(row)?.keys)
}

fn decode_row(row: Bytes) -> Result<Row, Fatal> {
    rows::decode_value("changes", row, |decoder| {
        let keys = decoder.list(5, "number of keys", |decoder| {
            let kind = match decoder.u8("kind of change")? {
                0 => ChangeKind::Put,
                1 => ChangeKind::Deleted,
                2 => ChangeKind::Expired,
                other => return Err(DecodeError::unknown("kind of change", other)),
            };
            Ok((decoder.bytes("key")?, kind))
        })?;
        let message = decoder.peek().is_some().then(|| Message::decode(decoder)).transpose()?;
        Ok(Row { keys, message })
    })
}
