//! The methods of [`Call`] for the history.

use std::time::{Duration, Instant, UNIX_EPOCH};

use remex_model::{
    Consistency, Error, ErrorCode, HistoryPage, Key, KeyRange, Moment, ReadHistory, Revision,
};

use crate::deadline::now;
use crate::{Call, within};

/// Maximum time for a step that repeats reads to fill a page.
const STEP_MAX: Duration = Duration::from_millis(500);

impl Call {
    /// Returns the time after which a step that fills a page begins no further read. Enough time remains for the later steps.
    pub(crate) fn step_end(&self) -> Instant {
        let now = now();
        now + STEP_MAX.min(self.deadline().saturating_duration_since(now) / 4)
    }

    /// Reads a page of the history.
    ///
    /// # Errors
    /// See [`Service::history`](remex_model::Service::history).
    pub async fn history(
        &self,
        read: ReadHistory,
        consistency: Consistency,
    ) -> Result<HistoryPage, Error> {
        let context = self.context().with(consistency);
        within(context.deadline, self.service().history(&context, read), || self.late_read()).await
    }

    /// Returns the revision at which to read a range, so that it has its state of a moment.
    ///
    /// # Errors
    /// See [`Service::revision_at`](remex_model::Service::revision_at).
    pub async fn resolve(
        &self,
        range: &KeyRange,
        moment: Moment,
        consistency: Consistency,
    ) -> Result<Revision, Error> {
        let time = match moment {
            Moment::Revision(revision) => return Ok(Revision(revision)),
            Moment::Time(time) => time.duration_since(UNIX_EPOCH).unwrap_or_default(),
            Moment::Ago(age) => {
                Duration::from_millis(self.service().log_time().to_stored_ms()).saturating_sub(age)
            }
            _ => return Err(Error::new(ErrorCode::BadRequest, format!("unknown moment {moment}"))),
        };
        let time_ms = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let context = self.context().with(consistency);
        let read = self.service().revision_at(&context, range.clone(), time_ms);
        within(context.deadline, read, || self.late_read()).await
    }

    /// Erases the earlier values of a key.
    ///
    /// # Errors
    /// See [`Service::forget`](remex_model::Service::forget) and [`Call::check_writable`].
    pub async fn forget(&self, key: Key) -> Result<Revision, Error> {
        self.check_writable()?;
        let context = self.context();
        within(context.deadline, self.service().forget(&context, key), || self.late_write()).await
    }
}
