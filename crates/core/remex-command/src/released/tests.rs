use bytes::Bytes;

use crate::*;

fn sample() -> Command {
    Command {
        request_key: Some(RequestKey::Text(Bytes::from_static(b"retry-1"))),
        conditions: vec![
            Condition { key: "a".into(), test: Predicate::Revision(Revision(7)) },
            Condition { key: "b".into(), test: Predicate::Exists },
            Condition { key: "c".into(), test: Predicate::Absent },
            Condition { key: "d".into(), test: Predicate::Value(Bytes::from_static(b"on")) },
        ],
        writes: vec![
            Write::Put { key: "a".into(), value: Value::json("{}"), lease: 3 },
            Write::Put { key: "b".into(), value: Value::raw("x"), lease: 0 },
            Write::Delete { key: "c".into() },
            Write::DeleteRange { range: KeyRange::prefix("d/") },
            Write::DeleteRange { range: KeyRange::all() },
            Write::SetLease { key: "f".into(), lease: 4 },
            Write::GrantLease { lease: 5, ttl_ms: 6000 },
            Write::RenewLease { lease: 5 },
            Write::RevokeLease { lease: 5 },
            Write::SetFirst { setting: Setting::KeyChars, value: 8 },
            Write::Set { setting: Setting::HistoryAge, prefix: "a/".into(), value: Some(7) },
            Write::Set { setting: Setting::KeyChars, prefix: Bytes::new(), value: None },
        ],
        delete_step: Some(DeleteStep {
            range: KeyRange::prefix("e/"),
            through: Revision(9),
            is_last: true,
        }),
        origin: Some(Box::new(Origin {
            caller: Caller::Certificate(auth::Name::ROOT),
            address: Some(([10, 0, 0, 1], 4000).into()),
            request_id: "id".to_owned(),
            wants_previous: true,
        })),
    }
}

#[test]
fn decode_returns_encoded_command() {
    assert_eq!(Command::decode(sample().to_bytes()), Ok(sample()));
    assert!(sample().to_bytes().len() <= sample().to_proposal().capacity());
    assert_eq!(Command::decode(Command::default().to_bytes()), Ok(Command::default()));
    let request = SessionRequest { lease: 7, number: 2, first_open: 1 };
    let command = Command { request_key: Some(RequestKey::Session(request)), ..sample() };
    assert_eq!(Command::decode(command.to_bytes()), Ok(command));
}

#[test]
fn decode_rejects_truncated_and_longer_input() {
    let bytes = sample().to_bytes();
    for end in 0..bytes.len() {
        assert!(Command::decode(bytes.slice(..end)).is_err(), "decoded only {end} bytes");
    }
    let mut longer = bytes.to_vec();
    longer.push(0);
    assert_eq!(Command::decode(longer.into()), Err(DecodeError::Trailing(1)));
}

#[test]
fn encoding_of_version_1_never_changes() {
    let bytes = Command::put("k".into(), Value::json("1")).to_bytes();
    let expected = [
        1, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1, 1, 0, 0, 0, b'k', 1, 0, 0, 0, b'1', 0, 0, 0, 0, 0, 0, 0, 0,
    ];
    assert_eq!(&bytes[..], expected);
}

fn change(setting: SettingId) -> ExtendedCommand {
    let changes = [("", Some(7)), ("a/", None)];
    let changes = changes.map(|(prefix, value)| SettingChange::new(setting, prefix.into(), value));
    ExtendedCommand::change_settings(changes.into(), Some(RequestKey::Text("key".into())))
}

#[test]
fn change_of_every_setting_can_be_decoded() {
    for &setting in SettingId::ALL {
        let bytes = change(setting).to_bytes();
        assert_eq!(ExtendedCommand::decode(&bytes), Ok(change(setting)));
        for end in 0..bytes.len() {
            assert!(ExtendedCommand::decode(&bytes.slice(..end)).is_err(), "{end} bytes");
        }
    }
}

#[test]
fn encoding_of_maintenance_never_changes() {
    let alarm = Alarm { kind: AlarmKind::Corrupt, member: NodeId(7) };
    for (write, start) in [
        (MaintenanceWrite::Compact(Revision(7)), &[4, 0][..]),
        (MaintenanceWrite::Raise(alarm), &[4, 1, 2]),
        (MaintenanceWrite::Clear(alarm), &[4, 2, 2]),
    ] {
        let command = ExtendedCommand::from(write);
        assert_eq!((command.cluster_version().0, command.to_released()), (4, None));
        let bytes = command.to_bytes();
        assert_eq!(bytes, [start, &7_u64.to_le_bytes()].concat());
        assert_eq!(ExtendedCommand::decode(&bytes), Ok(command));
        for end in 0..bytes.len() {
            assert!(ExtendedCommand::decode(&bytes.slice(..end)).is_err(), "{end} bytes");
        }
    }
}

#[test]
fn import_can_be_decoded() {
    let (revision, value) = (Revision(7), Value::json("1"));
    let (create_revision, mod_revision) = (Revision(3), revision);
    let record =
        Record { create_revision, mod_revision, version: 2, lease: 5, owner: 0, time_ms: 0, value };
    let changes = [Some(record), None].map(|it| ImportedChange::new("a".into(), revision, it));
    let leases = vec![ImportedLease::new(5, 2000, 9000)];
    let import = Import { revision, is_copy: true, leases, changes: changes.into() };
    let command = ExtendedCommand::import(import, Some(RequestKey::Text("key".into())));
    assert_eq!((command.cluster_version().0, command.to_released()), (4, None));
    let bytes = command.to_bytes();
    assert_eq!(ExtendedCommand::decode(&bytes), Ok(command));
    for end in 0..bytes.len() {
        assert!(ExtendedCommand::decode(&bytes.slice(..end)).is_err(), "{end} bytes");
    }
}

#[test]
fn released_settings_have_the_encoding_and_version_of_a_command() {
    for setting in Setting::ALL {
        let extended = change(setting.id());
        let released = extended.to_released().unwrap();
        assert_eq!(extended.to_bytes(), released.to_bytes());
        assert_eq!(extended.cluster_version(), released.cluster_version());
        assert_eq!(ExtendedCommand::from(released), extended);
    }
}

#[test]
fn command_with_other_writes_stays_whole() {
    let mut command = change(SettingId::HISTORY_AGE).to_released().unwrap();
    command.writes.push(Write::Delete { key: "a".into() });
    let decoded = ExtendedCommand::decode(&command.to_bytes()).unwrap();
    assert_eq!(decoded.into_parts(), (command, Vec::new()));
}

#[test]
fn step_of_range_delete_stays_whole() {
    let mut command = change(SettingId::HISTORY_AGE).to_released().unwrap();
    let range = KeyRange::prefix("a");
    command.delete_step = Some(DeleteStep { range, through: Revision(1), is_last: true });
    assert_eq!(ExtendedCommand::from(command.clone()).into_parts(), (command, Vec::new()));
}

#[test]
fn decode_rejects_unknown_setting() {
    let unknown = SettingChange::new(SettingId::KEY_CHARS, Bytes::new(), None);
    let mut bytes = ExtendedCommand::change_settings(vec![unknown], None).to_bytes().to_vec();
    // The number is followed by the length of the prefix and the flag for a value.
    let position = bytes.len() - 6;
    bytes[position] = 255;
    assert_eq!(
        ExtendedCommand::decode(&bytes.into()),
        Err(DecodeError::unknown("setting", 255_u8))
    );
}
