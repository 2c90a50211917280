//! Writes YAML as `kubectl get -o yaml` does, with the same order of names, quotes and line breaks.

mod scalar;

use remex_ops::announce_memory;
use serde_json::Value;

use self::scalar::Style;

/// A string continues on the next line at its first space after this column.
const FOLD_COLUMN: usize = 80;
/// A longer name gets a line of its own.
const SIMPLE_NAME_BYTES_MAX: usize = 128;
/// Indentation can make YAML a hundred times larger than its JSON, so the text ends at this size.
const TEXT_BYTES_MAX: usize = 16 << 20;

/// Returns a value as YAML that ends with a line break. It has no control characters other than line breaks.
pub fn to_yaml(value: &Value) -> String {
    let mut writer = Writer::default();
    writer.write_value(value, 0);
    writer.begin_line(0);
    if writer.is_full() {
        writer.text.push_str("\n# The rest is too large to show.\n");
    }
    writer.text
}

#[derive(Default)]
struct Writer {
    text: String,
    column: usize,
}

impl Writer {
    fn is_full(&self) -> bool {
        self.text.len() >= TEXT_BYTES_MAX
    }

    /// `text` has at most one line break, at its end.
    fn write(&mut self, text: &str) {
        if !self.is_full() {
            self.text.push_str(text);
            self.column = if text.ends_with('\n') { 0 } else { self.column + text.chars().count() };
        }
    }

    fn begin_line(&mut self, indent: usize) {
        announce_memory(self.text.len());
        if self.column > 0 {
            self.write("\n");
        }
        self.write(&" ".repeat(indent));
    }

    /// Begins at the current column, and indents the further lines.
    fn write_value(&mut self, value: &Value, indent: usize) {
        match value {
            Value::Object(members) if !members.is_empty() => {
                let mut members = Vec::from_iter(members);
                members.sort_by(|(one, _), (other, _)| split_name(one).cmp(split_name(other)));
                for (index, (name, value)) in members.into_iter().enumerate() {
                    if index > 0 {
                        self.begin_line(indent);
                    }
                    self.write_member(name, value, indent);
                }
            }
            Value::Array(items) if !items.is_empty() => {
                for (index, item) in items.iter().enumerate() {
                    if index > 0 {
                        self.begin_line(indent);
                    }
                    self.write("- ");
                    self.write_value(item, indent + 2);
                }
            }
            Value::String(text) => self.write_string(text, indent),
            Value::Number(number) => self.write(&scalar::format_number(number)),
            _ => self.write(&value.to_string()),
        }
    }

    fn write_member(&mut self, name: &str, value: &Value, indent: usize) {
        if name.len() > SIMPLE_NAME_BYTES_MAX || name.contains(['\n', '\r']) {
            self.write("? ");
            self.write_string(name, indent + 2);
            self.begin_line(indent);
            self.write(": ");
            return self.write_value(value, indent + 2);
        }
        let style = Style::of(name);
        for part in [style.quote(), &style.escape(name), style.quote(), ":"] {
            self.write(part);
        }
        let indent = if value.is_array() { indent } else { indent + 2 };
        match value {
            Value::Object(members) if !members.is_empty() => self.begin_line(indent),
            Value::Array(items) if !items.is_empty() => self.begin_line(indent),
            _ => self.write(" "),
        }
        self.write_value(value, indent);
    }

    fn write_string(&mut self, text: &str, indent: usize) {
        let style = Style::of(text);
        if style == Style::Literal {
            return self.write_literal(text, indent);
        }
        self.write(style.quote());
        let escaped = style.escape(text);
        let mut rest = &*escaped;
        while let Some((word, after)) = rest.split_once(' ') {
            self.write(word);
            // A line break stands for one space, and only an escape can keep a second one.
            let needs_escape = after.starts_with(' ');
            let can_fold =
                !word.is_empty() && !after.is_empty() && (!needs_escape || style == Style::Double);
            if can_fold && self.column > FOLD_COLUMN {
                self.begin_line(indent);
                self.write(if needs_escape { "\\" } else { "" });
            } else {
                self.write(" ");
            }
            rest = after;
        }
        self.write(rest);
        self.write(style.quote());
    }

    fn write_literal(&mut self, text: &str, indent: usize) {
        self.write(if text.starts_with([' ', '\n']) { "|2" } else { "|" });
        self.write(match text.strip_suffix('\n') {
            None => "-\n",
            Some(rest) if rest.is_empty() || rest.ends_with('\n') => "+\n",
            Some(_) => "\n",
        });
        for line in text.split_inclusive('\n') {
            if line != "\n" {
                self.begin_line(indent);
            }
            self.write(line);
        }
    }
}

/// A part of a name, in the order of sorting: `a-b`, `a2`, `a10`, `ab`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum NamePart {
    Symbol(char),
    Number { value: u64, digits: usize },
    Letter(char),
}

fn split_name(mut rest: &str) -> impl Iterator<Item = NamePart> {
    std::iter::from_fn(move || {
        let first = rest.chars().next()?;
        let digits = rest.bytes().take(19).take_while(u8::is_ascii_digit).count();
        let part;
        (part, rest) = rest.split_at(digits.max(first.len_utf8()));
        Some(match part.parse() {
            Ok(value) => NamePart::Number { value, digits },
            Err(_) if first.is_alphabetic() => NamePart::Letter(first),
            Err(_) => NamePart::Symbol(first),
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn lists_are_not_indented_and_numbers_in_names_sort_by_value() {
        let value = json!({"a10": [{"b": {}, "c": [[1, 0.5]]}, null], "a2": {"on": []}});
        assert_eq!(
            to_yaml(&value),
            "a2:\n  \"on\": []\na10:\n- b: {}\n  c:\n  - - 1\n    - 0.5\n- null\n"
        );
    }

    #[test]
    fn string_is_quoted_only_if_it_would_mean_something_else() {
        let long = "x".repeat(80);
        for (text, yaml) in [
            ("nginx:1.27", "nginx:1.27"),
            ("10.0.0.1", "10.0.0.1"),
            ("", "\"\""),
            ("1e3", "\"1e3\""),
            ("12:30", "\"12:30\""),
            ("2026-01-02T03:04:05Z", "\"2026-01-02T03:04:05Z\""),
            ("it's: so", "'it''s: so'"),
            ("\u{1b}[2J\t", "\"\\e[2J\\t\""),
            ("one\n\ntwo", "|-\n  one\n\n  two"),
            (" one\n", "|2\n   one"),
            (&format!("{long} y z"), &format!("{long}\n  y z")),
        ] {
            assert_eq!(to_yaml(&json!({ "a": text })), format!("a: {yaml}\n"));
        }
    }

    #[test]
    fn deeply_indented_lines_end_at_the_limit() {
        let value =
            (0..99).fold(json!("a\n".repeat(100_000)), |inner, _| Value::from_iter([("a", inner)]));
        let yaml = to_yaml(&value);
        assert!(yaml.len() < TEXT_BYTES_MAX + 1000 && yaml.ends_with("too large to show.\n"));
    }
}
