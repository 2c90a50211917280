//! Limits the size of a stored object, and the memory of its tree. Two stored bytes can stand for a message with many
//! fields, so the first limit does not imply the second.

use remex_ops::json::{TreeBudget, TreeError};

use super::wire::Damage;

/// The API server stores at most 3 MiB.
const STORED_BYTES_MAX: usize = 4 << 20;

pub(super) fn for_value(stored: &[u8]) -> Result<TreeBudget, Damage> {
    (stored.len() <= STORED_BYTES_MAX).then(TreeBudget::default).ok_or(Damage::TooLarge)
}

/// Counts `count` copies of the JSON `text`. Returns false if they do not fit.
pub(super) fn admit_copies(budget: &mut TreeBudget, text: &[u8], count: usize) -> bool {
    let Ok(bytes) = TreeBudget::estimate_bytes(text) else { return false };
    // A copy can be the first member of its map.
    let bytes = bytes.saturating_add(TreeBudget::MAP_BYTES);
    text.len().saturating_mul(count) <= STORED_BYTES_MAX
        && budget.spend(bytes.saturating_mul(count)).is_ok()
}

impl From<TreeError> for Damage {
    fn from(error: TreeError) -> Self {
        match error {
            TreeError::Invalid => Self::Malformed,
            TreeError::TooDeep => Self::TooDeep,
            TreeError::TooLarge => Self::TooLarge,
        }
    }
}
