//! A request to the HTTP API.

use bytes::Bytes;
use http::Method;

use crate::names::with_name_in_query;
use crate::{Error, Outcome};

/// A request to the HTTP API. [`Client::send`](crate::Client::send) sends it.
#[derive(Clone, PartialEq, Eq)]
pub struct Call {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) headers: Vec<(&'static str, String)>,
    pub(crate) body: Bytes,
    kind: Kind,
    has_secret: bool,
}

impl std::fmt::Debug for Call {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_tuple("Call").field(&self.curl("")).finish()
    }
}

/// The effect of a call that arrives several times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Read,
    /// A write that takes effect again each time that it arrives.
    Write,
    /// A write of keys without an idempotency key. The client adds an idempotency key when it sends the call.
    DataWrite,
    /// A write that takes effect only once.
    Idempotent,
}

impl Call {
    /// Creates a `GET` request. `path` must be percent-encoded.
    pub fn read(path: impl Into<String>) -> Self {
        Self {
            method: Method::GET,
            path: path.into(),
            headers: Vec::new(),
            body: Bytes::new(),
            kind: Kind::Read,
            has_secret: false,
        }
    }

    /// Creates a request that changes something. `path` must be percent-encoded. The client retries the
    /// request only if it was certainly not applied, or if it has a [`Call::idempotency_key`].
    pub fn write(method: Method, path: impl Into<String>) -> Self {
        Self { method, kind: Kind::Write, ..Self::read(path) }
    }

    /// Creates a write of keys. The server applies it once for each idempotency key. Without `key`, the client
    /// creates a new idempotency key each time it sends the call.
    pub(crate) fn data_write(method: Method, path: impl Into<String>, key: Option<&str>) -> Self {
        let call = Self { method, kind: Kind::DataWrite, ..Self::read(path) };
        match key {
            Some(key) => call.idempotency_key(key),
            None => call,
        }
    }

    /// Marks a request that has the same effect if it arrives several times.
    pub(crate) fn idempotent(mut self) -> Self {
        self.kind = Kind::Idempotent;
        self
    }

    /// Marks a request that changes nothing, although its method is not `GET`.
    pub(crate) fn without_effect(mut self) -> Self {
        self.kind = Kind::Read;
        self
    }

    /// Asks the node only to check the request. A path or a release without dry runs refuses the call with the code
    /// `unknown_parameter`, so it never changes anything.
    pub fn dry_run(self) -> Self {
        self.query("dry_run", "true").without_effect()
    }

    /// Returns whether the client must add an idempotency key before it can retry the call.
    pub(crate) fn needs_key(&self) -> bool {
        self.kind == Kind::DataWrite
    }

    /// Returns whether a cluster with users checks the credentials of the call.
    pub(crate) fn needs_credentials(&self) -> bool {
        self.path.starts_with("/v1/") && !["/v1/node", "/v1/auth/login"].contains(&&*self.path)
    }

    /// Returns the path `/v1/kv/{key}`.
    ///
    /// # Errors
    /// Returns an error if the key is empty.
    pub(crate) fn key_path(key: &str) -> Result<String, Error> {
        if key.is_empty() {
            return Err(Error::bad_request("the key is empty")
                .hint("use a key with at least one character"));
        }
        let mut path = String::from("/v1/kv/");
        encode_key(key, &mut path);
        Ok(path)
    }

    /// Percent-encodes a text for a path or a query.
    pub(crate) fn text(text: &str) -> String {
        let mut encoded = String::new();
        encode(text.as_bytes(), &mut encoded);
        encoded
    }

    /// Returns a query parameter with any bytes as its value.
    pub(crate) fn parameter(name: &str, value: &[u8]) -> String {
        let mut parameter = format!("{name}=");
        encode(value, &mut parameter);
        parameter
    }

    /// Adds a query parameter. With an empty value, the query has only the name.
    pub fn query(mut self, name: &str, value: &str) -> Self {
        self.path.push(if self.path.contains('?') { '&' } else { '?' });
        self.path.push_str(name);
        if !value.is_empty() {
            self.path.push('=');
            encode(value.as_bytes(), &mut self.path);
        }
        self
    }

    /// Creates a read of one page. `selection` is the encoded parameter that names the keys. A cursor contains them too, so
    /// a long cursor replaces the parameter, because both together may not fit into a URL.
    pub(crate) fn read_page(path: &str, selection: &str, cursor: Option<&str>) -> Self {
        const SHORT_CURSOR_BYTES_MAX: usize = 1024;
        match cursor.is_some_and(|cursor| cursor.len() > SHORT_CURSOR_BYTES_MAX) {
            true => Self::read(path.to_owned()),
            false => Self::read(format!("{path}?{selection}")),
        }
    }

    /// Adds a query parameter if it has a value.
    pub(crate) fn query_option(self, name: &str, value: Option<impl ToString>) -> Self {
        match value {
            Some(value) => self.query(name, &value.to_string()),
            None => self,
        }
    }

    /// Adds a header.
    pub fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    /// Adds a header if it has a value.
    pub(crate) fn header_option(
        mut self,
        name: &'static str,
        value: Option<impl Into<String>>,
    ) -> Self {
        self.headers.extend(value.map(|value| (name, value.into())));
        self
    }

    /// Adds the condition that the last write of the key has this revision.
    pub(crate) fn if_revision(self, revision: Option<u64>) -> Self {
        self.header_option("if-match", revision.map(|revision| format!("\"{revision}\"")))
    }

    /// Sets the body.
    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// Sets a body with a password. [`Call::curl`] and `Debug` omit this body.
    pub fn secret_body(self, body: impl Into<Bytes>) -> Self {
        Self { has_secret: true, ..self.body(body) }
    }

    /// Adds an idempotency key, a random text for this one write. The server applies the write once, even if
    /// it arrives several times. So the client can retry it after every failure.
    pub fn idempotency_key(self, key: &str) -> Self {
        self.idempotent().header("idempotency-key", key)
    }

    /// Returns a `curl` command that sends the same request.
    pub fn curl(&self, endpoint: &str) -> String {
        let mut command = String::from("curl");
        let mut add = |option: &str, value: &str| {
            command.push_str(option);
            command.push_str(&shell_quoted(value));
        };
        if self.method != Method::GET {
            add(" -X ", self.method.as_str());
        }
        for (name, value) in &self.headers {
            add(" -H ", &format!("{name}: {value}"));
        }
        if !self.body.is_empty() || self.method == Method::PUT || self.method == Method::POST {
            match std::str::from_utf8(&self.body) {
                _ if self.has_secret => add(" --data-binary ", "@FILE_WITH_PASSWORD"),
                // In `curl --data`, a leading `@` would name a file, so the command uses `--data-raw`.
                Ok(text) => add(" --data-raw ", text),
                Err(_) => add(" --data-binary ", "@VALUE"),
            }
        }
        let moved = with_name_in_query(&self.path);
        add(" ", &format!("{endpoint}{}", moved.as_ref().unwrap_or(&self.path)));
        command
    }

    /// Changes the path of the request. `path` must be percent-encoded.
    pub fn at(mut self, path: impl Into<String>) -> Self {
        self.path = path.into();
        self
    }

    /// Returns the outcome of the request if it was sent, but no response arrived.
    pub fn outcome_after_sending(&self) -> Outcome {
        if self.kind == Kind::Read { Outcome::NotApplied } else { Outcome::Unknown }
    }

    /// Returns whether a retry is safe after an attempt with this outcome.
    pub fn may_repeat(&self, outcome: Outcome) -> bool {
        match self.kind {
            Kind::Read | Kind::Idempotent => true,
            Kind::Write | Kind::DataWrite => outcome == Outcome::NotApplied,
        }
    }
}

/// Percent-encodes a key for the path. Slashes stay, except at the start and after another slash, where a
/// proxy could remove them. For the same reason the segments `.` and `..` are encoded.
fn encode_key(key: &str, out: &mut String) {
    for (position, segment) in key.split('/').enumerate() {
        if position > 0 {
            let is_safe = !out.ends_with('/') && !out.ends_with("%2F");
            out.push_str(if is_safe { "/" } else { "%2F" });
        }
        match segment {
            "." => out.push_str("%2E"),
            ".." => out.push_str("%2E%2E"),
            _ => encode(segment.as_bytes(), out),
        }
    }
}

/// Percent-encodes all bytes except the unreserved characters of RFC 3986 §2.3.
fn encode(bytes: &[u8], out: &mut String) {
    for &byte in bytes {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            out.push(char::from(byte));
        } else {
            out.push_str(&format!("%{byte:02X}"));
        }
    }
}

/// Quotes a text as one word for a POSIX shell, if necessary.
pub fn shell_quoted(text: &str) -> String {
    remex_input::shell::quoted(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_path_encodes_what_a_proxy_could_normalize() {
        for (key, want) in [
            ("app/config", "/v1/kv/app/config"),
            ("/app", "/v1/kv/%2Fapp"),
            ("a//b", "/v1/kv/a/%2Fb"),
            ("a///b", "/v1/kv/a/%2F%2Fb"),
            ("a/", "/v1/kv/a/"),
            ("a/../b/.", "/v1/kv/a/%2E%2E/b/%2E"),
            ("...", "/v1/kv/..."),
            ("50% ü?#", "/v1/kv/50%25%20%C3%BC%3F%23"),
        ] {
            assert_eq!(Call::key_path(key).unwrap(), want, "{key}");
        }
        assert_eq!(Call::key_path("").unwrap_err().outcome, Outcome::NotApplied);
    }

    #[test]
    fn query_appends_encoded_parameters() {
        let call = Call::read("/v1/kv").query("prefix", "a b/&").query("keys", "");
        assert_eq!(call.path, "/v1/kv?prefix=a%20b%2F%26&keys");
    }

    #[test]
    fn curl_returns_quoted_command() {
        let call = Call::write(Method::PUT, "/v1/kv/a").header("if-none-match", "*").body("it's");
        assert_eq!(
            call.curl("http://h:1"),
            r"curl -X PUT -H 'if-none-match: *' --data-raw 'it'\''s' http://h:1/v1/kv/a"
        );
        assert_eq!(
            Call::read("/v1/kv?prefix=a").curl("http://h:1"),
            "curl 'http://h:1/v1/kv?prefix=a'"
        );
    }

    #[test]
    fn only_data_writes_without_a_key_need_one() {
        let write = Call::data_write(Method::PUT, "/v1/kv/a", None);
        assert!(write.needs_key() && !write.may_repeat(Outcome::Unknown));
        assert!(!write.idempotency_key("k").needs_key());
        assert!(!Call::read("/").needs_key());
        assert!(!Call::write(Method::POST, "/x").needs_key());
    }

    #[test]
    fn write_with_unknown_outcome_may_be_repeated_only_with_idempotency_key() {
        let write = Call::write(Method::PUT, "/v1/kv/a");
        assert!(write.may_repeat(Outcome::NotApplied) && !write.may_repeat(Outcome::Unknown));
        assert!(write.clone().idempotency_key("k").may_repeat(Outcome::Unknown));
        assert!(Call::read("/").may_repeat(Outcome::Unknown));
        assert_eq!(Call::read("/").outcome_after_sending(), Outcome::NotApplied);
    }
}
