//! [`DeleteStep`]: how the commands of one range delete belong together.

use crate::{KeyRange, Revision};

/// One step of a range delete. The node that received the delete lists the keys of the range. It deletes
/// them in several commands with the same idempotency key, so that other writes are applied in between.
///
/// All steps count as one request:
/// - The first step sets the newest revision that the delete can remove.
/// - Each step adds to the number of deleted keys.
/// - The last step completes the request.
///
/// A retry of the request continues the same delete. It keeps keys that were written after the delete began.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteStep {
    /// The key range of the whole delete request, which consists of several steps.
    pub range: KeyRange,
    /// The store's revision when the delete began. [`crate::Write::Delete`] keeps keys that were written later.
    pub through: Revision,
    /// Whether the step is the last one of the range delete.
    pub is_last: bool,
}
