//! [`Fake`]: a node in memory that implements `Service` and `Admin`, for tests of the code above these ports.
//!
//! Tests choose its faults and inspect its calls through [`State`]. It has no transactions and stores no settings, and
//! its leases end only when they are revoked.

mod admin;
mod backups;
mod service;
mod store;
mod users;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use remex_model::{Caller, Command, Context, Error, ErrorCode, Key, Limits, List, Outcome};
use tokio::sync::watch;

pub use admin::Cluster;
pub use store::Store;

/// What happens to a write instead of being applied.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// The write fails with this code.
    Error(ErrorCode),
    /// The write never ends.
    NoResponse,
}

/// The follower `n1` of a cluster with an empty store.
#[derive(Debug, Default)]
pub struct Fake {
    limits: Arc<Limits>,
    state: Arc<Mutex<State>>,
    held: watch::Sender<bool>,
}

/// The data, the planned faults and the recorded calls of a [`Fake`].
#[derive(Debug, Default)]
pub struct State {
    /// The data behind `Service`.
    pub store: Store,
    /// The data behind `Admin`.
    pub cluster: Cluster,
    /// If set, users are enabled, and only this caller is accepted.
    pub only_caller: Option<Caller>,
    /// The error of the next read or write.
    pub failure: Option<Error>,
    /// Whether the node has no capacity for writes with a long body.
    pub is_full: bool,
    /// Makes all linearizable calls fail.
    pub lacks_quorum: bool,
    /// Makes a call panic if it asks for more than the limits, the identity of the node, its leader or its users.
    pub forbids_calls: bool,
    /// The error with which the next watch ends.
    pub watch_error: Option<ErrorCode>,
    /// A key that is deleted right after the next list.
    pub delete_after_list: Option<Key>,
    /// A command of another client, which is applied right before the next write.
    pub before_write: Option<Command>,
    /// All list requests so far.
    pub lists: Vec<List>,
    /// The request id of the last call.
    pub request_id: String,
    write_faults: VecDeque<Fault>,
    calls: usize,
}

impl Fake {
    /// Returns a node that enforces these limits instead of the defaults.
    pub fn with_limits(limits: Limits) -> Self {
        Self { limits: Arc::new(limits), ..Self::default() }
    }

    /// Locks the state.
    pub fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Makes the next read or write return this error.
    pub fn fail(&self, error: Error) {
        self.state().failure = Some(error);
    }

    /// Adds one fault for each of the next writes.
    pub fn fail_writes(&self, faults: impl IntoIterator<Item = Fault>) {
        self.state().write_faults.extend(faults);
    }

    /// Writes without limits and faults, as a client of another node would.
    pub fn apply(&self, command: Command) -> Outcome {
        self.state().store.apply(command)
    }

    /// Lets all calls wait while `held` is true.
    pub fn hold(&self, held: bool) {
        self.held.send_replace(held);
    }

    /// Returns the number of calls that have started.
    pub fn calls(&self) -> usize {
        self.state().calls
    }

    fn state_for_call(&self) -> MutexGuard<'_, State> {
        let state = self.state();
        assert!(!state.forbids_calls, "the test forbids calls of the node");
        state
    }

    /// Records a call, and waits while calls are held.
    async fn begin(&self, context: &Context<'_>) {
        context.request_id.clone_into(&mut self.state_for_call().request_id);
        self.state().calls += 1;
        self.released().await;
    }

    async fn released(&self) {
        let mut held = self.held.subscribe();
        held.wait_for(|held| !held).await.expect("the sender lives as long as the fake");
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("no test thread panics while it holds the lock")
}
