//! Reads YAML as etcd does: the last of two equal keys counts, and `<<` inserts the keys of another mapping. The loader of
//! the library supports neither.

use std::collections::BTreeMap;

use yaml_rust2::parser::{Event, Parser};
use yaml_rust2::scanner::TScalarStyle;
use yaml_rust2::yaml::Hash;
use yaml_rust2::{ScanError, Yaml};

const DEPTH_MAX: usize = 32;

/// Limit of the values in memory, which aliases can multiply.
const BYTES_MAX: usize = 4 * 1024 * 1024;

/// Returns the first document.
pub(super) fn load(text: &str) -> Result<Yaml, ScanError> {
    let mut loader =
        Loader { parser: Parser::new_from_str(text), anchors: BTreeMap::new(), bytes: 0 };
    Ok(loader.read_value(0)?.unwrap_or(Yaml::Null))
}

/// Reads a value without quotes. Unlike the library, etcd has the integers of YAML 1.1, such as `1_000` and the octal `010`.
fn parse_plain(text: &str) -> Yaml {
    let digits = text.replace('_', "");
    match i64::from_str_radix(&digits, if digits.starts_with('0') { 8 } else { 10 }) {
        Ok(number) if !text.starts_with('_') => Yaml::Integer(number),
        _ if matches!(text, "Null" | "NULL") => Yaml::Null,
        _ => Yaml::from_str(text),
    }
}

struct Loader<'a> {
    parser: Parser<std::str::Chars<'a>>,
    /// The values that aliases can refer to, with their sizes in bytes.
    anchors: BTreeMap<usize, (Yaml, usize)>,
    bytes: usize,
}

impl Loader<'_> {
    /// Returns `None` at the end of a list, a mapping or the file.
    fn read_value(&mut self, depth: usize) -> Result<Option<Yaml>, ScanError> {
        let ((event, marker), bytes_before) = (self.parser.next_token()?, self.bytes);
        if depth > DEPTH_MAX || self.bytes > BYTES_MAX {
            return Err(ScanError::new(marker, "the values are too large or nested too deeply"));
        }
        self.bytes += size_of::<Yaml>();
        let (value, anchor) = match event {
            Event::Nothing | Event::StreamStart | Event::DocumentStart => {
                return self.read_value(depth);
            }
            Event::SequenceEnd | Event::MappingEnd | Event::DocumentEnd | Event::StreamEnd => {
                return Ok(None);
            }
            Event::Alias(anchor) => {
                let (value, bytes) =
                    self.anchors.get(&anchor).cloned().unwrap_or((Yaml::BadValue, 0));
                self.bytes += bytes;
                return Ok(Some(value));
            }
            Event::Scalar(text, style, anchor, tag) => {
                self.bytes += text.len();
                let is_text =
                    style != TScalarStyle::Plain || tag.is_some_and(|it| it.suffix == "str");
                (if is_text { Yaml::String(text) } else { parse_plain(&text) }, anchor)
            }
            Event::SequenceStart(anchor, _) => {
                let items = std::iter::from_fn(|| self.read_value(depth + 1).transpose());
                (Yaml::Array(items.collect::<Result<_, _>>()?), anchor)
            }
            Event::MappingStart(anchor, _) => (Yaml::Hash(self.read_mapping(depth + 1)?), anchor),
        };
        if anchor > 0 {
            self.anchors.insert(anchor, (value.clone(), self.bytes - bytes_before));
        }
        Ok(Some(value))
    }

    fn read_mapping(&mut self, depth: usize) -> Result<Hash, ScanError> {
        let mut mapping = Hash::new();
        while let Some(key) = self.read_value(depth)? {
            match (key.as_str() == Some("<<"), self.read_value(depth)?.unwrap_or(Yaml::Null)) {
                (true, Yaml::Hash(other)) => mapping.extend(other),
                (true, Yaml::Array(others)) => {
                    mapping.extend(others.into_iter().rev().filter_map(Yaml::into_hash).flatten());
                }
                (_, value) => drop(mapping.insert(key, value)),
            }
        }
        Ok(mapping)
    }
}
