//! Parsers of durations (`1h30m`, `1.5s`) and sizes (`16KiB`, `1.5 MB`).

use std::time::Duration;

/// Parses a duration: one or more numbers with units, or 0.
///
/// # Errors
/// Returns the reason why the text is not a duration.
pub fn duration(text: &str) -> Result<Duration, String> {
    remex_input::time::duration(text)
}

/// Parses a duration above 0.
///
/// # Errors
/// Returns the reason why the text is not such a duration.
pub fn positive_duration(text: &str) -> Result<Duration, String> {
    match duration(text)? {
        Duration::ZERO => Err("the time must be longer than 0".to_owned()),
        duration => Ok(duration),
    }
}

/// Parses a size in bytes: a number, alone or with a unit. `KiB` is 1024 bytes, and `kB` or `k` is 1000 bytes.
///
/// # Errors
/// Returns the reason why the text is not a size.
pub fn size(text: &str) -> Result<usize, String> {
    let bytes = remex_input::size::bytes(text)?;
    usize::try_from(bytes).map_err(|_too_large| "the size is too large".to_owned())
}
