//! [`LazyValue`]: the value of a row, which is read only if the caller asks for it.

use std::fmt;

use bytes::Bytes;

use crate::EngineError;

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
    Unread(Box<dyn UnreadValue>),
}

/// A value that is stored apart from its key. Like a scan, it keeps the files of the store until it is dropped.
pub trait UnreadValue: fmt::Debug + Send + Sync {
    /// Returns the tag of a [large](crate::RowSink::put_large) value.
    fn tag(&self) -> Option<u64>;

    /// Returns whether the value was removed ahead of its row, which the [`DropFilter`](crate::DropFilter) has accepted.
    ///
    /// # Errors
    /// Fails if the store cannot be read or is damaged.
    fn is_removed(&self) -> Result<bool, EngineError>;

    /// Reads the whole value.
    ///
    /// # Errors
    /// Fails if the store cannot be read or is damaged, or if the value [is removed](Self::is_removed).
    fn read(&self) -> Result<Bytes, EngineError>;

    /// Returns the head of the value. Reads the value only if the engine has no [copy](crate::Engine::keep_heads) of it.
    ///
    /// # Errors
    /// See [`Self::read`].
    fn head(&self) -> Result<ValueHead, EngineError>;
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
