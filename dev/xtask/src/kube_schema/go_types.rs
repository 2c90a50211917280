//! Reads the descriptions of types that a Go program contains for reflection.
//!
//! The offsets are those of Go's package `internal/abi`, in a 64-bit little-endian ELF file.

use anyhow::{Context, Result, bail, ensure};

// Offsets in the description of a type.
const KIND: usize = 23;
const NAME: usize = 40;
const ELEMENT: usize = 48;
const MAP_VALUE: usize = 56;
const FIELDS_ADDRESS: usize = 56;
const FIELD_COUNT: usize = 64;
const PACKAGE: usize = 80;
/// The fields of a named struct directly follow its description.
const FIELDS: usize = 96;
const FIELD_BYTES: usize = 24;

/// The section of a program that describes its types.
pub(super) struct Types<'a> {
    bytes: &'a [u8],
    address: usize,
}

/// The offset of a type in the section.
#[derive(Clone, Copy)]
pub(super) struct Type(usize);

pub(super) enum Kind {
    Bool,
    Byte,
    Int32,
    Int64,
    String,
    Struct,
    Pointer(Type),
    Slice(Type),
    /// With the type of the values.
    Map(Type),
}

pub(super) struct Field<'a> {
    pub(super) name: &'a str,
    tags: &'a str,
    pub(super) content: Type,
}

impl Field<'_> {
    /// Returns the parts of a tag such as `json:"name,omitempty"`.
    pub(super) fn tag(&self, name: &str) -> Option<Vec<&str>> {
        let (_, rest) = self.tags.split_once(&format!("{name}:\""))?;
        Some(rest.split_once('"')?.0.split(',').collect())
    }
}

impl<'a> Types<'a> {
    pub(super) fn of_program(file: &'a [u8]) -> Result<Self> {
        ensure!(file.starts_with(b"\x7fELF\x02\x01"), "it is not a 64-bit program for Linux");
        let (table, count) = (read_number(file, 0x28, 8)?, read_number(file, 0x3c, 2)?);
        let header = |index: usize, at, size| read_number(file, table + 64 * index + at, size);
        let names = header(read_number(file, 0x3e, 2)?, 24, 8)?;
        // Only a position-independent program has its types in the first of these sections.
        for wanted in [&b".data.rel.ro\0"[..], b".rodata\0"] {
            for index in 0..count {
                if read_bytes(file, names + header(index, 0, 4)?, wanted.len())? == wanted {
                    let bytes = read_bytes(file, header(index, 24, 8)?, header(index, 32, 8)?)?;
                    return Ok(Self { bytes, address: header(index, 16, 8)? });
                }
            }
        }
        bail!("it has no section with types")
    }

    pub(super) fn find_named_structs(&self) -> impl Iterator<Item = Type> {
        let has_own_fields = |at: &usize| {
            read_number(self.bytes, at + FIELDS_ADDRESS, 8).ok() == Some(self.address + at + FIELDS)
        };
        let candidates = (0..self.bytes.len()).step_by(8).filter(has_own_fields).map(Type);
        candidates.filter(|it| matches!(self.read_kind(*it), Ok(Kind::Struct)))
    }

    pub(super) fn read_kind(&self, Type(at): Type) -> Result<Kind> {
        Ok(match read_number(self.bytes, at + KIND, 1)? & 31 {
            1 => Kind::Bool,
            5 => Kind::Int32,
            6 => Kind::Int64,
            8 => Kind::Byte,
            21 => Kind::Map(Type(self.follow(at + MAP_VALUE)?)),
            22 => Kind::Pointer(Type(self.follow(at + ELEMENT)?)),
            23 => Kind::Slice(Type(self.follow(at + ELEMENT)?)),
            24 => Kind::String,
            25 => Kind::Struct,
            other => bail!("the decoder has no rule for Go's reflect.Kind {other}"),
        })
    }

    /// Returns the path of the package of a struct, and its name.
    pub(super) fn read_name(&self, Type(at): Type) -> Result<(&'a str, &'a str)> {
        let read = |offset| self.read_text(read_number(self.bytes, at + offset, 4)? + 1);
        Ok((read(PACKAGE)?.0, read(NAME)?.0.rsplit('.').next().unwrap_or_default()))
    }

    pub(super) fn read_fields(&self, Type(at): Type) -> Result<Vec<Field<'a>>> {
        let read = |index| {
            let field = at + FIELDS + index * FIELD_BYTES;
            let flags = self.follow(field)?;
            let (name, end) = self.read_text(flags + 1)?;
            let has_tags = read_number(self.bytes, flags, 1)? & 2 != 0;
            let tags = if has_tags { self.read_text(end)?.0 } else { "" };
            Ok(Field { name, tags, content: Type(self.follow(field + 8)?) })
        };
        (0..read_number(self.bytes, at + FIELD_COUNT, 8)?).map(read).collect()
    }

    fn follow(&self, pointer: usize) -> Result<usize> {
        let address = read_number(self.bytes, pointer, 8)?;
        address.checked_sub(self.address).context("a pointer leaves the section")
    }

    /// Returns the text after a varint of up to two bytes, and its end.
    fn read_text(&self, at: usize) -> Result<(&'a str, usize)> {
        let (start, length) = match read_number(self.bytes, at, 1)? {
            short @ 0..0x80 => (at + 1, short),
            low => (at + 2, (low & 0x7f) | (read_number(self.bytes, at + 1, 1)? << 7)),
        };
        Ok((str::from_utf8(read_bytes(self.bytes, start, length)?)?, start + length))
    }
}

fn read_bytes(bytes: &[u8], at: usize, size: usize) -> Result<&[u8]> {
    bytes.get(at..).and_then(|rest| rest.get(..size)).context("an offset is out of range")
}

fn read_number(bytes: &[u8], at: usize, size: usize) -> Result<usize> {
    Ok(read_bytes(bytes, at, size)?.iter().rfold(0, |sum, byte| (sum << 8) | usize::from(*byte)))
}
