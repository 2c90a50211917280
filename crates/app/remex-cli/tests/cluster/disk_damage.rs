//! Damaged files of a node.
//!
//! - An incomplete last write was never acknowledged, so the node truncates it.
//! - A node with any other damage fetches the data from the other members. A single node that cannot rebuild its data
//!   exits and names the damaged file.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use remex_testkit::cluster::{Cluster, Node, TEST_TIMEOUT};
use remex_testkit::wait;

use crate::cluster::{
    FILLER_KEYS, defragment, enable_value_files, get, node_id, put, start, start_small,
    wait_for_log_line, write_filler_keys,
};

/// Size of a block in bytes. In a log segment, the header and each group of log records start at a new block: see
/// `docs/reference/data-format.md`.
const BLOCK: usize = 4096;
/// Bytes of a group before its first record. The padding after its last record has no checksum.
const GROUP_HEADER: usize = 32;
const SEGMENT_MAGIC: &[u8] = b"REMEXLOG";
const GROUP_MAGIC: &[u8] = b"RXLG";

/// A log segment of a stopped node.
struct Segment {
    path: PathBuf,
    bytes: Vec<u8>,
    /// Offsets of the groups of log records in the segment.
    groups: Vec<usize>,
}

impl Segment {
    /// Reads the segment with the last writes of the node.
    fn newest(data_directory: &Path) -> Self {
        let mut newest: Option<(u64, PathBuf, Vec<u8>)> = None;
        for entry in fs::read_dir(data_directory.join("log")).unwrap() {
            let path = entry.unwrap().path();
            let bytes = fs::read(&path).unwrap();
            if !bytes.starts_with(SEGMENT_MAGIC) || bytes.get(BLOCK..).is_none() {
                continue;
            }
            let sequence = u64::from_le_bytes(bytes[32..40].try_into().unwrap());
            // A segment without log records is a spare file that the node keeps for later. Its header is outdated.
            let groups = bytes[BLOCK..].starts_with(GROUP_MAGIC);
            if groups && newest.as_ref().is_none_or(|(known, _, _)| *known < sequence) {
                newest = Some((sequence, path, bytes));
            }
        }
        let (_, path, bytes) = newest.expect("a node with writes has a segment");
        // A group of log records starts with a magic number and the first four bytes of a random number in the
        // segment header.
        let mark = [GROUP_MAGIC, &bytes[40..44]].concat();
        let blocks = (BLOCK..bytes.len()).step_by(BLOCK);
        let groups = blocks.filter(|offset| bytes[*offset..].starts_with(&mark)).collect();
        Self { path, bytes, groups }
    }

    /// Returns a group with records. An idle node also writes empty groups, in which no damage shows.
    fn middle_group(&self) -> usize {
        let has_records = |offset: &&usize| self.bytes[**offset + GROUP_HEADER] != 0;
        *self.groups[self.groups.len() / 2..].iter().find(has_records).unwrap()
    }

    fn write(&self) {
        fs::write(&self.path, &self.bytes).unwrap();
    }
}

/// Starts a cluster, writes 50 keys and kills the first node.
fn write_and_kill(nodes: usize) -> Cluster {
    let mut cluster = start(nodes);
    for number in 0..50 {
        put(&cluster.nodes()[0], &format!("key/{number}"), &format!("value {number}"));
    }
    cluster.node(0).kill().unwrap();
    cluster
}

#[test]
fn incomplete_last_write_is_truncated_and_logged() {
    let mut cluster = write_and_kill(1);
    let mut segment = Segment::newest(cluster.nodes()[0].data_directory());
    // Simulate a power failure during a write: after the last group of log records, another group has valid first
    // bytes, but not the rest.
    let last = *segment.groups.last().unwrap();
    let end = (last + BLOCK..)
        .step_by(BLOCK)
        .find(|offset| segment.bytes[*offset..*offset + BLOCK].iter().all(|byte| *byte == 0))
        .unwrap();
    let head = segment.bytes[last..last + 8].to_vec();
    segment.bytes[end..end + 8].copy_from_slice(&head);
    segment.bytes[end + 8..end + 700].fill(0xAB);
    segment.write();

    cluster.node(0).start().unwrap();
    cluster.wait_ready().unwrap();
    let file = segment.path.file_name().unwrap().to_string_lossy();
    wait_for_log_line(&[&cluster.nodes()[0]], &["truncated an incomplete last write", &file]);
    for number in 0..50 {
        let value = get(&cluster.nodes()[0], &format!("key/{number}"));
        assert_eq!(value, format!("value {number}"));
    }
    put(&cluster.nodes()[0], "after", "the cut");
}

#[test]
fn damage_inside_log_stops_single_node_with_file_and_offset() {
    let mut cluster = write_and_kill(1);
    let mut segment = Segment::newest(cluster.nodes()[0].data_directory());
    assert!(segment.groups.len() > 10, "{} groups", segment.groups.len());
    let damaged = segment.middle_group();
    segment.bytes[damaged + GROUP_HEADER] ^= 0xff;
    segment.write();

    let log = log_of_failed_start(cluster.node(0));
    let error = log.lines().last().unwrap_or_default();
    for part in [segment.path.parent().unwrap(), Path::new(segment.path.file_name().unwrap())] {
        let part = part.display().to_string();
        assert!(error.contains(&part), "no {part} in: {log}");
    }
    assert!(error.contains(&damaged.to_string()), "no offset {damaged} in: {log}");
    // The node must not change the damaged file.
    assert_eq!(fs::read(&segment.path).unwrap(), segment.bytes);
}

/// Gives a member tables that stay. Otherwise, a running merge or a snapshot for a lagging member can replace all of them,
/// and their damage has no effect.
fn settle_engine(node: &Node) {
    // This read waits until the member has all writes.
    get(node, "filler/0000");
    defragment(node);
}

/// Changes one byte in the middle of every engine table of a node.
fn damage_engine(data_directory: &Path) {
    let mut flipped = 0;
    for entry in fs::read_dir(data_directory.join("engine").join("tables")).unwrap() {
        let path = entry.unwrap().path();
        // Compaction may delete a table at any moment.
        let Ok(file) = fs::OpenOptions::new().read(true).write(true).open(&path) else { continue };
        let length = file.metadata().unwrap().len();
        if length == 0 {
            // The table is empty, because the node was killed before it wrote to the file.
            continue;
        }
        let middle = length / 2;
        let mut byte = [0];
        file.read_exact_at(&mut byte, middle).unwrap();
        file.write_all_at(&[byte[0] ^ 0xff], middle).unwrap();
        flipped += 1;
    }
    assert!(flipped > 0, "no table to damage in {}", data_directory.display());
}

/// Waits until the metrics of a node show a repair with this cause, and the node is ready again.
fn wait_repaired(cluster: &mut Cluster, node: usize, cause: &str) {
    wait::until("repair in the metrics", || {
        let repairs = cluster.nodes()[node].metric("remex_repairs_total", cause);
        repairs.is_ok_and(|repairs| repairs >= Some(1.0))
    });
    cluster.wait_ready().unwrap();
    cluster.wait_voters(node, &["n1", "n2", "n3"]);
    wait_for_log_line(&[&cluster.nodes()[node]], &["damaged", cause]);
}

#[test]
fn log_damage_of_stopped_member_is_repaired_from_other_members() {
    let mut cluster = write_and_kill(3);
    let mut segment = Segment::newest(cluster.nodes()[0].data_directory());
    let damaged = segment.middle_group();
    segment.bytes[damaged + GROUP_HEADER] ^= 1;
    segment.write();
    let leader = cluster.wait_leader().unwrap();
    put(&cluster.nodes()[leader], "meanwhile", "1");
    cluster.node(0).start().unwrap();
    wait_repaired(&mut cluster, 0, "log");
    let file = segment.path.file_name().unwrap().to_string_lossy().into_owned();
    wait_for_log_line(&[&cluster.nodes()[0]], &[&file, &damaged.to_string()]);
    assert_eq!(get(&cluster.nodes()[0], "meanwhile"), "1");
    assert_eq!(get(&cluster.nodes()[0], "key/49"), "value 49");
    // The repaired node counts for the quorum again.
    cluster.node(1).kill().unwrap();
    put(&cluster.nodes()[0], "after", "the repair");
}

#[test]
#[ignore = "slow"]
fn engine_damage_of_running_member_is_repaired_from_other_members() {
    let mut cluster = start_small(3);
    write_filler_keys(&cluster.nodes()[0]);
    let victim = (cluster.wait_leader().unwrap() + 1) % 3;
    let id = node_id(&cluster.nodes()[victim]);
    settle_engine(&cluster.nodes()[victim]);
    damage_engine(cluster.nodes()[victim].data_directory());
    // A read of damaged data returns an error or the correct value, never a wrong value. Recent data is cached in memory,
    // so a backup is fetched too, which reads all tables.
    let mut number = 0;
    let mut client = cluster.nodes()[victim].client();
    wait::until("repair of the engine", || {
        let target = format!("/v1/kv/filler/{:04}?consistency=stale", number % FILLER_KEYS);
        number += 1;
        let node = &cluster.nodes()[victim];
        if let Ok(reply) = node.get(&target)
            && reply.status == 200
        {
            assert_eq!(reply.text(), "v".repeat(15_000));
        }
        drop(client.get("/v1/snapshot"));
        node.metric("remex_repairs_total", "engine").is_ok_and(|repairs| repairs >= Some(1.0))
    });
    wait_repaired(&mut cluster, victim, "engine");
    assert_eq!(node_id(&cluster.nodes()[victim]), id, "a node with an intact log keeps its id");
    for number in 0..FILLER_KEYS {
        let value = get(&cluster.nodes()[victim], &format!("filler/{number:04}"));
        assert_eq!(value.len(), 15_000);
    }

    // A node reads its log only at the start, so it finds this damage after a restart.
    for number in 0..20 {
        put(&cluster.nodes()[victim], "color", &number.to_string());
    }
    let mut segment = Segment::newest(cluster.nodes()[victim].data_directory());
    let damaged = segment.middle_group();
    segment.bytes[damaged + GROUP_HEADER] ^= 1;
    let file = fs::OpenOptions::new().write(true).open(&segment.path).unwrap();
    file.write_all_at(&segment.bytes[damaged..damaged + BLOCK], damaged as u64).unwrap();
    cluster.node(victim).kill().unwrap();
    cluster.node(victim).start().unwrap();
    wait_repaired(&mut cluster, victim, "log");
    assert_ne!(node_id(&cluster.nodes()[victim]), id, "a node with a damaged log needs a new id");
    assert_eq!(get(&cluster.nodes()[victim], "color"), "19");
}

#[test]
#[ignore = "slow"]
fn engine_damage_of_stopped_member_is_repaired_from_other_members() {
    let mut cluster = start_small(3);
    write_filler_keys(&cluster.nodes()[0]);
    let victim = (cluster.wait_leader().unwrap() + 1) % 3;
    settle_engine(&cluster.nodes()[victim]);
    cluster.node(victim).kill().unwrap();
    damage_engine(cluster.nodes()[victim].data_directory());
    let other = (victim + 1) % 3;
    put(&cluster.nodes()[other], "color", "blue");
    cluster.node(victim).start().unwrap();
    wait_repaired(&mut cluster, victim, "engine");
    assert_eq!(get(&cluster.nodes()[victim], "color"), "blue");
}

#[test]
fn engine_damage_stops_single_node() {
    let mut alone = start_small(1);
    write_filler_keys(&alone.nodes()[0]);
    alone.node(0).kill().unwrap();
    damage_engine(alone.nodes()[0].data_directory());
    // No other node has the data. The node exits at the start, or when it reads the damaged table.
    let log = log_of_failed_start(alone.node(0));
    let error = log.lines().last().unwrap_or_default();
    assert!(error.contains("/engine/tables/") && error.contains("at byte "), "{log}");
}

#[test]
fn changed_truncated_or_missing_value_files_are_repaired_with_their_history() {
    let mut cluster = start_small(3);
    enable_value_files(&cluster.nodes()[0]);
    let values = ["old", "new"].map(|word| word.repeat(1_000));
    values.iter().for_each(|value| put(&cluster.nodes()[0], "large", value));
    let victim = (cluster.wait_leader().unwrap() + 1) % 3;
    let damages: [fn(&Path) -> std::io::Result<()>; 3] = [
        |path| fs::File::options().write(true).open(path)?.write_all_at(b"damage", 20),
        |path| fs::File::options().write(true).open(path)?.set_len(20),
        |path| fs::remove_file(path),
    ];
    for damage in damages {
        let node = cluster.node(victim);
        assert_eq!(get(node, "large"), values[1]);
        defragment(node);
        node.kill().unwrap();
        for file in fs::read_dir(node.data_directory().join("engine/values")).unwrap() {
            damage(&file.unwrap().path()).unwrap();
        }
        node.start().unwrap();
        wait_repaired(&mut cluster, victim, "engine");
        let node = &cluster.nodes()[victim];
        assert_eq!(["large?rev=2", "large"].map(|target| get(node, target)), values);
        wait_for_log_line(&[node], &["/engine/values/"]);
    }
}

/// Starts a node, and waits until it exits with an error. Returns what it logged.
fn log_of_failed_start(node: &mut Node) -> String {
    let log_length = node.logs().stderr().unwrap().len();
    node.start().unwrap();
    let status = node.wait_exit(TEST_TIMEOUT).unwrap();
    let log = node.logs().stderr().unwrap()[log_length..].to_owned();
    assert!(status.code().is_some_and(|code| code != 0), "{status}: {log}");
    log
}
