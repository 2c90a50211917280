//! Writes a [`Node`] as text. Untouched parts keep their white space, and new parts get that of their neighbors.

use remex_model::{Error, Limits};

use super::Json;
use super::scan::{children, is_space, split_head, split_space};
use super::tree::{Container, Entry, Node, Origin, State};

/// Each new array or object copies the unit of indentation, so it needs a limit.
const UNIT_BYTES_MAX: usize = 16;

/// The layout of a document, for the parts that have no neighbors.
#[derive(Clone, Copy, Debug, Default)]
struct Style<'a> {
    /// The line break, if the document has a line for each entry.
    newline: Option<&'a str>,
    /// One level of indentation.
    unit: &'a str,
    /// Whether a space follows a colon, and a comma inside of a line.
    has_spaces: bool,
}

impl<'a> Style<'a> {
    fn of(document: Json<'a>) -> Self {
        let space = split_space(document.0.get(1..).unwrap_or_default()).0;
        let indent =
            space.rsplit_once('\n').filter(|_| document.is_array() || document.is_object());
        let newline = indent.map(|(before, _)| if before.ends_with('\r') { "\r\n" } else { "\n" });
        let unit = indent.map_or("", |(_, unit)| &unit[..unit.len().min(UNIT_BYTES_MAX)]);
        Self { newline, unit, has_spaces: document.compact().len() < document.0.len() }
    }
}

/// The white space of one array or object.
#[derive(Debug)]
struct Spacing {
    after_bracket: String,
    after_comma: String,
    colon: String,
    before_bracket: String,
}

/// Returns the text of a node. `document` is the text before the patch.
///
/// # Errors
/// Fails before the text grows beyond `bytes_max`.
pub(super) fn write(
    node: &Node<'_>,
    document: Option<Json<'_>>,
    bytes_max: usize,
) -> Result<String, Error> {
    let style = document.map(Style::of).unwrap_or_default();
    let mut writer = Writer { text: String::new(), bytes_max, style };
    writer.node(node, style.newline, false)?;
    Ok(writer.text)
}

/// Returns the error for a patch whose result has more than `bytes_max` bytes.
pub(super) fn too_large(bytes_max: usize) -> Error {
    let detail = format!("the patched value would be longer than the limit of {bytes_max} bytes");
    Error { detail, ..Limits::value_too_large(bytes_max, bytes_max) }
}

struct Writer<'a> {
    text: String,
    bytes_max: usize,
    style: Style<'a>,
}

impl Writer<'_> {
    fn push(&mut self, text: &str) -> Result<(), Error> {
        if self.text.len() + text.len() > self.bytes_max {
            return Err(too_large(self.bytes_max));
        }
        self.text.push_str(text);
        Ok(())
    }

    /// `line` is the line break and the indentation before the node, if it begins its own line.
    fn node(&mut self, node: &Node<'_>, line: Option<&str>, is_new: bool) -> Result<(), Error> {
        let is_new = is_new || node.needs_layout;
        match &node.state {
            State::Text(json) if is_new => self.new_text(*json, line),
            State::Text(json) => self.push(json.0),
            State::Open(container) => self.container(container, line, is_new),
        }
    }

    fn new_text(&mut self, json: Json<'_>, line: Option<&str>) -> Result<(), Error> {
        if !json.is_array() && !json.is_object() {
            return self.push(json.0);
        }
        let (spacing, mut is_empty) = (self.new_spacing(line), true);
        self.push(&json.0[..1])?;
        for child in children(json.0) {
            let space = if is_empty { &spacing.after_bracket } else { &spacing.after_comma };
            self.push(if is_empty { "" } else { "," })?;
            self.push(space)?;
            if json.is_object() {
                self.push(split_head(child.head).1)?;
                self.push(&spacing.colon)?;
            }
            self.new_text(Json(child.value), line_of(space))?;
            is_empty = false;
        }
        self.push(if is_empty { "" } else { &spacing.before_bracket })?;
        self.push(&json.0[json.0.len() - 1..])
    }

    fn container(
        &mut self,
        Container { original, entries }: &Container<'_>,
        line: Option<&str>,
        is_new: bool,
    ) -> Result<(), Error> {
        if entries.is_empty() && !is_new && children(original.0).next().is_none() {
            return self.push(original.0);
        }
        let kept = if is_new { None } else { self.kept_spacing(*original) };
        let spacing = kept.unwrap_or_else(|| self.new_spacing(line));
        self.push(&original.0[..1])?;
        for (position, Entry { name, head, tail, origin, node }) in entries.iter().enumerate() {
            let (own_space, quoted_name, own_colon) = split_head(head);
            let origin = if is_new { Origin::New } else { *origin };
            let space = match (position, origin) {
                (0, _) => &spacing.after_bracket,
                (_, Origin::Later) => own_space,
                (_, Origin::First | Origin::New) => &spacing.after_comma,
            };
            self.push(if position == 0 { "" } else { "," })?;
            self.push(space)?;
            if original.is_object() {
                match quoted_name {
                    "" => self.push(&serde_json::Value::from(&**name).to_string())?,
                    _ => self.push(quoted_name)?,
                }
                self.push(if origin == Origin::New { &spacing.colon } else { own_colon })?;
            }
            self.node(node, line_of(space), is_new)?;
            self.push(if is_new || position + 1 == entries.len() { "" } else { tail })?;
        }
        self.push(if entries.is_empty() { "" } else { &spacing.before_bracket })?;
        self.push(&original.0[original.0.len() - 1..])
    }

    /// Returns the white space of an array or an object, unless it is empty.
    fn kept_spacing(&self, original: Json<'_>) -> Option<Spacing> {
        let mut heads = children(original.0).map(|child| split_head(child.head));
        let (after_bracket, _, colon) = heads.next()?;
        let after_comma = match heads.next() {
            Some((space, ..)) => space,
            None if after_bracket.is_empty() && self.style.has_spaces => " ",
            None => after_bracket,
        };
        let inner = &original.0[..original.0.len() - 1];
        Some(Spacing {
            after_bracket: after_bracket.to_owned(),
            // An empty line between two entries is not repeated.
            after_comma: line_of(after_comma).unwrap_or(after_comma).to_owned(),
            colon: colon.to_owned(),
            before_bracket: inner[inner.trim_end_matches(is_space).len()..].to_owned(),
        })
    }

    fn new_spacing(&self, line: Option<&str>) -> Spacing {
        let space = if self.style.has_spaces { " " } else { "" };
        let inner = line.map(|line| [line, self.style.unit].concat());
        Spacing {
            after_bracket: inner.clone().unwrap_or_default(),
            after_comma: inner.unwrap_or_else(|| space.to_owned()),
            colon: [":", space].concat(),
            before_bracket: line.unwrap_or_default().to_owned(),
        }
    }
}

/// Returns the last line break of white space with the indentation after it.
fn line_of(space: &str) -> Option<&str> {
    let end = space.rfind('\n')?;
    Some(&space[end - usize::from(space[..end].ends_with('\r'))..])
}
