//! The options of a benchmark, and the values that it writes.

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
    /// Compare and swap: each client replaces its own key if it is unchanged (only with gRPC)
    Cas,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Protocol {
    /// The native API, over HTTP/1.1
    Http,
    /// etcd's API, so the server can also be etcd
    Grpc,
}

// This is no doc comment, because clap would print a doc comment instead of the help of `remex bench`.
#[derive(Clone, Debug, Args)]
pub(crate) struct Plan {
    /// Requests to send
    pub(crate) operation: Operation,
    /// API to use
    #[arg(long, value_name = "NAME", default_value = "http")]
    pub(crate) protocol: Protocol,
    /// With gRPC: number of connections that the clients share [default: 2 for each endpoint]
    #[arg(long, value_name = "N", value_parser = RangedU64ValueParser::<usize>::new().range(1..=100_000))]
    pub(crate) connections: Option<usize>,
    /// Number of clients, each with one request at a time
    #[arg(long, value_name = "N", default_value_t = 16,
        value_parser = RangedU64ValueParser::<usize>::new().range(1..=100_000))]
    pub(crate) clients: usize,
    /// Number of further clients that each watch all keys of the benchmark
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
            Operation::Put | Operation::Cas => false,
            Operation::Get => true,
            Operation::Mixed => random.f64() < self.read_ratio,
        }
    }

    pub(crate) fn key(&self, number: u64) -> String {
        format!("{}{number:08}", self.prefix)
    }
}

/// The source of random values. Equal values would favor a store that compresses its data.
#[derive(Debug)]
pub(crate) struct Values {
    /// Upper case, so that no value is JSON.
    letters: String,
    value_bytes: usize,
}

impl Values {
    const COUNT: usize = 256 * 1024;

    pub(crate) fn new(value_bytes: usize) -> Self {
        let letters = std::iter::repeat_with(fastrand::uppercase)
            .take(Self::COUNT.saturating_add(value_bytes));
        Self { letters: letters.collect(), value_bytes }
    }

    pub(crate) fn draw(&self) -> &str {
        &self.letters[fastrand::usize(..Self::COUNT)..][..self.value_bytes]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_has_the_requested_length() {
        for length in [0, 1, 300] {
            assert_eq!(Values::new(length).draw().len(), length);
        }
    }
}
