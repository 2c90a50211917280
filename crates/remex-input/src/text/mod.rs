//! The reader of all text files.
//!
//! A file can be UTF-8 or UTF-16, with or without a byte-order mark, and with the line ends of any system. The
//! functions return the text without byte-order marks, and with `\n` at the end of each line. Other encodings are
//! refused, because their bytes do not show which one is meant.

mod encoding;
mod error;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use self::encoding::Encoding;
pub use self::encoding::{compression, decode, marked_encoding};
pub use self::error::{Cause, Error};

/// The byte-order mark, which some programs write at the start of a file.
pub const BYTE_ORDER_MARK: char = '\u{feff}';

/// Maximum size of a line with a token or a password.
const LINE_BYTES_MAX: u64 = 16 * 1024;

/// Reads a text file that must not be empty.
///
/// # Errors
/// Fails if the file cannot be read, has more than `bytes_max` bytes, is not text, or has only white space.
pub fn read(path: &Path, bytes_max: u64) -> Result<String, Error> {
    require_text(read_or_empty(path, bytes_max)?).map_err(|cause| cause.of(path.display()))
}

/// Like [`read`], for a file that may be empty.
///
/// # Errors
/// Fails if the file cannot be read, has more than `bytes_max` bytes, or is not text.
pub fn read_or_empty(path: &Path, bytes_max: u64) -> Result<String, Error> {
    let bytes = read_bytes(path, bytes_max)?;
    decode(&bytes).map(|text| unify_lines(&text)).map_err(|cause| cause.of(path.display()))
}

/// Like [`read`], for a format such as PEM, whose data is ASCII and whose comments can have any encoding. Bytes that
/// are not UTF-8 become U+FFFD.
///
/// # Errors
/// Fails if the file cannot be read, has more than `bytes_max` bytes, is binary, or has only white space.
pub fn read_lossy(path: &Path, bytes_max: u64) -> Result<String, Error> {
    let bytes = read_bytes(path, bytes_max)?;
    let text = match decode(&bytes) {
        Err(Cause::NotUtf8 { .. }) => Ok(String::from_utf8_lossy(&bytes)),
        other => other,
    };
    text.and_then(|text| require_text(unify_lines(&text))).map_err(|cause| cause.of(path.display()))
}

/// Reads a file without decoding it.
///
/// # Errors
/// Fails if the file cannot be read, or has more than `bytes_max` bytes.
pub fn read_bytes(path: &Path, bytes_max: u64) -> Result<Vec<u8>, Error> {
    let read = || {
        let file = File::open(path)?;
        let metadata = file.metadata()?;
        if metadata.is_file() && metadata.len() > bytes_max {
            return Err(Cause::TooLarge { bytes_max });
        }
        take_bytes(file, bytes_max)
    };
    read().map_err(|cause| cause.of(path.display()))
}

/// Reads the first line of a file, such as a token.
///
/// # Errors
/// Fails if the file cannot be read, or if the line is empty, too long or not text.
pub fn read_first_line(path: &Path) -> Result<String, Error> {
    let read = || take_line(&mut BufReader::new(File::open(path)?));
    read().map_err(|cause| cause.of(path.display()))
}

/// Like [`read`], for a stream such as standard input.
///
/// # Errors
/// Fails if the stream cannot be read, has more than `bytes_max` bytes, is not text, or has only white space.
pub fn take_text(input: impl Read, bytes_max: u64) -> Result<String, Cause> {
    require_text(unify_lines(&decode(&take_bytes(input, bytes_max)?)?))
}

/// Like [`read_bytes`], for a stream.
///
/// # Errors
/// Fails if the stream cannot be read, or has more than `bytes_max` bytes.
pub fn take_bytes(input: impl Read, bytes_max: u64) -> Result<Vec<u8>, Cause> {
    let mut bytes = Vec::new();
    if input.take(bytes_max.saturating_add(1)).read_to_end(&mut bytes)? as u64 > bytes_max {
        return Err(Cause::TooLarge { bytes_max });
    }
    Ok(bytes)
}

/// Reads the next line of a stream, and returns it without its line end. Later lines stay in the stream.
///
/// # Errors
/// Fails if the stream cannot be read, or if the line is empty, too long or not text.
pub fn take_line(input: &mut impl BufRead) -> Result<String, Cause> {
    let newline = Encoding::of(input.fill_buf()?).newline();
    let mut line = Vec::new();
    #[expect(clippy::unbuffered_bytes, reason = "the input is buffered")]
    for byte in input.by_ref().bytes() {
        line.push(byte?);
        if line.len() as u64 > LINE_BYTES_MAX {
            return Err(Cause::TooLarge { bytes_max: LINE_BYTES_MAX });
        }
        if line.ends_with(newline) && line.len().is_multiple_of(newline.len()) {
            break;
        }
    }
    match decode(&line)?.trim_end_matches(['\r', '\n']) {
        "" if line.ends_with(newline) => Err(Cause::EmptyLine),
        "" => Err(Cause::Empty),
        text => Ok(text.to_owned()),
    }
}

fn require_text(text: String) -> Result<String, Cause> {
    if text.trim().is_empty() { Err(Cause::Empty) } else { Ok(text) }
}

/// Ends every line with `\n` alone. Also removes a byte-order mark at the start of a line, where `cat` leaves it.
fn unify_lines(text: &str) -> String {
    let separator = if text.contains('\n') { '\n' } else { '\r' };
    let lines = text.split(separator);
    let lines = lines.map(|line| line.trim_start_matches(BYTE_ORDER_MARK).trim_end_matches('\r'));
    lines.collect::<Vec<_>>().join("\n")
}
