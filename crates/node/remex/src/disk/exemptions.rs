//! The file `address-exemptions`, with the text of [`Exemptions`]. It exists from the first start at which the node has compared
//! the certificates of other nodes with their addresses, until a start without that check.

use std::io;
use std::path::Path;

use remex_tls::Exemptions;

use crate::OpenError;
use crate::disk::data_directory::Directory;
use crate::disk::file_ops::{if_exists, read_file, remove_file, replace};

pub(crate) const EXEMPTIONS: &str = "address-exemptions";

pub(crate) fn read(data_dir: &Path) -> Result<Option<Exemptions>, OpenError> {
    let path = data_dir.join(EXEMPTIONS);
    let bytes =
        if_exists(read_file(&path)).map_err(|source| OpenError::DataDir { path, source })?;
    Ok(bytes.map(|bytes| Exemptions::parse(&String::from_utf8_lossy(&bytes))))
}

pub(crate) fn write(directory: &Directory, exemptions: &Exemptions) -> io::Result<()> {
    directory.check()?;
    replace(directory.path(), EXEMPTIONS, exemptions.to_string().as_bytes())
}

pub(crate) fn remove(data_dir: &Path) -> Result<(), OpenError> {
    let path = data_dir.join(EXEMPTIONS);
    remove_file(&path).map_err(|source| OpenError::DataDir { path, source })
}
