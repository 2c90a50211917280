//! The limits for requests on this node.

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

/// The limits for requests on this node.
#[derive(Debug)]
pub(crate) struct NodeLimits {
    /// The limits in the options of this node. They apply until the cluster has stored its settings.
    from_options: Limits,
    current: ArcSwap<Limits>,
    pub(crate) quotas: NodeQuotas,
    pub(crate) refusals: Refusals,
    pub(crate) large_values: LargeValues,
    pub(crate) contested_keys: ContestedKeys,
    /// Locked from the check of a user's share of a table until the write is applied.
    pub(crate) table_turn: Mutex<()>,
    /// Each write that needs the replaced records holds a clone.
    pub(crate) needs_previous: Arc<()>,
    audits_keys: AtomicBool,
    pub(crate) value_rules: ArcSwap<ValueRules>,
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

    /// Applies the stored settings of the cluster.
    pub(crate) fn apply(&self, settings: &ClusterSettings) {
        self.value_rules.store(Arc::clone(settings.value_rules()));
        self.preferred_leaders.store(Arc::clone(settings.preferred_leaders()));
        let limits = settings.limits(&self.from_options);
        self.current.store(Arc::new(limits));
        let quotas_have_changed = self.quotas.apply(&settings.quotas);
        if quotas_have_changed {
            self.refusals.clear_quotas();
        }
        self.audits_keys.store(settings.audits_keys(), Ordering::Relaxed);
    }
}
