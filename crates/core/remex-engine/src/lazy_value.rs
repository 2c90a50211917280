//! [`LazyValue`]: the value of a row, which is read only if the caller asks for it.

use bytes::Bytes;

use crate::{EngineError, UnreadValue};

/// Like [`Row`](crate::Row), with a value that may be unread.
pub type LazyRow = Result<(Bytes, LazyValue), EngineError>;

/// Like [`Rows`](crate::Rows), with values that may be unread.
pub type LazyRows = Box<dyn Iterator<Item = LazyRow> + Send>;

/// Returns the length of the *head* of a value: its first bytes, which callers often need without the rest.
pub type HeadLength = fn(&[u8]) -> u8;

/// The value of a row.
#[derive(Debug)]
pub enum LazyValue {
    /// A value that was read together with its key.
    Loaded(Bytes),
    /// A value that is stored apart from its key.
    Unread(UnreadValue),
}

/// The start of a value.
#[derive(Debug)]
pub struct ValueHead {
    /// The head, or the whole value if the engine had to read it.
    pub start: Bytes,
    /// The length of the rest of the value.
    pub unread_bytes: usize,
}

impl LazyValue {
    /// Returns how many bytes of the value are in memory.
    pub fn loaded_bytes(&self) -> usize {
        match self {
            Self::Loaded(value) => value.len(),
            Self::Unread(_) => 0,
        }
    }

    /// Returns the whole value.
    ///
    /// # Errors
    /// See [`UnreadValue::read`].
    pub fn read(self) -> Result<Bytes, EngineError> {
        match self {
            Self::Loaded(value) => Ok(value),
            Self::Unread(value) => value.read(),
        }
    }
}
