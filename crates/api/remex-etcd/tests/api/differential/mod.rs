//! Sends the same random programs to a real etcd and to Remex. Responses, revisions, errors and the events of watches must be
//! equal. `cargo xtask acceptance` runs this test.
//!
//! The responses of etcd are the specification. `docs/reference/etcd-api.md` lists the intended differences.

mod etcd;
mod programs;
mod replay;
mod server;
mod watches;

use std::fmt::Write as _;

use remex_etcd::Status;

use crate::cluster::Cluster;
use etcd::Etcd;
use programs::{Request, program, shorten};
use server::{Response, Server};
use watches::Watches;

/// A lease may expire before its keys are written. Then the program runs again.
const ATTEMPTS_MAX: usize = 20;

/// Number of operations, also those in transactions. `cargo xtask nightly` runs more.
const OPERATIONS: u64 = 4_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
#[expect(clippy::print_stdout, reason = "a long run reports what it has compared")]
async fn random_programs_have_the_same_results_as_in_etcd() {
    let first = setting("REMEX_ETCD_SEED").unwrap_or(0);
    let operations_min = setting("REMEX_ETCD_OPERATIONS").unwrap_or(OPERATIONS);
    let (etcd, remex) = (Etcd::start().await, Cluster::start(1).await);
    let servers = [Server(etcd.client.clone()), Server(remex.client(0).await)];
    let (mut total, mut seed) = (Totals::default(), first);
    while total.operations < operations_min {
        match run(&servers, &program(seed)).await {
            Ok(Totals { operations, events }) => {
                total.operations += operations;
                total.events += events;
            }
            Err(found) => panic!("seed {seed}: {}", shortest(&servers, program(seed), found).await),
        }
        seed += 1;
    }
    println!("{} programs have no difference: {total:?}", seed - first);
}

fn setting(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is `{text}`; it must be a number")))
}

/// What was compared.
#[derive(Debug, Default)]
struct Totals {
    operations: u64,
    events: usize,
}

/// Why a program has ended early.
enum Stop {
    Difference(String),
    LeaseExpiredEarly,
}

/// Compares the results of etcd and Remex.
fn compare<T: PartialEq + std::fmt::Debug>(
    subject: &str,
    [etcd, remex]: &[T; 2],
) -> Result<(), Stop> {
    match etcd == remex {
        true => Ok(()),
        false => Err(Stop::Difference(format!("{subject}\netcd:  {etcd:?}\nRemex: {remex:?}"))),
    }
}

/// Removes requests and operations as long as the results still differ. Describes what remains.
async fn shortest(
    servers: &[Server; 2],
    mut program: Vec<Request>,
    mut difference: String,
) -> String {
    let mut element = 0;
    while let Some(shorter) = shorten(&program, element) {
        match run(servers, &shorter).await {
            Ok(_) => element += 1,
            Err(found) => (program, difference) = (shorter, found),
        }
    }
    let mut text = "the results of this program differ:\n".to_owned();
    for request in &program {
        writeln!(text, "{request:?}").unwrap();
    }
    text + &difference
}

/// Runs a program in etcd and in Remex. Returns a description of the first difference.
async fn run(servers: &[Server; 2], program: &[Request]) -> Result<Totals, String> {
    for _ in 0..ATTEMPTS_MAX {
        match attempt(servers, program).await {
            Ok(totals) => return Ok(totals),
            Err(Stop::Difference(text)) => return Err(text),
            Err(Stop::LeaseExpiredEarly) => {}
        }
    }
    panic!("a lease expired {ATTEMPTS_MAX} times before its keys were written");
}

async fn attempt(servers: &[Server; 2], program: &[Request]) -> Result<Totals, Stop> {
    let [etcd, remex] = servers;
    let start = etcd.clear().await.max(remex.clear().await) + 1;
    tokio::join!(etcd.compact_at(start), remex.compact_at(start));
    let (mut watches, mut compacted, mut operations) = (Watches::default(), start, 0);
    for request in program.iter().chain(&programs::last_requests()) {
        let request = request.after_revision(start);
        operations += 1;
        match &request {
            Request::Watch(create) => {
                watches.create(servers, create, compacted).await?;
                continue;
            }
            // A compaction would cancel the watches that lag, and remove their previous values.
            Request::Compact(_) => {
                watches.wait_until_synced(etcd).await;
                watches.compare_events(remex).await?;
            }
            _ => {}
        }
        let responses: [_; 2] = tokio::join!(etcd.send(&request), remex.send(&request)).into();
        match (&request, &responses) {
            (Request::Expire(_), _) if responses.contains(&Err(Status::LEASE_NOT_FOUND)) => {
                return Err(Stop::LeaseExpiredEarly);
            }
            (Request::Txn(_), [Err(etcd), Err(remex)]) if is_checked_later(etcd, remex) => continue,
            (Request::Compact(compact), [Ok(_), _]) => compacted = compact.revision,
            (_, [Ok(response), _]) => operations += Response::inner_operations(response),
            _ => {}
        }
        compare(&format!("the responses to {request:?}"), &responses)?;
    }
    watches.compare_events(remex).await?;
    Ok(Totals { operations, events: watches.events })
}

/// Before 3.6, etcd checks all puts of a transaction before its reads. Remex checks them in order, like 3.6.
fn is_checked_later(etcd: &Status, remex: &Status) -> bool {
    [Status::KEY_NOT_FOUND, Status::LEASE_NOT_FOUND].contains(etcd)
        && [Status::COMPACTED, Status::FUTURE_REVISION].contains(remex)
}
