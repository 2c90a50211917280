//! The name, the severity and the advice for each cause of refusals.

use remex_model::RefusalCause;

/// In a title, this stands for the name of the member.
pub(super) const MEMBER: &str = "{member}";

/// In a fix, this stands for the client URL of the member.
pub(super) const URL: &str = "{url}";

const DISARM: &str = "etcdctl alarm disarm --endpoints {url}";

pub(super) struct Definition {
    pub(super) cause: RefusalCause,
    /// The code of the finding, and the label of the metric.
    pub(super) code: &'static str,
    pub(super) is_critical: bool,
    /// `None` if the checks of the quorum or the disks have a more exact finding.
    pub(super) advice: Option<Advice>,
}

pub(super) struct Advice {
    pub(super) title: &'static str,
    /// Whether the finding is about one member, and not the whole cluster.
    pub(super) is_local: bool,
    /// The sentences that lead to the fix.
    pub(super) step: &'static str,
    pub(super) fix: &'static str,
}

pub(super) const DEFINITIONS: &[Definition] = &[
    Definition {
        cause: RefusalCause::NoLeader,
        code: "no_leader",
        is_critical: true,
        advice: None,
    },
    Definition {
        cause: RefusalCause::NotReady,
        code: "not_ready",
        is_critical: false,
        advice: None,
    },
    Definition {
        cause: RefusalCause::DiskFull,
        code: "disk_full",
        is_critical: true,
        advice: None,
    },
    Definition {
        cause: RefusalCause::ClusterVersion,
        code: "cluster_version",
        is_critical: false,
        advice: Some(Advice {
            title: "The cluster refuses requests that need a higher cluster version",
            is_local: false,
            step: "Start the members that are down, and upgrade those with an earlier release. \
                   To list the members:",
            fix: "remex status",
        }),
    },
    Definition {
        cause: RefusalCause::AlarmNoSpace,
        code: "alarm_nospace",
        is_critical: true,
        advice: Some(Advice {
            title: "The alarm NOSPACE refuses the puts of etcd clients",
            is_local: false,
            step: "The data has exceeded --quota-backend-bytes, or a client has raised the \
                   alarm. Delete keys, or restart the nodes with a larger quota. Then clear the \
                   alarm, with your usual credentials for etcdctl:",
            fix: DISARM,
        }),
    },
    Definition {
        cause: RefusalCause::AlarmCorrupt,
        code: "alarm_corrupt",
        is_critical: true,
        advice: Some(Advice {
            title: "The alarm CORRUPT refuses the writes of etcd clients",
            is_local: false,
            step: "Only a client raises this alarm, and `remex audit` shows which one. Once you \
                   trust the data, clear the alarm, with your usual credentials for etcdctl:",
            fix: DISARM,
        }),
    },
    Definition {
        cause: RefusalCause::QuotaExceeded,
        code: "quota_exceeded",
        is_critical: false,
        advice: Some(Advice {
            title: "A quota refuses writes",
            is_local: false,
            step: "Delete keys, revoke leases, or let root raise the quota. To see the limits \
                   and their usage:",
            fix: "remex quota ls",
        }),
    },
    Definition {
        cause: RefusalCause::RateLimited,
        code: "rate_limited",
        is_critical: false,
        advice: Some(Advice {
            title: "A quota refuses requests or watches on {member}",
            is_local: true,
            step: "Send fewer requests, close watches, or let root raise the quota. To see the \
                   limits:",
            fix: "remex quota ls",
        }),
    },
    Definition {
        cause: RefusalCause::Leases,
        code: "leases_full",
        is_critical: false,
        advice: Some(Advice {
            title: "The cluster refuses new leases",
            is_local: false,
            step: "Revoke unused leases, or attach several keys to one lease. To list the \
                   leases:",
            fix: "remex lease ls",
        }),
    },
    Definition {
        cause: RefusalCause::Sessions,
        code: "sessions_full",
        is_critical: false,
        advice: Some(Advice {
            title: "The cluster refuses new sessions",
            is_local: false,
            step: "Let each program reuse one client, or close its sessions. To see which \
                   prefixes are busy:",
            fix: "remex top",
        }),
    },
    Definition {
        cause: RefusalCause::ForgetTable,
        code: "forget_table_full",
        is_critical: false,
        advice: Some(Advice {
            title: "The cluster refuses to erase more keys",
            is_local: false,
            step: "An erased key stays in a table until the history and the audit log no longer \
                   reach back to it. Wait, or lower history-age and audit-age. To see them:",
            fix: "remex settings",
        }),
    },
    Definition {
        cause: RefusalCause::AuthTable,
        code: "auth_table_full",
        is_critical: false,
        advice: Some(Advice {
            title: "The cluster refuses new users, roles or tokens",
            is_local: false,
            step: "Remove the unused ones. To see the commands:",
            fix: "remex auth --help",
        }),
    },
    Definition {
        cause: RefusalCause::QuotaTable,
        code: "quota_table_full",
        is_critical: false,
        advice: Some(Advice {
            title: "The cluster refuses new quotas",
            is_local: false,
            step: "Remove unused quotas. To list them:",
            fix: "remex quota ls",
        }),
    },
    Definition {
        cause: RefusalCause::SettingsTable,
        code: "settings_table_full",
        is_critical: false,
        advice: Some(Advice {
            title: "The cluster refuses settings for more prefixes",
            is_local: false,
            step: "Remove the settings of other prefixes. Removed history settings still count \
                   for the time in history-age. To list the settings:",
            fix: "remex settings",
        }),
    },
    Definition {
        cause: RefusalCause::Connections,
        code: "connections_full",
        is_critical: false,
        advice: Some(Advice {
            title: "{member} refuses new connections",
            is_local: true,
            step: "Spread the clients over the members, or raise a low limit for open files. To \
                   list the connections, run this on its machine:",
            fix: "ss -tn state established",
        }),
    },
    Definition {
        cause: RefusalCause::Streams,
        code: "streams_full",
        is_critical: false,
        advice: Some(Advice {
            title: "{member} refuses new watches and other streams",
            is_local: true,
            step: "Close unused watches, spread them over the members, or raise a low limit for \
                   open files. To limit the watches of a user, see:",
            fix: "remex quota set --help",
        }),
    },
    Definition {
        cause: RefusalCause::Memory,
        code: "memory_full",
        is_critical: false,
        advice: Some(Advice {
            title: "{member} has no memory for more requests",
            is_local: true,
            step: "Clients send many large requests at once, or read their responses slowly. To \
                   see which prefixes are busy:",
            fix: "remex top",
        }),
    },
    Definition {
        cause: RefusalCause::Overloaded,
        code: "overloaded",
        is_critical: false,
        advice: Some(Advice {
            title: "{member} is overloaded and refuses requests",
            is_local: true,
            step: "Send fewer requests at a time, or limit a user with a quota. To see the load \
                   and the speed of the disks:",
            fix: "remex top",
        }),
    },
    Definition {
        cause: RefusalCause::Snapshots,
        code: "snapshots_busy",
        is_critical: false,
        advice: Some(Advice {
            title: "{member} refuses to send more snapshots",
            is_local: true,
            step: "Wait for the running downloads, or use another member. To list the members:",
            fix: "remex status",
        }),
    },
    Definition {
        cause: RefusalCause::Learner,
        code: "learner",
        is_critical: false,
        advice: Some(Advice {
            title: "{member} is a learner and refuses etcd clients",
            is_local: true,
            step: "Promote it, or give the clients only the URLs of voters. To see the roles \
                   and the URLs:",
            fix: "remex status",
        }),
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_cause_has_one_definition() {
        let defined = DEFINITIONS.iter().map(|it| it.cause as usize);
        assert!(defined.eq(0..=RefusalCause::Learner as usize));
    }
}
