use prost::Message;
use remex_etcd::proto::{
    AlarmRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseId, Permission, PutRequest,
    RequestOp, TxnRequest, alarm_action, alarm_type, permission_type,
};

use super::access::Sender;
use super::frame::Record;
use super::log::{CHECKSUM, ENTRY, Entry, METADATA, Owner, Position, SNAPSHOT, SnapshotMark};
use super::request::{Action, Request};
use super::*;
use crate::import::accounts::{Role, User};
use crate::import::snapshot::tests::{database, read};

/// The kind and the data of a record.
pub(super) type Content = (i64, Vec<u8>);

pub(super) fn encode(records: &[Content]) -> Vec<u8> {
    let owner = Owner { member: 1, cluster: 2 }.encode_to_vec();
    let (mut file, mut checksum) = (Vec::new(), 0);
    for (kind, data) in [(CHECKSUM, Vec::new()), (METADATA, owner)].iter().chain(records) {
        checksum = crc32c::crc32c_append(checksum, data);
        let record = Record { kind: *kind, checksum, data: data.clone().into() }.encode_to_vec();
        let (length, padded) = (record.len() as u64, record.len().next_multiple_of(8) as u64);
        file.extend((length | ((0x80 + padded - length) << 56)).to_le_bytes());
        file.extend(record);
        file.resize(file.len().next_multiple_of(8), 0);
    }
    file
}

/// Reads the log of a database that has applied the entry 10.
pub(super) fn read_log(files: &[&[u8]]) -> io::Result<Log> {
    let folder = tempfile::tempdir()?;
    for (number, file) in files.iter().enumerate() {
        fs::write(folder.path().join(format!("{number}.wal")), file)?;
    }
    Log::read(folder.path(), 10)
}

fn entry(term: u64, index: u64, action: Option<Action>) -> Content {
    let sender = Some(Sender { user: "ann".into(), revision: 1 });
    let data = Request { sender, action, account_change: None }.encode_to_vec().into();
    (ENTRY, Entry { kind: 0, term, index, data }.encode_to_vec())
}

fn put(key: &'static str, value: &str) -> Option<Action> {
    let value = value.to_owned().into();
    Some(Action::Put(PutRequest { key: key.into(), value, ..PutRequest::default() }))
}

pub(super) fn mark(term: u64, index: u64) -> Content {
    (SNAPSHOT, SnapshotMark { index, term }.encode_to_vec())
}

/// The revision is 9. The key `a` has the revision 5 and the lease 7, and `c` has the revision 2.
fn state() -> EtcdSnapshot {
    read(&database([4, 5])).unwrap()
}

/// Returns all keys with their revisions after the log.
fn replay(state: &mut EtcdSnapshot, records: &[Content]) -> io::Result<String> {
    let (log, mut replay) = (read_log(&[&encode(records)])?, Replay::new(state, Alarms::new()));
    replay.complete_applied(&log)?;
    replay.run(&log)?;
    let keys = state.records().map(Result::unwrap);
    Ok(keys.map(|kv| format!("{}{} ", kv.key.escape_ascii(), kv.mod_revision)).collect())
}

#[test]
fn entry_of_a_new_leader_replaces_the_rest_of_the_log() {
    let records = [(1, 11, "x"), (1, 12, "old"), (1, 13, "old"), (2, 12, "y")];
    let records = records.map(|(term, index, key)| entry(term, index, put(key, "")));
    assert_eq!(replay(&mut state(), &records).unwrap(), "a5 c2 x10 y11 ");
}

#[test]
fn only_the_last_write_may_be_incomplete() {
    let records = [11, 12].map(|index| entry(1, index, put("x", &"v".repeat(2000))));
    let (whole, first) = (encode(&records), encode(&records[..1]).len());
    let mut torn = whole.clone();
    torn[2560..3072].fill(0);
    for file in [&torn[..], &whole[..first + 3], &whole[..first + 100]] {
        assert_eq!(read_log(&[file]).unwrap().last, Position { term: 1, index: 11 });
        assert!(read_log(&[file, &encode(&[])]).is_err());
    }
    let mut with_hole = whole.clone();
    with_hole[512..1024].fill(0);
    assert!(read_log(&[&with_hole]).is_err());
    for at in [1000, 3000] {
        let mut flipped = whole.clone();
        flipped[at] ^= 1;
        assert!(read_log(&[&flipped]).unwrap_err().to_string().contains("0.wal: the record at"));
    }
}

#[test]
fn damage_never_shortens_a_log_silently() {
    let mut whole = encode(&[11, 12, 13].map(|index| entry(1, index, put("x", "value"))));
    let used = encode(&[11, 12].map(|index| entry(1, index, put("x", "value")))).len();
    whole.resize(4096, 0);
    for (at, mask) in (0..used).flat_map(|at| [(at, 4), (at, 255), (at, whole[at])]) {
        let mut file = whole.clone();
        file[at] ^= mask;
        let end = Position { term: 1, index: 13 };
        assert!(read_log(&[&file]).ok().is_none_or(|log| log.last == end), "{at} {mask}");
    }
}

#[test]
fn missing_and_unknown_entries_are_errors() {
    for (record, expected) in [
        (entry(1, 12, put("x", "")), "has the entry 11"),
        (mark(2, 50), "has the entry 11"),
        (entry(1, 11, None), "only etcd can apply it"),
    ] {
        let error = replay(&mut state(), &[record]).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn entry_whose_index_was_stored_too_early_is_applied_once() {
    let state = &mut state();
    for _ in 0..2 {
        assert_eq!(replay(state, &[entry(1, 10, put("x", "1"))]).unwrap(), "a5 c2 x10 ");
    }
}

#[test]
fn refused_requests_change_nothing() {
    let state = &mut state();
    add_ann(state, permission_type::WRITE, [("d", "f"), ("b", "d")]);
    let delete = |end: &'static str, prev_kv| {
        Some(Action::Delete(DeleteRangeRequest { key: "c".into(), range_end: end.into(), prev_kv }))
    };
    let alarm = |action| {
        Some(Action::Alarm(AlarmRequest { action, member_id: 1, alarm: alarm_type::NOSPACE }))
    };
    let actions = [
        delete("f", false),
        put("e", ""),
        put("f", ""),
        delete("g", false),
        delete("f", true),
        Some(Action::Revoke(LeaseId { id: 7 })),
        alarm(alarm_action::ACTIVATE),
        put("b", ""),
        alarm(alarm_action::DEACTIVATE),
        put("d", ""),
    ];
    let records: Vec<_> = (11..).zip(actions).map(|(index, it)| entry(1, index, it)).collect();
    assert_eq!(replay(state, &records).unwrap(), "a5 d12 e11 ");
}

#[test]
fn transaction_without_permission_blocks_only_if_some_release_changes_a_key() {
    let txn = |op| TxnRequest { success: vec![op], ..TxnRequest::default() };
    let nested = |op| RequestOp { request_txn: Some(txn(op)), ..RequestOp::default() };
    let delete = |key: &'static str| {
        let request = DeleteRangeRequest { key: key.into(), ..DeleteRangeRequest::default() };
        RequestOp { request_delete_range: Some(request), ..RequestOp::default() }
    };
    for (op, expected) in [
        (delete("a"), Some("a5 c2 ")),
        (nested(delete("missing")), Some("a5 c2 ")),
        (nested(delete("a")), None),
    ] {
        let state = &mut state();
        state.accounts.is_enabled = true;
        let keys = replay(state, &[entry(1, 11, Some(Action::Txn(txn(op))))]);
        assert_eq!(keys.ok().as_deref(), expected);
    }
}

#[test]
fn transaction_is_applied_only_if_etcd_has_certainly_applied_it() {
    let put_d = PutRequest { key: "d".into(), ..PutRequest::default() };
    let put_d = RequestOp { request_put: Some(put_d), ..RequestOp::default() };
    let plain = TxnRequest { success: vec![put_d], ..TxnRequest::default() };
    let comparing = |key: &'static str, end: &'static str| {
        let compare = Compare { key: key.into(), range_end: end.into(), ..Compare::default() };
        vec![Action::Txn(TxnRequest { compare: vec![compare], ..plain.clone() })]
    };
    let nested = RequestOp { request_txn: Some(plain.clone()), ..RequestOp::default() };
    let nested = Action::Txn(TxnRequest { success: vec![nested], ..TxnRequest::default() });
    let full =
        AlarmRequest { action: alarm_action::ACTIVATE, member_id: 1, alarm: alarm_type::NOSPACE };
    for (actions, expected) in [
        (comparing("z", "y"), Some("a5 c2 ")),
        (comparing("z", "d"), Some("a5 c2 ")),
        (comparing("e", "d"), Some("a5 c2 d10 ")),
        // The result depends on the order in which etcd has stored the permissions.
        (comparing("m", "b"), None),
        (vec![Action::Alarm(full), nested], None),
    ] {
        let state = &mut state();
        add_ann(state, permission_type::READWRITE, [("d", "f"), ("m", "n")]);
        let records: Vec<_> =
            (11..).zip(actions).map(|(index, it)| entry(1, index, Some(it))).collect();
        assert_eq!(replay(state, &records).ok().as_deref(), expected);
    }
}

/// Enables users, and gives the sender of all entries these ranges.
fn add_ann(state: &mut EtcdSnapshot, perm_type: i32, ranges: [(&'static str, &'static str); 2]) {
    let permissions =
        ranges.map(|(key, end)| Permission { perm_type, key: key.into(), range_end: end.into() });
    state.accounts.is_enabled = true;
    state.accounts.roles.push(Role { name: "app".into(), permissions: permissions.into() });
    let user = User { name: "ann".into(), roles: vec!["app".into()], ..User::default() };
    state.accounts.users.push(user);
}

/// Compares two members with these logs. `damage` changes the database of the second one.
fn compare(logs: [&[Content]; 2], damage: fn(&mut EtcdSnapshot)) -> Option<&'static str> {
    let mut states = [state(), state()];
    for state in &mut states {
        state.accounts.users.push(User { password: vec![1; 60], ..User::default() });
    }
    damage(&mut states[1]);
    let mut summaries = [0, 1].map(|at| {
        replay(&mut states[at], logs[at]).unwrap();
        DataSummary::of(&read_log(&[&encode(logs[at])]).unwrap(), &states[at])
    });
    let span = summaries[0].common_span(&summaries[1]).unwrap();
    for at in [0, 1] {
        summaries[at].sums.push(states[at].sums.of(span));
    }
    let difference = summaries[0].find_difference(&summaries[1]);
    assert_eq!(difference, summaries[1].find_difference(&summaries[0]));
    difference
}

#[test]
fn members_with_other_ends_of_their_logs_differ_only_by_damage() {
    let grant = |id| Some(Action::Grant(LeaseGrantRequest { id, ttl: 60 }));
    let common = entry(1, 11, put("x", "1"));
    let deposed = [common.clone(), entry(1, 12, put("x", "lost")), entry(1, 13, grant(20))];
    let newest = [common, entry(2, 12, grant(21)), entry(2, 13, put("y", "2"))];
    let overwritten = [&deposed[..], &newest[1..]].concat();
    let logs = [&[][..], &deposed, &newest[..1], &newest, &overwritten];
    for pair in logs.iter().flat_map(|left| logs.map(|right| [*left, right])) {
        assert_eq!(compare(pair, |_| {}), None);
        assert_eq!(compare(pair, |it| it.accounts.users[0].password.fill(2)), None);
        assert_eq!(compare(pair, |it| it.accounts.users[0].password[9] = 2), Some("a password"));
        assert_eq!(compare(pair, |it| it.accounts.users[0].password[50] = 2), Some("a password"));
        assert_eq!(compare(pair, |it| it.accounts.users.clear()), Some("the users or roles"));
        assert_eq!(compare(pair, |it| it.leases.clear()), Some("some leases"));
        assert_eq!(compare(pair, |it| it.revision += 1), Some("the revision"));
        assert!(compare(pair, |it| it.remove(b"c")).is_some());
    }
}
