//! [`Store`]: the writes of one importer to its mirror, and its reports.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use remex_etcd::Status;
use remex_etcd::proto::method::{MIRROR, MIRROR_KEYS};
use remex_etcd::proto::{
    Empty, KeyValue, MirrorClaim, MirrorKeysRequest, MirrorKeysResponse, MirrorReport,
    MirrorRequest, MirrorResponse, MirrorStep,
};
use remex_model::mirror::{MirrorWrite, StepKind};
use tokio::time::{Instant, sleep_until};

use crate::import::link::Link;
use crate::import::target::{Changes, STEP_BYTES, encode_lease_steps};
use crate::import::{Error, Progress};

/// The importer writes at least once in this time, so that the cluster notices its death.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// A request to etcd that takes longer is reported as a problem, although it may still succeed.
const RESPONSE_TIME: Duration = Duration::from_secs(3);

pub(super) struct Store<'a> {
    pub(super) link: Link,
    pub(super) progress: &'a dyn Fn(Progress),
    /// The last response.
    pub(super) state: MirrorResponse,
    /// The next report.
    pub(super) report: MirrorReport,
    /// The ids of the leases in the store.
    pub(super) leases: BTreeSet<i64>,
    /// The addresses of etcd, whose lookup can be the reason for a late response.
    pub(super) source_addresses: Vec<String>,
    importer: u64,
    number: u64,
    reported: Instant,
}

impl<'a> Store<'a> {
    pub(super) fn new(link: Link, progress: &'a dyn Fn(Progress)) -> Self {
        Self {
            link,
            progress,
            state: MirrorResponse::default(),
            report: MirrorReport::default(),
            leases: BTreeSet::new(),
            source_addresses: Vec::new(),
            importer: fastrand::u64(1..),
            number: 0,
            reported: Instant::now(),
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.state.position == self.state.revision
    }

    /// Updates [`Store::state`].
    pub(super) async fn read(&mut self) -> Result<(), Error> {
        let request = MirrorRequest::default();
        self.state = self.link.call(MIRROR, &request).await.map_err(Error::Target)?;
        Ok(())
    }

    /// Fails if this importer has lost the mirror.
    pub(super) fn check_claim(&self) -> Result<(), Error> {
        if !self.state.is_active {
            return Err(Error::Ended { revision: self.state.revision });
        }
        if self.state.importer != self.importer {
            return Err(Error::OtherImporter);
        }
        Ok(())
    }

    pub(super) async fn claim(&mut self, mut claim: MirrorClaim) -> Result<(), Error> {
        shorten(&mut claim.source);
        self.write(MirrorRequest { claim: Some(claim), ..MirrorRequest::default() }).await
    }

    pub(super) async fn end(&mut self) -> Result<(), Error> {
        self.number += 1;
        let importer = self.importer;
        let number = self.number;
        let request = MirrorRequest { importer, number, end: Some(Empty {}), ..Default::default() };
        self.state = self.link.call(MIRROR, &request).await.map_err(Error::Target)?;
        Ok(())
    }

    /// Sends [`Store::report`]. The store has everything that etcd had at the time `synced`.
    pub(super) async fn send_report(&mut self, synced: Option<Instant>) -> Result<(), Error> {
        let mut report = self.report.clone();
        shorten(&mut report.problem);
        if let Some(synced) = synced {
            report.is_synced = true;
            report.synced_age_ms = synced.elapsed().as_millis().try_into().unwrap_or(u64::MAX);
        }
        self.reported = Instant::now();
        self.write(MirrorRequest { report: Some(report), ..MirrorRequest::default() }).await
    }

    /// Reports at intervals until a future is ready.
    pub(super) async fn report_during<T>(
        &mut self,
        future: impl Future<Output = T>,
    ) -> Result<T, Error> {
        let mut future = pin!(future);
        loop {
            if self.reported.elapsed() >= REPORT_INTERVAL {
                self.send_report(None).await?;
            }
            tokio::select! {
                biased;
                output = &mut future => return Ok(output),
                () = sleep_until(self.reported + REPORT_INTERVAL) => {}
            }
        }
    }

    /// Waits for a request to etcd.
    pub(super) async fn wait<T>(
        &mut self,
        request: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Error> {
        let mut request = pin!(request);
        let early = self.report_during(tokio::time::timeout(RESPONSE_TIME, &mut request)).await?;
        if let Ok(response) = early {
            return response.map_err(Error::Source);
        }
        let is_new = self.report.problem.is_empty();
        if is_new {
            let lookup =
                self.source_addresses.iter().find_map(|it| remex_tls::dns::find_problem(it));
            self.set_problem(
                lookup.map_or("etcd does not respond".to_owned(), |it| it.to_string()),
            );
        }
        let response = self.report_during(request).await?.map_err(Error::Source)?;
        if is_new {
            self.report.problem.clear();
        }
        Ok(response)
    }

    /// Shows a problem unless it is the last one, and keeps it for the next reports.
    pub(super) fn set_problem(&mut self, problem: String) {
        if problem != self.report.problem {
            (self.progress)(Progress::Waiting(problem.clone()));
        }
        self.report.problem = problem;
    }

    pub(super) async fn read_page(&mut self, after: Bytes) -> Result<MirrorKeysResponse, Error> {
        let request = MirrorKeysRequest { after };
        self.link.call_once(MIRROR_KEYS, &request).await.map_err(Error::Target)
    }

    /// Adds leases, each with its time to live in seconds.
    pub(super) async fn add_leases(&mut self, leases: &[(i64, i64)]) -> Result<(), Error> {
        self.write_leases(leases, Some(0)).await?;
        self.leases.extend(leases.iter().map(|(id, _)| id));
        Ok(())
    }

    pub(super) async fn end_leases(&mut self, ids: &BTreeSet<i64>) -> Result<(), Error> {
        self.leases.retain(|id| !ids.contains(id));
        let leases: Vec<_> = ids.iter().map(|id| (*id, 0)).collect();
        self.write_leases(&leases, None).await
    }

    async fn write_leases(
        &mut self,
        leases: &[(i64, i64)],
        hold_s: Option<i64>,
    ) -> Result<(), Error> {
        for leases in encode_lease_steps(leases, hold_s, self.step_bytes()) {
            let step = MirrorStep { leases, ..MirrorStep::default() };
            self.write(MirrorRequest { step: Some(step), ..MirrorRequest::default() }).await?;
        }
        Ok(())
    }

    /// Writes keys of the first copy, as they are at a revision.
    pub(super) async fn write_copy(
        &mut self,
        keys: &[KeyValue],
        revision: i64,
        last_kind: StepKind,
    ) -> Result<(), Error> {
        let mut step = Changes::default();
        for key in keys {
            if !step.has_space(std::slice::from_ref(key), self.step_bytes()) {
                self.write_step(StepKind::Copy, &mut step, revision).await?;
            }
            step.push(key);
        }
        self.write_step(last_kind, &mut step, revision).await
    }

    /// Writes whole revisions up to `end`. Only the last step has the kind `last_kind`.
    pub(super) async fn write_revisions(
        &mut self,
        changes: &[KeyValue],
        end: i64,
        last_kind: StepKind,
    ) -> Result<(), Error> {
        let kind = if last_kind == StepKind::LastGap { StepKind::Gap } else { last_kind };
        let mut step = Changes::default();
        for revision in changes.chunk_by(|a, b| a.mod_revision == b.mod_revision) {
            if !step.has_space(revision, self.step_bytes()) {
                self.write_step(kind, &mut step, end).await?;
            }
            for change in revision {
                if !step.has_space(std::slice::from_ref(change), self.step_bytes()) {
                    self.write_step(StepKind::Part, &mut step, change.mod_revision).await?;
                }
                step.push(change);
            }
        }
        self.write_step(last_kind, &mut step, end).await
    }

    async fn write_step(
        &mut self,
        kind: StepKind,
        changes: &mut Changes,
        revision: i64,
    ) -> Result<(), Error> {
        let changes = std::mem::take(changes).encoded.into();
        let step = MirrorStep { kind: kind as u64, revision, changes, ..MirrorStep::default() };
        self.write(MirrorRequest { step: Some(step), ..MirrorRequest::default() }).await
    }

    /// Makes one attempt. After a failure, only [`Store::read`] shows whether the write was applied.
    async fn write(&mut self, mut request: MirrorRequest) -> Result<(), Error> {
        self.number += 1;
        request.importer = self.importer;
        request.number = self.number;
        self.state = self.link.call_once(MIRROR, &request).await.map_err(Error::Target)?;
        // The response can describe a later write of another client.
        self.check_claim()
    }

    fn step_bytes(&self) -> usize {
        STEP_BYTES.min(self.state.request_bytes_max.try_into().unwrap_or(usize::MAX))
    }
}

fn shorten(text: &mut String) {
    text.truncate(text.floor_char_boundary(MirrorWrite::TEXT_BYTES_MAX));
}
