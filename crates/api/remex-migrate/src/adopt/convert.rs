//! Brings a [`Conversion`] to the state of etcd. The check, the preparation and the swap all use this one path.
//!
//! Three revisions of etcd divide the work:
//!
//! ```text
//! ... compacted ... | oldest ... in the database ... | newest_stored ... only in the log ... | newest
//! ```
//!
//! 1. If the conversion is older than `oldest`, *copy* the keys as they were at that revision. A copy has no history.
//! 2. *Repeat* each revision up to `newest_stored` under its own number, which builds the history.
//! 3. Repeat the revisions up to `newest` too, but only in memory, because etcd may never have committed them.
//!
//! An earlier run may have prepared a part, so each phase does only what the conversion still lacks. The conversion
//! gets its changes in *steps* ([`Import`]), and writes to the disk only between two steps.
//!
//! A *conversion* is the engine of the future node while it is filled. The *swap* is the first start after etcd has stopped.
//! The *check* (`--check`) and the *preparation* (`--prepare`) come before it, while etcd may still run.
//!
//! An *outline* describes a key of etcd without its value. The *sum* of the keys adds up a hash of each key's name, revisions,
//! version, lease and value checksum, so that one number compares two stores.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use prost::Message;
use remex::Config;
use remex::offline::adoption::{Conversion, KeySum, Summand};
use remex_input::private_file;
use remex_model::{Import, ImportedChange, Record, Revision};

use super::progress::Progress;
use crate::import::snapshot::sums::{Span, SpanSum};
use crate::import::{EtcdSnapshot, KeyOutline};

/// A file beside the prepared data, with the checksums of the revisions of etcd from which it was made.
const SOURCE: &str = "source-sums";

/// A step ends after this many changes. Each of them can replace a large value, which is then in memory too.
const STEP_CHANGES: usize = 64;

/// The first revision of the history is one step, so that a watch can start with it. If its values exceed this size, its
/// keys are only copied, like all others.
const FIRST_REVISION_BYTES_MAX: usize = 32 << 20;

/// A conversion, and what is needed to begin it again. The methods that may do so take `self`, because the engine must be
/// closed before its files are deleted.
#[derive(Debug)]
pub(super) struct Converter {
    pub(super) conversion: Conversion,
    folder: PathBuf,
    node: Config,
    /// Whether the conversion continues with the data of an earlier run.
    is_prepared: bool,
    /// Whether prepared keys have turned out to have other values than in etcd.
    has_wrong_values: bool,
}

impl Converter {
    /// Continues with the engine in a folder, unless it is unusable.
    pub(super) fn open(folder: &Path, node: &Config, progress: &Progress) -> io::Result<Self> {
        let conversion = match Conversion::open(folder, node) {
            Ok(conversion) => conversion,
            // Prepared data only saves time, so its damage must not stop a swap.
            Err(error) if Conversion::stored_bytes(folder)? > 0 => {
                progress.say(&format!("cannot continue with the prepared data: {error}"));
                Conversion::remove(folder)?;
                Conversion::open(folder, node)?
            }
            Err(error) => return Err(error),
        };
        Ok(Self {
            is_prepared: conversion.revision() > Revision(1),
            conversion,
            folder: folder.to_owned(),
            node: node.clone(),
            has_wrong_values: false,
        })
    }

    /// Converts what etcd has certainly committed: its database, without its log.
    pub(super) fn convert_stored(
        mut self,
        etcd: &EtcdSnapshot,
        progress: &Progress,
    ) -> io::Result<Self> {
        let added = self.add_stored(etcd, progress);
        if !self.may_keep(added, progress)? {
            self = self.discard(progress)?;
            self.add_stored(etcd, progress)?;
        }
        Ok(self)
    }

    /// Returns whether the conversion is usable after a step. A failure may come from damage in the prepared data, which
    /// only saves time.
    fn may_keep(&self, is_equal: io::Result<bool>, progress: &Progress) -> io::Result<bool> {
        match is_equal {
            Err(error) if self.is_prepared && error.kind() != io::ErrorKind::StorageFull => {
                progress.check_canceled()?;
                progress.say(&format!("cannot continue with the prepared data: {error}"));
                Ok(false)
            }
            is_equal => Ok(is_equal? && !self.has_wrong_values),
        }
    }

    /// Repeats the revisions in etcd's database. Returns false if the prepared data does not belong to it.
    fn add_stored(&mut self, etcd: &EtcdSnapshot, progress: &Progress) -> io::Result<bool> {
        if self.is_prepared && (self.has_other_source(etcd) || !self.is_part_of(etcd)?) {
            return Ok(false);
        }
        let through = etcd.newest_stored().get().cast_signed();
        let source = etcd.sums.of(Span { from: etcd.first_summed, through });
        private_file::write(self.folder.join(SOURCE), source.encode_to_vec())?;
        // If `oldest` is only in the log, the database has nothing to repeat, and `add_log` copies the keys.
        if etcd.oldest() <= etcd.newest_stored() {
            self.advance(etcd, etcd.newest_stored(), progress)?;
        }
        Ok(true)
    }

    /// After [`Converter::convert_stored`], adds the writes in etcd's log, and proves that the keys are those of etcd.
    ///
    /// `before_log` runs just before the changes begin to stay in memory, so it is the last chance to write to the disk.
    pub(super) fn convert_all(
        mut self,
        etcd: &EtcdSnapshot,
        progress: &Progress,
        before_log: fn(&mut Conversion) -> io::Result<()>,
    ) -> io::Result<Self> {
        let expected: KeySum = etcd.outlines().map(summand).collect();
        let is_equal = self.add_log(etcd, progress, before_log).map(|sum| sum == expected);
        if self.may_keep(is_equal, progress)? {
            return Ok(self);
        }
        // The prepared data is from another history with the same revisions, for example from before a restore.
        self = self.discard(progress)?.convert_stored(etcd, progress)?;
        if self.add_log(etcd, progress, before_log)? == expected {
            return Ok(self);
        }
        Err(io::Error::other("the converted keys differ from those of etcd"))
    }

    /// Repeats the revisions that are only in etcd's log. Returns the sum of the resulting keys.
    fn add_log(
        &mut self,
        etcd: &EtcdSnapshot,
        progress: &Progress,
        before_log: fn(&mut Conversion) -> io::Result<()>,
    ) -> io::Result<KeySum> {
        // A copy of all keys may not fit into memory, so it must come before `hold`.
        if self.conversion.revision() < etcd.oldest() {
            self.advance(etcd, etcd.oldest(), progress)?;
        }
        before_log(&mut self.conversion)?;
        // From here on, changes stay in memory.
        self.conversion.hold();
        self.advance(etcd, etcd.newest(), &progress.silenced())?;
        Ok(self.conversion.key_sum())
    }

    /// Returns the conversion for a swap, after which no other run continues with it.
    pub(super) fn finish(self) -> Conversion {
        // The engine ignores the file if it stays.
        fs::remove_file(self.folder.join(SOURCE)).ok();
        self.conversion
    }

    /// Returns whether the prepared revisions have changed in etcd, as after the repair of a damaged member. The members
    /// compare only the files of etcd, so they would not notice the damage in the prepared data.
    fn has_other_source(&self, etcd: &EtcdSnapshot) -> bool {
        // Release 0.5 has prepared data without this file.
        let Ok(bytes) = fs::read(self.folder.join(SOURCE)) else { return false };
        let Ok(source) = SpanSum::decode(&bytes[..]) else { return true };
        let current = etcd.sums.of(source.span);
        if etcd.first_summed <= source.span.from {
            return current != source;
        }
        // etcd has compacted since, so at most the keys can be compared.
        etcd.first_summed <= source.span.through && current.keys != source.keys
    }

    /// Returns false if etcd never had the last revision of the conversion, or had other changes in it. The sum of the keys
    /// would not show such other changes once their keys are overwritten, but the history would be wrong.
    fn is_part_of(&self, etcd: &EtcdSnapshot) -> io::Result<bool> {
        let revision = self.conversion.revision();
        if revision > etcd.newest_stored() {
            return Ok(false);
        }
        // etcd no longer has the changes to compare. The sum of the keys still checks the result.
        if revision <= etcd.oldest() {
            return Ok(true);
        }
        let mut is_equal = true;
        etcd.visit_changes(previous(revision), revision, &mut |change| {
            is_equal &= self.conversion.get(&change.key)? == change.record;
            Ok(())
        })?;
        Ok(is_equal)
    }

    /// Deletes the conversion, and begins with an empty one.
    fn discard(self, progress: &Progress) -> io::Result<Self> {
        progress
            .say("the prepared data does not belong to the present data of etcd, and is replaced");
        let Self { conversion, folder, node, .. } = self;
        drop(conversion);
        Conversion::remove(&folder)?;
        Self::open(&folder, &node, progress)
    }

    /// Brings the conversion to the revision `through`, which must not be before etcd's history.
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
        if prepared >= etcd.oldest() {
            progress.begin(prepared, changes, change_bytes);
            return self.repeat(etcd, through, progress);
        }

        // etcd lacks the revisions that follow the prepared one, so the conversion jumps to the start of the history.
        let mut first = etcd.as_of(etcd.oldest())?;
        let expected: KeySum = first.outlines().map(summand).collect();
        // A watch can start at this revision only if its changes get a step of their own. The copy of all other keys
        // then has the revision before it.
        let last_changes = first.last_changes(FIRST_REVISION_BYTES_MAX)?;
        let copy_revision = match last_changes {
            Some(_) => previous(first.newest()),
            None => first.newest(),
        };
        // This comes before the estimate, because it reduces `first` to the keys that must be copied.
        self.reconcile_prepared_keys(&mut first, copy_revision)?;
        let key_bytes: usize = first.outlines().map(|key| key.value_bytes).sum();
        progress.begin(prepared, first.keys() + changes, key_bytes as u64 + change_bytes);
        self.copy_keys(&first, copy_revision, progress)?;
        if let Some(changes) = last_changes {
            // A copy step drops the history, but the store keeps its changes for watches if they all belong to the next
            // revision. An empty copy step keeps nothing, so a revision without changes needs a history step.
            let step = if changes.is_empty() {
                history_step(first.newest())
            } else {
                copy_step(first.newest(), changes)
            };
            self.conversion.apply(&step)?;
        }
        // The final sum would miss a wrong value that a later revision overwrites. An empty store has the revision 1.
        self.has_wrong_values = prepared > Revision(1) && self.conversion.key_sum() != expected;
        // `first` has the names of all keys in memory.
        drop(first);
        self.repeat(etcd, through, progress)
    }

    /// Compares the keys that an earlier run has prepared with those in `first`, without reading a value. Deletes surplus
    /// keys from the conversion, and removes equal keys from `first`, so that they are not copied again.
    fn reconcile_prepared_keys(
        &mut self,
        first: &mut EtcdSnapshot,
        revision: Revision,
    ) -> io::Result<()> {
        // An empty step raises the revision first. The store could mistake a step with keys that does so for the
        // complete changes of that revision, and let a watch start there.
        self.conversion.apply(&copy_step(revision, Vec::new()))?;
        let mut after = None;
        loop {
            // The page has the keys without their values.
            let page = self.conversion.keys_after(after, true)?;
            let Some(last) = page.last() else { return Ok(()) };
            after = Some(last.key.clone());
            for item in page {
                let Some(wanted) = first.outline(item.key.as_bytes()) else {
                    // etcd has deleted the key, and a compaction has removed that delete from its history.
                    let delete = ImportedChange::new(item.key, revision, None);
                    self.conversion.apply(&copy_step(revision, vec![delete]))?;
                    continue;
                };
                if matches_outline(&item.record, wanted) {
                    first.skip(item.key.as_bytes());
                }
            }
        }
    }

    /// Copies the keys of `first`, the state at the start of etcd's history, that have not changed after `revision`.
    fn copy_keys(
        &mut self,
        first: &EtcdSnapshot,
        revision: Revision,
        progress: &Progress,
    ) -> io::Result<()> {
        let mut pending = copy_step(revision, Vec::new());
        for change in first.current() {
            let change = change?;
            progress.count(&change)?;
            // The caller applies the later changes in their own step.
            if change.revision <= revision {
                pending.changes.push(change);
            }
            if pending.changes.len() == STEP_CHANGES {
                self.apply_pending(&mut pending)?;
            }
        }
        self.apply_pending(&mut pending)
    }

    /// Repeats the revisions after that of the conversion, up to `through`.
    fn repeat(
        &mut self,
        etcd: &EtcdSnapshot,
        through: Revision,
        progress: &Progress,
    ) -> io::Result<()> {
        let mut pending = history_step(self.conversion.revision());
        etcd.visit_changes(self.conversion.revision(), through, &mut |change| {
            progress.count(&change)?;
            // A step has only whole revisions, because a later run continues after the last revision on the disk.
            let begins_revision = change.revision > pending.revision;
            if begins_revision && pending.changes.len() >= STEP_CHANGES {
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

/// Returns a step whose keys keep their own, older revisions. The history then begins at `revision`.
fn copy_step(revision: Revision, changes: Vec<ImportedChange>) -> Import {
    let mut step = Import::default();
    step.revision = revision;
    step.is_copy = true;
    step.changes = changes;
    step
}

/// Returns an empty step that continues the history up to `revision`.
fn history_step(revision: Revision) -> Import {
    let mut step = Import::default();
    step.revision = revision;
    step
}

fn previous(revision: Revision) -> Revision {
    Revision(revision.get() - 1)
}

/// Returns whether a record comes from the same write as a key of etcd, so that the values need no comparison.
fn matches_outline(record: &Record, wanted: KeyOutline<'_>) -> bool {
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
