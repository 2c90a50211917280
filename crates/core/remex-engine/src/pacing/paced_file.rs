//! [`PacedFile`]: a large file that is written in the background.

use std::fs::File;
use std::io::{self, Write};
use std::sync::Arc;

use super::advice::disable_read_ahead;
use super::pacer::Pacer;
use super::steps::Steps;

/// Syncs a file after each piece. Even a temporary file needs that, or the kernel would write all of it at once.
#[derive(Debug)]
pub struct PacedFile {
    file: File,
    steps: Steps,
    /// The rest of the current piece.
    left_bytes: u64,
}

impl PacedFile {
    /// Writes from the current position of the file on.
    pub fn new(file: File, pacer: &Arc<Pacer>) -> Self {
        // The caller may read the file again through a clone, which shares this setting.
        disable_read_ahead(&file);
        let steps = Steps::new(pacer);
        Self { file, left_bytes: steps.bytes(), steps }
    }

    /// Makes the whole file durable.
    ///
    /// # Errors
    /// Returns the error of the operating system.
    pub fn sync_all(&self) -> io::Result<()> {
        self.file.sync_all()
    }
}

impl Write for PacedFile {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        if self.left_bytes == 0 {
            self.steps.sync(|| self.file.sync_data())?;
            self.left_bytes = self.steps.bytes();
        }
        let bytes = data.len().min(usize::try_from(self.left_bytes).unwrap_or(usize::MAX));
        let written = self.file.write(&data[..bytes])?;
        self.left_bytes -= written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_write_is_divided_into_pieces() {
        let mut file = PacedFile::new(tempfile::tempfile().unwrap(), &Arc::default());
        let data = vec![7; 3 << 20];
        assert_eq!(file.write(&data).unwrap(), 1 << 20);
        file.write_all(&data).unwrap();
        assert_eq!(file.file.metadata().unwrap().len(), 4 << 20);
    }
}
