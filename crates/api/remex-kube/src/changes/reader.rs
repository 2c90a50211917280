//! [`Reader`]: what the log and the diff need to read a selection.

use std::sync::Arc;

use remex_model::auth::Verb;
use remex_model::{
    Consistency, Error, ErrorCode, HistoryPage, HistoryPosition, KeyRange, List, ReadHistory,
    Revision,
};
use remex_ops::{Call, compute};

use super::Request;
use super::filter::Filter;
use crate::retention::{Content, Coverage, LongestHistory};
use crate::{ObjectId, Part, View};

pub(super) struct Reader {
    /// The node has all earlier writes, so further reads can be stale. Each has the full timeout, because the search among
    /// Nodes cannot continue on the next page: with one deadline, a busy node would never finish it.
    pub(super) call: Call,
    pub(super) filter: Arc<Filter>,
    /// The revision of the store.
    pub(super) newest: Revision,
    /// The ranges to read, in the order of their keys.
    pub(super) parts: Vec<(Content, KeyRange)>,
    /// The caller already has the changes before this revision.
    pub(super) first_unknown: Revision,
    pub(super) longest: LongestHistory,
    /// The parts of the registry that the caller may read.
    permitted: Vec<KeyRange>,
}

impl Reader {
    /// Fails for a namespace or an object that does not exist and has no history, because its name is probably misspelled.
    pub(super) async fn open(call: &Call, request: &Request) -> Result<Self, Error> {
        let Request { shows_all, shows_secrets, consistency, .. } = *request;
        let follow_up = call.clone().with_follow_up(true);
        let selection = request.selector.resolve(&follow_up, consistency).await?;
        let range = selection.lasting_range();
        let probe = List { range: range.clone(), limit: 1, keys_only: true, ..List::default() };
        let newest = call.list(probe, consistency).await?.revision;
        Box::pin(selection.check_namespace(&follow_up)).await?;
        let ranges = if selection.namespace.is_none() && selection.parts.is_empty() {
            vec![range]
        } else {
            selection.ranges(&follow_up, &[newest]).await?
        };
        let mut parts: Vec<_> = ranges.iter().flat_map(|it| selection.registry.split(it)).collect();
        if !shows_all && selection.parts.is_empty() {
            parts.retain(|(content, _)| *content != Content::Heartbeats);
        }
        let all = selection.registry.range();
        let permitted = follow_up.permitted(Verb::Read, all, Consistency::Stale).await?;
        let view = View { secrets: shows_secrets, status: shows_all, managed_fields: shows_all };
        let known = request.rows.after.unwrap_or_default();
        let reader = Self {
            longest: selection.longest_history(&follow_up).await?,
            call: follow_up.restarted(),
            filter: Arc::new(Filter { selection, view }),
            newest,
            parts,
            first_unknown: Revision(known.get().saturating_add(1)),
            permitted,
        };
        for id in reader.filter.selection.parts.iter().filter_map(Part::object) {
            reader.check_known(&id).await?;
        }
        Ok(reader)
    }

    async fn check_known(&self, id: &ObjectId) -> Result<(), Error> {
        let key = KeyRange::single(&self.filter.selection.registry.key(id));
        if !self.read_last_change(key, self.newest).await?.changes.is_empty() {
            return Ok(());
        }
        let place = id.namespace.as_ref().map(|it| format!(" in the namespace {it}"));
        let detail =
            format!("{id} does not exist{}, and has no stored change", place.unwrap_or_default());
        Err(Error::new(ErrorCode::KeyNotFound, detail)
            .hint("check the name, the namespace and the etcd prefix of the API server"))
    }

    /// Returns whether the caller may read keys that it has not asked for.
    pub(super) fn may_read(&self, range: &KeyRange) -> bool {
        self.permitted.iter().any(|part| part.intersection(range) == *range)
    }

    /// Divides the parts by whether their history has both revisions.
    pub(super) async fn cover(&self, from: Revision, to: Revision) -> Result<Coverage, Error> {
        let ranges = self.parts.iter().map(|(_, range)| range.clone()).collect();
        Box::pin(self.filter.selection.cover(&self.call, ranges, &[from, to])).await
    }

    pub(super) async fn read_last_change(
        &self,
        key: KeyRange,
        revision: Revision,
    ) -> Result<HistoryPage, Error> {
        let mut read = ReadHistory::default();
        (read.range, read.start) = (key, Some(HistoryPosition { revision, after: None }));
        self.call.history(read, Consistency::Stale).await
    }

    /// Uses the filter on a thread that may block.
    pub(super) async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Filter) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let filter = Arc::clone(&self.filter);
        compute(move || work(&filter)).await
    }
}
