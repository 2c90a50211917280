//! Converts the data of etcd to a snapshot of Remex, through a temporary node without ports.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use remex::{Config, Node};
use remex_etcd::proto::PrepareImportRequest;
use remex_input::private_file;
use remex_model::{Command, Context, Limits, Setting, SettingId, Write};

use crate::Failure;
use crate::import::{Link, Summary};

/// Time limit for the snapshot of the temporary node.
const TIMEOUT: Duration = Duration::from_secs(3600);

/// Creates a snapshot in `folder` with the data that `fill` imports, and returns its path. The limits and the history of
/// `settings` become the first settings of the cluster.
pub async fn create_snapshot<E: From<Failure>>(
    folder: &Path,
    settings: &Config,
    needs: &PrepareImportRequest,
    fill: impl AsyncFnOnce(Link) -> Result<Summary, E>,
) -> Result<(PathBuf, Summary), E> {
    let (node_dir, snapshot) = (folder.join("node"), folder.join("snapshot"));
    let config = Config {
        single_port: true,
        peer_listen: ([127, 0, 0, 1], remex_input::address::PEER_PORT).into(),
        limits: raise_limits(settings.limits.clone(), needs)?,
        history_age_ms: settings.history_age_ms,
        history_bytes: settings.history_bytes,
        ..Config::new(&node_dir)
    };
    let changed = changed_settings(&config.limits.fitted());
    let node = Box::pin(Node::open(config)).await.map_err(Failure::Node)?;
    let summary = fill(Link::in_process(node.service(), node.admin())).await?;
    let context = Context::of_node(Instant::now() + TIMEOUT);
    if !changed.is_empty() {
        let command = Command { writes: changed, ..Command::default() };
        node.service().write(&context, command).await.map_err(failed)?;
    }
    let mut source = node.admin().snapshot(&context).await.map_err(failed)?;
    let mut file = private_file::create(&snapshot).map_err(failed)?;
    io::copy(&mut source.read, &mut file).map_err(failed)?;
    drop(source);
    Box::pin(node.shutdown()).await.map_err(failed)?;
    fs::remove_dir_all(&node_dir).map_err(failed)?;
    Ok((snapshot, summary))
}

/// Explains an error of a file or of the temporary node.
pub fn failed(error: impl std::fmt::Display) -> Failure {
    Failure::Failed(format!("cannot create the data directory: {error}"))
}

/// Returns limits under which clients can update all keys.
pub(super) fn raise_limits(
    mut limits: Limits,
    needs: &PrepareImportRequest,
) -> Result<Limits, Failure> {
    for (setting, limit, needed) in [
        (SettingId::REQUEST_BYTES, &mut limits.request_bytes_max, needs.entry_bytes_max),
        (SettingId::VALUE_BYTES, &mut limits.value_bytes_max, needs.value_bytes_max),
        (SettingId::KEY_CHARS, &mut limits.key_chars_max, needs.key_chars_max),
    ] {
        let (name, max) = (setting.name(), *setting.range().end());
        let Some(needed) = usize::try_from(needed).ok().filter(|_| needed <= max) else {
            let text = format!("the data needs {name} of {needed}, but Remex allows at most {max}");
            return Err(Failure::Failed(text).remedy("delete the largest keys in etcd"));
        };
        *limit = needed.max(*limit);
    }
    Ok(limits)
}

/// Returns the writes that store the limits which differ from the defaults.
fn changed_settings(limits: &Limits) -> Vec<Write> {
    let changed = limits.as_settings().filter(|(id, value)| *value != id.default_value());
    let set = |(id, value)| {
        let setting = Setting::from_id(id)?;
        Some(Write::Set { setting, prefix: Default::default(), value: Some(value) })
    };
    changed.filter_map(set).collect()
}
