//! Imports into a new data directory.
//!
//! A temporary node without ports receives the data, and its snapshot is restored. So the directory is either complete or
//! absent, and starts like any restored one.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, Instant};

use remex::{Config, Node, offline};
use remex_etcd::import::{Link, Summary};
use remex_etcd::proto::PrepareImportRequest;
use remex_model::{Command, Context, Limits, Setting, Write};

use crate::terminal::exit::{Exit, Failure};

/// Time limit for the snapshot of the temporary node.
const TIMEOUT: Duration = Duration::from_secs(3600);

/// Creates a data directory with the data that `fill` imports.
pub(super) async fn create(
    data_dir: &Path,
    name: Option<String>,
    needs: &PrepareImportRequest,
    fill: impl AsyncFnOnce(Link) -> Result<Summary, Failure>,
) -> Result<Summary, Failure> {
    let mut temporary = tempfile::Builder::new();
    temporary.prefix(".remex-import-").permissions(Permissions::from_mode(0o700));
    let parent = data_dir.parent().unwrap_or(data_dir);
    let folder = temporary.tempdir_in(parent).or_else(|_| temporary.tempdir()).map_err(failed)?;
    let (node_dir, snapshot) = (folder.path().join("node"), folder.path().join("snapshot"));
    let config = Config {
        single_port: true,
        peer_listen: ([127, 0, 0, 1], remex_input::address::PEER_PORT).into(),
        limits: limits(needs),
        ..Config::new(&node_dir)
    };
    let raised = raised_settings(&config.limits);
    let node = Box::pin(Node::open(config)).await?;
    let mut summary = fill(Link::in_process(node.service(), node.admin())).await?;
    let context = Context::of_node(Instant::now() + TIMEOUT);
    if !raised.is_empty() {
        let command = Command { writes: raised, ..Command::default() };
        node.service().write(&context, command).await.map_err(failed)?;
    }
    let mut source = node.admin().snapshot(&context).await.map_err(failed)?;
    File::create(&snapshot)
        .and_then(|mut it| io::copy(&mut source.read, &mut it))
        .map_err(failed)?;
    drop(source);
    Box::pin(node.shutdown()).await.map_err(failed)?;
    fs::remove_dir_all(&node_dir).map_err(failed)?;
    summary.revision = offline::restore(&snapshot, data_dir, name)?.revision.get().cast_signed();
    Ok(summary)
}

fn failed(error: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::Failure, format!("cannot create the data directory: {error}"))
}

/// Returns the default limits, with requests as large as the data needs and Remex allows. Keys and values have their highest
/// limits by default.
fn limits(needs: &PrepareImportRequest) -> Limits {
    let (default, needed) =
        (Limits::default(), usize::try_from(needs.entry_bytes_max).unwrap_or(usize::MAX));
    Limits {
        request_bytes_max: needed.clamp(default.request_bytes_max, Limits::REQUEST_BYTES_CEILING),
        ..default
    }
}

/// Returns the writes that store the limits which differ from the defaults, so that clients can update all keys.
fn raised_settings(limits: &Limits) -> Vec<Write> {
    let raised = limits.as_settings().filter(|(id, value)| *value != id.default_value());
    let set = |(id, value)| {
        let setting = Setting::from_id(id)?;
        Some(Write::Set { setting, prefix: Default::default(), value: Some(value) })
    };
    raised.filter_map(set).collect()
}
