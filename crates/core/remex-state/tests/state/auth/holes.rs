//! Known ways around permissions, including the published defects of etcd.

use remex_model::auth::{Name, Need, Permission, RuleChange, Verb};
use remex_model::{
    Caller, Command, ErrorCode, KeyRange, List, Operation, Outcome, Predicate, RequestKey,
    SESSION_ID_MIN, SessionRequest, Setting, Write,
};

use super::{DENIED, Store, UNAUTHENTICATED, command, grant, hash, name, nest, put, range};

#[test]
fn cve_2026_33343_nested_transaction_needs_the_same_permissions() {
    let mut store = Store::new();
    store.write("bob", grant(7)).unwrap();
    for operation in [
        Operation::Read(List::default()),
        Operation::Write(put("b/1", 0)),
        Operation::Write(put("a/1", 7)),
    ] {
        for is_else in [false, true] {
            let inner = Operation::Write(nest(operation.clone(), is_else));
            assert_eq!(store.write("ada", nest(inner, false)), DENIED);
        }
    }
}

#[test]
fn cve_2026_33413_leases_and_retention_need_permissions() {
    let mut store = Store::new();
    store.add_user("eve", &[(Verb::Read, KeyRange::all())]);
    store.write("root", grant(7)).unwrap();
    let compact =
        Write::Set { setting: Setting::HistoryRevisions, prefix: "".into(), value: Some(1) };
    for write in
        [grant(8), Write::RenewLease { lease: 7 }, Write::RevokeLease { lease: 7 }, compact]
    {
        assert_eq!(
            ["", "eve"].map(|token| store.write(token, write.clone())),
            [UNAUTHENTICATED, DENIED]
        );
    }
}

#[test]
fn ghsa_xg4h_6gfc_h4m8_permission_for_one_key_does_not_cover_an_open_range() {
    let mut store = Store::new();
    store.add_user("eve", &[(Verb::Read, range("k", Some("k\0")))]);
    let watch = |end| {
        store
            .state
            .rules()
            .authorize(&Caller::Token(hash("eve")), 0, Need::Ranges(Verb::Read, &[range("k", end)]))
            .is_ok()
    };
    assert_eq!([Some("k\0"), Some("k\0\0"), None].map(watch), [true, false, false]);
    store.write("root", put("z", 0)).unwrap();
    for end in ["", "\0"] {
        let range = range("a/", Some(end));
        store.write("ada", Write::DeleteRange { range: range.clone() }).unwrap();
        assert!(store.state.get(&"z".into(), None).unwrap().record.is_some());
        let permissions = vec![Permission { verb: Verb::Read, range }];
        let change =
            RuleChange::SetPermissions { role: name("eve"), permissions, is_granted: true };
        assert_eq!(store.change("root", change), Err(ErrorCode::BadRequest));
    }
}

#[test]
fn writer_learns_no_value_from_previous_records_or_conditions() {
    let mut store = Store::new();
    store.add_user("eve", &[(Verb::Write, KeyRange::all())]);
    for write in
        [put("k", 0), Write::Delete { key: "k".into() }, nest(Operation::Write(put("k", 0)), false)]
    {
        let has_record = ["root", "eve"].map(|token| {
            store.write("root", put("k", 0)).unwrap();
            format!("{:?}", store.apply(command(token, write.clone())).unwrap()).contains("Record")
        });
        assert_eq!(has_record, [true, false]);
    }
    let guess = command("eve", put("k", 0)).only_if("k".into(), Predicate::Value("v".into()));
    assert_eq!(store.apply(guess).map(drop), DENIED);
}

#[test]
fn lease_attach_renew_and_revoke_need_the_owner_and_all_keys() {
    let mut store = Store::new();
    store.write("ada", grant(7)).unwrap();
    store.change("root", RuleChange::SetEnabled(false)).unwrap();
    store.write("", grant(8)).unwrap();
    store.write("", put("a/old", 8)).unwrap();
    store.change("", RuleChange::SetEnabled(true)).unwrap();
    for lease in [7, 8] {
        let control = [Write::RenewLease { lease }, Write::RevokeLease { lease }];
        for write in
            [put("b/1", lease), Write::SetLease { key: "b/1".into(), lease }].iter().chain(&control)
        {
            assert_eq!(store.write("bob", write.clone()), DENIED, "{write:?}");
        }
        store.write("ada", put("a/1", lease)).unwrap();
        store.write("root", put("secret", lease)).unwrap();
        assert_eq!(control.clone().map(|write| store.write("ada", write)), [DENIED; 2]);
        store.write("root", put("secret", 0)).unwrap();
        assert_eq!(control.map(|write| store.write("ada", write)), [Ok(()); 2]);
    }
}

#[test]
fn outcome_is_replayed_only_to_its_user() {
    let mut store = Store::new();
    store.add_user("eve", &[(Verb::Write, KeyRange::all())]);
    store
        .change(
            "root",
            RuleChange::AddToken {
                user: name("ada"),
                hash: hash("new"),
                ttl_ms: 1,
                is_login: false,
            },
        )
        .unwrap();
    store.write("ada", grant(SESSION_ID_MIN)).unwrap();
    let session =
        RequestKey::Session(SessionRequest { lease: SESSION_ID_MIN, number: 1, first_open: 1 });
    for (key, other_user) in
        [(RequestKey::Text("1".into()), Ok(false)), (session, Err(ErrorCode::Denied))]
    {
        let is_repeated = ["ada", "new", "eve"].map(|token| {
            match store.apply(Command {
                request_key: Some(key.clone()),
                ..command(token, put("a/1", 0))
            })? {
                Outcome::Written(written) => Ok(written.repeated),
                other => panic!("{other:?}"),
            }
        });
        assert_eq!(is_repeated, [Ok(false), Ok(true), other_user]);
    }
    assert_eq!(store.write("eve", Write::RevokeLease { lease: SESSION_ID_MIN }), DENIED);
}

#[test]
fn admin_of_a_prefix_cannot_escalate() {
    let (mut store, user) = (Store::new(), name("ada"));
    let set = |prefix: &'static str| Write::Set {
        setting: Setting::HistoryAge,
        prefix: prefix.into(),
        value: Some(1),
    };
    assert_eq!(["a/x", "a", ""].map(|it| store.write("ada", set(it))), [Ok(()), DENIED, DENIED]);
    for change in [
        RuleChange::SetEnabled(false),
        RuleChange::SetRole { user, role: Name::ROOT, is_granted: true },
        RuleChange::SetPermissions { role: user, permissions: Vec::new(), is_granted: true },
        RuleChange::SetPassword { user, password: None },
        RuleChange::AddToken { user, hash: hash("x"), ttl_ms: 1, is_login: true },
        RuleChange::AddRootToken { hash: hash("x"), ttl_ms: 1 },
        RuleChange::RevokeToken(hash("bob").id()),
    ] {
        assert_eq!(store.change("ada", change.clone()), DENIED, "{change}");
    }
}

#[test]
fn last_root_cannot_be_locked_out() {
    let (mut store, role) = (Store::new(), Name::ROOT);
    for change in [
        RuleChange::RemoveUser(role),
        RuleChange::RemoveRole(role),
        RuleChange::SetRole { user: role, role, is_granted: false },
        RuleChange::RevokeToken(hash("root").id()),
    ] {
        assert_eq!(store.change("root", change), Err(ErrorCode::Conflict));
    }
    store
        .change("root", RuleChange::SetRole { user: name("ada"), role, is_granted: true })
        .unwrap();
    assert_eq!(store.change("root", RuleChange::RemoveUser(role)), Ok(()));
}

#[test]
fn logins_displace_only_own_logins_and_end_with_the_password() {
    let (mut store, user) = (Store::new(), name("ada"));
    let (revision, password) = store.state.rules().users[&user].password.unwrap();
    let login = |number: u32| {
        let change = RuleChange::AddToken {
            user,
            hash: hash(&number.to_string()),
            ttl_ms: 1,
            is_login: true,
        };
        let mut command = command("ada", Write::Auth(Box::new(change)));
        command.origin.as_mut().unwrap().caller = Caller::Password(revision);
        command
    };
    (0..100).for_each(|number| drop(store.apply(login(number)).unwrap()));
    assert_eq!(store.state.rules().tokens.len(), 3 + 64);
    store.change("root", RuleChange::SetPassword { user, password: Some(password) }).unwrap();
    assert_eq!(store.apply(login(100)).map(drop), UNAUTHENTICATED);
    assert_eq!(store.state.rules().tokens.len(), 3);
}

#[test]
fn renewal_needs_the_keys_after_and_between_the_permissions() {
    let mut store = Store::new();
    let ranges = [("c", "d"), ("d", "e"), ("g", "h")];
    let range = |(start, end): (&'static str, &'static str)| {
        (Verb::Write, KeyRange { start: start.into(), end: Some(end.into()) })
    };
    store.add_user("eve", &ranges.map(range));
    for (lease, key) in (1..).zip(["c3", "b", "e", "f", "h"]) {
        store.write("eve", grant(lease)).unwrap();
        for key in ["c1", "c2", "d", "g1", key] {
            store.write("root", put(key, lease)).unwrap();
        }
        let expected = if key == "c3" { Ok(()) } else { DENIED };
        assert_eq!(store.write("eve", Write::RenewLease { lease }), expected, "{key}");
    }
}
