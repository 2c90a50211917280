//! [`Unfinished`]: the data directory of a node until the members have agreed.
//!
//! A preparation or an interrupted swap may have used the directory before. Its engine stays, because converting takes
//! long. Whatever came from an agreement is deleted, because the members may now agree on something else.

use std::path::PathBuf;

use remex_model::Incarnation;

use super::{ADOPTED, Origin};
use crate::disk::comparison::COMPARISON;
use crate::disk::data_directory::Directory;
use crate::disk::file_ops::{if_exists, read_file, remove_file, remove_folder, replace};
use crate::disk::identity::{Identity, Phase};
use crate::disk::names::FIRST_STATE;
use crate::disk::placement;
use crate::{Config, OpenError};

/// A locked data directory that no node can start in. Only its engine is kept from an earlier attempt.
#[derive(Debug)]
pub struct Unfinished {
    pub(super) directory: Directory,
    pub(super) identity: Identity,
}

impl Unfinished {
    /// Locks the data directory of `config`, and creates it if necessary.
    pub fn open(config: &Config, origin: &Origin) -> Result<Self, OpenError> {
        config.check()?;
        let directory = Directory::open_with(&config.data_dir, &placement::configured(config))?;
        let mut identity =
            Identity { id: origin.id, ..Identity::new(config.node_name(), Phase::Fresh)? };
        if let Some(earlier) = earlier_incarnation(&directory, origin)? {
            identity.incarnation = earlier;
        }
        directory.write_identity(&identity)?;

        let path = directory.path();
        let failed = |source| OpenError::DataDir { path: path.to_owned(), source };
        remove_folder(&directory.log()).map_err(failed)?;
        // Release 0.4 has converted the data in this folder.
        remove_folder(&path.join("import")).map_err(failed)?;
        remove_file(&path.join(FIRST_STATE)).map_err(failed)?;
        remove_file(&path.join(COMPARISON)).map_err(failed)?;
        // The fingerprint follows the identity. In the other order, a crash between them would pair the old incarnation
        // with the new data.
        replace(path, ADOPTED, origin.fingerprint.as_bytes()).map_err(failed)?;
        Ok(Self { directory, identity })
    }

    /// Returns the folder for the [`Conversion`](super::Conversion).
    pub fn engine(&self) -> PathBuf {
        self.directory.engine()
    }
}

/// Returns the incarnation of an earlier attempt with the same data, which the other members may already count on.
fn earlier_incarnation(
    directory: &Directory,
    origin: &Origin,
) -> Result<Option<Incarnation>, OpenError> {
    let path = directory.path().join(ADOPTED);
    let stored =
        if_exists(read_file(&path)).map_err(|source| OpenError::DataDir { path, source })?;
    // The other store has run since, or this is the first attempt. No decision on earlier data may apply to this node.
    if stored.as_deref() != Some(origin.fingerprint.as_bytes()) {
        return Ok(None);
    }
    Ok(directory.read_identity()?.map(|identity| identity.incarnation))
}
