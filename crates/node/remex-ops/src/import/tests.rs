//! Tests of the formats, and of whole imports into a fake store.

#![expect(clippy::disallowed_methods, reason = "tests can access all files that they examine")]

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use remex_input::text;
use remex_model::{Consistency, Error, ErrorCode, Key, KeyRange, ReadOptions, Value, Write};

use super::*;
use crate::Call;
use crate::export::{
    DirectoryExport, Export, ExportedKey, FileChange, FileRules, Pruning, Staging,
};
use crate::fake::{Fake, Fault, fake_call};

const CONSUL: &str = r#"[
	{
		"key": "app/",
		"flags": 0,
		"value": ""
	},
	{
		"key": "app/a",
		"flags": 42,
		"value": "MQ=="
	},
	{
		"key": "app/🪶",
		"flags": 0,
		"value": ""
	}
]"#;
const CONSUL_API: &str = r#"[{"LockIndex":0,"Key":"app/a","Flags":0,"Value":"MQ==","CreateIndex":7,"ModifyIndex":9},
{"LockIndex":1,"Key":"app/b","Flags":0,"Value":null,"Session":"adf4","CreateIndex":8,"ModifyIndex":8}]"#;
const ETCD: &str = r#"{"header":{"revision":4},"kvs":[{"key":"YXBwL2E=","version":1,"value":"MQ=="},{"key":"YXBwL/Cfqrw="}],"count":2}"#;
const LINES: &str = "{\"key\":\"app/b\",\"text\":\"\"}\n\n{\"key\":\"app/a\",\"value\":1}";

fn pruning(prefix: &str) -> ImportOptions {
    ImportOptions { prefix: Some(prefix.into()), prune: true, ..ImportOptions::default() }
}

async fn write(call: &Call, source: Result<Source, Error>) -> Result<ImportSummary, Error> {
    let mut call = call.clone();
    Plan::new(source?, &mut call).await?.write(&mut call).await
}

async fn import(
    call: &Call,
    input: impl AsRef<[u8]>,
    options: &ImportOptions,
) -> Result<ImportSummary, Error> {
    write(call, Source::read("in", input.as_ref(), options, |_| ())).await
}

async fn import_directory(call: &Call, root: &Path) -> Result<ImportSummary, Error> {
    write(call, Source::directory(root, &pruning("app/"), |_| ())).await
}

async fn export(call: &Call) -> Vec<u8> {
    let export =
        Export::open(call, KeyRange::all(), ReadOptions::default(), false, Consistency::Stale);
    let (mut export, mut lines) = (export.await.unwrap(), Vec::new());
    while let Some(part) = export.next().await.unwrap() {
        lines.extend(part);
    }
    lines
}

async fn export_directory(call: &Call, root: &Path, prune: bool) -> Result<u64, Error> {
    let pruning = if prune { Pruning::All } else { Pruning::None };
    let rules = FileRules { pruning, ..FileRules::default() };
    let mut files = DirectoryExport::new(root, vec!["app/".into()], rules);
    for line in export(call).await.split_inclusive(|byte| *byte == b'\n') {
        files.add(0, &ExportedKey::parse(line)?)?;
    }
    let plan = files.plan()?;
    Staging::new(&plan, false, || ()).await?.replace()?;
    Ok(plan.count(FileChange::Stale))
}

async fn put(call: &Call, key: impl AsRef<[u8]>, value: Value) {
    let key = Key::new(key.as_ref().to_vec());
    call.write_all(vec![Write::Put { key, value, lease: 0 }]).await.unwrap();
}

fn contents(fake: &Fake) -> Vec<(Key, Value)> {
    fake.state()
        .store
        .keys
        .iter()
        .map(|(key, record)| (key.clone(), record.value.clone()))
        .collect()
}

fn keys(fake: &Fake) -> Vec<String> {
    contents(fake).iter().map(|(key, _)| key.as_text().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn export_and_import_keep_every_key_and_value() {
    let ((from, source), (to, target)) = (fake_call(), fake_call());
    let json = [
        "null",
        r#""blue""#,
        " {\"b\" :\r\n1.10,\"a\":12345678901234567890123}\n",
        r#"{"base64":"AA=="}"#,
        "1e999",
    ];
    let raw = [
        &b""[..],
        b"null",
        b"\xff\0",
        b"\x1b\n",
        "\u{feff}\u{2028}".as_bytes(),
        br#"{"base64":"AA=="}"#,
    ];
    let values = json.map(Value::json).into_iter().chain(raw.map(Value::raw));
    for (position, value) in values.enumerate() {
        for start in [&b"a"[..], b"\xff", b"\0\n\""] {
            put(&source, [start, position.to_string().as_bytes()].concat(), value.clone()).await;
        }
    }
    let lines = export(&source).await;
    assert_eq!(lines.iter().filter(|byte| **byte == b'\n').count(), 33);
    assert_eq!(import(&target, &lines, &pruning("")).await.unwrap().writes, 1);
    assert_eq!(contents(&to), contents(&from));
    let again = import(&target, &lines, &pruning("")).await.unwrap();
    assert_eq!((again.writes, again.counts.unchanged), (0, 33));
}

#[tokio::test]
async fn export_that_is_cut_anywhere_does_not_prune() {
    let (fake, call) = fake_call();
    for key in ["a", "b", "c"] {
        put(&call, key, Value::json("1")).await;
    }
    let lines = export(&call).await;
    for length in 0..lines.len() - 1 {
        assert!(import(&call, &lines[..length], &pruning("")).await.is_err(), "{length}");
    }
    let [a, b, c] = lines.split_inclusive(|byte| *byte == b'\n').collect::<Vec<_>>()[..] else {
        panic!()
    };
    assert_eq!(import(&call, a, &ImportOptions::default()).await.unwrap().warnings.len(), 1);
    assert_eq!(import(&call, [c, a, b].concat(), &pruning("")).await.unwrap().counts.unchanged, 3);
    import(&call, [a, c].concat(), &pruning("")).await.unwrap();
    assert_eq!(keys(&fake), ["a", "c"]);
    let limited = ETCD.replace(r#""count""#, r#""more":true,"count""#);
    assert_eq!(import(&call, limited, &pruning("")).await.unwrap_err().code, ErrorCode::Conflict);
}

#[tokio::test]
async fn each_format_is_detected_in_each_encoding() {
    let sorted = ETCD.parse::<serde_json::Value>().unwrap().to_string();
    let gateway = ETCD.replace(r#""version":1"#, r#""version":"1","lease":"0""#);
    let indented = LINES.replace('{', "{\n  ").replace('}', "\n}");
    let list = format!("[{}]", LINES.replace("\n\n", ","));
    for (input, is_json, warnings) in [
        (CONSUL, true, 2),
        (CONSUL_API, true, 1),
        (ETCD, false, 0),
        (&sorted, false, 0),
        (&gateway, false, 0),
        (LINES, true, 0),
        (&indented, true, 0),
        (&list, true, 0),
    ] {
        for form in text::saved_forms(input.as_bytes()) {
            let (fake, call) = fake_call();
            let summary = import(&call, form, &ImportOptions::default()).await.unwrap();
            let [first, second] = &contents(&fake)[..] else { panic!("{input}") };
            assert_eq!(*first, ("app/a".into(), Value { bytes: "1".into(), json: is_json }));
            assert_eq!((&second.1, summary.warnings.len()), (&Value::default(), warnings));
        }
    }
}

#[tokio::test]
async fn invalid_input_is_named_and_writes_nothing() {
    let (fake, call) = fake_call();
    let line = |text: &str| format!("{LINES}\n{text}\n");
    for (input, detail) in [
        (line(r#"{"key":"z",}"#), "in, line 4: invalid JSON in column 12"),
        (line(r#"{"key":"z"}"#), "in, line 4: the line has no value"),
        (line(r#"{"key":"","value":1}"#), "in, line 4: the key is empty"),
        (line(r#"{"key":"z","value":1,"ttl":5}"#), "in, line 4: unknown field `ttl`"),
        (
            line(r#"{"key":"app/b","value":1}"#),
            "in, line 4, key `app/b`: the key is also in line 1",
        ),
        (
            line(r#"{"key":"z","value":[2],"json":true,"text":"[ 1]"}"#),
            "in, line 4: `value` and `text`",
        ),
        (line(r#"{"error":{"code":"compacted"}}"#), "in, line 4: the export has failed"),
        (
            line("{\n\"key\":\"y\",\"value\":1\n}\n{\n\"key\":\"z\"}"),
            "in, line 7: the line has no value",
        ),
        (
            line("{\n\"key\" 1}"),
            "in, line 4: the object that begins here has invalid JSON in line 5",
        ),
        (CONSUL.replace("MQ==", "M"), "in, line 7: `value` is not Base64"),
        (CONSUL.replace("\n]", ""), "in, line 16, column 2: the input ends"),
        (ETCD.replace(r#","value":"MQ==""#, ""), "in, no key has a value"),
        (r#"[{"key":"a","value":"test"}]"#.to_owned(), "in: the input is a list"),
    ] {
        let error = import(&call, input, &ImportOptions::default()).await.unwrap_err();
        assert!(error.detail.starts_with(detail), "{error}");
    }
    assert_eq!(contents(&fake), []);
}

#[tokio::test]
async fn prefix_is_added_only_to_keys_that_all_lack_it() {
    let (fake, call) = fake_call();
    import(&call, LINES, &pruning("app/")).await.unwrap();
    import(&call, LINES, &pruning("copy/")).await.unwrap();
    assert!(import(&call, export(&call).await, &pruning("app/")).await.is_err());
    assert!(import(&call, LINES, &pruning("copy")).await.is_err());
    assert_eq!(keys(&fake), ["app/a", "app/b", "copy/app/a", "copy/app/b"]);
}

#[tokio::test]
async fn forgotten_slash_does_not_prune_the_neighbors() {
    let (fake, call) = fake_call();
    import(&call, LINES, &pruning("app")).await.unwrap();
    put(&call, "app-prod/a", Value::default()).await;
    let error = import(&call, LINES, &pruning("app")).await.unwrap_err();
    assert!(error.detail.ends_with("would delete `app-prod/a`"), "{error}");
    assert_eq!(keys(&fake), ["app-prod/a", "app/a", "app/b"]);

    let both = export(&call).await;
    put(&call, "apple", Value::default()).await;
    assert_eq!(import(&call, both, &pruning("app")).await.unwrap().counts.removed, 1);
}

#[test]
fn usual_mistakes_are_explained() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("a"), "").unwrap();
    for (prefix, warnings) in [("app/", 0), ("app//", 1), ("app\\", 1)] {
        let source = Source::directory(folder.path(), &pruning(prefix), |_| ()).unwrap();
        assert_eq!(source.warnings().len(), warnings, "{prefix}");
    }
    let read = |input: &str| Source::read("in", input.as_bytes(), &pruning("app/"), |_| ());
    assert!(read(r#"{"key":"/a","value":1}"#).unwrap().warnings()[0].contains("two slashes"));
    assert!(read(r#"{"replicas":3}"#).unwrap_err().hint.unwrap().contains("remex put"));
}

#[tokio::test]
async fn export_over_an_earlier_export_is_exact() {
    let ((_fake, call), folder) = (fake_call(), tempfile::tempdir().unwrap());
    for value in ["\u{feff}secret\r\n", "secret\r\n", "secret\n", "secret"] {
        put(&call, "app/a", Value::raw(value)).await;
        export_directory(&call, folder.path(), false).await.unwrap();
        assert_eq!(fs::read_to_string(folder.path().join("a")).unwrap(), value);
    }
}

#[tokio::test]
async fn repeated_import_writes_the_rest_and_few_changes_are_one_revision() {
    let ((fake, call), options) = (fake_call(), pruning("k/"));
    let line = |number: u32| format!("{{\"key\":\"k/{number:04}\",\"value\":{number}}}\n");
    let lines: String = (0..2500).rev().map(line).collect();
    fake.fail_writes([Fault::Error(ErrorCode::RequestTooLarge), Fault::Error(ErrorCode::NoLeader)]);
    assert_eq!(import(&call, &lines, &options).await.unwrap_err().code, ErrorCode::NoLeader);
    fake.fail_writes([Fault::Error(ErrorCode::RequestTooLarge)]);
    assert_eq!(import(&call, &lines, &options).await.unwrap().writes, 4);
    let summary = import(&call, (1..2501).map(line).collect::<String>(), &options).await.unwrap();
    let counts = ImportCounts { added: 1, changed: 0, removed: 1, unchanged: 2499 };
    assert_eq!((summary.writes, summary.counts), (1, counts));
}

#[tokio::test]
async fn directory_keeps_values_and_ignores_what_editors_add() {
    let ((fake, call), folder) = (fake_call(), tempfile::tempdir().unwrap());
    let root = folder.path();
    put(&call, "app/a.json", Value::raw("{\"a\":\n1}")).await;
    put(&call, "app/b/broken.json", Value::raw("{")).await;
    put(&call, "app/b/color", Value::raw("blue")).await;
    export_directory(&call, root, false).await.unwrap();
    assert_eq!(fs::read(root.join("b/color")).unwrap(), b"blue");
    put(&call, "app/.env", Value::raw("kept")).await;
    fs::create_dir(root.join(".git")).unwrap();
    fs::write(root.join(".git/HEAD"), "").unwrap();
    fs::write(root.join("a.json"), "\u{feff}{\"a\":\r\n1}\r\n").unwrap();
    fs::write(root.join("b/color"), "blue\n").unwrap();
    assert_eq!(import_directory(&call, root).await.unwrap().writes, 0);

    fs::write(root.join("a.json"), "{\"a\":\n2,}").unwrap();
    let detail = import_directory(&call, root).await.unwrap_err().detail;
    assert!(detail.contains("a.json: invalid JSON in line 2, column 3"), "{detail}");
    fs::write(root.join("a.json"), "\u{feff}{\"a\":2}").unwrap();
    fs::remove_file(root.join("b/broken.json")).unwrap();
    import_directory(&call, root).await.unwrap();
    assert_eq!(keys(&fake), ["app/.env", "app/a.json", "app/b/color"]);
    assert_eq!(contents(&fake)[1].1, Value::json(r#"{"a":2}"#));
}

#[tokio::test]
async fn key_that_cannot_be_a_file_stops_the_export_before_it_writes() {
    let (long, deep) = ("x".repeat(256), "x/".repeat(100) + "x");
    let names =
        ["", "/etc", "../x", "b/../../x", ".git/hooks/x", "b//c", "b/", "a/b", "b\0", &long, &deep];
    for name in names.map(str::as_bytes).into_iter().chain([&b"\xff"[..]]) {
        let ((_, call), folder) = (fake_call(), tempfile::tempdir().unwrap());
        for name in [b"a", b"a-".as_slice(), name] {
            put(&call, [b"app/", name].concat(), Value::default()).await;
        }
        let error = export_directory(&call, &folder.path().join("conf"), false).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::InvalidKey, "{error}");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}

#[tokio::test]
async fn links_lead_neither_export_nor_import_out_of_the_directory() {
    for target in ["../outside", "../outside/b", ".git/config", "missing"] {
        let ((fake, call), folder) = (fake_call(), tempfile::tempdir().unwrap());
        let (root, outside) = (folder.path().join("conf"), folder.path().join("outside/b"));
        for file in [&root.join(".git/config"), &outside] {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "private").unwrap();
        }
        symlink(target, root.join("a")).unwrap();
        assert!(import_directory(&call, &root).await.unwrap_err().detail.contains("symbolic link"));
        for key in ["app/a", "app/a/b"] {
            fake.state().store.keys.clear();
            put(&call, key, Value::raw("new")).await;
            assert!(
                export_directory(&call, &root, true)
                    .await
                    .unwrap_err()
                    .detail
                    .contains("symbolic link")
            );
        }
        assert_eq!(fs::read(&outside).unwrap(), b"private");
    }
}

#[tokio::test]
async fn second_export_deletes_files_only_if_it_prunes() {
    let ((fake, call), folder) = (fake_call(), tempfile::tempdir().unwrap());
    let root = folder.path();
    fs::write(root.join(".gitignore"), "").unwrap();
    for key in ["app/a", "app/b/c", "app/d/e"] {
        put(&call, key, Value::default()).await;
    }
    export_directory(&call, root, false).await.unwrap();
    fake.state().store.keys.clear();
    assert!(export_directory(&call, root, true).await.is_err());
    assert_eq!(export_directory(&call, root, false).await.unwrap(), 3);
    for key in ["app/a/x", "app/b"] {
        put(&call, key, Value::default()).await;
    }
    assert!(export_directory(&call, root, false).await.is_err());
    export_directory(&call, root, true).await.unwrap();
    let exists = ["a/x", "b", ".gitignore", "d"].map(|name| root.join(name).exists());
    assert_eq!(exists, [true, true, true, false]);
    fs::write(root.join(files::INCOMPLETE), "").unwrap();
    assert_eq!(import_directory(&call, root).await.unwrap_err().code, ErrorCode::Conflict);
}

#[tokio::test]
async fn indented_export_keeps_its_values_and_does_not_prune_if_it_is_cut() {
    let (_fake, call) = fake_call();
    put(&call, "a", Value::json(r#"{"a b":[1,{"flags":"}"}]}"#)).await;
    put(&call, "b", Value::json("[ 1 ]\n")).await;
    let lines = String::from_utf8(export(&call).await).unwrap();
    let [a, b] =
        [0, 1].map(|it| lines.lines().nth(it).unwrap().parse::<serde_json::Value>().unwrap());
    for text in [format!("{a:#}\n{b:#}"), format!("{a}\n{b:#}"), format!("[{a:#},{b:#}]")] {
        assert_eq!(import(&call, &text, &pruning("")).await.unwrap().counts.unchanged, 2, "{text}");
        for length in 0..text.len() {
            assert!(import(&call, &text[..length], &pruning("")).await.is_err(), "{length}");
        }
    }
}

#[tokio::test]
async fn edited_file_keeps_the_form_and_kind_of_its_value_or_warns() {
    let (raw, json) = (|it: &'static str| Value::raw(it), |it: &'static str| Value::json(it));
    for (stored, file, value, warning) in [
        (Some(raw("db1")), &b"db2\n"[..], raw("db2"), Some("left out")),
        (Some(raw("db1")), b"\xff\xfeb\0\r\0\n\0", raw("b"), Some("left out")),
        (Some(raw("db1")), b"db2\n\n", raw("db2\n"), Some("left out")),
        (Some(raw("a\nb\n")), b"a\r\nc\r\n", raw("a\nc\n"), Some("left out")),
        (Some(raw("db1\n")), b"db2\n", raw("db2\n"), None),
        (Some(raw("secret")), b"1234", raw("1234"), None),
        (Some(raw("[1]")), b"[2]", raw("[2]"), None),
        (Some(raw("\0")), b"\0\r\0\n", raw("\0\r\0\n"), None),
        (Some(json("5432")), b"6432\n", json("6432"), None),
        (Some(json("true")), b"False", raw("False"), Some("from JSON to text")),
        (Some(raw("none")), b"[1]\n", json("[1]"), Some("from text to JSON")),
        (Some(raw("ü")), b"\xfc\n", Value::from(b"\xfc\n"), Some("from text to bytes")),
        (None, b"db2\n", raw("db2\n"), Some("keeps the final line break")),
        (None, b"a\nb\n", raw("a\nb\n"), None),
    ] {
        let ((fake, call), folder) = (fake_call(), tempfile::tempdir().unwrap());
        if let Some(stored) = stored {
            put(&call, "app/a", stored).await;
        }
        fs::write(folder.path().join("a"), file).unwrap();
        let warnings = import_directory(&call, folder.path()).await.unwrap().warnings.concat();
        assert_eq!(contents(&fake)[0].1, value);
        assert!(
            warning.map_or(warnings.is_empty(), |it| warnings.contains(it)),
            "{value:?} {warnings}"
        );
        assert_eq!(import_directory(&call, folder.path()).await.unwrap().writes, 0, "{value:?}");
    }
}

#[tokio::test]
async fn links_are_followed_on_request_but_not_in_a_cycle() {
    let ((fake, call), folder) = (fake_call(), tempfile::tempdir().unwrap());
    let [root, shared] = ["conf", "shared"].map(|name| folder.path().join(name));
    [&root, &shared].into_iter().try_for_each(fs::create_dir).unwrap();
    fs::write(shared.join("host"), "db1").unwrap();
    for (target, link) in [("../shared", "a"), ("a", "b"), ("../shared/host", "c")] {
        symlink(target, root.join(link)).unwrap();
    }
    let refused = import_directory(&call, &root).await.unwrap_err();
    assert!(refused.hint.unwrap().contains("--follow-links"));
    let options = ImportOptions { follow_links: true, ..pruning("app/") };
    write(&call, Source::directory(&root, &options, |_| ())).await.unwrap();
    assert_eq!(keys(&fake), ["app/a/host", "app/b/host", "app/c"]);
    for target in [".", "..", "../conf", "link", "missing"] {
        symlink(target, shared.join("link")).unwrap();
        let error = Source::directory(&root, &options, |_| ()).unwrap_err();
        assert!(error.detail.contains("symbolic link"), "{error}");
        fs::remove_file(shared.join("link")).unwrap();
    }
}

#[tokio::test]
async fn failure_after_the_first_batch_does_not_claim_that_nothing_was_written() {
    let ((fake, mut call), folder) = (fake_call(), tempfile::tempdir().unwrap());
    fs::write(folder.path().join("a"), "1").unwrap();
    fs::write(folder.path().join("b"), "{\"broken").unwrap();
    let source = Source::directory(folder.path(), &pruning("app/"), |_| ()).unwrap();
    let plan = Plan::new(source, &mut call).await.unwrap();
    put(&call, "app/b", Value::json("{}")).await;
    assert_eq!(plan.write(&mut call).await.unwrap_err().effect, remex_model::Effect::Unknown);
    assert_eq!(keys(&fake), ["app/a", "app/b"]);
}
