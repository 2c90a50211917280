//! `remex serve --mirror`: the importer of a mirror in the process of its node.

use std::cell::Cell;
use std::future::pending;
use std::time::Duration;

use remex::Node;
use remex_etcd::Code;
use remex_input::hint::NodeOption::DataDir;
use tokio::time::{sleep, timeout};

use crate::Failure;
use crate::import::{Error, Link, Mirror, Progress, Start};

const LOG_TARGET: &str = "remex::mirror";

/// A node that waits for other members longer than this serves clients before it is a mirror.
const BEGIN_MAX: Duration = Duration::from_secs(5);

const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Logs the events of an importer, but not its steady progress.
#[derive(Debug, Default)]
pub struct ProgressLog {
    is_in_sync: Cell<bool>,
}

impl ProgressLog {
    /// Logs one event.
    pub fn write(&self, progress: Progress) {
        match progress {
            Progress::Following { revision, behind: 0 } if !self.is_in_sync.replace(true) => {
                tracing::info!(target: LOG_TARGET, revision, "the mirror is in sync with etcd");
            }
            Progress::Waiting(reason) => {
                self.is_in_sync.set(false);
                tracing::warn!(target: LOG_TARGET, reason, "the mirror cannot follow etcd, still retrying");
            }
            Progress::Gap { last, next } => {
                self.is_in_sync.set(false);
                tracing::warn!(
                    target: LOG_TARGET,
                    after = last,
                    before = next,
                    "etcd has compacted revisions that the mirror lacked, or they were too large \
                     to load at once; it has copied the keys \
                     again, and its history has a gap"
                );
            }
            _ => {}
        }
    }
}

/// The importer of a node.
#[expect(missing_debug_implementations, reason = "it contains a closure")]
pub struct NodeImporter<'a> {
    mirror: Mirror<'a>,
    has_begun: bool,
}

impl<'a> NodeImporter<'a> {
    /// Makes the node read-only. The caller must not serve clients before, because one write would take a revision of etcd.
    pub async fn begin(
        (etcd, name): (Link, String),
        node: &Node,
        progress: &'a dyn Fn(Progress),
    ) -> Result<Self, Failure> {
        let target = Link::in_process(node.service(), node.admin());
        let mut importer =
            Self { mirror: Mirror::new(etcd, name, target, progress), has_begun: false };
        timeout(BEGIN_MAX, importer.try_begin()).await.unwrap_or(Ok(()))?;
        Ok(importer)
    }

    /// Follows etcd. Once that is impossible, the node still serves its history.
    pub async fn run(mut self) -> Failure {
        if let Err(failure) = self.try_begin().await {
            return failure;
        }
        loop {
            match self.mirror.run(&|| false).await {
                Err(Error::OtherImporter) => self.stand_by().await,
                Err(Error::Diverged(reason)) => {
                    tracing::error!(target: LOG_TARGET, reason, "the mirror has stopped, and keeps its history; run: remex doctor");
                    return pending().await;
                }
                _ => {
                    tracing::info!(target: LOG_TARGET, "the mirror has ended; remove --mirror before the next start");
                    return pending().await;
                }
            }
        }
    }

    async fn stand_by(&mut self) {
        tracing::info!(target: LOG_TARGET, "another importer fills the mirror; this node takes over when it stops");
        while let Err(Error::Target(_) | Error::OtherImporter) = self.mirror.stand_by().await {
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn try_begin(&mut self) -> Result<(), Failure> {
        while !self.has_begun {
            match self.mirror.begin(Start::Unused).await {
                Ok(()) | Err(Error::OtherImporter) => self.has_begun = true,
                Err(Error::Target(status)) if status.code() == Code::AlreadyExists => {
                    let message = "--mirror needs a new node or a mirror, but this node has \
                                   revisions of its own";
                    return Err(Failure::Refused(message.to_owned()).remedy(format!(
                        "remove --mirror, or name a new directory with {DataDir}"
                    )));
                }
                Err(error) => {
                    tracing::warn!(target: LOG_TARGET, %error, "cannot begin the mirror, still retrying");
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
        Ok(())
    }
}
