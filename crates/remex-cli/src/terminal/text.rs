//! Makes text from a server, a file or an argument safe to print.

/// Escapes control characters, and truncates the text after `chars_max` characters.
pub(crate) fn on_a_line(text: &str, chars_max: usize) -> String {
    let mut line = String::new();
    for (position, character) in text.chars().enumerate() {
        if position == chars_max {
            line.push('…');
            break;
        }
        // Control characters end a line. Bidirectional format characters change the order of the following text on a
        // terminal.
        let reorders = matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if character.is_control() || reorders {
            line.extend(character.escape_default());
        } else {
            line.push(character);
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn on_a_line_escapes_control_characters_and_truncates() {
        assert_eq!(on_a_line("a\u{1b}[2J\nb", 20), "a\\u{1b}[2J\\nb");
        assert_eq!(on_a_line("abcdef", 3), "abc…");
        assert_eq!(on_a_line("n1\u{202e}1n", 20), "n1\\u{202e}1n");
    }
}
