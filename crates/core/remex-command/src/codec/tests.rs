//! Released bytes. Never change an expected value.

use bytes::Bytes;

use crate::auth::{Name, RuleChange};
use crate::backup::{BackupChange, BackupWrite};
use crate::*;

/// Returns the bytes for a list of fields: `7` is a `u8`, `#7` a `u32`, `=7` a `u64`, and `'a` a text with its length.
fn fields(text: &str) -> Bytes {
    let field = |field: &str| match field.split_at(1) {
        ("#", number) => number.parse::<u32>().unwrap().to_le_bytes().to_vec(),
        ("=", number) => number.parse::<u64>().unwrap().to_le_bytes().to_vec(),
        ("'", text) => {
            [&u32::try_from(text.len()).unwrap().to_le_bytes(), text.as_bytes()].concat()
        }
        _ => vec![field.parse().unwrap()],
    };
    text.split(' ').flat_map(field).collect()
}

#[track_caller]
fn check(proposal: impl Into<Proposal>, since: u32, expected: &str) {
    let (proposal, bytes) = (proposal.into(), fields(expected));
    assert_eq!((proposal.to_bytes(), proposal.since().0), (bytes.clone(), since));
    assert_eq!(Proposal::decode(bytes.clone()), Ok(proposal));
    for end in 0..bytes.len() {
        assert!(Proposal::decode(bytes.slice(..end)).is_err(), "{end} bytes");
    }
    assert!(Proposal::decode([&bytes[..], &[0]].concat().into()).is_err());
}

fn delete() -> Write {
    Write::Delete { key: "a".into() }
}

fn step() -> DeleteStep {
    DeleteStep { range: KeyRange::prefix("a"), through: Revision(7), is_last: true }
}

#[test]
fn encoding_of_writes_never_changes() {
    check(Op::NOTHING, 1, "1 0 #0 #0");
    check(Op::put("a".into(), Value::json("1")), 1, "1 0 #0 #1 1 'a '1 =0");
    let conditions = vec![Condition { key: "c".into(), test: Predicate::Value("v".into()) }];
    check(Op::Writes { conditions, writes: vec![delete()] }, 2, "2 0 #1 3 'c 'v #1 2 'a");
    let session = RequestKey::Session(SessionRequest { lease: 7, number: 2, first_open: 1 });
    check(Proposal::new(Op::NOTHING, Some(session)), 3, "3 4 =7 =2 =1 #0 #0");
    let op = Op::DeleteStep { step: step().into(), writes: vec![delete()] };
    let key = Some(RequestKey::Text("k".into()));
    check(Proposal::new(op, key), 1, "1 3 'k 'a 1 'b =7 1 #0 #1 2 'a");
    check(Op::QueueDelete(step().range.into()), 7, "4 5 'a 1 'b");
    check(Op::ContinueDelete { keys_max: 9 }, 7, "4 6 #9");

    let inner = Transaction { otherwise: vec![Operation::ABORT], ..Transaction::default() };
    let then = [Write::Transaction(inner.into()), delete()].map(Operation::Write).into();
    let op = Op::Transaction(Transaction { then, ..Transaction::default() }.into());
    check(op, 3, "3 0 #0 #1 4 #0 #2 0 4 #0 #0 #1 0 7 =0 0 2 'a #0");
}

#[test]
fn encoding_of_computed_writes_never_changes() {
    check(Op::Update { fingerprint: 7, put: None }, 5, "3 0 #0 #1 40 =7 0");
    let hash = format!("2{}", " 9".repeat(32));
    for (base, end) in
        [(Base::Absent, "0"), (Base::Revision(Revision(3)), "1 =3"), (Base::Value([9; 32]), &hash)]
    {
        let put = Replacement { key: "a".into(), value: Value::json("1"), base, lease: 0 };
        let op = Op::Update { fingerprint: 7, put: Some(put.into()) };
        check(op, 5, &format!("3 0 #0 #1 40 =7 1 1 'a '1 =0 {end}"));
    }
    let (range, revision) = (KeyRange::prefix("a"), Revision(7));
    let guard = Box::new(Guard { range, revision, keys: 3, request: "id".into() });
    let guarded = |writes| Proposal::from(Op::Guarded { guard: guard.clone(), writes });
    check(guarded(vec![delete()]), 5, "3 0 #0 #1 41 'a 1 'b =7 =3 'id #1 2 'a");
    check(guarded(Vec::new()), 5, "3 0 #0 #1 41 'a 1 'b =7 =3 'id #0");
    assert!(Proposal::decode(guarded(vec![Write::RevokeLease { lease: 5 }]).to_bytes()).is_err());
}

#[test]
fn encoding_of_administration_never_changes() {
    let change = SettingChange::new(SettingId::KEY_CHARS, Bytes::new(), Some(7));
    check(Op::Settings(vec![change; 2]), 3, "3 0 #0 #2 9 0 ' 1 =7 9 0 ' 1 =7");
    check(Op::Auth(RuleChange::SetEnabled(true).into()), 3, "3 0 #0 #1 11 0 1");
    check(Op::Admin(AdminWrite::RemoveQuota(Name::ROOT).into()), 3, "3 0 #0 #1 12 1 'root");
    check(Op::Maintenance(MaintenanceWrite::Compact(Revision(7))), 4, "4 0 =7");
    let import = Import { revision: Revision(7), is_copy: true, ..Import::default() };
    check(Op::Import(import.into()), 4, "3 0 #0 #1 32 =7 1 #0 #0");
    check(Op::Forget("a".into()), 5, "4 3 'a");
    let write = BackupWrite::new(ClusterId(7), BackupChange::Request(9, None));
    check(Op::Backup(write.into()), 6, "4 4 =7 1 =9 0");
}

#[test]
fn encoding_of_mirrors_never_changes() {
    use crate::mirror::{Claim, MirrorChange, MirrorWrite, Report, StepKind};
    let op = |change| Op::Mirror(Box::new(MirrorWrite { importer: 5, number: 6, change }));
    let claim = Claim { source: "a".into(), is_read_only: true, start: Some(Revision(7)) };
    check(op(MirrorChange::Claim(claim)), 8, "4 7 =5 =6 0 'a 1 1 =7");
    let report = Report { cluster_id: 9, synced_age_ms: Some(3), ..Report::default() };
    check(op(MirrorChange::Report(report)), 8, "4 7 =5 =6 1 =9 =0 1 =3 ' 0");
    check(op(MirrorChange::Step(StepKind::Gap, Import::default())), 8, "4 7 =5 =6 2 4 =0 0 #0 #0");
    check(op(MirrorChange::End), 8, "4 7 =5 =6 3");
}

#[test]
fn irregular_entries_keep_all_parts() {
    let set = Write::Set { setting: Setting::KeyChars, prefix: Bytes::new(), value: None };
    check(Op::writes(vec![set, delete()]), 3, "3 0 #0 #2 9 0 ' 0 2 'a");
    let conditions = vec![Condition { key: "c".into(), test: Predicate::Exists }];
    let op = Op::Transaction(Box::default());
    let op = Op::Irregular(Irregular { conditions, step: Some(step()), op }.into());
    check(op, 3, "3 2 'a 1 'b =7 1 #1 1 'c #1 4 #0 #0 #0");
}

#[test]
fn encoding_of_receipts_never_changes() {
    let put = WriteResult::Put { create_revision: Revision(2), version: 3, previous: None };
    let results = vec![OperationResult::Read(None), OperationResult::Write(put.clone())];
    let refused = Declined::Condition { position: 1, current: Some(Revision(2)) };
    for (applied, expected) in [
        (Applied::Written(vec![put]), "1 =7 #1 0 =2 =3"),
        (Applied::Deleted(5), "1 =7 #1 1 =5"),
        (
            Applied::Transaction(TransactionResult { succeeded: true, results }),
            "1 =7 #1 3 1 #2 0 1 0 =2 =3",
        ),
        (Applied::SettingsChanged(2), "1 =7 #2 4 4"),
        (Applied::QuotaChanged, "1 =7 #1 4"),
        (Applied::Audited, "1 =7 #1 4"),
        (Applied::Imported, "1 =7 #0"),
        (Applied::Declined(refused), "0 =7 #1 1 =2"),
        (Applied::Declined(Declined::Aborted), "3 =7 0 #8 =0"),
        (Applied::Declined(Failure::KeyNotFound("a".into()).into()), "3 =7 2 'a"),
    ] {
        let (receipt, mut bytes) = (Receipt { revision: Revision(7), applied }, Vec::new());
        receipt.encode(&mut Encoder::new(&mut bytes));
        assert_eq!(bytes, fields(expected), "{receipt:?}");
        let retry = Receipt::decode(&mut Decoder::new(bytes.into())).unwrap().applied;
        assert!(!retry.has_taken_effect());
        assert_eq!(retry.into_results(), receipt.applied.into_results());
    }
}
