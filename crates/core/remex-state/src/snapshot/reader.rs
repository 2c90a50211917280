//! Reads and verifies a snapshot.

use std::fmt::Debug;
use std::io::{self, ErrorKind, Read};

use bytes::{Buf, Bytes, BytesMut};
use crc32c::{crc32c, crc32c_append};

use super::check::RowCheck;
use super::format::{
    BODY_BYTES_MAX, HEADER_BYTES, Kind, MAGIC, PART_BYTES, PartStart, ROW_BYTES, Totals,
    decode_body,
};
use super::{Damage, Header, SnapshotError, Summary, VERSION};

/// The values that [`unpack`](super::unpack()) has left to a container.
pub trait OmittedValues: Debug + Send + Sync {
    /// Returns the bytes that the next row lacks at its end. `row` is its number.
    fn read(&mut self, row: u64) -> io::Result<Option<Vec<u8>>>;
}

/// Reads a snapshot from any input. It needs memory for one chunk (1 MiB) and one row. It allocates
/// memory only for verified data, not for the lengths that the input claims.
#[derive(Debug)]
pub struct Reader<R> {
    input: R,
    header: Header,
    pub(super) salt: u64,
    omitted: Option<Box<dyn OmittedValues>>,
    /// Offset after the last verified part of the snapshot.
    offset: u64,
    /// Offset of the last part of the snapshot that was read.
    part_offset: u64,
    parts: u64,
    totals: Totals,
    /// Rows of verified chunks that were not returned yet.
    rows: BytesMut,
    check: RowCheck,
    ended: bool,
}

impl<R: Read> Reader<R> {
    /// Reads and verifies the header.
    ///
    /// # Errors
    /// Returns an error if the input cannot be read, or does not start with a snapshot header of
    /// this version.
    pub fn new(mut input: R) -> Result<Self, SnapshotError> {
        let start: [u8; HEADER_BYTES] = array(&mut input, 0)?;
        let Some(mut fields) = start.strip_prefix(&MAGIC) else {
            return Err(damaged(0, Damage::Magic));
        };
        let (version, length) = (fields.get_u32_le(), fields.get_u32_le());
        if length as usize > BODY_BYTES_MAX {
            return Err(damaged(0, Damage::Length { part: "header", length }));
        }
        let body = bytes(&mut input, length, 0)?;
        if crc32c_append(crc32c(&start[..HEADER_BYTES - 4]), &body) != fields.get_u32_le() {
            return Err(damaged(0, Damage::Checksum("header")));
        }
        if version != VERSION {
            return Err(SnapshotError::Version { found: version });
        }
        let offset = (HEADER_BYTES + body.len()) as u64;
        let (header, salt) =
            decode_body(body).map_err(|source| damaged(0, Damage::Header(source)))?;
        Ok(Self {
            input,
            header,
            salt,
            omitted: None,
            offset,
            part_offset: offset,
            parts: 0,
            totals: Totals::new(salt),
            rows: BytesMut::new(),
            check: RowCheck::default(),
            ended: false,
        })
    }

    /// Completes the rows with their values. The checksums of the input do not cover these values.
    pub fn with_values(self, values: impl OmittedValues + 'static) -> Self {
        Self { omitted: Some(Box::new(values)), ..self }
    }

    /// Returns the header of the snapshot.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Returns the number of bytes that were read and verified.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Returns key and value of the next row. Returns `None` after the last row, once the end of
    /// the file was verified. After an error, the reader must not be used any more.
    ///
    /// # Errors
    /// Returns an error if the input is damaged, incomplete or cannot be read.
    pub fn next_row(&mut self) -> Result<Option<(Bytes, Bytes)>, SnapshotError> {
        loop {
            if let Some((key, mut value)) = take_row(&mut self.rows) {
                if let Some(omitted) = &mut self.omitted
                    && let Some(end) = omitted.read(self.totals.rows)?
                {
                    value = [&value[..], &end].concat().into();
                }
                self.totals.rows += 1;
                let checked = self.check.row(&self.header, &key, &value);
                checked.map_err(|damage| damaged(self.part_offset, damage))?;
                return Ok(Some((key, value)));
            }
            if self.ended {
                return Ok(None);
            }
            self.read_part()?;
        }
    }

    /// Reads and verifies the remaining rows.
    ///
    /// # Errors
    /// Returns the errors of [`Reader::next_row`].
    pub fn verify(mut self) -> Result<Summary, SnapshotError> {
        while self.next_row()?.is_some() {}
        Ok(self.into_summary())
    }

    /// Returns the header, size and checksum of the snapshot. All rows must have been read before.
    pub(super) fn into_summary(self) -> Summary {
        let (rows, checksum) = (self.totals.rows, self.totals.checksum);
        Summary { header: self.header, rows, bytes: self.offset, checksum }
    }

    fn read_part(&mut self) -> Result<(), SnapshotError> {
        let offset = self.offset;
        self.part_offset = offset;
        let start = PartStart::decode(self.salt, self.parts, &array(&mut self.input, offset)?)
            .map_err(|damage| damaged(offset, damage))?;
        let payload = bytes(&mut self.input, start.length, offset)?;
        if !start.matches(self.salt, &payload) {
            return Err(damaged(offset, Damage::Checksum("part payload")));
        }
        self.parts += 1;
        self.offset += (PART_BYTES + payload.len()) as u64;
        match start.kind {
            Kind::Chunk => {
                self.totals.add(&payload);
                self.rows.extend_from_slice(&payload);
                Ok(())
            }
            Kind::End => {
                self.check_end(&payload).map_err(|damage| damaged(offset, damage))?;
                self.check_end_of_file()?;
                self.ended = true;
                Ok(())
            }
        }
    }

    /// Compares the totals at the end of the snapshot with the data that was read.
    fn check_end(&self, payload: &[u8]) -> Result<(), Damage> {
        if !self.rows.is_empty() {
            return Err(Damage::Row);
        }
        if payload != self.totals.encode() {
            return Err(Damage::Totals);
        }
        self.check.finish()
    }

    fn check_end_of_file(&mut self) -> Result<(), SnapshotError> {
        let mut rest = Vec::new();
        match (&mut self.input).take(1).read_to_end(&mut rest)? {
            0 => Ok(()),
            _ => Err(damaged(self.offset, Damage::Trailing)),
        }
    }
}

fn damaged(offset: u64, damage: Damage) -> SnapshotError {
    SnapshotError::Damaged { offset, damage }
}

/// Reads `N` bytes of the part that starts at `offset`.
fn array<const N: usize>(input: &mut impl Read, offset: u64) -> Result<[u8; N], SnapshotError> {
    let mut out = [0; N];
    input.read_exact(&mut out).map_err(|error| read_error(error, offset))?;
    Ok(out)
}

/// Converts an error of the input. Some inputs report an early end as an error.
fn read_error(error: io::Error, offset: u64) -> SnapshotError {
    match error.kind() {
        ErrorKind::UnexpectedEof => SnapshotError::Cut { offset },
        _ => error.into(),
    }
}

/// Reads `length` bytes of the part that starts at `offset`. Allocates memory only for bytes that
/// arrive.
fn bytes(input: &mut impl Read, length: u32, offset: u64) -> Result<Vec<u8>, SnapshotError> {
    let mut out = Vec::new();
    let read = input.take(length.into()).read_to_end(&mut out);
    read.map_err(|error| read_error(error, offset))?;
    if out.len() == length as usize { Ok(out) } else { Err(SnapshotError::Cut { offset }) }
}

/// Removes the first row from the decoded data. Returns `None` if the end of the row is still missing.
fn take_row(rows: &mut BytesMut) -> Option<(Bytes, Bytes)> {
    let mut lengths = rows.get(..ROW_BYTES)?;
    let (key, value) = (lengths.get_u32_le() as usize, lengths.get_u32_le() as usize);
    if rows.len() - ROW_BYTES < key.saturating_add(value) {
        return None;
    }
    rows.advance(ROW_BYTES);
    let key = rows.split_to(key).freeze();
    Some((key, rows.split_to(value).freeze()))
}
