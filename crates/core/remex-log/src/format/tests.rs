use bytes::Bytes;

use super::*;
use crate::{HardState, LogEntry, Owner, Position};

fn header() -> Header {
    Header {
        owner: Owner { cluster: 1, node: 2 },
        sequence: 3,
        salt: 4,
        previous: Some(Previous { sequence: 2, salt: 5, end: 8192 }),
        base: Position { index: 6, term: 7 },
        hard_state: HardState { term: 8, vote: 9, commit: 10 },
        segment_bytes: 65_536,
        synced_to: 4096,
    }
}

#[test]
fn header_is_decoded_and_flipped_bits_are_refused() {
    let block = header().encode();
    assert_eq!(Header::decode(&block), Ok(header()));
    let first = Header { sequence: 1, previous: None, ..header() };
    assert_eq!(Header::decode(&first.encode()), Ok(first));
    for byte in 0..BLOCK {
        let mut damaged = block.clone();
        *damaged.get_mut(byte).unwrap() ^= 1 << (byte % 8);
        assert_eq!(Header::decode(&damaged), Err(HeaderError::Damaged("checksum")));
    }
    assert!(Header::decode(&[]).is_err());
}

#[test]
fn other_version_is_reported() {
    let mut block = header().encode();
    block.truncate(BLOCK - 4);
    *block.get_mut(8).unwrap() = 9;
    let checksum = crc32c::crc32c(&block);
    block.extend(checksum.to_le_bytes());
    assert_eq!(Header::decode(&block), Err(HeaderError::Version(9)));
}

#[test]
fn counter_without_a_successor_is_refused() {
    let last = Position { index: u64::MAX, term: 1 };
    let block = Header { sequence: u64::MAX, ..header() }.encode();
    assert_eq!(Header::decode(&block), Err(HeaderError::Damaged("sequence")));
    let block = Header { base: last, ..header() }.encode();
    assert_eq!(Header::decode(&block), Err(HeaderError::Damaged("index")));

    let entry = LogEntry { index: u64::MAX, term: 1, kind: 0, data: Bytes::new() };
    for record in [Record::Start(last), Record::Truncate(last), Record::Entry(entry)] {
        let mut payload = Vec::new();
        record.encode(&mut payload);
        assert!(records(payload.into()).next().unwrap().is_err(), "{record:?}");
    }
}

fn all_records() -> Vec<Record> {
    let data = Bytes::from_static(b"data");
    vec![
        Record::HardState(HardState { term: 1, vote: 2, commit: 3 }),
        Record::Truncate(Position { index: 4, term: 5 }),
        Record::Start(Position { index: 6, term: 7 }),
        Record::Entry(LogEntry { index: 8, term: 9, kind: 10, data }),
        Record::Seal(11),
    ]
}

#[test]
fn group_is_valid_only_at_its_position() {
    let mut buffer = GroupBuffer::new();
    for record in all_records() {
        buffer.push(&record);
    }
    let group = Bytes::copy_from_slice(buffer.finish(77, 8192, 4096));
    assert_eq!(group.len(), BLOCK);
    let (header, payload) = GroupHeader::open(group.clone(), 77, 8192).unwrap();
    assert_eq!((header.records, header.synced_to, header.bytes_padded()), (5, 4096, BLOCK_BYTES));
    let read: Result<Vec<_>, _> = records(payload).collect();
    assert_eq!(read, Ok(all_records()));
    assert!(GroupHeader::open(group.clone(), 78, 8192).is_none(), "another salt");
    assert!(GroupHeader::open(group, 77, 4096).is_none(), "another location");
}

#[test]
fn flipped_bit_in_group_is_found() {
    let mut buffer = GroupBuffer::new();
    for record in all_records() {
        buffer.push(&record);
    }
    let used = buffer.len();
    let group = buffer.finish(77, 4096, 4096).to_vec();
    for bit in 0..used * 8 {
        let mut damaged = group.clone();
        *damaged.get_mut(bit / 8).unwrap() ^= 1 << (bit % 8);
        let frame = Frame::parse(&damaged, 77, 4096);
        let passes = GroupHeader::open(damaged.into(), 77, 4096).is_some();
        // The checksum does not cover the first 8 bytes of a group of log records. So the group
        // stays valid if these bytes change.
        assert_eq!(passes, bit < 8 * 8, "bit {bit}");
        assert_ne!(frame, Frame::Foreign, "bit {bit}");
    }
}

#[test]
fn truncated_payload_is_refused() {
    let mut payload = Vec::new();
    for record in all_records() {
        record.encode(&mut payload);
    }
    for cut in 0..payload.len() {
        let whole = records(Bytes::copy_from_slice(payload.split_at(cut).0));
        let good = whole.take_while(Result::is_ok).count();
        assert!(good < all_records().len());
    }
    assert!(records(Bytes::from_static(&[99])).all(|record| record.is_err()));
}
