//! The reader of all text files.
//!
//! A file can be UTF-8 or UTF-16, with or without a byte-order mark, and with the line ends of any system. The
//! functions return the text without byte-order marks, and with `\n` at the end of each line. Other encodings are
//! refused, because their bytes do not show which one is meant.

mod edited;
mod encoding;
mod error;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

pub use self::edited::without_additions;
use self::encoding::Encoding;
pub use self::encoding::{compression, decode, marked_encoding};
pub use self::error::{Cause, Error};

/// The byte-order mark, which some programs write at the start of a file.
pub const BYTE_ORDER_MARK: char = '\u{feff}';

/// Characters that word processors and chat programs write in place of quotes.
pub const TYPOGRAPHIC_QUOTES: [char; 13] =
    ['“', '”', '„', '‟', '‘', '’', '‚', '«', '»', '‹', '›', '＂', '´'];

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
    decode_line(&take_line_bytes(input)?)
}

/// The first half of [`take_line`]: reads a line with its line end, and does not decode it.
///
/// # Errors
/// Fails if the stream cannot be read, or if the line is too long.
pub fn take_line_bytes(input: &mut impl BufRead) -> Result<Vec<u8>, Cause> {
    let newline = Encoding::of(input.fill_buf()?).newline();
    let mut line = Vec::new();
    for byte in input.by_ref().bytes() {
        line.push(byte?);
        if line.len() as u64 > LINE_BYTES_MAX {
            return Err(Cause::TooLarge { bytes_max: LINE_BYTES_MAX });
        }
        if line.ends_with(newline) && line.len().is_multiple_of(newline.len()) {
            break;
        }
    }
    Ok(line)
}

/// The second half of [`take_line`].
///
/// # Errors
/// Fails if the line is empty or not text.
pub fn decode_line(line: &[u8]) -> Result<String, Cause> {
    let line = decode(line)?;
    match line.trim_end_matches(['\r', '\n']) {
        "" if line.is_empty() => Err(Cause::Empty),
        "" => Err(Cause::EmptyLine),
        text => Ok(text.to_owned()),
    }
}

/// Returns the bytes with which editors and shells save the text in `bytes`, in all encodings and with all line ends.
/// Returns nothing if the bytes are not text.
pub fn saved_forms(bytes: &[u8]) -> Vec<Vec<u8>> {
    let Ok(text) = decode(bytes).map(|text| unify_lines(&text)) else { return Vec::new() };
    let (text, mut forms) = (text.trim_ascii(), Vec::new());
    for start in ["", "\u{feff}"] {
        for (newline, end) in [("\n", ""), ("\n", "\n"), ("\r\n", ""), ("\r\n", "\r\n")] {
            let text = [start, &text.replace('\n', newline), end].concat();
            let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
            forms.extend([utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), text.clone().into()]);
        }
    }
    forms
}

/// Returns the end of the message for a syntax error in a line, counted from 1. It is empty unless the line has a trace
/// of copied text, for which parsers name no cause.
pub fn explain_syntax(text: &str, line: usize) -> String {
    let line = text.lines().nth(line.saturating_sub(1)).unwrap_or_default();
    let start = line.trim_start();
    let is_hidden = |c: char| !matches!(c, ' ' | '\t') && (c.is_whitespace() || c.is_control());
    if start.starts_with("```") {
        "; remove the lines with ```, which belong to Markdown".to_owned()
    } else if start.starts_with("//") || start.starts_with("/*") {
        "; remove the comment".to_owned()
    } else if let Some(quote) = line.matches(TYPOGRAPHIC_QUOTES).next() {
        format!("; replace the typographic quote {quote} by \"")
    } else if let Some(hidden) = line.chars().find(|character| is_hidden(*character)) {
        format!("; remove the invisible character U+{:04X}", u32::from(hidden))
    } else {
        String::new()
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

/// Returns a number with a noun, such as `1 key` or `2 keys`.
pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
