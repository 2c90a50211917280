use fastrand::Rng;

use super::*;
use crate::ObjectDifference;

const PASSWORD: &str = "hunter2-hunter2";
const PASSWORD_BASE64: &str = "aHVudGVyMi1odW50ZXIy";

fn varint(value: u64) -> Vec<u8> {
    match value.to_le_bytes()[0] {
        low if value < 0x80 => vec![low],
        low => [vec![low | 0x80], varint(value >> 7)].concat(),
    }
}

fn int(number: u64, value: i64) -> Vec<u8> {
    [varint(number << 3), varint(value.cast_unsigned())].concat()
}

fn text(number: u64, bytes: impl AsRef<[u8]>) -> Vec<u8> {
    let bytes = bytes.as_ref();
    [varint((number << 3) | 2), varint(bytes.len() as u64), bytes.to_vec()].concat()
}

fn message(number: u64, fields: &[Vec<u8>]) -> Vec<u8> {
    text(number, fields.concat())
}

fn pair(number: u64, first: &str, second: &str) -> Vec<u8> {
    message(number, &[text(1, first), text(2, second)])
}

fn store(api_version: &str, kind: &str, fields: &[Vec<u8>]) -> Vec<u8> {
    [b"k8s\0".to_vec(), pair(1, api_version, kind), message(2, fields)].concat()
}

fn deployment(replicas: i64, containers: &[(&str, &str)], ready: i64) -> Vec<u8> {
    let containers = Vec::from_iter(containers.iter().map(|(name, image)| pair(2, name, image)));
    let metadata =
        [text(1, "web"), text(2, ""), text(15, ""), message(8, &[int(1, 253_402_300_799)])];
    let spec = [int(1, replicas), message(3, &[message(2, &containers)]), int(7, 0)];
    store(
        "apps/v1",
        "Deployment",
        &[message(1, &metadata), message(2, &spec), message(3, &[int(7, ready)])],
    )
}

fn secret(password: &str) -> Vec<u8> {
    let metadata = message(1, &[text(1, "db"), pair(12, LAST_APPLIED, password)]);
    store(
        "v1",
        "Secret",
        &[metadata, pair(2, "password", password), pair(2, "user", "u"), text(77, PASSWORD)],
    )
}

fn decode(stored: &[u8]) -> Object {
    Object::decode(stored).unwrap()
}

fn compare(old: &[u8], new: &[u8], view: View) -> ObjectDifference {
    ObjectDifference::between(Some(&decode(old)), Some(&decode(new)), view)
}

fn reveals_password(shown: &impl std::fmt::Debug) -> bool {
    [PASSWORD, PASSWORD_BASE64].iter().any(|it| format!("{shown:?}").contains(it))
}

#[test]
fn compressed_copy_of_a_secret_is_masked() {
    for annotation in ["banzaicloud.com/last-applied", "objectset.rio.cattle.io/applied"] {
        let stored = store("v1", "Secret", &[message(1, &[pair(12, annotation, PASSWORD)])]);
        assert!(!reveals_password(&decode(&stored).show(View::default())), "{annotation}");
    }
}

#[test]
fn empty_fields_appear_only_where_the_api_server_shows_them() {
    let template = json!({ "metadata": {}, "spec": { "containers": null } });
    let expected = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": { "name": "web", "creationTimestamp": "9999-12-31T23:59:59Z" },
        "spec": { "replicas": 0, "selector": null, "strategy": {}, "template": template },
        "status": { "readyReplicas": -1 },
    });
    assert_eq!(decode(&deployment(0, &[], -1)).json, expected);
}

#[test]
fn unknown_fields_and_kinds_appear_by_number() {
    let fields = [
        message(1, &[text(1, "a"), int(3, 5)]),
        message(90, &[text(1, "b"), int(2, 1), int(2, 2), text(3, [0xff])]),
    ];
    for kind in ["ConfigMap", "Novelty"] {
        let json = decode(&store("v1", kind, &fields)).json;
        assert_eq!(json["metadata"], json!({ "name": "a", "3": 5 }));
        assert_eq!(json["90"], json!({ "1": "b", "2": [1, 2], "3": "/w==" }));
    }
    assert_eq!(decode(&store("v1", "Novelty", &[text(1, "no metadata")])).json["1"], "no metadata");
}

#[test]
fn unnamed_field_is_reported_with_its_path() {
    let find = |version, kind, field| decode(&store(version, kind, &[field])).unnamed_field();
    let volume = message(1, &[message(2, &[pair(99, "a", "b")])]);
    assert_eq!(find("v1", "Pod", message(2, &[volume])).unwrap(), "spec.volumes.99");
    assert_eq!(find("v1", "Pod", message(2, &[int(99, 0)])).unwrap(), "spec.99");
    assert_eq!(find("v2", "ConfigMap", pair(2, "a", "b")).unwrap(), "2");
    assert_eq!(find("v1", "Novelty", int(2, 1)).unwrap(), "2");

    assert_eq!(find("v1", "Pod", message(3, &[int(99, 1)])), None);
    assert_eq!(find("v1", "ConfigMap", pair(2, "9000", "shop/web:80")), None);
}

#[test]
fn unset_field_of_another_release_is_neither_shown_nor_reported() {
    let object = decode(&store("v1", "ConfigMap", &[message(1, &[int(15, 0), text(99, "")])]));
    assert_eq!(object.json["metadata"], json!({}));
    assert_eq!(object.unnamed_field(), None);
}

#[test]
fn other_values_are_no_objects() {
    for value in
        ["", "k8s", "{}", r#"{"apiVersion":1,"kind":"A","metadata":{}}"#, r#"{"apiVersion""#]
    {
        assert_eq!(Object::decode(value.as_bytes()), None, "{value}");
    }
}

#[test]
fn encrypted_value_names_its_provider_and_shows_as_changed() {
    let (old, new) = (b"k8s:enc:aescbc:v1:key1:\xff1", b"k8s:enc:aescbc:v1:key1:\xff2");
    assert_eq!(
        decode(old).json["encrypted"],
        json!({ "provider": "aescbc", "key": "key1", "bytes": 25 })
    );
    assert_eq!(compare(old, new, View::default()).summary, "changed (encrypted)");
    assert!(compare(old, old, View::default()).is_empty());
}

#[test]
fn difference_names_fields_and_list_items() {
    let old = deployment(2, &[("log", "x"), ("web", "nginx:1")], 0);
    let difference =
        compare(&old, &deployment(3, &[("web", "nginx:2")], 1), View::of_kubectl(false));
    let paths = Vec::from_iter(
        difference.fields.iter().map(|it| it.path.replace("spec.template.spec.", "")),
    );
    assert_eq!(
        paths,
        ["spec.replicas", "containers[log]", "containers[web].image", "status.readyReplicas"]
    );
    assert!(
        difference.summary.ends_with(r#"image: "nginx:1" → "nginx:2", and 2 more"#),
        "{difference:?}"
    );
    assert!(difference.hunks[0].lines.contains(&"+  replicas: 3".to_owned()));
}

#[test]
fn change_of_the_status_is_hidden_by_default() {
    let (old, new) = (deployment(2, &[], 0), deployment(2, &[], 1));
    assert!(compare(&old, &new, View::default()).is_empty());
    assert!(Object::differ_only_in_status(&old, &new));
    assert!(!Object::differ_only_in_status(&old, &deployment(3, &[], 1)));
}

#[test]
fn changed_value_of_a_secret_shows_as_changed_but_masked() {
    let (old, new) = (secret(PASSWORD), secret("other"));
    let masked = compare(&old, &new, View::default());
    assert_eq!(masked.summary, r#"data.password: "*** (before)" → "*** (after)""#);
    assert!(masked.is_masked && !reveals_password(&masked), "{masked:?}");
    assert!(reveals_password(&compare(&old, &new, View::of_kubectl(true))));
}

#[test]
fn search_sees_no_value_of_a_whole_or_cut_secret() {
    let stored = secret(PASSWORD);
    let as_json = decode(&stored).json.to_string();
    for value in (4..=stored.len()).map(|end| &stored[..end]).chain([as_json.as_bytes()]) {
        let decoded = Object::decode_for_search(value, View::default()).unwrap();
        assert!(decoded.hides_bytes && !reveals_password(&decoded), "{decoded:?}");
    }
}

/// Checks that a value can be shown and compared, and that a client can parse the result.
fn check_bounds(stored: &[u8], seed: u64) {
    let Some(object) = Object::decode(stored) else { return };
    let shown = object.show(View::of_kubectl(false));
    let response = json!({ "items": [{ "object": shown }] }).to_string();
    assert!(serde_json::from_str::<Value>(&response).is_ok(), "seed {seed}");
    assert!(response.len() < 1000 + 100 * stored.len(), "seed {seed}");
    assert!(!to_yaml(&shown).contains(|it: char| it.is_control() && it != '\n'), "seed {seed}");
    assert!(
        !compare(&deployment(1, &[], 0), stored, View::default()).summary.is_empty(),
        "seed {seed}"
    );
}

fn check_damaged_values(seeds: u64) {
    let whole = deployment(2, &[("web", "nginx")], 1);
    let samples = [decode(&whole).json.to_string().into_bytes(), whole, secret(PASSWORD)];
    for seed in 0..seeds {
        let mut rng = Rng::with_seed(seed);
        let mut stored = rng.choice(&samples).unwrap().clone();
        for _ in 0..rng.usize(1..4) {
            let at = rng.usize(4..stored.len());
            match rng.u8(..8) {
                0 => _ = stored.remove(at),
                1 => drop(stored.splice(at..at, varint(rng.u64(..)))),
                _ => stored[at] = rng.u8(..),
            }
        }
        check_bounds(&stored, seed);
    }
}

#[test]
fn few_damaged_values_stay_within_bounds() {
    check_damaged_values(200);
}

#[test]
#[ignore = "slow"]
fn damaged_values_stay_within_bounds() {
    check_damaged_values(2000);
}

fn generate_fields(rng: &mut Rng, depth: usize) -> Vec<Vec<u8>> {
    let count = rng.usize(..=depth);
    let generate = |_| match (rng.u64(1..10), rng.u8(..8)) {
        (number, 0..2) => int(number, rng.i64(..) >> rng.u8(..64)),
        (number, 2) => text(number, String::from_iter((0..4).map(|_| rng.char(..'\u{100}')))),
        (number, _) => message(number, &generate_fields(rng, depth - 1)),
    };
    (0..count).map(generate).collect()
}

fn check_random_messages(seeds: u64) {
    for seed in 0..seeds {
        let mut rng = Rng::with_seed(seed);
        let kind = rng.choice(["Pod", "Node", "Event", "Service", "Secret", "Novelty"]).unwrap();
        check_bounds(&store("v1", kind, &generate_fields(&mut rng, 6)), seed);
    }
}

#[test]
fn few_random_messages_stay_within_bounds() {
    check_random_messages(100);
}

#[test]
#[ignore = "slow"]
fn random_messages_stay_within_bounds() {
    check_random_messages(1000);
}

#[test]
fn deep_values_stay_within_bounds() {
    for depth in [31, 32, 33, 100, 101, 10_000] {
        let nested = (0..depth).fold(Vec::new(), |inner, _| message(9, &[inner, int(9, 1)]));
        let json = "[".repeat(depth) + &"]".repeat(depth);
        let stored =
            store("apps/v1", "ControllerRevision", &[nested, message(2, &[text(1, json)])]);
        assert_eq!(decode(&stored).state, State::Decoded);
        check_bounds(&stored, depth as u64);
    }
}

#[test]
fn value_that_would_expand_too_much_is_not_decoded() {
    let containers = text(2, text(2, "").repeat(1_000_000));
    let object = decode(&store("v1", "Pod", &[containers]));
    assert_eq!(object.json["damaged"]["reason"], Damage::TooLarge.describe());
    let spec = json!({ "validation": "x".repeat(100_000), "versions": vec![json!({}); 1000] });
    let version = "apiextensions.k8s.io/v1beta1";
    let definition = json!({ "apiVersion": version, "kind": "CustomResourceDefinition", "metadata": {}, "spec": spec });
    assert_eq!(decode(definition.to_string().as_bytes()).json, definition);
}

fn as_json(version: &str, kind: &str, spec: &str) -> Vec<u8> {
    format!(r#"{{"apiVersion":"{version}","kind":"{kind}","metadata":{{}},"spec":{spec}}}"#).into()
}

#[test]
fn json_that_would_expand_too_much_is_described_as_too_large() {
    let stored = as_json("a/v1", "A", &format!("[{}0]", r#"{"a":0},"#.repeat(100_000)));
    assert_eq!(Object::decode(&stored), None);
    let described = Object::describe_foreign(&stored);
    assert_eq!(described.json["damaged"]["reason"], Damage::TooLarge.describe());
}

#[test]
fn string_never_becomes_a_tree() {
    let hidden = r#"{"$serde_json::private::RawValue":"[0]"}"#;
    assert_eq!(Object::decode(&as_json("a/v1", "A", hidden)), None);
    let stored = store("apps/v1", "ControllerRevision", &[message(2, &[text(1, hidden)])]);
    assert_eq!(decode(&stored).json["data"], hidden);
}

#[test]
fn conversion_fills_no_maps_beyond_the_budget() {
    let claims = as_json("apps/v1", "StatefulSet", r#"{"volumeClaimTemplates":[{}]}"#);
    assert_eq!(decode(&claims).json["spec"]["volumeClaimTemplates"], json!([{}]));
    let spec = format!(r#"{{"validation":0,"versions":[{}{{}}]}}"#, "{},".repeat(100_000));
    let definition = as_json("apiextensions.k8s.io/v1beta1", "CustomResourceDefinition", &spec);
    assert_eq!(decode(&definition).json["spec"]["versions"][0], json!({}));
}
