//! Writes every key of a benchmark once, before the measurement.

use std::cell::Cell;
use std::ops::Range;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use tokio::time::sleep;

use super::client::{Client, in_time};
use super::failed::Failed;
use super::grpc::Connections;
use super::plan::{Plan, Protocol, Values};

/// Maximum total size of the values in a batch, unless the user chooses the number of keys.
const BATCH_BYTES_MAX: usize = 512 * 1024;
const NATIVE_BATCH_KEYS: usize = 500;
/// The most operations that etcd accepts in a transaction by default.
const GRPC_BATCH_KEYS: usize = 128;

/// Number of keys that all requests in flight have together. It keeps the nodes busy while they sync.
const KEYS_IN_FLIGHT: usize = 2048;
/// Like [`KEYS_IN_FLIGHT`], for long values.
const BYTES_IN_FLIGHT: usize = 4 * BATCH_BYTES_MAX;

const RETRY_PAUSE_MIN: Duration = Duration::from_millis(10);

/// Writes the keys in batches, and calls `on_written` with the keys and the revision of each batch.
pub(super) async fn fill(
    plan: &Plan,
    connections: &Connections,
    values: &Values,
    show_progress: bool,
    on_written: impl Fn(Range<u64>, u64),
) -> Result<(), Failed> {
    let value_bytes = plan.value_bytes.max(1);
    let keys_max = match plan.protocol {
        Protocol::Http => NATIVE_BATCH_KEYS,
        Protocol::Grpc => GRPC_BATCH_KEYS,
    };
    let batch_keys = plan.fill_batch.unwrap_or((BATCH_BYTES_MAX / value_bytes).clamp(1, keys_max));
    let in_flight = KEYS_IN_FLIGHT.min(BYTES_IN_FLIGHT / value_bytes);
    let style = ProgressStyle::with_template("{bar:30} wrote {pos} of {len} keys");
    let bar = if show_progress { ProgressBar::new(plan.keys) } else { ProgressBar::hidden() };
    let bar = bar.with_style(style.expect("the template is valid"));
    let bar = bar.with_finish(ProgressFinish::AndClear);
    let next = Cell::new(0);
    let write = async |mut client: Client<'_>| {
        while next.get() < plan.keys {
            let keys = next.get()..next.get().saturating_add(batch_keys as u64).min(plan.keys);
            next.set(keys.end);
            let revision = write_batch(plan, &mut client, keys.clone(), values).await?;
            bar.inc(keys.end - keys.start);
            on_written(keys, revision);
        }
        Ok::<(), Failed>(())
    };
    let writers = (in_flight / batch_keys).clamp(1, plan.clients);
    try_join_all((0..writers).map(|number| write(Client::new(plan, connections, number))))
        .await
        .map(drop)
}

/// Retries a temporary failure until the time limit of the plan has passed.
async fn write_batch(
    plan: &Plan,
    client: &mut Client<'_>,
    keys: Range<u64>,
    values: &Values,
) -> Result<u64, Failed> {
    let begin = Instant::now();
    loop {
        let failed = match in_time(plan, client.put_all(keys.clone(), values)).await {
            Err(failed) if failed.hint.is_none() && begin.elapsed() < plan.timeout => failed,
            result => return result,
        };
        if !failed.has_response {
            client.use_next_node();
        }
        sleep(failed.pause.max(RETRY_PAUSE_MIN).min(plan.timeout)).await;
    }
}
