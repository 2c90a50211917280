//! Short forms of long texts.

/// Maximum length of a value in a summary.
pub(super) const CHARS_MAX: usize = 48;
/// Number of equal characters that a summary keeps before the first different one.
const CONTEXT_CHARS: usize = 12;

/// Returns the start of a text. An ellipsis replaces the rest.
pub(super) fn start(text: &str, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Returns `old → new`. Of long texts, it shows the place where they begin to differ.
pub(super) fn change(old: &str, new: &str) -> String {
    let equal = old.chars().zip(new.chars()).take_while(|(old, new)| old == new).count();
    let is_long = [old, new].iter().any(|text| text.chars().nth(CHARS_MAX).is_some());
    let skipped =
        if is_long && equal > CHARS_MAX - CONTEXT_CHARS { equal - CONTEXT_CHARS } else { 0 };
    let offset = old.chars().take(skipped).map(char::len_utf8).sum::<usize>();
    let ellipsis = if skipped > 0 { "…" } else { "" };
    let [old, new] = [old, new].map(|text| start(&text[offset..], CHARS_MAX));
    format!("{ellipsis}{old} → {ellipsis}{new}")
}
