//! Writes a key with its record as JSON, for pages and for exports.
//!
//! Most of a long listing is text without escapes. This code copies such text at once, while `serde_json` looks at each byte.

use std::io::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use jiff::tz::Offset;
use remex_model::{Item, Record, Value};
use serde_json::value::RawValue;

use super::is_canonical;

/// Usual size of the JSON of an item without its key and its value.
const FIELDS_BYTES: usize = 160;

/// Where an item appears.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    Page,
    /// A line has no line breaks, and an import must accept it.
    Line,
}

/// Returns the size of the JSON of these items if they need no escapes, or a little more.
pub fn estimate_bytes(items: &[Item]) -> usize {
    let bytes = |it: &Item| FIELDS_BYTES + it.key.as_bytes().len() + it.record.value.bytes.len();
    items.iter().map(bytes).sum()
}

/// Appends an item of a listing as a JSON object.
pub fn write_item(out: &mut Vec<u8>, item: &Item, keys_only: bool) {
    write_start(out, item, keys_only, Form::Page);
    write_time(out, &item.record);
    out.push(b'}');
}

/// Opens the object of an item, and appends its fields up to `lease`.
pub(super) fn write_start(out: &mut Vec<u8>, item: &Item, keys_only: bool, form: Form) {
    let Item { key, record } = item;
    out.extend_from_slice(br#"{"key":"#);
    write_bytes(out, key.as_bytes(), |_| true);
    if !keys_only {
        write_value(out, &record.value, form);
    }
    write_number(out, r#","revision":"#, record.mod_revision.get());
    write_number(out, r#","create_revision":"#, record.create_revision.get());
    write_number(out, r#","version":"#, record.version);
    if record.lease != 0 {
        write!(out, r#","lease":"{:016x}""#, record.lease).expect("a vector accepts all bytes");
    }
}

/// Appends the text that precedes a number, and the number.
pub(super) fn write_number(out: &mut Vec<u8>, start: &str, number: u64) {
    out.extend_from_slice(start.as_bytes());
    serde_json::to_writer(out, &number).expect("a vector accepts all bytes");
}

/// Appends the field `time`. The formatter of `jiff` would take longer than all other fields of a short item.
pub(super) fn write_time(out: &mut Vec<u8>, record: &Record) {
    // The time of a write that was adopted from etcd is unknown.
    if record.time_ms == 0 {
        return;
    }
    let time_ms = i64::try_from(record.time_ms).ok();
    let Some(time) = time_ms.and_then(|ms| Timestamp::from_millisecond(ms).ok()) else { return };
    let time = Offset::UTC.to_datetime(time);
    let mut text = *br#","time":"0000-00-00T00:00:00.000Z""#;
    let parts = [time.month(), time.day(), time.hour(), time.minute(), time.second()];
    let numbers = [time.year()].into_iter().chain(parts.map(i16::from)).chain([time.millisecond()]);
    for (digits, mut number) in
        [9..13, 14..16, 17..19, 20..22, 23..25, 26..28, 29..32].into_iter().zip(numbers)
    {
        for digit in text[digits].iter_mut().rev() {
            *digit += (number % 10).to_le_bytes()[0];
            number /= 10;
        }
    }
    out.extend_from_slice(&text);
}

fn write_value(out: &mut Vec<u8>, value: &Value, form: Form) {
    out.extend_from_slice(br#","value":"#);
    // Checks the JSON again, so that one damaged value does not make the whole response invalid.
    if value.json
        && let Ok(text) = str::from_utf8(&value.bytes)
        && let Ok(json) = serde_json::from_str::<&RawValue>(text)
    {
        return write_json(out, json, text, form);
    }
    // The escape of a control character has six bytes, so the line of a large value would not fit into an import.
    let is_control = |byte: u8| (byte < b' ') & !matches!(byte, b'\t' | b'\n' | b'\r');
    write_bytes(out, &value.bytes, |text| {
        form == Form::Page || !contains(text.as_bytes(), is_control)
    });
    out.extend_from_slice(br#","json":false"#);
}

/// `text` is the stored value, which may have white space around `json`.
fn write_json(out: &mut Vec<u8>, json: &RawValue, text: &str, form: Form) {
    let start = out.len();
    out.extend_from_slice(json.get().as_bytes());
    out.extend_from_slice(br#","json":true"#);
    if is_canonical(text) {
        return;
    }
    if form == Form::Line {
        // JSON has line breaks only between its tokens.
        let on_a_line = |byte| if matches!(byte, b'\n' | b'\r') { b' ' } else { byte };
        out[start..].iter_mut().for_each(|byte| *byte = on_a_line(*byte));
    }
    out.extend_from_slice(br#","text":"#);
    serde_json::to_writer(out, text).expect("a vector accepts all bytes");
}

/// Appends a string, or `{"base64": …}` if the bytes are not text. `may_escape` decides for a text that needs escapes.
fn write_bytes(out: &mut Vec<u8>, bytes: &[u8], may_escape: impl Fn(&str) -> bool) {
    let needs_escape = |byte: u8| (byte < b' ') | (byte == b'"') | (byte == b'\\');
    // The copy comes first, because it loads the bytes into the processor cache faster than the test would.
    let start = out.len();
    out.push(b'"');
    out.extend_from_slice(bytes);
    if !contains(bytes, |byte| needs_escape(byte) | !byte.is_ascii()) {
        return out.push(b'"');
    }
    let text = str::from_utf8(bytes);
    if text.is_ok() && !contains(bytes, needs_escape) {
        return out.push(b'"');
    }
    out.truncate(start);
    match text {
        Ok(text) if may_escape(text) => {
            serde_json::to_writer(out, text).expect("a vector accepts all bytes");
        }
        Ok(_) | Err(_) => {
            out.extend_from_slice(br#"{"base64":""#);
            write_base64(out, bytes);
            out.extend_from_slice(br#""}"#);
        }
    }
}

/// Appends bytes in Base64 with padding.
pub fn write_base64(out: &mut Vec<u8>, bytes: &[u8]) {
    let start = out.len();
    out.resize(start + bytes.len().div_ceil(3) * 4, 0);
    STANDARD.encode_slice(bytes, &mut out[start..]).expect("three bytes need four characters");
}

/// Unlike `any`, this loop has no branch, so the compiler tests many bytes at once.
fn contains(bytes: &[u8], test: impl Fn(u8) -> bool) -> bool {
    bytes.iter().fold(false, |found, byte| found | test(*byte))
}
