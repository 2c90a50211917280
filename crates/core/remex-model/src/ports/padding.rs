//! The padding of the snapshots that release 0.3 sends to `etcdctl`, which accepts only whole blocks and a hash.
//!
//! ```text
//! the snapshot
//! zeros, "REMEXPAD", u64 length of the snapshot: the padding, which ends at a multiple of 512 bytes
//! SHA-256 of all previous bytes
//! ```

/// Length of the hash at the end of the file.
pub const HASH_BYTES: u64 = 32;

/// Length of the end of a file that [`snapshot_bytes`] needs.
pub const END_BYTES: usize = 48;

const BLOCK_BYTES: u64 = 512;
const MAGIC: [u8; 8] = *b"REMEXPAD";

/// Returns the padding for a snapshot of this length.
pub fn after(snapshot_bytes: u64) -> Vec<u8> {
    let fields = [MAGIC, snapshot_bytes.to_le_bytes()].concat();
    let used = snapshot_bytes % BLOCK_BYTES + fields.len() as u64;
    (used..used.next_multiple_of(BLOCK_BYTES)).map(|_| 0).chain(fields).collect()
}

/// Returns the length of the snapshot in a file with this length and this end, or `None` if the file has no padding.
pub fn snapshot_bytes(file_bytes: u64, end: &[u8; END_BYTES]) -> Option<u64> {
    let length = u64::from_le_bytes(*end.strip_prefix(&MAGIC)?.first_chunk()?);
    let rest = file_bytes.checked_sub(length)?;
    (rest == after(length).len() as u64 + HASH_BYTES).then_some(length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_length_is_padded_to_blocks_and_found_again() {
        for length in 0..1100_usize {
            let file = [vec![7; length], after(length as u64), vec![9; 32]].concat();
            let (file_bytes, end) = (file.len() as u64, file.last_chunk().unwrap());
            assert_eq!(file_bytes % 512, 32);
            assert_eq!(snapshot_bytes(file_bytes, end), Some(length as u64));
            assert_eq!(snapshot_bytes(file_bytes + 512, end), None);
        }
    }
}
