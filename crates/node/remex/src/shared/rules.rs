//! The users, roles and tokens that this node has applied. Requests read them without a lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::{ArcSwap, Guard};
use remex_model::LogTime;
use remex_model::auth::{Rules, TokenHash};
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

    /// Stores the committed renewal of a token before this node has applied it. Otherwise the token would expire here while
    /// the disk hangs. The next applied change replaces these rules.
    pub(crate) fn extend_token(&self, hash: TokenHash, expires_ms: u64) {
        self.current.rcu(|known| {
            let mut rules = Rules::clone(known);
            if let Some(token) = rules.tokens.get_mut(&hash)
                && token.expires_ms < expires_ms
            {
                Arc::make_mut(token).expires_ms = expires_ms;
            }
            rules
        });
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

#[cfg(test)]
mod tests {
    use remex_model::auth::{Name, Token};

    use super::*;

    #[test]
    fn relayed_renewal_extends_a_token_but_never_revives_it() {
        let (rules, hash) = (NodeRules::default(), TokenHash([1; 32]));
        let token = Token { user: Name::ROOT, created_ms: 0, expires_ms: 10, is_login: true };
        let tokens = [(hash, Arc::new(token))].into();
        rules.replace(&Arc::new(Rules { tokens, ..Rules::default() }));
        rules.extend_token(hash, 30);
        rules.extend_token(hash, 20);
        assert_eq!(rules.get().tokens[&hash].expires_ms, 30);

        let revoked = Arc::new(Rules { revision: 1, ..Rules::default() });
        rules.advance(&revoked, LogTime::from_stored_ms(0));
        rules.extend_token(hash, 40);
        assert!(rules.get().tokens.is_empty());
    }
}
