//! The trait [`Service`], through which every API reads and writes keys.
//!
//! It is the boundary between the APIs and the node, and neither knows the other. Each call gets a [`Context`] with the
//! caller, the deadline and the consistency. The implementation checks the permissions, so an API cannot forget them.
//!
//! Programs outside of Remex can implement the trait. Methods that were added after its first release therefore have a
//! default, which falls back to an older method or refuses the call.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use super::forecast::Forecast;
use crate::auth::Verb;
use crate::{
    ClusterSettings, Command, Context, Error, ErrorCode, ExtendedCommand, Get, GetResponse,
    HistoryPage, Key, KeyRange, LeasePage, Limits, List, ListResponse, LogTime, Outcome,
    ReadHistory, ReadLeases, RefusalCause, Revision, Scan, Scanner, Settings, Watch, Watcher,
};

/// The future of a call that can fail. It is boxed, so that [`Service`] and [`crate::Admin`] are usable as trait objects.
pub type ResultFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// The store as an API sees it. A node implements this trait, and so do fake stores in tests.
pub trait Service: fmt::Debug + Send + Sync + 'static {
    /// Reads one key.
    ///
    /// # Errors
    /// A missing key is not an error: the response has no record.
    fn get<'a>(&'a self, context: &'a Context<'a>, get: Get) -> ResultFuture<'a, GetResponse>;

    /// Reads one page of a range of keys.
    ///
    /// # Errors
    /// See [`ErrorCode`].
    fn list<'a>(&'a self, context: &'a Context<'a>, list: List) -> ResultFuture<'a, ListResponse>;

    /// Returns the parts of a range to which the caller has access, in ascending order. It grants nothing: each later call is
    /// still checked. The default returns the whole range.
    ///
    /// # Errors
    /// [`ErrorCode::Denied`] if the caller has access to no part.
    fn permitted<'a>(
        &'a self,
        _: &'a Context<'a>,
        _: Verb,
        range: KeyRange,
    ) -> ResultFuture<'a, Vec<KeyRange>> {
        Box::pin(async { Ok(vec![range]) })
    }

    /// Opens a scan, which reads a whole range page by page. The deadline applies only until the scan is open.
    ///
    /// # Errors
    /// See [`ErrorCode`]. The default refuses every scan.
    fn scan<'a>(&'a self, _: &'a Context<'a>, _: Scan) -> ResultFuture<'a, Box<dyn Scanner>> {
        Box::pin(async { Err(Error::new(ErrorCode::BadRequest, "this store has no scans")) })
    }

    /// Reads one page of the changes in a range of keys. The caller needs the permission to read the whole range.
    ///
    /// # Errors
    /// See [`ErrorCode`]. The end of the history is not an error. The default refuses every read.
    fn history<'a>(&'a self, _: &'a Context<'a>, _: ReadHistory) -> ResultFuture<'a, HistoryPage> {
        Box::pin(async { Err(no_history()) })
    }

    /// Returns the newest revision that was written at or before a time, in milliseconds since 1970. The caller needs the
    /// permission to read the range.
    ///
    /// # Errors
    /// [`ErrorCode::Compacted`] if the history of the range begins after this time. The default refuses every read.
    fn revision_at<'a>(
        &'a self,
        _: &'a Context<'a>,
        _range: KeyRange,
        _time_ms: u64,
    ) -> ResultFuture<'a, Revision> {
        Box::pin(async { Err(no_history()) })
    }

    /// Makes the earlier values of a key unreadable on all nodes. Its current value stays. Returns the oldest revision at
    /// which the key is still readable.
    ///
    /// # Errors
    /// See [`Service::write`]. The caller needs the permission `admin` for the key. The default refuses every key.
    fn forget<'a>(&'a self, _: &'a Context<'a>, _: Key) -> ResultFuture<'a, Revision> {
        Box::pin(async { Err(no_history()) })
    }

    /// Waits until the store can accept another write. An API calls this method before it reads a long request body, so
    /// that a rejected request uses little memory and processor time.
    ///
    /// # Errors
    /// [`ErrorCode::Overloaded`] if the store has too many requests for too long.
    fn wait_for_capacity<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, ()>;

    /// Records that an API has refused a valid request, so that operators see it in the metrics and in `remex doctor`.
    /// Only the user root is shown `detail`.
    fn record_refusal(&self, _cause: RefusalCause, _detail: &str) {}

    /// Reads a page of all leases, or one lease with its keys.
    ///
    /// # Errors
    /// A missing lease is not an error: the response has no leases.
    fn leases<'a>(
        &'a self,
        context: &'a Context<'a>,
        read: ReadLeases,
    ) -> ResultFuture<'a, LeasePage>;

    /// Executes a command. Works on every node.
    ///
    /// # Errors
    /// [`Error::effect`] shows whether the command may have been applied. A condition that does not hold
    /// is an [`Outcome`], not an error.
    fn write<'a>(&'a self, context: &'a Context<'a>, command: Command)
    -> ResultFuture<'a, Outcome>;

    /// Executes a command of any kind, including the newer ones that [`Command`] cannot express. The default passes the
    /// others to [`Service::write`].
    ///
    /// # Errors
    /// The default refuses a command that [`Command`] cannot express.
    fn write_extended<'a>(
        &'a self,
        context: &'a Context<'a>,
        command: ExtendedCommand,
    ) -> ResultFuture<'a, Outcome> {
        let Some(command) = command.to_released() else {
            let error =
                Error::new(ErrorCode::BadRequest, "this store does not support the command");
            return Box::pin(std::future::ready(Err(error)));
        };
        self.write(context, command)
    }

    /// Executes a dry run: makes the checks of [`Service::write_extended`] on the current state, except those of the disk
    /// space and the cluster version. It changes nothing, and ignores the idempotency key.
    ///
    /// # Errors
    /// The error that the write would have, and every error of a read. The default refuses every command.
    fn check_write<'a>(
        &'a self,
        _: &'a Context<'a>,
        _: ExtendedCommand,
    ) -> ResultFuture<'a, Forecast> {
        no_dry_runs()
    }

    /// Opens a watch. The deadline applies only until the watch is open.
    ///
    /// # Errors
    /// See [`Watcher::next`].
    fn watch<'a>(
        &'a self,
        context: &'a Context<'a>,
        watch: Watch,
    ) -> ResultFuture<'a, Box<dyn Watcher>>;

    /// Like [`Service::watch`], but as in etcd, the watch may start with the oldest readable revision. The changes of that
    /// revision have no previous records.
    #[doc(hidden)]
    fn watch_including_oldest<'a>(
        &'a self,
        context: &'a Context<'a>,
        watch: Watch,
    ) -> ResultFuture<'a, Box<dyn Watcher>> {
        self.watch(context, watch)
    }

    /// Returns the revision at which a client of etcd can read and watch again after [`ErrorCode::Compacted`] has ended a
    /// watch. etcd's API sends it as `compact_revision` in the response that cancels the watch.
    ///
    /// `first_stored` is the revision in that error: the first one whose changes a watch can get. The client cannot always
    /// use it, because it may not be written yet, be in a gap of revisions, or precede the compaction mark of etcd's API.
    ///
    /// # Errors
    /// Fails while the node replaces its state.
    #[doc(hidden)]
    fn compact_revision(&self, first_stored: Revision) -> Result<Revision, Error> {
        Ok(first_stored)
    }

    /// Checks that a client which has seen this revision can wait for later changes. Call it after a read. The default
    /// accepts every revision.
    ///
    /// # Errors
    /// [`ErrorCode::Compacted`] if a restore or a recovery has rolled the revision back.
    fn check_position(&self, _position: Revision) -> Result<(), Error> {
        Ok(())
    }

    /// Returns the stored values of the settings that are a [`Setting`](crate::Setting). That enum gets no further variants,
    /// so newer settings are only in `cluster_settings`.
    ///
    /// # Errors
    /// See [`ErrorCode`].
    fn settings<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Arc<Settings>>;

    /// Returns the stored values of all settings. The default has those of [`Service::settings`].
    ///
    /// # Errors
    /// See [`ErrorCode`].
    fn cluster_settings<'a>(
        &'a self,
        context: &'a Context<'a>,
    ) -> ResultFuture<'a, Arc<ClusterSettings>> {
        Box::pin(async move {
            let settings = self.settings(context).await?;
            Ok(Arc::new(settings.into()))
        })
    }

    /// Returns the limits of this node. An API uses them to bound the request body that it reads.
    fn limits(&self) -> Arc<Limits>;

    /// Returns whether this node leads, but may not have applied a write that a follower has acknowledged.
    #[doc(hidden)]
    fn may_lag_as_leader(&self) -> bool {
        false
    }

    /// Returns the time that a write would get now. The default is for a store that writes the times of its wall clock.
    fn log_time(&self) -> LogTime {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        LogTime::from_stored_ms(u64::try_from(now.as_millis()).unwrap_or(u64::MAX))
    }
}

pub(super) fn no_dry_runs<'a, T>() -> ResultFuture<'a, T> {
    Box::pin(async { Err(Error::new(ErrorCode::BadRequest, "this store has no dry runs")) })
}

fn no_history() -> Error {
    Error::new(ErrorCode::BadRequest, "this store does not offer its history")
}
