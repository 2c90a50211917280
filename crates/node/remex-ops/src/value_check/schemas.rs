//! Keeps the compiled schemas that this process has used most recently.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use remex_document::Format;
use remex_document::schema::Schema;
use remex_model::value_rules::SCHEMA_BYTES_MAX;

/// A little more than the number of prefixes that can have a rule.
const CACHED_MAX: usize = 128;
/// A compiled schema can need several megabytes.
const CACHED_BYTES_MAX: usize = 64 << 20;

/// The most recently used schema is the first.
static CACHE: Mutex<VecDeque<Cached>> = Mutex::new(VecDeque::new());

struct Cached {
    text: Bytes,
    schema: Arc<Schema>,
}

/// Returns the compiled schema, or the reason why the text is not a valid schema.
pub(super) fn compiled(text: &Bytes) -> Result<Arc<Schema>, String> {
    if let Some(schema) = find(text) {
        return Ok(schema);
    }
    if text.len() > SCHEMA_BYTES_MAX {
        return Err(format!("it has {} bytes, the limit is {SCHEMA_BYTES_MAX}", text.len()));
    }
    let document = remex_document::parse(Format::Json, text)
        .map_err(|error| format!("it is not JSON: {error}"))?;
    let schema = Arc::new(Schema::compile(document)?);
    let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    cache.push_front(Cached { text: text.clone(), schema: Arc::clone(&schema) });
    cache.truncate(CACHED_MAX);
    // The largest ones go first, so that they cannot push the ordinary schemas of other users into the slow lane.
    while cache.iter().map(|cached| cached.schema.bytes()).sum::<usize>() > CACHED_BYTES_MAX {
        let Some(largest) = (0..cache.len()).max_by_key(|at| cache[*at].schema.bytes()) else {
            break;
        };
        cache.remove(largest);
    }
    Ok(schema)
}

pub(super) fn find(text: &Bytes) -> Option<Arc<Schema>> {
    let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    let position = cache.iter().position(|cached| cached.text == *text)?;
    let cached = cache.remove(position)?;
    let schema = Arc::clone(&cached.schema);
    cache.push_front(cached);
    Some(schema)
}
