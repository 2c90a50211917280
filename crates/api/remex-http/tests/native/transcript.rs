//! Sends the requests in `scripts/native/*.txt` to a server, and compares the complete responses.
//!
//! ```text
//! # a comment
//! ! a directive for the fake store
//! > PUT /v1/kv/a
//! > Content-Type: application/json
//! >
//! > {"a":1}
//! < HTTP/1.1 201 Created
//! < content-type: application/json
//! <
//! < {"key":"a",…}
//! ```
//!
//! Blank lines separate the requests. Each script uses a new server and one connection.
//! - Requests get the headers `Host` and `Content-Length`.
//! - Responses are shown without `date` and [`USUAL_HEADERS`]. A request id of the server is shown as `MADE`.
//! - Unprintable bytes are written as `\xNN`.
//!
//! `cargo golden -p remex-http` rewrites the responses. Review the diff.
//!
//! Directives:
//! - `fail CODE [unknown] [after MS] [revision N]`: the next call of `Service` fails.
//! - `fail-admin …`: the next membership change, transfer or snapshot fails.
//! - `role NAME`: role of this node.
//! - `compact N`: removes the revisions before N.
//! - `leader ID|none`: the leader.
//! - `check good|bad DETAIL`: result of the health check.
//! - `bytes KEY VALUE`: writes a key without the native API.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use remex_model::{Command, Error, ErrorCode, Key, NodeId, NodeRole, Revision, Value};
use remex_testkit::fake::Fake;

use crate::client::Response;
use crate::codes;
use crate::server::Server;

/// Every response must have these headers. A script shows them only if they have another value.
const USUAL_HEADERS: [(&str, &str); 2] =
    [("x-content-type-options", "nosniff"), ("cache-control", "no-cache")];

#[tokio::test]
async fn responses_match_scripts() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/native");
    let mut paths: Vec<PathBuf> = std::fs::read_dir(&folder)
        .expect("the folder exists")
        .map(|entry| entry.expect("the folder can be read").path())
        .collect();
    paths.sort();
    assert!(paths.len() >= 8, "some scripts are missing: {paths:?}");
    let mut failures = String::new();
    for path in paths {
        let expected = std::fs::read_to_string(&path).expect("a script is text");
        let found = play(&expected).await;
        if std::env::var_os("REMEX_GOLDEN").is_some() {
            std::fs::write(&path, found).expect("the script can be written");
        } else if found != expected {
            failures.push_str(&difference(&path, &expected, &found));
        }
    }
    assert!(failures.is_empty(), "{failures}\nto accept the responses: cargo golden -p remex-http");
}

/// Sends the requests of a test script to a server. Returns the script with the received responses.
async fn play(script: &str) -> String {
    let server = Server::start().await;
    let mut client = server.connect().await;
    let mut out = String::new();
    let mut request: Vec<&str> = Vec::new();
    for line in script.lines().chain([""]) {
        if let Some(line) = line.strip_prefix('>') {
            request.push(line.strip_prefix(' ').unwrap_or(line));
        } else if !request.is_empty() {
            for line in &request {
                writeln!(out, "{}", format!("> {line}").trim_end()).expect("writing to memory");
            }
            let (head, body) = split(&request);
            let has_id = head.to_ascii_lowercase().contains("\nrequest-id:");
            let response = client.request(&head, &body).await;
            if response.header("connection") == Some("close") {
                client = server.connect().await;
            }
            render(response, has_id, &mut out);
            request.clear();
        }
        if let Some(directive) = line.strip_prefix("! ") {
            direct(&server.fake, directive);
        }
        if !line.starts_with(['>', '<']) {
            out.push_str(line);
            out.push('\n');
        }
    }
    // Removes the blank line at the end of the test script.
    out.truncate(out.trim_end().len());
    out.push('\n');
    out
}

fn split(request: &[&str]) -> (String, Vec<u8>) {
    let blank = request.iter().position(|line| line.is_empty()).unwrap_or(request.len());
    let (head, body) = request.split_at(blank);
    let head: Vec<String> = head.iter().map(|line| (*line).to_owned()).collect();
    // The request lines in test scripts omit the HTTP version.
    let head = head.join("\n").replacen('\n', " HTTP/1.1\n", 1);
    let head = if head.contains(" HTTP/1.1") { head } else { format!("{head} HTTP/1.1") };
    (head, unescape(&body.get(1..).unwrap_or_default().join("\n")))
}

fn unescape(text: &str) -> Vec<u8> {
    let mut parts = text.split("\\x");
    let mut out = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at(2);
        out.push(
            u8::from_str_radix(digits, 16).expect("there are two hexadecimal digits after \\x"),
        );
        out.extend_from_slice(rest.as_bytes());
    }
    out
}

fn escape(bytes: &[u8]) -> String {
    let mut out = String::new();
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if character.is_control() && character != '\n' {
                write!(out, "\\x{:02x}", u32::from(character)).expect("writing to memory");
            } else {
                out.push(character);
            }
        }
        for byte in chunk.invalid() {
            write!(out, "\\x{byte:02x}").expect("writing to memory");
        }
    }
    out
}

fn render(response: Response, has_id: bool, out: &mut String) {
    let created_id = response.header("request-id").filter(|_| !has_id).map(str::to_owned);
    let mut text = response.status_line.clone();
    assert!(USUAL_HEADERS.iter().all(|(name, _)| response.header(name).is_some()), "{response:?}");
    let is_shown = |(name, value): &&(String, String)| {
        name != "date" && !USUAL_HEADERS.contains(&(name.as_str(), value.as_str()))
    };
    for (name, value) in response.headers.iter().filter(is_shown) {
        write!(text, "\n{name}: {value}").expect("writing to memory");
    }
    if !response.body.is_empty() {
        write!(text, "\n\n{}", escape(&response.body)).expect("writing to memory");
    }
    if let Some(id) = created_id {
        text = text.replace(&id, "MADE");
    }
    for line in text.trim_end_matches('\n').split('\n') {
        writeln!(out, "{}", format!("< {line}").trim_end()).expect("writing to memory");
    }
}

fn direct(fake: &Fake, directive: &str) {
    let words: Vec<&str> = directive.split(' ').collect();
    match words[..] {
        ["fail", code, ref rest @ ..] => fake.fail(failure(code, rest)),
        ["fail-admin", code, ref rest @ ..] => {
            fake.state().cluster.failure = Some(failure(code, rest));
        }
        ["role", name] => fake.state().cluster.role = role(name),
        ["compact", revision] => fake.state().store.compact(Revision(number(revision))),
        ["leader", "none"] => fake.state().cluster.leader = None,
        ["leader", id] => fake.state().cluster.leader = Some(NodeId(number(id))),
        ["check", state, ref detail @ ..] => {
            let check = &mut fake.state().cluster.check;
            (check.ok, check.detail) = (state == "good", detail.join(" "));
        }
        ["bytes", key, value] => {
            let (key, value) = (Key::new(unescape(key)), Value::raw(unescape(value)));
            fake.apply(Command::put(key, value));
        }
        _ => panic!("unknown directive: {directive}"),
    }
}

fn failure(code: &str, mut rest: &[&str]) -> Error {
    let code = codes::ALL.into_iter().find(|known| known.as_str() == code);
    let code: ErrorCode = code.expect("a directive names an error code");
    let mut error = Error::new(code, "test error").hint("run: remex status");
    loop {
        rest = match *rest {
            [] => return error,
            ["unknown", ref rest @ ..] => {
                error = error.effect_unknown();
                rest
            }
            ["after", pause_ms, ref rest @ ..] => {
                error = error.retry_after(number(pause_ms));
                rest
            }
            ["revision", revision, ref rest @ ..] => {
                error = error.at_revision(Revision(number(revision)));
                rest
            }
            _ => panic!("unknown words in a directive: {rest:?}"),
        };
    }
}

fn role(name: &str) -> NodeRole {
    let roles = [
        NodeRole::Waiting,
        NodeRole::Follower,
        NodeRole::Learner,
        NodeRole::Repairing,
        NodeRole::Removed,
    ];
    let role = roles.into_iter().find(|role| role.as_str() == name);
    role.expect("a directive names a role")
}

fn number(text: &str) -> u64 {
    text.parse().expect("a directive has a number here")
}

fn difference(path: &Path, expected: &str, found: &str) -> String {
    let mut out = format!("{}:\n", path.display());
    let (mut left, mut right) = (expected.lines(), found.lines());
    let mut line_number = 0;
    loop {
        line_number += 1;
        match (left.next(), right.next()) {
            (None, None) => return out,
            (left, right) if left == right => {}
            (left, right) => {
                let (left, right) = (left.unwrap_or(""), right.unwrap_or(""));
                writeln!(out, "line {line_number}\n  expected {left}\n  found    {right}")
                    .expect("writing to memory");
            }
        }
    }
}
