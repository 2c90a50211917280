//! `remex serve`: runs a node.

use std::path::PathBuf;

use clap::Args;
use remex_daemon::settings::Flags;

use crate::options::Globals;
use crate::process::{self, RunOptions};
use crate::stop::Input;
use crate::terminal::exit::Failure;

/// Run a node
#[derive(Debug, Args)]
#[command(after_help = "\
How a new node gets into a cluster:
  no option          It creates a cluster of its own.
  --join             It joins the running cluster of the listed nodes.
  --join, --expect   The listed nodes create one cluster. Use the same list on every machine, and
                     start the nodes in any order.
  --wait             It waits until a member invites it: remex cluster add
A node that belongs to a cluster ignores these options, so the same command line restarts the node.
But remove --first-start after the first start: otherwise, nodes that have lost their disks could
create a new, empty cluster. A node that has lost its disk rejoins under its --name.

Settings come from options, REMEX_* variables (REMEX_DATA_DIR for --data-dir), the file of --config
(TOML: data-dir = '…') and defaults, in this order.

SIGTERM or Ctrl-C stops the node within 10 s, after the requests in progress. A second signal stops
it at once. SIGHUP reloads the certificates. Exit code 9: the node was removed from its cluster, or
a node in its --join list has the data of another cluster.

Examples:
  remex serve
  remex serve --tls remex-tls
  remex serve --data-dir /var/lib/remex/data --listen 10.0.0.1:7480 --peer-listen 10.0.0.1:7481
  remex serve --name n1 --listen 10.0.0.1:7480 --peer-listen 10.0.0.1:7481 \\
      --join 10.0.0.1:7481,10.0.0.2:7481,10.0.0.3:7481 --expect 3
  remex serve --name n4 --listen 10.0.0.4:7480 --peer-listen 10.0.0.4:7481 \\
      --join http://10.0.0.1:7480
  remex serve --name n1 --cluster-file cluster.json
  remex serve --data-dir remex-mirror --mirror http://127.0.0.1:2379
  remex serve --dialect tailfeather --dialect raftexample=127.0.0.1:12380
  remex serve --wait --log-format json --log-level info,remex_http=debug
  REMEX_MAX_VALUE_BYTES=64KiB remex serve --config remex.toml")]
pub(crate) struct Serve {
    #[command(flatten)]
    flags: Flags,
    /// Settings file (TOML) [env: REMEX_CONFIG]
    #[arg(long, value_name = "FILE", env = "REMEX_CONFIG", hide_env = true, help_heading = "Node")]
    config: Option<PathBuf>,
    /// Stop at the end of standard input, which is the exit of the parent process
    #[arg(long, hide = true)]
    exit_with_parent: bool,
}

impl Serve {
    pub(crate) fn run(self, globals: &Globals) -> Result<(), Failure> {
        let input = if self.exit_with_parent { Input::EndStops } else { Input::Ignored };
        let options = RunOptions { config: self.config, input, ..RunOptions::default() };
        process::run(self.flags, options, globals)
    }
}
