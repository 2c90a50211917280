//! The checks of `remex doctor`, and the commands that several findings share.

use std::net::SocketAddr;

use remex_input::hint::NodeOption::Join;
use remex_input::shell::quoted;
use remex_model::monitor::Finding;
use remex_model::{ClusterView, MemberView};

use crate::requests::context::NodeContext;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Check {
    Quorum,
    DiskSpeed,
    DiskSpace,
    Clocks,
    Certificates,
    Versions,
    History,
    Exposure,
    Backups,
    Clients,
    Mirror,
    Swap,
    Timeouts,
    Leaders,
}

impl Check {
    pub(super) const ALL: [Self; 14] = [
        Self::Quorum,
        Self::DiskSpeed,
        Self::DiskSpace,
        Self::Clocks,
        Self::Certificates,
        Self::Versions,
        Self::History,
        Self::Exposure,
        Self::Backups,
        Self::Clients,
        Self::Mirror,
        Self::Swap,
        Self::Timeouts,
        Self::Leaders,
    ];

    /// Returns the name in the API, and what the check expects.
    pub(super) fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::Quorum => {
                ("quorum", "all members work, and a cluster of several voters can lose one")
            }
            Self::DiskSpeed => ("disk_speed", "each disk syncs within 20 ms"),
            Self::DiskSpace => ("disk_space", "no disk is nearly full"),
            Self::Clocks => ("clocks", "the clocks differ by less than 500 ms"),
            Self::Certificates => ("certificates", "no certificate expires within 30 days"),
            Self::Versions => ("versions", "all members run the same release"),
            Self::History => ("history", "no other limit ends the history before history-age"),
            Self::Exposure => ("exposure", "ports beyond loopback need TLS and credentials"),
            Self::Backups => ("backups", "the backups of the schedule succeed in time"),
            Self::Clients => ("clients", "no alarm, quota or limit refuses clients"),
            Self::Mirror => ("mirror", "the mirror follows etcd"),
            Self::Swap => ("swap", "etcd's members had equal keys, history, leases and accounts"),
            Self::Timeouts => ("timeouts", "the timeouts are long enough for the round trips"),
            Self::Leaders => ("leaders", "all preferred leaders are connected voters"),
        }
    }

    pub(super) fn name(self) -> &'static str {
        self.describe().0
    }

    /// Returns whether every user may see what members report for a check. The other checks show paths on the machines, or
    /// weak points.
    pub(super) fn is_public(name: &str) -> bool {
        let public = [
            Self::Quorum,
            Self::DiskSpeed,
            Self::Clocks,
            Self::Versions,
            Self::History,
            Self::Clients,
            Self::Mirror,
            Self::Swap,
            Self::Timeouts,
            Self::Leaders,
        ];
        public.iter().any(|check| check.name() == name)
    }

    /// Returns a warning of this check.
    pub(super) fn finding(
        self,
        code: &str,
        member: Option<&str>,
        title: impl Into<String>,
        detail: impl Into<String>,
        fix: impl Into<String>,
    ) -> Finding {
        let mut finding = Finding::default();
        (finding.code, finding.check) = (code.to_owned(), self.name().to_owned());
        finding.member = member.map(str::to_owned);
        (finding.title, finding.detail, finding.fix) = (title.into(), detail.into(), fix.into());
        finding
    }
}

pub(super) fn critical_if(is_critical: bool, mut finding: Finding) -> Finding {
    finding.is_critical = is_critical;
    finding
}

/// Returns the command `remex cluster VERB` for a member.
pub(super) fn member_command(verb: &str, member: &MemberView, view: &ClusterView) -> String {
    let is_unique = view.members.iter().filter(|other| other.name == member.name).count() == 1;
    match is_unique && !member.name.starts_with('-') {
        true => format!("remex cluster {verb} {}", quoted(&member.name)),
        false => format!("remex cluster {verb} {}", member.id),
    }
}

/// Returns the command that waits until a member is ready.
pub(super) fn wait_command(member: &MemberView) -> String {
    match member.client_url.as_str() {
        "" => "remex health --wait".to_owned(),
        url => format!("remex health --wait -e {}", quoted(url)),
    }
}

/// Returns a sentence and the command for a new node that joins through a member.
pub(super) fn add_voter(
    node: &NodeContext,
    member: &MemberView,
    view: &ClusterView,
) -> (String, String) {
    if node.config.security.tls.as_ref().is_some_and(|tls| tls.is_foreign()) {
        let step = "To add a voter, start a node with the same kind of certificates, \
            --initial-cluster-state existing, and itself and the members in --initial-cluster. To \
            list the members:";
        return (step.to_owned(), "remex cluster members".to_owned());
    }
    if node.config.security.tls.is_some() {
        let step =
            format!("To add a voter, create a token for its options {Join} and --token-file:");
        return (step, "remex cluster join-token".to_owned());
    }
    let is_free = |name: &String| view.members.iter().all(|member| member.name != *name);
    let name = (view.members.len() + 1..).map(|number| format!("n{number}")).find(is_free);
    let (name, address) = (name.unwrap_or_default(), &member.peer_address);
    let is_local = address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback());
    let (step, listen) = match is_local {
        true => (
            "To add a voter, run this on the same machine:",
            "--listen 127.0.0.1:0 --peer-listen 127.0.0.1:0",
        ),
        false => (
            "To add a voter, run this on a new machine:",
            r#"--listen "$(hostname -I | cut -d' ' -f1):7480" --peer-listen "$(hostname -I | cut -d' ' -f1):7481""#,
        ),
    };
    let has_secret = node.config.security.peer_secret.is_some();
    let secret = if has_secret { " --peer-secret-file peer-secret" } else { "" };
    let join = quoted(address);
    (
        step.to_owned(),
        format!("remex serve --name {name} --data-dir remex-{name} {listen} --join {join}{secret}"),
    )
}

/// Returns the finding for a disk that does not respond. `cause` is a sentence.
pub(super) fn disk_hangs(member: &MemberView, cause: &str, view: &ClusterView) -> Finding {
    let name = &member.name;
    let title = format!("The disk of {name} hangs");
    // Most disks recover, and a removal cannot be undone. So it is not the command to paste.
    let last_resort = match view.members.len() > 1 && !view.quorum.is_lost() {
        true => " Replace the member only if its disk does not recover.",
        false => "",
    };
    let detail =
        format!("{cause}{last_resort} Look for errors of the disk on the machine of {name}:");
    let fix = "sudo dmesg | tail -n 30".to_owned();
    critical_if(true, Check::DiskSpeed.finding("disk_hangs", Some(name), title, detail, fix))
}

/// Returns a time in its largest unit, rounded down, as options accept it.
pub(super) fn rough_time(ms: u64) -> String {
    match ms {
        0..2_000 => format!("{ms}ms"),
        2_000..120_000 => format!("{}s", ms / 1000),
        120_000..7_200_000 => format!("{}m", ms / 60_000),
        7_200_000..172_800_000 => format!("{}h", ms / 3_600_000),
        _ => format!("{}d", ms / 86_400_000),
    }
}
