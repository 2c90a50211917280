//! [`HeadFolder`]: keeps one head file for each value file.
//!
//! Release 0.4 ignores this folder. So after an upgrade, as after a power cut, head files can be missing or left over.

use std::collections::BTreeMap;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::{Mutex, OnceLock};
use std::time::Instant;
use std::{fs, io};

use super::format::Span;
use super::head_file::Heads;
use crate::HeadLength;

pub(crate) struct HeadFolder {
    pub(super) path: PathBuf,
    /// No head file is written until this is set.
    pub(crate) length: OnceLock<HeadLength>,
    /// The needed frames of the value files without a head file, by id. One pass over the tables finds them for all files.
    pub(super) planned: Mutex<BTreeMap<u64, Vec<Span>>>,
    /// When the disk last had no space for a missing head file.
    pub(super) failed_at: Mutex<Option<Instant>>,
}

impl HeadFolder {
    pub(super) fn new(path: PathBuf) -> Self {
        Self {
            path,
            length: OnceLock::new(),
            planned: Mutex::default(),
            failed_at: Mutex::default(),
        }
    }

    /// Prepares a new head file, if the engine keeps heads.
    pub(super) fn begin_file(&self) -> io::Result<Option<Heads>> {
        let Some(length) = self.length.get() else { return Ok(None) };
        match fs::DirBuilder::new().mode(0o700).create(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
            Ok(()) | Err(_) => Ok(Some(Heads::new(*length))),
        }
    }
}
