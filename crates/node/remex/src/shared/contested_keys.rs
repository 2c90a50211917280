//! [`ContestedKeys`]: the keys whose other writes wait for a patch.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use remex_command::{Keys, Op};
use remex_state::UpdateAttempt;
use tokio::sync::watch;

use crate::unpoisoned::lock;

/// Further contested keys get no pause.
const KEYS_MAX: usize = 256;

/// The pause after a first refusal. The patch may never be proposed again, so it is short.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// A patch is computed from a stored value, and is refused if another write is faster. Every node sees this refusal in the log,
/// and pauses its other writes of the key until a patch has succeeded.
#[derive(Debug, Default)]
pub(crate) struct ContestedKeys {
    contests: Mutex<BTreeMap<Vec<u8>, Contest>>,
    has_any: AtomicBool,
}

#[derive(Debug)]
struct Contest {
    first_refusal: Instant,
    /// The end of the pause. Dropping the sender ends it at once.
    until: watch::Sender<Instant>,
}

/// The pause of one key.
#[derive(Debug)]
pub(crate) struct Pause(watch::Receiver<Instant>);

impl ContestedKeys {
    /// Records the [updates](remex_state::AppliedEntry::updates) of a log entry.
    pub(crate) fn record(&self, updates: &[UpdateAttempt]) {
        if updates.is_empty() && !self.has_any.load(Relaxed) {
            return;
        }
        let (mut contests, now) = (lock(&self.contests), Instant::now());
        contests.retain(|_, contest| now < *contest.until.borrow() + PAUSE_MAX);
        for UpdateAttempt { key, is_refused } in updates {
            if !is_refused {
                contests.remove(key.as_bytes());
            } else if let Some(Contest { first_refusal, until }) = contests.get(key.as_bytes()) {
                // The time between refusals shows how long an attempt takes.
                until.send_replace(now + PAUSE_MAX.min(PAUSE_MIN + 3 * (now - *first_refusal)));
            } else if contests.len() < KEYS_MAX {
                let until = watch::Sender::new(now + PAUSE_MIN);
                contests.insert(key.as_bytes().to_vec(), Contest { first_refusal: now, until });
            }
        }
        self.has_any.store(!contests.is_empty(), Relaxed);
    }

    /// Returns the pause of a key that the operation may change.
    pub(crate) fn find_pause(&self, op: &Op) -> Option<Pause> {
        if !self.has_any.load(Relaxed) || is_computed_from_stored_values(op) {
            return None;
        }
        op.footprint().filter(|touch| touch.changes_keys()).find_map(|touch| {
            // A range delete changes a key again only after a put.
            let Keys::One(key) = touch.keys else { return None };
            let until = lock(&self.contests).get(key.as_bytes())?.until.subscribe();
            let is_running = Instant::now() < *until.borrow();
            is_running.then_some(Pause(until))
        })
    }
}

/// A pause would make such an operation fail, because the values can change meanwhile.
fn is_computed_from_stored_values(op: &Op) -> bool {
    match op {
        Op::Update { .. } | Op::Guarded { .. } => true,
        Op::Writes { .. }
        | Op::DeleteStep { .. }
        | Op::QueueDelete(_)
        | Op::ContinueDelete { .. }
        | Op::Transaction(_)
        | Op::Settings(_)
        | Op::Auth(_)
        | Op::Admin(_)
        | Op::Maintenance(_)
        | Op::Import(_)
        | Op::Mirror(_)
        | Op::Forget(_)
        | Op::Backup(_)
        | Op::Irregular(_) => false,
    }
}

impl Pause {
    /// Waits for the end of the pause, but leaves a write half of the time until its deadline.
    pub(crate) async fn wait(mut self, deadline: Instant) {
        let now = Instant::now();
        let latest = now + PAUSE_MAX.min(deadline.saturating_duration_since(now) / 2);
        loop {
            let until = latest.min(*self.0.borrow_and_update());
            let extended = tokio::time::timeout_at(until.into(), self.0.changed()).await;
            if !matches!(extended, Ok(Ok(()))) {
                return;
            }
        }
    }
}
