use super::*;

const PREFIXES: &[&[u8]] = &[b"GET /lenient-api/"];

const LINE_BYTES_MAX: usize = 4 * 1024;

/// Feeds the input in parts of these sizes, repeated in a cycle. Returns the output.
fn feed_parts(input: &[u8], sizes: &[usize]) -> (Vec<u8>, RequestLines) {
    let mut lines = RequestLines::new(PREFIXES.into(), LINE_BYTES_MAX);
    let mut out = Vec::new();
    let mut rest = input;
    for size in sizes.iter().cycle() {
        if rest.is_empty() {
            break;
        }
        let (part, remaining) = rest.split_at((*size).min(rest.len()));
        rest = remaining;
        lines.feed(part);
        out.extend_from_slice(lines.output());
        lines.consume(lines.output().len());
    }
    (out, lines)
}

/// Checks that the server turns `input` into `expected`, for any size of the received parts.
#[track_caller]
fn check(input: &str, expected: &str) {
    for sizes in [&[usize::MAX][..], &[1], &[2, 3, 5, 7], &[17], &[18, 1]] {
        let (mut out, mut lines) = feed_parts(input.as_bytes(), sizes);
        lines.finish();
        out.extend_from_slice(lines.output());
        assert_eq!(String::from_utf8_lossy(&out), expected, "{sizes:?}");
    }
}

#[test]
fn request_line_with_json_is_escaped() {
    check(
        "GET /lenient-api/set?key=db&val={ 'Url': 'http://db.example.net', 'Database': 'Sample' } HTTP/1.1\r\nHost: a b {}\r\n\r\n",
        "GET /lenient-api/set?key=db&val=%7B%20'Url':%20'http://db.example.net',%20'Database':%20'Sample'%20%7D HTTP/1.1\r\nHost: a b {}\r\n\r\n",
    );
}

#[test]
fn only_bytes_that_are_invalid_in_a_url_are_escaped() {
    check(
        "GET /lenient-api/x?a=ü\"<>\\^`{|}#\t% %zz%20+&=[~]\u{7f} HTTP/1.1 HTTP/1.0\n\n",
        "GET /lenient-api/x?a=%C3%BC%22%3C%3E%5C%5E%60%7B%7C%7D%23%09%%20%zz%20+&=[~]%7F%20HTTP/1.1 HTTP/1.0\n\n",
    );
}

#[test]
fn all_request_lines_of_a_connection_are_escaped() {
    let head = "Host: h\r\nContent-Length: 0\r\ncontent-type: x\r\n\r\n";
    check(
        &format!(
            "\r\nGET /lenient-api/a b HTTP/1.1\r\n{head}GET /lenient-api/c d HTTP/1.1\r\n{head}\r\n\nGET /lenient-api/e f HTTP/1.1\r\n\r\n"
        ),
        &format!(
            "\r\nGET /lenient-api/a%20b HTTP/1.1\r\n{head}GET /lenient-api/c%20d HTTP/1.1\r\n{head}\r\n\nGET /lenient-api/e%20f HTTP/1.1\r\n\r\n"
        ),
    );
}

#[test]
fn bytes_after_another_request_or_a_body_are_unchanged() {
    let later = "GET /lenient-api/a b HTTP/1.1\r\n\r\n";
    for first in [
        "GET /other/a HTTP/1.1\r\n\r\n",
        "POST /lenient-api/batch HTTP/1.1\r\nContent-Length: 2\r\n\r\n[]",
        "get /lenient-api/a HTTP/1.1\r\n\r\n",
        "GET /lenient-api HTTP/1.1\r\n\r\n",
        "GET  /lenient-api/ HTTP/1.1\r\n\r\n",
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        "GET /lenient-api/a b\r\n\r\n",
        "GET /lenient-api/a b HTTP/2.0\r\n\r\n",
        "\0\x01\x02",
        "GET /lenient-api/a HTTP/1.1\r\nContent-Length: 35\r\n\r\n",
        "GET /lenient-api/a HTTP/1.1\r\nCONTENT-LENGTH : 00\r\n\r\n",
        "GET /lenient-api/a HTTP/1.1\r\ncontent-length:\r\n 35\r\n\r\n",
        "GET /lenient-api/a HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        "GET /lenient-api/a HTTP/1.1\r\nX: y\r\nUpgrade: h2c\r\n\r\n",
    ] {
        let input = [first, later, later].concat();
        check(&input, &input);
    }
    // The body of a request looks like an invalid request line, but must stay unchanged.
    let body = "GET /lenient-api/b HTTP/1.1\r\nContent-Length: 31\r\n\r\nGET /lenient-api/a b HTTP/1.1\r\n\r\n";
    check(&[later, body].concat(), &["GET /lenient-api/a%20b HTTP/1.1\r\n\r\n", body].concat());
}

#[test]
fn input_of_other_connections_is_not_delayed() {
    for first in ["P", "GET /o", "PUT /other/a HTTP/1.1\r\nHost: h\r\n", "GET /lenient-apis"] {
        let (out, lines) = feed_parts(first.as_bytes(), &[usize::MAX]);
        assert!(lines.is_done(), "{first}");
        assert_eq!(out, first.as_bytes());
    }
}

#[test]
fn incomplete_request_line_is_held_back_up_to_maximum_length() {
    let (out, lines) = feed_parts(b"GET /lenie", &[1]);
    assert!(out.is_empty() && !lines.is_done());
    let mut long = b"GET /lenient-api/".to_vec();
    long.resize(LINE_BYTES_MAX + 1, b' ');
    let (out, lines) = feed_parts(&long, &[4096]);
    assert!(lines.is_done(), "the HTTP library rejects the line");
    assert_eq!(out, long);
}

/// Escapes request lines in random input, which arrives in parts. The output must not depend on the sizes of the parts.
/// Without the escapes, it must equal the input.
#[test]
fn output_of_random_input_is_complete() {
    const PARTS: [&str; 18] = [
        "GET /lenient-api/",
        "GET /other/",
        "GET ",
        "/lenient-api/",
        " ",
        "{",
        "ü",
        "#",
        "\r\n",
        "\n",
        "\r",
        " HTTP/1.1\r\n",
        " HTTP/1.0\n",
        "Content-Length: 0\r\n",
        "Content-Length: 3\r\n",
        "Host: h\r\n",
        "Transfer-Encoding",
        ":",
    ];
    let mut random = fastrand::Rng::with_seed(11);
    let mut not_done = 0;
    for _ in 0..50_000 {
        let mut input = String::from(if random.bool() { "GET /lenient-api/" } else { "" });
        for _ in 0..random.usize(1..16) {
            input.push_str(random.choice(PARTS).unwrap());
        }
        let (mut whole, mut lines) = feed_parts(input.as_bytes(), &[usize::MAX]);
        not_done += usize::from(!lines.is_done());
        lines.finish();
        whole.extend_from_slice(lines.output());
        let sizes: Vec<usize> = (0..4).map(|_| random.usize(1..40)).collect();
        let (mut parts, mut lines) = feed_parts(input.as_bytes(), &sizes);
        lines.finish();
        parts.extend_from_slice(lines.output());
        assert_eq!(whole, parts, "{input:?} {sizes:?}");
        let mut unescaped = String::from_utf8(whole).unwrap();
        for (escape, text) in
            [("%20", " "), ("%7B", "{"), ("%23", "#"), ("%C3%BC", "ü"), ("%0D", "\r")]
        {
            unescaped = unescaped.replace(escape, text);
        }
        assert_eq!(unescaped, input);
    }
    assert!(not_done > 5_000, "{not_done}");
}
