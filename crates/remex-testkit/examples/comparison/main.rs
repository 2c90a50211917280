//! Measures Remex, and also etcd if it is installed.
//!
//! ```text
//! cargo xtask throughput [--etcd PATH] [--rounds N] [--keys N]
//! cargo xtask failover [--etcd PATH] [--rounds N] [--keys N]
//! ```
//!
//! **Throughput**: Clients write or read random keys on three nodes. The table shows rates, latencies, the longest
//! time without a response, and the processor time and thread switches of a request.
//!
//! **Failover**: Clients write keys to a cluster of three nodes. If a request fails, the client
//! retries it through the next node. Then the leader is killed with `kill -9` or paused with
//! SIGSTOP, which other nodes can detect only by a timeout. The table shows the longest request of
//! all clients, the longest request of clients that prefer another node, and the longest time
//! without an acknowledged write.
//!
//! **Restart**: A node with many keys of 256 bytes is killed and started again. The table shows the
//! time until the first acknowledged write, and the memory usage.

#![expect(clippy::print_stdout, reason = "the tables are the purpose of this program")]

mod failover;
mod process;
mod restart;
mod systems;
mod throughput;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail};

use failover::LeaderFailure;
use systems::{Etcd, System, remex};

/// Time limit for one request.
const TIMEOUT: Duration = Duration::from_secs(30);

struct Arguments {
    remex: PathBuf,
    etcd: Option<PathBuf>,
    rounds: Option<usize>,
    keys: Option<usize>,
}

impl Arguments {
    fn read(mut arguments: impl Iterator<Item = String>) -> anyhow::Result<Self> {
        let (mut remex, mut etcd, mut rounds, mut keys) = (None, None, None, None);
        while let Some(flag) = arguments.next() {
            let value = arguments.next().with_context(|| format!("{flag} needs a value"))?;
            match flag.as_str() {
                "--remex" => remex = Some(PathBuf::from(value)),
                "--etcd" => etcd = Some(PathBuf::from(value)),
                "--rounds" => rounds = Some(value.parse().context("--rounds")?),
                "--keys" => keys = Some(value.parse().context("--keys")?),
                _ => bail!("unknown option {flag}"),
            }
        }
        let remex = remex.context("--remex PATH is missing: cargo xtask sets it")?;
        Ok(Self { remex, etcd: etcd.or_else(find_etcd), rounds, keys })
    }
}

/// Returns the path of `etcd` if it is in `PATH`.
fn find_etcd() -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|folder| folder.join("etcd")).find(|file| file.is_file())
}

fn main() -> anyhow::Result<()> {
    let mut arguments = std::env::args().skip(1);
    let measure = match arguments.next().as_deref() {
        Some("throughput") => throughput::measure,
        Some("failover") => measure_failures,
        _ => bail!("the first argument must be `throughput` or `failover`"),
    };
    let arguments = Arguments::read(arguments)?;
    if arguments.etcd.is_none() {
        println!("etcd is not in PATH; use --etcd PATH to measure it too\n");
    }
    measure(arguments)
}

fn measure_failures(arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { remex: binary, etcd, rounds, keys } = arguments;
    let (rounds, keys) = (rounds.unwrap_or(10), keys.unwrap_or(1_000_000));
    if rounds > 0 {
        println!("{}", failover::HEADING);
        for failure in [LeaderFailure::Killed, LeaderFailure::Silent] {
            failover::measure("remex", &mut remex(&binary, 3)?, rounds, failure)?;
            if let Some(etcd) = &etcd {
                failover::measure("etcd", &mut Etcd::start(etcd, 3)?, rounds, failure)?;
            }
        }
    }
    if keys > 0 {
        println!("\n{}", restart::HEADING);
        restart::measure("remex", &mut remex(&binary, 1)?, keys)?;
        if let Some(etcd) = &etcd {
            restart::measure("etcd", &mut Etcd::start(etcd, 1)?, keys)?;
        }
    }
    Ok(())
}

fn ms(duration: Duration) -> String {
    format!("{:.0}", duration.as_secs_f64() * 1000.0)
}

/// Returns the median and the maximum.
fn summary(mut durations: Vec<Duration>) -> Option<(Duration, Duration)> {
    durations.sort_unstable();
    Some((*durations.get(durations.len() / 2)?, *durations.last()?))
}

/// Waits until the cluster has a leader.
fn wait_leader(system: &dyn System) -> anyhow::Result<usize> {
    let mut deadline = remex_testkit::cluster::Deadline::default();
    loop {
        if let Some(leader) = system.leader() {
            return Ok(leader);
        }
        anyhow::ensure!(deadline.pause(), "the cluster has no leader");
    }
}
