//! Fits help to the width of the terminal.
//!
//! Help is written in lines of up to 100 characters. The library would break each of them again, so this module first joins
//! the lines of a paragraph. A description stays in its column, and an example remains one command of the shell.

use super::width::{self, fill, words, wrap};

/// Longer lines are hard to read.
const WIDTH_MAX: usize = 120;
/// A shorter line was ended on purpose.
const FULL_LINE: usize = 72;
/// Sentences that readers look for at the start of a line.
const OWN_LINES: [&str; 4] = ["Exit code", "Output formats", "Examples:", "Usage:"];
/// A description that has less space beside its term goes below it.
const DESCRIPTION_MIN: usize = 36;
/// The indentation of such a description.
const BELOW: usize = 10;

/// A paragraph, an item of a list, or a term with its description.
struct Block<'a> {
    /// The indentation, with the bullet or the term.
    head: &'a str,
    text: String,
    is_command: bool,
}

/// Returns the help for the current terminal. Without a terminal, it stays unchanged.
pub(crate) fn fitted(help: &str) -> String {
    width::for_help().map_or_else(|| help.to_owned(), |width| fit(help, width.min(WIDTH_MAX)))
}

pub(crate) fn fit(help: &str, width: usize) -> String {
    let (mut blocks, mut previous, mut in_examples) = (Vec::<Block<'_>>::new(), "", false);
    for line in help.lines() {
        let block = Block::read(line, in_examples);
        match blocks.last_mut() {
            Some(last) if last.continues(previous, &block) => {
                last.text = format!("{} {}", last.text.trim_end_matches([' ', '\\']), block.text);
            }
            _ => blocks.push(block),
        }
        (previous, in_examples) = (line, in_examples || line == "Examples:");
    }
    blocks.iter().map(|block| block.format(width).trim_end().to_owned() + "\n").collect()
}

impl<'a> Block<'a> {
    fn read(line: &'a str, in_examples: bool) -> Self {
        let content = line.trim_start();
        let description = content.rsplit_once("  ").map(|(_, description)| description);
        let is_command = in_examples
            || (content != line && content.starts_with("remex ") && description.is_none());
        let text =
            description.or(content.strip_prefix("- ")).filter(|_| !is_command).unwrap_or(content);
        Self { head: &line[..line.len() - text.len()], text: text.to_owned(), is_command }
    }

    fn continues(&self, last_line: &str, next: &Self) -> bool {
        if self.is_command {
            return last_line.ends_with(" \\");
        }
        let is_aligned = next.head.len() == self.head.len() && next.head.trim().is_empty();
        is_aligned
            && !next.is_command
            && !next.text.is_empty()
            && last_line.len() >= FULL_LINE
            && !last_line.ends_with(':')
            && !OWN_LINES.iter().any(|start| next.text.starts_with(start))
    }

    fn format(&self, width: usize) -> String {
        let (Self { head, text, .. }, column) = (self, self.head.chars().count());
        if column + text.chars().count() <= width {
            return format!("{head}{text}");
        }
        if self.is_command {
            let lines = fill(words(text, "'\""), width.saturating_sub(column + 4));
            return format!("{head}{}", lines.join(&format!(" \\\n{head}  ")));
        }
        let is_below = column > BELOW && column + DESCRIPTION_MIN > width;
        let column = if is_below { BELOW } else { column };
        let line_break = format!("\n{}", " ".repeat(column));
        let text = wrap(text, width - column).join(&line_break);
        if is_below {
            format!("{}{line_break}{text}", head.trim_end())
        } else {
            format!("{head}{text}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paragraphs_flow_and_examples_stay_commands() {
        let help = "\
A value that is valid JSON is stored as JSON, byte for byte. Any other value is stored as text or
bytes.
- an empty file is refused, because it is usually a mistake
  --raw  Store the value as text or bytes, even if it is JSON
Examples:
  remex put app/config --if-rev 42 '{\"a\": 5, \"b\": 6}' \\
      --dry-run
";
        let expected = "\
A value that is valid JSON is stored as JSON, byte
for byte. Any other value is stored as text or
bytes.
- an empty file is refused, because it is usually
  a mistake
  --raw  Store the value as text or bytes, even if
         it is JSON
Examples:
  remex put app/config --if-rev 42 \\
    '{\"a\": 5, \"b\": 6}' --dry-run
";
        assert_eq!(fit(help, 50), expected);
    }
}
