//! Puts the differences into words that a reader of both values would not see.

use std::collections::BTreeMap;
use std::fmt;

/// Maximum number of notes about two texts.
const NOTES_MAX: usize = 4;

/// A part of a text that a screen does not show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Feature {
    FinalBreak,
    WindowsLineEnds,
    LeadingSpace,
    TrailingSpace,
    Character(char),
}

impl fmt::Display for Feature {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match *self {
            Self::FinalBreak => "a final line break",
            Self::WindowsLineEnds => "Windows line ends",
            Self::LeadingSpace => "white space at the start",
            Self::TrailingSpace => "white space at the end of a line",
            Self::Character('\u{feff}') => "a byte-order mark",
            Self::Character(it) => {
                return write!(formatter, "the character U+{:04X}", u32::from(it));
            }
        })
    }
}

/// Returns the notes for a changed text, or for an added one. `is_json` says that the texts are compared by path.
pub(super) fn describe_text(old: Option<&str>, new: &str, is_json: bool) -> Vec<String> {
    // No program depends on the layout of an object or a list, and a text of several lines normally ends with a line break.
    let is_document = is_json && new.trim_start().starts_with(['{', '[']);
    let has_layout = !is_document && (old.is_some() || !new.trim_end().contains('\n'));
    let mut counts = BTreeMap::<Feature, [usize; 2]>::new();
    for (side, text) in [old.unwrap_or_default(), new].into_iter().enumerate() {
        if has_layout {
            for (feature, count) in count_layout(text) {
                counts.entry(feature).or_default()[side] = count;
            }
        }
        if !text.is_ascii() {
            for character in text.chars().filter(|it| is_invisible(*it)) {
                counts.entry(Feature::Character(character)).or_default()[side] += 1;
            }
        }
    }
    let changed = counts.into_iter().filter(|(_, [before, after])| before != after);
    let note = |(feature, [before, after]): (Feature, [usize; 2])| match old {
        None => format!("has {feature}"),
        Some(_) if after > before => format!("adds {feature}"),
        Some(_) => format!("removes {feature}"),
    };
    let mut notes: Vec<_> = changed.take(NOTES_MAX).map(note).collect();
    let has_same_words = |old: &str| {
        old.split_whitespace().eq(new.split_whitespace()) && !old.lines().eq(new.lines())
    };
    if notes.is_empty() && !is_json && old.is_some_and(has_same_words) {
        notes.push("only white space changed".to_owned());
    }
    notes
}

/// Returns the note for a lease, where 0 is no lease. `old` is `None` for an added key.
pub(super) fn describe_lease(old: Option<u64>, new: u64) -> Option<String> {
    Some(match (old, new) {
        _ if old.unwrap_or_default() == new => return None,
        (None, _) => format!("expires with the lease {new:016x}"),
        (Some(0), _) => format!("now expires with the lease {new:016x}"),
        (Some(old), 0) => format!("no longer expires with the lease {old:016x}"),
        (Some(old), _) => format!("now expires with the lease {new:016x} instead of {old:016x}"),
    })
}

fn count_layout(text: &str) -> [(Feature, usize); 4] {
    let end = &text[text.trim_end_matches(['\r', '\n']).len()..];
    let trailing = text.lines().map(|line| line.len() - line.trim_ascii_end().len());
    [
        (Feature::FinalBreak, end.matches('\n').count()),
        (Feature::WindowsLineEnds, text.contains("\r\n").into()),
        (Feature::LeadingSpace, text.len() - text.trim_start_matches([' ', '\t']).len()),
        (Feature::TrailingSpace, trailing.sum()),
    ]
}

/// Returns whether a character has no width, looks like a space, or is an accent that merges with its letter. Control
/// characters need no note, because the terminal output and the console escape them.
fn is_invisible(character: char) -> bool {
    matches!(
        character,
        '\u{a0}'
            | '\u{ad}'
            | '\u{300}'..='\u{36f}'
            | '\u{180e}'
            | '\u{2000}'..='\u{200f}'
            | '\u{2028}'..='\u{202f}'
            | '\u{205f}'..='\u{206f}'
            | '\u{3000}'
            | '\u{3164}'
            | '\u{fe00}'..='\u{fe0f}'
            | '\u{feff}'
            | '\u{e0000}'..='\u{e007f}'
    )
}
