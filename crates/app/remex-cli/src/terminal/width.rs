//! The width of the terminal, and the breaking of text into lines.

use std::io;
use std::os::fd::AsFd;

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// A narrower terminal gets the lines for this width.
const COLUMNS_MIN: usize = 40;

/// Returns the width of standard output, if that is a terminal that knows it.
pub(crate) fn of_output() -> Option<usize> {
    // Unit tests must not depend on the terminal of the developer.
    of(io::stdout()).filter(|_| !cfg!(test))
}

/// Returns the width for help, which people also read through a pager.
pub(crate) fn for_help() -> Option<usize> {
    of_output().or_else(|| of(io::stderr())).or_else(|| of(io::stdin())).or_else(of_variable)
}

fn of(stream: impl AsFd) -> Option<usize> {
    match rustix::termios::tcgetwinsize(stream).ok()?.ws_col {
        0 => of_variable(),
        columns => Some(COLUMNS_MIN.max(columns.into())),
    }
}

fn of_variable() -> Option<usize> {
    Some(COLUMNS_MIN.max(std::env::var("COLUMNS").ok()?.parse().ok()?))
}

/// Splits a text at the spaces outside of these quotes.
pub(crate) fn words<'a>(text: &'a str, quotes: &'a str) -> impl Iterator<Item = &'a str> {
    let mut open = None;
    text.split(move |character| {
        if open.take_if(|it| *it == character).is_none() && quotes.contains(character) {
            open.get_or_insert(character);
        }
        character == ' ' && open.is_none()
    })
}

/// Joins words to lines. A word that is longer than a line stays whole.
pub(crate) fn fill<'a>(words: impl Iterator<Item = &'a str>, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in words {
        match lines.last_mut() {
            Some(last) if last.width() + word.width() < width => last.extend([" ", word]),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Breaks a text into lines at its spaces. A word that is longer than a line is broken too, if possible after a slash or a comma.
pub(crate) fn wrap(mut text: &str, width: usize) -> Vec<&str> {
    let mut lines = Vec::new();
    loop {
        let mut used = 0;
        let Some((end, next)) = text.char_indices().find(|(start, character)| {
            used += character.width().unwrap_or(0);
            used > width && *start > 0
        }) else {
            lines.push(text);
            return lines;
        };
        let space = if next == ' ' { Some(end) } else { text[..end].rfind(' ') };
        let mark = text[..end].rfind(['/', ',']).filter(|mark| *mark > end / 3);
        let (line, rest) = text.split_at(space.or(mark).map_or(end, |last| last + 1));
        lines.push(line.trim_end());
        text = rest;
    }
}
