//! [`Payload`]: the kinds of request bodies. The limit for reading one and the memory that the server reserves both come from here.

use remex_kube::undo::Extract;
use remex_model::Limits;
use remex_model::value_rules::SCHEMA_BYTES_MAX;
use remex_server::{Memory, SHORT_BYTES_MAX};

/// Maximum size of the JSON around one key and its value.
const PAIR_JSON_BYTES: usize = 4 * 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Payload {
    /// No body, or a few fields.
    Short,
    /// Settings, of which one can be a schema.
    Settings,
    /// A value, which is stored as it is.
    Value,
    Patch,
    /// A few fields, which can be keys and values.
    Fields,
    /// A list of operations.
    Writes,
    /// Keys and values in the JSON of another store.
    Pairs,
    /// The lines of an export.
    Export,
    /// The objects or the keys of a backup.
    Backup,
}

impl Payload {
    pub(crate) fn bytes_max(self, limits: &Limits) -> usize {
        match self {
            Self::Short => SHORT_BYTES_MAX,
            // A schema can be in a JSON string, with escapes.
            Self::Settings => 2 * SCHEMA_BYTES_MAX,
            Self::Value | Self::Patch => limits.value_bytes_max,
            Self::Fields | Self::Writes => limits.request_bytes_max,
            Self::Pairs => pairs_bytes_max(limits),
            Self::Export => remex_ops::import::BODY_BYTES_MAX.max(line_bytes_max(limits)),
            Self::Backup => Extract::ENCODED_BYTES_MAX,
        }
    }

    pub(crate) fn memory(self, response_bytes: usize, limits: &Limits) -> Memory {
        let decoding_factor = match self {
            Self::Value => 1,
            Self::Short => 2,
            // The body, the text of its strings, and the bytes of Base64.
            Self::Fields | Self::Export | Self::Backup => 3,
            // An operation can have 20 bytes in JSON, and more than 100 in memory.
            Self::Patch | Self::Writes | Self::Pairs | Self::Settings => 8,
        };
        Memory::new(self.bytes_max(limits), response_bytes).decoded(decoding_factor)
    }
}

/// Returns the length of the longest line of an export. It can have a value twice: as JSON, and as escaped text.
fn line_bytes_max(limits: &Limits) -> usize {
    3 * limits.value_bytes_max + 12 * limits.key_chars_max + PAIR_JSON_BYTES
}

/// Returns the length of the longest valid body of a dialect: a batch, or one pair with every character escaped.
pub fn pairs_bytes_max(limits: &Limits) -> usize {
    // An escaped byte of the value has up to six bytes in JSON, as in `\u0001`. An escaped character of the
    // key has up to twelve.
    let value = limits.value_bytes_max.saturating_mul(6);
    let key = limits.key_chars_max.saturating_mul(12);
    limits.request_bytes_max.max(value.saturating_add(key).saturating_add(PAIR_JSON_BYTES))
}
