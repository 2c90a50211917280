//! Splits an incomplete command line into words like a shell, but expands and runs nothing.

/// The words of a line without their quotes. The last word is the incomplete one, and can be empty.
#[derive(Debug, Default)]
pub(super) struct Line {
    pub(super) words: Vec<String>,
    /// The quote that is still open at the end.
    quote: Option<char>,
    /// Whether the line ends with a backslash that escapes the next character.
    is_escaping: bool,
}

impl Line {
    /// In fish, a backslash also escapes inside of single quotes.
    pub(super) fn parse(text: &str, is_fish: bool) -> Self {
        let (mut line, mut word) = (Self::default(), None::<String>);
        for character in text.chars() {
            let is_escaped = std::mem::take(&mut line.is_escaping);
            match (line.quote, character) {
                (_, '\n') if is_escaped => {}
                (Some(quote), _) if is_escaped => {
                    let special = if quote == '"' { "\"\\$`" } else { "'\\" };
                    let backslash = (!special.contains(character)).then_some('\\');
                    word.get_or_insert_default().extend(backslash.into_iter().chain([character]));
                }
                (None, _) if is_escaped => word.get_or_insert_default().push(character),
                (quote, '\\') if is_fish || quote != Some('\'') => line.is_escaping = true,
                (Some(quote), _) if quote == character => line.quote = None,
                (None, '\'' | '"') => {
                    line.quote = Some(character);
                    word.get_or_insert_default();
                }
                (None, ' ' | '\t' | '\n') => line.words.extend(word.take()),
                _ => word.get_or_insert_default().push(character),
            }
        }
        // Variables can precede the program.
        let variables = line.words.iter().take_while(|word| word.contains('=')).count();
        line.words.drain(..variables);
        line.words.push(word.unwrap_or_default());
        line
    }

    pub(super) fn last(&self) -> &str {
        self.words.last().map_or("", String::as_str)
    }

    /// Returns the text with which bash must replace `replaced`, the end of this line, to complete the last word to
    /// `candidate`. The typed text stays as it is, and only the rest is quoted.
    pub(super) fn replacement(&self, replaced: &str, candidate: &str) -> Option<String> {
        let rest = candidate.strip_prefix(self.last())?;
        let kept = replaced.strip_suffix('\\').filter(|_| self.is_escaping);
        let mut text = kept.unwrap_or(replaced).to_owned();
        for character in rest.chars() {
            let is_plain = !character.is_ascii() || character.is_ascii_alphanumeric();
            match (self.quote, character) {
                (Some('\''), '\'') => text.push_str(r"'\''"),
                // No escape inside of double quotes prevents the expansion of the history.
                (Some('"'), '!') => text.push_str(r#""\!""#),
                (Some('"'), '"' | '\\' | '$' | '`') => text.extend(['\\', character]),
                (None, _) if !is_plain && !"-_./:=,+@%".contains(character) => {
                    text.extend(['\\', character]);
                }
                _ => text.push(character),
            }
        }
        // Bash takes a quote at the start for the typed one, and closes the word only if it does not end with a quote.
        if let Some(quote) = self.quote {
            text.extend(text.ends_with(quote).then_some(quote));
            if text.starts_with(quote) {
                text.insert(0, quote);
            }
        }
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_removes_quotes_and_keeps_the_incomplete_word() {
        for (text, words) in [
            ("", &[""][..]),
            ("A=1 remex  get ", &["remex", "get", ""]),
            (r#"remex '' a\ b "c\$\d" 'e\"#, &["remex", "", "a b", r"c$\d", r"e\"]),
            ("remex \\\n $(x) a\\", &["remex", "$(x)", "a"]),
        ] {
            assert_eq!(Line::parse(text, false).words, words, "{text}");
        }
        assert_eq!(Line::parse(r"remex 'it\'s", true).last(), "it's");
    }

    #[test]
    fn replacement_keeps_typed_text_and_quotes_the_rest() {
        for (text, replaced, candidate, want) in [
            ("remex get a", "a", "a b$(c)", r"a\ b\$\(c\)"),
            ("remex get a:b", "b", "a:bc", "bc"),
            (r"remex get a\", r"a\", "a b", r"a\ b"),
            ("remex get 'a", "a", "a b's", r"a b'\''s"),
            ("remex get \"a", "a", "a $!b", r#"a \$"\!"b"#),
            ("remex ls --prefix=", "", "--prefix=~/", r"\~/"),
        ] {
            assert_eq!(Line::parse(text, false).replacement(replaced, candidate).unwrap(), want);
        }
    }
}
