//! The wire format of protobuf, without a schema.

/// Why a value cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Damage {
    Malformed,
    TooDeep,
    TooLarge,
    Foreign,
}

impl Damage {
    pub(crate) fn describe(self) -> &'static str {
        match self {
            Self::Malformed => "the value is incomplete or malformed",
            Self::TooDeep => "the value is nested too deeply",
            Self::TooLarge => "the value is too large to decode; `remex get` returns its bytes",
            Self::Foreign => "the value is not in a known format of Kubernetes",
        }
    }
}

/// The content of one field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wire<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// The numbers and contents of the fields of a message. The iterator ends at the first malformed field.
#[derive(Clone, Debug)]
pub(crate) struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    /// Checks that the bytes consist of whole fields, without looking into them.
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, Damage> {
        let mut rest = Self(bytes);
        rest.by_ref().for_each(drop);
        if rest.0.is_empty() { Ok(Self(bytes)) } else { Err(Damage::Malformed) }
    }

    /// Accepts a message whose end is damaged.
    pub(crate) fn parse_start(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// Returns the last occurrence of a field, because it overrides the earlier ones.
    pub(crate) fn get(&self, number: u64) -> Option<Wire<'a>> {
        self.clone().filter(|(found, _)| *found == number).last().map(|(_, wire)| wire)
    }

    pub(crate) fn get_bytes(&self, number: u64) -> &'a [u8] {
        if let Some(Wire::Bytes(bytes)) = self.get(number) { bytes } else { &[] }
    }

    pub(crate) fn get_int(&self, number: u64) -> i64 {
        if let Some(Wire::Number(value)) = self.get(number) { value.cast_signed() } else { 0 }
    }
}

impl<'a> Iterator for Fields<'a> {
    type Item = (u64, Wire<'a>);

    fn next(&mut self) -> Option<Self::Item> {
        let mut rest = self.0;
        let tag = take_varint(&mut rest).filter(|tag| (8..1 << 32).contains(tag))?;
        let wire = match tag & 7 {
            0 => Wire::Number(take_varint(&mut rest)?),
            1 => Wire::Number(u64::from_le_bytes(rest.split_off(..8)?.try_into().ok()?)),
            2 => {
                let length = usize::try_from(take_varint(&mut rest)?).ok()?;
                Wire::Bytes(rest.split_off(..length)?)
            }
            5 => Wire::Number(u32::from_le_bytes(rest.split_off(..4)?.try_into().ok()?).into()),
            _ => return None,
        };
        self.0 = rest;
        Some((tag >> 3, wire))
    }
}

fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

/// Returns a message with these fields.
pub(crate) fn encode(fields: &[(u64, Wire<'_>)]) -> Vec<u8> {
    let mut out = Vec::new();
    for (number, wire) in fields {
        // The lowest three bits of a tag are the wire type.
        match *wire {
            Wire::Number(value) => {
                push_varint(&mut out, number << 3);
                push_varint(&mut out, value);
            }
            Wire::Bytes(bytes) => {
                push_varint(&mut out, (number << 3) | 2);
                push_varint(&mut out, bytes.len() as u64);
                out.extend_from_slice(bytes);
            }
        }
    }
    out
}

fn push_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value.to_le_bytes()[0] | 0x80);
        value >>= 7;
    }
    out.push(value.to_le_bytes()[0]);
}
