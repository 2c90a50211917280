use std::fs;

use serde_json::json;
use tempfile::TempDir;

use super::snap_file::{Envelope, Metadata, Roles, Snapshot};
use super::*;
use crate::import::member::description::Published;
use crate::import::member::log::ENTRY;
use crate::import::member::publication::Request;
use crate::import::member::tests::{Content, encode, mark, read_log};

/// The files of a member, which get one entry after the other.
struct Files {
    folder: TempDir,
    records: Vec<Content>,
    index: u64,
    stored: StoredMembers,
}

impl Files {
    /// The only member has the id 1, the name `a` and the port 1.
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut files =
            Self { folder, records: vec![mark(0, 0)], index: 0, stored: StoredMembers::default() };
        files.append_change(ADD_VOTER, 1, &json!({"peerURLs": ["http://h:1"], "name": "a"}));
        files
    }

    fn append(&mut self, kind: i32, data: Vec<u8>) {
        self.index += 1;
        let entry = Entry { kind, term: 1, index: self.index, data: data.into() };
        self.records.push((ENTRY, entry.encode_to_vec()));
    }

    fn append_change(&mut self, kind: i32, id: u64, member: &Value) {
        let change = Change { kind, id, member: member.to_string().into() };
        self.append(MEMBERSHIP_CHANGE, change.encode_to_vec());
    }

    fn change(&mut self, kind: i32, id: u64, ports: &[u16]) {
        let urls = Vec::from_iter(ports.iter().map(|port| format!("http://h:{port}")));
        self.append_change(kind, id, &json!({"peerURLs": urls}));
    }

    fn publish_before_3_6(&mut self, id: u64, name: &str) {
        let value = json!({"name": name, "clientURLs": [format!("http://{name}")]});
        let request = Request {
            method: "PUT".into(),
            path: format!("/0/members/{id:x}/attributes").into(),
            value: value.to_string().into(),
            publication: None,
        };
        self.append(0, request.encode_to_vec());
    }

    fn publish(&mut self, id: u64, name: &str) {
        let published =
            Published { name: name.into(), client_urls: vec![format!("http://{name}")] };
        let publication = Some(Publication { id, published });
        self.append(0, Request { publication, ..Request::default() }.encode_to_vec());
    }

    /// Saves voters whose port is their id, and the removed member 9. Returns the path of the file.
    fn save_snapshot(&mut self, voters: &[(u64, Option<&str>)]) -> std::path::PathBuf {
        let file = |value: Value| json!({"Value": value.to_string(), "Children": null});
        let mut members = json!({});
        for (id, name) in voters {
            let files = &mut members[format!("{id:x}")]["Children"];
            files["raftAttributes"] = file(json!({"peerURLs": [format!("http://h:{id}")]}));
            if let Some(name) = name {
                files["attributes"] = file(json!({"name": name}));
            }
        }
        let removed = json!({"Children": {"9": {}}});
        let cluster = json!({"members": {"Children": members}, "removed_members": removed});
        let tree = json!({"Root": {"Children": {"0": {"Children": cluster}, "1": "KEYS"}}});
        let deep_keys = format!("{}null{}", r#"{"Children":"#.repeat(500), "}".repeat(500));
        let tree = tree.to_string().replace("\"KEYS\"", &deep_keys).into();

        let roles = Roles { voters: voters.iter().map(|it| it.0).collect(), learners: Vec::new() };
        let metadata = Metadata { roles, index: self.index };
        let snapshot = Snapshot { tree, metadata }.encode_to_vec();
        let envelope = Envelope { checksum: crc32c::crc32c(&snapshot), snapshot: snapshot.into() };
        let path = self.folder.path().join(format!("{:016x}-{:016x}.snap", 1, self.index));
        fs::write(&path, envelope.encode_to_vec()).unwrap();
        self.records.push(mark(1, self.index));
        path
    }

    /// Returns the id, the name, the peer address and the client URL of each member.
    fn list(&self) -> io::Result<Vec<String>> {
        let log = read_log(&[&encode(&self.records)])?;
        let members = find_members(&log, &self.stored, self.folder.path())?.members;
        let describe = |(it, role): (Member, MemberRole)| {
            let role = if role == MemberRole::Learner { "learner" } else { "" };
            let line =
                format!("{} {} {} {} {role}", it.id.0, it.name, it.peer_address, it.client_url);
            line.split_whitespace().collect::<Vec<_>>().join(" ")
        };
        Ok(members.into_iter().map(describe).collect())
    }
}

#[test]
fn log_overrules_the_outdated_rows_of_the_bucket() {
    let mut files = Files::new();
    let row = json!({"peerURLs": ["http://h:2"], "isLearner": true});
    files.stored.rows = [(2, row.clone()), (7, row)].into();
    files.change(ADD_LEARNER, 2, &[2]);
    assert_eq!(files.list().unwrap(), ["1 a h:1", "2 h:2 learner"]);
    files.publish_before_3_6(2, "b");
    files.append_change(ADD_VOTER, 2, &json!({"isPromote": true}));
    files.change(UPDATE, 2, &[20]);
    files.publish(1, "c");
    assert_eq!(files.list().unwrap(), ["1 c h:1 http://c", "2 b h:20 http://b"]);
    files.change(REMOVE, 1, &[]);
    files.publish(1, "late");
    files.change(ADD_VOTER, 3, &[1]);
    assert_eq!(files.list().unwrap(), ["2 b h:20 http://b", "3 h:1"]);
}

#[test]
fn changes_that_etcd_has_refused_have_no_effect() {
    let mut files = Files::new();
    files.save_snapshot(&[(1, Some("a"))]);
    files.change(ADD_LEARNER, 2, &[2, 22]);
    files.change(ADD_VOTER, 3, &[3]);
    files.change(REMOVE, 3, &[]);
    for (kind, id, ports) in [
        (ADD_VOTER, 4, &[4, 22][..]),
        (ADD_VOTER, 2, &[5]),
        (ADD_VOTER, 3, &[3]),
        (ADD_VOTER, 9, &[9]),
        (ADD_LEARNER, 6, &[6]),
        (UPDATE, 1, &[22]),
        (UPDATE, 8, &[8]),
        (REMOVE, 8, &[]),
    ] {
        files.change(kind, id, ports);
        assert_eq!(files.list().unwrap(), ["1 a h:1", "2 h:2 learner"], "{kind} {id}");
    }
}

#[test]
fn further_learners_count_if_they_have_a_row_or_have_started() {
    let mut files = Files::new();
    for id in [2, 3, 4] {
        files.change(ADD_LEARNER, id.into(), &[id]);
    }
    files.stored.rows.insert(3, json!({}));
    files.publish(4, "d");
    assert_eq!(files.list().unwrap().len(), 4);
}

#[test]
fn snapshot_overrules_earlier_entries_and_the_bucket() {
    let mut files = Files::new();
    files.stored.rows.insert(2, json!({"peerURLs": ["http://h:7"], "name": "old"}));
    files.publish_before_3_6(1, "old");
    files.change(ADD_VOTER, 5, &[5]);
    // The snapshot of a leader replaces many entries.
    files.index = 50;
    files.save_snapshot(&[(1, Some("new")), (2, Some("b")), (26, None)]);
    assert_eq!(files.list().unwrap(), ["1 new h:1", "2 b h:2", "26 h:26"]);
    files.publish_before_3_6(26, "z");
    assert_eq!(files.list().unwrap()[2], "26 z h:26 http://z");
}

#[test]
fn founding_members_have_their_names_before_their_first_start() {
    let mut files = Files::new();
    files.stored.rows.insert(2, json!({"name": "b"}));
    files.save_snapshot(&[(1, None), (2, None)]);
    assert_eq!(files.list().unwrap(), ["1 a h:1", "2 b h:2"]);
}

#[test]
fn earlier_snapshot_replaces_a_damaged_one_only_if_the_log_has_all_later_entries() {
    for gap in [0, 5] {
        let mut files = Files::new();
        let earlier = files.save_snapshot(&[(1, Some("a"))]);
        files.index += gap;
        files.change(ADD_VOTER, 2, &[2]);
        let newest = files.save_snapshot(&[(1, Some("a")), (2, None)]);
        fs::write(files.folder.path().join(format!("{0:016x}-{0:016x}.snap", 99)), "x").unwrap();
        let expected = files.list().unwrap();

        let whole = fs::read(&newest).unwrap();
        let mut flipped = whole.clone();
        flipped[100] ^= 1;
        for content in [flipped, whole[..100].to_vec(), Vec::new(), fs::read(earlier).unwrap()] {
            fs::write(&newest, content).unwrap();
            match files.list() {
                Ok(members) => assert_eq!((gap, &members), (0, &expected)),
                Err(error) => {
                    assert!(gap > 0 && error.to_string().contains(".snap: it "), "{error}")
                }
            }
        }
    }
}

#[test]
fn database_replaces_a_missing_snapshot_only_if_etcd_relies_on_it() {
    let mut files = Files::new();
    files.index = 10;
    fs::remove_file(files.save_snapshot(&[])).unwrap();
    files.stored.rows.insert(1, json!({"peerURLs": ["http://h:1"], "name": "a"}));
    files.stored.rows.insert(2, json!({"peerURLs": ["http://h:2"], "isLearner": true}));
    files.stored.removed.insert(9);
    files.change(ADD_VOTER, 3, &[3]);
    files.change(ADD_VOTER, 9, &[9]);
    assert_eq!(files.list().unwrap_err().kind(), ErrorKind::NotFound);
    files.stored.is_reliable = true;
    assert_eq!(files.list().unwrap(), ["1 a h:1", "2 h:2 learner", "3 h:3"]);
}
