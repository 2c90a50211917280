//! The requests of a benchmark in the native API.

use std::io::Write;

use remex_client::Endpoint;

use super::connection::{Connection, common_headers};
use super::failed::{Failed, check_response};
use super::plan::Plan;

/// One client of a benchmark, with its own connection.
#[derive(Debug)]
pub(super) struct NativeClient<'a> {
    plan: &'a Plan,
    /// Selects the endpoint.
    position: usize,
    endpoint: &'a Endpoint,
    connection: Option<Connection>,
    /// The head of a write request after the key.
    put_end: String,
    get_end: String,
    buffer: Vec<u8>,
}

impl<'a> NativeClient<'a> {
    pub(super) fn new(plan: &'a Plan, position: usize) -> Self {
        let endpoint = &plan.endpoints[position % plan.endpoints.len()];
        let headers = common_headers(endpoint);
        let query = if plan.stale { "?consistency=stale" } else { "" };
        Self {
            plan,
            position,
            endpoint,
            connection: None,
            put_end: format!(" HTTP/1.1\r\n{headers}content-length: {}\r\n\r\n", plan.value_bytes),
            get_end: format!("{query} HTTP/1.1\r\n{headers}\r\n"),
            buffer: Vec::new(),
        }
    }

    /// Also closes the connection, because a late response could be taken for that of the next request.
    pub(super) fn use_next_node(&mut self) {
        *self = Self::new(self.plan, self.position + 1);
    }

    /// Sends a request, and connects first if necessary. Returns whether the key exists. Without a value, the request is a read.
    pub(super) async fn request(&mut self, key: u64, value: Option<&str>) -> Result<bool, Failed> {
        self.write_request(key, value);
        let endpoint = self.endpoint;
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::open(endpoint).await.map_err(|error| {
                let detail = format!("cannot reach {endpoint}: {error}");
                Failed::without_response("unreachable", detail)
            })?,
        };
        let (head, body) = connection.exchange(&self.buffer).await.map_err(|error| {
            let detail = format!("the connection to {endpoint} was lost: {error}");
            Failed::without_response("connection_lost", detail)
        })?;
        let result = check_response(head, body);
        if !head.closes {
            self.connection = Some(connection);
        }
        result
    }

    fn write_request(&mut self, key: u64, value: Option<&str>) {
        let (method, end) =
            if value.is_some() { ("PUT", &self.put_end) } else { ("GET", &self.get_end) };
        self.buffer.clear();
        write!(
            self.buffer,
            "{method} /v1/kv/{}{key:08}{end}{}",
            self.plan.prefix,
            value.unwrap_or_default()
        )
        .expect("writing to a vector succeeds");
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
            stale: true,
            timeout: Duration::from_secs(1),
        };
        let mut client = NativeClient::new(&plan, 0);
        client.write_request(7, None);
        assert_eq!(
            client.buffer,
            b"GET /v1/kv/bench/00000007?consistency=stale HTTP/1.1\r\nhost: h:1\r\n\r\n"
        );
        client.write_request(123_456_789, Some("VALUE"));
        assert_eq!(
            client.buffer,
            b"PUT /v1/kv/bench/123456789 HTTP/1.1\r\nhost: h:1\r\ncontent-length: 5\r\n\r\nVALUE"
        );
    }
}
