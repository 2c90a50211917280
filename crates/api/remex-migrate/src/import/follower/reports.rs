//! [`Reports`]: what a follower shows to its destination and to the operator.

use std::pin::pin;
use std::time::Duration;

use remex_etcd::Status;
use remex_etcd::client::Traffic;
use remex_etcd::proto::MirrorReport;
use tokio::time::{Instant, sleep_until};

use super::Destination;
use crate::import::link::{Link, until_silence};
use crate::import::{Error, Progress};

/// The follower writes at least once in this time, so that the cluster notices its death.
pub(in crate::import) const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// A longer silence of etcd is reported as a problem, although the request may still succeed.
const RESPONSE_TIME: Duration = Duration::from_secs(3);

pub(in crate::import) struct Reports<'a> {
    pub(in crate::import) progress: &'a dyn Fn(Progress),
    pub(in crate::import) next: MirrorReport,
    sent_at: Instant,
    traffic: Traffic,
    /// The addresses of etcd, whose lookup can be the reason for a late response.
    addresses: Vec<String>,
}

impl<'a> Reports<'a> {
    pub(super) fn new(source: &Link, progress: &'a dyn Fn(Progress)) -> Self {
        Self {
            progress,
            next: MirrorReport::default(),
            sent_at: Instant::now(),
            traffic: source.traffic.clone(),
            addresses: source.addresses(),
        }
    }

    /// Sends [`Reports::next`]. The destination has everything that etcd had at the time `synced`.
    pub(super) async fn send(
        &mut self,
        destination: &mut impl Destination,
        synced: Option<Instant>,
    ) -> Result<(), Error> {
        let mut report = self.next.clone();
        if let Some(synced) = synced {
            report.is_synced = true;
            report.synced_age_ms = synced.elapsed().as_millis().try_into().unwrap_or(u64::MAX);
        }
        let result = Box::pin(destination.report(report)).await;
        // On a slow disk, the next report would otherwise be due at once.
        self.sent_at = Instant::now();
        result
    }

    /// Reports that etcd responds again.
    pub(in crate::import) async fn clear_problem(
        &mut self,
        destination: &mut impl Destination,
    ) -> Result<(), Error> {
        self.next.problem.clear();
        self.send(destination, None).await
    }

    /// Shows a problem unless it is the last one, and keeps it for the next reports.
    pub(super) fn set_problem(&mut self, problem: String) {
        if problem != self.next.problem {
            (self.progress)(Progress::Waiting(problem.clone()));
        }
        self.next.problem = problem;
    }

    /// Reports at intervals until a future is ready.
    pub(super) async fn send_during<T>(
        &mut self,
        destination: &mut impl Destination,
        future: impl Future<Output = T>,
    ) -> Result<T, Error> {
        let mut future = pin!(future);
        loop {
            if self.sent_at.elapsed() >= REPORT_INTERVAL {
                self.send(destination, None).await?;
            }
            tokio::select! {
                biased;
                output = &mut future => return Ok(output),
                () = sleep_until(self.sent_at + REPORT_INTERVAL) => {}
            }
        }
    }

    /// Waits for a request to etcd.
    pub(super) async fn wait<T>(
        &mut self,
        destination: &mut impl Destination,
        request: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Error> {
        let mut request = pin!(request);
        let traffic = self.traffic.clone();
        let early = until_silence(&traffic, RESPONSE_TIME, &mut request);
        if let Some(response) = self.send_during(destination, early).await? {
            return response.map_err(Error::Source);
        }
        let is_new = self.next.problem.is_empty();
        if is_new {
            let lookup = self.addresses.iter().find_map(|it| remex_tls::dns::find_problem(it));
            self.set_problem(
                lookup.map_or("etcd does not respond".to_owned(), |it| it.to_string()),
            );
        }
        let response = self.send_during(destination, request).await?.map_err(Error::Source)?;
        if is_new {
            self.next.problem.clear();
        }
        Ok(response)
    }
}
