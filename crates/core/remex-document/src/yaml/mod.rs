//! YAML. This file decides the type of a word without quotes.
//!
//! Many programs still read YAML 1.1, in which `no` is false and `010` is 8. In YAML 1.2, they are a string and 10. We
//! cannot know the reader of a document, so such a word keeps its spelling, and a similar string gets quotes.

mod mistakes;
mod reader;
mod writer;

pub(crate) use self::reader::read;
pub(crate) use self::writer::write;
use crate::node::Node;
use crate::scalar;

const OLD_BOOLEANS: [&str; 12] =
    ["yes", "Yes", "YES", "no", "No", "NO", "on", "On", "ON", "off", "Off", "OFF"];

/// Returns the value of a word without quotes.
fn resolve(word: String) -> Node {
    match word.as_str() {
        "" | "~" | "null" | "Null" | "NULL" => Node::Null,
        "true" | "True" | "TRUE" => Node::Bool(true),
        "false" | "False" | "FALSE" => Node::Bool(false),
        _ if scalar::is_json_number(&word) && portable_number(&word) == word => Node::Number(word),
        _ if is_bare(&word) => Node::Bare(word),
        _ => Node::Text(word),
    }
}

/// Returns whether quotes would change the type of a word for some readers.
pub(crate) fn is_bare(word: &str) -> bool {
    OLD_BOOLEANS.contains(&word) || is_special_float(word) || is_number(word) || is_timestamp(word)
}

pub(crate) fn is_special_float(word: &str) -> bool {
    matches!(scalar::without_sign(word), ".inf" | ".Inf" | ".INF")
        || matches!(word, ".nan" | ".NaN" | ".NAN")
}

fn is_number(word: &str) -> bool {
    let unsigned = scalar::without_sign(word);
    if !unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
        return false;
    }
    let digits = unsigned.replace('_', "");
    match scalar::radix(&digits) {
        Some(radix) => digits.len() > 2 && digits[2..].chars().all(|c| c.is_digit(radix)),
        None => digits.parse::<f64>().is_ok(),
    }
}

/// Accepts a date, and a date with a time that has seconds.
fn is_timestamp(word: &str) -> bool {
    let Some((date, time)) = word.split_at_checked("2026-12-24".len()) else { return false };
    let is_date = date.replace(|c: char| c.is_ascii_digit(), "0") == "0000-00-00";
    let is_time = time.starts_with(['T', 't', ' '])
        && time[1..].chars().all(|c| c.is_ascii_digit() || " :.+-Z".contains(c))
        && time.matches(':').count() >= 2
        && time.split(':').skip(1).all(|part| part.starts_with(|c: char| c.is_ascii_digit()));
    is_date && (time.is_empty() || is_time)
}

/// Converts a number of JSON. In YAML 1.1, an exponent needs a sign, and a point before it.
fn portable_number(digits: &str) -> String {
    let Some(position) = digits.find(['e', 'E']) else { return digits.to_owned() };
    let (mantissa, rest) = digits.split_at(position);
    let (letter, exponent) = rest.split_at(1);
    let point = if mantissa.contains('.') { "" } else { ".0" };
    let sign = if exponent.starts_with(['+', '-']) { "" } else { "+" };
    [mantissa, point, letter, sign, exponent].concat()
}
