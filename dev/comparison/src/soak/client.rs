//! The keys and values of the load, and its calls of etcd's API. The numbers of the fields are those of `rpc.proto`.

use std::ops::Range;
use std::sync::LazyLock;
use std::time::Duration;

use super::ledger::{Entry, Write};
use crate::grpc::{Connection, Message, Request};

pub(super) const VALUE_BYTES: usize = 4096;
const PREFIX: &str = "soak/";
const ID_DIGITS: usize = 16;

static RANDOM_TEXT: LazyLock<String> =
    LazyLock::new(|| remex_testkit::random_text(&mut fastrand::Rng::with_seed(1), 32 << 20));

pub(super) fn key_name(key: usize) -> String {
    format!("{PREFIX}{key:08}")
}

/// Returns the value of the put with this id: the id, and random text that follows from it.
pub(super) fn value_of(id: u64) -> String {
    let start = fastrand::Rng::with_seed(id).usize(..RANDOM_TEXT.len() - VALUE_BYTES);
    format!("{id:0ID_DIGITS$}{}", &RANDOM_TEXT[start..][..VALUE_BYTES - ID_DIGITS])
}

/// Decodes a `KeyValue`. Returns `None` if no client can have written it.
fn decode_entry(record: Message<'_>) -> Option<Entry> {
    let key = str::from_utf8(record.part(1).0).ok()?.strip_prefix(PREFIX)?.parse().ok()?;
    let value = record.part(5).0;
    let id = str::from_utf8(value.get(..ID_DIGITS)?).ok()?.parse().ok()?;
    let write = Write { revision: record.number(3), key, id };
    (value == value_of(id).as_bytes()).then(|| Entry { write, version: record.number(4) })
}

/// Leaves out damaged records, so that the ledger reports them as missing.
fn decode_entries<'a>(records: impl Iterator<Item = Message<'a>>) -> Vec<Entry> {
    records.filter_map(decode_entry).collect()
}

fn select(keys: &Range<usize>) -> Request {
    let request = Request::default().bytes(1, key_name(keys.start));
    if keys.len() == 1 { request } else { request.bytes(2, key_name(keys.end)) }
}

#[derive(Debug)]
pub(super) struct Client(pub(super) Connection);

impl Client {
    /// Sends the puts at the same time, and passes on each successful one with its revision.
    pub(super) fn put_all(
        &mut self,
        writes: &[Write],
        acknowledge: impl Fn(Write),
    ) -> anyhow::Result<()> {
        let encode =
            |it: &Write| Request::default().bytes(1, key_name(it.key)).bytes(2, value_of(it.id));
        self.0.call_all(
            "KV/Put",
            &Vec::from_iter(writes.iter().map(encode)),
            |position, response| {
                acknowledge(Write { revision: Message(&response).revision(), ..writes[position] });
            },
        )
    }

    /// Returns the revision of the put. The lease 0 means no lease.
    pub(super) fn put(&mut self, key: &str, value: &str, lease: u64) -> anyhow::Result<u64> {
        let request = Request::default().bytes(1, key).bytes(2, value).number(3, lease);
        Ok(Message(&self.0.call("KV/Put", &request)?).revision())
    }

    pub(super) fn read(&mut self, keys: &Range<usize>) -> anyhow::Result<Vec<Entry>> {
        Ok(decode_entries(Message(&self.0.call("KV/Range", &select(keys))?).parts(2)))
    }

    pub(super) fn has_key(&mut self, key: &str) -> anyhow::Result<bool> {
        Ok(Message(&self.0.call("KV/Range", &Request::default().bytes(1, key))?).number(4) > 0)
    }

    pub(super) fn compact(&mut self, revision: u64) -> anyhow::Result<()> {
        self.0.call("KV/Compact", &Request::default().number(1, revision)).map(drop)
    }

    pub(super) fn grant_lease(&mut self, time: Duration) -> anyhow::Result<u64> {
        let request = Request::default().number(1, time.as_secs());
        Ok(Message(&self.0.call("Lease/LeaseGrant", &request)?).number(2))
    }

    /// Returns whether the lease still exists.
    pub(super) fn renew_lease(&mut self, lease: u64) -> anyhow::Result<bool> {
        let response = self.0.call("Lease/LeaseKeepAlive", &Request::default().number(1, lease))?;
        Ok(Message(&response).number(3).cast_signed() > 0)
    }

    pub(super) fn watch(&mut self, keys: &Range<usize>, from: u64) -> anyhow::Result<()> {
        // With `progress_notify`, a watch without events does not time out.
        let Request(create) = select(keys).number(3, from).number(4, 1);
        self.0.begin("Watch/Watch", &Request::default().bytes(1, create))
    }

    /// Returns `None` if the node has canceled the watch.
    pub(super) fn next_events(&mut self) -> anyhow::Result<Option<Vec<Entry>>> {
        let response = self.0.receive()?;
        let records = Message(&response).parts(11).map(|event| event.part(2));
        Ok((Message(&response).number(4) == 0).then(|| decode_entries(records)))
    }

    pub(super) fn hash_keys(&mut self, revision: u64) -> anyhow::Result<u64> {
        let request = Request::default().number(1, revision);
        Ok(Message(&self.0.call("Maintenance/HashKV", &request)?).number(2))
    }

    pub(super) fn move_leader_to(&mut self, other: &mut Self) -> anyhow::Result<()> {
        let status = other.0.call("Maintenance/Status", &Request::default())?;
        let request = Request::default().number(1, Message(&status).part(1).number(2));
        self.0.call("Maintenance/MoveLeader", &request).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_with_a_changed_byte_counts_as_missing() {
        let record = Request::default().bytes(1, key_name(7)).number(3, 20).number(4, 2);
        let Request(mut bytes) = record.bytes(5, value_of(9));
        let expected = Entry { write: Write { revision: 20, key: 7, id: 9 }, version: 2 };
        assert_eq!(decode_entry(Message(&bytes)), Some(expected));
        bytes[VALUE_BYTES] ^= 1;
        assert_eq!(decode_entry(Message(&bytes)), None);
    }
}
