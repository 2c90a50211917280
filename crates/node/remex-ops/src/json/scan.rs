//! Splits valid JSON text into its parts, without recursion.

/// Returns whether a character is white space in JSON.
pub(super) fn is_space(character: char) -> bool {
    matches!(character, ' ' | '\t' | '\n' | '\r')
}

/// Splits a text after its leading white space.
pub(super) fn split_space(text: &str) -> (&str, &str) {
    text.split_at(text.len() - text.trim_start_matches(is_space).len())
}

/// The size of a value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Extent {
    pub(super) bytes: usize,
    /// Number of nested arrays and objects.
    pub(super) depth: usize,
}

/// Measures the value at the start of a text.
pub(super) fn measure(text: &str) -> Extent {
    let bytes = text.as_bytes();
    let (mut end, mut level, mut depth) = (0, 0, 0);
    while let Some(byte) = bytes.get(end) {
        match byte {
            b',' | b':' | b']' | b'}' | b' ' | b'\t' | b'\n' | b'\r' if level == 0 => break,
            b'"' => end = closing_quote(bytes, end + 1),
            b'[' | b'{' => {
                level += 1;
                depth = depth.max(level);
            }
            b']' | b'}' => level -= 1,
            _ => {}
        }
        end += 1;
    }
    Extent { bytes: end.min(bytes.len()), depth }
}

fn closing_quote(bytes: &[u8], mut position: usize) -> usize {
    loop {
        match bytes.get(position) {
            None | Some(b'"') => return position,
            Some(b'\\') => position += 2,
            Some(_) => position += 1,
        }
    }
}

/// The text of an item or a member, without its comma.
#[derive(Clone, Copy, Debug)]
pub(super) struct Child<'a> {
    /// The text before the value. It consists of white space and, in an object, the name and the colon.
    pub(super) head: &'a str,
    pub(super) value: &'a str,
    /// The white space after the value.
    pub(super) tail: &'a str,
}

/// Splits the head of a child into the white space before it, its name with quotes, and the colon with its white space.
pub(super) fn split_head(head: &str) -> (&str, &str, &str) {
    let (space, rest) = split_space(head);
    let (name, colon) = rest.split_at(rest.rfind('"').map_or(0, |quote| quote + 1));
    (space, name, colon)
}

/// Returns the children of an array or an object. Any other value has no children.
pub(super) fn children(text: &str) -> impl Iterator<Item = Child<'_>> {
    let is_object = text.starts_with('{');
    let mut remaining = text.strip_prefix(['[', '{']);
    std::iter::from_fn(move || {
        let text = remaining.take()?;
        let mut rest = split_space(text).1;
        if rest.starts_with([']', '}']) {
            return None;
        }
        if is_object {
            let after_name = split_space(&rest[measure(rest).bytes..]).1;
            rest = split_space(after_name.strip_prefix(':')?).1;
        }
        let head = &text[..text.len() - rest.len()];
        let (value, rest) = rest.split_at(measure(rest).bytes);
        let (tail, rest) = split_space(rest);
        remaining = rest.strip_prefix(',');
        Some(Child { head, value, tail })
    })
}
