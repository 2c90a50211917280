use serde_json::{Map, json};

use super::*;

fn check(schema: Value, value: Value) -> Result<(), Refusal> {
    Schema::compile(schema).unwrap().check(&value, WORK_MAX)
}

fn nest(levels: usize, inner: Value, wrap: impl Fn(Value) -> Value) -> Value {
    (0..levels).fold(inner, |inner, _| wrap(inner))
}

/// Returns a schema in which each definition refers to the next one.
fn chain(length: usize, link: impl Fn(Value) -> Value) -> Value {
    let definition =
        |at: usize| (at.to_string(), link(json!({ "$ref": format!("#/$defs/{}", at + 1) })));
    let mut definitions: Map<_, _> = (0..length).map(definition).collect();
    definitions.insert(length.to_string(), json!({ "type": "integer" }));
    json!({ "$defs": definitions, "$ref": "#/$defs/0" })
}

#[test]
fn mismatch_names_the_place_and_the_reason() {
    let schema = json!({
        "$id": "urn:app",
        "type": "object",
        "$defs": { "port": { "$anchor": "port", "maximum": 65535 }, "a b": { "pattern": r"^\w{1,64}$" } },
        "properties": {
            "ports": { "anyOf": [{ "type": "null" }, { "type": "array", "items": { "$ref": "#port" } }] },
            "name": { "$ref": "#/$defs/a%20b" },
            "host": { "format": "ipv4" },
        },
    });
    for (value, expected) in [
        (json!(null), "at the top level: want object, but got null"),
        (json!({ "ports": [1, 70000] }), "at /ports/1: must be <=65535, but got 70000"),
        (
            json!({ "ports": 1 }),
            "at /ports: no alternative matches (want null, but got number; want array, but got number)",
        ),
        (json!({ "name": "a b" }), r"at /name: must match the pattern `^[A-Za-z0-9_]{1,64}$`"),
        (json!({ "host": "1.2.3" }), "at /host: must have the format `ipv4`"),
    ] {
        assert_eq!(check(schema.clone(), value), Err(Refusal::Mismatch(expected.to_owned())));
    }
}

#[test]
fn unusable_schemas_are_refused() {
    for (schema, expected) in [
        (json!({ "type": "objekt" }), "at /type"),
        (json!(7), "at the top level"),
        (json!({ "$ref": "other.json" }), "reads no files"),
        (json!({ "$schema": "urn:unknown" }), "URL of draft"),
        (json!({ "$ref": "#/missing" }), "no target"),
        (json!({ "$dynamicRef": "#a" }), "not supported"),
        (json!({ "items": { "$id": "urn:a", "$ref": "#" } }), "inner `$id`"),
        (json!({ "items": { "$ref": "#/items" } }), "cycle"),
        (chain(1000, |next| next), "chain"),
        (chain(40, |next| json!({ "allOf": [next, next] })), "multiply"),
        (json!({ "pattern": "((a{999}){999}){999}" }), "too much memory"),
        (json!({ "pattern": "(?=a)" }), "look-around"),
        (json!({ "$defs": { "unused": { "pattern": r"\s".repeat(9000) } } }), "1024 bytes"),
        (json!({ "allOf": vec![true; 5000] }), "subschemas"),
        (nest(41, json!(true), |inner| json!({ "not": inner })), "levels"),
    ] {
        let error = Schema::compile(schema).unwrap_err();
        assert!(error.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn expensive_values_are_refused() {
    let doubling = json!({ "items": { "$ref": "#" }, "contains": { "$ref": "#" } });
    let equal_hashes: Value = (0..20_000).map(|number| u64::MAX - number).collect();
    for (schema, value) in [
        (doubling, nest(40, json!(1), |inner| json!([inner]))),
        (json!({ "pattern": "[ab]*a[ab]{5000}c" }), "ab".repeat(50_000).into()),
        (json!({ "format": "regex" }), r"\s".repeat(50_000).into()),
        (json!({ "uniqueItems": true }), equal_hashes),
    ] {
        assert_eq!(check(schema, value), Err(Refusal::TooMuchWork));
    }
}

#[test]
fn long_ordinary_list_passes() {
    let schema = json!({ "uniqueItems": true, "items": { "required": ["id"], "properties": { "id": { "type": "integer" } } } });
    assert_eq!(check(schema, (0..100_000).map(|id| json!({ "id": id })).collect()), Ok(()));
}

#[test]
fn deepest_checks_fit_into_the_stack() {
    let checks = || {
        assert_eq!(
            check(nest(40, json!(true), |inner| json!({ "items": inner })), json!(1)),
            Ok(())
        );
        for length in [11, 120] {
            let alternatives = chain(length, |next| json!({ "anyOf": [next, false] }));
            assert!(matches!(check(alternatives, json!("a")), Err(Refusal::Mismatch(_))));
        }
        let tree = json!({ "additionalProperties": { "$ref": "#" } });
        let value = |levels| nest(levels, json!(1), |inner| json!({ "a": inner }));
        assert_eq!(check(tree.clone(), value(12)), Ok(()));
        assert_eq!(check(tree.clone(), value(160)), Ok(()));
        assert_eq!(check(tree, value(161)), Err(Refusal::TooDeep));
    };
    // This is half of the stack that threads have by default.
    thread::Builder::new().stack_size(1 << 20).spawn(checks).unwrap().join().unwrap();
}
