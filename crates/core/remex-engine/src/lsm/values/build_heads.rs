//! Builds the missing head files from the values.

use std::sync::PoisonError;
use std::time::{Duration, Instant};

use super::pieces::Pieces;
use super::reader::Window;
use crate::EngineError;
use crate::lsm::LsmEngine;

/// Each attempt reads a whole value file, so the next one waits this long on a full disk.
const RETRY_PAUSE: Duration = Duration::from_secs(300);

impl LsmEngine {
    /// Builds one missing head file. Returns whether it has built one.
    pub(crate) fn build_heads(&self) -> Result<bool, EngineError> {
        let mut failed_at =
            self.folder.heads.failed_at.lock().unwrap_or_else(PoisonError::into_inner);
        if failed_at.is_some_and(|at| at.elapsed() < RETRY_PAUSE) {
            return Ok(false);
        }
        match self.build_head_file() {
            // Reads work without the file, so it can wait for free space.
            Err(error) if error.is_full() => {
                *failed_at = Some(Instant::now());
                Ok(false)
            }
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
        let mut pieces = Pieces::default();
        for &span in planned.get(&file.entry.id).into_iter().flatten() {
            let offset = file.offset_of(span.address)?.expect("a value file never changes");
            pieces.request(file, offset, span.bytes, self.pacer())?;
            heads.add_frame(span.address, &window.frame(file, offset, span)?)?;
        }
        file.heads.write(heads)?;
        planned.remove(&file.entry.id);
        Ok(true)
    }
}
