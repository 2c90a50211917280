//! [`Store`]: the writes of one importer to its mirror.

use bytes::Bytes;
use remex_etcd::Code;
use remex_etcd::proto::method::MIRROR;
use remex_etcd::proto::{
    Empty, KeyValue, MirrorClaim, MirrorReport, MirrorRequest, MirrorResponse, MirrorStep,
};
use remex_model::mirror::{MirrorWrite, StepKind};

use super::copy::KeyCopy;
use super::resume;
use crate::import::Error;
use crate::import::follower::{Destination, Follower};
use crate::import::link::Link;
use crate::import::source::ChangeStream;
use crate::import::steps::{Changes, explain_size, write_leases};

pub(super) struct Store {
    pub(super) link: Link,
    /// The URLs of etcd.
    pub(super) source: String,
    pub(super) is_read_only: bool,
    /// The last response.
    pub(super) state: MirrorResponse,
    /// Whether the keys were compared on the current connection to etcd.
    pub(super) is_checked: bool,
    /// A copy that the next attempt continues.
    pub(super) interrupted: Option<KeyCopy>,
    /// Whether the [backlog](super::backlog) seemed too large when its measurement failed.
    pub(super) interrupted_estimate: Option<bool>,
    /// The revision of the last copy of this importer.
    pub(super) copied_revision: i64,
    importer: u64,
    number: u64,
}

impl Store {
    pub(super) fn new(link: Link, mut source: String) -> Self {
        shorten(&mut source);
        Self {
            link,
            source,
            is_read_only: true,
            state: MirrorResponse::default(),
            is_checked: false,
            interrupted: None,
            interrupted_estimate: None,
            copied_revision: 0,
            importer: fastrand::u64(1..),
            number: 0,
        }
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

    /// Becomes the only importer. With a `start` other than 0, begins a first copy.
    pub(super) async fn claim(&mut self, start: i64) -> Result<(), Error> {
        let claim = MirrorClaim {
            source: self.source.clone(),
            is_read_only: self.is_read_only,
            start: start.cast_unsigned(),
        };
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

    /// Writes keys of the first copy, as they are at a revision.
    pub(super) async fn write_copy(
        &mut self,
        keys: &[KeyValue],
        revision: i64,
        last_kind: StepKind,
    ) -> Result<(), Error> {
        let mut step = Changes::default();
        for key in keys {
            if !step.has_space(std::slice::from_ref(key), self.link.step_bytes()) {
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
            if !step.has_space(revision, self.link.step_bytes()) {
                self.write_step(kind, &mut step, end).await?;
            }
            for change in revision {
                if !step.has_space(std::slice::from_ref(change), self.link.step_bytes()) {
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
        let Changes { encoded, largest_bytes, .. } = std::mem::take(changes);
        let step = MirrorStep {
            kind: kind as u64,
            revision,
            changes: encoded.into(),
            ..MirrorStep::default()
        };
        let result =
            self.write(MirrorRequest { step: Some(step), ..MirrorRequest::default() }).await;
        result.map_err(|error| explain_size(error, largest_bytes, self.state.request_bytes_max))
    }

    /// Makes one attempt. After a failure, only [`Store::read`] shows whether the write was applied.
    async fn write(&mut self, mut request: MirrorRequest) -> Result<(), Error> {
        self.number += 1;
        request.importer = self.importer;
        request.number = self.number;
        self.state = self.link.call_once(MIRROR, &request).await.map_err(Error::Target)?;
        self.link.request_bytes_max = self.state.request_bytes_max.try_into().unwrap_or(usize::MAX);
        // The response can describe a later write of another client.
        self.check_claim()
    }
}

impl Destination for Store {
    fn link(&mut self) -> &mut Link {
        &mut self.link
    }

    fn has_operator(&self) -> bool {
        !self.is_read_only
    }

    fn position(&self) -> i64 {
        self.state.position
    }

    fn is_complete(&self) -> bool {
        self.state.position == self.state.revision
    }

    fn has_history(&self) -> bool {
        true
    }

    async fn resume(follower: &mut Follower<'_, Self>) -> Result<ChangeStream, Error> {
        resume::resume(follower).await
    }

    async fn copy_again(
        follower: &mut Follower<'_, Self>,
        oldest: i64,
    ) -> Result<ChangeStream, Error> {
        resume::fill_gap(follower, oldest).await
    }

    async fn recover(&mut self, error: &Error) -> Result<bool, Error> {
        match error {
            Error::Source(_) => self.is_checked = false,
            Error::Target(status) if status.code() == Code::FailedPrecondition => {
                // A read that fails leaves the last state, in which this importer had the claim.
                self.read().await.ok();
                self.check_claim()?;
            }
            Error::Target(status) => {
                self.link.disconnect();
                return Ok(self.link.is_temporary(status));
            }
            _ => {}
        }
        Ok(false)
    }

    async fn repeat(&mut self, changes: &[KeyValue]) -> Result<(), Error> {
        let end = changes.last().map_or(self.state.position, |change| change.mod_revision);
        self.write_revisions(changes, end, StepKind::Revisions).await
    }

    async fn write_lease_step(&mut self, leases: Bytes) -> Result<(), Error> {
        let step = MirrorStep { leases, ..MirrorStep::default() };
        self.write(MirrorRequest { step: Some(step), ..MirrorRequest::default() }).await
    }

    async fn add_leases(&mut self, leases: &[(i64, i64)]) -> Result<(), Error> {
        write_leases(self, leases, Some(0)).await
    }

    async fn end_leases(&mut self, ids: &[i64]) -> Result<(), Error> {
        let leases = Vec::from_iter(ids.iter().map(|id| (*id, 0)));
        write_leases(self, &leases, None).await
    }

    async fn report(&mut self, mut report: MirrorReport) -> Result<(), Error> {
        shorten(&mut report.problem);
        self.write(MirrorRequest { report: Some(report), ..MirrorRequest::default() }).await
    }
}

fn shorten(text: &mut String) {
    text.truncate(text.floor_char_boundary(MirrorWrite::TEXT_BYTES_MAX));
}
