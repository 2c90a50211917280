//! [`Reader`]: what the log and the diff need to read a selection.

use std::sync::Arc;

use remex_model::{
    Consistency, Error, ErrorCode, HistoryPage, HistoryPosition, Key, KeyRange, List, ReadHistory,
    Revision,
};
use remex_ops::{Call, compute};

use super::Request;
use super::filter::Filter;
use crate::View;
use crate::retention::Content;

pub(super) struct Reader {
    /// The node has all earlier writes, so further reads can be stale. Each has the full timeout, because the search among
    /// Nodes cannot continue on the next page: with one deadline, a busy node would never finish it.
    pub(super) call: Call,
    pub(super) filter: Arc<Filter>,
    /// The revision of the store.
    pub(super) newest: Revision,
    /// The ranges to read, in the order of their keys.
    pub(super) parts: Vec<(Content, KeyRange)>,
}

impl Reader {
    /// Fails for an object that does not exist and has no history, because its name is probably misspelled.
    pub(super) async fn open(call: &Call, request: &Request) -> Result<Self, Error> {
        let Request { shows_all, shows_secrets, consistency, .. } = *request;
        let follow_up = call.clone().with_follow_up(true);
        let selection = request.selector.resolve(&follow_up, consistency).await?;
        let range = selection.range();
        let probe = List { range: range.clone(), limit: 1, keys_only: true, ..List::default() };
        let newest = call.list(probe, consistency).await?.revision;
        let ranges = if selection.namespace.is_none() && selection.parts.is_empty() {
            vec![range.clone()]
        } else {
            selection.ranges(&follow_up, &[newest]).await?
        };
        let mut parts: Vec<_> = ranges.iter().flat_map(|it| selection.registry.split(it)).collect();
        if !shows_all && selection.parts.is_empty() {
            parts.retain(|(content, _)| *content != Content::Heartbeats);
        }
        let named = selection.object();
        let view = View { secrets: shows_secrets, status: shows_all, managed_fields: shows_all };
        let reader = Self {
            call: follow_up.restarted(),
            filter: Arc::new(Filter { selection, view }),
            newest,
            parts,
        };
        if let Some(id) = named
            && reader.read_last_change(range, newest).await?.changes.is_empty()
        {
            let place = id.namespace.as_ref().map(|it| format!(" in the namespace {it}"));
            let detail = format!(
                "{id} does not exist{}, and has no stored change",
                place.unwrap_or_default()
            );
            return Err(Error::new(ErrorCode::KeyNotFound, detail)
                .hint("check the name, the namespace and the etcd prefix of the API server"));
        }
        Ok(reader)
    }

    /// Returns the range on which to look up times. Unlike the whole selection, it does not end with the history of an
    /// expendable folder that is only a part of the selection.
    pub(super) fn first_key(&self) -> KeyRange {
        KeyRange::single(&Key::new(self.filter.selection.range().start))
    }

    /// Returns the note for a part whose history may end before that of the selection. `None` for other parts.
    pub(super) fn note_for_end(&self, content: Content) -> Option<&'static str> {
        let note = match content {
            Content::Lasting => return None,
            Content::Heartbeats => "earlier changes of leases and events are no longer stored",
            Content::Nodes => "earlier changes of Nodes are no longer stored",
        };
        self.filter.selection.parts.is_empty().then_some(note)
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
