//! Removes the leader in several rounds, and measures how long clients cannot write.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use remex_testkit::http::HttpClient;

use crate::systems::{Dialect, System};
use crate::{TIMEOUT, ms, summary, wait_leader};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaderFailure {
    /// The process of the leader is killed, which closes its connections.
    Killed,
    /// The process of the leader is paused, so that other nodes notice it only by a timeout.
    Silent,
}

impl LeaderFailure {
    fn as_str(self) -> &'static str {
        match self {
            Self::Killed => "killed",
            Self::Silent => "silent",
        }
    }
}

pub(crate) const HEADING: &str = "\
| system, leader | round | longest request, ms | longest request of other clients, ms | time without a write, ms | writes/s before |
|---|---|---|---|---|---|";

/// Number of clients for each node.
const CLIENTS_PER_NODE: usize = 2;

/// Duration of the load before the leader is lost, and after writes succeed again.
const BEFORE: Duration = Duration::from_secs(2);
const AFTER: Duration = Duration::from_secs(3);

/// Pause between two requests of a client. The load should show the interruption and not use all
/// processors.
const THINK_TIME: Duration = Duration::from_millis(5);

/// An acknowledged request.
struct Done {
    begin: Instant,
    end: Instant,
    node: usize,
}

/// Removes the leader several times, and prints the measurements of each round.
pub(crate) fn measure(
    name: &str,
    system: &mut dyn System,
    rounds: usize,
    failure: LeaderFailure,
) -> anyhow::Result<()> {
    let name = format!("{name}, {}", failure.as_str());
    let (mut longest, mut living, mut gaps) = (Vec::new(), Vec::new(), Vec::new());
    for number in 1..=rounds {
        let round = run_round(system, number, failure)?;
        println!(
            "| {name} | {number} | {} | {} | {} | {:.0} |",
            round.longest.map_or("-".to_owned(), ms),
            ms(round.living),
            ms(round.gap),
            round.rate
        );
        longest.extend(round.longest);
        living.push(round.living);
        gaps.push(round.gap);
    }
    let cells = [longest, living, gaps].map(|durations| match summary(durations) {
        Some((median, most)) => format!("{} (at most {})", ms(median), ms(most)),
        None => "-".to_owned(),
    });
    println!("| **{name}** | median | {} | |", cells.join(" | "));
    Ok(())
}

struct Round {
    /// The longest request of all clients. `None` if the leader was paused, because some clients then waited for it.
    longest: Option<Duration>,
    living: Duration,
    gap: Duration,
    rate: f64,
}

fn run_round(
    system: &mut dyn System,
    number: usize,
    failure: LeaderFailure,
) -> anyhow::Result<Round> {
    system.wait_ready()?;
    let (dialect, addresses) = (system.dialect(), system.addresses());
    let leader = wait_leader(system)?;
    let stop = AtomicBool::new(false);
    let (done, killed) = thread::scope(|scope| {
        let (addresses, stop) = (&addresses, &stop);
        let clients: Vec<_> = (0..addresses.len() * CLIENTS_PER_NODE)
            .map(|id| scope.spawn(move || run_client(dialect, addresses, number * 10 + id, stop)))
            .collect();
        thread::sleep(BEFORE);
        let killed = Instant::now();
        let outcome = match failure {
            LeaderFailure::Killed => system.kill(leader),
            LeaderFailure::Silent => system.pause(leader),
        };
        // The cluster has recovered when another node acknowledges a write.
        let through = addresses[(leader + 1) % addresses.len()];
        let mut client = HttpClient::new(through, TIMEOUT);
        while !matches!(dialect.put(&mut client, "AAAAAAAA"), Ok(true)) {
            thread::sleep(THINK_TIME);
        }
        thread::sleep(AFTER);
        stop.store(true, Ordering::Relaxed);
        // The paused leader continues, so that requests which wait for its response can end.
        let outcome = match failure {
            LeaderFailure::Killed => outcome,
            LeaderFailure::Silent => outcome.and_then(|()| system.resume(leader)),
        };
        let done: Vec<Done> =
            clients.into_iter().flat_map(|client| client.join().expect("a client")).collect();
        outcome.map(|()| (done, killed))
    })?;
    if failure == LeaderFailure::Killed {
        system.start(leader)?;
    }
    Ok(evaluate(done, killed, leader, failure))
}

/// Runs a client that prefers one node, and uses the next node if a request fails.
fn run_client(
    dialect: Dialect,
    addresses: &[SocketAddr],
    id: usize,
    stop: &AtomicBool,
) -> Vec<Done> {
    let preferred = id % addresses.len();
    let mut clients: Vec<HttpClient> =
        addresses.iter().map(|address| HttpClient::new(*address, TIMEOUT)).collect();
    let mut done = Vec::new();
    let mut node = preferred;
    while !stop.load(Ordering::Relaxed) {
        let key = format!("{:04}{:04}", id % 10_000, done.len() % 10_000);
        let begin = Instant::now();
        while !matches!(dialect.put(&mut clients[node], &key), Ok(true)) {
            node = (node + 1) % addresses.len();
            thread::sleep(Duration::from_millis(1));
        }
        done.push(Done { begin, end: Instant::now(), node: preferred });
        thread::sleep(THINK_TIME);
    }
    done
}

fn evaluate(mut done: Vec<Done>, killed: Instant, leader: usize, failure: LeaderFailure) -> Round {
    done.sort_unstable_by_key(|done| done.end);
    let before = done.iter().filter(|done| done.end < killed).count();
    let took = |done: &Done| done.end - done.begin;
    let longest = done.iter().map(took).max().filter(|_| failure == LeaderFailure::Killed);
    let living = done.iter().filter(|done| done.node != leader).map(took).max();
    let gap = done.windows(2).map(|pair| pair[1].end - pair[0].end).max().unwrap_or_default();
    let rate = before as f64 / BEFORE.as_secs_f64();
    Round { longest, living: living.unwrap_or_default(), gap, rate }
}
