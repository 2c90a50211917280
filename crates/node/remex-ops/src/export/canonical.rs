//! Finds the JSON that survives a JSON parser. A response needs no second copy of such a value.

/// A 64-bit floating-point number keeps this many decimal digits.
const DIGITS_MAX: usize = 15;

/// Number of bytes of a string that are tested together.
const BLOCK_BYTES: usize = 16;

/// Returns whether jq, Python and JavaScript return the same text if they parse valid JSON and write it compactly.
pub fn is_canonical(json: &str) -> bool {
    // The names of the members of all open objects, and where those of each object begin.
    let (mut names, mut starts) = (Vec::new(), Vec::new());
    let mut rest = json.as_bytes();
    while let [first, after @ ..] = rest {
        rest = match first {
            b' ' | b'\t' | b'\n' | b'\r' => return false,
            b'"' => {
                let Some((string, after)) = split_string(after) else { return false };
                if after.starts_with(b":") {
                    // JavaScript moves the members whose names are numbers to the front.
                    if string.iter().all(u8::is_ascii_digit) {
                        return false;
                    }
                    names.push(string);
                }
                after
            }
            b'-' | b'0'..=b'9' => {
                let end = rest.iter().position(|byte| b",]}".contains(byte));
                let (number, after) = rest.split_at(end.unwrap_or(rest.len()));
                if !is_canonical_number(number) {
                    return false;
                }
                after
            }
            b'{' => {
                starts.push(names.len());
                after
            }
            b'}' => {
                let start = starts.pop().unwrap_or_default();
                names[start..].sort_unstable();
                if names[start..].windows(2).any(|pair| pair[0] == pair[1]) {
                    return false;
                }
                names.truncate(start);
                after
            }
            _ => after,
        };
    }
    true
}

/// Splits the text after an opening quote at the closing quote. `None` if writers differ in how they escape the string.
fn split_string(json: &[u8]) -> Option<(&[u8], &[u8])> {
    let is_special = |byte: &u8| (*byte == b'"') | (*byte == b'\\') | (*byte == 0x7f);
    // Without a branch, the compiler tests all bytes of a block at once.
    let is_plain = |block: &&[u8; BLOCK_BYTES]| !block.iter().fold(false, |a, b| a | is_special(b));
    let mut end = 0;
    loop {
        end += BLOCK_BYTES * json[end..].as_chunks().0.iter().take_while(is_plain).count();
        end += json[end..].iter().position(is_special)?;
        match &json[end..] {
            [b'"', after @ ..] => return Some((&json[..end], after)),
            [b'\\', b'"' | b'\\' | b'b' | b'f' | b'n' | b'r' | b't', ..] => end += 2,
            _ => return None,
        }
    }
}

fn is_canonical_number(number: &[u8]) -> bool {
    let digits = number.strip_prefix(b"-").unwrap_or(number);
    let has_fraction = digits.contains(&b'.');
    digits.iter().all(|byte| byte.is_ascii_digit() || *byte == b'.')
        && digits.len() - usize::from(has_fraction) <= DIGITS_MAX
        && number != b"-0"
        && !(has_fraction && digits.ends_with(b"0"))
        // Writers use an exponent for smaller numbers.
        && !digits.starts_with(b"0.0000")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compact_json_is_canonical() {
        for json in [
            "null",
            "0",
            "-12.25",
            "0.0001",
            "999999999999999",
            r#"["a string of several blocks, with a \" in the third one",1]"#,
            r#""a \"b\": \\ \n ü {""#,
            r#"{"b":[1,true,{"a":{}}],"a":"b","c1":{"a":-1}}"#,
        ] {
            assert!(is_canonical(json), "{json}");
        }
    }

    #[test]
    fn json_that_a_parser_changes_is_not_canonical() {
        let numbers = ["1.0", "1.50", "1e3", "-0", "0.00001", "9007199254740993", "[1 ]"];
        let strings = [r#""\u00fc""#, r#""\/""#, r#""\ud800""#, "\"\u{7f}\""];
        let objects = [r#"{"a":1,"b":{"c":1},"a":2}"#, r#"{"a":1,"2":2}"#, r#"{"a": 1}"#];
        let spaces = [" 1", "1\n", "[\r\n]", "\"a\"\t"];
        for json in [&numbers[..], &strings, &objects, &spaces].concat() {
            assert!(!is_canonical(json), "{json}");
        }
    }
}
