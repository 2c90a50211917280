//! Messages to the service manager (systemd's `Type=notify`): ready, status text, and stopping.
//!
//! For the service manager, a node of `remex serve` is ready when it listens, even if its cluster has no leader yet. Nodes
//! wait for each other, so a unit that waited for a leader could delay the boot of every machine. A node of `remex as etcd`
//! is ready only with its cluster, because the units and scripts for etcd rely on that in a rolling restart. The text of
//! `STATUS=` describes what the node waits for.
//!
//! Without `NOTIFY_SOCKET`, nothing is sent.

use std::sync::Arc;
use std::time::Duration;

use remex_model::{Admin, HealthCheck, NodeRole, Term};
use sd_notify::NotifyState;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::notify";

/// Interval of the status messages to the service manager.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// Sends the state of the node to the service manager.
#[derive(Debug)]
pub(crate) struct Notifier {
    /// The task that sends the status of the node to the service manager. Dropping this field stops the task.
    updates: JoinSet<()>,
}

impl Notifier {
    /// Starts a task that regularly sends the status of the node, and reports it as ready once `readiness` has completed.
    pub(crate) fn start(
        admin: Arc<dyn Admin>,
        readiness: impl Future<Output = ()> + Send + 'static,
    ) -> Self {
        let mut updates = JoinSet::new();
        updates.spawn(async move {
            tokio::select! {
                () = readiness => {}
                () = send_updates(&*admin, String::new()) => {}
            }
            let text = status(&*admin);
            send(&[NotifyState::Ready, NotifyState::Status(&text)]);
            send_updates(&*admin, text).await;
        });
        Self { updates }
    }

    /// Reports to the service manager that the node stops, and ends the task that sends the status.
    pub(crate) fn stopping(mut self) {
        self.updates.abort_all();
        send(&[NotifyState::Stopping, NotifyState::Status("stopping")]);
    }
}

/// Ends the start of the service.
pub(super) fn send_ready() {
    send(&[NotifyState::Ready]);
}

/// Reports a step of a long start. The conversion of a large database must not hit the time limit of the service.
pub(super) fn send_progress(status: &str) {
    let status = status.replace(['\n', '\r'], " ");
    send(&[NotifyState::ExtendTimeoutUsec(u32::MAX), NotifyState::Status(&status)]);
}

/// Never returns.
async fn send_updates(admin: &dyn Admin, mut sent: String) {
    if std::env::var_os("NOTIFY_SOCKET").is_none() {
        return std::future::pending().await;
    }
    loop {
        sleep(STATUS_INTERVAL).await;
        let text = status(admin);
        if text != sent {
            send(&[NotifyState::Status(&text)]);
            sent = text;
        }
    }
}

fn send(states: &[NotifyState<'_>]) {
    if let Err(error) = try_send(states) {
        tracing::warn!(target: LOG_TARGET, %error, "cannot send the state of this node to systemd");
    }
}

fn try_send(states: &[NotifyState<'_>]) -> std::io::Result<()> {
    // The library would take a name in the abstract namespace for a path.
    #[cfg(target_os = "linux")]
    if let Some(name) = std::env::var("NOTIFY_SOCKET").unwrap_or_default().strip_prefix('@') {
        use std::os::linux::net::SocketAddrExt;
        use std::os::unix::net::{SocketAddr, UnixDatagram};

        let lines: Vec<String> = states.iter().map(ToString::to_string).collect();
        let address = SocketAddr::from_abstract_name(name)?;
        UnixDatagram::unbound()?.send_to_addr(lines.join("\n").as_bytes(), &address)?;
        return Ok(());
    }
    sd_notify::notify(states)
}

fn status(admin: &dyn Admin) -> String {
    let status = admin.status();
    describe(status.role, status.term, &admin.readiness())
}

/// Describes the state of a node in one line: role and term, or the failed health checks.
fn describe(role: NodeRole, term: Term, checks: &[HealthCheck]) -> String {
    let failed: Vec<&str> =
        checks.iter().filter(|check| !check.ok).map(|check| check.detail.as_str()).collect();
    let text = match (failed.is_empty(), role) {
        (true, _) => format!("{} in term {term}", role.as_str()),
        (false, NodeRole::Waiting | NodeRole::Repairing) => failed.join("; "),
        (false, _) => format!("{}, not ready: {}", role.as_str(), failed.join("; ")),
    };
    // In the protocol of systemd, a line break would start another variable.
    text.replace(['\n', '\r'], " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(ok: bool, detail: &str) -> HealthCheck {
        HealthCheck { name: "x", ok, detail: detail.to_owned() }
    }

    #[test]
    fn describe_returns_role_or_failed_checks() {
        let good = [check(true, "n1 leads")];
        assert_eq!(describe(NodeRole::Leader, Term(7), &good), "leader in term 7");
        let bad = [check(true, "n1 leads"), check(false, "no leader is known"), check(false, "x")];
        assert_eq!(
            describe(NodeRole::Follower, Term(7), &bad),
            "follower, not ready: no leader is known; x"
        );
        let waits = [check(false, "waiting for\nother nodes")];
        assert_eq!(describe(NodeRole::Waiting, Term(0), &waits), "waiting for other nodes");
    }
}
