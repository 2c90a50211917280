//! Sends the same random programs to a real etcd and to Remex. Responses, revisions, errors and the events of watches must be
//! equal. `cargo xtask acceptance` runs this test.
//!
//! The responses of etcd are the specification, apart from the intended [`differences`].

mod differences;
mod etcd;
mod programs;
mod replay;
mod server;
mod users;
mod watches;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use remex_etcd::Status;
use remex_etcd::proto::{Empty, method};

use crate::cluster::Cluster;
use differences::Case;
use etcd::Etcd;
use programs::{Request, Step, program, shorten};
use server::{Response, Server};
use users::{Owners, User};
use watches::Watches;

/// A lease may expire before its keys are written. Then the program runs again.
const ATTEMPTS_MAX: usize = 20;

/// Number of operations, also those in transactions. `cargo xtask nightly` runs more.
const OPERATIONS: u64 = 6_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn random_programs_have_the_same_results_as_in_etcd() {
    let expected = differences::OF_KEYS.map(|(name, _)| name);
    compare_programs(&[User::Root], &expected).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn random_programs_of_several_users_have_the_same_results_as_in_etcd() {
    let mut expected = Vec::from(differences::OF_USERS.map(|(name, _)| name));
    expected.push(differences::OF_WATCHES);
    compare_programs(&User::ALL, &expected).await;
}

/// `expected` names the differences that the default programs must show, so that none stays listed without need.
#[expect(clippy::print_stdout, reason = "a long run reports what it has compared")]
async fn compare_programs(users: &[User], expected: &[&str]) {
    let chosen_seed = setting("REMEX_ETCD_SEED");
    let operations_min = setting("REMEX_ETCD_OPERATIONS").unwrap_or(OPERATIONS);
    let (etcd, remex) = (Etcd::start("etcd").await, Cluster::start(1).await);
    let status = etcd.client.call(method::STATUS, &Empty {}).await.unwrap();
    assert_eq!(status.version, remex_etcd::VERSION, "Remex reports the version of its peer");
    let mut remex_server = Server::new(remex.client(0).await, users).await;
    remex_server.ends_leases = true;
    let servers = &mut [Server::new(etcd.client.clone(), users).await, remex_server];
    let mut totals = Totals::default();
    let mut seed = chosen_seed.unwrap_or(0);
    while totals.operations < operations_min {
        let program = program(seed, users);
        if let Err(found) = run(servers, &program, &mut totals).await {
            panic!("seed {seed}: {}", shortest(servers, program, found).await);
        }
        seed += 1;
    }
    println!("the programs before the seed {seed} have only intended differences: {totals:?}");
    if chosen_seed.is_none() && operations_min >= OPERATIONS {
        for name in expected {
            assert!(totals.differences.contains_key(name), "no program has shown: {name}");
        }
    }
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
    /// How often each intended difference has occurred.
    differences: BTreeMap<&'static str, u64>,
}

impl Totals {
    fn count_difference(&mut self, name: &'static str) {
        *self.differences.entry(name).or_default() += 1;
    }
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
    servers: &mut [Server; 2],
    mut program: Vec<Step>,
    mut difference: String,
) -> String {
    let mut element = 0;
    while let Some(shorter) = shorten(&program, element) {
        match run(servers, &shorter, &mut Totals::default()).await {
            Ok(()) => element += 1,
            Err(found) => (program, difference) = (shorter, found),
        }
    }
    let mut text = "the results of this program differ:\n".to_owned();
    for Step { user, request } in &program {
        writeln!(text, "{user:?}: {request:?}").unwrap();
    }
    text + &difference
}

/// Runs a program in etcd and in Remex. Returns a description of the first difference.
async fn run(
    servers: &mut [Server; 2],
    program: &[Step],
    totals: &mut Totals,
) -> Result<(), String> {
    for _ in 0..ATTEMPTS_MAX {
        match attempt(servers, program, totals).await {
            Ok(()) => return Ok(()),
            Err(Stop::Difference(text)) => return Err(text),
            Err(Stop::LeaseExpiredEarly) => {}
        }
    }
    panic!("a lease expired {ATTEMPTS_MAX} times before its keys were written");
}

async fn attempt(
    servers: &mut [Server; 2],
    program: &[Step],
    totals: &mut Totals,
) -> Result<(), Stop> {
    let [etcd, remex] = servers;
    let start = etcd.clear().await.max(remex.clear().await) + 1;
    tokio::join!(etcd.compact_at(start), remex.compact_at(start));
    let mut watches = Watches::default();
    let mut owners = Owners::new();
    let mut compacted = start;
    for step in program.iter().chain(&programs::last_steps()) {
        let step = &step.after_revision(start);
        totals.operations += 1;
        if let Request::Watch(create) = &step.request {
            watches.create(servers, step.user, create, compacted).await?;
            continue;
        }
        let [etcd, remex] = servers;
        // A compaction would cancel the watches that lag, and remove their previous values.
        if matches!(step.request, Request::Compact(_)) {
            watches.wait_until_synced(etcd).await;
            watches.compare_events(remex).await?;
        }
        let responses: [_; 2] = tokio::join!(etcd.send(step), remex.send(step)).into();
        let [etcd, remex] = &responses;
        if matches!(step.request, Request::Expire(_))
            && responses.contains(&Err(Status::LEASE_NOT_FOUND))
        {
            return Err(Stop::LeaseExpiredEarly);
        }
        if let Err(stop) = compare(&format!("the responses to {step:?}"), &responses) {
            let name = Case { step, etcd, remex, owners: &owners }.explain().ok_or(stop)?;
            totals.count_difference(name);
            if have_diverged(&step.request, &responses) {
                totals.events += watches.events;
                return Ok(());
            }
        }
        match (&step.request, etcd) {
            (Request::Compact(compact), Ok(_)) => compacted = compact.revision,
            (Request::Grant(lease), Ok(_)) => drop(owners.insert(lease.id, Some(step.user))),
            (Request::DeleteUser, _) => {
                owners.values_mut().filter(|it| **it == Some(step.user)).for_each(|it| *it = None);
                if watches.end_those_of(step.user).await {
                    totals.count_difference(differences::OF_WATCHES);
                }
            }
            (_, Ok(response)) => totals.operations += Response::inner_operations(response),
            (_, Err(_)) => {}
        }
    }
    watches.compare_events(&servers[1]).await?;
    totals.events += watches.events;
    Ok(())
}

/// Returns whether the stores may have different data after these different responses.
fn have_diverged(request: &Request, [etcd, remex]: &[Result<Response, Status>; 2]) -> bool {
    match request {
        Request::DeleteUser => true,
        Request::Put(_)
        | Request::Delete(_)
        | Request::Txn(_)
        | Request::Grant(_)
        | Request::Revoke(_) => etcd.is_ok() != remex.is_ok(),
        _ => false,
    }
}
