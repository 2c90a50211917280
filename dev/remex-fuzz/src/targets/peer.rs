//! The frames between nodes, their messages, and the commands in log entries.

use anyhow::{Result, ensure};
use bytes::{Bytes, BytesMut};
use remex::fuzzing::{append_frame, decode_message, sample_messages, take_frame};
use remex_command::Proposal;
use remex_consensus::Message;
use remex_log::SalvagedLog;
use remex_log::memory_disk::MemoryDisk;
use remex_model::{
    Batch, Encoder, Incarnation, Index, Member, MembershipChange, NodeId, SupportedVersions, Term,
};
use remex_replica::{SnapshotOffer, SnapshotRequest, Vitals};

use super::etcd_log;
use crate::fixtures;
use crate::input::{Input, inactive_damage, part};

const PAYLOAD: u8 = b'P';
/// The data of a member of etcd, as the nodes compare it in a swap.
const SUMMARY: u8 = b'S';

pub(super) fn run(input: &[u8]) -> Result<()> {
    let input = Input::split(input);
    if let [own, other] = Vec::from_iter(input.list(SUMMARY))[..] {
        remex_migrate::fuzzing::compare(own, other)?;
    }
    let mut stream = Vec::new();
    for payload in input.list(PAYLOAD) {
        append_frame(&mut stream, payload);
    }
    input.damage(0, &mut stream);
    let mut buffer = BytesMut::from(&stream[..]);
    while let Some(payload) = take_frame(&mut buffer)? {
        ensure!(decode(&payload), "no decoder accepts the payload");
    }
    Ok(())
}

/// In a node, the state of the connection or an enclosing message selects the decoder. Here, each gets every payload.
fn decode(payload: &Bytes) -> bool {
    let results = [
        decode_message(payload),
        Message::decode(payload.clone()).is_ok(),
        Vitals::decode(payload.clone()).is_ok(),
        SnapshotRequest::decode(payload.clone()).is_ok(),
        SnapshotOffer::decode(payload.clone()).is_ok(),
        Batch::decode(payload.clone()).is_ok(),
        MembershipChange::decode(payload.clone()).is_ok(),
        Proposal::decode(payload.clone()).is_ok(),
    ];
    results.contains(&true)
}

pub(super) fn seeds() -> Result<Vec<Vec<u8>>> {
    let member = Member {
        id: NodeId(1),
        incarnation: Incarnation(2),
        name: "n1".to_owned(),
        peer_address: "127.0.0.1:1".to_owned(),
        client_url: String::new(),
        promote: true,
    };
    let mut payloads = sample_messages(&member);
    payloads.extend([sample_handshake(&member), sample_append()]);
    payloads.extend(read_commands_of_release()?);
    let forward = Message::Forward { run_id: 1, batch: 2, term: Term(3), commands: Vec::new() };
    forward.encode(payloads.push_mut(Vec::new()));
    let request = SnapshotRequest { at_least: Index(1), partial: ([2; 32], 3) };
    request.encode(payloads.push_mut(Vec::new()));
    Vitals::default().encode(payloads.push_mut(Vec::new()));

    let mut seeds = vec![sample_summaries()?];
    for payload in payloads {
        seeds.push([inactive_damage(), part(PAYLOAD, &payload)].concat());
    }
    Ok(seeds)
}

fn sample_summaries() -> Result<Vec<u8>> {
    let mut seed = Vec::new();
    for log in etcd_log::seeds()?.iter().take(2) {
        seed.extend(part(SUMMARY, &etcd_log::replay(log)?));
    }
    Ok(seed)
}

fn read_commands_of_release() -> Result<Vec<Vec<u8>>> {
    let name = "0000000000000002.log";
    let disk = MemoryDisk::new(0);
    disk.put(name, fixtures::read_dumped("directory.hex", &format!("log/{name}"))?);
    let mut payloads = Vec::new();
    for entries in SalvagedLog::open(&disk)?.read_after(0) {
        for entry in entries?.into_iter().filter(|entry| !entry.data.is_empty()) {
            payloads.push(entry.data.to_vec());
            if let Ok(batch) = Batch::decode(entry.data) {
                payloads.extend(batch.commands.iter().map(|it| it.command.to_vec()));
            }
        }
    }
    Ok(payloads)
}

fn sample_handshake(member: &Member) -> Vec<u8> {
    // The magic bytes, the extensible format, and the purpose of replication.
    let mut out = b"RMXP\x04\0\0\0\0".to_vec();
    let mut encoder = Encoder::new(&mut out);
    encoder.u64(1); // cluster
    member.encode(&mut encoder);
    encoder.raw(&[0; 24]); // run, term, index
    encoder.bytes(b"0.5.0");
    SupportedVersions::OWN.encode(&mut encoder);
    encoder.count(1);
    encoder.u32(9); // the extension with the exemptions
    encoder.bytes(b"1 2 in unchecked\n3 4 out differs owner\treason\n");
    out
}

/// Returns a message of Raft that appends one entry.
fn sample_append() -> Vec<u8> {
    let mut out = vec![1, 1];
    let mut encoder = Encoder::new(&mut out);
    // The sender, the receiver, the term, the previous entry and the committed one.
    for number in [1, 2, 7, 6, 40, 39, 6] {
        encoder.u64(number);
    }
    encoder.raw(&[0; 13]); // no rejection, no context
    encoder.count(1);
    encoder.u8(1); // kind
    encoder.u64(7); // term
    encoder.u64(41); // index
    encoder.bytes(b"data");
    out
}
