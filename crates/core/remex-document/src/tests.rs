use serde_json::json;

use crate::Format::{Env, Json, Properties, Toml, Yaml};
use crate::{Format, Leaf, bare_word, join, parse, split};

const FORMATS: [Format; 5] = [Env, Json, Yaml, Toml, Properties];

fn text(path: &str, value: &str) -> Leaf {
    Leaf { path: path.to_owned(), value: value.into(), is_json: false }
}

fn typed(path: &str, value: &str) -> Leaf {
    Leaf { is_json: true, ..text(path, value) }
}

fn convert(from: Format, document: &str, to: Format) -> String {
    join(to, &split(from, document.as_bytes()).unwrap()).unwrap()
}

#[test]
fn names_show_the_format() {
    for name in [".env", "a/.env.production", "prod.env"] {
        assert_eq!(Format::of_name(name), Some(Env));
    }
    assert_eq!(Format::of_name(".env.YML"), Some(Yaml));
    for name in ["json", "a.json/b", ".envrc", ""] {
        assert_eq!(Format::of_name(name), None);
    }
}

#[test]
fn strings_are_text_and_other_types_are_json() {
    let leaves = split(Yaml, b"a: {b/c: '5432', d: 5432}\ne: [1.10, x]\nf: {}\ng: no").unwrap();
    let expected = [
        text("a/b%2Fc", "5432"),
        typed("a/d", "5432"),
        typed("e", "[1.10,\"x\"]"),
        typed("f", "{}"),
    ];
    assert_eq!(leaves[..4], expected);
    assert_eq!(bare_word(&leaves[4].value), Some("no"));
}

#[test]
fn documents_survive_a_round_trip() {
    for (format, document) in [
        (Env, "A='$HOME\nb'\nB=\"it's \\$5\"\nHTTP_PROXY=007\nhttp_proxy=''\n"),
        (Properties, "a=1\na..c/d=\\ \\u00E4\\uD83D\\uDE00\\n\na.b=${x}\nb\\ \\:=\n"),
        (Json, "{\n  \"\": [],\n  \"%\": {},\n  \"%2F/.\": [\n    1.10,\n    1e999\n  ]\n}\n"),
        (Yaml, "a: no\nb: \"no\"\nc:\n  - 007\n  - \"007\"\n  - d: 2026-12-24\n    e: -.inf\n"),
        (Yaml, "a: 123456789012345678901234567890\nb: 12e345\nc: null\n"),
        (
            Toml,
            "a = [1979-05-27, \"1979-05-27\", { b = -inf }]\n\n[c.\"d.e\"]\nf = 07:32:00\n\n[g]\n",
        ),
    ] {
        assert_eq!(convert(format, document, format), document);
    }
}

#[test]
fn any_string_survives_in_every_format() {
    let parts = ["", " ", "no", "1", "'", "\"", "\\", "$", "#", ":", "\n", "\r", "\u{85}", "😀"];
    for format in FORMATS {
        for start in parts {
            for end in parts {
                let leaves =
                    [text("A", &[start, end].concat()), text("B", &[end, start, end].concat())];
                let document = join(format, &leaves).unwrap();
                assert_eq!(split(format, document.as_bytes()).unwrap(), leaves, "{document}");
            }
        }
    }
}

#[test]
fn values_get_the_spelling_of_the_format() {
    assert_eq!(convert(Yaml, "a: !!float 1e-3", Yaml), "a: 1.0e-3\n");
    assert_eq!(
        convert(Yaml, "a: [no, 007, 0x1F, .5, .NaN]", Toml),
        "a = [\"no\", \"007\", 31, 0.5, nan]\n"
    );
    assert_eq!(
        convert(Toml, "a = 1e3\nb = -inf\nc = 17:32", Yaml),
        "a: 1.0e+3\nb: -.inf\nc: \"17:32:00\"\n"
    );
    assert_eq!(
        convert(Yaml, "db: {tls: on, ids: [1]}\n2fa: x", Env),
        "DB_IDS='[1]'\nDB_TLS=on\n_2FA=x\n"
    );
}

#[test]
fn keys_of_other_writers_are_joined() {
    let leaves =
        [typed("/a", "\"no\"\n"), typed("b", "{}"), text("b/", ""), typed("b/c", "\"x: 1\"\t")];
    assert_eq!(join(Yaml, &leaves).unwrap(), "a: \"no\"\nb:\n  c: \"x: 1\"\n");
}

#[test]
fn files_are_read_as_people_save_them() {
    let expected = [text("a", "ä#1"), text("b", "x\ny")];
    for (format, document) in [
        (Env, "# note\nexport a = ä#1 # note\n\nb=\"x\\ny\" # note"),
        (Properties, "! note\na : ä#1\nb x\\n\\\n   y"),
        (Yaml, "---\n<<: [{a: ä#1}, {a: 2, b: 3}]\nb: |-\n  x\n  y\n---\n"),
        (Toml, "a = 'ä#1'\nb = '''\nx\ny'''"),
    ] {
        let windows = format!("\u{feff}{}", document.replace('\n', "\r\n"));
        let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for file in [document.as_bytes(), windows.as_bytes(), &utf16] {
            assert_eq!(split(format, file).unwrap(), expected, "{format}");
        }
    }
    let brackets = split(Yaml, b"a: [\n  'x'\n]\nb: |\n  [\n  ]\nc:\n  d: {\n  }").unwrap();
    assert_eq!(brackets, [typed("a", "[\"x\"]"), text("b", "[\n]\n"), typed("c/d", "{}")]);
    assert_eq!(split(Properties, b"a=\xe4").unwrap(), [text("a", "ä")]);
}

#[test]
fn errors_have_the_line_and_the_cause() {
    for (format, document, cause) in [
        (Env, "a=1\na=1", "`a` occurs twice"),
        (Env, "a=1\nb", "expected NAME=value"),
        (Env, "\na=\"1\nb=\"2\"", "closes this value in line 3"),
        (Json, "{\"a\":1,\n\"\\u0061\":2}", "`a` occurs twice"),
        (Json, "{\"a\":1,\n}", "trailing comma"),
        (Json, "{\"a\":\n\"\\ud800\"}", "surrogate"),
        (Yaml, "1: a\n'1': b", "`1` occurs twice"),
        (Yaml, "a: 1\n--- {b: 2}", "second document"),
        (Yaml, "\na: !Ref b", "`!Ref`"),
        (Yaml, "\na: &a [*a]", "its own anchor"),
        (Yaml, "\na: {{ b }}", "not a string"),
        (Yaml, "a: 1\n\0b: 2", "zero byte"),
        (Yaml, "a: 1\n\tb: 2", "tab"),
        (Yaml, "a:\n  b:\u{a0}1\n  c: 2", "U+00A0"),
        (Toml, "a=1\na=2", "duplicate key"),
        (Properties, "a=1\na:2", "`a` occurs twice"),
        (Properties, "\na=c:\\users", "escape"),
    ] {
        let error = split(format, document.as_bytes()).unwrap_err().to_string();
        assert!(
            error.starts_with("line 2, column ") && error.contains(cause),
            "{document}: {error}"
        );
    }
}

#[test]
fn join_names_the_key_that_it_cannot_express() {
    for (format, leaves) in [
        (Json, vec![text("a/b/c", "1"), text("a/b-c", "1"), text("a/b", "1")]),
        (Yaml, vec![Leaf { value: vec![0xff], ..text("a/b", "") }]),
        (Toml, vec![typed("a/b", "[null]")]),
        (Env, vec![text("a/b", "\0")]),
        (Env, vec![text("a/b", "1"), text("a-b", "2")]),
        (Properties, vec![text("a/b", "1"), text("a.b", "2")]),
    ] {
        assert!(join(format, &leaves).unwrap_err().to_string().contains("`a/b`"));
    }
}

#[test]
fn parse_accepts_valid_documents_that_cannot_be_split() {
    assert_eq!(parse(Yaml, b"a: !Ref b\n---\n[no, 1e3]"), Ok(json!([{"a": "b"}, ["no", 1000.0]])));
    for document in ["", "\u{feff}{}", "{} x"] {
        assert!(parse(Json, document.as_bytes()).is_err());
    }
}

#[test]
fn work_is_bounded() {
    let aliases = |item: fn(usize) -> String| {
        let lines = (0..100).map(|n| format!("a{0}: &a{0} [{1}]\n", n + 1, item(n)));
        format!("a0: &a0 x\n{}", String::from_iter(lines))
    };
    let dotted = format!("{}a = {{", "a.".repeat(60));
    for (format, document, cause) in [
        (Json, "[".repeat(100_000) + &"]".repeat(100_000), "nesting"),
        (Json, format!("[{}1]", "1,".repeat(200_000)), "200000 values"),
        (Yaml, "- ".repeat(100_000), "nesting"),
        (Yaml, aliases(|n| format!("*a{n}")), "nesting"),
        (Yaml, aliases(|n| format!("*a{n}, *a{n}")), "aliases"),
        (Yaml, " ".repeat(3 << 20), "2 MiB"),
        (Toml, format!("{dotted}],").repeat(79), "line 1"),
        (Toml, dotted.repeat(70) + &"}".repeat(70), "nesting"),
    ] {
        let error = parse(format, document.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(cause), "{format}: {error}");
    }
}

#[test]
fn all_leaves_of_a_join_share_one_budget() {
    let list = format!("[{}1]", "1,".repeat(100_000));
    let error = join(Json, &[typed("a", &list), typed("b", &list)]).unwrap_err();
    assert!(error.to_string().contains("200000 values"), "{error}");
}
