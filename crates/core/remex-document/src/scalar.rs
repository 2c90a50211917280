//! The spellings of strings and numbers that several formats share.

use serde::de::IgnoredAny;

/// Returns a string in double quotes, with escapes that JSON, YAML and TOML all have.
pub(crate) fn quoted(text: &str) -> String {
    let mut out = String::from('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => out.extend(['\\', character]),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            // YAML 1.1 refuses these characters, or takes them for line breaks.
            ..' '
            | '\u{7f}'..='\u{9f}'
            | '\u{2028}'
            | '\u{2029}'
            | '\u{feff}'
            | '\u{fffe}'
            | '\u{ffff}' => {
                out.push_str(&format!("\\u{:04x}", u32::from(character)));
            }
            _ => out.push(character),
        }
    }
    out + "\""
}

pub(crate) fn is_json_number(word: &str) -> bool {
    word.starts_with(|c: char| c == '-' || c.is_ascii_digit())
        && serde_json::from_str::<IgnoredAny>(word).is_ok()
}

/// Converts a number of YAML or TOML, such as `+1_000`, `0x1F` or `.5`. Returns `None` for `010`, which can be 8, 10 or
/// a string.
pub(crate) fn json_number(word: &str) -> Option<String> {
    let sign = if word.starts_with('-') { "-" } else { "" };
    let digits = without_sign(word).replace('_', "");
    if let Some(radix) = radix(&digits) {
        let number = u128::from_str_radix(&digits[2..], radix).ok()?;
        return Some(format!("{sign}{number}"));
    }
    let (mantissa, exponent) = digits.split_at(digits.find(['e', 'E']).unwrap_or(digits.len()));
    let before = if mantissa.starts_with('.') { "0" } else { "" };
    let after = if mantissa.ends_with('.') { "0" } else { "" };
    let number = [sign, before, mantissa, after, exponent].concat();
    is_json_number(&number).then_some(number)
}

/// Returns the base of a number with a prefix of two characters.
pub(crate) fn radix(digits: &str) -> Option<u32> {
    match digits.get(..2)? {
        "0x" => Some(16),
        "0o" => Some(8),
        "0b" => Some(2),
        _ => None,
    }
}

pub(crate) fn without_sign(word: &str) -> &str {
    word.strip_prefix(['+', '-']).unwrap_or(word)
}
