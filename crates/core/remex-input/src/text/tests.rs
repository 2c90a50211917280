use std::{fs, io};

use super::*;

/// Returns a text in every encoding that the reader accepts.
fn encodings(text: &str) -> Vec<Vec<u8>> {
    let forms = [text.to_owned(), format!("{BYTE_ORDER_MARK}{text}")].map(|text| {
        let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
        [utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), text.clone().into_bytes()]
    });
    forms.concat()
}

fn with_file<T>(bytes: &[u8], read: impl FnOnce(&Path) -> T) -> T {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), bytes).unwrap();
    read(file.path())
}

#[test]
fn read_returns_same_text_for_all_encodings_and_line_ends() {
    let text = "a = \"Zoë 上 🪶\"\n\nb = 2\n";
    for line_end in ["\n", "\r\n", "\r", "\r\r\n"] {
        for bytes in encodings(&text.replace('\n', line_end)) {
            assert_eq!(with_file(&bytes, |path| read(path, 100)).unwrap(), text, "{bytes:?}");
            assert_eq!(take_text(&bytes[..], 100).unwrap(), text, "{bytes:?}");
        }
    }
}

#[test]
fn read_removes_marks_of_concatenated_files() {
    assert_eq!(take_text("\u{feff}a\r\n\u{feff}b\u{feff}".as_bytes(), 99).unwrap(), "a\nb\u{feff}");
}

#[test]
fn error_names_file_cause_and_remedy() {
    for (bytes, cause, remedy) in [
        (&b""[..], "is empty", "command"),
        (b"\xef\xbb\xbf \r\n", "is empty", "command"),
        (b"\xff\xfe", "is empty", "command"),
        (b"\x1f\x8b\x08\0", "is compressed with gzip", "gunzip"),
        (b"\x28\xb5\x2f\xfd\x04", "is compressed with zstd", "unzstd"),
        (b"a\nZo\xeb\n", "is not UTF-8 in line 2", "iconv"),
        (b"\x30\x82\x01\0\xff", "is binary", "right file"),
        (b"\xff\xfea\0b", "starts as UTF-16", "UTF-8"),
        (b"\xff\xfe\0\xd8a\0", "starts as UTF-16", "UTF-8"),
        (b"\xff\xfe\0\0a\0\0\0", "has the encoding UTF-32", "UTF-8"),
        (b"12345678901", "has more than 10 bytes", "right file"),
    ] {
        with_file(bytes, |path| {
            let error = read(path, 10).unwrap_err();
            assert!(error.message().starts_with(&format!("{} {cause}", path.display())), "{error}");
            assert!(error.remedy().contains(remedy), "{error}");
        });
    }
    let directory = tempfile::tempdir().unwrap();
    assert!(matches!(read(directory.path(), 10).unwrap_err().cause(), Cause::Directory));
    assert!(matches!(read_first_line(directory.path()).unwrap_err().cause(), Cause::Directory));
    let missing = read(&directory.path().join("secret"), 10).unwrap_err().named("the file");
    assert!(missing.to_string().starts_with("cannot read the file: No such file"), "{missing}");
}

#[test]
fn endless_input_is_refused() {
    assert!(matches!(take_text(io::repeat(b'a'), 10), Err(Cause::TooLarge { bytes_max: 10 })));
    assert!(matches!(take_line(&mut BufReader::new(io::repeat(0))), Err(Cause::TooLarge { .. })));
}

#[test]
fn read_or_empty_accepts_empty_file() {
    assert_eq!(with_file(b"\xef\xbb\xbf", |path| read_or_empty(path, 10)).unwrap(), "");
}

#[test]
fn read_lossy_accepts_comments_in_other_encodings() {
    let text = with_file(b"Zo\xeb\r\ndata\r\n", |path| read_lossy(path, 99));
    assert_eq!(text.unwrap(), "Zo\u{fffd}\ndata\n");
}

#[test]
fn take_line_leaves_later_lines_in_the_stream() {
    // In UTF-16, the character 上 contains the byte of a line feed.
    for bytes in encodings("a 上 b \r\nsecond\n\nlast") {
        let input = &mut &bytes[..];
        assert_eq!(take_line(input).unwrap(), "a 上 b ");
        assert_eq!(take_line(input).unwrap(), "second");
        assert!(matches!(take_line(input), Err(Cause::EmptyLine)));
        assert_eq!(take_line(input).unwrap(), "last");
        assert!(matches!(take_line(input), Err(Cause::Empty)));
    }
    assert_eq!(with_file(b"token\n\xff", read_first_line).unwrap(), "token");
}

#[test]
fn explain_syntax_names_traces_of_copied_text() {
    let text = "```json\n  // nodes\n“a”: 1\na =\u{a0}1\n\u{1b}[0m\n\ta = 1\n";
    for (line, cause) in (1..).zip(["Markdown", "comment", "“", "U+00A0", "U+001B"]) {
        assert!(explain_syntax(text, line).contains(cause), "{line}");
    }
    assert_eq!(explain_syntax(text, 6) + &explain_syntax(text, 99), "");
}
