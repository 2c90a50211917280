//! Latency of puts while a large prefix is deleted, compared with the same puts before the delete.
//!
//! ```text
//! cargo xtask range-delete [--keys N]
//! ```
//!
//! Three nodes hold `N` keys under one prefix. Three clients, one for each node, put other keys one
//! after the other: first for a few seconds, then while the prefix is deleted. The program also
//! measures a listing of the prefix before and after the delete.

#![expect(clippy::print_stdout, reason = "the tables are the purpose of this program")]

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use remex_testkit::cluster::{Cluster, Plan};
use remex_testkit::http::HttpClient;

/// Time limit for one request. A delete of all keys is one request.
const TIMEOUT: Duration = Duration::from_secs(600);

/// How long puts are measured before the delete.
const QUIET: Duration = Duration::from_secs(10);

/// Keys written by one request.
const BATCH: usize = 1000;

/// Pause between two puts of a client, so that the clients do not use up the processors.
const PAUSE: Duration = Duration::from_millis(2);

fn main() -> anyhow::Result<()> {
    let (mut remex, mut keys) = (None, 1_000_000);
    let mut arguments = std::env::args().skip(1);
    while let Some(flag) = arguments.next() {
        let value = arguments.next().with_context(|| format!("{flag} needs a value"))?;
        match flag.as_str() {
            "--program" => remex = Some(PathBuf::from(value)),
            "--keys" => keys = value.parse().context("--keys")?,
            _ => bail!("unknown option {flag}"),
        }
    }
    let binary = remex.context("--program PATH is missing: cargo xtask range-delete sets it")?;
    let cluster = Cluster::start(&Plan { binary, nodes: 3, arguments: Vec::new() })?;
    let addresses: Vec<SocketAddr> = cluster.nodes().iter().map(|node| node.address()).collect();
    let leader = cluster.wait_leader()?;
    let mut client = HttpClient::new(addresses[leader], TIMEOUT);
    fill(&mut client, keys)?;
    let term = term(&mut client)?;

    println!("| {keys} keys | first page of 100 keys ms |\n|---|---|");
    println!("| before the delete | {} |", list(&mut client)?);
    let quiet = puts_during(&addresses, || {
        thread::sleep(QUIET);
        Ok(())
    })?;
    let began = Instant::now();
    let deleting = puts_during(&addresses, || {
        let reply = client.request("DELETE", "/v1/kv?prefix=old/", &[], b"")?;
        ensure!(reply.status == 200, "{}: {}", reply.status, reply.text());
        ensure!(reply.json()?["deleted"] == keys, "{}", reply.text());
        Ok(())
    })?;
    let took = began.elapsed();
    println!("| after the delete | {} |", list(&mut client)?);
    println!(
        "\n| puts | number | failed | p50 ms | p99 ms | longest ms |\n|---|---|---|---|---|---|"
    );
    print_latencies("before the delete", quiet);
    print_latencies("during the delete", deleting);
    println!("\nThe delete took {:.1} s.", took.as_secs_f64());
    let elections = self::term(&mut client)? - term;
    println!("Elections since the keys were written: {elections}.");
    Ok(())
}

/// Writes the keys that will be deleted.
fn fill(client: &mut HttpClient, keys: usize) -> anyhow::Result<()> {
    let value = "v".repeat(100);
    for start in (0..keys).step_by(BATCH) {
        let put = |number| format!(r#"{{"put":{{"key":"old/{number:09}","text":"{value}"}}}}"#);
        let puts: Vec<String> = (start..keys.min(start + BATCH)).map(put).collect();
        let body = format!("[{}]", puts.join(","));
        let reply = client.request("POST", "/v1/batch", &[], body.as_bytes())?;
        ensure!(reply.status == 200, "{}: {}", reply.status, reply.text());
    }
    Ok(())
}

fn term(client: &mut HttpClient) -> anyhow::Result<u64> {
    client.get("/v1/status")?.json()?["term"].as_u64().context("the status has a term")
}

/// Lists the first page of the prefix. Returns the time that it took, in milliseconds.
fn list(client: &mut HttpClient) -> anyhow::Result<String> {
    let began = Instant::now();
    let reply = client.get("/v1/kv?prefix=old/&limit=100")?;
    ensure!(reply.status == 200, "{}: {}", reply.status, reply.text());
    Ok(ms(began.elapsed()))
}

/// The latency of each put, and how many of the puts failed.
#[derive(Default)]
struct Puts {
    latencies: Vec<Duration>,
    failed: usize,
}

/// Puts keys through every node while `work` runs.
fn puts_during(
    addresses: &[SocketAddr],
    work: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<Puts> {
    let stopped = AtomicBool::new(false);
    thread::scope(|scope| {
        let client = |(number, address): (usize, &SocketAddr)| {
            let (stopped, address) = (&stopped, *address);
            scope.spawn(move || put_until(stopped, address, number))
        };
        let clients: Vec<_> = addresses.iter().enumerate().map(client).collect();
        let done = work();
        stopped.store(true, Ordering::Relaxed);
        let mut puts = Puts::default();
        for client in clients {
            let more = client.join().expect("the client does not panic")?;
            puts.latencies.extend(more.latencies);
            puts.failed += more.failed;
        }
        done.map(|()| puts)
    })
}

fn put_until(stopped: &AtomicBool, address: SocketAddr, number: usize) -> anyhow::Result<Puts> {
    let mut client = HttpClient::new(address, TIMEOUT);
    let mut puts = Puts::default();
    while !stopped.load(Ordering::Relaxed) {
        let target = format!("/v1/kv/new/{number}/{}", puts.latencies.len() % 1000);
        let began = Instant::now();
        let reply = client.request("PUT", &target, &[], b"value")?;
        puts.latencies.push(began.elapsed());
        puts.failed += usize::from(!matches!(reply.status, 200 | 201));
        thread::sleep(PAUSE);
    }
    Ok(puts)
}

fn print_latencies(name: &str, puts: Puts) {
    let Puts { mut latencies, failed } = puts;
    latencies.sort_unstable();
    let count = latencies.len();
    let at = |share: usize| latencies.get((count * share / 100).min(count - 1));
    let [p50, p99, longest] =
        [50, 99, 100].map(|share| at(share).copied().map_or_else(String::new, ms));
    println!("| {name} | {count} | {failed} | {p50} | {p99} | {longest} |");
}

fn ms(duration: Duration) -> String {
    format!("{:.1}", duration.as_secs_f64() * 1000.0)
}
