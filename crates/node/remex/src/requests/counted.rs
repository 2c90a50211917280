//! Counts the requests of all APIs for the [`Traffic`](crate::shared::traffic::Traffic) of the node.

use futures_util::FutureExt;
use remex_command::{Action, Op};
use remex_model::{Context, Error, ResultFuture, SESSION_ID_MIN, Write};

use crate::requests::context::NodeContext;
use crate::shared::traffic::{Access, Request};

impl NodeContext {
    /// Counts a read of a key, or of a range that begins there.
    pub(super) fn count_read(&self, context: &Context<'_>, key: &[u8]) -> Request<'_> {
        match context.is_follow_up {
            true => self.measurements.traffic.follow_up(),
            false => self.measurements.traffic.begin(Access::Read, Some(key)),
        }
    }

    /// Like [`Self::count_read`], for a read that etcd would count as a range.
    pub(super) fn count_range(&self, context: &Context<'_>, key: &[u8]) -> Request<'_> {
        if !context.is_follow_up {
            self.measurements.operations.ranges.add();
        }
        self.count_read(context, key)
    }

    pub(super) fn count_op(&self, context: &Context<'_>, op: &Op) -> Request<'_> {
        let first =
            op.footprint().find(|it| it.changes_keys() || matches!(it.action, Action::Read(_)));
        let key = first.and_then(|touch| touch.keys.start()).map(|key| &key[..]);
        if op.as_read().is_some() {
            return self.count_read(context, key.unwrap_or_default());
        }
        match op.as_writes() {
            // A client opens a session by itself, and its user would not expect these writes.
            [
                Write::GrantLease { lease, .. }
                | Write::RenewLease { lease }
                | Write::RevokeLease { lease },
            ] if *lease >= SESSION_ID_MIN => self.measurements.traffic.follow_up(),
            _ => self.measurements.traffic.begin(Access::Write, key),
        }
    }
}

impl<'a> Request<'a> {
    /// Returns the work of the request, which also records its result.
    pub(super) fn run<T>(
        self,
        work: impl Future<Output = Result<T, Error>> + Send + 'a,
    ) -> ResultFuture<'a, T> {
        // An async block would store the future twice.
        Box::pin(work.inspect(move |result| self.end(result.is_err())))
    }
}
