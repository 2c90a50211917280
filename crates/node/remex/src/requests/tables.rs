//! Limits the tables of the state to which the admin of a prefix can add: erased keys, and prefixes with settings.
//!
//! An entry has no owner, so it counts for the share of every admin of its key. The size of a table depends on the history
//! of a node, so the node that receives a request decides.

use std::collections::BTreeSet;

use bytes::Bytes;
use remex_engine::LsmEngine;
use remex_input::hint::for_http;
use remex_model::auth::{Identity, Need, Verb};
use remex_model::{Consistency, Context, Error, ErrorCode, Key, RefusalCause, SettingId};
use remex_ops::pool::Pool;
use remex_state::State;
use tokio::sync::MutexGuard;

use crate::requests::handler::RequestHandler;
use crate::requests::permitted::PermittedKeys;
use crate::unpoisoned::read;

struct Table {
    max: usize,
    /// The part that users without the role root share.
    shared: usize,
    /// What the limits count.
    places: &'static str,
    hint: fn() -> String,
    cause: RefusalCause,
}

const ERASED_KEYS: Table = Table {
    max: 2 << 20,
    shared: 1 << 20,
    places: "bytes for the names of recently forgotten keys",
    hint: || {
        "retry after the time in the settings history-age and audit-age, or lower these settings"
            .to_owned()
    },
    cause: RefusalCause::ForgetTable,
};

/// Each of these prefixes costs some time for every write. The history, the audit log and the rules for values have one such table each.
const PREFIXES: Table = Table {
    max: 100,
    shared: 100,
    places: "prefixes with their own settings",
    hint: || for_http("remove the settings of another prefix: DELETE /v1/settings/{name}?prefix=P"),
    cause: RefusalCause::SettingsTable,
};

const HISTORIES: Table = Table {
    max: 200,
    shared: 200,
    places: "prefixes that have or recently had their own history limits",
    hint: || "retry after the time in the setting history-age".to_owned(),
    cause: RefusalCause::SettingsTable,
};

/// Returns whether the table of erased keys refuses root, or all other users.
pub(crate) fn is_forget_table_full(state: &State<LsmEngine>) -> bool {
    let used: usize = state.erased_keys().map(|(_, bytes)| bytes).sum();
    match state.rules().is_enabled {
        true => Pool::new(ERASED_KEYS.shared, used).is_full_for_users(),
        false => used >= ERASED_KEYS.max,
    }
}

/// A request that adds to a table. Keep it until the write has a result.
pub(crate) struct Addition<'a> {
    requests: &'a RequestHandler,
    identity: Identity,
    administered: PermittedKeys,
    /// Without turns, concurrent requests would all find the same free space.
    _turn: Option<MutexGuard<'a, ()>>,
}

impl RequestHandler {
    /// Checks that the caller may erase one more key.
    pub(crate) async fn admit_forget(
        &self,
        context: &Context<'_>,
        key: &Key,
    ) -> Result<Addition<'_>, Error> {
        let addition = self.begin_addition(context).await?;
        let replica = self.local_replica(context).await?;
        addition.check(&ERASED_KEYS, read(&replica.state).erased_keys(), key.bytes())?;
        Ok(addition)
    }

    /// Checks that the caller may store values for these settings and prefixes.
    pub(crate) async fn admit_prefixes(
        &self,
        context: &Context<'_>,
        mut values: Vec<(SettingId, &Bytes)>,
    ) -> Result<Option<Box<Addition<'_>>>, Error> {
        values.retain(|(_, prefix)| !prefix.is_empty());
        if values.is_empty() {
            return Ok(None);
        }
        // The boxes keep the future of a put small.
        let addition = Box::new(Box::pin(self.begin_addition(context)).await?);
        let replica = Box::pin(self.local_replica(context)).await?;
        let state = read(&replica.state);
        for (setting, prefix) in values {
            let alike = state.settings().all().filter(|(known, it, _)| {
                !known.is_empty()
                    && it.is_audit() == setting.is_audit()
                    && it.is_value_rule() == setting.is_value_rule()
            });
            let known: BTreeSet<_> = alike.map(|(known, ..)| (known, 1)).collect();
            addition.check(&PREFIXES, known, prefix)?;
            if setting.is_history() {
                addition.check(&HISTORIES, state.history_prefixes().map(|it| (it, 1)), prefix)?;
            }
        }
        Ok(Some(addition))
    }

    /// Waits for the caller's turn, and until this node has applied all earlier additions. Root needs no turn.
    async fn begin_addition(&self, context: &Context<'_>) -> Result<Addition<'_>, Error> {
        let identity = self.authorize(context, Need::User).await?;
        let late = || {
            let detail = "this node is busy with other requests that erase keys or change settings";
            Error::new(ErrorCode::Overloaded, detail).retry_after(1000)
        };
        let turn = match identity.is_unrestricted {
            true => None,
            false => Some(self.wait(context, self.limits.table_turn.lock(), late).await?),
        };
        self.wait_readable(&context.with(Consistency::Linearizable), None).await?;
        let administered = self.permitted_keys(context, Verb::Admin);
        Ok(Addition { requests: self, identity, administered, _turn: turn })
    }
}

impl Addition<'_> {
    /// Checks that a table with these names and their sizes has space for another name.
    fn check<'a>(
        &self,
        &Table { max, shared, places, hint, cause }: &Table,
        entries: impl IntoIterator<Item = (&'a Bytes, usize)>,
        added: &Bytes,
    ) -> Result<(), Error> {
        let (mut used, mut own) = (0, 0);
        for (name, size) in entries {
            if name == added {
                return Ok(());
            }
            used += size;
            own += if self.administered.contains(name) { size } else { 0 };
        }
        let checked = match self.identity.is_unrestricted {
            true if used < max => Ok(()),
            true => Err(format!("the cluster has reached its limit of {max} {places}")),
            false => Pool::new(shared, used).check_share(&self.identity, own, places),
        };
        checked.map_err(|detail| {
            self.requests.limits.refusals.record(cause, &detail);
            Error::new(ErrorCode::RequestTooLarge, detail).hint(hint())
        })
    }
}
