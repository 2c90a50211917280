//! The write-ahead log of etcd and its file `*.snap`: frames, records, members, and the replay onto an intact database.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use anyhow::Result;
use bytes::{Buf, BufMut};
use prost::Message;
use remex_migrate::import::EtcdMember;

use super::{bbolt, grpc};
use crate::fixtures;
use crate::input::{Input, Part, inactive_damage, part};
use crate::protobuf::{bytes, message, number};

// A part with a kind up to `RECORD_KIND_MAX` is the data of a record with that kind.
const ENTRY: u8 = 2;
/// Begins a file.
const CHECKSUM: u8 = 4;
const SNAPSHOT: u8 = 5;
const RECORD_KIND_MAX: u8 = 6;

/// The content of the file `*.snap` for the first entry.
const SNAP_FILE: u8 = b'S';

static DATABASE: LazyLock<Vec<u8>> =
    LazyLock::new(|| bbolt::read_database_of_etcd().expect("the fixture is valid"));

#[derive(Message)]
struct Record {
    #[prost(uint32, tag = 1)]
    kind: u32,
    #[prost(uint32, tag = 2)]
    checksum: u32,
    #[prost(bytes = "vec", tag = 3)]
    data: Vec<u8>,
}

pub(super) fn run(input: &[u8]) -> Result<()> {
    replay(input).map(drop)
}

/// Returns the summary that the member would send to the others.
pub(super) fn replay(input: &[u8]) -> Result<Vec<u8>> {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let member = read_member(input, folder.path())?;
    member.has_old_keys()?;
    let state = member.read_state()?;
    bbolt::read_keys(&state)?;
    Ok(remex_migrate::fuzzing::summarize(&member, &state))
}

fn read_member(input: &[u8], folder: &Path) -> Result<EtcdMember> {
    let input = Input::split(input);
    let write = |name: &str, file: &[u8]| {
        fs::write(folder.join(name), file).expect("the folder has space");
    };
    write("db", &DATABASE);
    for (sequence, mut file) in build_log(&input).into_iter().enumerate() {
        // etcd allocates its files in advance.
        file.extend_from_slice(&[0; 1024]);
        input.damage(sequence, &mut file);
        write(&format!("{sequence:016x}-{:016x}.wal", 0), &file);
    }
    if let Some(snapshot) = input.list(SNAP_FILE).next() {
        let checksum = number(1, crc32c::crc32c(snapshot).into());
        write("0000000000000001-0000000000000001.snap", &[checksum, bytes(2, snapshot)].concat());
    }
    Ok(EtcdMember::read(&folder.join("db"), folder)?)
}

fn build_log(input: &Input<'_>) -> Vec<Vec<u8>> {
    let mut files: Vec<Vec<u8>> = Vec::new();
    let mut checksum = 0;
    for &Part { kind, data } in input.parts.iter().filter(|part| part.kind <= RECORD_KIND_MAX) {
        if kind == CHECKSUM {
            files.push(Vec::new());
        }
        let Some(file) = files.last_mut() else { continue };
        checksum = crc32c::crc32c_append(checksum, data);
        let record = Record { kind: kind.into(), checksum, data: data.into() }.encode_to_vec();
        let padding = record.len().next_multiple_of(8) - record.len();
        file.put_uint_le(record.len() as u64, 7);
        file.put_uint_le(0x80 + padding as u64, 1);
        file.put_slice(&record);
        file.put_bytes(0, padding);
    }
    files
}

/// Each seed continues the log of a real etcd with something that its database lacks.
pub(super) fn seeds() -> Result<Vec<Vec<u8>>> {
    let log = read_log_of_etcd()?;
    let (term, last_index) = read_member(&log, tempfile::tempdir()?.path())?.last;
    let entry = |kind: u64, distance: u64, data: &[u8]| {
        let index = last_index.get() + distance;
        part(
            ENTRY,
            &[number(1, kind), number(2, term.get()), number(3, index), bytes(4, data)].concat(),
        )
    };
    let mut requests = part(CHECKSUM, &[]);
    for (distance, request) in (1..).zip(sample_requests()) {
        requests.extend(entry(0, distance, &request));
    }
    let add_learner = [number(2, 3), number(3, 2), bytes(4, r#"{"peerURLs":["http://b:2"]}"#)];
    let publish =
        message(1301, &[number(1, 2), message(2, &[bytes(1, "b"), bytes(2, "http://b")])]);
    let members = [entry(1, 1, &add_learner.concat()), entry(0, 2, &publish)].concat();
    Ok([requests, members, sample_snapshot()].map(|end| [&log[..], &end].concat()).into())
}

fn read_log_of_etcd() -> Result<Vec<u8>> {
    let name = "member/wal/0000000000000000-0000000000000000.wal";
    let file = fixtures::read_dumped("adopted.hex", name)?;
    let mut rest = &file[..];
    let mut seed = inactive_damage();
    while let length @ 1.. = usize::try_from(rest.get_u64_le() & (u64::MAX >> 8))? {
        let record = Record::decode(&rest[..length])?;
        seed.extend(part(record.kind.try_into()?, &record.data));
        rest.advance(length.next_multiple_of(8));
    }
    Ok(seed)
}

fn sample_requests() -> [Vec<u8>; 7] {
    let grant = message(8, &[number(1, 60), number(2, 8)]);
    let put = message(4, &[bytes(1, "a"), bytes(2, "value"), number(3, 8)]);
    let transaction = bytes(6, grpc::sample_transaction().encode_to_vec());
    let delete = message(5, &[bytes(1, "d"), bytes(2, "l")]);
    let compact = message(7, &[number(1, 3)]);
    let revoke = message(9, &[number(1, 7)]);
    let alarm = message(10, &[number(1, 1), number(2, 1), number(3, 1)]);
    [grant, put, transaction, delete, compact, revoke, alarm]
}

/// Returns a file `*.snap`, and the record that names it.
fn sample_snapshot() -> Vec<u8> {
    let tree = r#"{"Root":{"Children":{"1":{"Children":{"key":{}}},"0":{"Children":{
"removed_members":{"Children":{"9":{}}},"members":{"Children":{"1":{"Children":{
"raftAttributes":{"Value":"{\"peerURLs\":[\"http://a:1\"]}"},
"attributes":{"Value":"{\"name\":\"a\"}"}}}}}}}}}}"#;
    let voters = message(1, &[number(1, 1)]);
    let file = [bytes(1, tree), message(2, &[voters, number(2, 1)])].concat();
    let mark = [number(1, 1), number(2, 1)].concat();
    [part(SNAP_FILE, &file), part(SNAPSHOT, &mark)].concat()
}
