//! [`UnreadValue`]: a reference, together with the files in which it is valid.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;

use super::format::{Content, Reference};
use super::reader::{Windows, missing};
use crate::lsm::view::View;
use crate::{EngineError, LazyValue, ValueHead};

/// What the unread values of one scan share.
pub(crate) struct ValueSource {
    view: Arc<View>,
    windows: Mutex<Windows>,
}

impl ValueSource {
    pub(crate) fn new(view: Arc<View>) -> Arc<Self> {
        Arc::new(Self { view, windows: Mutex::default() })
    }

    pub(crate) fn value(self: &Arc<Self>, reference: Reference) -> LazyValue {
        LazyValue::Unread(UnreadValue { source: Arc::clone(self), reference })
    }
}

/// A value that is stored apart from its key. Like a scan, it keeps the files of the store until it is dropped.
pub struct UnreadValue {
    source: Arc<ValueSource>,
    reference: Reference,
}

impl UnreadValue {
    /// Returns the tag of a [large](crate::RowSink::put_large) value.
    pub fn tag(&self) -> Option<u64> {
        match self.reference.content {
            Content::Whole { tag } => Some(tag),
            Content::Part { .. } => None,
        }
    }

    /// Returns whether the value was removed ahead of its row, which the [`DropFilter`](crate::DropFilter) has accepted.
    ///
    /// # Errors
    /// Fails if the store cannot be read or is damaged.
    pub fn is_removed(&self) -> Result<bool, EngineError> {
        Ok(self.source.view.values.locate(self.reference.span.address)?.is_none())
    }

    /// Reads the whole value.
    ///
    /// # Errors
    /// Fails if the store cannot be read or is damaged, or if the value [is removed](Self::is_removed).
    pub fn read(&self) -> Result<Bytes, EngineError> {
        let mut windows = self.source.windows.lock().unwrap_or_else(PoisonError::into_inner);
        let value = self.source.view.reader().read_cached(self.reference, &mut windows)?;
        value.ok_or_else(|| missing(self.reference.span))
    }

    /// Returns the head of the value. Reads the value only if the engine has no [copy](crate::Engine::keep_heads) of it.
    ///
    /// # Errors
    /// See [`Self::read`].
    pub fn head(&self) -> Result<ValueHead, EngineError> {
        let address = self.reference.span.address;
        if self.reference.part().is_none()
            && let Some((file, _)) = self.source.view.values.locate(address)?
            && let Some(head) = file.heads.get(address)
        {
            return Ok(head);
        }
        Ok(ValueHead { start: self.read()?, unread_bytes: 0 })
    }
}

impl fmt::Debug for UnreadValue {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.reference.fmt(formatter)
    }
}
