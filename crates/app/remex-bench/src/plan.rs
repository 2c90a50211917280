//! The options of a benchmark, and the values that it writes.

use std::time::Duration;

use clap::builder::RangedU64ValueParser;
use clap::{Args, ValueEnum};
use remex_client::Endpoint;
use remex_model::units;

/// The folder of Kubernetes' leases, below the prefix of the benchmark.
const LEASE_FOLDER: &str = "registry/leases/kube-node-lease/";

/// The length of the stamp with which the value of a heartbeat begins.
pub(super) const STAMP_BYTES: usize = 32;

/// With heartbeats, the benchmark keeps the revision of each key in memory.
const LEASES_MAX: u64 = 10_000_000;

/// The benchmark keeps a value in memory for each client. No store accepts values of this size.
const VALUE_MIB_MAX: usize = 64;

/// The requests of a benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Operation {
    /// Write random keys
    Put,
    /// Read random keys
    Get,
    /// Both; see --read-ratio
    Mixed,
    /// Compare and swap: each client replaces its own key if it is unchanged
    Cas,
    /// Read --list-keys consecutive keys with their values
    List,
    /// Update every key in turn as Kubernetes updates the leases of its nodes, and watch them
    Heartbeat,
}

/// The API that a benchmark uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Protocol {
    /// The native API, over HTTP/1.1
    Http,
    /// etcd's API, so the server can also be etcd
    Grpc,
}

#[expect(
    missing_docs,
    reason = "clap would print a doc comment instead of the help of `remex bench`"
)]
#[derive(Clone, Debug, Args)]
pub struct Plan {
    /// Requests to send
    pub operation: Operation,
    /// API to use
    #[arg(
        long,
        value_name = "NAME",
        default_value = "http",
        default_value_if("operation", "heartbeat", "grpc")
    )]
    pub protocol: Protocol,
    /// With gRPC: number of connections that the clients share [default: 2 for each endpoint]
    #[arg(long, value_name = "N", value_parser = RangedU64ValueParser::<usize>::new().range(1..=100_000))]
    pub connections: Option<usize>,
    /// Number of clients, each with one request at a time
    #[arg(long, value_name = "N", default_value_t = 16,
        default_value_if("operation", "heartbeat", "512"),
        value_parser = RangedU64ValueParser::<usize>::new().range(1..=100_000))]
    pub clients: usize,
    /// Number of further clients that each watch all keys of the benchmark
    #[arg(long, value_name = "N", default_value_t = 0,
        default_value_if("operation", "heartbeat", "1"),
        value_parser = RangedU64ValueParser::<usize>::new().range(0..=100_000))]
    pub watchers: usize,
    /// Send R requests per second (open loop)
    #[arg(long, value_name = "R", value_parser = rate)]
    pub rate: Option<f64>,
    /// Duration of the measurement
    #[arg(long, value_name = "TIME", default_value = "10s",
        value_parser = units::positive_duration)]
    pub duration: Duration,
    /// Time to send requests before the measurement
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = units::duration)]
    pub warmup: Duration,
    /// Number of different keys
    #[arg(long, value_name = "N", default_value_t = 100_000,
        value_parser = clap::value_parser!(u64).range(1..))]
    pub keys: u64,
    /// Length of the values
    #[arg(long, value_name = "SIZE", default_value = "256",
        default_value_if("operation", "heartbeat", "500"), value_parser = units::size)]
    pub value_bytes: usize,
    /// Prefix of all keys
    #[arg(long, value_name = "P", default_value = "bench/", value_parser = prefix)]
    pub prefix: String,
    /// With mixed: share of reads, from 0 to 1
    #[arg(long, value_name = "SHARE", default_value_t = 0.9, value_parser = share)]
    pub read_ratio: f64,
    /// With list: number of keys in a listing
    #[arg(long, value_name = "N", default_value_t = 100,
        value_parser = clap::value_parser!(u64).range(1..))]
    pub list_keys: u64,
    /// Write every key before the measurement
    #[arg(long)]
    pub fill: bool,
    /// With --fill: number of keys in a request [default: up to 500]
    #[arg(long, value_name = "N", requires = "fill",
        value_parser = RangedU64ValueParser::<usize>::new().range(1..=1024))]
    pub fill_batch: Option<usize>,
    /// URLs of the nodes. The clients are distributed evenly over the nodes.
    #[arg(skip)]
    pub endpoints: Vec<Endpoint>,
    #[arg(skip)]
    pub stale: bool,
    /// Time limit of one request.
    #[arg(skip)]
    pub timeout: Duration,
}

fn rate(text: &str) -> Result<f64, String> {
    let rate = text.parse().ok().filter(|rate| *rate > 0.0 && *rate <= 1e7);
    rate.ok_or_else(|| {
        "the rate must be a number without a unit, above 0 and at most 10000000".to_owned()
    })
}

fn share(text: &str) -> Result<f64, String> {
    let share = text.parse().ok().filter(|share| (0.0..=1.0).contains(share));
    share.ok_or_else(|| "the share must be a number from 0 to 1".to_owned())
}

/// Parses a prefix that needs no encoding in a URL.
fn prefix(text: &str) -> Result<String, String> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~/".contains(&byte);
    if !text.bytes().all(is_plain) || text.contains("//") {
        return Err(
            "a key prefix can only contain letters, digits, - _ . ~ and single slashes".to_owned()
        );
    }
    Ok(text.to_owned())
}

impl Plan {
    /// Applies what follows from the operation. Returns the problem and a hint if the options do not fit together.
    pub fn complete(mut self) -> Result<Self, (String, &'static str)> {
        if self.protocol == Protocol::Http && self.connections.is_some() {
            return Err(("--connections needs gRPC".to_owned(), "add --protocol grpc"));
        }
        if self.value_bytes > VALUE_MIB_MAX << 20 {
            let problem = format!("a value can have at most {VALUE_MIB_MAX} MiB");
            return Err((problem, "lower --value-bytes"));
        }
        self.list_keys = self.list_keys.min(self.keys);
        if self.operation != Operation::Heartbeat {
            return Ok(self);
        }
        if self.value_bytes < STAMP_BYTES {
            let problem = format!("a heartbeat has at least {STAMP_BYTES} bytes");
            return Err((problem, "raise --value-bytes"));
        }
        if self.keys > LEASES_MAX {
            let problem = format!("heartbeats can use at most {LEASES_MAX} keys");
            return Err((problem, "lower --keys"));
        }
        self.fill = true;
        self.prefix.push_str(LEASE_FOLDER);
        // More clients would update the same key at the same time.
        self.clients = self.clients.min(usize::try_from(self.keys).unwrap_or(usize::MAX));
        Ok(self)
    }

    /// Decides at random whether the next request is a read.
    pub(crate) fn draw_read(&self, random: &mut fastrand::Rng) -> bool {
        match self.operation {
            Operation::Put | Operation::Cas | Operation::Heartbeat => false,
            Operation::Get | Operation::List => true,
            Operation::Mixed => random.f64() < self.read_ratio,
        }
    }

    /// Returns the node of the client or connection at this position.
    pub(super) fn endpoint(&self, position: usize) -> &Endpoint {
        &self.endpoints[position % self.endpoints.len()]
    }

    pub(crate) fn key(&self, number: u64) -> String {
        format!("{}{number:08}", self.prefix)
    }

    /// Returns the size of all values of a complete listing.
    pub(super) fn listing_bytes(&self) -> u64 {
        self.list_keys.saturating_mul(self.value_bytes as u64)
    }
}

/// The result of a compare-and-swap.
#[derive(Clone, Copy, Debug)]
pub(super) struct Swap {
    pub(super) succeeded: bool,
    /// The revision that the key has afterwards, or 0 if it does not exist.
    pub(super) revision: u64,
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
        let mut random = fastrand::Rng::new();
        let letters = std::iter::repeat_with(|| random.uppercase())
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
