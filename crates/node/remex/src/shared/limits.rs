//! [`NodeLimits`]: the settings and counters with which this node checks requests.
//!
//! The settings of the cluster are part of the replicated state. The driver thread copies them here when it applies a
//! change, so that a request can read them without locking the state. The counters and locks exist only in the memory of
//! this node.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use remex_command::{CheckMark, Op};
use remex_model::value_rules::ValueRules;
use remex_model::{ClusterSettings, Limits, PreferredLeaders};
use tokio::sync::Mutex;

use crate::shared::contested_keys::ContestedKeys;
use crate::shared::large_values::LargeValues;
use crate::shared::quotas::NodeQuotas;
use crate::shared::refusals::Refusals;

/// What the requests of a node share with each other and with its driver thread.
#[derive(Debug)]
pub(crate) struct NodeLimits {
    /// The limits in the options of this node. They apply until the cluster has stored its settings.
    from_options: Limits,
    /// The limits in force: the settings of the cluster, or else `from_options`.
    current: ArcSwap<Limits>,
    /// Counts the requests and open watches for the quotas that each node enforces by itself.
    pub(crate) quotas: NodeQuotas,
    /// Why requests were recently refused, for the findings of `remex doctor`.
    pub(crate) refusals: Refusals,
    /// The sizes of large values, from which a write estimates how much data it replaces.
    pub(crate) large_values: LargeValues,
    /// The keys whose other writes wait for a patch.
    pub(crate) contested_keys: ContestedKeys,
    /// Locked from the check of a user's share of a table until the write is applied. Otherwise concurrent writes could
    /// all pass the check, and exceed the share together.
    pub(crate) table_turn: Mutex<()>,
    /// Counts the running writes that return the records which they replace: each holds a clone. While no write or
    /// watcher needs these records, applying a put can skip reading the large value that it replaces.
    pub(crate) needs_previous: Arc<()>,
    audits_keys: AtomicBool,
    /// The formats and schemas that values must have.
    pub(crate) value_rules: ArcSwap<ValueRules>,
    /// The members that should lead. This is no limit, but it arrives with the other settings.
    pub(crate) preferred_leaders: ArcSwap<PreferredLeaders>,
}

impl NodeLimits {
    pub(crate) fn new(from_options: Limits) -> Self {
        Self {
            current: ArcSwap::from_pointee(from_options.clone()),
            from_options,
            quotas: NodeQuotas::default(),
            needs_previous: Arc::default(),
            refusals: Refusals::default(),
            large_values: LargeValues::new(),
            contested_keys: ContestedKeys::default(),
            table_turn: Mutex::default(),
            audits_keys: AtomicBool::new(false),
            value_rules: ArcSwap::default(),
            preferred_leaders: ArcSwap::default(),
        }
    }

    /// Returns the limits that are in force now.
    pub(crate) fn get(&self) -> Arc<Limits> {
        self.current.load_full()
    }

    /// See [`remex_model::Settings::audits_keys`].
    pub(crate) fn audits_keys(&self) -> bool {
        self.audits_keys.load(Ordering::Relaxed)
    }

    /// Returns whether a rule that this node knows applies to a value of the operation.
    pub(crate) fn has_value_rule(&self, op: &Op) -> bool {
        CheckMark::of(op, &self.value_rules.load()).is_some()
    }

    /// Copies the stored settings of the cluster, so that later requests are checked against them.
    pub(crate) fn apply(&self, settings: &ClusterSettings) {
        self.value_rules.store(Arc::clone(settings.value_rules()));
        self.preferred_leaders.store(Arc::clone(settings.preferred_leaders()));
        let limits = settings.limits(&self.from_options);
        self.current.store(Arc::new(limits));
        let quotas_have_changed = self.quotas.apply(&settings.quotas);
        if quotas_have_changed {
            // A finding about a quota must end as soon as an operator has raised the quota.
            self.refusals.clear_quotas();
        }
        self.audits_keys.store(settings.audits_keys(), Ordering::Relaxed);
    }
}
