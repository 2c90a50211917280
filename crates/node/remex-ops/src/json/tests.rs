use remex_model::{ErrorCode, ExtendedError, Reason, Value};

use super::*;

const BYTES_MAX: usize = 1 << 20;

fn apply(stored: &str, patch: &Patch) -> Result<String, ExtendedError> {
    let new = patch.apply(Some(stored.as_bytes()), BYTES_MAX)?.unwrap();
    Ok(String::from_utf8(new.bytes.into()).unwrap())
}

fn merge(stored: &str, patch: &str) -> String {
    apply(stored, &Patch::Merge(patch.to_owned().into())).unwrap()
}

fn operate(stored: &str, patch: &str) -> Result<String, ExtendedError> {
    apply(stored, &Patch::Operations(patch.to_owned().into()))
}

fn increment(path: &str, amount: &str) -> Patch {
    Patch::Increment(Pointer::parse(path).unwrap(), amount.to_owned())
}

fn repeated(operations: &str, count: usize) -> String {
    format!("[{}]", vec![operations; count].join(","))
}

/// Returns the rows of a table whose cells are separated by ` | `.
fn rows(table: &str) -> impl Iterator<Item = [&str; 3]> {
    table
        .trim()
        .lines()
        .map(|line| line.trim().split(" | ").collect::<Vec<_>>().try_into().unwrap())
}

/// Checks rows of a value, a JSON patch, and the result or the code of the error.
fn check_operations(table: &str) {
    for [stored, patch, expected] in rows(table) {
        let result = operate(stored, patch).unwrap_or_else(|error| error.code_name().to_owned());
        assert_eq!(result, expected, "{stored} with {patch}");
    }
}

#[test]
fn merge_patch_has_the_results_of_rfc_7396() {
    let table = r#"
        {"a":"b","c":{"d":"e","f":"g"}} | {"a":"z","c":{"f":null}} | {"a":"z","c":{"d":"e"}}
        {"a":"b"} | {"a":"c"} | {"a":"c"}
        {"a":"b"} | {"b":"c"} | {"a":"b","b":"c"}
        {"a":"b"} | {"a":null} | {}
        {"a":"b","b":"c"} | {"a":null} | {"b":"c"}
        {"a":["b"]} | {"a":"c"} | {"a":"c"}
        {"a":"c"} | {"a":["b"]} | {"a":["b"]}
        {"a":{"b":"c"}} | {"a":{"b":"d","c":null}} | {"a":{"b":"d"}}
        {"a":[{"b":"c"}]} | {"a":[1]} | {"a":[1]}
        ["a","b"] | ["c","d"] | ["c","d"]
        {"a":"b"} | ["c"] | ["c"]
        {"a":"foo"} | null | null
        {"a":"foo"} | "bar" | "bar"
        {"e":null} | {"a":1} | {"e":null,"a":1}
        [1,2] | {"a":"b","c":null} | {"a":"b"}
        {} | {"a":{"bb":{"ccc":null}}} | {"a":{"bb":{}}}"#;
    for [stored, patch, expected] in rows(table) {
        assert_eq!(merge(stored, patch), expected, "{stored} with {patch}");
    }
    let stored = r#"{"title":"Goodbye!","author":{"givenName":"John","familyName":"Doe"},"tags":["example","sample"],"content":"This will be unchanged"}"#;
    let patch = r#"{"title":"Hello!","phoneNumber":"+01-123-456-7890","author":{"familyName":null},"tags":["example"]}"#;
    let expected = r#"{"title":"Hello!","author":{"givenName":"John"},"tags":["example"],"content":"This will be unchanged","phoneNumber":"+01-123-456-7890"}"#;
    assert_eq!(merge(stored, patch), expected);
}

#[test]
fn json_patch_has_the_results_of_rfc_6902() {
    check_operations(
        r#"
        {"foo":"bar"} | [{"op":"add","path":"/baz","value":"qux"}] | {"foo":"bar","baz":"qux"}
        {"foo":["bar","baz"]} | [{"op":"add","path":"/foo/1","value":"qux"}] | {"foo":["bar","qux","baz"]}
        {"baz":"qux","foo":"bar"} | [{"op":"remove","path":"/baz"}] | {"foo":"bar"}
        {"foo":["bar","qux","baz"]} | [{"op":"remove","path":"/foo/1"}] | {"foo":["bar","baz"]}
        {"baz":"qux","foo":"bar"} | [{"op":"replace","path":"/baz","value":"boo"}] | {"baz":"boo","foo":"bar"}
        {"foo":{"bar":"baz","waldo":"fred"},"qux":{"corge":"grault"}} | [{"op":"move","from":"/foo/waldo","path":"/qux/thud"}] | {"foo":{"bar":"baz"},"qux":{"corge":"grault","thud":"fred"}}
        {"foo":["all","grass","cows","eat"]} | [{"op":"move","from":"/foo/1","path":"/foo/3"}] | {"foo":["all","cows","eat","grass"]}
        {"baz":"qux","foo":["a",2,"c"]} | [{"op":"test","path":"/baz","value":"qux"},{"op":"test","path":"/foo/1","value":2}] | {"baz":"qux","foo":["a",2,"c"]}
        {"baz":"qux"} | [{"op":"test","path":"/baz","value":"bar"}] | patch_failed
        {"foo":"bar"} | [{"op":"add","path":"/child","value":{"grandchild":{}}}] | {"foo":"bar","child":{"grandchild":{}}}
        {"foo":"bar"} | [{"op":"add","path":"/baz","value":"qux","xyz":123}] | {"foo":"bar","baz":"qux"}
        {"foo":"bar"} | [{"op":"add","path":"/baz/bat","value":"qux"}] | patch_failed
        {"foo":"bar"} | [{"op":"add","path":"/baz","value":"qux","op":"remove"}] | bad_request
        {"/":9,"~1":10} | [{"op":"test","path":"/~01","value":10}] | {"/":9,"~1":10}
        {"/":9,"~1":10} | [{"op":"test","path":"/~01","value":"10"}] | patch_failed
        {"foo":["bar"]} | [{"op":"add","path":"/foo/-","value":["abc","def"]}] | {"foo":["bar",["abc","def"]]}"#,
    );
}

#[test]
fn json_patch_handles_edges() {
    check_operations(
        r#"
        [1] | [] | [1]
        [1] | [{"op":"add","path":"/1","value":null}] | [1,null]
        [1] | [{"op":"add","path":"/2","value":2}] | patch_failed
        [1] | [{"op":"add","path":"/00","value":2}] | patch_failed
        [1] | [{"op":"remove","path":"/-"}] | patch_failed
        [1] | [{"op":"remove","path":""}] | patch_failed
        [1] | [{"op":"add","path":"/0/a","value":2}] | patch_failed
        [1] | [{"op":"add","path":"","value":2}] | 2
        [1] | [{"op":"copy","from":"","path":"/-"}] | [1,[1]]
        [[1]] | [{"op":"move","from":"/0","path":""}] | [1]
        [[1]] | [{"op":"move","from":"/0","path":"/0/0"}] | patch_failed
        {"a":1,"b":2} | [{"op":"move","from":"/a","path":"/a"}] | {"a":1,"b":2}
        {"a":1} | [{"op":"replace","path":"/b","value":2}] | patch_failed
        {} | [{"op":"add","path":"/","value":1},{"op":"add","path":"/\"\n-","value":2}] | {"":1,"\"\n-":2}
        {"a":[]} | [{"op":"add","path":"/a/-","value":1},{"op":"test","path":"","value":{"a":[1.0]}}] | {"a":[1]}
        {"a":1,"\u0061":2} | [{"op":"test","path":"/a","value":2},{"op":"remove","path":"/a"}] | {}
        {} | {"op":"remove","path":"/a"} | bad_request
        {} | [{"op":"add","path":"/a"}] | bad_request
        {} | [{"op":"add","path":"a","value":1}] | bad_request
        {} | [{"op":"add","path":"/~2","value":1}] | bad_request
        {} | [{"op":"remove","path":"/a"},{"op":"frob","path":""}] | bad_request
        {} | [{"op": | invalid_json
        text | [] | patch_failed"#,
    );
}

#[test]
fn values_are_compared_by_meaning() {
    let table = r#"
        1 | 1.000e0 | true
        -0 | 0.0 | true
        1e400 | 10E+399 | true
        9007199254740993 | 9007199254740992 | false
        1 | -1 | false
        1 | "1" | false
        "\u00fc\/" | "ü/" | true
        "\ud800" | "\ud801" | false
        {"a":0,"b":[1],"a":2} | { "b": [1.0], "a": 2 } | true
        {"a":1} | {"a":1,"b":1} | false
        [1] | [1,1] | false
        [] | {} | false"#;
    for [a, b, expected] in rows(table) {
        let [a, b] = [a, b].map(|text| Json::parse(text.as_bytes()).unwrap());
        assert_eq!([a.is_equal(b), b.is_equal(a)], [expected == "true"; 2], "{a} and {b}");
    }
}

#[test]
fn untouched_text_survives() {
    let stored =
        r#" {"z":1.10 , "\u0061":"\/\ud800]","n":12345678901234567890123,"z":1E400,"b":0}"#;
    assert_eq!(merge(stored, r#"{"b":2.50}"#), stored.replace(":0}", ":2.50}"));
    assert_eq!(merge(r#"{"a":1,"b":2,"a":3}"#, r#"{"a":null}"#), r#"{"b":2}"#);
    assert_eq!(merge("{ }", "{}"), "{ }");
}

#[test]
fn new_parts_follow_the_layout_of_the_document() {
    let stored = "{\n  \"a\": [1, 2],\n\n  \"b\": {},\n  \"c\": {\n    \"d\": 1\n  }\n}\n";
    let patch = r#"[{"op":"add","path":"/a/0","value":{"x":0}},{"op":"add","path":"/b/e","value":[3]},
        {"op":"move","from":"/c","path":"/b/c"},{"op":"add","path":"/f","value":true}]"#;
    let expected = r#"{
  "a": [{"x": 0}, 1, 2],

  "b": {
    "e": [
      3
    ],
    "c": {
      "d": 1
    }
  },
  "f": true
}
"#;
    for (newline, unit) in [("\n", "  "), ("\r\n", "\t")] {
        let styled = |text: &str| text.replace('\n', newline).replace("  ", unit);
        assert_eq!(operate(&styled(stored), patch).unwrap(), styled(expected));
    }
    assert_eq!(merge(stored, r#"{"a":[1,2]}"#), stored);
    assert_eq!(merge(r#"{"a": 1, "b": 2}"#, r#"{"a":null,"c":3}"#), r#"{"b": 2, "c": 3}"#);
    assert_eq!(merge(r#"{"a":1}"#, "{\n \"b\": [ 2 ] }"), r#"{"a":1,"b":[2]}"#);
}

#[test]
fn increment_starts_at_zero_and_changes_only_numbers() {
    let created = |path| increment(path, "-2").apply(None, BYTES_MAX).unwrap().unwrap();
    assert_eq!(created("").bytes, "-2");
    assert_eq!(created("/a/0").bytes, r#"{"a":{"0":-2}}"#);
    assert_eq!(created("/a").number.as_deref(), Some("-2"));
    assert_eq!(apply("41\n", &increment("", "+1")).unwrap(), "42\n");
    assert_eq!(apply("[1.0, 2]", &increment("/1", "0.5")).unwrap(), "[1.0, 2.5]");
    for (stored, path) in [(r#""1""#, ""), ("null", ""), ("[]", "/0"), ("1", "/a"), ("", "")] {
        let error = apply(stored, &increment(path, "1")).unwrap_err();
        assert_eq!(error.reason, Some(Reason::PatchFailed), "{stored}");
    }
    assert_eq!(apply("1", &increment("", "one")).unwrap_err().error.code, ErrorCode::BadRequest);
}

#[test]
fn hostile_patches_stop_at_a_limit() {
    let code = |stored: &str, patch: &str| operate(stored, patch).unwrap_err().code_name();
    let double = r#"{"op":"copy","from":"","path":"/-"}"#;
    assert_eq!(
        code(&format!("[\"{}\"]", "x".repeat(999)), &repeated(double, 99)),
        "value_too_large"
    );
    let nest = r#"{"op":"add","path":"/0","value":[]},{"op":"move","from":"/1","path":"/0/0"}"#;
    assert!(operate("[[]]", &repeated(nest, DEPTH_MAX - 2)).is_ok());
    assert_eq!(code("[[]]", &repeated(nest, DEPTH_MAX - 1)), "patch_failed");
    let shift = r#"{"op":"add","path":"/0","value":0},{"op":"remove","path":"/0"}"#;
    assert_eq!(code(&repeated("0", 100_000), &repeated(shift, 10_000)), "request_too_large");
    let deep = "[".repeat(100_000) + &"]".repeat(100_000);
    assert_eq!([code(&deep, "[]"), code("[]", &deep)], ["patch_failed", "invalid_json"]);
}

#[tokio::test]
async fn pointer_selects_the_parts_of_rfc_6901() {
    let text = r#"{"foo":["bar","baz"],"":0,"a/b":1,"c%d":2,"e^f":3,"g|h":4,"i\\j":5,"k\"l":6," ":7,"m~n":8}"#;
    let select = async |text: &str, path| Pointer::parse(path).unwrap().select(text.into()).await;
    let paths = ["/", "/a~1b", "/c%d", "/e^f", "/g|h", "/i\\j", "/k\"l", "/ ", "/m~0n"];
    for (number, path) in paths.into_iter().enumerate() {
        assert_eq!(select(text, path).await, Ok(Value::json(number.to_string())), "{path}");
    }
    assert_eq!(select(text, "/foo/0").await, Ok(Value::json("\"bar\"")));
    let indented = "{\n  \"a\": [\n    1.50\n  ]\n}";
    assert_eq!(select(indented, "/a").await, Ok(Value::json("[\n  1.50\n]")));
    for (text, path) in [(text, "/foo/2"), (text, "/foo/-"), (text, "/foo/0/0"), ("text", "/a")] {
        assert_eq!(select(text, path).await.unwrap_err().reason, Some(Reason::PathNotFound));
    }
}
