//! Users in the history, and the permission to forget.

use remex_model::{BatchTime, ExtendedCommand};

use super::*;
use crate::history::{all_pages, delete, request};

#[test]
fn history_names_the_users_of_puts_and_deletes_after_their_removal() {
    let mut store = Store::new();
    let writes = [("ada", put("a/1", 0)), ("ada", delete("a/1")), ("root", put("a/1", 0))];
    let commands = writes.map(|(token, write)| command(token, write));
    store.state.apply(store.state.applied().next(), Term(1), crate::batch(0, &commands)).unwrap();
    store.change("root", RuleChange::RemoveUser(name("ada"))).unwrap();
    for _ in ["in the buffer", "after a restart"] {
        let (changes, _) = all_pages(&store.state, request(KeyRange::prefix("a/"), 9));
        let users: Vec<_> = changes.iter().map(|change| change.user.as_deref()).collect();
        assert_eq!(users, [Some("root"), Some("ada"), Some("ada")]);
        store.state.flush().unwrap();
        store.state = State::open(Arc::clone(&store.engine), Options::default(), None).unwrap();
    }
}

#[test]
fn only_an_admin_of_the_key_may_forget() {
    let mut store = Store::new();
    store.add_user("cy", &[(Verb::Write, KeyRange::all()), (Verb::Read, KeyRange::all())]);
    for (token, is_allowed) in [("", false), ("bob", false), ("cy", false), ("ada", true)] {
        let mut forget = ExtendedCommand::forget("a/1".into());
        forget.set_origin(command(token, grant(1)).origin);
        let batch = crate::forget::batch(BatchTime { wall_ms: 0, steady_ms: 0 }, &forget);
        let applied = store.state.apply(store.state.applied().next(), Term(1), batch).unwrap();
        assert_eq!(
            matches!(applied.receipts[0].1.clone().into_outcome(), Outcome::Written(_)),
            is_allowed,
            "{token}"
        );
    }
    let (_, record) = store.state.read_audit(0).unwrap().records.pop().unwrap();
    assert_eq!((record.action.as_str(), record.user), ("key.forget", Some(name("ada"))));
}
