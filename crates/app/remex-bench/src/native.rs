//! The requests of a benchmark in the native API.

use std::fmt::Write;
use std::ops::Range;

use remex_client::Endpoint;
use serde::Deserialize;
use serde_json::Value;

use super::connection::{Connection, Head, common_headers};
use super::failed::{Failed, check_response};
use super::plan::{Plan, Swap, Values};

/// The most keys that a page of a listing can have.
const PAGE_KEYS_MAX: u64 = 10_000;
/// A page ends after 4 MiB. This limit leaves space for the keys.
const PAGE_VALUE_BYTES_MAX: u64 = 3 << 20;

/// Appends formatted text to a string.
macro_rules! append {
    ($($argument:tt)*) => { write!($($argument)*).expect("a string accepts text") };
}

/// The response to a batch or a transaction.
#[derive(Debug, Deserialize)]
struct Written {
    revision: u64,
    #[serde(default)]
    succeeded: bool,
}

/// One client of a benchmark, with its own connection.
#[derive(Debug)]
pub(super) struct NativeClient<'a> {
    plan: &'a Plan,
    /// Selects the endpoint.
    position: usize,
    endpoint: &'a Endpoint,
    connection: Option<Connection>,
    /// The end of the request line, and the headers that all requests have.
    headers: String,
    /// Keys and values have no characters that need an escape in a URL or in JSON.
    request: String,
    body: String,
}

impl<'a> NativeClient<'a> {
    pub(super) fn new(plan: &'a Plan, position: usize) -> Self {
        let endpoint = plan.endpoint(position);
        Self {
            plan,
            position,
            endpoint,
            connection: None,
            headers: format!(" HTTP/1.1\r\n{}", common_headers(endpoint)),
            request: String::new(),
            body: String::new(),
        }
    }

    /// Also closes the connection, because a late response could be taken for that of the next request.
    pub(super) fn use_next_node(&mut self) {
        *self = Self::new(self.plan, self.position + 1);
    }

    pub(super) async fn get(&mut self, key: u64) -> Result<bool, Failed> {
        self.write_key_request(key, None);
        self.exchange(false, |head, _| Some(head.status != 404)).await
    }

    pub(super) async fn put(&mut self, key: u64, value: &str) -> Result<(), Failed> {
        self.write_key_request(key, Some(value));
        self.exchange(false, |_, _| Some(())).await
    }

    pub(super) async fn put_all(
        &mut self,
        keys: Range<u64>,
        values: &Values,
    ) -> Result<u64, Failed> {
        self.body.clear();
        for key in keys {
            let (prefix, value) = (&self.plan.prefix, values.draw());
            append!(self.body, r#"{{"put":{{"key":"{prefix}{key:08}","text":"{value}"}}}}"#);
            self.body.push('\n');
        }
        self.write_post("/v1/batch");
        let read = |_, body: &[u8]| serde_json::from_slice::<Written>(body).ok();
        Ok(self.exchange(true, read).await?.revision)
    }

    /// Requests one page if the keys fit into it, and otherwise a stream.
    pub(super) async fn list(&mut self, keys: Range<u64>) -> Result<usize, Failed> {
        let Plan { prefix, list_keys, stale, .. } = self.plan;
        let (first, last) = (keys.start, keys.end - 1);
        let is_page =
            *list_keys <= PAGE_KEYS_MAX && self.plan.listing_bytes() <= PAGE_VALUE_BYTES_MAX;
        self.request.clear();
        append!(self.request, "GET /v1/kv?start={prefix}{first:08}&end={prefix}{last:08}%00");
        if *stale {
            self.request.push_str("&consistency=stale");
        }
        if is_page {
            append!(self.request, "&limit={list_keys}{}\r\n", self.headers);
        } else {
            append!(self.request, "{}accept: application/x-ndjson\r\n\r\n", self.headers);
        }
        self.exchange(false, |head, _| Some(head.body_bytes)).await
    }

    pub(super) async fn swap(
        &mut self,
        key: u64,
        revision: u64,
        value: &str,
    ) -> Result<Swap, Failed> {
        let key = self.plan.key(key);
        self.body.clear();
        append!(self.body, r#"{{"if":[{{"key":"{key}","revision":{revision}}}],"#);
        append!(self.body, r#""then":[{{"put":{{"key":"{key}","text":"{value}"}}}}],"#);
        append!(self.body, r#""else":[{{"get":{{"key":"{key}"}}}}]}}"#);
        self.write_post("/v1/txn");
        let read = |_, body: &[u8]| {
            let Written { mut revision, succeeded } = serde_json::from_slice(body).ok()?;
            if !succeeded {
                let response: Value = serde_json::from_slice(body).ok()?;
                let item = &response["results"][0]["get"]["items"][0];
                revision = item["revision"].as_u64().unwrap_or(0);
            }
            Some(Swap { succeeded, revision })
        };
        self.exchange(true, read).await
    }

    /// Sends the request, and connects first if necessary. `read` gets the response unless it is an error.
    async fn exchange<T>(
        &mut self,
        keep_body: bool,
        read: impl FnOnce(Head, &[u8]) -> Option<T>,
    ) -> Result<T, Failed> {
        let endpoint = self.endpoint;
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            // Without the box, the future of every request would have the size of a TLS handshake.
            None => Box::pin(Connection::open(endpoint)).await.map_err(|error| {
                let detail = format!("cannot reach {endpoint}: {error}");
                Failed::without_response("unreachable", detail)
            })?,
        };
        let head =
            connection.exchange(self.request.as_bytes(), keep_body).await.map_err(|error| {
                let detail = format!("the connection to {endpoint} was lost: {error}");
                Failed::without_response("connection_lost", detail)
            })?;
        let result = check_response(head, connection.body()).and_then(|()| {
            read(head, connection.body()).ok_or_else(|| {
                Failed::rejected("bad_response", format!("{endpoint} is not a node of Remex"))
            })
        });
        if !head.closes {
            self.connection = Some(connection);
        }
        result
    }

    /// Without a value, the request is a read.
    fn write_key_request(&mut self, key: u64, value: Option<&str>) {
        let (prefix, headers) = (&self.plan.prefix, &self.headers);
        self.request.clear();
        if let Some(value) = value {
            append!(self.request, "PUT /v1/kv/{prefix}{key:08}{headers}");
            append!(self.request, "content-length: {}\r\n\r\n{value}", value.len());
        } else {
            let query = if self.plan.stale { "?consistency=stale" } else { "" };
            append!(self.request, "GET /v1/kv/{prefix}{key:08}{query}{headers}\r\n");
        }
    }

    fn write_post(&mut self, path: &str) {
        self.request.clear();
        append!(self.request, "POST {path}{}", self.headers);
        append!(self.request, "content-length: {}\r\n\r\n{}", self.body.len(), self.body);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::plan::{Operation, Protocol};
    use super::*;

    #[test]
    fn request_is_valid_http() {
        let plan = Plan {
            operation: Operation::Mixed,
            protocol: Protocol::Http,
            connections: None,
            endpoints: Endpoint::parse_list("h:1").unwrap(),
            clients: 1,
            watchers: 0,
            rate: None,
            duration: Duration::from_secs(1),
            warmup: Duration::ZERO,
            keys: 10,
            value_bytes: 5,
            prefix: "bench/".to_owned(),
            read_ratio: 0.5,
            list_keys: 1,
            fill: false,
            fill_batch: None,
            stale: true,
            timeout: Duration::from_secs(1),
        };
        let mut client = NativeClient::new(&plan, 0);
        client.write_key_request(7, None);
        assert_eq!(
            client.request,
            "GET /v1/kv/bench/00000007?consistency=stale HTTP/1.1\r\nhost: h:1\r\n\r\n"
        );
        client.write_key_request(123_456_789, Some("VALUE"));
        assert_eq!(
            client.request,
            "PUT /v1/kv/bench/123456789 HTTP/1.1\r\nhost: h:1\r\ncontent-length: 5\r\n\r\nVALUE"
        );
    }
}
