//! [`Deletion`]: how an object was just before its deletion began. A comparison of two moments cannot show that.

use std::collections::BTreeSet;

use remex_model::{Error, ErrorCode, PastChange, Revision};

use super::{Budget, Reader, Source, before, unless};
use crate::history::HistoryPages;
use crate::undo::facts::{Role, Version};
use crate::{ObjectId, Selection};

/// Deletions without a longer gap between them may come from one command.
pub(in crate::undo) const SAME_COMMAND_MS: u64 = 10_000;
/// Number of changes in one read.
const READ_CHANGES: usize = 1000;

pub(in crate::undo) struct Deletion {
    /// The last version. The deletion began in the revision after its `at`.
    pub(in crate::undo) last: Version,
    /// When it began. 0 if the history has no time.
    pub(in crate::undo) time_ms: u64,
}

impl Reader<'_> {
    /// Returns the deletion of an object that is gone or being deleted at the revision `at`, if the history has it.
    pub(in crate::undo) async fn deletion_of(
        &self,
        id: &ObjectId,
        at: Revision,
    ) -> Result<Option<Deletion>, Error> {
        let Some(change) = self.source.last_change(&self.registry.key(id), at).await? else {
            return Ok(None);
        };
        self.find_start(id, &change).await
    }

    /// Returns the deletion to which a change belongs, unless the object is derived.
    async fn find_start(
        &self,
        id: &ObjectId,
        change: &PastChange,
    ) -> Result<Option<Deletion>, Error> {
        let is_gone = change.record.is_none();
        let existed_at = if is_gone { before(change.revision) } else { change.revision };
        let stored = unless(ErrorCode::Compacted, self.read(id, existed_at).await)?.flatten();
        let is_deleted =
            |version: &Version| (is_gone || version.is_deleting) && !version.is_derived();
        let Some(mut last) = stored.filter(is_deleted) else { return Ok(None) };
        let mut time_ms = change.time_ms;
        if last.is_deleting {
            last = self.skip_deletion(last).await?;
            let start = change.revision.min(Revision(last.at.get() + 1));
            time_ms = self.source.last_change(&change.key, start).await?.and_then(|it| it.time_ms);
        }
        Ok(Some(Deletion { last, time_ms: time_ms.unwrap_or(0) }))
    }

    /// Returns the deletions in a period that are not taken back at its end, as far as the caller may read them. It skips
    /// derived objects, and the kinds that `is_wanted` rejects.
    pub(in crate::undo) async fn deletions(
        &self,
        selections: &[Selection],
        [first, last]: [Revision; 2],
        is_wanted: fn(Role) -> bool,
    ) -> Result<Vec<Deletion>, Error> {
        let Source::Store(call) = self.source else { return Ok(Vec::new()) };
        let mut folders = Vec::new();
        for selection in selections {
            folders.extend(self.source.folders(selection, &[last]).await?);
        }
        folders.retain(|folder| folder.resource.as_ref().map(Role::of).is_some_and(is_wanted));
        let mut ranges = Vec::new();
        for folder in folders {
            ranges.extend(self.source.readable(folder.range).await?);
        }
        let mut budget = Budget::default();
        let mut seen = BTreeSet::new();
        let mut deletions = Vec::new();
        for range in ranges {
            let mut pages =
                HistoryPages::new(call, range, last, READ_CHANGES).since(first).keys_only();
            while let Some(page) = pages.next().await? {
                // Only the newest change of a key counts, which comes first.
                for change in page.changes.iter().filter(|change| seen.insert(change.key.clone())) {
                    budget.count_bytes(size_of::<PastChange>() + change.key.as_bytes().len())?;
                    let is_creation =
                        change.record.as_ref().is_some_and(|record| record.version == 1);
                    if is_creation {
                        continue;
                    }
                    let Some(id) = self.registry.parse(&change.key) else {
                        continue;
                    };
                    let Some(deletion) = self.find_start(&id, change).await? else { continue };
                    budget.count_object(&deletion.last)?;
                    deletions.push(deletion);
                }
            }
        }
        Ok(deletions)
    }
}
