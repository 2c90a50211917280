//! [`Past`]: looks up the changes and the objects that can explain a change.
//!
//! It sees only the period of the log, and only keys that the caller may read. Whatever it cannot see is not found.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use remex_model::{
    Consistency, Error, ErrorCode, HistoryPosition, Key, KeyRange, List, PastChange, ReadHistory,
    ReadOptions, Revision,
};
use remex_ops::compute;
use serde_json::Value;

use crate::changes::reader::Reader;
use crate::changes::{LogEntry, undone};
use crate::{Object, ObjectId, Registry};

/// A search gives up after this many writes. A CronJob that runs every minute writes its status about 4,000 times a day.
const SEARCHED_WRITES_MAX: usize = 8192;
/// A search also gives up after values of this size.
const SEARCHED_BYTES_MAX: usize = 64 << 20;
/// The first read of a search has this many writes. Each further read is larger.
const READ_WRITES_MIN: usize = 4;
const READ_WRITES_MAX: usize = 1024;

/// Maximum number of objects with a similar name that are compared, and their size.
const LISTED_OBJECTS_MAX: usize = 96;
const LISTED_BYTES_MAX: usize = 2 << 20;

/// A change without its difference.
pub(super) type Found = Option<Arc<LogEntry>>;

/// The kind of change that a search returns.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Wanted {
    Any,
    /// The start of a deletion.
    Deletion,
    /// The start of the deletion of an object whose controller has this UID.
    DeletionUnder(Option<String>),
}

impl Wanted {
    fn matches(&self, entry: &LogEntry) -> bool {
        let facts = &entry.facts;
        match self {
            Self::Any => true,
            Self::Deletion => facts.begins_deletion,
            Self::DeletionUnder(uid) => {
                facts.begins_deletion && facts.controller.as_ref().is_some_and(|it| it.uid == *uid)
            }
        }
    }
}

/// The bounds of a range, what is wanted in it, and the oldest revision.
type Question = (Bytes, Option<Bytes>, Wanted, Revision);

pub(super) struct Past<'a> {
    reader: &'a Reader,
    /// The oldest revision of the log.
    pub(super) from: Revision,
    /// The results of searches by their newest revision. Each also holds for all revisions down to its change.
    answers: BTreeMap<Question, BTreeMap<Revision, Found>>,
    /// The results of [`Past::first_write`] by the start of their range.
    first_writes: BTreeMap<Bytes, Arc<LogEntry>>,
}

impl<'a> Past<'a> {
    pub(super) fn new(reader: &'a Reader, from: Revision) -> Self {
        Self { reader, from, answers: BTreeMap::new(), first_writes: BTreeMap::new() }
    }

    pub(super) fn registry(&self) -> &'a Registry {
        &self.reader.filter.selection.registry
    }

    pub(super) fn range_of(&self, id: &ObjectId) -> KeyRange {
        KeyRange::single(&self.registry().key(id))
    }

    /// Returns the keys of the objects whose names differ from this one only after the last hyphen. Controllers name the
    /// dependents of one owner in this way.
    pub(super) fn range_of_siblings(&self, id: &ObjectId) -> KeyRange {
        let length = id.name.rfind('-').map_or(0, |hyphen| hyphen + 1);
        let start = ObjectId { name: id.name[..length].to_owned(), ..id.clone() };
        KeyRange::prefix(self.registry().key(&start).bytes().clone())
    }

    /// Returns the last change of an object up to a revision.
    pub(super) async fn last_change(
        &mut self,
        id: &ObjectId,
        to: Revision,
    ) -> Result<Found, Error> {
        self.find(self.range_of(id), Wanted::Any, self.from, to).await
    }

    /// Returns the last wanted change in a range and a period.
    pub(super) async fn find(
        &mut self,
        range: KeyRange,
        wanted: Wanted,
        from: Revision,
        to: Revision,
    ) -> Result<Found, Error> {
        let question = (range.start.clone(), range.end.clone(), wanted.clone(), from);
        let answers = self.answers.entry(question).or_default();
        if let Some((_, known)) = answers.range(to..).next()
            && known.as_ref().is_none_or(|change| change.revision <= to)
        {
            return Ok(known.clone());
        }
        let found = search(self.reader, read_period(range, from, to), wanted).await?;
        answers.insert(to, found.clone());
        Ok(found)
    }

    /// Returns the oldest of the accepted writes in a range up to a revision. A range must always have the same `accepts`.
    pub(super) async fn first_write(
        &mut self,
        range: KeyRange,
        to: Revision,
        accepts: impl Fn(&PastChange) -> bool,
    ) -> Result<Found, Error> {
        if let Some(known) = self.first_writes.get(&range.start)
            && known.revision <= to
        {
            return Ok(Some(Arc::clone(known)));
        }
        let start = range.start.clone();
        let writes = self.list_writes(read_period(range, self.from, to)).await?;
        let Some(first) = writes.into_iter().rfind(accepts) else { return Ok(None) };
        let found = self.change_at(&first.key, first.revision).await?;
        self.first_writes.extend(found.clone().map(|change| (start, change)));
        Ok(found)
    }

    /// Returns the creation of an object within a period.
    pub(super) async fn next_creation(
        &mut self,
        id: &ObjectId,
        from: Revision,
        to: Revision,
    ) -> Result<Found, Error> {
        let to = to.min(self.reader.newest);
        match self.list_writes(read_period(self.range_of(id), from, to)).await?.pop() {
            Some(first) if is_creation(&first) => self.change_at(&first.key, first.revision).await,
            _ => Ok(None),
        }
    }

    pub(super) async fn change_at(
        &mut self,
        key: &Key,
        revision: Revision,
    ) -> Result<Found, Error> {
        self.find(KeyRange::single(key), Wanted::Any, revision, revision).await
    }

    /// Returns the newest writes without their values, newest first.
    async fn list_writes(&self, mut read: ReadHistory) -> Result<Vec<PastChange>, Error> {
        if !self.reader.may_read(&read.range) {
            return Ok(Vec::new());
        }
        read.keys_only = true;
        read.limit = SEARCHED_WRITES_MAX;
        Ok(self.reader.call.history(read, Consistency::Stale).await?.changes)
    }

    /// Reads the first objects of a range as they were at a revision. Only the results of `examine` stay in memory.
    pub(super) async fn list<T: Send + 'static>(
        &self,
        range: KeyRange,
        at: Revision,
        examine: impl Fn(Value) -> T + Send + 'static,
    ) -> Result<Vec<T>, Error> {
        if !self.reader.may_read(&range) {
            return Ok(Vec::new());
        }
        let options = ReadOptions { min_revision: None, at: Some(at) };
        let list = List { range, limit: LISTED_OBJECTS_MAX, options, ..List::default() };
        let items = match self.reader.call.list(list, Consistency::Stale).await {
            Ok(page) => page.items,
            Err(error) if error.code == ErrorCode::Compacted => return Ok(Vec::new()),
            Err(error) => return Err(error),
        };
        compute(move || {
            let mut objects = Vec::new();
            let mut bytes = 0;
            for item in items {
                bytes += item.record.value.bytes.len();
                if bytes > LISTED_BYTES_MAX {
                    break;
                }
                objects.extend(
                    Object::decode(&item.record.value.bytes).map(|it| examine(it.into_json())),
                );
            }
            objects
        })
        .await
    }

    /// Returns an object as it was at a revision.
    pub(super) async fn get(&self, id: &ObjectId, at: Revision) -> Result<Option<Value>, Error> {
        Ok(self.list(self.range_of(id), at, |object| object).await?.pop())
    }
}

pub(super) fn is_creation(write: &PastChange) -> bool {
    write.record.as_ref().is_some_and(|record| record.version == 1)
}

fn read_period(range: KeyRange, from: Revision, to: Revision) -> ReadHistory {
    let mut read = ReadHistory::default();
    read.range = range;
    read.from = Some(from);
    read.start = Some(HistoryPosition { revision: to, after: None });
    read
}

async fn search(reader: &Reader, mut read: ReadHistory, wanted: Wanted) -> Result<Found, Error> {
    if !reader.may_read(&read.range) {
        return Ok(None);
    }
    read.limit = READ_WRITES_MIN;
    let mut writes = 0;
    let mut bytes = 0;
    while read.start.is_some() && writes < SEARCHED_WRITES_MAX && bytes < SEARCHED_BYTES_MAX {
        let page = reader.call.history(read.clone(), Consistency::Stale).await?;
        // An empty page has cost work too.
        writes += read.limit;
        let records = page.changes.iter().filter_map(|change| change.record.as_ref());
        bytes += records.map(|record| record.value.bytes.len()).sum::<usize>();
        read.start = page.next;
        read.limit = READ_WRITES_MAX.min(read.limit * 4);
        if page.changes.is_empty() {
            continue;
        }
        let wanted = wanted.clone();
        let found = reader.compute(move |filter| {
            let mut entries = page.changes.into_iter().filter_map(|it| filter.describe_any(it));
            entries.find(|entry| wanted.matches(entry))
        });
        if let Some(mut entry) = found.await? {
            undone::correct_managers(reader, std::slice::from_mut(&mut entry)).await?;
            entry.change.difference = Default::default();
            return Ok(Some(Arc::new(entry)));
        }
    }
    Ok(None)
}
