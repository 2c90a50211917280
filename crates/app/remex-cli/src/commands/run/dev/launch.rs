//! The command line that starts a node.

use std::path::Path;

use remex_client::{ClientTls, Endpoint};
use remex_daemon::settings::{self, JOIN_TOKEN_VARIABLE};
use remex_dialects::Dialect;
use remex_input::lookup;

use super::directory::Directory;
use super::layout::{Layout, Member, local};
use crate::terminal::exit::Failure;

/// The data that `remex dev` needs to start the nodes of a cluster.
pub(super) struct Cluster {
    pub(super) layout: Layout,
    pub(super) directory: Directory,
    /// Log level of the nodes. `None` for the default.
    pub(super) log_level: Option<String>,
    pub(super) wants_sample: bool,
}

impl Cluster {
    /// Returns the endpoints of all nodes, for requests of `remex dev` itself.
    pub(super) fn endpoints(&self) -> Result<Vec<Endpoint>, Failure> {
        let tls = match self.directory.cacert() {
            Some(file) => Some(ClientTls::load(Some(&file), None)?),
            None => None,
        };
        let endpoint = |member: &Member| {
            let url = self.directory.url(member.client_port);
            let endpoint: Endpoint = url.parse().expect("the URL of a port is valid");
            endpoint.with_optional_tls(tls.clone())
        };
        Ok(self.layout.members.iter().map(endpoint).collect())
    }
}

/// Returns the arguments of this program that start a node of a cluster.
pub(super) fn arguments(member: &Member, cluster: &Cluster) -> Vec<String> {
    let Cluster { layout, directory, log_level, .. } = cluster;
    let nodes = layout.members.len();
    // All nodes run on this machine, so each node gets only a share of the CPU cores for its worker threads.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut options = vec![
        ("listen", local(member.client_port)),
        ("peer-listen", member.peer_address()),
        ("worker-threads", (cores / nodes).max(1).to_string()),
    ];
    options.extend(directory.tls().map(|folder| ("tls", folder)));
    options.extend(log_level.iter().map(|level| ("log-level", level.clone())));
    let dialects = member.dialects.iter();
    let dialects = dialects.map(|(name, port)| ("dialect", format!("{name}={}", local(*port))));
    if lookup::may_exist(Path::new(&directory.raft_cluster_file(&member.name))) {
        let options = raft_options(member, directory).into_iter().chain(options).chain(dialects);
        let options = options.map(|(name, text)| format!("--{name}={text}"));
        return ["as", "raft"].map(str::to_owned).into_iter().chain(options).collect();
    }
    let mut first =
        vec![("name", member.name.clone()), ("data-dir", directory.data_dir(&member.name))];
    let settings = directory.settings_file(&member.name);
    let has_settings = lookup::may_exist(Path::new(&settings));
    if has_settings {
        first.insert(0, ("config", settings));
    }
    // If the settings file already lists APIs of other stores, `--dialect` is omitted, because the option would replace
    // the whole list.
    if !has_settings || !member.dialects.is_empty() {
        options.extend(client_port_dialects().map(|dialect| ("dialect", dialect.to_string())));
    }
    if nodes > 1 {
        let peers: Vec<String> = layout.members.iter().map(Member::peer_address).collect();
        options.push(("join", peers.join(",")));
        options.push(("expect", nodes.to_string()));
    }
    let options = first.into_iter().chain(options).chain(dialects);
    let options = options.flat_map(|(name, text)| [format!("--{name}"), text]);
    std::iter::once("serve".to_owned()).chain(options).collect()
}

/// Returns the APIs of other stores that every node serves on its client port. That is safe, because only this
/// machine can reach the port.
pub(super) fn client_port_dialects() -> impl Iterator<Item = Dialect> {
    Dialect::all().filter(|dialect| dialect.fits_client_port())
}

/// Returns options of `remex as raft`, which starts a node with the command line of the imitated store `raft`.
fn raft_options(member: &Member, directory: &Directory) -> Vec<(&'static str, String)> {
    let folder = directory.folder(&member.name);
    let text = str::to_owned;
    vec![
        ("id", member.name.clone()),
        ("api-port", member.client_port.to_string()),
        ("rpc-port", member.peer_port.to_string()),
        ("log-entry-path", format!("{folder}/data/entry")),
        ("log-metadata-path", format!("{folder}/data/metadata/metadata.json")),
        ("raft-state-path", format!("{folder}/state/state.json")),
        ("join-mode", text("cluster-file")),
        ("cluster-config-path", directory.raft_cluster_file(&member.name)),
        // These timeouts are short, so that an election takes less than a second.
        ("election-timeout", text("750")),
        ("heartbeat", text("100")),
        ("rpc-timeout", text("1000")),
        ("api-timeout", text("2000")),
        ("api-fwd-timeout", text("1500")),
        ("max-conn-retry-attempts", text("3")),
        ("snapshot-path", format!("{folder}/snapshot")),
    ]
}

/// Returns the environment variables that the nodes must not inherit, because each node needs another
/// value.
pub(super) fn variables_per_node() -> impl Iterator<Item = String> {
    let settings = settings::ALL.iter().filter(|setting| setting.is_per_node);
    settings.map(|setting| setting.variable()).chain([JOIN_TOKEN_VARIABLE.to_owned()])
}

/// Returns the environment variables that apply to every node, as `NAME=VALUE`.
pub(super) fn variables_of_all_nodes() -> Vec<String> {
    let settings = settings::ALL.iter().filter(|setting| !setting.is_per_node);
    let variables = settings.filter_map(|setting| {
        let name = setting.variable();
        let value = std::env::var(&name).ok().filter(|value| !value.is_empty())?;
        Some(format!("{name}={value}"))
    });
    variables.collect()
}
