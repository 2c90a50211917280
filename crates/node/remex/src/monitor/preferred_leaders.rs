//! Finds the entries of the setting `preferred-leaders` that cannot lead.

use remex_input::shell::quoted;
use remex_model::{ClusterView, MemberRole, PreferredLeaders};

use super::checks::{Check, member_command};
use super::observation::Examination;
use crate::peers::cluster::Cluster;
use crate::requests::context::NodeContext;

pub(super) fn examine(node: &NodeContext, view: &ClusterView, examination: &mut Examination) {
    let setting = node.requests.limits.preferred_leaders.load();
    // A node without a replica may not know the members.
    if setting.is_empty() || node.requests.ready_replica().is_none() {
        examination.checks.retain(|check| check.name != Check::Leaders.name());
        return;
    }
    if let Some(replica) = node.requests.ready_replica() {
        examine_links(&replica.cluster, &setting, examination);
    }
    let find = |entry: &str| {
        view.members.iter().find(|it| PreferredLeaders::matches(entry, it.id, &it.name))
    };
    let is_voter = |entry: &&str| {
        find(entry).is_some_and(|it| it.role == MemberRole::Voter || it.auto_promote)
    };
    let (voters, others): (Vec<&str>, Vec<&str>) = setting.entries().partition(is_voter);
    for entry in others {
        let (detail, fix) = match find(entry) {
            Some(learner) => (
                "It is a learner, so it cannot lead. Remove it from preferred-leaders, or make it a voter:",
                member_command("promote", learner, view),
            ),
            None => (
                "The cluster has no such member: it was removed or replaced, or the setting is from a \
                 restored backup. Add a voter with this name, or correct the setting:",
                setting_command(&voters),
            ),
        };
        let title = format!("The preferred leader {entry} is not a voter");
        examination.public.push(Check::Leaders.finding(
            "preferred_not_voter",
            None,
            title,
            detail,
            fix,
        ));
    }
}

/// Reports the broken links that keep the leadership from returning.
fn examine_links(cluster: &Cluster, setting: &PreferredLeaders, examination: &mut Examination) {
    let preferred = cluster.preferred_voters(setting);
    let needs_return = cluster.leader().is_some_and(|leader| !preferred.contains(&leader));
    if !needs_return || !cluster.has_observed_peers() {
        return;
    }
    // A voter that is not healthy has a finding of its own.
    for id in preferred.into_iter().filter(|id| cluster.is_healthy(*id)) {
        let Some(other) = cluster.list_cut_off(id).pop() else { continue };
        let name = cluster.name(id);
        let other = cluster.name(other);
        let title = format!("The preferred leader {name} has no contact with {other}");
        let detail = "The leadership does not return, because that would cut off a member. Check \
            the network between their peer addresses, which this command shows:";
        let fix = "remex cluster members";
        examination.public.push(Check::Leaders.finding(
            "preferred_cut_off",
            None,
            title,
            detail,
            fix,
        ));
    }
}

fn setting_command(voters: &[&str]) -> String {
    if voters.is_empty() {
        return "remex settings preferred-leaders --unset".to_owned();
    }
    format!("remex settings preferred-leaders {}", quoted(&voters.join(",")))
}
