//! The users, roles and tokens that this node has applied. Requests read them without a lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::{ArcSwap, Guard};
use remex_model::LogTime;
use remex_model::auth::Rules;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

#[derive(Debug, Default)]
pub(crate) struct NodeRules {
    current: ArcSwap<Rules>,
    changed: Notify,
    removals: AtomicU64,
}

impl NodeRules {
    pub(crate) fn get(&self) -> Guard<Arc<Rules>> {
        self.current.load()
    }

    /// Stores the rules of a replica that starts.
    pub(crate) fn replace(&self, rules: &Arc<Rules>) {
        self.current.store(Arc::clone(rules));
        self.changed.notify_waiters();
    }

    /// Withdraws the access of all open watches, because this node has left their cluster and may join another one.
    pub(crate) fn note_removal(&self) {
        self.removals.fetch_add(1, Ordering::SeqCst);
        self.changed.notify_waiters();
    }

    /// Returns the number of calls of [`Self::note_removal`].
    pub(crate) fn removals(&self) -> u64 {
        self.removals.load(Ordering::SeqCst)
    }

    /// Stores rules unless newer rules are known.
    pub(crate) fn advance(&self, rules: &Arc<Rules>, now: LogTime) {
        if rules.revision > self.get().revision {
            let before = self.current.rcu(|known| {
                Arc::clone(if rules.revision > known.revision { rules } else { known })
            });
            if !differs_only_in_new_tokens(&before, rules, now) {
                self.changed.notify_waiters();
            }
        }
    }

    /// Returns a future that ends at the first change after this call that may withdraw access. Logins are frequent, so
    /// they do not wake every watch. The expiry of a token is no change.
    pub(crate) fn changed(&self) -> Notified<'_> {
        self.changed.notified()
    }
}

fn differs_only_in_new_tokens(before: &Rules, after: &Rules, now: LogTime) -> bool {
    let mut hashes = after.tokens.keys();
    let mut valid = before.tokens.iter().filter(|(_, token)| now < token.expires());
    (before.is_enabled, &before.users, &before.roles) == (after.is_enabled, &after.users, &after.roles)
        // Both maps are sorted, so one pass is enough.
        && valid.all(|(hash, _)| hashes.any(|other| other == hash))
}
