//! Messages of a node on standard output: what the node waits for, and its banner once it serves.

use std::io::{self, IsTerminal};
use std::net::SocketAddr;
use std::time::Duration;

use remex::Config;
use remex_daemon::Serving;
use remex_daemon::addresses::{Addresses, reachable};
use remex_model::Admin;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::terminal::{output, shell};

/// After this time, a node that does not serve yet prints what it waits for.
const START_MAX: Duration = Duration::from_secs(1);
/// Interval of checks whether the node serves requests, until [`START_MAX`].
const CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// Interval of checks whether the node serves requests, after [`START_MAX`]. It is longer, because a node can wait
/// for days.
const CHECK_INTERVAL_MAX: Duration = Duration::from_millis(250);

/// What a node waits for, and what the user can do.
type Wait = (&'static str, String);

/// Prints the banner once the node serves. Until then, prints what the node waits for.
pub(super) fn announce(tasks: &mut JoinSet<()>, serving: Serving<'_>) {
    let Serving { node, config, addresses, was_member } = serving;
    let admin = node.admin();
    let peers = node.peer_address();
    let text = banner(config, peers, addresses, admin.maintenance().mirror.is_some());
    let address = config.peer_advertise.clone().unwrap_or_else(|| peers.to_string());
    // The only voter of a cluster does not wait for other nodes.
    let is_alone = admin.cluster().quorum.voters == 1;
    let wait = if is_alone { None } else { wait_at_start(config, was_member, &address) };
    // Writing the banner fails only if the parent process has closed standard output.
    let Some(wait) = wait else {
        output::write(text.as_bytes()).ok();
        return;
    };
    tasks.spawn(async move {
        until_served(&*admin, wait).await;
        output::write(text.as_bytes()).ok();
    });
}

/// Returns once the node belongs to a cluster with a leader. Until then, prints what the node waits for.
async fn until_served(admin: &dyn Admin, (what, mut step): Wait) {
    let (start, mut printed) = (Instant::now(), String::new());
    loop {
        let checks = admin.readiness();
        let mut needed = checks.iter().filter(|check| ["cluster", "leader"].contains(&check.name));
        // Before a node belongs to a cluster, the health check `leader` does not exist.
        if needed.clone().count() == 2 && needed.all(|check| check.ok) {
            return;
        }
        // The health check `join` describes what the node waits for now. That can change after the start.
        if let Some(check) = checks.iter().find(|check| check.name == "join") {
            step.clone_from(&check.detail);
        }
        if step != printed && start.elapsed() >= START_MAX {
            let version = env!("CARGO_PKG_VERSION");
            output::write(format!("Remex {version} waits {what}\n  {step}\n").as_bytes()).ok();
            printed.clone_from(&step);
        }
        sleep(if printed.is_empty() { CHECK_INTERVAL } else { CHECK_INTERVAL_MAX }).await;
    }
}

/// Returns what a node with these settings waits for when it starts, or `None` if it does not wait. `address` is its
/// own peer address.
fn wait_at_start(config: &Config, is_member: bool, address: &str) -> Option<Wait> {
    let others: Vec<&str> =
        config.join.iter().map(String::as_str).filter(|other| *other != address).collect();
    let others = others.join(", ");
    Some(if is_member {
        ("for the other members of its cluster", "Start a majority of the members.".to_owned())
    } else if config.wait {
        let program = shell::program();
        let step = format!(
            "Run this command, with the URL of a member of the cluster:\n  \
             {program} cluster add {address} -e http://HOST:PORT"
        );
        ("for an invitation", step)
    } else if config.expect.is_some() || config.first_start {
        let step = format!("Start the other nodes with the same list of nodes: {others}");
        ("for the other nodes of its cluster", step)
    } else if others.is_empty() {
        return None;
    } else {
        let step = format!("A member of the cluster must run at one of these addresses: {others}");
        ("to join a cluster", step)
    })
}

/// Returns the text that a node prints once it serves.
fn banner(config: &Config, peers: SocketAddr, addresses: &Addresses, is_mirror: bool) -> String {
    let Config { client_url: url, data_dir, .. } = config;
    let data_dir = data_dir.canonicalize().unwrap_or_else(|_| data_dir.clone());
    let tls = config.security.tls.as_ref().filter(|_| url.starts_with("https://"));
    let cacert = shell::cacert_option(tls.map(|tls| &*tls.files().cacert));
    let scheme = if tls.is_some() { "https" } else { "http" };
    let (program, option) = (shell::program(), shell::endpoint_option(url) + &cacert);
    let (mut listening, mut examples) = (String::new(), String::new());
    for (protocol, address) in &addresses.dialects {
        let url = format!("{scheme}://{}", reachable(*address));
        listening.push_str(&format!("  {}  {url}\n", protocol.name));
        examples.push_str(&format!("  {}{cacert}\n", (protocol.example)(&url)));
    }
    // A mirror would refuse the examples, which write.
    let examples = match is_mirror {
        true => format!("  {program} status{option}\n"),
        false => format!(
            "  curl{cacert} -X PUT {url}/v1/kv/hello -d '\"world\"'\n  {program} get hello{option}\n\
             {examples}"
        ),
    };
    let stop = if io::stdout().is_terminal() { "Ctrl-C stops the node.\n" } else { "" };
    format!(
        "Remex {} serves {url}\n  data   {}\n  peers  {peers}\n{listening}\
         Console: {url}/console/\n\
         Try:\n{examples}{stop}",
        env!("CARGO_PKG_VERSION"),
        data_dir.display(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_at_start_names_the_next_step() {
        let config = |change: fn(&mut Config)| {
            let mut config = Config::new("unused");
            config.join = vec!["a:1".to_owned(), "b:1".to_owned()];
            change(&mut config);
            config
        };
        let joining = config(|_| {});
        let creating = config(|config| config.expect = Some(2));
        let waiting = config(|config| (config.wait, config.join) = (true, Vec::new()));
        for (config, is_member, parts) in [
            (&joining, false, ["to join a cluster", "addresses: b:1\n"]),
            (&creating, false, ["the other nodes", "list of nodes: b:1\n"]),
            (&creating, true, ["the other members", "a majority"]),
            (&waiting, false, ["an invitation", "cluster add a:1 -e"]),
        ] {
            let (what, step) = wait_at_start(config, is_member, "a:1").unwrap();
            let text = format!("{what}\n{step}\n");
            assert!(parts.iter().all(|part| text.contains(part)), "{text}");
        }
        assert_eq!(wait_at_start(&Config::new("unused"), false, "a:1"), None);
    }
}
