//! Reads the keys of a backup for the requests of a revert.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_client::{Call, Key, Revert};
use remex_kube::undo::Backup;
use remex_model::{Item, KeyRange, List, Write};
use serde_json::{Value, json};

use crate::commands::cluster::backup::opened::{OpenedBackup, unreadable};
use crate::terminal::exit::{Exit, Failure};

/// Number of keys in one read.
const READ_KEYS: usize = 1000;

/// How much of the backup one request has.
struct Limit {
    keys: u64,
    bytes: usize,
}

/// A single write must check all keys, so the request needs all of them. A node cannot check many more.
const WHOLE: Limit = Limit { keys: Write::LARGE_RANGE_KEYS_MAX, bytes: 24 << 20 };
/// The next step sends again what the node has not written, so a step has little more than one write takes by default.
const STEP: Limit = Limit { keys: 2048, bytes: 4 << 20 };

/// Returns the call of a revert or of its next step. `None` if the keys do not fit into one request, which needs steps.
pub(super) fn call(
    backup: &OpenedBackup,
    mut range: KeyRange,
    request: &Revert,
) -> Result<Option<Call>, Failure> {
    if let Some(start) = &request.start {
        range.start = bytes_of(start)?.into();
    }
    let limit = if request.steps { STEP } else { WHOLE };
    let mut list = List { range, limit: READ_KEYS, ..List::default() };
    list.options.at = Some(backup.revision);
    let mut keys = Vec::new();
    let mut bytes = 0;
    loop {
        let page = backup.list(&list).map_err(unreadable)?;
        for item in page.items {
            let is_full = keys.len() as u64 >= limit.keys || bytes >= limit.bytes;
            if is_full && !request.steps {
                return Ok(None);
            }
            if is_full {
                let end = Key::of_bytes(item.key.as_bytes());
                return Ok(Some(request.call_with_backup(keys, Some(&end))));
            }
            bytes += item.key.as_bytes().len() + item.record.value.bytes.len();
            keys.push(to_json(&item));
            list.after = Some(item.key);
        }
        if !page.more {
            return Ok(Some(request.call_with_backup(keys, None)));
        }
    }
}

fn to_json(Item { key, record }: &Item) -> Value {
    let mut fields = json!({
        "key": Key::of_bytes(key.as_bytes()).to_json(),
        "base64": STANDARD.encode(&record.value.bytes),
        "json": record.value.json,
        "revision": record.mod_revision.get(),
    });
    if record.lease != 0 {
        fields["lease"] = format!("{:016x}", record.lease).into();
    }
    fields
}

fn bytes_of(key: &Key) -> Result<Vec<u8>, Failure> {
    match key {
        Key::Text(text) => Ok(text.clone().into_bytes()),
        Key::Bytes { base64 } => STANDARD.decode(base64).map_err(|error| {
            Failure::new(Exit::Failure, format!("the node has sent an invalid key: {error}"))
        }),
    }
}
