//! [`ReferencedValue`]: a reference, together with the files in which it is valid.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;

use super::format::{Content, Reference};
use super::reader::{Windows, missing};
use crate::lsm::key_index::Stored;
use crate::lsm::version::to_bytes;
use crate::lsm::view::View;
use crate::{EngineError, LazyValue, UnreadValue, ValueHead};

impl View {
    pub(crate) fn get_lazy(self: Arc<Self>, key: &[u8]) -> Result<Option<LazyValue>, EngineError> {
        Ok(match self.row(key)? {
            Stored::Value(value) => Some(LazyValue::Loaded(to_bytes(&value, 0..value.len()))),
            Stored::Reference(reference) => Some(ValueSource::new(self).value(reference)),
            Stored::Deleted => None,
        })
    }
}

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
        LazyValue::Unread(Box::new(ReferencedValue { source: Arc::clone(self), reference }))
    }
}

struct ReferencedValue {
    source: Arc<ValueSource>,
    reference: Reference,
}

impl UnreadValue for ReferencedValue {
    fn tag(&self) -> Option<u64> {
        match self.reference.content {
            Content::Whole { tag } => Some(tag),
            Content::Part { .. } => None,
        }
    }

    fn is_removed(&self) -> Result<bool, EngineError> {
        Ok(self.source.view.values.locate(self.reference.span.address)?.is_none())
    }

    fn read(&self) -> Result<Bytes, EngineError> {
        let mut windows = self.source.windows.lock().unwrap_or_else(PoisonError::into_inner);
        let value = self.source.view.reader().read_cached(self.reference, &mut windows)?;
        value.ok_or_else(|| missing(self.reference.span))
    }

    fn head(&self) -> Result<ValueHead, EngineError> {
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

impl fmt::Debug for ReferencedValue {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.reference.fmt(formatter)
    }
}
