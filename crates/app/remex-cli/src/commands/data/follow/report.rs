//! `--report`: keeps one key with the state of a follower. A task writes it, so that a slow write never delays a delivery.

use std::convert::Infallible;
use std::time::Duration;

use remex_client::{ChangeKind, Client, Error, KeptLease, KeyLease, Put, Watch, WatchStream};
use remex_ops::export::check_prefix;
use serde::Serialize;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::commands::transfer::local_failure;
use crate::commands::warnings;
use crate::terminal::exit::Failure;

/// The key of a killed follower disappears after this time.
const TTL: Duration = Duration::from_secs(20);
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// A follower that stops waits this long for the removal of its key.
const STOP_WAIT_MAX: Duration = Duration::from_secs(2);

/// The value of the key. Tables cut long values, so the important fields come first.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Status {
    /// The application has all changes up to this revision.
    pub(super) revision: Option<u64>,
    pub(super) error: Option<String>,
    host: String,
    target: String,
}

impl Status {
    pub(super) fn new(target: String) -> Self {
        Self { revision: None, error: None, host: host(), target }
    }
}

fn host() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Passes the status to the task.
#[derive(Debug)]
pub(super) struct Reporter {
    value: watch::Sender<String>,
    /// Dropping it stops the task.
    running: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Reporter {
    pub(super) fn start(
        client: Client,
        prefix: &str,
        followed: &[String],
    ) -> Result<Self, Failure> {
        check_prefix(&prefix.into()).map_err(local_failure)?;
        // Several followers can run on one host, and copies of a machine can share its name.
        let key = format!("{prefix}{}-{:08x}", host(), fastrand::u32(..));
        if let Some(outer) = followed.iter().find(|outer| key.starts_with(*outer)) {
            let message = format!(
                "--report is inside the prefix `{outer}`, so each report would cause another delivery"
            );
            return Err(
                Failure::usage(message).hint("use a separate prefix, such as --report status/")
            );
        }
        let (value, receiver) = watch::channel(String::new());
        let (running, stopped) = oneshot::channel();
        let writer = Writer { client, key, value: receiver, lease: None, is_failing: false };
        Ok(Self { value, running, task: tokio::spawn(writer.run(stopped)) })
    }

    pub(super) fn publish(&self, status: &Status) {
        let new = serde_json::to_string(status).expect("the status has only text and numbers");
        if *self.value.borrow() != new {
            self.value.send_replace(new);
        }
    }

    pub(super) async fn stop(self) {
        drop(self.running);
        // Without a cluster, the key ends with its lease.
        timeout(STOP_WAIT_MAX, self.task).await.ok();
    }
}

struct Writer {
    client: Client,
    key: String,
    value: watch::Receiver<String>,
    lease: Option<KeptLease>,
    /// Whether the user has seen a warning since the last write.
    is_failing: bool,
}

impl Writer {
    async fn run(mut self, stopped: oneshot::Receiver<()>) {
        tokio::select! {
            biased;
            _ = stopped => {}
            never = self.keep_trying() => match never {},
        }
        if let Some(lease) = self.lease {
            lease.revoke().await.ok();
        }
        self.client.close_sessions().await;
    }

    async fn keep_trying(&mut self) -> Infallible {
        self.value.changed().await.ok();
        loop {
            match self.keep_current().await {
                Err(error) if error.code == "lease_not_found" => self.lease = None,
                Err(error) if !error.is_transient() => self.withdraw(&error).await,
                // The loop of the follower shows an outage.
                Ok(()) | Err(_) => {}
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Ends a report that cannot be updated, because it could show success forever.
    async fn withdraw(&mut self, error: &Error) {
        if !std::mem::replace(&mut self.is_failing, true) {
            warnings::print(&[format!(
                "cannot write the report `{}`: {}",
                self.key, error.problem.detail
            )]);
        }
        if let Some(lease) = self.lease.take() {
            lease.revoke().await.ok();
        }
        // Each attempt costs the cluster a lease.
        sleep(TTL / 2).await;
    }

    /// Writes each new status, until the key may have disappeared.
    async fn keep_current(&mut self) -> Result<(), Error> {
        let lease = match self.lease.take().filter(|lease| !lease.is_lost()) {
            Some(lease) => lease,
            None => self.client.keep_lease(TTL).await?,
        };
        let lease = self.lease.insert(lease);
        let put = Put { lease: Some(KeyLease::Id(lease.id().to_owned())), ..Put::default() };
        // A user who may only write the key gets no watch, and restores a deleted key with the next status.
        let watch = Watch { kinds: vec![ChangeKind::Delete], ..Watch::key(&self.key) };
        let mut deletions = self.client.watch(watch).await.ok();
        loop {
            let value = self.value.borrow_and_update().clone();
            self.client.put(&self.key, value, &put).await?;
            self.is_failing = false;
            tokio::select! {
                Ok(()) = self.value.changed() => {}
                () = lease.lost() => return Ok(()),
                () = wait_for_deletion(deletions.as_mut()) => return Ok(()),
            }
        }
    }
}

async fn wait_for_deletion(deletions: Option<&mut WatchStream>) {
    match deletions {
        Some(deletions) => drop(deletions.next_on_connection().await),
        None => std::future::pending().await,
    }
}
