//! Compares the state machine with a real etcd: the same random requests must have the same responses,
//! revisions and errors. `cargo xtask acceptance` runs this test.
//!
//! The responses of etcd are the specification. The intended differences are listed in
//! `docs/explanation/consistency.md`.

mod convert;
mod gateway;
mod programs;
mod remex;

use std::fmt::Write as _;

use serde_json::Value as Json;

use gateway::Etcd;
use programs::{EXPIRE, Request, program, shorten};
use remex::Remex;

/// A lease with a time to live of one second may expire before its keys are written. Then the program runs
/// again.
const ATTEMPTS_MAX: usize = 20;

/// Number of operations, also those in transactions. `cargo xtask nightly` runs more.
const OPERATIONS: u64 = 8_000;

#[test]
#[ignore = "needs etcd"]
fn random_programs_have_the_same_results_as_in_etcd() {
    let first = setting("REMEX_ETCD_SEED").unwrap_or(0);
    let operations_min = setting("REMEX_ETCD_OPERATIONS").unwrap_or(OPERATIONS);
    let mut etcd = Etcd::start();
    let (mut operations, mut seed) = (0, first);
    while operations < operations_min {
        match run(&mut etcd, &program(seed)) {
            Ok(count) => operations += count,
            Err(_) => panic!("seed {seed}: {}", shortest(&mut etcd, program(seed))),
        }
        seed += 1;
    }
}

#[expect(clippy::disallowed_methods, reason = "`cargo xtask acceptance` sets the variables")]
fn setting(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is `{text}`; it must be a number")))
}

/// A request with different responses.
struct Difference {
    /// Number of the request in its program.
    position: usize,
    etcd: Result<Json, String>,
    remex: Result<Json, String>,
}

/// Removes requests and operations as long as the responses still differ. Describes the result.
fn shortest(etcd: &mut Etcd, mut program: Vec<Request>) -> String {
    let mut difference = run(etcd, &program).expect_err("the difference is reproducible");
    let mut element = 0;
    while let Some(shorter) = shorten(&program, element) {
        match run(etcd, &shorter) {
            Ok(_) => element += 1,
            Err(found) => (program, difference) = (shorter, found),
        }
    }
    program.truncate(difference.position + 1);
    let mut text = "the last response differs in a new store:\n".to_owned();
    for request in &program {
        write!(text, "{request}").unwrap();
    }
    let show = |result: Result<Json, String>| result.map_or_else(|it| it, |it| it.to_string());
    let (etcd, remex) = (show(difference.etcd), show(difference.remex));
    writeln!(text, "etcd:  {etcd}\nRemex: {remex}").unwrap();
    text
}

/// Runs a program in etcd and in Remex. Returns the number of operations.
fn run(etcd: &mut Etcd, program: &[Request]) -> Result<u64, Difference> {
    for _ in 0..ATTEMPTS_MAX {
        if let Some(result) = attempt(etcd, program) {
            return result;
        }
    }
    panic!("a lease of one second expired {ATTEMPTS_MAX} times before its keys were written");
}

/// Returns `None` if a lease has expired too early.
fn attempt(etcd: &mut Etcd, program: &[Request]) -> Option<Result<u64, Difference>> {
    etcd.reset();
    let mut remex = Remex::new();
    let mut operations = 0;
    for (position, request) in program.iter().enumerate() {
        let mut responses = Vec::new();
        for (path, body) in &request.requests() {
            let response = etcd.request(path, body).map(|it| comparable(path, it));
            let own = remex.request(path, body).map(|it| comparable(path, it));
            responses.push((response, own.map_err(str::to_owned)));
        }
        if request.path == EXPIRE {
            // Without this check, a slow machine would cause differences.
            if !etcd.is_alive(&request.body["ID"]) {
                return None;
            }
            etcd.wait_ended(&request.body["ID"]);
            remex.pass(1000);
        }
        for (response, own) in responses {
            operations += response.as_ref().map_or(1, count);
            if response != own {
                return Some(Err(Difference { position, etcd: response, remex: own }));
            }
        }
    }
    Some(Ok(operations))
}

/// Removes the remaining time of leases, and sorts lists without a defined order.
fn comparable(path: &str, mut response: Json) -> Json {
    if path == "lease/timetolive" {
        response.as_object_mut().unwrap().remove("TTL");
    }
    for name in ["keys", "leases"] {
        if let Some(list) = response.get_mut(name).and_then(Json::as_array_mut) {
            list.sort_by_key(Json::to_string);
        }
    }
    response
}

/// Returns the number of operations in a response.
fn count(response: &Json) -> u64 {
    let responses = response["responses"].as_array().into_iter().flatten();
    1 + responses.map(|it| it.get("response_txn").map_or(1, count)).sum::<u64>()
}
