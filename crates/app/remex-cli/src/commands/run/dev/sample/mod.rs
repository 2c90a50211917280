//! The example data of `remex dev --sample`: an [`application`], and a namespace of [`kubernetes`].
//!
//! Invariants:
//! - Only a store that has never had a key gets the sample, so a restart neither repeats nor overwrites anything.
//! - The revisions are the same in every run, because the README names them. So nothing expires in the first days.

mod application;
mod kubernetes;
mod objects;

use std::time::Duration;

use remex_client::{Call, Client, Error, Options};
use serde::Deserialize;

pub(super) use self::application::CONFIG_KEY;
use super::launch::Cluster;
use crate::terminal::exit::{Exit, Failure};

/// Time limit of one request. In tmux, the first one also waits for the start of the nodes.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The revision of a store that has never had a key.
const EMPTY_REVISION: u64 = 1;

/// What `--sample` has done.
#[derive(Debug)]
pub(super) enum Sample {
    NotWanted,
    /// The cluster has been used before.
    Skipped,
    /// `bad_rollout` is the revision that has changed the image of `deployment/web`.
    Added {
        bad_rollout: u64,
    },
}

/// Adds the sample to the running nodes, if the user has asked for it.
pub(super) async fn add(cluster: &Cluster) -> Result<Sample, Failure> {
    if !cluster.wants_sample {
        return Ok(Sample::NotWanted);
    }
    let options =
        Options { timeout: TIMEOUT, retries: u32::MAX, sessions: false, ..Options::default() };
    let client = Client::new(cluster.endpoints()?, options)?;
    write(&client, &cluster.directory.folder("backups")).await.map_err(|error| {
        Failure::new(Exit::Failure, format!("cannot add the sample: {error}"))
            .remedy("start again in an empty directory, or leave --sample out")
    })
}

async fn write(client: &Client, backup_dir: &str) -> Result<Sample, Error> {
    if is_used(client).await? {
        return Ok(Sample::Skipped);
    }
    application::write(client).await?;
    let bad_rollout = kubernetes::write(client).await?;
    // The schedule comes last, so that its first backup has all data.
    client.send(&Call::schedule_backups(backup_dir, Duration::from_secs(3600), 3, false)).await?;
    Ok(Sample::Added { bad_rollout })
}

/// Returns whether the cluster has had a key, or has anything else that the sample could replace.
async fn is_used(client: &Client) -> Result<bool, Error> {
    #[derive(Deserialize)]
    struct Listing {
        revision: u64,
    }
    let listing: Listing = match client.send(&Call::read("/v1/kv?keys&limit=1")).await {
        Ok(response) => response.json()?,
        // Users are enabled.
        Err(error) if matches!(error.status, Some(401 | 403)) => return Ok(true),
        Err(error) => return Err(error),
    };
    if listing.revision > EMPTY_REVISION {
        return Ok(true);
    }
    // Accounts, settings and the schedule of backups take no revision, but each change has an audit record.
    let records = client.send(&Call::read("/v1/audit?page")).await?;
    Ok(!records.body.is_empty())
}
