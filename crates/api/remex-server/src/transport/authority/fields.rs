//! Finds and replaces the authority in fields that are encoded with HPACK (RFC 7541).

use std::borrow::Cow;

use httlib_huffman::DecoderSpeed;
use http::uri::Authority;

const NAME: &[u8] = b":authority";
/// [`NAME`] in the Huffman code.
const CODED_NAME: &[u8] = b"\xb8\x3b\x53\x39\xec\x32\x7d\x7f";
const STATIC_INDEX: usize = 1;
const FIRST_DYNAMIC_INDEX: usize = 62;

/// The encoded value that replaces an invalid authority. It is as short as possible, so that the table of the library keeps
/// the entries that the client refers to.
///
/// The checks of host names accept it. That gives a foreign web page no access, because browsers use HTTP/2 only with a
/// certificate for the host.
const REPLACEMENT: &[u8] = b"\x01x";

/// Follows the table in which a client stores the fields that it has sent.
#[derive(Debug, Default)]
pub(super) struct Fields {
    /// One bit for each entry, the newest first: whether it is an authority. The table has 4,096 bytes, and an entry takes at
    /// least 32.
    authorities: u128,
}

impl Fields {
    /// Takes the next block of a connection. Returns a new block if it has an invalid authority, and can be decoded.
    pub(super) fn repair(&mut self, block: &[u8]) -> Option<Vec<u8>> {
        let (mut rest, mut repaired) = (block, None);
        while let Some(&first) = rest.first() {
            let before = |rest: &[u8]| block.split_at(block.len() - rest.len()).0;
            match first {
                // A whole field of a table. The static table has an empty authority, and a stored one is already repaired.
                0x80.. => {
                    let start = before(rest);
                    if take_number(&mut rest, 0x7f)? == STATIC_INDEX && repaired.is_none() {
                        // The byte 1 starts an authority that is not stored.
                        repaired = Some([start, &[1], REPLACEMENT, rest].concat());
                    }
                }
                // A new size of the table.
                0x20..0x40 => _ = take_number(&mut rest, 0x1f)?,
                _ => {
                    let is_authority = self.take_name(&mut rest, first >= 0x40)?;
                    let (start, value) = (before(rest), take_string(&mut rest)?);
                    if is_authority
                        && repaired.is_none()
                        && Authority::try_from(&*decode(value)?).is_err()
                    {
                        repaired = Some([start, REPLACEMENT, rest].concat());
                    }
                }
            }
        }
        repaired
    }

    /// Takes the name of a field with a literal value, and returns whether it is the authority.
    fn take_name(&mut self, input: &mut &[u8], is_stored: bool) -> Option<bool> {
        let is_authority = match take_number(input, if is_stored { 0x3f } else { 0x0f })? {
            0 => matches!(take_string(input)?, (NAME, false) | (CODED_NAME, true)),
            index @ 1..FIRST_DYNAMIC_INDEX => index == STATIC_INDEX,
            index => {
                let age = u32::try_from(index - FIRST_DYNAMIC_INDEX).ok()?;
                self.authorities.checked_shr(age)? & 1 == 1
            }
        };
        if is_stored {
            self.authorities = self.authorities << 1 | u128::from(is_authority);
        }
        Some(is_authority)
    }
}

/// Takes a number that starts in these bits of the first byte.
fn take_number(input: &mut &[u8], mask: u8) -> Option<usize> {
    let mut number = usize::from(input.split_off_first()? & mask);
    if number < usize::from(mask) {
        return Some(number);
    }
    for shift in [0, 7, 14, 21] {
        let byte = *input.split_off_first()?;
        number += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// Takes a string. Returns its bytes, and whether they are in the Huffman code.
fn take_string<'a>(input: &mut &'a [u8]) -> Option<(&'a [u8], bool)> {
    let (is_coded, length) = (*input.first()? >= 0x80, take_number(input, 0x7f)?);
    Some((input.split_off(..length)?, is_coded))
}

fn decode((bytes, is_coded): (&[u8], bool)) -> Option<Cow<'_, [u8]>> {
    if !is_coded {
        return Some(bytes.into());
    }
    let mut text = Vec::new();
    httlib_huffman::decode(bytes, &mut text, DecoderSpeed::OneBit).ok()?;
    Some(text.into())
}
