//! Every operation for every role at every nesting. The expectation uses sets of sample keys, not ranges.

use remex_model::auth::Verb;
use remex_model::{Comparison, Field, KeyRange, List, Operation, Relation, Transaction, Write};

use super::{DENIED, Store, UNAUTHENTICATED, command, nest, put, range};

/// A token, the permissions of its role, and the sample keys that the role may read and write. The sample `z`
/// stands for all keys after `d`, and `B` for the keys between `b` and `c`.
type Role = (&'static str, Vec<(Verb, KeyRange)>, &'static str, &'static str);

fn roles() -> Vec<Role> {
    let prefix = |verb, prefix: &'static str| (verb, KeyRange::prefix(prefix));
    vec![
        ("nothing", vec![], "", ""),
        ("reader", vec![prefix(Verb::Read, "b")], "bB", ""),
        ("writer", vec![prefix(Verb::Write, "b")], "", "bB"),
        ("admin", vec![prefix(Verb::Admin, "b")], "bB", "bB"),
        ("one-key", vec![(Verb::Admin, range("b", Some("b\0")))], "b", "b"),
        ("mixed", vec![prefix(Verb::Read, ""), prefix(Verb::Write, "c")], "abBcdz", "c"),
        (
            "adjacent",
            vec![prefix(Verb::Admin, "c"), prefix(Verb::Read, "d"), prefix(Verb::Admin, "b")],
            "bBcd",
            "bBc",
        ),
        ("gap", vec![prefix(Verb::Admin, "b"), prefix(Verb::Admin, "d")], "bBd", "bBd"),
        ("open-end", vec![(Verb::Admin, range("b", None))], "bBcdz", "bBcdz"),
    ]
}

/// Returns operations with the sample keys that they read and write.
fn operations() -> Vec<(Write, &'static str, &'static str)> {
    let mut all = Vec::new();
    for key in ["a", "b", "c"] {
        let writes = [
            put(key, 0),
            Write::SetLease { key: key.into(), lease: 0 },
            Write::Delete { key: key.into() },
        ];
        all.extend(writes.map(|write| (write, "", key)));
    }
    for (range, keys) in [
        (range("b", Some("b\0")), "b"),
        (range("b", Some("c")), "bB"),
        (range("b", Some("d")), "bBc"),
        (range("b", Some("e")), "bBcd"),
        (range("b", None), "bBcdz"),
        (range("", None), "abBcdz"),
    ] {
        let comparisons = vec![Comparison {
            range: range.clone(),
            relation: Relation::Equal,
            field: Field::Version(0),
        }];
        all.push((
            Write::Transaction(Box::new(Transaction { comparisons, ..Transaction::default() })),
            keys,
            "",
        ));
        for is_else in [false, true] {
            all.push((
                nest(Operation::Read(List { range: range.clone(), ..List::default() }), is_else),
                keys,
                "",
            ));
        }
        all.push((Write::DeleteRange { range }, "", keys));
    }
    all
}

#[test]
fn matrix_of_operation_role_and_nesting() {
    let (mut store, roles) = (Store::new(), roles());
    roles.iter().for_each(|(token, permissions, ..)| store.add_user(token, permissions));
    let within = |keys: &str, allowed: &str| keys.chars().all(|key| allowed.contains(key));
    for (operation, reads, writes) in operations() {
        // `t` is the branch `then`, and `e` is the branch `else`.
        for nesting in ["", "t", "e", "tt", "te", "et", "ee", "ttttttt", "tetetet"] {
            let write = nesting.chars().fold(operation.clone(), |inner, branch| {
                nest(Operation::Write(inner), branch == 'e')
            });
            let fixed = ["", "unknown", "root"].map(|token| store.write(token, write.clone()));
            assert_eq!(fixed, [UNAUTHENTICATED, UNAUTHENTICATED, Ok(())], "{write:?}");
            for (token, _, readable, writable) in &roles {
                for wants_previous in [false, true] {
                    let mut command = command(token, write.clone());
                    command.origin.as_mut().unwrap().wants_previous = wants_previous;
                    let is_allowed = within(reads, readable)
                        && within(writes, writable)
                        && (!wants_previous || within(writes, readable));
                    let expected = if is_allowed { Ok(()) } else { DENIED };
                    assert_eq!(
                        store.apply(command).map(drop),
                        expected,
                        "{token} {wants_previous} {write:?}"
                    );
                }
            }
        }
    }
}
