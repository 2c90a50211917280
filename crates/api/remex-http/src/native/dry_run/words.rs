//! Words that several descriptions share.

use remex_model::Key;

pub(super) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

pub(in crate::native) fn quoted(key: &Key) -> String {
    format!("'{}'", String::from_utf8_lossy(key.as_bytes()))
}
