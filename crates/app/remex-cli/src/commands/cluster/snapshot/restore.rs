//! `remex snapshot restore`: creates a new cluster from a snapshot.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use clap::Args;
use remex::OpenError;
use remex::offline::{self, NewCluster};
use remex_daemon::writable::check_writable;
use remex_input::lookup;
use rustix::process::geteuid;

use super::verify;
use crate::commands::dry_run::{self, DryRun};
use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

/// Create a new cluster of one node from a snapshot
#[derive(Debug, Args)]
#[command(after_help = "\
Creates a data directory with the data of the snapshot, for a new cluster with a new id. Start a
node with this directory, then add other nodes with empty directories. No server is needed.

The file comes from `remex snapshot save`, or from `etcdctl snapshot save` with the URL of Remex.
Restore the snapshot on one node only: the other nodes copy the data when they join. The new cluster
skips all revisions that the former cluster may have used.

Exit code 8 if the snapshot is damaged, 9 if the directory is not empty.
Output formats: value (default): the id of the new cluster; json.

Examples:
  remex snapshot restore backup.snapshot --data-dir /var/lib/remex/data
  remex snapshot restore backup.snapshot --data-dir ./restored --name n1
  remex serve --data-dir ./restored")]
pub(crate) struct Restore {
    /// The snapshot
    file: PathBuf,
    /// Data directory to create
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Name of the node [default: the host name]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Restore {
    pub(crate) fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        check_name(self.name.as_deref())?;
        verify::check_file(&self.file)?;
        if self.dry_run.is_on {
            let revision = verify::summary(&self.file)?.header.revision;
            check_empty(&self.data_dir)?;
            check_writable(&self.data_dir)?;
            let place = self.data_dir.display();
            let action =
                format!("create a new cluster in {place} from the data of revision {revision}");
            return dry_run::print(globals, &[action]);
        }
        let restored = offline::restore(&self.file, &self.data_dir, self.name);
        let created = restored.map_err(|error| match error {
            OpenError::Recovery(message) => Failure::new(Exit::CheckFailed, message),
            other => other.into(),
        })?;
        print_created(&created, &self.data_dir, format, globals)
    }
}

/// Fails if a restore would refuse the directory.
pub(crate) fn check_empty(data_dir: &Path) -> Result<(), Failure> {
    if lookup::list_contents(data_dir)?.is_empty() {
        return Ok(());
    }
    Err(Failure::new(Exit::Protected, format!("the directory {} is not empty", data_dir.display()))
        .hint("choose a new directory with --data-dir"))
}

/// Checks the option `--name`.
pub(crate) fn check_name(name: Option<&str>) -> Result<(), Failure> {
    let Some(name) = name else { return Ok(()) };
    remex_model::check_node_name(name)
        .map_err(|why| Failure::usage(format!("--name: '{name}' is invalid: {why}")))
}

/// Prints the result of `remex snapshot restore` or `remex cluster recover`: the new cluster in `data_dir`, and how
/// to start its node.
pub(crate) fn print_created(
    created: &NewCluster,
    data_dir: &Path,
    format: Format,
    globals: &Globals,
) -> Result<(), Failure> {
    let NewCluster { cluster, node, name, revision, index, .. } = created;
    if format == Format::Json {
        return output::json(&serde_json::json!({
            "cluster_id": cluster.to_string(),
            "node_id": node.to_string(),
            "name": name,
            "revision": revision.get(),
            "index": index.get(),
        }));
    }
    output::line(&cluster.to_string())?;
    globals.note(&format!(
        "{name} is the only member of the new cluster {cluster}, at revision {revision}."
    ));
    globals.note("If the old cluster had scheduled backups, they are paused: see `remex doctor`.");
    note_start(Some(name), data_dir, globals);
    Ok(())
}

/// Root can write to the directory of a service, which then cannot read the new files.
fn warn_of_other_owner(data_dir: &Path) {
    let Ok(directory) = data_dir.metadata() else { return };
    let owner = directory.uid();
    if geteuid().is_root() && owner != 0 {
        // With the slash, chown follows a link to the directory.
        let path = shell::quoted(&data_dir.join("").display().to_string());
        output::note_line(&format!(
            "warning: the new files belong to root, unlike their directory; before you start the \
             node, run: chown -R {owner} {path}"
        ));
    }
}

/// Explains how to start the cluster of a new data directory. The directory does not show which command runs its node.
pub(crate) fn note_start(name: Option<&str>, data_dir: &Path, globals: &Globals) {
    warn_of_other_owner(data_dir);
    let name = name.map(|name| format!(" --name {name}")).unwrap_or_default();
    let data_dir = shell::quoted(&data_dir.display().to_string());
    for line in [
        "Do not repeat this command for the other nodes: they start with empty data directories, \
         and copy the data.",
        "Each node keeps its usual command, also with `remex as`. Start this one first, because \
         empty nodes that start before it may create an empty cluster. With the options of etcd, \
         --initial-cluster-state existing prevents that.",
        "If the `remex serve` command of another node lists no members, add --join with the \
         address of this node. Otherwise, that node creates a second cluster.",
        &format!("If this node has no command yet: remex serve{name} --data-dir {data_dir}"),
        "To add a new node to that one: remex serve --join ADDR",
    ] {
        globals.note(line);
    }
}
