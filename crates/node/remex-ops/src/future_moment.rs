//! Refuses moments that have not come yet. They would silently stand for the current state.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use remex_input::unix_time::UnixTime;
use remex_model::{Consistency, Error, ErrorCode, KeyRange, Moment, Revision};

use crate::Call;

/// The clock of a client may be this far ahead of the cluster.
const CLOCK_DIFFERENCE_MAX: Duration = Duration::from_secs(60);

/// Like [`Call::resolve`], but fails for a time in the future, and for a Unix time in place of a revision.
pub(crate) async fn resolve_past(
    call: &Call,
    range: &KeyRange,
    moment: Moment,
    consistency: Consistency,
) -> Result<Revision, Error> {
    let revision = call.resolve(range, moment, consistency).await?;
    let log_time = UNIX_EPOCH + Duration::from_millis(call.service().log_time().to_stored_ms());
    #[expect(clippy::disallowed_methods, reason = "users take times from both clocks")]
    let now = log_time.max(SystemTime::now());
    let refuse = |detail: String, hint: String, newest| {
        Err(Error::new(ErrorCode::FutureRevision, detail).hint(hint).at_revision(newest))
    };
    if let Moment::Revision(number) = moment
        && let Some(time) = UnixTime::recognize(number, now)
    {
        let newest = call.resolve(range, Moment::Time(Timestamp::MAX.into()), consistency).await?;
        if time.is_no_revision(newest.get()) {
            let detail = format!("{number} was read as a revision, but the newest one is {newest}");
            return refuse(detail, format!("for a Unix time, write {time}"), newest);
        }
    }
    if !matches!(moment, Moment::Time(time) if time > now + CLOCK_DIFFERENCE_MAX) {
        return Ok(revision);
    }
    let clock = Timestamp::try_from(now).unwrap_or(Timestamp::MAX);
    let detail = format!("{moment} is in the future: the clock of the cluster shows {clock:.0}");
    refuse(detail, "use an earlier time, or write now".to_owned(), revision)
}
