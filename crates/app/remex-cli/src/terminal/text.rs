//! Makes text from a server, a file or an argument safe to print.
//!
//! [`escape`] decides which characters are unsafe. Its callers only choose a notation that fits their output.

use std::fmt::Write;

/// Characters without a width, which often come from pasting.
const INVISIBLE: [char; 6] = ['\u{ad}', '\u{200b}', '\u{200c}', '\u{200d}', '\u{2060}', '\u{feff}'];

/// Replaces each character that could control a terminal, end a line, or reorder the following text. `notation` appends
/// the replacement, and gets the text after the character.
fn escape(text: &str, notation: impl Fn(&mut String, char, &str)) -> String {
    let (mut escaped, mut characters) = (String::with_capacity(text.len()), text.chars());
    while let Some(character) = characters.next() {
        let is_separator = matches!(character, '\u{2028}' | '\u{2029}');
        let is_bidirectional = matches!(
            character,
            '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
        );
        if character.is_control() || is_separator || is_bidirectional {
            notation(&mut escaped, character, characters.as_str());
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Escapes a text for a part of one line, and truncates it after `chars_max` characters.
pub(crate) fn on_a_line(text: &str, chars_max: usize) -> String {
    let end = text.char_indices().nth(chars_max).map_or(text.len(), |(end, _)| end);
    let line = escape(&text[..end], |line, character, _| line.extend(character.escape_default()));
    if end < text.len() { line + "…" } else { line }
}

/// Quotes the name of a user or role if it could look like another name, a list, two columns, or the absence of a user.
pub(crate) fn account_name(name: &str) -> String {
    let is_ambiguous = name.starts_with(['(', '"', '-'])
        || name.contains(',')
        || name.contains("  ")
        || name.contains(INVISIBLE)
        || name.trim() != name;
    if is_ambiguous { format!("{name:?}") } else { on_a_line(name, usize::MAX) }
}

/// Escapes a text of several lines. Line breaks and tabs stay. The notation is that of JSON, so JSON keeps its meaning.
pub(super) fn on_lines(text: &str) -> String {
    escape(text, |lines, character, after| match character {
        '\n' | '\t' => lines.push(character),
        '\r' if after.starts_with('\n') => lines.push(character),
        _ => write!(lines, "\\u{:04x}", u32::from(character)).expect("writing to memory"),
    })
}

/// Escapes a shell command whose unsafe characters are all inside of single quotes. It keeps its meaning in bash and zsh.
pub(super) fn in_a_command(command: &str) -> String {
    escape(command, |command, character, _| {
        let mut buffer = [0; 4];
        let bytes = character.encode_utf8(&mut buffer).as_bytes();
        write!(command, "'$'{}''", bytes.escape_ascii()).expect("writing to memory");
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNSAFE: &str =
        "\0\u{7}\u{1b}\r\u{7f}\u{85}\u{9b}\u{61c}\u{200e}\u{200f}\u{2028}\u{2029}\u{202e}\u{2066}";

    #[test]
    fn on_a_line_escapes_control_characters_and_truncates() {
        assert_eq!(on_a_line("a\u{1b}[2J\nb", 20), "a\\u{1b}[2J\\nb");
        assert_eq!(on_a_line("abcdef", 3), "abc…");
        assert_eq!(on_a_line("n1\u{202e}1n", 20), "n1\\u{202e}1n");
    }

    #[test]
    fn account_name_shows_spaces_and_invisible_characters() {
        assert_eq!(account_name("Jürgen Doe"), "Jürgen Doe");
        assert_eq!(account_name("root "), r#""root ""#);
        assert_eq!(account_name("ro\u{200b}ot"), r#""ro\u{200b}ot""#);
    }

    #[test]
    fn every_notation_removes_all_unsafe_characters() {
        for escaped in [on_a_line(UNSAFE, usize::MAX), on_lines(UNSAFE), in_a_command(UNSAFE)] {
            assert!(escaped.bytes().all(|byte| byte.is_ascii_graphic()), "{escaped:?}");
        }
    }

    #[test]
    fn on_lines_keeps_lines_and_meaning_of_json() {
        assert_eq!(on_lines("a\tü\r\nb\rc\n"), "a\tü\r\nb\\u000dc\n");
        let json = serde_json::to_string(UNSAFE).unwrap();
        assert_eq!(serde_json::from_str::<String>(&on_lines(&json)).unwrap(), UNSAFE);
    }

    #[test]
    fn in_a_command_keeps_meaning_in_bash() {
        let text = format!("it's\n{}a", &UNSAFE[1..]);
        let script = in_a_command(&format!("printf %s {}", remex_client::shell_quoted(&text)));
        let output = std::process::Command::new("bash").args(["-c", &script]).output().unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap(), text, "{script}");
    }
}
