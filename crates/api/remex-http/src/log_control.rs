//! [`LogControl`]: the log filter of the program.

use std::fmt;

/// Reads and changes the log filter of the program.
pub trait LogControl: fmt::Debug + Send + Sync + 'static {
    /// Returns the current filter: a level such as `info`, or levels for single crates such as
    /// `info,remex_http=debug`.
    fn filter(&self) -> String;
    /// Changes the filter.
    ///
    /// # Errors
    /// Returns the reason why the filter is invalid, such as "the log level must be …".
    fn set_filter(&self, filter: &str) -> Result<(), String>;
}
