//! Gives the fuzz targets in `dev/remex-fuzz` access to private parsers. This is no stable API.

use crate::object::Draft;

/// Takes back the change from one stored object to another, as an undo does.
pub fn revert(before: &[u8], after: &[u8]) -> Option<Vec<u8>> {
    let before = Draft::open(before)?;
    let after = Draft::open(after)?;
    let mut draft = after.clone();
    draft.revert(&after, &before).ok()?;
    Some(draft.to_bytes())
}
