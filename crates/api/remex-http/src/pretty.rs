//! Indents JSON. Digits, escapes and the order of object keys stay the same, unlike with `serde_json::Value`.

/// Maximum size of JSON that is indented.
const BYTES_MAX: usize = 256 * 1024;

/// Maximum depth of the indentation. Without it, a value of many brackets would grow a thousandfold.
const DEPTH_MAX: usize = 32;

/// Indents JSON with two spaces for each level. `json` should be valid JSON.
pub fn indent(json: &[u8]) -> Vec<u8> {
    if json.len() > BYTES_MAX {
        return [json, b"\n"].concat();
    }
    let mut out = Vec::with_capacity(json.len() + json.len() / 2);
    let mut depth = 0_usize;
    let mut in_string = false;
    let mut escaped = false;
    // Empty objects and lists stay on one line.
    let mut just_opened = false;
    for &byte in json {
        if in_string {
            out.push(byte);
            in_string = escaped || byte != b'"';
            escaped = !escaped && byte == b'\\';
            continue;
        }
        if byte.is_ascii_whitespace() {
            continue;
        }
        let closes = matches!(byte, b'}' | b']');
        if closes {
            depth = depth.saturating_sub(1);
        }
        if closes != just_opened {
            break_line(&mut out, depth);
        }
        just_opened = false;
        match byte {
            b'{' | b'[' => {
                out.push(byte);
                depth += 1;
                just_opened = true;
            }
            b',' => {
                out.push(b',');
                break_line(&mut out, depth);
            }
            b':' => out.extend_from_slice(b": "),
            _ => {
                in_string = byte == b'"';
                out.push(byte);
            }
        }
    }
    out.push(b'\n');
    out
}

fn break_line(out: &mut Vec<u8>, depth: usize) {
    out.push(b'\n');
    out.resize(out.len() + 2 * depth.min(DEPTH_MAX), b' ');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indent_limits_size_of_deep_and_long_values() {
        let deep = ["[".repeat(8192), "]".repeat(8192)].concat();
        assert!(indent(deep.as_bytes()).len() < 70 * deep.len());
        let long = format!("[{}1]", "1,".repeat(BYTES_MAX));
        assert_eq!(indent(long.as_bytes()).len(), long.len() + 1);
    }

    fn indented(json: &str) -> String {
        String::from_utf8(indent(json.as_bytes())).unwrap()
    }

    #[test]
    fn indent_adds_lines_and_spaces() {
        assert_eq!(
            indented(r#"{"a":[1 , 2],"b":{},"c":[ ],"d":[[],{}]}"#),
            "{\n  \"a\": [\n    1,\n    2\n  ],\n  \"b\": {},\n  \"c\": [],\n  \"d\": [\n    [],\n    {}\n  ]\n}\n"
        );
    }

    #[test]
    fn indent_keeps_strings_and_numbers() {
        let json = r#"{"b":12345678901234567890.10e+5,"a":" \"{,:}\\"}"#;
        assert_eq!(
            indented(json),
            "{\n  \"b\": 12345678901234567890.10e+5,\n  \"a\": \" \\\"{,:}\\\\\"\n}\n"
        );
        assert_eq!(indented(" 42 "), "42\n");
        assert_eq!(indented(r#""\\""#), "\"\\\\\"\n");
    }
}
