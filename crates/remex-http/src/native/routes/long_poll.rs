//! `GET /v1/kv/{key}?wait=30s&after=R`: waits until the key has changed after a revision, and then responds like a read.
//!
//! The node also responds when the time is over, so a client must compare the revision.

use std::time::{Duration, Instant};

use http::request::Parts;
use remex_model::{Error, ErrorCode, Get, Key, KeyRange, ReadOptions, Revision, Watch};

use super::key::KeyRead;
use crate::layers::{self, CurrentRequest, limit_deadline};
use crate::native::query::{Query, invalid};
use crate::native::response::HandlerResult;
use crate::native::watch::draining;
use crate::native::{convert, path};
use crate::state::ServerState;

const WAIT_LIMITS: (Duration, Duration) = (Duration::ZERO, Duration::from_secs(600));

pub(super) async fn get(shared: &ServerState, parts: &Parts, query: &Query<'_>) -> HandlerResult {
    let after = query.revision("after")?;
    let Some(wait) = query.duration("wait", WAIT_LIMITS)? else {
        let after = query.text("after").unwrap_or_default();
        return Err(invalid("after", after, "it also needs `wait`, such as `wait=30s`").into());
    };
    if let Some(at) = query.text("rev") {
        return Err(invalid("rev", at, "an earlier value never changes, so omit `wait`").into());
    }
    let key = path::key(parts.uri.path())?;
    // Waiting requests do not count for the limit of connections, so that other clients can connect.
    let stream = shared.open_stream(&parts.extensions)?;
    wait_for_change(shared, query, key, after, wait).await?;
    // The time limit of the read begins after the wait.
    let request = CurrentRequest::get().restarted().with_follow_up(true);
    let response = request.run(KeyRead::parse(parts, query)?.respond(shared)).await?;
    Ok(response.map(|body| stream.body(body)))
}

async fn wait_for_change(
    shared: &ServerState,
    query: &Query<'_>,
    key: Key,
    after: Option<Revision>,
    wait: Duration,
) -> Result<(), Error> {
    let ranges = vec![KeyRange::single(&key)];
    let options = ReadOptions { min_revision: query.revision("min_revision")?, at: None };
    let found =
        layers::read_key(shared, Get { key, options }, convert::consistency(query)?).await?;
    let after = after.unwrap_or(found.revision);
    let from = match &found.record {
        Some(record) if record.mod_revision > after => return Ok(()),
        Some(_) => found.revision.max(after).next(),
        // The key may have been deleted after this revision.
        None => after.next(),
    };
    let watch = layers::watch(shared, Watch { ranges, from: Some(from) });
    let mut watcher = match CurrentRequest::get().with_follow_up(true).run(watch).await {
        Err(error) if error.code == ErrorCode::Compacted => return Ok(()),
        watcher => watcher?,
    };
    tokio::select! {
        biased;
        changed = watcher.next() => match changed {
            Err(error) if error.code != ErrorCode::Compacted => Err(error),
            Ok(_) | Err(_) => Ok(()),
        },
        () = shared.drained() => Err(draining()),
        () = tokio::time::sleep_until(limit_deadline(Instant::now() + wait).into()) => Ok(()),
    }
}
