//! Tells the changes of a person from those that an editor makes by itself.

use super::{decode, marked_encoding};

/// Removes what editors add to a text, unless the original has it: another encoding with its byte-order mark, the line ends
/// of Windows, and one line break at the end.
pub fn without_additions(mut saved: Vec<u8>, original: &[u8]) -> Vec<u8> {
    if marked_encoding(original).is_none()
        && let Ok(text) = decode(&saved).map(|text| text.as_bytes().to_vec())
    {
        saved = text;
    }
    if !original.contains(&b'\r')
        && let Ok(text) = str::from_utf8(&saved).map(|text| text.replace("\r\n", "\n"))
    {
        saved = text.into();
    }
    if !original.ends_with(b"\n") && saved.pop_if(|last| *last == b'\n').is_some() {
        saved.pop_if(|last| *last == b'\r' && !original.ends_with(b"\r"));
    }
    saved
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_additions_of_the_editor_are_removed() {
        for (original, saved, value) in [
            ("a", "b\n", "b"),
            ("a", "\u{feff}b\r\n", "b"),
            ("a", "b\n\n", "b\n"),
            ("a\n", "b\n", "b\n"),
            ("a\nb\n", "a\r\nc\r\n", "a\nc\n"),
            ("a\r\nb", "a\r\nc\r\n", "a\r\nc"),
            ("\u{feff}a", "\u{feff}a\n", "\u{feff}a"),
        ] {
            assert_eq!(without_additions(saved.into(), original.as_bytes()), value.as_bytes());
        }
    }
}
