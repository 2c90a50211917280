//! Converts JSON that Json.NET accepts to strict JSON.
//!
//! Json.NET also accepts strings and names in single quotes, names without quotes, comments, a comma
//! after the last member, control characters in strings, hexadecimal numbers, `.5` and `5.`, and `NaN` and
//! the infinities, which become strings. Octal numbers, `undefined` and `new Date(…)` are not supported.
//!
//! Strict JSON stays the same byte for byte. Other JSON loses its white space and its comments, and keeps
//! its digits, its escapes and the order of its members.

use std::borrow::Cow;
use std::fmt::Write;

use serde::de::IgnoredAny;

/// Deepest nesting of JSON that is converted.
const DEPTH_MAX: usize = 128;

/// Returns the strict JSON for a text, or `None` if Json.NET does not accept the text.
pub(crate) fn to_strict(text: &str) -> Option<Cow<'_, str>> {
    let is_strict = |json: &str| serde_json::from_str::<IgnoredAny>(json).is_ok();
    if is_strict(text) {
        return Some(Cow::Borrowed(text));
    }
    let mut converter =
        Converter { rest: text, json: String::with_capacity(text.len() + 16), depth: 0 };
    while converter.token()? {}
    // The conversion checks each JSON token, but not the order of the tokens. So check the whole result.
    is_strict(&converter.json).then_some(Cow::Owned(converter.json))
}

/// Converts lenient JSON to strict JSON, one token after the other. All methods return `None` for an invalid token.
struct Converter<'a> {
    rest: &'a str,
    json: String,
    depth: usize,
}

impl Converter<'_> {
    /// Converts the next token from the syntax of Json.NET to strict JSON. Returns false at the end of the text.
    fn token(&mut self) -> Option<bool> {
        self.skip_blank()?;
        let Some(first) = self.rest.chars().next() else { return Some(false) };
        match first {
            '"' | '\'' => self.string()?,
            '[' | '{' | ']' | '}' | ':' | ',' => {
                self.rest = &self.rest[1..];
                self.punctuation(first)?;
            }
            _ => self.word()?,
        }
        Some(true)
    }

    fn punctuation(&mut self, mark: char) -> Option<()> {
        match mark {
            '[' | '{' => self.depth += 1,
            ']' | '}' => {
                self.depth = self.depth.checked_sub(1)?;
                let is_after_value = !self.json.ends_with("[,") && !self.json.ends_with("{,");
                if self.json.ends_with(',') && is_after_value {
                    self.json.pop();
                }
            }
            _ => {}
        }
        self.json.push(mark);
        (self.depth <= DEPTH_MAX).then_some(())
    }

    fn string(&mut self) -> Option<()> {
        let mut rest = self.rest.chars();
        let quote = rest.next()?;
        self.json.push('"');
        loop {
            match rest.next()? {
                end if end == quote => break,
                '\\' => match rest.next()? {
                    '\'' => self.json.push('\''),
                    escaped => self.json.extend(['\\', escaped]),
                },
                '"' => self.json.push_str("\\\""),
                control @ ..' ' => write!(self.json, "\\u{:04x}", u32::from(control)).ok()?,
                other => self.json.push(other),
            }
        }
        self.json.push('"');
        self.rest = rest.as_str();
        Some(())
    }

    /// Converts a name without quotes, a number, or a literal like `true`.
    fn word(&mut self) -> Option<()> {
        let is_in_name = |c: char| c.is_alphanumeric() || c == '_' || c == '$';
        let end = self.rest.find(|c| !is_in_name(c) && !"+-.".contains(c));
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        // Two words in a row are invalid JSON. They must be rejected here, because the conversion removes white space
        // and would join the words.
        if word.is_empty() || self.json.ends_with(char::is_alphanumeric) {
            return None;
        }
        self.rest = rest;
        self.skip_blank()?;
        if self.rest.starts_with(':') {
            write!(self.json, "\"{word}\"").ok()?;
            return word.chars().all(is_in_name).then_some(());
        }
        match word {
            "true" | "false" | "null" => self.json.push_str(word),
            "NaN" | "Infinity" | "-Infinity" => write!(self.json, "\"{word}\"").ok()?,
            number => self.json.push_str(&decimal(number)?),
        }
        Some(())
    }

    /// Skips white space and comments.
    fn skip_blank(&mut self) -> Option<()> {
        loop {
            self.rest = self.rest.trim_start();
            if let Some(comment) = self.rest.strip_prefix("/*") {
                self.rest = comment.split_once("*/")?.1;
            } else if let Some(comment) = self.rest.strip_prefix("//") {
                self.rest = comment.split_once(['\n', '\r']).map_or("", |(_, rest)| rest);
            } else {
                return Some(());
            }
        }
    }
}

/// Returns a number as JSON: in decimal, and with a digit on both sides of its point.
fn decimal(word: &str) -> Option<String> {
    if let Some(digits) = word.strip_prefix("0x").or_else(|| word.strip_prefix("0X")) {
        let is_hex = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        return u64::from_str_radix(digits, 16).ok().filter(|_| is_hex).map(|it| it.to_string());
    }
    let has_digits = word.trim_start_matches(['-', '.']).starts_with(|c: char| c.is_ascii_digit());
    let number = match word.split_once('.') {
        None => word.to_owned(),
        Some((whole, fraction)) => {
            let before = if whole.ends_with(|c: char| c.is_ascii_digit()) { "" } else { "0" };
            let after = if fraction.starts_with(|c: char| c.is_ascii_digit()) { "" } else { "0" };
            format!("{whole}{before}.{after}{fraction}")
        }
    };
    has_digits.then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &str, expected: &str) {
        assert_eq!(to_strict(text).as_deref(), Some(expected), "{text}");
    }

    #[test]
    fn t7_documented_value_becomes_an_object() {
        check(
            "{ 'Url': 'http://live-test.ravendb.net', 'Database': 'Sample' }",
            r#"{"Url":"http://live-test.ravendb.net","Database":"Sample"}"#,
        );
    }

    #[test]
    fn t7_json_of_json_net_becomes_strict_json() {
        for (text, expected) in [
            ("{a:1,$b_2:2,3:3,ü:4}", r#"{"a":1,"$b_2":2,"3":3,"ü":4}"#),
            ("[1,2,]", "[1,2]"),
            ("{'a':[],}", r#"{"a":[]}"#),
            ("{ /* all */ } // none", "{}"),
            ("// first\n[ // second\r\n 'x' /**/ , /* * / */ 1]", "[\"x\",1]"),
            (r"'it\'s \u00e4 \n\\'", r#""it's \u00e4 \n\\""#),
            ("'say \"hi\"'", r#""say \"hi\"""#),
            ("\"tab\there\nand 'there'\"", r#""tab\u0009here\u000aand 'there'""#),
            ("[NaN,Infinity,-Infinity]", r#"["NaN","Infinity","-Infinity"]"#),
            ("[0x1F,0XffffFFFFffffFFFF]", "[31,18446744073709551615]"),
            (
                "[.5,-.5,5.,1.e5,-0.,'',12345678901234567890.10]",
                "[0.5,-0.5,5.0,1.0e5,-0.0,\"\",12345678901234567890.10]",
            ),
            (
                "['2014-11-22T00:00:00Z','/Date(1198908717056)/']",
                r#"["2014-11-22T00:00:00Z","/Date(1198908717056)/"]"#,
            ),
            ("['\\ud800']", r#"["\ud800"]"#),
            ("{'z':1,'a':2,'z':3}", r#"{"z":1,"a":2,"z":3}"#),
            ("\u{a0}[\u{3000}true,]", "[true]"),
        ] {
            check(text, expected);
        }
    }

    #[test]
    fn t8_strict_json_stays_unchanged() {
        for text in [
            "42",
            " true ",
            "null",
            "\"x\"",
            "{ \"b\" : 1.50, \"a\":\t[1e400, -0] }\n",
            "12345678901234567890123",
        ] {
            assert!(matches!(to_strict(text), Some(Cow::Borrowed(same)) if same == text), "{text}");
        }
    }

    #[test]
    fn t8_text_that_is_not_json_is_rejected() {
        for text in [
            "",
            " ",
            "hello",
            "hello world",
            "tru",
            "True",
            "undefined",
            "1 2",
            "0123",
            "[01]",
            "--1",
            "+1",
            "1.2.3",
            ".",
            "-",
            "-.",
            "1e",
            "1e+-1",
            "0x",
            "0x+1",
            "-0x1",
            "0x10000000000000000",
            "192.168.0.1",
            "2014-11-22",
            "{",
            "[",
            "'",
            "'a",
            "'\\",
            "'\\x'",
            "'\\u12'",
            "'\\u12ü'",
            "}",
            "]",
            "[1}",
            "{'a'}",
            "{'a':}",
            "{a b:1}",
            "{,}",
            "[,]",
            "[1,,2]",
            "{'a':1,,}",
            "[1 2]",
            "[1]]",
            "{}{}",
            "/* open",
            "[1] x",
            "new Date(1)",
            "'a' 'b'",
            "{:1}",
            "//",
        ] {
            assert_eq!(to_strict(text), None, "{text}");
        }
    }

    #[test]
    fn nesting_deeper_than_the_limit_is_rejected() {
        let nested = |depth| ["[".repeat(depth), "'x'".to_owned(), "]".repeat(depth)].concat();
        assert!(to_strict(&nested(DEPTH_MAX)).is_some());
        assert_eq!(to_strict(&nested(DEPTH_MAX + 1)), None);
    }

    /// Random text must become strict JSON or be rejected. Text that is already strict JSON must stay unchanged.
    #[test]
    fn random_text_becomes_strict_json_or_is_rejected() {
        const PIECES: [&str; 44] = [
            "{",
            "}",
            "[",
            "]",
            ",",
            ":",
            "'",
            "\"",
            "\\",
            "\\'",
            "\\\"",
            "\\u00e4",
            "\\ud8",
            "/*",
            "*/",
            "//",
            "\n",
            "\r",
            " ",
            "\t",
            "a",
            "$b",
            "ü",
            "\u{2028}",
            "true",
            "null",
            "NaN",
            "-Infinity",
            "0x1f",
            "0",
            "12",
            ".5",
            "5.",
            "-",
            "e5",
            "'x'",
            "\"y\"",
            "'k':",
            "z:",
            "\0",
            "🪶",
            "/",
            "[1,",
            "{'a':1,",
        ];
        let mut random = fastrand::Rng::with_seed(7);
        let mut converted = 0;
        for _ in 0..200_000 {
            let count = random.usize(1..12);
            let text: String = (0..count).map(|_| random.choice(PIECES).unwrap()).collect();
            let is_strict = serde_json::from_str::<IgnoredAny>(&text).is_ok();
            match to_strict(&text) {
                None => assert!(!is_strict, "{text}"),
                Some(Cow::Borrowed(same)) => assert!(is_strict && same == text, "{text}"),
                Some(Cow::Owned(out)) => {
                    assert!(serde_json::from_str::<IgnoredAny>(&out).is_ok(), "{text} {out}");
                    assert!(!is_strict, "{text}");
                    converted += 1;
                }
            }
        }
        assert!(converted > 1_000, "only {converted} texts were converted");
    }
}
