//! Runs the steps of a scan. Unless the whole scan is short, they run in the threads that read ranges.

use std::sync::Arc;

use remex_model::auth::{Need, Verb};
use remex_model::{Caller, Context, Error, ErrorCode, ResultFuture, Scan, ScanPage, Scanner};
use remex_state::RangeScan;
use tokio::sync::OwnedSemaphorePermit;

use crate::replica::handle::ReplicaHandle;
use crate::requests::handler::RequestHandler;
use crate::unpoisoned::read;

/// Maximum number of open scans. Each holds a page, and a copy of keys from the write buffers.
pub(crate) const SCANS_MAX: usize = 32;

struct OpenScan {
    replica: Arc<ReplicaHandle>,
    caller: Caller,
    /// Moves to the thread during a step. `None` after an error.
    open: Option<(RangeScan, Option<OwnedSemaphorePermit>)>,
}

impl RequestHandler {
    pub(crate) async fn open_scan(
        &self,
        context: &Context<'_>,
        scan: Scan,
    ) -> Result<Box<dyn Scanner>, Error> {
        self.check_open()?;
        self.admit(context, Need::Range(Verb::Read, &scan.range)).await?;
        self.catch_up_to(context, scan.at).await;
        let replica = self.wait_readable(context, None).await?;
        let late = || {
            Error::new(ErrorCode::Overloaded, "this node is busy with other reads of large ranges")
                .retry_after(1000)
        };
        // A check whether one key exists costs as little as a get, so it must not wait for large ranges.
        let is_like_get = scan.range.as_key().is_some() && scan.at.is_none();
        let permit = if is_like_get {
            None
        } else {
            let acquired =
                self.wait(context, Arc::clone(&self.scans).acquire_owned(), late).await?;
            Some(acquired.expect("the semaphore is never closed"))
        };
        let open = Some((RangeScan::new(scan), permit));
        Ok(Box::new(OpenScan { replica, caller: context.caller, open }))
    }
}

impl Scanner for OpenScan {
    fn next(&mut self) -> ResultFuture<'_, ScanPage> {
        Box::pin(async move {
            let failed = || Error::new(ErrorCode::Internal, "the scan continued after an error");
            let (mut scan, permit) = self.open.take().ok_or_else(failed)?;
            let read_short = || scan.read_short(|| read(&self.replica.state));
            let short_page = self.replica.short_reads.run(read_short).flatten();
            let (page, scan, permit) = match short_page {
                Some(page) => (self.replica.check_running(Ok(page))?, scan, permit),
                None => {
                    let step = self.replica.read_in_thread(move |replica| {
                        let is_running = || !replica.snapshot_server.is_closed();
                        Ok((scan.step(|| read(&replica.state), is_running)?, scan, permit))
                    });
                    step.await?
                }
            };
            // The rules must be at least as new as the data.
            let need = Need::Range(Verb::Read, scan.range());
            self.replica.clock.authorize(read(&self.replica.state).rules(), &self.caller, need)?;
            self.open = Some((scan, permit));
            Ok(page)
        })
    }
}
