//! The quotes in a line of a transaction.
//!
//! Double quotes have the escapes of JSON, and single quotes have none, as in a shell. A quote that could be meant
//! either as a quote or as a character is an error, because a condition on a misread key holds or fails unnoticed.

use std::borrow::Cow;

use remex_input::text::TYPOGRAPHIC_QUOTES;

/// Characters without a width, which come with text that is copied from web pages.
const INVISIBLE: [char; 3] = ['\u{200b}', '\u{2060}', '\u{feff}'];

/// Returns the first word of a line, and the rest without the white space around it. Quotes have no meaning.
pub(super) fn split_word(line: &str) -> (&str, &str) {
    line.split_once(char::is_whitespace).map_or((line, ""), |(word, rest)| (word, rest.trim()))
}

/// Like [`split_word`], for a key or another name, which can be in quotes.
pub(super) fn split_name(line: &str) -> Result<(Cow<'_, str>, &str), String> {
    if line.starts_with(['"', '\'']) {
        return split_quoted(line);
    }
    let (word, rest) = split_word(line);
    let mistake = if let Some(quote) = loose_quotes(word, &TYPOGRAPHIC_QUOTES).next() {
        return Err(typographic(quote));
    } else if loose_quotes(word, &['"', '\'', '`']).next().is_some() {
        "has a quote that does not enclose all of it"
    } else if word.ends_with('\\') && !rest.is_empty() {
        "ends with a backslash, which does not escape a space"
    } else if word.contains(INVISIBLE) {
        "has an invisible character"
    } else {
        return Ok((word.into(), rest));
    };
    let name = word.escape_debug().to_string().replace("\\\"", "\"").replace("\\'", "'");
    Err(format!("{name} {mistake}; write the whole key in double quotes, as in \"my \\\"key\\\"\""))
}

/// Like [`split_name`], for a prefix.
pub(super) fn split_prefix(line: &str) -> Result<(Cow<'_, str>, &str), String> {
    let (prefix, rest) = split_name(line)?;
    if prefix.ends_with('*') && !line.starts_with(['"', '\'']) {
        return Err(format!(
            "a prefix has no wildcards; leave out the * of {prefix}, or write the prefix in \
             quotes if the keys have this character"
        ));
    }
    Ok((prefix, rest))
}

/// Like [`split_name`], for the key of a condition or a delete, which would silently match nothing as a pattern.
pub(super) fn split_key(line: &str) -> Result<(Cow<'_, str>, &str), String> {
    let (key, rest) = split_name(line)?;
    match key.strip_suffix('*').filter(|_| !line.starts_with(['"', '\''])) {
        Some(start) => Err(format!(
            "a key has no wildcards; write --prefix {} instead of {key}, or write the key in \
             quotes if it has this character",
            serde_json::json!(start)
        )),
        None => Ok((key, rest)),
    }
}

/// Splits a line that starts with a quote after the closing quote, and returns the text between the quotes.
pub(super) fn split_quoted(line: &str) -> Result<(Cow<'_, str>, &str), String> {
    let (text, rest) = match line.strip_prefix('\'') {
        Some(after) => {
            let (text, rest) = after.split_once('\'').ok_or_else(|| unclosed(line, '\''))?;
            (Cow::Borrowed(text), rest)
        }
        None => {
            let (json, rest) =
                line.split_at(json_string_end(line).ok_or_else(|| unclosed(line, '"'))?);
            let text: String = serde_json::from_str(json).map_err(|_invalid| {
                format!(
                    "{json} is not a JSON string; write a backslash as \\\\ and a tab as \\t, or \
                     use single quotes"
                )
            })?;
            (Cow::Owned(text), rest)
        }
    };
    if rest.starts_with(|next: char| !next.is_whitespace()) {
        return Err(format!(
            "a space must follow the closing quote in {line}; for a quote inside a text, write \
             \"it's\" or \"a \\\"b\\\"\""
        ));
    }
    Ok((text, rest.trim_start()))
}

/// Rejects a value that does not start with a straight quote, but was probably meant to.
pub(super) fn check_unquoted_value(value: &str) -> Result<(), String> {
    let start = value.trim_start_matches(['{', '[', ' ']).chars().next();
    if let Some(quote) = start.filter(|first| TYPOGRAPHIC_QUOTES.contains(first)) {
        return Err(typographic(quote));
    }
    for quote in ['"', '\''] {
        if value.ends_with(quote) && loose_quotes(value, &[quote]).count() % 2 == 1 {
            return Err(format!(
                "the quote at the end of {value} has no opening quote; if it belongs to the value, \
                 write {}",
                serde_json::json!(value)
            ));
        }
    }
    Ok(())
}

/// Returns the position after the quote that closes the JSON string at the start of a line.
fn json_string_end(line: &str) -> Option<usize> {
    let mut is_escaped = false;
    let closing = line.bytes().skip(1).position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    });
    closing.map(|position| position + 2)
}

/// Returns the `quotes` in a text, except those between two letters or digits, as in `o'brien`.
fn loose_quotes(text: &str, quotes: &[char]) -> impl Iterator<Item = char> {
    text.match_indices(quotes).filter_map(|(at, quote)| {
        let is_in_word = text[..at].ends_with(char::is_alphanumeric)
            && text[at + quote.len()..].starts_with(char::is_alphanumeric);
        quote.chars().next().filter(|_| !is_in_word)
    })
}

fn unclosed(line: &str, quote: char) -> String {
    match line.chars().find(|character| TYPOGRAPHIC_QUOTES.contains(character)) {
        Some(other) => typographic(other),
        None => format!("the quote at the start of {line} is not closed; add {quote} in this line"),
    }
}

fn typographic(quote: char) -> String {
    format!(
        "{quote} is a typographic quote; replace it by the straight quote \", or put straight \
         quotes around a text that contains it"
    )
}
