//! `GET /v1/kv/{key}?wait=30s&after=R`: waits until the key has changed after a revision, and then responds like a read.
//!
//! The node also responds when the time is over, so a client must compare the revision.

use std::time::Duration;

use http::request::Parts;
use remex_model::{Error, ErrorCode, Get, Key, KeyRange, ReadOptions, Revision, Watch};
use remex_ops::Call;
use remex_server::Server;

use super::key_read::KeyRead;
use crate::native::query::{Query, invalid};
use crate::native::response::HandlerResult;
use crate::native::watch::draining;
use crate::native::{convert, path};

const WAIT_LIMITS: (Duration, Duration) = (Duration::ZERO, Duration::from_secs(600));

pub(super) async fn get(
    server: &Server,
    call: &Call,
    parts: &Parts,
    query: &Query<'_>,
) -> HandlerResult {
    let after = query.revision("after")?;
    let Some(wait) = query.duration("wait", WAIT_LIMITS)? else {
        let after = query.text("after").unwrap_or_default();
        return Err(invalid("after", after, "it also needs `wait`, such as `wait=30s`").into());
    };
    if let Some((name, at)) = ["rev", "at"].iter().find_map(|name| Some((name, query.text(name)?)))
    {
        return Err(invalid(name, at, "an earlier value never changes, so omit `wait`").into());
    }
    let key = path::key(parts.uri.path(), query)?;
    // Waiting requests do not count for the limit of connections, so that other clients can connect.
    let stream = server.open_stream(&parts.extensions)?;
    wait_for_change(server, call, query, key, after, wait).await?;
    // The time limit of the read begins after the wait.
    let call = call.restarted().with_follow_up(true);
    let response = KeyRead::parse(parts, query)?.respond(&call).await?;
    Ok(response.map(|body| stream.body(body)))
}

async fn wait_for_change(
    server: &Server,
    call: &Call,
    query: &Query<'_>,
    key: Key,
    after: Option<Revision>,
    wait: Duration,
) -> Result<(), Error> {
    let ranges = vec![KeyRange::single(&key)];
    let options = ReadOptions { min_revision: query.revision("min_revision")?, at: None };
    let found = call.get(Get { key, options }, convert::consistency(query)?).await?;
    let after = after.unwrap_or(found.revision);
    let from = match &found.record {
        Some(record) if record.mod_revision > after => return Ok(()),
        Some(_) => found.revision.max(after).next(),
        // The key may have been deleted after this revision.
        None => after.next(),
    };
    call.check_position(after)?;
    let follow_up = call.clone().with_follow_up(true);
    let mut watcher = match follow_up.watch(Watch { ranges, from: Some(from) }).await {
        Err(error) if error.code == ErrorCode::Compacted => return Ok(()),
        watcher => watcher?,
    };
    tokio::select! {
        biased;
        changed = watcher.next() => match changed {
            Err(error) if error.code != ErrorCode::Compacted => Err(error),
            Ok(_) | Err(_) => Ok(()),
        },
        () = server.drained() => Err(draining()),
        () = tokio::time::sleep_until(call.deadline_in(wait).into()) => Ok(()),
    }
}
