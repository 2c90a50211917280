//! The commands, each in its own file or directory.

mod announce;
pub(crate) mod audit;
mod audit_file;
pub(crate) mod auth;
pub(crate) mod bench;
mod cause;
pub(crate) mod cert;
pub(crate) mod cluster;
pub(crate) mod del;
pub(crate) mod dev;
pub(crate) mod elect;
mod expiry;
mod foreign_files;
pub(crate) mod get;
pub(crate) mod health;
pub(crate) mod imitate;
mod join;
pub(crate) mod lease;
pub(crate) mod lock;
pub(crate) mod ls;
mod peers;
pub(crate) mod put;
pub(crate) mod quota;
mod secure;
pub(crate) mod serve;
pub(crate) mod settings;
pub(crate) mod snapshot;
pub(crate) mod status;
pub(crate) mod touch;
pub(crate) mod txn;
pub(crate) mod version;
pub(crate) mod watch;

use std::io;
use std::path::Path;

use remex::offline::NewCluster;
use tokio::runtime::{Builder, Runtime};

use crate::cli::{Cli, Command, Globals};
use crate::exit::{Exit, Failure};
use crate::output::{self, Format};
use crate::shell;

/// Runs the command of a command line.
pub(crate) fn run(cli: Cli) -> Result<(), Failure> {
    let globals = &cli.globals;
    let result = match cli.command {
        Command::Serve(serve) => serve.run(globals),
        Command::Dev(dev) => dev.run(globals),
        Command::As(imitate) => imitate.run(globals),
        Command::Get(get) => interruptible(get.run(globals)),
        Command::Put(put) => interruptible(put.run(globals)),
        Command::Del(del) => interruptible(del.run(globals)),
        Command::Ls(ls) => interruptible(ls.run(globals)),
        Command::Watch(watch) => interruptible(watch.run(globals)),
        Command::Txn(txn) => interruptible(txn.run(globals)),
        Command::Lock(lock) => block_on(lock.run(globals)),
        Command::Elect(elect) => block_on(elect.run(globals)),
        Command::Touch(touch) => interruptible(touch.run(globals)),
        Command::Lease(lease) => interruptible(lease.run(globals)),
        Command::Status(status) => interruptible(status.run(globals)),
        Command::Health(health) => interruptible(health.run(globals)),
        Command::Cluster(cluster) => interruptible(cluster.run(globals)),
        Command::Settings(settings) => interruptible(settings.run(globals)),
        Command::Snapshot(snapshot) => interruptible(snapshot.run(globals)),
        Command::Auth(auth) => interruptible(auth.run(globals)),
        Command::Cert(cert) => cert.run(globals),
        Command::Audit(audit) => interruptible(audit.run(globals)),
        Command::Quota(quota) => interruptible(quota.run(globals)),
        Command::Bench(bench) => interruptible(bench.run(globals)),
        Command::Version(version) => version.run(globals),
    };
    result.map_err(|failure| globals.tls.complete_hint(failure))
}

/// Runs a command until it returns or the user presses Ctrl-C.
fn interruptible(work: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    block_on(async {
        tokio::select! {
            result = work => result,
            _ = tokio::signal::ctrl_c() => Err(Failure::silent(Exit::Interrupted)),
        }
    })
}

/// Runs a command until it returns.
fn block_on(work: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    let runtime = runtime(Builder::new_current_thread().enable_all())?;
    let result = runtime.block_on(work);
    // A thread of the runtime may still wait for input on the terminal. `shutdown_background` does not wait for this
    // thread.
    runtime.shutdown_background();
    result
}

fn runtime(builder: &mut Builder) -> Result<Runtime, Failure> {
    builder.build().map_err(|error| {
        Failure::new(Exit::Failure, format!("cannot start the threads of this program: {error}"))
    })
}

/// Raises the limit for open files to the highest allowed value. The usual limit of 1,024 allows few connections.
fn raise_open_files_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let maximum = getrlimit(Resource::Nofile).maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::debug!(%error, "cannot raise the limit for open files");
    }
}

/// Checks that a snapshot can be read. A missing file is a usage error, not a damaged snapshot. A snapshot is
/// read several times, so it cannot be a pipe.
fn check_snapshot_file(file: &Path) -> Result<(), Failure> {
    let opened = match std::fs::metadata(file) {
        Ok(found) if !found.is_file() => Err(io::Error::other("a snapshot must be a regular file")),
        Ok(_) => std::fs::File::open(file).map(drop),
        Err(error) => Err(error),
    };
    opened.map_err(|error| {
        Failure::usage(format!("cannot read {}: {error}", file.display())).hint(
            "use the file of a saved snapshot; for examples, run: remex snapshot verify --help",
        )
    })
}

/// Prints the result of `remex snapshot restore` or `remex cluster recover`: the new cluster in `data_dir`, and how
/// to start its node.
fn print_created(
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
    let data_dir = shell::quoted(&data_dir.display().to_string());
    globals.note(&format!(
        "{name} is the only member of the new cluster {cluster}, at revision {revision}."
    ));
    globals.note(&format!("To start {name}: remex serve --name {name} --data-dir {data_dir}"));
    globals.note("To add another node, with an empty data directory: remex serve --join ADDR");
    Ok(())
}
