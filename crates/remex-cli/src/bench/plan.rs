//! The options of a benchmark, and its HTTP requests.

use std::io::Write;
use std::time::Duration;

use clap::builder::RangedU64ValueParser;
use clap::{Args, ValueEnum};
use remex_client::Endpoint;
use remex_model::units;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Operation {
    /// Write random keys
    Put,
    /// Read random keys
    Get,
    /// Both; see --read-ratio
    Mixed,
}

// This is no doc comment, because clap would print a doc comment instead of the help of `remex bench`.
#[derive(Clone, Debug, Args)]
pub(crate) struct Plan {
    /// Requests to send
    pub(crate) operation: Operation,
    /// Number of connections, each with one request at a time
    #[arg(long, value_name = "N", default_value_t = 16,
        value_parser = RangedU64ValueParser::<usize>::new().range(1..=100_000))]
    pub(crate) clients: usize,
    /// Number of further connections that each watch all keys of the benchmark
    #[arg(long, value_name = "N", default_value_t = 0,
        value_parser = RangedU64ValueParser::<usize>::new().range(0..=100_000))]
    pub(crate) watchers: usize,
    /// Send R requests per second (open loop)
    #[arg(long, value_name = "R", value_parser = rate)]
    pub(crate) rate: Option<f64>,
    /// Duration of the measurement
    #[arg(long, value_name = "TIME", default_value = "10s",
        value_parser = units::positive_duration)]
    pub(crate) duration: Duration,
    /// Time to send requests before the measurement
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = units::duration)]
    pub(crate) warmup: Duration,
    /// Number of different keys
    #[arg(long, value_name = "N", default_value_t = 100_000,
        value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) keys: u64,
    /// Length of the values
    #[arg(long, value_name = "SIZE", default_value = "256", value_parser = units::size)]
    pub(crate) value_bytes: usize,
    /// Prefix of all keys
    #[arg(long, value_name = "P", default_value = "bench/", value_parser = prefix)]
    pub(crate) prefix: String,
    /// With mixed: share of reads, from 0 to 1
    #[arg(long, value_name = "SHARE", default_value_t = 0.9, value_parser = share)]
    pub(crate) read_ratio: f64,
    /// URLs of the nodes. The clients are distributed evenly over the nodes.
    #[arg(skip)]
    pub(crate) endpoints: Vec<Endpoint>,
    #[arg(skip)]
    pub(crate) stale: bool,
    /// Time limit of one request.
    #[arg(skip)]
    pub(crate) timeout: Duration,
}

fn rate(text: &str) -> Result<f64, String> {
    let rate = text.parse().ok().filter(|rate| *rate > 0.0 && *rate <= 1e7);
    rate.ok_or_else(|| "the rate must be a number above 0".to_owned())
}

fn share(text: &str) -> Result<f64, String> {
    let share = text.parse().ok().filter(|share| (0.0..=1.0).contains(share));
    share.ok_or_else(|| "the share must be a number from 0 to 1".to_owned())
}

/// Parses a prefix that needs no encoding in a URL.
fn prefix(text: &str) -> Result<String, String> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~/".contains(&byte);
    if !text.bytes().all(is_plain) || text.starts_with('/') || text.contains("//") {
        return Err(
            "a key prefix can only contain letters, digits, - _ . ~ and single slashes, and cannot \
             start with a slash"
                .to_owned(),
        );
    }
    Ok(text.to_owned())
}

impl Plan {
    /// Decides at random whether the next request is a read.
    pub(crate) fn draw_read(&self, random: &mut fastrand::Rng) -> bool {
        match self.operation {
            Operation::Put => false,
            Operation::Get => true,
            Operation::Mixed => random.f64() < self.read_ratio,
        }
    }

    pub(crate) fn key(&self, number: u64) -> String {
        format!("{}{number:08}", self.prefix)
    }

    /// Returns a random value. It starts with `x`, so that it is never JSON.
    pub(crate) fn value(&self, random: &mut fastrand::Rng) -> String {
        let letters = std::iter::repeat_with(|| random.lowercase());
        std::iter::once('x').chain(letters).take(self.value_bytes).collect()
    }
}

/// Creates the HTTP requests that one client of the benchmark sends.
#[derive(Debug)]
pub(crate) struct RequestWriter {
    /// The text of a write request after the key.
    put_end: String,
    get_end: String,
    buffer: Vec<u8>,
}

impl RequestWriter {
    pub(crate) fn new(plan: &Plan, endpoint: &Endpoint, random: &mut fastrand::Rng) -> Self {
        let headers = super::connection::common_headers(endpoint);
        let value = plan.value(random);
        let query = if plan.stale { "?consistency=stale" } else { "" };
        Self {
            put_end: format!(
                " HTTP/1.1\r\n{headers}content-length: {}\r\n\r\n{value}",
                value.len()
            ),
            get_end: format!("{query} HTTP/1.1\r\n{headers}\r\n"),
            buffer: Vec::new(),
        }
    }

    pub(crate) fn request(&mut self, plan: &Plan, is_read: bool, number: u64) -> &[u8] {
        let (method, end) = if is_read { ("GET", &self.get_end) } else { ("PUT", &self.put_end) };
        self.buffer.clear();
        write!(self.buffer, "{method} /v1/kv/{}{number:08}{end}", plan.prefix)
            .expect("writing to a vector succeeds");
        &self.buffer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan() -> Plan {
        Plan {
            operation: Operation::Mixed,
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
        }
    }

    #[test]
    fn request_is_valid_http() {
        let (plan, mut random) = (plan(), fastrand::Rng::with_seed(1));
        let mut writer = RequestWriter::new(&plan, &plan.endpoints[0], &mut random);
        assert_eq!(
            String::from_utf8_lossy(writer.request(&plan, true, 7)),
            "GET /v1/kv/bench/00000007?consistency=stale HTTP/1.1\r\nhost: h:1\r\n\r\n"
        );
        let put = String::from_utf8_lossy(writer.request(&plan, false, 123_456_789)).into_owned();
        let head = "PUT /v1/kv/bench/123456789 HTTP/1.1\r\nhost: h:1\r\ncontent-length: 5\r\n\r\nx";
        assert!(put.starts_with(head), "{put}");
        assert_eq!(put.len(), head.len() + 4);
    }

    #[test]
    fn value_has_the_requested_length() {
        let mut plan = plan();
        for length in [0, 1, 300] {
            plan.value_bytes = length;
            assert_eq!(plan.value(&mut fastrand::Rng::with_seed(1)).len(), length);
        }
    }
}
