//! Imports into a new data directory.
//!
//! The data becomes a snapshot, which is restored. So the directory is either complete or absent, and starts like any
//! restored one.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use remex::{Config, offline};
use remex_etcd::proto::PrepareImportRequest;
use remex_input::temporary::Temporary;
use remex_migrate::conversion::{create_snapshot, failed};
use remex_migrate::import::{Link, Summary};

use crate::terminal::exit::Failure;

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
    let folder =
        Temporary::create(|| temporary.tempdir_in(parent).or_else(|_| temporary.tempdir()))
            .map_err(failed)?;
    let (snapshot, mut summary) =
        Box::pin(create_snapshot(folder.path(), &Config::new(data_dir), needs, fill)).await?;
    summary.revision = offline::restore(&snapshot, data_dir, name)?.revision.get().cast_signed();
    Ok(summary)
}
