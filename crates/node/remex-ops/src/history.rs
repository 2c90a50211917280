//! The history of a key or a range, and reads of the past.
//!
//! The service bounds the work for a page, so its pages can be short or empty. [`read`] joins them for as long as a request
//! may take. Where the history has ended, [`advise`] names the command that keeps more of it.

use std::time::Duration;

use remex_model::{
    Consistency, Error, ErrorCode, HistoryEnd, HistoryPage, HistoryPosition, KeyRange, LogTime,
    Moment, PastChange, ReadHistory, Revision, SettingId,
};

use crate::Call;
use crate::deadline::now;

/// A page that has reached this size is not extended.
const FILL_BYTES_MAX: usize = 1024 * 1024;

/// Returns the read of the first page. Its limit is still to be set. A revision in `from` or `to` is included, and a time
/// includes the changes after or up to this time.
///
/// # Errors
/// [`ErrorCode::BadRequest`] if `from` is later than `to`, and see [`resolve`]. `from` may be before the stored history.
pub async fn begin(
    call: &Call,
    range: KeyRange,
    (from, to): (Option<Moment>, Option<Moment>),
    consistency: Consistency,
) -> Result<ReadHistory, Error> {
    let (mut read, mut first) = (ReadHistory::default(), None);
    if let Some(from) = from {
        match resolve(call, &range, from, consistency).await {
            Ok(revision) => {
                let is_included = matches!(from, Moment::Revision(_));
                read.from = Some(if is_included { revision } else { revision.next() });
                first = Some(revision);
            }
            Err(error) if error.code == ErrorCode::Compacted => read.from = error.revision,
            Err(error) => return Err(error),
        }
    }
    if let Some(to) = to {
        let revision = resolve_end(call, &range, to, consistency).await?;
        if let Some(first) = first.filter(|first| *first > revision) {
            let detail = format!("from (revision {first}) is later than to (revision {revision})");
            return Err(Error::new(ErrorCode::BadRequest, detail).hint("swap from and to"));
        }
        read.start = Some(HistoryPosition { revision, after: None });
    }
    read.range = range;
    Ok(read)
}

/// Reads a page of changes, newest first. It is short only if its values are large, or if the search takes long.
///
/// # Errors
/// See [`Service::history`](remex_model::Service::history).
pub async fn read(
    call: &Call,
    mut read: ReadHistory,
    consistency: Consistency,
) -> Result<HistoryPage, Error> {
    let mut page = call.history(read.clone(), consistency).await?;
    let (call, limit) = (call.clone().with_follow_up(true), read.limit.max(1));
    let (end, mut bytes) = (call.step_end(), memory_bytes(&page.changes));
    while page.next.is_some() && page.changes.len() < limit && bytes < FILL_BYTES_MAX && now() < end
    {
        (read.start, read.limit) = (page.next.take(), limit - page.changes.len());
        let mut more = call.history(read.clone(), Consistency::Stale).await?;
        bytes += memory_bytes(&more.changes);
        page.changes.append(&mut more.changes);
        (page.next, page.end) = (more.next, more.end);
    }
    Ok(page)
}

fn memory_bytes(changes: &[PastChange]) -> usize {
    let bytes = |change: &PastChange| {
        let values = change.record.iter().chain(&change.previous).map(|it| it.value.bytes.len());
        let message_bytes = change.message.as_ref().map_or(0, |message| message.as_str().len());
        size_of::<PastChange>() + message_bytes + change.key.bytes().len() + values.sum::<usize>()
    };
    changes.iter().map(bytes).sum()
}

/// Like [`Call::resolve`], but does not count for a quota, because a read follows.
///
/// # Errors
/// [`ErrorCode::FutureRevision`] for a time in the future or a Unix time in place of a revision, and see [`Call::resolve`].
pub async fn resolve(
    call: &Call,
    range: &KeyRange,
    moment: Moment,
    consistency: Consistency,
) -> Result<Revision, Error> {
    crate::future_moment::resolve_past(
        &call.clone().with_follow_up(true),
        range,
        moment,
        consistency,
    )
    .await
}

/// Like [`resolve`], for the end of a period, which may be in the future.
pub(crate) async fn resolve_end(
    call: &Call,
    range: &KeyRange,
    moment: Moment,
    consistency: Consistency,
) -> Result<Revision, Error> {
    match moment {
        Moment::Time(_) => {
            call.clone().with_follow_up(true).resolve(range, moment, consistency).await
        }
        _ => resolve(call, range, moment, consistency).await,
    }
}

/// The end of a history in words.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Advice {
    /// Where the history ends, and why.
    pub detail: String,
    /// The command that keeps more history. `None` if no setting has ended the history.
    pub hint: Option<String>,
    /// The words of `detail` after "because of". `None` if no setting has ended the history.
    pub cause: Option<String>,
    /// The command of `hint` alone.
    pub fix: Option<String>,
}

impl Advice {
    fn with_cause(start: &str, cause: String, fix: Option<String>) -> Self {
        Self {
            detail: format!("{start}, because of {cause}"),
            hint: fix.as_ref().map(|fix| format!("to keep more from now on: {fix}")),
            cause: Some(cause),
            fix,
        }
    }
}

/// Describes the end of a history. The hint doubles the setting that has ended it.
pub async fn advise(call: &Call, end: &HistoryEnd) -> Advice {
    let start = format!("the history goes back to revision {}", end.revision);
    let setting = end.setting.and_then(|name| SettingId::from_name(name).ok());
    let Some(setting) = setting.filter(|_| !end.is_forgotten) else {
        let erased = format!("an admin has erased values from before revision {}", end.revision);
        let detail = if end.is_forgotten { erased } else { start };
        return Advice { detail, hint: None, cause: None, fix: None };
    };
    let prefix = end.prefix.as_ref().map(|prefix| prefix.bytes().clone()).unwrap_or_default();
    let context = call.context().with(Consistency::Stale);
    let settings = call.service().cluster_settings(&context).await.ok();
    let unset = |all| if prefix.is_empty() { all } else { u64::MAX };
    let value =
        settings.map(|all| all.stored(setting, &prefix).unwrap_or(unset(all.value(setting))));
    let (name, unit) = (setting.name(), setting.unit());
    if value.is_some_and(|value| was_raised(setting, value, end, call.service().log_time())) {
        return Advice::with_cause(&start, format!("an earlier value of the setting {name}"), None);
    }
    let limit = value.map_or(String::new(), |value| format!(" = {}", unit.describe(value)));
    let more = match value {
        Some(0) => unit.describe(setting.default_value()),
        Some(value) => unit.describe(value.saturating_mul(2)),
        None => "VALUE".to_owned(),
    };
    let prefix = String::from_utf8_lossy(&prefix).replace('\'', r"'\''");
    let (scope, option) = match prefix.is_empty() {
        true => Default::default(),
        false => (format!(" for the prefix '{prefix}'"), format!(" --prefix '{prefix}'")),
    };
    let fix = format!("remex settings {name} {more}{option}");
    Advice::with_cause(&start, format!("the setting {name}{limit}{scope}"), Some(fix))
}

/// Returns the end of a hint, with the setting that keeps more history. It is empty if no setting has ended the history.
pub fn retention_hint(end: &HistoryEnd) -> String {
    let Some(setting) = end.setting else { return String::new() };
    let keys = end.prefix.as_ref().map_or_else(String::new, |prefix| {
        format!(" for the prefix `{}`", String::from_utf8_lossy(prefix.as_bytes()))
    });
    format!("; to keep more history from now on, raise the setting {setting}{keys}")
}

/// Returns whether the current value of a setting would have kept more than this history.
fn was_raised(setting: SettingId, value: u64, end: &HistoryEnd, now: LogTime) -> bool {
    let age = end.time_ms.map(|time_ms| now.since(LogTime::from_stored_ms(time_ms)));
    // The margin allows for the clock of the leader.
    let is_younger = age.is_some_and(|age| age < Duration::from_millis(value - value / 10));
    value == u64::MAX || (setting == SettingId::HISTORY_AGE && is_younger)
}
