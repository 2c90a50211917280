//! Computes a flipped bit, or a lost salt, from a CRC-32C.
//!
//! A CRC is linear: the difference between the stored and the computed checksum depends only on the wrong bits and on
//! their distance from the end. So running the CRC backward over this difference leads to them.

use bytes::Buf;

use super::{GROUP_HEADER_BYTES, GroupHeader, keyed_checksum};

const POLYNOMIAL: u32 = 0x82f6_3b78;

/// Other damage looks like one flipped bit with a chance of one in 2^32 for each bit of the data. That is one in 131,072 for a
/// block, and one in 8,192 at this limit.
const CORRECTED_BYTES_MAX: usize = 64 << 10;

/// Undoes what one bit of input does to the difference of two checksums.
fn step_back(difference: u32) -> u32 {
    if difference >> 31 == 1 { (difference ^ POLYNOMIAL) << 1 | 1 } else { difference << 1 }
}

/// Returns whether `data` is right, after the correction of at most one bit in it or in its checksum.
fn correct(data: &mut [u8], initial: u32, checksum: u32) -> bool {
    let mut difference = crc32c::crc32c_append(initial, data) ^ checksum;
    if difference.count_ones() <= 1 {
        return true;
    }
    if data.len() > CORRECTED_BYTES_MAX {
        return false;
    }
    for byte in data.iter_mut().rev() {
        for bit in (0..8).rev() {
            difference = step_back(difference);
            if difference == 1 {
                *byte ^= 1 << bit;
                return true;
            }
        }
    }
    false
}

/// Corrects one flipped bit in bytes that end with their CRC-32C. Leaves intact bytes and any other damage as they are.
pub fn correct_flipped_bit(bytes: &mut [u8]) {
    let Some((data, checksum)) = bytes.split_last_chunk_mut() else { return };
    if correct(data, 0, u32::from_le_bytes(*checksum)) {
        *checksum = crc32c::crc32c(data).to_le_bytes();
    }
}

impl GroupHeader {
    /// Corrects one flipped bit in an encoded header.
    pub(crate) fn correct(header: &mut [u8], salt: u64, offset: u64) {
        let checked = header.get_mut(8..GROUP_HEADER_BYTES).unwrap_or_default();
        let Some((checksum, fields)) = checked.split_first_chunk_mut() else { return };
        let key = keyed_checksum(salt, offset);
        if correct(fields, key, u32::from_le_bytes(*checksum)) {
            *checksum = crc32c::crc32c_append(key, fields).to_le_bytes();
        }
    }

    /// Returns whether a payload is right, after the correction of at most one bit.
    pub(crate) fn correct_payload(&self, payload: &mut [u8], salt: u64, offset: u64) -> bool {
        correct(payload, keyed_checksum(salt, offset), self.payload_checksum)
    }

    /// Returns the salt with which an encoded header is valid. It stores one half, and its checksum determines the other.
    pub(crate) fn derive_salt(header: &[u8], offset: u64) -> Option<u64> {
        let mut rest = header.get(..GROUP_HEADER_BYTES)?.strip_prefix(super::group::MAGIC)?;
        let low_half = u64::from(rest.get_u32_le());
        let checksum = rest.get_u32_le();
        let mut difference =
            checksum ^ crc32c::crc32c_append(keyed_checksum(low_half, offset), rest);
        // The checksum has passed over the high half, the offset and the fields.
        for _ in 0..8 * (4 + 8 + rest.len()) {
            difference = step_back(difference);
        }
        Some(u64::from(difference) << 32 | low_half)
    }
}
