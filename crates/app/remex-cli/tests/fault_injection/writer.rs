//! A client that knows exactly which keys and values the store must contain.
//!
//! Every writer has its own keys and waits for each response. So at most one of its writes has an unknown outcome when a
//! node is killed. The writer repeats this write with the same idempotency key, and checks that the write was applied once.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use remex_testkit::cluster::TEST_TIMEOUT;
use remex_testkit::http::{Failure, HttpClient, Reply};
use remex_testkit::random_text;
use serde_json::Value;

/// The headers for a value of random bytes. Without them, a node refuses bytes that happen to begin like JSON.
pub(super) const BYTES_HEADERS: &[(&str, &str)] = &[("Content-Type", "application/octet-stream")];

/// Number of keys of one writer.
const KEYS: usize = 24;

/// The expected state of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    value: String,
    revision: u64,
    version: u64,
}

/// A write request for one or more keys. The value `None` deletes a key.
#[derive(Clone, Debug)]
struct Write {
    idempotency_key: String,
    changes: Vec<(String, Option<String>)>,
}

/// The result of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteResult {
    Acknowledged,
    /// The node did not apply the write and returned this HTTP status.
    Refused(u16),
    /// The node did not respond, or the outcome is unknown.
    Lost,
}

#[derive(Clone, Debug)]
pub(crate) struct Writer {
    id: usize,
    random: fastrand::Rng,
    written: usize,
    entries: BTreeMap<String, Entry>,
    /// Every acknowledged change of a key with its revision.
    history: Vec<(u64, String, Option<String>)>,
    /// Number of revisions that acknowledged writes created.
    changes: u64,
    /// The last write, if its outcome is unknown.
    unknown: Option<Write>,
}

impl Writer {
    pub(crate) fn new(id: usize) -> Self {
        Self {
            id,
            random: fastrand::Rng::with_seed(id as u64 + 1),
            written: 0,
            entries: BTreeMap::new(),
            history: Vec::new(),
            changes: 0,
            unknown: None,
        }
    }

    /// Returns the number of revisions that acknowledged writes created.
    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    pub(crate) fn key_count(&self) -> usize {
        self.entries.len()
    }

    /// Returns the number of acknowledged changes of keys.
    pub(crate) fn acknowledged(&self) -> usize {
        self.history.len()
    }

    /// Sends a random write: a put of one key, a put of several keys, or a delete.
    pub(crate) fn write_random(&mut self, http: &mut HttpClient) -> WriteResult {
        let write = match self.random.u8(..16) {
            0..=1 => self.write(|writer| vec![(writer.any_key(), None)]),
            2 => self.write(|writer| {
                let mut keys: Vec<String> = (0..3).map(|_| writer.any_key()).collect();
                keys.sort();
                keys.dedup();
                keys.into_iter().map(|key| (key, Some(writer.any_value()))).collect()
            }),
            _ => self.write(|writer| vec![(writer.any_key(), Some(writer.any_value()))]),
        };
        self.send(http, write)
    }

    /// Puts a random value of this size.
    pub(crate) fn put(
        &mut self,
        http: &mut HttpClient,
        number: usize,
        bytes: usize,
    ) -> WriteResult {
        let write = self.write(|writer| vec![(writer.key(number), Some(writer.value(bytes)))]);
        self.send(http, write)
    }

    /// Deletes the first of the keys that this test client has written. Returns `None` if the store has none of them.
    pub(crate) fn delete_first(&mut self, http: &mut HttpClient) -> Option<WriteResult> {
        let key = self.entries.keys().next()?.clone();
        let write = self.write(|_| vec![(key, None)]);
        Some(self.send(http, write))
    }

    fn key(&self, number: usize) -> String {
        format!("w{}/k{number:06}", self.id)
    }

    fn any_key(&mut self) -> String {
        let number = self.random.usize(..KEYS);
        self.key(number)
    }

    fn any_value(&mut self) -> String {
        let bytes = match self.random.u8(..10) {
            0..=5 => self.random.usize(1..100),
            6..=8 => self.random.usize(100..4_000),
            _ => self.random.usize(4_000..16_000),
        };
        self.value(bytes)
    }

    /// Returns a unique random text of about this size.
    fn value(&mut self, bytes: usize) -> String {
        format!("v{}-{}-{}", self.id, self.written, random_text(&mut self.random, bytes))
    }

    fn write(&mut self, changes: impl FnOnce(&mut Self) -> Vec<(String, Option<String>)>) -> Write {
        self.written += 1;
        let idempotency_key = format!("w{}-{}", self.id, self.written);
        Write { idempotency_key, changes: changes(self) }
    }

    fn send(&mut self, http: &mut HttpClient, write: Write) -> WriteResult {
        assert!(self.unknown.is_none(), "writer {} has a write with an unknown outcome", self.id);
        match request(http, &write) {
            Err(Failure::NotSent(_)) => WriteResult::Lost,
            Err(Failure::Lost(_)) => {
                self.unknown = Some(write);
                WriteResult::Lost
            }
            Ok(reply) if matches!(reply.status, 200 | 201) => {
                self.acknowledge(&write, &reply);
                WriteResult::Acknowledged
            }
            Ok(reply) => match reply.json().unwrap()["outcome"].as_str() {
                Some("not_applied") => WriteResult::Refused(reply.status),
                Some("unknown") => {
                    self.unknown = Some(write);
                    WriteResult::Lost
                }
                _ => panic!(
                    "write {} got the response {}: {}",
                    write.idempotency_key,
                    reply.status,
                    reply.text()
                ),
            },
        }
    }

    /// Records an acknowledged write, and checks the versions in the response.
    fn acknowledge(&mut self, write: &Write, reply: &Reply) {
        let response = reply.json().unwrap();
        let revision = response["revision"].as_u64().unwrap();
        let name = &write.idempotency_key;
        let mut changed = false;
        for (position, (key, value)) in write.changes.iter().enumerate() {
            let old = self.entries.remove(key);
            changed |= value.is_some() || old.is_some();
            if let Some(value) = value {
                let version = old.map_or(1, |old| old.version + 1);
                let part = if write.changes.len() == 1 {
                    &response
                } else {
                    &response["results"][position]["put"]
                };
                assert_eq!(part["version"].as_u64(), Some(version), "{name}, {key}: {response}");
                let value = value.clone();
                self.entries.insert(key.clone(), Entry { value, revision, version });
            } else {
                let deleted = u64::from(old.is_some());
                assert_eq!(
                    response["deleted"].as_u64(),
                    Some(deleted),
                    "{name}, {key}: {response}"
                );
            }
            self.history.push((revision, key.clone(), value.clone()));
        }
        self.changes += u64::from(changed);
    }

    /// Checks that the store has exactly the acknowledged keys of this writer. First repeats the write with the unknown
    /// outcome, if there is one.
    pub(crate) fn verify(&mut self, http: &mut HttpClient) {
        if let Some(write) = self.unknown.take() {
            let before = self.list_keys(http);
            let was_applied = before != self.entries;
            let reply = request(http, &write).unwrap();
            let text = reply.text();
            assert!(
                matches!(reply.status, 200 | 201),
                "{}: {} {text}",
                write.idempotency_key,
                reply.status
            );
            let replayed = reply.header("idempotency-replayed").is_some();
            // A delete of a missing key changes nothing, so `was_applied` is false even if the node has applied it.
            assert!(
                replayed || !was_applied,
                "write {} was applied twice: {text}",
                write.idempotency_key
            );
            self.acknowledge(&write, &reply);
            if was_applied {
                assert!(before == self.entries, "{}", difference(&before, &self.entries));
            }
        }
        let found = self.list_keys(http);
        assert!(found == self.entries, "{}", difference(&found, &self.entries));
    }

    /// Reads random old revisions and compares them with the acknowledged changes.
    pub(crate) fn verify_history(&mut self, http: &mut HttpClient, reads: usize) {
        for _ in 0..reads.min(self.history.len()) {
            let (revision, key, value) = &self.history[self.random.usize(..self.history.len())];
            let reply = http.get(&format!("/v1/kv/{key}?rev={revision}")).unwrap();
            match value {
                Some(value) => assert!(
                    reply.status == 200 && reply.text() == *value,
                    "{key} at revision {revision}: {} {}",
                    reply.status,
                    reply.text()
                ),
                None => assert_eq!(reply.status, 404, "{key} at {revision}: {}", reply.text()),
            }
        }
    }

    fn list_keys(&self, http: &mut HttpClient) -> BTreeMap<String, Entry> {
        let mut found = BTreeMap::new();
        let mut target = format!("/v1/kv?prefix=w{}/&limit=10000", self.id);
        loop {
            let reply = http.get(&target).unwrap();
            assert_eq!(reply.status, 200, "{target}: {}", reply.text());
            let page = reply.json().unwrap();
            for item in page["items"].as_array().unwrap() {
                let number = |name: &str| item[name].as_u64().unwrap();
                let text = |name: &str| item[name].as_str().unwrap().to_owned();
                let entry = Entry {
                    value: text("value"),
                    revision: number("revision"),
                    version: number("version"),
                };
                found.insert(text("key"), entry);
            }
            match &page["next"] {
                Value::String(cursor) => target = format!("/v1/kv?cursor={cursor}&limit=10000"),
                _ => return found,
            }
        }
    }
}

pub(crate) fn client(address: SocketAddr) -> HttpClient {
    HttpClient::new(address, TEST_TIMEOUT)
}

/// Returns the revision of the store after a linearizable read.
pub(crate) fn revision(http: &mut HttpClient) -> u64 {
    let reply = http.get("/v1/kv?limit=1&keys").unwrap();
    assert_eq!(reply.status, 200, "{}", reply.text());
    reply.json().unwrap()["revision"].as_u64().unwrap()
}

fn request(http: &mut HttpClient, write: &Write) -> Result<Reply, Failure> {
    let headers =
        [("Content-Type", "text/plain"), ("Idempotency-Key", write.idempotency_key.as_str())];
    match write.changes.as_slice() {
        [(key, Some(value))] => {
            http.request("PUT", &format!("/v1/kv/{key}"), &headers, value.as_bytes())
        }
        [(key, None)] => http.request("DELETE", &format!("/v1/kv/{key}"), &headers[1..], b""),
        changes => {
            let put = |(key, value): &(String, Option<String>)| {
                let text = value.as_ref().expect("a batch contains only puts");
                serde_json::json!({ "put": { "key": key, "text": text } })
            };
            let body = Value::Array(changes.iter().map(put).collect()).to_string();
            http.request("POST", "/v1/batch", &headers[1..], body.as_bytes())
        }
    }
}

/// Describes the keys whose state differs, with only the start of their values.
fn difference(found: &BTreeMap<String, Entry>, wanted: &BTreeMap<String, Entry>) -> String {
    let mut text = String::from("the store differs from the acknowledged writes:");
    let keys: std::collections::BTreeSet<&String> = found.keys().chain(wanted.keys()).collect();
    for key in keys {
        let show = |entry: Option<&Entry>| {
            entry.map_or("no entry".to_owned(), |entry| {
                let start: String = entry.value.chars().take(16).collect();
                format!("{start}… at revision {}, version {}", entry.revision, entry.version)
            })
        };
        if found.get(key) != wanted.get(key) {
            let (found, wanted) = (show(found.get(key)), show(wanted.get(key)));
            text.push_str(&format!("\n  {key}: found {found}, expected {wanted}"));
        }
    }
    text
}
