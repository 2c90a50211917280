//! The history of a key or a range, and reads of the past.
//!
//! The service bounds the work for a page, so its pages can be short or empty. [`read`] joins them for as long as a request
//! may take. Where the history has ended, [`advise`] and [`explain`] name the command that keeps more of it.

use remex_model::{
    Consistency, Error, ErrorCode, HistoryEnd, HistoryPage, HistoryPosition, KeyRange, List,
    Moment, PastChange, ReadHistory, ReadOptions, Revision, SettingId,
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
    // The read of the page counts for the quota.
    let call = call.clone().with_follow_up(true);
    let mut read = ReadHistory::default();
    let mut first = None;
    if let Some(from) = from {
        first = match call.resolve(&range, from, consistency).await {
            Err(error) if error.code == ErrorCode::Compacted => None,
            revision => Some(revision?),
        };
        let is_included = matches!(from, Moment::Revision(_));
        read.from = first.map(|revision| if is_included { revision } else { revision.next() });
    }
    if let Some(to) = to {
        let revision = resolve(&call, &range, to, consistency).await?;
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
        size_of::<PastChange>() + change.key.bytes().len() + values.sum::<usize>()
    };
    changes.iter().map(bytes).sum()
}

/// Returns the revision at which a range has its state of a moment, and checks that this state is readable. It does not
/// count for a quota, because a read follows.
///
/// # Errors
/// See [`Call::resolve`] and [`Call::list`]. If the state is no longer stored, the error names the setting that extends
/// the history.
pub async fn resolve(
    call: &Call,
    range: &KeyRange,
    moment: Moment,
    consistency: Consistency,
) -> Result<Revision, Error> {
    let call = call.clone().with_follow_up(true);
    let revision = match moment {
        Moment::Revision(revision) => {
            let options = ReadOptions { min_revision: None, at: Some(Revision(revision)) };
            let list = List { range: range.clone(), keys_only: true, options, ..List::default() };
            call.list(list, consistency).await.map(|_| Revision(revision))
        }
        _ => call.resolve(range, moment, consistency).await,
    };
    explained(&call, range, revision).await
}

pub(crate) async fn explained<T>(
    call: &Call,
    range: &KeyRange,
    result: Result<T, Error>,
) -> Result<T, Error> {
    match result {
        Ok(value) => Ok(value),
        Err(error) => Err(explain(call, range, error).await),
    }
}

/// Adds the advice of [`advise`] to the error of a read before the stored history. Other errors stay as they are.
pub async fn explain(call: &Call, range: &KeyRange, mut error: Error) -> Error {
    if error.code != ErrorCode::Compacted {
        return error;
    }
    let call = call.clone().with_follow_up(true);
    let mut read = ReadHistory::default();
    read.range = range.clone();
    read.start = Some(HistoryPosition { revision: Revision(1), after: None });
    let end = call.history(read, Consistency::Stale).await.ok().and_then(|page| page.end);
    // The error for a revision that a restore has rolled back names a later revision.
    if let Some(end) = end.filter(|end| error.revision <= Some(end.revision)) {
        let advice = advise(&call, &end).await;
        error.detail = format!("the requested state is no longer stored: {}", advice.detail);
        let read = format!("use revision {} or later", end.revision);
        error.hint = Some(advice.hint.map_or(read.clone(), |hint| format!("{read}; {hint}")));
    }
    error
}

/// The end of a history in words.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Advice {
    /// Where the history ends, and why.
    pub detail: String,
    /// The command that keeps more history. `None` if no setting has ended the history.
    pub hint: Option<String>,
}

/// Describes the end of a history. The hint doubles the setting that has ended it.
pub async fn advise(call: &Call, end: &HistoryEnd) -> Advice {
    let start = format!("the history goes back to revision {}", end.revision);
    let setting = end.setting.and_then(|name| SettingId::from_name(name).ok());
    let Some(setting) = setting.filter(|_| !end.is_forgotten) else {
        let reason =
            if end.is_forgotten { ", because an admin has erased the earlier values" } else { "" };
        return Advice { detail: format!("{start}{reason}"), hint: None };
    };
    let prefix = end.prefix.as_ref().map(|prefix| prefix.bytes().clone()).unwrap_or_default();
    let context = call.context().with(Consistency::Stale);
    let settings = call.service().cluster_settings(&context).await.ok();
    let value = settings.map(|all| all.stored(setting, &prefix).unwrap_or(all.value(setting)));
    let (name, unit) = (setting.name(), setting.unit());
    let limit = value.map_or(String::new(), |value| format!(" = {}", unit.format(value)));
    let more = match value {
        Some(0) => unit.format(setting.default_value()),
        Some(value) => unit.format(value.saturating_mul(2)),
        None => "VALUE".to_owned(),
    };
    let prefix = String::from_utf8_lossy(&prefix).replace('\'', r"'\''");
    let (scope, option) = match prefix.is_empty() {
        true => Default::default(),
        false => (format!(" for the prefix '{prefix}'"), format!(" --prefix '{prefix}'")),
    };
    Advice {
        detail: format!("{start}, because of the setting {name}{limit}{scope}"),
        hint: Some(format!("to keep more from now on: remex settings {name} {more}{option}")),
    }
}
