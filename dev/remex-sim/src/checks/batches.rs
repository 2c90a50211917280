//! Check: each batch contains the time of the leader's clock, and has a limited size.

use bytes::Bytes;
use remex_model::{Batch, Index};

use crate::violation::CheckResult;

const NAME: &str = "batches";

/// Allowed difference between the time of a batch and the leader's clock.
const APART_MS: u64 = 1_000;

/// Size of a batch without its commands.
const HEADER_BYTES: usize = 21;

/// Checks a new entry of a leader. `wall_ms` is the time of the leader's clock, or `None` if the
/// clock may be wrong.
pub(crate) fn check(
    index: Index,
    data: Bytes,
    wall_ms: Option<u64>,
    bytes_max: usize,
) -> CheckResult {
    let bytes = data.len();
    let batch = Batch::decode(data).map_err(|error| (NAME, format!("entry {index}: {error}")))?;
    let is_small = batch.commands.len() <= 1 || bytes <= HEADER_BYTES + bytes_max;
    ensure!(is_small, NAME, "entry {index} has {bytes} bytes, but the limit is {bytes_max}");
    let (time_ms, wall_ms) = (batch.time.wall_ms, wall_ms.unwrap_or(batch.time.wall_ms));
    let is_right = time_ms.abs_diff(wall_ms) <= APART_MS;
    ensure!(is_right, NAME, "entry {index} has time {time_ms}, not {wall_ms}");
    Ok(())
}
