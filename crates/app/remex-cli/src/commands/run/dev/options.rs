//! The options of `remex dev`, and which action they select.

use std::path::{Path, PathBuf};

use clap::Args;
use remex_daemon::settings::LogFilter;
use remex_dialects::Dialect;
use remex_input::temporary::Temporary;
use remex_model::check_node_name;
use tokio::runtime::Builder;

use super::directory::Directory;
use super::launch::{self, Cluster};
use super::layout::{self, Layout};
use super::ports::{Ports, Purpose, Range};
use super::tmux::Session;
use super::{sample, supervise, write};
use crate::options::Globals;
use crate::runtime;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::{output, shell};

/// Default data directory (`--keep`) of a cluster that `remex dev --tmux` starts.
const KEEP_DEFAULT: &str = "remex-dev";

/// Run a whole cluster on this machine
#[derive(Debug, Args)]
#[command(after_help = "\
Starts the nodes, prints their URLs, and stops them on Ctrl-C. Then the data is deleted. --keep DIR
keeps the data. The next `remex dev --keep DIR` continues with the same nodes, ports and data.

--sample adds the configuration of an application with a history, and the Kubernetes namespace shop
with a bad rollout and a deletion. It changes nothing in a cluster that has ever had a key.

By default, the nodes listen for clients on ports 7480, 7490, 7500 … and for other nodes on the next
port. With START, the ports are START, START+1, START+2 … With START+STEP, their distance is STEP.

--tmux, --dry-run and --write return at once:
  --tmux      starts the nodes in a tmux session
  --dry-run   prints the command of each node, for your own terminals
  --write     also writes a settings file for each node. To run the nodes on several machines,
              change the addresses in cluster.json and copy the files.

--write --as raft writes the directories of the store raft, and prints commands of `remex as raft`.

Examples:
  remex dev
  remex dev --sample
  remex dev --tls
  remex dev --nodes 5 --port-base 9000
  remex dev --keep ./cluster
  remex dev --name-prefix node- --client-port 7777 --peer-port 6666
  remex dev --dialect raftexample=12380+10000 --dialect hraftd=11000
  remex dev --dry-run
  remex dev --tmux --keep ./cluster
  remex dev --write ./cluster
  remex dev --write ./cluster --as raft --name-prefix node- --client-port 7777 --peer-port 6666")]
pub(crate) struct Dev {
    /// Add example data, with mistakes to undo
    #[arg(long, conflicts_with_all = ["dry_run", "write"])]
    sample: bool,
    /// Number of nodes, up to 9 [default: 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: Option<u16>,
    /// Name the nodes P1, P2, … [default: n]
    #[arg(long, value_name = "P", value_parser = name_prefix)]
    name_prefix: Option<String>,
    /// Client port of the first node; other ports follow from it [default: 7480]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65_534))]
    port_base: Option<u16>,
    /// Ports for clients, instead of those from --port-base
    #[arg(long, value_name = "START[+STEP]")]
    client_port: Option<Range>,
    /// Ports for the other nodes, instead of those from --port-base
    #[arg(long, value_name = "START[+STEP]")]
    peer_port: Option<Range>,
    /// Also serve the API of another store (raft-example, hraftd or raftexample) on these ports; can be
    /// repeated
    #[arg(long, value_name = "NAME=START[+STEP]", value_delimiter = ',', value_parser = dialect)]
    dialect: Vec<(Dialect, Range)>,
    /// Keep the data in DIR, or continue with the cluster in DIR
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
    /// Create a CA and certificates, and use TLS for clients and between the nodes
    #[arg(long, conflicts_with_all = ["dry_run", "write"])]
    tls: bool,
    /// Print the command that starts each node, and do nothing else
    #[arg(long, conflicts_with_all = ["tmux", "write"])]
    dry_run: bool,
    /// Start the nodes in a tmux session, one pane per node. The data is kept in --keep [default:
    /// ./remex-dev]
    #[arg(long, conflicts_with = "write")]
    tmux: bool,
    /// Write settings files and the cluster file to DIR, and print the command that starts each node
    #[arg(long, value_name = "DIR", conflicts_with = "keep")]
    write: Option<PathBuf>,
    /// With --write: print commands with the options of the store raft, which `remex as raft` accepts
    #[arg(long = "as", value_name = "SYSTEM", value_parser = ["raft"], requires = "write")]
    system: Option<String>,
    /// Log level of the nodes: error, warn, info, debug, trace [default: warn; with --tmux, --dry-run
    /// and --write: info]
    #[arg(long, value_name = "LEVEL", value_parser = log_level)]
    log_level: Option<String>,
}

fn dialect(text: &str) -> Result<(Dialect, Range), String> {
    let (name, range) = text.split_once('=').unwrap_or((text, ""));
    let dialect: Dialect = name.parse()?;
    if dialect.fits_client_port() {
        return Err(format!("every node already serves the API of {name} on its port for clients"));
    }
    Ok((dialect, range.parse().map_err(|why| format!("the port of {name} is invalid: {why}"))?))
}

fn name_prefix(text: &str) -> Result<String, String> {
    check_node_name(&format!("{text}1")).map(|()| text.to_owned())
}

fn log_level(text: &str) -> Result<String, String> {
    text.parse().map(|filter: LogFilter| filter.text)
}

fn print_commands(cluster: &Cluster) -> Result<(), Failure> {
    cluster.layout.members.iter().try_for_each(|member| {
        let arguments = launch::arguments(member, cluster);
        let words: Vec<String> = arguments.iter().map(|word| shell::quoted(word)).collect();
        output::line(&format!("{} {}", shell::program_anywhere(), words.join(" ")))
    })
}

impl Dev {
    pub(crate) fn run(self, globals: &Globals) -> Result<(), Failure> {
        if let Some(path) = &self.write {
            return self.write(path, globals);
        }
        if !self.dry_run && !self.tmux && self.keep.is_none() {
            return self.run_without_keep(globals);
        }
        let directory = Directory::new(self.keep.as_deref().unwrap_or(Path::new(KEEP_DEFAULT)))?;
        let layout = self.layout_in(&directory)?;
        directory.check_data(&layout)?;
        let cluster = self.cluster(layout, directory);
        if self.dry_run {
            return print_commands(&cluster);
        }
        let session = self.tmux.then(|| Session::of(&cluster.layout));
        session.iter().try_for_each(Session::check)?;
        cluster.layout.check_free()?;
        cluster.directory.record(&cluster.layout)?;
        if self.tls {
            cluster.directory.create_ca()?;
        }
        let Some(session) = session else {
            return supervise::run(&cluster, "kept", globals.color);
        };
        let process_ids = session.start(&cluster)?;
        let runtime = runtime::build(Builder::new_current_thread().enable_all())?;
        let sample = runtime.block_on(sample::add(&cluster))?;
        session.show(&cluster, &process_ids, &sample)
    }

    /// Runs a cluster in a temporary directory.
    fn run_without_keep(self, globals: &Globals) -> Result<(), Failure> {
        let layout = self.new_layout()?;
        layout.check_free()?;
        let temporary =
            Temporary::create(|| tempfile::Builder::new().prefix("remex-dev-").tempdir());
        let temporary = temporary.map_err(|error| {
            let message = format!("cannot create a directory for the data: {error}");
            Failure::new(Exit::Failure, message)
                .remedy("set TMPDIR to a writable directory, or use --keep DIR")
        })?;
        let directory = Directory::new(temporary.path())?;
        if self.tls {
            directory.create_ca()?;
        }
        let data_note = "deleted at the end; --keep DIR keeps the data";
        let cluster = self.cluster(layout, directory);
        let result = supervise::run(&cluster, data_note, globals.color);
        temporary.finish(tempfile::TempDir::close).map_err(|error| {
            let message = format!("cannot delete {}: {error}", cluster.directory.path);
            Failure::new(Exit::Failure, message).remedy("delete this directory yourself")
        })?;
        result
    }

    /// Writes the files of a cluster, and prints the commands.
    fn write(&self, path: &Path, globals: &Globals) -> Result<(), Failure> {
        let directory = Directory::new(path)?;
        let layout = self.new_layout()?;
        let cluster = self.cluster(layout, directory);
        let path = &cluster.directory.path;
        let written =
            format!("{path} is complete; to start the nodes, run each command in a terminal:");
        if self.system.is_some() {
            write::write_as_raft(&cluster)?;
            globals.note(&written);
            return print_commands(&cluster);
        }
        write::write(&cluster)?;
        globals.note(&written);
        cluster.layout.members.iter().try_for_each(|member| {
            let file = shell::quoted(&cluster.directory.settings_file(&member.name));
            output::line(&format!("{} serve --config {file}", shell::program_anywhere()))
        })
    }

    fn cluster(&self, layout: Layout, directory: Directory) -> Cluster {
        Cluster { layout, directory, log_level: self.log_level.clone(), wants_sample: self.sample }
    }

    /// Returns the nodes of a new cluster.
    fn new_layout(&self) -> Result<Layout, Failure> {
        if let (Some(base), Some(client), Some(peer)) =
            (self.port_base, self.client_port, self.peer_port)
        {
            let (client, peer) = (Purpose::Clients.option(client), Purpose::Peers.option(peer));
            let message = format!("--port-base {base} has no effect beside {client} and {peer}");
            return Err(Failure::usage(message).remedy("leave it out"));
        }
        let nodes = self.nodes.unwrap_or(3);
        let port_base = self.port_base.unwrap_or(7480);
        let prefix = self.name_prefix.as_deref().unwrap_or("n");
        let names = (1..=nodes).map(|number| format!("{prefix}{number}")).collect();
        self.layout(names, layout::ports(nodes, port_base, self.client_port, self.peer_port)?)
    }

    /// Returns the nodes of the cluster in a directory, or of a new cluster if the directory has none.
    fn layout_in(&self, directory: &Directory) -> Result<Layout, Failure> {
        let Some((names, ports)) = directory.recorded()? else { return self.new_layout() };
        let recorded = self.layout(names, ports)?;
        let given: Vec<&str> = [
            ("--nodes", self.nodes.is_some()),
            ("--name-prefix", self.name_prefix.is_some()),
            ("--port-base", self.port_base.is_some()),
            ("--client-port", self.client_port.is_some()),
            ("--peer-port", self.peer_port.is_some()),
        ]
        .into_iter()
        .filter_map(|(option, is_given)| is_given.then_some(option))
        .collect();
        if given.is_empty() || self.new_layout()?.members == recorded.members {
            return Ok(recorded);
        }
        let nodes = recorded.members.iter();
        let nodes: Vec<String> = nodes
            .map(|node| format!("{} on {} and {}", node.name, node.client_port, node.peer_port))
            .collect();
        let (path, count, nodes) = (&directory.path, nodes.len(), nodes.join(", "));
        let message = format!("{path} has a cluster of {count} nodes: {nodes}");
        let given = given.join(" and ");
        Err(Failure::usage(message).remedy(format!(
            "leave out {given} to continue with this cluster, or use another directory"
        )))
    }

    /// Combines the names of the nodes with their ports for clients and peers, and with the ports of `--dialect`.
    fn layout(&self, names: Vec<String>, ports: [Ports; 2]) -> Result<Layout, Failure> {
        let nodes = u16::try_from(names.len()).unwrap_or(u16::MAX);
        let mut ports = Vec::from(ports);
        for &(dialect, range) in &self.dialect {
            let purpose = Purpose::Dialect(dialect);
            if ports.iter().any(|other| other.purpose == purpose) {
                let message = format!("--dialect {dialect} is given twice");
                return Err(Failure::usage(message).remedy("leave one out"));
            }
            ports.push(Ports::from_option(purpose, range, nodes)?);
        }
        Layout::new(names, ports)
    }
}
