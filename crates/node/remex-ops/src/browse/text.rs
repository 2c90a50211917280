//! Finds a text in keys and values, regardless of case.

/// Maximum number of characters that an excerpt has on each side of the text.
const CONTEXT_CHARS_MAX: usize = 40;

/// The first place in a value that has the text of a search. Bytes that are not UTF-8 appear as U+FFFD.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Excerpt {
    /// Number of the line, from 1.
    pub line: usize,
    /// Number of the character in the line, from 1.
    pub column: usize,
    /// Up to 40 characters of the line before the text.
    pub before: String,
    /// The text as the value spells it.
    pub text: String,
    /// Up to 40 characters of the line after the text.
    pub after: String,
}

/// The text of a search. The empty text is in every name.
#[derive(Debug)]
pub(super) struct Pattern(String);

impl Pattern {
    pub(super) fn new(text: &str) -> Self {
        Self(fold(text))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn is_in(&self, name: &[u8]) -> bool {
        self.is_empty() || fold(&String::from_utf8_lossy(name)).contains(&self.0)
    }

    pub(super) fn locate(&self, value: &[u8]) -> Option<Excerpt> {
        let value = String::from_utf8_lossy(value);
        let found = fold(&value).find(&self.0)?;
        // Folding can change the length of a character, so the position is counted again.
        let (mut start, mut end, mut folded) = (0, 0, 0);
        for character in value.chars() {
            if folded >= found + self.0.len() {
                break;
            }
            if folded <= found {
                start = end;
            }
            folded += fold_character(character).map(char::len_utf8).sum::<usize>();
            end += character.len_utf8();
        }
        let (head, tail) = (&value[..start], &value[end..]);
        let line = head.rsplit('\n').next().unwrap_or_default();
        let chars = line.chars().count();
        let rest = tail.chars().take_while(|character| !matches!(character, '\r' | '\n'));
        Some(Excerpt {
            line: 1 + head.matches('\n').count(),
            column: 1 + chars,
            before: line.chars().skip(chars.saturating_sub(CONTEXT_CHARS_MAX)).collect(),
            text: value[start..end].to_owned(),
            after: rest.take(CONTEXT_CHARS_MAX).collect(),
        })
    }
}

fn fold(text: &str) -> String {
    match text.is_ascii() {
        true => text.to_ascii_lowercase(),
        false => text.chars().flat_map(fold_character).collect(),
    }
}

/// The step through upper case makes `ß` equal to `ss`, and `ς` to `σ`.
fn fold_character(character: char) -> impl Iterator<Item = char> {
    character.to_uppercase().flat_map(char::to_lowercase)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn locate(text: &str, value: &[u8]) -> Option<String> {
        let Excerpt { line, column, before, text, after } = Pattern::new(text).locate(value)?;
        Some(format!("{line}:{column} {before}[{text}]{after}"))
    }

    #[test]
    fn locate_ignores_case_and_returns_the_spelling_of_the_value() {
        for (text, value, found) in [
            ("db", "a\r\nhost = DB1\r\ndb2", "2:8 host = [DB]1"),
            ("STRASSE", "İİ Straße 1", "1:4 İİ [Straße] 1"),
            ("s", "ß", "1:1 [ß]"),
            ("οδος", "ΟΔΟΣ", "1:1 [ΟΔΟΣ]"),
        ] {
            assert_eq!(locate(text, value.as_bytes()).as_deref(), Some(found));
        }
        assert_eq!(locate("b", b"\xff\0B").as_deref(), Some("1:3 \u{fffd}\0[B]"));
        assert_eq!(locate("b", b"a"), None);
    }

    #[test]
    fn excerpt_of_a_long_line_is_short() {
        let side = "ü".repeat(CONTEXT_CHARS_MAX);
        let found = locate("x", format!("{side}{side}x{side}{side}").as_bytes());
        assert_eq!(found, Some(format!("1:81 {side}[x]{side}")));
    }
}
