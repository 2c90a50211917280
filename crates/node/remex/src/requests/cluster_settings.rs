//! Stores the first settings of a cluster.

use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_command::Op;
use remex_model::{ClusterVersion, Context, Limits, Setting, SettingId, Write};

use crate::Config;
use crate::requests::context::NodeContext;
use crate::unpoisoned::read;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::cluster_settings";

/// Interval at which the leader checks whether the settings have values.
const PAUSE: Duration = Duration::from_secs(1);

/// Time limit for storing the first values.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Stores the options of the leader as the first settings of the cluster. Keeps values that a client has set before.
/// In an existing cluster, waits until the cluster version has risen, because a stored setting would prevent
/// a downgrade.
pub(crate) async fn store_first_values(node_context: Arc<NodeContext>) {
    let requests = &node_context.requests;
    let is_new = read(&requests.next_replica().await.state).revision().get() == 1;
    loop {
        tokio::time::sleep(PAUSE).await;
        // A new leader may not have applied the entry with the settings yet.
        let context = Context::of_node(Instant::now() + TIMEOUT);
        let Ok(replica) = requests.wait_readable(&context, None).await else { continue };
        let stored = Arc::clone(read(&replica.state).settings());
        let missing = first_values(&node_context.config)
            .filter(|(setting, _)| stored.get(*setting).is_none());
        let missing: Vec<_> = missing.collect();
        if missing.is_empty() {
            warn_about_ignored_options(&node_context);
            return;
        }
        let leads = replica.cluster.leader() == Some(replica.cluster.local_member.id);
        let is_supported = replica.cluster.membership().version() >= ClusterVersion::LEASES;
        if leads && (is_new || is_supported) {
            // Otherwise the cluster stores ordinary limits, and each node with a higher option uses that.
            let may_be_huge = is_new
                && missing
                    .iter()
                    .any(|(setting, value)| *value > Limits::ordinary_max(setting.id()))
                && requests.require_version(&context, ClusterVersion::HUGE_VALUES).await.is_ok();
            let set = |(setting, value): (Setting, u64)| match may_be_huge {
                true => Write::SetFirst { setting, value },
                false => Write::SetFirst {
                    setting,
                    value: value.min(Limits::ordinary_max(setting.id())),
                },
            };
            let proposal = Op::writes(missing.into_iter().map(set).collect()).into();
            if let Err(error) = requests.commit(&context, proposal).await {
                tracing::debug!(
                    target: LOG_TARGET,
                    %error, "cannot store the first settings of the cluster, still retrying"
                );
            }
        }
    }
}

/// Returns the default of a setting that is also in the configuration of a node.
pub(crate) fn default_value(setting: SettingId) -> Option<u64> {
    let is_configured = first_values(&Config::new("")).any(|(other, _)| other.id() == setting);
    is_configured.then(|| setting.default_value())
}

/// Returns the settings that are also in the configuration of a node, with their values there.
fn first_values(config: &Config) -> impl Iterator<Item = (Setting, u64)> + use<> {
    let history = [
        (SettingId::HISTORY_AGE, config.history_age_ms),
        (SettingId::HISTORY_BYTES, config.history_bytes),
    ];
    let values = config.limits.fitted().as_settings().chain(history);
    values.filter_map(|(id, value)| Some((Setting::from_id(id)?, value)))
}

/// Warns if an option of this node differs from the default and from the stored setting.
fn warn_about_ignored_options(node_context: &NodeContext) {
    let Some(replica) = node_context.requests.ready_replica() else { return };
    let settings = Arc::clone(read(&replica.state).settings());
    let limits = node_context.requests.limits.get();
    for (setting, value) in first_values(&node_context.config) {
        let is_in_force = limits.as_settings().any(|limit| limit == (setting.id(), value));
        if !is_in_force
            && ![setting.id().default_value(), setting.id().earlier_default()].contains(&value)
            && settings.get(setting).is_some_and(|stored| stored != value)
        {
            let (name, stored) = (setting.name(), settings.get(setting).unwrap_or_default());
            tracing::warn!(
                target: LOG_TARGET,
                option = %name, value, stored,
                "ignored an option, because the cluster has stored another value; to change it, \
                 run: remex settings {name} VALUE"
            );
        }
    }
}
