//! Reads the history, and erases earlier values.

use std::time::{Duration, Instant};

use remex_command::Op;
use remex_model::auth::{Need, Verb};
use remex_model::{
    Context, Error, ErrorCode, HistoryEnd, HistoryPage, Key, KeyRange, Limits, LogTime,
    ReadHistory, Revision, SettingId,
};
use remex_ops::history::retention_hint;

use crate::config::timeouts::millis;
use crate::replica::handle::remaining_time;
use crate::requests::handler::RequestHandler;
use crate::unpoisoned::read;

/// After this time, a page has the changes that were found so far.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(1);

impl RequestHandler {
    /// See [`remex_model::Service::history`].
    pub(super) async fn history(
        &self,
        context: &Context<'_>,
        request: ReadHistory,
    ) -> Result<HistoryPage, Error> {
        self.check_open()?;
        let range = request.range.clone();
        let need = Need::Range(Verb::Read, &range);
        self.admit(context, need).await?;
        self.catch_up_to(context, request.start.as_ref().map(|start| start.revision)).await;
        let replica = self.wait_readable(context, None).await?;
        let until = Instant::now() + SEARCH_TIME_MAX.min(remaining_time(context)? / 2);
        let page = replica.read_in_thread(move |replica| {
            remex_state::history(|| read(&replica.state), &request, || Instant::now() < until)
        });
        let page = page.await;
        replica.authorize_read(context, need).and(page)
    }

    /// See [`remex_model::Service::revision_at`].
    pub(super) async fn revision_at(
        &self,
        context: &Context<'_>,
        range: KeyRange,
        time_ms: u64,
    ) -> Result<Revision, Error> {
        self.check_open()?;
        let need = Need::Range(Verb::Read, &range);
        self.admit(context, need).await?;
        let replica = self.wait_readable(context, None).await?;
        let searched = range.clone();
        let found = replica.read_in_thread(move |replica| {
            Ok(remex_state::revision_at(|| read(&replica.state), &searched, time_ms)?)
        });
        let found = found.await;
        replica
            .authorize_read(context, need)
            .and(found)?
            .map_err(|end| before_history(&end, self.clock.now()))
    }

    /// See [`remex_model::Service::forget`].
    pub(super) async fn forget(&self, context: &Context<'_>, key: Key) -> Result<Revision, Error> {
        self.check_open()?;
        // This check keeps forbidden commands out of the log. The check at apply time decides.
        self.admit(context, Need::Key(Verb::Admin, key.as_bytes())).await?;
        // The key may have been written before `max-key-chars` was lowered.
        let limits = Limits::clone(&self.limits.get());
        Limits { key_chars_max: Limits::KEY_CHARS_CEILING, ..limits }.admit_key(&key)?;
        let _addition = self.admit_forget(context, &key).await?;
        self.commit(context, Op::Forget(key.clone()).into()).await?;
        let replica = self.local_replica(context).await.map_err(Error::effect_unknown)?;
        Ok(read(&replica.state).oldest_of(&key))
    }
}

/// Returns the error for a time before the end of the history.
fn before_history(end: &HistoryEnd, now: LogTime) -> Error {
    let oldest = end.revision;
    let age = end.time_ms.map_or_else(String::new, |time_ms| {
        let age_ms = millis(now.since(LogTime::from_stored_ms(time_ms)));
        let unit_ms = [3_600_000, 60_000].into_iter().find(|it| age_ms >= 2 * it).unwrap_or(1000);
        let age = SettingId::HISTORY_AGE.unit().describe((age_ms / unit_ms).max(1) * unit_ms);
        format!(", which was written {age} ago")
    });
    let detail = format!(
        "the requested time is before the stored history, which begins with revision {oldest}{age}"
    );
    Error::new(ErrorCode::Compacted, detail)
        .hint(format!("use a later time, or revision {oldest}{}", retention_hint(end)))
        .at_revision(oldest)
}
