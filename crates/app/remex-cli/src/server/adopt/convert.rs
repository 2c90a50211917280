//! Brings a [`Conversion`] to the state of etcd. The check, the preparation and the swap all use this one path.
//!
//! It has two steps, and each does only what the conversion still lacks:
//!
//! 1. If the conversion is older than etcd's history, copy the keys with which that history begins.
//! 2. Repeat each later revision under its own number.

use std::io;
use std::path::{Path, PathBuf};

use remex::Config;
use remex::offline::adoption::{Conversion, KeySum, Summand};
use remex_etcd::import::{EtcdSnapshot, KeyOutline};
use remex_model::{Import, ImportedChange, Record, Revision};

use super::progress::Progress;

/// A step ends after this many changes. Each of them can replace a large value, which is then in memory too.
const STEP_CHANGES: usize = 64;

/// The first revision of the history is one step, so that a watch can start with it. A larger one is only copied.
const FIRST_REVISION_BYTES_MAX: usize = 32 << 20;

/// A conversion, and what is needed to begin it again.
#[derive(Debug)]
pub(super) struct Converter {
    pub(super) conversion: Conversion,
    folder: PathBuf,
    node: Config,
}

impl Converter {
    /// Continues with the engine in a folder, unless it is unusable.
    pub(super) fn open(folder: &Path, node: &Config, progress: &Progress) -> io::Result<Self> {
        let conversion = match Conversion::open(folder, node) {
            Ok(conversion) => conversion,
            Err(error) if Conversion::stored_bytes(folder)? > 0 => {
                progress.say(&format!("cannot continue with the prepared data: {error}"));
                Conversion::remove(folder)?;
                Conversion::open(folder, node)?
            }
            Err(error) => return Err(error),
        };
        Ok(Self { conversion, folder: folder.to_owned(), node: node.clone() })
    }

    /// Converts what etcd has certainly committed: its database, without its log.
    pub(super) fn convert_stored(
        mut self,
        etcd: &EtcdSnapshot,
        progress: &Progress,
    ) -> io::Result<Self> {
        if !self.is_part_of(etcd)? {
            self = self.discard(progress)?;
        }
        if etcd.oldest() <= etcd.newest_stored() {
            self.advance(etcd, etcd.newest_stored(), progress)?;
        }
        Ok(self)
    }

    /// After [`Converter::convert_stored`], adds the writes in etcd's log, and proves that the keys are those of etcd.
    ///
    /// `before_log` runs when the conversion has everything that may be kept if this member's log does not count.
    pub(super) fn convert_all(
        mut self,
        etcd: &EtcdSnapshot,
        progress: &Progress,
        before_log: fn(&mut Conversion) -> io::Result<()>,
    ) -> io::Result<Self> {
        let expected: KeySum = etcd.outlines().map(summand).collect();
        if self.add_log(etcd, progress, before_log)? == expected {
            return Ok(self);
        }
        // The prepared data is from another history with the same revisions, for example from before a restore.
        self = self.discard(progress)?.convert_stored(etcd, progress)?;
        if self.add_log(etcd, progress, before_log)? == expected {
            return Ok(self);
        }
        Err(io::Error::other("the converted keys differ from those of etcd"))
    }

    fn add_log(
        &mut self,
        etcd: &EtcdSnapshot,
        progress: &Progress,
        before_log: fn(&mut Conversion) -> io::Result<()>,
    ) -> io::Result<KeySum> {
        if self.conversion.revision() < etcd.oldest() {
            self.advance(etcd, etcd.oldest(), progress)?;
        }
        before_log(&mut self.conversion)?;
        self.conversion.hold();
        self.advance(etcd, etcd.newest(), &progress.silenced())?;
        Ok(self.conversion.key_sum())
    }

    /// Returns false if etcd never had the last revision of the conversion, or had other changes in it. The sum of the keys
    /// would not show that once these keys are overwritten, but the history would be wrong.
    fn is_part_of(&self, etcd: &EtcdSnapshot) -> io::Result<bool> {
        let revision = self.conversion.revision();
        if revision > etcd.newest_stored() {
            return Ok(false);
        }
        if revision <= etcd.oldest() {
            return Ok(true);
        }
        let mut is_equal = true;
        etcd.visit_changes(Revision(revision.get() - 1), revision, &mut |change| {
            is_equal &= self.conversion.get(&change.key)? == change.record;
            Ok(())
        })?;
        Ok(is_equal)
    }

    fn discard(self, progress: &Progress) -> io::Result<Self> {
        progress
            .say("the prepared data does not belong to the present data of etcd, and is replaced");
        let Self { conversion, folder, node } = self;
        drop(conversion);
        Conversion::remove(&folder)?;
        Self::open(&folder, &node, progress)
    }

    fn advance(
        &mut self,
        etcd: &EtcdSnapshot,
        through: Revision,
        progress: &Progress,
    ) -> io::Result<()> {
        let prepared = self.conversion.revision();
        if prepared >= through {
            return Ok(());
        }
        let (changes, change_bytes) = etcd.measure_changes(prepared.max(etcd.oldest()))?;
        if prepared < etcd.oldest() {
            let mut first = etcd.as_of(etcd.oldest())?;
            let last_changes = first.last_changes(FIRST_REVISION_BYTES_MAX)?;
            // The changes of the first revision come last, so the copy before them has the revision before.
            let copied = match last_changes {
                Some(_) => Revision(first.newest().get() - 1),
                None => first.newest(),
            };
            self.keep_equal_keys(&mut first, copied)?;
            let key_bytes: usize = first.outlines().map(|key| key.value_bytes).sum();
            progress.begin(prepared, first.keys() + changes, key_bytes as u64 + change_bytes);
            self.copy_keys(&first, copied, progress)?;
            if let Some(changes) = last_changes {
                // After an empty copy, the store would not know that the revision has no changes.
                let is_copy = !changes.is_empty();
                self.conversion.apply(&step(first.newest(), is_copy, changes))?;
            }
        } else {
            progress.begin(prepared, changes, change_bytes);
        }
        self.repeat(etcd, through, progress)
    }

    /// Deletes the keys that `first` lacks, because etcd may have compacted their deletes. Leaves only those in `first` that
    /// must be copied. Reads no value.
    fn keep_equal_keys(&mut self, first: &mut EtcdSnapshot, revision: Revision) -> io::Result<()> {
        // The store could take the step that raises its revision for all changes of that revision.
        self.conversion.apply(&step(revision, true, Vec::new()))?;
        let mut after = None;
        loop {
            let page = self.conversion.keys_after(after, true)?;
            let Some(last) = page.last() else { return Ok(()) };
            after = Some(last.key.clone());
            for item in page {
                match first.outline(item.key.as_bytes()) {
                    Some(wanted) if has_revisions(&item.record, wanted) => {
                        first.skip(item.key.as_bytes())
                    }
                    Some(_) => {}
                    None => {
                        let delete = ImportedChange::new(item.key, revision, None);
                        self.conversion.apply(&step(revision, true, vec![delete]))?;
                    }
                }
            }
        }
    }

    /// Copies the keys that have not changed after a revision.
    fn copy_keys(
        &mut self,
        first: &EtcdSnapshot,
        revision: Revision,
        progress: &Progress,
    ) -> io::Result<()> {
        let mut pending = step(revision, true, Vec::new());
        for change in first.current() {
            let change = change?;
            progress.count(&change)?;
            if change.revision <= revision {
                pending.changes.push(change);
            }
            if pending.changes.len() == STEP_CHANGES {
                self.apply_pending(&mut pending)?;
            }
        }
        self.apply_pending(&mut pending)
    }

    /// Repeats the revisions after that of the conversion. A step has only whole revisions.
    fn repeat(
        &mut self,
        etcd: &EtcdSnapshot,
        through: Revision,
        progress: &Progress,
    ) -> io::Result<()> {
        let mut pending = step(self.conversion.revision(), false, Vec::new());
        etcd.visit_changes(self.conversion.revision(), through, &mut |change| {
            progress.count(&change)?;
            if change.revision > pending.revision && pending.changes.len() >= STEP_CHANGES {
                self.apply_pending(&mut pending)?;
            }
            pending.revision = change.revision;
            pending.changes.push(change);
            Ok(())
        })?;
        self.apply_pending(&mut pending)
    }

    fn apply_pending(&mut self, pending: &mut Import) -> io::Result<()> {
        self.conversion.apply(pending)?;
        pending.changes.clear();
        Ok(())
    }
}

fn step(revision: Revision, is_copy: bool, changes: Vec<ImportedChange>) -> Import {
    let mut step = Import::default();
    step.revision = revision;
    step.is_copy = is_copy;
    step.changes = changes;
    step
}

fn has_revisions(record: &Record, wanted: KeyOutline<'_>) -> bool {
    record.mod_revision == wanted.mod_revision
        && record.create_revision == wanted.create_revision
        && record.version == wanted.version
        && record.lease == wanted.lease
}

fn summand(outline: KeyOutline<'_>) -> Summand<'_> {
    let KeyOutline { key, create_revision, mod_revision, version, lease, value_checksum, .. } =
        outline;
    Summand { key, create_revision, mod_revision, version, lease, value_checksum }
}
