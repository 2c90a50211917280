//! Tests of the comparison of two values.

use super::*;

fn of(old: &str, new: &str) -> Difference {
    between(Some(&old.into()), Some(&new.into()))
}

/// Returns the detail as short lines.
fn lines(difference: &Difference) -> Vec<String> {
    let part = |part: &Option<String>| part.clone().unwrap_or("-".to_owned());
    match &difference.detail {
        Detail::Json(paths) => paths
            .iter()
            .map(|it| format!("{} {} {}", it.path, part(&it.old), part(&it.new)))
            .collect(),
        Detail::Text(hunks) => {
            let hunk =
                |it: &Hunk| format!("{},{}|{}", it.old_start, it.new_start, it.lines.join("|"));
            hunks.iter().map(hunk).collect()
        }
        Detail::Bytes { .. } => vec!["bytes".to_owned()],
    }
}

#[test]
fn json_differs_by_path() {
    for (old, new, expected) in [
        (r#"{"replicas":3}"#, r#"{"replicas": 30}"#, &["/replicas 3 30"][..]),
        (
            r#"{"a/b":{"~":1},"c":2}"#,
            r#"{"a/b":{"~":[1, 2]},"":0}"#,
            &["/a~1b/~0 1 [1,2]", "/ - 0", "/c 2 -"],
        ),
        (
            "[9007199254740993, 1.0]",
            "[9007199254740992, 1]",
            &["/0 9007199254740993 9007199254740992", "/1 1.0 1"],
        ),
        ("[1,2,3]", "[0,1,2,3]", &["/0 - 0"]),
        ("[1,2,3,4]", "[1,3,4]", &["/1 2 -"]),
        (r#"[{"a":1},{"b":2}]"#, r#"[ 0, { "a": 1 }, { "b": 2 } ]"#, &["/0 - 0"]),
        (
            r#"[{"name":"web","n":1}]"#,
            r#"[{"name":"db"},{"name":"web","n":2}]"#,
            &[r#"/0 - {"name":"db"}"#, "/1/n 1 2"],
        ),
        ("{}", "[]", &[" {} []"]),
        (r#"{"a":"A","b":[1]}"#, "{\n \"b\": [ 1 ],\n \"a\": \"\\u0041\"\n}\n", &[]),
    ] {
        assert_eq!(lines(&of(old, new)), expected, "{old} {new}");
    }
}

#[test]
fn text_differs_by_line() {
    for (old, new, expected) in [
        ("1\n2\n3\n4\n5\n6\n", "1\n2\n3\n4\nfive\n6\n", &["2,2| 2| 3| 4|-5|+five| 6"][..]),
        ("a", "a\nb", &["1,1| a|+b"]),
        ("a\n", "a", &["1,1|-a|+a|\\ No newline at end of value"]),
        ("a\r\nb\r\n", "a\r\nc\r\n", &["1,1| a|-b|+c"]),
        ("a\r\n", "a\n", &["1,1|-a\r|+a"]),
        ("", "a\n", &["1,1|+a"]),
        ("{\"a\":1}", "{\"a\":1", &["1,1|-{\"a\":1}|+{\"a\":1"]),
    ] {
        assert_eq!(lines(&of(old, new)), expected, "{old:?} {new:?}");
    }
}

#[test]
fn summary_names_the_change() {
    let url = |port| format!("postgres://{}.example.com:{port}", "long-".repeat(12));
    for (old, new, expected) in [
        (r#"{"replicas":3}"#, r#"{"replicas":30}"#, "/replicas: 3 → 30"),
        (r#"{"a":1,"b":2,"c":3}"#, r#"{"d":4}"#, "/d added: 4, /a removed: 1, and 2 more"),
        (
            r#"{"a":1,"b":2}"#,
            r#"{"b": 2, "a": 1}"#,
            "only the formatting or the order of names changed",
        ),
        ("blue", "green", "blue → green"),
        ("blue", "blue", "same value"),
        ("a\nb\n", "a\nc\n", "line 2: b → c"),
        ("a\nb\n", "b\n", "line 1 removed: a"),
        ("a\nb\n", "c\nd\ne\n", "3 lines added, 2 removed"),
        (
            "a\r\nb\r\n",
            "a\nb",
            "only line breaks changed; removes a final line break; removes Windows line ends",
        ),
        (&url(5432), &url(6432), "…example.com:5432 → …example.com:6432"),
        ("\0", "abc", "1 byte (sha256 6e340b9c) → 3 bytes (sha256 ba7816bf)"),
    ] {
        assert_eq!(of(old, new).summary, expected);
    }
    let (json, text) = (Value::json("[1, 2]"), Value::raw("[1, 2]"));
    assert_eq!(between(None, Some(&json)).summary, "added: [1,2]");
    assert_eq!(between(Some(&"a\nb".into()), None).summary, "removed: 2 lines");
    assert_eq!(between(Some(&text), Some(&json)).summary, "same bytes, now stored as JSON");
}

#[test]
fn hunks_of_random_texts_turn_the_old_text_into_the_new_one() {
    let mut random = fastrand::Rng::with_seed(7);
    for _ in 0..300 {
        let mut text = || {
            (0..random.usize(..40))
                .map(|_| ["a\n", "b\n", "b\n", "ü\n"][random.usize(..4)])
                .collect::<String>()
        };
        let (old, new) = (text(), text());
        let Detail::Text(hunks) = of(&old, &new).detail else { panic!("{old:?} is text") };
        let mut result: Vec<&str> = old.lines().collect();
        for hunk in hunks.iter().rev() {
            let side = |mark| hunk.lines.iter().filter_map(move |it| it.strip_prefix([' ', mark]));
            let range = hunk.old_start - 1..hunk.old_start - 1 + side('-').count();
            assert!(result.splice(range, side('+')).eq(side('-')), "{old:?} {new:?}");
            assert!(new.lines().skip(hunk.new_start - 1).zip(side('+')).all(|(a, b)| a == b));
        }
        assert!(new.lines().eq(result), "{old:?} {new:?}");
    }
}

#[test]
fn hostile_values_have_a_bounded_difference() {
    let mut random = fastrand::Rng::with_seed(1);
    let mut digits = |count, separator| {
        let digits: Vec<_> = (0..count).map(|_| random.digit(4).to_string()).collect();
        digits.join(separator)
    };
    let nested = |depth, leaf: &str| format!("{}{leaf}{}", "[".repeat(depth), "]".repeat(depth));
    let long = "x".repeat(1_500_000);
    for (old, new) in [
        (digits(90_000, "\n"), digits(90_000, "\n")),
        (digits(150_000, "\n"), digits(150_000, "\n")),
        (nested(120, &digits(30_000, ",")), nested(120, &digits(30_000, ","))),
        (nested(700_000, "1"), nested(700_000, "2")),
        (format!("{{\"{long}\":[1,2]}}"), format!("{{\"{long}\":[3,4]}}")),
    ] {
        let difference = of(&old, &new);
        assert!(
            difference.is_truncated && difference.summary.len() < 500,
            "{}",
            difference.summary
        );
        assert!(lines(&difference).concat().len() < 2 * BYTES_MAX);
    }
}

#[test]
fn invisible_differences_are_named() {
    for (old, new, notes) in [
        ("db1", "db2\n", "adds a final line break"),
        ("5432\n", "6432", "removes a final line break"),
        ("a\nb\n", "a\r\nc\r\n", "adds Windows line ends"),
        ("a \nb", "a \nc\t", "adds white space at the end of a line"),
        ("a", " b", "adds white space at the start"),
        ("a", "\u{feff}b", "adds a byte-order mark"),
        ("a\u{a0}b", "a b", "removes the character U+00A0"),
        ("\u{fc}", "u\u{308}", "adds the character U+0308"),
        ("[\"a\"]", "[\"a\u{200b}\"]", "adds the character U+200B"),
        ("a:\n\tb", "a:\n    b", "only white space changed"),
        ("{\"a\":1}", "{\"a\":2}\r\n", ""),
        ("a\r\n", "a\r\nb\r\n", ""),
    ] {
        let difference = of(old, new);
        assert_eq!(difference.notes.join("; "), notes, "{old:?} {new:?}");
        assert!(difference.summary.ends_with(notes), "{difference:?}");
    }
    let added = |text: &str| between(None, Some(&text.into())).summary;
    assert_eq!(added("db2\n"), "added: db2; has a final line break");
    assert_eq!(added("a\nb\n"), "added: 2 lines");
    let (text, json) = (Value::raw("1"), Value::json("2"));
    assert_eq!(between(Some(&text), Some(&json)).summary, "1 → 2; now stored as JSON");
}

#[test]
fn huge_value_with_millions_of_lines_is_compared_by_its_hash() {
    let lines = Value::raw(vec![b'\n'; PARTS_MAX + 1]);
    assert!(matches!(between(Some(&Value::raw("a")), Some(&lines)).detail, Detail::Bytes { .. }));
}
