//! Runs the watch hub of [`remex_replica::watch`] in a task.

use std::sync::Arc;

use remex_replica::watch::{self, Signal};
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

/// Number of compared key ranges and notified watchers after which the hub lets other tasks run. This takes
/// about 0.1 ms.
const STEPS_MAX: u64 = 1000;

pub(crate) type Hub = watch::Hub<TaskSignal>;
pub(crate) type Cursor = watch::Cursor<TaskSignal>;
pub(crate) type HistoryReader = watch::HistoryReader<TaskSignal>;

#[derive(Debug, Default)]
pub(crate) struct TaskSignal(Notify);

impl TaskSignal {
    pub(crate) fn wait(&self) -> Notified<'_> {
        self.0.notified()
    }
}

impl Signal for TaskSignal {
    fn notify(&self) {
        self.0.notify_one();
    }
}

/// Passes published changes to the watchers while the node runs.
pub(crate) async fn run_hub(hub: Arc<Hub>) {
    let mut steps = 0;
    loop {
        hub.signal().wait().await;
        while let Some(more) = hub.distribute_next() {
            steps += more;
            if steps > STEPS_MAX {
                steps = 0;
                tokio::task::yield_now().await;
            }
        }
    }
}
