//! The watch hub of a simulated node.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use remex_replica::watch::{self, Signal};

use crate::environment::{Environment, SimEvent};
use crate::planted_bug::PlantedBug;

pub(crate) type Hub = watch::Hub<Flag>;

/// A waiting hub or watcher runs only after its flag is set. So the simulator finds a missing signal.
#[derive(Debug, Default)]
pub(crate) struct Flag(AtomicBool);

impl Flag {
    /// Clears the flag, and returns whether it was set.
    pub(crate) fn take(&self) -> bool {
        self.0.load(Ordering::Relaxed) && self.0.swap(false, Ordering::Relaxed)
    }
}

impl Signal for Flag {
    fn notify(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

pub(super) fn create(env: &Environment) -> Arc<Hub> {
    let bug = if let Some(PlantedBug::Replica(bug)) = env.bug { Some(bug) } else { None };
    Arc::new(Hub::new(watch::Options { bug, ..env.settings.watch }))
}

/// Schedules the hub of a node if the hub was woken.
pub(super) fn schedule(hub: &Hub, node: usize, env: &mut Environment) {
    if hub.signal().take() {
        let delay_us = env.rng.with_mean(env.settings.hub_delay_us);
        env.after(delay_us, SimEvent::Distribute { node });
    }
}
