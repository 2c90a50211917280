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

/// The settings of etcd are at the top or in a section, so deeper keys need no line.
const LOCATED_DEPTH_MAX: usize = 2;

/// The numbers of the lines of keys, by their path in lower case. The empty path has the start of the document.
#[derive(Debug, Default)]
pub(super) struct Lines(BTreeMap<Vec<String>, usize>);

impl Lines {
    /// Returns the line of a key. For a key that an alias has inserted, returns the line of its section.
    pub(super) fn of(&self, path: &[&str]) -> usize {
        let mut path: Vec<String> = path.iter().map(|key| (*key).to_owned()).collect();
        loop {
            if let Some(line) = self.0.get(&path) {
                return *line;
            }
            if path.pop().is_none() {
                return 1;
            }
        }
    }
}

/// Returns the first document.
pub(super) fn load(text: &str) -> Result<(Yaml, Lines), ScanError> {
    let mut loader = Loader {
        parser: Parser::new_from_str(text),
        anchors: BTreeMap::new(),
        bytes: 0,
        line: 1,
        path: Vec::new(),
        lines: Lines::default(),
    };
    let document = loader.read_value(0)?.unwrap_or(Yaml::Null);
    Ok((document, loader.lines))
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
    /// The line of the last event.
    line: usize,
    /// The keys whose values are being read.
    path: Vec<String>,
    lines: Lines,
}

impl Loader<'_> {
    /// Returns `None` at the end of a list, a mapping or the file.
    fn read_value(&mut self, depth: usize) -> Result<Option<Yaml>, ScanError> {
        let ((event, marker), bytes_before) = (self.parser.next_token()?, self.bytes);
        if depth > DEPTH_MAX || self.bytes > BYTES_MAX {
            return Err(ScanError::new(marker, "the values are too large or nested too deeply"));
        }
        self.bytes += size_of::<Yaml>();
        self.line = marker.line();
        if depth == 0 {
            self.lines.0.insert(Vec::new(), self.line);
        }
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
            match (key.as_str() == Some("<<"), self.read_value_of(&key, depth)?) {
                (true, Yaml::Hash(other)) => mapping.extend(other),
                (true, Yaml::Array(others)) => {
                    mapping.extend(others.into_iter().rev().filter_map(Yaml::into_hash).flatten());
                }
                (_, value) => drop(mapping.insert(key, value)),
            }
        }
        Ok(mapping)
    }

    /// Records the line of the key that was just read, and reads its value.
    fn read_value_of(&mut self, key: &Yaml, depth: usize) -> Result<Yaml, ScanError> {
        self.path.push(key.as_str().unwrap_or_default().to_lowercase());
        if self.path.len() <= LOCATED_DEPTH_MAX {
            self.bytes += self.path.iter().map(String::len).sum::<usize>();
            self.lines.0.insert(self.path.clone(), self.line);
        }
        let value = self.read_value(depth)?;
        self.path.pop();
        Ok(value.unwrap_or(Yaml::Null))
    }
}
