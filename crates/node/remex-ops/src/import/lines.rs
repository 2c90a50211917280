//! Reads an export of Remex. A tool such as `jq` may have indented its objects, or put them into a list.

use std::io::{BufRead, Read};

use remex_input::text::Cause;
use remex_model::{Error, ErrorCode};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use super::entry::{Entry, Mark, invalid, located, without_position};
use super::foreign::{self, Add, ENTRY_BYTES_MAX, Findings};
use super::{files, utf8};
use crate::json::Json;

/// Finds out whether an export is complete.
#[derive(Default)]
struct Marks {
    expects_more: bool,
    marked: u64,
    counted: u64,
}

impl Marks {
    fn add(&mut self, mark: Mark) {
        match mark {
            Mark::None => return,
            Mark::More => {}
            Mark::Last { count } => self.counted = self.counted.saturating_add(count),
        }
        (self.expects_more, self.marked) = (mark == Mark::More, self.marked + 1);
    }

    /// The count shows that an export is complete even if its lines have another order.
    fn finish(self) -> Findings {
        Findings { is_cut: self.expects_more && self.marked != self.counted, warnings: Vec::new() }
    }
}

pub(super) fn read_list(input: impl Read, add: Add<'_>) -> Result<Findings, Error> {
    let mut marks = Marks::default();
    foreign::read_list(input, "remex export", |object: Box<RawValue>, number| {
        let (entry, mark) = parse_formatted(&object, number)?;
        marks.add(mark);
        add(entry)
    })?;
    Ok(marks.finish())
}

pub(super) fn read(mut input: impl BufRead, add: Add<'_>) -> Result<Findings, Error> {
    let (mut line, mut marks, mut next) = (Vec::new(), Marks::default(), 1_u64);
    loop {
        let number = next;
        let at_line = |error| located(error, format_args!("line {number}"));
        if !read_line(&mut input, &mut line).map_err(at_line)? {
            return Ok(marks.finish());
        }
        next += 1;
        let line = utf8::without_mark(&line);
        if line.trim_ascii().is_empty() {
            continue;
        }
        let parsed = match Entry::parse(line, number) {
            Ok(parsed) => Ok(parsed),
            Err(error) => match read_rest(line, &mut input, number).map_err(at_line)? {
                None => Err(advise(error, &String::from_utf8_lossy(line), number)),
                Some(object) => {
                    // The next read returns the rest of the object's last line.
                    next = number + object.get().matches('\n').count() as u64;
                    parse_formatted(&object, number).map_err(|it| advise(it, object.get(), number))
                }
            },
        };
        let (entry, mark) = parsed.map_err(at_line)?;
        marks.add(mark);
        add(entry).map_err(at_line)?;
    }
}

/// Returns false at the end of the input.
fn read_line(input: impl BufRead, line: &mut Vec<u8>) -> Result<bool, Error> {
    line.clear();
    let read = input.take(ENTRY_BYTES_MAX + 1).read_until(b'\n', line);
    let length = read.map_err(|error| files::unreadable(Cause::from(error).of("the input")))?;
    if length as u64 > ENTRY_BYTES_MAX {
        let detail = format!("the line has more than {ENTRY_BYTES_MAX} bytes");
        return Err(invalid(detail).hint("check that this is the right file"));
    }
    Ok(length > 0)
}

/// Returns the whole object if a line has only its start.
fn read_rest(line: &[u8], input: impl Read, number: u64) -> Result<Option<Box<RawValue>>, Error> {
    let is_open = serde_json::from_slice::<&RawValue>(line).is_err_and(|error| error.is_eof());
    if !is_open || !line.trim_ascii_start().starts_with(b"{") {
        return Ok(None);
    }
    let mut parser = serde_json::Deserializer::from_reader(line.chain(input).take(ENTRY_BYTES_MAX));
    match Box::<RawValue>::deserialize(&mut parser) {
        Ok(object) => Ok(Some(object)),
        Err(error) if error.is_eof() => Ok(None),
        Err(error) => {
            let (line, column) = (number + error.line().saturating_sub(1) as u64, error.column());
            let detail = format!(
                "the object that begins here has invalid JSON in line {line}, column {column}: {}",
                without_position(&error)
            );
            Err(Error::new(ErrorCode::InvalidJson, detail).hint("correct it, or export again"))
        }
    }
}

/// The indentation is not part of a value. An export has the field `text` for a value with white space of its own.
fn parse_formatted(object: &RawValue, number: u64) -> Result<(Entry, Mark), Error> {
    let json = Json::parse(object.get().as_bytes()).map_err(|_too_deep| {
        invalid("the object has too many levels to remove its indentation")
            .hint("put each object on one line with jq -c")
    })?;
    Entry::parse(json.compact().as_bytes(), number)
}

fn is_listing(object: &str) -> bool {
    #[derive(Deserialize)]
    struct Listing {
        #[serde(rename = "items")]
        _items: IgnoredAny,
    }
    object.trim_ascii_start().starts_with('{') && serde_json::from_str::<Listing>(object).is_ok()
}

/// Adds advice if the first object shows that the input is not an export.
fn advise(mut error: Error, object: &str, number: u64) -> Error {
    let advice = match number {
        1 if !object.contains("key") => "to store a file as one value, use: remex put KEY @FILE",
        1 if is_listing(object) => "to import a listing, use: jq -c '.items[]'",
        _ => return error,
    };
    error.hint = error.hint.take().map(|hint| format!("{hint}; {advice}"));
    error
}
