//! [`FilteredScan`]: selects keys by their revisions and versions, and reads only the values of those that it returns.

use std::collections::BTreeMap;
use std::ops::Deref;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{Item, Order, Rank, Scan, ScanFilter, ScanPage};

use super::cursor::Cursor;
use super::list::PAGE_BYTES_MAX;
use crate::error::ReadError;
use crate::layers::lazy_record::LazyRecord;
use crate::state::State;

/// Number of keys that one step examines or returns.
const STEP_KEYS_MAX: usize = 16 * 1024;

/// Candidates with more memory are returned early, because only the caller has a budget for it.
const CANDIDATE_BYTES_MAX: usize = PAGE_BYTES_MAX;

type Candidate = (Bytes, LazyRecord);

pub(super) struct FilteredScan {
    filter: ScanFilter,
    keys_only: bool,
    /// Whether the scan needs more of a record than its mod revision.
    needs_head: bool,
    /// The best keys so far, by their rank and then by their position in the scan.
    candidates: BTreeMap<(u64, u64), Candidate>,
    candidate_bytes: usize,
    /// Whether all candidates are returned before the next key is examined.
    is_returning: bool,
    examined: u64,
    has_examined_all: bool,
}

impl FilteredScan {
    /// Returns `None` for a scan whose filter is absent or has no effect.
    pub(super) fn new(request: &Scan) -> Option<Self> {
        if request.limit != usize::MAX {
            return None;
        }
        let filter = request.filter.clone()?;
        let needs_head = filter.create_revisions != ScanFilter::default().create_revisions
            || matches!(filter.sort, Some((Rank::Version | Rank::CreateRevision, _)));
        Some(Self {
            filter,
            keys_only: request.keys_only,
            needs_head,
            candidates: BTreeMap::new(),
            candidate_bytes: 0,
            is_returning: false,
            examined: 0,
            has_examined_all: false,
        })
    }

    /// Fills the next page.
    pub(super) fn step<E: Engine, S: Deref<Target = State<E>>>(
        &mut self,
        cursor: &mut Cursor,
        state: &impl Fn() -> S,
        should_continue: &impl Fn() -> bool,
        mut page: ScanPage,
    ) -> Result<ScanPage, ReadError> {
        let mut bytes = 0;
        for _ in 0..STEP_KEYS_MAX {
            if let Some(candidate) = self.next_result() {
                let item = cursor.read_item(candidate, self.keys_only)?;
                bytes += size_of::<Item>() + item.key.bytes().len() + item.record.value.bytes.len();
                page.items.push(item);
            } else if self.has_examined_all {
                page.count = Some(self.examined);
                break;
            } else if let Some(candidate) = cursor.next(state, should_continue)? {
                let read_bytes = self.examine(candidate, &mut page)?;
                cursor.charge(read_bytes)?;
                bytes += read_bytes;
            } else {
                self.has_examined_all = true;
                self.is_returning = true;
            }
            if bytes > PAGE_BYTES_MAX {
                break;
            }
        }
        cursor.check_kept(state)?;
        Ok(page)
    }

    fn next_result(&mut self) -> Option<Candidate> {
        if !self.is_returning {
            return None;
        }
        let (_, candidate) = self.candidates.pop_first()?;
        self.candidate_bytes -= memory_bytes(&candidate);
        self.is_returning = !self.candidates.is_empty();
        if self.filter.sort.is_none() {
            // No later key can take its place in the result.
            self.filter.limit -= 1;
        }
        Some(candidate)
    }

    /// Keeps a key if it may be in the result. Returns the size of its value if the engine had to read it for the head.
    fn examine(&mut self, candidate: Candidate, page: &mut ScanPage) -> Result<usize, ReadError> {
        self.examined += 1;
        let (_, record) = &candidate;
        let mut number = record.mod_revision().get();
        if !self.filter.mod_revisions.contains(&number) {
            return Ok(0);
        }
        let mut read_bytes = 0;
        if self.needs_head {
            let head = record.head()?.record;
            read_bytes = head.value.bytes.len() - record.loaded_bytes();
            if !self.filter.create_revisions.contains(&head.create_revision.get()) {
                return Ok(read_bytes);
            }
            match self.filter.sort {
                Some((Rank::Version, _)) => number = head.version,
                Some((Rank::CreateRevision, _)) => number = head.create_revision.get(),
                Some((Rank::ModRevision, _)) | None => {}
            }
        }
        let rank = match self.filter.sort {
            Some((_, Order::Ascending)) => number,
            Some((_, Order::Descending)) => u64::MAX - number,
            None => 0,
        };
        self.keep(rank, candidate, page);
        Ok(read_bytes)
    }

    fn keep(&mut self, rank: u64, candidate: Candidate, page: &mut ScanPage) {
        self.candidate_bytes += memory_bytes(&candidate);
        self.candidates.insert((rank, self.examined), candidate);
        if self.candidates.len() > self.filter.limit
            && let Some((_, worst)) = self.candidates.pop_last()
        {
            self.candidate_bytes -= memory_bytes(&worst);
            page.beyond_limit += 1;
        }
        self.is_returning =
            self.filter.sort.is_none() || self.candidate_bytes > CANDIDATE_BYTES_MAX;
    }
}

fn memory_bytes((key, record): &Candidate) -> usize {
    size_of::<Candidate>() + key.len() + record.loaded_bytes()
}
