//! The users, roles and tokens that this node has applied. Requests read them without a lock.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use arc_swap::{ArcSwap, Guard};
use remex_model::auth::{Identity, Need, Rules};
use remex_model::{Caller, Error};
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

use crate::config::timeouts::millis;

#[derive(Debug, Default)]
pub(crate) struct NodeRules {
    current: ArcSwap<Rules>,
    changed: Notify,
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

    /// Stores rules unless newer rules are known.
    pub(crate) fn advance(&self, rules: &Arc<Rules>) {
        if rules.revision > self.get().revision {
            let before = self.current.rcu(|known| {
                Arc::clone(if rules.revision > known.revision { rules } else { known })
            });
            if !differs_only_in_new_tokens(&before, rules) {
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

fn differs_only_in_new_tokens(before: &Rules, after: &Rules) -> bool {
    let (now_ms, mut hashes) = (wall_ms(), after.tokens.keys());
    let mut valid = before.tokens.iter().filter(|(_, token)| now_ms < token.expires_ms);
    (before.is_enabled, &before.users, &before.roles) == (after.is_enabled, &after.users, &after.roles)
        // Both maps are sorted, so one pass is enough.
        && valid.all(|(hash, _)| hashes.any(|other| other == hash))
}

/// Checks a request with the clock of this node.
pub(crate) fn authorize_now(
    rules: &Rules,
    caller: &Caller,
    need: Need<'_>,
) -> Result<Identity, Error> {
    // Only tokens expire, so other requests do not read the clock.
    let now_ms = if matches!(caller, Caller::Token(_)) { wall_ms() } else { 0 };
    rules.authorize(caller, now_ms, need)
}

/// Returns the milliseconds since 1970.
pub(crate) fn wall_ms() -> u64 {
    millis(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}
