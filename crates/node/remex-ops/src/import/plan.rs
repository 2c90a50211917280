//! [`Plan`]: the writes that make the store equal to a source.

use bytes::Bytes;
use remex_model::{Error, ErrorCode, Key, Revision};

use super::batch::{BODY_BYTES_MAX, BatchLimits, BatchReport, ImportCounts, too_large};
use super::entry::{Content, Entry, invalid, located, quoted};
use super::files::is_hidden;
use super::source::{ImportFormat, ImportOptions, Origin, Source};
use super::spool::{Cursor, Sorted, Spool};
use super::target::{Phase, Target};
use crate::Call;
use crate::compute::compute;
use crate::side_effects::SideEffects;

/// The errors that an entry or the size of a batch can cause.
const REFUSALS: [ErrorCode; 7] = [
    ErrorCode::RequestTooLarge,
    ErrorCode::ValueTooLarge,
    ErrorCode::KeyTooLong,
    ErrorCode::InvalidKey,
    ErrorCode::InvalidJson,
    ErrorCode::BadRequest,
    ErrorCode::Denied,
];

/// Number of keys in [`Plan::first_removed`].
const EXAMPLES_MAX: usize = 10;

/// Maximum number of warnings in a summary. Each batch has at most a few.
const WARNINGS_MAX: usize = 1000;

/// The result of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ImportSummary {
    /// What the import changes.
    pub counts: ImportCounts,
    /// Number of revisions that the import has written.
    pub writes: u64,
    /// The revision of the last write, or else of the comparison. 0 if the source has no keys.
    pub revision: Revision,
    /// What the user should know about the input.
    pub warnings: Vec<String>,
}

/// A source that has passed all checks.
#[derive(Debug)]
pub struct Plan {
    /// What a write of the plan changes.
    pub summary: ImportSummary,
    /// The first keys that the plan deletes.
    pub first_removed: Vec<Key>,
    /// The first and the last key that the plan changes.
    pub bounds: Option<(Key, Key)>,
    entries: Sorted,
    origin: Origin,
    limits: BatchLimits,
}

impl Plan {
    /// Has the target check all keys of a source, and compare them with its own.
    ///
    /// # Errors
    /// Fails if the target refuses a key, or if the source has a key twice. The message names the place in the input.
    pub async fn new<T: Target>(mut source: Source, target: &mut T) -> Result<Self, T::Error> {
        add_pruned(&mut source, Spool::default(), u64::MAX, target).await?;
        let Source { entries, origin, warnings, .. } = source;
        let mut summary = ImportSummary { warnings, ..ImportSummary::default() };
        let (mut differing, mut first_removed, mut bounds) = (Spool::default(), Vec::new(), None);
        // The first batch has one entry, and its report has the limits.
        let mut batches = Batches::new(&entries, &origin, Phase::Compare, BatchLimits::default())?;
        while let Some((batch, report)) = batches.send_next(target).await? {
            summary.counts.add(report.counts);
            summary.revision = report.revision;
            for warning in report.warnings {
                if summary.warnings.len() < WARNINGS_MAX && !summary.warnings.contains(&warning) {
                    summary.warnings.push(warning);
                }
            }
            for entry in report.differing.iter().filter_map(|position| batch.get(*position)) {
                differing.push(entry)?;
                bounds.get_or_insert_with(|| (entry.key.clone(), entry.key.clone())).1 =
                    entry.key.clone();
                if entry.content == Content::Delete && first_removed.len() < EXAMPLES_MAX {
                    first_removed.push(entry.key.clone());
                }
            }
        }
        let (entries, limits) = (differing.finish()?, batches.limits);
        Ok(Self { summary, first_removed, bounds, entries, origin, limits })
    }

    /// Writes the keys that differ. They are one revision if they fit into one atomic write.
    ///
    /// # Errors
    /// After an error of the target, some keys may be written.
    pub async fn write<T: Target>(self, target: &mut T) -> Result<ImportSummary, T::Error> {
        let mut summary = self.summary;
        let mut batches = Batches::new(&self.entries, &self.origin, Phase::Write, self.limits)?;
        loop {
            let report = match batches.send_next(target).await {
                Ok(Some((_, report))) => report,
                Ok(None) => return Ok(summary),
                Err(error) if batches.done > 0 => return Err(T::mark_partial(error)),
                Err(error) => return Err(error),
            };
            summary.writes += u64::from(report.is_applied);
            summary.revision = report.revision;
        }
    }
}

/// Returns the entries of one batch in the order of their keys, and the warnings about its lines. Needs no file.
///
/// # Errors
/// Fails like [`Source::read`], and if the lines and the pruned keys are more than one write can have.
pub async fn read_batch(
    call: &Call,
    lines: Bytes,
    mut options: ImportOptions,
) -> Result<(Vec<Entry>, Vec<String>), Error> {
    options.format = Some(ImportFormat::Ndjson);
    let keys_max = call.service().limits().batch_writes_max as u64;
    let reading = compute(move || {
        let check = &mut |keys| check_count(keys, keys_max);
        Source::collect("the request body", &mut &*lines, &options, Spool::in_memory(), check)
    });
    let mut source = reading.await??;
    if source.entries.len() == 0 {
        return Err(invalid("the request body has no keys").hint("send the lines of an export"));
    }
    add_pruned(&mut source, Spool::in_memory(), keys_max, &mut call.clone()).await?;
    let mut unique =
        Unique { cursor: source.entries.cursor()?, origin: &source.origin, previous: None };
    let entries = std::iter::from_fn(|| unique.next().transpose()).collect::<Result<_, _>>()?;
    Ok((entries, source.warnings))
}

fn check_count(keys: u64, keys_max: u64) -> Result<(), Error> {
    if keys <= keys_max {
        return Ok(());
    }
    Err(too_large(&format!(
        "the import has more keys than the cluster setting max-batch-ops allows, which is {keys_max}"
    )))
}

/// Adds a delete to the source for each key that it prunes.
async fn add_pruned<T: Target>(
    source: &mut Source,
    mut deletes: Spool,
    keys_max: u64,
    target: &mut T,
) -> Result<(), T::Error> {
    let Some(prefix) = source.pruned.clone() else { return Ok(()) };
    let (mut kept, kept_keys) = (source.entries.cursor()?, source.entries.len());
    let (is_directory, start) =
        (matches!(source.origin, Origin::Directory { .. }), prefix.as_bytes().len());
    let is_document = matches!(source.origin, Origin::Values { .. });
    let lacks_slash = source.lacks_slash;
    let mut effects = SideEffects::default();
    let mut visit = |key: Key| {
        if lacks_slash && key.as_bytes().get(start).is_some_and(|next| *next != b'/') {
            let [prefix, key] = [&prefix, &key].map(quoted);
            let detail =
                format!("the prefix {prefix} ends without a slash, so pruning would delete {key}");
            return Err(Error::new(ErrorCode::Conflict, detail)
                .hint("add the slash to the prefix; to delete such keys too, use: remex del KEY"));
        }
        // The directory may have a file for this key, which the import has skipped.
        let is_skipped = is_directory && is_hidden(key.as_bytes().get(start..).unwrap_or_default());
        // No document has a name for the key that marks a prefix as possibly empty.
        let is_marker = is_document && key.as_bytes().ends_with(b"/");
        if is_skipped || is_marker || kept.skip_to(&key)? {
            return Ok(());
        }
        effects.check_sibling(prefix.as_bytes(), &key);
        deletes.push(&Entry::delete(key))?;
        check_count(kept_keys + deletes.len(), keys_max)
    };
    target.visit_keys(&prefix, &mut visit).await?;
    source.warnings.extend(effects.warnings());
    source.entries.merge(deletes.finish()?);
    Ok(())
}

/// Reads sorted entries, and refuses a key that occurs twice.
struct Unique<'a> {
    cursor: Cursor,
    origin: &'a Origin,
    previous: Option<(Key, u64)>,
}

impl Unique<'_> {
    fn next(&mut self) -> Result<Option<Entry>, Error> {
        let Some(entry) = self.cursor.next()? else { return Ok(None) };
        let previous = self.previous.replace((entry.key.clone(), entry.number));
        if let Some((_, number)) = previous.filter(|(key, _)| *key == entry.key)
            && let Origin::Stream { unit, .. } = self.origin
        {
            let error = invalid(format!("the key is also in {unit} {number}"));
            return Err(located(error.hint("remove one of the two"), self.origin.place(&entry)));
        }
        Ok(Some(entry))
    }
}

/// Sends sorted entries in batches.
struct Batches<'a> {
    entries: Unique<'a>,
    /// The entry that did not fit into the previous batch.
    next: Option<Entry>,
    /// The parts of a refused batch, with the first part at the end.
    parts: Vec<Vec<Entry>>,
    phase: Phase,
    limits: BatchLimits,
    done: u64,
    total: u64,
}

impl<'a> Batches<'a> {
    fn new(
        sorted: &Sorted,
        origin: &'a Origin,
        phase: Phase,
        limits: BatchLimits,
    ) -> Result<Self, Error> {
        let mut entries = Unique { cursor: sorted.cursor()?, origin, previous: None };
        let (next, total) = (entries.next()?, sorted.len());
        Ok(Self { entries, next, parts: Vec::new(), phase, limits, done: 0, total })
    }

    /// Halves a refused batch until its parts are small enough, or until one entry remains, which the error then names.
    async fn send_next<T: Target>(
        &mut self,
        target: &mut T,
    ) -> Result<Option<(Vec<Entry>, BatchReport)>, T::Error> {
        loop {
            target.progress(self.phase, self.done, self.total);
            let mut batch = self.parts.pop().map_or_else(|| self.fill(), Ok)?;
            if batch.is_empty() {
                return Ok(None);
            }
            let error = match target.send(&batch, self.phase).await {
                Ok(report) => {
                    self.done += batch.len() as u64;
                    self.limits = report.limits;
                    return Ok(Some((batch, report)));
                }
                Err(error) => error,
            };
            if !REFUSALS.iter().any(|code| code.as_str() == T::code(&error)) {
                return Err(error);
            }
            if let [entry] = &batch[..] {
                return Err(T::locate(error, &self.entries.origin.place(entry)));
            }
            let second = batch.split_off(batch.len() / 2);
            self.parts.extend([second, batch]);
        }
    }

    fn fill(&mut self) -> Result<Vec<Entry>, Error> {
        let (mut batch, mut bytes, mut encoded_bytes) = (Vec::new(), 0, 0);
        while let Some(entry) = self.next.take() {
            bytes += entry.data_bytes();
            encoded_bytes += entry.encoded_bytes_max();
            let fits = batch.len() < self.limits.keys
                && bytes <= self.limits.bytes
                && encoded_bytes <= BODY_BYTES_MAX;
            if !fits && !batch.is_empty() {
                self.next = Some(entry);
                break;
            }
            batch.push(entry);
            self.next = self.entries.next()?;
        }
        Ok(batch)
    }
}
