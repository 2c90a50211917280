//! Decides whether a mirror has missed too many changes for a watch.
//!
//! For a watch from an earlier revision, etcd loads all later changes at once, whatever keys the watch selects. No request shows
//! their size, so the mirror estimates it from a *sample*: a watch of only the newest revisions, whose number doubles.

use remex_etcd::Status;

use super::MirrorFollower;
use crate::import::Error;
use crate::import::link::{Link, in_time};
use crate::import::source::{self, ChangeStream, size_of_change};

/// The heap of etcd grows by about 2.4 times the size of the changes.
const BACKLOG_BYTES_MAX: u64 = 40_000_000;

/// This many revisions fit even at etcd's default limit of 1.5 MiB for a request.
const FIRST_SAMPLE_REVISIONS: i64 = 16;

/// The sample after one of this size can allow the watch. The first one may have reached only the end of a bulk write.
const ALLOWING_SAMPLE_BYTES: u64 = 256 << 10;

/// A gap is permanent, so a few large values must not cause one.
const REFUSING_SAMPLE_BYTES: u64 = 8 << 20;

/// What the samples so far have shown.
#[derive(Default)]
struct Estimate {
    /// The extent of the last sample.
    revisions: u64,
    bytes: u64,
    seems_large: bool,
    is_final: bool,
}

impl Estimate {
    /// Adds a longer sample. The rest of the missed revisions is assumed to be like those that it has added.
    fn add_sample(&mut self, revisions: u64, bytes: u64, missed: u64) {
        let bytes_per_revision = bytes.saturating_sub(self.bytes) / (revisions - self.revisions);
        let rest_bytes = bytes_per_revision.saturating_mul(missed - revisions);
        let seems_large = rest_bytes.saturating_add(bytes) > BACKLOG_BYTES_MAX;
        let is_final = match seems_large {
            true => bytes >= REFUSING_SAMPLE_BYTES,
            false => self.bytes >= ALLOWING_SAMPLE_BYTES,
        };
        *self = Self { revisions, bytes, seems_large, is_final };
    }
}

/// Returns whether the changes after a revision would take too much memory in etcd.
pub(super) async fn is_too_large(
    follower: &mut MirrorFollower<'_>,
    after: i64,
) -> Result<bool, Error> {
    // If each connection breaks before the end of the samples, the mirror must still advance.
    if let Some(seems_large) = follower.destination.interrupted_estimate.take() {
        return Ok(seems_large);
    }
    let newest = follower.read_revision().await?;
    let missed = newest.saturating_sub(after);
    let database_bytes = follower.request(source::read_database_bytes).await?;
    if database_bytes.is_some_and(|bytes| bytes <= BACKLOG_BYTES_MAX) {
        return Ok(false);
    }
    let mut estimate = Estimate::default();
    let mut revisions = FIRST_SAMPLE_REVISIONS;
    while revisions < missed {
        let sample = follower
            .request(async |source| measure(source, newest - revisions, newest).await)
            .await;
        let bytes = sample.inspect_err(|_| {
            follower.destination.interrupted_estimate = Some(estimate.seems_large)
        })?;
        estimate.add_sample(revisions.cast_unsigned(), bytes, missed.cast_unsigned());
        if estimate.is_final {
            return Ok(estimate.seems_large);
        }
        revisions = revisions.saturating_mul(2);
    }
    // The watch is no longer than the next sample would be.
    Ok(false)
}

/// Returns the size of the changes between two revisions.
async fn measure(source: &mut Link, after: i64, through: i64) -> Result<u64, Status> {
    let mut changes = ChangeStream::open(source, Some(after)).await?;
    let mut bytes = 0;
    while changes.position < through {
        let arrived = in_time(&source.traffic, changes.next()).await?;
        let wanted = arrived.iter().filter(|change| change.mod_revision <= through);
        bytes += wanted.map(size_of_change).sum::<usize>() as u64;
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the verdict on runs of revisions, newest first, each with its number and size.
    fn seems_large(runs: &[(usize, u64)]) -> bool {
        let sizes = Vec::from_iter(runs.iter().flat_map(|(count, bytes)| vec![*bytes; *count]));
        let mut estimate = Estimate::default();
        let mut revisions = 16;
        while !estimate.is_final {
            estimate.add_sample(
                revisions as u64,
                sizes[..revisions].iter().sum(),
                sizes.len() as u64,
            );
            revisions *= 2;
        }
        estimate.seems_large
    }

    #[test]
    fn few_unusual_revisions_at_the_end_do_not_decide() {
        assert!(seems_large(&[(12, 100), (250, 200_000)]));
        assert!(!seems_large(&[(5, 1_000_000), (10_000, 100)]));
    }
}
