//! Decodes a document, and passes it to the reader of its format.

use remex_input::text::{self, BYTE_ORDER_MARK, Cause};

use crate::error::{Error, Place};
use crate::node::Node;
use crate::{Format, env, json, limits, properties, toml, yaml};

/// Why a document is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The document stays as it is.
    Check,
    /// Leaves replace the document, so whatever they cannot keep is an error.
    Split,
}

/// Parses an untrusted document.
///
/// Dates and infinity become strings, and long numbers are rounded. Several documents of YAML become a list.
///
/// # Errors
/// Fails if the document is invalid, has a key twice, or exceeds a limit.
pub fn parse(format: Format, document: &[u8]) -> Result<serde_json::Value, Error> {
    limits::check_size(format, document)?;
    let text = match format {
        Format::Env | Format::Properties => &decode(format, document)?,
        Format::Json | Format::Yaml | Format::Toml => require_utf8(format, document)?,
    };
    read(format, text, Purpose::Check).map(Node::into_value)
}

/// Applications get the bytes of a checked document, and few of their parsers accept another encoding.
fn require_utf8(format: Format, document: &[u8]) -> Result<&str, Error> {
    let text = document.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    if text.len() < document.len() {
        let error = Error::new("the text is not UTF-8").or_hint("save it as UTF-8");
        return Err(error.at(Place::of(text, text.len())));
    }
    if format == Format::Json && text.starts_with(BYTE_ORDER_MARK) {
        let error = Error::new("JSON must not start with a byte-order mark");
        return Err(error.or_hint("save it as UTF-8 without BOM").at(Place::of(text, 0)));
    }
    Ok(text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text))
}

/// Returns the text of a file in any usual encoding, with `\n` at the end of each line.
pub(crate) fn decode(format: Format, file: &[u8]) -> Result<String, Error> {
    // These bytes are control characters in Latin-1, so the file has another encoding.
    let is_latin1 = || !file.iter().any(|byte| (0x80..0xa0).contains(byte));
    match text::take_text(file, u64::MAX) {
        Ok(text) => Ok(text),
        Err(Cause::Empty) => Ok(String::new()),
        // Java's `PropertyResourceBundle` has the same fallback.
        Err(Cause::NotUtf8 { .. }) if format == Format::Properties && is_latin1() => {
            let text: String = file.iter().copied().map(char::from).collect();
            decode(format, text.as_bytes())
        }
        Err(cause) => {
            let error = cause.of("the document");
            Err(Error::new(error.message()).or_hint(error.remedy()))
        }
    }
}

pub(crate) fn read(format: Format, text: &str, purpose: Purpose) -> Result<Node, Error> {
    // The library for YAML would take a zero byte for the end of the text.
    if let Some(offset) = text.find('\0') {
        let error =
            Error::new("the text has a zero byte").or_hint("remove it, and save the text as UTF-8");
        return Err(error.at(Place::of(text, offset)));
    }
    match format {
        Format::Env => env::read(text).map(Node::Table),
        Format::Json => json::read(text, json::Style::Document),
        Format::Yaml => yaml::read(text, purpose),
        Format::Toml => toml::read(text).map(Node::Table),
        Format::Properties => properties::read(text).map(Node::Table),
    }
}
