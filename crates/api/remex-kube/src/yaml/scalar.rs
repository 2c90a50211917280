//! How YAML 1.1 writes strings and numbers.

use std::borrow::Cow;

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use serde_json::Number;

/// Words that are not strings without quotes.
const KEYWORDS: &[&str] = &[
    "", "~", "<<", "null", "Null", "NULL", "true", "True", "TRUE", "false", "False", "FALSE", "y",
    "Y", "yes", "Yes", "YES", "n", "N", "no", "No", "NO", "on", "On", "ON", "off", "Off", "OFF",
    ".nan", ".NaN", ".NAN",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    Plain,
    Single,
    Double,
    /// Indented lines after `|`.
    Literal,
}

impl Style {
    pub(super) fn of(text: &str) -> Self {
        if !text.chars().all(|it| it == '\n' || is_printable(it)) {
            Self::Double
        } else if text.contains('\n') {
            if text.ends_with(' ') || text.contains(" \n") { Self::Double } else { Self::Literal }
        } else if KEYWORDS.contains(&text) || is_number(text) || is_time(text) {
            Self::Double
        } else if has_syntax(text) {
            Self::Single
        } else {
            Self::Plain
        }
    }

    pub(super) fn quote(self) -> &'static str {
        match self {
            Self::Plain | Self::Literal => "",
            Self::Single => "'",
            Self::Double => "\"",
        }
    }

    pub(super) fn escape(self, text: &str) -> Cow<'_, str> {
        match self {
            Self::Plain | Self::Literal => text.into(),
            Self::Single => text.replace('\'', "''").into(),
            Self::Double => text.chars().fold(String::new(), push_escaped).into(),
        }
    }
}

fn is_printable(character: char) -> bool {
    matches!(character, ' '..='~' | '\u{a0}'..='\u{fffd}')
        && !matches!(character, '\u{2028}' | '\u{2029}' | '\u{feff}')
}

fn push_escaped(mut text: String, character: char) -> String {
    match (character, u32::from(character)) {
        ('"' | '\\', _) => text.extend(['\\', character]),
        _ if is_printable(character) => text.push(character),
        (_, 0) => text.push_str("\\0"),
        (_, code @ 7..=13) => text.extend(['\\', char::from(b"abtnvfr"[code as usize - 7])]),
        (_, 0x1b) => text.push_str("\\e"),
        (_, code @ ..=0xff) => text.push_str(&format!("\\x{code:02X}")),
        (_, code @ 0x100..=0xffff) => text.push_str(&format!("\\u{code:04X}")),
        (_, code) => text.push_str(&format!("\\U{code:08X}")),
    }
    text
}

fn has_syntax(text: &str) -> bool {
    text.starts_with(|first| " #,[]{}&*!|>'\"%@`".contains(first))
        || ["---", "...", "- ", "? "].iter().any(|start| text.starts_with(start))
        || matches!(text, "-" | "?")
        || text.ends_with([' ', ':'])
        || text.contains(": ")
        || text.contains(" #")
}

fn is_number(text: &str) -> bool {
    if !text.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first)) {
        return false;
    }
    let text = text.replace('_', "");
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(&text);
    let radix = match unsigned.get(..2) {
        Some("0x" | "0X") => Some(16),
        Some("0o" | "0O") => Some(8),
        Some("0b" | "0B") => Some(2),
        _ => None,
    };
    radix.is_some_and(|radix| u64::from_str_radix(&unsigned[2..], radix).is_ok())
        || text.parse().is_ok_and(f64::is_finite)
        || matches!(unsigned, ".inf" | ".Inf" | ".INF")
        || is_base_60(unsigned)
}

/// YAML 1.1 reads `12:30` as 750.
fn is_base_60(text: &str) -> bool {
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let is_place =
        |text: &str| matches!(text.as_bytes(), [b'0'..=b'9'] | [b'0'..=b'5', b'0'..=b'9']);
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    whole.split_once(':').is_some_and(|(first, rest)| {
        !first.is_empty()
            && is_digits(first)
            && rest.split(':').all(is_place)
            && is_digits(fraction)
    })
}

fn is_time(text: &str) -> bool {
    let is_civil = |format| DateTime::strptime(format, text).is_ok();
    matches!(text.as_bytes(), [b'0'..=b'9', _, _, _, b'-', ..])
        && (is_civil("%Y-%m-%dT%H:%M:%S%.fZ")
            || is_civil("%Y-%m-%d %H:%M:%S%.f")
            || Timestamp::strptime("%Y-%m-%dT%H:%M:%S%.f%:z", text).is_ok()
            || Date::strptime("%Y-%m-%d", text).is_ok())
}

/// A fraction gets an exponent in the same cases as with `%g` of Go.
pub(super) fn format_number(number: &Number) -> String {
    let Some(float) = number.as_f64().filter(|_| number.is_f64()) else {
        return number.to_string();
    };
    let scientific = format!("{float:e}");
    match scientific.split_once('e').map(|(digits, exponent)| (digits, exponent.parse::<i32>())) {
        Some((digits, Ok(exponent @ (..-4 | 6..)))) => format!("{digits}e{exponent:+03}"),
        _ => float.to_string(),
    }
}
