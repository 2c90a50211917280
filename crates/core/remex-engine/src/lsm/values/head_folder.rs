//! [`HeadFolder`]: keeps one head file for each value file.
//!
//! Release 0.4 ignores this folder. So after an upgrade, as after a power cut, head files can be missing or left over.

use std::collections::BTreeMap;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::{fs, io};

use super::file::{ValueFile, stored_files};
use super::format::Span;
use super::head_file::Heads;
use super::reader::Window;
use crate::lsm::LsmEngine;
use crate::{EngineError, HeadLength};

pub(crate) struct HeadFolder {
    pub(super) path: PathBuf,
    /// No head file is written until this is set.
    pub(crate) length: OnceLock<HeadLength>,
    /// The needed frames of the value files without a head file, by id. One pass over the tables finds them for all files.
    planned: Mutex<BTreeMap<u64, Vec<Span>>>,
}

impl HeadFolder {
    pub(super) fn new(path: PathBuf) -> Self {
        Self { path, length: OnceLock::new(), planned: Mutex::default() }
    }

    /// Finds the head files of these value files, and deletes all others.
    pub(super) fn open(&self, files: &[Arc<ValueFile>]) -> io::Result<()> {
        let mut stored = stored_files(&self.path)?;
        for file in files {
            if let Some(path) = stored.remove(&file.entry.id) {
                file.heads.reset(fs::metadata(path)?.len());
            }
        }
        stored.values().try_for_each(fs::remove_file)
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

impl LsmEngine {
    /// Builds one missing head file. Returns whether it has built one.
    pub(crate) fn build_heads(&self) -> Result<bool, EngineError> {
        match self.build_head_file() {
            // Reads work without the file, so it can wait for free space.
            Err(error) if error.is_full() => Ok(false),
            built => built,
        }
    }

    fn build_head_file(&self) -> Result<bool, EngineError> {
        let view = self.views.current();
        let mut planned = self.folder.heads.planned.lock().unwrap_or_else(PoisonError::into_inner);
        // The newest files have the most current values.
        let Some(file) = view.values.files.iter().rfind(|file| file.heads.is_missing()) else {
            planned.clear();
            return Ok(false);
        };
        let Some(mut heads) = self.folder.heads.begin_file()? else { return Ok(false) };
        if !planned.contains_key(&file.entry.id) {
            let groups = self.find_needed(&view)?.files.into_iter().flatten();
            for (file, group) in view.values.files.iter().zip(groups) {
                if file.heads.is_missing() {
                    planned.insert(file.entry.id, group.needed.iter().map(|it| it.span).collect());
                }
            }
        }
        let mut window = Window::default();
        for &span in planned.get(&file.entry.id).into_iter().flatten() {
            let offset = file.offset_of(span.address)?.expect("a value file never changes");
            heads.add_frame(span.address, window.frame(file, offset, span)?)?;
        }
        file.heads.write(heads)?;
        planned.remove(&file.entry.id);
        Ok(true)
    }
}
